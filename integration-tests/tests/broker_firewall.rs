//! Firewalls that reject between brokers look like the end of a process. A broker behind one is replaced and comes back. A
//! broker that reaches no other broker declares none of them dead.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use integration_tests::broker::{BrokerConfig, RawKafka, create_on, metadata};
use integration_tests::proc::{Firewall, Process, wait_until};
use integration_tests::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;

struct Behind {
    config: BrokerConfig,
    process: Process,
    firewall: Firewall,
}

impl Behind {
    fn allow(&mut self) {
        self.firewall.allow(self.config.addr());
    }

    /// Controller, leader, its epoch, and how many are in sync.
    fn state(&self) -> (i32, i32, i32, usize) {
        let mut broker = RawKafka::connect(self.config.addr()).unwrap();
        let known = broker.call(7, &metadata("t", false)).unwrap();
        let partitions = known.topics.first().map(|topic| &topic.partitions);
        let first = partitions.and_then(|all| all.first());
        first.map_or((-1, -1, -1, 0), |p| {
            let in_sync = p.isr_nodes.len();
            (known.controller_id, p.leader_id, p.leader_epoch, in_sync)
        })
    }
}

/// Three brokers that reach each other through firewalls, and a topic on all of them. Their sessions outlive the test.
fn start(dir: &Path) -> (ZkServer, Vec<Behind>) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let mut brokers = Vec::new();
    for id in 0..3 {
        let mut firewall = Firewall::new();
        let address = format!("advertised.listeners=PLAINTEXT://{}", firewall.addr());
        let lines = ["zookeeper.session.timeout.ms=40000", &address];
        let dir = dir.join(id.to_string());
        let config = BrokerConfig::new(&dir, id, &zookeeper.connect_string(), &lines);
        firewall.allow(config.addr());
        let process = config.start();
        brokers.push(Behind {
            config,
            process,
            firewall,
        });
    }
    let mut client = RawKafka::connect(brokers[0].config.addr()).unwrap();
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

#[test]
fn a_broker_behind_a_firewall_comes_back() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path());
    brokers[1].firewall.reject();
    wait_until("another leader", || {
        let (controller, leader, _, in_sync) = brokers[0].state();
        (controller, leader, in_sync) == (0, 2, 2)
    });
    brokers[1].allow();
    wait_until("all replicas to be in sync", || {
        let mut all = brokers.iter().map(Behind::state);
        all.all(|(_, leader, _, in_sync)| (leader, in_sync) == (2, 3))
    });
}

#[test]
fn isolated_controller_keeps_brokers_registered() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, mut brokers) = start(dir.path());
    for broker in &mut brokers {
        broker.firewall.reject();
    }
    for broker in &brokers {
        let warning = "no other broker accepts any";
        wait_until("a warning", || broker.process.log().contains(warning));
    }
    brokers.iter_mut().for_each(Behind::allow);
    wait_until("all replicas to be in sync", || {
        brokers.iter().all(|broker| broker.state().3 == 3)
    });
    for broker in &brokers {
        // neither controller nor leader has changed
        assert_eq!(broker.state(), (0, 1, 0, 3));
    }
}
