//! Gives the same files and command lines to Apache's 4.4.0 and to our node. Neither side opens the other's data.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use harness::broker::RawKafka;
use harness::broker::node::{CLUSTER_ID, NodeConfig};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, broker_count, recorded};
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::messages::metadata::MetadataRequest;
use serde_json::{Value, json};

use super::{TOPIC, count_records, read_tree, write_first_record};

const STORAGE_TOOL: &str = "kafka.tools.StorageTool";

/// Changes of a combined node's file, the steps, and words that the last step prints on both sides.
///
/// A change is `KEY=VALUE`, or `KEY` to remove its line. A step is `start`, `set CHANGE`, or the arguments of `kafka-storage.sh`.
type Case = (&'static str, &'static [&'static str], &'static str);

const FORMAT: &str = "format -t $ID -c $FILE";
const STANDALONE: &str = "format --standalone -t $ID -c $FILE";
const DYNAMIC: &str = "controller.quorum.voters controller.quorum.bootstrap.servers=$CONTROLLER";
const BROKER: &str = "process.roles=broker node.id=2 listeners=PLAINTEXT://$BROKER";
const THREE_FOLDERS: &str = "log.dirs=$DIR/b,$DIR/a metadata.log.dir=$DIR/meta";

#[rustfmt::skip]
const AGREED: &[Case] = &[
    ("", &[FORMAT, "start"], ""),
    (DYNAMIC, &[STANDALONE, "start"], ""),
    (DYNAMIC, &["format -t $ID -c $FILE -I 1@$CONTROLLER:JEXY6aqzQY-32P5TStzaFg", "start"], ""),
    (
        "node.id=1001 controller.quorum.voters=1001@$CONTROLLER advertised.listeners=CONTROLLER://$CONTROLLER,PLAINTEXT://$BROKER",
        &["format --cluster-id=my-lab --config $FILE", "start"], "",
    ),
    ("", &["start"], "meta.properties"),
    ("", &[FORMAT, "set node.id=2", "set controller.quorum.voters=2@$CONTROLLER", "start"], ""),
    ("", &["info -c $FILE"], "Found problem: $DIR/logs does not exist"),
    ("", &[FORMAT, FORMAT], "Log directory $DIR/logs is already formatted. Use --ignore-formatted"),
    ("", &[FORMAT, "format -g -t $ID -c $FILE"], "All of the log directories are already formatted."),
    ("", &[FORMAT, "format -g -t other -c $FILE"], "Invalid cluster.id in: $DIR/logs/meta.properties. Expected other, but read"),
    ("", &[FORMAT, "set log.dirs=$DIR/logs,$DIR/new", "format --ignore-formatted -t $ID -c $FILE"], "data directory $DIR/new"),
    (THREE_FOLDERS, &[FORMAT, "info -c $FILE"], "Found log directories: $DIR/a $DIR/b $DIR/meta Found metadata: {cluster.id="),
    ("", &["format -t first -t second --conf $FILE -r 3.9.0 -f group.version=1"], ""),
    ("", &["format -t -c $FILE"], "argument --cluster-id/-t: expected one argument"),
    ("", &["format -c $FILE"], "argument --cluster-id/-t is required"),
    ("", &["random-uuid now"], "unrecognized arguments: 'now'"),
    (DYNAMIC, &[FORMAT], "you must specify one of the following: --standalone, --initial-controllers, or"),
    (DYNAMIC, &["format -s -N -t $ID -c $FILE"], "argument --no-initial-controllers/-N: not allowed with argument --standalone/-s"),
    (DYNAMIC, &["format -N -t $ID -c $FILE"], ""),
    (DYNAMIC, &["format -t $ID -c $FILE -I 1@$CONTROLLER"], ""),
    ("controller.quorum.voters=1@a:1,2@b:1,3@c:1", &[STANDALONE], "You cannot specify controller.quorum.voters and format"),
    (BROKER, &[FORMAT], ""),
    (
        "process.roles=broker listeners=PLAINTEXT://$BROKER controller.quorum.voters controller.quorum.bootstrap.servers=a:1",
        &[STANDALONE], "You can only use --standalone on a controller.",
    ),
    ("process.roles=controller listeners=CONTROLLER://$CONTROLLER", &[FORMAT], ""),
    ("", &["format -t $ID -c $FILE --release-version 4.9"], "Unknown metadata.version '4.9'"),
    ("", &["format -t $ID -c $FILE --feature colour=1"], "Unsupported feature: colour"),
    ("", &["format -t $ID -c $FILE --feature kraft.version=1"], "Cannot set kraft.version to 1 unless"),
    ("", &["format -t $ID -c $FILE -S SCRAM-SHA-512=[name=a,iterations=8192,password=b]"], ""),
    ("", &["format -t $ID -c $FILE -S SCRAM-SHA-512=[name=a,iterations=1,password=b]"], "value must be >= 4096"),
    ("", &["format -t $ID -c $FILE -S SCRAM-SHA-256=[password=b]"], "You must supply 'name' to add-scram"),
    ("node.id", &[FORMAT], "node.id"),
    ("node.id=2", &[FORMAT], ""),
    ("broker.id=2", &[FORMAT], "node.id"),
    ("controller.listener.names", &[FORMAT], "controller.listener.names"),
    ("controller.quorum.voters", &[STANDALONE], "controller.quorum.bootstrap.servers"),
    ("listeners=PLAINTEXT://$BROKER", &[FORMAT], "listener"),
    ("process.roles=controller", &[FORMAT], "listener"),
    ("process.roles zookeeper.connect=localhost:1", &[FORMAT], "process.roles"),
];

/// Cases in which exactly one side succeeds, each with the reason.
#[rustfmt::skip]
const DIFFERENCES: &[(Case, &str)] = &[
    (("", &[STANDALONE], ""), "Kafka 3.9.0 accepts the option next to a list of one voter, and lessons rely on that."),
    (("", &["format -t $ID -c $FILE -r 3.2"], ""), "Kafka 3.9 accepts the release."),
    (("", &["format -t= -c $FILE"], ""), "An empty id is an unset variable, which two clusters would share."),
    (("zookeeper.connect=localhost:1", &[FORMAT], ""), "The key may name an existing cluster, which must get no second quorum."),
    (
        (DYNAMIC, &["format -t $ID -c $FILE -I 2@a:1:JEXY6aqzQY-32P5TStzaFg"], ""),
        "A controller outside of the list could never become a voter.",
    ),
];

#[derive(Clone, Copy)]
enum Side {
    Apache(Java),
    Ours,
}

impl Side {
    fn storage_tool(self) -> Command {
        match self {
            Self::Apache(java) => java.command("kafka-4.4.0", &[], STORAGE_TOOL),
            Self::Ours => {
                let mut command = Command::new(binary("kafka-tools"));
                command.arg(STORAGE_TOOL);
                command
            }
        }
    }

    fn spawn(self, node: &NodeConfig) -> Process {
        match self {
            Self::Apache(java) => spawn_apache(java, "kafka-4.4.0", &node.file()),
            Self::Ours => node.spawn(),
        }
    }
}

fn spawn_apache(java: Java, peer: &str, file: &Path) -> Process {
    let temporary = format!("-Djava.io.tmpdir={}", file.parent().unwrap().display());
    let mut command = java.command(peer, &["-Xmx512m", &temporary], "kafka.Kafka");
    command.arg(file);
    Process::spawn(peer, command, &file.with_file_name(format!("{peer}.log")))
}

fn change_file(file: &Path, change: &str) {
    let key = change.split('=').next().unwrap();
    let text = fs::read_to_string(file).unwrap();
    let mut lines: Vec<&str> =
        text.lines().filter(|line| line.split('=').next() != Some(key)).collect();
    if change != key {
        lines.push(change);
    }
    fs::write(file, lines.join("\n")).unwrap();
}

/// Returns the exit status of a node, or the metadata that it serves, with its log.
fn start(side: Side, node: &NodeConfig) -> (Value, String) {
    let mut process = side.spawn(node);
    wait_until("the node to serve or to end", || {
        process.exited().is_some() || broker_count(node.addr()).is_some_and(|count| count > 0)
    });
    if let Some(status) = process.exited() {
        return (json!({ "status": status.code() }), process.log());
    }

    let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let known = RawKafka::connect(node.addr()).unwrap().call(9, &request).unwrap();
    let brokers = known.brokers.iter().map(|broker| {
        let is_advertised = format!("{}:{}", broker.host, broker.port) == node.addr().to_string();
        json!({ "id": broker.node_id, "is_advertised": is_advertised })
    });
    let metadata = json!({
        "cluster_id": known.cluster_id.as_deref(),
        "controller": known.controller_id,
        "brokers": brokers.collect::<Vec<_>>(),
        "topics": known.topics.len(),
    });
    (metadata, String::new())
}

/// Returns the exit status and the folders that the tool says it formats, with all its output.
fn run_tool(side: Side, line: &str, dir: &str) -> (Value, String) {
    let mut command = side.storage_tool();
    command.args(line.split(' '));
    let finished = run(command, b"");

    let announced = finished.stdout.lines().filter(|line| line.starts_with("Formatting "));
    let announced =
        announced.filter_map(|line| Some(line.split_once(" with ")?.0.replace(dir, "$DIR")));
    let mut announced: Vec<String> = announced.collect();
    announced.sort();
    (
        json!({ "status": finished.status.code(), "announced": announced }),
        finished.stdout + &finished.stderr,
    )
}

/// Returns the ids in the `meta.properties` of each folder.
fn read_ids(dir: &Path) -> BTreeMap<String, Vec<String>> {
    let folders = fs::read_dir(dir).unwrap().flatten().filter_map(|folder| {
        let text = fs::read_to_string(folder.path().join("meta.properties")).ok()?;
        let ids = text
            .lines()
            .filter(|line| line.starts_with("cluster.id=") || line.starts_with("node.id="));
        let mut ids: Vec<String> = ids.map(str::to_owned).collect();
        ids.sort();
        Some((folder.file_name().into_string().unwrap(), ids))
    });
    folders.collect()
}

fn observe(side: Side, &(changes, steps, words): &Case) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().to_str().unwrap();
    let node = NodeConfig::single(folder.path(), &[]);
    let expand = |text: &str| {
        let text = text.replace("$ID", CLUSTER_ID).replace("$FILE", node.file().to_str().unwrap());
        let text = text.replace("$CONTROLLER", &node.controller_addr().to_string());
        text.replace("$BROKER", &node.addr().to_string()).replace("$DIR", dir)
    };
    changes.split_whitespace().for_each(|change| change_file(&node.file(), &expand(change)));

    let mut results = Vec::new();
    let mut output = String::new();
    for step in steps.iter().map(|step| expand(step)) {
        if let Some(change) = step.strip_prefix("set ") {
            change_file(&node.file(), change);
            continue;
        }
        let (result, printed) =
            if step == "start" { start(side, &node) } else { run_tool(side, &step, dir) };
        results.push(result);
        output = printed;
    }

    // Apache's parser justifies its lines.
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    let has_words = output.contains(&expand(words));
    json!({ "results": results, "folders": read_ids(folder.path()), "has_words": has_words })
}

fn observe_apache(name: &str, cases: &[Case]) -> Vec<Value> {
    recorded(name, &format!("{cases:?}"), |java| {
        cases.iter().map(|case| observe(Side::Apache(java), case)).collect()
    })
}

#[test]
fn files_and_command_lines_have_the_results_that_apaches_have() {
    let mut faults = Vec::new();
    for (case, theirs) in AGREED.iter().zip(observe_apache("nodes-kafka-4.4.0", AGREED)) {
        let ours = observe(Side::Ours, case);
        if ours != theirs || ours["has_words"] == false {
            faults.push(format!("{case:?}\n  ours:   {ours}\n  theirs: {theirs}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn listed_differences_are_real() {
    let cases: Vec<Case> = DIFFERENCES.iter().map(|(case, _)| *case).collect();
    let answers = observe_apache("node-differences-kafka-4.4.0", &cases);
    for ((case, reason), theirs) in DIFFERENCES.iter().zip(answers) {
        let status = |seen: &Value| seen["results"][0]["status"].as_i64().unwrap();
        assert_eq!(status(&observe(Side::Ours, case)) + status(&theirs), 1, "{reason}");
    }
}

#[test]
fn data_of_kraft_is_refused_without_a_change() {
    let dir = tempfile::tempdir().unwrap();
    let theirs = dir.path().join("apache");
    let mut broker = JavaBroker::start_kraft(java_or_skip!(), &theirs, &[]);
    write_first_record(broker.addr(), 0);
    broker.process.stop();

    // The ids are those of the folder, so only its kind can be the reason.
    let logs = theirs.join("kafka-logs");
    let log_dirs = format!("log.dirs={}/blank,{}", dir.path().display(), logs.display());
    let node = NodeConfig::cluster(dir.path(), &[(0, "broker,controller")], &[&log_dirs]).remove(0);
    let target = dir.path().join("converted");
    let before = read_tree(&logs);

    let refuse = |args: &[&str]| {
        let refused = node.storage(args);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        refused.stderr
    };
    for message in [
        refuse(&["format", "-t", "dGVzdHMtaW4ta3JhZnQhIQ"]),
        refuse(&["format", "-t", "dGVzdHMtaW4ta3JhZnQhIQ", "--ignore-formatted"]),
        refuse(&["convert", "--execute", "--to", target.to_str().unwrap()]),
        node.refusal(),
    ] {
        let last = message.lines().last().unwrap();
        assert!(last.contains("in KRaft mode") && last.contains("keep the folder"), "{message}");
        assert!(
            !["delet", "remov", "rm ", "wipe", "erase", "format "]
                .iter()
                .any(|word| last.contains(word)),
            "{last}"
        );
    }
    assert!(read_tree(&logs) == before);
    assert!(!dir.path().join("blank").exists() && !target.exists());
}

#[test]
fn apaches_brokers_refuse_the_folder_of_a_node() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[]);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1);
    process.stop();
    let partition = node.log_dir().join(format!("{TOPIC}-0"));
    let before = read_tree(&partition);

    // Apache's images format with this option at each start.
    let file = node.file();
    for option in [&[][..], &["--ignore-formatted"]] {
        let args = [&["format", "-t", CLUSTER_ID, "-c", file.to_str().unwrap()], option].concat();
        let refused = java.tool("kafka-4.4.0", STORAGE_TOOL, &args, "");
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    }

    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let with_zookeeper = dir.path().join("with-zookeeper.properties");
    let text = format!(
        "broker.id=1\nlisteners=PLAINTEXT://{}\nlog.dirs={}\nzookeeper.connect={}\n",
        node.addr(),
        node.log_dir().display(),
        zookeeper.connect_string()
    );
    fs::write(&with_zookeeper, text).unwrap();
    for (peer, file) in [("kafka-4.4.0", &file), ("kafka-3.9.2", &with_zookeeper)] {
        let mut broker = spawn_apache(java, peer, file);
        assert_eq!(broker.wait().code(), Some(1), "{peer}");
        assert!(broker.log().contains("quorum-1"), "{peer}: {}", broker.log());
    }

    assert!(read_tree(&partition) == before);
    let _process = node.start();
    assert_eq!(count_records(node.addr()), 1);
}
