//! Apache's tool on topics with many partitions and three replicas. Other brokers are commonly compared by these loads.

use anyhow::{Context, Result};

use super::RECORD_BYTES;
use super::tool::{self, Target, Tool};
use crate::cluster::Cluster;
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;

pub(crate) const SMALL_RECORDS: &str = "100 partitions, 100 bytes, full speed";
pub(crate) const FULL_SPEED: &str = "12 partitions, 1 KB, full speed";
pub(crate) const TO_CONSUMER: &str = "12 partitions, 1 KB, half speed, to a consumer";
pub(super) const LOADS: [&str; 3] = [SMALL_RECORDS, FULL_SPEED, TO_CONSUMER];

const WARM_UP_SECONDS: u64 = 15;

pub(super) fn run(plan: &Plan, clusters: &Each<&Cluster>, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Speed, LOADS) {
        return Ok(());
    }

    let mut tool = Tool::start()?;
    if plan.wants(Group::Speed, SMALL_RECORDS) {
        let targets = create_topics(clusters, 100, 100)?;
        let rounds = tool.run_at_full_speed(plan, &targets, WARM_UP_SECONDS)?;
        tool::add_rows(report, SMALL_RECORDS, &rounds);
    }
    if !plan.wants_any(Group::Speed, [FULL_SPEED, TO_CONSUMER]) {
        return Ok(());
    }

    let mut targets = create_topics(clusters, 12, RECORD_BYTES)?;
    let rounds = tool.run_at_full_speed(plan, &targets, WARM_UP_SECONDS)?;
    tool::add_rows(report, FULL_SPEED, &rounds);

    if plan.wants(Group::Speed, TO_CONSUMER) {
        let pacer = if plan.ours_only { Program::Ours } else { Program::Apache };
        let runs = rounds.iter().filter_map(|round| round.get(pacer));
        let highest = runs.map(|run| run.records_per_second).reduce(f64::max);
        let rate = highest.context("no round has run at full speed")? / 2.0;
        let rounds = tool.run_paced(plan, &mut targets, rate as u64)?;
        tool::add_rows(report, TO_CONSUMER, &rounds);
    }
    Ok(())
}

fn create_topics(
    clusters: &Each<&Cluster>,
    partitions: i32,
    record_bytes: usize,
) -> Result<Each<Target>> {
    clusters.try_map(|_, cluster| {
        let topic = format!("load-{partitions}");
        cluster.create(&topic, partitions)?;
        Ok(Target { broker: cluster.brokers[0].addr, topic, record_bytes })
    })
}
