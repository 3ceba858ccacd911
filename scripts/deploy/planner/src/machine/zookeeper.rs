//! Asks the machine's ZooKeeper server, whose local port needs no keys. Only protected znodes need the broker's certificate.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::config::def::Update;
use broker_common::config::keys;
use broker_common::zk::json::{LeaderAndIsr, TopicAssignment};
use broker_common::zk::protection::apply_login_and_tls;
use broker_common::zk::{access, json, paths};
use proto::host_port::join_host_port;
use proto_client::four_letter::{self, Limits};
use proto_client::zk_client::{ClientConfig, ZkClient};
use proto_status::doctor::zookeeper::{READ_TIMEOUT, SESSION_TIMEOUT, open_session};
use serde_json::Value;
use tokio::time::timeout;

use super::{Host, MAX_FILE_BYTES};
use crate::Failure;
use crate::health::{Cluster, Partition};
use crate::holdings::StoredSettings;
use crate::settings::{PROTECTED_ROOTS_KEY, Settings, is_wildcard};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the host and the port without TLS at which a machine reaches its server with this id.
pub(super) fn find_local_address(settings: &Settings, id: Option<i64>) -> Option<(String, u16)> {
    let address = settings.client_address(id)?;
    let host = address.host.filter(|host| !is_wildcard(host));
    Some((host.unwrap_or_else(|| "127.0.0.1".to_owned()), address.port))
}

impl Host {
    /// Returns the address of the port without TLS.
    pub(super) fn zookeeper_address(&self) -> Option<(String, u16)> {
        let server = &self.zookeeper.server;
        find_local_address(&server.settings, server.stored_id)
    }

    /// Returns the answer to `srvr`.
    pub(super) fn ask_zookeeper(&self) -> Option<String> {
        self.zookeeper.process.as_ref()?;
        let (host, port) = self.zookeeper_address()?;
        let limits = Limits { step: ANSWER_TIMEOUT, answer_bytes: MAX_FILE_BYTES };
        block_on(four_letter::send(&host, port, None, "srvr", limits))?.ok()
    }

    /// Runs requests below the brokers' path, with the login of the environment.
    pub(super) fn with_session<T>(
        &self,
        work: impl AsyncFnOnce(&ZkClient) -> Option<T>,
    ) -> Option<T> {
        let (host, port) = self.zookeeper_address()?;
        let connect = join_host_port(&host, port) + self.kafka.server.settings.chroot();
        let mut config = ClientConfig::new(&connect, SESSION_TIMEOUT);
        apply_login_and_tls(&mut config, None).ok()?;
        run_session(config, work)
    }

    /// Runs requests that change Kafka's znodes, or read those with credentials.
    pub(super) fn with_identity<T>(
        &self,
        work: impl AsyncFnOnce(&ZkClient) -> Option<T>,
    ) -> Option<T> {
        let broker = &self.kafka.server;
        let is_protected = self.zookeeper.server.settings.get(PROTECTED_ROOTS_KEY).is_some();
        if !is_protected || !broker.settings.has_certificate_for_zookeeper() {
            return self.with_session(work);
        }

        let connect = broker.settings.get("zookeeper.connect")?;
        let mut config = ClientConfig::new(connect, SESSION_TIMEOUT);
        apply_login_and_tls(&mut config, Some(&broker.layout.config)).ok()?;
        run_session(config, work)
    }

    /// Returns a line `BROKER TOPIC-PARTITION` for each replica.
    pub(crate) fn list_replicas(&self) -> Result<Vec<String>, Failure> {
        let cluster = self.read_cluster(true).ok_or(Failure::NoPartitions)?;

        let mut lines = Vec::new();
        for Partition { topic, index, replicas, .. } in &cluster.partitions {
            lines.extend(replicas.iter().map(|id| format!("{id} {topic}-{index}")));
        }
        Ok(lines)
    }

    pub(super) fn read_stored_settings(&self) -> Option<StoredSettings> {
        self.with_identity(async |client| {
            let mut brokers = read_configs(client, "/config/brokers").await?;

            // A broker ignores a stored value of a key that only its file can set.
            let is_fixed = |name: &str| {
                keys::broker_key(name).is_some_and(|key| key.update == Update::ReadOnly)
            };
            for settings in brokers.values_mut() {
                settings.0.retain(|name, _| !is_fixed(name));
            }
            Some(StoredSettings { brokers, topics: read_configs(client, "/config/topics").await? })
        })
    }

    pub(super) fn read_cluster(&self, with_partitions: bool) -> Option<Cluster> {
        self.with_session(async |client| {
            let mut cluster = Cluster::default();
            for (id, broker) in read_children(client, paths::BROKER_IDS).await? {
                let broker: Value = serde_json::from_slice(&broker).ok()?;
                let addresses = serde_json::from_value(broker["endpoints"].clone());
                cluster.brokers.insert(id.parse().ok()?, addresses.unwrap_or_default());
            }
            if with_partitions {
                cluster.partitions = read_partitions(client).await?;
            }
            Some(cluster)
        })
    }
}

fn run_session<T>(
    config: ClientConfig,
    work: impl AsyncFnOnce(&ZkClient) -> Option<T>,
) -> Option<T> {
    block_on(async {
        let client = open_session(config).await.ok()??;
        let result = timeout(READ_TIMEOUT, work(&client)).await;
        let _ = timeout(ANSWER_TIMEOUT, client.close()).await;
        result.ok()?
    })?
}

pub(super) fn block_on<T>(work: impl Future<Output = T>) -> Option<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    Some(runtime.block_on(work))
}

/// Returns `None` if any child cannot be read, because a missing topic would look like one that is in sync.
async fn read_children(client: &ZkClient, path: &str) -> Option<Vec<(String, Vec<u8>)>> {
    let mut names = access::children(client, path, false).await.ok()?;
    names.sort();
    let nodes =
        access::get_all(client, names.iter().map(|name| format!("{path}/{name}")).collect(), false)
            .await
            .ok()?;
    names.into_iter().zip(nodes).map(|(name, node)| Some((name, node?.0.to_vec()))).collect()
}

async fn read_configs(client: &ZkClient, path: &str) -> Option<BTreeMap<String, Settings>> {
    let names = access::children(client, path, false).await.ok()?;
    let paths = names.iter().map(|name| format!("{path}/{name}")).collect();
    let nodes = access::get_all(client, paths, false).await.ok()?;

    let present = names.into_iter().zip(nodes).filter_map(|(name, node)| Some((name, node?.0)));
    Some(present.map(|(name, data)| (name, Settings(json::decode_config(&data)))).collect())
}

async fn read_partitions(client: &ZkClient) -> Option<Vec<Partition>> {
    let widen = |ids: &[i32]| Vec::from_iter(ids.iter().copied().map(i64::from));
    let deleted = access::children(client, paths::DELETE_TOPICS, false).await.ok()?;
    let mut partitions = Vec::new();
    for (topic, data) in read_children(client, paths::TOPICS).await? {
        let znode = TopicAssignment::decode(&data).ok().filter(|one| !one.partitions.is_empty())?;
        for (index, assignment) in znode.partitions {
            partitions.push(Partition {
                topic: topic.clone(),
                index,
                replicas: widen(&assignment.replicas),
                factor: assignment.replicas.len().saturating_sub(assignment.removing.len()),
                is_deleted: deleted.contains(&topic),
                ..Partition::default()
            });
        }
    }

    let states = partitions.iter().map(|one| paths::partition_state(&one.topic, one.index));
    let states = access::get_all(client, states.collect(), false).await.ok()?;
    for (partition, node) in partitions.iter_mut().zip(states) {
        let Some(state) = node.and_then(|node| LeaderAndIsr::decode(&node.0).ok()) else {
            continue;
        };
        partition.leader = (state.leader >= 0).then_some(state.leader.into());
        partition.in_sync = widen(&state.isr);
    }
    Some(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_asked_where_it_listens() {
        for (text, host) in [
            ("clientPort=5", "127.0.0.1"),
            ("clientPort=5\nclientPortAddress=[::]", "127.0.0.1"),
            ("clientPort=5\nserver.1=a:1:2;10.0.0.1:5", "10.0.0.1"),
            ("server.1=a:1:2;[0:0:0:0:0:0:0:0]:5", "127.0.0.1"),
            ("server.1=a:1:2;5;6", "127.0.0.1"),
        ] {
            let settings = Settings::parse("zoo.cfg", text.as_bytes()).unwrap();
            assert_eq!(find_local_address(&settings, Some(1)), Some((host.into(), 5)), "{text}");
            assert_eq!(settings.client_port(Some(1)), "5", "{text}");
        }
    }
}
