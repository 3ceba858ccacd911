//! Runs of `kafka-backup.sh` while the cluster changes under them.

use std::io::Read;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use harness::broker::{BrokerConfig, Client, RawKafka, produce};
use harness::proc::{Finished, binary, wait_until};
use harness::zk::ZkConfig;
use nix::fcntl::{FcntlArg, fcntl};
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use proto::records::{BatchBuilder, BatchOptions};

use super::topic_faults::tool_in;
use super::topics::{Cluster, find_coordinator, manifest};

const BOOKINGS: &str = "bookings";
const PARTITIONS: i32 = 4;

/// Runs a tool in the folder of the broker.
fn tool(broker: &BrokerConfig, line: &str) -> Finished {
    let line = format!("kafka-{line} --bootstrap-server {}", broker.addr());
    tool_in(broker.log_dir().parent().unwrap(), &line, "")
}

fn end_offsets(broker: &BrokerConfig, topic: &str) -> Vec<i64> {
    let ends = tool(broker, &format!("get-offsets --topic {topic}")).success();
    ends.lines().map(|line| line.rsplit_once(':').unwrap().1.parse().unwrap()).collect()
}

/// Adds an offset of the group `BOOKINGS` to the open transaction.
fn add_offset(cluster: &mut Cluster, (producer_id, producer_epoch): (i64, i16), offset: i64) {
    let add = AddOffsetsToTxnRequest {
        transactional_id: BOOKINGS.into(),
        producer_id,
        producer_epoch,
        group_id: BOOKINGS.into(),
        ..Default::default()
    };
    let partition =
        TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
    let commit = TxnOffsetCommitRequest {
        transactional_id: BOOKINGS.into(),
        group_id: BOOKINGS.into(),
        producer_id,
        producer_epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: BOOKINGS.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };

    let find = FindCoordinatorRequest { key: BOOKINGS.into(), ..Default::default() };
    let of_group =
        |client: &mut Client| Some(client.ask(2, &find).ok()?.node_id).filter(|id| *id >= 0);
    let of_transaction =
        |client: &mut Client| of_group(client).and(find_coordinator(client, BOOKINGS));
    cluster.call((1, &add), of_transaction, |answer| answer.error_code);
    cluster.call((1, &commit), of_group, |answer| answer.topics[0].partitions[0].error_code);
}

/// Commits transactions with one record in each partition and their number as an offset, without a pause.
fn book(mut cluster: Cluster, is_done: &AtomicBool) {
    let coordinator = |client: &mut Client| find_coordinator(client, BOOKINGS);
    let init = InitProducerIdRequest {
        transactional_id: Some(BOOKINGS.into()),
        transaction_timeout_ms: 900_000,
        ..Default::default()
    };
    let init = cluster.call((1, &init), coordinator, |answer| answer.error_code);
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: BOOKINGS.into(),
        v3_and_below_producer_id: init.producer_id,
        v3_and_below_producer_epoch: init.producer_epoch,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: BOOKINGS.into(),
            partitions: (0..PARTITIONS).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };

    for base_sequence in (0..5_000).take_while(|_| !is_done.load(Ordering::Relaxed)) {
        cluster.call((1, &add), coordinator, |answer| {
            let topic = &answer.results_by_topic_v3_and_below[0];
            ErrorCode(topic.results_by_partition[0].partition_error_code)
        });
        for index in 0..PARTITIONS {
            let mut batch = BatchBuilder::new(BatchOptions {
                producer_id: init.producer_id,
                producer_epoch: init.producer_epoch,
                base_sequence,
                transactional: true,
                ..Default::default()
            });
            batch.append(1000, None, Some(b"booking"), [].into_iter());
            let mut request = produce(BOOKINGS, -1, batch.build().unwrap());
            request.transactional_id = Some(BOOKINGS.into());
            request.topic_data[0].partition_data[0].index = index;
            let leader = |client: &mut Client| client.leader(BOOKINGS, index).ok();
            cluster.call((8, &request), leader, |answer| {
                answer.responses[0].partition_responses[0].error_code
            });
        }

        let producer = (init.producer_id, init.producer_epoch);
        add_offset(&mut cluster, producer, i64::from(base_sequence) + 1);
        cluster.end_transaction(BOOKINGS, producer, true);
    }
}

/// Returns the offset of the group in the last run.
fn read_saved_offset(broker: &BrokerConfig) -> Option<i64> {
    let manifest = manifest(&broker.log_dir().with_file_name("backup"));
    let topic = manifest["topics"].as_array()?.iter().find(|topic| topic["name"] == BOOKINGS)?;
    topic["groups"][BOOKINGS]["0"].as_i64()
}

#[test]
fn each_run_has_a_transaction_whole_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
        "offsets.topic.num.partitions=1",
        // The records are from 1970.
        "log.retention.ms=-1",
    ];
    let brokers = [1, 2].map(|id| {
        let home = dir.path().join(id.to_string());
        BrokerConfig::new(&home, id, &zookeeper.connect_string(), &lines)
    });
    let _running = brokers.each_ref().map(BrokerConfig::start);
    let broker = &brokers[0];
    let create = format!("topics --create --topic {BOOKINGS} --replica-assignment 1:2,2:1,1:2,2:1");
    wait_until("the topic", || tool(broker, &create).status.success());
    RawKafka::connect(broker.addr()).unwrap().await_leaders(BOOKINGS);

    let is_done = AtomicBool::new(false);
    let cluster = Cluster::new([(1, broker.addr()), (2, brokers[1].addr())].into());
    let runs = std::thread::scope(|scope| {
        scope.spawn(|| book(cluster, &is_done));
        wait_until("the first commits", || end_offsets(broker, BOOKINGS)[0] > 4);
        let back_up = |_| (tool(broker, "backup --to backup"), read_saved_offset(broker));
        let runs = Vec::from_iter((0..12).map(back_up));
        is_done.store(true, Ordering::Relaxed);
        runs
    });

    // A machine that is very busy may show the tool no pause between two commits.
    assert!(runs.iter().all(|(run, _)| run.status.success()), "{runs:?}");
    let mut proven = (1..).zip(&runs).filter(|(_, (run, _))| run.stderr.is_empty()).peekable();
    assert!(proven.peek().is_some(), "{runs:?}");
    for (number, (_, offset)) in proven {
        let restore = format!("--run {number} --restore {BOOKINGS} --as run{number} --execute");
        tool(broker, &format!("backup --from backup {restore}")).success();
        let ends = end_offsets(broker, &format!("run{number}"));
        assert!(ends[0] > 0 && ends.iter().all(|end| *end == ends[0]), "run {number}: {ends:?}");
        assert_eq!(*offset, Some(ends[0]), "run {number}");
    }
}

#[test]
fn compaction_during_a_run_drops_no_key() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "log.cleanup.policy=compact",
        "log.message.timestamp.type=LogAppendTime",
        "log.roll.ms=50",
        "log.cleaner.backoff.ms=50",
        "log.cleaner.min.cleanable.ratio=0.01",
    ];
    let broker = BrokerConfig::new(&dir.path().join("1"), 1, &zookeeper.connect_string(), &lines);
    let _running = broker.start();
    let mut raw = RawKafka::connect(broker.addr()).unwrap();
    let put = |raw: &mut RawKafka, key: &str, value: &str| {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1000, Some(key.as_bytes()), Some(value.as_bytes()), [].into_iter());
        assert_eq!(raw.append("table", batch.build().unwrap()).error_code, ErrorCode::NONE);
    };
    raw.await_leaders("table");
    put(&mut raw, "price", "old price");
    put(&mut raw, "name", "name");

    // The tool names each skipped topic after it has read the ends, and these lines fill its pipe before it copies anything.
    for number in 0..18 {
        raw.await_leaders(&format!("skipped{number:0240}"));
    }
    let (mut output, pipe) = std::io::pipe().unwrap();
    fcntl(&pipe, FcntlArg::F_SETPIPE_SZ(4096)).unwrap();
    let line = format!("--to backup --skip-records skipped.* --bootstrap-server {}", broker.addr());
    let mut command = Command::new(binary("kafka-tools"));
    command.arg("kafka-backup").args(line.split(' ')).current_dir(dir.path().join("1"));
    let mut run = command.stdout(pipe).spawn().unwrap();
    drop(command);
    output.read_exact(&mut [0]).unwrap();

    put(&mut raw, "price", "new price");
    wait_until("compaction", || {
        put(&mut raw, "filler", "filler");
        raw.read_to_end("table", 0)[0].0 > 0
    });
    output.read_to_end(&mut Vec::new()).unwrap();
    assert!(run.wait().unwrap().success());

    tool(&broker, "backup --from backup --restore table --as copy --execute").success();
    let restored = raw.read_to_end("copy", 0);
    assert!(restored.iter().any(|(_, value)| value.contains("price")), "{restored:?}");
}
