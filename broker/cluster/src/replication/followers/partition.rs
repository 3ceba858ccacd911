//! The state of one partition that a fetcher follows. Pure.

use broker_common::ids::LeaderEpoch;
use broker_storage::partition::follower::{Follower, LeaderFeatures, Next};
use proto::kafka::Uuid;
use proto::kafka::extensions::NO_ROOM_MAX_BYTES;
use proto::kafka::messages::fetch::FetchPartition;
use proto::records::Batches;

use super::Step;
use crate::replication::apply::Done;
use crate::replication::fetch_notes::FetchNotes;
use crate::replication::fork_search::{Comparison, ForkSearch, SearchStep};

/// The offsets of the leader's log in its last answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LeaderOffsets {
    pub(super) high_watermark: i64,
    pub(super) log_start: i64,
}

impl LeaderOffsets {
    pub(super) const UNKNOWN: Self = Self { high_watermark: -1, log_start: -1 };
}

#[derive(Debug)]
pub(super) struct FollowedPartition {
    pub(super) leader_epoch: LeaderEpoch,
    /// the highest of `leader_epoch` and the epochs of the batches that this leader has sent
    highest_epoch: LeaderEpoch,
    pub(super) topic_id: Uuid,
    /// `None` until the state of the log has been read.
    pub(super) follower: Option<Follower>,
    /// until its records are known to be the leader's, after a jump of the leader epoch or a change of the topic id
    pub(super) search: Option<ForkSearch>,
    /// the next offset of a restored log that has to be compared
    pub(super) unconfirmed_from: Option<i64>,
    /// what was last requested of the leader in this session; none: it does not know this partition
    pub(super) requested: Option<FetchPartition>,
    pub(super) leader_offsets: LeaderOffsets,
    /// the log start in this leader's first answer
    first_start: Option<i64>,
    pub(super) failures: Failures,
    pub(super) paused: bool,
    pub(super) has_room: bool,
    pub(super) is_room_check_due: bool,
    /// the leader has sent records that are not in the log
    pub(super) is_missing_records: bool,
    /// its log has records of a later leader epoch, so it waits for another role
    pub(super) is_ahead: bool,
}

/// The failures of a partition since its last success.
#[derive(Debug, Default)]
pub(super) struct Failures {
    pub(super) count: u32,
    pub(super) is_reported: bool,
}

impl FollowedPartition {
    pub(super) fn new(topic_id: Uuid, leader_epoch: LeaderEpoch) -> Self {
        Self {
            leader_epoch,
            highest_epoch: leader_epoch,
            topic_id,
            follower: None,
            search: None,
            unconfirmed_from: None,
            requested: None,
            leader_offsets: LeaderOffsets::UNKNOWN,
            first_start: None,
            failures: Failures::default(),
            paused: false,
            has_room: true,
            is_room_check_due: false,
            is_missing_records: false,
            is_ahead: false,
        }
    }

    pub(super) fn search_step(&self) -> SearchStep {
        self.search.as_ref().map_or(SearchStep::Finish, ForkSearch::next_step)
    }

    fn is_comparing(&self) -> bool {
        self.search.is_some() || self.unconfirmed_from.is_some()
    }

    /// Whether the partition fetches from its end, and has not yet taken a high watermark in this role.
    pub(super) fn awaits_offsets(&self) -> bool {
        let is_fetching = self.requested.is_some() && !self.is_comparing();
        is_fetching && self.leader_offsets == LeaderOffsets::UNKNOWN
    }

    /// Returns the follower's next step. A search begins only when the epochs are compared, and a fetch that compares them
    /// could add the follower to the ISR.
    pub(super) fn next_action(&self, mut leader: LeaderFeatures) -> Option<Next> {
        leader.compares_on_fetch &= !self.is_comparing();
        let mut next = self.follower.as_ref()?.next_action(leader);
        if let Next::Fetch { offset, .. } = &mut next {
            *offset = match self.search_step() {
                SearchStep::Compare(at) => at,
                _ => self.unconfirmed_from.unwrap_or(*offset),
            };
        }
        Some(next)
    }

    /// Returns the offset below which users have asked to delete records, as far as an answer shows it.
    pub(super) fn requested_start(&mut self, notes: &FetchNotes, leaders_start: i64) -> i64 {
        // Apache's broker does not say why its log's start has risen. It finds lost segments only when it starts.
        let has_risen_while_leading =
            leaders_start > *self.first_start.get_or_insert(leaders_start);
        notes.requested_start.unwrap_or(if has_risen_while_leading { leaders_start } else { 0 })
    }

    /// Notes the epochs of fetched batches. Returns false if they have to be fetched again.
    ///
    /// A leader reads its file only while it sends the answer. It may have become a follower by then, and have its successor's
    /// batches at that place. Such a broker refuses the next fetch. A leader that answers again really has the later epoch
    /// in its log, for example after ZooKeeper was restored.
    pub(super) fn admit_epochs(&mut self, records: &[u8]) -> bool {
        let before = self.highest_epoch;
        let batches = Batches::new(records).map_while(Result::ok);
        let epochs = batches.map(|batch| LeaderEpoch(batch.header.leader_epoch));
        self.highest_epoch = epochs.fold(before, Ord::max);
        self.highest_epoch == before
    }

    /// Returns the number of committed records that this replica is missing, by the leader's last answer.
    pub(super) fn lag(&self) -> Option<i64> {
        let end = self.follower.as_ref()?.log().end;
        let high_watermark = self.leader_offsets.high_watermark;
        (high_watermark >= 0).then_some(high_watermark - end)
    }

    /// Returns the size limit of the next fetch. One value signals a full disk, so a configured limit must avoid it.
    pub(super) fn fetch_limit(&self, configured: i32) -> i32 {
        if !self.has_room {
            NO_ROOM_MAX_BYTES
        } else if configured == NO_ROOM_MAX_BYTES {
            NO_ROOM_MAX_BYTES + 1
        } else {
            configured
        }
    }

    /// Advances the fork search and the follower after a successful step.
    pub(super) fn record_step(&mut self, step: Step, done: &Done) {
        self.has_room = done.has_room;
        self.unconfirmed_from = done.unconfirmed_from;
        self.is_room_check_due = done.awaits_sync_to_join;
        self.is_missing_records &= !done.has_room;

        match (step, &mut self.search) {
            (Step::Compare(offset), Some(search)) => {
                search.on_compared(offset, done.comparison.unwrap_or(Comparison::NO_BATCH));
                self.failures = Failures::default();
            }
            (Step::ReadState, search) | (Step::Cut, search @ Some(_)) => {
                *search = if done.is_adopted {
                    ForkSearch::of_log(done.log)
                } else {
                    ForkSearch::begin(done.log, self.leader_epoch)
                };
            }
            _ => {}
        }
        self.drop_finished_search();

        match (step, &mut self.follower) {
            (Step::CheckRoom | Step::Compare(_), Some(_)) => {}
            (Step::Append, Some(follower)) => {
                follower.on_fetched(done.log);
                self.failures = Failures::default();
            }
            (Step::Cut, Some(follower)) => follower.on_truncated(done.log, done.compared),
            (_, follower) => *follower = Some(Follower::new(self.leader_epoch, done.log)),
        }
    }

    pub(super) fn drop_finished_search(&mut self) {
        self.search.take_if(|search| search.next_step() == SearchStep::Finish);
    }

    /// Whether the leader would answer the next fetch at once, with records that the full disk drops. The fetch that reports
    /// the full disk to the leader must not wait.
    pub(super) fn must_wait_for_room(&self) -> bool {
        let is_behind = self.is_missing_records || self.lag().is_some_and(|lag| lag > 0);
        let requested = self.requested.as_ref();
        let is_reported = requested.is_some_and(|one| one.partition_max_bytes == NO_ROOM_MAX_BYTES);
        !self.has_room && is_behind && is_reported
    }
}
