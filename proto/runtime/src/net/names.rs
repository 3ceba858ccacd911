//! Addresses of a machine's name, and names of its addresses.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use nix::unistd::gethostname;

/// Addresses in the order in which Java takes them, IPv4's first. Debian's `/etc/hosts` gives localhost two, of which the
/// resolver names `::1` first: a server that listened there would not be found at 127.0.0.1.
pub fn ipv4_first(found: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses: Vec<_> = found.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// The name that this machine calls itself, `localhost` when it has none.
pub fn host_name() -> String {
    let name = gethostname().ok().and_then(|name| name.into_string().ok());
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| "localhost".to_owned())
}

/// The full name of this machine, by which others know it (Java: `getCanonicalHostName`): the name of the address that
/// [`host_name`] has, if it leads back to that address, else the address. An error: `host_name` has no address. Waits
/// for the name service.
pub fn canonical_host_name() -> io::Result<String> {
    let own = ipv4_first((host_name().as_str(), 0).to_socket_addrs()?);
    let own = own.first().ok_or_else(|| io::Error::other("no address"))?;
    Ok(confirmed_name(own.ip()).unwrap_or_else(|| own.ip().to_string()))
}

/// The name of an address, if that name leads back to it. Waits for the name service.
pub(crate) fn confirmed_name(address: IpAddr) -> Option<String> {
    let name = dns_lookup::lookup_addr(&address).ok()?;
    let mut found = (name.as_str(), 0).to_socket_addrs().ok()?;
    found.any(|one| one.ip() == address).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_name_has_an_address() {
        // a machine whose own name has none has no full one
        if let Ok(name) = canonical_host_name() {
            assert!((name.as_str(), 0).to_socket_addrs().is_ok(), "{name}");
        }
    }

    #[test]
    fn localhost_is_the_address_of_ipv4() {
        let found = ["[::1]:1", "127.0.0.1:1", "127.0.0.2:1"].map(|text| text.parse().unwrap());
        let ports = ipv4_first(found.into_iter()).into_iter();
        let shown: Vec<_> = ports.map(|address| address.ip().to_string()).collect();
        assert_eq!(shown, ["127.0.0.1", "127.0.0.2", "::1"]);
    }
}
