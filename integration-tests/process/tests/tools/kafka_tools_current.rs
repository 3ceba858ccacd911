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
        (
            "kafka-e2e-latency --topic keyed --num-records 1 --producer-acks 1 --record-size 1 --record-key-size 2 \
             --num-headers 2 --record-header-key-size 3 --record-header-size -1",
            "Avg latency",
        ),
        (
            "kafka-console-consumer --topic keyed --from-beginning --max-messages 1 --formatter-property print.key=true \
             --formatter-property print.headers=true",
            "AAA:null,AAA:null\tAA\tA\n",
        ),
        (
            "kafka-producer-perf-test --topic t --num-records 5 --warmup-records 2 --record-size 1 --throughput -1",
            "\n3 steady state records sent",
        ),
        ("kafka-consumer-groups --validate-regex t.*", "`t.*` is valid."),
        ("kafka-cluster api-versions", " rack: null isFenced: false) -> (\n\tProduce(0): 0 to "),
        ("kafka-cluster list-endpoints --include-fenced-brokers", "null       unfenced   broker"),
    ] {
        let mut command = tool(line);
        command.args(["--bootstrap-server", &config.bootstrap(), "--command-config"]).arg(&file);
        let output = run(command, b"north:Oslo\n").success();
        assert!(output.contains(printed), "{line}: {output}");
    }
}

#[test]
fn open_transaction_is_found_by_a_pattern_and_terminated() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
    ];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let _broker = config.start();
    let server = config.bootstrap();
    let transactions = |line: &str| {
        run(tool(&format!("kafka-transactions --bootstrap-server {server} {line}")), b"")
    };

    let producer = tool(&format!(
        "kafka-producer-perf-test --bootstrap-server {server} --topic t --num-records 9000 --record-size 1 --throughput 10 \
         --transactional-id pay-1 --transaction-duration-ms 900000 --command-property transaction.timeout.ms=900000"
    ));
    let producer = Process::spawn("the producer", producer, &dir.path().join("producer.log"));
    let list = |pattern: &str| transactions(&format!("list --transactional-id-pattern {pattern}"));
    wait_until("the transaction", || list("pay.*").stdout.contains("Ongoing"));
    producer.signal(Signal::SIGKILL);
    assert!(!list("pay").success().contains("pay-1"));
    assert!(list("(").stderr.contains("is invalid"));

    let unknown = transactions("forceTerminateTransaction --transactionalId pay-2");
    assert!(
        unknown.status.code() == Some(1) && unknown.stderr.contains("not be found"),
        "{unknown:?}"
    );
    assert!(!list("pay.*").success().contains("pay-2"));

    transactions("forceTerminateTransaction --transactionalId pay-1").success();
    assert!(list("pay.*").success().contains("Empty"));
}

#[test]
fn reassignment_can_be_kept_from_changing_the_factor() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let configs = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &zookeeper.connect_string(), &[])
    });
    let _brokers = configs.each_ref().map(BrokerConfig::start);
    let server = configs[1].bootstrap();
    run(
        tool(&format!(
            "kafka-topics --bootstrap-server {server} --create --topic t --replica-assignment 1"
        )),
        b"",
    )
    .success();

    let reassign = |replicas: &str| {
        let file = dir.path().join("plan.json");
        let plan = format!(
            r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":[{replicas}]}}]}}"#
        );
        std::fs::write(&file, plan).unwrap();

        let mut command =
            tool("kafka-reassign-partitions --execute --disallow-replication-factor-change");
        command.args(["--bootstrap-server", &server, "--reassignment-json-file"]).arg(file);
        run(command, b"")
    };
    wait_until("the refusal", || {
        let refused = reassign("1,2");
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        refused.stdout.contains("t-0 would change from 1 to 2")
    });
    reassign("2").success();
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

    // The tools that produce or consume connect in their own ways.
    let spawn = |name: &str, line: &str| {
        let command = tool(&format!("{name} {line} --bootstrap-server {}", second.bootstrap()));
        Process::spawn(name, command, &dir.path().join(name))
    };
    let mut producer = spawn("kafka-verifiable-producer", "--topic orders --max-messages 1");
    let mut consumer =
        spawn("kafka-console-consumer", "--topic orders --partition 0 --offset 0 --max-messages 1");
    let mut latency =
        spawn("kafka-e2e-latency", "--topic own --num-records 1 --producer-acks 1 --record-size 1");
    let mut list = spawn("kafka-topics", "--list");
    for tool in [&mut latency, &mut list] {
        wait_until("the first connection to end", || {
            tool.assert_running();
            tool.log().contains("as while a broker starts")
        });
    }

    controller.signal(Signal::SIGCONT);
    for (tool, printed) in [
        (&mut list, "orders\n"),
        (&mut latency, "Avg latency"),
        (&mut producer, "producer_send_success"),
        (&mut consumer, "total of 1 messages"),
    ] {
        assert!(tool.wait().success() && tool.log().contains(printed), "{}", tool.log());
    }
}
