//! Commands of findings, for the machine or the container that has the problem.

use proto::escape;
use proto_runtime::process::runner::{Runner, Service};

/// The place of a server.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    pub runner: &'a Runner,
    pub host: Option<&'a str>,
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
    pub fn command(&self, command: &str) -> String {
        match self.runner {
            Runner::Container => format!("in its container: {command}"),
            _ if self.is_local() => command.to_owned(),
            // sudo asks for its password on a terminal.
            _ if command.starts_with("sudo ") => format!("ssh -t {} {command}", self.host()),
            _ => format!("ssh {} {command}", self.host()),
        }
    }

    /// A command that concerns the kernel or the disks.
    pub fn kernel_command(&self, command: &str) -> String {
        match self.runner {
            Runner::Container => format!("on its container's host: {command}"),
            _ => self.command(command),
        }
    }

    pub fn start_command(&self, service: Service) -> String {
        let command = self.runner.start_command(service);
        match self.runner {
            Runner::Systemd(_) => self.command(&format!("sudo {command}")),
            // The folder of the scripts is not known.
            Runner::Script if !self.is_local() => format!("on {}: {command}", self.host()),
            _ => command,
        }
    }

    /// The command for a server that does not answer. A stopped container has no address.
    pub fn ping_command(&self) -> String {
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
