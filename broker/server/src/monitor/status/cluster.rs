//! The cluster for the status page: this broker's metadata, with the sizes that each broker reports and the times of the
//! last changes.
#![allow(clippy::disallowed_methods, reason = "starts a task for each broker that is asked")]

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::dial::Unreachable;
use broker_common::extensions::Extension;
use broker_common::names::TopicPartition;
use broker_common::probe::{Silence, probe_broker};
use broker_common::zk::paths;
use broker_service::service::Broker;
use broker_service::service::cluster::Connections;
use broker_service::service::cluster::end_offsets;
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use proto_client::kafka_client::Connection;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Shortage;
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_status::cluster::wait::compute_failover_ms;
use proto_status::cluster::{self, BrokerState, Cluster, LogDir, Partition, Port, Topic};
use proto_status::findings::damage::DirStatus;
use proto_status::findings::forecast::Forecast;
use proto_status::findings::rules::Health;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Offsets, is_up};

/// Time for a broker, or for ZooKeeper, to answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Partitions with problems whose time of change is read from ZooKeeper.
const MAX_DATED_PARTITIONS: usize = 200;
/// Brokers whose last address is kept after they have left.
const MAX_FORMER_BROKERS: usize = 1000;

/// Sends requests to the brokers, this one included.
#[derive(Clone)]
pub(super) struct Asker {
    pub(super) broker: Arc<Broker>,
    pub(super) connections: Arc<Connections>,
}

impl Asker {
    pub(super) async fn connect(&self, id: i32) -> Option<Connection> {
        self.connections.get_or_connect(&self.broker.cluster, id).await.ok()
    }

    /// Asks the leaders of these partitions for the offsets at `timestamp`.
    pub(super) async fn fetch_offsets(
        &self,
        cluster: &Cluster,
        partitions: &[TopicPartition],
        timestamp: i64,
    ) -> Offsets {
        let image = self.broker.metadata.load_full();
        let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
        for at in partitions {
            let state = image.partition(&at.topic, at.partition);
            if let Some(state) = state.filter(|state| is_up(cluster, state.leader)) {
                by_leader.entry(state.leader).or_default().push(at.clone());
            }
        }

        let mut answers = JoinSet::new();
        for (leader, partitions) in by_leader {
            let this = self.clone();
            answers.spawn(timeout(ANSWER_TIMEOUT, async move {
                Some(
                    end_offsets::list_offsets(&this.connect(leader).await?, partitions, timestamp)
                        .await,
                )
            }));
        }

        let answers = answers.join_all().await.into_iter();
        answers.flatten().flatten().flatten().collect()
    }
}

/// Brokers with their addresses and the time when they joined or left. The metadata forgets a broker that has left.
#[derive(Default)]
pub(super) struct Memberships(Mutex<BTreeMap<i32, cluster::Broker>>);

impl Memberships {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, cluster::Broker>> {
        self.0.lock()
    }

    /// Follows the metadata. Never returns.
    pub(super) async fn watch_metadata(&self, broker: &Broker) {
        let note = |image: &ClusterImage| {
            self.record_image(broker, image);
            false
        };
        broker.metadata.wait_for(note).await;
    }

    fn record_image(&self, broker: &Broker, image: &ClusterImage) {
        let mut known = self.lock();
        // The brokers of the first image joined at an unknown time.
        let now_ms = (!known.is_empty()).then(now_ms);
        for (id, one) in known.iter_mut() {
            if one.state == BrokerState::Up && !image.nodes.contains_key(id) {
                one.state = BrokerState::Unregistered;
                one.since_ms = now_ms;
                one.left_ms = now_ms;
            }
        }

        if known.len() > image.nodes.len() + MAX_FORMER_BROKERS {
            known.retain(|_, one| one.state == BrokerState::Up);
        }

        let config = broker.config();
        for (id, node) in &image.nodes {
            let one = known.entry(*id).or_default();
            if one.state != BrokerState::Up {
                one.state = BrokerState::Up;
                one.since_ms = now_ms;
            }
            let point = node.end_point(&config.inter_broker_listener).or(node.end_points.first());
            one.address = point.map(|point| (point.host.to_string(), point.port));
            one.rack = node.rack.as_ref().map(ToString::to_string);
        }
    }
}

pub(super) async fn query_cluster(asker: &Asker, memberships: &Memberships) -> Cluster {
    let mut cluster = cluster_from_metadata(&asker.broker, memberships);
    let mut answers = JoinSet::new();
    for id in cluster.brokers.keys().copied().filter(|id| is_up(&cluster, *id)) {
        let asker = asker.clone();
        answers.spawn(async move { (id, timeout(ANSWER_TIMEOUT, log_dirs(&asker, id)).await) });
    }

    let mut ports = JoinSet::new();
    for (id, (host, port)) in former_addresses(&cluster) {
        ports.spawn(async move { (id, check_port(&host, port).await) });
    }

    let _ = timeout(ANSWER_TIMEOUT, add_change_times(&asker.broker, &mut cluster)).await;
    for (id, answer) in answers.join_all().await {
        let answer = answer.unwrap_or(Err(Silence::default()));
        let dirs = answer.iter().flatten();
        let dirs: Vec<LogDir> = dirs.map(|dir| add_log_dir(&mut cluster, id, dir)).collect();
        let broker = cluster.brokers.entry(id).or_default();
        broker.log_dirs = dirs;
        if let Err(Silence { refusal }) = answer {
            broker.refusal = refusal;
            broker.state = BrokerState::Silent;
            broker.since_ms = None;
            broker.failover_ms = Some(own_failover_ms(&asker.broker));
        }
    }

    for (id, port) in ports.join_all().await {
        cluster.brokers.entry(id).or_default().port = port;
    }
    cluster
}

/// Returns the silence after which this broker is replaced. The other brokers are taken to have the same settings.
fn own_failover_ms(broker: &Broker) -> u64 {
    let config = broker.config();
    let granted = broker.zk.client().map(|client| client.session_timeout());
    let session = granted.unwrap_or_else(|_| config.zookeeper_session_timeout());
    let session_ms = u64::try_from(session.as_millis()).unwrap_or(u64::MAX);
    compute_failover_ms(session_ms, config.lease_ms().unwrap_or(0))
}

/// Returns the last addresses of the brokers that are not registered, except those that a registered broker has now.
fn former_addresses(cluster: &Cluster) -> Vec<(i32, (String, i32))> {
    let addresses =
        cluster.brokers.iter().filter_map(|(id, one)| Some((*id, one.address.clone()?)));
    let (used, mut former): (Vec<_>, Vec<_>) = addresses.partition(|(id, _)| is_up(cluster, *id));
    former.retain(|(_, address)| used.iter().all(|(_, other)| other != address));
    former
}

/// Our broker opens its ports before it connects to ZooKeeper, and keeps them open without a session.
async fn check_port(host: &str, port: i32) -> Option<Port> {
    let connect = TcpStream::connect((host, u16::try_from(port).ok()?));
    Some(match timeout(ANSWER_TIMEOUT, connect).await {
        Ok(Ok(_)) => Port::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Closed,
        _ => Port::Silent,
    })
}

fn cluster_from_metadata(broker: &Broker, memberships: &Memberships) -> Cluster {
    let image = broker.metadata.load_full();
    let mut cluster = Cluster { controller: image.controller_id, ..Cluster::default() };
    for topic in image.topics.values() {
        let partitions = topic.partitions.values().map(|one| Partition {
            index: one.index,
            // The metadata of the brokers arrives before that of their partitions.
            leader: if image.nodes.contains_key(&one.leader) { one.leader } else { -1 },
            replicas: one.replicas.clone(),
            in_sync: one.isr.clone(),
            ..Partition::default()
        });

        let min_in_sync = broker.settings.topic_config(&topic.name).min_insync_replicas;
        let described =
            Topic { min_in_sync: min_in_sync.try_into().ok(), partitions: partitions.collect() };
        cluster.topics.insert(topic.name.to_string(), described);
    }

    cluster.add_missing_brokers();
    memberships.record_image(broker, &broker.metadata.load());

    // A broker that has left and has no replicas was removed on purpose.
    for (id, known) in memberships.lock().iter() {
        if known.state == BrokerState::Up || cluster.brokers.contains_key(id) {
            cluster.brokers.insert(*id, known.clone());
        }
    }
    cluster
}

/// Returns no directories if the broker is too old for the request.
async fn log_dirs(asker: &Asker, id: i32) -> Result<Vec<DescribeLogDirsResult>, Silence> {
    let connection = asker.connections.get_or_connect(&asker.broker.cluster, id).await;
    let connection = connection.map_err(|error| match error {
        Unreachable::Call(error) => Silence::from(error),
        Unreachable::NoAddress(_) => Silence::default(),
    })?;

    let answer = probe_broker(&connection).await?;
    Ok(answer.map(|answer| answer.results).unwrap_or_default())
}

/// Adds the sizes of a directory's logs to their partitions.
fn add_log_dir(cluster: &mut Cluster, id: i32, dir: &DescribeLogDirsResult) -> LogDir {
    let mut bytes: u64 = 0;
    for topic in &dir.topics {
        let known = cluster.topics.get_mut(topic.name.as_str());
        let partitions = known.map_or(&mut [][..], |topic| &mut topic.partitions);
        for log in &topic.partitions {
            let size = u64::try_from(log.partition_size).unwrap_or(0);
            bytes = bytes.saturating_add(size);
            let at = partitions.binary_search_by_key(&log.partition_index, |one| one.index);
            if let (Ok(at), false) = (at, log.is_future_key) {
                partitions[at].sizes.push((id, size));
            }
        }
    }

    let space = u64::try_from(dir.usable_bytes).ok().zip(dir.total_bytes.try_into().ok());
    LogDir {
        path: dir.log_dir.to_string(),
        has_failed: dir.error_code.is_some(),
        forecast: Forecast::reported_in(dir),
        scrub: Extension::Scrub.read(&dir.unknown_tags).and_then(DirStatus::from_json),
        shortage: Shortage::reported_in(dir),
        space,
        bytes,
    }
}

/// Reads the time of the last change of the partitions with problems from their znodes.
async fn add_change_times(broker: &Broker, cluster: &mut Cluster) {
    let Ok(client) = broker.zk.client() else {
        return;
    };
    if !broker.zk.is_connected() {
        return;
    }

    let mut troubled = Vec::new();
    for (name, topic) in &cluster.topics {
        for (at, partition) in topic.partitions.iter().enumerate() {
            troubled.push((topic.health(partition), name, at));
        }
    }

    troubled.retain(|(health, ..)| *health != Health::InSync);
    troubled.sort_by_key(|(health, ..)| std::cmp::Reverse(*health));
    troubled.truncate(MAX_DATED_PARTITIONS);
    let troubled: Vec<(String, usize)> =
        troubled.into_iter().map(|(_, name, at)| (name.clone(), at)).collect();
    for (name, at) in troubled {
        let Some(topic) = cluster.topics.get_mut(&name) else {
            continue;
        };
        let partition = &mut topic.partitions[at];
        let stat = client.exists(&paths::partition_state(&name, partition.index), false).await;
        partition.changed_ms = stat.ok().flatten().map(|stat| stat.mtime);
    }
}
