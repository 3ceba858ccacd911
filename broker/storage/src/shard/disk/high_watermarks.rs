//! Chooses where a log directory stores its high watermarks: in its checkpoint, or in notes of the logs, which wear a memory
//! card far less.
//!
//! - Apache's broker takes the stored value as a log's first high watermark, and fails the log directory if the file is
//!   malformed. So the value must never be too high, and the file never torn.
//!
//! | what rests on the stored value | in | with a value that is too low | test |
//! | --- | --- | --- | --- |
//! | A leader that starts without its followers serves the records below it. | both | Consumers wait for the followers. | `leader_that_starts_alone_serves_what_was_committed` |
//! | Retention, compaction and DeleteRecords stop there. | both | They wait too. | `crash_keeps_the_high_watermark_of_a_note` |
//! | A follower without leader epochs truncates to it. | both | The follower cuts committed records. | `log_without_epochs_takes_no_note` |
//! | A cut below it counts as committed. Such a cut is reported, and is kept on a full disk. | ours | A leader with an older disk causes a cut that looks harmless. | `crash_keeps_the_high_watermark_of_a_note`, `note_follows_rolls_and_truncations` |
//! | The file lists the partitions that a disk has had (`shard/startup/inventory.rs`). | ours | Only the names count. | `file_is_written_for_all_but_a_few_recent_commits` |
//! | The file's time is the last write before a start (`shard/shared/clock_watch.rs`). | ours | With an earlier time, the start doubts the clock sooner. | `file_is_written_for_all_but_a_few_recent_commits` |
//!
//! - A note outlasts a kill at once, and a power cut after the file system's next commit, which takes 5 s on ext4.
//! - A note has the modification time of the file that it continues. So any broker that replaces the file voids all notes, Java's
//!   too.
//! - The file is replaced as in Java if a partition was added or removed, if a value fell below the file's, if more than 1,200
//!   logs have changed, or if a note cannot be written. Otherwise it is replaced after 10 minutes, and at a stop.
//! - The broker writes no notes if `replica.high.watermark.checkpoint.interval.ms` is set.
//! - Rejected: only a longer interval. It weakens the first four rows.
//! - Rejected: writing the file in place. A power cut can tear it, and its inode adds a block to each commit of the journal.

use std::path::Path;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;

use crate::log::CheckpointStamp;
use crate::log::checkpoint::{self, Offsets};
use crate::shard::serve::shards::Shards;

/// Longest time for which the checkpoint is behind the notes.
const MAX_FILE_AGE: Duration = Duration::from_mins(10);
/// More logs than this write far more than the checkpoint does, and each note is a command for a shard.
const MAX_NOTES: usize = 1200;

/// The stored high watermarks of one log directory.
#[derive(Debug)]
pub(in crate::shard) struct StoredMarks {
    in_file: Offsets,
    /// values that have changed since the file was written
    in_notes: Offsets,
    written_at: Instant,
}

impl StoredMarks {
    /// Replaces the checkpoint. Also returns its size.
    pub(in crate::shard) fn write(
        dir: &Path,
        marks: Offsets,
        now: Instant,
    ) -> std::io::Result<(Self, usize)> {
        let bytes = checkpoint::write_offsets(dir, checkpoint::HIGH_WATERMARK, &marks)?;
        Ok((Self { in_file: marks, in_notes: Offsets::new(), written_at: now }, bytes))
    }

    /// Whether the checkpoint has been behind the notes for too long.
    pub(in crate::shard) fn is_overdue(&self, now: Instant) -> bool {
        !self.in_notes.is_empty() && now.duration_since(self.written_at) >= MAX_FILE_AGE
    }

    /// Returns the logs that need a note, or `None` if the checkpoint has to be replaced.
    fn find_notes<'a>(&self, marks: &'a Offsets, now: Instant) -> Option<Vec<&'a TopicPartition>> {
        if self.is_overdue(now) || !marks.keys().eq(self.in_file.keys()) {
            return None;
        }

        let mut changed = Vec::new();
        for ((partition, mark), in_file) in marks.iter().zip(self.in_file.values()) {
            if mark < in_file {
                return None;
            }
            if mark != self.in_notes.get(partition).unwrap_or(in_file) {
                changed.push(partition);
            }
        }
        (changed.len() <= MAX_NOTES).then_some(changed)
    }

    /// Stores the changes as notes, if `shards` are given. Returns false if the checkpoint has to be replaced.
    pub(in crate::shard) fn update(
        &mut self,
        dir: &Path,
        marks: &Offsets,
        shards: Option<&Shards>,
        now: Instant,
    ) -> bool {
        let Some(changed) = self.find_notes(marks, now) else {
            return false;
        };
        let Some((shards, stamp)) = shards.zip(CheckpointStamp::read(dir)) else {
            return changed.is_empty();
        };

        changed.into_iter().all(|partition| {
            self.in_notes.insert(partition.clone(), marks[partition]);
            let noted = shards.blocking_run_on(partition, move |hosted| {
                Ok(hosted.log.note_high_watermark(stamp))
            });
            matches!(noted, Ok(true))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(marks: &[i64]) -> Offsets {
        (0..).zip(marks).map(|(index, mark)| (TopicPartition::new("t", index), *mark)).collect()
    }

    #[test]
    fn file_is_written_for_all_but_a_few_recent_commits() {
        let written_at = Instant::now();
        let count_notes = |in_file: &[i64], in_notes: &[i64], marks: &[i64], seconds| {
            let stored =
                StoredMarks { in_file: offsets(in_file), in_notes: offsets(in_notes), written_at };
            let now = written_at + Duration::from_secs(seconds);
            stored.find_notes(&offsets(marks), now).map(|notes| notes.len())
        };
        assert_eq!(count_notes(&[5, 5], &[], &[5, 5], 9999), Some(0), "idle");
        assert_eq!(count_notes(&[5, 5], &[], &[7, 5], 5), Some(1));
        assert_eq!(count_notes(&[5, 5], &[7], &[7, 5], 599), Some(0));
        assert_eq!(count_notes(&[5, 5], &[7], &[7, 5], 600), None);
        assert_eq!(count_notes(&[5, 5], &[7], &[5, 5], 5), Some(1), "cut to the file's value");
        assert_eq!(count_notes(&[5, 5], &[7], &[4, 5], 5), None, "cut below it");
        assert_eq!(count_notes(&[5, 5], &[], &[5, 5, 0], 5), None, "a new partition");
        assert_eq!(count_notes(&[5, 5], &[], &[5], 5), None, "a deleted one");
        assert_eq!(count_notes(&[5; 1200], &[], &[6; 1200], 5), Some(1200));
        assert_eq!(count_notes(&[5; 1201], &[], &[6; 1201], 5), None);
    }
}
