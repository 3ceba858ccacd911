//! Fetch sessions read only the partitions that change, and still report every change.

use std::collections::BTreeMap;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::partition::Assignment;
use broker_storage::shard::Partition;
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, PartitionData};
use proto::records::Batches;

use super::fetch::fetch;
use super::support::{Client, Server, produce, start, values};

const VERSION: i16 = 12;
const PARTITIONS: i32 = 8;

/// Error, high watermark and log start.
type Bounds = (ErrorCode, i64, i64);

/// A consumer or follower of all partitions of the topic `t`.
struct Reader {
    client: Client,
    replica_id: i32,
    session: (i32, i32),
    offsets: Vec<i64>,
    /// partitions whose offset the broker has not been sent yet
    moved: Vec<i32>,
    known: BTreeMap<i32, Bounds>,
}

fn bounds(data: &PartitionData) -> Bounds {
    (data.error_code, data.high_watermark, data.log_start_offset)
}

impl Reader {
    async fn new(server: &Server, replica_id: i32) -> Self {
        Self {
            client: server.client().await,
            replica_id,
            session: (0, 0),
            offsets: vec![0; PARTITIONS as usize],
            moved: (0..PARTITIONS).collect(),
            known: BTreeMap::new(),
        }
    }

    fn request(&self, partitions: &[i32]) -> FetchRequest {
        let mut request = fetch("t", 0);
        request.replica_id = self.replica_id;
        let asked = partitions.iter().map(|partition| FetchPartition {
            partition: *partition,
            fetch_offset: self.offsets[*partition as usize],
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        });
        request.topics[0].partitions = asked.collect();
        request
    }

    async fn send(&mut self, max_wait_ms: i32) {
        let moved = std::mem::take(&mut self.moved);
        let mut request = self.request(&moved);
        (request.session_id, request.session_epoch) = self.session;
        request.max_wait_ms = max_wait_ms;
        self.client.send(VERSION, &request).await;
    }

    async fn receive(&mut self) {
        let (_, response) = self.client.receive::<FetchRequest>(VERSION).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.session = (response.session_id, self.session.1 + 1);
        for data in response.responses.iter().flat_map(|t| &t.partitions) {
            self.known.insert(data.partition_index, bounds(data));
            let records = data.records.bytes().cloned().unwrap_or_default();
            if let Some(last) = Batches::new(&records).last() {
                self.offsets[data.partition_index as usize] = last.unwrap().header.next_offset();
                self.moved.push(data.partition_index);
            }
        }
    }

    /// Fetches until the broker knows all offsets.
    async fn catch_up(&mut self) {
        loop {
            self.send(0).await;
            self.receive().await;
            if self.moved.is_empty() {
                return;
            }
        }
    }

    async fn assert_equal_to_full_fetch(&mut self, step: u32) {
        let request = self.request(&Vec::from_iter(0..PARTITIONS));
        let response = self.client.call(VERSION, &request).await;
        assert_eq!(response.responses[0].partitions.len(), self.known.len());
        for data in &response.responses[0].partitions {
            let (index, replica) = (data.partition_index, self.replica_id);
            let place = format!("step {step}, replica {replica}, partition {index}");
            assert!(data.records.is_empty(), "{place}");
            assert_eq!(self.known[&index], bounds(data), "{place}");
        }
    }
}

async fn change(server: &Server, index: i32, work: impl FnOnce(&mut Partition) + Send + 'static) {
    let done = server.logs.shards().run_on(TopicPartition::new("t", index), |p| {
        work(p);
        Ok(())
    });
    done.await.unwrap().unwrap();
}

#[tokio::test]
async fn sessions_report_what_full_fetches_report() {
    let server = start();
    server.topic("t", PARTITIONS, LogConfig::default(), false).await;
    let mut producer = server.client().await;
    let mut follower = Reader::new(&server, 2).await;
    let mut consumer = Reader::new(&server, -1).await;
    let mut random = 1u32;
    for step in 0..400 {
        random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let index = (random >> 8) as i32 % PARTITIONS;
        let assigned = Assignment {
            leader: BrokerId(1 + i32::from(random >> 28 == 0)),
            leader_epoch: LeaderEpoch(4 + step as i32),
            replicas: BrokerId::list(&[1, 2]),
            isr: BrokerId::list(&[1, 2]),
            ..Assignment::default()
        };
        let consumed = consumer.offsets[index as usize];
        match random >> 28 {
            0 => change(&server, index, move |p| p.become_follower(&assigned)).await,
            1..5 => change(&server, index, move |p| p.become_leader(&assigned).unwrap()).await,
            5..7 => {
                let delete = move |p: &mut Partition| drop(p.log.advance_log_start(consumed));
                change(&server, index, delete).await;
            }
            _ => drop(producer.call(9, &produce("t", index, values(&["a"]), 1)).await),
        }
        // changes of several steps accumulate in the sessions
        if random >> 16 & 3 == 0 {
            for reader in [&mut follower, &mut consumer] {
                reader.catch_up().await;
                reader.assert_equal_to_full_fetch(step).await;
            }
        }
    }
    assert!(consumer.offsets.iter().all(|offset| *offset > 5));
}

#[tokio::test]
async fn append_wakes_a_session_that_reads_no_other_partition() {
    let server = start();
    server.topic("t", PARTITIONS, LogConfig::default(), false).await;
    let mut producer = server.client().await;
    let mut follower = Reader::new(&server, 2).await;
    let mut consumer = Reader::new(&server, -1).await;
    follower.catch_up().await;
    consumer.catch_up().await;
    let reads = || server.broker.metrics.topics.all().fetch_requests.get();
    let before = reads();
    for reader in [&mut follower, &mut consumer] {
        reader.send(60_000).await;
    }
    producer.call(9, &produce("t", 5, values(&["a"]), 1)).await;
    follower.receive().await;
    follower.catch_up().await;
    consumer.receive().await;
    assert_eq!((follower.offsets[5], consumer.offsets[5]), (1, 1));
    assert_eq!(reads() - before, 3);
}
