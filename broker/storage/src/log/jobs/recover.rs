//! Recovery of the segments whose indexes or ends a start cannot trust. Mirrors `recoverLog` of Java's `LogLoader`.
//!
//! A crash can take any part of what was not flushed, so the log ends at the first flaw there. A flaw in what is known to have
//! been written is damage instead. The batches after it stay, and the segment becomes suspect.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{Continuity, EpochEntry, Flaw, first_offset};
use proto::records::{BatchHeader, EndTxnMarker};

use super::load::{Loader, Observer};
use crate::log::files::checkpoint::PARTITION_METADATA;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::markers::Marker;
use crate::log::files::path_error::with_path_context;
use crate::log::segment::batches::{is_thinned, marker_of, shows_compaction};
use crate::log::segment::header_walk::Sequences;
use crate::log::segment::scan::{Judged, Step};
use crate::log::segment::{DamageEvent, Segment, SegmentEnd};
use crate::log::state::epoch;
use crate::log::state::replay::aborted_entry;
use crate::log::state::resume::ResumePoint;

/// Batches that are checked before they are entered into the indexes, and their bytes.
const MAX_BATCHES_PER_CHECK: usize = 1024;
const MAX_BYTES_PER_CHECK: u64 = 4 << 20;

/// The recovery of a segment of this size is worth a line in the log.
const LOGGED_RECOVERY_BYTES: u64 = 16 << 20;

/// The inputs that all segments of one start share.
pub(in crate::log) struct Recovery<'a> {
    /// The file of leader epochs.
    pub(in crate::log) stored_epochs: &'a [EpochEntry],
    /// The offset below which that file is right. It is at least the recovery point.
    pub(in crate::log) stored_epochs_end: i64,
    /// The recovery point and the high watermark. They are ends of batches, unless a truncation has left one in a gap.
    pub(in crate::log) stored_batch_ends: [i64; 2],
    pub(in crate::log) resume_point: Option<ResumePoint>,
    pub(in crate::log) markers: &'a [Marker],
    pub(in crate::log) now_ms: i64,
    pub(in crate::log) observer: Observer<'a>,
}

impl Recovery<'_> {
    /// Returns the base offset of the last segment whose first batch has the stored epoch. Two histories with the same epoch at an
    /// offset are equal up to it, so the stored epochs are right below it.
    fn find_confirmed_base(&self, segments: &mut VecDeque<Segment>) -> Option<i64> {
        let stored = Continuity::new(0, 0).with_epochs(self.stored_epochs);
        segments.iter_mut().skip(1).rev().find_map(|segment| {
            let base = segment.base_offset;
            (segment.epoch_of_batch(base)? == stored.recorded_epoch(base)?).then_some(base)
        })
    }
}

/// The part of a segment that is known to have reached its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Written {
    /// All of it is on the disk.
    Flushed,
    /// All but an interrupted last write, because the machine has not restarted.
    Cached,
    /// Only the part below the recovery point.
    Unflushed,
}

/// Where a segment's sound batches end.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct SoundEnd {
    pub(in crate::log) position: u64,
    pub(in crate::log) offset: i64,
    /// The flaw of the bytes from there on.
    pub(in crate::log) flaw: Option<Flaw>,
    /// A gap was confirmed by the batch after it.
    has_gaps: bool,
}

/// An intact batch, with its marker and that marker's timestamp.
struct Checked {
    judged: Judged,
    marker: Option<(EndTxnMarker, i64)>,
}

/// Returns the next intact batches from `position` on, and the step that ends them if they are the last ones.
fn read_intact(
    segment: &mut Segment,
    position: u64,
    continuity: &mut Continuity<'_>,
    sequences: &mut Sequences,
    written: Written,
) -> io::Result<(Vec<Checked>, Option<Step>)> {
    // In the page cache only the last batch may be torn. A read checks the others before it serves them.
    let mut needs_checksum = |header: &BatchHeader, following: Option<&BatchHeader>| {
        written != Written::Cached
            || following.is_none()
            || sequences.needs_checksum(header, following)
    };

    let mut scanner = segment.scan(position);
    let mut found = Vec::new();
    while found.len() < MAX_BATCHES_PER_CHECK && scanner.position() < position + MAX_BYTES_PER_CHECK
    {
        let judged = match scanner.judge_next(continuity, &mut needs_checksum)? {
            Step::Intact(judged) => judged,
            last => return Ok((found, Some(last))),
        };
        let batch = if judged.header.is_control() { scanner.batch(&judged)? } else { None };
        let marker = batch.and_then(|batch| marker_of(&batch).ok()?);
        found.push(Checked { judged, marker });
    }
    Ok((found, None))
}

fn has_unreadable_end(segment: &Segment, end: &SoundEnd) -> bool {
    end.position < segment.size() && end.flaw == Some(Flaw::Unreadable)
}

fn read_error(segment: &Segment) -> io::Error {
    let error = io::Error::from_raw_os_error(nix::libc::EIO);
    with_path_context(segment.data_path(), "read", error)
}

impl Loader {
    /// Takes the producers and a segment's indexes back to its resume point, or else to its start. Returns that place.
    fn begin_recovery(
        &mut self,
        segment: &mut Segment,
        written: Written,
        recovery: &Recovery<'_>,
    ) -> Result<SoundEnd, LogError> {
        let base = segment.base_offset;
        let start = SoundEnd { position: 0, offset: base, flaw: None, has_gaps: false };

        // A flushed segment is recovered only for a flaw, which may be anywhere. Compaction outdates a snapshot.
        let is_usable = |point: &ResumePoint| {
            let is_compacted = self.state.cleaned_to.is_some_and(|to| to > point.offset);
            point.base == base && written != Written::Flushed && !is_compacted
        };
        if let Some(ResumePoint { offset, prefix, .. }) = recovery.resume_point.filter(is_usable)
            && self.state.producers.resume_at(offset)?
        {
            segment.cut_indexes_to(prefix)?;
            let skipped = recovery.stored_epochs.iter();
            for entry in skipped.filter(|entry| (base..offset).contains(&entry.start_offset)) {
                self.state.epochs.recover(entry.epoch, entry.start_offset);
            }
            return Ok(SoundEnd { position: prefix.data_bytes(), offset, ..start });
        }

        // a power cut may have brought back snapshots that were removed
        if written != Written::Cached || self.state.producers.map_end_offset() != base {
            self.state.producers.forget_all();
            self.state.rebuild_producers(
                self.state.first_offset(),
                base,
                false,
                recovery.now_ms,
            )?;
        }
        segment.reset_indexes()?;
        Ok(start)
    }

    /// Reads a segment from its resume point or its start, checks the batches and rebuilds the indexes. Returns where the sound batches end.
    /// `next_base` is the base offset of the following segment.
    pub(super) fn recover_segment(
        &mut self,
        segment: &mut Segment,
        written: Written,
        next_base: Option<i64>,
        recovery: &Recovery<'_>,
    ) -> Result<SoundEnd, LogError> {
        let base = segment.base_offset;
        let mut end = self.begin_recovery(segment, written, recovery)?;

        let max_end = base + i64::from(i32::MAX) + 1;
        let mut continuity =
            Continuity::new(end.offset, max_end).with_epochs(recovery.stored_epochs);
        let mut sequences = Sequences::default();
        let mut position = end.position;
        loop {
            let (found, mut last_step) =
                read_intact(segment, position, &mut continuity, &mut sequences, written)?;
            let begin = position;
            for Checked { judged, marker } in found {
                if self.is_unconfirmed(&judged, &end, next_base, recovery) {
                    last_step = Some(Step::Flawed(Flaw::Offset));
                    break;
                }
                if judged.position > end.position {
                    let hidden = end.offset..first_offset(&judged.header);
                    self.pass_hidden(hidden, Some(judged.header.leader_epoch), recovery);
                }
                self.recover_batch(segment, &judged, marker, recovery)?;
                end.has_gaps |= judged.has_gap_before && judged.position == end.position;
                position = judged.end_position();
                end.position = position;
                end.flaw = None;
                end.offset = judged.header.next_offset();
            }
            if !(recovery.observer)(position - begin) {
                return Err(io::Error::other("its recovery was called off").into());
            }

            let flaw = match last_step {
                None | Some(Step::Intact(_)) => continue,
                Some(Step::End) => break,
                Some(Step::Flawed(flaw)) => flaw,
            };
            tracing::warn!(
                "[{}] Invalid batch in segment {base} at byte {position}: {flaw}",
                self.state.name
            );
            end.flaw.get_or_insert(flaw);

            // No crash explains a read error, or a flaw in what was written before it. The records of a torn batch may look
            // like batches, so nothing is searched there.
            let mut scanner = segment.scan(position);
            let is_explained = match written {
                Written::Unflushed => true,
                Written::Cached => next_base.is_none() && scanner.is_torn_at(position)?,
                Written::Flushed => false,
            };
            let is_damage =
                !is_explained || end.offset < self.recovery_point || flaw == Flaw::Unreadable;
            if !is_damage || !scanner.seek_valid_after(position, end.offset)? {
                break;
            }
            position = scanner.position();
            segment.note(DamageEvent::Suspected);
        }

        if written != Written::Cached {
            // So that the next segment's recovery need not read this one again.
            self.state.producers.take_snapshot()?;
        }
        Ok(end)
    }

    /// Passes offsets that damage hides. `next_epoch` is the leader epoch of the batch after them.
    fn pass_hidden(
        &mut self,
        offsets: Range<i64>,
        next_epoch: Option<i32>,
        recovery: &Recovery<'_>,
    ) {
        self.has_lost_at_load = true;

        // Only the file has the epochs that have begun there. A repair refuses batches of any other epoch.
        for entry in recovery.stored_epochs {
            let is_outdated = entry.start_offset >= recovery.stored_epochs_end
                && next_epoch.is_some_and(|next| entry.epoch.get() > next);
            if offsets.contains(&entry.start_offset) && !is_outdated {
                self.state.epochs.recover(entry.epoch, entry.start_offset);
            }
        }
        self.state.note_unread(offsets);
    }

    /// Returns whether a segment's last batch follows a gap that nothing explains. No later batch shows a damaged offset there.
    fn is_unconfirmed(
        &self,
        judged: &Judged,
        end: &SoundEnd,
        next_base: Option<i64>,
        recovery: &Recovery<'_>,
    ) -> bool {
        let is_directly_after_gap = judged.has_gap_before && judged.position == end.position;
        if !is_directly_after_gap || judged.following.is_some() {
            return false;
        }

        let next_offset = judged.header.next_offset();
        if let Some(next_base) = next_base {
            return next_offset > next_base;
        }
        if recovery.stored_batch_ends.contains(&next_offset)
            || self.state.is_gap_recorded(end.offset)
        {
            return false;
        }

        // The first batch after a truncation into a gap begins an epoch, which Apache's broker stores before it appends.
        let begun = EpochEntry {
            epoch: LeaderEpoch(judged.header.leader_epoch),
            start_offset: judged.header.offset,
        };
        if recovery.stored_epochs.contains(&begun) {
            return false;
        }

        // Compaction explains a gap, but not that the log once ended where this batch would end without the gap.
        let gap = first_offset(&judged.header) - end.offset;
        let is_contradicted = recovery.stored_batch_ends.contains(&(next_offset - gap));
        let may_have_gaps =
            end.has_gaps || is_thinned(&judged.header) || self.state.may_be_compacted(end.offset);
        is_contradicted || !may_have_gaps
    }

    /// Enters a sound batch into the indexes, and what it says of epochs and producers.
    fn recover_batch(
        &mut self,
        segment: &mut Segment,
        judged: &Judged,
        marker: Option<(EndTxnMarker, i64)>,
        recovery: &Recovery<'_>,
    ) -> io::Result<()> {
        let header = &judged.header;
        segment.reindex(header, judged.position, self.state.config.index_interval_bytes)?;
        if header.magic < 2 {
            return Ok(());
        }

        self.state.epochs.recover(self.believed_epoch(judged, recovery), header.offset);
        let completed = self.state.producers.apply(header, marker, 0);
        if let Some(aborted) = completed.and_then(aborted_entry) {
            segment.append_aborted(aborted)?;
        }
        Ok(())
    }

    /// Returns the leader epoch of a batch, unless the stored epochs or its neighbours show that it is damaged.
    fn believed_epoch(&self, judged: &Judged, recovery: &Recovery<'_>) -> LeaderEpoch {
        let epoch = judged.header.leader_epoch;
        if judged.header.offset < recovery.stored_epochs_end {
            return LeaderEpoch(judged.right_epoch.unwrap_or(epoch));
        }

        self.state.epochs.confirm(epoch, judged.following.map(|header| header.leader_epoch))
    }

    /// Cuts off what follows a segment's sound batches, and returns how much that was. Anything more than an interrupted
    /// write is saved in a separate file.
    fn cut_damaged_tail(&mut self, segment: &mut Segment, end: SoundEnd) -> Result<u64, LogError> {
        let cut = segment.size() - end.position;
        // Premise: the bytes are of an interrupted write, so they were never flushed and no sound batch follows.
        let is_loss = cut > 0
            && (end.offset < self.recovery_point
                || end.flaw == Some(Flaw::Offset)
                || segment.scan(end.position).seek_valid_after(end.position, end.offset)?);
        let is_interrupted =
            !is_loss && segment.scan(end.position).is_interrupted_at(end.position)?;
        self.has_lost_at_load |= !is_interrupted;

        if is_loss {
            let kept = segment.save_tail_copy(end.position)?;
            tracing::error!(
                "[{}] Segment {} is damaged at byte {}: the log ends there, and the {cut} bytes that followed are kept in {}",
                self.state.name,
                segment.base_offset,
                end.position,
                kept.display()
            );
        }

        segment.truncate_data(end.position)?;
        Ok(cut)
    }

    /// Makes a recovered segment the log's last one. The log then ends with its sound batches.
    ///
    /// Fails if the disk cannot read what follows them. Those bytes may be acknowledged records, whose offsets must not be
    /// given out again.
    fn end_log_with(&mut self, mut segment: Segment, end: SoundEnd) -> Result<(), LogError> {
        if has_unreadable_end(&segment, &end) {
            return Err(read_error(&segment).into());
        }

        let base = segment.base_offset;
        let cut = self.cut_damaged_tail(&mut segment, end)?;
        if cut > 0 {
            tracing::warn!(
                "[{}] Segment {base} ended in {cut} bytes that are not a whole batch or follow a damaged one; the log now ends at offset {}",
                self.state.name,
                end.offset
            );
        }
        self.state.segments.push(segment);
        Ok(())
    }

    /// Continues a cleanly closed log in a new segment, at its checkpointed end. The unreadable end of `last` becomes a hole.
    fn continue_after_unreadable(&mut self, mut last: Segment, now_ms: i64) -> io::Result<i64> {
        // A disk that reads nothing has failed, and its logs stay as they are.
        let mut works = false;
        for name in [PARTITION_METADATA, epoch::FILE] {
            works |= file::read_if_exists(&self.state.dir.join(name))?.is_some();
        }
        if !works {
            return Err(read_error(&last));
        }

        last.note(DamageEvent::Suspected);
        self.state.segments.push(last);
        self.state.segments.push(Segment::open(&self.state.dir, self.recovery_point, now_ms)?);
        Ok(self.recovery_point)
    }

    /// Recovers the segments from the recovery point on. After a power cut, the log ends with the first one that has lost its end.
    /// `whole` means that the machine has not restarted, so only the last segment can be torn.
    pub(super) fn recover_unflushed(
        &mut self,
        whole: bool,
        recovery: &Recovery<'_>,
    ) -> Result<(), LogError> {
        let written = if whole { Written::Cached } else { Written::Unflushed };
        let mut rest = self
            .state
            .segments
            .take_from(self.state.segments.index_of(self.recovery_point).unwrap_or(0));
        if let Some(first) = rest.front() {
            // The file of epochs may be outdated for these segments, so their epochs are read from the batches.
            self.state.epochs.truncate_from_end(first.base_offset);
        }

        let confirmed_base = recovery.find_confirmed_base(&mut rest).unwrap_or(0);
        let stored_epochs_end = recovery.stored_epochs_end.max(confirmed_base);
        let recovery = &Recovery { stored_epochs_end, ..*recovery };

        let total = rest.len();
        while let Some(mut segment) = rest.pop_front() {
            let done = total - rest.len() - 1;
            // for thousands of small logs the count is enough, and the loader logs that
            if segment.size() >= LOGGED_RECOVERY_BYTES || total > 1 {
                tracing::info!(
                    "[{}] Recovering unflushed segment {}. {done}/{total} recovered.",
                    self.state.name,
                    segment.base_offset
                );
            }
            if done > 0 {
                self.state.producers.set_map_end_offset(segment.base_offset);
                self.state.producers.take_snapshot()?;
            }

            let next_base = rest.front().map(|next| next.base_offset);
            let end = self.recover_segment(&mut segment, written, next_base, recovery)?;
            let Some(next_base) = next_base else {
                segment.finish_active_reindex()?;
                return self.end_log_with(segment, end);
            };
            segment.finish_reindex()?;

            let has_later_records = rest.iter().any(|later| later.size() > 0);
            let is_torn = end.position < segment.size() && end.flaw != Some(Flaw::Unreadable);
            let has_lost_end = end.position == segment.size()
                && !self.is_known_hole(&segment, end.offset..next_base, recovery)?
                && self.has_lost_end(next_base, &end, has_later_records)?;
            if whole || !(is_torn || has_lost_end) {
                let gap = end.offset..next_base;
                let is_hidden =
                    end.flaw.is_some() || self.state.is_end_lost(&segment, gap.clone())?;
                if is_hidden && !gap.is_empty() {
                    let next_epoch = rest[0].epoch_of_batch(next_base);
                    self.pass_hidden(gap, next_epoch, recovery);
                    segment.note(DamageEvent::Suspected);
                }
                self.state.segments.push(segment);
                continue;
            }

            // The later segments go first: after a crash in between, the damage still shows where the log ends.
            rest.drain(..).rev().try_for_each(|later| self.remove_behind_gap(later))?;
            if has_lost_end {
                tracing::warn!(
                    "[{}] The offsets {} to {} had not reached the disk; the log now ends before them",
                    self.state.name,
                    end.offset,
                    next_base - 1
                );
            }
            return self.end_log_with(segment, end);
        }
        Ok(())
    }

    /// Returns whether the log was missing these offsets before the crash. The records after them may be synced.
    fn is_known_hole(
        &self,
        segment: &Segment,
        gap: Range<i64>,
        recovery: &Recovery<'_>,
    ) -> io::Result<bool> {
        // One marker spans all skipped gaps. The records between them were synced before the later skip.
        let spans_gap = |marker: &Marker| match marker {
            Marker::Unread(span) => span.start <= gap.start && gap.end <= span.end,
            _ => false,
        };
        let is_marked = recovery.markers.contains(&Marker::DamagedSegment(segment.base_offset))
            && recovery.markers.iter().any(spans_gap);
        Ok(is_marked && self.state.is_end_lost(segment, gap)?)
    }

    /// Returns whether a power cut explains that a segment ends before the next one begins. A later file may reach the disk first.
    fn has_lost_end(
        &self,
        next_base: i64,
        end: &SoundEnd,
        has_later_records: bool,
    ) -> io::Result<bool> {
        let is_unflushed =
            end.offset >= self.recovery_point.max(self.state.cleaned_to.unwrap_or(0));
        let is_deleted = next_base <= self.state.log_start();
        if end.offset >= next_base || !is_unflushed || is_deleted {
            return Ok(false);
        }
        if self.recovery_point > 0 {
            return Ok(true);
        }

        // Without checkpoints, nothing shows how far Apache's cleaner has come.
        if end.has_gaps {
            return Ok(false);
        }
        if !has_later_records {
            return Ok(true);
        }

        // The settings may have changed since. Only signs after the gap show that a compaction has passed it.
        let is_compacted = self.state.may_be_compacted(end.offset)
            || shows_compaction(&self.state.dir, next_base)?;
        Ok(!is_compacted)
    }

    fn remove_behind_gap(&self, segment: Segment) -> io::Result<()> {
        // Premise: the segment is empty. Any other one is kept.
        if segment.size() == 0 {
            return segment.remove();
        }

        let base = segment.base_offset;
        let kept = segment.keep_as_damaged()?;
        tracing::warn!(
            "[{}] Removing segment {base}, which follows the gap; its batches are kept in {}",
            self.state.name,
            kept.display()
        );
        Ok(())
    }

    /// Returns the end of the last segment. That segment is recovered if it does not end as its broker has left it.
    fn recover_last_segment(
        &mut self,
        mut last: Segment,
        clean: bool,
        recovery: &Recovery<'_>,
    ) -> Result<i64, LogError> {
        let end = last.find_end()?;
        if let Some(SegmentEnd { offset, is_confirmed }) = end {
            let is_checkpointed = self.recovery_point > last.base_offset;
            let exceeds_checkpoint = is_checkpointed && offset > self.recovery_point;
            let is_as_left = offset == self.recovery_point || (is_confirmed && !exceeds_checkpoint);

            // After a crash, recovery has just judged this segment.
            if !clean || is_as_left {
                self.state.segments.push(last);
                return Ok(offset);
            }
        }

        // Nothing may be appended after bytes that are no batch, or after a damaged offset.
        if end.is_none() {
            tracing::error!(
                "[{}] Segment {} does not end in a whole batch; recovering it",
                self.state.name,
                last.base_offset
            );
        }
        let sound = self.recover_segment(&mut last, Written::Flushed, None, recovery)?;
        last.finish_reindex()?;
        if clean && self.recovery_point > sound.offset && has_unreadable_end(&last, &sound) {
            return Ok(self.continue_after_unreadable(last, recovery.now_ms)?);
        }
        self.end_log_with(last, sound)?;
        Ok(sound.offset)
    }

    /// Removes all segments of a log that ends before its checkpointed start.
    fn remove_segments_before_start(&mut self, end: i64) -> io::Result<()> {
        let mut segments = self.state.segments.take_from(0).into_iter();

        // Premise: the log's own marker confirms that these records were deleted. A checkpoint alone may be wrong.
        if self.state.start.recorded() >= Some(self.state.log_start()) {
            tracing::info!(
                "[{}] The log continues at offset {}, after its deleted records",
                self.state.name,
                self.state.log_start()
            );
            return segments.try_for_each(Segment::remove);
        }

        tracing::warn!(
            "[{}] Removing all segments, since the log ends at {end}, before its start {} in log-start-offset-checkpoint (were files deleted by hand?); their batches are kept in files that end in .damaged",
            self.state.name,
            self.state.log_start()
        );
        segments.try_for_each(|segment| segment.keep_as_damaged().map(drop))
    }

    /// Returns the log's end. Begins an empty segment at the log start if no usable segment is left.
    pub(super) fn recover_log_end(
        &mut self,
        clean: bool,
        recovery: &Recovery<'_>,
    ) -> Result<i64, LogError> {
        let last_index = self.state.segments.len().saturating_sub(1);
        if let Some(last) = self.state.segments.take_from(last_index).pop_back() {
            let end = self.recover_last_segment(last, clean, recovery)?;
            if end >= self.state.log_start() {
                return Ok(end);
            }

            if clean {
                // Nothing was lost, so it is the checkpoint that is wrong.
                tracing::warn!(
                    "[{}] The log ends at {end}, before its start {} in log-start-offset-checkpoint, which cannot be right: the log starts at its first segment",
                    self.state.name,
                    self.state.log_start()
                );
                self.state.start.reset(self.state.segments[0].base_offset);
                return Ok(end);
            }

            self.remove_segments_before_start(end)?;
            self.state.epochs.clear();
        }

        self.state.segments.push(Segment::open(
            &self.state.dir,
            self.state.log_start(),
            recovery.now_ms,
        )?);
        Ok(self.state.log_start())
    }
}
