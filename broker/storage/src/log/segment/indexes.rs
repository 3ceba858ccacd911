//! Checks the indexes of a segment at a start, and replaces those that were derived again. The data file stays as it is.

use std::io;
use std::sync::atomic::Ordering;

use broker_common::log_files::{AbortedTxn, Continuity};

use super::scan::{ScanError, Scanner, Step};
use super::{DamageEvent, NEXT_SERIAL, Segment};
use crate::log::files::file::Disk;
use crate::log::files::sectors::is_unreadable;

impl Segment {
    /// Whether the indexes are there and can be right; if not, the segment is to be recovered.
    pub(in crate::log) fn are_indexes_sane(&mut self) -> io::Result<bool> {
        match self.check_indexes() {
            Err(error) if is_unreadable(&error) => Ok(false),
            checked => checked,
        }
    }

    fn check_indexes(&mut self) -> io::Result<bool> {
        let size = self.log.len();
        let sane = self.offsets.is_sane(size)?
            && self.times.is_sane()?
            && self.txns.is_sane(self.base_offset)?;
        let sane = sane && self.is_time_index_valid()? && self.is_time_index_complete()?;
        if sane {
            // This caches the timestamp, so that retention need not read the disk.
            self.newest_timestamp(Disk::Wait)?;
        }
        self.close_handles();
        Ok(sane)
    }

    /// A wrong time index would let retention delete data early (KAFKA-10207), so its last entry is compared with the
    /// batch that it names.
    fn is_time_index_valid(&mut self) -> io::Result<bool> {
        let Some((timestamp, offset)) = self.times.last(Disk::Wait)? else {
            return Ok(true);
        };
        match self.locate_header(offset, Disk::Wait) {
            Ok(found) => {
                Ok(found.is_some_and(|(_, h)| h.max_timestamp == timestamp || h.magic < 2))
            }
            Err(ScanError::Records(_)) => Ok(false),
            Err(ScanError::Io(e)) => Err(e),
        }
    }

    /// Returns whether `offset` has a batch that is no newer than `timestamp`. A wrong entry would let a search skip records.
    pub(super) fn confirms_time_entry(
        &mut self,
        timestamp: i64,
        offset: i64,
        disk: Disk,
    ) -> io::Result<bool> {
        match self.locate_header(offset, disk) {
            Ok(found) => Ok(found.is_some_and(|(_, header)| header.max_timestamp <= timestamp)),
            Err(ScanError::Records(_)) => Ok(false),
            Err(ScanError::Io(error)) => Err(error),
        }
    }

    /// Returns false if one of the last batches is newer than the time index, which has then lost its end.
    fn is_time_index_complete(&mut self) -> io::Result<bool> {
        let (indexed, _) = self.newest_timestamp(Disk::Wait)?;
        let mut scanner = self.scan_from(i64::MAX, Disk::Wait)?;
        while let Ok(Some((_, header))) = scanner.next_header() {
            if header.magic >= 2 && header.count > 0 && header.max_timestamp > indexed {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Walks the batches from a place at or before `offset`. It takes the index's place only if the batch there confirms it.
    pub(in crate::log) fn scan_from_checked(&mut self, offset: i64) -> Scanner<'_> {
        let indexed = self.offsets.lookup(offset, Disk::Wait).unwrap_or(0);
        let mut continuity = Continuity::new(self.base_offset, i64::MAX);
        let is_confirmed = indexed > 0
            && match self.scan(indexed).judge_next(&mut continuity, |_, _| true) {
                Ok(Step::Intact(judged)) => judged.header.offset <= offset,
                _ => false,
            };
        self.scan(if is_confirmed { indexed } else { 0 })
    }

    /// Empties the offset index unless a batch confirms its entry for `offset`. A wrong entry would misplace a truncation.
    pub(in crate::log) fn check_index_before_cut(&mut self, offset: i64) -> io::Result<()> {
        if self.scan_from_checked(offset).position() == 0 { self.offsets.clear() } else { Ok(()) }
    }

    /// Returns the sizes of the offset index and of the time index.
    pub(in crate::log) fn index_sizes(&self) -> [u64; 2] {
        [self.offsets.written_size(), self.times.written_size()]
    }

    /// Takes the offset index and the time index of `rebuilt`, which has no data.
    pub(in crate::log) fn adopt_indexes(&mut self, rebuilt: &mut Self) -> io::Result<()> {
        rebuilt.offsets.file().rename(self.offsets.file().path().to_owned())?;
        rebuilt.times.file().rename(self.times.file().path().to_owned())?;
        std::mem::swap(&mut self.offsets, &mut rebuilt.offsets);
        std::mem::swap(&mut self.times, &mut rebuilt.times);

        self.max_timestamp = rebuilt.max_timestamp;
        self.note(DamageEvent::IndexesDerived);
        self.renew_serial();
        Ok(())
    }

    pub(in crate::log) fn forget_outdated_checksum(&mut self) {
        self.txns.forget_outdated_checksum(&self.log);
    }

    /// Ignores the index of aborted transactions until it is derived again.
    pub(in crate::log) fn distrust_aborts(&mut self) {
        self.txns.distrust();
        self.txns.store_checksum(&self.log);
        self.note(DamageEvent::AbortsDoubted);
    }

    /// Takes the aborted transactions that were derived from the batches.
    pub(in crate::log) fn replace_aborted(&mut self, aborted: &[AbortedTxn]) -> io::Result<()> {
        if self.txns.replace(aborted)? {
            self.renew_serial();
        }
        self.txns.store_checksum(&self.log);

        self.note(DamageEvent::AbortsDerived);
        Ok(())
    }

    /// Voids the findings of an inspection that may have read the former indexes.
    fn renew_serial(&mut self) {
        self.serial = NEXT_SERIAL.fetch_add(1, Ordering::AcqRel);
    }
}
