//! When an admin request has been answered, the next request sees its effect on any broker.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::load::kafka_load;
use harness::peers::broker_count;
use harness::proc::{Process, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterableConfig,
};
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;

const TOPIC_RESOURCE: i8 = 2;
const ROUNDS: usize = 10;

struct Member {
    client: RawKafka,
    process: Process,
    config: BrokerConfig,
}

/// Starts three brokers. The first one is the controller.
fn start_brokers(dir: &Path, zookeeper: &str, lines: &[&str]) -> [Member; 3] {
    let configs =
        [0, 1, 2].map(|id| BrokerConfig::new(&dir.join(id.to_string()), id, zookeeper, lines));
    let started = configs.map(|config| (config.start(), config));
    started.map(|(process, config)| {
        wait_until("three brokers", || broker_count(config.addr()) == Some(3));
        Member { client: RawKafka::connect(config.addr()).unwrap(), process, config }
    })
}

pub(crate) fn create(client: &mut RawKafka, topic: &str, replicas: &[i32]) -> ErrorCode {
    client.call(4, &create_on(topic, [replicas.to_vec()])).unwrap().topics[0].error_code
}

pub(crate) fn create_with_factor(client: &mut RawKafka, topic: &str, factor: i16) -> ErrorCode {
    let mut request = create_on(topic, []);
    request.topics[0].replication_factor = factor;
    client.call(4, &request).unwrap().topics[0].error_code
}

pub(crate) fn grow(client: &mut RawKafka, topic: &str, count: i32) -> ErrorCode {
    let topic = CreatePartitionsTopic {
        name: topic.into(),
        count,
        assignments: None,
        ..Default::default()
    };
    let request =
        CreatePartitionsRequest { topics: vec![topic], timeout_ms: 60_000, ..Default::default() };
    client.call(1, &request).unwrap().results[0].error_code
}

pub(crate) fn delete(client: &mut RawKafka, topic: &str) -> ErrorCode {
    let request = DeleteTopicsRequest {
        topic_names: vec![topic.into()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    client.call(3, &request).unwrap().responses[0].error_code
}

pub(crate) fn count_partitions(client: &mut RawKafka, topic: &str) -> usize {
    client.call(7, &metadata(topic, false)).unwrap().topics[0].partitions.len()
}

pub(crate) fn append(client: &mut RawKafka, topic: &str) -> ErrorCode {
    client.append(topic, kafka_load::batch(10).unwrap()).error_code
}

fn limit_batches(client: &mut RawKafka, topic: &str, bytes: &str) -> ErrorCode {
    let config = AlterableConfig {
        name: "max.message.bytes".into(),
        value: Some(bytes.into()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: topic.into(),
        configs: vec![config],
        ..Default::default()
    };
    let request = AlterConfigsRequest { resources: vec![resource], ..Default::default() };
    client.call(1, &request).unwrap().responses[0].error_code
}

/// Allows another user to read the topic, which locks all others out.
fn reserve_topic(client: &mut RawKafka, topic: &str) -> ErrorCode {
    let acl = AclCreation {
        resource_type: TOPIC_RESOURCE,
        resource_name: topic.into(),
        resource_pattern_type: 3,
        principal: "User:other".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
        ..Default::default()
    };
    let request = CreateAclsRequest { creations: vec![acl], ..Default::default() };
    client.call(1, &request).unwrap().results[0].error_code
}

#[test]
fn next_request_to_another_broker_sees_each_change() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let mut members = start_brokers(dir.path(), &zookeeper.connect_string(), &lines);
    let [controller, other, leader] = members.each_mut().map(|member| &mut member.client);

    for round in 0..ROUNDS {
        assert_eq!(create(controller, "t", &[2]), ErrorCode::NONE);
        assert_eq!(append(leader, "t"), ErrorCode::NONE);
        assert_eq!(limit_batches(other, "t", "1"), ErrorCode::NONE);
        assert_eq!(append(leader, "t"), ErrorCode::MESSAGE_TOO_LARGE);
        assert_eq!(grow(controller, "t", 3), ErrorCode::NONE);
        assert_eq!(count_partitions(other, "t"), 3);

        let reserved = format!("reserved-{round}");
        assert_eq!(reserve_topic(other, &reserved), ErrorCode::NONE);
        assert_eq!(append(leader, &reserved), ErrorCode::TOPIC_AUTHORIZATION_FAILED);

        assert_eq!(delete(controller, "t"), ErrorCode::NONE);
        assert_eq!(count_partitions(leader, "t"), 0);
    }
}

#[test]
fn frozen_broker_fails_no_admin_request() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let [mut controller, mut leader, frozen] =
        start_brokers(dir.path(), &zookeeper.connect_string(), &[]);

    frozen.process.signal(Signal::SIGSTOP);
    for _ in 0..ROUNDS {
        assert_eq!(create(&mut controller.client, "t", &[1]), ErrorCode::NONE);
        assert_eq!(count_partitions(&mut leader.client, "t"), 1);
        assert_eq!(delete(&mut controller.client, "t"), ErrorCode::NONE);
    }
}

#[test]
fn stopped_broker_gets_replicas_only_with_the_key() {
    for (line, expected) in [
        ("absent.brokers.get.replicas=true", ErrorCode::NONE),
        ("", ErrorCode::INVALID_REPLICATION_FACTOR),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let mut members = start_brokers(dir.path(), &zookeeper.connect_string(), &[line]);

        members[2].process.stop();
        wait_until("two brokers", || broker_count(members[0].config.addr()) == Some(2));
        assert_eq!(create_with_factor(&mut members[0].client, "t", 3), expected);
    }
}
