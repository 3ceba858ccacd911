//! Allocations of a replicated produce. Counting costs CPU time, so this load has brokers of its own.

use std::path::Path;

use anyhow::Result;
use harness::load::round::Until;
use harness::proc::CostMeter;

use super::TOPIC;
use crate::cluster::{self, Cluster};
use crate::installation::{Installation, start_coordinator};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;

pub(crate) const REPLICATED: &str = "replicated produce";
pub(crate) const ALLOCATIONS: &str = "allocations/request";

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Steady, REPLICATED) {
        return Ok(());
    }
    let meter = CostMeter::try_new(dir)?;
    let variables = meter.variables();
    let counts = Each::try_new(&plan.programs(&[Program::Ours, Program::Baseline]), |program| {
        let zookeeper = start_coordinator(plan, program, dir)?;
        let files = (1..=cluster::SIZE).map(|id| Installation {
            plan,
            program,
            dir: dir.join(format!("{}-{id}", program.key())),
            id,
            coordinators: vec![zookeeper.addr],
            tls: None,
            lines: "min.insync.replicas=3",
            variables: &variables,
        });
        let cluster = Cluster::start_on(files.collect())?;
        let mut producers = cluster.producers(TOPIC, 1)?;
        meter.count_allocations(|| producers[0].produce(1_000, 1, Until::Count(1)).map(drop))
    })?;
    report.add_values(REPLICATED, ALLOCATIONS, &[counts], |&count| count);
    Ok(())
}
