//! Notes what a deletion takes from ZooKeeper and from the groups, and puts it back for `kafka-recover`.
//!
//! A topic returns with all partitions held, so no client can write to it or find it empty before its logs are in place.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::leader_choice::NO_LEADER;
use broker_cluster::controller::multi_ops::ops_of;
use broker_cluster::controller::znodes::read_states;
use broker_cluster::controller::{LeaderAndIsr, Write};
use broker_cluster::group::effect::Reply;
use broker_cluster::replication::fence::{StopOrder, is_for_former_run};
use broker_cluster::replication::recover_orders::FolderError;
use broker_cluster::replication::strays::KeptIds;
use broker_cluster::replication::topic_ids::new_topic_id;
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::names::{TopicPartition, is_internal};
use broker_common::recover_orders::deleted_topics::{
    DeletionNote, FormerOffset, FormerPartition, GroupOffsets, KeptTopic, NameState, Outages,
    TxnOutcomes, successor_id,
};
use broker_common::zk::access::{ZkError, create_op, get, retry};
use broker_common::zk::json::{Assignment, TopicAssignment};
use broker_common::zk::log_reports::LogReports;
use broker_common::zk::{paths, settings};
use broker_storage::log::{Log, LogError};
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::messages::stop_replica::{StopReplicaRequest, StopReplicaResponse};
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{ErrorCode, Uuid};
use proto::records::{EndTxnMarker, Origin, control_batch};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::pause::pause;
use tracing::warn;

use super::Recovery;

const LEADER_DURING_DELETE: i32 = -2;
const OUTAGE_POLL_INTERVAL: Duration = Duration::from_secs(2);
const SESSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The settings of a topic whose own ones could not be read. They delete no record.
const SAFE_SETTINGS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

#[derive(Debug, thiserror::Error)]
pub(super) enum ReturnError {
    #[error("the deleted topic is no longer kept")]
    NotKept,
    #[error("another topic has its name")]
    NameTaken,
    #[error("the offsets of group {0} cannot be stored: {1:?}")]
    Offsets(String, ErrorCode),
    #[error(
        "a transaction was open at the deletion, and its outcome is unknown. If all brokers run, add --partial to abort its \
         records in this topic"
    )]
    UnknownOutcome,
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    ZooKeeper(#[from] ZkError),
}

/// The offsets that this broker's groups have in the topics that a request deletes.
pub(crate) struct DeletedOffsets {
    topics: Vec<(String, Uuid, GroupOffsets)>,
    coordinators: BTreeSet<i32>,
    has_all_groups: bool,
}

impl DeletedOffsets {
    /// Copies the offsets, before the broker adopts the request.
    pub(crate) fn collect(recovery: &Recovery, request: &UpdateMetadataRequest) -> Option<Self> {
        if recovery.settings.config().deleted_topic_ms() == 0 {
            return None;
        }

        let image = recovery.cluster.metadata.load_full();
        let ungrouped = request.ungrouped_partition_states.iter().map(|one| (&one.topic_name, one));
        let grouped = request.topic_states.iter();
        let grouped =
            grouped.filter_map(|one| Some((&one.topic_name, one.partition_states.first()?)));
        let mut topics = BTreeMap::new();
        for (name, state) in ungrouped.chain(grouped) {
            if state.leader == LEADER_DURING_DELETE
                && image.topic(name).is_some()
                && !is_internal(name)
            {
                topics.insert(name.to_string(), GroupOffsets::new());
            }
        }
        if topics.is_empty() {
            return None;
        }

        let groups = recovery.coordinators.groups.get()?;
        let has_loaded = groups.with_machine(|groups, _| groups.collect_offsets(&mut topics));
        let partitions =
            image.topic(OFFSETS_TOPIC).into_iter().flat_map(|one| one.partitions.values());
        let (coordinators, absent): (BTreeSet<i32>, BTreeSet<i32>) =
            partitions.map(|one| one.leader).partition(|id| *id >= 0);
        let has_all_groups = has_loaded && absent.is_empty();
        let topics = topics.into_iter().map(|(name, groups)| {
            let id = image.topic_id(&name);
            (name, id, groups)
        });
        Some(Self { topics: topics.collect(), coordinators, has_all_groups })
    }

    pub(crate) async fn store(self, recovery: &Recovery) {
        let Self { topics, coordinators, has_all_groups } = self;
        for (topic, id, groups) in topics {
            let has_random_id = id.is_zero();
            let id = if has_random_id { new_topic_id() } else { id };
            let coordinators = coordinators.clone();
            let change = move |note: &mut DeletionNote| {
                note.groups.extend(groups.clone());
                note.coordinators.clone_from(&coordinators);
                note.has_all_groups = has_all_groups;
                note.has_random_id = has_random_id;
            };
            recovery.replicas.note_deletion(&topic, id, change).await;
        }
    }
}

/// Serves a StopReplica, and keeps the logs of deleted topics if the broker is configured to.
pub(crate) async fn stop_replicas(
    recovery: &Recovery,
    request: &StopReplicaRequest,
) -> StopReplicaResponse {
    let mut kept = KeptIds::new();
    if recovery.settings.config().deleted_topic_ms() > 0 {
        let mut orders = StopOrder::from_request(request);
        orders.retain(|one| one.delete && one.leader_epoch.known().is_none());
        orders.retain(|one| {
            one.partition.is_valid_folder_name() && !is_internal(&one.partition.topic)
        });
        let topics: BTreeSet<Arc<str>> =
            orders.into_iter().map(|one| one.partition.topic).collect();
        for topic in topics {
            if let Some(id) = note_topic(recovery, &topic).await {
                kept.insert(topic, id);
            }
        }
    }

    // This broker may have registered again during the wait, and a new topic may have the name by now.
    if is_for_former_run(BrokerEpoch(request.broker_epoch), recovery.cluster.epoch()) {
        return StopReplicaResponse {
            error_code: ErrorCode::STALE_BROKER_EPOCH,
            ..Default::default()
        };
    }
    recovery.replicas.stop_replicas(request, &kept).await
}

/// Notes the znodes of a topic, and returns its id. Without ZooKeeper it waits, as the end of the deletion has to.
async fn note_topic(recovery: &Recovery, topic: &str) -> Option<Uuid> {
    loop {
        match try_note_topic(recovery, topic).await {
            Ok(id) => return id,
            Err(error) if error.is_unreachable() => pause(SESSION_POLL_INTERVAL).await,
            Err(error) => {
                warn!("The deleted topic {topic} cannot be kept: {error}");
                return None;
            }
        }
    }
}

/// The controller removes the znodes only after each replica has answered, so they are still there.
async fn try_note_topic(recovery: &Recovery, topic: &str) -> Result<Option<Uuid>, ZkError> {
    // In the old versions of the request, a reassignment looks like a deletion.
    let client = recovery.cluster.zk.client()?;
    retry(|| client.sync(paths::TOPICS)).await?;
    if !recovery.cluster.zk.is_marked_for_deletion(topic).await? {
        return Ok(None);
    }
    let Some((data, stat)) = get(&client, &paths::topic(topic), false).await? else {
        return Ok(None);
    };

    // A topic of Kafka 2.7 has no id. All its replicas derive the same one.
    let znode = TopicAssignment::decode(&data)?;
    let derived = (u128::from(stat.ctime as u64) << 80) | (u128::from(stat.czxid as u64) << 8);
    let id = znode.id.unwrap_or(Uuid(derived.to_be_bytes()));

    let names = znode.partitions.keys().map(|index| (topic.to_owned(), *index)).collect();
    let mut isrs = BTreeMap::new();
    for (partition, state, _) in read_states(&client, names).await? {
        isrs.insert(partition.partition, Vec::from_iter(state.isr.iter().map(|id| id.get())));
    }
    let mut partitions = BTreeMap::new();
    for (index, Assignment { mut replicas, adding, .. }) in znode.partitions {
        let isr = isrs.remove(&index).unwrap_or_default();
        replicas.retain(|id| isr.contains(id) || !adding.contains(id));
        partitions.insert(index, FormerPartition { replicas, isr });
    }

    // A new controller repeats the request, when some of the znodes may be gone.
    let settings = settings::read(&client, &format!("topics/{topic}")).await?.ok();
    let change = move |note: &mut DeletionNote| {
        if note.partitions.is_empty() {
            note.partitions.clone_from(&partitions);
            note.settings.clone_from(&settings);
        }
    };
    recovery.replicas.note_deletion(topic, id, change).await;
    Ok(Some(id))
}

/// Keeps a copy from ageing while its topic cannot return.
pub async fn watch_outages(recovery: Arc<Recovery>) {
    while recovery.settings.config().deleted_topic_ms() > 0 {
        if recovery.replicas.keeps_deleted_topics().await {
            recovery.replicas.set_outages(read_outages(&recovery).await).await;
        }
        pause(OUTAGE_POLL_INTERVAL).await;
    }
}

async fn read_outages(recovery: &Recovery) -> Option<Outages> {
    if !recovery.cluster.zk.is_connected() {
        return None;
    }
    let client = recovery.cluster.zk.client().ok()?;
    let (deletions, _) = client.get_children(paths::DELETE_TOPICS, false).await.ok()?;

    let image = recovery.cluster.metadata.load_full();
    let registered = BTreeSet::from_iter(image.nodes.keys().copied());
    // Before the first metadata, all brokers would look retired.
    if registered.is_empty() {
        return None;
    }

    let partitions = image.topics.values().flat_map(|one| one.partitions.values());
    let owners = BTreeSet::from_iter(partitions.flat_map(|one| &one.replicas).copied());
    Some(Outages {
        deletions: deletions.into_iter().collect(),
        absent: &owners - &registered,
        registered,
    })
}

/// Lists the deleted topics for a report. Their settings stay on this broker.
pub(super) async fn list(recovery: &Recovery) -> Result<Vec<KeptTopic>, ReturnError> {
    let mut all = recovery.replicas.list_deleted_topics().await?;
    for kept in &mut all {
        let id = kept.id.parse().unwrap_or(Uuid::ZERO);
        kept.name_state = read_name_state(recovery, &kept.note.topic, id).await?;
        kept.note.settings.iter_mut().for_each(BTreeMap::clear);
    }
    Ok(all)
}

pub(super) async fn read_name_state(
    recovery: &Recovery,
    topic: &str,
    id: Uuid,
) -> Result<NameState, ZkError> {
    let client = recovery.cluster.zk.client()?;
    retry(|| client.sync(paths::TOPICS)).await?;
    if recovery.cluster.zk.is_marked_for_deletion(topic).await? {
        return Ok(NameState::BeingDeleted);
    }

    match recovery.cluster.zk.read_topic(topic).await {
        Ok(None) => Ok(NameState::Free),
        Ok(Some((znode, _))) if znode.id == Some(successor_id(id)) => Ok(NameState::Returned),
        Err(error) if error.is_unreachable() => Err(error),
        _ => Ok(NameState::Taken),
    }
}

/// Creates the znodes of a deleted topic in one step.
pub(super) async fn recreate(
    recovery: &Recovery,
    topic: &str,
    id: Uuid,
) -> Result<(), ReturnError> {
    match read_name_state(recovery, topic, id).await? {
        NameState::Free => {}
        NameState::Returned => return Ok(()),
        NameState::Taken | NameState::BeingDeleted => return Err(ReturnError::NameTaken),
    }
    let mut all = recovery.replicas.list_deleted_topics().await?;
    all.retain(|one| {
        one.id == id.to_string() && one.note.topic == topic && !one.note.partitions.is_empty()
    });
    let note = all.pop().ok_or(ReturnError::NotKept)?.note;

    let mut znode = TopicAssignment { id: Some(successor_id(id)), ..Default::default() };
    let mut below = vec![create_op(paths::partitions(topic), Vec::new())];
    for (index, FormerPartition { replicas, .. }) in note.partitions {
        below.extend(ops_of(&Write::CreateState(
            TopicPartition::new(topic, index),
            held_state(&replicas),
        )));
        znode.partitions.insert(index, Assignment { replicas, ..Default::default() });
    }

    let safe = || SAFE_SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    recovery
        .cluster
        .zk
        .create_topic_with(topic, &znode, &note.settings.unwrap_or_else(safe), &below)
        .await?;
    warn!("An operator has created the deleted topic {topic} again, to restore its records");
    Ok(())
}

fn held_state(replicas: &[i32]) -> LeaderAndIsr {
    let mut reports = LogReports::default();
    reports.extend_last_isr(&BrokerId::list(replicas));
    reports.is_held = true;
    LeaderAndIsr {
        leader: NO_LEADER,
        leader_epoch: LeaderEpoch(0),
        isr: Vec::new(),
        controller_epoch: ControllerEpoch(0),
        recovery: 0,
        before: None,
        eligible: None,
        reports,
    }
}

pub(super) async fn restore_offsets(
    recovery: &Recovery,
    topic: &str,
    id: Uuid,
    group: &str,
    offsets: &[FormerOffset],
) -> Result<(), ReturnError> {
    if !matches!(read_name_state(recovery, topic, id).await?, NameState::Free | NameState::Returned)
    {
        return Err(ReturnError::NameTaken);
    }

    let failure = |code| ReturnError::Offsets(group.to_owned(), code);
    let groups =
        recovery.coordinators.groups.get().ok_or_else(|| failure(ErrorCode::NOT_COORDINATOR))?;
    let reply = groups.submit_request(|groups, now, token| {
        groups.restore_offsets(now, token, group, topic, successor_id(id), offsets);
    });
    let Ok(Reply::Commit(codes)) = reply.await else {
        return Err(failure(ErrorCode::NOT_COORDINATOR));
    };
    codes.into_iter().find(|code| code.is_some()).map_or(Ok(()), |code| Err(failure(code)))
}

/// Writes the markers that the coordinators have dropped while the topic did not exist. Without them, no consumer with
/// `read_committed` would ever pass these transactions.
pub(super) async fn end_transactions(
    recovery: &Recovery,
    partition: TopicPartition,
    outcomes: Option<TxnOutcomes>,
) -> Result<(), ReturnError> {
    let name = partition.to_string();
    let outcomes = outcomes.unwrap_or_default();
    let ended = recovery.replicas.shards().run_on(partition, move |hosted| {
        let is_decided = hosted
            .log
            .active_producers()
            .all(|(id, one)| one.txn_first_offset.is_none() || outcomes.decides(id));
        if is_decided {
            append_markers(&name, &mut hosted.log, &outcomes)?;
        }
        Ok(is_decided)
    });

    let is_settled = ended.await.map_err(FolderError::from)?.map_err(FolderError::from)?;
    if is_settled { Ok(()) } else { Err(ReturnError::UnknownOutcome) }
}

fn append_markers(name: &str, log: &mut Log, outcomes: &TxnOutcomes) -> Result<(), LogError> {
    let mut batches = Vec::new();
    for (id, producer) in log.active_producers().filter(|(id, _)| !outcomes.ongoing.contains(id)) {
        let Some(offset) = producer.txn_first_offset else { continue };
        let commit = outcomes.committed.contains(&id);
        let marker = EndTxnMarker { commit, coordinator_epoch: producer.coordinator_epoch.max(0) };
        batches.push(control_batch(marker, now_ms(), id, producer.epoch)?);

        let verb = if commit { "commits" } else { "aborts" };
        warn!(
            "The broker {verb} the transaction of producer {id} from offset {offset} of {name}, which was open at the deletion"
        );
    }

    // With an epoch of their own, the markers cannot be mistaken for records that another replica has at their offsets.
    let epoch = log.latest_epoch().map_or(LeaderEpoch(0), LeaderEpoch::next);
    for batch in batches {
        log.append_as_leader(&batch.into(), Origin::Coordinator, epoch, now_ms(), &mut Vec::new())?;
    }
    Ok(())
}
