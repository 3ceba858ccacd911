//! DeleteTopics: asks the controller by znode, as tools do, and waits until the topics are gone.
//! Mirrors KafkaApis.handleDeleteTopicsRequest and ZkAdminManager.deleteTopics.

use std::time::Duration;

use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use proto::kafka::{ErrorCode, Refusal, Str, Uuid};
use proto::zk::ErrorCode as ZkCode;

use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics;
use crate::handlers::{Call, Handled};
use crate::service::roles::missed_deletions;

/// The first version in which more deletions than a quota allows are refused.
const FIRST_STRICT_QUOTA_VERSION: i16 = 5;

pub(in crate::handlers) fn handle(call: Call, request: DeleteTopicsRequest) -> Handled {
    Handled::pending(async move {
        let timer = StallTimer::with_timeout(&call.peer, request.timeout_ms);
        let ambiguous = request.topics.iter().any(is_ambiguous);
        let mut responses = join_each(requested_topics(&request).into_iter(), |topic| {
            delete(&call, &timer, topic, ambiguous)
        })
        .await;

        wait_until_gone(&call, &mut responses, request.timeout_ms).await;
        call.answer(&DeleteTopicsResponse { responses, ..DeleteTopicsResponse::default() })
    })
}

/// By name and by id at once: the two may be of different topics.
fn is_ambiguous(topic: &DeleteTopicState) -> bool {
    topic.name.is_some() && !topic.topic_id.is_zero()
}

/// A topic by its name or id, as the client has sent it.
struct Asked {
    name: Option<Str>,
    id: Uuid,
}

fn requested_topics(request: &DeleteTopicsRequest) -> Vec<Asked> {
    let named =
        request.topic_names.iter().map(|name| Asked { name: Some(name.clone()), id: Uuid::ZERO });
    let stated =
        request.topics.iter().map(|topic| Asked { name: topic.name.clone(), id: topic.topic_id });
    named.chain(stated).collect()
}

/// Whether the client may delete the topic. Looks up its name or id only for a client that may know it.
fn resolve_and_authorize(call: &Call, topic: &mut Asked) -> bool {
    let image = call.broker.metadata.load();
    let may = |operation, name: &str| call.authorize(operation, ResourceType::Topic, name);
    if let Some(name) = &topic.name {
        let is_allowed = may(Operation::Delete, name);
        if is_allowed && call.may_list(Operation::Describe, ResourceType::Topic, name) {
            topic.id = image.topic_id(name);
        }
        return is_allowed;
    }

    let Some(name) = image.topic_name(&topic.id) else {
        return true;
    };
    if !may(Operation::Describe, name) {
        return false;
    }

    topic.name = Some(name.clone());
    may(Operation::Delete, name)
}

async fn delete(
    call: &Call,
    timer: &StallTimer,
    mut topic: Asked,
    ambiguous: bool,
) -> DeletableTopicResult {
    let config = call.broker.config().clone();
    let is_controller = call.broker.cluster.is_controller();
    let is_open = is_controller && config.delete_topic_enable && !ambiguous;
    let is_allowed = is_open && resolve_and_authorize(call, &mut topic);
    let Asked { name, id } = topic;
    let image = call.broker.metadata.load_full();
    let known = name.as_ref().is_some_and(|name| image.topic(name).is_some());

    let (error_code, error_message) = match &name {
        _ if !is_controller => (ErrorCode::NOT_CONTROLLER, None),
        _ if !config.delete_topic_enable => {
            let old = call.api_version < 3;
            let code =
                if old { ErrorCode::INVALID_REQUEST } else { ErrorCode::TOPIC_DELETION_DISABLED };
            (code, Some(Str::from_static("Topic deletion is disabled.")))
        }
        _ if ambiguous => (ErrorCode::INVALID_REQUEST, None),
        _ if !is_allowed => (ErrorCode::TOPIC_AUTHORIZATION_FAILED, None),
        None => (ErrorCode::UNKNOWN_TOPIC_ID, None),
        Some(_) if !known => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None),
        Some(name) => match timer.run(request_deletion(call, name)).await {
            Ok(()) if missed_deletions::is_enabled(&config) => (ErrorCode::NONE, None),
            Ok(()) => (ErrorCode::NONE, absent_brokers_note(&image, name).map(Str::from)),
            Err(refusal) => (refusal.code, refusal.message),
        },
    };

    // up to version 5 a name cannot be null
    let name = if call.api_version < 6 { Some(name.unwrap_or(Str::EMPTY)) } else { name };
    DeletableTopicResult { name, topic_id: id, error_code, error_message, ..Default::default() }
}

/// A topic is gone at once for clients; what its replicas on absent brokers take up is not.
fn absent_brokers_note(image: &ClusterImage, topic: &str) -> Option<String> {
    let partitions = image.topic(topic)?.partitions.values();
    let replicas = partitions.flat_map(|partition| partition.replicas.iter().copied());
    let away = topics::describe_absent_brokers(image, replicas)?;
    Some(format!("Topic '{topic}' is marked for deletion. It waits for {away}."))
}

async fn request_deletion(call: &Call, name: &str) -> Result<(), Refusal> {
    let image = call.broker.metadata.load_full();
    let partitions = image.topic(name).map_or(0, |topic| topic.partitions.len());
    call.charge_mutations(partitions, FIRST_STRICT_QUOTA_VERSION)?;
    match call.broker.zk.request_deletion(name).await {
        // asked for already: one waits for the same end
        Err(e) if !e.has_code(ZkCode::NodeExists) => Err(topics::controller_refusal(&e)),
        _ => Ok(()),
    }
}

async fn wait_until_gone(call: &Call, responses: &mut [DeletableTopicResult], timeout_ms: i32) {
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let names: Vec<Str> = responses
        .iter()
        .filter(|response| response.error_code == ErrorCode::NONE)
        .filter_map(|response| response.name.clone())
        .collect();
    let gone =
        call.broker.metadata.wait_for(|image| names.iter().all(|name| image.topic(name).is_none()));
    if tokio::time::timeout(timeout, gone).await.is_ok() {
        return;
    }

    let image = call.broker.metadata.load();
    for response in responses {
        let still = response.name.as_ref().is_some_and(|name| image.topic(name).is_some());
        if response.error_code == ErrorCode::NONE && still {
            response.error_code = ErrorCode::REQUEST_TIMED_OUT;
        }
    }
}
