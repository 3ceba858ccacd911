//! The slowest answers to large produces. A short burst may end before the disk has to keep up, so the rounds are long.

use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Until;

use crate::installation::ON_ZOOKEEPER;
use crate::measure::{Measured, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::Report;

pub(crate) const LOAD: &str = "produce 64 KB, long rounds";

const MAX_ROUNDS: usize = 3;
const ROUND: Until = Until::Time(Duration::from_secs(30));

pub(crate) fn run(
    plan: &Plan,
    mut sides: Each<Measured<KafkaLoad>>,
    report: &mut Report,
) -> Result<()> {
    if !plan.wants(Group::Tails, LOAD) {
        return Ok(());
    }

    sides.retain(|program| ON_ZOOKEEPER.contains(&program));
    let produce = |load: &mut KafkaLoad, until| load.produce(64_000, 4, until);
    warm_up(plan, &mut sides, &produce)?;

    let count = plan.rounds.min(MAX_ROUNDS);
    let rounds = sides.rounds(count, |_, side| side.round(|load| produce(load, ROUND)))?;
    report.add_latencies(LOAD, &rounds);
    Ok(())
}
