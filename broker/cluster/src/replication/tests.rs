//! Fetchers with a leader that answers what the test wants.
#![allow(clippy::disallowed_methods, reason = "a test plays the leader")]

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::{KafkaConfig, Settings};
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::names::TopicPartition;
use broker_storage::log::LogConfig;
use broker_storage::shard::{LogDirs, LogManager, LogManagerSettings};
use broker_storage::threads::{Purpose, Threads};
use bytes::Bytes;
use proto::java::properties::Properties;
use proto::kafka::decode::Decoder;
use proto::kafka::header::RequestHeader;
use proto::kafka::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use proto::kafka::messages::fetch::{
    FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use proto::kafka::messages::leader_and_isr::{
    LeaderAndIsrPartitionState, LeaderAndIsrRequest, LeaderAndIsrTopicState,
};
use proto::kafka::{ApiKey, ErrorCode, Message, Records, Uuid, frame};
use proto::records::{BatchBuilder, BatchOptions, set_base_offset, set_leader_epoch};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::fetcher::Peers;
use super::fetchers::Fetchers;
use super::replica_manager::ReplicaManager;

const ID: Uuid = Uuid([7; 16]);
const LEADER_EPOCH: i32 = 5;

/// A broker that knows one other.
struct Knows {
    port: u16,
    config: Arc<KafkaConfig>,
}

impl Peers for Knows {
    fn address_of(&self, broker: BrokerId) -> Option<(String, u16)> {
        (broker == BrokerId(2)).then(|| ("127.0.0.1".to_owned(), self.port))
    }

    fn broker_epoch(&self) -> BrokerEpoch {
        BrokerEpoch(33)
    }

    fn config(&self) -> Arc<KafkaConfig> {
        self.config.clone()
    }

    fn replicated(&self, _: &TopicPartition, _: usize) {}
}

/// The connection of one fetcher.
struct Link {
    stream: TcpStream,
    correlation_id: i32,
    version: i16,
}

impl Link {
    async fn accept(listener: &TcpListener) -> Self {
        Self::accept_with(listener, i16::MAX).await
    }

    /// Plays a leader that lists no version above `max_version`.
    async fn accept_with(listener: &TcpListener, max_version: i16) -> Self {
        let accepted = timeout(Duration::from_mins(1), listener.accept()).await;
        let (stream, _) = accepted.expect("a fetcher").unwrap();
        let mut link = Self { stream, correlation_id: 0, version: 0 };
        assert_eq!(link.next().await.0, ApiKey::ApiVersions);
        let known = [ApiKey::Fetch, ApiKey::ListOffsets, ApiKey::OffsetForLeaderEpoch];
        let api_keys = known.map(|key| ApiVersion {
            api_key: key as i16,
            min_version: 0,
            max_version: key.versions().max.min(max_version),
            ..Default::default()
        });
        let versions = ApiVersionsResponse { api_keys: api_keys.into(), ..Default::default() };
        link.answer(ApiKey::ApiVersions, &versions).await;
        link
    }

    async fn next(&mut self) -> (ApiKey, Bytes) {
        let size = timeout(Duration::from_mins(1), self.stream.read_u32()).await;
        let mut body = vec![0; size.expect("a request").unwrap() as usize];
        self.stream.read_exact(&mut body).await.unwrap();
        let body = Bytes::from(body);
        let mut decoder = Decoder::new(&body);
        let header = RequestHeader::read(&mut decoder).unwrap();
        (self.correlation_id, self.version) = (header.correlation_id, header.api_version);
        (header.api_key, body.slice(body.len() - decoder.remaining()..))
    }

    async fn fetch(&mut self) -> FetchRequest {
        let (key, body) = self.next().await;
        assert_eq!(key, ApiKey::Fetch);
        FetchRequest::decode(&mut Decoder::new(&body), self.version).unwrap()
    }

    async fn answer(&mut self, key: ApiKey, body: &impl Message) {
        let frame = frame::encode_response(key, self.version, self.correlation_id, body).unwrap();
        let bytes = frame.into_bytes().unwrap();
        self.stream.write_all(&bytes).await.unwrap();
    }

    async fn send(&mut self, error_code: ErrorCode, partitions: Vec<PartitionData>) {
        let topic = FetchableTopicResponse {
            topic: "t".into(),
            topic_id: ID,
            partitions,
            ..Default::default()
        };
        let response = FetchResponse {
            error_code,
            session_id: 9,
            responses: vec![topic],
            ..Default::default()
        };
        self.answer(ApiKey::Fetch, &response).await;
    }
}

/// Partitions of "t" that follow broker 2, on a broker with this configuration.
async fn follow(
    listener: &TcpListener,
    partitions: i32,
    lines: &str,
) -> (tempfile::TempDir, ReplicaManager) {
    let text = format!("zookeeper.connect=a:1\n{lines}");
    let file = Properties::parse("f", text.as_bytes()).unwrap();
    let config = KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap();
    let peers = Knows { port: listener.local_addr().unwrap().port(), config: Arc::new(config) };
    let dir = tempfile::tempdir().unwrap();
    let dirs = LogDirs::open(&[dir.path().to_owned()]).unwrap();
    let settings = LogManagerSettings::default();
    let logs = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    let shards = logs.shards().clone();
    let replicas = ReplicaManager::new(BrokerId(1), shards.clone(), Some(logs));
    let purpose = Purpose { name: "fetch", sockets: true, blocking: 1 };
    let threads = Arc::new(Threads::start(purpose, 1).unwrap());
    replicas.fetch_with(Fetchers::new(BrokerId(1), Arc::new(peers), shards, threads));
    assign(&replicas, partitions, LEADER_EPOCH).await;
    (dir, replicas)
}

async fn assign(replicas: &ReplicaManager, partitions: i32, leader_epoch: i32) {
    let states = (0..partitions).map(|partition_index| LeaderAndIsrPartitionState {
        partition_index,
        leader: 2,
        leader_epoch,
        replicas: vec![2, 1],
        isr: vec![2],
        is_new: true,
        ..Default::default()
    });
    let topic = LeaderAndIsrTopicState {
        topic_name: "t".into(),
        topic_id: ID,
        partition_states: states.collect(),
        ..Default::default()
    };
    let request = LeaderAndIsrRequest { topic_states: vec![topic], ..Default::default() };
    let answer = replicas.apply_leader_and_isr(&request, &|_: &str| LogConfig::default()).await;
    let errors = &answer.topics[0].partition_errors;
    assert!(errors.iter().all(|one| one.error_code == ErrorCode::NONE));
}

/// Three records of an earlier epoch.
fn records(offset: i64) -> Records {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..3 {
        builder.append(1, None, Some(b"value"), std::iter::empty());
    }
    let mut batch = builder.build().unwrap();
    set_base_offset(&mut batch, offset);
    set_leader_epoch(&mut batch, 4);
    Records::Bytes(batch.into())
}

fn data(partition_index: i32, error_code: ErrorCode, records: Records) -> PartitionData {
    PartitionData {
        partition_index,
        error_code,
        high_watermark: 2,
        log_start_offset: 0,
        records,
        ..Default::default()
    }
}

/// Number, offset and last epoch of the partitions that a request names.
fn asked(request: &FetchRequest) -> Vec<(i32, i64, i32)> {
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let asked = partitions.map(|p| (p.partition, p.fetch_offset, p.last_fetched_epoch));
    let mut asked: Vec<_> = asked.collect();
    asked.sort_unstable();
    asked
}

#[tokio::test]
async fn fetches_are_as_configured_and_one_partition_holds_up_no_other() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let lines = "replica.fetch.wait.max.ms=77
                 replica.fetch.min.bytes=3
                 replica.fetch.max.bytes=5555
                 replica.fetch.response.max.bytes=9999
                 replica.fetch.backoff.ms=30
                 replica.socket.timeout.ms=3000";
    let (_dir, replicas) = follow(&listener, 2, lines).await;
    let mut leader = Link::accept(&listener).await;
    let first = leader.fetch().await;
    let limits = (first.max_wait_ms, first.min_bytes, first.max_bytes);
    assert_eq!(limits, (77, 3, 9999));
    assert_eq!(first.topics[0].partitions[0].partition_max_bytes, 5555);
    let state = &first.replica_state;
    assert_eq!((state.replica_id, state.replica_epoch), (1, 33));
    assert_eq!((first.session_id, first.session_epoch), (0, 0));
    assert_eq!(asked(&first), [(0, 0, -1), (1, 0, -1)]);

    let partitions = vec![
        data(0, ErrorCode::NONE, records(0)),
        data(1, ErrorCode::UNKNOWN_LEADER_EPOCH, Records::default()),
    ];
    leader.send(ErrorCode::NONE, partitions).await;
    // the other one comes back after its pause, in the same session
    let mut seen = Vec::new();
    for epoch in 1.. {
        let next = leader.fetch().await;
        assert_eq!((next.session_id, next.session_epoch), (9, epoch));
        seen.extend(asked(&next));
        if seen.len() == 2 {
            break;
        }
        leader.send(ErrorCode::NONE, Vec::new()).await;
    }
    assert_eq!(seen, [(0, 3, 4), (1, 0, -1)]);
    let partition = TopicPartition::new("t", 0);
    let offsets = replicas.shards().run_on(partition, |p| Ok(p.log.offsets()));
    let offsets = offsets.await.unwrap().unwrap();
    assert_eq!((offsets.log_end, offsets.high_watermark), (3, 2));

    // a session that the leader has dropped starts over
    let lost = ErrorCode::INVALID_FETCH_SESSION_EPOCH;
    leader.send(lost, Vec::new()).await;
    let anew = leader.fetch().await;
    assert_eq!((anew.session_id, anew.session_epoch), (9, 0));
    assert_eq!(asked(&anew), [(0, 3, 4), (1, 0, -1)]);
    // and so does a connection that is silent for too long
    let mut again = Link::accept(&listener).await;
    assert_eq!(asked(&again.fetch().await), [(0, 3, 4), (1, 0, -1)]);
}

/// Kafka 2.7.0 would take the offset of the fetch as replicated, though the records before it may differ (KAFKA-13141).
#[tokio::test]
async fn follower_of_kafka_2_7_compares_epochs_before_it_fetches() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (_dir, replicas) = follow(&listener, 1, "").await;
    let mut leader = Link::accept_with(&listener, 12).await;
    assert_eq!(asked(&leader.fetch().await), [(0, 0, -1)]);
    let partitions = vec![data(0, ErrorCode::NONE, records(0))];
    leader.send(ErrorCode::NONE, partitions).await;
    assert_eq!(asked(&leader.fetch().await)[0].1, 3);

    assign(&replicas, 1, LEADER_EPOCH + 1).await;
    drop(leader);
    let mut leader = Link::accept_with(&listener, 12).await;
    assert_eq!(leader.next().await.0, ApiKey::OffsetForLeaderEpoch);
}

#[tokio::test]
async fn stopping_broker_starts_no_fetch() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (_dir, replicas) = follow(&listener, 1, "").await;
    let fetchers = replicas.fetchers().unwrap();
    fetchers.begin_stop();
    assert_eq!(fetchers.reports().await.len(), 1, "a member of the ISR must not delay commits");

    assign(&replicas, 2, LEADER_EPOCH + 1).await;
    assert!(fetchers.reports().await.is_empty());
}

#[tokio::test]
async fn partitions_are_shared_out_among_fetchers() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (_dir, _replicas) = follow(&listener, 4, "num.replica.fetchers=2").await;
    let mut all = Vec::new();
    // Both stay open, because a fetcher that loses its connection makes a new one.
    let mut links = [Link::accept(&listener).await, Link::accept(&listener).await];
    for link in &mut links {
        let fetch = link.fetch().await;
        let partitions = asked(&fetch);
        assert_eq!(partitions.len(), 2);
        all.extend(partitions.into_iter().map(|(partition, ..)| partition));
    }
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3]);
}
