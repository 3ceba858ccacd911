//! Drivers of the pure core: the lock around it, the log thread, snapshots, the scrub, and the connections with the other
//! servers. No protocol is decided here.
//!
//! The core is one value behind one lock, not a thread: the task that read a batch of requests runs
//! it and writes the answers itself, and so does the log thread after a sync. A read costs no hop
//! between threads, a write costs one (to the log thread).
#![allow(
    clippy::disallowed_methods,
    reason = "this module is the driver: it starts threads and reads clocks"
)]

mod config_diff;
pub mod core;
mod core_member;
mod disk_space;
pub(crate) mod disk_watchdog;
pub mod ensemble;
pub(crate) mod events;
mod jobs;
pub(crate) mod kerberos;
mod leader_report;
pub mod log;
pub(crate) mod member;
mod oracle;
pub(crate) mod prepare;
mod quorum_report;
pub mod scrub;
#[cfg(test)]
mod tests;
mod throttled_image;
pub(crate) mod trim;
pub mod why;
