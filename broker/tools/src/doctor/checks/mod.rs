//! The checks of Kafka. Each is a function of the facts alone.

mod access;
mod brokers;
mod damage;
pub(super) mod differences;
pub(super) mod durability;
mod forecast;
pub(super) mod restart;
pub(super) mod settings;
mod storage;
mod topics;

pub(super) use topics::recover_command;

use proto_status::doctor::checks::Check;

pub(super) const CHECKS: &[Check] = &[
    super::own_user::check_own_user,
    access::check_reachable_brokers,
    storage::check_remote_disks,
    storage::check_disk_plan,
    forecast::check_forecasts,
    damage::check_damage,
    storage::check_open_files,
    access::check_rights,
    access::check_reported_problems,
    access::check_client_certificates,
    brokers::check_session_timeout,
    brokers::check_lease_without_quorum,
    brokers::check_duplicate_ids,
    brokers::check_data,
    brokers::check_node_folders,
    brokers::check_advertised,
    brokers::check_duplicate_addresses,
    brokers::check_zookeeper_connect,
    brokers::check_single_server,
    brokers::check_unclean_election,
    durability::check_unsynced_acks,
    durability::check_apache_replicas,
    topics::check_brokers,
    settings::check_factors,
    settings::check_retention,
    settings::check_sizes,
    settings::check_partition_counts,
    differences::check_differences,
    topics::check_offsets_topic,
    topics::check_single_replica,
    topics::check_min_isr_all,
    topics::check_min_isr_one,
    super::group_protocols::check_group_protocols,
    topics::check_future_timestamps,
    topics::check_stuck_deletions,
    super::set_aside::check_set_aside,
    super::strays::check_strays,
    restart::check_restart,
    restart::check_voter_restart,
];
