//! Bytes that the servers write to disk: while they are idle, and for each byte of data that they are given. SD cards wear
//! out by it.

#![allow(clippy::disallowed_methods, reason = "lets servers stand idle")]

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::process;
use harness::load::round::{Round, Until};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use crate::installation::{BROKERS, Single};
use crate::measure::{Measured, settle};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::Report;
use crate::side::Side;
use crate::zk_load::{DATA, ZkLoad, ZkOp};
use crate::zookeeper;

const IDLE: &str = "idle on disk";
const IDLE_TIME: Duration = Duration::from_secs(60);

/// Name, the number in flight, and the total. The larger total causes snapshots.
const SETS: [(&str, usize, u64); 2] = [
    ("zk-server, writes of 100 bytes, 1 in flight", 1, 2_000),
    ("zk-server, writes of 100 bytes, 64 in flight", 64, 250_000),
];
/// Name, bytes of a batch, the number in flight, and the total.
const BATCHES: [(&str, usize, usize, u64); 2] = [
    ("broker, batches of 1 KB, 1 in flight", 1_000, 1, 20_000),
    ("broker, batches of 64 KB, 4 in flight", 64_000, 4, 4_000),
];

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Disk, load);
    if ![IDLE, SETS[0].0, SETS[1].0, BATCHES[0].0, BATCHES[1].0].into_iter().any(wants) {
        return Ok(());
    }
    let servers = zookeeper::start_each(plan, &dir.join("zookeeper"))?;
    ensure!(
        statfs(dir)?.filesystem_type() != TMPFS_MAGIC,
        "{} is kept in memory, and nothing is written to disk there: name another folder with --dir",
        dir.display()
    );
    let singles =
        Each::try_new(&plan.programs(&BROKERS), |program| Single::start(plan, program, dir, ""))?;
    let brokers = singles.try_map(|_, single| Ok(&single.broker))?;
    if wants(IDLE) {
        let servers = servers.try_map(|_, server| Ok(server))?;
        idle(report, [("zk-server", &servers), ("broker", &brokers)])?;
    }
    let mut sides = servers
        .try_map(|_, server| Ok(Measured::new([server], ZkLoad::prepare(server.addr, "load")?)))?;
    for (name, window, count) in SETS.into_iter().filter(|load| wants(load.0)) {
        let set = |load: &mut ZkLoad| load.run(ZkOp::Set, window, Until::Count(count));
        add_written(plan, report, name, &mut sides, DATA, set)?;
    }
    let mut sides = brokers.try_map(|_, &broker| {
        let mut load = KafkaLoad::prepare(broker.addr, "load")?;
        load.await_append()?;
        Ok(Measured::new([broker], load))
    })?;
    for (name, size, window, count) in BATCHES.into_iter().filter(|load| wants(load.0)) {
        let produce = |load: &mut KafkaLoad| load.produce(size, window, Until::Count(count));
        add_written(plan, report, name, &mut sides, size, produce)?;
    }
    Ok(())
}

/// All servers stand idle at the same time, once.
fn idle(report: &mut Report, services: [(&str, &Each<&Side>); 2]) -> Result<()> {
    let mut before = Vec::new();
    for (_, servers) in services {
        before.push(servers.try_map(|_, server| {
            settle(&[server.pid()])?;
            Ok((server.pid(), process::written_bytes(server.pid())?))
        })?);
    }
    std::thread::sleep(IDLE_TIME);
    let hours = IDLE_TIME.as_secs_f64() / 3600.0;
    for ((name, _), before) in services.into_iter().zip(before) {
        let written =
            before.try_map(|_, (pid, bytes)| Ok(process::written_bytes(*pid)? - bytes))?;
        let load = format!("{name}, {IDLE}");
        report.add_values(&load, "KB an hour", &[written], |&bytes| bytes as f64 / 1e3 / hours);
    }
    Ok(())
}

/// Adds the bytes written for each one that a load gives. Each of its requests gives `size`.
fn add_written<L>(
    plan: &Plan,
    report: &mut Report,
    load: &str,
    sides: &mut Each<Measured<L>>,
    size: usize,
    run: impl Fn(&mut L) -> Result<Round>,
) -> Result<()> {
    let rounds = sides.rounds(plan.rounds, |_, side| {
        let before = process::written_bytes(side.pids[0])?;
        let given = side.round(&run)?.operations * size as u64;
        Ok((process::written_bytes(side.pids[0])? - before) as f64 / given as f64)
    })?;
    report.add_values(load, "bytes to disk for each byte", &rounds, |&bytes| bytes);
    Ok(())
}
