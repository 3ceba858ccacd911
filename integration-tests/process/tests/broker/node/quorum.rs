//! Several voters on the controllers' ports: they survive the loss of one, keep their data, and refuse foreign peers.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::broker::node::{CLUSTER_ID, COMBINED, NodeConfig, STARTED, await_started};
use harness::broker::{Client, RawKafka, create_on, metadata, produce};
use harness::java_or_skip;
use harness::load::kafka_load;
use harness::peers::broker_count;
use harness::proc::{Process, assert_three_of_five, run, wait_until};
use harness::zk::{ZkClient, four_letter};
use proto::kafka::ErrorCode;

use super::{TOPIC, count_records, forget_instance_id, write_first_record};

pub(super) const CONTROLLERS: [(i32, &str); 3] =
    [(1, "controller"), (2, "controller"), (3, "controller")];
const MARKER: &str = "/marker";

pub(super) fn format_cluster(
    dir: &Path,
    members: &[(i32, &'static str)],
    lines: &[&str],
) -> Vec<NodeConfig> {
    let nodes = NodeConfig::cluster(dir, members, lines);
    nodes.iter().for_each(NodeConfig::format);
    nodes
}

#[track_caller]
pub(super) fn start_all(nodes: &[NodeConfig]) -> Vec<Process> {
    let mut processes: Vec<Process> = nodes.iter().map(NodeConfig::spawn).collect();
    processes.iter_mut().for_each(await_started);
    processes
}

#[track_caller]
pub(super) fn await_line(process: &Process, parts: &[&str]) {
    let has_parts = |line: &str| parts.iter().all(|part| line.contains(part));
    wait_until(&format!("a line with {parts:?}"), || process.log().lines().any(has_parts));
}

fn format_again(node: &NodeConfig) {
    fs::remove_dir_all(node.log_dir()).unwrap();
    node.format();
}

fn is_serving(node: &NodeConfig) -> bool {
    four_letter(node.controller_addr(), "srvr").contains("Mode: ")
}

/// Runs a step in a new session of a node's voter, until the voter answers it.
#[track_caller]
fn with_session<T>(node: &NodeConfig, step: impl Fn(&mut ZkClient) -> Option<T>) -> T {
    let mut result = None;
    wait_until("the voter to answer", || {
        let client = ZkClient::connect(node.controller_addr(), 30_000);
        result = client.ok().and_then(|mut client| step(&mut client));
        result.is_some()
    });
    result.unwrap()
}

fn create_marker(node: &NodeConfig) {
    with_session(node, |client| client.create(MARKER, 0).ok());
}

fn has_marker(node: &NodeConfig) -> bool {
    with_session(node, |client| client.synced(MARKER).ok()).is_some()
}

/// Appends a record to all replicas in sync, and returns its offset.
#[track_caller]
fn append(client: &mut Client) -> i64 {
    let mut offset = None;
    wait_until("a record to be acknowledged", || {
        let request = produce(TOPIC, -1, kafka_load::batch(10).unwrap());
        let leader = client.leader(TOPIC, 0);
        let answer = leader.and_then(|id| client.call(id, 8, &request, Duration::from_mins(1)));
        let answer = answer.map(|mut all| all.responses.remove(0).partition_responses.remove(0));
        offset =
            answer.ok().filter(|one| one.error_code == ErrorCode::NONE).map(|it| it.base_offset);
        offset.is_some()
    });
    offset.unwrap()
}

#[test]
fn three_combined_nodes_lose_nothing_when_one_is_killed() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["min.insync.replicas=2", "auto.create.topics.enable=false"];
    let nodes = format_cluster(dir.path(), &[0, 1, 2].map(|id| (id, COMBINED)), &lines);
    let mut processes = start_all(&nodes);
    wait_until("three brokers", || nodes.iter().all(|node| broker_count(node.addr()) == Some(3)));

    // The killed node leads both the quorum and the partition.
    let leads = |node: &NodeConfig| four_letter(node.controller_addr(), "srvr").contains("leader");
    let victim = nodes.iter().position(leads).unwrap();
    let replicas = [0, 1, 2].map(|n| (victim as i32 + n) % 3).to_vec();
    let addrs: BTreeMap<_, _> = nodes.iter().map(|node| (node.id, node.addr())).collect();
    let mut client = Client::new(&addrs);
    wait_until("the topic", || {
        let created = client.ask(4, &create_on(TOPIC, [replicas.clone()]));
        let exists = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS];
        created.is_ok_and(|created| exists.contains(&created.topics[0].error_code))
    });

    let mut offsets = vec![append(&mut client)];
    processes[victim].kill();
    offsets.push(append(&mut client));
    processes[victim] = nodes[victim].start();
    offsets.push(append(&mut client));

    let leader = client.leader(TOPIC, 0).unwrap();
    let read = RawKafka::connect(addrs[&leader]).unwrap().read_to_end(TOPIC, 0);
    assert!(offsets.is_sorted_by(|earlier, later| earlier < later), "{offsets:?}");
    assert!(offsets.iter().all(|offset| read.iter().any(|(at, _)| at == offset)), "{read:?}");
}

#[test]
fn controllers_and_brokers_may_be_separate_and_have_any_ids() {
    let dir = tempfile::tempdir().unwrap();
    // The ids of the first two are equal in their lowest byte.
    let controllers = [0, 256, 1001].map(|id| (id, "controller"));
    let nodes = format_cluster(dir.path(), &[&controllers[..], &[(2000, "broker")]].concat(), &[]);
    let mut processes = start_all(&nodes);
    write_first_record(nodes[3].addr(), 2000);

    let prefix = |node| with_session(node, |client| Some(client.session >> 56));
    assert_eq!(nodes[..3].iter().map(prefix).collect::<Vec<_>>(), [1, 2, 3]);

    processes[2].kill();
    assert!(processes[3].stop().success());
    let _broker = nodes[3].start();
    assert_eq!(count_records(nodes[3].addr()), 1);
}

#[test]
fn voters_may_come_from_the_format() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &[&CONTROLLERS[..], &[(4, "broker")]].concat(), &[]);
    let bootstrap = format!("controller.quorum.bootstrap.servers={}", nodes[0].controller_addr());
    for node in &nodes {
        let voters = format!("controller.quorum.voters={}", NodeConfig::voters(&nodes));
        let text = fs::read_to_string(node.file()).unwrap();
        fs::write(node.file(), text.replace(&voters, &bootstrap)).unwrap();
    }
    for controller in &nodes[..3] {
        let file = controller.log_dir().join("meta.properties");
        let voters = format!("initial.voters={}\n", NodeConfig::voters(&nodes));
        fs::write(&file, fs::read_to_string(&file).unwrap() + &voters).unwrap();
    }

    let _processes = start_all(&nodes);
    write_first_record(nodes[3].addr(), 4);
    let modes = nodes[..3].iter().map(|node| four_letter(node.controller_addr(), "srvr"));
    assert_eq!(modes.filter(|text| text.contains("Mode: follower")).count(), 2);
}

#[test]
fn last_node_stops_without_a_quorum() {
    // Docker kills a container after 10 s.
    assert_three_of_five("a stop within Docker's time", || {
        stop_last_node() < Duration::from_secs(10)
    });
}

/// Returns the time that a node without a quorum needs to stop.
fn stop_last_node() -> Duration {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &[(1, COMBINED), CONTROLLERS[1], CONTROLLERS[2]], &[]);
    let mut processes = start_all(&nodes);
    write_first_record(nodes[0].addr(), 1);
    processes[1..].iter_mut().for_each(Process::kill);
    wait_until("the quorum to be lost", || !is_serving(&nodes[0]));

    let begun = Instant::now();
    assert!(processes[0].stop().success());
    begun.elapsed()
}

#[test]
fn fresh_voter_is_refilled_by_the_two_others() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &[]);
    let mut processes = start_all(&nodes);
    create_marker(&nodes[0]);

    // At the end, no folder of the beginning is left.
    for (node, process) in nodes.iter().zip(&mut processes) {
        process.stop();
        format_again(node);
        *process = node.start();
        assert!(has_marker(node));
    }
}

/// `change_folder` gets the quorum's folder of the voter that keeps its data.
fn check_fresh_majority(change_folder: fn(&Path)) {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &[]);
    let (old, fresh) = nodes.split_first().unwrap();
    let mut processes = start_all(&nodes);
    create_marker(old);
    assert!(has_marker(old));
    for process in &mut processes {
        process.stop();
    }
    change_folder(&old.quorum_dir());

    // With its second start, the new quorum has the later epoch. That alone would win an election.
    fresh.iter().for_each(format_again);
    for mut process in start_all(fresh) {
        process.stop();
    }
    let mut of_fresh = start_all(fresh);
    assert!(old.refusal().contains("has a new cluster with the same id"));

    // The voter protects its data also where an operator has overruled the node.
    forget_instance_id(old);
    let of_old = old.spawn();
    await_line(&of_old, &["Node 3 does not count as a voter", "two different quorums"]);
    await_line(&of_fresh[1], &["two different quorums"]);
    await_line(&of_old, &[STARTED]);
    assert!(!is_serving(old));
    assert!(!has_marker(&fresh[0]));

    // The remedy of that line: fresh voters take the data of one that runs.
    for (node, process) in fresh.iter().zip(&mut of_fresh) {
        process.stop();
        format_again(node);
    }
    let _of_fresh = start_all(fresh);
    assert!(nodes.iter().all(has_marker));
}

#[test]
fn two_fresh_voters_never_overwrite_the_third() {
    check_fresh_majority(|_| {});
}

#[test]
fn two_fresh_voters_never_overwrite_a_restored_backup() {
    check_fresh_majority(|folder| fs::remove_file(folder.join("membership")).unwrap());
}

#[test]
fn voters_of_another_cluster_or_list_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &[]);
    let file = nodes[1].log_dir().join("meta.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(CLUSTER_ID, "other-id")).unwrap();
    nodes[2].configure(&nodes[2].voter(), &[]);

    let first = nodes[0].spawn();
    let mut second = nodes[1].spawn();
    for process in [&first, &second] {
        await_line(process, &["does not count as a voter", CLUSTER_ID, "other-id"]);
    }
    assert!(!nodes[..2].iter().any(is_serving));
    second.stop();

    let third = nodes[2].start();
    let lone_list = format!("voters {},", nodes[2].voter());
    await_line(&first, &["Node 3 does not count", &lone_list, &NodeConfig::voters(&nodes)]);
    await_line(&third, &["Closing the connection of 127.", &NodeConfig::voters(&nodes)]);
    assert!(!is_serving(&nodes[0]));
}

#[test]
fn kafka_request_on_the_controllers_port_is_logged_once() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &CONTROLLERS[..1], &[]);
    let mut process = nodes[0].start();
    for _ in 0..3 {
        let mut client = RawKafka::connect(nodes[0].controller_addr()).unwrap();
        assert!(client.call(5, &metadata(TOPIC, false)).is_err());
    }

    assert!(is_serving(&nodes[0]));
    process.stop();
    let log = process.log();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("sent a Kafka request")).collect();
    assert_matches!(lines[..], [line] if line.contains("connection of 127."), "{log}");
}

#[test]
fn controller_of_apache_never_counts_as_a_voter() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let nodes =
        NodeConfig::cluster(dir.path(), &[&CONTROLLERS[..], &[(4, "broker")]].concat(), &[]);
    let [ours, _absent, apaches, broker] = &nodes[..] else { panic!("four nodes") };

    let mut format = java.command("kafka-4.4.0", &[], "kafka.tools.StorageTool");
    format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(apaches.file());
    run(format, b"").success();
    let tmp = format!("-Djava.io.tmpdir={}", dir.path().display());
    let mut command = java.command("kafka-4.4.0", &["-Xmx256m", &tmp], "kafka.Kafka");
    command.arg(apaches.file()).current_dir(dir.path());
    let _apaches = Process::spawn("Apache's controller", command, &dir.path().join("apache.log"));

    ours.format();
    let process = ours.spawn();
    let address = apaches.controller_addr().to_string();
    await_line(&process, &["Node 3 does not count as a voter", &address, "a Kafka server answers"]);
    await_line(&process, &["Closing the connection of 127.", "sent a Kafka request"]);
    assert!(!is_serving(ours));

    broker.configure(&apaches.voter(), &[]);
    broker.format();
    let log = broker.refusal();
    assert!(log.contains(&format!("a Kafka server answers at {address}")), "{log}");
}
