//! Offsets of partitions and of groups: log start and end, by time, committed, commit. Knows the
//! forms that the requests took over time, so that callers do not (Java: `KafkaAdminClient`,
//! `OffsetFetcher`, `ConsumerCoordinator`).

use std::collections::BTreeMap;
use std::time::Duration;

use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use proto::kafka::{ErrorCode, Str};

use super::cluster::{Cluster, Retry, Target};
use super::connection::{CallError, Connection};

/// A partition by its name.
pub type TopicPartition = (Str, i32);

/// Special timestamps of `ListOffsets` (Java: `ListOffsetsRequest`).
pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;

/// The partitions of each topic together, in the order of the map.
pub fn group_by_topic<T: Copy>(
    partitions: impl IntoIterator<Item = (TopicPartition, T)>,
) -> BTreeMap<Str, Vec<(i32, T)>> {
    let mut topics: BTreeMap<Str, Vec<(i32, T)>> = BTreeMap::new();
    for ((topic, partition), value) in partitions {
        topics.entry(topic).or_default().push((partition, value));
    }
    topics
}

/// Partitions with what is asked of each.
type Asked<T> = Vec<(TopicPartition, T)>;

/// Partitions by the brokers that lead them, and why others have no leader.
async fn group_by_leader<T: Copy>(
    cluster: &Cluster,
    partitions: &BTreeMap<TopicPartition, T>,
) -> Result<(BTreeMap<i32, Asked<T>>, Asked<ErrorCode>), CallError> {
    let mut names: Vec<&str> = partitions.keys().map(|(topic, _)| topic.as_str()).collect();
    names.dedup();
    let metadata = cluster.fetch_metadata(Some(&names)).await?;
    let mut led: BTreeMap<i32, Asked<T>> = BTreeMap::new();
    let mut without = Vec::new();
    for (partition, asked) in partitions {
        let topic = metadata.topics.iter().find(|t| t.name.as_ref() == Some(&partition.0));
        let known =
            topic.and_then(|t| t.partitions.iter().find(|p| p.partition_index == partition.1));
        match known.map(|p| p.leader_id) {
            Some(leader) if leader >= 0 => {
                let of_leader = led.entry(leader).or_default();
                of_leader.push((partition.clone(), *asked));
            }
            Some(_) => without.push((partition.clone(), ErrorCode::LEADER_NOT_AVAILABLE)),
            None => {
                let error = topic.map(|t| t.error_code).filter(|e| e.is_some());
                let error = error.unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
                without.push((partition.clone(), error));
            }
        }
    }
    Ok((led, without))
}

/// Answers by partition.
pub type ByPartition = BTreeMap<TopicPartition, Result<i64, ErrorCode>>;

/// Asks each leader once. Returns the answers, and the reason why a leader has given none.
async fn ask_leaders(
    cluster: &Cluster,
    asked: &BTreeMap<TopicPartition, i64>,
    ask: &impl AsyncFn(&Connection, Asked<i64>) -> Result<ByPartition, CallError>,
) -> Result<(ByPartition, Option<CallError>), CallError> {
    let (led, without) = group_by_leader(cluster, asked).await?;
    let mut found: ByPartition =
        without.into_iter().map(|(name, error)| (name, Err(error))).collect();
    let mut unreachable = None;
    for (leader, asked) in led {
        let answer = async { ask(&cluster.connect(Target::Broker(leader)).await?, asked).await };
        match answer.await {
            Ok(answer) => found.extend(answer),
            Err(error) => unreachable = Some(error),
        }
    }
    Ok((found, unreachable))
}

/// Asks the leaders, and again for the partitions whose leader is lost, moves or is being elected.
async fn follow_leaders(
    cluster: &Cluster,
    mut asked: BTreeMap<TopicPartition, i64>,
    ask: impl AsyncFn(&Connection, Asked<i64>) -> Result<ByPartition, CallError>,
) -> Result<ByPartition, CallError> {
    /// A partition that has no leader for this time is reported with its error.
    const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

    let mut found = ByPartition::new();
    let mut retry = Retry::new(cluster);
    loop {
        let (answers, unreachable) = ask_leaders(cluster, &asked, &ask).await?;

        // A repeated deletion up to the log's end would delete newer records, so no partition with a result is asked again.
        asked.retain(|name, _| match answers.get(name) {
            Some(Ok(_) | Err(ErrorCode::REQUEST_TIMED_OUT)) => false,
            Some(Err(code)) => retry.allows(*code) && retry.waited() < LEADER_TIMEOUT,
            None => unreachable.is_some(),
        });
        found.extend(answers);

        match unreachable {
            Some(error) => retry.after_error(error).await?,
            None if asked.is_empty() => return Ok(found),
            None => retry.pause().await,
        }
    }
}

/// Returns the offset of each partition at its time; -1 where no record is that young.
pub async fn list_offsets(
    cluster: &Cluster,
    times: BTreeMap<TopicPartition, i64>,
) -> Result<ByPartition, CallError> {
    follow_leaders(cluster, times, async |leader, asked| ask_for_offsets(leader, asked, 0).await)
        .await
}

/// Returns the offsets of the leaders that answer at the first attempt.
pub async fn list_reachable_offsets(
    cluster: &Cluster,
    times: &BTreeMap<TopicPartition, i64>,
) -> Result<ByPartition, CallError> {
    let ask = async |leader: &Connection, asked| ask_for_offsets(leader, asked, 0).await;
    Ok(ask_leaders(cluster, times, &ask).await?.0)
}

/// Has each partition's leader delete the records before an offset; -1: all that are committed. Gives where the logs
/// begin then.
pub async fn delete_records(
    cluster: &Cluster,
    offsets: BTreeMap<TopicPartition, i64>,
    timeout: Duration,
) -> Result<ByPartition, CallError> {
    let ask = async |leader: &Connection, asked: Asked<i64>| {
        let topics = group_by_topic(asked).into_iter().map(|(name, partitions)| {
            let partition = |(partition_index, offset)| DeleteRecordsPartition {
                partition_index,
                offset,
                ..DeleteRecordsPartition::default()
            };
            DeleteRecordsTopic {
                name,
                partitions: partitions.into_iter().map(partition).collect(),
                ..DeleteRecordsTopic::default()
            }
        });

        let request = DeleteRecordsRequest {
            topics: topics.collect(),
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            ..DeleteRecordsRequest::default()
        };
        let mut found = ByPartition::new();
        for topic in leader.call(&request).await?.topics {
            for partition in topic.partitions {
                let name = (topic.name.clone(), partition.partition_index);
                let begin = match partition.error_code {
                    ErrorCode::NONE => Ok(partition.low_watermark),
                    error => Err(error),
                };
                found.insert(name, begin);
            }
        }
        Ok(found)
    };
    follow_leaders(cluster, offsets, ask).await
}

pub(super) async fn ask_for_offsets(
    connection: &Connection,
    asked: Asked<i64>,
    isolation_level: i8,
) -> Result<ByPartition, CallError> {
    let version = connection.version_of::<ListOffsetsRequest>()?;
    let topics = group_by_topic(asked).into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name,
        partitions: partitions
            .into_iter()
            .map(|(partition_index, timestamp)| ListOffsetsPartition {
                partition_index,
                timestamp,
                ..ListOffsetsPartition::default()
            })
            .collect(),
        ..ListOffsetsTopic::default()
    });

    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: if version >= 2 { isolation_level } else { 0 },
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let response = connection.call_with_version(version, &request).await?;

    let offset = |p: &ListOffsetsPartitionResponse| match p.error_code {
        ErrorCode::NONE if version == 0 => Ok(p.old_style_offsets.first().copied().unwrap_or(-1)),
        ErrorCode::NONE => Ok(p.offset),
        error => Err(error),
    };
    let mut found = ByPartition::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let name = (topic.name.clone(), partition.partition_index);
            found.insert(name, offset(partition));
        }
    }
    Ok(found)
}

/// An offset as a group commits it.
#[derive(Debug, Clone, Copy)]
pub struct GroupOffset {
    pub offset: i64,
    /// of the batch before it; -1 if that is unknown
    pub leader_epoch: i32,
}

/// Later versions of OffsetCommit and OffsetFetch name topics by their ids.
const LAST_VERSION_WITH_NAMES: i16 = 9;

/// Offsets that the group has committed, of these partitions or of all. Only the list of all has negative
/// offsets. `require_stable`: an error while a transaction may still change one.
pub(super) async fn fetch_committed(
    cluster: &Cluster,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
) -> Result<Result<BTreeMap<TopicPartition, GroupOffset>, ErrorCode>, CallError> {
    let ask = |coordinator| ask_for_committed(coordinator, group, partitions, require_stable);
    cluster.repeat(Target::Group(group), ask, |answer| answer.as_ref().err().copied()).await
}

/// Asks a coordinator once.
pub async fn ask_for_committed(
    coordinator: Connection,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
) -> Result<Result<BTreeMap<TopicPartition, GroupOffset>, ErrorCode>, CallError> {
    let version = coordinator.version_of::<OffsetFetchRequest>()?.min(LAST_VERSION_WITH_NAMES);
    let topics = partitions.map(|p| group_by_topic(p.iter().map(|p| (p.clone(), ()))));
    let indexes = |p: &Vec<(i32, ())>| p.iter().map(|(index, ())| *index).collect();
    let mut request = OffsetFetchRequest {
        require_stable: require_stable && version >= 7,
        ..OffsetFetchRequest::default()
    };

    if version >= 8 {
        let topic = |(name, p): (&Str, &Vec<(i32, ())>)| OffsetFetchRequestTopics {
            name: name.clone(),
            partition_indexes: indexes(p),
            ..OffsetFetchRequestTopics::default()
        };
        request.groups = vec![OffsetFetchRequestGroup {
            group_id: group.into(),
            topics: topics.as_ref().map(|t| t.iter().map(topic).collect()),
            ..OffsetFetchRequestGroup::default()
        }];
    } else {
        let topic = |(name, p): (&Str, &Vec<(i32, ())>)| OffsetFetchRequestTopic {
            name: name.clone(),
            partition_indexes: indexes(p),
            ..OffsetFetchRequestTopic::default()
        };
        request.group_id = group.into();
        request.topics = topics.as_ref().map(|t| t.iter().map(topic).collect());
    }

    let response = coordinator.call_with_version(version, &request).await?;
    let mut error = response.error_code;
    let mut rows = Vec::new();
    for topic in &response.topics {
        rows.extend(topic.partitions.iter().map(|p| {
            let name = (topic.name.clone(), p.partition_index);
            (name, p.committed_offset, p.committed_leader_epoch, p.error_code)
        }));
    }

    for group in &response.groups {
        error = group.error_code;
        for topic in &group.topics {
            rows.extend(topic.partitions.iter().map(|p| {
                let name = (topic.name.clone(), p.partition_index);
                (name, p.committed_offset, p.committed_leader_epoch, p.error_code)
            }));
        }
    }

    if error.is_some() {
        return Ok(Err(error));
    }

    let mut offsets = BTreeMap::new();
    for (partition, offset, leader_epoch, error) in rows {
        match error {
            ErrorCode::NONE if offset >= 0 || partitions.is_none() => {
                offsets.insert(partition, GroupOffset { offset, leader_epoch });
            }
            ErrorCode::NONE | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {}
            error => return Ok(Err(error)),
        }
    }
    Ok(Ok(offsets))
}

/// Sends the commits of a group: a member of a generation, or a tool outside of any.
#[derive(Debug, Clone)]
pub struct Committer {
    pub group: Str,
    pub member_id: Str,
    pub instance_id: Option<Str>,
    pub generation: i32,
}

impl Committer {
    pub fn non_member(group: &str) -> Self {
        Self { group: group.into(), member_id: Str::EMPTY, instance_id: None, generation: -1 }
    }
}

/// Commits. Returns the first partition that was refused.
pub(super) async fn commit(
    cluster: &Cluster,
    who: &Committer,
    offsets: &BTreeMap<TopicPartition, GroupOffset>,
) -> Result<Option<(TopicPartition, ErrorCode)>, CallError> {
    // The offsets of a deleted topic are not worth a wait.
    let cluster = cluster.clone().with_topic_creation(false);
    let send = |coordinator| send_commit(coordinator, who, offsets);
    cluster.repeat(Target::Group(&who.group), send, |refused| Some(refused.as_ref()?.1)).await
}

async fn send_commit(
    coordinator: Connection,
    who: &Committer,
    offsets: &BTreeMap<TopicPartition, GroupOffset>,
) -> Result<Option<(TopicPartition, ErrorCode)>, CallError> {
    let topics = group_by_topic(offsets.iter().map(|(p, o)| (p.clone(), *o)));
    let request = OffsetCommitRequest {
        group_id: who.group.clone(),
        generation_id_or_member_epoch: who.generation,
        member_id: who.member_id.clone(),
        group_instance_id: who.instance_id.clone(),
        topics: topics
            .into_iter()
            .map(|(name, partitions)| OffsetCommitRequestTopic {
                name,
                partitions: partitions
                    .into_iter()
                    .map(|(partition_index, committed)| OffsetCommitRequestPartition {
                        partition_index,
                        committed_offset: committed.offset,
                        committed_leader_epoch: committed.leader_epoch,
                        committed_metadata: Some(Str::EMPTY),
                        ..OffsetCommitRequestPartition::default()
                    })
                    .collect(),
                ..OffsetCommitRequestTopic::default()
            })
            .collect(),
        ..OffsetCommitRequest::default()
    };

    let version = coordinator.version_of::<OffsetCommitRequest>()?.min(LAST_VERSION_WITH_NAMES);
    let response = coordinator.call_with_version(version, &request).await?;
    Ok(response.topics.into_iter().find_map(|topic| {
        let refused = topic.partitions.iter().find(|one| one.error_code.is_some())?;
        Some(((topic.name, refused.partition_index), refused.error_code))
    }))
}
