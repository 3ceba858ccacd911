//! A broker without the metadata of its cluster never claims that there are no topics.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::broker::{BrokerConfig, RawKafka, fetch, metadata};
use harness::proc::wait_until;
use harness::zk::{ZkClient, ZkConfig};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_groups::ListGroupsRequest;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataRequest,
};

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
        broker_epoch: i64::MAX,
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
