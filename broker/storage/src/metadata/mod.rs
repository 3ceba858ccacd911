//! Metadata of the cluster on this broker: brokers, topics, leaders.
//!
//! Readers take no lock, because UpdateMetadata makes a new value. Its maps are persistent (`SharedMap`), so a change copies only
//! what it changes.

mod cache;
mod image;

pub use broker_common::names::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
pub use cache::MetadataCache;
pub use image::{ClusterImage, Node, NodeEndPoint, PartitionImage, TopicImage, metric_name};

/// A persistent map, for shared state that is replaced as a whole. A clone shares all entries, and a change copies only the
/// path to its entry.
pub type SharedMap<K, V> = rpds::HashTrieMapSync<K, V, hashbrown::DefaultHashBuilder>;
