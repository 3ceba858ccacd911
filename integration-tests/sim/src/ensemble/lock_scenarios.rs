//! Situations in which a server is replaced, or loses its leader, and keeps its clients.

use harness::rng::Rng;

use super::faults::{Fault, Kind, Planned};
use super::plan::{MS, Plan, SECOND};
use super::scenarios::Scenario;

fn add(plan: &mut Plan, rng: &mut Rng, at: u64, kind: Kind, lasts: u64) {
    let pick = rng.next_u64();
    let fault = Fault { kind, pick, lasts };
    plan.faults.push(Planned { at, fault });
}

/// Two faults that last longer than `syncLimit` and than any session, with time to heal between them.
fn twice(plan: &mut Plan, rng: &mut Rng, kind: Kind) {
    *plan = Plan::calm(plan.seed);
    plan.hold_locks(rng);
    plan.has_single_faults = true;
    for start in [3 * SECOND, 24 * SECOND] {
        let at = start + rng.next_u64() % (2 * SECOND);
        add(plan, rng, at, kind, 15 * SECOND);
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

/// Cuts off a leader with `failureDetectionMs=0`. It keeps its role for 8 s after its followers have elected another.
fn two_leaders(plan: &mut Plan, rng: &mut Rng, voters: usize, kind: Kind) {
    *plan = Plan::calm(plan.seed);
    (plan.voters, plan.sync_limit) = (voters, 20);
    plan.without_detection = vec![voters - 1];
    plan.think_us = 200 * MS;
    add(plan, rng, 3 * SECOND, kind, 15 * SECOND);
}

pub(super) const TWO_LEADERS: Scenario = Scenario {
    name: "a replaced leader keeps its role and its learners",
    issues: &[],
    premise: &["leader cut off with learners"],
    build: |plan, rng| {
        two_leaders(plan, rng, 5, Kind::LeaderSideCut);
        (plan.observers, plan.holders, plan.readers) = (1, 4, 4);
        // A short session ends while the former leader has its role. A long one still has its lease under the next.
        plan.session_ticks = *rng.pick(&[8, 20]);
    },
};

pub(super) const NEW_SESSIONS_MOVE: Scenario = Scenario {
    name: "new sessions move to a replaced leader",
    issues: &[],
    premise: &["role abandoned", "session moved to another server"],
    build: |plan, rng| {
        two_leaders(plan, rng, 3, Kind::LeaderCut);
        (plan.clients, plan.holders) = (1, 7);
        // Clients open their sessions under the next leader, and move before they have seen one of its zxids.
        for _ in 0..16 {
            add(plan, rng, 0, Kind::ClientSilent, 6 * SECOND);
        }
        for n in 0..150 {
            add(plan, rng, 6 * SECOND + n * 20 * MS, Kind::ClientCut, 0);
        }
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

/// Faults after which Apache's servers keep all clients. The servers have the default of `failureDetectionMs`.
fn harmless(plan: &mut Plan, rng: &mut Rng, kind: Kind) {
    twice(plan, rng, kind);
    plan.sync_limit = 10 * SECOND / MS / plan.tick_time_ms;
    plan.observers = rng.below(2);
    plan.voters = *rng.pick(&[3, 5]);
    plan.keeps_leases = true;
    plan.switch_detection_off();
}

pub(super) const OVERLOAD: Scenario = Scenario {
    name: "links are narrow and syncs are slow",
    issues: &[],
    premise: &[],
    build: |plan, rng| harmless(plan, rng, Kind::Overload),
};

pub(super) const AWAITED_LEADER: Scenario = Scenario {
    name: "the followers wait for a dark leader until syncLimit",
    issues: &[],
    premise: &["role abandoned"],
    build: |plan, rng| harmless(plan, rng, Kind::DarkLeader),
};

pub(super) const PAIR_CUT: Scenario = Scenario {
    name: "a learner loses its leader and reaches the other followers",
    issues: &[],
    premise: &["role abandoned"],
    build: |plan, rng| {
        twice(plan, rng, Kind::PairCut);
        plan.switch_detection_off();
    },
};
