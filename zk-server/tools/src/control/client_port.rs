//! Chooses a server's port for clients, with the messages of Apache's script, and sends `srvr` to it.

use proto::host_port::is_wildcard;
use proto::quorum::{ClientAddress, PortKind};
use proto_client::four_letter::{self, Limits};
use zk_service::config;
use zk_service::net::secure;

use super::Instance;

pub(super) struct ClientPort {
    pub(super) host: String,
    pub(super) number: u16,
    pub(super) is_secure: bool,
}

impl ClientPort {
    /// Prefers the port without TLS. `report` gets the lines that Apache's script prints during its search.
    pub(super) fn find(instance: &Instance<'_>, report: fn(&str)) -> Option<Self> {
        let mut plain = config::read_client_address(instance.config, PortKind::Plain);
        if instance.value("clientPort").is_none() {
            report_search_in_lines(instance, plain.is_some(), report);
        } else if let Some(address) = &mut plain
            && address.host.as_deref().is_none_or(is_wildcard)
        {
            // Apache's script prints the host of the keys, which also leads to a server on every interface.
            address.host = instance.value("clientPortAddress");
        }
        if let Some(address) = plain {
            return Some(Self::new(address, PortKind::Plain));
        }

        report("Client port not found. Looking for secureClientPort in the static config.");
        let address = config::read_client_address(instance.config, PortKind::Tls)?;
        Some(Self::new(address, PortKind::Tls))
    }

    fn new(address: ClientAddress, kind: PortKind) -> Self {
        let host = address.host.unwrap_or_else(|| "localhost".to_owned());
        Self { host, number: address.port, is_secure: kind == PortKind::Tls }
    }

    /// Returns the answer to `srvr`, if any program answers.
    pub(super) fn ask(&self, instance: &Instance<'_>) -> Option<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let answer = if self.is_secure {
            let (config, _) = config::load(instance.config, instance.flags.clone()).ok()?;
            runtime.block_on(secure::send_four_letter_word(&config, "srvr")).ok()
        } else {
            let question =
                four_letter::send(&self.host, self.number, None, "srvr", Limits::ANY_WORD);
            runtime.block_on(question).ok()
        };

        // The look-up of a name may still hang.
        runtime.shutdown_background();
        answer
    }
}

/// Reports the steps in which Apache's script looks for the server's own line.
fn report_search_in_lines(instance: &Instance<'_>, is_found: bool, report: fn(&str)) {
    let Some(id) = instance.value("myid").and_then(|id| id.parse::<u64>().ok()) else {
        report(
            "myid could not be determined, will not able to locate clientPort in the server configs.",
        );
        return;
    };

    let is_in_static_file = is_found && instance.value(&format!("server.{id}")).is_some();
    if !is_in_static_file {
        report("Client port not found in static config file. Looking in dynamic config file.");
    }
    if !is_found {
        report("Client port not found in the server configs");
    }
}

#[cfg(test)]
mod tests {
    use zk_service::config::JvmFlags;

    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a test: writes a configuration")]
    fn host_of_the_line_is_asked_unless_it_is_a_wildcard_next_to_the_keys() {
        for (keys, in_line, host) in [
            ("clientPort=5", "10.0.0.1:5", "10.0.0.1"),
            ("clientPort=5", "0.0.0.0:5", "localhost"),
            ("clientPort=5\nclientPortAddress=a", "5", "a"),
            ("", "0.0.0.0:5", "0.0.0.0"),
            ("", "5", "localhost"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let home = dir.path();
            let config = &home.join("zoo.cfg");
            let text = format!("dataDir={}\n{keys}\nserver.1=a:1:2;{in_line}", home.display());
            std::fs::write(config, &text).unwrap();
            std::fs::write(home.join("myid"), "1").unwrap();

            let flags = JvmFlags::default();
            let instance = Instance { home, config, pid_file: home, output: home, flags };
            let port = ClientPort::find(&instance, |_| {}).unwrap();
            assert_eq!((&*port.host, port.number, port.is_secure), (host, 5, false), "{text}");
        }
    }
}
