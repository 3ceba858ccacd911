//! Access control lists: what each API refuses, compared with Apache's broker; tools that change ACLs through brokers; and a
//! dry run whose log lines grant what clients need.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod cost;
mod deadlines;
mod deletion;
mod mistakes;
mod requests;
mod texts;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, Cluster, RawKafka, asked, create_on, metadata, produce};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::peers::{JavaBroker, is_full_run, recorded};
use harness::proc::{Finished, Port, Process, binary, run, wait_until};
use harness::zk::{Kind, ZkConfig};
use nix::sys::signal::Signal;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestTopic};
use proto::kafka::{ApiKey, ErrorCode, Str, Uuid};
use proto::records::{BatchBuilder, BatchOptions};

use crate::transcript::Transcript;
use requests::{CLIENT, GROUP, Side, TOPIC, TRANSACTION, ask_all};

const WITH_ACLS: &str = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";

/// Resource types, patterns, permissions and operations by their numbers in requests.
const TOPICS: i8 = 2;
const GROUPS: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONS: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const CLUSTER_ACTION: i8 = 9;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;
const IDEMPOTENT_WRITE: i8 = 12;

fn kafka_acls(arguments: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg("kafka-acls").args(arguments.split(' '));
    run(command, b"")
}

/// Allows every client at 127.0.0.1 everything: anonymous brokers, and the tools that change ACLs.
fn allow_this_machine(zookeeper: &str) {
    let to = format!("--authorizer-properties zookeeper.connect={zookeeper}");
    let who = "--add --allow-principal User:ANONYMOUS --allow-host 127.0.0.1 --operation All";
    kafka_acls(&format!("{to} {who} --cluster --topic * --group * --transactional-id *")).success();
}

/// One ACL for the client whose rights change.
type Acl = (i8, &'static str, i8, i8);

/// Replaces the client's ACLs.
fn grant(admin: &mut RawKafka, acls: &[Acl]) {
    let filter = DeleteAclsFilter {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        host_filter: Some(CLIENT.to_string().into()),
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    let deleted = admin.call(3, &request).unwrap();
    assert_eq!(deleted.filter_results[0].error_code, ErrorCode::NONE);
    let creation = |(resource_type, name, operation, permission_type): &Acl| AclCreation {
        resource_type: *resource_type,
        resource_name: (*name).into(),
        resource_pattern_type: if *resource_type == TOPICS { PREFIXED } else { LITERAL },
        principal: "User:ANONYMOUS".into(),
        host: CLIENT.to_string().into(),
        operation: *operation,
        permission_type: *permission_type,
        ..Default::default()
    };
    let request =
        CreateAclsRequest { creations: acls.iter().map(creation).collect(), ..Default::default() };
    let created = admin.call(3, &request).unwrap();
    for result in created.results {
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    }
}

/// Rights of the client, one set after another.
fn phases() -> Vec<(&'static str, Vec<Acl>)> {
    let on = |resource_type, name, operations: &[i8]| -> Vec<Acl> {
        let acls = operations.iter();
        acls.map(|operation| (resource_type, name, *operation, ALLOW)).collect()
    };
    let cluster = |operations: &[i8]| on(CLUSTER, "kafka-cluster", operations);
    vec![
        ("nothing", Vec::new()),
        (
            "describe",
            [
                on(TOPICS, TOPIC, &[DESCRIBE]),
                on(GROUPS, GROUP, &[DESCRIBE]),
                on(TRANSACTIONS, TRANSACTION, &[DESCRIBE]),
            ]
            .concat(),
        ),
        ("read", [on(TOPICS, TOPIC, &[READ]), on(GROUPS, GROUP, &[READ])].concat()),
        ("write", [on(TOPICS, TOPIC, &[WRITE]), on(TRANSACTIONS, TRANSACTION, &[WRITE])].concat()),
        (
            "write and read",
            [
                on(TOPICS, TOPIC, &[READ]),
                on(GROUPS, GROUP, &[READ]),
                on(TRANSACTIONS, TRANSACTION, &[WRITE]),
            ]
            .concat(),
        ),
        ("all but reading", vec![(TOPICS, TOPIC, ALL, ALLOW), (TOPICS, TOPIC, READ, DENY)]),
        ("configurations", on(TOPICS, TOPIC, &[ALTER_CONFIGS])),
        ("topics", [on(TOPICS, "n", &[CREATE]), on(TOPICS, TOPIC, &[ALTER, DELETE])].concat()),
        ("groups", on(GROUPS, "gone", &[DELETE])),
        ("brokers", cluster(&[CLUSTER_ACTION])),
        ("see the cluster", cluster(&[DESCRIBE, DESCRIBE_CONFIGS])),
        ("change the cluster", cluster(&[ALTER, ALTER_CONFIGS])),
        ("idempotence", cluster(&[IDEMPOTENT_WRITE])),
        ("create", [cluster(&[CREATE]), on(TOPICS, "a", &[DESCRIBE])].concat()),
    ]
}

fn batch() -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(b"v"), std::iter::empty());
    builder.build().unwrap()
}

/// Makes the topics, and asks everything with each set of rights.
fn answers(addr: SocketAddr) -> Side {
    let mut admin = RawKafka::connect(addr).unwrap();
    let doomed = "to-delete";
    for topic in [TOPIC, doomed, "other"] {
        let made = admin.call(5, &create_on(topic, [vec![0]])).unwrap();
        assert_eq!(made.topics[0].error_code, ErrorCode::NONE, "{topic}");
        admin.await_leaders(topic);
    }
    let request = InitProducerIdRequest {
        transactional_id: Some(TRANSACTION.into()),
        transaction_timeout_ms: 10_000,
        ..Default::default()
    };
    wait_until("the coordinator of transactions", || {
        admin.await_leaders("__transaction_state");
        admin.call(4, &request).unwrap().error_code == ErrorCode::NONE
    });
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: TOPIC.into(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_until("the coordinator of groups", || {
        admin.await_leaders("__consumer_offsets");
        let answer = admin.call(8, &request).unwrap();
        answer.topics[0].partitions[0].error_code == ErrorCode::NONE
    });
    let mut id = |topic| admin.call(12, &metadata(topic, false)).unwrap().topics[0].topic_id;
    let (topic_id, id_in_deletion) = (id(TOPIC), id(doomed));
    let mut side = Side { addr, answers: Vec::new(), topic_id, id_in_deletion };
    for (what, acls) in phases() {
        grant(&mut admin, &acls);
        let first = side.answers.len();
        ask_all(&mut side);
        for (question, _) in &mut side.answers[first..] {
            *question = format!("with {what}: {question}");
        }
    }
    side
}

/// The lines of Kafka's authorizer about refusals.
fn refusals(log: &str) -> BTreeSet<&str> {
    let lines = log.lines().filter_map(|line| {
        let line = &line[line.find("Principal = ")?..];
        let end = line.find(" (").unwrap_or(line.len());
        line.contains(" is Denied ").then_some(line[..end].trim_end())
    });
    lines.collect()
}

#[test]
fn each_api_refuses_what_apaches_broker_refuses() {
    let dir = tempfile::tempdir().unwrap();
    let zookeepers = ["a", "b"].map(|name| ZkConfig::new(&dir.path().join(name)).start_ours());
    let connects = zookeepers.each_ref().map(|one| one.connect_string());
    connects.iter().for_each(|connect| allow_this_machine(connect));
    let lines = [
        WITH_ACLS,
        "num.partitions=1",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
    ];
    let own = [&lines[..], &[harness::broker::AS_KAFKA_3_9]].concat();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connects[0], &own);
    let broker = config.start();
    let questions = format!("{lines:?} {:?}", phases());
    let (javas, known) = recorded("acl-refusals-kafka-3.9.2", &questions, |java| {
        let theirs = dir.path().join("theirs");
        let theirs = JavaBroker::start(java, "3.9.2", &theirs, 0, &connects[1], &lines);
        let transcript = Transcript::new(&answers(theirs.addr()).answers);
        let log = theirs.process.log();
        let logged: BTreeSet<String> = refusals(&log).into_iter().map(str::to_owned).collect();
        (transcript, logged)
    });
    let mut differences = Transcript::new(&answers(config.addr()).answers).differences(&javas);
    let refused = javas.answers().into_values();
    let refused = refused.filter(|answer| answer.contains("AUTHORIZATION_FAILED"));
    assert!(refused.count() > 100, "{:?}", javas.answers());
    let log = broker.log();
    // Java's line names no resource
    let is_known = |line: &&str| known.contains(*line) || line.contains("= IdempotentWrite ");
    let unknown = refusals(&log).into_iter().filter(|line| !is_known(line));
    differences.extend(unknown.map(|line| format!("not in Java's log: {line}")));
    let asked: BTreeSet<i16> = asked(config.addr()).into_iter().map(|(key, _)| key).collect();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    let served = client.call(2, &ApiVersionsRequest::default()).unwrap();
    let served = served.api_keys.iter().map(|api| api.api_key);
    // Java closes the connection
    let missing = served.filter(|key| !asked.contains(key) && *key != ApiKey::Envelope as i16);
    differences.extend(missing.map(|key| format!("API {key} is served and was not asked")));
    let count = differences.len();
    assert!(count == 0, "{count} differences:\n{}", differences.join("\n"));
}

/// ACLs as our tool lists them.
fn listed(server: &str) -> BTreeSet<String> {
    let all = kafka_acls(&format!("--bootstrap-server {server} --list")).success();
    acl_lines(&all)
}

fn acl_lines(output: &str) -> BTreeSet<String> {
    let lines = output.lines().map(str::trim);
    let lines = lines.filter(|line| line.starts_with("(principal=") || line.starts_with("Current"));
    lines.map(str::to_owned).collect()
}

#[test]
fn tools_change_acls_through_one_broker_and_all_follow() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let broker = |id: i32| {
        let folder = dir.path().join(format!("b{id}"));
        BrokerConfig::new(&folder, id, &connect, &[WITH_ACLS])
    };
    let configs = [broker(0), broker(1)];
    let _brokers = configs.each_ref().map(BrokerConfig::start);
    let [first, second] = configs.each_ref().map(BrokerConfig::bootstrap);
    let before = listed(&first);
    let apaches = |release: &str, arguments: &str| {
        let arguments = format!("--bootstrap-server {first} {arguments}");
        let arguments: Vec<&str> = arguments.split(' ').collect();
        let done = java.tool(release, "kafka.admin.AclCommand", &arguments, "");
        done.success()
    };
    let new = "kafka-3.9.2";
    let old = if is_full_run() { "kafka-2.7.0" } else { new };
    apaches(new, "--add --allow-principal User:a --operation Read --topic t");
    let prefix = "--topic t --resource-pattern-type prefixed";
    apaches(old, &format!("--add --deny-principal User:b --operation Write {prefix}"));
    let all = listed(&first);
    assert_eq!(all.len(), before.len() + 4, "{all:?}");
    assert_eq!(acl_lines(&apaches(new, "--list")), all);
    wait_until("the other broker to know the ACLs", || listed(&second) == all);
    apaches(old, "--remove --force --topic t --resource-pattern-type any");
    assert_eq!(listed(&first), before);
    wait_until("the other broker to forget them", || listed(&second) == before);
}

/// A broker that was away for longer than notifications are kept has to find out all the same.
#[test]
fn new_session_reads_acls_without_a_notification() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let lines = [WITH_ACLS, "zookeeper.session.timeout.ms=1000"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &lines);
    let broker = config.start();
    let zk = |arguments: &[&str]| {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &connect]).args(arguments);
        run(command, b"").success()
    };
    broker.signal(Signal::SIGSTOP);
    wait_until("the session to end", || zk(&["ls", "/brokers/ids"]).trim_end().ends_with("[]"));
    let acl = r#"{"version":1,"acls":[{"principal":"User:late","permissionType":"Deny","operation":"All","host":"*"}]}"#;
    zk(&["create", "/kafka-acl/Topic/t", acl]);
    broker.signal(Signal::SIGCONT);
    wait_until("the broker to know the ACL", || {
        let all = listed(&config.bootstrap());
        all.iter().any(|line| line.contains("User:late"))
    });
}

/// Has the client whose rights change write to [`TOPIC`].
fn produces(addr: SocketAddr) -> ErrorCode {
    let mut client = RawKafka::connect_from(CLIENT, addr).unwrap();
    let answer = client.call(8, &produce(TOPIC, -1, batch())).unwrap();
    answer.responses[0].partition_responses[0].error_code
}

fn tool(name: &str, server: &str, arguments: &str, stdin: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.args([name, "--bootstrap-server", server]);
    command.args(arguments.split(' '));
    run(command, stdin.as_bytes())
}

/// Properties for a certificate of this name.
fn certified(ca: &Authority, name: &str) -> String {
    ca.certify(name, &format!("/O=lab/CN={name}"), "DNS:localhost,IP:127.0.0.1", 99);
    let store = ca.pkcs12(name, "secret", "");
    format!(
        "ssl.keystore.location={}\nssl.keystore.password=secret\nssl.truststore.location={}\n",
        store.display(),
        ca.path("ca.pem").display()
    )
}

#[test]
fn certificates_give_clients_rights_of_their_own() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (folder, tls) = (dir.path().join("b"), Port::reserve());
    let config = BrokerConfig::new(&folder, 0, &zookeeper.connect_string(), &[WITH_ACLS]);
    let listeners = format!(
        "listeners=PLAINTEXT://{},SSL://127.0.0.1:{}\nsecurity.inter.broker.protocol=SSL\nssl.client.auth=required",
        config.addr(),
        tls.number()
    );
    let own = certified(&ca, "broker");
    let super_users = "super.users=User:CN=broker,O=lab;User:CN=admin,O=lab";
    let broker = with_line(&folder, &config, &format!("{own}{listeners}\n{super_users}"));
    assert!(!broker.log().contains("is not in super.users"));

    let server = format!("localhost:{}", tls.number());
    let [admin, writer] = ["admin", "writer"].map(|name| {
        let file = dir.path().join(format!("{name}.properties"));
        let text = format!("security.protocol=SSL\n{}", certified(&ca, name));
        std::fs::write(&file, text).unwrap();
        file.display().to_string()
    });
    let create = format!("--command-config {admin} --create --topic t --partitions 1");
    tool("kafka-topics", &server, &create, "").success();
    let write = format!("--producer.config {writer} --topic t");
    let refused = tool("kafka-console-producer", &server, &write, "early\n");
    assert_ne!(refused.status.code(), Some(0), "{}", refused.stderr);
    let allow = "--add --allow-principal User:CN=writer,O=lab --producer --topic t";
    let allow = format!("--command-config {admin} {allow}");
    tool("kafka-acls", &server, &allow, "").success();
    tool("kafka-console-producer", &server, &write, "late\n").success();
    // only a user with the read permission sees it, and a client without a certificate may do nothing
    let read = |user: &str| {
        let read = format!("--consumer.config {user} --topic t --partition 0 --offset earliest");
        let read = format!("{read} --max-messages 1 --timeout-ms 10000");
        tool("kafka-console-consumer", &server, &read, "").stdout
    };
    assert_eq!(read(&admin), "late\n");
    assert_eq!(read(&writer), "");
    assert_eq!(produces(config.addr()), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
}

fn with_line(dir: &Path, config: &BrokerConfig, line: &str) -> Process {
    let file = dir.join("server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{text}{line}\n")).unwrap();
    config.start()
}

#[test]
fn dry_run_logs_the_commands_that_let_clients_work() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let folder = dir.path().join("b");
    let config = BrokerConfig::new(&folder, 0, &connect, &[WITH_ACLS]);
    let mut broker = with_line(&folder, &config, "authorizer.dry.run=true");
    RawKafka::connect(config.addr()).unwrap().await_leaders(TOPIC);
    for _ in 0..3 {
        assert_eq!(produces(config.addr()), ErrorCode::NONE);
    }
    let warning = "User:ANONYMOUS, as other brokers know this one, is not in super.users";
    wait_until(warning, || broker.log().contains(warning));
    let log = broker.log();
    let commands = log.lines().filter_map(|line| line.split_once("to allow it: kafka-acls.sh "));
    let command = commands.map(|(_, command)| command.split(" (").next().unwrap());
    let mut write = command.filter(|command| command.contains("--operation Write"));
    let command = write.next().expect("a line about the producer").to_owned();
    assert_eq!(write.next(), None, "once a minute");
    broker.stop();

    allow_this_machine(&connect);
    let mut broker = with_line(&folder, &config, "authorizer.dry.run=false");
    assert_eq!(produces(config.addr()), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    kafka_acls(command.trim()).success();
    assert_eq!(produces(config.addr()), ErrorCode::NONE);
    broker.stop();

    // its client may do everything, once it is the only thing that counts
    let line = "super.users=User:ANONYMOUS";
    let remove = format!("--authorizer-properties zookeeper.connect={connect} --remove --force");
    for resource in ["--topic *", "--topic t", "--cluster", "--group *", "--transactional-id *"] {
        kafka_acls(&format!("{remove} {resource}")).success();
    }
    let _broker = with_line(&folder, &config, line);
    assert_eq!(produces(config.addr()), ErrorCode::NONE);
}

#[test]
fn brokers_of_both_kinds_replicate_and_follow_each_others_acls() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &[WITH_ACLS]).java(java);
    let file = dir.path().join("broker1/server.properties");
    let text = std::fs::read_to_string(file).unwrap();
    let mut connect = text.lines().filter_map(|line| line.strip_prefix("zookeeper.connect="));
    allow_this_machine(connect.next().unwrap());
    cluster.start_all([Kind::Java("3.9.2"), Kind::Ours, Kind::Ours]);
    cluster.create(TOPIC, &[&[1, 2, 3], &[2, 3, 1]]);
    let addrs = cluster.addrs();
    let all_refuse = |expected: bool| {
        let mut codes = addrs.values().map(|addr| produces(*addr));
        codes.all(|code| (code == ErrorCode::TOPIC_AUTHORIZATION_FAILED) == expected)
    };
    assert!(all_refuse(true));
    let admin = |id| RawKafka::connect(addrs[&id]).unwrap();
    grant(&mut admin(2), &[(TOPICS, TOPIC, WRITE, ALLOW)]);
    wait_until("Apache's broker to know our ACL", || all_refuse(false));
    grant(&mut admin(1), &[]);
    wait_until("our brokers to forget it", || all_refuse(true));
}

#[test]
fn refused_topic_deletion_repeats_only_what_the_client_has_sent() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let [controller, other] = [0, 1].map(|id| {
        BrokerConfig::new(&dir.path().join(format!("b{id}")), id, &connect, &[WITH_ACLS])
    });
    let _brokers = [controller.start(), other.start()];
    RawKafka::connect(other.addr()).unwrap().await_leaders(TOPIC);
    let mut admin = RawKafka::connect(controller.addr()).unwrap();
    admin.await_leaders(TOPIC);
    let id = admin.call(12, &metadata(TOPIC, false)).unwrap().topics[0].topic_id;
    assert!(!id.is_zero());
    let state = |name: Option<&str>, topic_id| DeleteTopicState {
        name: name.map(Str::from),
        topic_id,
        ..Default::default()
    };
    let plain = vec![state(Some(TOPIC), Uuid::ZERO), state(None, id)];
    let ambiguous = [plain.clone(), vec![state(Some("x"), id)]].concat();
    for (broker, topics, code) in [
        (&other, &plain, ErrorCode::NOT_CONTROLLER),
        (&controller, &plain, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        (&controller, &ambiguous, ErrorCode::INVALID_REQUEST),
    ] {
        let request = DeleteTopicsRequest { topics: topics.clone(), ..Default::default() };
        let mut client = RawKafka::connect_from(CLIENT, broker.addr()).unwrap();
        let answers = client.call(6, &request).unwrap().responses;
        let got: Vec<_> =
            answers.iter().map(|one| (&one.name, one.topic_id, one.error_code)).collect();
        let sent: Vec<_> = topics.iter().map(|one| (&one.name, one.topic_id, code)).collect();
        assert_eq!(got, sent);
    }
}

#[test]
fn configuration_that_zookeeper_does_not_return_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let [host, other] = [0, 1].map(|id| {
        BrokerConfig::new(&dir.path().join(format!("b{id}")), id, &connect, &[WITH_ACLS])
    });
    let _brokers = [host.start(), other.start()];
    let mut admin = RawKafka::connect(host.addr()).unwrap();
    let made = admin.call(5, &create_on(TOPIC, [vec![0]])).unwrap();
    assert_eq!(made.topics[0].error_code, ErrorCode::NONE);
    let mut admin = RawKafka::connect(other.addr()).unwrap();
    admin.await_leaders(TOPIC);
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: TOPICS,
            resource_name: TOPIC.into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let code = |client: &mut RawKafka| client.call(4, &request).unwrap().results[0].error_code;
    assert_eq!(code(&mut admin), ErrorCode::NONE);
    zookeeper.process.signal(Signal::SIGSTOP);
    let mut stranger = RawKafka::connect_from(CLIENT, other.addr()).unwrap();
    assert_eq!(code(&mut stranger), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    admin.send(4, &request).unwrap();
    admin.hang_up().unwrap();
    let answer = admin.receive::<DescribeConfigsRequest>(4).unwrap();
    assert_eq!(answer.results[0].error_code, ErrorCode::REQUEST_TIMED_OUT);
}
