//! Reads the ends of partitions between two commits, so that a run has each transaction whole or not at all.
//!
//! A restore drops the records of a transaction whose marker is beyond a partition's end. A coordinator writes the markers of a
//! commit only in the state `PrepareCommit`, and leaves it when all of them are below the high watermarks. So the ends split no
//! transaction if no coordinator is writing such markers, and one of these holds:
//!
//! - The coordinators report the same transactions before and after the ends are read.
//! - The ends are the same before and after the coordinators are asked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::names::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use proto::kafka::messages::describe_transactions::{
    DescribeTransactionsRequest, TransactionState,
};
use proto::kafka::messages::list_transactions::ListTransactionsRequest;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::{LATEST, TopicPartition};
use proto_client::kafka_client::{CallError, Connection};
use proto_runtime::join_bounded::try_join_bounded;

use super::brokers::Brokers;
use super::error::BackupError;
use super::ranges::{self, MAX_PARTITIONS_PER_REQUEST};
use crate::shared::listing::count_leaderless;

/// Time after which a run gives up, and uses the ends that it has.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// Pause while a commit is being written.
const SHORT_PAUSE: Duration = Duration::from_millis(1);
/// Pause after a broker has failed to answer.
const LONG_PAUSE: Duration = Duration::from_millis(200);

pub(super) type Ends = BTreeMap<TopicPartition, i64>;

/// A broker, with the partitions that it leads and the transactional ids that it coordinates.
struct Node {
    connection: Connection,
    led: Vec<TopicPartition>,
    ids: BTreeSet<Str>,
}

/// Returns ends of `partitions` that split no transaction, or `None` if that cannot be proven in time.
pub(super) async fn find(
    brokers: &mut Brokers,
    partitions: &BTreeSet<TopicPartition>,
) -> Option<Ends> {
    let search = async {
        loop {
            match search(brokers, partitions).await {
                Ok(ends) => return Some(ends),
                Err(BackupError::Call(CallError::Unsupported { .. })) => return None,
                Err(_) => tokio::time::sleep(LONG_PAUSE).await,
            }
        }
    };
    tokio::time::timeout(TIME_LIMIT, search).await.ok().flatten()
}

async fn search(
    brokers: &mut Brokers,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Ends, BackupError> {
    let mut nodes = connect_all(brokers, partitions).await?;
    update_ids(&mut nodes).await?;

    let mut before = describe(&nodes).await?;
    let mut former_ends = None;
    loop {
        let is_quiet = !before.iter().any(|one| is_committing(one, partitions));
        if !is_quiet {
            tokio::time::sleep(SHORT_PAUSE).await;
            before = describe(&nodes).await?;
            continue;
        }

        let ends = read_ends(&nodes).await?;
        let after = describe(&nodes).await?;
        let is_unchanged = before.iter().map(identify).eq(after.iter().map(identify));
        let is_proven = is_unchanged || former_ends.as_ref() == Some(&ends);
        if !is_proven {
            before = after;
            former_ends = Some(ends);
        } else if update_ids(&mut nodes).await? {
            // A new producer may have committed unseen.
            before = describe(&nodes).await?;
            former_ends = None;
        } else {
            return Ok(ends);
        }
    }
}

/// Returns the fields that tell a transaction and its state from any later one of the same id.
fn identify(state: &TransactionState) -> (&Str, &Str, i64, i16, i64) {
    (
        &state.transactional_id,
        &state.transaction_state,
        state.producer_id,
        state.producer_epoch,
        state.transaction_start_time_ms,
    )
}

/// Whether some of `partitions` may still wait for the marker of a commit.
fn is_committing(state: &TransactionState, partitions: &BTreeSet<TopicPartition>) -> bool {
    let mut named = state
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.clone(), *index)));
    state.transaction_state == "PrepareCommit" && named.any(|name| partitions.contains(&name))
}

/// Fails unless each of `partitions`, and each transaction, has a broker.
async fn connect_all(
    brokers: &mut Brokers,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Vec<Node>, BackupError> {
    let metadata = brokers.fetch_metadata(None).await?;
    let mut led: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for topic in &metadata.topics {
        for partition in &topic.partitions {
            let name = (topic.name.clone().unwrap_or_default(), partition.partition_index);
            if partitions.contains(&name) {
                led.entry(partition.leader_id).or_default().push(name);
            }
        }
    }

    let mut nodes = Vec::new();
    for broker in &metadata.brokers {
        let connection = brokers.connect(broker.node_id).await?;
        let led = led.remove(&broker.node_id).unwrap_or_default();
        nodes.push(Node { connection, led, ids: BTreeSet::new() });
    }
    if !led.is_empty() || count_leaderless(&metadata, TRANSACTIONS_TOPIC) > 0 {
        return Err(ErrorCode::LEADER_NOT_AVAILABLE.into());
    }
    Ok(nodes)
}

/// Lists the transactional ids of each broker. Returns whether they have changed.
async fn update_ids(nodes: &mut [Node]) -> Result<bool, BackupError> {
    let mut has_changed = false;
    for node in nodes {
        let answer = node.connection.call(&ListTransactionsRequest::default()).await?;
        answer.error_code.check(None).map_err(BackupError::Refused)?;
        let ids = answer.transaction_states.into_iter().map(|one| one.transactional_id).collect();
        has_changed |= node.ids != ids;
        node.ids = ids;
    }
    Ok(has_changed)
}

async fn describe(nodes: &[Node]) -> Result<Vec<TransactionState>, BackupError> {
    let ask = async |node: &Node| {
        let transactional_ids = node.ids.iter().cloned().collect();
        let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
        node.connection.call(&request).await
    };
    let coordinators = nodes.iter().filter(|node| !node.ids.is_empty());
    let answers = try_join_bounded(coordinators.map(ask).collect()).await?;

    let states = Vec::from_iter(answers.into_iter().flat_map(|one| one.transaction_states));
    for state in &states {
        state.error_code.check(None).map_err(BackupError::Refused)?;
    }
    Ok(states)
}

/// Reads the ends of the groups' commits first, so that no group is ahead of its topic.
async fn read_ends(nodes: &[Node]) -> Result<Ends, BackupError> {
    let mut ends = Ends::new();
    for is_of_groups in [true, false] {
        let work = nodes.iter().map(|node| read_some_ends(node, is_of_groups));
        ends.extend(try_join_bounded(work.collect()).await?.into_iter().flatten());
    }
    Ok(ends)
}

async fn read_some_ends(node: &Node, is_of_groups: bool) -> Result<Ends, BackupError> {
    let wanted = node.led.iter().filter(|(topic, _)| (*topic == OFFSETS_TOPIC) == is_of_groups);
    let wanted = Vec::from_iter(wanted.cloned());

    let mut ends = Ends::new();
    for chunk in wanted.chunks(MAX_PARTITIONS_PER_REQUEST) {
        ends.extend(ranges::ask_offsets(&node.connection, chunk, LATEST).await?);
    }
    if ends.len() < wanted.len() {
        return Err(ErrorCode::LEADER_NOT_AVAILABLE.into());
    }
    Ok(ends)
}
