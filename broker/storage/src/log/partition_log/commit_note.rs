//! The high watermark between two checkpoints, as an extended attribute of the active segment. An append changes that inode
//! anyway, so the note costs no further write to the disk.

use std::path::Path;
use std::time::UNIX_EPOCH;

use super::Log;
use crate::log::files::{checkpoint, file};
use crate::log::segment::file_name;

/// Name and value are short, so that they fit into the inode. Another format needs another name.
const ATTRIBUTE: &str = "user.hw";

/// One version of a directory's checkpoint of high watermarks: its modification time in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CheckpointStamp(u64);

impl CheckpointStamp {
    pub(crate) fn read(log_dir: &Path) -> Option<Self> {
        let time = log_dir.join(checkpoint::HIGH_WATERMARK).metadata().ok()?.modified().ok()?;
        time.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok().map(Self)
    }

    /// Returns the high watermark that the log in `folder` has noted since this checkpoint. An older note is void, because
    /// a broker that knows no notes may have truncated the log.
    pub(crate) fn noted_in(self, folder: &Path) -> Option<i64> {
        let names = file::list(folder, false).ok()?;
        let bases = names.iter().filter_map(|name| name.strip_suffix(".log")?.parse::<i64>().ok());
        // a crash during a roll leaves the newest segment without a note
        let note = bases
            .rev()
            .take(2)
            .find_map(|base| CommitNote::read(&folder.join(file_name(base, ".log"))))?;
        (note.stamp == self).then_some(note.high_watermark)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct CommitNote {
    stamp: CheckpointStamp,
    pub(super) high_watermark: i64,
}

impl CommitNote {
    pub(super) fn read(segment: &Path) -> Option<Self> {
        let bytes: [u8; 16] = file::attribute(segment, ATTRIBUTE)?;
        Some(Self {
            stamp: CheckpointStamp(u64::from_be_bytes(*bytes.first_chunk()?)),
            high_watermark: i64::from_be_bytes(*bytes.last_chunk()?),
        })
    }
}

impl Log {
    /// Stores the high watermark. Returns false if it has to go into the checkpoint instead.
    pub(crate) fn note_high_watermark(&self, stamp: CheckpointStamp) -> bool {
        // Apache's broker truncates a log without epochs to the value of the checkpoint.
        self.latest_epoch().is_some() && self.write_commit_note(stamp)
    }

    fn write_commit_note(&self, stamp: CheckpointStamp) -> bool {
        let value = [stamp.0.to_be_bytes(), self.high_watermark.to_be_bytes()];
        file::set_attribute(
            self.state.segments.active().data_path(),
            ATTRIBUTE,
            value.as_flattened(),
        )
        .is_ok()
    }

    pub(super) fn commit_note(&self) -> Option<CommitNote> {
        CommitNote::read(self.state.segments.active().data_path())
    }

    /// Writes the note again after a roll or a truncation. The checkpoint still holds if that fails.
    pub(super) fn renew_commit_note(&self, former: Option<CommitNote>) {
        if let Some(former) = former {
            self.write_commit_note(former.stamp);
        }
    }
}
