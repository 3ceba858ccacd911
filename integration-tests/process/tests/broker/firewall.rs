//! A proxy that ends looks like the end of the process behind it. A broker behind one keeps its partitions while it has
//! ZooKeeper. A broker that is replaced has stopped by then, and comes back by itself.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata, produce};
use harness::proc::{Firewall, Process, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions};

struct Behind {
    config: BrokerConfig,
    process: Process,
    /// between the other brokers and this one
    firewall: Firewall,
    /// between this broker and ZooKeeper
    to_zookeeper: Firewall,
}

fn one_record() -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"x"), std::iter::empty());
    produce("t", 1, batch.build().unwrap())
}

impl Behind {
    fn allow(&mut self) {
        self.firewall.allow(self.config.addr());
    }

    fn connect(&self) -> RawKafka {
        RawKafka::connect(self.config.addr()).unwrap()
    }

    /// Controller, leader, its epoch, and how many are in sync.
    fn state(&self) -> (i32, i32, i32, usize) {
        let known = self.connect().call(7, &metadata("t", false)).unwrap();
        let partitions = known.topics.first().map(|topic| &topic.partitions);
        let first = partitions.and_then(|all| all.first());
        first.map_or((-1, -1, -1, 0), |p| {
            let in_sync = p.isr_nodes.len();
            (known.controller_id, p.leader_id, p.leader_epoch, in_sync)
        })
    }

    /// The answer to a write with `acks=1`.
    fn write(&self) -> ErrorCode {
        let answer = self.connect().call(8, &one_record()).unwrap();
        answer.responses[0].partition_responses[0].error_code
    }

    fn await_line(&self, line: &str) {
        wait_until(line, || self.process.log().contains(line));
    }
}

/// Three brokers behind proxies, and a topic on all of them that broker 1 leads. Their sessions outlive the test, unless
/// `line` shortens them.
fn start(dir: &Path, line: &str) -> (ZkServer, Vec<Behind>) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let mut brokers = Vec::new();
    for id in 0..3 {
        let (mut firewall, mut to_zookeeper) = (Firewall::new(), Firewall::new());
        let address = format!("advertised.listeners=PLAINTEXT://{}", firewall.addr());
        let lines = [
            "zookeeper.session.timeout.ms=40000",
            "auto.leader.rebalance.enable=false",
            &address,
            line,
        ];
        let dir = dir.join(id.to_string());
        let config = BrokerConfig::new(&dir, id, &to_zookeeper.addr().to_string(), &lines);
        firewall.allow(config.addr());
        to_zookeeper.allow(zookeeper.addr());
        let process = config.start();
        brokers.push(Behind { config, process, firewall, to_zookeeper });
    }
    let mut client = brokers[0].connect();
    wait_until("the topic to be made", || {
        let made = client.call(5, &create_on("t", [vec![1, 2, 0]])).unwrap();
        let code = made.topics[0].error_code;
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&code)
    });
    wait_until("all replicas to be in sync", || {
        brokers.iter().all(|broker| broker.state() == (0, 1, 0, 3))
    });
    (zookeeper, brokers)
}

fn await_all_in_sync(brokers: &[Behind], leader: i32) {
    wait_until("all replicas to be in sync", || {
        let mut all = brokers.iter().map(Behind::state);
        all.all(|(_, known, _, in_sync)| (known, in_sync) == (leader, 3))
    });
}

#[test]
fn brokers_behind_rejecting_firewalls_keep_their_roles() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), "");
    for broker in &mut brokers {
        broker.firewall.reject();
    }
    brokers[0].await_line("broker 1 does not answer, and keeps its partitions");
    brokers[1].await_line("broker 0 does not answer, and keeps its partitions");
    brokers.iter_mut().for_each(Behind::allow);
    await_all_in_sync(&brokers, 1);
    for broker in &brokers {
        // neither controller nor leader has changed
        assert_eq!(broker.state(), (0, 1, 0, 3));
    }
}

/// The last replica stays the leader in ZooKeeper, and a new controller may announce it again in the same epoch.
#[test]
fn other_brokers_hide_the_epoch_of_a_dead_leader_without_a_successor() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path(), "");
    let mut client = brokers[0].connect();
    client.call(5, &create_on("alone", [vec![1]])).unwrap();
    client.await_leaders("alone");
    brokers[1].to_zookeeper.reject();
    brokers[1].firewall.reject();
    let mut read_leader = || {
        let known = client.call(7, &metadata("alone", false)).unwrap();
        let partition = &known.topics[0].partitions[0];
        (partition.leader_id, partition.leader_epoch)
    };
    wait_until("no leader", || read_leader().0 == -1);
    assert_eq!(read_leader(), (-1, -1));
}

/// The broker still reaches the others, so they vouch for it until they take over.
#[test]
fn broker_behind_ended_proxies_has_stopped_when_it_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), "");
    brokers[1].to_zookeeper.reject();
    brokers[1].firewall.reject();
    wait_until("the successor", || brokers[2].write() == ErrorCode::NONE);
    assert_eq!(brokers[1].write(), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    brokers[0].await_line("broker 1 has died");
    // the controller cannot tell it yet which partitions it has lost
    brokers[1].to_zookeeper.allow(zookeeper.addr());
    brokers[1].await_line("has registered again");
    assert_eq!(brokers[1].write(), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    // librdkafka 2.4 would ignore a later leader of the epoch 0, if it had seen that epoch without one.
    let (_, leader, epoch, _) = brokers[1].state();
    assert_eq!((leader, epoch), (-1, -1));
    brokers[1].allow();
    await_all_in_sync(&brokers, 2);
}

#[test]
fn paused_broker_acknowledges_nothing_after_it_is_replaced() {
    for line in ["failover.lease.ms=3000", "zookeeper.session.timeout.ms=4000"] {
        let dir = tempfile::tempdir().unwrap();
        let (_zookeeper, brokers) = start(dir.path(), line);
        let mut client = brokers[1].connect();
        brokers[1].process.signal(Signal::SIGSTOP);
        wait_until("the successor", || brokers[2].write() == ErrorCode::NONE);
        client.send(8, &one_record()).unwrap();
        brokers[1].process.signal(Signal::SIGCONT);
        let answer = client.receive::<ProduceRequest>(8).unwrap();
        let code = answer.responses[0].partition_responses[0].error_code;
        assert_eq!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER, "{line}");
        await_all_in_sync(&brokers, 2);
    }
}

#[test]
fn leader_serves_without_zookeeper_while_its_followers_vouch() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), "failover.lease.ms=3000");
    drop(zookeeper);
    brokers[1].await_line("The lease of this broker has ended");
    wait_until("a write", || brokers[1].write() == ErrorCode::NONE);
    // for all that the leader knows, this follower has ZooKeeper and takes over
    brokers[2].firewall.reject();
    wait_until("a refusal", || brokers[1].write() == ErrorCode::NOT_LEADER_OR_FOLLOWER);
    brokers[2].allow();
    wait_until("a write", || brokers[1].write() == ErrorCode::NONE);
}

/// After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka would write the first batch again with a new epoch.
#[test]
fn batch_behind_a_retry_that_found_no_lease_is_retried_too() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), "failover.lease.ms=3000");
    let mut producer = brokers[1].connect();
    let mut send = |base_sequence| {
        let options =
            BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
        let mut builder = BatchBuilder::new(options);
        builder.append(-1, None, Some(b"x"), std::iter::empty());
        producer.append("t", builder.build().unwrap()).error_code
    };
    wait_until("the first batch", || send(0) == ErrorCode::NONE);

    drop(zookeeper);
    brokers[2].firewall.reject();
    wait_until("a refusal", || brokers[1].write() == ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!([send(0), send(1)], [ErrorCode::NOT_LEADER_OR_FOLLOWER; 2]);

    brokers[2].allow();
    wait_until("a write", || brokers[1].write() == ErrorCode::NONE);
    assert_eq!(send(2), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    for sequence in 0..3 {
        wait_until("the retry", || send(sequence) == ErrorCode::NONE);
    }
}

/// The end of its watcher shortens the leader's lease, and ZooKeeper is too late to renew it.
#[test]
fn leader_delays_answers_while_its_lease_is_in_doubt() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), "");
    brokers.iter_mut().for_each(|broker| broker.to_zookeeper.reject());
    brokers[0].process.kill();
    brokers[1].await_line("The lease of this broker has ended");
    let mut client = brokers[1].connect();
    let write = std::thread::spawn(move || client.call(8, &one_record()).unwrap());
    // A record with acks=0 needs no lease, and comes from a later connection.
    let mut later = brokers[1].connect();
    later.send(8, &ProduceRequest { acks: 0, ..one_record() }).unwrap();
    let segment = dir.path().join("1/logs/t-0/00000000000000000000.log");
    wait_until("the later record", || segment.metadata().unwrap().len() > 0);
    assert!(!write.is_finished());
    brokers[1].to_zookeeper.allow(zookeeper.addr());
    let answer = &write.join().unwrap().responses[0].partition_responses[0];
    assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::NONE, 1));
}

#[test]
fn silent_member_times_out_while_its_coordinator_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, mut brokers) = start(dir.path(), "offsets.topic.num.partitions=1");
    brokers[0].connect().call(5, &create_on("__consumer_offsets", [vec![1, 2, 0]])).unwrap();
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "any".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "any".into(), ..Default::default() }],
        ..Default::default()
    };
    let mut client = brokers[1].connect();
    wait_until("the member", || client.call(3, &join).unwrap().error_code.is_none());

    brokers.iter_mut().for_each(|broker| broker.to_zookeeper.reject());
    brokers[0].process.kill();
    brokers[1].await_line("The lease of this broker has ended");
    let write = std::thread::spawn(move || client.call(8, &one_record()).unwrap());
    brokers[1].await_line("sent no heartbeat for its session timeout");
    assert!(!write.is_finished(), "the lease is still in doubt");

    brokers[1].to_zookeeper.allow(zookeeper.addr());
    write.join().unwrap();
}

#[test]
fn killed_broker_without_a_lease_is_replaced_when_its_session_ends() {
    let dir = tempfile::tempdir().unwrap();
    let lines = "failover.lease.ms=-1\nzookeeper.session.timeout.ms=4000";
    let (_zookeeper, mut brokers) = start(dir.path(), lines);
    brokers[1].process.kill();
    brokers[1].firewall.reject();
    wait_until("the successor", || brokers[2].write() == ErrorCode::NONE);
    assert!(!brokers[0].process.log().contains("has died"));
}
