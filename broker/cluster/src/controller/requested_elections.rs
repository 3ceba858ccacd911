//! Elections on request. Operators request them by ElectLeaders or /admin/preferred_replica_election. A timer requests them
//! to balance leaders. A topic requests them when it begins to allow unclean ones. Mirrors
//! KafkaController.processReplicaLeaderElection and checkAndTriggerAutoLeaderRebalance.

use std::collections::BTreeMap;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::kafka::{ErrorCode, Refusal};

use super::event::Effect;
use super::leader_choice;
use super::machine::Controller;

/// Which leader is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Election {
    /// the first of the assigned replicas
    Preferred,
    /// any replica, if the partition has no leader
    Unclean,
}

pub(super) fn to_topic_partitions(partitions: &[(String, i32)]) -> Vec<TopicPartition> {
    partitions.iter().map(|(topic, index)| TopicPartition::new(topic, *index)).collect()
}

impl Controller {
    /// The leaders that the partitions get, or why none is elected.
    pub(super) fn elect_leaders(
        &mut self,
        partitions: &[TopicPartition],
        kind: Election,
        out: &mut Vec<Effect>,
    ) -> Vec<Result<BrokerId, Refusal>> {
        let mut results = Vec::new();
        for tp in partitions {
            let chosen = self.choose_leader(tp, kind);
            if let Ok((leader, isr)) = &chosen {
                let write = self.next_state(tp, *leader, isr.clone());
                self.write_state(tp, write, out);
            }
            results.push(chosen.map(|(leader, _)| leader));
        }
        results
    }

    fn choose_leader(
        &self,
        tp: &TopicPartition,
        kind: Election,
    ) -> Result<(BrokerId, Vec<BrokerId>), Refusal> {
        let refuse = |code, why: &str| Err(Refusal::new(code, why));
        let Some(partition) = self.context.partition(tp) else {
            let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
            return refuse(code, "The partition does not exist.");
        };
        if self.deletions.contains(&tp.topic) {
            let code = ErrorCode::INVALID_TOPIC_EXCEPTION;
            return refuse(code, "The topic is being deleted");
        }

        let replicas = &partition.assignment.replicas;
        let now = partition.leadership.as_ref().map(|now| &now.state);
        let is_needed = match kind {
            Election::Preferred => now.map(|now| now.leader) != replicas.first().copied(),
            Election::Unclean => !self.context.is_led(partition),
        };
        if !is_needed {
            let code = ErrorCode::ELECTION_NOT_NEEDED;
            return refuse(code, "Leader election not needed for topic partition.");
        }

        let live = |id| self.context.is_online(id, partition);
        // No decision starts while a write of the state is pending.
        let settled = if partition.writing { None } else { now };
        let chosen = settled.and_then(|now| match kind {
            Election::Preferred => leader_choice::elect_preferred(replicas, now, live),
            Election::Unclean => {
                let unclean = !self.context.awaits_isr_member(&now.isr);
                leader_choice::elect_for_offline(replicas, now, live, unclean)
            }
        });

        let (code, strategy) = match kind {
            Election::Preferred => (
                ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
                "PreferredReplicaPartitionLeaderElectionStrategy",
            ),
            Election::Unclean => (
                ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                "OfflinePartitionLeaderElectionStrategy(true)",
            ),
        };

        chosen.ok_or_else(|| {
            let why =
                format!("Failed to elect leader for partition {tp} under strategy {strategy}");
            Refusal::new(code, why)
        })
    }

    /// The leader of a partition.
    pub(super) fn leader_of(&self, tp: &TopicPartition) -> Option<BrokerId> {
        let leadership = self.context.partition(tp)?.leadership.as_ref()?;
        Some(leadership.state.leader)
    }

    /// Elects leaders for partitions without one, after a change of what topics allow: a leader
    /// outside the ISR.
    pub(super) fn elect_for_leaderless(&mut self, out: &mut Vec<Effect>) {
        let all = self.context.all_partitions();
        let idle = all.filter(|(_, partition)| !self.context.is_led(partition));
        let idle: Vec<TopicPartition> = idle.map(|(tp, _)| tp).collect();
        for tp in idle {
            self.reconcile_partition(&tp, out);
        }
    }

    /// Brokers that lost more of their preferred partitions than is allowed get them back.
    pub(super) fn balance_leaders(&mut self, out: &mut Vec<Effect>) {
        let mut by_broker: BTreeMap<BrokerId, (usize, Vec<TopicPartition>)> = BTreeMap::new();
        for (tp, partition) in self.context.all_partitions() {
            let Some(preferred) = partition.assignment.replicas.first() else {
                continue;
            };
            let (total, elsewhere) = by_broker.entry(*preferred).or_default();
            *total += 1;
            let leader = partition.leadership.as_ref().map(|now| now.state.leader);
            let moves = partition.stored_assignment().is_being_reassigned();
            if !moves && leader.is_some_and(|leader| leader != *preferred) {
                elsewhere.push(tp);
            }
        }

        for (broker, (total, elsewhere)) in by_broker {
            let imbalanced = elsewhere.len() * 100 > total * self.rules.imbalance_percentage;
            if imbalanced && self.context.is_live(broker) {
                self.changes.is_balancing = true;
                self.elect_leaders(&elsewhere, Election::Preferred, out);
                self.changes.is_balancing = false;
            }
        }
    }
}
