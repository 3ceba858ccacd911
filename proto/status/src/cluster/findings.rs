//! The findings that the status page and the doctor share. The doctor knows more of its machine, and adds its own remedies.

use proto_runtime::format::text::{
    format_count, format_first_names, format_size, format_thousands,
};
use proto_runtime::process::disk_space::{Shortage, format_megabytes};
use proto_runtime::process::runner::{Runner, Service};

use super::{Broker, BrokerState, Cluster, Port, Rated, Server};
use crate::findings::placement::{balance_command, find_empty_brokers};
use crate::findings::rules::{Health, is_behind, is_disk_low};
use crate::findings::{Finding, Level, Place, Rule, Subject};
use crate::history::Question;

impl Cluster {
    /// Returns the findings about brokers and partitions. `servers` are those of ZooKeeper.
    pub fn findings(&self, servers: &[Server]) -> Vec<Finding> {
        let rated = self.partitions_by_health();
        let mut findings = Vec::new();
        for (id, broker) in &self.brokers {
            findings.extend(broker_findings(*id, broker, &rated, servers, &self.runner));
        }
        findings.extend(self.empty_broker_findings(&rated));

        let is_registered = |broker: &Broker| broker.state != BrokerState::Unregistered;
        if self.controller.is_none() && self.brokers.values().any(is_registered) {
            let sentence = "Kafka has no controller: no partition gets a new leader.";
            findings.push(Rule::NoController.error(sentence, "kafka-doctor.sh"));
        }

        findings.extend(partition_findings(&rated, Some("?table=trouble&page=1")));
        findings
    }

    fn empty_broker_findings(&self, rated: &[Rated<'_>]) -> impl Iterator<Item = Finding> {
        let running = self.brokers.iter().filter(|(_, broker)| broker.state == BrokerState::Up);
        let replicas = rated.iter().flat_map(|(_, partition, _)| &partition.replicas);
        let empty = find_empty_brokers(running.map(|(id, _)| *id), replicas.copied());
        empty.into_iter().map(|id| {
            let sentence = format!(
                "Broker {id} has no replicas. Stop it if it was drained, or give it its share."
            );
            let finding =
                Rule::EmptyBroker.warning(sentence, balance_command(&self.bootstrap_address()));
            finding.about(&id.to_string()).with_link(Subject::Broker(id.to_string()).href())
        })
    }
}

/// Returns the finding about a ZooKeeper server that is far behind its leader.
pub fn lag_finding(name: &str, lag: u64, command: String) -> Option<Finding> {
    let count = format_thousands(i64::try_from(lag).unwrap_or(i64::MAX));
    let sentence = format!("{name} is {count} transactions behind its leader.");
    is_behind(lag).then(|| Rule::ServerBehind.warning(sentence, command))
}

/// Returns the finding about a disk that is full, or nearly so. `name` is the folder in its sentence.
pub(crate) fn space_finding(
    name: &str,
    free: u64,
    total: u64,
    shortage: Option<&Shortage>,
    command: String,
) -> Option<Finding> {
    if let Some(shortage) = shortage {
        let free = format_megabytes(free);
        let sentence = format!("{free} are free for {name}: the disk is full, and {shortage}.");
        return Some(Rule::DiskFull.error(sentence, command));
    }

    let sentence = format!("{} of {} are free for {name}.", format_size(free), format_size(total));
    is_disk_low(free, total).then(|| Rule::DiskLow.warning(sentence, command))
}

pub fn broker_findings(
    id: i32,
    broker: &Broker,
    rated: &[Rated<'_>],
    servers: &[Server],
    runner: &Runner,
) -> Vec<Finding> {
    let name = broker.name(id);
    let host = broker.host();
    let place = Place { runner, host };
    let mut findings = Vec::new();
    let mut add = |level, rule: Rule, sentence: String, command: String| {
        let finding = rule.finding(level, sentence, command).about(&id.to_string());
        findings.push(finding.with_link(Subject::Broker(id.to_string()).href()));
    };
    match broker.state {
        BrokerState::Up => {}
        BrokerState::Silent if broker.refusal.is_some() => {
            let sentence = format!("Broker {name} runs, but the handshake or the login fails.");
            let command = "kafka-doctor.sh".to_owned();
            add(Level::Warning, Rule::BrokerSilent, sentence, command);
        }
        BrokerState::Silent => {
            let sentence = format!("Broker {name} is registered, but does not answer.");
            add(Level::Warning, Rule::BrokerSilent, sentence, place.ping_command());
        }
        BrokerState::Unregistered => {
            let own = rated.iter().filter(|(_, one, _)| one.replicas.contains(&id));
            let stopped = own.filter(|(.., health)| health.level() == Level::Error).count();
            let effect = match stopped {
                0 => String::new(),
                _ => format!(": producers cannot write to {}", format_count(stopped, "partition")),
            };

            let is_unreachable = |host: &str| servers.iter().any(|one| one.is_unreachable_on(host));
            let port = broker.port.or(host.is_some_and(is_unreachable).then_some(Port::Silent));
            let start = place.start_command(Service::Kafka);
            let (state, command) = match port {
                Some(Port::Open) => (
                    "accepts connections, but is not registered in ZooKeeper",
                    place.command("kafka-doctor.sh"),
                ),
                Some(Port::Closed) => ("is down", start),
                Some(Port::Silent) => {
                    ("does not answer, and is not registered in ZooKeeper", place.ping_command())
                }
                None => ("is stopped, or has no connection to ZooKeeper", start),
            };
            let sentence = format!("Broker {name} {state}{effect}.");
            add(Level::Error, Rule::BrokerDown, sentence, command);
        }
    }
    for dir in &broker.log_dirs {
        let path = &dir.path;
        let (free, total) = dir.space.unwrap_or_default();
        if dir.has_failed {
            let sentence = format!("The log directory {path} of broker {name} has failed.");
            add(Level::Error, Rule::LogDirFailed, sentence, place.kernel_command("sudo dmesg"));
            continue;
        }

        let shortage = dir.shortage.as_ref();
        let command = place.command(shortage.map_or("df -h", |shortage| shortage.command()));
        if let Some(found) =
            space_finding(&format!("{path} of broker {name}"), free, total, shortage, command)
        {
            add(found.level, found.rule, found.sentence, found.command);
        }
    }
    if broker.state == BrokerState::Unregistered {
        findings[0].since_ms = broker.since_ms;
    } else if broker.state == BrokerState::Silent {
        findings[0].why.clone_from(&broker.refusal);
    }

    findings
}

/// One finding for each bad state that partitions have.
pub fn partition_findings(rated: &[Rated<'_>], href: Option<&str>) -> Vec<Finding> {
    let kinds = [
        (Health::Leaderless, Rule::Leaderless, "without a leader"),
        (
            Health::BelowMinimum,
            Rule::BelowMinimum,
            "below min.insync.replicas, where acks=all is refused",
        ),
        (Health::UnderReplicated, Rule::UnderReplicated, "with replicas out of sync"),
    ];

    let mut findings = Vec::new();
    for (kind, rule, words) in kinds {
        let all = rated.iter().filter(|(.., health)| *health == kind);
        let count = all.clone().count();
        if count == 0 {
            continue;
        }

        let names = all.clone().map(|(topic, one, _)| format!("{topic}-{}", one.index));
        let count = format_count(count, "partition");
        let names = format_first_names(names);
        let sentence = format!("{count} {words}: {names}.");
        let dated = all.filter(|(_, one, _)| one.changed_ms.is_some());
        let oldest = dated.min_by_key(|(_, one, _)| one.changed_ms);
        let since_ms = oldest.and_then(|(_, one, _)| one.changed_ms);
        let mut finding = rule.finding(kind.level(), sentence, "").with_since(since_ms);
        finding.href = href.map(str::to_owned);
        finding.question =
            oldest.map(|(topic, one, _)| Question::Topic((*topic).to_owned(), Some(one.index)));
        findings.push(finding);
    }
    findings
}
