//! Compaction of logs with `cleanup.policy=compact`: of each key the newest record stays. Mirrors Java's `LogCleaner`.
//!
//! `candidate` says what may be compacted and whether it is worth it, `clean` reads and writes files, `offset_map` has
//! the newest offset of each key, `aborted` and `transactions` what is aborted, `owner` is the part of the log's owner. Threads and
//! the choice among logs are in `shard/upkeep/cleaner.rs`.
//!
//! - A crash at any rename leaves the old segments or the new ones. For that the last batch of each new segment stays, without
//!   records where it has to.
//! - Newer records are synced before the older ones that they replace are deleted. Java does not ensure that.
//! - After a restart, compaction waits until all that the log had is committed. Until then the end of any transaction may still
//!   be cut off. Java does not wait.
//! - A tombstone without a delete horizon shows that no compaction has passed it, whatever `cleaner-offset-checkpoint` says.
//! - Both passes verify the checksum of each batch, because the second read may return other bytes.
//! - Rejected: compacting on the shard in slices (a slice of compressed batches takes as long as hundreds of appends).

mod aborted;
mod candidate;
mod clean;
mod newest;
mod offset_map;
mod owner;
mod transactions;

pub(super) use candidate::SealedSegment;
pub use candidate::{DirtyRange, LogSummary};
pub use clean::{
    CleanError, CleanedSegment, CleanerBuffers, CleanerHost, FromFiles, Job, LastOf, Stats,
    remove_unfinished,
};
