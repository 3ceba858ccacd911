//! MissingLogNeverLeads: a broker that has lost a log does not lead an empty one in its place, unless the operator says so.
//!
//! NewLogIsNotMissing: a broker does not take a log that it never had for a lost one.

use super::{AccidentEvent, Facts, Seen, Verdict};

pub(super) fn never_leads(_: &Facts, seen: &Seen<'_>) -> Verdict {
    match *seen {
        Seen::Accident(AccidentEvent::Leads { broker, partition, is_missing: true, .. }) => {
            Verdict::Broken(format!(
                "broker {} leads {partition}, whose log it has lost",
                broker + 1
            ))
        }
        Seen::Accident(AccidentEvent::Leads { .. }) => Verdict::Holds,
        _ => Verdict::Silent,
    }
}

pub(super) fn new_is_not_missing(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Surveys { broker, partition, is_missing, is_new: true }) =
        *seen
    else {
        return Verdict::Silent;
    };
    match is_missing {
        false => Verdict::Holds,
        true => {
            Verdict::Broken(format!("broker {} misses {partition}, which it never had", broker + 1))
        }
    }
}
