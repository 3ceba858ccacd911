//! Tells a compaction which records no later one supersedes. Pure.

use std::ops::Range;

use proto::records::{BatchHeader, Record};

use super::offset_map::{OffsetMap, Offsets};

/// The newest record of each key that has one in the part of the log that was mapped.
pub(super) struct NewestRecords {
    pub(super) part: Range<i64>,
    pub(super) index: NewestIndex,
}

pub(super) enum NewestIndex {
    /// older records are asked for by their keys
    Keys(OffsetMap),
    /// those of the part itself by their offsets, which is quicker
    Offsets(Offsets),
}

impl NewestIndex {
    /// Switches to lookups by offset. The keys are needed only for the records before the mapped part.
    fn forget_keys(&mut self) {
        if let Self::Keys(map) = self {
            let offsets = map.take_offsets();
            *self = Self::Offsets(offsets);
        }
    }
}

impl NewestRecords {
    /// Whether the offsets in the header of a data batch show that none of its records stays.
    pub(super) fn has_none_in(&mut self, batch: &BatchHeader) -> bool {
        // The header of an old format does not have the first offset.
        let first = batch.offset;
        let last = batch.last_offset();
        if batch.magic < 2 || !self.part.contains(&first) || !self.part.contains(&last) {
            return false;
        }

        self.index.forget_keys();
        match &mut self.index {
            NewestIndex::Keys(_) => false,
            NewestIndex::Offsets(offsets) => {
                offsets.first_from(first).is_none_or(|next| next > last)
            }
        }
    }

    /// Returns whether a record has a key that no later one supersedes, or lies after the mapped part.
    pub(super) fn is_current(&mut self, record: &Record<'_>) -> bool {
        record.offset >= self.part.end
            || record.key.is_some_and(|key| self.is_newest(key, record.offset))
    }

    fn is_newest(&mut self, key: &[u8], offset: i64) -> bool {
        let is_mapped = offset >= self.part.start;
        if is_mapped {
            self.index.forget_keys();
        }
        match &mut self.index {
            NewestIndex::Keys(map) => map.get(key).is_none(),
            NewestIndex::Offsets(offsets) => !is_mapped || offsets.contains(offset),
        }
    }
}
