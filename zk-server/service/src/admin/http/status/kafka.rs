//! A Kafka cluster as its znodes describe it (Java: `kafka.zk.ZkData`). A znode that cannot be read or parsed is left out.
//!
//! The brokers' defaults are not read, so `min.insync.replicas` is known only for a topic that sets it. The address of a stopped
//! broker is known only if someone opened the page while that broker ran.

use std::collections::{BTreeMap, BTreeSet};

use proto::host_port::strip_brackets;
use proto::kafka::extensions::znodes::registration;
use proto::kafka::listener::split_listener;
use proto_runtime::join_bounded::join_bounded;
use proto_status::cluster::outage::is_same_host;
use proto_status::cluster::servers::is_listening;
use proto_status::cluster::wait::compute_failover_ms;
use proto_status::cluster::{Broker, BrokerState, Cluster, Partition, Server, State, Topic};
use serde_json::Value;

use super::tree::PublicTree;
use crate::admin::AdminState;
use crate::ids::SessionId;
use crate::tree::nodes::{NodeId, ROOT};

/// Children of the root that are searched for a cluster.
const MAX_CHROOTS: usize = 100;

/// Host and port by broker. The znode of a broker that is down is gone.
pub(super) type Addresses = BTreeMap<i32, (String, i32)>;

pub(super) struct Kafka {
    /// empty: the root
    pub(super) chroot: String,
    pub(super) cluster: Cluster,
    /// the last transaction in which a broker registered or left
    pub(super) brokers_zxid: i64,
    registrations: BTreeMap<i32, Registration>,
}

/// The terms on which a broker is registered.
struct Registration {
    session: SessionId,
    /// 0: the broker is replaced when its session ends
    lease_ms: u64,
}

impl Kafka {
    /// Finds the cluster at the root, else the one below the child of the root whose name sorts first.
    pub(super) fn find(tree: &PublicTree) -> Option<Self> {
        let mut chroots: Vec<_> = tree.children(ROOT).take(MAX_CHROOTS).collect();
        chroots.sort_unstable();
        let mut tops = std::iter::once(ROOT).chain(chroots.into_iter().map(|(_, id)| id));
        tops.find_map(|top| {
            let cluster = read_cluster(tree, top)?;
            let ids = tree.find_below(top, "brokers/ids")?;
            let registrations = tree
                .children(ids)
                .filter_map(|(name, id)| Some((name.parse().ok()?, read_registration(tree, id)?)));
            Some(Self {
                chroot: tree.path_of(top),
                cluster,
                brokers_zxid: tree.node(ids)?.stat().pzxid,
                registrations: registrations.collect(),
            })
        })
    }

    /// Marks the registered brokers that take no connection. Only those next to a lost server are tried: a registration
    /// outlasts its machine by a session timeout.
    pub(super) async fn mark_silent_brokers(&mut self, admin: &AdminState, servers: &[Server]) {
        let mut probes = Vec::new();
        for (id, broker) in &mut self.cluster.brokers {
            let Some(((host, port), registration)) =
                broker.address.clone().zip(self.registrations.get(id))
            else {
                continue;
            };
            // A follower counts a silent leader as running until `syncLimit` has passed.
            let is_lost = |server: &Server| {
                (server.state == State::Down || server.is_silent)
                    && is_same_host(&server.host, &host)
            };
            if !servers.iter().any(is_lost) {
                continue;
            }

            probes.push(async move {
                if !is_listening(&host, port).await {
                    broker.state = BrokerState::Silent;
                    broker.since_ms = None;
                    broker.failover_ms = registration.find_failover_ms(admin);
                }
            });
        }
        join_bounded(probes).await;
    }

    /// Gives the brokers that are down their addresses from `known`, and keeps those of the others there.
    pub(super) fn sync_addresses(&mut self, known: &mut Addresses) {
        known.retain(|id, _| self.cluster.brokers.contains_key(id));
        for (id, broker) in &mut self.cluster.brokers {
            match &broker.address {
                Some(address) => drop(known.insert(*id, address.clone())),
                None => broker.address = known.get(id).cloned(),
            }
        }
    }
}

impl Registration {
    fn find_failover_ms(&self, admin: &AdminState) -> Option<u64> {
        let session_ms = admin
            .core
            .with_server(|server| server.database().sessions().get(&self.session).copied())??;
        Some(compute_failover_ms(session_ms.try_into().ok()?, self.lease_ms))
    }
}

fn read_registration(tree: &PublicTree, id: NodeId) -> Option<Registration> {
    let (value, _) = read_json(tree, id)?;
    Some(Registration {
        session: SessionId(tree.node(id)?.stat().ephemeral_owner),
        lease_ms: value[registration::LEASE_MS].as_u64().unwrap_or(0),
    })
}

fn read_cluster(tree: &PublicTree, top: NodeId) -> Option<Cluster> {
    let ids = tree.find_below(top, "brokers/ids")?;
    // Brokers that have moved to KRaft leave stale znodes.
    if tree.node(ids).is_none() || tree.find_below(top, "migration").is_some() {
        return None;
    }

    let children = |path| {
        let parent = tree.find_below(top, path).into_iter();
        parent.flat_map(|parent| tree.children(parent))
    };
    let controller = tree.find_below(top, "controller").and_then(|id| read_json(tree, id));
    let mut cluster = Cluster {
        controller: controller.and_then(|(value, _)| int(&value["brokerid"])),
        ..Cluster::default()
    };
    for (name, id) in tree.children(ids) {
        if let Ok(number) = name.parse() {
            cluster.brokers.insert(number, read_broker(tree, id));
        }
    }

    let deleted: BTreeSet<&str> = children("admin/delete_topics").map(|(name, _)| name).collect();
    let configs: BTreeMap<&str, NodeId> = children("config/topics").collect();
    for (name, id) in children("brokers/topics").filter(|(name, _)| !deleted.contains(name)) {
        let config = configs.get(name).and_then(|id| read_json(tree, *id));
        let min_in_sync = config
            .and_then(|(value, _)| value["config"]["min.insync.replicas"].as_str()?.parse().ok());
        if let Some(partitions) = read_partitions(tree, id) {
            cluster.topics.insert(name.to_owned(), Topic { min_in_sync, partitions });
        }
    }

    cluster.add_missing_brokers();
    Some(cluster)
}

fn read_broker(tree: &PublicTree, id: NodeId) -> Broker {
    let (value, changed_ms) = read_json(tree, id).unzip();
    let value = value.unwrap_or_default();
    let of_endpoint = || {
        let (_, host, port) = split_listener(value["endpoints"][0].as_str()?)?;
        Some((strip_brackets(host).to_owned(), port.parse().ok()?))
    };

    let of_version_1 = || Some((value["host"].as_str()?.to_owned(), int(&value["port"])?));
    Broker {
        state: BrokerState::Up,
        address: of_endpoint().or_else(of_version_1),
        rack: value["rack"].as_str().map(str::to_owned),
        since_ms: changed_ms,
        ..Broker::default()
    }
}

fn read_partitions(tree: &PublicTree, topic: NodeId) -> Option<Vec<Partition>> {
    let (assignment, _) = read_json(tree, topic)?;
    let parent = tree.find_below(topic, "partitions").into_iter();
    let folders: BTreeMap<&str, NodeId> = parent.flat_map(|id| tree.children(id)).collect();
    let partition = |(index, replicas): (&String, &Value)| {
        let mut partition = Partition {
            index: index.parse().ok()?,
            leader: -1,
            replicas: ints(replicas),
            ..Partition::default()
        };

        // A partition has no state until it gets its first leader.
        if let Some(state) =
            folders.get(index.as_str()).and_then(|id| tree.find_below(*id, "state"))
        {
            let (state, changed_ms) = read_json(tree, state)?;
            partition.leader = int(&state["leader"])?;
            partition.in_sync = ints(&state["isr"]);
            partition.changed_ms = Some(changed_ms);
        }
        Some(partition)
    };

    let all = assignment["partitions"].as_object()?.iter();
    let mut partitions: Vec<Partition> = all.filter_map(partition).collect();
    partitions.sort_unstable_by_key(|partition| partition.index);
    Some(partitions)
}

/// The content of a znode, and the time of its last change.
fn read_json(tree: &PublicTree, id: NodeId) -> Option<(Value, i64)> {
    let node = tree.node(id)?;
    let value = serde_json::from_slice(node.data()?).ok()?;
    Some((value, node.stat().mtime))
}

fn int(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok()
}

fn ints(value: &Value) -> Vec<i32> {
    value.as_array().into_iter().flatten().filter_map(int).collect()
}
