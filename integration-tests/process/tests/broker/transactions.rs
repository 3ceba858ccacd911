//! Transactions with Apache's programs on the other end: clients that copy records exactly once while brokers are killed,
//! brokers that go on with what ours has written and the other way round, and the tool that ends hanging transactions.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use harness::broker::{BrokerConfig, Cluster, RawKafka, create_on, fetch, produce};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, broker_count, first_or_all, is_full_run};
use harness::proc::{Process, repo_root, run, wait_until};
use harness::zk::{Kind, ZkConfig};
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::records::{BatchBuilder, BatchOptions};

const RECORDS: usize = 15_000;

/// Of an hour ago: old enough for a transaction that hangs, and not for retention.
pub(super) fn batch(options: BatchOptions, values: impl Iterator<Item = String>) -> Vec<u8> {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let timestamp = i64::try_from(now).unwrap() - 3_600_000;
    let mut builder = BatchBuilder::new(options);
    for value in values {
        let none = std::iter::empty();
        builder.append(timestamp, None, Some(value.as_bytes()), none);
    }
    builder.build().unwrap()
}

fn transform(java: Java, peer: &str) -> std::process::Command {
    let source = repo_root().join("integration-tests/scenarios/kafka/Transform.java");
    java.program(peer, &source)
}

#[test]
fn records_are_copied_exactly_once_while_brokers_are_killed() {
    copy_while_killing([Kind::Ours; 3], &[]);
}

#[test]
#[ignore = "a further version of coordinators_write_markers_to_brokers_of_the_other_kind"]
fn brokers_of_apache_take_part_in_transactions() {
    let kinds = [Kind::Java("2.7.0"), Kind::Ours, Kind::Java("3.9.2")];
    copy_while_killing(kinds, &["inter.broker.protocol.version=2.7"]);
}

/// Two processes of a group copy, with clients of 2.7 and 3.9. Each broker is killed once meanwhile.
fn copy_while_killing(kinds: [Kind; 3], lines: &[&str]) {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), lines).java(java);
    cluster.start_all(kinds);
    for topic in ["in", "out"] {
        cluster.create(topic, &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    }
    let addrs = cluster.addrs();
    for (partition, addr) in addrs.values().enumerate() {
        let mut leader = RawKafka::connect(*addr).unwrap();
        for first in (0..RECORDS / 3).step_by(500) {
            let values = (first..first + 500).map(|n| format!("{partition}-{n}"));
            let mut request = produce("in", -1, batch(BatchOptions::default(), values));
            request.topic_data[0].partition_data[0].index = partition as i32;
            let answer = leader.call(8, &request).unwrap();
            let code = answer.responses[0].partition_responses[0].error_code;
            assert_eq!(code, ErrorCode::NONE);
        }
    }
    let brokers: Vec<String> = addrs.values().map(ToString::to_string).collect();
    let brokers = brokers.join(",");
    let mut copiers: Vec<Process> = ["kafka-2.7.0", "kafka-clients-3.9.2"]
        .into_iter()
        .map(|peer| {
            let mut command = transform(java, peer);
            command.args([&brokers, "copy", peer]);
            Process::spawn(peer, command, &dir.path().join(peer))
        })
        .collect();
    // the partition's leader answers
    let copied = || {
        let ends = addrs.values().filter_map(|addr| {
            let mut broker = RawKafka::connect(*addr).ok()?;
            end_of(&mut broker, "out", 1)
        });
        ends.max().unwrap_or(0)
    };
    for (id, kind) in (1..).zip(kinds) {
        let before = copied();
        wait_until("more records to be copied", || {
            copied() > before + 200 || copiers.iter_mut().any(|copier| copier.exited().is_some())
        });
        cluster.kill(id);
        cluster.start(id, kind);
        cluster.wait_in_sync();
    }
    for copier in &mut copiers {
        assert!(copier.wait().success(), "{}", copier.log());
    }
    let mut reader = transform(java, "kafka-clients-3.9.2");
    reader.args([&brokers, "read"]);
    let output = run(reader, b"").success();
    let mut found: Vec<&str> = output.lines().collect();
    found.sort_unstable();
    let mut wanted: Vec<String> = (0..3)
        .flat_map(|partition| (0..RECORDS / 3).map(move |n| format!("{partition}-{n}")))
        .collect();
    wanted.sort_unstable();
    assert_eq!(found.len(), wanted.len());
    assert!(found == wanted);
}

pub(super) fn end_of(broker: &mut RawKafka, topic: &str, isolation_level: i8) -> Option<i64> {
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level,
        topics: vec![ListOffsetsTopic {
            name: topic.into(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = broker.call(5, &request).ok()?;
    let found = &answer.topics[0].partitions[0];
    (found.error_code == ErrorCode::NONE).then_some(found.offset)
}

const TOPIC: &str = "t";

/// A transactional producer. Its `broker` is the coordinator.
struct Producer {
    broker: RawKafka,
    topic: &'static str,
    /// the connection to the topic's leader
    leader: RawKafka,
    id: i64,
    epoch: i16,
    sequence: i32,
}

impl Producer {
    /// Begins, and so ends what the one before has left.
    fn new(addr: std::net::SocketAddr, transactional_id: &str) -> Self {
        let mut broker = RawKafka::connect(addr).unwrap();
        let find = FindCoordinatorRequest {
            key: transactional_id.into(),
            key_type: 1,
            ..Default::default()
        };
        let request = InitProducerIdRequest {
            transactional_id: Some(transactional_id.into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        let mut found = None;
        wait_until("an epoch of its own", || {
            if broker.call(3, &find).unwrap().error_code != ErrorCode::NONE {
                return false;
            }
            let answer = broker.call(4, &request).unwrap();
            found = Some((answer.producer_id, answer.producer_epoch));
            answer.error_code == ErrorCode::NONE
        });
        let (id, epoch) = found.unwrap();
        broker.await_leaders(TOPIC);
        Self {
            broker,
            topic: TOPIC,
            leader: RawKafka::connect(addr).unwrap(),
            id,
            epoch,
            sequence: 0,
        }
    }

    fn write(&mut self, transactional_id: &str, value: &str) {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: transactional_id.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: self.topic.into(),
                partitions: vec![0],
                ..Default::default()
            }],
            ..Default::default()
        };
        wait_until("the transaction to begin", || {
            let answer = self.broker.call(2, &request).unwrap();
            let topic = &answer.results_by_topic_v3_and_below[0];
            topic.results_by_partition[0].partition_error_code == 0
        });
        self.append(transactional_id, value);
    }

    fn append(&mut self, transactional_id: &str, value: &str) {
        let options = BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: self.sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        self.sequence += 1;
        let records = batch(options, std::iter::once(value.to_owned()));
        let mut request = produce(self.topic, -1, records);
        request.transactional_id = Some(transactional_id.into());
        let mut code = ErrorCode::NONE;
        // A leader answers so while it cannot ask the coordinator about the transaction. Clients send again.
        wait_until("the leader to verify the transaction", || {
            let answer = self.leader.call(8, &request).unwrap();
            code = answer.responses[0].partition_responses[0].error_code;
            code != ErrorCode::NOT_ENOUGH_REPLICAS
        });
        assert_eq!(code, ErrorCode::NONE);
    }

    fn end(&mut self, transactional_id: &str, committed: bool) {
        let request = EndTxnRequest {
            transactional_id: transactional_id.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
            ..Default::default()
        };
        let answer = self.broker.call(2, &request).unwrap();
        assert_eq!(answer.error_code, ErrorCode::NONE);
    }
}

const ONE_BROKER: [&str; 5] = [
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "transaction.state.log.num.partitions=1",
    "offsets.topic.num.partitions=1",
    // smaller than any batch, which a line of the log says
    "transaction.state.log.load.buffer.size=50",
];

/// Ours and Apache's in turn on one folder. Each finds what the one before has done and has left open.
#[test]
fn javas_brokers_and_ours_continue_each_others_transactions() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let home = dir.path().join("kafka");
    let config = BrokerConfig::new(&home, 0, &connect, &ONE_BROKER);
    let logs = format!("log.dirs={}", config.log_dir().display());
    let theirs: Vec<&str> = ONE_BROKER.into_iter().chain([&*logs]).collect();
    let mut epoch = -1;
    let mut end = 0;
    let turns = [None, Some("2.7.0"), None, Some("3.9.2"), None];
    let first = if is_full_run() { 0 } else { 2 };
    for (round, &version) in turns[first..].iter().enumerate() {
        let (mut process, addr) = match version {
            None => (config.start(), config.addr()),
            Some(version) => {
                let folder = dir.path().join(version);
                let broker = JavaBroker::start(java, version, &folder, 0, &connect, &theirs);
                let addr = broker.addr();
                (broker.process, addr)
            }
        };
        let mut producer = Producer::new(addr, "kept");
        // its transaction was open, and was ended with an epoch of its own
        assert_eq!(producer.epoch, epoch + if round == 0 { 1 } else { 2 });
        epoch = producer.epoch;
        if round > 0 {
            // the record that was left, and its marker
            end += 2;
            assert_eq!(end_of(&mut producer.broker, TOPIC, 1), Some(end));
            if version.is_none() {
                let key = "more than transaction.state.log.load.buffer.size=50";
                assert!(process.log().contains(key));
            }
        }
        for commit in [true, false] {
            producer.write("kept", "ended");
            producer.end("kept", commit);
            end += 2;
            wait_until("the end to be written", || {
                end_of(&mut producer.broker, TOPIC, 1) == Some(end)
            });
        }
        producer.write("kept", "left open");
        let status = process.stop();
        if version.is_none() {
            assert!(status.success());
            dump(java, &config.log_dir());
        }
    }
}

#[test]
fn coordinators_write_markers_to_brokers_of_the_other_kind() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    // Each broker leads one of these partitions.
    let lines = [ONE_BROKER[0], ONE_BROKER[1], "transaction.state.log.num.partitions=2"];
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines);
    let _process = ours.start();
    let theirs = JavaBroker::start(java, "3.9.2", &dir.path().join("theirs"), 1, &connect, &lines);
    let addrs = [ours.addr(), theirs.addr()];
    wait_until("both brokers to be known", || {
        addrs.iter().all(|addr| broker_count(*addr) == Some(2))
    });
    let mut controller = RawKafka::connect(ours.addr()).unwrap();
    for (coordinator, leader, topic) in [(0, 1, "at-apaches"), (1, 0, "at-ours")] {
        let made = controller.call(4, &create_on(topic, [vec![leader]])).unwrap();
        assert_eq!(made.topics[0].error_code, ErrorCode::NONE);
        let id = id_coordinated_by(&mut controller, coordinator);
        let mut producer = Producer::new(addrs[coordinator as usize], &id);
        producer.topic = topic;
        producer.leader = RawKafka::connect(addrs[leader as usize]).unwrap();
        producer.broker.await_leaders(topic);
        producer.leader.await_leaders(topic);
        wait_until("the leader to serve", || end_of(&mut producer.leader, topic, 1) == Some(0));
        for (commit, start) in [(true, 0), (false, 2)] {
            producer.write(&id, "value");
            assert_eq!(end_of(&mut producer.leader, topic, 1), Some(start));
            producer.end(&id, commit);
            wait_until("the marker", || end_of(&mut producer.leader, topic, 1) == Some(start + 2));
        }
        let committed = FetchRequest { isolation_level: 1, ..fetch(topic, 0) };
        let answer = producer.leader.call(11, &committed).unwrap();
        let aborted = answer.responses[0].partitions[0].aborted_transactions.iter().flatten();
        let aborted: Vec<i64> = aborted.map(|one| one.first_offset).collect();
        assert_eq!(aborted, [2], "{topic}");
    }
}

/// Returns a transactional id whose coordinator is broker `id`.
fn id_coordinated_by(broker: &mut RawKafka, id: i32) -> String {
    let mut number = 0;
    wait_until("a transactional id of this coordinator", || {
        number += 1;
        let find = FindCoordinatorRequest {
            key: number.to_string().as_str().into(),
            key_type: 1,
            ..Default::default()
        };
        let found = broker.call(3, &find).unwrap();
        found.error_code == ErrorCode::NONE && found.node_id == id
    });
    number.to_string()
}

/// Apache's tool reads what ours has written.
fn dump(java: Java, logs: &Path) {
    let file = logs.join("__transaction_state-0/00000000000000000000.log");
    let file = file.display().to_string();
    for peer in first_or_all(["kafka-3.9.2", "kafka-2.7.0"]) {
        let args = ["--transaction-log-decoder", "--files", &file];
        let shown = java.tool(peer, "kafka.tools.DumpLogSegments", &args, "");
        let shown = shown.success();
        for text in [
            "transactionalId=kept",
            "state=Ongoing,partitions=[t-0]",
            "state=PrepareCommit,partitions=[t-0]",
            "state=CompleteAbort,partitions=[]",
        ] {
            assert!(shown.contains(text), "{peer}: {text} in\n{shown}");
        }
    }
}

/// `kafka-transactions.sh` of 3.9.
#[test]
fn apaches_tool_finds_a_hanging_transaction_and_aborts_it() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let unverified = ["transaction.partition.verification.enable=false"];
    let config = BrokerConfig::new(
        &dir.path().join("kafka"),
        0,
        &zookeeper.connect_string(),
        &[&ONE_BROKER[..], &unverified].concat(),
    );
    let _process = config.start();
    let mut producer = Producer::new(config.addr(), "lost");
    // no coordinator knows of it
    producer.append("lost", "hanging");
    let tool = |args: &[&str]| {
        let server = config.bootstrap();
        let all = [&["--bootstrap-server", &server], args].concat();
        let main = "org.apache.kafka.tools.TransactionsCommand";
        java.tool("kafka-3.9.2", main, &all, "").success()
    };
    let producers = tool(&["describe-producers", "--topic", TOPIC, "--partition", "0"]);
    assert!(producers.contains(&producer.id.to_string()), "{producers}");
    let found = tool(&["find-hanging", "--broker-id", "0"]);
    let line = found.lines().nth(1).unwrap_or_default();
    let fields: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(fields[..2], [TOPIC, "0"], "{found}");
    let listed = tool(&["list"]);
    assert!(listed.contains("lost"), "{listed}");
    let described = tool(&["describe", "--transactional-id", "lost"]);
    assert!(described.contains("Empty"), "{described}");
    assert_eq!(end_of(&mut producer.broker, TOPIC, 1), Some(0));
    tool(&["abort", "--topic", TOPIC, "--partition", "0", "--start-offset", "0"]);
    assert_eq!(end_of(&mut producer.broker, TOPIC, 1), Some(2));
}

#[test]
fn transactions_that_were_open_at_a_deletion_end_after_the_return() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "deleted.topic.retention.ms=86400000",
        "transaction.state.log.num.partitions=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
    ];
    let config =
        BrokerConfig::new(&dir.path().join("broker"), 0, &zookeeper.connect_string(), &lines);
    let _broker = config.start();
    let tool = |line: &str| {
        let mut command = std::process::Command::new(harness::proc::binary("kafka-tools"));
        command.args(line.split(' ')).args([
            "--topic",
            TOPIC,
            "--bootstrap-server",
            &config.bootstrap(),
        ]);
        run(command, b"")
    };

    let [mut committed, mut aborted, mut ongoing] = ["committed", "aborted", "ongoing"].map(|id| {
        let mut producer = Producer::new(config.addr(), id);
        producer.write(id, id);
        producer
    });
    tool("kafka-topics --delete").success();
    wait_until("the deletion to end", || tool("kafka-recover --restore").status.success());
    committed.end("committed", true);
    aborted.end("aborted", false);
    tool("kafka-recover --restore --execute").success();

    let mut reader = RawKafka::connect(config.addr()).unwrap();
    wait_until("two transactions to end", || end_of(&mut reader, TOPIC, 1) == Some(2));
    ongoing.end("ongoing", true);
    wait_until("the last transaction to end", || end_of(&mut reader, TOPIC, 1) >= Some(6));
    let answer = reader.call(11, &FetchRequest { isolation_level: 1, ..fetch(TOPIC, 0) }).unwrap();
    let listed = answer.responses[0].partitions[0].aborted_transactions.iter().flatten();
    assert_eq!(Vec::from_iter(listed.map(|one| one.first_offset)), [1]);

    // After a producer's restart, its coordinator no longer knows the outcome.
    let mut forgotten = Producer::new(config.addr(), "forgotten");
    forgotten.write("forgotten", "forgotten");
    let mut bystander = RawKafka::connect(config.addr()).unwrap();
    tool("kafka-topics --delete").success();
    wait_until("the deletion to end", || tool("kafka-recover --restore").status.success());
    forgotten.end("forgotten", true);
    let restart = InitProducerIdRequest {
        transactional_id: Some("forgotten".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    wait_until("a new epoch", || {
        bystander.call(1, &restart).unwrap().error_code == ErrorCode::NONE
    });

    let refused = tool("kafka-recover --restore --execute");
    assert!(!refused.status.success());
    assert!((refused.stdout + &refused.stderr).contains("outcome is unknown"));
    tool("kafka-recover --restore --partial --execute").success();
    wait_until("the abort", || end_of(&mut reader, TOPIC, 1) >= Some(8));
}
