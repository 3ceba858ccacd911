//! Failing disks, and outputs without a reader. Both servers acknowledge nothing that depends on what failed, and log what
//! failed, where, and what to do. They have all acknowledged data when the disk works again.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use bytes::Bytes;
use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::{BadDisk, Process, binary, exchange, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use proto::kafka::{ErrorCode, Records};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::request::{PathWatchRequest, SetDataRequest};

const SESSION_MS: i32 = 60_000;

/// Counts up in a znode; gives the last number that was acknowledged, and whether the server was
/// there to the end.
fn count(client: &mut ZkClient, from: u32, to: u32) -> (u32, bool) {
    for number in from..=to {
        let text = number.to_string();
        let set = SetDataRequest { path: "/count", data: Some(text.as_bytes()), version: -1 };
        match client.call(OpCode::SetData, &set.to_vec()) {
            Ok((0, _)) => {}
            Ok((err, _)) => panic!("error {err}"),
            Err(_) => return (number - 1, false),
        }
    }
    (to, true)
}

fn counted(config: &ZkConfig) -> u32 {
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    let data = client.synced("/count").unwrap().unwrap();
    String::from_utf8(data).unwrap().parse().unwrap()
}

#[test]
fn zookeeper_ends_when_its_log_cannot_be_written_and_keeps_what_it_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config =
        ZkConfig::new(&dir.path().join("zk")).line("snapCount=100").line("preAllocSize=64");
    // what was not acknowledged is taken back, and so no end is torn
    let no_damage = || {
        let files = std::fs::read_dir(config.data_dir().join("version-2")).unwrap();
        let mut names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        !names.any(|name| name.starts_with("damaged."))
    };
    let mut last = 0;
    for (call, error) in
        [("sync", "EIO"), ("write", "EIO"), ("tear", "EIO"), ("open", "EROFS"), ("truncate", "EIO")]
    {
        let mut server = config.start_ours_with(&disk.variables());
        let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
        if last == 0 {
            assert_eq!(client.create("/count", 0), Ok(0));
        }
        let (before, alive) = count(&mut client, last + 1, last + 30);
        assert!(alive);
        disk.fail(&[&format!("{call} {error} log.")]);
        // a new file is begun and the old one cut to its length after 50 to 100 writes
        let (acknowledged, alive) = count(&mut client, before + 1, before + 1000);
        assert!(!alive, "{call} was not needed");
        assert_eq!(server.process.wait().code(), Some(1));
        let log = server.process.log();
        let why = "The transaction log cannot be written, stopping: cannot ";
        let error = log.lines().rev().find(|line| line.contains(why));
        assert!(
            error.is_some_and(|error| error.contains("version-2/log.")
                && error.contains("Free the disk or replace it, then start again")),
            "{log}"
        );
        disk.fail(&[]);
        let _server = config.start_ours();
        last = counted(&config);
        assert!(no_damage());
        assert!(
            (acknowledged..=acknowledged + 1).contains(&last),
            "{call}: {acknowledged} was acknowledged, {last} is there"
        );
    }
}

/// Half of a record is written each time, and must not stay.
#[test]
fn zookeeper_waits_for_room_when_its_log_finds_none() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = ZkConfig::new(&dir.path().join("zk")).line("preAllocSize=64");
    let mut server = config.start_ours_with(&disk.variables());
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(client.create("/count", 0), Ok(0));
    for (n, rule) in (1u32..).zip(["write ENOSPC log.", "tear ENOSPC log.", "tear EDQUOT log."]) {
        disk.fail(&[rule]);
        let text = n.to_string();
        let set = SetDataRequest { path: "/count", data: Some(text.as_bytes()), version: -1 };
        client.send(OpCode::SetData, &set.to_vec());
        let waits = "counts no write as done until there is room";
        wait_until("the log to tell", || server.process.log().matches(waits).count() == n as usize);
        disk.fail(&[]);
        assert_eq!(client.receive().unwrap().0, 0);
        server.process.assert_running();
    }
    server.process.kill();
    let _server = config.start_ours();
    assert_eq!(counted(&config), 3);
}

#[test]
fn zookeeper_continues_without_a_reserve_and_without_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = ZkConfig::new(&dir.path().join("zk")).line("snapCount=50");
    disk.fail(&["allocate ENOSPC log."]);
    let mut server = config.start_ours_with(&disk.variables());
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(client.create("/count", 0), Ok(0));
    disk.fail(&["allocate EDQUOT log.", "write ENOSPC version-2/writing.snapshot."]);
    let (last, alive) = count(&mut client, 1, 300);
    assert!(alive);
    assert!(disk.has_failed("allocate ENOSPC") && disk.has_failed("allocate EDQUOT"));
    wait_until("the log to tell", || server.process.log().contains("The snapshot failed"));
    server.process.kill();
    let _server = config.start_ours();
    assert_eq!(counted(&config), last);
}

/// After a start as root, the message must not call the snapshots damaged or advise to set them aside.
#[test]
fn zookeeper_names_the_snapshot_that_it_may_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = ZkConfig::new(&dir.path().join("zk"));
    let server = config.start_ours();
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(client.create("/count", 0), Ok(0));
    drop(server);
    disk.fail(&["read EACCES version-2/snapshot."]);
    let mut command = Command::new(binary("zk-server"));
    command.arg(config.write()).envs(disk.variables());
    let mut server = Process::spawn("zk-server", command, &dir.path().join("log"));
    assert_eq!(server.wait().code(), Some(1));
    let (log, snapshot) = (server.log(), config.data_dir().join("version-2/snapshot.0"));
    let error = format!(
        "cannot read {}: Permission denied (os error 13): start the server as the user",
        snapshot.display()
    );
    assert!(log.contains(&error), "{log}");
}

/// Reads are answered meanwhile, and the log names what the writes wait for.
#[test]
fn zookeeper_logs_that_a_disk_hangs_while_it_does() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = ZkConfig::new(&dir.path().join("zk"));
    let server = config.start_ours_with(&disk.variables());
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(client.create("/count", 1), Ok(0));
    let mut reader = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    let write = SetDataRequest { path: "/count", data: Some(b"1"), version: -1 };
    disk.fail(&["sync 600000 version-2/log."]);
    client.send(OpCode::SetData, &write.to_vec());
    let there = PathWatchRequest { path: "/count", watch: false };
    let warning = "has not finished a write of the transaction log for";
    wait_until("the log to tell", || {
        reader.must(OpCode::GetData, &there);
        server.process.log().contains(warning)
    });
    disk.fail(&[]);
    assert_eq!(client.receive().unwrap().0, 0);
    assert_eq!(server.process.log().matches(warning).count(), 1);
}

/// The leader's disk hangs. The transactions that a returning member needs are no longer in memory.
#[test]
fn leader_with_a_hanging_disk_brings_members_up_to_date() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.variables(3, &disk.variables());
    assert_eq!(ensemble.start_all_led_by_highest(&[Kind::Ours; 3]), 3);
    ensemble.kill(1);
    let mut client = ZkClient::connect(ensemble.addr(3), SESSION_MS).unwrap();
    for n in 0..600 {
        assert_eq!(client.create(&format!("/n{n}"), 0), Ok(0));
    }
    disk.fail(&["sync 600000 version-2/log."]);
    let set = SetDataRequest { path: "/n0", data: Some(b"new"), version: -1 };
    client.send(OpCode::SetData, &set.to_vec());
    wait_until("the disk to hang", || disk.has_failed("sync"));
    ensemble.start(1, Kind::Ours);
    ensemble.wait_mode(1, Some("follower"));
    // The two followers are a quorum.
    assert_eq!(client.receive().unwrap().0, 0);
    let mut client = ZkClient::connect(ensemble.addr(1), SESSION_MS).unwrap();
    assert_eq!(client.synced("/n0").unwrap().unwrap(), b"new");
    disk.fail(&[]);
}

/// A program whose output and log file are on a full disk.
fn spawn_on_full_disk(program: &str, arguments: &[&Path], dir: &Path) -> Process {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$@\" > /dev/full 2>&1"]);
    command.arg(binary(program)).args(arguments);
    Process::spawn(program, command, &dir.join("unheard"))
}

#[test]
fn zookeeper_serves_on_when_its_log_lines_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let file = config.write();
    let mut server = spawn_on_full_disk(
        "zk-server",
        &[Path::new("-Dzookeeper.log.dir=/dev"), Path::new("-Dzookeeper.log.file=full"), &file],
        dir.path(),
    );
    wait_until("the server to serve", || {
        server.assert_running();
        ZkClient::connect(config.addr(), SESSION_MS).is_ok()
    });
    for _ in 0..20 {
        // what is warned of
        assert!(exchange(config.addr(), &i32::MAX.to_be_bytes()).is_empty());
    }
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(client.create("/count", 0), Ok(0));
    assert!(server.stop().success());
}

const PARTITIONS: i32 = 4;

fn value(text: &str) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(text.as_bytes()), std::iter::empty());
    builder.build().unwrap().into()
}

/// Appends to each partition of a topic, which this makes where it is not there; the codes.
fn produce(addr: SocketAddr, topic: &str) -> Vec<ErrorCode> {
    let mut broker = RawKafka::connect(addr).unwrap();
    let ask = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    broker.call(5, &ask).unwrap();
    let partition = |index| PartitionProduceData {
        index,
        records: Records::Bytes(value("some")),
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            partition_data: (0..PARTITIONS).map(partition).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let done = broker.call(9, &request).unwrap();
    let codes = &done.responses[0].partition_responses;
    codes.iter().map(|p| p.error_code).collect()
}

fn ends(addr: SocketAddr, topic: &str) -> Vec<Option<i64>> {
    let mut broker = RawKafka::connect(addr).unwrap();
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: topic.into(),
            partitions: (0..PARTITIONS)
                .map(|partition_index| ListOffsetsPartition {
                    partition_index,
                    timestamp: -1,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let found = broker.call(5, &request).unwrap();
    let partitions = found.topics[0].partitions.iter();
    let end =
        |p: &ListOffsetsPartitionResponse| (p.error_code == ErrorCode::NONE).then_some(p.offset);
    partitions.map(end).collect()
}

/// Like Java's, the broker serves what the other disk has and reports the rest as unavailable. It never recreates those
/// partitions on another disk.
#[test]
fn a_broker_starts_without_the_disk_that_has_failed() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let home = dir.path().join("broker");
    let [one, two] = ["one", "two"].map(|name| home.join(name));
    let dirs = format!("log.dirs={},{}", one.display(), two.display());
    let lines = [
        &dirs,
        "num.partitions=4",
        "auto.create.topics.enable=true",
        // what is known of the session before is on the disk that is gone
        "zookeeper.session.timeout.ms=4000",
    ];
    let config = BrokerConfig::new(&home, 0, &zookeeper.connect_string(), &lines);
    let disk = BadDisk::new(dir.path());
    let mut broker = config.start_with(&disk.variables());
    let all = |topic: &str| {
        wait_until("all partitions to take records", || {
            let codes = produce(config.addr(), topic);
            codes.iter().all(|code| *code == ErrorCode::NONE)
        });
    };
    all("old");
    let before = ends(config.addr(), "old");
    let on = |folder: &Path, topic: &str| -> Vec<bool> {
        let is_there = |n| folder.join(format!("{topic}-{n}")).exists();
        (0..PARTITIONS).map(is_there).collect()
    };
    let (first, second) = (on(&one, "old"), on(&two, "old"));
    assert!(first.contains(&true) && second.contains(&true));
    broker.kill();
    for rules in
        [&["open EROFS broker/one/", "mkdir EROFS broker/one/"][..], &["read EIO broker/one/old"]]
    {
        disk.fail(rules);
        let mut broker = config.start_with(&disk.variables());
        let mut found = Vec::new();
        wait_until("what is left to be served", || {
            found = ends(config.addr(), "old");
            (0..4).all(|n| found[n].is_some() == second[n])
        });
        assert!((0..4).all(|n| !second[n] || found[n] >= before[n]));
        let codes = produce(config.addr(), "old");
        assert!((0..4).all(|n| (codes[n] == ErrorCode::NONE) == second[n]));
        let new = format!("new{}", rules.len());
        all(&new);
        assert_eq!(on(&two, &new), [true; 4]);
        assert_eq!(on(&two, "old"), second, "none of them was made anew");
        let log = broker.log();
        let place = one.display().to_string();
        let errors = log.lines().filter(|line| line.contains(" ERROR "));
        assert!(errors.into_iter().any(|line| line.contains(&place)), "{log}");
        assert!(broker.stop().success());
    }
    disk.fail(&[]);
    let _broker = config.start();
    wait_until("everything to be there again", || {
        let found = ends(config.addr(), "old");
        (0..4).all(|n| found[n].is_some_and(|end| Some(end) >= before[n]))
    });
    all("old");
}

/// `kafka-topics.sh --list | grep -q TOPIC` is no failure, with `pipefail` neither, as with Java's tools.
#[test]
fn tools_end_quietly_when_their_output_is_closed() {
    for (program, arguments) in
        [("zk-server", &["--version"][..]), ("kafka-tools", &["kafka-topics", "--version"])]
    {
        let (reader, writer) = nix::unistd::pipe().unwrap();
        drop(reader);
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        for (out, code) in [(Stdio::from(writer), 0), (Stdio::from(full), 1)] {
            let mut command = Command::new(binary(program));
            let child = command.args(arguments).stdout(out).stderr(Stdio::piped());
            let ended = child.spawn().unwrap().wait_with_output().unwrap();
            let errors = String::from_utf8_lossy(&ended.stderr);
            assert_eq!(ended.status.code(), Some(code), "{program}: {errors}");
            assert!(!errors.contains("panicked"), "{program}: {errors}");
        }
    }
}
