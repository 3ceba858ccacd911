//! The offsets at which a replica has missed deletions, because it is an older copy, was not assigned, or is only half copied.
//!
//! It may still have the values of those tombstones, or the open transactions of those markers. That counts as damage: the
//! replica serves no consumer below these offsets until it is copied again. An absence causes this only if the others
//! have given up their hold (`deletions.rs`).

use std::io;
use std::ops::Range;
use std::path::Path;

use crate::log::files::markers::{self, Marker};
use crate::log::files::missing::{RepairState, span_of};
use crate::log::state::LogState;

#[derive(Debug, Default)]
pub(in crate::log) struct Missed {
    /// From the first missed offset to the last one.
    pub(in crate::log) offsets: Option<Range<i64>>,
    /// The obstacle at which the last copy has ended. The log is compacted meanwhile.
    pub(in crate::log) obstacle: Option<RepairState>,
    /// Whether a copy has found room since that obstacle.
    pub(in crate::log) is_resumed: bool,
}

impl Missed {
    /// The marker has only the first offset, so after a start the offsets reach up to the log's end.
    pub(in crate::log) fn new(markers: &[Marker]) -> Self {
        let starts = markers.iter().filter_map(|marker| match marker {
            Marker::MissedFrom(offset) => Some(*offset),
            _ => None,
        });
        Self { offsets: starts.min().map(|start| start..i64::MAX), ..Self::default() }
    }

    pub(in crate::log) fn offsets(&self) -> Option<Range<i64>> {
        self.offsets.clone()
    }

    /// Adds offsets, and stores that before the log changes.
    pub(in crate::log) fn add(&mut self, more: &Range<i64>, dir: &Path) -> io::Result<()> {
        let offsets = span_of(self.offsets(), more);
        let new = Some(Marker::MissedFrom(offsets.start));
        if new != self.marker() {
            markers::replace(dir, self.marker(), new)?;
        }
        self.offsets = Some(offsets);
        Ok(())
    }

    /// Forgets the offsets from `end` on, because the log has no batches there.
    pub(in crate::log) fn cut(&mut self, end: i64, dir: &Path) {
        match &mut self.offsets {
            Some(offsets) if offsets.start < end => offsets.end = offsets.end.min(end),
            _ => self.clear(dir),
        }
    }

    pub(in crate::log) fn clear(&mut self, dir: &Path) {
        if let Some(marker) = self.marker() {
            markers::discard(dir, marker);
        }
        self.offsets = None;
        self.obstacle = None;
    }

    fn marker(&self) -> Option<Marker> {
        self.offsets().map(|offsets| Marker::MissedFrom(offsets.start))
    }
}

impl LogState {
    /// Returns whether the last attempt to copy this replica has met an obstacle.
    pub(crate) fn is_copy_stalled(&self) -> bool {
        self.damage.missed.obstacle.is_some()
    }
}
