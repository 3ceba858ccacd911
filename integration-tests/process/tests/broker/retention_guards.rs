//! Accidents after which retention must keep records: unreadable settings, a topic that ZooKeeper has lost, a wrong clock.
//!
//! Each test also has a topic that retention empties. That shows that retention has looked at the logs.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch};
use harness::proc::{Finished, binary, run, shim, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::records::{BatchBuilder, BatchOptions};
use proto_runtime::process::clock::now_ms;

pub(crate) const QUICK_RETENTION: [&str; 3] = [
    "log.initial.task.delay.ms=0",
    "log.retention.check.interval.ms=20",
    "log.retention.from.arrival=false",
];

const MONTH_MS: i64 = 30 * 24 * 3_600_000;
const FOR_EVER: (&str, &str) = ("retention.ms", "-1");

/// Runs one command of zkCli.
pub(crate) fn zk(server: &ZkServer, arguments: &[&str]) -> String {
    let mut command = Command::new(binary("zk-cli"));
    command.args(["-server", &server.connect_string()]).args(arguments);
    run(command, b"").success()
}

/// Runs `kafka-configs.sh --alter` with further arguments.
pub(crate) fn alter(arguments: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-configs", "--alter"]).args(arguments.split(' '));
    run(command, b"")
}

pub(crate) fn create(
    broker: &BrokerConfig,
    topic: &str,
    replicas: &[i32],
    configs: &[(&str, &str)],
) {
    let mut request = create_on(topic, [replicas.to_vec()]);
    let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        ..Default::default()
    });
    request.topics[0].configs = configs.collect();
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    wait_until("the topic", || {
        let error = client.call(4, &request).unwrap().topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&error)
    });
}

/// Appends one record of this age, and returns its offset.
pub(crate) fn append(broker: &BrokerConfig, topic: &str, age_ms: i64) -> i64 {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(now_ms() - age_ms, None, Some(b"kept"), std::iter::empty());
    let batch = batch.build().unwrap();
    let (mut client, mut offset) = (RawKafka::connect(broker.addr()).unwrap(), -1);
    wait_until("the record to be appended", || {
        let answer = client.append(topic, batch.clone());
        offset = answer.base_offset;
        answer.error_code == ErrorCode::NONE
    });
    offset
}

fn has_offset(broker: &BrokerConfig, topic: &str, offset: i64) -> bool {
    let (mut client, mut error) = (RawKafka::connect(broker.addr()).unwrap(), ErrorCode::NONE);
    wait_until("a leader", || {
        let mut request = fetch(topic, offset);
        request.max_wait_ms = 0;
        error = client.call(11, &request).unwrap().responses[0].partitions[0].error_code;
        [ErrorCode::NONE, ErrorCode::OFFSET_OUT_OF_RANGE].contains(&error)
    });
    error == ErrorCode::NONE
}

/// Returns after retention has looked at all logs of broker 0.
fn wait_for_retention(broker: &BrokerConfig) {
    wait_for_retention_with_controller(broker, broker);
}

fn wait_for_retention_with_controller(broker: &BrokerConfig, controller: &BrokerConfig) {
    create(controller, "short", &[0], &[("retention.ms", "1")]);
    // the shards work at the same time, so one deletion may come before the end of its pass
    for _ in 0..3 {
        let offset = append(broker, "short", MONTH_MS);
        wait_until("retention", || !has_offset(broker, "short", offset));
    }
}

fn zookeeper_and_broker(dir: &Path) -> (ZkServer, BrokerConfig) {
    let server = ZkConfig::new(&dir.join("zk")).start_ours();
    let config =
        BrokerConfig::new(&dir.join("kafka"), 0, &server.connect_string(), &QUICK_RETENTION);
    (server, config)
}

pub(crate) fn notify(server: &ZkServer, entity: &str) {
    let data = format!(r#"{{"version":2,"entity_path":"{entity}"}}"#);
    zk(server, &["create", "-s", "/config/changes/config_change_", &data]);
}

fn delete_records(broker: &BrokerConfig, topic: &str) -> ErrorCode {
    let partitions = vec![DeleteRecordsPartition { offset: -1, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: topic.into(), partitions, ..Default::default() }];
    let request = DeleteRecordsRequest { topics, ..Default::default() };
    let answer = RawKafka::connect(broker.addr()).unwrap().call(1, &request).unwrap();
    answer.topics[0].partitions[0].error_code
}

#[test]
fn topic_with_unreadable_settings_keeps_its_records_until_they_are_set_again() {
    let dir = tempfile::tempdir().unwrap();
    let (server, broker) = zookeeper_and_broker(dir.path());
    let mut process = broker.start();
    let accidents = [
        ("malformed", "set", Some("{version:1,config:{retention.ms:-1}}")),
        ("shape", "set", Some(r#"{"retention.ms":"-1"}"#)),
        ("empty", "set", Some("")),
        ("missing", "delete", None),
        ("refused", "setAcl", Some("world:anyone:cdwa")),
    ];
    for (topic, verb, argument) in accidents {
        create(&broker, topic, &[0], &[FOR_EVER]);
        append(&broker, topic, MONTH_MS);
        let path = format!("/config/topics/{topic}");
        zk(&server, &[verb, &path].into_iter().chain(argument).collect::<Vec<_>>());
        notify(&server, &format!("topics/{topic}"));
    }
    // first after the notifications, then after a start
    for expected in [1, 2] {
        if expected == 2 {
            assert!(process.stop().success());
            process = broker.start();
        }
        for (topic, verb, _) in accidents {
            let why = match verb {
                "set" => "does not have the form",
                "delete" => "is missing",
                _ => "may not be read",
            };
            let warnings =
                || process.log().matches(&format!("/config/topics/{topic} {why}")).count();
            wait_until("a warning", || warnings() >= expected);
            wait_for_retention(&broker);
            assert!(has_offset(&broker, topic, 0), "{topic}");
            assert_eq!(warnings(), expected, "{}", process.log());
        }
    }
    assert_eq!(delete_records(&broker, "empty"), ErrorCode::POLICY_VIOLATION);

    let through_broker = format!("--bootstrap-server {}", broker.bootstrap());
    let direct = format!("--zookeeper {}", server.connect_string());
    for (topic, way) in [("malformed", &through_broker), ("missing", &direct)] {
        let add = |config| {
            alter(&format!(
                "{way} --entity-type topics --entity-name {topic} --add-config {config}"
            ))
        };
        let refused = add("segment.ms=100000");
        let text = format!("{}{}", refused.stdout, refused.stderr);
        assert!(text.contains("must include retention.ms"), "{text}");
        add("retention.ms=-1").success();
        wait_until("the correction", || {
            process.log().contains(&format!("{topic} can be read again"))
        });
        wait_for_retention(&broker);
        assert!(has_offset(&broker, topic, 0), "{topic}");
    }
    // a correction by hand sends no notification
    zk(&server, &["set", "/config/topics/shape", r#"{"version":1,"config":{}}"#]);
    wait_until("retention to resume", || !has_offset(&broker, "shape", 0));
}

#[test]
fn unreadable_settings_of_brokers_stop_retention_in_all_topics() {
    for (name, target) in [("<default>", "--entity-default"), ("0", "--entity-name 0")] {
        let dir = tempfile::tempdir().unwrap();
        let (server, broker) = zookeeper_and_broker(dir.path());
        let mut process = broker.start();
        create(&broker, "t", &[0], &[]);
        let path = format!("/config/brokers/{name}");
        zk(&server, &["create", &path, "{log.retention.ms:-1}"]);
        notify(&server, &format!("brokers/{name}"));
        wait_until("a warning", || {
            process.log().contains(&format!("{path} does not have the form"))
        });
        assert!(process.stop().success());
        let process = broker.start();
        append(&broker, "t", MONTH_MS);
        assert_eq!(delete_records(&broker, "t"), ErrorCode::POLICY_VIOLATION);
        assert!(process.log().contains(&format!("{target} --add-config log.retention.ms=-1")));

        let add = |config| {
            let way = broker.bootstrap();
            alter(&format!(
                "--bootstrap-server {way} --entity-type brokers {target} --add-config {config}"
            ))
        };
        assert!(!add("log.cleaner.threads=2").status.success());
        add("log.retention.ms=-1").success();
        wait_for_retention(&broker);
        assert!(has_offset(&broker, "t", 0));
    }
}

#[test]
fn log_that_zookeeper_has_lost_keeps_its_records_and_gets_the_settings_of_its_next_topic() {
    let dir = tempfile::tempdir().unwrap();
    let (server, broker) = zookeeper_and_broker(dir.path());
    let mut process = broker.start();
    create(&broker, "archive", &[0], &[FOR_EVER]);
    append(&broker, "archive", MONTH_MS);
    assert!(process.stop().success());
    zk(&server, &["deleteall", "/brokers/topics/archive"]);
    zk(&server, &["delete", "/config/topics/archive"]);
    fs::remove_file(broker.log_dir().join("archive-0/partition.metadata")).unwrap();

    let _process = broker.start();
    wait_for_retention(&broker);
    zk(
        &server,
        &["create", "/config/topics/archive", r#"{"version":1,"config":{"retention.ms":"-1"}}"#],
    );
    zk(&server, &["create", "/brokers/topics/archive", r#"{"version":1,"partitions":{"0":[0]}}"#]);
    assert!(has_offset(&broker, "archive", 0));
    wait_for_retention(&broker);
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    assert_eq!(client.read_to_end("archive", 0), [(0, "kept".to_owned())]);
}

/// Another broker removes it if its clock is ahead.
#[test]
fn settings_apply_although_their_notification_was_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (server, broker) = zookeeper_and_broker(dir.path());
    let process = broker.start();
    create(&broker, "t", &[0], &[FOR_EVER]);
    append(&broker, "t", MONTH_MS);
    process.signal(Signal::SIGSTOP);
    zk(&server, &["set", "/config/topics/t", r#"{"version":1,"config":{}}"#]);
    notify(&server, "topics/t");
    zk(&server, &["delete", "/config/changes/config_change_0000000000"]);
    process.signal(Signal::SIGCONT);
    wait_until("the new settings", || !has_offset(&broker, "t", 0));
}

#[test]
fn clock_that_is_ahead_deletes_nothing_while_running_or_after_a_start() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, broker) = zookeeper_and_broker(dir.path());
    let (library, ahead) = (shim("weather", dir.path()), dir.path().join("ahead"));
    let start = || broker.start_with(&[("LD_PRELOAD", &library), ("SET_CLOCK", &ahead)]);
    let mut process = start();
    create(&broker, "t", &[0], &[("retention.ms", "1800000")]);
    append(&broker, "t", 0);
    fs::write(&ahead, "").unwrap();
    wait_until("a warning", || process.log().contains("has jumped forward by"));
    let note = broker.log_dir().join("clock-checkpoint");
    for has_note in [true, false] {
        wait_for_retention(&broker);
        assert!(has_offset(&broker, "t", 0));
        assert!(process.stop().success());
        assert!(note.exists());
        if !has_note {
            // only ZooKeeper's clock and the times of the files are left
            fs::remove_file(&note).unwrap();
        }
        process = start();
    }
    wait_for_retention(&broker);
    assert!(has_offset(&broker, "t", 0));
    assert!(process.log().contains("correct the clocks of ZooKeeper's machines"));
}

/// The lines of [`QUICK_RETENTION`], with the default rule.
const FROM_ARRIVAL: [&str; 2] = [QUICK_RETENTION[0], QUICK_RETENTION[1]];

fn first_segment(broker: &BrokerConfig, topic: &str) -> std::path::PathBuf {
    broker.log_dir().join(format!("{topic}-0/00000000000000000000.log"))
}

#[test]
fn record_with_an_old_timestamp_stays_for_its_retention_after_its_arrival() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &FROM_ARRIVAL);
    let mut process = broker.start();
    let hour = ("retention.ms", "3600000");
    for (topic, configs) in [("default", &[][..]), ("own", &[hour]), ("earlier", &[hour])] {
        create(&broker, topic, &[0], configs);
        append(&broker, topic, MONTH_MS);
    }
    wait_for_retention(&broker);
    assert!(process.stop().success());

    let earlier = fs::File::open(first_segment(&broker, "earlier")).unwrap();
    earlier.set_modified(SystemTime::now() - Duration::from_mins(61)).unwrap();
    let _process = broker.start();
    wait_until("the end of the hour", || !has_offset(&broker, "earlier", 0));
    wait_for_retention(&broker);
    assert!(has_offset(&broker, "default", 0) && has_offset(&broker, "own", 0));

    for (topic, limit) in [("default", "retention.bytes=0"), ("own", "retention.ms=1")] {
        let server = broker.bootstrap();
        alter(&format!("--bootstrap-server {server} --topic {topic} --add-config {limit}"))
            .success();
        wait_until(limit, || !has_offset(&broker, topic, 0));
    }
}

#[test]
fn follower_that_catches_up_keeps_a_record_with_an_old_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let [follower, leader] = [0, 1]
        .map(|id| BrokerConfig::new(&dir.path().join(id.to_string()), id, &connect, &FROM_ARRIVAL));
    let _leader = leader.start();
    let mut process = follower.start();
    create(&leader, "t", &[1, 0], &[]);
    wait_until("the follower's log", || first_segment(&follower, "t").exists());
    assert!(process.stop().success());
    append(&leader, "t", MONTH_MS);

    let _process = follower.start();
    let is_copied = || first_segment(&follower, "t").metadata().is_ok_and(|file| file.len() > 0);
    wait_until("the copy", is_copied);
    // Retention deletes only committed records.
    wait_until("a follower that serves the record", || {
        let mut request = fetch("t", 0);
        request.max_wait_ms = 0;
        let answer = RawKafka::connect(follower.addr()).unwrap().call(11, &request).unwrap();
        answer.responses[0].partitions[0].high_watermark == 1
    });
    wait_for_retention_with_controller(&follower, &leader);
    assert!(is_copied());
}

#[test]
fn segment_ends_although_its_old_timestamps_do_not_advance() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 0, &server.connect_string(), &[]);
    let _process = broker.start();
    create(&broker, "t", &[0], &[("segment.ms", "50")]);
    let mut age_ms = MONTH_MS;
    wait_until("a second segment", || {
        // Each timestamp is earlier than the last, so the timestamps end no segment.
        age_ms += 3_600_000;
        let offset = append(&broker, "t", age_ms);
        offset > 0
            && first_segment(&broker, "t").with_file_name(format!("{offset:020}.log")).exists()
    });
}
