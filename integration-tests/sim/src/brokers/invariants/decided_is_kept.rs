//! DecidedIsKept: what was committed in a transaction is there, whichever brokers have died since.

use broker_common::names::TopicPartition;

use super::{Facts, RecordState, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Rests { number } = seen else {
        return Verdict::Silent;
    };
    let Some(known) = facts.transactions.get(number) else {
        return Verdict::Silent;
    };
    let Some((true, _)) = known.outcome else {
        return Verdict::Silent;
    };
    let is_lost = |(partition, offset): &&(TopicPartition, i64)| {
        facts.record_state(partition, *offset) != Some(RecordState::Committed)
    };
    match known.acknowledged.iter().find(is_lost) {
        None => Verdict::Holds,
        Some((partition, offset)) => Verdict::Broken(format!(
            "transaction {number} is committed, and its record at {offset} of {partition} is {:?}",
            facts.record_state(partition, *offset)
        )),
    }
}
