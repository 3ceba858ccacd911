//! DeleteAcls reports success only for what it has done.

use std::path::Path;

use broker_common::security::{
    AclEntry, Operation, PatternType, Permission, Principal, Resource, ResourceType, acls_path,
    change_path, encode_acls, encode_change,
};
use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::Process;
use harness::zk::oracle::{Acls, Request};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::zk::OpCode;

use super::{LITERAL, TOPICS, WITH_ACLS, kafka_acls};
use crate::session_ender::SessionEnder;

const ANY: i8 = 1;
const PERSISTENT: i32 = 0;
const SEQUENTIAL: i32 = 2;

/// A broker at which `User:leaver` may use the topic `wages`, and `User:other` the topic `other`.
fn start(dir: &Path) -> (ZkServer, BrokerConfig, Process) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let (config, broker) = start_broker(dir, &zookeeper.connect_string());
    (zookeeper, config, broker)
}

fn start_broker(dir: &Path, connect: &str) -> (BrokerConfig, Process) {
    for (user, topic) in [("leaver", "wages"), ("other", "other")] {
        let to = format!("--authorizer-properties zookeeper.connect={connect}");
        kafka_acls(&format!("{to} --add --allow-principal User:{user} --topic {topic}")).success();
    }
    let lines = [WITH_ACLS, "super.users=User:ANONYMOUS", "zookeeper.session.timeout.ms=30000"];
    let config = BrokerConfig::new(&dir.join("b"), 0, connect, &lines);
    let broker = config.start();
    (config, broker)
}

/// Deletes the ACLs of `User:leaver` on one topic, or on all resources.
fn remove_leaver(topic: Option<&str>) -> DeleteAclsRequest {
    let filter = DeleteAclsFilter {
        resource_type_filter: topic.map_or(ANY, |_| TOPICS),
        resource_name_filter: topic.map(Into::into),
        pattern_type_filter: topic.map_or(ANY, |_| LITERAL),
        principal_filter: Some("User:leaver".into()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    DeleteAclsRequest { filters: vec![filter], ..Default::default() }
}

fn create(zk: &mut ZkClient, path: &str, data: &[u8], flags: i32) {
    let request = Request::create(OpCode::Create, path, Some(data), Acls::Open, flags);
    assert_eq!(zk.call(OpCode::Create, &request.body).unwrap().0, 0);
}

#[test]
fn deletion_past_its_deadline_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, config, _broker) = start(dir.path());
    zookeeper.process.signal(Signal::SIGSTOP);
    let clients = [Some("wages"), None].map(|topic| {
        let mut client = RawKafka::connect(config.addr()).unwrap();
        client.send(3, &remove_leaver(topic)).unwrap();
        client.hang_up().unwrap();
        client
    });
    for mut client in clients {
        let answer = client.receive::<DeleteAclsRequest>(3).unwrap();
        let code = answer.filter_results[0].error_code;
        assert_eq!(code, ErrorCode::REQUEST_TIMED_OUT, "{answer:?}");
    }
}

#[test]
fn deletion_fails_for_an_unreadable_znode_only_if_it_needs_it() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, config, _broker) = start(dir.path());
    let mut zk = ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    let damage = Request::set("/kafka-acl/Topic/other", Some(b"{"), -1);
    assert_eq!(zk.call(OpCode::SetData, &damage.body).unwrap().0, 0);
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    let answer = admin.call(3, &remove_leaver(Some("other"))).unwrap();
    let code = answer.filter_results[0].error_code;
    assert_eq!(code, ErrorCode::UNKNOWN_SERVER_ERROR, "{answer:?}");
    let answer = admin.call(3, &remove_leaver(None)).unwrap();
    assert_eq!(answer.filter_results[0].error_code, ErrorCode::NONE);
    assert_eq!(zk.synced("/kafka-acl/Topic/wages").unwrap(), None);
}

#[test]
fn deletion_finds_an_acl_that_another_broker_has_just_added() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, config, broker) = start(dir.path());
    let mut zk = ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    let group = Resource::new(ResourceType::Group, PatternType::Prefixed, "new");
    let entry = AclEntry {
        principal: Principal::user("leaver"),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    // the broker gets the notification and the request at the same time
    broker.signal(Signal::SIGSTOP);
    create(&mut zk, &acls_path(&group), &encode_acls(&[entry]), PERSISTENT);
    create(&mut zk, &change_path(&group), &encode_change(&group), SEQUENTIAL);
    admin.send(3, &remove_leaver(None)).unwrap();
    broker.signal(Signal::SIGCONT);
    let answer = admin.receive::<DeleteAclsRequest>(3).unwrap();
    assert_eq!(answer.filter_results[0].matching_acls.len(), 2, "{answer:?}");
    assert_eq!(zk.synced(&acls_path(&group)).unwrap(), None);
}

#[test]
fn deletion_outlasts_the_brokers_session() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let ender = SessionEnder::start(zookeeper.addr());
    let (config, _broker) = start_broker(dir.path(), &ender.connect_string);
    let mut admin = RawKafka::connect(config.addr()).unwrap();

    let answer = ender.interrupt("/kafka-acl", || admin.call(3, &remove_leaver(None)).unwrap());
    let [deleted] = &answer.filter_results[0].matching_acls[..] else { panic!("{answer:?}") };
    assert_eq!(deleted.error_code, ErrorCode::NONE);
    assert_eq!(deleted.resource_name, "wages");
}
