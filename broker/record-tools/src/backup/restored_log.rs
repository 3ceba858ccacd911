//! The log that a broker gets of one partition: the backup's batches without the deleted ones.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use broker_common::names::UNCONFIRMED_FROM;
use proto::records::{
    Batch, BatchBuilder, BatchHeader, BatchOptions, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE,
    NO_TIMESTAMP, V2_OVERHEAD,
};

use super::error::BackupError;
use super::group_offsets::Commit;
use super::manifest::{Backup, Partition, Topic, error_at};
use super::reader::Reader;
use super::retention::Retention;
use super::salvage;
use super::segments::{self, Writer, choose_segment};
use super::unsynced::Unsynced;

pub(super) struct RestoredLog<'a> {
    from: PathBuf,
    saved: &'a Partition,
    topic_id: Option<&'a str>,
    start: i64,
    /// the entry of the new log, unless the backup's log is damaged
    expected: Partition,
    /// batches that follow those of the backup
    added: Vec<Vec<u8>>,
    /// the first offset at which the log may have an added batch, or lack one
    unconfirmed_from: Option<i64>,
    pub(super) damage: Option<BackupError>,
    /// records that retention may delete at once
    pub(super) expired_records: i64,
}

impl<'a> RestoredLog<'a> {
    /// Reads and verifies the backup's log.
    pub(super) fn plan(
        backup: &Backup,
        topic: &'a Topic,
        index: usize,
        includes_deleted: bool,
        retention: Retention,
    ) -> Result<Self, BackupError> {
        let saved = &topic.partitions[index];
        let start = saved.first_restored_offset(includes_deleted);
        let mut log = Self {
            from: backup.partition_dir(topic, index),
            saved,
            topic_id: topic.id.as_deref(),
            start,
            expected: Partition::starting_at(start),
            added: Vec::new(),
            unconfirmed_from: topic.is_skipped().then_some(0),
            damage: None,
            expired_records: 0,
        };

        match log.scan(retention) {
            Err(error) if error.is_damage() => {
                log.damage = Some(error);
                log.unconfirmed_from = Some(start);
            }
            scanned => scanned?,
        }
        Ok(log)
    }

    fn scan(&mut self, retention: Retention) -> Result<(), BackupError> {
        let mut later_bytes = self.saved.stored_bytes();
        let mut is_expired = true;
        let mut reader = Reader::open(&self.from, self.saved)?;
        while let Some(batch) = reader.next_batch()? {
            let header = &batch.header;
            later_bytes -= batch.bytes.len() as u64;
            if header.next_offset() <= self.start {
                continue;
            }
            if header.offset > self.expected.end_offset || segments::may_be_own_marker(&batch) {
                self.unconfirmed_from.get_or_insert(self.expected.end_offset);
            }
            self.expected.count(&batch, choose_segment(&self.expected, header));

            // Retention deletes only from the start of a log.
            is_expired &= retention.is_expired(later_bytes);
            if is_expired && !header.is_control() {
                self.expired_records +=
                    i64::from(header.count).min(header.next_offset() - self.start);
            }
        }

        if self.expected.end_offset < self.saved.end_offset
            || !self.expected.open_transactions.is_empty()
        {
            self.unconfirmed_from.get_or_insert(self.expected.end_offset);
        }
        if let Some(bytes) = self.build_filler(&self.expected) {
            let batch = Batch::first(&bytes)?.ok_or(BackupError::NoWholeBatch)?;
            self.expected.count(&batch, choose_segment(&self.expected, &batch.header));
        }
        self.expected.end_offset = self.saved.end_offset;
        Ok(())
    }

    /// Returns an empty batch for the offsets between the last copied batch and the end, like those that compaction leaves.
    /// A broker takes a gap at the end for lost writes, and would give out those offsets again, below the commits of the groups.
    fn build_filler(&self, copied: &Partition) -> Option<Vec<u8>> {
        let offset = copied.tail.map_or(self.start, |tail| tail.next_offset);
        let last_offset_delta = i32::try_from(self.saved.end_offset - 1 - offset).ok()?;
        let leader_epoch = self.saved.tail.map_or(0, |tail| tail.leader_epoch);
        // The formats without leader epochs have no empty batches.
        if last_offset_delta < 0 || leader_epoch < 0 {
            return None;
        }

        let header = BatchHeader {
            offset,
            size: V2_OVERHEAD,
            magic: 2,
            leader_epoch,
            crc: 0,
            attributes: 0,
            last_offset_delta,
            base_timestamp: NO_TIMESTAMP,
            max_timestamp: self.saved.tail.map_or(NO_TIMESTAMP, |tail| tail.timestamp),
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            count: 0,
        };
        Some(header.encode_v2(&[]).to_vec())
    }

    /// Adds a record to the end. Each broker's restore of this run gives it the same bytes.
    pub(super) fn add_commit(&mut self, commit: &Commit) -> Result<(), BackupError> {
        let base_offset = self.saved.end_offset + self.added.len() as i64;
        let leader_epoch = self.saved.tail.map_or(0, |tail| tail.leader_epoch);
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset,
            leader_epoch,
            ..BatchOptions::default()
        });
        builder.append(commit.time_ms, Some(&commit.key), Some(&commit.value), std::iter::empty());
        let bytes = builder.build()?;

        let batch = Batch::first(&bytes)?.ok_or(BackupError::NoWholeBatch)?;
        self.expected.count(&batch, choose_segment(&self.expected, &batch.header));
        self.unconfirmed_from.get_or_insert(base_offset);
        self.added.push(bytes);
        Ok(())
    }

    /// Returns the size of the new log, or an upper bound for a damaged one.
    pub(super) fn bytes(&self) -> u64 {
        if self.damage.is_some() { self.saved.stored_bytes() } else { self.expected.bytes }
    }

    /// Fails if the finished copy in `dir` is that of another backup or run.
    pub(super) fn verify_copy(&self, dir: &Path) -> Result<(), BackupError> {
        if self.damage.is_some() {
            return Ok(());
        }
        Reader::verify(dir, &self.expected)?;
        if segments::has_uncounted_bytes(dir, &self.expected).unwrap_or(true) {
            return Err(BackupError::OtherRestore(dir.to_owned()));
        }
        Ok(())
    }

    /// Completes the copy of an interrupted restore. Returns false if it is not intact.
    pub(super) fn reuse(&self, dir: &Path, unsynced: &mut Unsynced) -> Result<bool, BackupError> {
        if self.damage.is_some() || Reader::verify(dir, &self.expected).is_err() {
            return Ok(false);
        }
        segments::reset(dir, &self.expected, self.topic_id, unsynced)?;
        self.write_empty_files(dir).map_err(error_at(dir))?;
        Ok(true)
    }

    pub(super) fn write(&self, dir: &Path, unsynced: &mut Unsynced) -> Result<(), BackupError> {
        let mut writer = self.copy_batches(dir)?;
        let filler = self.build_filler(&writer.partition);
        for bytes in filler.iter().chain(&self.added) {
            writer.append(&Batch::first(bytes)?.ok_or(BackupError::NoWholeBatch)?)?;
        }

        let written = writer.finish(unsynced)?;
        debug_assert!(self.damage.is_some() || written.tail == self.expected.tail);
        self.write_empty_files(dir).map_err(error_at(dir))
    }

    fn copy_batches<'b>(&'b self, dir: &'b Path) -> Result<Writer<'b>, BackupError> {
        if self.damage.is_some() {
            let salvaged = salvage::copy_intact(&self.from, self.saved, self.start, dir)?;
            return Writer::open(dir, salvaged, self.topic_id);
        }

        let mut writer = Writer::open(dir, Partition::starting_at(self.start), self.topic_id)?;
        let mut reader = Reader::open(&self.from, self.saved)?;
        while let Some(batch) = reader.next_batch()? {
            if batch.header.next_offset() > self.start {
                writer.append(&batch)?;
            }
        }
        writer.partition.end_offset = self.saved.end_offset;
        Ok(writer)
    }

    /// Writes the files whose names tell a broker where the log starts, and what it has to compare.
    fn write_empty_files(&self, dir: &Path) -> io::Result<()> {
        // The first batch may be too far from the start for one segment.
        let first_base = segments::base_offsets(dir)?.first().copied();
        if let Some(base) = first_base.filter(|base| *base > self.start) {
            // A broker takes a gap before an empty segment for lost writes, and would give out those offsets again.
            if segments::segment_path(dir, base).metadata()?.len() > 0 {
                File::create_new(segments::segment_path(dir, self.start))?;
            }
        }

        if let Some(offset) = self.unconfirmed_from {
            File::options()
                .append(true)
                .create(true)
                .open(dir.join(format!("{UNCONFIRMED_FROM}{offset}")))?;
        }
        Ok(())
    }
}
