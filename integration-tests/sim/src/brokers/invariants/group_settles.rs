//! GroupSettles: after the faults have ended, each partition has an owner in the consumer group.

use super::{Facts, GroupEvent, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Settled { partitions, now }) = seen else {
        return Verdict::Silent;
    };
    let claims = &facts.groups.claims;
    let is_owned = |index: &i32| {
        let mut all = claims.values();
        all.any(|claim| claim.until > *now && claim.indexes.contains(index))
    };
    match (0..*partitions).find(|index| !is_owned(index)) {
        None => Verdict::Holds,
        Some(index) => Verdict::Broken(format!("partition {index} has no owner: {claims:?}")),
    }
}
