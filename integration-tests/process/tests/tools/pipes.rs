//! The console tools lose no line: neither in a pipe, nor at a signal, nor behind a slow broker.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use harness::broker::BrokerConfig;
use harness::proc::{Port, binary, let_time_pass, run, wait_until};
use nix::sys::signal::Signal;
use rustix::io::ioctl_fionread;

use crate::long_runs::{CONSUMER, RECORDS, Running, Scene};

const JOBS: usize = 100;
const SHARE_CONSUMER: &str = "kafka-console-share-consumer --topic t --group q";

/// Returns lines of three bytes each.
fn format_jobs(jobs: std::ops::Range<usize>) -> String {
    jobs.map(|job| format!("{job:02}\n")).collect()
}

fn scene_with_jobs(share_settings: &str) -> Scene {
    let scene = Scene::new(1);
    run(scene.command("kafka-console-producer --topic t"), format_jobs(0..JOBS).as_bytes())
        .success();
    let settings = format!("share.auto.offset.reset=earliest,{share_settings}");
    run(scene.command(&format!("kafka-configs --alter --group q --add-config {settings}")), b"")
        .success();
    scene
}

fn await_all_jobs_in_pipe(consumer: &Running) {
    let pipe = consumer.0.stdout.as_ref().unwrap();
    wait_until("all jobs", || ioctl_fionread(pipe).unwrap() == 3 * JOBS as u64);
}

/// Takes exactly these jobs from the pipe, as a shell's `read` does.
#[track_caller]
fn take_jobs(consumer: &mut Running, jobs: std::ops::Range<usize>) {
    let mut taken = vec![0; 3 * jobs.len()];
    consumer.0.stdout.as_mut().unwrap().read_exact(&mut taken).unwrap();
    assert_eq!(String::from_utf8(taken).unwrap(), format_jobs(jobs));
}

#[test]
fn next_run_gets_the_lines_that_a_reader_has_left_in_its_pipe() {
    let scene = scene_with_jobs("");
    let command = |line: &str| {
        if !line.contains("ZK") {
            return scene.command(line);
        }
        let mut command = Command::new(binary("kafka-tools"));
        command.args(line.replace("ZK", &scene.zookeeper.connect_string()).split_whitespace());
        command
    };

    for (line, first_option) in [
        ("kafka-console-consumer --topic t --group g", "--from-beginning"),
        ("kafka-console-consumer --topic t --group h", "--from-beginning --max-messages 100"),
        ("kafka-console-consumer --topic t --group z --zookeeper ZK", "--from-beginning"),
        (SHARE_CONSUMER, ""),
    ] {
        let mut first = command(&format!("{line} {first_option}"));
        let mut first =
            Running(first.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
        await_all_jobs_in_pipe(&first);
        take_jobs(&mut first, 0..3);
        drop(first.0.stdout.take());
        assert_eq!(first.wait_for_status(), Some(0), "{line}");

        let second = run(command(&format!("{line} --max-messages {}", JOBS - 3)), b"");
        assert_eq!(second.success(), format_jobs(3..JOBS), "{line}");
    }
}

#[test]
fn commits_follow_the_reader_and_a_rebalance_repeats_no_line() {
    let scene = scene_with_jobs("");
    let line = format!("{CONSUMER} --group g --consumer-property auto.commit.interval.ms=50");
    let mut consumer = scene.spawn(&line, Stdio::piped());
    await_all_jobs_in_pipe(&consumer);
    take_jobs(&mut consumer, 0..10);
    wait_until("the commit", || scene.committed("g") == 10);

    // The new member reads another topic, so the first one keeps its partition.
    let _other = scene.spawn("kafka-console-consumer --topic u --group g", Stdio::null());
    wait_until("the rebalance", || scene.shares("g") == [1, 1]);
    assert_eq!(scene.committed("g"), 10);

    run(scene.command("kafka-console-producer --topic t"), b"last\n").success();
    take_jobs(&mut consumer, 10..JOBS);
    assert_eq!(consumer.lines().next().unwrap().unwrap(), "last");
}

/// Both consumers begin at the end of the log. One of them never commits.
#[test]
fn consumer_that_has_left_for_a_slow_reader_skips_nothing() {
    let scene = Scene::new(1);
    let start = |group: &str, option: &str| {
        let line = format!(
            "kafka-console-consumer --topic t --group {group} --consumer-property max.poll.interval.ms=1000 \
             --consumer-property {option}"
        );
        let mut consumer = scene.spawn(&line, Stdio::piped());
        let pipe = consumer.0.stdout.take().unwrap();
        wait_until("the first record", || {
            run(scene.command("kafka-console-producer --topic t"), b"ready\n").success();
            ioctl_fionread(&pipe).unwrap() > 0
        });
        (consumer, pipe)
    };
    let consumers = [
        ("g", start("g", "auto.commit.interval.ms=600000")),
        ("h", start("h", "enable.auto.commit=false")),
    ];

    let lines: String = (0..RECORDS).map(|number| format!("{number:0100}\n")).collect();
    run(scene.command("kafka-console-producer --topic t"), lines.as_bytes()).success();
    for (group, _) in &consumers {
        wait_until("an empty group", || scene.shares(group).is_empty());
    }
    run(scene.command("kafka-console-producer --topic t"), b"last\n").success();

    for (group, (_consumer, pipe)) in consumers {
        let (sender, read) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let lines = BufReader::new(pipe).lines().map(Result::unwrap);
            let lines = lines.filter(|line| line != "ready").take_while(|line| line != "last");
            sender.send(lines.map(|line| line + "\n").collect::<String>())
        });
        wait_until(group, || read.try_recv().is_ok_and(|text| text == lines));
    }
}

#[test]
fn lines_in_the_pipe_of_a_share_consumer_keep_their_locks() {
    let scene = scene_with_jobs("share.record.lock.duration.ms=8000");
    let mut consumer =
        scene.spawn(&format!("{SHARE_CONSUMER} --max-messages {JOBS}"), Stdio::piped());
    await_all_jobs_in_pipe(&consumer);
    take_jobs(&mut consumer, 0..3);

    let_time_pass(Duration::from_secs(9));
    take_jobs(&mut consumer, 3..JOBS);
    assert_eq!(consumer.wait_for_status(), Some(0));
    let table = scene.ask("kafka-share-groups --describe --group q");
    assert!(table.split_whitespace().rev().take(2).eq(["0", "100"]), "{table}");
}

#[test]
fn records_of_a_second_leader_keep_their_locks_behind_a_slow_reader() {
    let scene = scene_with_jobs("share.record.lock.duration.ms=8000");
    let lines = ["group.share.min.record.lock.duration.ms=1000"];
    let connect = scene.zookeeper.connect_string();
    let _second = BrokerConfig::new(&scene.dir.path().join("second"), 1, &connect, &lines).start();
    let create = "kafka-topics --create --topic u --replica-assignment 0,1";
    wait_until("the topic", || run(scene.command(create), b"").status.success());
    let keyed: String = format_jobs(0..JOBS).lines().map(|job| format!("{job}\t{job}\n")).collect();
    let producer = "kafka-console-producer --topic u --property parse.key=true";
    run(scene.command(producer), keyed.as_bytes()).success();

    let line = format!("kafka-console-share-consumer --topic u --group q --max-messages {JOBS}");
    let mut consumer = scene.spawn(&line, Stdio::piped());
    let pipe = consumer.0.stdout.take().unwrap();
    wait_until("the first jobs", || ioctl_fionread(&pipe).unwrap() > 0);
    let_time_pass(Duration::from_secs(9));

    let read = std::io::read_to_string(pipe).unwrap();
    let mut jobs = Vec::from_iter(read.split_inclusive('\n'));
    jobs.sort_unstable();
    assert_eq!((jobs.concat(), consumer.wait_for_status()), (format_jobs(0..JOBS), Some(0)));
    let table = scene.ask("kafka-share-groups --describe --group q");
    let mut rows = table.lines().filter(|row| row.starts_with("q "));
    assert!(rows.all(|row| row.trim_end().ends_with(" 0")), "{table}");
}

#[test]
fn record_that_cannot_be_printed_is_not_committed() {
    let scene = scene_with_jobs("");
    let deserializer = "org.apache.kafka.common.serialization.LongDeserializer";
    let line = format!("{CONSUMER} --group g --value-deserializer {deserializer}");
    assert_eq!(run(scene.command(&line), b"").status.code(), Some(1));
    assert_eq!(scene.committed("g"), 0);
}

#[test]
fn producer_delivers_its_whole_lines_after_a_signal() {
    let scene = Scene::new(1);
    let mut command = scene.command("kafka-console-producer --topic t");
    let mut producer =
        Running(command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
    let mut input = producer.0.stdin.take().unwrap();
    input.write_all(b"first\n").unwrap();
    wait_until("the first line", || scene.ends() == [1]);

    scene.broker.signal(Signal::SIGSTOP);
    input.write_all((format_jobs(0..JOBS) + "torn").as_bytes()).unwrap();
    producer.terminate();
    let mut errors = BufReader::new(producer.0.stderr.take().unwrap()).lines();
    assert!(errors.any(|line| line.unwrap().contains("Waiting for the brokers")));

    scene.broker.signal(Signal::SIGCONT);
    assert_eq!(producer.wait_for_status(), Some(143));
    assert!(errors.any(|line| line.unwrap().contains("in the middle of a line")));
    assert_eq!(scene.ends(), [1 + JOBS]);
}

#[test]
fn producer_without_a_broker_ends_soon_after_a_signal() {
    let port = Port::reserve();
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-console-producer", "--topic", "t", "--max-block-ms", "600000"]);
    command.args(["--bootstrap-server", &port.addr().to_string()]);
    let mut producer =
        Running(command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
    let mut input = producer.0.stdin.take().unwrap();
    input.write_all(b"lost\n").unwrap();
    wait_until("the line to be read", || ioctl_fionread(&input).unwrap() == 0);

    producer.terminate();
    let errors = std::io::read_to_string(producer.0.stderr.take().unwrap()).unwrap();
    assert!(errors.contains("No broker has confirmed the last lines"), "{errors}");
    assert_eq!(producer.wait_for_status(), Some(143));
}

#[test]
fn producer_refuses_a_line_above_the_default_size_of_a_request() {
    let scene = Scene::new(1);
    let alter = "kafka-configs --alter --topic t --add-config max.message.bytes=3000000";
    run(scene.command(alter), b"").success();

    let line = "x".repeat(2_000_000);
    let refused = run(scene.command("kafka-console-producer --topic t"), line.as_bytes());
    assert!(refused.stderr.contains("max.request.size is 1048576"), "{refused:?}");
    assert_eq!((refused.status.code(), scene.ends()), (Some(1), vec![0]));
}
