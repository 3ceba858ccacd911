//! The syntax of `host:port`, where an IPv6 address may stand in brackets. Nothing here resolves a name.
//!
//! Apache's parsers disagree about a missing port, an empty host and the characters of a name. So each caller has its own
//! rule for those, and its own messages.

use std::borrow::Cow;
use std::fmt::Display;
use std::net::IpAddr;

/// The parts of an address, as they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostPort<'a> {
    /// An IPv6 address keeps its brackets.
    pub host: &'a str,
    /// The text behind the colon, which may be empty. It is `None` without a colon.
    pub port: Option<&'a str>,
}

impl<'a> HostPort<'a> {
    /// Splits at the last colon, as Java does. So an IPv6 address needs its brackets only if it has no port.
    pub fn parse(text: &'a str) -> Self {
        let is_in_brackets = strip_brackets(text) != text;
        match text.rsplit_once(':') {
            Some((host, port)) if !is_in_brackets => Self { host, port: Some(port) },
            _ => Self { host: text, port: None },
        }
    }

    /// Splits a text with further fields, such as `host:2888:3888`, into its host and the rest with its colon. Here an IPv6
    /// address always needs its brackets. Returns `None` if the closing one is missing.
    pub fn split_host(text: &'a str) -> Option<(&'a str, &'a str)> {
        let host_end = if text.starts_with('[') {
            text.find(']')? + 1
        } else {
            text.find(':').unwrap_or(text.len())
        };
        Some(text.split_at(host_end))
    }

    /// Returns the host without its brackets.
    pub fn bare_host(self) -> &'a str {
        strip_brackets(self.host)
    }

    /// Returns `None` if the port is missing, or is not a number up to 65535.
    pub fn port_number(self) -> Option<u16> {
        self.port?.parse().ok()
    }
}

/// Removes one pair of brackets. A single bracket stays.
pub fn strip_brackets(host: &str) -> &str {
    let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    inner.unwrap_or(host)
}

/// Puts an IPv6 address into brackets, unless it has them.
pub fn add_brackets(host: &str) -> Cow<'_, str> {
    if host.contains(':') && !host.starts_with('[') {
        Cow::Owned(format!("[{host}]"))
    } else {
        Cow::Borrowed(host)
    }
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub fn join_host_port(host: &str, port: impl Display) -> String {
    format!("{}:{port}", add_brackets(host))
}

/// Whether a host without brackets stands for every interface of a machine, so that no other machine can connect to it.
pub fn is_wildcard(host: &str) -> bool {
    host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Returns a name by which a machine reaches its own server that listens on `host`.
pub fn connectable_host(host: &str) -> &str {
    if is_wildcard(host) { "localhost" } else { host }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_split_at_its_last_colon_outside_of_brackets() {
        for (text, host, bare_host, port, number) in [
            ("a:1", "a", "a", Some("1"), Some(1)),
            ("10.0.0.1:65535", "10.0.0.1", "10.0.0.1", Some("65535"), Some(65535)),
            ("[::1]:2", "[::1]", "::1", Some("2"), Some(2)),
            ("[fe80::1%eth0]:2", "[fe80::1%eth0]", "fe80::1%eth0", Some("2"), Some(2)),
            ("::1:2", "::1", "::1", Some("2"), Some(2)),
            ("[::1]", "[::1]", "::1", None, None),
            ("[::1:2", "[::1", "[::1", Some("2"), Some(2)),
            (":9092", "", "", Some("9092"), Some(9092)),
            ("a", "a", "a", None, None),
            ("", "", "", None, None),
            ("a:", "a", "a", Some(""), None),
            ("a:x", "a", "a", Some("x"), None),
            ("a:1]", "a", "a", Some("1]"), None),
            ("a:65536", "a", "a", Some("65536"), None),
            (" a: 1", " a", " a", Some(" 1"), None),
        ] {
            let address = HostPort::parse(text);
            assert_eq!(address, HostPort { host, port }, "{text}");
            assert_eq!(address.bare_host(), bare_host, "{text}");
            assert_eq!(address.port_number(), number, "{text}");
        }
    }

    #[test]
    fn host_before_further_fields_ends_at_its_first_colon_or_its_bracket() {
        for (text, expected) in [
            ("a:1:2", Some(("a", ":1:2"))),
            ("[::1]:1:2", Some(("[::1]", ":1:2"))),
            ("[::1]1", Some(("[::1]", "1"))),
            ("::1:1:2", Some(("", "::1:1:2"))),
            ("a", Some(("a", ""))),
            ("", Some(("", ""))),
            ("[::1:1:2", None),
        ] {
            assert_eq!(HostPort::split_host(text), expected, "{text}");
        }
    }

    #[test]
    fn joined_address_has_one_pair_of_brackets() {
        for (host, text) in [("a", "a:1"), ("", ":1"), ("::1", "[::1]:1"), ("[::1]", "[::1]:1")] {
            assert_eq!(join_host_port(host, 1), text);
        }
    }

    #[test]
    fn wildcard_is_reached_as_localhost() {
        for host in ["", "0.0.0.0", "::", "0:0:0:0:0:0:0:0"] {
            assert!(is_wildcard(host), "{host}");
            assert_eq!(connectable_host(host), "localhost");
        }
        for host in ["a", "localhost", "127.0.0.1", "::1", "[::]"] {
            assert!(!is_wildcard(host), "{host}");
            assert_eq!(connectable_host(host), host);
        }
    }
}
