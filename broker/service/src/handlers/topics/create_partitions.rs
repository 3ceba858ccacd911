//! CreatePartitions: writes a longer assignment; the controller does the rest. Mirrors
//! ZkAdminManager.createPartitions.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker_common::java_errors::join;
use broker_common::names::{TopicPartition, is_internal};
use broker_common::security::{Operation, ResourceType};
use broker_common::zk::json::Assignment;
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::zk::ErrorCode as ZkCode;

use super::create_topics;
use super::placement::Placement;
use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics;
use crate::handlers::{Call, Handled, unique_by};
use crate::service::cluster::Connections;
use crate::service::cluster::end_offsets::fetch_end_offsets;

/// The first version in which more partitions than a quota allows are refused.
const FIRST_STRICT_QUOTA_VERSION: i16 = 3;

pub(in crate::handlers) fn handle(call: Call, request: CreatePartitionsRequest) -> Handled {
    Handled::pending(async move {
        let mut count: HashMap<&Str, usize> = HashMap::new();
        for topic in &request.topics {
            *count.entry(&topic.name).or_default() += 1;
        }
        let is_controller = call.broker.cluster.is_controller();
        let names = request.topics.iter().map(|topic| &topic.name);
        let names = names.filter(|name| is_controller && count[*name] == 1);
        let denied = call.denied_names(Operation::Alter, ResourceType::Topic, names);

        // of a name that is there more than once nothing is done, and it gets one answer
        let distinct: Vec<_> = unique_by(&request.topics, |topic| &topic.name).collect();
        let timer = StallTimer::with_timeout(&call.peer, request.timeout_ms);
        let additions = join_each(distinct.iter(), |topic| async {
            if !is_controller {
                Err(Refusal::from(ErrorCode::NOT_CONTROLLER))
            } else if count[&topic.name] > 1 {
                Err(Refusal::new(ErrorCode::INVALID_REQUEST, "Duplicate topic in request."))
            } else if denied.contains(&topic.name) {
                let why = "The topic authorization is failed.".to_owned();
                Err(Refusal::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, why))
            } else {
                timer.run(add_partitions(&call, topic, request.validate_only)).await
            }
        })
        .await;
        let grown: Vec<_> = distinct.iter().map(|topic| &topic.name).zip(additions).collect();

        let mut results = Vec::with_capacity(grown.len());
        let deadline = topics::deadline(request.timeout_ms);
        let broker = &call.broker;
        let validate_only = request.validate_only;
        let led = join_each(grown.iter(), |(name, done)| async move {
            match done {
                Ok(count) if !validate_only => {
                    topics::wait_for_leaders(broker, name, *count, deadline).await
                }
                _ => true,
            }
        })
        .await;
        for ((name, done), led) in grown.into_iter().zip(led) {
            let (error_code, error_message) = match done {
                Ok(_) if led => (ErrorCode::NONE, None),
                Ok(_) => (ErrorCode::REQUEST_TIMED_OUT, None),
                Err(refusal) => (refusal.code, refusal.message),
            };
            results.push(CreatePartitionsTopicResult {
                name: name.clone(),
                error_code,
                error_message,
                ..CreatePartitionsTopicResult::default()
            });
        }
        call.answer(&CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() })
    })
}

/// Checks the replicas of `count` new partitions. Unlike a new topic, they need known brokers (Java:
/// `AdminZkClient.validateReplicaAssignment`).
fn check_assignment(
    given: &BTreeMap<i32, Vec<i32>>,
    count: usize,
    factor: usize,
    image: &ClusterImage,
    placement: &Placement<'_>,
) -> Result<(), Refusal> {
    let refuse = |why: String| Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
    let brokers = given.values().flatten();
    let unknown: BTreeSet<_> = brokers.filter(|id| !placement.has_broker(**id)).collect();
    if !unknown.is_empty() {
        let unknown = join(unknown);
        let live = join(image.nodes.keys());
        return refuse(format!(
            "Unknown broker(s) in replica assignment: {unknown}. Available brokers: {live}."
        ));
    }

    if given.len() != count {
        return refuse(format!(
            "Increasing the number of partitions by {count} but {} assignments provided.",
            given.len()
        ));
    }

    for (index, replicas) in given {
        if replicas.is_empty() {
            return refuse(format!(
                "Cannot have replication factor of 0 for partition id {index}."
            ));
        }
        if create_topics::has_duplicates(replicas) {
            return refuse(format!(
                "Duplicate brokers not allowed in replica assignment: {} for partition id {index}.",
                join(replicas)
            ));
        }
    }

    let others = given.iter().filter(|(_, replicas)| replicas.len() != factor);
    let (indexes, factors): (Vec<i32>, Vec<usize>) =
        others.map(|(index, replicas)| (*index, replicas.len())).unzip();
    if indexes.is_empty() {
        return Ok(());
    }

    refuse(format!(
        "Inconsistent replication factor between partitions, partition 0 has {factor} while partitions [{}] have \
         replication factors [{}], respectively.",
        join(indexes),
        join(factors)
    ))
}

/// Refuses more partitions for a coordinator's topic, unless all `count` partitions are known to be empty. The number of
/// partitions decides which of them has the state of a group or a transactional id. Apache's broker accepts the request.
async fn check_unused(call: &Call, topic: &str, count: usize) -> Result<(), Refusal> {
    let partitions = (0..).take(count).map(|index| TopicPartition::new(topic, index)).collect();
    let connections = Arc::new(Connections::new("partitions"));
    let ends = fetch_end_offsets(&call.broker.cluster, &connections, partitions).await;
    if ends.len() == count && ends.values().all(|end| *end == 0) {
        return Ok(());
    }

    let why = format!(
        "The number of partitions for the internal topic {topic} cannot be changed: its coordinators would no longer find the \
         offsets or transactions that they have stored."
    );
    Err(Refusal::new(ErrorCode::INVALID_PARTITIONS, why))
}

/// Adds partitions, and returns the new number.
async fn add_partitions(
    call: &Call,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<usize, Refusal> {
    let broker = &call.broker;
    let image = broker.metadata.load_full();
    let read =
        broker.zk.read_topic(&topic.name).await.map_err(|e| topics::controller_refusal(&e))?;
    let Some((mut assignment, version)) = read else {
        let why = format!("The topic '{}' does not exist.", &*topic.name);
        return Err(Refusal::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
    };

    let marked = broker.zk.is_marked_for_deletion(&topic.name).await;
    if marked.map_err(|e| topics::controller_refusal(&e))? {
        let why = "The topic is queued for deletion.".to_owned();
        return Err(Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, why));
    }

    // between its steps a reassignment would overwrite what is written here
    let mut partitions = assignment.partitions.values();
    if partitions.any(Assignment::is_being_reassigned) {
        let why =
            format!("A partition reassignment is in progress for the topic '{}'.", &*topic.name);
        return Err(Refusal::new(ErrorCode::REASSIGNMENT_IN_PROGRESS, why));
    }

    let old = assignment.partitions.len();
    let wanted = usize::try_from(topic.count).unwrap_or(0);
    if wanted <= old {
        let why = if wanted == old {
            format!("Topic already has {old} partitions.")
        } else {
            format!(
                "Topic currently has {old} partitions, which is higher than the requested {}.",
                topic.count
            )
        };
        return Err(Refusal::new(ErrorCode::INVALID_PARTITIONS, why));
    }

    if is_internal(&topic.name) {
        check_unused(call, &topic.name, old).await?;
    }

    let first =
        assignment.partitions.values().next().map(|p| p.replicas.clone()).unwrap_or_default();
    let placement = Placement::new(broker, &image);
    let new = match &topic.assignments {
        None => placement.assign(wanted - old, first.len(), old, first.first().copied())?,
        Some(given) => {
            let start = i32::try_from(old).unwrap_or(i32::MAX);
            let given: BTreeMap<i32, Vec<i32>> = (start..)
                .zip(given.iter().map(|assignment| assignment.broker_ids.clone()))
                .collect();
            check_assignment(&given, wanted - old, first.len(), &image, &placement)?;
            placement.check_manual(&given)?;
            given
        }
    };

    if validate_only {
        return Ok(wanted);
    }

    call.charge_mutations(new.len(), FIRST_STRICT_QUOTA_VERSION)?;
    for (index, replicas) in new {
        assignment.partitions.insert(index, Assignment { replicas, ..Assignment::default() });
    }

    match broker.zk.set_topic(&topic.name, &assignment, version).await {
        Ok(()) => Ok(wanted),
        Err(e) if e.has_code(ZkCode::BadVersion) => Err(Refusal::new(
            ErrorCode::REASSIGNMENT_IN_PROGRESS,
            "The topic is being changed by somebody else.",
        )),
        Err(e) => Err(topics::controller_refusal(&e)),
    }
}
