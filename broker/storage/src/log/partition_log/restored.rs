//! The part of a restored log that no leader has confirmed yet.
//!
//! A restore may add markers and commits, and may lack batches. Leader epochs do not show that, so the restore leaves a marker
//! with the first such offset. The marker stays until the comparison has ended, and a restart begins that comparison again.

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::markers::{self, Marker};

#[derive(Debug, Clone, Copy)]
pub(super) struct Unconfirmed {
    /// the offset in the marker's name
    marked: i64,
    next: i64,
}

impl Log {
    pub(in crate::log) fn find_unconfirmed(&mut self, markers: &[Marker]) {
        self.unconfirmed = markers.iter().find_map(|marker| match *marker {
            Marker::UnconfirmedFrom(marked) => Some(Unconfirmed { marked, next: marked }),
            _ => None,
        });
    }

    /// Returns the next offset to compare with a leader's log. It may lie below the start of this log.
    pub fn unconfirmed_from(&self) -> Option<i64> {
        self.unconfirmed.map(|unconfirmed| unconfirmed.next)
    }

    /// Notes that the batches below `offset` need no comparison. Removes the marker if no other batch is left.
    pub fn confirm_below(&mut self, offset: i64) -> Result<(), LogError> {
        let Some(unconfirmed) = &mut self.unconfirmed else { return Ok(()) };
        unconfirmed.next = unconfirmed.next.max(offset);
        if unconfirmed.next < self.state.log_end {
            return Ok(());
        }

        let marker = Marker::UnconfirmedFrom(unconfirmed.marked);
        markers::replace(&self.state.dir, Some(marker), None)?;
        // A later comparison would take this replica's own compaction for a loss.
        file::sync_dir(&self.state.dir)?;
        self.unconfirmed = None;
        Ok(())
    }
}
