//! The jobs on a log: opening and recovery, retention, compaction, repair, and setting aside.

pub(super) mod cleaner;
pub(super) mod follow_start;
pub(super) mod journal;
pub(super) mod limit;
pub(super) mod load;
mod recover;
pub(super) mod repair;
pub(super) mod retention;
pub(super) mod retention_report;
pub(super) mod set_aside;
mod swap;
pub(super) mod truncate;
