//! A cluster of three on one `zk-server`, and the creation and deletion of its topics.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::zk::ZkClient;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;

use super::Producers;
use crate::cluster::{BROKERS, Cluster};
use crate::measure::wait_for;
use crate::side::Side;
use crate::{Plan, many, zookeeper};

/// Apache's defaults, where the other loads have less. Only the folders of deleted partitions go sooner.
const LINES: &str = "offsets.topic.replication.factor=3\n\
    transaction.state.log.replication.factor=3\n\
    transaction.state.log.min.isr=2\n\
    log.retention.check.interval.ms=300000\n\
    log.segment.delete.delay.ms=1000";

/// Internal topics, each with the key type of FindCoordinator that creates it.
const INTERNAL: [(&str, i8); 2] = [("__consumer_offsets", 0), ("__transaction_state", 1)];
const INTERNAL_PARTITIONS: i32 = 50;

pub(super) struct Topics<'a> {
    cluster: Cluster<'a>,
    zookeeper: Side,
}

impl<'a> Topics<'a> {
    /// Starts Apache's brokers if a class path is given.
    pub(super) fn start(plan: &'a Plan, java: Option<&str>, dir: &Path) -> Result<Self> {
        let zookeeper = zookeeper::start(plan, None, &dir.join("zookeeper"))?;
        let cluster = Cluster::start(plan, java, dir, &zookeeper.addr.to_string(), LINES)?;
        Ok(Self { cluster, zookeeper })
    }

    pub(super) fn brokers(&self) -> &[Side] {
        &self.cluster.brokers
    }

    /// Creates a topic with three replicas, unless it exists.
    pub(super) fn create(&self, topic: &str, partitions: i32) -> Result<()> {
        let mut controller = self.cluster.controller(topic)?;
        if controller.state()?.is_none() {
            controller.create(&kafka_load::topic(topic, partitions, BROKERS as i16, &[]))?;
        }
        self.await_in_sync(topic, partitions)
    }

    /// Makes the brokers create the topics of groups and transactions.
    pub(super) fn create_internal(&self) -> Result<()> {
        for (topic, key_type) in INTERNAL {
            let find = FindCoordinatorRequest {
                key: "bench".into(),
                key_type,
                ..FindCoordinatorRequest::default()
            };
            let mut controller = self.cluster.controller(topic)?;
            wait_for(&format!("a coordinator in {topic}"), || {
                Ok(controller.call(3, &find)?.error_code == ErrorCode::NONE)
            })?;
            self.await_in_sync(topic, INTERNAL_PARTITIONS)?;
        }
        Ok(())
    }

    /// Asks each broker: it gets the metadata after the order to create its replicas.
    fn await_in_sync(&self, topic: &str, partitions: i32) -> Result<()> {
        for broker in self.brokers() {
            let mut load = KafkaLoad::connect(broker.addr, topic, -1)?;
            wait_for(&format!("all replicas of {topic}"), || {
                many::is_led(&mut load, topic, partitions, None, BROKERS as usize)
            })?;
        }
        Ok(())
    }

    /// Connects to the leader of each partition. The topic is created if it is missing.
    pub(super) fn producers(&self, topic: &str, partitions: i32) -> Result<Producers<'_>> {
        self.create(topic, partitions)?;
        let metadata = self.cluster.controller(topic)?.metadata(topic)?;
        let mut loads = Vec::new();
        for partition in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
            let leader = self.cluster.side(partition.leader_id)?;
            let mut load = KafkaLoad::connect(leader.addr, topic, -1)?;
            load.partition = partition.partition_index;
            load.await_append()?;
            loads.push(load);
        }
        ensure!(!loads.is_empty(), "{topic} has no partitions");
        let brokers = self.brokers();
        Ok(Producers { brokers, loads })
    }

    /// Deletes topics with one request. Returns when their znodes are gone, which all replicas have to confirm.
    pub(super) fn delete(&self, topics: &[String]) -> Result<()> {
        let request = DeleteTopicsRequest {
            topic_names: topics.iter().map(|name| name.as_str().into()).collect(),
            timeout_ms: 100,
            ..DeleteTopicsRequest::default()
        };
        for result in self.cluster.controller("")?.call(4, &request)?.responses {
            let code = result.error_code;
            let has_begun = matches!(code, ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT);
            ensure!(has_begun, "a topic cannot be deleted: {code:?}");
        }
        let client = ZkClient::connect(self.zookeeper.addr, 30_000);
        let mut client = client.ok().context("ZooKeeper gives no session")?;
        for topic in topics {
            wait_for(&format!("the deletion of {topic}"), || {
                let znode = client.synced(&format!("/brokers/topics/{topic}"));
                Ok(znode.ok().context("ZooKeeper does not answer")?.is_none())
            })?;
        }
        client.close();
        Ok(())
    }

    /// Waits until no broker has a folder whose name begins with `prefix`.
    pub(super) fn await_removal(&self, prefix: &str) -> Result<()> {
        for broker in &self.cluster.files {
            wait_for("the removal of the partitions' folders", || {
                let mut entries = fs::read_dir(broker.logs())?.flatten();
                Ok(!entries.any(|entry| entry.file_name().to_string_lossy().starts_with(prefix)))
            })?;
        }
        Ok(())
    }
}
