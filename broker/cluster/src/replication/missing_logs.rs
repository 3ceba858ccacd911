//! Assignments of partitions whose logs are missing from this broker's disks, and the record that tells them from new ones.

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};
use broker_storage::partition::Assignment;

use super::fence::AssignedRole;
use super::host::{InventoryChange, ReplicaHost};
use super::replica_manager::ReplicaManager;

/// Answer to an assignment of a partition whose log is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MissingLogAction {
    /// Another broker leads, so an empty log can catch up with it.
    Create,
    /// There is no leader, and the disk may return before there is one. The assignment is accepted and has no effect: Apache's
    /// controller would send no further one to a replica that has refused.
    Wait,
    /// The log would lead or count as in sync. The controller gets the answer for a failed disk. Apache's broker leads it empty.
    Refuse,
}

/// Decides on an assignment for broker `id`. Pure.
fn action_for(id: BrokerId, state: &Assignment) -> MissingLogAction {
    if mutants::is_active(Mutant::MissingLogLeads) {
        MissingLogAction::Create
    } else if state.leader == id || state.isr.contains(&id) {
        MissingLogAction::Refuse
    } else if state.leader == BrokerId::NONE {
        MissingLogAction::Wait
    } else {
        MissingLogAction::Create
    }
}

impl<H: ReplicaHost> ReplicaManager<H> {
    /// Decides whether a log may be opened for this assignment.
    pub(super) fn action_before_opening(&self, assigned: &AssignedRole) -> MissingLogAction {
        if self.host.is_log_missing(&assigned.partition) {
            action_for(self.id(), &assigned.state)
        } else {
            MissingLogAction::Create
        }
    }

    /// Adds partitions to the inventory, or removes them.
    pub(super) async fn update_inventory(
        &self,
        change: InventoryChange,
        partitions: Vec<TopicPartition>,
    ) {
        if !partitions.is_empty() {
            self.host.update_inventory(change, partitions).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_log_is_created_only_as_a_follower_outside_the_isr() {
        let action = |leader, isr: &[i32]| {
            let state = Assignment {
                leader: BrokerId(leader),
                isr: BrokerId::list(isr),
                ..Assignment::default()
            };
            action_for(BrokerId(1), &state)
        };
        assert_eq!(action(2, &[2]), MissingLogAction::Create);
        assert_eq!(action(-1, &[]), MissingLogAction::Wait);
        for (leader, isr) in [(1, &[1][..]), (-1, &[1]), (2, &[2, 1])] {
            assert_eq!(action(leader, isr), MissingLogAction::Refuse);
        }
    }
}
