//! Output of our command line tools for wrong arguments, next to Apache's of 3.9, and their search for a broker.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::BrokerConfig;
use harness::peers::recorded;
use harness::proc::{Finished, Port, binary, run};
use harness::zk::ZkConfig;

const TOPICS: &str = "kafka-topics";
const GROUPS: &str = "kafka-consumer-groups";

fn ours(tool: &str, args: &[&str]) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg(tool).args(args);
    run(command, b"")
}

/// The exit code and the first line that is not empty.
fn outcome(done: &Finished) -> (Option<i32>, String) {
    let all = done.stdout.lines().chain(done.stderr.lines());
    let first = all.map(str::trim_end).find(|line| !line.is_empty());
    (done.status.code(), first.unwrap_or_default().to_owned())
}

/// Java's consumer groups tool lets the exception through to the shell; ours names the same mistake.
#[test]
fn an_unknown_option_of_consumer_groups() {
    let actual = outcome(&ours(GROUPS, &["--bogus"]));
    assert_eq!(actual, (Some(1), "bogus is not a recognized option".to_owned()));
}

/// A line of a tutorial, where a word processor has made a dash of two hyphens; Java's tool fails too.
#[test]
fn a_long_dash_is_named() {
    let args = ["--zookeeper", "localhost:2181", "\u{2014}topic", "Hello-Kafka"];
    let finished = ours("kafka-console-consumer", &args);
    let why = "'\u{2014}topic' begins with a long dash instead of two hyphens: write --topic";
    assert!(finished.stderr.contains(why), "{}", finished.stderr);
    assert_eq!(finished.status.code(), Some(1), "{}", finished.stderr);
}

/// Waiting would not help.
#[test]
fn unknown_host_name_ends_a_tool_at_once() {
    // no resolver is asked for a name with an empty part
    let args = ["--bootstrap-server", "no..name:1", "--list"];
    let why = "No resolvable bootstrap urls given in bootstrap.servers";
    let code = recorded("unknown-host-kafka-topics-3.9.2", &args.join(" "), |java| {
        let main = "org.apache.kafka.tools.TopicCommand";
        let wanted = java.tool("kafka-3.9.2", main, &args, "");
        assert!(wanted.stderr.contains(why), "{}", wanted.stderr);
        wanted.status.code()
    });
    let finished = ours(TOPICS, &args);
    assert_eq!(finished.status.code(), code);
    assert!(finished.stdout.contains(why), "{}", finished.stdout);
}

/// As long as `default.api.timeout.ms` or `--timeout` says, and then the tools print that.
#[test]
fn a_broker_that_does_not_answer_is_waited_for() {
    let dir = tempfile::tempdir().unwrap();
    let port = Port::reserve();
    let server = port.addr().to_string();
    let config = dir.path().join("admin.properties");
    std::fs::write(&config, "default.api.timeout.ms=1500\n").unwrap();
    let config = config.to_str().unwrap();
    let cases: [(&str, &[&str]); 2] = [
        (TOPICS, &["--list", "--command-config", config]),
        (GROUPS, &["--list", "--timeout", "1500"]),
    ];
    for (tool, args) in cases {
        let mut all = vec!["--bootstrap-server", &server];
        all.extend(args);
        let begun = Instant::now();
        let done = ours(tool, &all);
        assert!(begun.elapsed() >= Duration::from_millis(1500), "{tool}");
        assert_eq!(done.status.code(), Some(1), "{tool}");
        let why = "Timed out waiting for a node assignment: no broker answered within 1500 ms: ";
        assert!(done.stdout.contains(why), "{}", done.stdout);
        let once = done.stderr.matches("Connection refused").count();
        assert_eq!(once, 1, "{}", done.stderr);
    }
}

/// One broker that wants three replicas of each new topic.
#[test]
fn missing_topic_or_group_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (connect, lines) = (zookeeper.connect_string(), ["default.replication.factor=3"]);
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &lines);
    let _broker = config.start();
    let server = config.bootstrap();
    let admin = dir.path().join("admin.properties");
    std::fs::write(&admin, "default.api.timeout.ms=1500\n").unwrap();
    let of_unknown_broker = format!(
        "kafka-configs --describe --entity-type brokers --entity-name 7 --command-config {}",
        admin.display()
    );
    let waits =
        "Error while fetching metadata : {zz=INVALID_REPLICATION_FACTOR}: topic zz does not exist";
    let cases = [
        (
            "kafka-configs --alter --entity-type topics --entity-name nope --add-config retention.ms=5",
            1,
            ["The topic 'nope' does not exist."; 2],
        ),
        (
            &of_unknown_broker,
            1,
            [
                "there is no broker 7: those that run are 0; retrying for 1500 ms",
                "there is no broker 7: those that run are 0\n",
            ],
        ),
        (
            "kafka-console-consumer --topic zz --group q2 --timeout-ms 1500",
            0,
            [waits, "TimeoutException"],
        ),
        (
            "kafka-console-producer --topic zz --max-block-ms 1500",
            1,
            [waits, "Topic zz not present in metadata after 1500 ms."],
        ),
    ];
    for (line, code, wanted) in cases {
        let mut words = line.split(' ');
        let mut tool = Command::new(binary("kafka-tools"));
        tool.args(words.next()).args(["--bootstrap-server", &server]);
        let done = run(
            {
                tool.args(words);
                tool
            },
            b"a\n",
        );
        assert_eq!(done.status.code(), Some(code), "{line}: {}", done.stderr);
        for part in wanted {
            assert!(done.stderr.contains(part), "{line}: {}", done.stderr);
        }
    }
}

/// Lists with a comma at their end, entities in the order of the command line, an address without a host.
#[test]
fn arguments_are_taken_as_people_type_them() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let server = config.bootstrap();
    let client = dir.path().join("client.properties");
    std::fs::write(&client, "security.protocol=plaintext\n").unwrap();
    let client = client.to_str().unwrap();
    let topics = dir.path().join("topics.json");
    std::fs::write(&topics, r#"{"topics":[{"topic":"a"}]}"#).unwrap();
    let topics = topics.to_str().unwrap();
    let quota = "kafka-configs --alter --add-config producer_byte_rate=1000,";
    let cases = [
        ("kafka-topics --create --topic a --replica-assignment 1,1,".to_owned(), "Created topic a."),
        (format!("kafka-topics --list --command-config {client}"), "a\n"),
        (
            "kafka-configs --alter --entity-type topics --entity-name a --add-config retention.ms=86400000,".to_owned(),
            "Completed updating config",
        ),
        (
            "kafka-consumer-groups --group g --topic a:0, --reset-offsets --to-earliest --dry-run".to_owned(),
            "a                              0          0",
        ),
        (
            format!("kafka-reassign-partitions --generate --broker-list 1, --topics-to-move-json-file {topics}"),
            "Proposed partition reassignment",
        ),
        (
            format!("{quota} --entity-type users --entity-default --entity-type clients --entity-name app"),
            "Completed",
        ),
        (
            format!("{quota} --entity-type clients --entity-default --entity-type users --entity-name ann"),
            "Completed",
        ),
        (
            "kafka-configs --describe --entity-type users --entity-type clients".to_owned(),
            "the default user-principal, client-id 'app'",
        ),
        (
            "kafka-configs --describe --entity-type users --entity-type clients".to_owned(),
            "user-principal 'ann', the default client-id",
        ),
    ];
    for (line, part) in &cases {
        let mut words = line.split(' ');
        let tool = words.next().unwrap();
        let args: Vec<&str> = ["--bootstrap-server", &server].into_iter().chain(words).collect();
        let done = ours(tool, &args);
        assert!(done.stdout.contains(part), "{line}: {done:?}");
    }
    let port = server.rsplit(':').next().unwrap();
    let done = ours(TOPICS, &["--bootstrap-server", &format!(":{port}"), "--list"]);
    assert!(done.stdout.ends_with("a\n"), "{done:?}");
}

/// The broker hangs up on connections that are too many, and Java's clients try again.
#[test]
fn a_quota_of_connections_is_waited_for() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let server = config.bootstrap();
    let with_server = ["--bootstrap-server", &server];
    let create = [&with_server[..], &["--create", "--topic", "t"]].concat();
    ours(TOPICS, &create).success();
    let quota =
        "--alter --entity-type ips --entity-name 127.0.0.1 --add-config connection_creation_rate=2";
    let quota: Vec<&str> = with_server.into_iter().chain(quota.split(' ')).collect();
    ours("kafka-configs", &quota).success();
    std::thread::scope(|scope| {
        let ask = || {
            ours("kafka-get-offsets", &[&with_server[..], &["--topic-partitions", "."]].concat())
        };
        let tools: Vec<_> = (0..6).map(|_| scope.spawn(ask)).collect();
        for tool in tools {
            tool.join().unwrap().success();
        }
    });
}
