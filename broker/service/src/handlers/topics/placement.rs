//! Chooses and checks the brokers of new partitions. [Members](crate::service::cluster::members) that are down get replicas only if the
//! running brokers are too few, and never the first one. The controller leaves them out of the ISR. Mirrors the rules of KRaft's
//! StripedReplicaPlacer and ReplicationControlManager for fenced brokers.

use std::collections::BTreeMap;

use broker_common::assign::{self, AssignError, Candidate, Start};
use broker_storage::limits::Limit;
use broker_storage::metadata::ClusterImage;
use proto::kafka::{ErrorCode, Refusal};

use super::MAX_PARTITIONS;
use crate::handlers::request::limits::report_limit;
use crate::service::Broker;

/// The brokers that may get new replicas.
pub(super) struct Placement<'a> {
    image: &'a ClusterImage,
    /// The members that are down.
    absent: Vec<i32>,
}

impl<'a> Placement<'a> {
    pub(in crate::handlers) fn new(broker: &Broker, image: &'a ClusterImage) -> Self {
        let mut absent = Vec::clone(&broker.cluster.members.load());
        absent.retain(|id| !image.nodes.contains_key(id));
        Self { image, absent }
    }

    pub(super) fn broker_count(&self) -> usize {
        self.image.nodes.len() + self.absent.len()
    }

    pub(super) fn has_broker(&self, id: i32) -> bool {
        self.image.nodes.contains_key(&id) || self.absent.contains(&id)
    }

    /// Returns the replicas of the partitions from `first` on. `like` is the first replica of the topic's first partition.
    pub(super) fn assign(
        &self,
        partitions: usize,
        factor: usize,
        first: usize,
        like: Option<i32>,
    ) -> Result<BTreeMap<i32, Vec<i32>>, Refusal> {
        let live = self.image.nodes.len();
        let needs_absent = live > 0 && live < factor && !self.absent.is_empty();
        if !needs_absent {
            return assign_to_live(self.image, partitions, factor, first, like);
        }
        if factor > self.broker_count() {
            let why = AssignError::Brokers { factor, brokers: self.broker_count() };
            return Err(Refusal::new(ErrorCode::INVALID_REPLICATION_FACTOR, why.to_string()));
        }

        let mut assignment = assign_to_live(self.image, partitions, live, first, like)?;
        let mut absent = self.absent.iter().cycle().skip(random_below(self.absent.len()));
        for replicas in assignment.values_mut() {
            replicas.extend(absent.by_ref().take(factor - live));
        }
        Ok(assignment)
    }

    /// Refuses a manual assignment with an unknown broker, or with a partition that no running broker could lead.
    pub(super) fn check_manual(&self, partitions: &BTreeMap<i32, Vec<i32>>) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
        for (index, replicas) in partitions {
            if let Some(id) = replicas.iter().find(|id| !self.has_broker(**id)) {
                return refuse(format!(
                    "Partition {index} is assigned to broker {id}, which is not registered."
                ));
            }
            if !replicas.iter().any(|id| self.image.nodes.contains_key(id)) {
                return refuse(format!(
                    "Partition {index} is assigned only to brokers that are down."
                ));
            }
        }
        Ok(())
    }
}

/// Replicas of new partitions on the live brokers.
fn assign_to_live(
    image: &ClusterImage,
    partitions: usize,
    factor: usize,
    first: usize,
    like: Option<i32>,
) -> Result<BTreeMap<i32, Vec<i32>>, Refusal> {
    let all = first.saturating_add(partitions);
    if all > MAX_PARTITIONS {
        let limit = Limit::TopicPartitions(MAX_PARTITIONS);
        report_limit(limit, format_args!("a topic of {all} partitions"));
        return Err(limit.to_refusal(ErrorCode::INVALID_PARTITIONS));
    }

    let candidates: Vec<Candidate> = image
        .nodes
        .values()
        .map(|node| Candidate { id: node.id, rack: node.rack.as_deref().map(str::to_owned) })
        .collect();
    let at = like.and_then(|leader| candidates.iter().position(|candidate| candidate.id == leader));
    let start = match at {
        // further partitions continue where the first ones began
        Some(index) => Start { index, shift: index },
        None => {
            Start { index: random_below(candidates.len()), shift: random_below(candidates.len()) }
        }
    };

    let made =
        assign::assign_replicas(&candidates, partitions, factor, first, start).or_else(|error| {
            match error {
                // some racks unknown: spread without them, as topics made by clients are
                AssignError::Racks => {
                    let blind: Vec<_> =
                        candidates.iter().map(|c| Candidate { id: c.id, rack: None }).collect();
                    assign::assign_replicas(&blind, partitions, factor, first, start)
                }
                error => Err(error),
            }
        });

    made.map_err(|error| {
        let code = match error {
            AssignError::Partitions => ErrorCode::INVALID_PARTITIONS,
            _ => ErrorCode::INVALID_REPLICATION_FACTOR,
        };
        Refusal::new(code, error.to_string())
    })
}

fn random_below(below: usize) -> usize {
    let mut bytes = [0; size_of::<usize>()];
    match getrandom::fill(&mut bytes) {
        Ok(()) if below > 0 => usize::from_le_bytes(bytes) % below,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use broker_storage::metadata::Node;

    use super::*;

    #[test]
    fn absent_members_get_only_the_replicas_that_no_running_broker_can_take() {
        let mut image = ClusterImage::default();
        image.nodes =
            [1, 2].map(|id| (id, Node { id, end_points: Vec::new(), rack: None }.into())).into();
        let placement = Placement { image: &image, absent: vec![3, 4, 5] };

        for factor in 1..=5 {
            for replicas in placement.assign(6, factor, 0, None).unwrap().values() {
                assert_eq!(BTreeSet::from_iter(replicas).len(), factor);
                assert!(replicas.iter().take(2).all(|id| *id <= 2), "{replicas:?}");
            }
        }

        let refusal = placement.assign(1, 6, 0, None).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::INVALID_REPLICATION_FACTOR);
        assert!(refusal.text().ends_with("brokers: 5."), "{refusal:?}");
    }

    #[test]
    fn the_partition_count_of_a_topic_is_limited() {
        let brokers = ClusterImage::default();
        for (partitions, first) in [(MAX_PARTITIONS + 1, 0), (1, MAX_PARTITIONS)] {
            let refusal = assign_to_live(&brokers, partitions, 1, first, None).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::INVALID_PARTITIONS);
        }
    }
}
