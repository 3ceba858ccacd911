//! Syncs, moves and removes the files of the log directories, and watches their free space.

pub(super) mod checkpoints;
pub(super) mod empty_logs;
pub(super) mod flusher;
pub(super) mod folders;
pub(super) mod future_log;
mod high_watermarks;
pub(super) mod moves;
pub(super) mod removal;
pub(super) mod resume_points;
pub(super) mod retirement;
pub(super) mod space;
mod sync;
pub(super) mod syncer;
