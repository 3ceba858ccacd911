//! State that the partitions of all shards share: the clock of followers' delays, the brokers that live,
//! and the way to the controller for their ISRs.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::cleaner::Cleaner;
use super::clock_watch::ClockWatch;
use super::damage::DamageBoard;
use super::full_dirs::FullDirs;
use super::limit::Limiter;
use super::recovery::Recovery;
use super::scrub::Scrubber;
use super::sync_queue::SyncQueues;
use super::throttle::Throttles;
use crate::log::KnownProducers;
use crate::metrics::WaitMeter;
use crate::partition::isr::{IsrChange, ReplicaLag};
use crate::partition::refused::RefusedBatches;

/// A leader of ours wants another ISR. The answer goes to `Partition::on_isr_answer`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestedIsrChange {
    pub partition: TopicPartition,
    pub proposal: IsrChange,
}

/// Event of an ISR, as reported by a leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsrEvent {
    Wanted(RequestedIsrChange),
    /// the controller has taken these out by itself, as their brokers are gone
    Left(TopicPartition, Vec<ReplicaLag>),
    /// The controller has taken this replica out, because its broker is in a controlled shutdown.
    Stopping(TopicPartition, BrokerId),
}

#[derive(Debug)]
pub(in crate::shard) struct ShardContext {
    clock: Clock,
    pub(in crate::shard) clock_watch: Arc<ClockWatch>,
    /// replica.lag.time.max.ms
    pub(in crate::shard) max_lag_ms: i64,
    /// `log.flush.before.ack`
    pub(in crate::shard) syncs_first: bool,
    pub(in crate::shard) sync_queues: SyncQueues,
    /// in order
    pub(in crate::shard) live: ArcSwap<Vec<BrokerId>>,
    /// a few for a partition at most: one change is on its way, and the controller makes few
    events: UnboundedSender<IsrEvent>,
    listener: Mutex<Option<UnboundedReceiver<IsrEvent>>>,
    /// appends that wait for followers
    pub(in crate::shard) uncommitted: WaitMeter,
    pub(in crate::shard) throttles: Throttles,
    pub(in crate::shard) cleaner: Cleaner,
    pub(in crate::shard) limiter: Limiter,
    pub(in crate::shard) damage: DamageBoard,
    pub(in crate::shard) recovery: Recovery,
    pub(in crate::shard) scrubber: Scrubber,
    pub(in crate::shard) full: Arc<FullDirs>,
    moving: Mutex<HashSet<TopicPartition>>,
    /// truncations set their records aside
    keeps_cuts: AtomicBool,
    /// of all partitions
    pub(in crate::shard) producers: Arc<KnownProducers>,
    pub(in crate::shard) refused: Mutex<RefusedBatches>,
    /// a high watermark may have moved since the last checkpoint
    has_commits: AtomicBool,
    /// the sum of all changes of the logs' bytes to recover, in either direction
    pub(in crate::shard) changed_bytes: AtomicU64,
    /// when a pause of this broker was last logged
    pause_logged_ms: AtomicI64,
}

impl ShardContext {
    pub(in crate::shard) fn new(
        max_lag: Duration,
        syncs_first: bool,
        clock: Clock,
        throttles: Throttles,
    ) -> Self {
        let (events, listener) = unbounded_channel();
        Self {
            clock_watch: Arc::new(ClockWatch::new(clock.clone())),
            clock,
            max_lag_ms: i64::try_from(max_lag.as_millis()).unwrap_or(i64::MAX),
            syncs_first,
            sync_queues: SyncQueues::default(),
            live: ArcSwap::default(),
            events,
            listener: Mutex::new(Some(listener)),
            uncommitted: WaitMeter::default(),
            throttles,
            cleaner: Cleaner::default(),
            limiter: Limiter::default(),
            damage: DamageBoard::default(),
            recovery: Recovery::default(),
            scrubber: Scrubber::default(),
            full: Arc::default(),
            moving: Mutex::default(),
            keeps_cuts: AtomicBool::new(true),
            producers: Arc::default(),
            refused: Mutex::default(),
            has_commits: AtomicBool::new(true),
            changed_bytes: AtomicU64::new(0),
            pause_logged_ms: AtomicI64::new(i64::MIN / 2),
        }
    }

    pub(in crate::shard) fn with_sync_queues(self, sync_queues: SyncQueues) -> Self {
        Self { sync_queues, ..self }
    }

    /// Returns the partitions that move between log directories.
    pub(in crate::shard) fn moving(&self) -> MutexGuard<'_, HashSet<TopicPartition>> {
        self.moving.lock()
    }

    /// Sets whether the logs that are added from now on keep what they cut.
    pub(in crate::shard) fn set_keeps_cuts(&self, keeps: bool) {
        self.keeps_cuts.store(keeps, Ordering::Release);
    }

    pub(in crate::shard) fn keeps_cuts(&self) -> bool {
        self.keeps_cuts.load(Ordering::Acquire)
    }

    /// Makes the next checkpoint of high watermarks due.
    pub(in crate::shard) fn note_commit(&self) {
        // all shards share the flag, and a read leaves it in their caches
        if !self.has_commits.load(Ordering::Acquire) {
            self.has_commits.store(true, Ordering::Release);
        }
    }

    /// Returns whether a high watermark may have moved since the last call.
    pub(in crate::shard) fn take_has_commits(&self) -> bool {
        self.has_commits.swap(false, Ordering::AcqRel)
    }

    /// Tells the operator that a shard stood still. All do when the process does: one line is enough.
    pub(in crate::shard) fn report_pause(&self, pause_ms: i64) {
        const WORTH_A_LINE_MS: i64 = 1000;
        let now_ms = self.now_ms();
        let since = now_ms - self.pause_logged_ms.load(Ordering::Acquire);
        if pause_ms < WORTH_A_LINE_MS || since < pause_ms {
            return;
        }
        self.pause_logged_ms.store(now_ms, Ordering::Release);
        tracing::warn!(
            "The logs of this broker stood still for {} s: the process was paused, its disk did not answer, or other programs had the memory or the processors. No broker is declared dead for that time",
            pause_ms / 1000
        );
    }

    /// Reads a monotonic clock: a jump of the wall clock would make followers seem dead.
    pub(in crate::shard) fn now_ms(&self) -> i64 {
        self.clock.uptime_ms() as i64
    }

    pub(in crate::shard) fn send_isr_change(
        &self,
        partition: &TopicPartition,
        proposal: Option<IsrChange>,
    ) {
        if let Some(proposal) = proposal {
            let partition = partition.clone();
            // without a sender (a broker in a test) the ISR stays as it is
            let _ = self.events.send(IsrEvent::Wanted(RequestedIsrChange { partition, proposal }));
        }
    }

    pub(in crate::shard) fn report_left_isr(
        &self,
        partition: &TopicPartition,
        mut gone: Vec<ReplicaLag>,
        stopping: &[BrokerId],
    ) {
        for lag in gone.iter().filter(|lag| stopping.contains(&lag.replica)) {
            let _ = self.events.send(IsrEvent::Stopping(partition.clone(), lag.replica));
        }

        gone.retain(|lag| !stopping.contains(&lag.replica));
        if !gone.is_empty() {
            let _ = self.events.send(IsrEvent::Left(partition.clone(), gone));
        }
    }

    /// Returns the ISR events for the task that asks the controller. Later calls return `None`.
    pub(in crate::shard) fn take_events(&self) -> Option<UnboundedReceiver<IsrEvent>> {
        let mut listener = self.listener.lock();
        listener.take()
    }
}
