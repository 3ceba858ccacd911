//! The slowest answers to large produces. A short burst may end before the disk has to keep up, so long rounds follow.

use std::time::Duration;

use anyhow::{Context, Result};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Until;

use crate::installation::ON_ZOOKEEPER;
use crate::measure::{Measured, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{Report, Sample};

pub(crate) const BURSTS: &str = "produce 64 KB, short bursts";
pub(crate) const LOAD: &str = "produce 64 KB, long rounds";
const WRITTEN: &str = "bytes to the disk during the round / bytes produced";

const MAX_ROUNDS: usize = 3;

pub(crate) fn run(
    plan: &Plan,
    mut sides: Each<Measured<KafkaLoad>>,
    report: &mut Report,
) -> Result<()> {
    if !plan.wants_any(Group::Tails, [BURSTS, LOAD]) {
        return Ok(());
    }

    sides.retain(|program| ON_ZOOKEEPER.contains(&program));
    let produce = |load: &mut KafkaLoad, until| load.produce(64_000, 4, until);
    warm_up(plan, &mut sides, &produce)?;

    for (name, seconds) in [(BURSTS, 4), (LOAD, 30)] {
        if plan.wants(Group::Tails, name) {
            let until = Until::Time(Duration::from_secs(seconds));
            let count = plan.rounds.min(MAX_ROUNDS);
            let mut written = Vec::new();
            let rounds = sides.rounds(count, |program, side| {
                side.round(|load| {
                    let before = written_bytes()?;
                    let round = produce(load, until)?;
                    let share = (written_bytes()? - before) as f64 / round.bytes as f64;
                    written.push(Sample::new(program, share, false));
                    Ok(round)
                })
            })?;
            report.add_latencies(name, &rounds);
            report.put(name, WRITTEN, &written);
        }
    }
    Ok(())
}

/// Returns the bytes that this machine has handed to its disks.
#[allow(clippy::disallowed_methods, reason = "reads /proc")]
fn written_bytes() -> Result<u64> {
    let text = std::fs::read_to_string("/proc/vmstat")?;
    let kib = text.lines().find_map(|line| line.strip_prefix("pgpgout "));
    Ok(kib.context("/proc/vmstat has no pgpgout")?.parse::<u64>()? * 1024)
}
