//! CopyIsKept: the last defence, which no accident and no wrong remedy lifts. A committed record is at the end in a log on
//! some disk or set aside, unless it has expired by the true time, or an accident has taken its last copy.

use super::{AccidentEvent, Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Rests { copies, now_ms }) = *seen else {
        return Verdict::Silent;
    };
    let commits = facts.accidents.commits.iter();
    let due = commits.filter(|(_, commit)| !commit.is_lost && commit.expires_ms >= now_ms);
    let gone: Vec<_> = due.map(|(record, _)| record).filter(|one| !copies.contains(one)).collect();
    match gone.first() {
        None => Verdict::Holds,
        Some((partition, offset, entry)) => Verdict::Broken(format!(
            "{} committed records are on no disk, the first is {entry:?} at {offset} of {partition}",
            gone.len()
        )),
    }
}
