//! The limits of the tools' producer: the size and the number of requests, and the memory for records that wait.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::Write;
use std::process::{Command, Stdio};

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::relay::OuterListener;

/// A broker with the topic `t`.
struct Scene {
    config: BrokerConfig,
    outer: OuterListener,
    broker: Process,
    _zookeeper: ZkServer,
    dir: TempDir,
}

impl Scene {
    fn new(partitions: usize, settings: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let lines = [settings, &[OuterListener::PLAINTEXT]].concat();
        let config =
            BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
        let outer = OuterListener::add_to(&config);
        let broker = config.start();

        let mut client = RawKafka::connect(config.addr()).unwrap();
        let request = create_on("t", vec![vec![0]; partitions]);
        wait_until("the topic", || {
            client.call(5, &request).unwrap().topics[0].error_code.is_none()
        });
        client.await_leaders("t");
        Self { config, outer, broker, _zookeeper: zookeeper, dir }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(line.split_whitespace());
        command.args(["--topic", "t", "--bootstrap-server", &self.config.bootstrap()]);
        command
    }

    fn count_records(&self) -> usize {
        let ends = run(self.command("kafka-get-offsets"), b"").success();
        ends.lines().map(|line| line.rsplit(':').next().unwrap().parse::<usize>().unwrap()).sum()
    }
}

/// The broker closes a connection whose request is much larger than the producer's limit.
#[test]
fn file_for_many_partitions_arrives_in_requests_of_limited_size() {
    const LINES: usize = 3000;

    let lines: String = (0..LINES).map(|key| format!("{key}\t{:1000}\n", "")).collect();
    for (option, limit) in [("", 1 << 20), ("--producer-property max.request.size=50000", 50_000)] {
        let scene = Scene::new(100, &[&format!("socket.request.max.bytes={}", limit + 2000)]);
        let producer = format!(
            "kafka-console-producer --property parse.key=true --batch-size 40000 --request-timeout-ms 600000 \
             --message-send-max-retries 0 {option}"
        );
        run(scene.command(&producer), lines.as_bytes()).success();
        assert_eq!(scene.count_records(), LINES, "{option}");
    }
}

/// Each line goes to a partition of its own. The relay holds the answers back, as a distant link does.
#[test]
fn requests_overlap_after_a_quick_answer() {
    let scene = Scene::new(5, &[]);
    let line = "kafka-console-producer --topic t --request-timeout-ms 600000 \
                --producer-property partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split_whitespace()).args(["--bootstrap-server", &scene.outer.address]);
    let mut producer = command.stdin(Stdio::piped()).spawn().unwrap();

    let mut input = producer.stdin.take().unwrap();
    let mut written = 0;
    let mut store_line = |width: usize| {
        writeln!(input, "{:width$}", "").unwrap();
        written += 1;
        wait_until(&format!("line {written}"), || scene.count_records() == written);
    };

    // The second request leaves only after the first answer.
    store_line(1000);
    store_line(1);

    scene.outer.relay.with(|traffic| traffic.holds_answers = true);
    (0..3).for_each(|_| store_line(1));
    scene.outer.relay.with(|traffic| traffic.holds_answers = false);

    drop(input);
    assert!(producer.wait().unwrap().success());
    assert_eq!(scene.count_records(), 5);
}

/// The broker hangs, so the producer's buffer stays full.
#[test]
fn load_that_waits_for_room_makes_no_records_ahead() {
    const MAX_RESIDENT_KB: u64 = 60_000;

    let scene = Scene::new(1, &[]);
    let line = "kafka-producer-perf-test --num-records 100000 --record-size 1000000 --throughput 50 \
                --producer-props buffer.memory=4000000 max.block.ms=500 delivery.timeout.ms=600000";
    let mut load = Process::spawn("load", scene.command(line), &scene.dir.path().join("load"));
    wait_until("the first record", || scene.count_records() > 0);

    scene.broker.signal(Signal::SIGSTOP);
    wait_until("ten records without room", || {
        load.assert_running();
        assert!(load.resident_kb() < MAX_RESIDENT_KB, "{} KB", load.resident_kb());
        load.log().matches("buffer.memory has had no room").count() >= 10
    });
}
