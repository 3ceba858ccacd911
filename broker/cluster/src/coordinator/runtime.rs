//! The driver around a coordinator: clock, log, and the requests that wait for an answer.
//!
//! A coordinator's work is microseconds a request, so requests call it where they arrive, under one lock; only an append
//! to its topic takes another way.
#![allow(clippy::disallowed_methods, reason = "reads the clock and starts the timer's task")]

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use broker_common::ids::LeaderEpoch;
use broker_storage::threads::spawn_task;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::Compression;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use super::batches;
use super::machine::{AppendId, Content, Effect, Machine, Now, Token};

/// Called when an append is committed at a log offset, or has failed.
pub type Done = Box<dyn FnOnce(Result<i64, ErrorCode>) + Send>;

/// A partition of a coordinator's topic, in the epoch in which the coordinator has read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LedPartition {
    pub partition: i32,
    pub epoch: LeaderEpoch,
}

/// Appends to partitions of a coordinator's topic that this broker leads.
pub trait CoordinatorLog: Send + Sync {
    /// Appends one v2 batch, unless another broker has led the partition since that epoch. `done` is called without
    /// the caller's locks held, from any thread.
    fn append(&self, led: LedPartition, batch: Bytes, awaits_commit: bool, done: Done);
}

/// Carries out a machine's effects other than replies and appends. Called under the machine's lock.
pub type EffectHandler<M> = Box<dyn Fn(<M as Machine>::Other) + Send + Sync>;

/// The coordinator of one broker.
pub struct Coordinator<M: Machine> {
    state: Mutex<State<M>>,
    log: Box<dyn CoordinatorLog>,
    others: EffectHandler<M>,
    compression: Compression,
    started: Instant,
    /// the sum of the times for which the machine's clock was stopped
    stopped_ms: AtomicU64,
    /// the latest time that this clock has shown
    shown_ms: AtomicU64,
    /// the earliest deadline may have changed
    changed: Notify,
}

struct QueuedAppend<R> {
    id: AppendId,
    led: LedPartition,
    content: Content<R>,
}

struct State<M: Machine> {
    machine: M,
    waiting: HashMap<Token, oneshot::Sender<M::Reply>>,
    next_token: u64,
    /// when the timer's task wakes; `u64::MAX` while it is awake
    wakes_at_ms: u64,
    /// for the log, in the order in which the machine has decided
    appends: VecDeque<QueuedAppend<M::Record>>,
    /// a task is submitting the appends
    is_appending: bool,
}

impl<M: Machine> std::fmt::Debug for Coordinator<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Coordinator({})", M::TOPIC)
    }
}

impl<M: Machine> Coordinator<M> {
    /// Must be called within a tokio runtime, which runs the machine's timers from then on.
    pub fn start(
        machine: impl FnOnce(Now) -> M,
        compression: Compression,
        log: Box<dyn CoordinatorLog>,
        others: EffectHandler<M>,
    ) -> Arc<Self> {
        let started = Instant::now();
        let state = State {
            machine: machine(now_since(started)),
            waiting: HashMap::new(),
            next_token: 0,
            wakes_at_ms: u64::MAX,
            appends: VecDeque::new(),
            is_appending: false,
        };

        let coordinator = Arc::new(Self {
            state: Mutex::new(state),
            log,
            others,
            compression,
            started,
            stopped_ms: AtomicU64::new(0),
            shown_ms: AtomicU64::new(0),
            changed: Notify::new(),
        });
        spawn_task(run_timers(Arc::downgrade(&coordinator)));
        coordinator
    }

    /// Returns the machine's time. After [`Self::stop_clock_for`], its monotonic part stands still and never goes back.
    pub fn now(&self) -> Now {
        let now = now_since(self.started);
        let mono_ms = now.mono_ms.saturating_sub(self.stopped_ms.load(Ordering::Acquire));
        let shown_ms = self.shown_ms.fetch_max(mono_ms, Ordering::AcqRel);
        Now { mono_ms: shown_ms.max(mono_ms), ..now }
    }

    /// Stops the machine's monotonic clock for a while, so that each of its deadlines is that much later.
    pub fn stop_clock_for(&self, time: Duration) {
        self.shown_ms.fetch_max(self.now().mono_ms, Ordering::AcqRel);
        self.stopped_ms.fetch_add(time.as_millis() as u64, Ordering::AcqRel);
    }

    /// Calls the machine under its lock, and then carries out the effects of that call.
    pub fn with_machine<T>(self: &Arc<Self>, ask: impl FnOnce(&mut M, Now) -> T) -> T {
        let now = self.now();
        let mut state = self.lock();
        let answer = ask(&mut state.machine, now);
        self.apply_effects(state);
        answer
    }

    /// Submits a request that the machine may answer later, and returns the receiver of its reply.
    pub fn submit_request(
        self: &Arc<Self>,
        call: impl FnOnce(&mut M, Now, Token),
    ) -> oneshot::Receiver<M::Reply> {
        let (sender, receiver) = oneshot::channel();
        let now = self.now();
        let mut state = self.lock();
        state.next_token += 1;
        let token = Token(state.next_token);
        state.waiting.insert(token, sender);
        call(&mut state.machine, now, token);
        self.apply_effects(state);
        receiver
    }

    fn lock(&self) -> MutexGuard<'_, State<M>> {
        self.state.lock()
    }

    /// Carries out what the machine asked for.
    fn apply_effects(self: &Arc<Self>, mut state: MutexGuard<'_, State<M>>) {
        let effects = state.machine.effects();
        let mut replies = Vec::new();
        for effect in effects {
            match effect {
                Effect::Reply { token, reply } => {
                    replies.extend(state.waiting.remove(&token).map(|waiting| (waiting, reply)));
                }
                Effect::Append { id, partition, content } => {
                    // The same input may have unloaded the partition. The log refuses an append without an epoch.
                    let epoch = state.machine.epoch_of(partition).unwrap_or(LeaderEpoch::NONE);
                    let led = LedPartition { partition, epoch };
                    state.appends.push_back(QueuedAppend { id, led, content });
                }
                Effect::Other(other) => (self.others)(other),
            }
        }

        let has_earlier_deadline =
            state.machine.next_deadline_ms().is_some_and(|due| due < state.wakes_at_ms);
        let starts_appending = !state.appends.is_empty() && !state.is_appending;
        state.is_appending |= starts_appending;
        drop(state);

        // This thread may write the answer to its socket, and other requests must not wait for that.
        for (waiting, reply) in replies {
            // The connection may be gone.
            let _ = waiting.send(reply);
        }

        if has_earlier_deadline {
            self.changed.notify_one();
        }
        if starts_appending {
            self.append_all();
        }
    }

    /// Submits the queued appends to the log, including those that other threads queue meanwhile. Only one thread does this at
    /// a time. Two could reorder the appends, and a restart would then load an older offset than the last committed one.
    fn append_all(self: &Arc<Self>) {
        loop {
            let mut state = self.lock();
            let Some(QueuedAppend { id, led, content }) = state.appends.pop_front() else {
                state.is_appending = false;
                return;
            };

            let awaits_commit = state.machine.awaits_commit(id);
            drop(state);
            let coordinator = self.clone();
            let done: Done = Box::new(move |result| {
                coordinator.with_machine(|machine, now| machine.appended(now, id, result));
            });
            match batches::encode::<M>(&content, self.now().wall_ms, self.compression) {
                Ok(batch) => self.log.append(led, batch, awaits_commit, done),
                Err(error) => done(Err(error)),
            }
        }
    }
}

fn now_since(started: Instant) -> Now {
    Now {
        mono_ms: started.elapsed().as_millis() as u64,
        wall_ms: proto_runtime::process::clock::now_ms(),
    }
}

/// Ticks the machine when a deadline is due, until the last handle is gone.
async fn run_timers<M: Machine>(coordinator: Weak<Coordinator<M>>) {
    /// The longest time for which this task keeps an unused coordinator alive.
    const MAX_SLEEP: Duration = Duration::from_secs(5);

    loop {
        let Some(strong) = coordinator.upgrade() else {
            return;
        };

        let now = strong.now();
        let wait = {
            let mut state = strong.lock();
            state.wakes_at_ms = state.machine.next_deadline_ms().unwrap_or(u64::MAX);
            Duration::from_millis(state.wakes_at_ms.saturating_sub(now.mono_ms))
        };
        if wait.is_zero() {
            strong.with_machine(|machine, now| machine.tick(now));
            continue;
        }

        tokio::select! {
            () = tokio::time::sleep(wait.min(MAX_SLEEP)) => {}
            () = strong.changed.notified() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::mpsc;

    use super::*;
    use crate::group::coordinator::GroupCoordinator;
    use crate::group::effect::{CommitRequest, CommittedOffset, Config, Identity, Record, Reply};
    use broker_common::names::TopicPartition;

    /// A log that sends each append to the test, and takes its time for the first.
    struct Slow {
        batches: mpsc::Sender<Bytes>,
        first: Mutex<Option<mpsc::Receiver<()>>>,
    }

    impl CoordinatorLog for Slow {
        fn append(&self, _led: LedPartition, batch: Bytes, _: bool, done: Done) {
            self.batches.send(batch).unwrap();
            let first = self.first.lock().take();
            if let Some(release) = first {
                release.recv().unwrap();
            }
            done(Ok(0));
        }
    }

    /// The topic of the one offset in a batch.
    fn topic(batch: &Bytes) -> String {
        let batch = proto::records::Batch::first(batch).unwrap().unwrap();
        let mut scratch = Vec::new();
        let record = batch.records(&mut scratch, 1000).unwrap().next().unwrap();
        let (key, value) = record.map(|r| (r.key.unwrap(), r.value)).unwrap();
        let value = value.map(Bytes::copy_from_slice);
        match GroupCoordinator::decode(&Bytes::copy_from_slice(key), value.as_ref()) {
            Ok(Some(Record::Offset { at, .. })) => at.topic.to_string(),
            other => panic!("{other:?}"),
        }
    }

    struct Never;

    impl CoordinatorLog for Never {
        fn append(&self, _led: LedPartition, batch: Bytes, _: bool, _done: Done) {
            panic!("{} bytes for the log", batch.len());
        }
    }

    fn groups(log: Box<dyn CoordinatorLog>) -> Arc<Coordinator<GroupCoordinator>> {
        let random = Box::new(|| "id".to_owned());
        let machine = |now| GroupCoordinator::new(Config::default(), now, random);
        Coordinator::start(machine, Compression::None, log, Box::new(|_| {}))
    }

    #[tokio::test]
    async fn stopped_clock_neither_advances_nor_goes_back() {
        let groups = groups(Box::new(Never));
        while groups.now().mono_ms == 0 {}
        groups.stop_clock_for(Duration::from_hours(1));
        let stopped_at = groups.now().mono_ms;
        while now_since(groups.started).mono_ms < stopped_at + 2 {}
        assert!(stopped_at > 0);
        assert_eq!(groups.now().mono_ms, stopped_at);
    }

    #[tokio::test]
    async fn a_small_request_makes_no_huge_batch() {
        let groups = groups(Box::new(Never));
        let reply = groups.submit_request(|coordinator, now, token| {
            coordinator.set_partition_count(1);
            coordinator.begin_load(0, LeaderEpoch(0));
            coordinator.finish_load(now, 0, LeaderEpoch(0));
            let offset = |n| (TopicPartition::new("t", n), CommittedOffset::from_offset(1));
            let request = CommitRequest {
                group_id: "g".repeat(30_000),
                generation: -1,
                member: Identity::default(),
                producer: None,
                offsets: (0..3000).map(offset).collect(),
            };
            coordinator.commit(now, token, request);
        });
        let refused = vec![ErrorCode::INVALID_COMMIT_OFFSET_SIZE; 3000];
        assert_eq!(reply.await, Ok(Reply::Commit(refused)));
    }

    #[tokio::test]
    async fn appends_get_to_the_log_in_the_order_of_the_decisions() {
        let (batches, appended) = mpsc::channel();
        let (release, first) = mpsc::channel();
        let first = Mutex::new(Some(first));
        let log = Box::new(Slow { batches, first });
        let groups = groups(log);
        groups.with_machine(|coordinator, now| {
            coordinator.set_partition_count(1);
            coordinator.begin_load(0, LeaderEpoch(0));
            coordinator.finish_load(now, 0, LeaderEpoch(0));
        });
        let commit = |coordinator: &mut GroupCoordinator, now, token, topic| {
            let request = CommitRequest {
                group_id: "g".into(),
                generation: -1,
                member: Identity::default(),
                producer: None,
                offsets: vec![(TopicPartition::new(topic, 0), CommittedOffset::from_offset(1))],
            };
            coordinator.commit(now, token, request);
        };
        // two decisions in one go, and one that comes while the log takes the first
        let both = groups.clone();
        let both = std::thread::spawn(move || {
            both.submit_request(|coordinator, now, token| {
                commit(coordinator, now, Token(u64::MAX), "a");
                commit(coordinator, now, token, "b");
            })
        });
        let mut order = vec![topic(&appended.recv().unwrap())];
        let last =
            groups.submit_request(|coordinator, now, token| commit(coordinator, now, token, "c"));
        release.send(()).unwrap();
        for reply in [both.join().unwrap(), last] {
            assert_matches!(reply.await, Ok(Reply::Commit(_)));
        }
        order.extend(appended.try_iter().map(|batch| topic(&batch)));
        assert_eq!(order, ["a", "b", "c"]);
    }
}
