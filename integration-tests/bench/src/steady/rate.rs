//! 5,000 records a second to three brokers, in one request every 5 ms.

use std::time::Duration;

use anyhow::Result;
use harness::load::round::Round;

use super::{Clusters, Producers, Sides, percentile_ms};
use crate::Plan;
use crate::table::{Table, Target};

pub(super) const EMPTY: &str = "5000 records/s to three, 3 partitions, empty cluster";
pub(super) const INTERNAL: &str = "5000 records/s to three, 1 partition, internal topics";

const RECORDS_PER_REQUEST: usize = 25;
const INTERVAL: Duration = Duration::from_millis(5);
/// Length of a round as a multiple of `--seconds`.
const ROUND_FACTOR: u32 = 3;
/// Length of the first warm-up, in the same unit. Three JVMs on few cores compile for longer than their cost shows.
const WARM_UP_FACTOR: u32 = 35;

pub(super) fn empty(plan: &Plan, clusters: &Clusters<'_>, table: &mut Table) -> Result<()> {
    const TOPIC: &str = "spread";
    let mut sides = clusters.sides(TOPIC, 3)?;
    if let Some(java) = &mut sides.java {
        java.warm_up(plan.time * WARM_UP_FACTOR)?;
    }
    measure(plan, EMPTY, sides, table)?;
    clusters.each(|topics| topics.delete(&[TOPIC.to_owned()]))
}

pub(super) fn internal(plan: &Plan, clusters: &Clusters<'_>, table: &mut Table) -> Result<()> {
    measure(plan, INTERNAL, clusters.sides(Producers::TOPIC, 1)?, table)
}

fn measure(plan: &Plan, load: &str, mut sides: Sides<'_>, table: &mut Table) -> Result<()> {
    sides.warm_up(plan)?;
    sides.round(&|to| to.paced(RECORDS_PER_REQUEST, INTERVAL, plan.time / 2))?;
    let rounds = sides.compare(plan, load, &|to| {
        to.paced(RECORDS_PER_REQUEST, INTERVAL, plan.time * ROUND_FACTOR)
    })?;
    let (metric, quarter) = ("CPU us/request, all brokers", Target::Ratio(0.25));
    rounds.rows(table, metric, quarter, Round::cpu_us_per_operation);
    rounds.rows(table, "p50 ms", Target::None, percentile_ms(0.5));
    rounds.rows(table, "p99 ms", Target::Ratio(0.1), percentile_ms(0.99));
    rounds.rows(table, "p99.9 ms", Target::None, percentile_ms(0.999));
    Ok(())
}
