//! A broker alone with thousands of partitions, each with records: how long it takes until all are led again.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::zk::ZkClient;

use crate::kafka::{Installation, class_path};
use crate::measure::settle;
use crate::side::Side;
use crate::table::{Table, Target, medians, or_nan};
use crate::{Plan, many};

pub(super) const RESTARTED: &str = "1000 partitions, stopped and started";
pub(super) const KILLED: &str = "10000 partitions, started after kill -9";
const FIGURE: &str = "s until all have a leader";

/// Time limit for Apache's broker to create its partitions. Ours is alone in the table otherwise.
const CREATION_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum time for which the session of a killed broker lasts.
const SESSION: Duration = Duration::from_secs(60);

/// A broker with its partitions.
struct Full<'a> {
    files: Installation<'a>,
    zookeeper: Side,
    topics: i32,
    running: Side,
}

impl<'a> Full<'a> {
    /// Starts with `topics` topics, or with fewer if the time does not suffice.
    fn start(plan: &'a Plan, java: Option<String>, dir: &Path, topics: i32) -> Result<Self> {
        let (files, zookeeper) = Installation::alone(plan, java, dir, "")?;
        let running = files.start()?;
        let controller = || KafkaLoad::connect(running.addr, "", 1);
        let topics = many::create(topics, 1, CREATION_TIMEOUT, controller)?;
        many::append(&mut controller()?, topics)?;
        Ok(Self {
            files,
            zookeeper,
            topics,
            running,
        })
    }

    /// Ends the broker by `end`, and starts it. Gives the seconds from exec until all partitions are led.
    fn again(self, end: impl FnOnce(Side) -> Result<()>) -> Result<(Self, f64)> {
        let Self {
            files,
            zookeeper,
            topics,
            running,
        } = self;
        end(running)?;
        if files.java.is_some() {
            await_end_of_session(zookeeper.addr)?;
        }
        let running = files.start_until(|addr| are_led(addr, topics))?;
        let seconds = running.ready.as_secs_f64();
        // It does lead them.
        many::append(&mut KafkaLoad::connect(running.addr, "", 1)?, topics)?;
        let again = Self {
            files,
            zookeeper,
            topics,
            running,
        };
        Ok((again, seconds))
    }
}

fn are_led(addr: SocketAddr, topics: i32) -> bool {
    let load = KafkaLoad::connect(addr, "", 1);
    let are_led = load.and_then(|mut load| many::are_led(&mut load, topics, None, 1));
    let are_led = are_led.unwrap_or(false);
    if !are_led {
        // The starting broker needs the processor.
        std::thread::sleep(Duration::from_millis(5));
    }
    are_led
}

/// Apache's broker does not start while ZooKeeper has the session of the one that was killed.
fn await_end_of_session(zookeeper: SocketAddr) -> Result<()> {
    let begun = Instant::now();
    let mut client = ZkClient::connect(zookeeper, 30_000)
        .ok()
        .context("no session")?;
    while client
        .synced("/brokers/ids/0")
        .ok()
        .context("no answer")?
        .is_some()
    {
        ensure!(begun.elapsed() < SESSION, "the session does not end");
        std::thread::sleep(Duration::from_millis(100));
    }
    client.close();
    Ok(())
}

pub(super) fn restarted(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let mut ours = Full::start(plan, None, dir, 1)?;
    let mut java = plan.with_java(|| Full::start(plan, Some(class_path()?), dir, 1))?;
    let (mut times, mut memory) = (Vec::new(), Vec::new());
    for _ in 0..plan.rounds.min(3) {
        let (a, b);
        (java, b) = java.map(|java| java.again(Side::stop)).transpose()?.unzip();
        (ours, a) = ours.again(Side::stop)?;
        times.push((a, b.unwrap_or(f64::NAN)));
        let mib = |side: &Side| -> Result<f64> {
            settle(side.pid())?;
            Ok(side.resident_kib()? as f64 / 1024.0)
        };
        memory.push((
            mib(&ours.running)?,
            or_nan(java.as_ref(), |java| mib(&java.running))?,
        ));
    }
    let tenth = Target::Ratio(0.1);
    table.plain(RESTARTED, FIGURE, medians(&times), tenth);
    table.plain(RESTARTED, "resident MiB then", medians(&memory), tenth);
    Ok(())
}

pub(super) fn killed(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    const TOPICS: i32 = 10;
    let seconds = |java: Option<String>| -> Result<f64> {
        let full = Full::start(plan, java, dir, TOPICS)?;
        let made = full.topics * many::EACH;
        ensure!(
            full.topics == TOPICS,
            "only {made} partitions in {CREATION_TIMEOUT:?}"
        );
        let kill = |side: Side| {
            drop(side);
            Ok(())
        };
        Ok(full.again(kill)?.1)
    };
    let ours = seconds(None)?;
    let java = or_nan(plan.with_java(class_path)?, |path| seconds(Some(path)));
    let theirs = java.as_ref().map_or(f64::NAN, |seconds| *seconds);
    let values = (ours, theirs, ours / theirs);
    table.plain(KILLED, FIGURE, values, Target::Ours(5.0));
    // Ours has its figure, whatever has become of Apache's.
    java.map(drop).context("Apache's")
}
