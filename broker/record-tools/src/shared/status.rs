//! The exit status of all tools: it is 0 only if all that was asked for was done.
//!
//! A tool that cannot do one part of its work reports that here, and continues with the other parts. Many of Apache's tools end
//! with 0 then. Their messages go to standard output, and so do ours, unless that output is data for a program.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};

static HAS_FAILED: AtomicBool = AtomicBool::new(false);
static IS_OUTPUT_DATA: AtomicBool = AtomicBool::new(false);

/// Notes that a part of the work was not done. The caller tells the user which.
pub fn note_failure() {
    HAS_FAILED.store(true, Ordering::Release);
}

/// Prints that a part of the work was not done, and notes it.
pub fn report_failure(message: impl Display) {
    note_failure();
    print_remark(message);
}

/// Prints a message that is no result, and does not change the status.
pub fn print_remark(message: impl Display) {
    if IS_OUTPUT_DATA.load(Ordering::Acquire) {
        eprintln!("{message}");
    } else {
        println!("{message}");
    }
}

/// Sends all further remarks and failures to standard error.
pub fn reserve_output_for_data() {
    IS_OUTPUT_DATA.store(true, Ordering::Release);
}

/// Returns a tool's own exit code, or 1 instead of 0 after a noted failure.
pub fn exit_code(own: i32) -> i32 {
    if own == 0 && HAS_FAILED.load(Ordering::Acquire) { 1 } else { own }
}
