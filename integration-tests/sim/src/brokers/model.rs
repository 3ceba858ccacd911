//! The model of what a consumer may see. It knows only what clients have sent and which answers they got, and nothing about logs.
//!
//! - Each visible record was sent, appears once, and is at the offset of its acknowledgement.
//! - The records of an idempotent producer without transactions are in the order in which it has sent them first.
//! - No record of a transaction is visible unless its producer has asked for the commit.
//! - Each acknowledged record is visible. In a compacted topic, that holds for the last one of each key, and a deleted key has no value.
//! - Each group has its last acknowledged offset, or a later one that it has sent.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use broker_common::names::TopicPartition;
use proto::records::{Batch, Batches};

/// A record as clients see it. No two records that clients send to a partition are equal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record {
    pub(super) timestamp: i64,
    key: Vec<u8>,
    /// `None` deletes the key.
    value: Option<Vec<u8>>,
    producer: i64,
}

impl Record {
    /// Returns the records of a batch with their offsets.
    pub(super) fn all_in(batch: &Batch<'_>) -> Vec<(i64, Self)> {
        let mut scratch = Vec::new();
        let Ok(records) = batch.records(&mut scratch, 1 << 24) else {
            return Vec::new();
        };
        let records = records.map_while(Result::ok).map(|record| {
            let own = Self {
                timestamp: record.timestamp,
                key: record.key.unwrap_or_default().to_vec(),
                value: record.value.map(<[u8]>::to_vec),
                producer: batch.header.producer_id,
            };
            (record.offset, own)
        });
        records.collect()
    }
}

impl fmt::Display for Record {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.value.is_some() { "value" } else { "tombstone" };
        write!(out, "a {kind} of the key \"{}\"", self.key.escape_ascii())
    }
}

/// A client's request that changes what consumers may see.
#[derive(Debug)]
pub(super) enum Request {
    Produce { partition: TopicPartition, records: Vec<Record>, transaction: Option<u64> },
    CommitTransaction(u64),
    CommitOffsets { group: String, offsets: Vec<(TopicPartition, i64)> },
}

impl Request {
    pub(super) fn produce(
        partition: &TopicPartition,
        bytes: &[u8],
        transaction: Option<u64>,
    ) -> Self {
        let batches = Batches::new(bytes).map_while(Result::ok);
        let records = batches.flat_map(|batch| Record::all_in(&batch));
        let records = records.map(|(_, record)| record).collect();
        Self::Produce { partition: partition.clone(), records, transaction }
    }
}

/// The records that a consumer of committed records gets from one replica.
#[derive(Debug)]
pub(super) struct View {
    /// The offsets in which no record may be missing.
    pub(super) offsets: Range<i64>,
    pub(super) records: BTreeMap<i64, Record>,
    pub(super) is_compacted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Visibility {
    Forbidden,
    Allowed,
    Required,
}

#[derive(Debug)]
struct Write {
    /// The number of records that were sent to the partition before this one.
    place: usize,
    transaction: Option<u64>,
    /// The offset in an acknowledgement of all replicas in sync.
    offset: Option<i64>,
}

#[derive(Debug, Default)]
struct OffsetCommits {
    sent: BTreeSet<i64>,
    acknowledged: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    writes: BTreeMap<TopicPartition, BTreeMap<Record, Write>>,
    /// The transactions whose producers have asked for a commit.
    transactions: BTreeMap<u64, Visibility>,
    /// The simulated groups commit rising offsets.
    offsets: BTreeMap<(String, TopicPartition), OffsetCommits>,
}

impl Model {
    /// Records a request that may take effect from now on.
    pub(super) fn on_sent(&mut self, request: &Request) {
        match request {
            Request::Produce { partition, records, transaction } => {
                let writes = self.writes.entry(partition.clone()).or_default();
                for record in records {
                    let write =
                        Write { place: writes.len(), transaction: *transaction, offset: None };
                    writes.entry(record.clone()).or_insert(write);
                }
            }
            Request::CommitTransaction(number) => {
                self.transactions.entry(*number).or_insert(Visibility::Allowed);
            }
            Request::CommitOffsets { group, offsets } => {
                for (partition, offset) in offsets {
                    let key = (group.clone(), partition.clone());
                    self.offsets.entry(key).or_default().sent.insert(*offset);
                }
            }
        }
    }

    /// Records the success of a request. Only the answer to a produce request has a `first_offset`.
    pub(super) fn on_acknowledged(&mut self, request: Request, first_offset: Option<i64>) {
        match request {
            Request::Produce { partition, records, transaction } => {
                let writes = self.writes.entry(partition).or_default();
                for (index, record) in (0..).zip(records) {
                    let offset = first_offset.map(|first| first + index);
                    let write = Write { place: writes.len(), transaction, offset };
                    writes.entry(record).or_insert(write).offset = offset;
                }
            }
            Request::CommitTransaction(number) => {
                self.transactions.insert(number, Visibility::Required);
            }
            Request::CommitOffsets { group, offsets } => {
                for (partition, offset) in offsets {
                    let commits = self.offsets.entry((group.clone(), partition)).or_default();
                    commits.acknowledged = commits.acknowledged.max(Some(offset));
                }
            }
        }
    }

    /// Compares the offsets that a coordinator returns for a group and a partition with the commits.
    pub(super) fn check_offsets(
        &self,
        fetch: impl Fn(&str, &TopicPartition) -> Option<i64>,
    ) -> Result<(), String> {
        for ((group, partition), OffsetCommits { sent, acknowledged }) in &self.offsets {
            let found = fetch(group, partition);
            if found < *acknowledged || found.is_some_and(|offset| !sent.contains(&offset)) {
                return Err(format!(
                    "the group {group} has committed {acknowledged:?} for {partition}, and gets {found:?}"
                ));
            }
        }
        Ok(())
    }

    /// Returns the first difference between a view and the model.
    pub(super) fn check(&self, partition: &TopicPartition, view: &View) -> Result<(), String> {
        let no_writes = BTreeMap::new();
        let writes = self.writes.get(partition).unwrap_or(&no_writes);
        self.check_visible(writes, view)?;
        check_order(writes, view)?;

        let mut required = writes.iter().filter_map(|(record, write)| {
            let offset = write.offset.filter(|offset| view.offsets.contains(offset))?;
            (self.visibility(write) == Visibility::Required).then_some((offset, record))
        });
        if view.is_compacted {
            return self.check_last_values(writes, required.collect(), view);
        }
        match required.find(|(offset, record)| view.records.get(offset) != Some(record)) {
            Some((offset, record)) => Err(format!("{record} is missing at {offset}")),
            None => Ok(()),
        }
    }

    fn visibility(&self, write: &Write) -> Visibility {
        let Some(number) = write.transaction else {
            return Visibility::Required;
        };
        self.transactions.get(&number).copied().unwrap_or(Visibility::Forbidden)
    }

    fn check_visible(&self, writes: &BTreeMap<Record, Write>, view: &View) -> Result<(), String> {
        for (offset, record) in &view.records {
            let Some(write) = writes.get(record) else {
                return Err(format!("offset {offset} has {record} that no client has sent"));
            };
            if self.visibility(write) == Visibility::Forbidden {
                return Err(format!("offset {offset} shows {record} that is aborted or open"));
            }
            if let Some(other) = write.offset.filter(|other| other != offset) {
                return Err(format!("offset {offset} has {record} that belongs at {other}"));
            }
        }
        Ok(())
    }

    fn check_last_values(
        &self,
        writes: &BTreeMap<Record, Write>,
        required: BTreeMap<i64, &Record>,
        view: &View,
    ) -> Result<(), String> {
        let mut last_visible = BTreeMap::new();
        for (offset, record) in &view.records {
            last_visible.insert(&record.key, (*offset, record));
        }

        // A tombstone without an acknowledgement may be at any offset.
        let mut last_tombstones = BTreeMap::new();
        for (record, write) in writes {
            if record.value.is_none() && self.visibility(write) != Visibility::Forbidden {
                let last = last_tombstones.entry(&record.key).or_insert(0);
                *last = write.offset.unwrap_or(i64::MAX).max(*last);
            }
        }

        for (offset, record) in required.into_iter().rev() {
            let may_be_deleted = last_tombstones.get(&record.key).is_some_and(|at| *at >= offset);
            match last_visible.get(&record.key) {
                Some((last, _)) if *last >= offset => {}
                Some((last, older)) if older.value.is_some() => {
                    return Err(format!(
                        "{record} was acknowledged at {offset}, but the value at {last} is back"
                    ));
                }
                _ if may_be_deleted => {}
                _ => return Err(format!("{record} was acknowledged at {offset}, and is lost")),
            }
        }
        Ok(())
    }
}

/// Finds a record of an idempotent producer that is doubled or out of order, even if it has no acknowledgement.
fn check_order(writes: &BTreeMap<Record, Write>, view: &View) -> Result<(), String> {
    let mut last_places = BTreeMap::new();
    for (offset, record) in view.records.iter().filter(|(_, record)| record.producer >= 0) {
        let Some(write) = writes.get(record).filter(|write| write.transaction.is_none()) else {
            continue;
        };
        if last_places.insert(record.producer, write.place) >= Some(write.place) {
            let producer = record.producer;
            return Err(format!("offset {offset} is out of the order of producer {producer}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key, whether it has a value, and the transaction of the record at each offset. Transaction 1 commits, the commit of 2
    /// gets no answer, and 3 aborts.
    const WRITES: [(u8, bool, Option<u64>); 6] = [
        (b'a', true, None),
        (b'a', false, None),
        (b'b', true, None),
        (b'b', true, Some(1)),
        (b'b', true, Some(2)),
        (b'b', false, Some(3)),
    ];

    fn record(offset: i64) -> Record {
        let (key, has_value, _) = WRITES[offset as usize];
        Record { timestamp: offset, key: vec![key], value: has_value.then(Vec::new), producer: 0 }
    }

    fn accepts(visible: &[i64], is_compacted: bool) -> bool {
        let partition = TopicPartition::new("t", 0);
        let mut model = Model::default();
        for (offset, (_, _, transaction)) in (0..).zip(WRITES) {
            let records = vec![record(offset)];
            let request = Request::Produce { partition: partition.clone(), records, transaction };
            model.on_acknowledged(request, Some(offset));
        }
        model.on_acknowledged(Request::CommitTransaction(1), None);
        model.on_sent(&Request::CommitTransaction(2));

        let records = visible.iter().map(|offset| (*offset, record(*offset))).collect();
        model.check(&partition, &View { offsets: 0..6, records, is_compacted }).is_ok()
    }

    #[test]
    fn plain_topic_shows_all_committed_records_and_no_aborted_one() {
        assert!(accepts(&[0, 1, 2, 3], false));
        assert!(accepts(&[0, 1, 2, 3, 4], false));
        assert!(!accepts(&[0, 1, 3], false));
        assert!(!accepts(&[0, 1, 2, 3, 5], false));
    }

    #[test]
    fn compacted_topic_shows_the_last_value_of_each_key() {
        for visible in [&[0, 1, 2, 3][..], &[1, 3], &[3], &[4]] {
            assert!(accepts(visible, true), "{visible:?}");
        }
        for visible in [&[0, 3][..], &[2], &[], &[3, 5]] {
            assert!(!accepts(visible, true), "{visible:?}");
        }
    }

    #[test]
    fn records_without_an_acknowledgement_appear_once_and_in_order() {
        let partition = TopicPartition::new("t", 0);
        let mut model = Model::default();
        let records = (0..3).map(record).collect();
        model.on_sent(&Request::Produce {
            partition: partition.clone(),
            records,
            transaction: None,
        });

        let verdicts = [[0, 1, 2], [0, 2, 1], [0, 1, 1]].map(|order| {
            let records = (0..).zip(order.map(record)).collect();
            model.check(&partition, &View { offsets: 0..3, records, is_compacted: false }).is_ok()
        });
        assert_eq!(verdicts, [true, false, false]);
    }

    #[test]
    fn group_has_its_acknowledged_offset_or_a_later_one_that_it_has_sent() {
        let commit = |offset| Request::CommitOffsets {
            group: "g".to_owned(),
            offsets: vec![(TopicPartition::new("t", 0), offset)],
        };
        let mut model = Model::default();
        (1..=3).for_each(|offset| model.on_sent(&commit(offset)));
        model.on_acknowledged(commit(2), None);

        let found = [None, Some(1), Some(2), Some(3), Some(4)];
        let verdicts = found.map(|found| model.check_offsets(|_, _| found).is_ok());
        assert_eq!(verdicts, [false, false, true, true, false]);
    }
}
