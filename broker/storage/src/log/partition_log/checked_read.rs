//! Checks the batches that a read is about to serve.
//!
//! A connection sends records straight from the file, and most clients of librdkafka compare no checksums. So the log reads
//! the batches first. It spares only those that it has appended in the last seconds, or has checked in the last minute.

use broker_common::log_files::{Continuity, first_offset};
use proto::records::BatchHeader;

use super::Log;
use super::read::Isolation;
use crate::log::files::error::LogError;
use crate::log::files::file::{Disk, NotCached};
use crate::log::files::missing::DamagedRange;
use crate::log::files::sectors::is_unreadable;
use crate::log::segment::BatchPosition;
use crate::log::segment::scan::{ScanError, Step};
use crate::log::segment::views::CheckedRange;
use crate::mutants::{self, Mutant};

/// Calls of [`Log::age_checks`] after which checked batches are checked again. Their pages may have left the memory by then.
const MAX_CHECK_AGE_TICKS: u64 = 16;

/// Ranges that a segment remembers. Each consumer at a place of its own needs one.
const MAX_CHECKED_RANGES: usize = 8;

/// Bytes of one read. They fit into a core's cache, where the checksum then finds them.
const READ_BYTES: usize = 128 << 10;

/// Bytes between an index entry and the batch that a read asks for, with the default `index.interval.bytes`.
const INDEX_SLACK_BYTES: usize = 8 << 10;

impl CheckedRange {
    /// Adds the batches that follow.
    pub(in crate::log) fn add(&mut self, walked: Walked) {
        self.offsets.end = walked.last.last_offset + 1;
        self.end_position = walked.last.position + walked.last.size as u64;
        self.has_transactions |= walked.has_transactions;
        self.empty_batches += walked.empty_batches;
        self.latest = [walked.first, walked.last];
    }

    fn remembered_batch(&self, offset: i64) -> Option<BatchPosition> {
        self.latest.into_iter().find(|one| (one.first_offset..=one.last_offset).contains(&offset))
    }

    fn span_from(&self, segment: usize, first: BatchPosition) -> Span {
        let end = CheckedEnd { position: self.end_position, next_offset: self.offsets.end };
        Span {
            segment,
            first,
            checked: Some(end),
            may_have_transactions: self.has_transactions,
            may_have_empty_row: self.empty_batches > 1,
        }
    }
}

/// The offset and the limits of one read.
#[derive(Debug)]
pub(crate) struct ReadLimits<'a> {
    pub(crate) offset: i64,
    pub(crate) max_bytes: usize,
    pub(crate) isolation: Isolation,
    pub(crate) disk: Disk,
    /// Bytes that the read may check beyond its first batch. The read subtracts what it uses.
    pub(crate) budget: &'a mut usize,
}

/// The end of the batches that are known to be intact.
#[derive(Debug, Clone, Copy)]
pub(super) struct CheckedEnd {
    pub(in crate::log) position: u64,
    pub(super) next_offset: i64,
}

/// The bytes of a segment that a read may serve.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(in crate::log) segment: usize,
    pub(in crate::log) first: BatchPosition,
    /// `None`: all further batches were appended a moment ago.
    pub(in crate::log) checked: Option<CheckedEnd>,
    pub(super) may_have_transactions: bool,
    /// Two batches in a row may have no records.
    pub(super) may_have_empty_row: bool,
}

/// The intact batches that a walk has passed.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct Walked {
    pub(in crate::log) first: BatchPosition,
    last: BatchPosition,
    has_transactions: bool,
    empty_batches: usize,
}

/// The reason why a check has ended without a batch.
#[derive(Debug)]
pub(super) enum NoSpan {
    /// The segment's batches end at this offset, before the one that was asked for.
    EndsAt(i64),
    Flawed,
    Failed(std::io::Error),
}

impl From<std::io::Error> for NoSpan {
    fn from(error: std::io::Error) -> Self {
        if is_unreadable(&error) || error.kind() == std::io::ErrorKind::UnexpectedEof {
            return Self::Flawed;
        }
        Self::Failed(error)
    }
}

impl From<ScanError> for NoSpan {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::Io(error) => error.into(),
            ScanError::Records(_) => Self::Flawed,
        }
    }
}

impl Log {
    /// Lets some seconds pass for the batches that reads do not check. The owner calls it at a fixed interval.
    pub(crate) fn age_checks(&mut self) {
        self.state.damage.ticks += 1;
        self.state.damage.ends_at_ticks = [self.state.damage.ends_at_ticks[1], self.state.log_end];
    }

    /// Has reads check all present batches, as if these had left the memory.
    pub fn forget_checks(&mut self) {
        self.state.damage.ends_at_ticks = [self.state.log_end; 2];
        self.state.segments.range_mut(..).for_each(|segment| segment.checked = Vec::new());
    }

    /// Returns whether a read from this offset finds its batches without a look at the files.
    pub fn remembers_position_of(&self, offset: i64) -> bool {
        let first_recent =
            self.state.segments.back().and_then(|active| active.first_recent_offset());
        let first_fresh =
            first_recent.unwrap_or(self.state.log_end).max(self.state.damage.ends_at_ticks[0]);
        offset >= first_fresh.min(self.state.log_end)
    }

    /// Fails if an offset lies in a known hole.
    pub(crate) fn check_not_missing(&self, offset: i64) -> Result<(), LogError> {
        let contains = |range: &&DamagedRange| range.offsets.contains(&offset);
        if let Some(range) = self.state.start.lost().filter(contains) {
            return Err(self.missing_error(range));
        }

        let Some(index) = self.state.segments.index_of(offset) else {
            return Ok(());
        };
        let holes = self.state.segments[index].damage().holes();
        match holes.iter().map(|hole| &hole.range).find(contains) {
            Some(range) if offset >= self.log_start() => Err(self.missing_error(range)),
            _ => Ok(()),
        }
    }

    /// Returns the intact batches of a segment from an offset on, or `None` if the reader continues in the next segment.
    pub(super) fn find_intact(
        &mut self,
        index: usize,
        limits: &mut ReadLimits<'_>,
    ) -> Result<Option<Span>, LogError> {
        // A lawful gap may lead to a hole at the start of this segment.
        let offset = limits.offset.max(self.state.segments[index].base_offset);
        self.check_not_missing(offset)?;

        match self.check_span(index, offset, limits) {
            Ok(span) => Ok(Some(span)),
            Err(NoSpan::EndsAt(end)) if self.state.may_pass_end(index, end) => Ok(None),
            Err(NoSpan::EndsAt(_) | NoSpan::Flawed) => Err(self.suspect_error(index, offset)),
            Err(NoSpan::Failed(mut error)) => {
                // One trip to the disk is to bring all that this read will check.
                let wanted = limits.max_bytes.min(*limits.budget);
                NotCached::extend(&mut error, wanted + INDEX_SLACK_BYTES);
                Err(error.into())
            }
        }
    }

    /// Marks a segment as suspect, and returns the error for the read that has met its flaw.
    pub(super) fn suspect_error(&mut self, index: usize, offset: i64) -> LogError {
        self.state.suspect(index);
        self.uninspected_error(offset)
    }

    /// Turns the failure of a look at a segment or its indexes into a suspicion, if damage has caused it.
    pub(super) fn classify_error(
        &mut self,
        index: usize,
        offset: i64,
        error: ScanError,
    ) -> LogError {
        match NoSpan::from(error) {
            NoSpan::Failed(error) => error.into(),
            _ => self.suspect_error(index, offset),
        }
    }

    fn check_span(
        &mut self,
        index: usize,
        offset: i64,
        limits: &mut ReadLimits<'_>,
    ) -> Result<Span, NoSpan> {
        let is_active = index + 1 == self.state.segments.len();
        if is_active && self.remembers_position_of(offset) {
            let first = self.state.segments[index].locate(offset, limits.disk)?;
            let first = first.ok_or(NoSpan::EndsAt(offset))?;
            let may_have_transactions = self.state.segments[index].has_new_transactions;
            let may_have_empty_row = self.state.segments[index].has_recent_empty_batch();
            return Ok(Span {
                segment: index,
                first,
                checked: None,
                may_have_transactions,
                may_have_empty_row,
            });
        }

        let tick = self.state.damage.ticks;
        let segment = &mut self.state.segments[index];
        let modified_ns = segment.modified_ns(limits.disk)?;
        segment.checked.retain(|checked| {
            checked.modified_ns == modified_ns && tick - checked.tick <= MAX_CHECK_AGE_TICKS
        });
        if let Some(at) = segment.checked.iter().position(|one| one.offsets.contains(&offset)) {
            return self.extend_range(index, at, offset, limits);
        }

        let walked = self.walk(index, offset, limits.max_bytes, limits)?;
        let ranges = &mut self.state.segments[index].checked;
        let mut range =
            match ranges.iter().position(|former| former.end_position == walked.first.position) {
                Some(at) => ranges.remove(at),
                None => CheckedRange {
                    offsets: offset..offset,
                    end_position: 0,
                    latest: [walked.first, walked.last],
                    has_transactions: false,
                    empty_batches: 0,
                    modified_ns,
                    tick,
                },
            };
        range.add(walked);

        let span = range.span_from(index, walked.first);
        if ranges.len() == MAX_CHECKED_RANGES {
            ranges.remove(0);
        }
        ranges.reserve_exact(1);
        ranges.push(range);
        Ok(span)
    }

    /// Serves a read that begins in the checked range `at`, and checks only the batches that it needs after that range.
    fn extend_range(
        &mut self,
        index: usize,
        at: usize,
        offset: i64,
        limits: &mut ReadLimits<'_>,
    ) -> Result<Span, NoSpan> {
        let bound = self.visible_end(limits.isolation);

        let located = match self.state.segments[index].checked[at].remembered_batch(offset) {
            None => self.state.segments[index].locate(offset, limits.disk)?,
            remembered => remembered,
        };

        // Only the batch before a gap shows that no wrong index has caused it.
        let first = match located {
            Some(first) if first.first_offset <= offset => first,
            _ => self.walk(index, offset, 1, limits)?.first,
        };
        let segment = &self.state.segments[index];
        let range = segment.checked[at].clone();
        let checked_bytes = range.end_position.saturating_sub(first.position) as usize;
        let lacking = limits.max_bytes.saturating_sub(checked_bytes);
        let is_at_end = range.end_position == segment.size() || range.offsets.end >= bound;
        let is_at_hole = self.check_not_missing(range.offsets.end).is_err();
        if lacking == 0 || is_at_end || is_at_hole || *limits.budget == 0 {
            return Ok(range.span_from(index, first));
        }

        match self.walk(index, range.offsets.end, lacking, limits) {
            Ok(walked) if walked.first.position == range.end_position => {
                self.state.segments[index].checked[at].add(walked);
            }
            Err(NoSpan::Failed(error)) => return Err(NoSpan::Failed(error)),
            // The reader gets the batches so far. Its next read begins at the obstacle.
            _ => {}
        }
        Ok(self.state.segments[index].checked[at].span_from(index, first))
    }

    /// Judges the batches that `max_bytes` from an offset on touch, up to the first flaw.
    pub(super) fn walk(
        &mut self,
        index: usize,
        offset: i64,
        max_bytes: usize,
        limits: &mut ReadLimits<'_>,
    ) -> Result<Walked, NoSpan> {
        let bound = self.visible_end(limits.isolation);
        let end_offset = self.state.end_of_segment(index);
        let segment = &mut self.state.segments[index];
        let part = segment.intact_part(offset, end_offset);

        // The walk begins before the wanted batch, because only its predecessor can confirm its offset.
        let indexed = segment.lookup(offset - 1, limits.disk)?;
        let start = indexed.max(part.bytes.start);
        if start >= part.bytes.end && start > part.bytes.start {
            return Err(NoSpan::Flawed);
        }

        let mut continuity = Continuity::new(part.offsets.start, part.offsets.end)
            .with_epochs(self.state.epochs.entries());
        let read_size = (max_bytes.min(*limits.budget) + INDEX_SLACK_BYTES).min(READ_BYTES);
        let scanner = segment.scan_with(start, limits.disk).up_to(part.bytes.end);
        let mut scanner = scanner.with_read_size(read_size).refusing_unconfirmed_sizes();
        let needs_checksum = |header: &BatchHeader, following: Option<&BatchHeader>| {
            // A batch that the reader skips needs none, if its successor confirms where it ends.
            let is_continued =
                following.is_some_and(|next| first_offset(next) == header.next_offset());
            let is_needed = header.last_offset() >= offset || !is_continued;
            is_needed && !mutants::is_active(Mutant::ServeUnchecked)
        };

        let mut found: Option<Walked> = None;
        loop {
            let judged = match scanner.judge_next(&mut continuity, needs_checksum) {
                Ok(Step::Intact(judged)) => judged,
                // The reader gets the batches so far. Its next read begins at the obstacle.
                _ if found.is_some() => break,
                Ok(Step::End) => return Err(NoSpan::EndsAt(continuity.next_offset())),
                Ok(Step::Flawed(_)) => return Err(NoSpan::Flawed),
                Err(error) => return Err(error.into()),
            };

            let batch = BatchPosition::new(judged.position, &judged.header);
            if batch.last_offset < offset {
                continue;
            }
            let is_index_wrong =
                batch.position == start && start > part.bytes.start && judged.header.magic >= 2;
            if (is_index_wrong && batch.first_offset > offset) || judged.right_epoch.is_some() {
                return found.ok_or(NoSpan::Flawed);
            }

            // Between a gap and damage, no neighbour confirms the offset. The inspection decides about such a batch.
            let follows_gap = judged.has_gap_before && batch.first_offset > offset;
            if follows_gap && judged.following_offset(part.bytes.end, part.offsets.end).is_none() {
                return found.ok_or(NoSpan::Flawed);
            }

            let walked = found.get_or_insert(Walked {
                first: batch,
                last: batch,
                has_transactions: false,
                empty_batches: 0,
            });
            let mut accept = |position: u64, header: &BatchHeader| {
                walked.last = BatchPosition::new(position, header);
                walked.has_transactions |= header.is_transactional();
                walked.empty_batches += usize::from(walked.last.is_empty);
                *limits.budget = limits.budget.saturating_sub(header.size);

                let bytes = position + header.size as u64 - walked.first.position;
                bytes < max_bytes as u64 && header.next_offset() < bound && *limits.budget > 0
            };
            if !accept(judged.position, &judged.header) {
                break;
            }
            if !scanner.pass_continuous(&mut continuity, accept) {
                break;
            }
        }
        found.ok_or(NoSpan::Flawed)
    }
}
