//! Writes the entries of a journal back into their segments, and removes the journal. A start can repeat each step.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use super::JOURNAL_FILE;
use super::format::{
    BLOCK_BYTES, BadHeader, Block, BlockHeader, Entry, decode_block, decode_header,
};
use super::note::JournalNote;
use crate::log::files::file::{self, WriteBack};
use crate::log::files::markers::{self, Marker};
use crate::log::files::ops::{self, Existing, Op};
use crate::log::files::path_error::with_path_context;
use crate::mutants::{self, Mutant};

/// Replays the journal of a log directory, if it has one. `folders` are those of its logs. After an error the journal stays.
pub(crate) fn replay_journal(
    log_dir: &Path,
    folders: impl Iterator<Item = PathBuf>,
) -> io::Result<()> {
    let path = log_dir.join(JOURNAL_FILE);
    let journal = match ops::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(|e| with_path_context(&path, "open", e))?,
    };

    // Without a note, another broker has run here or each log was closed.
    let mut targets = find_targets(folders)?;
    if !targets.is_empty() {
        let live = find_live_blocks(&journal).map_err(|e| with_path_context(&path, "read", e))?;
        let written = write_entries(&journal, &live, &mut targets);
        let is_intact = written.map_err(|error| protect_journal(&path, error))? && !live.is_damaged;
        if !is_intact {
            tracing::error!(
                "{} is damaged, so the logs on this disk may have lost their last records. Other replicas supply them",
                path.display()
            );
        }
        finish(&targets, is_intact)?;
        report(&path, &targets);
    }

    // Premise: the segments have all entries on the disk, or their logs no longer count as synced.
    file::remove_if_exists(&path)?;
    file::sync_dir(log_dir)
}

/// Removes the journal at a clean stop. Premise: each log of the directory is synced.
pub(crate) fn remove_journal(log_dir: &Path) -> io::Result<()> {
    file::remove_if_exists(&log_dir.join(JOURNAL_FILE)).map(drop)
}

/// Adds advice to the error of a full disk, on which the journal looks like a file to delete.
fn protect_journal(path: &Path, error: io::Error) -> io::Error {
    if !file::is_full(&error) {
        return error;
    }
    let advice = "has acknowledged records that must be written back, so keep that file, and free other space";
    io::Error::new(error.kind(), format!("{error}. {} {advice}", path.display()))
}

/// A segment that has a note.
struct Target {
    folder: PathBuf,
    path: PathBuf,
    len: u64,
    modified: SystemTime,
    /// The file is opened by its first entry.
    file: Option<Arc<File>>,
    restored_bytes: u64,
    has_gap: bool,
}

/// Returns the segments that have a note, by its token.
fn find_targets(folders: impl Iterator<Item = PathBuf>) -> io::Result<HashMap<u64, Target>> {
    let mut targets = HashMap::new();
    for folder in folders {
        for note in file::list(&folder, false)?.iter().filter_map(|name| JournalNote::parse(name)) {
            let path = note.segment_in(&folder);
            let metadata = match path.metadata() {
                // Retention has deleted the segment.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                found => found.map_err(|e| with_path_context(&path, "stat", e))?,
            };

            let target = Target {
                folder: folder.clone(),
                path,
                len: metadata.len(),
                modified: metadata.modified()?,
                file: None,
                restored_bytes: 0,
                has_gap: false,
            };
            targets.insert(note.token, target);
        }
    }
    Ok(targets)
}

/// The blocks that a replay needs.
#[derive(Default)]
struct LiveBlocks {
    salt: u64,
    /// Their places in the file, in the order in which they were written.
    indexes: Vec<u64>,
    /// A block that was synced is missing.
    is_damaged: bool,
}

fn read_block(journal: &File, index: u64) -> Option<Block> {
    let mut block = [0; BLOCK_BYTES];
    journal.read_exact_at(&mut block, index * BLOCK_BYTES as u64).ok()?;
    Some(block)
}

fn find_live_blocks(journal: &File) -> io::Result<LiveBlocks> {
    let header = read_block(journal, 0).ok_or(BadHeader::Damaged);
    let salt = match header.and_then(|block| decode_header(&block)) {
        Ok(salt) => salt,
        Err(BadHeader::Damaged) => {
            return Ok(LiveBlocks { is_damaged: true, ..Default::default() });
        }
        Err(BadHeader::OtherVersion(version)) => {
            return Err(io::Error::other(format!(
                "it has version {version}, which a later release has written. Start and stop that release once"
            )));
        }
    };

    let mut live = LiveBlocks { salt, ..Default::default() };
    let mut found: BTreeMap<u64, (u64, BlockHeader)> = BTreeMap::new();
    for index in 1..journal.metadata()?.len() / BLOCK_BYTES as u64 {
        let Some(block) = read_block(journal, index) else {
            live.is_damaged = true;
            continue;
        };
        if let Some((header, _)) = decode_block(salt, &block) {
            found.insert(header.sequence, (index, header));
        }
    }

    let Some((_, &(_, newest))) = found.last_key_value() else { return Ok(live) };
    let mut expected = newest.live_from;
    for (&sequence, &(index, _)) in found.range(newest.live_from..) {
        if sequence != expected {
            // The last write was torn, so none of its records was acknowledged.
            if expected >= newest.group_from || mutants::is_active(Mutant::TakeDamagedBlockForTorn)
            {
                break;
            }
            live.is_damaged = true;
        }
        live.indexes.push(index);
        expected = sequence + 1;
    }
    Ok(live)
}

/// Writes the entries of the live blocks. Returns whether each block was still intact.
fn write_entries(
    journal: &File,
    live: &LiveBlocks,
    targets: &mut HashMap<u64, Target>,
) -> io::Result<bool> {
    let mut is_intact = true;
    for index in &live.indexes {
        let block = read_block(journal, *index);
        let Some((_, entries)) = block.as_ref().and_then(|block| decode_block(live.salt, block))
        else {
            is_intact = false;
            continue;
        };

        for entry in entries {
            if let Some(target) = targets.get_mut(&entry.token) {
                target.restore(entry).map_err(|e| with_path_context(&target.path, "write", e))?;
            }
        }
    }
    Ok(is_intact)
}

impl Target {
    /// Writes an entry, unless the segment has its bytes already.
    fn restore(&mut self, entry: Entry<'_>) -> io::Result<()> {
        if entry.position > self.len && !mutants::is_active(Mutant::ReplayPastGap) {
            self.has_gap = true;
            return Ok(());
        }

        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(Arc::new(ops::create(&self.path, Existing::Keep)?)),
        };
        let mut present = vec![0; entry.bytes.len()];
        let is_read = file.read_exact_at(&mut present, entry.position).is_ok();
        if is_read && present == entry.bytes {
            return Ok(());
        }

        Op::WriteAt(file, &mut [IoSlice::new(entry.bytes)], entry.position).run()?;
        self.len = self.len.max(entry.position + entry.bytes.len() as u64);
        self.restored_bytes += entry.bytes.len() as u64;

        // A board without a battery starts with an old clock, and an earlier time would make the records look older.
        if file.metadata()?.modified()? < self.modified {
            Op::SetModified(file, self.modified).run()?;
        }
        Ok(())
    }
}

/// Syncs the segments. A log that may lack entries no longer counts as synced.
fn finish(targets: &HashMap<u64, Target>, is_intact: bool) -> io::Result<()> {
    for file in targets.values().filter_map(|target| target.file.clone()) {
        WriteBack::last_piece(file).start();
    }

    for target in targets.values() {
        // After a kill, a segment that needed no write has its bytes only in the page cache.
        if let Some(file) = &target.file
            && !mutants::is_active(Mutant::ReplayWithoutSync)
        {
            file::sync(file)?;
        }

        if target.has_gap || !is_intact {
            markers::replace(&target.folder, Some(Marker::Synced), None)?;
            file::sync_dir(&target.folder)?;
        }
    }
    Ok(())
}

fn report(journal: &Path, targets: &HashMap<u64, Target>) {
    let restored = targets.values().filter(|target| target.restored_bytes > 0);
    let bytes: u64 = restored.clone().map(|target| target.restored_bytes).sum();
    if bytes > 0 {
        let count = restored.count();
        tracing::info!("Restored {bytes} bytes of {count} segments from {}", journal.display());
    }
}
