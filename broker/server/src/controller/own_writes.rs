//! Writes of partition states by a broker that is not the controller. Each is conditional on the state's version, and has a
//! notification in the same multi, so every controller since Kafka 1.0 reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, get_all, retry};
use broker_common::zk::{json, paths};
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::process::pause::pause;

use super::event::Write;
use super::writes::{ops_of, split_into_batches};

/// Between two checks whether the controller has read the notifications.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Result of one multi.
pub(super) enum Written {
    Yes(Vec<TopicPartition>),
    /// The answer was lost, and the states have other versions now.
    Perhaps(Vec<TopicPartition>),
    No(ErrorCode),
}

fn partition_and_leader(write: &Write) -> Option<(TopicPartition, BrokerId)> {
    match write {
        Write::SetState(tp, state, _) => Some((tp.clone(), state.leader)),
        _ => None,
    }
}

/// Writes states in one multi with their notification. Leaders that are `live` have to be registered still.
pub(super) async fn write_states(
    client: &ZkClient,
    writes: &[Write],
    live: &BTreeSet<BrokerId>,
) -> Result<Written, Error> {
    let (partitions, leaders): (Vec<_>, BTreeSet<_>) =
        writes.iter().filter_map(partition_and_leader).unzip();
    // Java's controller elects no successor for a leader that is named after its death.
    let is_registered = |id: BrokerId| Op::Check { path: paths::broker_id(id.get()), version: -1 };
    let mut ops: Vec<Op> = leaders.intersection(live).copied().map(is_registered).collect();
    ops.extend(writes.iter().flat_map(ops_of));
    let note = json::encode_partitions(partitions.iter().map(|tp| (&*tp.topic, tp.partition)));
    ops.push(notification(paths::ISR_CHANGES, "isr_change_", note));
    let mut may_be_written = false;
    loop {
        match client.multi(&ops).await {
            Ok(_) => return Ok(Written::Yes(partitions)),
            Err(Error::Multi { code, .. }) if !may_be_written => return Ok(Written::No(code)),
            Err(Error::Multi { .. }) => return Ok(Written::Perhaps(partitions)),
            Err(error) if error.is_connection_loss() => may_be_written = true,
            Err(error) => return Err(error),
        }
        pause(POLL_INTERVAL).await;
    }
}

/// Writes any number of states, so that one that is refused holds up no other. Returns those that were refused, with the reason.
pub(super) async fn write_each_state(
    client: &ZkClient,
    writes: Vec<Write>,
    live: &BTreeSet<BrokerId>,
) -> Result<BTreeMap<TopicPartition, ErrorCode>, Error> {
    let batches = split_into_batches(writes);
    let results =
        try_join_bounded(batches.iter().map(|batch| write_states(client, batch, live)).collect())
            .await?;
    let refused =
        batches.iter().zip(results).filter(|(_, result)| matches!(result, Written::No(_)));
    let singles: Vec<&[Write]> = refused.flat_map(|(batch, _)| batch.chunks(1)).collect();
    let results =
        try_join_bounded(singles.iter().map(|one| write_states(client, one, live)).collect())
            .await?;
    let failures = singles.into_iter().zip(results).filter_map(|(one, result)| match result {
        Written::No(code) => Some((partition_and_leader(one.first()?)?.0, code)),
        Written::Yes(_) | Written::Perhaps(_) => None,
    });
    Ok(failures.collect())
}

/// Has the controller send LeaderAndIsr to the replicas of these partitions. Java's only updates its cache for a changed
/// state. It sends that cache to each broker that an event of log directories names.
pub(super) async fn request_assignments(
    client: &ZkClient,
    changed: &[TopicPartition],
) -> Result<(), Error> {
    let mut unread = children(client, paths::ISR_CHANGES, false).await?;
    while !unread.is_empty() {
        // The next controller reads all states, and sends them.
        if retry(|| client.exists(paths::CONTROLLER, false)).await?.is_none() {
            return Ok(());
        }
        pause(POLL_INTERVAL).await;
        let left = children(client, paths::ISR_CHANGES, false).await?;
        unread.retain(|name| left.contains(name));
    }
    let mut partitions: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for tp in changed {
        partitions.entry(&tp.topic).or_default().push(tp.partition);
    }
    let topics = partitions.keys().map(|topic| paths::topic(topic));
    let topics = get_all(client, topics.collect(), false).await?;
    let mut brokers = BTreeSet::new();
    for (indexes, node) in partitions.values().zip(topics) {
        let Some(Ok(topic)) = node.map(|(data, _)| json::TopicAssignment::decode(&data)) else {
            continue;
        };
        let assigned = indexes.iter().filter_map(|at| topic.partitions.get(at));
        brokers.extend(assigned.flat_map(|one| one.replicas.iter().copied()));
    }
    let events = brokers.into_iter().map(|broker| {
        let event = json::encode_log_dir_event(broker);
        notification(paths::LOG_DIR_EVENTS, "log_dir_event_", event)
    });
    let events: Vec<Op> = events.collect();
    // one more than is needed does no harm
    retry(|| client.multi(&events)).await.map(drop)
}

fn notification(parent: &str, prefix: &str, data: Vec<u8>) -> Op {
    Op::Create {
        path: format!("{parent}/{prefix}"),
        data: Some(data.into()),
        acl: vec![OwnedAcl::OPEN],
        mode: CreateMode::PersistentSequential,
        ttl: -1,
    }
}
