//! The facts that only `--set` and `--unset` need: the settings in ZooKeeper, and the records of one broker.

use std::collections::BTreeMap;

use broker_common::names::OFFSETS_TOPIC;
use serde::{Deserialize, Serialize};

use crate::settings::Settings;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Holdings {
    /// `None` if ZooKeeper could not be read.
    pub stored: Option<StoredSettings>,
    /// `None` if a folder could not be read.
    pub log_dirs: Option<Vec<LogDir>>,
}

/// The settings of `kafka-configs.sh`, which take precedence over the files.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredSettings {
    /// By a broker's id, or by `<default>`.
    pub brokers: BTreeMap<String, Settings>,
    pub topics: BTreeMap<String, Settings>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LogDir {
    pub disk_bytes: u64,
    pub logs: Vec<PartitionLog>,
    #[serde(default)]
    pub has_deleted_topics: bool,
    #[serde(default)]
    pub has_cut_records: bool,
}

impl LogDir {
    pub(crate) fn has_group_offsets(&self) -> bool {
        let logs = self.logs.iter().filter(|log| log.topic == OFFSETS_TOPIC);
        logs.flat_map(|log| &log.segments).any(|segment| segment.records > 0)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct PartitionLog {
    pub topic: String,
    pub index: i32,
    /// The oldest is first.
    pub segments: Vec<SegmentSummary>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SegmentSummary {
    pub bytes: u64,
    /// The number of offsets, which is more than that of the records after a compaction.
    pub records: i64,
    /// The age of the last records.
    pub age_ms: i64,
}
