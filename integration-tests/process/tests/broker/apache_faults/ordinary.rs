//! Clean stops and late starts, after which our brokers must keep all that Apache's keep.

use std::time::Duration;

use harness::broker::create_on;
use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::BatchOptions;

use super::client::{Producer, SHORT_WAIT, Site, TOPIC};
use super::{commit_offset, has_offset};

/// With these settings, a stall of the machine moves no leader.
const PATIENT: &[&str] = &["zookeeper.session.timeout.ms=30000", "replica.lag.time.max.ms=30000"];

#[test]
fn eligible_replica_waits_for_a_broker_that_starts_late() {
    let mut site = Site::new(None, &[]);
    site.stop(&[1, 2]);
    wait_until("an answer with acks=1", || {
        site.send(BatchOptions::default(), 1, "alone", Some("value")) == Some(ErrorCode::NONE)
    });
    site.stop(&[3]);

    site.start(&[1, 2]);
    assert!(!site.gets_leader_within(Duration::from_secs(9)));
    site.start(&[3]);
    assert_eq!(site.read_keys(), ["alone"]);
}

#[test]
fn deletion_of_records_ends_eligibility() {
    let mut site = Site::new(None, &[SHORT_WAIT, PATIENT].concat());
    site.write("deleted");
    site.write("kept");
    site.stop(&[2, 3]);

    let partitions = vec![DeleteRecordsPartition { offset: 1, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 30_000, ..Default::default() };
    let answer = site.connect(1).unwrap().call(1, &request).unwrap();
    assert_eq!(answer.topics[0].partitions[0].error_code, ErrorCode::NONE);
    site.stop(&[1]);

    site.start(&[2, 3]);
    assert!(!site.gets_leader_within(Duration::from_secs(5)));
}

#[test]
fn offsets_go_with_their_topic_below_the_minimum_isr() {
    let mut site = Site::new(None, &[]);
    site.cluster.reassign(TOPIC, &[1]);
    commit_offset(&site, "billing");
    site.stop(&[2, 3]);

    site.cluster.delete(TOPIC);
    wait_until("the name to be free", || {
        let answer = site.connect(1).unwrap().call(5, &create_on(TOPIC, [vec![1]])).unwrap();
        answer.topics[0].error_code.is_none()
    });
    site.stop(&[1]);
    site.start(&[1, 2, 3]);
    assert!(!has_offset(&site, "billing"));
}

#[test]
fn older_connections_of_sarama_and_kafka_go_stay_usable() {
    let mut site = Site::new(None, PATIENT);
    let mut producer = Producer::new(&mut site);
    let connect = |greeting| {
        let mut connection = site.connect(site.find_txn_coordinator().unwrap()).unwrap();
        connection.call(greeting, &ApiVersionsRequest::default()).unwrap();
        connection
    };

    let pooled = connect(0);
    producer.write(&site, "first");
    producer.end(&site, true);
    producer.write(&site, "second");
    assert_eq!(producer.send_end(pooled, true), Some(ErrorCode::NONE));

    let init = InitProducerIdRequest {
        transactional_id: Some("bank".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let mut older = connect(2);
    wait_until("a new epoch", || connect(2).call(3, &init).unwrap().error_code.is_none());
    let answers = [(); 2].map(|()| older.call(3, &init).unwrap().error_code);
    assert_eq!(answers, [ErrorCode::COORDINATOR_NOT_AVAILABLE, ErrorCode::NONE]);
}
