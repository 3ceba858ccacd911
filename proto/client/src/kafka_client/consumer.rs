//! A consumer: which partitions are its own, where it begins to read, what it has handed out and
//! committed (Java: `KafkaConsumer`).
//! Long because each step of a poll reads and changes the same positions and deadlines.
#![allow(clippy::disallowed_methods, reason = "a driver: heartbeats and commits go by the clock")]

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::{Duration, Instant};

use proto::kafka::messages::metadata::MetadataResponse;
use proto::kafka::{ErrorCode, Str};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::assignor::Assignor;
use super::cluster::{Cluster, may_come};
use super::connection::CallError;
use super::fetcher::{
    Delivered, FetchError, FetchOptions, Fetcher, LEADER_LOOKUP_BACKOFF, PartitionFailure,
};
use super::membership::{CoordinatorCall, GroupError, Membership};
use super::offsets::{EARLIEST, LATEST, TopicPartition, fetch_committed, list_reachable_offsets};
use super::reports::Reported;

/// Limit of the heartbeats and commits in flight.
const ERRANDS: usize = 2;

/// Topics and partitions of a consumer.
pub enum Subscription {
    /// a share of these topics, as a member of a group
    Topics(Vec<Str>),
    /// as above, of all topics that fit
    Pattern(Box<dyn Fn(&str) -> bool + Send>),
    /// this partition from this offset on: at least 0, [`EARLIEST`] or [`LATEST`]
    Partition(TopicPartition, i64),
}

/// Where to begin when no offset is committed (`auto.offset.reset`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reset {
    Earliest,
    Latest,
    None,
}

#[derive(Debug, Clone, Copy)]
pub struct ConsumerOptions {
    pub fetch: FetchOptions,
    pub reset: Reset,
    /// all records were requested: a warning names a group that resumes from its offsets instead
    pub from_beginning: bool,
    /// `None`: never by itself
    pub auto_commit: Option<Duration>,
    pub metadata_max_age: Duration,
    pub retry_backoff: Duration,
    pub max_poll_records: usize,
    /// `exclude.internal.topics`, for a pattern
    pub excludes_internal_topics: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum ConsumerError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Group(#[from] GroupError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("Undefined offset with no reset policy for partitions: [{topic}-{partition}]")]
    NoOffset { topic: Str, partition: i32 },
    #[error("topic {topic}: {error}")]
    Topic { topic: Str, error: ErrorCode },
    #[error("{topic}-{partition}: {error}")]
    Partition { topic: Str, partition: i32, error: ErrorCode },
}

fn partition_error(partition: TopicPartition, error: ErrorCode) -> ConsumerError {
    ConsumerError::Partition { topic: partition.0, partition: partition.1, error }
}

pub struct Consumer {
    fetcher: Fetcher,
    membership: Option<Membership>,
    subscription: Subscription,
    options: ConsumerOptions,
    /// partitions of each topic that is read, by the last metadata
    known: BTreeMap<Str, usize>,
    joined: bool,
    /// heartbeats and commits: an absent coordinator holds up no records
    errands: JoinSet<(Cluster, CoordinatorCall)>,
    next_heartbeat: Instant,
    next_commit: Instant,
    next_metadata: Instant,
    committed: BTreeMap<TopicPartition, i64>,
    /// partitions that wait for their leader's answer where to begin, and the time that is asked for
    unplaced: BTreeMap<TopicPartition, i64>,
    /// when some of them began to wait, and when they are asked for again
    waiting_since: Instant,
    next_placing: Instant,
    reported: Reported,
    /// set by a rebalance, until the caller takes it
    assigned: Option<Vec<TopicPartition>>,
    rebalancing: Duration,
    created: Instant,
}

impl Consumer {
    /// `membership`: for subscriptions that are shared in a group.
    pub fn new(
        cluster: Cluster,
        membership: Option<Membership>,
        subscription: Subscription,
        options: ConsumerOptions,
    ) -> Self {
        let now = Instant::now();
        Self {
            fetcher: Fetcher::new(cluster, options.fetch),
            membership,
            subscription,
            options,
            known: BTreeMap::new(),
            joined: false,
            errands: JoinSet::new(),
            next_heartbeat: now,
            next_commit: now,
            next_metadata: now,
            committed: BTreeMap::new(),
            unplaced: BTreeMap::new(),
            waiting_since: now,
            next_placing: now,
            reported: Reported::default(),
            assigned: None,
            rebalancing: Duration::ZERO,
            created: now,
        }
    }

    /// The partitions that a rebalance has given this member since this was last looked at.
    pub fn take_assigned(&mut self) -> Option<Vec<TopicPartition>> {
        self.assigned.take()
    }

    /// Total duration of rebalances; the first one begins with this consumer.
    pub fn rebalancing(&self) -> Duration {
        self.rebalancing
    }

    /// Fetches until [`Self::drain_records`] has records, or `wait` has passed. Returns whether it has any.
    pub async fn poll(&mut self, wait: Option<Duration>) -> Result<bool, ConsumerError> {
        let end = wait.and_then(|wait| Instant::now().checked_add(wait));

        // One fetch serves many polls without a wait, and requests in flight need their turn.
        tokio::task::yield_now().await;
        loop {
            self.poll_background().await?;
            if self.fetcher.has_records() {
                return Ok(true);
            }

            let is_missing_leaders = self.fetcher.start().await.unwrap_or_else(|error| {
                warn_once!(&mut self.reported, error.to_string());
                true
            });
            if let Some(error) = self.fetcher.take_unreachable() {
                warn_once!(&mut self.reported, error.to_string());
            }

            // A lookup of leaders is the first to show that a topic was deleted, or created again.
            for (topic, count) in self.fetcher.take_partition_counts() {
                if self.known.get(&topic).is_some_and(|known| *known != count) {
                    self.next_metadata = Instant::now();
                }
            }

            let now = Instant::now();
            if end.is_some_and(|end| now >= end) {
                return Ok(false);
            }

            let mut until = self.next_metadata.min(now + Duration::from_secs(1));
            let beats = self.membership.is_some() && self.joined;
            if beats && self.errands.len() < ERRANDS {
                until = until.min(self.next_heartbeat);
            }
            if !self.unplaced.is_empty() {
                until = until.min(self.next_placing);
            }
            if is_missing_leaders {
                until = until.min(now + LEADER_LOOKUP_BACKOFF);
            }

            until = end.map_or(until, |end| until.min(end));
            let until = until.saturating_duration_since(now);
            tokio::select! {
                failures = self.fetcher.receive() => {
                    for failure in failures {
                        self.handle_fetch_error(failure)?;
                    }
                }
                Some(Ok((cluster, call))) = self.errands.join_next() => self.apply_coordinator_reply(cluster, call)?,
                () = sleep(until) => {}
            }
        }
    }

    /// Hands out up to `max.poll.records` of the fetched records, until `each` breaks.
    pub fn drain_records(
        &mut self,
        mut each: impl FnMut(Delivered<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, ConsumerError> {
        let mut left = self.options.max_poll_records;
        let mut flow = ControlFlow::Continue(());
        let _ = self.fetcher.drain_records(&mut |record| {
            flow = each(record);
            left = left.saturating_sub(1);
            if left == 0 { ControlFlow::Break(()) } else { flow }
        })?;
        Ok(flow)
    }

    /// Runs the caller's `work` on the records of one poll. Heartbeats continue meanwhile, and no commit begins. After
    /// `max.poll.interval.ms` the consumer leaves its group, and the next poll joins again.
    pub async fn keep_alive<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ConsumerError> {
        let begun = Instant::now();
        let mut work = pin!(work);
        while let Some(membership) = self.membership.as_mut().filter(|member| member.is_known()) {
            let left = membership.options().max_poll_interval.saturating_sub(begun.elapsed());
            if left.is_zero() {
                tracing::warn!(
                    "consumer poll timeout has expired: the records of one poll were not read within max.poll.interval.ms. \
                     This consumer leaves its group, and continues at the last commit, or by auto.offset.reset. Raise that time."
                );
                self.errands = JoinSet::new();
                self.joined = false;
                membership.leave("consumer poll timeout has expired.").await;
                break;
            }

            self.begin_due_heartbeat();
            let pause = self.next_heartbeat.saturating_duration_since(Instant::now());
            let is_free = self.errands.len() < ERRANDS;
            tokio::select! {
                done = &mut work => return Ok(done),
                Some(Ok((cluster, call))) = self.errands.join_next() => self.apply_coordinator_reply(cluster, call)?,
                () = sleep(if is_free { pause.min(left) } else { left }) => {}
            }
        }
        Ok(work.await)
    }

    /// Takes back the records of the last poll from this offset on, so that no commit passes them.
    pub fn rewind(&mut self, partition: TopicPartition, offset: i64) {
        self.fetcher.seek(partition, offset);
    }

    /// Commits what was handed out, where commits go by themselves, and leaves the group.
    pub async fn close(mut self) {
        // An earlier commit that is not sent yet must not overwrite the last one.
        self.errands.abort_all();
        self.commit().await;
        if let Some(membership) = &mut self.membership {
            membership.leave("the consumer is being closed").await;
        }
    }

    /// Metadata, membership and commits, as far as they are due.
    async fn poll_background(&mut self) -> Result<(), ConsumerError> {
        let now = Instant::now();
        if now >= self.next_metadata {
            self.refresh_topics().await?;
        }

        if self.membership.is_none() {
            self.start_without_group();
            return self.look_up_positions().await;
        }

        while let Some(Ok((cluster, call))) = self.errands.try_join_next() {
            self.apply_coordinator_reply(cluster, call)?;
        }

        if self.joined {
            self.begin_due_heartbeat();
        }

        let is_free = self.errands.len() < ERRANDS;
        if self.joined && is_free && now >= self.next_commit {
            if let Some(commit) = self.begin_commit() {
                self.errands.spawn(commit);
            }
        }

        // A member whose topics were deleted joins too, because its group would wait for it.
        let is_member = self.membership.as_ref().is_some_and(Membership::is_known);
        if !self.joined && (is_member || !self.known.is_empty()) {
            self.join().await?;
        }
        self.look_up_positions().await
    }

    fn begin_due_heartbeat(&mut self) {
        let Some(membership) = &self.membership else {
            return;
        };

        let now = Instant::now();
        if now >= self.next_heartbeat && self.errands.len() < ERRANDS {
            self.errands.spawn(membership.heartbeat());
            self.next_heartbeat = now + membership.heartbeat_interval();
        }
    }

    async fn refresh_topics(&mut self) -> Result<(), ConsumerError> {
        let cluster = self.fetcher.cluster();
        let answer = match &self.subscription {
            Subscription::Topics(topics) => {
                let names: Vec<&str> = topics.iter().map(Str::as_str).collect();
                cluster.fetch_metadata_or_create(&names).await
            }
            Subscription::Partition((topic, _), _) => {
                cluster.fetch_metadata_or_create(&[topic]).await
            }
            Subscription::Pattern(_) => cluster.fetch_metadata(None).await,
        };

        let backoff = self.options.retry_backoff;
        let mut next = self.options.metadata_max_age;
        match answer {
            Ok(metadata) => {
                let (known, missing) = self.count_partitions(&metadata)?;
                if missing {
                    next = backoff;
                }

                // A group rebalances if the partitions have changed. A consumer of a single partition continues.
                if let Some(membership) = &mut self.membership {
                    let is_outdated = membership.has_outdated_shares().await;
                    self.joined &= known == self.known && !is_outdated;
                    if membership.has_empty_topic() {
                        next = next.min(Duration::from_secs(1));
                    }
                }
                self.known = known;
            }
            Err(error) => {
                warn_once!(&mut self.reported, error.to_string());
                next = backoff;
            }
        }

        self.next_metadata = Instant::now() + next;
        Ok(())
    }

    /// The partitions of what is read, and whether something of it is not there yet.
    fn count_partitions(
        &mut self,
        metadata: &MetadataResponse,
    ) -> Result<(BTreeMap<Str, usize>, bool), ConsumerError> {
        let mut known = BTreeMap::new();
        let mut missing = false;
        for topic in &metadata.topics {
            let Some(name) = &topic.name else { continue };
            if let Subscription::Pattern(wanted) = &self.subscription {
                let is_excluded = topic.is_internal && self.options.excludes_internal_topics;
                if is_excluded || !wanted(name) {
                    continue;
                }
            }

            match topic.error_code {
                ErrorCode::NONE => {
                    known.insert(name.detach(), topic.partitions.len());
                }
                error if may_come(error) => {
                    missing = true;
                    let line = self.fetcher.cluster().explain_missing_topic(name, error);
                    warn_once!(&mut self.reported, line);
                }
                error => {
                    let topic = name.detach();
                    return Err(ConsumerError::Topic { topic, error });
                }
            }
        }
        Ok((known, missing))
    }

    fn start_without_group(&mut self) {
        let Subscription::Partition(partition, start) = &self.subscription else {
            return;
        };
        if self.joined || self.known.is_empty() {
            return;
        }

        let partition = partition.clone();
        let start = *start;
        self.joined = true;

        if start < 0 {
            self.queue_offset_lookup([(partition, start)]);
        } else {
            self.fetcher.seek(partition, start);
        }
    }

    async fn join(&mut self) -> Result<(), ConsumerError> {
        let begun = match self.rebalancing {
            Duration::ZERO => self.created,
            _ => Instant::now(),
        };
        self.errands = JoinSet::new();

        // A position in a deleted topic must not reach a new topic of the same name.
        let mut positions = self.fetcher.positions().clone();
        positions.retain(|(topic, _), _| self.known.contains_key(topic));
        self.fetcher.assign(positions);
        self.commit().await;

        let topics: Vec<Str> = match &self.subscription {
            Subscription::Topics(topics) => topics.clone(),
            _ => self.known.keys().cloned().collect(),
        };
        let Some(membership) = &mut self.membership else {
            return Ok(());
        };

        let mut kept = self.fetcher.positions().clone();
        self.fetcher.assign(BTreeMap::new());
        self.unplaced.clear();
        let assigned = membership.join(&topics).await?;
        let heartbeat = membership.heartbeat_interval();
        let must_confirm = membership.must_confirm();
        kept.retain(|partition, _| membership.has_kept(partition));

        // In these protocols the partitions arrive later, when other members have given them up.
        let may_arrive = membership.options().is_incremental
            || membership.chosen == Some(Assignor::CooperativeSticky);
        if assigned.is_empty() && !may_arrive && !self.known.is_empty() {
            let topics: Vec<&str> = self.known.keys().map(Str::as_str).collect();
            let line = format!(
                "this consumer gets no records: other members of its group have all partitions of {}. It gets some \
                 when one of them leaves; with a group of its own it reads everything",
                topics.join(", ")
            );
            warn_once!(&mut self.reported, line);
        }

        let added = assigned.iter().filter(|at| !kept.contains_key(at));
        let mut positions = self.starting_positions(&added.cloned().collect::<Vec<_>>()).await?;
        self.committed.retain(|at, _| kept.contains_key(at));
        self.committed.extend(positions.clone());
        positions.extend(kept);
        self.fetcher.assign(positions);

        let now = Instant::now();
        self.assigned = Some(assigned);
        self.rebalancing += now - begun;
        self.joined = true;
        self.next_heartbeat = if must_confirm { now } else { now + heartbeat };
        self.next_commit = now + self.options.auto_commit.unwrap_or(heartbeat);
        Ok(())
    }

    /// The positions at which the group resumes. The others are looked for.
    async fn starting_positions(
        &mut self,
        assigned: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>, ConsumerError> {
        let mut positions = BTreeMap::new();
        if assigned.is_empty() {
            return Ok(positions);
        }
        let Some(membership) = self.membership.as_mut() else {
            return Ok(positions);
        };

        let group = membership.options().group.clone();
        loop {
            let coordinator = match membership.find_coordinator().await {
                Ok(coordinator) => coordinator,
                Err(error) if error.is_retriable() => {
                    warn_once!(&mut self.reported, error.to_string());
                    sleep(self.options.retry_backoff).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };

            let error = match fetch_committed(&coordinator, &group, Some(assigned), true).await {
                Ok(Ok(found)) => {
                    positions.extend(found);
                    break;
                }
                Ok(Err(error)) if error.is_retriable() => error.to_string(),
                Ok(Err(error)) => {
                    let message = String::new();
                    let refused = GroupError::Refused { group, error, message };
                    return Err(refused.into());
                }
                Err(error) => error.to_string(),
            };
            warn_once!(&mut self.reported, error);
            sleep(self.options.retry_backoff).await;
        }

        let mut fresh = Vec::new();
        for partition in assigned {
            if !positions.contains_key(partition) {
                fresh.push((partition.clone(), self.reset_time(partition)?));
            }
        }

        if self.options.from_beginning {
            self.log_committed(&group, &positions);
        }

        self.queue_offset_lookup(fresh);
        Ok(positions)
    }

    /// Logs the offsets that a group starts from, which Java does not.
    fn log_committed(&mut self, group: &str, committed: &BTreeMap<TopicPartition, i64>) {
        let read = committed.iter().find(|(_, offset)| **offset > 0);
        if let Some(((topic, partition), offset)) = read {
            let line = format!(
                "group {group} has read {topic}-{partition} up to offset {offset} and goes on there, not from the \
                 beginning: take another group, or set its offsets back (kafka-consumer-groups --reset-offsets \
                 --to-earliest)"
            );
            warn_once!(&mut self.reported, line);
        }
    }

    fn reset_time(&self, partition: &TopicPartition) -> Result<i64, ConsumerError> {
        match self.options.reset {
            Reset::Earliest => Ok(EARLIEST),
            Reset::Latest => Ok(LATEST),
            Reset::None => {
                Err(ConsumerError::NoOffset { topic: partition.0.clone(), partition: partition.1 })
            }
        }
    }

    /// Looks up the start offsets of partitions that begin at a time.
    fn queue_offset_lookup(&mut self, times: impl IntoIterator<Item = (TopicPartition, i64)>) {
        let now = Instant::now();
        if self.unplaced.is_empty() {
            self.waiting_since = now;
            self.next_placing = now;
        }
        self.unplaced.extend(times);
    }

    /// Asks where to begin, if something waits for that. What has no leader holds nothing else up.
    async fn look_up_positions(&mut self) -> Result<(), ConsumerError> {
        /// A new topic has its leaders sooner.
        const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

        let now = Instant::now();
        if self.unplaced.is_empty() || now < self.next_placing {
            return Ok(());
        }

        self.next_placing = now + self.options.retry_backoff;
        let isolation = i8::from(self.options.fetch.read_committed);
        let asked = list_reachable_offsets(self.fetcher.cluster(), &self.unplaced, isolation).await;
        let found = match asked {
            Ok((found, unreachable)) => {
                if let Some(error) = unreachable {
                    warn_once!(&mut self.reported, error.to_string());
                }
                found
            }
            Err(error) => {
                warn_once!(&mut self.reported, error.to_string());
                return Ok(());
            }
        };

        for (partition, offset) in found {
            match offset {
                Ok(offset) => {
                    // The position is committed like any other: records that arrive while no member reads belong to this
                    // group too.
                    self.unplaced.remove(&partition);
                    self.fetcher.seek(partition, offset.max(0));
                }
                Err(error) if error.is_retriable() => {}
                Err(error) => return Err(partition_error(partition, error)),
            }
        }

        if !self.unplaced.is_empty() && now - self.waiting_since >= LEADER_TIMEOUT {
            let waiting = self.unplaced.keys().map(|(topic, n)| format!("{topic}-{n}"));
            let line = format!(
                "{} cannot be read while the broker that leads them is away",
                waiting.collect::<Vec<_>>().join(", ")
            );
            warn_once!(&mut self.reported, line);
        }
        Ok(())
    }

    fn handle_fetch_error(&mut self, failure: PartitionFailure) -> Result<(), ConsumerError> {
        let (partition, offset) = match failure {
            PartitionFailure::Refused(partition, error) => {
                return Err(partition_error(partition, error));
            }
            PartitionFailure::OutOfRange(partition, offset) => (partition, offset),
        };
        let time = self.reset_time(&partition)?;

        tracing::warn!(
            "Fetch position {offset} is out of range for partition {}-{}, resetting offset",
            partition.0,
            partition.1
        );
        self.fetcher.unassign(&partition);
        self.queue_offset_lookup([(partition, time)]);
        Ok(())
    }

    /// Commits all positions if one has moved, where that goes by itself. So a group's offsets are those of all its
    /// partitions, empty ones included.
    fn begin_commit(
        &mut self,
    ) -> Option<impl Future<Output = (Cluster, CoordinatorCall)> + Send + use<>> {
        self.next_commit = Instant::now() + self.options.auto_commit?;
        self.commit_positions()
    }

    fn commit_positions(
        &self,
    ) -> Option<impl Future<Output = (Cluster, CoordinatorCall)> + Send + use<>> {
        let membership = self.membership.as_ref().filter(|m| m.is_known())?;
        let positions = self.fetcher.positions();
        let mut all = positions.iter();
        let has_moved = all.any(|(partition, at)| self.committed.get(partition) != Some(at));
        has_moved.then(|| membership.commit(positions.clone()))
    }

    /// Commits and waits for the answer. Retries for a while where that may help. A commit that fails is no failure of
    /// the consumer.
    async fn commit(&mut self) {
        const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

        let begun = Instant::now();
        while let Some(commit) = self.begin_commit() {
            let (cluster, call) = commit.await;
            let may_pass = match &call {
                CoordinatorCall::Commit(_, Ok(refused)) => {
                    refused.iter().any(|(_, e)| e.is_retriable())
                }
                CoordinatorCall::Commit(_, Err(error)) => error.is_retriable(),
                CoordinatorCall::Heartbeat(_) | CoordinatorCall::IncrementalHeartbeat(_) => false,
            };

            let _ = self.apply_coordinator_reply(cluster, call);
            if !may_pass || begun.elapsed() >= CLOSE_TIMEOUT {
                return;
            }
            sleep(self.options.retry_backoff).await;
        }
    }

    /// Commits what was handed out. Gives the offsets, and why they were not committed.
    pub async fn commit_now(&mut self) -> Option<(BTreeMap<TopicPartition, i64>, Option<String>)> {
        let (cluster, errand) = self.commit_positions()?.await;
        let (CoordinatorCall::Commit(offsets, answer), Some(membership)) =
            (errand, &mut self.membership)
        else {
            return None;
        };

        membership.set_cluster(cluster);
        let refused = match answer {
            Ok(refused) => refused.first().map(|(_, error)| error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if refused.is_none() {
            self.committed.extend(offsets.clone());
        }
        Some((offsets, refused))
    }

    fn apply_coordinator_reply(
        &mut self,
        cluster: Cluster,
        errand: CoordinatorCall,
    ) -> Result<(), ConsumerError> {
        let Some(membership) = &mut self.membership else {
            return Ok(());
        };

        membership.set_cluster(cluster);
        match errand {
            CoordinatorCall::Heartbeat(answer) => self.joined &= membership.is_member(answer)?,
            CoordinatorCall::IncrementalHeartbeat(answer) => {
                self.joined &= membership.is_reconciled(answer)?
            }
            CoordinatorCall::Commit(offsets, Ok(refused)) if refused.is_empty() => {
                self.committed.extend(offsets);
            }
            CoordinatorCall::Commit(_, Ok(refused)) => {
                for ((topic, partition), error) in refused {
                    let line = format!("Offset commit of {topic}-{partition} failed: {error}");
                    warn_once!(&mut self.reported, line);
                }
            }
            CoordinatorCall::Commit(_, Err(error)) => {
                warn_once!(&mut self.reported, error.to_string())
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::metadata::MetadataResponseTopic;

    use super::super::connection::Options;
    use super::*;

    #[test]
    fn a_topic_that_can_not_be_made_yet_is_waited_for() {
        let options = ConsumerOptions {
            fetch: FetchOptions::default(),
            reset: Reset::Latest,
            from_beginning: false,
            auto_commit: None,
            metadata_max_age: Duration::ZERO,
            retry_backoff: Duration::ZERO,
            max_poll_records: 1,
            excludes_internal_topics: true,
        };
        let cluster = Cluster::new(Vec::new(), Options::default());
        let subscription = Subscription::Topics(vec!["t".into()]);
        let mut consumer = Consumer::new(cluster, None, subscription, options);
        let mut answer = |error_code| {
            let topic = MetadataResponseTopic {
                error_code,
                name: Some("t".into()),
                ..MetadataResponseTopic::default()
            };
            let answer = consumer.count_partitions(&MetadataResponse {
                topics: vec![topic],
                ..MetadataResponse::default()
            });
            answer.map_err(|error| error.to_string())
        };
        assert_eq!(answer(ErrorCode::INVALID_REPLICATION_FACTOR), Ok((BTreeMap::new(), true)));
        let refused = "topic t: INVALID_TOPIC_EXCEPTION".to_owned();
        assert_eq!(answer(ErrorCode::INVALID_TOPIC_EXCEPTION), Err(refused));
    }
}
