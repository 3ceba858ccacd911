//! The throughput of one producer, and its slowest answers. A short burst may end before the disk has to keep up, so the rounds are long.
//!
//! Apache's broker leaves the bytes in the page cache until a segment is full, or until Linux writes them. With the default segments of
//! 1 GiB, a round could end before that. The benchmark's smaller segments make both brokers write during the round.

mod disk;
mod link;
pub(crate) mod network;
pub(crate) mod partitions;
mod tool;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use proto::records::{BatchBuilder, BatchOptions};

use crate::cluster::Cluster;
use crate::installation::{ON_ZOOKEEPER, Single, start_coordinator};
use crate::measure::{Measured, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{P99, P999, Report};
use tool::{Target, Tool};

/// The names of the loads on one kind of cluster.
pub(crate) struct Loads {
    small: &'static str,
    large: &'static str,
    pub(crate) paced: &'static str,
    replicas: usize,
}

pub(crate) const ONE: Loads = Loads {
    small: "one broker, 1 KB, full speed",
    large: "one broker, 64 KB, full speed",
    paced: "one broker, 64 KB, fixed rate",
    replicas: 1,
};
pub(crate) const THREE: Loads = Loads {
    small: "three replicas, 1 KB, full speed",
    large: "three replicas, 64 KB, full speed",
    paced: "three replicas, 64 KB, fixed rate",
    replicas: 3,
};

const ONE_WITH_TOOL: &str = "one broker, kafka-producer-perf-test";

/// The rows of the manual's table of loads on loopback.
pub(crate) const LOOPBACK_LOADS: [&str; 10] = [
    ONE.small,
    ONE.large,
    ONE.paced,
    ONE_WITH_TOOL,
    THREE.small,
    THREE.large,
    THREE.paced,
    partitions::SMALL_RECORDS,
    partitions::FULL_SPEED,
    partitions::TO_CONSUMER,
];

/// The loads at full speed that have no higher goal than Apache's throughput.
pub(crate) const LEVEL_LOADS: [&str; 6] =
    [ONE.small, ONE.large, ONE_WITH_TOOL, THREE.small, THREE.large, partitions::FULL_SPEED];

/// The columns of the manual's table.
pub(crate) const METRICS: [&str; 4] = [RECORD_RATE, BYTE_RATE, P99, P999];

const RECORD_RATE: &str = "records/s";
pub(crate) const BYTE_RATE: &str = "MB/s";

const TOPIC: &str = "load";
const RECORD_BYTES: usize = 1_000;
const LARGE_BATCH_RECORDS: usize = 64;
/// This many records fill the default `batch.size` of Java's producer.
const DEFAULT_BATCH_RECORDS: usize = 16;
const REQUESTS_IN_FLIGHT: usize = 5;

const MAX_ROUNDS: usize = 3;
const FULL_SPEED_SECONDS: u64 = 5;
const PACED_SECONDS: u64 = 12;
const TOOL_WARM_UP_SECONDS: u64 = 12;
/// The fixed rate, as a share of the slowest round of any program at full speed.
const PACED_SHARE: f64 = 1.0 / 3.0;

type Sides = Each<Measured<KafkaLoad>>;

pub(crate) fn one_broker(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Speed, [ONE.small, ONE.large, ONE.paced, ONE_WITH_TOOL]) {
        return Ok(());
    }

    let start = |program| Single::start(plan, program, dir, "");
    let brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?;
    let mut sides = brokers.try_map(|_, Single { broker, .. }| {
        let mut load = KafkaLoad::prepare(broker.addr, TOPIC)?;
        load.await_append()?;
        Ok(Measured::new([broker], load))
    })?;

    measure(plan, dir, &ONE, &mut sides, report)?;

    if !plan.wants(Group::Speed, ONE_WITH_TOOL) {
        return Ok(());
    }
    let targets = brokers.try_map(|_, Single { broker, .. }| {
        Ok(Target { broker: broker.addr, topic: TOPIC.to_owned(), record_bytes: RECORD_BYTES })
    })?;
    let rounds = Tool::start()?.run_at_full_speed(plan, &targets, TOOL_WARM_UP_SECONDS)?;
    tool::add_rows(report, ONE_WITH_TOOL, &rounds);
    disk::add_row(plan, dir, ONE_WITH_TOOL, 1, bytes_in_flight(DEFAULT_BATCH_RECORDS), report)
}

pub(crate) fn three_replicas(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let loads = [THREE.small, THREE.large, THREE.paced].into_iter().chain(partitions::LOADS);
    if !plan.wants_any(Group::Speed, loads) {
        return Ok(());
    }

    let servers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| {
        let coordinator = start_coordinator(plan, program, dir)?;
        // A follower that leaves the ISR must fail the load, and not speed it up.
        let cluster =
            Cluster::start(plan, program, dir, &[coordinator.addr], "min.insync.replicas=3")?;
        Ok((cluster, coordinator))
    })?;
    let mut sides = servers.try_map(|_, (cluster, _)| {
        let load = cluster.producers(TOPIC, 1)?.remove(0);
        Ok(Measured::new(&cluster.brokers, load))
    })?;

    measure(plan, dir, &THREE, &mut sides, report)?;

    let clusters = servers.try_map(|_, (cluster, _)| Ok(cluster))?;
    partitions::run(plan, &clusters, report)
}

fn measure(
    plan: &Plan,
    dir: &Path,
    loads: &Loads,
    sides: &mut Sides,
    report: &mut Report,
) -> Result<()> {
    if plan.wants(Group::Speed, loads.small) {
        let rounds = run_at_full_speed(plan, sides, 1)?;
        add_rows(report, loads.small, &rounds, 1);
        disk::add_row(plan, dir, loads.small, loads.replicas, bytes_in_flight(1), report)?;
    }
    if !plan.wants_any(Group::Speed, [loads.large, loads.paced]) {
        return Ok(());
    }

    let rounds = run_at_full_speed(plan, sides, LARGE_BATCH_RECORDS)?;
    add_rows(report, loads.large, &rounds, LARGE_BATCH_RECORDS);
    let in_flight = bytes_in_flight(LARGE_BATCH_RECORDS);
    disk::add_row(plan, dir, loads.large, loads.replicas, in_flight, report)?;

    if plan.wants(Group::Speed, loads.paced) {
        let rates =
            rounds.iter().flat_map(Each::iter).map(|(_, round)| round.operations_per_second());
        let slowest = rates.reduce(f64::min).context("no program takes part")?;
        let rounds = run_paced(plan, sides, slowest * PACED_SHARE)?;
        add_rows(report, loads.paced, &rounds, LARGE_BATCH_RECORDS);
    }
    Ok(())
}

fn bytes_in_flight(batch_records: usize) -> usize {
    REQUESTS_IN_FLIGHT * batch_records * RECORD_BYTES
}

fn run_at_full_speed(
    plan: &Plan,
    sides: &mut Sides,
    batch_records: usize,
) -> Result<Vec<Each<Round>>> {
    let batch = build_batch(batch_records)?;
    let produce =
        |load: &mut KafkaLoad, until| load.produce_batch(batch.clone(), REQUESTS_IN_FLIGHT, until);
    warm_up(plan, sides, &produce)?;

    let until = Until::Time(Duration::from_secs(plan.shrunk(FULL_SPEED_SECONDS)));
    sides.rounds(plan.rounds.min(MAX_ROUNDS), |_, side| side.round(|load| produce(load, until)))
}

fn build_batch(records: usize) -> Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..records {
        builder.append(
            kafka_load::now_ms()?,
            None,
            Some(&[b'x'; RECORD_BYTES]),
            std::iter::empty(),
        );
    }
    Ok(builder.build()?)
}

fn run_paced(plan: &Plan, sides: &mut Sides, requests_per_second: f64) -> Result<Vec<Each<Round>>> {
    let interval = Duration::try_from_secs_f64(1.0 / requests_per_second)?;
    let count = (requests_per_second * plan.shrunk(PACED_SECONDS) as f64).ceil() as u32;
    let produce = |load: &mut KafkaLoad| {
        kafka_load::produce_paced(std::slice::from_ref(load), LARGE_BATCH_RECORDS, interval, count)
    };
    sides.rounds(plan.rounds.min(MAX_ROUNDS), |_, side| side.round(produce))
}

fn add_rows(report: &mut Report, load: &str, rounds: &[Each<Round>], batch_records: usize) {
    let record_rate = |round: &Round| round.operations_per_second() * batch_records as f64;
    report.add(load, RECORD_RATE, rounds, record_rate);
    report.add(load, BYTE_RATE, rounds, |round| megabytes(record_rate(round)));
    report.add_latencies(load, rounds);
}

/// Returns the size of the values of so many records.
fn megabytes(records: f64) -> f64 {
    records * RECORD_BYTES as f64 / 1e6
}
