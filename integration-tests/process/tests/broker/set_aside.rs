//! A follower keeps the committed records that it cuts after an unclean election, and the operator gets them back.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use broker_common::set_aside;
use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, metadata};
use harness::java_or_skip;
use harness::peers::{JavaBroker, broker_count, first_or_all};
use harness::proc::{Finished, Process, binary, run, skipped, wait_until, with_small_disk};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions, Batches, Header};
use serde_json::Value;

const TOPIC: &str = "orders";
const LINES: [&str; 7] = [
    "zookeeper.session.timeout.ms=4000",
    "unclean.leader.election.enable=true",
    "auto.leader.rebalance.enable=false",
    "controlled.shutdown.retry.backoff.ms=200",
    "log.segment.bytes=4000",
    "log.initial.task.delay.ms=0",
    // the records are old
    "log.retention.ms=-1",
];
/// Records that only broker 0 has.
const CUT: std::ops::Range<i64> = 1..60;

fn value_of(number: i64) -> String {
    format!("order {number} {}", "x".repeat(100))
}

fn append(broker: &BrokerConfig, number: i64) {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    let (key, value) = (number.to_string(), value_of(number));
    let header = Header { key: b"trace", value: Some(key.as_bytes()) };
    batch.append(1000 + number, Some(key.as_bytes()), Some(value.as_bytes()), [header].into_iter());
    let answer = RawKafka::connect(broker.addr()).unwrap().append(TOPIC, batch.build().unwrap());
    assert_eq!(answer.error_code, ErrorCode::NONE, "{answer:?}");
}

fn await_state(broker: &BrokerConfig, leader: i32, in_sync: usize) {
    wait_until(&format!("leader {leader} with {in_sync} in sync"), || {
        let mut client = RawKafka::connect(broker.addr()).unwrap();
        let known = client.call(5, &metadata(TOPIC, false)).unwrap();
        let partition = known.topics.first().and_then(|topic| topic.partitions.first());
        partition.is_some_and(|one| one.leader_id == leader && one.isr_nodes.len() == in_sync)
    });
}

/// Creates the topic with one record on both brokers, stops the follower, and writes the records [`CUT`].
fn write_alone(leader: &BrokerConfig, mut follower: Process) {
    let mut client = RawKafka::connect(leader.addr()).unwrap();
    wait_until("the topic to be created", || {
        let made = client.call(4, &create_on(TOPIC, [vec![0, 1]])).unwrap();
        made.topics[0].error_code == ErrorCode::NONE
    });
    await_state(leader, 0, 2);
    append(leader, 0);
    wait_until("the first record to be committed", || client.read_to_end(TOPIC, 0).len() == 1);
    assert!(follower.stop().success());
    await_state(leader, 0, 1);
    CUT.for_each(|number| append(leader, number));
}

/// Runs the command line of one of Kafka's tools.
fn tool(line: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    let (script, arguments) = line.split_once(".sh ").unwrap();
    command.arg(script).args(arguments.split(' ')).env_remove("LOG_DIR");
    run(command, b"")
}

/// Two brokers. Broker 0 has a second log directory.
struct Pair {
    home: PathBuf,
    configs: [BrokerConfig; 2],
    running: Vec<Process>,
}

impl Pair {
    /// Has broker 1 elected without the records [`CUT`], and waits until broker 0 follows it.
    fn after_unclean_election(dir: &Path, zookeeper: &str, lines: &[&str]) -> Self {
        let home = dir.join("0");
        let log_dirs = format!("log.dirs={0}/logs,{0}/second", home.display());
        let configs = [
            BrokerConfig::new(&home, 0, zookeeper, &[&LINES, lines, &[&log_dirs]].concat()),
            BrokerConfig::new(&dir.join("1"), 1, zookeeper, &LINES),
        ];
        let [mut first, second] = [0, 1].map(|id| configs[id].start());
        write_alone(&configs[0], second);
        assert!(first.stop().success());
        let second = configs[1].start();
        await_state(&configs[1], 1, 1);
        append(&configs[1], 1000);
        let running = vec![configs[0].start(), second];
        await_state(&configs[1], 1, 2);
        Self { home, configs, running }
    }

    /// Returns the cuts of broker 0.
    fn cuts(&self) -> Vec<set_aside::Cut> {
        let folders = ["logs", "second"].map(|dir| self.home.join(dir).join("orders-0"));
        folders.iter().flat_map(|folder| set_aside::list(folder).unwrap()).collect()
    }

    /// Returns the doctor's findings about cuts.
    fn findings(&self) -> Vec<Value> {
        let file = self.home.join("server.properties");
        let done = tool(&format!("kafka-doctor.sh --json --config {}", file.display()));
        let report: Value = serde_json::from_str(&done.stdout).expect(&done.stderr);
        let all = report["findings"].as_array().unwrap().iter();
        all.filter(|one| one["id"] == "set-aside").cloned().collect()
    }
}

#[test]
fn crash_after_a_truncation_does_not_bring_the_cleaners_offset_back() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let [old, new] = [0, 1].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &zookeeper.connect_string(), &LINES)
    });
    let mut first = old.start();
    write_alone(&old, new.start());
    assert!(first.stop().success());

    let checkpoint = old.log_dir().join("cleaner-offset-checkpoint");
    let write_checkpoint = || {
        let _ = fs::remove_file(&checkpoint);
        fs::write(&checkpoint, "0\n1\norders 0 20\n").unwrap();
    };
    write_checkpoint();

    // The new leader's records grow beyond the offset up to which the old one has compacted.
    let _second = new.start();
    await_state(&new, 1, 1);
    (1000..1030).for_each(|number| append(&new, number));
    let mut first = old.start();
    await_state(&new, 1, 2);
    first.kill();

    // The crash has come before the next checkpoint, so the file is the one that the cut has found.
    let cut = set_aside::list(&old.log_dir().join("orders-0")).unwrap().remove(0);
    let note = fs::read_to_string(cut.path.join(set_aside::NOTE_FILE)).unwrap();
    let time = note.lines().find_map(|line| line.strip_prefix("cleaner-offset-checkpoint="));
    let (seconds, nanos) = time.expect(&note).split_once('.').unwrap();
    let time = UNIX_EPOCH + Duration::new(seconds.parse().unwrap(), nanos.parse().unwrap());
    write_checkpoint();
    fs::File::open(&checkpoint).unwrap().set_modified(time).unwrap();

    let mut first = old.start();
    await_state(&new, 1, 2);
    assert!(first.stop().success());
    assert_eq!(fs::read_to_string(&checkpoint).unwrap(), "0\n1\norders 0 1\n");
}

#[test]
fn command_of_the_doctor_brings_back_the_records_of_an_unclean_election() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    // no limit of space removes the newest committed cut
    let lines = ["log.set.aside.bytes=1", "log.retention.check.interval.ms=50"];
    let pair = Pair::after_unclean_election(dir.path(), &zookeeper.connect_string(), &lines);
    let servers = format!("--bootstrap-server {}", pair.configs[0].bootstrap());
    let why =
        format!("kafka-why.sh --topic orders --config {}/server.properties", pair.home.display());
    wait_until("the history to have the cut", || tool(&why).stdout.contains("offsets 1 to 59"));

    // the cut moves with its log
    let before = pair.cuts().remove(0).path;
    let other = if before.starts_with(pair.home.join("logs")) { "second" } else { "logs" };
    let plan = dir.path().join("plan.json");
    let partition = serde_json::json!({
        "topic": TOPIC, "partition": 0, "replicas": [0, 1], "log_dirs": [pair.home.join(other), "any"]
    });
    fs::write(&plan, format!(r#"{{"version":1,"partitions":[{partition}]}}"#)).unwrap();
    let file = format!("--reassignment-json-file {}", plan.display());
    tool(&format!("kafka-reassign-partitions.sh {servers} {file} --execute")).success();
    wait_until("the log to move", || !before.exists());

    let findings = pair.findings();
    let [finding] = &findings[..] else { panic!("{findings:?}") };
    let [sentence, command] = ["sentence", "command"].map(|key| finding[key].as_str().unwrap());
    assert!(sentence.starts_with("offsets 1 to 59 of orders-0"), "{sentence}");
    let printed = tool(command.split_once(": ").unwrap().1).success();
    let mut client = RawKafka::connect(pair.configs[0].addr()).unwrap();
    let known = client.call(5, &metadata("orders-recovered", false)).unwrap();
    let leader = &pair.configs[known.topics[0].partitions[0].leader_id as usize];
    let mut client = RawKafka::connect(leader.addr()).unwrap();
    let answer = client.call(11, &fetch("orders-recovered", 0)).unwrap();
    let bytes = answer.responses[0].partitions[0].records.bytes().unwrap();
    let (mut numbers, mut scratch) = (CUT, Vec::new());
    for batch in Batches::new(bytes) {
        for record in batch.unwrap().records(&mut scratch, 1 << 20).unwrap() {
            let (record, number) = (record.unwrap(), numbers.next().unwrap());
            let (key, value) = (number.to_string(), value_of(number));
            let headers: Vec<_> = record.headers.iter().map(|one| (one.key, one.value)).collect();
            assert_eq!(headers, [(&b"trace"[..], Some(key.as_bytes()))]);
            assert_eq!((record.key, record.value), (Some(key.as_bytes()), Some(value.as_bytes())));
            assert_eq!(record.timestamp, 1000 + number);
        }
    }
    assert_eq!(numbers.next(), None);

    let cut = pair.cuts().remove(0).path;
    let values = tool(&format!("kafka-backup.sh --set-aside {}", cut.display())).success();
    assert_eq!(values, CUT.map(|number| value_of(number) + "\n").collect::<String>());
    let log_dir = pair.home.join(other);
    let listed = tool(&format!("kafka-backup.sh --set-aside {} --list", log_dir.display()));
    assert!(listed.success().contains("offsets 1 to 59, possibly acknowledged"));
    assert!(!tool(&format!("kafka-backup.sh --set-aside {}", log_dir.display())).status.success());

    // the original topic has small segments, which take only small batches
    let again = format!("kafka-backup.sh {servers} --set-aside {} --as {TOPIC}", cut.display());
    assert!(tool(&again).success().contains("Nothing was changed"));
    tool(&format!("{again} --execute")).success();

    // the last advice of the tool removes the cut and nothing else
    let mut shell = Command::new("sh");
    shell.args(["-c", printed.rsplit_once("remove it: ").unwrap().1]);
    run(shell, b"").success();
    assert!(pair.findings().is_empty());
    append(&pair.configs[1], 1001);
    let mut client = RawKafka::connect(pair.configs[1].addr()).unwrap();
    wait_until("both replicas to have the record", || client.read_to_end(TOPIC, 0).len() == 62);
}

#[test]
fn cut_is_removed_at_its_age() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["log.set.aside.ms=200", "log.retention.check.interval.ms=50"];
    let pair = Pair::after_unclean_election(dir.path(), &zookeeper.connect_string(), &lines);
    wait_until("the removal", || pair.running[0].log().contains("log.set.aside.ms has passed"));
    assert!(pair.cuts().is_empty());
}

#[test]
fn nothing_is_set_aside_when_the_mechanism_is_off() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["log.set.aside.bytes=0"];
    let pair = Pair::after_unclean_election(dir.path(), &zookeeper.connect_string(), &lines);
    assert!(pair.running[0].log().contains("below high watermark 60"));
    assert!(pair.cuts().is_empty());
}

#[test]
fn follower_on_a_full_disk_cuts_committed_records_only_after_it_has_room() {
    if !rustix::process::geteuid().is_root() {
        return skipped("only root can mount a small disk");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let homes = [0, 1].map(|id| dir.path().join(id.to_string()));
    let [small, other] = [0, 1]
        .map(|id| BrokerConfig::new(&homes[id], id as i32, &zookeeper.connect_string(), &LINES));
    let mut command = Command::new(binary("broker"));
    command.arg(homes[0].join("server.properties")).env_remove("LOG_DIR");
    let command = with_small_disk(&small.log_dir(), 16 << 10, &command);
    let first = Process::spawn("broker", command, &homes[0].join("kafkaServer.out"));
    wait_until("the broker to serve", || broker_count(small.addr()) == Some(1));
    write_alone(&small, other.start());
    let disk = first.path(&small.log_dir());
    assert!(fs::write(disk.join("filler"), vec![1; 17 << 20]).is_err());
    first.signal(Signal::SIGSTOP);
    let _second = other.start();
    await_state(&other, 1, 1);
    first.signal(Signal::SIGCONT);
    wait_until("the follower to wait", || first.log().contains("waits for disk space"));
    assert!(!first.log().contains("Truncating"));
    await_state(&other, 1, 1);
    fs::remove_file(disk.join("filler")).unwrap();
    await_state(&other, 1, 2);
    let cuts = set_aside::list(&disk.join("orders-0")).unwrap();
    let offsets: Vec<String> = cuts.iter().map(set_aside::Cut::describe_offsets).collect();
    assert_eq!(offsets, ["offsets 1 to 59"]);
    assert_eq!(first.log().matches("waits for disk space").count(), 1);
}

#[test]
fn apache_starts_on_a_folder_with_a_cut_and_leaves_it_alone() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let mut pair = Pair::after_unclean_election(dir.path(), &connect, &[]);
    let cuts = pair.cuts();
    assert_eq!(cuts.len(), 1);
    // broker 0 stops last, so it leads at its next start
    pair.running.iter_mut().rev().for_each(|broker| assert!(broker.stop().success()));
    let log_dirs = format!("log.dirs={0}/logs,{0}/second", pair.home.display());
    for version in first_or_all(["2.7.0", "3.9.2"]) {
        let lines = [&LINES[..], &[&log_dirs]].concat();
        let home = dir.path().join(version);
        let mut theirs = JavaBroker::start(java, version, &home, 0, &connect, &lines);
        let mut client = RawKafka::connect(theirs.addr()).unwrap();
        client.await_leaders(TOPIC);
        let mut found = Vec::new();
        wait_until("the records", || {
            found = client.read_to_end(TOPIC, 0);
            found.len() >= 2
        });
        assert_eq!(found, [(0, value_of(0)), (1, value_of(1000))]);
        theirs.process.stop();
        assert_eq!(pair.cuts(), cuts);
    }
}
