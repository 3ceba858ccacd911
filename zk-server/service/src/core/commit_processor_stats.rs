//! Queue lengths and work per turn of a member. A turn is one input and all that it causes (Java: the metrics of
//! `CommitProcessor`, whose queues belong to the connections here).

use super::io::Mode;
use super::server::Server;
use super::stats::Sums;

#[derive(Debug, Clone, Default)]
pub struct CommitProcessorStats {
    /// requests of a connection, when one more waits there and when a write of it is committed
    pub queued: Sums,
    /// connections on which requests wait, when a write of one of them is committed
    pub connections: Sums,
    /// reads that were answered with the write before them
    pub reads_behind_write: Sums,
    /// of each commit: whether a client here waited for it, and reads that waited behind it
    pub released: Sums,
    pub reads_released: Sums,
    /// at the end of each turn: reads and writes that wait
    pub reads_waiting: Sums,
    pub writes_waiting: Sums,
    /// in a turn: reads that were answered and had not waited for a write, transactions committed
    pub reads: Sums,
    pub commits: Sums,
}

/// Where a turn began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TurnStart {
    reads: u64,
    /// reads that went with a write
    released: u64,
    commits: u64,
}

impl Server {
    /// Alone there is nothing to wait for but the log, which counts for itself.
    fn counts_turns(&self) -> bool {
        self.mode != Mode::Standalone
    }

    pub(crate) fn begin_turn(&self) -> TurnStart {
        TurnStart {
            reads: self.stats.read_latency.summary().count(),
            released: self.stats.turns.reads_released.sum,
            commits: self.stats.committed,
        }
    }

    pub(super) fn end_turn(&mut self, began: TurnStart) {
        if !self.counts_turns() {
            return;
        }

        let reads = self.stats.read_latency.summary().count() - began.reads;
        let commits = self.stats.committed - began.commits;
        if reads == 0 && commits == 0 {
            return;
        }

        let held = self.held as u64;
        let writes = self.outstanding_writes() as u64;
        let turns = &mut self.stats.turns;
        turns.reads_waiting.add(held);
        turns.writes_waiting.add(writes);

        let released = turns.reads_released.sum - began.released;
        turns.reads.add(reads.saturating_sub(released));
        turns.commits.add(commits);
    }

    /// Whether requests wait on a connection may have changed.
    pub(crate) fn note_waiting(&mut self, slot: u32) {
        if let Some(conn) = self.conns.get_mut(slot) {
            let waits = !conn.queue.is_empty();
            match (std::mem::replace(&mut conn.waits, waits), waits) {
                (false, true) => self.waiting += 1,
                (true, false) => self.waiting -= 1,
                _ => {}
            }
        }
    }

    /// A write is committed that this connection waits for.
    pub(crate) fn note_awaited(&mut self, slot: u32) {
        self.note_queued(slot);
        if self.counts_turns() {
            self.stats.turns.connections.add(self.waiting as u64);
        }
    }

    /// One more request waits on a connection.
    pub(crate) fn note_queued(&mut self, slot: u32) {
        if self.counts_turns() {
            self.note_waiting(slot);
            if let Some(conn) = self.conns.get(slot) {
                self.stats.turns.queued.add(conn.queue.len() as u64);
            }
        }
    }

    /// A transaction was applied and, if a client here waited for it, answered.
    pub(crate) fn note_committed(&mut self, began: TurnStart, own: bool) {
        if self.counts_turns() {
            let reads = self.stats.read_latency.summary().count() - began.reads;
            let turns = &mut self.stats.turns;
            if own {
                turns.reads_behind_write.add(reads);
            }
            turns.released.add(own.into());
            turns.reads_released.add(reads);
        }
    }
}
