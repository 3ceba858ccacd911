//! LeaderHasAll: every leader has all committed records.

use super::{Entry, Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Leads { broker, partition, epoch, end, records, .. } = seen else {
        return Verdict::Silent;
    };
    let is_latest = facts.states.get(*partition).is_some_and(|now| now.leader_epoch == *epoch);
    if !is_latest || partition.topic.as_ref() == UNCLEAN {
        return Verdict::Silent;
    }
    let committed = facts.committed.get(*partition).map_or(&[][..], Vec::as_slice);
    let broker = broker + 1;
    if (committed.len() as i64) > *end {
        return Verdict::Broken(format!(
            "broker {broker} leads {partition} in epoch {epoch} with a log that ends at {end}, and {} records are committed",
            committed.len()
        ));
    }
    let differs = |(offset, entry): &&(i64, Entry)| {
        let known = committed.get(*offset as usize);
        known.is_some_and(|known| known != entry)
    };
    match records.iter().find(differs) {
        None => Verdict::Holds,
        Some((offset, entry)) => Verdict::Broken(format!(
            "broker {broker} leads {partition} in epoch {epoch} with {entry:?} at {offset}, where {:?} is committed",
            committed[*offset as usize]
        )),
    }
}
