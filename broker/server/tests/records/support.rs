//! A broker with logs in a temporary folder and topics that it leads, and a simple client.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::txn::{Block, BlockSource, ProducerIds};
use broker_common::config::{KafkaConfig, Settings};
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_net::Net;
use broker_service::service::Broker;
use broker_storage::log::LogConfig;
use broker_storage::partition::Assignment;
use broker_storage::shard::{LogDirs, LogManager, LogManagerSettings};
use bytes::Bytes;
use proto::java::properties::Properties;
use proto::kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use proto::kafka::messages::update_metadata::{
    UpdateMetadataBroker, UpdateMetadataEndpoint, UpdateMetadataPartitionState,
    UpdateMetadataRequest, UpdateMetadataTopicState,
};
use proto::kafka::{Records, Request, Uuid, frame};
use proto::records::{BatchBuilder, BatchOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

pub(crate) const NOW: i64 = 1_700_000_000_000;

/// A time of the real clock.
pub(crate) fn minutes_ago(minutes: i64) -> i64 {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    i64::try_from(now).unwrap() - minutes * 60_000
}

/// Time limit of every wait in these tests; they pass at once.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_mins(1);

/// Pauses in a loop that polls or retries.
pub(crate) async fn pause_before_retry() {
    tokio::time::sleep(Duration::from_millis(5)).await;
}

/// Waits for a condition.
pub(crate) async fn wait_until(holds: impl AsyncFn() -> bool) {
    let waits = async {
        while !holds().await {
            pause_before_retry().await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, waits).await.unwrap();
}

pub(crate) struct Server {
    pub(crate) broker: Arc<Broker>,
    pub(crate) logs: LogManager,
    port: u16,
    pub(crate) dir: tempfile::TempDir,
    _stop: watch::Sender<bool>,
}

/// Blocks as if from ZooKeeper.
struct Blocks;

impl BlockSource for Blocks {
    fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>> {
        Box::pin(std::future::ready(Some(4000..=4999)))
    }
}

pub(crate) fn start() -> Server {
    start_with("")
}

/// A configuration with these lines. The tests expect exact high watermarks after each step, so no record waits for a sync.
pub(crate) fn config(lines: &str) -> KafkaConfig {
    let first =
        "zookeeper.connect=x:1\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.flush.before.ack=false";
    let text = format!("{first}\n{lines}");
    let file = Properties::parse("f", text.as_bytes()).unwrap();
    KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap()
}

/// With these lines in its configuration.
pub(crate) fn start_with(lines: &str) -> Server {
    let config = config(lines);
    let net = Net::bind(&config).unwrap();
    let port = net.port("PLAINTEXT").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let dirs = LogDirs::open(&[PathBuf::from(dir.path())]).unwrap();
    let settings = LogManagerSettings {
        io_threads: 2,
        ..LogManagerSettings::from_config(&config, BrokerId(1))
    };
    let logs = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    let broker = Arc::new(Broker::without_zookeeper(1, config, logs.shards().clone()));
    let _ = broker.coordinators.producer_ids.set(ProducerIds::new(Box::new(Blocks)));
    let (stop, stopped) = watch::channel(false);
    net.serve(&broker, &stopped);
    Server { broker, logs, port, dir, _stop: stop }
}

pub(crate) fn topic_id(name: &str) -> Uuid {
    let mut id = [7; 16];
    id[..name.len().min(16)].copy_from_slice(&name.as_bytes()[..name.len().min(16)]);
    Uuid(id)
}

impl Server {
    /// A topic of `partitions` that this broker leads in epoch 3, with or without another replica
    /// that is in sync.
    pub(crate) async fn topic(&self, name: &str, partitions: i32, config: LogConfig, sole: bool) {
        let states = (0..partitions).map(|index| UpdateMetadataPartitionState {
            partition_index: index,
            leader: 1,
            leader_epoch: 3,
            replicas: if sole { vec![1] } else { vec![1, 2] },
            isr: vec![1],
            ..Default::default()
        });
        self.broker.metadata.update(&UpdateMetadataRequest {
            controller_id: 1,
            topic_states: vec![UpdateMetadataTopicState {
                topic_name: name.into(),
                topic_id: topic_id(name),
                partition_states: states.collect(),
                ..Default::default()
            }],
            live_brokers: vec![UpdateMetadataBroker {
                id: 1,
                endpoints: vec![UpdateMetadataEndpoint {
                    host: "h".into(),
                    port: 9092,
                    listener: "PLAINTEXT".into(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        });
        for index in 0..partitions {
            let partition = TopicPartition::new(name, index);
            let created = self.logs.create(partition.clone(), None, true, config.clone());
            created.await.unwrap().unwrap();
            let replicas = BrokerId::list(if sole { &[1] } else { &[1, 2] });
            let assigned = Assignment {
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(3),
                isr: replicas.clone(),
                replicas,
                ..Assignment::default()
            };
            let shards = self.logs.shards();
            shards.set_live_brokers(BrokerId::list(&[1, 2]));
            let lead = shards.run_on(partition, move |hosted| hosted.become_leader(&assigned));
            lead.await.unwrap().unwrap();
        }
    }

    pub(crate) async fn log_end(&self, partition: TopicPartition) -> i64 {
        let end = self.logs.shards().run_on(partition, |hosted| Ok(hosted.log.log_end()));
        end.await.unwrap().unwrap()
    }

    pub(crate) async fn client(&self) -> Client {
        let stream = TcpStream::connect(("127.0.0.1", self.port)).await.unwrap();
        Client { stream, correlation_id: 0 }
    }
}

pub(crate) struct Client {
    stream: TcpStream,
    correlation_id: i32,
}

impl Client {
    pub(crate) async fn send<R: Request>(&mut self, version: i16, request: &R) {
        self.correlation_id += 1;
        let frame = frame::encode_request(version, self.correlation_id, None, request).unwrap();
        let bytes = frame.into_bytes().unwrap();
        self.stream.write_all(&bytes).await.unwrap();
    }

    pub(crate) async fn send_raw(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    pub(crate) async fn receive<R: Request>(&mut self, version: i16) -> (i32, R::Response) {
        let size = self.stream.read_u32().await.unwrap();
        let mut body = vec![0; size as usize];
        self.stream.read_exact(&mut body).await.unwrap();
        frame::read_response::<R>(&body.into(), version).unwrap()
    }

    pub(crate) async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request).await;
        self.receive::<R>(version).await.1
    }

    /// True once the server has closed the connection.
    pub(crate) async fn is_closed(&mut self) -> bool {
        matches!(self.stream.read(&mut [0; 1]).await, Ok(0) | Err(_))
    }

    pub(crate) async fn produce(
        &mut self,
        topic: &str,
        records: Bytes,
    ) -> PartitionProduceResponse {
        let request = produce(topic, 0, records, 1);
        let mut response = self.call(9, &request).await;
        response.responses[0].partition_responses.remove(0)
    }
}

pub(crate) fn produce(topic: &str, index: i32, records: Bytes, acks: i16) -> ProduceRequest {
    ProduceRequest {
        acks,
        timeout_ms: 300,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            partition_data: vec![PartitionProduceData {
                index,
                records: Records::Bytes(records),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// One batch of such values.
pub(crate) fn batch(options: BatchOptions, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(options);
    for (i, value) in values.iter().enumerate() {
        let none = std::iter::empty();
        builder.append(NOW + i as i64, None, Some(value.as_bytes()), none);
    }
    builder.build().unwrap().into()
}

pub(crate) fn values(values: &[&str]) -> Bytes {
    batch(BatchOptions::default(), values)
}
