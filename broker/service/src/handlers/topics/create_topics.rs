//! CreateTopics: checks, writes the znodes, waits for leaders. The controller takes it from
//! there, as it does for topics that tools write. Mirrors ZkAdminManager.createTopics.

use std::collections::{BTreeMap, HashMap, HashSet};

use broker_common::config::describe::describe_topic;
use broker_common::config::{TopicConfig, TopicOverrides};
use broker_common::java_errors::format_collection;
use broker_common::security::{Operation, ResourceType};
use broker_common::zk::json::TopicAssignment;
use broker_storage::limits::Limit;
use broker_storage::metadata::{ClusterImage, metric_name};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto_runtime::sync::{Mutex, MutexGuard};

use super::placement::Placement;
use crate::handlers::request::limits::report_limit;
use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics;
use crate::handlers::{Call, Handled};

/// The first version in which more topics than a quota allows are refused.
const FIRST_STRICT_QUOTA_VERSION: i16 = 6;

/// State that the topics of one request share. They are checked in order, and written side by side.
struct Creation {
    validate_only: bool,
    timer: StallTimer,
    /// The end of the wait for names that are being deleted.
    deletion_deadline: tokio::time::Instant,
    /// the topics that have passed their checks, by their metric names; the metadata does not have them yet
    accepted: Mutex<HashMap<String, Str>>,
}

impl Creation {
    fn accepted(&self) -> MutexGuard<'_, HashMap<String, Str>> {
        self.accepted.lock()
    }
}

pub(in crate::handlers) fn handle(call: Call, request: CreateTopicsRequest) -> Handled {
    Handled::pending(async move {
        let timer = StallTimer::with_timeout(&call.peer, request.timeout_ms);
        let creation = Creation {
            validate_only: request.validate_only,
            deletion_deadline: timer.half_time(),
            timer,
            accepted: Mutex::default(),
        };
        let admitted = request.topics.iter().zip(admit_topics(&call, &request));
        let created = join_each(admitted, |(topic, admission)| {
            create_if_admitted(&call, &creation, topic, admission)
        })
        .await;

        let deadline = topics::deadline(request.timeout_ms);
        let results = join_each(created.into_iter(), |(mut result, partitions)| {
            let broker = &call.broker;
            let must_wait = result.error_code == ErrorCode::NONE && !request.validate_only;
            async move {
                if must_wait
                    && !topics::wait_for_leaders(broker, &result.name, partitions, deadline).await
                {
                    result.error_code = ErrorCode::REQUEST_TIMED_OUT;
                }
                result
            }
        })
        .await;
        call.answer(&CreateTopicsResponse { topics: results, ..CreateTopicsResponse::default() })
    })
}

/// Decides for each topic whether this request may create it.
fn admit_topics(call: &Call, request: &CreateTopicsRequest) -> Vec<Result<(), Refusal>> {
    let mut count: HashMap<&Str, usize> = HashMap::new();
    for topic in &request.topics {
        *count.entry(&topic.name).or_default() += 1;
    }

    let is_controller = call.broker.cluster.is_controller();
    let needs_each = is_controller && !call.is_allowed_on_cluster(Operation::Create);
    let names = request.topics.iter().map(|topic| &topic.name);
    let names = names.filter(|name| needs_each && name.as_str() != topics::KRAFT_TOPIC);
    let denied = call.denied_names(Operation::Create, ResourceType::Topic, names);

    let mut admissions = Vec::with_capacity(request.topics.len());
    let reached_limit = find_reached_limit(request, call.broker.config().num_partitions);
    for topic in &request.topics {
        admissions.push(if !is_controller {
            Err(Refusal::from(ErrorCode::NOT_CONTROLLER))
        } else if &*topic.name == topics::KRAFT_TOPIC {
            let why = format!("Creation of internal topic {} is prohibited.", &*topic.name);
            Err(Refusal::new(ErrorCode::INVALID_REQUEST, why))
        } else if count[&topic.name] > 1 {
            let why = "Found multiple entries for this topic.".to_owned();
            Err(Refusal::new(ErrorCode::INVALID_REQUEST, why))
        } else if denied.contains(&topic.name) {
            let why = "Authorization failed.".to_owned();
            Err(Refusal::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, why))
        } else if let Some(limit) = reached_limit {
            report_limit(limit, format_args!("client {}", call.peer.address));
            Err(limit.to_refusal(ErrorCode::POLICY_VIOLATION))
        } else {
            Ok(())
        });
    }
    admissions
}

/// Returns the limit that refuses all topics of a request. Apache's KRaft controller does the same above 10,000 partitions, and its
/// broker with ZooKeeper has no limit.
fn find_reached_limit(request: &CreateTopicsRequest, default_partitions: i32) -> Option<Limit> {
    if request.topics.len() > topics::MAX_TOPICS_AT_ONCE {
        return Some(Limit::NewTopics(topics::MAX_TOPICS_AT_ONCE));
    }

    let count_partitions = |topic: &CreatableTopic| {
        let count =
            if topic.num_partitions == -1 { default_partitions } else { topic.num_partitions };
        let count = usize::try_from(count).unwrap_or(0);
        if topic.assignments.is_empty() { count } else { topic.assignments.len() }
    };
    let partitions = request.topics.iter().map(count_partitions).fold(0, usize::saturating_add);
    let limit = topics::MAX_PARTITIONS_AT_ONCE;
    (partitions > limit).then_some(Limit::NewPartitions(limit))
}

/// Returns a topic's result, and the number of its new partitions.
async fn create_if_admitted(
    call: &Call,
    creation: &Creation,
    topic: &CreatableTopic,
    admission: Result<(), Refusal>,
) -> (CreatableTopicResult, usize) {
    let created = match admission {
        Ok(()) => create(call, creation, topic).await,
        Err(refusal) => Err(refusal),
    };
    let partitions = created.as_ref().map_or(0, |(assignment, _)| assignment.partitions.len());
    (topic_result(call, topic, created), partitions)
}

async fn create(
    call: &Call,
    creation: &Creation,
    topic: &CreatableTopic,
) -> Result<(TopicAssignment, TopicOverrides), Refusal> {
    // The checks of a large topic take time, and other connections share the thread.
    tokio::task::yield_now().await;

    let image = call.broker.metadata.load_full();
    topics::check_absent(&image, &topic.name)?;
    let mut configs = TopicOverrides::new();
    let mut null = Vec::new();
    for config in &topic.configs {
        match &config.value {
            Some(value) => {
                configs.insert(config.name.to_string(), value.to_string());
            }
            None => null.push(config.name.as_str()),
        }
    }
    if !null.is_empty() {
        let names = null.join(",");
        let why = format!("Null value not supported for topic configs: {names}");
        return Err(Refusal::new(ErrorCode::INVALID_CONFIG, why));
    }
    let partitions = replica_assignment(call, topic, &image)?;
    topics::check_new(&image, &topic.name)?;
    if let Some(other) = creation.accepted().get(&metric_name(&topic.name)) {
        return Err(topics::collision(&topic.name, other));
    }
    TopicConfig::validate(&configs)
        .map_err(|why| Refusal::new(ErrorCode::INVALID_CONFIG, why.to_string()))?;

    let deletion = topics::wait_for_deletion(&call.broker, &topic.name, creation.deletion_deadline);
    if creation.validate_only {
        deletion.await;
        creation.timer.run(topics::check_deletion(&call.broker, &topic.name)).await?;
        let partitions = partitions.into_iter().map(|(index, replicas)| {
            (index, broker_common::zk::json::Assignment { replicas, ..Default::default() })
        });
        return Ok((TopicAssignment { id: None, partitions: partitions.collect() }, configs));
    }
    call.charge_mutations(partitions.len(), FIRST_STRICT_QUOTA_VERSION)?;
    creation.accepted().insert(metric_name(&topic.name), topic.name.clone());

    deletion.await;
    let write = topics::create(&call.broker, &topic.name, partitions, &configs);
    let made = creation.timer.run(write).await?;
    Ok((made, configs))
}

/// The assignment of the request, or one that follows from its numbers and the broker's defaults.
fn replica_assignment(
    call: &Call,
    topic: &CreatableTopic,
    image: &ClusterImage,
) -> Result<BTreeMap<i32, Vec<i32>>, Refusal> {
    let config = call.broker.config();
    let placement = Placement::new(&call.broker, image);
    if topic.assignments.is_empty() {
        let count =
            if topic.num_partitions == -1 { config.num_partitions } else { topic.num_partitions };
        let factor = if topic.replication_factor == -1 {
            config.default_replication_factor
        } else {
            topic.replication_factor.into()
        };
        let size = |value: i32| usize::try_from(value).unwrap_or(0);
        return placement.assign(size(count), size(factor), 0, None);
    }

    if topic.num_partitions != -1 || topic.replication_factor != -1 {
        return Err(Refusal::new(
            ErrorCode::INVALID_REQUEST,
            "Both numPartitions or replicationFactor and replicasAssignments were set. Both cannot be used at the same time.",
        ));
    }

    let mut partitions = BTreeMap::new();
    for assignment in &topic.assignments {
        partitions.insert(assignment.partition_index, assignment.broker_ids.clone());
    }

    check_assignment(&partitions)?;
    if config.node.is_some() {
        placement.check_manual(&partitions)?;
    }
    Ok(partitions)
}

/// Partitions count from 0 without a gap, each with as many replicas. A new topic may have some on brokers that are away:
/// they get them when they come.
fn check_assignment(partitions: &BTreeMap<i32, Vec<i32>>) -> Result<(), Refusal> {
    let factor = partitions.values().next().map_or(0, Vec::len);
    let why = if factor == 0 || partitions.values().any(|replicas| replicas.len() != factor) {
        "All partitions should have the same number of replicas.".to_owned()
    } else if partitions.values().any(|replicas| has_duplicates(replicas)) {
        let entries = partitions.iter().map(|(index, replicas)| {
            format!("{index} -> {}", format_collection("ArrayBuffer", replicas))
        });
        let all = format_collection("HashMap", entries);
        format!("Duplicate replica assignment found: {all}")
    } else if !partitions.keys().copied().eq((0..).take(partitions.len())) {
        "partitions should be a consecutive 0-based integer sequence".to_owned()
    } else {
        return Ok(());
    };
    Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, why))
}

pub(super) fn has_duplicates(replicas: &[i32]) -> bool {
    let mut seen = HashSet::new();
    !replicas.iter().all(|id| seen.insert(id))
}

fn topic_result(
    call: &Call,
    topic: &CreatableTopic,
    created: Result<(TopicAssignment, TopicOverrides), Refusal>,
) -> CreatableTopicResult {
    let name = topic.name.clone();
    let sees_configs = call.may_list(Operation::DescribeConfigs, ResourceType::Topic, &name);
    let hidden = if sees_configs { ErrorCode::NONE } else { ErrorCode::TOPIC_AUTHORIZATION_FAILED };
    match created {
        Err(Refusal { code: error_code, message }) => CreatableTopicResult {
            name,
            error_code,
            error_message: message,
            // some clients take null for "may not be seen"
            configs: Some(Vec::new()),
            topic_config_error_code: match error_code {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED => hidden.0,
                _ => 0,
            },
            ..CreatableTopicResult::default()
        },
        // the client may create the topic and not know what it is like
        Ok(_) if !sees_configs => CreatableTopicResult {
            name,
            topic_config_error_code: hidden.0,
            configs: Some(Vec::new()),
            ..CreatableTopicResult::default()
        },
        Ok((made, overrides)) => CreatableTopicResult {
            name,
            topic_id: made.id.unwrap_or_default(),
            num_partitions: i32::try_from(made.partitions.len()).unwrap_or(i32::MAX),
            replication_factor: made
                .partitions
                .values()
                .next()
                .and_then(|p| i16::try_from(p.replicas.len()).ok())
                .unwrap_or(-1),
            // older answers have no place for them
            configs: (call.api_version >= 5).then(|| describe_configs(call, &overrides)),
            ..CreatableTopicResult::default()
        },
    }
}

fn describe_configs(call: &Call, overrides: &TopicOverrides) -> Vec<CreatableTopicConfigs> {
    let described = describe_topic(&call.broker.config().settings, overrides);
    let entries = described.into_iter().map(|entry| CreatableTopicConfigs {
        name: entry.name.as_str().into(),
        value: entry.value.as_deref().map(Str::from),
        read_only: entry.read_only,
        config_source: entry.source,
        is_sensitive: entry.is_sensitive,
        ..CreatableTopicConfigs::default()
    });
    entries.collect()
}
