//! Our broker as a process: started, killed and started again on the same folder and port; a client
//! of raw requests; and what most tests ask of partition 0 of a topic. Clusters of ours and Apache's, and the load on
//! them, are in its folder.
#![allow(
    clippy::disallowed_methods,
    reason = "writes configuration, starts real processes, opens sockets"
)]

mod client;
mod cluster;
mod committer;
mod load;
mod member;
pub mod node;
mod writer;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, socket};
use proto::kafka::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use proto::kafka::{ErrorCode, Records, Request, frame};
use proto::records::Batches;

use crate::peers::broker_count;
use crate::proc::{Port, Process, binary, wait_until, with_open_files};

pub use client::Client;
pub use cluster::Cluster;
pub use load::Load;

/// The line of `server.properties` with which our broker serves the requests of Kafka 3.9 and no others.
pub const AS_KAFKA_3_9: &str = "new.group.protocols.enable=false";

/// The line with which only timestamps decide about retention, as in Apache Kafka. A test can then make records of any age.
pub const RETENTION_BY_TIMESTAMPS: &str = "log.retention.from.arrival=false";

/// A broker's folder, port and settings. One process at a time.
#[derive(Debug)]
pub struct BrokerConfig {
    dir: PathBuf,
    port: Arc<Port>,
    open_files: Option<u32>,
}

impl BrokerConfig {
    /// Writes `server.properties` of broker `id` into `dir`; later `lines` win.
    pub fn new(dir: &Path, id: i32, zookeeper: &str, lines: &[&str]) -> Self {
        // A killed broker stays registered until its session ends.
        let port = Port::reserve_lasting();
        let mut text = format!(
            "broker.id={id}\nlisteners=PLAINTEXT://127.0.0.1:{}\nlog.dirs={}\n\
             zookeeper.connect={zookeeper}\noffsets.topic.replication.factor=1\n\
             offsets.topic.num.partitions=5\ngroup.initial.rebalance.delay.ms=0\n",
            port.number(),
            dir.join("logs").display(),
        );
        for line in lines {
            text.push_str(line);
            text.push('\n');
        }
        std::fs::create_dir_all(dir).expect("the broker's folder can be made");
        std::fs::write(dir.join("server.properties"), text).expect("server.properties");
        Self { dir: dir.to_owned(), port, open_files: None }
    }

    /// Limits the number of its open files.
    #[must_use]
    pub fn open_files(mut self, limit: u32) -> Self {
        self.open_files = Some(limit);
        self
    }

    /// Starts our broker, and waits for nothing.
    #[track_caller]
    pub fn spawn(&self) -> Process {
        self.spawn_with(&[])
    }

    fn spawn_with(&self, env: &[(&str, &Path)]) -> Process {
        let mut command = Command::new(binary("broker"));
        let file = self.dir.join("server.properties");
        command.arg(file).env_remove("LOG_DIR");
        command.envs(env.iter().copied());
        if let Some(limit) = self.open_files {
            command = with_open_files(limit, &command);
        }
        Process::spawn("broker", command, &self.dir.join("kafkaServer.out"))
    }

    /// Starts our broker and waits until it serves.
    #[track_caller]
    pub fn start(&self) -> Process {
        self.start_with(&[])
    }

    /// Starts the broker with environment variables.
    #[track_caller]
    pub fn start_with(&self, env: &[(&str, &Path)]) -> Process {
        let mut process = self.spawn_with(env);
        wait_until("our broker to serve", || {
            process.assert_running();
            broker_count(self.addr()).is_some_and(|n| n > 0)
        });
        process
    }

    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    /// `HOST:PORT`, as tools want it.
    pub fn bootstrap(&self) -> String {
        self.addr().to_string()
    }

    pub fn log_dir(&self) -> PathBuf {
        self.dir.join("logs")
    }
}

/// Requests sent so far: address, API and version.
static ASKED: Mutex<BTreeSet<(SocketAddr, i16, i16)>> = Mutex::new(BTreeSet::new());

/// The APIs and versions that this process has sent to a broker.
pub fn asked(addr: SocketAddr) -> BTreeSet<(i16, i16)> {
    let asked = ASKED.lock().unwrap_or_else(PoisonError::into_inner);
    let of_it = asked.iter().filter(|(to, ..)| *to == addr);
    of_it.map(|(_, key, version)| (*key, *version)).collect()
}

/// One connection, one request after another or several at once.
#[derive(Debug)]
pub struct RawKafka {
    addr: SocketAddr,
    stream: TcpStream,
    correlation_id: i32,
}

impl RawKafka {
    pub fn connect(addr: SocketAddr) -> std::io::Result<Self> {
        Self::on(TcpStream::connect(addr)?, addr, Duration::from_mins(1))
    }

    /// One from another address of this machine: ACLs tell such clients apart, though none of them has a name.
    pub fn connect_from(source: Ipv4Addr, addr: SocketAddr) -> std::io::Result<Self> {
        let SocketAddr::V4(to) = addr else {
            return Err(std::io::ErrorKind::Unsupported.into());
        };
        let (family, kind) = (AddressFamily::Inet, SockType::Stream);
        let socket = socket(family, kind, SockFlag::SOCK_CLOEXEC, None)?;
        let source = SocketAddrV4::new(source, 0);
        bind(socket.as_raw_fd(), &SockaddrIn::from(source))?;
        connect(socket.as_raw_fd(), &SockaddrIn::from(to))?;
        Self::on(TcpStream::from(socket), addr, Duration::from_mins(1))
    }

    /// One that waits no longer than that, to be connected and for each answer.
    pub fn connect_within(addr: SocketAddr, timeout: Duration) -> std::io::Result<Self> {
        let stream = TcpStream::connect_timeout(&addr, timeout)?;
        Self::on(stream, addr, timeout)
    }

    fn on(stream: TcpStream, addr: SocketAddr, timeout: Duration) -> std::io::Result<Self> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(Self { addr, stream, correlation_id: 0 })
    }

    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> std::io::Result<()> {
        self.correlation_id += 1;
        let asked = (self.addr, R::KEY as i16, version);
        let mut all = ASKED.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(asked);
        drop(all);
        // Apache's coordinator of 2.7 cannot keep a member of a group whose client has no name.
        let client_id = Some("tests".into());
        let frame = frame::encode_request(version, self.correlation_id, client_id, request)
            .map_err(std::io::Error::other)?;
        let bytes = frame.into_bytes().unwrap_or_default();
        self.stream.write_all(&bytes)
    }

    /// Closes the sending side. The broker takes the client for gone, but its answers still arrive.
    pub fn hang_up(&self) -> std::io::Result<()> {
        self.stream.shutdown(std::net::Shutdown::Write)
    }

    pub fn receive<R: Request>(&mut self, version: i16) -> std::io::Result<R::Response> {
        let mut size = [0; 4];
        self.stream.read_exact(&mut size)?;
        let mut body = vec![0; u32::from_be_bytes(size) as usize];
        self.stream.read_exact(&mut body)?;
        let (_, response) =
            frame::read_response::<R>(&body.into(), version).map_err(std::io::Error::other)?;
        Ok(response)
    }

    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> std::io::Result<R::Response> {
        self.send(version, request)?;
        self.receive::<R>(version)
    }
}

/// Records for partition 0 of a topic.
pub fn produce(topic: &str, acks: i16, records: impl Into<Bytes>) -> ProduceRequest {
    ProduceRequest {
        acks,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            partition_data: vec![PartitionProduceData {
                records: Records::Bytes(records.into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// A topic whose partitions have these replicas, one list each.
pub fn create_on(topic: &str, replicas: impl IntoIterator<Item = Vec<i32>>) -> CreateTopicsRequest {
    let assignments = (0..).zip(replicas).map(|(partition_index, broker_ids)| {
        CreatableReplicaAssignment { partition_index, broker_ids, ..Default::default() }
    });
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: topic.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: assignments.collect(),
            ..Default::default()
        }],
        timeout_ms: 60_000,
        ..Default::default()
    }
}

/// A fetch of at most a megabyte from partition 0 of a topic, which waits a moment for records.
pub fn fetch(topic: &str, fetch_offset: i64) -> FetchRequest {
    FetchRequest {
        max_wait_ms: 500,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            topic: topic.into(),
            partitions: vec![FetchPartition {
                fetch_offset,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Metadata of one topic.
pub fn metadata(topic: &str, allow_auto_topic_creation: bool) -> MetadataRequest {
    MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]),
        allow_auto_topic_creation,
        ..Default::default()
    }
}

impl RawKafka {
    /// Sends records; gives the answer, whether they were taken or not.
    pub fn append(&mut self, topic: &str, records: impl Into<Bytes>) -> PartitionProduceResponse {
        let answer = self.call(8, &produce(topic, -1, records));
        let mut answer = answer.expect("an answer to Produce");
        answer.responses.remove(0).partition_responses.remove(0)
    }

    /// Asks for a topic, which is made where the broker makes topics, until all of it has leaders.
    #[track_caller]
    pub fn await_leaders(&mut self, topic: &str) {
        wait_until("leaders", || {
            let known = self.call(5, &metadata(topic, true));
            let known = known.expect("an answer to Metadata");
            let mut partitions = known.topics.iter().flat_map(|t| &t.partitions).peekable();
            partitions.peek().is_some() && partitions.all(|p| p.leader_id >= 0)
        });
    }

    /// All records of partition 0 from an offset on: offset and value.
    #[track_caller]
    pub fn read_to_end(&mut self, topic: &str, from: i64) -> Vec<(i64, String)> {
        self.read_partition(topic, 0, from)
    }

    /// Reads a partition from an offset on.
    #[track_caller]
    pub fn read_partition(&mut self, topic: &str, partition: i32, from: i64) -> Vec<(i64, String)> {
        let (mut found, mut next) = (Vec::new(), from);
        loop {
            let mut request = FetchRequest { max_wait_ms: 0, ..fetch(topic, next) };
            request.topics[0].partitions[0].partition = partition;
            let answer = self.call(11, &request).expect("an answer to Fetch");
            let partition = &answer.responses[0].partitions[0];
            assert_eq!(partition.error_code, ErrorCode::NONE);
            let before = next;
            let (records, end) = texts(&partition.records);
            found.extend(records);
            next = end.unwrap_or(next);
            if next == before {
                return found;
            }
        }
    }
}

/// Texts of the fetched records: offsets and values, and the offset behind the last one. The first batch may begin
/// before what was asked for.
#[track_caller]
fn texts(records: &Records) -> (Vec<(i64, String)>, Option<i64>) {
    let bytes = records.bytes().cloned().unwrap_or_default();
    let (mut found, mut next) = (Vec::new(), None);
    let mut scratch = Vec::new();
    for batch in Batches::new(&bytes) {
        let batch = batch.expect("a batch");
        batch.check_crc().expect("a sound batch");
        for record in batch.records(&mut scratch, 1 << 24).expect("records") {
            let record = record.expect("a record");
            let value = record.value.unwrap_or_default().to_vec();
            let value = String::from_utf8(value).expect("text");
            found.push((record.offset, value));
        }
        next = Some(batch.header.next_offset());
    }
    (found, next)
}
