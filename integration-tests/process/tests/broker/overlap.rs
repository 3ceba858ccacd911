//! The batches of an idempotent producer overlap only while each replica would find their retries. Broker 1 leads, and a paused
//! follower keeps it from answering.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::ops::Range;
use std::time::Duration;

use harness::broker::{Client, Cluster, RawKafka, fetch, metadata, produce};
use harness::java_or_skip;
use harness::proc::{assert_three_of_five, let_time_pass, wait_until, wait_until_steady};
use harness::zk::Kind;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions, Batches};
use proto::zk::OpCode;
use proto::zk::request::SetDataRequest;

/// A paused broker stays registered and in sync.
const LINES: [&str; 3] = [
    "replica.lag.time.max.ms=600000",
    "zookeeper.session.timeout.ms=40000",
    "auto.leader.rebalance.enable=false",
];

/// Starts three brokers of ours. Broker 1 is the controller, so no pause stops that.
fn start(dir: &tempfile::TempDir) -> Cluster {
    let mut cluster = Cluster::local(dir.path(), &LINES);
    cluster.start(1, Kind::Ours);
    cluster.wait_in_sync();
    cluster.start(2, Kind::Ours);
    cluster.start(3, Kind::Ours);
    cluster.wait_in_sync();
    cluster
}

fn connect(cluster: &Cluster, id: i32) -> RawKafka {
    RawKafka::connect(cluster.addrs()[&id]).unwrap()
}

/// Returns a request with one record, which waits for the followers as long as the test runs.
fn numbered(topic: &str, base_sequence: i32) -> ProduceRequest {
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(0, Some(b"key"), Some(b"value"), std::iter::empty());
    ProduceRequest { timeout_ms: 600_000, ..produce(topic, -1, batch.build().unwrap()) }
}

fn send(producer: &mut RawKafka, topic: &str, sequences: Range<i32>) {
    sequences.for_each(|sequence| producer.send(8, &numbered(topic, sequence)).unwrap());
}

/// Returns the offset in the next answer.
fn receive(producer: &mut RawKafka) -> Result<i64, ErrorCode> {
    let response = producer.receive::<ProduceRequest>(8).unwrap();
    let answer = &response.responses[0].partition_responses[0];
    if answer.error_code.is_none() { Ok(answer.base_offset) } else { Err(answer.error_code) }
}

fn count_batches(cluster: &Cluster, id: i32, topic: &str) -> usize {
    let segment = cluster.folder(id).join(format!("logs/{topic}-0/{:020}.log", 0));
    Batches::new(&std::fs::read(segment).unwrap()).map_while(Result::ok).count()
}

/// Sends five batches to an empty log, and waits until the leader has all of them.
fn overlap_five(cluster: &Cluster, topic: &str) -> RawKafka {
    let mut producer = connect(cluster, 1);
    send(&mut producer, topic, 0..5);
    wait_until("five batches in the leader's log", || count_batches(cluster, 1, topic) == 5);
    producer
}

/// Asserts how many batches the leader of an empty log appends without an answer. The timeout of one further batch before them
/// shows that the leader has had the time to append more.
#[track_caller]
fn assert_unanswered(cluster: &Cluster, topic: &str, expected: usize) {
    let mut producer = connect(cluster, 1);
    producer.send(8, &ProduceRequest { timeout_ms: 300, ..numbered(topic, 0) }).unwrap();
    send(&mut producer, topic, 1..8);
    assert_eq!(receive(&mut producer), Err(ErrorCode::REQUEST_TIMED_OUT));

    wait_until_steady(&format!("{expected} unanswered batches"), || {
        let unanswered = count_batches(cluster, 1, topic) - 1;
        assert!(unanswered <= expected, "{unanswered} batches have no answer");
        unanswered == expected
    });
}

#[test]
fn five_batches_are_in_the_log_before_any_answer_and_a_sixth_waits() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("five", &[&[1, 2, 3]]);
    cluster.create("more", &[&[1, 2, 3]]);

    cluster.pause(3, true);
    let mut producer = overlap_five(&cluster, "five");
    assert_unanswered(&cluster, "more", 5);

    cluster.pause(3, false);
    (0..5).for_each(|offset| assert_eq!(receive(&mut producer), Ok(offset)));
}

/// The promise that rests on the claim. A clean stop leaves only the last batch in the snapshot of the producers.
#[test]
fn restarted_follower_that_leads_recognizes_each_overlapping_batch() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("t", &[&[1, 2]]);

    // The producer never reads these answers.
    cluster.pause(2, true);
    let _producer = overlap_five(&cluster, "t");
    cluster.pause(2, false);
    wait_until("the follower to have them", || count_batches(&cluster, 2, "t") == 5);

    cluster.stop(2);
    cluster.start(2, Kind::Ours);
    cluster.wait_in_sync();
    cluster.stop(1);
    wait_until("broker 2 to lead", || {
        Client::new(&cluster.addrs()).leader("t", 0).is_ok_and(|leader| leader == 2)
    });

    let mut producer = connect(&cluster, 2);
    send(&mut producer, "t", 0..6);
    (0..6).for_each(|offset| assert_eq!(receive(&mut producer), Ok(offset)));
    assert_eq!(count_batches(&cluster, 2, "t"), 6);
}

#[test]
fn replica_that_has_not_announced_the_search_keeps_the_claim() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);

    // Broker 3 gets the registration of an older release. The restart of another broker has it read again.
    let mut zookeeper = cluster.zookeeper().connect(1, 30_000);
    let path = "/brokers/ids/3";
    let registration = String::from_utf8(zookeeper.synced(path).unwrap().unwrap()).unwrap();
    let older = registration.replace(",\"searches_retries\":true", "");
    assert_ne!(older, registration);
    zookeeper
        .must(OpCode::SetData, &SetDataRequest { path, data: Some(older.as_bytes()), version: -1 });
    cluster.stop(2);
    cluster.start(2, Kind::Ours);
    cluster.wait_in_sync();
    cluster.create("announced", &[&[1, 2]]);
    cluster.create("older", &[&[1, 2, 3]]);

    cluster.pause(2, true);
    assert_unanswered(&cluster, "announced", 5);
    assert_unanswered(&cluster, "older", 1);
}

#[test]
fn apaches_replica_keeps_the_claim_and_its_controller_reads_our_registrations() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &LINES).java(java);
    cluster.start(3, Kind::Java("3.9.2"));
    cluster.wait_in_sync();
    cluster.start(1, Kind::Ours);
    cluster.start(2, Kind::Ours);
    assert_eq!(cluster.wait_in_sync(), 3);
    cluster.create("ours", &[&[1, 2]]);
    cluster.create("mixed", &[&[1, 2, 3]]);

    cluster.pause(2, true);
    assert_unanswered(&cluster, "ours", 5);
    assert_unanswered(&cluster, "mixed", 1);
}

#[test]
fn claim_returns_when_a_replica_leaves() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("t", &[&[1, 2, 3]]);
    cluster.stop(3);
    wait_until("broker 3 to leave", || {
        connect(&cluster, 1).call(7, &metadata("t", false)).unwrap().brokers.len() == 2
    });

    cluster.pause(2, true);
    assert_unanswered(&cluster, "t", 1);
}

#[test]
fn claim_returns_when_the_topic_becomes_compacted() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("t", &[&[1, 2, 3]]);

    let policy = AlterableConfig {
        name: "cleanup.policy".into(),
        value: Some("delete,compact".into()),
        ..Default::default()
    };
    let topic = AlterConfigsResource {
        resource_type: 2,
        resource_name: "t".into(),
        configs: vec![policy],
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() };
    let answer = connect(&cluster, 1).call(1, &request).unwrap();
    assert_eq!(answer.responses[0].error_code, ErrorCode::NONE);

    cluster.pause(3, true);
    assert_unanswered(&cluster, "t", 1);
}

#[test]
fn claim_returns_when_a_reassignment_begins() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("t", &[&[1, 2]]);
    cluster.pause(2, true);
    cluster.pause(3, true);

    let partitions =
        vec![ReassignablePartition { replicas: Some(vec![1, 2, 3]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions, ..Default::default() }];
    let mut admin = connect(&cluster, 1);
    admin.send(0, &AlterPartitionReassignmentsRequest { topics, ..Default::default() }).unwrap();
    wait_until("the leader to know the new replica", || {
        let known = connect(&cluster, 1).call(7, &metadata("t", false)).unwrap();
        known.topics[0].partitions[0].replica_nodes.len() == 3
    });

    assert_unanswered(&cluster, "t", 1);
}

#[test]
fn stop_first_answers_the_overlapping_batches() {
    assert_three_of_five("the answers come before the hand-over", || {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = start(&dir);
        cluster.create("t", &[&[1, 2]]);
        cluster.pause(2, true);
        let mut producer = overlap_five(&cluster, "t");

        // This thread takes the place of a follower that is a moment late.
        let mut follower = connect(&cluster, 1);
        let log = cluster.folder(1).join("server.log");
        let confirms = std::thread::spawn(move || {
            wait_until("the stop to begin", || {
                std::fs::read_to_string(&log).unwrap().contains("shutting down")
            });
            let_time_pass(Duration::from_millis(200));
            follower.call(11, &FetchRequest { replica_id: 2, ..fetch("t", 5) })
        });
        cluster.stop(1);
        confirms.join().unwrap().is_ok()
            && (0..5).all(|offset| receive(&mut producer) == Ok(offset))
    });
}

#[test]
fn stop_does_not_wait_for_a_follower_that_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(&dir);
    cluster.create("t", &[&[1, 2, 3]]);
    cluster.pause(3, true);
    let mut producer = overlap_five(&cluster, "t");

    cluster.stop(1);
    assert!(cluster.log(1).contains("Some batches have no answer"), "{}", cluster.log(1));
    (0..5).for_each(|_| assert_eq!(receive(&mut producer), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
}
