//! The header `Host`. A site that points its own name at this machine can send requests through the browser of its visitor,
//! and read the answers. Only this header gives it away.

use std::net::IpAddr;

use proto::host_port::{HostPort, strip_brackets};

/// Returns the name or the address in the header `Host`, unless it has characters that neither can have.
pub fn host_without_port(host: &str) -> Option<String> {
    let name = match HostPort::parse(host) {
        HostPort { host: name, port: Some(port) }
            if port.bytes().all(|byte| byte.is_ascii_digit()) =>
        {
            name
        }
        _ => host,
    };
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._[]:".contains(&byte);
    (!name.is_empty() && name.bytes().all(is_legal)).then(|| name.to_ascii_lowercase())
}

/// Whether a name is `localhost` or a loopback address.
pub fn is_localhost(name: &str) -> bool {
    name.eq_ignore_ascii_case("localhost") || parse_address(name).is_some_and(|ip| ip.is_loopback())
}

/// Whether no other site can have this name. `own` has the names of this server.
pub fn is_own_name(name: &str, own: &[String]) -> bool {
    parse_address(name).is_some()
        || !name.contains('.')
        || name.ends_with(".local")
        || own.iter().any(|own| own.eq_ignore_ascii_case(name))
}

fn parse_address(name: &str) -> Option<IpAddr> {
    strip_brackets(name).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_other_sites_are_not_own() {
        let own = ["Kafka.example.org".to_owned()];
        for host in ["192.0.2.1", "[::1]", "pi-node13", "pi-node13.local", "kafka.example.org"] {
            assert!(is_own_name(host, &own), "{host}");
        }
        for host in ["example.org", "192.0.2.1.example.org", "kafka.example.org.example.net"] {
            assert!(!is_own_name(host, &own), "{host}");
        }
    }
}
