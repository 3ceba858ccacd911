//! Resume points, from which the recovery of a segment continues.
//!
//! # The problem
//!
//! Apache's recovery reads the segment with the recovery point from its start, because it derives the indexes and the producers
//! again. An active segment can have a gigabyte, so the start after a power cut takes longer with each day.
//!
//! # Design
//!
//! A resume point is a producer snapshot at the log's end. The log syncs it with all records, indexes and leader epochs below it.
//! Only then does it note the sizes of the segment's files on the snapshot. Recovery cuts the indexes back to these sizes, loads
//! the snapshot, and checks the later batches. `shard/disk/resume_points.rs` chooses the logs that get one.
//!
//! - The note proves the sync, so it also raises an outdated recovery point, and needs no checkpoint.
//! - A truncation removes the snapshots above it, with their notes. Apache's broker does so too, except for formats before v2.
//! - The note has a fingerprint of the files. If they differ, or the note is lost, recovery reads the whole segment.
//! - Synced batches are not checked at the start, like those of closed segments. A read or the scrub finds their damage.
//!
//! Rejected: rolling more often. That would change what retention and compaction delete, and multiply the files.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use super::error::LogError;
use super::file;
use super::load::segment_bases;
use super::markers::Marker;
use super::partition_log::Log;
use super::producer::{StoredBatches, snapshot_offsets, snapshot_path};
use super::segment::{Prefix, Segment, file_name};

#[derive(Debug, Clone, Copy)]
pub(super) struct ResumePoint {
    pub(super) offset: i64,
    /// The base offset of the segment that has the batch before `offset`.
    pub(super) base: i64,
    pub(super) prefix: Prefix,
}

impl ResumePoint {
    /// Returns the newest resume point among the files `names`, unless a later segment has the recovery point.
    pub(super) fn find(dir: &Path, names: &[String], recovery_point: i64) -> Option<Self> {
        // Damage may have misled the snapshot.
        let is_damage = |marker: &Marker| {
            matches!(marker, Marker::DamagedSegment(_) | Marker::Unread(_) | Marker::Unindexed(_))
        };
        if Marker::find_all(names).iter().any(is_damage) {
            return None;
        }

        let bases = segment_bases(names);
        let first_base = bases.range(..=recovery_point).next_back().copied().unwrap_or(0);
        snapshot_offsets(names).range(first_base + 1..).rev().find_map(|&offset| {
            let prefix = Prefix::load(&snapshot_path(dir, offset))?;
            let base = *bases.range(..offset).next_back()?;
            let is_valid = Segment::to_read(dir, base).ok()?.begins_with(prefix);
            is_valid.then_some(Self { offset, base, prefix })
        })
    }
}

/// Returns the bytes that the recovery of the log in `dir` is going to check.
pub(crate) fn bytes_to_check(dir: &Path, recovery_point: i64) -> io::Result<u64> {
    let Some(point) = ResumePoint::find(dir, &file::list(dir, false)?, recovery_point) else {
        return file::size_of_logs(dir, recovery_point);
    };
    Ok(file::size_of_logs(dir, point.base)?.saturating_sub(point.prefix.data_bytes()))
}

/// A resume point whose flush is running.
#[derive(Debug)]
pub(super) struct PendingPoint {
    prefix: Prefix,
    /// The part of [`Resume::later_bytes`] that lies below it.
    covered_bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Resume {
    /// The offset of the newest resume point.
    pub(super) offset: Option<i64>,
    /// The bytes that were appended after it. Truncations and deletions do not lower them.
    pub(super) later_bytes: u64,
    /// The ticket of the flush owns it, so a dropped flush leaves nothing pending.
    pending: Weak<PendingPoint>,
}

impl Log {
    /// Continues with the resume point that the start has found, once the segments are recovered.
    pub(super) fn restore_resume_point(&mut self, point: Option<ResumePoint>) {
        let first = self.segments.index_of(self.recovery_point).unwrap_or(0);
        let bytes: u64 = self.segments.range(first..).map(Segment::size).sum();
        let point = point.filter(|point| point.base == self.segments[first].base_offset);
        // The recovery may have replaced the snapshot.
        let point = point.filter(|at| Prefix::load(&snapshot_path(&self.dir, at.offset)).is_some());

        self.resume.offset = point.map(|point| point.offset);
        self.resume.later_bytes =
            bytes.saturating_sub(point.map_or(0, |at| at.prefix.data_bytes()));
    }

    /// Returns the bytes that a new resume point would spare the next recovery.
    pub(crate) fn bytes_to_recover(&self) -> u64 {
        let active_bytes = self.segments.active().size();
        if active_bytes == 0 {
            return 0;
        }

        let has_point = self.resume.offset.is_some_and(|at| self.producers.has_snapshot_at(at));
        if has_point { self.resume.later_bytes } else { self.resume.later_bytes.max(active_bytes) }
    }

    pub(crate) fn can_add_resume_point(&self) -> bool {
        !self.poisoned && !self.is_disk_full() && !self.has_damage()
    }

    /// Queues the flush that makes the log's end a resume point, unless such a flush is running.
    pub fn add_resume_point(&mut self) -> Result<(), LogError> {
        let is_pending = self.resume.pending.strong_count() > 0;
        if is_pending || self.bytes_to_recover() == 0 || !self.can_add_resume_point() {
            return Ok(());
        }

        match self.queue_resume_flush() {
            // The log is intact without a resume point, and its next append meets the full disk by itself.
            Err(error) if file::is_full(&error) => Ok(()),
            queued => self.poison_on_error(queued),
        }
    }

    fn queue_resume_flush(&mut self) -> io::Result<()> {
        let end = self.log_end;
        self.segments.active_mut().complete_files()?;
        let Some(prefix) = self.segments.active_mut().prefix(end) else {
            return Ok(());
        };

        // Other logs find the original of a retry among their records, but compaction may remove it.
        let stored = if self.config.compact { StoredBatches::All } else { StoredBatches::Last };
        self.producers.ensure_snapshot(stored)?;
        if !self.producers.has_snapshot_at(end) {
            return Ok(());
        }

        self.segments.note_dir_changed();
        let mut job = self.job_up_to_end()?;
        let base = self.segments.active().base_offset;
        let names = [".index", ".timeindex", ".txnindex"].map(|suffix| file_name(base, suffix));
        job.paths.extend(names.map(|name| self.dir.join(name)));
        job.paths.push(snapshot_path(&self.dir, end));

        let pending = Arc::new(PendingPoint { prefix, covered_bytes: self.resume.later_bytes });
        self.resume.pending = Arc::downgrade(&pending);
        job.ticket.resume_point = Some(pending);
        self.flush_jobs.push(job);
        Ok(())
    }

    /// Replaces the former resume point. Premise: the flush of the new one has ended, and no truncation has come since its start.
    pub(super) fn store_resume_point(
        &mut self,
        offset: i64,
        point: &PendingPoint,
    ) -> io::Result<()> {
        point.prefix.store(&snapshot_path(&self.dir, offset));
        self.resume.later_bytes -= point.covered_bytes;

        // The snapshot at the start of a segment stays with that segment.
        let former = self.resume.offset.replace(offset).filter(|former| *former != offset);
        let is_base = |at: &i64| self.segments.binary_search_by_key(at, |s| s.base_offset).is_ok();
        match former.filter(|former| !is_base(former)) {
            Some(former) => self.producers.remove_snapshot(former),
            None => Ok(()),
        }
    }
}
