//! The principal of a server, as a client of Java's builds it (Java: `PrincipalName` of a host-based service).

use std::net::{IpAddr, ToSocketAddrs};

use proto_runtime::net::names::ipv4_first;

use super::gss;

/// A server for which a client needs a ticket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// first part of the principal: `zookeeper`, `kafka`
    pub name: String,
    /// second part; none for a principal with one part
    pub host: Option<String>,
    /// an address whose name replaces `host`, if it has one
    pub address: Option<IpAddr>,
    /// none: the realm that `krb5.conf` has for the host, or its default realm
    pub realm: Option<String>,
}

impl Service {
    /// Reads `name/host@REALM`. Host and realm are optional.
    pub fn parse(principal: &str) -> Self {
        let split = |text: &str, at: char| match text.split_once(at) {
            Some((before, after)) => (before.to_owned(), Some(after.to_owned())),
            None => (text.to_owned(), None),
        };
        let (rest, realm) = split(principal, '@');
        let (name, host) = split(&rest, '/');
        Self { name, host, address: None, realm }
    }

    /// Waits for the name service.
    pub(super) fn principal(&self) -> String {
        let host = self.address.and_then(reverse_lookup);
        let host = host.or_else(|| self.host.as_deref().map(with_domain));
        let host = host.map(|host| host.trim_end_matches('.').to_lowercase());
        let realm = self.realm.clone().or_else(|| gss::realm(host.as_deref()));
        let host = host.map_or_else(String::new, |host| format!("/{host}"));
        let realm = realm.map_or_else(String::new, |realm| format!("@{realm}"));
        format!("{}{host}{realm}", self.name)
    }
}

/// The name of an address, if that name leads back to it.
fn reverse_lookup(address: IpAddr) -> Option<String> {
    let address = address.to_canonical();
    let name = dns_lookup::lookup_addr(&address).ok()?;
    let mut found = (name.as_str(), 0).to_socket_addrs().ok()?;
    found.any(|found| found.ip() == address).then_some(name)
}

/// The name of a host's first address (Java: `getCanonicalHostName`). Waits for the name service.
pub fn canonical_name(host: &str) -> Option<String> {
    let addresses = ipv4_first((host, 0).to_socket_addrs().ok()?);
    reverse_lookup(addresses.first()?.ip())
}

/// Completes a short name: `zk1` becomes `zk1.example.com`. An alias stays as it is.
fn with_domain(host: &str) -> String {
    if host.parse::<IpAddr>().is_ok() {
        return host.to_owned();
    }
    let start = format!("{}.", host.to_lowercase());
    let full = canonical_name(host).filter(|full| full.to_lowercase().starts_with(&start));
    full.unwrap_or_else(|| host.to_owned())
}
