//! Writes of partition states by a broker that is not the controller. Each is conditional on the state's version, and has a
//! notification in the same multi, so every controller since Kafka 1.0 reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::ids::{BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, get_all, retry};
use broker_common::zk::{json, paths};
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::process::pause::pause;

use crate::controller::LeaderAndIsr;
use crate::controller::Write;
use crate::controller::multi_ops::{ops_of, split_into_batches};

/// Between two checks whether the controller has read the notifications.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Writes any number of states, so that one that is refused holds up no other. Returns those that were refused, with the reason.
/// The others are written, or may be, if an answer was lost. Leaders that are `live` have to be registered still.
pub(super) async fn write_each_state(
    client: &ZkClient,
    writes: Vec<Write>,
    live: &BTreeSet<BrokerId>,
) -> Result<BTreeMap<TopicPartition, ErrorCode>, Error> {
    let batches = split_into_batches(writes).into_iter();
    let batches = batches.map(|batch| write_batch(client, batch, live));
    let refused = try_join_bounded(batches.collect()).await?;
    Ok(refused.into_iter().flatten().collect())
}

/// Writes the states of one multi, and repeats it without those that ZooKeeper refuses. So a batch leaves one notification.
async fn write_batch(
    client: &ZkClient,
    mut batch: Vec<Write>,
    live: &BTreeSet<BrokerId>,
) -> Result<BTreeMap<TopicPartition, ErrorCode>, Error> {
    let mut refused = BTreeMap::new();
    while !batch.is_empty() {
        let Some((code, mut culprits)) = try_write(client, &batch, live).await? else {
            break;
        };

        // A multi names only its first conflict. After a power cut, all replicas write the same states at once.
        if code == ErrorCode::BadVersion {
            culprits.extend(find_outdated(client, &batch).await?);
        }

        refused.extend(culprits.into_iter().map(|tp| (tp, code)));
        batch.retain(|write| matches!(write, Write::SetState(tp, ..) if !refused.contains_key(tp)));
    }
    Ok(refused)
}

fn states_of(
    batch: &[Write],
) -> impl Iterator<Item = (&TopicPartition, &LeaderAndIsr, PartitionEpoch)> {
    batch.iter().filter_map(|write| match write {
        Write::SetState(tp, state, version) => Some((tp, state, *version)),
        _ => None,
    })
}

/// Writes states in one multi with their notification. If ZooKeeper refuses it, returns the reason and the partitions that it
/// applies to.
async fn try_write(
    client: &ZkClient,
    batch: &[Write],
    live: &BTreeSet<BrokerId>,
) -> Result<Option<(ErrorCode, Vec<TopicPartition>)>, Error> {
    // Java's controller elects no successor for a leader that is named after its death.
    let leaders: BTreeSet<BrokerId> = states_of(batch).map(|(_, state, _)| state.leader).collect();
    let checked: Vec<BrokerId> = leaders.intersection(live).copied().collect();
    let is_registered = |id: &BrokerId| Op::Check { path: paths::broker_id(id.get()), version: -1 };
    let mut ops: Vec<Op> = checked.iter().map(is_registered).collect();

    ops.extend(batch.iter().flat_map(ops_of));
    let note = json::encode_partitions(states_of(batch).map(|(tp, ..)| (&*tp.topic, tp.partition)));
    ops.push(notification(paths::ISR_CHANGES, "isr_change_", note));

    let mut may_be_written = false;
    loop {
        match client.multi(&ops).await {
            Ok(_) => return Ok(None),
            // The states may have other versions because of the first attempt.
            Err(Error::Multi { .. }) if may_be_written => return Ok(None),
            Err(Error::Multi { code, index }) => {
                return Ok(Some((code, find_culprits(batch, &checked, index))));
            }
            Err(error) if error.is_connection_loss() => may_be_written = true,
            Err(error) => return Err(error),
        }
        pause(POLL_INTERVAL).await;
    }
}

/// Returns the partitions that depend on operation `index` of a multi. The multi has a check for each of the `checked`
/// leaders, then the states, and then the notification.
fn find_culprits(batch: &[Write], checked: &[BrokerId], index: usize) -> Vec<TopicPartition> {
    if let Some(leader) = checked.get(index) {
        let led = states_of(batch).filter(|(_, state, _)| state.leader == *leader);
        return led.map(|(tp, ..)| tp.clone()).collect();
    }

    match states_of(batch).nth(index - checked.len()) {
        Some((tp, ..)) => vec![tp.clone()],
        None => states_of(batch).map(|(tp, ..)| tp.clone()).collect(),
    }
}

/// Returns the partitions whose states no longer have the version that their writes expect.
async fn find_outdated(client: &ZkClient, batch: &[Write]) -> Result<Vec<TopicPartition>, Error> {
    let paths = states_of(batch).map(|(tp, ..)| paths::partition_state(&tp.topic, tp.partition));
    let nodes = get_all(client, paths.collect(), false).await?;

    let mut outdated = Vec::new();
    for ((tp, _, expected), node) in states_of(batch).zip(nodes) {
        if node.is_some_and(|(_, stat)| stat.version != expected.get()) {
            outdated.push(tp.clone());
        }
    }
    Ok(outdated)
}

/// Asks the controller to send LeaderAndIsr to the replicas of these partitions. Java's only updates its cache for a changed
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
        let left = BTreeSet::from_iter(children(client, paths::ISR_CHANGES, false).await?);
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
        let event = json::encode_roles_event(broker);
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

#[cfg(test)]
mod tests {
    use broker_common::ids::{ControllerEpoch, LeaderEpoch};

    use super::*;

    fn set_leader(partition: i32, leader: i32) -> Write {
        let state = LeaderAndIsr {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(2),
            isr: vec![BrokerId(leader)],
            controller_epoch: ControllerEpoch(3),
            recovery: 0,
            before: None,
            eligible: None,
            reports: Default::default(),
        };
        Write::SetState(TopicPartition::new("t", partition), state, PartitionEpoch(4))
    }

    #[test]
    fn refused_operation_names_the_partitions_that_depend_on_it() {
        let batch = [set_leader(0, 7), set_leader(1, -1), set_leader(2, 7), set_leader(3, 8)];
        let checked = BrokerId::list(&[7, 8]);
        let culprits = |index| -> Vec<i32> {
            find_culprits(&batch, &checked, index).iter().map(|tp| tp.partition).collect()
        };

        assert_eq!(culprits(0), [0, 2]);
        assert_eq!(culprits(1), [3]);
        assert_eq!(culprits(2), [0]);
        assert_eq!(culprits(5), [3]);
        assert_eq!(culprits(6), [0, 1, 2, 3]);
    }
}
