//! OffsetFetch (Java: `KafkaApis.handleOffsetFetchRequest`): one group up to version 7, several
//! since. Version 0 asks ZooKeeper.

use std::sync::Arc;

use broker_cluster::group::effect::{CommittedOffset, FetchedOffset};
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_common::zk::consumer_offsets;
use indexmap::{IndexMap, IndexSet};
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use proto::kafka::{ErrorCode, Str};
use tracing::warn;

use super::{WITH_TOPIC_IDS, group_coordinator, to_wire_str};
use crate::handlers::{Call, Handled, unique_by};

/// Topics and partitions asked for; `None` for all that have an offset.
type Wanted = Option<Vec<(Str, Vec<i32>)>>;

pub(in crate::handlers) fn handle(call: Call, request: OffsetFetchRequest) -> Handled {
    let stable = request.require_stable;
    if call.api_version >= 8 {
        let one = |group: &OffsetFetchRequestGroup| {
            if call.api_version >= WITH_TOPIC_IDS {
                return fetch_by_ids(&call, group, stable);
            }
            let wanted = group.topics.as_ref().map(|topics| {
                topics.iter().map(|t| (t.name.clone(), t.partition_indexes.clone())).collect()
            });
            group_response(
                &group.group_id,
                fetch(&call, &group.group_id, member_of(group), wanted, stable),
            )
        };

        let groups = unique_by(&request.groups, |group| &group.group_id);
        let groups: Vec<_> = groups.map(one).collect();
        // The client chose its version before this broker knew of a topic without an id. It chooses again on a new connection.
        if groups.iter().any(|group| group.error_code == ErrorCode::UNSUPPORTED_VERSION) {
            return Handled::Close;
        }
        return call.answer_now(&OffsetFetchResponse { groups, ..OffsetFetchResponse::default() });
    }

    let wanted: Wanted = request.topics.as_ref().map(|topics| {
        topics.iter().map(|t| (t.name.clone(), t.partition_indexes.clone())).collect()
    });
    if call.api_version == 0 {
        return fetch_from_zookeeper(call, request.group_id, wanted);
    }

    let fetched = fetch(&call, &request.group_id, None, wanted.clone(), stable);
    call.answer_now(&single_response(call.api_version, wanted, fetched))
}

/// The id and the epoch of the asking member. Administrators name no member.
fn member_of(group: &OffsetFetchRequestGroup) -> Option<(&str, i32)> {
    (group.member_id.is_some() || group.member_epoch >= 0)
        .then(|| (group.member_id.as_deref().unwrap_or_default(), group.member_epoch))
}

fn fetch_by_ids(
    call: &Call,
    group: &OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let id = &group.group_id;
    // Without the topics, the answer would say that the group has no offsets.
    if !call.broker.cluster.known.is_open() {
        return group_response(id, Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    }

    let metadata = call.broker.metadata.load();
    let wanted = group.topics.as_ref().map(|topics| {
        let known = topics.iter().filter_map(|t| {
            Some((metadata.topic_name(&t.topic_id)?.clone(), t.partition_indexes.clone()))
        });
        known.collect()
    });
    let mut response =
        group_response(id, fetch(call, id, member_of(group), wanted, require_stable));
    if response.error_code.is_some() {
        return response;
    }

    response.topics.retain(|topic| metadata.topic(&topic.name).is_some());
    for topic in &mut response.topics {
        topic.topic_id = metadata.topic_id(&topic.name);
    }

    // Under a controller before 2.8 a topic has no id. An answer without it would hide its offsets.
    if response.topics.iter().any(|topic| topic.topic_id.is_zero()) {
        return group_response(id, Err(ErrorCode::UNSUPPORTED_VERSION));
    }

    let refused = |&partition_index: &i32| OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: -1,
        metadata: Some(Str::EMPTY),
        error_code: ErrorCode::UNKNOWN_TOPIC_ID,
        ..OffsetFetchResponsePartitions::default()
    };

    let unknown =
        group.topics.iter().flatten().filter(|t| metadata.topic_name(&t.topic_id).is_none());
    response.topics.extend(unknown.map(|t| OffsetFetchResponseTopics {
        topic_id: t.topic_id,
        partitions:
            IndexSet::<&i32>::from_iter(&t.partition_indexes).into_iter().map(refused).collect(),
        ..OffsetFetchResponseTopics::default()
    }));
    response
}

/// Reads the offsets that version 0 of OffsetCommit wrote
/// (`KafkaApis.handleOffsetFetchRequestFromZookeeper`).
fn fetch_from_zookeeper(call: Call, group: Str, wanted: Wanted) -> Handled {
    let Ok(client) = call.broker.zk.client() else {
        let error = Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        return call.answer_now(&single_response(0, wanted, error));
    };
    if !call.authorize(Operation::Describe, ResourceType::Group, &group) {
        let error = Err(ErrorCode::GROUP_AUTHORIZATION_FAILED);
        return call.answer_now(&single_response(0, wanted, error));
    }

    Handled::pending(async move {
        let (asked, denied) = split_by_authorization(&call, wanted.unwrap_or_default());
        let asked = unique_partitions(asked);
        let metadata = call.broker.metadata.load_full();
        let known = |at: &TopicPartition| metadata.partition(&at.topic, at.partition).is_some();
        let paths = asked.iter().filter(|at| known(at));
        let paths = paths.map(|at| consumer_offsets::path(&group, &at.topic, at.partition));
        let mut read = match consumer_offsets::get(&client, paths.collect()).await {
            Ok(offsets) => offsets,
            Err(error) => {
                warn!("offsets of group {group}: {error}");
                Vec::new()
            }
        }
        .into_iter();

        let fetched = asked.into_iter().map(|at| {
            let (offset, error) = match known(&at).then(|| read.next()) {
                None | Some(Some(Ok(None))) => (None, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
                Some(Some(Ok(Some(offset)))) => (Some(offset), ErrorCode::NONE),
                Some(Some(Err(_)) | None) => (None, ErrorCode::UNKNOWN_SERVER_ERROR),
            };
            let offset = offset.map(CommittedOffset::from_offset);
            FetchedOffset { at, offset, error }
        });
        let fetched = Ok(fetched.chain(denied).collect());
        call.answer(&single_response(0, None, fetched))
    })
}

fn fetch(
    call: &Call,
    group: &Str,
    member: Option<(&str, i32)>,
    wanted: Wanted,
    require_stable: bool,
) -> Result<Vec<FetchedOffset>, ErrorCode> {
    if !call.authorize(Operation::Describe, ResourceType::Group, group) {
        return Err(ErrorCode::GROUP_AUTHORIZATION_FAILED);
    }

    let groups = group_coordinator(call).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let asks_for_all = wanted.is_none();
    let (wanted, denied) = wanted.map(|wanted| split_by_authorization(call, wanted)).unzip();
    let partitions = wanted.map(unique_partitions);
    let mut fetched = groups.with_machine(|coordinator, _| {
        if let Some((member_id, epoch)) = member {
            coordinator.check_offset_reader(group, member_id, epoch)?;
        }
        coordinator.fetch_offsets(group, partitions.as_deref(), require_stable)
    })?;
    if asks_for_all {
        let is_seen = |topic: &str| call.may_list(Operation::Describe, ResourceType::Topic, topic);
        fetched.retain(|offset| is_seen(&offset.at.topic));
    }

    fetched.extend(denied.unwrap_or_default());
    Ok(fetched)
}

/// Takes out the topics that the client may not describe. Their partitions get a code instead of an offset.
fn split_by_authorization(
    call: &Call,
    wanted: Vec<(Str, Vec<i32>)>,
) -> (Vec<(Str, Vec<i32>)>, Vec<FetchedOffset>) {
    let names = wanted.iter().map(|(name, _)| name);
    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, names);
    let is_denied = |(name, _): &(Str, Vec<i32>)| denied.contains(name);
    let (refused, allowed) = wanted.into_iter().partition(is_denied);
    let refused = unique_partitions(refused).into_iter().map(|at| FetchedOffset {
        at,
        offset: None,
        error: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    });
    (allowed, refused.collect())
}

/// Each partition once: with an answer comes metadata, much longer than the question.
fn unique_partitions(topics: Vec<(Str, Vec<i32>)>) -> Vec<TopicPartition> {
    let mut all = IndexSet::new();
    for (name, partitions) in topics {
        let topic: Arc<str> = name.as_str().into();
        all.extend(
            partitions
                .into_iter()
                .map(|partition| TopicPartition { topic: topic.clone(), partition }),
        );
    }
    all.into_iter().collect()
}

fn group_by_topic(fetched: Vec<FetchedOffset>) -> IndexMap<Arc<str>, Vec<FetchedOffset>> {
    let mut topics: IndexMap<Arc<str>, Vec<FetchedOffset>> = IndexMap::new();
    for offset in fetched {
        topics.entry(offset.at.topic.clone()).or_default().push(offset);
    }
    topics
}

fn group_response(
    group_id: &Str,
    fetched: Result<Vec<FetchedOffset>, ErrorCode>,
) -> OffsetFetchResponseGroup {
    let (error_code, fetched) = match fetched {
        Ok(fetched) => (ErrorCode::NONE, fetched),
        Err(error) => (error, Vec::new()),
    };
    let partition = |f: FetchedOffset| {
        let (committed_offset, committed_leader_epoch, metadata) = response_fields(&f);
        OffsetFetchResponsePartitions {
            partition_index: f.at.partition,
            committed_offset,
            committed_leader_epoch,
            metadata,
            error_code: f.error,
            ..OffsetFetchResponsePartitions::default()
        }
    };

    let topic = |(name, fetched): (Arc<str>, Vec<FetchedOffset>)| OffsetFetchResponseTopics {
        name: to_wire_str(&name),
        partitions: fetched.into_iter().map(partition).collect(),
        ..OffsetFetchResponseTopics::default()
    };
    OffsetFetchResponseGroup {
        group_id: group_id.clone(),
        topics: group_by_topic(fetched).into_iter().map(topic).collect(),
        error_code,
        ..OffsetFetchResponseGroup::default()
    }
}

fn single_response(
    version: i16,
    wanted: Wanted,
    fetched: Result<Vec<FetchedOffset>, ErrorCode>,
) -> OffsetFetchResponse {
    let (error_code, fetched) = match fetched {
        Ok(fetched) => (ErrorCode::NONE, fetched),
        // Before version 2 there is no place for an error but the partitions.
        Err(error) if version < 2 => {
            let all = unique_partitions(wanted.unwrap_or_default());
            let failed = |at| FetchedOffset { at, offset: None, error };
            (error, all.into_iter().map(failed).collect())
        }
        Err(error) => (error, Vec::new()),
    };

    let partition = |f: FetchedOffset| {
        let (committed_offset, committed_leader_epoch, metadata) = response_fields(&f);
        OffsetFetchResponsePartition {
            partition_index: f.at.partition,
            committed_offset,
            committed_leader_epoch,
            metadata,
            error_code: f.error,
            ..OffsetFetchResponsePartition::default()
        }
    };

    let topic = |(name, fetched): (Arc<str>, Vec<FetchedOffset>)| OffsetFetchResponseTopic {
        name: to_wire_str(&name),
        partitions: fetched.into_iter().map(partition).collect(),
        ..OffsetFetchResponseTopic::default()
    };
    OffsetFetchResponse {
        topics: group_by_topic(fetched).into_iter().map(topic).collect(),
        error_code,
        ..OffsetFetchResponse::default()
    }
}

/// Offset, leader epoch and metadata as a response has them; -1 for nothing committed.
fn response_fields(fetched: &FetchedOffset) -> (i64, i32, Option<Str>) {
    match &fetched.offset {
        None => (-1, -1, Some(Str::EMPTY)),
        Some(offset) => (offset.offset, offset.leader_epoch, Some(to_wire_str(&offset.metadata))),
    }
}
