//! The in-sync replicas of one partition, as its leader knows them: what the controller has confirmed, and
//! the one change that is on its way. Mirrors kafka.cluster.PartitionState (KIP-497).

use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};
use proto::kafka::ErrorCode;

use super::Assignment;
use crate::mutants::{self, Mutant};

/// A replica that leaves the ISR, and how far it is behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaLag {
    pub replica: BrokerId,
    /// records that it is missing; `None`: it has not fetched from this leader yet
    pub records: Option<i64>,
    /// since it had all there was
    pub behind_ms: i64,
    /// the longest time without a fetch since then
    pub silent_ms: i64,
    /// its last fetch reported a full disk
    pub is_full: bool,
}

/// A change of the ISR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeKind {
    Join(BrokerId),
    Leave(Vec<ReplicaLag>),
    /// The members stay. The controller removes the eligible replicas, so that the leader may commit.
    DropEligible,
}

/// A change of the ISR, as the leader requests it from the controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrChange {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// what is to be changed is the state of this version
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<BrokerId>,
    pub change: ChangeKind,
}

/// A partition's state as the controller has written it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfirmedIsr {
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<BrokerId>,
    pub has_eligible: bool,
}

/// Result of a requested ISR change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsrChangeResult {
    /// the ISR is as in the controller's answer
    Changed(ChangeKind),
    /// surely nothing was changed: the ISR is what it was
    Refused,
    /// the ISR is unknown until the next LeaderAndIsr arrives
    Unknown,
    /// to be asked for again
    Again(IsrChange),
    /// the answer is to a proposal that is no longer pending
    Late,
}

/// A replica that the controller did not let in, because its broker stops, asks again with each fetch.
const REFUSED_MS: i64 = 1000;

#[derive(Debug)]
pub struct Isr {
    committed: Vec<BrokerId>,
    partition_epoch: PartitionEpoch,
    has_eligible: bool,
    pending: Option<IsrChange>,
    /// no replica joins before this time
    closed_until_ms: i64,
}

impl Isr {
    pub fn new(committed: Vec<BrokerId>, partition_epoch: PartitionEpoch) -> Self {
        Self {
            committed,
            partition_epoch,
            has_eligible: false,
            pending: None,
            closed_until_ms: i64::MIN,
        }
    }

    pub fn from_assignment(assigned: &Assignment) -> Self {
        let isr = Self::new(assigned.isr.clone(), assigned.partition_epoch);
        Self { has_eligible: assigned.has_eligible, ..isr }
    }

    /// Whether [replicas outside the ISR](broker_common::zk::eligible) may be elected. The leader then commits nothing.
    pub fn has_eligible(&self) -> bool {
        self.has_eligible
    }

    /// The ISR that the controller has confirmed.
    pub fn committed(&self) -> &[BrokerId] {
        &self.committed
    }

    pub fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// Whether the controller may regard a replica as in sync, since it may have written a pending change already. A leaving
    /// replica counts until the change is confirmed, and a joining replica counts from the start.
    pub fn maximal_contains(&self, replica: BrokerId) -> bool {
        match &self.pending {
            Some(pending) if mutants::is_active(Mutant::ShrinkAtOnce) => {
                pending.isr.contains(&replica)
            }
            _ => self.committed.contains(&replica) || self.joining_replica() == Some(replica),
        }
    }

    /// The largest number of replicas that may be in sync.
    pub fn maximal_size(&self) -> usize {
        self.committed.len() + usize::from(self.joining_replica().is_some())
    }

    fn joining_replica(&self) -> Option<BrokerId> {
        match self.pending.as_ref()?.change {
            ChangeKind::Join(replica) => Some(replica),
            ChangeKind::Leave(_) | ChangeKind::DropEligible => None,
        }
    }

    /// Whether a change may be proposed: one at a time is on its way.
    pub fn is_settled(&self) -> bool {
        self.pending.is_none()
    }

    pub fn may_join(&self, replica: BrokerId, now_ms: i64) -> bool {
        self.is_settled() && !self.committed.contains(&replica) && now_ms >= self.closed_until_ms
    }

    /// Whether a change that each fetch asks for may be proposed: a refused one waits.
    pub fn may_shrink(&self, now_ms: i64) -> bool {
        self.is_settled() && now_ms >= self.closed_until_ms
    }

    /// Begins a change. No other change may be pending.
    pub fn propose(
        &mut self,
        change: ChangeKind,
        leader: BrokerId,
        leader_epoch: LeaderEpoch,
    ) -> IsrChange {
        debug_assert!(self.is_settled(), "two pending changes of the ISR");
        let mut isr = self.committed.clone();
        match &change {
            ChangeKind::Join(replica) => isr.push(*replica),
            ChangeKind::Leave(gone) => isr.retain(|id| gone.iter().all(|one| one.replica != *id)),
            ChangeKind::DropEligible => {}
        }

        debug_assert_eq!(
            isr.contains(&leader),
            self.committed.contains(&leader),
            "the leader stays in its ISR"
        );
        debug_assert_eq!(isr == self.committed, change == ChangeKind::DropEligible);

        let proposal =
            IsrChange { leader, leader_epoch, partition_epoch: self.partition_epoch, isr, change };
        self.pending = Some(proposal.clone());
        proposal
    }

    /// The controller has answered. The larger ISR may be forgotten only if the answer shows that the controller did not try
    /// to write it. After any other error it may have been written.
    pub fn on_answer(
        &mut self,
        proposal: &IsrChange,
        answer: Result<ConfirmedIsr, ErrorCode>,
        now_ms: i64,
    ) -> IsrChangeResult {
        if self.pending.as_ref() != Some(proposal) {
            // a controller that sends a LeaderAndIsr for each change may send it before its answer
            let is_known = |confirmed: &ConfirmedIsr| {
                confirmed.partition_epoch == self.partition_epoch && confirmed.isr == self.committed
            };
            return match answer {
                Ok(confirmed) if is_known(&confirmed) && confirmed.isr == proposal.isr => {
                    IsrChangeResult::Changed(proposal.change.clone())
                }
                _ => IsrChangeResult::Late,
            };
        }

        match answer {
            Ok(confirmed) if confirmed.leader_epoch != proposal.leader_epoch => {
                IsrChangeResult::Unknown
            }
            Ok(confirmed) if confirmed.partition_epoch < self.partition_epoch => {
                IsrChangeResult::Unknown
            }
            Ok(confirmed) => {
                self.committed = confirmed.isr;
                self.has_eligible = confirmed.has_eligible;
                self.partition_epoch = confirmed.partition_epoch;
                self.pending = None;
                IsrChangeResult::Changed(proposal.change.clone())
            }
            Err(ErrorCode::OPERATION_NOT_ATTEMPTED | ErrorCode::INELIGIBLE_REPLICA) => {
                self.pending = None;
                self.closed_until_ms = now_ms + REFUSED_MS;
                IsrChangeResult::Refused
            }
            Err(
                ErrorCode::FENCED_LEADER_EPOCH
                | ErrorCode::INVALID_UPDATE_VERSION
                | ErrorCode::INVALID_REQUEST
                | ErrorCode::NEW_LEADER_ELECTED
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                | ErrorCode::UNKNOWN_TOPIC_ID,
            ) => IsrChangeResult::Unknown,
            Err(_) => IsrChangeResult::Again(proposal.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn confirmed(isr: &[i32], partition_epoch: i32) -> Result<ConfirmedIsr, ErrorCode> {
        Ok(ConfirmedIsr {
            leader_epoch: LeaderEpoch(5),
            partition_epoch: PartitionEpoch(partition_epoch),
            isr: BrokerId::list(isr),
            has_eligible: false,
        })
    }

    fn leaving(replica: BrokerId) -> ChangeKind {
        ChangeKind::Leave(vec![ReplicaLag {
            replica,
            records: None,
            behind_ms: 0,
            silent_ms: 0,
            is_full: false,
        }])
    }

    #[test]
    fn the_larger_isr_counts_while_a_change_is_on_its_way() {
        let mut isr = Isr::new(BrokerId::list(&[1, 2]), PartitionEpoch(7));
        let join = isr.propose(ChangeKind::Join(BrokerId(3)), BrokerId(1), LeaderEpoch(5));
        assert_eq!(join.isr, [1, 2, 3].map(BrokerId));
        assert_eq!(join.partition_epoch, PartitionEpoch(7));
        assert!(isr.maximal_contains(BrokerId(3)) && isr.maximal_size() == 3 && !isr.is_settled());
        assert_eq!(isr.committed(), [1, 2].map(BrokerId));
        let joined = isr.on_answer(&join, confirmed(&[1, 2, 3], 8), 0);
        assert_eq!(joined, IsrChangeResult::Changed(ChangeKind::Join(BrokerId(3))));
        let leave = isr.propose(leaving(BrokerId(2)), BrokerId(1), LeaderEpoch(5));
        assert_eq!(leave.isr, [1, 3].map(BrokerId));
        assert!(isr.maximal_contains(BrokerId(2)) && isr.maximal_size() == 3);
        isr.on_answer(&leave, confirmed(&[1, 3], 9), 0);
        assert!(!isr.maximal_contains(BrokerId(2)) && isr.partition_epoch() == PartitionEpoch(9));
    }

    #[test]
    fn alter_partition_errors_map_to_results() {
        use ErrorCode as E;
        for (error, settled, again) in [
            (E::OPERATION_NOT_ATTEMPTED, true, false),
            (E::INELIGIBLE_REPLICA, true, false),
            (E::FENCED_LEADER_EPOCH, false, false),
            (E::INVALID_UPDATE_VERSION, false, false),
            (E::INVALID_REQUEST, false, false),
            (E::UNKNOWN_TOPIC_OR_PARTITION, false, false),
            (E::UNKNOWN_SERVER_ERROR, false, true),
            (E::REQUEST_TIMED_OUT, false, true),
        ] {
            let mut isr = Isr::new(BrokerId::list(&[1]), PartitionEpoch(7));
            let join = isr.propose(ChangeKind::Join(BrokerId(3)), BrokerId(1), LeaderEpoch(5));
            let outcome = isr.on_answer(&join, Err(error), 100);
            assert_eq!(isr.is_settled(), settled, "{error:?}");
            assert_eq!(isr.maximal_contains(BrokerId(3)), !settled, "{error:?}");
            assert_eq!(matches!(outcome, IsrChangeResult::Again(_)), again, "{error:?}");
            assert!(!isr.may_join(BrokerId(3), 100) && isr.may_join(BrokerId(3), 9999) == settled);
        }
    }

    #[test]
    fn answers_of_other_times_change_nothing() {
        let mut isr = Isr::new(BrokerId::list(&[1]), PartitionEpoch(7));
        let join = isr.propose(ChangeKind::Join(BrokerId(3)), BrokerId(1), LeaderEpoch(5));
        let older = isr.on_answer(&join, confirmed(&[1], 6), 0);
        assert_eq!((older, isr.is_settled()), (IsrChangeResult::Unknown, false));
        let mut known = Isr::new(BrokerId::list(&[1, 3]), PartitionEpoch(8));
        let same = known.on_answer(&join, confirmed(&[1, 3], 8), 0);
        assert_eq!(same, IsrChangeResult::Changed(ChangeKind::Join(BrokerId(3))));
        let mut next = Isr::new(BrokerId::list(&[1, 2]), PartitionEpoch(9));
        assert_eq!(next.on_answer(&join, confirmed(&[1, 3], 8), 0), IsrChangeResult::Late);
        assert_eq!(next.committed(), [1, 2].map(BrokerId));
    }
}
