//! The tables of topics, and of partitions of several topics. One row stands for those of internal topics.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto_runtime::format::text::format_count;
use proto_status::findings::rules::Health;

use super::{Cluster, Partition, Rated, Topic, health_cell, is_internal, replicas_cell};
use crate::table::ESTIMATED_RECORDS;
use crate::{Cell, Query, Table};

/// The number of records and the retention, by topic. Only a broker knows them.
pub type Contents = BTreeMap<String, [Cell; 2]>;

/// The link that gives each internal topic its own rows in a table.
fn unfold_cell(query: &Query, table: &str, text: String) -> Cell {
    let mut query = query.for_table(table, 1);
    query.is_unfolded = true;
    Cell::Link(text, query.href())
}

/// One row for these topics together.
fn topic_row(name: Cell, topics: &[&Topic], content: Option<&[Cell; 2]>) -> Vec<Cell> {
    let [records, retention] = content.cloned().unwrap_or([Cell::Unknown, Cell::Unknown]);
    let health = topics.iter().map(|topic| topic.worst_health()).max();
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let replicas = partitions.clone().map(|one| one.replicas.len()).min();
    let (once, all): (Vec<_>, Vec<_>) = topics.iter().map(|topic| topic.sizes()).unzip();
    let sum = |sizes: Vec<Option<u64>>| sizes.into_iter().flatten().reduce(u64::saturating_add);
    vec![
        name,
        health_cell(health.unwrap_or(Health::InSync)),
        Cell::count(partitions.count()),
        replicas.map_or(Cell::Unknown, Cell::count),
        records,
        retention,
        Cell::bytes(sum(once)),
        Cell::bytes(sum(all)),
    ]
}

/// All topics: those with problems first, internal ones last.
pub fn topic_table(cluster: &Cluster, query: &Query, contents: &Contents) -> Table {
    let is_folded = |name: &str| query.folds_internal_topics() && is_internal(name);
    let (folded, mut topics): (Vec<_>, Vec<_>) =
        cluster.topics.iter().partition(|(name, _)| is_folded(name));
    let folded: Vec<&Topic> = folded.into_iter().map(|(_, topic)| topic).collect();
    topics.sort_by_cached_key(|(name, topic)| (Reverse(topic.worst_health()), is_internal(name)));

    let columns = &[
        "Topic",
        "State",
        "Partitions",
        "Replicas",
        ESTIMATED_RECORDS,
        "Retention",
        "Size",
        "With replicas",
    ];
    let row = |at: usize| match topics.get(at) {
        Some((name, topic)) => topic_row(Cell::topic(name), &[topic], contents.get(*name)),
        None => {
            let text = format_count(folded.len(), "internal topic");
            topic_row(unfold_cell(query, "topics", text), &folded, None)
        }
    };
    let total = topics.len() + folded.len().min(1);
    let table = Table::new(query, "topics", "Topics", columns, total, &row);
    Table { folded: folded.len().saturating_sub(1), ..table }
}

/// Partitions of several topics, with the size of their replica on `broker` if one is given.
pub(super) fn partition_table(
    query: &Query,
    id: &'static str,
    title: &'static str,
    rated: &[Rated<'_>],
    broker: Option<i32>,
) -> Table {
    let columns = &["Topic", "Partition", "State", "Leader", "Replicas", "Changed", "Size"];
    let is_folded = |one: &&Rated<'_>| query.folds_internal_topics() && is_internal(one.0);
    let (folded, rated): (Vec<&Rated<'_>>, Vec<_>) = rated.iter().partition(is_folded);
    let size = |partition: &Partition| {
        let size = partition.sizes.iter().find(|(id, _)| Some(*id) == broker);
        size.map(|(_, bytes)| *bytes)
    };

    let row = |at: usize| match rated.get(at) {
        Some((topic, partition, health)) => vec![
            Cell::topic(topic),
            Cell::Number(partition.index.into()),
            health_cell(*health),
            Cell::broker(partition.leader),
            replicas_cell(partition),
            Cell::time(partition.changed_ms),
            Cell::bytes(size(partition)),
        ],
        None => {
            let health = folded.iter().map(|one| one.2).max();
            let sizes = folded.iter().filter_map(|one| size(one.1));
            vec![
                unfold_cell(query, id, format_count(folded.len(), "internal partition")),
                Cell::Unknown,
                health_cell(health.unwrap_or(Health::InSync)),
                Cell::Unknown,
                Cell::Unknown,
                Cell::time(folded.iter().filter_map(|one| one.1.changed_ms).max()),
                Cell::bytes(sizes.reduce(u64::saturating_add)),
            ]
        }
    };
    let table = Table::new(query, id, title, columns, rated.len() + folded.len().min(1), &row);
    Table { folded: folded.len().saturating_sub(1), ..table }
}
