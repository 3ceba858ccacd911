//! Deadlines of the group coordinator.
//!
//! A member has one entry at most, moved forward when it fires early, so that a heartbeat costs no change of the set (a
//! deadline that moves closer adds one). A group waits for one thing at a time, perhaps for weeks: the next wait takes
//! the entry's place.

use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Timer {
    /// session timeout of a member
    Member { group: Arc<str>, member: Arc<str> },
    /// a member id that was handed out and never came back
    Pending { group: Arc<str>, member: Arc<str> },
    /// end of the wait for members to join
    Join { group: Arc<str> },
    /// end of the wait for members to sync
    Sync { group: Arc<str>, generation: i32 },
    /// end of the pause between two records of a consumer group or share group, or the time for its whole record
    Write { group: Arc<str> },
    /// look for expired offsets
    Retention,
}
