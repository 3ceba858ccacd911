//! Our tools for operators next to Apache's: moves between brokers and log directories, elections, comparison of replicas,
//! offsets, deletion of records, configurations. The same commands print the same, against a broker of Apache's and one of
//! ours. On one broker nothing can go elsewhere but into its other log directory, so that every answer is known.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use harness::broker::{AS_KAFKA_3_9, BrokerConfig};
use harness::peers::{Apache, JavaBroker, broker_count, is_full_run, with_apache};
use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Tool, and Apache's class.
const OF_3_9: [(&str, &str); 8] = [
    ("kafka-reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
    ("kafka-leader-election", "org.apache.kafka.tools.LeaderElectionCommand"),
    ("kafka-log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    ("kafka-replica-verification", "org.apache.kafka.tools.ReplicaVerificationTool"),
    ("kafka-get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("kafka-delete-records", "org.apache.kafka.tools.DeleteRecordsCommand"),
    ("kafka-broker-api-versions", "kafka.admin.BrokerApiVersionsCommand"),
    ("kafka-configs", "kafka.admin.ConfigCommand"),
];
const OF_2_7: [(&str, &str); 4] = [
    ("kafka-reassign-partitions", "kafka.admin.ReassignPartitionsCommand"),
    ("kafka-preferred-replica-election", "kafka.admin.PreferredReplicaLeaderElectionCommand"),
    ("kafka-log-dirs", "kafka.admin.LogDirsCommand"),
    ("kafka-replica-verification", "kafka.tools.ReplicaVerificationTool"),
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
                let fields = all.into_iter().map(|(key, value)| format!("{key}:{}", sorted(value)));
                format!("{{{}}}", list(fields.collect()))
            }
            value => value.to_string(),
        }
    }
    serde_json::from_str(line).map_or_else(|_| line.to_owned(), sorted)
}

/// Apache's tools, and what differs between runs of a test: its folder, and the address of a server.
struct Tools<'a> {
    apache: &'a Apache<'a>,
    dir: &'a Path,
    server: &'a str,
}

/// A peer, and its classes.
type Release = (&'static str, &'static [(&'static str, &'static str)]);
const NEW: Release = ("kafka-3.9.2", &OF_3_9);
const OLD: Release = ("kafka-2.7.0", &OF_2_7);

/// Options of commands that show what an earlier one has only begun, and may be repeated.
const READS: [&str; 3] = ["--verify", "--list", "--describe"];
/// Time for such a command to show the change. Some differences are expected, and take all of it.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

fn our_tool(line: &str) -> Command {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split_whitespace());
    command
}

impl Tools<'_> {
    fn plain(&self, text: &str) -> String {
        text.replace(self.dir.to_str().unwrap(), "DIR").replace(self.server, "SERVER")
    }

    /// Returns what `run` makes of Java's program and of ours.
    fn both<T: Serialize + DeserializeOwned>(
        &self,
        (peer, classes): Release,
        line: &str,
        run: impl Fn(Command) -> T,
    ) -> [T; 2] {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (_, class) = classes.iter().find(|(tool, _)| *tool == words[0]).unwrap();
        let javas = self.apache.answer(&format!("{peer}: {}", self.plain(line)), |java| {
            let mut javas = java.command(peer, &["-Dpeer.log=OFF"], class);
            javas.args(&words[1..]);
            run(javas)
        });
        [javas, run(our_tool(line))]
    }

    /// Runs each line with both programs; where they differ.
    fn differences(&self, release: Release, lines: &[String]) -> Vec<String> {
        let mut differences = Vec::new();
        for line in lines {
            let outcome = |command| {
                let (code, lines) = printed(&run(command, b""));
                let lines: Vec<String> = lines.iter().map(|line| self.plain(line)).collect();
                (code, lines)
            };
            let [javas, mut ours] = self.both(release, line, outcome);
            // An intended difference: ours names a part of the list that matches nothing, and ends with 1.
            for (list, matched) in
                [(",two ", " "), ("one --partitions 0,1 ", "one --partitions 0 ")]
            {
                if line.contains(list) {
                    assert_eq!(ours.0, Some(1), "{line}");
                    ours = outcome(our_tool(&line.replace(list, matched)));
                }
            }

            let is_read = line.split(' ').any(|word| READS.contains(&word));
            let deadline = Instant::now() + READ_TIMEOUT;
            while is_read && javas != ours && Instant::now() < deadline {
                ours = outcome(our_tool(line));
            }
            if javas != ours {
                differences.push(format!("{line}\nours: {ours:#?}\nJava's: {javas:#?}"));
            }
        }
        differences
    }
}

fn files(dir: &Path) -> [String; 3] {
    let texts = [
        ("move.json", r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[0]}]}"#),
        ("topics.json", r#"{"version":1,"topics":[{"topic":"t"}]}"#),
        ("elect.json", r#"{"partitions":[{"topic":"t","partition":1}]}"#),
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

fn of_3_9(tools: &Tools<'_>) -> Vec<String> {
    let (dir, bootstrap) = (tools.dir, tools.server);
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
    tools.differences(NEW, &lines)
}

/// A topic with one partition and three records.
fn fill(bootstrap: &str) {
    let tool = |args: &[&str], stdin: &[u8]| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(args).args(["--bootstrap-server", bootstrap]);
        run(command, stdin).success()
    };
    let create = ["kafka-topics", "--create", "--topic", "one", "--partitions", "1"];
    tool(&create, b"");
    // Each record has a batch and a time of its own, so the size of the log and its latest record are known.
    for record in [b"a\n", b"b\n", b"c\n"] {
        tool(&["kafka-console-producer", "--topic", "one"], record);
    }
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

/// The test's folder has the log directories `a` and `b`.
fn between_log_dirs(tools: &Tools<'_>, release: Release) -> Vec<String> {
    let (dir, bootstrap) = (tools.dir, tools.server);
    let server = format!("--bootstrap-server {bootstrap}");
    let differences = |lines: &[String]| {
        let lines: Vec<String> = lines.iter().map(|line| format!("{line} {server}")).collect();
        tools.differences(release, &lines)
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
    let all = ["a", "b"].map(|name| dir.join(name).display().to_string());
    let to = all.into_iter().find(|dir| !here.contains(dir)).unwrap();
    let file = plan(&to);
    let execute = format!("kafka-reassign-partitions --execute {file}");
    different.extend(differences(&[execute]));
    wait_until("the log to move", || places(bootstrap) == (BTreeSet::from([to.clone()]), false));
    let verify = format!("kafka-reassign-partitions --verify {file}");
    different.extend(differences(&[verify]));
    different
}

/// Where logs begin and end, and which requests are served.
fn of_records(tools: &Tools<'_>) -> Vec<String> {
    let (dir, bootstrap) = (tools.dir, tools.server);
    let path = dir.join("delete.json");
    let partition = r#"{"topic":"one","partition":0,"offset":2}"#;
    fs::write(&path, format!(r#"{{"partitions":[{partition}],"version":1}}"#)).unwrap();
    let lines = [
        "kafka-get-offsets --topic-partitions on.:0-,two --time max-timestamp".to_owned(),
        format!("kafka-delete-records --offset-json-file {}", path.display()),
        "kafka-get-offsets --topic one --partitions 0,1 --time -2".to_owned(),
        "kafka-broker-api-versions".to_owned(),
    ];
    let lines = lines.map(|line| format!("{line} --bootstrap-server {bootstrap}"));
    tools.differences(NEW, &lines)
}

/// Each change is one that may be made twice.
fn of_configs(tools: &Tools<'_>) -> Vec<String> {
    let bootstrap = tools.server;
    let lines = [
        "--alter --topic one --add-config retention.ms=100000,cleanup.policy=[compact,delete]",
        "--describe --topic one --all",
        "--alter --broker-defaults --add-config log.retention.ms=300000",
        "--describe --entity-type brokers",
    ];
    let lines = lines.map(|line| format!("kafka-configs {line} --bootstrap-server {bootstrap}"));
    tools.differences(NEW, &lines)
}

/// Output of the endless tool, until all is compared.
fn verification(command: Command) -> BTreeSet<String> {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut process = Process::spawn("kafka-replica-verification", command, log.path());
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

fn verifications(tools: &Tools<'_>, release: Release) {
    let bootstrap = tools.server;
    let line = format!(
        "kafka-replica-verification --topics-include one --time -2 --report-interval-ms 200 --broker-list {bootstrap}"
    );
    let line = match release.0 {
        "kafka-2.7.0" => line.replace("--topics-include", "--topic-white-list"),
        _ => line,
    };
    let [javas, ours] = tools.both(release, &line, verification);
    assert_eq!(ours, javas);
    assert_eq!(ours.len(), 2, "{ours:?}");
}

/// Runs `story` on a broker with two log directories: ours, and in a full run Apache's too. Apache's tools are recorded with
/// our broker.
fn on_each_broker(recording: &str, story: impl Fn(&Tools<'_>, bool) -> Vec<String>) {
    let on = |apache: &Apache<'_>, java| {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
        let (connect, folder) = (zookeeper.connect_string(), dir.join("broker"));
        let log_dirs = format!("log.dirs={0}/a,{0}/b", dir.display());
        let config = BrokerConfig::new(&folder, 0, &connect, &[&log_dirs, AS_KAFKA_3_9]);
        let (server, _broker) = match java {
            Some(java) => {
                let broker = JavaBroker::start(java, "3.9.2", &folder, 0, &connect, &[&log_dirs]);
                (broker.bootstrap(), broker.process)
            }
            None => (config.bootstrap(), config.start()),
        };
        let server = &server;
        let different = story(&Tools { apache, dir, server }, java.is_none());
        assert!(different.is_empty(), "{}", different.join("\n\n"));
    };
    with_apache(recording, |apache| {
        on(apache, None);
        if let Some(&java) = apache.live().filter(|_| is_full_run()) {
            on(apache, Some(java));
        }
    });
}

#[test]
fn log_dirs_and_replicas_as_in_3_9() {
    on_each_broker("log-dirs-kafka-tools-3.9.2", |tools, is_our_broker| {
        fill(tools.server);
        let mut different = between_log_dirs(tools, NEW);
        verifications(tools, NEW);
        // the tools of 2.7 work with a broker of ours as well
        if is_our_broker {
            let mut of_both = between_log_dirs(tools, OLD);
            // 3.9 has other words for what these lines say, and so has ours
            let older = ["started log directory move for: ", "one-0 is complete."];
            of_both.retain(|text| !older.iter().any(|words| text.contains(words)));
            different.extend(of_both);
            verifications(tools, OLD);
        }
        different
    });
}

#[test]
fn records_and_configs_as_in_3_9() {
    on_each_broker("records-kafka-tools-3.9.2", |tools, _| {
        fill(tools.server);
        [of_records(tools), of_configs(tools)].concat()
    });
}

#[test]
fn through_brokers_as_in_3_9() {
    on_each_broker("moves-kafka-tools-3.9.2", |tools, _| of_3_9(tools));
}

/// The controller is ours, and does what the tools of 2.7 leave in ZooKeeper.
#[test]
fn through_zookeeper_as_in_2_7() {
    with_apache("moves-kafka-tools-2.7.0", |apache| {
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
        let different =
            Tools { apache, dir: dir.path(), server: &zookeeper }.differences(OLD, &lines);
        assert!(different.is_empty(), "{}", different.join("\n\n"));
    });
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
