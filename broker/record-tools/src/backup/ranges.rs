//! The offsets that the cluster has of many partitions, with a few requests to each broker.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;

use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::Connection;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};

use super::brokers::{Brokers, call_fetch};
use super::error::BackupError;
use crate::shared::listing::is_stranded;

pub(super) const MAX_PARTITIONS_PER_REQUEST: usize = 2_000;

/// For each partition: from the first offset that a replica in sync has, to the high watermark.
pub(super) type Ranges = HashMap<TopicPartition, Result<Range<i64>, BackupError>>;

/// Partitions with an offset or a timestamp for each, in the order of their topics.
type Questions = [(TopicPartition, i64)];

pub(super) async fn fetch(brokers: &mut Brokers, topics: &[&MetadataResponseTopic]) -> Ranges {
    let partitions = topics.iter().flat_map(|topic| {
        let name = topic.name.clone().unwrap_or_default();
        topic.partitions.iter().map(move |one| ((name.clone(), one.partition_index), one))
    });
    let mut partitions: Vec<_> = partitions.collect();
    partitions.retain(|(_, one)| !is_stranded(one.leader_id >= 0, &one.replica_nodes));

    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for (name, partition) in &partitions {
        by_leader.entry(partition.leader_id).or_default().push(name.clone());
    }
    let mut ranges = Ranges::new();
    for (leader, led) in by_leader {
        for chunk in led.chunks(MAX_PARTITIONS_PER_REQUEST) {
            ask_leader(brokers, leader, chunk, &mut ranges).await;
        }
    }

    // A follower with a larger disk has records that `log.dir.limit` has deleted on the leader.
    let mut by_follower: BTreeMap<i32, Vec<(TopicPartition, i64)>> = BTreeMap::new();
    for (name, partition) in &partitions {
        let Some(Ok(Range { start: start @ 1.., .. })) = ranges.get(name) else {
            continue;
        };
        for &id in partition.isr_nodes.iter().filter(|id| **id != partition.leader_id) {
            by_follower.entry(id).or_default().push((name.clone(), *start));
        }
    }
    for (follower, followed) in by_follower {
        for chunk in followed.chunks(MAX_PARTITIONS_PER_REQUEST) {
            for (name, start) in log_starts(brokers, follower, chunk).await.unwrap_or_default() {
                if let Some(Ok(range)) = ranges.get_mut(&name) {
                    range.start = range.start.min(start);
                }
            }
        }
    }
    ranges
}

/// Returns the first offset that the leader or one of these replicas has.
pub(super) async fn fetch_start(
    brokers: &mut Brokers,
    partition: &TopicPartition,
    in_sync: &[i32],
) -> Result<i64, BackupError> {
    let of_leader = brokers.fetch_offset(partition, EARLIEST).await?;
    let question = [(partition.clone(), of_leader)];

    let mut start = of_leader;
    for &id in in_sync {
        for (_, found) in log_starts(brokers, id, &question).await.unwrap_or_default() {
            start = start.min(found);
        }
    }
    Ok(start)
}

async fn ask_leader(
    brokers: &mut Brokers,
    leader: i32,
    led: &[TopicPartition],
    ranges: &mut Ranges,
) {
    let starts = list_offsets(brokers, leader, led, EARLIEST).await.unwrap_or_default();
    let ends = list_offsets(brokers, leader, led, LATEST).await.unwrap_or_default();

    // A partition whose leader has changed is asked alone, with retries.
    let mut leaderless = HashSet::new();
    for name in led {
        let range = match starts.get(name).zip(ends.get(name)) {
            Some((start, end)) => Ok(*start..*end),
            None if leaderless.contains(name) => Err(ErrorCode::LEADER_NOT_AVAILABLE.into()),
            None => fetch_one(brokers, name).await,
        };

        // The wait for one partition of a dead broker counts for its others too.
        let has_waited =
            range.as_ref().is_err_and(|why| why.has_code(&[ErrorCode::LEADER_NOT_AVAILABLE]));
        if has_waited && leaderless.is_empty() {
            leaderless = list_leaderless(brokers).await.unwrap_or_default();
        }
        ranges.insert(name.clone(), range);
    }
}

async fn list_leaderless(brokers: &mut Brokers) -> Result<HashSet<TopicPartition>, BackupError> {
    let mut names = HashSet::new();
    for topic in brokers.fetch_metadata(None).await?.topics {
        let name = topic.name.unwrap_or_default();
        let leaderless = topic.partitions.iter().filter(|one| one.leader_id < 0);
        names.extend(leaderless.map(|one| (name.clone(), one.partition_index)));
    }
    Ok(names)
}

async fn fetch_one(
    brokers: &mut Brokers,
    name: &TopicPartition,
) -> Result<Range<i64>, BackupError> {
    let start = brokers.fetch_offset(name, EARLIEST).await?;
    Ok(start..brokers.fetch_offset(name, LATEST).await?)
}

/// Groups the questions by topic, as requests have them.
fn by_topic<T>(questions: &Questions, entry: impl Fn(i32, i64) -> T) -> Vec<(Str, Vec<T>)> {
    let topics = questions.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(|of_topic| {
        let entries = of_topic.iter().map(|((_, index), value)| entry(*index, *value));
        (of_topic[0].0.0.clone(), entries.collect())
    });
    topics.collect()
}

async fn list_offsets(
    brokers: &mut Brokers,
    broker: i32,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<HashMap<TopicPartition, i64>, BackupError> {
    ask_offsets(&brokers.connect(broker).await?, partitions, timestamp).await
}

/// Returns the offsets of the partitions that the broker answers without an error. Makes one attempt.
pub(super) async fn ask_offsets(
    broker: &Connection,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Result<HashMap<TopicPartition, i64>, BackupError> {
    let questions: Vec<_> = partitions.iter().map(|name| (name.clone(), timestamp)).collect();
    let topics = by_topic(&questions, |partition_index, timestamp| ListOffsetsPartition {
        partition_index,
        timestamp,
        ..Default::default()
    });
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name,
        partitions,
        ..Default::default()
    });
    let request =
        ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() };

    let mut offsets = HashMap::new();
    for topic in broker.call(&request).await?.topics {
        for answer in topic.partitions.iter().filter(|answer| answer.error_code.is_none()) {
            offsets.insert((topic.name.clone(), answer.partition_index), answer.offset);
        }
    }
    Ok(offsets)
}

/// Returns the log start offsets of the partitions of which the broker has the given offset. A follower answers no
/// ListOffsets of a consumer, but its answer to a fetch has them.
async fn log_starts(
    brokers: &mut Brokers,
    broker: i32,
    questions: &Questions,
) -> Result<Vec<(TopicPartition, i64)>, BackupError> {
    let topics = by_topic(questions, |partition, fetch_offset| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: 1,
        ..Default::default()
    });
    let topics = topics.into_iter().map(|(topic, partitions)| FetchTopic {
        topic,
        partitions,
        ..Default::default()
    });
    let request = FetchRequest { max_bytes: 1, topics: topics.collect(), ..Default::default() };

    let mut starts = Vec::new();
    for topic in call_fetch(&brokers.connect(broker).await?, &request).await?.responses {
        for answer in &topic.partitions {
            if answer.error_code.is_none() && answer.log_start_offset >= 0 {
                starts
                    .push(((topic.topic.clone(), answer.partition_index), answer.log_start_offset));
            }
        }
    }
    Ok(starts)
}
