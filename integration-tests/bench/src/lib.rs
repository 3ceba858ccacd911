//! The benchmark: load generators that speak the raw protocols, so that a server is measured and not a client library.
//!
//! Each load runs on several [`program::Program`]s in turn. A [`report::Report`] collects the values of all rounds, and
//! [`pages`] writes the manual's figures from it.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

mod brokers;
mod chart;
mod cluster;
pub mod conditions;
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
mod reads;
pub mod report;
mod rest;
mod returns;
mod scale;
mod scrub;
mod security;
mod sensors;
mod side;
mod speed;
mod starts;
mod steady;
mod summary;
mod temporary;
mod tls;
mod warm_up;
mod zk_load;
mod zookeeper;

use conditions::{LoadMeter, MAX_FOREIGN_LOAD, Outcome};
use plan::Plan;
use report::Report;

/// Loads that start servers of their own in a folder, and add their rows to a report.
type Run = fn(&Plan, &Path, &mut Report) -> Result<()>;

/// Each does nothing unless the plan wants one of its loads.
const RUNS: [(&str, Run); 21] = [
    ("starts with full logs", starts::run),
    ("the return of six servers", returns::run),
    ("a day of sensors", sensors::run),
    ("large installations", scale::run),
    ("consumers that catch up", reads::run),
    ("three brokers at a steady rate", steady::run),
    ("one zk-server", zookeeper::run),
    ("an ensemble", ensemble::under_load),
    ("a million znodes", ensemble::znodes),
    ("one broker", kafka::run),
    ("the speed of one broker", speed::one_broker),
    ("the speed of three replicas", speed::three_replicas),
    ("the speed across a network", speed::network::run),
    ("consumer groups and queues", groups::run),
    ("syncs before acknowledgements", logs::flush),
    ("three brokers", brokers::run),
    ("a broker with TLS", security::broker),
    ("a zk-server with TLS", security::zookeeper),
    ("ACLs", security::acls),
    ("the scrub", scrub::run),
    ("a node for tests", temporary::run),
];

/// Runs the loads of a plan in a folder. If the run `is_published`, a part that fails or is disturbed gets a second attempt.
#[allow(clippy::print_stderr, reason = "the benchmark's output")]
pub fn run(plan: &Plan, dir: &Path, is_published: bool) -> (Report, Outcome) {
    let mut report = Report::default();
    let mut outcome = Outcome::default();
    for (name, run) in RUNS {
        let rows = report.rows.len();
        let mut shares = attempt(name, run, plan, dir, &mut report);
        if is_published && shares.is_none_or(|[foreign, _]| foreign > MAX_FOREIGN_LOAD) {
            eprintln!("{name}: this attempt is discarded, and the part runs again");
            report.rows.truncate(rows);
            outcome.repeated.push(name);
            shares = attempt(name, run, plan, dir, &mut report);
        }

        keep_rounds(&report);

        let Some([foreign, stolen]) = shares else {
            outcome.failed.push(name);
            continue;
        };
        outcome.foreign_load = outcome.foreign_load.max(foreign);
        outcome.stolen = outcome.stolen.max(stolen);
    }
    (report, outcome)
}

/// Writes the rounds so far into cargo's folder, so that a run that writes no pages does not lose them.
#[allow(clippy::disallowed_methods, clippy::print_stderr, reason = "the benchmark's output")]
fn keep_rounds(report: &Report) {
    let path = harness::proc::target_dir().join("bench.csv");
    if let Err(error) = std::fs::write(&path, report.to_csv()) {
        eprintln!("cannot write {}: {error}", path.display());
    }
}

/// Runs one part. Returns the shares of [`LoadMeter`], or `None` if the part has failed.
#[allow(clippy::disallowed_methods, reason = "reads the clock, removes the servers' folder")]
#[allow(clippy::print_stderr, reason = "the benchmark's output")]
fn attempt(name: &str, run: Run, plan: &Plan, dir: &Path, report: &mut Report) -> Option<[f64; 2]> {
    let dir = dir.join("servers");
    let begun = Instant::now();
    let rows = report.rows.len();
    let measured = LoadMeter::start().and_then(|meter| {
        run(plan, &dir, report)?;
        meter.shares()
    });

    // The next one needs the room. The folder is missing if no server has started.
    let _ = std::fs::remove_dir_all(dir);

    let shares = measured.inspect_err(|error| eprintln!("{name}: {error:#}")).ok()?;
    if report.rows.len() == rows {
        return Some([0.0; 2]);
    }

    let seconds = begun.elapsed().as_secs();
    eprintln!("{name}: done after {seconds} s, with a foreign load of {:.1} %", shares[0] * 100.0);
    Some(shares)
}
