//! The pages that list what running servers offer: their metrics, and the broker's requests. `TEST_WRITE_PAGES=1` writes them again.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use harness::broker::node::NodeConfig;
use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::pages::{check_generated, table};
use harness::proc::{Port, wait_until};
use harness::zk::{Ensemble, Kind, ZkConfig};
use proto::kafka::ApiKey;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::metrics::{get, names, use_it};

const PROGRAM: &str = "broker";

/// A metric of the brokers' scrapes.
#[derive(Default)]
struct Family {
    kind: String,
    help: String,
    labels: BTreeSet<String>,
}

/// Returns the metrics of some scrapes by their names.
fn families(scrapes: &str) -> BTreeMap<String, Family> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for line in scrapes.lines() {
        match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["#", "TYPE", name, kind] => {
                families.entry(name.into()).or_default().kind = kind.into()
            }
            ["#", "HELP", name, help] => {
                families.entry(name.into()).or_default().help = help.into()
            }
            _ => {}
        }
    }

    for (name, label_sets) in names(scrapes) {
        if let Some(family) = families.get_mut(&name) {
            family.labels.extend(label_sets.into_iter().flatten());
        }
    }
    families
}

/// Scrapes two brokers that replicate a topic, and coordinate a group with an offset.
fn scrape_brokers(dir: &Path, zookeeper: &str) -> String {
    let ports = [Port::reserve(), Port::reserve()];
    let configs = [0, 1].map(|id| {
        let metrics = format!("metrics.http.port={}", ports[id as usize].number());
        let lines = [metrics.as_str()];
        BrokerConfig::new(&dir.join(id.to_string()), id, zookeeper, &lines)
    });

    // The first broker starts alone, so it leads the topic of `use_it` and the offsets.
    let _first = configs[0].start();
    let mut client = RawKafka::connect(configs[0].addr()).unwrap();
    use_it(configs[0].addr());

    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topic = OffsetCommitRequestTopic { name: "topic".into(), partitions, ..Default::default() };
    let commit =
        OffsetCommitRequest { group_id: "group".into(), topics: vec![topic], ..Default::default() };
    wait_until("a commit", || {
        client.call(6, &commit).unwrap().topics[0].partitions[0].error_code.is_none()
    });

    let _second = configs[1].start();
    let create = create_on("replicated", [vec![0, 1]]);
    wait_until("a follower", || client.call(5, &create).unwrap().topics[0].error_code.is_none());

    // A scrape leaves out a part that answers too late, so all scrapes count together.
    let awaited = ["consumergroup_lag_sum{", "_consumerlag{", "channelmanager_queuesize{"];
    let mut scrapes = String::new();
    wait_until("the metrics of the group, the follower and the controller", || {
        scrapes.extend(ports.iter().map(|port| get(port.addr(), "/metrics")));
        awaited.iter().all(|name| scrapes.contains(name))
    });
    scrapes
}

#[test]
fn page_lists_all_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let provider = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
    let mut ensemble = Ensemble::local(dir.path(), 3, 0)
        .line(&format!("metricsProvider.className={provider}"))
        .line("metricsProvider.httpHost=127.0.0.1");
    let ports: Vec<Port> = ensemble.ids().map(|_| Port::reserve()).collect();
    for (id, port) in ensemble.ids().zip(&ports) {
        ensemble.own_line(id, &format!("metricsProvider.httpPort={}", port.number()));
    }
    ensemble.start_all(&[Kind::Ours; 3]);

    let scrapes = scrape_brokers(dir.path(), &ensemble.addrs()[0].to_string());
    let row = |(name, family): (String, Family)| {
        let labels: Vec<String> = family.labels.into_iter().collect();
        [format!("`{name}`"), family.kind, labels.join(", "), format!("{}.", family.help)]
    };
    let header = ["metric", "type", "labels", "meaning"];
    // Not every kernel counts the bytes of a process.
    let portable = families(&scrapes).into_iter().filter(|(name, _)| !name.contains("linux_disk"));
    let of_broker = table(header, portable.map(row));

    let scrapes: String = ports.iter().map(|port| get(port.addr(), "/metrics")).collect();
    let families = families(&scrapes);
    let is_second_name =
        |name: &str| name.strip_suffix("_total").is_some_and(|stem| families.contains_key(stem));
    let listed = families.iter().filter(|(name, _)| !is_second_name(name));
    let rows = listed.map(|(name, family)| [format!("`{name}`"), family.kind.clone()]);
    let of_zookeeper = table(["metric", "type"], rows);

    let page = format!(
        "# All metrics

These are the metrics of a cluster without TLS and quotas. [Metrics](metrics.md) says where to read them, which to watch, and which further ones
certificates and quotas add.

## The broker

{of_broker}
## ZooKeeper

The names and their meanings are those of Apache ZooKeeper. Only a leader reports its followers and its proposals.

{of_zookeeper}"
    );
    check_generated("docs/reference/metric-list.md", PROGRAM, &page);
}

/// Returns the range of versions that a broker offers for each request.
fn offered_versions(mut broker: RawKafka) -> BTreeMap<i16, String> {
    let answer = broker.call(0, &ApiVersionsRequest::default()).unwrap();
    let mut ranges = BTreeMap::new();
    for api in &answer.api_keys {
        ranges.insert(api.api_key, format!("{} to {}", api.min_version, api.max_version));
    }
    ranges
}

#[test]
fn page_lists_all_requests() {
    let dir = tempfile::tempdir().unwrap();
    let ask_broker = |id: i32, lines: &[&str]| {
        let home = dir.path().join(id.to_string());
        let zookeeper = ZkConfig::new(&home.join("zk")).start_ours();
        let config = BrokerConfig::new(&home, id, &zookeeper.connect_string(), lines);
        let _broker = config.start();
        offered_versions(RawKafka::connect(config.addr()).unwrap())
    };
    let by_default = ask_broker(0, &[]);
    let without_new_groups = ask_broker(1, &["new.group.protocols.enable=false"]);

    let node = NodeConfig::single(&dir.path().join("node"), &[]);
    node.format();
    let _node = node.start();
    let of_node = offered_versions(RawKafka::connect(node.addr()).unwrap());

    let mut apis = ApiKey::ALL.to_vec();
    apis.sort_by_key(|api| *api as i16);
    let row = |api: ApiKey| {
        let number = api as i16;
        let range =
            |offered: &BTreeMap<i16, String>| offered.get(&number).cloned().unwrap_or_default();
        let name = format!("`{}`", api.name());
        [number.to_string(), name, range(&by_default), range(&without_new_groups), range(&of_node)]
    };
    let header = ["number", "request", "by default", "without the new groups", "on a node"];
    let requests = table(header, apis.into_iter().map(row));

    let page = format!(
        "# Requests of Kafka

The table has the versions of each request that the broker offers to clients. With `new.group.protocols.enable=false`, they are those of
Apache Kafka 3.9.2 in ZooKeeper mode, because some programs derive a broker's version from this list. By default, the broker adds
[Kafka 4's groups](groups.md). [A few of these requests](differences.md#requests-that-get-an-error) always get an error.

{requests}"
    );
    check_generated("docs/reference/requests.md", PROGRAM, &page);
}
