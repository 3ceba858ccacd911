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
//! # The bound
//!
//! A broker may be away for months. So each replica gives up the hold when its deletions cost too much ([`HoldCost`]), and
//! then purges as Apache's broker does.
//!
//! # Logs that the rule cannot protect
//!
//! A hold may be given up, an older copy has lost what it once had, and nothing is held for a log that is not assigned. So each log
//! records the end of its purged deletions. A follower that fetches below that offset has missed some (`damage/missed.rs`), unless
//! all its records stem from the same leader's log.

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::ids::BrokerId;

use crate::log::files::file;
use crate::log::files::markers::{self, Marker};

/// The extended attribute of a log's folder with the size of its deletions.
const KEPT_NOTE: &str = "user.kept";

/// A log holds this many bytes of deletions even on a nearly full disk, where a copy would find no room.
pub(in crate::log) const ALWAYS_HELD_BYTES: u64 = 64 << 10;

/// Deletions of up to this size are held even if the rest of their log is smaller.
const SMALL_HOLD_BYTES: u64 = 4 << 20;

/// A log doubles between two compactions, and its deletions are counted one compaction late. So a hold ends at this part of a limit.
const PART_OF_LIMIT: u64 = 8;

/// The sizes that decide whether a log continues to hold its deletions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HoldCost {
    pub(crate) deletion_bytes: u64,
    /// The size of the compacted segments, with those deletions.
    pub(crate) clean_bytes: u64,
    /// The size beyond which retention deletes live keys.
    pub(crate) retention_bytes: Option<u64>,
    pub(crate) deletion_bytes_of_all_logs: u64,
    /// The room that the disk has until it counts as full.
    pub(crate) spare_bytes: u64,
}

impl HoldCost {
    /// Returns the reason to give up the hold, if there is one.
    pub(crate) fn find_excess(&self) -> Option<&'static str> {
        let held = self.deletion_bytes;
        let rest = self.clean_bytes.saturating_sub(held);
        let is_near = |limit: u64| held > limit.saturating_sub(2 * rest) / PART_OF_LIMIT;
        let outgrows_log = held > SMALL_HOLD_BYTES.max(rest);
        let threatens_disk = self.deletion_bytes_of_all_logs > self.spare_bytes / PART_OF_LIMIT;
        let threatens_keys = self.retention_bytes.is_some_and(is_near);

        if held <= ALWAYS_HELD_BYTES {
            None
        } else if outgrows_log {
            Some("they are larger than the rest of the log")
        } else if threatens_keys {
            Some("they bring the log near retention.bytes")
        } else if threatens_disk {
            Some("the disk needs their room")
        } else {
            None
        }
    }
}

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
pub(in crate::log) struct Purged {
    /// The log has every deletion from this offset on that no later record supersedes.
    end: i64,
    /// Set while a new replica has all its records from one leader's log.
    sole_source: Option<Source>,
    /// The size of the deletions that the last compaction has kept.
    pub(in crate::log) kept_bytes: u64,
}

impl Purged {
    pub(in crate::log) fn new(markers: &[Marker], dir: &Path) -> Self {
        let ends = markers.iter().filter_map(|marker| match marker {
            Marker::PurgedBelow(offset) => Some(*offset),
            _ => None,
        });
        let kept_bytes = file::attribute(dir, KEPT_NOTE).map_or(0, u64::from_be_bytes);
        Self { end: ends.max().unwrap_or(0), sole_source: None, kept_bytes }
    }

    /// Notes the size for the next start too, because a broker that is off at night may compact only once in each run.
    pub(in crate::log) fn note_kept(&mut self, bytes: u64, dir: &Path) {
        if std::mem::replace(&mut self.kept_bytes, bytes) != bytes {
            let _ = file::set_attribute(dir, KEPT_NOTE, &bytes.to_be_bytes());
        }
    }

    pub(in crate::log) fn end(&self) -> i64 {
        self.end
    }

    pub(in crate::log) fn raise(&mut self, end: i64, dir: &Path) {
        self.store(self.end.max(end), dir);
    }

    /// Raises the end on stable storage. Only that shows an absent replica that it has missed these deletions.
    pub(in crate::log) fn raise_durably(&mut self, end: i64, dir: &Path) -> io::Result<()> {
        let end = self.end.max(end);
        markers::replace(dir, Some(Marker::PurgedBelow(self.end)), Some(Marker::PurgedBelow(end)))?;
        self.end = end;
        file::sync_dir(dir)
    }

    /// Forgets the offsets from `log_end` on, because the log has no batches there.
    pub(in crate::log) fn cut(&mut self, log_end: i64, dir: &Path) {
        self.store(self.end.min(log_end), dir);
    }

    /// Notes a leader's answer to a follower that has the offsets `own`. Returns those at which the follower misses deletions.
    pub(in crate::log) fn on_fetched(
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hold_ends_when_its_deletions_cost_too_much() {
        const MB: u64 = 1 << 20;
        for (held, rest, retention_bytes, of_all_logs, is_given_up) in [
            (1000, 0, Some(2000), 900 * MB, false),
            (3 * MB, 0, None, 3 * MB, false),
            (5 * MB, 0, None, 5 * MB, true),
            (5 * MB, 6 * MB, None, 5 * MB, false),
            (MB, 0, Some(100 * MB), MB, false),
            (MB, 0, Some(3 * MB), MB, true),
            (MB, 48 * MB, Some(100 * MB), MB, true),
            (MB, 0, None, 200 * MB, true),
        ] {
            let cost = HoldCost {
                deletion_bytes: held,
                clean_bytes: held + rest,
                retention_bytes,
                deletion_bytes_of_all_logs: of_all_logs,
                spare_bytes: 1000 * MB,
            };
            assert_eq!(cost.find_excess().is_some(), is_given_up, "{cost:?}");
        }
    }
}
