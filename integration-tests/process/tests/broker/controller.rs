//! The controller among brokers of ours: what it does when processes die, and when a broker gets another id.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::create_topics::CreateTopicsRequest;
use proto::records::{BatchBuilder, BatchOptions};

/// A session outlasts each wait of a test.
const SESSION: Duration = Duration::from_mins(10);

fn start(dir: &Path, ids: &[i32]) -> (ZkServer, Vec<(BrokerConfig, Process)>) {
    let max_session = format!("maxSessionTimeout={}", SESSION.as_millis());
    let zookeeper = ZkConfig::new(&dir.join("zk")).line(&max_session).start_ours();
    let session = format!("zookeeper.session.timeout.ms={}", SESSION.as_millis());
    let brokers = ids.iter().map(|id| {
        let (dir, zookeeper) = (dir.join(id.to_string()), zookeeper.connect_string());
        let config = BrokerConfig::new(&dir, *id, &zookeeper, &[&session, "log.retention.ms=-1"]);
        let process = config.start();
        (config, process)
    });
    let brokers = brokers.collect();
    (zookeeper, brokers)
}

fn create(controller: &BrokerConfig, request: &CreateTopicsRequest) {
    let mut controller = RawKafka::connect(controller.addr()).unwrap();
    wait_until("the topic to be taken", || {
        let made = controller.call(5, request).unwrap();
        let code = made.topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&code)
    });
}

#[test]
fn a_killed_controller_is_replaced_before_its_session_ends() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), &[0, 1, 2]);
    create(&brokers[0].0, &create_on("t", [vec![0], vec![1]]));
    let mut other = RawKafka::connect(brokers[2].0.addr()).unwrap();
    other.await_leaders("t");
    brokers[0].1.kill();
    wait_until("another controller that knows who lives", || {
        let known = other.call(12, &metadata("t", false)).unwrap();
        let mut live: Vec<i32> = known.brokers.iter().map(|broker| broker.node_id).collect();
        live.sort_unstable();
        let leaders = known.topics[0].partitions.iter().map(|p| p.leader_id);
        let mut leaders: Vec<i32> = leaders.collect();
        leaders.sort_unstable();
        live == [1, 2] && leaders == [-1, 1] && [1, 2].contains(&known.controller_id)
    });
    // it comes back, and leads what only it has
    brokers[0].1 = brokers[0].0.start();
    other.await_leaders("t");
}

fn record(value: &str) -> Vec<u8> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(value.as_bytes()), std::iter::empty());
    batch.build().unwrap()
}

/// Leader and replicas of partition 0, once all of these are in sync.
fn await_replicas(broker: &BrokerConfig, topic: &str, wanted: &[i32]) -> i32 {
    let mut broker = RawKafka::connect(broker.addr()).unwrap();
    let mut leader = -1;
    wait_until(&format!("{topic} to be on {wanted:?}"), || {
        let known = broker.call(12, &metadata(topic, false)).unwrap();
        let Some(partition) = known.topics[0].partitions.first() else {
            return false;
        };
        leader = partition.leader_id;
        let mut isr = partition.isr_nodes.clone();
        isr.sort_unstable();
        partition.replica_nodes.len() == wanted.len() && isr == wanted && wanted.contains(&leader)
    });
    leader
}

#[test]
fn a_partition_moves_with_its_records_and_survives_its_leader() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), &[0, 1, 2]);
    create(&brokers[0].0, &create_on("t", [vec![0]]));
    let mut first = RawKafka::connect(brokers[0].0.addr()).unwrap();
    first.await_leaders("t");
    let written: Vec<_> = (0..50).map(|n| (n, format!("record {n}"))).collect();
    for (_, value) in &written {
        assert_eq!(first.append("t", record(value)).error_code, ErrorCode::NONE);
    }
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![ReassignableTopic {
            name: "t".into(),
            partitions: vec![ReassignablePartition {
                replicas: Some(vec![1, 2]),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let begun = first.call(0, &request).unwrap();
    let partition = &begun.responses[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::NONE, "{begun:?}");
    let leader = await_replicas(&brokers[0].0, "t", &[1, 2]);
    let folder = brokers[0].0.log_dir().join("t-0");
    wait_until("its former folder to go", || !folder.exists());
    let at = |id: i32| usize::try_from(id).unwrap();
    let mut client = RawKafka::connect(brokers[at(leader)].0.addr()).unwrap();
    assert_eq!(client.read_to_end("t", 0), written);

    // the session of a killed broker outlives this test by far
    brokers[at(leader)].1.kill();
    let other = 3 - leader;
    let mut client = RawKafka::connect(brokers[at(other)].0.addr()).unwrap();
    wait_until("the other replica to take a record", || {
        client.append("t", record("one more")).error_code == ErrorCode::NONE
    });
    assert_eq!(client.read_to_end("t", 0)[..50], written);
}

#[test]
fn a_broker_keeps_its_data_under_another_id() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), &[0, 2]);
    let (config, mut process) = brokers.remove(0);
    create(&config, &create_on("t", [vec![0], vec![2]]));
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders("t");
    let written = client.append("t", record("kept"));
    assert_eq!(written.error_code, ErrorCode::NONE);
    assert!(process.stop().success());

    let file = dir.path().join("0/server.properties");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("broker.id=0", "broker.id=1")).unwrap();
    let mut refused = config.spawn();
    assert!(!refused.wait().success());
    let advice = "add the line broker.id.former=0";
    assert!(refused.log().contains(advice), "{}", refused.log());

    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{text}broker.id.former=0\n")).unwrap();
    // the second time there is nothing left to take over
    for _ in 0..2 {
        let mut process = config.start();
        let mut client = RawKafka::connect(config.addr()).unwrap();
        client.await_leaders("t");
        let known = client.call(12, &metadata("t", false)).unwrap();
        let partitions = known.topics[0].partitions.iter();
        let mut replicas: Vec<_> = partitions.map(|p| p.replica_nodes.clone()).collect();
        replicas.sort_unstable();
        assert_eq!(replicas, [vec![1], vec![2]]);
        assert_eq!(client.read_to_end("t", 0), [(0, "kept".to_owned())]);
        assert!(process.stop().success());
    }
}

/// A new machine gets the files of another one, and with them its id, or its data as well.
#[test]
fn no_broker_takes_the_place_of_a_living_one() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), &[0]);
    let (first, mut process) = brokers.remove(0);
    create(&first, &create_on("t", [vec![0]]));
    let mut client = RawKafka::connect(first.addr()).unwrap();
    client.await_leaders("t");
    let written = client.append("t", record("kept"));
    assert_eq!(written.error_code, ErrorCode::NONE);

    let connect = zookeeper.connect_string();
    let folder = dir.path().join("empty");
    let empty = BrokerConfig::new(&folder, 0, &connect, &[]);
    assert!(!empty.spawn().wait().success());
    let meta = empty.log_dir().join("meta.properties");
    assert!(!meta.exists(), "the start was refused");
    // released versions have written it
    fs::write(&meta, "broker.id=0\nversion=0\n").unwrap();
    let file = folder.join("server.properties");
    let text = fs::read_to_string(&file).unwrap();
    let text = text.replace("broker.id=0", "broker.id=1\nbroker.id.former=0");
    fs::write(&file, text).unwrap();
    let _second = empty.start();
    assert!(fs::read_to_string(&meta).unwrap().contains("broker.id=1"));

    let lines = ["broker.id.former=0"];
    let copy = BrokerConfig::new(&dir.path().join("copy"), 2, &connect, &lines);
    let mut command = Command::new("cp");
    command.arg("-r").args([first.log_dir(), copy.log_dir()]);
    run(command, b"").success();
    let refused = || {
        let mut refused = copy.spawn();
        assert!(!refused.wait().success());
        let log = refused.log();
        assert!(log.contains("log.dirs are a copy of what broker 0 had"), "{log}");
    };
    refused();
    assert!(process.stop().success());
    refused();

    let _first = first.start();
    let mut client = RawKafka::connect(first.addr()).unwrap();
    client.await_leaders("t");
    let known = client.call(12, &metadata("t", false)).unwrap();
    assert_eq!(known.topics[0].partitions[0].replica_nodes, [0]);
    assert_eq!(client.read_to_end("t", 0), [(0, "kept".to_owned())]);
}

#[test]
fn empty_folder_leads_no_partition_of_a_stopped_broker() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), &[0, 1]);
    let (first, mut process) = brokers.remove(0);
    create(&first, &create_on("t", [vec![0], vec![1]]));
    let mut client = RawKafka::connect(first.addr()).unwrap();
    client.await_leaders("t");
    let written = client.append("t", record("kept"));
    assert_eq!(written.error_code, ErrorCode::NONE);
    assert!(process.stop().success());

    let connect = zookeeper.connect_string();
    let empty = BrokerConfig::new(&dir.path().join("empty"), 0, &connect, &[]);
    // a second start has the id in meta.properties
    for _ in 0..2 {
        let mut process = empty.start();
        wait_until("the partition to be refused", || {
            let log = process.log();
            log.contains("1 partitions that ZooKeeper knows on broker 0 are not there (t-0)")
        });
        let mut client = RawKafka::connect(empty.addr()).unwrap();
        wait_until("the partition to have no leader", || {
            let known = client.call(12, &metadata("t", false)).unwrap();
            let partitions = &known.topics[0].partitions;
            let first = partitions.iter().find(|one| one.partition_index == 0);
            first.is_some_and(|one| one.leader_id == -1)
        });
        // new ones begin here as everywhere
        let name = format!("new-{}", process.pid());
        create(&brokers[0].0, &create_on(&name, [vec![0]]));
        client.await_leaders(&name);
        assert!(process.stop().success());
        fs::remove_dir_all(empty.log_dir().join(format!("{name}-0"))).unwrap();
    }

    let mut process = first.start();
    let mut client = RawKafka::connect(first.addr()).unwrap();
    client.await_leaders("t");
    assert_eq!(client.read_to_end("t", 0), [(0, "kept".to_owned())]);
    assert!(process.stop().success());

    let accepts = BrokerConfig::new(
        &dir.path().join("accepts"),
        0,
        &connect,
        &["lost.partitions.start.empty=true"],
    );
    let _process = accepts.start();
    let mut client = RawKafka::connect(accepts.addr()).unwrap();
    client.await_leaders("t");
    assert_eq!(client.read_to_end("t", 0), []);
}

#[test]
fn a_deletion_that_waits_for_a_broker_names_it() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), &[0, 1]);
    create(&brokers[0].0, &create_on("t", [vec![0], vec![1]]));
    let mut client = RawKafka::connect(brokers[0].0.addr()).unwrap();
    client.await_leaders("t");
    assert!(brokers[1].1.stop().success());
    wait_until("the other to be gone", || {
        client.call(12, &metadata("t", false)).unwrap().brokers.len() == 1
    });
    let bootstrap = brokers[0].0.bootstrap();
    let topics = |action: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(["kafka-topics", action, "--topic", "t"]);
        command.args(["--bootstrap-server", &bootstrap]);
        run(command, b"").success()
    };
    let waits = "Topic 't' is marked for deletion. It waits for broker 1, probably not running.";
    for action in ["--delete", "--describe"] {
        assert_eq!(topics(action).trim(), waits, "{action}");
    }
    let line = "deletion of topic t waits for broker 1";
    wait_until(line, || brokers[0].1.log().contains(line));
    brokers[1].1 = brokers[1].0.start();
    let made = create_on("t", [vec![0]]);
    wait_until("the name to be free", || {
        let answer = client.call(5, &made).unwrap();
        answer.topics[0].error_code == ErrorCode::NONE
    });
}
