//! The processes of a cluster of three, ours or Apache's. Both start from the same settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::broker::node::{CLUSTER_ID, COMBINED, NodeConfig};
use harness::peers::{Java, broker_command};
use harness::proc::{Process, binary, run};
use harness::zk::{ZkConfig, ZkServer};
use nix::sys::signal::Signal;

pub(crate) const IDS: [i32; 3] = [1, 2, 3];

/// With these settings, nothing expires or moves by itself while the test runs.
const SETTINGS: &[&str] = &[
    "default.replication.factor=3",
    "num.partitions=2",
    "offsets.topic.replication.factor=3",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=1",
    "auto.leader.rebalance.enable=false",
    "offsets.retention.check.interval.ms=86400000",
    "super.users=User:ANONYMOUS",
    "replica.fetch.wait.max.ms=200",
    "replica.fetch.backoff.ms=50",
    "controlled.shutdown.retry.backoff.ms=200",
    "log.cleaner.dedupe.buffer.size=2097152",
];

const NODE_SETTINGS: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "group.consumer.session.timeout.ms=3600000",
    "group.consumer.max.session.timeout.ms=3600000",
    "broker.heartbeat.interval.ms=500",
    "log.flush.start.offset.checkpoint.interval.ms=200",
];

const ZOOKEEPER_SETTINGS: &[&str] =
    &["authorizer.class.name=kafka.security.authorizer.AclAuthorizer"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Nodes,
    ZooKeeper,
}

impl Mode {
    /// Returns the release of Apache's that is the model in this mode.
    pub(crate) fn version(self) -> &'static str {
        match self {
            Self::Nodes => "4.4.0",
            Self::ZooKeeper => "3.9.2",
        }
    }
}

enum Configs {
    Nodes(Vec<NodeConfig>),
    Brokers { brokers: Vec<BrokerConfig>, _zookeeper: Box<(ZkServer, ZkConfig)> },
}

pub(crate) struct Servers {
    running: BTreeMap<i32, Process>,
    configs: Configs,
    dir: PathBuf,
    mode: Mode,
    /// The servers are Apache's if they have a Java machine.
    java: Option<Java>,
}

impl Servers {
    pub(crate) fn new(dir: &Path, mode: Mode, java: Option<Java>) -> Self {
        let configs = match mode {
            Mode::Nodes => format_nodes(dir, java),
            Mode::ZooKeeper => configure_brokers(dir),
        };
        Self { running: BTreeMap::new(), configs, dir: dir.to_owned(), mode, java }
    }

    pub(crate) fn is_kraft(&self) -> bool {
        self.java.is_some() && self.mode == Mode::Nodes
    }

    pub(crate) fn running(&self) -> Vec<i32> {
        self.running.keys().copied().collect()
    }

    pub(crate) fn addr(&self, id: i32) -> SocketAddr {
        let index = id as usize - 1;
        match &self.configs {
            Configs::Nodes(nodes) => nodes[index].addr(),
            Configs::Brokers { brokers, .. } => brokers[index].addr(),
        }
    }

    pub(crate) fn spawn(&mut self, id: i32) {
        let folder = folder_of(&self.dir, id);
        let file = folder.join("server.properties");
        let command = match self.java {
            Some(java) => {
                broker_command(java, self.mode.version(), &folder, &file, &["-Dpeer.log=WARN"])
            }
            None => {
                let mut command = Command::new(binary("broker"));
                command.arg(file).env_remove("LOG_DIR");
                command
            }
        };
        let name = folder.display().to_string();
        self.running.insert(id, Process::spawn(&name, command, &folder.join("server.log")));
    }

    /// Stops these servers at the same time.
    pub(crate) fn stop(&mut self, ids: &[i32]) {
        // Apache's last combined node would wait five minutes for the quorum that the others have left.
        let loses_quorum = self.is_kraft() && ids.len() > 1;
        let signal = if loses_quorum { Signal::SIGKILL } else { Signal::SIGTERM };

        for id in ids {
            self.running[id].signal(signal);
        }
        for id in ids {
            self.running.remove(id).unwrap().wait();
        }
    }

    pub(crate) fn assert_running(&mut self) {
        self.running.values_mut().for_each(Process::assert_running);
    }
}

fn folder_of(dir: &Path, id: i32) -> PathBuf {
    dir.join(format!("node-{id}"))
}

fn format_nodes(dir: &Path, java: Option<Java>) -> Configs {
    let lines = [SETTINGS, NODE_SETTINGS].concat();
    let nodes = NodeConfig::cluster(dir, &IDS.map(|id| (id, COMBINED)), &lines);
    for node in &nodes {
        let Some(java) = java else {
            node.format();
            continue;
        };
        let mut format = java.command("kafka-4.4.0", &[], "kafka.tools.StorageTool");
        format.args(["format", "--cluster-id", CLUSTER_ID, "--config"]).arg(node.file());
        // With this feature, Apache's nodes may not start after a kill: the controller fails at eligible replicas of a deleted topic.
        format.args(["--feature", "eligible.leader.replicas.version=0"]);
        run(format, b"").success();
    }
    Configs::Nodes(nodes)
}

fn configure_brokers(dir: &Path) -> Configs {
    let config = ZkConfig::new(&dir.join("zookeeper"));
    let server = config.start_ours();

    let lines = [SETTINGS, ZOOKEEPER_SETTINGS].concat();
    let configure =
        |id| BrokerConfig::new(&folder_of(dir, id), id, &server.connect_string(), &lines);
    Configs::Brokers { brokers: IDS.map(configure).into(), _zookeeper: Box::new((server, config)) }
}
