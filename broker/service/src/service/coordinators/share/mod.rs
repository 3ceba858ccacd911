//! The driver around the [`ShareLeader`] of a broker: its lock, its clock, the requests that wait, and its calls to
//! coordinators. The first request of a share group creates it, so other brokers have no task and no memory for it.
#![allow(
    clippy::disallowed_methods,
    reason = "starts the timer's task, and the calls to coordinators"
)]

pub(crate) mod calls;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use broker_cluster::share::{
    Effect, OpenedState, PartitionKey, Refusal, ShareLeader, StateCall, Ticket,
};
use broker_common::clock::Clock;
use broker_storage::metadata::ClusterImage;
use proto::kafka::ErrorCode;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};
use tracing::warn;

use super::Coordinators;
use crate::service::cluster::Connections;

/// Failures of calls to coordinators get one log line in this time.
const LOG_INTERVAL_MS: u64 = 60_000;

/// The outcome of a ticket.
pub(crate) type Confirmation = oneshot::Receiver<Result<(), Refusal>>;

/// The place of the driver in a broker.
pub(crate) struct LazyShares {
    /// outlives the threads of connections
    runtime: Option<Handle>,
    shares: OnceLock<Arc<Shares>>,
}

impl LazyShares {
    pub(super) fn new() -> Self {
        Self { runtime: Handle::try_current().ok(), shares: OnceLock::new() }
    }

    /// Forgets the partitions that are deleted, or that the broker no longer leads.
    pub(crate) fn on_metadata(&self, image: &ClusterImage, own_id: i32) {
        let is_led = |key: PartitionKey| {
            let name = image.topic_name(&key.topic_id);
            let partition = name.and_then(|name| image.partition(name, key.partition));
            partition.is_some_and(|partition| partition.leader == own_id)
        };
        if let Some(shares) = self.shares.get() {
            shares.with(|state, _| state.leader.retain_led(is_led));
        }
    }
}

impl Coordinators {
    /// Returns the driver of share groups. Within a tokio runtime.
    pub(crate) fn shares(self: &Arc<Self>) -> &Arc<Shares> {
        self.shares.shares.get_or_init(|| {
            let max_sessions = self.settings.config().group_share_max_share_sessions;
            let state = ShareRuntime {
                leader: ShareLeader::new(usize::try_from(max_sessions).unwrap_or(0)),
                confirmations: HashMap::new(),
                waiting: HashMap::new(),
                wakes_at_ms: u64::MAX,
            };

            let shares = Arc::new(Shares {
                state: Mutex::new(state),
                coordinators: Arc::downgrade(self),
                runtime: self.shares.runtime.clone().unwrap_or_else(Handle::current),
                clock: Clock::start(),
                timer_changed: Notify::new(),
                connections: Arc::new(Connections::new("share-groups")),
                last_connection: AtomicU64::new(0),
                quiet_until_ms: AtomicU64::new(0),
            });
            shares.runtime.spawn(run_timers(Arc::downgrade(&shares)));
            shares
        })
    }
}

pub(crate) struct Shares {
    state: Mutex<ShareRuntime>,
    coordinators: Weak<Coordinators>,
    pub(super) runtime: Handle,
    clock: Clock,
    timer_changed: Notify,
    pub(crate) connections: Arc<Connections>,
    last_connection: AtomicU64,
    quiet_until_ms: AtomicU64,
}

/// The machine, with the requests that wait for it.
pub(crate) struct ShareRuntime {
    pub(crate) leader: ShareLeader,
    confirmations: HashMap<Ticket, oneshot::Sender<Result<(), Refusal>>>,
    /// by group; dropping a sender wakes its receivers
    waiting: HashMap<Arc<str>, watch::Sender<()>>,
    /// when the timer's task wakes
    wakes_at_ms: u64,
}

impl ShareRuntime {
    /// Returns the outcome of a ticket that was acquired or confirmed under this lock.
    pub(crate) fn await_ticket(&mut self, ticket: Ticket) -> Confirmation {
        let (sender, receiver) = oneshot::channel();
        self.confirmations.insert(ticket, sender);
        receiver
    }

    /// Returns a receiver that closes when the fetches of a group with a session have to ask for their positions again.
    pub(crate) fn watch_group(&mut self, group: &Arc<str>) -> watch::Receiver<()> {
        self.waiting.entry(group.clone()).or_default().subscribe()
    }
}

impl Shares {
    fn lock(&self) -> MutexGuard<'_, ShareRuntime> {
        self.state.lock()
    }

    /// Gives inputs to the machine, with the present time, and carries out their effects.
    pub(crate) fn with<T>(self: &Arc<Self>, input: impl FnOnce(&mut ShareRuntime, u64) -> T) -> T {
        let mut state = self.lock();
        let result = input(&mut state, self.clock.uptime_ms());
        let mut reads = BTreeMap::<_, Vec<_>>::new();
        let mut writes = BTreeMap::<_, Vec<_>>::new();
        for effect in state.leader.effects() {
            match effect {
                Effect::Read(call) => reads.entry(call.group.clone()).or_default().push(call),
                Effect::Write(call, new) => {
                    let of_group = writes.entry(call.group.clone()).or_default();
                    of_group.push((call, new));
                }
                Effect::Confirmed(ticket, outcome) => {
                    if let Some(waiting) = state.confirmations.remove(&ticket) {
                        // the connection may be gone
                        let _ = waiting.send(outcome);
                    }
                }
                Effect::Wake(group) => drop(state.waiting.remove(&group)),
            }
        }

        let due_ms = state.leader.next_deadline_ms().unwrap_or(u64::MAX);
        if due_ms < state.wakes_at_ms {
            state.wakes_at_ms = due_ms;
            self.timer_changed.notify_one();
        }

        drop(state);
        if !(reads.is_empty() && writes.is_empty()) {
            self.call_coordinators(reads, writes);
        }
        result
    }

    fn call_coordinators(
        self: &Arc<Self>,
        reads: BTreeMap<Arc<str>, Vec<StateCall>>,
        writes: BTreeMap<Arc<str>, Vec<(StateCall, OpenedState)>>,
    ) {
        let Some(coordinators) = self.coordinators.upgrade() else {
            return;
        };

        for (group, calls) in reads {
            for calls in calls.chunks(calls::max_states_in_append(&group)) {
                let (runtime, results) = calls::read(&coordinators, &group, calls);
                self.report(&runtime, calls.to_vec(), results, ShareLeader::on_read);
            }
        }

        for (group, mut rest) in writes {
            while !rest.is_empty() {
                let count = calls::max_states_in_append(&group);
                let writes = rest.split_off(rest.len().saturating_sub(count));
                let calls = writes.iter().map(|(call, _)| call.clone()).collect();
                let (runtime, results) = calls::write(&coordinators, &group, writes);
                self.report(&runtime, calls, results, ShareLeader::on_written);
            }
        }
    }

    /// Gives the results of calls to the machine once they are there.
    fn report<T: Send + 'static>(
        self: &Arc<Self>,
        runtime: &Handle,
        calls: Vec<StateCall>,
        results: calls::Results<T>,
        input: Input<T>,
    ) {
        let mut report = Report { shares: self.clone(), calls, results: Vec::new(), input };
        runtime.spawn(async move {
            report.results = results.await;
            drop(report);
        });
    }

    /// Returns a guard that ends the sessions of a connection when it is dropped.
    pub(crate) fn new_connection(self: &Arc<Self>) -> ShareConnection {
        ShareConnection {
            id: self.last_connection.fetch_add(1, Ordering::AcqRel),
            shares: Arc::downgrade(self),
        }
    }

    fn log_failure(&self, call: &StateCall, code: ErrorCode) {
        let advice = match code {
            // a reset, a deletion, or a coordinator that moves
            ErrorCode::FENCED_STATE_EPOCH
            | ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => return,
            ErrorCode::FENCED_LEADER_EPOCH => "The state is from a later leader of the partition",
            ErrorCode::UNSUPPORTED_VERSION => "The group's coordinator does not serve share groups",
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => "Brokers need ClusterAction on the cluster",
            _ => "Check the group's coordinator, and its replicas of __consumer_offsets",
        };

        let now_ms = self.clock.uptime_ms();
        if now_ms >= self.quiet_until_ms.load(Ordering::Acquire) {
            let until_ms = now_ms + LOG_INTERVAL_MS;
            self.quiet_until_ms.store(until_ms, Ordering::Release);
            warn!(
                "share group {:?} gets no records of partition {} of the topic with id {} until its state can be stored: \
                 {code}. {advice}",
                call.group, call.key.partition, call.key.topic_id
            );
        }
    }
}

type Input<T> = fn(&mut ShareLeader, u64, &StateCall, Result<T, ErrorCode>);

/// Reports the results of calls when it is dropped. So the calls of a thread that ends fail, and the machine retries them.
struct Report<T> {
    shares: Arc<Shares>,
    calls: Vec<StateCall>,
    results: Vec<Result<T, ErrorCode>>,
    input: Input<T>,
}

impl<T> Drop for Report<T> {
    fn drop(&mut self) {
        let mut results = self.calls.iter().zip(&self.results);
        if let Some((call, Err(code))) = results.find(|(_, result)| result.is_err()) {
            self.shares.log_failure(call, *code);
        }
        let mut results = self.results.drain(..);
        self.shares.with(|state, now_ms| {
            for call in &self.calls {
                let result = results.next().unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT));
                (self.input)(&mut state.leader, now_ms, call, result);
            }
        });
    }
}

/// Lives as long as a connection that has sent a request of a share session.
#[derive(Debug)]
pub(crate) struct ShareConnection {
    pub(crate) id: u64,
    shares: Weak<Shares>,
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        if let Some(shares) = self.shares.upgrade() {
            shares.with(|state, now_ms| state.leader.on_disconnect(now_ms, self.id));
        }
    }
}

/// Ticks the machine when a deadline is due, until the broker is gone.
async fn run_timers(shares: Weak<Shares>) {
    /// The longest sleep between two looks whether the broker still lives.
    const MAX_SLEEP_MS: u64 = 60_000;

    while let Some(shares) = shares.upgrade() {
        shares.with(|state, now_ms| state.leader.tick(now_ms));
        let wait_ms = {
            let mut state = shares.lock();
            state.wakes_at_ms = state.leader.next_deadline_ms().unwrap_or(u64::MAX);
            state.wakes_at_ms.saturating_sub(shares.clock.uptime_ms())
        };
        tokio::select! {
            () = tokio::time::sleep(Duration::from_millis(wait_ms.min(MAX_SLEEP_MS))) => {}
            () = shares.timer_changed.notified() => {}
        }
    }
}
