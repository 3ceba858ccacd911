//! Checks of the invariants in the header of [`crate::log_election`], for builds with debug assertions. Other programs may write
//! any state into ZooKeeper, so the checks cover only the changes that this broker makes.

use broker_common::zk::log_reports::{Condition, Report};
use broker_storage::mutants::{self, Mutant};

use super::{Outcome, Step, View, reported_condition};
use crate::controller::LeaderAndIsr;
use crate::controller::leader_choice::{NO_LEADER, ranking};

impl View<'_> {
    /// Checks the step that follows the state `now`.
    pub(super) fn check_step(&self, now: &LeaderAndIsr, step: &Step) {
        let next = &step.state;
        let has_rivals = self.replicas != [self.id];
        if has_rivals && self.must_leave_isr() && next.isr.contains(&self.id) {
            let is_reported = reported_condition(&next.reports, self.id).is_some();
            let is_elected = matches!(step.outcome, Outcome::Elected { .. });
            debug_assert!(
                is_reported || is_elected,
                "a suspect log is in the ISR only by election"
            );
        }
        if next == now {
            return;
        }

        debug_assert!(next.leader == NO_LEADER || next.reports.is_empty(), "no reported log grows");
        for report in next.reports.logs.iter().filter(|(id, _)| *id != self.id) {
            debug_assert!(now.reports.logs.contains(report), "a broker reports only its own log");
        }
        self.check_roles(now, next);

        // A jump discards the state of an older ZooKeeper.
        if step.has_jumped {
            return;
        }
        if has_rivals && ![NO_LEADER, self.id].contains(&now.leader) {
            debug_assert_eq!(next.leader, now.leader, "a broker deposes no other leader");
        }
        if matches!(step.outcome, Outcome::Elected { .. }) {
            self.check_election(now);
        }
    }

    fn check_roles(&self, now: &LeaderAndIsr, next: &LeaderAndIsr) {
        let has_new_roles = (next.leader, &next.isr) != (now.leader, &now.isr);
        if has_new_roles && now.leader_epoch.get() < i32::MAX {
            debug_assert!(
                next.leader_epoch > now.leader_epoch,
                "new roles have a new leader epoch"
            );
        }
        if ![NO_LEADER, now.leader].contains(&next.leader) {
            debug_assert_eq!(
                next.isr,
                [next.leader],
                "the others have to catch up with a new leader"
            );
        }

        for id in next.isr.iter().filter(|id| !now.isr.contains(id)) {
            let may_add = *id == self.id || self.brokers.non_reporting.contains(id);
            debug_assert!(may_add, "a broker that can report elects itself");
        }
    }

    fn check_election(&self, now: &LeaderAndIsr) {
        // The simulator has to find these bugs by their effects.
        if [Mutant::MissingLogHandsOn, Mutant::LastReporterLeads]
            .into_iter()
            .any(mutants::is_active)
        {
            return;
        }

        debug_assert!(self.summary().is_some(), "a missing log never leads");
        let Some(log) = self.summary() else { return };

        // An eligible replica has all committed records, so it need not have the most.
        if self.is_eligible(now) {
            return;
        }

        let mut reports = now.reports.clone();
        reports.set(self.id, Some(Report::Present(Condition::Whole, log.position)));
        let rank = ranking(self.replicas, &reports);
        for id in self.replicas {
            debug_assert!(
                rank(*id) <= rank(self.id),
                "no reported log is more complete: {reports:?}"
            );
        }
    }
}
