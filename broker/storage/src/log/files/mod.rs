//! The lowest floor: each operation on the disk, the small files, and the settings and errors that all floors share.

pub(crate) mod checkpoint;
pub(super) mod config;
pub(super) mod decompression_cost;
pub(super) mod decompression_memory;
pub(super) mod error;
pub mod file;
pub(super) mod hints;
pub(super) mod journal;
pub(super) mod markers;
pub(super) mod missing;
pub(crate) mod ops;
pub(crate) mod path_error;
pub(super) mod sectors;
