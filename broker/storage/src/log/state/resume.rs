//! Resume points, from which the recovery of a segment continues.
//!
//! # The problem
//!
//! Apache's recovery reads the segment with the recovery point from its start, because it derives the indexes and the producers
//! again. An active segment can have a gigabyte, so the start after a power cut takes longer with each day.
//!
//! # Design
//!
//! A resume point is a producer snapshot at the log's end. The log syncs it with all records, indexes and leader epochs below it.
//! Only then does it note the sizes of the segment's files on the snapshot. Recovery cuts the indexes back to these sizes, loads
//! the snapshot, and checks the later batches. `shard/disk/resume_points.rs` chooses the logs that get one.
//!
//! - The note proves the sync, so it also raises an outdated recovery point, and needs no checkpoint.
//! - A truncation removes the snapshots above it, with their notes. Apache's broker does so too, except for formats before v2.
//! - The note has a fingerprint of the files. If they differ, or the note is lost, recovery reads the whole segment.
//! - Synced batches are not checked at the start, like those of closed segments. A read or the scrub finds their damage.
//!
//! Rejected: rolling more often. That would change what retention and compaction delete, and multiply the files.

use std::io;
use std::path::Path;
use std::sync::Weak;

use super::producer::{snapshot_offsets, snapshot_path};
use crate::log::files::file;
use crate::log::files::markers::Marker;
use crate::log::segment::names::segment_bases;
use crate::log::segment::{Prefix, Segment};

#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct ResumePoint {
    pub(in crate::log) offset: i64,
    /// The base offset of the segment that has the batch before `offset`.
    pub(in crate::log) base: i64,
    pub(in crate::log) prefix: Prefix,
}

impl ResumePoint {
    /// Returns the newest resume point among the files `names`, unless a later segment has the recovery point.
    pub(in crate::log) fn find(dir: &Path, names: &[String], recovery_point: i64) -> Option<Self> {
        // Damage may have misled the snapshot.
        let is_damage = |marker: &Marker| {
            matches!(marker, Marker::DamagedSegment(_) | Marker::Unread(_) | Marker::Unindexed(_))
        };
        if Marker::find_all(names).iter().any(is_damage) {
            return None;
        }

        let bases = segment_bases(names);
        let first_base = bases.range(..=recovery_point).next_back().copied().unwrap_or(0);
        snapshot_offsets(names).range(first_base + 1..).rev().find_map(|&offset| {
            let prefix = Prefix::load(&snapshot_path(dir, offset))?;
            let base = *bases.range(..offset).next_back()?;
            let is_valid = Segment::to_read(dir, base).ok()?.begins_with(prefix);
            is_valid.then_some(Self { offset, base, prefix })
        })
    }
}

/// Returns the bytes that the recovery of the log in `dir` is going to check.
pub(crate) fn bytes_to_check(dir: &Path, recovery_point: i64) -> io::Result<u64> {
    let Some(point) = ResumePoint::find(dir, &file::list(dir, false)?, recovery_point) else {
        return file::size_of_logs(dir, recovery_point);
    };
    Ok(file::size_of_logs(dir, point.base)?.saturating_sub(point.prefix.data_bytes()))
}

/// A resume point whose flush is running.
#[derive(Debug)]
pub(in crate::log) struct PendingPoint {
    pub(in crate::log) prefix: Prefix,
    /// The part of [`Resume::later_bytes`] that lies below it.
    pub(in crate::log) covered_bytes: u64,
}

#[derive(Debug, Default)]
pub(in crate::log) struct Resume {
    /// The offset of the newest resume point.
    pub(in crate::log) offset: Option<i64>,
    /// The bytes that were appended after it. Truncations and deletions do not lower them.
    pub(in crate::log) later_bytes: u64,
    /// The ticket of the flush owns it, so a dropped flush leaves nothing pending.
    pub(in crate::log) pending: Weak<PendingPoint>,
}
