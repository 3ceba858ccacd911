//! A stalled disk blocks only reads of uncached data. Appends and cached reads continue, on the same partition and the same
//! thread. Nor does a start wait for a large log that is to be checked.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::File;
use std::path::Path;
use std::sync::mpsc;

use harness::broker::{BrokerConfig, RawKafka, fetch};
use harness::proc::{shim, skipped, target_dir, wait_until};
use harness::zk::ZkConfig;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::records::{BatchBuilder, BatchOptions, Batches};

const TOPIC: &str = "cold";
/// Several segments of a megabyte.
const BATCHES: i64 = 1200;
const TIME: i64 = 1_700_000_000_000;
/// Number of attempts to drop the files from the page cache before the system counts as one that
/// never does.
const FORGETS: usize = 20;

fn batch(number: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(TIME + number, None, Some(&[7; 4000]), std::iter::empty());
    builder.build().unwrap()
}

/// The first offset in an answer.
fn first_offset(broker: &mut RawKafka) -> i64 {
    let answer = broker.receive::<FetchRequest>(11).unwrap();
    let partition = &answer.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::NONE);
    let bytes = partition.records.bytes().cloned().unwrap_or_default();
    let first = Batches::new(&bytes).next().unwrap().unwrap();
    first.check_crc().unwrap();
    first.header.offset
}

fn append(broker: &mut RawKafka, number: i64) -> i64 {
    let answer = broker.append(TOPIC, batch(number));
    assert_eq!(answer.error_code, ErrorCode::NONE);
    answer.base_offset
}

/// Takes a folder's files out of memory.
fn forget(folder: &Path) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let file = File::open(entry.unwrap().path()).unwrap();
        file.sync_all().unwrap();
        posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED).unwrap();
    }
}

#[test]
fn stalled_disk_blocks_only_uncached_reads() {
    // not where temporary files are, which may be in memory
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "num.io.threads=1",
        "log.segment.bytes=1048576",
        "log.retention.ms=-1",
        "offsets.topic.num.partitions=1",
    ];
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &connect, &lines);
    let (gate, waits) = (dir.path().join("gate"), dir.path().join("gate.waits"));
    let data = config.log_dir().canonicalize().unwrap_or_else(|_| {
        std::fs::create_dir_all(config.log_dir()).unwrap();
        config.log_dir().canonicalize().unwrap()
    });
    let library = shim("cold_disk", dir.path());
    let _process = config.start_with(&[
        ("LD_PRELOAD", library.as_path()),
        ("GATE", gate.as_path()),
        ("COLD", data.as_path()),
    ]);
    let mut writer = RawKafka::connect(config.addr()).unwrap();
    writer.await_leaders(TOPIC);
    for number in 0..BATCHES {
        assert_eq!(append(&mut writer, number), number);
    }

    let waiting = || std::fs::read_to_string(&waits).map_or(0, |text| text.lines().count());
    let addr = config.addr();
    // The system may keep a page that it is asked to drop, if the page is in use at that moment.
    let cold = (0..FORGETS).find_map(|_| {
        forget(&data.join(format!("{TOPIC}-0")));
        std::fs::write(&gate, "").unwrap();
        let (sender, cold) = mpsc::channel();
        std::thread::spawn(move || {
            let mut reader = RawKafka::connect(addr).unwrap();
            reader.send(11, &fetch(TOPIC, 10)).unwrap();
            sender.send(first_offset(&mut reader)).unwrap();
        });
        let mut answered = false;
        wait_until("a read to wait for the disk, or an answer", || {
            answered = cold.try_recv().is_ok();
            answered || waiting() > 0
        });
        if answered {
            std::fs::remove_file(&gate).unwrap();
        }
        (!answered).then_some(cold)
    });
    let Some(cold) = cold else {
        return skipped("the target folder's file system keeps everything in memory");
    };
    // a search by time that needs the disk too
    let mut searcher = RawKafka::connect(addr).unwrap();
    let by_time = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: TOPIC.into(),
            partitions: vec![ListOffsetsPartition {
                timestamp: TIME + 500,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    searcher.send(5, &by_time).unwrap();
    wait_until("the search to wait for the disk", || waiting() >= 2);

    let mut tail = RawKafka::connect(addr).unwrap();
    for number in BATCHES..BATCHES + 200 {
        assert_eq!(append(&mut writer, number), number);
        tail.send(11, &fetch(TOPIC, number)).unwrap();
        assert_eq!(first_offset(&mut tail), number);
    }
    assert!(cold.try_recv().is_err(), "answered without the disk");

    std::fs::remove_file(&gate).unwrap();
    let limit = harness::proc::TEST_TIMEOUT;
    assert_eq!(cold.recv_timeout(limit).unwrap(), 10);
    let found = searcher.receive::<ListOffsetsRequest>(5).unwrap();
    assert_eq!(found.topics[0].partitions[0].offset, 500);
}

/// As after a power cut: the log directory has no note of this boot.
fn forget_boot(config: &BrokerConfig) {
    let note = config.log_dir().join(".boot-id");
    if note.exists() {
        std::fs::remove_file(note).unwrap();
    }
}

#[test]
fn a_start_serves_what_is_ready_while_a_large_log_is_checked() {
    const LARGE_TOPIC: &str = "large";
    /// More than a start waits for.
    const MEGABYTES: i64 = 70;
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(
        &dir.path().join("broker"),
        0,
        &zookeeper.connect_string(),
        &[],
    );
    let text = |number: i64| format!("{number} {}", "x".repeat(1_000_000));
    let large = |number: i64| {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(
            TIME,
            None,
            Some(text(number).as_bytes()),
            std::iter::empty(),
        );
        builder.build().unwrap()
    };
    let mut process = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders(TOPIC);
    client.await_leaders(LARGE_TOPIC);
    for number in 0..MEGABYTES {
        assert_eq!(append(&mut client, number), number);
        assert_eq!(
            client.append(LARGE_TOPIC, large(number)).base_offset,
            number
        );
    }
    process.kill();
    forget_boot(&config);

    let (gate, waits) = (dir.path().join("gate"), dir.path().join("gate.waits"));
    let library = shim("cold_disk", dir.path());
    let held = config.log_dir().canonicalize().unwrap();
    let held = held.join(format!("{LARGE_TOPIC}-0"));
    let disk = [
        ("LD_PRELOAD", library.as_path()),
        ("GATE", gate.as_path()),
        ("HELD", held.as_path()),
    ];
    std::fs::write(&gate, "").unwrap();
    for round in 0..2 {
        // a second crash comes while the log is checked
        process.kill();
        process = config.start_with(&disk);
        client = RawKafka::connect(config.addr()).unwrap();
        let next = MEGABYTES + round;
        wait_until("the small log's leader", || {
            client.append(TOPIC, batch(next)).base_offset == next
        });
        wait_until("the large log to be read", || waits.exists());
        assert_eq!(client.read_to_end(TOPIC, 0).len() as i64, next + 1);
        client.await_leaders(LARGE_TOPIC);
        let refused = client.append(LARGE_TOPIC, large(0)).error_code;
        assert_eq!(refused, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert!(!config.log_dir().join(".boot-id").exists());
        std::fs::remove_file(&waits).unwrap();
    }

    std::fs::remove_file(&gate).unwrap();
    wait_until("the large log's leader", || {
        client.append(LARGE_TOPIC, large(MEGABYTES)).base_offset == MEGABYTES
    });
    let all = client.read_to_end(LARGE_TOPIC, 0);
    assert!((0..=MEGABYTES).map(|number| (number, text(number))).eq(all));
    wait_until("a note of the boot", || {
        config.log_dir().join(".boot-id").exists()
    });
    process.stop();
}

#[test]
fn read_without_waiting_that_returns_0_is_not_the_end() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let settings = ["log.retention.ms=-1"];
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &settings);
    let library = shim("spurious_end", dir.path());
    let _process = config.start_with(&[("LD_PRELOAD", library.as_path())]);
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders(TOPIC);
    for number in 0..200 {
        assert_eq!(append(&mut client, number), number);
    }
    // the places of only the last batches are in memory
    assert_eq!(client.read_to_end(TOPIC, 50).len(), 150);
}
