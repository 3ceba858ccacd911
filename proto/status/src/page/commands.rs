//! Commands of findings, for the machine that has the problem.

use proto::escape;

/// A command for the machine with this name. `HOST` stands for a name that is unknown or not safe.
pub(super) fn on_host(host: Option<&str>, command: &str) -> String {
    match escape::name_or(host.unwrap_or_default(), "HOST") {
        host if host == "localhost" || host.starts_with("127.") => command.to_owned(),
        host => format!("ssh {host} {command}"),
    }
}

/// The command that shows whether a machine is on the network.
pub(super) fn ping_command(host: &str) -> String {
    format!("ping -c 3 {}", escape::name_or(host, "HOST"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_host_names_get_into_commands() {
        assert_eq!(on_host(Some("pi-node13"), "df"), "ssh pi-node13 df");
        for host in ["a;reboot", "-oProxyCommand=x", "$(x)", ""] {
            assert_eq!(on_host(Some(host), "df"), "ssh HOST df");
        }
        assert_eq!(on_host(Some("localhost"), "df"), "df");
    }
}
