//! ZooKeeper goes away while a broker serves. A request that needs it gets a retriable error within its timeout, or waits if it
//! has none. Other requests continue, and everything works when ZooKeeper is back. Brokers end without it too. (Java's request
//! threads wait for ZooKeeper until it is there, and so does its end.)
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::proc::{assert_three_of_five, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_configs as whole;
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::incremental_alter_configs as steps;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::{BatchBuilder, BatchOptions};

const TIMEOUT_MS: i32 = 3000;
/// The longest that any of them takes, which is the time of an automatic creation.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(5);

fn create(name: &str) -> CreateTopicsRequest {
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}

fn delete(name: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest {
        topic_names: vec![name.into()],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}

fn more_partitions(name: &str, count: i32) -> CreatePartitionsRequest {
    CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: name.into(), count, ..Default::default() }],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}

fn change(name: &str) -> steps::IncrementalAlterConfigsRequest {
    steps::IncrementalAlterConfigsRequest {
        resources: vec![steps::AlterConfigsResource {
            resource_type: 2,
            resource_name: name.into(),
            configs: vec![steps::AlterableConfig {
                name: "retention.ms".into(),
                value: Some("100000".into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn replace(name: &str) -> whole::AlterConfigsRequest {
    whole::AlterConfigsRequest {
        resources: vec![whole::AlterConfigsResource {
            resource_type: 2,
            resource_name: name.into(),
            configs: vec![whole::AlterableConfig {
                name: "retention.ms".into(),
                value: Some("200000".into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn producer_id() -> InitProducerIdRequest {
    InitProducerIdRequest { producer_id: -1, producer_epoch: -1, ..Default::default() }
}

fn coordinator() -> FindCoordinatorRequest {
    FindCoordinatorRequest { key: "group".into(), ..Default::default() }
}

type Ask = fn(&mut RawKafka) -> ErrorCode;

/// Each request that needs ZooKeeper and has a time limit, and its answer without it.
const REQUESTS: [(&str, Ask, ErrorCode); 6] = [
    (
        "CreateTopics",
        |broker| broker.call(5, &create("new")).unwrap().topics[0].error_code,
        ErrorCode::REQUEST_TIMED_OUT,
    ),
    (
        "DeleteTopics",
        |broker| broker.call(4, &delete("doomed")).unwrap().responses[0].error_code,
        ErrorCode::REQUEST_TIMED_OUT,
    ),
    (
        "CreatePartitions",
        |broker| broker.call(1, &more_partitions("kept", 2)).unwrap().results[0].error_code,
        ErrorCode::REQUEST_TIMED_OUT,
    ),
    // from the block that the start has reserved
    (
        "InitProducerId",
        |broker| broker.call(4, &producer_id()).unwrap().error_code,
        ErrorCode::NONE,
    ),
    (
        "FindCoordinator",
        |broker| broker.call(2, &coordinator()).unwrap().error_code,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ),
    (
        "Metadata",
        |broker| broker.call(9, &metadata("auto", true)).unwrap().topics[0].error_code,
        ErrorCode::LEADER_NOT_AVAILABLE,
    ),
];

fn batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(b"x"), std::iter::empty());
    builder.build().unwrap()
}

/// All at once, each on a connection of its own; the answers, and how long each took.
fn ask_all(addr: SocketAddr) -> Vec<(ErrorCode, Duration)> {
    let asking = REQUESTS.map(|(_, ask, _)| {
        std::thread::spawn(move || {
            let mut broker = RawKafka::connect(addr).unwrap();
            let begun = Instant::now();
            (ask(&mut broker), begun.elapsed())
        })
    });
    asking.into_iter().map(|thread| thread.join().unwrap()).collect()
}

#[test]
fn requests_are_answered_in_time_and_all_works_when_it_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(&dir.path().join("zk")).line("maxSessionTimeout=600000");
    let zookeeper = config.start_ours();
    let connect = zookeeper.connect_string();
    let lines = ["zookeeper.session.timeout.ms=600000", "log.retention.ms=-1"];
    let broker_config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &lines);
    let process = broker_config.start();
    let mut broker = RawKafka::connect(broker_config.addr()).unwrap();
    for name in ["kept", "doomed"] {
        broker.await_leaders(name);
    }
    wait_until("producer ids to be reserved", || {
        process.log().contains("Acquired new producerId block")
    });
    drop(zookeeper);
    wait_until("the loss to be told", || process.log().contains("is lost"));

    let [mut changer, mut replacer] =
        [(); 2].map(|()| RawKafka::connect(broker_config.addr()).unwrap());
    changer.send(1, &change("kept")).unwrap();
    replacer.send(1, &replace("kept")).unwrap();
    assert_three_of_five("answers within their timeouts", || {
        let answers = ask_all(broker_config.addr());
        for ((name, _, wanted), (code, time)) in REQUESTS.iter().zip(&answers) {
            assert_eq!(code, wanted, "{name}, after {time:?}");
        }
        answers.iter().all(|(_, time)| *time < 3 * MAX_ANSWER_TIME)
    });

    // A producer keeps asking for a new topic, and its records for others wait behind those requests.
    assert_three_of_five("repeated requests that do not each wait", || {
        let begun = Instant::now();
        for _ in 0..10 {
            broker.call(9, &metadata("auto", true)).unwrap();
        }
        begun.elapsed() < 3 * MAX_ANSWER_TIME
    });

    // no ZooKeeper is needed for records
    assert_eq!(broker.append("kept", batch()).error_code, ErrorCode::NONE);
    assert_eq!(broker.read_to_end("kept", 0).len(), 1);

    wait_until("the limit's line", || {
        process.log().contains("Limit reached for an admin request.")
    });
    let zookeeper = config.start_ours();
    wait_until("ZooKeeper to be back", || process.log().contains("ZooKeeper is back"));
    let changed = changer.receive::<steps::IncrementalAlterConfigsRequest>(1).unwrap();
    assert_eq!(changed.responses[0].error_code, ErrorCode::NONE);
    let replaced = replacer.receive::<whole::AlterConfigsRequest>(1).unwrap();
    assert_eq!(replaced.responses[0].error_code, ErrorCode::NONE);

    // what was asked may have been done when it came back
    for (name, ask, _) in REQUESTS {
        let done = |code| match (name, code) {
            ("CreateTopics", ErrorCode::TOPIC_ALREADY_EXISTS) => true,
            ("DeleteTopics", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => true,
            ("CreatePartitions", ErrorCode::INVALID_PARTITIONS) => true,
            (_, code) => code == ErrorCode::NONE,
        };
        wait_until(name, || done(ask(&mut broker)));
    }
    for name in ["new", "auto", "kept"] {
        broker.await_leaders(name);
    }
    // ZooKeeper has the new partition before the broker's metadata has it.
    wait_until("the second partition", || {
        let known = broker.call(9, &metadata("kept", false)).unwrap();
        known.topics[0].partitions.len() == 2
    });
    drop(zookeeper);
}

#[test]
fn requests_and_a_hand_over_outlast_a_lost_connection() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(&dir.path().join("zk"));
    let zookeeper = config.start_ours();
    let lines =
        ["zookeeper.session.timeout.ms=60000", "controlled.shutdown.retry.backoff.ms=60000"];
    let configs = [0, 1].map(|id| {
        BrokerConfig::new(
            &dir.path().join(format!("kafka-{id}")),
            id,
            &zookeeper.connect_string(),
            &lines,
        )
    });
    let _controller = configs[0].start();
    let mut broker = RawKafka::connect(configs[0].addr()).unwrap();
    broker.await_leaders("doomed");
    let mut stopping = configs[1].start();
    RawKafka::connect(configs[1].addr()).unwrap().await_leaders("doomed");

    // A server that elects accepts connections, and closes them.
    let address = zookeeper.addr();
    drop(zookeeper);
    let electing = std::net::TcpListener::bind(address).unwrap();
    wait_until("the loss to be logged", || stopping.log().contains("is lost"));
    stopping.signal(Signal::SIGTERM);
    let deletion = std::thread::spawn(move || {
        broker.call(4, &DeleteTopicsRequest { timeout_ms: 60_000, ..delete("doomed") }).unwrap()
    });
    wait_until("the stop to begin", || stopping.log().contains("shutting down"));
    electing.incoming().take(6).for_each(drop);
    assert!(!stopping.log().contains("leaderships stay where they are"));

    drop(electing);
    let _zookeeper = config.start_ours();
    assert_eq!(deletion.join().unwrap().responses[0].error_code, ErrorCode::NONE);
    assert!(stopping.wait().success());
}

/// No controller can move leaderships then, so the brokers do not ask for it.
#[test]
fn brokers_end_without_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let lines = ["zookeeper.session.timeout.ms=60000"];
    let configs = [0, 1].map(|id| {
        let dir = dir.path().join(format!("kafka-{id}"));
        BrokerConfig::new(&dir, id, &connect, &lines)
    });
    let mut processes = [configs[0].start(), configs[1].start()];
    for config in &configs {
        let mut broker = RawKafka::connect(config.addr()).unwrap();
        let mut known = || broker.call(9, &metadata("none", false)).unwrap().brokers.len();
        wait_until("both brokers to be known", || known() == 2);
    }
    drop(zookeeper);
    for process in &mut processes {
        wait_until("the loss to be told", || process.log().contains("is lost"));
        assert!(process.stop().success());
        let warning = "ZooKeeper does not answer: leaderships stay where they are";
        assert!(process.log().contains(warning));
    }
}
