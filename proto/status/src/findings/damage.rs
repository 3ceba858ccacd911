//! Damage in a broker's log directory, and the state of its scrub. A request of DescribeLogDirs has a [`Question`] as JSON in a
//! tagged field, and the broker adds a [`DirStatus`] to each directory. The tool, the doctor, the page and `why` share these
//! sentences.

use std::collections::BTreeSet;
use std::fmt;

use proto::escape;
use proto_runtime::format::text::format_count;
use serde::{Deserialize, Serialize};

use super::{Finding, Level, Rule};
use crate::scrub::{Progress, Report};

/// Ranges of one directory that get a finding of their own.
const MAX_RANGE_FINDINGS: usize = 20;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    #[default]
    List,
    /// Asks for a pass at full speed. The client chooses the id, and repeats the question until the pass is done.
    Scrub { id: u64 },
    /// Gives up the ranges that no running replica has.
    AcceptLoss,
}

/// The occasion on which a tool shows the ranges that an operator can give up. The broker gives up no others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Preview {
    /// A command without `--execute`.
    DryRun,
    /// The plan that a command with `--execute` prints.
    Plan,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Question {
    pub action: Action,
    /// empty: all topics
    pub topics: BTreeSet<String>,
    /// narrows the list and the loss to one partition of each topic
    pub partition: Option<i32>,
    /// With [`Action::List`], the tool shows the answer. With [`Action::AcceptLoss`], it has shown a plan.
    pub preview: Option<Preview>,
}

impl Question {
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    pub fn from_json(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    pub fn covers(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.contains(topic)
    }

    pub fn covers_partition(&self, topic: &str, partition: i32) -> bool {
        self.covers(topic) && self.partition.is_none_or(|only| only == partition)
    }
}

/// The state of a range's repair, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RangeState {
    Lost,
    WaitsForReplica,
    WaitsForRoom,
    /// The broker cannot write the repaired segment, and retries.
    Failed,
    /// The operator has given the range up, and the broker is about to remove it.
    Accepted,
    /// Also stands for a state of a later version.
    #[serde(other)]
    Pending,
}

/// Offsets of one replica that are not intact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    pub topic: String,
    pub partition: i32,
    pub first_offset: i64,
    pub last_offset: i64,
    /// a clause such as "a batch has a wrong checksum"
    pub reason: String,
    pub state: RangeState,
}

/// `offsets 5 to 9 of orders-0`, or `offset 5 of orders-0`
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, first_offset, last_offset, .. } = self;
        if first_offset == last_offset {
            return write!(f, "offset {first_offset} of {topic}-{partition}");
        }
        write!(f, "offsets {first_offset} to {last_offset} of {topic}-{partition}")
    }
}

impl Range {
    pub fn offset_count(&self) -> u64 {
        let count = self.last_offset.saturating_sub(self.first_offset).saturating_add(1);
        u64::try_from(count).unwrap_or(0)
    }

    /// Whether the broker resolves this range without an operator.
    pub fn is_in_progress(&self) -> bool {
        matches!(self.state, RangeState::Pending | RangeState::Accepted)
    }

    /// Whether an operator can accept the loss of this range.
    pub fn can_be_given_up(&self) -> bool {
        matches!(self.state, RangeState::Lost | RangeState::WaitsForReplica)
    }

    /// `servers` is the address for the command.
    pub fn finding(&self, broker: i32, servers: &str) -> Finding {
        let topic = escape::name_or(&self.topic, "TOPIC");
        let tool = format!("kafka-log-dirs.sh --bootstrap-server {servers}");
        let watch = format!("{tool} --damage --topic-list {topic}");

        let (level, outcome, command) = match self.state {
            RangeState::Lost => (
                Level::Error,
                "No replica has an intact copy, so these records are lost",
                format!("{tool} --accept-loss --topic-list {topic}"),
            ),
            RangeState::WaitsForReplica => (
                Level::Error,
                "The repair waits for a replica that is away",
                "start all brokers that have a replica of this partition".to_owned(),
            ),
            RangeState::WaitsForRoom => (
                Level::Error,
                "The repair waits for disk space",
                "free space on that disk, but remove nothing in the log directory".to_owned(),
            ),
            RangeState::Failed => (
                Level::Error,
                "The broker cannot write the repair",
                "search the log of that broker for: A repair has failed".to_owned(),
            ),
            RangeState::Accepted => {
                (Level::Warning, "The loss is accepted, and the broker removes the range", watch)
            }
            RangeState::Pending => (Level::Warning, "The repair is in progress", watch),
        };

        let sentence = format!("Broker {broker} cannot serve {self}: {}. {outcome}.", self.reason);
        Rule::Damage.finding(level, sentence, command)
    }
}

/// A pass that a client has asked for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestedPass {
    pub progress: Progress,
    /// segments that the pass could not read, for another reason than damage
    pub unchecked_files: u64,
    pub is_done: bool,
}

/// The next step for a stalled copy.
pub const STALLED_COPY_ADVICE: &str = "free space on that broker's disk, but remove nothing in the log directory. Its log names any other cause";

/// A broker's answer for one log directory. Ranges and open work concern only the topics of the question.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DirStatus {
    /// The list of damage is empty, because the logs themselves know their ranges.
    pub report: Report,
    /// the worst first
    pub ranges: Vec<Range>,
    /// further ranges, for which the answer has no room
    pub unlisted_ranges: usize,
    /// the offsets in those ranges that an operator can give up
    pub unlisted_lost_offsets: u64,
    /// a suspect segment is not inspected yet, or indexes are not rebuilt yet
    pub has_open_work: bool,
    /// If all open work consists of copies that wait for room or have failed, the partition of one of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stalled_copy: Option<String>,
    /// the answer to [`Action::Scrub`]
    pub requested: RequestedPass,
    /// the answer to [`Action::AcceptLoss`]
    pub given_up: Vec<Range>,
    /// ranges that a preview has not shown, so that [`Action::AcceptLoss`] has changed nothing in their partitions
    pub not_previewed: Vec<Range>,
}

impl DirStatus {
    /// Describes the stalled copy of this broker, if it has one.
    pub fn describe_stalled_copy(&self, broker: i32) -> Option<String> {
        let partition = self.stalled_copy.as_ref()?;
        Some(format!(
            "Broker {broker} has to copy {partition} again, and that copy waits for disk space or has failed. Consumers may get \
             deleted keys while that broker leads it."
        ))
    }

    /// Records the open work of one log. `stalled_copy` is its partition, if that work is a stalled copy.
    pub fn add_open_work(&mut self, stalled_copy: Option<String>) {
        if !self.has_open_work || stalled_copy.is_none() {
            self.stalled_copy = stalled_copy;
        }
        self.has_open_work = true;
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    pub fn from_json(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len().saturating_add(self.unlisted_ranges)
    }

    /// Returns the problems of the directory `path` that need an operator's attention.
    pub fn findings(&self, broker: i32, path: &str, servers: &str, now_ms: i64) -> Vec<Finding> {
        let named = self.ranges.iter().take(MAX_RANGE_FINDINGS);
        let mut findings: Vec<Finding> = named.map(|one| one.finding(broker, servers)).collect();

        let tool = format!("kafka-log-dirs.sh --bootstrap-server {servers}");
        let folder = describe_dir(broker, path);
        let unnamed = self.range_count() - findings.len();
        if unnamed > 0 {
            let ranges = format_count(unnamed, "further damaged range");
            let sentence = format!("The logs in {folder} have {ranges}.");
            findings.push(Rule::Damage.warning(sentence, format!("{tool} --damage")));
        }

        findings.extend(
            self.describe_stalled_copy(broker)
                .map(|sentence| Rule::Damage.warning(sentence, STALLED_COPY_ADVICE)),
        );
        findings.extend(self.report.failing_disk(&folder, now_ms));
        findings
    }
}

/// A partition with replicas on a broker that is about to stop, and on its [`Peer`].
#[derive(Debug, Clone, Copy)]
pub struct SharedPartition<'a> {
    pub topic: &'a str,
    pub index: i32,
    pub are_all_in_sync: bool,
}

/// Another broker than the one that is about to stop.
#[derive(Debug, Clone)]
pub struct Peer<'a> {
    pub id: i32,
    /// `None` if the broker has not answered. Apache's broker repairs nothing, and answers without a status.
    pub dirs: Option<Vec<&'a DirStatus>>,
    pub shared: Vec<SharedPartition<'a>>,
}

impl Peer<'_> {
    /// Returns the reason why the stop of broker `source` has to wait. The doctor and `deploy.sh` share this rule.
    ///
    /// A replica stays in the ISR while it is repaired or copied again, and that broker may have its only source.
    pub fn explain_wait(&self, source: i32) -> Option<String> {
        let state = match &self.dirs {
            _ if self.shared.is_empty() => return None,
            None => "does not say whether it repairs a log",
            Some(dirs) if dirs.iter().any(|dir| self.may_need_source(dir)) => {
                "still checks or copies a log"
            }
            Some(_) => return None,
        };
        Some(format!("broker {} {state}, and may need the replica of broker {source}", self.id))
    }

    fn may_need_source(&self, dir: &DirStatus) -> bool {
        let is_in_repair = |range: &Range| {
            let is_named = |shared: &&SharedPartition| {
                shared.topic == range.topic && shared.index == range.partition
            };
            self.shared.iter().find(is_named).is_some_and(|shared| match range.state {
                RangeState::Pending => true,
                // A range keeps this state until the attempt that follows the replica's return has ended.
                RangeState::WaitsForReplica => shared.are_all_in_sync,
                _ => false,
            })
        };

        // The worst ranges are first, so those after a pending one are pending too.
        let has_unlisted_repairs = dir.unlisted_ranges > 0
            && dir.ranges.last().is_some_and(|range| range.state == RangeState::Pending);

        // The copy of a compacted log has no range, so the answer does not name its partition.
        let has_running_work = dir.has_open_work && dir.stalled_copy.is_none();
        has_running_work || has_unlisted_repairs || dir.ranges.iter().any(is_in_repair)
    }
}

/// Names a log directory in a sentence.
pub fn describe_dir(broker: i32, path: &str) -> String {
    format!("{path} of broker {broker}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(state: RangeState) -> Range {
        Range {
            topic: "orders".to_owned(),
            partition: 0,
            first_offset: 5,
            last_offset: 9,
            reason: "a batch has a wrong checksum".to_owned(),
            state,
        }
    }

    #[test]
    fn only_a_lost_range_gets_the_advice_to_accept_the_loss() {
        let lost = range(RangeState::Lost).finding(1, "pi1:9092");
        assert!(lost.sentence.contains("offsets 5 to 9 of orders-0"));
        assert!(lost.command.ends_with("pi1:9092 --accept-loss --topic-list orders"));

        for state in [RangeState::WaitsForReplica, RangeState::WaitsForRoom, RangeState::Pending] {
            assert!(!range(state).finding(1, "pi1:9092").command.contains("accept"));
        }
    }

    #[test]
    fn stop_waits_only_for_a_repair_that_can_end() {
        for (state, are_all_in_sync, must_wait) in [
            (RangeState::Pending, false, true),
            (RangeState::WaitsForReplica, true, true),
            (RangeState::WaitsForReplica, false, false),
            (RangeState::WaitsForRoom, true, false),
            (RangeState::Failed, true, false),
            (RangeState::Lost, true, false),
        ] {
            let dir = DirStatus { ranges: vec![range(state)], ..DirStatus::default() };
            let shared = vec![SharedPartition { topic: "orders", index: 0, are_all_in_sync }];
            let peer = Peer { id: 1, dirs: Some(vec![&dir]), shared };
            assert_eq!(peer.explain_wait(2).is_some(), must_wait, "{state:?}");
        }
    }

    #[test]
    fn stalled_copy_hides_no_running_work() {
        for (stalled, must_wait) in
            [([true, true], false), ([true, false], true), ([false, true], true)]
        {
            let mut dir = DirStatus::default();
            for is_stalled in stalled {
                dir.add_open_work(is_stalled.then(|| "orders-0".to_owned()));
            }
            let shared = vec![SharedPartition { topic: "orders", index: 0, are_all_in_sync: true }];
            let peer = Peer { id: 1, dirs: Some(vec![&dir]), shared };
            assert_eq!(peer.explain_wait(2).is_some(), must_wait, "{stalled:?}");
        }
    }

    #[test]
    fn many_ranges_give_few_findings() {
        let ranges = vec![range(RangeState::Lost); 100];
        let status = DirStatus { ranges, unlisted_ranges: 7, ..DirStatus::default() };

        let findings = status.findings(1, "/data", "pi1:9092", 0);
        assert_eq!(findings.len(), MAX_RANGE_FINDINGS + 1);
        assert!(findings[MAX_RANGE_FINDINGS].sentence.contains("87 further damaged ranges"));
    }

    #[test]
    fn later_versions_may_add_states_but_an_unknown_action_is_not_guessed() {
        let status = DirStatus { ranges: vec![range(RangeState::Lost)], ..DirStatus::default() };
        let later = status.to_json().replace("\"lost\"", "\"new-state\"");
        assert_eq!(DirStatus::from_json(&later).unwrap().ranges, [range(RangeState::Pending)]);

        assert_eq!(Question::from_json(r#"{"action":"new-action"}"#), None);
    }
}
