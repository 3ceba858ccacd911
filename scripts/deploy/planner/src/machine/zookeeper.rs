//! Asks the machine's ZooKeeper server, whose local port needs no keys.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use broker_common::config::def::Update;
use broker_common::config::keys;
use broker_common::zk::protection::apply_login_and_tls;
use broker_common::zk::{access, json, paths};
use proto_client::zk_client::{ClientConfig, ZkClient};
use proto_status::doctor::zookeeper::{READ_TIMEOUT, SESSION_TIMEOUT, open_session};
use serde_json::Value;
use tokio::time::timeout;

use super::{Host, MAX_FILE_BYTES};
use crate::Failure;
use crate::health::{Cluster, Partition};
use crate::holdings::StoredSettings;
use crate::settings::{Settings, is_wildcard};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Host {
    /// Returns the address of the port without TLS.
    pub(super) fn zookeeper_address(&self) -> Option<String> {
        let server = &self.zookeeper.server;
        let host = server.settings.get("clientPortAddress").unwrap_or_default();
        let (host, port) =
            server.settings.get("clientPort").map(|port| (host, port)).or_else(|| {
                let (_, address) = server
                    .settings
                    .get(&format!("server.{}", server.stored_id?))?
                    .split_once(';')?;
                Some(address.rsplit_once(':').unwrap_or((host, address)))
            })?;

        Some(format!(
            "{}:{}",
            if is_wildcard(host) { "127.0.0.1" } else { host.trim() },
            port.trim()
        ))
    }

    /// Returns a field of the answer to `srvr`.
    pub(super) fn ask_zookeeper(&self, field: &str) -> Option<String> {
        self.zookeeper.process.as_ref()?;
        let mut addresses = self.zookeeper_address()?.to_socket_addrs().ok()?;
        let mut stream = addresses
            .find_map(|address| TcpStream::connect_timeout(&address, ANSWER_TIMEOUT).ok())?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT)).ok()?;
        stream.write_all(b"srvr").ok()?;

        let mut answer = String::new();
        // A reset after the answer does no harm.
        let _ = stream.take(MAX_FILE_BYTES).read_to_string(&mut answer);
        answer
            .lines()
            .find_map(|line| Some(line.strip_prefix(field)?.strip_prefix(": ")?.to_owned()))
    }

    /// Runs requests below the brokers' path, with the login of the environment.
    pub(super) fn with_session<T>(
        &self,
        work: impl AsyncFnOnce(&ZkClient) -> Option<T>,
    ) -> Option<T> {
        let connect = self.zookeeper_address()? + self.kafka.server.settings.chroot();
        let mut config = ClientConfig::new(&connect, SESSION_TIMEOUT);
        apply_login_and_tls(&mut config, None).ok()?;
        tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?.block_on(async {
            let client = open_session(config).await.ok()??;
            let result = timeout(READ_TIMEOUT, work(&client)).await;
            let _ = timeout(ANSWER_TIMEOUT, client.close()).await;
            result.ok()?
        })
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
        self.with_session(async |client| {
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

/// Returns `None` if any child cannot be read, because a missing topic would look like one that is in sync.
async fn read_children(client: &ZkClient, path: &str) -> Option<Vec<(String, Value)>> {
    let mut names = access::children(client, path, false).await.ok()?;
    names.sort();
    let nodes =
        access::get_all(client, names.iter().map(|name| format!("{path}/{name}")).collect(), false)
            .await
            .ok()?;
    names
        .into_iter()
        .zip(nodes)
        .map(|(name, node)| Some((name, serde_json::from_slice(&node?.0).ok()?)))
        .collect()
}

async fn read_configs(client: &ZkClient, path: &str) -> Option<BTreeMap<String, Settings>> {
    let names = access::children(client, path, false).await.ok()?;
    let paths = names.iter().map(|name| format!("{path}/{name}")).collect();
    let nodes = access::get_all(client, paths, false).await.ok()?;

    let present = names.into_iter().zip(nodes).filter_map(|(name, node)| Some((name, node?.0)));
    Some(present.map(|(name, data)| (name, Settings(json::decode_config(&data)))).collect())
}

async fn read_partitions(client: &ZkClient) -> Option<Vec<Partition>> {
    let ids = |list: &Value| {
        Vec::from_iter(list.as_array().into_iter().flatten().filter_map(Value::as_i64))
    };
    let mut partitions = Vec::new();
    for (topic, assignment) in read_children(client, paths::TOPICS).await? {
        for (index, replicas) in assignment["partitions"].as_object()? {
            let replicas = ids(replicas);
            let factor =
                replicas.len().saturating_sub(ids(&assignment["removing_replicas"][index]).len());
            partitions.push(Partition {
                topic: topic.clone(),
                index: index.parse().ok()?,
                replicas,
                factor,
                ..Partition::default()
            });
        }
    }

    let states = partitions.iter().map(|one| paths::partition_state(&one.topic, one.index));
    let states = access::get_all(client, states.collect(), false).await.ok()?;
    for (partition, node) in partitions.iter_mut().zip(states) {
        let state: Value =
            node.and_then(|node| serde_json::from_slice(&node.0).ok()).unwrap_or_default();
        partition.leader = state["leader"].as_i64().filter(|id| *id >= 0);
        partition.in_sync = ids(&state["isr"]);
    }
    Some(partitions)
}
