//! `--temporary` gives a test a broker, and leaves nothing behind.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use harness::broker::node::{children, controller_pid, is_running};
use harness::proc::{binary, run, wait_until};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{count_records, write_first_record};

fn command(parent: &Path) -> Command {
    let mut command = Command::new(binary("broker"));
    command.arg("--temporary").env("TMPDIR", parent).process_group(0);
    command
}

/// Returns the node and the address that it has printed.
fn start(parent: &Path) -> (Child, SocketAddr) {
    start_with(parent, &[])
}

fn start_with(parent: &Path, overrides: &[&str]) -> (Child, SocketAddr) {
    let mut command = command(parent);
    command.args(overrides.iter().flat_map(|line| ["--override", line]));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = command.spawn().unwrap();

    let mut line = String::new();
    BufReader::new(node.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    (node, line.trim_end().parse().unwrap())
}

fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).unwrap().next().is_none()
}

#[test]
fn temporary_node_ends_with_its_input() {
    let parent = tempfile::tempdir().unwrap();
    let (mut node, addr) = start(parent.path());
    assert!(addr.ip().is_loopback());
    write_first_record(addr, 1);
    assert_eq!(count_records(addr), 1);
    let others = children(node.id());

    // This closes the input first.
    assert!(node.wait().unwrap().success());
    assert!(is_empty(parent.path()));
    assert!(others.iter().all(|(pid, _)| !is_running(*pid)));

    let mut warnings = String::new();
    node.stderr.unwrap().read_to_string(&mut warnings).unwrap();
    assert!(!warnings.contains("a folder that lasts"), "{warnings}");
}

#[test]
fn killed_temporary_node_removes_only_its_own_folder() {
    let parent = tempfile::tempdir().unwrap();
    let (mut bystander, addr) = start(parent.path());
    write_first_record(addr, 1);

    for victim in ["broker", "controller", "process group"] {
        let (mut node, _) = start(parent.path());
        let others = children(node.id());
        let pid = match victim {
            "broker" => node.id() as i32,
            "controller" => controller_pid(node.id()) as i32,
            _ => -(node.id() as i32),
        };
        kill(Pid::from_raw(pid), Signal::SIGKILL).unwrap();

        wait_until("the node to end", || node.try_wait().unwrap().is_some());
        wait_until("its processes to end", || others.iter().all(|(pid, _)| !is_running(*pid)));
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1, "{victim}");
    }

    assert_eq!(count_records(addr), 1);
    bystander.wait().unwrap();
}

#[test]
fn temporary_node_takes_no_folder_of_the_user() {
    let parent = tempfile::tempdir().unwrap();
    let mut command = command(parent.path());
    command.arg("--override").arg(format!("log.dirs={}", parent.path().display()));

    let finished = run(command, b"");
    assert_eq!(finished.status.code(), Some(1));
    assert!(finished.stderr.contains("a folder of its own"), "{}", finished.stderr);
    assert!(is_empty(parent.path()));
}

#[test]
fn temporary_node_takes_an_id_and_a_listener_with_logins() {
    const MODULE: &str =
        "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b";

    let parent = tempfile::tempdir().unwrap();
    let overrides = [
        "node.id=7",
        "listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=PLAIN",
        &format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={MODULE} user_a=b;"),
    ];
    let (mut node, addr) = start_with(parent.path(), &overrides);

    let file = parent.path().join("client.properties");
    let keys = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={MODULE};"
    );
    fs::write(&file, keys).unwrap();
    let options = format!("--bootstrap-server {addr} --command-config {}", file.display());
    super::tool(&format!("kafka-topics {options} --create --topic t --replica-assignment 7"), "")
        .success();
    assert!(node.wait().unwrap().success());
}
