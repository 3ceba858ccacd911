//! Situations in which a server is replaced, or loses its leader, and keeps its clients.

use crate::rng::Rng;

use super::faults::{Fault, Kind, Planned};
use super::plan::{Plan, SECOND};
use super::scenarios::Scenario;

/// Two faults that last longer than `syncLimit` and than any session, with time to heal between them.
fn twice(plan: &mut Plan, rng: &mut Rng, kind: Kind) {
    *plan = Plan::calm(plan.seed);
    plan.hold_locks(rng);
    plan.has_single_faults = true;
    for start in [3 * SECOND, 24 * SECOND] {
        let at = start + rng.next_u64() % (2 * SECOND);
        let (pick, lasts) = (rng.next_u64(), 15 * SECOND);
        let fault = Fault { kind, pick, lasts };
        plan.faults.push(Planned { at, fault });
    }
}

pub(super) const LEADER_CUT: Scenario = Scenario {
    name: "the leader loses its peers and keeps its clients",
    issues: &[],
    premise: &["role abandoned", "session moved to another server"],
    build: |plan, rng| {
        twice(plan, rng, Kind::LeaderCut);
        plan.keeps_sessions = true;
    },
};

pub(super) const APACHE_LEADER_CUT: Scenario = Scenario {
    name: "Apache's leader loses its peers and keeps its clients",
    issues: &[],
    premise: &["Apache's leader elected", "role abandoned"],
    build: |plan, rng| {
        twice(plan, rng, Kind::LeaderCut);
        plan.keeps_sessions = true;
        // The highest id wins the first election.
        (plan.apache, plan.without_detection) = (Some(2), vec![2]);
    },
};

pub(super) const LEADER_SIDE_CUT: Scenario = Scenario {
    name: "a follower and observers stay with the former leader",
    issues: &[],
    premise: &["leader cut off with learners"],
    build: |plan, rng| {
        twice(plan, rng, Kind::LeaderSideCut);
        (plan.voters, plan.observers) = (5, 2);
        plan.observer_masters = rng.chance(50);
        plan.holders = 8;
    },
};

pub(super) const LEARNERS_CUT: Scenario = Scenario {
    name: "learners lose their leader and keep their clients",
    issues: &[],
    premise: &["role abandoned", "observer cut off"],
    build: |plan, rng| {
        twice(plan, rng, Kind::LearnersCut);
        plan.observers = 1;
        plan.observer_masters = rng.chance(50);
    },
};

pub(super) const LEADER_PAUSE: Scenario = Scenario {
    name: "the leader is paused and continues",
    issues: &[],
    premise: &["role abandoned"],
    build: |plan, rng| {
        twice(plan, rng, Kind::LeaderPause);
        for planned in &mut plan.faults {
            planned.fault.lasts = SECOND + rng.next_u64() % (14 * SECOND);
        }
    },
};

pub(super) const DARK_LEADER: Scenario = Scenario {
    name: "the leader's machine goes dark under its clients",
    issues: &[],
    premise: &["role abandoned", "session moved to another server"],
    build: |plan, rng| twice(plan, rng, Kind::DarkLeader),
};

pub(super) const PACKET_LOSS: Scenario = Scenario {
    name: "packets are lost",
    issues: &[],
    premise: &["retransmission lost"],
    build: |plan, rng| twice(plan, rng, Kind::PacketLoss),
};
