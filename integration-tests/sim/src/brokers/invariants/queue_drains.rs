//! QueueDrains: after the faults have ended, the share group gets past all records that were committed by then.

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Drained { index, end }) = seen else {
        return Verdict::Silent;
    };
    let start_offset = facts.groups.start_offset(*index);
    match start_offset >= *end {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "the queue is at {start_offset} of partition {index}, which had {end} records when the faults ended"
        )),
    }
}
