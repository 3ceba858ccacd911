//! `kafka-storage.sh convert` turns nodes into ordinary brokers and ZooKeeper servers, ours or Apache's.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use harness::broker::node::{CLUSTER_ID, COMBINED, NodeConfig};
use harness::java_or_skip;
use harness::peers::{Java, broker_count};
use harness::proc::{Finished, Port, Process, binary, wait_until};
use harness::zk::serves;
use tempfile::TempDir;

use super::quorum::{format_cluster, start_all};
use super::storage::{ALICE, scram_lines, write_login};
use super::{TOPIC, configure_without_voters, count_records, read_tree, tool, write_first_record};

const EXECUTE: &str = "--execute";

fn target(node: &NodeConfig) -> PathBuf {
    node.log_dir().with_file_name("converted")
}

fn convert_to(node: &NodeConfig, target: &Path, options: &[&str]) -> Finished {
    node.storage(&[&["convert", "--to", target.to_str().unwrap()], options].concat())
}

fn convert(node: &NodeConfig, options: &[&str]) -> Finished {
    convert_to(node, &target(node), options)
}

/// Runs a conversion that must fail with these words, and change nothing below `dir`.
#[track_caller]
fn assert_refused(dir: &Path, words: &str, conversion: impl FnOnce() -> Finished) {
    let before = read_tree(dir);
    let refused = conversion();
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(refused.stderr.contains(words), "{refused:?}");
    assert!(read_tree(dir) == before);
}

/// Starts a server from each file of this name that the conversions have written.
fn spawn_each(
    nodes: &[NodeConfig],
    name: &str,
    command: impl Fn(&Path) -> Command,
) -> Vec<Process> {
    let files = nodes.iter().map(|node| target(node).join(name)).filter(|file| file.exists());
    let spawn = |file: PathBuf| {
        let mut command = command(file.parent().unwrap());
        command.arg(&file).env_remove("LOG_DIR");
        Process::spawn(name, command, &file.with_extension("log"))
    };
    files.map(spawn).collect()
}

/// Starts Apache's servers if `java` is given, and otherwise ours.
#[track_caller]
fn start_converted(nodes: &[NodeConfig], java: Option<Java>) -> Vec<Process> {
    const ZOOKEEPER: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

    let mut servers = spawn_each(nodes, "zoo.cfg", |_| match java {
        Some(java) => java.command("zookeeper-3.9.5", &[], ZOOKEEPER),
        None => Command::new(binary("zk-server")),
    });
    let begun = Instant::now();
    for node in nodes.iter().filter(|node| target(node).join("zoo.cfg").exists()) {
        wait_until("ZooKeeper to serve", || {
            servers.iter_mut().for_each(Process::assert_running);
            serves(node.controller_addr(), begun)
        });
    }

    let mut brokers = spawn_each(nodes, "server.properties", |dir| match java {
        Some(java) => {
            let temporary = format!("-Djava.io.tmpdir={}", dir.display());
            java.command("kafka-3.9.2", &["-Xmx512m", &temporary], "kafka.Kafka")
        }
        None => Command::new(binary("broker")),
    });
    let count = brokers.len() as i32;
    for node in nodes.iter().filter(|node| target(node).join("server.properties").exists()) {
        wait_until("all brokers", || {
            brokers.iter_mut().for_each(Process::assert_running);
            broker_count(node.addr()) == Some(count)
        });
    }
    brokers.extend(servers);
    brokers
}

/// Writes two records, of which a group reads the first.
#[track_caller]
fn fill(node: &NodeConfig, replicas: usize) {
    let at = format!("--bootstrap-server {} --topic {TOPIC}", node.addr());
    tool(
        &format!(
            "kafka-topics {at} --create --replication-factor {replicas} --config retention.ms=-1"
        ),
        "",
    )
    .success();
    tool(&format!("kafka-console-producer {at} --request-required-acks -1"), "first\nsecond\n")
        .success();

    let read = tool(
        &format!("kafka-console-consumer {at} --group class --from-beginning --max-messages 1"),
        "",
    );
    assert_eq!(read.success(), "first\n");
}

/// Checks what [`fill`] has left. The group reads with these options.
#[track_caller]
fn assert_filled(node: &NodeConfig, of_group: &str) {
    let id = tool(&format!("kafka-cluster cluster-id -b {}", node.addr()), "").success();
    assert!(id.contains(CLUSTER_ID), "{id}");

    let at = format!("--bootstrap-server {} --topic {TOPIC}", node.addr());
    let read =
        tool(&format!("kafka-console-consumer {at} --partition 0 --offset 0 --max-messages 2"), "");
    assert_eq!(read.success(), "first\nsecond\n");
    assert!(
        tool(&format!("kafka-topics {at} --describe"), "").success().contains("retention.ms=-1")
    );

    let line = format!(
        "kafka-console-consumer {of_group} --topic {TOPIC} --group class --from-beginning --max-messages 1"
    );
    assert_eq!(tool(&line, "").success(), "second\n");
}

fn convert_protected_node(java: Option<Java>) {
    let dir = tempfile::tempdir().unwrap();
    let port = Port::reserve();
    let nodes = NodeConfig::cluster(dir.path(), &[(1001, COMBINED)], &[]);
    let node = &nodes[0];
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    configure_without_voters(
        node,
        node,
        &[&scram_lines(node, &port), authorizer, "super.users=User:ANONYMOUS"],
    );
    node.storage(&["format", "--standalone", "-t", CLUSTER_ID, "-S", ALICE]).success();

    let mut process = node.start();
    fill(node, 1);
    let grant =
        format!("--add --allow-principal User:alice --consumer --topic {TOPIC} --group class");
    tool(&format!("kafka-acls --bootstrap-server {} {grant}", node.addr()), "").success();
    process.stop();

    let before = read_tree(dir.path());
    let plan = convert(node, &[]).success();
    assert!(
        plan.contains("Warning: ZooKeeper does not get") && plan.contains("Nothing was changed"),
        "{plan}"
    );
    assert!(read_tree(dir.path()) == before);
    assert_refused(dir.path(), "less protection", || convert(node, &[EXECUTE]));

    convert(node, &[EXECUTE, "--allow-open-zookeeper"]).success();
    assert_eq!(fs::read(node.file()).ok(), before[&node.file()]);
    assert!(!node.quorum_dir().exists());
    assert!(node.refusal().contains("a second, empty quorum"));

    let _servers = start_converted(&nodes, java);
    let secure = format!("--bootstrap-server {}", port.addr());
    let login = write_login(dir.path(), "alice", "hush-1");
    assert_filled(node, &format!("{secure} --consumer.config {login}"));
    let denied = tool(
        &format!("kafka-topics {secure} --command-config {login} --delete --topic {TOPIC}"),
        "",
    );
    assert!(denied.stdout.to_lowercase().contains("authorization"), "{denied:?}");
}

#[test]
fn converted_node_keeps_its_records_offsets_acls_and_users() {
    convert_protected_node(None);
}

#[test]
fn apaches_servers_run_a_converted_node() {
    convert_protected_node(Some(java_or_skip!()));
}

fn convert_cluster(java: Option<Java>) {
    let dir = tempfile::tempdir().unwrap();
    let members = [(7, "broker"), (1001, COMBINED), (0, "controller"), (2, "controller")];
    let nodes = format_cluster(dir.path(), &members, &[]);
    let mut processes = start_all(&nodes);
    wait_until("two brokers", || {
        nodes[..2].iter().all(|node| broker_count(node.addr()) == Some(2))
    });
    fill(&nodes[0], 2);

    let ports = [(); 3].map(|()| [Port::reserve(), Port::reserve()]);
    let pairs = ports.each_ref().map(|[one, other]| format!("{}:{}", one.number(), other.number()));
    for (node, process) in nodes.iter().zip(&mut processes) {
        assert!(convert(node, &[EXECUTE]).stderr.contains("A running process"));
        process.stop();
        convert(node, &[EXECUTE, "--peer-ports", &pairs.join(",")]).success();
    }

    let _servers = start_converted(&nodes, java);
    assert_filled(&nodes[0], &format!("--bootstrap-server {}", nodes[1].addr()));
}

#[test]
fn three_voters_and_separate_roles_are_converted_node_by_node() {
    convert_cluster(None);
}

#[test]
fn apaches_servers_run_a_converted_cluster() {
    convert_cluster(Some(java_or_skip!()));
}

/// Returns a stopped node that has a record and a second log directory.
fn stopped_node(dir: &Path) -> NodeConfig {
    let log_dirs = format!("log.dirs={0}/logs,{0}/second", dir.display());
    let node = NodeConfig::single(dir, &[&log_dirs]);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1);
    process.stop();
    node
}

#[test]
fn conversion_continues_after_a_failure_of_each_step() {
    let dir = tempfile::tempdir().unwrap();
    let node = stopped_node(dir.path());
    let interrupt = |words: &str| {
        let failed = convert(&node, &[EXECUTE]);
        assert!(
            failed.stderr.contains(words) && failed.stderr.contains("unfinished"),
            "{failed:?}"
        );
        assert!(node.refusal().contains("conversion of this node is unfinished"));
    };

    // A link without a target stops the copy, and a folder in the place of a temporary file stops a write.
    let link = node.quorum_dir().join("version-2/dangling");
    symlink("nowhere", &link).unwrap();
    interrupt("dangling");
    fs::remove_file(link).unwrap();
    assert_refused(dir.path(), "has begun with", || {
        convert_to(&node, &dir.path().join("other"), &[EXECUTE])
    });

    let obstacles = [
        "converted/zoo.cfg",
        "converted/server.properties",
        "second/meta.properties",
        "logs/meta.properties",
    ];
    let obstacles = obstacles.map(|name| (name, dir.path().join(format!("{name}.tmp"))));
    obstacles.iter().for_each(|(_, path)| fs::create_dir(path).unwrap());
    for (name, path) in obstacles {
        interrupt(name);
        fs::remove_dir(path).unwrap();
    }

    // An interrupted removal leaves some of the files.
    let name = "version-2/snapshot.0";
    fs::create_dir_all(node.quorum_dir().join("version-2")).unwrap();
    fs::copy(target(&node).join("zookeeper").join(name), node.quorum_dir().join(name)).unwrap();
    convert(&node, &[EXECUTE]).success();
    assert!(!node.quorum_dir().exists());
    assert!(convert(&node, &[EXECUTE]).success().contains("converted already"));

    let _servers = start_converted(std::slice::from_ref(&node), None);
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn quorum_data_stays_if_its_copy_differs() {
    let dir = tempfile::tempdir().unwrap();
    let node = stopped_node(dir.path());
    fs::create_dir_all(target(&node).join("zoo.cfg.tmp")).unwrap();
    assert_eq!(convert(&node, &[EXECUTE]).status.code(), Some(1));
    fs::remove_dir(target(&node).join("zoo.cfg.tmp")).unwrap();

    let name = "version-2/snapshot.0";
    let mut bytes = fs::read(target(&node).join("zookeeper").join(name)).unwrap();
    bytes[0] ^= 1;
    fs::create_dir_all(node.quorum_dir().join("version-2")).unwrap();
    fs::write(node.quorum_dir().join(name), bytes).unwrap();
    assert_refused(dir.path(), "the copy differs", || convert(&node, &[EXECUTE]));
}

#[test]
fn conversion_replaces_nothing_and_needs_the_quorums_data() {
    let dir = tempfile::tempdir().unwrap();
    let node = stopped_node(dir.path());
    let refuse = |target: &Path, words| {
        assert_refused(dir.path(), words, || convert_to(&node, target, &[EXECUTE]))
    };

    refuse(dir.path(), "server.properties exists already");
    fs::create_dir_all(dir.path().join("taken/zookeeper")).unwrap();
    refuse(&dir.path().join("taken"), "zookeeper exists already");
    symlink(node.log_dir(), dir.path().join("link")).unwrap();
    refuse(&dir.path().join("link/inside"), "name one outside of");

    fs::rename(node.quorum_dir(), dir.path().join("away")).unwrap();
    refuse(&target(&node), "ZooKeeper would begin empty");
}

/// Returns a folder that outlasts a boot, and one in memory.
fn lasting_and_volatile_folders() -> (TempDir, TempDir) {
    let lasting = tempfile::tempdir_in("/var/tmp").unwrap();
    let volatile = tempfile::tempdir_in("/dev/shm").unwrap();
    (lasting, volatile)
}

#[test]
fn target_that_lasts_less_than_the_node_is_refused() {
    let (dir, in_memory) = lasting_and_volatile_folders();
    let node = stopped_node(dir.path());
    let temporary = tempfile::tempdir_in("/tmp").unwrap();
    let link = dir.path().join("link");
    symlink(in_memory.path(), &link).unwrap();

    for folder in [in_memory.path(), temporary.path(), &link] {
        for options in [&[][..], &[EXECUTE]] {
            let conversion = || convert_to(&node, &folder.join("converted"), options);
            assert_refused(dir.path(), "lasts less than the data in", conversion);
            assert!(!folder.join("converted").exists());
        }
    }

    let _process = node.start();
    assert_eq!(count_records(node.addr()), 1);
}

#[test]
fn unfinished_conversion_finishes_in_a_folder_that_does_not_last() {
    let (dir, in_memory) = lasting_and_volatile_folders();
    let node = stopped_node(dir.path());
    // A release that accepted any folder was interrupted after its first step, and a boot has emptied the memory.
    let target = in_memory.path().join("gone/converted");
    let file = node.log_dir().join("meta.properties");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{text}converted.to={}\n", target.display())).unwrap();

    let output = convert_to(&node, &target, &[EXECUTE]).success();
    assert!(output.contains("Warning: ") && output.contains("is in memory"), "{output}");
    assert!(target.join("zookeeper/version-2").is_dir());
}
