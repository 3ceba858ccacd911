//! Any input on the broker's port gets the protocol's answer or a closed connection, and the broker
//! continues with bounded memory.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: drives real processes"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka, fetch, produce};
use harness::peers::broker_count;
use harness::proc::{Process, Strangers, TEST_TIMEOUT, exchange, let_time_pass, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrPartitionState, LeaderAndIsrRequest};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use proto::kafka::messages::stop_replica::{StopReplicaPartitionV0, StopReplicaRequest};
use proto::kafka::{ApiKey, ErrorCode, Records, frame};
use proto::records::{BatchBuilder, BatchOptions, Batches, Compression};

struct Broker {
    process: Process,
    config: BrokerConfig,
    _zookeeper: ZkServer,
    _dir: tempfile::TempDir,
}

impl Broker {
    fn start(lines: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), lines);
        let process = config.start();
        Self { process, config, _zookeeper: zookeeper, _dir: dir }
    }

    fn addr(&self) -> SocketAddr {
        self.config.addr()
    }

    fn resident_kb(&self) -> u64 {
        self.process.resident_kb()
    }

    /// The most memory that it has had so far.
    fn peak_kb(&self) -> u64 {
        let status = format!("/proc/{}/status", self.process.pid());
        let status = std::fs::read_to_string(status).unwrap();
        let peak = status.lines().find_map(|l| l.strip_prefix("VmHWM:"));
        let peak = peak.unwrap().trim().trim_end_matches(" kB");
        peak.parse().unwrap()
    }

    #[track_caller]
    fn still_serves(&mut self) {
        self.process.assert_running();
        assert_eq!(broker_count(self.addr()), Some(1));
        assert!(!self.process.log().contains("panicked"));
    }
}

/// A frame with a header of version 1 or, where `flexible`, 2, and a body.
fn request(key: i16, version: i16, flexible: bool, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend(key.to_be_bytes());
    bytes.extend(version.to_be_bytes());
    bytes.extend(7i32.to_be_bytes());
    bytes.extend((-1i16).to_be_bytes());
    if flexible {
        bytes.push(0);
    }
    bytes.extend(body);
    let size = u32::try_from(bytes.len()).unwrap();
    [&size.to_be_bytes()[..], &bytes].concat()
}

#[test]
fn strangers_are_closed_and_named() {
    let mut broker = Broker::start(&["socket.request.max.bytes=100000"]);
    for (bytes, part) in [
        (&b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..], "an HTTP request"),
        (&[0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0], "a TLS hello"),
        (&[0xff, 0xff, 0xff, 0xff], "a request of -1 bytes"),
        (&100_001i32.to_be_bytes(), "more than socket.request.max.bytes=100000"),
    ] {
        wait_until(part, || {
            assert!(exchange(broker.addr(), bytes).is_empty());
            broker.process.log().contains(part)
        });
    }
    broker.still_serves();
}

#[test]
fn unknown_apis_and_versions_are_closed_or_answered() {
    let mut broker = Broker::start(&[]);
    for key in [-1, 99, i16::MAX] {
        assert!(exchange(broker.addr(), &request(key, 0, false, b"")).is_empty());
    }
    for version in [-1, 99, i16::MAX] {
        assert!(
            exchange(broker.addr(), &request(ApiKey::Fetch as i16, version, false, b"")).is_empty()
        );
    }
    // a client of the future asks with its own version, and learns what is served
    let mut socket = TcpStream::connect(broker.addr()).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket.write_all(&request(ApiKey::ApiVersions as i16, 99, true, b"")).unwrap();
    let mut head = [0; 10];
    socket.read_exact(&mut head).unwrap();
    assert_eq!(head[4..], [0, 0, 0, 7, 0, 35]);
    broker.still_serves();
}

/// Requests among brokers, which change what this one knows when they are whole.
fn is_control(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::LeaderAndIsr
            | ApiKey::StopReplica
            | ApiKey::UpdateMetadata
            | ApiKey::ControlledShutdown
    )
}

#[test]
fn broken_bodies_of_every_api_and_version_never_harm() {
    let seed = seed();
    println!("seed {seed}");
    let mut random = Rng::new(seed);
    let mut broker = Broker::start(&["auto.create.topics.enable=false"]);
    let before = broker.resident_kb();
    let mut strangers = Strangers::new(broker.addr());
    for api in ApiKey::ALL {
        let versions = api.versions();
        for version in (0..30).filter(|v| versions.contains(*v)) {
            for _ in 0..3 {
                let longest = if is_control(*api) { 3 } else { 60 };
                let length = random.below(longest);
                let mut body = random.bytes(length);
                if random.chance(50) {
                    // lengths and numbers that look sound, with nothing behind them
                    body.iter_mut().for_each(|byte| *byte &= 0x03);
                }
                let flexible = version >= api.flexible_from();
                strangers.send(&request(*api as i16, version, flexible, &body));
            }
        }
    }
    drop(strangers);
    broker.still_serves();
    let after = broker.resident_kb();
    assert!(after < before + 32 * 1024, "{before} KB, then {after} KB");
}

#[test]
fn random_bytes_never_harm() {
    let seed = seed();
    println!("seed {seed}");
    let mut random = Rng::new(seed);
    let mut broker = Broker::start(&["auto.create.topics.enable=false"]);
    let before = broker.resident_kb();
    let mut strangers = Strangers::new(broker.addr());
    strangers.send_random(&mut random, 400);
    // sizes that are allowed, of requests that never come
    let waiting: Vec<TcpStream> = (0..100)
        .map(|_| {
            let mut socket = TcpStream::connect(broker.addr()).unwrap();
            let _ = socket.write_all(&[5, 0, 0, 0, 0, 0]);
            socket
        })
        .collect();
    broker.still_serves();
    let after = broker.resident_kb();
    assert!(after < before + 32 * 1024, "{before} KB, then {after} KB");
    drop(waiting);
}

/// A client that sends a byte at a time is served when the last one has arrived, and delays no
/// other client.
#[test]
fn a_request_may_come_byte_by_byte() {
    let mut broker = Broker::start(&["num.network.threads=1"]);
    let mut slow = TcpStream::connect(broker.addr()).unwrap();
    slow.set_nodelay(true).unwrap();
    slow.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    for byte in request(ApiKey::ApiVersions as i16, 0, false, b"") {
        slow.write_all(&[byte]).unwrap();
        broker.still_serves();
    }
    let mut head = [0; 10];
    slow.read_exact(&mut head).unwrap();
    assert_eq!(head[4..], [0, 0, 0, 7, 0, 0]);
    broker.still_serves();
}

/// Of topics that no log's folder can be named after: such names neither reach other folders nor look like a
/// disk that has failed, for which all its partitions are given up.
#[test]
fn names_that_are_none_reach_no_folder() {
    let mut broker = Broker::start(&[]);
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    client.await_leaders("sound");
    let other = broker.config.log_dir().with_file_name("other-0");
    std::fs::create_dir(&other).unwrap();
    for (topic, partition_index) in
        [("../other", 0), ("a/b", 0), ("", 0), ("negative", -1), (&*"x".repeat(249), 1_000_000)]
    {
        let assign = LeaderAndIsrRequest {
            controller_epoch: 1,
            ungrouped_partition_states: vec![LeaderAndIsrPartitionState {
                topic_name: topic.into(),
                partition_index,
                isr: vec![0],
                replicas: vec![0],
                is_new: true,
                ..Default::default()
            }],
            ..Default::default()
        };
        let delete = StopReplicaRequest {
            controller_epoch: 1,
            delete_partitions: true,
            ungrouped_partitions: vec![StopReplicaPartitionV0 {
                topic_name: topic.into(),
                partition_index,
                ..Default::default()
            }],
            ..Default::default()
        };
        let assigned = client.call(1, &assign).unwrap().partition_errors;
        let deleted = client.call(0, &delete).unwrap().partition_errors;
        let codes = [assigned[0].error_code, deleted[0].error_code];
        assert_eq!(codes, [ErrorCode::INVALID_TOPIC_EXCEPTION; 2], "{topic}");
    }
    assert!(other.is_dir());
    let mut record = BatchBuilder::new(BatchOptions::default());
    record.append(1_700_000_000_000, None, Some(b"v"), std::iter::empty());
    let appended = client.append("sound", record.build().unwrap());
    assert_eq!(appended.error_code, ErrorCode::NONE);
    broker.still_serves();
}

/// Each new topic is answered with all its settings, a hundred times as much as was asked.
#[test]
fn a_short_request_for_many_topics_takes_little_memory() {
    let mut broker = Broker::start(&[]);
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    client.await_leaders("ready");
    let request_for = |count: usize| {
        let topics = (0..count).map(|n| CreatableTopic {
            name: format!("{n}").as_str().into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        });
        CreateTopicsRequest {
            topics: topics.collect(),
            timeout_ms: 30_000,
            validate_only: true,
            ..Default::default()
        }
    };
    let before = broker.resident_kb();
    for (count, code) in [(10_000, ErrorCode::NONE), (50_000, ErrorCode::POLICY_VIOLATION)] {
        for version in [4, 7] {
            let answer = client.call(version, &request_for(count)).unwrap();
            assert_eq!(answer.topics.len(), count);
            assert!(answer.topics.iter().all(|topic| topic.error_code == code));
            let grown = broker.resident_kb().saturating_sub(before) >> 10;
            println!("{grown} MB after v{version}");
            assert!(grown < 130, "{grown} MB");
        }
    }
    broker.still_serves();
}

/// Eight bytes are a partition without records, and no error in old versions.
#[test]
fn many_partitions_without_records_take_little_memory() {
    let mut broker = Broker::start(&[]);
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    client.await_leaders("empty");
    let mut request = produce("empty", 1, Vec::new());
    let partitions = &mut request.topic_data[0].partition_data;
    *partitions = vec![partitions[0].clone(); 125_000];
    let before = broker.resident_kb();
    let answer = client.call(2, &request).unwrap();
    let answers = &answer.responses[0].partition_responses;
    assert_eq!(answers.len(), 125_000);
    assert!(answers.iter().all(|p| p.error_code == ErrorCode::NONE));
    let grown = broker.peak_kb().saturating_sub(before) >> 10;
    println!("{grown} MB");
    assert!(grown < 50, "{grown} MB");
    broker.still_serves();
}

/// After a pause there is more in a socket than the broker reads in one turn, and then nothing comes that would
/// wake it for the rest.
#[test]
fn queued_requests_are_all_answered() {
    let mut broker = Broker::start(&["socket.receive.buffer.bytes=-1"]);
    let mut stream = TcpStream::connect(broker.addr()).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let request = ApiVersionsRequest {
        client_software_name: "a".repeat(16_000).into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let request = frame::encode_request(3, 1, None, &request).unwrap();
    let request = request.into_bytes().unwrap();
    // around two megabytes
    for count in (120..160).step_by(2) {
        broker.process.signal(Signal::SIGSTOP);
        let all = request.repeat(count);
        let mut sent = 0;
        stream.set_nonblocking(true).unwrap();
        while sent < all.len() {
            let Ok(taken) = stream.write(&all[sent..]) else {
                break;
            };
            sent += taken;
        }
        stream.set_nonblocking(false).unwrap();
        broker.process.signal(Signal::SIGCONT);
        stream.write_all(&all[sent..]).unwrap();
        for _ in 0..count {
            let mut size = [0; 4];
            stream.read_exact(&mut size).unwrap();
            let mut answer = vec![0; u32::from_be_bytes(size) as usize];
            stream.read_exact(&mut answer).unwrap();
        }
    }
    broker.still_serves();
}

#[test]
fn half_open_connections_time_out() {
    let mut broker = Broker::start(&["connections.max.idle.ms=500"]);
    let begun = Instant::now();
    for bytes in [&b""[..], b"\0\0", b"\0\0\0\x2c\0\0"] {
        assert!(exchange(broker.addr(), bytes).is_empty());
    }
    assert!(begun.elapsed() >= Duration::from_millis(1400));
    broker.still_serves();
}

#[test]
fn ten_thousand_idle_connections_are_fine() {
    const WANTED: usize = 10_000;
    let files = proto_runtime::process::limits::raise_open_files().unwrap();
    // this process holds one end of each, the broker the other
    if files.soft < WANTED as u64 + 200 {
        return harness::proc::skipped("fewer than 10,200 open files are allowed here");
    }
    let mut broker = Broker::start(&[]);
    let before = broker.resident_kb();
    let mut open = Vec::with_capacity(WANTED);
    let ask = request(ApiKey::ApiVersions as i16, 0, false, b"");
    for _ in 0..WANTED {
        // one that is answered has been accepted, so the backlog of 50 never overflows
        let mut socket = TcpStream::connect(broker.addr()).unwrap();
        socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        socket.write_all(&ask).unwrap();
        let mut size = [0; 4];
        socket.read_exact(&mut size).unwrap();
        let mut answer = vec![0; u32::from_be_bytes(size) as usize];
        socket.read_exact(&mut answer).unwrap();
        open.push(socket);
    }
    broker.still_serves();
    let grown = broker.resident_kb().saturating_sub(before);
    println!("{grown} KB for {WANTED} connections");
    assert!(grown < 60 * 1024, "{grown} KB");
}

/// Clients of Fetch v0 to v3 get records that are rewritten for them, which have to be kept until they read.
#[test]
fn old_clients_that_do_not_read_hold_little_memory() {
    const BATCHES: i64 = 10;
    let mut broker = Broker::start(&["auto.create.topics.enable=true"]);
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let value = vec![7; 900_000];
    builder.append(1_700_000_000_000, None, Some(&value), std::iter::empty());
    let produce = ProduceRequest {
        acks: 1,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: "old".into(),
            partition_data: vec![PartitionProduceData {
                records: Records::Bytes(builder.build().unwrap().into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let ask = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some("old".into()), ..Default::default() }]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    client.call(5, &ask).unwrap();
    let mut written = 0;
    wait_until("a topic of 9 MB", || {
        let done = client.call(9, &produce).unwrap();
        written +=
            i64::from(done.responses[0].partition_responses[0].error_code == ErrorCode::NONE);
        written == BATCHES
    });
    let fetch = FetchRequest {
        replica_id: -1,
        max_wait_ms: 100,
        min_bytes: 1,
        topics: vec![FetchTopic {
            topic: "old".into(),
            partitions: vec![FetchPartition {
                partition_max_bytes: 50 << 20,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let before = broker.resident_kb();
    let mut silent = Vec::new();
    for _ in 0..10 {
        let mut old = RawKafka::connect(broker.addr()).unwrap();
        for _ in 0..20 {
            old.send(2, &fetch).unwrap();
        }
        silent.push(old);
    }
    // one of them reads after all: a client that fetches again gets everything
    let mut reader = RawKafka::connect(broker.addr()).unwrap();
    let (mut next, mut most) = (0, before);
    while next < BATCHES {
        let mut from_there = fetch.clone();
        from_there.topics[0].partitions[0].fetch_offset = next;
        let answer = reader.call(2, &from_there).unwrap();
        let partition = &answer.responses[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::NONE);
        let records = partition.records.bytes().unwrap();
        for batch in Batches::new(records).map_while(Result::ok) {
            assert_eq!(batch.header.offset, next);
            next += 1;
        }
    }
    for _ in 0..40 {
        most = most.max(broker.resident_kb());
        let_time_pass(Duration::from_millis(50));
    }
    let grown = most.saturating_sub(before) >> 10;
    println!("{grown} MB for answers that nobody reads");
    assert!(grown < 300, "{grown} MB");
    drop(silent);
    broker.still_serves();
}

/// Answers leave in the order of the requests, and a fetch may wait for weeks: what is asked behind it
/// meanwhile has a limit.
#[test]
fn answers_behind_one_that_waits_have_a_limit() {
    const BEHIND: usize = 499;
    let mut broker = Broker::start(&["num.network.threads=1"]);
    let mut writer = RawKafka::connect(broker.addr()).unwrap();
    writer.await_leaders("quiet");
    let wait = FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, ..fetch("quiet", 0) };
    let ask = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: 4,
            resource_name: "0".into(),
            ..Default::default()
        }],
        include_documentation: true,
        ..Default::default()
    };
    let before = broker.resident_kb();
    let mut all: Vec<RawKafka> = (0..3)
        .map(|_| {
            let mut client = RawKafka::connect(broker.addr()).unwrap();
            client.send(4, &wait).unwrap();
            (0..BEHIND).for_each(|_| client.send(3, &ask).unwrap());
            client
        })
        .collect();
    // one thread serves all connections: they have had their turns
    (0..5).for_each(|_| broker.still_serves());
    let grown = broker.resident_kb().saturating_sub(before) >> 10;
    assert!(grown < 32, "{grown} MB");
    let mut record = BatchBuilder::new(BatchOptions::default());
    record.append(1_700_000_000_000, None, Some(b"v"), std::iter::empty());
    let appended = writer.append("quiet", record.build().unwrap());
    assert_eq!(appended.error_code, ErrorCode::NONE);
    let first = &mut all[0];
    first.receive::<FetchRequest>(4).unwrap();
    for _ in 0..BEHIND {
        let answer = first.receive::<DescribeConfigsRequest>(3).unwrap();
        assert_eq!(answer.results[0].error_code, ErrorCode::NONE);
    }
}

/// Records that take long to be checked do not hold up those of others, even of the same partition.
#[test]
fn a_batch_that_takes_long_waits_alone() {
    let mut broker = Broker::start(&["num.network.threads=1", "compression.type=zstd"]);
    let [mut slow, mut quick] = [(); 2].map(|()| RawKafka::connect(broker.addr()).unwrap());
    quick.await_leaders("shared");
    let batch = |compression, count| {
        let mut batch = BatchBuilder::new(BatchOptions { compression, ..Default::default() });
        for _ in 0..count {
            batch.append(1_700_000_000_000, None, Some(&[0; 50]), std::iter::empty());
        }
        batch.build().unwrap()
    };
    let long = produce("shared", -1, batch(Compression::Gzip, 200_000));
    let short = batch(Compression::None, 1);
    // However busy the machine is: where they wait for each other, the first one is never overtaken.
    wait_until("later records to be stored before", || {
        slow.send(8, &long).unwrap();
        // the one thread of all connections has begun it before it answers others
        (0..3).for_each(|_| broker.still_serves());
        let second = quick.append("shared", short.clone());
        let first = slow.receive::<ProduceRequest>(8).unwrap();
        let first = &first.responses[0].partition_responses[0];
        assert_eq!([first.error_code, second.error_code], [ErrorCode::NONE; 2]);
        second.base_offset < first.base_offset
    });
    let all = quick.append("shared", short.clone()).base_offset;
    assert_eq!(all % 200_001, 0, "each has its own place");
}
