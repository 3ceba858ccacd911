//! The coordinators of groups and transactions, attached to a broker: its metadata has the partition counts of their
//! topics, and markers go through its connections.
#![allow(
    clippy::disallowed_methods,
    reason = "starts the tasks that send markers and follow the metadata"
)]

use std::sync::Arc;

use broker_cluster::controller::channel::deleted_topics;
use broker_cluster::coordinator::Machine;
use broker_cluster::coordinator::runtime::Coordinator;
use broker_cluster::coordinator::storage::{Loader, follow_partition_count};
use broker_cluster::group;
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::txn;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_common::extensions::Extension;
use broker_common::names::{OFFSETS_TOPIC, TopicPartition};
use broker_storage::threads::spawn_task;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::types::Tags;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::Broker;
use super::txn::markers as txn_markers;

/// Gives a broker its group coordinator. Within a tokio runtime. The loader has to be notified of leaderships.
pub fn attach_groups(broker: &Arc<Broker>) -> Loader<GroupCoordinator> {
    let config = broker.config();
    let groups = group::driver::start(&config, broker.shards().clone(), broker.metrics.clone());
    let _ = broker.groups.set(groups.clone());
    loader(broker, groups, config.offsets_load_buffer_size)
}

/// Gives a broker its transaction coordinator. Within a tokio runtime. The loader has to be notified of leaderships.
pub fn attach_transactions(broker: &Arc<Broker>) -> Loader<TransactionCoordinator> {
    let config = broker.config();
    let (queue, inbox) = mpsc::unbounded_channel();
    let weak = Arc::downgrade(broker);
    let markers = Box::new(move |markers| txn_markers::route_markers(&weak, &queue, markers));
    let transactions =
        txn::driver::start(&config, broker.shards().clone(), broker.metrics.clone(), markers);
    let _ = broker.transactions.set(transactions.clone());
    spawn_task(txn_markers::send(Arc::downgrade(broker), inbox));
    let buffer = config.transaction_state_log_load_buffer_size;
    loader(broker, transactions, buffer)
}

/// Lists the partitions of `__consumer_offsets` in which no later leader can find an offset of the topics that a request deletes.
pub(super) async fn report_cleared_offsets(
    broker: &Broker,
    request: &UpdateMetadataRequest,
) -> Tags {
    let topics = deleted_topics(request);
    let Some(groups) = broker.groups.get() else { return Tags::default() };
    if topics.is_empty() {
        return Tags::default();
    }

    let ends = groups.with_machine(|groups, _| groups.find_tombstone_ends(&topics));
    let ends =
        ends.into_iter().map(|(index, end)| (TopicPartition::new(OFFSETS_TOPIC, index), end));
    let checks = broker.shards().run_on_each(ends.collect(), |hosted, end| {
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
    broker: &Arc<Broker>,
    coordinator: Arc<Coordinator<M>>,
    buffer: i32,
) -> Loader<M> {
    let following = coordinator.clone();
    let metadata = broker.clone();
    spawn_task(async move { follow_partition_count(following, &metadata.metadata).await });
    Loader {
        coordinator,
        shards: broker.shards().clone(),
        runtime: Handle::current(),
        buffer: usize::try_from(buffer).unwrap_or(1),
    }
}
