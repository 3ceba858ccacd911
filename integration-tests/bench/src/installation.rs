//! The files of a broker, ours or Apache's, and the process that coordinates its cluster.

#![allow(clippy::disallowed_methods, reason = "starts servers on files of their own")]

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::plan::Plan;
use crate::program::Program;
use crate::side::{Side, answers_api_versions, class_path, free_addr};
use crate::zookeeper;

/// All brokers, in the order of their turns in a first round. The first one sets the number of requests in a round.
pub(crate) const BROKERS: [Program; 4] =
    [Program::Apache, Program::Kraft, Program::Ours, Program::Baseline];
/// For loads that need ZooKeeper, or keys of its time.
pub(crate) const ON_ZOOKEEPER: [Program; 3] = [Program::Apache, Program::Ours, Program::Baseline];

/// Lines of all brokers. Those of a load follow, and win.
const LINES: &str = "offsets.topic.replication.factor=1\n\
    transaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\n\
    log.retention.check.interval.ms=1000";

/// The JVM's options in `kafka-server-start.sh` and `kafka-run-class.sh`.
const JAVA_OPTIONS: [&str; 10] = [
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
    "-Dpeer.log=INFO",
];

const CLUSTER_ID: &str = "YmVuY2htYXJrLWtyYWZ0IQ";
pub(crate) const CONTROLLER_ID: i32 = 100;

/// Starts what coordinates the brokers of a program: a controller for KRaft, and else a `zk-server`. Its cost never counts.
pub(crate) fn start_coordinator(plan: &Plan, program: Program, dir: &Path) -> Result<Side> {
    let dir = dir.join(format!("{}-coordinator", program.key()));
    if program != Program::Kraft {
        return zookeeper::start(plan, Program::Ours, &dir, "");
    }
    let addr = free_addr()?;
    let lines = format!(
        "listeners=CONTROLLER://{addr}\n{}",
        kraft_lines("controller", CONTROLLER_ID, addr)
    );
    let command = command(plan, program, &dir, CONTROLLER_ID, &lines)?;
    Side::start(command, &dir, addr, |addr| TcpStream::connect(addr).is_ok())
}

pub(crate) fn kraft_lines(role: &str, id: i32, controller: SocketAddr) -> String {
    format!(
        "process.roles={role}\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.voters={CONTROLLER_ID}@{controller}\n\
         share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL"
    )
}

/// Writes `server.properties`, and returns the command that serves it.
pub(crate) fn command(
    plan: &Plan,
    program: Program,
    dir: &Path,
    id: i32,
    lines: &str,
) -> Result<Command> {
    let (config, logs) = (dir.join("server.properties"), dir.join("logs"));
    fs::create_dir_all(dir)?;
    fs::write(&config, format!("log.dirs={}\n{LINES}\n{lines}\n", logs.display()))?;
    if !program.is_java() {
        let mut command = Command::new(plan.binaries_of(program).join("broker"));
        command.arg(&config).env("LOG_DIR", dir);
        return Ok(command);
    }
    let is_kraft = program == Program::Kraft;
    let class_path = class_path(if is_kraft { "kafka-4.4.0" } else { "kafka-3.9.2" })?;
    if is_kraft && !logs.exists() {
        format_storage(&class_path, &config, id)?;
    }
    let mut command = Command::new("java");
    command.args(JAVA_OPTIONS).args(["-cp", &class_path, "kafka.Kafka"]);
    command.arg(&config);
    Ok(command)
}

fn format_storage(class_path: &str, config: &Path, id: i32) -> Result<()> {
    let mut format = Command::new("java");
    format.args(["-XX:TieredStopAtLevel=1", "-Dpeer.log=WARN", "-cp", class_path]);
    format.args(["kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config"]);
    let output = format.arg(config).output()?;
    let text = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "node {id} cannot be formatted: {text}");
    Ok(())
}

/// A broker's files, on which it can be started again and again.
#[derive(Debug, Clone)]
pub(crate) struct Installation<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) program: Program,
    pub(crate) dir: PathBuf,
    pub(crate) id: i32,
    /// the ZooKeeper servers, or the controller
    pub(crate) coordinators: Vec<SocketAddr>,
    /// a second listener, with TLS
    pub(crate) tls: Option<SocketAddr>,
    /// of `server.properties`
    pub(crate) lines: &'a str,
    /// of the broker's environment
    pub(crate) variables: &'a [(&'a str, &'a Path)],
}

impl<'a> Installation<'a> {
    /// Returns the files of a broker below `dir`, and a coordinator of its own.
    pub(crate) fn alone(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        lines: &'a str,
    ) -> Result<(Self, Side)> {
        let coordinator = start_coordinator(plan, program, dir)?;
        let broker = Self {
            plan,
            program,
            dir: dir.join(program.key()),
            id: 0,
            coordinators: vec![coordinator.addr],
            tls: None,
            lines,
            variables: &[],
        };
        Ok((broker, coordinator))
    }

    /// Returns the files of one broker of a cluster below `dir`.
    pub(crate) fn member(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        id: i32,
        coordinators: &[SocketAddr],
        lines: &'a str,
    ) -> Self {
        Self {
            plan,
            program,
            dir: dir.join(format!("{}-{id}", program.key())),
            id,
            coordinators: coordinators.to_vec(),
            tls: None,
            lines,
            variables: &[],
        }
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.dir.join("logs")
    }

    pub(crate) fn start(&self) -> Result<Side> {
        self.start_until(answers_api_versions)
    }

    /// Starts it, and waits until it is `ready`.
    pub(crate) fn start_until(&self, ready: impl Fn(SocketAddr) -> bool) -> Result<Side> {
        self.start_at(free_addr()?, ready)
    }

    /// Starts it with a listener at `addr`, and waits until it is `ready`.
    pub(crate) fn start_at(
        &self,
        addr: SocketAddr,
        ready: impl Fn(SocketAddr) -> bool,
    ) -> Result<Side> {
        let id = self.id;
        let tls = self.tls.map(|tls| format!(",SSL://{tls}"));
        let cluster = match (self.program, &self.coordinators[..]) {
            (Program::Kraft, [controller]) => kraft_lines("broker", id, *controller),
            (_, servers) => {
                let servers: Vec<_> = servers.iter().map(ToString::to_string).collect();
                format!("broker.id={id}\nzookeeper.connect={}", servers.join(","))
            }
        };
        let lines = format!(
            "listeners=PLAINTEXT://{addr}{}\n{cluster}\n{}",
            tls.unwrap_or_default(),
            self.lines
        );
        let mut command = command(self.plan, self.program, &self.dir, id, &lines)?;
        command.envs(self.variables.iter().copied());
        Side::start(command, &self.dir, addr, ready)
    }
}

/// A broker that runs, with a coordinator of its own.
#[derive(Debug)]
pub(crate) struct Single<'a> {
    pub(crate) files: Installation<'a>,
    pub(crate) broker: Side,
    pub(crate) coordinator: Side,
}

impl<'a> Single<'a> {
    pub(crate) fn start(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        lines: &'a str,
    ) -> Result<Self> {
        let (files, coordinator) = Installation::alone(plan, program, dir, lines)?;
        Ok(Self { broker: files.start()?, files, coordinator })
    }
}
