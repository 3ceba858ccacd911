//! One broker: produce, fetch, transactions, compaction. The loads share their brokers, so that a JVM
//! compiles what they have in common once.
//!
//! The load "fetch 1 MB": each fetch reads the same megabyte from the page cache. No program computes a checksum.

pub(crate) mod cleaning;
pub(crate) mod transactions;

use std::path::Path;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::{Round, Until};

use crate::installation::{BROKERS, ON_ZOOKEEPER, Single};
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_GB, CPU_PER_REQUEST, Report};

pub(crate) const SMALL_PRODUCE: &str = "produce 1 KB, 5 in flight";
const LONE: &str = "produce 1 KB, 1 in flight";
pub(crate) const LARGE_PRODUCE: &str = "produce 64 KB, 4 in flight";
const FETCH: &str = "fetch 1 MB, 2 in flight";

const TOPIC: &str = "load";
/// A topic with one segment: a fetch near the end of a segment would not be a full one.
const FETCHED_TOPIC: &str = "fetched";
/// Batches of 64 KB that make each fetch a full one.
const FILL_BATCHES: u64 = 1_000;

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Kafka, load);
    if !plan.wants_any(Group::Kafka, [SMALL_PRODUCE, LONE, LARGE_PRODUCE, FETCH])
        && !plan.wants_any(Group::Logs, [transactions::LOAD, cleaning::LOAD])
    {
        return Ok(());
    }
    let start = |program| Single::start(plan, program, dir, cleaning::LINES);
    // The manual has no column for Kafka 4.4 here, and each JVM takes a minute to get warm.
    let programs: &[_] = if plan.has_default_loads() { &ON_ZOOKEEPER } else { &BROKERS };
    let brokers = Each::try_new(&plan.programs(programs), start)?;
    let connect = |topic| {
        brokers.try_map(|_, Single { broker, .. }| {
            let mut load = KafkaLoad::prepare(broker.addr, topic)?;
            load.await_append()?;
            Ok(Measured::new([broker], load))
        })
    };
    let mut sides = connect(TOPIC)?;
    for (name, window) in [(SMALL_PRODUCE, 5), (LONE, 1)] {
        if wants(name) {
            let produce = |load: &mut KafkaLoad, until| load.produce(1_000, window, until);
            let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
            report.add(name, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
            report.add_latencies(name, &rounds);
        }
    }
    let produce = |load: &mut KafkaLoad, until| load.produce(64_000, 4, until);
    if wants(LARGE_PRODUCE) {
        let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
        report.add(LARGE_PRODUCE, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
        report.add_latencies(LARGE_PRODUCE, &rounds);
    }
    if wants(FETCH) {
        let mut sides = connect(FETCHED_TOPIC)?;
        sides.try_map_mut(|_, side| produce(&mut side.load, Until::Count(FILL_BATCHES)))?;
        let rounds = compare(plan, &mut sides, Kind::Timed, &|load, until| load.fetch(2, until))?;
        report.add(FETCH, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
        report.add_latencies(FETCH, &rounds);
    }
    if plan.wants(Group::Logs, transactions::LOAD) {
        transactions::run(plan, &brokers, report)?;
    }
    if plan.wants(Group::Logs, cleaning::LOAD) {
        cleaning::run(plan, &brokers, report)?;
    }
    Ok(())
}
