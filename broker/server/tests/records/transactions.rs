//! Transactions: one broker coordinates them, and leads what they write to.

use broker_cluster::coordinator::storage::Loader;
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::replication::replica_manager::LeadershipListener;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_cluster::txn::effect::Filter;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_service::service::coordinators::{attach_groups, attach_transactions};
use broker_storage::log::LogConfig;
use broker_storage::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use proto::kafka::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use proto::kafka::messages::describe_transactions::DescribeTransactionsRequest;
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::fetch::FetchResponse;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::list_transactions::ListTransactionsRequest;
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use proto::kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use proto::records::BatchOptions;

use super::fetch::{fetch, texts};
use super::followers::replicate;
use super::support::{
    Client, Server, TEST_TIMEOUT, batch, pause_before_retry, produce, start_with, wait_until,
};

/// A broker with a topic `t`, that coordinates groups and transactions.
async fn coordinating(lines: &str) -> (Server, Coordinators) {
    let server = start_with(lines);
    for topic in ["t", OFFSETS_TOPIC, TRANSACTIONS_TOPIC] {
        server.topic(topic, 1, LogConfig::default(), true).await;
    }
    let coordinators = (
        attach_groups(&server.broker.coordinators),
        attach_transactions(&server.broker.coordinators),
    );
    lead(&coordinators, 3).await;
    (server, coordinators)
}

type Coordinators = (Loader<GroupCoordinator>, Loader<TransactionCoordinator>);

/// Reads what both topics have.
async fn lead((groups, transactions): &Coordinators, epoch: i32) {
    for topic in [OFFSETS_TOPIC, TRANSACTIONS_TOPIC] {
        groups.leads(topic, 0, LeaderEpoch(epoch));
        transactions.leads(topic, 0, LeaderEpoch(epoch));
    }
    let is_loaded = async || {
        let groups = &groups.coordinator;
        let groups = groups.with_machine(|c, _| (c.partition_for("x"), c.list(&[]).0));
        let all = Filter::default();
        let transactions = &transactions.coordinator;
        let listed =
            transactions.with_machine(|c, now| (c.partition_for("x"), c.list(now, &all).is_ok()));
        groups == (Some(0), ErrorCode::NONE) && listed == (Some(0), true)
    };
    wait_until(is_loaded).await;
}

/// A transactional producer.
struct Producer {
    client: Client,
    id: i64,
    epoch: i16,
    sequence: i32,
}

async fn init(client: &mut Client, timeout_ms: i32) -> (ErrorCode, i64, i16) {
    let request = InitProducerIdRequest {
        transactional_id: Some("mine".into()),
        transaction_timeout_ms: timeout_ms,
        ..Default::default()
    };
    let answer = client.call(5, &request).await;
    (answer.error_code, answer.producer_id, answer.producer_epoch)
}

impl Producer {
    async fn new(server: &Server, timeout_ms: i32) -> Self {
        let mut client = server.client().await;
        loop {
            let (code, id, epoch) = init(&mut client, timeout_ms).await;
            if code == ErrorCode::NONE {
                return Self { client, id, epoch, sequence: 0 };
            }
            assert_eq!(code, ErrorCode::CONCURRENT_TRANSACTIONS);
            pause_before_retry().await;
        }
    }

    async fn add(&mut self) -> ErrorCode {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "mine".into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: "t".into(),
                partitions: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        };
        loop {
            let answer = self.client.call(3, &request).await;
            let topic = &answer.results_by_topic_v3_and_below[0];
            let code = ErrorCode(topic.results_by_partition[0].partition_error_code);
            if code != ErrorCode::CONCURRENT_TRANSACTIONS {
                return code;
            }
        }
    }

    async fn write(&mut self, value: &str) -> ErrorCode {
        let options = BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: self.sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        self.sequence += 1;
        let mut request = produce("t", 0, batch(options, &[value]), -1);
        request.transactional_id = Some("mine".into());
        let answer = self.client.call(9, &request).await;
        answer.responses[0].partition_responses[0].error_code
    }

    async fn end(&mut self, committed: bool) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: "mine".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
            ..Default::default()
        };
        self.client.call(3, &request).await.error_code
    }

    async fn commit_offset(&mut self, offset: i64) -> ErrorCode {
        let add = AddOffsetsToTxnRequest {
            transactional_id: "mine".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: "g".into(),
            ..Default::default()
        };
        let added = self.client.call(3, &add).await.error_code;
        assert_eq!(added, ErrorCode::NONE);
        let commit = TxnOffsetCommitRequest {
            transactional_id: "mine".into(),
            group_id: "g".into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "t".into(),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset: offset,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = self.client.call(3, &commit).await;
        answer.topics[0].partitions[0].error_code
    }
}

async fn read_committed(client: &mut Client, offset: i64) -> FetchResponse {
    let mut request = fetch("t", offset);
    request.isolation_level = 1;
    client.call(12, &request).await
}

async fn end_of(client: &mut Client, isolation_level: i8) -> i64 {
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level,
        topics: vec![ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    client.call(5, &request).await.topics[0].partitions[0].offset
}

#[tokio::test]
async fn consumers_see_what_is_committed() {
    let (server, _coordinators) = coordinating("").await;
    let mut reader = server.client().await;
    let mut producer = Producer::new(&server, 60_000).await;
    assert_eq!(producer.add().await, ErrorCode::NONE);
    assert_eq!(producer.write("a").await, ErrorCode::NONE);
    assert!(texts(&read_committed(&mut reader, 0).await).is_empty());
    let ends = (end_of(&mut reader, 1).await, end_of(&mut reader, 0).await);
    assert_eq!(ends, (0, 1));
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    wait_until(async || end_of(&mut server.client().await, 1).await == 2).await;
    // the marker is a record, too, and has no value
    let found = read_committed(&mut reader, 0).await;
    let partition = &found.responses[0].partitions[0];
    assert_eq!(partition.last_stable_offset, 2);
    assert_eq!(partition.aborted_transactions, Some(Vec::new()));
    assert_eq!(producer.add().await, ErrorCode::NONE);
    assert_eq!(producer.write("b").await, ErrorCode::NONE);
    assert_eq!(producer.end(false).await, ErrorCode::NONE);
    wait_until(async || end_of(&mut server.client().await, 1).await == 4).await;
    let found = read_committed(&mut reader, 2).await;
    let aborted = &found.responses[0].partitions[0].aborted_transactions;
    let Some([aborted]) = aborted.as_deref() else {
        panic!("{found:?}");
    };
    assert_eq!((aborted.producer_id, aborted.first_offset), (producer.id, 2));
}

#[tokio::test]
async fn a_new_producer_fences_the_one_before() {
    let (server, _coordinators) = coordinating("").await;
    let mut old = Producer::new(&server, 60_000).await;
    old.add().await;
    old.write("a").await;
    let mut new = Producer::new(&server, 60_000).await;
    assert_eq!((new.id, new.epoch), (old.id, old.epoch + 2));
    assert_eq!(old.write("b").await, ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(old.end(true).await, ErrorCode::PRODUCER_FENCED);
    assert_eq!(old.add().await, ErrorCode::PRODUCER_FENCED);
    let ended = end_of(&mut server.client().await, 1).await;
    assert_eq!(ended, 2, "what it had begun is aborted");
    assert_eq!(new.add().await, ErrorCode::NONE);
    assert_eq!(new.write("c").await, ErrorCode::NONE);
    assert_eq!(new.end(true).await, ErrorCode::NONE);
}

async fn offset(server: &Server) -> (ErrorCode, i64) {
    let request = OffsetFetchRequest {
        require_stable: true,
        groups: vec![OffsetFetchRequestGroup {
            group_id: "g".into(),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: "t".into(),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = server.client().await.call(8, &request).await;
    let found = &answer.groups[0].topics[0].partitions[0];
    (found.error_code, found.committed_offset)
}

#[tokio::test]
async fn offsets_count_with_their_transaction() {
    let (server, coordinators) = coordinating("").await;
    let mut producer = Producer::new(&server, 60_000).await;
    producer.add().await;
    assert_eq!(producer.commit_offset(5).await, ErrorCode::NONE);
    let unstable = (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1);
    assert_eq!(offset(&server).await, unstable);
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    wait_until(async || offset(&server).await == (ErrorCode::NONE, 5)).await;
    producer.add().await;
    assert_eq!(producer.commit_offset(9).await, ErrorCode::NONE);
    assert_eq!(offset(&server).await, unstable);
    assert_eq!(producer.end(false).await, ErrorCode::NONE);
    wait_until(async || offset(&server).await == (ErrorCode::NONE, 5)).await;
    // coordinators that begin in the middle of a transaction
    producer.add().await;
    assert_eq!(producer.commit_offset(11).await, ErrorCode::NONE);
    lead(&coordinators, 4).await;
    assert_eq!(offset(&server).await, unstable);
    // A new coordinator asks for a retry on an older connection.
    let first = producer.end(true).await;
    if first != ErrorCode::NONE {
        assert_eq!(first, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        assert_eq!(producer.end(true).await, ErrorCode::NONE);
    }
    wait_until(async || offset(&server).await == (ErrorCode::NONE, 11)).await;
    lead(&coordinators, 5).await;
    assert_eq!(offset(&server).await, (ErrorCode::NONE, 11));
}

/// A transaction without its coordinator can still be found and aborted.
#[tokio::test]
async fn administrators_find_and_end_a_transaction() {
    let (server, _coordinators) = coordinating("").await;
    let mut producer = Producer::new(&server, 60_000).await;
    producer.add().await;
    producer.write("a").await;
    let mut client = server.client().await;
    let listed = client.call(1, &ListTransactionsRequest::default()).await;
    let listed = &listed.transaction_states[0];
    assert_eq!((&*listed.transactional_id, &*listed.transaction_state), ("mine", "Ongoing"));
    let described = DescribeTransactionsRequest {
        transactional_ids: vec!["mine".into(), "none".into()],
        ..Default::default()
    };
    let described = client.call(0, &described).await.transaction_states;
    assert_eq!(described[0].topics[0].partitions, [0]);
    let none = described[1].error_code;
    assert_eq!(none, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    let producers = DescribeProducersRequest {
        topics: vec![TopicRequest {
            name: "t".into(),
            partition_indexes: vec![0, 7],
            ..Default::default()
        }],
        ..Default::default()
    };
    let found = client.call(0, &producers).await.topics.remove(0).partitions;
    let code = found[1].error_code;
    assert_eq!(code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let found = &found[0].active_producers[0];
    let (id, start) = (found.producer_id, found.current_txn_start_offset);
    assert_eq!((id, start), (producer.id, 0));
    let abort = WriteTxnMarkersRequest {
        markers: vec![WritableTxnMarker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            topics: vec![WritableTxnMarkerTopic {
                name: "t".into(),
                partition_indexes: vec![0, 7],
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let written = client.call(1, &abort).await.markers.remove(0);
    let codes = written.topics[0].partitions.iter().map(|p| p.error_code);
    let expected = [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
    assert_eq!(codes.collect::<Vec<_>>(), expected);
    assert_eq!(end_of(&mut client, 1).await, 2);
}

#[tokio::test]
async fn verification_refuses_a_write_outside_a_transaction() {
    let unverified = "transaction.partition.verification.enable=false";
    for (lines, code) in [("", ErrorCode::INVALID_TXN_STATE), (unverified, ErrorCode::NONE)] {
        let (server, _coordinators) = coordinating(lines).await;
        let mut producer = Producer::new(&server, 60_000).await;
        assert_eq!(producer.write("too early").await, code);
        producer = Producer::new(&server, 60_000).await;
        producer.add().await;
        assert_eq!(producer.write("in time").await, ErrorCode::NONE);
        producer.end(true).await;
        wait_until(async || status(&server).await == "CompleteCommit").await;
        assert_eq!(producer.write("too late").await, code);
    }
}

/// Other brokers ask so whether a partition is in a transaction.
#[tokio::test]
async fn brokers_ask_about_many_transactions_at_once() {
    let (server, _coordinators) = coordinating("").await;
    let mut producer = Producer::new(&server, 60_000).await;
    let ask = |id: &str, epoch| AddPartitionsToTxnTransaction {
        transactional_id: id.into(),
        producer_id: producer.id,
        producer_epoch: epoch,
        verify_only: true,
        topics: vec![AddPartitionsToTxnTopic {
            name: "t".into(),
            partitions: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = AddPartitionsToTxnRequest {
        transactions: vec![ask("mine", producer.epoch), ask("mine", 7), ask("none", 0)],
        ..Default::default()
    };
    for (is_in, code) in [(false, ErrorCode::TRANSACTION_ABORTABLE), (true, ErrorCode::NONE)] {
        if is_in {
            producer.add().await;
        }
        let answer = producer.client.call(5, &request).await;
        let codes = answer.results_by_transaction.iter().map(|one| {
            let partition = &one.topic_results[0].results_by_partition[0];
            ErrorCode(partition.partition_error_code)
        });
        let others = [ErrorCode::PRODUCER_FENCED, ErrorCode::INVALID_PRODUCER_ID_MAPPING];
        let expected = [&[code][..], &others].concat();
        assert_eq!(codes.collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn no_transaction_is_open_for_longer_than_configured() {
    let (server, _coordinators) = coordinating(
        "transaction.max.timeout.ms=1000\ntransaction.abort.timed.out.transaction.cleanup.interval.ms=10",
    )
    .await;
    let (code, ..) = init(&mut server.client().await, 1001).await;
    assert_eq!(code, ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    // by default they are looked for every 10 s
    let rounds = async {
        for _ in 0..10 {
            let mut producer = Producer::new(&server, 5).await;
            producer.add().await;
            wait_until(async || status(&server).await == "CompleteAbort").await;
            assert_eq!(producer.end(true).await, ErrorCode::PRODUCER_FENCED);
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, rounds).await.unwrap();
}

/// The state of the only transactional id, or an empty string without one.
async fn status(server: &Server) -> String {
    let all = ListTransactionsRequest::default();
    let listed = server.client().await.call(1, &all).await;
    let first = listed.transaction_states.first();
    first.map_or(String::new(), |one| one.transaction_state.to_string())
}

/// By default for a week, and looked for once an hour.
#[tokio::test]
async fn transactional_ids_are_forgotten_as_configured() {
    let (server, _coordinators) = coordinating(
        "transactional.id.expiration.ms=50\ntransaction.remove.expired.transaction.cleanup.interval.ms=10",
    )
    .await;
    Producer::new(&server, 1000).await;
    wait_until(async || status(&server).await.is_empty()).await;
}

#[tokio::test]
async fn replaced_connection_is_closed_at_its_next_records_or_offsets() {
    let (server, _coordinators) = coordinating("").await;
    let mut producer = Producer::new(&server, 60_000).await;
    assert_eq!(producer.add().await, ErrorCode::NONE);
    let mut first = std::mem::replace(&mut producer.client, server.client().await);
    assert_eq!(producer.commit_offset(1).await, ErrorCode::NONE);
    let mut second = std::mem::replace(&mut producer.client, server.client().await);
    assert_eq!(producer.commit_offset(2).await, ErrorCode::NONE);

    let options = BatchOptions {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence: 0,
        transactional: true,
        ..BatchOptions::default()
    };
    let mut records = produce("t", 0, batch(options, &["late"]), -1);
    records.transactional_id = Some("mine".into());
    first.send(9, &records).await;
    assert!(first.is_closed().await);

    let partitions = vec![TxnOffsetCommitRequestPartition::default()];
    let offsets = TxnOffsetCommitRequest {
        transactional_id: "mine".into(),
        group_id: "g".into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "t".into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    };
    second.send(3, &offsets).await;
    assert!(second.is_closed().await);
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
}

/// A successor may lack the last records, so a decision in them must not end a transaction yet.
#[tokio::test]
async fn coordinator_loads_until_its_followers_have_its_records() {
    let server = start_with("");
    server.topic(TRANSACTIONS_TOPIC, 2, LogConfig::default(), false).await;
    let loader = attach_transactions(&server.broker.coordinators);
    let lead_both =
        || (0..2).for_each(|index| loader.leads(TRANSACTIONS_TOPIC, index, LeaderEpoch(3)));
    let describe = async |id: &str| {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![id.into()],
            ..Default::default()
        };
        server.client().await.call(0, &request).await.transaction_states[0].error_code
    };
    let let_follower_catch_up = async |index| {
        let mut request = replicate(TRANSACTIONS_TOPIC, 1);
        request.topics[0].partitions[0].partition = index;
        server.client().await.call(11, &request).await;
    };

    // Each partition gets one record that only this broker has.
    lead_both();
    let mut producers = Vec::new();
    for (index, id) in [(0, "b"), (1, "a")] {
        wait_until(async || describe(id).await == ErrorCode::TRANSACTIONAL_ID_NOT_FOUND).await;
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        let mut producer = server.client().await;
        producer.send(5, &request).await;
        producers.push(producer);
        let partition = TopicPartition::new(TRANSACTIONS_TOPIC, index);
        wait_until(async || server.log_end(partition.clone()).await == 1).await;
    }

    // The second load begins later, so the first one has had the time to end.
    (0..2).for_each(|index| loader.leadership_lost(TRANSACTIONS_TOPIC, index, LeaderEpoch(3)));
    lead_both();
    let_follower_catch_up(1).await;
    wait_until(async || describe("a").await == ErrorCode::NONE).await;
    assert_eq!(describe("b").await, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);

    let_follower_catch_up(0).await;
    wait_until(async || describe("b").await == ErrorCode::NONE).await;
}
