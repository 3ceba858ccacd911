//! Fetches records of given partitions from their leaders, all leaders at once, one request each
//! (Java: `Fetcher`, `CompletedFetch`). Knows nothing of groups; resets no offset by itself.
#![allow(clippy::disallowed_methods, reason = "a driver: looks for leaders by the clock")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use proto::kafka::{ErrorCode, Str};
use proto::records::{Batch, Batches, Bookmark, ControlType, Record, TimestampType};
use tokio::task::JoinSet;

use super::cluster::Cluster;
use super::connection::{CallError, Connection};
use super::offsets::{TopicPartition, group_by_topic};

/// Limits of a fetch, named as in Java's `ConsumerConfig`.
#[derive(Debug, Clone, Copy)]
pub struct FetchOptions {
    pub max_wait_ms: i32,
    pub min_bytes: i32,
    pub max_bytes: i32,
    pub max_partition_bytes: i32,
    /// skip what transactions have not committed
    pub read_committed: bool,
    pub check_crcs: bool,
}

impl Default for FetchOptions {
    fn default() -> Self {
        Self {
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 50 << 20,
            max_partition_bytes: 1 << 20,
            read_committed: false,
            check_crcs: true,
        }
    }
}

/// Minimum interval between lookups of leaders (Java: `retry.backoff.ms`).
pub const LEADER_LOOKUP_BACKOFF: Duration = Duration::from_millis(100);

/// The most that one batch may grow to when it is decompressed.
pub(super) const MAX_BATCH: usize = 1 << 30;

/// A record, where it stands, and what its timestamp means.
#[derive(Debug)]
pub struct Delivered<'a> {
    pub topic: &'a Str,
    pub partition: i32,
    /// `None` for records of the format before timestamps
    pub timestamp_type: Option<TimestampType>,
    /// `None` outside share groups
    pub delivery_count: Option<i16>,
    pub record: Record<'a>,
}

/// Obstacle to fetching a partition.
#[derive(Debug)]
pub enum PartitionFailure {
    /// the position is before the log's start or behind its end
    OutOfRange(TopicPartition, i64),
    Refused(TopicPartition, ErrorCode),
}

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error(
        "Received exception when fetching the next record from {topic}-{partition}. If needed, \
         please seek past the record to continue consumption. ({reason})"
    )]
    Unreadable { topic: Str, partition: i32, reason: String },
}

#[derive(Debug, Default)]
struct Fetched {
    partition: TopicPartition,
    /// the batches that are not yet handed out completely
    records: Bytes,
    /// transactions that were aborted: first offset, producer
    aborted: BTreeSet<(i64, i64)>,
    /// the producers whose aborted transaction has begun
    aborting: BTreeSet<i64>,
    /// whether a record was handed out
    has_begun: bool,
    /// the place in the first batch and its decompressed records, so that a large batch is decoded once for many polls
    bookmark: Option<Bookmark>,
    scratch: Vec<u8>,
}

/// Answer of a leader, with its connection.
type Answered = Result<(Connection, FetchResponse), CallError>;
/// The leader, and what was asked of it from which offset on.
type Answer = (i32, BTreeMap<TopicPartition, i64>, Answered);

#[derive(Debug)]
pub struct Fetcher {
    cluster: Cluster,
    options: FetchOptions,
    /// the next offset to hand out
    positions: BTreeMap<TopicPartition, i64>,
    leaders: BTreeMap<TopicPartition, i32>,
    busy: BTreeSet<i32>,
    running: JoinSet<Answer>,
    buffered: VecDeque<Fetched>,
    /// why a leader could not be asked
    unreachable: Option<CallError>,
    next_search: Instant,
    /// the number of partitions of each topic in the last lookup of leaders
    partition_counts: BTreeMap<Str, usize>,
}

impl Fetcher {
    pub fn new(cluster: Cluster, options: FetchOptions) -> Self {
        Self {
            cluster,
            options,
            positions: BTreeMap::new(),
            leaders: BTreeMap::new(),
            busy: BTreeSet::new(),
            running: JoinSet::new(),
            buffered: VecDeque::new(),
            unreachable: None,
            next_search: Instant::now(),
            partition_counts: BTreeMap::new(),
        }
    }

    /// Why a leader could not be asked since this was last looked at.
    pub fn take_unreachable(&mut self) -> Option<CallError> {
        self.unreachable.take()
    }

    /// Returns the sizes of the topics whose leaders were looked up since the last call. A deleted topic has no partitions.
    pub(super) fn take_partition_counts(&mut self) -> BTreeMap<Str, usize> {
        std::mem::take(&mut self.partition_counts)
    }

    pub fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    pub fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.positions
    }

    /// Fetches these partitions from now on, and no others.
    pub fn assign(&mut self, positions: BTreeMap<TopicPartition, i64>) {
        self.running = JoinSet::new();
        self.busy.clear();
        self.buffered.clear();
        self.positions = positions;
    }

    pub fn seek(&mut self, partition: TopicPartition, offset: i64) {
        self.buffered.retain(|f| f.partition != partition);
        self.positions.insert(partition, offset);
    }

    /// Stops fetching this partition until the next seek.
    pub fn unassign(&mut self, partition: &TopicPartition) {
        self.buffered.retain(|f| f.partition != *partition);
        self.positions.remove(partition);
    }

    pub fn has_records(&self) -> bool {
        !self.buffered.is_empty()
    }

    /// Sends a request to each leader that has none in flight, and looks up unknown leaders. Returns whether a partition
    /// still has no leader. If so, the caller retries after [`LEADER_LOOKUP_BACKOFF`].
    pub async fn start(&mut self) -> Result<bool, CallError> {
        if !self.send_fetches() {
            return Ok(false);
        }
        if Instant::now() < self.next_search {
            return Ok(true);
        }
        let found = self.find_leaders().await;
        self.next_search = Instant::now() + LEADER_LOOKUP_BACKOFF;
        found?;
        Ok(self.send_fetches())
    }

    /// A leader that cannot be reached holds up no other.
    fn send_fetches(&mut self) -> bool {
        let waiting: BTreeSet<&TopicPartition> =
            self.buffered.iter().map(|f| &f.partition).collect();
        let mut by_leader: BTreeMap<i32, Vec<(TopicPartition, i64)>> = BTreeMap::new();
        let mut leaderless = false;
        for (partition, position) in &self.positions {
            match self.leaders.get(partition) {
                None => leaderless = true,
                Some(leader) if self.busy.contains(leader) || waiting.contains(partition) => {}
                Some(leader) => {
                    let asked = by_leader.entry(*leader).or_default();
                    asked.push((partition.clone(), *position));
                }
            }
        }

        for (leader, asked) in by_leader {
            let partitions = asked.iter().cloned().collect();
            let options = self.options;
            let reached = self.cluster.start_connect(leader);
            self.busy.insert(leader);
            self.running.spawn(async move {
                let answered = async {
                    let connection = reached.await?;
                    let response = fetch(&connection, asked, options).await?;
                    Ok((connection, response))
                };
                (leader, partitions, answered.await)
            });
        }
        leaderless
    }

    /// Looks the leaders up again.
    async fn find_leaders(&mut self) -> Result<(), CallError> {
        let mut names: Vec<&str> = self.positions.keys().map(|(t, _)| t.as_str()).collect();
        names.dedup();
        let metadata = self.cluster.fetch_metadata(Some(&names)).await?;
        for topic in metadata.topics {
            let Some(name) = topic.name else { continue };
            self.partition_counts.insert(name.clone(), topic.partitions.len());
            for partition in topic.partitions {
                let id = (name.clone(), partition.partition_index);
                if partition.leader_id >= 0 {
                    self.leaders.insert(id, partition.leader_id);
                } else {
                    self.leaders.remove(&id);
                }
            }
        }
        Ok(())
    }

    /// Waits for one answer and takes its records in; forever when nothing is under way. May be
    /// dropped while it waits.
    pub async fn receive(&mut self) -> Vec<PartitionFailure> {
        let Some(done) = self.running.join_next().await else {
            return std::future::pending().await;
        };

        let Ok((leader, partitions, answer)) = done else {
            // A task that panicked: its leader is asked again.
            self.busy.clear();
            return Vec::new();
        };

        self.busy.remove(&leader);
        match answer {
            Ok((connection, response)) => {
                self.cluster.cache_connection(leader, &connection);
                if response.error_code.is_none() {
                    return self.buffer_response(&partitions, response);
                }
            }
            Err(error) => self.unreachable = Some(error),
        }

        for partition in partitions.keys() {
            self.leaders.remove(partition);
        }
        Vec::new()
    }

    fn buffer_response(
        &mut self,
        asked: &BTreeMap<TopicPartition, i64>,
        response: FetchResponse,
    ) -> Vec<PartitionFailure> {
        let mut failures = Vec::new();
        // a partition whose leader has changed may have been asked for at both
        let answered = self.buffered.iter().map(|f| f.partition.clone());
        let answered: BTreeSet<TopicPartition> = answered.collect();
        for topic in response.responses {
            for data in topic.partitions {
                let partition = (topic.topic.clone(), data.partition_index);
                let Some(position) = self.positions.get(&partition).copied() else {
                    continue;
                };
                if asked.get(&partition) != Some(&position) || answered.contains(&partition) {
                    continue;
                }

                match data.error_code {
                    ErrorCode::NONE => {}
                    ErrorCode::OFFSET_OUT_OF_RANGE => {
                        failures.push(PartitionFailure::OutOfRange(partition, position));
                        continue;
                    }
                    // As Java's: this one passes, and records that are damaged do not.
                    ErrorCode::UNKNOWN_SERVER_ERROR => {
                        let (topic, index) = &partition;
                        tracing::warn!("Unknown server error while fetching {topic}-{index}");
                        self.leaders.remove(&partition);
                        continue;
                    }
                    error if error.is_retriable() && error != ErrorCode::CORRUPT_MESSAGE => {
                        self.leaders.remove(&partition);
                        continue;
                    }
                    error => {
                        failures.push(PartitionFailure::Refused(partition, error));
                        continue;
                    }
                }

                let aborted = data.aborted_transactions.unwrap_or_default();
                if let Some(records) = data.records.bytes().filter(|b| !b.is_empty()) {
                    self.buffered.push_back(Fetched {
                        partition,
                        records: records.clone(),
                        aborted: aborted.iter().map(|a| (a.first_offset, a.producer_id)).collect(),
                        ..Fetched::default()
                    });
                }
            }
        }
        failures
    }

    /// Hands out what was fetched, record by record, until `each` breaks; the position follows. The next call continues there.
    pub fn drain_records(
        &mut self,
        each: &mut impl FnMut(Delivered<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, FetchError> {
        while let Some(mut fetched) = self.buffered.pop_front() {
            let Some(position) = self.positions.get_mut(&fetched.partition) else {
                continue;
            };

            let before = *position;
            let flow = deliver_records(&mut fetched, position, self.options, each)?;
            if flow.is_break() {
                fetched.has_begun = true;
                self.buffered.push_front(fetched);
                return Ok(flow);
            }

            if *position == before && !fetched.has_begun {
                return Err(decode_error(
                    &fetched.partition,
                    "it is larger than fetch.max.bytes and max.partition.fetch.bytes".to_owned(),
                ));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

pub(super) fn decode_error(partition: &TopicPartition, reason: String) -> FetchError {
    FetchError::Unreadable { topic: partition.0.clone(), partition: partition.1, reason }
}

async fn fetch(
    connection: &Connection,
    asked: Vec<(TopicPartition, i64)>,
    options: FetchOptions,
) -> Result<FetchResponse, CallError> {
    // From 13 on topics go by id alone.
    let version = connection.version_of::<FetchRequest>()?.min(12);
    let topics = group_by_topic(asked).into_iter().map(|(topic, partitions)| {
        let partition = |(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: options.max_partition_bytes,
            ..FetchPartition::default()
        };
        FetchTopic {
            topic,
            partitions: partitions.into_iter().map(partition).collect(),
            ..FetchTopic::default()
        }
    });

    let request = FetchRequest {
        max_wait_ms: options.max_wait_ms,
        min_bytes: options.min_bytes,
        max_bytes: options.max_bytes,
        isolation_level: i8::from(options.read_committed),
        topics: topics.collect(),
        ..FetchRequest::default()
    };
    let waits = Duration::from_millis(u64::try_from(options.max_wait_ms).unwrap_or(0));
    connection.with_extra_timeout(waits).call_with_version(version, &request).await
}

fn deliver_records(
    fetched: &mut Fetched,
    position: &mut i64,
    options: FetchOptions,
    each: &mut impl FnMut(Delivered<'_>) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, FetchError> {
    let failed = |e: proto::records::RecordsError| decode_error(&fetched.partition, e.to_string());
    let Fetched { records: unread, aborted: starting, aborting, scratch, .. } = fetched;
    let batches = unread.clone();
    for batch in Batches::new(&batches) {
        let batch = batch.map_err(failed)?;
        let bookmark = fetched.bookmark.take();
        if options.check_crcs && bookmark.is_none() {
            batch.check_crc().map_err(failed)?;
        }

        let producer = batch.header.producer_id;
        if options.read_committed {
            while let Some(first) =
                starting.first().filter(|(from, _)| *from <= batch.header.last_offset())
            {
                aborting.insert(first.1);
                starting.pop_first();
            }
        }

        if batch.header.is_control() {
            if is_abort(&batch, scratch).map_err(failed)? {
                aborting.remove(&producer);
            }
        } else if !(batch.header.is_transactional() && aborting.contains(&producer)) {
            let stamp = (batch.header.magic > 0).then_some(batch.header.timestamp_type());
            let records = match bookmark {
                Some(bookmark) => batch.records_from(scratch, bookmark),
                None => batch.records(scratch, MAX_BATCH),
            };
            let mut records = records.map_err(failed)?;
            while let Some(record) = records.next() {
                let record = record.map_err(failed)?;
                if record.offset < *position {
                    continue;
                }

                *position = record.offset + 1;
                let flow = each(Delivered {
                    topic: &fetched.partition.0,
                    partition: fetched.partition.1,
                    timestamp_type: stamp,
                    delivery_count: None,
                    record,
                });
                if flow.is_break() {
                    fetched.bookmark = records.bookmark();
                    return Ok(flow);
                }
            }
        }
        *position = (*position).max(batch.header.next_offset());
        unread.advance(batch.bytes.len());
    }
    Ok(ControlFlow::Continue(()))
}

fn is_abort(
    batch: &Batch<'_>,
    scratch: &mut Vec<u8>,
) -> Result<bool, proto::records::RecordsError> {
    match batch.records(scratch, MAX_BATCH)?.next() {
        Some(record) => Ok(ControlType::from_record(&record?)? == ControlType::Abort),
        None => Ok(false),
    }
}
