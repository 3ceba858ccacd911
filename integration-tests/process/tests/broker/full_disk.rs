//! Disks of brokers that run out of room: other replicas take over, or producers are refused. Everything else continues, and
//! no broker has to be restarted. Each disk is a small tmpfs in a mount namespace of its broker. Needs root.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, metadata, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, broker_count};
use harness::proc::{Port, Process, binary, exchange, skipped, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto::kafka::messages::elect_leaders::ElectLeadersRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::{BatchBuilder, BatchOptions};
use proto_status::history::{self, Question};

/// Settings of clusters in which only a full disk changes an ISR.
const LINES: [&str; 4] = [
    "min.insync.replicas=2",
    "replica.lag.time.max.ms=600000",
    "unclean.leader.election.enable=true",
    // the records are old
    "log.retention.ms=-1",
];

/// A broker whose log directory is a disk of 64 MB.
pub(crate) struct Small {
    pub(crate) config: BrokerConfig,
    pub(crate) process: Process,
    /// the disk, as this test sees it
    pub(crate) disk: PathBuf,
}

impl Small {
    pub(crate) fn start(dir: &Path, id: i32, zookeeper: &str, lines: &[&str]) -> Self {
        let dir = dir.join(id.to_string());
        let config = BrokerConfig::new(&dir, id, zookeeper, lines);
        let logs = config.log_dir();
        fs::create_dir_all(&logs).unwrap();
        let mount = "mount -t tmpfs -o size=64m,nr_inodes=1000 tmpfs \"$0\" && exec \"$1\" \"$2\"";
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
        Self { config, process, disk: disk.into() }
    }

    /// Fills the disk with another program's file, until `left` bytes are free.
    pub(crate) fn fill(&self, left: u64) {
        let space = rustix::fs::statvfs(&self.disk).unwrap();
        let free = space.f_bavail * space.f_frsize;
        fs::write(self.disk.join("filler"), vec![1; (free - left) as usize]).unwrap();
    }

    /// Fills the disk to its last byte.
    fn fill_up(&self) {
        assert!(fs::write(self.disk.join("filler"), vec![1; 65 << 20]).is_err());
    }

    /// Bytes in the segments of a topic's first partition.
    pub(crate) fn log_size(&self, topic: &str) -> u64 {
        let files = fs::read_dir(self.disk.join(format!("{topic}-0")));
        let files = files.into_iter().flatten().flatten();
        let segments = files.filter(|file| file.file_name().to_string_lossy().contains(".log"));
        segments.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    }

    fn make_room(&self) {
        fs::remove_file(self.disk.join("filler")).unwrap();
    }

    pub(crate) fn client(&self) -> RawKafka {
        RawKafka::connect(self.config.addr()).unwrap()
    }
}

pub(crate) fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        skipped("only root can mount a small disk");
    }
    is_root
}

pub(crate) fn record(bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let value = vec![b'x'; bytes];
    builder.append(1_700_000_000_000, None, Some(&value), std::iter::empty());
    builder.build().unwrap().into()
}

/// Starts three brokers. The first is the controller.
fn start_three(dir: &Path, zookeeper: &str, lines: &[&str]) -> ([Small; 3], [SocketAddr; 3]) {
    let lines = [&LINES, lines].concat();
    let brokers = [0, 1, 2].map(|id| Small::start(dir, id, zookeeper, &lines));
    let addrs = brokers.each_ref().map(|broker| broker.config.addr());
    wait_until("all brokers to be known", || {
        addrs.iter().all(|addr| broker_count(*addr) == Some(3))
    });
    (brokers, addrs)
}

/// Leader, leader epoch and sorted ISR of a topic's first partition, as the first broker knows them.
pub(crate) fn state(addrs: &[SocketAddr], topic: &str) -> (i32, i32, Vec<i32>) {
    let mut client = RawKafka::connect(addrs[0]).unwrap();
    let known = client.call(7, &metadata(topic, false)).unwrap();
    let Some(first) = known.topics[0].partitions.first() else {
        return (-1, -1, Vec::new());
    };
    let mut isr = first.isr_nodes.clone();
    isr.sort_unstable();
    (first.leader_id, first.leader_epoch, isr)
}

#[track_caller]
pub(crate) fn wait_for_isr(addrs: &[SocketAddr], topic: &str, isr: &[i32]) {
    wait_until(&format!("the ISR {isr:?} of {topic}"), || state(addrs, topic).2 == isr);
}

fn leader_client(addrs: &[SocketAddr], topic: &str) -> Option<RawKafka> {
    let leader = usize::try_from(state(addrs, topic).0).ok()?;
    Some(RawKafka::connect(addrs[leader]).unwrap())
}

/// Sends a record to the current leader until it is acknowledged. Returns its offset.
#[track_caller]
pub(crate) fn write(addrs: &[SocketAddr], topic: &str, acks: i16, bytes: usize) -> i64 {
    let mut offset = -1;
    wait_until(&format!("{topic} to take a record"), || {
        leader_client(addrs, topic).is_some_and(|mut client| {
            let answer = client.call(8, &produce(topic, acks, record(bytes))).unwrap();
            let answer = &answer.responses[0].partition_responses[0];
            offset = answer.base_offset;
            answer.error_code == ErrorCode::NONE
        })
    });
    offset
}

/// Creates a topic of one partition with one record.
pub(crate) fn create(addrs: &[SocketAddr], topic: &str, replicas: &[i32]) {
    let mut controller = RawKafka::connect(addrs[0]).unwrap();
    let request = create_on(topic, [replicas.to_vec()]);
    controller.call(5, &request).unwrap();
    write(addrs, topic, -1, 100);
}

pub(crate) fn delete_all_records(addrs: &[SocketAddr], topic: &str) -> ErrorCode {
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: topic.into(),
            partitions: vec![DeleteRecordsPartition { offset: -1, ..Default::default() }],
            ..Default::default()
        }],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let answer = leader_client(addrs, topic).unwrap().call(1, &request);
    answer.unwrap().topics[0].partitions[0].error_code
}

fn find_coordinator(brokers: &[Small]) -> Result<usize, ErrorCode> {
    let ask = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
    let found = brokers[0].client().call(1, &ask).unwrap();
    usize::try_from(found.node_id).map_err(|_| found.error_code)
}

/// Commits an offset at the group's coordinator.
fn commit(brokers: &[Small], committed_offset: i64) -> ErrorCode {
    let coordinator = match find_coordinator(brokers) {
        Ok(id) => &brokers[id],
        Err(code) => return code,
    };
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
    let lines = ["offsets.topic.replication.factor=3"];
    let (mut brokers, addrs) = start_three(dir.path(), &zookeeper.connect_string(), &lines);
    create(&addrs, "t", &[0, 1, 2]);
    wait_until("a commit", || commit(&brokers, 1) == ErrorCode::NONE);

    brokers[1].fill(600 << 10);
    wait_for_isr(&addrs, "t", &[0, 2]);
    for id in [2, 0] {
        brokers[id].fill(600 << 10);
        wait_until("the broker to notice", || brokers[id].process.log().contains("logs is full ("));
    }
    let refused = brokers[0].client().append("t", record(100));
    assert_eq!(refused.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    let why = refused.error_message.as_deref();
    let apaches = "Messages are rejected since there are fewer in-sync replicas than required.";
    assert_eq!(why, Some(&*format!("{apaches} the disk of broker 0 is full")));
    let history = |id: usize| {
        let asked = Question::Topic("t".into(), Some(0));
        let entries = history::read(&brokers[id].disk, &asked, 100).unwrap();
        entries.into_iter().map(|entry| entry.sentence).collect::<String>()
    };
    wait_until("the reasons in the history", || {
        history(1).contains("logs is full: ") && history(0).contains("is full.")
    });
    // the first follower is a complete copy, and no writes depend on its absence
    wait_for_isr(&addrs, "t", &[0, 1, 2]);
    assert_eq!(brokers[0].client().read_to_end("t", 0).len(), 1);
    for offset in 2..10 {
        assert_eq!(commit(&brokers, offset), ErrorCode::NONE);
    }
    assert_eq!(state(&addrs, "t"), (0, 0, vec![0, 1, 2]));

    brokers.iter().for_each(Small::make_room);
    for broker in &mut brokers {
        broker.process.assert_running();
        wait_until("each broker to have room", || broker.process.log().contains("has room again"));
        let log = broker.process.log();
        assert!(!log.contains("Stopping serving logs"), "{log}");
    }
    assert_eq!(write(&addrs, "t", -1, 100), 1);
}

#[test]
fn full_leader_hands_over_without_loss_and_rejoins() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (brokers, addrs) = start_three(dir.path(), &zookeeper.connect_string(), &[]);
    create(&addrs, "t", &[0, 1, 2]);
    create(&addrs, "idle", &[0, 2, 1]);
    create(&addrs, "needs-both", &[0, 1]);
    // the controller's disk fills while records with acks=1 arrive
    brokers[0].fill(3 << 20);
    let offsets: Vec<i64> = (0..40).map(|_| write(&addrs, "t", 1, 100_000)).collect();
    assert_eq!(offsets, (1..=40).collect::<Vec<_>>());
    assert_eq!(write(&addrs, "t", -1, 100), 41);
    assert_eq!(state(&addrs, "t"), (1, 1, vec![1, 2]));
    wait_for_isr(&addrs, "idle", &[1, 2]);
    // without a leader epoch, as older clients send it
    wait_until("the former leader to send its consumer away", || {
        let answer = brokers[0].client().call(11, &fetch("t", 0)).unwrap();
        answer.responses[0].partitions[0].error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER
    });

    let election =
        ElectLeadersRequest { topic_partitions: None, timeout_ms: 30_000, ..Default::default() };
    brokers[0].client().call(1, &election).unwrap();
    assert_eq!(state(&addrs, "idle"), (2, 1, vec![1, 2]));
    assert_eq!(state(&addrs, "needs-both"), (0, 0, vec![0, 1]));
    assert_eq!(brokers[0].client().read_to_end("needs-both", 0).len(), 1);

    brokers[0].make_room();
    wait_for_isr(&addrs, "t", &[0, 1, 2]);
    wait_for_isr(&addrs, "idle", &[0, 1, 2]);
    assert_eq!(write(&addrs, "needs-both", -1, 100), 1);
    assert_eq!(brokers[0].log_size("t"), brokers[1].log_size("t"));
}

#[test]
fn full_follower_leaves_isr_and_is_freed_by_deletions() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    // the deletions leave the disk full
    let lines = ["log.dir.min.free.bytes=20000000"];
    let (brokers, addrs) = start_three(dir.path(), &zookeeper.connect_string(), &lines);
    for topic in ["behind", "complete", "gone"] {
        create(&addrs, topic, &[0, 1, 2]);
        write(&addrs, topic, -1, 500_000);
    }
    brokers[1].fill_up();
    write(&addrs, "behind", -1, 100_000);
    wait_for_isr(&addrs, "behind", &[0, 2]);
    wait_for_isr(&addrs, "complete", &[0, 2]);

    for topic in ["behind", "complete"] {
        assert_eq!(delete_all_records(&addrs, topic), ErrorCode::NONE);
        wait_until("the follower to delete its records", || brokers[1].log_size(topic) == 0);
    }
    let request = DeleteTopicsRequest {
        topic_names: vec!["gone".into()],
        timeout_ms: 30_000,
        ..Default::default()
    };
    brokers[0].client().call(3, &request).unwrap();
    wait_until("the follower to remove the topic", || {
        let mut names = fs::read_dir(&brokers[1].disk).unwrap().flatten();
        names.all(|file| !file.file_name().to_string_lossy().starts_with("gone"))
    });
    assert_eq!(state(&addrs, "behind").2, [0, 2]);

    brokers[1].make_room();
    wait_for_isr(&addrs, "behind", &[0, 1, 2]);
    write(&addrs, "behind", -1, 100);
    assert!(brokers[1].log_size("behind") > 0);
}

#[test]
fn retention_frees_a_follower_without_a_free_byte() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    // only a full disk starts retention, so the leader keeps its records
    let lines = ["log.retention.ms=1000", "log.initial.task.delay.ms=3600000"];
    let (mut brokers, addrs) = start_three(dir.path(), &zookeeper.connect_string(), &lines);
    create(&addrs, "t", &[0, 1, 2]);
    for _ in 0..4 {
        write(&addrs, "t", -1, 500_000);
    }
    brokers[1].fill_up();
    wait_until("the follower to delete its records", || brokers[1].log_size("t") == 0);
    wait_until("room", || brokers[1].process.log().contains("has room again"));
    wait_for_isr(&addrs, "t", &[0, 1, 2]);
    assert_eq!(write(&addrs, "t", -1, 100), 5);
    brokers[1].process.assert_running();
}

#[test]
fn coordinator_moves_when_its_commits_find_no_room() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["offsets.topic.replication.factor=3"];
    let (brokers, addrs) = start_three(dir.path(), &zookeeper.connect_string(), &lines);
    create(&addrs, "t", &[0, 1, 2]);
    wait_until("a commit", || commit(&brokers, 1) == ErrorCode::NONE);
    let first = find_coordinator(&brokers).unwrap();
    brokers[first].fill_up();
    // more than the rest of the segment's last page
    for offset in 2..200 {
        wait_until("a commit", || commit(&brokers, offset) == ErrorCode::NONE);
    }
    assert_ne!(find_coordinator(&brokers), Ok(first));
}

#[test]
fn directory_without_inodes_hands_over_only_its_own_partitions() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (connect, http) = (zookeeper.connect_string(), Port::reserve());
    let page = format!("metrics.http.port={}", http.number());
    let dirs = format!("log.dirs={0}/1/logs,{0}/1/large", dir.path().display());
    let brokers = [(0, &page), (1, &dirs)]
        .map(|(id, line)| Small::start(dir.path(), id, &connect, &[LINES[1], LINES[3], line]));
    let addrs = brokers.each_ref().map(|broker| broker.config.addr());
    wait_until("both brokers", || broker_count(addrs[0]) == Some(2));
    let mut topics = ["a", "b"];
    for topic in topics {
        create(&addrs, topic, &[1, 0]);
    }
    topics.sort_by_key(|topic| brokers[1].log_size(topic));
    let [on_large, on_small] = topics;

    let create_file = |n: &i32| fs::write(brokers[1].disk.join(format!("empty{n}")), "").is_ok();
    assert!((0..2000).take_while(create_file).count() < 1000);
    wait_for_isr(&addrs, on_small, &[0]);
    assert_eq!(write(&addrs, on_small, -1, 100), 1);
    assert_eq!(write(&addrs, on_large, -1, 100), 1);
    assert_eq!(state(&addrs, on_large), (1, 0, vec![0, 1]));
    let amount = "16 inodes must be free";
    wait_until(amount, || brokers[1].process.log().contains(amount));
    wait_until("the other broker's status page to name inodes", || {
        let page = exchange(http.addr(), b"GET / HTTP/1.0\r\nHost: localhost\r\n\r\n");
        String::from_utf8_lossy(&page).contains(amount)
    });
    // Version 1 has no tagged field for the shortage.
    RawKafka::connect(addrs[1]).unwrap().call(1, &DescribeLogDirsRequest::default()).unwrap();
    assert_eq!(delete_all_records(&addrs, on_small), ErrorCode::NONE);
    wait_until("the follower to delete its records", || brokers[1].log_size(on_small) == 0);
}

#[test]
fn full_broker_gives_way_under_apaches_controller_and_leader() {
    if !is_root() {
        return;
    }
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let apache = JavaBroker::start(java, "3.9.2", &dir.path().join("0"), 0, &connect, &LINES);
    let lines = [&LINES[..], &["log.dir.min.free.bytes=20000000"]].concat();
    let [full, other] = [1, 2].map(|id| Small::start(dir.path(), id, &connect, &lines));
    let addrs = [apache.addr(), full.config.addr(), other.config.addr()];
    wait_until("all brokers", || broker_count(addrs[0]) == Some(3));
    let topics = [
        ("to-apache", [1, 0, 2], 0),
        ("to-ours", [1, 2, 0], 2),
        ("follows-apache", [0, 1, 2], 0),
        ("follows-ours", [2, 1, 0], 2),
    ];
    for (topic, replicas, _) in topics {
        create(&addrs, topic, &replicas);
    }
    full.fill_up();
    for (topic, _, leader) in topics {
        write(&addrs, topic, -1, 100_000);
        wait_for_isr(&addrs, topic, &[0, 2]);
        assert_eq!(state(&addrs, topic).0, leader, "{topic}");
    }
    assert_eq!(delete_all_records(&addrs, "follows-apache"), ErrorCode::NONE);
    wait_until("the follower to delete its records", || full.log_size("follows-apache") == 0);

    full.make_room();
    for (topic, ..) in topics {
        wait_for_isr(&addrs, topic, &[0, 1, 2]);
        write(&addrs, topic, -1, 100);
    }
    assert_eq!(full.log_size("to-apache"), other.log_size("to-apache"));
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
        assert_eq!((taken.error_code, taken.base_offset), (ErrorCode::NONE, offset));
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
fn roll_without_room_leaves_no_empty_segment() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["log.dir.min.free.bytes=1", "log.segment.bytes=100000", "log.retention.ms=-1"];
    let broker = Small::start(dir.path(), 0, &zookeeper.connect_string(), &lines);
    let addrs = [broker.config.addr()];
    create(&addrs, "t", &[0]);
    for _ in 0..3 {
        write(&addrs, "t", -1, 30_000);
    }
    // one page, and the two indexes of the full segment need one each
    broker.fill(rustix::fs::statvfs(&broker.disk).unwrap().f_frsize);
    let refused = broker.client().append("t", record(100_000 - 1000));
    assert_eq!(refused.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    // a smaller record would continue the old segment beyond the start of the new one
    assert!(!broker.disk.join(format!("t-0/{:020}.log", 4)).exists());
}

#[test]
fn topic_created_on_a_full_disk_is_served_by_the_other_replica() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["log.retention.ms=-1"];
    let start = |id| Small::start(dir.path(), id, &zookeeper.connect_string(), &lines);
    let brokers = [0, 1].map(start);
    wait_until("both brokers to be known", || broker_count(brokers[0].config.addr()) == Some(2));
    brokers[1].fill_up();
    let mut client = brokers[0].client();
    client.call(5, &create_on("followed", [vec![0, 1]])).unwrap();
    client.call(5, &create_on("led", [vec![1, 0]])).unwrap();
    client.call(5, &create_on("alone", [vec![1]])).unwrap();
    let addrs = brokers.each_ref().map(|broker| broker.config.addr());
    for topic in ["followed", "led"] {
        write(&addrs, topic, -1, 100);
    }
    let log = brokers[1].process.log();
    assert!(log.contains("is created when its disk has room"), "{log}");

    brokers[1].make_room();
    assert_eq!(write(&addrs, "alone", -1, 100), 0);
    for topic in ["followed", "led"] {
        wait_for_isr(&addrs, topic, &[0, 1]);
        assert_eq!(brokers[1].log_size(topic), brokers[0].log_size(topic));
    }
}
