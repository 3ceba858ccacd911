//! The four kinds of client meet each event, and must end as Apache's tools have. The producer writes the topic `readings`,
//! which both consumers read. Broker 1 leads partition 0. Broker 2, to which the event happens, leads partition 1.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::certificates::Authority;
use harness::peers::{Java, recorded};
use harness::proc::{Dark, Port, Process, behind, binary, run, skipped, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::relay::{OuterListener, Relay};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Killed,
    KilledWithTlsAndSasl,
    Hung,
    Distant,
    MovedLeader,
    OfflinePartition,
    SilentAddress,
    Signal,
}

/// Our tool, Apache's release and class, and the arguments up to the file with the settings.
type Client = [&'static str; 4];

const PRODUCER: Client = [
    "kafka-console-producer",
    "kafka-3.9.2",
    "kafka.tools.ConsoleProducer",
    "--topic readings --property parse.key=true --timeout 0 --message-send-max-retries 1000 --producer.config",
];
const CONSUMER: Client = [
    "kafka-console-consumer",
    "kafka-3.9.2",
    "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "--topic readings --group readers --from-beginning --consumer.config",
];
const SHARE_CONSUMER: Client = [
    "kafka-console-share-consumer",
    "kafka-4.4.0",
    "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "--topic readings --group workers --command-config",
];
const ADMIN: Client = [
    "kafka-get-offsets",
    "kafka-3.9.2",
    "org.apache.kafka.tools.GetOffsetShell",
    "--topic audited --command-config",
];

/// The keys of the partitions 0 and 1.
const KEYS: [&str; 2] = ["a", "d"];
const LOGIN: &str = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=\"u\" password=\"p\" user_u=\"p\";";

/// A tool under the real `timeout`, which sends its signal twice.
struct Tool {
    child: Child,
    output: PathBuf,
}

impl Tool {
    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }

    fn printed(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    fn wait(&mut self) -> i32 {
        wait_until(&format!("the end of {}", self.output.display()), || {
            self.child.try_wait().unwrap().is_some()
        });
        self.child.wait().unwrap().code().unwrap()
    }

    fn time_out(&mut self) -> i32 {
        kill(self.pid(), Signal::SIGALRM).unwrap();
        self.wait()
    }

    fn write(&mut self, partition: usize, number: u8) -> String {
        let value = format!("reading-{partition}-{number}");
        let line = format!("{}\t{value}\n", KEYS[partition]);
        self.child.stdin.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
        value
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = killpg(self.pid(), Signal::SIGKILL);
            let _ = self.child.wait();
        }
    }
}

struct Broker {
    config: BrokerConfig,
    process: Process,
    relay: Relay,
    /// the relay's, which clients get
    address: String,
    own: Port,
}

struct Scene {
    java: Option<Java>,
    brokers: [Broker; 2],
    _zookeeper: ZkServer,
    dir: TempDir,
}

impl Scene {
    fn new(event: Event, java: Option<Java>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();

        // Only a hung broker may be left because of a timeout.
        let timeout = if event == Event::Hung { 10_000 } else { 600_000 };
        let mut client = format!("request.timeout.ms={timeout}\ndefault.api.timeout.ms=600000\n");
        if event == Event::Hung {
            // Apache's admin client notices a timeout only when something else wakes it. By then there is a new leader.
            client += "metadata.max.age.ms=45000\n";
        }
        let mut security = OuterListener::PLAINTEXT.to_owned();
        if event == Event::KilledWithTlsAndSasl {
            let authority = Authority::new(&dir.path().join("ca"));
            let keys = authority.certify("broker", "/CN=broker", "IP:127.0.0.1", 400);
            security = format!(
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUTER:SASL_SSL\nssl.keystore.location={}\n\
                 sasl.enabled.mechanisms=PLAIN\nlistener.name.outer.plain.{LOGIN}",
                keys.display()
            );
            client += &format!(
                "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n{LOGIN}\nssl.truststore.type=PEM\nssl.truststore.location={}",
                authority.path("ca.pem").display()
            );
        }
        fs::write(dir.path().join("client.properties"), client).unwrap();

        let brokers = [1, 2].map(|id| {
            let folder = dir.path().join(id.to_string());
            let lines =
                [&security, "offsets.topic.num.partitions=1", "auto.leader.rebalance.enable=false"];
            let config = BrokerConfig::new(&folder, id, &zookeeper.connect_string(), &lines);
            let OuterListener { relay, address, port } = OuterListener::add_to(&config);
            Broker { process: config.start(), config, relay, address, own: port }
        });

        let scene = Self { java, brokers, _zookeeper: zookeeper, dir };
        let readings = if event == Event::OfflinePartition { "1,2" } else { "1:2,2:1" };
        for (topic, replicas) in
            [("__consumer_offsets", "1"), ("readings", readings), ("audited", "2:1")]
        {
            scene.ask(&format!(
                "kafka-topics --create --topic {topic} --replica-assignment {replicas}"
            ));
            scene.connect(1).await_leaders(topic);
        }
        scene.ask("kafka-configs --alter --entity-type groups --entity-name workers --add-config share.auto.offset.reset=earliest");
        scene
    }

    fn connect(&self, index: usize) -> RawKafka {
        RawKafka::connect(self.brokers[index].config.addr()).unwrap()
    }

    fn ask(&self, line: &str) -> String {
        let mut command = Command::new(binary("kafka-tools"));
        command
            .args(line.split(' '))
            .args(["--bootstrap-server", &self.brokers[0].config.bootstrap()]);
        command.current_dir(self.dir.path());
        run(command, b"").success()
    }

    fn start(&self, [tool, peer, class, arguments]: Client, servers: &str) -> Tool {
        let mut ours = Command::new(binary("kafka-tools"));
        ours.arg(tool);
        let mut command = self.java.map_or(ours, |java| java.command(peer, &[], class));
        command.args(arguments.split(' ')).arg(self.dir.path().join("client.properties"));
        command.args(["--bootstrap-server", servers]);

        let mut timeout = Command::new("timeout");
        timeout.args(["--preserve-status", "--signal=INT", "1000"]);
        let output = self.dir.path().join(tool);
        let file = File::options().append(true).create(true).open(&output).unwrap();
        let child =
            behind(timeout, &command).process_group(0).stdin(Stdio::piped()).stdout(file).spawn();
        Tool { child: child.unwrap(), output }
    }

    fn move_leader(&self) {
        let plan =
            r#"{"version":1,"partitions":[{"topic":"readings","partition":1,"replicas":[1,2]}]}"#;
        fs::write(self.dir.path().join("plan"), plan).unwrap();
        self.ask("kafka-reassign-partitions --execute --reassignment-json-file plan");
        wait_until("the new leader", || {
            self.ask(
                "kafka-leader-election --election-type preferred --topic readings --partition 1",
            );
            let answer = self.connect(1).call(9, &metadata("readings", false)).unwrap();
            answer.topics[0].partitions.iter().all(|partition| partition.leader_id == 1)
        });
    }
}

fn await_printed(consumers: &[Tool], value: &str) {
    for consumer in consumers {
        wait_until(&format!("{value} in {}", consumer.output.display()), || {
            consumer.printed().contains(value)
        });
    }
}

/// Returns the printed values in their order within each partition.
fn values_of(consumer: &Tool) -> Vec<String> {
    let printed = consumer.printed();
    let mut values: Vec<_> = printed
        .lines()
        .filter_map(|line| line.strip_prefix("reading-"))
        .map(str::to_owned)
        .collect();
    values.sort_by_key(|value| value.as_bytes()[0]);
    values
}

/// Lets the event happen to all four clients, and returns what a user sees of each.
fn observe(event: Event, java: Option<Java>) -> BTreeMap<String, String> {
    let mut scene = Scene::new(event, java);
    let dark = (event == Event::SilentAddress).then(Dark::new);
    let silent = dark.as_ref().map_or(String::new(), |dark| format!("{},", dark.addr()));
    let [healthy, affected] =
        scene.brokers.each_ref().map(|one| format!("{silent}{}", one.address));
    let relay = scene.brokers[1].relay.clone();
    let mut seen = BTreeMap::new();

    let mut producer = scene.start(PRODUCER, &affected);
    let mut consumers = [CONSUMER, SHARE_CONSUMER].map(|client| scene.start(client, &affected));
    for (partition, number) in [(1, 0), (1, 1), (0, 1)] {
        await_printed(&consumers, &producer.write(partition, number));
    }

    // These events meet the admin's request in flight.
    let admin = matches!(event, Event::Killed | Event::Hung | Event::Signal).then(|| {
        relay.with(|traffic| traffic.swallows = Some("audited"));
        let admin = scene.start(ADMIN, &healthy);
        wait_until("the admin's request", || relay.with(|traffic| traffic.swallows.is_none()));
        // Apache's admin client would wait for the lost leader if its next lookup still named that one.
        scene.brokers[0].relay.with(|traffic| traffic.delays = Some("audited"));
        admin
    });
    match event {
        Event::Killed | Event::KilledWithTlsAndSasl => scene.brokers[1].process.kill(),
        Event::Hung => scene.brokers[1].process.signal(Signal::SIGSTOP),
        Event::Distant => relay.with(|traffic| traffic.holds_answers = true),
        Event::MovedLeader => scene.move_leader(),
        Event::OfflinePartition => assert!(scene.brokers[1].process.stop().success()),
        Event::SilentAddress => {}
        Event::Signal => {
            let codes = (producer.time_out(), consumers.each_mut().map(Tool::time_out));
            seen.insert("first exit codes", format!("{codes:?}"));
            producer = scene.start(PRODUCER, &affected);
            consumers = [CONSUMER, SHARE_CONSUMER].map(|client| scene.start(client, &affected));
        }
    }
    let mut admin = admin.unwrap_or_else(|| scene.start(ADMIN, &healthy));

    // The healthy partition goes on, while the records of the other one wait.
    for number in [2, 3] {
        producer.write(1, number);
        await_printed(&consumers, &producer.write(0, number));
    }

    relay.with(|traffic| traffic.holds_answers = false);
    if event == Event::OfflinePartition {
        scene.brokers[1].process = scene.brokers[1].config.start();
    }
    await_printed(&consumers, "reading-1-3");
    scene.brokers[0].relay.with(|traffic| traffic.delays = None);
    let last = producer.write(1, 4);
    await_printed(&consumers, &last);
    seen.insert(
        "broker 2 carries the last record",
        relay.with(|traffic| traffic.carried.contains(&last)).to_string(),
    );

    drop(producer.child.stdin.take());
    seen.insert("producer", producer.wait().to_string());
    let code = if event == Event::Signal { admin.time_out() } else { admin.wait() };
    let printed = admin.printed();
    seen.insert(
        "admin",
        format!("{code} {:?}", printed.lines().find(|line| line.starts_with("audited"))),
    );

    if event == Event::Hung {
        scene.brokers[1].process.kill();
    }
    let [consumer, share_consumer] = &mut consumers;
    seen.insert("consumer", format!("{} {}", consumer.time_out(), values_of(consumer).join(" ")));
    let mut jobs = values_of(share_consumer);
    if event != Event::Signal {
        // An acknowledgement may be lost with its leader.
        jobs.sort();
        jobs.dedup();
    }
    seen.insert("share consumer", format!("{} {}", share_consumer.time_out(), jobs.join(" ")));

    let table = scene.ask("kafka-consumer-groups --describe --group readers --timeout 100000");
    let rows = table.lines().filter(|row| row.starts_with("readers"));
    let mut rows: Vec<_> =
        rows.map(|row| Vec::from_iter(row.split_whitespace()).join(" ")).collect();
    rows.sort();
    seen.insert("consumer's group", rows.join(", "));
    seen.into_iter().map(|(what, result)| (what.to_owned(), result)).collect()
}

macro_rules! table {
    ($($name:ident: $event:ident,)*) => {$(
        #[test]
        fn $name() {
            let name = format!("client-events-{}", stringify!($name).replace('_', "-"));
            let questions = format!("{:?}", [PRODUCER, CONSUMER, SHARE_CONSUMER, ADMIN]);
            let apaches = recorded(&name, &questions, |java| observe(Event::$event, Some(java)));
            assert_eq!(observe(Event::$event, None), apaches);
        }
    )*};
}

table! {
    killed_broker: Killed,
    killed_broker_with_tls_and_sasl: KilledWithTlsAndSasl,
    hung_broker: Hung,
    distant_broker: Distant,
    moved_leader: MovedLeader,
    offline_partition: OfflinePartition,
    silent_address: SilentAddress,
    signal: Signal,
}

#[test]
fn member_keeps_looking_for_the_successor_of_a_hung_coordinator() {
    let scene = Scene::new(Event::Hung, None);
    let settings = "request.timeout.ms=600000\nsession.timeout.ms=6000\nheartbeat.interval.ms=100";
    fs::write(scene.dir.path().join("client.properties"), settings).unwrap();
    let [coordinator, other] = &scene.brokers;
    let mut producer = scene.start(PRODUCER, &other.address);
    let consumer = [scene.start(CONSUMER, &other.address)];
    await_printed(&consumer, &producer.write(1, 0));

    coordinator.relay.with(|traffic| traffic.delays = Some("readers"));
    other.relay.with(|traffic| traffic.carried.clear());
    // A lookup and its answer name the group. Two heartbeats and a commit can wait at the coordinator.
    wait_until("further lookups", || {
        other.relay.with(|traffic| traffic.carried.matches("readers").count() > 6)
    });
}

#[test]
fn each_address_of_a_name_is_tried() {
    if let Some(why) = harness::netns::unavailable() {
        return skipped(&why);
    }
    let scene = Scene::new(Event::SilentAddress, None);
    let hosts = scene.dir.path().join("hosts");
    fs::write(&hosts, "127.0.0.2 kafka.test\n127.0.0.3 kafka.test\n").unwrap();
    let port = Port::reserve();
    let listen = |host| TcpListener::bind((host, port.number())).unwrap();
    let _hung = listen("127.0.0.2");
    Relay::start(listen("127.0.0.3"), scene.brokers[0].own.addr());

    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", "mount --bind \"$0\" /etc/hosts && exec \"$@\""]);
    command.arg(hosts).arg(binary("kafka-tools")).args([
        "kafka-topics",
        "--list",
        "--bootstrap-server",
    ]);
    command.arg(format!("kafka.test:{}", port.number())).env("RESOLV_MULTI", "on");
    assert!(run(command, b"").success().contains("readings"));
}
