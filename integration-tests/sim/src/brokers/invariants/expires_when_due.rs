//! ExpiresWhenDue: a replica deletes a record only if it has expired by the true time, and by the topic's own settings.

use super::{AccidentEvent, Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Expires { broker, partition, start, now_ms }) = *seen else {
        return Verdict::Silent;
    };
    let last = facts.committed.get(partition).and_then(|all| all.get(start as usize - 1));
    let Some(last) = last.filter(|_| facts.accidents.is_on) else {
        return Verdict::Silent;
    };
    match facts.accidents.has_expired(&(partition.clone(), start - 1, *last), now_ms) {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} deletes the records below {start} of {partition}, which have not expired",
            broker + 1
        )),
    }
}
