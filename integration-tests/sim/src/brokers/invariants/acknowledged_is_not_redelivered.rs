//! AcknowledgedIsNotRedelivered: once a leader has confirmed the accept or reject of a record, no leader delivers it again.
//! The time of the acquisition counts: the coordinator's answer to a former leader can arrive late.

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Delivers { index, offsets, acquired_at }) = seen else {
        return Verdict::Silent;
    };
    let repeated = offsets.iter().find_map(|offset| {
        let confirmed_at = facts.groups.deliveries(*index, *offset).confirmed_at?;
        (confirmed_at <= *acquired_at).then_some((offset, confirmed_at))
    });
    match repeated {
        None => Verdict::Holds,
        Some((offset, confirmed_at)) => Verdict::Broken(format!(
            "offset {offset} of partition {index} was acknowledged at {confirmed_at} us, and acquired at {acquired_at} us"
        )),
    }
}
