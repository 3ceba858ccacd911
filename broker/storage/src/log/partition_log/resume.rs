//! Adds resume points to a log. `log/state/resume.rs` has their design.

use std::io;
use std::sync::Arc;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::segment::file_name;
use crate::log::state::exclusion::JobKind;
use crate::log::state::producer::{StoredBatches, snapshot_path};
use crate::log::state::resume::PendingPoint;

impl Log {
    /// Most logs find the original of a retry among their records, but compaction may remove it.
    pub(super) fn batches_for_next_start(&self) -> StoredBatches {
        if self.state.config.compact { StoredBatches::All } else { StoredBatches::Last }
    }

    /// Returns the bytes that a new resume point would spare the next recovery.
    pub(crate) fn bytes_to_recover(&self) -> u64 {
        let active_bytes = self.state.segments.active().size();
        if active_bytes == 0 {
            return 0;
        }

        let has_point =
            self.resume.offset.is_some_and(|at| self.state.producers.has_snapshot_at(at));
        // Without a point, recovery reads the active segment from its start, whatever was flushed.
        if has_point { self.resume.later_bytes } else { self.resume.later_bytes.max(active_bytes) }
    }

    pub(crate) fn can_add_resume_point(&self) -> bool {
        !self.poisoned && !self.is_disk_full() && self.state.allows(JobKind::ResumePoint)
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
        let end = self.state.log_end;
        self.state.segments.active_mut().complete_files()?;
        let Some(prefix) = self.state.segments.active_mut().prefix(end) else {
            return Ok(());
        };

        self.state.producers.ensure_snapshot(self.batches_for_next_start())?;
        if !self.state.producers.has_snapshot_at(end) {
            return Ok(());
        }

        self.state.segments.note_dir_changed();
        let mut job = self.plan_flush()?;
        let base = self.state.segments.active().base_offset;
        let names = [".index", ".timeindex", ".txnindex"].map(|suffix| file_name(base, suffix));
        job.paths.extend(names.map(|name| self.state.dir.join(name)));
        job.paths.push(snapshot_path(&self.state.dir, end));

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
        point.prefix.store(&snapshot_path(&self.state.dir, offset));
        self.resume.later_bytes -= point.covered_bytes;

        // The snapshot at the start of a segment stays with that segment.
        let former = self.resume.offset.replace(offset).filter(|former| *former != offset);
        let is_base =
            |at: &i64| self.state.segments.binary_search_by_key(at, |s| s.base_offset).is_ok();
        match former.filter(|former| !is_base(former)) {
            Some(former) => self.state.producers.remove_snapshot(former),
            None => Ok(()),
        }
    }
}
