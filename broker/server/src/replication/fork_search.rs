//! Finds the offset at which a follower's log parts from its leader's, by the records themselves. Pure. Java has no such search.
//!
//! An older ZooKeeper gives out leader epochs a second time. Two logs may then have different records with the same offset and
//! epoch, and the comparison of epochs does not see that. The repair of such a ZooKeeper makes the epoch jump. A follower whose
//! log ends before the jump therefore fetches its last batch again. If the leader has another one, it bisects its log.

use broker_common::ids::LeaderEpoch;
use broker_storage::partition::follower::OwnLog;
use proto::records::BatchHeader;

/// The repair of an older ZooKeeper raises a leader epoch by at least this much above every log's.
const MIN_EPOCH_JUMP: i32 = 500;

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

#[derive(Debug)]
pub(super) struct ForkSearch {
    log: OwnLog,
    /// The records below this offset are the leader's too, or cannot be compared.
    low: i64,
    /// The record at this offset is not the leader's, or cannot be compared.
    high: i64,
    has_other_record: bool,
    /// The leader has deleted the record below `low`, so the logs may part earlier.
    is_low_deleted: bool,
}

impl ForkSearch {
    /// Begins a search if the log ends before a jump of the leader epoch.
    pub(super) fn begin(log: OwnLog, role: LeaderEpoch) -> Option<Self> {
        let has_jumped = role.get().saturating_sub(log.last_epoch?.get()) >= MIN_EPOCH_JUMP;
        let search = Self {
            log,
            low: log.start,
            high: log.end,
            has_other_record: false,
            is_low_deleted: false,
        };
        (has_jumped && log.start < log.end).then_some(search)
    }

    pub(super) fn next_step(&self) -> SearchStep {
        match (self.low < self.high, self.high < self.log.end) {
            (true, false) => SearchStep::Compare(self.high - 1),
            (true, true) => SearchStep::Compare(self.low + (self.high - self.low) / 2),
            // Each replica compacts for itself, so a missing batch alone proves nothing.
            (false, true) if !self.has_other_record => SearchStep::Finish,
            // The follower would take the leader's start, and so delete records that the leader may never have had.
            (false, _) if self.is_low_deleted => SearchStep::BeginAt(self.low),
            (false, true) => SearchStep::Cut(self.high),
            (false, false) => SearchStep::Finish,
        }
    }

    /// `is_same` is `None` if one of the logs has no batch with this offset.
    pub(super) fn on_compared(&mut self, offset: i64, is_same: Option<bool>) {
        debug_assert!((self.low..self.high).contains(&offset), "{offset} in {self:?}");
        match is_same {
            Some(true) => (self.low, self.is_low_deleted) = (offset + 1, false),
            Some(false) => (self.high, self.has_other_record) = (offset, true),
            // A small fork must not cost a whole compacted log. The search after the cut looks further down.
            None if self.has_other_record => (self.low, self.is_low_deleted) = (offset + 1, false),
            None => self.high = offset,
        }
    }

    /// The leader's log starts after this offset.
    pub(super) fn on_deleted(&mut self, offset: i64) {
        (self.low, self.is_low_deleted) = (offset + 1, true);
    }
}

/// Whether the first batches of two reads at `offset` are one batch. `None`: compaction has removed that offset from a log. It may
/// also remove records from a batch or set an attribute, but it keeps a batch's offsets and its producer.
pub(super) fn is_same_batch(offset: i64, own: &BatchHeader, leaders: &BatchHeader) -> Option<bool> {
    let has_offset = |batch: &BatchHeader| batch.magic >= 2 && batch.offset <= offset;
    let origin = |batch: &BatchHeader| {
        let offsets = (batch.offset, batch.last_offset_delta);
        (offsets, batch.leader_epoch, batch.producer_id, batch.base_sequence)
    };
    let is_as_written =
        |batch: &BatchHeader| batch.count > batch.last_offset_delta && !batch.has_delete_horizon();
    let has_other_records = is_as_written(own) && is_as_written(leaders) && own.crc != leaders.crc;
    let is_same = origin(own) == origin(leaders) && !has_other_records;
    (has_offset(own) && has_offset(leaders)).then_some(is_same)
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions};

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
                match offset < leader_start {
                    true => search.on_deleted(offset),
                    false => search.on_compared(offset, Some(offset < fork)),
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

    #[test]
    fn removed_batches_neither_hide_a_fork_nor_cause_a_cut() {
        for (fork, expected) in [(12, SearchStep::Cut(12)), (20, SearchStep::Finish)] {
            let mut search = ForkSearch::begin(LOG, LeaderEpoch(1005)).unwrap();
            while let SearchStep::Compare(offset) = search.next_step() {
                search.on_compared(offset, (offset < 15).then_some(offset < fork));
            }
            assert_eq!(search.next_step(), expected);
        }
    }

    #[test]
    fn compacted_records_below_a_fork_stay() {
        let mut search = ForkSearch::begin(LOG, LeaderEpoch(1005)).unwrap();
        while let SearchStep::Compare(offset) = search.next_step() {
            search.on_compared(offset, (offset >= 16).then_some(offset < 18));
        }
        assert_eq!(search.next_step(), SearchStep::Cut(18));
    }

    #[test]
    fn compaction_is_not_taken_for_another_history() {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for value in [b"a", b"b"] {
            batch.append(0, None, Some(value), std::iter::empty());
        }
        let own = BatchHeader::parse(&batch.build().unwrap()).unwrap().unwrap();
        let crc = !own.crc;
        assert_eq!(is_same_batch(1, &own, &own), Some(true));
        assert_eq!(is_same_batch(1, &own, &BatchHeader { crc, count: 1, ..own }), Some(true));
        assert_eq!(
            is_same_batch(1, &own, &BatchHeader { crc, attributes: 0x40, ..own }),
            Some(true)
        );
        assert_eq!(is_same_batch(1, &own, &BatchHeader { crc, offset: 2, ..own }), None);
        assert_eq!(is_same_batch(1, &own, &BatchHeader { crc, ..own }), Some(false));
        assert_eq!(
            is_same_batch(1, &own, &BatchHeader { count: 1, producer_id: 7, ..own }),
            Some(false)
        );
    }
}
