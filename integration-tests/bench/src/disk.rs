//! Bytes that the servers write to disk: while they are idle, and for each byte of data that they are given.
//! SD cards wear out by it.

#![allow(
    clippy::disallowed_methods,
    reason = "servers stand idle for a while, in folders of their own"
)]

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::process;
use harness::load::round::{Round, Until};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use super::measure::{Measured, Pair, settle};
use super::side::Side;
use super::table::{Table, Target, or_nan};
use super::zk_load::{DATA, ZkLoad, ZkOp};
use super::{Plan, kafka, zookeeper};

/// Idle time of the servers.
const IDLE: Duration = Duration::from_secs(60);

/// Writes of 100 bytes to a ZooKeeper: the number in flight, and the total. The total is large enough to cause snapshots.
const SETS: [(usize, u64); 2] = [(1, 2_000), (64, 250_000)];
/// Bytes of the batches that a broker gets, in flight, and in all.
const BATCHES: [(usize, usize, u64); 2] = [(1_000, 1, 20_000), (64_000, 4, 4_000)];

/// The table is printed as it grows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    ensure!(
        statfs(dir)?.filesystem_type() != TMPFS_MAGIC,
        "{} is kept in memory, and nothing is written to disk there: name another folder with --dir",
        dir.display()
    );
    let mut table = Table::default();
    let (ours, java) = zookeeper::sides(plan, &dir.join("disk"))?;
    let brokers = kafka::sides(plan, &dir.join("disk"))?;
    idle(
        &mut table,
        &[
            ("zk-server", &ours, java.as_ref()),
            ("broker", &brokers.ours, brokers.java.as_ref()),
        ],
    )?;

    let mut pair = Pair::of_servers(plan, (ours, java), |addr| ZkLoad::prepare(addr, "load"))?;
    for (window, count) in SETS {
        let name = format!("zk-server, writes of {DATA} bytes, {window} in flight");
        let both = for_each_byte(&mut pair, DATA, |load| {
            load.run(ZkOp::Set, window, Until::Count(count))
        })?;
        row(&mut table, &name, FOR_EACH, both);
    }

    let sides = (brokers.ours, brokers.java);
    let mut pair = Pair::of_servers(plan, sides, |addr| KafkaLoad::prepare(addr, "load"))?;
    for (size, window, count) in BATCHES {
        let name = format!("broker, batches of {size} bytes, {window} in flight");
        let both = for_each_byte(&mut pair, size, |load| {
            load.produce(size, window, Until::Count(count))
        })?;
        row(&mut table, &name, FOR_EACH, both);
    }
    Ok(table)
}

const FOR_EACH: &str = "bytes to disk for each byte";

fn row(table: &mut Table, load: &str, figure: &str, (ours, java): (f64, f64)) {
    table.plain(load, figure, (ours, java, ours / java), Target::None);
}

/// All at the same time.
fn idle(table: &mut Table, pairs: &[(&str, &Side, Option<&Side>)]) -> Result<()> {
    let all = || {
        pairs
            .iter()
            .flat_map(|(_, ours, java)| [Some(*ours), *java])
    };
    all().flatten().try_for_each(|side| settle(side.pid()))?;
    let bytes = |side: &Side| -> Result<f64> { Ok(process::written_bytes(side.pid())? as f64) };
    let written = || -> Result<Vec<f64>> { all().map(|side| or_nan(side, bytes)).collect() };
    let before = written()?;
    std::thread::sleep(IDLE);
    let hours = IDLE.as_secs_f64() / 3600.0;
    let kb: Vec<f64> = written()?
        .iter()
        .zip(before)
        .map(|(now, before)| (now - before) / 1000.0 / hours)
        .collect();
    for ((name, ..), kb) in pairs.iter().zip(kb.chunks(2)) {
        row(
            table,
            &format!("{name}, idle"),
            "KB to disk an hour",
            (kb[0], kb[1]),
        );
    }
    Ok(())
}

/// Bytes written for each one that the load has given, by ours and by Apache's.
fn for_each_byte<L>(
    pair: &mut Pair<L>,
    size: usize,
    run: impl Fn(&mut L) -> Result<Round>,
) -> Result<(f64, f64)> {
    let measure = |side: &mut Measured<L>| -> Result<f64> {
        let pid = side.servers[0].pid();
        settle(pid)?;
        let before = process::written_bytes(pid)?;
        let round = run(&mut side.load)?;
        settle(pid)?;
        let written = process::written_bytes(pid)? - before;
        Ok(written as f64 / (round.operations * size as u64) as f64)
    };
    Ok((
        measure(&mut pair.ours)?,
        or_nan(pair.java.as_mut(), measure)?,
    ))
}
