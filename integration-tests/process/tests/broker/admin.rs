//! Requests of operators' clients to a cluster of ours, where the answer depends on other brokers.
#![allow(clippy::unwrap_used, reason = "a test")]

use harness::broker::{BrokerConfig, RawKafka, create_on, produce};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::records::{BatchBuilder, BatchOptions};

const LINES: [&str; 2] = [
    // The time that a follower's fetch waits when nothing happens. It hears of a new start when that ends.
    "replica.fetch.wait.max.ms=2000",
    // the records are old
    "log.retention.ms=-1",
];

#[test]
fn replicas_of_many_partitions_delete_records_at_the_same_time() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let brokers: Vec<_> = [0, 1]
        .into_iter()
        .map(|id| {
            let dir = dir.path().join(id.to_string());
            let config = BrokerConfig::new(&dir, id, &zookeeper.connect_string(), &LINES);
            let process = config.start();
            (config, process)
        })
        .collect();
    let partitions = 0..12;
    let mut leader = RawKafka::connect(brokers[0].0.addr()).unwrap();
    let create = create_on("t", partitions.clone().map(|_| vec![0, 1]));
    let made = leader.call(5, &create).unwrap();
    assert_eq!(made.topics[0].error_code, ErrorCode::NONE, "{made:?}");
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"value"), std::iter::empty());
    let records = batch.build().unwrap();
    for partition in partitions.clone() {
        let mut request = produce("t", -1, records.clone());
        request.topic_data[0].partition_data[0].index = partition;
        let answer = leader.call(8, &request).unwrap();
        let code = answer.responses[0].partition_responses[0].error_code;
        assert_eq!(code, ErrorCode::NONE);
    }

    // One after the other, they would take 24 seconds.
    let each = partitions.map(|partition_index| DeleteRecordsPartition {
        partition_index,
        offset: -1,
        ..Default::default()
    });
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: "t".into(),
            partitions: each.collect(),
            ..Default::default()
        }],
        timeout_ms: 12_000,
        ..Default::default()
    };
    let answer = leader.call(2, &request).unwrap();
    for deleted in &answer.topics[0].partitions {
        assert_eq!((deleted.error_code, deleted.low_watermark), (ErrorCode::NONE, 1));
    }
}
