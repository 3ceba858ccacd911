//! Requests that are wrong in every way: each is answered or its connection closed, and the next
//! one is served as if nothing had been.

use broker_storage::log::LogConfig;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchOptions, Compression};

use super::fetch::fetch;
use super::support::{batch, produce, start, values};

/// Numbers that are the same each time.
struct Numbers(u64);

impl Numbers {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % n
    }
}

#[tokio::test]
async fn records_with_bytes_changed_never_stop_the_log() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), true).await;
    let mut client = server.client().await;
    let mut numbers = Numbers(1);
    for round in 0..600 {
        let options = BatchOptions {
            compression: Compression::from_id((round % 5) as u8).unwrap(),
            ..BatchOptions::default()
        };
        let mut bytes = batch(options, &["some value", "another"]).to_vec();
        for _ in 0..=numbers.below(3) {
            let at = numbers.below(bytes.len());
            bytes[at] = numbers.below(256) as u8;
        }
        bytes.truncate(bytes.len() - numbers.below(2) * numbers.below(40));
        if round % 2 == 0 && bytes.len() > 21 {
            // a checksum that is right for what is wrong
            let crc = proto::checksum::crc32c(&bytes[21..]);
            bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        }
        let version = 9 - 7 * i16::from(round % 3 == 0);
        let request = produce("t", 0, Bytes::from(bytes), 1);
        let response = client.call(version, &request).await;
        assert_eq!(response.responses.len(), 1);
    }
    let answer = client.produce("t", values(&["good"])).await;
    assert_eq!(answer.error_code, ErrorCode::NONE);
    for version in [0, 3, 4, 17] {
        // whatever was let in can be read, in any format
        client.call(version, &fetch("t", 0)).await;
    }
}

/// A producer without an answer sends accepted records again.
#[tokio::test]
async fn valid_requests_before_garbage_are_answered() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), true).await;
    for nonsense in [&[0xff; 4][..], &[0, 0, 0, 1, 9]] {
        let mut client = server.client().await;
        let request = produce("t", 0, values(&["a"]), 1);
        client.send(9, &request).await;
        client.send_raw(nonsense).await;
        let (_, answer) = client.receive::<ProduceRequest>(9).await;
        let answer = &answer.responses[0].partition_responses[0];
        assert_eq!(answer.error_code, ErrorCode::NONE);
        assert!(client.is_closed().await);
    }
}

/// A few megabytes of one name would be answered with more than there is memory.
#[tokio::test]
async fn repeated_partition_is_answered_once() {
    let server = start();
    server.topic("t", 100, LogConfig::default(), true).await;
    let mut client = server.client().await;
    let topic = MetadataRequestTopic { name: Some("t".into()), ..Default::default() };
    let request = MetadataRequest { topics: Some(vec![topic; 100_000]), ..Default::default() };
    assert_eq!(client.call(9, &request).await.topics.len(), 1);
    let broker = DescribeConfigsResource {
        resource_type: 4,
        resource_name: "1".into(),
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![broker; 100_000], ..Default::default() };
    assert_eq!(client.call(1, &request).await.results.len(), 1);
    let request = DescribeGroupsRequest { groups: vec!["g".into(); 100_000], ..Default::default() };
    assert_eq!(client.call(0, &request).await.groups.len(), 1);
    let group = OffsetFetchRequestGroup { group_id: "g".into(), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group; 100_000], ..Default::default() };
    assert_eq!(client.call(8, &request).await.groups.len(), 1);
    let request = OffsetFetchRequest {
        group_id: "g".into(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: "t".into(),
            partition_indexes: vec![0; 100_000],
            ..Default::default()
        }]),
        ..Default::default()
    };
    let answer = client.call(1, &request).await;
    assert_eq!(answer.topics[0].partitions.len(), 1);
    let request = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition::default(); 100_000],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = client.call(0, &request).await;
    let refused = |p: &ListOffsetsPartitionResponse| p.error_code == ErrorCode::INVALID_REQUEST;
    assert!(answer.topics[0].partitions.iter().all(refused));
}

#[tokio::test]
async fn fetches_with_odd_numbers_are_answered() {
    let server = start();
    server.topic("t", 1, LogConfig::default(), true).await;
    let mut client = server.client().await;
    client.produce("t", values(&["a"])).await;
    for (max_bytes, min_bytes, partition_max, offset) in [
        (-1, -1, -1, 0),
        (0, i32::MAX, 0, 0),
        (i32::MAX, 1, i32::MAX, -5),
        (1, 1, 1, i64::MAX),
        (i32::MIN, i32::MIN, i32::MIN, i64::MIN),
    ] {
        let mut request = FetchRequest {
            max_bytes,
            min_bytes,
            max_wait_ms: if min_bytes == 1 { i32::MIN } else { 1 },
            ..fetch("t", offset)
        };
        request.topics[0].partitions[0].partition_max_bytes = partition_max;
        let response = client.call(11, &request).await;
        assert_eq!(response.responses.len(), 1);
    }
}
