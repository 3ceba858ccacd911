//! The log that a broker gets of one partition: the backup's batches without the deleted ones.

use std::path::{Path, PathBuf};

use super::error::BackupError;
use super::manifest::{Backup, Partition, Topic};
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
            damage: None,
            expired_records: 0,
        };

        match log.scan(retention) {
            Err(error) if error.is_damage() => log.damage = Some(error),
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
            self.expected.count(&batch, choose_segment(&self.expected, header));

            // Retention deletes only from the start of a log.
            is_expired &= retention.is_expired(header, later_bytes);
            if is_expired && !header.is_control() {
                self.expired_records +=
                    i64::from(header.count).min(header.next_offset() - self.start);
            }
        }
        self.expected.end_offset = self.saved.end_offset;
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
        segments::reset(dir, &self.expected, self.topic_id, unsynced).map(|()| true)
    }

    pub(super) fn write(&self, dir: &Path, unsynced: &mut Unsynced) -> Result<(), BackupError> {
        if self.damage.is_some() {
            let salvaged = salvage::copy_intact(&self.from, self.saved, self.start, dir)?;
            return segments::reset(dir, &salvaged, self.topic_id, unsynced);
        }

        let mut writer = Writer::open(dir, Partition::starting_at(self.start), self.topic_id)?;
        let mut reader = Reader::open(&self.from, self.saved)?;
        while let Some(batch) = reader.next_batch()? {
            if batch.header.next_offset() > self.start {
                writer.append(&batch)?;
            }
        }
        writer.partition.end_offset = self.saved.end_offset;

        let written = writer.finish(unsynced)?;
        debug_assert_eq!(written.tail, self.expected.tail);
        Ok(())
    }
}
