//! Kafka's command line tools and machines that vanish: the next server is tried, users read what is waited for, a consumer
//! continues, and Ctrl-C ends it in every state.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Command, Stdio};

use harness::broker::{BrokerConfig, Cluster};
use harness::netns::unavailable;
use harness::proc::{Dark, Finished, Process, binary, run, skipped, wait_until};
use harness::zk::{Kind, ZkConfig, ZkServer};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

fn tool(line: &str) -> Command {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split_whitespace());
    command
}

fn ran(line: &str, typed: &str) -> Finished {
    run(tool(line), typed.as_bytes())
}

fn one_broker(dir: &Path) -> (ZkServer, BrokerConfig, Process) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.join("b"), 0, &zookeeper.connect_string(), &[]);
    let process = config.start();
    (zookeeper, config, process)
}

#[test]
fn a_dark_server_does_not_hold_up_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, config, _broker) = one_broker(dir.path());
    let dark = Dark::new();
    // A connection to this one would not time out while the test waits.
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = dir.path().join("client.properties");
    std::fs::write(&settings, "request.timeout.ms=600000").unwrap();
    let servers = format!("{},{},{}", dark.addr(), hung.local_addr().unwrap(), config.bootstrap());
    let soon = |line: &str, typed: &str| {
        ran(&format!("{line} {} --bootstrap-server {servers}", settings.display()), typed).success()
    };
    soon("kafka-topics --create --topic t --command-config", "");
    soon("kafka-console-producer --topic t --producer.config", "a\n");
    let read =
        "kafka-console-consumer --topic t --from-beginning --max-messages 1 --consumer.config";
    assert_eq!(soon(read, ""), "a\n");
}

#[test]
fn lost_records_are_a_failure_of_the_producer() {
    let dark = Dark::new();
    let line = "kafka-console-producer --topic t --max-block-ms 2500 --bootstrap-server";
    let finished = ran(&format!("{line} {}", dark.addr()), "a\n");
    assert_eq!(finished.status.code(), Some(1));
    let waits = format!("cannot connect to {}: timed out", dark.addr());
    for part in ["Error when sending message to topic t", &waits] {
        assert!(finished.stderr.contains(part), "{}", finished.stderr);
    }
}

fn interrupt(pid: u32, wait: impl FnOnce() -> Option<i32>) {
    kill(Pid::from_raw(pid as i32), Signal::SIGINT).unwrap();
    assert_eq!(wait(), Some(130));
}

#[test]
fn ctrl_c_ends_a_consumer_in_every_state() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, config, broker) = one_broker(dir.path());
    let consumer = |name: &str, line: &str| {
        let line = format!("kafka-console-consumer --from-beginning --topic t {line}");
        Process::spawn(name, tool(&line), &dir.path().join(name))
    };
    let ended = |mut consumer: Process| {
        interrupt(consumer.pid(), || consumer.wait().code());
        consumer.log()
    };

    let dark = Dark::new();
    let waits = consumer("dark", &format!("--bootstrap-server {}", dark.addr()));
    let line = format!("cannot connect to {}: timed out", dark.addr());
    wait_until("a line that says so", || waits.log().contains(&line));
    ended(waits);

    let lines = "x".repeat(1000) + "\n";
    let server = config.bootstrap();
    let producer = format!("kafka-console-producer --topic t --bootstrap-server {server}");
    ran(&producer, &lines.repeat(1000)).success();
    // a pager takes a page
    let mut paged = tool(&format!(
        "kafka-console-consumer --from-beginning --topic t --bootstrap-server {server}"
    ));
    let (_reader, writer) = nix::unistd::pipe2(nix::fcntl::OFlag::O_CLOEXEC).unwrap();
    paged.stdout(writer.try_clone().unwrap()).stderr(Stdio::null());
    let mut paged = paged.spawn().unwrap();
    let mut room = [PollFd::new(writer.as_fd(), PollFlags::POLLOUT)];
    wait_until("the pipe to be full", || poll(&mut room, 0_u8) == Ok(0));
    interrupt(paged.id(), || paged.wait().unwrap().code());

    let through_zookeeper = format!("--zookeeper {}", zookeeper.connect_string());
    let reading = [
        consumer(
            "reading",
            &format!(
                "--group g --bootstrap-server {server} --consumer-property auto.commit.interval.ms=600000"
            ),
        ),
        consumer("old", &through_zookeeper),
    ];
    for consumer in &reading {
        wait_until("all records", || {
            let log = consumer.log();
            log.lines().filter(|line| line.contains("xxx")).count() >= 1000
        });
    }
    // Neither hears of their end.
    broker.signal(Signal::SIGSTOP);
    zookeeper.process.signal(Signal::SIGSTOP);
    reading.iter().for_each(|consumer| consumer.signal(Signal::SIGINT));
    let [new, old] = reading.map(|mut consumer| {
        assert_eq!(consumer.wait().code(), Some(130));
        consumer.log()
    });
    assert!(new.contains("Processed a total of 1000 messages"), "{}", &new[new.len() - 300..]);
    assert!(old.contains("Consumed 1000 messages"), "{}", &old[old.len() - 300..]);
    for part in ["Waiting for the group's coordinator", "The last offsets are not committed"] {
        assert!(new.contains(part), "{}", &new[new.len() - 900..]);
    }
    broker.signal(Signal::SIGCONT);
    zookeeper.process.signal(Signal::SIGCONT);
}

/// A position counts where nothing was read from it, too.
#[test]
fn group_gets_records_that_arrived_while_it_had_no_member() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, config, _broker) = one_broker(dir.path());
    let server = config.bootstrap();
    let producer = format!("kafka-console-producer --topic t --bootstrap-server {server}");
    ran(&producer, "before\n").success();
    let line = format!("kafka-console-consumer --topic t --group g --bootstrap-server {server}");
    let mut consumer = Process::spawn("consumer", tool(&line), &dir.path().join("consumer"));
    let describe =
        format!("kafka-consumer-groups --describe --group g --bootstrap-server {server}");
    wait_until("its position to be committed", || {
        let shown = ran(&describe, "").stdout;
        let words: Vec<&str> = shown.split_whitespace().collect();
        words.windows(5).any(|w| w == ["g", "t", "0", "1", "1"])
    });
    interrupt(consumer.pid(), || consumer.wait().code());
    ran(&producer, "meanwhile\n").success();
    let read = ran(&format!("{line} --max-messages 1"), "").success();
    assert_eq!(read, "meanwhile\n");
}

/// Each of three machines vanishes once. Among them are the leader, the group's coordinator, the controller and the
/// consumer's only bootstrap server.
#[test]
fn consumer_continues_when_a_machine_vanishes_and_returns() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::on_hosts(dir.path(), &[]).unwrap();
    cluster.start_all([Kind::Ours; 3]);
    cluster.create("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    let addrs = cluster.addrs();
    let line = format!(
        "kafka-console-consumer --topic t --group g --from-beginning --bootstrap-server {}",
        addrs[&1]
    );
    let mut consumer = Process::spawn("consumer", tool(&line), &dir.path().join("consumer"));
    let servers: Vec<String> = addrs.values().map(ToString::to_string).collect();
    let producer = format!(
        "kafka-console-producer --topic t --message-send-max-retries 1000 --property parse.key=true \
         --property key.separator=: --bootstrap-server {}",
        servers.join(",")
    );
    // to every partition
    let mut arrives = |text: &str| {
        let lines: Vec<String> = (0..20).map(|key| format!("{key}:{text}-{key}\n")).collect();
        ran(&producer, &lines.concat()).success();
        wait_until(&format!("{text} to be read"), || {
            consumer.assert_running();
            let log = consumer.log();
            (0..20).all(|key| log.lines().any(|line| line == format!("{text}-{key}")))
        });
    };
    arrives("first");
    for id in cluster.ids() {
        cluster.cut(id, true);
        arrives(&format!("without-{id}"));
        cluster.cut(id, false);
        cluster.wait_in_sync();
        arrives(&format!("with-{id}"));
    }
    cluster.cut(2, true);
    interrupt(consumer.pid(), || consumer.wait().code());
    cluster.cut(2, false);
}

#[test]
fn consumers_that_append_to_one_file_tear_no_record() {
    let dir = tempfile::tempdir().unwrap();
    let (_zookeeper, config, _broker) = one_broker(dir.path());
    let topic = format!("--topic t --bootstrap-server {}", config.bootstrap());
    let line = "x".repeat(100_000);
    ran(&format!("kafka-console-producer {topic}"), &format!("{line}\n").repeat(100)).success();

    let path = dir.path().join("export");
    let read =
        format!("kafka-console-consumer {topic} --partition 0 --offset 0 --max-messages 100");
    let consumers = [(); 4].map(|()| {
        let file = std::fs::File::options().append(true).create(true).open(&path).unwrap();
        tool(&read).stdout(file).spawn().unwrap()
    });
    for mut consumer in consumers {
        assert!(consumer.wait().unwrap().success());
    }

    let text = std::fs::read_to_string(path).unwrap();
    assert_eq!(text.lines().filter(|found| *found == line).count(), 400);
}
