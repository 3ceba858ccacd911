//! Quotas of clients: they apply however they were set, and also limit clients that know nothing of quotas.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, produce};
use harness::java_or_skip;
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions, Batches};

const TOPIC: &str = "limited";

/// One record of 10,000 bytes.
fn batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let value = vec![7; 10_000];
    builder.append(1_700_000_000_000, None, Some(&value), std::iter::empty());
    builder.build().unwrap()
}

/// Quotas of the file apply to each client: 100 records of these a second would be ten times too many.
#[test]
fn clients_that_never_wait_keep_to_their_rate() {
    const RECORDS: i64 = 30;
    /// two seconds are for what is beyond the first window, less what rounding may take
    const MIN_THROTTLE_TIME: Duration = Duration::from_millis(1500);
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let port = Port::reserve();
    let metrics = format!("metrics.http.port={}", port.number());
    let lines = [
        "quota.producer.default=100000",
        "quota.consumer.default=100000",
        "quota.window.num=2",
        "quota.window.size.seconds=1",
        &metrics,
    ];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let _broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders(TOPIC);

    let begun = Instant::now();
    for _ in 0..RECORDS {
        client.send(9, &produce(TOPIC, 1, batch())).unwrap();
    }
    let mut told = 0;
    for _ in 0..RECORDS {
        let answer = client.receive::<ProduceRequest>(9).unwrap();
        let code = answer.responses[0].partition_responses[0].error_code;
        assert_eq!(code, ErrorCode::NONE);
        told += u32::from(answer.throttle_time_ms.0 > 0);
    }
    assert!(begun.elapsed() >= MIN_THROTTLE_TIME, "{:?}", begun.elapsed());
    assert!(told > 0, "nobody was told to wait");

    let (begun, mut next, mut told) = (Instant::now(), 0, 0);
    while next < RECORDS {
        client.send(11, &fetch(TOPIC, next)).unwrap();
        let answer = client.receive::<FetchRequest>(11).unwrap();
        told += u32::from(answer.throttle_time_ms.0 > 0);
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let records = partitions.filter_map(|partition| partition.records.bytes());
        next += records.map(|all| Batches::new(all).count() as i64).sum::<i64>();
    }
    assert!(begun.elapsed() >= MIN_THROTTLE_TIME, "{:?}", begun.elapsed());
    assert!(told > 0, "nobody was told to wait");

    let figures = get(port.addr(), "/metrics");
    for resource in ["Produce", "Fetch"] {
        let figure = format!("kafka_server_quota_byte_rate{{resource=\"{resource}\"");
        assert!(figures.contains(&figure), "no {figure}");
    }
    assert!(figures.contains("kafka_server_quota_throttle_time{"));
}

fn get(addr: SocketAddr, path: &str) -> String {
    let mut socket = TcpStream::connect(addr).unwrap();
    let ask = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    let mut answer = Vec::new();
    socket.write_all(ask.as_bytes()).unwrap();
    socket.read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

/// Whether a producer is sent a throttle time. It has a connection of its own, which is not read from for as long.
fn is_limited(addr: SocketAddr) -> bool {
    let mut client = RawKafka::connect(addr).unwrap();
    let answer = client.call(9, &produce(TOPIC, 1, batch())).unwrap();
    answer.throttle_time_ms.0 > 0
}

/// Our tool.
fn configs(server: [&str; 2], line: &str) -> String {
    let mut tool = Command::new(binary("kafka-tools"));
    tool.arg("kafka-configs").args(server);
    tool.args(line.split_whitespace());
    run(tool, b"").success()
}

/// With a window of 1000 seconds ten partitions may be made at once, and one request may take more.
#[test]
fn too_many_topics_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    configs(
        ["--zookeeper", &connect],
        "--alter --entity-type clients --entity-name tests --add-config controller_mutation_rate=0.01",
    );
    let lines = ["controller.quota.window.num=2", "controller.quota.window.size.seconds=500"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &lines);
    let _broker = config.start();
    let create = |name: &str, partitions: usize| {
        let request = create_on(name, vec![vec![0]; partitions]);
        // a client that has created too many is throttled on its connection
        let mut client = RawKafka::connect(config.addr()).unwrap();
        let answer = client.call(6, &request).unwrap();
        (answer.topics[0].error_code, answer.throttle_time_ms.0 > 0)
    };
    assert_eq!(create("a", 9), (ErrorCode::NONE, false));
    assert_eq!(create("b", 5), (ErrorCode::NONE, false));
    let refused = (ErrorCode::THROTTLING_QUOTA_EXCEEDED, true);
    assert_eq!(create("c", 1), refused);
}

#[test]
fn quotas_of_all_tools_count() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &[]);
    let _broker = config.start();
    RawKafka::connect(config.addr()).unwrap().await_leaders(TOPIC);
    assert!(!is_limited(config.addr()));

    let options = ["-Dpeer.log=OFF"];
    let apaches = |peer: &str, server: [&str; 2], line: &str| {
        let mut tool = java.command(peer, &options, "kafka.admin.ConfigCommand");
        tool.args(server).args(line.split_whitespace());
        run(tool, b"").success()
    };
    let bootstrap = config.bootstrap();
    let newest = |line: &str| apaches("kafka-3.9.2", ["--bootstrap-server", &bootstrap], line);
    let oldest = |line: &str| apaches("kafka-2.7.0", ["--zookeeper", &connect], line);

    newest("--alter --client tests --add-config producer_byte_rate=1");
    wait_until("the limit of 3.9's tool", || is_limited(config.addr()));
    let shown = newest("--describe --client tests");
    let limit = "Quota configs for client-id 'tests' are producer_byte_rate=1.0";
    assert!(shown.contains(limit), "{shown}");

    // what all users may counts before what a client may
    let users = "--alter --entity-type users --entity-default";
    oldest(&format!("{users} --add-config producer_byte_rate=1000000000"));
    wait_until("the limit of 2.7's tool", || !is_limited(config.addr()));
    let shown = newest("--describe --user-defaults");
    let limit = "Quota configs for the default user-principal are producer_byte_rate=1.0E9";
    assert!(shown.contains(limit), "{shown}");
    let shown = configs(["--zookeeper", &connect], "--describe --entity-type users");
    let limit = "Configs for default user-principal are producer_byte_rate=1000000000";
    assert!(shown.contains(limit), "{shown}");
    // A user without a password is not an error.
    let shown = configs(["--bootstrap-server", &bootstrap], "--describe --user ann");
    assert!(!shown.contains("Error"), "{shown}");

    configs(["--zookeeper", &connect], &format!("{users} --delete-config producer_byte_rate"));
    wait_until("the other limit again", || is_limited(config.addr()));
    newest("--alter --client tests --delete-config producer_byte_rate");
    wait_until("no limit", || !is_limited(config.addr()));
    let left = configs(["--bootstrap-server", &bootstrap], "--describe --entity-type clients");
    assert_eq!(left, "");
}

#[test]
fn connection_rate_of_an_address_is_limited() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    // a window of one second
    let lines = ["quota.window.num=2"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let _broker = config.start();
    let mut operator = RawKafka::connect(config.addr()).unwrap();
    let mut limit = |rate: Option<f64>| {
        let request = AlterClientQuotasRequest {
            entries: vec![RequestEntryData {
                entity: vec![RequestEntityData { entity_type: "ip".into(), ..Default::default() }],
                ops: vec![OpData {
                    key: "connection_creation_rate".into(),
                    value: rate.unwrap_or_default(),
                    remove: rate.is_none(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = operator.call(1, &request).unwrap();
        assert_eq!(answer.entries[0].error_code, ErrorCode::NONE);
    };
    let is_served = || {
        let connection = RawKafka::connect(config.addr());
        let answer = connection.and_then(|mut c| c.call(3, &ApiVersionsRequest::default()));
        answer.is_ok()
    };
    assert!(is_served());
    limit(Some(1.0));
    wait_until("a connection to be refused", || !is_served());
    limit(None);
    wait_until("all of them to be served", || (0..20).all(|_| is_served()));
}
