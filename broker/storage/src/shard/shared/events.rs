//! The events that shards and background threads send to the control thread.

use std::path::PathBuf;

use tokio::sync::oneshot;

use crate::log::FileToDelete;

/// The directories are examined whenever the bytes to recover have changed by this much.
pub(in crate::shard) const STEP_BYTES: u64 = 16 << 20;

/// The control thread's events.
pub(in crate::shard) enum Event {
    /// a recovery point or a high watermark fell, and the start of that log may have fallen too
    Truncated,
    /// a leader that is alone in sync has everything on its disk, and the next power cut may come at any moment
    SoleIsrFlushed,
    /// logs may need resume points
    BytesToRecoverChanged,
    /// logs were deleted; answered once the checkpoints know nothing of them any more, with the directories that had no room for that
    Deleted(oneshot::Sender<Vec<PathBuf>>),
    /// a renamed directory is to be removed
    RemoveDir(PathBuf),
    /// the renamed copy of a move is to be removed at once, because it has had no readers
    RemoveCopy(PathBuf),
    /// renamed files are to be removed
    RemoveFiles(Vec<FileToDelete>),
    /// a log in this directory could not be written
    DirFailed(PathBuf),
    /// a write has found the disk of this directory full
    NoRoom(PathBuf),
    /// a disk is close to full, so deleted files must not wait for their delay
    RoomNeeded(PathBuf),
    /// end the thread
    Stop,
}
