//! The promises that an accident ends. Each exemption names its invariants, and lasts only as long as its cause.
//!
//! Most invariants need none: they judge by the history that the leader continues, and `SurvivorsStay` judges that choice.

use broker_common::names::TopicPartition;

use super::{AccidentEvent, Facts, Seen};
use crate::brokers::accident_facts::is_epoch_jump;
use crate::brokers::groups::OFFSETS;

/// Invariants that expect one ZooKeeper: a broker that still runs acts on sessions and epochs that are given out again.
const OF_ONE_ZOOKEEPER: &[&str] = &[
    "WritesAreFenced",
    "EpochsGrow",
    "LeaderIsInSync",
    "IsrIsAlive",
    "LiveIsNotDead",
    "ReplacedLeaderIsSilent",
    "ReplacedCoordinatorIsSilent",
    "LiveLeaderLosesNothing",
    "LastReplicaKeepsLeading",
];

/// Invariants that expect that an offset and an epoch name one record.
const OF_ONE_HISTORY: &[&str] = &[
    "OneHistory",
    "LeaderHasAll",
    "InSyncHasAll",
    "SameEpochSameRecord",
    "AcknowledgedIsCommitted",
    "ReadIsCommitted",
    "TruncationIsTold",
    "SurvivorsStay",
    "ReplicasAreEqual",
];

/// Invariants that expect that committed records stay, and that an offset is committed once.
const OF_WHOLE_HISTORY: &[&str] =
    &["ClientsContinue", "CommitsAreKept", "LiveLeaderLosesNothing", "ExpiresWhenDue"];

/// Whether an accident explains that `seen` breaks the invariant of this name.
pub fn is_exempt(name: &str, facts: &Facts, seen: &Seen<'_>) -> bool {
    let accidents = &facts.accidents;
    if !accidents.outdated.is_empty() && OF_ONE_ZOOKEEPER.contains(&name) {
        return true;
    }
    let Some(partition) = partition_of(seen).filter(|_| accidents.is_on) else {
        return false;
    };
    let is_forked = accidents.forked.contains(&partition);
    let is_shortened = is_forked || accidents.shortened.contains(&partition);
    if is_forked && OF_ONE_HISTORY.contains(&name)
        || is_shortened && OF_WHOLE_HISTORY.contains(&name)
    {
        return true;
    }
    match (name, seen) {
        // An answer may still be on its way when its records are lost.
        ("AcknowledgedIsCommitted", Seen::Acknowledged { offset, value, .. }) => {
            accidents.was_committed(&partition, *offset, *value)
        }
        ("ReadIsCommitted", Seen::Read { records, .. }) => records
            .iter()
            .all(|(offset, entry)| accidents.was_committed(&partition, *offset, entry.value)),
        // The history that counts is known when the next leader begins. An older ZooKeeper has an older ISR.
        ("InSyncHasAll", _) => {
            accidents.elections.contains_key(&partition)
                || accidents.rewound.contains_key(&partition)
        }
        ("LeaderIsInSync", _) => {
            let before = facts.states.get(&partition);
            accidents.has_unclean_election && before.is_some_and(|before| before.leader < 0)
        }
        // A broker that notices an older ZooKeeper deposes the leader and empties the ISR.
        ("WritesAreFenced" | "LastReplicaKeepsLeading", Seen::Written { state, .. }) => {
            let before = facts.states.get(&partition);
            accidents.is_zookeeper_replaced
                && before.is_some_and(|before| is_epoch_jump(before, state))
        }
        _ => false,
    }
}

fn partition_of(seen: &Seen<'_>) -> Option<TopicPartition> {
    match *seen {
        Seen::Commits { partition, .. }
        | Seen::Leads { partition, .. }
        | Seen::InSync { partition, .. }
        | Seen::Has { partition, .. }
        | Seen::Acknowledged { partition, .. }
        | Seen::Appended { partition, .. }
        | Seen::Read { partition, .. }
        | Seen::ReadsOn { partition, .. }
        | Seen::Diverges { partition }
        | Seen::OutOfOrder { partition, .. }
        | Seen::Written { partition, .. }
        | Seen::Accident(
            AccidentEvent::Elected { partition, .. }
            | AccidentEvent::Expires { partition, .. }
            | AccidentEvent::Holds { partition, .. },
        ) => Some(partition.clone()),
        Seen::Offset { .. } => Some(TopicPartition::new(OFFSETS, 0)),
        _ => None,
    }
}
