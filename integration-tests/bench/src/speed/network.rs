//! Java's producer with its defaults, and three replicas that have a network between them. Loopback hides each wait for a round trip.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::KafkaLoad;

use super::link::{self, RoundTrip};
use super::{MAX_ROUNDS, REQUESTS_IN_FLIGHT, build_batch, perf_test};
use crate::cluster::{Cluster, SIZE};
use crate::installation::{Installation, ON_ZOOKEEPER, start_coordinator};
use crate::measure::{Measured, warm_up};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;
use crate::side::{Side, answers_api_versions, free_addr};

/// One row of the manual's table.
pub(crate) struct Load {
    pub(crate) name: &'static str,
    round_trip: Duration,
    partitions: i32,
    /// Apache's brokers need about half a minute for this many records.
    records: u64,
}

/// This many records fill `batch.size`.
const DEFAULT_BATCH_RECORDS: usize = 16;

const NEAR: Duration = Duration::from_millis(1);
const FAR: Duration = Duration::from_millis(3);

#[rustfmt::skip]
pub(crate) const LOADS: [Load; 4] = [
    Load { name: "three replicas, 1 ms apart, 1 partition", round_trip: NEAR, partitions: 1, records: 150_000 },
    Load { name: "three replicas, 1 ms apart, 6 partitions", round_trip: NEAR, partitions: 6, records: 400_000 },
    Load { name: "three replicas, 3 ms apart, 1 partition", round_trip: FAR, partitions: 1, records: 100_000 },
    Load { name: "three replicas, 3 ms apart, 6 partitions", round_trip: FAR, partitions: 6, records: 300_000 },
];

/// Three brokers that advertise their proxies to clients and to each other.
struct Site<'a> {
    cluster: Cluster<'a>,
    round_trip: RoundTrip,
    _coordinator: Side,
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let loads: Vec<_> = LOADS.iter().filter(|load| plan.wants(Group::Speed, load.name)).collect();
    if loads.is_empty() {
        return Ok(());
    }

    let mut sites =
        Each::try_new(&plan.programs(&ON_ZOOKEEPER), |program| start(plan, program, dir))?;
    warm_up_brokers(plan, &sites)?;

    for (index, load) in loads.into_iter().enumerate() {
        let topic = format!("load-{}", load.partitions);
        sites.try_map(|_, site| {
            site.round_trip.set(load.round_trip);
            site.cluster.create(&topic, load.partitions)
        })?;

        let records = plan.shrunk(load.records);
        let produce =
            |_, site: &mut Site| perf_test::run_tool(site.cluster.brokers[0].addr, &topic, records);
        if index == 0 {
            // This round warms up the code that only the real client reaches.
            sites.rounds(1, produce)?;
        }
        let rounds = sites.rounds(plan.rounds.min(MAX_ROUNDS), produce)?;
        perf_test::add_rows(report, load.name, &rounds);
    }
    Ok(())
}

/// Sends batches of the producer's default size without a delay, until the JVMs are warm.
fn warm_up_brokers(plan: &Plan, sites: &Each<Site>) -> Result<()> {
    let mut sides = sites.try_map(|_, Site { cluster, .. }| {
        Ok(Measured::new(&cluster.brokers, cluster.producers("warm-up", SIZE)?))
    })?;

    let batch = build_batch(DEFAULT_BATCH_RECORDS)?;
    let produce = |leaders: &mut Vec<KafkaLoad>, until| {
        leaders.rotate_left(1);
        leaders[0].produce_batch(batch.clone(), REQUESTS_IN_FLIGHT, until)
    };
    warm_up(plan, &mut sides, &produce)
}

fn start<'a>(plan: &'a Plan, program: Program, dir: &Path) -> Result<Site<'a>> {
    let coordinator = start_coordinator(plan, program, dir)?;
    let round_trip = RoundTrip::default();

    let (mut files, mut brokers) = (Vec::new(), Vec::new());
    for id in 1..=SIZE {
        let addr = free_addr()?;
        let proxy = link::start(addr, &round_trip)?;
        // A follower that leaves the ISR must fail the load, and not speed it up.
        let lines = format!("advertised.listeners=PLAINTEXT://{proxy}\nmin.insync.replicas=3");

        let member = Installation::member(plan, program, dir, id, &[coordinator.addr], "");
        let advertising = Installation { lines: &lines, ..member.clone() };
        brokers.push(advertising.start_at(addr, answers_api_versions)?);
        files.push(member);
    }

    let cluster = Cluster::of_running(files, brokers)?;
    Ok(Site { cluster, round_trip, _coordinator: coordinator })
}
