//! Ensembles in the deterministic world: some seeds of random faults, and that a seed is a run.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a test")]

use std::process::Command;

use harness::proc::repo_root;
use harness::rng::seed;
use sim::Coverage;
use sim::ensemble::emptied::{WORK_FINISHED, Work};
use sim::ensemble::{KNOWN_BUGS, Plan, SCENARIOS, Scenario, Shown, World};

/// The seeds of the basic run, and those that the extended run adds.
const FEW_SEEDS: u64 = 5;
const SEEDS: u64 = 95;

fn run(plan: Plan) -> Coverage {
    let mut world = World::new(plan);
    if let Err(failure) = world.run() {
        panic!("{failure}\nzk-sim --first {} --trace shows it", failure.seed);
    }
    world.coverage
}

#[test]
fn three_servers_without_faults_serve_from_the_first_second_on() {
    let coverage = run(Plan::calm(1));
    assert_eq!(coverage.happened.get("leader elected"), Some(&1));
    assert_eq!(coverage.happened.get("role abandoned"), None);
    assert!(coverage.checks["LinearizableWrites"] > 300, "{coverage}");
}

#[test]
fn few_seeds_of_random_faults_break_nothing() {
    let first = seed() % 1_000_000_000;
    simulate(&format!("--first {first} --seeds {FEW_SEEDS} --jobs 1"));
}

#[test]
fn faults_of_all_kinds_break_nothing() {
    let base = seed() % 1_000_000_000;
    println!("TEST_SEED={base}");

    let first = base + FEW_SEEDS;
    let mut coverage = Coverage::default();
    let mut runs = 0;
    // some plans have few faults
    while runs < SEEDS || coverage.faults.values().sum::<u64>() < 20 * SEEDS {
        assert!(runs < 3 * SEEDS, "too few faults: {coverage}");
        coverage.add(&run(Plan::random(first + runs)));
        runs += 1;
    }
    println!("{coverage}");
    assert_eq!(coverage.simulated_us, runs * 60_000_000);
}

/// Runs the program, which prints the command that repeats a failed seed.
fn simulate(arguments: &str) {
    let mut simulator = Command::new(env!("CARGO_BIN_EXE_zk-sim"));
    let status = simulator.args(arguments.split_whitespace()).status();
    assert!(status.unwrap().success(), "zk-sim {arguments}");
}

#[test]
fn situations_of_known_bugs_break_nothing() {
    let first = seed() % 1_000_000_000;
    simulate(&format!("--first {first} --seeds 0 --scenarios 1 --jobs 1"));
}

#[test]
fn accidents_destroy_no_copy() {
    let first = seed() % 1_000_000_000;
    simulate(&format!("--first {first} --seeds 20 --accidents --jobs 1"));
}

#[test]
fn emptied_member_may_stop_at_every_step_of_a_scrub_and_of_a_synchronization() {
    let seed = seed();
    println!("TEST_SEED={seed}");
    for work in Work::ALL {
        let is_last = |step: u64| {
            println!("{work:?}, step {step}");
            run(Plan::with_removal(seed, work, step)).happened.contains_key(WORK_FINISHED)
        };
        assert!((1..100).any(is_last), "{work:?} does not end");
    }
}

#[test]
#[ignore = "further seeds"]
fn many_seeds_exercise_every_fault_and_invariant() {
    simulate("--first 0 --seeds 2000 --scenarios 10 --all");
}

#[test]
fn seeds_that_have_failed_once_pass() {
    let list = repo_root().join("integration-tests/scenarios/failed-seeds.txt");
    let list = std::fs::read_to_string(list).unwrap();
    let lines = list.lines().filter_map(|line| line.split('#').next());
    let runs: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    assert!(!runs.is_empty());
    runs.into_iter().for_each(simulate);
}

/// Two of five voters vote for server 4, and then join the leader of an earlier round. Their votes still count, as on Apache's
/// server. So server 4 waits `initLimit` for followers, while all others serve.
#[test]
fn votes_of_servers_that_join_an_earlier_leader_are_an_expected_failure() {
    let failure = World::new(Plan::random(1_799_500_004_843)).run().expect_err("a known limit");
    assert_eq!(failure.property, "Heals", "{failure}");
    assert!(failure.what.contains("[4] do not serve"), "{failure}");
    assert!(failure.what.contains("(Leading, Discovery)"), "{failure}");
}

/// The table of the known bugs names scenarios and tests that are there.
#[test]
fn every_known_bug_is_held_by_something() {
    let read = |file: &str| std::fs::read_to_string(repo_root().join(file)).unwrap();
    for (bug, shown) in KNOWN_BUGS {
        assert!(!shown.is_empty(), "{bug}");
        for shown in *shown {
            let there = match *shown {
                Shown::Scenario(name) => Scenario::find(name).is_some(),
                Shown::Test(file, name) => read(file).contains(&format!("fn {name}()")),
            };
            assert!(there, "{bug}: {shown:?}");
        }
    }
    for issue in SCENARIOS.iter().flat_map(|scenario| scenario.issues) {
        let issue = issue.to_string();
        let known = |(bug, _): &&(&str, _)| bug.split([' ', ':', ',']).any(|word| word == issue);
        assert!(KNOWN_BUGS.iter().any(|bug| known(&bug)), "ZOOKEEPER-{issue}");
    }
}

/// In other processes, where nothing is at the same addresses.
#[test]
fn the_same_seed_is_the_same_run() {
    let fingerprints = || {
        let output = Command::new(env!("CARGO_BIN_EXE_zk-sim"))
            .args(["--first", "77", "--seeds", "4", "--jobs", "1", "--fingerprints"])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let lines: Vec<String> = text.lines().take(4).map(str::to_owned).collect();
        assert_eq!(lines.len(), 4, "{text}");
        lines
    };
    let first = fingerprints();
    assert_eq!(first, fingerprints());
    let values: std::collections::BTreeSet<_> = first.iter().map(|l| l.split(' ').nth(1)).collect();
    assert_eq!(values.len(), 4, "{first:?}");
}

/// Every event of a run, as it is printed.
#[test]
fn the_same_seed_is_the_same_run_to_the_byte() {
    let trace = |seed: &str| {
        let args = ["--first", seed, "--jobs", "1", "--trace"];
        let output = Command::new(env!("CARGO_BIN_EXE_zk-sim")).args(args).output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        // How long it took is not of the run.
        let run = text.lines().filter(|line| !line.ends_with(" ms"));
        run.collect::<Vec<_>>().join("\n")
    };
    let first = trace("7");
    assert!(first.lines().count() > 300);
    assert!(first == trace("7"), "seed 7 is not the same run twice");
    assert!(first != trace("8"));
}

#[test]
fn unexercised_fault_fails_the_run() {
    let run = |more: &[&str]| {
        let args = [&["--first", "3", "--jobs", "1"], more].concat();
        let output = Command::new(env!("CARGO_BIN_EXE_zk-sim")).args(args).output();
        let output = output.unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        (output.status.success(), text)
    };
    let (well, text) = run(&[]);
    assert!(well, "{text}");
    let (well, text) = run(&["--all"]);
    assert!(!well, "{text}");
    let missing = text.lines().find(|l| l.starts_with("never exercised: "));
    assert!(missing.unwrap().contains("TRUNC breaks off"), "{text}");
}
