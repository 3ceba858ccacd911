//! Known bugs, put into our code one at a time: the simulator finds each within a few seeds, by the property
//! that it breaks first. A simulator that finds nothing proves nothing. A release build has none of them.
#![cfg(debug_assertions)]
#![allow(clippy::print_stdout, reason = "tells what found each bug")]

use sim::Failure;
use sim::ensemble::emptied::Work;
use sim::ensemble::{Plan, SCENARIOS, Scenario, World};
use zk_service::mutants::{self, Mutant};

/// Limit of the seeds that are tried for one bug.
const SEEDS: u64 = 600;

const LEADER_CUT: &str = "the leader loses its peers and keeps its clients";
const TWO_LEADERS: &str = "a replaced leader keeps its role and its learners";

/// The first seed that fails with this bug in. If few seeds find a bug, its `plan` begins at one that does.
fn found(mutant: Mutant, plan: impl Fn(u64) -> Plan) -> Option<Failure> {
    mutants::set(Some(mutant));
    let failure = (0..SEEDS).find_map(|seed| World::new(plan(seed)).run().err());
    mutants::set(None);
    failure
}

fn is_found(mutant: Mutant, property: &str, plan: impl Fn(u64) -> Plan) {
    match found(mutant, plan) {
        Some(failure) => {
            println!("{mutant:?}: {failure}");
            assert_eq!(failure.property, property, "{mutant:?}: {failure}");
        }
        None => panic!("{mutant:?} was not found in {SEEDS} seeds"),
    }
}

/// In the situation of a ZOOKEEPER issue.
fn is_found_by_scenario(mutant: Mutant, issue: u32, property: &str) {
    let scenario = SCENARIOS.iter().find(|s| s.issues.contains(&issue));
    let scenario = scenario.unwrap_or_else(|| panic!("no scenario of ZOOKEEPER-{issue}"));
    is_found(mutant, property, |seed| scenario.plan(seed));
}

fn is_found_in(mutant: Mutant, scenario: &str, property: &str) {
    let scenario = Scenario::find(scenario).expect("a scenario of this name");
    is_found(mutant, property, |seed| scenario.plan(seed));
}

#[test]
#[should_panic = "only ballots of the present round count"]
fn assertion_of_the_election_finds_ballots_of_a_former_round() {
    found(Mutant::KeepFormerBallots, Plan::without_accidents);
}

#[test]
#[should_panic = "the overlay has only the changes of open proposals"]
fn assertion_of_the_core_finds_changes_that_outlast_their_commit() {
    found(Mutant::KeepAppliedChanges, Plan::calm);
}

#[test]
fn an_ack_before_the_log_is_synced() {
    is_found_by_scenario(Mutant::AckBeforeLog, 3023, "LoggedBeforeAck");
}

#[test]
fn a_log_that_is_reported_as_durable_and_is_not() {
    is_found(Mutant::SkipSync, "DoneIsDurable", Plan::calm);
}

#[test]
fn an_epoch_before_the_history_it_stands_for() {
    is_found_by_scenario(Mutant::EpochBeforeHistory, 4643, "HistoryBeforeEpoch");
}

#[test]
fn transactions_that_were_logged_and_are_forgotten() {
    is_found_by_scenario(Mutant::ForgetUnapplied, 2845, "MemoryIsDisk");
}

#[test]
fn a_broken_truncation() {
    is_found_by_scenario(Mutant::KeepAfterBrokenTruncate, 5094, "MemoryIsDisk");
}

#[test]
fn a_hole_in_the_committed_log() {
    is_found_by_scenario(Mutant::HoleInCommittedLog, 4925, "CommittedLogIsWhole");
}

#[test]
fn proposals_that_are_missed_during_a_sync() {
    is_found(Mutant::MissProposalsInSync, "SyncIsWhole", Plan::without_accidents);
}

/// The leaders that come of it find out by themselves: the next phase looks at the histories.
#[test]
fn votes_that_look_at_ids_only() {
    is_found_by_scenario(Mutant::VoteById, 1154, "Heals");
}

#[test]
fn a_follower_that_shows_what_is_only_proposed() {
    is_found_by_scenario(Mutant::ApplyUncommitted, 4394, "Agreement");
}

#[test]
fn half_of_the_voters_as_a_quorum() {
    is_found(Mutant::HalfIsQuorum, "Leadership1", Plan::without_accidents);
}

#[test]
fn a_log_that_a_start_has_read_and_not_synced() {
    is_found(Mutant::TrustUnsyncedLog, "StartIsDurable", |seed| Plan::without_accidents(6 + seed));
}

#[test]
fn watch_events_that_are_never_sent() {
    is_found(Mutant::LoseWatchEvents, "WatchBeforeData", Plan::without_accidents);
}

#[test]
fn a_truncation_that_takes_one_too_many() {
    is_found_by_scenario(Mutant::CutOneMore, 1156, "CutsExactly");
}

#[test]
fn a_truncation_that_takes_one_too_many_unseen() {
    is_found_by_scenario(Mutant::CutOneMoreUnseen, 1156, "CutsExactly");
}

#[test]
fn a_start_that_counts_on_what_a_failed_sync_has_left_in_memory() {
    is_found_in(
        Mutant::KeepAfterFailedSync,
        "a sync fails, the process starts again, the power goes",
        "StartIsDurable",
    );
}

#[test]
fn ephemerals_that_outlive_their_session() {
    is_found_by_scenario(Mutant::KeepEphemerals, 2355, "EqualDigests");
}

#[test]
fn sessions_that_live_and_are_reported_as_expired() {
    is_found_by_scenario(Mutant::ForgetSessions, 2355, "ExpiryIsReal");
}

#[test]
fn sessions_that_expire_though_their_clients_are_there() {
    is_found(Mutant::ForgetTouches, "OneHolder", Plan::calm);
}

#[test]
fn sessions_that_never_expire() {
    is_found(Mutant::ForgetExpiry, "SessionsEnd", Plan::without_accidents);
}

#[test]
fn writes_that_do_not_see_those_before_them() {
    is_found(Mutant::ForgetOutstanding, "EqualDigests", Plan::calm);
}

#[test]
fn a_reconfiguration_that_the_log_knows_and_the_file_does_not() {
    is_found_in(Mutant::ConfigAfterLog, "members come, go and change", "ConfigBeforeLog");
}

#[test]
fn a_proposed_configuration_that_loses_its_file_to_an_older_one() {
    let scenario = Scenario::find("members change while a learner is synchronised");
    let scenario = scenario.expect("a scenario of this name");
    let plan = |seed| scenario.plan(77 + seed);
    is_found(Mutant::ForgetProposedConfig, "ConfigBeforeLog", plan);
}

#[test]
fn a_removed_server_that_adopts_the_configuration_from_before_its_removal() {
    let scenario = "a removed server meets a member that has missed the removal";
    is_found_in(Mutant::AdoptReplacedConfig, scenario, "Agreement");
}

#[test]
fn learners_that_are_never_sent_uptodate() {
    is_found(Mutant::NeverUpToDate, "Heals", Plan::calm);
}

#[test]
fn access_control_lists_that_a_snapshot_loses() {
    is_found_by_scenario(Mutant::LoseAcls, 3306, "EqualTrees");
}

#[test]
fn a_restored_snapshot_that_beats_what_others_have_acknowledged_since() {
    is_found_in(Mutant::RestoreAhead, "a restore breaks off", "PrimaryIntegrity");
}

#[test]
fn a_restore_that_is_acknowledged_before_a_quorum_has_it() {
    is_found_in(Mutant::RestoreUnheard, "a restore breaks off", "AcknowledgedIsKept");
}

#[test]
fn a_member_that_has_lost_its_files_and_votes() {
    let scenario = Scenario::find("a member has lost its files").expect("a scenario of this name");
    let plan = |seed| scenario.plan(61 + seed);
    let failure = found(Mutant::VoteWhenDamaged, plan).expect("a failure");
    // The lost transaction shows at its delivery or at the next election, whichever comes first.
    let properties = ["Agreement", "PrimaryIntegrity"];
    println!("{failure}");
    assert!(properties.contains(&failure.property), "{failure}");
}

#[test]
fn an_unreachable_leader_that_all_elect() {
    is_found(Mutant::ElectUnreachable, "ServesSoon", |seed| Plan::healthy_quorum(12 + seed));
}

#[test]
fn a_leader_that_stays_without_followers() {
    is_found(Mutant::LeadNobody, "ServesSoon", |seed| Plan::healthy_quorum(14 + seed));
}

#[test]
fn a_dark_machine_that_is_missed_late() {
    is_found(Mutant::WaitForSyncLimit, "ServesSoon", Plan::healthy_quorum);
}

#[test]
fn a_leader_that_waits_for_a_disk_that_hangs() {
    is_found(Mutant::WaitForDisk, "ServesSoon", Plan::healthy_quorum);
}

#[test]
fn replaced_leader_answers_ended_session() {
    is_found_in(Mutant::LeaderWithoutLease, LEADER_CUT, "OneHolder");
}

#[test]
fn paused_leader_answers_ended_session() {
    is_found_in(Mutant::LeaderWithoutLease, "the leader is paused and continues", "OneHolder");
}

#[test]
fn learner_of_replaced_leader_answers_ended_session() {
    is_found_in(Mutant::LearnerWithoutLease, TWO_LEADERS, "OneHolder");
}

#[test]
fn cut_off_learner_answers_ended_session() {
    is_found_in(
        Mutant::LearnerWithoutLease,
        "learners lose their leader and keep their clients",
        "OneHolder",
    );
}

#[test]
fn leases_end_behind_data() {
    is_found_in(Mutant::NoVouches, "links are narrow and syncs are slow", "LeaseOutlastsLoad");
}

#[test]
fn leases_end_before_the_election() {
    let scenario = "the followers wait for a dark leader until syncLimit";
    is_found_in(Mutant::NoVouches, scenario, "LeaseOutlastsLoad");
}

#[test]
fn follower_covers_reports_that_the_leader_misses() {
    let scenario = "a learner loses its leader and reaches the other followers";
    is_found_in(Mutant::CoverWhileHearingLeader, scenario, "OneHolder");
}

#[test]
fn followers_leave_apaches_leader_early() {
    is_found_in(
        Mutant::LeaveLeaderWithoutLease,
        "Apache's leader loses its peers and keeps its clients",
        "OneHolder",
    );
}

#[test]
fn new_leader_shortens_live_sessions() {
    is_found_in(
        Mutant::SessionsKeepAge,
        "the leader's machine goes dark under its clients",
        "LiveSessionStays",
    );
}

#[test]
fn replaced_leader_answers_sync() {
    is_found_in(Mutant::SyncWithoutRound, TWO_LEADERS, "SyncedReads");
}

#[test]
fn replaced_leader_refuses_session_of_successor() {
    is_found_in(
        Mutant::ExpiredWithoutRound,
        "new sessions move to a replaced leader",
        "ExpiryIsReal",
    );
}

#[test]
fn server_starts_without_its_log_disk() {
    is_found_in(Mutant::StartWithoutLogDisk, "the log disk is not mounted", "StartsWhole");
}

#[test]
fn emptied_member_elects_an_outdated_one() {
    let scenario = Scenario::find("an emptied and an outdated member start first");
    let scenario = scenario.expect("a scenario of this name");
    let failure = found(Mutant::EmptyVotesAtOnce, |seed| scenario.plan(seed)).expect("a failure");
    let signs =
        ["AcknowledgedIsKept", "Agreement", "PrefixConsistency", "PrimaryIntegrity", "Leadership2"];
    assert!(signs.contains(&failure.property), "{failure}");
}

#[test]
fn members_in_doubt_elect_without_the_whole_one() {
    let scenario = Scenario::find("most members are in doubt").expect("a scenario of this name");
    let failure =
        found(Mutant::DoubtEndsWithoutAll, |seed| scenario.plan(seed)).expect("a failure");
    let signs =
        ["AcknowledgedIsKept", "Agreement", "PrefixConsistency", "PrimaryIntegrity", "Leadership2"];
    assert!(signs.contains(&failure.property), "{failure}");
}

#[test]
fn epoch_in_an_emptied_folder_empties_the_ensemble() {
    for work in [Work::Scrub, Work::SyncFromMemory] {
        let plan = |step| Plan::with_removal(0, work, step + 1);
        is_found(Mutant::EpochWithoutHistory, "PrimaryIntegrity", plan);
    }
}

#[test]
fn member_serves_another_history_with_the_same_zxids() {
    let scenario = Scenario::find("two emptied members start first");
    let scenario = scenario.expect("a scenario of this name");
    let failure = found(Mutant::TrustZxid, |seed| scenario.plan(seed)).expect("a failure");
    // Two histories that differ only in their sessions have the same digest.
    assert!(["OneTree", "EphemeralHasSession"].contains(&failure.property), "{failure}");
}

#[test]
fn emptied_members_replace_the_only_copy() {
    is_found_in(Mutant::ReplaceWithoutCopy, "two emptied members start first", "CopyIsKept");
}

#[test]
fn older_members_replace_the_only_copy() {
    is_found_in(
        Mutant::ReplaceWithoutCopy,
        "two members with older disks start first",
        "CopyIsKept",
    );
}

#[test]
fn clock_that_jumps_ahead_deletes_znodes() {
    is_found_in(Mutant::AgeByWallClock, "the leader's clock is a year ahead", "TtlIsKept");
}
