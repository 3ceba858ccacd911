//! A node opens only its own data, in the quorum that the data belongs to.

use std::fs;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::broker::node::{CLUSTER_ID, NodeConfig, await_started};
use harness::proc::{Process, binary, wait_until};
use harness::zk::{ZkClient, ZkConfig};

use super::{TOPIC, count_records, forget_instance_id, read_tree, write_first_record};

/// Starts a node that must refuse its folder without a change, and returns its log.
#[track_caller]
fn refusal_without_change(node: &NodeConfig) -> String {
    let before = read_tree(&node.log_dir());
    let log = node.refusal();
    assert_eq!(read_tree(&node.log_dir()), before);
    log
}

#[test]
fn unformatted_folder_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);

    assert!(node.refusal().contains("No `meta.properties` found in"));
    assert!(!node.log_dir().exists());
}

#[test]
fn metadata_log_of_kraft_is_refused_without_meta_properties() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    fs::create_dir_all(node.log_dir().join("__cluster_metadata-0")).unwrap();

    let log = refusal_without_change(&node);
    assert!(log.contains("in KRaft mode"), "{log}");
    assert!(!log.contains("kafka-storage.sh format"), "{log}");
}

#[test]
fn cluster_with_zookeeper_gets_no_second_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk"));
    let _zookeeper = zookeeper.start_ours();
    let connect = zookeeper.addr().to_string();
    BrokerConfig::new(dir.path(), 1, &connect, &[]).start().stop();

    let node = NodeConfig::single(dir.path(), &[&format!("zookeeper.connect={connect}")]);
    assert!(refusal_without_change(&node).contains("remove either this line or zookeeper.connect"));

    node.configure(&node.voter(), &[]);
    assert!(refusal_without_change(&node).contains("a second, empty quorum"));
}

#[test]
fn ordinary_broker_refuses_the_folder_of_a_node() {
    let dir = tempfile::tempdir().unwrap();
    NodeConfig::single(dir.path(), &[]).format();

    let mut broker = BrokerConfig::new(dir.path(), 1, "127.0.0.1:1", &[]).spawn();
    assert_eq!(broker.wait().code(), Some(1));
    assert!(broker.log().contains("belongs to a node with process.roles"));
}

#[test]
fn folder_of_another_node_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    node.configure(&format!("2@{}", node.controller_addr()), &["node.id=2"]);

    assert!(refusal_without_change(&node).contains("Expected 2, but read 1"));
}

#[test]
fn other_voters_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    node.start().stop();

    fs::write(node.quorum_dir().join("voter-ids"), "1,2,3\n").unwrap();
    assert!(refusal_without_change(&node).contains("has the voters 1,2,3"));
}

#[test]
fn lost_quorum_is_noticed_and_can_be_brought_back() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1);
    process.stop();

    let away = dir.path().join("away");
    fs::rename(node.quorum_dir(), &away).unwrap();
    let partition = node.log_dir().join(format!("{TOPIC}-0"));
    let before = read_tree(&partition);
    assert!(node.refusal().contains("the quorum is empty"));
    assert_eq!(read_tree(&partition), before);

    fs::remove_dir_all(node.quorum_dir()).unwrap();
    fs::rename(&away, node.quorum_dir()).unwrap();
    let _process = node.start();
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn controller_without_a_broker_notices_its_lost_data() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::cluster(dir.path(), &[(1, "controller")], &[]).remove(0);
    node.format();
    node.start().stop();

    fs::remove_dir_all(node.quorum_dir()).unwrap();
    assert!(node.refusal().contains("the quorum is empty"));
}

#[test]
fn quorum_outside_the_metadata_directory_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    node.start().stop();

    let new_disk = dir.path().join("new");
    let line = format!("log.dirs={},{}", new_disk.display(), node.log_dir().display());
    node.configure(&node.voter(), &[&line]);
    assert!(refusal_without_change(&node).contains("Found unexpected metadata location"));
}

#[test]
fn running_broker_does_not_register_in_an_empty_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["zookeeper.session.timeout.ms=6000"];
    let nodes = NodeConfig::cluster(dir.path(), &[(1, "controller"), (2, "broker")], &lines);
    nodes.iter().for_each(NodeConfig::format);
    let mut controller = nodes[0].start();
    let broker = nodes[1].start();

    // This server stands for a quorum in which no controller has founded a cluster yet.
    controller.stop();
    let addr = nodes[0].controller_addr();
    let empty = dir.path().join("empty");
    fs::create_dir(&empty).unwrap();
    let file = empty.join("zoo.cfg");
    let text = format!(
        "dataDir={}\nclientPortAddress={}\nclientPort={}\nadmin.enableServer=false\n",
        empty.display(),
        addr.ip(),
        addr.port()
    );
    fs::write(&file, text).unwrap();
    let mut command = Command::new(binary("zk-server"));
    command.arg(file);
    let _empty = Process::spawn("zk-server", command, &empty.join("out"));

    wait_until("the broker to notice", || {
        // The server accepts the broker once it has had as many transactions as the old one.
        if let Ok(client) = ZkClient::connect(addr, 6_000) {
            client.close();
        }
        broker.log().contains("the quorum has lost this broker's cluster")
    });
}

#[test]
fn reformatted_controller_is_another_cluster_despite_its_id() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["zookeeper.session.timeout.ms=6000"];
    let nodes = NodeConfig::cluster(dir.path(), &[(1, "controller"), (2, "broker")], &lines);
    let [controller, broker] = &nodes[..] else { panic!("two nodes") };
    nodes.iter().for_each(NodeConfig::format);
    let mut of_controller = controller.start();
    let mut of_broker = broker.start();
    write_first_record(broker.addr(), 2);

    of_controller.stop();
    fs::remove_dir_all(controller.log_dir()).unwrap();
    controller.format();
    let _of_controller = controller.start();

    // The running broker does not register in the new cluster, and neither does its next run.
    wait_until("the broker to notice", || {
        // The new quorum accepts the broker once it has had as many transactions as the old one.
        ZkClient::connect(controller.controller_addr(), 6_000).unwrap().close();
        of_broker.log().contains("now has the cluster")
    });
    of_broker.stop();
    assert!(refusal_without_change(broker).contains("has a new cluster with the same id"));

    // The remedy of that message keeps the records.
    forget_instance_id(broker);
    await_started(&mut broker.spawn());

    let files = read_tree(&broker.log_dir());
    let has_records = |(path, bytes): (&std::path::PathBuf, &Option<Vec<u8>>)| {
        let is_segment = path.ends_with("00000000000000000000.log");
        is_segment && bytes.as_ref().is_some_and(|bytes| !bytes.is_empty())
    };
    assert!(files.iter().any(has_records));
}

#[test]
fn broker_of_another_cluster_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = NodeConfig::cluster(dir.path(), &[(1, "controller"), (2, "broker")], &[]);
    nodes.iter().for_each(NodeConfig::format);
    let file = nodes[1].log_dir().join("meta.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(CLUSTER_ID, "other")).unwrap();

    let _controller = nodes[0].start();
    assert!(refusal_without_change(&nodes[1]).contains("was formatted for the cluster other"));
}
