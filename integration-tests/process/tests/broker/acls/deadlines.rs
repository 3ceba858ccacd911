//! A request that needs ZooKeeper reports an error for each item that it has not done before its deadline.

use std::net::SocketAddr;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;
use proto::kafka::messages::alter_client_quotas as quotas;
use proto::kafka::messages::alter_user_scram_credentials as users;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::describe_client_quotas::DescribeClientQuotasRequest;
use proto::kafka::messages::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use proto::kafka::messages::incremental_alter_configs as configs;
use proto::kafka::{ErrorCode, Request};

use super::{ALLOW, LITERAL, READ, TOPICS, WITH_ACLS};

/// The deadline passes during the first item, and before the second one begins.
const NAMES: [&str; 2] = ["a", "b"];
const TIMEOUT_MS: i32 = 2000;

/// Sends a request. The result waits for the answer, and checks its error codes.
fn send<R: Request + 'static>(
    addr: SocketAddr,
    version: i16,
    request: &R,
    codes: fn(R::Response) -> Vec<ErrorCode>,
) -> Box<dyn FnOnce()> {
    let mut client = RawKafka::connect(addr).unwrap();
    client.send(version, request).unwrap();
    // A request without a timeout has a deadline only after its client has left.
    client.hang_up().unwrap();
    Box::new(move || {
        let codes = codes(client.receive::<R>(version).unwrap());
        assert_eq!(codes, [ErrorCode::REQUEST_TIMED_OUT; 2], "{:?}", R::KEY);
    })
}

fn change_topics(addr: SocketAddr) -> Vec<Box<dyn FnOnce()>> {
    let mut create = create_on("c", [vec![0]]);
    create.topics.extend(create_on("d", [vec![0]]).topics);
    create.timeout_ms = TIMEOUT_MS;
    let grow = |name: &str| CreatePartitionsTopic {
        name: name.into(),
        count: 2,
        assignments: None,
        ..Default::default()
    };
    let grow = CreatePartitionsRequest {
        topics: NAMES.map(grow).into(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    let delete = DeleteTopicsRequest {
        topic_names: NAMES.map(Into::into).into(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    let configure = |name: &str| configs::AlterConfigsResource {
        resource_type: TOPICS,
        resource_name: name.into(),
        configs: vec![configs::AlterableConfig {
            name: "retention.ms".into(),
            value: Some("1000".into()),
            ..Default::default()
        }],
        ..Default::default()
    };
    let configure = configs::IncrementalAlterConfigsRequest {
        resources: NAMES.map(configure).into(),
        ..Default::default()
    };
    vec![
        send(addr, 5, &create, |it| it.topics.iter().map(|one| one.error_code).collect()),
        send(addr, 2, &grow, |it| it.results.iter().map(|one| one.error_code).collect()),
        send(addr, 4, &delete, |it| it.responses.iter().map(|one| one.error_code).collect()),
        send(addr, 1, &configure, |it| it.responses.iter().map(|one| one.error_code).collect()),
    ]
}

fn change_users(addr: SocketAddr) -> Vec<Box<dyn FnOnce()>> {
    let limit = |name: &str| quotas::RequestEntryData {
        entity: vec![quotas::RequestEntityData {
            entity_type: "user".into(),
            entity_name: Some(name.into()),
            ..Default::default()
        }],
        ops: vec![quotas::OpData {
            key: "producer_byte_rate".into(),
            value: 1000.0,
            ..Default::default()
        }],
        ..Default::default()
    };
    let limit =
        quotas::AlterClientQuotasRequest { entries: NAMES.map(limit).into(), ..Default::default() };
    let delete = |name: &str| users::ScramCredentialDeletion {
        name: name.into(),
        mechanism: 1,
        ..Default::default()
    };
    let delete = users::AlterUserScramCredentialsRequest {
        deletions: NAMES.map(delete).into(),
        ..Default::default()
    };
    let allow = |name: &str| AclCreation {
        resource_type: TOPICS,
        resource_name: name.into(),
        resource_pattern_type: LITERAL,
        principal: "User:a".into(),
        host: "*".into(),
        operation: READ,
        permission_type: ALLOW,
        ..Default::default()
    };
    let allow = CreateAclsRequest { creations: NAMES.map(allow).into(), ..Default::default() };
    vec![
        send(addr, 1, &limit, |it| it.entries.iter().map(|one| one.error_code).collect()),
        send(addr, 0, &delete, |it| it.results.iter().map(|one| one.error_code).collect()),
        send(addr, 2, &allow, |it| it.results.iter().map(|one| one.error_code).collect()),
        // An empty list in the place of an error would look like no quota and no user.
        send(addr, 1, &DescribeClientQuotasRequest::default(), |it| vec![it.error_code; 2]),
        send(addr, 0, &DescribeUserScramCredentialsRequest::default(), |it| vec![it.error_code; 2]),
    ]
}

#[test]
fn each_item_past_the_deadline_of_its_request_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [WITH_ACLS, "super.users=User:ANONYMOUS", "zookeeper.session.timeout.ms=30000"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let _broker = config.start();
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    for name in NAMES {
        admin.await_leaders(name);
    }
    zookeeper.process.signal(Signal::SIGSTOP);
    let sent = [change_topics(config.addr()), change_users(config.addr())];
    sent.into_iter().flatten().for_each(|check| check());
}
