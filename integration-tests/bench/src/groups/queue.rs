//! Four members of a share group on one partition. Each has a thread and a connection, and accepts its records with its next
//! fetch, as Java's consumer does by default.
//!
//! The load "queue with four consumers": one partition has 256,000 records in batches of 16. Each fetch asks for 500 records, and
//! accepts the records of the previous fetch.

#![allow(
    clippy::disallowed_methods,
    reason = "a load generator reads the clock and starts threads"
)]

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use proto::kafka::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, RequestPartition, RequestTopic,
};
use proto::kafka::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
};
use proto::kafka::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use proto::kafka::{ErrorCode, Str, Uuid};
use proto::records::{BatchBuilder, BatchOptions};

use super::await_coordinator;
use crate::measure::wait_for;

const GROUP: &str = "workers";
const TOPIC: &str = "queue";
const CONSUMERS: usize = 4;
/// Records of 1,000 bytes in a batch of Java's default size.
const BATCH_RECORDS: u64 = 16;
const ROUND_RECORDS: u64 = 256_000;
/// `max.poll.records`
const FETCHED_RECORDS: i32 = 500;
const ACCEPT: i8 = 1;
const DRAIN_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Debug)]
pub(super) struct Queue {
    producer: KafkaLoad,
    workers: Vec<Worker>,
    /// records that are produced and not delivered
    waiting: u64,
}

#[derive(Debug)]
struct Worker {
    load: KafkaLoad,
    id: Str,
    member_epoch: i32,
    session_epoch: i32,
    /// known from the first assignment on
    topic_id: Uuid,
}

impl Queue {
    pub(super) fn prepare(addr: SocketAddr) -> Result<Self> {
        let mut producer = KafkaLoad::prepare(addr, TOPIC)?;
        producer.await_append()?;
        await_coordinator(&mut producer, GROUP)?;
        let topic = RequestTopic {
            topic_name: TOPIC.into(),
            partitions: vec![RequestPartition::default()],
            ..RequestTopic::default()
        };
        let from_start = AlterShareGroupOffsetsRequest {
            group_id: GROUP.into(),
            topics: vec![topic],
            ..Default::default()
        };
        wait_for("the group's start offset", || {
            let response = producer.call(0, &from_start)?;
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            Ok(response.error_code.is_none() && partitions.all(|one| one.error_code.is_none()))
        })?;
        let worker = |number| {
            Ok(Worker {
                load: KafkaLoad::connect(addr, TOPIC, 1)?,
                id: Uuid([number as u8; 16]).to_string().into(),
                member_epoch: 0,
                session_epoch: 0,
                topic_id: Uuid::ZERO,
            })
        };
        let workers = (1..=CONSUMERS).map(worker).collect::<Result<_>>()?;
        Ok(Self { producer, workers, waiting: 1 })
    }

    pub(super) fn fill(&mut self) -> Result<()> {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for _ in 0..BATCH_RECORDS {
            batch.append(kafka_load::now_ms()?, None, Some(&[b'x'; 1_000]), std::iter::empty());
        }
        let frame = self.producer.produce_frame(batch.build()?)?;
        let batches = Until::Count(ROUND_RECORDS / BATCH_RECORDS);
        self.producer.send(16, batches, |out| out.extend_from_slice(&frame))?;
        self.waiting += ROUND_RECORDS;
        self.workers.iter_mut().try_for_each(Worker::await_assignment)
    }

    /// Delivers and accepts all records that wait.
    pub(super) fn drain(&mut self) -> Result<Round> {
        let (total, delivered, start) =
            (std::mem::take(&mut self.waiting), AtomicU64::new(0), Instant::now());
        std::thread::scope(|scope| {
            let workers = self.workers.iter_mut();
            let threads: Vec<_> =
                workers.map(|one| scope.spawn(|| one.work(&delivered, total))).collect();
            let mut threads = threads.into_iter();
            threads.try_for_each(|thread| {
                thread.join().map_err(|_| anyhow!("a consumer has panicked"))?
            })
        })?;
        let operations = delivered.into_inner();
        ensure!(operations == total, "{operations} deliveries of {total} records");
        Ok(Round { operations, elapsed: start.elapsed(), ..Round::default() })
    }
}

impl Worker {
    fn await_assignment(&mut self) -> Result<()> {
        wait_for("an assignment", || {
            let request = ShareGroupHeartbeatRequest {
                group_id: GROUP.into(),
                member_id: self.id.clone(),
                member_epoch: self.member_epoch,
                subscribed_topic_names: Some(vec![TOPIC.into()]),
                ..ShareGroupHeartbeatRequest::default()
            };
            // After an error the epoch is 0, and the member joins again.
            let response = self.load.call(1, &request)?;
            self.member_epoch = response.member_epoch;
            let topic =
                response.assignment.and_then(|mut assignment| assignment.topic_partitions.pop());
            Ok(topic.map(|topic| self.topic_id = topic.topic_id).is_some())
        })
    }

    fn work(&mut self, delivered: &AtomicU64, total: u64) -> Result<()> {
        let (start, mut accepted) = (Instant::now(), Vec::new());
        while !accepted.is_empty() || delivered.load(Ordering::Acquire) < total {
            ensure!(start.elapsed() < DRAIN_TIMEOUT, "records are not delivered");
            accepted = self.fetch(accepted)?;
            let counts =
                accepted.iter().map(|range| (range.last_offset - range.first_offset + 1) as u64);
            delivered.fetch_add(counts.sum(), Ordering::AcqRel);
        }
        Ok(())
    }

    /// Sends acknowledgements, and returns those for the records that it has acquired.
    fn fetch(
        &mut self,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    ) -> Result<Vec<AcknowledgementBatch>> {
        let partition = FetchPartition { acknowledgement_batches, ..FetchPartition::default() };
        let request = ShareFetchRequest {
            group_id: Some(Str::from_static(GROUP)),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.session_epoch,
            // short, because the last fetches of a round get no records
            max_wait_ms: 5,
            min_bytes: 1,
            max_bytes: 50 << 20,
            max_records: FETCHED_RECORDS,
            batch_size: FETCHED_RECORDS,
            topics: vec![FetchTopic {
                topic_id: self.topic_id,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..ShareFetchRequest::default()
        };
        let response = self.load.call(2, &request)?;
        ensure!(response.error_code.is_none(), "a fetch fails with {}", response.error_code);
        self.session_epoch += 1;
        let mut accepted = Vec::new();
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let (error, acknowledge_error) =
                (partition.error_code, partition.acknowledge_error_code);
            ensure!(
                acknowledge_error == ErrorCode::NONE,
                "an acknowledgement fails with {acknowledge_error}"
            );
            ensure!(error.is_none() || error.is_retriable(), "a fetch fails with {error}");
            accepted.extend(partition.acquired_records.iter().map(|range| AcknowledgementBatch {
                first_offset: range.first_offset,
                last_offset: range.last_offset,
                acknowledge_types: vec![ACCEPT],
                ..AcknowledgementBatch::default()
            }));
        }
        Ok(accepted)
    }
}
