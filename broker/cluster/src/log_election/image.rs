//! Finds the partitions of one broker in the cluster's metadata.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::metadata::{ClusterImage, PartitionImage};

use crate::controller::leader_choice::NO_LEADER;

/// The partitions of which broker `id` has one of several replicas.
fn replicated(image: &ClusterImage, id: BrokerId) -> impl Iterator<Item = (&str, &PartitionImage)> {
    let all = image
        .topics
        .values()
        .flat_map(|topic| topic.partitions.values().map(|one| (&*topic.name, &**one)));
    all.filter(move |(_, one)| one.replicas.len() > 1 && one.replicas.contains(&id.get()))
}

pub(super) fn leaderless(image: &ClusterImage, id: BrokerId) -> BTreeSet<TopicPartition> {
    let without = replicated(image, id).filter(|(_, one)| one.leader == NO_LEADER.get());
    without.map(|(topic, one)| TopicPartition::new(topic, one.index)).collect()
}

/// A number that changes with the leaders and the ISRs of this broker's replicated partitions. `None`: it has none.
pub(super) fn hash_roles(image: &ClusterImage, id: BrokerId) -> Option<u64> {
    let hashes = replicated(image, id).map(|(topic, one)| {
        let mut hasher = DefaultHasher::new();
        (topic, one.index, one.leader_epoch, &one.isr).hash(&mut hasher);
        hasher.finish()
    });
    hashes.reduce(u64::wrapping_add)
}
