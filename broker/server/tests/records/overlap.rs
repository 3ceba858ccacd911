//! Produce requests of one connection that are in progress together. Apache's broker takes one at a time.
//!
//! This broker has read no registrations, so an idempotent batch claims its partition. The tests with real processes have the rest.

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::partition::Assignment;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest};
use proto::kafka::messages::produce::{PartitionProduceResponse, ProduceRequest};
use proto::kafka::{ErrorCode, frame};
use proto::records::{BatchOptions, Batches};

use super::followers::replicate;
use super::queues::LONG_POLL_MS;
use super::support::{Client, Server, batch, produce, start, values, wait_until};

/// Returns a request with one record, which waits for the follower as long as the test runs.
fn numbered(partition: i32, base_sequence: i32) -> ProduceRequest {
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
    ProduceRequest { timeout_ms: 600_000, ..produce("t", partition, batch(options, &["a"]), -1) }
}

async fn receive(client: &mut Client) -> PartitionProduceResponse {
    let (_, mut response) = client.receive::<ProduceRequest>(9).await;
    response.responses[0].partition_responses.remove(0)
}

async fn log_end(server: &Server, partition: i32) -> i64 {
    let partition = TopicPartition::new("t", partition);
    let end = server.logs.shards().run_on(partition, |hosted| Ok(hosted.log.log_end()));
    end.await.unwrap().unwrap()
}

async fn await_log_end(server: &Server, partition: i32, end: i64) {
    wait_until(async || log_end(server, partition).await >= end).await;
}

/// Lets the follower report that it has partition 0 up to `offset`.
async fn confirm(follower: &mut Client, offset: i64) {
    let mut request = replicate("t", offset);
    request.max_wait_ms = 0;
    follower.call(11, &request).await;
}

/// A broker that leads two partitions of `t`, which have a follower.
async fn leader() -> Server {
    let server = start();
    server.topic("t", 2, LogConfig::default(), false).await;
    server
}

#[tokio::test]
async fn former_leader_leaves_one_unanswered_batch_of_a_producer() {
    let server = leader().await;
    let mut client = server.client().await;
    for sequence in 0..5 {
        client.send(9, &numbered(0, sequence)).await;
    }

    let mut follower = server.client().await;
    for end in 1..=2 {
        await_log_end(&server, 0, end).await;
        confirm(&mut follower, end).await;
        assert_eq!(receive(&mut client).await.error_code, ErrorCode::NONE);
    }
    await_log_end(&server, 0, 3).await;

    let role =
        Assignment { leader: BrokerId(2), leader_epoch: LeaderEpoch(4), ..Default::default() };
    let moved = server.logs.shards().run_on(TopicPartition::new("t", 0), move |hosted| {
        hosted.become_follower(&role);
        Ok(())
    });
    moved.await.unwrap().unwrap();
    for _ in 2..5 {
        assert_eq!(receive(&mut client).await.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    assert_eq!(log_end(&server, 0).await, 3);
}

#[tokio::test]
async fn committed_batch_whose_answer_waits_for_another_partition_holds_the_next_one_back() {
    let server = leader().await;
    let mut client = server.client().await;
    for request in [numbered(1, 0), numbered(0, 0), numbered(0, 1)] {
        client.send(9, &request).await;
    }

    // The batches of different partitions overlap.
    await_log_end(&server, 0, 1).await;
    let mut follower = server.client().await;
    for _ in 0..20 {
        confirm(&mut follower, 1).await;
    }
    assert_eq!([log_end(&server, 0).await, log_end(&server, 1).await], [1, 1]);
}

#[tokio::test]
async fn batches_without_a_producer_id_overlap() {
    let server = leader().await;
    let mut client = server.client().await;
    let request = ProduceRequest { timeout_ms: 600_000, ..produce("t", 0, values(&["a"]), -1) };
    for _ in 0..5 {
        client.send(9, &request).await;
    }

    await_log_end(&server, 0, 5).await;
    confirm(&mut server.client().await, 5).await;
    for offset in 0..5 {
        assert_eq!(receive(&mut client).await.base_offset, offset);
    }
}

#[tokio::test]
async fn retry_of_a_forgotten_batch_is_acknowledged_only_once_it_is_committed() {
    let server = leader().await;
    let mut client = server.client().await;
    for sequence in 0..20 {
        client.call(9, &ProduceRequest { acks: 1, ..numbered(0, sequence) }).await;
    }

    client.send(9, &ProduceRequest { timeout_ms: 1, ..numbered(0, 2) }).await;
    assert_eq!(receive(&mut client).await.error_code, ErrorCode::REQUEST_TIMED_OUT);

    confirm(&mut server.client().await, 3).await;
    client.send(9, &numbered(0, 2)).await;
    let answer = receive(&mut client).await;
    assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::NONE, 2));
    assert_eq!(log_end(&server, 0).await, 20);
}

#[tokio::test]
async fn gap_is_hidden_while_the_answer_to_the_refused_batch_waits_for_another_partition() {
    let server = leader().await;
    server.topic("sole", 1, LogConfig::default(), true).await;
    let set_leader = async |leader, epoch| {
        let role = Assignment {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(epoch),
            replicas: vec![BrokerId(leader)],
            isr: vec![BrokerId(leader)],
            ..Default::default()
        };
        let done = server.logs.shards().run_on(TopicPartition::new("sole", 0), move |hosted| {
            hosted.become_follower(&role);
            if leader == 1 { hosted.become_leader(&role) } else { Ok(()) }
        });
        done.await.unwrap().unwrap();
    };
    let to_sole = |sequence| {
        let mut request = numbered(0, sequence);
        request.topic_data[0].name = "sole".into();
        request
    };
    let waiting = ProduceRequest { timeout_ms: 600_000, ..produce("t", 0, values(&["a"]), -1) };

    let mut client = server.client().await;
    client.call(9, &to_sole(0)).await;
    set_leader(2, 4).await;
    let mut refused = to_sole(1);
    refused.topic_data.extend(waiting.topic_data.clone());
    client.send(9, &refused).await;
    client.send(9, &waiting).await;
    await_log_end(&server, 0, 2).await;

    set_leader(1, 5).await;
    client.send(9, &to_sole(2)).await;
    client.send(9, &waiting).await;
    await_log_end(&server, 0, 3).await;
    server.log_end(TopicPartition::new("sole", 0)).await;

    confirm(&mut server.client().await, 3).await;
    for code in [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::NONE].repeat(2) {
        assert_eq!(receive(&mut client).await.error_code, code);
    }
}

#[tokio::test]
async fn waiting_follower_gets_all_partitions_of_all_requests_that_have_arrived_together() {
    let server = leader().await;
    let mut request = ProduceRequest { timeout_ms: 600_000, ..produce("t", 0, values(&["a"]), -1) };
    let second = produce("t", 1, values(&["a"]), -1).topic_data.remove(0).partition_data;
    request.topic_data[0].partition_data.extend(second);

    let mut client = server.client().await;
    let mut follower = server.client().await;
    client.send(9, &request).await;
    let mut end = 1;
    await_log_end(&server, 0, end).await;
    await_log_end(&server, 1, end).await;

    let mut unanswered = 1;
    for requests in [1, 5].repeat(10) {
        // The answers show that the fetch waits in both partitions.
        let mut fetch = replicate("t", end);
        fetch.max_wait_ms = LONG_POLL_MS;
        let partitions = &mut fetch.topics[0].partitions;
        partitions.push(FetchPartition { partition: 1, ..partitions[0].clone() });
        follower.send(11, &fetch).await;
        for _ in 0..unanswered {
            receive(&mut client).await;
        }

        let frame = frame::encode_request(9, 0, None, &request).unwrap().into_bytes().unwrap();
        client.send_raw(&frame.repeat(requests)).await;
        let (_, fetched) = follower.receive::<FetchRequest>(11).await;
        let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
        let counts = partitions.map(|data| Batches::new(data.records.bytes().unwrap()).count());
        assert_eq!(counts.collect::<Vec<_>>(), [requests; 2]);

        end += requests as i64;
        unanswered = requests;
    }
}
