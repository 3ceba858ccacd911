//! The records and the retention of each topic, and the deleted topics that this broker keeps.

use std::time::Duration;

use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::KeptTopic;
use broker_service::service::Broker;
use proto_page::kafka::Contents;
use proto_page::{Cell, Query, Table};
use proto_runtime::format::text::{format_duration, format_size};
use proto_status::cluster::{Cluster, is_internal};
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};
use super::{EARLIEST, LATEST, MAX_TOPIC_PARTITIONS};

/// Viewers share these numbers for this time.
pub(super) const LIFETIME: Duration = Duration::from_secs(5);

pub(super) struct Stock {
    pub(super) topics: Contents,
    deleted: Vec<KeptTopic>,
}

impl Stock {
    pub(super) async fn query(asker: &Asker, cluster: &Cluster) -> Self {
        let own = cluster.topics.iter().filter(|(name, _)| !is_internal(name));
        let partitions = own.flat_map(|(name, topic)| {
            topic.partitions.iter().map(|one| TopicPartition::new(name, one.index))
        });
        let partitions = Vec::from_iter(partitions.take(MAX_TOPIC_PARTITIONS));
        let (firsts, ends, deleted) = tokio::join!(
            asker.fetch_offsets(cluster, &partitions, EARLIEST),
            asker.fetch_offsets(cluster, &partitions, LATEST),
            timeout(ANSWER_TIMEOUT, asker.broker.replicas.list_deleted_topics())
        );

        let mut topics = Contents::new();
        for (name, topic) in &cluster.topics {
            let records = topic.partitions.iter().try_fold(0i64, |sum, one| {
                let at = TopicPartition::new(name, one.index);
                let (first, _) = firsts.get(&at)?;
                let (end, _) = ends.get(&at)?;
                sum.checked_add(end.checked_sub(*first)?.max(0))
            });
            topics
                .insert(name.clone(), [Cell::number(records), retention_cell(&asker.broker, name)]);
        }

        let mut deleted = deleted.ok().and_then(Result::ok).unwrap_or_default();
        deleted.retain(|kept| !kept.logs.is_empty());
        deleted.sort_by_key(|kept| std::cmp::Reverse(kept.note.time_ms));
        Self { topics, deleted }
    }

    pub(super) fn deleted_table(&self, query: &Query) -> Table {
        let row = |at: usize| {
            let kept = &self.deleted[at];
            vec![
                Cell::text(&kept.note.topic),
                Cell::Time(kept.note.time_ms),
                Cell::Text(format_duration(kept.left_ms)),
                Cell::Bytes(kept.bytes),
            ]
        };
        let title = "Deleted topics that this broker keeps for kafka-recover.sh";
        let columns = &["Topic", "Deleted", "Time left", "Size"];
        Table::new(query, "deleted", title, columns, self.deleted.len(), &row)
    }
}

/// `168 h, 1.0 GiB`
pub(super) fn retention_cell(broker: &Broker, topic: &str) -> Cell {
    let config = broker.settings.topic_config(topic);
    let mut limits = Vec::new();
    if config.cleanup_delete {
        limits.extend(match config.retention_ms {
            ..0 => None,
            ms @ 0..7_200_000 => Some(format!("{} s", ms / 1000)),
            ms => Some(format!("{} h", ms / 3_600_000)),
        });
        limits.extend(u64::try_from(config.retention_bytes).ok().map(format_size));
    }

    limits.extend(config.cleanup_compact.then(|| "compacted".to_owned()));
    if limits.is_empty() { Cell::text("unlimited") } else { Cell::Text(limits.join(", ")) }
}
