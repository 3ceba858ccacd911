//! Events that runs of ensembles have to exercise.

use super::accidents::{IN_PAIR, IN_POWER_CUT, LOST_DATA, Mishap, REFUSED};
use super::copies::{FORKED, FOUND_ASIDE, RULES};
use super::faults::Kind;
use super::history::PROPERTIES;
use super::invariants::INVARIANTS;
use super::liveness::SERVES_SOON;
use super::scenarios::SCENARIOS;
use crate::Coverage;
use crate::disk::DEEDS;

/// Every fault, deed of a disk, invariant, event and scenario.
pub fn all() -> Coverage {
    let invariants = INVARIANTS.iter().map(|&(name, _)| name);
    let checks = invariants.chain(PROPERTIES.iter().chain(RULES).copied()).chain([SERVES_SOON]);
    let mishaps = Mishap::ALL.iter().map(|mishap| mishap.name());
    Coverage {
        faults: Coverage::names(Kind::ALL.iter().map(|kind| kind.name()).chain(mishaps)),
        deeds: Coverage::names(DEEDS.iter().copied()),
        checks: Coverage::names(checks),
        happened: Coverage::names(REQUIRED_EVENTS.iter().copied()),
        scenarios: Coverage::names(SCENARIOS.iter().map(|scenario| scenario.name)),
        ..Coverage::default()
    }
}

/// Events that must have happened in a run of many seeds.
pub const REQUIRED_EVENTS: &[&str] = &[
    "leader elected",
    "learner synchronised by DIFF",
    "learner synchronised by SNAP",
    "learner synchronised by TRUNC",
    "sync read from the log on disk",
    "role abandoned",
    "database read back",
    "session expired",
    "session moved to another server",
    "observer served",
    "links reordered",
    "server refused to start",
    "damaged server refilled",
    "files purged",
    "trigger",
    "started after a failed sync",
    "check outside a multi",
    "member joined",
    "member left",
    "member changed its role",
    "member changed its address",
    "leader reconfigured away",
    "reconfiguration refused",
    "all members given anew",
    "weights changed",
    "leader of groups elected",
    "observer cut off",
    "local session made",
    "local session upgraded",
    "read-only client served",
    "write refused by a read-only server",
    "snapshot restored",
    "restore given up",
    "history replaced by a restored snapshot",
    "container removed",
    "node with a TTL removed",
    "write over its quota",
    "session closed without a list of paths",
    "zxids of an epoch used up",
    "observer served by a follower",
    "watch given up",
    "write of another version refused",
    "stranger at a quorum port",
    "leader without its port",
    "leader cut off with learners",
    "retransmission lost",
    "log waited for room",
    "request waited in a paused connection",
    IN_PAIR,
    IN_POWER_CUT,
    REFUSED,
    LOST_DATA,
    FORKED,
    FOUND_ASIDE,
];
