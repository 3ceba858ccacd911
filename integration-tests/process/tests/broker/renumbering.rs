//! A broker that gets another id with `broker.id.former`: its settings move, and it joins the ISRs of a running cluster.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::wait_until;
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;

use crate::retention_guards::{QUICK_RETENTION, alter, append, create, zk};

fn renumber(dir: &Path, former: i32, new: i32) {
    let file = dir.join("server.properties");
    let text = fs::read_to_string(&file).unwrap();
    let lines = format!("broker.id={new}\nbroker.id.former={former}\n");
    fs::write(&file, text.replace(&format!("broker.id={former}\n"), &lines)).unwrap();
}

fn wait_for_isr(broker: SocketAddr, topic: &str, wanted: &[i32]) {
    let mut client = RawKafka::connect(broker).unwrap();
    wait_until("the ISR", || {
        let known = client.call(5, &metadata(topic, false)).unwrap();
        known.topics[0].partitions.first().is_some_and(|partition| {
            let mut isr = partition.isr_nodes.clone();
            isr.sort_unstable();
            isr == wanted
        })
    });
}

fn refusal(broker: &BrokerConfig) -> String {
    let mut refused = broker.spawn();
    assert!(!refused.wait().success());
    refused.log()
}

/// Broker 1 at `leader` is the controller. Broker 3 follows it, and becomes broker 4, and then broker 5.
fn assert_rejoins(dir: &Path, server: &ZkServer, leader: SocketAddr) {
    let dir = dir.join("follower");
    let follower = BrokerConfig::new(&dir, 3, &server.connect_string(), &[]);
    let mut process = follower.start();
    let mut client = RawKafka::connect(leader).unwrap();
    wait_until("the topic", || {
        let error = client.call(4, &create_on("t", [vec![1, 3]])).unwrap().topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&error)
    });
    wait_until("the follower's log", || follower.log_dir().join("t-0").exists());
    for (former, new) in [(3, 4), (4, 5)] {
        assert!(process.stop().success());
        wait_for_isr(leader, "t", &[1]);
        if new == 5 {
            // a start has ended right after it had written the assignment
            let znode = zk(server, &["get", "/brokers/topics/t"]);
            let znode = znode.lines().find(|line| line.starts_with('{')).unwrap();
            zk(server, &["set", "/brokers/topics/t", &znode.replace("[1,4]", "[1,5]")]);
        }
        renumber(&dir, former, new);
        let file = dir.join("server.properties");
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace(&format!("broker.id.former={}\n", former - 1), "")).unwrap();
        process = follower.start();
        wait_for_isr(leader, "t", &[1, new]);
    }
}

#[test]
fn renumbered_follower_joins_the_isr() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let leader = BrokerConfig::new(&dir.path().join("leader"), 1, &server.connect_string(), &[]);
    let _process = leader.start();
    assert_rejoins(dir.path(), &server, leader.addr());
}

#[test]
fn renumbered_follower_joins_the_isr_of_apaches_leader_and_controller() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (folder, connect) = (dir.path().join("leader"), server.connect_string());
    let leader = JavaBroker::start(java, "3.9.2", &folder, 1, &connect, &[]);
    assert_rejoins(dir.path(), &server, leader.addr());
}

#[test]
fn stored_settings_move_with_the_id() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (folder, connect) = (dir.path().join("kafka"), server.connect_string());
    let broker = BrokerConfig::new(&folder, 1, &connect, &QUICK_RETENTION);
    let mut process = broker.start();
    let throttled = ("leader.replication.throttled.replicas", "0:1,0:11");
    create(&broker, "t", &[1], &[throttled]);
    append(&broker, "t", 0);
    assert!(process.stop().success());
    renumber(&folder, 1, 2);

    zk(&server, &["create", "/config/brokers/1", "nonsense"]);
    assert!(refusal(&broker).contains("/config/brokers/1 does not have the form"));
    let own = r#"{"version":1,"config":{"log.retention.ms":"-1","leader.replication.throttled.rate":"77"}}"#;
    zk(&server, &["set", "/config/brokers/1", own]);
    let left = r#"{"version":1,"config":{"log.retention.bytes":"1","num.io.threads":"5"}}"#;
    zk(&server, &["create", "/config/brokers/2", left]);
    let remedy = "--entity-type brokers --entity-name 2 --delete-config log.retention.bytes";
    assert!(refusal(&broker).contains(remedy));
    alter(&format!("--zookeeper {connect} {remedy}")).success();

    let _process = broker.start();
    let moved = zk(&server, &["get", "/config/brokers/2"]);
    for pair in [r#""log.retention.ms":"-1""#, r#"rate":"77""#, r#""num.io.threads":"5""#] {
        assert!(moved.contains(pair), "{moved}");
    }
    assert!(zk(&server, &["ls", "/config/brokers"]).contains("[2]"));
    assert!(zk(&server, &["get", "/config/topics/t"]).contains("0:2,0:11"));
    assert_eq!(append(&broker, "t", 0), 1);
}

/// Broker 1 becomes broker 2 without the log of `elsewhere`. The znode `garbled` cannot be decoded.
fn assert_former_id_keeps_a_partition(garbled: Option<&str>) {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let folder = dir.path().join("kafka");
    let broker = BrokerConfig::new(&folder, 1, &server.connect_string(), &[]);
    let mut process = broker.start();
    for topic in ["here", "elsewhere"] {
        create(&broker, topic, &[1], &[]);
        append(&broker, topic, 0);
    }
    assert!(process.stop().success());
    fs::remove_dir_all(broker.log_dir().join("elsewhere-0")).unwrap();
    zk(
        &server,
        &["create", "/config/brokers/1", r#"{"version":1,"config":{"log.retention.ms":"-1"}}"#],
    );
    if let Some(path) = garbled {
        zk(&server, &["set", path, "garbled"]);
    }
    renumber(&folder, 1, 2);
    let _process = broker.start();
    assert!(zk(&server, &["ls", "/config/brokers"]).contains("[1, 2]"));
}

#[test]
fn former_id_keeps_its_settings_while_it_keeps_a_partition() {
    assert_former_id_keeps_a_partition(None);
}

#[test]
fn former_id_keeps_a_partition_whose_znodes_cannot_be_decoded() {
    assert_former_id_keeps_a_partition(Some("/brokers/topics/elsewhere/partitions/0/state"));
    assert_former_id_keeps_a_partition(Some("/brokers/topics/elsewhere"));
}

#[test]
fn outdated_follower_does_not_take_the_id_of_its_stopped_leader() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let [leader, follower] = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &[])
    });
    let (mut leading, mut following) = (leader.start(), follower.start());
    create(&leader, "t", &[1, 2], &[]);
    append(&leader, "t", 0);
    assert!(following.stop().success());
    append(&leader, "t", 0);
    assert!(leading.stop().success());
    renumber(&dir.path().join("2"), 2, 1);
    assert!(refusal(&follower).contains("another broker 1 has records of t-0"));
}

/// The message about a swapped disk also names `broker.id.former`.
#[test]
fn swapped_disk_does_not_take_the_id_of_its_machine() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let [one, two] = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &[])
    });
    let processes = [one.start(), two.start()];
    create(&one, "t", &[1], &[]);
    append(&one, "t", 0);
    create(&one, "u", &[2], &[]);
    append(&two, "u", 0);
    for mut process in processes {
        assert!(process.stop().success());
    }
    renumber(&dir.path().join("2"), 2, 1);
    assert!(refusal(&two).contains("swap them back"));
}
