//! AcknowledgedIsCommitted: a producer that waits for all in sync is answered when its record is committed, and not before.

use super::{Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Acknowledged { partition, offset, value } = seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(*partition);
    let there = committed.and_then(|all| all.get(*offset as usize));
    match there {
        _ if partition.topic.as_ref() == UNCLEAN => Verdict::Silent,
        Some(entry) if entry.value == *value => Verdict::Holds,
        there => Verdict::Broken(format!(
            "a record is acknowledged at {offset} of {partition}, where {there:?} is committed"
        )),
    }
}
