//! Describes the logs of this broker to the elections.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::names::TopicPartition;
use broker_common::zk::log_reports::RunRecord;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::Inventory;
use proto::kafka::Uuid;

use super::elect::LogSummary;

/// The log of a partition on this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalLog {
    /// No shard has a log.
    Absent,
    /// The folder with the partition's name belongs to a topic with another id, or the log was set aside for such a topic. The
    /// assignment decides what becomes of these folders (`replication/strays.rs`), and no election uses them before.
    OtherTopic,
    Recovering,
    /// The log directory has failed.
    Failed,
    Ready(LogSummary),
    /// The folder has no topic id, and ZooKeeper has one.
    WithoutId(LogSummary),
}

/// The state of the log directories of the last run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FormerDirs {
    /// Nothing shows that they are elsewhere. A log that they lack was removed, or its disk was replaced.
    InPlace,
    /// One is not mounted, or is no longer in `log.dirs`. So its logs may return.
    Away,
    /// They have ended with their container, or were emptied with `/tmp`.
    Erased,
}

/// The parts of a broker that the elections use. The simulator has its own.
pub trait LocalLogs {
    fn inventory(&self) -> &Inventory;

    /// Runs `work` on a thread that may wait for the disk.
    fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inventory) -> T + Send + 'static,
    ) -> impl Future<Output = T>;

    /// Describes the logs of these partitions, in their order. Each comes with the id of its topic, if ZooKeeper has one.
    fn describe(
        &self,
        partitions: Vec<(TopicPartition, Option<Uuid>)>,
    ) -> impl Future<Output = Vec<LocalLog>>;

    /// Puts the log that was set aside with this topic id in the place of another topic's, if there are both. Returns whether
    /// it did.
    fn take_back(
        &self,
        _partition: &TopicPartition,
        _topic_id: Uuid,
    ) -> impl Future<Output = bool> {
        std::future::ready(false)
    }

    fn has_failed_dir(&self) -> bool;

    /// Whether this broker takes its producer ids from ZooKeeper's counter.
    fn reserves_producer_ids(&self) -> bool {
        false
    }

    /// Whether all log directories are known to end with this broker's container.
    fn ends_with_container(&self) -> bool {
        false
    }

    /// Adds the places of its directories to a record, and whether partitions wait for another disk.
    fn add_places(&self, record: RunRecord, _awaits_disk: bool) -> impl Future<Output = RunRecord> {
        std::future::ready(record)
    }

    /// Compares the places in the record of the last run with the present ones.
    fn find_former_dirs(&self, _record: &RunRecord) -> impl Future<Output = FormerDirs> {
        std::future::ready(FormerDirs::InPlace)
    }

    fn image(&self) -> Arc<ClusterImage>;

    /// The partitions that this broker was told to lead in an earlier epoch than its log has.
    fn withheld(&self) -> Vec<TopicPartition>;

    /// Returns when the image or a role has changed since the previous call returned.
    fn changed(&self) -> impl Future<Output = ()>;

    /// Reads a clock that never goes back.
    fn now_ms(&self) -> u64;
}

/// Asks the shards for the logs of these partitions, and the inventory for those that no shard has.
pub(super) async fn describe_logs(
    logs: &impl LocalLogs,
    with_ids: Vec<(TopicPartition, Option<Uuid>)>,
) -> BTreeMap<TopicPartition, LocalLog> {
    let partitions: Vec<_> = with_ids.iter().map(|(partition, _)| partition.clone()).collect();
    let from_shards = logs.describe(with_ids).await;
    let mut described: BTreeMap<_, _> = partitions.into_iter().zip(from_shards).collect();

    let unclear: Vec<_> = described
        .iter()
        .filter(|(_, log)| matches!(log, LocalLog::Absent | LocalLog::OtherTopic))
        .map(|(partition, log)| (partition.clone(), *log))
        .collect();
    if !unclear.is_empty() {
        described.extend(logs.on_disk(|inventory| look_at_folders(unclear, inventory)).await);
    }
    described
}

/// Corrects the descriptions of logs that no shard has. Waits for the disk.
fn look_at_folders(
    mut logs: Vec<(TopicPartition, LocalLog)>,
    inventory: &Inventory,
) -> Vec<(TopicPartition, LocalLog)> {
    for (partition, log) in &mut logs {
        let has_folder = inventory.has_folder(partition);
        *log = match *log {
            // The log is on a disk that has failed, or is just being created.
            LocalLog::Absent if has_folder => LocalLog::Failed,
            // The broker has had a log since it set that one aside.
            LocalLog::OtherTopic if !has_folder && inventory.lists(partition) => LocalLog::Absent,
            log => log,
        };
    }
    logs
}
