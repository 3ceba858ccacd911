//! Hands the pages of a file to the disk before their fsync.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::Arc;

/// Write-back is started for each piece of this size once it is complete, so no page is written twice.
pub(super) const WRITE_BACK_BYTES: u64 = 8 << 20;

/// Bytes that one call hands to the disk. The kernel keeps the processor for a whole call, and requests wait behind it.
const WRITE_BACK_STEP_BYTES: u64 = 256 << 10;

/// A range of a file that is complete and can go to the disk. The fsync of a segment then has little left to write. It commits
/// the file system's journal, and appends to all files wait for that.
#[derive(Debug)]
pub struct WriteBack {
    pub(super) file: Arc<File>,
    pub(super) range: Range<u64>,
}

impl WriteBack {
    /// Returns the range after the last complete piece of a file.
    pub(in crate::log) fn last_piece(file: Arc<File>) -> Self {
        let len = file.metadata().map_or(0, |metadata| metadata.len());
        Self { file, range: len - len % WRITE_BACK_BYTES..len }
    }

    /// Queues the range for the disk. Blocks while that queue is full. The next fsync reports any error.
    #[allow(unsafe_code, reason = "neither nix nor rustix has sync_file_range")]
    pub fn start(&self) {
        use nix::libc::{SYNC_FILE_RANGE_WRITE, sync_file_range};
        if proto_runtime::process::syncs::are_off() {
            return;
        }

        for start in self.range.clone().step_by(WRITE_BACK_STEP_BYTES as usize) {
            let len = WRITE_BACK_STEP_BYTES.min(self.range.end - start);
            let (Ok(offset), Ok(len)) = (i64::try_from(start), i64::try_from(len)) else {
                return;
            };
            // SAFETY: the call takes no pointers, and `self.file` keeps the descriptor open.
            unsafe { sync_file_range(self.file.as_raw_fd(), offset, len, SYNC_FILE_RANGE_WRITE) };
            std::thread::yield_now();
        }
    }
}
