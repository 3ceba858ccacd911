//! The promise of `log.flush.before.ack`: a committed record is on the disk of each replica in sync. It survives a power cut of
//! all machines. If two replicas were in sync, it also survives the death of one card.
//!
//! `AcknowledgedIsCommitted` and `ReadIsCommitted` extend that to each record that a producer or a consumer has seen. Committed
//! offsets, the states of transactions and the acknowledgements of share groups are records too. [`Facts::is_durable`] says which
//! accidents end the promise.

use super::{AccidentEvent, Facts, Seen, UNCLEAN, Verdict};

/// CommittedIsOnDisk: judged at each commit, and at each change of an ISR.
pub(super) fn is_on_disk(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::OnDisk { broker, partition, synced_end } = *seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(partition).map_or(0, Vec::len) as i64;
    if !facts.is_durable || &*partition.topic == UNCLEAN || committed == 0 {
        return Verdict::Silent;
    }
    match synced_end >= committed {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} is in sync and has synced {partition} up to {synced_end}, and {committed} records are committed",
            broker + 1
        )),
    }
}

/// CommittedSurvivesCuts: judged by the files of each new leader. It accepts none of the excuses of `SurvivorsStay`. In runs
/// without accidents, `LeaderHasAll` demands the same.
pub(super) fn survives_cuts(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Accident(AccidentEvent::Elected { broker, partition, kept, .. }) = *seen else {
        return Verdict::Silent;
    };
    let committed = facts.committed.get(partition).map_or(0, Vec::len) as i64;
    if !facts.is_durable || committed == 0 {
        return Verdict::Silent;
    }
    match kept >= committed {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} leads {partition} with {kept} of its {committed} committed records",
            broker + 1
        )),
    }
}
