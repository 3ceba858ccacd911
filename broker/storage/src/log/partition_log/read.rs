//! Reading: where the bytes for a fetch lie, and offsets by timestamp. Mirrors Java's `LocalLog.read`
//! and `UnifiedLog.fetchOffsetByTimestamp`.
//!
//! **Nothing at or above the bound a reader is entitled to is ever in a plan.**

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::log_files::AbortedTxn;
use bytes::Bytes;
use proto::records::{Compression, NO_TIMESTAMP, RecordsError};

use super::aborts::Served;
use super::checked_read::{ReadLimits, Span};
use super::{Log, Offsets};
use crate::log::files::decompression_cost::{
    Search, TimestampAndOffset, first_at, is_slow_to_decompress,
};
use crate::log::files::error::LogError;
use crate::log::files::file::Disk;
use crate::log::segment::BatchPosition;
use crate::log::segment::scan::ScanError;
use crate::log::segment::views::LastWrite;
use crate::log::state::deletions::DeletionNotes;

/// The steps with which one read skips empty batches, apart from those into the next segment. A step passes up to a fetch's size.
const MAX_SKIPS: usize = 256;

/// Isolation level of a read (Java: `FetchIsolation`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// followers
    LogEnd,
    /// consumers
    HighWatermark,
    /// read_committed consumers
    TxnCommitted,
    /// repairs of other replicas, which get what consumers get, also from a replica that has missed offsets
    Repair,
}

/// Bytes in a file that answer a fetch. May end inside a batch, as Java's answers do.
#[derive(Debug, Clone)]
pub struct ReadPlan {
    /// `None`: no bytes
    pub file: Option<Arc<File>>,
    pub position: u64,
    pub len: usize,
    /// written by this process a moment ago
    pub in_memory: bool,
    /// the same bytes, where the write that brought them has left a copy
    pub copy: Option<Bytes>,
    /// the first batch is larger than what was asked for, and not all here
    pub first_entry_incomplete: bool,
    /// size of the first batch, for a caller with a smaller budget left
    pub first_batch_len: usize,
    /// the mean of the segment's rest that the reader may see. The bytes are sent unread, so this estimates their records
    pub offsets_per_byte: f32,
    /// for read_committed: aborted transactions that touch these bytes
    pub aborted: Option<Vec<AbortedTxn>>,
    /// these bytes are not of the newest segment that the reader may see: more follow at once
    pub more_segments: bool,
    /// A consumer would get two empty batches in a row, at which kafka-go panics.
    pub has_empty_row: bool,
    /// the topic lets records be rewritten for old clients
    pub down_conversion: bool,
    /// the topic stores everything in zstd
    pub zstd: bool,
    /// no bytes, since the reader's log is another one from here on
    pub diverging: Option<EpochEnd>,
    /// no bytes, since this replica is nearer to the reader
    pub nearest: Option<BrokerId>,
    /// Users have asked to delete the records below this offset.
    pub requested_start: i64,
    pub deletions: DeletionNotes,
    /// For a follower of a leader that gathers: whether a client waits for one of these records.
    pub is_hurried: Option<bool>,
    pub offsets: Offsets,
}

impl ReadPlan {
    /// Returns whether the plan only offers its bytes. They are neither loaded nor checked.
    pub fn is_offer(&self) -> bool {
        self.file.is_none() && self.len > 0
    }
}

impl LastWrite {
    /// Returns the bytes of a plan, if this has all of them.
    pub fn bytes_of(&self, plan: &ReadPlan) -> Option<Bytes> {
        let is_same_file = Arc::ptr_eq(plan.file.as_ref()?, &self.file);
        let start = usize::try_from(plan.position.checked_sub(self.position)?).ok()?;
        let end = start.checked_add(plan.len)?;
        (is_same_file && end <= self.bytes.len()).then(|| self.bytes.slice(start..end))
    }
}

/// A leader epoch and the offset where it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    pub epoch: LeaderEpoch,
    pub end_offset: i64,
}

impl Log {
    pub(super) fn visible_end(&self, isolation: Isolation) -> i64 {
        match isolation {
            Isolation::LogEnd => self.state.log_end,
            Isolation::HighWatermark | Isolation::Repair => self.high_watermark,
            Isolation::TxnCommitted => self.last_stable(),
        }
    }

    pub(super) fn out_of_range_error(&self, offset: i64) -> LogError {
        LogError::OffsetOutOfRange {
            partition: self.state.name.clone(),
            offset,
            start: self.first_offset(),
            end: self.state.log_end,
            requested_start: self.state.start.requested(),
        }
    }

    /// An answer without records.
    pub fn empty_plan(&self, isolation: Isolation) -> ReadPlan {
        ReadPlan {
            file: None,
            position: 0,
            len: 0,
            in_memory: false,
            copy: None,
            first_entry_incomplete: false,
            first_batch_len: 0,
            offsets_per_byte: 0.0,
            aborted: (isolation == Isolation::TxnCommitted).then(Vec::new),
            more_segments: false,
            has_empty_row: false,
            down_conversion: self.state.config.down_conversion,
            zstd: self.state.config.compression == Some(Compression::Zstd),
            diverging: None,
            nearest: None,
            is_hurried: None,
            requested_start: self.state.start.requested(),
            deletions: DeletionNotes {
                are_held: false,
                purged_end: Some(self.state.purged.end().min(self.state.log_end)),
                missed: self.state.damage.missed.offsets(),
            },
            offsets: self.offsets(),
        }
    }

    /// Returns where another log diverges from this one, if it does. That log ends at `offset` with a record of `epoch`.
    pub fn find_divergence(
        &self,
        epoch: LeaderEpoch,
        offset: i64,
    ) -> Result<Option<EpochEnd>, LogError> {
        if offset < self.first_offset() {
            return Err(self.out_of_range_error(offset));
        }
        let Some((found, end_offset)) = self.end_offset_for_epoch(epoch) else {
            return Err(self.out_of_range_error(offset));
        };

        let end = EpochEnd { epoch: found, end_offset };
        Ok((found < epoch || end_offset < offset).then_some(end))
    }

    /// Plans a read from `offset`, of `max_bytes` at most; with `min_one_batch` of the first batch at
    /// least (KIP-74).
    pub fn read(
        &mut self,
        offset: i64,
        max_bytes: usize,
        isolation: Isolation,
        min_one_batch: bool,
        disk: Disk,
    ) -> Result<ReadPlan, LogError> {
        let mut budget = max_bytes;
        let limits = ReadLimits { offset, max_bytes, isolation, disk, budget: &mut budget };
        self.read_within(limits, min_one_batch)
    }

    /// Plans a read whose checks share a budget with those of other partitions.
    pub(crate) fn read_within(
        &mut self,
        mut limits: ReadLimits<'_>,
        min_one_batch: bool,
    ) -> Result<ReadPlan, LogError> {
        let offset = limits.offset;
        self.check_not_missing(offset)?;
        if offset < self.log_start() || offset > self.state.log_end {
            return Err(self.out_of_range_error(offset));
        }

        let Some(found) = self.find_first_batch(&mut limits)? else {
            return Ok(self.empty_plan(limits.isolation));
        };

        // A fetch of one byte asks for the very batch at its offset.
        let is_consumer =
            matches!(limits.isolation, Isolation::HighWatermark | Isolation::TxnCommitted);
        if !is_consumer || limits.max_bytes <= 1 {
            return self.plan_span(found, &limits, min_one_batch);
        }

        let span = self.avoid_empty_batches(found, &mut limits)?;
        let has_empty_row = self.find_empty_row(span, &limits)?.is_some();
        Ok(ReadPlan { has_empty_row, ..self.plan_span(span, &limits, min_one_batch)? })
    }

    /// Moves a consumer past the empty batches at its offset.
    ///
    /// Such batches end compacted segments and cover accepted losses, where Apache's broker has none. Many programs stop at an
    /// answer without records, and old clients repeat its offset for ever.
    fn avoid_empty_batches(
        &mut self,
        mut span: Span,
        limits: &mut ReadLimits<'_>,
    ) -> Result<Span, LogError> {
        let mut skips_left = MAX_SKIPS;
        while span.first.is_empty && skips_left > 0 {
            let row = self.find_empty_row(span, limits)?;
            if let Some([_, last]) = row.filter(|[first, _]| first.position == span.first.position)
            {
                span.first = last;
                limits.offset = last.first_offset;
            }

            let former_offset = std::mem::replace(&mut limits.offset, span.first.last_offset + 1);
            match self.find_first_batch(limits) {
                Ok(Some(next)) => {
                    skips_left -= usize::from(next.segment == span.segment);
                    span = next;
                }
                // The last empty batch takes the consumer to the end, or to the damage.
                Ok(None) | Err(LogError::Missing { .. }) => {
                    limits.offset = former_offset;
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(span)
    }

    /// Returns the first and the last batch of the first row of empty ones that this read would send.
    fn find_empty_row(
        &mut self,
        span: Span,
        limits: &ReadLimits<'_>,
    ) -> Result<Option<[BatchPosition; 2]>, LogError> {
        if !span.may_have_empty_row {
            return Ok(None);
        }

        let bound = self.visible_end(limits.isolation);
        let start = span.first.position;
        let checked_end = span.checked.map_or(u64::MAX, |checked| checked.position);
        let mut scanner =
            self.state.segments[span.segment].scan_with(start, limits.disk).up_to(checked_end);

        let is_row = |[first, last]: &[BatchPosition; 2]| first != last;
        let mut empty: Option<[BatchPosition; 2]> = None;
        while scanner.position() - start < limits.max_bytes as u64 {
            let batch = match scanner.next_header() {
                Ok(Some((position, header))) if header.last_offset() < bound => {
                    BatchPosition::new(position, &header)
                }
                Ok(_) => break,
                Err(error) => return Err(self.classify_error(span.segment, limits.offset, error)),
            };

            if batch.is_empty {
                empty.get_or_insert([batch; 2])[1] = batch;
            } else if let Some(row) = empty.take().filter(is_row) {
                return Ok(Some(row));
            }
        }
        Ok(empty.filter(is_row))
    }

    /// Returns the intact batches from the reader's offset on, if it may see the first of them.
    fn find_first_batch(&mut self, limits: &mut ReadLimits<'_>) -> Result<Option<Span>, LogError> {
        let bound = self.visible_end(limits.isolation);
        if limits.offset >= bound {
            return Ok(None);
        }

        for at in
            self.state.segments.index_of(limits.offset).unwrap_or(0)..self.state.segments.len()
        {
            if self.state.segments[at].base_offset >= bound {
                break;
            }
            if let Some(span) = self.find_intact(at, limits)? {
                return Ok((span.first.last_offset < bound).then_some(span));
            }
        }
        Ok(None)
    }

    /// Plans to send intact batches.
    fn plan_span(
        &mut self,
        span: Span,
        limits: &ReadLimits<'_>,
        min_one_batch: bool,
    ) -> Result<ReadPlan, LogError> {
        let ReadLimits { offset, max_bytes, isolation, disk, .. } = *limits;
        let Span { segment: at, first, .. } = span;
        let bound = self.visible_end(isolation);
        let wanted = if min_one_batch { max_bytes.max(first.size) } else { max_bytes };

        // The end is looked up only if the checked batches may reach it. Damage after them is then no obstacle.
        let end = match span.checked {
            Some(checked) if checked.next_offset <= bound => checked.position,
            _ => self
                .find_end_of_read(span, bound, wanted, disk)
                .map_err(|error| self.classify_error(at, offset, error))?,
        };
        let available = end.saturating_sub(first.position);

        let mut plan = self.empty_plan(isolation);
        plan.position = first.position;
        plan.len = available.min(wanted as u64) as usize;
        plan.first_entry_incomplete = wanted < first.size;
        plan.first_batch_len = first.size;

        let segment_end = self.state.end_of_segment(at).min(bound);
        let end_offset = span.checked.map_or(segment_end, |checked| checked.next_offset.min(bound));
        plan.more_segments = end_offset < bound && (plan.len < wanted || segment_end < bound);
        plan.offsets_per_byte = (end_offset - offset) as f32 / available.max(1) as f32;

        let segment = &mut self.state.segments[at];
        plan.in_memory = segment.is_in_recent_appends(first.position);
        if plan.len > 0 {
            plan.file = Some(segment.handle()?);
        }

        if isolation == Isolation::TxnCommitted {
            let bytes = plan.position..plan.position + plan.len as u64;
            let upper = self.offset_after(at, bytes.clone(), span, disk);
            let offsets =
                offset..upper.map_err(|error| self.classify_error(at, offset, error.into()))?;
            let served = Served {
                segment: at,
                bytes,
                offsets,
                first_offset: first.first_offset,
                may_have_transactions: span.may_have_transactions,
                disk,
            };

            plan.aborted = served.find_aborted(self)?;
            if plan.aborted.is_none() {
                return Ok(self.empty_plan(isolation));
            }
        }
        Ok(plan)
    }

    /// Returns the position at which a span's batches below `bound` end, or an earlier one after the `wanted` bytes.
    fn find_end_of_read(
        &mut self,
        span: Span,
        bound: i64,
        wanted: usize,
        disk: Disk,
    ) -> Result<u64, ScanError> {
        let segment_end = self.state.end_of_segment(span.segment);
        let segment = &mut self.state.segments[span.segment];
        if segment_end <= bound {
            return Ok(segment.size());
        }
        if let Some(batch) = segment.locate(bound, disk)?.filter(|one| one.first_offset <= bound) {
            return Ok(batch.position);
        }

        // The bound lies in a gap, or a wrong index entry has led past it. Only the headers show which.
        let start = span.first.position;
        let mut scanner = segment.scan_with(start, disk);
        while let Some((position, header)) = scanner.next_header()? {
            if header.last_offset() >= bound || position - start > wanted as u64 {
                return Ok(position);
            }
        }
        Ok(scanner.position())
    }

    /// Returns an offset that no whole batch in these bytes reaches.
    fn offset_after(
        &mut self,
        at: usize,
        bytes: Range<u64>,
        span: Span,
        disk: Disk,
    ) -> io::Result<i64> {
        let segment_end = self.state.end_of_segment(at);
        let segment = &mut self.state.segments[at];
        let Some(checked) = span.checked else {
            return Ok(segment_end);
        };
        let indexed = segment.offset_at_or_after(bytes.end, disk)?.unwrap_or(segment_end);

        // An index entry has no checksum. If it were too low, the reader would take aborted records for committed ones.
        let later_position = bytes.end + (bytes.end - bytes.start).max(span.first.size as u64);
        if checked.position <= later_position || indexed >= checked.next_offset {
            return Ok(indexed.max(checked.next_offset));
        }

        // The checked batches reach so far that the list would be long. So the entry counts if its batch confirms it.
        match segment.locate(indexed, disk) {
            Ok(Some(batch)) if batch.first_offset <= indexed && batch.position >= bytes.end => {
                Ok(indexed)
            }
            Ok(_) | Err(ScanError::Records(_)) => Ok(checked.next_offset),
            Err(ScanError::Io(error)) => Err(error),
        }
    }

    /// Where in a segment the batches below `bound` end.
    pub(in crate::log) fn end_position(
        &mut self,
        at: usize,
        bound: i64,
        disk: Disk,
    ) -> Result<u64, ScanError> {
        let size = self.state.segments[at].size();
        let segment_end =
            self.state.segments.get(at + 1).map_or(self.state.log_end, |next| next.base_offset);
        if segment_end <= bound {
            return Ok(size);
        }
        Ok(self.state.segments[at].locate(bound, disk)?.map_or(size, |b| b.position))
    }

    pub fn earliest_offset(&self) -> TimestampAndOffset {
        let offset = self.first_offset();
        TimestampAndOffset { timestamp: NO_TIMESTAMP, offset, leader_epoch: self.epoch_for(offset) }
    }

    /// The end of what a reader with this isolation sees.
    pub fn latest_offset(&self, isolation: Isolation) -> TimestampAndOffset {
        let offset = self.visible_end(isolation);
        TimestampAndOffset { timestamp: NO_TIMESTAMP, offset, leader_epoch: self.latest_epoch() }
    }

    /// The leader epoch that wrote an offset.
    pub fn epoch_for(&self, offset: i64) -> Option<LeaderEpoch> {
        self.state.epochs.epoch_for(offset)
    }

    /// The record with the newest timestamp (KIP-734).
    pub fn max_timestamp(
        &mut self,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<Option<TimestampAndOffset>, LogError> {
        let mut newest: Option<(usize, i64, i64)> = None;
        for i in 0..self.state.segments.len() {
            let (timestamp, offset) = self.state.segments[i].newest_timestamp(disk)?;
            if timestamp >= 0 && newest.is_none_or(|(_, t, _)| timestamp > t) {
                newest = Some((i, timestamp, offset));
            }
        }
        let Some((i, timestamp, offset)) = newest else {
            return Ok(None);
        };
        self.search_segment(i, timestamp, offset, scratch, disk)
    }

    /// The first record at or above a timestamp (and at or above the log's start).
    pub fn offset_for_timestamp(
        &mut self,
        timestamp: i64,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<Option<TimestampAndOffset>, LogError> {
        for i in 0..self.state.segments.len() {
            if self.state.segments[i].largest_timestamp(disk)? >= timestamp {
                let from = self.state.segments[i].base_offset;
                let found = self.search_segment(i, timestamp, from, scratch, disk)?;
                // its newest record may have gone by compaction
                if let Some(found) = found {
                    return Ok(Some(self.before_missing(found)));
                }
            }
        }
        Ok(None)
    }

    /// Moves the result of a search by time to the start of a hole that ends there. The first such record may be missing.
    fn before_missing(&self, found: TimestampAndOffset) -> TimestampAndOffset {
        let Err(LogError::Missing { missing, .. }) = self.check_not_missing(found.offset - 1)
        else {
            return found;
        };
        let offset = missing.offsets.start.max(self.first_offset());
        TimestampAndOffset { offset, leader_epoch: self.epoch_for(offset), ..found }
    }

    /// Searches one segment for the first record with at least this timestamp. A flaw makes the segment suspect.
    fn search_segment(
        &mut self,
        segment: usize,
        timestamp: i64,
        hint: i64,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<Option<TimestampAndOffset>, LogError> {
        match self.scan_for_timestamp(segment, timestamp, hint, self.log_start(), scratch, disk) {
            Err(LogError::Io(error)) => Err(self.classify_error(segment, hint, error.into())),
            Err(LogError::Records(RecordsError::Corrupt(_)))
                if !self.state.segments[segment].damage().is_present() =>
            {
                Err(self.suspect_error(segment, hint))
            }
            found => found,
        }
    }

    fn scan_for_timestamp(
        &mut self,
        segment: usize,
        timestamp: i64,
        hint: i64,
        from_offset: i64,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<Option<TimestampAndOffset>, LogError> {
        let limit = self.state.config.decompressed_max;
        let mut scanner = self.state.segments[segment].scan_from_timestamp(
            timestamp.saturating_sub(1),
            from_offset.min(hint),
            disk,
        )?;
        loop {
            let Some((position, header)) = scanner.next_header()? else {
                return Ok(None);
            };
            if header.max_timestamp < timestamp || header.last_offset() < from_offset {
                continue;
            }

            if disk == Disk::Never && header.offset >= from_offset && is_slow_to_decompress(&header)
            {
                return Err(LogError::DeferredSearch(Box::new(Search {
                    file: self.state.segments[segment].handle()?,
                    position,
                    len: header.size,
                    timestamp,
                    bound: i64::MAX,
                    limit,
                })));
            }

            scanner.seek(position);
            let Some((_, batch)) = scanner.next_batch()? else {
                return Ok(None);
            };

            let found = first_at(&batch, timestamp, from_offset, scratch, limit)?;
            if found.is_some() {
                return Ok(found);
            }
        }
    }

    /// ListOffsets v0 (0.8 and 0.9 clients): up to `max` segment start offsets before a time, newest
    /// first; -1 latest, -2 earliest.
    pub fn offsets_before(
        &mut self,
        timestamp: i64,
        max: usize,
        now_ms: i64,
    ) -> Result<Vec<i64>, LogError> {
        self.check_usable()?;
        let mut times: Vec<(i64, i64)> = self
            .state
            .segments
            .iter()
            .map(|s| (s.base_offset.max(self.log_start()), s.modified_ms()))
            .collect();
        if self.state.segments.active().size() > 0 {
            times.push((self.state.log_end, now_ms));
        }

        let count = match timestamp {
            -1 => times.len(),
            -2 => 1,
            _ => {
                times.iter().rposition(|(_, modified)| *modified <= timestamp).map_or(0, |i| i + 1)
            }
        };

        times[0].0 = self.first_offset();
        let mut found: Vec<i64> = times[..count].iter().rev().take(max).map(|t| t.0).collect();
        found.sort_by(|a, b| b.cmp(a));
        Ok(found)
    }
}
