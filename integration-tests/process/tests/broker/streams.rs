//! Kafka Streams counts exactly once on three of our brokers, while each of them is restarted and the others compact its changelog.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::broker::Cluster;
use harness::java_or_skip;
use harness::peers::first_or_all;
use harness::proc::{Process, repo_root, wait_until};
use harness::zk::Kind;

/// The peer, and its way to count exactly once: a producer for each thread, or one for each task.
const APPLICATIONS: [(&str, &str); 2] =
    [("kafka-streams-3.9.2", "exactly_once_v2"), ("kafka-streams-2.7.0", "exactly_once")];

const EAGER_COMPACTION: [&str; 5] = [
    "log.roll.ms=500",
    "log.cleaner.backoff.ms=300",
    "log.cleaner.min.cleanable.ratio=0.0001",
    "log.cleaner.delete.retention.ms=1000",
    "log.cleaner.dedupe.buffer.size=4000000",
];

#[test]
fn streams_count_exactly_while_brokers_are_restarted() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &EAGER_COMPACTION);
    cluster.start_all([Kind::Ours; 3]);
    let brokers: Vec<String> = cluster.addrs().values().map(ToString::to_string).collect();
    let source = repo_root().join("integration-tests/scenarios/kafka/Counts.java");
    let start = |(peer, guarantee): (&str, &str)| {
        for topic in ["in", "out"] {
            let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
            cluster.create(&format!("{peer}-{topic}"), &replicas);
        }
        let folder = dir.path().join(peer);
        std::fs::create_dir(&folder).unwrap();
        let mut command = java.program(peer, &source);
        command.args([&*brokers.join(","), peer, guarantee]);
        command.arg(&folder);
        Process::spawn(peer, command, &folder.join("log"))
    };
    let mut applications: Vec<Process> =
        first_or_all(APPLICATIONS).into_iter().map(start).collect();
    let mut count_on = || {
        let rounds = |one: &Process| one.log().matches("counted\n").count();
        let before: Vec<usize> = applications.iter().map(rounds).collect();
        wait_until("each application to count on", || {
            applications.iter_mut().for_each(Process::assert_running);
            let mut now = applications.iter().zip(&before);
            now.all(|(one, before)| rounds(one) > before + 1)
        });
    };
    for id in 1..=3 {
        count_on();
        // in the middle of the next round
        if id == 2 {
            cluster.kill(id);
        } else {
            cluster.stop(id);
        }
        count_on();
        cluster.start(id, Kind::Ours);
        cluster.wait_in_sync();
    }
    for (application, (peer, _)) in applications.iter_mut().zip(APPLICATIONS) {
        std::fs::write(dir.path().join(peer).join("enough"), "").unwrap();
        assert!(application.wait().success());
        assert!(application.log().ends_with("exact\n"));
    }

    let read_logs = || [1, 2, 3].map(|id| cluster.log(id)).concat();
    wait_until("a compaction of the changelog", || {
        read_logs().lines().any(|line| line.contains("cleaned log") && line.contains("-changelog-"))
    });
    let logs = read_logs();
    assert_eq!(
        logs.lines().find(|line| line.contains("This replica")),
        None,
        "no log is compared or copied"
    );
}
