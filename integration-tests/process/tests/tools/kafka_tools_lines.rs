//! Some two hundred command lines, each by Apache's tool and by ours, on a cluster of its own: the
//! same exit code, and the same lines in some order (Java prints in the order of hash tables).
//! What is no part of the comparison: usage texts, stack traces, log lines.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::BrokerConfig;
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, is_full_run, recorded};
use harness::proc::{binary, repo_root, run, wait_until};
use harness::zk::ZkConfig;

const UNIT: &str = "\u{1f}";
const RECORD: &str = "\u{1e}";
const GROUP: char = '\u{1d}';

/// Tools of one release, and the lines that they run.
struct Release {
    peer: &'static str,
    lines: &'static str,
    mains: &'static [(&'static str, &'static str)],
    through_zookeeper: bool,
    differences: &'static [(&'static str, Difference)],
}

const NEW: Release = Release {
    peer: "kafka-3.9.2",
    lines: "lines-3.9.txt",
    mains: &[
        ("kafka-topics", "org.apache.kafka.tools.TopicCommand"),
        ("kafka-console-producer", "kafka.tools.ConsoleProducer"),
        ("kafka-console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
        ("kafka-consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ],
    through_zookeeper: false,
    differences: DIFFERENCES,
};

const MIDDLE: Release = Release {
    peer: "kafka-2.7.0",
    lines: "lines-2.7.txt",
    mains: &[
        ("kafka-topics", "kafka.admin.TopicCommand"),
        ("kafka-console-producer", "kafka.tools.ConsoleProducer"),
        ("kafka-console-consumer", "kafka.tools.ConsoleConsumer"),
        ("kafka-consumer-groups", "kafka.admin.ConsumerGroupCommand"),
    ],
    through_zookeeper: true,
    differences: &[],
};

const ACLS: Release = Release {
    peer: "kafka-3.9.2",
    lines: "lines-acls.txt",
    mains: &[("kafka-acls", "kafka.admin.AclCommand")],
    through_zookeeper: true,
    differences: &[],
};

/// An intended difference from Apache's tool.
#[derive(Clone, Copy)]
enum Difference {
    /// The command has not done all its work, and ends with 1 instead of 0.
    Fails,
    /// Standard error has this further line.
    Explains(&'static str),
    /// This line goes to standard error instead of standard output.
    Moves(&'static str),
    /// Standard output has the second text instead of the first.
    Replaces(&'static str, &'static str),
}

/// The end of a command line, and how our tool differs from that of 3.9 there.
const DIFFERENCES: &[(&str, Difference)] = &[
    ("--delete --topic x.*", Difference::Explains("The pattern 'x.*' takes these topics: x1, x2")),
    ("--describe --group nothing --state", Difference::Fails),
    ("--describe --group nothing --members", Difference::Fails),
    ("--describe --group \"\"", Difference::Fails),
    ("--group g1 --topic nothing --to-earliest --execute", Difference::Fails),
    ("--to-datetime foo --dry-run", Difference::Fails),
    ("--by-duration foo --dry-run", Difference::Fails),
    (
        "--by-duration -PT1H --dry-run --export",
        Difference::Moves(
            "Warn: Partition 0 from topic one is empty. Falling back to latest known offset.",
        ),
    ),
    ("--delete-offsets --group g1 --topic nothing", Difference::Fails),
    (
        "--delete-offsets --group g1 --topic nothing",
        Difference::Replaces(
            "Request succeed for deleting offsets with topic nothing group g1",
            "Error: Encounter some partition level error, see the follow-up details:",
        ),
    ),
    ("--delete-offsets --group nothing --topic one:0", Difference::Fails),
    ("--delete --group nothing", Difference::Fails),
    ("--describe --group g --timeout x", Difference::Fails),
];

impl Difference {
    /// Makes of Java's outcome the one that our tool has to have.
    fn apply(self, (code, out, err): &mut Outcome) {
        match self {
            Self::Fails => *code += 1,
            Self::Explains(text) => *err += &format!("\n{text}\n"),
            Self::Moves(text) => {
                *out = out.replace(text, "");
                *err += &format!("\n{text}\n");
            }
            Self::Replaces(theirs, ours) => *out = out.replace(theirs, ours),
        }
    }
}

struct Line {
    text: String,
    /// the tool first
    words: Vec<String>,
    typed: String,
}

/// Words with blanks between them; a word in quotes may have blanks, or nothing.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (at, part) in text.split('"').enumerate() {
        if at % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words
}

fn line(text: &str, server: &str) -> Line {
    let (line, typed) = text.split_once(" <<< ").unwrap_or((text, ""));
    Line {
        text: text.to_owned(),
        words: words(&line.replace("SERVER", server)),
        typed: typed.replace("\\n", "\n").replace("\\t", "\t"),
    }
}

fn lines(release: &Release, server: &str) -> Vec<Line> {
    let folder = repo_root().join("integration-tests/scenarios/kafka");
    let text = std::fs::read_to_string(folder.join(release.lines)).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(|text| line(text, server)).collect()
}

/// Exit code, standard output, standard error.
pub(crate) type Outcome = (i32, String, String);

fn by_java(java: Java, release: &Release, lines: &[Line]) -> Vec<Outcome> {
    let calls = lines.iter().map(|line| {
        let mut mains = release.mains.iter();
        let (_, main) = mains.find(|(tool, _)| *tool == line.words[0]).unwrap();
        let args = line.words[1..].iter().map(String::as_str);
        (*main, args.collect(), line.typed.as_str())
    });
    in_one_machine(java, release.peer, calls)
}

/// Runs main classes of a peer, each with its arguments and its input.
pub(crate) fn in_one_machine<'a>(
    java: Java,
    peer: &str,
    calls: impl IntoIterator<Item = (&'a str, Vec<&'a str>, &'a str)>,
) -> Vec<Outcome> {
    let folder = repo_root().join("integration-tests/scenarios/kafka");
    let command = java.program(peer, &folder.join("CommandLines.java"));
    let mut input = String::new();
    for (main, args, typed) in calls {
        let typed = typed.replace('\n', RECORD);
        let mut parts = vec![main, &typed];
        parts.extend(args);
        input.push_str(&parts.join(UNIT));
        input.push('\n');
    }
    let output = run(command, input.as_bytes()).success();
    let answers = output.split_terminator(GROUP).map(|answer| {
        let parts: Vec<&str> = answer.split(UNIT).collect();
        let [code, out, err] = parts[..] else {
            panic!("{answer:?}");
        };
        (code.parse().unwrap(), out.to_owned(), err.to_owned())
    });
    answers.collect()
}

fn by_ours(line: &Line) -> Outcome {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(&line.words);
    let finished = run(command, line.typed.as_bytes());
    (finished.status.code().unwrap(), finished.stdout, finished.stderr)
}

/// Compared part of a text: lines, or words where Java's tool leaves out line ends.
fn shown(tool: &str, text: &str) -> Vec<String> {
    let traced = text.contains("\tat ");
    // usage texts begin like this, Java's and ours, and end what is compared
    let text = text.split("Option  ").next().unwrap_or_default();
    let text = text.split("Options:\n").next().unwrap_or_default();
    let text = text.split("Usage: ").next().unwrap_or_default();
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !is_noise(line)) {
        let mut line = line;
        while let Some((class, rest)) = line.split_once("Exception: ") {
            if class.contains(' ') {
                break;
            }
            line = rest;
        }
        let line = line.replace("java.util.concurrent.ExecutionException: ", "");
        // what to write instead: an addition of ours
        let line = line.split(" (write ").next().unwrap_or_default();
        if ["kafka-consumer-groups", "kafka-acls"].contains(&tool) {
            found.extend(line.split_whitespace().map(str::to_owned));
        } else {
            let columns = line.split('\t').map(|column| match column.split_once(':') {
                Some((name @ ("TopicId" | "CreateTime"), _)) => name,
                _ => column,
            });
            found.push(columns.collect::<Vec<_>>().join("\t"));
        }
    }
    found.sort();
    if traced {
        // printed, and once more as the head of its trace
        found.dedup();
    }
    found
}

/// Whether a line is an addition of ours, such as the second line of `--version`.
fn is_noise(line: &str) -> bool {
    let is_ours = line.contains(" in the place of Kafka ");
    line.trim().is_empty() || line.starts_with("[20") || line.starts_with("\tat ") || is_ours
}

const DESCRIBE: &str = "kafka-topics --zookeeper SERVER --describe";

/// Waits until ZooKeeper has a leader for each partition. With `--zookeeper` the tool ends before the controller has
/// seen its new partitions.
fn await_leaders(zookeeper: &str) {
    let describe = line(DESCRIBE, zookeeper);
    wait_until("each partition to have a leader", || {
        let (code, out, err) = by_ours(&describe);
        assert_eq!(code, 0, "{out}{err}");
        !out.contains("Leader: none")
    });
}

/// Runs every line on a broker for each side. Java's side comes from the recording, if one is named.
fn compare(release: &Release, recording: Option<&str>) {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let side = |name: &str| {
        let connect = format!("{}/{name}", zookeeper.connect_string());
        let config = BrokerConfig::new(&dir.path().join(name), 0, &connect, &[]);
        let process = config.start();
        let server = match release.through_zookeeper {
            true => connect,
            false => config.bootstrap(),
        };
        (lines(release, &server), server, (process, config))
    };
    let ask = |java| -> Vec<(i32, Vec<String>, Option<Vec<String>>)> {
        let (lines, server, _broker) = side("java");
        let outcomes = lines.iter().zip(by_java(java, release, &lines));
        outcomes
            .map(|(line, mut outcome)| {
                let differences = release.differences.iter();
                for (_, difference) in differences.filter(|(end, _)| line.text.ends_with(end)) {
                    difference.apply(&mut outcome);
                }

                let (code, out, err) = outcome;
                let shown = |text: &str| shown(&line.words[0], &text.replace(&server, "SERVER"));
                // the trace of what is on standard output already
                let is_traced = !out.trim().is_empty() && err.contains("\tat ");
                (code, shown(&out), (!is_traced).then(|| shown(&err)))
            })
            .collect()
    };
    let (lines, server, _broker) = side("ours");
    let questions: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
    let wanted = match recording {
        Some(name) => recorded(name, &questions.join("\n"), ask),
        None => ask(java_or_skip!()),
    };
    assert_eq!(wanted.len(), lines.len());
    let mut wrong = Vec::new();
    for (line, wanted) in lines.iter().zip(wanted) {
        if line.text.starts_with(DESCRIBE) {
            await_leaders(&server);
        }
        let (code, out, err) = by_ours(line);
        let shown = |text: &str| shown(&line.words[0], &text.replace(&server, "SERVER"));
        let actual = (code, shown(&out), wanted.2.as_ref().map(|_| shown(&err)));
        if actual != wanted {
            wrong.push(format!("{}\n  ours   {actual:?}\n  Java's {wanted:?}", line.text));
        }
    }
    let count = wrong.len();
    assert!(wrong.is_empty(), "{count} differ:\n{}", wrong.join("\n"));
}

#[test]
fn every_tool_as_of_3_9() {
    compare(&NEW, None);
}

#[test]
fn topics_through_zookeeper_as_of_2_7() {
    compare(&MIDDLE, Some("lines-kafka-topics-2.7.0"));
}

#[test]
fn acls_through_zookeeper() {
    compare(&ACLS, Some("lines-kafka-acls-3.9.2"));
}

/// Ours changes them through the broker, and then in ZooKeeper, of which the broker is notified.
#[test]
#[ignore = "a further mixture of acls_through_zookeeper and of the tests in broker::acls"]
fn acls_of_apaches_broker() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let keys = [
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users=User:ANONYMOUS",
    ];
    let broker = JavaBroker::start(java, "3.9.2", &dir.path().join("b"), 0, &connect, &keys);
    let server = broker.bootstrap();
    let run = |text: &str| {
        let outcome = by_ours(&line(text, &server));
        assert_eq!(outcome.0, 0, "{text}: {outcome:?}");
        shown("kafka-acls", &outcome.1)
    };
    const LIST: &str = "kafka-acls --bootstrap-server SERVER --list";
    let add = "kafka-acls --bootstrap-server SERVER --add";
    run(&format!("{add} --allow-principal User:a --producer --topic t"));
    run(&format!(
        "{add} --deny-principal User:b --operation Read --topic p- --resource-pattern-type prefixed"
    ));
    let removed = "--remove --force --allow-principal User:a --operation Create --topic t";
    run(&format!("kafka-acls --bootstrap-server SERVER {removed}"));
    let declined = "kafka-acls --bootstrap-server SERVER --remove --topic t <<< n\\n";
    let (code, asked, _) = by_ours(&line(declined, &server));
    assert!(code == 1 && asked.contains("(y/n)"), "{asked}");
    let listed = run(LIST);
    let has = |listed: &[String], word: &str| listed.iter().any(|one| one.starts_with(word));
    assert!(has(&listed, "operation=WRITE") && has(&listed, "(principal=User:b"));
    assert!(!has(&listed, "operation=CREATE"), "{listed:?}");

    let own = format!("--authorizer-properties zookeeper.connect={connect}");
    run(&format!("kafka-acls {own} --add --allow-principal User:c --group g"));
    wait_until("the broker to know the new ACL", || has(&run(LIST), "(principal=User:c"));
    let (code, theirs, _) = by_java(java, &ACLS, &[line(LIST, &server)]).remove(0);
    assert_eq!((code, shown("kafka-acls", &theirs)), (0, run(LIST)));
}

/// One log, which both read.
#[test]
#[ignore = "a further log for kafkas_own_topics_are_shown_as_by_java"]
fn committed_offsets_are_shown_as_by_java() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let one = ["offsets.topic.num.partitions=1"];
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &one);
    let _broker = config.start();
    let server = config.bootstrap();
    for text in [
        "kafka-topics --bootstrap-server SERVER --create --topic t --partitions 2",
        "kafka-consumer-groups --bootstrap-server SERVER --reset-offsets --group g --topic t --to-latest --execute",
    ] {
        let outcome = by_ours(&line(text, &server));
        assert_eq!(outcome.0, 0, "{outcome:?}");
    }
    let lines = [
        "kafka.coordinator.group.GroupMetadataManager$OffsetsMessageFormatter",
        "org.apache.kafka.tools.consumer.OffsetsMessageFormatter",
    ]
    .map(|class| {
        let read = "kafka-console-consumer --bootstrap-server SERVER --topic __consumer_offsets \
                    --partition 0 --offset earliest --max-messages 2 --formatter";
        line(&format!("{read} {class}"), &server)
    });
    for (line, (code, out, err)) in lines.iter().zip(by_java(java, &NEW, &lines)) {
        let ours = by_ours(line);
        assert!(out.contains("commitTimestamp"), "{out}{err}");
        // Java's JSON has no line ends
        let joined = |text: &str| text.replace('\n', "");
        assert_eq!((ours.0, joined(&ours.1)), (code, joined(&out)));
        assert_eq!(ours.2, err);
    }
}

/// A broker writes its topics of groups and transactions, ours serves them from the same folder, and both consumers read
/// them there. In a full run Java's broker writes them.
#[test]
fn kafkas_own_topics_are_shown_as_by_java() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let one = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let theirs = dir.path().join("theirs");
    let logs = format!("log.dirs={}", theirs.join("kafka-logs").display());
    let lines = [
        one[0],
        one[1],
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        &logs,
    ];
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines);
    let (server, mut writer) = if is_full_run() {
        let broker = JavaBroker::start(java, "3.9.2", &theirs, 0, &connect, &one);
        (broker.bootstrap(), broker.process)
    } else {
        (config.bootstrap(), config.start())
    };
    let source = repo_root().join("integration-tests/scenarios/kafka/InternalTopics.java");
    let mut fill = java.program("kafka-clients-3.9.2", &source);
    fill.arg(server);
    run(fill, b"").success();
    writer.stop();
    let _broker = config.start();
    let server = config.bootstrap();

    let read = "kafka-console-consumer --bootstrap-server SERVER --partition 0 --offset earliest";
    let (mut new, mut old) = (Vec::new(), Vec::new());
    for (topic, package, kinds) in [
        (
            "__consumer_offsets",
            "kafka.coordinator.group.GroupMetadataManager$",
            &["OffsetsMessageFormatter", "GroupMetadataMessageFormatter"][..],
        ),
        (
            "__transaction_state",
            "kafka.coordinator.transaction.TransactionLog$",
            &["TransactionLogMessageFormatter"],
        ),
        ("one.x", "kafka.tools.", &["ChecksumMessageFormatter"]),
    ] {
        let all =
            format!("{read} --topic {topic} --timeout-ms 3000 --formatter NoOpMessageFormatter");
        let (_, _, output) = by_ours(&line(&all, &server));
        let count = output.split_whitespace().find_map(|word| word.parse().ok());
        let count: u32 = count.unwrap_or_else(|| panic!("{output}"));
        let shown = |package: &str, kind: &str| {
            let shown = format!("--max-messages {count} --formatter {package}{kind}");
            line(&format!("{read} --topic {topic} --property topic=T {shown}"), &server)
        };
        for kind in kinds {
            old.push(shown(package, kind));
            if topic.starts_with("__") {
                new.push(shown(package, kind));
                new.push(shown("org.apache.kafka.tools.consumer.", kind));
            }
        }
    }
    if !is_full_run() {
        old.clear();
    }
    // 2.7 counts on in one machine, so each line has its own
    let alone = |line: &Line| by_java(java, &MIDDLE, std::slice::from_ref(line)).remove(0);
    let by_old = old.iter().map(alone).collect();
    for (release, lines, wanted) in
        [(&NEW, &new, by_java(java, &NEW, &new)), (&MIDDLE, &old, by_old)]
    {
        for (line, (code, out, err)) in lines.iter().zip(wanted) {
            let ours = by_ours(line);
            assert!(!out.trim().is_empty(), "{}: {err}", line.text);
            // Java's JSON has no line ends
            let joined = |text: &str| text.replace('\n', "");
            // 2.7 shows members so that have no name
            let out = out.replace("Some(null)", "None").replace(", )", ")");
            assert_eq!((ours.0, joined(&ours.1)), (code, joined(&out)), "{}", line.text);
            let last = |text: &str| text.lines().last().map(str::to_owned);
            assert_eq!(last(&ours.2), last(&err));
            if release.peer == NEW.peer {
                assert_eq!(ours.2, err);
            }
        }
    }
}
