//! Three brokers of one kind with a topic, and the requests that the stories send to them.

use std::time::{Duration, Instant};

use harness::broker::{Client, Cluster, RawKafka, fetch, metadata, produce};
use harness::peers::Java;
use harness::proc::{pause_before_retry, wait_until};
use harness::zk::Kind;
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::{BatchBuilder, BatchOptions, Batches};
use proto_runtime::process::clock::now_ms;

pub(super) const TOPIC: &str = "orders";
const TRANSACTIONAL_ID: &str = "bank";

/// Compaction removes a tombstone or a marker within seconds.
pub(super) const COMPACTED: &[&str] = &[
    "log.cleanup.policy=compact",
    "log.cleaner.enable=true",
    "log.cleaner.backoff.ms=200",
    "log.cleaner.delete.retention.ms=1000",
    "log.cleaner.min.cleanable.ratio=0.01",
    "log.roll.ms=500",
];

/// An eligible replica leads soon.
pub(super) const SHORT_WAIT: &[&str] = &["unclean.recovery.timeout.ms=2000"];

pub(super) struct Site {
    pub(super) cluster: Cluster,
    kind: Kind,
    _dir: tempfile::TempDir,
}

impl Site {
    /// Starts Apache's brokers if there is a `java`, and otherwise ours. Broker 1 leads the topic.
    pub(super) fn new(java: Option<Java>, lines: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let common = [
            "controlled.shutdown.max.retries=2",
            "log.cleaner.dedupe.buffer.size=4000000",
            "auto.leader.rebalance.enable=false",
        ];
        let cluster = Cluster::local(dir.path(), &[&common, lines].concat());
        let (mut cluster, kind) = match java {
            Some(java) => (cluster.java(java), Kind::Java("3.9.2")),
            None => (cluster, Kind::Ours),
        };

        cluster.start_all([kind; 3]);
        cluster.create(TOPIC, &[&[1, 2, 3]]);
        Self { cluster, kind, _dir: dir }
    }

    /// Starts brokers, and waits until they know the topic.
    pub(super) fn start(&mut self, ids: &[i32]) {
        ids.iter().for_each(|id| self.cluster.start(*id, self.kind));
        for id in ids {
            wait_until("the broker to know the topic", || {
                let known =
                    self.client().call(*id, 7, &metadata(TOPIC, false), Duration::from_secs(5));
                known.is_ok_and(|known| !known.topics[0].partitions.is_empty())
            });
        }
    }

    pub(super) fn stop(&mut self, ids: &[i32]) {
        ids.iter().for_each(|id| self.cluster.stop(*id));
    }

    pub(super) fn client(&self) -> Client {
        Client::new(&self.cluster.addrs())
    }

    pub(super) fn connect(&self, id: i32) -> Option<RawKafka> {
        RawKafka::connect(*self.cluster.addrs().get(&id)?).ok()
    }

    fn connect_leader(&self) -> Option<RawKafka> {
        self.connect(self.client().leader(TOPIC, 0).ok()?)
    }

    pub(super) fn gets_leader_within(&self, limit: Duration) -> bool {
        Self::holds_within(limit, || self.connect_leader().is_some())
    }

    pub(super) fn gets_in_sync_within(&self, limit: Duration) -> bool {
        Self::holds_within(limit, || self.cluster.in_sync(1, TOPIC).len() == 3)
    }

    fn holds_within(limit: Duration, condition: impl Fn() -> bool) -> bool {
        let begun = Instant::now();
        while !condition() {
            if begun.elapsed() > limit {
                return false;
            }
            pause_before_retry(Duration::from_millis(200));
        }
        true
    }

    /// Sends one record to the leader, once.
    pub(super) fn send(
        &self,
        options: BatchOptions,
        acks: i16,
        key: &str,
        value: Option<&str>,
    ) -> Option<ErrorCode> {
        let mut batch = BatchBuilder::new(options);
        batch.append(now_ms(), Some(key.as_bytes()), value.map(str::as_bytes), std::iter::empty());
        let mut request = produce(TOPIC, acks, batch.build().unwrap());
        request.transactional_id = options.transactional.then(|| TRANSACTIONAL_ID.into());

        let answer = self.connect_leader()?.call(8, &request).ok()?;
        Some(answer.responses[0].partition_responses[0].error_code)
    }

    pub(super) fn write_with(&self, options: BatchOptions, key: &str, value: Option<&str>) {
        wait_until("an acknowledgement", || {
            self.send(options, -1, key, value) == Some(ErrorCode::NONE)
        });
    }

    pub(super) fn write(&self, key: &str) {
        self.write_with(BatchOptions::default(), key, Some("value"));
    }

    /// Returns the keys that have a value for a consumer of committed records, in their order.
    pub(super) fn read_keys(&self) -> Vec<String> {
        self.write("end");
        let mut keys = Vec::new();
        let mut offset = 0;
        wait_until("the last record", || {
            offset = self.read_from(offset, &mut keys).unwrap_or(offset);
            keys.last().is_some_and(|key| key == "end")
        });

        keys.pop();
        keys
    }

    /// Applies the records of one fetch to `keys`, and returns the next offset. There is only one transactional producer.
    fn read_from(&self, offset: i64, keys: &mut Vec<String>) -> Option<i64> {
        let request = FetchRequest { isolation_level: 1, ..fetch(TOPIC, offset) };
        let answer = self.connect_leader()?.call(11, &request).ok()?;
        let partition = &answer.responses[0].partitions[0];
        let mut aborted: Vec<i64> =
            partition.aborted_transactions.iter().flatten().map(|one| one.first_offset).collect();

        let mut next = None;
        let mut scratch = Vec::new();
        for batch in Batches::new(partition.records.bytes()?) {
            let batch = batch.unwrap();
            let header = batch.header;
            next = Some(header.next_offset());
            if header.is_control() {
                aborted.retain(|first| *first > header.offset);
                continue;
            }
            if header.is_transactional() && aborted.iter().any(|first| *first <= header.offset) {
                continue;
            }

            for record in batch.records(&mut scratch, 1 << 20).unwrap() {
                let record = record.unwrap();
                let key = String::from_utf8(record.key.unwrap().to_vec()).unwrap();
                keys.retain(|other| *other != key);
                keys.extend(record.value.map(|_| key));
            }
        }
        next
    }

    pub(super) fn find_txn_coordinator(&self) -> Option<i32> {
        let request = FindCoordinatorRequest {
            key: TRANSACTIONAL_ID.into(),
            key_type: 1,
            ..Default::default()
        };
        let found = self.client().ask(2, &request).ok()?;
        found.error_code.is_none().then_some(found.node_id)
    }

    /// Repeats a request to the transaction coordinator until it succeeds, each time on a new connection.
    fn ask_txn_coordinator(&self, mut ask: impl FnMut(RawKafka) -> Option<ErrorCode>) {
        wait_until("the coordinator to agree", || {
            let connection = self.find_txn_coordinator().and_then(|id| self.connect(id));
            connection.and_then(&mut ask) == Some(ErrorCode::NONE)
        });
    }
}

/// A transactional producer, with the options of its next batch.
pub(super) struct Producer(BatchOptions);

impl Producer {
    pub(super) fn new(site: &mut Site) -> Self {
        let request = InitProducerIdRequest {
            transactional_id: Some(TRANSACTIONAL_ID.into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let mut options =
            BatchOptions { transactional: true, base_sequence: 0, ..Default::default() };
        site.ask_txn_coordinator(|mut coordinator| {
            let answer = coordinator.call(3, &request).ok()?;
            options.producer_id = answer.producer_id;
            options.producer_epoch = answer.producer_epoch;
            Some(answer.error_code)
        });

        site.cluster.wait_in_sync();
        Self(options)
    }

    pub(super) fn write(&mut self, site: &Site, key: &str) {
        let topic = AddPartitionsToTxnTopic {
            name: TOPIC.into(),
            partitions: vec![0],
            ..Default::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: TRANSACTIONAL_ID.into(),
            v3_and_below_producer_id: self.0.producer_id,
            v3_and_below_producer_epoch: self.0.producer_epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        site.ask_txn_coordinator(|mut coordinator| {
            let topics = coordinator.call(3, &request).ok()?.results_by_topic_v3_and_below;
            Some(ErrorCode(topics[0].results_by_partition[0].partition_error_code))
        });

        site.write_with(self.0, key, Some("value"));
        self.0.base_sequence += 1;
    }

    pub(super) fn send_end(&self, mut coordinator: RawKafka, committed: bool) -> Option<ErrorCode> {
        let request = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: self.0.producer_id,
            producer_epoch: self.0.producer_epoch,
            committed,
            ..Default::default()
        };
        Some(coordinator.call(3, &request).ok()?.error_code)
    }

    pub(super) fn end(&self, site: &Site, committed: bool) {
        site.ask_txn_coordinator(|coordinator| self.send_end(coordinator, committed));
    }
}
