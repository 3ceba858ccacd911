//! Quotas: what clients may take, and what they have taken.
//!
//! `table` selects the limit that applies, `rate` measures by Java's formulas, and `usage` combines both to decide which
//! client has to wait. `addresses` has the limits of new connections. All of them are pure; [`Quotas`] is how all
//! connections share them. Mirrors kafka.server.QuotaFactory.QuotaManagers.
//!
//! # Differences from Apache's broker
//!
//! - A produce counts when it begins, in Java when it is answered. Several are in progress here, and none may slip through.
//! - A batch larger than the quota of a whole window is sent to a consumer that got nothing for a whole window. With Java's
//!   broker it never gets it.
//! - A quota of 0 bytes makes each request wait for a window. In Java that number overflows, and no client waits.

mod addresses;
pub mod rate;
mod table;
mod usage;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use proto_runtime::sync::Mutex;

pub use addresses::Addresses;
pub use broker_common::quota::{CONNECTION_RATE, Kind, text};
pub use table::{Client, Table};
pub use usage::{QuotaMetrics, Usage, Windows};

/// A broker's quotas.
#[derive(Debug)]
pub struct Quotas {
    /// There was a limit since the start. Until then the other fields are not read.
    are_set: AtomicBool,
    usage: Mutex<Usage>,
    addresses: ArcSwap<Addresses>,
}

impl Quotas {
    pub fn new(windows: Windows, table: Table) -> Self {
        let usage = Usage::new(windows, table);
        Self {
            are_set: AtomicBool::new(usage.has_limits()),
            usage: Mutex::new(usage),
            addresses: ArcSwap::default(),
        }
    }

    /// Whether clients have to be counted at all.
    pub fn are_set(&self) -> bool {
        self.are_set.load(Ordering::Acquire)
    }

    pub fn with_usage<T>(&self, with: impl FnOnce(&mut Usage) -> T) -> T {
        with(&mut self.usage.lock())
    }

    /// Takes what /config has of a user or a client; gives the values that are no numbers.
    pub fn set(&self, path: &str, config: &BTreeMap<String, String>) -> Vec<String> {
        self.with_usage(|usage| {
            let wrong = usage.set(path, config);
            self.are_set.store(usage.has_limits(), Ordering::Release);
            wrong
        })
    }

    /// Connections a second that may come from an address.
    pub fn connection_rate(&self, address: &IpAddr) -> Option<u32> {
        self.addresses.load().rate(address)
    }

    pub fn change_addresses(&self, change: impl Fn(&mut Addresses)) {
        self.addresses.rcu(|addresses| {
            let mut addresses = Addresses::clone(addresses);
            change(&mut addresses);
            addresses
        });
    }
}
