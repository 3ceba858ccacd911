//! Remembers which lost ranges an operator has seen, so that `--execute` gives up no others. Pure.
//!
//! A range can become lost at any time: a consumer finds further damage, or the last replica answers or stops. The preview and
//! the execution are two runs of the tool, so only the broker can compare them.

use std::collections::{BTreeSet, VecDeque};

use proto_status::findings::damage::{Preview, Question, Range};

const MAX_PREVIEWS: usize = 32;
/// An older preview belongs to another incident.
const MAX_AGE_MS: u64 = 24 * 3_600_000;

#[derive(Debug)]
struct Shown {
    question: Question,
    at_ms: u64,
    /// sorted by [`start_of`]
    ranges: Vec<Range>,
    /// the partitions for which this preview was carried out
    executed: BTreeSet<(String, i32)>,
}

fn start_of(range: &Range) -> (&str, i32, i64) {
    (&range.topic, range.partition, range.first_offset)
}

impl Shown {
    fn permits(&self, range: &Range) -> bool {
        let before = self.ranges.partition_point(|shown| start_of(shown) <= start_of(range));
        let is_shown = self.ranges[..before].last().is_some_and(|shown| {
            shown.topic == range.topic
                && shown.partition == range.partition
                && range.last_offset <= shown.last_offset
        });
        is_shown || self.executed.contains(&(range.topic.clone(), range.partition))
    }
}

/// The recent previews of one log directory, the newest first.
#[derive(Debug, Default)]
pub(in crate::shard) struct Previews(VecDeque<Shown>);

impl Previews {
    /// Records the answer to a question that has a [`Preview`].
    pub(in crate::shard) fn record(&mut self, question: &Question, ranges: &[Range], now_ms: u64) {
        let mut ranges: Vec<Range> =
            ranges.iter().filter(|range| range.can_be_given_up()).cloned().collect();
        ranges.sort_by(|a, b| start_of(a).cmp(&start_of(b)));

        self.0.retain(|shown| shown.question != *question);
        self.0.truncate(MAX_PREVIEWS - 1);
        self.0.push_front(Shown {
            question: question.clone(),
            at_ms: now_ms,
            ranges,
            executed: BTreeSet::new(),
        });
    }

    /// Whether the latest dry run, if there was one, and the plan of this command have both shown the range.
    pub(in crate::shard) fn permits(
        &self,
        question: &Question,
        range: &Range,
        now_ms: u64,
    ) -> bool {
        let latest = |kind| {
            self.0.iter().find(|shown| {
                shown.question.preview == Some(kind)
                    && shown.question.covers_partition(&range.topic, range.partition)
                    && now_ms.saturating_sub(shown.at_ms) < MAX_AGE_MS
            })
        };

        // A tool that announces no plan cannot rely on the plan of another command.
        if question.preview != Some(Preview::Plan) {
            return false;
        }
        latest(Preview::DryRun).is_none_or(|shown| shown.permits(range))
            && latest(Preview::Plan).is_some_and(|shown| shown.permits(range))
    }

    /// Ends the dry runs of a partition whose loss is accepted. Later damage is another incident.
    pub(in crate::shard) fn on_executed(&mut self, topic: &str, partition: i32) {
        for shown in &mut self.0 {
            if shown.question.preview == Some(Preview::DryRun) {
                shown.executed.insert((topic.to_owned(), partition));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proto_status::findings::damage::RangeState;

    use super::*;

    fn lost(partition: i32, first_offset: i64, last_offset: i64) -> Range {
        let topic = "t".to_owned();
        Range {
            topic,
            partition,
            first_offset,
            last_offset,
            reason: String::new(),
            state: RangeState::Lost,
        }
    }

    fn question(preview: Preview) -> Question {
        Question { preview: Some(preview), ..Question::default() }
    }

    #[test]
    fn dry_run_limits_the_loss_until_it_is_executed_or_old() {
        let plan = question(Preview::Plan);
        let pending = Range { state: RangeState::Pending, ..lost(0, 10, 99) };
        for further in [lost(0, 10, 99), lost(0, 4, 7), lost(0, 3, 6), lost(1, 4, 6)] {
            let mut previews = Previews::default();
            previews.record(&question(Preview::DryRun), &[lost(0, 4, 6), pending.clone()], 0);
            previews.record(&plan, std::slice::from_ref(&further), 1);
            assert!(!previews.permits(&plan, &further, 1), "{further}");
            assert!(previews.permits(&plan, &further, MAX_AGE_MS));

            previews.on_executed("t", further.partition);
            assert!(previews.permits(&plan, &further, 1));
        }
    }

    #[test]
    fn plan_limits_the_loss_without_a_dry_run() {
        let plan = question(Preview::Plan);
        let mut previews = Previews::default();
        assert!(!previews.permits(&plan, &lost(0, 5, 6), 0));

        previews.record(&plan, &[lost(0, 4, 6)], 0);
        assert!(previews.permits(&plan, &lost(0, 5, 6), 0));
        assert!(!previews.permits(&plan, &lost(0, 7, 7), 0));
    }

    #[test]
    fn order_without_a_plan_of_its_own_gives_up_nothing() {
        let mut previews = Previews::default();
        assert!(!previews.permits(&Question::default(), &lost(0, 4, 6), 0));

        previews.record(&question(Preview::Plan), &[lost(0, 4, 6)], 0);
        assert!(!previews.permits(&Question::default(), &lost(0, 4, 6), 0));
    }
}
