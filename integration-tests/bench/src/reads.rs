//! One broker with the clients that a plain produce or fetch does not show: consumers that are behind, that wait or that stall,
//! and producers that compress or sync.

mod consumer;
pub(crate) mod history;
pub(crate) mod producers;

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};

use crate::installation::{Installation, ON_ZOOKEEPER, Single};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::Report;

/// Retention works from the start, and seldom looks at the many partitions.
const LINES: &str = "log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=5000";

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Reads, producers::LOADS.iter().chain(&history::LOADS)) {
        return Ok(());
    }

    std::fs::create_dir_all(dir)?;
    let library = harness::proc::shim("slow_sync", dir);
    let switch = dir.join("slow");
    let variables = [("LD_PRELOAD", library.as_path()), ("SLOW_SYNC", switch.as_path())];
    let brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| {
        let (files, coordinator) = Installation::alone(plan, program, dir, LINES)?;
        let files = Installation { variables: &variables, ..files };
        Ok(Single { broker: files.start()?, files, coordinator })
    })?;

    producers::run(plan, &brokers, &switch, report)?;
    history::run(plan, &brokers, report)
}

/// Creates a topic, and returns a producer for each partition, which has appended one record.
fn create(
    addr: SocketAddr,
    topic: &str,
    partitions: i32,
    configs: &[(&str, &str)],
) -> Result<Vec<KafkaLoad>> {
    KafkaLoad::connect(addr, topic, -1)?
        .create(&kafka_load::topic(topic, partitions, 1, configs))?;

    let mut producers = Vec::new();
    for partition in 0..partitions {
        let mut producer = KafkaLoad::connect(addr, topic, -1)?;
        producer.partition = partition;
        producer.await_append()?;
        producers.push(producer);
    }
    Ok(producers)
}
