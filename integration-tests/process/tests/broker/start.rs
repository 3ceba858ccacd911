//! Requests to a starting broker, before it knows its cluster: nothing is refused or left out that
//! it could do a moment later. `kafka-server-start.sh -daemon` and `kafka-topics.sh --create` in
//! one line have to work.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::assert_matches;
use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka};
use harness::netns;
use harness::peers::broker_count;
use harness::proc::{Port, Process, binary, repo_root, run, skipped, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::{ErrorCode, Str};

/// A connection as soon as the port is open.
fn first(addr: SocketAddr) -> RawKafka {
    let mut open = None;
    wait_until("the port to open", || {
        open = RawKafka::connect(addr).ok();
        open.is_some()
    });
    open.unwrap()
}

fn topics(names: Option<&[&str]>) -> MetadataRequest {
    let topic = |name: &&str| MetadataRequestTopic {
        name: Some(Str::from(*name)),
        ..MetadataRequestTopic::default()
    };
    MetadataRequest {
        topics: names.map(|names| names.iter().map(topic).collect()),
        allow_auto_topic_creation: true,
        ..MetadataRequest::default()
    }
}

/// Every request of an admin or a client, as the very first that a new process gets.
fn ask(addr: SocketAddr, round: usize) {
    let name = format!("made-{round}");
    let mut clients: Vec<RawKafka> = (0..5).map(|_| first(addr)).collect();
    let create = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.as_str().into(),
            num_partitions: 1,
            replication_factor: 1,
            ..CreatableTopic::default()
        }],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    };
    let auto = format!("auto-{round}");
    clients[0].send(5, &create).unwrap();
    clients[1].send(9, &topics(Some(&[&auto]))).unwrap();
    clients[2].send(9, &topics(None)).unwrap();
    clients[3].send(0, &DescribeClusterRequest::default()).unwrap();
    let group = FindCoordinatorRequest { key: "group".into(), ..FindCoordinatorRequest::default() };
    clients[4].send(1, &group).unwrap();

    let made = clients[0].receive::<CreateTopicsRequest>(5).unwrap();
    let made: Vec<_> =
        made.topics.iter().map(|t| (t.error_code, t.error_message.as_deref())).collect();
    assert_eq!(made, [(ErrorCode::NONE, None)], "round {round}");
    let answer = clients[1].receive::<MetadataRequest>(9).unwrap();
    let code = answer.topics[0].error_code;
    assert_eq!(code, ErrorCode::LEADER_NOT_AVAILABLE, "round {round}");
    let answer = clients[2].receive::<MetadataRequest>(9).unwrap();
    assert_eq!((answer.brokers.len(), answer.controller_id), (1, 7));
    let listed: BTreeSet<_> =
        answer.topics.iter().map(|t| t.name.as_deref().unwrap_or_default()).collect();
    for earlier in 0..round {
        let name = format!("made-{earlier}");
        assert!(listed.contains(name.as_str()), "round {round}: {listed:?}");
    }
    let answer = clients[3].receive::<DescribeClusterRequest>(0).unwrap();
    assert_eq!((answer.brokers.len(), answer.controller_id), (1, 7));
    let answer = clients[4].receive::<FindCoordinatorRequest>(1).unwrap();
    assert_matches!(
        answer.error_code,
        ErrorCode::NONE | ErrorCode::COORDINATOR_NOT_AVAILABLE,
        "round {round}: {answer:?}"
    );
}

#[test]
fn the_first_requests_of_a_start_are_served() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(
        &dir.path().join("kafka"),
        7,
        &server.connect_string(),
        &["offsets.topic.num.partitions=1"],
    );
    for round in 0..12 {
        let mut process = broker.spawn();
        ask(broker.addr(), round);
        let log = process.log();
        assert!(!log.contains("cannot be created"), "{log}");
        // a restart after a kill finds its former session, one after a stop does not
        if round % 2 == 0 {
            process.kill();
        } else {
            process.stop();
        }
    }
}

/// Our tools, started together with the broker.
#[test]
fn tools_may_be_started_with_the_broker() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 7, &zookeeper, &[]);
    let bootstrap = broker.bootstrap();
    for (flag, to) in [("--bootstrap-server", &bootstrap), ("--zookeeper", &zookeeper)] {
        let mut process = broker.spawn();
        let mut command = Command::new(binary("kafka-tools"));
        command.args(["kafka-topics", flag, to, "--create", "--topic", &flag[2..]]);
        command.args(["--partitions", "1", "--replication-factor", "1"]);
        let output = harness::proc::run(command, b"").success();
        assert!(output.contains("Created topic"), "{flag}: {output}");
        process.stop();
    }
}

/// A session that a former run has left is no second reason to wait, and stays to be closed by the
/// start that finds ZooKeeper.
#[test]
fn a_start_without_zookeeper_waits_once() {
    const WAIT: Duration = Duration::from_secs(5);
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(&dir.path().join("zk"));
    let server = config.start_ours();
    let wait = format!("zookeeper.connection.timeout.ms={}", WAIT.as_millis());
    let lines = [wait.as_str(), "zookeeper.session.timeout.ms=60000"];
    let folder = dir.path().join("kafka");
    // the chroot is one more thing to connect for
    let connect = format!("{}/root", server.connect_string());
    let broker = BrokerConfig::new(&folder, 7, &connect, &lines);
    broker.start().kill();
    drop(server);

    let begun = Instant::now();
    let mut command = Command::new(binary("broker"));
    command.arg(folder.join("server.properties"));
    command.env_remove("LOG_DIR");
    let done = harness::proc::run(command, b"");
    let took = begun.elapsed();
    assert_eq!(done.status.code(), Some(1), "{}", done.stdout);
    let sentence = "no ZooKeeper server answers at zookeeper.connect=";
    assert!(done.stdout.contains(sentence), "{}", done.stdout);
    assert!(took >= WAIT, "{took:?}");
    // Each wait of more than two seconds logs this line.
    assert!(done.stdout.matches("answers yet").count() <= 1, "{}", done.stdout);

    let _server = config.start_ours();
    let process = broker.start();
    let log = process.log();
    assert!(log.contains("of this broker's former run"), "{log}");
}

#[test]
fn start_closes_the_session_of_a_run_that_was_killed_while_it_registered() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 7, &server.connect_string(), &[]);

    // A new broker writes its id as the last step of its registration. A pipe without a reader holds it there.
    std::fs::create_dir_all(broker.log_dir()).unwrap();
    let pipe = broker.log_dir().join("meta.properties.tmp");
    let mut mkfifo = Command::new("mkfifo");
    mkfifo.arg(&pipe);
    run(mkfifo, b"").success();

    let mut process = broker.spawn();
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    wait_until("the registration", || client.synced("/brokers/ids/7").unwrap().is_some());
    process.kill();
    std::fs::remove_file(pipe).unwrap();

    let log = broker.start().log();
    assert!(log.contains("Closing session") && !log.contains("is taken"), "{log}");
}

/// `kafka-server-stop.sh; kafka-server-start.sh`: the first does not wait for the end.
#[test]
fn a_start_right_after_a_stop_waits_for_the_run_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let folder = dir.path().join("kafka");
    let broker = BrokerConfig::new(&folder, 7, &server.connect_string(), &[]);
    let mut first = broker.start();
    let mut second = broker.spawn();
    wait_until("the second run to wait", || {
        second.assert_running();
        second.log().contains("for it to end")
    });
    assert!(first.stop().success());
    wait_until("the second run to serve", || {
        second.assert_running();
        broker_count(broker.addr()).is_some_and(|n| n > 0)
    });
}

/// A start that fails prints the reason even where the console is turned off.
#[test]
fn a_start_that_fails_prints_why_where_the_console_is_off() {
    let dir = tempfile::tempdir().unwrap();
    let _port = BrokerConfig::new(dir.path(), 7, "127.0.0.1:1", &["num.io.threads=none"]);
    std::fs::write(dir.path().join("logging.yaml"), "console: off\n").unwrap();
    let file = dir.path().join("server.properties");
    for log_dir in [None, Some(dir.path().join("logs"))] {
        let mut command = Command::new(binary("broker"));
        command.arg(&file).env_remove("LOG_DIR");
        if let Some(log_dir) = &log_dir {
            command.env("LOG_DIR", log_dir);
        }
        let done = harness::proc::run(command, b"");
        assert_eq!((done.status.code(), done.stdout.as_str()), (Some(1), ""));
        let error = done.stderr.trim_end();
        let wanted = "server.properties, line 8: num.io.threads=none: Not a number of type INT";
        assert!(error.ends_with(wanted) && error.lines().count() == 1, "{error}");
        if let Some(log_dir) = log_dir {
            let log = std::fs::read_to_string(log_dir.join("server.log")).unwrap();
            assert!(log.contains(wanted), "{log}");
        }
    }
}

/// kafka-server-start.sh with the broker where it looks first.
fn start_script(dir: &Path) -> PathBuf {
    let (bin, libs) = (dir.join("bin"), dir.join("libs"));
    for folder in [&bin, &libs] {
        std::fs::create_dir(folder).unwrap();
    }
    for script in ["kafka-server-start.sh", "kafka-env.sh"] {
        let source = repo_root().join("scripts").join(script);
        std::fs::copy(source, bin.join(script)).unwrap();
    }
    std::os::unix::fs::symlink(binary("broker"), libs.join("broker")).unwrap();
    bin.join("kafka-server-start.sh")
}

/// Returns the command for a detached start, whose script watches the broker until it ends or waits for another one.
///
/// By itself the script watches for half a second, in which a busy machine may not get that far.
fn watched_start(script: &Path, file: &Path) -> Command {
    const LONG_SLEEP: &str = r#"sleep() {
  while kill -0 $! 2> /dev/null && ! grep -qF 'for it to end' "$LOG_DIR/kafkaServer.out"; do command sleep "$1"; done
}"#;
    let functions = script.with_file_name("long-sleep");
    std::fs::write(&functions, LONG_SLEEP).unwrap();

    let mut start = Command::new(script);
    start.arg("-daemon").arg(file).env("BASH_ENV", functions).env_remove("LOG_DIR");
    start
}

/// A user who detaches the broker sees only the script's output.
#[test]
fn a_detached_start_that_fails_prints_why() {
    let dir = tempfile::tempdir().unwrap();
    let script = start_script(dir.path());
    let file = dir.path().join("server.properties");
    std::fs::write(&file, "broker.id=none\n").unwrap();

    let finished = run(watched_start(&script, &file), b"");
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let why = "server.properties, line 1: broker.id=none: ";
    assert!(finished.stderr.contains(why), "{finished:?}");
}

/// The start may be part of a restart, so the second broker waits for the first to end.
#[test]
fn detached_start_reports_a_running_broker() {
    let (dir, installed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let folder = dir.path().join("b");
    let config = BrokerConfig::new(&folder, 0, &zookeeper.connect_string(), &[]);
    let broker = config.start();
    let script = start_script(installed.path());
    // A program of its own: the second one is stopped with all of this installation.
    let program = installed.path().join("libs/broker");
    std::fs::remove_file(&program).unwrap();
    std::fs::copy(binary("broker"), program).unwrap();
    let stop = installed.path().join("bin/kafka-server-stop.sh");
    std::fs::copy(repo_root().join("scripts/kafka-server-stop.sh"), &stop).unwrap();

    let mut start = watched_start(&script, &folder.join("server.properties"));
    start.env("LOG_DIR", dir.path().join("logs"));
    let told = run(start, b"");
    let mut stop = Command::new(stop);
    stop.env("SIGNAL", "KILL");
    run(stop, b"");

    let first = format!("(process {}) is using this directory: stop it", broker.pid());
    assert!(told.stderr.contains(&first), "{told:?}");
    assert_eq!((told.status.code(), told.stdout.as_str()), (Some(0), ""));
    assert_eq!(told.stderr.lines().count(), 1, "{}", told.stderr);
}

#[test]
fn a_check_prints_what_counts_and_starts_nothing() {
    let (installed, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let script = start_script(installed.path());
    let file = dir.path().join("server.properties");
    let check = |text: &str| {
        std::fs::write(&file, text.replace('@', &dir.path().display().to_string())).unwrap();
        let mut command = Command::new(&script);
        command.arg("--check").arg(&file);
        command.env("LOG_DIR", dir.path().join("logs"));
        let done = run(command, b"");
        let left = std::fs::read_dir(dir.path()).unwrap().count();
        assert_eq!(left, 1, "nothing is written");
        (done.status.code(), done.stdout, done.stderr)
    };
    let good = "zookeeper.connect=127.0.0.1:1\nlog.dirs=\"@/data\"\nbroker.id=3\n";
    let (code, out, err) = check(good);
    assert_eq!((code, err.as_str()), (Some(0), ""));
    for part in [
        "warning: ",
        "line 2: as in Java, the quotes are part of log.dirs",
        "\nbroker.id=3 (",
        "line 3)\n",
        "\nnum.partitions=1 (default)\n",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
    let (code, out, err) = check("zookeeper.connect=127.0.0.1:1\nbroker.id=none\n");
    assert_eq!((code, out.as_str()), (Some(1), ""));
    assert!(err.contains("line 2: broker.id=none: "), "{err}");
}

/// Mistakes end it as they end Java's, with code 1.
#[test]
fn the_command_line_is_that_of_kafka() {
    let printed = |args: &[&str]| {
        let mut command = Command::new(binary("broker"));
        command.args(args);
        let finished = run(command, b"");
        (finished.status.code(), finished.stdout + &finished.stderr)
    };
    let (code, version) = printed(&["--version"]);
    assert_eq!((code, version.lines().next()), (Some(0), Some("3.9.2")));
    let own =
        |line: &str| line.starts_with("broker ") && line.ends_with(" in the place of Kafka 3.9.2");
    assert!(version.lines().nth(1).is_some_and(own), "{version}");
    let usage =
        "kafka-server-start.sh [-daemon | --check] server.properties [--override property=value]*";
    let (code, help) = printed(&["--help"]);
    assert!(code == Some(1) && help.contains(usage), "{help}");
    assert_eq!(printed(&[]), (Some(1), format!("USAGE: {usage}\n")));
    let missing = "Option override requires an argument\n".to_owned();
    assert_eq!(printed(&["x.properties", "--override"]), (Some(1), missing));
    let unknown = "bogus is not a recognized option\n".to_owned();
    assert_eq!(printed(&["x.properties", "--bogus"]), (Some(1), unknown));
}

/// Debian's installer gives localhost two addresses, and the resolver names IPv6's first. Java takes the other one.
#[test]
fn localhost_listens_at_127_0_0_1() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let hosts = dir.path().join("hosts");
    let debian = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";
    std::fs::write(&hosts, debian).unwrap();
    let start = |program: &str, config: &str| {
        let file = dir.path().join(format!("{program}.properties"));
        std::fs::write(&file, config).unwrap();
        let mut command = Command::new("unshare");
        let script = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
        command.args(["--mount", "sh", "-c", script]);
        command.arg(&hosts).arg(binary(program)).arg(file);
        Process::spawn(program, command, &dir.path().join(format!("{program}.out")))
    };
    let (zookeeper, kafka) = (Port::reserve(), Port::reserve());
    let (zookeeper, kafka) = (zookeeper.number(), kafka.number());
    let data = dir.path().display();
    let _zookeeper = start(
        "zk-server",
        &format!(
            "dataDir={data}/zk\nclientPort={zookeeper}\nclientPortAddress=localhost\nadmin.enableServer=false\n"
        ),
    );
    wait_until("ZooKeeper at 127.0.0.1", || TcpStream::connect(("127.0.0.1", zookeeper)).is_ok());
    let _broker = start(
        "broker",
        &format!(
            "log.dirs={data}/logs\nzookeeper.connect=localhost:{zookeeper}\nlisteners=PLAINTEXT://localhost:{kafka}\n"
        ),
    );
    wait_until("the broker at 127.0.0.1", || TcpStream::connect(("127.0.0.1", kafka)).is_ok());
}
