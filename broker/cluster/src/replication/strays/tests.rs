//! Requests of a controller that means another log than the one in the folder.
#![allow(clippy::disallowed_methods, reason = "tests look at folders")]

use std::path::Path;

use broker_common::ids::{BrokerEpoch, ControllerEpoch};
use broker_storage::shard::{LogDirs, LogManagerSettings};
use proto::kafka::messages::leader_and_isr::{
    LeaderAndIsrPartitionState, LeaderAndIsrRequest, LeaderAndIsrTopicState,
};
use proto::kafka::messages::stop_replica::{
    StopReplicaPartitionState, StopReplicaRequest, StopReplicaTopicState,
};
use proto::kafka::messages::update_metadata::{
    UpdateMetadataPartitionState, UpdateMetadataRequest, UpdateMetadataTopicState,
};
use proto::records::{BatchBuilder, BatchOptions, Origin};

use super::*;

const OLD: Uuid = Uuid([7; 16]);
const NEW: Uuid = Uuid([8; 16]);

/// Broker 1, which has the partition `t-0`.
struct Broker(ReplicaManager);

impl Broker {
    fn start(dir: &Path) -> Self {
        let dirs = LogDirs::open(&[dir.to_owned()]).unwrap();
        let settings = LogManagerSettings::default();
        let logs = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
        Self(ReplicaManager::new(BrokerId(1), logs.shards().clone(), Some(logs)))
    }

    /// Starts with a log of this topic that has a record, and whose latest leader epoch is 5.
    async fn with_log(dir: &Path, topic_id: Uuid) -> Self {
        let broker = Self::start(dir);
        assert_eq!(broker.assign(topic_id, 5, &[1], true).await, ErrorCode::NONE);
        broker.append(5).await;
        broker
    }

    async fn append(&self, epoch: i32) {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(0, None, Some(b"a"), std::iter::empty());
        let batch = batch.build().unwrap().into();
        let appended = self.0.shards().run_on(TopicPartition::new("t", 0), move |one| {
            let epoch = LeaderEpoch(epoch);
            one.log.append_as_leader(&batch, Origin::Client, epoch, 0, &mut Vec::new()).map(drop)
        });
        appended.await.unwrap().unwrap();
    }

    async fn restart(self, dir: &Path) -> Self {
        let logs = self.0.take_logs().await.unwrap();
        tokio::task::spawn_blocking(move || logs.close(BrokerEpoch(1))).await.unwrap();
        let dir = dir.to_owned();
        tokio::task::spawn_blocking(move || Self::start(&dir)).await.unwrap()
    }

    /// The first member of the ISR leads.
    async fn assign(&self, topic_id: Uuid, epoch: i32, isr: &[i32], is_new: bool) -> ErrorCode {
        let state = LeaderAndIsrPartitionState {
            leader: isr[0],
            leader_epoch: epoch,
            isr: isr.to_vec(),
            replicas: vec![1, 2],
            is_new,
            ..Default::default()
        };
        let topic = LeaderAndIsrTopicState {
            topic_name: "t".into(),
            topic_id,
            partition_states: vec![state],
            ..Default::default()
        };
        let request = LeaderAndIsrRequest { topic_states: vec![topic], ..Default::default() };
        let config = |_: &str| LogConfig::default();
        let answer = self.0.apply_leader_and_isr(&request, &config).await;
        answer.topics[0].partition_errors[0].error_code
    }

    async fn delete(&self, listed: Option<Uuid>, leader_epoch: i32) {
        let topic = listed.map(|topic_id| UpdateMetadataTopicState {
            topic_name: "t".into(),
            topic_id,
            partition_states: vec![UpdateMetadataPartitionState {
                replicas: vec![1],
                ..Default::default()
            }],
            ..Default::default()
        });
        let topic_states = topic.into_iter().collect();
        self.0.record_topic_ids(&UpdateMetadataRequest { topic_states, ..Default::default() });
        let state = StopReplicaPartitionState {
            leader_epoch,
            delete_partition: true,
            ..Default::default()
        };
        let topic = StopReplicaTopicState {
            topic_name: "t".into(),
            partition_states: vec![state],
            ..Default::default()
        };
        let request = StopReplicaRequest { topic_states: vec![topic], ..Default::default() };
        let answer = self.0.stop_replicas(&request, &Default::default()).await;
        assert_eq!(answer.partition_errors[0].error_code, ErrorCode::NONE);
    }

    /// Returns the topic id and the latest leader epoch of the folder `t-0`.
    async fn stored(&self) -> Option<(Uuid, Option<i32>)> {
        let (logs, partition) = (self.0.logs().await, TopicPartition::new("t", 0));
        let stored = logs.as_ref()?.read_stored_log(&partition).await.unwrap().unwrap()?;
        let id = stored.topic_id.map_or(Uuid::ZERO, |id| id.parse().unwrap());
        Some((id, stored.latest_epoch.map(LeaderEpoch::get)))
    }
}

fn count_strays(dir: &Path) -> usize {
    let names = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_str().unwrap().ends_with("-stray")).count()
}

#[tokio::test]
async fn added_replica_sets_the_log_of_a_deleted_topic_aside() {
    for (old, restarts) in [(OLD, true), (OLD, false), (Uuid::ZERO, true)] {
        let dir = tempfile::tempdir().unwrap();
        let mut broker = Broker::with_log(dir.path(), old).await;
        if restarts {
            broker = broker.restart(dir.path()).await;
        }
        assert_eq!(broker.assign(NEW, 1, &[2], true).await, ErrorCode::NONE);
        assert_eq!(broker.stored().await, Some((NEW, None)));
        assert_eq!((count_strays(dir.path()), broker.0.leader_count()), (1, 0));
    }
}

#[tokio::test]
async fn member_of_the_isr_keeps_its_log_when_the_topic_id_changes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::with_log(dir.path(), OLD).await.restart(dir.path()).await;
    assert_eq!(broker.assign(NEW, 6, &[1], false).await, ErrorCode::INCONSISTENT_TOPIC_ID);
    assert_eq!((broker.stored().await, count_strays(dir.path())), (Some((OLD, Some(5))), 0));
    assert_eq!(broker.assign(OLD, 6, &[1], false).await, ErrorCode::NONE);
}

#[tokio::test]
async fn log_gets_a_new_id_if_zookeeper_has_lost_its_own() {
    let late = crate::replication::topic_ids::new_late_topic_id();
    // The first controller has no ids, or has given a late one.
    for (first, second) in [(Uuid::ZERO, NEW), (late, late)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::with_log(dir.path(), OLD).await.restart(dir.path()).await;
        assert_eq!(broker.assign(first, 6, &[1], false).await, ErrorCode::NONE);
        assert_eq!(broker.assign(second, 7, &[1], false).await, ErrorCode::NONE);
        assert_eq!((broker.stored().await, count_strays(dir.path())), (Some((second, Some(7))), 0));
    }
}

#[tokio::test]
async fn follower_that_starts_after_its_leader_keeps_its_log_under_a_late_id() {
    let late = crate::replication::topic_ids::new_late_topic_id();
    // The last two are signs of a deleted topic's folder.
    for (epoch, is_new, strays) in [(6, false, 0), (4, false, 1), (6, true, 1)] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::with_log(dir.path(), OLD).await.restart(dir.path()).await;
        assert_eq!(broker.assign(late, epoch, &[2], is_new).await, ErrorCode::NONE);
        assert_eq!(count_strays(dir.path()), strays);
        assert_eq!(broker.stored().await, Some((late, (strays == 0).then_some(5))));

        // The duty to compare outlasts a restart, and ends in the ISR.
        let broker = broker.restart(dir.path()).await;
        for (epoch, isr, expected) in [(7, &[2][..], strays == 0), (8, &[2, 1], false)] {
            assert_eq!(broker.assign(late, epoch, isr, false).await, ErrorCode::NONE);
            let partition = TopicPartition::new("t", 0);
            let is_adopted = broker.0.shards().run_on(partition, |one| Ok(one.log.is_adopted()));
            assert_eq!(is_adopted.await.unwrap().unwrap(), expected);
        }
    }
}

#[tokio::test]
async fn log_is_taken_back_when_its_topic_id_returns() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::with_log(dir.path(), OLD).await;
    assert_eq!(broker.assign(NEW, 0, &[1], true).await, ErrorCode::NONE);
    broker.append(0).await;
    let mut broker = broker;
    // The advice is followed, and undone because it was the wrong situation.
    for (topic_id, stray) in [(OLD, NEW), (NEW, OLD)] {
        std::fs::write(dir.path().join("t-0/of"), stray.to_string()).unwrap();
        broker = broker.restart(dir.path()).await;
        assert_eq!(broker.assign(topic_id, 6, &[1], false).await, ErrorCode::NONE);
        assert_eq!(broker.stored().await, Some((topic_id, Some(6))));
        assert_eq!(count_strays(dir.path()), 1);
    }
    assert_eq!(std::fs::read_to_string(dir.path().join("t-0/of")).unwrap(), NEW.to_string());
}

#[tokio::test]
async fn controller_on_an_older_zookeeper_deletes_no_newer_log() {
    let deletion = LeaderEpoch::DURING_DELETE.get();
    for (stored, listed, epoch, strays) in [
        (NEW, Some(OLD), deletion, 1),
        (NEW, Some(OLD), 9, 1),
        (NEW, None, deletion, 1),
        (NEW, Some(NEW), 4, 1),
        (Uuid::ZERO, Some(Uuid::ZERO), 4, 1),
        (NEW, Some(NEW), deletion, 0),
        (NEW, Some(NEW), 5, 0),
        (NEW, Some(Uuid::ZERO), deletion, 0),
        (Uuid::ZERO, None, deletion, 0),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::with_log(dir.path(), stored).await.restart(dir.path()).await;
        broker.delete(listed, epoch).await;
        let found = (broker.stored().await, count_strays(dir.path()));
        assert_eq!(found, (None, strays), "{stored} {listed:?} {epoch}");
    }
}

#[tokio::test]
async fn metadata_of_a_controller_that_was_replaced_meanwhile_ends_no_role() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::with_log(dir.path(), NEW).await;
    let partition = TopicPartition::new("t", 0);
    let moved = UpdateMetadataPartitionState { leader: 2, replicas: vec![2], ..Default::default() };
    let topic = UpdateMetadataTopicState {
        topic_name: "t".into(),
        topic_id: OLD,
        partition_states: vec![moved],
        ..Default::default()
    };
    let mut request = UpdateMetadataRequest { topic_states: vec![topic], ..Default::default() };

    let changing = broker.0.lock_roles().await;
    let replace_controller = async {
        assert!(broker.0.accept_controller(ControllerEpoch(1)));
        drop(changing);
    };
    tokio::join!(broker.0.give_up_unassigned(&request), replace_controller);
    assert!(broker.0.is_hosted(&partition));

    request.controller_epoch = 1;
    broker.0.give_up_unassigned(&request).await;
    assert!(!broker.0.is_hosted(&partition));
}
