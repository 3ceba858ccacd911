//! The coordinators of groups and transactions in this broker. The metadata has the partition counts of their topics.
//!
//! | folder | what |
//! | --- | --- |
//! | `txn/` | the markers of transactions, and the check that a partition belongs to one |
//! | `share/` | the driver of share groups, and its calls to their coordinators |
#![allow(
    clippy::disallowed_methods,
    reason = "starts the tasks that send markers and follow the metadata"
)]

pub(crate) mod share;
pub(crate) mod txn;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use broker_cluster::controller::channel::deleted_topics;
use broker_cluster::coordinator::Machine;
use broker_cluster::coordinator::runtime::Coordinator;
use broker_cluster::coordinator::storage::{Loader, follow_partition_count};
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::{self, Groups};
use broker_cluster::txn::connections::ProducerConnections;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_cluster::txn::{ProducerIds, Transactions};
use broker_common::extensions::Extension;
use broker_common::names::{OFFSETS_TOPIC, TopicPartition};
use broker_storage::metrics::Metrics;
use broker_storage::shard::Shards;
use broker_storage::threads::spawn_task;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::types::Tags;
use proto_runtime::sync::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use self::share::LazyShares;
use self::txn::markers as txn_markers;
use super::cluster::{ClusterView, Connections};
use super::leadership::Leadership;
use super::settings::LiveSettings;

pub struct Coordinators {
    /// set once the logs are open
    pub groups: OnceLock<Arc<Groups>>,
    /// Set when the logs are open.
    pub transactions: OnceLock<Arc<Transactions>>,
    /// set once ZooKeeper is there
    pub producer_ids: OnceLock<ProducerIds>,
    pub(crate) producer_connections: Mutex<ProducerConnections>,
    /// brokers that are not alive, and that a log line has named because groups wait for them
    pub(crate) logged_dead: Mutex<BTreeSet<i32>>,
    pub(super) shares: LazyShares,
    txn_connections: Connections,
    cluster: Arc<ClusterView>,
    settings: Arc<LiveSettings>,
    leadership: Arc<Leadership>,
    shards: Shards,
    metrics: Arc<Metrics>,
}

impl Coordinators {
    pub(super) fn new(
        cluster: Arc<ClusterView>,
        settings: Arc<LiveSettings>,
        leadership: Arc<Leadership>,
        shards: Shards,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            groups: OnceLock::new(),
            transactions: OnceLock::new(),
            producer_ids: OnceLock::new(),
            producer_connections: Mutex::default(),
            logged_dead: Mutex::default(),
            shares: LazyShares::new(),
            txn_connections: Connections::default(),
            cluster,
            settings,
            leadership,
            shards,
            metrics,
        }
    }
}

/// Gives a broker its group coordinator. Within a tokio runtime. The loader has to be notified of leaderships.
pub fn attach_groups(coordinators: &Arc<Coordinators>) -> Loader<GroupCoordinator> {
    let config = coordinators.settings.config();
    let groups =
        group::driver::start(&config, coordinators.shards.clone(), coordinators.metrics.clone());
    let _ = coordinators.groups.set(groups.clone());
    loader(coordinators, groups, config.offsets_load_buffer_size)
}

/// Gives a broker its transaction coordinator. Within a tokio runtime. The loader has to be notified of leaderships.
pub fn attach_transactions(coordinators: &Arc<Coordinators>) -> Loader<TransactionCoordinator> {
    let config = coordinators.settings.config();
    let (queue, inbox) = mpsc::unbounded_channel();
    let weak = Arc::downgrade(coordinators);
    let markers = Box::new(move |markers| txn_markers::route_markers(&weak, &queue, markers));
    let transactions = broker_cluster::txn::driver::start(
        &config,
        coordinators.shards.clone(),
        coordinators.metrics.clone(),
        markers,
    );
    let _ = coordinators.transactions.set(transactions.clone());
    spawn_task(txn_markers::send(Arc::downgrade(coordinators), inbox));
    let buffer = config.transaction_state_log_load_buffer_size;
    loader(coordinators, transactions, buffer)
}

/// Lists the partitions of `__consumer_offsets` in which no later leader can find an offset of the topics that a request deletes.
pub(super) async fn report_cleared_offsets(
    coordinators: &Coordinators,
    request: &UpdateMetadataRequest,
) -> Tags {
    let topics = deleted_topics(request);
    let Some(groups) = coordinators.groups.get() else { return Tags::default() };
    if topics.is_empty() {
        return Tags::default();
    }

    let ends = groups.with_machine(|groups, _| groups.find_tombstone_ends(&topics));
    let ends =
        ends.into_iter().map(|(index, end)| (TopicPartition::new(OFFSETS_TOPIC, index), end));
    let checks = coordinators.shards.run_on_each(ends.collect(), |hosted, end| {
        if hosted.replicated_end() >= end {
            return Ok(Some(hosted.name.partition.to_string()));
        }
        hosted.end_eligibility();
        Ok(None)
    });
    let cleared = checks.await.unwrap_or_default().into_iter().flatten().flatten();
    Extension::ClearedOffsets.to_tags(&Vec::from_iter(cleared))
}

fn loader<M: Machine>(
    coordinators: &Arc<Coordinators>,
    coordinator: Arc<Coordinator<M>>,
    buffer: i32,
) -> Loader<M> {
    let following = coordinator.clone();
    let metadata = coordinators.cluster.metadata.clone();
    spawn_task(async move { follow_partition_count(following, &metadata).await });
    Loader {
        coordinator,
        shards: coordinators.shards.clone(),
        runtime: Handle::current(),
        buffer: usize::try_from(buffer).unwrap_or(1),
    }
}
