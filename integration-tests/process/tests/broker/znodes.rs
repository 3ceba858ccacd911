//! Foreign znodes below a broker's paths: znodes that it may not read, nonsense, brokers that never answer.
//! It logs what it passes over, and stays the controller that it was.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::proc::{binary, run, shim, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::records::{BatchBuilder, BatchOptions};

/// One command of zkCli.
fn zk(server: &ZkServer, arguments: &[&str]) -> String {
    let mut command = Command::new(binary("zk-cli"));
    command.args(["-server", &server.connect_string()]);
    command.args(arguments);
    run(command, b"").success()
}

/// A server that runs, and a broker of it to be started.
fn zookeeper_and_broker(dir: &Path) -> (ZkServer, BrokerConfig) {
    let server = ZkConfig::new(&dir.join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.join("kafka"), 0, &server.connect_string(), &[]);
    (server, config)
}

/// An ACL that lets only its owner read.
const THEIRS: &str = "digest:other:1GJXfqRi8AKN4nzdr4lSSwvYQwE=:cdrwa";

#[test]
fn unreadable_znodes_are_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("before");

    let topic = r#"{"version":1,"partitions":{"0":[0]}}"#;
    zk(&server, &["create", "/brokers/topics/secret", topic, THEIRS]);
    wait_until("the topic to be passed over", || {
        process.log().contains("/brokers/topics/secret may not be read")
    });
    for (path, data) in [
        ("/brokers/topics/nonsense", "nonsense"),
        ("/brokers/ids/7", "{}"),
        ("/brokers/ids/eight", "{}"),
        ("/isr_change_notification/isr_change_0000000001", "[1"),
        ("/config/changes/config_change_0000000001", "{\"version\":9}"),
        ("/config/topics/before", "{\"version\":1,\"config\":[]}"),
        ("/admin/preferred_replica_election", "{\"partitions\":{}}"),
        ("/admin/delete_topics/never", ""),
    ] {
        if path == "/config/topics/before" {
            zk(&server, &["set", path, data]);
        } else {
            zk(&server, &["create", path, data]);
        }
    }
    broker.await_leaders("while");

    // a new controller reads everything
    zk(&server, &["delete", "/controller"]);
    wait_until("the next controller", || process.log().matches("ready to serve").count() > 1);
    broker.await_leaders("after");
    drop(process);
    let process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("anew");
    assert!(process.log().contains("secret may not be read"));
}

/// Kafka's tools write a topic's configuration first and send no notification. What is wrong there is logged once, and the
/// rest counts.
#[test]
fn a_topic_that_a_tool_makes_goes_by_its_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("before");
    let own = r#"{"version":1,"config":{"max.message.bytes":"100","segment.bytes":"1"}}"#;
    zk(&server, &["create", "/config/topics/small", own]);
    let topic = r#"{"version":1,"partitions":{"0":[0]}}"#;
    zk(&server, &["create", "/brokers/topics/small", topic]);
    broker.await_leaders("small");
    let mut records = BatchBuilder::new(BatchOptions::default());
    records.append(0, None, Some(&[0; 200]), std::iter::empty());
    let answer = broker.append("small", records.build().unwrap());
    assert_eq!(answer.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    let warning = "configuration of topic small: segment.bytes=1: Value must be at least 14";
    assert_eq!(process.log().matches(warning).count(), 1);
}

/// The configuration disappears while the next topic of its name reads it.
#[test]
fn a_topic_that_is_being_deleted_exists_or_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, config) = zookeeper_and_broker(dir.path());
    let _process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    let create = create_on("t", [vec![0]]);
    let delete = DeleteTopicsRequest {
        topic_names: vec!["t".into()],
        // it is not waited for
        timeout_ms: 0,
        ..Default::default()
    };
    for _ in 0..100 {
        wait_until("the topic to be created", || {
            let topic = &broker.call(5, &create).unwrap().topics[0];
            let exists = topic.error_code == ErrorCode::TOPIC_ALREADY_EXISTS;
            assert!(exists || topic.error_code == ErrorCode::NONE, "{topic:?}");
            !exists
        });
        broker.call(4, &delete).unwrap();
    }
}

/// A controller that may not do its work logs that, and rules again when it may.
#[test]
fn a_controller_without_rights_begins_again() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("before");
    let allow = |rights: &str| {
        let acl = format!("world:anyone:{rights}");
        zk(&server, &["setAcl", "/admin/delete_topics", &acl])
    };
    allow("a");
    zk(&server, &["delete", "/controller"]);
    wait_until("the controller to give up", || process.log().contains("trying again in"));
    allow("cdrwa");
    broker.await_leaders("after");
    // every few seconds, not all the time
    assert!(process.log().matches("elected, epoch").count() < 40);
}

/// The brokers would ignore a controller with an older epoch.
#[test]
fn there_is_no_controller_without_the_last_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let process = config.start();
    zk(&server, &["set", "/controller_epoch", "junk"]);
    zk(&server, &["delete", "/controller"]);
    wait_until("the broker to say why nobody rules", || {
        let message = "/controller_epoch holds \"junk\", which is not an epoch";
        process.log().contains(message)
    });
    zk(&server, &["set", "/controller_epoch", "7"]);
    wait_until("the next controller", || process.log().contains("elected, epoch 8"));
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("after");
}

/// Many brokers may do nothing above their own folder.
#[test]
fn a_chroot_that_exists_needs_no_right_to_create_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    for path in ["/team", "/team/kafka"] {
        zk(&server, &["create", path, ""]);
    }
    zk(&server, &["setAcl", "/team", "world:anyone:r"]);
    let connect = format!("{}/team/kafka", server.connect_string());
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
    let _process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("t");
}

/// A broker that was away for a quarter of an hour reads everything again.
#[test]
fn old_notifications_go_whenever_one_comes() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let (library, clock) = (shim("weather", dir.path()), dir.path().join("clock"));
    let _process = config.start_with(&[("LD_PRELOAD", &library), ("SET_CLOCK", &clock)]);
    let notify = || {
        let (path, data) =
            ("/config/changes/config_change_", "{\"version\":2,\"entity_path\":\"topics/t\"}");
        zk(&server, &["create", "-s", path, data]);
    };
    let left = || zk(&server, &["ls", "/config/changes"]).matches("config_change_").count();
    for _ in 0..3 {
        notify();
    }
    assert_eq!(left(), 3);
    // For the broker it is an hour later.
    std::fs::write(&clock, "").unwrap();
    notify();
    wait_until("the old ones to go", || left() == 0);
}

/// The absent broker gets its replicas when it returns.
#[test]
fn a_new_topic_may_have_replicas_on_a_broker_that_is_away() {
    let dir = tempfile::tempdir().unwrap();
    let (server, config) = zookeeper_and_broker(dir.path());
    let _process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    let created = broker.call(5, &create_on("t", [vec![1, 0]])).unwrap();
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE, "{created:?}");
    let mut in_sync = || {
        let known = broker.call(5, &metadata("t", false)).unwrap();
        let partition = &known.topics[0].partitions[0];
        (partition.leader_id, partition.isr_nodes.len())
    };
    assert_eq!(in_sync(), (0, 1));
    let connect = server.connect_string();
    let _second = BrokerConfig::new(&dir.path().join("second"), 1, &connect, &[]).start();
    wait_until("both replicas to be in sync", || in_sync().1 == 2);
}
