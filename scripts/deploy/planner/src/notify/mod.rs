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
use proto_status::cluster::outage::Cause;
use proto_status::findings::Rule;
use serde::{Deserialize, Serialize};

/// A finding is posted when this many rounds have seen it. A restart takes fewer.
const LASTING_ROUNDS: u32 = 4;
/// A finding is over when this many rounds in a row have not seen it.
const CLEAR_ROUNDS: u32 = 2;
const MAX_ALERTS: usize = 10_000;
const MAX_LINE_CHARS: usize = 300;
/// Discord takes 2,000 characters. The rest is for the last two lines.
const MAX_MESSAGE_BYTES: usize = 1600;
const MAX_DETAILS: usize = 3;
/// Faults of a broker that stays registered. Its machine may be unable to post, so all machines post them.
const FAULTS_OF_SPEAKER: [Rule; 3] = [Rule::BrokerSilent, Rule::LogDirFailed, Rule::PortClosed];
/// With one of these errors, some clients may be unable to read or write.
const STOPPING_FAULTS: [Rule; 7] = [
    Rule::ServerDown,
    Rule::BrokerDown,
    Rule::PortClosed,
    Rule::Leaderless,
    Rule::BelowMinimum,
    Rule::DiskFull,
    Rule::Damage,
];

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
    pub cause: Option<Cause>,
}

impl Observation {
    fn has_rule(&self, rule: Rule) -> bool {
        rule.doctor_id() == Some(self.id.as_str())
    }

    /// Returns a text that stays the same while the finding lasts. A sentence begins with its subject, and its amounts change.
    fn identify(&self) -> String {
        if let Some(cause) = &self.cause {
            return cause.id.clone();
        }

        let words = self.sentence.split(' ');
        let is_amount = |word: &str| word.replace([',', '%'], "").parse::<f64>().is_ok();
        let subject: Vec<&str> = match words.clone().next() {
            Some("broker" | "Broker") => words.take(2).collect(),
            Some("ZooKeeper") => words.take(3).collect(),
            _ => words.take(2).take_while(|word| !is_amount(word)).collect(),
        };
        format!("{} {} {}", self.id, self.machine.as_deref().unwrap_or_default(), subject.join(" "))
    }

    fn format_line(&self) -> String {
        let place = self.machine.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
        format!("{} [{}]", clean(&format!("{place}{}", self.sentence)), self.id)
    }

    /// Returns the line for the end of this finding, which begins with what works again.
    fn describe_end(&self) -> String {
        let works = match Rule::ALL.iter().find(|rule| self.has_rule(**rule)) {
            Some(Rule::DiskFull) => "The disk has room again",
            Some(Rule::Backup) => "Backups run again",
            Some(Rule::Leaderless) => "Clients can use these partitions again",
            Some(Rule::BelowMinimum) => "These replicas are in sync again",
            Some(Rule::BrokerDown | Rule::BrokerSilent | Rule::ServerDown | Rule::PortClosed) => {
                "The server answers again"
            }
            Some(Rule::ServerBehind) => "The server has caught up",
            Some(Rule::ClientLimit) => "ZooKeeper accepts these clients again",
            _ => "This check passes again",
        };
        format!("{works}. The problem was: {}", self.format_line())
    }

    /// Returns the brokers that the remedy names.
    fn list_brokers(&self) -> BTreeSet<i64> {
        let rests = self.command.split("broker ").skip(1);
        rests.filter_map(|rest| rest.split([' ', ',']).next()?.parse().ok()).collect()
    }

    /// Whether the doctor's broker has failed, so that the state of the topics is unknown.
    fn hides_cluster(&self) -> bool {
        let is_of_other = self.sentence.to_lowercase().starts_with("broker ");
        // A login that the doctor does not have is missing in each round.
        let is_unasked = self.sentence.starts_with("not asked");
        self.has_rule(Rule::BrokerDown) && !is_of_other && !is_unasked
    }
}

fn clean(text: &str) -> String {
    shorten(&escape::line(text), MAX_LINE_CHARS)
}

pub(crate) struct Round {
    /// `None` if the doctor has failed.
    pub findings: Option<Vec<Observation>>,
    /// The name of this machine in the findings.
    pub host_name: String,
    /// The hosts of ZooKeeper's members, or `None` if their file cannot be read.
    pub members: Option<BTreeSet<String>>,
    pub is_speaker: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Alert {
    text: String,
    /// `None` in the state of an older version.
    end: Option<String>,
    /// The findings that follow from an outage.
    #[serde(default)]
    details: Vec<String>,
    /// The finding is about this machine, so its end can be seen while other machines are down.
    #[serde(default)]
    is_local: bool,
    /// The findings about lost servers that all rounds of an outage have had.
    #[serde(default)]
    lost_servers: BTreeSet<String>,
    /// The hosts of the members that an outage names.
    #[serde(default)]
    hosts: BTreeSet<String>,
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
    fn is_outage(&self) -> bool {
        !self.details.is_empty()
    }

    /// Corrects the end of an outage whose machine has left the cluster, and so is not back.
    fn follow_members(&mut self, members: &BTreeSet<String>) {
        let is_named = |host: &&String| self.text.split([' ', ',']).any(|word| word == *host);
        self.hosts.extend(members.iter().filter(is_named).cloned());
        if let Some(host) = self.hosts.difference(members).next() {
            self.end = Some(format!("{host} is no longer a member of the cluster."));
        }
    }

    fn format_lines(&self, news: News) -> Vec<String> {
        if news == News::Over {
            return vec![format!("Over: {}", self.end.as_ref().unwrap_or(&self.text))];
        }
        let mut lines = vec![format!("{news:?}: {}", self.text)];
        lines.extend(self.details.iter().map(|detail| format!("- {detail}")));
        lines
    }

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
    /// The last round has found no error that stops clients.
    #[serde(skip)]
    serves_clients: bool,
}

impl Watch {
    pub(crate) fn observe(&mut self, round: &Round) {
        let failure = [Observation {
            id: "doctor".into(),
            level: "error".into(),
            machine: Some(round.host_name.clone()),
            sentence: "the doctor fails, so this machine is not checked".into(),
            ..Observation::default()
        }];
        let findings = round.findings.as_deref().unwrap_or(&failure);
        let is_blind = round.findings.is_none() || findings.iter().any(Observation::hides_cluster);

        // The doctor lists errors first, so the worst finding of a subject counts.
        let mut seen = BTreeSet::new();
        for finding in findings.iter().filter(|one| !one.has_rule(Rule::Notify)) {
            let key = finding.identify();
            let known = self.alerts.get(&key);
            let is_local = finding.machine.as_ref() == Some(&round.host_name);
            let is_responsible = round.is_speaker
                || is_local
                || FAULTS_OF_SPEAKER.iter().any(|rule| finding.has_rule(*rule))
                || known.is_some_and(|alert| alert.seen_rounds >= LASTING_ROUNDS);
            let has_room = known.is_some() || self.alerts.len() < MAX_ALERTS;
            if is_responsible && has_room && seen.insert(key.clone()) {
                if finding.cause.is_some() {
                    self.continue_outage(&key, findings);
                }
                self.count(key, finding, is_local, findings);
            }
        }
        if let Some(members) = &round.members {
            let outages = self.alerts.values_mut().filter(|alert| alert.is_outage());
            outages.for_each(|alert| alert.follow_members(members));
        }

        // An outage hides the findings among its details, those of the lost machines, and a smaller outage.
        let has_outage = findings.iter().any(|one| one.cause.is_some());
        let details = findings.iter().filter(|one| one.cause.is_some());
        let hidden = BTreeSet::from_iter(
            details.map(|one| Observation { cause: None, ..one.clone() }.identify()),
        );
        let stops_clients = |one: &Observation| {
            one.level == "error" && STOPPING_FAULTS.iter().any(|rule| one.has_rule(*rule))
        };
        self.serves_clients = !is_blind && !findings.iter().any(stops_clients);

        // A finding that has lasted stays until its end is known and posted.
        self.alerts.retain(|key, alert| {
            let has_lasted = alert.seen_rounds >= LASTING_ROUNDS;
            let is_hidden = is_blind || hidden.contains(key) || (has_outage && !alert.is_local);
            let may_continue = seen.contains(key) || (is_hidden && has_lasted);
            if !may_continue {
                alert.clear_rounds = alert.clear_rounds.saturating_add(1);
            }
            has_lasted || alert.clear_rounds < CLEAR_ROUNDS
        });
    }

    /// Keeps the rounds of an outage whose description changes before it is posted, if the same server is still lost.
    fn continue_outage(&mut self, key: &str, findings: &[Observation]) {
        let is_loss =
            |one: &&Observation| one.has_rule(Rule::ServerDown) || one.has_rule(Rule::BrokerDown);
        let losses = findings.iter().filter(is_loss);
        let lost = BTreeSet::from_iter(
            losses.map(|one| Observation { cause: None, ..one.clone() }.identify()),
        );

        // A server that a posted outage names is no news, so it must not shorten the wait of another one.
        let lasting = self.alerts.values().filter(|alert| alert.seen_rounds >= LASTING_ROUNDS);
        let lost = lasting.fold(lost, |lost, alert| &lost - &alert.lost_servers);
        if self.alerts.contains_key(key) {
            return;
        }

        let earlier = self.alerts.iter().find(|(_, alert)| !alert.lost_servers.is_disjoint(&lost));
        let earlier = earlier.map(|(key, _)| key.clone());
        let alert = match earlier.and_then(|key| self.alerts.remove(&key)) {
            Some(alert) => Alert { lost_servers: &alert.lost_servers & &lost, ..alert },
            None => Alert { lost_servers: lost, ..Alert::default() },
        };
        self.alerts.insert(key.to_owned(), alert);
    }

    fn count(&mut self, key: String, finding: &Observation, is_local: bool, all: &[Observation]) {
        // In a rolling restart replicas are behind all the time, but on one broker after the other.
        let alert = self.alerts.entry(key).or_default();
        let brokers = finding.list_brokers();
        let has_moved = !brokers.is_empty() && brokers.is_disjoint(&alert.brokers);
        if has_moved && finding.cause.is_none() && alert.seen_rounds < LASTING_ROUNDS {
            *alert = Alert::default();
        }

        alert.brokers = brokers;
        alert.is_local = is_local && finding.cause.is_none();
        if let Some(cause) = &finding.cause {
            let details = all.iter().filter(|one| one.cause.is_some()).take(MAX_DETAILS);
            alert.text = clean(&cause.sentence);
            alert.end = Some(clean(&cause.recovery));
            alert.details = details.map(Observation::format_line).collect();
        } else {
            alert.text = finding.format_line();
            alert.end = Some(finding.describe_end());
        }

        alert.seen_rounds = alert.seen_rounds.saturating_add(1);
        alert.error_rounds =
            if finding.level == "error" { alert.error_rounds.saturating_add(1) } else { 0 };
        alert.clear_rounds = 0;
    }

    /// Returns the message that is due. It stays due until [`Self::mark_posted`].
    pub(crate) fn compose(&self, machine: &str) -> Option<String> {
        let mut due = Vec::from_iter(
            self.alerts.values().filter_map(|alert| Some((alert.find_news()?, alert))),
        );
        if due.is_empty() {
            return None;
        }
        due.sort_by_key(|(news, alert)| (!alert.is_outage(), *news, &alert.text));

        // A phone shows only the first lines.
        let mut lines = Vec::new();
        for (news, alert) in &due {
            let mut own = alert.format_lines(*news);
            if *news == News::Over && alert.is_outage() && self.serves_clients {
                own[0] += " Clients can read and write.";
            }
            lines.append(&mut own);
        }

        let mut bytes = 0;
        let overflow = lines.iter().position(|line| {
            bytes += request::escape_markup(line).len() + 1;
            bytes > MAX_MESSAGE_BYTES
        });
        if let Some(at) = overflow {
            let rest = lines.drain(at..).count();
            lines.push(format!("And {rest} more."));
        }

        if due.iter().all(|(news, _)| *news == News::Over) {
            lines.push(format!("Seen from {machine}."));
        } else {
            lines.push(format!("For the remedies, run on {machine}: sudo kafka-doctor.sh"));
        }
        Some(lines.join("\n"))
    }

    /// Notes that the address was unreachable. If the quorum was too, this machine knows nothing of the others.
    pub(crate) fn mark_unreachable(&mut self, machine: &str) {
        for (key, alert) in &mut self.alerts {
            if Cause::is_without_quorum(key) && alert.posted.is_none() {
                alert.text = format!("{machine} could not reach a majority of the cluster.");
                alert.details =
                    vec!["It could not post either, so it may have been cut off.".into()];
                alert.end = Some(format!("{machine} reaches the cluster again."));
            }
        }
    }

    pub(crate) fn mark_posted(&mut self) {
        // The message about an outage describes all servers, so it replaces the previous one.
        let is_new = |alert: &Alert| alert.posted.is_none() && alert.find_news().is_some();
        if self.alerts.values().any(|alert| alert.is_outage() && is_new(alert)) {
            self.alerts.retain(|_, alert| !alert.is_outage() || alert.posted.is_none());
        }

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
