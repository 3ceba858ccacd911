//! The keys of a controller's file reach the brokers, and a new port of a voter never ends the quorum.

use std::fs;

use harness::broker::RawKafka;
use harness::broker::node::{CLUSTER_ID, NodeConfig};
use harness::proc::{Finished, Port, wait_until};
use harness::zk::four_letter;

use super::quorum::{CONTROLLERS, await_line, format_cluster, start_all};
use super::{configure_without_voters, read_tree, tool};

fn topics(broker: &NodeConfig, words: &str) -> Finished {
    tool(&format!("kafka-topics --bootstrap-server {} {words}", broker.addr()), "")
}

#[track_caller]
fn assert_size(broker: &NodeConfig, topic: &str, partitions: i32, replicas: i32) {
    RawKafka::connect(broker.addr()).unwrap().await_leaders(topic);
    let text = topics(broker, &format!("--describe --topic {topic}")).success();
    let size = format!("PartitionCount: {partitions}\tReplicationFactor: {replicas}");
    assert!(text.contains(&size), "{text}");
}

#[test]
fn brokers_follow_the_controllers_file_and_its_changes() {
    let dir = tempfile::tempdir().unwrap();
    let members = [(1, "controller"), (2, "broker"), (3, "broker")];
    let nodes = format_cluster(dir.path(), &members, &["num.partitions=2"]);
    let [controller, broker, _] = &nodes[..] else { panic!("three nodes") };
    let lines = [
        "num.partitions=4",
        "default.replication.factor=2",
        "delete.topic.enable=false",
        "broker.session.timeout.ms=25000",
        "log.retention.hours=1",
    ];
    controller.configure(&controller.voter(), &lines);
    let mut processes = start_all(&nodes);
    await_line(&processes[0], &["log.retention.hours has no effect", "role broker"]);
    await_line(&processes[1], &["controller 1: num.partitions=4 outranks"]);
    assert_eq!(four_letter(controller.controller_addr(), "cons").matches(",to=25000,").count(), 2);

    wait_until("two brokers", || topics(broker, "--create --topic asked").status.success());
    assert_size(broker, "asked", 4, 2);
    let produce =
        format!("kafka-console-producer --bootstrap-server {} --topic used", broker.addr());
    tool(&produce, "hello\n").success();
    assert_size(broker, "used", 2, 2);
    let refused = topics(broker, "--delete --topic asked");
    assert!(format!("{refused:?}").contains("deletion is disabled"), "{refused:?}");

    processes[0].stop();
    controller.configure(&controller.voter(), &[]);
    processes[0] = controller.start();
    for process in &processes[1..] {
        await_line(process, &["broker.session.timeout.ms applies from this broker's next start"]);
    }
    topics(broker, "--delete --topic asked").success();
    wait_until("the name to be free", || topics(broker, "--create --topic asked").status.success());
    assert_size(broker, "asked", 2, 1);
}

/// Moves the first voter alone, which is refused, and then in the way that the refusal advises.
fn check_new_port(nodes: &[NodeConfig]) {
    let port = Port::reserve();
    let former = nodes[0].controller_addr().to_string();
    let write_port = |node: &NodeConfig| {
        let text = fs::read_to_string(node.file()).unwrap();
        fs::write(node.file(), text.replace(&former, &port.addr().to_string())).unwrap();
    };

    let mut processes = start_all(nodes);
    processes[0].stop();
    wait_until("a quorum of the others", || {
        let leads = |node: &NodeConfig| {
            four_letter(node.controller_addr(), "srvr").contains("Mode: leader")
        };
        nodes[1..].iter().any(leads)
    });
    write_port(&nodes[0]);
    let before = read_tree(&nodes[0].log_dir());
    assert!(nodes[0].refusal().contains("do not learn a new one"));
    assert!(read_tree(&nodes[0].log_dir()) == before);

    for process in &mut processes[1..] {
        process.stop();
    }
    for node in nodes {
        node.configure(&NodeConfig::voters(nodes), &[]);
        write_port(node);
    }
    let _processes = start_all(nodes);
    assert!(four_letter(port.addr(), "srvr").contains("Mode: "));
}

#[test]
fn voter_of_a_file_moves_only_together_with_the_others() {
    let dir = tempfile::tempdir().unwrap();
    check_new_port(&format_cluster(dir.path(), &CONTROLLERS, &[]));
}

#[test]
fn voter_of_a_format_moves_only_together_with_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = NodeConfig::cluster(dir.path(), &CONTROLLERS, &[]);
    let entry = |node: &NodeConfig| format!("{}:JEXY6aqzQY-{}2P5TStzaFg", node.voter(), node.id);
    let voters = nodes.iter().map(entry).collect::<Vec<_>>().join(",");
    for node in &nodes {
        configure_without_voters(node, &nodes[0], &[]);
        node.storage(&["format", "-t", CLUSTER_ID, "-I", &voters]).success();
    }
    check_new_port(&nodes);
}
