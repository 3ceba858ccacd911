//! Changes of a running broker: its threads by their keys, the levels of its loggers; and what a change does not
//! do is logged.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness::broker::{BrokerConfig, RawKafka, produce};
use harness::java_or_skip;
use harness::proc::{Finished, Process, binary, run, skipped, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::request::DeleteRequest;

const TOPIC: &str = "written";

/// Threads whose name is this with a number behind it.
fn threads(process: &Process, name: &str) -> usize {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", process.pid())).unwrap();
    let names =
        tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("comm")).ok());
    let number = |found: &str| found.trim().strip_prefix(name)?.parse::<u32>().ok();
    names.filter(|found| number(found).is_some()).count()
}

/// Changes a key of all brokers.
fn set(broker: &mut RawKafka, name: &str, value: &str) {
    let (code, why) = try_set(broker, (4, ""), name, value);
    assert_eq!(code, ErrorCode::NONE, "{why}");
}

fn try_set(
    broker: &mut RawKafka,
    (kind, of): (i8, &str),
    name: &str,
    value: &str,
) -> (ErrorCode, String) {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: kind,
            resource_name: of.into(),
            configs: vec![AlterableConfig {
                name: name.into(),
                value: Some(value.into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = broker.call(1, &request).unwrap();
    let answer = &answer.responses[0];
    let why = answer.error_message.as_deref().unwrap_or_default();
    (answer.error_code, why.to_owned())
}

fn batch(value: &str) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(value.as_bytes()), std::iter::empty());
    builder.build().unwrap()
}

/// Appends one record after another until `stop` is set; how many.
fn write(
    config: &BrokerConfig,
    topic: String,
    stop: Arc<AtomicBool>,
) -> std::thread::JoinHandle<i64> {
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders(&topic);
    std::thread::spawn(move || {
        let mut count = 0;
        while !stop.load(Ordering::Acquire) {
            let answer = broker.append(&topic, batch(&count.to_string()));
            assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::NONE, count));
            count += 1;
        }
        count
    })
}

#[test]
fn threads_come_and_go_while_records_are_written() {
    if std::thread::available_parallelism().map_or(1, usize::from) < 2 {
        return skipped("one processor: there is one thread of each kind whatever the keys say");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["num.network.threads=1", "num.io.threads=1", "log.retention.ms=-1"];
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &lines);
    let process = config.start();
    let count = |name| threads(&process, name);
    assert_eq!((count("network-"), count("log-shard-")), (1, 1));

    let stop = Arc::new(AtomicBool::new(false));
    // several topics, so that there is one in each shard
    let topics: Vec<String> = (0..4).map(|n| format!("{TOPIC}-{n}")).collect();
    let writers = topics.iter().map(|topic| write(&config, topic.clone(), stop.clone()));
    let writers: Vec<_> = writers.collect();
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    for _ in 0..3 {
        set(&mut admin, "num.io.threads", "2");
        set(&mut admin, "num.network.threads", "2");
        wait_until("two threads of each", || (count("network-"), count("log-shard-")) == (2, 2));
        // one of these two is on the new thread, and keeps working when that thread is removed
        let mut both = [(); 2].map(|()| RawKafka::connect(config.addr()).unwrap());
        set(&mut admin, "num.io.threads", "1");
        set(&mut admin, "num.network.threads", "1");
        wait_until("one thread for the logs", || count("log-shard-") == 1);
        both.iter_mut().for_each(|broker| broker.await_leaders(&topics[0]));
        assert_eq!(count("network-"), 2);
        drop(both);
        wait_until("one thread for connections", || count("network-") == 1);
    }
    stop.store(true, Ordering::Release);
    for (topic, writer) in topics.iter().zip(writers) {
        let written = writer.join().unwrap();
        let found = admin.read_to_end(topic, 0);
        let wanted: Vec<_> = (0..written).map(|n| (n, n.to_string())).collect();
        assert!(found == wanted, "{} of {written} are there", found.len());
    }

    // read at start, or by nothing: accepted as by Java, and logged
    set(&mut admin, "background.threads", "20");
    set(&mut admin, "log.preallocate", "true");
    wait_until("lines about what does nothing now", || {
        let log = process.log();
        log.contains("background.threads=20 applies from the next start on")
            && log.contains("log.preallocate has no effect: it gives new files")
    });
}

/// A change without effect is refused, with the place where the value can be changed.
#[test]
fn static_key_change_is_refused_with_advice() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
    let _process = config.start();
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    let more = "PLAINTEXT://127.0.0.1:1,OTHER://127.0.0.1:2";
    let moved = "PLAINTEXT://127.0.0.1:1";
    let map = "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT";
    for (resource, name, value, way) in [
        ((4, "0"), "listeners", more, "write it to server.properties"),
        ((4, "0"), "listeners", moved, "write it to server.properties"),
        ((4, "0"), "advertised.listeners", moved, "write it to server.properties"),
        ((8, "1"), "root", "DEBUG", "The request names broker 1"),
    ] {
        set(&mut admin, "message.max.bytes", "2000000");
        let (code, _) = try_set(&mut admin, (4, "0"), "listener.security.protocol.map", map);
        assert_eq!(code, ErrorCode::NONE);
        let (code, why) = try_set(&mut admin, resource, name, value);
        assert_eq!(code, ErrorCode::INVALID_REQUEST);
        assert!(why.contains(way), "{name}: {why}");
    }
}

fn alter(line: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-configs", "--alter"]).args(line.split(' '));
    run(command, b"")
}

#[test]
fn tool_reports_each_change_that_does_not_act_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
    let address = format!("advertised.listeners=PLAINTEXT://localhost:{}", config.addr().port());
    alter(&format!("--zookeeper {connect} --broker 0 --add-config {address}")).success();
    let _process = config.start();
    RawKafka::connect(config.addr()).unwrap().await_leaders("t");
    for (line, code, text) in [
        ("--broker 0 --delete-config advertised.listeners", 1, "kafka-configs.sh --zookeeper"),
        (format!("--broker 0 --add-config {address}").as_str(), 0, ""),
        ("--broker 0 --add-config log.retention.ms=-1,leader.replication.throttled.rate=9", 0, ""),
        ("--broker 0 --add-config background.threads=11", 0, "next start"),
        ("--broker-defaults --add-config super.users=User:a", 0, "next start"),
        ("--broker 0 --add-config sasl.login.refresh.window.factor=0.7", 0, "next start"),
        ("--broker 0 --add-config log.retension.ms=1", 0, "is not a key"),
        (
            "--broker 0 --add-config listener.name.plaintext.num.network.threads=2",
            0,
            "one listener",
        ),
        ("--topic t --add-config preallocate=true", 0, "has no effect"),
    ] {
        let done = alter(&format!("--bootstrap-server {} {line}", config.bootstrap()));
        let has_text =
            done.stderr.contains(text) && !(text.is_empty() && done.stderr.contains("Warning"));
        assert!(done.status.code() == Some(code) && has_text, "{line}: {done:?}");
    }
}

#[test]
fn removed_quota_ends_although_its_notification_is_lost() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &zookeeper.connect_string(), &[]);
    let process = config.start();
    let connect = || RawKafka::connect(config.addr()).unwrap();
    connect().await_leaders(TOPIC);
    let request = produce(TOPIC, 1, batch("x"));
    let has_quota = || connect().call(8, &request).unwrap().throttle_time_ms.0 > 0;
    let server = config.bootstrap();
    alter(&format!("--bootstrap-server {server} --client tests --add-config producer_byte_rate=1"))
        .success();
    wait_until("the quota", has_quota);
    let mut client = ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    let notification = "/config/changes/config_change_9999999999";
    process.signal(Signal::SIGSTOP);
    assert_eq!(client.create(notification, 0).unwrap(), 0);
    for path in ["/config/clients/tests", notification] {
        client.must(OpCode::Delete, &DeleteRequest { path, version: -1 });
    }
    process.signal(Signal::SIGCONT);
    wait_until("the end of the quota", || !has_quota());
}

/// Levels of loggers, as `kafka-configs --entity-type broker-loggers` changes them.
#[test]
fn loggers_change_their_levels_while_the_broker_runs() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
    let process = config.start();
    let mut admin = RawKafka::connect(config.addr()).unwrap();
    let shown = |admin: &mut RawKafka, logger: &str| {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: 8,
                resource_name: "0".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut answer = admin.call(4, &request).unwrap().results.remove(0);
        answer.configs.retain(|entry| *entry.name == *logger);
        answer.configs[0].value.clone().unwrap().to_string()
    };
    let apis = "kafka.server.KafkaApis";
    assert_eq!(shown(&mut admin, apis), "INFO");
    let (code, why) = try_set(&mut admin, (8, "0"), apis, "DEBUG");
    assert_eq!(code, ErrorCode::NONE, "{why}");
    assert_eq!(shown(&mut admin, apis), "DEBUG");
    assert_eq!(shown(&mut admin, "root"), "INFO");
    // a produce that is refused is logged at this level
    admin.await_leaders(TOPIC);
    wait_until("a line of that level", || {
        let mut bad = batch("x");
        bad[66] ^= 1;
        admin.append(TOPIC, bad);
        process.log().contains("] DEBUG produce of ")
    });
    for (logger, level) in [("kafka.server.Nobody", "DEBUG"), (apis, "LOUD")] {
        let (code, _) = try_set(&mut admin, (8, "0"), logger, level);
        assert_eq!(code, ErrorCode::INVALID_CONFIG);
    }
}

#[test]
fn kafkas_own_tool_sees_and_changes_loggers() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[]);
    let _process = config.start();
    let bootstrap = config.bootstrap();
    let tool = |args: &[&str]| {
        let mut all = vec!["--bootstrap-server", &bootstrap];
        all.extend(["--entity-type", "broker-loggers", "--entity-name", "0"]);
        all.extend(args);
        let main = "kafka.admin.ConfigCommand";
        java.tool("kafka-3.9.2", main, &all, "").success()
    };
    let level = "kafka.server.KafkaApis=DEBUG";
    let output = tool(&["--alter", "--add-config", level]);
    assert!(output.contains("Completed updating config"), "{output}");
    let output = tool(&["--describe"]);
    assert!(output.contains(level), "{output}");
    assert!(output.contains("root=INFO"), "{output}");
}
