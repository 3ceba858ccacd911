//! Exchanges a producer's batches with their leaders (Java: `Sender`). Each wait for a broker is a task of its own.
//!
//! A request that times out on a narrow link may be stored twice. So a request stays within `max.request.size`, and the leader's
//! partitions take turns. Requests with different partitions overlap only as far as `window` allows.

use std::collections::{BTreeMap, VecDeque};

use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use proto::kafka::{ErrorCode, Records};
use tokio::time::{Instant, sleep};

use super::outcome::{Outcome, partition_outcomes};
use super::queue::Settled;
use super::window::{Slot, Window};
use super::{DEFAULT_MAX_REQUEST_BYTES, DeliveryError, Producer, ProducerRecord, TICK};
use crate::kafka_client::reports::REPORT_AFTER;
use crate::kafka_client::transactions::TransactionError;
use crate::kafka_client::{CallError, Cluster, Connection, Target};

pub(super) enum Event {
    Connected(i32, Result<Connection, CallError>),
    Answered(Flight, Vec<(usize, Outcome)>),
    Identity(Option<(i64, i16)>),
    Entered(Result<Vec<i32>, TransactionError>),
}

/// A request that awaits its answer.
pub(super) struct Flight {
    leader: i32,
    slot: Slot,
}

/// The requests to one leader.
#[derive(Default)]
pub(super) struct Link {
    /// `None` while a task connects
    connection: Option<Connection>,
    pub(super) window: Window,
    /// the ready partitions for which the requests in flight had no room
    left_out: VecDeque<usize>,
}

impl Producer {
    /// Sends what can be sent, and waits for one event. It waits for ever if the producer is idle. The future may be dropped.
    pub async fn advance(&mut self) {
        if self.is_idle() {
            return std::future::pending().await;
        }

        self.review_waiting_batches();
        self.prepare();
        self.send_requests();

        tokio::select! {
            Some(Ok(event)) = self.running.join_next() => self.on_event(event),
            has_answer = self.leaders.update() => {
                if let (true, Err(refusal)) = (has_answer, self.on_metadata()) {
                    self.give_up_all(&refusal);
                }
            }
            () = sleep(TICK) => {}
        }
    }

    fn settle(&mut self, at: usize, settled: Settled) {
        self.buffered -= settled.0.iter().map(ProducerRecord::memory).sum::<usize>();
        self.report(at, settled);
    }

    /// Returns whether the partition had a batch to give up.
    fn give_up(&mut self, at: usize, reason: &DeliveryError) -> bool {
        let Some(settled) = self.queues[at].give_up(reason) else { return false };
        self.settle(at, settled);
        true
    }

    fn give_up_all(&mut self, reason: &DeliveryError) {
        for at in 0..self.queues.len() {
            while self.give_up(at, reason) {}
        }
    }

    fn review_waiting_batches(&mut self) {
        if let Some(reason) = self.spoilt.clone() {
            self.give_up_all(&reason);
        }

        // The topic was created again with fewer partitions.
        let gone = DeliveryError::Code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        for at in self.partition_count..self.queues.len() {
            while let Some((records, _)) = self.queues[at].give_up(&gone) {
                records.into_iter().for_each(|record| self.enqueue(record));
            }
        }

        let topic = self.topic.clone();
        let limit = self.options.delivery_timeout;
        for at in 0..self.partition_count {
            let Some(since) = self.queues[at].stalled_since() else { continue };
            self.leaders.await_answer(since);
            if since.elapsed() >= REPORT_AFTER && !self.has_leader(at) {
                self.cluster.warn(format!("{topic}-{at} has no leader, so its records wait"));
            }

            while self.queues[at].stalled_since().is_some_and(|since| since.elapsed() >= limit) {
                let ms = limit.as_millis();
                let reason =
                    format!("{topic}-{at} has taken no record for {ms} ms (delivery.timeout.ms).");
                if !self.give_up(at, &DeliveryError::Explained(reason)) {
                    break;
                }
            }
        }
    }

    /// Begins the request that has to precede records: one for an identity, or one that adds partitions to the transaction.
    fn prepare(&mut self) {
        if self.is_preparing {
            return;
        }
        if self.identity.is_none() {
            let cluster = self.cluster.clone();
            self.running.spawn(async move { Event::Identity(ask_for_identity(&cluster).await) });
            self.is_preparing = true;
        }

        let Some(transactions) = self.transactions.clone() else { return };
        let filled = (0..).zip(&self.queues).filter(|(_, queue)| queue.memory > 0);
        let new: Vec<i32> =
            filled.map(|(at, _)| at).filter(|at| !self.entered.contains(at)).collect();
        if !new.is_empty() {
            let topic = self.topic.clone();
            self.running.spawn(async move {
                Event::Entered(transactions.add_partitions(topic, new.clone()).await.map(|()| new))
            });
            self.is_preparing = true;
        }
    }

    /// Sends requests to each leader that has records waiting, while its window has room.
    fn send_requests(&mut self) {
        // With acks=0, closing the connection is a broker's only way to report that it no longer leads.
        let is_lost = |link: &Link| {
            link.window.is_empty() && link.connection.as_ref().is_some_and(Connection::is_closed)
        };
        while let Some((&leader, _)) = self.links.iter().find(|(_, link)| is_lost(link)) {
            self.drop_link(leader);
        }

        let now = Instant::now();
        let mut ready: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (at, queue) in self.queues.iter().enumerate().filter(|(_, queue)| queue.memory > 0) {
            let Some(leader) = self.leaders.find(&self.topic, at as i32) else { continue };
            let has_entered = self.transactions.is_none() || self.entered.contains(&(at as i32));
            if has_entered && self.spoilt.is_none() && queue.is_ready(now) {
                ready.entry(leader.id).or_default().push(at);
            }
        }

        for (leader, partitions) in ready {
            let mut waiting = self.order_by_turn(leader, partitions);
            while let Some(connection) = self.find_free_connection(leader) {
                self.send_request(leader, connection, &mut waiting);
                if waiting.is_empty() || self.identity.is_none() {
                    break;
                }
            }
            self.links.entry(leader).or_default().left_out = waiting;
        }
    }

    /// Returns the connection to a leader, unless its window is full. Opens a connection if the leader has none.
    fn find_free_connection(&mut self, leader: i32) -> Option<Connection> {
        let link = self.links.entry(leader).or_insert_with(|| {
            let cluster = self.cluster.clone();
            self.running
                .spawn(async move { Event::Connected(leader, cluster.open_broker(leader).await) });
            Link::default()
        });
        let has_room = link.window.has_room(&self.options);
        link.connection.clone().filter(|connection| has_room && !connection.is_closed())
    }

    fn drop_link(&mut self, leader: i32) {
        self.links.remove(&leader);
        for at in 0..self.partition_count {
            self.leaders.doubt(&self.topic, at as i32, leader);
        }
    }

    /// Puts a leader's ascending partitions in the order of their turns.
    fn order_by_turn(&self, leader: i32, mut partitions: Vec<usize>) -> VecDeque<usize> {
        let first = self.first_partitions.get(&leader).copied().unwrap_or(0);
        let passed = partitions.partition_point(|at| *at < first);
        partitions.rotate_left(passed);
        partitions.into()
    }

    /// Takes the batches for one request, and counts them as in flight. The partitions without room stay in `waiting`.
    fn take_batches(
        &mut self,
        leader: i32,
        version: i16,
        waiting: &mut VecDeque<usize>,
    ) -> Vec<PartitionProduceData> {
        let Some(identity) = self.identity else { return Vec::new() };

        let mut room = self.options.max_request_size.unwrap_or(DEFAULT_MAX_REQUEST_BYTES);
        let mut batches = Vec::new();
        while let Some(at) = waiting.pop_front() {
            // A batch above the limit leaves alone, or it would never leave.
            if self.queues[at].first_batch_size() > room && !batches.is_empty() {
                self.first_partitions.insert(leader, at);
                waiting.push_front(at);
                break;
            }
            if !self.queues[at].prepare_sequence(identity) {
                self.identity = None;
                continue;
            }

            match self.queues[at].send(version, &self.options) {
                Ok(bytes) => {
                    room = room.saturating_sub(bytes.len());
                    batches.push(PartitionProduceData {
                        index: at as i32,
                        records: Records::Bytes(bytes),
                        ..Default::default()
                    });
                }
                Err(error) => drop(self.give_up(at, &DeliveryError::Explained(error.to_string()))),
            }
        }
        batches
    }

    fn send_request(
        &mut self,
        leader: i32,
        mut connection: Connection,
        waiting: &mut VecDeque<usize>,
    ) {
        let version = connection.version_of::<ProduceRequest>().unwrap_or(0);
        let partition_data = self.take_batches(leader, version, waiting);
        if partition_data.is_empty() {
            return;
        }

        let sent: Vec<usize> = partition_data.iter().map(|data| data.index as usize).collect();
        let bytes = partition_data.iter().map(|data| data.records.len()).sum();
        let topic =
            TopicProduceData { name: self.topic.clone(), partition_data, ..Default::default() };
        let request = ProduceRequest {
            transactional_id: self.transactions.as_ref().map(|t| t.id().clone()),
            acks: self.options.acks,
            timeout_ms: i32::try_from(self.options.request_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![topic],
            ..ProduceRequest::default()
        };
        if request.acks == 0 {
            // No answer tells this producer that a quota makes the broker stop reading.
            connection = connection.with_extra_timeout(self.options.delivery_timeout);
        }

        let slot = self.links.entry(leader).or_default().window.on_request(bytes, Instant::now());
        let flight = Flight { leader, slot };
        self.running.spawn(async move {
            let answer = connection.call_or_send(version, &request, request.acks != 0).await;
            Event::Answered(flight, partition_outcomes(&sent, answer))
        });
    }

    fn on_event(&mut self, event: Event) {
        self.is_preparing &= !matches!(event, Event::Identity(_) | Event::Entered(_));
        match event {
            Event::Identity(identity) => self.identity = identity,
            Event::Entered(Ok(partitions)) => self.entered.extend(partitions),
            Event::Entered(Err(error)) => {
                self.spoilt = Some(DeliveryError::Explained(error.to_string()))
            }
            Event::Connected(leader, Ok(connection)) => {
                self.links.entry(leader).or_default().connection = Some(connection)
            }
            Event::Connected(leader, Err(error)) => {
                self.cluster.warn(error);
                self.drop_link(leader);
            }
            Event::Answered(flight, outcomes) => self.on_answer(&flight, outcomes, Instant::now()),
        }
    }

    fn on_answer(&mut self, flight: &Flight, outcomes: Vec<(usize, Outcome)>, now: Instant) {
        let link = self.links.entry(flight.leader).or_default();
        link.window.on_answer(&flight.slot, self.options.request_timeout, now);

        if outcomes.iter().any(|(_, outcome)| matches!(outcome, Outcome::Done(_))) {
            link.left_out.iter().for_each(|at| self.queues[*at].on_others_acked(now));
        }
        for (at, outcome) in outcomes {
            self.on_outcome(flight.leader, at, outcome, now);
        }
    }

    fn on_outcome(&mut self, leader: i32, at: usize, outcome: Outcome, now: Instant) {
        let mut warning = None;
        if let Outcome::Again(reason) = &outcome {
            let topic = &self.topic;
            self.leaders.doubt(topic, at as i32, leader);
            warning = Some(format!(
                "Got error produce response on topic-partition {topic}-{at}, retrying. Error: {reason}"
            ));
        }

        match self.queues[at].on_outcome(outcome, &self.options, now) {
            Some(settled) => self.settle(at, settled),
            None => warning.into_iter().for_each(|line| self.cluster.warn(line)),
        }
    }
}

/// Returns an id for idempotence, or `None` to be called again. A broker that gives none is produced to without.
async fn ask_for_identity(cluster: &Cluster) -> Option<(i64, i16)> {
    let request = InitProducerIdRequest { transaction_timeout_ms: i32::MAX, ..Default::default() };
    match cluster.call_until(Target::Any, &request, |r| Some(r.error_code)).await {
        Ok(r) if r.error_code.is_none() => return Some((r.producer_id, r.producer_epoch)),
        Ok(r) if r.error_code.is_retriable() => {}
        Ok(_) | Err(CallError::Unsupported { .. }) => return Some((-1, -1)),
        Err(error) => cluster.warn(error),
    }
    sleep(cluster.backoff.max).await;
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::kafka_client::Options;
    use crate::kafka_client::producer::ProducerOptions;
    use crate::kafka_client::producer::queue::Queue;

    /// Returns a producer whose partitions each have ten batches with a value of the given size. Two of 1,000 bytes fill a request.
    fn producer_with(sizes: &[usize]) -> Producer {
        let options = ProducerOptions {
            max_request_size: Some(2500),
            idempotence: false,
            ..Default::default()
        };
        let cluster = Cluster::new(Vec::new(), Options::default());
        let mut producer = Producer::new(&cluster, "t", options, 0);
        for size in sizes {
            let record =
                ProducerRecord { value: Some(vec![0; *size].into()), ..Default::default() };
            let mut queue = Queue::new(false);
            (0..10).for_each(|_| queue.push(record.clone(), 0, Instant::now()));
            producer.buffered += queue.memory;
            producer.queues.push(queue);
        }
        producer
    }

    /// Returns the partitions of the leader's next request, which all have the same outcome.
    fn exchange_with(
        producer: &mut Producer,
        leader: i32,
        ready: &[usize],
        outcome: fn() -> Outcome,
        now: Instant,
    ) -> Vec<usize> {
        let mut waiting = producer.order_by_turn(leader, ready.to_vec());
        let batches = producer.take_batches(leader, 9, &mut waiting);
        let sent: Vec<usize> = batches.iter().map(|batch| batch.index as usize).collect();

        let link = producer.links.entry(leader).or_default();
        link.left_out = waiting;
        let flight = Flight { leader, slot: link.window.on_request(1, now) };
        producer.on_answer(&flight, sent.iter().map(|at| (*at, outcome())).collect(), now);
        sent
    }

    /// Returns the partitions of the leader's next request, which succeeds.
    fn exchange(producer: &mut Producer, leader: i32, ready: &[usize]) -> Vec<usize> {
        exchange_with(producer, leader, ready, || Outcome::Done(0), Instant::now())
    }

    #[test]
    fn acknowledgement_is_progress_for_a_partition_that_only_waits_for_its_turn() {
        let mut producer = producer_with(&[2000; 4]);
        let mut now = Instant::now();
        // Each request has one partition. The last partition has another leader.
        let mut find_progress = |outcome: fn() -> Outcome| -> Vec<usize> {
            now += Duration::from_mins(1);
            exchange_with(&mut producer, 1, &[0, 1, 2], outcome, now);
            (0..4).filter(|at| producer.queues[*at].stalled_since() == Some(now)).collect()
        };

        assert!(find_progress(|| Outcome::Again(String::new())).is_empty());
        // The first partition has failed, so only its own acknowledgement counts for it.
        assert_eq!(find_progress(|| Outcome::Done(0)), [1, 2]);
        assert_eq!(find_progress(|| Outcome::Done(0)), [1, 2]);
        assert_eq!(find_progress(|| Outcome::Done(0)), [0, 1, 2]);
        assert_eq!(find_progress(|| Outcome::Done(0)), [0, 1, 2]);
    }

    #[test]
    fn acknowledgement_is_progress_for_a_partition_that_got_ready_after_the_request() {
        let mut producer = producer_with(&[2000; 2]);
        producer.leaders.set_leader_of_all("t", 2, 1);
        producer.take_batches(1, 9, &mut [0].into());
        let slot = producer.links.entry(1).or_default().window.on_request(2000, Instant::now());
        producer.send_requests();

        let later = Instant::now() + Duration::from_mins(1);
        producer.on_answer(&Flight { leader: 1, slot }, vec![(0, Outcome::Done(0))], later);
        assert_eq!(producer.queues[1].stalled_since(), Some(later));
    }

    #[test]
    fn partitions_of_each_leader_take_turns() {
        let mut producer = producer_with(&[1000; 8]);
        for (of_first, of_second) in [([0, 2], [1, 3]), ([4, 6], [5, 1]), ([7, 0], [3, 5])] {
            assert_eq!(exchange(&mut producer, 1, &[0, 2, 4, 6, 7]), of_first);
            assert_eq!(exchange(&mut producer, 2, &[1, 3, 5]), of_second);
            producer.drop_link(1);
        }
    }

    #[test]
    fn batch_above_the_limit_gets_a_request_of_its_own() {
        let mut producer = producer_with(&[10, 5000, 10]);
        for expected in [&[0][..], &[1], &[2, 0], &[1]] {
            assert_eq!(exchange(&mut producer, 1, &[0, 1, 2]), expected);
        }
    }
}
