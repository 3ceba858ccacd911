//! ReadIsCommitted: a consumer gets what is committed, and nothing else (KAFKA-9807, KAFKA-14704).

use super::{Entry, Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Read { partition, records } = seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(*partition).map_or(&[][..], Vec::as_slice);
    let is_other = |(offset, entry): &&(i64, Entry)| committed.get(*offset as usize) != Some(entry);
    match records.iter().find(is_other) {
        _ if partition.topic.as_ref() == UNCLEAN => Verdict::Silent,
        None => Verdict::Holds,
        Some((offset, entry)) => Verdict::Broken(format!(
            "a consumer reads {entry:?} at {offset} of {partition}, where {:?} is committed",
            committed.get(*offset as usize)
        )),
    }
}
