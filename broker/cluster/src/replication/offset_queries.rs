//! Requests of a follower to its leader other than fetches: where an epoch ends (OffsetForLeaderEpoch), where the log
//! starts and ends (ListOffsets). Many partitions in one request; each answer is what is to be done to the log. Mirrors
//! kafka.server.RemoteLeaderEndPoint.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::partition::follower::EpochEnd;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::{CallError, Connection};

use super::apply::Work;

/// ListOffsets: the end of the log, and its start.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    EndOfEpoch(LeaderEpoch),
    Bounds,
}

#[derive(Debug)]
pub(super) struct Asked {
    pub(super) partition: TopicPartition,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) question: Question,
}

type Answers = Vec<(TopicPartition, Result<Work, ErrorCode>)>;

/// The versions of the requests to one leader.
#[derive(Clone, Copy)]
pub(super) struct QueryVersions {
    /// `None` if the leader does not serve this request.
    pub(super) offset_for_leader_epoch: Option<i16>,
    pub(super) list_offsets: i16,
}

/// Sends the questions to the leader, and returns the truncation or the error of each partition.
pub(super) async fn query_leader(
    connection: &Connection,
    versions: QueryVersions,
    replica: BrokerId,
    asked: Vec<Asked>,
) -> Result<Answers, CallError> {
    let (bounds, ends): (Vec<_>, Vec<_>) =
        asked.into_iter().partition(|asked| asked.question == Question::Bounds);

    let mut answers = Vec::new();
    if !ends.is_empty()
        && let Some(version) = versions.offset_for_leader_epoch
    {
        answers = ask_epochs(connection, version, replica, &ends).await?;
    }
    if !bounds.is_empty() {
        answers.extend(ask_bounds(connection, versions.list_offsets, replica, &bounds).await?);
    }
    Ok(answers)
}

/// Partitions by their topics, as requests have them.
fn group_by_topic<T>(asked: &[Asked], of: impl Fn(&Asked) -> T) -> BTreeMap<Arc<str>, Vec<T>> {
    let mut topics: BTreeMap<Arc<str>, Vec<T>> = BTreeMap::new();
    for one in asked {
        let topic = topics.entry(one.partition.topic.clone()).or_default();
        topic.push(of(one));
    }
    topics
}

async fn ask_epochs(
    connection: &Connection,
    version: i16,
    replica_id: BrokerId,
    asked: &[Asked],
) -> Result<Answers, CallError> {
    let topics = group_by_topic(asked, |one| OffsetForLeaderPartition {
        partition: one.partition.partition,
        current_leader_epoch: one.leader_epoch.get(),
        leader_epoch: match one.question {
            Question::EndOfEpoch(epoch) => epoch.get(),
            Question::Bounds => -1,
        },
        ..OffsetForLeaderPartition::default()
    });

    let topics = topics.into_iter().map(|(topic, partitions)| OffsetForLeaderTopic {
        topic: Str::from(&*topic),
        partitions,
        ..OffsetForLeaderTopic::default()
    });
    let request = OffsetForLeaderEpochRequest {
        replica_id: replica_id.get(),
        topics: topics.collect(),
        ..OffsetForLeaderEpochRequest::default()
    };
    let answer = connection.call_with_version(version, &request).await?;
    let mut answers = Vec::new();

    for topic in answer.topics {
        for end in topic.partitions {
            let work = match end.error_code {
                ErrorCode::NONE => {
                    Ok(Work::CutByEpoch(EpochEnd::from_wire(end.leader_epoch, end.end_offset)))
                }
                code => Err(code),
            };
            answers.push((TopicPartition::new(&topic.topic, end.partition), work));
        }
    }
    Ok(fill_missing_answers(asked, answers))
}

async fn ask_bounds(
    connection: &Connection,
    version: i16,
    replica: BrokerId,
    asked: &[Asked],
) -> Result<Answers, CallError> {
    let starts = list_offsets(connection, version, replica, asked, EARLIEST);
    let ends = list_offsets(connection, version, replica, asked, LATEST);
    let (starts, mut ends) = tokio::try_join!(starts, ends)?;
    let answers = starts.into_iter().filter_map(|(partition, start)| {
        let end = ends.remove(&partition)?;
        let work = match (start.error_code, end.error_code) {
            (ErrorCode::NONE, ErrorCode::NONE) => {
                Ok(Work::CutToBounds { start: start.offset, end: end.offset })
            }
            (ErrorCode::NONE, code) | (code, _) => Err(code),
        };
        Some((partition, work))
    });
    Ok(fill_missing_answers(asked, answers.collect()))
}

async fn list_offsets(
    connection: &Connection,
    version: i16,
    replica_id: BrokerId,
    asked: &[Asked],
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, ListOffsetsPartitionResponse>, CallError> {
    let topics = group_by_topic(asked, |one| ListOffsetsPartition {
        partition_index: one.partition.partition,
        current_leader_epoch: one.leader_epoch.get(),
        timestamp,
        ..ListOffsetsPartition::default()
    });
    let topics = topics.into_iter().map(|(topic, partitions)| ListOffsetsTopic {
        name: Str::from(&*topic),
        partitions,
        ..ListOffsetsTopic::default()
    });
    let request = ListOffsetsRequest {
        replica_id: replica_id.get(),
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let answer = connection.call_with_version(version, &request).await?;
    let mut found = BTreeMap::new();
    for topic in answer.topics {
        for one in topic.partitions {
            found.insert(TopicPartition::new(&topic.name, one.partition_index), one);
        }
    }
    Ok(found)
}

/// Adds an error for each partition that is missing in the leader's answer, so that it is retried.
fn fill_missing_answers(asked: &[Asked], mut answers: Answers) -> Answers {
    let answered: HashSet<TopicPartition> = answers.iter().map(|(p, _)| p.clone()).collect();
    let missing = asked.iter().filter(|one| !answered.contains(&one.partition));
    let missing = missing.map(|one| (one.partition.clone(), Err(ErrorCode::UNKNOWN_SERVER_ERROR)));
    answers.extend(missing);
    answers
}
