//! `kill -9` in a loop while records are written: nothing acknowledged is lost. In `scripts/test.sh all`, Java's broker
//! serves the same folder afterwards.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Bytes;
use harness::broker::{BrokerConfig, RawKafka, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, is_full_run};
use harness::proc::{let_time_pass, wait_until};
use harness::rng::Rng;
use harness::zk::{ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::kafka::ErrorCode;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions, Compression};
use proto::zk::OpCode;
use proto::zk::request::PathWatchRequest;

const TOPIC: &str = "crash";
const ROUNDS: usize = 6;

fn batch(rng: &mut Rng, from: u64) -> (Vec<String>, Bytes) {
    let options = BatchOptions {
        compression: Compression::from_id(rng.below(5) as u8).unwrap(),
        ..BatchOptions::default()
    };
    let mut builder = BatchBuilder::new(options);
    let count = 1 + rng.below(20) as u64;
    let padding = "x".repeat(rng.below(300));
    let mut values = Vec::new();
    for n in from..from + count {
        let value = format!("{n} {padding}");
        builder.append(1_700_000_000_000, None, Some(value.as_bytes()), std::iter::empty());
        values.push(value);
    }
    (values, builder.build().unwrap().into())
}

/// A connection to the topic's leader, once there is one.
fn connect(broker: &BrokerConfig) -> RawKafka {
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    client.await_leaders(TOPIC);
    client
}

/// All records of the topic by offset.
fn read_all(client: &mut RawKafka) -> BTreeMap<i64, String> {
    let records = client.read_to_end(TOPIC, 0);
    let count = records.len();
    let found: BTreeMap<_, _> = records.into_iter().collect();
    assert_eq!(found.len(), count, "an offset twice");
    found
}

/// Writes several requests at a time until the broker goes away; gives what it has acknowledged.
fn write_until_killed(
    client: &mut RawKafka,
    rng: &mut Rng,
    sent: &mut u64,
) -> BTreeMap<i64, String> {
    let mut acknowledged = BTreeMap::new();
    let mut waiting = std::collections::VecDeque::new();
    loop {
        while waiting.len() < 8 {
            let (values, records) = batch(rng, *sent);
            *sent += values.len() as u64;
            if client.send(9, &produce(TOPIC, -1, records)).is_err() {
                break;
            }
            waiting.push_back(values);
        }
        let Ok(response) = client.receive::<ProduceRequest>(9) else {
            return acknowledged;
        };
        let answer = &response.responses[0].partition_responses[0];
        let values = waiting.pop_front().unwrap();
        assert_eq!(answer.error_code, ErrorCode::NONE);
        for (at, value) in (answer.base_offset..).zip(values) {
            acknowledged.insert(at, value);
        }
    }
}

#[test]
fn nothing_acknowledged_is_lost_when_the_broker_is_killed() {
    let seed = harness::rng::seed();
    let mut rng = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let zk = zk.start_ours();
    let small = [
        "log.segment.bytes=300000",
        "log.index.interval.bytes=512",
        "zookeeper.session.timeout.ms=6000",
    ];
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &zk.connect_string(), &small);
    let (mut acknowledged, mut sent) = (BTreeMap::new(), 0);
    // One more start only reads. In a full run it is that of Java's broker, below.
    for round in 0..ROUNDS + usize::from(!is_full_run()) {
        let mut process = config.start();
        let mut client = connect(&config);
        let found = read_all(&mut client);
        for (offset, value) in &acknowledged {
            assert_eq!(
                found.get(offset),
                Some(value),
                "seed {seed}, round {round}, offset {offset}"
            );
        }
        if round == ROUNDS {
            break;
        }
        let until = Instant::now() + Duration::from_millis(200 + rng.below(600) as u64);
        let killer = std::thread::spawn(move || {
            let_time_pass(until.saturating_duration_since(Instant::now()));
            process.kill();
        });
        acknowledged.extend(write_until_killed(&mut client, &mut rng, &mut sent));
        killer.join().unwrap();
    }
    assert!(acknowledged.len() > 100, "only {} records", acknowledged.len());

    if !is_full_run() {
        return;
    }
    let java = java_or_skip!();
    // Java's broker gives up while the killed one's session still holds the id.
    let mut session = ZkClient::connect(zk.addr(), 30_000).unwrap();
    let id = PathWatchRequest { path: "/brokers/ids/0", watch: false };
    wait_until("the killed broker's session to end", || {
        session.call(OpCode::Exists, &id.to_vec()).unwrap().0 != 0
    });

    let logs = format!("log.dirs={}", config.log_dir().display());
    let folder = dir.path().join("java");
    let mut theirs = JavaBroker::start(java, "3.9.2", &folder, 0, &zk.connect_string(), &[&logs]);
    let mut client = None;
    wait_until("Java's broker to lead", || {
        let mut fresh = RawKafka::connect(theirs.addr()).unwrap();
        let answer = fresh.append(TOPIC, batch(&mut Rng::new(1), 0).1);
        client = Some(fresh);
        answer.error_code == ErrorCode::NONE
    });
    let found = read_all(&mut client.unwrap());
    for (offset, value) in &acknowledged {
        assert_eq!(found.get(offset), Some(value), "Java, seed {seed}, offset {offset}");
    }
    theirs.process.stop();
}

#[test]
fn a_flood_of_clients_leaves_file_descriptors_to_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let zk = zk.start_ours();
    let small = ["log.segment.bytes=20000"];
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &zk.connect_string(), &small);
    let config = config.open_files(256);
    let mut process = config.start();
    let mut client = connect(&config);
    let connections = (0..300).filter_map(|_| TcpStream::connect(config.addr()).ok());
    let flood: Vec<TcpStream> = connections.collect();
    let warning = "this process may have 256 files open, and the last 64 are kept";
    wait_until("clients to be turned away", || process.log().contains(warning));
    let (mut rng, mut sent) = (Rng::new(1), 0);
    let segments = || {
        let folder = config.log_dir().join(format!("{TOPIC}-0"));
        let names = std::fs::read_dir(folder).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.ends_with(".log")).count()
    };
    while segments() < 6 {
        let (values, records) = batch(&mut rng, sent);
        sent += values.len() as u64;
        let response = client.call(9, &produce(TOPIC, -1, records)).unwrap();
        let answer = &response.responses[0].partition_responses[0];
        assert_eq!(answer.error_code, ErrorCode::NONE);
    }
    assert_eq!(read_all(&mut client).len() as u64, sent);
    drop(flood);
    wait_until("room for clients", || {
        let fresh = RawKafka::connect(config.addr());
        fresh.is_ok_and(|mut fresh| fresh.call(0, &ApiVersionsRequest::default()).is_ok())
    });
    assert_eq!(process.log().matches(warning).count(), 1);
    process.assert_running();
}
