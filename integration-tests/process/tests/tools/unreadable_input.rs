//! A tool whose input fails must not report success, because a script may then delete the file.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{binary, run};
use harness::zk::ZkConfig;

/// Runs the command on an input that fails after `text`, and expects a message and the status 1.
#[track_caller]
fn assert_fails_after(mut command: Command, text: &str) {
    let (mut writer, mut reader) = UnixStream::pair().unwrap();
    writer.write_all(text.as_bytes()).unwrap();
    // A socket that is closed with unread data resets its peer.
    reader.write_all(b"unread").unwrap();
    drop(writer);

    let output = command.stdin(OwnedFd::from(reader)).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("The rest of the input cannot be read"), "{log}");
}

#[test]
fn producer_sends_the_whole_lines_and_fails() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let tool = |name: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args([name, "--topic", "t", "--bootstrap-server", &config.bootstrap()]);
        command
    };

    assert_fails_after(tool("kafka-console-producer"), "one\ntwo\nthr");

    assert_eq!(run(tool("kafka-get-offsets"), b"").success().trim(), "t:0:2");
}

#[test]
fn shell_runs_the_whole_lines_and_fails() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(dir.path()).start_ours();
    let shell = || {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &zookeeper.connect_string()]);
        command
    };

    assert_fails_after(shell(), "create /one\ncreate /tw");

    let children = run(shell(), b"ls /\n").success();
    assert!(children.contains("[one, zookeeper]"), "{children}");
}
