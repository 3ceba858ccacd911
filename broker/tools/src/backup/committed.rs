//! The records of a partition that a restore produces: all but those of aborted and unfinished transactions.
//!
//! A first pass finds these transactions and checks every batch, so a damaged backup fails before anything is written.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use proto::records::{Batch, ControlType, Record, RecordsError};

use super::manifest::Partition;
use super::segments::Reader;
use crate::Failure;

/// Bytes of a batch after decompression.
const MAX_BATCH_BYTES: usize = 1 << 30;

impl From<RecordsError> for Failure {
    fn from(error: RecordsError) -> Self {
        Self(error.to_string())
    }
}

/// Returns the records of a batch from `start` on. The first batch of a log may begin before its start offset.
pub(super) fn records<'a>(
    batch: &Batch<'a>,
    start: i64,
    scratch: &'a mut Vec<u8>,
) -> Result<impl Iterator<Item = Result<Record<'a>, RecordsError>> + use<'a>, RecordsError> {
    let records = batch.records(scratch, MAX_BATCH_BYTES)?;
    Ok(records.filter(move |record| !record.as_ref().is_ok_and(|record| record.offset < start)))
}

/// Result of the first pass.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) records: u64,
    pub(super) left_out: u64,
    pub(super) oldest_timestamp: Option<i64>,
    /// offsets of the first batches of the transactions that are left out
    aborted: HashSet<i64>,
}

impl Survey {
    pub(super) fn scan(dir: &Path, partition: &Partition) -> Result<Self, Failure> {
        let mut survey = Self::default();
        // first offset and number of records, by producer
        let mut open: HashMap<i64, (i64, u64)> = HashMap::new();
        let mut scratch = Vec::new();
        let mut reader = Reader::open(dir, partition)?;
        while let Some(batch) = reader.next_batch()? {
            let header = batch.header;
            if header.is_control() {
                let marker = records(&batch, 0, &mut scratch)?.next().transpose()?;
                let kind = marker.as_ref().map(ControlType::from_record).transpose()?;
                // Compaction empties a marker only after it has removed the transaction's records.
                if let Some(transaction) = open.remove(&header.producer_id) {
                    survey.end_transaction(transaction, kind == Some(ControlType::Commit));
                }
                continue;
            }
            let start = partition.start_offset;
            let count = match header.magic >= 2 && header.offset >= start {
                true => u64::try_from(header.count).unwrap_or_default(),
                false => records(&batch, start, &mut scratch)?.count() as u64,
            };
            let timestamp = Some(header.max_timestamp).filter(|time| *time >= 0);
            survey.oldest_timestamp = survey.oldest_timestamp.into_iter().chain(timestamp).min();
            if header.is_transactional() {
                let transaction = open.entry(header.producer_id).or_insert((header.offset, 0));
                transaction.1 += count;
            } else {
                survey.records += count;
            }
        }
        for transaction in open.into_values() {
            survey.end_transaction(transaction, false);
        }
        Ok(survey)
    }

    fn end_transaction(&mut self, (first_offset, count): (i64, u64), is_committed: bool) {
        if is_committed {
            self.records += count;
        } else {
            self.left_out += count;
            self.aborted.insert(first_offset);
        }
    }

    pub(super) fn filter(&self) -> Filter<'_> {
        Filter {
            aborted: &self.aborted,
            aborting: HashSet::new(),
        }
    }
}

/// Judges the batches of the second pass, in their order.
pub(super) struct Filter<'a> {
    aborted: &'a HashSet<i64>,
    /// producers within a transaction that is left out
    aborting: HashSet<i64>,
}

impl Filter<'_> {
    pub(super) fn is_restored(&mut self, batch: &Batch<'_>) -> bool {
        let header = &batch.header;
        if header.is_control() {
            self.aborting.remove(&header.producer_id);
            return false;
        }
        if self.aborted.contains(&header.offset) {
            self.aborting.insert(header.producer_id);
        }
        !(header.is_transactional() && self.aborting.contains(&header.producer_id))
    }
}
