//! Each key of Java's producer, consumer and admin client has the treatment that `client-keys.txt` lists.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::process::Command;

use harness::certificates::Authority;
use harness::peers::recorded;
use harness::proc::{binary, run};

const LIST: &str = include_str!("../../../scenarios/kafka/client-keys.txt");

/// The class with a client's keys, and a tool that has this client, in the order of the list's columns.
const CLIENTS: [(&str, &str); 3] = [
    ("producer.ProducerConfig", "kafka-console-producer --topic t"),
    ("consumer.ConsumerConfig", "kafka-console-consumer --topic t"),
    ("admin.AdminClientConfig", "kafka-topics --list"),
];

const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer";

struct Row {
    key: &'static str,
    treatment: &'static str,
    value: &'static str,
}

fn rows_of(client: usize) -> impl Iterator<Item = Row> {
    let rows = LIST.lines().filter(|line| !line.starts_with('#')).map(move |line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        Row {
            key: words[0],
            treatment: words[1 + client],
            value: words.get(4).copied().unwrap_or(""),
        }
    });
    rows.filter(|row| row.treatment != "-")
}

#[test]
fn list_has_exactly_the_keys_of_apaches_clients() {
    let classes = CLIENTS.map(|(class, _)| format!("org.apache.kafka.clients.{class}"));
    let apaches: Vec<String> = recorded("keys-kafka-clients-3.9.2", &classes.join(" "), |java| {
        // Each class prints its documentation, with an anchor such as `#producerconfigs_acks` for each key.
        let keys_of = |class: &String| {
            let page = run(java.command("kafka-clients-3.9.2", &[], class), b"").success();
            let titles = page.lines().filter(|line| line.starts_with("<h4>"));
            let keys = titles.filter_map(|line| line.split_once("configs_")?.1.split('"').next());
            keys.collect::<Vec<_>>().join(" ")
        };
        classes.iter().map(keys_of).collect()
    });

    for (client, keys) in apaches.iter().enumerate() {
        let listed: BTreeSet<&str> = rows_of(client).map(|row| row.key).collect();
        assert_eq!(listed, keys.split(' ').collect());
    }
}

#[test]
fn each_key_without_its_effect_gets_one_warning() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = Authority::new(dir.path()).path("ca.pem");
    let file = dir.path().join("client.properties");
    let long_values = format!(
        "ssl.truststore.location={}\n\
         sasl.login.callback.handler.class={OAUTH}.OAuthBearerLoginCallbackHandler\n\
         sasl.jaas.config={OAUTH}.OAuthBearerLoginModule required clientId=a clientSecret=b;\n",
        trusted.display()
    );

    for (client, (_, tool)) in CLIENTS.iter().enumerate() {
        let is_warned = |row: &Row| ["warning", "mode"].contains(&row.treatment);
        let line =
            |row: Row| format!("{}={}\n", row.key, if is_warned(&row) { "1" } else { row.value });
        let lines: String = rows_of(client).map(line).collect();
        std::fs::write(&file, lines + &long_values).unwrap();

        // An address without a port ends the tool after it has read its settings.
        let mut command = Command::new(binary("kafka-tools"));
        command
            .args(tool.split(' '))
            .args(["--bootstrap-server", "localhost", "--command-config"])
            .arg(&file);
        let log = run(command, b"").stderr;

        let warnings = log.split("The configuration '").skip(1);
        let named: Vec<&str> = warnings.filter_map(|rest| rest.split('\'').next()).collect();
        let expected: Vec<&str> = rows_of(client).filter(is_warned).map(|row| row.key).collect();
        assert_eq!(named, expected, "{tool}: {log}");
    }
}

#[test]
fn producer_warns_that_it_has_no_second_batch_of_a_partition_in_flight() {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(CLIENTS[0].1.split(' ')).args(["--bootstrap-server", "localhost"]);
    command.args(["--producer-property", "max.in.flight.requests.per.connection=2"]);

    let log = run(command, b"").stderr;
    assert!(log.contains("'max.in.flight.requests.per.connection' has no effect above 1"), "{log}");
}
