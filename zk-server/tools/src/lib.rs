//! The command line tools. Each has a folder; `options` gives clap the spellings and messages of Apache's toolkits.
#![warn(clippy::match_bool)]
#![allow(
    clippy::disallowed_methods,
    reason = "programs of their own: they read files that their user names"
)]

/// Prints to standard output. The reader may be gone, and `exit_status` knows of any other error.
macro_rules! out {
    ($($arg:tt)*) => { proto_runtime::println!($($arg)*) };
}

/// Prints to standard error.
macro_rules! err {
    ($($arg:tt)*) => {{
        use std::io::Write as _;
        let mut err = std::io::stderr().lock();
        let _ = writeln!(err, $($arg)*);
    }};
}

pub mod backup;
pub mod cleanup;
pub mod cli;
pub mod container;
pub mod control;
pub mod doctor;
mod options;
pub mod scrub;
pub mod snapshot;
mod status_tool;
pub mod txnlog;
pub mod why;
