//! ReplicasAreEqual: after the accidents and the remedies, each replica has all committed records that have not expired.

use super::{AccidentEvent, Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Holds { broker, partition, log, now_ms }) = *seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(partition).into_iter().flatten();
    let mut records =
        (0..).zip(committed).map(|(offset, entry)| (partition.clone(), offset, *entry));
    match records.find(|one| !log.contains(one) && !facts.accidents.has_expired(one, now_ms)) {
        None => Verdict::Holds,
        Some((_, offset, entry)) => Verdict::Broken(format!(
            "broker {} is in sync and does not have {entry:?} at {offset} of {partition}",
            broker + 1
        )),
    }
}
