//! The set-ups of wurstmeister's and Debezium's images, and the commands that compose files and charts call.

use std::fs;
use std::os::unix::fs::MetadataExt;

use harness::proc::wait_until;

use super::engine::{Container, Engine, Service};
use super::{
    client_file, fill, is_served, read_in_group, service, start_healthy, stop_all, with_command,
};

#[track_caller]
fn wait_for_topic(broker: &Container, server: &str, topic: &str, text: &str) {
    let describe = format!("kafka-topics --bootstrap-server {server} --describe --topic {topic}");
    wait_until(text, || broker.exec(&describe, "").stdout.contains(text));
}

#[test]
fn variables_of_wurstmeister_work_on_folders_of_root() {
    let Some(engine) = Engine::new() else { return };
    // Docker creates a missing bind folder as root.
    fill(&engine.volume("tree"), &[]);
    fill(&engine.volume("records"), &[]);
    let start = |hostname: &str| {
        let zookeeper = service("zoo1", "").mount("tree:/opt/zookeeper-3.4.13/data");
        let broker = service(
            hostname,
            "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181
             HOSTNAME_COMMAND=hostname | awk '{print $1}'
             KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
             KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1
             KAFKA_CREATE_TOPICS=t:2:1,c:1:1:compact",
        );
        let broker = with_command(broker.mount("records:/kafka"), &["start-kafka.sh"]);
        start_healthy(&engine, &[broker, zookeeper].map(Service::unrestricted))
    };
    let first = start("kafka1");
    wait_for_topic(&first[0], "kafka1:9092", "c", "cleanup.policy=compact");
    wait_for_topic(&first[0], "kafka1:9092", "t", "PartitionCount: 2");
    let produce = "kafka-console-producer --bootstrap-server kafka1:9092 --topic t --sync";
    first[0].exec(produce, "kept\n").success();
    for data in ["tree/version-2", "records/kafka-logs-kafka1/meta.properties"] {
        assert_eq!(fs::metadata(engine.volume(data)).unwrap().uid(), 1000);
    }
    stop_all(first);

    // A new container has another name.
    let second = start("kafka2");
    assert_eq!(read_in_group(&second[0], "kafka2:9092", "g"), "kept\n");
    stop_all(second);

    // ZooKeeper has lost its data. As with wurstmeister's image the broker begins a new folder, and keeps the former one.
    fs::remove_dir_all(engine.volume("tree/version-2")).unwrap();
    let mut third = start("kafka3");
    third[0].wait_for_log("does not use that in /kafka/kafka-logs-kafka1.");
    assert!(engine.volume("records/kafka-logs-kafka1/t-0").exists());
    stop_all(third);
}

#[test]
fn variables_and_commands_of_debezium_work() {
    let Some(engine) = Engine::new() else { return };
    let zookeeper = with_command(service("zoo1", ""), &["start"]);
    let broker = service("kafka1", "ZOOKEEPER_CONNECT=zoo1:2181\nBROKER_ID=3\nCREATE_TOPICS=t:1:1");
    let all = start_healthy(&engine, &[broker.mount("records:/kafka/data"), zookeeper]);
    wait_for_topic(&all[0], "kafka1:9092", "t", "Leader: 3");
    all[0].exec("/docker-entrypoint.sh create-topic -p 2 u", "").success();
    let produce =
        "/kafka/bin/kafka-console-producer.sh --bootstrap-server kafka1:9092 --topic u --sync";
    all[0].exec(produce, "seen\n").success();
    let watched = all[0].exec("/docker-entrypoint.sh watch-topic -a u --max-messages 1", "");
    assert_eq!(watched.success(), "seen\n");
    assert!(engine.volume("records/3/meta.properties").exists());
    stop_all(all);
}

/// The images set `internal.topics.start.small` for these variables.
#[test]
fn groups_work_on_the_first_broker_and_get_replicas_on_the_next() {
    let Some(engine) = Engine::new() else { return };
    let broker = |hostname: &str| {
        let variables = format!(
            "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181
             KAFKA_LISTENERS=PLAINTEXT://:9092
             KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{hostname}:9092
             KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
             KAFKA_TRANSACTION_STATE_LOG_NUM_PARTITIONS=1
             KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1"
        );
        service(hostname, &variables)
    };
    let first = start_healthy(&engine, &[broker("kafka1"), service("zoo1", "")]);
    let findings = first[0].exec("kafka-doctor.sh", "").stdout;
    assert!(!findings.is_empty() && !findings.contains("[factor]"), "{findings}");
    let produce = "kafka-console-producer --bootstrap-server kafka1:9092 --topic t --sync";
    first[0].exec(produce, "read\n").success();
    assert_eq!(read_in_group(&first[0], "kafka1:9092", "g"), "read\n");
    let transaction = "kafka-producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1 \
         --transactional-id a --transaction-duration-ms 1 --producer-props bootstrap.servers=kafka1:9092";
    first[0].exec(transaction, "").success();
    let further = start_healthy(&engine, &[broker("kafka2"), broker("kafka3")]);
    for (topic, text) in [
        ("__consumer_offsets", "ReplicationFactor: 3"),
        ("__transaction_state", "ReplicationFactor: 3"),
        ("__transaction_state", "min.insync.replicas=2"),
    ] {
        wait_for_topic(&first[0], "kafka1:9092", topic, text);
    }
    drop((further, first));
}

#[test]
fn start_scripts_jaas_file_and_continued_lines_work() {
    let Some(engine) = Engine::new() else { return };
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let jaas = format!("KafkaServer {{ {module} user_alice=\"of-file\"; }};");
    fill(&engine.volume("config"), &[("kafka_jaas.conf", jaas.as_bytes())]);
    let mut broker = service(
        "kafka1",
        "KAFKA_CFG_ZOOKEEPER_CONNECT=zoo1
         KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,A://:9093,B://:9094
         KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,A:SASL_PLAINTEXT,B:SASL_PLAINTEXT
         KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN",
    );
    let name = "KAFKA_LISTENER_NAME_B_PLAIN_SASL_JAAS_CONFIG".to_owned();
    let entry = format!("{module} \\\n  user_alice=\"of-variable\";\n");
    broker.environment.push((name, entry));
    let both = [
        broker.mount("config:/opt/bitnami/kafka/config"),
        service("zoo1", "ALLOW_ANONYMOUS_LOGIN=yes"),
    ];
    let both = both.map(|one| with_command(one, &["bash", "-c", "exec /entrypoint.sh /run.sh"]));
    let all = start_healthy(&engine, &both);
    let login = |password| client_file("SASL_PLAINTEXT", "PLAIN", password);
    assert!(is_served(&all[0], 9093, &login("of-file")));
    assert!(is_served(&all[0], 9094, &login("of-variable")));
    assert!(!is_served(&all[0], 9094, &login("of-file")));
    stop_all(all);
}

#[test]
fn health_checks_and_tools_of_other_images_work() {
    let Some(engine) = Engine::new() else { return };
    let broker =
        service("kafka1", "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181\nKAFKA_LOG_DIRS=/bitnami/kafka/data");
    let all = start_healthy(&engine, &[broker.mount("records:/bitnami"), service("zoo1", "")]);
    let (broker, zookeeper) = (&all[0], &all[1]);
    for line in [
        "echo ruok | nc localhost 2181 | grep imok",
        "curl -fs localhost:8080/commands/ruok",
        "zookeeper-shell localhost:2181 ls / | grep brokers",
        "cub zk-ready localhost:2181/missing 600",
        "cub kafka-ready -z localhost:2181 1 600",
        "/opt/bitnami/scripts/zookeeper/healthcheck.sh",
    ] {
        zookeeper.shell(line).success();
    }
    for line in [
        "cub kafka-ready -b kafka1:9092 1 600",
        "/usr/bin/kafka-topics --bootstrap-server localhost:9092 --list",
        "$KAFKA_HOME/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092",
        "dub wait zoo1 2181 600 && dub ensure KAFKA_HOME && dub path /bitnami/kafka/data exists",
        "wait-for-port --host=zoo1 --state=inuse --timeout=600 2181",
        "pgrep -f kafka",
        "openssl rand -hex 1",
        // sh is bash in Confluent's images, and dash in the others.
        r#"[[ $(echo -e 'a\nb' | wc -l)$(echo 'a\nb' | wc -l) = 22 ]] && source /dev/null"#,
        // The sample file names a folder without data.
        "kafka-why.sh --controller",
    ] {
        broker.shell(line).success();
    }
    for line in [
        "cub kafka-ready -b kafka1:9092 2 1",
        "cub zk-ready localhost:2181 1",
        "dub ensure MISSING",
    ] {
        assert_eq!(broker.shell(line).status.code(), Some(1), "{line}");
    }
    let facts = broker.shell("kafka-doctor.sh --facts").success();
    assert!(facts.contains("/dev/shm/kafka/server.properties"), "{facts}");
    assert!(!facts.contains("/tmp/kafka-logs"), "{facts}");
    stop_all(all);
}

#[test]
fn broker_starts_before_its_name_has_an_address() {
    let Some(engine) = Engine::new() else { return };
    let broker = service(
        "kafka1",
        "KAFKA_ZOOKEEPER_CONNECT=zoo1\nKAFKA_ADVERTISED_HOST_NAME=later\nKAFKA_CREATE_TOPICS=t:1:1",
    );
    let mut all = start_healthy(&engine, &[broker, service("zoo1", "")]);
    all[0].wait_for_log("advertised.listeners=PLAINTEXT://later:9092: later has no address here");
    let hosts = fs::read_to_string(engine.volume("hosts")).unwrap();
    fs::write(engine.volume("hosts"), hosts.replace(" kafka1", " kafka1 later")).unwrap();
    wait_for_topic(&all[0], "kafka1:9092", "t", "Leader: 1001");
    stop_all(all);
}

#[test]
fn commands_that_bypass_the_entry_point_are_healthy() {
    let Some(engine) = Engine::new() else { return };
    let write = |file: &str, lines: &str| format!("printf '%s\\n' {lines} > /dev/shm/{file}");
    let zookeeper = write("z.cfg", "dataDir=/data clientPort=2181")
        + "; exec zookeeper-server-start /dev/shm/z.cfg";
    let broker = write("k", "zookeeper.connect=zoo1 log.dirs=/var/lib/kafka/data")
        + "; exec kafka-server-start /dev/shm/k";
    let all = [
        (service("zoo1", ""), zookeeper.as_str()),
        (service("kafka1", "KAFKA_ZOOKEEPER_CONNECT=zoo1"), &broker),
        (service("kafka2", "KAFKA_ZOOKEEPER_CONNECT=ignored"), "exec sleep infinity"),
    ];
    let all =
        start_healthy(&engine, &all.map(|(one, line)| with_command(one, &["sh", "-c", line])));
    all[2].shell("cub kafka-ready -b kafka1:9092 1 600").success();
}

#[test]
fn doctor_sees_a_quorum_of_members_with_other_client_ports() {
    let Some(engine) = Engine::new() else { return };
    let member = |id: u8| {
        let variables = format!(
            "ZOOKEEPER_SERVER_ID={id}\nZOOKEEPER_CLIENT_PORT={id}2181\nZOOKEEPER_SERVERS=zoo1:2888:3888;zoo2:2888:3888"
        );
        service(&format!("zoo{id}"), &variables)
    };
    let all = start_healthy(&engine, &[member(1), member(2)]);
    wait_until("a finding without an error", || {
        let findings = all[0].exec("zkDoctor.sh", "").stdout;
        findings.contains("zoo2:12181 runs, and takes no connection")
            && !findings.contains("no majority")
    });
}
