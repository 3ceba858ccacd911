//! Batches of 64 KB at 100 MB/s to one broker, for long enough that segments fill and are written back.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::Round;

use super::{Producers, TOPIC, paced};
use crate::bare_broker::{self, SEGMENT_BYTES};
use crate::installation::{BROKERS, Single};
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_GB, Report};

const LOAD: &str = "64 KB at 100 MB/s";

const RECORDS_PER_REQUEST: usize = 64;
const INTERVAL: Duration = Duration::from_micros(640);
/// Length of a round as a multiple of `--seconds`. A segment is full after 5.4 s.
const ROUND_FACTOR: u32 = 4;

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Steady, LOAD) {
        return Ok(());
    }
    let programs = plan.programs(&[&BROKERS[..], &[Program::Bare]].concat());
    // The broker is the first of its processes.
    let servers = Each::try_new(&programs, |program| match program {
        Program::Bare => bare_broker::start(dir, 1),
        _ => Single::start(plan, program, dir, "").map(|one| vec![one.broker, one.coordinator]),
    })?;
    let mut sides = servers.try_map(|program, servers| {
        let mut load = KafkaLoad::connect(servers[0].addr, TOPIC, -1)?;
        if program != Program::Bare {
            create_topic(&mut load)?;
        }
        Ok(Measured::new(&servers[..1], vec![load]))
    })?;
    let plan = Plan { time: plan.time * ROUND_FACTOR, ..plan.clone() };
    let produce = |to: &mut Producers, until| paced(to, RECORDS_PER_REQUEST, INTERVAL, until);
    let rounds = compare(&plan, &mut sides, Kind::Timed, &produce)?;
    report.add(LOAD, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
    report.add_latencies(LOAD, &rounds);
    Ok(())
}

/// Creates a topic that keeps as much as the bare program: one full segment and the growing one.
fn create_topic(load: &mut KafkaLoad) -> Result<()> {
    let bytes = SEGMENT_BYTES.to_string();
    let configs = [
        ("segment.bytes", bytes.as_str()),
        ("retention.bytes", bytes.as_str()),
        ("file.delete.delay.ms", "1000"),
    ];
    load.create(&kafka_load::topic(TOPIC, 1, 1, &configs))?;
    load.await_append()
}
