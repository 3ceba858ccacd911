//! The broker's partitions: their logs on disk, the threads that own them, and fetch sessions.
#![warn(clippy::match_bool)]

pub mod fetch;
pub mod limits;
pub mod log;
pub mod metadata;
pub mod metrics;
pub mod mutants;
pub mod partition;
pub mod shard;
pub mod threads;
