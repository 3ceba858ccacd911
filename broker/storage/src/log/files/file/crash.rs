//! Has the process of a test die at a rename: nothing is renamed from there on.

use std::cell::Cell;
use std::io;

thread_local! {
    static LEFT: Cell<Option<u32>> = const { Cell::new(None) };
    static IS_DISK_FULL: Cell<bool> = const { Cell::new(false) };
}

/// Has checks of the free space find none.
pub(in crate::log) fn set_disk_full(is_full: bool) {
    IS_DISK_FULL.set(is_full);
}

pub(super) fn is_disk_full() -> bool {
    IS_DISK_FULL.get()
}

/// From now on; whether the one before was reached.
pub(in crate::log) fn at_rename(n: Option<u32>) -> bool {
    LEFT.replace(n) == Some(0)
}

pub(super) fn step() -> io::Result<()> {
    match LEFT.get() {
        Some(0) => Err(io::Error::other("the process has died")),
        left => {
            LEFT.set(left.map(|n| n - 1));
            Ok(())
        }
    }
}
