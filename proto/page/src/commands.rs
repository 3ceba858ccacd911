//! Completes the commands of findings with the login that Kafka's tools need.

use std::path::Path;

use proto::escape;
use proto_runtime::process::runner::Runner;
use proto_status::tool::installation::Installation;

/// The end of an address that `deploy.sh` leaves without TLS.
const PLAIN_PORT: &str = ":9092";

/// The means by which the tools on this machine log in to the brokers.
#[derive(Debug)]
pub(super) struct ToolAccess {
    /// The client's file that `deploy.sh` has installed. Only the broker's user and root can read it.
    installed: Option<String>,
    /// Whether the brokers' addresses need TLS or a login. ZooKeeper's page does not know that.
    pub(super) is_protected: Option<bool>,
}

impl ToolAccess {
    pub(super) fn find() -> Self {
        let path =
            Installation::find().ok().map(|own| own.kafka.join("config/tls/client.properties"));
        // ZooKeeper's user sees the folder, but not its files.
        let path = path.filter(|path| {
            path.try_exists().unwrap_or_else(|_| path.parent().is_some_and(Path::exists))
        });
        Self { installed: path.map(|path| path.display().to_string()), is_protected: None }
    }

    /// Adds `sudo` and the client's file to a command of Kafka's tools, if it needs them.
    pub(super) fn complete(&self, command: &mut String, runner: &Runner) {
        if !command.starts_with("kafka-") {
            return;
        }

        let address = command.split(' ').skip_while(|word| *word != "--bootstrap-server").nth(1);
        if let Some(address) = address {
            let is_likely_protected = self.installed.is_some() && !address.ends_with(PLAIN_PORT);
            if !self.is_protected.unwrap_or(is_likely_protected) {
                return;
            }
            let file = escape::shell_word(self.installed.as_deref().unwrap_or("client.properties"));
            *command += &format!(" --command-config {file}");
        }

        if self.installed.is_some() && matches!(runner, Runner::Systemd(_)) {
            command.insert_str(0, "sudo ");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_for_a_protected_address_gets_the_file_of_a_client() {
        for (installed, is_protected, port, added) in [
            (Some("/a b"), Some(true), 9092, " --command-config '/a b'"),
            (Some("/a"), None, 9093, " --command-config /a"),
            (Some("/a"), None, 9092, ""),
            (Some("/a"), Some(false), 9093, ""),
            (None, Some(true), 9093, " --command-config client.properties"),
            (None, None, 9093, ""),
        ] {
            let plain = format!("kafka-recover.sh --bootstrap-server pi1:{port}");
            let mut command = plain.clone();
            ToolAccess { installed: installed.map(Into::into), is_protected }
                .complete(&mut command, &Runner::Script);
            assert_eq!(command, plain + added);
        }
    }
}
