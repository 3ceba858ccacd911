//! Apache's own `kafka-producer-perf-test.sh` as the load, so that a reader can repeat one row without this benchmark.

#![allow(clippy::disallowed_methods, reason = "runs a tool")]

use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{BYTE_RATE, MAX_ROUNDS, RECORD_BYTES, RECORD_RATE, TOPIC, megabytes};
use crate::installation::Single;
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{P99, P999, Report};
use crate::side::class_path;

pub(super) const LOAD: &str = "one broker, kafka-producer-perf-test";

const RECORDS: u64 = 1_000_000;

/// The figures of the tool's last line.
pub(super) struct Summary {
    records: f64,
    records_per_second: f64,
    p99_ms: f64,
    p999_ms: f64,
}

pub(super) fn run(plan: &Plan, brokers: &Each<Single>, report: &mut Report) -> Result<()> {
    // The tool needs a JVM.
    if plan.ours_only || !plan.wants(Group::Speed, LOAD) {
        return Ok(());
    }

    let mut addrs = brokers.try_map(|_, single| Ok(single.broker.addr))?;
    let produce = |_, addr: &mut SocketAddr| run_tool(*addr, TOPIC, plan.shrunk(RECORDS));
    // The first round warms the brokers up.
    addrs.rounds(1, produce)?;
    let rounds = addrs.rounds(plan.rounds.min(MAX_ROUNDS), produce)?;
    add_rows(report, LOAD, &rounds);
    Ok(())
}

pub(super) fn add_rows(report: &mut Report, load: &str, rounds: &[Each<Summary>]) {
    report.add_values(load, RECORD_RATE, rounds, |run| run.records_per_second);
    // The tool's own "MB" are MiB.
    report.add_values(load, BYTE_RATE, rounds, |run| megabytes(run.records_per_second));
    report.add_values(load, P99, rounds, |run| run.p99_ms);
    report.add_values(load, P999, rounds, |run| run.p999_ms);
}

pub(super) fn run_tool(broker: SocketAddr, topic: &str, records: u64) -> Result<Summary> {
    let mut tool = Command::new("java");
    tool.args(["-Xmx512M", "-Duser.language=en", "-Duser.country=US", "-Dpeer.log=WARN"]);
    tool.args(["-cp", &class_path("kafka-3.9.2")?, "org.apache.kafka.tools.ProducerPerformance"]);
    tool.args(["--topic", topic, "--num-records", &records.to_string()]);
    tool.args(["--record-size", &RECORD_BYTES.to_string(), "--throughput", "-1"]);
    tool.args(["--producer-props", &format!("bootstrap.servers={broker}")]);

    // Dirty pages of the previous round are another program's.
    nix::unistd::sync();
    let output = tool.output()?;

    let summary = String::from_utf8_lossy(&output.stdout).lines().find_map(parse_summary);
    let summary =
        summary.with_context(|| format!("the tool has printed no summary: {output:?}"))?;
    ensure!(summary.records as u64 == records, "the tool has not sent all records: {output:?}");
    Ok(summary)
}

/// Returns `None` for a line of progress, which has no percentiles.
fn parse_summary(line: &str) -> Option<Summary> {
    let number_before = |label| line.split_once(label)?.0.rsplit(' ').next()?.parse().ok();
    Some(Summary {
        records: number_before(" records sent")?,
        records_per_second: number_before(" records/sec")?,
        p99_ms: number_before(" ms 99th")?,
        p999_ms: number_before(" ms 99.9th")?,
    })
}
