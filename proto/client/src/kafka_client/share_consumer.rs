//! A member of a share group that reads one topic (KIP-932; Java: `KafkaShareConsumer` with explicit acknowledgements).
//! Each leader has one session, with one request in flight. A fetch carries the acknowledgements of the previous one.
#![allow(clippy::disallowed_methods, reason = "a driver: heartbeats go by the clock")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::{Duration, Instant};

use proto::kafka::messages::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest,
};
use proto::kafka::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, PartitionData,
    ShareFetchRequest, ShareFetchResponse,
};
use proto::kafka::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use proto::kafka::{ErrorCode, Str, Uuid};
use proto::records::{Batches, RecordsError};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{Cluster, may_come};
use super::connection::{CallError, Connection};
use super::consumer::ConsumerError;
use super::fetcher::{Delivered, FetchOptions, MAX_BATCH, decode_error};
use super::incremental::{JOIN, LEAVE, interval_of, random_member_id};
use super::membership::{GroupError, call_coordinator};
use super::reports::Reported;

/// Wait before the next attempt after an error.
const BACKOFF: Duration = Duration::from_millis(100);
/// The acknowledgement of an offset without a record.
const GAP: i8 = 0;
/// The epoch that ends a session.
const CLOSE: i32 = -1;
/// The acquire mode in which the broker keeps to `max_records`, from version 2 on.
const RECORD_LIMIT: i8 = 1;

/// The outcome of a record (AcknowledgeType).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledgement {
    Accept = 1,
    /// the group gets the record again
    Release = 2,
    Reject = 3,
}

#[derive(Debug, Clone)]
pub struct ShareOptions {
    pub group: Str,
    pub topic: Str,
    pub fetch: FetchOptions,
    /// `max.poll.records`
    pub max_records: i32,
}

/// Acknowledgements of one partition, by rising offset.
type Runs = Vec<AcknowledgementBatch>;

#[derive(Default)]
struct Session {
    /// `None` before the first answer
    connection: Option<Connection>,
    /// of the next request
    epoch: i32,
    partitions: BTreeSet<i32>,
    acknowledgements: BTreeMap<i32, Runs>,
    is_busy: bool,
}

/// A leader's answer to a fetch.
type Answer = Result<(Connection, ShareFetchResponse), CallError>;

pub struct ShareConsumer {
    cluster: Cluster,
    /// connections of its own: a heartbeat must not wait behind a fetch
    coordinators: Cluster,
    options: ShareOptions,
    member_id: Str,
    epoch: i32,
    next_heartbeat: Instant,
    assigned: BTreeSet<(Uuid, i32)>,
    topic_id: Uuid,
    leaders: BTreeMap<i32, i32>,
    /// fetches wait for a lookup of the leaders at this time
    next_lookup: Option<Instant>,
    sessions: BTreeMap<i32, Session>,
    /// fetches, with the ids of their leaders
    running: JoinSet<(i32, Answer)>,
    /// with their leaders
    buffered: VecDeque<(i32, PartitionData)>,
    reported: Reported,
}

impl ShareConsumer {
    pub fn new(cluster: Cluster, coordinators: Cluster, options: ShareOptions) -> Self {
        let now = Instant::now();
        Self {
            cluster,
            coordinators,
            options,
            member_id: random_member_id(),
            epoch: JOIN,
            next_heartbeat: now,
            assigned: BTreeSet::new(),
            topic_id: Uuid::ZERO,
            leaders: BTreeMap::new(),
            next_lookup: Some(now),
            sessions: BTreeMap::new(),
            running: JoinSet::new(),
            buffered: VecDeque::new(),
            reported: Reported::default(),
        }
    }

    /// Fetches until [`Self::drain_records`] has records. The caller takes at most `limit` of them. The future may be
    /// dropped while it waits.
    pub async fn poll(&mut self, limit: Option<i32>) -> Result<(), ConsumerError> {
        while self.buffered.is_empty() {
            if self.next_lookup.is_some_and(|due| Instant::now() >= due) {
                self.look_up_leaders().await?;
            }
            if Instant::now() >= self.next_heartbeat {
                self.heartbeat().await?;
            }

            self.send_fetches(limit);
            let until =
                self.next_lookup.map_or(self.next_heartbeat, |due| due.min(self.next_heartbeat));
            tokio::select! {
                Some(Ok((leader, answer))) = self.running.join_next() => self.on_answer(leader, answer)?,
                () = sleep(until.saturating_duration_since(Instant::now())) => {}
            }
        }
        Ok(())
    }

    /// Hands out the acquired records until `each` breaks. Its outcomes are sent by the next poll, or by [`Self::close`]. A
    /// record without an outcome returns to the group.
    pub fn drain_records(
        &mut self,
        mut each: impl FnMut(Delivered<'_>) -> (Option<Acknowledgement>, ControlFlow<()>),
    ) -> Result<ControlFlow<()>, ConsumerError> {
        while let Some((leader, data)) = self.buffered.pop_front() {
            let index = data.partition_index;
            let session = self.sessions.entry(leader).or_default();
            let runs = session.acknowledgements.entry(index).or_default();
            let flow = deliver(&self.options, &data, runs, &mut each);
            let partition = (self.options.topic.clone(), index);
            if flow.map_err(|e| decode_error(&partition, e.to_string()))?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Runs the caller's `work` on the records of one poll, and sends heartbeats meanwhile.
    pub async fn keep_alive<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ConsumerError> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return Ok(done),
                () = sleep(self.next_heartbeat.saturating_duration_since(Instant::now())) => self.heartbeat().await?,
            }
        }
    }

    /// Forgets the outcomes of the last [`Self::drain_records`], so the group gets those records again.
    pub fn discard_acknowledgements(&mut self) {
        self.sessions.values_mut().for_each(|session| session.acknowledgements.clear());
    }

    /// Sends the last acknowledgements, and leaves the group.
    pub async fn close(mut self) {
        self.close_idle_sessions().await;
        if self.epoch != JOIN {
            self.epoch = LEAVE;
            // When it does not arrive, the session ends by itself.
            let _ = self.send_heartbeat().await;
        }
        while let Some(Ok((leader, answer))) = self.running.join_next().await {
            let _ = self.on_answer(leader, answer);
            self.close_idle_sessions().await;
        }
    }

    async fn close_idle_sessions(&mut self) {
        let all = std::mem::take(&mut self.sessions).into_iter();
        let (busy, idle): (BTreeMap<_, _>, BTreeMap<_, _>) =
            all.partition(|(_, session)| session.is_busy);
        self.sessions = busy;

        for session in idle.into_values() {
            let Some(connection) = session.connection else {
                continue;
            };

            let has_acknowledgements = !session.acknowledgements.is_empty();
            let error = match connection.call(&self.closing_request(session.acknowledgements)).await
            {
                Ok(response) => {
                    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
                    let mut codes =
                        partitions.map(|one| one.error_code).chain([response.error_code]);
                    codes.find(|code| code.is_some()).map(|code| code.to_string())
                }
                Err(error) => Some(error.to_string()),
            };
            let Some(error) = error else { continue };
            if has_acknowledgements {
                self.report_lost_acknowledgements(&error);
            }
        }
    }

    fn closing_request(&self, acknowledgements: BTreeMap<i32, Runs>) -> ShareAcknowledgeRequest {
        let batch = |run: AcknowledgementBatch| share_acknowledge::AcknowledgementBatch {
            first_offset: run.first_offset,
            last_offset: run.last_offset,
            acknowledge_types: run.acknowledge_types,
            ..Default::default()
        };

        let acknowledgements = acknowledgements.into_iter().filter(|(_, runs)| !runs.is_empty());
        let partitions = acknowledgements.map(|(partition_index, runs)| AcknowledgePartition {
            partition_index,
            acknowledgement_batches: runs.into_iter().map(batch).collect(),
            ..Default::default()
        });
        let topic = AcknowledgeTopic {
            topic_id: self.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        };
        ShareAcknowledgeRequest {
            group_id: Some(self.options.group.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: CLOSE,
            topics: Vec::from_iter((!topic.partitions.is_empty()).then_some(topic)),
            ..Default::default()
        }
    }

    fn report_lost_acknowledgements(&mut self, error: &str) {
        let line = format!(
            "Acknowledgements have failed, and the group may get their records again: {error}"
        );
        warn_once!(&mut self.reported, line);
    }

    async fn send_heartbeat(&mut self) -> Result<ShareGroupHeartbeatResponse, GroupError> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.options.group.clone(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            // With the subscription, the answer repeats an assignment that was lost.
            subscribed_topic_names: Some(vec![self.options.topic.clone()]),
            ..Default::default()
        };
        call_coordinator(&mut self.coordinators, &self.options.group, &request).await
    }

    async fn heartbeat(&mut self) -> Result<(), ConsumerError> {
        let answer = self.send_heartbeat().await;
        self.next_heartbeat = Instant::now() + BACKOFF;
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) if error.is_retriable() => {
                if matches!(error, GroupError::Call(_)) {
                    warn_once!(&mut self.reported, error.to_string());
                }
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };

        match answer.error_code {
            ErrorCode::NONE => {
                self.epoch = answer.member_epoch;
                let mut interval = interval_of(answer.heartbeat_interval_ms);
                if let Some(assignment) = &answer.assignment {
                    let all = assignment.topic_partitions.iter().flat_map(|topic| {
                        topic.partitions.iter().map(|index| (topic.topic_id, *index))
                    });
                    self.assigned = all.collect();
                }

                // Apache's coordinator assigns a topic's partitions a moment after the first heartbeat.
                if self.assigned.is_empty() {
                    interval = interval.min(Duration::from_secs(1));
                }
                self.next_heartbeat = Instant::now() + interval;
            }
            ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID => self.epoch = JOIN,
            error if error.is_retriable() => {}
            error => {
                return Err(
                    GroupError::refused(&self.options.group, error, answer.error_message).into()
                );
            }
        }
        Ok(())
    }

    async fn look_up_leaders(&mut self) -> Result<(), ConsumerError> {
        let name = self.options.topic.clone();
        let metadata = self.cluster.fetch_metadata_or_create(&[&name]).await;
        self.next_lookup = Some(Instant::now() + BACKOFF);
        let topic = match metadata {
            Ok(metadata) => metadata.topics.into_iter().next().unwrap_or_default(),
            Err(error) => {
                warn_once!(&mut self.reported, error.to_string());
                return Ok(());
            }
        };

        match topic.error_code {
            ErrorCode::NONE => {}
            error if may_come(error) => {
                warn_once!(&mut self.reported, self.cluster.explain_missing_topic(&name, error));
                return Ok(());
            }
            error => return Err(ConsumerError::Topic { topic: name, error }),
        }

        if topic.topic_id != self.topic_id {
            // The sessions are about a topic that was deleted.
            self.sessions = BTreeMap::new();
            self.running = JoinSet::new();
            self.topic_id = topic.topic_id;
        }

        let led = topic.partitions.iter().filter(|one| one.leader_id >= 0);
        self.leaders = led.map(|one| (one.partition_index, one.leader_id)).collect();
        self.next_lookup = None;
        Ok(())
    }

    fn schedule_lookup(&mut self) {
        self.next_lookup.get_or_insert_with(|| Instant::now() + BACKOFF);
    }

    /// Sends a fetch to each idle leader that has an assigned partition, or whose session has to change.
    fn send_fetches(&mut self, limit: Option<i32>) {
        let mut wanted: BTreeMap<i32, BTreeSet<i32>> = BTreeMap::new();
        let mut has_leaderless = false;
        for (topic_id, index) in &self.assigned {
            match self.leaders.get(index) {
                Some(leader) if *topic_id == self.topic_id => {
                    wanted.entry(*leader).or_default().insert(*index);
                }
                _ => has_leaderless = true,
            }
        }

        if has_leaderless {
            self.schedule_lookup();
        }

        for leader in wanted.keys() {
            self.sessions.entry(*leader).or_default();
        }

        let options = &self.options;
        for (&leader, session) in self.sessions.iter_mut().filter(|(_, session)| !session.is_busy) {
            let wanted = wanted.remove(&leader).unwrap_or_default();
            if wanted.is_empty()
                && session.partitions.is_empty()
                && session.acknowledgements.is_empty()
            {
                continue;
            }

            let mut request = ShareFetchRequest {
                group_id: Some(options.group.clone()),
                member_id: Some(self.member_id.clone()),
                max_wait_ms: options.fetch.max_wait_ms,
                min_bytes: options.fetch.min_bytes,
                max_bytes: options.fetch.max_bytes,
                max_records: options.max_records.min(limit.unwrap_or(i32::MAX)),
                batch_size: options.max_records,
                ..session.next_request(self.topic_id, wanted)
            };

            let open = session.connection.clone();
            let reached = self.cluster.start_connect(leader);
            self.running.spawn(async move {
                let answered = async {
                    let connection = match open {
                        Some(connection) => connection,
                        None => reached.await?,
                    };
                    if limit.is_some() && connection.version_of::<ShareFetchRequest>()? >= 2 {
                        request.share_acquire_mode = RECORD_LIMIT;
                    }
                    let wait =
                        Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
                    let response = connection.with_extra_timeout(wait).call(&request).await?;
                    Ok((connection, response))
                };
                (leader, answered.await)
            });
        }
    }

    fn on_answer(&mut self, leader: i32, answer: Answer) -> Result<(), ConsumerError> {
        let (connection, response) = match answer {
            Ok((_, response))
                if response.error_code.is_some() && !response.error_code.is_retriable() =>
            {
                self.sessions.remove(&leader);
                let error = GroupError::refused(
                    &self.options.group,
                    response.error_code,
                    response.error_message,
                );
                return Err(error.into());
            }
            Ok((_, response)) if response.error_code.is_some() => {
                self.drop_session(leader, &response.error_code.to_string());
                return Ok(());
            }
            Err(error) => {
                self.drop_session(leader, &error.to_string());
                return Ok(());
            }
            Ok(answer) => answer,
        };

        let session = self.sessions.entry(leader).or_default();
        session.connection = Some(connection);
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        session.is_busy = false;

        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            if data.acknowledge_error_code.is_some() {
                self.report_lost_acknowledgements(&data.acknowledge_error_code.to_string());
            }

            match data.error_code {
                ErrorCode::NONE if data.acquired_records.is_empty() => {}
                ErrorCode::NONE => self.buffered.push_back((leader, data)),
                error if error.is_retriable() || error == ErrorCode::UNKNOWN_SERVER_ERROR => {
                    self.leaders.remove(&data.partition_index);
                    self.schedule_lookup();
                }
                error => {
                    let topic = self.options.topic.clone();
                    let partition = data.partition_index;
                    return Err(ConsumerError::Partition { topic, partition, error });
                }
            }
        }
        Ok(())
    }

    /// The leader's partitions get a new session after the next lookup.
    fn drop_session(&mut self, leader: i32, why: &str) {
        self.sessions.remove(&leader);
        self.leaders.retain(|_, id| *id != leader);
        self.schedule_lookup();
        let line = format!(
            "The share session with broker {leader} has ended, and the group may get records again: {why}"
        );
        warn_once!(&mut self.reported, line);
    }
}

impl Session {
    /// The session's part of the next fetch, after which it has the partitions `wanted`.
    fn next_request(&mut self, topic_id: Uuid, wanted: BTreeSet<i32>) -> ShareFetchRequest {
        let mut named = std::mem::take(&mut self.acknowledgements);
        self.partitions.extend(named.keys());
        let forgotten = ForgottenTopic {
            topic_id,
            partitions: self.partitions.difference(&wanted).copied().collect(),
            ..Default::default()
        };

        for index in wanted.difference(&self.partitions) {
            named.entry(*index).or_default();
        }

        let partitions = named.into_iter().map(|(partition_index, acknowledgement_batches)| {
            FetchPartition { partition_index, acknowledgement_batches, ..Default::default() }
        });
        let topic = FetchTopic { topic_id, partitions: partitions.collect(), ..Default::default() };
        self.partitions = wanted;
        self.is_busy = true;
        ShareFetchRequest {
            share_session_epoch: self.epoch,
            topics: Vec::from_iter((!topic.partitions.is_empty()).then_some(topic)),
            forgotten_topics_data: Vec::from_iter(
                (!forgotten.partitions.is_empty()).then_some(forgotten),
            ),
            ..Default::default()
        }
    }
}

/// Adds the offsets from `first_offset` to `last_offset`, which follow those in `runs`.
fn push_run(runs: &mut Runs, first_offset: i64, last_offset: i64, outcome: i8) {
    match runs.last_mut() {
        _ if first_offset > last_offset => {}
        Some(run) if run.last_offset + 1 == first_offset && run.acknowledge_types == [outcome] => {
            run.last_offset = last_offset;
        }
        _ => runs.push(AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![outcome],
            ..Default::default()
        }),
    }
}

/// Hands out the records that are in acquired ranges. An acquired offset without a record is acknowledged as a gap.
fn deliver(
    options: &ShareOptions,
    data: &PartitionData,
    runs: &mut Runs,
    each: &mut impl FnMut(Delivered<'_>) -> (Option<Acknowledgement>, ControlFlow<()>),
) -> Result<ControlFlow<()>, RecordsError> {
    let mut ranges: VecDeque<_> = data.acquired_records.iter().cloned().collect();
    ranges.make_contiguous().sort_by_key(|range| range.first_offset);
    let records = data.records.bytes().cloned().unwrap_or_default();
    let mut scratch = Vec::new();
    let mut end = i64::MIN;
    for batch in Batches::new(&records) {
        let batch = batch?;
        if options.fetch.check_crcs {
            batch.check_crc()?;
        }

        end = batch.header.last_offset();
        if batch.header.is_control() {
            continue;
        }

        for record in batch.records(&mut scratch, MAX_BATCH)? {
            let record = record?;
            let offset = record.offset;
            while let Some(passed) = ranges.front().filter(|range| range.last_offset < offset) {
                push_run(runs, passed.first_offset, passed.last_offset, GAP);
                ranges.pop_front();
            }

            let Some(range) = ranges.front_mut().filter(|range| range.first_offset <= offset)
            else {
                continue;
            };

            push_run(runs, range.first_offset, offset - 1, GAP);
            range.first_offset = offset + 1;
            let (outcome, flow) = each(Delivered {
                topic: &options.topic,
                partition: data.partition_index,
                timestamp_type: (batch.header.magic > 0).then_some(batch.header.timestamp_type()),
                delivery_count: Some(range.delivery_count),
                record,
            });

            if let Some(outcome) = outcome {
                push_run(runs, offset, offset, outcome as i8);
            }

            if flow.is_break() {
                return Ok(flow);
            }
        }
    }

    // An offset behind the last batch may have a record that the answer does not have.
    for range in ranges {
        push_run(runs, range.first_offset, range.last_offset.min(end), GAP);
    }
    Ok(ControlFlow::Continue(()))
}
