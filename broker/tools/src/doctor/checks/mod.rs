//! The table of checks. Each is a function of the facts alone.

mod access;
mod brokers;
mod ensemble;
mod machines;
mod network;
mod restart;
mod storage;
mod topics;

use std::cmp::Reverse;

use super::facts::Facts;
use super::finding::Finding;

pub(super) use machines::is_elsewhere;

type Check = fn(&Facts) -> Vec<Finding>;

/// The only check that runs with `--restart`, so that the exit code answers that question alone.
const RESTART: &str = "restart";
/// Names that one sentence lists.
const MAX_NAMES: usize = 3;

/// The stable id of each check, and the check.
pub(super) const CHECKS: &[(&str, Check)] = &[
    ("config", machines::check_config),
    ("typo", machines::check_typos),
    ("clock", machines::check_clock),
    ("name", machines::check_host_names),
    ("name-differs", network::check_name_resolution),
    ("port", network::check_reachable_ports),
    ("port-taken", machines::check_ports),
    ("fsync", storage::check_fsync),
    ("disk", machines::check_disk_space),
    ("disk-plan", storage::check_disk_forecast),
    ("wear", storage::check_sd_card_wear),
    ("volatile", machines::check_volatile_folders),
    ("fs-errors", machines::check_fs_errors),
    ("power", machines::check_power),
    ("files", machines::check_open_files),
    ("swap", machines::check_swap),
    ("oom", machines::check_oom),
    ("owner", machines::check_file_owners),
    ("version", machines::check_versions),
    ("cert", access::check_certificates),
    ("rights", access::check_rights),
    ("myid", ensemble::check_myid),
    ("myid-twice", ensemble::check_duplicate_myid),
    ("members", ensemble::check_members),
    ("ticks", ensemble::check_ticks),
    ("even", ensemble::check_even_voters),
    ("one-host", ensemble::check_single_host),
    ("purge", ensemble::check_autopurge),
    ("quorum", ensemble::check_quorum),
    ("lag", ensemble::check_lag),
    ("init", ensemble::check_init_limit),
    ("znode", ensemble::check_znode_sizes),
    ("admin", access::check_admin_commands),
    ("session", brokers::check_session_timeout),
    ("id-twice", brokers::check_duplicate_ids),
    ("data", brokers::check_data),
    ("advertised", brokers::check_advertised),
    ("connect", brokers::check_zookeeper_connect),
    ("unclean", brokers::check_unclean_election),
    ("brokers", topics::check_brokers),
    ("log-dir", topics::check_log_dirs),
    ("factor", topics::check_default_factor),
    ("offsets", topics::check_offsets_topic),
    ("one-copy", topics::check_single_replica),
    ("min-all", topics::check_min_isr_all),
    ("min-one", topics::check_min_isr_one),
    ("leaderless", topics::check_leaderless),
    ("isr", topics::check_isr),
    ("future", topics::check_future_timestamps),
    ("deletion", topics::check_stuck_deletions),
    (RESTART, restart::check_restart),
];

/// All findings, errors first.
pub(super) fn run(facts: &Facts) -> Vec<Finding> {
    let checks = CHECKS.iter();
    let checks = checks.filter(|(id, _)| facts.restart.is_none() || *id == RESTART);
    let findings = checks.flat_map(|(id, check)| {
        let found = check(facts).into_iter();
        found.map(|finding| Finding { id, ..finding })
    });
    let mut findings: Vec<Finding> = findings.collect();
    findings.sort_by_key(|finding| Reverse(finding.level));
    findings
}

/// The first names, and the number of the others.
fn first_few(mut names: Vec<String>) -> String {
    let more = names.len().saturating_sub(MAX_NAMES);
    names.truncate(MAX_NAMES);
    match more {
        0 => names.join(", "),
        _ => format!("{} and {more} more", names.join(", ")),
    }
}

/// Whole gigabytes, or megabytes below 1 GB; rounded down.
fn format_size(bytes: u64) -> String {
    match bytes >> 30 {
        0 => format!("{} MB", bytes >> 20),
        gigabytes => format!("{gigabytes} GB"),
    }
}
