//! A broker without the metadata of its cluster never claims that there are no topics.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::broker::node::NodeConfig;
use harness::broker::{BrokerConfig, RawKafka, fetch, metadata};
use harness::proc::wait_until;
use harness::zk::{ZkClient, ZkConfig};
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_groups::ListGroupsRequest;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataRequest, UpdateMetadataTopicState,
};
use proto::kafka::{ApiKey, ErrorCode};

const EPHEMERAL: i32 = 1;

/// The first request of a new controller, which has the brokers and no topics.
fn brokers_alone(config: &BrokerConfig) -> UpdateMetadataRequest {
    let endpoint = UpdateMetadataEndpoint {
        host: "127.0.0.1".into(),
        port: config.addr().port().into(),
        listener: "PLAINTEXT".into(),
        ..Default::default()
    };
    let broker = UpdateMetadataBroker { id: 1, endpoints: vec![endpoint], ..Default::default() };
    UpdateMetadataRequest {
        controller_id: 2,
        controller_epoch: 1,
        broker_epoch: -1,
        live_brokers: vec![broker],
        ..Default::default()
    }
}

#[test]
fn broker_answers_no_client_before_it_has_the_topics() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let connect = || RawKafka::connect(config.addr()).unwrap();
    let mut broker = config.start();
    connect().await_leaders("orders");
    broker.stop();
    // This session stands for a controller that stalls after its first request.
    let mut controller = ZkClient::connect(zookeeper.addr(), 40_000).unwrap();
    wait_until("the controller's znode", || {
        matches!(controller.create("/controller", EPHEMERAL), Ok(0))
    });
    let _broker = config.spawn();
    wait_until("the port", || RawKafka::connect(config.addr()).is_ok());
    assert_eq!(connect().call(7, &brokers_alone(&config)).unwrap().error_code, ErrorCode::NONE);

    let mut clients = [(); 3].map(|()| connect());
    clients[0].send(9, &metadata("orders", false)).unwrap();
    clients[1].send(11, &fetch("orders", 0)).unwrap();
    clients[2].send(3, &ListGroupsRequest::default()).unwrap();
    clients[0].receive::<MetadataRequest>(9).unwrap_err();
    clients[1].receive::<FetchRequest>(11).unwrap_err();
    clients[2].receive::<ListGroupsRequest>(3).unwrap_err();

    controller.close();
    wait_until("the topic", || {
        connect()
            .call(9, &metadata("orders", false))
            .is_ok_and(|answer| answer.topics[0].error_code == ErrorCode::NONE)
    });
}

/// The highest offered versions of OffsetCommit and OffsetFetch.
fn offset_versions(mut broker: RawKafka) -> [i16; 2] {
    let offered = broker.call(0, &ApiVersionsRequest::default()).unwrap().api_keys;
    [ApiKey::OffsetCommit, ApiKey::OffsetFetch]
        .map(|key| offered.iter().find(|api| api.api_key == key as i16).unwrap().max_version)
}

#[test]
fn node_offers_offsets_by_topic_id() {
    let dir = tempfile::tempdir().unwrap();
    let config = NodeConfig::single(dir.path(), &[]);
    config.format();
    let _node = config.start();
    wait_until("version 10", || {
        offset_versions(RawKafka::connect(config.addr()).unwrap()) == [10, 10]
    });
}

#[test]
fn topic_without_an_id_makes_clients_fetch_offsets_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let connect = || RawKafka::connect(config.addr()).unwrap();
    let mut early = connect();
    early.await_leaders("__consumer_offsets");
    assert_eq!(offset_versions(connect()), [9, 9]);

    let topic = UpdateMetadataTopicState {
        topic_name: "orders".into(),
        partition_states: vec![Default::default()],
        ..Default::default()
    };
    let update = UpdateMetadataRequest {
        controller_id: 1,
        topic_states: vec![topic],
        ..brokers_alone(&config)
    };
    assert_eq!(connect().call(6, &update).unwrap().error_code, ErrorCode::NONE);

    let partitions =
        vec![OffsetCommitRequestPartition { committed_offset: 50, ..Default::default() }];
    let topics =
        vec![OffsetCommitRequestTopic { name: "orders".into(), partitions, ..Default::default() }];
    let commit = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    wait_until("the commit", || {
        early.call(8, &commit).unwrap().topics[0].partitions[0].error_code == ErrorCode::NONE
    });
    let group =
        OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
    early.call(10, &request).unwrap_err();
    let answer = connect().call(9, &request).unwrap();
    assert_eq!(answer.groups[0].topics[0].partitions[0].committed_offset, 50);
}
