//! `log.dir.limit`: a small disk that never fills, alone and next to larger ones.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, fetch};
use harness::java_or_skip;
use harness::load::kafka_load::batch;
use harness::peers::{JavaBroker, broker_count};
use harness::proc::{Port, binary, exchange, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto_status::history::{self, Question};

use crate::full_disk::{Small, create, delete_all_records, is_root, state, wait_for_isr, write};

const KEEP_ALL: &str = "log.retention.ms=-1";

fn tool(name: &str, addr: SocketAddr, arguments: &str) -> String {
    let mut command = Command::new(binary("kafka-tools"));
    command
        .args([name, "--bootstrap-server", &addr.to_string()])
        .args(arguments.split_whitespace());
    let done = run(command, b"");
    done.stdout + &done.stderr
}

/// Without a file, the doctor would also examine the servers of other tests.
fn doctor(config: &BrokerConfig) -> String {
    let file = config.log_dir().with_file_name("server.properties");
    tool("kafka-doctor", config.addr(), &format!("--config {}", file.display()))
}

/// Whether this replica, leader or follower, has the first record of the topic `t`.
fn has_first_record(addr: SocketAddr) -> bool {
    let mut code = ErrorCode::NONE;
    wait_until("the replica to answer", || {
        let answer = RawKafka::connect(addr).unwrap().call(11, &fetch("t", 0)).unwrap();
        code = answer.responses[0].partitions[0].error_code;
        [ErrorCode::NONE, ErrorCode::OFFSET_OUT_OF_RANGE].contains(&code)
    });
    code == ErrorCode::NONE
}

/// Writes 4 MB. The followers have then applied what their leader sent at the beginning.
fn write_much(addrs: &[SocketAddr]) {
    for _ in 0..40 {
        write(addrs, "t", -1, 100_000);
    }
}

#[test]
fn ten_times_a_small_disk_is_written_without_a_refusal() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let http = Port::reserve();
    let page = format!("metrics.http.port={}", http.number());
    let lines = [KEEP_ALL, "log.dir.limit=60%", "log.dir.limit.exempt.topics=kept-*", &page];
    let broker = Small::start(dir.path(), 0, &zookeeper.connect_string(), &lines);
    let addr = broker.config.addr();
    for topic in ["t", "slow", "kept-1"] {
        create(&[addr], topic, &[0]);
    }
    let mut client = broker.client();
    let mut written = 0;
    while written < 640 << 20 {
        let records = batch(250_000).unwrap();
        for topic in ["t", "t", "t", "slow"] {
            assert_eq!(
                client.append(topic, records.clone()).error_code,
                ErrorCode::NONE,
                "after {written} bytes"
            );
            written += records.len();
        }
    }
    assert!(broker.log_size("t") > 15 << 20 && broker.log_size("slow") > 5 << 20);
    assert_eq!(client.read_to_end("kept-1", 0).len(), 1);
    assert!(broker.process.log().contains("bytes due to log.dir.limit"));
    wait_until("the deletions in the history", || {
        let entries =
            history::read(&broker.disk, &Question::Topic("t".into(), Some(0)), 100).unwrap();
        entries.iter().any(|entry| entry.sentence.contains("log.dir.limit allows 38 MiB"))
    });
    let report = doctor(&broker.config);
    assert!(report.contains("the disk does not fill. log.dir.limit is 38 MiB, and "), "{report}");
    let page = exchange(http.addr(), b"GET /?broker=0 HTTP/1.0\r\nHost: localhost\r\n\r\n");
    assert!(String::from_utf8_lossy(&page).contains("does not fill"));

    broker.fill(2 << 20);
    wait_until("the logs to give way to another program's file", || {
        let space = rustix::fs::statvfs(&broker.disk).unwrap();
        space.f_bavail * space.f_frsize > 8 << 20
    });
}

#[test]
fn guaranteed_age_outranks_the_limit_and_both_change_while_the_broker_runs() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &[KEEP_ALL]);
    let (broker, addr) = (config.start(), config.addr());
    create(&[addr], "t", &[0]);
    write_much(&[addr]);
    let set = |keys: &str| {
        tool(
            "kafka-configs",
            addr,
            &format!("--alter --entity-type brokers --entity-default --add-config {keys}"),
        )
    };
    let refusal = set("log.dir.limit=80");
    assert!(refusal.contains("such as 80%"), "{refusal}");
    set("log.dir.limit=1MB,log.dir.limit.min.age.ms=9000000000000");
    wait_until("the warning", || broker.log().contains("MiB are younger than log.dir.limit.min"));
    assert!(has_first_record(addr));
    set("log.dir.limit.min.age.ms=1000");
    write(&[addr], "t", -1, 100_000);
    wait_until("the deletion", || !has_first_record(addr));
    set("log.dir.limit.exempt.topics=[t,paymnets],log.dir.limit.min.age.hours=1");
    wait_until("the pause", || broker.log().contains("deletes nothing while the unknown key"));
    let report = doctor(&config);
    assert!(report.contains("no topic matches paymnets in"), "{report}");
}

#[test]
fn small_replica_never_shortens_a_larger_one() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let configs = [(0, "log.dir.limit=2MB"), (1, "log.dir.limit=-1")].map(|(id, line)| {
        let lines = [KEEP_ALL, "auto.leader.rebalance.enable=false", line];
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &zookeeper.connect_string(), &lines)
    });
    let [mut small, mut large] = configs.each_ref().map(BrokerConfig::start);
    let addrs = configs.each_ref().map(BrokerConfig::addr);
    wait_until("both brokers", || broker_count(addrs[0]) == Some(2));
    create(&addrs, "t", &[0, 1]);
    write_much(&addrs);
    wait_until("the leader to delete", || !has_first_record(addrs[0]));
    write_much(&addrs);
    assert!(has_first_record(addrs[1]));
    let report = doctor(&configs[0]);
    assert!(report.contains("broker leads 1 partition whose older records"), "{report}");

    // The small broker follows, and then leads again.
    small.stop();
    let small = configs[0].start();
    wait_for_isr(&addrs, "t", &[0, 1]);
    write_much(&addrs);
    tool("kafka-leader-election", addrs[0], "--election-type preferred --all-topic-partitions");
    wait_until("the small broker to lead", || state(&addrs, "t").0 == 0);
    write_much(&addrs);
    assert!(has_first_record(addrs[1]));
    assert!(small.log().contains("While it leads, consumers get no record before offset"));

    assert_eq!(delete_all_records(&addrs, "t"), ErrorCode::NONE);
    assert!(!has_first_record(addrs[1]));

    write(&addrs, "t", -1, 100);
    large.stop();
    write_much(&addrs);
    wait_until("the warning", || small.log().contains("out of sync (broker 1) have not fetched"));
    let large = configs[1].start();
    wait_until("its own warning", || large.log().contains("this replica's retention would keep"));
    wait_for_isr(&addrs, "t", &[0, 1]);
}

#[test]
fn apaches_follower_keeps_what_a_small_leader_deletes_and_apache_opens_its_folder() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("0"), 0, &connect, &[KEEP_ALL]);
    let mut small = config.start();
    // Apache's brokers find this key too.
    tool(
        "kafka-configs",
        config.addr(),
        "--alter --entity-type brokers --entity-default --add-config log.dir.limit=2MB",
    );
    let apache = JavaBroker::start(java, "3.9.2", &dir.path().join("1"), 1, &connect, &[KEEP_ALL]);
    let addrs = [config.addr(), apache.addr()];
    wait_until("both brokers", || broker_count(addrs[0]) == Some(2));
    create(&addrs, "t", &[0, 1]);
    write_much(&addrs);
    wait_until("the leader to delete", || !has_first_record(addrs[0]));
    write_much(&addrs);
    assert!(has_first_record(addrs[1]));

    small.stop();
    let logs = format!("log.dirs={}", config.log_dir().display());
    let swapped = JavaBroker::start(
        java,
        "3.9.2",
        &dir.path().join("swapped"),
        0,
        &connect,
        &[KEEP_ALL, &logs],
    );
    wait_for_isr(&[swapped.addr()], "t", &[0, 1]);
}

#[test]
fn repair_of_unreadable_settings_exempts_all_topics() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let call = |arguments: &[&str]| {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &zookeeper.connect_string()]).args(arguments);
        run(command, b"").success()
    };
    call(&["create", "/config/brokers/0", "damaged"]);
    tool("kafka-configs", config.addr(), &format!("--alter --broker 0 --add-config {KEEP_ALL}"));
    let stored = call(&["get", "/config/brokers/0"]);
    assert!(stored.contains(r#""log.dir.limit.exempt.topics":"*""#), "{stored}");
}
