//! Known bugs, Kafka's and this broker's, put in one at a time: the simulator of brokers is to find each within a few seeds, by
//! the property that it breaks first. The module `directed` has the exceptions. A release build has none of them.
#![cfg(debug_assertions)]
#![allow(clippy::print_stdout, reason = "tells what found each bug")]

use broker_storage::mutants::{self, Mutant};
use sim::Failure;
use sim::brokers::{Plan, Scenario, World};

/// Limit of the seeds that are tried for one bug.
const SEEDS: u64 = 100;

/// The first seed that fails with this bug in.
fn found(mutant: Option<Mutant>, plan: impl Fn(u64) -> Plan) -> Option<Failure> {
    mutants::set(mutant);
    let failure = (0..SEEDS).find_map(|seed| World::new(plan(seed)).run().err());
    mutants::set(None);
    failure
}

/// In the scenario of an issue.
fn is_found(mutant: Mutant, issue: &str, properties: &[&str]) {
    is_found_with(Some(mutant), issue, |_| {}, properties);
}

/// Applies `change` to each plan of the scenario.
fn is_found_with(mutant: Option<Mutant>, issue: &str, change: fn(&mut Plan), properties: &[&str]) {
    let scenario = Scenario::find(issue).unwrap_or_else(|| panic!("{issue} has no scenario"));
    let plan = |seed| {
        let mut plan = scenario.plan(seed);
        change(&mut plan);
        plan
    };
    match found(mutant, plan) {
        Some(failure) => {
            println!("{mutant:?}: {failure}");
            assert!(properties.contains(&failure.property), "{mutant:?}: {failure}");
        }
        None => panic!("{mutant:?} was not found in {SEEDS} seeds"),
    }
}

#[test]
#[should_panic = "new roles have a new leader epoch"]
fn assertion_of_log_elections_finds_a_reused_epoch() {
    let scenario = Scenario::find("new-card").expect("a scenario of this name");
    found(Some(Mutant::ElectInSameEpoch), |seed| scenario.plan(seed));
}

#[test]
#[should_panic = "only the leader commits records"]
fn assertion_of_replication_finds_a_follower_that_commits() {
    found(Some(Mutant::FollowerCommitsAlone), Plan::calm);
}

#[test]
fn replicas_that_purge_tombstones_during_an_absence() {
    is_found(Mutant::PurgeDuringAbsence, "long-absence", &[sim::brokers::repairs::RULE]);
}

#[test]
#[ignore = "further seeds"]
fn follower_that_purges_the_tombstones_that_its_leader_holds() {
    is_found(Mutant::FollowerIgnoresHold, "absence-and-election", &[sim::brokers::repairs::RULE]);
}

#[test]
fn broker_that_obeys_the_orders_for_another_one() {
    is_found(Mutant::ObeyForLaterEpoch, "swapped-addresses", &["ObeysOwnOrders"]);
}

#[test]
fn batches_that_overlap_next_to_an_older_replica() {
    is_found(Mutant::OverlapForOneAnnouncement, "five-in-flight", &["OverlapIsAnnounced"]);
}

#[test]
fn broker_that_announces_the_search_and_skips_it() {
    is_found(Mutant::SkipSearchForRetry, "five-in-flight", &["ClientsContinue"]);
}

#[test]
#[ignore = "further seeds"]
fn batch_that_overtakes_a_refused_one() {
    is_found(Mutant::OvertakeRefused, "five-in-flight", &["ClientsContinue"]);
}

#[test]
fn broker_that_trusts_an_address() {
    is_found(Mutant::TrustAddress, "swapped-addresses", &["Heals"]);
}

#[test]
fn broker_that_tries_each_repair_once() {
    is_found(
        Mutant::RepairOnce,
        "rotting-cards",
        &[sim::brokers::rot::RULE, sim::brokers::views::RULE],
    );
}

#[test]
fn broker_that_serves_batches_unchecked() {
    is_found(
        Mutant::ServeUnchecked,
        "rotting-cards",
        &[sim::brokers::rot::RULE, "ReadIsCommitted"],
    );
}

#[test]
#[ignore = "further seeds"]
fn broker_that_takes_its_first_segment_for_its_start() {
    let properties =
        [sim::brokers::rot::RULE, "InSyncHasAll", "CommitsAreKept", "ReplicasMatchModel"];
    is_found(Mutant::OverlookLostStart, "rotting-cards", &properties);
}

#[test]
#[ignore = "further seeds"]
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
#[ignore = "further seeds"]
fn a_follower_that_is_about_to_cut_its_log_and_counts() {
    // The new leader must pass the follower's end before the first fetch arrives.
    is_found_with(
        Some(Mutant::CountDiverging),
        "KAFKA-13141",
        |plan| (plan.asks_epochs, plan.delay, plan.transactional) = (false, 20_000, 0),
        &["InSyncHasAll", "OneHistory", "LeaderHasAll"],
    );
}

#[test]
#[ignore = "further seeds"]
fn an_isr_that_is_smaller_before_it_is_written() {
    is_found(Mutant::ShrinkAtOnce, "KIP-497", &["InSyncHasAll", "OneHistory", "LeaderHasAll"]);
}

#[test]
#[ignore = "further seeds"]
fn a_controller_that_writes_after_its_time() {
    is_found(Mutant::WriteUnfenced, "KAFKA-6082", &["WritesAreFenced"]);
}

#[test]
#[ignore = "further seeds"]
fn a_broker_that_obeys_the_last_controller() {
    is_found(Mutant::ObeyFormerController, "KAFKA-3083", &["OneController"]);
}

#[test]
#[ignore = "further seeds"]
fn a_broker_that_obeys_what_its_last_run_was_sent() {
    is_found(Mutant::ObeyForFormerRun, "KAFKA-7235", &["FormerRunsAreOver"]);
}

#[test]
#[ignore = "further seeds"]
fn a_broker_that_stops_and_joins() {
    is_found(Mutant::LetStoppingJoin, "KAFKA-14140", &["IsrIsAlive"]);
}

#[test]
#[ignore = "further seeds"]
fn a_leader_that_was_not_in_sync() {
    is_found(Mutant::LeadOutsideIsr, "KIP-497", &["LeaderIsInSync"]);
}

#[test]
#[ignore = "further seeds"]
fn a_silent_broker_that_is_taken_for_dead() {
    is_found_with(
        Some(Mutant::SilenceIsDeath),
        "replaced-leader",
        |plan| plan.lease_ms = 3000,
        &["ReplacedLeaderIsSilent", "ReplacedCoordinatorIsSilent", "LiveLeaderLosesNothing"],
    );
}

#[test]
#[ignore = "further seeds"]
fn an_append_that_is_acknowledged_too_early() {
    is_found(Mutant::AcknowledgeAtOnce, "KIP-101", &["AcknowledgedIsCommitted"]);
}

#[test]
#[ignore = "further seeds"]
fn an_old_commit_that_a_new_coordinator_knows() {
    is_found(Mutant::LoadFirstCommit, "KAFKA-5600", &["CommitsAreKept"]);
}

#[test]
#[ignore = "further seeds"]
fn a_commit_that_is_acknowledged_too_early() {
    is_found(Mutant::CommitAtOnce, "KIP-101", &["CommitsAreKept"]);
}

#[test]
#[ignore = "further seeds"]
fn a_consumer_that_reads_on_in_another_log() {
    is_found(Mutant::ForgetReadersEpoch, "KIP-320", &["TruncationIsTold"]);
}

#[test]
#[ignore = "further seeds"]
fn open_transactions_that_are_read() {
    is_found(Mutant::ReadUndecided, "KIP-98", &["StableIsDecided"]);
}

#[test]
#[ignore = "further seeds"]
fn a_transaction_whose_decision_is_acknowledged_too_early() {
    is_found(Mutant::DecideAtOnce, "KIP-98", &["TransactionsAreWhole"]);
}

#[test]
#[ignore = "further seeds"]
fn a_transaction_that_dies_with_its_coordinator() {
    is_found(Mutant::ForgetDecided, "KIP-98", &["StableMovesOn"]);
}

#[test]
#[ignore = "further seeds"]
fn replaced_leader_acknowledges() {
    is_found_with(
        Some(Mutant::ServeWithoutLease),
        "replaced-leader",
        |plan| (plan.members, plan.transactional, plan.lease_ms) = (0, 0, 0),
        &["ReplacedLeaderIsSilent"],
    );
}

#[test]
#[ignore = "further seeds"]
fn replaced_coordinator_answers() {
    is_found_with(
        Some(Mutant::ServeWithoutLease),
        "two-coordinators",
        |plan| (plan.producers, plan.transactional, plan.commits) = (0, 0, false),
        &["ReplacedCoordinatorIsSilent"],
    );
}

#[test]
#[ignore = "further seeds"]
fn leader_resumes_before_it_knows_its_partitions() {
    is_found(
        Mutant::ResumeBeforeLeaderAndIsr,
        "replaced-leader",
        &["ReplacedLeaderIsSilent", "ReplacedCoordinatorIsSilent"],
    );
}

#[test]
fn replaced_leader_renews_its_lease() {
    is_found(
        Mutant::RenewWhileReplaced,
        "replaced-leader",
        &["ReplacedLeaderIsSilent", "ReplacedCoordinatorIsSilent", "Heals"],
    );
}

#[test]
#[ignore = "further seeds"]
fn successor_ignores_its_vouch() {
    is_found(
        Mutant::IgnoreOwnVouch,
        "vouched-leader",
        &["ReplacedLeaderIsSilent", "ReplacedCoordinatorIsSilent"],
    );
}

#[test]
#[ignore = "further seeds"]
fn leader_without_peers_is_replaced() {
    is_found_with(
        Some(Mutant::ReplaceWithoutChallenge),
        "cut-from-peers",
        |plan| (plan.lease_ms, plan.members) = (1000, 0),
        &["LiveLeaderLosesNothing"],
    );
}

#[test]
#[ignore = "further seeds"]
fn lost_packets_are_taken_for_death() {
    is_found_with(
        Some(Mutant::ReplaceWithoutChallenge),
        "packet-loss",
        |plan| plan.lease_ms = 1000,
        &["ReplacedLeaderIsSilent", "ReplacedCoordinatorIsSilent", "LiveLeaderLosesNothing"],
    );
}

#[test]
#[ignore = "further seeds"]
fn firewall_is_taken_for_death() {
    is_found_with(
        Some(Mutant::RefusalIsDeath),
        "firewall",
        |plan| plan.lease_ms = 0,
        &["LiveIsNotDead"],
    );
}

#[test]
fn watcher_takes_a_reset_for_the_end_of_a_process() {
    is_found_with(
        Some(Mutant::ResetIsOrderly),
        "firewall",
        |plan| plan.lease_ms = 0,
        &["LiveIsNotDead"],
    );
}

#[test]
#[ignore = "further seeds"]
fn unclean_election_beside_live_leader() {
    is_found_with(
        Some(Mutant::ElectUncleanEarly),
        "unclean-beside-live-leader",
        |plan| plan.lease_ms = 1000,
        &["LastReplicaKeepsLeading"],
    );
}

#[test]
#[ignore = "further seeds"]
fn only_replica_goes_offline() {
    is_found_with(
        Some(Mutant::DropLeaderEarly),
        "only-replica",
        |plan| plan.lease_ms = 1000,
        &["LastReplicaKeepsLeading"],
    );
}

#[test]
#[ignore = "further seeds"]
fn default_session_is_shorter_than_apaches() {
    is_found_with(
        None,
        "short-session",
        |plan| plan.default_session_ms = 6000,
        &["SessionOutlastsCut"],
    );
}

#[test]
#[ignore = "further seeds"]
fn full_leader_keeps_leading() {
    is_found(Mutant::FullLeaderKeepsLeading, "full-disk", &["ProducersOutlastFullDisk"]);
}

#[test]
fn full_disk_starts_no_round_of_offers() {
    is_found(Mutant::OfferOnlyForDamage, "full-disk", &["ProducersOutlastFullDisk"]);
}

#[test]
#[ignore = "further seeds"]
fn full_follower_stays_in_isr() {
    is_found(Mutant::FullFollowerStaysInIsr, "full-disk", &["ProducersOutlastFullDisk"]);
}

#[test]
#[ignore = "further seeds"]
fn full_follower_frees_no_room() {
    is_found_with(
        Some(Mutant::FullFollowerLearnsNothing),
        "full-disk",
        |plan| plan.max_lag_ms = 1500,
        &["FullReplicaFreesRoom"],
    );
}

#[test]
#[ignore = "further seeds"]
fn full_leader_hands_over_too_early() {
    is_found(Mutant::HandOverBeforeCaughtUp, "full-leader", &["LiveLeaderLosesNothing"]);
}

#[test]
#[ignore = "further seeds"]
fn partition_is_assigned_before_it_is_revoked() {
    is_found(Mutant::AssignBeforeRevoked, "KIP-848", &["OneOwner"]);
}

#[test]
#[ignore = "further seeds"]
fn removed_member_commits() {
    is_found(Mutant::AcceptCommitOfRemoved, "KIP-848", &["OnlyOwnersCommit"]);
}

#[test]
#[ignore = "further seeds"]
fn removed_member_keeps_its_partitions() {
    is_found(Mutant::KeepPartitionsOfRemoved, "KIP-848", &["GroupSettles"]);
}

#[test]
#[ignore = "further seeds"]
fn acknowledgement_succeeds_before_it_is_stored() {
    // on a slow network a leader often dies before its write has left
    is_found_with(
        Some(Mutant::ConfirmBeforeStored),
        "KIP-932",
        |plan| (plan.delay, plan.partitions, plan.transactional) = (20_000, 3, 0),
        &["AcknowledgedIsNotRedelivered"],
    );
}

#[test]
#[ignore = "further seeds"]
fn locked_records_are_stored_as_ended() {
    is_found(Mutant::StoreLockedAsEnded, "KIP-932", &["QueueSkipsNothing"]);
}

#[test]
#[ignore = "further seeds"]
fn failed_state_call_is_not_retried() {
    is_found(Mutant::NeverRetryStateCall, "KIP-932", &["QueueDrains"]);
}

#[test]
fn missing_log_leads() {
    is_found(Mutant::MissingLogLeads, "absent-disk", &["MissingLogNeverLeads", "SurvivorsStay"]);
}

#[test]
fn second_start_forgets_missing_log() {
    is_found(Mutant::ForgetMissingLog, "lost-folder", &["MissingLogNeverLeads", "SurvivorsStay"]);
}

#[test]
fn missing_log_hands_partition_to_stale_replica() {
    is_found(Mutant::MissingLogHandsOn, "absent-disk", &["SurvivorsStay"]);
}

#[test]
fn new_replica_is_taken_for_lost() {
    is_found(Mutant::SuspectNewPartition, "new-replica", &["NewLogIsNotMissing"]);
}

#[test]
fn broker_registers_before_it_has_reported_its_logs() {
    is_found(Mutant::RegisterBeforeSurvey, "older-disk", &["SurvivorsStay"]);
}

#[test]
fn older_disk_leads() {
    is_found(Mutant::TrustOlderDisk, "older-disk", &["SurvivorsStay"]);
}

#[test]
fn older_zookeeper_elects_stale_replica() {
    is_found(Mutant::TrustOlderZooKeeper, "older-zookeeper", &["SurvivorsStay", "ClientsContinue"]);
}

#[test]
fn less_complete_log_leads_after_power_cut() {
    is_found(Mutant::LastReporterLeads, "new-card", &["SurvivorsStay"]);
}

#[test]
fn follower_cuts_without_copy() {
    is_found(Mutant::CutWithoutCopy, "wrong-remedy", &["CopyIsKept"]);
}

#[test]
fn log_without_role_gets_default_retention() {
    is_found(Mutant::RetainWithoutRole, "empty-zookeeper", &["ExpiresWhenDue"]);
}

#[test]
fn clock_ahead_deletes_records() {
    is_found(Mutant::TrustClockStep, "clock-ahead", &["ExpiresWhenDue"]);
}

#[test]
fn unreadable_settings_mean_default_retention() {
    is_found(Mutant::UnreadableMeansDefault, "unreadable-settings", &["ExpiresWhenDue"]);
}

#[test]
fn late_renewal_refuses_requests() {
    is_found(Mutant::RefuseWhileInDoubt, "slow-machines", &["LeaseOutlastsLoad"]);
}

#[test]
fn follower_fetches_before_its_sync() {
    is_found(Mutant::FetchBeforeSync, "durable-acks", &["CommittedIsOnDisk"]);
}

#[test]
fn follower_acknowledges_the_unsynced_records_of_its_former_role() {
    is_found(Mutant::SyncOnlyAfterAppend, "durable-acks", &["CommittedIsOnDisk"]);
}

#[test]
fn leader_commits_before_its_own_sync() {
    is_found(Mutant::CommitBeforeOwnSync, "dead-card", &["CommittedIsOnDisk"]);
}

/// Bugs that no scenario of the simulator reaches. Each test leads one machine into the situation.
mod directed {
    use broker_cluster::coordinator::Machine;
    use broker_cluster::txn::coordinator::TransactionCoordinator;
    use broker_cluster::txn::effect::{Config, Effect, InitRequest, Now, Producer, Token};
    use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
    use broker_common::names::TopicPartition;
    use broker_storage::mutants::{self, Mutant};
    use broker_storage::partition::Assignment;
    use broker_storage::partition::follower::{EpochEnd, cut_by_epoch, later_epoch};
    use broker_storage::partition::leader::{LagInputs, Leader, Position};
    use proto::kafka::ErrorCode;

    const LEADER: BrokerId = BrokerId(1);
    const FOLLOWER: BrokerId = BrokerId(2);
    const INPUTS: LagInputs<'static> =
        LagInputs { now_ms: 0, max_lag_ms: 100, live: &[LEADER, FOLLOWER] };

    /// Checks that `is_safe` holds without the bug, and fails with it.
    fn is_found_by(mutant: Mutant, is_safe: impl Fn() -> bool) {
        assert!(is_safe(), "the broker has the bug {mutant:?}");
        mutants::set(Some(mutant));
        let is_missed = is_safe();
        mutants::set(None);
        assert!(!is_missed, "{mutant:?} was not found");
    }

    fn assignment(epoch: i32, isr: &[BrokerId]) -> Assignment {
        Assignment {
            leader: LEADER,
            leader_epoch: LeaderEpoch(epoch),
            replicas: vec![LEADER, FOLLOWER],
            isr: isr.to_vec(),
            ..Assignment::default()
        }
    }

    fn follower_at(offset: i64) -> Position {
        Position {
            replica: FOLLOWER,
            broker_epoch: BrokerEpoch(7),
            offset,
            log_start: 0,
            has_room: true,
        }
    }

    fn commit_appends(coordinator: &mut TransactionCoordinator) {
        for effect in coordinator.effects() {
            if let Effect::Append { id, .. } = effect {
                coordinator.appended(Now::default(), id, Ok(0));
            }
        }
    }

    #[test]
    fn follower_cuts_later_epochs() {
        is_found_by(Mutant::CutLaterEpochs, || {
            // The log ends in epoch 7, and an older ZooKeeper gives it a role in epoch 6.
            later_epoch(Some(LeaderEpoch(7)), LeaderEpoch(6)).is_some()
        });
    }

    #[test]
    fn follower_trusts_epoch_that_only_the_leader_has() {
        is_found_by(Mutant::TrustOtherEpoch, || {
            // The follower has no epoch 4, and the leader may not have all of the follower's epoch 3.
            !cut_by_epoch(EpochEnd::from_wire(4, 80), Some((LeaderEpoch(3), 60)), 100, 40).compared
        });
    }

    #[test]
    fn follower_joins_isr_without_records_of_previous_leader() {
        is_found_by(Mutant::JoinBeforeEpochStart, || {
            // The previous leader may have committed 20 records. This one knows only the high watermark 10.
            let mut leader = Leader::new(&assignment(1, &[LEADER]), 20, 0);
            leader.record_fetch(&follower_at(15), 20, 0).unwrap();
            leader.propose_expand(FOLLOWER, 10, &INPUTS).is_none()
        });
    }

    #[test]
    fn leader_trusts_positions_from_before_a_missed_epoch() {
        is_found_by(Mutant::TrustFormerPositions, || {
            let mut leader = Leader::new(&assignment(1, &[LEADER, FOLLOWER]), 0, 0);
            leader.record_fetch(&follower_at(20), 20, 0).unwrap();
            // The follower may have cut its log in epoch 2.
            leader.update_assignment(&assignment(3, &[LEADER, FOLLOWER]), 20, 0);
            leader.high_watermark(20, &INPUTS) < 20
        });
    }

    #[test]
    fn record_is_accepted_after_its_transaction() {
        is_found_by(Mutant::TakeLateRecords, || {
            let (now, producer) = (Now::default(), Producer { id: 7, epoch: 0 });
            let mut coordinator = TransactionCoordinator::new(Config::default(), now);
            coordinator.set_partition_count(1);
            coordinator.begin_load(0, LeaderEpoch(0));
            coordinator.finish_load(now, 0, LeaderEpoch(0));
            let init =
                InitRequest { transactional_id: "a".into(), timeout_ms: 1000, goes_on: None };
            let (id, partitions) = (&init.transactional_id, [TopicPartition::new("t", 0)]);
            let accepted = Ok(vec![ErrorCode::NONE]);
            coordinator.init_producer(now, Token(1), &init, Some(producer.id));
            commit_appends(&mut coordinator);
            coordinator.add_partitions(now, Token(2), id, producer, partitions.to_vec());
            commit_appends(&mut coordinator);
            assert_eq!(coordinator.verify_partitions(id, producer, &partitions), accepted);
            coordinator.end_transaction(now, Token(3), id, producer, false);
            commit_appends(&mut coordinator);
            coordinator.verify_partitions(id, producer, &partitions) != accepted
        });
    }
}
