//! `kafka-reassign-partitions --zookeeper`: asks the controller by /admin/reassign_partitions, as Kafka's tool did up to
//! 2.8.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::assign::Candidate;
use broker_common::names::TopicPartition;
use broker_common::zk::json::{
    Assignment, BrokerInfo, TopicAssignment, decode_reassignment, encode_reassignment,
};
use broker_common::zk::{ZkAccess, paths};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::controllers::Controllers;
use kafka_record_tools::shared::znodes;
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};

use super::plan::Replicas;
use super::{Changes, Cluster, End, Entity, IN_PROGRESS};

pub(super) struct ZooKeeper {
    client: ZkClient,
}

impl ZooKeeper {
    pub(super) async fn connect(hosts: &str) -> Result<Self, Failure> {
        let refusal = "Timed out waiting for connection while in state: CONNECTING";
        let (client, _events) = znodes::connect(hosts, znodes::CONNECT_TIMEOUT, refusal).await?;
        Ok(Self { client })
    }

    pub(super) async fn close(&self) {
        self.client.close().await;
    }

    async fn read<T, E: ToString>(
        &self,
        path: &str,
        decode: impl Fn(&[u8]) -> Result<T, E>,
    ) -> Result<Option<T>, Failure> {
        let data = znodes::read(&self.client, path, false).await?;
        let decoded = data.map(|data| decode(&data)).transpose();
        decoded.map_err(|error| Failure::new(error.to_string()))
    }

    async fn find_moving(
        &self,
        topics: impl IntoIterator<Item = String>,
    ) -> Result<BTreeMap<TopicPartition, Assignment>, Failure> {
        let mut moving = BTreeMap::new();
        for topic in topics {
            let known = self.read(&paths::topic(&topic), TopicAssignment::decode).await?;
            for (index, assignment) in known.into_iter().flat_map(|topic| topic.partitions) {
                if !assignment.adding.is_empty() || !assignment.removing.is_empty() {
                    moving.insert(TopicPartition::new(&topic, index), assignment);
                }
            }
        }
        Ok(moving)
    }
}

/// Returns the partitions that are gaining or losing replicas.
pub(super) async fn read_moving(
    quorum: &Controllers,
) -> Result<BTreeMap<TopicPartition, Assignment>, Failure> {
    let topics = znodes::children(&quorum.client, paths::TOPICS, false).await?;
    ZooKeeper { client: quorum.client.clone() }.find_moving(topics).await
}

impl Cluster for ZooKeeper {
    async fn brokers(&mut self) -> Result<Vec<Candidate>, Failure> {
        let mut brokers = Vec::new();
        for name in znodes::children(&self.client, paths::BROKER_IDS, false).await? {
            let Ok(id) = name.parse() else {
                continue;
            };
            let info = self.read(&paths::broker_id(id), BrokerInfo::decode).await?;
            brokers.extend(info.map(|info| Candidate { id, rack: info.rack }));
        }
        brokers.sort_by_key(|broker| broker.id);
        Ok(brokers)
    }

    async fn replicas(&mut self, topics: &BTreeSet<String>) -> Result<Replicas, Failure> {
        let mut replicas = Replicas::new();
        for topic in topics {
            let known = self.read(&paths::topic(topic), TopicAssignment::decode).await?;
            for (index, assignment) in known.into_iter().flat_map(|topic| topic.partitions) {
                replicas.insert(TopicPartition::new(topic, index), assignment.replicas);
            }
        }
        Ok(replicas)
    }

    /// Returns the reassignments that were started through ZooKeeper.
    async fn under_way(&mut self) -> Result<BTreeMap<TopicPartition, Assignment>, Failure> {
        let wanted = self.read(paths::REASSIGN_PARTITIONS, decode_reassignment).await?;
        let wanted = wanted.unwrap_or_default().into_iter();
        let assignment = |replicas| Assignment { replicas, ..Assignment::default() };
        Ok(wanted.map(|(tp, replicas)| (tp, assignment(replicas))).collect())
    }

    async fn has_hidden_moves(&mut self, partitions: &[&TopicPartition]) -> Result<bool, Failure> {
        let topics: BTreeSet<String> = partitions.iter().map(|tp| tp.topic.to_string()).collect();
        let moving = self.find_moving(topics).await?;
        Ok(partitions.iter().all(|tp| moving.contains_key(tp)))
    }

    async fn begin(&mut self, proposed: &Replicas) -> Result<(), End> {
        let path = paths::REASSIGN_PARTITIONS;
        let data = encode_reassignment(proposed);
        let acl = [OwnedAcl::OPEN];
        let mode = CreateMode::Persistent;
        match self.client.create(path, Some(&data), &acl, mode).await {
            Err(error) if znodes::has_code(&error, ErrorCode::NodeExists) => {
                Err(End::Refused(IN_PROGRESS.to_owned()))
            }
            done => Ok(done.map(drop).map_err(Failure::from)?),
        }
    }

    async fn change(
        &mut self,
        entity: Entity,
        changes: BTreeMap<String, Changes>,
    ) -> Result<(), Failure> {
        let access = ZkAccess::default();
        access.set(Some(self.client.clone()));
        let failed = |error: broker_common::zk::ZkError| Failure::new(error.to_string());
        for (name, changes) in changes {
            let entity = match entity {
                Entity::Topic => format!("topics/{name}"),
                Entity::Broker => format!("brokers/{name}"),
            };
            let before = access.read_config(&entity).await.map_err(failed)?;
            let mut after = before.clone();
            for (key, value) in changes {
                match value {
                    Some(value) => drop(after.insert(key.to_owned(), value)),
                    None => drop(after.remove(key)),
                }
            }

            if after != before {
                access.set_config(&entity, Some(&before), &after).await.map_err(failed)?;
            }
        }
        Ok(())
    }
}
