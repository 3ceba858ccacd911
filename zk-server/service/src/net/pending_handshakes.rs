//! Connections to the ports between servers that have not identified themselves: a few places, in which the
//! next one replaces the oldest that is silent, and a few log lines a minute for each host. Java gives every
//! connection a thread and a line.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// Connections of one host, and of all, that have not identified themselves. A server does so at once: it
/// loses its place only to as many that come in that moment.
const PER_HOST: usize = 32;
const ALL: usize = 256;
/// Of all, when file descriptors are short.
const CROWDED: usize = 4;

/// Connections that have not identified themselves.
#[derive(Debug, Default)]
pub(crate) struct PendingHandshakes {
    places: Mutex<Places>,
    /// one that was evicted is gone
    gone: Notify,
}

#[derive(Debug, Default)]
struct Places {
    next: u64,
    /// oldest first
    waiting: VecDeque<Waiting>,
    /// evicted ones among them
    open: usize,
}

#[derive(Debug)]
struct Waiting {
    id: u64,
    host: IpAddr,
    evicted: Arc<Notify>,
}

/// Given back when it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    id: u64,
    all: Arc<PendingHandshakes>,
    evicted: Arc<Notify>,
}

impl PendingHandshakes {
    fn lock(&self) -> MutexGuard<'_, Places> {
        self.places.lock()
    }

    /// Waits until evicted connections are closed, so that they do not use up the last descriptors.
    pub(crate) async fn wait_for_evictions(&self) {
        let any = || {
            let places = self.lock();
            places.open > places.waiting.len()
        };
        while any() {
            self.gone.notified().await;
        }
        // wakes the next waiting task
        self.gone.notify_one();
    }

    /// There is always a place: of a host that has its share the oldest goes, of all the oldest of the
    /// host that has most.
    pub(crate) fn acquire(self: &Arc<Self>, from: IpAddr, crowded: bool) -> Place {
        let host = host_key(from);
        let mut places = self.lock();
        if places.count(host) >= PER_HOST {
            places.evict(host);
        }

        let all = if crowded { CROWDED } else { ALL };
        while places.waiting.len() >= all {
            places.evict_of_largest();
        }

        let id = places.next;
        places.next += 1;
        places.open += 1;
        let evicted = Arc::new(Notify::new());
        places.waiting.push_back(Waiting { id, host, evicted: evicted.clone() });
        Place { id, all: self.clone(), evicted }
    }
}

impl Places {
    fn count(&self, host: IpAddr) -> usize {
        self.waiting.iter().filter(|w| w.host == host).count()
    }

    fn evict_of_largest(&mut self) {
        let hosts = self.waiting.iter().map(|waiting| waiting.host);
        if let Some(largest) = hosts.max_by_key(|host| self.count(*host)) {
            self.evict(largest);
        }
    }

    fn evict(&mut self, host: IpAddr) {
        let oldest = self.waiting.iter().position(|w| w.host == host);
        if let Some(waiting) = oldest.and_then(|at| self.waiting.remove(at)) {
            waiting.evicted.notify_one();
        }
    }
}

impl Place {
    /// Another one needs it.
    pub(super) async fn wait_for_eviction(&self) {
        self.evicted.notified().await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut places = self.all.lock();
        let before = places.waiting.len();
        places.waiting.retain(|waiting| waiting.id != self.id);
        places.open -= 1;
        if places.waiting.len() == before {
            self.all.gone.notify_one();
        }
    }
}

/// Of IPv6 a whole network: one machine has all its addresses.
fn host_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX))),
        v4 => v4,
    }
}

/// The reason in the warning about a server that logs in where servers do not.
pub(super) const SASL: &str = "it logs in by SASL: set quorum.auth.enableSasl=true here too";

const WINDOW_US: u64 = 60_000_000;
const HOSTS: usize = 256;
/// Log lines about one host within a minute.
const MAX_LINES: usize = 4;

/// Warnings about hosts that send what no server sends.
#[derive(Debug, Default)]
pub(crate) struct HostWarnings(Mutex<HashMap<IpAddr, LoggedHost>>);

#[derive(Debug)]
struct LoggedHost {
    since: u64,
    reasons: Vec<String>,
    /// not logged
    more: u64,
}

impl HostWarnings {
    /// Logs `line` once a minute for a host and a reason.
    pub(crate) fn warn(&self, remote: IpAddr, now_us: u64, line: &str, why: &str) {
        match self.count_suppressed(host_key(remote), now_us, why) {
            None => {}
            Some(0) => tracing::warn!("{line}: {why}"),
            Some(more) => {
                tracing::warn!(
                    "{line}: {why} ({more} more of that host were closed without a log line)"
                );
            }
        }
    }

    /// When a line is due: how many were left out in the minute before.
    fn count_suppressed(&self, host: IpAddr, now_us: u64, why: &str) -> Option<u64> {
        let mut hosts = self.0.lock();
        let in_force = |logged: &LoggedHost| now_us < logged.since + WINDOW_US;
        if let Some(known) = hosts.get_mut(&host).filter(|known| in_force(known)) {
            let is_new =
                known.reasons.len() < MAX_LINES && !known.reasons.iter().any(|known| known == why);
            if !is_new {
                known.more += 1;
                return None;
            }
            known.reasons.push(why.to_owned());
            return Some(0);
        }

        if hosts.len() >= HOSTS {
            hosts.retain(|_, logged| in_force(logged));
        }

        if hosts.len() >= HOSTS {
            return None;
        }

        let fresh = LoggedHost { since: now_us, reasons: vec![why.to_owned()], more: 0 };
        let before = hosts.insert(host, fresh);
        Some(before.map_or(0, |logged| logged.more))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    fn is_evicted(place: &Place) -> bool {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        let soon = std::time::Duration::from_millis(1);
        runtime
            .block_on(async { tokio::time::timeout(soon, place.wait_for_eviction()).await.is_ok() })
    }

    #[test]
    fn the_newest_of_a_host_takes_the_place_of_its_oldest() {
        let pending = Arc::new(PendingHandshakes::default());
        let mut of_one: VecDeque<Place> =
            (0..PER_HOST).map(|_| pending.acquire(ip(1), false)).collect();
        let other = pending.acquire(ip(2), false);
        let newest = pending.acquire(ip(1), false);
        assert!(is_evicted(&of_one[0]));
        for place in of_one.iter().skip(1).chain([&other, &newest]) {
            assert!(!is_evicted(place));
        }
        // One that has identified itself has no place any more, and is left alone.
        of_one.drain(..2);
        let _more = pending.acquire(ip(1), false);
        assert!(!is_evicted(&of_one[0]));
    }

    #[test]
    fn many_hosts_share_and_the_largest_gives_way() {
        let pending = Arc::new(PendingHandshakes::default());
        let flood: Vec<Place> = (0..PER_HOST).map(|_| pending.acquire(ip(0), false)).collect();
        let rest = (ALL - PER_HOST) as u8;
        let others: Vec<Place> = (1..=rest).map(|n| pending.acquire(ip(n), false)).collect();
        let _newcomer = pending.acquire(ip(255), false);
        assert!(is_evicted(&flood[0]));
        assert!(others.iter().all(|place| !is_evicted(place)));
        assert_eq!(pending.lock().waiting.len(), ALL);
    }

    #[test]
    fn a_few_places_are_left_when_descriptors_are_short() {
        let pending = Arc::new(PendingHandshakes::default());
        let flood: Vec<Place> = (0..20).map(|n| pending.acquire(ip(n % 2), false)).collect();
        let newcomer = pending.acquire(ip(9), true);
        assert_eq!(pending.lock().waiting.len(), CROWDED);
        let evicted = flood.iter().filter(|place| is_evicted(place)).count();
        assert_eq!(evicted, flood.len() - CROWDED + 1);
        assert!(!is_evicted(&newcomer));
    }

    #[test]
    fn a_host_has_a_few_lines_a_minute_and_the_rest_is_counted() {
        let warnings = HostWarnings::default();
        assert_eq!(warnings.count_suppressed(ip(1), 5, "HTTP"), Some(0));
        assert_eq!(warnings.count_suppressed(ip(1), 6, "HTTP"), None);
        assert_eq!(warnings.count_suppressed(ip(1), 7, "TLS"), Some(0));
        assert_eq!(warnings.count_suppressed(ip(2), 7, "HTTP"), Some(0));
        let different = |n: u64| warnings.count_suppressed(ip(1), 8, &n.to_string()).is_some();
        assert_eq!((0..100).filter(|n| different(*n)).count(), MAX_LINES - 2);
        assert_eq!(warnings.count_suppressed(ip(1), 5 + WINDOW_US, "HTTP"), Some(99));
        for n in 0..1000u32 {
            warnings.count_suppressed(IpAddr::from(n.to_be_bytes()), 8 + WINDOW_US, "");
        }
        assert_eq!(warnings.0.lock().len(), HOSTS);
    }

    #[test]
    fn a_network_of_ipv6_is_one_host() {
        let one: IpAddr = "2001:db8:1:2:3::4".parse().unwrap();
        let same: IpAddr = "2001:db8:1:2:ffff::".parse().unwrap();
        let other: IpAddr = "2001:db8:1:3::".parse().unwrap();
        assert_eq!(host_key(one), host_key(same));
        assert_ne!(host_key(one), host_key(other));
    }
}
