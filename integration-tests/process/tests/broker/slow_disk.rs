//! A stalled disk blocks only reads of uncached data. Appends and cached reads continue, on the same partition and the same
//! thread. Nor does a start wait for a large log that is to be checked, nor a heartbeat for a stalled write.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::File;
use std::path::Path;
use std::sync::mpsc;

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, metadata, produce};
use harness::load::kafka_load;
use harness::proc::{BadDisk, shim, skipped, target_dir, wait_until};
use harness::zk::ZkConfig;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::produce::{ProduceRequest, ProduceResponse};
use proto::kafka::messages::sync_group::SyncGroupRequest;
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
            partitions: vec![ListOffsetsPartition { timestamp: TIME + 500, ..Default::default() }],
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
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &zookeeper.connect_string(), &[]);
    let text = |number: i64| format!("{number} {}", "x".repeat(1_000_000));
    let large = |number: i64| {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(TIME, None, Some(text(number).as_bytes()), std::iter::empty());
        builder.build().unwrap()
    };
    let mut process = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders(TOPIC);
    client.await_leaders(LARGE_TOPIC);
    for number in 0..MEGABYTES {
        assert_eq!(append(&mut client, number), number);
        assert_eq!(client.append(LARGE_TOPIC, large(number)).base_offset, number);
    }
    process.kill();
    forget_boot(&config);

    let (gate, waits) = (dir.path().join("gate"), dir.path().join("gate.waits"));
    let library = shim("cold_disk", dir.path());
    let held = config.log_dir().canonicalize().unwrap();
    let held = held.join(format!("{LARGE_TOPIC}-0"));
    let disk =
        [("LD_PRELOAD", library.as_path()), ("GATE", gate.as_path()), ("HELD", held.as_path())];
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
    wait_until("a note of the boot", || config.log_dir().join(".boot-id").exists());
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

/// A member of a new group, which has its assignment.
fn join_group(coordinator: &mut RawKafka, group: &str) -> HeartbeatRequest {
    let join = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    let joined = coordinator.call(3, &join).unwrap();
    assert_eq!(joined.error_code, ErrorCode::NONE);
    let sync = SyncGroupRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        ..Default::default()
    };
    assert_eq!(coordinator.call(2, &sync).unwrap().error_code, ErrorCode::NONE);
    HeartbeatRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id,
        ..Default::default()
    }
}

/// Broker 1 coordinates the group and has the slow disk. It leads one topic and follows another.
#[test]
fn stalled_write_delays_neither_metadata_nor_heartbeats() {
    /// More than a broker has threads for connections.
    const CONNECTIONS: usize = 8;
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "log.retention.ms=-1",
        "offsets.topic.num.partitions=1",
        "offsets.topic.replication.factor=1",
        "group.initial.rebalance.delay.ms=0",
        "replica.lag.time.max.ms=600000",
    ];
    let connect = zookeeper.connect_string();
    let [slow, other] = [1, 2]
        .map(|id: i32| BrokerConfig::new(&dir.path().join(id.to_string()), id, &connect, &lines));
    let disk = BadDisk::new(dir.path());
    let _slow = slow.start_with(&disk.variables());
    let connect_to = |config: &BrokerConfig| RawKafka::connect(config.addr()).unwrap();
    let mut client = connect_to(&slow);
    let find = FindCoordinatorRequest { key: "group".into(), ..Default::default() };
    let probe = HeartbeatRequest { group_id: "group".into(), ..Default::default() };
    wait_until("a coordinator", || {
        client.call(2, &find).unwrap().error_code == ErrorCode::NONE
            && client.call(2, &probe).unwrap().error_code == ErrorCode::UNKNOWN_MEMBER_ID
    });
    let heartbeat = join_group(&mut client, "group");
    let _other = other.start();

    for (topic, leader, replicas) in [("led", &slow, [1, 2]), ("followed", &other, [2, 1])] {
        let create = create_on(topic, [replicas.to_vec()]);
        wait_until("both brokers to be known", || {
            client.call(5, &create).unwrap().topics[0].error_code == ErrorCode::NONE
        });
        let request = produce(topic, -1, batch(0));
        let is_taken = |answer: ProduceResponse| {
            answer.responses[0].partition_responses[0].error_code == ErrorCode::NONE
        };
        let mut producer = connect_to(leader);
        wait_until("a first record", || is_taken(producer.call(9, &request).unwrap()));
        let mut clients = [(); CONNECTIONS].map(|()| connect_to(&slow));
        let mut readers = [(); CONNECTIONS].map(|()| connect_to(&slow));

        disk.fail(&[&format!("write 600000 /{topic}-0/")]);
        producer.send(9, &request).unwrap();
        wait_until("the write to stall", || {
            std::fs::read_to_string(dir.path().join("rules.hits"))
                .is_ok_and(|hits| hits.contains(topic))
        });
        // Fetches that wait for the stalled shard must not hold their threads.
        readers.iter_mut().for_each(|reader| reader.send(11, &fetch(topic, 1)).unwrap());
        // The stall lasts ten minutes, so an answer that arrives has not waited for it.
        for client in &mut clients {
            assert_eq!(client.call(9, &metadata(topic, false)).unwrap().brokers.len(), 2);
            assert_eq!(client.call(2, &heartbeat).unwrap().error_code, ErrorCode::NONE);
        }
        disk.fail(&[]);
        assert!(is_taken(producer.receive::<ProduceRequest>(9).unwrap()));
    }
}

#[test]
fn daily_work_makes_no_sync_on_the_thread_of_a_shard() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "log.segment.bytes=10000",
        "log.initial.task.delay.ms=0",
        "log.retention.check.interval.ms=50",
        "log.cleaner.backoff.ms=50",
    ];
    let config =
        BrokerConfig::new(&dir.path().join("broker"), 0, &zookeeper.connect_string(), &lines);
    let library = shim("slow_sync", dir.path());
    let syncs = dir.path().join("syncs");
    let _process = config.start_with(&[("LD_PRELOAD", &library), ("SLOW_SYNC", &syncs)]);
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders(TOPIC);
    std::fs::write(&syncs, "").unwrap();

    let mut keyed = BatchBuilder::new(BatchOptions::default());
    keyed.append(kafka_load::now_ms().unwrap(), Some(b"key"), Some(&[7; 4000]), std::iter::empty());
    let keyed = keyed.build().unwrap();
    for (topic, settings) in [
        ("expired", [("retention.bytes", "1"), ("flush.messages", "1")]),
        ("compacted", [("cleanup.policy", "compact"), ("flush.ms", "0")]),
    ] {
        client.call(5, &kafka_load::topic(topic, 1, 1, &settings)).unwrap();
        client.await_leaders(topic);
        for _ in 0..7 {
            assert_eq!(client.append(topic, keyed.clone()).error_code, ErrorCode::NONE);
        }

        let folder = config.log_dir().join(format!("{topic}-0"));
        let first = folder.join(format!("{:020}.log", 0));
        wait_until("the first segment to shrink", || {
            !first.metadata().is_ok_and(|file| file.len() >= 8000)
        });

        let delete = DeleteTopicsRequest {
            topic_names: vec![topic.into()],
            timeout_ms: 30_000,
            ..Default::default()
        };
        client.call(3, &delete).unwrap();
        wait_until("the deletion", || !folder.exists());
    }

    let threads = std::fs::read_to_string(&syncs).unwrap();
    let is_shard = |name: &str| name.strip_prefix("log-shard-").is_some_and(|end| end != "disk");
    assert!(threads.contains("log-flush"), "{threads}");
    assert!(!threads.lines().any(is_shard), "{threads}");
}
