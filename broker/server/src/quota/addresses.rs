//! Connection rate of each address: what /config/ips has. Mirrors the part of
//! kafka.network.ConnectionQuotas that the configuration changes.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

#[derive(Debug, Clone, Default)]
pub struct Addresses {
    /// by the name in ZooKeeper, which may be a host's
    names: BTreeMap<String, (IpAddr, u32)>,
    rates: HashMap<IpAddr, u32>,
    default: Option<u32>,
}

impl Addresses {
    pub fn set_default(&mut self, rate: Option<u32>) {
        self.default = rate;
    }

    /// `None`: the default counts for it again.
    pub fn set(&mut self, name: &str, limit: Option<(IpAddr, u32)>) {
        match limit {
            Some(limit) => self.names.insert(name.to_owned(), limit),
            None => self.names.remove(name),
        };
        self.rates = self.names.values().copied().collect();
    }

    pub fn rate(&self, address: &IpAddr) -> Option<u32> {
        self.rates.get(address).copied().or(self.default)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn an_address_has_its_own_rate_or_the_default() {
        let (a, b) = (Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::new(10, 0, 0, 2));
        let (a, b) = (IpAddr::V4(a), IpAddr::V4(b));
        let mut addresses = Addresses::default();
        assert_eq!(addresses.rate(&a), None);
        addresses.set("host", Some((a, 5)));
        addresses.set_default(Some(7));
        assert_eq!((addresses.rate(&a), addresses.rate(&b)), (Some(5), Some(7)));
        addresses.set("host", None);
        assert_eq!(addresses.rate(&a), Some(7));
    }
}
