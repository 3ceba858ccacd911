//! One partition's log in Java's format: segments, indexes, producer state, leader epochs, and the
//! checkpoint files of a log directory. Mirrors `UnifiedLog`, `LocalLog`, `LogLoader` and
//! `LogSegment`.
//!
//! A `Log` has one owner and no locks; time is an argument; `file.rs` alone touches the disk.

mod append;
pub(crate) mod checkpoint;
mod cleaner;
mod config;
mod decompression_cost;
mod epoch;
mod error;
pub mod file;
mod index;
mod known_producers;
mod load;
mod partition_log;
mod producer;
mod read;
mod retention;
mod retention_report;
mod room;
mod scan;
mod segment;
mod sole_isr;
#[cfg(test)]
mod tests;
mod truncate;

pub use broker_common::log_files::{AbortedTxn, EpochEntry};

pub use append::{AppendInfo, valid_batch_prefix};
pub use cleaner::{
    CleanError, CleanedSegment, CleanerBuffers, CleanerHost, DirtyRange, FromFiles, Job,
    LogSummary, Stats, remove_unfinished,
};
pub use config::LogConfig;
pub use decompression_cost::{Search, is_slow_to_decompress};
#[cfg(test)]
pub(crate) use epoch::LeaderEpochs;
pub use error::LogError;
pub use file::{Disk, NotCached, WriteBack};
pub use known_producers::KnownProducers;
pub use load::{LoadOptions, Observer};
pub use partition_log::{FileToDelete, FlushJob, FlushTicket, Log, Offsets, ProducerTxnStatus};
pub use read::{EpochEnd, Isolation, ReadPlan, TimestampAndOffset};
pub use retention_report::RetentionReport;
