//! OneHistory: what was committed at an offset is what every leader commits there (KIP-101, KIP-279).

use super::{Entry, Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Commits { broker, partition, records } = seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(*partition).map_or(&[][..], Vec::as_slice);
    let differs = |(offset, entry): &&(i64, Entry)| {
        let known = committed.get(*offset as usize);
        known.is_some_and(|known| known != entry)
    };
    match records.iter().find(differs) {
        _ if partition.topic.as_ref() == UNCLEAN => Verdict::Silent,
        None => Verdict::Holds,
        Some((offset, entry)) => Verdict::Broken(format!(
            "broker {} commits {entry:?} at {offset} of {partition}, where {:?} was committed",
            broker + 1,
            committed[*offset as usize]
        )),
    }
}
