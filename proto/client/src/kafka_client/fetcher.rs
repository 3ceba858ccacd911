//! Fetches records of given partitions from their leaders, all leaders at once, one request each
//! (Java: `Fetcher`, `CompletedFetch`). Knows nothing of groups; resets no offset by itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::{Buf, Bytes};
use proto::kafka::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
};
use proto::kafka::{ErrorCode, Str};
use proto::records::{Batch, Batches, Bookmark, ControlType, Record, TimestampType};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, Leader, Leaders, is_passing};
use super::connection::{CallError, Connection};
use super::epochs::{Epochs, LastBatch};
use super::offsets::{ByPartition, GroupOffset, TopicPartition, ask_for_offsets};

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
    pub metadata_max_age: Duration,
}

impl FetchOptions {
    pub(super) fn max_wait(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.max_wait_ms).unwrap_or(0))
    }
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
            metadata_max_age: Duration::from_mins(5),
        }
    }
}

/// The longest wait of [`Fetcher::advance`], after which it notices a silent leader.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// A new topic has its leaders sooner.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// the log was cut below the position, at this offset
    Truncated(TopicPartition, i64),
    Refused(TopicPartition, ErrorCode),
}

/// Tells the user that a consumer goes back to the end of a log that was cut.
pub fn warn_of_truncation((topic, index): &TopicPartition, end: i64) {
    tracing::warn!(
        "Truncation detected for partition {topic}-{index}: the log has lost its records from offset {end} on, so this \
         consumer continues there"
    );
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
    /// of the leader that has answered
    leader_epoch: i32,
    /// of the batch that was last begun
    batch_epoch: i32,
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

/// A partition in a request.
#[derive(Debug)]
struct Asked {
    partition: TopicPartition,
    /// its position, or the time whose offset is wanted
    at: i64,
    leader_epoch: i32,
    /// of the batch before its position, if the leader has to check that
    last_fetched_epoch: i32,
}

#[derive(Debug)]
enum Answer {
    Records(FetchResponse),
    Offsets(ByPartition),
}

/// The end of one wait of a fetcher.
#[derive(Debug)]
pub enum Progress {
    /// Records may have arrived.
    Answer(Vec<PartitionFailure>),
    Metadata,
    None,
}

#[derive(Debug)]
pub struct Fetcher {
    cluster: Cluster,
    pub(super) leaders: Leaders,
    options: FetchOptions,
    /// the next offset to hand out
    positions: BTreeMap<TopicPartition, i64>,
    epochs: Epochs,
    /// partitions that wait for their leader's answer where to begin, and the time that is asked for
    unplaced: BTreeMap<TopicPartition, i64>,
    /// when each partition has last got records
    served: BTreeMap<TopicPartition, Instant>,
    /// leaders with a request in flight, and when its answer is due
    busy: BTreeMap<i32, Instant>,
    running: JoinSet<(i32, Vec<Asked>, Result<Answer, CallError>)>,
    buffered: VecDeque<Fetched>,
    leaderless_since: Option<Instant>,
}

impl Fetcher {
    pub fn new(cluster: Cluster, options: FetchOptions) -> Self {
        Self {
            leaders: Leaders::new(cluster.clone(), Some(Vec::new()), options.metadata_max_age),
            cluster,
            options,
            positions: BTreeMap::new(),
            epochs: Epochs::default(),
            unplaced: BTreeMap::new(),
            served: BTreeMap::new(),
            busy: BTreeMap::new(),
            running: JoinSet::new(),
            buffered: VecDeque::new(),
            leaderless_since: None,
        }
    }

    pub fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.positions
    }

    /// Returns the offsets as a group commits them.
    pub(super) fn add_epochs(
        &self,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeMap<TopicPartition, GroupOffset> {
        let with_epoch = |(partition, &offset): (&TopicPartition, &i64)| {
            let leader_epoch = self.epochs.to_commit(partition, offset);
            (partition.clone(), GroupOffset { offset, leader_epoch })
        };
        offsets.iter().map(with_epoch).collect()
    }

    /// Returns the offsets to commit: each position, or the partition's first `pending` record, which its user does not have
    /// yet. A pending record sets no `committed` offset back, because another member may have read on meanwhile.
    pub fn offsets_to_commit(
        &self,
        pending: &BTreeMap<TopicPartition, i64>,
        committed: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeMap<TopicPartition, i64> {
        let mut offsets = self.positions.clone();
        for (partition, first) in pending {
            let limit = committed.get(partition).map_or(first, |offset| offset.max(first));
            if let Some(offset) = offsets.get_mut(partition) {
                *offset = (*offset).min(*limit);
            }
        }
        offsets
    }

    /// Takes the epoch of an offset at which a group continues.
    pub(super) fn record_committed(&mut self, partition: TopicPartition, committed: GroupOffset) {
        let GroupOffset { offset: position, leader_epoch: epoch } = committed;
        self.epochs.record(partition, LastBatch { position, written_in: epoch, seen_in: epoch });
    }

    /// Forgets the epochs of topics that are deleted or no longer read.
    pub(super) fn retain_epochs(&mut self, is_read: impl Fn(&Str) -> bool) {
        self.epochs.retain(|(topic, _)| is_read(topic));
    }

    /// Fetches these partitions from now on, and no others.
    pub fn assign(&mut self, positions: BTreeMap<TopicPartition, i64>) {
        self.running = JoinSet::new();
        self.busy.clear();
        self.buffered.clear();
        self.served.clear();
        self.unplaced.clear();
        self.positions.clear();
        for (partition, offset) in positions {
            self.seek(partition, offset);
        }
    }

    /// Sets a partition's position. For `EARLIEST` or `LATEST` it has none until its leader has answered.
    pub fn seek(&mut self, partition: TopicPartition, offset: i64) {
        self.leaders.add_topic(&partition.0);
        self.buffered.retain(|f| f.partition != partition);
        if offset < 0 {
            self.positions.remove(&partition);
            self.unplaced.insert(partition, offset);
        } else {
            self.unplaced.remove(&partition);
            self.positions.insert(partition, offset);
        }
    }

    pub fn has_records(&self) -> bool {
        !self.buffered.is_empty()
    }

    /// Sends the requests that are due, and waits for one event. The future may be dropped.
    pub async fn advance(&mut self) -> Progress {
        self.send_requests();
        tokio::select! {
            Some(Ok((leader, asked, answer))) = self.running.join_next() => {
                Progress::Answer(self.on_answer(leader, asked, answer))
            }
            has_answer = self.leaders.update() => if has_answer { Progress::Metadata } else { Progress::None },
            () = sleep(TICK) => Progress::None,
        }
    }

    /// Sends a request to each leader that has none in flight.
    pub fn send_requests(&mut self) {
        let waiting: BTreeSet<_> = self.buffered.iter().map(|f| &f.partition).collect();
        let mut by_leader: BTreeMap<i32, Vec<Asked>> = BTreeMap::new();
        let mut leaderless = Vec::new();
        for (partition, &at) in self.unplaced.iter().chain(&self.positions) {
            let (topic, index) = partition;
            let Some(Leader { id, epoch: leader_epoch }) = self.leaders.find(topic, *index) else {
                if self.leaders.entry(topic, *index).is_some_and(|leader| leader.id < 0) {
                    leaderless.push(format!("{topic}-{index}"));
                }
                continue;
            };

            if let Some(due) = self.busy.get(&id) {
                self.leaders.await_answer(*due);
            } else if !waiting.contains(partition) {
                let last_fetched_epoch = self.epochs.to_check(partition, at, leader_epoch);
                let partition = partition.clone();
                let asked = Asked { partition, at, leader_epoch, last_fetched_epoch };
                by_leader.entry(id).or_default().push(asked);
            }
        }

        self.report_leaderless(&leaderless);
        for (leader, asked) in by_leader {
            self.send_request(leader, asked);
        }
    }

    fn report_leaderless(&mut self, names: &[String]) {
        let since = self.leaderless_since.unwrap_or_else(Instant::now);
        self.leaderless_since = (!names.is_empty()).then_some(since);
        if !names.is_empty() && since.elapsed() >= LEADER_TIMEOUT {
            let names = names.join(", ");
            self.cluster
                .warn(format!("{names} cannot be read while the broker that leads them is away"));
        }
    }

    fn send_request(&mut self, leader: i32, mut asked: Vec<Asked>) {
        let needs_offsets = asked.iter().any(|one| one.at < 0);
        if needs_offsets {
            asked.retain(|one| one.at < 0);
        }
        // Only the first partition with records may exceed the limits of a fetch, so each one gets that place in turn.
        asked.sort_by_cached_key(|one| self.served.get(&one.partition).copied());

        let cluster = self.cluster.clone();
        let options = self.options;
        self.busy.insert(leader, Instant::now() + options.max_wait());
        self.running.spawn(async move {
            let answer = async {
                let connection = cluster.open_broker(leader).await?;
                if !needs_offsets {
                    return fetch(&connection, &asked, options).await.map(Answer::Records);
                }
                let times = asked.iter().map(|one| (one.partition.clone(), one.at)).collect();
                let isolation = i8::from(options.read_committed);
                ask_for_offsets(&connection, times, isolation).await.map(Answer::Offsets)
            };
            let answer = answer.await;
            (leader, asked, answer)
        });
    }

    fn on_answer(
        &mut self,
        leader: i32,
        asked: Vec<Asked>,
        answer: Result<Answer, CallError>,
    ) -> Vec<PartitionFailure> {
        self.busy.remove(&leader);
        let mut offsets = ByPartition::new();
        let mut records = BTreeMap::new();
        match answer {
            Ok(Answer::Offsets(found)) => offsets = found,
            Ok(Answer::Records(response)) => {
                for topic in response.responses {
                    for data in topic.partitions {
                        records.insert((topic.topic.clone(), data.partition_index), data);
                    }
                }
                // A broker answers without partitions to apply a quota.
                if records.is_empty() && response.error_code.is_none() {
                    return Vec::new();
                }
            }
            Err(error) => self.cluster.warn(error),
        }

        // A partition whose leader has changed may have been asked for at both.
        let answered: BTreeSet<_> = self.buffered.iter().map(|f| f.partition.clone()).collect();
        let mut failures = Vec::new();
        for Asked { partition, at, leader_epoch, .. } in asked {
            let wanted = self.positions.get(&partition).or(self.unplaced.get(&partition));
            let present = self.leaders.entry(&partition.0, partition.1).map(|leader| leader.id);
            if wanted != Some(&at) || present != Some(leader) || answered.contains(&partition) {
                continue;
            }

            let taken = match (records.remove(&partition), offsets.remove(&partition)) {
                (Some(data), _) if data.diverging_epoch.end_offset >= 0 => {
                    self.epochs.forget(&partition);
                    let end = data.diverging_epoch.end_offset;
                    if end < at {
                        failures.push(PartitionFailure::Truncated(partition, end));
                    }
                    continue;
                }
                (Some(data), _) => self.buffer(&partition, leader_epoch, data),
                (_, Some(offset)) => {
                    offset.map(|offset| self.seek(partition.clone(), offset.max(0)))
                }
                (None, None) => Err(ErrorCode::NETWORK_EXCEPTION),
            };
            let (topic, index) = &partition;
            if taken == Err(ErrorCode::UNKNOWN_SERVER_ERROR) {
                self.cluster.warn(format!("Unknown server error while fetching {topic}-{index}"));
            }
            match taken {
                Ok(()) => {}
                Err(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                    self.epochs.forget(&partition);
                    failures.push(PartitionFailure::OutOfRange(partition, at))
                }
                Err(error) if is_passing(error) => self.leaders.doubt(topic, *index, leader),
                Err(error) => failures.push(PartitionFailure::Refused(partition, error)),
            }
        }
        failures
    }

    fn buffer(
        &mut self,
        partition: &TopicPartition,
        leader_epoch: i32,
        data: PartitionData,
    ) -> Result<(), ErrorCode> {
        if data.error_code.is_some() {
            return Err(data.error_code);
        }

        let aborted = data.aborted_transactions.unwrap_or_default();
        if let Some(records) = data.records.bytes().filter(|b| !b.is_empty()) {
            self.served.insert(partition.clone(), Instant::now());
            self.buffered.push_back(Fetched {
                partition: partition.clone(),
                leader_epoch,
                records: records.clone(),
                aborted: aborted.iter().map(|a| (a.first_offset, a.producer_id)).collect(),
                ..Fetched::default()
            });
        }
        Ok(())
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
            if *position > before {
                let batch = LastBatch {
                    position: *position,
                    written_in: fetched.batch_epoch,
                    seen_in: fetched.leader_epoch,
                };
                self.epochs.record(fetched.partition.clone(), batch);
            }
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
    asked: &[Asked],
    options: FetchOptions,
) -> Result<FetchResponse, CallError> {
    // From 13 on topics go by id alone.
    let version = connection.version_of::<FetchRequest>()?.min(12);
    let partition = |one: &Asked| FetchPartition {
        partition: one.partition.1,
        fetch_offset: one.at,
        current_leader_epoch: if version >= 9 { one.leader_epoch } else { -1 },
        last_fetched_epoch: if version >= 12 { one.last_fetched_epoch } else { -1 },
        partition_max_bytes: options.max_partition_bytes,
        ..FetchPartition::default()
    };
    let mut topics = Vec::new();
    for run in asked.chunk_by(|a, b| a.partition.0 == b.partition.0) {
        let topic = run[0].partition.0.clone();
        let partitions = run.iter().map(partition).collect();
        topics.push(FetchTopic { topic, partitions, ..FetchTopic::default() });
    }

    let request = FetchRequest {
        max_wait_ms: options.max_wait_ms,
        min_bytes: options.min_bytes,
        max_bytes: options.max_bytes,
        isolation_level: i8::from(options.read_committed),
        topics,
        ..FetchRequest::default()
    };
    connection.with_extra_timeout(options.max_wait()).call_with_version(version, &request).await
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

        fetched.batch_epoch = batch.header.leader_epoch;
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
