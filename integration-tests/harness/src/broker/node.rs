//! A node with `process.roles` as a process: formatted, started, killed and started again on the same folder and ports.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::proc::{Finished, Port, Process, binary, run, wait_until};

/// A cluster id from public tutorials. It is not canonical base64.
pub const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// A node prints this line when a topic can be created.
pub const STARTED: &str = "Kafka Server started";

pub const COMBINED: &str = "broker,controller";

/// A node's folder, ports and file.
#[derive(Debug)]
pub struct NodeConfig {
    pub id: i32,
    roles: &'static str,
    dir: PathBuf,
    port: Port,
    controller_port: Port,
}

impl NodeConfig {
    /// Writes the file of one combined node into `dir`. Later `lines` win.
    pub fn single(dir: &Path, lines: &[&str]) -> Self {
        let node = Self::reserve(dir, 1, COMBINED);
        node.configure(&node.voter(), lines);
        node
    }

    /// Writes the files of nodes with these ids and roles, each into a folder of its own below `dir`.
    pub fn cluster(dir: &Path, members: &[(i32, &'static str)], lines: &[&str]) -> Vec<Self> {
        let reserve = |&(id, roles)| Self::reserve(&dir.join(format!("node-{id}")), id, roles);
        let nodes: Vec<Self> = members.iter().map(reserve).collect();

        let voters = Self::voters(&nodes);
        for node in &nodes {
            node.configure(&voters, lines);
        }
        nodes
    }

    fn reserve(dir: &Path, id: i32, roles: &'static str) -> Self {
        let dir = dir.to_owned();
        Self { id, roles, dir, port: Port::reserve(), controller_port: Port::reserve() }
    }

    /// Returns the value of `controller.quorum.voters` for these nodes.
    pub fn voters(nodes: &[Self]) -> String {
        let controllers = nodes.iter().filter(|node| node.roles.contains("controller"));
        controllers.map(Self::voter).collect::<Vec<_>>().join(",")
    }

    /// Returns this node's entry in a list of voters.
    pub fn voter(&self) -> String {
        format!("{}@{}", self.id, self.controller_addr())
    }

    /// Writes the node's file again.
    pub fn configure(&self, voters: &str, lines: &[&str]) {
        let mut listeners = Vec::new();
        if self.roles.contains("broker") {
            listeners.push(format!("PLAINTEXT://{}", self.addr()));
        }
        if self.roles.contains("controller") {
            listeners.push(format!("CONTROLLER://{}", self.controller_addr()));
        }

        let mut text = format!(
            "process.roles={}\nnode.id={}\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.voters={voters}\n\
             listeners={}\nlog.dirs={}\noffsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n\
             group.initial.rebalance.delay.ms=0\n",
            self.roles,
            self.id,
            listeners.join(","),
            self.log_dir().display(),
        );
        for line in lines {
            let _ = writeln!(text, "{line}");
        }
        std::fs::create_dir_all(&self.dir).expect("the node's folder can be made");
        std::fs::write(self.file(), text).expect("server.properties can be written");
    }

    /// Formats the log directory for [`CLUSTER_ID`].
    #[track_caller]
    pub fn format(&self) {
        self.storage(&["format", "--cluster-id", CLUSTER_ID]).success();
    }

    /// Runs `kafka-storage.sh` with these arguments and the node's file.
    #[track_caller]
    pub fn storage(&self, args: &[&str]) -> Finished {
        let mut command = Command::new(binary("kafka-tools"));
        command.arg("kafka-storage").args(args).arg("--config").arg(self.file());
        run(command, b"")
    }

    /// Starts the node with an empty log, and waits for nothing.
    #[track_caller]
    pub fn spawn(&self) -> Process {
        self.spawn_with(&[])
    }

    /// Starts the node with environment variables, and waits for nothing.
    #[track_caller]
    pub fn spawn_with(&self, env: &[(&str, &Path)]) -> Process {
        let log = self.dir.join("kafkaServer.out");
        std::fs::write(&log, "").expect("the log can be emptied");

        let mut command = Command::new(binary("broker"));
        command.arg(self.file()).env_remove("LOG_DIR").envs(env.iter().copied());
        Process::spawn(&format!("node {}", self.id), command, &log)
    }

    /// Starts a node whose quorum needs no further voter, and waits until it serves.
    #[track_caller]
    pub fn start(&self) -> Process {
        let mut process = self.spawn();
        await_started(&mut process);
        process
    }

    /// Starts a node that must refuse to run, and returns its log.
    #[track_caller]
    pub fn refusal(&self) -> String {
        let mut process = self.spawn();
        assert_eq!(process.wait().code(), Some(1));
        process.log()
    }

    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    pub fn controller_addr(&self) -> SocketAddr {
        self.controller_port.addr()
    }

    pub fn file(&self) -> PathBuf {
        self.dir.join("server.properties")
    }

    pub fn log_dir(&self) -> PathBuf {
        self.dir.join("logs")
    }

    pub fn quorum_dir(&self) -> PathBuf {
        self.log_dir().join("__quorum")
    }
}

/// Waits until each role of a node serves. A node starts as soon as any quorum answers, and its own voter may join later.
#[track_caller]
pub fn await_started(node: &mut Process) {
    wait_until("the node to serve", || {
        node.assert_running();
        let log = node.log();
        let is_voter_joining =
            log.contains("Starting quorum peer") && !log.contains("Serving clients in epoch");
        log.contains(STARTED) && !is_voter_joining
    });
}

/// Returns the processes whose parent is `pid`, with their names.
pub fn children(pid: u32) -> Vec<(u32, String)> {
    let processes = std::fs::read_dir("/proc").expect("/proc").flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let child = |other: u32| {
        let status = read_status(other)?;
        let name = status.lines().next()?.strip_prefix("Name:\t")?.to_owned();
        status.contains(&format!("\nPPid:\t{pid}\n")).then_some((other, name))
    };
    pids.filter_map(child).collect()
}

/// Returns the process of a node's controller.
#[track_caller]
pub fn controller_pid(node: u32) -> u32 {
    let found = children(node).into_iter().find(|(_, name)| name == "zk-server");
    found.expect("the node has a controller").0
}

/// Whether a process exists, and has not ended. A container's first process may never collect an orphan's status.
pub fn is_running(pid: u32) -> bool {
    read_status(pid).is_some_and(|status| !status.contains("\nState:\tZ"))
}

fn read_status(pid: u32) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{pid}/status")).ok()
}
