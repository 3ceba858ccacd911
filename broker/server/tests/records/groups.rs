//! Committed offsets go to the offsets topic and come back from it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use broker_cluster::coordinator::Machine;
use broker_cluster::coordinator::storage::{Loader, follow_partition_count};
use broker_cluster::group::Groups;
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::driver::start as start_groups;
use broker_cluster::replication::replica_manager::LeadershipListener;
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::ErrorCode;
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrPartitionState, LeaderAndIsrRequest};
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};
use proto::kafka::messages::update_metadata::{
    UpdateMetadataPartitionState, UpdateMetadataRequest, UpdateMetadataTopicState,
};
use tracing::{Event, Level, Metadata, Subscriber, span};

use super::followers::replicate;
use super::support::{
    Client, Server, TEST_TIMEOUT, minutes_ago, start, start_with, topic_id, wait_until,
};

fn commit_request(offset: i64) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: "g".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: offset,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

async fn commit(client: &mut Client, offset: i64) -> ErrorCode {
    client.call(8, &commit_request(offset)).await.topics[0].partitions[0].error_code
}

async fn fetch(client: &mut Client) -> (ErrorCode, i64) {
    fetch_of(client, "g").await
}

async fn fetch_of(client: &mut Client, group: &str) -> (ErrorCode, i64) {
    let request = OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: "t".into(),
            partition_indexes: vec![0],
            ..Default::default()
        }]),
        ..Default::default()
    };
    let response = client.call(5, &request).await;
    if response.error_code != ErrorCode::NONE {
        return (response.error_code, -1);
    }
    let found = &response.topics[0].partitions[0];
    (found.error_code, found.committed_offset)
}

fn loader(server: &Server, groups: &Arc<Groups>) -> Loader<GroupCoordinator> {
    Loader {
        coordinator: groups.clone(),
        shards: server.logs.shards().clone(),
        runtime: tokio::runtime::Handle::current(),
        buffer: 5 << 20,
    }
}

/// Leads the partition of the group until its records are read.
async fn lead(server: &Server, groups: &Arc<Groups>, epoch: i32) {
    loader(server, groups).leads(OFFSETS_TOPIC, 0, LeaderEpoch(epoch));
    wait_until(async || groups.with_machine(|c, _| c.list(&[]).0) == ErrorCode::NONE).await;
}

/// The coordinator of a server, which leads no partition of the offsets topic yet. `sole`: that has no
/// other replica in sync.
async fn coordinator(server: &Server, sole: bool) -> Arc<Groups> {
    server.topic("t", 1, LogConfig::default(), true).await;
    server.topic(OFFSETS_TOPIC, 1, LogConfig::default(), sole).await;
    let config = server.broker.config().clone();
    let groups = start_groups(&config, server.logs.shards().clone(), server.broker.metrics.clone());
    let _ = server.broker.coordinators.groups.set(groups.clone());
    let broker = server.broker.clone();
    let following = groups.clone();
    tokio::spawn(async move { follow_partition_count(following, &broker.metadata).await });
    wait_until(async || groups.with_machine(|c, _| c.partition_for("g")) == Some(0)).await;
    groups
}

#[tokio::test]
async fn commits_outlive_the_coordinator() {
    let server = start();
    let groups = coordinator(&server, true).await;
    let mut client = server.client().await;
    assert_eq!(commit(&mut client, 5).await, ErrorCode::NOT_COORDINATOR);
    lead(&server, &groups, 3).await;
    for offset in [5, 6, 7] {
        assert_eq!(commit(&mut client, offset).await, ErrorCode::NONE);
    }
    assert_eq!(fetch(&mut client).await, (ErrorCode::NONE, 7));
    loader(&server, &groups).leadership_lost(OFFSETS_TOPIC, 0, LeaderEpoch(0));
    assert_eq!(fetch(&mut client).await.0, ErrorCode::NOT_COORDINATOR);
    lead(&server, &groups, 4).await;
    assert_eq!(fetch(&mut client).await, (ErrorCode::NONE, 7));
}

/// Counts the errors that are logged.
struct ErrorCounter(Arc<AtomicUsize>);

impl Subscriber for ErrorCounter {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn event(&self, event: &Event<'_>) {
        let is_error = *event.metadata().level() == Level::ERROR;
        self.0.fetch_add(usize::from(is_error), Ordering::AcqRel);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[tokio::test]
async fn stop_during_a_load_logs_no_error() {
    let server = start();
    let groups = coordinator(&server, true).await;
    let loader = loader(&server, &groups);
    let logs = server.logs;
    tokio::task::spawn_blocking(move || logs.close(BrokerEpoch::NONE)).await.unwrap();

    // The load runs on this test's thread.
    let errors = Arc::new(AtomicUsize::new(0));
    let _counting = tracing::subscriber::set_default(ErrorCounter(errors.clone()));
    loader.leads(OFFSETS_TOPIC, 0, LeaderEpoch(3));
    wait_until(async || groups.with_machine(|c, _| c.epoch_of(0)).is_none()).await;
    assert_eq!(errors.load(Ordering::Acquire), 0);
}

/// A consumer commits asynchronously, and asks for its offsets on the same connection.
#[tokio::test]
async fn offset_fetch_sees_the_commit_sent_before_it() {
    let server = start();
    let groups = coordinator(&server, true).await;
    lead(&server, &groups, 3).await;
    let mut client = server.client().await;
    let all = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
    for offset in 0..200 {
        client.send(8, &commit_request(offset)).await;
        client.send(5, &all).await;
        client.receive::<OffsetCommitRequest>(8).await;
        let (_, fetched) = client.receive::<OffsetFetchRequest>(5).await;
        let found = fetched.topics.first().map(|t| t.partitions[0].committed_offset);
        assert_eq!(found, Some(offset));
    }
}

/// A batch that is damaged on the disk takes no commits with it but its own.
#[tokio::test]
async fn damage_in_the_offsets_topic_costs_no_group_its_coordinator() {
    let server = start();
    let groups = coordinator(&server, true).await;
    lead(&server, &groups, 3).await;
    let mut client = server.client().await;
    for offset in 0..9 {
        assert_eq!(commit(&mut client, offset).await, ErrorCode::NONE);
    }
    let partition = server.dir.path().join(format!("{OFFSETS_TOPIC}-0"));
    let data = partition.join("00000000000000000000.log");
    let sound = std::fs::read(&data).unwrap();
    let size = sound.len() / 9;
    // in a header of 61 bytes: offset, size, checksum; then the records
    for (epoch, at) in (4..).zip([0, 8, 17, size - 20, size - 2]) {
        loader(&server, &groups).leadership_lost(OFFSETS_TOPIC, 0, LeaderEpoch(0));
        let mut bytes = sound.clone();
        bytes[5 * size + at] ^= 0x40;
        std::fs::write(&data, bytes).unwrap();
        lead(&server, &groups, epoch).await;
        assert_eq!(fetch(&mut client).await, (ErrorCode::NONE, 8), "byte {at}");
    }
    // the last commit itself: the one before counts
    loader(&server, &groups).leadership_lost(OFFSETS_TOPIC, 0, LeaderEpoch(0));
    let mut bytes = sound.clone();
    bytes[9 * size - 20] ^= 0x40;
    std::fs::write(&data, bytes).unwrap();
    lead(&server, &groups, 9).await;
    assert_eq!(fetch(&mut client).await, (ErrorCode::NONE, 7));
}

/// The other replica takes nothing: a commit is given up after its time, which is 5 s by default.
#[tokio::test]
async fn a_commit_waits_for_replicas_no_longer_than_configured() {
    let server = start_with("offsets.commit.timeout.ms=10");
    let groups = coordinator(&server, false).await;
    lead(&server, &groups, 3).await;
    let mut client = server.client().await;
    let commits = async {
        for offset in 0..20 {
            assert_ne!(commit(&mut client, offset).await, ErrorCode::NONE);
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, commits).await.unwrap();
}

/// Lets the metadata name this leader of the group's partition, with brokers 1 and 2 in sync.
fn list_leader(server: &Server, leader: i32, leader_epoch: i32) {
    let state = UpdateMetadataPartitionState {
        leader,
        leader_epoch,
        replicas: vec![1, 2],
        isr: vec![1, 2],
        ..Default::default()
    };
    let topic = UpdateMetadataTopicState {
        topic_name: OFFSETS_TOPIC.into(),
        topic_id: topic_id(OFFSETS_TOPIC),
        partition_states: vec![state],
        ..Default::default()
    };
    let update = UpdateMetadataRequest { topic_states: vec![topic], ..Default::default() };
    server.broker.metadata.update(&update);
}

/// Gives the broker a lease of one millisecond, and waits until no renewal is expected.
async fn end_lease(server: &Server) {
    let lease = &server.broker.leadership.lease;
    lease.with(|lease, now_ms| lease.on_renewed(now_ms, 1));
    wait_until(async || !lease.is_valid() && !lease.is_renewal_late()).await;
}

#[tokio::test]
async fn waiting_commit_is_refused_after_the_end_of_the_lease() {
    let server = start_with("offsets.commit.timeout.ms=60000");
    let groups = coordinator(&server, false).await;
    list_leader(&server, 1, 3);
    lead(&server, &groups, 3).await;
    let mut client = server.client().await;
    client.send(8, &commit_request(5)).await;
    wait_until(async || server.log_end(TopicPartition::new(OFFSETS_TOPIC, 0)).await == 1).await;

    end_lease(&server).await;
    server.client().await.call(11, &replicate(OFFSETS_TOPIC, 1)).await;
    let (_, answer) = client.receive::<OffsetCommitRequest>(8).await;
    assert_eq!(answer.topics[0].partitions[0].error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

/// The controller has died between its LeaderAndIsr and its UpdateMetadata.
#[tokio::test]
async fn role_that_the_metadata_lacks_needs_the_lease() {
    let server = start();
    let groups = coordinator(&server, false).await;
    list_leader(&server, 2, 4);
    let role = LeaderAndIsrPartitionState {
        topic_name: OFFSETS_TOPIC.into(),
        leader: 1,
        leader_epoch: 5,
        ..Default::default()
    };
    let request =
        LeaderAndIsrRequest { ungrouped_partition_states: vec![role], ..Default::default() };
    let lease = &server.broker.leadership.lease;
    lease.with(|lease, now_ms| lease.before_leader_and_isr(BrokerId(1), &request, now_ms));
    lead(&server, &groups, 5).await;
    let mut client = server.client().await;
    assert_eq!(fetch(&mut client).await.0, ErrorCode::NONE);

    end_lease(&server).await;
    assert_eq!(fetch(&mut client).await.0, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

/// Of half an hour and of two hours ago, while one hour is kept.
#[tokio::test]
async fn offsets_are_kept_as_long_as_configured() {
    assert_expires_only_second("offsets.retention.minutes=60", [("young", 30), ("old", 120)]).await;
}

#[tokio::test]
async fn idle_group_keeps_its_offsets_unless_a_tool_has_generated_it() {
    const MONTH_MINUTES: i64 = 30 * 24 * 60;
    let groups = [("billing", MONTH_MINUTES), ("console-consumer-5", MONTH_MINUTES)];
    assert_expires_only_second("", groups).await;
}

/// Commits an offset for each group, with an age in minutes.
async fn assert_expires_only_second(line: &str, commits: [(&str, i64); 2]) {
    let interval = "offsets.retention.check.interval.ms=10";
    let server = start_with(&format!("{line}\n{interval}"));
    let groups = coordinator(&server, true).await;
    lead(&server, &groups, 3).await;
    let mut client = server.client().await;
    for (group, minutes) in commits {
        let request = OffsetCommitRequest {
            group_id: group.into(),
            generation_id_or_member_epoch: -1,
            topics: vec![OffsetCommitRequestTopic {
                name: "t".into(),
                partitions: vec![OffsetCommitRequestPartition {
                    committed_offset: 5,
                    commit_timestamp: minutes_ago(minutes),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = client.call(1, &request).await;
        assert_eq!(answer.topics[0].partitions[0].error_code, ErrorCode::NONE);
    }
    let offset = async |group| fetch_of(&mut server.client().await, group).await.1;
    wait_until(async || offset(commits[1].0).await == -1).await;
    assert_eq!(offset(commits[0].0).await, 5);
}
