//! Keeps those requests of a connection apart that claim the same partition. Pure.
//!
//! Requests are numbered in the order of their arrival, and their answers leave in that order.

use broker_common::names::TopicPartition;
use hashbrown::HashMap;

/// The batches that an idempotent producer has in flight to one partition, and that a running broker remembers.
pub const MAX_IN_FLIGHT: usize = 5;

#[derive(Debug, Default)]
pub struct Claims {
    /// The number of the last request that has claimed each partition.
    last: HashMap<TopicPartition, u64>,
}

impl Claims {
    /// Gives the partitions to the next request, unless one of the `unanswered` requests has any of them.
    pub fn try_claim(
        &mut self,
        partitions: &[TopicPartition],
        unanswered: std::ops::Range<u64>,
    ) -> bool {
        if unanswered.is_empty() {
            self.last.clear();
        }

        let is_taken = |partition| self.last.get(partition).is_some_and(|n| unanswered.contains(n));
        if partitions.iter().any(is_taken) {
            return false;
        }

        self.last.extend(partitions.iter().map(|partition| (partition.clone(), unanswered.end)));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_waits_only_for_the_answer_to_a_claim_of_its_partition() {
        let [a, b] = [0, 1].map(|index| [TopicPartition::new("t", index)]);
        let mut claims = Claims::default();
        assert!(claims.try_claim(&a, 0..0));
        assert!(claims.try_claim(&b, 0..1));
        assert!(!claims.try_claim(&a, 0..2));

        assert!(claims.try_claim(&a, 1..2));
        assert!(!claims.try_claim(&b, 1..3));
        assert!(claims.try_claim(&b, 3..3));
    }
}
