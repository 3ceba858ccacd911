//! The slowest answers to large produces. A short round ends before the disk has to keep up, so these rounds are long.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Until;

use crate::installation::{ON_ZOOKEEPER, Single};
use crate::measure::{Measured, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::Report;

pub(crate) const LOAD: &str = "produce 64 KB, long rounds";

const MIN_ROUND_TIME: Duration = Duration::from_secs(30);
const MAX_ROUNDS: usize = 3;

/// Returns the plan with the rounds of this load.
pub(crate) fn with_long_rounds(plan: &Plan) -> Plan {
    Plan {
        rounds: plan.rounds.min(MAX_ROUNDS),
        time: plan.time.max(MIN_ROUND_TIME),
        ..plan.clone()
    }
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Tails, LOAD) {
        return Ok(());
    }

    let start = |program| Single::start(plan, program, dir, "");
    let brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?;
    let mut sides = brokers.try_map(|_, Single { broker, .. }| {
        let mut load = KafkaLoad::prepare(broker.addr, "load")?;
        load.await_append()?;
        Ok(Measured::new([broker], load))
    })?;

    let produce = |load: &mut KafkaLoad, until| load.produce(64_000, 4, until);
    warm_up(plan, &mut sides, &produce)?;

    let plan = with_long_rounds(plan);
    let until = Until::Time(plan.time);
    let rounds = sides.rounds(plan.rounds, |_, side| side.round(|load| produce(load, until)))?;
    report.add_latencies(LOAD, &rounds);
    Ok(())
}
