//! StableMovesOn: no transaction holds consumers up for long, whichever process has died (KIP-664, KIP-890).

use super::{Facts, Seen, Verdict};
use crate::brokers::plan::SECOND;

/// The transaction's timeout, and what ending it takes.
const MAX_TXN_TIME: u64 = 6 * SECOND;

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Stable { partition, last_stable, now } = seen else {
        return Verdict::Silent;
    };
    let first = facts.first_open(partition);
    if let Some((offset, open)) = first.filter(|(_, open)| now - open.since > MAX_TXN_TIME) {
        return Verdict::Broken(format!(
            "transaction {:?} is open at {offset} of {partition} since {} us",
            open.numbers, open.since
        ));
    }
    let committed = facts.committed.get(*partition).map_or(0, Vec::len) as i64;
    let decided = first.map_or(committed, |(offset, _)| offset);
    match *last_stable >= decided {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "consumers of committed records get to {last_stable} of {partition}, and all is decided to {decided}"
        )),
    }
}
