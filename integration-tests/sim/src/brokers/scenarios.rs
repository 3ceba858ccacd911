//! The situations of known bugs, Kafka's and this broker's, many times in each run.

use harness::rng::Rng;

use super::accident_plan::{Accident, AccidentKind, Habit, Outage};
use super::faults::{Fault, Kind, Planned};
use super::hints::Hint;
use super::plan::{MIN_SESSION_MS, MS, Plan, SECOND};

/// A topic that allows leaders outside the ISR.
pub const UNCLEAN: &str = "unclean";

pub struct Scenario {
    pub name: &'static str,
    /// the issues and proposals that it is about, or a name for a bug of this broker's
    pub issues: &'static [&'static str],
    prepare: fn(&mut Plan, &mut Rng),
}

pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "leaders change quickly",
        issues: &["KIP-101", "KIP-279", "KAFKA-13141"],
        prepare: |plan, rng| {
            often(
                plan,
                rng,
                &[Kind::Kill, Kind::Balance, Kind::KillNextLeader, Kind::OneWay],
                SECOND,
            );
        },
    },
    Scenario {
        name: "leaders change quickly, and followers ask for the ends of epochs",
        issues: &["KIP-279", "KAFKA-6361"],
        prepare: |plan, rng| {
            plan.asks_epochs = true;
            often(plan, rng, &[Kind::Kill, Kind::Balance, Kind::KillNextLeader], SECOND);
        },
    },
    Scenario {
        name: "cards rot while leaders move and machines fail",
        issues: &["rotting-cards"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_rot(SECOND / 2);
            often(plan, rng, &[Kind::Kill, Kind::Stop, Kind::PowerCut, Kind::Balance], 2 * SECOND);
        },
    },
    Scenario {
        name: "replicas compact at different times while leaders move",
        issues: &["compaction"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_compaction();
            often(plan, rng, &[Kind::Stop, Kind::Balance], 4 * SECOND);
        },
    },
    Scenario {
        name: "compacted logs rot",
        issues: &["rotting-tables"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_compaction().with_rot(SECOND);
            often(plan, rng, &[Kind::Stop, Kind::Balance], 4 * SECOND);
        },
    },
    Scenario {
        name: "a machine is away while the others compact",
        issues: &["long-absence"],
        prepare: |plan, _| *plan = plan.clone().with_compaction().with_long_absence(),
    },
    Scenario {
        name: "a second broker stops just before an absent one returns",
        issues: &["absence-and-election"],
        prepare: |plan, _| {
            *plan = plan.clone().with_compaction().with_long_absence().with_stop_before_return();
        },
    },
    Scenario {
        name: "the cleaner meets damaged indexes of aborted transactions",
        issues: &["wrong-aborts"],
        prepare: |plan, _| {
            *plan = plan.clone().with_transactions().with_compaction();
            *plan = plan.clone().with_wrong_hints(&[Hint::TxnIndex], SECOND);
        },
    },
    Scenario {
        name: "indexes, snapshots, checkpoints and attributes are damaged",
        issues: &["wrong-hints"],
        prepare: |plan, rng| {
            if rng.chance(50) {
                *plan = plan.clone().with_compaction();
            }
            *plan = plan.clone().with_wrong_hints(Hint::ALL, SECOND);
        },
    },
    Scenario {
        name: "requests arrive after their producer has reconnected",
        issues: &["KAFKA-17754", "KAFKA-15591"],
        prepare: |plan, rng| {
            *plan = Plan { late_percent: 15, ..plan.clone().with_transactions().with_pipelining() };
            often(plan, rng, &[Kind::Stop, Kind::Balance], 4 * SECOND);
        },
    },
    Scenario {
        name: "leaders change while producers have five requests in flight",
        issues: &["five-in-flight"],
        prepare: |plan, rng| {
            *plan = Plan { delay: 20 * MS, late_percent: 2, ..plan.clone().with_pipelining() };
            // A start knows only the last batch of a producer before the newest segment.
            plan.limits.segment_bytes = 512;
            move_leaders(plan, rng);
        },
    },
    Scenario {
        name: "the cluster is stopped, and one machine may not return",
        issues: &["cluster-stop"],
        prepare: |plan, _| *plan = plan.clone().with_cluster_stop(),
    },
    Scenario {
        name: "a machine starts late, or ZooKeeper is away after a clean stop",
        issues: &["ordinary-day"],
        prepare: |plan, _| *plan = plan.clone().with_ordinary_day(),
    },
    Scenario {
        name: "the last replica in sync keeps only its clients, and an eligible one takes over",
        issues: &["lone-leader"],
        prepare: |plan, _| *plan = plan.clone().with_isolated_last_broker(),
    },
    Scenario {
        name: "a controller that was away goes on",
        issues: &["KAFKA-6082", "KAFKA-3083"],
        prepare: |plan, rng| {
            // with a short lease it is replaced while its session lives
            plan.lease_ms = *rng.pick(&[0, 1000, 1000]);
            often(
                plan,
                rng,
                &[Kind::PauseController, Kind::CutFromZooKeeper, Kind::MuteController, Kind::Kill],
                2 * SECOND,
            );
        },
    },
    Scenario {
        name: "brokers bounce",
        issues: &["KAFKA-7235", "KAFKA-14140", "KAFKA-5600"],
        prepare: |plan, rng| {
            plan.delay = 20 * MS;
            often(plan, rng, &[Kind::Stop, Kind::Kill, Kind::SlowNet], SECOND);
        },
    },
    Scenario {
        name: "followers fall behind",
        issues: &["KAFKA-9491", "KIP-497"],
        prepare: |plan, rng| {
            plan.max_lag_ms = 500;
            often(plan, rng, &[Kind::OneWay, Kind::Pause, Kind::CutOff], SECOND);
        },
    },
    Scenario {
        name: "who lives leads",
        issues: &["KIP-320", "KAFKA-7747"],
        prepare: |plan, rng| {
            plan.topic = UNCLEAN;
            plan.transactional = 0;
            plan.max_lag_ms = 500;
            plan.limits.min_insync_replicas = 1;
            plan.session_ms = Some(MIN_SESSION_MS);
            cut_last_replica(plan, rng, &[Kind::CutOff, Kind::Unplug], 9 * SECOND);
            often(plan, rng, &[Kind::Kill, Kind::CutOff, Kind::Kill], 3 * SECOND);
        },
    },
    Scenario {
        name: "the power fails",
        issues: &["KIP-966", "KAFKA-16541"],
        prepare: |plan, rng| {
            plan.flushes = rng.chance(25);
            let kinds =
                [Kind::PowerCut, Kind::Blackout, Kind::Balance, Kind::CutFromZooKeeper, Kind::Kill];
            often(plan, rng, &kinds, 2 * SECOND);
        },
    },
    Scenario {
        name: "all machines lose power while their brokers sync",
        issues: &["durable-acks"],
        prepare: |plan, _| *plan = plan.clone().with_power_cuts(),
    },
    Scenario {
        name: "all machines lose power while their brokers sync, and one card dies",
        issues: &["dead-card"],
        prepare: |plan, _| *plan = plan.clone().with_dead_card(),
    },
    Scenario {
        name: "transactions, while brokers die",
        issues: &["KIP-98", "KIP-890", "KIP-664"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_transactions();
            // with a short lease a short cut moves the coordinator
            plan.lease_ms = *rng.pick(&[0, 1000, 1000]);
            let kinds = [Kind::Kill, Kind::Balance, Kind::PowerCut, Kind::Stop, Kind::CutOff];
            often(plan, rng, &kinds, 2 * SECOND);
        },
    },
    Scenario {
        name: "a broker keeps its clients and ZooKeeper, and loses its peers",
        issues: &["cut-from-peers"],
        prepare: |plan, rng| {
            plan.lease_ms = *rng.pick(&[0, 1000, 3000]);
            in_turn(plan, rng, &[Kind::CutFromPeers], 7 * SECOND);
        },
    },
    Scenario {
        name: "a broker keeps its clients, and loses its session",
        issues: &["replaced-leader", "two-coordinators"],
        prepare: |plan, rng| {
            plan.commits = rng.chance(50);
            in_turn(plan, rng, &[Kind::CutOff], 10 * SECOND);
            // ZooKeeper is back before the peers
            let cuts = plan.faults.clone();
            precede(plan, &cuts, 0, |node| aimed(Kind::CutFromPeers, node, 13 * SECOND, rng));
        },
    },
    Scenario {
        name: "a broker keeps its clients and its peers, and loses its session",
        issues: &["vouched-leader"],
        prepare: |plan, rng| in_turn(plan, rng, &[Kind::LoseSession], 4 * SECOND),
    },
    Scenario {
        name: "the last replica in sync loses its peers",
        issues: &["unclean-beside-live-leader"],
        prepare: |plan, rng| {
            plan.topic = UNCLEAN;
            plan.transactional = 0;
            plan.max_lag_ms = 500;
            plan.limits.min_insync_replicas = 1;
            plan.lease_ms = *rng.pick(&[0, 1000]);
            cut_last_replica(plan, rng, &[Kind::CutFromPeers, Kind::CutOff], 3500 * MS);
        },
    },
    Scenario {
        name: "the only replica loses its peers",
        issues: &["only-replica"],
        prepare: |plan, rng| {
            plan.replicas = 1;
            plan.lease_ms = *rng.pick(&[0, 1000]);
            let kinds = [Kind::CutFromPeers, Kind::CutOff, Kind::Reject];
            in_turn(plan, rng, &kinds, 3 * SECOND);
        },
    },
    Scenario {
        name: "a replaced leader registers again before the controller has read its mark",
        issues: &["unread-mark"],
        prepare: |plan, rng| {
            (plan.replicas, plan.lease_ms, plan.returns_at_mark) = (2, 1000, true);
            // The leader is alone in its ISR when it is cut off.
            for (at, kind, node) in [(4 * SECOND, Kind::Kill, 1), (8 * SECOND, Kind::CutOff, 0)] {
                plan.faults.push(Planned { at, fault: aimed(kind, node, 10 * SECOND, rng) });
            }
        },
    },
    Scenario {
        name: "a broker with default settings loses ZooKeeper",
        issues: &["short-session"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_default_session();
            let kinds = [Kind::CutFromZooKeeper, Kind::LoseSession];
            in_turn(plan, rng, &kinds, 11 * SECOND);
        },
    },
    Scenario {
        name: "packets are lost",
        issues: &["packet-loss"],
        prepare: |plan, rng| {
            plan.lease_ms = *rng.pick(&[0, 1000, 3000]);
            often(plan, rng, &[Kind::PacketLoss], 3 * SECOND);
        },
    },
    Scenario {
        name: "brokers restart with each other's address",
        issues: &["swapped-addresses"],
        prepare: |plan, rng| {
            let kinds = [Kind::SwapAddresses, Kind::SwapAddresses, Kind::Reassign, Kind::Balance];
            often(plan, rng, &kinds, 4 * SECOND);
        },
    },
    Scenario {
        name: "brokers adopt their logs under a late topic id",
        issues: &["late-topic-id"],
        prepare: |plan, rng| {
            plan.loses_topic_ids = true;
            often(plan, rng, &[Kind::Stop, Kind::Kill, Kind::Balance], 2 * SECOND);
        },
    },
    Scenario {
        name: "firewalls reject",
        issues: &["firewall"],
        prepare: |plan, rng| {
            let kinds = [Kind::Reject, Kind::Reject, Kind::CutFromZooKeeper, Kind::Pause];
            often(plan, rng, &kinds, SECOND);
        },
    },
    Scenario {
        name: "syncs are slow and links are narrow, while brokers end",
        issues: &["slow-machines"],
        prepare: |plan, _| *plan = plan.clone().with_slow_hardware(),
    },
    Scenario {
        name: "one disk of three is full",
        issues: &["full-disk"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_retention();
            // the default: a full follower must not wait for it
            plan.max_lag_ms = 30_000;
            in_turn(plan, rng, &[Kind::FillDisk], 11 * SECOND);
        },
    },
    Scenario {
        name: "disks fill, while followers fall behind",
        issues: &["full-leader"],
        prepare: |plan, rng| {
            plan.max_lag_ms = 3000;
            in_turn(plan, rng, &[Kind::FillDisk], 3 * SECOND);
            let fills = plan.faults.clone();
            precede(plan, &fills, 300 * MS, |node| {
                aimed(Kind::CutFromPeers, node, 2 * SECOND, rng)
            });
            let kinds = [Kind::FillDisk, Kind::CutFromZooKeeper, Kind::SlowNet, Kind::Kill];
            often(plan, rng, &kinds, 4 * SECOND);
        },
    },
    Scenario {
        name: "every limit has its smallest value",
        issues: &["smallest-limits"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_small_limits(rng, 100);
            often(plan, rng, Kind::ALL, 3 * SECOND);
        },
    },
    Scenario {
        name: "a consumer group, while its coordinator moves",
        issues: &["KIP-848"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_consumer_group();
            (plan.producers, plan.members, plan.transactional) = (0, 0, 0);
            move_leaders(plan, rng);
        },
    },
    Scenario {
        name: "a share group, while its leaders and its coordinator move",
        issues: &["KIP-932"],
        prepare: |plan, rng| {
            *plan = plan.clone().with_share_group();
            plan.members = 0;
            move_leaders(plan, rng);
        },
    },
    Scenario {
        name: "the last replica in sync starts twice without its disk",
        issues: &["absent-disk"],
        prepare: |plan, rng| {
            let accident = have_accident(plan, rng, AccidentKind::AbsentForTwoStarts);
            plan.leave_alone(&accident, 2 * SECOND, rng);
        },
    },
    Scenario {
        name: "the last replica in sync starts without its disk, and the operator lets it start empty",
        issues: &["wrong-remedy"],
        prepare: |plan, rng| {
            let accident = have_accident(plan, rng, AccidentKind::AbsentForOneStart);
            plan.leave_alone(&accident, 2 * SECOND, rng);
            plan.habit = Habit::StartsEmpty;
        },
    },
    Scenario {
        name: "the last replica in sync loses a folder, and is restarted",
        issues: &["lost-folder"],
        prepare: |plan, rng| {
            let accident = have_accident(plan, rng, AccidentKind::LostFolder);
            plan.leave_alone(&accident, 4 * SECOND, rng);
            let fault = aimed(Kind::Kill, accident.node as u64, 100 * MS, rng);
            plan.faults.push(Planned { at: accident.at + 2500 * MS, fault });
        },
    },
    Scenario {
        name: "the last replica in sync gets an older card",
        issues: &["older-disk"],
        prepare: |plan, rng| {
            let accident = have_accident(plan, rng, AccidentKind::OlderDiskOfStop);
            plan.leave_alone(&accident, 4 * SECOND, rng);
        },
    },
    Scenario {
        name: "all machines lose power, and one gets a new card",
        issues: &["new-card"],
        prepare: |plan, rng| {
            have_accident(plan, rng, AccidentKind::EmptyDisk);
            plan.accidents[0].outage = Outage::Blackout;
        },
    },
    Scenario {
        name: "ZooKeeper is restored, and a replica that was behind starts first",
        issues: &["older-zookeeper"],
        prepare: |plan, rng| {
            let Accident { at, node, .. } = have_accident(plan, rng, AccidentKind::OlderZooKeeper);
            // the other machines start 1.5 s later
            plan.accidents[0].pick = 0x2EE0_2EE0_2EE0_0000 & !(0xffff << (16 + 16 * node));
            for (at, lasts) in [(5 * SECOND, 100 * MS), (at - 3 * SECOND, 4 * SECOND)] {
                plan.faults.push(Planned { at, fault: aimed(Kind::Kill, node as u64, lasts, rng) });
            }
        },
    },
    Scenario {
        name: "ZooKeeper is empty, and the operator removes meta.properties",
        issues: &["empty-zookeeper"],
        prepare: |plan, rng| {
            have_accident(plan, rng, AccidentKind::NewCluster);
        },
    },
    Scenario {
        name: "a clock is a year ahead",
        issues: &["clock-ahead"],
        prepare: |plan, rng| {
            have_accident(plan, rng, AccidentKind::ClockAhead);
        },
    },
    Scenario {
        name: "a broker starts while the settings of a topic cannot be read",
        issues: &["unreadable-settings"],
        prepare: |plan, rng| {
            have_accident(plan, rng, AccidentKind::UnreadableSettings);
        },
    },
    Scenario {
        name: "a broker gets a replica while it is away",
        issues: &["new-replica"],
        prepare: |plan, rng| {
            have_accident(plan, rng, AccidentKind::ReplicaWhileAway);
        },
    },
];

impl Scenario {
    pub fn find(name: &str) -> Option<&'static Self> {
        let mut all = SCENARIOS.iter();
        all.find(|scenario| scenario.name == name || scenario.issues.contains(&name))
    }

    pub fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::calm(seed);
        let mut rng = Rng::new(seed ^ 0x5CE9E);
        (self.prepare)(&mut plan, &mut rng);
        plan
    }
}

/// Replaces the plan by a small one with this accident, for which one broker of three is killed.
fn have_accident(plan: &mut Plan, rng: &mut Rng, kind: AccidentKind) -> Accident {
    *plan = Plan {
        replicas: 3,
        flushes: false,
        max_lag_ms: 1000,
        delay: 2 * MS,
        retention_ms: Some(3_600_000),
        ..Plan::small(plan.seed)
    };
    (plan.limits.min_insync_replicas, plan.limits.segment_bytes) = (1, 1024);
    let accident = Accident {
        pick: rng.next_u64(),
        ..Accident::new(kind, 11 * SECOND, rng.below(3), Outage::Kill)
    };
    plan.add_accident(accident);
    accident
}

/// Adds faults that move leaders and coordinators, some of them while the former one still runs.
fn move_leaders(plan: &mut Plan, rng: &mut Rng) {
    plan.lease_ms = *rng.pick(&[0, 1000, 1000]);
    let kinds = [
        Kind::Kill,
        Kind::Kill,
        Kind::Stop,
        Kind::Balance,
        Kind::Balance,
        Kind::CutOff,
        Kind::Pause,
        Kind::OneWay,
        Kind::PowerCut,
        Kind::Reset,
    ];
    often(plan, rng, &kinds, 2 * SECOND);
}

/// Adds one of these faults for one broker after the other, with time to recover between them.
fn in_turn(plan: &mut Plan, rng: &mut Rng, kinds: &[Kind], lasts: u64) {
    let (mut at, mut node) = (4 * SECOND + rng.next_u64() % SECOND, plan.seed);
    while at < plan.heal_at {
        let kind = *rng.pick(kinds);
        let fault = aimed(kind, node, lasts, rng);
        plan.faults.push(Planned { at, fault });
        (at, node) = (at + lasts + 3 * SECOND, node + 1);
    }
}

/// As [`in_turn`], after the other brokers were killed. They come back during the fault.
fn cut_last_replica(plan: &mut Plan, rng: &mut Rng, kinds: &[Kind], lasts: u64) {
    in_turn(plan, rng, kinds, lasts);
    let cuts = plan.faults.clone();
    for other in 1..3 {
        precede(plan, &cuts, 1500 * MS, |node| aimed(Kind::Kill, node + other, 1600 * MS, rng));
    }
}

/// A fault of one of three brokers. A process that it kills stays away for as long as the fault lasts.
pub(super) fn aimed(kind: Kind, node: u64, lasts: u64, rng: &mut Rng) -> Fault {
    let pick = rng.next_u64() >> 1 | u64::from(kind == Kind::Kill) << 40 | 4;
    let pick = pick - pick % 3 + node % 3;
    Fault { kind, pick, lasts }
}

/// Adds a fault `before` each of `faults`. `make` gets the broker of that one.
fn precede(plan: &mut Plan, faults: &[Planned], before: u64, mut make: impl FnMut(u64) -> Fault) {
    for planned in faults {
        let (at, fault) = (planned.at - before, make(planned.fault.pick % 3));
        plan.faults.push(Planned { at, fault });
    }
}

/// Adds these faults repeatedly, at most `gap` apart.
fn often(plan: &mut Plan, rng: &mut Rng, kinds: &[Kind], gap: u64) {
    let mut at = 3 * SECOND;
    while at < plan.heal_at {
        let kind = *rng.pick(kinds);
        plan.add(at, kind, rng);
        at += gap / 4 + rng.next_u64() % gap;
    }
}
