//! CommitsAreKept: a group gets back its last committed offset from any coordinator (KAFKA-5600, KAFKA-8069).

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let (offset, done, sent) = match *seen {
        Seen::Offset { offset, done_before } => (offset, done_before, facts.offset.1),
        Seen::Group(GroupEvent::Resumes { index, offset, done_before }) => {
            (offset, done_before, facts.groups.commits(index).prepared)
        }
        _ => return Verdict::Silent,
    };
    let fetched = offset.unwrap_or(0);
    match (done..=sent).contains(&fetched) {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "a group has committed {done}, was about to commit {sent}, and is told {offset:?}"
        )),
    }
}
