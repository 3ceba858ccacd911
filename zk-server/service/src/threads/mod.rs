//! Drivers of the pure core: the lock around it, its clock, the log thread, snapshots, start and
//! stop. No protocol is decided here.
//!
//! The core is one value behind one lock, not a thread: the task that read a batch of requests runs
//! it and writes the answers itself, and so does the log thread after a sync. A read costs no hop
//! between threads, a write costs one (to the log thread).
#![allow(
    clippy::disallowed_methods,
    reason = "this module is the driver: it starts threads and reads clocks"
)]

pub mod clock;
mod config_diff;
pub mod core;
pub mod deferred_flush;
mod disk_space;
mod disk_watchdog;
pub mod ensemble;
mod events;
mod jobs;
mod kerberos;
mod leader_report;
pub mod log;
pub(crate) mod member;
mod oracle;
mod overview;
pub(crate) mod prepare;
mod quorum_report;
pub mod scrub;
pub mod start;
#[cfg(test)]
mod tests;
mod throttled_image;
mod trim;
pub mod why;
