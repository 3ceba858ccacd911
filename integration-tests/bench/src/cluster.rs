//! Three brokers of one program, and their topics.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use proto::kafka::ErrorCode;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;

use crate::installation::Installation;
use crate::many;
use crate::measure::wait_for;
use crate::plan::Plan;
use crate::program::Program;
use crate::side::Side;

pub(crate) const SIZE: i32 = 3;

/// Internal topics, each with the key type of FindCoordinator that creates it.
const INTERNAL: [(&str, i8); 2] = [("__consumer_offsets", 0), ("__transaction_state", 1)];
const INTERNAL_PARTITIONS: i32 = 50;

/// Files and processes of the brokers, each in the order of the ids, which begin at 1.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) files: Vec<Installation<'a>>,
    pub(crate) brokers: Vec<Side>,
}

impl<'a> Cluster<'a> {
    /// `lines` go into each `server.properties`.
    pub(crate) fn start(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        coordinators: &[SocketAddr],
        lines: &'a str,
    ) -> Result<Self> {
        let member = |id| Installation::member(plan, program, dir, id, coordinators, lines);
        Self::start_on((1..=SIZE).map(member).collect())
    }

    /// Starts a broker on each of these installations.
    pub(crate) fn start_on(files: Vec<Installation<'a>>) -> Result<Self> {
        let brokers = files.iter().map(Installation::start);
        let brokers = brokers.collect::<Result<_>>()?;
        Self::of_running(files, brokers)
    }

    /// Waits until each of these brokers knows all the others.
    pub(crate) fn of_running(files: Vec<Installation<'a>>, brokers: Vec<Side>) -> Result<Self> {
        let cluster = Self { files, brokers };
        // A topic that is created sooner may get fewer replicas.
        for broker in &cluster.brokers {
            let mut client = KafkaLoad::connect(broker.addr, "none", -1)?;
            wait_for("all brokers", || {
                Ok(client.metadata("none")?.brokers.len() == cluster.brokers.len())
            })?;
        }
        Ok(cluster)
    }

    pub(crate) fn side(&self, id: i32) -> Result<&Side> {
        let at = usize::try_from(id - 1).ok();
        at.and_then(|at| self.brokers.get(at)).with_context(|| format!("no broker {id}"))
    }

    /// A connection to the broker that creates topics.
    pub(crate) fn controller(&self, topic: &str) -> Result<KafkaLoad> {
        let mut any = KafkaLoad::connect(self.brokers[0].addr, topic, -1)?;
        let controller = any.await_controller()?;
        KafkaLoad::connect(self.side(controller)?.addr, topic, -1)
    }

    /// Creates a topic with three replicas, unless it exists.
    pub(crate) fn create(&self, topic: &str, partitions: i32) -> Result<()> {
        self.create_with(topic, partitions, &[])
    }

    /// As [`Self::create`], with further settings of the topic.
    pub(crate) fn create_with(
        &self,
        topic: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Result<()> {
        let mut controller = self.controller(topic)?;
        if controller.state()?.is_none() {
            let configs = [&kafka_load::SHORT_RETENTION, settings].concat();
            controller.create(&kafka_load::topic(topic, partitions, SIZE as i16, &configs))?;
        }
        self.await_in_sync(topic, partitions)
    }

    /// Makes the brokers create the topics of groups and transactions.
    pub(crate) fn create_internal(&self) -> Result<()> {
        for (topic, key_type) in INTERNAL {
            let find = FindCoordinatorRequest {
                key: "bench".into(),
                key_type,
                ..FindCoordinatorRequest::default()
            };
            let mut controller = self.controller(topic)?;
            wait_for(&format!("a coordinator in {topic}"), || {
                Ok(controller.call(3, &find)?.error_code == ErrorCode::NONE)
            })?;
            self.await_in_sync(topic, INTERNAL_PARTITIONS)?;
        }
        Ok(())
    }

    /// Asks each broker: it gets the metadata after the order to create its replicas.
    pub(crate) fn await_in_sync(&self, topic: &str, partitions: i32) -> Result<()> {
        for broker in &self.brokers {
            let mut load = KafkaLoad::connect(broker.addr, topic, -1)?;
            wait_for(&format!("all replicas of {topic}"), || {
                many::is_led(&mut load, topic, partitions, None, SIZE as usize)
            })?;
        }
        Ok(())
    }

    /// Connects to the leader of each partition. The topic is created if it is missing.
    pub(crate) fn producers(&self, topic: &str, partitions: i32) -> Result<Vec<KafkaLoad>> {
        self.create(topic, partitions)?;
        let metadata = self.controller(topic)?.metadata(topic)?;
        let mut loads = Vec::new();
        for partition in metadata.topics.iter().flat_map(|topic| &topic.partitions) {
            let leader = self.side(partition.leader_id)?;
            let mut load = KafkaLoad::connect(leader.addr, topic, -1)?;
            load.partition = partition.partition_index;
            load.await_append()?;
            loads.push(load);
        }
        ensure!(!loads.is_empty(), "{topic} has no partitions");
        Ok(loads)
    }
}
