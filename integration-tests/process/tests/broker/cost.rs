//! Bounds on the allocations and system calls of the common requests. A change that adds a switch of threads or a copy to
//! their paths fails here, on any machine.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::Path;

use bytes::Bytes;
use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, produce};
use harness::proc::{Budget, CostMeter, Process, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::records::{BatchBuilder, BatchOptions};

const TOPIC: &str = "counted";

/// Brokers with one partition, which the first one leads.
struct Counted {
    meter: CostMeter,
    leader: RawKafka,
    brokers: Vec<Process>,
    _zookeeper: ZkServer,
}

impl Counted {
    fn start(dir: &Path, count: i32, syncs: bool) -> Self {
        let (meter, zookeeper) = (CostMeter::new(dir), ZkConfig::new(&dir.join("zk")).start_ours());
        let lines = [
            "log.retention.ms=-1",
            &format!("min.insync.replicas={count}"),
            &format!("log.flush.before.ack={syncs}"),
        ];
        let connect = zookeeper.connect_string();
        let config = |id: i32| BrokerConfig::new(&dir.join(id.to_string()), id, &connect, &lines);
        let configs: Vec<_> = (1..=count).map(config).collect();
        let brokers = configs.iter().map(|config| config.start_with(&meter.variables()));
        let brokers = brokers.collect();
        let create = create_on(TOPIC, [(1..=count).collect()]);
        wait_until("a controller to create the topic", || {
            configs.iter().any(|config| {
                let answer = RawKafka::connect(config.addr()).unwrap().call(5, &create);
                answer.unwrap().topics[0].error_code == ErrorCode::NONE
            })
        });
        let mut leader = RawKafka::connect(configs[0].addr()).unwrap();
        wait_until("a first record", || append(&mut leader) == ErrorCode::NONE);
        Self { meter, leader, brokers, _zookeeper: zookeeper }
    }

    #[track_caller]
    fn check(&mut self, what: &str, budget: Budget, request: impl Fn(&mut RawKafka)) {
        let pids: Vec<u32> = self.brokers.iter().map(Process::pid).collect();
        self.meter.check(what, &pids, budget, || request(&mut self.leader));
    }
}

/// Appends a record of 1 KB with acks=all.
fn append(leader: &mut RawKafka) -> ErrorCode {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(&[7; 1000]), std::iter::empty());
    let request = produce(TOPIC, -1, Bytes::from(builder.build().unwrap()));
    leader.call(9, &request).unwrap().responses[0].partition_responses[0].error_code
}

#[test]
fn produce_and_fetch_stay_within_their_budgets() {
    let dir = tempfile::tempdir().unwrap();
    let mut one = Counted::start(dir.path(), 1, false);
    let budget = Budget { allocations: 12.0, system_calls: 7.0 };
    one.check("produce", budget, |leader| assert_eq!(append(leader), ErrorCode::NONE));

    let end = one.leader.append(TOPIC, {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1_700_000_000_000, None, Some(b"last"), std::iter::empty());
        builder.build().unwrap()
    });
    let budget = Budget { allocations: 19.0, system_calls: 8.0 };
    one.check("fetch", budget, |leader| {
        let answer = leader.call(12, &fetch(TOPIC, end.base_offset - 1)).unwrap();
        assert!(answer.responses[0].partitions[0].records.len() > 1000);
    });
}

#[test]
fn replicated_produce_stays_within_its_budget() {
    let dir = tempfile::tempdir().unwrap();
    let budget = Budget { allocations: 75.0, system_calls: 21.5 };
    Counted::start(dir.path(), 3, false).check("produce to three", budget, |leader| {
        assert_eq!(append(leader), ErrorCode::NONE);
    });
}

#[test]
fn synced_produce_stays_within_its_budget() {
    let dir = tempfile::tempdir().unwrap();
    let budget = Budget { allocations: 27.0, system_calls: 25.0 };
    Counted::start(dir.path(), 1, true).check("synced produce", budget, |leader| {
        assert_eq!(append(leader), ErrorCode::NONE);
    });
}

#[test]
fn follower_fetches_the_last_append_without_a_switch_of_threads() {
    let dir = tempfile::tempdir().unwrap();
    let mut two = Counted::start(dir.path(), 2, false);
    two.brokers.pop().unwrap().kill();

    let behind = FetchRequest { replica_id: 2, ..fetch(TOPIC, 0) };
    let budget = Budget { allocations: 23.0, system_calls: 5.0 };
    two.check("follower's fetch", budget, |leader| {
        let answer = leader.call(12, &behind).unwrap();
        assert!(answer.responses[0].partitions[0].records.len() > 1000);
    });
}
