//! Metadata of the cluster on this broker: brokers, topics, leaders.

mod cache;
mod image;

pub use broker_common::names::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
pub use cache::MetadataCache;
pub use image::{ClusterImage, Node, NodeEndPoint, PartitionImage, TopicImage};
