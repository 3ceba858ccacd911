//! `kafka-cluster` and `kafka-streams-application-reset` next to Apache's of 3.9: the same commands print the same, and
//! leave the same offsets and topics.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::peers::{Apache, with_apache};
use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::ZkConfig;

const CLUSTER: (&str, &str) = ("kafka-cluster", "org.apache.kafka.tools.ClusterTool");
const RESET: (&str, &str) =
    ("kafka-streams-application-reset", "org.apache.kafka.tools.StreamsResetter");

/// Exit code and lines.
type Outcome = (Option<i32>, Vec<String>);

/// A broker for one of the two programs.
struct Side {
    config: BrokerConfig,
    cluster_id: String,
    _broker: Process,
}

impl Side {
    fn start(dir: &Path, zookeeper: &str, name: &str) -> Self {
        let config = BrokerConfig::new(&dir.join(name), 0, &format!("{zookeeper}/{name}"), &[]);
        let broker = config.start();
        let described = RawKafka::connect(config.addr()).unwrap().call(7, &metadata("none", false));
        Self {
            cluster_id: described.unwrap().cluster_id.unwrap().to_string(),
            config,
            _broker: broker,
        }
    }

    fn args(&self, line: &str) -> Vec<String> {
        let line = line.replace("SERVER", &self.config.bootstrap());
        line.split_whitespace().map(str::to_owned).collect()
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(self.args(&format!("{line} --bootstrap-server SERVER")));
        command
    }

    fn tool(&self, line: &str, stdin: &str) -> String {
        run(self.command(line), stdin.as_bytes()).success()
    }

    /// Returns the lines and their lists sorted: Java prints in the order of hash tables.
    fn outcome(&self, finished: &Finished) -> Outcome {
        let text =
            format!("{}{}", finished.stdout, finished.stderr).replace(&self.cluster_id, "ID");
        // argparse4j wraps and pads its messages.
        if let Some((_, mistake)) = text.split_once("kafka-cluster:") {
            let letters = mistake.split_whitespace().collect();
            return (finished.status.code(), vec![letters]);
        }
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with(['\t', ' ']));
        let plain =
            |line: &str| match line.split_once(" [").filter(|_| line.starts_with("Deleting")) {
                Some((start, list)) => {
                    let mut names: Vec<&str> = list.trim_end_matches(']').split(", ").collect();
                    names.sort_unstable();
                    format!("{start} [{}]", names.join(", "))
                }
                None => without_member_id(line),
            };
        // Java repeats an error at the start of its trace.
        let lines = lines.filter(|line| !line.starts_with("java.") && !line.starts_with("usage: "));
        // The list of options follows a mistake.
        let mut lines: Vec<String> =
            lines.take_while(|line| !line.starts_with("Option (")).map(plain).collect();
        lines.sort();
        (finished.status.code(), lines)
    }

    /// The committed offsets of the application, and all topics.
    fn state(&self) -> Vec<String> {
        let described =
            run(self.command("kafka-consumer-groups --describe --group app"), b"").stdout;
        let rows = described.lines().filter(|row| row.starts_with("app "));
        let rows = rows.map(|row| row.split_whitespace().take(4).collect::<Vec<_>>().join(" "));
        let topics = self.tool("kafka-topics --list --exclude-internal", "");
        rows.chain(topics.lines().map(str::to_owned)).collect()
    }
}

fn without_member_id(line: &str) -> String {
    let parts = line
        .split_once("memberId=")
        .and_then(|(start, rest)| Some((start, rest.split_once(',')?.1)));
    parts.map_or_else(|| line.to_owned(), |(start, rest)| format!("{start}memberId=ID,{rest}"))
}

struct Sides<'a> {
    apache: &'a Apache<'a>,
    dir: &'a Path,
    ours: Side,
    /// absent where the recording answers
    javas: Option<Side>,
}

impl Sides<'_> {
    fn each(&self) -> impl Iterator<Item = &Side> {
        self.javas.iter().chain([&self.ours])
    }

    fn run(&self, (tool, class): (&str, &str), line: &str) -> [Outcome; 2] {
        let on = |side: &Side, mut command: Command| {
            command.args(side.args(line)).current_dir(self.dir);
            side.outcome(&run(command, b""))
        };
        let javas = self.apache.answer(&format!("{tool} {line}"), |java| {
            let command = java.command("kafka-3.9.2", &["-Dpeer.log=OFF"], class);
            on(self.javas.as_ref().unwrap(), command)
        });
        let mut ours = Command::new(binary("kafka-tools"));
        ours.arg(tool);
        [on(&self.ours, ours), javas]
    }

    #[track_caller]
    fn compare(&self, tool: (&str, &str), line: &str) {
        let [ours, javas] = self.run(tool, line);
        assert_eq!(ours, javas, "{line}");
    }

    /// Runs the reset of the application, and compares its effects too.
    #[track_caller]
    fn reset(&self, flags: &str) {
        self.compare(RESET, &format!("--application-id app --bootstrap-server SERVER {flags}"));
        let javas: Vec<String> = self
            .apache
            .answer(&format!("state after {flags}"), |_| self.javas.as_ref().unwrap().state());
        wait_until(&format!("{javas:?} after {flags}"), || self.ours.state() == javas);
    }
}

fn on_both_sides(recording: &str, story: impl Fn(&Sides<'_>)) {
    with_apache(recording, |apache| {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
        let start = |name| Side::start(dir, &zookeeper.connect_string(), name);
        story(&Sides {
            apache,
            dir,
            ours: start("ours"),
            javas: apache.live().map(|_| start("javas")),
        });
    });
}

#[test]
fn cluster_tool_answers_as_in_3_9() {
    on_both_sides("cluster-kafka-tools-3.9.2", |sides| {
        std::fs::write(sides.dir.join("admin.properties"), "client.id=admin\n").unwrap();
        for line in [
            "cluster-id --bootstrap-server SERVER",
            "cluster-id -b SERVER -c admin.properties",
            "unregister -b SERVER",
            "cluster-id",
            "cluster-id -b SERVER -C SERVER",
        ] {
            sides.compare(CLUSTER, line);
        }

        // An intended difference: a refusal ends with 1, and in Java with 0.
        let [ours, javas] = sides.run(CLUSTER, "unregister -b SERVER -i 0");
        assert_eq!((ours.0, javas.0), (Some(1), Some(0)));
        assert_eq!(ours.1, javas.1);

        // Ours also offers the commands that Kafka 4 has added.
        let [ours, mut javas] = sides.run(CLUSTER, "list -b SERVER");
        javas.1[0] =
            javas.1[0].replace("'unregister'", "'unregister','list-endpoints','api-versions'");
        assert_eq!(ours, javas);
        sides.compare(CLUSTER, "");

        // Ours adds a line of advice, and Java's a line with the cause.
        let [ours, javas] = sides.run(CLUSTER, "cluster-id -C SERVER");
        assert!(ours.0 == javas.0 && ours.1.contains(&javas.1[1]), "{ours:?} {javas:?}");
    });
}

#[test]
fn streams_application_is_reset_as_in_3_9() {
    on_both_sides("streams-reset-kafka-tools-3.9.2", |sides| {
        let topics = [
            "in",
            "through",
            "app-out",
            "other-store-changelog",
            "app-input-repartition",
            "app-store-changelog",
            "app-key-repartition",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic",
        ];
        for side in sides.each() {
            for topic in topics {
                let partitions = if topic == "in" { 2 } else { 1 };
                side.tool(
                    &format!("kafka-topics --create --topic {topic} --partitions {partitions}"),
                    "",
                );
            }
            let records: String = (0..12).map(|key| format!("{key}\tx\n")).collect();
            for topic in ["in", "through"] {
                side.tool(
                    &format!("kafka-console-producer --topic {topic} --property parse.key=true"),
                    &records,
                );
            }
        }
        std::fs::write(sides.dir.join("offsets.csv"), "in,0,1\nin,1,99\n").unwrap();
        sides.compare(RESET, "--bootstrap-server SERVER");
        sides.reset("--to-latest --shift-by 1");
        sides.reset("--dry-run --input-topics in,app-input-repartition --intermediate-topics through --shift-by -1");
        sides.reset("--internal-topics app-out");
        sides.reset("--internal-topics app-key-repartition --input-topics in --to-offset 2");
        sides.reset(
            "--input-topics in,app-input-repartition,typo --intermediate-topics through,typo2",
        );
        for flags in [
            "--to-latest",
            "--shift-by -2",
            "--from-file offsets.csv",
            "--by-duration P1D",
            "--to-datetime 2999-01-01T00:00:00.000",
        ] {
            sides.reset(&format!("--input-topics in {flags}"));
        }

        // A killed member stays in its group for its session.
        for side in sides.each() {
            let line = "kafka-console-consumer --topic through --group app --consumer-property client.id=instance \
                        --consumer-property session.timeout.ms=600000";
            let mut member =
                Process::spawn("a member", side.command(line), &sides.dir.join("member.log"));
            wait_until("a stable group", || {
                side.tool("kafka-consumer-groups --describe --group app --state", "")
                    .contains("Stable")
            });
            member.kill();
        }
        let dry_run = "kafka-streams-application-reset --application-id app --force --dry-run";
        sides.ours.tool(dry_run, "");
        sides.reset("--input-topics in");
        sides.reset("--input-topics in --force");
    });
}
