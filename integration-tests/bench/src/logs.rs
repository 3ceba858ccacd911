//! One broker that syncs its logs before it acknowledges a record.

use std::path::Path;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;

use crate::installation::Single;
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, Report};

pub(crate) const UNSYNCED: &str = "produce 1 KB, log.flush.before.ack=false";
pub(crate) const SYNCED: &str = "produce 1 KB, log.flush.before.ack=true";

/// Cost of `log.flush.before.ack`, a key that Apache's broker does not have.
pub(crate) fn flush(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Logs, [UNSYNCED, SYNCED]) {
        return Ok(());
    }
    for (load, line) in
        [(UNSYNCED, "log.flush.before.ack=false"), (SYNCED, "log.flush.before.ack=true")]
    {
        let start = |program| Single::start(plan, program, &dir.join(line), line);
        let brokers = Each::try_new(&[Program::Ours], start)?;
        let mut sides = brokers.try_map(|_, Single { broker, .. }| {
            let mut load = KafkaLoad::connect(broker.addr, "load", -1)?;
            load.create_topic(1)?;
            load.await_append()?;
            Ok(Measured::new([broker], load))
        })?;
        let produce = |load: &mut KafkaLoad, until| load.produce(1_000, 5, until);
        let rounds = compare(plan, &mut sides, Kind::Timed, &produce)?;
        report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        report.add_latencies(load, &rounds);
    }
    Ok(())
}
