//! Keeps the records that a truncation removes, in the format of [`broker_common::set_aside`].
//!
//! The folder of a cut is built under a temporary name, synced and renamed before the log changes. Until then it has only
//! copies. Whole segments then move into it by a rename. So after a crash each record is in the log, in the cut, or in both.
//!
//! - Every cut is kept, because a follower's high watermark is late.
//! - The cut of a compacted log may have only superseded values. That happens if the leader has copied its log after compaction
//!   removed a whole epoch, and the follower's log still ends in that epoch.
//! - Rejected: hard links. Some file systems have none, and after a crash the log would write into the kept file.

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::set_aside::{self, Cause, FOLDER, NOTE_FILE, Note};

use crate::log::files::checkpoint::{CLEANED, HIGH_WATERMARK, RECOVERY_POINT, version_line};
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::ops::with_descriptor;
use crate::log::partition_log::Log;
use crate::log::partition_log::set_aside::Scope;
use crate::log::segment::file_name;
use crate::log::state::cut::Prepared;

/// Name of the folder of a cut that is not complete.
const UNFINISHED: &str = "unfinished";

/// A tail of up to this size is copied even if the part before it is smaller.
const SMALL_TAIL_BYTES: u64 = 64 << 10;

/// Space for the folders and the note of a cut.
const CUT_OVERHEAD_BYTES: u64 = 16 << 10;

/// Prepares to keep the records from `offset` on. `is_full_cut`: all segments are removed. Returns `None` if the log may
/// be cut without a copy. After [`LogError::DiskFull`] the log is unchanged.
pub(super) fn prepare_set_aside(
    log: &mut Log,
    offset: i64,
    is_full_cut: bool,
    cause: Cause,
    now_ms: i64,
) -> Result<Option<Prepared>, LogError> {
    let Some((scope, note)) = log.plan_cut(offset, is_full_cut, cause, now_ms)? else {
        return Ok(None);
    };

    let error = match write_cut(log, &scope, note) {
        Ok(prepared) => return Ok(Some(prepared)),
        Err(error) => error,
    };
    remove_unfinished_cut(log.dir());
    log.check_cut_without_copy(note, error)?;
    Ok(None)
}

/// Prepares to keep whole segments. Returns `None` if they have no bytes, or if the disk refuses the cut. The log is unchanged.
pub(super) fn prepare_whole_segments(
    log: &mut Log,
    whole: Range<usize>,
    note: Note,
) -> Option<Prepared> {
    let has_bytes = log.state().segments.range(whole.clone()).any(|segment| segment.size() > 0);
    if !has_bytes || !log.keeps_cuts() {
        return None;
    }

    let scope = Scope { first_offset: note.first_offset, whole, tail_position: None };
    match write_cut(log, &scope, note) {
        Ok(prepared) => Some(prepared),
        Err(error) => {
            remove_unfinished_cut(log.dir());
            let last = note.end_offset - 1;
            tracing::warn!(
                "[{}] The offsets {} to {last} are not set aside: {error}",
                log.name(),
                note.first_offset
            );
            None
        }
    }
}

/// Builds the folder of a cut under a temporary name, syncs it, and gives it its number. The log is not changed.
fn write_cut(log: &mut Log, scope: &Scope, note: Note) -> io::Result<Prepared> {
    let parent = log.dir().join(FOLDER);
    let last = with_descriptor(log.dir(), set_aside::numbered_folders)?.pop();
    let number = last.as_ref().map_or(1, |(number, _)| number.saturating_add(1));
    let dir = parent.join(number.to_string());
    let unfinished = parent.join(UNFINISHED);
    remove_unfinished_cut(log.dir());
    file::require_space(log.dir(), CUT_OVERHEAD_BYTES)?;
    file::create_dir(&unfinished)?;

    let mut written = vec![unfinished.join(NOTE_FILE)];
    let mut prepared = Prepared { dir, note, head: None, whole: Vec::new(), bytes: 0 };
    let mut first_moved = scope.whole.start;
    if let Some(position) = scope.tail_position {
        let index = scope.whole.start - 1;
        let name = file_name(log.state().segments[index].base_offset, ".log");
        let data = log.dir().join(&name);

        // The file may have been removed or shortened while the broker ran. Only its remains can be kept.
        let size = log.measure_data(index)?;
        if size < position {
            return Err(io::Error::other(format!("{name} has lost records before the cut")));
        }

        let copied = choose_part(&data, size, position, &unfinished)?;
        file::require_space(log.dir(), copied.end - copied.start + CUT_OVERHEAD_BYTES)?;

        // If the part that stays is copied, the truncation exchanges the two files. The original then moves into the cut.
        let is_head_copied = copied.end < size;
        if is_head_copied {
            prepared.head = Some(prepared.dir.join(&name));
            first_moved -= 1;
        }
        prepared.bytes += size - position;
        log.copy_bytes(index, copied, &unfinished.join(&name))?;
        written.push(unfinished.join(name));
    }

    for segment in log.state().segments.range(scope.whole.clone()).filter(|one| one.size() > 0) {
        // A rename over this empty file needs no room in the folder.
        file::write_plain(&unfinished.join(file_name(segment.base_offset, ".log")), &[])?;
        prepared.whole.push(segment.base_offset);
        prepared.bytes += segment.size();
    }

    // After a crash, a start has to recognize the checkpoints that this cut has outdated.
    let outdated =
        [RECOVERY_POINT, HIGH_WATERMARK, CLEANED].map(|name| version_line(log.dir(), name));
    let mut text = note.to_text();
    text.extend(outdated.into_iter().flatten());
    file::write_plain(&written[0], text.as_bytes())?;

    // No flush of the log covers a file that has moved into the cut, so those files are synced now.
    log.sync_segments(first_moved..scope.whole.end)?;

    written.iter().try_for_each(|path| file::sync_path(path))?;
    file::sync_dir(&unfinished)?;
    if !file::rename_if_exists(&unfinished, &prepared.dir)? {
        return Err(io::Error::other(format!("{} was removed", unfinished.display())));
    }

    file::sync_dir(&parent)?;
    if last.is_none() {
        file::sync_dir(log.dir())?;
    }
    Ok(prepared)
}

/// Returns the bytes of a segment to copy: those from `position` on, or those before it if that is cheaper.
fn choose_part(data: &Path, size: u64, position: u64, dir: &Path) -> io::Result<Range<u64>> {
    let is_head_cheaper = size - position > position.max(SMALL_TAIL_BYTES);
    // A removed file that is still open has its records, but no name to exchange.
    let copies_head = is_head_cheaper && data.exists() && file::can_exchange(dir)?;
    Ok(if copies_head { 0..position } else { position..size })
}

/// Removes the folder that an interrupted cut has left.
pub(in crate::log) fn remove_unfinished_cut(partition_dir: &Path) {
    // Premise: a folder of this name has only copies. Segments move into a cut after it has its number.
    match file::remove_dir(&partition_dir.join(FOLDER).join(UNFINISHED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => tracing::warn!("{error}"),
        _ => {}
    }
}

/// Copies the cuts of a log into the folder of its copy in another log directory. Durable when it returns.
pub(crate) fn copy_cuts(from: &Path, to: &Path) -> io::Result<()> {
    let read_note =
        |cut: &Path| file::read_if_exists(&cut.join(NOTE_FILE)).map(Option::unwrap_or_default);
    let cuts = with_descriptor(from, set_aside::list)?;
    for cut in &cuts {
        let mut target = to.join(cut.path.strip_prefix(from).map_err(io::Error::other)?);
        let Some(mut number) = cut.number else {
            file::copy(&cut.path, &target)?;
            continue;
        };

        // The copy may have another cut with this number. A crash can have shortened the note of the same one.
        let note = read_note(&cut.path)?;
        while !note.starts_with(&read_note(&target)?) {
            number = number.wrapping_add(1);
            target.set_file_name(number.to_string());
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
        file::sync_dir_if_exists(&to.join(FOLDER))?;
        file::sync_dir(to)?;
    }
    Ok(())
}
