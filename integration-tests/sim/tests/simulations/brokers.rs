//! Clusters of brokers in the deterministic world: some seeds of random faults, and that a seed is a run. The many seeds of
//! `scripts/soak.sh`, and the situations of Kafka's known bugs, are run by the program broker-sim.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a test")]

use std::process::Command;

use harness::proc::repo_root;
use harness::rng::seed;
use sim::brokers::{Plan, Scenario, World};
use sim::{Coverage, Failure};

const SEEDS: u64 = 5;
const ACCIDENT_SEEDS: u64 = 10;

fn run(plan: Plan) -> Coverage {
    let flag = if plan.accidents.is_empty() { "" } else { " --accidents" };
    let mut world = World::new(plan);
    if let Err(failure) = world.run() {
        panic!("{failure}\nbroker-sim --first {}{flag} --trace shows it", failure.seed);
    }
    world.coverage
}

#[test]
fn without_faults_there_is_one_controller_and_no_isr_shrinks() {
    let coverage = run(Plan::calm(1));
    assert_eq!(coverage.happened.get("controller elected"), Some(&1));
    assert_eq!(coverage.happened.get("ISR shrunk"), None);
    assert!(coverage.checks["AcknowledgedIsCommitted"] > 100, "{coverage}");
}

#[test]
fn faults_of_all_kinds_break_nothing() {
    let first = seed() % 1_000_000_000;
    println!("TEST_SEED={first}");
    let mut coverage = Coverage::default();
    for seed in first..first + SEEDS {
        coverage.add(&run(Plan::random(seed)));
    }
    println!("{coverage}");
    assert!(coverage.faults.values().sum::<u64>() >= SEEDS);
}

/// Runs the first seeds of a scenario, and requires that these events and checks occur in them.
fn exercise(issue: &str, seeds: u64, events: &[&str], checks: &[&str]) {
    let scenario = Scenario::find(issue).unwrap();
    let mut coverage = Coverage::default();
    for seed in 0..seeds {
        let mut world = World::new(scenario.plan(seed));
        if let Err(failure) = world.run() {
            panic!(
                "{failure}\nbroker-sim --seeds 0 --scenarios 1 --scenario {issue} --first {seed} --trace shows it"
            );
        }
        coverage.add(&world.coverage);
    }
    for event in events {
        assert!(coverage.happened.contains_key(event), "{event}: {coverage}");
    }
    for check in checks {
        assert!(coverage.checks.contains_key(check), "{check}: {coverage}");
    }
}

#[test]
fn key_for_syncs_that_comes_and_goes_breaks_nothing() {
    let scenario = Scenario::find("KIP-966").unwrap();
    let mut coverage = Coverage::default();
    for seed in 0..SEEDS {
        let plan = Plan { flushes: false, adds_key_after_power_cut: true, ..scenario.plan(seed) };
        let mut world = World::new(plan);
        world.run().unwrap_or_else(|failure| panic!("{failure}"));
        coverage.add(&world.coverage);
    }
    assert!(coverage.happened.contains_key("power cut took records"), "{coverage}");
}

/// The checks of records, offsets, transactions and share groups after a power cut.
const DURABILITY_CHECKS: [&str; 6] = [
    "CommittedIsOnDisk",
    "LeaderHasAll",
    "CommitsAreKept",
    "TransactionsAreWhole",
    "DecidedIsKept",
    "AcknowledgedIsNotRedelivered",
];

#[test]
fn cuts_of_all_machines_lose_nothing_that_was_committed() {
    let events = ["power cut took records", "follower waited for its sync"];
    exercise("durable-acks", 2, &events, &DURABILITY_CHECKS);
}

#[test]
fn dead_card_loses_nothing_that_two_replicas_have_committed() {
    let events = ["power cut took records", "card died next to another replica in sync"];
    let checks = [&DURABILITY_CHECKS[..], &["CommittedSurvivesCuts"]].concat();
    exercise("dead-card", 2, &events, &checks);
}

#[test]
fn swapped_addresses_break_nothing() {
    let events = ["connection to another broker dropped", "request for another epoch sent again"];
    exercise("swapped-addresses", 2, &events, &["ObeysOwnOrders"]);
}

#[test]
fn adopted_logs_return_to_the_isr() {
    exercise("late-topic-id", 1, &["log adopted outside the ISR"], &["InSyncHasAll", "Heals"]);
}

#[test]
fn consumer_group_survives_lost_answers_and_moving_coordinators() {
    let events = [
        "answer to a member lost",
        "member continued at another coordinator",
        "classic member joined a consumer group",
    ];
    let checks = ["OneOwner", "OnlyOwnersCommit", "CommitsAreKept", "GroupSettles"];
    exercise("KIP-848", 4, &events, &checks);
}

#[test]
fn share_group_survives_lost_answers_and_moving_coordinators() {
    let events = [
        "answer to a worker lost",
        "answer to a state call lost",
        "queue continued at another coordinator",
    ];
    let checks = ["AcknowledgedIsNotRedelivered", "QueueSkipsNothing", "QueueDrains"];
    exercise("KIP-932", 3, &events, &checks);
}

#[test]
fn rotting_cards_serve_nothing_wrong_and_heal() {
    exercise("rotting-cards", 3, &["replica repaired"], &[sim::brokers::rot::RULE]);
}

#[test]
fn compacted_replicas_match_the_model_after_damage_and_absences() {
    for issue in ["rotting-tables", "long-absence", "wrong-aborts", "wrong-hints"] {
        exercise(issue, 4, &["log compacted"], &[sim::brokers::views::RULE]);
    }
}

#[test]
fn late_requests_tear_no_transaction() {
    exercise("KAFKA-17754", 1, &["replaced connection closed"], &[sim::brokers::views::RULE]);
}

#[test]
fn five_requests_in_flight_lose_double_and_reorder_nothing() {
    let events = ["five batches overlapped"];
    exercise(
        "five-in-flight",
        4,
        &events,
        &["OverlapIsAnnounced", "ClientsContinue", sim::brokers::views::RULE],
    );
}

#[test]
fn majority_serves_after_a_stop_in_any_order() {
    exercise("cluster-stop", 8, &["machine switched off"], &[sim::brokers::absences::RULE]);
}

#[test]
fn ordinary_days_lose_nothing() {
    exercise("ordinary-day", 3, &["machine switched off"], &[sim::brokers::absences::RULE]);
}

#[test]
fn replaced_lone_leader_loses_nothing_that_was_committed() {
    let events = [
        "lone leader served next to its successor",
        "lone coordinator served next to its successor",
    ];
    let checks =
        ["AcknowledgedIsCommitted", "CommitsAreKept", "DecidedIsKept", "TransactionsAreWhole"];
    exercise("lone-leader", 3, &events, &checks);
}

#[test]
fn lone_leader_keeps_leading_if_its_mark_was_not_read() {
    let events = ["lone leader registered again before its mark was read"];
    exercise("unread-mark", 4, &events, &["LastReplicaKeepsLeading"]);
}

#[test]
fn slow_machines_delay_requests_and_refuse_none() {
    let events = ["message waited on a narrow link", "request waited for a lease"];
    exercise("slow-machines", 6, &events, &["LeaseOutlastsLoad", "AcknowledgedIsCommitted"]);
}

#[test]
fn accidents_destroy_no_intact_copy() {
    let first = seed() % 1_000_000_000;
    println!("TEST_SEED={first}");
    let mut coverage = Coverage::default();
    for seed in first..first + ACCIDENT_SEEDS {
        coverage.add(&run(Plan::with_accidents(seed)));
    }
    println!("{coverage}");
    assert_eq!(coverage.checks["CopyIsKept"], ACCIDENT_SEEDS);
}

#[test]
fn quarter_of_the_random_seeds_has_accidents() {
    let count = (0..1000).filter(|seed| !Plan::random(*seed).accidents.is_empty()).count();
    assert!((200..300).contains(&count), "{count}");
}

#[test]
fn remedies_bring_partitions_back_in_the_right_and_the_wrong_situation() {
    let checks = ["CopyIsKept", "MissingLogNeverLeads", "ReplicasAreEqual"];
    let starts_empty = "operator let lost partitions start empty";
    exercise("lost-folder", 1, &[starts_empty], &checks);
    exercise(
        "wrong-remedy",
        1,
        &[starts_empty, "leader elected without a copy that has more"],
        &checks,
    );
    exercise("empty-zookeeper", 1, &["start refused for another cluster"], &checks);
}

/// The states of this many partitions need more than one multi, and all brokers write them at once.
#[test]
fn large_cluster_recovers_from_a_power_cut() {
    let plan = Scenario::find("new-card").unwrap().plan(0);
    let coverage = run(Plan { partitions: 220, ..plan });
    assert!(coverage.checks.contains_key("ReplicasAreEqual"), "{coverage}");
}

/// The list names the property that each seed guards.
#[test]
fn seeds_that_have_failed_once_pass() {
    let list = repo_root().join("integration-tests/scenarios/failed-broker-seeds.txt");
    let list = std::fs::read_to_string(list).unwrap();
    let lines =
        list.lines().filter_map(|line| line.split('#').next()?.trim().strip_prefix("--first "));
    let lines: Vec<&str> = lines.collect();
    assert!(!lines.is_empty());
    for line in lines {
        let seed = line.strip_suffix(" --accidents");
        let plan = match seed {
            Some(seed) => Plan::with_accidents(seed.parse().unwrap()),
            None => Plan::random(line.parse().unwrap()),
        };
        assert_eq!(plan.accidents.is_empty(), seed.is_none(), "{line} has another plan now");
        run(plan);
    }
}

/// Runs a seed that meets one of the limits of repairs in docs/design/limits.md. If it passes, either that limit is gone,
/// or the seed no longer has this damage.
fn expect_other_records(seed: u64, partition: &str) {
    let plan = Plan { forges_epochs: true, ..Plan::without_accidents(seed) };
    let failure = World::new(plan).run().expect_err("a known limit");
    assert_eq!(failure.property, sim::brokers::rot::RULE, "{failure}");
    assert!(failure.what.contains(&format!("serves other records of {partition} ")), "{failure}");
}

/// A flipped bit turns a batch's leader epoch into that of its neighbour. No checksum covers that field.
#[test]
fn flipped_leader_epoch_is_an_expected_failure() {
    for seed in [1_798_850_591_748, 1_799_153_212_862] {
        expect_other_records(seed, "__consumer_offsets-0");
        run(Plan::without_accidents(seed));
    }
}

/// Returns the first failure of a plan that aims at a known limit.
fn meet_limit(plan: fn(u64) -> Plan) -> Failure {
    let failure = (0..20).find_map(|seed| World::new(plan(seed)).run().err());
    failure.inspect(|failure| println!("{failure}")).expect("a known limit")
}

/// A replica loses both its file of epochs and the start of an epoch. A former leader then keeps an uncommitted record.
#[test]
fn two_damages_of_one_epoch_are_an_expected_failure() {
    let failure = meet_limit(Plan::with_lost_epoch_start);
    assert_eq!(failure.property, sim::brokers::rot::RULE, "{failure}");
    assert!(failure.what.contains("serves other records of "), "{failure}");
}

/// After a power cut of all brokers, ZooKeeper is older, and the disk of the only replica in sync is not mounted. So nothing
/// shows that the other two were out of sync, and one of them leads.
#[test]
fn missing_log_next_to_an_older_zookeeper_is_an_expected_failure() {
    let failure = World::new(Plan::random(1_799_069_956_886)).run().expect_err("a known limit");
    assert_eq!(failure.property, "SurvivorsStay", "{failure}");
}

/// After a power cut of all brokers, the disk with the most records is not mounted. The other two are a majority, so they do not
/// wait for it. The disk returns after one of them is elected, and before that one has begun to lead.
#[test]
fn disk_that_returns_just_after_an_election_is_an_expected_failure() {
    let failure = World::new(Plan::random(1_799_172_333_352)).run().expect_err("a known limit");
    assert_eq!(failure.property, "SurvivorsStay", "{failure}");
}

/// A batch with a tombstone and two later ones lose their answers. The next leader compacts them and is killed, all before the retry.
/// The delete horizon has replaced the first timestamp of the original, so the search takes it for another producer's batch.
#[test]
fn retry_of_a_compacted_tombstone_is_an_expected_failure() {
    let failure = World::new(Plan::random(1_799_425_061_439)).run().expect_err("a known limit");
    assert_eq!(failure.property, "ClientsContinue", "{failure}");
    assert!(failure.what.contains("a producer is told that a batch is missing"), "{failure}");
}

/// A batch loses its answer, and later ones follow it. The leader loses power, and compaction removes the batch before its retry.
#[test]
fn retry_of_a_batch_that_compaction_has_removed_is_an_expected_failure() {
    let failure = World::new(Plan::random(1_799_567_002_711)).run().expect_err("a known limit");
    assert_eq!(failure.property, "ClientsContinue", "{failure}");
    assert!(failure.what.contains("a producer is told that a batch is missing"), "{failure}");
}

/// Every event of a run, as it is printed, in other processes.
#[test]
fn the_same_seed_is_the_same_run_to_the_byte() {
    let trace = |seed: &str| {
        let args = ["--first", seed, "--jobs", "1", "--trace", "--fingerprints"];
        let output = Command::new(env!("CARGO_BIN_EXE_broker-sim")).args(args).output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        // how long it took is not of the run
        let run = text.lines().filter(|line| !line.ends_with(" ms"));
        run.collect::<Vec<_>>().join("\n")
    };
    let first = trace("7");
    assert!(first.lines().count() > 40, "{first}");
    assert!(first == trace("7"), "seed 7 is not the same run twice");
    // seed 8 has accidents
    let second = trace("8");
    assert!(first != second);
    assert!(second == trace("8"), "seed 8 is not the same run twice");
}
