//! The records of a partition that a restore produces: all but deleted ones, and those of aborted and unfinished
//! transactions.
//!
//! A first pass finds these transactions and checks every batch, so damage is known before anything is written.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::path::PathBuf;

use proto::records::{Batch, Compression, ControlType, Record, RecordsError};

use super::error::BackupError;
use super::manifest::Partition;
use super::reader::Reader;

/// Bytes of a batch after decompression.
const MAX_BATCH_BYTES: usize = 1 << 30;
/// Bytes of a record or a header apart from its key and value.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// Returns the records of a batch from `start` on. The first batch of a log may begin before its start offset.
pub(super) fn records<'a>(
    batch: &Batch<'a>,
    start: i64,
    scratch: &'a mut Vec<u8>,
) -> Result<impl Iterator<Item = Result<Record<'a>, RecordsError>> + use<'a>, RecordsError> {
    let records = batch.records(scratch, MAX_BATCH_BYTES)?;
    Ok(records.filter(move |record| !record.as_ref().is_ok_and(|record| record.offset < start)))
}

/// Returns an upper bound of the bytes of a record in a batch, before compression.
pub(super) fn record_bytes(record: &Record<'_>) -> usize {
    let len = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
    let headers =
        record.headers.iter().map(|one| one.key.len() + len(one.value) + RECORD_OVERHEAD_BYTES);
    len(record.key) + len(record.value) + headers.sum::<usize>() + RECORD_OVERHEAD_BYTES
}

/// The properties of a partition's records that the settings of a topic may refuse.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Demands {
    pub(super) max_record_bytes: usize,
    pub(super) has_keyless_record: bool,
    pub(super) oldest_timestamp: Option<i64>,
    pub(super) stored_bytes: u64,
}

/// A transaction whose marker has not been read yet.
pub(super) struct OpenTransaction {
    pub(super) first_offset: i64,
    pub(super) records: u64,
}

impl OpenTransaction {
    pub(super) fn new(first_offset: i64) -> Self {
        Self { first_offset, records: 0 }
    }
}

/// Result of the first pass.
#[derive(Debug, Default)]
pub(super) struct Survey {
    dir: PathBuf,
    partition: Partition,
    /// offset below which records count as deleted
    start: i64,
    pub(super) records: u64,
    pub(super) left_out: u64,
    pub(super) deleted: u64,
    pub(super) demands: Demands,
    /// offsets of the first batches of the transactions that are left out
    aborted: HashSet<i64>,
}

impl Survey {
    pub(super) fn scan(
        dir: PathBuf,
        partition: &Partition,
        start: i64,
    ) -> Result<Self, BackupError> {
        let mut survey =
            Self { dir: dir.clone(), partition: partition.clone(), start, ..Self::default() };

        // by producer id
        let mut open: HashMap<i64, OpenTransaction> = HashMap::new();
        let mut scratch = Vec::new();
        let mut reader = Reader::open(&dir, partition)?;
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

            let mut count = 0;
            let demands = &mut survey.demands;
            for record in records(&batch, partition.start_offset, &mut scratch)? {
                let record = record?;
                if record.offset < start {
                    survey.deleted += 1;
                    continue;
                }
                count += 1;
                demands.max_record_bytes = demands.max_record_bytes.max(record_bytes(&record));
                demands.has_keyless_record |= record.key.is_none();
                let time = Some(record.timestamp).filter(|time| *time >= 0);
                demands.oldest_timestamp = demands.oldest_timestamp.into_iter().chain(time).min();
            }

            if count > 0 {
                demands.stored_bytes += batch.bytes.len() as u64;
            }

            if header.is_transactional() {
                let transaction =
                    open.entry(header.producer_id).or_insert(OpenTransaction::new(header.offset));
                transaction.records += count;
            } else {
                survey.records += count;
            }
        }

        for transaction in open.into_values() {
            survey.end_transaction(transaction, false);
        }
        Ok(survey)
    }

    fn end_transaction(&mut self, transaction: OpenTransaction, is_committed: bool) {
        if is_committed {
            self.records += transaction.records;
        } else {
            self.left_out += transaction.records;
            self.aborted.insert(transaction.first_offset);
        }
    }

    /// Makes the second pass: gives `visit` each record that is restored, until it breaks.
    pub(super) async fn for_each_record(
        &self,
        mut visit: impl AsyncFnMut(&Record<'_>, Compression) -> Result<ControlFlow<()>, BackupError>,
    ) -> Result<(), BackupError> {
        // producers within a transaction that is left out
        let mut aborting = HashSet::new();
        let mut scratch = Vec::new();
        let mut reader = Reader::open(&self.dir, &self.partition)?;
        while let Some(batch) = reader.next_batch()? {
            let header = batch.header;
            if header.is_control() {
                aborting.remove(&header.producer_id);
                continue;
            }

            if self.aborted.contains(&header.offset) {
                aborting.insert(header.producer_id);
            }

            let is_aborted = header.is_transactional() && aborting.contains(&header.producer_id);
            if is_aborted || header.next_offset() <= self.start {
                continue;
            }

            let compression = header.compression()?;
            for record in records(&batch, self.start, &mut scratch)? {
                if visit(&record?, compression).await?.is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
