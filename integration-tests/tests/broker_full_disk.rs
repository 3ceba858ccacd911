//! Disks of brokers that run out of room: producers are refused, everything else continues, and no broker has to be
//! restarted. Each disk is a small tmpfs in a mount namespace of its broker. Needs root.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use integration_tests::broker::{BrokerConfig, RawKafka, create_on};
use integration_tests::peers::broker_count;
use integration_tests::proc::{Process, binary, skipped, wait_until};
use integration_tests::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::{BatchBuilder, BatchOptions};

/// A broker whose log directory is a disk of 64 MB.
struct Small {
    config: BrokerConfig,
    process: Process,
    /// the disk, as this test sees it
    disk: PathBuf,
}

impl Small {
    fn start(dir: &Path, id: i32, zookeeper: &str, lines: &[&str]) -> Self {
        let dir = dir.join(id.to_string());
        let config = BrokerConfig::new(&dir, id, zookeeper, lines);
        let logs = config.log_dir();
        fs::create_dir_all(&logs).unwrap();
        let mount = "mount -t tmpfs -o size=64m tmpfs \"$0\" && exec \"$1\" \"$2\"";
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", mount]).arg(&logs);
        command.arg(binary("broker"));
        command.arg(dir.join("server.properties"));
        command.env_remove("LOG_DIR");
        let mut process = Process::spawn("broker", command, &dir.join("kafkaServer.out"));
        wait_until("the broker to serve", || {
            process.assert_running();
            broker_count(config.addr()).is_some_and(|n| n > 0)
        });
        let disk = format!("/proc/{}/root{}", process.pid(), logs.display());
        Self {
            config,
            process,
            disk: disk.into(),
        }
    }

    /// Fills the disk with another program's file, until `left` bytes are free.
    fn fill(&self, left: u64) {
        let space = rustix::fs::statvfs(&self.disk).unwrap();
        let free = space.f_bavail * space.f_frsize;
        fs::write(self.disk.join("filler"), vec![1; (free - left) as usize]).unwrap();
    }

    fn make_room(&self) {
        fs::remove_file(self.disk.join("filler")).unwrap();
    }

    fn client(&self) -> RawKafka {
        RawKafka::connect(self.config.addr()).unwrap()
    }
}

fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        skipped("only root can mount a small disk");
    }
    is_root
}

fn record(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let value = vec![b'x'; bytes];
    builder.append(1_700_000_000_000, None, Some(&value), std::iter::empty());
    builder.build().unwrap().into()
}

/// Commits an offset at the group's coordinator.
fn commit(brokers: &[Small], committed_offset: i64) -> ErrorCode {
    let ask = FindCoordinatorRequest {
        key: "g".into(),
        ..Default::default()
    };
    let found = brokers[0].client().call(1, &ask).unwrap();
    if found.error_code != ErrorCode::NONE {
        return found.error_code;
    }
    let request = OffsetCommitRequest {
        group_id: "g".into(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let coordinator = &brokers[usize::try_from(found.node_id).unwrap()];
    let done = coordinator.client().call(7, &request).unwrap();
    done.topics[0].partitions[0].error_code
}

#[test]
fn three_full_disks_refuse_producers_until_there_is_room() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "offsets.topic.replication.factor=3",
        "min.insync.replicas=2",
        // the records are old, and retention makes room at once
        "log.retention.ms=-1",
    ];
    let connect = zookeeper.connect_string();
    let start = |id| Small::start(dir.path(), id, &connect, &lines);
    let mut brokers = [0, 1, 2].map(start);
    let mut client = brokers[0].client();
    wait_until("all brokers to be known", || {
        broker_count(brokers[0].config.addr()) == Some(3)
    });
    for topic in ["t", "gone"] {
        client.call(5, &create_on(topic, [vec![0, 1, 2]])).unwrap();
        client.await_leaders(topic);
        wait_until("a record to be taken", || {
            client.append(topic, record(100)).error_code == ErrorCode::NONE
        });
    }
    wait_until("a commit", || commit(&brokers, 1) == ErrorCode::NONE);
    let before = client.read_to_end("t", 0);

    brokers.iter().for_each(|broker| broker.fill(600 << 10));
    wait_until("the producer to be refused", || {
        let answer = client.append("t", record(100));
        let why = answer.error_message.as_deref();
        answer.error_code == ErrorCode::NOT_ENOUGH_REPLICAS
            && why == Some("the disk of broker 0 is full")
    });
    let read = client.read_to_end("t", 0);
    assert_eq!(read[..before.len()], before);
    for offset in 2..10 {
        assert_eq!(commit(&brokers, offset), ErrorCode::NONE);
    }

    // Each looks by itself.
    for broker in &brokers {
        wait_until("each broker to notice", || {
            broker.process.log().contains("logs is full (")
        });
    }
    brokers.iter().for_each(Small::make_room);
    wait_until("the producer to be served", || {
        client.append("t", record(100)).error_code == ErrorCode::NONE
    });
    for broker in &mut brokers {
        broker.process.assert_running();
        wait_until("each broker to have room", || {
            broker.process.log().contains("has room again")
        });
        let log = broker.process.log();
        assert!(!log.contains("Stopping serving logs"), "{log}");
    }
}

#[test]
fn an_append_without_room_is_cut_off_again() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    // nothing is refused before a write fails
    let lines = ["log.dir.min.free.bytes=1", "log.retention.ms=-1"];
    let mut broker = Small::start(dir.path(), 0, &zookeeper.connect_string(), &lines);
    let mut client = broker.client();
    client.call(5, &create_on("t", [vec![0]])).unwrap();
    client.await_leaders("t");
    for offset in 0..3 {
        let taken = client.append("t", record(1000));
        assert_eq!(
            (taken.error_code, taken.base_offset),
            (ErrorCode::NONE, offset)
        );
    }
    broker.fill(64 << 10);
    let refused = client.append("t", record(500_000));
    assert_eq!(refused.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(client.read_to_end("t", 0).len(), 3);
    broker.make_room();
    let mut taken = None;
    wait_until("the producer to be served", || {
        let answer = client.append("t", record(500_000));
        taken = (answer.error_code == ErrorCode::NONE).then_some(answer.base_offset);
        taken.is_some()
    });
    assert_eq!(taken, Some(3), "the log continues where it was");
    assert_eq!(client.read_to_end("t", 0).len(), 4);
    broker.process.assert_running();
    let log = broker.process.log();
    assert!(!log.contains("Stopping serving logs"), "{log}");
}

#[test]
fn topic_created_on_a_full_disk_is_served_once_there_is_room() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["log.retention.ms=-1"];
    let start = |id| Small::start(dir.path(), id, &zookeeper.connect_string(), &lines);
    let brokers = [0, 1].map(start);
    wait_until("both brokers to be known", || {
        broker_count(brokers[0].config.addr()) == Some(2)
    });
    let filler = brokers[1].disk.join("filler");
    assert!(fs::write(filler, vec![1; 65 << 20]).is_err());
    let mut client = brokers[0].client();
    client
        .call(5, &create_on("followed", [vec![0, 1]]))
        .unwrap();
    client.call(5, &create_on("led", [vec![1, 0]])).unwrap();
    wait_until("both logs to be deferred", || {
        brokers[1]
            .process
            .log()
            .matches("is created when its disk has room")
            .count()
            == 2
    });
    brokers[1].make_room();
    for (leader, topic) in [(0, "followed"), (1, "led")] {
        let mut client = brokers[leader].client();
        wait_until("a record to be taken", || {
            client.append(topic, record(100)).error_code == ErrorCode::NONE
        });
        for broker in &brokers {
            let segment = broker.disk.join(format!("{topic}-0/{:020}.log", 0));
            wait_until("each replica to have it", || {
                fs::metadata(&segment).is_ok_and(|file| file.len() > 0)
            });
        }
    }
}
