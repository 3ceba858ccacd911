//! Testcontainers' module for Python, and the steps of its other modules for Kafka. Each starts a waiting shell, adds a script, and
//! waits for a line of the log.

use harness::peers::{CONFLUENT_KAFKA, python};
use harness::proc::{skipped, wait_until};

use super::engine::{Container, Engine};
use super::{client_file, is_served, pass_record, service, with_command};

const RUNNING: &str = "Transitioning from RECOVERY to RUNNING";
const STARTED: &str = "Kafka Server started";
const STARTED_WITH_ZOOKEEPER: &str = "[KafkaServer id=1] started";

const COMMON: &str =
    "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=BROKER
    KAFKA_BROKER_ID=1
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1
    KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0";
const ROLES: &str =
    "KAFKA_PROCESS_ROLES=broker,controller\nKAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER";
const IDS: &str = "KAFKA_NODE_ID=1\nCLUSTER_ID=4L6g3nShT-eMCtK--X86sw";

const ADVERTISE: &str =
    "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://$(hostname -i):9092";
const CONFLUENT: &str = "/etc/confluent/docker";

/// Starts a container whose script is in the working folder, where the module for Rust writes it.
fn start(engine: &Engine, variables: &[&str], script: &[&str], ready: &str) -> Container {
    let wait = "echo waiting; until [ -f start.sh ]; do sleep 0.1; done; sh start.sh";
    let waiting = service("kafka1", COMMON).with(&variables.join("\n")).writable();
    let mut container = engine.start(&with_command(waiting, &["/bin/sh", "-c", wait]));
    container.wait_for_log("waiting");
    // The module for Node takes a healthy container for a ready one.
    assert!(!container.is_healthy());

    container.exec("tee start.new", &script.join("\n")).success();
    container.exec("mv start.new start.sh", "").success();
    container.wait_for_log(ready);
    container
}

/// Returns the lines with which a module adds a format to Confluent's script.
fn append_format(options: &str) -> String {
    format!(
        "sed -i /KAFKA_ZOOKEEPER_CONNECT/d {CONFLUENT}/configure
         echo 'kafka-storage format --ignore-formatted -c /etc/kafka/kafka.properties {options}' >> {CONFLUENT}/configure"
    )
}

#[test]
fn module_for_python_passes_a_record_with_and_without_kraft() {
    let Some(engine) = Engine::new() else { return };
    // The module imports `packaging`, and does not declare it.
    let packages = [CONFLUENT_KAFKA, "packaging==26.4", "testcontainers==4.16.0"];
    let python = match python("testcontainers", &packages) {
        Ok(python) => python,
        Err(why) => return skipped(&why),
    };
    engine.docker.shell("docker tag localhost/broker localhost/broker:8.0.0");

    let script = "integration-tests/packages/use_testcontainers.py";
    let mut command = engine.docker.command(&[python.to_str().unwrap(), script]);
    // The engine cannot pull the image that removes forgotten containers.
    command.env("TESTCONTAINERS_RYUK_DISABLED", "true");
    command.env("TESTCONTAINERS_HOST_OVERRIDE", "localhost");
    command.env("TESTCONTAINERS_CONNECTION_MODE", "docker_host");
    assert_eq!(crate::packages::run_slow(command), "with ZooKeeper\nwith roles\n");
}

#[test]
fn steps_for_java_dotnet_and_rust_start_a_node() {
    let Some(engine) = Engine::new() else { return };
    // .NET ends the list with a comma, and Rust sets no node id.
    let with_comma = format!("{ADVERTISE},");
    for (variables, script, ready) in [
        (&[ROLES, IDS][..], [ADVERTISE, "/etc/confluent/docker/run"], RUNNING),
        (&[ROLES, IDS], [&with_comma, "exec /etc/kafka/docker/run"], RUNNING),
        (&[ROLES], [ADVERTISE, "/etc/kafka/docker/run"], STARTED),
    ] {
        pass_record(&start(&engine, variables, &script, ready), "localhost:9093");
    }
}

#[test]
fn steps_for_go_format_the_node_themselves() {
    let Some(engine) = Engine::new() else { return };
    let skip_checks = format!("echo > {CONFLUENT}/ensure");
    // Go formats with a random id, also if the test has set CLUSTER_ID.
    let format = append_format("-t \"$(kafka-storage random-uuid)\"");
    let launch = format!(". {CONFLUENT}/bash-config\n{CONFLUENT}/configure\n{CONFLUENT}/launch");
    let variables = [ROLES, IDS, "KAFKA_REST_BOOTSTRAP_SERVERS=PLAINTEXT://0.0.0.0:9093"];
    let node = start(&engine, &variables, &[ADVERTISE, &format, &skip_checks, &launch], RUNNING);
    pass_record(&node, "localhost:9093");

    let meta = node.exec("cat /var/lib/kafka/data/meta.properties", "").success();
    assert!(!meta.contains("4L6g3nShT"), "{meta}");
}

/// Compose files have such steps too.
#[test]
fn variable_that_is_appended_to_bash_config_applies() {
    let Some(engine) = Engine::new() else { return };
    let append = format!("echo export CLUSTER_ID=appended >> {CONFLUENT}/bash-config");
    let node =
        start(&engine, &[ROLES], &[ADVERTISE, &append, "/etc/confluent/docker/run"], STARTED);
    node.exec("grep cluster.id=appended /var/lib/kafka/data/meta.properties", "").success();
}

#[test]
fn steps_for_node_add_a_user_and_wait_for_the_health_check() {
    let Some(engine) = Engine::new() else { return };
    let login = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
        KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512
        KAFKA_LISTENER_NAME_PLAINTEXT_SCRAM-SHA-512_SASL_JAAS_CONFIG=org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let format =
        append_format("-t $CLUSTER_ID --add-scram \"SCRAM-SHA-512=[name=alice,password=p]\"");
    let script = [ADVERTISE, &format, "/etc/confluent/docker/run"];
    let node = start(&engine, &[ROLES, IDS, login], &script, "waiting");
    wait_until("a healthy node", || node.is_healthy());
    assert!(is_served(&node, 9093, &client_file("SASL_PLAINTEXT", "SCRAM-SHA-512", "p")));
}

#[test]
fn default_steps_for_confluent_run_zookeeper_next_to_the_broker() {
    let Some(engine) = Engine::new() else { return };
    let zookeeper = format!(
        "echo > {CONFLUENT}/ensure
         printf '%s\\n' clientPort=2181 dataDir=/var/lib/zookeeper/data dataLogDir=/var/lib/zookeeper/log > zookeeper.properties
         zookeeper-server-start zookeeper.properties &"
    );
    // .NET keeps the variables for KRaft, except the roles.
    let variables = [IDS, "KAFKA_ZOOKEEPER_CONNECT=localhost:2181"];
    let script = [&zookeeper, &format!("{ADVERTISE},"), "exec /etc/confluent/docker/run"];
    pass_record(&start(&engine, &variables, &script, STARTED_WITH_ZOOKEEPER), "localhost:9093");
}
