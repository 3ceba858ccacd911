//! CommitsAreKept: a group gets back its last committed offset from any coordinator (KAFKA-5600, KAFKA-8069).

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Offset {
        offset,
        done_before,
    } = seen
    else {
        return Verdict::Silent;
    };
    let (done, sent) = (*done_before, facts.offset.1);
    let fetched = offset.unwrap_or(0);
    match (done..=sent).contains(&fetched) {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "a group has committed {done}, was about to commit {sent}, and is told {offset:?}"
        )),
    }
}
