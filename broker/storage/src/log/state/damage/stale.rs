//! The offsets that damage has hidden while the log derived its state from the batches.
//!
//! The state of the producers, its snapshots and the indexes of aborted transactions each build on all earlier batches. So they
//! stay wrong after a repair or a deletion of the damage, until the log derives them again. It does so once it has no other damage.
//! Until then a marker stores the offsets, and the log bases none of these decisions on that state:
//!
//! - It takes no index of aborted transactions for a read below their end.
//! - It refuses no batch as out of order that they may explain.
//! - It is not compacted.
//!
//! # Decisions
//!
//! - A splice leaves only the index of its own segment in doubt, and keeps the producers and their snapshots. Rejected: a replay
//!   there too. After an accepted loss, the batches lack markers that the state has seen.
//! - A batch that seems out of order gets a retriable error while a repair may explain it. Rejected: accepting it, which can
//!   reorder records. Rejected: holding back the batches that fit too. That would stop every new producer, to prevent the rare
//!   duplicate of a hidden batch.

use std::io;
use std::ops::Range;
use std::path::Path;

use crate::log::files::markers::{self, Marker};
use crate::log::files::missing::{overlap, span_of};
use crate::log::state::LogState;

#[derive(Debug, Default)]
pub(in crate::log) struct StaleDerivedState {
    /// From the first unread offset to the last one.
    pub(in crate::log) offsets: Option<Range<i64>>,
    /// A crash can leave more than one marker.
    markers: Vec<Marker>,
}

impl StaleDerivedState {
    pub(in crate::log) fn new(markers: &[Marker]) -> Self {
        let mut stale = Self::default();
        for marker in markers {
            if let Marker::Unread(offsets) | Marker::Unindexed(offsets) = marker {
                stale.offsets = Some(span_of(stale.offsets, offsets));
                stale.markers.push(marker.clone());
            }
        }
        stale
    }

    pub(in crate::log) fn offsets(&self) -> Option<Range<i64>> {
        self.offsets.clone()
    }

    pub(in crate::log) fn overlaps(&self, offsets: &Range<i64>) -> bool {
        self.offsets.as_ref().is_some_and(|own| overlap(own, offsets))
    }

    fn store(&mut self, dir: &Path) -> io::Result<()> {
        let new = self.offsets().map(Marker::Unread);
        let mut former = std::mem::replace(&mut self.markers, Vec::from_iter(new.clone()));
        former.retain(|one| Some(one) != new.as_ref());

        markers::replace(dir, former.pop(), new)?;
        former.into_iter().try_for_each(|one| markers::replace(dir, Some(one), None))
    }
}

impl LogState {
    /// Returns the end of the offsets that the state of the producers has missed.
    pub(in crate::log::state) fn unread_end(&self) -> Option<i64> {
        self.damage.unread.offsets().map(|offsets| offsets.end)
    }

    /// Records that the state of the producers has missed the batches with these offsets.
    pub(in crate::log) fn note_unread(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.set_unread(Some(span_of(self.damage.unread.offsets(), &offsets)));
        }
    }

    /// Forgets the unread offsets from `end` on, because the log has no batches there.
    pub(in crate::log) fn cut_unread(&mut self, end: i64) {
        let rest = self.damage.unread.offsets().map(|offsets| offsets.start..offsets.end.min(end));
        self.set_unread(rest.filter(|rest| !rest.is_empty()));
    }

    pub(in crate::log) fn set_unread(&mut self, offsets: Option<Range<i64>>) {
        if offsets == self.damage.unread.offsets {
            return;
        }
        self.damage.unread.offsets = offsets;
        self.damage.has_new_work = true;

        if let Err(error) = self.damage.unread.store(&self.dir) {
            tracing::warn!(
                "[{}] The state of the producers may be wrong after a restart: {error}",
                self.name
            );
        }
    }
}
