//! Common parts of the handlers of records: names of partitions, what the cluster knows of them.

pub(super) mod delete_records;
pub(super) mod fetch;
pub(super) mod gaps;
pub(super) mod list_offsets;
pub(super) mod offset_for_leader_epoch;
pub(super) mod pace;
pub(super) mod produce;

use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use proto::kafka::{ErrorCode, Str};

use super::security::access::DeniedNames;

pub(super) fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition::new(topic, partition)
}

/// Whether the cluster has such a partition.
pub(super) fn check_known(
    image: &ClusterImage,
    topic: &str,
    partition: i32,
) -> Result<(), ErrorCode> {
    match image.partition(topic, partition) {
        Some(_) => Ok(()),
        None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    }
}

/// Whether the client may use a partition. An unauthorized client does not learn whether the partition exists.
pub(super) fn check_allowed(
    denied: &DeniedNames,
    image: &ClusterImage,
    topic: &str,
    partition: i32,
) -> Result<(), ErrorCode> {
    if denied.contains(topic) {
        Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    } else {
        check_known(image, topic, partition)
    }
}

type Address = (Str, i32, Option<Str>);

/// Id and epoch of a partition's leader, and where it listens.
pub(super) fn leader_of(
    image: &ClusterImage,
    topic: &str,
    partition: i32,
    listener: &str,
) -> (i32, i32, Option<Address>) {
    let Some(known) = image.partition(topic, partition) else {
        return (-1, -1, None);
    };
    let node = image.nodes.get(&known.leader);
    let address = node.and_then(|node| {
        let point = node.end_point(listener)?;
        Some((point.host.clone(), point.port, node.rack.clone()))
    });
    (known.leader, known.leader_epoch, address)
}
