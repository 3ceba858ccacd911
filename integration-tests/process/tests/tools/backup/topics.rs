//! `kafka-backup.sh` on three brokers under load: a deleted topic, and brokers that start from the backup.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::broker::{BrokerConfig, Client, Load, RawKafka, create_on, fetch, produce};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker};
use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::{ErrorCode, Request};
use proto::records::{BatchBuilder, BatchOptions, Batches, Compression, Header};
use serde_json::Value;

use super::{assert_lines, assert_private, assert_refused, copy, text, zk_backup};

pub(super) const TIMEOUT: Duration = Duration::from_mins(1);
const LINES: [&str; 8] = [
    "zookeeper.session.timeout.ms=6000",
    "auto.create.topics.enable=false",
    "offsets.topic.replication.factor=3",
    "offsets.topic.num.partitions=2",
    "transaction.state.log.replication.factor=3",
    "transaction.state.log.num.partitions=1",
    // The records are from 1970.
    "log.retention.ms=-1",
    "log.cleaner.enable=false",
];

/// A record with its offset: timestamp, key, value and headers as text.
type Found = (i64, String);

pub(super) struct Cluster {
    addrs: BTreeMap<i32, SocketAddr>,
    pub(super) client: Client,
}

impl Cluster {
    pub(super) fn new(addrs: BTreeMap<i32, SocketAddr>) -> Self {
        let client = Client::new(&addrs);
        Self { addrs, client }
    }

    pub(super) fn tool(&self, name: &str, args: &[&str]) -> Finished {
        let mut command = Command::new(binary("kafka-tools"));
        let server = self.addrs.range(2..).next().unwrap().1.to_string();
        command.args([name, "--bootstrap-server", &server]).args(args);
        run(command, b"")
    }

    pub(super) fn back_up(&self, dir: &Path) -> String {
        self.tool("kafka-backup", &["--to", text(dir)]).success()
    }

    /// Sends a request to the broker that `find` names, until it is accepted.
    pub(super) fn call<R: Request>(
        &mut self,
        (version, request): (i16, &R),
        find: impl Fn(&mut Client) -> Option<i32>,
        error: impl Fn(&R::Response) -> ErrorCode,
    ) -> R::Response {
        let mut answer = None;
        wait_until(&format!("{:?} to be accepted", R::KEY), || {
            let broker = find(&mut self.client);
            answer = broker.and_then(|id| self.client.call(id, version, request, TIMEOUT).ok());
            answer.as_ref().is_some_and(|one| error(one).is_none())
        });
        answer.unwrap()
    }

    pub(super) fn create(&mut self, topic: &str, leaders: &[i32], configs: &[(&str, &str)]) {
        let replicas = leaders.iter().map(|id| vec![*id, id % 3 + 1, (id + 1) % 3 + 1]);
        let mut request = create_on(topic, replicas);
        let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
            ..Default::default()
        };
        request.topics[0].configs = configs.iter().map(config).collect();
        let controller = |client: &mut Client| {
            let request = harness::broker::metadata("none", false);
            Some(client.ask(7, &request).ok()?.controller_id)
        };
        self.call((4, &request), controller, |made| made.topics[0].error_code);
        for partition in 0..leaders.len() {
            self.read(topic, partition as i32);
        }
    }

    /// Appends one batch to partition 0.
    pub(super) fn append(&mut self, topic: &str, values: &[&str], options: BatchOptions) {
        let mut builder = BatchBuilder::new(options);
        for (index, value) in values.iter().enumerate() {
            let header = Header { key: b"header", value: (index == 0).then_some(value.as_bytes()) };
            let key = format!("key of {value}");
            let value = Some(value.as_bytes()).filter(|value| !value.is_empty());
            let timestamp = 1000 + key.len() as i64 - index as i64;
            builder.append(timestamp, Some(key.as_bytes()), value, [header].into_iter());
        }
        let mut request = produce(topic, -1, builder.build().unwrap());
        request.transactional_id = options.transactional.then(|| topic.into());
        let leader = |client: &mut Client| client.leader(topic, 0).ok();
        self.call((8, &request), leader, |answer| {
            answer.responses[0].partition_responses[0].error_code
        });
    }

    /// Writes one record in a transaction, and commits it, aborts it or leaves it open. Returns its producer.
    pub(super) fn transact(
        &mut self,
        topic: &str,
        value: &str,
        commits: Option<bool>,
    ) -> (i64, i16) {
        let coordinator = |client: &mut Client| find_coordinator(client, topic);
        let init = InitProducerIdRequest {
            transactional_id: Some(topic.into()),
            transaction_timeout_ms: 900_000,
            ..Default::default()
        };
        let init = self.call((1, &init), coordinator, |answer| answer.error_code);
        let (producer_id, producer_epoch) = (init.producer_id, init.producer_epoch);
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: topic.into(),
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic.into(),
                partitions: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        };
        self.call((1, &add), coordinator, |answer| {
            let topic = &answer.results_by_topic_v3_and_below[0];
            ErrorCode(topic.results_by_partition[0].partition_error_code)
        });
        let options = BatchOptions {
            producer_id,
            producer_epoch,
            base_sequence: 0,
            transactional: true,
            ..Default::default()
        };
        self.append(topic, &[value], options);
        if let Some(committed) = commits {
            self.end_transaction(topic, (producer_id, producer_epoch), committed);
        }
        (producer_id, producer_epoch)
    }

    pub(super) fn end_transaction(&mut self, topic: &str, producer: (i64, i16), committed: bool) {
        let end = EndTxnRequest {
            transactional_id: topic.into(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            committed,
            ..Default::default()
        };
        self.call((1, &end), |client| find_coordinator(client, topic), |answer| answer.error_code);
    }

    /// Reads all records of a partition, also those of aborted and open transactions.
    fn read(&mut self, topic: &str, partition: i32) -> Vec<Found> {
        let (mut found, mut next, mut scratch) = (Vec::new(), 0, Vec::new());
        loop {
            let mut request = fetch(topic, next);
            request.topics[0].partitions[0].partition = partition;
            let leader = |client: &mut Client| client.leader(topic, partition).ok();
            let answer = self.call((11, &request), leader, |answer| {
                answer.responses[0].partitions[0].error_code
            });
            let records = &answer.responses[0].partitions[0].records;
            let Some(bytes) = records.bytes().filter(|bytes| !bytes.is_empty()) else {
                return found;
            };
            for batch in Batches::new(bytes).map(Result::unwrap) {
                next = batch.header.next_offset();
                let records = batch.records(&mut scratch, 1 << 24).unwrap();
                for record in records.filter(|_| !batch.header.is_control()) {
                    let record = record.unwrap();
                    let shown = [record.key, record.value].map(|f| f.map(String::from_utf8_lossy));
                    let headers: Vec<Header<'_>> = record.headers.iter().collect();
                    let time = record.timestamp;
                    found.push((record.offset, format!("{time} {shown:?} {headers:?}")));
                }
            }
        }
    }

    /// Returns the group's committed offset in partition 0.
    pub(super) fn committed(&self, group: &str, topic: &str) -> Option<i64> {
        let described = self.tool("kafka-consumer-groups", &["--describe", "--group", group]);
        described.stdout.lines().find_map(|line| {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [_, name, "0", offset, ..] if name == topic => offset.parse().ok(),
                _ => None,
            }
        })
    }

    /// Writes the offsets 0 to 9: three records, an aborted and a committed transaction, two records, an open one.
    fn fill(&mut self, topic: &str) {
        let gzip = BatchOptions { compression: Compression::Gzip, ..Default::default() };
        self.append(topic, &["a", "", "größe"], gzip);
        self.transact(topic, "aborted", Some(false));
        self.transact(topic, "committed", Some(true));
        wait_until("the marker of the commit", || {
            let ends = self.tool("kafka-get-offsets", &["--topic", topic]).stdout;
            ends.contains(&format!("{topic}:0:7"))
        });
        let large = "x".repeat(500);
        self.append(topic, &[&large], BatchOptions::default());
        self.append(topic, &[&large], BatchOptions::default());
        self.transact(topic, "open", None);
        let partition = format!("{topic}:0");
        let reset = ["--reset-offsets", "--to-offset", "7", "--execute"];
        let args = [&["--group", "billing", "--topic", &partition], &reset[..]].concat();
        wait_until("the group's offset", || {
            self.tool("kafka-consumer-groups", &args);
            self.committed("billing", topic) == Some(7)
        });
    }
}

pub(super) fn find_coordinator(client: &mut Client, id: &str) -> Option<i32> {
    let request = FindCoordinatorRequest { key: id.into(), key_type: 1, ..Default::default() };
    Some(client.ask(2, &request).ok()?.node_id)
}

pub(super) fn manifest(backup: &Path) -> Value {
    serde_json::from_slice(&fs::read(backup.join("manifest.json")).unwrap()).unwrap()
}

fn check_no_group_is_ahead(backup: &Path) {
    for topic in manifest(backup)["topics"].as_array().unwrap() {
        // The committer of the load invents its offsets.
        for (partition, offset) in topic["groups"]["readers"].as_object().into_iter().flatten() {
            let partition = &topic["partitions"][partition.parse::<usize>().unwrap()];
            assert!(offset.as_i64() <= partition["end_offset"].as_i64());
        }
    }
}

/// Returns the records of [`Cluster::fill`] that a restore produces, with their new offsets.
fn restored(original: &[Found]) -> Vec<Found> {
    let kept = original.iter().filter(|(offset, _)| ![3, 9].contains(offset));
    (0..).zip(kept.map(|(_, record)| record.clone())).collect()
}

#[test]
fn deleted_topic_and_lost_cluster_are_restored() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    let zk = ZkConfig::new(&dir.join("zk"));
    let zk_server = zk.start_ours();
    let config =
        |id| BrokerConfig::new(&dir.join(format!("{id}")), id, &zk.connect_string(), &LINES);
    let configs = [1, 2, 3].map(config);
    let mut brokers: Vec<Process> = configs.iter().map(BrokerConfig::start).collect();
    let mut cluster = Cluster::new((1..).zip(configs.iter().map(BrokerConfig::addr)).collect());
    cluster.create("load", &[1, 2, 3], &[]);
    let keys = [("max.message.bytes", "2000"), ("message.timestamp.type", "LogAppendTime")];
    cluster.create("test", &[3, 1], &keys);
    cluster.create("kept", &[1], &[]);
    let load = Load::start(&cluster.addrs, "load", 3);
    cluster.back_up(&backup);
    cluster.fill("test");
    cluster.fill("kept");
    let original = cluster.read("test", 0);
    cluster.back_up(&backup);
    check_no_group_is_ahead(&backup);

    // An interrupted run leaves bytes that the manifest does not count.
    for partition in ["load-0", "test-0"] {
        let folder = backup.join("logs").join(partition);
        let segment = folder.join("00000000000000000000.log");
        let mut segment = fs::OpenOptions::new().append(true).open(segment).unwrap();
        segment.write_all(b"half of a batch").unwrap();
    }
    cluster.tool("kafka-topics", &["--delete", "--topic", "test"]).success();
    wait_until("the backup to miss the topic", || {
        cluster.tool("kafka-backup", &["--to", text(&backup)]);
        let listed = cluster.tool("kafka-backup", &["--from", text(&backup), "--list"]);
        listed.success().contains("deleted since")
    });
    let restore = |cluster: &Cluster, args: &str| {
        let from = ["--from", text(&backup), "--restore"].into_iter();
        let args: Vec<&str> = from.chain(args.split(' ')).collect();
        cluster.tool("kafka-backup", &args)
    };
    let mut plan = String::new();
    wait_until("the end of the deletion", || {
        plan = restore(&cluster, "test --config retention.ms=1").stdout;
        !plan.is_empty()
    });
    let steps = [
        "create test with 2 partition(s) and 3 replica(s)",
        "produce 6 record(s) to test-0",
        "leave out 2 record(s)",
        "beyond retention.ms=1",
        "Add --execute",
    ];
    assert_lines(&plan, &steps);
    restore(&cluster, "test --execute").success();
    // The former client remembers the leaders of the deleted topic.
    cluster = Cluster::new(cluster.addrs);
    assert_eq!(cluster.read("test", 0), restored(&original));
    assert_eq!(cluster.committed("billing", "test"), Some(4));
    wait_until("the topic's own configs", || {
        let described = cluster.tool("kafka-topics", &["--describe", "--topic", "test"]);
        let mut lines = keys.iter().map(|(key, value)| format!("{key}={value}"));
        lines.all(|line| described.stdout.contains(&line))
    });
    assert_refused(restore(&cluster, "test --execute"), "name one with --as");

    cluster.append("test", &["newer"], BatchOptions::default());
    assert_lines(&cluster.back_up(&backup), &["test was deleted and created again"]);
    assert_refused(restore(&cluster, "test --as test2"), "--generation");
    restore(&cluster, "test --as test2 --generation 1 --execute").success();
    assert_eq!(cluster.read("test2", 0), restored(&original));
    assert_refused(restore(&cluster, "tset"), "has no topic tset");
    let foreign = cluster.tool("kafka-backup", &["--to", text(&configs[0].log_dir())]);
    assert_refused(foreign, "has files, but no manifest.json");

    load.finish();
    cluster.create("trimmed", &[1], &[]);
    cluster.append("trimmed", &["a", "b", "c"], BatchOptions::default());
    cluster.back_up(&backup);
    let json = dir.join("delete.json");
    let partitions = r#"{"version":1,"partitions":[{"topic":"trimmed","partition":0,"offset":2}]}"#;
    fs::write(&json, partitions).unwrap();
    cluster.tool("kafka-delete-records", &["--offset-json-file", text(&json)]).success();
    wait_until("a backup without new records", || {
        cluster.back_up(&backup).contains("Added 0 bytes")
    });
    check_no_group_is_ahead(&backup);
    assert_private(&backup);
    let zk_folder = dir.join("zk-backup");
    zk_backup(&zk.data_dir(), &["--to", text(&zk_folder)]).success();
    let partitions = [("load", 0), ("load", 1), ("load", 2), ("test", 0), ("kept", 0)];
    let wanted = partitions.map(|(topic, index)| (topic, index, cluster.read(topic, index)));

    let damaged = backup.join("replaced/test.1/test-0/00000000000000000000.log");
    let flip_bit = || {
        let mut bytes = fs::read(&damaged).unwrap();
        bytes[70] ^= 1;
        fs::write(&damaged, bytes).unwrap();
    };
    flip_bit();
    let refused = restore(&cluster, "test --as test3 --generation 1");
    assert_refused(refused, "is damaged");
    flip_bit();

    // A partition without a leader fails alone.
    let alone = ["--create", "--topic", "alone", "--replica-assignment", "3"];
    cluster.tool("kafka-topics", &alone).success();
    cluster.read("alone", 0);
    brokers[2].stop();
    let partial = dir.join("partial");
    let args = ["--to", text(&partial), "--topic", "alone,kept", "--timeout", "2000"];
    assert_refused(cluster.tool("kafka-backup", &args), "alone-0: ");
    let topics = &manifest(&partial)["topics"];
    assert_eq!(topics[0]["partitions"][0]["has_failed"], true);
    assert_eq!(topics[1]["partitions"][0]["end_offset"], 10);
    drop((brokers, zk_server));

    start_from_backup(&dir.join("ours"), None, [&zk_folder, &backup], &wanted);
    let java = Some(java_or_skip!());
    start_from_backup(&dir.join("apache"), java, [&zk_folder, &backup], &wanted);
}

/// Restores the backups, and starts new servers on them. With `java`, broker 1 is Apache's.
fn start_from_backup(
    dir: &Path,
    java: Option<Java>,
    [zk_folder, backup]: [&Path; 2],
    wanted: &[(&str, i32, Vec<Found>)],
) {
    let zk = ZkConfig::new(&dir.join("zk"));
    let cfg = zk.write();
    let args = ["--zoo-cfg", text(&cfg), "--restore-data-dir", "--execute"];
    let printed = zk_backup(zk_folder, &args).success();
    super::assert_lines(&printed, &["The last transaction is of 2"]);
    let _zk_server = zk.start_ours();
    let mut client = ZkClient::connect(zk.addr(), 40_000).unwrap();
    wait_until("the sessions of the lost brokers to expire", || {
        let mut ids = (1..=3).map(|id| format!("/brokers/ids/{id}"));
        ids.all(|path| client.synced(&path).unwrap().is_none())
    });
    let connect = zk.connect_string();
    let restore_logs = |id: i32, log_dir: &Path| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(["kafka-backup", "--from", text(backup), "--execute"]);
        command.args(["--restore-logs", text(log_dir), "--broker-id", &id.to_string()]);
        let printed = run(command, b"").success();
        super::assert_lines(&printed, &["The topics were backed up at 2"]);
    };
    let (mut addrs, mut ours, mut apache) = (BTreeMap::new(), Vec::new(), Vec::new());
    for id in 1..=3 {
        let dir = dir.join(format!("{id}"));
        if let Some(java) = java.filter(|_| id == 1) {
            restore_logs(id, &dir.join("kafka-logs"));
            let broker = JavaBroker::start(java, "3.9.2", &dir, id, &connect, &LINES);
            addrs.insert(id, broker.addr());
            apache.push(broker);
        } else {
            let config = BrokerConfig::new(&dir, id, &connect, &LINES);
            restore_logs(id, &config.log_dir());
            addrs.insert(id, config.addr());
            ours.push((config.start(), config));
        }
    }
    let mut cluster = Cluster::new(addrs);
    for (topic, partition, records) in wanted {
        wait_until(&format!("all records of {topic}-{partition}"), || {
            cluster.read(topic, *partition).len() >= records.len()
        });
        assert_eq!(cluster.read(topic, *partition), *records);
    }
    if java.is_some() {
        // Apache's broker has started alone, so it serves its own copy.
        assert_eq!(cluster.client.leader("kept", 0).unwrap(), 1);
    }
    wait_until("the start of the log after its deleted records", || {
        let starts = cluster.tool("kafka-get-offsets", &["--topic", "trimmed", "--time", "-2"]);
        starts.stdout.contains("trimmed:0:2")
    });
    wait_until("the group's offset", || cluster.committed("billing", "kept") == Some(7));
    // The transaction that was open holds no consumer back, and stays invisible.
    cluster.append("kept", &["after"], BatchOptions::default());
    let args =
        "--topic kept --partition 0 --offset 3 --max-messages 4 --isolation-level read_committed";
    let args: Vec<&str> = args.split(' ').collect();
    let consumed = cluster.tool("kafka-console-consumer", &args).success();
    let lengths: Vec<usize> = consumed.lines().map(str::len).collect();
    assert_eq!(lengths, ["committed".len(), 500, 500, "after".len()]);

    // The backup continues with the new brokers, and restores into them.
    let continued = dir.join("backup");
    copy(backup, &continued);
    let output = cluster.back_up(&continued);
    assert!(!output.contains("generation"), "{output}");
    let args = ["--from", text(&continued), "--restore", "kept", "--as", "copy", "--execute"];
    cluster.tool("kafka-backup", &args).success();
    assert_eq!(cluster.read("copy", 0), restored(&cluster.read("kept", 0)));
}

#[test]
fn compaction_between_two_runs_changes_no_transaction_and_no_generation() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let lines = [
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
        "log.message.timestamp.type=LogAppendTime",
        "log.roll.ms=50",
        "log.cleaner.backoff.ms=50",
        "log.cleaner.delete.retention.ms=50",
        "log.cleaner.min.cleanable.ratio=0.01",
    ];
    let config = BrokerConfig::new(&dir.join("broker"), 2, &zookeeper.connect_string(), &lines);
    let mut broker = config.start();
    let mut cluster = Cluster::new([(2, config.addr())].into());
    let mut raw = RawKafka::connect(config.addr()).unwrap();
    let tool = |cluster: &Cluster, name: &str, line: &str| {
        cluster.tool(name, &line.split(' ').collect::<Vec<_>>()).success()
    };
    let set_policy = |cluster: &Cluster, topic: &str, policy: &str| {
        let line = format!("--alter --topic {topic} --add-config cleanup.policy={policy}");
        tool(cluster, "kafka-configs", &line);
    };
    let first_value = |cluster: &Cluster, topic: &str| {
        let line = "--partition 0 --offset 0 --max-messages 1 --isolation-level read_committed";
        tool(cluster, "kafka-console-consumer", &format!("--topic {topic} {line}"))
    };
    let from = format!("--from {} --execute", text(&backup));
    // Offset 0 has the open transaction, 1 a record that later ones replace, and 2 the marker.
    let cases = [("aborted", false, 2, "second\n"), ("committed", true, 1, "first\n")];
    for (topic, commits, removed_offset, value) in cases {
        raw.await_leaders(topic);
        let producer = cluster.transact(topic, "first", None);
        cluster.back_up(&backup);
        cluster.append(topic, &["filler"], BatchOptions::default());
        cluster.end_transaction(topic, producer, commits);
        cluster.transact(topic, "second", Some(true));
        set_policy(&cluster, topic, "compact");
        wait_until("compaction", || {
            cluster.append(topic, &["filler"], BatchOptions::default());
            let answer = raw.call(11, &fetch(topic, removed_offset)).unwrap();
            let bytes = answer.responses[0].partitions[0].records.bytes().unwrap();
            Batches::new(bytes)
                .next()
                .is_some_and(|one| one.unwrap().header.offset > removed_offset)
        });
        set_policy(&cluster, topic, "delete");
        cluster.back_up(&backup);
        tool(&cluster, "kafka-backup", &format!("{from} --restore {topic} --as {topic}2"));
        assert_eq!(first_value(&cluster, &format!("{topic}2")), value);
    }
    broker.stop();
    fs::remove_dir_all(config.log_dir()).unwrap();
    tool(&cluster, "kafka-backup", &format!("{from} --restore-logs {}", text(&config.log_dir())));
    let _broker = config.start();
    for (topic, _, _, value) in cases {
        assert_eq!(first_value(&cluster, topic), value);
    }
}
