//! The syncs of a server's files. A process whose data ends with it can turn them off.

use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

/// The word after the file of `zk-server --voter` with which a node turns off the syncs of its voter.
pub const OFF_ARGUMENT: &str = "unsynced";

static ARE_OFF: AtomicBool = AtomicBool::new(false);

/// Turns off all later syncs of this process. No later process may use its files.
pub fn turn_off() {
    ARE_OFF.store(true, Ordering::Release);
}

pub fn are_off() -> bool {
    ARE_OFF.load(Ordering::Acquire)
}

/// Calls [`File::sync_all`], unless syncs are off.
pub fn sync_all(file: &File) -> io::Result<()> {
    if are_off() { Ok(()) } else { file.sync_all() }
}

/// Calls [`File::sync_data`], unless syncs are off.
pub fn sync_data(file: &File) -> io::Result<()> {
    if are_off() { Ok(()) } else { file.sync_data() }
}
