//! Tools that meet slow readers, lost output, other members, and topics that change.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::File;
use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::proc::{Process, binary, let_time_pass, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use tempfile::TempDir;

/// More than a pipe takes.
pub(super) const RECORDS: usize = 2000;
pub(super) const CONSUMER: &str = "kafka-console-consumer --topic t --from-beginning --consumer-property heartbeat.interval.ms=100";

/// A broker with the topic `t`.
pub(super) struct Scene {
    pub(super) config: BrokerConfig,
    pub(super) broker: Process,
    pub(super) zookeeper: ZkServer,
    pub(super) dir: TempDir,
}

/// A tool that ends with its test.
pub(super) struct Running(pub(super) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Running {
    pub(super) fn lines(&mut self) -> Lines<BufReader<ChildStdout>> {
        BufReader::new(self.0.stdout.take().unwrap()).lines()
    }

    pub(super) fn terminate(&self) {
        kill(Pid::from_raw(self.0.id() as i32), Signal::SIGTERM).unwrap();
    }

    pub(super) fn wait_for_status(&mut self) -> Option<i32> {
        wait_until("the tool's end", || self.0.try_wait().unwrap().is_some());
        self.0.wait().unwrap().code()
    }
}

impl Scene {
    pub(super) fn new(partitions: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let lines = [
            "offsets.topic.num.partitions=1",
            "group.initial.rebalance.delay.ms=0",
            "group.min.session.timeout.ms=100",
            "group.share.min.record.lock.duration.ms=1000",
        ];
        let config =
            BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
        let scene = Self { broker: config.start(), config, zookeeper, dir };
        scene.create_topic(partitions);
        scene
    }

    /// Each batch is compressed, and has the records of two polls.
    pub(super) fn with_records() -> Self {
        let scene = Self::new(1);
        let lines: String = (0..RECORDS).map(|number| format!("{number:0100}\n")).collect();
        let producer =
            "kafka-console-producer --topic t --compression-codec gzip --batch-size 124000";
        run(scene.command(producer), lines.as_bytes()).success();
        scene
    }

    fn create_topic(&self, partitions: usize) {
        let mut client = RawKafka::connect(self.config.addr()).unwrap();
        let request = create_on("t", vec![vec![0]; partitions]);
        wait_until("the topic", || {
            client.call(5, &request).unwrap().topics[0].error_code.is_none()
        });
        client.await_leaders("t");
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        command
            .args(line.split_whitespace())
            .args(["--bootstrap-server", &self.config.bootstrap()]);
        command
    }

    pub(super) fn ask(&self, line: &str) -> String {
        run(self.command(line), b"").stdout
    }

    pub(super) fn spawn(&self, line: &str, output: impl Into<Stdio>) -> Running {
        Running(
            self.command(line)
                .stdin(Stdio::piped())
                .stdout(output)
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }

    /// Returns the numbers in a column of a group's description.
    fn describe(&self, group: &str, option: &str, column: usize) -> Vec<usize> {
        let table = self.ask(&format!("kafka-consumer-groups --describe --group {group} {option}"));
        table.lines().filter_map(|row| row.split_whitespace().nth(column)?.parse().ok()).collect()
    }

    pub(super) fn committed(&self, group: &str) -> usize {
        self.describe(group, "--offsets", 3).iter().sum()
    }

    /// Returns the number of partitions of each member.
    pub(super) fn shares(&self, group: &str) -> Vec<usize> {
        self.describe(group, "--members", 4)
    }

    pub(super) fn ends(&self) -> Vec<usize> {
        let ends = self.ask("kafka-get-offsets --topic t");
        ends.lines().filter_map(|line| line.rsplit(':').next()?.parse().ok()).collect()
    }
}

pub(super) fn full_disk() -> Stdio {
    File::options().write(true).open("/dev/full").unwrap().into()
}

fn closed_pipe() -> Stdio {
    nix::unistd::pipe2(nix::fcntl::OFlag::O_CLOEXEC).unwrap().1.into()
}

#[test]
fn consumer_stays_in_its_group_behind_a_slow_reader() {
    let scene = Scene::with_records();
    let line = format!(
        "{CONSUMER} --group g --max-messages {RECORDS} --consumer-property session.timeout.ms=4000"
    );
    let mut consumer = scene.spawn(&line, Stdio::piped());
    let terminal = nix::pty::openpty(None, None).unwrap();
    let _on_terminal = scene.spawn(&line.replace("--group g", "--group h"), terminal.slave);
    let are_members = || scene.shares("g") == [1] && scene.shares("h") == [1];
    wait_until("the members", are_members);

    let_time_pass(Duration::from_secs(5));
    assert!(are_members());

    assert!(consumer.lines().map(|line| line.unwrap().parse::<usize>().unwrap()).eq(0..RECORDS));
    assert_eq!(consumer.wait_for_status(), Some(0));
    assert_eq!(scene.committed("g"), RECORDS);
}

#[test]
fn consumer_leaves_after_the_poll_interval_and_returns() {
    let scene = Scene::with_records();
    let line = format!("{CONSUMER} --group g --consumer-property max.poll.interval.ms=1000");
    let mut consumer = scene.spawn(&line, Stdio::piped());
    let mut lines = consumer.lines();
    lines.next().unwrap().unwrap();

    wait_until("an empty group", || {
        scene.ask("kafka-consumer-groups --describe --group g --state").contains("Empty")
    });
    assert!(lines.any(|line| line.unwrap().parse() == Ok(RECORDS - 1)));
}

#[test]
fn consumer_commits_only_the_records_that_it_has_written() {
    let scene = Scene::with_records();
    for line in [
        &format!("{CONSUMER} --group g")[..],
        "kafka-verifiable-consumer --topic t --group-id g --enable-autocommit",
    ] {
        assert_eq!(scene.spawn(line, full_disk()).wait_for_status(), Some(1), "{line}");
        assert_eq!(scene.committed("g"), 0, "{line}");
    }

    let mut consumer = scene.spawn(&format!("{CONSUMER} --group g"), Stdio::piped());
    let mut lines = consumer.lines().peekable();
    assert!(lines.peek().is_some());
    consumer.terminate();
    consumer.wait_for_status();
    assert!(scene.committed("g") <= lines.count());
}

#[test]
fn signal_does_not_tear_a_large_record() {
    let scene = Scene::new(1);
    let record = "x".repeat(70_000) + "\n";
    run(scene.command("kafka-console-producer --topic t"), record.as_bytes()).success();

    let mut consumer = scene.spawn(&format!("{CONSUMER} --group g"), Stdio::piped());
    let mut output = BufReader::with_capacity(1, consumer.0.stdout.take().unwrap());
    output.fill_buf().unwrap();
    consumer.terminate();
    // The reader is slow, so the signal meets a full pipe.
    let_time_pass(Duration::from_millis(10));

    assert_eq!(std::io::read_to_string(output).unwrap().len(), record.len());
}

#[test]
fn stalled_reader_delays_no_commit_and_only_a_later_ctrl_c_ends_the_wait() {
    let scene = Scene::new(1);
    // No pipe takes the second record.
    let records = format!("first\n{}\n", "x".repeat(1_040_000));
    run(scene.command("kafka-console-producer --topic t"), records.as_bytes()).success();

    for (group, is_patient) in [("patient", true), ("impatient", false)] {
        let line = format!(
            "{CONSUMER} --group {group} --consumer-property auto.commit.interval.ms=600000"
        );
        let mut command = scene.command(&line);
        let mut consumer =
            Running(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
        let pid = Pid::from_raw(consumer.0.id() as i32);
        let mut output = consumer.0.stdout.take().unwrap();
        output.read_exact(&mut [0; 7]).unwrap();

        kill(pid, Signal::SIGTERM).unwrap();
        let mut errors = BufReader::new(consumer.0.stderr.take().unwrap()).lines();
        assert!(errors.any(|line| line.unwrap().contains("Waiting for the reader")));
        wait_until("the commit", || scene.committed(group) == 1);

        if is_patient {
            kill(pid, Signal::SIGTERM).unwrap();
            assert_eq!(std::io::read_to_string(output).unwrap().len(), records.len() - 7);
        } else {
            kill(pid, Signal::SIGINT).unwrap();
        }
        assert_eq!(consumer.wait_for_status(), Some(143));
        assert_eq!(errors.any(|line| line.unwrap().contains("Processed a total")), is_patient);
        assert_eq!(scene.committed(group), 1 + usize::from(is_patient));
    }
}

#[test]
fn share_consumer_accepts_exactly_the_records_that_its_reader_has_taken() {
    let scene = Scene::with_records();
    scene.ask("kafka-configs --alter --entity-type groups --entity-name q --add-config share.auto.offset.reset=earliest");
    let line = "kafka-console-share-consumer --topic t --group q";
    let mut consumer = scene.spawn(line, Stdio::piped());
    let mut lines = consumer.lines().peekable();
    assert!(lines.peek().is_some());
    consumer.terminate();

    let mut printed: Vec<usize> = lines.map(|line| line.unwrap().parse().unwrap()).collect();
    consumer.wait_for_status();
    let rest = scene.ask(&format!("{line} --max-messages {}", RECORDS - printed.len()));
    printed.extend(rest.lines().map(|line| line.parse::<usize>().unwrap()));
    printed.sort_unstable();
    assert!(printed.into_iter().eq(0..RECORDS));
}

#[test]
fn large_record_gets_its_turn_next_to_a_backlog() {
    let scene = Scene::new(2);
    let lines = "a\tsmall\n".repeat(200) + &format!("d\t{}\n", "x".repeat(5000));
    let producer = "kafka-console-producer --topic t --property parse.key=true --batch-size 100";
    run(scene.command(producer), lines.as_bytes()).success();
    assert_eq!(scene.ends(), [200, 1]);

    let line =
        format!("{CONSUMER} --max-messages 100 --consumer-property max.partition.fetch.bytes=200");
    assert!(scene.ask(&line).contains("xxx"));
}

#[test]
fn mistakes_are_named_and_sync_stops_at_a_refused_line() {
    let scene = Scene::new(1);
    for (line, text) in [
        ("kafka-console-consumer --topic t --partition 1", "partition t-1 does not exist"),
        (
            "kafka-console-consumer --topic t --partition 2 --offset 0",
            "partition t-2 does not exist",
        ),
        (
            "kafka-consumer-groups --group g --reset-offsets --topic t:9 --to-earliest --dry-run",
            "partition t-9 does not exist",
        ),
        ("kafka-get-offsets --topic-partitions t:8", "t:8"),
        ("kafka-topics --create --topic u --replica-assignment 0,7", "names broker 7"),
    ] {
        let tool = Process::spawn("tool", scene.command(line), &scene.dir.path().join("log"));
        wait_until(text, || tool.log().contains(text));
    }

    let lines = format!("first\n{}\nlast\n", "x".repeat(2 << 20));
    for (option, end) in [("--sync", 1), ("", 3)] {
        let line = format!("kafka-console-producer --topic t --request-timeout-ms 60000 {option}");
        assert_eq!(run(scene.command(&line), lines.as_bytes()).status.code(), Some(1));
        assert_eq!(scene.ends(), [end]);
    }
}

#[test]
fn consumer_of_a_quiet_topic_ends_with_its_reader() {
    let scene = Scene::with_records();
    let mut consumer = scene.spawn(CONSUMER, Stdio::piped());
    assert_eq!(consumer.lines().take(RECORDS).count(), RECORDS);
    assert_eq!(consumer.wait_for_status(), Some(0));
}

#[test]
fn consumer_outlasts_a_reader_of_its_named_pipe() {
    let scene = Scene::new(1);
    let path = scene.dir.path().join("pipe");
    nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let open_reader = || File::options().read(true).write(true).open(&path).unwrap();
    let first_reader = open_reader();
    let output = File::create(&path).unwrap();
    drop(first_reader);

    let _consumer = scene.spawn(&format!("{CONSUMER} --group g"), output);
    wait_until("the member", || scene.shares("g") == [1]);
    let mut lines = BufReader::new(open_reader()).lines();
    run(scene.command("kafka-console-producer --topic t"), b"late\n").success();
    assert_eq!(lines.next().unwrap().unwrap(), "late");
}

#[test]
fn tool_without_output_finishes_its_work_and_keeps_its_status() {
    let scene = Scene::new(1);
    let status = |line: &str, output: Stdio| scene.spawn(line, output).wait_for_status();

    let producer = "kafka-verifiable-producer --topic t --max-messages 3";
    assert_eq!(status(producer, closed_pipe()), Some(0));
    assert_eq!(status(producer, full_disk()), Some(1));
    assert_eq!(scene.ends(), [6]);

    assert_eq!(status("kafka-topics --create --topic t", closed_pipe()), Some(1));
}

#[test]
fn producer_follows_added_partitions_and_a_smaller_new_topic() {
    let scene = Scene::new(1);
    let start = |option: &str| {
        scene.spawn(&format!("kafka-console-producer --topic t --property parse.key=true --request-timeout-ms 30000 {option}"), Stdio::null())
    };
    let feed = |producer: &mut Running, total: usize| {
        let lines: String = (0..20).map(|key| format!("{key}\tv\n")).collect();
        producer.0.stdin.as_mut().unwrap().write_all(lines.as_bytes()).unwrap();
        wait_until("the records", || scene.ends().iter().sum::<usize>() == total);
    };

    let mut watchful = start("--metadata-expiry-ms 0");
    feed(&mut watchful, 20);
    scene.ask("kafka-topics --alter --topic t --partitions 3");
    wait_until("the partitions", || scene.ends().len() == 3);
    feed(&mut watchful, 40);
    assert!(!scene.ends().contains(&0));

    let mut unaware = start("");
    feed(&mut unaware, 60);
    scene.ask("kafka-topics --delete --topic t");
    scene.create_topic(1);
    feed(&mut unaware, 20);
}

#[test]
fn consumer_follows_a_larger_new_topic() {
    let scene = Scene::new(1);
    let line = format!("{CONSUMER} --group g --consumer-property allow.auto.create.topics=false");
    let consumer = Process::spawn("consumer", scene.command(&line), &scene.dir.path().join("log"));
    wait_until("the member", || scene.shares("g") == [1]);

    scene.ask("kafka-topics --delete --topic t");
    wait_until("the warning", || consumer.log().contains("t=UNKNOWN_TOPIC_OR_PARTITION"));
    scene.create_topic(3);
    wait_until("all partitions", || scene.shares("g") == [3]);
}

#[test]
fn consumer_with_the_default_assignors_joins_a_cooperative_group() {
    let scene = Scene::new(4);
    let line = format!("{CONSUMER} --group g");
    let setting =
        "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    let _first = scene.spawn(&format!("{line} --consumer-property {setting}"), Stdio::null());
    wait_until("the first member", || scene.shares("g") == [4]);

    let _second = scene.spawn(&line, Stdio::null());
    wait_until("the second member", || scene.shares("g") == [2, 2]);
    assert!(
        scene
            .ask("kafka-consumer-groups --describe --group g --state")
            .contains("cooperative-sticky")
    );

    let internal = "kafka-console-consumer --include __.* --from-beginning --max-messages 1 --property print.offset=true \
                    --property print.value=false --consumer-property exclude.internal.topics=false";
    assert!(scene.ask(internal).starts_with("Offset:0"));
}

/// KafkaJS commits -2 to reset a group.
#[test]
fn partition_with_a_negative_offset_is_described_and_reset() {
    let scene = Scene::with_records();
    let reset = "kafka-consumer-groups --group g --reset-offsets --execute";
    scene.ask(&format!("{reset} --topic t --to-offset 1"));

    let partitions =
        vec![OffsetCommitRequestPartition { committed_offset: -2, ..Default::default() }];
    let topics =
        vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    RawKafka::connect(scene.config.addr()).unwrap().call(5, &request).unwrap();
    assert_eq!(scene.committed("g"), 0);
    assert_eq!(scene.describe("g", "--offsets", 4), [RECORDS]);

    let kept = run(scene.command(&format!("{reset} --all-topics --to-current")), b"");
    assert!(format!("{kept:?}").contains("Expected a valid current offset"), "{kept:?}");
    assert_eq!(scene.committed("g"), 0);

    scene.ask(&format!("{reset} --all-topics --to-offset 5"));
    assert_eq!(scene.committed("g"), 5);
}

#[test]
fn shift_without_a_committed_offset_fails_and_changes_nothing() {
    let scene = Scene::new(2);
    run(scene.command("kafka-console-producer --topic t --property parse.key=true"), b"a\tx\n")
        .success();
    let reset = "kafka-consumer-groups --group g --reset-offsets --execute --timeout 600000";
    scene.ask(&format!("{reset} --topic t:0 --to-offset 1"));

    let shifted = run(scene.command(&format!("{reset} --topic t --shift-by -1")), b"");
    assert_eq!(shifted.status.code(), Some(1), "{shifted:?}");
    assert!(shifted.stderr.starts_with("Cannot shift offset for partition t-1"), "{shifted:?}");
    assert_eq!(scene.committed("g"), 1);
}

#[test]
fn negative_offset_in_a_file_fails_and_changes_nothing() {
    let scene = Scene::with_records();
    let reset = "kafka-consumer-groups --group g --reset-offsets --execute --timeout 600000";
    scene.ask(&format!("{reset} --topic t --to-offset 5"));

    let file = scene.dir.path().join("offsets.csv");
    std::fs::write(&file, "t,0,-1\n").unwrap();
    let refused = run(scene.command(&format!("{reset} --from-file {}", file.display())), b"");
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(refused.stderr.starts_with("Invalid negative offset"), "{refused:?}");
    assert_eq!(scene.committed("g"), 5);
}
