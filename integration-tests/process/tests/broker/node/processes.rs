//! The two processes of a combined node start and end together.

use std::net::TcpListener;

use harness::broker::RawKafka;
use harness::broker::node::{CLUSTER_ID, NodeConfig, controller_pid, is_running};
use harness::proc::{Port, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::kafka::messages::metadata::MetadataRequest;

use super::{count_records, write_first_record};

fn signal(pid: u32, signal: Signal) {
    kill(Pid::from_raw(pid as i32), signal).unwrap();
}

#[test]
fn node_serves_with_the_typed_ids_and_says_that_it_is_not_kraft() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::cluster(dir.path(), &[(1001, "broker,controller")], &[]).remove(0);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1001);

    let known = RawKafka::connect(node.addr()).unwrap().call(4, &MetadataRequest::default());
    let known = known.unwrap();
    assert_eq!(known.cluster_id.as_deref(), Some(CLUSTER_ID));
    let brokers: Vec<_> =
        known.brokers.iter().map(|broker| (broker.node_id, broker.port)).collect();
    assert_eq!(brokers, [(1001, node.addr().port().into())]);
    assert!(process.log().contains("this is not KRaft"));
    assert!(process.log().contains("Transitioning from RECOVERY to RUNNING"));

    let controller = controller_pid(process.pid());
    assert!(process.stop().success());
    assert!(!is_running(controller));

    let _process = node.start();
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn kill_of_either_process_ends_the_other() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1);

    let controller = controller_pid(process.pid());
    process.kill();
    wait_until("the controller to end", || !is_running(controller));

    let mut process = node.start();
    signal(controller_pid(process.pid()), Signal::SIGKILL);
    assert_eq!(process.wait().code(), Some(1));
    assert!(process.log().contains("zk-server has ended, so this node stops"));

    let _process = node.start();
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn signal_to_the_controller_stops_the_broker_first() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let mut process = node.start();

    signal(controller_pid(process.pid()), Signal::SIGTERM);
    assert!(process.wait().success());

    let log = process.log();
    let broker_ends = log.find("shut down completed").unwrap();
    assert!(broker_ends < log.find("[Controller] Exiting normally").unwrap());
}

#[test]
fn taken_port_of_the_controller_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let _taken = TcpListener::bind(node.controller_addr()).unwrap();

    let log = node.refusal();
    let last = log.lines().last().unwrap();
    assert!(last.contains("properties, line 5: the controller did not start"), "{last}");
    assert!(last.contains("write listeners=") && !log.contains("zoo.cfg"), "{log}");
    assert!(last.contains(&node.controller_addr().port().to_string()), "{last}");
}

#[test]
fn lone_node_may_advertise_a_port_that_only_its_clients_reach() {
    let dir = tempfile::tempdir().unwrap();
    let forwarded = Port::reserve();
    let advertised = format!("advertised.listeners=PLAINTEXT://{}", forwarded.addr());
    let node = NodeConfig::single(dir.path(), &[&advertised]);
    node.format();

    let _process = node.start();
    write_first_record(node.addr(), 1);
}

#[test]
fn broker_waits_for_its_controller() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = NodeConfig::cluster(dir.path(), &[(0, "controller"), (1, "broker")], &[]);
    nodes.iter().for_each(NodeConfig::format);

    let mut broker = nodes[1].spawn();
    wait_until("a line about the quorum", || broker.log().contains("no quorum answers"));
    let _controller = nodes[0].start();

    harness::broker::node::await_started(&mut broker);
    write_first_record(nodes[1].addr(), 1);
}
