//! The broker's part in ZooKeeper: topics made, changed and deleted by Apache's tools of 0.8.2.1,
//! 2.7.0 and 3.9.2, two brokers that share them out, a restart after a kill, and the znodes next
//! to those of a Java broker. On our ZooKeeper server and on Apache's.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, broker_count, recorded};
use harness::proc::{Port, Process, binary, name_port, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer, Znode};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;

const OLD: &str = "kafka-0.8.2.1";
const MIDDLE: &str = "kafka-2.7.0";
const NEW: &str = "kafka-3.9.2";

/// One of our brokers.
struct Broker {
    process: Process,
    port: Port,
}

impl Broker {
    fn start(dir: &Path, id: i32, zookeeper: &str, lines: &[&str]) -> Self {
        Self::start_on(Port::reserve(), dir, id, zookeeper, lines)
    }

    fn start_on(port: Port, dir: &Path, id: i32, zookeeper: &str, lines: &[&str]) -> Self {
        let mut text = format!(
            "broker.id={id}\nlisteners=PLAINTEXT://127.0.0.1:{}\nlog.dirs={}\nzookeeper.connect={zookeeper}\n",
            port.number(),
            dir.join("logs").display(),
        );
        for line in lines {
            text.push_str(line);
            text.push('\n');
        }
        std::fs::create_dir_all(dir).unwrap();
        let file = dir.join("server.properties");
        std::fs::write(&file, text).unwrap();
        let mut command = Command::new(binary("broker"));
        command.arg(file).env_remove("LOG_DIR");
        let name = format!("broker {id}");
        let mut process = Process::spawn(&name, command, &dir.join("kafkaServer.out"));
        wait_until(&format!("{name} to serve"), || {
            process.assert_running();
            broker_count(port.addr()).is_some_and(|n| n > 0)
        });
        Self { process, port }
    }

    fn bootstrap(&self) -> String {
        self.port.addr().to_string()
    }
}

fn topics(java: Java, peer: &str, args: &[&str]) -> String {
    let main = if peer == NEW {
        "org.apache.kafka.tools.TopicCommand"
    } else {
        "kafka.admin.TopicCommand"
    };
    java.tool(peer, main, args, "").success()
}

fn znode(server: &ZkServer, path: &str) -> String {
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    let data = client.synced(path).unwrap();
    client.close();
    String::from_utf8(data.unwrap()).unwrap()
}

/// Describes the topics with our tool, which is cheap enough for waits.
fn described(broker: &Broker) -> String {
    let mut tool = Command::new(binary("kafka-tools"));
    tool.args(["kafka-topics", "--describe", "--bootstrap-server", &broker.bootstrap()]);
    run(tool, b"").success()
}

/// A topic's `max.message.bytes`, as the broker goes by it.
fn max_message_bytes(broker: &Broker, topic: &str) -> String {
    const KEY: &str = "max.message.bytes";
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: 2,
            resource_name: topic.into(),
            configuration_keys: Some(vec![KEY.into()]),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut client = RawKafka::connect(broker.port.addr()).unwrap();
    let mut answer = client.call(4, &request).unwrap();
    let config = answer.results.remove(0).configs.remove(0);
    config.value.unwrap().to_string()
}

/// Tools of every age, two brokers, one of them killed and started again.
fn story(java: Java, server: &ZkServer, dir: &Path) {
    let zookeeper = server.connect_string();
    let zk = zookeeper.as_str();
    let first = Broker::start(&dir.join("0"), 0, zk, &[]);
    let made = topics(
        java,
        MIDDLE,
        &[
            "--zookeeper",
            zk,
            "--create",
            "--topic",
            "test",
            "--partitions",
            "2",
            "--replication-factor",
            "1",
        ],
    );
    assert!(made.contains("Created topic test."), "{made}");
    let made = topics(
        java,
        OLD,
        &[
            "--zookeeper",
            zk,
            "--create",
            "--topic",
            "old",
            "--partitions",
            "1",
            "--replication-factor",
            "1",
        ],
    );
    assert!(made.contains("Created topic \"old\"."), "{made}");
    let made = topics(
        java,
        NEW,
        &[
            "--bootstrap-server",
            &first.bootstrap(),
            "--create",
            "--topic",
            "new",
            "--partitions",
            "3",
        ],
    );
    assert!(made.contains("Created topic new."), "{made}");
    wait_until("leaders of all topics", || described(&first).matches("Leader: 0").count() == 6);
    let id = id_of(&znode(server, "/brokers/topics/test"));

    let alter = ["--zookeeper", zk, "--alter", "--topic", "old"];
    let more = ["--partitions", "2", "--config", "max.message.bytes=100"];
    topics(java, OLD, &[&alter[..], &more].concat());
    wait_until("what the tool of 0.8 has set", || max_message_bytes(&first, "old") == "100");
    wait_until("the partition that it has added", || {
        described(&first).matches("Leader: 0").count() == 7
    });
    let less = ["--delete-config", "max.message.bytes"];
    topics(java, OLD, &[&alter[..], &less].concat());
    wait_until("the default again", || max_message_bytes(&first, "old") == "1048588");

    let second = Broker::start(&dir.join("1"), 1, zk, &[]);
    topics(java, MIDDLE, &["--zookeeper", zk, "--alter", "--topic", "test", "--partitions", "4"]);
    wait_until("four partitions, and the id as it was", || {
        let znode = znode(server, "/brokers/topics/test");
        znode.contains("\"3\":[") && id_of(&znode) == id
    });
    wait_until("partitions on both brokers", || {
        let all = described(&second);
        all.contains("Leader: 0") && all.contains("Leader: 1") && !all.contains("Leader: none")
    });
    let all = topics(java, OLD, &["--zookeeper", zk, "--describe", "--topic", "test"]);
    assert!(all.contains("PartitionCount:4"), "{all}");

    for (tool, topic) in [(OLD, "old"), (MIDDLE, "new")] {
        let delete = ["--zookeeper", zk, "--delete", "--topic", topic];
        topics(java, tool, &delete);
    }
    wait_until("two topics to be gone", || {
        let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
        let left = ["old", "new"].map(|topic| client.synced(&format!("/brokers/topics/{topic}")));
        client.close();
        left.into_iter().all(|znode| znode.unwrap().is_none())
    });
    assert_eq!(topics(java, MIDDLE, &["--zookeeper", zk, "--list"]), "test\n");

    // its session still lives, and is closed by the next run instead of standing in its way
    let Broker { mut process, port } = first;
    process.kill();
    let first = Broker::start_on(port, &dir.join("0"), 0, zk, &[]);
    let is_led = |all: &str| {
        all.matches("Leader: ").count() == 4
            && !all.contains("Leader: none")
            && !all.contains("Leader: -1")
    };
    wait_until("everything to be led again", || is_led(&described(&first)));
    let all = topics(java, NEW, &["--bootstrap-server", &first.bootstrap(), "--describe"]);
    assert!(is_led(&all), "{all}");
}

fn id_of(znode: &str) -> String {
    let at = znode.find("\"topic_id\":\"").unwrap_or_else(|| panic!("no topic id in {znode}"));
    znode[at + 12..].chars().take_while(|c| *c != '"').collect()
}

#[test]
fn tools_of_every_age_on_our_zookeeper() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    story(java, &server, dir.path());
}

#[test]
#[ignore = "a further version of tools_of_every_age_on_our_zookeeper"]
fn tools_of_every_age_on_apaches_zookeeper() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_java(java, "3.6.2");
    story(java, &server, dir.path());
}

/// Masks the parts that differ between brokers.
fn masked(text: &str, port: u16) -> String {
    // only ours announces a lease, group protocols and reports
    let mut out = name_port(text, port, "PORT").replace(",\"lease_ms\":0", "");
    out = out.replace(",\"group_protocols\":[\"consumer\",\"share\"]", "");
    out = out.replace(",\"knows_eligible\":true", "");
    out = out.replace(",\"reports_logs\":true", "");
    out = out.replace(",\"searches_retries\":true", "");
    for key in ["\"timestamp\":\"", "\"topic_id\":\"", "\"id\":\""] {
        if let Some(at) = out.find(key) {
            let start = at + key.len();
            let end = out[start..].find('"').map_or(out.len(), |end| start + end);
            out.replace_range(start..end, "X");
        }
    }
    out
}

/// Asks for what leaves something in ZooKeeper: topics, one of them deleted, more partitions,
/// configurations of each kind, a producer's id, a group.
fn leave_traces(addr: SocketAddr) {
    let mut broker = RawKafka::connect(addr).unwrap();
    for topic in ["t", "gone"] {
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.into(),
                num_partitions: 2,
                replication_factor: 1,
                configs: vec![CreatableTopicConfig {
                    name: "retention.ms".into(),
                    value: Some("100000000".into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            timeout_ms: 30_000,
            ..Default::default()
        };
        let made = broker.call(5, &request).unwrap();
        assert_eq!(made.topics[0].error_code, ErrorCode::NONE);
    }
    let request = DeleteTopicsRequest {
        topic_names: vec!["gone".into()],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let deleted = broker.call(4, &request).unwrap();
    assert_eq!(deleted.responses[0].error_code, ErrorCode::NONE);
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: "t".into(), count: 3, ..Default::default() }],
        timeout_ms: 30_000,
        ..Default::default()
    };
    let more = broker.call(1, &request).unwrap();
    assert_eq!(more.results[0].error_code, ErrorCode::NONE);
    for (kind, name, key) in [
        (2, "t", "flush.messages"),
        (4, "0", "message.max.bytes"),
        (4, "", "log.flush.interval.messages"),
    ] {
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: kind,
                resource_name: name.into(),
                configs: vec![AlterableConfig {
                    name: key.into(),
                    value: Some("2000000".into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let changed = broker.call(1, &request).unwrap();
        assert_eq!(changed.responses[0].error_code, ErrorCode::NONE, "{key}");
    }
    let request = InitProducerIdRequest::default();
    wait_until("a producer id", || broker.call(1, &request).unwrap().error_code == ErrorCode::NONE);
    let request = FindCoordinatorRequest { key: "group".into(), ..Default::default() };
    wait_until("a coordinator", || broker.call(1, &request).unwrap().error_code == ErrorCode::NONE);
    for topic in ["t", "__consumer_offsets"] {
        broker.await_leaders(topic);
    }
}

/// Every znode of the broker: path, data, ACL, and whether it is ephemeral.
fn znodes(server: &ZkServer, port: u16) -> Vec<String> {
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    let mut nodes = Vec::new();
    wait_until("the deleted topic to be gone", || {
        nodes = client.below("/");
        nodes.iter().all(|node| !node.path.ends_with("/gone"))
    });
    nodes.retain(|node| !node.path.starts_with("/zookeeper"));
    // only ours has run numbers
    nodes.retain(|node| !node.path.starts_with("/brokers/log_dirs"));
    let line = |node: Znode| {
        let data = node.data.map(|data| String::from_utf8(data).unwrap());
        let mut data = data.map_or("null".to_owned(), |data| masked(&data, port));
        if node.path.starts_with("/config/") {
            // keys stand in the order of a hash table there
            if let Ok(mut json) = serde_json::from_str::<serde_json::Value>(&data) {
                json.sort_all_objects();
                data = json.to_string();
            }
        }
        let ephemeral = node.stat.ephemeral_owner != 0;
        format!("{} {data} {} ephemeral: {ephemeral}", node.path, node.acl)
    };
    nodes.into_iter().map(line).collect()
}

#[test]
fn znodes_are_those_of_a_java_broker() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let lines = ["offsets.topic.num.partitions=4"];
    let seen = |ours: bool| {
        let home = dir.path().join(if ours { "ours" } else { "java" });
        let server = ZkConfig::new(&home.join("zk")).start_java(java, "3.9.5");
        let (zk, folder) = (server.connect_string(), home.join("kafka"));
        let (addr, _keep): (SocketAddr, Box<dyn std::any::Any>) = if ours {
            let config = BrokerConfig::new(&folder, 0, &zk, &lines);
            (config.addr(), Box::new((config.start(), config)))
        } else {
            let broker = JavaBroker::start(java, "3.9.2", &folder, 0, &zk, &lines);
            (broker.addr(), Box::new(broker))
        };
        leave_traces(addr);
        znodes(&server, addr.port())
    };
    let java = recorded("znodes-kafka-3.9.2", lines[0], |_| seen(false));
    assert!(java.len() > 40, "{java:#?}");
    let ours = seen(true);
    let missing: Vec<_> = java.iter().filter(|line| !ours.contains(line)).collect();
    let more: Vec<_> = ours.iter().filter(|line| !java.contains(line)).collect();
    assert!(
        missing.is_empty() && more.is_empty(),
        "only Java's: {missing:#?}\nonly ours: {more:#?}"
    );
}
