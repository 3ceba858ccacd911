//! The rule that keeps a deleted key deleted on every replica. A *deletion* is a tombstone, or the marker of a transaction.
//!
//! Each replica compacts for itself. If the others *purge* a deletion before one has fetched it, that one keeps the deleted value
//! or the open transaction for good. Apache's brokers have this fault.
//!
//! # The rule
//!
//! **A replica purges only below a high watermark at which the leader's ISR had all assigned replicas.** While one is outside
//! the ISR, the leader *holds* all deletions, and says so in each answer to a follower. Values are compacted as usual.
//!
//! # Why it is enough
//!
//! Each member of a leader's ISR has the log up to that leader's high watermark. So each replica has fetched a deletion before any
//! purges it, and a follower that returns finds all deletions after its end, under any leader. No clock is involved, so this holds
//! for any `delete.retention.ms`.
//!
//! - *Stale metadata:* The ISR and the high watermark come from one leader at one moment. A leader that has been replaced commits
//!   nothing more, and a follower that is cut off keeps an old high watermark. Both purge too little, and never too much.
//! - *A restart or a new role:* Nothing is stored, so a follower purges nothing until its leader has answered.
//! - *A replica that is being added* is outside the ISR. A compaction purges only deletions that an earlier one has passed, so the
//!   leader has no value whose deletion it is about to purge.
//! - *A power cut* can take deletions that a follower had fetched. That is why a leader holds all of them, and not only those
//!   after the follower's last position.
//!
//! # Logs that the rule cannot protect
//!
//! An older copy of a log has lost what it once had, and no leader holds anything for a log that is not assigned. So each log
//! records the end of its purged deletions. A follower that fetches below that offset has missed some (`damage/missed.rs`), unless
//! all its records stem from the same leader's log.

use std::ops::Range;
use std::path::Path;

use broker_common::ids::BrokerId;

use super::markers::{self, Marker};

/// The facts about deletions that a replica sends to another one. Apache's broker sends none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeletionNotes {
    /// An assigned replica is outside the ISR, so no replica may purge.
    pub are_held: bool,
    /// The end of the sender's purged deletions, if the fetch began below it.
    pub purged_end: Option<i64>,
    /// The sender itself has missed the deletions at these offsets.
    pub missed: Option<Range<i64>>,
}

/// A leader's log as a follower has found it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Source {
    leader: BrokerId,
    purged_end: i64,
}

/// The deletions that a log does not have, because it or its leader has purged them.
#[derive(Debug)]
pub(super) struct Purged {
    /// The log has every deletion from this offset on that no later record supersedes.
    end: i64,
    /// Set while a new replica has all its records from one leader's log.
    sole_source: Option<Source>,
}

impl Purged {
    pub(super) fn new(markers: &[Marker]) -> Self {
        let ends = markers.iter().filter_map(|marker| match marker {
            Marker::PurgedBelow(offset) => Some(*offset),
            _ => None,
        });
        Self { end: ends.max().unwrap_or(0), sole_source: None }
    }

    pub(super) fn end(&self) -> i64 {
        self.end
    }

    pub(super) fn raise(&mut self, end: i64, dir: &Path) {
        self.store(self.end.max(end), dir);
    }

    /// Forgets the offsets from `log_end` on, because the log has no batches there.
    pub(super) fn cut(&mut self, log_end: i64, dir: &Path) {
        self.store(self.end.min(log_end), dir);
    }

    /// Notes a leader's answer to a follower that has the offsets `own`. Returns those at which the follower misses deletions.
    pub(super) fn on_fetched(
        &mut self,
        leader: BrokerId,
        purged_end: Option<i64>,
        own: Range<i64>,
        dir: &Path,
    ) -> Option<Range<i64>> {
        let source = purged_end.map(|purged_end| Source { leader, purged_end });
        let is_sole_source = own.is_empty() || self.sole_source == source;
        self.sole_source = if is_sole_source { source } else { None };

        let purged_end = purged_end?;
        self.raise(purged_end, dir);
        (!is_sole_source && own.end < purged_end).then_some(own.end..purged_end)
    }

    fn store(&mut self, end: i64, dir: &Path) {
        let former = std::mem::replace(&mut self.end, end);
        if former == end {
            return;
        }

        // The rule does not depend on the marker, so a full disk must not stop a compaction for it.
        let marker = |offset| (offset > 0).then_some(Marker::PurgedBelow(offset));
        if let Err(error) = markers::replace(dir, marker(former), marker(end)) {
            tracing::debug!("{error}");
        }
    }
}
