//! SurvivorsStay: a new leader has every committed record that the log on any replica's disk still has. The functions below
//! are the only exceptions, and `CopyIsKept` holds for them too.

use super::{AccidentEvent, AccidentFacts, Facts, Record, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Elected {
        broker,
        partition,
        survivor,
        holders,
        replicas,
        now,
        ..
    }) = *seen
    else {
        return Verdict::Silent;
    };
    let Some(record) = survivor else {
        return Verdict::Holds;
    };
    let facts = &facts.accidents;
    let is_excused = is_operators_choice(facts)
        || facts.is_misled(broker, partition)
        || has_later_epoch(facts, record, broker, holders)
        || is_unsynced_and_away(facts, record, holders, replicas, now);
    match is_excused {
        true => Verdict::Silent,
        false => Verdict::Broken(format!(
            "broker {} leads {partition} without the committed record at {}, which the brokers {:?} have",
            broker + 1,
            record.1,
            holders.iter().map(|holder| holder + 1).collect::<Vec<_>>()
        )),
    }
}

/// The operator has chosen a leader over the records.
fn is_operators_choice(facts: &AccidentFacts) -> bool {
    facts.has_wrong_remedy || facts.has_unclean_election
}

/// The members of the last ISR have lost the record, so no log shows its commit. The leader's log ends in a later epoch than
/// each log that has it.
fn has_later_epoch(
    facts: &AccidentFacts,
    record: &Record,
    leader: usize,
    holders: &[usize],
) -> bool {
    let (partition, offset, _) = record;
    let Some(election) = facts.elections.get(partition) else {
        return false;
    };
    let is_outranked = |holder: &usize| {
        let logs = election.reported.get(holder).zip(election.reported.get(&leader));
        !election.members.contains(holder)
            && logs.is_some_and(|(held, leading)| held.end > *offset && held.epoch < leading.epoch)
    };
    holders.iter().all(is_outranked)
}

/// A power cut has taken the record from replicas, and no broker that has it has reported that. The partition does not wait
/// for ever: it continues if most replicas have lost the record, and else after a session timeout at the earliest.
fn is_unsynced_and_away(
    facts: &AccidentFacts,
    record: &Record,
    holders: &[usize],
    replicas: usize,
    now: u64,
) -> bool {
    let (partition, offset, _) = record;
    let Some(election) = facts.elections.get(partition) else {
        return false;
    };
    let has_reported = |holder| election.reported.get(holder).is_some_and(|log| log.end > *offset);
    let torn = facts.torn.get(record).copied().unwrap_or(0);
    let has_waited = now >= election.since + facts.session_timeout;
    !holders.iter().any(has_reported) && (2 * torn > replicas || torn > 0 && has_waited)
}
