//! Finds the offset at which a follower's log parts from its leader's, by the records themselves. Pure. Java has no such search.
//!
//! An older ZooKeeper gives out leader epochs a second time. Two logs may then have different records with the same offset and
//! epoch, and the comparison of epochs does not see that. The repair of such a ZooKeeper makes the epoch jump. A follower whose
//! log ends before the jump therefore fetches its last batch again. If the leader has another one, it bisects its log.
//! A follower whose log has had another topic id does the same (`strays.rs`).

use std::ops::Range;

use broker_common::ids::LeaderEpoch;
use broker_storage::partition::follower::OwnLog;
use proto::kafka::extensions::MIN_EPOCH_JUMP;
use proto::records::BatchHeader;

/// The next step of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchStep {
    /// Fetch the batch with this offset. It is below the log's end, so the leader does not add the follower to the ISR.
    Compare(i64),
    /// Set the records from this offset on aside.
    Cut(i64),
    /// Set all records aside, and continue at this offset. The leader has deleted those below it.
    BeginAt(i64),
    /// The leader has the log's records.
    Finish,
}

/// The result of a comparison of both logs at one offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Same,
    Different,
    /// No batch can be compared before this later offset.
    MissingUntil(i64),
}

impl Comparison {
    /// One of the logs has no further batch.
    pub(super) const NO_BATCH: Self = Self::MissingUntil(i64::MAX);
}

#[derive(Debug)]
pub(super) struct ForkSearch {
    log: OwnLog,
    /// The records below this offset are the leader's too, or the leader has deleted them.
    low: i64,
    /// The records from this offset on are not the leader's, or cannot be compared.
    high: i64,
    /// Offsets that cannot be compared. The batch after them decides for them.
    hole: Option<Range<i64>>,
    has_other_record: bool,
    /// The leader has deleted the record below `low`, so the logs may part earlier.
    is_low_deleted: bool,
}

impl ForkSearch {
    /// Begins a search if the log ends before a jump of the leader epoch.
    pub(super) fn begin(log: OwnLog, role: LeaderEpoch) -> Option<Self> {
        let has_jumped = role.get().saturating_sub(log.last_epoch?.get()) >= MIN_EPOCH_JUMP;
        if has_jumped { Self::of_log(log) } else { None }
    }

    /// Begins a search unless the log is empty.
    pub(super) fn of_log(log: OwnLog) -> Option<Self> {
        let search = Self {
            log,
            low: log.start,
            high: log.end,
            hole: None,
            has_other_record: false,
            is_low_deleted: false,
        };
        (log.start < log.end).then_some(search)
    }

    pub(super) fn next_step(&self) -> SearchStep {
        if let Some(hole) = &self.hole {
            return SearchStep::Compare(hole.end);
        }

        // The last batch is compared first. If it matches, no bisection is needed.
        let has_unmatched_tail = self.high < self.log.end;
        if self.low < self.high {
            let offset = if has_unmatched_tail {
                self.low + (self.high - self.low) / 2
            } else {
                self.high - 1
            };
            return SearchStep::Compare(offset);
        }

        // Each replica compacts for itself, so a missing batch alone proves nothing.
        if has_unmatched_tail && !self.has_other_record {
            return SearchStep::Finish;
        }

        // The follower would take the leader's start, and so delete records that the leader may never have had.
        if self.is_low_deleted {
            return SearchStep::BeginAt(self.low);
        }

        if has_unmatched_tail { SearchStep::Cut(self.high) } else { SearchStep::Finish }
    }

    /// Narrows the search by the result of the comparison at `offset`.
    pub(super) fn on_compared(&mut self, offset: i64, comparison: Comparison) {
        debug_assert!((self.low..self.high).contains(&offset), "{offset} in {self:?}");
        let first = self.hole.take().map_or(offset, |hole| hole.start);
        match comparison {
            Comparison::Same => {
                self.low = offset + 1;
                self.is_low_deleted = false;
            }
            Comparison::Different => {
                self.high = first;
                self.has_other_record = true;
            }
            Comparison::MissingUntil(next) if next < self.high => self.hole = Some(first..next),
            Comparison::MissingUntil(_) => self.high = first,
        }
    }

    /// The leader's log starts after this offset.
    pub(super) fn on_deleted(&mut self, offset: i64) {
        self.low = offset + 1;
        self.is_low_deleted = true;
        self.hole = None;
    }
}

/// Compares the first batches of two reads at `offset`. Compaction may have removed that offset from a log. It may also remove
/// records from a batch or set an attribute, but it keeps a batch's offsets and its producer.
pub(super) fn compare_batches(offset: i64, own: &BatchHeader, leaders: &BatchHeader) -> Comparison {
    let next = own.offset.max(leaders.offset);
    if next > offset {
        return Comparison::MissingUntil(next);
    }

    // A batch of an older format does not show whether compaction has changed it.
    if own.magic.min(leaders.magic) < 2 && own.crc != leaders.crc {
        return Comparison::MissingUntil(offset + 1);
    }

    let origin = |batch: &BatchHeader| {
        let offsets = (batch.offset, batch.last_offset_delta);
        (offsets, batch.leader_epoch, batch.producer_id, batch.base_sequence)
    };

    // Checksums are comparable only if compaction has changed neither batch.
    let is_as_written =
        |batch: &BatchHeader| batch.count > batch.last_offset_delta && !batch.has_delete_horizon();
    let has_other_records = is_as_written(own) && is_as_written(leaders) && own.crc != leaders.crc;
    let is_same = origin(own) == origin(leaders) && !has_other_records;
    if is_same { Comparison::Same } else { Comparison::Different }
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions};

    use super::Comparison::{Different, MissingUntil, Same};
    use super::*;

    const LOG: OwnLog = OwnLog { start: 3, end: 20, last_epoch: Some(LeaderEpoch(4)) };

    #[test]
    fn only_a_jump_of_the_epoch_begins_a_search() {
        assert!(ForkSearch::begin(LOG, LeaderEpoch(60)).is_none());
        assert!(ForkSearch::begin(OwnLog { start: 20, ..LOG }, LeaderEpoch(1005)).is_none());
        let search = ForkSearch::begin(LOG, LeaderEpoch(1005)).unwrap();
        assert_eq!(search.next_step(), SearchStep::Compare(19));
    }

    #[test]
    fn search_keeps_only_records_that_the_leader_has_confirmed() {
        for (fork, leader_start) in (3..=20).flat_map(|fork| (0..25).map(move |at| (fork, at))) {
            let mut search = ForkSearch::begin(LOG, LeaderEpoch(1005)).unwrap();
            while let SearchStep::Compare(offset) = search.next_step() {
                if offset < leader_start {
                    search.on_deleted(offset)
                } else {
                    search.on_compared(offset, if offset < fork { Same } else { Different })
                }
            }
            let expected = match fork {
                _ if fork <= leader_start && leader_start > LOG.start => {
                    SearchStep::BeginAt(leader_start.min(LOG.end))
                }
                20 => SearchStep::Finish,
                _ => SearchStep::Cut(fork),
            };
            assert_eq!(search.next_step(), expected, "{fork} {leader_start}");
        }
    }

    /// Searches two logs whose offsets are the bits of a number each.
    fn search_with_holes(end: i64, logs: [u32; 2], fork: i64) -> SearchStep {
        let log = OwnLog { start: 0, end, ..LOG };
        let mut search = ForkSearch::begin(log, LeaderEpoch(1005)).unwrap();
        let mut asked = 0_u32;
        while let SearchStep::Compare(offset) = search.next_step() {
            assert_eq!(asked & (1 << offset), 0, "{offset} is compared twice");
            asked |= 1 << offset;
            let comparison = match logs.map(|log| (offset..end).find(|&at| log & (1 << at) != 0)) {
                [Some(own), Some(leaders)] if own.max(leaders) > offset => {
                    MissingUntil(own.max(leaders))
                }
                [Some(_), Some(_)] if offset < fork => Same,
                [Some(_), Some(_)] => Different,
                _ => Comparison::NO_BATCH,
            };
            search.on_compared(offset, comparison);
        }
        search.next_step()
    }

    #[test]
    fn logs_with_any_holes_are_cut_after_their_last_common_record() {
        const END: i64 = 7;
        let all_logs = || 0..1_u32 << END;
        for (own, leaders) in all_logs().flat_map(|own| all_logs().map(move |other| (own, other))) {
            let is_in_both = |at: i64| own & leaders & (1 << at) != 0;
            for fork in 0..=END {
                let confirmed = (0..fork).rfind(|at| is_in_both(*at)).map_or(0, |at| at + 1);
                let expected = if (fork..END).any(is_in_both) {
                    SearchStep::Cut(confirmed)
                } else {
                    SearchStep::Finish
                };
                let found = search_with_holes(END, [own, leaders], fork);
                assert_eq!(found, expected, "{own:b} {leaders:b} {fork}");
            }
        }
        assert_eq!(search_with_holes(20, [!0, !(0xff << 10)], 10), SearchStep::Cut(10));
    }

    #[test]
    fn compaction_is_not_taken_for_another_history() {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for value in [b"a", b"b"] {
            batch.append(0, None, Some(value), std::iter::empty());
        }
        let own = BatchHeader::parse(&batch.build().unwrap()).unwrap().unwrap();
        let crc = !own.crc;
        assert_eq!(compare_batches(1, &own, &own), Same);
        assert_eq!(compare_batches(1, &own, &BatchHeader { crc, count: 1, ..own }), Same);
        assert_eq!(compare_batches(1, &own, &BatchHeader { crc, attributes: 0x40, ..own }), Same);
        assert_eq!(
            compare_batches(1, &own, &BatchHeader { crc, offset: 2, ..own }),
            MissingUntil(2)
        );
        let old = BatchHeader { magic: 1, ..own };
        assert_eq!(compare_batches(0, &old, &old), Same);
        assert_eq!(compare_batches(0, &old, &BatchHeader { crc, ..old }), MissingUntil(1));
        assert_eq!(compare_batches(1, &own, &BatchHeader { crc, ..own }), Different);
        assert_eq!(
            compare_batches(1, &own, &BatchHeader { count: 1, producer_id: 7, ..own }),
            Different
        );
    }
}
