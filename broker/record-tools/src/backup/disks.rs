//! The brokers' disks. A backup must not take the space of the logs, and `log.dir.limit` may delete what a restore writes.
#![allow(
    clippy::disallowed_methods,
    reason = "looks at the disk of the folder that the user names"
)]

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use broker_common::config::DiskLimit;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use proto_client::kafka_client::admin::WithLogs;
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::format::text::{format_first_names, format_size};
use proto_runtime::process::disk_space::Volume;
use proto_status::findings::forecast::Forecast;

use super::brokers::Brokers;
use super::error::BackupError;

/// Free space that a backup leaves on a disk with logs, above the space below which the broker refuses producers. The limit
/// begins to delete at half of it. A small disk keeps one part in [`HEADROOM_PART`].
const MAX_HEADROOM_BYTES: u64 = 512 << 20;
const HEADROOM_PART: u64 = 4;
const EXEMPT_TOPICS: &str = "log.dir.limit.exempt.topics";

/// A log directory of a running broker.
#[derive(Debug)]
struct LogDir {
    broker: i32,
    described: DescribeLogDirsResult,
}

impl LogDir {
    fn has_limit(&self) -> bool {
        Forecast::reported_in(&self.described)
            .is_some_and(|forecast| forecast.limit_bytes.is_some())
    }

    /// Whether `folder` is on the disk of this directory. A broker in a container has other paths, so an equal size counts too.
    fn shares_disk_with(&self, folder: &Path, volume: &Volume) -> bool {
        if let Ok(total_bytes) = u64::try_from(self.described.total_bytes) {
            return total_bytes == volume.total_bytes;
        }

        // Brokers before 3.3 report no size.
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        device(Path::new(self.described.log_dir.as_str()))
            .is_some_and(|own| Some(own) == device(folder))
    }
}

/// Leaves out the brokers that do not answer, or that do not show their directories to this user.
async fn describe_log_dirs(brokers: &mut Brokers, logs: WithLogs) -> Vec<LogDir> {
    let mut dirs = Vec::new();
    for broker in brokers.list_brokers().await.unwrap_or_default() {
        let Ok(connection) = brokers.connect(broker).await else {
            continue;
        };
        if let Ok(answer) = connection.describe_log_dirs(logs, Forecast::question()).await {
            dirs.extend(answer.results.into_iter().map(|described| LogDir { broker, described }));
        }
    }
    dirs
}

/// Keeps a backup from filling a disk that also has a broker's logs.
#[derive(Debug)]
pub(super) struct DiskGuard {
    folder: PathBuf,
    /// the log directory on the same disk
    neighbour: Option<String>,
    /// bytes of the largest replica of each partition
    sizes: HashMap<TopicPartition, u64>,
}

impl DiskGuard {
    pub(super) async fn new(brokers: &mut Brokers, folder: &Path) -> Self {
        let dirs = describe_log_dirs(brokers, WithLogs::All).await;

        let volume = Volume::read(folder).ok();
        let neighbour = dirs
            .iter()
            .find(|dir| volume.is_some_and(|volume| dir.shares_disk_with(folder, &volume)));

        let mut sizes: HashMap<TopicPartition, u64> = HashMap::new();
        for topic in dirs.iter().flat_map(|dir| &dir.described.topics) {
            for replica in &topic.partitions {
                let size = sizes.entry((topic.name.clone(), replica.partition_index)).or_default();
                *size = u64::try_from(replica.partition_size).unwrap_or(0).max(*size);
            }
        }
        Self {
            folder: folder.to_owned(),
            neighbour: neighbour.map(|dir| dir.described.log_dir.to_string()),
            sizes,
        }
    }

    /// Estimates the bytes of `offsets` of the `all_offsets` of a partition.
    pub(super) fn estimate(
        &self,
        partition: &TopicPartition,
        offsets: u64,
        all_offsets: u64,
    ) -> u64 {
        let size = u128::from(self.sizes.get(partition).copied().unwrap_or(0));
        let part = size * u128::from(offsets.min(all_offsets)) / u128::from(all_offsets.max(1));
        u64::try_from(part).unwrap_or(u64::MAX)
    }

    /// Fails if `bytes` more in the backup would take space that the logs need.
    pub(super) fn check(&self, bytes: u64) -> Result<(), BackupError> {
        let Some(log_dir) = &self.neighbour else {
            return Ok(());
        };
        let Ok(volume) = Volume::read(&self.folder) else {
            return Ok(());
        };

        let headroom = MAX_HEADROOM_BYTES.min(volume.total_bytes / HEADROOM_PART);
        let needed = bytes.saturating_add(volume.min_free_bytes(None) + headroom);
        if volume.free_bytes >= needed {
            return Ok(());
        }
        Err(BackupError::CompetesWithLogs {
            dir: self.folder.clone(),
            log_dir: log_dir.clone(),
            free: format_size(volume.free_bytes),
            needed: format_size(needed),
        })
    }
}

/// Returns the warning for the restore of a topic from which `log.dir.limit` may delete.
pub(super) async fn limit_warning(brokers: &mut Brokers, topic: &str) -> Option<String> {
    let dirs = describe_log_dirs(brokers, WithLogs::None).await;
    let limited: BTreeSet<i32> =
        dirs.iter().filter(|dir| dir.has_limit()).map(|dir| dir.broker).collect();

    let mut deleting = Vec::new();
    // A new value replaces the list, and the limit would delete from each topic that it lacks.
    let mut to_exempt = BTreeSet::from([topic.to_owned()]);
    for broker in limited {
        let exempt = brokers.fetch_broker_config(broker, EXEMPT_TOPICS).await.unwrap_or_default();
        let mut entries = exempt.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        to_exempt.extend(entries.clone().map(str::to_owned));
        if !entries.any(|entry| DiskLimit::matches(entry, topic)) {
            deleting.push(broker.to_string());
        }
    }
    if deleting.is_empty() {
        return None;
    }

    Some(format!(
        "the restored records keep their old timestamps, so log.dir.limit of broker {} may delete them first, even during \
         the restore. To keep them, first set '{EXEMPT_TOPICS}=[{}]' with kafka-configs.sh. That replaces the list, so check \
         that it names each topic that is exempt now.",
        format_first_names(deleting.into_iter()),
        Vec::from_iter(to_exempt).join(",")
    ))
}
