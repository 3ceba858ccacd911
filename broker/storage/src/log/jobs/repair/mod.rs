//! The parts of a log that are damaged or missing, and their repair.
//!
//! **A log either has every record between its start and its end, or it knows which it is missing.** It never serves a batch
//! that is not intact, and never lets a reader pass missing offsets in silence.
//!
//! 1. A start, a read or a compaction meets a flaw, and marks the segment as *suspect*. That is cheap, and stops no other read.
//! 2. Another thread inspects the whole segment (`inspection.rs`). The scrubber does the same for segments without a suspicion.
//! 3. The log records the findings as *holes*. A read in a hole fails, and a read after it begins where it ends (`log/partition_log/checked_read.rs`).
//! 4. A repair fetches from the other replicas, on another thread. It copies a compacted log again (`copy/`). The replicas of any
//!    other log have identical bytes, so it splices their batches into the holes (`splice.rs`).
//! 5. The log swaps the new segments in as it does after a compaction, and sets the damaged files aside (`install.rs`).
//! 6. Wrong indexes, and state that damage has misled (`log/state/damage/stale.rs`), are derived from the batches again (`derivation.rs`).
//!
//! An older copy of a compacted log may have missed deletions (`log/state/damage/missed.rs`), and is copied again too.
//!
//! Holes are not stored, because the files themselves show them. An empty file names each segment that has some, so that the
//! next start inspects it again.
//!
//! # Decisions
//!
//! - A follower passes a hole that its leader cannot repair now, and records it as its own. So old damage never keeps it out of
//!   the ISR.
//! - A leader that cannot serve an offset asks the ISR for it, and hands over to a replica that can. That does not depend on the
//!   repair.
//! - An accepted loss becomes empty batches. The files then have no gap, and Java's followers can copy them.
//! - Rejected: patching the damaged file in place. A crash would leave it half written, and the bad sector would stay in use.

mod copy;
mod derivation;
mod indexes;
pub(in crate::log) mod inspection;
mod install;
mod pieces;
mod rebuild;
mod search;
mod splice;
mod writer;

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::ids::BrokerId;
use bytes::Bytes;
use proto_runtime::process::disk_space::Volume;

use crate::log::files::error::LogError;
use crate::log::files::missing::{DamagedRange, describe_offsets};
use crate::log::partition_log::Log;
use crate::log::partition_log::append::valid_batch_prefix;
use crate::log::segment::SegmentDamage;
use crate::log::state::exclusion::JobKind;
use copy::result::Copied;
use copy::{LogCopy, PendingCopy};
use derivation::{Derivation, Derived};
use install::{Replacement, finish_replacement, without};
use splice::{Splice, is_settled};

/// The shard replays an active segment of up to this size itself. It closes a larger one, which another thread then reads.
const MAX_REPLAYED_BYTES: u64 = 1 << 20;

/// Committed batches of another replica, of which none is verified yet.
#[derive(Debug, Clone)]
pub struct PeerRecords {
    pub bytes: Bytes,
    pub high_watermark: i64,
    /// The replica may have missed deletions at these offsets.
    pub missed: Option<Range<i64>>,
}

/// The answer of another replica to a fetch.
#[derive(Debug, Clone)]
pub enum PeerAnswer {
    Records(PeerRecords),
    /// The replica has no record from the requested offset up to this one.
    Lacks {
        until: i64,
    },
    /// The replica's batch at the requested offset is damaged, and the extent of that damage is not known.
    Damaged,
    /// The replica knows of no committed record from the requested offset on.
    Uncommitted,
    /// The replica cannot be reached, or cannot tell yet.
    Unavailable,
}

impl PeerAnswer {
    /// Returns whether the replica would serve a consumer at the requested offset.
    pub fn can_serve(&self) -> bool {
        let Self::Records(records) = self else { return false };
        records.missed.is_none()
            && valid_batch_prefix(&records.bytes).is_ok_and(|intact| !intact.is_empty())
    }
}

/// The effect of a repair on its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairOutcome {
    /// The log has records or indexes again that were damaged.
    Healed,
    /// The log has changed in another way, so the next repair may begin at once.
    Changed,
    /// Nothing can be done for now. Further damage lies at this offset or above.
    Stalled { next_offset: i64 },
}

impl RepairOutcome {
    /// The outcome of a stalled repair that concerns the whole log.
    const LOG_STALLED: Self = Self::Stalled { next_offset: i64::MAX };
}

enum Remedy {
    Splice(Box<Splice>),
    Copy(Box<LogCopy>),
    Derivation(Box<Derivation>),
}

pub struct Repair(Remedy);

#[derive(Debug)]
enum Finished {
    Splice(Replacement),
    Copy(Box<Copied>),
    Derivation(Box<Derived>),
}

/// The result of a repair, for the log's owner.
#[derive(Debug)]
pub struct Repaired(Finished);

/// The space that a repair may use.
#[derive(Debug, Clone, Copy)]
pub enum Room {
    /// All that is free above this value of `log.dir.min.free.bytes`.
    AboveMinimum(Option<u64>),
    /// The spare bytes of a simulated disk.
    Simulated(u64),
}

impl Room {
    /// Returns the bytes that a repair may write into the folder of a log now.
    fn measure(self, dir: &Path) -> io::Result<u64> {
        let configured = match self {
            Self::AboveMinimum(configured) => configured,
            Self::Simulated(bytes) => return Ok(bytes),
        };

        // Some file systems report no size.
        let volume = Volume::read(dir)?;
        if volume.total_bytes == 0 {
            return Ok(u64::MAX);
        }
        Ok(volume.free_bytes.saturating_sub(volume.min_free_bytes(configured)))
    }
}

impl Repair {
    /// Estimates the bytes of the log that the repair reads.
    pub fn bytes(&self) -> u64 {
        match &self.0 {
            Remedy::Splice(splice) => splice.bytes(),
            Remedy::Copy(copy) => copy.bytes(),
            Remedy::Derivation(derivation) => derivation.bytes(),
        }
    }

    /// Returns whether the repair compares or copies a compacted log.
    pub fn is_copy(&self) -> bool {
        matches!(self.0, Remedy::Copy(_))
    }

    /// Returns the replica to fetch from next, and the offsets that are wanted. `None`: the repair can be finished.
    pub fn question(&self) -> Option<(BrokerId, Range<i64>)> {
        match &self.0 {
            Remedy::Splice(splice) => splice.question(),
            Remedy::Copy(copy) => copy.question(),
            Remedy::Derivation(_) => None,
        }
    }

    /// Takes the answer to the current question. It blocks while it reads and writes.
    pub fn on_answer(&mut self, answer: PeerAnswer) {
        match &mut self.0 {
            Remedy::Splice(splice) => splice.on_answer(answer),
            Remedy::Copy(copy) => copy.on_answer(answer),
            Remedy::Derivation(_) => {}
        }
    }

    /// Completes and syncs the new files. It blocks.
    pub fn finish(self) -> Repaired {
        Repaired(match self.0 {
            Remedy::Splice(splice) => Finished::Splice(splice.finish()),
            Remedy::Copy(copy) => Finished::Copy(Box::new(copy.finish())),
            Remedy::Derivation(derivation) => Finished::Derivation(Box::new(derivation.run())),
        })
    }
}

impl Repaired {
    fn replacement(&self) -> Option<&Replacement> {
        match &self.0 {
            Finished::Splice(replacement) => Some(replacement),
            Finished::Copy(copied) => copied.replacement(),
            Finished::Derivation(_) => None,
        }
    }

    /// Names the offsets or the files that this repair heals.
    pub(crate) fn describe_offsets(&self) -> String {
        match &self.0 {
            Finished::Derivation(derived) => {
                format!("the indexes for the {}", describe_offsets(&derived.offsets()))
            }
            _ => self.replacement().map(Replacement::describe_offsets).unwrap_or_default(),
        }
    }
}

/// Returns the repair of the first damage that reaches `offset` or lies above it. `peers` are the other replicas.
pub fn plan_repair(
    log: &mut Log,
    offset: i64,
    peers: &[BrokerId],
    room: Room,
    now_ms: i64,
) -> Result<Option<Repair>, LogError> {
    log.check_usable()?;
    if offset == i64::MAX {
        return Ok(None);
    }

    if PendingCopy::saved_in(log).is_some_and(|pending| !pending.can_continue(log, peers)) {
        log.save_copy(None);
    }
    if let Some(derivation) = plan_derivation(log, offset, now_ms)? {
        return Ok(Some(Repair(Remedy::Derivation(Box::new(derivation)))));
    }

    // Compacted replicas differ by right, so a part of one does not fit into another.
    let is_compacted = log.state().may_be_compacted(log.first_offset())
        || log.state().segments.iter().any(|segment| segment.damage().shows_compaction());
    if let Some(splice) = plan_splice(log, offset, (!is_compacted).then_some(peers), room, now_ms)?
    {
        return Ok(Some(Repair(Remedy::Splice(Box::new(splice)))));
    }

    let has_holes = is_compacted && !log.damage_report().ranges.is_empty();
    let has_passed_missed =
        log.state().damage.missed.offsets().is_some_and(|missed| missed.end <= log.log_end());
    let is_due = has_holes || has_passed_missed || log.state().damage.are_gaps_due;
    if !is_due || !log.state().allows(JobKind::Copy) {
        return Ok(None);
    }

    let copy = LogCopy::new(log, peers, room, now_ms);
    if copy.has_found_room(log) {
        log.note_copy_resumed();
    }
    Ok(Some(Repair(Remedy::Copy(Box::new(copy)))))
}

fn plan_derivation(
    log: &mut Log,
    offset: i64,
    now_ms: i64,
) -> Result<Option<Derivation>, LogError> {
    if let Some(index) = close_first_due(log, offset, now_ms, |damage| damage.needs_indexes())? {
        return Ok(Some(Derivation::of_indexes(log, index)));
    }

    if !log.state().allows(JobKind::Replay) || log.is_disk_full() {
        return Ok(None);
    }
    if let Some(unread) = log.state().damage.unread.offsets() {
        if log.active_bytes() > MAX_REPLAYED_BYTES {
            log.roll_for_limit(now_ms)?;
        }
        return Ok(Some(Derivation::of_producers(log, unread)));
    }

    // An empty segment cannot be closed, and has no marker.
    if log.active_bytes() == 0 && log.state().segments.active().damage().needs_aborts() {
        log.store_aborted(log.state().segments.active_index(), &[])?;
    }
    let index = close_first_due(log, offset, now_ms, |damage| damage.needs_aborts())?;
    Ok(index.map(|index| Derivation::of_aborts(log, index)))
}

/// Without `peers`, it plans only what needs no other replica.
fn plan_splice(
    log: &mut Log,
    offset: i64,
    peers: Option<&[BrokerId]>,
    room: Room,
    now_ms: i64,
) -> Result<Option<Splice>, LogError> {
    let first_offset = log.first_offset();
    let can_end = |hole: &DamagedRange| peers.is_some() || is_settled(hole, first_offset);
    if let Some(lost) =
        log.state().start.lost().filter(|lost| lost.offsets.end > offset && can_end(lost))
    {
        let gaps = vec![lost.clone()];
        return Ok(Some(Splice::new(log, gaps, 0..0, peers, room, now_ms)?));
    }

    let is_due = |damage: &SegmentDamage| {
        damage.needs_rewrite() || damage.holes().iter().any(|hole| can_end(&hole.range))
    };
    let index = close_first_due(log, offset, now_ms, is_due)?;
    Ok(index.map(|index| Splice::of_segment(log, index, peers, room, now_ms)).transpose()?)
}

/// Returns the index of the first inspected segment from `offset` on that is due. Only a closed one can be repaired.
fn close_first_due(
    log: &mut Log,
    offset: i64,
    now_ms: i64,
    is_due: impl Fn(&SegmentDamage) -> bool,
) -> Result<Option<usize>, LogError> {
    let found = (0..log.state().segments.len()).find(|index| {
        let damage = log.state().segments[*index].damage();
        is_due(damage) && !damage.is_suspect() && log.state().end_of_segment(*index) > offset
    });
    if found == Some(log.state().segments.active_index()) {
        log.roll_for_limit(now_ms)?;
    }
    Ok(found.filter(|index| index + 1 < log.state().segments.len()))
}

/// Ends a repair. One whose part of the log has changed meanwhile is dropped.
pub(crate) fn finish_repair(
    log: &mut Log,
    repaired: Repaired,
    now_ms: i64,
) -> Result<RepairOutcome, LogError> {
    log.check_usable()?;
    match repaired.0 {
        Finished::Splice(replacement) => finish_replacement(log, replacement, now_ms),
        Finished::Copy(copied) => copied.apply_to(log, now_ms),
        Finished::Derivation(derived) => derived.apply_to(log, now_ms),
    }
}

/// Returns whether a repair only fills offsets that this log never had, because its leader was missing them.
pub(crate) fn fills_inherited_gap(log: &Log, repaired: &Repaired) -> bool {
    let (Some(gaps), Some(replacement)) =
        (&log.state().damage.inherited_gaps, repaired.replacement())
    else {
        return false;
    };
    let damaged = &replacement.target.damaged;
    !damaged.is_empty() && without(damaged, std::slice::from_ref(gaps)).is_empty()
}
