//! `kafka-log-dirs --damage`, `--scrub` and `--accept-loss`. Java's tool has none of them.
#![allow(clippy::disallowed_methods, reason = "times its questions")]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proto::escape;
use proto_runtime::format::text::{format_count, format_size, format_time};
use proto_runtime::process::clock::now_ms;
use proto_status::findings::Finding;
use proto_status::findings::damage::{Action, DirStatus, Range, RangeState, describe_dir};
use proto_status::scrub::Repair;

use super::survey::{Answer, Survey};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Time without any change after which the tool no longer waits for repairs. One repair may copy a whole segment.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(600);

/// The three actions. Each returns the exit code.
pub(super) struct DamageTool {
    pub(super) survey: Survey,
    /// the value of `--bootstrap-server` in commands, followed by the other options of the connection
    pub(super) servers: String,
}

/// Prints a line that has text from a broker.
fn print_line(line: &str) {
    println!("{}", escape::line(line));
}

fn print_finding(finding: &Finding) {
    print_line(&finding.sentence);
    print_line(&format!("    {}", finding.command));
}

impl DamageTool {
    pub(super) fn list(&self) -> i32 {
        for (broker, path, status) in self.survey.dirs() {
            let dir = describe_dir(broker, path);
            match status.report.last_pass_ms {
                Some(ms) => {
                    print_line(&format!("The last scrub of {dir} ended at {}.", format_time(ms)))
                }
                None => print_line(&format!("No scrub of {dir} has ended yet.")),
            }

            for repair in status.report.recent_repairs(now_ms()) {
                print_repair(broker, repair);
            }
        }

        self.conclude("No damage is known.")
    }

    pub(super) async fn scrub(mut self) -> i32 {
        let before = self.survey.answers.clone();
        self.run_pass().await;
        let passes = self.survey.dirs().map(|(.., status)| status.requested);
        let skipped_files: u64 = passes.map(|pass| pass.unchecked_files).sum();

        self.await_repairs().await;
        for (broker, path, status) in self.survey.dirs() {
            for repair in new_repairs(&before, broker, path, status) {
                print_repair(broker, repair);
            }
        }

        if skipped_files > 0 {
            self.print_problems();
            let segments = format_count(skipped_files as usize, "segment");
            eprintln!("The scrub could not open {segments}: the logs of the brokers name them.");
            return 1;
        }
        self.conclude("All checked replicas are intact.")
    }

    pub(super) async fn accept_loss(mut self, executes: bool) -> i32 {
        if !self.print_plan() {
            println!("No range is lost, so there is no loss to accept.");
            return i32::from(self.print_unchecked());
        }
        if !executes {
            println!("Nothing was changed. Add --execute to give these records up for good.");
            return i32::from(self.print_unchecked());
        }

        self.survey.ask(Action::AcceptLoss).await;
        for (broker, _, status) in self.survey.dirs() {
            for range in &status.given_up {
                print_line(&format!("Broker {broker} has given up {range}."));
            }
        }

        self.await_repairs().await;
        self.conclude("These topics have no damage left.")
    }

    /// Prints the ranges that `--execute` gives up. Returns whether there are any.
    fn print_plan(&self) -> bool {
        let mut has_ranges = false;
        for (broker, _, status) in self.survey.dirs() {
            for range in status.ranges.iter().filter(|range| range.can_be_given_up()) {
                has_ranges = true;
                print_line(&format!("Broker {broker} is missing {range}: {}.", range.reason));
                if range.state == RangeState::WaitsForReplica {
                    println!(
                        "    WARNING: a replica that is away may still have these records. Start its broker instead, \
                         unless its disk is gone."
                    );
                }
            }

            if status.unlisted_ranges > 0 {
                let ranges = format_count(status.unlisted_ranges, "further damaged range");
                println!("Broker {broker} has {ranges}, which --execute may also give up.");
            }
        }
        has_ranges
    }

    /// Repeats the request until each broker has finished its pass. A broker drops a request that is not repeated.
    async fn run_pass(&mut self) {
        let id = (now_ms().unsigned_abs() << 22) ^ u64::from(std::process::id());
        let mut printed_at: Option<Instant> = None;
        loop {
            self.survey.ask(Action::Scrub { id }).await;
            let is_done = self.survey.dirs().all(|(.., status)| status.requested.is_done);

            if is_done || printed_at.is_none_or(|at| at.elapsed() >= PROGRESS_INTERVAL) {
                printed_at = Some(Instant::now());
                self.print_progress();
            }
            if is_done {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn print_progress(&self) {
        for (broker, path, status) in self.survey.dirs() {
            let progress = status.requested.progress;
            if progress.total_bytes == 0 && !status.requested.is_done {
                print_line(&format!("Checking {}", describe_dir(broker, path)));
                continue;
            }

            print_line(&format!(
                "Checked {} of {} in {}",
                format_size(progress.checked_bytes),
                format_size(progress.total_bytes),
                describe_dir(broker, path)
            ));
        }
    }

    /// Waits while a broker works on damage.
    async fn await_repairs(&mut self) {
        let is_busy = |status: &DirStatus| {
            status.has_open_work || status.ranges.iter().any(Range::is_in_progress)
        };
        let count_ranges =
            |survey: &Survey| survey.dirs().map(|(.., status)| status.range_count()).sum::<usize>();

        let mut changed_at = Instant::now();
        let mut printed_count = None;
        while self.survey.dirs().any(|(.., status)| is_busy(status)) {
            let count = count_ranges(&self.survey);
            if printed_count.replace(count) != Some(count) {
                changed_at = Instant::now();
                println!(
                    "Waiting for the brokers, which have {}",
                    format_count(count, "damaged range")
                );
            }
            if changed_at.elapsed() >= REPAIR_TIMEOUT {
                return;
            }

            tokio::time::sleep(POLL_INTERVAL).await;
            self.survey.ask(Action::List).await;
        }
    }

    /// Prints the problems, or `success` if all brokers have answered and have no damage.
    fn conclude(&self, success: &str) -> i32 {
        if self.print_problems() {
            return 1;
        }
        println!("{success}");
        0
    }

    /// Returns whether damage remains, or is unknown.
    fn print_problems(&self) -> bool {
        let mut has_damage = false;
        for (broker, path, status) in self.survey.dirs() {
            for range in &status.ranges {
                print_finding(&range.finding(broker, &self.servers));
            }

            let dir = describe_dir(broker, path);
            if status.unlisted_ranges > 0 {
                let ranges = format_count(status.unlisted_ranges, "further damaged range");
                print_line(&format!(
                    "The logs in {dir} have {ranges}. --topic-list narrows the list."
                ));
            }
            if status.has_open_work {
                print_line(&format!(
                    "A segment in {dir} is suspect, and the broker is examining it."
                ));
            }
            if let Some(finding) = status.report.failing_disk(&dir, now_ms()) {
                print_finding(&finding);
            }
            has_damage |= status.range_count() > 0 || status.has_open_work;
        }

        let has_unchecked = self.print_unchecked();
        has_damage || has_unchecked
    }

    /// Prints the brokers and directories whose damage is unknown. Returns whether there are any.
    fn print_unchecked(&self) -> bool {
        let mut lines = Vec::new();
        for (broker, reason) in &self.survey.unanswered {
            lines.push(format!("Broker {broker} could not be asked: {reason}."));
        }
        for (broker, answer) in &self.survey.answers {
            for path in &answer.failed_dirs {
                lines
                    .push(format!("The log directory {} has failed.", describe_dir(*broker, path)));
            }
        }

        for line in &lines {
            eprintln!("{}", escape::line(line));
        }
        !lines.is_empty()
    }
}

fn print_repair(broker: i32, repair: &Repair) {
    let time = format_time(repair.at_ms);
    print_line(&format!("Broker {broker} has repaired {} at {time}.", repair.subject));
}

/// Returns the repairs of a directory that the answers `before` do not have.
fn new_repairs<'a>(
    before: &BTreeMap<i32, Answer>,
    broker: i32,
    path: &str,
    status: &'a DirStatus,
) -> Vec<&'a Repair> {
    let former = before.get(&broker).and_then(|answer| answer.dirs.get(path));
    let is_known = |repair: &Repair| former.is_some_and(|one| one.report.repairs.contains(repair));
    status.report.repairs.iter().filter(|repair| !is_known(repair)).collect()
}
