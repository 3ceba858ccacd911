//! Assignment of followed partitions to fetchers. Each leader gets `num.replica.fetchers` of them, and each partition
//! is in one. Mirrors kafka.server.ReplicaFetcherManager.
//!
//! A fetcher looks for its leader's address itself, so a leader that the metadata does not know yet is followed once it
//! does. (Java leaves such a partition alone until the controller sends it again.)
#![allow(clippy::disallowed_methods, reason = "a driver: starts the fetchers' tasks")]

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::shard::Shards;
use broker_storage::threads::{Purpose, ThreadSlot, Threads};
use proto::kafka::Uuid;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

use super::fetcher::{Fetcher, Identity, Order, Peers, Report, RunBy};

/// A partition that is to be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Following {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// zero where the controller gives none
    pub topic_id: Uuid,
}

/// All fetchers report within this time, or count as stalled.
const REPORT: Duration = Duration::from_millis(500);

/// The thread of a fetcher, which may wait for the disk. Its blocking threads sync logs, look up names and log in.
const THREAD: Purpose = Purpose { name: "fetcher", sockets: true, blocking: 16 };

/// The leader, and which of its fetchers.
type Place = (BrokerId, usize);

/// All fetchers of this broker.
pub(crate) struct Fetchers {
    replica: BrokerId,
    peers: Arc<dyn Peers>,
    shards: Shards,
    /// for a fetcher that gets no thread of its own
    threads: Arc<Threads>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    followed: HashMap<TopicPartition, Following>,
    /// number of followed partitions in each place that has any
    sizes: HashMap<Place, usize>,
    /// A fetcher takes its orders at once, so they do not pile up.
    fetchers: HashMap<Place, mpsc::UnboundedSender<Vec<Order>>>,
    last_reports: HashMap<String, Report>,
    /// num.replica.fetchers
    count: usize,
    is_over: bool,
}

/// Orders for each fetcher.
type Orders = HashMap<Place, Vec<Order>>;

impl Fetchers {
    /// `threads` have sockets.
    pub(crate) fn new(
        replica: BrokerId,
        peers: Arc<dyn Peers>,
        shards: Shards,
        threads: Arc<Threads>,
    ) -> Self {
        let count = count_of(&*peers);
        Self {
            replica,
            peers,
            shards,
            threads,
            state: Mutex::new(State { count, ..State::default() }),
        }
    }

    /// Sets the leaders that these partitions follow.
    pub(crate) fn follow(&self, partitions: Vec<(TopicPartition, Following)>) {
        let mut state = self.lock();
        let mut orders = Orders::new();
        for (partition, following) in partitions {
            debug_assert_ne!(following.leader, self.replica, "{partition} follows itself");
            if state.followed.get(&partition) == Some(&following) {
                continue;
            }
            state.leave(&partition, &mut orders);
            if following.leader.known().is_some() {
                state.join(partition, following, &mut orders);
            }
        }
        self.send(&mut state, orders);
    }

    /// Nothing is fetched for these any more. What is on its way is refused by their shards.
    pub(crate) fn leave<'a>(&self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        let mut state = self.lock();
        let mut orders = Orders::new();
        for partition in partitions {
            state.leave(partition, &mut orders);
        }
        self.send(&mut state, orders);
    }

    /// Redistributes the partitions if num.replica.fetchers has changed.
    pub(crate) fn resize(&self) {
        let count = count_of(&*self.peers);
        let mut state = self.lock();
        if state.count == count || state.is_over {
            return;
        }

        info!("Fetchers for each leader: {count}, before {}", state.count);
        state.count = count;
        state.fetchers.clear();
        state.sizes.clear();

        let mut orders = Orders::new();
        for (partition, following) in std::mem::take(&mut state.followed) {
            state.join(partition, following, &mut orders);
        }
        self.send(&mut state, orders);
    }

    /// The metrics of each fetcher, with the name that Java gives its thread. One that waits for a machine that does not
    /// answer, or for its disk, has its last values and the rate 0. Without it, the metrics would look healthy.
    pub(crate) async fn reports(&self) -> Vec<(String, Report)> {
        let asked: Vec<_> = {
            let state = self.lock();
            let fetchers = state.fetchers.iter();
            let ask = |((leader, fetcher), orders): (&Place, &mpsc::UnboundedSender<_>)| {
                let (to, report) = oneshot::channel();
                let _ = orders.send(vec![Order::Report(to)]);
                (format!("ReplicaFetcherThread-{fetcher}-{leader}"), report)
            };
            fetchers.map(ask).collect()
        };

        let until = Instant::now() + REPORT;
        let mut reports = Vec::new();
        for (name, report) in asked {
            let report = match timeout_at(until, report).await {
                Ok(Ok(report)) => report,
                _ => Report {
                    rate: 0.0,
                    ..self.lock().last_reports.get(&name).cloned().unwrap_or_default()
                },
            };
            reports.push((name, report));
        }

        self.lock().last_reports = reports.iter().cloned().collect();
        reports
    }

    /// Stops all fetchers for good.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_over = true;
        state.fetchers.clear();
        state.followed.clear();
        state.sizes.clear();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts fetchers that are needed, and ends those that are not.
    fn send(&self, state: &mut State, orders: Orders) {
        if state.is_over {
            return;
        }
        for (place, orders) in orders {
            let fetcher = state.fetchers.entry(place);
            let fetcher = fetcher.or_insert_with(|| self.start(place));
            let _ = fetcher.send(orders);
        }
        state.fetchers.retain(|place, _| state.sizes.contains_key(place));
    }

    fn start(&self, (leader, fetcher): Place) -> mpsc::UnboundedSender<Vec<Order>> {
        let (sender, orders) = mpsc::unbounded_channel();
        let identity = Identity { replica: self.replica, leader, fetcher };
        let (seat, run_by) = match ThreadSlot::on_new_thread(THREAD, fetcher) {
            Ok(seat) => (Some(seat), RunBy::ShardOrCaller),
            Err(e) => {
                warn!(
                    "The fetcher from broker {leader} shares a network thread, as none can be started for it: {e}"
                );
                (self.threads.next_slot(), RunBy::Shard)
            }
        };

        let peers = self.peers.clone();
        let shards = self.shards.clone();
        let fetcher = Fetcher::new(identity, peers, shards, run_by, orders);
        // a thread is missing only when the broker has ended
        if let Some(seat) = seat {
            seat.spawn(fetcher.run());
        }
        sender
    }
}

impl State {
    /// Partitions of a topic are spread evenly.
    fn fetcher_for(&self, partition: &TopicPartition, following: &Following) -> Place {
        let start = proto::checksum::crc32c(partition.topic.as_bytes()) as usize;
        let number = start.wrapping_add(partition.partition as usize);
        (following.leader, number % self.count.max(1))
    }

    fn join(&mut self, partition: TopicPartition, following: Following, orders: &mut Orders) {
        let place = self.fetcher_for(&partition, &following);
        orders.entry(place).or_default().push(Order::Follow {
            partition: partition.clone(),
            topic_id: following.topic_id,
            leader_epoch: following.leader_epoch,
        });
        self.followed.insert(partition, following);
        *self.sizes.entry(place).or_default() += 1;
    }

    fn leave(&mut self, partition: &TopicPartition, orders: &mut Orders) {
        if let Some(following) = self.followed.remove(partition) {
            let place = self.fetcher_for(partition, &following);
            let order = Order::Leave(partition.clone());
            orders.entry(place).or_default().push(order);

            let size = self.sizes.remove(&place).unwrap_or(0);
            if size > 1 {
                self.sizes.insert(place, size - 1);
            }
        }
    }
}

fn count_of(peers: &dyn Peers) -> usize {
    usize::try_from(peers.config().num_replica_fetchers).map_or(1, |count| count.max(1))
}
