//! Keeps the records that a truncation removes, in the format of [`broker_common::set_aside`].
//!
//! The folder of a cut is built under a temporary name, synced and renamed before the log changes. Until then it has only
//! copies. Whole segments then move into it by a rename. So after a crash each record is in the log, in the cut, or in both.
//!
//! - Every cut is kept, because a follower's high watermark is late.
//! - Rejected: hard links. Some file systems have none, and after a crash the log would write into the kept file.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use broker_common::set_aside::{self, Cause, FOLDER, NOTE_FILE, Note};
use proto_runtime::format::text::format_size;
use proto_status::history::{self, Event, Kind, Partitions};

use super::error::LogError;
use super::file::{self, Disk};
use super::partition_log::Log;
use super::segment::{Segment, file_name, to_io_error};
use crate::mutants::{self, Mutant};

/// Name of the folder of a cut that is not complete.
const UNFINISHED: &str = "unfinished";
/// Name of the file with the last high watermark at which this log acknowledged records that it could not commit.
const ACKNOWLEDGED_ALONE: &str = "acknowledged-alone";
/// A tail of up to this size is copied even if the part before it is smaller.
const SMALL_TAIL_BYTES: u64 = 64 << 10;
/// Space for the folders and the note of a cut.
const CUT_OVERHEAD_BYTES: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SetAsideState {
    is_off: bool,
    /// the log has the error line about a truncation that waits for room
    is_wait_logged: bool,
    /// the content of [`ACKNOWLEDGED_ALONE`], if this run has written it
    alone_at: Option<i64>,
}

/// The parts of a log that a truncation removes.
struct Scope {
    first_offset: i64,
    /// indexes of the segments that are removed as a whole
    whole: Range<usize>,
    /// position from which the segment before those is removed
    tail_position: Option<u64>,
}

/// The durable folder of a cut, which waits for the log's segments.
#[derive(Debug)]
pub(super) struct Prepared {
    dir: PathBuf,
    note: Note,
    /// copy of the part of a segment that stays; it is to be exchanged with that segment
    head: Option<PathBuf>,
    /// base offsets of the segments that move
    whole: Vec<i64>,
    bytes: u64,
}

impl Prepared {
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn head(&self) -> Option<&Path> {
        self.head.as_deref()
    }

    /// Moves the data of a segment into the cut, if it has records of the cut.
    pub(super) fn take(&self, segment: &Segment) -> io::Result<()> {
        match self.whole.binary_search(&segment.base_offset) {
            Ok(_) => segment.move_data_to(&self.dir),
            Err(_) => Ok(()),
        }
    }

    /// Makes the renames between the log and the cut durable.
    pub(super) fn sync_renames(&self, log_dir: &Path) -> io::Result<()> {
        if self.whole.is_empty() && self.head.is_none() {
            return Ok(());
        }
        // the limits may have removed the cut already
        file::sync_path(&self.dir)?;
        file::sync_dir(log_dir)
    }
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
        if file::write_plain(&self.dir.join(ACKNOWLEDGED_ALONE), text.as_bytes()).is_ok() {
            self.set_aside.alone_at = Some(self.high_watermark);
        }
    }

    /// Returns the offset below which clients rely on the records.
    fn read_acknowledged_end(&self) -> i64 {
        let alone_at = match file::read_if_exists(&self.dir.join(ACKNOWLEDGED_ALONE)) {
            Ok(None) => return self.high_watermark,
            Ok(Some(bytes)) => String::from_utf8_lossy(&bytes).parse::<i64>().ok(),
            Err(_) => None,
        };
        let has_committed_since = alone_at.is_some_and(|offset| offset < self.high_watermark);
        if has_committed_since { self.high_watermark } else { self.log_end }
    }

    /// Prepares to keep the records from `offset` on. `is_full_cut`: all segments are removed. Returns `None` if the log may
    /// be cut without a copy. After [`LogError::DiskFull`] the log is unchanged.
    pub(super) fn prepare_set_aside(
        &mut self,
        offset: i64,
        is_full_cut: bool,
        cause: Cause,
        now_ms: i64,
    ) -> Result<Option<Prepared>, LogError> {
        // Premise: records below the log's start are deleted, and the copy of a move has only records of its original.
        let has_nothing_to_keep = offset.max(self.log_start()) >= self.log_end
            || self.dir.to_string_lossy().ends_with("-future");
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
            end_offset: self.log_end,
            high_watermark: self.read_acknowledged_end(),
            time_ms: now_ms,
            cause,
        };

        let error = match self.write_cut(&scope, note) {
            Ok(prepared) => return Ok(Some(prepared)),
            Err(error) => error,
        };
        remove_unfinished_cut(&self.dir);
        self.check_cut_without_copy(note, error)?;
        Ok(None)
    }

    /// Succeeds if the records of `note` may be removed although `error` has prevented their copy. Committed records wait for
    /// free space, and any other error of the disk stops the log.
    fn check_cut_without_copy(&mut self, note: Note, error: io::Error) -> Result<(), LogError> {
        if !file::is_full(&error) {
            return self.poison_on_error(Err(error));
        }

        let name = &self.name;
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

    /// Prepares to keep whole segments. Returns `None` if they have no bytes, or if the disk refuses the cut. The log is unchanged.
    pub(super) fn prepare_whole_segments(
        &mut self,
        whole: Range<usize>,
        note: Note,
    ) -> Option<Prepared> {
        let has_bytes = self.segments.range(whole.clone()).any(|segment| segment.size() > 0);
        if !has_bytes || self.set_aside.is_off {
            return None;
        }

        let scope = Scope { first_offset: note.first_offset, whole, tail_position: None };
        match self.write_cut(&scope, note) {
            Ok(prepared) => Some(prepared),
            Err(error) => {
                remove_unfinished_cut(&self.dir);
                let last = note.end_offset - 1;
                tracing::warn!(
                    "[{}] The offsets {} to {last} are not set aside: {error}",
                    self.name,
                    note.first_offset
                );
                None
            }
        }
    }

    /// Finds the segments and bytes that have the records from `offset` on. A full cut takes only whole segments.
    fn find_scope(&mut self, offset: i64, is_full_cut: bool) -> io::Result<Scope> {
        let index = match self.segments.index_of(offset) {
            Some(index) if !is_full_cut => index,
            index => {
                let whole = index.unwrap_or(0)..self.segments.len();
                return Ok(Scope { first_offset: offset, whole, tail_position: None });
            }
        };

        self.segments[index].check_index_before_cut(offset)?;
        let batch = self.segments[index].locate(offset, Disk::Wait).map_err(to_io_error)?;
        Ok(Scope {
            first_offset: batch.map_or(offset, |batch| batch.first_offset.min(offset)),
            whole: index + 1..self.segments.len(),
            tail_position: batch.map(|batch| batch.position),
        })
    }

    /// Builds the folder of a cut under a temporary name, syncs it, and gives it its number. The log is not changed.
    fn write_cut(&mut self, scope: &Scope, note: Note) -> io::Result<Prepared> {
        let parent = self.dir.join(FOLDER);
        let last = set_aside::numbered_folders(&self.dir)?.pop();
        let number = last.as_ref().map_or(1, |(number, _)| number.saturating_add(1));
        let dir = parent.join(number.to_string());
        let unfinished = parent.join(UNFINISHED);
        remove_unfinished_cut(&self.dir);
        file::require_space(&self.dir, CUT_OVERHEAD_BYTES)?;
        file::create_dir(&unfinished)?;

        let mut written = vec![unfinished.join(NOTE_FILE)];
        let mut prepared = Prepared { dir, note, head: None, whole: Vec::new(), bytes: 0 };
        let mut first_moved = scope.whole.start;
        if let Some(position) = scope.tail_position {
            let segment = &mut self.segments[scope.whole.start - 1];
            let name = file_name(segment.base_offset, ".log");
            let copied = choose_part(segment.size(), position, &unfinished)?;
            file::require_space(&self.dir, copied.end - copied.start + CUT_OVERHEAD_BYTES)?;

            // If the part that stays is copied, the truncation exchanges the two files. The original then moves into the cut.
            let is_head_copied = copied.end < segment.size();
            if is_head_copied {
                prepared.head = Some(prepared.dir.join(&name));
                first_moved -= 1;
            }
            segment.copy_data(copied, &unfinished.join(&name))?;
            prepared.bytes += segment.size() - position;
            written.push(unfinished.join(name));
        }

        for segment in self.segments.range(scope.whole.clone()).filter(|one| one.size() > 0) {
            // A rename over this empty file needs no room in the folder.
            file::write_plain(&unfinished.join(file_name(segment.base_offset, ".log")), &[])?;
            prepared.whole.push(segment.base_offset);
            prepared.bytes += segment.size();
        }

        file::write_plain(&written[0], note.to_text().as_bytes())?;

        // No flush of the log covers a file that has moved into the cut, so those files are synced now.
        let first_unflushed = self.segments.index_of(self.recovery_point).unwrap_or(0);
        let unflushed = first_moved.max(first_unflushed).min(scope.whole.end)..scope.whole.end;
        for segment in self.segments.range_mut(unflushed) {
            // A failed sync has lost data even on a full disk, so the error must not keep that kind.
            file::sync(&*segment.handle()?).map_err(|e| io::Error::other(e.to_string()))?;
        }

        written.iter().try_for_each(|path| file::sync_path(path))?;
        file::sync_dir(&unfinished)?;
        if !file::rename_if_exists(&unfinished, &prepared.dir)? {
            return Err(io::Error::other(format!("{} was removed", unfinished.display())));
        }

        file::sync_dir(&parent)?;
        if last.is_none() {
            file::sync_dir(&self.dir)?;
        }
        Ok(prepared)
    }

    /// Ends a cut whose records have left the log, and reports it.
    pub(super) fn finish_set_aside(&mut self, prepared: Option<Prepared>) -> Result<(), LogError> {
        self.set_aside.is_wait_logged = false;
        let Some(prepared) = prepared else {
            return Ok(());
        };

        let synced = prepared.sync_renames(&self.dir);
        self.poison_on_error(synced)?;
        let name = &self.name;
        let note = prepared.note;
        let place = prepared.dir.display();
        let size = format_size(prepared.bytes);
        let offsets = format!("offsets {} to {} ({size})", note.first_offset, note.end_offset - 1);
        if !note.is_committed() {
            tracing::info!("[{name}] The uncommitted {offsets} are set aside in {place}");
            return Ok(());
        }

        let what = match note.cause {
            Cause::LeadersStart => "has deleted records that this replica's retention would keep",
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
}

/// Returns the bytes of a segment to copy: those from `position` on, or those before it if that is cheaper.
fn choose_part(size: u64, position: u64, dir: &Path) -> io::Result<Range<u64>> {
    let is_head_cheaper = size - position > position.max(SMALL_TAIL_BYTES);
    Ok(if is_head_cheaper && file::can_exchange(dir)? { 0..position } else { position..size })
}

/// Removes the folder that an interrupted cut has left.
pub(super) fn remove_unfinished_cut(partition_dir: &Path) {
    // Premise: a folder of this name has only copies. Segments move into a cut after it has its number.
    match file::remove_dir(&partition_dir.join(FOLDER).join(UNFINISHED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => tracing::warn!("{error}"),
        _ => {}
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

/// Copies the cuts of a log into the folder of its copy in another log directory. Durable when it returns.
pub(crate) fn copy_cuts(from: &Path, to: &Path) -> io::Result<()> {
    let cuts = set_aside::list(from)?;
    for cut in &cuts {
        let target = to.join(cut.path.strip_prefix(from).map_err(io::Error::other)?);
        if cut.number.is_none() {
            file::copy(&cut.path, &target)?;
            continue;
        }

        let names = match file::list(&cut.path, false) {
            // the limits have removed it meanwhile
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            names => names?,
        };
        file::create_dir(&target)?;
        names.iter().try_for_each(|name| file::copy(&cut.path.join(name), &target.join(name)))?;
        file::sync_dir(&target)?;
    }

    if !cuts.is_empty() {
        file::sync_path(&to.join(FOLDER))?;
        file::sync_dir(to)?;
    }
    Ok(())
}
