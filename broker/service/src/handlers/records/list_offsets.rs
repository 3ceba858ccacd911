//! ListOffsets: offsets by time, and the two ends of a log. Mirrors
//! kafka.server.KafkaApis.handleListOffsetRequest.

use std::collections::HashSet;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::log::{Isolation, LogError};
use broker_storage::shard::{OffsetQuery, OffsetsFound};
use proto::kafka::ErrorCode;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};

use super::{check_known, partition};
use crate::handlers::request::offload;
use crate::handlers::{Answer, Call, Handled};

/// `ListOffsetsRequest.CONSUMER_REPLICA_ID`
const CONSUMER: i32 = -1;
/// `ListOffsetsRequest.DEBUGGING_REPLICA_ID`
const DEBUGGER: i32 = -2;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// Version 0 answers for a partition each time that it is named, with an offset for each segment: a request
/// of a few megabytes could ask for more than there is memory, and hold up the log meanwhile.
const MAX_REPEATED_PARTITIONS: usize = 100;

type Question = (TopicPartition, OffsetQuery, Option<LeaderEpoch>);

/// Answer for a partition before the logs are read.
enum Precheck {
    Known(ListOffsetsPartitionResponse),
    /// the next of the logs' answers belongs here
    Asked(i32),
}

pub(in crate::handlers) fn handle(call: Call, request: ListOffsetsRequest) -> Handled {
    let mut questions = Vec::new();
    let early = precheck_partitions(&call, &request, &mut questions);
    Handled::pending(answer(call, request, early, questions))
}

fn precheck_partitions(
    call: &Call,
    request: &ListOffsetsRequest,
    questions: &mut Vec<Question>,
) -> Vec<Vec<Precheck>> {
    let image = call.broker.metadata.load_full();
    let names = request.topics.iter().map(|topic| &topic.name);
    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, names);
    let (duplicates, mentions) = find_duplicates(request);
    let refuses_duplicates = call.api_version > 0 || mentions > MAX_REPEATED_PARTITIONS;
    let mut early = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for asked in &topic.partitions {
            let index = asked.partition_index;
            let known = check_known(&image, &topic.name, index);
            partitions.push(if denied.contains(&topic.name) {
                Precheck::Known(error_response(index, ErrorCode::TOPIC_AUTHORIZATION_FAILED))
            } else if refuses_duplicates && duplicates.contains(&(&*topic.name, index)) {
                Precheck::Known(error_response(index, ErrorCode::INVALID_REQUEST))
            } else if call.api_version > 0 && asked.timestamp == LATEST_TIERED {
                Precheck::Known(tiered_offset_response(call.api_version, index, known))
            } else {
                match parse_query(call.api_version, request, asked)
                    .and_then(|query| known.map(|()| query))
                {
                    Ok(query) => {
                        let epoch = LeaderEpoch(asked.current_leader_epoch).known();
                        questions.push((partition(&topic.name, index), query, epoch));
                        Precheck::Asked(index)
                    }
                    Err(error) => Precheck::Known(error_response(index, error)),
                }
            });
        }
        early.push(partitions);
    }
    early
}

/// The partitions that are asked about more than once, and how often that is.
fn find_duplicates(request: &ListOffsetsRequest) -> (HashSet<(&str, i32)>, usize) {
    let mut seen = HashSet::new();
    let mut mentions = 0;
    let all = request.topics.iter().flat_map(|topic| {
        let name: &str = &topic.name;
        topic.partitions.iter().map(move |p| (name, p.partition_index))
    });
    let duplicates = all.filter(|partition| {
        let again = !seen.insert(*partition);
        mentions += usize::from(again);
        again
    });
    (duplicates.collect(), mentions)
}

fn parse_query(
    version: i16,
    request: &ListOffsetsRequest,
    asked: &ListOffsetsPartition,
) -> Result<OffsetQuery, ErrorCode> {
    let timestamp = asked.timestamp;
    let is_consumer = request.replica_id == CONSUMER;
    if version == 0 {
        if timestamp < EARLIEST {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        let max = usize::try_from(asked.max_num_offsets).unwrap_or(0);
        return Ok(OffsetQuery::Before { timestamp, max, is_consumer });
    }

    let isolation = match (is_consumer, request.isolation_level) {
        (false, _) => Isolation::LogEnd,
        (true, 1) => Isolation::TxnCommitted,
        (true, _) => Isolation::HighWatermark,
    };
    match timestamp {
        LATEST => Ok(OffsetQuery::Latest(isolation)),
        EARLIEST => Ok(OffsetQuery::Earliest),
        MAX_TIMESTAMP if version >= 7 => Ok(OffsetQuery::MaxTimestamp(isolation)),
        EARLIEST_LOCAL if version >= 8 => Ok(OffsetQuery::Earliest),
        timestamp if timestamp >= 0 => Ok(OffsetQuery::At(timestamp, isolation)),
        _ => Err(ErrorCode::UNSUPPORTED_VERSION),
    }
}

/// There is no tiered storage here, so nothing of the log has moved there.
fn tiered_offset_response(
    version: i16,
    index: i32,
    known: Result<(), ErrorCode>,
) -> ListOffsetsPartitionResponse {
    match known {
        _ if version < 9 => error_response(index, ErrorCode::UNSUPPORTED_VERSION),
        Ok(()) => error_response(index, ErrorCode::NONE),
        Err(error) => error_response(index, error),
    }
}

fn error_response(partition_index: i32, error_code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index,
        error_code,
        ..ListOffsetsPartitionResponse::default()
    }
}

async fn answer(
    call: Call,
    request: ListOffsetsRequest,
    early: Vec<Vec<Precheck>>,
    questions: Vec<Question>,
) -> Answer {
    let any_replica = request.replica_id == DEBUGGER;
    let shards = call.broker.shards();
    let partitions = questions.iter().map(|(partition, ..)| partition.clone()).collect();
    if shards.show_answered_records(partitions).await.is_err() {
        return Answer::Close;
    }

    let Ok(found) = shards.list_offsets(questions, any_replica).await else {
        return Answer::Close;
    };
    let Some(found) = offload::run_deferred_searches(&call.broker, found).await else {
        return Answer::Close;
    };

    let mut found = found.into_iter();
    let mut response = ListOffsetsResponse::default();
    for (topic, early) in request.topics.iter().zip(early) {
        let mut partitions = Vec::with_capacity(early.len());
        for early in early {
            partitions.push(match early {
                Precheck::Known(known) => known,
                Precheck::Asked(index) => match found.next() {
                    Some(found) => partition_response(call.api_version, index, found),
                    None => error_response(index, ErrorCode::UNKNOWN_SERVER_ERROR),
                },
            });
        }

        response.topics.push(ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions,
            ..ListOffsetsTopicResponse::default()
        });
    }
    call.answer(&response)
}

fn partition_response(
    version: i16,
    index: i32,
    found: Result<OffsetsFound, LogError>,
) -> ListOffsetsPartitionResponse {
    let mut response = error_response(index, ErrorCode::NONE);
    match found {
        Ok(OffsetsFound::One(Some(found))) => {
            response.timestamp = found.timestamp;
            response.offset = found.offset;
            if version >= 4 {
                response.leader_epoch = found.leader_epoch.unwrap_or(LeaderEpoch::NONE).get();
            }
        }
        Ok(OffsetsFound::One(None)) => {}
        Ok(OffsetsFound::Many(offsets)) => response.old_style_offsets = offsets,
        Err(LogError::OffsetNotAvailable { .. }) if version < 5 => {
            response.error_code = ErrorCode::LEADER_NOT_AVAILABLE;
        }
        Err(error) => response.error_code = error.code(),
    }
    response
}
