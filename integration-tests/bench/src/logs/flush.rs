//! Cost of `log.flush.before.ack`: `acks=all` waits for the disk. Apache's has no such key, so ours runs twice.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::Round;

use crate::Plan;
use crate::kafka::Installation;
use crate::measure::{DiskProbe, Kind, Measured, Pair};
use crate::table::{Table, Target, medians};

pub(super) const LOAD: &str = "produce 1 KB with acks=all, 16 in flight";

type Figure = fn(&Round) -> f64;

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let measured = |lines: &'static str| -> Result<_> {
        let dir = dir.join(if lines.is_empty() { "without" } else { "with" });
        let (broker, zookeeper) = Installation::alone(plan, None, &dir, lines)?;
        let broker = broker.start()?;
        let mut load = KafkaLoad::connect(broker.addr, "load", -1)?;
        load.create_topic(1)?;
        load.await_in_sync(1)?;
        let servers = vec![broker];
        Ok((Measured { servers, load }, zookeeper))
    };
    let (with, _zookeeper) = measured("log.flush.before.ack=true")?;
    let (without, _another) = measured("")?;
    let mut pair = Pair {
        ours: with,
        java: Some(without),
        rounds: plan.rounds,
        time: plan.time,
    };
    let mut disk = DiskProbe::new(dir)?;
    let mut fdatasync = || disk.p99_us(Duration::from_millis(500));
    let c = pair.compare(LOAD, Kind::Writes, &mut fdatasync, &|load, until| {
        load.produce(1_000, 16, until)
    })?;
    let figures: [(&str, Figure); 4] = [
        ("CPU us/request", Round::cpu_us_per_operation),
        ("op/s", Round::operations_per_second),
        ("p50 us", |round| round.percentile(0.5)),
        ("p99 us", |round| round.percentile(0.99)),
    ];
    for (figure, of) in figures {
        let pairs = c
            .pairs
            .iter()
            .map(|(with, without)| (of(with), without.as_ref().map_or(f64::NAN, of)));
        let (with, without, _) = medians(&pairs.collect::<Vec<_>>());
        for (whose, value) in [("", without), (", log.flush.before.ack", with)] {
            table.alone(&format!("{LOAD}{whose}"), figure, value, Target::None);
        }
    }
    Ok(())
}
