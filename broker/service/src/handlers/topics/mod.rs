//! Common parts of the handlers of topics: names, creation, waiting for the controller's work.
//! Mirrors org.apache.kafka.common.internals.Topic and kafka.server.ZkAdminManager.

pub(super) mod create_partitions;
pub(super) mod create_topics;
pub(super) mod delete_topics;
pub(super) mod elect_leaders;
pub(super) mod placement;
pub(super) mod reassignments;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_cluster::replication::topic_ids::new_topic_id;
use broker_common::config::TopicOverrides;
use broker_common::java_errors::explain;
use broker_storage::metadata::ClusterImage;
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::zk::ErrorCode as ZkCode;
use tokio::time::Instant;

use self::placement::Placement;
use super::request::stall_timer::StallTimer;
use crate::service::Broker;
use crate::service::roles::missed_deletions;
use broker_common::names::{LONGEST_TOPIC, is_legal_in_topics};
use broker_common::zk::json::{Assignment, BrokerInfo, TopicAssignment};
use broker_common::zk::{ZkError, paths};
pub(super) use broker_storage::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, is_internal};

/// KRaft's own topic, which no client may create
pub(super) const KRAFT_TOPIC: &str = "__cluster_metadata";

/// Returns the two fields in which an answer reports a result.
pub(super) fn code_and_message(done: Result<(), Refusal>) -> (ErrorCode, Option<Str>) {
    match done {
        Ok(()) => (ErrorCode::NONE, None),
        Err(refusal) => (refusal.code, refusal.reason().cloned()),
    }
}

/// Why this can be no topic's name.
pub(super) fn check_name(name: &str) -> Result<(), Refusal> {
    let problem = if name.is_empty() {
        "the empty string is not allowed".to_owned()
    } else if name == "." || name == ".." {
        format!("'{name}' is not allowed")
    } else if name.len() > LONGEST_TOPIC {
        format!("the length of '{name}' is longer than the max allowed length {LONGEST_TOPIC}")
    } else if !name.bytes().all(is_legal_in_topics) {
        format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        )
    } else {
        return Ok(());
    };
    Err(Refusal::new(
        ErrorCode::INVALID_TOPIC_EXCEPTION,
        format!("Topic name is invalid: {problem}"),
    ))
}

/// Why a topic of this name cannot be created.
pub(super) fn check_new(image: &ClusterImage, name: &str) -> Result<(), Refusal> {
    check_name(name)?;
    check_absent(image, name)?;
    match image.colliding_topic(name) {
        Some(other) => Err(collision(name, other)),
        None => Ok(()),
    }
}

/// Refuses a topic that would have the same metric names as another one.
pub(super) fn collision(name: &str, other: &str) -> Refusal {
    let why = format!("Topic '{name}' collides with existing topics: {other}");
    Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, why)
}

pub(super) fn check_absent(image: &ClusterImage, name: &str) -> Result<(), Refusal> {
    match image.topic(name) {
        Some(_) => Err(exists(name)),
        None => Ok(()),
    }
}

fn exists(name: &str) -> Refusal {
    Refusal::new(ErrorCode::TOPIC_ALREADY_EXISTS, format!("Topic '{name}' already exists."))
}

/// A topic that is being deleted is in no broker's metadata, but its name is taken until all its replicas are gone.
pub(super) async fn check_deletion(broker: &Broker, name: &str) -> Result<(), Refusal> {
    let marked = broker.zk.is_marked_for_deletion(name).await;
    if !marked.map_err(|e| controller_refusal(&e))? {
        return Ok(());
    }

    let absent =
        describe_absent_replicas(broker, name).await.map_err(|e| controller_refusal(&e))?;
    let why = format!("Topic '{name}' is marked for deletion.");
    let why = match absent {
        Some(away) => format!("{why} It waits for {away}."),
        None => why,
    };
    Err(Refusal::new(ErrorCode::TOPIC_ALREADY_EXISTS, why))
}

/// Names the absent brokers for which the deletion of a topic waits.
async fn describe_absent_replicas(broker: &Broker, name: &str) -> Result<Option<String>, ZkError> {
    let mut awaited = Vec::new();
    let skips_absent = missed_deletions::is_enabled(&broker.config());
    if !skips_absent {
        let topic = broker.zk.read_topic(name).await?;
        let partitions = topic.into_iter().flat_map(|(topic, _)| topic.partitions);
        awaited.extend(partitions.flat_map(|(_, assignment)| assignment.replicas));
    }

    let image = broker.metadata.load();
    let offsets = image.topic(OFFSETS_TOPIC).into_iter().flat_map(|one| one.partitions.values());
    let offsets = offsets.filter(|one| skips_absent || one.replicas.len() > 1);
    awaited.extend(offsets.filter(|one| one.leader < 0).flat_map(|one| &one.isr));
    Ok(describe_absent_brokers(&image, awaited))
}

/// Waits until `deadline` while the controller deletes a topic of this name, if no absent broker can prevent that. A broker that
/// has just died delays a deletion until the controller notices its death.
pub(super) async fn wait_for_deletion(broker: &Broker, name: &str, deadline: Instant) {
    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    let ended = async {
        while broker.zk.is_marked_for_deletion(name).await.unwrap_or(false)
            && matches!(describe_absent_replicas(broker, name).await, Ok(None))
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout_at(deadline, ended).await;
}

/// The brokers of these that are not there, as text for a message.
pub(super) fn describe_absent_brokers(
    image: &ClusterImage,
    brokers: impl IntoIterator<Item = i32>,
) -> Option<String> {
    let away = brokers.into_iter().filter(|id| !image.nodes.contains_key(id));
    let away: BTreeSet<i32> = away.collect();
    let ids: Vec<String> = away.iter().map(ToString::to_string).collect();
    let ids = ids.join(", ");
    (!away.is_empty()).then(|| format!("broker {ids}, probably not running"))
}

/// Partitions that a topic may have: about as many as its znode holds, of which ZooKeeper takes a megabyte. A number
/// with zeros too many would take all memory.
pub(super) const MAX_PARTITIONS: usize = 100_000;

/// Partitions that one request may make in all its topics: placing them is work for the thread of a connection.
pub(super) const MAX_PARTITIONS_AT_ONCE: usize = 10 * MAX_PARTITIONS;

/// Topics that one request may make: the answer has every setting of each, a hundred times as much as was asked.
pub(super) const MAX_TOPICS_AT_ONCE: usize = 10_000;

/// Writes a new topic's znodes.
pub(super) async fn create(
    broker: &Broker,
    name: &str,
    partitions: BTreeMap<i32, Vec<i32>>,
    configs: &TopicOverrides,
) -> Result<TopicAssignment, Refusal> {
    // A disk that is mounted later would hide the only copy of the new topic's records.
    let awaits_disk =
        broker.replicas.inventory().is_some_and(|inventory| inventory.may_await_disk());
    if awaits_disk && broker.metadata.load().nodes.len() == 1 {
        let why = "The only broker waits for its disk. Mount that, or run kafka-recover.sh.";
        return Err(Refusal::new(ErrorCode::KAFKA_STORAGE_ERROR, why));
    }

    let partitions = partitions
        .into_iter()
        .map(|(index, replicas)| (index, Assignment { replicas, ..Assignment::default() }));
    let topic = TopicAssignment { id: Some(new_topic_id()), partitions: partitions.collect() };
    match broker.zk.create_topic(name, &topic, configs).await {
        Ok(()) => {
            if !configs.is_empty() {
                broker.settings.set_topic_overrides(name, configs.clone());
            }
            Ok(topic)
        }
        Err(e) if e.has_code(ZkCode::NodeExists) => {
            check_deletion(broker, name).await?;
            Err(exists(name))
        }
        Err(e) => Err(controller_refusal(&e)),
    }
}

pub(super) fn zk_refusal(error: &ZkError) -> Refusal {
    let code = match error {
        ZkError::UnknownSettings(why) => return Refusal::new(ErrorCode::INVALID_CONFIG, why),
        ZkError::ChangedSettings => ErrorCode::INVALID_UPDATE_VERSION,
        // partitions or their replicas are too many
        ZkError::TooLong(_) => ErrorCode::INVALID_PARTITIONS,
        _ if error.is_unreachable() => ErrorCode::REQUEST_TIMED_OUT,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    };
    Refusal::new(code, explain(code, format_args!("ZooKeeper: {error}")))
}

/// As [`zk_refusal`], for a request that only the controller serves. That role ends with the session, and clients then ask
/// the next controller.
pub(super) fn controller_refusal(error: &ZkError) -> Refusal {
    if error.is_unreachable() { ErrorCode::NOT_CONTROLLER.into() } else { zk_refusal(error) }
}

/// Waits until this many partitions of a topic have leaders; whether they have.
pub(super) async fn wait_for_leaders(
    broker: &Broker,
    name: &str,
    partitions: usize,
    deadline: Instant,
) -> bool {
    let led = broker.metadata.wait_for(|image| {
        image.topic(name).is_some_and(|topic| {
            topic.partitions.len() >= partitions && topic.partitions.values().all(|p| p.leader >= 0)
        })
    });
    tokio::time::timeout_at(deadline, led).await.is_ok()
}

/// When a request's timeout is over that begins now.
pub(super) fn deadline(timeout_ms: i32) -> Instant {
    Instant::now() + Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

/// Replication factor of an internal topic at its creation: as many as brokers live, if that is more than half of what
/// is wanted. So groups and transactions work with one of three machines away, and the controller adds the rest when it
/// is back. (Java waits until all are there.) A factor below `min_in_sync` would lower that limit too.
fn initial_replication_factor(wanted: i32, min_in_sync: i32, live: usize) -> i32 {
    match i32::try_from(live) {
        Ok(live) if live < wanted && live > wanted / 2 && live >= min_in_sync => live,
        _ => wanted,
    }
}

/// Whether the controller adds the missing replicas of internal topics. Ours does, and announces a lease.
async fn controller_adds_replicas(broker: &Broker, controller: i32) -> bool {
    if controller == broker.id {
        return true;
    }
    let Ok(client) = broker.zk.client() else {
        return false;
    };
    let node = client.get_data(&paths::broker_id(controller), false).await;
    let info = node.ok().and_then(|(data, _)| BrokerInfo::decode(&data?).ok());
    info.is_some_and(|info| info.lease.is_some())
}

/// Creates a topic that a client has asked about, with the broker's defaults; an internal one with its own. The error
/// is for the client's answer meanwhile.
pub(super) async fn auto_create(broker: &Broker, name: &str, timer: &StallTimer) -> Refusal {
    let config = broker.config().clone();
    let image = broker.metadata.load_full();
    let overrides = |pairs: &[(&str, &str)]| -> TopicOverrides {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    };

    let may_grow = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&name)
        && controller_adds_replicas(broker, image.controller_id.unwrap_or(-1)).await;
    let placement = Placement::new(broker, &image);
    let live = if may_grow { placement.broker_count() } else { 0 };
    let initial = |wanted: i16, min_in_sync: i32| match i16::try_from(live) {
        Ok(live @ 1..) if config.internal_topics_start_small => live.min(wanted).into(),
        _ => initial_replication_factor(wanted.into(), min_in_sync, live),
    };

    let (partitions, factor, overrides) = match name {
        OFFSETS_TOPIC => (
            config.offsets_topic_num_partitions,
            initial(
                config.offsets_topic_replication_factor,
                config.topic_defaults.min_insync_replicas,
            ),
            overrides(&[
                ("cleanup.policy", "compact"),
                ("compression.type", "producer"),
                ("segment.bytes", &config.offsets_topic_segment_bytes.to_string()),
            ]),
        ),
        TRANSACTIONS_TOPIC => (
            config.transaction_state_log_num_partitions,
            initial(
                config.transaction_state_log_replication_factor,
                config.transaction_state_log_min_isr,
            ),
            overrides(&[
                ("cleanup.policy", "compact"),
                ("compression.type", "uncompressed"),
                ("min.insync.replicas", &config.transaction_state_log_min_isr.to_string()),
                ("segment.bytes", &config.transaction_state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false"),
            ]),
        ),
        _ => {
            let (partitions, factor) = config.auto_creation_defaults();
            (partitions, factor, TopicOverrides::new())
        }
    };

    let size = |value: i32| usize::try_from(value).unwrap_or(0);
    let made = match check_new(&image, name) {
        Ok(()) => placement.assign(size(partitions), size(factor), 0, None),
        Err(refused) => Err(refused),
    };
    let created = match made {
        // The client asks again. Each wait would hold up the other requests of its connection.
        Ok(_) if !broker.zk.is_connected() => Err(ErrorCode::REQUEST_TIMED_OUT.into()),
        Ok(partitions) => {
            let create = create(broker, name, partitions, &overrides);
            timer.run(create).await.map(drop)
        }
        Err(refused) => Err(refused),
    };

    match created {
        Ok(()) => Refusal::from(ErrorCode::LEADER_NOT_AVAILABLE),
        Err(Refusal {
            code:
                ErrorCode::TOPIC_ALREADY_EXISTS
                | ErrorCode::REQUEST_TIMED_OUT
                | ErrorCode::NOT_CONTROLLER,
            message,
        }) => Refusal { code: ErrorCode::LEADER_NOT_AVAILABLE, message },
        Err(refused) => refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offsets_topic_waits_for_more_than_half_of_its_replicas() {
        let factors = [1, 2, 3, 4].map(|live| initial_replication_factor(3, 2, live));
        assert_eq!(factors, [3, 2, 3, 3]);
        assert_eq!(initial_replication_factor(1, 1, 0), 1);
        assert_eq!(initial_replication_factor(2, 1, 1), 2);
        assert_eq!(initial_replication_factor(3, 3, 2), 3);
    }

    #[test]
    fn names_follow_kafkas_rules() {
        for good in ["a", "a.b_c-D9", "__consumer_offsets"] {
            assert!(check_name(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a b", "a/b", "ä"] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
        assert!(check_name(&"x".repeat(249)).is_ok());
        assert!(check_name(&"x".repeat(250)).is_err());
    }
}
