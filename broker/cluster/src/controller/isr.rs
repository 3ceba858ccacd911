//! Validation of the ISR changes that leaders request. Mirrors KafkaController.processAlterPartition.

use broker_common::ids::{BrokerEpoch, BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};
use proto::kafka::ErrorCode;
use tracing::info;

use super::LeaderAndIsr;
use super::context::Leadership;
use super::event::{Effect, SubmittedIsrChange, Write};
use super::leader_choice::RECOVERING;
use super::machine::Controller;

/// Whether a proposal is refused before anything is written.
pub(super) type IsrPrecheck = Result<(), ErrorCode>;

/// Decision on a proposed ISR change.
enum Verdict<'a> {
    /// The state already has the proposed ISR.
    Holds(&'a Leadership),
    Due(Box<Write>),
}

impl Controller {
    /// Starts a write for each valid proposal. [`Self::isr_answer`] has the answers once the writes are done.
    pub(super) fn on_isr_proposed(
        &mut self,
        leader: BrokerId,
        proposals: &[SubmittedIsrChange],
        out: &mut Vec<Effect>,
    ) -> Vec<IsrPrecheck> {
        let mut judged = Vec::new();
        for proposal in proposals {
            let tp = &proposal.tp;
            let verdict = self.validate_isr_change(leader, proposal).map(|verdict| match verdict {
                Verdict::Due(write) => Some(*write),
                Verdict::Holds(_) => None,
            });
            match &verdict {
                Ok(write) => self.write_state(tp, write.clone(), out),
                Err(code) => {
                    info!("ISR {:?} of {tp} is refused to broker {leader}: {code:?}", proposal.isr)
                }
            }

            judged.push(match verdict {
                Err(ErrorCode::INELIGIBLE_REPLICA) if proposal.keeps_refused => {
                    self.raise_leader_epoch(tp, out);
                    Err(ErrorCode::FENCED_LEADER_EPOCH)
                }
                verdict => verdict.map(drop),
            });
        }

        self.end_event(out);
        judged
    }

    /// Makes the leader drop its pending change. Until then its high watermark waits for the refused replica. The
    /// controllers of Kafka 2.7 and 2.8 refuse no replica, so their leaders have no other way out.
    fn raise_leader_epoch(&mut self, tp: &TopicPartition, out: &mut Vec<Effect>) {
        if let Some(partition) = self.context.partition_mut(tp) {
            partition.unsent = true;
            partition.skips_stopping = true;
        }
        self.reconcile_partition(tp, out);
    }

    /// The answer to the leader once the writes are done: the state that holds now, with its version.
    pub(super) fn isr_answer(
        &self,
        leader: BrokerId,
        proposal: &SubmittedIsrChange,
        judged: IsrPrecheck,
    ) -> Result<(LeaderAndIsr, PartitionEpoch), ErrorCode> {
        judged?;
        match self.validate_isr_change(leader, proposal) {
            Ok(Verdict::Holds(now)) => Ok((now.state.clone(), now.version)),
            // ZooKeeper has refused it
            Ok(Verdict::Due(_)) => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
            // The change has completed a reassignment, which has raised the epoch.
            Err(ErrorCode::FENCED_LEADER_EPOCH) => Err(ErrorCode::NEW_LEADER_ELECTED),
            Err(code) => Err(code),
        }
    }

    fn validate_isr_change(
        &self,
        leader: BrokerId,
        proposal: &SubmittedIsrChange,
    ) -> Result<Verdict<'_>, ErrorCode> {
        let known = self.context.partition(&proposal.tp);
        let known = known.and_then(|known| Some((known, known.leadership.as_ref()?)));
        let (partition, now) = known.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let epoch = now.state.leader_epoch;
        if proposal.version > now.version || proposal.leader_epoch > epoch {
            // the leader knows more than this controller: there is a newer one
            return Err(ErrorCode::NOT_CONTROLLER);
        }
        if proposal.leader_epoch < epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }

        // A leader that proposes the present ISR wants to commit with it.
        let drops_eligible = now.state.eligible.is_some()
            && (proposal.version, &proposal.isr) == (now.version, &now.state.isr);
        let eligible = if drops_eligible {
            None
        } else {
            self.next_eligible(&proposal.tp, leader, &proposal.isr)
        };

        let state = LeaderAndIsr {
            leader,
            leader_epoch: epoch,
            isr: proposal.isr.clone(),
            controller_epoch: self.rules.epoch,
            recovery: proposal.recovery,
            before: None,
            eligible,
            reports: Default::default(),
        };

        let holds = (leader, &state.isr, state.recovery)
            == (now.state.leader, &now.state.isr, now.state.recovery);
        // A retry after a lost answer has the former version, so this check precedes that of the version.
        if holds && !drops_eligible {
            return Ok(Verdict::Holds(now));
        }
        if proposal.version < now.version {
            return Err(ErrorCode::INVALID_UPDATE_VERSION);
        }

        // Only an unclean election begins a recovery, and the leader is alone in the ISR until it ends.
        let may_be_recovering = state.isr.len() <= 1 && now.state.recovery == RECOVERING;
        if state.recovery == RECOVERING && !may_be_recovering {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // KRaft's controller has these checks (ReplicationControlManager).
        let are_all_assigned =
            state.isr.iter().all(|id| partition.assignment.replicas.contains(id));
        if leader != now.state.leader || !state.isr.contains(&leader) || !are_all_assigned {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // A leader that is shutting down lets followers in all the same, for one of them is to take over (Java refuses
        // it, and the shutdown ends without a successor).
        let may_join = |id: &BrokerId| *id == leader || self.context.is_online(*id, partition);
        let are_all_online =
            state.isr.iter().all(may_join) || mutants::is_active(Mutant::LetStoppingJoin);

        // A broker that has registered again since it caught up may have lost records (KIP-903).
        let is_current = |(id, epoch): (&BrokerId, &BrokerEpoch)| {
            let broker = self.context.brokers.get(id);
            epoch.known().is_none() || broker.is_some_and(|broker| broker.epoch == *epoch)
        };
        let are_all_current = state.isr.iter().zip(&proposal.isr_epochs).all(is_current);
        if !are_all_online || !are_all_current {
            return Err(ErrorCode::INELIGIBLE_REPLICA);
        }

        let write = Write::SetState(proposal.tp.clone(), state, now.version);
        Ok(Verdict::Due(Box::new(write)))
    }
}
