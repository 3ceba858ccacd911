//! The followers that one fetcher drives: which are to be looked at, which are left alone for a while, and what was
//! requested of the leader for each in this session. No I/O; time is an argument. Mirrors the partition states of
//! kafka.server.AbstractFetcherThread.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::{LogError, valid_batch_prefix};
use broker_storage::partition::NO_ROOM_MAX_BYTES;
use broker_storage::partition::follower::{EpochEnd, Follower, LeaderFeatures, Next};
use broker_storage::shard::Throttle;
use hashbrown::HashMap;
use proto::kafka::messages::fetch::{FetchPartition, PartitionData};
use proto::kafka::{ErrorCode, Uuid};
use proto::records::BatchHeader;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use super::apply::{Done, Work};
use super::fetch_notes::FetchNotes;
use super::fetch_session::{Changes, FetchSession};
use super::fork_search::{Comparison, ForkSearch, SearchStep};
use super::lag_diagnosis::LagSummary;
use super::offset_queries::{Asked, Question};

/// After the first failure; each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Delay until a partition that the replication quota holds back is checked again.
const HELD_BACK: Duration = Duration::from_millis(200);

/// Interval of the fetches of a partition that is behind and has no room.
const NO_ROOM: Duration = Duration::from_secs(1);

/// Number of consecutive failures that the spread of an election's result no longer explains.
const PERSISTENT_FAILURES: u32 = 5;

/// Number of answers without a batch after which a search takes it for removed. Earlier answers may have been full or throttled.
const MAX_EMPTY_ANSWERS: u32 = 30;

/// The pause after `failures` failures, up to `most` (replica.fetch.backoff.ms).
pub(super) fn backoff_after(failures: u32, most: Duration) -> Duration {
    let grown = FIRST_PAUSE.saturating_mul(1 << failures.saturating_sub(1).min(16));
    grown.min(most)
}

#[derive(Debug)]
struct FollowedPartition {
    leader_epoch: LeaderEpoch,
    topic_id: Uuid,
    /// none until its log was looked at
    follower: Option<Follower>,
    /// until its records are known to be the leader's, after a jump of the leader epoch
    search: Option<ForkSearch>,
    /// what was last requested of the leader in this session; none: it does not know this partition
    requested: Option<FetchPartition>,
    /// high watermark and log start of the leader
    seen: (i64, i64),
    /// the log start in this leader's first answer
    first_start: Option<i64>,
    failures: u32,
    paused: bool,
    has_room: bool,
    is_room_check_due: bool,
    /// the leader has sent records that are not in the log
    is_missing_records: bool,
    /// its log has records of a later leader epoch, so it waits for another role
    is_ahead: bool,
}

impl FollowedPartition {
    fn search_step(&self) -> SearchStep {
        self.search.as_ref().map_or(SearchStep::Finish, ForkSearch::next_step)
    }

    /// Returns the follower's next step. A search begins only when the epochs are compared, and a fetch that compares them
    /// could add the follower to the ISR.
    fn next_action(&self, mut leader: LeaderFeatures) -> Option<Next> {
        leader.compares_on_fetch &= self.search.is_none();
        let mut next = self.follower.as_ref()?.next_action(leader);
        if let (Next::Fetch { offset, .. }, SearchStep::Compare(at)) =
            (&mut next, self.search_step())
        {
            *offset = at;
        }
        Some(next)
    }

    /// Returns the offset below which users have asked to delete records, as far as an answer shows it.
    fn requested_start(&mut self, notes: &FetchNotes, leaders_start: i64) -> i64 {
        // Apache's broker does not say why its log's start has risen. It finds lost segments only when it starts.
        let has_risen_while_leading =
            leaders_start > *self.first_start.get_or_insert(leaders_start);
        notes.requested_start.unwrap_or(if has_risen_while_leading { leaders_start } else { 0 })
    }

    /// Committed records that are not here, by the leader's last answer.
    fn lag(&self) -> Option<i64> {
        let end = self.follower.as_ref()?.log().end;
        (self.seen.0 >= 0).then_some(self.seen.0 - end)
    }
}

/// Finished change of a log.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Look,
    CheckRoom,
    Append,
    Compare(i64),
    Cut,
}

impl Step {
    pub(super) fn from_work(work: &Work) -> Self {
        match work {
            Work::Look => Self::Look,
            Work::CheckRoom | Work::NoteRequested(_) => Self::CheckRoom,
            Work::Append { .. } | Work::Skip { .. } => Self::Append,
            Work::Compare(offset, _) => Self::Compare(*offset),
            Work::CutAtFork(_)
            | Work::BeginAt(_)
            | Work::CutByEpoch(_)
            | Work::CutToHighWatermark
            | Work::CutToBounds { .. } => Self::Cut,
        }
    }
}

/// Work before the next fetch.
#[derive(Debug, Default)]
pub(super) struct Todo {
    pub(super) works: Vec<(TopicPartition, Work)>,
    pub(super) asked: Vec<Asked>,
}

#[derive(Debug)]
pub(super) struct Followers {
    /// how log lines begin
    name: String,
    /// replica.fetch.backoff.ms
    pub(super) longest_pause: Duration,
    partitions: HashMap<TopicPartition, FollowedPartition>,
    /// to be looked at before the next request
    due: Vec<TopicPartition>,
    /// where to fetch from is known, and the leader has to be sent it
    ready: Vec<TopicPartition>,
    /// left alone until then
    paused: BTreeSet<(Instant, TopicPartition)>,
    pub(super) session: FetchSession,
    /// partitions that the leader knows in this session
    in_session: usize,
    /// partitions that it need not know any more
    forgotten: Vec<(TopicPartition, Uuid)>,
    /// by their ids
    topics: HashMap<Uuid, Arc<str>>,
    /// of the last call of [`Self::watch_room`]
    room_generation: u64,
    /// next fetch of all partitions that are behind and have no room: each fetch may bring a batch that is dropped
    next_full_fetch: Option<Instant>,
}

impl Followers {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            longest_pause: FIRST_PAUSE,
            partitions: HashMap::new(),
            due: Vec::new(),
            ready: Vec::new(),
            paused: BTreeSet::new(),
            session: FetchSession::default(),
            in_session: 0,
            forgotten: Vec::new(),
            topics: HashMap::new(),
            room_generation: 0,
            next_full_fetch: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn follow(
        &mut self,
        partition: TopicPartition,
        topic_id: Uuid,
        leader_epoch: LeaderEpoch,
    ) {
        self.leave(&partition);
        let followed = FollowedPartition {
            leader_epoch,
            topic_id,
            follower: None,
            search: None,
            requested: None,
            seen: (-1, -1),
            first_start: None,
            failures: 0,
            paused: false,
            has_room: true,
            is_room_check_due: false,
            is_missing_records: false,
            is_ahead: false,
        };
        self.partitions.insert(partition.clone(), followed);
        self.due.push(partition);
    }

    pub(super) fn leave(&mut self, partition: &TopicPartition) {
        self.remove_from_session(partition);
        self.partitions.remove(partition);
    }

    /// To be called when partitions have come or gone.
    pub(super) fn refresh_topic_ids(&mut self) {
        let names_were_ids = self.all_have_topic_ids();
        self.partitions.shrink_to(self.partitions.len() * 2);
        self.due.shrink_to_fit();
        self.ready.shrink_to_fit();
        self.topics = self.partitions.iter().map(|(p, f)| (f.topic_id, p.topic.clone())).collect();
        if self.all_have_topic_ids() != names_were_ids {
            self.session.reset();
        }
    }

    /// All topics have ids, so that requests may name them so.
    pub(super) fn all_have_topic_ids(&self) -> bool {
        !self.topics.contains_key(&Uuid::ZERO)
    }

    pub(super) fn topic_name(&self, id: &Uuid) -> Option<Arc<str>> {
        self.topics.get(id).cloned()
    }

    pub(super) fn leader_epoch(&self, partition: &TopicPartition) -> Option<LeaderEpoch> {
        Some(self.partitions.get(partition)?.leader_epoch)
    }

    /// The leader is not to send anything of it.
    fn remove_from_session(&mut self, partition: &TopicPartition) {
        if let Some(followed) = self.partitions.get_mut(partition) {
            if followed.requested.take().is_some() {
                self.in_session -= 1;
                self.forgotten.push((partition.clone(), followed.topic_id));
            }
        }
    }

    /// Whether a replica had all that its leader had committed by the last answer.
    fn has_all(&self, partition: &TopicPartition) -> bool {
        let followed = self.partitions.get(partition);
        let lacks = followed.and_then(FollowedPartition::lag);
        lacks.is_some_and(|records| records <= 0)
    }

    /// Not fetched until then, though nothing has failed.
    fn delay_until(&mut self, partition: &TopicPartition, until: Instant) {
        self.remove_from_session(partition);
        if let Some(followed) = self.partitions.get_mut(partition) {
            followed.paused = true;
            self.paused.insert((until, partition.clone()));
        }
    }

    /// Leaves a partition alone for a while; the others continue.
    pub(super) fn pause(&mut self, partition: &TopicPartition, why: &dyn Display, now: Instant) {
        self.remove_from_session(partition);
        let Some(followed) = self.partitions.get_mut(partition) else {
            return;
        };

        followed.failures = followed.failures.saturating_add(1);
        followed.paused = true;
        if followed.failures == PERSISTENT_FAILURES {
            warn!("{} partition {partition}: {why}; retrying", self.name);
        } else {
            debug!("{} partition {partition}: {why}", self.name);
        }

        let until = now + backoff_after(followed.failures, self.longest_pause);
        self.paused.insert((until, partition.clone()));
    }

    /// Has the room of all logs checked if `generation` has changed. An idle partition would not notice a full disk.
    pub(super) fn watch_room(&mut self, generation: u64) {
        if std::mem::replace(&mut self.room_generation, generation) == generation {
            return;
        }
        for (partition, followed) in &mut self.partitions {
            if !std::mem::replace(&mut followed.is_room_check_due, true) {
                self.due.push(partition.clone());
            }
        }
    }

    fn delay_for_room(&mut self, partition: &TopicPartition, now: Instant) {
        let next = self.next_full_fetch.filter(|next| *next > now);
        let next = *self.next_full_fetch.insert(next.unwrap_or(now + NO_ROOM));
        self.delay_until(partition, next);
    }

    /// When the next pause is over.
    pub(super) fn next_resumes(&self) -> Option<Instant> {
        self.paused.first().map(|(until, _)| *until)
    }

    pub(super) fn resume(&mut self, now: Instant) {
        while self.next_resumes().is_some_and(|until| until <= now) {
            let Some((_, partition)) = self.paused.pop_first() else {
                return;
            };
            if let Some(followed) = self.partitions.get_mut(&partition).filter(|f| !f.is_ahead) {
                followed.paused = false;
                self.due.push(partition);
            }
        }
    }

    /// A leader that knows nothing is sent everything.
    pub(super) fn begin_session(&mut self) {
        if self.session.is_new() {
            self.in_session = 0;
            self.forgotten.clear();
            self.ready.clear();
            self.partitions.values_mut().for_each(|f| f.requested = None);
            self.due = self.partitions.keys().cloned().collect();
        }
    }

    /// Returns the next work of partitions that cannot fetch yet, if any.
    pub(super) fn next_work(&mut self, leader: LeaderFeatures) -> Option<Todo> {
        if self.due.is_empty() {
            return None;
        }

        let mut todo = Todo::default();
        // a partition may be due for several reasons
        self.due.sort_unstable();
        self.due.dedup();

        for partition in self.due.drain(..) {
            let Some(followed) = self.partitions.get(&partition).filter(|f| !f.paused) else {
                continue;
            };

            let question = match followed.next_action(leader) {
                None => {
                    todo.works.push((partition, Work::Look));
                    continue;
                }
                Some(Next::Fetch { .. }) if followed.is_room_check_due => {
                    todo.works.push((partition, Work::CheckRoom));
                    continue;
                }
                Some(Next::Fetch { .. }) => {
                    match followed.search_step() {
                        SearchStep::Cut(at) => todo.works.push((partition, Work::CutAtFork(at))),
                        SearchStep::BeginAt(at) => todo.works.push((partition, Work::BeginAt(at))),
                        _ => self.ready.push(partition),
                    }
                    continue;
                }
                Some(Next::CutToHighWatermark) => {
                    todo.works.push((partition, Work::CutToHighWatermark));
                    continue;
                }
                Some(Next::AskEpoch(epoch)) => Question::EndOfEpoch(epoch),
                Some(Next::AskBounds) => Question::Bounds,
            };
            todo.asked.push(Asked { leader_epoch: followed.leader_epoch, partition, question });
        }
        Some(todo)
    }

    /// Returns the partitions of the next fetch; `None` if there is nothing to fetch.
    pub(super) fn session_changes(
        &mut self,
        leader: LeaderFeatures,
        max_bytes: i32,
        throttle: &Throttle,
        now: Instant,
    ) -> Option<Changes> {
        let mut changes = Changes::default();
        let mut ready = std::mem::take(&mut self.ready);
        for partition in ready.drain(..) {
            let concerned = throttle.applies_to(&partition.topic, partition.partition);
            if concerned && throttle.is_exceeded() && !self.has_all(&partition) {
                self.delay_until(&partition, now + HELD_BACK);
            } else {
                self.add_to_fetch(&partition, leader, max_bytes, &mut changes);
            }
        }

        self.ready = ready;
        debug_assert!(self.in_session <= self.partitions.len());
        if self.in_session == 0 {
            return None;
        }

        let by_id = self.all_have_topic_ids();
        for (partition, topic_id) in std::mem::take(&mut self.forgotten) {
            let back = self.partitions.get(&partition);
            let back = back.filter(|f| !by_id || f.topic_id == topic_id);
            if back.is_none_or(|f| f.requested.is_none()) {
                changes.forget_partition(&partition.topic, topic_id, partition.partition);
            }
        }
        Some(changes)
    }

    fn add_to_fetch(
        &mut self,
        partition: &TopicPartition,
        leader: LeaderFeatures,
        partition_max_bytes: i32,
        changes: &mut Changes,
    ) {
        let followed = self.partitions.get_mut(partition);
        let Some(followed) = followed.filter(|f| !f.paused) else {
            return;
        };
        let Some(Next::Fetch { offset, last_epoch, log_start }) = followed.next_action(leader)
        else {
            return;
        };

        let partition_max_bytes = match (followed.has_room, partition_max_bytes) {
            (false, _) => NO_ROOM_MAX_BYTES,
            (true, NO_ROOM_MAX_BYTES) => NO_ROOM_MAX_BYTES + 1,
            (true, configured) => configured,
        };
        let request = FetchPartition {
            partition: partition.partition,
            current_leader_epoch: followed.leader_epoch.get(),
            fetch_offset: offset,
            last_fetched_epoch: last_epoch.unwrap_or(LeaderEpoch::NONE).get(),
            log_start_offset: log_start,
            partition_max_bytes,
            ..FetchPartition::default()
        };

        if followed.requested.as_ref() == Some(&request) {
            return;
        }

        self.in_session += usize::from(followed.requested.is_none());
        followed.requested = Some(request.clone());
        changes.add_partition(&partition.topic, followed.topic_id, request);
    }

    /// Applies the leader's answer for one partition.
    pub(super) fn read(
        &mut self,
        partition: &TopicPartition,
        data: PartitionData,
        now: Instant,
    ) -> Option<Work> {
        let followed = self.partitions.get_mut(partition)?;
        // for one that has come back meanwhile nothing is requested yet
        let asked = followed.requested.as_ref()?.fetch_offset;
        if followed.search_step() == SearchStep::Compare(asked) {
            return self.read_for_search(partition, asked, &data, now);
        }

        let follower = followed.follower.as_mut().filter(|f| f.expects_offset(asked))?;
        let notes = FetchNotes::from_tags(&data.unknown_tags);
        if let (Some(end), Some(epochs)) = (notes.missing_until, &notes.epochs_to_skip) {
            return Some(Work::Skip { offsets: asked..end, epochs: epochs.clone() });
        }

        match data.error_code {
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                if followed.failures == 0 {
                    info!(
                        "{} offset {asked} of {partition} is out of range: asking the leader where its log \
                         starts and ends",
                        self.name
                    );
                }
                follower.on_out_of_range();
                self.pause(partition, &"out of range", now);
                return notes.requested_start.map(Work::NoteRequested);
            }
            code => {
                self.pause(partition, &format_args!("{code:?}"), now);
                return None;
            }
        }

        if data.diverging_epoch.end_offset >= 0 {
            let end =
                EpochEnd::from_wire(data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
            return Some(Work::CutByEpoch(end));
        }

        let fetched = data.records.bytes().cloned().unwrap_or_default();
        let records = match valid_batch_prefix(&fetched) {
            Ok(records) if records.is_empty() && !fetched.is_empty() && followed.has_room => {
                let why = "a batch is larger than replica.fetch.max.bytes, and the leader sends a part of it only";
                self.pause(partition, &why, now);
                return None;
            }
            Ok(records) => records,
            Err(error) => {
                self.pause(partition, &error, now);
                return None;
            }
        };

        let seen = (data.high_watermark, data.log_start_offset);
        let requested_start = followed.requested_start(&notes, data.log_start_offset);
        followed.is_missing_records |= !fetched.is_empty();
        if followed.has_room && records.is_empty() && followed.seen == seen {
            followed.failures = 0;
            return None;
        }

        followed.seen = seen;
        Some(Work::Append {
            from: asked,
            records,
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
            requested_start,
        })
    }

    /// Applies the answer to a fetch of a batch that the log has already.
    fn read_for_search(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        data: &PartitionData,
        now: Instant,
    ) -> Option<Work> {
        let followed = self.partitions.get_mut(partition)?;
        let search = followed.search.as_mut()?;
        let header = data.records.bytes().and_then(|bytes| BatchHeader::parse(bytes).ok()?);
        match (data.error_code, header) {
            (ErrorCode::NONE, Some(header)) => {
                return Some(Work::Compare(offset, Box::new(header)));
            }
            (ErrorCode::NONE, None) if followed.failures >= MAX_EMPTY_ANSWERS => {
                search.on_compared(offset, Comparison::NO_BATCH);
                followed.failures = 0;
            }
            (ErrorCode::OFFSET_OUT_OF_RANGE, _) => search.on_deleted(offset),
            (code, _) => {
                let why =
                    format!("the leader has not sent offset {offset} for a comparison ({code:?})");
                self.pause(partition, &why, now);
                return None;
            }
        }

        followed.search.take_if(|search| search.next_step() == SearchStep::Finish);
        // A session would leave out a second answer without records.
        self.delay_until(partition, now);
        None
    }

    /// Something was done to a log, which ends there then.
    pub(super) fn on_step_done(
        &mut self,
        partition: TopicPartition,
        step: Step,
        done: Result<Done, LogError>,
        now: Instant,
    ) {
        let Some(followed) = self.partitions.get_mut(&partition) else {
            return;
        };

        let done = match done {
            Ok(done) => done,
            Err(LogError::DiskFull { .. }) => {
                // its log is looked at before anything is fetched for it again
                followed.follower = None;
                return self.delay_for_room(&partition, now);
            }
            Err(error @ LogError::Missing { .. }) => {
                // The step is repeated when the damage is inspected or repaired.
                followed.follower = None;
                return self.pause(&partition, &error, now);
            }
            Err(error) if error.code() == ErrorCode::KAFKA_STORAGE_ERROR => {
                warn!(
                    "{} partition {partition} is not fetched until it is assigned again: {error}",
                    self.name
                );
                followed.paused = true;
                followed.failures = PERSISTENT_FAILURES;
                return self.remove_from_session(&partition);
            }
            Err(error) => {
                // what the log holds is not known any more
                followed.follower = None;
                followed.seen = (-1, -1);
                return self.pause(&partition, &error, now);
            }
        };

        if let Some(later) = done.later_epoch {
            error!(
                "{} partition {partition} is not fetched and keeps its records: its log has the leader epoch {later}, and \
                 ZooKeeper has only {}. ZooKeeper's state is older than this log: restart this broker, and the replicas \
                 compare their logs. If the folder is left over from a deleted topic, stop the broker and move the folder \
                 out of log.dirs",
                self.name, followed.leader_epoch
            );
            followed.is_ahead = true;
            followed.paused = true;
            followed.follower = None;
            followed.failures = PERSISTENT_FAILURES;
            return self.remove_from_session(&partition);
        }

        followed.has_room = done.has_room;
        followed.is_room_check_due = false;
        followed.is_missing_records &= !done.has_room;

        match (step, &mut followed.search) {
            (Step::Compare(offset), Some(search)) => {
                search.on_compared(offset, done.comparison.unwrap_or(Comparison::NO_BATCH));
                followed.failures = 0;
            }
            (Step::Look, search) | (Step::Cut, search @ Some(_)) => {
                *search = ForkSearch::begin(done.log, followed.leader_epoch);
            }
            _ => {}
        }

        followed.search.take_if(|search| search.next_step() == SearchStep::Finish);
        match (step, &mut followed.follower) {
            (Step::CheckRoom | Step::Compare(_), Some(_)) => {}
            (Step::Append, Some(follower)) => {
                follower.on_fetched(done.log);
                followed.failures = 0;
            }
            (Step::Cut, Some(follower)) => follower.on_truncated(done.log, done.compared),
            (_, follower) => *follower = Some(Follower::new(followed.leader_epoch, done.log)),
        }

        // The leader would answer at once, with records that are dropped. It first has to learn that there is no room.
        let is_behind = followed.is_missing_records || followed.lag().is_some_and(|lag| lag > 0);
        let requested = followed.requested.as_ref();
        let is_reported = requested.is_some_and(|one| one.partition_max_bytes == NO_ROOM_MAX_BYTES);
        if matches!(step, Step::Append) && !done.has_room && is_behind && is_reported {
            return self.delay_for_room(&partition, now);
        }
        self.due.push(partition);
    }

    /// Records that each partition is missing, by its leader's last answer.
    pub(super) fn lags(&self) -> impl Iterator<Item = (TopicPartition, i64)> {
        self.partitions.iter().filter_map(|(partition, followed)| {
            followed.follower.as_ref()?;
            let lacks = followed.lag().unwrap_or(0);
            Some((partition.clone(), lacks.max(0)))
        })
    }

    /// Partitions that lack committed records; `None`: there are none.
    pub(super) fn lag_summary(&self, throttle: &Throttle) -> Option<LagSummary> {
        let all = self.partitions.iter().filter_map(|(partition, followed)| {
            // a full disk has a line of its own
            let records = followed.lag().filter(|lag| *lag > 0 && followed.has_room)?;
            Some((partition.clone(), records))
        });
        let mut lacking: Option<LagSummary> = None;
        for worst in all {
            let is_held_back = throttle.applies_to(&worst.0.topic, worst.0.partition);
            let lacking = lacking.get_or_insert_with(|| LagSummary {
                partitions: 0,
                worst: worst.clone(),
                is_held_back: false,
            });
            lacking.partitions += 1;
            lacking.is_held_back |= is_held_back && throttle.is_exceeded();
            if worst.1 > lacking.worst.1 {
                lacking.worst = worst;
            }
        }
        lacking
    }

    /// Partitions that fail again and again.
    pub(super) fn failing_count(&self) -> usize {
        self.partitions.values().filter(|followed| followed.failures >= PERSISTENT_FAILURES).count()
    }
}

#[cfg(test)]
mod tests;
