//! Small counters with one writer each: what waits in this broker, its ISRs, its time as controller, its session, and the
//! state that it is in. Mirrors the metrics of Kafka's DelayedOperationPurgatory, ReplicaManager, ControllerStats and
//! SessionExpireListener.

use std::sync::atomic::{AtomicI64, AtomicU8, Ordering};
use std::time::Duration;

use proto_runtime::metrics::{Counter, Latency};

/// Events of the ZooKeeper session (kafka.server:type=SessionExpireListener).
#[derive(Debug, Default)]
pub struct ZooKeeperMeters {
    pub expires: Counter,
    pub disconnects: Counter,
    pub sync_connects: Counter,
    pub auth_failures: Counter,
}

/// Requests that wait for something to happen (kafka.server:type=DelayedOperationPurgatory).
#[derive(Debug, Default)]
pub struct Waiting {
    pub fetch: WaitMeter,
    /// fetches of consumers that waited as long as they wanted
    pub fetch_expires: Counter,
}

/// Waiting requests, and the partitions that they wait for.
#[derive(Debug, Default)]
pub struct WaitMeter {
    requests: AtomicI64,
    partitions: AtomicI64,
}

/// One that waits, until it is dropped.
#[derive(Debug)]
pub struct Waits<'a> {
    meter: &'a WaitMeter,
    partitions: usize,
}

impl WaitMeter {
    pub fn track_wait(&self, partitions: usize) -> Waits<'_> {
        self.begin_wait(partitions);
        Waits { meter: self, partitions }
    }

    /// One more waits, until [`Self::end_wait`].
    pub fn begin_wait(&self, partitions: usize) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let partitions = i64::try_from(partitions).unwrap_or(0);
        self.partitions.fetch_add(partitions, Ordering::Relaxed);
    }

    pub fn end_wait(&self, partitions: usize) {
        self.requests.fetch_sub(1, Ordering::Relaxed);
        let partitions = i64::try_from(partitions).unwrap_or(0);
        self.partitions.fetch_sub(partitions, Ordering::Relaxed);
    }

    /// Requests and partitions.
    pub fn waiting_counts(&self) -> (i64, i64) {
        let requests = &self.requests;
        let partitions = &self.partitions;
        (requests.load(Ordering::Relaxed), partitions.load(Ordering::Relaxed))
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.meter.end_wait(self.partitions);
    }
}

/// ISR changes that this broker made as a leader (kafka.server:type=ReplicaManager).
#[derive(Debug, Default)]
pub struct IsrMeters {
    pub shrinks: Counter,
    pub expands: Counter,
    pub failed_updates: Counter,
}

/// Current task of the controller (kafka.controller.ControllerState).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum ControllerTask {
    Idle = 0,
    ControllerChange = 1,
    BrokerChange = 2,
    TopicChange = 3,
    TopicDeletion = 4,
    AlterPartitionReassignment = 5,
    AutoLeaderBalance = 6,
    ManualLeaderBalance = 7,
    ControlledShutdown = 8,
    IsrChange = 9,
    LeaderAndIsrResponseReceived = 10,
    LogDirChange = 11,
    TopicUncleanLeaderElectionEnable = 14,
}

impl ControllerTask {
    /// Tasks with a timer, under Kafka's names of the timers.
    pub(crate) const TIMED: [(Self, &'static str); 12] = [
        (Self::ControllerChange, "ControllerChange"),
        (Self::BrokerChange, "LeaderElection"),
        (Self::TopicChange, "TopicChange"),
        (Self::TopicDeletion, "TopicDeletion"),
        (Self::AlterPartitionReassignment, "PartitionReassignment"),
        (Self::AutoLeaderBalance, "AutoLeaderBalance"),
        (Self::ManualLeaderBalance, "ManualLeaderBalance"),
        (Self::ControlledShutdown, "ControlledShutdown"),
        (Self::IsrChange, "IsrChange"),
        (Self::LeaderAndIsrResponseReceived, "LeaderAndIsrResponseReceived"),
        (Self::LogDirChange, "LogDirChange"),
        (Self::TopicUncleanLeaderElectionEnable, "TopicUncleanLeaderElectionEnable"),
    ];
}

/// The controller's work on this broker (kafka.controller:type=ControllerStats).
#[derive(Debug, Default)]
pub struct ControllerMeters {
    state: AtomicU8,
    times: [Latency; ControllerTask::TIMED.len()],
    pub unclean_elections: Counter,
    /// from the watch's event to the controller's first look at it
    pub queued: Latency,
}

impl ControllerMeters {
    pub fn begin_task(&self, task: ControllerTask) {
        self.state.store(task as u8, Ordering::Release);
    }

    pub fn end_task(&self, task: ControllerTask, took: Duration) {
        let all = ControllerTask::TIMED.iter().zip(&self.times);
        if let Some((_, latency)) = all.into_iter().find(|((of, _), _)| *of == task) {
            latency.record(took);
        }
        self.begin_task(ControllerTask::Idle);
    }

    pub fn state(&self) -> u8 {
        self.state.load(Ordering::Acquire)
    }

    pub fn times(&self) -> impl Iterator<Item = (&'static str, &Latency)> {
        let names = ControllerTask::TIMED.iter().map(|(_, name)| *name);
        names.zip(&self.times)
    }
}

/// Where a broker is between its start and its end (org.apache.kafka.metadata.BrokerState).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum BrokerState {
    Starting = 1,
    Running = 3,
    PendingControlledShutdown = 6,
    ShuttingDown = 7,
}

/// The state of now.
#[derive(Debug)]
pub struct StateMeter(AtomicU8);

impl Default for StateMeter {
    fn default() -> Self {
        Self(AtomicU8::new(BrokerState::Starting as u8))
    }
}

impl StateMeter {
    pub fn set(&self, state: BrokerState) {
        self.0.store(state as u8, Ordering::Release);
    }

    pub fn get(&self) -> u8 {
        self.0.load(Ordering::Acquire)
    }
}

/// Questions whether partitions are in transactions. Mirrors the meters of AddPartitionsToTxnManager.
#[derive(Debug, Default)]
pub struct VerificationMeters {
    /// partitions that are in none, or of which no coordinator says it
    pub failures: Counter,
    pub times: Latency,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parked_request_is_counted_until_dropped() {
        let meter = WaitMeter::default();
        let one = meter.track_wait(3);
        let two = meter.track_wait(1);
        assert_eq!(meter.waiting_counts(), (2, 4));
        drop(one);
        assert_eq!(meter.waiting_counts(), (1, 1));
        drop(two);
        assert_eq!(meter.waiting_counts(), (0, 0));
    }

    #[test]
    fn the_controllers_tasks_are_timed_one_by_one() {
        let meters = ControllerMeters::default();
        meters.begin_task(ControllerTask::TopicChange);
        assert_eq!(meters.state(), 3);
        meters.end_task(ControllerTask::TopicChange, Duration::from_millis(7));
        assert_eq!(meters.state(), 0);
        let counted: Vec<_> = meters.times().filter(|(_, l)| l.count() > 0).collect();
        assert_eq!(counted.len(), 1);
        assert_eq!((counted[0].0, counted[0].1.sum()), ("TopicChange", 7));
    }
}
