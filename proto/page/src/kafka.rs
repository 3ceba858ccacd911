//! A Kafka cluster on the page: the tables of brokers, topics and partitions.

mod forecast;
mod scrub;
mod tables;

use proto_security::secrets::shown_value;
use proto_status::cluster::findings::{broker_findings, partition_findings};
use proto_status::cluster::{
    Broker, BrokerState, Cluster, LogDir, Partition, Port, Rated, Server, Topic, is_internal,
};
use proto_status::findings::Level;
use proto_status::findings::rules::Health;

use super::records::max_count_fact;
use super::{Cell, Page, Query, Table};
use tables::partition_table;
pub use tables::{Contents, topic_table};

fn port_cell(port: Port) -> Cell {
    Cell::text(match port {
        Port::Open => "open",
        Port::Closed => "closed",
        Port::Silent => "no answer",
    })
}

fn health_cell(health: Health) -> Cell {
    let word = match health {
        Health::InSync => "in sync",
        Health::UnderReplicated => "under-replicated",
        Health::BelowMinimum => "below minimum",
        Health::Leaderless => "no leader",
    };
    Cell::State(health.level(), word)
}

fn replicas_cell(partition: &Partition) -> Cell {
    Cell::Replicas(partition.replicas.iter().map(|id| (*id, partition.is_in_sync(*id))).collect())
}

fn address_cell(broker: &Broker) -> Cell {
    let address = broker.address.as_ref();
    address.map_or(Cell::Unknown, |(host, port)| Cell::Text(format!("{host}:{port}")))
}

/// The disk with the least free space.
fn fullest_disk_cell(broker: &Broker) -> Cell {
    disk_cell(broker.log_dirs.iter().filter_map(|dir| dir.space).min())
}

fn disk_cell(space: Option<(u64, u64)>) -> Cell {
    space.map_or(Cell::Unknown, |(free, total)| Cell::Disk { free, total })
}

fn state_cell(cluster: &Cluster, id: i32, broker: &Broker) -> Cell {
    match broker.state {
        BrokerState::Unregistered if broker.port == Some(Port::Closed) => {
            Cell::State(Level::Error, "down")
        }
        BrokerState::Unregistered => {
            Cell::LabelledState { level: Level::Error, label: "not registered", value: "down" }
        }
        BrokerState::Silent if broker.refusal.is_some() => Cell::State(Level::Warning, "refused"),
        BrokerState::Silent => Cell::State(Level::Warning, "no answer"),
        BrokerState::Up if cluster.controller == Some(id) => Cell::State(Level::Ok, "controller"),
        BrokerState::Up => Cell::State(Level::Ok, "up"),
    }
}

/// Adds the findings, the facts and the table of brokers to an overview. `servers` are those of ZooKeeper.
pub fn add_brokers(cluster: &Cluster, query: &Query, servers: &[Server], page: &mut Page) {
    let rated = cluster.partitions_by_health();
    page.findings.extend(cluster.findings(servers));
    for (id, broker) in &cluster.brokers {
        page.findings.extend(scrub::broker_findings(*id, broker));
    }

    let up = cluster.brokers.values().filter(|broker| broker.state == BrokerState::Up).count();
    let total = |(own, internal)| Cell::Total { own, internal };
    page.facts.extend([
        ("Brokers up", Cell::Text(format!("{up} of {}", cluster.brokers.len()))),
        ("Topics", total(cluster.count_apart(|_| 1))),
        ("Partitions", total(cluster.count_apart(|topic| topic.partitions.len()))),
    ]);

    let brokers: Vec<_> = cluster.brokers.iter().collect();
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
            address_cell(broker),
            state_cell(cluster, id, broker),
            broker.port.map_or(Cell::Unknown, port_cell),
            broker
                .rack
                .as_deref()
                .map_or(Cell::Unknown, |rack| Cell::text(&shown_value("broker.rack", rack))),
            leads,
            replicas,
            out_of_sync,
            Cell::bytes(broker.size()),
            fullest_disk_cell(broker),
        ]
    };
    page.add(Table::new(query, "brokers", "Kafka brokers", columns, brokers.len(), &row));
}

/// The partitions that are not in sync, the worst first.
pub fn unhealthy_table(cluster: &Cluster, query: &Query) -> Table {
    let mut rated = cluster.partitions_by_health();
    rated.retain(|(.., health)| *health != Health::InSync);
    partition_table(query, "trouble", "Partitions with problems", &rated, None)
}

pub fn broker_page(cluster: &Cluster, query: &Query, id: &str, servers: &[Server]) -> Page {
    let title = format!("Broker {id}");
    let found = id.parse().ok().and_then(|id: i32| cluster.brokers.get_key_value(&id));
    let Some((&id, broker)) = found else {
        return Page::missing(title, "This broker is not registered, and has no replicas.");
    };

    let mut rated = cluster.partitions_by_health();
    rated.retain(|(_, partition, _)| partition.replicas.contains(&id));
    let [leads, replicas, out_of_sync] = replica_counts(id, &rated);
    let mut page = Page::titled(title);
    page.summary = Some(format!("Broker {} is up.", broker.name(id)));
    page.findings = broker_findings(id, broker, &rated, servers, &cluster.runner);
    page.findings.extend(scrub::broker_findings(id, broker));
    for finding in &mut page.findings {
        finding.href = None;
    }

    page.findings.extend(partition_findings(&rated, None));
    page.facts = vec![
        ("Machine", address_cell(broker)),
        ("State", state_cell(cluster, id, broker)),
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
    cluster: &Cluster,
    query: &Query,
    name: &str,
    offsets: &dyn Fn(i32) -> [Option<i64>; 3],
) -> Page {
    let title = format!("Topic {name}");
    let Some(topic) = cluster.topics.get(name) else {
        return Page::missing(title, "This topic does not exist.");
    };

    let rated: Vec<Rated<'_>> =
        topic.partitions.iter().map(|one| (name, one, topic.health(one))).collect();
    let (once, all) = topic.sizes();
    let mut page = Page::titled(title);
    page.summary = Some("Each partition has a leader, and all replicas are in sync.".to_owned());
    page.findings = partition_findings(&rated, None);
    for (id, broker) in &cluster.brokers {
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
            health_cell(health),
            Cell::broker(partition.leader),
            replicas_cell(partition),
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

/// Partitions that a broker leads, its replicas, and those of them that are out of sync.
fn replica_counts(id: i32, rated: &[Rated<'_>]) -> [Cell; 3] {
    let all = rated.iter().map(|(_, partition, _)| partition);
    let own = all.filter(|partition| partition.replicas.contains(&id));
    let leads = own.clone().filter(|partition| partition.leader == id).count();
    let out_of_sync = own.clone().filter(|partition| !partition.is_in_sync(id));
    [leads, own.count(), out_of_sync.count()].map(Cell::count)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proto_runtime::process::runner::Runner;
    use proto_status::cluster::State;

    use super::*;

    #[test]
    fn folded_row_counts_as_all_its_partitions() {
        let leaderless = |count| Topic {
            partitions: vec![Partition { leader: -1, ..Partition::default() }; count],
            ..Topic::default()
        };
        let topics = [("__consumer_offsets", 50), ("orders", 4)];
        let topics = topics.map(|(name, count)| (name.to_owned(), leaderless(count)));
        let cluster = Cluster { topics: topics.into(), ..Cluster::default() };

        let table = unhealthy_table(&cluster, &Query::parse(&[], false));
        assert_eq!((table.rows.len(), table.total + table.folded), (5, 54));
    }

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
            add_brokers(&cluster, &Query::parse(&[], false), &servers, &mut page);
            let commands = page.findings.iter().map(|one| one.command.as_str());
            assert_eq!(commands.collect::<Vec<_>>(), expected);
            assert_matches!(&page.facts[0], ("Brokers up", Cell::Text(up)) if up == "1 of 5");
        }
    }
}
