//! Full queues: a waiting request keeps its place, and does not block the queue for others.

use std::sync::mpsc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::shard::{CoordinatorAppend, Partition};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::produce::ProduceRequest;

use super::fetch::fetch;
use super::support::{
    Client, Server, TEST_TIMEOUT, produce, start, start_with, values, wait_until,
};

/// A fetch that waits for longer than any test.
pub(crate) const LONG_POLL_MS: i32 = 3_600_000;

fn partition(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}

/// The shard of partition 1 does nothing and its queue is full, until the sender goes.
async fn stop_shard(server: &Server) -> mpsc::Sender<()> {
    let shards = server.logs.shards();
    let (release, released) = mpsc::channel();
    let (stopped, is_there) = tokio::sync::oneshot::channel();
    let all = shards.clone();
    tokio::spawn(async move {
        let stop = all.run_on(partition(1), move |_| {
            let _ = stopped.send(());
            let _ = released.recv();
            Ok(())
        });
        stop.await
    });
    is_there.await.unwrap();
    let nothing = || {
        CoordinatorAppend::new(
            partition(1),
            LeaderEpoch(0),
            Bytes::new(),
            Some(TEST_TIMEOUT),
            Box::new(|_| {}),
        )
    };
    while shards.try_append(nothing()).is_ok() {}
    release
}

async fn park_fetches(client: &mut Client, count: usize) {
    let mut request = fetch("t", 0);
    (request.max_wait_ms, request.min_bytes) = (LONG_POLL_MS, 1 << 20);
    for _ in 0..count {
        client.send(4, &request).await;
    }
}

fn end_of_partition_1() -> ListOffsetsRequest {
    ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition {
                partition_index: 1,
                timestamp: -1,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Waits until a partition has `count` records.
async fn appended(server: &Server, index: i32, count: i64) {
    let end = async || {
        let end = |hosted: &mut Partition| Ok(hosted.log.offsets().log_end);
        let looked = server.logs.shards().run_on(partition(index), end);
        looked.await.unwrap().unwrap()
    };
    wait_until(async || end().await >= count).await;
}

/// A free place in a queue goes to the request that has waited longest. That request must take it, even if its connection
/// waits for something else and has many earlier requests.
#[tokio::test]
async fn requests_behind_long_polls_do_not_block_a_queue() {
    let server = start();
    server.topic("t", 2, LogConfig::default(), true).await;
    if server.logs.shard_count() < 2 {
        return; // both partitions are in the one that is stopped
    }
    let release = stop_shard(&server).await;
    let mut clients = Vec::new();
    for _ in 0..4 {
        let mut client = server.client().await;
        park_fetches(&mut client, 16).await;
        for _ in 0..400 {
            client.send(1, &end_of_partition_1()).await;
        }
        // once this is there, everything before it was begun
        client.send(9, &produce("t", 0, values(&["last"]), 1)).await;
        clients.push(client);
    }
    appended(&server, 0, clients.len() as i64).await;
    drop(release);
    let mut other = server.client().await;
    let request = end_of_partition_1();
    let answer = tokio::time::timeout(TEST_TIMEOUT, other.call(1, &request));
    let answer = answer.await.expect("others wait for who does not go on");
    assert_eq!(answer.topics[0].partitions[0].offset, 0);
}

#[tokio::test]
async fn a_producer_keeps_its_order_through_a_full_queue() {
    let server = start();
    server.topic("t", 2, LogConfig::default(), true).await;
    let release = stop_shard(&server).await;
    let mut client = server.client().await;
    for _ in 0..100 {
        client.send(9, &produce("t", 1, values(&["v"]), 1)).await;
    }
    drop(release);
    for offset in 0..100 {
        let (_, answer) = client.receive::<ProduceRequest>(9).await;
        let answer = &answer.responses[0].partition_responses[0];
        assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::NONE, offset));
    }
}

/// Requests share memory until they are answered, not until their peer takes the answer.
#[tokio::test]
async fn an_answer_that_waits_for_its_turn_holds_no_memory_of_requests() {
    let server = start_with("socket.request.max.bytes=100000\nqueued.max.request.bytes=100000\n");
    server.topic("t", 2, LogConfig::default(), true).await;
    let large = values(&[&"x".repeat(60_000)]);
    let mut slow = server.client().await;
    park_fetches(&mut slow, 1).await;
    slow.send(9, &produce("t", 1, large.clone(), 1)).await;
    appended(&server, 1, 1).await;
    let mut other = server.client().await;
    let request = produce("t", 1, large, 1);
    let answer = tokio::time::timeout(TEST_TIMEOUT, other.call(9, &request));
    let answer = answer.await.expect("there is memory for one request");
    let error = answer.responses[0].partition_responses[0].error_code;
    assert_eq!(error, ErrorCode::NONE);
}

/// Memory is reserved for an announced request before its bytes arrive.
#[tokio::test]
async fn a_peer_that_sends_nothing_does_not_keep_others_from_memory() {
    let server = start_with("socket.request.max.bytes=100000\nqueued.max.request.bytes=100000\n");
    server.topic("t", 1, LogConfig::default(), true).await;
    let mut silent = server.client().await;
    let announced = [&90_000_u32.to_be_bytes()[..], &[0; 20]].concat();
    silent.send_raw(&announced).await;
    let memory = || server.broker.metrics.listeners.memory();
    wait_until(async || memory().is_some_and(|(_, used)| used >= 90_000)).await;
    let mut other = server.client().await;
    let request = produce("t", 0, values(&[&"x".repeat(60_000)]), 1);
    let answer = tokio::time::timeout(TEST_TIMEOUT, other.call(9, &request));
    let answer = answer.await.expect("there is memory for one request");
    let error = answer.responses[0].partition_responses[0].error_code;
    assert_eq!(error, ErrorCode::NONE);
}
