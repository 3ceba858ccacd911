//! Kafka load: raw produce and fetch requests on one connection, a window of them in flight.

#![allow(clippy::disallowed_methods, reason = "a load generator reads the clock")]

use std::io::Write;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use proto::kafka::frame;
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use proto::kafka::messages::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use proto::kafka::{ErrorCode, Records, Request, Str};
use proto::records::{BatchBuilder, BatchOptions};

use super::producer::Producer;
use super::round::{Inbox, Round, Until, paced, pipelined};
use super::wire::Wire;
use crate::proc::pause_before_retry;

pub const PRODUCE: i16 = 9;
pub const FETCH: i16 = 12;
/// The empty tagged fields of a partition, a topic and a request, which follow the batch of a produce.
const PRODUCE_TAIL_BYTES: usize = 3;
/// Distance of a fetch from the log's end.
const FETCHED_RECORDS: i64 = 20_000;

/// Settings of a topic whose oldest segments go soon, so that the disk stays free.
pub const SHORT_RETENTION: [(&str, &str); 4] = [
    ("segment.bytes", "134217728"),
    ("retention.bytes", "536870912"),
    // the records carry one fixed time
    ("retention.ms", "-1"),
    ("file.delete.delay.ms", "1000"),
];

#[derive(Debug)]
pub struct KafkaLoad {
    stream: Wire,
    inbox: Inbox,
    topic: String,
    /// the one that gets the produced records
    pub partition: i32,
    /// replicas that must have a record before it is acknowledged: 1, or -1 for all replicas in sync
    acks: i16,
    /// With `acks=all`, the load is idempotent, as today's producers are by default.
    producer: Option<Producer>,
}

/// State of the load's partition in Metadata.
#[derive(Debug, Clone, Copy)]
pub struct PartitionState {
    pub leader: i32,
    pub in_sync: usize,
}

impl KafkaLoad {
    /// Connects and creates the topic without other replicas.
    pub fn prepare(addr: SocketAddr, topic: &str) -> Result<Self> {
        let mut load = Self::connect(addr, topic, -1)?;
        load.create_topic(1)?;
        load.await_in_sync(1)?;
        Ok(load)
    }

    pub fn create_topic(&mut self, replicas: i16) -> Result<()> {
        self.create(&topic(&self.topic, 1, replicas, &SHORT_RETENTION))
    }

    /// For a topic that is there.
    pub fn connect(addr: SocketAddr, topic: &str, acks: i16) -> Result<Self> {
        Ok(Self::over(Wire::connect(addr, None)?, topic, acks))
    }

    pub fn over(stream: Wire, topic: &str, acks: i16) -> Self {
        let producer = (acks == -1).then(Producer::new);
        Self {
            stream,
            inbox: Inbox::default(),
            topic: topic.to_owned(),
            partition: 0,
            acks,
            producer,
        }
    }

    /// A Java broker answers before it is in its own metadata, and has no brokers for a replica then. Where many
    /// partitions get no leader in the time that the request gives them, they get one later.
    pub fn create(&mut self, request: &CreateTopicsRequest) -> Result<()> {
        let mut last = None;
        for _ in 0..600 {
            let response = self.call(5, request)?;
            match response.topics.first().map(|t| t.error_code) {
                Some(ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT) => return Ok(()),
                early @ Some(ErrorCode::INVALID_REPLICATION_FACTOR | ErrorCode::NOT_CONTROLLER) => {
                    last = early
                }
                other => bail!("the topic could not be created: {other:?}"),
            }
            pause_before_retry(Duration::from_millis(50));
        }
        bail!("the topic could not be created in 30 s: {last:?}")
    }

    /// Waits until the partition has a leader and `replicas` replicas in sync.
    pub fn await_in_sync(&mut self, replicas: usize) -> Result<PartitionState> {
        let mut last = None;
        for _ in 0..2400 {
            last = self.state()?;
            match last {
                Some(state) if state.leader >= 0 && state.in_sync >= replicas => return Ok(state),
                _ => pause_before_retry(Duration::from_millis(50)),
            }
        }
        bail!("{} has not {replicas} in sync after 2 min: {last:?}", self.topic)
    }

    /// The partition as this broker knows it.
    pub fn state(&mut self) -> Result<Option<PartitionState>> {
        let response = self.metadata(&self.topic.clone())?;
        let mut partitions = response.topics.iter().flat_map(|t| &t.partitions);
        Ok(partitions.next().map(|partition| PartitionState {
            leader: partition.leader_id,
            in_sync: partition.isr_nodes.len(),
        }))
    }

    pub fn metadata(&mut self, topic: &str) -> Result<MetadataResponse> {
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic {
                name: Some(Str::from(topic)),
                ..MetadataRequestTopic::default()
            }]),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        self.call(4, &request)
    }

    /// The id of the broker that creates topics, once there is one.
    pub fn await_controller(&mut self) -> Result<i32> {
        for _ in 0..600 {
            let request =
                MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
            let id = self.call(4, &request)?.controller_id;
            if id >= 0 {
                return Ok(id);
            }
            pause_before_retry(Duration::from_millis(50));
        }
        bail!("no broker is the controller after 30 s")
    }

    /// One request and its answer.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        self.ask(version, request)?;
        self.receive::<R>(version)
    }

    /// Sends a request, and does not wait for its answer.
    pub fn ask<R: Request>(&mut self, version: i16, request: &R) -> Result<()> {
        Ok(self.stream.write_all(&encode(version, 0, request)?)?)
    }

    pub fn receive<R: Request>(&mut self, version: i16) -> Result<R::Response> {
        let frame = Bytes::copy_from_slice(self.inbox.receive(&mut self.stream)?);
        Ok(frame::read_response::<R>(&frame, version)?.1)
    }

    /// Returns the start and the end of the first partition's log.
    pub fn offsets(&mut self) -> Result<(i64, i64)> {
        let mut at = [0; 2];
        for (offset, timestamp) in at.iter_mut().zip([-2, -1]) {
            let request = ListOffsetsRequest {
                replica_id: -1,
                topics: vec![ListOffsetsTopic {
                    name: self.topic.as_str().into(),
                    partitions: vec![ListOffsetsPartition {
                        timestamp,
                        ..ListOffsetsPartition::default()
                    }],
                    ..ListOffsetsTopic::default()
                }],
                ..ListOffsetsRequest::default()
            };
            let response = self.call(4, &request)?;
            let partition = response.topics.iter().flat_map(|t| &t.partitions).next();
            *offset = partition.context("no partition")?.offset;
        }
        Ok((at[0], at[1]))
    }

    /// Produces batches of about `size` bytes.
    pub fn produce(&mut self, size: usize, window: usize, until: Until) -> Result<Round> {
        self.produce_batch(batch(size)?, window, until)
    }

    /// Produces the records of one batch again and again.
    pub fn produce_batch(&mut self, batch: Vec<u8>, window: usize, until: Until) -> Result<Round> {
        let bytes = batch.len();
        let frame = self.produce_frame(batch)?;

        // After an error, the broker's last sequence number is unknown. So a new producer continues.
        let mut producer =
            std::mem::replace(&mut self.producer, (self.acks == -1).then(Producer::new));
        let next = |out: &mut Vec<u8>| write_produce(out, &frame, bytes, producer.as_mut());
        let mut round = self.send(window, until, next)?;
        self.producer = producer;

        round.bytes = round.operations * bytes as u64;
        Ok(round)
    }

    /// The request that appends a batch to the load's partition.
    pub fn produce_frame(&self, batch: Vec<u8>) -> Result<Vec<u8>> {
        encode(PRODUCE, 0, &append(&self.topic, self.acks, [(self.partition, batch)]))
    }

    /// Sends what `next` appends: one such request each time.
    pub fn send(
        &mut self,
        window: usize,
        until: Until,
        next: impl FnMut(&mut Vec<u8>),
    ) -> Result<Round> {
        pipelined(&mut self.stream, window, until, next, check_produced)
    }

    /// Appends a record. A broker refuses that for a moment after the creation of the partition.
    pub fn await_append(&mut self) -> Result<()> {
        for _ in 0..600 {
            if self.produce(1_000, 1, Until::Count(1)).is_ok() {
                return Ok(());
            }
            pause_before_retry(Duration::from_millis(50));
        }
        self.produce(1_000, 1, Until::Count(1)).map(drop)
    }

    /// Appends a batch to each of these partitions, and waits for the answer.
    pub fn append_to(
        &mut self,
        topic: &str,
        to: impl IntoIterator<Item = (i32, Vec<u8>)>,
    ) -> Result<()> {
        let request = append(topic, self.acks, to);
        all_taken(&self.call(PRODUCE, &request)?)
    }

    /// Reads the log over and over, up to 1 MiB a request.
    pub fn fetch(&mut self, window: usize, until: Until) -> Result<Round> {
        let (start, end) = self.offsets()?;
        // Far from what retention may take away, and with more than a megabyte behind it.
        let at = (end - FETCHED_RECORDS).max(start);
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 1 << 20,
            topics: vec![FetchTopic {
                topic: self.topic.as_str().into(),
                partitions: vec![FetchPartition {
                    fetch_offset: at,
                    partition_max_bytes: 1 << 20,
                    ..FetchPartition::default()
                }],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let frame = encode(FETCH, 0, &request)?;
        pipelined(
            &mut self.stream,
            window,
            until,
            |out| out.extend_from_slice(&frame),
            |reply| {
                // The response's head is small; a frame without records would be as small.
                if reply.len() < 512 * 1024 {
                    let frame = Bytes::copy_from_slice(reply);
                    let (_, body) = frame::read_response::<FetchRequest>(&frame, FETCH)?;
                    let partitions = body.responses.iter().flat_map(|t| &t.partitions);
                    let codes: Vec<_> = partitions.map(|p| p.error_code).collect();
                    bail!(
                        "fetch from {at} of {start} to {end} brought {} bytes, not a full answer: {codes:?}",
                        reply.len()
                    );
                }
                Ok(reply.len() as u64)
            },
        )
    }
}

/// Sends `count` batches of `records` records, one each `interval`, to the partitions of `loads` in turn.
pub fn produce_paced(
    loads: &[KafkaLoad],
    records: usize,
    interval: Duration,
    count: u32,
) -> Result<Round> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..records {
        builder.append(now_ms()?, None, Some(&[b'x'; 1_000]), std::iter::empty());
    }
    let batch = builder.build()?;
    let mut connections = Vec::new();
    for load in loads {
        let frame = load.produce_frame(batch.clone())?;
        let bytes = batch.len();
        let mut producer = (load.acks == -1).then(Producer::new);
        let next = move |out: &mut Vec<u8>| write_produce(out, &frame, bytes, producer.as_mut());
        connections.push((load.stream.plain()?, next));
    }
    let mut round = paced(connections, interval, count, check_produced)?;
    round.bytes = round.operations * batch.len() as u64;
    Ok(round)
}

/// Appends a request with one batch of `batch_bytes`.
fn write_produce(
    out: &mut Vec<u8>,
    frame: &[u8],
    batch_bytes: usize,
    producer: Option<&mut Producer>,
) {
    out.extend_from_slice(frame);
    if let Some(producer) = producer {
        let end = out.len() - PRODUCE_TAIL_BYTES;
        producer.number(&mut out[end - batch_bytes..end]);
    }
}

/// Checks the reply to a produce, which has no payload bytes.
fn check_produced(reply: &[u8]) -> Result<u64> {
    let reply = Bytes::copy_from_slice(reply);
    let (_, body) = frame::read_response::<ProduceRequest>(&reply, PRODUCE)?;
    all_taken(&body).map(|()| 0)
}

/// A request for one topic.
pub fn topic(
    name: &str,
    partitions: i32,
    replicas: i16,
    configs: &[(&str, &str)],
) -> CreateTopicsRequest {
    let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        ..CreatableTopicConfig::default()
    });
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: replicas,
            configs: configs.collect(),
            ..CreatableTopic::default()
        }],
        // less than the load waits for an answer
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    }
}

fn encode<R: Request>(version: i16, id: i32, request: &R) -> Result<Vec<u8>> {
    let frame = frame::encode_request(version, id, Some(Str::from_static("bench")), request)?;
    Ok(frame.into_bytes().context("requests lie in memory")?.to_vec())
}

/// The request that appends a batch to each of these partitions, outside of transactions.
pub fn append(
    topic: &str,
    acks: i16,
    to: impl IntoIterator<Item = (i32, Vec<u8>)>,
) -> ProduceRequest {
    let partitions = to.into_iter().map(|(index, batch)| PartitionProduceData {
        index,
        records: Records::from(Bytes::from(batch)),
        ..PartitionProduceData::default()
    });
    ProduceRequest {
        acks,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            partition_data: partitions.collect(),
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

/// Whether each partition has taken its batch.
pub fn all_taken(response: &ProduceResponse) -> Result<()> {
    let partitions = response.responses.iter().flat_map(|t| &t.partition_responses);
    let mut codes = partitions.map(|p| p.error_code).peekable();
    ensure!(codes.peek().is_some(), "an answer without partitions");
    let refused = codes.find(|&code| code != ErrorCode::NONE);
    refused.map_or(Ok(()), |code| bail!("produce failed: {code:?}"))
}

/// A v2 batch of 1,000-byte records (or one smaller record), about `size` bytes in all.
pub fn batch(size: usize) -> Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let now_ms = now_ms()?;
    let record = vec![b'x'; size.min(1_000)];
    while builder.count() == 0 || builder.size() + record.len() <= size {
        builder.append(now_ms, None, Some(&record), std::iter::empty());
    }
    Ok(builder.build()?)
}

/// For records: old timestamps would make retention take them at once.
pub fn now_ms() -> Result<i64> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as i64)
}
