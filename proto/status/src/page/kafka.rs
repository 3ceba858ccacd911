//! A Kafka cluster on the page: its findings, and the tables of brokers, topics and partitions. A broker fills it in from
//! its metadata, zk-server from znodes.

mod forecast;
mod scrub;
mod tables;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto_runtime::format::text::{format_count, format_first_names, format_size};
use proto_runtime::process::disk_space::Shortage;
use proto_runtime::process::runner::{Runner, Service};
use proto_security::secrets::shown_value;

use super::commands::Place;
use super::ensemble::Server;
use super::records::max_count_fact;
use super::{Cell, Page, Query, Subject, Table};
use crate::findings::damage::DirStatus;
use crate::findings::forecast::Forecast;
use crate::findings::rules::{Health, is_disk_low};
use crate::findings::{Finding, Level, Rule};
use crate::history::Question;
use tables::{is_internal, partition_table};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BrokerState {
    Up,
    /// registered, but it does not answer
    Silent,
    /// not registered in ZooKeeper, whether it runs or not
    #[default]
    Unregistered,
}

/// The result of a connection to the last address of a broker that is not registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    Open,
    Closed,
    Silent,
}

impl Port {
    fn cell(self) -> Cell {
        Cell::text(match self {
            Self::Open => "open",
            Self::Closed => "closed",
            Self::Silent => "no answer",
        })
    }
}

#[derive(Debug, Clone, Default)]
pub struct Broker {
    pub state: BrokerState,
    /// host and port; the last known ones of a broker that is not registered
    pub address: Option<(String, i32)>,
    /// `None`: no connection was tried
    pub port: Option<Port>,
    pub rack: Option<String>,
    /// beginning of the state, in milliseconds since 1970
    pub since_ms: Option<i64>,
    pub log_dirs: Vec<LogDir>,
    /// the reason why the handshake or the login with a silent broker has failed
    pub refusal: Option<String>,
}

#[derive(Debug, Clone)]
pub struct LogDir {
    pub path: String,
    pub has_failed: bool,
    /// the amount that ends the state of a full disk, as its broker names it
    pub shortage: Option<Shortage>,
    pub forecast: Option<Forecast>,
    /// `None`: the broker has no scrub
    pub scrub: Option<DirStatus>,
    /// free and total bytes of its disk
    pub space: Option<(u64, u64)>,
    pub bytes: u64,
}

#[derive(Debug, Clone, Default)]
pub struct Partition {
    pub index: i32,
    /// negative: none
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// last change of the leader or the ISR, in milliseconds since 1970
    pub changed_ms: Option<i64>,
    /// bytes of the log on each broker that has answered
    pub sizes: Vec<(i32, u64)>,
}

#[derive(Debug, Clone, Default)]
pub struct Topic {
    pub min_in_sync: Option<usize>,
    /// sorted by index
    pub partitions: Vec<Partition>,
}

#[derive(Debug, Clone, Default)]
pub struct Cluster {
    pub controller: Option<i32>,
    pub brokers: BTreeMap<i32, Broker>,
    pub topics: BTreeMap<String, Topic>,
    /// the probable runner of the brokers
    pub runner: Runner,
}

/// A partition with its topic's name and its state.
type Rated<'a> = (&'a str, &'a Partition, Health);

impl Health {
    fn cell(self) -> Cell {
        let word = match self {
            Self::InSync => "in sync",
            Self::UnderReplicated => "under-replicated",
            Self::BelowMinimum => "below minimum",
            Self::Leaderless => "no leader",
        };
        Cell::State(self.level(), word)
    }
}

impl Partition {
    /// Bytes of the largest replica.
    fn size(&self) -> Option<u64> {
        self.sizes.iter().map(|(_, bytes)| *bytes).max()
    }

    fn is_in_sync(&self, broker: i32) -> bool {
        self.leader >= 0 && self.in_sync.contains(&broker)
    }

    fn replicas_cell(&self) -> Cell {
        Cell::Replicas(self.replicas.iter().map(|id| (*id, self.is_in_sync(*id))).collect())
    }
}

impl Topic {
    pub fn health(&self, partition: &Partition) -> Health {
        Health::of(partition.leader, &partition.replicas, &partition.in_sync, self.min_in_sync)
    }

    fn worst_health(&self) -> Health {
        let each = self.partitions.iter().map(|one| self.health(one));
        each.max().unwrap_or(Health::InSync)
    }

    /// Bytes without and with replicas.
    fn sizes(&self) -> (Option<u64>, Option<u64>) {
        let add = |a: u64, b: u64| a.saturating_add(b);
        let all = self.partitions.iter().flat_map(|one| &one.sizes);
        let once = self.partitions.iter().filter_map(Partition::size);
        (once.reduce(add), all.map(|(_, bytes)| *bytes).reduce(add))
    }
}

impl Broker {
    fn host(&self) -> Option<&str> {
        self.address.as_ref().map(|(host, _)| host.as_str())
    }

    /// `3 (pi-node15)`
    fn name(&self, id: i32) -> String {
        match self.host() {
            Some(host) => format!("{id} ({host})"),
            None => id.to_string(),
        }
    }

    fn address_cell(&self) -> Cell {
        let address = self.address.as_ref();
        address.map_or(Cell::Unknown, |(host, port)| Cell::Text(format!("{host}:{port}")))
    }

    /// The disk with the least free space.
    fn disk_cell(&self) -> Cell {
        disk_cell(self.log_dirs.iter().filter_map(|dir| dir.space).min())
    }

    fn size(&self) -> Option<u64> {
        let sizes = self.log_dirs.iter().map(|dir| dir.bytes);
        sizes.reduce(u64::saturating_add)
    }
}

fn disk_cell(space: Option<(u64, u64)>) -> Cell {
    space.map_or(Cell::Unknown, |(free, total)| Cell::Disk { free, total })
}

impl Cluster {
    /// Adds the brokers that have replicas and are not registered.
    pub fn add_missing_brokers(&mut self) {
        let partitions = self.topics.values().flat_map(|topic| &topic.partitions);
        for id in partitions.flat_map(|partition| &partition.replicas) {
            self.brokers.entry(*id).or_default();
        }
    }

    /// Returns the address of a broker for a command, if possible of one that answers.
    pub fn bootstrap_address(&self) -> String {
        let best = self
            .brokers
            .values()
            .min_by_key(|one| (one.address.is_none(), one.state != BrokerState::Up));
        scrub::servers(best.unwrap_or(&Broker::default()))
    }

    /// All partitions: the worst first, and of these the internal ones last.
    fn partitions_by_health(&self) -> Vec<Rated<'_>> {
        let mut all = Vec::new();
        for (name, topic) in &self.topics {
            all.extend(topic.partitions.iter().map(|one| (name.as_str(), one, topic.health(one))));
        }
        all.sort_by_key(|(topic, _, health)| (Reverse(*health), is_internal(topic)));
        all
    }

    fn state_cell(&self, id: i32, broker: &Broker) -> Cell {
        match broker.state {
            BrokerState::Unregistered if broker.port == Some(Port::Closed) => {
                Cell::State(Level::Error, "down")
            }
            BrokerState::Unregistered => {
                Cell::LabelledState { level: Level::Error, label: "not registered", value: "down" }
            }
            BrokerState::Silent if broker.refusal.is_some() => {
                Cell::State(Level::Warning, "refused")
            }
            BrokerState::Silent => Cell::State(Level::Warning, "no answer"),
            BrokerState::Up if self.controller == Some(id) => Cell::State(Level::Ok, "controller"),
            BrokerState::Up => Cell::State(Level::Neutral, "up"),
        }
    }

    /// The sentence about a cluster without findings.
    pub fn summary(&self) -> String {
        let partitions = self.topics.values().map(|topic| topic.partitions.len());
        format!(
            "Kafka has {} up and {} in sync.",
            format_count(self.brokers.len(), "broker"),
            format_count(partitions.sum(), "partition")
        )
    }

    /// Adds the findings, the facts and the table of brokers to an overview. `servers` are those of ZooKeeper.
    pub fn add_brokers(&self, query: &Query, servers: &[Server], page: &mut Page) {
        let rated = self.partitions_by_health();
        for (id, broker) in &self.brokers {
            page.findings.extend(broker_findings(*id, broker, &rated, servers, &self.runner));
        }

        page.findings.extend(super::placement::empty_broker_findings(self));
        let is_up = |broker: &&Broker| broker.state == BrokerState::Up;
        let up = self.brokers.values().filter(is_up).count();
        let is_registered = |broker: &Broker| broker.state != BrokerState::Unregistered;
        if self.controller.is_none() && self.brokers.values().any(is_registered) {
            let sentence = "Kafka has no controller: no partition gets a new leader.";
            page.findings.push(Rule::NoController.error(sentence, "kafka-doctor.sh"));
        }

        page.findings.extend(partition_findings(&rated, Some("?table=trouble&page=1")));
        page.facts.extend([
            ("Brokers up", Cell::Text(format!("{up} of {}", self.brokers.len()))),
            ("Topics", Cell::count(self.topics.len())),
            ("Partitions", Cell::count(rated.len())),
        ]);

        let brokers: Vec<_> = self.brokers.iter().collect();
        let columns = &[
            "Broker",
            "Machine",
            "State",
            "Port",
            "Rack",
            "Leads",
            "Replicas",
            "Out of sync",
            "Size",
            "Disk",
        ];

        let row = |at: usize| {
            let (&id, broker) = brokers[at];
            let [leads, replicas, out_of_sync] = replica_counts(id, &rated);
            vec![
                Cell::broker(id),
                broker.address_cell(),
                self.state_cell(id, broker),
                broker.port.map_or(Cell::Unknown, Port::cell),
                broker
                    .rack
                    .as_deref()
                    .map_or(Cell::Unknown, |rack| Cell::text(&shown_value("broker.rack", rack))),
                leads,
                replicas,
                out_of_sync,
                Cell::bytes(broker.size()),
                broker.disk_cell(),
            ]
        };
        page.add(Table::new(query, "brokers", "Kafka brokers", columns, brokers.len(), &row));
    }

    /// The partitions that are not in sync, the worst first.
    pub fn unhealthy_table(&self, query: &Query) -> Table {
        let mut rated = self.partitions_by_health();
        rated.retain(|(.., health)| *health != Health::InSync);
        partition_table(query, "trouble", "Partitions with problems", &rated, None)
    }

    pub fn broker_page(&self, query: &Query, id: &str, servers: &[Server]) -> Page {
        let title = format!("Broker {id}");
        let found = id.parse().ok().and_then(|id: i32| self.brokers.get_key_value(&id));
        let Some((&id, broker)) = found else {
            return Page::missing(title, "This broker is not registered, and has no replicas.");
        };

        let mut rated = self.partitions_by_health();
        rated.retain(|(_, partition, _)| partition.replicas.contains(&id));
        let [leads, replicas, out_of_sync] = replica_counts(id, &rated);
        let mut page = Page::titled(title);
        page.summary = Some(format!("Broker {} is up.", broker.name(id)));
        page.findings = broker_findings(id, broker, &rated, servers, &self.runner);
        for finding in &mut page.findings {
            finding.href = None;
        }

        page.findings.extend(partition_findings(&rated, None));
        page.facts = vec![
            ("Machine", broker.address_cell()),
            ("State", self.state_cell(id, broker)),
            ("Since", Cell::time(broker.since_ms)),
            ("Leads", leads),
            ("Replicas", replicas),
            ("Out of sync", out_of_sync),
        ];

        let row = |at: usize| {
            let dir = &broker.log_dirs[at];
            let state = match (dir.has_failed, dir.shortage.is_some()) {
                (true, _) => Cell::State(Level::Error, "failed"),
                (false, true) => Cell::State(Level::Error, "full"),
                (false, false) => Cell::State(Level::Ok, "online"),
            };
            vec![Cell::Code(dir.path.clone()), state, Cell::Bytes(dir.bytes), disk_cell(dir.space)]
        };

        let columns = &["Path", "State", "Size", "Disk"];
        page.add(Table::new(
            query,
            "log_dirs",
            "Log directories",
            columns,
            broker.log_dirs.len(),
            &row,
        ));
        page.add(forecast::table(query, &broker.log_dirs));
        page.add(scrub::pass_table(query, &broker.log_dirs));
        page.add(scrub::repair_table(query, &broker.log_dirs));
        page.add(partition_table(query, "partitions", "Partitions", &rated, Some(id)));
        page
    }

    /// The page of a topic. `offsets` returns the first offset, the end offset and the time of the oldest record.
    pub fn topic_page(
        &self,
        query: &Query,
        name: &str,
        offsets: &dyn Fn(i32) -> [Option<i64>; 3],
    ) -> Page {
        let title = format!("Topic {name}");
        let Some(topic) = self.topics.get(name) else {
            return Page::missing(title, "This topic does not exist.");
        };

        let rated: Vec<Rated<'_>> =
            topic.partitions.iter().map(|one| (name, one, topic.health(one))).collect();
        let (once, all) = topic.sizes();
        let mut page = Page::titled(title);
        page.summary =
            Some("Each partition has a leader, and all replicas are in sync.".to_owned());
        page.findings = partition_findings(&rated, None);
        for (id, broker) in &self.brokers {
            page.findings.extend(scrub::topic_findings(*id, broker, name));
        }

        let logs = topic.partitions.iter().map(|one| {
            let [first, end, _] = offsets(one.index);
            Some(first?..end?)
        });
        page.facts = vec![
            ("Partitions", Cell::count(rated.len())),
            max_count_fact(logs),
            ("Minimum in sync", topic.min_in_sync.map_or(Cell::Unknown, Cell::count)),
            ("Size", Cell::bytes(once)),
            ("With replicas", Cell::bytes(all)),
        ];

        let columns = &[
            "Partition",
            "State",
            "Leader",
            "Replicas",
            "Changed",
            "Size",
            "First offset",
            "End offset",
            "Oldest record",
        ];

        let row = |at: usize| {
            let (_, partition, health) = rated[at];
            let [first, end, oldest_ms] = offsets(partition.index);
            vec![
                Cell::Number(partition.index.into()),
                health.cell(),
                Cell::broker(partition.leader),
                partition.replicas_cell(),
                Cell::time(partition.changed_ms),
                Cell::bytes(partition.size()),
                Cell::number(first),
                Cell::number(end),
                Cell::time(oldest_ms),
            ]
        };
        page.add(Table::new(query, "partitions", "Partitions", columns, rated.len(), &row));
        page
    }
}

/// Partitions that a broker leads, its replicas, and those of them that are out of sync.
fn replica_counts(id: i32, rated: &[Rated<'_>]) -> [Cell; 3] {
    let all = rated.iter().map(|(_, partition, _)| partition);
    let own = all.filter(|partition| partition.replicas.contains(&id));
    let leads = own.clone().filter(|partition| partition.leader == id).count();
    let out_of_sync = own.clone().filter(|partition| !partition.is_in_sync(id));
    [leads, own.count(), out_of_sync.count()].map(Cell::count)
}

fn broker_findings(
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
            let (level, effect) = match stopped {
                0 => (Level::Warning, String::new()),
                _ => (
                    Level::Error,
                    format!(": producers cannot write to {}", format_count(stopped, "partition")),
                ),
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
            add(level, Rule::BrokerDown, sentence, command);
        }
    }
    for dir in &broker.log_dirs {
        let path = &dir.path;
        let (free, total) = dir.space.unwrap_or_default();
        if dir.has_failed {
            let sentence = format!("The log directory {path} of broker {name} has failed.");
            add(Level::Error, Rule::LogDirFailed, sentence, place.kernel_command("sudo dmesg"));
        } else if let Some(shortage) = &dir.shortage {
            let sentence = format!("The disk of broker {name} is full at {path}: {shortage}.");
            let command = place.command(shortage.command());
            add(Level::Error, Rule::DiskFull, sentence, command);
        } else if is_disk_low(free, total) {
            let free = format_size(free);
            let total = format_size(total);
            let sentence = format!("Broker {name} has only {free} of {total} free for {path}.");
            add(Level::Warning, Rule::DiskLow, sentence, place.command("df -h"));
        }
    }
    if broker.state == BrokerState::Unregistered {
        findings[0].since_ms = broker.since_ms;
    } else if broker.state == BrokerState::Silent {
        findings[0].why.clone_from(&broker.refusal);
    }

    findings.extend(scrub::broker_findings(id, broker));
    findings
}

/// One finding for each bad state that partitions have.
fn partition_findings(rated: &[Rated<'_>], href: Option<&str>) -> Vec<Finding> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::ensemble::State;

    #[test]
    fn commands_fit_the_machine_and_silent_brokers_are_not_up() {
        let broker = |state, host: Option<&str>| Broker {
            state,
            address: host.map(|host| (host.to_owned(), 9092)),
            ..Broker::default()
        };
        let brokers = [
            broker(BrokerState::Up, Some("pi1")),
            broker(BrokerState::Silent, Some("pi2")),
            broker(BrokerState::Unregistered, Some("pi3")),
            broker(BrokerState::Unregistered, Some("pi4")),
            broker(BrokerState::Unregistered, None),
        ];
        let mut cluster = Cluster {
            controller: Some(1),
            brokers: (1..).zip(brokers).collect(),
            ..Cluster::default()
        };
        let servers = [("pi3", true), ("pi4", false)].map(|(host, is_silent)| Server {
            host: host.to_owned(),
            state: State::Down,
            is_silent,
            ..Server::default()
        });
        let script = "kafka-server-start.sh -daemon server.properties";
        let check = "check that its container runs, and is in this network";
        for (runner, expected) in [
            (
                Runner::Systemd("kafka".to_owned()),
                [
                    "ping -c 3 pi2",
                    "ping -c 3 pi3",
                    "ssh -t pi4 sudo systemctl start kafka",
                    "ssh -t HOST sudo systemctl start kafka",
                ],
            ),
            (
                Runner::Script,
                [
                    "ping -c 3 pi2",
                    "ping -c 3 pi3",
                    &format!("on pi4: {script}"),
                    &format!("on HOST: {script}"),
                ],
            ),
            (Runner::Container, [check, check, "start its container", "start its container"]),
        ] {
            cluster.runner = runner;
            let mut page = Page::default();
            cluster.add_brokers(&Query::parse(&[], false), &servers, &mut page);
            let commands = page.findings.iter().map(|one| one.command.as_str());
            assert_eq!(commands.collect::<Vec<_>>(), expected);
            assert!(matches!(&page.facts[0], ("Brokers up", Cell::Text(up)) if up == "1 of 5"));
        }
    }
}
