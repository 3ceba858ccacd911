//! A node meets a student's machine: an emptied folder, Debian's loopback address, and options for Java.

use std::fs;
use std::net::{Ipv6Addr, TcpStream};
use std::path::Path;
use std::process::Command;

use harness::broker::node::{NodeConfig, await_started};
use harness::netns::{self, Net};
use harness::proc::{Process, binary, repo_root, run, skipped, wait_until};

use super::{configure_without_voters, tool};

/// Moves the test into a network of its own, or skips it.
fn enter_network() -> Option<Net> {
    if let Some(reason) = netns::unavailable() {
        skipped(&reason);
        return None;
    }
    let net = Net::new(1).unwrap();
    net.enter();
    Some(net)
}

fn broker_command(file: &Path) -> Command {
    let mut command = Command::new(binary("broker"));
    command.arg(file).env_remove("LOG_DIR");
    command
}

/// Runs the format that a log advises, as it is printed.
fn follow_advice(log: &str) {
    let (_, rest) = log.rsplit_once("kafka-storage.sh format").unwrap();
    let (options, _) = rest.split_once("server.properties").unwrap();
    let line = format!("kafka-storage.sh format{options}server.properties");

    let mut shell = Command::new("sh");
    shell.arg("-c").arg(line.replace("kafka-storage.sh", "\"$0\" kafka-storage"));
    shell.arg(binary("kafka-tools"));
    run(shell, b"").success();
}

#[test]
fn advice_for_a_forgotten_format_starts_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    configure_without_voters(&node, &node, &[]);

    follow_advice(&node.refusal());
    let _node = node.start();
    tool(&format!("kafka-cluster cluster-id -b {}", node.addr()), "").success();
}

#[test]
fn node_that_names_another_controller_is_not_advised_to_found_a_cluster() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [first, second] = dirs.each_ref().map(|dir| NodeConfig::single(dir.path(), &[]));
    configure_without_voters(&second, &first, &[]);

    let refusal = second.refusal();
    assert!(
        refusal.contains("ID_OF_THE_CLUSTER") && !refusal.contains("--standalone"),
        "{refusal}"
    );
}

#[test]
fn advice_for_a_further_disk_starts_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    let one = format!("log.dirs={}", dir.path().join("first").display());
    let both = format!("{one},{}", dir.path().join("second").display());

    for log_dirs in [one, both] {
        configure_without_voters(&node, &node, &[&log_dirs]);
        follow_advice(&node.refusal());
        node.start().stop();
    }
}

#[test]
fn shipped_file_on_an_empty_folder_names_the_format_while_it_waits() {
    let Some(_net) = enter_network() else { return };
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.properties");
    let sample = fs::read_to_string(repo_root().join("conf/server.properties")).unwrap();
    let sample = sample.replace("/tmp/kafka-logs", dir.path().join("logs").to_str().unwrap());
    let sample = sample.replace("#listeners=PLAINTEXT://:", "listeners=PLAINTEXT://localhost:");
    fs::write(&file, sample.replace("timeout.ms=18000", "timeout.ms=600000")).unwrap();

    let mut first = Process::spawn("broker", broker_command(&file), &dir.path().join("first"));
    wait_until("the advice", || first.log().contains("kafka-storage.sh format"));
    first.kill();

    follow_advice(&first.log());
    await_started(&mut Process::spawn("node", broker_command(&file), &dir.path().join("second")));
}

#[test]
fn voter_on_loopback_blames_its_own_listener() {
    let Some(net) = enter_network() else { return };
    let dir = tempfile::tempdir().unwrap();
    let voters = format!("controller.quorum.voters=1@127.0.1.1:9093,2@{}:9093", net.addr(1));
    let listeners = "listeners=PLAINTEXT://127.0.1.1:9092,CONTROLLER://127.0.1.1:9093";
    let node = NodeConfig::single(dir.path(), &[&voters, listeners]);
    node.format();

    let process = node.spawn();
    wait_until("a warning", || process.log().contains("no quorum answers"));
    let log = process.log();
    assert!(log.contains("is 127.0.1.1 here") && !log.contains("start more than half"), "{log}");
}

#[test]
fn option_for_ipv4_applies_to_the_controller() {
    let Some(_net) = enter_network() else { return };
    let dir = tempfile::tempdir().unwrap();
    let listeners = "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093";
    let node =
        NodeConfig::single(dir.path(), &["controller.quorum.voters=1@127.0.0.1:9093", listeners]);
    node.format();

    for is_ipv4_only in [false, true] {
        let mut command = broker_command(&node.file());
        command.env("KAFKA_OPTS", format!("-Djava.net.preferIPv4Stack={is_ipv4_only}"));
        let mut process =
            Process::spawn("node", command, &dir.path().join(is_ipv4_only.to_string()));
        await_started(&mut process);

        assert_eq!(TcpStream::connect((Ipv6Addr::LOCALHOST, 9093)).is_err(), is_ipv4_only);
        process.stop();
    }
}
