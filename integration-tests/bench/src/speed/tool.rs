//! Apache's own `kafka-producer-perf-test.sh` as the load, so that a reader can repeat a row without this benchmark.
//! `Tools.java` keeps its JVM warm. A new one would spend most of a round on its compilers, and take the cores from the brokers.

#![allow(clippy::disallowed_methods, reason = "runs a tool")]

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::{BYTE_RATE, MAX_ROUNDS, RECORD_RATE};
use crate::plan::Plan;
use crate::program::Each;
use crate::report::{P50, P99, P999, Report};
use crate::side::class_path;

const ROUND_SECONDS: u64 = 3;
/// A consumer's figures leave out the first second.
const PACED_SECONDS: u64 = 6;
/// The first run on a topic, which shows its rate, sends this many bytes.
const PROBE_BYTES: usize = 1 << 20;
/// The tool takes this rate for full speed.
const UNLIMITED: i64 = -1;

/// A topic of one program.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) broker: SocketAddr,
    pub(super) topic: String,
    pub(super) record_bytes: usize,
}

/// The figures of a run. Its latencies end at the consumer if it has one, and else at the producer's answer.
#[derive(Debug, PartialEq)]
pub(super) struct Summary {
    pub(super) records_per_second: f64,
    record_bytes: usize,
    percentiles_ms: [f64; 3],
}

/// The JVM of the tool. A drop ends it.
pub(super) struct Tool {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    is_new: bool,
}

impl Tool {
    pub(super) fn start() -> Result<Self> {
        let mut java = Command::new("java");
        java.args(["-Xmx512M", "-Duser.language=en", "-Duser.country=US", "-Dpeer.log=WARN"]);
        java.args(["-cp", &class_path("kafka-3.9.2")?]);
        java.arg(harness::proc::repo_root().join("integration-tests/bench/Tools.java"));

        let mut child = java.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = child.stdin.take().context("the tool has no input")?;
        let output = child.stdout.take().context("the tool has no output")?;
        Ok(Self { child, input, output: BufReader::new(output), is_new: true })
    }

    /// Whether the tool has sent nothing yet.
    pub(super) fn is_new(&self) -> bool {
        self.is_new
    }

    /// Runs the rounds of a load at full speed. Before them, each JVM gets that load for `warm_up_seconds`, and each other
    /// program for a third of that.
    pub(super) fn run_at_full_speed(
        &mut self,
        plan: &Plan,
        targets: &Each<Target>,
        warm_up_seconds: u64,
    ) -> Result<Vec<Each<Summary>>> {
        let warm_up = Duration::from_secs(plan.shrunk(warm_up_seconds));
        let mut counts = targets.try_map(|program, target| {
            let time = if program.is_java() { warm_up } else { warm_up / 3 };
            let rate = self.warm_up(target, time)?;
            Ok((target, rate as u64 * plan.shrunk(ROUND_SECONDS)))
        })?;

        let run = |_, (target, records): &mut (&Target, u64)| self.run(target, *records, UNLIMITED);
        counts.rounds(plan.rounds.min(MAX_ROUNDS), run)
    }

    /// Runs the rounds of a load at a fixed rate, with a consumer.
    pub(super) fn run_paced(
        &mut self,
        plan: &Plan,
        targets: &mut Each<Target>,
        records_per_second: u64,
    ) -> Result<Vec<Each<Summary>>> {
        let records = records_per_second * plan.shrunk(PACED_SECONDS);
        let mut run = |_, target: &mut Target| self.run(target, records, records_per_second as i64);

        // The first round warms up the code of the consumer, and that which serves it.
        targets.rounds(1, &mut run)?;
        targets.rounds(plan.rounds.min(MAX_ROUNDS), run)
    }

    /// Sends at full speed for at least this time, and returns the last rate in records a second.
    fn warm_up(&mut self, target: &Target, time: Duration) -> Result<f64> {
        let probe_records = (PROBE_BYTES / target.record_bytes) as u64;
        let mut rate = self.run(target, probe_records, UNLIMITED)?.records_per_second;

        let begun = Instant::now();
        while begun.elapsed() < time {
            rate = self.run(target, rate.ceil() as u64, UNLIMITED)?.records_per_second;
        }
        Ok(rate)
    }

    fn run(&mut self, target: &Target, records: u64, rate: i64) -> Result<Summary> {
        // Dirty pages of the previous round are another program's.
        nix::unistd::sync();
        self.is_new = false;
        let Target { broker, topic, record_bytes } = target;
        writeln!(self.input, "{broker} {topic} {records} {record_bytes} {rate}")?;

        let mut output = String::new();
        while !output.ends_with("done\n") {
            ensure!(self.output.read_line(&mut output)? > 0, "the tool has ended: {output}");
        }
        parse_summary(&output, records, *record_bytes)
            .with_context(|| format!("the tool has not sent all {records} records: {output}"))
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads the lines that have percentiles: that of the producer, and then perhaps that of the consumer.
fn parse_summary(output: &str, records: u64, record_bytes: usize) -> Option<Summary> {
    let number_before =
        |line: &str, label| line.split_once(label)?.0.rsplit(' ').next()?.parse::<f64>().ok();
    let mut lines = output.lines().filter(|line| line.contains(" ms 99th"));
    let produced = lines.next()?;
    let last = lines.next().unwrap_or(produced);
    if number_before(produced, " records sent")? as u64 != records {
        return None;
    }

    let [p50, p99, p999] =
        [" ms 50th", " ms 99th", " ms 99.9th"].map(|label| number_before(last, label));
    Some(Summary {
        records_per_second: number_before(produced, " records/sec")?,
        record_bytes,
        percentiles_ms: [p50?, p99?, p999?],
    })
}

pub(super) fn add_rows(report: &mut Report, load: &str, rounds: &[Each<Summary>]) {
    report.add_values(load, RECORD_RATE, rounds, |run| run.records_per_second);
    // The tool's own "MB" are MiB.
    let megabytes = |run: &Summary| run.records_per_second * run.record_bytes as f64 / 1e6;
    report.add_values(load, BYTE_RATE, rounds, megabytes);
    for (index, metric) in [P50, P99, P999].into_iter().enumerate() {
        report.add_values(load, metric, rounds, |run| run.percentiles_ms[index]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_the_latencies_of_the_consumer_and_needs_all_records() {
        let produced = "40 records sent, 8.0 records/sec (0.01 MB/sec), 3.0 ms avg latency, 9.0 ms max latency.\n\
            90 records sent, 7.5 records/sec (0.01 MB/sec), 3.10 ms avg latency, 9.00 ms max latency, 2 ms 50th, 4 ms 95th, 5 ms 99th, 9 ms 99.9th.\n";
        let consumed =
            format!("{produced}90 records consumed, 3 ms 50th, 7 ms 99th, 11 ms 99.9th\n");
        let summary =
            |percentiles_ms| Summary { records_per_second: 7.5, record_bytes: 100, percentiles_ms };

        assert_eq!(parse_summary(produced, 90, 100), Some(summary([2.0, 5.0, 9.0])));
        assert_eq!(parse_summary(&consumed, 90, 100), Some(summary([3.0, 7.0, 11.0])));
        assert_eq!(parse_summary(produced, 91, 100), None);
    }
}
