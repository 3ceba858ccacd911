//! The alerts and the dashboard of `conf/monitoring` in Debian's Prometheus: for written series, and for a cluster that is
//! broken on purpose.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Until;
use harness::proc::{Port, Process, exchange, repo_root, run, wait_until};
use harness::prometheus;
use harness::zk::{Ensemble, Kind};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use serde_json::Value;

fn shipped(name: &str) -> String {
    std::fs::read_to_string(repo_root().join("conf/monitoring").join(name)).unwrap()
}

#[test]
fn alerts_fire_for_written_series() {
    if !prometheus::is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("alerts.yml"), shipped("alerts.yml")).unwrap();
    let series = dir.path().join("series.yml");
    std::fs::copy(repo_root().join("integration-tests/scenarios/alerts.yml"), &series).unwrap();
    let mut promtool = Command::new("promtool");
    promtool.args(["test", "rules"]).arg(&series);
    run(promtool, b"").success();
}

/// A Prometheus with the shipped alerts, which fire at once.
struct Prometheus {
    web: Port,
    process: Process,
}

impl Prometheus {
    fn start(dir: &Path, zookeeper: &[SocketAddr], kafka: &[SocketAddr]) -> Self {
        let alerts = shipped("alerts.yml");
        let at_once = alerts.lines().filter(|line| !line.trim_start().starts_with("for:"));
        let at_once: Vec<&str> = at_once.collect();
        std::fs::write(dir.join("alerts.yml"), at_once.join("\n")).unwrap();
        let quoted = |addrs: &[SocketAddr]| {
            let all: Vec<String> = addrs.iter().map(|addr| format!("\"{addr}\"")).collect();
            all.join(", ")
        };
        let config = shipped("prometheus.yml")
            .replace("\"localhost:7000\"", &quoted(zookeeper))
            .replace("\"localhost:7071\"", &quoted(kafka))
            .replace("scrape_interval: 15s", "scrape_interval: 1s\n  evaluation_interval: 1s");
        let file = dir.join("prometheus.yml");
        std::fs::write(&file, config).unwrap();
        let web = Port::reserve();
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", dir.join("tsdb").display()))
            .arg(format!("--web.listen-address={}", web.addr()));
        let process = Process::spawn("prometheus", command, &dir.join("prometheus.log"));
        Self { web, process }
    }

    fn get(&mut self, path: &str) -> Value {
        self.process.assert_running();
        if TcpStream::connect(self.web.addr()).is_err() {
            return Value::Null;
        }
        let request = format!("GET {path} HTTP/1.0\r\nHost: x\r\n\r\n");
        let answer = exchange(self.web.addr(), request.as_bytes());
        let answer = String::from_utf8_lossy(&answer).into_owned();
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        serde_json::from_str(body).unwrap_or(Value::Null)
    }

    fn has(&mut self, expression: &str) -> bool {
        let escaped: String = expression.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let answer = self.get(&format!("/api/v1/query?query={escaped}"));
        let found = answer["data"]["result"].as_array();
        found.is_some_and(|found| !found.is_empty())
    }

    fn firing(&mut self) -> BTreeSet<String> {
        let answer = self.get("/api/v1/alerts");
        let alerts = answer["data"]["alerts"].as_array().cloned();
        let firing = alerts.unwrap_or_default().into_iter();
        let firing = firing.filter(|alert| alert["state"] == "firing");
        firing
            .map(|alert| {
                let action = alert["annotations"]["action"].as_str().unwrap();
                assert!(action.ends_with('.'), "{action}");
                alert["labels"]["alertname"].as_str().unwrap().to_owned()
            })
            .collect()
    }
}

fn create(addrs: &[SocketAddr], topic: &str, replicas: &[i32], least: &str) {
    let mut request = create_on(topic, [replicas.to_vec()]);
    request.topics[0].configs.push(CreatableTopicConfig {
        name: "min.insync.replicas".into(),
        value: Some(least.into()),
        ..Default::default()
    });
    wait_until(topic, || {
        let made = addrs.iter().filter_map(|addr| {
            let mut broker = RawKafka::connect(*addr).ok()?;
            let made = broker.call(4, &request).ok()?;
            Some(made.topics[0].error_code)
        });
        let is_there = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS];
        made.into_iter().any(|code| is_there.contains(&code))
    });
}

/// Commits offset 0 for a group that broker 1 coordinates.
fn commit(broker: SocketAddr, topic: &str) {
    let mut client = RawKafka::connect(broker).unwrap();
    let mut group = String::new();
    let mut at = 0;
    wait_until("a group of broker 1", || {
        at += 1;
        group = format!("slow{at}");
        let find = FindCoordinatorRequest { key: group.as_str().into(), ..Default::default() };
        client.call(0, &find).unwrap().node_id == 1
    });
    let request = OffsetCommitRequest {
        group_id: group.as_str().into(),
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_until("the commit", || {
        let answer = client.call(6, &request).unwrap();
        answer.topics[0].partitions[0].error_code == ErrorCode::NONE
    });
}

#[test]
fn broken_cluster_fires_alerts_and_a_sound_one_fills_the_dashboard() {
    if !prometheus::is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let provider = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
    let mut zookeeper = Ensemble::local(dir.path(), 3, 0)
        .line(&format!("metricsProvider.className={provider}"))
        .line("metricsProvider.httpHost=127.0.0.1");
    let zk_metrics: Vec<Port> = zookeeper.ids().map(|_| Port::reserve()).collect();
    for (id, port) in zookeeper.ids().zip(&zk_metrics) {
        zookeeper.own_line(id, &format!("metricsProvider.httpPort={}", port.number()));
    }
    zookeeper.start_all(&[Kind::Ours; 3]);
    let connect: Vec<String> = zookeeper.addrs().iter().map(ToString::to_string).collect();
    let kafka_metrics = [Port::reserve(), Port::reserve()];
    let configs = [1, 2].map(|id| {
        let port = kafka_metrics[id as usize - 1].number();
        let folder = dir.path().join(format!("broker{id}"));
        let port = format!("metrics.http.port={port}");
        BrokerConfig::new(&folder, id, &connect.join(","), &[&port])
    });
    let _first = configs[0].start();
    let mut second = configs[1].start();
    let addrs = [configs[0].addr(), configs[1].addr()];
    create(&addrs, "both", &[1, 2], "2");
    create(&addrs, "second", &[2], "1");
    create(&addrs, "load", &[1], "1");
    RawKafka::connect(addrs[0]).unwrap().await_leaders("load");
    let mut load = KafkaLoad::connect(addrs[0], "load", 1).unwrap();
    let mut produce = || {
        load.produce(100, 64, Until::Time(Duration::from_millis(50))).unwrap();
    };
    produce();
    commit(addrs[0], "load");
    commit(addrs[0], "second");

    let targets = |ports: &[Port]| ports.iter().map(Port::addr).collect::<Vec<_>>();
    let (zk, kafka) = (targets(&zk_metrics), targets(&kafka_metrics));
    let mut prometheus = Prometheus::start(dir.path(), &zk, &kafka);
    let dashboard: Value = serde_json::from_str(&shipped("grafana.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    for target in targets {
        let expression = target["expr"].as_str().unwrap();
        wait_until(expression, || {
            produce();
            // each session is written, and so synced
            zookeeper.connect(3, 30_000).close();
            prometheus.has(expression)
        });
    }
    // broker 1 asks broker 2, which leads the partition
    for expression in [
        "kafka_consumergroup_lag{topic=\"second\",partition=\"0\"} == 0",
        "kafka_consumergroup_lag_sum{topic=\"load\"} == on(topic) kafka_topic_partition_current_offset{topic=\"load\"}",
        "kafka_topic_partition_leader{topic=\"second\"} == 2",
        "kafka_brokers == 2",
    ] {
        wait_until(expression, || prometheus.has(expression));
    }
    let mut wait_for = |names: &[&str]| {
        wait_until(&format!("{names:?}"), || {
            produce();
            let firing = prometheus.firing();
            names.iter().all(|name| firing.contains(*name))
        });
    };
    second.kill();
    wait_for(&[
        "ServerDown",
        "KafkaPartitionsOffline",
        "KafkaUnderMinInSync",
        "KafkaUnderReplicated",
        "KafkaGroupFallsBehind",
    ]);
    zookeeper.kill(1);
    zookeeper.kill(2);
    wait_for(&["ZooKeeperWithoutLeader"]);
}
