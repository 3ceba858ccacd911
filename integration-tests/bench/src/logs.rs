//! One broker and its disk: starts with thousands of partitions, and syncs before acknowledgements.

#![allow(clippy::disallowed_methods, reason = "waits for a broker")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;
use harness::zk::ZkClient;

use crate::installation::{ON_ZOOKEEPER, Single};
use crate::many;
use crate::measure::{Kind, Measured, compare, wait_for};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, RESIDENT, Report};
use crate::side::Side;

pub(crate) const UNSYNCED: &str = "produce 1 KB, log.flush.before.ack=false";
pub(crate) const SYNCED: &str = "produce 1 KB, log.flush.before.ack=true";

/// Name, topics of a thousand partitions, and how the broker ends.
type Restart = (&'static str, i32, fn(&mut Side) -> Result<()>);

const RESTARTS: [Restart; 2] = [
    ("1000 partitions, stopped and started", 1, Side::stop),
    ("10000 partitions, started after kill -9", 10, Side::kill),
];

pub(crate) fn restarts(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    for (load, topics, end) in RESTARTS {
        if !plan.wants(Group::Logs, load) {
            continue;
        }
        let mut brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| {
            let single = Single::start(plan, program, &dir.join(topics.to_string()), "")?;
            let connect = || KafkaLoad::connect(single.broker.addr, "", 1);
            many::create(topics, 1, connect)?;
            many::append(&mut connect()?, topics)?;
            Ok(single)
        })?;
        let rounds = brokers.rounds(plan.rounds, |program, single| {
            end(&mut single.broker)?;
            if program.is_java() {
                await_end_of_session(single.coordinator.addr)?;
            }
            single.broker = single.files.start_until(|addr| are_led(addr, topics))?;
            // This fails unless it does lead them.
            many::append(&mut KafkaLoad::connect(single.broker.addr, "", 1)?, topics)?;
            single.broker.start_figures()
        })?;
        report.add_values(load, "s until all have a leader", &rounds, |start| start.0);
        report.add_values(load, RESIDENT, &rounds, |start| start.1);
    }
    Ok(())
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
    let client = ZkClient::connect(zookeeper, 30_000);
    let mut client = client.ok().context("no session")?;
    wait_for("the end of the broker's session", || {
        let registration = client.synced("/brokers/ids/0");
        Ok(registration.ok().context("no answer")?.is_none())
    })?;
    client.close();
    Ok(())
}

/// Cost of `log.flush.before.ack`, a key that Apache's broker does not have.
pub(crate) fn flush(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Logs, [UNSYNCED, SYNCED]) {
        return Ok(());
    }
    for (load, line) in
        [(UNSYNCED, "log.flush.before.ack=false"), (SYNCED, "log.flush.before.ack=true")]
    {
        let start = |program| Single::start(plan, program, &dir.join(line), line);
        let brokers = Each::try_new(&[Program::Ours], start)?;
        let mut sides = brokers.try_map(|_, Single { broker, .. }| {
            let mut load = KafkaLoad::connect(broker.addr, "load", -1)?;
            load.create_topic(1)?;
            load.await_append()?;
            Ok(Measured::new([broker], load))
        })?;
        let produce = |load: &mut KafkaLoad, until| load.produce(1_000, 5, until);
        let rounds = compare(plan, &mut sides, Kind::Timed, &produce)?;
        report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        report.add_latencies(load, &rounds);
    }
    Ok(())
}
