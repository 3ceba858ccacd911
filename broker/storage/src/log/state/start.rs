//! The offsets at which a log starts. Pure.
//!
//! They are in this order: the shared start, the first offset, the own start. The limit of a disk has deleted the records
//! between the first two, and the records between the last two are lost.

use std::ops::Range;

use broker_common::log_files::Flaw;

use crate::log::files::markers::Marker;
use crate::log::files::missing::{DamagedRange, RepairState};

#[derive(Debug, Clone, Default)]
pub(in crate::log) struct LogStart {
    /// The first offset that the segments serve.
    own: i64,
    /// The offsets before the first segment, if its predecessors were lost.
    lost: Option<DamagedRange>,
    /// The offset of [`Marker::SharedStart`].
    stored_shared: Option<i64>,
    /// The log has begun at its leader's start, and has not had an answer since.
    is_shared_provisional: bool,
    /// The offset of [`Marker::LogStart`].
    recorded: Option<i64>,
    /// Users have asked to delete the records below this offset. A restart forgets it, which only sets more aside.
    requested: i64,
}

impl LogStart {
    /// `checkpointed` is from `log-start-offset-checkpoint`.
    pub(in crate::log) fn new(checkpointed: i64, markers: &[Marker]) -> Self {
        let mut start = Self { own: checkpointed, ..Self::default() };
        for marker in markers {
            match *marker {
                Marker::LogStart(offset) => start.recorded = start.recorded.max(Some(offset)),
                Marker::SharedStart(offset) => {
                    start.stored_shared = Some(start.stored_shared.unwrap_or(offset).min(offset));
                }
                _ => {}
            }
        }
        start
    }

    pub(in crate::log) fn own(&self) -> i64 {
        self.own
    }

    /// Returns the first offset that the log has, or is missing.
    pub(in crate::log) fn first(&self) -> i64 {
        self.lost.as_ref().map_or(self.own, |lost| lost.offsets.start)
    }

    /// Returns the offset below which all replicas have to delete their records.
    pub(in crate::log) fn shared(&self) -> i64 {
        self.stored_shared.unwrap_or(i64::MAX).min(self.first())
    }

    pub(in crate::log) fn stored_shared(&self) -> Option<i64> {
        self.stored_shared
    }

    pub(in crate::log) fn recorded(&self) -> Option<i64> {
        self.recorded
    }

    pub(in crate::log) fn requested(&self) -> i64 {
        self.requested
    }

    pub(in crate::log) fn lost(&self) -> Option<&DamagedRange> {
        self.lost.as_ref()
    }

    /// Returns the lost offsets, for a change of their repair's state.
    pub(super) fn lost_mut(&mut self) -> Option<&mut DamagedRange> {
        self.lost.as_mut()
    }

    pub(in crate::log) fn is_in_order(&self) -> bool {
        self.lost().is_none_or(|lost| !lost.offsets.is_empty() && lost.offsets.end == self.own)
    }

    /// Compares the first segment with the recorded start, and returns the offsets that are lost before it. `first_epoch` is the
    /// offset of the first leader epoch.
    pub(in crate::log) fn find_lost(
        &mut self,
        first_base: i64,
        first_epoch: Option<i64>,
    ) -> Option<Range<i64>> {
        // A log that a limit has shortened keeps its epochs further back. A recorded 0 says that they were derived from
        // the remaining segments.
        let ignores_epochs = self.stored_shared.is_some() || self.recorded == Some(0);
        let by_epochs = if ignores_epochs { None } else { first_epoch };

        // Apache's broker moves only the epochs, and this one may have moved only the marker.
        let recorded = self.recorded.max(by_epochs)?;
        let offsets = recorded.max(self.own)..first_base;
        if offsets.is_empty() {
            return None;
        }

        let state = RepairState::Pending;
        self.lost = Some(DamagedRange { offsets: offsets.clone(), flaw: Flaw::Missing, state });
        Some(offsets)
    }

    /// Raises the own start to `offset`. Returns whether it was lower.
    pub(in crate::log) fn raise(&mut self, offset: i64) -> bool {
        let was_lower = self.own < offset;
        self.own = self.own.max(offset);
        was_lower
    }

    pub(in crate::log) fn on_truncated(&mut self, log_end: i64) {
        self.own = self.own.min(log_end);
    }

    /// Lets the log start at `offset`, without any missing record.
    pub(in crate::log) fn reset(&mut self, offset: i64) {
        self.own = offset;
        self.lost = None;
    }

    /// Forgets the lost offsets below `offset`, because all replicas delete them. Returns the first offset if it has risen.
    pub(in crate::log) fn shorten_lost(&mut self, offset: i64) -> Option<i64> {
        let lost = self.lost.as_mut().filter(|lost| lost.offsets.start < offset)?;
        lost.offsets.start = offset.min(lost.offsets.end);
        self.lost.take_if(|lost| lost.offsets.is_empty());
        Some(self.first())
    }

    /// Forgets all lost offsets, and returns them.
    pub(in crate::log) fn give_up_lost(&mut self) -> Option<Range<i64>> {
        self.lost.take().map(|lost| lost.offsets)
    }

    /// Lets the log start with its first segment, which a repair has put before the former one.
    pub(in crate::log) fn on_prefix_repaired(&mut self, base_offset: i64) {
        let Some(lost) = self.lost.as_mut() else {
            return;
        };
        self.own = base_offset.max(lost.offsets.start);
        lost.offsets.end = self.own;
        self.lost.take_if(|lost| lost.offsets.is_empty());
    }

    pub(in crate::log) fn on_requested(&mut self, offset: i64) {
        self.requested = self.requested.max(offset);
    }

    pub(super) fn on_recorded(&mut self, offset: i64) {
        self.recorded = Some(offset);
    }

    pub(in crate::log) fn on_shared_stored(&mut self, offset: Option<i64>) {
        self.stored_shared = offset;
    }

    pub(in crate::log) fn on_begun_at_leaders_start(&mut self) {
        self.is_shared_provisional = true;
    }

    /// Returns the shared start by a leader's answer. An old leader sends none, and has no limit.
    pub(in crate::log) fn on_leaders_answer(&mut self, offset: i64) -> i64 {
        let is_provisional = std::mem::take(&mut self.is_shared_provisional);
        if is_provisional && offset < 0 { self.own } else { offset }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut LogStart);

    #[test]
    fn each_change_leaves_the_starts_in_order() {
        // Each case has the shared start, the first offset and the own start after its change.
        let cases: [(&str, Change, [i64; 3]); 9] = [
            ("no change", |_| {}, [5, 10, 30]),
            ("a part is repaired", |start| start.on_prefix_repaired(20), [5, 10, 20]),
            ("all is repaired", |start| start.on_prefix_repaired(10), [5, 10, 10]),
            ("the first batch begins earlier", |start| start.on_prefix_repaired(8), [5, 10, 10]),
            ("a part is deleted", |start| _ = start.shorten_lost(15), [5, 15, 30]),
            ("all is deleted", |start| _ = start.shorten_lost(99), [5, 30, 30]),
            ("no replica has it", |start| _ = start.give_up_lost(), [5, 30, 30]),
            ("the log is emptied", |start| start.reset(2), [2, 2, 2]),
            ("the others have caught up", |start| start.on_shared_stored(None), [10, 10, 30]),
        ];
        for (case, change, expected) in cases {
            let mut start = LogStart::new(0, &[Marker::SharedStart(5), Marker::LogStart(10)]);
            assert_eq!(start.find_lost(30, Some(5)), Some(10..30));
            start.raise(30);

            change(&mut start);
            assert_eq!([start.shared(), start.first(), start.own()], expected, "{case}");
            assert!(start.is_in_order(), "{case}");
        }
    }

    #[test]
    fn highest_record_of_the_start_decides_what_is_lost() {
        for (checkpointed, marker, first_epoch, lost) in [
            (0, None, None, None),
            (0, None, Some(0), Some(0..30)),
            (0, Some(10), Some(0), Some(10..30)),
            (0, Some(10), Some(30), None),
            (20, Some(10), Some(0), Some(20..30)),
        ] {
            let mut start = LogStart::new(checkpointed, marker.map(Marker::LogStart).as_slice());
            assert_eq!(start.find_lost(30, first_epoch), lost);
        }
    }
}
