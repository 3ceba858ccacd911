//! The benchmark: load generators that speak the raw protocols, so that a server is measured and not a client library.
//!
//! Each load runs on several [`program::Program`]s in turn. A [`report::Report`] collects the values of all rounds, and
//! [`pages`] writes the manual's figures from it.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

pub mod bare_broker;
mod brokers;
mod chart;
mod cluster;
mod disk;
mod ensemble;
mod groups;
mod installation;
mod kafka;
mod logs;
mod many;
mod measure;
pub mod pages;
pub mod plan;
pub mod program;
pub mod relay;
pub mod report;
mod scale;
mod scrub;
mod security;
mod side;
mod steady;
mod summary;
mod system_calls;
mod tails;
mod temporary;
mod warm_up;
mod watch_fanout;
mod wear;
mod zk_load;
mod zookeeper;

use plan::Plan;
use report::Report;

/// Loads that start servers of their own in a folder, and add their rows to a report.
type Run = fn(&Plan, &Path, &mut Report) -> Result<()>;

/// Each does nothing unless the plan wants one of its loads.
const RUNS: [(&str, Run); 23] = [
    ("three brokers at a steady rate", steady::three),
    ("allocations", steady::allocations),
    ("one zk-server", zookeeper::on_disk),
    ("one zk-server without a disk", zookeeper::in_memory),
    ("an ensemble", ensemble::under_load),
    ("a million znodes", ensemble::znodes),
    ("one broker", kafka::run),
    ("long rounds of large produces", tails::run),
    ("consumer groups and queues", groups::run),
    ("restarts with many partitions", logs::restarts),
    ("syncs before acknowledgements", logs::flush),
    ("deleted partitions", steady::deletion),
    ("one broker at a steady rate", steady::large),
    ("three brokers", brokers::run),
    ("a broker with TLS", security::broker),
    ("a zk-server with TLS", security::zookeeper),
    ("ACLs", security::acls),
    ("many ACLs", security::many_acls),
    ("bytes written", disk::run),
    ("the wear of one sensor", wear::run),
    ("the scrub", scrub::run),
    ("a node for tests", temporary::run),
    ("large installations", scale::run),
];

/// Runs the loads of a plan in a folder. One that fails leaves the rows of the others. Returns those that failed.
#[allow(clippy::disallowed_methods, reason = "reads the clock, removes the servers' folder")]
#[allow(clippy::print_stderr, reason = "the benchmark's output")]
pub fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Vec<&'static str> {
    let mut failed = Vec::new();
    for (name, run) in RUNS {
        let dir = dir.join("servers");
        let (begun, rows) = (Instant::now(), report.rows.len());
        if let Err(error) = run(plan, &dir, report) {
            eprintln!("{name}: {error:#}");
            failed.push(name);
        } else if report.rows.len() > rows {
            eprintln!("{name}: done after {} s", begun.elapsed().as_secs());
        }
        // The next one needs the room. The folder is missing if no server has started.
        let _ = std::fs::remove_dir_all(dir);
    }
    failed
}
