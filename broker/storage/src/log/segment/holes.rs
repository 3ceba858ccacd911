//! The holes of a segment, the intact parts between them, and the operations that only their repair needs.

use std::io;
use std::ops::Range;
use std::path::Path;

use super::{BatchPosition, DamageEvent, Segment, SegmentDamage};
use crate::log::files::file::{self, Disk, END_NOTE};
use crate::log::files::markers::{self, Marker};
use crate::log::files::missing::DamagedRange;

static NO_DAMAGE: SegmentDamage = SegmentDamage::NONE;

/// The batches of a segment between two holes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::log) struct IntactPart {
    pub(in crate::log) offsets: Range<i64>,
    pub(in crate::log) bytes: Range<u64>,
}

impl Segment {
    pub(in crate::log) fn damage(&self) -> &SegmentDamage {
        self.damage.as_deref().unwrap_or(&NO_DAMAGE)
    }

    /// Changes what is known about the segment's damage. A segment without any needs no memory for that.
    pub(in crate::log) fn note(&mut self, event: DamageEvent) {
        self.damage.get_or_insert_with(|| Box::new(SegmentDamage::NONE)).apply(event);
        self.damage.take_if(|damage| **damage == SegmentDamage::NONE);
    }

    pub(in crate::log) fn damaged_ranges_mut(&mut self) -> impl Iterator<Item = &mut DamagedRange> {
        self.damage.iter_mut().flat_map(|damage| damage.ranges_mut())
    }

    /// Creates or removes the segment's marker. Without it, the next read or scrub finds the damage again.
    pub(in crate::log) fn update_marker(&mut self) {
        let damage = self.damage();
        if damage.needs_repair() && !damage.is_marked() {
            match markers::replace(self.dir(), None, Some(Marker::DamagedSegment(self.base_offset)))
            {
                Ok(()) => self.note(DamageEvent::MarkerStored),
                Err(error) => tracing::debug!("{error}"),
            }
        } else if damage.is_marked() && !damage.needs_repair() {
            self.remove_marker();
            self.note(DamageEvent::MarkerRemoved);
        }
    }

    pub(in crate::log) fn remove_marker(&self) {
        markers::discard(self.dir(), Marker::DamagedSegment(self.base_offset));
    }

    /// Ends the gap after this segment at `base`, where a repair has put a segment. The rest may lie below the log's start.
    pub(in crate::log) fn shorten_gap(&mut self, base: i64, log_start: i64) {
        let mut holes = self.damage().holes().to_vec();
        if let Some(gap) = holes.last_mut().filter(|last| last.bytes.is_empty()) {
            gap.range.offsets.end = base;
            if base <= gap.range.offsets.start.max(log_start) {
                holes.pop();
            }
        }

        self.note(DamageEvent::HolesFound(holes));
        self.update_marker();
    }

    /// Forgets what is known about the batches that a truncation at this offset has removed.
    pub(super) fn forget_damage_from(&mut self, offset: i64) {
        self.checked = Vec::new();
        // The file may have no such attribute.
        let _ = file::remove_attribute(self.log.path(), END_NOTE);

        let mut holes = self.damage().holes().to_vec();
        holes.retain(|hole| hole.range.offsets.end <= offset && hole.bytes.end <= self.size());
        self.note(DamageEvent::HolesFound(holes));
    }

    /// Returns the part before the hole with this number, or after the last hole. The segment reaches up to `end_offset`.
    pub(in crate::log) fn part_before_hole(&self, number: usize, end_offset: i64) -> IntactPart {
        let holes = self.damage().holes();
        let mut part = IntactPart { offsets: self.base_offset..end_offset, bytes: 0..self.size() };
        if let Some(previous) = holes[..number].last() {
            part.offsets.start = previous.range.offsets.end;
            part.bytes.start = previous.bytes.end;
        }
        if let Some(next) = holes.get(number) {
            part.offsets.end = next.range.offsets.start;
            part.bytes.end = next.bytes.start;
        }
        part
    }

    /// Returns the part that has an offset, or that precedes its hole.
    pub(in crate::log) fn intact_part(&self, offset: i64, end_offset: i64) -> IntactPart {
        let passed = self.damage().holes().partition_point(|hole| hole.range.offsets.end <= offset);
        self.part_before_hole(passed, end_offset)
    }

    /// Returns the hole with this offset as if it were a batch.
    pub(super) fn locate_hole(&self, offset: i64) -> Option<BatchPosition> {
        let holes = self.damage().holes();
        let hole = holes.iter().find(|hole| hole.range.offsets.contains(&offset))?;
        Some(BatchPosition {
            first_offset: hole.range.offsets.start,
            last_offset: hole.range.offsets.end - 1,
            position: hole.bytes.start,
            size: (hole.bytes.end - hole.bytes.start) as usize,
            is_empty: false,
        })
    }

    /// Returns the leader epoch of the batch that begins at this offset, if its header can be read.
    pub(in crate::log) fn epoch_of_batch(&mut self, offset: i64) -> Option<i32> {
        let (_, header) = self.locate_header(offset, Disk::Wait).ok()??;
        (header.offset == offset).then_some(header.leader_epoch)
    }

    /// Returns the position of the last index entry at or below an offset.
    pub(in crate::log) fn lookup(&mut self, offset: i64, disk: Disk) -> io::Result<u64> {
        self.offsets.lookup(offset, disk)
    }

    pub(in crate::log) fn data_path(&self) -> &Path {
        self.log.path()
    }

    pub(in crate::log) fn dir(&self) -> &Path {
        self.data_path().parent().unwrap_or(Path::new("."))
    }

    pub(in crate::log) fn written_size(&self) -> u64 {
        self.log.written_len()
    }

    pub(in crate::log) fn modified_ns(&mut self, disk: Disk) -> io::Result<i128> {
        self.log.modified_ns(disk)
    }

    /// Notes that no lawful gap follows this segment. Without the note, a gap in a compacted log counts as lawful.
    pub(in crate::log) fn write_end_note(&self) {
        // Some file systems have no extended attributes.
        let _ = file::set_attribute(self.log.path(), END_NOTE, b"1");
    }

    pub(in crate::log) fn has_end_note(&self) -> bool {
        file::attribute::<1>(self.log.path(), END_NOTE).is_some()
    }

    pub(in crate::log) fn append_zeros(&mut self, len: usize) -> io::Result<()> {
        self.log.append([&vec![0; len], &[]])
    }

    /// Removes a segment that has never been part of its log. The next start removes what stays.
    pub(in crate::log) fn discard(self) {
        if let Err(error) = self.remove() {
            tracing::warn!("{error}; it stays until the next start");
        }
    }
}
