//! The reach of a log directory's records, and the time until its disk is full. A broker adds them to DescribeLogDirs as JSON in
//! a tagged field, if the request has that tag too. Apache's broker skips the field.

use proto::kafka::extensions::tags;
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult};
use proto::kafka::types::{TaggedField, Tags};
use serde::{Deserialize, Serialize};

/// Compacted topics count only for `overgrown`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Forecast {
    /// `log.dir.limit`
    pub limit_bytes: Option<u64>,
    /// age of the oldest record
    pub reach_ms: Option<u64>,
    /// the shortest such age among the logs that the limit has shortened
    pub limited_reach_ms: Option<u64>,
    /// `None`: the disk does not fill at the present rates
    pub full_in_ms: Option<u64>,
    /// partitions that are led here, and whose followers have records that the limit has deleted here
    pub shorter_leaders: usize,
    /// The partitions that grow beyond `retention.bytes`, because that limit waits for their compaction.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overgrown: Vec<String>,
}

impl Forecast {
    /// Returns the tags that ask a broker for its forecasts.
    pub fn question() -> Tags {
        let mut tags = Tags::default();
        tags.insert(TaggedField { tag: tags::DISK_FORECAST, data: Vec::new().into() });
        tags
    }

    pub fn is_asked_in(request: &DescribeLogDirsRequest) -> bool {
        request.unknown_tags.as_slice().iter().any(|field| field.tag == tags::DISK_FORECAST)
    }

    pub fn add_to(&self, dir: &mut DescribeLogDirsResult) {
        let data = serde_json::to_vec(self).unwrap_or_default().into();
        dir.unknown_tags.insert(TaggedField { tag: tags::DISK_FORECAST, data });
    }

    pub fn reported_in(dir: &DescribeLogDirsResult) -> Option<Self> {
        let field =
            dir.unknown_tags.as_slice().iter().find(|field| field.tag == tags::DISK_FORECAST)?;
        serde_json::from_slice(&field.data).ok()
    }
}
