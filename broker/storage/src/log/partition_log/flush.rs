//! Flushes a log. The log plans a sync, another thread runs it, and its end raises the recovery point.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto_runtime::metrics::Latency;

use super::Log;
use super::tail::{Tail, TailPoint};
use crate::log::files::error::LogError;
use crate::log::files::file::{self, UnsyncedFile, WriteBack};
use crate::log::files::journal::note::JournalNote;
use crate::log::files::ops;
use crate::log::segment::Segment;
use crate::log::state::epoch::EpochWrite;
use crate::log::state::resume::PendingPoint;
use crate::log::state::segments::Lineage;

/// An fsync to be done away from the log's owner; its end is reported with [`Log::on_flush_done`].
#[derive(Debug)]
pub struct FlushJob {
    pub(super) files: Vec<UnsyncedFile>,
    pub(in crate::log) epochs: Option<EpochWrite>,
    /// Small files that need not exist.
    pub(in crate::log) paths: Vec<PathBuf>,
    /// only when files came or went since it was last synced
    pub(in crate::log) dir: Option<PathBuf>,
    /// The log directory, if the name of the log's folder needs a sync.
    log_dir: Option<PathBuf>,
    /// The journal notes of closed segments in `dir`. The job releases them.
    notes: Vec<JournalNote>,
    /// Set if the job has nothing but these bytes of the active segment, so that the journal can take them.
    pub(in crate::log) tail: Option<Tail>,
    pub(in crate::log) ticket: FlushTicket,
    times: Option<Arc<Latency>>,
}

impl FlushJob {
    pub fn ticket(&self) -> FlushTicket {
        self.ticket.clone()
    }

    /// Adds the log's folder, and its name in the log directory.
    pub(crate) fn with_folder(mut self, folder: &Path) -> Self {
        self.dir = Some(folder.to_owned());
        self.log_dir = folder.parent().map(Path::to_owned);
        self
    }

    /// Returns the token and the bytes of the job's tail, if it has one.
    pub(crate) fn tail_size(&self) -> Option<(u64, u64)> {
        self.tail.as_ref().map(|tail| (tail.token, tail.len()))
    }

    /// Returns the file of a tail.
    pub(in crate::log) fn active_segment(&self) -> &UnsyncedFile {
        &self.files[self.files.len() - 1]
    }

    pub(in crate::log) fn start_write_back(&self) {
        self.files.iter().for_each(UnsyncedFile::start_write_back);
    }

    pub(in crate::log) fn record_time(&self, time: Duration) {
        if let Some(times) = &self.times {
            times.record(time);
        }
    }

    /// Blocks until all of it is on stable storage. Never to be retried when it failed.
    #[allow(clippy::disallowed_methods, reason = "measures the disk")]
    pub fn run(&self) -> io::Result<()> {
        let begun = Instant::now();
        self.sync_files()?;
        self.record_time(begun.elapsed());
        Ok(())
    }

    fn sync_files(&self) -> io::Result<()> {
        // Files that go to the disk together share one commit of the file system's journal.
        if !self.paths.is_empty() {
            for opened in self.paths.iter().filter_map(|path| ops::open(path).ok()) {
                WriteBack::last_piece(Arc::new(opened)).start();
            }
            self.start_write_back();
        }

        self.files.iter().try_for_each(UnsyncedFile::sync)?;
        let epochs = self.epochs.as_ref().map_or(Ok(()), EpochWrite::run);
        self.paths.iter().try_for_each(|path| file::sync_path(path))?;

        if let Some(dir) = &self.dir {
            self.notes.iter().try_for_each(|note| note.release(dir))?;
            file::sync_dir(dir)?;
        }
        self.log_dir.as_deref().map_or(Ok(()), file::sync_dir)?;

        epochs.map_err(|error| {
            if file::is_full(&error) {
                io::Error::new(error.kind(), NoRoomForEpochs(error))
            } else {
                error
            }
        })
    }
}

/// The error of a flush that has synced all records. They count, because a recovery reads the later epochs from the batches.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct NoRoomForEpochs(io::Error);

fn lacks_only_epochs(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<NoRoomForEpochs>())
}

/// Range that a flush job has made durable; ignored if the log was truncated meanwhile.
#[derive(Debug, Clone)]
pub struct FlushTicket {
    pub(super) lineage: Lineage,
    up_to: i64,
    /// The job has released the journal notes below this offset.
    notes_end: i64,
    /// The next tail may begin here.
    pub(super) tail_end: Option<TailPoint>,
    /// The job has synced only records, and perhaps only in the journal.
    pub(super) is_tail: bool,
    pub(in crate::log) resume_point: Option<Arc<PendingPoint>>,
}

impl FlushTicket {
    pub(crate) fn is_tail(&self) -> bool {
        self.is_tail
    }
}

impl Log {
    /// Returns the flush jobs of rolled segments.
    pub fn take_flush_jobs(&mut self) -> Vec<FlushJob> {
        std::mem::take(&mut self.flush_jobs)
    }

    /// Returns the part of the active segment that is due to be written back.
    pub fn take_write_back(&mut self) -> Option<WriteBack> {
        self.state.segments.active_mut().take_write_back()
    }

    /// A job for everything that is not yet on stable storage; `None` if all is.
    pub fn flush_job(&mut self) -> Result<Option<FlushJob>, LogError> {
        self.check_usable()?;
        if self.recovery_point >= self.state.log_end {
            return Ok(None);
        }

        self.flush_jobs.clear(); // this one covers them
        let job = self.plan_flush();
        self.poison_on_error(job).map(Some)
    }

    pub(super) fn plan_flush(&mut self) -> io::Result<FlushJob> {
        let first = self.state.segments.index_of(self.recovery_point).unwrap_or(0);
        let mut files = Vec::new();
        for index in first..self.state.segments.active_index() {
            files.extend(self.state.segments[index].files_to_sync()?);
        }

        // The active segment's indexes are rebuilt after a crash, so its data is enough.
        files.push(self.state.segments.active_mut().data_to_sync()?);

        if self.state.segments.take_dir_changed() {
            self.dir_sync_end = self.state.log_end;
        }

        let mut job = self.plan_files(files, self.state.log_end);
        if self.recovery_point < self.dir_sync_end {
            job.dir = Some(self.state.dir.clone());
        }
        Ok(job)
    }

    /// Returns the job that syncs these files and the leader epochs. It also releases the journal notes of the closed segments.
    pub(super) fn plan_files(&self, files: Vec<UnsyncedFile>, up_to: i64) -> FlushJob {
        let mut job = self.new_flush_job(files, up_to);
        job.epochs = self.state.epoch_file.to_write(&self.state.epochs);

        job.ticket.notes_end = self.state.segments.active().base_offset;
        job.notes = self.state.segments.notes_below(job.ticket.notes_end).to_vec();
        if !job.notes.is_empty() {
            job.dir = Some(self.state.dir.clone());
        }
        job
    }

    /// Returns the job that syncs only these files.
    pub(super) fn new_flush_job(&self, files: Vec<UnsyncedFile>, up_to: i64) -> FlushJob {
        let ticket = FlushTicket {
            lineage: self.state.segments.lineage(),
            up_to,
            notes_end: 0,
            tail_end: None,
            is_tail: false,
            resume_point: None,
        };
        FlushJob {
            files,
            epochs: None,
            paths: Vec::new(),
            dir: None,
            log_dir: None,
            notes: Vec::new(),
            tail: None,
            ticket,
            times: self.flush_times.clone(),
        }
    }

    /// A flush job ended. After a failure the log takes no append: what the disk holds is unknown.
    pub fn on_flush_done(
        &mut self,
        ticket: FlushTicket,
        result: io::Result<()>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        if !ticket.lineage.is_same_log(&self.state.segments.lineage()) {
            // of a log that was deleted, and whose files may be gone
            return Ok(());
        }
        if let Some(refused) = self.disk_full_flush_error(&result) {
            let is_current = ticket.lineage == self.state.segments.lineage();
            if is_current && result.is_err_and(|error| lacks_only_epochs(&error)) {
                self.durable.advance(ticket.up_to, None);
            }
            return Err(refused);
        }

        self.poison_on_error(result)?;
        self.check_usable()?;
        if ticket.lineage != self.state.segments.lineage() {
            return Ok(());
        }
        self.durable.advance(ticket.up_to, ticket.tail_end);
        if ticket.is_tail {
            return Ok(());
        }

        self.recovery_point = self.recovery_point.max(ticket.up_to);
        self.last_flush_ms = now_ms;
        self.state.segments.on_notes_released(ticket.notes_end);

        let Some(point) = ticket.resume_point else { return Ok(()) };
        let stored = self.store_resume_point(ticket.up_to, &point);
        self.poison_on_error(stored)
    }

    /// Flushes here and now.
    pub fn flush(&mut self, now_ms: i64) -> Result<(), LogError> {
        match self.flush_job()? {
            Some(job) => self.on_flush_done(job.ticket(), job.run(), now_ms),
            None => Ok(()),
        }
    }

    /// Whether unflushed records have waited longer than `flush.ms`. Also true if the clock was set back: they would
    /// otherwise wait until it has caught up.
    pub fn is_flush_due(&self, now_ms: i64) -> bool {
        let waited = now_ms - self.last_flush_ms;
        self.recovery_point < self.state.log_end
            && !(0..self.state.config.flush_ms).contains(&waited)
    }

    /// Queues a job for [`Self::take_flush_jobs`] if `flush.ms` has passed.
    pub fn queue_due_flush(&mut self, now_ms: i64) -> Result<(), LogError> {
        if self.is_flush_due(now_ms) {
            let job = self.flush_job()?;
            self.flush_jobs.extend(job);
            // the next one is due a while after this one began, however long it takes
            self.last_flush_ms = now_ms;
        }
        Ok(())
    }

    /// Flushes are measured from now on.
    pub fn set_flush_metric(&mut self, times: Arc<Latency>) {
        self.flush_times = Some(times);
    }

    /// Flushes and closes all files, with a producer snapshot at the end.
    pub fn close(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        let closed = self.close_files();
        self.poison_on_error(closed)?;
        self.recovery_point = self.state.log_end;
        self.last_flush_ms = now_ms;
        Ok(())
    }

    fn close_files(&mut self) -> io::Result<()> {
        if let Some(path) =
            self.state.producers.take_snapshot_with(self.batches_for_next_start())?
        {
            file::sync_path(&path)?;
        }
        self.state.segments.active_mut().seal()?;
        for i in self.state.segments.index_of(self.recovery_point).unwrap_or(0)
            ..self.state.segments.len()
        {
            self.state.segments[i].files_to_sync()?.iter().try_for_each(UnsyncedFile::sync)?;
        }
        self.state.segments.range_mut(..).for_each(Segment::close_handles);
        self.state.epoch_file.write(&self.state.epochs)?;

        let notes = self.state.segments.notes_below(i64::MAX);
        notes.iter().try_for_each(|note| note.remove(&self.state.dir))?;
        self.state.segments.on_notes_released(i64::MAX);
        file::sync_dir(&self.state.dir)
    }
}
