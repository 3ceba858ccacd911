//! Loads that leave the brokers time to spare, as most clusters have: few requests share a system call or a switch of threads.
//!
//! The load "5000 records/s to three": every 5 ms, a cluster of three brokers gets one request with 25 records and `acks=all`. The
//! internal topics exist, with 100 partitions.
//!
//! The load "lone produce to three": the same cluster gets one record at a time, with `acks=all`.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::Round;

use crate::cluster::Cluster;
use crate::installation::{BROKERS, start_coordinator};
use crate::measure::{Kind, Measured, RunRound, compare, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_REQUEST, Report};

const RATE: &str = "5000 records/s to three, 1 partition";
const LONE: &str = "lone produce to three";

const TOPIC: &str = "load";
const RECORDS_PER_REQUEST: usize = 25;
const INTERVAL: Duration = Duration::from_millis(5);

/// Apache's defaults for the internal topics, where the other loads have one replica.
const LINES: &str = "offsets.topic.replication.factor=3\n\
    transaction.state.log.replication.factor=3\n\
    transaction.state.log.min.isr=2\n\
    log.retention.check.interval.ms=10000";

/// A connection to the leader of each partition under load.
type Producers = Vec<KafkaLoad>;

/// The clusters serve one load after the other, so that Apache's start once.
pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Steady, [LONE, RATE]) {
        return Ok(());
    }

    let servers = Each::try_new(&plan.programs(&BROKERS), |program| {
        let coordinator = start_coordinator(plan, program, dir)?;
        let cluster = Cluster::start(plan, program, dir, &[coordinator.addr], LINES)?;
        cluster.create_internal()?;
        Ok((cluster, coordinator))
    })?;
    let mut sides = servers.try_map(|_, (cluster, _)| {
        Ok(Measured::new(&cluster.brokers, cluster.producers(TOPIC, 1)?))
    })?;

    // At the fixed rate, a JVM would take many minutes to compile.
    let lone = |to: &mut Producers, until| to[0].produce(1_000, 1, until);
    warm_up(plan, &mut sides, &lone)?;

    let count = plan.time.div_duration_f64(INTERVAL).ceil() as u32;
    let paced =
        |to: &mut Producers, _| kafka_load::produce_paced(to, RECORDS_PER_REQUEST, INTERVAL, count);
    let loads: [(&str, Kind, RunRound<Producers>); 2] =
        [(LONE, Kind::Counted, &lone), (RATE, Kind::Timed, &paced)];
    for (load, kind, produce) in loads {
        if plan.wants(Group::Steady, load) {
            let rounds = compare(plan, &mut sides, kind, produce)?;
            report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
            report.add_latencies(load, &rounds);
        }
    }
    Ok(())
}
