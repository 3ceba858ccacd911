//! The work that timers start: retention, compaction, and the search for damage.

pub(super) mod cleaner;
pub(super) mod control;
pub(super) mod deleted_topics;
mod limit;
mod retention;
mod scrub;
mod set_aside;
