//! Stored settings whose meaning the broker does not implement stop its start, or their partitions.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::broker::{BrokerConfig, RawKafka, fetch};
use harness::proc::wait_until;
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;

use crate::retention_guards::{append, create, notify, zk};

const TIERED: &str = r#"{"version":1,"config":{"remote.storage.enable":"true"}}"#;
const PLAIN: &str = r#"{"version":1,"config":{}}"#;

fn await_fetch_result(broker: &BrokerConfig, topic: &str, expected: ErrorCode) {
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    wait_until("the expected answer to a fetch", || {
        let answer = client.call(11, &fetch(topic, 0)).unwrap();
        answer.responses[0].partitions[0].error_code == expected
    });
}

/// Starts a broker that has to fail, and returns its log.
fn refused_start(broker: &BrokerConfig) -> String {
    let mut process = broker.spawn();
    assert!(!process.wait().success());
    process.log()
}

fn store(server: &ZkServer, topic: &str, settings: &str) {
    zk(server, &["set", &format!("/config/topics/{topic}"), settings]);
    notify(server, &format!("topics/{topic}"));
}

#[test]
fn topic_that_becomes_tiered_is_not_served_and_stops_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 0, &server.connect_string(), &[]);

    // A tiered topic of other brokers does not matter.
    let mut process = broker.start();
    zk(&server, &["create", "/config/topics/elsewhere", TIERED]);
    zk(
        &server,
        &["create", "/brokers/topics/elsewhere", r#"{"version":1,"partitions":{"0":[7]}}"#],
    );
    for topic in ["history", "other"] {
        create(&broker, topic, &[0], &[]);
        append(&broker, topic, 0);
    }

    store(&server, "history", TIERED);
    await_fetch_result(&broker, "history", ErrorCode::NOT_LEADER_OR_FOLLOWER);
    await_fetch_result(&broker, "other", ErrorCode::NONE);
    store(&server, "history", PLAIN);
    await_fetch_result(&broker, "history", ErrorCode::NONE);

    store(&server, "history", TIERED);
    assert!(process.stop().success());
    let refusal = refused_start(&broker);
    assert!(refusal.contains("topic history has remote.storage.enable=true"), "{refusal}");

    store(&server, "history", PLAIN);
    let _process = broker.start();
    await_fetch_result(&broker, "history", ErrorCode::NONE);
}

#[test]
fn kraft_controller_and_finalized_feature_stop_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 0, &server.connect_string(), &[]);

    let controller = r#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}"#;
    let feature = r#"{"version":2,"status":1,"features":{"later":{"min_version_level":1,"max_version_level":1}}}"#;
    for (path, data, expected) in [
        ("/controller", controller, "names a KRaft controller"),
        ("/feature", feature, "does not have (later)"),
    ] {
        zk(&server, &["create", path, data]);
        let refusal = refused_start(&broker);
        assert!(refusal.contains(expected), "{refusal}");
        zk(&server, &["delete", path]);
    }
}
