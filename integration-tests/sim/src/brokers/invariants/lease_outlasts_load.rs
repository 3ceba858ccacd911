//! LeaseOutlastsLoad: on slow machines that all reach each other, a lease may delay a request, but refuses none. Other
//! brokers may be killed or stopped meanwhile.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::AskedOnSlowMachines { broker, partition, is_refused } = seen else {
        return Verdict::Silent;
    };
    match is_refused {
        false => Verdict::Holds,
        true => Verdict::Broken(format!(
            "broker {} refuses a request for {partition} because its lease has ended",
            broker + 1
        )),
    }
}
