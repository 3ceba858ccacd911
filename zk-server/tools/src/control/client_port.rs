//! Finds the port for clients in a configuration, in the order of Apache's script, and sends `srvr` to it.

use std::path::Path;

use proto_client::four_letter::{self, Limits};
use zk_service::config;
use zk_service::net::secure;

use super::{Instance, read_value};

pub(super) struct ClientPort {
    pub(super) host: String,
    pub(super) number: u16,
    pub(super) is_secure: bool,
}

impl ClientPort {
    /// Prefers the port without TLS. `report` gets the lines that Apache's script prints during its search.
    pub(super) fn find(instance: &Instance<'_>, report: fn(&str)) -> Option<Self> {
        let plain = Self::from_key(instance, "clientPort");
        if let Some(plain) = plain.or_else(|| Self::from_member_line(instance, report)) {
            return Some(plain);
        }

        report("Client port not found. Looking for secureClientPort in the static config.");
        let port = Self::from_key(instance, "secureClientPort")?;
        Some(Self { is_secure: true, ..port })
    }

    fn new(host: Option<String>, number: &str) -> Option<Self> {
        let host = host.unwrap_or_else(|| "localhost".to_owned());
        Some(Self { host, number: number.trim().parse().ok()?, is_secure: false })
    }

    fn from_key(instance: &Instance<'_>, key: &str) -> Option<Self> {
        Self::new(instance.value(&format!("{key}Address")), &instance.value(key)?)
    }

    fn from_member_line(instance: &Instance<'_>, report: fn(&str)) -> Option<Self> {
        let Some(id) = instance.value("myid").and_then(|id| id.parse::<u64>().ok()) else {
            report(
                "myid could not be determined, will not able to locate clientPort in the server configs.",
            );
            return None;
        };

        let read = |file: &Path| {
            let line = read_value(file, &format!("server.{id}"))?;
            let address = line.split(';').nth(1)?.trim();
            match address.rsplit_once(':') {
                Some((host, number)) => Self::new(Some(host.replace(['[', ']'], "")), number),
                None => Self::new(instance.value("clientPortAddress"), address),
            }
        };
        if let Some(port) = read(instance.config) {
            return Some(port);
        }

        report("Client port not found in static config file. Looking in dynamic config file.");
        let port = instance.value("dynamicConfigFile").and_then(|file| read(Path::new(&file)));
        if port.is_none() {
            report("Client port not found in the server configs");
        }
        port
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
