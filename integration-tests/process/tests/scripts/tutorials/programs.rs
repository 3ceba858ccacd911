//! The producers and consumers of `scenarios/clients`. Those in Java use Apache's library, and those in Python use
//! confluent_kafka.

use std::path::PathBuf;
use std::process::Command;

use harness::java_or_skip;
use harness::peers::{CONFLUENT_KAFKA, Java, first_or_all, is_full_run, python};
use harness::proc::{Process, repo_root, run, skipped, wait_until};
use nix::sys::signal::Signal;

use crate::tutorials::lab::Lab;

const CREATE_DATA_STREAM: &str = "cd /opt/kafka/bin && ./kafka-topics.sh --create --topic data_stream \
                                  --bootstrap-server localhost:9092";
const PRODUCE_WITH_KEYS: &str = "kafka-console-producer.sh --broker-list localhost:9092 --topic Hello-Kafka \
                                 --property parse.key=true";

fn source(name: &str) -> PathBuf {
    repo_root().join("integration-tests/scenarios/clients").join(name)
}

/// Starts ZooKeeper and one broker with the scripts of Kafka's folder.
fn start() -> Lab {
    let lab = Lab::install();
    lab.edit_zookeeper_properties();
    lab.edit_server_properties("/opt/kafka/config/server.properties", &[]);
    lab.run("zookeeper-server-start.sh -daemon $KAFKA_HOME/config/zookeeper.properties").success();
    lab.run("kafka-server-start.sh -daemon $KAFKA_HOME/config/server.properties").success();
    lab.wait_for_brokers(9092, 1);
    lab
}

fn java_program(lab: &Lab, java: Java, version: &str, name: &str, topic: &str) -> Command {
    let peer = format!("kafka-clients-{version}");
    let mut command = java.program(&peer, &source(&format!("java/{name}.java")));
    command.args([topic, &lab.mapped("localhost:9092")]);
    command
}

#[test]
fn java_producers_send_records() {
    let java = java_or_skip!();
    let lab = start();
    lab.run(
        "kafka-topics.sh --create --zookeeper localhost:2181 --replication-factor 1 \
         --partitions 1 --topic Hello-Kafka",
    )
    .success();
    let versions = first_or_all(["0.8.2.1", "3.9.2"]);
    for version in &versions {
        let command = java_program(&lab, java, version, "SendDigits", "Hello-Kafka");
        let output = run(command, b"").success();
        assert_eq!(output, "sent 10 records\n", "{version}");
    }
    read_what_was_sent(&lab, versions.len());
    // The walkthroughs of `single_node` run Apache's tools too.
    if !is_full_run() {
        return;
    }
    lab.use_tools_of_apache(java, "0.8.2.1");
    read_what_was_sent(&lab, versions.len());

    lab.use_tools_of_apache(java, "2.7.0");
    let created = lab.run(CREATE_DATA_STREAM).success();
    assert!(created.contains("Created topic data_stream.\n"), "{created}");
}

#[track_caller]
fn read_what_was_sent(lab: &Lab, producers: usize) {
    let mut consumer = lab.start(
        "kafka-console-consumer.sh --zookeeper localhost:2181 --topic Hello-Kafka --from-beginning",
    );
    let numbers = "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n";
    let all = numbers.repeat(producers);
    wait_until("the consumer to print what the producers sent", || {
        consumer.assert_running();
        consumer.log().contains(&all)
    });
    consumer.signal(Signal::SIGINT);
    consumer.wait();
    let output = consumer.log();
    let count = format!("Consumed {} messages\n", 10 * producers);
    assert!(output.contains(&count), "{output}");
}

/// The offsets of the lines that `PrintRecords` printed; keys and values must go with them.
#[track_caller]
fn received(consumer: &Process) -> Vec<u64> {
    let log = consumer.log();
    let complete = log.rsplit_once('\n').map_or("", |(complete, _)| complete);
    let lines = complete.lines().filter_map(|line| line.strip_prefix("record "));
    let mut offsets = Vec::new();
    for line in lines {
        let (offset, rest) = line.split_once(": ").unwrap();
        let offset: u64 = offset.parse().unwrap();
        let digit = offset % 10;
        assert_eq!(rest, format!("{digit}={digit}"), "{log}");
        offsets.push(offset);
    }
    offsets
}

#[test]
fn java_consumers_resume_in_their_group() {
    let java = java_or_skip!();
    let lab = start();
    lab.run(
        "kafka-topics.sh --create --zookeeper localhost:2181 --replication-factor 1 \
         --partitions 1 --topic Hello-Kafka",
    )
    .success();
    let records = (0..10).map(|digit| format!("{digit}\t{digit}\n"));
    let records = records.collect::<Vec<_>>().concat();
    let mut seen = 0;
    for version in first_or_all(["0.9.0.1", "3.9.2"]) {
        let command = java_program(&lab, java, version, "PrintRecords", "Hello-Kafka");
        let mut consumer = lab.start_command(&format!("PrintRecords {version}"), command);
        // It begins at the end of the log, wherever that is when it has joined. So the records of SendDigits
        // are sent again until it has seen ten.
        wait_until("the consumer to print ten messages", || {
            consumer.assert_running();
            if received(&consumer).len() < 10 {
                lab.type_into(PRODUCE_WITH_KEYS, &records).success();
            }
            received(&consumer).len() >= 10
        });
        assert!(consumer.log().contains("subscribed to Hello-Kafka\n"));
        let offsets = received(&consumer);
        let first = offsets[0];
        // One group in both rounds: the second resumes where the first has committed.
        assert!(first >= seen, "{offsets:?}");
        let expected: Vec<u64> = (first..first + offsets.len() as u64).collect();
        assert_eq!(offsets, expected, "{version}");
        consumer.signal(Signal::SIGTERM);
        consumer.wait();
        seen = first;
    }
}

#[test]
fn produce_and_consume_in_python() {
    let python = match python("confluent-kafka", &[CONFLUENT_KAFKA]) {
        Ok(python) => python,
        Err(why) => return skipped(&why),
    };
    let lab = start();
    let created = lab.run(CREATE_DATA_STREAM).success();
    assert!(created.ends_with("Created topic data_stream.\n"), "{created}");
    let script = |name: &str| {
        let mut command = Command::new(&python);
        command
            .arg(source(name))
            .arg(lab.mapped("localhost:9092"))
            .env("PYTHONIOENCODING", "utf-8");
        command
    };
    let delivered = run(script("python/produce.py"), b"").success();
    let reports = (0..10).map(|offset| format!("stored at offset {offset}"));
    assert!(delivered.lines().eq(reports), "{delivered}");

    let mut consumer = lab.start_command("consume.py", script("python/consume.py"));
    let expected = (0..10).map(|number| format!("reading {number}: 21 °C"));
    wait_until("consume.py to print ten messages", || {
        consumer.assert_running();
        consumer.log().lines().count() >= 10
    });
    consumer.signal(Signal::SIGINT);
    consumer.wait();
    assert!(consumer.log().lines().eq(expected), "{}", consumer.log());
}
