//! Two of our brokers, one or both of which are stopped and come back: what was acknowledged is read again, and what
//! the other one leads is read meanwhile.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, metadata, produce};
use harness::proc::{Process, binary, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions};

/// Brokers 0 and 1, the first of which is the controller and has the groups' offsets.
fn start(dir: &Path) -> (ZkServer, [(BrokerConfig, Process); 2]) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let brokers = [0, 1].map(|id| {
        let home = dir.join(id.to_string());
        let config = BrokerConfig::new(&home, id, &zookeeper.connect_string(), &[]);
        let process = config.start();
        if id == 0 {
            connect(&config).await_leaders("__consumer_offsets");
        }
        (config, process)
    });
    (zookeeper, brokers)
}

fn connect(broker: &BrokerConfig) -> RawKafka {
    RawKafka::connect(broker.addr()).unwrap()
}

/// Makes a topic with these replicas of each partition.
fn create(controller: &BrokerConfig, topic: &str, replicas: &[&[i32]]) {
    let request = create_on(topic, replicas.iter().map(|ids| ids.to_vec()));
    wait_until("the topic", || {
        let made = connect(controller).call(4, &request).unwrap();
        made.topics[0].error_code == ErrorCode::NONE
    });
}

/// Writes one record, which all in sync must have, to a partition of the broker's.
fn write(leader: &BrokerConfig, topic: &str, partition: i32, value: &str) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let now = i64::try_from(now).unwrap();
    builder.append(now, None, Some(value.as_bytes()), std::iter::empty());
    let mut request = produce(topic, -1, builder.build().unwrap());
    request.topic_data[0].partition_data[0].index = partition;
    wait_until("the record to be taken", || {
        let answer = connect(leader).call(8, &request).unwrap();
        answer.responses[0].partition_responses[0].error_code == ErrorCode::NONE
    });
}

/// Leader of partition 0 of a topic, once there is one.
fn leader<'a>(brokers: &'a [(BrokerConfig, Process); 2], topic: &str) -> &'a BrokerConfig {
    let mut client = connect(&brokers[0].0);
    client.await_leaders(topic);
    let known = client.call(5, &metadata(topic, false)).unwrap();
    let id = known.topics[0].partitions[0].leader_id;
    &brokers[usize::try_from(id).unwrap()].0
}

/// The broker that stops first hands over its partitions, and the other one has all acknowledged
/// records.
#[test]
fn acknowledged_records_survive_clean_stops() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path());
    let topics = [("of-0", &[0, 1]), ("of-1", &[1, 0])];
    let written: Vec<_> = (0..10).map(|n| (n, format!("record {n}"))).collect();
    for ((topic, replicas), (leader, _)) in topics.iter().zip(&brokers) {
        create(&brokers[0].0, topic, &[*replicas]);
        for (_, value) in &written {
            write(leader, topic, 0, value);
        }
    }
    let read = |brokers: &[(BrokerConfig, Process); 2]| {
        for (topic, _) in topics {
            wait_until(topic, || {
                let leader = leader(brokers, topic);
                let answer = connect(leader).call(11, &fetch(topic, 0)).unwrap();
                answer.responses[0].partitions[0].error_code == ErrorCode::NONE
            });
            let found = connect(leader(brokers, topic)).read_to_end(topic, 0);
            assert_eq!(found, written, "{topic}");
        }
    };

    assert!(brokers[1].1.stop().success());
    let log = brokers[1].1.log();
    let moved = "Controlled shutdown request returned successfully";
    assert!(log.contains(moved), "{log}");
    read(&brokers);
    brokers[1].1 = brokers[1].0.start();
    read(&brokers);

    for (_, process) in &mut brokers {
        assert!(process.stop().success());
    }
    for (config, process) in &mut brokers {
        *process = config.start();
    }
    read(&brokers);
}

#[test]
fn a_group_reads_what_the_live_broker_leads_and_the_rest_when_the_other_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, [(here, _process), (there, mut away)]) = start(dir.path());
    create(&here, "t", &[&[0], &[1]]);
    write(&here, "t", 0, "written here");
    write(&there, "t", 1, "written there");
    assert!(away.stop().success());

    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-console-consumer", "--topic", "t", "--group", "g"]);
    command.args(["--from-beginning", "--bootstrap-server", &here.bootstrap()]);
    let consumer = Process::spawn("a consumer", command, &dir.path().join("consumer"));
    for part in ["written here\n", "t-1 cannot be read while the broker that leads them is away"] {
        wait_until(part, || consumer.log().contains(part));
    }
    let _back = there.start();
    wait_until("the rest", || consumer.log().contains("written there\n"));
    let log = consumer.log();
    assert_eq!(log.matches("written here\n").count(), 1, "{log}");
}
