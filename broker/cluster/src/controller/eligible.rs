//! Keeps the list of [eligible replicas](broker_common::zk::eligible) in a partition's state. Pure. The controller elects none of
//! them, because only a replica's own broker knows whether its log is still whole (`log_election`).

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::eligible::Eligible;

use super::leader_choice::NO_LEADER;
use super::machine::Controller;

impl Controller {
    /// Returns the eligible replicas of the state that follows the present one with this leader and ISR.
    pub(super) fn next_eligible(
        &self,
        tp: &TopicPartition,
        leader: BrokerId,
        isr: &[BrokerId],
    ) -> Option<Eligible> {
        let context = &self.context;
        let partition = context.partition(tp)?;
        let now = &partition.leadership.as_ref()?.state;
        let assigned = &partition.assignment.replicas;

        // Apache's broker and earlier releases would commit as leaders, and may not notice a loss of their own records.
        let ignores_list =
            |id: &BrokerId| context.brokers.get(id).is_some_and(|one| !one.info.knows_eligible);
        let complete = now.isr.iter().chain(now.eligible_replicas(context.other_controllers));
        let outside = complete.filter(|id| !isr.contains(id) && assigned.contains(id));
        let replicas = outside.filter(|id| !ignores_list(id)).copied().collect();
        let eligible = Eligible::new(replicas, context.other_controllers)?;
        if leader == NO_LEADER {
            return Some(eligible);
        }

        let is_clean = now.isr.contains(&leader);
        let can_commit = isr.len() >= (self.rules.min_isr)(&tp.topic).min(assigned.len());
        (is_clean && !can_commit && !ignores_list(&leader)).then_some(eligible)
    }
}
