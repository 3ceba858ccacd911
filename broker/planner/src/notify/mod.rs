//! Decides which of the doctor's findings reach a person. The code here reads no file, socket or clock.
//!
//! A timer on each machine runs one round a minute, with `machine/notifier.rs` as the driver. Rounds are the only measure of
//! time, because the clock of a Raspberry Pi jumps after a boot.

pub(crate) mod request;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use proto::escape;
use proto_runtime::format::text::shorten;
use proto_status::findings::Rule;
use serde::{Deserialize, Serialize};

/// A finding is posted when this many rounds have seen it. A restart takes fewer.
const LASTING_ROUNDS: u32 = 4;
/// A finding is over when this many rounds in a row have not seen it.
const CLEAR_ROUNDS: u32 = 2;
const MAX_ALERTS: usize = 10_000;
const MAX_LINE_CHARS: usize = 300;
/// ntfy turns a message of more than 4,096 bytes into an attachment.
const MAX_MESSAGE_BYTES: usize = 3500;
/// Faults of a broker that stays registered. Its machine may be unable to post, so all machines post them.
const FAULTS_OF_SPEAKER: [Rule; 3] = [Rule::BrokerSilent, Rule::LogDirFailed, Rule::PortClosed];

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct NotifierConfig {
    /// A secret, which no message, log or command line may have.
    pub address: String,
    pub machine: String,
    /// The brokers whose machines have a notifier.
    pub brokers: BTreeSet<i64>,
}

impl NotifierConfig {
    /// Whether this machine posts the findings of the whole cluster. Without a registered broker, each machine does.
    pub(crate) fn is_speaker(&self, own_id: Option<i64>, registered: &BTreeSet<i64>) -> bool {
        self.brokers.intersection(registered).next().is_none_or(|first| Some(*first) == own_id)
    }
}

/// A finding in the doctor's JSON.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Observation {
    pub id: String,
    pub level: String,
    pub machine: Option<String>,
    pub sentence: String,
    pub command: String,
}

impl Observation {
    fn has_rule(&self, rule: Rule) -> bool {
        rule.doctor_id() == Some(self.id.as_str())
    }

    /// Returns a text that stays the same while the finding lasts. A sentence begins with its subject, and its amounts change.
    fn identify(&self) -> String {
        let words = self.sentence.split(' ');
        let is_amount = |word: &str| word.replace([',', '%'], "").parse::<f64>().is_ok();
        let subject: Vec<&str> = match words.clone().next() {
            Some("broker") => words.take(2).collect(),
            Some("ZooKeeper") => words.take(3).collect(),
            _ => words.take(2).take_while(|word| !is_amount(word)).collect(),
        };
        format!("{} {} {}", self.id, self.machine.as_deref().unwrap_or_default(), subject.join(" "))
    }

    /// Returns the brokers that the remedy names.
    fn list_brokers(&self) -> BTreeSet<i64> {
        let rests = self.command.split("broker ").skip(1);
        rests.filter_map(|rest| rest.split([' ', ',']).next()?.parse().ok()).collect()
    }

    /// Whether the doctor's broker has failed, so that the state of the topics is unknown.
    fn hides_cluster(&self) -> bool {
        let is_of_other = self.sentence.starts_with("broker ");
        // A login that the doctor does not have is missing in each round.
        let is_unasked = self.sentence.starts_with("not asked");
        self.has_rule(Rule::BrokerDown) && !is_of_other && !is_unasked
    }
}

pub(crate) struct Round {
    /// `None` if the doctor has failed.
    pub findings: Option<Vec<Observation>>,
    /// The name of this machine in the findings.
    pub host_name: String,
    pub is_speaker: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Alert {
    text: String,
    brokers: BTreeSet<i64>,
    seen_rounds: u32,
    /// The rounds in a row that have seen it as an error.
    error_rounds: u32,
    clear_rounds: u32,
    posted: Option<News>,
}

/// The kinds of lines, in their order in a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum News {
    Error,
    Warning,
    Over,
}

impl Alert {
    fn find_news(&self) -> Option<News> {
        match self.posted {
            None if self.seen_rounds < LASTING_ROUNDS => None,
            None if self.error_rounds > 0 => Some(News::Error),
            None => Some(News::Warning),
            Some(_) if self.clear_rounds >= CLEAR_ROUNDS => Some(News::Over),
            Some(News::Warning) if self.error_rounds >= LASTING_ROUNDS => Some(News::Error),
            Some(_) => None,
        }
    }
}

/// The findings of one machine's recent rounds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Watch {
    alerts: BTreeMap<String, Alert>,
}

impl Watch {
    pub(crate) fn observe(&mut self, round: &Round) {
        let failure = [Observation {
            id: "doctor".into(),
            level: "error".into(),
            machine: Some(round.host_name.clone()),
            sentence: "the doctor fails, so this machine is not checked".into(),
            command: String::new(),
        }];
        let findings = round.findings.as_deref().unwrap_or(&failure);
        let is_blind = round.findings.is_none() || findings.iter().any(Observation::hides_cluster);

        // The doctor lists errors first, so the worst finding of a subject counts.
        let mut seen = BTreeSet::new();
        for finding in findings {
            let key = finding.identify();
            let known = self.alerts.get(&key);
            let is_responsible = round.is_speaker
                || finding.machine.as_ref() == Some(&round.host_name)
                || FAULTS_OF_SPEAKER.iter().any(|rule| finding.has_rule(*rule))
                || known.is_some_and(|alert| alert.seen_rounds >= LASTING_ROUNDS);
            let has_room = known.is_some() || self.alerts.len() < MAX_ALERTS;
            if is_responsible && has_room && seen.insert(key.clone()) {
                self.count(key, finding);
            }
        }

        // A finding that has lasted stays until its end is known and posted.
        self.alerts.retain(|key, alert| {
            let has_lasted = alert.seen_rounds >= LASTING_ROUNDS;
            let may_continue = seen.contains(key) || (is_blind && has_lasted);
            if !may_continue {
                alert.clear_rounds = alert.clear_rounds.saturating_add(1);
            }
            has_lasted || alert.clear_rounds < CLEAR_ROUNDS
        });
    }

    fn count(&mut self, key: String, finding: &Observation) {
        let Observation { id, level, machine, sentence, .. } = finding;
        let place = machine.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
        let line = shorten(&escape::line(&format!("{place}{sentence}")), MAX_LINE_CHARS);

        // In a rolling restart replicas are behind all the time, but on one broker after the other.
        let alert = self.alerts.entry(key).or_default();
        let brokers = finding.list_brokers();
        let has_moved = !brokers.is_empty() && brokers.is_disjoint(&alert.brokers);
        if has_moved && alert.seen_rounds < LASTING_ROUNDS {
            *alert = Alert::default();
        }

        alert.brokers = brokers;
        alert.text = format!("{line} [{id}]");
        alert.seen_rounds = alert.seen_rounds.saturating_add(1);
        alert.error_rounds =
            if level == "error" { alert.error_rounds.saturating_add(1) } else { 0 };
        alert.clear_rounds = 0;
    }

    /// Returns the message that is due. It stays due until [`Self::mark_posted`].
    pub(crate) fn compose(&self, machine: &str) -> Option<String> {
        let due = self.alerts.values().filter_map(|alert| Some((alert.find_news()?, &alert.text)));
        let due = BTreeSet::from_iter(due);
        let (worst, _) = due.first()?;

        let mut lines = vec![format!("ZooKeeper and Kafka, seen from {machine}:")];
        let mut bytes = 0;
        for (at, (news, text)) in due.iter().enumerate() {
            let line = format!("{news:?}: {text}");
            bytes += line.len() + 1;
            if bytes > MAX_MESSAGE_BYTES {
                lines.push(format!("And {} more.", due.len() - at));
                break;
            }
            lines.push(line);
        }

        if *worst != News::Over {
            lines.push(format!("For the remedies, run on {machine}: sudo kafka-doctor.sh"));
        }
        Some(lines.join("\n"))
    }

    pub(crate) fn mark_posted(&mut self) {
        self.alerts.retain(|_, alert| {
            alert.posted = alert.find_news().or(alert.posted);
            alert.posted != Some(News::Over)
        });
    }

    /// Returns the part that outlasts a boot.
    pub(crate) fn keep_posted(mut self) -> Self {
        self.alerts.retain(|_, alert| alert.posted.is_some());
        self
    }
}
