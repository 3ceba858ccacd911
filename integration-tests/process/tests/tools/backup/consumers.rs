//! The records that each group reads next after each kind of restore, and the cures that the plan names.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, Client, RawKafka, fetch};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::{Process, binary, run, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::ZkConfig;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::{BatchOptions, Batches, ControlType};

use super::topics::{Cluster, TIMEOUT};
use super::{assert_lines, text};

const LINES: [&str; 7] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=1",
    "log.message.timestamp.type=LogAppendTime",
    "log.roll.ms=200",
    "log.cleaner.backoff.ms=200",
    "log.cleaner.min.cleanable.ratio=0.01",
    "log.index.size.max.bytes=4096",
];
const TOPICS: [&str; 2] = ["plain", "keyed"];
const GROUPS: [&str; 2] = ["hourly", "weekly"];

/// The records that a consumer with `read_committed` gets from a replica.
#[derive(Debug, Default)]
struct Read {
    /// Equal values have one key, and only the last of them counts. So compaction does not change this list.
    values: Vec<String>,
    first_offset: Option<i64>,
    end_offset: i64,
    open: Vec<String>,
}

/// Returns `None` for an offset that is out of range, where a consumer with `auto.offset.reset=none` fails.
fn read(cluster: &mut Cluster, broker: i32, topic: &str, offset: i64) -> Option<Read> {
    let mut read = Read { end_offset: offset, ..Read::default() };
    let mut scratch = Vec::new();
    loop {
        let mut request = fetch(topic, read.end_offset);
        request.max_wait_ms = 0;
        let answer = cluster.client.call(broker, 11, &request, TIMEOUT).ok()?;
        let data =
            Some(&answer.responses[0].partitions[0]).filter(|data| data.error_code.is_none())?;
        let Some(bytes) = data.records.bytes().filter(|bytes| !bytes.is_empty()) else {
            return Some(read);
        };

        for batch in Batches::new(bytes).map(Result::unwrap) {
            read.first_offset.get_or_insert(batch.header.offset);
            read.end_offset = batch.header.next_offset();
            for record in batch.records(&mut scratch, 1 << 24).unwrap().map(Result::unwrap) {
                let value = String::from_utf8_lossy(record.value.unwrap()).into_owned();
                if record.offset < offset {
                    continue;
                }

                if batch.header.is_control() {
                    let is_commit =
                        ControlType::from_record(&record).unwrap() == ControlType::Commit;
                    read.values.extend(read.open.drain(..).filter(|_| is_commit));
                } else if batch.header.is_transactional() {
                    read.open.push(value);
                } else {
                    read.values.retain(|earlier| *earlier != value);
                    read.values.push(value);
                }
            }
        }
    }
}

/// Reads from broker 2, once it has no open transaction and `is_ready` holds.
fn await_read(
    cluster: &mut Cluster,
    topic: &str,
    offset: i64,
    is_ready: impl Fn(&Read) -> bool,
) -> Read {
    let mut found = None;
    wait_until(&format!("{topic} from offset {offset} on"), || {
        found =
            read(cluster, 2, topic, offset).filter(|read| read.open.is_empty() && is_ready(read));
        found.is_some()
    });
    found.unwrap()
}

/// Commits an offset. With a time of -1, the broker takes its own.
fn commit(
    cluster: &mut Cluster,
    group: &str,
    topic: &str,
    committed_offset: i64,
    commit_timestamp: i64,
) {
    let partition =
        OffsetCommitRequestPartition { committed_offset, commit_timestamp, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request =
        OffsetCommitRequest { group_id: group.into(), topics: vec![topic], ..Default::default() };
    let coordinator = |client: &mut Client| client.coordinator(group).ok();
    cluster.call((1, &request), coordinator, |answer| answer.topics[0].partitions[0].error_code);
}

fn await_offset(cluster: &Cluster, group: &str, topic: &str) -> i64 {
    let mut offset = None;
    wait_until(&format!("the offset of {group} in {topic}"), || {
        offset = cluster.committed(group, topic);
        offset.is_some()
    });
    offset.unwrap()
}

/// Writes the value `filler` until compaction has removed the first two offsets, which must have that value too.
fn compact_start(cluster: &mut Cluster, topic: &str) {
    wait_until("compaction", || {
        cluster.append(topic, &["filler"], BatchOptions::default());
        read(cluster, 2, topic, 0).is_some_and(|read| read.first_offset > Some(1))
    });
}

fn restore_logs(cluster: &Cluster, backup: &Path, log_dir: &Path) -> String {
    let _ = fs::remove_dir_all(log_dir);
    let args = ["--from", text(backup), "--restore-logs", text(log_dir), "--execute"];
    cluster.tool("kafka-backup", &args).success()
}

/// Mixes writes, transactions, commits, deletions and runs. The group `weekly` stays at the start of `keyed`.
fn live(cluster: &mut Cluster, rng: &mut Rng, backup: &Path) {
    for topic in TOPICS {
        cluster.append(topic, &["filler", "filler"], BatchOptions::default());
        GROUPS.iter().for_each(|group| commit(cluster, group, topic, 0, -1));
    }

    let mut start = 0;
    for step in 0..30 {
        let topic = *rng.pick(&TOPICS);
        let end = await_read(cluster, topic, if topic == "plain" { start } else { 0 }, |_| true)
            .end_offset;
        match rng.below(7) {
            0 | 1 => {
                let value = if topic == "keyed" { rng.below(3) } else { step };
                cluster.append(topic, &[&value.to_string()], BatchOptions::default());
            }
            2 | 3 => _ = cluster.transact(topic, &format!("t{step}"), Some(rng.chance(60))),
            4 => commit(cluster, "hourly", topic, end, -1),
            5 => _ = cluster.back_up(backup),
            _ => {
                cluster.back_up(backup);
                start = await_offset(cluster, "hourly", "plain");
                commit(cluster, "weekly", "plain", start, -1);
                let file = backup.with_file_name("delete.json");
                let partition = format!(r#"{{"topic":"plain","partition":0,"offset":{start}}}"#);
                fs::write(&file, format!(r#"{{"version":1,"partitions":[{partition}]}}"#)).unwrap();
                cluster
                    .tool("kafka-delete-records", &["--offset-json-file", text(&file)])
                    .success();
            }
        }
    }
    compact_start(cluster, "keyed");
}

/// The values that each group reads next, by group and topic.
type Unread = BTreeMap<(&'static str, &'static str), Vec<String>>;

fn await_on_replicas(cluster: &mut Cluster, brokers: &[i32], suffix: &str, expected: &Unread) {
    for ((group, topic), values) in expected {
        let topic = format!("{topic}{suffix}");
        let offset = await_offset(cluster, group, &topic);
        for broker in brokers {
            wait_until(&format!("{values:?} for {group} in {topic} on broker {broker}"), || {
                let found = read(cluster, *broker, &topic, offset);
                found.is_some_and(|found| found.values == *values && found.open.is_empty())
            });
        }
    }
}

#[test]
fn each_group_continues_after_each_kind_of_restore() {
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut rng = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let replicated =
        ["offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3"];
    let lines = [&LINES[..], &replicated].concat();
    let configs = [1, 2, 3].map(|id| {
        BrokerConfig::new(&dir.join(format!("{id}")), id, &zookeeper.connect_string(), &lines)
    });
    let mut brokers: Vec<Process> = configs.iter().map(BrokerConfig::start).collect();
    let mut cluster = Cluster::new((1..).zip(configs.iter().map(BrokerConfig::addr)).collect());
    cluster.create("plain", &[2], &[]);
    cluster.create("keyed", &[2], &[("cleanup.policy", "compact")]);
    live(&mut cluster, &mut rng, &backup);

    // The copy of `__consumer_offsets` lacks the last commit, as after a compaction during the run.
    cluster.back_up(&backup);
    let end = await_read(&mut cluster, "keyed", 0, |_| true).end_offset;
    commit(&mut cluster, "hourly", "keyed", end - 1, -1);
    let mut saved = Unread::new();
    for (group, topic) in GROUPS.into_iter().flat_map(|group| TOPICS.map(|topic| (group, topic))) {
        let offset = await_offset(&cluster, group, topic);
        saved.insert((group, topic), await_read(&mut cluster, topic, offset, |_| true).values);
    }
    let producers = TOPICS.map(|topic| (topic, cluster.transact(topic, "late", None)));
    cluster.tool("kafka-backup", &["--to", text(&backup), "--topic", "plain,keyed"]).success();
    for (topic, producer) in producers {
        cluster.end_transaction(topic, producer, true);
    }

    // One broker gets the commits of its leaders in the place of the added aborts.
    brokers[2].stop();
    assert_lines(&restore_logs(&cluster, &backup, &configs[2].log_dir()), &["must not rejoin"]);
    brokers[2] = configs[2].start();
    let mut current = saved.clone();
    current.values_mut().for_each(|values| values.push("late".to_owned()));
    await_on_replicas(&mut cluster, &[1, 2, 3], "", &current);

    for topic in TOPICS {
        let name = format!("{topic}2");
        let restore = ["--from", text(&backup), "--restore", topic, "--as", &name];
        let restore =
            |more: &[&str]| cluster.tool("kafka-backup", &[&restore, more].concat()).success();
        assert_lines(&restore(&["--execute"]), &["--new-offset"]);
        let position = format!("0:{}", await_offset(&cluster, "hourly", topic));
        let translated = restore(&["--new-offset", &position]);
        assert_eq!(translated.trim().parse(), Ok(await_offset(&cluster, "hourly", &name)));
    }
    await_on_replicas(&mut cluster, &[1, 2, 3], "2", &saved);

    for (broker, config) in brokers.iter_mut().zip(&configs) {
        broker.stop();
        restore_logs(&cluster, &backup, &config.log_dir());
    }
    brokers = configs.iter().map(BrokerConfig::start).collect();
    await_on_replicas(&mut cluster, &[1, 2, 3], "", &saved);

    wait_until("all replicas to be in sync", || {
        let lagging =
            cluster.tool("kafka-topics", &["--describe", "--under-replicated-partitions"]);
        let lagging = lagging.success();
        // The backup has no logs of the copies.
        lagging.lines().all(|line| line.contains("plain2") || line.contains("keyed2"))
    });
    let (lost, left) = *rng.pick(&[(0, [2, 3]), (1, [1, 3]), (2, [1, 2])]);
    brokers[lost].stop();
    let mut cluster = Cluster::new(left.map(|id| (id, configs[id as usize - 1].addr())).into());
    await_on_replicas(&mut cluster, &left, "", &saved);
}

/// Starts a single broker with the compacted topic `keyed`, whose first offsets are gone.
fn start_alone(dir: &Path, connect: &str) -> (BrokerConfig, Process, Cluster) {
    let lines = [&LINES[..], &["offsets.topic.replication.factor=1", "log.cleanup.policy=compact"]];
    let config = BrokerConfig::new(&dir.join("broker"), 2, connect, &lines.concat());
    let broker = config.start();
    let mut cluster = Cluster::new([(2, config.addr())].into());
    RawKafka::connect(config.addr()).unwrap().await_leaders("keyed");
    compact_start(&mut cluster, "keyed");
    (config, broker, cluster)
}

/// Cuts bytes from the end of a topic's only segment in the backup.
fn tear(backup: &Path, topic: &str, bytes: usize) {
    let path = backup.join(format!("logs/{topic}-0/{:020}.log", 0));
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len().saturating_sub(bytes)]).unwrap();
}

/// Restores a log that has lost its last batch, and one that has lost all. `start` gets the parent of the log directory.
fn assert_torn_logs_keep_their_offsets<B>(
    logs_name: &str,
    start: impl Fn(&Path, &str) -> (SocketAddr, B),
) {
    let dir = tempfile::tempdir().unwrap();
    let [backup, new] = ["backup", "new"].map(|name| dir.path().join(name));
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("old"), 2, &zookeeper.connect_string(), &LINES);
    let mut broker = config.start();
    let mut cluster = Cluster::new([(2, config.addr())].into());
    for topic in ["last", "all"] {
        RawKafka::connect(config.addr()).unwrap().await_leaders(topic);
        cluster.append(topic, &["a"], BatchOptions::default());
        cluster.append(topic, &["b", "c"], BatchOptions::default());
    }
    cluster.back_up(&backup);
    broker.stop();

    tear(&backup, "last", 1);
    tear(&backup, "all", usize::MAX);
    let log_dir = new.join(logs_name);
    let args = ["--from", text(&backup), "--restore-logs", text(&log_dir), "--execute"];
    assert_lines(&cluster.tool("kafka-backup", &args).stdout, &["Restored "]);

    let (addr, _broker) = start(&new, &zookeeper.connect_string());
    let mut cluster = Cluster::new([(2, addr)].into());
    for (topic, values) in [("last", &["a", "new"][..]), ("all", &["new"])] {
        await_read(&mut cluster, topic, 0, |read| read.end_offset == 3);
        cluster.append(topic, &["new"], BatchOptions::default());
        await_read(&mut cluster, topic, 0, |read| read.values == values);
        await_read(&mut cluster, topic, 3, |read| read.values == ["new"]);
    }
}

#[test]
fn torn_logs_keep_their_start_and_their_end() {
    assert_torn_logs_keep_their_offsets("logs", |dir, connect| {
        let config = BrokerConfig::new(dir, 2, connect, &LINES);
        (config.addr(), (config.start(), config))
    });
}

#[test]
fn torn_logs_keep_their_start_and_their_end_on_apaches_broker() {
    let java = java_or_skip!();
    assert_torn_logs_keep_their_offsets("kafka-logs", |dir, connect| {
        let apache = JavaBroker::start(java, "3.9.2", dir, 2, connect, &LINES);
        (apache.addr(), apache)
    });
}

#[test]
fn cures_in_the_plan_give_groups_their_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let [whole, chosen] = ["whole", "chosen"].map(|name| dir.path().join(name));
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let (config, mut broker, mut cluster) = start_alone(dir.path(), &connect);
    commit(&mut cluster, "it's", "keyed", 1, 1_700_000_000_000);
    cluster.back_up(&whole);
    cluster.tool("kafka-backup", &["--to", text(&chosen), "--topic", "keyed"]).success();

    broker.stop();
    let plan = restore_logs(&cluster, &chosen, &config.log_dir());
    broker = config.start();
    let tool = format!("{} kafka-consumer-groups", binary("kafka-tools").display());
    let cure = plan.split_once("run: ").unwrap().1.replace("kafka-consumer-groups.sh", &tool);
    let mut shell = Command::new("sh");
    shell.args(["-c", &cure.replace("HOST:9092", &config.bootstrap())]);
    await_read(&mut cluster, "keyed", 1, |read| read.values == ["filler"]);
    run(shell, b"").success();
    assert_eq!(await_offset(&cluster, "it's", "keyed"), 1);

    broker.stop();
    let plan = restore_logs(&cluster, &whole, &config.log_dir());
    assert_lines(&plan, &["The group(s) \"it's\" may lose"]);
    let lines = [plan.split_whitespace().last().unwrap(), "offsets.retention.check.interval.ms=50"];
    let config = BrokerConfig::new(&dir.path().join("broker"), 2, &connect, &lines);
    let _broker = config.start();
    let mut cluster = Cluster::new([(2, config.addr())].into());
    await_offset(&cluster, "it's", "keyed");
    commit(&mut cluster, "older", "keyed", 1, 1);
    wait_until("a check for expired offsets", || cluster.committed("older", "keyed").is_none());
    assert_eq!(cluster.committed("it's", "keyed"), Some(1));
}

#[test]
fn apaches_broker_has_the_restored_start_and_the_added_commit() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let (_config, mut broker, mut cluster) = start_alone(dir, &connect);
    commit(&mut cluster, "weekly", "keyed", 0, -1);
    cluster.back_up(&backup);
    commit(&mut cluster, "weekly", "keyed", 1, -1);
    cluster.tool("kafka-backup", &["--to", text(&backup), "--topic", "keyed"]).success();
    broker.stop();

    restore_logs(&cluster, &backup, &dir.join("apache/kafka-logs"));
    let apache = JavaBroker::start(java, "3.9.2", &dir.join("apache"), 2, &connect, &LINES);
    let mut cluster = Cluster::new([(2, apache.addr())].into());
    assert_eq!(await_offset(&cluster, "weekly", "keyed"), 1);
    await_read(&mut cluster, "keyed", 0, |read| read.values == ["filler"]);
}
