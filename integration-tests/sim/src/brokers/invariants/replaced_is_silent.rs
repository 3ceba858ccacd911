//! A leader or a coordinator that was taken for dead confirms nothing to its clients once its successor leads. A successor
//! that has just started does not know for whom it has vouched, so both may serve for two seconds after its start.
//!
//! A leader that is asked to hand over is not judged: it learns of that from the controller alone, as Apache's does. Neither
//! is an election outside the ISR, whose successor may be a replica that no lease has asked.

use super::{Facts, Seen, UNCLEAN, Verdict};
use crate::brokers::plan::SECOND;

const VOUCH_HOLDS: u64 = 2 * SECOND;

pub(super) fn leader(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    check(facts, seen, false)
}

pub(super) fn coordinator(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    check(facts, seen, true)
}

fn check(facts: &Facts, seen: &Seen<'_>, of_coordinators: bool) -> Verdict {
    let Seen::Serves { broker, partition, is_coordinator, now } = *seen else {
        return Verdict::Silent;
    };
    if is_coordinator != of_coordinators || &*partition.topic == UNCLEAN {
        return Verdict::Silent;
    }
    match facts.leaders.successor(partition, broker) {
        Some(next) if now > next.started_at + VOUCH_HOLDS => Verdict::Broken(format!(
            "broker {} still serves {partition}, which broker {} has led for {} us",
            broker + 1,
            next.broker + 1,
            now - next.leads_since
        )),
        _ => Verdict::Holds,
    }
}
