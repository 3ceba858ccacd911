//! Nodes that get each other's addresses, as containers do, and names that are slow.
#![allow(clippy::print_stdout, reason = "a test: prints its seed and its steps")]

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::broker::node::{COMBINED, NodeConfig, await_started};
use harness::broker::{Client, RawKafka, create_on, metadata, produce};
use harness::proc::{Port, Process, let_time_pass, shim, wait_until};
use harness::rng::{Rng, seed};
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::stop_replica::{StopReplicaRequest, StopReplicaTopicV1};
use proto::kafka::{ErrorCode, Request};
use proto::records::BatchOptions;
use proto_client::kafka_client::identity::{broker_id_from_tags, broker_id_to_tags};

use super::quorum::{await_line, format_cluster, start_all};
use super::{TOPIC, count_records, write_first_record};
use crate::transactions::{batch, end_of};

const MEMBERS: [(i32, &str); 4] = [(1, "broker"), (2, "broker"), (3, "broker"), (9, "controller")];
/// The topic at index N prefers broker N + 1 as its leader.
const TOPICS: [&str; 3] = ["a", "b", "c"];
const TRANSACTIONAL_ID: &str = "writer";

/// The names that `shims/name_server.rs` answers for.
struct Names {
    library: PathBuf,
    folder: PathBuf,
}

impl Names {
    fn new(dir: &Path) -> Self {
        Self { library: shim("name_server", dir), folder: dir.to_owned() }
    }

    fn set(&self, id: i32, delay_ms: u64, address: Option<SocketAddr>) {
        let address = address.map(|address| address.ip().to_string()).unwrap_or_default();
        fs::write(self.folder.join(format!("k{id}.test")), format!("{delay_ms} {address}"))
            .unwrap();
    }

    fn spawn(&self, node: &NodeConfig) -> Process {
        node.spawn_with(&[("LD_PRELOAD", &self.library), ("TEST_NAMES", &self.folder)])
    }
}

/// Three brokers that advertise names, and listen at one port of different addresses.
struct Lab {
    nodes: Vec<NodeConfig>,
    processes: BTreeMap<i32, Process>,
    addrs: BTreeMap<i32, SocketAddr>,
    names: Names,
    port: Port,
}

impl Lab {
    fn start(dir: &Path) -> Self {
        let nodes = format_cluster(dir, &MEMBERS, &[]);
        let port = Port::reserve();
        let addr = |host: u8| (host.into(), SocketAddr::from(([127, 0, 0, host], port.number())));
        let addrs = [1, 2, 3].map(addr).into();
        let processes = [(9, nodes[3].start())].into();
        let mut lab = Self { nodes, processes, addrs, names: Names::new(dir), port };
        for id in 1..=3 {
            lab.names.set(id, 0, Some(lab.addrs[&id]));
            lab.spawn(id);
            await_started(lab.processes.get_mut(&id).unwrap());
        }

        let mut controller = RawKafka::connect(lab.addrs[&1]).unwrap();
        for (topic, replicas) in TOPICS.into_iter().zip([[1, 2, 3], [2, 3, 1], [3, 1, 2]]) {
            let created = controller.call(4, &create_on(topic, [replicas.to_vec()])).unwrap();
            assert_eq!(created.topics[0].error_code, ErrorCode::NONE);
        }
        lab
    }

    fn spawn(&mut self, id: i32) {
        let lines = format!(
            "listeners=PLAINTEXT://{}\nadvertised.listeners=PLAINTEXT://k{id}.test:{}\nmin.insync.replicas=2\n\
             transaction.state.log.num.partitions=1\nauto.leader.rebalance.enable=false",
            self.addrs[&id],
            self.port.number()
        );
        let node = &self.nodes[id as usize - 1];
        node.configure(&NodeConfig::voters(&self.nodes), &[&lines]);
        self.processes.insert(id, self.names.spawn(node));
    }

    /// Restarts two brokers with each other's address. Their names return only after their ports are open.
    fn swap(&mut self, rng: &mut Rng) {
        let pair = *rng.pick(&[[1, 2], [2, 1], [1, 3], [3, 1], [2, 3], [3, 2]]);
        let delay_ms = *rng.pick(&[0, 1500]);
        println!("brokers {pair:?} swap their addresses, and a lookup takes {delay_ms} ms");

        for id in pair {
            self.names.set(id, delay_ms, None);
            let mut process = self.processes.remove(&id).unwrap();
            if rng.chance(70) {
                process.kill();
            } else {
                process.stop();
            }
        }

        let [first, second] = pair.map(|id| self.addrs[&id]);
        self.addrs.extend(pair.into_iter().zip([second, first]));
        for id in pair {
            self.spawn(id);
        }
        for id in pair {
            await_line(&self.processes[&id], &["Registered broker"]);
            let_time_pass(Duration::from_millis(rng.below(500) as u64));
            self.names.set(id, delay_ms, Some(self.addrs[&id]));
        }
    }

    /// Waits until each broker serves, and knows that all replicas are in sync.
    fn await_whole(&mut self) {
        self.processes.values_mut().for_each(await_started);
        for addr in self.addrs.values() {
            let mut broker = RawKafka::connect(*addr).unwrap();
            for topic in TOPICS.into_iter().chain(["__transaction_state"]) {
                wait_until("three replicas in sync", || {
                    let answer = broker.call(7, &metadata(topic, false)).unwrap();
                    answer.topics[0].partitions.first().is_some_and(|one| one.isr_nodes.len() == 3)
                });
            }
        }
    }

    /// Sends a request to one broker after the other until one accepts it.
    #[track_caller]
    fn send<R: Request>(
        &self,
        version: i16,
        request: &R,
        code: fn(&R::Response) -> ErrorCode,
    ) -> R::Response {
        let mut client = Client::new(&self.addrs);
        let mut accepted = None;
        wait_until(R::KEY.name(), || {
            accepted = client.ask(version, request).ok().filter(|answer| code(answer).is_none());
            accepted.is_some()
        });
        accepted.unwrap()
    }
}

/// A producer that writes the same numbers to all topics.
struct Producer {
    id: i64,
    epoch: i16,
    count: i32,
}

impl Producer {
    fn new(lab: &Lab) -> Self {
        let find = FindCoordinatorRequest {
            key: TRANSACTIONAL_ID.into(),
            key_type: 1,
            ..Default::default()
        };
        lab.send(3, &find, |answer| answer.error_code);

        let init = InitProducerIdRequest {
            transactional_id: Some(TRANSACTIONAL_ID.into()),
            transaction_timeout_ms: 900_000,
            ..Default::default()
        };
        let answer = lab.send(4, &init, |answer| answer.error_code);
        Self { id: answer.producer_id, epoch: answer.producer_epoch, count: 0 }
    }

    fn write(&mut self, lab: &Lab) {
        for topic in TOPICS {
            let added = AddPartitionsToTxnTopic {
                name: topic.into(),
                partitions: vec![0],
                ..Default::default()
            };
            let add = AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: TRANSACTIONAL_ID.into(),
                v3_and_below_producer_id: self.id,
                v3_and_below_producer_epoch: self.epoch,
                v3_and_below_topics: vec![added],
                ..Default::default()
            };
            lab.send(2, &add, |answer| {
                ErrorCode(
                    answer.results_by_topic_v3_and_below[0].results_by_partition[0]
                        .partition_error_code,
                )
            });

            let options = BatchOptions {
                producer_id: self.id,
                producer_epoch: self.epoch,
                base_sequence: self.count,
                transactional: true,
                ..BatchOptions::default()
            };
            let mut request =
                produce(topic, -1, batch(options, std::iter::once(self.count.to_string())));
            request.transactional_id = Some(TRANSACTIONAL_ID.into());
            lab.send(8, &request, |answer| answer.responses[0].partition_responses[0].error_code);
        }
        self.count += 1;
    }

    fn commit(&self, lab: &Lab) {
        let end = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: true,
            ..Default::default()
        };
        lab.send(2, &end, |answer| answer.error_code);
    }
}

/// Each swap happens within a transaction.
fn swap_under_transactions(swaps: usize) {
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut rng = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let mut lab = Lab::start(dir.path());
    let mut producer = Producer::new(&lab);

    for _ in 0..swaps {
        producer.write(&lab);
        lab.swap(&mut rng);
        producer.write(&lab);
        producer.commit(&lab);
        lab.await_whole();
    }

    for topic in TOPICS {
        let leader = Client::new(&lab.addrs).leader(topic, 0).unwrap();
        let mut leader = RawKafka::connect(lab.addrs[&leader]).unwrap();
        wait_until("the last commit", || {
            end_of(&mut leader, topic, 1) == end_of(&mut leader, topic, 0)
        });

        // The value of a transaction's marker is not a number.
        let records = leader.read_to_end(topic, 0);
        let numbers: Vec<i32> = records.iter().flat_map(|(_, value)| value.parse()).collect();
        assert_eq!(numbers, Vec::from_iter(0..producer.count), "{topic}");
    }
}

#[test]
fn swapped_addresses_lose_nothing_and_leave_no_broker_out() {
    swap_under_transactions(3);
}

#[test]
#[ignore = "further seeds"]
fn fifty_swaps_lose_nothing_and_leave_no_broker_out() {
    swap_under_transactions(50);
}

/// A broker names no id on a listener for clients, and so stands for one of Apache's.
#[test]
fn follower_leaves_a_broker_without_an_id_that_only_refuses() {
    let dir = tempfile::tempdir().unwrap();
    let mut lab = Lab::start(dir.path());
    let mut producer = Producer::new(&lab);

    let stranger = NodeConfig::single(&dir.path().join("stranger"), &[]);
    let wrong = SocketAddr::from(([127, 0, 0, 4], lab.port.number()));
    add_listener_for_clients(&stranger, wrong);
    stranger.format();
    let _stranger = stranger.start();

    lab.processes.remove(&3).unwrap().stop();
    lab.names.set(2, 0, Some(wrong));
    lab.spawn(3);
    await_line(&lab.processes[&3], &["leaderId=2", "UNKNOWN_TOPIC"]);

    lab.names.set(2, 0, Some(lab.addrs[&2]));
    producer.write(&lab);
    lab.await_whole();
}

fn add_listener_for_clients(node: &NodeConfig, addr: SocketAddr) {
    let listeners = format!(
        "listeners=PLAINTEXT://{},CLIENTS://{addr},CONTROLLER://{}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT",
        node.addr(),
        node.controller_addr()
    );
    node.configure(&node.voter(), &[&listeners]);
}

#[test]
fn order_for_a_later_epoch_gets_no_answer_and_deletes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let _process = node.start();
    write_first_record(node.addr(), 1);

    let order = StopReplicaRequest {
        controller_epoch: 1,
        broker_epoch: 1 << 40,
        delete_partitions: true,
        topics: vec![StopReplicaTopicV1 {
            name: TOPIC.into(),
            partition_indexes: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    RawKafka::connect(node.addr()).unwrap().call(1, &order).unwrap_err();
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn only_a_broker_that_asks_learns_the_id() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    let for_clients = Port::reserve();
    add_listener_for_clients(&node, for_clients.addr());
    node.format();
    let _process = node.start();

    let ask = |addr, unknown_tags| {
        let request = ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "1".into(),
            unknown_tags,
        };
        broker_id_from_tags(
            &RawKafka::connect(addr).unwrap().call(3, &request).unwrap().unknown_tags,
        )
    };
    assert_eq!(ask(node.addr(), broker_id_to_tags(7)), Some(1));
    assert_eq!(ask(node.addr(), Default::default()), None);
    assert_eq!(ask(for_clients.addr(), broker_id_to_tags(7)), None);
}

#[test]
fn silent_name_of_an_absent_voter_delays_no_start() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = NodeConfig::cluster(dir.path(), &[(1, COMBINED), (2, COMBINED)], &[]);
    let names = Names::new(dir.path());
    names.set(3, 3_600_000, None);
    for node in &nodes {
        node.configure(&format!("{},3@k3.test:9093", NodeConfig::voters(&nodes)), &[]);
        node.format();
    }

    // Each session begins with a random voter.
    let _first = names.spawn(&nodes[0]);
    for _ in 0..3 {
        let mut second = names.spawn(&nodes[1]);
        await_started(&mut second);
        second.stop();
    }
}

#[test]
fn node_awaits_the_former_registration_of_its_address() {
    let dir = tempfile::tempdir().unwrap();
    let long_session = "broker.session.timeout.ms=600000";
    let nodes = format_cluster(dir.path(), &MEMBERS[1..], &[long_session]);
    let mut processes = start_all(&nodes);
    processes.iter_mut().rev().for_each(Process::kill);

    for (node, other) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
        let listeners = format!("listeners=PLAINTEXT://{}", other.addr());
        node.configure(&NodeConfig::voters(&nodes), &[&listeners]);
    }
    let _controller = nodes[2].start();
    let mut first = nodes[0].spawn();
    await_line(&first, &["broker 3 is registered with", "waiting"]);

    // Its start closes the session of its former run.
    let _second = nodes[1].start();
    await_started(&mut first);
}
