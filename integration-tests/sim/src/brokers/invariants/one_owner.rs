//! OneOwner: no two members of a consumer group may rely on the same partition. A member whose session timeout or rebalance
//! timeout may have passed relies on none, until its coordinator confirms it again.

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Owns { client, claim, now }) = seen else {
        return Verdict::Silent;
    };
    if claim.until <= *now || claim.indexes.is_empty() {
        return Verdict::Silent;
    }
    let mut claims = facts.groups.claims.iter();
    let rival = claims.find(|(other, theirs)| {
        *other != client && theirs.until > *now && !theirs.indexes.is_disjoint(&claim.indexes)
    });
    match rival {
        None => Verdict::Holds,
        Some((other, theirs)) => Verdict::Broken(format!(
            "client {client} has {claim:?}, and client {other} has {theirs:?}"
        )),
    }
}
