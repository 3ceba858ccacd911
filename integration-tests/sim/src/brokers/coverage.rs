//! Events that runs of clusters have to exercise.

use super::accident_plan::AccidentKind;
use super::faults::Kind;
use super::hints::Hint;
use super::invariants::INVARIANTS;
use super::rot::{RULE, RotKind};
use super::scenarios::SCENARIOS;
use super::{absences, repairs, views};
use crate::Coverage;

/// Without these a run of many seeds says little.
const REQUIRED_EVENTS: &[&str] = &[
    "ISR expanded",
    "ISR shrunk",
    "ZooKeeper replaced under running brokers",
    "accident took the last copy of committed records",
    "answer to a member lost",
    "answer to a state call lost",
    "answer to a worker lost",
    "batch refused behind a refused one",
    "broker stopped in good order",
    "broker vouched for another",
    "card died next to another replica in sync",
    "change of roles took time",
    "classic member joined a consumer group",
    "commit of a removed member refused",
    "consumer group was classic",
    "controller elected",
    "controller resigned",
    "damage during a repair",
    "damaged leader offered to hand over",
    "death noticed before the session ended",
    "five batches overlapped",
    "follower asked where an epoch ends",
    "follower waited for its sync",
    "groups loaded",
    "late acknowledgement refused",
    "later segment outlasted an earlier one",
    "log compacted",
    "lone leader registered again before its mark was read",
    "machine switched off",
    "member continued at another coordinator",
    "member died",
    "member left",
    "message waited on a narrow link",
    "operator asked for an unclean election",
    "operator let lost partitions start empty",
    "packet sent again",
    "power cut took records",
    "producer had five requests in flight",
    "queue continued at another coordinator",
    "record outside a transaction refused",
    "repair throttled",
    "repair waited",
    "repair was sent a damaged batch",
    "replaced broker registered again",
    "replaced connection closed",
    "replica repaired",
    "request arrived after its client had reconnected",
    "request for a former run refused",
    "request of a former controller refused",
    "request refused without a lease",
    "request waited for a lease",
    "retention deleted segments",
    "start refused for another broker's disk",
    "start refused for another cluster",
    "successor waited for its vouch",
    "suspected broker objected",
    "transactional producer fenced",
    "transactions loaded",
    "worker died with records",
];

/// Every fault, invariant, event and scenario.
pub fn all() -> Coverage {
    let accidents = AccidentKind::ALL.iter().map(|kind| kind.name());
    let hints = Hint::ALL.iter().map(|hint| hint.name());
    let rots = RotKind::ALL.iter().map(|kind| kind.name());
    Coverage {
        faults: Coverage::names(
            Kind::ALL.iter().map(|kind| kind.name()).chain(accidents).chain(rots).chain(hints),
        ),
        checks: Coverage::names(INVARIANTS.iter().map(|&(name, _)| name).chain([
            RULE,
            views::RULE,
            absences::RULE,
            repairs::RULE,
        ])),
        happened: Coverage::names(REQUIRED_EVENTS.iter().copied()),
        scenarios: Coverage::names(SCENARIOS.iter().map(|scenario| scenario.name)),
        ..Coverage::default()
    }
}
