//! Moves between disks that a restart interrupts, also if the other kind of broker finishes them.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::{binary, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use proto::records::{BatchBuilder, BatchOptions};

const THROTTLE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

fn configure(addr: SocketAddr, change: &str) {
    let line = format!("kafka-configs --bootstrap-server {addr} --alter --broker 0 {change}");
    let mut command = std::process::Command::new(binary("kafka-tools"));
    command.args(line.split(' '));
    run(command, b"").success();
}

fn move_to(addr: SocketAddr, to: &Path) {
    let topic =
        AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0], ..Default::default() };
    let path = to.to_str().unwrap().into();
    let dirs = vec![AlterReplicaLogDir { path, topics: vec![topic], ..Default::default() }];
    let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
    let answer = RawKafka::connect(addr).unwrap().call(1, &request).unwrap();
    assert_eq!(answer.results[0].partitions[0].error_code, ErrorCode::NONE);
}

/// Begins a move that its throttle holds up after the first piece.
fn begin(addr: SocketAddr, to: &Path) {
    configure(addr, &format!("--add-config {THROTTLE}=20000"));
    move_to(addr, to);
    wait_until("the first piece", || {
        let mut folders = fs::read_dir(to).unwrap().map(|entry| entry.unwrap().path());
        let copy = folders.find(|folder| folder.to_str().unwrap().ends_with("-future")).unwrap();
        copy.join("00000000000000000000.log").metadata().is_ok_and(|file| file.len() > 0)
    });
}

/// Lets the move end, and returns all records.
fn finish(addr: SocketAddr, from: &Path) -> Vec<(i64, String)> {
    configure(addr, &format!("--delete-config {THROTTLE}"));
    wait_until("the end of the move", || !from.join("t-0").exists());
    let mut client = RawKafka::connect(addr).unwrap();
    client.await_leaders("t");
    client.read_to_end("t", 0)
}

#[test]
fn apaches_broker_and_ours_finish_each_others_moves() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let log_dirs = format!("log.dirs={0}/a,{0}/b", dir.display());
    let lines = [&log_dirs, "log.retention.ms=-1", "alter.log.dirs.replication.quota.window.num=3"];
    let config = BrokerConfig::new(&dir.join("ours"), 0, &connect, &lines);
    let mut ours = config.start();

    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.call(5, &create_on("t", [vec![0]])).unwrap();
    client.await_leaders("t");
    let records = Vec::from_iter((0..200).map(|offset| (offset, format!("{offset:0>50000}"))));
    for (_, value) in &records {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1_700_000_000_000, None, Some(value.as_bytes()), std::iter::empty());
        assert_eq!(client.append("t", batch.build().unwrap()).error_code, ErrorCode::NONE);
    }
    let names = if dir.join("a/t-0").is_dir() { ["a", "b"] } else { ["b", "a"] };
    let [first, second] = names.map(|name| dir.join(name));

    // The first move is cancelled.
    begin(config.addr(), &second);
    move_to(config.addr(), &first);
    begin(config.addr(), &second);
    ours.stop();
    assert!(!ours.log().contains("ERROR"), "{}", ours.log());
    assert!(first.join("t-0").is_dir());

    let mut apache = JavaBroker::start(java, "3.9.2", &dir.join("apache"), 0, &connect, &lines);
    assert!(finish(apache.addr(), &first) == records);
    begin(apache.addr(), &first);
    apache.process.stop();
    assert!(second.join("t-0").is_dir());

    let ours = config.start();
    assert!(finish(config.addr(), &second) == records);
    let log = ours.log();
    assert!(!log.contains("Truncating") && !log.contains("set aside"), "{log}");
}

#[test]
fn move_that_waits_for_a_repair_names_its_copy() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let log_dirs = format!("log.dirs={0}/a,{0}/b", dir.display());
    let lines = [log_dirs.as_str(), "log.retention.ms=-1"];
    let config = BrokerConfig::new(&dir.join("ours"), 0, &connect, &lines);
    let mut ours = config.start();

    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.call(5, &create_on("t", [vec![0]])).unwrap();
    client.await_leaders("t");
    let value = "x".repeat(50_000);
    for _ in 0..200 {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1_700_000_000_000, None, Some(value.as_bytes()), std::iter::empty());
        assert_eq!(client.append("t", batch.build().unwrap()).error_code, ErrorCode::NONE);
    }
    let names = if dir.join("a/t-0").is_dir() { ["a", "b"] } else { ["b", "a"] };
    let [first, second] = names.map(|name| dir.join(name));
    begin(config.addr(), &second);
    ours.stop();

    let segment = first.join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[60_000] ^= 1;
    fs::write(&segment, bytes).unwrap();
    // Without this note the start compares the whole copy, and so meets the damage.
    let mut folders = fs::read_dir(&second).unwrap().map(|entry| entry.unwrap().path());
    let copy = folders.find(|folder| folder.to_str().unwrap().ends_with("-future")).unwrap();
    fs::remove_file(copy.join("recovery-point-offset-checkpoint")).unwrap();

    let ours = config.start();
    let warning = "-future waits for the repair. That copy may have the records intact.";
    wait_until("the warning", || ours.log().contains(warning));
}
