//! SameEpochSameRecord: records of the same offset and epoch are the same on all replicas, and no offset is given twice in an
//! epoch.

use super::{Entry, Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Has { broker, partition, records } = seen else {
        return Verdict::Silent;
    };
    let differs = |(offset, entry): &&(i64, Entry)| {
        let place = ((*partition).clone(), *offset, entry.epoch);
        let known = facts.records.get(&place);
        known.is_some_and(|known| *known != entry.value)
    };
    match records.iter().find(differs) {
        None => Verdict::Holds,
        Some((offset, entry)) => Verdict::Broken(format!(
            "broker {} has another record than others at {offset} of {partition}, epoch {}",
            broker + 1,
            entry.epoch
        )),
    }
}
