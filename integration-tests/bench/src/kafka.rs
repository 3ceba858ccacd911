//! The Kafka side of the benchmark: start, idle memory, produce, fetch.

#![allow(
    clippy::disallowed_methods,
    reason = "starts servers on files of their own"
)]

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;

use super::Plan;
use super::measure::{KeepProbe, Kind, Pair};
use super::side::{Side, answers_api_versions, free_addr};
use super::table::{Table, Target};
use super::zookeeper;

/// Version to compare with.
const KAFKA: &str = "kafka-3.9.2";

/// A broker's files, on which it can be started again and again.
#[derive(Debug, Clone)]
pub(super) struct Installation<'a> {
    pub(super) plan: &'a Plan,
    /// the class path of Apache's; none for ours
    pub(super) java: Option<String>,
    pub(super) dir: PathBuf,
    pub(super) id: i32,
    pub(super) zookeeper: String,
    /// a second listener, with TLS
    pub(super) tls: Option<SocketAddr>,
    /// of `server.properties`, behind those that all have
    pub(super) lines: &'a str,
}

/// Where to find Apache's programs.
pub(super) fn class_path() -> Result<String> {
    let java = harness::peers::java().map_err(anyhow::Error::msg)?;
    Ok(java.class_path(KAFKA))
}

impl<'a> Installation<'a> {
    /// Below `dir`, with a ZooKeeper of its own. That is ours on both sides and costs next to nothing.
    pub(super) fn alone(
        plan: &'a Plan,
        java: Option<String>,
        dir: &Path,
        lines: &'a str,
    ) -> Result<(Self, Side)> {
        let whose = java.as_ref().map_or("ours", |_| "java");
        let zookeeper = zookeeper::start(plan, None, &dir.join(format!("kafka-{whose}-zk")))?;
        let broker = Self {
            plan,
            java,
            dir: dir.join(format!("kafka-{whose}")),
            id: 0,
            zookeeper: zookeeper.addr.to_string(),
            tls: None,
            lines,
        };
        Ok((broker, zookeeper))
    }

    pub(super) fn logs(&self) -> PathBuf {
        self.dir.join("logs")
    }

    pub(super) fn start(&self) -> Result<Side> {
        self.start_until(answers_api_versions)
    }

    /// Starts it, and waits until it is `ready`.
    pub(super) fn start_until(&self, ready: impl Fn(SocketAddr) -> bool) -> Result<Side> {
        let Self { dir, id, lines, .. } = self;
        fs::create_dir_all(dir)?;
        let addr = free_addr()?;
        let tls = self
            .tls
            .map_or(String::new(), |tls| format!(",SSL://{tls}"));
        let config = dir.join("server.properties");
        fs::write(
            &config,
            format!(
                "broker.id={id}\nlisteners=PLAINTEXT://{addr}{tls}\nlog.dirs={}\nzookeeper.connect={}\n\
                 offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
                 transaction.state.log.min.isr=1\nlog.retention.check.interval.ms=1000\n{lines}\n",
                self.logs().display(),
                self.zookeeper,
            ),
        )?;
        let command = match &self.java {
            None => {
                let mut command = Command::new(self.plan.binaries.join("broker"));
                command.arg(&config).env("LOG_DIR", dir);
                command
            }
            Some(class_path) => {
                // What kafka-server-start.sh and kafka-run-class.sh give the Java machine.
                let mut command = Command::new("java");
                command.args(["-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC"]);
                command.args([
                    "-XX:MaxGCPauseMillis=20",
                    "-XX:InitiatingHeapOccupancyPercent=35",
                ]);
                command.args(["-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15"]);
                command.args(["-Djava.awt.headless=true", "-Dpeer.log=INFO"]);
                command.args(["-cp", class_path, "kafka.Kafka"]);
                command.arg(&config);
                command
            }
        };
        Side::start(command, dir, addr, ready)
    }
}

/// Both brokers, each on a ZooKeeper of its own.
#[derive(Debug)]
pub(super) struct Sides {
    pub(super) ours: Side,
    pub(super) java: Option<Side>,
    pub(super) _zookeepers: (Side, Option<Side>),
}

pub(super) fn sides(plan: &Plan, dir: &Path) -> Result<Sides> {
    let (ours, zk_ours) = Installation::alone(plan, None, dir, "")?;
    let java = plan.with_java(|| Installation::alone(plan, Some(class_path()?), dir, ""))?;
    let (java, zk_java) = java.unzip();
    Ok(Sides {
        ours: ours.start()?,
        java: java.map(|java| java.start()).transpose()?,
        _zookeepers: (zk_ours, zk_java),
    })
}

/// All rounds; the table is printed as it grows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    let Sides {
        ours,
        java,
        _zookeepers,
    } = sides(plan, dir)?;
    let mut table = Table::default();
    super::start_figures(&mut table, &ours, java.as_ref(), 0.1, 24.0)?;

    let mut pair = Pair::of_servers(plan, (ours, java), |addr| KafkaLoad::prepare(addr, "load"))?;
    rounds(plan, dir, &mut pair, &mut table)?;
    let (ours, java) = pair.servers();
    super::resident(&mut table, "loaded", ours, java, Target::None)?;
    Ok(table)
}

fn rounds(plan: &Plan, dir: &Path, pair: &mut Pair<KafkaLoad>, table: &mut Table) -> Result<()> {
    for (size, window) in [(1_000, 16), (64_000, 4)] {
        let time = Duration::from_secs(3);
        pair.warm_up(Kind::Writes, time, &|load, until| {
            load.produce(size, window, until)
        })?;
    }
    let mut produce = |name: &str, size, window, floor: &mut dyn FnMut() -> Result<f64>| {
        pair.compare(name, Kind::Writes, floor, &|load, until| {
            load.produce(size, window, until)
        })
    };
    let none = &mut || Ok(0.0);
    let name = "produce 64 KB, 4 in flight";
    if plan.wants(name) {
        let mut keep = KeepProbe::new(dir, 64_000)?;
        let half = Duration::from_millis(500);
        let c = produce(name, 64_000, 4, &mut || keep.cpu_s_per_gb(64_000, 4, half))?;
        table.row(&c, "CPU s/GB", Target::Ratio(0.25), Round::cpu_s_per_gb);
        let figure = "CPU of a bare receive and write as a share of it";
        table.share(&c, figure, Round::cpu_s_per_gb);
        table.row(&c, "user CPU s/GB", Target::None, Round::user_s_per_gb);
        table.latencies(&c, Target::None, Target::None);
    }
    let per_request = Round::cpu_us_per_operation;
    for (name, window, cpu, p50) in [
        (
            "produce 1 KB, 16 in flight",
            16,
            Target::Ratio(0.125),
            Target::None,
        ),
        (
            "produce 1 KB, 1 in flight",
            1,
            Target::None,
            Target::Ratio(1.0),
        ),
    ] {
        if plan.wants(name) {
            let c = produce(name, 1_000, window, none)?;
            table.row(&c, "CPU us/request", cpu, per_request);
            table.latencies(&c, p50, Target::None);
        }
    }
    let name = "fetch 1 MB, 2 in flight";
    if plan.wants(name) {
        // Enough for every fetch to be a full megabyte.
        produce("fill", 64_000, 4, none)?;
        pair.warm_up(Kind::Reads, Duration::from_secs(2), &|load, until| {
            load.fetch(2, until)
        })?;
        let c = pair.compare(name, Kind::Reads, &mut || Ok(0.0), &|load, until| {
            load.fetch(2, until)
        })?;
        let user = Round::user_s_per_gb;
        table.row(&c, "CPU s/GB", Target::Ratio(0.8), Round::cpu_s_per_gb);
        table.row(&c, "user CPU s/GB", Target::Ratio(0.25), user);
        table.latencies(&c, Target::None, Target::None);
    }
    Ok(())
}
