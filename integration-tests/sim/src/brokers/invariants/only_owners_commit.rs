//! OnlyOwnersCommit: a member that has stalled and lost a partition cannot overwrite the commit of the next owner.

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Committed { index, offset, done_before }) = seen else {
        return Verdict::Silent;
    };
    match offset >= done_before {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "a member commits {offset} for partition {index}, after another has committed {done_before}"
        )),
    }
}
