//! Tests that cannot run here report that and are counted; where `CI=true` they fail instead.
//!
//! `scripts/test.sh` skips nothing. It defers each test that needs more than Rust and Python to `scripts/test.sh extended`.
#![allow(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "reports to the person who runs the tests"
)]

use std::io::Write;

/// Ends the test if this is the basic run, and returns otherwise. `run_tests.py` then leaves the test to the extended run.
///
/// Call it before a test uses root, a JVM, a foreign server or a download, whether or not this machine has them.
pub fn defer_to_extended_run(reason: &str) {
    if std::env::var_os("TEST_BASIC").is_none() {
        return;
    }

    // Rust's harness captures `eprintln`, and would drop the line if only a thread of the test ended.
    let line = format!("\nDEFERRED: {reason}\n");
    std::io::stderr().write_all(line.as_bytes()).expect("the test's log can be written");

    // Unwinding stops the test's servers and removes its folders.
    std::panic::resume_unwind(Box::new(line));
}

/// Reports that a test does not run on this machine. `scripts/test.sh` counts the lines of the
/// file that `TEST_SKIP_FILE` names.
pub fn skipped(reason: &str) {
    defer_to_extended_run(reason);

    let test = std::thread::current().name().unwrap_or("unnamed").to_owned();
    assert!(
        std::env::var("CI").as_deref() != Ok("true"),
        "{test} cannot run: {reason}; in CI a skip is a failure"
    );
    println!("SKIPPED: {test}: {reason}");
    if let Some(path) = std::env::var_os("TEST_SKIP_FILE") {
        let mut file = std::fs::OpenOptions::new()
            .append(true)
            .create(true)
            .open(path)
            .expect("TEST_SKIP_FILE can be written");
        writeln!(file, "{test}: {reason}").expect("TEST_SKIP_FILE can be written");
    }
}
