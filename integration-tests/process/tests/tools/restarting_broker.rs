//! Admin tools that need a broker which does not run.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use tempfile::TempDir;

use crate::relay::OuterListener;

/// Two brokers. The second one coordinates the group `billing`, and has been killed.
struct Scene {
    configs: [BrokerConfig; 2],
    /// the listeners for the controller, which is the first broker
    listeners: [OuterListener; 2],
    _brokers: [Process; 2],
    zookeeper: ZkServer,
    dir: TempDir,
}

impl Scene {
    fn new(offsets_replicas: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper =
            ZkConfig::new(&dir.path().join("zk")).line("maxSessionTimeout=600000").start_ours();

        // Without a lease, a killed broker stays registered as Apache's does.
        let lines = [
            "failover.lease.ms=-1",
            "zookeeper.session.timeout.ms=600000",
            "offsets.topic.num.partitions=1",
            "inter.broker.listener.name=OUTER",
            OuterListener::PLAINTEXT,
        ];
        let configs = [1, 2].map(|id| {
            let folder = dir.path().join(id.to_string());
            BrokerConfig::new(&folder, id, &zookeeper.connect_string(), &lines)
        });
        let listeners = configs.each_ref().map(OuterListener::add_to);
        let mut brokers = configs.each_ref().map(BrokerConfig::start);

        let ask = |line: &str| run(command(&configs[0], line), b"").success();
        for (topic, replicas) in [("__consumer_offsets", offsets_replicas), ("orders", "1")] {
            ask(&format!("kafka-topics --create --topic {topic} --replica-assignment {replicas}"));
            RawKafka::connect(configs[0].addr()).unwrap().await_leaders(topic);
        }
        ask(
            "kafka-consumer-groups --group billing --reset-offsets --topic orders --to-earliest --execute \
             --timeout 600000",
        );

        brokers[1].kill();
        Self { configs, listeners, _brokers: brokers, zookeeper, dir }
    }

    fn start_tool(&self, name: &str, line: &str) -> Process {
        let settings = self.dir.path().join(format!("{name}.properties"));
        std::fs::write(&settings, "default.api.timeout.ms=600000").unwrap();
        let mut command = command(&self.configs[0], line);
        command.arg("--command-config").arg(settings);
        Process::spawn(line, command, &self.dir.path().join(name))
    }

    /// Starts a tool, and returns when it has missed the second broker.
    fn start_waiting(&self, name: &str, line: &str) -> Process {
        let mut tool = self.start_tool(name, line);
        await_warning(&mut tool, "broker 2 is probably not running");
        tool
    }

    /// Removes the registration of the second broker, as the end of its session does.
    fn unregister(&self) {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &self.zookeeper.connect_string(), "delete", "/brokers/ids/2"]);
        run(command, b"").success();
    }
}

fn command(broker: &BrokerConfig, line: &str) -> Command {
    let mut command = Command::new(binary("kafka-tools"));
    command.args(line.split_whitespace()).args(["--bootstrap-server", &broker.bootstrap()]);
    command
}

fn await_warning(tool: &mut Process, problem: &str) {
    wait_until(problem, || {
        tool.assert_running();
        tool.log().lines().any(|line| line.contains(problem) && line.contains("retrying"))
    });
}

#[track_caller]
fn assert_prints(mut tool: Process, text: &str) {
    let status = tool.wait();
    assert!(status.success() && tool.log().contains(text), "{status}: {}", tool.log());
}

#[test]
fn tools_wait_for_a_broker_that_restarts() {
    let scene = Scene::new("2");
    let cases = [
        ("kafka-consumer-groups --list", "billing"),
        ("kafka-groups --list", "billing"),
        ("kafka-transactions list", "TransactionalId"),
        ("kafka-log-dirs --describe", "__consumer_offsets-0"),
        ("kafka-configs --describe --broker 2 --all", "broker.id=2"),
        ("kafka-configs --alter --broker 2 --add-config log.cleaner.threads=2", "Completed"),
        ("kafka-features describe --node-id 2", "group.version"),
    ];
    let start =
        |(at, (line, _)): (usize, &(&str, _))| scene.start_waiting(&format!("tool-{at}"), line);
    let mut tools: Vec<Process> = cases.iter().enumerate().map(start).collect();

    scene.unregister();
    await_warning(&mut tools[0], "have no leader");
    await_warning(&mut tools[3], "there is no broker 2");

    let _broker = scene.configs[1].start();
    for (tool, (_, text)) in tools.into_iter().zip(cases) {
        assert_prints(tool, text);
    }
}

/// The first broker has answered before it took the group over.
#[test]
fn list_has_the_groups_that_move_while_it_waits() {
    let scene = Scene::new("2:1");
    let tool = scene.start_waiting("list", "kafka-consumer-groups --list");
    scene.unregister();
    assert_prints(tool, "billing");
}

#[test]
fn tool_waits_for_a_broker_that_has_left_the_metadata_before_it_starts() {
    let scene = Scene::new("2");
    scene.unregister();
    let mut client = RawKafka::connect(scene.configs[0].addr()).unwrap();
    wait_until("metadata without the second broker", || {
        client.call(9, &metadata("orders", false)).unwrap().brokers.len() == 1
    });

    let mut tool = scene.start_tool("configs", "kafka-configs --describe --broker 2 --all");
    await_warning(&mut tool, "there is no broker 2");

    let _broker = scene.configs[1].start();
    assert_prints(tool, "broker.id=2");
}

/// The first broker names the second one as the leader, while the controller's requests to that one are on their way.
#[test]
fn list_waits_until_a_returned_broker_knows_that_it_leads() {
    let scene = Scene::new("2");
    let mut tool = scene.start_waiting("list", "kafka-consumer-groups --list");
    scene.unregister();
    await_warning(&mut tool, "have no leader");

    // A broker answers clients after its first metadata, in which the partition has no leader yet.
    let relay = &scene.listeners[1].relay;
    relay.with(|traffic| {
        traffic.delays = Some("__consumer_offsets");
        traffic.undelayed = 1;
    });
    let _broker = scene.configs[1].spawn();
    await_warning(&mut tool, "it waits for a controller");

    relay.with(|traffic| traffic.delays = None);
    assert_prints(tool, "billing");
}
