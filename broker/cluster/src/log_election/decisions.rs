//! Writes an operator's decisions into the states of partitions. They work under any controller, as the elections by logs do.

use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::recover_orders::{ElectionFacts, Extent};
use broker_common::zk::access::retry;
use broker_common::zk::log_reports::{LogReports, Report};
use broker_common::zk::paths;
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};

use super::elect::jump_epoch;
use super::writes::{request_assignments, write_each_state};
use super::znodes::read_brokers;
use crate::controller::LeaderAndIsr;
use crate::controller::Write;
use crate::controller::leader_choice::NO_LEADER;
use crate::controller::znodes::read_states;

/// Number of attempts to write a state. Each replica may report its log in between.
const MAX_ATTEMPTS: usize = 10;

#[derive(Debug, thiserror::Error)]
pub enum DecisionError {
    #[error("the partition has no state in ZooKeeper")]
    NoState,
    #[error("the partition has changed in the meantime")]
    Changed,
    #[error("broker {0} does not run")]
    NotRunning(BrokerId),
    #[error("ZooKeeper refuses the partition's state: {0:?}")]
    Refused(ErrorCode),
    #[error(transparent)]
    ZooKeeper(#[from] Error),
}

/// A change of one partition's state.
#[derive(Debug, Clone)]
pub enum Decision {
    /// Takes the leader and the ISR away, and suspends the elections.
    Hold { replicas: Vec<BrokerId> },
    /// No replica has a record after `latest_epoch`. `is_in_sync`: the operator was told that `leader` is in the ISR.
    Elect { leader: BrokerId, latest_epoch: LeaderEpoch, is_in_sync: bool },
}

impl Decision {
    /// Returns the next state, or `None` if the decision is in force already. The operator has seen `seen_epoch`. Pure.
    fn apply(
        &self,
        now: &LeaderAndIsr,
        seen_epoch: LeaderEpoch,
    ) -> Result<Option<LeaderAndIsr>, DecisionError> {
        // No broker is elected while a partition is held, so a newer epoch does not outdate the decision.
        let is_held = now.reports.is_held;
        let has_changed = now.leader_epoch != seen_epoch && !is_held;
        let mut next = LeaderAndIsr {
            leader: NO_LEADER,
            leader_epoch: now.leader_epoch.next(),
            isr: Vec::new(),
            before: None,
            eligible: None,
            reports: LogReports::default(),
            ..now.clone()
        };

        match self {
            Self::Hold { .. } if is_held => return Ok(None),
            Self::Elect { leader, .. } if has_changed && now.leader == *leader => return Ok(None),
            _ if has_changed => return Err(DecisionError::Changed),
            Self::Hold { replicas } => {
                next.reports.extend_last_isr(replicas);
                next.reports.is_held = true;
            }
            // A leader shrinks its ISR within its epoch.
            Self::Elect { leader, is_in_sync: true, .. } if !now.isr.contains(leader) => {
                return Err(DecisionError::Changed);
            }
            Self::Elect { leader, latest_epoch, .. } => {
                next.leader = *leader;
                next.isr = vec![*leader];
                // The logs of a held partition have the epochs of another topic, which clients may know too.
                if is_held || *latest_epoch > now.leader_epoch {
                    next.leader_epoch = jump_epoch(now.leader_epoch.max(*latest_epoch));
                }
            }
        }
        Ok(Some(next))
    }
}

/// Reads the state of a partition, as ZooKeeper's leader has it.
pub async fn read_state(
    client: &ZkClient,
    partition: &TopicPartition,
) -> Result<(LeaderAndIsr, PartitionEpoch), DecisionError> {
    retry(|| client.sync(paths::TOPICS)).await?;
    let names = vec![(partition.topic.to_string(), partition.partition)];
    let found = read_states(client, names).await?.pop();
    found.map(|(_, state, version)| (state, version)).ok_or(DecisionError::NoState)
}

/// Writes a decision. The replicas learn of it through [`announce`].
pub async fn write_decision(
    client: &ZkClient,
    partition: &TopicPartition,
    decision: &Decision,
    seen_epoch: LeaderEpoch,
) -> Result<(), DecisionError> {
    let mut refusal = ErrorCode::BadVersion;
    for _ in 0..MAX_ATTEMPTS {
        let (now, version) = read_state(client, partition).await?;
        let Some(next) = decision.apply(&now, seen_epoch)? else { return Ok(()) };
        let registered = read_brokers(client).await?.registered;
        if next.leader != NO_LEADER && !registered.contains(&next.leader) {
            return Err(DecisionError::NotRunning(next.leader));
        }

        let write = Write::SetState(partition.clone(), next, version);
        match write_each_state(client, vec![write], &registered).await?.remove(partition) {
            Some(code) => refusal = code,
            None => return Ok(()),
        }
    }
    Err(DecisionError::Refused(refusal))
}

/// Asks the controller to send the states of these partitions to their replicas.
pub async fn announce(client: &ZkClient, changed: &[TopicPartition]) -> Result<(), Error> {
    request_assignments(client, changed).await
}

/// Reads the reports in the states of these partitions.
pub async fn read_election_facts(
    client: &ZkClient,
    partitions: &[TopicPartition],
) -> Result<Vec<(TopicPartition, ElectionFacts)>, Error> {
    let names = partitions.iter().map(|one| (one.topic.to_string(), one.partition));
    let mut all = Vec::new();
    for (partition, state, _) in read_states(client, names.collect()).await? {
        let mut facts = ElectionFacts { is_held: state.reports.is_held, ..Default::default() };
        for (id, report) in state.reports.logs {
            match report {
                Report::Missing { .. } => facts.missing.push(id.get()),
                Report::Present(_, position) => {
                    let extent =
                        Extent { start: 0, end: position.end, epoch: position.epoch.get() };
                    facts.reported.push((id.get(), extent));
                }
            }
        }
        all.push((partition, facts));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use broker_common::ids::ControllerEpoch;

    use super::*;

    const SEEN: LeaderEpoch = LeaderEpoch(4);

    fn state(leader: i32, epoch: i32) -> LeaderAndIsr {
        LeaderAndIsr {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(epoch),
            isr: vec![BrokerId(3)],
            controller_epoch: ControllerEpoch(1),
            recovery: 0,
            before: None,
            eligible: None,
            reports: LogReports::default(),
        }
    }

    fn elect(leader: i32) -> Decision {
        Decision::Elect {
            leader: BrokerId(leader),
            latest_epoch: LeaderEpoch(2),
            is_in_sync: false,
        }
    }

    #[test]
    fn decision_does_not_replace_a_leader_that_was_elected_meanwhile() {
        let next = elect(1).apply(&state(-1, 4), SEEN).unwrap().unwrap();
        assert_eq!((next.leader_epoch, next.isr), (LeaderEpoch(5), vec![BrokerId(1)]));
        assert_matches!(elect(1).apply(&state(3, 5), SEEN), Err(DecisionError::Changed));
        assert_matches!(elect(3).apply(&state(3, 5), SEEN), Ok(None));
    }

    #[test]
    fn replica_that_has_left_the_isr_is_not_elected_as_in_sync() {
        let decision =
            Decision::Elect { leader: BrokerId(1), latest_epoch: SEEN, is_in_sync: true };
        assert_matches!(decision.apply(&state(3, 4), SEEN), Err(DecisionError::Changed));
    }

    #[test]
    fn held_partition_continues_far_above_its_epochs() {
        let hold = Decision::Hold { replicas: BrokerId::list(&[1, 3]) };
        let held = hold.apply(&state(3, 4), SEEN).unwrap().unwrap();
        assert!(held.reports.is_held && held.isr.is_empty() && held.leader == NO_LEADER);
        assert_matches!(hold.apply(&held, SEEN), Ok(None));

        let next = elect(1).apply(&held, SEEN).unwrap().unwrap();
        assert_eq!(next.leader_epoch, LeaderEpoch(1005));
        assert!(next.reports.is_empty());
    }
}
