//! Our tools for operators next to Apache's: moves between brokers and log directories, elections, comparison of replicas,
//! offsets, deletion of records, configurations. The same commands print the same, against a broker of Apache's and one of
//! ours. On one broker nothing can go elsewhere but into its other log directory, so that every answer is known.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use harness::broker::BrokerConfig;
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, broker_count};
use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use serde_json::Value;

/// Tool, and Apache's class.
const OF_3_9: [(&str, &str); 8] = [
    (
        "kafka-reassign-partitions",
        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    ),
    (
        "kafka-leader-election",
        "org.apache.kafka.tools.LeaderElectionCommand",
    ),
    ("kafka-log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    (
        "kafka-replica-verification",
        "org.apache.kafka.tools.ReplicaVerificationTool",
    ),
    ("kafka-get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    (
        "kafka-delete-records",
        "org.apache.kafka.tools.DeleteRecordsCommand",
    ),
    (
        "kafka-broker-api-versions",
        "kafka.admin.BrokerApiVersionsCommand",
    ),
    ("kafka-configs", "kafka.admin.ConfigCommand"),
];
const OF_2_7: [(&str, &str); 4] = [
    (
        "kafka-reassign-partitions",
        "kafka.admin.ReassignPartitionsCommand",
    ),
    (
        "kafka-preferred-replica-election",
        "kafka.admin.PreferredReplicaLeaderElectionCommand",
    ),
    ("kafka-log-dirs", "kafka.admin.LogDirsCommand"),
    (
        "kafka-replica-verification",
        "kafka.tools.ReplicaVerificationTool",
    ),
];

/// Exit code and lines, without Java's log and traces.
fn printed(finished: &Finished) -> (Option<i32>, Vec<String>) {
    let lines = finished.stdout.lines().chain(finished.stderr.lines());
    let lines = lines.filter(|line| !line.trim().is_empty() && !line.starts_with("\tat "));
    let lines = lines.filter(|line| !line.starts_with("[20"));
    (finished.status.code(), lines.map(in_order).collect())
}

/// Java's JSON has the order of hash tables.
fn in_order(line: &str) -> String {
    fn sorted(value: Value) -> String {
        let list = |mut all: Vec<String>| {
            all.sort();
            all.join(",")
        };
        match value {
            Value::Array(all) => format!("[{}]", list(all.into_iter().map(sorted).collect())),
            Value::Object(all) => {
                let fields = all
                    .into_iter()
                    .map(|(key, value)| format!("{key}:{}", sorted(value)));
                format!("{{{}}}", list(fields.collect()))
            }
            value => value.to_string(),
        }
    }
    serde_json::from_str(line).map_or_else(|_| line.to_owned(), sorted)
}

/// Java's program and ours.
fn both(java: Java, peer: &str, classes: &[(&str, &str)], line: &str) -> [Command; 2] {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (_, class) = classes.iter().find(|(tool, _)| *tool == words[0]).unwrap();
    let mut javas = java.command(peer, &["-Dpeer.log=OFF"], class);
    javas.args(&words[1..]);
    let mut ours = Command::new(binary("kafka-tools"));
    ours.args(&words);
    [javas, ours]
}

/// Runs each line with both programs; where they differ.
fn differences(java: Java, peer: &str, classes: &[(&str, &str)], lines: &[String]) -> Vec<String> {
    let mut differences = Vec::new();
    for line in lines {
        let [javas, ours] = both(java, peer, classes, line);
        let (javas, ours) = (printed(&run(javas, b"")), printed(&run(ours, b"")));
        if javas != ours {
            differences.push(format!("{line}\nours: {ours:#?}\nJava's: {javas:#?}"));
        }
    }
    differences
}

fn files(dir: &Path) -> [String; 3] {
    let texts = [
        (
            "move.json",
            r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[0]}]}"#,
        ),
        ("topics.json", r#"{"version":1,"topics":[{"topic":"t"}]}"#),
        (
            "elect.json",
            r#"{"partitions":[{"topic":"t","partition":1}]}"#,
        ),
    ];
    texts.map(|(name, text)| {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    })
}

fn create(bootstrap: &str) {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-topics", "--create", "--topic", "t"]);
    command.args(["--partitions", "2", "--bootstrap-server", bootstrap]);
    run(command, b"").success();
}

fn of_3_9(java: Java, dir: &Path, bootstrap: &str) -> Vec<String> {
    create(bootstrap);
    let [moves, topics, elect] = files(dir);
    let lines = [
        format!(
            "kafka-reassign-partitions --generate --topics-to-move-json-file {topics} --broker-list 0"
        ),
        format!(
            "kafka-reassign-partitions --execute --reassignment-json-file {moves} --throttle 5000"
        ),
        format!("kafka-reassign-partitions --verify --reassignment-json-file {moves}"),
        format!(
            "kafka-reassign-partitions --cancel --preserve-throttles --reassignment-json-file {moves}"
        ),
        "kafka-reassign-partitions --list".to_owned(),
        "kafka-leader-election --election-type preferred --topic t --partition 0".to_owned(),
        format!("kafka-leader-election --election-type UNCLEAN --path-to-json-file {elect}"),
        "kafka-leader-election --election-type preferred --all-topic-partitions".to_owned(),
    ];
    let server = format!("--bootstrap-server {bootstrap}");
    let lines = lines.map(|line| format!("{line} {server}"));
    differences(java, "kafka-3.9.2", &OF_3_9, &lines)
}

/// A topic with one partition and three records.
fn fill(bootstrap: &str) {
    let tool = |args: &[&str], stdin: &[u8]| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(args).args(["--bootstrap-server", bootstrap]);
        run(command, stdin).success()
    };
    let create = [
        "kafka-topics",
        "--create",
        "--topic",
        "one",
        "--partitions",
        "1",
    ];
    tool(&create, b"");
    tool(&["kafka-console-producer", "--topic", "one"], b"a\nb\nc\n");
}

/// The log directories that have a log of `one`, and one that has a copy that grows.
fn places(bootstrap: &str) -> (BTreeSet<String>, bool) {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-log-dirs", "--describe", "--topic-list", "one"]);
    command.args(["--bootstrap-server", bootstrap]);
    let printed = run(command, b"").success();
    let found: Value = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
    let dirs = found["brokers"][0]["logDirs"].as_array().unwrap();
    let has_log = |dir: &&Value| !dir["partitions"].as_array().unwrap().is_empty();
    let name = |dir: &Value| dir["logDir"].as_str().unwrap().to_owned();
    let is_moving = printed.contains("\"isFuture\":true");
    (dirs.iter().filter(has_log).map(name).collect(), is_moving)
}

/// `logs` has the log directories `a` and `b`.
fn between_log_dirs(
    java: Java,
    (peer, classes): (&str, &[(&str, &str)]),
    dir: &Path,
    logs: &Path,
    bootstrap: &str,
) -> Vec<String> {
    let server = format!("--bootstrap-server {bootstrap}");
    let differences = |lines: &[String]| {
        let lines: Vec<String> = lines
            .iter()
            .map(|line| format!("{line} {server}"))
            .collect();
        differences(java, peer, classes, &lines)
    };
    let shown = "kafka-log-dirs --describe --topic-list one".to_owned();
    let mut different = differences(&[shown]);
    let plan = |to: &str| {
        let path = dir.join("dirs.json");
        let text = format!(
            r#"{{"version":1,"partitions":[{{"topic":"one","partition":0,"replicas":[0],"log_dirs":["{to}"]}}]}}"#
        );
        fs::write(&path, text).unwrap();
        format!("--reassignment-json-file {}", path.display())
    };
    let (here, _) = places(bootstrap);
    let all = ["a", "b"].map(|name| logs.join(name).display().to_string());
    let to = all.into_iter().find(|dir| !here.contains(dir)).unwrap();
    let file = plan(&to);
    let execute = format!("kafka-reassign-partitions --execute {file}");
    different.extend(differences(&[execute]));
    wait_until("the log to move", || {
        places(bootstrap) == (BTreeSet::from([to.clone()]), false)
    });
    let verify = format!("kafka-reassign-partitions --verify {file}");
    different.extend(differences(&[verify]));
    different
}

/// Where logs begin and end, and which requests are served.
fn of_records(java: Java, dir: &Path, bootstrap: &str) -> Vec<String> {
    let path = dir.join("delete.json");
    let partition = r#"{"topic":"one","partition":0,"offset":2}"#;
    fs::write(
        &path,
        format!(r#"{{"partitions":[{partition}],"version":1}}"#),
    )
    .unwrap();
    let lines = [
        "kafka-get-offsets --topic-partitions on.:0-,two --time max-timestamp".to_owned(),
        format!("kafka-delete-records --offset-json-file {}", path.display()),
        "kafka-get-offsets --topic one --partitions 0,1 --time -2".to_owned(),
        "kafka-broker-api-versions".to_owned(),
    ];
    let lines = lines.map(|line| format!("{line} --bootstrap-server {bootstrap}"));
    differences(java, "kafka-3.9.2", &OF_3_9, &lines)
}

/// Each change is one that may be made twice.
fn of_configs(java: Java, bootstrap: &str) -> Vec<String> {
    let lines = [
        "--alter --topic one --add-config retention.ms=100000,cleanup.policy=[compact,delete]",
        "--describe --topic one --all",
        "--alter --broker-defaults --add-config log.retention.ms=300000",
        "--describe --entity-type brokers",
    ];
    let lines = lines.map(|line| format!("kafka-configs {line} --bootstrap-server {bootstrap}"));
    differences(java, "kafka-3.9.2", &OF_3_9, &lines)
}

/// Output of the endless tool, until all is compared.
fn verification(command: Command, log: &Path) -> BTreeSet<String> {
    let mut process = Process::spawn("kafka-replica-verification", command, log);
    wait_until("all records to be compared", || {
        process.assert_running();
        process.log().contains("max lag is 0 for")
    });
    let log = process.log();
    process.kill();
    let lines = log.lines().filter(|line| line.starts_with("20"));
    lines
        // a full stop at the end is of 2.7 alone
        .filter_map(|line| Some(line.split_once(": ")?.1.trim_end_matches('.').to_owned()))
        .collect()
}

fn verifications(java: Java, peer: &str, classes: &[(&str, &str)], dir: &Path, bootstrap: &str) {
    let line = format!(
        "kafka-replica-verification --topics-include one --time -2 --report-interval-ms 200 --broker-list {bootstrap}"
    );
    let line = match peer {
        "kafka-2.7.0" => line.replace("--topics-include", "--topic-white-list"),
        _ => line,
    };
    let port = bootstrap.rsplit(':').next().unwrap();
    let [javas, ours] = both(java, peer, classes, &line);
    let javas = verification(javas, &dir.join(format!("javas-{peer}-{port}")));
    let ours = verification(ours, &dir.join(format!("ours-{peer}-{port}")));
    assert_eq!(ours, javas);
    assert_eq!(ours.len(), 2, "{ours:?}");
}

#[test]
fn log_dirs_and_replicas_as_in_3_9() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = |chroot| format!("{}{chroot}", server.connect_string());
    let log_dirs = |logs: &Path| {
        let [a, b] = ["a", "b"].map(|name| logs.join(name).display().to_string());
        format!("log.dirs={a},{b}")
    };
    let (theirs_in, ours_in) = (dir.path().join("theirs"), dir.path().join("ours"));
    let lines = log_dirs(&theirs_in);
    let theirs = JavaBroker::start(java, "3.9.2", &theirs_in, 0, &connect("/theirs"), &[&lines]);
    let lines = log_dirs(&ours_in);
    let ours = BrokerConfig::new(&ours_in, 0, &connect("/ours"), &[&lines]);
    let _ours = ours.start();
    let mut different = Vec::new();
    for (logs, bootstrap) in [
        (&ours_in, ours.bootstrap()),
        (&theirs_in, theirs.bootstrap()),
    ] {
        fill(&bootstrap);
        let of_3_9: (&str, &[_]) = ("kafka-3.9.2", &OF_3_9);
        different.extend(between_log_dirs(java, of_3_9, dir.path(), logs, &bootstrap));
        verifications(java, "kafka-3.9.2", &OF_3_9, dir.path(), &bootstrap);
        different.extend(of_records(java, dir.path(), &bootstrap));
        different.extend(of_configs(java, &bootstrap));
    }
    // the tools of 2.7 work with a broker of ours as well
    let of_2_7: (&str, &[_]) = ("kafka-2.7.0", &OF_2_7);
    let bootstrap = ours.bootstrap();
    let mut of_both = between_log_dirs(java, of_2_7, dir.path(), &ours_in, &bootstrap);
    // 3.9 has other words for what these lines say, and so has ours
    let older = ["started log directory move for: ", "one-0 is complete."];
    of_both.retain(|text| !older.iter().any(|words| text.contains(words)));
    different.extend(of_both);
    verifications(java, "kafka-2.7.0", &OF_2_7, dir.path(), &bootstrap);
    assert!(different.is_empty(), "{}", different.join("\n\n"));
}

#[test]
fn through_brokers_as_in_3_9() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = |chroot| format!("{}{chroot}", server.connect_string());
    let theirs = dir.path().join("theirs");
    let theirs = JavaBroker::start(java, "3.9.2", &theirs, 0, &connect("/theirs"), &[]);
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect("/ours"), &[]);
    let _ours = ours.start();
    let mut different = of_3_9(java, dir.path(), &theirs.bootstrap());
    different.extend(of_3_9(java, dir.path(), &ours.bootstrap()));
    assert!(different.is_empty(), "{}", different.join("\n\n"));
}

/// The controller is ours, and does what the tools of 2.7 leave in ZooKeeper.
#[test]
fn through_zookeeper_as_in_2_7() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let broker = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &[]);
    let _broker = broker.start();
    create(&broker.bootstrap());
    let [moves, topics, elect] = files(dir.path());
    let lines = [
        format!(
            "kafka-reassign-partitions --generate --topics-to-move-json-file {topics} --broker-list 0"
        ),
        format!("kafka-reassign-partitions --execute --reassignment-json-file {moves}"),
        format!("kafka-reassign-partitions --verify --reassignment-json-file {moves}"),
        format!("kafka-preferred-replica-election --path-to-json-file {elect}"),
    ];
    let lines = lines.map(|line| format!("{line} --zookeeper {zookeeper}"));
    let different = differences(java, "kafka-2.7.0", &OF_2_7, &lines);
    assert!(different.is_empty(), "{}", different.join("\n\n"));
}

#[test]
fn producer_without_retries_follows_a_leader_that_moves() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let configs =
        [0, 1].map(|id| BrokerConfig::new(&dir.path().join(id.to_string()), id, &connect, &[]));
    let _brokers = configs.each_ref().map(BrokerConfig::start);
    let addr = configs[0].addr();
    wait_until("both brokers", || broker_count(addr) == Some(2));
    let tool = |line: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(line.split(' '));
        command.args(["--bootstrap-server", &addr.to_string()]);
        command
    };
    let create = tool("kafka-topics --create --topic t --replica-assignment 1");
    run(create, b"").success();
    let [to_broker_0, ..] = files(dir.path());
    let reassign = tool(&format!(
        "kafka-reassign-partitions --execute --reassignment-json-file {to_broker_0}"
    ));

    let mut producer =
        tool("kafka-verifiable-producer --topic t --max-messages 3000 --throughput 50");
    let mut producer = producer.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(producer.stdout.take().unwrap()).lines();
    let mut prints = |event: &str| lines.any(|line| line.unwrap().contains(event));
    let has_begun = prints("producer_send_success");
    let moved = run(reassign, b"");
    let has_followed = prints("producer_send_error") && prints("producer_send_success");
    producer.kill().unwrap();
    producer.wait().unwrap();
    moved.success();
    assert!(has_begun && has_followed);
}
