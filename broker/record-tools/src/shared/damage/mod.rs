//! Lists damage, runs a scrub and accepts a loss, for `kafka-log-dirs` and `kafka-recover`. Java's tools do none of that.
#![allow(clippy::disallowed_methods, reason = "times its questions")]

mod survey;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proto::escape;
use proto_runtime::format::text::{format_count, format_size, format_time};
use proto_runtime::process::clock::now_ms;
use proto_status::findings::Finding;
use proto_status::findings::damage::{
    Action, DirStatus, Preview, Range, RangeState, STALLED_COPY_ADVICE, describe_dir,
};
use proto_status::scrub::Repair;

use survey::Answer;
pub use survey::Survey;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Time without any change after which the tool no longer waits for repairs. One repair may copy a whole segment.
const REPAIR_TIMEOUT: Duration = Duration::from_mins(10);
/// Limit of that wait before a preview. Only the end of a repair shows whether its range is lost.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// The actions on damage. Those that are whole commands return the exit code.
pub struct DamageTool {
    survey: Survey,
    /// the value of `--bootstrap-server` in commands, followed by the other options of the connection
    servers: String,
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
    /// `servers` and `command_config` are the options with which a further command reaches this cluster.
    pub fn new(survey: Survey, servers: Option<&str>, command_config: Option<&str>) -> Self {
        let mut servers = escape::shell_word(servers.unwrap_or_default()).into_owned();
        if let Some(file) = command_config {
            servers += &format!(" --command-config {}", escape::shell_word(file));
        }
        Self { survey, servers }
    }

    pub fn list(&self) -> i32 {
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

    pub async fn scrub(mut self) -> i32 {
        let before = self.survey.answers.clone();
        self.run_pass().await;
        let passes = self.survey.dirs().map(|(.., status)| status.requested);
        let skipped_files: u64 = passes.map(|pass| pass.unchecked_files).sum();

        self.await_repairs(REPAIR_TIMEOUT).await;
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

    pub async fn accept_loss(mut self, executes: bool) -> i32 {
        if !self.preview_loss(executes).await {
            println!("No range is lost, so there is no loss to accept.");
            let has_failed = if executes { self.print_problems() } else { self.print_unchecked() };
            return i32::from(has_failed);
        }
        if !executes {
            println!("Nothing was changed. Add --execute to give these records up for good.");
            return i32::from(self.print_unchecked());
        }

        if !self.give_up().await {
            return 1;
        }
        self.conclude("These topics have no damage left.")
    }

    /// Gives up the ranges of the preview, and waits until they are removed. Returns whether each broker has done that.
    pub async fn give_up(&mut self) -> bool {
        let is_other_partition =
            |range: &Range| self.survey.partition.is_some_and(|only| only != range.partition);
        if self.survey.dirs().any(|(.., status)| status.ranges.iter().any(is_other_partition)) {
            eprintln!(
                "No damaged range was given up: a broker of an earlier release can do that only for a whole topic."
            );
            return false;
        }

        let asked = self.survey.answers.len();
        self.survey.ask(Action::AcceptLoss, Some(Preview::Plan)).await;
        let mut is_refused = false;
        for (broker, _, status) in self.survey.dirs() {
            for range in &status.given_up {
                print_line(&format!("Broker {broker} has given up {range}."));
            }
            for range in &status.not_previewed {
                is_refused = true;
                print_line(&format!(
                    "The preview has not shown {range}, so broker {broker} gives up nothing of that partition."
                ));
            }
        }
        if is_refused {
            eprintln!(
                "The loss has grown. Run the command without --execute, read its plan, and then add --execute again."
            );
            return false;
        }

        self.await_repairs(REPAIR_TIMEOUT).await;
        // The answer to the order covers only the topics that it has named.
        self.survey.ask(Action::List, None).await;
        if self.survey.answers.len() < asked {
            self.print_unchecked();
            return false;
        }
        true
    }

    /// Prints the ranges that `--execute` gives up, and has the brokers remember them. Returns whether there are any.
    pub async fn preview_loss(&mut self, executes: bool) -> bool {
        self.await_repairs(PREVIEW_TIMEOUT).await;
        let preview = if executes { Preview::Plan } else { Preview::DryRun };
        self.survey.ask(Action::List, Some(preview)).await;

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
            if status.unlisted_lost_offsets > 0 {
                println!("    It gives up {} of their offsets.", status.unlisted_lost_offsets);
            }
        }

        if has_ranges {
            println!(
                "If one of these offsets has ended a transaction, the result of that whole transaction may be lost too."
            );
        }
        has_ranges
    }

    /// Repeats the request until each broker has finished its pass. A broker drops a request that is not repeated.
    async fn run_pass(&mut self) {
        let id = (now_ms().unsigned_abs() << 22) ^ u64::from(std::process::id());
        let mut printed_at: Option<Instant> = None;
        loop {
            self.survey.ask(Action::Scrub { id }, None).await;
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

    /// Waits while a broker works on damage, until nothing has changed for `timeout`.
    async fn await_repairs(&mut self, timeout: Duration) {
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
            if changed_at.elapsed() >= timeout {
                return;
            }

            tokio::time::sleep(POLL_INTERVAL).await;
            self.survey.ask(Action::List, None).await;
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
        let has_damage = self.print_damage();
        let has_unchecked = self.print_unchecked();
        has_damage || has_unchecked
    }

    /// Prints the damage of the brokers that have answered. Returns whether there is any.
    pub fn print_damage(&self) -> bool {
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
            if let Some(sentence) = status.describe_stalled_copy(broker) {
                print_line(&format!("{sentence} To go on with the copy, {STALLED_COPY_ADVICE}."));
            } else if status.has_open_work {
                print_line(&format!(
                    "A segment in {dir} is suspect, and the broker is examining it, or a log there is being compared with another replica."
                ));
            }
            if let Some(finding) = status.report.failing_disk(&dir, now_ms()) {
                print_finding(&finding);
            }
            has_damage |= status.range_count() > 0 || status.has_open_work;
        }
        has_damage
    }

    /// Names the brokers that have not answered, for a command that also works without them.
    pub fn print_unknown(&self) {
        for broker in self.survey.unanswered.keys() {
            println!("The damage on broker {broker} is unknown.");
        }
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
