//! The variables for KRaft of Apache's, Confluent's, Bitnami's and Debezium's images.

use std::fs;
use std::process::Command;

use harness::proc::{repo_root, run, skipped, wait_until};

use super::engine::{Container, Engine, Service};
use super::{
    PASSWORD, client_file, fill, is_served, pass_record, read_in_group, service, start_healthy,
    stop_all, with_command,
};

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// Variables with which the first group does not wait.
const QUICK_GROUPS: &str =
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1\nKAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0";

fn start_node(engine: &Engine, service: &Service) -> Container {
    let mut node = engine.start(service);
    node.wait_for_log("Kafka Server started");
    node.wait_healthy();
    node
}

/// Returns the only line of a container that does not start.
#[track_caller]
fn read_refusal(engine: &Engine, service: &Service) -> String {
    let mut container = engine.start(service);
    assert_eq!(container.process.wait().code(), Some(1));
    let log = container.process.log();
    assert_eq!(log.lines().count(), 1, "{log}");
    log
}

#[track_caller]
fn assert_cluster_id(engine: &Engine, folder: &str, id: &str) {
    let meta = fs::read_to_string(engine.volume(folder).join("meta.properties")).unwrap();
    assert!(meta.contains(&format!("cluster.id={id}\n")), "{meta}");
}

#[test]
fn image_without_variables_runs_a_node_that_keeps_its_records() {
    let Some(engine) = Engine::new() else { return };
    fill(&engine.volume("records"), &[]);
    let bare = service("kafka1", "").mount("records:/tmp/kraft-combined-logs");
    let bare = bare.unrestricted().writable();
    let first = start_node(&engine, &bare);
    pass_record(&first, "localhost:9092");
    assert_cluster_id(&engine, "records", "5L6g3nShT-eMCtK--X86sw");
    // Only this container needs the quorum's port.
    assert_eq!(first.exec("nc -z kafka1 9093", "").status.code(), Some(1));
    let doctor = first.exec("kafka-doctor.sh", "").stdout;
    assert!(
        ["[factor]", "[volatile]", "[setting]"].iter().all(|rule| !doctor.contains(rule)),
        "{doctor}"
    );
    first
        .shell("touch config/server.properties {bin,config,/etc/kafka,/home/appuser}/new")
        .success();
    first.stop();

    let refusal = read_refusal(&engine, &bare.clone().with(&format!("CLUSTER_ID={CLUSTER_ID}")));
    assert!(refusal.contains("has data of the cluster 5L6g3nShT-eMCtK--X86sw"), "{refusal}");

    let second = start_node(&engine, &bare);
    assert_eq!(read_in_group(&second, "localhost:9092", "later"), "kept\n");
    second.stop();
}

#[test]
fn variables_of_apache_and_confluent_start_separate_roles() {
    let Some(engine) = Engine::new() else { return };
    let common = format!(
        "CLUSTER_ID={CLUSTER_ID}
         KAFKA_CONTROLLER_QUORUM_VOTERS=1001@kafka1:9093
         KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
         {QUICK_GROUPS}"
    );
    let controller = service("kafka1", &common).with(
        "KAFKA_PROCESS_ROLES=controller\nKAFKA_NODE_ID=1001\nKAFKA_LISTENERS=CONTROLLER://:9093",
    );
    let broker = service("kafka2", &common).with(
        "KAFKA_PROCESS_ROLES=broker\nKAFKA_NODE_ID=2\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka2:19092",
    );
    let mut all =
        start_healthy(&engine, &[broker.mount("records:/var/lib/kafka/data"), controller]);
    all[0].wait_for_log("Kafka Server started");
    pass_record(&all[0], "kafka2:19092");
    assert_cluster_id(&engine, "records", CLUSTER_ID);
    stop_all(all);
}

#[test]
fn variables_of_bitnami_start_a_node_with_its_users() {
    let Some(engine) = Engine::new() else { return };
    let node = service(
        "kafka1",
        &format!(
            "KAFKA_CFG_NODE_ID=0
             KAFKA_CFG_PROCESS_ROLES=controller,broker
             KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
             KAFKA_CFG_LISTENERS=CONTROLLER://:9093,CLIENT://:9092
             KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT
             KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT
             KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256
             KAFKA_INTER_BROKER_USER=broker
             KAFKA_INTER_BROKER_PASSWORD=hunter2
             KAFKA_CLIENT_USERS=alice
             KAFKA_CLIENT_PASSWORDS={PASSWORD}"
        ),
    );
    let node = node.mount("bitnami:/bitnami/kafka");

    // As in Bitnami's image, the stored id wins at the second start.
    for id in [CLUSTER_ID, "abcdefghijklmnopqrstuv"] {
        let node = start_node(&engine, &node.clone().with(&format!("KAFKA_KRAFT_CLUSTER_ID={id}")));
        let login = |password| client_file("SASL_PLAINTEXT", "SCRAM-SHA-512", password);
        assert!(is_served(&node, 9092, &login(PASSWORD)));
        assert!(!is_served(&node, 9092, &login("another")));
        assert_cluster_id(&engine, "bitnami/data", CLUSTER_ID);
        stop_all([node]);
    }
}

/// Bitnami's chart writes the node's file and its voters in an init container.
#[test]
fn files_of_an_init_container_start_two_voters() {
    let Some(engine) = Engine::new() else { return };
    let file = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
                controller.quorum.bootstrap.servers=kafka1:9093,kafka2:9093\nbroker.rack=blank-blank";
    let steps = r#". /opt/bitnami/scripts/libkafka.sh
        printf %s "$1" > $KAFKA_CONF_FILE
        if is_boolean_yes True && ! is_empty_value "$0"; then kafka_server_conf_set node.id "$0"; fi
        replace_in_file $KAFKA_CONF_FILE blank 'a/&|'
        echo 1@kafka1:9093:first,2@kafka2:9093:second > ${KAFKA_CONF_FILE%/*}/voters"#;

    let folder = "/opt/bitnami/kafka/config";
    let nodes = ["1", "2"].map(|id| {
        let pod = service(&format!("kafka{id}"), "").mount(&format!("config{id}:{folder}"));
        let init = pod.clone().with(&format!("KAFKA_CONF_FILE={folder}/server.properties"));
        let init = with_command(init, &["bash", "-ec", steps, id, file]);
        assert!(engine.start(&init).process.wait().success());

        let node = pod.with(&format!("KAFKA_INITIAL_CONTROLLERS_FILE={folder}/voters"));
        node.with("KAFKA_CFG_PROCESS_ROLES=controller,broker")
            .mount(&format!("data{id}:/bitnami/kafka"))
    });

    let all = start_healthy(&engine, &nodes);
    wait_until("both brokers with their rack", || {
        let brokers = all[0].exec("kafka-cluster list-endpoints -b kafka1:9092", "").stdout;
        brokers.matches(" a/&|-a/&| ").count() == 2
    });
}

#[test]
fn variables_of_debezium_start_three_voters() {
    let Some(engine) = Engine::new() else { return };
    let nodes = [1, 2, 3].map(|id| {
        let variables = format!(
            "CLUSTER_ID={CLUSTER_ID}
             NODE_ID={id}
             KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
             {QUICK_GROUPS}"
        );
        let node =
            service(&format!("kafka{id}"), &variables).mount(&format!("data{id}:/kafka/data"));
        if id == 1 { node.with("CREATE_TOPICS=u:1:3") } else { node }
    });
    let all = start_healthy(&engine, &nodes);
    wait_until("a topic on three brokers", || {
        let describe = "kafka-topics --bootstrap-server kafka2:9092 --describe --topic u";
        all[1].exec(describe, "").stdout.contains("ReplicationFactor: 3")
    });
    pass_record(&all[2], "kafka3:9092");
    assert_cluster_id(&engine, "data2/2", CLUSTER_ID);
}

#[test]
fn volume_of_another_kind_of_cluster_keeps_its_bytes_and_its_owner() {
    let Some(engine) = Engine::new() else { return };
    let shell = |line: &str| {
        let mut shell = Command::new("sh");
        shell.current_dir(engine.volume("old")).args(["-c", line]);
        run(shell, b"").success()
    };
    let describe = || shell("find . -printf '%p %U %m %s %C@\\n' | sort");
    let roles = "KAFKA_CFG_PROCESS_ROLES=controller,broker";
    for (meta, variables, sentence) in [
        ("version=1\nnode.id=1", roles, "in KRaft mode"),
        ("version=1\nnode.id=1", "KAFKA_CFG_ZOOKEEPER_CONNECT=zoo1", "in KRaft mode"),
        ("version=0\nbroker.id=1", roles, "a second, empty quorum"),
    ] {
        fill(&engine.volume("old/data"), &[("meta.properties", meta.as_bytes())]);
        shell("chown -R 1001:0 .");
        let before = describe();
        let node = service("kafka1", variables).mount("old:/bitnami/kafka").unrestricted();
        let refusal = read_refusal(&engine, &node);
        assert!(refusal.contains(sentence), "{refusal}");
        assert_eq!(describe(), before);
    }
}

#[test]
fn commands_of_the_manual_convert_a_node_onto_a_volume() {
    let Some(engine) = Engine::new() else { return };
    let file = engine.dir().join("compose.yaml");
    let try_shell = |line: &str| {
        let line =
            format!("export COMPOSE_FILE={} COMPOSE_PROJECT_NAME=convert; {line}", file.display());
        run(engine.docker.command(&["sh", "-c", &line]), b"")
    };
    if !try_shell("docker compose version").status.success() {
        return skipped("no Docker Compose here (install its plug-in, or micromamba)");
    }

    let page = fs::read_to_string(repo_root().join("docs/reference/nodes.md")).unwrap();
    let find = |begin: &str| page.lines().map(str::trim).find(|it| it.starts_with(begin)).unwrap();
    let write_service = |volumes: &str, command: &str| {
        let service = "services:\n  kafka:\n    image: localhost/broker\n    hostname: box";
        let volumes = format!("    volumes: [records:/var/lib/kafka/data, {volumes}]");
        let declared = "volumes: {records: {}, converted: {}}";
        fs::write(&file, format!("{service}\n{volumes}\n    {command}\n{declared}\n")).unwrap();
    };
    let topic = "--bootstrap-server localhost:9092 --topic t";
    let exec = |line: &str| try_shell(&format!("docker compose exec kafka sh -c '{line}'"));
    let start = || {
        try_shell("docker compose up -d").success();
        wait_until("the broker's port", || exec("nc -z localhost 9092").status.success());
    };

    write_service("", "");
    start();
    exec(&format!("echo kept | kafka-console-producer.sh {topic} --message-send-max-retries 100"))
        .success();
    try_shell(find("docker compose stop")).success();

    let convert = find("docker compose run");
    let refused = try_shell(convert);
    assert!(refused.stderr.contains("ends with this container"), "{refused:?}");

    write_service("converted:/home/appuser", "");
    try_shell(convert).success();
    write_service("converted:/home/appuser", find("command: "));
    for _ in 0..2 {
        start();
        let read =
            format!("kafka-console-consumer.sh {topic} --partition 0 --offset 0 --max-messages 1");
        assert_eq!(exec(&read).success(), "kept\n");
        try_shell("docker compose down").success();
    }
}
