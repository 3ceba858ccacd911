//! Replay of one partition of `__consumer_offsets` when this broker becomes its leader (Java:
//! `GroupMetadataManager.doLoadGroupsAndOffsets`).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};
use bytes::Bytes;

use super::effect::{Record, StoredGroup};
use super::offsets::Entry;
use super::state::Group;
use crate::coordinator::Stored;

/// An offset committed in a transaction that has not ended; `None` takes it back.
type OpenCommit = (Arc<str>, TopicPartition, Option<Entry>);

/// The state that the records read so far give.
#[derive(Debug, Default)]
pub(super) struct Loading {
    /// the last record of each group, and the changes after it
    groups: HashMap<Arc<str>, (StoredGroup, Vec<Bytes>)>,
    offsets: HashMap<Arc<str>, HashMap<TopicPartition, Entry>>,
    /// of transactions that have not ended, by producer id
    transactions: HashMap<i64, Vec<OpenCommit>>,
    /// the log offset after the last tombstone of an offset
    pub(super) tombstones_end: i64,
    /// The topics whose offsets a group has lost since its last record. If it subscribes to one, that topic was deleted.
    pub(super) emptied_topics: HashMap<Arc<str>, HashSet<Arc<str>>>,
}

impl Loading {
    /// Applies the next content of the log.
    pub(super) fn apply_stored(&mut self, stored: Stored<Record>) {
        match stored {
            Stored::Record { record, offset, producer_id: producer } => {
                self.record(record, offset, producer)
            }
            Stored::Marker { producer_id: producer, is_commit: committed } => {
                self.end_transaction(producer, committed)
            }
        }
    }

    /// `producer` is the producer id of a transactional batch.
    fn record(&mut self, record: Record, log_offset: i64, producer: Option<i64>) {
        match record {
            Record::Group { group, value: Some(value) } => {
                self.emptied_topics.remove(&group);
                self.groups.insert(group, (value, Vec::new()));
            }
            // Compaction leaves changes without their record, and damage leaves gaps.
            Record::Changes { group, number, changes } => match self.groups.get_mut(&group) {
                Some((_, all)) if usize::try_from(number) == Ok(all.len()) => all.push(changes),
                _ => {}
            },
            Record::Group { group, value: None } => {
                self.emptied_topics.remove(&group);
                self.groups.remove(&group);
            }
            Record::Offset { group, at, value } => {
                let entry = value.map(|value| Entry { value, log_offset });
                match producer {
                    Some(id) => self.transactions.entry(id).or_default().push((group, at, entry)),
                    None => {
                        // A tombstone also ends earlier commits of open transactions, as it does in compaction.
                        if entry.is_none() {
                            self.tombstones_end = log_offset + 1;
                            for commits in self.transactions.values_mut() {
                                commits.retain(|one| one.1 != at || one.0 != group);
                            }
                        }
                        self.put_offset(group, at, entry);
                    }
                }
            }
        }
    }

    fn put_offset(&mut self, group: Arc<str>, at: TopicPartition, entry: Option<Entry>) {
        if entry.is_none() && self.groups.contains_key(&group) {
            self.emptied_topics.entry(group.clone()).or_default().insert(at.topic.clone());
        } else if let Some(topics) = self.emptied_topics.get_mut(&group) {
            topics.remove(&at.topic);
        }

        let offsets = self.offsets.entry(group).or_default();
        match entry {
            None => {
                offsets.remove(&at);
            }
            Some(entry) => match offsets.get(&at) {
                Some(known) if known.log_offset >= entry.log_offset => {}
                Some(_) if mutants::is_active(Mutant::LoadFirstCommit) => {}
                _ => {
                    offsets.insert(at, entry);
                }
            },
        }
    }

    fn end_transaction(&mut self, producer: i64, committed: bool) {
        let Some(records) = self.transactions.remove(&producer) else {
            return;
        };
        if committed {
            for (group, at, entry) in records {
                self.put_offset(group, at, entry);
            }
        }
    }

    pub(super) fn into_groups(self, partition: i32, wall_ms: i64) -> Vec<Group> {
        let mut groups: HashMap<Arc<str>, Group> = self
            .groups
            .into_iter()
            .map(|(id, (stored, changes))| {
                (id.clone(), Group::restore(id, partition, stored, &changes))
            })
            .collect();

        let mut group_of = |id: Arc<str>, fill: &mut dyn FnMut(&mut Group)| {
            fill(groups.entry(id.clone()).or_insert_with(|| Group::new(id, partition, wall_ms)));
        };
        for (id, offsets) in self.offsets {
            if offsets.is_empty() {
                continue;
            }
            let mut offsets = Some(offsets);
            group_of(id, &mut |group| {
                group.offsets.committed = offsets.take().unwrap_or_default();
            });
        }

        for (producer, records) in self.transactions {
            for (id, at, entry) in records {
                let Some(entry) = entry else { continue };
                group_of(id, &mut |group| {
                    let open = group.offsets.transactional.entry(producer).or_default();
                    open.insert(at.clone(), entry.clone());
                });
            }
        }
        groups.into_values().collect()
    }
}
