//! Finds the address at which a ZooKeeper server takes clients, for the tools that read its configuration (Java:
//! `QuorumPeerConfig.setupClientPort`). It judges nothing, so it also has an answer for files that a start refuses.

use super::server_line::parse_client_address;
use crate::java::text::trim;

/// One of a server's two ports for clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortKind {
    Plain,
    Tls,
}

/// The address on which a server listens for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddress {
    /// The host may be a wildcard, and that of a key may have brackets. `None` stands for every interface.
    pub host: Option<String>,
    pub port: u16,
    /// The address is in the server's line `server.N`. Otherwise it is in keys such as `clientPort`.
    pub is_from_line: bool,
}

/// Returns the address of the server with this id. Its own line outranks the keys, with its host and its port.
///
/// `entries` has the keys and values of `zoo.cfg`, and then those of the dynamic file. The last entry of a key counts.
pub fn find_client_address<'a>(
    entries: impl IntoIterator<Item = (&'a str, &'a str)>,
    id: Option<i64>,
    kind: PortKind,
) -> Option<ClientAddress> {
    let (port_key, host_key, position_in_line) = match kind {
        PortKind::Plain => ("clientPort", "clientPortAddress", 1),
        PortKind::Tls => ("secureClientPort", "secureClientPortAddress", 2),
    };

    let mut port = None;
    let mut host = None;
    let mut line = None;
    for (key, value) in entries {
        let key = trim(key);
        if key == port_key {
            port = Some(trim(value));
        } else if key == host_key {
            host = Some(trim(value));
        } else if id.is_some() && parse_server_id(key) == id {
            line = Some(value);
        }
    }

    let in_line = line.and_then(|line| line.split(';').nth(position_in_line));
    if let Some((host, port)) = in_line.map(trim).and_then(parse_client_address) {
        return Some(ClientAddress { host, port, is_from_line: true });
    }

    // To Java no name is the name of the loopback address.
    let host = host.map(|host| if host.is_empty() { "localhost" } else { host });
    let port = port?.parse().ok()?;
    Some(ClientAddress { host: host.map(str::to_owned), port, is_from_line: false })
}

fn parse_server_id(key: &str) -> Option<i64> {
    key.strip_prefix("server.")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `HOST PORT SOURCE` for lines that blanks separate. The host `*` stands for `None`.
    fn find(lines: &str, id: Option<i64>, kind: PortKind) -> Option<String> {
        let entries = lines.split(' ').filter_map(|line| line.split_once('='));
        let ClientAddress { host, port, is_from_line } = find_client_address(entries, id, kind)?;
        let source = if is_from_line { "line" } else { "keys" };
        Some(format!("{} {port} {source}", host.as_deref().unwrap_or("*")))
    }

    #[test]
    fn own_line_outranks_the_keys() {
        for (lines, expected) in [
            ("clientPort=5", Some("* 5 keys")),
            ("clientPort=4 clientPort=5 clientPortAddress=h", Some("h 5 keys")),
            ("clientPort=5 clientPortAddress=", Some("localhost 5 keys")),
            ("clientPort=5 clientPortAddress=::1", Some("::1 5 keys")),
            ("clientPort=5 server.1=a:1:2", Some("* 5 keys")),
            ("clientPort=5 server.2=a:1:2;h:6", Some("* 5 keys")),
            ("clientPort=5 server.1=a:1:2;;6", Some("* 5 keys")),
            ("clientPort=5 server.1=a:1:2;h:5", Some("h 5 line")),
            ("clientPort=5 clientPortAddress=0.0.0.0 server.1=a:1:2;h:5", Some("h 5 line")),
            ("clientPort=5 clientPortAddress=h server.1=a:1:2;5", Some("* 5 line")),
            ("server.1=a:1:2:observer;0.0.0.0:5", Some("0.0.0.0 5 line")),
            ("server.1=a:1:2;[::1]:5", Some("::1 5 line")),
            ("server.1=a:1:2;:5", Some("localhost 5 line")),
            ("server.1=a:1:2;5;6", Some("* 5 line")),
            ("server.01=a:1:2;5", Some("* 5 line")),
            ("server.1=a:1:2;;6", None),
            ("clientPort=x", None),
            ("clientPortAddress=h secureClientPort=6", None),
        ] {
            assert_eq!(find(lines, Some(1), PortKind::Plain).as_deref(), expected, "{lines}");
        }
    }

    #[test]
    fn server_without_an_id_has_only_its_keys() {
        let lines = "tickTime=a;7 clientPort=5 server.1=a:1:2;h:5";
        assert_eq!(find(lines, None, PortKind::Plain).as_deref(), Some("* 5 keys"));
    }

    #[test]
    fn port_with_tls_has_its_own_keys_and_its_own_part_of_the_line() {
        for (lines, expected) in [
            ("clientPortAddress=h secureClientPort=6", Some("* 6 keys")),
            ("secureClientPort=6 secureClientPortAddress=h server.1=a:1:2;5", Some("h 6 keys")),
            ("server.1=a:1:2;5;h:6", Some("h 6 line")),
            ("clientPort=5 server.1=a:1:2;5", None),
        ] {
            assert_eq!(find(lines, Some(1), PortKind::Tls).as_deref(), expected, "{lines}");
        }
    }
}
