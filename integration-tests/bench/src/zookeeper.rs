//! One ZooKeeper server: start, idle memory, get, set, create.

#![allow(clippy::disallowed_methods, reason = "starts servers on files of their own")]

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use harness::load::round::Round;

use crate::installation::ON_ZOOKEEPER;
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, Report};
use crate::side::{Side, add_starts, answers_srvr, class_path, free_addr};
use crate::zk_load::{ZkLoad, ZkOp};

pub(crate) const START: &str = "zk-server, start";
pub(crate) const GETS: &str = "get, 64 in flight";
pub(crate) const SETS: &str = "set, 64 in flight";

/// Name, operation and the number in flight. Creations are last: snapshots take longer with their znodes.
type Load = (&'static str, ZkOp, usize);

const ON_DISK: [Load; 6] = [
    (GETS, ZkOp::Get, 64),
    (SETS, ZkOp::Set, 64),
    ("get, 1 in flight", ZkOp::Get, 1),
    ("set, 1 in flight", ZkOp::Set, 1),
    ("create, 1 in flight", ZkOp::Create, 1),
    ("create, 64 in flight", ZkOp::Create, 64),
];
const IN_MEMORY: [Load; 4] = [
    ("set, 64 in flight, no disk", ZkOp::Set, 64),
    ("set, 1 in flight, no disk", ZkOp::Set, 1),
    ("create, 1 in flight, no disk", ZkOp::Create, 1),
    ("create, 64 in flight, no disk", ZkOp::Create, 64),
];

/// A file system in memory, where an `fdatasync` costs nothing.
pub(crate) const RAM: &str = "/dev/shm";

/// Starts a server with its data in `dir`, and with further `lines` in `zoo.cfg`.
pub(crate) fn start(plan: &Plan, program: Program, dir: &Path, lines: &str) -> Result<Side> {
    fs::create_dir_all(dir)?;
    let (addr, config) = (free_addr()?, dir.join("zoo.cfg"));
    fs::write(
        &config,
        format!(
            "tickTime=2000\ndataDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\n\
             admin.enableServer=false\n{lines}\n",
            dir.join("data").display(),
            addr.port()
        ),
    )?;
    let mut command = Command::new(plan.binaries_of(program).join("zk-server"));
    if program.is_java() {
        command = Command::new("java");
        command.args(["-Xmx1000m", "-cp", &class_path("zookeeper-3.9.5")?]);
        command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain");
    }
    command.arg(&config).env("ZOO_LOG_DIR", dir);
    Side::start(command, dir, addr, answers_srvr)
}

/// Starts the server of each program.
pub(crate) fn start_each(plan: &Plan, dir: &Path) -> Result<Each<Side>> {
    Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| {
        start(plan, program, &dir.join(program.key()), "")
    })
}

pub(crate) fn on_disk(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if plan.wants(Group::Zookeeper, START) {
        let starts = (0..plan.rounds)
            .map(|_| start_each(plan, dir)?.try_map(|_, server| server.start_figures()));
        add_starts(report, START, &starts.collect::<Result<Vec<_>>>()?);
    }
    run(plan, dir, &ON_DISK, report)
}

pub(crate) fn in_memory(plan: &Plan, _: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Zookeeper, IN_MEMORY.map(|load| load.0)) {
        return Ok(());
    }
    let dir = tempfile::Builder::new().prefix("bench").tempdir_in(RAM)?;
    run(plan, dir.path(), &IN_MEMORY, report)
}

fn run(plan: &Plan, dir: &Path, loads: &[Load], report: &mut Report) -> Result<()> {
    let wanted = loads.iter().filter(|load| plan.wants(Group::Zookeeper, load.0));
    let wanted: Vec<_> = wanted.collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let servers = start_each(plan, dir)?;
    let mut sides = servers
        .try_map(|_, server| Ok(Measured::new([server], ZkLoad::prepare(server.addr, "load")?)))?;
    for &(name, op, window) in wanted {
        let kind = if op == ZkOp::Get { Kind::Timed } else { Kind::Counted };
        let rounds = compare(plan, &mut sides, kind, &|load, until| load.run(op, window, until))?;
        report.add(name, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        report.add_latencies(name, &rounds);
    }
    Ok(())
}
