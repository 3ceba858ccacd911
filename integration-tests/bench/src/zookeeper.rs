//! One ZooKeeper server: start, idle memory, get, set, create.

#![allow(clippy::disallowed_methods, reason = "starts servers on files of their own")]

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use harness::load::round::Round;
use harness::zk::ZkClient;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::DeleteRequest;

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

const LOADS: [Load; 6] = [
    (GETS, ZkOp::Get, 64),
    (SETS, ZkOp::Set, 64),
    ("get, 1 in flight", ZkOp::Get, 1),
    ("set, 1 in flight", ZkOp::Set, 1),
    ("create, 1 in flight", ZkOp::Create, 1),
    ("create, 64 in flight", ZkOp::Create, 64),
];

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

/// Removes an ephemeral znode of a killed broker, if its session has not ended yet.
pub(crate) fn remove_znode(server: &Side, path: &str) -> Result<()> {
    let mut client = ZkClient::connect(server.addr, 30_000).ok().context("no session")?;
    let request = DeleteRequest { path, version: -1 };
    client.call(OpCode::Delete, &request.to_vec()).ok().context("no answer")?;
    client.close();
    Ok(())
}

/// Starts the server of each program.
fn start_each(plan: &Plan, dir: &Path) -> Result<Each<Side>> {
    Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| start_below(plan, program, dir))
}

fn start_below(plan: &Plan, program: Program, dir: &Path) -> Result<Side> {
    // A session is silent while another program warms up.
    start(plan, program, &dir.join(program.key()), "maxSessionTimeout=600000")
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if plan.wants(Group::Zookeeper, START) {
        let mut programs = Each::try_new(&plan.programs(&ON_ZOOKEEPER), |_| Ok(()))?;
        let measure = |program, _: &mut ()| start_below(plan, program, dir)?.start_figures();
        add_starts(report, START, &programs.rounds(plan.rounds, measure)?);
    }

    let wanted = LOADS.iter().filter(|load| plan.wants(Group::Zookeeper, load.0));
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
