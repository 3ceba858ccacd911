//! Compaction of logs with `cleanup.policy=compact`: of each key the newest record stays. Mirrors Java's `LogCleaner`.
//!
//! `candidate` says what may be compacted and whether it is worth it, `clean` reads and writes files, `offset_map` has
//! the newest offset of each key, `aborted` and `transactions` what is aborted, `owner` is the part of the log's owner. Threads and
//! the choice among logs are in `shard/upkeep/cleaner.rs`.

mod aborted;
mod candidate;
mod clean;
mod offset_map;
mod owner;
mod transactions;

pub(super) use candidate::SealedSegment;
pub use candidate::{DirtyRange, LogSummary};
pub use clean::{
    CleanError, CleanedSegment, CleanerBuffers, CleanerHost, FromFiles, Job, LastOf, Stats,
    remove_unfinished,
};
