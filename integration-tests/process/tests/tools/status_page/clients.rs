//! The list of clients: on the page, as JSON, and from `kafka-clients.sh`.

use harness::broker::BrokerConfig;
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::{Port, run, wait_until};
use harness::zk::{ZkConfig, http_get};
use proto::records::Compression;
use serde_json::{Value, json};

use super::cluster::Broker;
use super::{MARKUP, column, html, librdkafka, status};

/// A client with a login, and one that speaks the protocol of Kafka 0.9. Each writes and reads a record.
const CLIENTS: &str = r"
import sys, confluent_kafka as k
plain, sasl, name = sys.argv[1:]
new = {'bootstrap.servers': sasl, 'client.id': 'new', 'security.protocol': 'SASL_PLAINTEXT',
       'sasl.mechanism': 'PLAIN', 'sasl.username': 'alice', 'sasl.password': 'secret'}
old = {'bootstrap.servers': plain, 'client.id': name, 'api.version.request': False, 'broker.version.fallback': '0.9.0'}
for settings, topic in (new, 'orders'), (old, 'legacy'):
    p = k.Producer(settings)
    p.produce(topic, 'x')
    p.flush()
    c = k.Consumer({**settings, 'group.id': 'g', 'enable.auto.commit': False})
    c.assign([k.TopicPartition('orders', 0, 0)])
    assert c.poll(60).value() == b'x'
    c.close()
";

fn find<'a>(rows: &'a Value, id: &str) -> &'a Value {
    let found = rows.as_array().unwrap().iter().find(|row| row["client_id"] == id);
    found.unwrap_or_else(|| panic!("{id} is not in {rows}"))
}

/// Waits for the page on which each broker has answered.
fn complete_page(broker: &Broker, headers: &[(&str, &str)]) -> Value {
    let mut page = Value::Null;
    wait_until("all brokers", || {
        page = http_get(broker.page(), "/status.json?clients", headers).json();
        page["facts"]["list"] == "complete"
    });
    page
}

#[test]
fn clients_of_all_brokers_are_listed_with_their_verdicts() {
    let Some(mut clients) = librdkafka(CLIENTS) else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let one = Broker::start(dir.path(), 1, &connect, &["metrics.http.status=all"]);
    let ports = [(); 2].map(|()| Port::reserve());
    let [plain, sasl] = ports.each_ref().map(|port| port.addr().to_string());
    let lines = [
        &format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}"),
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";",
    ];
    let mut two = BrokerConfig::new(&dir.path().join("broker2"), 2, &connect, &lines).spawn();
    one.create("orders", &[&[2, 1]]);
    one.create("legacy", &[&[1]]);
    let name = format!("{MARKUP}\x1b[2J\u{9b}");
    clients.args([&plain, &sasl, &name]);
    run(clients, b"").success();

    let page = complete_page(&one, &[]);
    // The client without an id has only checked that the broker runs.
    assert_eq!(column(&page, "clients", "client_id"), [&name, "", "new", "tests"]);
    assert_eq!(column(&page, "clients", "kafka_4"), ["no", "unknown", "yes", "yes"]);
    let printed = run(one.tool("kafka-clients --json"), b"").success();
    let listed: Value = serde_json::from_str(&printed).unwrap();
    for rows in [&page["tables"]["clients"]["rows"], &listed["clients"]] {
        for (field, new, old) in [
            ("address", json!("127.0.0.1"), json!("127.0.0.1")),
            ("user", json!("User:alice"), json!("User:ANONYMOUS")),
            ("software", json!("confluent-kafka-python 2.17.0-rdkafka-2.17.0"), Value::Null),
            ("kafka_4", json!("yes"), json!("no")),
            ("removed_in_4", json!([]), json!(["Fetch v1", "Produce v1", "old message format"])),
            ("writes", json!(["orders"]), json!(["legacy"])),
            ("reads", json!(["orders"]), json!(["orders"])),
        ] {
            assert_eq!([&find(rows, "new")[field], &find(rows, &name)[field]], [&new, &old]);
        }
    }
    for text in [printed, run(one.tool("kafka-clients"), b"").success()] {
        assert!(text.contains(MARKUP) && !text.contains(['\x1b', '\u{9b}']), "{text}");
    }
    wait_until("the escaped name", || {
        html(one.page(), "/?clients").contains("alert(1)&gt;\\u{1b}[2J")
    });
    wait_until("closed connections", || complete_page(&one, &[])["facts"]["connected"] == 0);
    let remote = complete_page(&one, &[("X-Forwarded-For", "192.0.2.1")]).to_string();
    assert!(remote.contains("rdkafka") && !remote.contains("alice") && !remote.contains("orders"));

    two.stop();
    let note = "The clients of broker 2 are unknown. A broker that is down";
    wait_until(note, || html(one.page(), "/?clients").contains(note));
    let partial = run(one.tool("kafka-clients"), b"");
    assert!(partial.stderr.contains(note) && partial.stdout.contains("legacy"), "{partial:?}");
    assert_eq!(partial.status.code(), Some(1));
}

#[test]
fn acls_hide_the_users_and_topics_of_clients() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let secured = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &lines);
    let open = Broker::start(dir.path(), 2, &zookeeper.connect_string(), &[]);
    for topic in ["orders", "salaries"] {
        secured.create(topic, &[&[1, 2]]);
        secured.append((topic, 0), Compression::None, &[(0, b"x")]);
    }
    for broker in [&secured, &open] {
        let page = complete_page(broker, &[]).to_string();
        assert!(
            page.contains("tests") && !page.contains("User:") && !page.contains("orders"),
            "{page}"
        );
        assert_eq!(status(broker.page(), "clients&search=orders")["tables"], json!({}));
    }
    let restrict = |resource: &str| {
        let line = format!(
            "kafka-acls --add --operation Describe --allow-principal User:other {resource}"
        );
        run(secured.tool(&line), b"");
    };
    restrict("--topic salaries");
    wait_until("only the allowed topic", || {
        let list = run(secured.tool("kafka-clients"), b"").stdout;
        list.contains("orders") && !list.contains("salaries")
    });
    restrict("--cluster");
    wait_until("the refusal", || {
        let list = run(secured.tool("kafka-clients"), b"");
        list.stderr.contains("Describe on the cluster") && !list.stdout.contains("orders")
    });
}

#[test]
fn brokers_without_a_list_of_clients_are_named() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let one = Broker::start(dir.path(), 1, &connect, &[]);
    let _off = Broker::start(dir.path(), 2, &connect, &["metrics.http.status=off"]);
    let _apache = JavaBroker::start(java, "3.9.2", &dir.path().join("apache"), 3, &connect, &[]);
    one.create("t", &[&[1, 3]]);
    one.append(("t", 0), Compression::None, &[(0, b"x")]);
    let note = "The clients of brokers 2 and 3 are unknown. Apache's brokers";
    wait_until(note, || {
        let page = status(one.page(), "clients");
        page["notes"].to_string().contains(note)
            && column(&page, "clients", "client_id") == ["", "tests"]
    });
    let list = run(one.tool("kafka-clients"), b"");
    assert!(!list.status.success() && list.stderr.contains(note), "{list:?}");
}
