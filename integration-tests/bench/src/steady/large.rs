//! Batches of 64 KB at 100 MB/s to one broker, for long enough that segments fill and are written back.

#![allow(clippy::disallowed_methods, reason = "syncs the servers' folder")]

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load;
use harness::load::round::Round;

use super::{Producers, Sides, percentile_ms};
use crate::Plan;
use crate::bare_broker::{self, SEGMENT_BYTES};
use crate::kafka::{Installation, class_path};
use crate::side::Side;
use crate::table::{Table, Target};

pub(super) const LOAD: &str = "64 KB at 100 MB/s";

const RECORDS_PER_REQUEST: usize = 64;
const INTERVAL: Duration = Duration::from_micros(640);
/// Length of a round as a multiple of `--seconds`. A segment is full after 5.4 s.
const ROUND_FACTOR: u32 = 4;

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let ours = start(plan, None, dir)?;
    let java = plan.with_java(|| start(plan, Some(class_path()?), dir))?;
    let bare = bare_broker::start(dir, 1)?;
    let mut sides = Sides {
        ours: producer(&ours[..1])?,
        java: java.as_ref().map(|java| producer(&java[..1])).transpose()?,
        bare: Producers::of_first(&bare)?,
    };
    let folder = File::open(dir)?;
    let paced = |to: &mut Producers<'_>, time| -> Result<Round> {
        // Dirty pages of the previous round are another program's.
        rustix::fs::syncfs(&folder)?;
        to.paced(RECORDS_PER_REQUEST, INTERVAL, time)
    };
    sides.warm_up(plan)?;
    sides.round(&|to| paced(to, plan.time / 2))?;
    let rounds = sides.compare(plan, LOAD, &|to| paced(to, plan.time * ROUND_FACTOR))?;
    rounds.rows(table, "CPU s/GB", Target::None, Round::cpu_s_per_gb);
    rounds.rows(table, "p50 ms", Target::None, percentile_ms(0.5));
    rounds.rows(table, "p99 ms", Target::None, percentile_ms(0.99));
    rounds.rows(table, "p99.9 ms", Target::Ratio(0.1), percentile_ms(0.999));
    rounds.multiple(table, "p99.9", Target::Ours(1.5), percentile_ms(0.999));
    Ok(())
}

/// Starts a broker and its ZooKeeper, and returns them in that order.
fn start(plan: &Plan, java: Option<String>, dir: &Path) -> Result<[Side; 2]> {
    let (files, zookeeper) = Installation::alone(plan, java, dir, "")?;
    Ok([files.start()?, zookeeper])
}

/// Creates a topic that keeps as much as the bare program: one full segment and the growing one.
fn producer(broker: &[Side]) -> Result<Producers<'_>> {
    let bytes = SEGMENT_BYTES.to_string();
    let configs = [
        ("segment.bytes", bytes.as_str()),
        ("retention.bytes", bytes.as_str()),
        ("file.delete.delay.ms", "1000"),
    ];
    let mut producers = Producers::of_first(broker)?;
    let load = &mut producers.loads[0];
    load.create(&kafka_load::topic(Producers::TOPIC, 1, 1, &configs))?;
    load.await_append()?;
    Ok(producers)
}
