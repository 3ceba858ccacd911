//! The leader epochs of a consumer's positions, by which a leader tells whether its log still has the records that were read
//! (KIP-320). A power cut or an unclean election can cut a log, and new records then get the same offsets.

use std::collections::BTreeMap;

use super::offsets::TopicPartition;

/// The batch before a position.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastBatch {
    pub position: i64,
    /// the leader epoch in which it was written; -1 if its format has none
    pub written_in: i32,
    /// the latest leader epoch in which the log is known to have it
    pub seen_in: i32,
}

/// An entry counts only while the consumer stands at its position, so a seek needs no care.
#[derive(Debug, Default)]
pub(super) struct Epochs(BTreeMap<TopicPartition, LastBatch>);

impl Epochs {
    pub(super) fn record(&mut self, partition: TopicPartition, batch: LastBatch) {
        self.0.insert(partition, batch);
    }

    pub(super) fn forget(&mut self, partition: &TopicPartition) {
        self.0.remove(partition);
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&TopicPartition) -> bool) {
        self.0.retain(|partition, _| exists(partition));
    }

    fn find(&self, partition: &TopicPartition, position: i64) -> Option<&LastBatch> {
        self.0.get(partition).filter(|batch| batch.position == position)
    }

    /// Returns the epoch that is committed with a position, or -1.
    pub(super) fn to_commit(&self, partition: &TopicPartition, position: i64) -> i32 {
        self.find(partition, position).map_or(-1, |batch| batch.written_in)
    }

    /// Returns the epoch that the present leader has to check, or -1. Only a later leader can have cut the log.
    pub(super) fn to_check(&self, partition: &TopicPartition, position: i64, present: i32) -> i32 {
        let unchecked = self.find(partition, position).filter(|batch| batch.seen_in < present);
        unchecked.map_or(-1, |batch| batch.written_in)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_leader_checks_the_position_that_was_read() {
        let partition: TopicPartition = ("t".into(), 0);
        let mut epochs = Epochs::default();
        epochs.record(partition.clone(), LastBatch { position: 100, written_in: 2, seen_in: 4 });

        assert_eq!(epochs.to_check(&partition, 100, 5), 2);
        assert_eq!(epochs.to_check(&partition, 100, 4), -1);
        assert_eq!(epochs.to_check(&partition, 100, 0), -1, "the topic was created again");
        assert_eq!(epochs.to_check(&partition, 99, 5), -1, "the consumer has moved");
        assert_eq!([100, 99].map(|position| epochs.to_commit(&partition, position)), [2, -1]);
    }
}
