//! TruncationIsTold: a consumer reads one history, or is notified that its log was truncated (KIP-320).

use super::{Facts, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::ReadsOn { partition, offset, before, now } = seen else {
        return Verdict::Silent;
    };
    match *now == Some(*before) {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "a consumer that has read {before:?} reads on at {offset} of {partition}, behind {now:?}"
        )),
    }
}
