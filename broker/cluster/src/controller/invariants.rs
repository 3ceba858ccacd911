//! Checks of the invariants in the header of [`super`], for builds with debug assertions. Other programs may write any state
//! into ZooKeeper, so the checks cover only the controller's own decisions. No check visits all partitions.

use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};

use super::LeaderAndIsr;
use super::context::Partition;
use super::event::Write;
use super::leader_choice::{NO_LEADER, RECOVERING};
use super::machine::Controller;
use crate::coordinator::MAX_CHECKED_ITEMS;

impl Controller {
    /// Checks the state after an event.
    pub(super) fn check_invariants(&self) {
        for id in self.context.brokers.keys() {
            debug_assert!(self.context.registered.contains(id), "broker {id} is registered");
        }
        for name in self.deletions.names().take(MAX_CHECKED_ITEMS) {
            debug_assert!(self.context.topics.contains_key(name), "a deletion ends with its topic");
        }
    }

    /// Checks a write of a partition's state before it begins.
    pub(super) fn check_decision(&self, tp: &TopicPartition, write: Option<&Write>) {
        let Some((partition, write)) = self.context.partition(tp).zip(write) else {
            return;
        };

        match (write, &partition.leadership) {
            (Write::CreateState(_, first), None) => {
                debug_assert!(!partition.writing, "{tp} has one decision at a time");
                debug_assert_eq!(first.controller_epoch, self.rules.epoch);
                debug_assert!(first.isr.contains(&first.leader));
            }
            (Write::SetState(_, next, version), Some(known)) => {
                let now = &known.state;
                debug_assert_eq!(*version, known.version, "the write of {tp} is conditional");
                debug_assert_eq!(next.controller_epoch, self.rules.epoch);

                if next.leader_epoch == now.leader_epoch {
                    debug_assert_eq!(next.leader, now.leader, "{tp} has one leader in an epoch");
                } else {
                    debug_assert_eq!(next.leader_epoch, now.leader_epoch.next());
                    debug_assert!(!partition.writing, "{tp} has one decision at a time");
                }

                if next.leader != now.leader && next.leader != NO_LEADER {
                    self.check_election(partition, now, next);
                }
            }
            (_, known) => debug_assert!(false, "{write:?} cannot follow {known:?}"),
        }
    }

    fn check_election(&self, partition: &Partition, now: &LeaderAndIsr, next: &LeaderAndIsr) {
        // The simulator has to find this bug by its effects.
        if mutants::is_active(Mutant::LeadOutsideIsr) {
            return;
        }

        let is_online = |id| self.context.is_online(id, partition);
        debug_assert!(is_online(next.leader) && next.isr.contains(&next.leader));
        if now.isr.contains(&next.leader) {
            debug_assert!(
                next.isr.iter().all(|id| now.isr.contains(id)),
                "only a leader adds replicas to the ISR"
            );
        } else {
            debug_assert!(!now.isr.iter().copied().any(is_online), "no replica in sync can lead");
            debug_assert!(!self.context.is_led(partition));
            debug_assert!(!self.context.awaits_isr_member(&now.isr));
            debug_assert_eq!((next.isr.len(), next.recovery), (1, RECOVERING));
        }
    }
}
