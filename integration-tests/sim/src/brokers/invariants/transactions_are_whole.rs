//! TransactionsAreWhole: a transaction is committed in all its partitions or in none, as reported to its producer, and ends
//! with its own records alone (KIP-98, KIP-890).

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let word = |commit| if commit { "committed" } else { "aborted" };
    match seen {
        Seen::Ends { partition, producer, offset, commit } => {
            let place = ((*partition).clone(), *producer);
            let Some(open) = facts.open.get(&place) else {
                return Verdict::Silent;
            };
            if open.numbers.len() > 1 {
                return Verdict::Broken(format!(
                    "transactions {:?} end together at {offset} of {partition}",
                    open.numbers
                ));
            }
            let number = open.numbers.first();
            let Some((number, known)) =
                number.and_then(|number| Some((number, facts.transactions.get(number)?)))
            else {
                return Verdict::Holds;
            };
            let outcome = known.outcome.map(|(commit, _)| commit);
            match known.ends.values().copied().chain(outcome).find(|end| end != commit) {
                None => Verdict::Holds,
                Some(other) => Verdict::Broken(format!(
                    "transaction {number} is {} at {offset} of {partition}, and is {}",
                    word(*commit),
                    word(other)
                )),
            }
        }
        Seen::Decided { number, commit, .. } => {
            let known = facts.transactions.get(number);
            let ends = known.into_iter().flat_map(|known| &known.ends);
            match ends.into_iter().find(|(_, end)| *end != commit) {
                None => Verdict::Holds,
                Some((partition, end)) => Verdict::Broken(format!(
                    "a producer is told that transaction {number} is {}, and it is {} in {partition}",
                    word(*commit),
                    word(*end)
                )),
            }
        }
        _ => Verdict::Silent,
    }
}
