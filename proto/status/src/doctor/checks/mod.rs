//! The checks of machines and of ZooKeeper. Each is a function of the facts alone.

mod access;
mod clocks;
mod ensemble;
mod machines;
mod network;
mod service;
mod settings;
mod storage;

use std::cmp::Reverse;

use proto_runtime::process::clock::now_ms;

use super::KafkaSupport;
use super::facts::{Facts, Kafka};
use crate::cluster::outage;
use crate::findings::{Finding, Rule};

pub use access::unprivileged_finding;
pub use clocks::check_own_clock;
pub use ensemble::find_duplicates;
pub use machines::findings_per_item;
pub use network::firewall_command;
pub use service::{open_files_command, start_command};
pub use storage::low_space_finding;

pub type Check = fn(&Facts) -> Vec<Finding>;

const CHECKS: &[Check] = &[
    settings::check_refusals,
    settings::check_force_sync,
    settings::check_shared_ports,
    clocks::check_differences,
    clocks::check_own_clock,
    machines::check_host_names,
    network::check_name_resolution,
    network::check_reachable_ports,
    machines::check_ports,
    storage::check_fsync,
    storage::check_disk_space,
    storage::check_sd_card_wear,
    machines::check_volatile_folders,
    machines::check_fs_errors,
    storage::check_scrub,
    crate::findings::backups::check,
    crate::findings::notifications::check,
    machines::check_client_limit,
    machines::check_power,
    machines::check_swap,
    machines::check_oom,
    machines::check_file_owners,
    machines::check_versions,
    access::check_certificates,
    access::check_logins,
    access::check_rights,
    access::check_unreadable,
    ensemble::check_myid,
    ensemble::check_duplicate_myid,
    ensemble::check_members,
    ensemble::check_wildcards,
    ensemble::check_standalone,
    ensemble::check_ticks,
    ensemble::check_even_voters,
    ensemble::check_single_host,
    ensemble::check_autopurge,
    storage::check_refused_data,
    storage::check_dropped_znodes,
    ensemble::check_quorum,
    ensemble::check_lag,
    ensemble::check_init_limit,
    ensemble::check_znode_sizes,
    access::check_admin_commands,
    access::check_open_znodes,
];

/// Returns all findings, errors first.
pub fn run(facts: &Facts, kafka: Option<&dyn KafkaSupport>) -> Vec<Finding> {
    let checks = CHECKS.iter().chain(kafka.into_iter().flat_map(|kafka| kafka.checks()));
    let mut findings: Vec<Finding> = checks.flat_map(|check| check(facts)).collect();
    findings.extend(settings::check_warnings(facts, &findings));

    // Hidden topics may be in any state.
    let cluster =
        if facts.kafka().is_some_and(Kafka::hides_topics) { None } else { facts.cluster() };
    outage::explain(&mut findings, cluster.as_ref(), &facts.servers(), now_ms());

    if let Some(file) = &facts.command_config {
        let servers = format!("--bootstrap-server {} ", facts.broker_address());
        let with_file = format!("{servers}--command-config {} ", proto::escape::shell_word(file));
        for finding in findings.iter_mut().filter(|one| one.command.contains(&servers)) {
            let command = finding.command.replace("--command-config admin.properties ", "");
            finding.command = command.replace(&servers, &with_file);
        }
    }

    // The doctor's lines end with an id, and have no full stop.
    for finding in &mut findings {
        finding.sentence.truncate(finding.sentence.trim_end_matches('.').len());
    }

    // An edit of the file that an image's entry point has written would not outlast the restart.
    for finding in &mut findings {
        if finding.file.as_deref() == Some(crate::tool::installation::FILE_OF_IMAGE)
            && finding.command.starts_with("set ")
        {
            finding.command.insert_str(0, "in the container's variables: ");
        }
    }

    // The exit code of `--restart` answers that question alone.
    findings.retain(|finding| facts.restart.is_none() || finding.rule == Rule::Restart);
    findings.sort_by_key(|finding| (Reverse(finding.level), finding.cause.is_none(), finding.rule));
    findings
}
