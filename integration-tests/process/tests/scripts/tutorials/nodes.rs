//! The quickstarts of Kafka 4 and of Kafka 3 with KRaft, and the scripts that start and stop nodes.

use harness::broker::node::{STARTED, await_started};
use harness::proc::wait_until;
use nix::sys::signal::Signal;

use crate::tutorials::lab::Lab;

/// The keys and values of the `config/server.properties` that Kafka 4 has.
const FILE_OF_KAFKA_4: &str = "process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=2
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

const NEW_ID: &str = "KAFKA_CLUSTER_ID=\"$(bin/kafka-storage.sh random-uuid)\"";
const TOPIC: &str = "--topic quickstart-events --bootstrap-server localhost:9092";
const EVENTS: &str = "This is my first event\nThis is my second event\n";

/// Installs the services, and gives the shipped files of nodes the lab's ports and folders.
fn install() -> Lab {
    let lab = Lab::install();
    for name in ["server", "reconfig-server", "broker", "controller"] {
        let file = format!("/opt/kafka/config/kraft/{name}.properties");
        lab.write(&file, &lab.read(&file).replace("metrics.http.port=7071", ""));
    }
    lab
}

/// Runs the steps from the format to the consumer, and returns the node's log.
#[track_caller]
fn run_quickstart(lab: &Lab, option: &str, file: &str) -> String {
    lab.run(&format!(
        "cd kafka; {NEW_ID}; bin/kafka-storage.sh format {option} -t $KAFKA_CLUSTER_ID -c {file}"
    ))
    .success();
    let mut node = lab.start(&format!("cd kafka; exec bin/kafka-server-start.sh {file}"));
    await_started(&mut node);

    let created = lab.run(&format!("kafka-topics.sh --create {TOPIC}")).success();
    assert_eq!(created, "Created topic quickstart-events.\n");
    let described = lab.run(&format!("kafka-topics.sh --describe {TOPIC}")).success();
    assert!(described.contains("Leader: 1\tReplicas: 1\tIsr: 1"), "{described}");
    lab.type_into(&format!("kafka-console-producer.sh {TOPIC}"), EVENTS).success();

    let mut consumer = lab.start(&format!("kafka-console-consumer.sh {TOPIC} --from-beginning"));
    wait_until("both events", || {
        consumer.assert_running();
        consumer.log().contains(EVENTS)
    });
    consumer.signal(Signal::SIGINT);
    consumer.wait();

    let status =
        lab.run("kafka-metadata-quorum.sh --bootstrap-server localhost:9092 describe --status");
    assert!(status.success().contains("LeaderId:               1\n"));

    node.signal(Signal::SIGINT);
    assert!(node.wait().success());
    assert_eq!(lab.processes(), [0; 0]);
    node.log()
}

#[track_caller]
fn assert_no_misleading_warning(log: &str) {
    // Systems do empty /tmp.
    let warnings = log.lines().filter(|line| line.contains(" WARN ") || line.contains(" ERROR "));
    let warnings: Vec<&str> =
        warnings.filter(|line| !line.contains("a folder that lasts")).collect();
    assert!(warnings.is_empty(), "{warnings:#?}");
}

#[test]
fn quickstart_of_kafka_4_works_with_its_file() {
    let lab = install();
    lab.write("/opt/kafka/config/server.properties", FILE_OF_KAFKA_4);
    assert_no_misleading_warning(&run_quickstart(&lab, "--standalone", "config/server.properties"));
}

#[test]
fn folder_decides_whether_the_shipped_file_starts_a_node() {
    const FILE: &str = "/opt/kafka/config/server.properties";
    const PORTS: &str = "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093";

    // The lab would also change ZooKeeper's port, and the file would no longer be the sample.
    let lab = install();
    let text = lab.mapped(&lab.read(FILE).replace("metrics.http.port=7071", PORTS));
    let text = text.replace(&lab.mapped("localhost:2181"), "localhost:2181");
    let assert_refused = |text: &str, option: &str, sentence: &str| {
        std::fs::write(lab.path(FILE), text).unwrap();
        let refused = lab.run(&format!("kafka-storage.sh format {option} -t id -c {FILE}"));
        assert_eq!(refused.status.code(), Some(1));
        assert!(refused.stderr.contains(sentence), "{refused:?}");
    };
    let is_node = || {
        let checked = lab.run(&format!("kafka-server-start.sh --check {FILE}"));
        checked.success().contains("broker,controller")
    };

    assert_refused(&text.replace(":2181", ":2181/kafka"), "--standalone", "a legacy cluster");
    assert_refused(&text, "", "a legacy cluster");
    assert_no_misleading_warning(&run_quickstart(&lab, "--standalone", "config/server.properties"));
    assert!(is_node());

    let text = text.replace(&lab.mapped(",CONTROLLER://localhost:9093"), "");
    for data in ["mkdir t-0", "printf 'version=0\\nbroker.id=0' > meta.properties"] {
        lab.run(&format!(
            "rm -r /opt/kafka_data && mkdir /opt/kafka_data && cd /opt/kafka_data && {data}"
        ))
        .success();
        assert_refused(&text, "--standalone", "has data of a broker with ZooKeeper");
        assert!(!is_node());
    }
}

#[test]
fn quickstarts_of_kafka_3_work_with_the_shipped_files() {
    let lab = install();
    for (option, name) in [("", "server"), ("--standalone", "reconfig-server")] {
        assert_no_misleading_warning(&run_quickstart(
            &lab,
            option,
            &format!("config/kraft/{name}.properties"),
        ));
        std::fs::remove_dir_all(lab.path("/opt/kraft_data/combined")).unwrap();
    }
}

#[test]
fn stop_script_selects_daemons_by_role_and_by_id() {
    let lab = install();
    let start = |name: &str| {
        let file = format!("config/kraft/{name}.properties");
        lab.run(&format!("cd kafka; bin/kafka-storage.sh format -g -t lab -c {file}")).success();
        lab.run(&format!(
            "cd kafka; rm -rf {name}; LOG_DIR=$PWD/{name} bin/kafka-server-start.sh -daemon {file}"
        ))
        .success();
        let log = lab.path(&format!("/opt/kafka/{name}/server.log"));
        wait_until("the node to serve", || {
            std::fs::read_to_string(&log).is_ok_and(|log| log.contains(STARTED))
        });
    };
    let stops_nothing = |line: &str| assert_eq!(lab.run(line).status.code(), Some(1), "{line}");
    let stop = |option: &str, left: usize| {
        lab.run(&format!("kafka-server-stop.sh {option}")).success();
        wait_until("the node to end", || lab.processes().len() == left);
    };

    // A node with the role controller has two processes.
    start("controller");
    start("broker");
    stops_nothing("kafka-server-stop.sh --process-role=broker,controller");
    stops_nothing("zookeeper-server-stop.sh");
    stop("--process-role=broker", 2);
    start("broker");
    stop("--node-id=2", 2);
    stop("--process-role=controller", 0);

    start("server");
    stops_nothing("kafka-server-stop.sh --process-role=broker");
    stop("", 0);
}
