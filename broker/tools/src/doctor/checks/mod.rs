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
    ("config", machines::config),
    ("clock", machines::clock),
    ("name", machines::name),
    ("name-differs", network::name_differs),
    ("port", network::port),
    ("port-taken", machines::port_taken),
    ("fsync", storage::fsync),
    ("disk", machines::disk),
    ("disk-plan", storage::disk_plan),
    ("wear", storage::wear),
    ("volatile", machines::volatile),
    ("fs-errors", machines::fs_errors),
    ("power", machines::power),
    ("files", machines::open_files),
    ("swap", machines::swap),
    ("oom", machines::oom),
    ("owner", machines::owner),
    ("version", machines::version),
    ("cert", access::cert),
    ("rights", access::rights),
    ("myid", ensemble::myid),
    ("myid-twice", ensemble::myid_twice),
    ("members", ensemble::members),
    ("ticks", ensemble::ticks),
    ("even", ensemble::even),
    ("one-host", ensemble::one_host),
    ("purge", ensemble::purge),
    ("quorum", ensemble::quorum),
    ("lag", ensemble::lag),
    ("init", ensemble::init),
    ("znode", ensemble::znode),
    ("admin", access::admin),
    ("session", brokers::session),
    ("id-twice", brokers::id_twice),
    ("advertised", brokers::advertised),
    ("connect", brokers::connect),
    ("unclean", brokers::unclean),
    ("brokers", topics::brokers),
    ("log-dir", topics::log_dir),
    ("offsets", topics::offsets),
    ("one-copy", topics::one_copy),
    ("min-all", topics::min_all),
    ("min-one", topics::min_one),
    ("leaderless", topics::leaderless),
    ("isr", topics::isr),
    ("future", topics::future),
    ("deletion", topics::deletion),
    (RESTART, restart::restart),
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
