//! The known damage of one segment, and of the offsets between it and the next one. Pure.
//!
//! A suspicion leads to an inspection, whose findings stay until they are derived again or the segment is replaced.

use std::ops::Range;

use broker_common::log_files::Flaw;

use crate::log::files::missing::DamagedRange;

/// A damaged range with its place in a segment's file. A missing file has no bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::log) struct Hole {
    pub(in crate::log) range: DamagedRange,
    pub(in crate::log) bytes: Range<u64>,
}

/// The findings of an inspection, apart from the holes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct Signs {
    /// A batch has a wrong leader epoch. The segment itself has all that its repair needs.
    pub(in crate::log) has_wrong_epoch: bool,
    /// The flaw of the offset index or of the time index.
    pub(in crate::log) wrong_index: Option<&'static str>,
    /// The last hole is one batch of this segment's file, so no segment is lost after it.
    pub(in crate::log) is_end_confirmed: bool,
    /// The batches show that the log was compacted, whatever its settings are now.
    pub(in crate::log) shows_compaction: bool,
}

impl Signs {
    pub(in crate::log) const NONE: Self = Self {
        has_wrong_epoch: false,
        wrong_index: None,
        is_end_confirmed: false,
        shows_compaction: false,
    };
}

/// The reason to derive the index of aborted transactions again, in rising order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AbortIndex {
    Usable,
    Doubted,
    Wrong,
}

#[derive(Debug, Clone)]
pub(in crate::log) enum DamageEvent {
    /// A start, a read or a compaction has met a flaw.
    Suspected,
    Inspected(Signs),
    /// The given holes replace all that were known.
    HolesFound(Vec<Hole>),
    /// Another replica has shown that the gap after the segment is not due to compaction.
    GapLost,
    IndexesDerived,
    /// The index of aborted transactions is not verified, and is needed.
    AbortsDoubted,
    AbortsFoundWrong,
    AbortsDerived,
    MarkerStored,
    MarkerRemoved,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::log) struct SegmentDamage {
    holes: Vec<Hole>,
    signs: Signs,
    aborts: AbortIndex,
    is_suspect: bool,
    is_gap_lost: bool,
    is_marked: bool,
}

impl SegmentDamage {
    pub(super) const NONE: Self = Self {
        holes: Vec::new(),
        signs: Signs::NONE,
        aborts: AbortIndex::Usable,
        is_suspect: false,
        is_gap_lost: false,
        is_marked: false,
    };

    pub(super) fn apply(&mut self, event: DamageEvent) {
        match event {
            DamageEvent::Suspected => self.is_suspect = true,
            DamageEvent::Inspected(signs) => {
                // The inspection has not seen what was appended since it began. A reader that meets a flaw there suspects it again.
                self.is_suspect = false;
                self.signs = signs;
            }
            DamageEvent::HolesFound(holes) => {
                debug_assert!(holes.is_sorted_by(|a, b| a.bytes.end <= b.bytes.start), "{holes:?}");
                debug_assert!(
                    holes.is_sorted_by(|a, b| a.range.offsets.end <= b.range.offsets.start),
                    "{holes:?}"
                );
                self.holes = holes;
            }
            DamageEvent::GapLost => self.is_gap_lost = true,
            DamageEvent::IndexesDerived => self.signs.wrong_index = None,
            DamageEvent::AbortsDoubted => self.aborts = self.aborts.max(AbortIndex::Doubted),
            DamageEvent::AbortsFoundWrong => self.aborts = AbortIndex::Wrong,
            DamageEvent::AbortsDerived => self.aborts = AbortIndex::Usable,
            DamageEvent::MarkerStored => self.is_marked = true,
            DamageEvent::MarkerRemoved => {
                debug_assert!(!self.needs_repair(), "the next start has to find {self:?}");
                self.is_marked = false;
            }
        }
    }

    /// Returns the holes in the order of their offsets.
    pub(in crate::log) fn holes(&self) -> &[Hole] {
        &self.holes
    }

    /// Returns the ranges of the holes, so that a repair can record its progress.
    pub(super) fn ranges_mut(&mut self) -> impl Iterator<Item = &mut DamagedRange> {
        self.holes.iter_mut().map(|hole| &mut hole.range)
    }

    pub(in crate::log) fn is_suspect(&self) -> bool {
        self.is_suspect
    }

    pub(in crate::log) fn is_gap_lost(&self) -> bool {
        self.is_gap_lost
    }

    /// Returns whether the folder has the marker of this segment.
    pub(in crate::log) fn is_marked(&self) -> bool {
        self.is_marked
    }

    pub(in crate::log) fn shows_compaction(&self) -> bool {
        self.signs.shows_compaction
    }

    pub(in crate::log) fn has_wrong_txn_index(&self) -> bool {
        self.aborts == AbortIndex::Wrong
    }

    pub(in crate::log) fn needs_aborts(&self) -> bool {
        self.aborts != AbortIndex::Usable
    }

    pub(in crate::log) fn needs_indexes(&self) -> bool {
        self.signs.wrong_index.is_some()
    }

    /// Returns whether the data file has to be written again, even if it has no hole.
    pub(in crate::log) fn needs_rewrite(&self) -> bool {
        self.signs.has_wrong_epoch
    }

    pub(in crate::log) fn needs_repair(&self) -> bool {
        self.needs_rewrite() || !self.holes.is_empty()
    }

    /// Returns whether the data file or the indexes that lead into it may be wrong.
    pub(in crate::log) fn is_present(&self) -> bool {
        self.is_suspect || self.needs_indexes() || self.needs_repair()
    }

    /// Returns whether a read may fail outside the holes.
    pub(in crate::log) fn may_fail_reads(&self) -> bool {
        self.is_suspect
            || self.needs_indexes()
            || self.needs_rewrite()
            || self.has_wrong_txn_index()
    }

    /// Returns whether a hole may reach over lost segments, whose indexes are lost too. The segment ends at `end_offset`.
    pub(in crate::log) fn is_unindexed(&self, hole: &DamagedRange, end_offset: i64) -> bool {
        let may_pass_end = hole.offsets.end == end_offset && !self.signs.is_end_confirmed;
        may_pass_end || hole.flaw == Flaw::Missing
    }
}

#[cfg(test)]
mod tests {
    use super::DamageEvent::*;
    use super::*;
    use crate::log::RepairState;

    fn describe(damage: &SegmentDamage) -> String {
        let facts = [
            (damage.is_suspect(), "suspect"),
            (damage.needs_repair(), "repair"),
            (damage.needs_indexes(), "indexes"),
            (damage.needs_aborts(), "aborts"),
            (damage.may_fail_reads(), "failing"),
            (damage.is_gap_lost(), "gap"),
            (damage.is_marked(), "marked"),
        ];
        Vec::from_iter(facts.iter().filter(|fact| fact.0).map(|fact| fact.1)).join(" ")
    }

    #[test]
    fn each_finding_stays_until_its_own_remedy() {
        let range =
            DamagedRange { offsets: 3..5, flaw: Flaw::NoBatch, state: RepairState::Pending };
        let hole = || HolesFound(vec![Hole { range: range.clone(), bytes: 10..90 }]);
        let wrong_index = || Inspected(Signs { wrong_index: Some("wrong"), ..Signs::NONE });
        let table = [
            (vec![Suspected], "suspect failing"),
            (vec![Suspected, Inspected(Signs::NONE)], ""),
            (vec![Suspected, Inspected(Signs::NONE), hole(), MarkerStored], "repair marked"),
            (vec![hole(), Suspected], "suspect repair failing"),
            (vec![hole(), MarkerStored, HolesFound(Vec::new()), MarkerRemoved], ""),
            (
                vec![Inspected(Signs { has_wrong_epoch: true, ..Signs::NONE }), IndexesDerived],
                "repair failing",
            ),
            (vec![wrong_index(), AbortsDerived], "indexes failing"),
            (vec![wrong_index(), IndexesDerived], ""),
            (vec![AbortsDoubted], "aborts"),
            (vec![AbortsFoundWrong, AbortsDoubted, Inspected(Signs::NONE)], "aborts failing"),
            (vec![AbortsFoundWrong, AbortsDerived], ""),
            (vec![GapLost, Suspected, Inspected(Signs::NONE)], "gap"),
        ];

        for (events, expected) in table {
            let mut damage = SegmentDamage::NONE;
            events.iter().for_each(|event| damage.apply(event.clone()));
            assert_eq!(describe(&damage), expected, "{events:?}");
            assert_eq!(damage == SegmentDamage::NONE, expected.is_empty(), "{events:?}");
        }
    }
}
