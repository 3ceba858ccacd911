//! Loads that leave the brokers time to spare, as most clusters have: few requests share a system call or a switch of threads.

mod allocations;
mod deletion;
mod large;

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};

use crate::cluster::{self, Cluster};
use crate::installation::{BROKERS, start_coordinator};
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, Report};
use crate::side::Side;
use crate::{bare_broker, many, system_calls};
pub(crate) use allocations::{ALLOCATIONS, REPLICATED, run as allocations};
pub(crate) use deletion::run as deletion;
pub(crate) use large::run as large;

pub(crate) const RATE: &str = "5000 records/s to three, 1 partition";
const SPREAD: &str = "5000 records/s to three, 3 partitions";
pub(crate) const LONE: &str = "lone produce to three";
/// Lone produces next to idle partitions. Apache's brokers take minutes to create the larger number, and leave before it.
const CROWDED: [(&str, i32); 2] = [
    ("lone produce to three, 1000 partitions", 1_000),
    ("lone produce to three, 10000 partitions", 10_000),
];
const SYSTEM_CALLS: &str = "system calls/request";

const TOPIC: &str = "load";
const RECORDS_PER_REQUEST: usize = 25;
const INTERVAL: Duration = Duration::from_millis(5);
/// Produces over which system calls are counted.
const COUNTED_PRODUCES: u64 = 500;

/// Apache's defaults for the internal topics, where the other loads have one replica.
const LINES: &str = "offsets.topic.replication.factor=3\n\
    transaction.state.log.replication.factor=3\n\
    transaction.state.log.min.isr=2\n\
    log.retention.check.interval.ms=10000";

/// A connection to the leader of each partition under load.
type Producers = Vec<KafkaLoad>;

enum Servers<'a> {
    Brokers { cluster: Cluster<'a>, _coordinator: Side },
    Bare(Vec<Side>),
}

impl<'a> Servers<'a> {
    fn start(plan: &'a Plan, program: Program, dir: &Path) -> Result<Self> {
        if program == Program::Bare {
            return Ok(Self::Bare(bare_broker::start(dir, cluster::SIZE)?));
        }
        let _coordinator = start_coordinator(plan, program, dir)?;
        let cluster = Cluster::start(plan, program, dir, &[_coordinator.addr], LINES)?;
        cluster.create_internal()?;
        Ok(Self::Brokers { cluster, _coordinator })
    }

    fn connect(&self, topic: &str, partitions: i32) -> Result<Measured<Producers>> {
        Ok(match self {
            Self::Brokers { cluster, .. } => {
                Measured::new(&cluster.brokers, cluster.producers(topic, partitions)?)
            }
            Self::Bare(sides) => {
                Measured::new(sides, vec![KafkaLoad::connect(sides[0].addr, topic, -1)?])
            }
        })
    }
}

/// Sends a batch of `records` each `interval`.
fn paced(to: &Producers, records: usize, interval: Duration, until: Until) -> Result<Round> {
    let count = match until {
        Until::Time(time) => time.div_duration_f64(interval).ceil() as u32,
        Until::Count(count) => u32::try_from(count)?,
    };
    kafka_load::produce_paced(to, records, interval, count)
}

/// The clusters serve one load after the other, so that Apache's start once.
pub(crate) fn three(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Steady, load);
    if ![RATE, SPREAD, LONE, CROWDED[0].0, CROWDED[1].0].into_iter().any(wants) {
        return Ok(());
    }
    let programs = plan.programs(&[&BROKERS[..], &[Program::Bare]].concat());
    let mut servers = Each::try_new(&programs, |program| Servers::start(plan, program, dir))?;
    if wants(LONE) {
        lone(plan, LONE, &servers, report)?;
    }
    for (load, topic, partitions) in [(RATE, TOPIC, 1), (SPREAD, "spread", 3)] {
        if wants(load) {
            let sides = servers.try_map(|_, servers| servers.connect(topic, partitions))?;
            rate(plan, load, sides, !wants(LONE) || partitions > 1, report)?;
        }
    }
    for (load, partitions) in CROWDED.into_iter().filter(|(load, _)| wants(load)) {
        servers.retain(|program| partitions == many::EACH || !program.is_java());
        for (_, servers) in servers.iter() {
            if let Servers::Brokers { cluster, .. } = servers {
                let mut topics = 0..partitions / many::EACH;
                topics.try_for_each(|n| cluster.create(&format!("idle-{n}"), many::EACH))?;
            }
        }
        lone(plan, load, &servers, report)?;
    }
    Ok(())
}

fn lone(plan: &Plan, load: &str, servers: &Each<Servers>, report: &mut Report) -> Result<()> {
    let mut sides = servers.try_map(|_, servers| servers.connect(TOPIC, 1))?;
    let produce = |to: &mut Producers, until| to[0].produce(1_000, 1, until);
    let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
    report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
    report.add_latencies(load, &rounds);
    let counts = sides.rounds(plan.rounds, |_, Measured { pids, load }| {
        let produce = || produce(load, Until::Count(COUNTED_PRODUCES)).map(drop);
        system_calls::count(pids, produce)
    })?;
    report.add_values(load, SYSTEM_CALLS, &counts, |calls| {
        calls.map_or(f64::NAN, |calls| calls as f64 / COUNTED_PRODUCES as f64)
    });
    Ok(())
}

/// At this rate a JVM would take many minutes to compile, so one that `is_cold` gets lone produces at full speed first.
fn rate(
    plan: &Plan,
    load: &str,
    mut sides: Each<Measured<Producers>>,
    is_cold: bool,
    report: &mut Report,
) -> Result<()> {
    if is_cold {
        crate::measure::warm_up(plan, &mut sides, &|to, _| {
            let (each, mut all) = (Until::Time(plan.time / to.len() as u32), Round::default());
            for leader in to {
                all.operations += leader.produce(1_000, 1, each)?.operations;
            }
            Ok(all)
        })?;
    }
    let produce = |to: &mut Producers, until| paced(to, RECORDS_PER_REQUEST, INTERVAL, until);
    let rounds = compare(plan, &mut sides, Kind::Timed, &produce)?;
    report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
    report.add_latencies(load, &rounds);
    Ok(())
}
