//! The state of a member with `group.protocol=consumer` (KIP-848; Java: `ConsumerMembershipManager`). The coordinator
//! assigns partitions in its answers to heartbeats. Pure: `membership` sends the requests.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use proto::kafka::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartitions,
};
use proto::kafka::messages::metadata::MetadataResponse;
use proto::kafka::{ErrorCode, Str, Uuid};

use super::offsets::{TopicPartition, group_by_topic};

/// Epochs with which a member joins, leaves, and leaves with its partitions kept for its instance id.
pub(super) const JOIN: i32 = 0;
pub(super) const LEAVE: i32 = -1;
pub(super) const LEAVE_STATIC: i32 = -2;

/// A member of the new protocols chooses its own id.
pub(super) fn random_member_id() -> Str {
    let [high, low] = [0, 1].map(|half: u8| u128::from(RandomState::new().hash_one(half)));
    Uuid((high << 64 | low).to_be_bytes()).to_string().into()
}

/// The heartbeat interval that a coordinator asks for.
pub(super) fn interval_of(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0).max(1))
}

#[derive(Debug)]
pub(super) struct IncrementalMember {
    pub(super) id: Str,
    pub(super) epoch: i32,
    pub(super) interval: Duration,
    pub(super) topics: Vec<Str>,
    /// the coordinator's last assignment
    assigned: BTreeSet<(Uuid, i32)>,
    /// the partitions that are read, with the names of their topics
    owned: BTreeMap<(Uuid, i32), Str>,
    /// the partitions that the last [`Self::take_assignment`] has left with this member
    pub(super) kept: BTreeSet<TopicPartition>,
    /// that call has changed `owned`, and the coordinator waits to learn it
    pub(super) has_changed: bool,
}

impl IncrementalMember {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            id: random_member_id(),
            epoch: JOIN,
            interval,
            topics: Vec::new(),
            assigned: BTreeSet::new(),
            owned: BTreeMap::new(),
            kept: BTreeSet::new(),
            has_changed: false,
        }
    }

    /// Completes a heartbeat. Each one has all fields, so a lost answer needs no special case.
    pub(super) fn heartbeat(
        &self,
        base: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatRequest {
        let ids: BTreeMap<&Str, Uuid> =
            self.owned.iter().map(|((id, _), name)| (name, *id)).collect();
        let owned = self.owned.iter().map(|((_, index), name)| ((name.clone(), *index), ()));
        let owned =
            group_by_topic(owned).into_iter().map(|(name, partitions)| RequestTopicPartitions {
                topic_id: ids[&name],
                partitions: partitions.into_iter().map(|(index, ())| index).collect(),
                ..RequestTopicPartitions::default()
            });
        ConsumerGroupHeartbeatRequest {
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            subscribed_topic_names: Some(self.topics.clone()),
            topic_partitions: Some(owned.collect()),
            ..base
        }
    }

    /// Takes an answer. The error is one that joining again does not remove.
    pub(super) fn on_answer(
        &mut self,
        answer: &ConsumerGroupHeartbeatResponse,
    ) -> Result<(), ErrorCode> {
        match answer.error_code {
            // two heartbeats may be in flight
            ErrorCode::NONE if answer.member_epoch < self.epoch => {}
            ErrorCode::NONE => {
                self.epoch = answer.member_epoch;
                self.interval = interval_of(answer.heartbeat_interval_ms);
                if let Some(assignment) = &answer.assignment {
                    let all = assignment.topic_partitions.iter().flat_map(|topic| {
                        topic.partitions.iter().map(|index| (topic.topic_id, *index))
                    });
                    self.assigned = all.collect();
                }
            }
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID => self.forget_group(),
            error => return Err(error),
        }
        Ok(())
    }

    /// Gives up all partitions, so that the next heartbeat joins again.
    pub(super) fn forget_group(&mut self) {
        self.epoch = JOIN;
        self.assigned.clear();
        self.owned.clear();
    }

    /// Whether the member is in its group, and reads exactly its assignment.
    pub(super) fn is_reconciled(&self) -> bool {
        self.epoch > JOIN && self.assigned.iter().eq(self.owned.keys())
    }

    /// Makes the assignment this member's own, and returns it. A topic that `metadata` does not have waits for a later call.
    pub(super) fn take_assignment(&mut self, metadata: &MetadataResponse) -> Vec<TopicPartition> {
        let names: BTreeMap<Uuid, &Str> = metadata
            .topics
            .iter()
            .filter_map(|topic| Some((topic.topic_id, topic.name.as_ref()?)))
            .collect();
        let ids: BTreeMap<&Str, Uuid> = names.iter().map(|(id, name)| (*name, *id)).collect();
        let named = self.assigned.iter().filter_map(|at| {
            let name = self.owned.get(at).or(names.get(&at.0).copied())?;
            // Fetches go by name, so they would read a new topic under the assignment of the deleted one.
            let is_replaced = ids.get(name).is_some_and(|id| ![at.0, Uuid::ZERO].contains(id));
            (!is_replaced).then(|| (*at, name.detach()))
        });
        let named: BTreeMap<(Uuid, i32), Str> = named.collect();
        let to_partition = |((_, index), name): (&(Uuid, i32), &Str)| (name.clone(), *index);
        let kept = named.iter().filter(|(at, _)| self.owned.contains_key(at));
        self.kept = kept.map(to_partition).collect();
        self.has_changed = named != self.owned;
        self.owned = named;
        self.owned.iter().map(to_partition).collect()
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::consumer_group_heartbeat::{Assignment, ResponseTopicPartitions};
    use proto::kafka::messages::metadata::MetadataResponseTopic;

    use super::*;

    fn answer(member_epoch: i32, partitions: &[i32]) -> ConsumerGroupHeartbeatResponse {
        let topic = ResponseTopicPartitions {
            topic_id: Uuid::ONE,
            partitions: partitions.to_vec(),
            ..Default::default()
        };
        ConsumerGroupHeartbeatResponse {
            member_epoch,
            assignment: Some(Assignment { topic_partitions: vec![topic], ..Default::default() }),
            ..Default::default()
        }
    }

    fn reported(member: &IncrementalMember) -> Vec<i32> {
        let topics = member.heartbeat(Default::default()).topic_partitions.unwrap();
        topics.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    #[test]
    fn partition_is_reported_until_it_is_given_up() {
        let metadata = MetadataResponse {
            topics: vec![MetadataResponseTopic {
                name: Some("t".into()),
                topic_id: Uuid::ONE,
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut member = IncrementalMember::new(Duration::ZERO);
        member.on_answer(&answer(1, &[0, 1])).unwrap();
        assert_eq!(member.take_assignment(&MetadataResponse::default()), []);
        assert_eq!(member.take_assignment(&metadata).len(), 2);
        assert!(member.is_reconciled() && member.kept.is_empty());
        member.on_answer(&answer(1, &[1])).unwrap();
        assert!(!member.is_reconciled());
        assert_eq!(reported(&member), [0, 1]);
        member.take_assignment(&metadata);
        assert_eq!(reported(&member), [1]);
        assert_eq!(member.kept, [("t".into(), 1)].into());
        let fenced = ConsumerGroupHeartbeatResponse {
            error_code: ErrorCode::FENCED_MEMBER_EPOCH,
            ..Default::default()
        };
        member.on_answer(&fenced).unwrap();
        member.on_answer(&answer(3, &[1])).unwrap();
        member.take_assignment(&metadata);
        assert!(member.kept.is_empty(), "another member may have read it meanwhile");

        let mut created_again = metadata;
        created_again.topics[0].topic_id = Uuid([7; 16]);
        assert_eq!(member.take_assignment(&created_again), []);
    }
}
