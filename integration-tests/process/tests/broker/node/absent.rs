//! Topics are created, grown and deleted while one of three brokers is down.

use std::fs;
use std::path::Path;

use harness::broker::node::{COMBINED, NodeConfig};
use harness::broker::{RawKafka, metadata};
use harness::load::kafka_load;
use harness::peers::broker_count;
use harness::proc::{Process, wait_until};
use harness::zk::ZkClient;
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;

use super::quorum::format_cluster;
use super::{TOPIC, tool};
use crate::admin_order::{append, count_partitions, create, create_with_factor, delete, grow};

const LINES: [&str; 3] = [
    "default.replication.factor=3",
    "offsets.topic.replication.factor=3",
    "zookeeper.session.timeout.ms=6000",
];

fn format_nodes(dir: &Path) -> Vec<NodeConfig> {
    format_cluster(dir, &[(0, COMBINED), (1, "broker"), (2, "broker")], &LINES)
}

/// Starts the nodes in order, and connects to the first one, which is the controller.
fn start(nodes: &[NodeConfig]) -> (Vec<Process>, RawKafka) {
    let processes = nodes.iter().map(NodeConfig::start).collect();
    wait_until("the brokers", || broker_count(nodes[0].addr()) == Some(nodes.len() as i32));
    (processes, RawKafka::connect(nodes[0].addr()).unwrap())
}

fn is_in_sync(client: &mut RawKafka, topic: &str) -> bool {
    let known = client.call(7, &metadata(topic, false)).unwrap();
    known.topics[0].partitions.iter().all(|one| one.isr_nodes.len() == 3)
}

/// Lists the folders of a topic that are not about to be removed.
fn list_folders(node: &NodeConfig, topic: &str) -> Vec<String> {
    let entries = fs::read_dir(node.log_dir()).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(topic) && !name.ends_with("-delete")).collect()
}

fn read_segment(node: &NodeConfig) -> Vec<u8> {
    fs::read(node.log_dir().join(format!("{TOPIC}-0/00000000000000000000.log"))).unwrap()
}

#[test]
fn absent_node_gets_replicas_until_it_is_unregistered() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_nodes(dir.path());
    for mut process in start(&nodes).0.into_iter().rev() {
        process.stop();
    }

    let (_processes, mut client) = start(&nodes[..2]);
    assert_eq!(create_with_factor(&mut client, "grown", 3), ErrorCode::NONE);
    assert_eq!(grow(&mut client, "grown", 4), ErrorCode::NONE);
    assert_eq!(create(&mut client, "manual", &[2, 1, 0]), ErrorCode::NONE);
    for replicas in [&[2][..], &[0, 7]] {
        assert_eq!(create(&mut client, "bad", replicas), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    }

    let topics = ["grown", "manual", "automatic", "__consumer_offsets"];
    for topic in topics {
        client.await_leaders(topic);
        for one in &client.call(7, &metadata(topic, false)).unwrap().topics[0].partitions {
            assert!(one.replica_nodes.len() == 3 && !one.isr_nodes.contains(&2), "{one:?}");
        }
    }

    let line = format!("kafka-cluster --bootstrap-server {} unregister --id 2", nodes[1].addr());
    assert_eq!(tool(&line, "").success(), "Broker 2 is no longer registered.\n");
    assert_eq!(create_with_factor(&mut client, "bad", 3), ErrorCode::INVALID_REPLICATION_FACTOR);

    let _returned = nodes[2].start();
    wait_until("all replicas", || topics.iter().all(|topic| is_in_sync(&mut client, topic)));
}

/// Deletes two topics after node 2 has got `signal`, creates one of them again, and lets the node return.
fn check_missed_deletions(signal: Signal) {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_nodes(dir.path());
    let (mut processes, mut client) = start(&nodes);
    assert_eq!(create(&mut client, "alone", &[2]), ErrorCode::NONE);
    assert_eq!(create(&mut client, TOPIC, &[0, 1, 2]), ErrorCode::NONE);
    assert_eq!(grow(&mut client, TOPIC, 2), ErrorCode::NONE);
    assert_eq!(append(&mut client, TOPIC), ErrorCode::NONE);

    processes[2].signal(signal);
    assert_eq!(delete(&mut client, TOPIC), ErrorCode::NONE);
    assert_eq!(create(&mut client, TOPIC, &[0, 1, 2]), ErrorCode::NONE);
    assert_eq!(delete(&mut client, "alone"), ErrorCode::NONE);
    let batch = kafka_load::batch(20).unwrap();
    assert_eq!(client.append(TOPIC, batch).base_offset, 0);

    if signal == Signal::SIGSTOP {
        processes[2].signal(Signal::SIGCONT);
    } else {
        processes[2].wait();
        processes[2] = nodes[2].start();
    }
    wait_until("the replica", || is_in_sync(&mut client, TOPIC));
    assert_eq!(read_segment(&nodes[2]), read_segment(&nodes[0]));
    assert_eq!(list_folders(&nodes[2], TOPIC), [format!("{TOPIC}-0")]);
    wait_until("the other deletion", || list_folders(&nodes[2], "alone").is_empty());

    let mut returned = RawKafka::connect(nodes[2].addr()).unwrap();
    assert_eq!([TOPIC, "alone"].map(|topic| count_partitions(&mut returned, topic)), [1, 0]);
}

#[test]
fn killed_node_deletes_the_topics_whose_deletion_it_has_missed() {
    check_missed_deletions(Signal::SIGKILL);
}

#[test]
fn frozen_node_deletes_the_topics_whose_deletion_it_has_missed() {
    check_missed_deletions(Signal::SIGSTOP);
}

#[test]
fn missed_deletion_keeps_a_log_with_another_topic_id() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_nodes(dir.path());
    let (mut processes, mut client) = start(&nodes);
    assert_eq!(create(&mut client, TOPIC, &[0, 1, 2]), ErrorCode::NONE);
    assert_eq!(append(&mut client, TOPIC), ErrorCode::NONE);
    let id = client.call(10, &metadata(TOPIC, false)).unwrap().topics[0].topic_id;
    let records = read_segment(&nodes[2]);

    processes[2].stop();
    let file = nodes[2].log_dir().join(format!("{TOPIC}-0/partition.metadata"));
    fs::write(file, "version: 0\ntopic_id: q1Sh-9_ISia_zwGINzRvyQ").unwrap();
    assert_eq!(delete(&mut client, TOPIC), ErrorCode::NONE);
    let mut quorum = ZkClient::connect(nodes[0].controller_addr(), 30_000).unwrap();
    let note = format!("/brokers/missed_deletions/2/{id}");
    wait_until("the note", || quorum.synced(&note).unwrap().is_some());

    processes[2] = nodes[2].start();
    assert!(quorum.synced(&note).unwrap().is_none());
    assert_eq!(read_segment(&nodes[2]), records);
}

#[test]
fn name_stays_taken_while_the_absent_node_has_the_only_copy_of_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &[(0, COMBINED), (1, "broker"), (2, "broker")], &[]);
    let (mut processes, mut client) = start(&nodes);
    assert_eq!(create(&mut client, "__consumer_offsets", &[2]), ErrorCode::NONE);
    assert_eq!(create(&mut client, TOPIC, &[0, 1, 2]), ErrorCode::NONE);

    processes[2].stop();
    assert_eq!(delete(&mut client, TOPIC), ErrorCode::NONE);
    let warning = format!("deletion of topic {TOPIC} waits for broker 2");
    wait_until("the warning", || processes[0].log().contains(&warning));

    processes[2] = nodes[2].start();
    assert_eq!(create(&mut client, TOPIC, &[0, 1, 2]), ErrorCode::NONE);
}
