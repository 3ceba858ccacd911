//! Common mistakes of operators and users get a sentence that names the cause and the change to make: real
//! processes, and what they print.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::{Finished, Port, Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::records::{BatchBuilder, BatchOptions};

/// Waits for a line with all of these in the log of a process, and gives it.
#[track_caller]
fn wait_line(process: &Process, parts: &[&str]) -> String {
    let mut found = None;
    wait_until(&format!("a line with {parts:?}"), || {
        let log = process.log();
        let all = |line: &&str| parts.iter().all(|part| line.contains(part));
        found = log.lines().find(all).map(str::to_owned);
        found.is_some()
    });
    found.unwrap()
}

fn tool(line: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split(' '));
    run(command, b"a line\n")
}

/// The one error line of a start that fails.
#[track_caller]
fn refusal(dir: &Path) -> String {
    let mut command = Command::new(binary("broker"));
    command.arg(dir.join("server.properties"));
    command.env_remove("LOG_DIR");
    let done = run(command, b"");
    assert_eq!(done.status.code(), Some(1), "{}", done.stdout);
    let errors: Vec<&str> = done.stdout.lines().filter(|l| l.contains("] ERROR ")).collect();
    assert_eq!(errors.len(), 1, "{}", done.stdout);
    errors[0].to_owned()
}

/// The folder was emptied, so the only broker starts as Java's does.
#[test]
fn partitions_that_start_empty_are_logged_once() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["num.partitions=7"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let warning = "partitions that ZooKeeper knows on this broker are not there";
    let mut broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders("t");
    broker.stop();
    let mut broker = config.start();
    assert!(!broker.log().contains(warning), "{}", broker.log());
    broker.stop();

    std::fs::remove_dir_all(config.log_dir()).unwrap();
    let mut broker = config.start();
    let logs = format!("log.dirs={}: 7 ", config.log_dir().display());
    let line = wait_line(&broker, &["WARN", "server.properties, line 3: ", &logs, warning]);
    assert!(line.contains("(t-0, t-1, t-2, t-3, t-4, ...)"), "{line}");
    broker.stop();
    let mut broker = config.start();
    broker.stop();
    assert_eq!(broker.log().matches(warning).count(), 1, "{}", broker.log());
}

#[test]
fn ports_that_are_taken_for_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &[]);
    let _broker = config.start();
    let kafka = config.bootstrap();

    let why = format!("{zookeeper} is a ZooKeeper server, not a Kafka broker");
    for line in [
        "kafka-topics --list --bootstrap-server",
        "kafka-consumer-groups --list --bootstrap-server",
        "kafka-console-consumer --topic t --bootstrap-server",
        "kafka-console-producer --topic t --bootstrap-server",
    ] {
        let finished = tool(&format!("{line} {zookeeper}"));
        let text = finished.stdout + &finished.stderr;
        assert!(text.matches(&why).count() == 1, "{line}: {text}");
        assert_eq!(finished.status.code(), Some(1), "{line}: {text}");
    }
    let why = format!("a Kafka broker answers at {kafka}, not ZooKeeper: name ZooKeeper's servers");
    for line in [
        "kafka-topics --list --zookeeper",
        "kafka-consumer-groups --list --zookeeper",
        "kafka-console-consumer --topic t --zookeeper",
    ] {
        let finished = tool(&format!("{line} {kafka}"));
        let text = finished.stdout + &finished.stderr;
        assert!(text.matches(&why).count() == 1, "{line}: {text}");
        assert_eq!(finished.status.code(), Some(1), "{line}: {text}");
    }

    let home = dir.path().join("other");
    let _other = BrokerConfig::new(&home, 1, &kafka, &[]);
    let error = refusal(&home);
    assert!(error.contains("line 4: ") && error.contains(&why), "{error}");
    let home = dir.path().join("own");
    let own = BrokerConfig::new(&home, 1, "localhost:OWN", &[]);
    let file = home.join("server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    let port = own.addr().port().to_string();
    std::fs::write(&file, text.replace("OWN", &port)).unwrap();
    let why = format!("localhost:{port} is this broker itself: name ZooKeeper's servers");
    let error = refusal(&home);
    assert!(error.contains("line 4: ") && error.contains(&why), "{error}");
}

/// advertised.listeners name an address that clients cannot reach: what is typed answers, and the rest fails. The
/// broker starts, for clients elsewhere may have a way to it; brokers have an address of their own.
#[test]
fn an_advertised_address_that_cannot_be_reached_is_named_once() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let nobody = Port::reserve();
    let advertised =
        format!("advertised.listeners=PLAINTEXT://{},BROKERS://127.0.0.1:0", nobody.addr());
    let lines = [
        "listeners=PLAINTEXT://127.0.0.1:OWN,BROKERS://127.0.0.1:0",
        &advertised,
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT",
        "inter.broker.listener.name=BROKERS",
    ];
    let zookeeper = server.connect_string();
    let home = dir.path().join("b");
    let config = BrokerConfig::new(&home, 0, &zookeeper, &lines);
    let own = config.addr().port().to_string();
    let file = home.join("server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("OWN", &own)).unwrap();
    let broker = config.start();
    let tried = format!(
        "line 9: advertised.listeners=PLAINTEXT://{0}: clients get this address, and when this broker tried to connect: cannot connect to {0}: Connection refused",
        nobody.addr()
    );
    wait_line(&broker, &["] WARN ", &tried]);
    let typed = config.bootstrap();
    let why = format!(
        "broker 0 tells its clients to connect to {} (advertised.listeners), but that fails: Connection refused",
        nobody.addr()
    );
    let create = format!("kafka-topics --bootstrap-server {typed} --create --topic t");
    let finished = tool(&create);
    assert!(finished.stdout.contains(&why), "{}{}", finished.stdout, finished.stderr);
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders("t");
    // many tries each
    for reads in ["", " --partition 0", " --partition 0 --offset 0"] {
        let read = format!("kafka-console-consumer --topic t --timeout-ms 3000{reads}");
        let finished = tool(&format!("{read} --bootstrap-server {typed}"));
        assert_eq!(finished.stderr.matches(&why).count(), 1, "{reads}: {}", finished.stderr);
        let warnings = finished.stderr.matches("] WARN ").count();
        assert_eq!(warnings, 1, "{reads}: {}", finished.stderr);
    }
}

/// The partition of the offsets topic is on a broker that has gone, or has another number now.
#[test]
fn a_coordinator_that_is_not_alive_is_named_once() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let lines = ["offsets.topic.num.partitions=1"];
    let gone = BrokerConfig::new(&dir.path().join("1"), 1, &zookeeper, &lines);
    let mut process = gone.start();
    let group =
        FindCoordinatorRequest { key: "readers".into(), ..FindCoordinatorRequest::default() };
    let mut client = RawKafka::connect(gone.addr()).unwrap();
    let ask = |client: &mut RawKafka| client.call(3, &group).unwrap();
    wait_until("a coordinator", || ask(&mut client).error_code.is_none());
    process.stop();

    let config = BrokerConfig::new(&dir.path().join("2"), 2, &zookeeper, &lines);
    let broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    let why = "__consumer_offsets-0 has the offsets of group readers, is on broker 1, and that broker is not alive";
    for _ in 0..3 {
        let answer = ask(&mut client);
        assert_eq!(answer.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        let text = format!("The coordinator is not available. {why}");
        assert_eq!(answer.error_message.as_deref(), Some(&*text));
    }
    wait_line(&broker, &["] WARN ", why, "until broker 1 is started"]);
    assert_eq!(broker.log().matches(why).count(), 1, "{}", broker.log());
    let _back = gone.start();
    wait_until("the coordinator to be back", || ask(&mut client).error_code.is_none());
}

#[test]
fn tools_wait_for_the_successor_of_a_killed_broker() {
    ask_tools_after(Signal::SIGKILL);
}

#[test]
fn tools_wait_for_the_successor_of_a_hung_broker() {
    ask_tools_after(Signal::SIGSTOP);
}

fn ask_tools_after(signal: Signal) {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let lines = ["zookeeper.session.timeout.ms=6000"];
    let mut controller = BrokerConfig::new(&dir.path().join("1"), 1, &zookeeper, &lines).start();
    let config = BrokerConfig::new(&dir.path().join("2"), 2, &zookeeper, &lines);
    let _successor = config.start();

    let settings = dir.path().join("client.properties");
    std::fs::write(&settings, "request.timeout.ms=10000").unwrap();
    let flags =
        format!("--bootstrap-server {} --command-config {}", config.addr(), settings.display());
    let ask = |line: &str| tool(&format!("{line} {flags}")).success();
    ask("kafka-topics --create --topic __consumer_offsets --replica-assignment 1:2");
    ask("kafka-topics --create --topic t --replica-assignment 1:2");
    let reset = "kafka-consumer-groups --group g --topic t --reset-offsets --to-offset 0 --execute";
    ask(reset);

    controller.signal(signal);
    std::thread::scope(|scope| {
        for (line, expected) in [
            ("kafka-topics --create --topic later --replica-assignment 2", "Created topic later."),
            ("kafka-get-offsets --topic t", "t:0:0"),
            (reset, "NEW-OFFSET"),
        ] {
            scope.spawn(move || assert!(ask(line).contains(expected), "{line}"));
        }
    });
    controller.kill();
}

#[test]
fn consumer_commits_while_its_bootstrap_broker_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let configs = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &[])
    });
    let [_coordinator, mut bootstrap] = configs.each_ref().map(BrokerConfig::start);
    let ask =
        |line: &str| tool(&format!("{line} --bootstrap-server {}", configs[0].addr())).success();
    ask("kafka-topics --create --topic __consumer_offsets --replica-assignment 1");
    ask("kafka-topics --create --topic t --replica-assignment 1");

    let mut command = Command::new(binary("kafka-tools"));
    command.args("kafka-verifiable-consumer --topic t --group-id g --bootstrap-server".split(' '));
    command.arg(configs[1].bootstrap());
    let consumer = Process::spawn("consumer", command, &dir.path().join("out"));
    ask("kafka-console-producer --topic t --request-timeout-ms 30000");
    wait_line(&consumer, &["offsets_committed", "\"offset\":1"]);

    bootstrap.signal(Signal::SIGSTOP);
    ask("kafka-console-producer --topic t --request-timeout-ms 30000");
    let commit = wait_line(&consumer, &["offsets_committed", "\"offset\":2"]);
    assert!(commit.contains("\"success\":true"), "{commit}");
    bootstrap.kill();
}

#[test]
fn producer_asks_a_hung_leader_for_no_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = ["zookeeper.session.timeout.ms=6000"];
    let configs = [1, 2].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &lines)
    });
    let [mut leader, _successor] = configs.each_ref().map(BrokerConfig::start);
    let place = format!("--topic t --bootstrap-server {}", configs[0].addr());
    tool(&format!("kafka-topics --create --replica-assignment 1:2 {place}")).success();

    let settings = dir.path().join("producer.properties");
    std::fs::write(&settings, "request.timeout.ms=5000").unwrap();
    let mut command = Command::new(binary("kafka-tools"));
    command
        .args(
            format!("kafka-verifiable-producer --throughput 10 {place} --producer.config")
                .split(' '),
        )
        .arg(settings);
    let producer = Process::spawn("producer", command, &dir.path().join("out"));
    wait_line(&producer, &["producer_send_success"]);

    leader.signal(Signal::SIGSTOP);
    wait_until("a record at the successor", || {
        let log = producer.log();
        log.split_once("did not answer").is_some_and(|(_, later)| later.contains("send_success"))
    });
    assert!(!producer.log().contains("did not answer Metadata"), "{}", producer.log());
    leader.kill();
}

/// Java's broker continues without a warning.
#[test]
fn records_that_went_while_the_broker_was_stopped_are_logged() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &[]);
    let mut broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders("t");
    for _ in 0..3 {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1_700_000_000_000, None, Some(b"v"), std::iter::empty());
        let appended = client.append("t", batch.build().unwrap());
        assert_eq!(appended.error_code, ErrorCode::NONE);
    }
    broker.stop();
    let warning = "but ended at 3 when the broker was stopped";
    let mut broker = config.start();
    assert!(!broker.log().contains(warning), "{}", broker.log());
    broker.stop();

    let folder = config.log_dir().join("t-0");
    std::fs::write(folder.join("00000000000000000000.log"), "").unwrap();
    let broker = config.start();
    let ends = "[t-0] The log ends at offset 0, ";
    wait_line(&broker, &["WARN", ends, warning, &folder.to_string_lossy()]);
}

/// rm -rf of a topic, or a program that empties /tmp: Java's broker ends too, at the next new segment.
#[test]
fn a_partition_whose_folder_was_removed_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let lines = ["log.flush.offset.checkpoint.interval.ms=200", "log.initial.task.delay.ms=200"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &lines);
    let mut broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    // deletion is no removal
    for topic in ["t", "deleted"] {
        client.await_leaders(topic);
    }
    let delete = format!("kafka-topics --bootstrap-server {} --delete", config.bootstrap());
    tool(&format!("{delete} --topic deleted")).success();
    wait_line(&broker, &["deletion of topic deleted successfully completed"]);
    let folder = config.log_dir().join("t-0");
    std::fs::remove_dir_all(&folder).unwrap();
    let gone = format!("{} was removed by hand", folder.display());
    wait_line(&broker, &["] ERROR ", &gone]);
    assert_eq!(broker.wait().code(), Some(1));
    assert_eq!(broker.log().matches("was removed by hand").count(), 1, "{}", broker.log());
}

/// ZooKeeper closes the connection on a write that is too long, which looks as if it were away.
#[test]
fn a_topic_with_more_partitions_than_a_znode_holds_is_refused_with_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &[]);
    let _broker = config.start();
    let topics = format!("kafka-topics --bootstrap-server {}", config.bootstrap());
    tool(&format!("{topics} --create --topic small")).success();
    let written_by_the_tool = format!("kafka-topics --zookeeper {zookeeper}");
    for topics in [&topics, &written_by_the_tool] {
        for change in ["--create --replication-factor 1 --topic large", "--alter --topic small"] {
            let finished = tool(&format!("{topics} {change} --partitions 95000"));
            let text = finished.stdout + &finished.stderr;
            assert_eq!(finished.status.code(), Some(1), "{text}");
            assert!(text.contains("jute.maxbuffer (1048575 bytes"), "{text}");
        }
    }
    assert_eq!(tool(&format!("{topics} --list")).success(), "small\n");
}

/// Answers to the most frequent questions about the console tools.
#[test]
fn consumers_print_why_they_get_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let zookeeper = server.connect_string();
    let lines = ["message.max.bytes=1000"];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper, &lines);
    let _broker = config.start();
    let kafka = config.bootstrap();
    let produce = format!("kafka-console-producer --bootstrap-server {kafka} --topic t");
    tool(&produce).success();
    let read = format!(
        "kafka-console-consumer --bootstrap-server {kafka} --topic t --group g --from-beginning"
    );
    assert_eq!(tool(&format!("{read} --max-messages 1")).success(), "a line\n");

    let mut command = Command::new(binary("kafka-tools"));
    command.args(read.split(' '));
    let first = Process::spawn("a consumer", command, &dir.path().join("first"));
    let line =
        wait_line(&first, &["] WARN ", "group g has read t-0 up to offset 1 and goes on there"]);
    assert!(line.contains("--reset-offsets --to-earliest"), "{line}");
    let finished = tool(&format!("{read} --timeout-ms 5000"));
    let why = "this consumer gets no records: other members of its group have all partitions of t";
    let all = format!("{}{}", first.log(), finished.stderr);
    assert_eq!(all.matches(why).count(), 1, "{all}");

    let mut command = Command::new(binary("kafka-tools"));
    command.args(produce.split(' '));
    let finished = run(command, "x".repeat(2000).as_bytes());
    let why = "MESSAGE_TOO_LARGE: the topic takes no more at once than its max.message.bytes";
    assert!(finished.stderr.contains(why), "{}", finished.stderr);
    let finished = tool(&format!("kafka-console-consumer --broker-list {kafka} --topic t"));
    assert!(finished.stderr.contains("this tool has --bootstrap-server"), "{}", finished.stderr);
}
