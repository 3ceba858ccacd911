//! The work that timers start: retention, compaction, and the search for damage.

pub(super) mod cleaner;
pub(super) mod clock_watch;
pub(super) mod control;
pub(super) mod damage;
pub(super) mod deleted_topics;
mod deletions;
pub(super) mod limit;
pub(super) mod retention;
pub(super) mod scrub;
pub(super) mod set_aside;
