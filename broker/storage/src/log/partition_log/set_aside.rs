//! Decides which records a truncation has to keep. `log/jobs/set_aside.rs` writes their copy.

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::set_aside::{self, Cause, Note};
use proto_runtime::format::text::format_size;
use proto_status::history::{self, Event, Kind, Partitions};

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file::{self, Disk};
use crate::log::segment::to_io_error;
use crate::log::state::cut::Prepared;
use crate::mutants::{self, Mutant};

/// Name of the file with the last high watermark at which this log acknowledged records that it could not commit.
const ACKNOWLEDGED_ALONE: &str = "acknowledged-alone";

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::log) struct SetAsideState {
    is_off: bool,
    /// the log has the error line about a truncation that waits for room
    is_wait_logged: bool,
    /// the content of [`ACKNOWLEDGED_ALONE`], if this run has written it
    alone_at: Option<i64>,
}

/// The parts of a log that a truncation removes.
pub(in crate::log) struct Scope {
    pub(in crate::log) first_offset: i64,
    /// indexes of the segments that are removed as a whole
    pub(in crate::log) whole: Range<usize>,
    /// position from which the segment before those is removed
    pub(in crate::log) tail_position: Option<u64>,
}

impl Log {
    /// Sets whether truncations keep their records. They do by default.
    pub fn set_keeps_cuts(&mut self, keeps: bool) {
        self.set_aside.is_off = !keeps;
    }

    /// Notes that this leader acknowledges records while its ISR is too small to commit them. Until the high watermark rises
    /// again, a cut treats them as committed. The file is as durable as those records: neither is synced.
    pub(crate) fn note_acknowledged_alone(&mut self) {
        if self.set_aside.alone_at == Some(self.high_watermark) {
            return;
        }

        // After an error, the next append tries again.
        let text = self.high_watermark.to_string();
        if file::write_plain(&self.state.dir.join(ACKNOWLEDGED_ALONE), text.as_bytes()).is_ok() {
            self.set_aside.alone_at = Some(self.high_watermark);
        }
    }

    /// Returns the offset below which clients rely on the records.
    fn read_acknowledged_end(&self) -> i64 {
        let alone_at = match file::read_if_exists(&self.state.dir.join(ACKNOWLEDGED_ALONE)) {
            Ok(None) => return self.high_watermark,
            Ok(Some(bytes)) => String::from_utf8_lossy(&bytes).parse::<i64>().ok(),
            Err(_) => None,
        };
        let has_committed_since = alone_at.is_some_and(|offset| offset < self.high_watermark);
        if has_committed_since { self.high_watermark } else { self.state.log_end }
    }

    /// Succeeds if the records of `note` may be removed although `error` has prevented their copy. Committed records wait for
    /// free space, and any other error of the disk stops the log.
    pub(in crate::log) fn check_cut_without_copy(
        &mut self,
        note: Note,
        error: io::Error,
    ) -> Result<(), LogError> {
        if !file::is_full(&error) {
            return self.poison_on_error(Err(error));
        }

        let name = &self.state.name;
        let first = note.first_offset;
        let last = note.end_offset - 1;

        // Premise: no record of the cut is known to be committed.
        if !note.is_committed() {
            tracing::info!(
                "[{name}] The uncommitted offsets {first} to {last} are not set aside: {error}"
            );
            return Ok(());
        }

        let Some(broker) = self.free_space.broker else {
            return self.poison_on_error(Err(error));
        };
        if !self.set_aside.is_wait_logged {
            self.set_aside.is_wait_logged = true;
            tracing::error!(
                "[{name}] This replica waits for disk space: its leader does not have the committed offsets {first} to \
                 {last}, and they are cut only after they are set aside ({error}). Make room on that disk"
            );
        }
        Err(LogError::DiskFull { broker })
    }

    /// Finds the segments and bytes that have the records from `offset` on. A full cut takes only whole segments.
    fn find_scope(&mut self, offset: i64, is_full_cut: bool) -> io::Result<Scope> {
        let index = match self.state.segments.index_of(offset) {
            Some(index) if !is_full_cut => index,
            index => {
                let whole = index.unwrap_or(0)..self.state.segments.len();
                return Ok(Scope { first_offset: offset, whole, tail_position: None });
            }
        };

        self.state.segments[index].check_index_before_cut(offset)?;
        let batch = self.state.segments[index].locate(offset, Disk::Wait).map_err(to_io_error)?;
        Ok(Scope {
            first_offset: batch.map_or(offset, |batch| batch.first_offset.min(offset)),
            whole: index + 1..self.state.segments.len(),
            tail_position: batch.map(|batch| batch.position),
        })
    }

    /// Ends a cut whose records have left the log, and reports it.
    pub(super) fn finish_set_aside(&mut self, prepared: Option<Prepared>) -> Result<(), LogError> {
        self.set_aside.is_wait_logged = false;
        let Some(prepared) = prepared else {
            return Ok(());
        };

        let synced = prepared.sync_renames(&self.state.dir);
        self.poison_on_error(synced)?;
        let name = &self.state.name;
        let note = prepared.note;
        let place = prepared.dir.display();
        let size = format_size(prepared.bytes);
        let offsets = format!("offsets {} to {} ({size})", note.first_offset, note.end_offset - 1);
        if !note.is_committed() {
            tracing::info!("[{name}] The uncommitted {offsets} are set aside in {place}");
            return Ok(());
        }

        let what = match note.cause {
            Cause::LeadersStart => {
                "has deleted records that this replica's retention would keep, and a user may have asked for that"
            }
            Cause::Truncation | Cause::Repair => "does not have committed records of this replica",
        };
        let sentence = format!(
            "The leader of {name} {what}. The {offsets} are set aside in {place}. \
             kafka-doctor.sh prints the command that reads them back."
        );
        tracing::warn!("{sentence}");
        record_set_aside_event(name, &sentence);
        Ok(())
    }

    /// Returns the records from `offset` on that have to be set aside before their removal, if there are any.
    pub(in crate::log) fn plan_cut(
        &mut self,
        offset: i64,
        is_full_cut: bool,
        cause: Cause,
        now_ms: i64,
    ) -> Result<Option<(Scope, Note)>, LogError> {
        // Premise: records below the log's start are deleted.
        let has_nothing_to_keep = offset.max(self.log_start()) >= self.state.log_end;
        if has_nothing_to_keep
            || self.set_aside.is_off
            || mutants::is_active(Mutant::CutWithoutCopy)
        {
            return Ok(None);
        }

        let scope = self.find_scope(offset, is_full_cut);
        let scope = self.poison_on_error(scope)?;
        let note = Note {
            first_offset: scope.first_offset.max(self.log_start()),
            end_offset: self.state.log_end,
            high_watermark: self.read_acknowledged_end(),
            time_ms: now_ms,
            cause,
        };
        Ok(Some((scope, note)))
    }

    pub(in crate::log) fn keeps_cuts(&self) -> bool {
        !self.set_aside.is_off
    }

    /// Returns the number of a segment's bytes that its file still has.
    pub(in crate::log) fn measure_data(&mut self, index: usize) -> io::Result<u64> {
        let segment = &mut self.state.segments[index];
        let file_len = segment.handle()?.metadata()?.len();
        Ok(file_len.min(segment.size()))
    }

    /// Copies bytes of a segment into a new file.
    pub(in crate::log) fn copy_bytes(
        &mut self,
        index: usize,
        bytes: Range<u64>,
        to: &Path,
    ) -> io::Result<()> {
        debug_assert!(
            bytes.end <= self.state.segments[index].size(),
            "{}: {bytes:?}",
            self.state.name
        );
        self.state.segments[index].copy_data(bytes, to)
    }

    /// Syncs the data of those of these segments that no flush has covered.
    pub(in crate::log) fn sync_segments(&mut self, indexes: Range<usize>) -> io::Result<()> {
        let first_unflushed = self.state.segments.index_of(self.recovery_point).unwrap_or(0);
        let unflushed = indexes.start.max(first_unflushed).min(indexes.end)..indexes.end;
        for segment in self.state.segments.range_mut(unflushed) {
            // A failed sync has lost data even on a full disk, so the error must not keep that kind.
            file::sync(&*segment.handle()?).map_err(|e| io::Error::other(e.to_string()))?;
        }
        Ok(())
    }
}

/// Adds an event about the cuts of a partition to the history.
pub(crate) fn record_set_aside_event(partition: &str, sentence: &str) {
    let mut partitions = Partitions::default();
    if let Some(one) = set_aside::partition_of(partition) {
        partitions.add(&one.topic, one.partition);
    }
    history::record(Event::new(Kind::SetAside, sentence).with_partitions(partitions));
}
