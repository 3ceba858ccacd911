//! The settings of a producer.

use std::time::Duration;

use proto::records::Compression;

use crate::kafka_client::cluster::Backoff;
use crate::kafka_client::partitioner::Partitioner;

/// Java's default of `max.request.size`.
pub const DEFAULT_MAX_REQUEST_BYTES: usize = 1 << 20;

/// The knobs of a producer, named as Java's `ProducerConfig`.
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    pub acks: i16,
    pub compression: Compression,
    pub batch_size: usize,
    pub buffer_memory: usize,
    pub retries: u32,
    pub backoff: Backoff,
    pub metadata_max_age: Duration,
    /// limits each record and each request. Without it a record may have any size, and a request has Java's default limit.
    pub max_request_size: Option<usize>,
    /// the most requests that one leader has in flight
    pub max_in_flight: usize,
    pub request_timeout: Duration,
    pub delivery_timeout: Duration,
    pub max_block: Duration,
    pub idempotence: bool,
    pub partitioner: Partitioner,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            acks: -1,
            compression: Compression::None,
            batch_size: 16 << 10,
            buffer_memory: 32 << 20,
            retries: u32::MAX,
            backoff: Backoff::default(),
            metadata_max_age: Duration::from_mins(5),
            max_request_size: None,
            max_in_flight: 5,
            request_timeout: Duration::from_secs(30),
            delivery_timeout: Duration::from_mins(2),
            max_block: Duration::from_mins(1),
            idempotence: true,
            partitioner: Partitioner::ByKey,
        }
    }
}
