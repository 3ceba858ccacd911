//! Limits the unanswered batches that an idempotent producer has in a partition with several replicas. Pure.
//!
//! The promise: **each replica that may lead next recognizes every batch that the producer sends again.** After a restart, Apache's
//! broker recognizes only a producer's last batch. So a batch *claims* its partition until its answer has left. A broker that searches
//! its log recognizes any batch, and announces that in its registration. Among such replicas five batches *overlap*.
//!
//! A connection's requests are numbered in the order of their arrival, and their answers leave in that order.

use std::ops::Range;

use broker_common::names::TopicPartition;
use hashbrown::HashMap;

use crate::metadata::ClusterImage;
use crate::mutants::{self, Mutant};

/// The batches that an idempotent producer has in flight to one partition, and that a running broker remembers.
pub const MAX_IN_FLIGHT: usize = 5;

/// The number of no request.
const NONE: u64 = u64::MAX;

/// What decides whether the batches of one partition may overlap at this moment.
#[derive(Debug, Clone, Copy)]
pub struct OverlapInputs<'a> {
    pub image: &'a ClusterImage,
    /// The brokers whose present registrations are known to announce the search.
    pub announced: &'a [i32],
    /// Compaction may remove the batch that a search looks for.
    pub may_be_compacted: bool,
    pub is_reassigning: bool,
    /// This broker's next start may be that of another program.
    pub is_stopping: bool,
}

impl OverlapInputs<'_> {
    pub fn allow_overlap(&self, partition: &TopicPartition) -> bool {
        if self.may_be_compacted || self.is_reassigning || self.is_stopping {
            return false;
        }
        let Some(known) = self.image.partition(&partition.topic, partition.partition) else {
            return false;
        };

        // A broker that was replaced early keeps its registration for a while, but leaves the metadata.
        let searches = |id: &i32| self.announced.contains(id) && self.image.nodes.contains_key(id);
        if mutants::is_active(Mutant::OverlapForOneAnnouncement) {
            return known.replicas.iter().any(searches);
        }
        known.replicas.iter().all(searches)
    }
}

/// The claims of one connection.
#[derive(Debug, Default)]
pub struct Claims {
    /// The numbers of the last requests that have claimed each partition, the newest first.
    last: HashMap<TopicPartition, [u64; MAX_IN_FLIGHT]>,
}

impl Claims {
    /// Gives the partitions to the next request, unless the `unanswered` requests have too many batches in one of them.
    /// `may_overlap` is asked only about a partition that has such a batch.
    pub fn try_claim(
        &mut self,
        partitions: &[TopicPartition],
        unanswered: Range<u64>,
        mut may_overlap: impl FnMut(&TopicPartition) -> bool,
    ) -> bool {
        if unanswered.is_empty() {
            self.last.clear();
        }

        let has_room = |partition| match self.count_batches(partition, &unanswered) {
            0 => true,
            1..MAX_IN_FLIGHT => may_overlap(partition),
            _ => false,
        };
        if !partitions.iter().all(has_room) {
            return false;
        }

        for partition in partitions {
            let last = self.last.entry(partition.clone()).or_insert([NONE; MAX_IN_FLIGHT]);
            last.rotate_right(1);
            last[0] = unanswered.end;
        }
        true
    }

    fn count_batches(&self, partition: &TopicPartition, requests: &Range<u64>) -> usize {
        let last = self.last.get(partition).into_iter().flatten();
        last.filter(|number| requests.contains(number)).count()
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::update_metadata::{
        UpdateMetadataBroker, UpdateMetadataPartitionState, UpdateMetadataRequest,
    };

    use super::*;

    fn partitions() -> [[TopicPartition; 1]; 2] {
        [0, 1].map(|index| [TopicPartition::new("t", index)])
    }

    #[test]
    fn request_waits_only_for_the_answer_to_a_claim_of_its_partition() {
        let [a, b] = partitions();
        let mut claims = Claims::default();
        assert!(claims.try_claim(&a, 0..0, |_| false));
        assert!(claims.try_claim(&b, 0..1, |_| false));
        assert!(!claims.try_claim(&a, 0..2, |_| false));

        assert!(claims.try_claim(&a, 1..2, |_| false));
        assert!(!claims.try_claim(&b, 1..3, |_| false));
        assert!(claims.try_claim(&b, 3..3, |_| false));
    }

    #[test]
    fn sixth_batch_waits_for_the_first_answer() {
        let [a, _] = partitions();
        let mut claims = Claims::default();
        assert!((0..5).all(|next| claims.try_claim(&a, 0..next, |_| true)));
        assert!(!claims.try_claim(&a, 0..5, |_| true));
        assert!(claims.try_claim(&a, 1..5, |_| true));
        assert!(!claims.try_claim(&a, 1..6, |_| true));
    }

    #[test]
    fn claim_that_returns_waits_for_all_overlapping_batches() {
        let [a, _] = partitions();
        let mut claims = Claims::default();
        assert!((0..3).all(|next| claims.try_claim(&a, 0..next, |_| true)));
        assert!((0..3).all(|oldest| !claims.try_claim(&a, oldest..3, |_| false)));
        assert!(claims.try_claim(&a, 3..3, |_| false));
    }

    #[test]
    fn one_claimed_partition_holds_the_whole_request_back() {
        let both = partitions().concat();
        let mut claims = Claims::default();
        assert!(claims.try_claim(&both, 0..0, |_| false));
        assert!(!claims.try_claim(&both, 0..1, |partition| partition.partition == 0));
    }

    /// Returns a cluster in which partition 0 has the replicas 1 and 2.
    fn image(live: &[i32]) -> ClusterImage {
        let broker = |id: &i32| UpdateMetadataBroker { id: *id, ..Default::default() };
        let request = UpdateMetadataRequest {
            live_brokers: live.iter().map(broker).collect(),
            ungrouped_partition_states: vec![UpdateMetadataPartitionState {
                topic_name: "t".into(),
                leader: 1,
                replicas: vec![1, 2],
                isr: vec![1],
                ..Default::default()
            }],
            ..Default::default()
        };
        ClusterImage::default().with_update(&request).0
    }

    #[test]
    fn each_condition_alone_keeps_the_claim() {
        let [[known], [unknown]] = partitions();
        let allowing = OverlapInputs {
            image: &image(&[1, 2, 3]),
            announced: &[1, 2],
            may_be_compacted: false,
            is_reassigning: false,
            is_stopping: false,
        };
        assert!(allowing.allow_overlap(&known), "a broker without a replica need not announce");
        assert!(!allowing.allow_overlap(&unknown));

        let without_replica = image(&[1, 3]);
        for inputs in [
            OverlapInputs { announced: &[1, 3], ..allowing },
            OverlapInputs { announced: &[], ..allowing },
            OverlapInputs { image: &without_replica, ..allowing },
            OverlapInputs { may_be_compacted: true, ..allowing },
            OverlapInputs { is_reassigning: true, ..allowing },
            OverlapInputs { is_stopping: true, ..allowing },
        ] {
            assert!(!inputs.allow_overlap(&known), "{inputs:?}");
        }
    }
}
