//! Commands of findings, for the machine or the container that has the problem.

use std::path::Path;

use proto::escape;
use proto_runtime::process::runner::{Runner, Service};

use crate::tool::installation::Installation;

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

/// The place of a server.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    pub(crate) runner: &'a Runner,
    pub(crate) host: Option<&'a str>,
}

impl Place<'_> {
    /// `HOST` stands for a name that is unknown or not safe.
    fn host(&self) -> &str {
        escape::name_or(self.host.unwrap_or_default(), "HOST")
    }

    fn is_local(&self) -> bool {
        self.host() == "localhost" || self.host().starts_with("127.")
    }

    /// A command that runs next to the server.
    pub(crate) fn command(&self, command: &str) -> String {
        match self.runner {
            Runner::Container => format!("in its container: {command}"),
            _ if self.is_local() => command.to_owned(),
            // sudo asks for its password on a terminal.
            _ if command.starts_with("sudo ") => format!("ssh -t {} {command}", self.host()),
            _ => format!("ssh {} {command}", self.host()),
        }
    }

    /// A command that concerns the kernel or the disks.
    pub(crate) fn kernel_command(&self, command: &str) -> String {
        match self.runner {
            Runner::Container => format!("on its container's host: {command}"),
            _ => self.command(command),
        }
    }

    pub(crate) fn start_command(&self, service: Service) -> String {
        let command = self.runner.start_command(service);
        match self.runner {
            Runner::Systemd(_) => self.command(&format!("sudo {command}")),
            // The folder of the scripts is not known.
            Runner::Script if !self.is_local() => format!("on {}: {command}", self.host()),
            _ => command,
        }
    }

    /// The command for a server that does not answer. A stopped container has no address.
    pub(crate) fn ping_command(&self) -> String {
        match self.runner {
            Runner::Container => "check that its container runs, and is in this network".to_owned(),
            _ => format!("ping -c 3 {}", self.host()),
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

    #[test]
    fn only_plain_host_names_get_into_commands() {
        let runner = &Runner::Script;
        let on_host = |host, command| Place { runner, host }.command(command);
        assert_eq!(on_host(Some("pi-node13"), "df"), "ssh pi-node13 df");
        for host in ["a;reboot", "-oProxyCommand=x", "$(x)", ""] {
            assert_eq!(on_host(Some(host), "df"), "ssh HOST df");
        }
        assert_eq!(on_host(Some("localhost"), "df"), "df");
    }
}
