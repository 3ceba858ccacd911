//! Brokers that are killed while their checkpoint of high watermarks is behind the notes of their logs.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, fetch};
use harness::java_or_skip;
use harness::peers::{JavaBroker, broker_count};
use harness::proc::{skipped, wait_until};
use harness::zk::ZkConfig;
use rustix::fs::{XattrFlags, getxattr, setxattr};

use crate::full_disk::{create, write};

const LINES: [&str; 3] =
    ["min.insync.replicas=2", "log.retention.ms=-1", "zookeeper.session.timeout.ms=6000"];
const RECORD_COUNT: i64 = 10;

/// Commits records on two brokers, and kills both when the leader has noted that.
fn commit_and_kill(dir: &Path, zookeeper: &str) -> Option<[BrokerConfig; 2]> {
    if setxattr(dir, "user.test", b"", XattrFlags::empty()).is_err() {
        skipped("the file system has no extended attributes");
        return None;
    }
    let configs =
        [0, 1].map(|id| BrokerConfig::new(&dir.join(id.to_string()), id, zookeeper, &LINES));
    let mut brokers = configs.each_ref().map(BrokerConfig::start);
    let addrs = configs.each_ref().map(BrokerConfig::addr);
    wait_until("both brokers", || broker_count(addrs[0]) == Some(2));
    create(&addrs, "t", &[0, 1]);
    let logs = configs[0].log_dir();
    let checkpoint =
        || std::fs::read_to_string(logs.join("replication-offset-checkpoint")).unwrap_or_default();
    wait_until("the checkpoint to list the partition", || checkpoint().contains("t 0 "));
    let before = checkpoint();
    for _ in 1..RECORD_COUNT {
        write(&addrs, "t", -1, 100);
    }
    wait_until("the note", || {
        let mut note = [0u8; 16];
        let read = getxattr(logs.join(format!("t-0/{:020}.log", 0)), "user.hw", &mut note[..]);
        read.is_ok() && note.ends_with(&RECORD_COUNT.to_be_bytes())
    });
    brokers.iter_mut().rev().for_each(|broker| broker.kill());
    assert_eq!(checkpoint(), before);
    Some(configs)
}

fn await_all_records(mut client: RawKafka) {
    wait_until("all records to be committed", || {
        let answer = client.call(11, &fetch("t", 0)).unwrap();
        answer.responses[0].partitions[0].high_watermark == RECORD_COUNT
    });
    assert_eq!(client.read_to_end("t", 0).len(), RECORD_COUNT as usize);
}

#[test]
fn leader_that_starts_alone_serves_what_was_committed() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let Some([leader, _]) = commit_and_kill(dir.path(), &zookeeper.connect_string()) else {
        return;
    };
    let _leader = leader.start();
    await_all_records(RawKafka::connect(leader.addr()).unwrap());
}

#[test]
fn apache_keeps_all_records_behind_an_older_checkpoint() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let Some([leader, follower]) = commit_and_kill(dir.path(), &connect) else { return };
    wait_until("the sessions to end", || {
        String::from_utf8_lossy(&harness::proc::exchange(zookeeper.addr(), b"dump"))
            .contains("Sessions with Ephemerals (0)")
    });
    let logs = format!("log.dirs={}", leader.log_dir().display());
    let lines = [LINES[0], LINES[1], &logs];
    let apache = JavaBroker::start(java, "3.9.2", &dir.path().join("apache"), 0, &connect, &lines);
    let _follower = follower.start();
    await_all_records(RawKafka::connect(apache.addr()).unwrap());
}
