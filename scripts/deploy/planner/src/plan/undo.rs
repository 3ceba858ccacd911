//! Lets a machine that does not serve after `--set` or `--unset` return to its former settings.

use super::layout::Layout;
use super::{Edit, Step, Timeout};
use crate::facts::SERVICES;
use crate::health::Condition;

impl Layout<'_> {
    /// Puts a trial around each restart that gives a working server the changed settings.
    pub(super) fn add_trials(&self, steps: Vec<(usize, Step)>) -> Vec<(usize, Step)> {
        let mut all = Vec::new();
        for (n, step) in steps {
            let is_settled = all.last().is_some_and(|(_, last)| waits_for_replicas(last));
            let is_tried = is_settled && matches!(step, Step::Restart(_));
            let undo = if is_tried { self.order_undo(n) } else { Vec::new() };
            if undo.is_empty() {
                all.push((n, step));
                continue;
            }

            // The failure of another machine must not restart this one, so the trial waits only for its own replicas.
            let mut conditions = vec![(n, Condition::Registered)];
            conditions.extend(self.broker_ids[n].map(|id| (n, Condition::CaughtUp(id))));
            let trial = [
                Step::BeginTrial(undo),
                step,
                Step::Wait(Timeout::Full, conditions),
                Step::EndTrial,
            ];
            all.extend(trial.map(|step| (n, step)));
        }
        all
    }

    fn order_undo(&self, n: usize) -> Vec<Step> {
        let mut edit = Edit::default();
        for service in SERVICES {
            let changes = self.changed_settings(n, service).changes_to(self.settings(n, service));
            if !changes.is_empty() {
                edit.files.push((service, changes));
            }
        }
        if edit.files.is_empty() {
            return Vec::new();
        }

        let services = edit.files.iter().map(|(service, _)| *service).collect();
        let wait = Step::Wait(Timeout::Full, vec![(n, Condition::Registered)]);
        vec![Step::Configure(edit), Step::Restart(services), wait]
    }
}

fn waits_for_replicas(step: &Step) -> bool {
    let Step::Wait(_, conditions) = step else { return false };
    conditions.iter().any(|(_, condition)| matches!(condition, Condition::InSync { .. }))
}
