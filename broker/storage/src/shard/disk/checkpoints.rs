//! Collects the offsets of all logs, and writes them to the checkpoint files of their log directories.
//!
//! A checkpoint has all partitions. With thousands of them it is written less often than its key says: 16 KB a second at most. An
//! idle broker does not collect high watermarks at all.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Instant;

use super::high_watermarks::StoredMarks;
use crate::log::checkpoint::{self, Offsets};
use crate::log::file;
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::requests::LogCheckpoint;

/// Asks all shards and puts their answers together.
pub(in crate::shard) fn query_shards(
    shards: &Shards,
    command: impl Fn(mpsc::Sender<Vec<LogCheckpoint>>) -> Command,
) -> Vec<LogCheckpoint> {
    let (reply, answers) = mpsc::channel();
    for sender in shards.senders() {
        let _ = sender.blocking_send(command(reply.clone()));
    }
    drop(reply);
    answers.into_iter().flatten().collect()
}

/// All logs, with those that are not ready yet. A log that becomes ready meanwhile is in the shards' answers.
pub(in crate::shard) fn collect_checkpoints(shards: &Shards) -> Vec<LogCheckpoint> {
    let unready = shards.recovery().checkpoints();
    let mut logs = query_shards(shards, |reply| Command::Collect { reply });
    if !unready.is_empty() {
        let ready: HashSet<_> = logs.iter().map(|log| log.partition.clone()).collect();
        logs.extend(unready.into_iter().filter(|log| !ready.contains(&log.partition)));
    }
    logs
}

/// The content of the checkpoint files, so that the same need not be written again.
#[derive(Default)]
pub(in crate::shard) struct Written<'a> {
    files: HashMap<(PathBuf, &'static str), Offsets>,
    marks: HashMap<PathBuf, StoredMarks>,
    /// `None`: high watermarks go only into their file
    shards_for_notes: Option<&'a Shards>,
}

impl<'a> Written<'a> {
    pub(in crate::shard) fn new(shards_for_notes: Option<&'a Shards>) -> Self {
        Self { shards_for_notes, ..Self::default() }
    }

    /// Returns whether the directory's file of high watermarks has been behind the logs' notes for too long.
    pub(in crate::shard) fn is_overdue(&self, dir: &Path, now: Instant) -> bool {
        self.marks.get(dir).is_some_and(|marks| marks.is_overdue(now))
    }

    /// Stores the high watermarks of a directory. Returns the bytes that were written to its file.
    fn store_marks(&mut self, dir: &Path, marks: Offsets) -> std::io::Result<usize> {
        let now = Instant::now();
        // after a failure the next call writes the file
        let mut known = self.marks.remove(dir);
        let noted = known.take_if(|known| known.update(dir, &marks, self.shards_for_notes, now));
        let (stored, bytes) = match noted {
            Some(stored) => (stored, 0),
            None => StoredMarks::write(dir, marks, now)?,
        };
        self.marks.insert(dir.to_owned(), stored);
        Ok(bytes)
    }
}

/// Returns the value that the checkpoint file `name` stores for a log, if it stores one.
fn checkpointed_value(name: &str, log: &LogCheckpoint) -> Option<i64> {
    match name {
        checkpoint::RECOVERY_POINT => Some(log.offsets.recovery_point),
        checkpoint::HIGH_WATERMARK => Some(log.offsets.high_watermark),
        checkpoint::CLEANED => log.cleaned_to,
        checkpoint::SOLE_ISR => log.sole_isr_epoch.map(|epoch| epoch.get().into()),
        // A start that is in the first segment's name needs no entry.
        _ => (log.offsets.log_start > log.first_segment).then_some(log.offsets.log_start),
    }
}

/// Syncs the marker of a new start beyond the synced records. Without it, a power cut leaves a log that ends before its
/// checkpointed start, which counts as damage.
fn sync_start_marker(log: &LogCheckpoint, stored: Option<&Offsets>) -> std::io::Result<()> {
    let start = log.offsets.log_start;
    let is_stored = stored.and_then(|starts| starts.get(&log.partition)) == Some(&start);
    if is_stored || start <= log.offsets.recovery_point.max(log.first_segment) {
        return Ok(());
    }

    // The log may have been deleted or moved meanwhile.
    file::sync_dir_if_exists(&log.dir)
}

/// Writes those of the checkpoint files `names` whose content has changed. Returns the number of written bytes.
pub(in crate::shard) fn write_checkpoints(
    dir: &Path,
    logs: &[LogCheckpoint],
    names: &[&'static str],
    written: &mut Written,
) -> std::io::Result<usize> {
    let mut bytes = 0;
    // The files share one search and one sorting.
    let mut here: Vec<_> = logs.iter().filter(|log| log.dir.parent() == Some(dir)).collect();
    here.sort_by_key(|log| &log.partition);

    for &name in names {
        let offsets: Offsets = here
            .iter()
            .filter_map(|log| Some((log.partition.clone(), checkpointed_value(name, log)?)))
            .collect();
        if name == checkpoint::HIGH_WATERMARK {
            bytes += written.store_marks(dir, offsets)?;
            continue;
        }

        let key = (dir.to_owned(), name);
        // the file is not created while no log has been the sole member of its ISR
        let has_none = name == checkpoint::SOLE_ISR && offsets.is_empty();
        let is_needless = has_none && !written.files.contains_key(&key);
        if !is_needless && written.files.get(&key) != Some(&offsets) {
            if name == checkpoint::LOG_START {
                here.iter().try_for_each(|log| sync_start_marker(log, written.files.get(&key)))?;
            }
            bytes += checkpoint::write_offsets(dir, name, &offsets)?;
            written.files.insert(key, offsets);
        }
    }
    Ok(bytes)
}
