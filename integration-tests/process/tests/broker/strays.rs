//! ZooKeeper is older than the logs, or has lost its data. The broker sets logs aside, and its advice brings them back.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::request::SetDataRequest;

const TOPIC: &str = "orders";
const TOPIC_ZNODE: &str = "/brokers/topics/orders";

/// Appends a record. The topic is created if it does not exist.
fn write(config: &BrokerConfig, value: &str) {
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders(TOPIC);
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(
        proto_runtime::process::clock::now_ms(),
        None,
        Some(value.as_bytes()),
        std::iter::empty(),
    );
    let batch = builder.build().unwrap();
    wait_until("the append", || broker.append(TOPIC, batch.clone()).error_code == ErrorCode::NONE);
}

fn read(addr: std::net::SocketAddr) -> Vec<String> {
    let mut broker = RawKafka::connect(addr).unwrap();
    broker.await_leaders(TOPIC);
    broker.read_to_end(TOPIC, 0).into_iter().map(|(_, value)| value).collect()
}

fn stop(mut broker: Process) -> String {
    assert!(broker.stop().success());
    broker.log()
}

fn strays(config: &BrokerConfig) -> Vec<PathBuf> {
    let paths = fs::read_dir(config.log_dir()).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.to_str().unwrap().ends_with("-stray")).collect()
}

/// Replaces a folder with a copy of another one.
fn replace(folder: &Path, with: &Path) {
    let _ = fs::remove_dir_all(folder);
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(with).arg(folder);
    run(copy, b"").success();
}

fn connect(zk: &ZkConfig) -> ZkClient {
    ZkClient::connect(zk.addr(), 30_000).unwrap()
}

fn wait_for_deletion(zk: &ZkConfig) {
    let mut client = connect(zk);
    wait_until("the deletion", || client.synced(TOPIC_ZNODE).unwrap().is_none());
}

#[test]
fn repeated_deletion_keeps_the_topic_that_was_created_again() {
    let dir = tempfile::tempdir().unwrap();
    let [older, latest] = ["older", "latest"].map(|name| dir.path().join(name));
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let (zookeeper, broker) = (zk.start_ours(), config.start());
    write(&config, "deleted");
    stop(broker);
    assert_eq!(connect(&zk).create("/admin/delete_topics/orders", 0).unwrap(), 0);
    drop(zookeeper);
    replace(&older, &zk.data_dir());

    let (zookeeper, broker) = (zk.start_ours(), config.start());
    wait_for_deletion(&zk);
    assert!(strays(&config).is_empty());
    write(&config, "kept");
    stop(broker);
    drop(zookeeper);
    replace(&latest, &zk.data_dir());

    replace(&zk.data_dir(), &older);
    let (zookeeper, broker) = (zk.start_ours(), config.start());
    wait_for_deletion(&zk);
    assert!(stop(broker).contains("bring back ZooKeeper's latest data"));
    assert_eq!(strays(&config).len(), 1);
    let mut doctor = Command::new(binary("kafka-tools"));
    doctor.args(["kafka-doctor", "--config"]).arg(dir.path().join("broker/server.properties"));
    let report = run(doctor, b"").stdout;
    assert!(report.contains("-stray is a log (72 B)"), "{report}");
    drop(zookeeper);

    replace(&zk.data_dir(), &latest);
    let _running = (zk.start_ours(), config.start());
    assert_eq!(read(config.addr()), ["kept"]);
    assert!(strays(&config).is_empty());
}

#[test]
fn advice_for_an_emptied_zookeeper_keeps_the_records() {
    let dir = tempfile::tempdir().unwrap();
    let found_later = dir.path().join("found-later");
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let (zookeeper, broker) = (zk.start_ours(), config.start());
    write(&config, "old");
    stop(broker);
    drop(zookeeper);
    fs::rename(zk.data_dir(), &found_later).unwrap();

    let zookeeper = zk.start_ours();
    let mut refused = config.spawn();
    assert!(!refused.wait().success());
    assert!(refused.log().contains("rename meta.properties to meta.properties.old"));
    let [meta, old_meta] =
        ["meta.properties", "meta.properties.old"].map(|name| config.log_dir().join(name));
    fs::rename(&meta, &old_meta).unwrap();
    let broker = config.start();
    write(&config, "new");
    assert_eq!(read(config.addr()), ["new"]);
    let log = stop(broker);
    let old_id = &log.split_once("has topic id ").unwrap().1[..22];
    let mut client = connect(&zk);
    let znode = String::from_utf8(client.synced(TOPIC_ZNODE).unwrap().unwrap()).unwrap();
    let new_id = &znode.split_once("\"topic_id\":\"").unwrap().1[..22];
    // The second round undoes the advice, as after a mistake.
    for (id, records) in [(old_id, ["old"]), (new_id, ["new"])] {
        let data = znode.replace(new_id, id);
        let request =
            SetDataRequest { path: TOPIC_ZNODE, data: Some(data.as_bytes()), version: -1 };
        client.must(OpCode::SetData, &request);
        let broker = config.start();
        assert_eq!(read(config.addr()), records);
        stop(broker);
    }

    // It was the wrong situation: ZooKeeper's data was not lost.
    drop(zookeeper);
    replace(&zk.data_dir(), &found_later);
    fs::rename(&old_meta, &meta).unwrap();
    let _running = (zk.start_ours(), config.start());
    assert_eq!(read(config.addr()), ["old"]);
}

#[test]
fn log_that_is_taken_back_keeps_its_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let [older, latest] = ["older", "latest"].map(|name| dir.path().join(name));
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let tool = |line: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        let line = format!("kafka-{line} --bootstrap-server {}", config.addr());
        command.current_dir(dir.path()).args(line.split(' '));
        run(command, b"").success()
    };
    let serve = |work: &dyn Fn()| {
        let (_zookeeper, broker) = (zk.start_ours(), config.start());
        work();
        stop(broker);
    };
    serve(&|| ());
    replace(&older, &zk.data_dir());
    let offsets = r#"{"partitions":[{"topic":"orders","partition":0,"offset":1}]}"#;
    fs::write(dir.path().join("offsets"), offsets).unwrap();
    serve(&|| {
        write(&config, "deleted");
        write(&config, "kept");
        assert!(tool("delete-records --offset-json-file offsets").contains("low_watermark: 1"));
    });
    replace(&latest, &zk.data_dir());
    replace(&zk.data_dir(), &older);
    serve(&|| write(&config, "of another topic"));
    assert_eq!(strays(&config).len(), 1);
    replace(&zk.data_dir(), &latest);
    serve(&|| {
        RawKafka::connect(config.addr()).unwrap().await_leaders(TOPIC);
        assert_eq!(tool("get-offsets --topic orders --time earliest").trim(), "orders:0:1");
    });
}

#[test]
fn older_or_emptied_zookeeper_gives_out_no_producer_id_again() {
    let dir = tempfile::tempdir().unwrap();
    let older = dir.path().join("older");
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let take_id = || {
        let (_zookeeper, broker) = (zk.start_ours(), config.start());
        write(&config, "a");
        let request = InitProducerIdRequest { transaction_timeout_ms: 1000, ..Default::default() };
        let mut id = -1;
        wait_until("a producer id", || {
            id = RawKafka::connect(config.addr()).unwrap().call(4, &request).unwrap().producer_id;
            id >= 0
        });
        stop(broker);
        id
    };
    let mut ids = vec![take_id()];
    replace(&older, &zk.data_dir());
    ids.push(take_id());
    assert_eq!(ids, [0, 1000], "an ordinary restart skips nothing");
    for is_emptied in [false, false, true] {
        replace(&zk.data_dir(), &older);
        if is_emptied {
            fs::remove_dir_all(zk.data_dir()).unwrap();
            fs::remove_file(config.log_dir().join("meta.properties")).unwrap();
        }
        let id = take_id();
        assert!(!ids.contains(&id), "{id} is in {ids:?}");
        ids.push(id);
    }
}

#[test]
fn backup_of_a_running_cluster_gives_out_no_producer_id_again() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let zk = ZkConfig::new(&dir.path().join("zk")).line("tickTime=500");
    let lines = ["zookeeper.session.timeout.ms=4000"];
    let [busy, stopped] = [0, 1].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &zk.connect_string(), &lines)
    });
    let take_ids = |config: &BrokerConfig, count: usize| {
        let request = InitProducerIdRequest { transaction_timeout_ms: 1000, ..Default::default() };
        let mut client = RawKafka::connect(config.addr()).unwrap();
        let ids = std::iter::repeat_with(|| client.call(4, &request).unwrap().producer_id);
        Vec::from_iter(ids.filter(|id| *id >= 0).take(count))
    };

    let mut zookeeper = zk.start_ours();
    let mut broker = busy.start();
    write(&busy, "a");
    stop(stopped.start());
    let mut client = connect(&zk);
    wait_until("the record of the running broker", || {
        let record = client.synced("/brokers/log_dirs/0").unwrap().unwrap();
        String::from_utf8_lossy(&record).contains("running")
    });
    client.close();
    zookeeper.process.kill();
    let mut copy = std::process::Command::new("cp");
    copy.arg("-a").arg(zk.data_dir()).arg(&backup);
    harness::proc::run(copy, b"").success();

    zookeeper = zk.start_ours();
    let used = take_ids(&busy, 1500);
    broker.kill();
    zookeeper.process.kill();
    fs::remove_dir_all(zk.data_dir()).unwrap();
    fs::rename(&backup, zk.data_dir()).unwrap();

    // The disk of this broker shows nothing of the time after the backup.
    let _zookeeper = zk.start_ours();
    let mut client = connect(&zk);
    wait_until("the former session to end", || client.synced("/brokers/ids/0").unwrap().is_none());
    let _broker = stopped.start();
    let id = take_ids(&stopped, 1)[0];
    assert!(!used.contains(&id), "{id}");
}

#[test]
fn new_disk_and_a_cold_backup_give_out_no_producer_id_again() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let take_id = || {
        let (_zookeeper, broker) = (zk.start_ours(), config.start());
        let request = InitProducerIdRequest { transaction_timeout_ms: 1000, ..Default::default() };
        let mut client = RawKafka::connect(config.addr()).unwrap();
        let mut ids = std::iter::repeat_with(|| client.call(4, &request).unwrap().producer_id);
        let id = ids.find(|id| *id >= 0);
        stop(broker);
        id
    };

    take_id();
    replace(&backup, &zk.data_dir());
    let used = take_id();
    replace(&zk.data_dir(), &backup);
    fs::remove_dir_all(config.log_dir()).unwrap();
    assert!(take_id() > used);
}

#[test]
fn running_broker_notices_another_cluster_and_an_older_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let settings = ["zookeeper.session.timeout.ms=6000"];
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &settings);
    let (_zookeeper, broker) = (zk.start_ours(), config.start());
    let mut client = connect(&zk);
    let set_cluster = |client: &mut ZkClient, data: &[u8]| {
        let request = SetDataRequest { path: "/cluster/id", data: Some(data), version: -1 };
        client.must(OpCode::SetData, &request);
    };
    let is_registered = |client: &mut ZkClient| client.synced("/brokers/ids/0").unwrap().is_some();
    let own = client.synced("/cluster/id").unwrap().unwrap();
    set_cluster(&mut client, br#"{"version":"1","id":"other"}"#);
    broker.signal(Signal::SIGSTOP);
    wait_until("the session to expire", || !is_registered(&mut client));
    let run_record = proto::zk::request::DeleteRequest { path: "/brokers/log_dirs/0", version: -1 };
    client.must(OpCode::Delete, &run_record);
    broker.signal(Signal::SIGCONT);
    wait_until("the refusal", || {
        assert!(!is_registered(&mut client));
        broker.log().contains("ZooKeeper now has the cluster other")
    });
    set_cluster(&mut client, &own);
    wait_until("the registration", || is_registered(&mut client));
    let block = client.synced("/latest_producer_id_block").unwrap().unwrap();
    let longest_number = block.split(|byte| !byte.is_ascii_digit()).map(<[u8]>::len).max();
    assert!(longest_number > Some(12), "{}", String::from_utf8_lossy(&block));
}

#[test]
fn apaches_broker_starts_next_to_a_folder_that_is_set_aside() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zk.connect_string(), &[]);
    let _zookeeper = zk.start_ours();
    let broker = config.start();
    write(&config, "old");
    stop(broker);
    let mut client = connect(&zk);
    for znode in client.below(TOPIC_ZNODE).iter().rev() {
        let request = proto::zk::request::DeleteRequest { path: &znode.path, version: -1 };
        client.must(OpCode::Delete, &request);
    }
    let broker = config.start();
    write(&config, "new");
    stop(broker);
    let stray = strays(&config).remove(0);

    let logs = format!("log.dirs={}", config.log_dir().display());
    let folder = dir.path().join("apache");
    let theirs = JavaBroker::start(java, "3.9.2", &folder, 0, &zk.connect_string(), &[&logs]);
    assert_eq!(read(theirs.addr()), ["new"]);
    assert!(fs::read(stray.join(format!("{:020}.log", 0))).unwrap().ends_with(b"old\0"));
}
