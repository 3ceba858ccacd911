//! The tools as current lessons and boot scripts call them: with the options of Kafka 4.2, and right after a broker's start.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;

fn tool(line: &str) -> Command {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split_whitespace());
    command
}

#[test]
fn options_have_the_names_of_kafka_4_2() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let file = dir.path().join("client.properties");
    std::fs::write(&file, "client.id=lesson\n").unwrap();

    for (line, printed) in [
        (
            "kafka-console-producer --topic t --reader-property parse.key=true --reader-property key.separator=: \
             --command-property acks=all",
            "",
        ),
        (
            "kafka-console-consumer --topic t --max-messages 1 --formatter-property print.key=true \
             --command-property auto.offset.reset=earliest",
            "north\tOslo\n",
        ),
        (
            "kafka-producer-perf-test --topic t --num-records 2 --record-size 1 --throughput -1 --reporting-interval 9000 \
             --command-property acks=all linger.ms=0",
            "2 records sent",
        ),
        (
            "kafka-consumer-perf-test --include t.* --num-records 3 --command-property check.crcs=true",
            ", 3, ",
        ),
        ("kafka-verifiable-producer --topic t --max-messages 1", "producer_send_success"),
        ("kafka-verifiable-consumer --topic t --group-id g --max-messages 1", "records_consumed"),
        ("kafka-leader-election --election-type preferred --all-topic-partitions", ""),
        (
            "kafka-e2e-latency --topic t --num-records 1 --producer-acks 1 --record-size 1",
            "Avg latency",
        ),
    ] {
        let mut command = tool(line);
        command.args(["--bootstrap-server", &config.bootstrap(), "--command-config"]).arg(&file);
        let output = run(command, b"north:Oslo\n").success();
        assert!(output.contains(printed), "{line}: {output}");
    }
}

#[test]
fn tool_connects_again_to_a_broker_that_is_starting() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper =
        ZkConfig::new(&dir.path().join("zk")).line("maxSessionTimeout=600000").start_ours();

    // The controller is paused, and its session stays. So the second broker opens its port, and gets no metadata.
    let lines = ["zookeeper.session.timeout.ms=600000"];
    let first = BrokerConfig::new(&dir.path().join("1"), 1, &zookeeper.connect_string(), &lines);
    let controller = first.start();
    run(
        tool(&format!(
            "kafka-topics --create --topic orders --bootstrap-server {}",
            first.bootstrap()
        )),
        b"",
    )
    .success();
    controller.signal(Signal::SIGSTOP);
    let second = BrokerConfig::new(&dir.path().join("2"), 2, &zookeeper.connect_string(), &[]);
    let _broker = second.spawn();

    let list = tool(&format!("kafka-topics --list --bootstrap-server {}", second.bootstrap()));
    let mut list = Process::spawn("the tool", list, &dir.path().join("tool.log"));
    wait_until("the first connection to end", || {
        list.assert_running();
        list.log().contains("as while a broker starts")
    });
    controller.signal(Signal::SIGCONT);
    assert!(list.wait().success());
    assert!(list.log().contains("orders\n"), "{}", list.log());
}
