//! A member of a share group that reads one topic (KIP-932; Java: `KafkaShareConsumer` with explicit acknowledgements).
//! Each leader has one session, with one request in flight. A fetch carries the acknowledgements of the previous one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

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
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, Leaders, is_passing};
use super::connection::{CallError, Connection};
use super::consumer::ConsumerError;
use super::fetcher::{Delivered, FetchOptions, MAX_BATCH, TICK, decode_error};
use super::incremental::{JOIN, LEAVE, interval_of, random_member_id};
use super::membership::{GroupError, LEAVE_TIMEOUT, call_coordinator};

/// The acknowledgement of an offset without a record.
const GAP: i8 = 0;
/// The acknowledgement that starts the lock of a record again (KIP-1222), and the first version that has it.
const RENEW: i8 = 4;
const RENEWING_VERSION: i16 = 2;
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

/// Acknowledgements of one partition.
type Runs = Vec<AcknowledgementBatch>;

#[derive(Default)]
struct Session {
    /// `None` before the first answer
    connection: Option<Connection>,
    /// of the next request
    epoch: i32,
    partitions: BTreeSet<i32>,
    acknowledgements: BTreeMap<i32, Runs>,
    /// when the answer to the fetch in flight is due
    due: Option<Instant>,
    /// whether that fetch has acknowledgements
    awaits_confirmation: bool,
}

/// A leader's answer to a fetch.
type Answer = Result<(Connection, ShareFetchResponse), CallError>;

type HeartbeatAnswer = Result<ShareGroupHeartbeatResponse, GroupError>;

pub struct ShareConsumer {
    cluster: Cluster,
    leaders: Leaders,
    options: ShareOptions,
    member_id: Str,
    epoch: i32,
    heartbeat: JoinSet<HeartbeatAnswer>,
    next_heartbeat: Instant,
    assigned: BTreeSet<(Uuid, i32)>,
    topic_id: Uuid,
    sessions: BTreeMap<i32, Session>,
    /// fetches, with the ids of their leaders
    running: JoinSet<(i32, Answer)>,
    /// the records of one answer, and the leader that has sent it
    buffered: VecDeque<PartitionData>,
    source: i32,
    /// the answers that other leaders have sent while the caller worked, one of each at most
    waiting: VecDeque<(i32, VecDeque<PartitionData>)>,
    has_lost_acknowledgements: bool,
}

impl ShareConsumer {
    pub fn new(cluster: Cluster, options: ShareOptions) -> Self {
        let topics = vec![options.topic.clone()];
        Self {
            leaders: Leaders::new(cluster.clone(), Some(topics), options.fetch.metadata_max_age),
            cluster,
            options,
            member_id: random_member_id(),
            epoch: JOIN,
            heartbeat: JoinSet::new(),
            next_heartbeat: Instant::now(),
            assigned: BTreeSet::new(),
            topic_id: Uuid::ZERO,
            sessions: BTreeMap::new(),
            running: JoinSet::new(),
            buffered: VecDeque::new(),
            source: -1,
            waiting: VecDeque::new(),
            has_lost_acknowledgements: false,
        }
    }

    /// Fetches until [`Self::drain_records`] has records. The caller takes at most `limit` of them. The future may be
    /// dropped while it waits.
    pub async fn poll(&mut self, limit: Option<i32>) -> Result<(), ConsumerError> {
        if self.buffered.is_empty()
            && let Some(next) = self.waiting.pop_front()
        {
            (self.source, self.buffered) = next;
        }

        while self.buffered.is_empty() {
            let pause = self.begin_due_heartbeat();
            self.send_fetches(limit);
            tokio::select! {
                Some(Ok((leader, answer))) = self.running.join_next() => self.on_answer(leader, answer)?,
                Some(Ok(answer)) = self.heartbeat.join_next() => self.on_heartbeat(answer)?,
                _ = self.leaders.update() => self.on_metadata()?,
                () = sleep(pause.min(TICK)) => {}
            }
        }
        Ok(())
    }

    /// Hands out the acquired records until `each` breaks. A record that is never acknowledged returns to the group.
    pub fn drain_records(
        &mut self,
        mut each: impl FnMut(Delivered<'_>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, ConsumerError> {
        while let Some(data) = self.buffered.pop_front() {
            let index = data.partition_index;
            let session = self.sessions.entry(self.source).or_default();
            let runs = session.acknowledgements.entry(index).or_default();
            let flow = deliver(&self.options, &data, runs, &mut each);
            let partition = (self.options.topic.clone(), index);
            if flow.map_err(|e| decode_error(&partition, e.to_string()))?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Notes the outcome of a record of the last poll. The next request to its leader carries it.
    pub fn acknowledge(&mut self, partition: i32, offset: i64, outcome: Acknowledgement) {
        let session = self.sessions.entry(self.source).or_default();
        let runs = session.acknowledgements.entry(partition).or_default();
        push_run(runs, offset, offset, outcome as i8);
    }

    /// Runs the caller's `work` on the records of one poll, and sends heartbeats meanwhile.
    pub async fn keep_alive<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ConsumerError> {
        let mut work = pin!(work);
        loop {
            let pause = self.begin_due_heartbeat();
            tokio::select! {
                done = &mut work => return Ok(done),
                Some(Ok(answer)) = self.heartbeat.join_next() => self.on_heartbeat(answer)?,
                () = sleep(pause) => {}
            }
        }
    }

    /// Sends the outcomes that were noted since the last poll, without fetching further records.
    pub async fn send_acknowledgements(&mut self) {
        self.acknowledge_at(self.source, false).await;
    }

    /// Whether the next poll has records without a fetch. It then carries no acknowledgements.
    pub fn has_waiting_records(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Starts the locks of these records of the last poll again, each a partition and an offset. So it does for the records that
    /// other leaders have sent meanwhile. Older brokers cannot do that.
    pub async fn renew_locks(
        &mut self,
        records: impl Iterator<Item = (i32, i64)>,
    ) -> Result<(), ConsumerError> {
        let runs = records.map(|(partition, offset)| (partition, offset, offset));
        self.renew_at(self.source, runs.collect()).await;

        self.take_waiting_answers()?;
        let of_partition = |data: &PartitionData| {
            let runs = data.acquired_records.iter();
            Vec::from_iter(
                runs.map(|run| (data.partition_index, run.first_offset, run.last_offset)),
            )
        };
        let of_leaders = self.waiting.iter().map(|(leader, partitions)| {
            (*leader, Vec::from_iter(partitions.iter().flat_map(of_partition)))
        });
        for (leader, runs) in Vec::from_iter(of_leaders) {
            self.renew_at(leader, runs).await;
        }
        Ok(())
    }

    /// Takes the answers that have arrived, and leaves the records of the last poll as they are.
    fn take_waiting_answers(&mut self) -> Result<(), ConsumerError> {
        while let Some(Ok((leader, answer))) = self.running.try_join_next() {
            let source = self.source;
            let polled = std::mem::take(&mut self.buffered);
            let taken = self.on_answer(leader, answer);
            let records = std::mem::replace(&mut self.buffered, polled);
            self.source = source;

            taken?;
            if !records.is_empty() {
                self.waiting.push_back((leader, records));
            }
        }
        Ok(())
    }

    /// Renews runs of records, each a partition with a first and a last offset.
    async fn renew_at(&mut self, leader: i32, runs: Vec<(i32, i64, i64)>) {
        let Some(session) = self.sessions.get_mut(&leader) else { return };
        let Some(connection) = &session.connection else { return };
        if connection.version_of::<ShareAcknowledgeRequest>().unwrap_or(0) < RENEWING_VERSION {
            return;
        }

        for (partition, first, last) in runs {
            push_run(session.acknowledgements.entry(partition).or_default(), first, last, RENEW);
        }
        self.acknowledge_at(leader, false).await;
    }

    /// Sends the last acknowledgements, and leaves the group. It takes `limit` at most. Returns whether none of them has failed.
    pub async fn close(mut self, limit: Duration) -> bool {
        let begun = Instant::now();
        self.has_lost_acknowledgements = false;
        let confirmed = async {
            self.acknowledge_at(self.source, true).await;
            while self.sessions.values().any(|session| session.awaits_confirmation)
                && self.close_next_session().await
            {}
        };
        if timeout(limit, confirmed).await.is_err() {
            self.report_lost_acknowledgements("a leader has not answered");
        }

        // A fetch in flight may acquire records, which return to the group sooner if its session is closed.
        let leave = async {
            if let Some(Ok(answer)) = self.heartbeat.join_next().await {
                let _ = self.on_heartbeat(answer);
            }
            if self.epoch != JOIN {
                self.epoch = LEAVE;
                let _ = self.send_heartbeat().await;
            }
            for leader in Vec::from_iter(self.sessions.keys().copied()) {
                self.acknowledge_at(leader, true).await;
            }
            while self.close_next_session().await {}
        };
        let _ = timeout(limit.saturating_sub(begun.elapsed()).min(LEAVE_TIMEOUT), leave).await;
        !self.has_lost_acknowledgements
    }

    /// Closes the session whose fetch ends next. Returns whether there was one.
    async fn close_next_session(&mut self) -> bool {
        let Some(Ok((leader, answer))) = self.running.join_next().await else { return false };
        let _ = self.on_answer(leader, answer);
        self.acknowledge_at(leader, true).await;
        true
    }

    /// Sends the acknowledgements of a session that has no fetch in flight.
    async fn acknowledge_at(&mut self, leader: i32, is_last: bool) {
        let Some(session) = self.sessions.get_mut(&leader).filter(|one| one.due.is_none()) else {
            return;
        };
        let acknowledgements = session.take_acknowledgements();
        let has_acknowledgements = !acknowledgements.is_empty();
        let connection = session.connection.clone();
        let epoch = if is_last { CLOSE } else { session.epoch };
        session.count_request();
        if is_last {
            self.sessions.remove(&leader);
        }

        let Some(connection) = connection else { return };
        let error = match connection.call(&self.acknowledge_request(epoch, acknowledgements)).await
        {
            Ok(response) => {
                let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
                let mut codes = partitions.map(|one| one.error_code).chain([response.error_code]);
                codes.find(|code| code.is_some()).map(|code| code.to_string())
            }
            Err(error) => Some(error.to_string()),
        };
        if let (Some(error), true) = (error, has_acknowledgements) {
            self.report_lost_acknowledgements(&error);
        }
    }

    fn acknowledge_request(
        &self,
        epoch: i32,
        acknowledgements: BTreeMap<i32, Runs>,
    ) -> ShareAcknowledgeRequest {
        let batch = |run: AcknowledgementBatch| share_acknowledge::AcknowledgementBatch {
            first_offset: run.first_offset,
            last_offset: run.last_offset,
            acknowledge_types: run.acknowledge_types,
            ..Default::default()
        };

        let is_renew_ack =
            acknowledgements.values().flatten().any(|run| run.acknowledge_types == [RENEW]);
        let acknowledgements = acknowledgements.into_iter();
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
            share_session_epoch: epoch,
            is_renew_ack,
            topics: Vec::from_iter((!topic.partitions.is_empty()).then_some(topic)),
            ..Default::default()
        }
    }

    fn report_lost_acknowledgements(&mut self, error: &str) {
        self.has_lost_acknowledgements = true;
        let line = format!(
            "Acknowledgements have failed, and the group may get their records again: {error}"
        );
        self.cluster.warn(line);
    }

    fn send_heartbeat(&self) -> impl Future<Output = HeartbeatAnswer> + use<> {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.options.group.clone(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            // With the subscription, the answer repeats an assignment that was lost.
            subscribed_topic_names: Some(vec![self.options.topic.clone()]),
            ..Default::default()
        };
        let cluster = self.cluster.without_retries();
        async move { call_coordinator(&cluster, &request.group_id, &request).await }
    }

    /// Returns the time after which to call it again, unless an answer comes first.
    fn begin_due_heartbeat(&mut self) -> Duration {
        let pause = self.next_heartbeat.saturating_duration_since(Instant::now());
        if !pause.is_zero() {
            return pause;
        }
        // The first lookup may create the topic, or find that it is forbidden.
        if self.heartbeat.is_empty() && !self.leaders.topics().is_empty() {
            self.heartbeat.spawn(self.send_heartbeat());
        }
        Duration::MAX
    }

    fn on_heartbeat(&mut self, answer: HeartbeatAnswer) -> Result<(), ConsumerError> {
        self.next_heartbeat = Instant::now() + self.cluster.backoff.first;
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) if error.is_retriable() => {
                if matches!(error, GroupError::Call(_)) {
                    self.cluster.warn(error);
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

    fn on_metadata(&mut self) -> Result<(), ConsumerError> {
        let Some(topic) = self.leaders.topics().get(&self.options.topic) else { return Ok(()) };
        if let Some(error) = topic.refusal {
            return Err(ConsumerError::Topic { topic: self.options.topic.clone(), error });
        }

        if !topic.partitions.is_empty() && topic.id != self.topic_id {
            // The sessions are about a topic that was deleted.
            self.sessions = BTreeMap::new();
            self.running = JoinSet::new();
            self.waiting.clear();
            self.topic_id = topic.id;
        }
        Ok(())
    }

    /// Sends a fetch to each idle leader that has an assigned partition, or whose session has to change.
    fn send_fetches(&mut self, limit: Option<i32>) {
        let mut wanted: BTreeMap<i32, BTreeSet<i32>> = BTreeMap::new();
        for (topic_id, index) in &self.assigned {
            let Some(leader) = self.leaders.find(&self.options.topic, *index) else { continue };
            if *topic_id != self.topic_id {
                self.leaders.doubt(&self.options.topic, *index, leader.id);
                continue;
            }

            wanted.entry(leader.id).or_default().insert(*index);
            if let Some(due) = self.sessions.entry(leader.id).or_default().due {
                self.leaders.await_answer(due);
            }
        }

        let options = &self.options;
        for (&leader, session) in
            self.sessions.iter_mut().filter(|(_, session)| session.due.is_none())
        {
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
            let cluster = self.cluster.clone();
            let wait = options.fetch.max_wait();
            session.due = Some(Instant::now() + wait);
            self.running.spawn(async move {
                let answered = async {
                    let connection = match open {
                        Some(connection) => connection,
                        None => cluster.open_broker(leader).await?,
                    };
                    if limit.is_some() && connection.version_of::<ShareFetchRequest>()? >= 2 {
                        request.share_acquire_mode = RECORD_LIMIT;
                    }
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
        session.count_request();
        session.due = None;
        session.awaits_confirmation = false;
        self.source = leader;

        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            if data.acknowledge_error_code.is_some() {
                self.report_lost_acknowledgements(&data.acknowledge_error_code.to_string());
            }

            match data.error_code {
                ErrorCode::NONE if data.acquired_records.is_empty() => {}
                ErrorCode::NONE => self.buffered.push_back(data),
                error if is_passing(error) => {
                    self.leaders.doubt(&self.options.topic, data.partition_index, leader);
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
        for (_, index) in &self.assigned {
            self.leaders.doubt(&self.options.topic, *index, leader);
        }
        let line = format!(
            "The share session with broker {leader} has ended, and the group may get records again: {why}"
        );
        self.cluster.warn(line);
    }
}

impl Session {
    fn count_request(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Returns the acknowledgements by rising offset, as a broker wants them. Gaps are noted before the records around them.
    fn take_acknowledgements(&mut self) -> BTreeMap<i32, Runs> {
        let mut taken = std::mem::take(&mut self.acknowledgements);
        taken.retain(|_, runs| !runs.is_empty());
        taken.values_mut().for_each(|runs| runs.sort_by_key(|run| run.first_offset));
        taken
    }

    /// The session's part of the next fetch, after which it has the partitions `wanted`.
    fn next_request(&mut self, topic_id: Uuid, wanted: BTreeSet<i32>) -> ShareFetchRequest {
        let mut named = self.take_acknowledgements();
        self.awaits_confirmation = !named.is_empty();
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

/// Adds the offsets from `first_offset` to `last_offset`.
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
    each: &mut impl FnMut(Delivered<'_>) -> ControlFlow<()>,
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
            let flow = each(Delivered {
                topic: &options.topic,
                partition: data.partition_index,
                timestamp_type: (batch.header.magic > 0).then_some(batch.header.timestamp_type()),
                delivery_count: Some(range.delivery_count),
                record,
            });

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
