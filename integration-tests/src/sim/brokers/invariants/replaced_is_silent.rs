//! A leader or a coordinator that was replaced confirms nothing to its clients after a stated time.

use super::{Facts, Seen, Verdict};
use crate::sim::brokers::plan::SECOND;

const SILENT_WITHIN: u64 = 3 * SECOND;

pub(super) fn leader(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    check(facts, seen, false)
}

pub(super) fn coordinator(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    check(facts, seen, true)
}

fn check(facts: &Facts, seen: &Seen<'_>, of_coordinators: bool) -> Verdict {
    let Seen::Serves {
        broker,
        partition,
        is_coordinator,
        now,
    } = *seen
    else {
        return Verdict::Silent;
    };
    if is_coordinator != of_coordinators {
        return Verdict::Silent;
    }
    match facts.leaders.replaced_at.get(&(partition.clone(), broker)) {
        Some(at) if now > at + SILENT_WITHIN => Verdict::Broken(format!(
            "broker {} still serves {partition}, which another has led for {} us",
            broker + 1,
            now - at
        )),
        _ => Verdict::Holds,
    }
}
