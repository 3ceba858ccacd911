//! The answer of one machine to `deploy.sh --status`. The code here reads no file, socket or clock.
//!
//! `machine/status.rs` is the driver, and `scripts/deploy/status.sh` reads the lines.

use std::collections::BTreeSet;
use std::fmt;

use proto::escape;
use proto_status::cluster::outage::Cause;
use proto_status::findings::{Level, Rule};
use serde::Deserialize;
use serde_json::Value;

/// The only line of a machine whose broker can be asked only with the owner's key.
pub(crate) const NEEDS_KEY: &str = "needs-key";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ServerState {
    /// The server serves clients, in this role.
    Serves(String),
    /// The server answers, and serves no clients for this reason.
    Waits(&'static str),
    /// No process listens on its port. The text is the state of its unit.
    Closed(String),
    Silent,
    /// The port is open, and this user has no keys for it.
    NotAsked,
    /// The server refuses the keys, or the client refuses the server's.
    Refused(String),
}

impl ServerState {
    pub(crate) fn of_broker(id: Option<i64>, is_controller: bool) -> Self {
        let name = id.map_or("broker".to_owned(), |id| format!("broker {id}"));
        Self::Serves(if is_controller { format!("{name}, controller") } else { name })
    }
}

impl fmt::Display for ServerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Serves(role) => f.write_str(role),
            Self::Waits(reason) => f.write_str(reason),
            Self::Closed(unit) if unit == "inactive" => f.write_str("stopped"),
            Self::Closed(unit) => write!(f, "port closed, unit {unit}"),
            Self::Silent => f.write_str("no answer"),
            Self::NotAsked => f.write_str("not asked, for lack of a status page and of a key"),
            Self::Refused(reason) => write!(f, "not asked: {reason}"),
        }
    }
}

/// A finding in the JSON of the doctor or of a status page.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Finding {
    id: Option<String>,
    level: String,
    file: Option<String>,
    line: Option<u32>,
    sentence: String,
    command: Option<String>,
    cause: Option<Cause>,
}

impl Finding {
    fn is_error(&self) -> bool {
        self.level == Level::Error.name()
    }

    /// Whether the doctor reports by this rule that it lacks the rights for a check.
    fn is_skipped_check(&self, rule: Rule) -> bool {
        self.id.as_deref() == rule.doctor_id()
            && !self.is_error()
            && self.sentence.starts_with("not ")
    }

    /// Returns the sentence as the doctor prints it, without a full stop.
    fn bare_sentence(&self) -> &str {
        self.sentence.trim_end_matches('.')
    }

    /// Returns the doctor's lines for this finding: the problem, and the command if there is one.
    fn format_lines(&self, label: &str, indent: &str) -> Vec<String> {
        let place = match (&self.file, self.line) {
            (Some(file), Some(line)) => format!("{file}, line {line}: "),
            (Some(file), None) => format!("{file}: "),
            (None, _) => String::new(),
        };
        let id = self.id.as_deref().unwrap_or_default();
        let problem = format!("{label:8}{place}{} [{id}]", self.bare_sentence());

        let command = self
            .command
            .iter()
            .filter(|command| !command.is_empty())
            .map(|command| format!("        {indent}{command}"));
        [problem].into_iter().chain(command).collect()
    }
}

/// The overview of a server's status page.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Page {
    pub service: String,
    /// The name of the server, such as `broker 1`.
    server: String,
    findings: Vec<Finding>,
    tables: Value,
}

impl Page {
    /// Returns the state of the broker that serves this page.
    pub(crate) fn broker_state(&self) -> ServerState {
        let id = self.server.rsplit(' ').next().unwrap_or_default();
        let mut rows = self.tables["brokers"]["rows"].as_array().into_iter().flatten();
        let own_row = rows.find(|row| row["broker"] == id);
        match own_row.and_then(|row| row["state"].as_str()) {
            Some("controller") => ServerState::of_broker(id.parse().ok(), true),
            Some("up") => ServerState::of_broker(id.parse().ok(), false),
            Some("no answer" | "refused") => ServerState::Silent,
            _ => ServerState::Waits("not registered"),
        }
    }
}

/// All that one machine has found out.
#[derive(Debug, Clone)]
pub(crate) struct Status {
    pub zookeeper: ServerState,
    pub broker: ServerState,
    /// `None` if the doctor has failed, or has not ended in time.
    pub doctor: Option<Vec<Finding>>,
    /// False if the doctor could not get a server's configuration, and so may not have asked that server.
    pub has_all_files: bool,
    /// True if the broker's port is open, and neither this user nor the owner's PC has credentials for it.
    pub lacks_client: bool,
    pub zookeeper_page: Option<Page>,
    pub broker_page: Option<Page>,
    /// The files and folders that this user may not read.
    pub unread_paths: BTreeSet<String>,
}

impl Status {
    /// Returns lines of `KEY VALUE`, and then the findings in the doctor's layout.
    pub(crate) fn describe(&self) -> Vec<String> {
        let mut lines =
            vec![format!("zookeeper {}", self.zookeeper), format!("kafka {}", self.broker)];
        let states = [&self.zookeeper, &self.broker];
        if states.iter().all(|state| matches!(state, ServerState::Serves(_))) {
            lines.push("serves yes".into());
        }

        if !self.unread_paths.is_empty() {
            let paths = Vec::from_iter(self.unread_paths.iter().map(String::as_str));
            lines.push(format!("unread {}", paths.join(", ")));
        }

        lines.push("findings".into());
        lines.extend(format_findings(&self.collect_findings()));
        lines.iter().map(|line| escape::line(line).into_owned()).collect()
    }

    /// Returns the doctor's findings. The pages add theirs if the doctor could not ask the servers.
    fn collect_findings(&self) -> Vec<Finding> {
        let mut findings = self.doctor.clone().unwrap_or_else(|| vec![self.describe_no_doctor()]);
        let lacks_keys = findings.iter().any(|finding| finding.is_skipped_check(Rule::Rights));

        // One line names the unread files, in the place of a warning for each check.
        if !self.unread_paths.is_empty() {
            findings.retain(|finding| {
                !finding.is_skipped_check(Rule::Rights) && !finding.is_skipped_check(Rule::MyId)
            });
            if lacks_keys && self.lacks_client {
                findings.push(describe_unasked_brokers());
            }
        }

        // The broker's page is first, because it knows what an outage means for Kafka's clients.
        if lacks_keys || !self.has_all_files || self.doctor.is_none() {
            let [of_broker, of_zookeeper] = [&self.broker_page, &self.zookeeper_page]
                .map(|page| page.as_ref().map(|page| page.findings.as_slice()).unwrap_or_default());

            // A doctor that cannot ask ZooKeeper describes only a part of the outage that the page describes.
            if of_broker.iter().any(|finding| finding.cause.is_some() && finding.is_error()) {
                findings.retain(|finding| finding.cause.is_none());
            }
            findings.extend_from_slice(of_broker);

            // Both pages describe an outage, each in its own words.
            let is_repeated = |finding: &Finding| {
                finding.cause.is_some() && of_broker.iter().any(|known| known.id == finding.id)
            };
            findings.extend(of_zookeeper.iter().filter(|finding| !is_repeated(finding)).cloned());

            // A stopped server has no page, and a broker cannot start without it.
            if matches!(self.zookeeper, ServerState::Closed(_)) {
                findings.insert(0, describe_closed_zookeeper());
            }
        }

        let mut sentences = BTreeSet::new();
        findings.retain(|finding| sentences.insert(finding.bare_sentence().to_owned()));
        findings.retain(|finding| finding.level != Level::Note.name());
        findings.sort_by_key(|finding| !finding.is_error());
        findings
    }

    /// Without the broker's page, nothing then shows that the brokers are sound.
    fn describe_no_doctor(&self) -> Finding {
        let level = if self.broker_page.is_some() { Level::Warning } else { Level::Error };
        Finding {
            id: Some("doctor".into()),
            level: level.name().into(),
            sentence: "the doctor has given no result, so its checks are missing".into(),
            command: Some("run there: sudo kafka-doctor.sh".into()),
            ..Finding::default()
        }
    }
}

fn describe_unasked_brokers() -> Finding {
    Finding {
        id: Rule::Rights.doctor_id().map(Into::into),
        level: Level::Warning.name().into(),
        sentence: "the doctor has not asked the brokers, because it has no key or login for them"
            .into(),
        command: Some("run there: sudo kafka-doctor.sh".into()),
        ..Finding::default()
    }
}

fn describe_closed_zookeeper() -> Finding {
    Finding {
        id: Rule::ServerDown.doctor_id().map(Into::into),
        level: Level::Error.name().into(),
        sentence: "ZooKeeper does not run, and the brokers need a majority of its servers".into(),
        command: Some("on its machine: sudo systemctl start zookeeper".into()),
        ..Finding::default()
    }
}

/// Lists the findings of one cause below its sentence, as the doctor does.
fn format_findings(findings: &[Finding]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut listed_causes = BTreeSet::new();
    for finding in findings {
        let Some(cause) = &finding.cause else {
            lines.extend(finding.format_lines(&finding.level, ""));
            continue;
        };
        if !listed_causes.insert(&cause.id) {
            continue;
        }

        lines.push(format!("{:8}{}", finding.level, cause.sentence));
        let has_cause =
            |other: &&Finding| other.cause.as_ref().is_some_and(|its| its.id == cause.id);
        for detail in findings.iter().filter(has_cause) {
            lines.extend(detail.format_lines("        - ", "  "));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(id: &str, level: &str, sentence: &str) -> Finding {
        let (level, sentence) = (level.to_owned(), sentence.to_owned());
        Finding { id: Some(id.into()), level, sentence, ..Finding::default() }
    }

    fn healthy_machine(doctor: Option<Vec<Finding>>) -> Status {
        let findings = vec![finding("disk-full", "error", "The disk of broker 2 is full.")];
        Status {
            zookeeper: ServerState::Serves("leader".into()),
            broker: ServerState::of_broker(Some(1), true),
            doctor,
            has_all_files: true,
            lacks_client: false,
            zookeeper_page: None,
            broker_page: Some(Page { findings, ..Page::default() }),
            unread_paths: BTreeSet::new(),
        }
    }

    #[test]
    fn pages_count_only_if_the_doctor_could_not_ask_the_servers() {
        let roles = ["zookeeper leader", "kafka broker 1, controller", "serves yes", "findings"];
        assert_eq!(healthy_machine(Some(Vec::new())).describe(), roles);

        let mut status = healthy_machine(Some(vec![
            finding("rights", "warning", "not asked: localhost:9093 has listeners for TLS"),
            finding("myid", "warning", "not checked: this user may not read myid"),
            finding("swap", "warning", "the broker swaps"),
        ]));
        status.unread_paths.insert("/opt/kafka/config/tls".into());
        let expected = [
            "unread /opt/kafka/config/tls",
            "findings",
            "error   The disk of broker 2 is full [disk-full]",
            "warning the broker swaps [swap]",
        ];
        assert_eq!(status.describe()[3..], expected);

        status.lacks_client = true;
        assert!(status.describe().concat().contains("the doctor has not asked the brokers"));
    }

    #[test]
    fn outage_is_described_once() {
        let outage = |id: &str, level: &str| {
            let cause = Cause { id: id.into(), sentence: id.into(), recovery: String::new() };
            Finding { cause: Some(cause), ..finding(id, level, id) }
        };
        let skipped = finding("rights", "warning", "not asked: localhost:2281 needs a key");
        let mut status = healthy_machine(Some(vec![skipped, outage("of-doctor", "error")]));

        for (level, keeps_doctors) in [("error", false), ("warning", true)] {
            let findings = vec![outage("of-page", level)];
            status.broker_page = Some(Page { findings, ..Page::default() });
            let verdict = status.describe().concat();
            assert!(verdict.contains("of-page"), "{verdict}");
            assert_eq!(verdict.contains("of-doctor"), keeps_doctors, "{verdict}");
        }
    }

    #[test]
    fn refused_check_stays_an_error_next_to_unread_files() {
        let refusal = finding("rights", "error", "not checked: the ACLs do not allow this client");
        let mut status = healthy_machine(Some(vec![refusal]));
        status.unread_paths.insert("/opt/kafka_data".into());
        assert!(status.describe().last().unwrap().starts_with("error   not checked"));
    }

    #[test]
    fn missing_verdict_is_an_error() {
        let mut status = healthy_machine(None);
        assert!(status.describe().concat().contains("warning the doctor has given no result"));

        status.zookeeper_page = status.broker_page.take();
        assert!(status.describe().concat().contains("error   the doctor has given no result"));
    }

    #[test]
    fn machine_serves_only_with_both_servers() {
        for state in [ServerState::NotAsked, ServerState::Waits("no quorum"), ServerState::Silent] {
            let status = Status { broker: state, ..healthy_machine(Some(Vec::new())) };
            assert!(!status.describe().contains(&"serves yes".to_owned()));
        }
    }
}
