//! DescribeConfigs of topics, groups and brokers. Mirrors kafka.server.ConfigHelper.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::config::describe::{
    DescribedKey, describe_broker, describe_cluster_default, describe_own_default, describe_topic,
};
use broker_common::security::{Operation, ResourceType};
use proto::kafka::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use proto::kafka::{ErrorCode, Refusal, Str};

use super::group_configs::{self, is_group};
use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics;
use crate::handlers::{Call, Handled, unique_by};
use crate::loggers;

/// Resource types (ConfigResource.Type).
pub(super) const TOPIC: i8 = 2;
pub(in crate::handlers) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;

pub(in crate::handlers) fn handle(call: Call, request: DescribeConfigsRequest) -> Handled {
    let elsewhere = topics_hosted_elsewhere(&call, &request);
    if elsewhere.is_empty() {
        return call.answer_now(&respond(&call, &request, &Unread::new()));
    }

    Handled::pending(async move {
        let timer = StallTimer::new(&call.peer);
        let reads =
            join_each(elsewhere.iter(), |topic| timer.repeat(|| read_overrides(&call, topic)))
                .await;

        let mut unread = Unread::new();
        for (topic, read) in elsewhere.into_iter().zip(reads) {
            if let Err(refused) = read {
                unread.insert(topic, refused);
            }
        }
        call.answer(&respond(&call, &request, &unread))
    })
}

async fn read_overrides(call: &Call, topic: &str) -> Result<(), Refusal> {
    let read = call.broker.settings.try_read_topic_overrides(topic).await;
    read.map_err(|e| topics::zk_refusal(&e))
}

/// Topics whose configuration ZooKeeper has not returned. Defaults in its place would look like the topic's settings.
type Unread = BTreeMap<Str, Refusal>;

/// Topics that only other brokers have: this broker was never sent their configuration.
fn topics_hosted_elsewhere(call: &Call, request: &DescribeConfigsRequest) -> BTreeSet<Str> {
    let image = call.broker.metadata.load();
    let topics = request.resources.iter().filter(|r| r.resource_type == TOPIC);
    let is_elsewhere = |name: &Str| {
        image.topic(name).is_some_and(|topic| {
            let mut partitions = topic.partitions.values();
            partitions.all(|p| !p.replicas.contains(&call.broker.id))
        })
    };

    let names = topics.map(|resource| resource.resource_name.clone());
    // the time of a read would tell a client without the permission that the topic exists
    let is_seen = |name: &Str| call.may_list(Operation::DescribeConfigs, ResourceType::Topic, name);
    names.filter(is_elsewhere).filter(is_seen).collect()
}

fn respond(
    call: &Call,
    request: &DescribeConfigsRequest,
    unread: &Unread,
) -> DescribeConfigsResponse {
    let resources = unique_by(&request.resources, |r| (r.resource_type, &r.resource_name));
    let results = resources.map(|resource| describe(call, request, resource, unread));
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

fn describe(
    call: &Call,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
    unread: &Unread,
) -> DescribeConfigsResult {
    let mut result = DescribeConfigsResult {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..DescribeConfigsResult::default()
    };
    let entries = match unread.get(&resource.resource_name) {
        Some(refused) if resource.resource_type == TOPIC => Err(refused.clone()),
        _ => config_entries(call, resource),
    };

    match entries {
        Ok(entries) => {
            result.error_message = Some(Str::EMPTY);
            let wanted = |entry: &DescribedKey| match &resource.configuration_keys {
                Some(keys) if !keys.is_empty() => keys.iter().any(|key| **key == *entry.name),
                _ => true,
            };
            let shown = entries.into_iter().filter(wanted);
            result.configs =
                shown.map(|entry| in_version(call.api_version, request, entry)).collect();
        }
        Err(refusal) => {
            result.error_code = refusal.code;
            result.error_message = Some(refusal.text().into());
        }
    }
    result
}

/// KIP-412
fn describe_loggers() -> Vec<DescribedKey> {
    const DYNAMIC_BROKER_LOGGER_CONFIG: i8 = 6;

    let levels = proto_runtime::logging::levels();
    let logger = |(name, level): (&str, tracing::Level)| DescribedKey {
        name: name.to_owned(),
        value: Some(level.to_string()),
        source: DYNAMIC_BROKER_LOGGER_CONFIG,
        is_sensitive: false,
        read_only: false,
        kind: 0,
        documentation: "",
        synonyms: Vec::new(),
    };
    loggers::logger_levels(&levels).into_iter().map(logger).collect()
}

/// The right to see or change configurations: of a topic or group its own, else the cluster's.
pub(in crate::handlers) fn check_allowed(
    call: &Call,
    operation: Operation,
    resource_type: i8,
    name: &str,
) -> Result<(), ErrorCode> {
    let (is_allowed, code) = match resource_type {
        TOPIC => (
            call.authorize(operation, ResourceType::Topic, name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ),
        _ if is_group(call, resource_type) => (
            call.authorize(operation, ResourceType::Group, name),
            ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ),
        _ => (call.authorize_on_cluster(&[operation]), ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
    };
    if is_allowed { Ok(()) } else { Err(code) }
}

fn config_entries(
    call: &Call,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribedKey>, Refusal> {
    let allowed = check_allowed(
        call,
        Operation::DescribeConfigs,
        resource.resource_type,
        &resource.resource_name,
    );
    allowed.map_err(|code| {
        let why = match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => "Topic authorization failed.",
            ErrorCode::GROUP_AUTHORIZATION_FAILED => "Group authorization failed.",
            _ => "Cluster authorization failed.",
        };
        Refusal::new(code, why)
    })?;

    let config = call.broker.config();
    let name = &*resource.resource_name;
    match resource.resource_type {
        TOPIC => {
            topics::check_name(name)?;
            if call.broker.metadata.load().topic(name).is_none() {
                return Err(Refusal::from(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            }
            Ok(describe_topic(&config.settings, &call.broker.settings.topic_overrides(name)))
        }
        BROKER if name.is_empty() => Ok(describe_cluster_default(&config.settings)),
        BROKER => {
            check_broker(call, name)?;
            let mut described = describe_broker(&config.settings);
            let names =
                unique_by(resource.configuration_keys.as_deref().unwrap_or_default(), |name| name);
            described.extend(names.filter_map(|name| describe_own_default(&config.settings, name)));
            Ok(described)
        }
        BROKER_LOGGER => {
            check_broker(call, name)?;
            Ok(describe_loggers())
        }
        other if is_group(call, other) => group_configs::describe(call, name),
        other => Err(Refusal::new(
            ErrorCode::INVALID_REQUEST,
            format!("Unsupported resource type: {other}"),
        )),
    }
}

/// Only a broker itself knows its configuration.
fn check_broker(call: &Call, name: &str) -> Result<(), Refusal> {
    let why = match name.parse::<i32>() {
        Ok(id) if id == call.broker.id => return Ok(()),
        Ok(_) => format!(
            "Unexpected broker id, expected {} or empty string, but received {name}",
            call.broker.id
        ),
        Err(_) => format!("Broker id must be an integer, but it is: {name}"),
    };
    Err(Refusal::new(ErrorCode::INVALID_REQUEST, why))
}

fn in_version(
    version: i16,
    request: &DescribeConfigsRequest,
    entry: DescribedKey,
) -> DescribeConfigsResourceResult {
    const STATIC: i8 = 4;
    const DEFAULT: i8 = 5;

    let synonyms = entry.synonyms.into_iter().map(|synonym| DescribeConfigsSynonym {
        name: synonym.name.as_str().into(),
        value: synonym.value.as_deref().map(Str::from),
        source: synonym.source,
        ..DescribeConfigsSynonym::default()
    });

    // version 0 calls everything a default that the file or Kafka sets for a topic
    let is_default = entry.source == DEFAULT
        || (entry.source == STATIC
            && request.resources.iter().any(|resource| resource.resource_type == TOPIC));
    DescribeConfigsResourceResult {
        name: entry.name.as_str().into(),
        value: entry.value.as_deref().map(Str::from),
        read_only: entry.read_only,
        is_default: version == 0 && is_default,
        config_source: entry.source,
        is_sensitive: entry.is_sensitive,
        synonyms: if request.include_synonyms { synonyms.collect() } else { Vec::new() },
        config_type: entry.kind,
        documentation: request.include_documentation.then(|| entry.documentation.into()),
        ..DescribeConfigsResourceResult::default()
    }
}
