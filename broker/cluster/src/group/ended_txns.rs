//! The last transactions that ended in partitions of `__consumer_offsets`, in the order of the log. A caller that asks
//! elsewhere whether a transaction is open uses them to detect a stale answer.

use std::collections::VecDeque;

use super::effect::Producer;

/// More than end while a question is on its way.
const MAX_ENDED_TXNS: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Ends {
    count: u64,
    /// partitions and the producers of their markers
    last: VecDeque<(i32, Producer)>,
}

impl Ends {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn add(&mut self, partition: i32, producer: Producer) {
        if self.last.len() == MAX_ENDED_TXNS {
            self.last.pop_front();
        }
        self.last.push_back((partition, producer));
        self.count += 1;
    }

    /// Whether a transaction of this producer may have ended in `partition` after the first `count` ends.
    pub(super) fn has_after(&self, count: u64, partition: i32, producer_id: i64) -> bool {
        let since = usize::try_from(self.count - count.min(self.count)).unwrap_or(usize::MAX);
        let mut newest = self.last.iter().rev().take(since);
        since > self.last.len() || newest.any(|(at, by)| *at == partition && by.id == producer_id)
    }

    /// Whether one of the last markers has a later epoch of this producer.
    pub(super) fn has_fenced(&self, producer: Producer) -> bool {
        self.last.iter().any(|(_, by)| by.id == producer.id && by.epoch > producer.epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicted_txn_end_matches_any_producer() {
        let mut ends = Ends::default();
        ends.add(0, Producer { id: 7, epoch: 0 });
        let then = ends.count();
        assert!(!ends.has_after(then, 0, 7));
        ends.add(0, Producer { id: 8, epoch: 0 });
        assert!(ends.has_after(then, 0, 8));
        assert!(!ends.has_after(then, 0, 7));
        assert!(!ends.has_after(then, 1, 8));
        for _ in 0..MAX_ENDED_TXNS {
            ends.add(0, Producer { id: 9, epoch: 0 });
        }
        assert!(ends.has_after(then, 0, 7));
    }
}
