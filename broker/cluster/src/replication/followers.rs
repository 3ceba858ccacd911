//! The followers that one fetcher drives: which need work, which are paused, and what was
//! requested of the leader for each in this session. No I/O; time is an argument. Mirrors the partition states of
//! kafka.server.AbstractFetcherThread.

mod comparisons;
mod invariants;
mod partition;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::{LogError, valid_batch_prefix};
use broker_storage::partition::follower::{EpochEnd, LeaderFeatures, Next};
use broker_storage::shard::Throttle;
use hashbrown::HashMap;
use proto::kafka::messages::fetch::{FetchPartition, PartitionData};
use proto::kafka::{ErrorCode, Uuid};
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use super::apply::{Done, Work};
use super::fetch_notes::FetchNotes;
use super::fetch_session::{Changes, FetchSession};
use super::fork_search::SearchStep;
use super::lag_diagnosis::LagSummary;
use super::offset_queries::{Asked, Question};
use partition::{Failures, FollowedPartition, LeaderOffsets};

/// After the first failure; each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// Delay until a partition that the replication quota holds back is checked again.
const THROTTLE_DELAY: Duration = Duration::from_millis(200);

/// Delay until a new replica asks again whether its sync has ended.
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Interval of the fetches of a partition that is behind and has no room.
const FULL_DISK_FETCH_INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive failures after which a partition is reported.
const PERSISTENT_FAILURES: u32 = 5;

/// Number of such failures if the leader's metadata differs. With the default backoff, a slow disk has 10 s to create its logs.
const PERSISTENT_METADATA_FAILURES: u32 = 17;

/// The pause after `failures` failures, up to `most` (replica.fetch.backoff.ms).
pub(super) fn backoff_after(failures: u32, most: Duration) -> Duration {
    let grown = FIRST_PAUSE.saturating_mul(1 << failures.saturating_sub(1).min(16));
    grown.min(most)
}

fn failures_until_report(code: ErrorCode) -> u32 {
    match code {
        ErrorCode::UNKNOWN_TOPIC_ID
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::UNKNOWN_LEADER_EPOCH
        | ErrorCode::FENCED_LEADER_EPOCH => PERSISTENT_METADATA_FAILURES,
        _ => PERSISTENT_FAILURES,
    }
}

/// Finished change of a log.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    ReadState,
    CheckRoom,
    Append,
    Compare(i64),
    Cut,
}

impl Step {
    pub(super) fn from_work(work: &Work) -> Self {
        match work {
            Work::ReadState => Self::ReadState,
            Work::CheckRoom | Work::NoteRequested(_) => Self::CheckRoom,
            Work::Append { .. } | Work::Skip { .. } => Self::Append,
            Work::Compare(offset, _) => Self::Compare(*offset),
            Work::CutAtFork(_)
            | Work::BeginAt(_)
            | Work::CompareRestored(..)
            | Work::ConfirmBelow(_)
            | Work::ConfirmEmptyEnd(_)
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
    /// The prefix of log lines.
    name: String,
    /// replica.fetch.backoff.ms
    pub(super) longest_pause: Duration,
    partitions: HashMap<TopicPartition, FollowedPartition>,
    /// Partitions whose next action has to be decided before the next request.
    due: Vec<TopicPartition>,
    /// Partitions whose fetch offset is known, and has yet to be sent to the leader.
    ready: Vec<TopicPartition>,
    /// Paused partitions, by the end of their pause.
    paused: BTreeSet<(Instant, TopicPartition)>,
    pub(super) session: FetchSession,
    /// partitions that the leader knows in this session
    in_session: usize,
    /// Partitions that the next request removes from the session.
    forgotten: Vec<(TopicPartition, Uuid)>,
    /// Partitions that need the leader's offsets from the answer to the last incremental request.
    awaiting_offsets: Vec<TopicPartition>,
    /// The names of the topics.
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
            awaiting_offsets: Vec::new(),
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
        let followed = FollowedPartition::new(topic_id, leader_epoch);
        self.partitions.insert(partition.clone(), followed);
        self.due.push(partition);
    }

    pub(super) fn leave(&mut self, partition: &TopicPartition) {
        self.remove_from_session(partition);
        self.partitions.remove(partition);
    }

    /// Rebuilds the map of topic ids after partitions were added or removed, and frees unused memory.
    pub(super) fn refresh_topic_ids(&mut self) {
        let used_topic_ids = self.all_have_topic_ids();
        self.partitions.shrink_to(self.partitions.len() * 2);
        self.due.shrink_to_fit();
        self.ready.shrink_to_fit();

        self.topics = self.partitions.iter().map(|(p, f)| (f.topic_id, p.topic.clone())).collect();
        // A session cannot change between topic names and topic ids.
        if self.all_have_topic_ids() != used_topic_ids {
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

    /// Makes the next request remove a partition from the fetch session.
    fn remove_from_session(&mut self, partition: &TopicPartition) {
        if let Some(followed) = self.partitions.get_mut(partition)
            && followed.requested.take().is_some()
        {
            self.in_session -= 1;
            self.forgotten.push((partition.clone(), followed.topic_id));
        }
    }

    /// Whether a replica has reached the high watermark of the leader's last answer.
    fn is_caught_up(&self, partition: &TopicPartition) -> bool {
        let followed = self.partitions.get(partition);
        let lag = followed.and_then(FollowedPartition::lag);
        lag.is_some_and(|records| records <= 0)
    }

    /// Pauses a partition without counting a failure.
    fn delay_until(&mut self, partition: &TopicPartition, until: Instant) {
        self.remove_from_session(partition);
        if let Some(followed) = self.partitions.get_mut(partition) {
            followed.paused = true;
            self.paused.insert((until, partition.clone()));
        }
    }

    /// Counts and logs a failure of a partition, and pauses it with exponential backoff.
    fn pause(&mut self, partition: &TopicPartition, why: &dyn Display, now: Instant) {
        self.count_failure(partition, why, PERSISTENT_FAILURES, now);
    }

    /// Pauses a partition for which the leader has returned an error.
    pub(super) fn on_refused(&mut self, partition: &TopicPartition, code: ErrorCode, now: Instant) {
        self.count_failure(partition, &format_args!("{code:?}"), failures_until_report(code), now);
    }

    fn count_failure(
        &mut self,
        partition: &TopicPartition,
        why: &dyn Display,
        report_at: u32,
        now: Instant,
    ) {
        self.remove_from_session(partition);
        let Some(followed) = self.partitions.get_mut(partition) else {
            return;
        };

        followed.failures.count = followed.failures.count.saturating_add(1);
        followed.paused = true;
        if followed.failures.count >= report_at && !followed.failures.is_reported {
            followed.failures.is_reported = true;
            warn!("{} partition {partition}: {why}; retrying", self.name);
        } else {
            debug!("{} partition {partition}: {why}", self.name);
        }

        let until = now + backoff_after(followed.failures.count, self.longest_pause);
        self.paused.insert((until, partition.clone()));
    }

    /// Schedules a check of the free space of all logs if `generation` has changed. An idle partition would not notice a full disk.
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

    /// Pauses a partition on a full disk. All such partitions resume together, so they share one fetch.
    fn delay_for_room(&mut self, partition: &TopicPartition, now: Instant) {
        let next = self.next_full_fetch.filter(|next| *next > now);
        let next = *self.next_full_fetch.insert(next.unwrap_or(now + FULL_DISK_FETCH_INTERVAL));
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

    /// Makes all partitions due if the session is new, because its first request has to list them all.
    pub(super) fn begin_session(&mut self) {
        // A session sends each high watermark once. If that answer served a comparison or a former role, only a new session
        // repeats it for an idle partition.
        for partition in std::mem::take(&mut self.awaiting_offsets) {
            if self.partitions.get(&partition).is_some_and(FollowedPartition::awaits_offsets) {
                self.session.reset();
            }
        }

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
                    todo.works.push((partition, Work::ReadState));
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
            let is_throttled = throttle.applies_to(&partition.topic, partition.partition);
            if is_throttled && throttle.is_exceeded() && !self.is_caught_up(&partition) {
                self.delay_until(&partition, now + THROTTLE_DELAY);
            } else {
                self.add_to_fetch(&partition, leader, max_bytes, &mut changes);
            }
        }

        self.ready = ready;
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
        if self.in_session == 0 {
            return None;
        }

        self.add_forgotten(&mut changes);
        Some(changes)
    }

    /// Adds the partitions that have left the session to `changes`, except those that have joined it again.
    fn add_forgotten(&mut self, changes: &mut Changes) {
        let by_id = self.all_have_topic_ids();
        for (partition, topic_id) in std::mem::take(&mut self.forgotten) {
            let has_rejoined = self.partitions.get(&partition).is_some_and(|followed| {
                let is_same_topic = !by_id || followed.topic_id == topic_id;
                is_same_topic && followed.requested.is_some()
            });
            if !has_rejoined {
                changes.forget_partition(&partition.topic, topic_id, partition.partition);
            }
        }
    }

    /// Adds a partition to `changes`, unless the session already has the same request for it.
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

        let partition_max_bytes = followed.fetch_limit(partition_max_bytes);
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
        if followed.awaits_offsets() && !self.session.is_new() {
            self.awaiting_offsets.push(partition.clone());
        }
        changes.add_partition(&partition.topic, followed.topic_id, request);
    }

    /// Reads the leader's answer for one partition, and returns the work that follows for its log.
    pub(super) fn read(
        &mut self,
        partition: &TopicPartition,
        data: PartitionData,
        now: Instant,
    ) -> Option<Work> {
        let followed = self.partitions.get_mut(partition)?;
        // A partition that was added again during the fetch has no request, so this answer is stale.
        let asked = followed.requested.as_ref()?.fetch_offset;
        if followed.search_step() == SearchStep::Compare(asked) {
            return self.read_for_search(partition, asked, &data, now);
        }
        if followed.unconfirmed_from == Some(asked) {
            return self.read_for_restored(partition, asked, &data, now);
        }

        let follower = followed.follower.as_mut().filter(|f| f.expects_offset(asked))?;
        let notes = FetchNotes::from_tags(&data.unknown_tags);
        if let (Some(end), Some(epochs)) = (notes.missing_until, &notes.epochs_to_skip) {
            return Some(Work::Skip { offsets: asked..end, epochs: epochs.clone() });
        }

        match data.error_code {
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                if followed.failures.count == 0 {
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
                self.on_refused(partition, code, now);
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

        if !followed.admit_epochs(&records) {
            self.pause(partition, &"a batch has a later epoch than its leader", now);
            return None;
        }

        let leader_offsets =
            LeaderOffsets { high_watermark: data.high_watermark, log_start: data.log_start_offset };
        let requested_start = followed.requested_start(&notes, data.log_start_offset);
        followed.is_missing_records |= !fetched.is_empty();
        if followed.has_room && records.is_empty() && followed.leader_offsets == leader_offsets {
            followed.failures = Failures::default();
            return None;
        }

        followed.leader_offsets = leader_offsets;
        Some(Work::Append {
            from: asked,
            records,
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
            requested_start,
            deletions: notes.deletions,
        })
    }

    /// Takes the result of a step on a log, and schedules the partition's next one.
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
            Err(error) => return self.on_step_failed(&partition, &error, now),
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
            followed.failures.is_reported = true;
            return self.remove_from_session(&partition);
        }

        followed.record_step(step, &done);
        if done.awaits_sync_to_join {
            return self.delay_until(&partition, now + SYNC_POLL_INTERVAL);
        }
        if matches!(step, Step::Append) && followed.must_wait_for_room() {
            return self.delay_for_room(&partition, now);
        }
        self.due.push(partition);
    }

    /// Pauses a partition after an error of its log. Clearing `follower` makes it read the log's state before it fetches again.
    fn on_step_failed(&mut self, partition: &TopicPartition, error: &LogError, now: Instant) {
        let Some(followed) = self.partitions.get_mut(partition) else {
            return;
        };

        match error {
            LogError::DiskFull { .. } => {
                followed.follower = None;
                self.delay_for_room(partition, now);
            }
            LogError::Missing { .. } => {
                // The step is repeated when the damage is inspected or repaired.
                followed.follower = None;
                self.pause(partition, error, now);
            }
            _ if error.code() == ErrorCode::KAFKA_STORAGE_ERROR => {
                warn!(
                    "{} partition {partition} is not fetched until it is assigned again: {error}",
                    self.name
                );
                followed.paused = true;
                followed.failures.is_reported = true;
                self.remove_from_session(partition);
            }
            _ => {
                // The content of the log is no longer known.
                followed.follower = None;
                followed.leader_offsets = LeaderOffsets::UNKNOWN;
                self.count_failure(partition, error, failures_until_report(error.code()), now);
            }
        }
    }

    /// Records that each partition is missing, by its leader's last answer.
    pub(super) fn lags(&self) -> impl Iterator<Item = (TopicPartition, i64)> {
        self.partitions.iter().filter_map(|(partition, followed)| {
            followed.follower.as_ref()?;
            let lag = followed.lag().unwrap_or(0);
            Some((partition.clone(), lag.max(0)))
        })
    }

    /// Partitions that lack committed records; `None`: there are none.
    pub(super) fn lag_summary(&self, throttle: &Throttle) -> Option<LagSummary> {
        let all = self.partitions.iter().filter_map(|(partition, followed)| {
            // A full disk is logged elsewhere.
            let records = followed.lag().filter(|lag| *lag > 0 && followed.has_room)?;
            Some((partition.clone(), records))
        });
        let mut summary: Option<LagSummary> = None;
        for (partition, lag) in all {
            let is_throttled = throttle.applies_to(&partition.topic, partition.partition);
            let summary = summary.get_or_insert_with(|| LagSummary {
                partitions: 0,
                worst_partition: partition.clone(),
                max_lag: lag,
                is_held_back: false,
            });
            summary.partitions += 1;
            summary.is_held_back |= is_throttled && throttle.is_exceeded();
            if lag > summary.max_lag {
                summary.worst_partition = partition;
                summary.max_lag = lag;
            }
        }
        summary
    }

    /// Partitions that fail again and again.
    pub(super) fn failing_count(&self) -> usize {
        self.partitions.values().filter(|followed| followed.failures.is_reported).count()
    }
}

#[cfg(test)]
mod tests;
