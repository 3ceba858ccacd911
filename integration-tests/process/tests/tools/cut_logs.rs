//! A log loses its end, as in a power cut, and new records get the offsets that consumers have read already.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::{self, File};
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;

const NO_RESET: &str = "--consumer-property auto.offset.reset=none";

fn tool(config: &BrokerConfig, line: &str) -> Command {
    let line = format!("kafka-{line} --topic t --bootstrap-server {}", config.bootstrap());
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split(' '));
    command
}

fn produce(config: &BrokerConfig, lines: &str) {
    run(tool(config, "console-producer"), lines.as_bytes()).success();
}

#[test]
fn consumers_continue_where_a_log_was_cut() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "offsets.topic.replication.factor=1",
        "group.initial.rebalance.delay.ms=0",
        "log.flush.before.ack=false",
    ];
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &lines);
    let consume = |line: &str| run(tool(&config, &format!("console-consumer {line}")), b"");
    let mut broker = config.start();

    run(tool(&config, "topics --create"), b"").success();
    produce(&config, "kept\n");
    let segment = config.log_dir().join("t-0/00000000000000000000.log");
    let kept_bytes = fs::metadata(&segment).unwrap().len();
    produce(&config, "lost\n");

    for group in ["later", "strict"] {
        let read = consume(&format!("--group {group} --from-beginning --max-messages 2"));
        assert_eq!(read.success(), "kept\nlost\n");
    }
    let command = tool(&config, "console-consumer --partition 0 --offset 0");
    let running = Process::spawn("consumer", command, &dir.path().join("consumer.log"));
    wait_until("both records", || running.log().contains("lost\n"));

    // The consumer must not see the log before that has grown past its position again.
    running.signal(Signal::SIGSTOP);
    broker.kill();
    File::options().write(true).open(&segment).unwrap().set_len(kept_bytes).unwrap();
    // Without its boot id the broker assumes a power cut, and leads in a new epoch.
    fs::remove_file(config.log_dir().join(".boot-id")).unwrap();
    let _broker = config.start();
    produce(&config, "first\nsecond\n");
    running.signal(Signal::SIGCONT);

    wait_until("the last record", || running.log().contains("second\n"));
    let log = running.log();
    let records: Vec<&str> = log.lines().filter(|line| !line.contains(' ')).collect();
    assert_eq!(records, ["kept", "lost", "first", "second"], "{log}");
    assert!(log.contains("t-0: the log has lost its records from offset 1 on"), "{log}");

    for record in ["first\n", "second\n"] {
        assert_eq!(consume("--group later --max-messages 1").success(), record);
    }

    let strict = consume(&format!("--group strict --max-messages 1 {NO_RESET}"));
    assert_eq!(strict.stdout, "");
    assert!(strict.stderr.contains("t-0 has lost its records from offset 1 on"), "{strict:?}");
}
