//! Topics with cleanup.policy=compact. They shrink while clients write, and every reader ends with the last value of each
//! key. Apache's brokers continue with what ours has compacted, and the other way round.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch};
use harness::java_or_skip;
use harness::peers::{JavaBroker, first_or_all};
use harness::proc::{Port, Process, exchange, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::records::{BatchBuilder, BatchOptions, Batches, Compression};

const TOPIC: &str = "last";
const KEYS: u32 = 100;

/// Segments are small and the cleaner is impatient.
const LINES: &[&str] = &[
    "log.segment.bytes=50000",
    "log.index.interval.bytes=512",
    "log.segment.delete.delay.ms=0",
    "log.cleaner.backoff.ms=50",
    "log.cleaner.min.cleanable.ratio=0.3",
    "log.cleaner.dedupe.buffer.size=4000000",
    "log.cleaner.io.buffer.load.factor=0.5",
    "log.cleaner.io.buffer.size=100000",
    "log.cleaner.io.max.bytes.per.second=50000000",
    "log.flush.offset.checkpoint.interval.ms=100",
    "log.initial.task.delay.ms=100",
    "zookeeper.session.timeout.ms=6000",
];

fn create(broker: &mut RawKafka, topic: &str, configs: &[(&str, &str)]) {
    let mut request = create_on(topic, [vec![0]]);
    request.topics[0].configs = configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
            ..Default::default()
        })
        .collect();
    wait_until("the topic", || {
        let made = broker.call(4, &request).unwrap();
        let error = made.topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&error)
    });
    broker.await_leaders(topic);
}

fn now_ms() -> i64 {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    i64::try_from(now).unwrap()
}

/// Final values that a reader has to see.
type Values = BTreeMap<String, String>;

/// Ten records a batch, each with the next key and a value of its own; every seventh deletes its key.
fn write(broker: &mut RawKafka, topic: &str, by: &str, batches: u32, values: &mut Values) {
    for n in 0..batches {
        let codec = Compression::from_id((n % 5) as u8).unwrap();
        let mut builder =
            BatchBuilder::new(BatchOptions { compression: codec, ..Default::default() });
        for i in n * 10..n * 10 + 10 {
            let key = format!("key-{}", i * 7 % KEYS);
            let value = (i % 7 != 0).then(|| format!("{by} {i} {}", "x".repeat(100)));
            let bytes = value.as_deref().map(str::as_bytes);
            builder.append(now_ms(), Some(key.as_bytes()), bytes, std::iter::empty());
            match value {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
        }
        let batch = builder.build().unwrap();
        wait_until("the batch to be taken", || {
            let answer = broker.append(topic, batch.clone());
            answer.error_code == ErrorCode::NONE
        });
    }
}

/// The last values, and how many records there are.
fn read(broker: &mut RawKafka, topic: &str) -> (Values, usize) {
    let (mut values, mut count, mut next) = (Values::new(), 0, 0);
    let mut scratch = Vec::new();
    loop {
        let answer = broker.call(11, &fetch(topic, next)).unwrap();
        let partition = &answer.responses[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::NONE);
        let bytes = partition.records.bytes().cloned().unwrap_or_default();
        let before = next;
        for batch in Batches::new(&bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            for record in batch.records(&mut scratch, 1 << 24).unwrap() {
                let record = record.unwrap();
                if record.offset < next {
                    continue;
                }
                let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
                let key = text(record.key.unwrap());
                match record.value {
                    Some(value) => values.insert(key, text(value)),
                    None => values.remove(&key),
                };
                count += 1;
            }
            next = batch.header.next_offset();
        }
        if next == before {
            assert_eq!(partition.high_watermark, next, "a reader comes to the end");
            return (values, count);
        }
    }
}

/// Bytes of a topic's segments.
fn size(logs: &Path, topic: &str) -> u64 {
    let files = std::fs::read_dir(logs.join(format!("{topic}-0"))).unwrap();
    let files = files.flatten().filter(|file| {
        let path = file.path();
        path.extension().is_some_and(|extension| extension == "log")
    });
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

/// The offset below which everything was compacted once, by the file that both brokers read.
fn cleaned_to(logs: &Path) -> i64 {
    let text = std::fs::read_to_string(logs.join("cleaner-offset-checkpoint"));
    let text = text.unwrap_or_default();
    let line = text.lines().find_map(|l| l.strip_prefix("last 0 "));
    line.map_or(0, |offset| offset.parse().unwrap())
}

#[test]
fn a_compacted_topic_shrinks_under_load_and_readers_get_the_last_values() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, LINES);
    let mut process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    create(&mut broker, TOPIC, &[("cleanup.policy", "compact")]);
    let without_key = {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(now_ms(), None, Some(b"lost"), std::iter::empty());
        builder.build().unwrap()
    };
    let refused = broker.append(TOPIC, without_key);
    assert_eq!(refused.error_code, ErrorCode::INVALID_RECORD);

    let mut values = Values::new();
    for round in 0..20 {
        write(&mut broker, TOPIC, &format!("round-{round}"), 100, &mut values);
        assert_eq!(read(&mut broker, TOPIC).0, values, "round {round}");
    }
    // 20,000 records of 100 bytes and more
    wait_until("the topic to shrink", || size(&config.log_dir(), TOPIC) < 150_000);
    let (found, count) = read(&mut broker, TOPIC);
    assert_eq!(found, values);
    assert!(count < 5000, "{count} of 20,000 records are left");

    // what was compacted is known at the next start, after a kill too
    wait_until("the cleaner's offset on the disk", || cleaned_to(&config.log_dir()) > 15_000);
    process.kill();
    let _process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders(TOPIC);
    assert_eq!(read(&mut broker, TOPIC).0, values);
}

/// Three topics with the same records. One is not dirty enough, but its records are too old to stay; another one's are
/// too young.
#[test]
fn records_wait_for_their_time() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, LINES);
    let _process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    let never = ("min.cleanable.dirty.ratio", "1.0");
    let all: [(&str, &[(&str, &str)]); 3] = [
        ("young", &[("min.compaction.lag.ms", "3600000")]),
        ("clean", &[never]),
        ("old", &[never, ("max.compaction.lag.ms", "100"), ("delete.retention.ms", "0")]),
    ];
    let mut values = Values::new();
    for (topic, settings) in all {
        let mut configs = vec![("cleanup.policy", "compact")];
        configs.extend(settings);
        create(&mut broker, topic, &configs);
        values.clear();
        write(&mut broker, topic, "all", 300, &mut values);
    }
    // tombstones go too, as soon as they were met once
    wait_until("the old records to be compacted", || {
        write(&mut broker, "old", "more", 20, &mut values);
        let (found, count) = read(&mut broker, "old");
        assert_eq!(found, values);
        count < 1000
    });
    for topic in ["young", "clean"] {
        assert_eq!(read(&mut broker, topic).1, 3000, "{topic}");
    }
}

/// After an upgrade the disk may be full of obsolete records.
#[test]
fn uncompacted_log_shrinks_after_cleaner_is_enabled() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let mut lines = vec!["log.cleaner.enable=false"];
    lines.extend(LINES);
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines);
    let mut process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    create(&mut broker, TOPIC, &[("cleanup.policy", "compact")]);
    let mut values = Values::new();
    write(&mut broker, TOPIC, "old", 1000, &mut values);
    assert_eq!(cleaners(&process), 0);
    assert_eq!(read(&mut broker, TOPIC), (values.clone(), 10_000));
    process.kill();

    allow_cleaner(dir.path());
    let process = config.start();
    assert_eq!(cleaners(&process), 2);
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders(TOPIC);
    // the newest segments of the start before are followed by another one
    write(&mut broker, TOPIC, "new", 50, &mut values);
    wait_until("the topic to shrink", || size(&config.log_dir(), TOPIC) < 150_000);
    assert_eq!(read(&mut broker, TOPIC).0, values);
}

fn allow_cleaner(dir: &Path) {
    let file = dir.join("ours/server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace("log.cleaner.enable=false", "log.cleaner.threads=2");
    std::fs::write(&file, text).unwrap();
}

fn cleaners(process: &Process) -> usize {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", process.pid())).unwrap();
    let names = tasks.filter_map(|t| std::fs::read_to_string(t.ok()?.path().join("comm")).ok());
    names.filter(|name| name.starts_with("log-cleaner-")).count()
}

/// A damaged log is named and left alone, and the others are compacted.
#[test]
fn a_log_that_cannot_be_compacted_is_set_aside() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let port = Port::reserve();
    let metrics = format!("metrics.http.port={}", port.number());
    let mut lines = vec!["log.cleaner.enable=false", metrics.as_str()];
    lines.extend(LINES);
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines);
    let mut process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    let mut values = Values::new();
    for topic in ["damaged", TOPIC] {
        create(&mut broker, topic, &[("cleanup.policy", "compact")]);
        values.clear();
        write(&mut broker, topic, "all", 500, &mut values);
    }
    process.stop();
    let path = config.log_dir().join("damaged-0/00000000000000000000.log");
    let file = std::fs::OpenOptions::new().write(true).open(path);
    file.unwrap().write_all_at(b"!", 500).unwrap();

    allow_cleaner(dir.path());
    let process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders(TOPIC);
    wait_until("the sound topic to shrink", || size(&config.log_dir(), TOPIC) < 100_000);
    assert_eq!(read(&mut broker, TOPIC).0, values);
    wait_until("the damaged one to be named", || {
        let log = process.log();
        log.contains("damaged-0 cannot be compacted, and keeps all its records")
    });
    wait_until("it to be counted", || {
        let asked = b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
        let text = String::from_utf8_lossy(&exchange(port.addr(), asked)).into_owned();
        let mut lines = text.lines();
        lines.any(|l| l.contains("_uncleanable_partitions_count{") && l.ends_with(" 1.0"))
    });
}

#[test]
fn apaches_brokers_and_ours_compact_what_the_other_has_left() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, LINES);
    let logs = ours.log_dir();
    let place = format!("log.dirs={}", logs.display());
    let mut lines = LINES.to_vec();
    lines.push(&place);
    // Without a delay, Apache's broker closes a compacted segment that it is still sending, and drops the connection.
    lines.retain(|line| !line.starts_with("log.segment.delete.delay.ms"));
    let mut values = Values::new();
    let mut end = 0;
    // writes, waits until that is compacted, and reads
    let mut use_it = |broker: &mut RawKafka, by: &str| {
        broker.await_leaders(TOPIC);
        assert_eq!(read(broker, TOPIC).0, values, "before {by}");
        write(broker, TOPIC, by, 300, &mut values);
        end += 3000;
        wait_until("the new records to be compacted", || cleaned_to(&logs) > end - 1500);
        let (found, count) = read(broker, TOPIC);
        assert_eq!(found, values, "after {by}");
        assert!(count < 2000, "{count} records are left by {by}");
    };
    for version in first_or_all(["3.9.2", "2.7.0"]).into_iter().rev() {
        let mut process = ours.start();
        let mut broker = RawKafka::connect(ours.addr()).unwrap();
        create(&mut broker, TOPIC, &[("cleanup.policy", "compact")]);
        use_it(&mut broker, &format!("ours before {version}"));
        process.stop();

        let list = segments(&logs);
        let args = ["--deep-iteration", "--print-data-log", "--files", &list];
        for peer in first_or_all(["kafka-3.9.2", "kafka-2.7.0"]) {
            let dump = java.tool(peer, "kafka.tools.DumpLogSegments", &args, "").success();
            for word in ["isvalid: false", "isValid: false", "Found invalid"] {
                assert!(!dump.contains(word), "{peer}: {dump}");
            }
        }
        let folder = dir.path().join(version);
        let mut theirs = JavaBroker::start(java, version, &folder, 0, &connect, &lines);
        let mut broker = RawKafka::connect(theirs.addr()).unwrap();
        use_it(&mut broker, version);
        theirs.process.stop();
    }
    let _process = ours.start();
    let mut broker = RawKafka::connect(ours.addr()).unwrap();
    use_it(&mut broker, "ours at last");
}

/// The paths of the topic's data files, with commas between them.
fn segments(logs: &Path) -> String {
    let files = std::fs::read_dir(logs.join(format!("{TOPIC}-0"))).unwrap();
    let paths = files.flatten().map(|file| file.path().display().to_string());
    let mut paths: Vec<String> = paths.filter(|path| path.ends_with(".log")).collect();
    paths.sort();
    paths.join(",")
}
