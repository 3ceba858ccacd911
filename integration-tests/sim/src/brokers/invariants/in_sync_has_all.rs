//! InSyncHasAll: each replica in the ISR has all that is committed, since any of them may lead next.

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::InSync { broker, partition, offset, committed, there } = seen else {
        return Verdict::Silent;
    };
    match *there == Some(*committed) {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} is in sync and has {there:?} at {offset} of {partition}, where {committed:?} is committed",
            broker + 1
        )),
    }
}
