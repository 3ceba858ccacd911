//! Checks whether this machine can reach any other. A firewall that rejects looks like the end of the process behind it.
//! Where it rejects all that this machine sends, every other broker seems to have died at once, and none has.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use service_common::kafka_client::Security;
use service_common::resolver;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::second_opinion;
use crate::join_bounded::join_bounded;

/// One that answers does so at once.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Where the other brokers listen, by their ids.
#[derive(Debug, Clone, Default)]
pub(crate) struct Neighbours {
    addresses: Arc<Mutex<BTreeMap<i32, (String, u16)>>>,
    security: Security,
}

impl Neighbours {
    /// `security`: of connections to them.
    pub(crate) fn new(security: Security) -> Self {
        Self {
            security,
            ..Self::default()
        }
    }

    pub(super) fn security(&self) -> Security {
        self.security.clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<i32, (String, u16)>> {
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, id: i32, host: &str, port: u16) {
        self.lock().insert(id, (host.to_owned(), port));
    }

    pub(crate) fn remove(&self, id: i32) {
        self.lock().remove(&id);
    }

    /// Whether most brokers get no answer from that one's machine, this broker among them, and none gets one. A cluster of
    /// two cannot tell a dark machine from a broken cable.
    pub(crate) async fn is_unreachable_for_most(&self, id: i32) -> bool {
        let others = self.lock().clone();
        let others = others.into_iter().filter(|(of, _)| *of != id);
        let asked = others.map(|(_, (host, port))| {
            second_opinion::ask_reachability(host, port, id, self.security())
        });
        let opinions = join_bounded(asked.collect()).await;
        is_missed(&opinions)
    }

    /// Whether any broker but this one accepts a connection, or there is no other.
    pub(crate) async fn is_any_other_reachable(&self, id: i32) -> bool {
        let others = self.lock().clone();
        let others: Vec<_> = others.into_iter().filter(|(of, _)| *of != id).collect();
        for (_, (host, port)) in &others {
            let Ok(addresses) = resolver::look_up(host, *port).await else {
                continue;
            };
            let connected = timeout(PROBE_TIMEOUT, TcpStream::connect(&addresses[..])).await;
            if connected.is_ok_and(|stream| stream.is_ok()) {
                return true;
            }
        }
        others.is_empty()
    }
}

/// Whether each of the others reaches it, where it says so.
fn is_missed(opinions: &[Option<bool>]) -> bool {
    let missing = opinions.iter().filter(|one| **one == Some(false)).count();
    // with this broker and the one that it is about
    let all = opinions.len() + 2;
    !opinions.contains(&Some(true)) && 2 * (missing + 1) > all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_is_missed_by_most_brokers_and_reached_by_none() {
        const MISSES: Option<bool> = Some(false);
        const REACHES: Option<bool> = Some(true);
        assert!(!is_missed(&[]), "two brokers");
        assert!(is_missed(&[MISSES]));
        assert!(!is_missed(&[REACHES]));
        assert!(!is_missed(&[None]));
        assert!(!is_missed(&[MISSES, None]), "half of four");
        assert!(is_missed(&[MISSES, MISSES]));
        assert!(is_missed(&[MISSES, MISSES, None]));
        assert!(!is_missed(&[MISSES, MISSES, REACHES]));
    }

    #[tokio::test]
    async fn isolated_controller_declares_no_broker_dead() {
        let neighbours = Neighbours::default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        neighbours.add(1, "127.0.0.1", port);
        assert!(
            neighbours.is_any_other_reachable(1).await,
            "there is no other"
        );
        neighbours.add(2, "127.0.0.1", port);
        assert!(neighbours.is_any_other_reachable(1).await);
        drop(listener);
        assert!(!neighbours.is_any_other_reachable(1).await);
        neighbours.remove(2);
        assert!(neighbours.is_any_other_reachable(1).await);
    }
}
