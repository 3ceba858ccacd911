//! Share groups: one broker leads the topic and coordinates the group.

use std::collections::BTreeMap;

use broker_cluster::coordinator::storage::Loader;
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::effect::Reply;
use broker_cluster::replication::replica_manager::LeadershipListener;
use broker_cluster::share::AckBatch;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_service::service::coordinators::attach_groups;
use broker_storage::log::LogConfig;
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use proto::kafka::messages::{
    delete_records, delete_share_group_offsets as delete, describe_share_group_offsets as describe,
    read_share_group_state as read, share_acknowledge as acknowledge,
    write_share_group_state as write, write_txn_markers as markers,
};
use proto::records::{BatchOptions, Batches};

use super::support::{
    Client, Server, TEST_TIMEOUT, batch, produce, start_with, topic_id, values, wait_until,
};

struct Queue {
    server: Server,
    loader: Loader<GroupCoordinator>,
    client: Client,
}

impl Queue {
    /// A topic `t` with two partitions, and a share group `g` that starts at the earliest offsets.
    async fn start(lines: &str) -> Self {
        let server = start_with(lines);
        server.topic("t", 2, LogConfig::default(), true).await;
        let offsets = server.topic(OFFSETS_TOPIC, 1, LogConfig::default(), true);
        offsets.await;
        let (loader, client) = (attach_groups(&server.broker.coordinators), server.client().await);
        let queue = Self { server, loader, client };
        queue.coordinate().await;
        queue.reset(&[]).await;
        queue.configure(&[]);
        queue
    }

    async fn coordinate(&self) {
        self.loader.leads(OFFSETS_TOPIC, 0, LeaderEpoch(3));
        let groups = &self.loader.coordinator;
        let status = || groups.with_machine(|c, _| (c.partition_for("g"), c.list(&[]).0));
        wait_until(async || status() == (Some(0), ErrorCode::NONE)).await;
    }

    fn configure(&self, keys: &[(&str, &str)]) {
        let all = [("share.auto.offset.reset", "earliest")].iter().chain(keys);
        let all = all.map(|(key, value)| (key.to_string(), value.to_string()));
        self.server.broker.settings.set_group_overrides("g", all.collect());
    }

    /// Creates the group, and sets the start offset of partition 0.
    async fn reset(&self, offset: &[i64]) {
        let start = |offset: &i64| (TopicPartition::new("t", 0), topic_id("t"), *offset);
        let offsets: Vec<_> = offset.iter().map(start).collect();
        let reply = self.loader.coordinator.submit_request(|c, now, token| {
            c.reset_share_states(now, token, "g", &offsets);
        });
        assert_eq!(reply.await, Ok(Reply::ShareStates(ErrorCode::NONE)));
    }

    async fn write(&mut self, texts: &[&str]) {
        let written = self.client.produce("t", values(texts)).await;
        assert_eq!(written.error_code, ErrorCode::NONE);
    }

    async fn member(&self, id: &'static str) -> Member {
        Member {
            client: self.server.client().await,
            request: ShareFetchRequest {
                group_id: Some("g".into()),
                member_id: Some(id.into()),
                max_wait_ms: TEST_TIMEOUT.as_millis() as i32,
                min_bytes: 1,
                max_records: 500,
                topics: partitions(&[0], Vec::new()),
                ..Default::default()
            },
        }
    }

    /// Returns the start offset and the lag of partition 0.
    async fn progress(&mut self) -> (i64, i64) {
        let request = describe::DescribeShareGroupOffsetsRequest {
            groups: vec![describe::RequestGroup {
                group_id: "g".into(),
                topics: None,
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = self.client.call(1, &request).await;
        assert_eq!(response.groups[0].error_code, ErrorCode::NONE);
        let first = response.groups[0].topics.first().map(|t| &t.partitions[0]);
        first.map_or((-1, -1), |one| (one.start_offset, one.lag))
    }
}

fn partitions(indexes: &[i32], acks: Vec<AcknowledgementBatch>) -> Vec<FetchTopic> {
    let partition = |&partition_index: &i32| FetchPartition {
        partition_index,
        acknowledgement_batches: acks.clone(),
        ..Default::default()
    };
    vec![FetchTopic {
        topic_id: topic_id("t"),
        partitions: indexes.iter().map(partition).collect(),
        ..Default::default()
    }]
}

struct Member {
    client: Client,
    /// the next fetch
    request: ShareFetchRequest,
}

impl Member {
    async fn send(&mut self) {
        self.client.send(2, &self.request).await;
        self.request.share_session_epoch += 1;
        self.request.topics.clear();
    }

    async fn receive(&mut self) -> ShareFetchResponse {
        self.client.receive::<ShareFetchRequest>(2).await.1
    }

    async fn fetch(&mut self) -> ShareFetchResponse {
        self.send().await;
        self.receive().await
    }

    async fn take(&mut self) -> Vec<String> {
        loop {
            let texts = texts(&self.fetch().await);
            if !texts.is_empty() {
                return texts;
            }
        }
    }

    fn add_ack(&mut self, first_offset: i64, last_offset: i64, kind: i8) {
        let batch = AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![kind],
            ..Default::default()
        };
        self.request.topics = partitions(&[0], vec![batch]);
    }

    async fn ack(&mut self, first_offset: i64, last_offset: i64, kind: i8) -> ErrorCode {
        let request = acknowledge::ShareAcknowledgeRequest {
            group_id: self.request.group_id.clone(),
            member_id: self.request.member_id.clone(),
            share_session_epoch: self.request.share_session_epoch,
            topics: vec![acknowledge::AcknowledgeTopic {
                topic_id: topic_id("t"),
                partitions: vec![acknowledge::AcknowledgePartition {
                    acknowledgement_batches: vec![acknowledge::AcknowledgementBatch {
                        first_offset,
                        last_offset,
                        acknowledge_types: vec![kind],
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.request.share_session_epoch += 1;
        let response = self.client.call(1, &request).await;
        let first = response.responses.first();
        first.map_or(response.error_code, |t| t.partitions[0].error_code)
    }
}

/// Returns each acquired record as `value/delivery count`. Each acquired offset has a record.
fn texts(response: &ShareFetchResponse) -> Vec<String> {
    assert_eq!(response.error_code, ErrorCode::NONE);
    let (mut scratch, mut texts) = (Vec::new(), Vec::new());
    for partition in response.responses.iter().flat_map(|t| &t.partitions) {
        assert_eq!(partition.error_code, ErrorCode::NONE);
        let mut sent = BTreeMap::new();
        for batch in Batches::new(partition.records.bytes().unwrap()) {
            for record in batch.unwrap().records(&mut scratch, 1 << 20).unwrap() {
                let record = record.unwrap();
                let value = String::from_utf8_lossy(record.value.unwrap());
                sent.insert(record.offset, value.trim_end().to_owned());
            }
        }
        for range in &partition.acquired_records {
            let offsets = range.first_offset..=range.last_offset;
            texts.extend(offsets.map(|at| format!("{}/{}", sent[&at], range.delivery_count)));
        }
    }
    texts
}

#[tokio::test]
async fn members_share_a_partition() {
    let mut queue = Queue::start("").await;
    // large batches go out by sendfile, and their headers are read one by one
    let large = format!("c{}", " ".repeat(40_000));
    for texts in [&["a", "b"][..], &[&large], &["d", "e"]] {
        queue.write(texts).await;
    }
    let (mut one, mut two) = (queue.member("1").await, queue.member("2").await);
    one.request.max_records = 1;
    assert_eq!(one.take().await, ["a/1", "b/1"]);
    (two.request.max_records, two.request.share_acquire_mode) = (2, 1);
    assert_eq!(two.take().await, ["c/1", "d/1"]);
    let not_held = ErrorCode::INVALID_RECORD_STATE;
    assert_eq!(one.ack(2, 2, AckBatch::ACCEPT).await, not_held);
    assert_eq!(two.ack(2, 3, AckBatch::REJECT).await, ErrorCode::NONE);
    assert_eq!(queue.progress().await, (0, 3));

    one.add_ack(0, 1, AckBatch::ACCEPT);
    let response = one.fetch().await;
    let acked = response.responses[0].partitions[0].acknowledge_error_code;
    assert_eq!((texts(&response), acked), (vec!["e/1".into()], ErrorCode::NONE));
    assert_eq!(queue.progress().await, (4, 1));
}

#[tokio::test]
async fn waiting_fetch_wakes_for_each_source_of_records() {
    let mut queue = Queue::start("group.share.min.record.lock.duration.ms=1000").await;
    let (mut one, mut two) = (queue.member("1").await, queue.member("2").await);
    one.send().await;
    queue.write(&["a"]).await;
    assert_eq!(texts(&one.receive().await), ["a/1"]);

    two.send().await;
    assert_eq!(one.ack(0, 0, AckBatch::RELEASE).await, ErrorCode::NONE);
    assert_eq!(texts(&two.receive().await), ["a/2"]);

    queue.configure(&[("share.record.lock.duration.ms", "1000")]);
    one.send().await;
    // its session is open, and it does not compete yet
    let mut three = queue.member("3").await;
    three.request.max_records = 0;
    three.fetch().await;
    drop(two);
    assert_eq!(texts(&one.receive().await), ["a/3"]);
    three.request.max_records = 1;
    assert_eq!(texts(&three.fetch().await), ["a/4"]);
}

#[tokio::test]
async fn new_group_starts_where_its_setting_says() {
    // the records of the tests have timestamps of 2023
    for (reset, start) in [("latest", 2), ("by_duration:PT1H", 2), ("by_duration:P36500D", 0)] {
        let mut queue = Queue::start("").await;
        queue.configure(&[("share.auto.offset.reset", reset)]);
        queue.write(&["a", "b"]).await;
        let mut member = queue.member("1").await;
        member.send().await;
        let stored =
            tokio::time::timeout(TEST_TIMEOUT, async { while queue.progress().await.0 < 0 {} });
        stored.await.unwrap();
        assert_eq!(queue.progress().await, (start, 2 - start), "{reset}");
    }
}

#[tokio::test]
async fn locks_outlive_a_move_of_the_coordinator() {
    let mut queue = Queue::start("").await;
    queue.write(&["a", "b"]).await;
    let mut member = queue.member("1").await;
    member.take().await;
    (queue.loader).leadership_lost(OFFSETS_TOPIC, 0, LeaderEpoch(3));
    let (acked, ()) = tokio::join!(member.ack(0, 0, AckBatch::ACCEPT), queue.coordinate());
    assert_eq!(acked, ErrorCode::NONE);
    assert_eq!(member.ack(1, 1, AckBatch::ACCEPT).await, ErrorCode::NONE);
    assert_eq!(queue.progress().await, (2, 0));
}

#[tokio::test]
async fn leader_follows_a_reset_and_a_deletion() {
    let mut queue = Queue::start("").await;
    queue.write(&["a", "b", "c"]).await;
    let mut one = queue.member("1").await;
    one.take().await;
    assert_eq!(one.ack(0, 2, AckBatch::ACCEPT).await, ErrorCode::NONE);
    queue.reset(&[2]).await;
    let mut two = queue.member("2").await;
    assert_eq!(two.take().await, ["c/1"]);

    let request = delete::DeleteShareGroupOffsetsRequest {
        group_id: "g".into(),
        topics: vec![delete::RequestTopic { topic_name: "t".into(), ..Default::default() }],
        ..Default::default()
    };
    for code in [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION] {
        let response = queue.client.call(0, &request).await;
        assert_eq!(response.responses[0].error_code, code);
    }
    let replaced = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    assert_eq!(two.ack(2, 2, AckBatch::ACCEPT).await, replaced);
    assert_eq!(two.take().await, ["a/1", "b/1", "c/1"]);

    let request = DeleteGroupsRequest { groups_names: vec!["g".into()], ..Default::default() };
    let deleted = queue.client.call(2, &request).await;
    assert_eq!(deleted.results[0].error_code, ErrorCode::NONE);
    assert_eq!(two.ack(0, 2, AckBatch::ACCEPT).await, replaced);
    assert_eq!(queue.progress().await, (-1, -1));
}

#[tokio::test]
async fn group_skips_deleted_and_aborted_records() {
    let mut queue = Queue::start("transaction.partition.verification.enable=false").await;
    queue.configure(&[("share.isolation.level", "read_committed")]);
    queue.reset(&[0]).await;
    queue.write(&["deleted"]).await;
    for (sequence, text) in [(0, "aborted"), (1, "committed")] {
        let options = BatchOptions {
            producer_id: 9,
            producer_epoch: 0,
            base_sequence: sequence,
            transactional: true,
            ..Default::default()
        };
        let mut request = produce("t", 0, batch(options, &[text]), -1);
        request.transactional_id = Some("x".into());
        queue.client.call(9, &request).await;
        let end = markers::WriteTxnMarkersRequest {
            markers: vec![markers::WritableTxnMarker {
                producer_id: 9,
                transaction_result: sequence == 1,
                topics: vec![markers::WritableTxnMarkerTopic {
                    name: "t".into(),
                    partition_indexes: vec![0],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        queue.client.call(1, &end).await;
    }
    let request = delete_records::DeleteRecordsRequest {
        topics: vec![delete_records::DeleteRecordsTopic {
            name: "t".into(),
            partitions: vec![delete_records::DeleteRecordsPartition {
                offset: 1,
                ..Default::default()
            }],
            ..Default::default()
        }],
        timeout_ms: 60_000,
        ..Default::default()
    };
    queue.client.call(2, &request).await;
    let mut member = queue.member("1").await;
    assert_eq!(member.take().await, ["committed/1"]);
    assert_eq!(member.ack(3, 3, AckBatch::ACCEPT).await, ErrorCode::NONE);
    assert_eq!(queue.progress().await, (5, 0));
}

#[tokio::test]
async fn partitions_take_turns_within_the_limits_of_a_fetch() {
    let mut queue = Queue::start("").await;
    let mut member = queue.member("1").await;
    member.request.topics = partitions(&[0, 1], Vec::new());
    member.request.max_bytes = 1;
    for (index, text) in [(0, "a"), (1, "b")] {
        let request = produce("t", index, values(&[text]), 1);
        queue.client.call(9, &request).await;
        // both states are loaded afterwards
        assert_eq!(member.take().await, [format!("{text}/1")]);
    }
    for (index, text) in [(0, "c"), (0, "c"), (1, "d"), (1, "d")] {
        let request = produce("t", index, values(&[text]), 1);
        queue.client.call(9, &request).await;
    }
    let mut texts = [member.take().await, member.take().await].concat();
    texts.sort();
    assert_eq!(texts, ["c/1", "d/1"]);
}

#[tokio::test]
async fn consumer_byte_rate_counts_share_fetches() {
    let mut queue = Queue::start("quota.window.size.seconds=600").await;
    let quota = BTreeMap::from([("consumer_byte_rate".into(), "100".into())]);
    queue.server.broker.quotas.set("users/<default>", &quota);
    queue.write(&[&"a".repeat(900_000)]).await;
    let response = queue.member("1").await.fetch().await;
    assert!(response.throttle_time_ms.0 > 0);
    assert_eq!(texts(&response).len(), 1);
    queue.write(&["b"]).await;
    let response = queue.member("2").await.fetch().await;
    assert!(response.throttle_time_ms.0 > 0 && texts(&response).is_empty());
}

#[tokio::test]
async fn wrong_requests_get_their_errors() {
    let queue = Queue::start("group.share.max.share.sessions=1").await;
    let mut member = queue.member("1").await;
    member.request.max_wait_ms = 0;
    member.request.topics = partitions(&[7], Vec::new());
    let first = member.request.clone();
    let response = member.fetch().await;
    let code = response.responses[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    type Change = fn(&mut ShareFetchRequest);
    let cases: [(Change, ErrorCode); 7] = [
        (|r| r.group_id = None, ErrorCode::INVALID_REQUEST),
        (|r| r.member_id = Some("".into()), ErrorCode::INVALID_REQUEST),
        (|r| r.is_renew_ack = true, ErrorCode::INVALID_REQUEST),
        (|r| r.topics = partitions(&[0], vec![Default::default()]), ErrorCode::INVALID_REQUEST),
        (|r| r.share_session_epoch = 5, ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        (
            |r| (r.group_id, r.share_session_epoch) = (Some("h".into()), -1),
            ErrorCode::SHARE_SESSION_NOT_FOUND,
        ),
        (|r| r.member_id = Some("2".into()), ErrorCode::SHARE_SESSION_LIMIT_REACHED),
    ];
    for (change, code) in cases {
        let mut request = first.clone();
        change(&mut request);
        assert_eq!(member.client.call(2, &request).await.error_code, code);
    }
    member.request.share_session_epoch = -1;
    assert_eq!(member.fetch().await.error_code, ErrorCode::NONE);
    let mut next = queue.member("2").await;
    next.request.max_records = 0;
    assert_eq!(next.fetch().await.error_code, ErrorCode::NONE);
}

async fn read_state(client: &mut Client, leader_epoch: i32) -> read::PartitionResult {
    let request = read::ReadShareGroupStateRequest {
        group_id: "g".into(),
        topics: vec![read::ReadStateData {
            topic_id: topic_id("t"),
            partitions: vec![read::PartitionData { leader_epoch, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut response = client.call(0, &request).await;
    response.results[0].partitions.remove(0)
}

async fn write_state(client: &mut Client, leader_epoch: i32, state_epoch: i32) -> ErrorCode {
    let request = write::WriteShareGroupStateRequest {
        group_id: "g".into(),
        topics: vec![write::WriteStateData {
            topic_id: topic_id("t"),
            partitions: vec![write::PartitionData {
                leader_epoch,
                state_epoch,
                start_offset: 4,
                state_batches: vec![write::StateBatch {
                    first_offset: 4,
                    last_offset: 6,
                    delivery_count: 2,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    client.call(1, &request).await.results[0].partitions[0].error_code
}

#[tokio::test]
async fn only_the_last_reader_of_a_state_writes_it() {
    let mut queue = Queue::start("").await;
    let client = &mut queue.client;
    let first = read_state(client, 3).await;
    assert_eq!((first.error_code, first.start_offset), (ErrorCode::NONE, -1));
    let epoch = first.state_epoch;
    assert_eq!(write_state(client, 3, epoch).await, ErrorCode::NONE);
    let second = read_state(client, 4).await;
    let run = &second.state_batches[0];
    let found = (second.start_offset, run.last_offset, run.delivery_count);
    assert_eq!(found, (4, 6, 2));

    // the next coordinator knows both epochs
    queue.coordinate().await;
    let client = &mut queue.client;
    let fenced = ErrorCode::FENCED_LEADER_EPOCH;
    assert_eq!(write_state(client, 3, epoch).await, fenced);
    assert_eq!(read_state(client, 3).await.error_code, fenced);
    let late = write_state(client, 4, epoch).await;
    assert_eq!(late, ErrorCode::FENCED_STATE_EPOCH);
    let current = write_state(client, 4, second.state_epoch).await;
    assert_eq!(current, ErrorCode::NONE);
}
