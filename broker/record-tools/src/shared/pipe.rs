//! The content of a pipe, which its writer has written and its reader has not read.

use std::os::fd::AsFd;

use rustix::fs::{FileType, fstat};
use rustix::io::ioctl_fionread;

/// Returns the number of bytes in a pipe, from either of its ends. Any other file has none.
pub(crate) fn count_unread_bytes(file: impl AsFd) -> u64 {
    let is_pipe = fstat(&file).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo());
    if is_pipe { ioctl_fionread(&file).unwrap_or(0) } else { 0 }
}
