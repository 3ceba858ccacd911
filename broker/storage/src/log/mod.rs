//! One partition's log in Java's format: segments, indexes, producer state, leader epochs, and the checkpoint files of a log
//! directory. Mirrors `UnifiedLog`, `LocalLog`, `LogLoader` and `LogSegment`.
//!
//! # The problem
//!
//! A crash can leave any unsynced part of a file missing, and a new leader can make a replica cut off its end. The log has to come
//! back as a valid prefix of what was written, in files that Apache's broker can open.
//!
//! # Invariants
//!
//! - Log start <= high watermark <= log end. Retention deletes only segments below the high watermark.
//! - Everything below the recovery point is on stable storage. A flush moves that point only if the log was not truncated
//!   while the flush ran. The records up to the durable end are at least in the directory's journal (`files/journal/`).
//! - Leader epochs and their first offsets both grow. A flush writes their file before the recovery point passes them, and
//!   recovery reads the later ones from the batches.
//! - The log has every record between its start and its end, or it knows which it is missing (`state/damage/`).
//! - Only batches are evidence. Every other file is a hint, which the log checks or derives again (`files/hints.rs`, `partition_log/aborts.rs`).
//! - Compaction purges a tombstone only when every assigned replica has it (`state/deletions.rs`).
//! - A truncation sets its records aside before it removes them (`jobs/set_aside.rs`).
//! - After a failed write or fsync the log takes no append until it is opened again: the content of the disk is unknown.
//!   A write that only finds the disk full is cut off, and appends resume when there is room (`partition_log/full_disk.rs`).
//!
//! # Design
//!
//! A [`Log`] has one owner, its shard, and takes the time as an argument. So appends and reads need no lock, and tests and the
//! simulator run the same code with their own clock. Slow work leaves the owner as a value that another thread runs: a
//! [`FlushJob`], a [`FileToDelete`], a compaction [`Job`]. A read returns a [`ReadPlan`] of file, position and length, so the
//! connection can send the records without copying them.
//!
//! # Floors
//!
//! Each folder uses only those below it. A job reads the log's state, works, and gives its result to a method of [`Log`]. The log
//! calls no job: it returns what is due. `state/exclusion.rs` says which jobs may run at the same time.
//!
//! | floor | has |
//! | --- | --- |
//! | `jobs/` | opening and recovery, retention, compaction, repair, and setting aside |
//! | `partition_log/` | [`Log`] with its private fields: append, read, roll, truncate, replace segments, and flush |
//! | `state/` | the list of segments, producers, leader epochs, the start, purged deletions, known damage, and resume points |
//! | `segment/` | one data file with its indexes and its holes, and the walks through its batches |
//! | `files/` | each operation on the disk, the journal, markers, checkpoints, settings, and errors |
//!
//! # Differences from Apache's log
//!
//! - Indexes grow as ordinary files, and are not mapped: a page fault would stall all partitions of the shard. A crash loses
//!   only entries past the recovery point, which are rebuilt. After a roll or a close the bytes are Java's.
//! - After a kill, recovery reads headers and compares few checksums, since the kernel still has all that was
//!   written. After a reboot or an unplugged disk it checks everything past the recovery point. So it keeps no torn batch.
//! - Recovery begins at a resume point inside a segment (`state/resume.rs`), so its time does not grow with the log.
//! - Rebuilding the index of a flushed segment cuts nothing off, where Java's cuts at the first damaged batch. That batch
//!   is repaired, and the acknowledged records after it stay.
//! - A full disk does not fail the log. So retention can still free space, and no restart is needed.
//!
//! # Rejected alternatives
//!
//! Preallocation: `fallocate` and the `ftruncate` after it would wait for the journal on the shard's thread.

mod files;
mod jobs;
mod partition_log;
mod segment;
mod state;
#[cfg(test)]
mod tests;

pub use broker_common::log_files::{AbortedTxn, EpochEntry};

pub use files::config::LogConfig;
pub use files::decompression_cost::{Search, TimestampAndOffset, is_slow_to_decompress};
pub use files::decompression_memory::validate_within_memory;
pub(crate) use files::decompression_memory::{cleaner_limit, read_within_memory};
pub use files::error::LogError;
pub use files::file::{self, Disk, NotCached, WriteBack};
#[cfg(test)]
pub(crate) use files::journal::JOURNAL_FILE;
pub(crate) use files::journal::replay::{remove_journal, replay_journal};
pub(crate) use files::journal::ring::Checkpoint;
pub use files::missing::{DamagedRange, MissingRecords, RepairState, describe_offsets};
pub use files::sectors::simulated as simulated_sectors;
pub(crate) use files::{checkpoint, ops, path_error};
pub use jobs::cleaner::candidate::DirtyRange;
pub use jobs::cleaner::clean::{
    CleanError, CleanerBuffers, CleanerHost, FromFiles, Job, LastOf, Stats, remove_unfinished,
};
pub use jobs::cleaner::last_of_producers;
pub(crate) use jobs::follow_start::follow_start;
pub use jobs::follow_start::{LeadersStart, fall_behind_start};
pub(crate) use jobs::journal::Journal;
pub(crate) use jobs::limit::{StableSegment, delete_for_limit, stable_segments};
pub use jobs::load::{Checkpointed, LoadOptions, Observer, open_log, open_log_observed};
pub use jobs::repair::inspection::{Inspection, inspection_from, next_inspection};
pub use jobs::repair::{
    PeerAnswer, PeerRecords, Repair, RepairOutcome, Repaired, Room, plan_repair,
};
pub(crate) use jobs::repair::{fills_inherited_gap, finish_repair};
pub use jobs::retention::{delete_emptied_segments, delete_old_segments};
pub(crate) use jobs::retention_report::describe_kept;
pub use jobs::retention_report::{RetentionReport, explain_kept};
pub(crate) use jobs::set_aside::copy_cuts;
pub(crate) use jobs::truncate::append_fetched;
pub use jobs::truncate::{begin_at_leaders_start, truncate_fully, truncate_to};
pub use partition_log::append::{AppendInfo, valid_batch_prefix};
pub(crate) use partition_log::checked_read::ReadLimits;
pub(crate) use partition_log::commit_note::CheckpointStamp;
pub use partition_log::compaction::{CleanedSegment, LogSummary};
pub use partition_log::flush::{FlushJob, FlushTicket};
pub(crate) use partition_log::offer::Gauge;
pub use partition_log::read::{EpochEnd, Isolation, ReadPlan};
pub(crate) use partition_log::set_aside::record_set_aside_event;
pub(crate) use partition_log::tail::TailPoint;
pub use partition_log::{Log, Offsets, ProducerTxnStatus};
pub(crate) use segment::output::MAX_SEGMENT_BYTES;
pub use segment::views::LastWrite;
pub use state::damage::DamageReport;
pub use state::damage::findings::Findings;
pub use state::deletions::DeletionNotes;
pub(crate) use state::deletions::HoldCost;
#[cfg(test)]
pub(crate) use state::epoch::LeaderEpochs;
pub(crate) use state::exclusion::{JobKind, Rewrites};
pub use state::known_producers::KnownProducers;
pub(crate) use state::resume::bytes_to_check;
pub use state::segments::FileToDelete;
