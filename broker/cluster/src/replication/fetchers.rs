//! Assignment of followed partitions to fetchers. Each leader gets `num.replica.fetchers` of them, and each partition
//! is in one. Mirrors kafka.server.ReplicaFetcherManager.
//!
//! A fetcher looks for its leader's address itself, so a leader that the metadata does not know yet is followed once it
//! does. (Java leaves such a partition alone until the controller sends it again.)
#![allow(clippy::disallowed_methods, reason = "a driver: starts the fetchers' tasks")]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::shard::{RunBy, Shards};
use broker_storage::threads::{Purpose, ThreadSlot, Threads};
use proto::kafka::Uuid;
use proto_runtime::sync::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

use super::fetcher::{Fetcher, Identity, Order, Peers, Report};

/// A partition that is to be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Following {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// zero where the controller gives none
    pub topic_id: Uuid,
}

/// All fetchers report within this time, or count as stalled.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// The thread of a fetcher, which may wait for the disk. Its blocking threads sync logs, look up names and log in.
const THREAD: Purpose = Purpose { name: "fetcher", sockets: true, blocking: 16 };

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct FetcherId {
    leader: BrokerId,
    /// Less than `num.replica.fetchers`.
    index: usize,
}

/// All fetchers of this broker.
pub struct Fetchers {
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
    /// The number of partitions of each fetcher that has any.
    sizes: HashMap<FetcherId, usize>,
    /// A fetcher takes its orders at once, so they do not pile up.
    fetchers: HashMap<FetcherId, mpsc::UnboundedSender<Vec<Order>>>,
    last_reports: HashMap<String, Report>,
    /// num.replica.fetchers
    count: usize,
    is_stopping: bool,
    is_closed: bool,
}

/// Orders for each fetcher.
type Orders = HashMap<FetcherId, Vec<Order>>;

impl Fetchers {
    /// `threads` have sockets.
    pub fn new(
        replica: BrokerId,
        peers: Arc<dyn Peers>,
        shards: Shards,
        threads: Arc<Threads>,
    ) -> Self {
        let count = fetchers_per_leader(&*peers);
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
        let mut state = self.state.lock();
        let mut orders = Orders::new();
        for (partition, following) in partitions {
            debug_assert_ne!(following.leader, self.replica, "{partition} follows itself");
            if state.followed.get(&partition) == Some(&following) {
                continue;
            }
            state.leave(&partition, &mut orders);
            if following.leader.known().is_some() && !state.is_stopping {
                state.join(partition, following, &mut orders);
            }
        }
        self.send(&mut state, orders);
    }

    /// Stops fetching these partitions. Their shards refuse records that are still in flight.
    pub(crate) fn leave<'a>(&self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        let mut state = self.state.lock();
        let mut orders = Orders::new();
        for partition in partitions {
            state.leave(partition, &mut orders);
        }
        self.send(&mut state, orders);
    }

    /// Redistributes the partitions if num.replica.fetchers has changed.
    pub fn resize(&self) {
        let count = fetchers_per_leader(&*self.peers);
        let mut state = self.state.lock();
        if state.count == count || state.is_closed {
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
    pub async fn reports(&self) -> Vec<(String, Report)> {
        let asked: Vec<_> = {
            let state = self.state.lock();
            let ask = |(id, orders): (&FetcherId, &mpsc::UnboundedSender<_>)| {
                let (to, report) = oneshot::channel();
                let _ = orders.send(vec![Order::Report(to)]);
                (format!("ReplicaFetcherThread-{}-{}", id.index, id.leader), report)
            };
            state.fetchers.iter().map(ask).collect()
        };

        let until = Instant::now() + REPORT_TIMEOUT;
        let mut reports = Vec::new();
        for (name, report) in asked {
            let report = match timeout_at(until, report).await {
                Ok(Ok(report)) => report,
                _ => Report {
                    rate: 0.0,
                    ..self.state.lock().last_reports.get(&name).cloned().unwrap_or_default()
                },
            };
            reports.push((name, report));
        }

        self.state.lock().last_reports = reports.iter().cloned().collect();
        reports
    }

    /// Follows no further leader or epoch. A leader would propose this broker for the ISR, and then need its vouch until a
    /// controller refuses that.
    pub fn begin_stop(&self) {
        self.state.lock().is_stopping = true;
    }

    /// Stops all fetchers for good.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.fetchers.clear();
        state.followed.clear();
        state.sizes.clear();
    }

    /// Sends the orders. Starts the fetchers that are missing, and ends those without partitions.
    fn send(&self, state: &mut State, orders: Orders) {
        if state.is_closed {
            return;
        }
        for (id, orders) in orders {
            let fetcher = state.fetchers.entry(id);
            let fetcher = fetcher.or_insert_with(|| self.start(id));
            let _ = fetcher.send(orders);
        }
        state.fetchers.retain(|id, _| state.sizes.contains_key(id));
    }

    fn start(&self, id: FetcherId) -> mpsc::UnboundedSender<Vec<Order>> {
        let FetcherId { leader, index: fetcher } = id;
        let (sender, orders) = mpsc::unbounded_channel();
        let identity = Identity { replica: self.replica, leader, fetcher };
        let (slot, run_by) = match ThreadSlot::on_new_thread(THREAD, fetcher) {
            Ok(slot) => (Some(slot), RunBy::ShardOrCaller),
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
        if let Some(slot) = slot {
            slot.spawn(fetcher.run());
        }
        sender
    }
}

impl State {
    /// Partitions of a topic are spread evenly.
    fn fetcher_for(&self, partition: &TopicPartition, following: &Following) -> FetcherId {
        let start = proto::checksum::crc32c(partition.topic.as_bytes()) as usize;
        let number = start.wrapping_add(partition.partition as usize);
        FetcherId { leader: following.leader, index: number % self.count.max(1) }
    }

    fn join(&mut self, partition: TopicPartition, following: Following, orders: &mut Orders) {
        let id = self.fetcher_for(&partition, &following);
        orders.entry(id).or_default().push(Order::Follow {
            partition: partition.clone(),
            topic_id: following.topic_id,
            leader_epoch: following.leader_epoch,
        });
        self.followed.insert(partition, following);
        *self.sizes.entry(id).or_default() += 1;
    }

    fn leave(&mut self, partition: &TopicPartition, orders: &mut Orders) {
        if let Some(following) = self.followed.remove(partition) {
            let id = self.fetcher_for(partition, &following);
            let order = Order::Leave(partition.clone());
            orders.entry(id).or_default().push(order);

            let size = self.sizes.remove(&id).unwrap_or(0);
            if size > 1 {
                self.sizes.insert(id, size - 1);
            }
        }
    }
}

fn fetchers_per_leader(peers: &dyn Peers) -> usize {
    usize::try_from(peers.config().num_replica_fetchers).map_or(1, |count| count.max(1))
}
