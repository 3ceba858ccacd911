//! Decides whose repairs the stop of a broker waits for, and names the damage that it does not wait for.

use proto_runtime::format::text::format_count;
use proto_status::findings::damage::{Range, RangeState, STALLED_COPY_ADVICE};

use super::Step;
use super::layout::Layout;
use crate::facts::Goal;
use crate::facts::Service::Kafka;
use crate::health::{Repairs, to_model_id};

impl Layout<'_> {
    /// Whether a stop waits for the repairs of this machine's broker.
    pub(super) fn awaits_repairs_of(&self, n: usize) -> bool {
        self.find_reason_to_skip(n).is_none()
    }

    /// Returns the reason why a wait for an answer of this broker would not end.
    fn find_reason_to_skip(&self, n: usize) -> Option<&str> {
        match &self.machines[n].facts.repairs {
            Repairs::NotAsked => Some("the machine's deploy-planner is too old"),
            Repairs::Refused(reason) => Some(reason),
            // A cluster that does not work can be removed too.
            Repairs::Silent(reason) if self.options.goal == Goal::Uninstall => Some(reason),
            Repairs::Silent(_) | Repairs::Answered(_) | Repairs::Impossible => None,
        }
    }

    /// Returns notes about the repairs that these steps do not wait for.
    pub(super) fn describe_repairs(&self, steps: &[(usize, Step)]) -> Vec<String> {
        let stops_broker = steps.iter().any(|(_, step)| match step {
            Step::Restart(services) => services.contains(&Kafka),
            _ => *step == Step::Stop(Kafka),
        });
        if !stops_broker {
            return Vec::new();
        }

        let running = self.select(|n| self.server(n, Kafka).runs.is_some());
        let notes = running.into_iter().flat_map(|n| {
            let damage =
                self.describe_unknown_repairs(n).or_else(|| self.describe_lasting_damage(n));
            let notes = damage.into_iter().chain(self.describe_stalled_copy(n));
            notes.map(move |note| format!("{}: {note}", self.name(n)))
        });
        notes.collect()
    }

    fn describe_unknown_repairs(&self, n: usize) -> Option<String> {
        let reason = self.find_reason_to_skip(n)?.trim_end_matches('.');
        (self.machines.len() > 1).then(|| {
            format!(
                "It is unknown whether the broker repairs a log, and this run cannot wait for that: {reason}."
            )
        })
    }

    fn describe_lasting_damage(&self, n: usize) -> Option<String> {
        let Repairs::Answered(dirs) = &self.machines[n].facts.repairs else { return None };
        let mut lasting = dirs.iter().flat_map(|dir| &dir.ranges).filter(|range| self.lasts(range));
        let finding = lasting.next()?.finding(to_model_id(self.broker_ids[n]?), "HOST:PORT");

        let further = match lasting.count() {
            0 => String::new(),
            count => format!(", or for {}", format_count(count, "further damaged range")),
        };
        Some(format!(
            "{} This run does not wait for that{further}. kafka-doctor.sh on the machine names the next step.",
            finding.sentence
        ))
    }

    fn describe_stalled_copy(&self, n: usize) -> Option<String> {
        let Repairs::Answered(dirs) = &self.machines[n].facts.repairs else { return None };
        let id = to_model_id(self.broker_ids[n]?);
        let sentence = dirs.iter().find_map(|dir| dir.describe_stalled_copy(id))?;
        Some(format!(
            "{sentence} This run does not wait for that. To go on with the copy, {STALLED_COPY_ADVICE}."
        ))
    }

    /// Whether no repair ends this damage without the operator.
    fn lasts(&self, range: &Range) -> bool {
        if range.state != RangeState::WaitsForReplica {
            return !range.is_in_progress();
        }

        // The run starts the broker of each machine that answers.
        let can_return =
            |id: &i64| self.reachable().iter().any(|n| self.broker_ids[*n] == Some(*id));
        let mut all = self.cluster.iter().flat_map(|cluster| &cluster.partitions);
        all.find(|partition| partition.topic == range.topic && partition.index == range.partition)
            .is_some_and(|partition| !partition.replicas.iter().all(can_return))
    }
}
