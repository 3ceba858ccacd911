//! The logs of this broker, as the elections by logs see them (`log_election`), and the lines about missing ones.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::log_election::{
    FormerDirs, LocalLog, LocalLogs, LogElections, LogSummary, Settings,
};
use broker_cluster::replication::strays::Identity;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::log_reports::{CONTAINER_DIRS_VARIABLE, CONTAINER_WAITING_FILE, RunRecord};
use broker_storage::log::LogError;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::Inventory;
use broker_storage::threads::spawn_task;
use proto::kafka::Uuid;
use proto_runtime::logging::STARTUP;
use proto_runtime::process::console::env_var;
use tokio::sync::{Notify, watch};
use tracing::{error, warn};

use super::{Recovery, places};

/// Partitions that a line of the log names.
const MAX_NAMED: usize = 5;

pub struct BrokerLogs {
    pub recovery: Arc<Recovery>,
    /// notified after each LeaderAndIsr and UpdateMetadata
    pub roles_changed: Arc<Notify>,
    pub inventory: Arc<Inventory>,
    pub failed_dirs: watch::Receiver<BTreeSet<PathBuf>>,
}

impl LocalLogs for BrokerLogs {
    fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inventory) -> T + Send + 'static,
    ) -> T {
        let inventory = self.inventory.clone();
        match tokio::task::spawn_blocking(move || work(&inventory)).await {
            Ok(result) => result,
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    async fn describe(&self, partitions: Vec<(TopicPartition, Option<Uuid>)>) -> Vec<LocalLog> {
        let shards = self.recovery.replicas.shards();
        // A log that becomes ready after this is found in its shard.
        let recovering = shards.recovery().partitions();
        let items = partitions.iter().map(|(partition, _)| (partition.clone(), ())).collect();
        let summaries = shards.run_on_each(items, |partition, ()| {
            partition.log.check_usable()?;
            Ok(LogSummary::of(partition))
        });
        let Ok(summaries) = summaries.await else {
            return vec![LocalLog::Failed; partitions.len()];
        };

        let mut described = Vec::with_capacity(partitions.len());
        for ((partition, topic_id), summary) in partitions.iter().zip(summaries) {
            let identity = match topic_id {
                Some(id) => self.recovery.replicas.identify_folder(partition, *id).await,
                None => Identity::Same,
            };
            described.push(match summary {
                Err(_) if recovering.contains(partition) => LocalLog::Recovering,
                _ if identity == Identity::InDoubt => LocalLog::OtherTopic,
                Ok(summary) if identity == Identity::WithoutId => LocalLog::WithoutId(summary),
                Ok(summary) => LocalLog::Ready(summary),
                Err(LogError::NotHere { .. }) => LocalLog::Absent,
                Err(_) => LocalLog::Failed,
            });
        }
        described
    }

    async fn take_back(&self, partition: &TopicPartition, topic_id: Uuid) -> bool {
        let config = self.recovery.settings.log_config(&partition.topic);
        self.recovery.replicas.exchange_folders(partition, topic_id, config).await == Ok(true)
    }

    fn has_failed_dir(&self) -> bool {
        !self.failed_dirs.borrow().is_empty()
    }

    fn reserves_producer_ids(&self) -> bool {
        true
    }

    fn ends_with_container(&self) -> bool {
        let Some(listed) = env_var(CONTAINER_DIRS_VARIABLE) else { return false };
        self.recovery
            .settings
            .config()
            .log_dirs
            .iter()
            .all(|dir| listed.split(',').any(|one| one == dir))
    }

    async fn add_places(&self, mut record: RunRecord, awaits_disk: bool) -> RunRecord {
        record.awaits_disk = awaits_disk;
        self.on_disk(|_| places::add_to(record)).await
    }

    async fn find_former_dirs(&self, record: &RunRecord) -> FormerDirs {
        let record = record.clone();
        let log_dirs = self.recovery.settings.config().log_dirs.clone();
        self.on_disk(move |_| places::find_former_dirs(&record, &log_dirs)).await
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.recovery.cluster.metadata.load_full()
    }

    fn withheld(&self) -> Vec<TopicPartition> {
        self.recovery.replicas.withheld_partitions()
    }

    async fn changed(&self) {
        self.roles_changed.notified().await;
    }

    fn now_ms(&self) -> u64 {
        self.recovery.clock.uptime_ms()
    }
}

impl BrokerLogs {
    pub fn elections(&self) -> LogElections {
        let config = self.recovery.settings.config();
        LogElections::new(Settings {
            id: BrokerId(self.recovery.cluster.id),
            session_timeout_ms: config
                .zookeeper_session_timeout()
                .as_millis()
                .try_into()
                .unwrap_or(u64::MAX),
            timeout_ms: config.unclean_recovery_timeout_ms.try_into().ok(),
            is_timeout_set: config.settings.is_set("unclean.recovery.timeout.ms"),
            accepts_loss: config.lost_partitions_start_empty,
            is_node: config.node.is_some(),
        })
    }

    /// Logs the partitions that have no log here: those that wait for it, and those that start empty. Java logs nothing.
    pub fn report_missing(&self, missing: &[TopicPartition], recreated: &[TopicPartition]) {
        let config = self.recovery.settings.config();
        let id = self.recovery.cluster.id;
        let place = config.place_of_log_dirs();
        let dirs = config.log_dirs.join(",");
        let id_key = if config.node.is_some() { "node.id" } else { "broker.id" };
        if !missing.is_empty() {
            error!(
                target: STARTUP,
                "{place}: log.dirs={dirs}: {} partitions that ZooKeeper knows on broker {id} are not there ({}). This broker does \
                 not lead them, as it would serve them empty. Is the disk mounted, does log.dirs name the folder that had them, and \
                 is {id_key}={id} not that of another machine? Put that right and restart. If these logs are lost for \
                 good, kafka-recover.sh shows how their partitions can continue",
                missing.len(),
                join_names(missing)
            );
            if env_var(CONTAINER_DIRS_VARIABLE).is_some() {
                show_in_health_check(self.inventory.clone(), missing.to_vec());
            }
        }

        // No log starts empty while it may be on a directory that has failed.
        if !recreated.is_empty() && !self.has_failed_dir() {
            warn!(
                target: STARTUP,
                "{place}: log.dirs={dirs}: {} partitions that ZooKeeper knows on this broker are not there, and start empty ({}). Those with \
                 another replica in sync are fetched again. Is the disk mounted, and does log.dirs name the folder that had them? If not, stop this broker before more is \
                 written, and put that right",
                recreated.len(),
                join_names(recreated)
            );
        }
    }
}

/// Keeps the names of the missing logs in [`CONTAINER_WAITING_FILE`], until no log is missing.
#[allow(clippy::disallowed_methods, reason = "a driver: writes a file that is in memory")]
fn show_in_health_check(inventory: Arc<Inventory>, mut missing: Vec<TopicPartition>) {
    spawn_task(async move {
        let mut shown = None;
        while !missing.is_empty() {
            missing.retain(|partition| inventory.is_missing(partition));
            if shown.replace(missing.len()) != Some(missing.len()) {
                // The log has the same names, so a failure hides nothing.
                let _ = std::fs::write(CONTAINER_WAITING_FILE, join_names(&missing));
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
}

/// For example `t-0, t-1, ...`.
fn join_names(all: &[TopicPartition]) -> String {
    let more = if all.len() > MAX_NAMED { ", ..." } else { "" };
    let mut names: Vec<_> = all.iter().map(ToString::to_string).collect();
    names.sort();
    names.truncate(MAX_NAMED);
    names.join(", ") + more
}
