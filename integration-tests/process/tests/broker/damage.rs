//! Replicas whose disks have lost or changed old records, alone, together, and next to Apache's broker.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use broker_common::set_aside::{self, Cause};
use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, broker_count};
use harness::proc::{BadDisk, Process, repo_root, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use proto::records::{BatchBuilder, BatchOptions, Batches};

use crate::full_disk::{delete_all_records, state, wait_for_isr};

mod compacted;

const OFFSETS: &str = "__consumer_offsets";
const BATCHES: usize = 90;

const LINES: [&str; 10] = [
    "log.retention.ms=-1",
    "log.segment.bytes=2000",
    "offsets.topic.segment.bytes=1000",
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=3",
    "transaction.partition.verification.enable=false",
    "auto.leader.rebalance.enable=false",
    "log.cleaner.backoff.ms=100",
    "log.cleaner.dedupe.buffer.size=4000000",
    "zookeeper.session.timeout.ms=6000",
];

/// Brokers with the ids from 0 on, and their ZooKeeper.
struct Brokers {
    configs: Vec<BrokerConfig>,
    addrs: Vec<SocketAddr>,
    processes: Vec<Process>,
    zookeeper: String,
    _zookeeper: harness::zk::ZkServer,
    dir: tempfile::TempDir,
}

impl Brokers {
    /// Starts a broker for each list of further lines.
    fn start(lines: &[&[&str]]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let zookeeper = server.connect_string();
        let config = |(own, id): (&&[&str], i32)| {
            BrokerConfig::new(
                &dir.path().join(id.to_string()),
                id,
                &zookeeper,
                &[&LINES[..], own].concat(),
            )
        };
        let configs: Vec<BrokerConfig> = lines.iter().zip(0..).map(config).collect();
        let processes = configs.iter().map(BrokerConfig::start).collect();
        let addrs: Vec<SocketAddr> = configs.iter().map(BrokerConfig::addr).collect();
        wait_until("all brokers", || broker_count(addrs[0]) == Some(lines.len() as i32));
        Self { configs, addrs, processes, zookeeper, _zookeeper: server, dir }
    }

    fn create(&self, topic: &str, replicas: &[i32], settings: &[[&str; 2]]) {
        let mut request = create_on(topic, [replicas.to_vec()]);
        let setting = |[name, value]: &[&str; 2]| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
            ..Default::default()
        };
        request.topics[0].configs = settings.iter().map(setting).collect();
        // Only the controller accepts the request.
        for addr in &self.addrs {
            RawKafka::connect(*addr).unwrap().call(5, &request).unwrap();
        }

        let mut isr = replicas.to_vec();
        isr.sort_unstable();
        wait_for_isr(&self.addrs, topic, &isr);
    }

    fn folder(&self, id: usize, topic: &str) -> PathBuf {
        self.configs[id].log_dir().join(format!("{topic}-0"))
    }

    fn leader(&self, topic: &str) -> RawKafka {
        let mut leader = -1;
        wait_until("a leader", || {
            leader = state(&self.addrs, topic).0;
            leader >= 0
        });
        RawKafka::connect(self.addrs[leader as usize]).unwrap()
    }

    /// Sends one record with acks=all until it is acknowledged.
    fn write(&self, topic: &str, key: usize, options: BatchOptions) {
        self.write_value(topic, key, Some(format!("{key:0200}").as_bytes()), options);
    }

    fn write_value(&self, topic: &str, key: usize, value: Option<&[u8]>, options: BatchOptions) {
        let mut batch = BatchBuilder::new(options);
        let now_ms = proto_runtime::process::clock::now_ms();
        batch.append(now_ms, Some(key.to_string().as_bytes()), value, std::iter::empty());
        let mut request = produce(topic, -1, batch.build().unwrap());
        request.transactional_id = options.transactional.then(|| "tx".into());
        wait_until("the record to be acknowledged", || {
            let answer = self.leader(topic).call(8, &request).unwrap();
            let code = answer.responses[0].partition_responses[0].error_code;
            assert!(
                code == ErrorCode::NONE || code.is_retriable(),
                "{topic}, key {key}: {answer:?}"
            );
            code == ErrorCode::NONE
        });
    }

    fn fill(&self, topic: &str) {
        (0..BATCHES).for_each(|key| self.write(topic, key, BatchOptions::default()));
    }

    /// Writes transactions of three records, and aborts every other one.
    fn fill_with_transactions(&self, topic: &str) {
        for key in 0..BATCHES {
            let options = BatchOptions {
                producer_id: 7,
                producer_epoch: 0,
                base_sequence: key as i32,
                transactional: true,
                ..Default::default()
            };
            self.write(topic, key, options);
            if key % 3 < 2 {
                continue;
            }

            let marker = WritableTxnMarker {
                producer_id: 7,
                transaction_result: key % 2 == 0,
                topics: vec![WritableTxnMarkerTopic {
                    name: topic.into(),
                    partition_indexes: vec![0],
                    ..Default::default()
                }],
                ..Default::default()
            };
            let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
            self.leader(topic).call(0, &request).unwrap();
        }
    }

    fn commit(&self, group: usize) {
        let find = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
        let partition =
            OffsetCommitRequestPartition { committed_offset: group as i64, ..Default::default() };
        let request = OffsetCommitRequest {
            group_id: format!("group-{group}").as_str().into(),
            topics: vec![OffsetCommitRequestTopic {
                name: "plain".into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        wait_until("the commit", || {
            let found = RawKafka::connect(self.addrs[0]).unwrap().call(1, &find).unwrap();
            found.error_code == ErrorCode::NONE && {
                let answer = self.leader(OFFSETS).call(5, &request).unwrap();
                answer.topics[0].partitions[0].error_code == ErrorCode::NONE
            }
        });
    }

    /// Returns the first offset that the coordinator serves for a group.
    fn committed(&self, group: usize) -> i64 {
        let request = OffsetFetchRequest {
            group_id: format!("group-{group}").as_str().into(),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: "plain".into(),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            ..Default::default()
        };
        let mut offset = -1;
        wait_until("the coordinator", || {
            let answer = self.leader(OFFSETS).call(5, &request).unwrap();
            offset = answer.topics.first().map_or(-1, |topic| topic.partitions[0].committed_offset);
            answer.error_code == ErrorCode::NONE
        });
        offset
    }
}

/// The last committed value of each key.
type Content = BTreeMap<Vec<u8>, Vec<u8>>;

/// Reads one replica from an offset up to its end, as a consumer that compares no checksums. Fails with the offset and the
/// code of the first error.
fn read(addr: SocketAddr, topic: &str, mut next: i64) -> Result<Content, (i64, ErrorCode)> {
    let mut client = RawKafka::connect(addr).unwrap();
    let mut content = Content::new();
    loop {
        let request = FetchRequest { max_wait_ms: 0, isolation_level: 1, ..fetch(topic, next) };
        let data = client.call(11, &request).unwrap().responses.remove(0).partitions.remove(0);
        if data.error_code != ErrorCode::NONE {
            return Err((next, data.error_code));
        }
        let bytes = data.records.bytes().cloned().unwrap_or_default();
        if bytes.is_empty() {
            return Ok(content);
        }

        // A producer's first marker at or after the start of an aborted transaction ends it.
        let mut aborted: Vec<i64> =
            data.aborted_transactions.iter().flatten().map(|txn| txn.first_offset).collect();
        for batch in Batches::new(&bytes).map(Result::unwrap) {
            next = batch.header.next_offset();
            if batch.header.is_control() {
                aborted.retain(|first| *first > batch.header.offset);
            } else if aborted.iter().all(|first| *first > batch.header.offset) {
                let mut scratch = Vec::new();
                for record in batch.records(&mut scratch, 1 << 20).unwrap().map(Result::unwrap) {
                    let key = record.key.unwrap().to_vec();
                    match record.value {
                        Some(value) => content.insert(key, value.to_vec()),
                        None => content.remove(&key),
                    };
                }
            }
        }
    }
}

/// Waits until a replica serves all these keys, and requires that it never serves another value.
#[track_caller]
fn wait_for_content(addr: SocketAddr, topic: &str, expected: &Content) {
    wait_until(&format!("all records of {topic} on {addr}"), || {
        let Ok(content) = read(addr, topic, 0) else {
            return false;
        };
        assert!(content.iter().all(|(key, value)| expected.get(key) == Some(value)), "{topic}");
        content.len() == expected.len()
    });
}

fn segments(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut segments: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|end| end == "log")).collect();
    segments.sort();
    segments
}

fn remove_segment(segment: &Path) {
    for extension in ["log", "index", "timeindex", "txnindex", "snapshot"] {
        let _ = fs::remove_file(segment.with_extension(extension));
    }
}

/// Flips a bit in a segment's second batch.
fn flip(segment: &Path, byte: usize) {
    let bytes = fs::read(segment).unwrap();
    let position = Batches::new(&bytes).next().unwrap().unwrap().bytes.len() + byte;
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(&[bytes[position] ^ 4], position as u64).unwrap();
}

fn write_zeros(segment: &Path) {
    OpenOptions::new().write(true).open(segment).unwrap().write_all_at(&[0; 512], 256).unwrap();
}

/// Returns whether the files of a log have only intact batches, and no gap between two segments.
fn is_whole(folder: &Path) -> bool {
    let mut next = 0;
    for segment in segments(folder) {
        let base: i64 = segment.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        let bytes = fs::read(&segment).unwrap_or_default();
        if base != next {
            return false;
        }

        let mut batches = Batches::new(&bytes);
        for batch in &mut batches {
            match batch {
                Ok(batch) if batch.check_crc().is_ok() && batch.header.offset >= next => {
                    next = batch.header.next_offset()
                }
                _ => return false,
            }
        }
        if batches.position() < bytes.len() {
            return false;
        }
    }
    true
}

#[test]
fn three_replicas_with_damage_in_different_places_become_whole() {
    // No consumer reads the followers, so only their scrubs find a flipped bit.
    let scrub: &[&str] = &["log.scrub.interval.ms=1000"];
    let mut brokers = Brokers::start(&[scrub; 3]);
    let topics = ["plain", "compacted", "transactional", OFFSETS];
    brokers.create("plain", &[0, 1, 2], &[]);
    brokers.create(
        "compacted",
        &[1, 2, 0],
        &[["cleanup.policy", "compact"], ["min.cleanable.dirty.ratio", "0.01"]],
    );
    brokers.create("transactional", &[2, 0, 1], &[]);
    brokers.fill("plain");
    brokers.fill("compacted");
    (0..BATCHES)
        .step_by(5)
        .for_each(|key| brokers.write("compacted", key, BatchOptions::default()));
    brokers.fill_with_transactions("transactional");
    (0..BATCHES).for_each(|group| brokers.commit(group));
    for process in &brokers.processes {
        wait_until("a compaction", || process.log().contains("cleaned log compacted-0"));
    }

    let expected = topics.map(|topic| {
        read(brokers.addrs[state(&brokers.addrs, topic).0 as usize], topic, 0).unwrap()
    });
    assert_eq!(expected.each_ref().map(Content::len), [BATCHES, BATCHES, BATCHES / 2, BATCHES]);
    for process in &mut brokers.processes {
        process.stop();
    }

    for topic in topics {
        let [first, second, third] = [0, 1, 2].map(|id| segments(&brokers.folder(id, topic)));
        assert!(first.len() >= 9, "{topic}: {first:?}");
        remove_segment(&first[0]);
        flip(&first[1], 70);
        remove_segment(&second[second.len() / 2 - 1]);
        flip(&second[second.len() / 2], 7);
        write_zeros(&third[third.len() - 3]);
        flip(&third[third.len() - 2], 15);
    }
    brokers.processes = brokers.configs.iter().map(BrokerConfig::start).collect();

    // The coordinator serves no older state meanwhile.
    for group in 0..BATCHES {
        assert_eq!(brokers.committed(group), group as i64);
    }
    for (topic, expected) in topics.iter().zip(&expected) {
        for id in 0..3 {
            wait_until(&format!("{topic} to be whole on broker {id}"), || {
                is_whole(&brokers.folder(id, topic))
            });
            wait_for_content(brokers.addrs[id], topic, expected);
        }
        wait_for_isr(&brokers.addrs, topic, &[0, 1, 2]);
    }

    let log = brokers.processes[0].log();
    assert!(
        log.contains("This replica of plain-0 is repaired: it has fetched the offsets 0 to"),
        "{log}"
    );
    let cuts = set_aside::list(&brokers.folder(0, "plain")).unwrap();
    assert!(cuts.len() == 1 && cuts[0].cause() == Cause::Repair, "{cuts:?}");
}

/// Unpacks folders that a release has written.
fn unpack_released(name: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = repo_root().join("integration-tests/golden/released").join(name);
    let mut tar = std::process::Command::new("tar");
    tar.current_dir(dir.path()).args(["--xattrs", "-xJf"]).arg(archive);
    run(tar, b"").success();
    dir
}

#[test]
fn repair_that_an_earlier_release_has_begun_is_completed() {
    let dir = unpack_released("repair-5edef573.tar.xz");
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let configs = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &LINES)
    });
    let _brokers = configs.each_ref().map(BrokerConfig::start);

    for topic in ["plain", "compacted", "transactional"] {
        let committed = (0..BATCHES).filter(|key| topic != "transactional" || key / 3 % 2 == 0);
        let record =
            |key: usize| (key.to_string().into(), format!("{key:09}{}", "x".repeat(91)).into());
        wait_for_content(configs[0].addr(), topic, &committed.map(record).collect());

        let folder = configs[0].log_dir().join(format!("{topic}-0"));
        wait_until("the markers to be removed", || {
            let mut names = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name());
            !names.any(|name| {
                ["damaged-", "unread-"].iter().any(|kind| name.to_string_lossy().starts_with(kind))
            })
        });
    }
}

#[test]
fn intact_replica_leads_while_a_slow_repair_runs() {
    let mut brokers = Brokers::start(&[&[], &[]]);
    let disk = BadDisk::new(brokers.dir.path());
    brokers.processes[0].stop();
    brokers.processes[0] = brokers.configs[0].start_with(&disk.variables());
    wait_until("both brokers", || broker_count(brokers.addrs[1]) == Some(2));
    brokers.create("t", &[0, 1], &[]);
    brokers.fill("t");
    let expected = read(brokers.addrs[0], "t", 0).unwrap();

    disk.fail(&["write 600000 .log.tmp"]);
    flip(&segments(&brokers.folder(0, "t"))[2], 70);
    assert_eq!(read(brokers.addrs[0], "t", 0).unwrap_err().1, ErrorCode::KAFKA_STORAGE_ERROR);
    wait_until("the intact replica to lead", || state(&brokers.addrs, "t").0 == 1);
    wait_for_content(brokers.addrs[1], "t", &expected);
    brokers.write("t", 0, BatchOptions::default());
    assert_eq!(state(&brokers.addrs, "t").2, [0, 1]);

    disk.fail(&[]);
    wait_for_content(brokers.addrs[0], "t", &expected);
}

#[test]
fn records_without_a_copy_fail_their_readers_and_stop_no_write() {
    let mut brokers = Brokers::start(&[&[], &[]]);
    brokers.create("t", &[0, 1], &[["min.insync.replicas", "2"]]);
    brokers.fill("t");

    // The follower gets a new card, and the only other copy has a flipped bit.
    brokers.processes[1].stop();
    fs::remove_dir_all(brokers.configs[1].log_dir()).unwrap();
    flip(&segments(&brokers.folder(0, "t"))[2], 70);
    brokers.processes[1] = brokers.configs[1].start();
    wait_until("the new replica to pass the hole", || {
        brokers.processes[1].log().contains("continues without the offset")
    });
    brokers.write("t", BATCHES, BatchOptions::default());

    let mut lost = 0;
    for addr in &brokers.addrs {
        wait_until("the error of a lost record", || match read(*addr, "t", 0) {
            Err((offset, ErrorCode::CORRUPT_MESSAGE)) => {
                lost = offset;
                true
            }
            other => other.map(|_| panic!("a reader has passed the lost record")).is_ok(),
        });
    }
    assert_eq!(read(brokers.addrs[0], "t", lost + 1).unwrap().len() as i64, BATCHES as i64 - lost);
    let sentence = format!("No replica of t-0 has an intact copy of the offset {lost}.");
    assert!(brokers.processes[0].log().contains(&sentence));
}

#[test]
fn single_broker_serves_the_rest_after_its_oldest_segments_were_removed() {
    let mut brokers = Brokers::start(&[&[]]);
    brokers.create("t", &[0], &[]);
    brokers.fill("t");
    brokers.processes[0].stop();
    let all = segments(&brokers.folder(0, "t"));
    remove_segment(&all[0]);
    let start: i64 = all[1].file_stem().unwrap().to_str().unwrap().parse().unwrap();

    let broker = brokers.configs[0].start();
    wait_until("the rest", || read(brokers.addrs[0], "t", start).is_ok());
    assert_eq!(read(brokers.addrs[0], "t", 0), Err((0, ErrorCode::OFFSET_OUT_OF_RANGE)));
    assert!(broker.log().contains(&format!("The log starts at offset {start}.")));
}

#[test]
fn follower_keeps_what_its_leaders_retention_deletes_but_not_what_a_user_deletes() {
    let hasty = [
        "log.retention.ms=1",
        "log.retention.check.interval.ms=100",
        "log.initial.task.delay.ms=0",
    ];
    let mut brokers = Brokers::start(&[&hasty, &[]]);
    brokers.create("requested", &[0, 1], &[["retention.ms", "-1"]]);
    brokers.fill("requested");
    brokers.processes[1].stop();
    brokers.fill("requested");
    assert_eq!(delete_all_records(&brokers.addrs, "requested"), ErrorCode::NONE);
    brokers.processes[1] = brokers.configs[1].start();
    wait_for_isr(&brokers.addrs, "requested", &[0, 1]);
    assert_eq!(set_aside::list(&brokers.folder(1, "requested")).unwrap(), []);

    brokers.create("expired", &[0, 1], &[]);
    brokers.fill("expired");
    wait_until("the follower to set records aside", || {
        let cuts = set_aside::list(&brokers.folder(1, "expired")).unwrap();
        cuts.iter().any(|cut| cut.cause() == Cause::LeadersStart && cut.bytes > 0)
    });
}

#[test]
fn apaches_leader_and_follower_supply_a_repair_and_apache_reads_the_result() {
    let java = java_or_skip!();
    let mut brokers = Brokers::start(&[&[]]);
    let apache = JavaBroker::start(
        java,
        "3.9.2",
        &brokers.dir.path().join("1"),
        1,
        &brokers.zookeeper,
        &LINES,
    );
    brokers.addrs.push(apache.addr());
    wait_until("both brokers", || broker_count(brokers.addrs[0]) == Some(2));

    // Apache's broker follows the first topic, and leads the second.
    let topics = ["followed", "led"];
    brokers.create("followed", &[0, 1], &[]);
    brokers.create("led", &[1, 0], &[]);
    topics.iter().for_each(|topic| brokers.fill_with_transactions(topic));
    let expected = read(brokers.addrs[0], "followed", 0).unwrap();
    for topic in topics {
        let all = segments(&brokers.folder(0, topic));
        flip(&all[1], 70);
        write_zeros(&all[4]);
        wait_for_content(brokers.addrs[0], topic, &expected);
        assert!(is_whole(&brokers.folder(0, topic)));
    }

    drop(apache);
    wait_for_isr(&brokers.addrs, "led", &[0]);
    brokers.processes[0].stop();
    let logs = format!("log.dirs={}", brokers.configs[0].log_dir().display());
    let lines = [&LINES[..], &[logs.as_str()]].concat();
    let swapped = JavaBroker::start(
        java,
        "3.9.2",
        &brokers.dir.path().join("swapped"),
        0,
        &brokers.zookeeper,
        &lines,
    );
    for topic in topics {
        wait_for_content(swapped.addr(), topic, &expected);
    }
}
