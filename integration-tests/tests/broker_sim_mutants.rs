//! Known bugs of Kafka's, put into our broker one at a time: the simulator of brokers is to find each within a few seeds, by the
//! property that it breaks first. A release build has none of them.
#![cfg(debug_assertions)]
#![allow(clippy::print_stdout, reason = "tells what found each bug")]

use broker::mutants::{self, Mutant};
use integration_tests::sim::Failure;
use integration_tests::sim::brokers::{Plan, Scenario, World};

/// Limit of the seeds that are tried for one bug.
const SEEDS: u64 = 100;

/// The first seed that fails with this bug in.
fn found(mutant: Mutant, plan: impl Fn(u64) -> Plan) -> Option<Failure> {
    mutants::set(Some(mutant));
    let failure = (0..SEEDS).find_map(|seed| World::new(plan(seed)).run().err());
    mutants::set(None);
    failure
}

/// In the situation of one of Kafka's issues, or of all of them in turn.
fn is_found(mutant: Mutant, issue: &str, properties: &[&str]) {
    let plan = |seed| match Scenario::find(issue) {
        Some(scenario) => scenario.plan(seed),
        None => Plan::random(seed),
    };
    match found(mutant, plan) {
        Some(failure) => {
            println!("{mutant:?}: {failure}");
            assert!(
                properties.contains(&failure.property),
                "{mutant:?}: {failure}"
            );
        }
        None => panic!("{mutant:?} was not found in {SEEDS} seeds"),
    }
}

#[test]
fn a_log_that_is_cut_to_the_high_watermark() {
    is_found(
        Mutant::CutToHighWatermark,
        "KIP-101",
        &[
            "InSyncHasAll",
            "OneHistory",
            "LeaderHasAll",
            "SameEpochSameRecord",
            "AcknowledgedIsCommitted",
        ],
    );
}

#[test]
#[ignore = "no random run gets into this situation yet"]
fn an_epoch_that_only_the_leader_has() {
    is_found(
        Mutant::TrustOtherEpoch,
        "KAFKA-6361",
        &[
            "InSyncHasAll",
            "OneHistory",
            "LeaderHasAll",
            "SameEpochSameRecord",
            "Heals",
        ],
    );
}

#[test]
fn a_follower_that_is_about_to_cut_its_log_and_counts() {
    is_found(
        Mutant::CountDiverging,
        "KAFKA-13141",
        &["InSyncHasAll", "OneHistory", "LeaderHasAll"],
    );
}

#[test]
#[ignore = "no random run gets into this situation yet"]
fn a_follower_in_sync_that_is_missing_records_of_the_last_leader() {
    is_found(
        Mutant::JoinBeforeEpochStart,
        "KIP-101",
        &["InSyncHasAll", "OneHistory", "LeaderHasAll"],
    );
}

#[test]
fn an_isr_that_is_smaller_before_it_is_written() {
    is_found(
        Mutant::ShrinkAtOnce,
        "KIP-497",
        &["InSyncHasAll", "OneHistory", "LeaderHasAll"],
    );
}

#[test]
#[ignore = "no random run gets into this situation yet"]
fn a_leader_that_was_away_and_knows_where_its_followers_were() {
    is_found(
        Mutant::TrustFormerPositions,
        "KIP-101",
        &["InSyncHasAll", "OneHistory", "LeaderHasAll"],
    );
}

#[test]
fn a_controller_that_writes_after_its_time() {
    is_found(Mutant::WriteUnfenced, "KAFKA-6082", &["WritesAreFenced"]);
}

#[test]
fn a_broker_that_obeys_the_last_controller() {
    is_found(
        Mutant::ObeyFormerController,
        "KAFKA-3083",
        &["OneController"],
    );
}

#[test]
fn a_broker_that_obeys_what_its_last_run_was_sent() {
    is_found(
        Mutant::ObeyForFormerRun,
        "KAFKA-7235",
        &["FormerRunsAreOver"],
    );
}

#[test]
fn a_broker_that_stops_and_joins() {
    is_found(Mutant::LetStoppingJoin, "KAFKA-14140", &["IsrIsAlive"]);
}

#[test]
fn a_leader_that_was_not_in_sync() {
    is_found(Mutant::LeadOutsideIsr, "KIP-497", &["LeaderIsInSync"]);
}

#[test]
fn a_silent_broker_that_is_taken_for_dead() {
    is_found(Mutant::SilenceIsDeath, "KIP-497", &["LiveIsNotDead"]);
}

#[test]
fn an_append_that_is_acknowledged_too_early() {
    is_found(
        Mutant::AcknowledgeAtOnce,
        "KIP-101",
        &["AcknowledgedIsCommitted"],
    );
}

#[test]
fn an_old_commit_that_a_new_coordinator_knows() {
    is_found(Mutant::LoadFirstCommit, "KAFKA-5600", &["CommitsAreKept"]);
}

#[test]
fn a_commit_that_is_acknowledged_too_early() {
    is_found(Mutant::CommitAtOnce, "KIP-101", &["CommitsAreKept"]);
}

#[test]
fn a_consumer_that_reads_on_in_another_log() {
    is_found(Mutant::ForgetReadersEpoch, "KIP-320", &["TruncationIsTold"]);
}

#[test]
#[ignore = "no random run gets into this situation yet"]
fn a_record_that_comes_after_its_transaction() {
    is_found(
        Mutant::TakeLateRecords,
        "KIP-890",
        &["StableMovesOn", "TransactionsAreWhole"],
    );
}

#[test]
fn open_transactions_that_are_read() {
    is_found(Mutant::ReadUndecided, "KIP-98", &["StableIsDecided"]);
}

#[test]
fn a_transaction_whose_decision_is_acknowledged_too_early() {
    is_found(Mutant::DecideAtOnce, "KIP-98", &["TransactionsAreWhole"]);
}

#[test]
fn a_transaction_that_dies_with_its_coordinator() {
    is_found(Mutant::ForgetDecided, "KIP-98", &["StableMovesOn"]);
}
