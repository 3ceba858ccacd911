//! Connection rate of each address: what /config/ips has. Mirrors the part of
//! kafka.network.ConnectionQuotas that the configuration changes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use broker_storage::metadata::SharedMap;

#[derive(Debug, Clone, Default)]
pub struct Addresses {
    /// by the name in ZooKeeper, which may be a host's
    names: SharedMap<String, IpAddr>,
    /// the rate of each name of an address; that of the last name applies
    rates: SharedMap<IpAddr, BTreeMap<String, u32>>,
    default: Option<u32>,
}

impl Addresses {
    pub fn set_default(&mut self, rate: Option<u32>) {
        self.default = rate;
    }

    /// `None`: the default counts for it again.
    pub fn set(&mut self, name: &str, limit: Option<(IpAddr, u32)>) {
        self.remove(name);
        let Some((address, rate)) = limit else {
            return;
        };

        let mut rates = self.rates.get(&address).cloned().unwrap_or_default();
        rates.insert(name.to_owned(), rate);
        self.rates.insert_mut(address, rates);
        self.names.insert_mut(name.to_owned(), address);
    }

    fn remove(&mut self, name: &str) {
        let Some(&address) = self.names.get(name) else {
            return;
        };
        self.names.remove_mut(name);

        let mut rates = self.rates.get(&address).cloned().unwrap_or_default();
        rates.remove(name);
        if rates.is_empty() {
            self.rates.remove_mut(&address);
        } else {
            self.rates.insert_mut(address, rates);
        }
    }

    pub fn rate(&self, address: &IpAddr) -> Option<u32> {
        let own = self.rates.get(address).and_then(|rates| rates.values().next_back());
        own.copied().or(self.default)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn an_address_has_its_own_rate_or_the_default() {
        let a = Ipv4Addr::new(10, 0, 0, 1);
        let b = Ipv4Addr::new(10, 0, 0, 2);
        let a = IpAddr::V4(a);
        let b = IpAddr::V4(b);
        let mut addresses = Addresses::default();
        assert_eq!(addresses.rate(&a), None);
        addresses.set("host", Some((a, 5)));
        addresses.set_default(Some(7));
        assert_eq!((addresses.rate(&a), addresses.rate(&b)), (Some(5), Some(7)));
        addresses.set("host", None);
        assert_eq!(addresses.rate(&a), Some(7));
    }
}
