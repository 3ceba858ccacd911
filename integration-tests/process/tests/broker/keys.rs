//! Effects of single keys of server.properties on real brokers, where Apache's would need fetching replicas
//! or more time than a test has.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::proc::{Process, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{
    CreateMode, CreateRequest, DeleteRequest, PathWatchRequest, SetDataRequest,
};

/// Partitions of the topic that brokers 0 and 1 share; broker 1 is the preferred leader of all.
const PARTITIONS: i32 = 20;

/// Two brokers. The first one is the controller.
struct Pair {
    zookeeper: ZkServer,
    brokers: [(BrokerConfig, Process); 2],
}

impl Pair {
    fn start(dir: &Path, lines: &[&str]) -> Self {
        let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
        let brokers = [0, 1].map(|id| {
            let home = dir.join(id.to_string());
            let config = BrokerConfig::new(&home, id, &zookeeper.connect_string(), lines);
            let process = config.start();
            (config, process)
        });
        Self { zookeeper, brokers }
    }

    fn connect(&self) -> RawKafka {
        RawKafka::connect(self.brokers[0].0.addr()).unwrap()
    }

    fn create_topic(&self) {
        let request = create_on("t", (0..PARTITIONS).map(|_| vec![1, 0]));
        wait_until("the topic", || {
            let made = self.connect().call(4, &request).unwrap();
            made.topics[0].error_code == ErrorCode::NONE
        });
        wait_until("broker 1 to lead", || self.led_by(1));
    }

    /// Whether a broker leads every partition.
    fn led_by(&self, broker: i32) -> bool {
        let known = self.connect().call(5, &metadata("t", false)).unwrap();
        let partitions = &known.topics[0].partitions;
        !partitions.is_empty() && partitions.iter().all(|p| p.leader_id == broker)
    }

    /// Writes the leader and the ISR of partition 0.
    fn write_state(&self, leader: i32, isr: &[i32]) -> ZkClient {
        let state = format!(
            "{{\"controller_epoch\":1,\"leader\":{leader},\"version\":1,\"leader_epoch\":9,\"isr\":{isr:?}}}"
        );
        let mut client = ZkClient::connect(self.zookeeper.addr(), 10_000).unwrap();
        let request = SetDataRequest {
            path: "/brokers/topics/t/partitions/0/state",
            data: Some(state.as_bytes()),
            version: -1,
        };
        client.must(OpCode::SetData, &request);
        client
    }

    /// Writes the state, and starts a new controller that reads it.
    fn write_for_new_controller(&self, leader: i32, isr: &[i32]) {
        let controller = DeleteRequest { path: "/controller", version: -1 };
        let mut client = self.write_state(leader, isr);
        client.must(OpCode::Delete, &controller);
    }

    /// Writes the state, and notifies the current controller, as leaders before 2.7 do.
    fn write_and_notify(&self, leader: i32, isr: &[i32]) {
        let notification = CreateRequest {
            path: "/isr_change_notification/isr_change_",
            data: Some(br#"{"version":1,"partitions":[{"topic":"t","partition":0}]}"#),
            acl: vec![Acl::OPEN],
            flags: CreateMode::PersistentSequential as i32,
        };
        let mut client = self.write_state(leader, isr);
        client.must(OpCode::Create, &notification);
    }

    /// Waits until partition 0 is led by broker 1 again.
    #[track_caller]
    fn await_preferred(&self) {
        let mut client = ZkClient::connect(self.zookeeper.addr(), 10_000).unwrap();
        let request =
            PathWatchRequest { path: "/brokers/topics/t/partitions/0/state", watch: false };
        wait_until("the preferred leader", || {
            let data = client.must(OpCode::GetData, &request);
            String::from_utf8_lossy(&data).contains("\"leader\":1,") && self.led_by(1)
        });
    }
}

/// One partition of twenty is elsewhere, which is less than the 10 % that are allowed by default.
#[test]
fn leadership_moves_back_as_soon_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let lines =
        ["leader.imbalance.check.interval.seconds=1", "leader.imbalance.per.broker.percentage=4"];
    let pair = Pair::start(dir.path(), &lines);
    pair.create_topic();
    // what the first look of a controller finds, whatever the interval is
    pair.write_for_new_controller(0, &[0, 1]);
    pair.await_preferred();
    pair.write_and_notify(0, &[0, 1]);
    pair.await_preferred();
}

/// The interval is five minutes, but a controller looks soon after its election.
#[test]
fn leadership_moves_back_under_a_new_controller() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["leader.imbalance.per.broker.percentage=4"];
    let pair = Pair::start(dir.path(), &lines);
    pair.create_topic();
    pair.write_for_new_controller(0, &[0, 1]);
    pair.await_preferred();
}

/// A controller that does not answer is asked as often as configured.
#[test]
fn a_controlled_shutdown_is_tried_as_often_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["controlled.shutdown.max.retries=7", "controlled.shutdown.retry.backoff.ms=10"];
    let mut pair = Pair::start(dir.path(), &lines);
    pair.create_topic();
    let [(_, controller), (_, process)] = &mut pair.brokers;
    // its session lives on for seconds
    controller.kill();
    assert!(process.stop().success());
    let log = process.log();
    let tries = log.matches("controlled shutdown: ");
    assert_eq!(tries.count(), 7, "{log}");
}

#[test]
fn topics_and_leaders_are_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let lines = [
        "broker.rack=r1",
        "default.replication.factor=2",
        "controlled.shutdown.enable=false",
        "unclean.leader.election.enable=true",
    ];
    let mut pair = Pair::start(dir.path(), &lines);
    pair.create_topic();
    let mut broker = pair.connect();
    broker.await_leaders("made-by-asking");
    let known = broker.call(5, &metadata("made-by-asking", false)).unwrap();
    assert_eq!(known.topics[0].partitions[0].replica_nodes.len(), 2);
    let racks = known.brokers.iter().map(|broker| broker.rack.as_deref());
    assert_eq!(racks.collect::<Vec<_>>(), [Some("r1"); 2]);
    // no other replica is in sync, and no controlled shutdown is requested
    pair.write_for_new_controller(1, &[1]);
    let (_, process) = &mut pair.brokers[1];
    assert!(process.stop().success());
    assert!(!process.log().contains("ontrolled shutdown"));
    wait_until("a leader that is not in sync", || pair.led_by(0));
}

#[test]
fn offsets_larger_than_their_buffer_are_read_and_logged() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let home = dir.path().join("kafka");
    let lines = ["offsets.load.buffer.size=50"];
    let config = BrokerConfig::new(&home, 0, &zookeeper.connect_string(), &lines);
    let mut process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    broker.await_leaders("t");
    broker.await_leaders("__consumer_offsets");
    let commit = OffsetCommitRequest {
        group_id: "g".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_until("a commit", || {
        let answer = broker.call(8, &commit).unwrap();
        answer.topics[0].partitions[0].error_code == ErrorCode::NONE
    });
    assert!(process.stop().success());
    let process = config.start();
    wait_until("the offsets to be read", || {
        process.log().contains("more than offsets.load.buffer.size=50")
    });
}
