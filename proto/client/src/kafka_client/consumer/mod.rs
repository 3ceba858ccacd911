//! A consumer: the topics that it follows, and the records that it hands out (Java: `KafkaConsumer`). `group` has its
//! rebalances, heartbeats and commits.

mod group;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use proto::kafka::{ErrorCode, Str};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::group::Committed;
use super::cluster::Cluster;
use super::fetcher::{
    Delivered, FetchError, FetchOptions, Fetcher, PartitionFailure, Progress, warn_of_truncation,
};
use super::membership::{GroupError, GroupOptions, Heartbeat, Membership};
use super::offsets::{EARLIEST, LATEST, TopicPartition};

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
    pub max_poll_records: usize,
    /// `exclude.internal.topics`, for a pattern
    pub excludes_internal_topics: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum ConsumerError {
    #[error(transparent)]
    Group(#[from] GroupError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("Undefined offset with no reset policy for partitions: [{topic}-{partition}]")]
    NoOffset { topic: Str, partition: i32 },
    #[error(
        "Detected truncated partitions: {topic}-{partition} has lost its records from offset {end} on, and there is no reset policy"
    )]
    Truncated { topic: Str, partition: i32, end: i64 },
    #[error("topic {topic}: {error}")]
    Topic { topic: Str, error: ErrorCode },
    #[error("{topic}-{partition}: {error}")]
    Partition { topic: Str, partition: i32, error: ErrorCode },
}

pub struct Consumer {
    cluster: Cluster,
    fetcher: Fetcher,
    membership: Option<Membership>,
    subscription: Subscription,
    options: ConsumerOptions,
    /// partitions of each topic that is read, by the last metadata
    known: BTreeMap<Str, usize>,
    joined: bool,
    /// Heartbeats and commits are tasks, so an absent coordinator holds up no records.
    heartbeats: JoinSet<Result<Heartbeat, GroupError>>,
    commits: JoinSet<Committed>,
    next_heartbeat: Instant,
    last_commit: Instant,
    committed: BTreeMap<TopicPartition, i64>,
    /// the first offset of each partition that was handed out, and that no commit may pass yet
    pending: BTreeMap<TopicPartition, i64>,
    /// set by a rebalance, until the caller takes it
    assigned: Option<Vec<TopicPartition>>,
    rebalancing: Duration,
    created: Instant,
}

impl Consumer {
    /// `group`: for subscriptions that are shared in a group.
    pub fn new(
        cluster: Cluster,
        group: Option<GroupOptions>,
        subscription: Subscription,
        options: ConsumerOptions,
    ) -> Self {
        let mut fetcher = Fetcher::new(cluster.clone(), options.fetch);
        match &subscription {
            Subscription::Topics(topics) => fetcher.leaders.set_topics(Some(topics.clone())),
            Subscription::Pattern(_) => fetcher.leaders.set_topics(None),
            Subscription::Partition(partition, start) => fetcher.seek(partition.clone(), *start),
        }

        let now = Instant::now();
        Self {
            membership: group.map(|group| Membership::new(cluster.clone(), group)),
            cluster,
            fetcher,
            subscription,
            options,
            known: BTreeMap::new(),
            joined: false,
            heartbeats: JoinSet::new(),
            commits: JoinSet::new(),
            next_heartbeat: now,
            last_commit: now,
            committed: BTreeMap::new(),
            pending: BTreeMap::new(),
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

    /// Fetches until [`Self::drain_records`] has records, or `wait` has passed. Returns whether it has any. If a
    /// rebalance becomes due while records are [pending](Self::set_pending), it returns first, so that the caller can finish them.
    pub async fn poll(&mut self, wait: Option<Duration>) -> Result<bool, ConsumerError> {
        let begun = Instant::now();
        let returns_for_rebalance = self.joined && !self.pending.is_empty();

        // One fetch serves many polls without a wait, and requests in flight need their turn.
        tokio::task::yield_now().await;
        loop {
            self.take_coordinator_answers()?;
            if returns_for_rebalance && self.is_rebalance_due() {
                return Ok(false);
            }

            self.poll_group().await?;
            let pause = self.begin_due_heartbeat();
            let left = wait.unwrap_or(Duration::MAX).saturating_sub(begun.elapsed());
            if self.fetcher.has_records() || left.is_zero() {
                return Ok(self.fetcher.has_records());
            }

            tokio::select! {
                progress = self.fetcher.advance() => match progress {
                    Progress::Answer(failures) => failures.into_iter().try_for_each(|one| self.on_failure(one))?,
                    Progress::Metadata => self.on_metadata()?,
                    Progress::None => {}
                },
                Some(Ok(answer)) = self.heartbeats.join_next() => self.on_heartbeat(answer)?,
                () = sleep(pause.min(left)) => {}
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

    /// Sets the offset of a partition's next record, which is also the one that is committed.
    pub fn seek(&mut self, partition: TopicPartition, offset: i64) {
        self.fetcher.seek(partition, offset);
    }

    fn on_metadata(&mut self) -> Result<(), ConsumerError> {
        let topics = self.fetcher.leaders.topics();
        let mut known = BTreeMap::new();
        for (name, topic) in topics {
            let is_excluded = topic.is_internal && self.options.excludes_internal_topics;
            let is_read = match &self.subscription {
                Subscription::Topics(names) => names.contains(name),
                Subscription::Pattern(fits) => !is_excluded && fits(name),
                Subscription::Partition(..) => true,
            };
            match topic.refusal {
                Some(error) if is_read => {
                    return Err(ConsumerError::Topic { topic: name.clone(), error });
                }
                None if is_read && !topic.partitions.is_empty() => {
                    known.insert(name.clone(), topic.partitions.len());
                }
                _ => {}
            }
        }

        // As in Java, the consumer goes on waiting, because the partition may be added.
        if let Subscription::Partition((topic, index), _) = &self.subscription
            && let (Some(count), None) =
                (known.get(topic), self.fetcher.leaders.entry(topic, *index))
        {
            let last = count - 1;
            self.cluster.warn(format!(
                "partition {topic}-{index} does not exist: the topic's last partition is {last}"
            ));
        }

        // A group rebalances if the partitions have changed. Its leader also watches the topics of the other members.
        let count_of = |name| topics.get(name).map_or(0, |topic| topic.partitions.len() as i32);
        let mut shared = self.membership.iter().flat_map(|membership| &membership.shared);
        self.joined &= known == self.known && shared.all(|(name, count)| count_of(name) == *count);
        self.known = known;
        Ok(())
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

    /// As in Java, a consumer without a reset policy does not move by itself.
    fn on_truncation(&mut self, partition: TopicPartition, end: i64) -> Result<(), ConsumerError> {
        if self.options.reset == Reset::None {
            let (topic, partition) = partition;
            return Err(ConsumerError::Truncated { topic, partition, end });
        }

        warn_of_truncation(&partition, end);
        self.reset_position(partition, end);
        Ok(())
    }

    /// The consumer may reach its committed offset again, and must then commit that offset's new epoch.
    fn reset_position(&mut self, partition: TopicPartition, offset: i64) {
        self.committed.remove(&partition);
        self.fetcher.seek(partition, offset);
    }

    fn on_failure(&mut self, failure: PartitionFailure) -> Result<(), ConsumerError> {
        let (partition, offset) = match failure {
            PartitionFailure::Refused((topic, partition), error) => {
                return Err(ConsumerError::Partition { topic, partition, error });
            }
            PartitionFailure::Truncated(partition, end) => {
                return self.on_truncation(partition, end);
            }
            PartitionFailure::OutOfRange(partition, offset) => (partition, offset),
        };
        let time = self.reset_time(&partition)?;

        tracing::warn!(
            "Fetch position {offset} is out of range for partition {}-{}, resetting offset",
            partition.0,
            partition.1
        );
        self.reset_position(partition, time);
        Ok(())
    }
}
