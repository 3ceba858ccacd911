//! QueueDrains: after the faults have ended, the share group gets past all records that were committed by then. Records that
//! have failed often are delivered one at a time, so a partition that still works on those is not judged.

use super::{Facts, GroupEvent, Seen, Verdict};
use crate::brokers::plan::SECOND;

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Drained { index, end, now }) = seen else {
        return Verdict::Silent;
    };
    let start_offset = facts.groups.start_offset(*index);
    let retried_at = facts.groups.retried_at.get(index);
    match start_offset >= *end {
        true => Verdict::Holds,
        false if retried_at.is_some_and(|at| *now < at + 2 * SECOND) => Verdict::Silent,
        false => Verdict::Broken(format!(
            "the queue is at {start_offset} of partition {index}, which had {end} records when the faults ended"
        )),
    }
}
