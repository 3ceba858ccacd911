//! Durations of requests in the stages of Java's servers: there a thread prepares them, and others carry them
//! out (`PrepRequestProcessor`, `CommitProcessor`). Here a batch of inputs goes through all of that in one
//! call. Its time is taken once and shared evenly by what was done in it.

use proto_runtime::metrics::Summary;

use super::io::Mode;
use super::server::Server;
use super::stats::Stats;

/// Microseconds of each.
#[derive(Debug, Clone, Default)]
pub struct StageTimings {
    /// requests of clients and, to a leader, of learners: where no leader is asked
    pub prepared: Summary,
    pub closings: Summary,
    /// of a member of an ensemble: reads that were answered, and transactions that were applied
    pub reads: Summary,
    pub writes: Summary,
    /// of a member too: batches in which there was something of this
    pub batches: Summary,
    /// what all clients of this server asked for, by how long the throttle held it back
    pub throttled: Summary,
    /// of those, the ones that are not answered yet
    held: u64,
    noted: Steps,
}

impl StageTimings {
    /// Records that the throttle released a request after `us` microseconds.
    pub fn record_throttled(&mut self, us: u64) {
        self.throttled.record(us);
        self.held += 1;
    }
}

/// Number of requests in each stage since the metrics were reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Steps {
    proposed: u64,
    closings: u64,
    reads: u64,
    syncs: u64,
    remote_syncs: u64,
    committed: u64,
    requests: u64,
}

impl Steps {
    fn from_stats(stats: &Stats) -> Self {
        let reads = stats.read_latency.summary().count();
        Self {
            proposed: stats.proposed,
            closings: stats.closings,
            reads,
            syncs: stats.syncs,
            remote_syncs: stats.remote_syncs,
            committed: stats.committed,
            requests: reads + stats.update_latency.summary().count() + stats.sessions_expired,
        }
    }

    fn since(self, before: Self) -> Self {
        Self {
            proposed: self.proposed - before.proposed,
            closings: self.closings - before.closings,
            reads: self.reads - before.reads,
            syncs: self.syncs - before.syncs,
            remote_syncs: self.remote_syncs - before.remote_syncs,
            committed: self.committed - before.committed,
            requests: self.requests - before.requests,
        }
    }
}

impl Server {
    /// At the end of a batch; `took_us` is asked when something was done in it.
    pub fn note_work(&mut self, took_us: impl FnOnce() -> u64) {
        let now = Steps::from_stats(&self.stats);
        let work = &mut self.stats.work;
        if now == work.noted {
            return;
        }

        let done = now.since(std::mem::replace(&mut work.noted, now));
        let held = work.held.min(done.requests);
        work.held -= held;
        work.throttled.record_many(0, done.requests - held);

        let prepared = match self.mode {
            Mode::Following | Mode::Observing => 0,
            _ => done.proposed + done.reads + done.remote_syncs,
        };

        // To a learner's client a `sync` waits like a write.
        let (reads, writes) = match self.mode {
            Mode::Standalone | Mode::ReadOnly => (0, 0),
            _ => (done.reads - done.syncs, done.committed + done.syncs),
        };
        let took_us = took_us();
        let each = took_us / (prepared + reads + writes).max(1);
        work.prepared.record_many(each, prepared);
        work.closings.record_many(each, done.closings);
        work.reads.record_many(each, reads);
        work.writes.record_many(each, writes);
        if reads + writes > 0 {
            work.batches.record(took_us);
        }
    }
}
