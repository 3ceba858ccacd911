//! Plans the syncs that clients wait for. Most need only the *tail* of the active segment: its bytes after the last sync.
//!
//! A tail raises the log's durable end, and leaves the recovery point alone. So the file of leader epochs need not be written:
//! recovery reads the later epochs from the batches.

use std::io;
use std::ops::Range;

use super::Log;
use super::flush::FlushJob;
use crate::log::files::error::LogError;
use crate::mutants::{self, Mutant};

/// A position in the segment whose journal note has this token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TailPoint {
    token: u64,
    position: u64,
}

/// All bytes of a segment that are not known to be durable. So no tail relies on an earlier one that is still on its way.
#[derive(Debug, Clone)]
pub(in crate::log) struct Tail {
    pub(in crate::log) token: u64,
    pub(in crate::log) bytes: Range<u64>,
    pub(in crate::log) last_batch_bytes: u64,
}

impl Tail {
    pub(in crate::log) fn len(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }
}

/// The result of the finished syncs.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Durable {
    /// The records below this offset are in the journal, or in synced segments.
    pub(super) end: i64,
    /// The start of the next tail. The note, the segment's name and all bytes before this point are durable.
    point: Option<TailPoint>,
}

impl Durable {
    /// Takes the end of a sync. Syncs may end in any order.
    pub(super) fn advance(&mut self, end: i64, point: Option<TailPoint>) {
        if end >= self.end {
            self.end = end;
            self.point = point.or(self.point);
        }
    }
}

impl Log {
    /// Returns the offset below which a power cut takes no record.
    pub fn durable_end(&self) -> i64 {
        self.recovery_point.max(self.durable.end)
    }

    /// Returns the end of the active segment, if the journal can sync it. It cannot if anything else needs a sync too.
    pub(crate) fn tail_end(&self) -> Option<TailPoint> {
        let segments = &self.state.segments;
        let token = segments.active_note()?.token;
        let is_ready = self.durable.point?.token == token && !segments.has_dir_changed();
        is_ready.then(|| TailPoint { token, position: segments.active().size() })
    }

    /// Returns the job that makes all records durable, or `None` if they are. The log's directory has a journal.
    pub(crate) fn journal_job(&mut self) -> Result<Option<FlushJob>, LogError> {
        self.check_usable()?;
        if self.durable_end() >= self.state.log_end {
            return Ok(None);
        }

        if mutants::is_active(Mutant::JournalBeforeNoteIsSynced) {
            self.durable.point =
                self.note_active_segment().ok().map(|end| TailPoint { position: 0, ..end });
            self.state.segments.take_dir_changed();
        }
        if let Some((start, end)) = self.durable.point.zip(self.tail_end()) {
            let job = self.plan_tail(start, end);
            return self.poison_on_error(job).map(Some);
        }

        // A segment that gets no note, as on a full disk, is flushed each time.
        let end = self.note_active_segment().ok();
        let Some(mut job) = self.flush_job()? else { return Ok(None) };
        job.ticket.tail_end = end;

        // The first flush of a log also makes its folder's name durable.
        let is_first = self.durable.point.is_none();
        Ok(Some(if is_first { job.with_folder(&self.state.dir) } else { job }))
    }

    /// Gives the active segment a note, unless it has one. Returns that segment's end.
    fn note_active_segment(&mut self) -> io::Result<TailPoint> {
        let token = self.state.segments.ensure_active_note()?.token;
        Ok(TailPoint { token, position: self.state.segments.active().size() })
    }

    fn plan_tail(&mut self, start: TailPoint, end: TailPoint) -> io::Result<FlushJob> {
        let data = self.state.segments.active_mut().data_to_sync()?;
        let mut job = self.new_flush_job(vec![data], self.state.log_end);
        let bytes = start.position..end.position;
        let last_batch_bytes =
            self.state.segments.active().last_batch_bytes().unwrap_or(bytes.end - bytes.start);
        job.tail = Some(Tail { token: end.token, bytes, last_batch_bytes });
        job.ticket.tail_end = Some(end);
        job.ticket.is_tail = true;
        Ok(job)
    }

    /// Syncs what only the journal has, and makes the journal forget this log. To be called before its folder is put aside.
    pub(crate) fn leave_journal(&mut self) -> Result<(), LogError> {
        let released = self.state.segments.release_notes_below(i64::MAX);
        self.poison_on_error(released)
    }
}
