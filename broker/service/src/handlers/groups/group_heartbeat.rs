//! ConsumerGroupHeartbeat and ShareGroupHeartbeat (Java: `KafkaApis.handleConsumerGroupHeartbeat`,
//! `handleShareGroupHeartbeat`, and the checks in `GroupCoordinatorService`).

use std::sync::Arc;

use broker_cluster::group::effect::{GroupKind, Reply};
use broker_cluster::group::server_assigned::requests::{
    AWAY_EPOCH, HeartbeatReply, HeartbeatRequest, JOIN_EPOCH, LEAVE_EPOCH, Partition, Pattern,
    Refusal, TopicNames, by_topic,
};
use broker_common::config::group::{Assignor, GroupProtocol};
use broker_common::patterns;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::messages::consumer_group_heartbeat::{
    self as consumer, ConsumerGroupHeartbeatRequest,
};
use proto::kafka::messages::share_group_heartbeat::{self as share, ShareGroupHeartbeatRequest};
use proto::kafka::{ErrorCode, Message, Str, Uuid};
use proto_runtime::format::text::format_name;

use super::{answer_when_ready, group_coordinator};
use crate::handlers::request::offload::run_blocking;
use crate::handlers::{Call, Handled};

/// The interval of a member that waits for partitions of others. Different from Java, where it learns of them one whole
/// interval later.
const AWAITING_INTERVAL_MS: i32 = 250;

/// The fields of both responses.
#[derive(Default)]
struct Outcome {
    error_code: ErrorCode,
    error_message: Option<Str>,
    member_id: Option<Str>,
    member_epoch: i32,
    heartbeat_interval_ms: i32,
    assignment: Option<Vec<(Uuid, Vec<i32>)>>,
}

impl From<Refusal> for Outcome {
    fn from(refusal: Refusal) -> Self {
        Self { error_code: refusal.code, error_message: refusal.message, ..Self::default() }
    }
}

/// Defines the function that turns an [`Outcome`] into the response of a module.
macro_rules! response {
    ($name:ident, $module:ident, $response:ident, $topic:ident) => {
        fn $name(outcome: Outcome) -> $module::$response {
            let topic = |(topic_id, partitions)| $module::$topic {
                topic_id,
                partitions,
                ..Default::default()
            };
            $module::$response {
                error_code: outcome.error_code,
                error_message: outcome.error_message,
                member_id: outcome.member_id,
                member_epoch: outcome.member_epoch,
                heartbeat_interval_ms: outcome.heartbeat_interval_ms,
                assignment: outcome.assignment.map(|topics| $module::Assignment {
                    topic_partitions: topics.into_iter().map(topic).collect(),
                    ..Default::default()
                }),
                ..Default::default()
            }
        }
    };
}

response!(consumer_response, consumer, ConsumerGroupHeartbeatResponse, ResponseTopicPartitions);
response!(share_response, share, ShareGroupHeartbeatResponse, TopicPartitions);

pub(in crate::handlers) fn handle_consumer(
    call: Call,
    request: ConsumerGroupHeartbeatRequest,
) -> Handled {
    let pattern = request.subscribed_topic_regex.as_deref().map(Arc::from);
    let mut heartbeat = match consumer_request(&call, request) {
        Ok(heartbeat) => heartbeat,
        Err(refusal) => return call.answer_now(&consumer_response(refusal.into())),
    };
    let stale_pattern = || {
        group_coordinator(&call)?.with_machine(|coordinator, now| {
            coordinator.stale_pattern(now, &heartbeat.group_id, &heartbeat.member_id)
        })
    };
    let pattern: Option<Arc<str>> = match heartbeat.epoch {
        LEAVE_EPOCH | AWAY_EPOCH => None,
        JOIN_EPOCH => pattern,
        _ => pattern.or_else(stale_pattern),
    };

    match pattern {
        Some(text) if !text.is_empty() => Handled::barrier(async move {
            match resolve(&call, text).await {
                Ok(pattern) => heartbeat.pattern = Some(pattern),
                Err(refusal) => return call.answer_now(&consumer_response(refusal.into())),
            }
            submit(call, heartbeat, consumer_response)
        }),
        no_pattern => {
            heartbeat.pattern = no_pattern.map(|_| Pattern::default());
            submit(call, heartbeat, consumer_response)
        }
    }
}

pub(in crate::handlers) fn handle_share(
    call: Call,
    request: ShareGroupHeartbeatRequest,
) -> Handled {
    match share_request(&call, request) {
        Ok(heartbeat) => submit(call, heartbeat, share_response),
        Err(refusal) => call.answer_now(&share_response(refusal.into())),
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::new(ErrorCode::INVALID_REQUEST, otherwise)) }
}

fn has_text(text: &str) -> bool {
    !text.trim().is_empty()
}

/// Checks the permissions on the group and on the named topics, and returns those topics.
fn authorize(
    call: &Call,
    group_id: &str,
    topics: Option<&[Str]>,
) -> Result<Option<TopicNames>, Refusal> {
    if !call.authorize(Operation::Read, ResourceType::Group, group_id) {
        return Err(ErrorCode::GROUP_AUTHORIZATION_FAILED.into());
    }
    let Some(topics) = topics else {
        return Ok(None);
    };
    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, topics);
    if topics.iter().any(|name| denied.contains(name)) {
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED.into());
    }
    Ok(Some(topics.iter().map(|name| Arc::from(name.as_str())).collect()))
}

fn consumer_request(
    call: &Call,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<HeartbeatRequest, Refusal> {
    if !call.broker.config().new_group_protocols_enable {
        let message = call.broker.settings.refusal_of(GroupProtocol::Consumer).map(Str::from);
        return Err(Refusal { code: ErrorCode::UNSUPPORTED_VERSION, message });
    }

    let topics = authorize(call, &request.group_id, request.subscribed_topic_names.as_deref())?;
    let epoch = request.member_epoch;
    let has_subscription = topics.is_some() || request.subscribed_topic_regex.is_some();

    // In version 0 the coordinator chooses the id.
    let member_id = match request.member_id {
        id if id.is_empty() && call.api_version == 0 && epoch == JOIN_EPOCH => {
            Uuid(uuid::Uuid::new_v4().into_bytes()).to_string().into()
        }
        id => id,
    };
    require(has_text(&member_id), "MemberId can't be empty.")?;
    require(has_text(&request.group_id), "GroupId can't be empty.")?;
    require(request.instance_id.as_deref().is_none_or(has_text), "InstanceId can't be empty.")?;
    require(request.rack_id.as_deref().is_none_or(has_text), "RackId can't be empty.")?;

    if epoch == JOIN_EPOCH {
        require(
            request.rebalance_timeout_ms != -1,
            "RebalanceTimeoutMs must be provided in first request.",
        )?;
        let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
        require(owns_nothing, "TopicPartitions must be empty when (re-)joining.")?;
        require(
            has_subscription,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        )?;
    }

    require(epoch != AWAY_EPOCH || request.instance_id.is_some(), "InstanceId can't be null.")?;
    require(epoch >= AWAY_EPOCH, "MemberEpoch is invalid.")?;
    let assignor = request.server_assignor.map(|name| find_assignor(call, &name)).transpose()?;
    let owned = request.topic_partitions.map(|topics| {
        let each = topics.into_iter().flat_map(|one| {
            one.partitions.into_iter().map(move |index| Partition { topic: one.topic_id, index })
        });
        each.collect()
    });

    let rebalance_timeout_ms = Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1);
    Ok(HeartbeatRequest {
        is_full: rebalance_timeout_ms.is_some() && has_subscription && owned.is_some(),
        instance_id: request.instance_id,
        rack: request.rack_id,
        rebalance_timeout_ms,
        topics,
        assignor,
        owned,
        ..HeartbeatRequest::new(GroupKind::Consumer, request.group_id, member_id, epoch)
    })
}

fn find_assignor(call: &Call, name: &str) -> Result<Assignor, Refusal> {
    let offered = call.broker.config().consumer_assignors();
    offered.iter().copied().find(|one| one.name() == name).ok_or_else(|| {
        let names: Vec<&str> = offered.iter().map(|one| one.name()).collect();
        let name = format_name(name);
        let message = format!(
            "ServerAssignor {name} is not supported. Supported assignors: {}.",
            names.join(", ")
        );
        Refusal::new(ErrorCode::UNSUPPORTED_ASSIGNOR, message)
    })
}

fn share_request(
    call: &Call,
    request: ShareGroupHeartbeatRequest,
) -> Result<HeartbeatRequest, Refusal> {
    let topics = authorize(call, &request.group_id, request.subscribed_topic_names.as_deref())?;
    let epoch = request.member_epoch;
    require(has_text(&request.member_id), "MemberId can't be empty.")?;
    require(has_text(&request.group_id), "GroupId can't be empty.")?;
    require(request.rack_id.as_deref().is_none_or(has_text), "RackId can't be empty.")?;

    let has_topics = topics.as_ref().is_some_and(|topics| !topics.is_empty());
    require(
        epoch != JOIN_EPOCH || has_topics,
        "SubscribedTopicNames must be set in first request.",
    )?;
    require(epoch >= LEAVE_EPOCH, "MemberEpoch is invalid.")?;
    Ok(HeartbeatRequest {
        is_full: topics.is_some(),
        rack: request.rack_id,
        topics,
        ..HeartbeatRequest::new(GroupKind::Share, request.group_id, request.member_id, epoch)
    })
}

/// Finds the topics of a pattern among those that the client may describe.
async fn resolve(call: &Call, text: Arc<str>) -> Result<Pattern, Refusal> {
    let metadata = call.broker.metadata.load_full();
    let generation = metadata.generation;
    let pattern = text.clone();
    let search = move || patterns::matching(&pattern, metadata.topics.keys().cloned().collect());
    let found = run_blocking(&call.broker, search).await;
    let names = found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?.map_err(|why| {
        let text = format_name(&text);
        let message =
            format!("SubscribedTopicRegex `{text}` is not a valid regular expression: {why}.");
        Refusal::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message)
    })?;
    let seen =
        names.iter().filter(|name| call.may_list(Operation::Describe, ResourceType::Topic, name));
    let topics = seen.map(|name| Arc::from(name.as_str())).collect();
    Ok(Pattern { text, topics, generation })
}

fn submit<M: Message + Send + 'static>(
    call: Call,
    mut request: HeartbeatRequest,
    respond: fn(Outcome) -> M,
) -> Handled {
    let unavailable = || Refusal::from(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&respond(unavailable().into()));
    };

    let settings = call.broker.settings.group_settings(&request.group_id);
    let (protocol, session_timeout_ms, interval_ms) = match request.kind {
        GroupKind::Share => (
            GroupProtocol::Share,
            settings.share_session_timeout_ms,
            settings.share_heartbeat_interval_ms,
        ),
        _ => (
            GroupProtocol::Consumer,
            settings.consumer_session_timeout_ms,
            settings.consumer_heartbeat_interval_ms,
        ),
    };

    request.session_timeout_ms = session_timeout_ms;
    request.client_id = call.client_id.clone().unwrap_or_default();

    // As Java's InetAddress prints itself.
    request.client_host = format!("/{}", call.peer.address.ip()).into();
    if request.epoch == JOIN_EPOCH {
        request.cluster_refusal = call.broker.settings.refusal_of(protocol);
    }

    let reply = groups.submit_request(|coordinator, now, token| {
        coordinator.group_heartbeat(now, token, &request)
    });
    let member_id = request.member_id;
    answer_when_ready(call, OFFSETS_TOPIC, reply, move |_, reply| {
        respond(match reply {
            Some(Reply::Heartbeat(Ok(reply))) => success(member_id, reply, interval_ms),
            Some(Reply::Heartbeat(Err(refusal))) => refusal.into(),
            _ => unavailable().into(),
        })
    })
}

fn success(member_id: Str, reply: HeartbeatReply, interval_ms: i32) -> Outcome {
    Outcome {
        member_id: Some(member_id),
        member_epoch: reply.epoch,
        heartbeat_interval_ms: match reply.epoch {
            LEAVE_EPOCH | AWAY_EPOCH => 0,
            _ if reply.awaits_partitions => interval_ms.min(AWAITING_INTERVAL_MS),
            _ => interval_ms,
        },
        assignment: reply.assignment.map(by_topic),
        ..Outcome::default()
    }
}
