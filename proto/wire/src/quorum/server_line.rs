//! One `server.N` line of an ensemble's configuration: `host:port:port[:role][;[host:]port[;[host:]port]]`,
//! several addresses with `|` between them (Java: `QuorumPeer.QuorumServer`). Names are not resolved here.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use super::config::ConfigTextError;
use crate::host_port::{HostPort, add_brackets, strip_brackets};
use crate::java::properties::Place;
use crate::java::text::{is_word, trim};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Participant,
    Observer,
}

impl Role {
    /// `participant` or `observer` in any case.
    pub fn parse(text: &str) -> Option<Self> {
        let roles = [("participant", Self::Participant), ("observer", Self::Observer)];
        let role = roles.into_iter().find(|(name, _)| is_word(trim(text), name));
        role.map(|(_, role)| role)
    }
}

/// One server. Equal to another one when Java calls them equal: where it was written does not count.
#[derive(Debug, Clone)]
pub struct QuorumServer {
    pub id: i64,
    /// host, port for the leader's data, port for elections; more than one with multi-address
    pub addresses: Vec<(String, u16, u16)>,
    pub role: Role,
    /// host (0.0.0.0 when only a port is given) and port for clients
    pub client: Option<(String, u16)>,
    /// the same for clients with TLS, since 3.10
    pub secure_client: Option<(String, u16)>,
    pub place: Place,
}

const FORM: &str = "does not have the form server_config or server_config;client_config where \
    server_config is the pipe separated list of host:port:port or host:port:port:type and \
    client_config is port or host:port, and then ;port or ;host:port for clients with TLS";

impl QuorumServer {
    pub fn parse(
        id: i64,
        text: &str,
        place: &Place,
        multi_address: bool,
    ) -> Result<Self, ConfigTextError> {
        let bad = |what: &str| {
            let what = missing_brackets_hint(text).unwrap_or_else(|| what.to_owned());
            ConfigTextError(format!("{place}: server.{id}={text} {what}."))
        };

        // What ends in a separator has nothing behind it, here and below, as in Java.
        let mut parts = text.trim_end_matches(';').split(';');
        let addresses = parts.next().unwrap_or_default();
        let mut next_client = || match parts.next() {
            Some(client) if !client.is_empty() => {
                let (host, port) = parse_client_address(client).ok_or_else(|| bad(FORM))?;
                Ok(Some((host.unwrap_or_else(|| "0.0.0.0".to_owned()), port)))
            }
            _ => Ok(None),
        };
        let client = next_client()?;
        let secure_client = next_client()?;
        if parts.next().is_some() {
            return Err(bad(FORM));
        }

        let mut server = Self {
            id,
            addresses: Vec::new(),
            role: Role::Participant,
            client,
            secure_client,
            place: place.clone(),
        };

        let mut role = None;
        for address in addresses.trim_end_matches('|').split('|') {
            let (address, kind) = parse_address(address).map_err(|what| bad(&what))?;
            server.addresses.push(address);
            if let Some(kind) = kind {
                if role.is_some_and(|known| known != kind) {
                    return Err(bad("has addresses with different roles"));
                }
                role = Some(kind);
            }
        }

        if server.addresses.len() > 1 && !multi_address {
            return Err(bad("has several addresses: set multiAddress.enabled=true or keep one"));
        }

        server.role = role.unwrap_or(Role::Participant);
        Ok(server)
    }

    fn sorted_addresses(&self) -> Vec<&(String, u16, u16)> {
        let mut addresses: Vec<_> = self.addresses.iter().collect();
        addresses.sort();
        addresses.dedup();
        addresses
    }
}

impl PartialEq for QuorumServer {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
            && self.role == other.role
            && self.client == other.client
            && self.secure_client == other.secure_client
            && self.sorted_addresses() == other.sorted_addresses()
    }
}

impl Eq for QuorumServer {}

/// The value of the line as Java writes it: the role always, the client address in full, IPv6 addresses
/// in brackets and without `::`.
impl fmt::Display for QuorumServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (host, data, election)) in self.sorted_addresses().into_iter().enumerate() {
            let bar = if i > 0 { "|" } else { "" };
            write!(f, "{bar}{}:{data}:{election}", format_host(host))?;
        }

        f.write_str(match self.role {
            Role::Participant => ":participant",
            Role::Observer => ":observer",
        })?;

        let clients = [&self.client, &self.secure_client];
        let given = clients.iter().rposition(|client| client.is_some());
        for client in &clients[..given.map_or(0, |last| last + 1)] {
            f.write_str(";")?;
            if let Some((host, port)) = client {
                write!(f, "{}:{port}", format_host(host))?;
            }
        }
        Ok(())
    }
}

type ServerAddress = (String, u16, u16);

/// Returns the correction of a line that has an IPv6 address without brackets.
fn missing_brackets_hint(text: &str) -> Option<String> {
    text.split(';').enumerate().find_map(|(index, part)| {
        part.split('|').find_map(|address| {
            let has_role = address.rsplit(':').next().and_then(Role::parse).is_some();
            let ports = if index == 0 { 2 } else { 1 };
            let host = address.rsplitn(ports + usize::from(has_role) + 1, ':').last()?;
            host.parse::<Ipv6Addr>().ok()?;
            let rest = &address[host.len()..];
            Some(format!("has an IPv6 address without brackets: write [{host}]{rest}"))
        })
    })
}

/// `host:port:port[:role]`
fn parse_address(text: &str) -> Result<(ServerAddress, Option<Role>), String> {
    let fields = split_fields(text).ok_or(FORM)?;
    let [host, data, election, kind @ ..] = fields.as_slice() else {
        return Err(FORM.to_owned());
    };

    let port = |text: &str| {
        text.parse::<u16>().map_err(|_| format!("has a port that is not a number: {text}"))
    };
    let data = port(data)?;
    let election = port(election)?;
    if data == election {
        return Err(
            "needs two different ports: Client and election port must be different".to_owned()
        );
    }

    let role = match kind {
        [] => None,
        [kind] => {
            Some(Role::parse(kind).ok_or_else(|| format!("is an Unrecognised peertype: {kind}"))?)
        }
        _ => return Err(FORM.to_owned()),
    };
    Ok(((host_or_localhost(host), data, election), role))
}

/// Parses `[host:]port`.
pub(super) fn parse_client_address(text: &str) -> Option<(Option<String>, u16)> {
    let fields = split_fields(text)?;
    match fields.as_slice() {
        [port] => Some((None, port.parse().ok()?)),
        [host, port] => Some((Some(host_or_localhost(host)), port.parse().ok()?)),
        _ => None,
    }
}

/// To Java no name is the name of the loopback address.
fn host_or_localhost(host: &str) -> String {
    match host {
        "" => "localhost".to_owned(),
        host => host.to_owned(),
    }
}

/// Splits at colons, an IPv6 address in brackets being one field.
pub(super) fn split_fields(text: &str) -> Option<Vec<&str>> {
    let (host, rest) = HostPort::split_host(text.trim_end_matches(':'))?;
    let mut fields = vec![strip_brackets(host)];
    if !rest.is_empty() {
        fields.extend(rest.strip_prefix(':')?.split(':'));
    }
    Some(fields)
}

/// A host as Java prints it before a port.
pub(super) fn format_host(host: &str) -> String {
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(ip)) => match ip.to_ipv4_mapped() {
            Some(ip) => ip.to_string(),
            None => {
                let groups = ip.segments().map(|group| format!("{group:x}"));
                format!("[{}]", groups.join(":"))
            }
        },
        _ => add_brackets(host).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<QuorumServer, String> {
        let place = Place { source: "zoo.cfg".into(), line: 2 };
        QuorumServer::parse(1, text, &place, true).map_err(|error| error.to_string())
    }

    #[test]
    fn lines_are_written_as_java_writes_them() {
        for (read, written) in [
            ("a:2888:3888", "a:2888:3888:participant"),
            ("a:1:2:OBSERVER;2181", "a:1:2:observer;0.0.0.0:2181"),
            ("[::1]:1:2;[fe80::2]:3", "[0:0:0:0:0:0:0:1]:1:2:participant;[fe80:0:0:0:0:0:0:2]:3"),
            ("b:1:2|a:3:4:participant;c:5", "a:3:4|b:1:2:participant;c:5"),
            ("a:1:2;3;4", "a:1:2:participant;0.0.0.0:3;0.0.0.0:4"),
            ("a:1:2;;b:4", "a:1:2:participant;;b:4"),
        ] {
            let server = parse(read).unwrap();
            assert_eq!(server.to_string(), written);
            assert_eq!(parse(written).unwrap().to_string(), written);
        }
        assert_eq!(parse("b:1:2|a:3:4").unwrap(), parse("a:3:4|b:1:2").unwrap());
        assert_ne!(parse("a:1:2;3").unwrap(), parse("a:1:2").unwrap());
    }

    #[test]
    fn errors_name_what_is_wrong_with_a_line() {
        for (text, part) in [
            ("a:2888", "zoo.cfg, line 2: server.1=a:2888 does not have the form"),
            ("a:1:1", "must be different"),
            ("a:1:2:king", "Unrecognised peertype: king"),
            ("a:1:2|b:1:2:observer|c:1:2:participant", "different roles"),
            ("a:1:2;3;4;5", "does not have the form"),
            ("a:x:2", "not a number: x"),
            ("[::1:2:3", "does not have the form"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn ipv6_address_without_brackets_gets_an_example() {
        for (line, right) in [
            ("::1:2888:3888", "[::1]:2888:3888"),
            ("fd00::7:2888:3888:observer;2181", "[fd00::7]:2888:3888:observer"),
            ("a:2888:3888;::1:2181", "[::1]:2181"),
        ] {
            let error = parse(line).unwrap_err();
            assert!(error.ends_with(&format!("write {right}.")), "{error}");
        }
    }
}
