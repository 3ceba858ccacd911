//! Invariants of a cluster of brokers, each in a file of its name. Each looks at what was just seen in the light of all
//! facts, before they change.

mod acknowledged_is_committed;
mod acknowledged_is_not_redelivered;
mod clients_continue;
mod commits_are_kept;
mod committed_is_durable;
mod copy_is_kept;
mod decided_is_kept;
mod epochs_grow;
mod exemptions;
mod expires_when_due;
mod former_runs;
mod full_replica_frees_room;
mod group_settles;
mod in_sync_has_all;
mod isr_is_alive;
mod last_replica_keeps_leading;
mod leader_has_all;
mod leader_is_in_sync;
mod lease_outlasts_load;
mod live_is_not_dead;
mod live_leader_loses_nothing;
mod missing_logs;
mod one_controller;
mod one_history;
mod one_owner;
mod only_owners_commit;
mod overlap_is_announced;
mod own_orders;
mod producers_outlast_full_disk;
mod queue_drains;
mod queue_skips_nothing;
mod read_is_committed;
mod replaced_is_silent;
mod replicas_are_equal;
mod same_epoch_same_record;
mod session_outlasts_cut;
mod stable_is_decided;
mod stable_moves_on;
mod survivors_stay;
mod transactions_are_whole;
mod truncation_is_told;
mod writes_are_fenced;

pub use exemptions::is_exempt;

use super::accident_facts::{AccidentEvent, AccidentFacts, Record};
use super::facts::{Entry, Facts, RecordState, Seen};
use super::group_facts::GroupEvent;
use super::scenarios::UNCLEAN;
use crate::Verdict;

type Check = fn(&Facts, &Seen<'_>) -> Verdict;

/// Name and check.
pub const INVARIANTS: &[(&str, Check)] = &[
    ("OneHistory", one_history::check),
    ("LeaderHasAll", leader_has_all::check),
    ("InSyncHasAll", in_sync_has_all::check),
    ("SameEpochSameRecord", same_epoch_same_record::check),
    ("AcknowledgedIsCommitted", acknowledged_is_committed::check),
    ("ReadIsCommitted", read_is_committed::check),
    ("CommittedIsOnDisk", committed_is_durable::is_on_disk),
    ("CommittedSurvivesCuts", committed_is_durable::survives_cuts),
    ("ClientsContinue", clients_continue::check),
    ("OverlapIsAnnounced", overlap_is_announced::check),
    ("WritesAreFenced", writes_are_fenced::check),
    ("EpochsGrow", epochs_grow::check),
    ("LeaderIsInSync", leader_is_in_sync::check),
    ("IsrIsAlive", isr_is_alive::check),
    ("OneController", one_controller::check),
    ("FormerRunsAreOver", former_runs::check),
    ("ObeysOwnOrders", own_orders::check),
    ("LiveIsNotDead", live_is_not_dead::check),
    ("CommitsAreKept", commits_are_kept::check),
    ("TruncationIsTold", truncation_is_told::check),
    ("TransactionsAreWhole", transactions_are_whole::check),
    ("StableIsDecided", stable_is_decided::check),
    ("StableMovesOn", stable_moves_on::check),
    ("DecidedIsKept", decided_is_kept::check),
    ("ReplacedLeaderIsSilent", replaced_is_silent::leader),
    ("ReplacedCoordinatorIsSilent", replaced_is_silent::coordinator),
    ("LiveLeaderLosesNothing", live_leader_loses_nothing::check),
    ("LastReplicaKeepsLeading", last_replica_keeps_leading::check),
    ("SessionOutlastsCut", session_outlasts_cut::check),
    ("LeaseOutlastsLoad", lease_outlasts_load::check),
    ("ProducersOutlastFullDisk", producers_outlast_full_disk::check),
    ("FullReplicaFreesRoom", full_replica_frees_room::check),
    ("OneOwner", one_owner::check),
    ("OnlyOwnersCommit", only_owners_commit::check),
    ("GroupSettles", group_settles::check),
    ("AcknowledgedIsNotRedelivered", acknowledged_is_not_redelivered::check),
    ("QueueSkipsNothing", queue_skips_nothing::check),
    ("QueueDrains", queue_drains::check),
    ("CopyIsKept", copy_is_kept::check),
    ("SurvivorsStay", survivors_stay::check),
    ("MissingLogNeverLeads", missing_logs::never_leads),
    ("NewLogIsNotMissing", missing_logs::new_is_not_missing),
    ("ExpiresWhenDue", expires_when_due::check),
    ("ReplicasAreEqual", replicas_are_equal::check),
];
