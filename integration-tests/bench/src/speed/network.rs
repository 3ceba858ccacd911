//! Java's producer with its defaults, and three replicas that have a network between them. Loopback hides each wait for a round trip.

#![allow(clippy::disallowed_methods, reason = "creates the file that slows the disk")]

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use harness::load::kafka_load::KafkaLoad;

use super::link::{self, RoundTrip};
use super::tool::{self, Target, Tool};
use super::{DEFAULT_BATCH_RECORDS, RECORD_BYTES, REQUESTS_IN_FLIGHT, build_batch};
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
    /// The lowest multiple of Apache's unsynced throughput that ours should have.
    pub(crate) goal: f64,
}

const NEAR: Duration = Duration::from_millis(1);
const FAR: Duration = Duration::from_millis(3);

#[rustfmt::skip]
const ON_DISK: [Load; 4] = [
    Load { name: "1 ms apart, 1 partition", round_trip: NEAR, partitions: 1, goal: 2.5 },
    Load { name: "1 ms apart, 6 partitions", round_trip: NEAR, partitions: 6, goal: 2.0 },
    Load { name: "3 ms apart, 1 partition", round_trip: FAR, partitions: 1, goal: 2.0 },
    Load { name: "3 ms apart, 6 partitions", round_trip: FAR, partitions: 6, goal: 2.0 },
];

#[rustfmt::skip]
const ON_CARD: [Load; 4] = [
    Load { name: "card, 1 ms apart, 1 partition", round_trip: NEAR, partitions: 1, goal: 1.0 },
    Load { name: "card, 1 ms apart, 6 partitions", round_trip: NEAR, partitions: 6, goal: 1.0 },
    Load { name: "card, 3 ms apart, 1 partition", round_trip: FAR, partitions: 1, goal: 1.0 },
    Load { name: "card, 3 ms apart, 6 partitions", round_trip: FAR, partitions: 6, goal: 1.0 },
];

/// The time that the emulated card adds to each sync.
const CARD_SYNC_MS: &str = "10";
/// Our default on a memory card.
const CARD_LINES: &str = "log.flush.gather.ms=200";

const PROGRAMS: [Program; 4] =
    [Program::Apache, Program::ApacheSynced, Program::Ours, Program::Baseline];

/// The first load also warms up the tool, and the code that only the real client reaches.
const FIRST_WARM_UP_SECONDS: u64 = 9;
const WARM_UP_SECONDS: u64 = 2;

/// Three brokers that advertise their proxies to clients and to each other.
struct Site<'a> {
    cluster: Cluster<'a>,
    round_trip: RoundTrip,
    _coordinator: Side,
}

type Variables<'a> = &'a [(&'a str, &'a Path)];

pub(crate) fn loads() -> impl Iterator<Item = Load> {
    ON_DISK.into_iter().chain(ON_CARD)
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Speed, loads().map(|load| load.name)) {
        return Ok(());
    }

    // Syncs are slow while this file exists, so both disks have the same warm JVMs.
    fs::create_dir_all(dir)?;
    let card_switch = dir.join("card");
    let library = harness::proc::shim("slow_sync", dir);
    let variables = [
        ("LD_PRELOAD", library.as_path()),
        ("SLOW_SYNC", &card_switch),
        ("SLOW_SYNC_MS", Path::new(CARD_SYNC_MS)),
    ];

    let programs = plan.programs(&ON_ZOOKEEPER);
    let mut sites = Each::try_new(&programs, |program| start(plan, program, dir, "", &variables))?;
    warm_up_brokers(plan, &sites)?;
    let mut tool = Tool::start()?;
    measure(plan, &ON_DISK, &sites, &mut tool, report)?;

    let card_dir = dir.join("on-card");
    sites.try_map_mut(|program, site| {
        if !program.is_java() {
            *site = start(plan, program, &card_dir, CARD_LINES, &variables)?;
        }
        Ok(())
    })?;
    fs::write(&card_switch, "")?;
    measure(plan, &ON_CARD, &sites, &mut tool, report)
}

fn measure(
    plan: &Plan,
    loads: &[Load],
    sites: &Each<Site>,
    tool: &mut Tool,
    report: &mut Report,
) -> Result<()> {
    let programs = plan.programs(&PROGRAMS);
    for load in loads.iter().filter(|load| plan.wants(Group::Speed, load.name)) {
        let targets = Each::try_new(&programs, |program| prepare(sites, program, load))?;
        let warm_up_seconds = if tool.is_new() { FIRST_WARM_UP_SECONDS } else { WARM_UP_SECONDS };
        let rounds = tool.run_at_full_speed(plan, &targets, warm_up_seconds)?;
        tool::add_rows(report, load.name, &rounds);
    }
    Ok(())
}

/// Sets the round trip of a program's brokers, and creates its topic.
fn prepare(sites: &Each<Site>, program: Program, load: &Load) -> Result<Target> {
    let (owner, settings): (_, &[_]) = match program {
        Program::ApacheSynced => (Program::Apache, &[("flush.messages", "1")]),
        _ => (program, &[]),
    };
    let site = sites.get(owner).context("the program has no brokers")?;
    site.round_trip.set(load.round_trip);

    let topic = format!("{}-{}", program.key(), load.partitions);
    site.cluster.create_with(&topic, load.partitions, settings)?;
    Ok(Target { broker: site.cluster.brokers[0].addr, topic, record_bytes: RECORD_BYTES })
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

fn start<'a>(
    plan: &'a Plan,
    program: Program,
    dir: &Path,
    lines: &str,
    variables: Variables,
) -> Result<Site<'a>> {
    let coordinator = start_coordinator(plan, program, dir)?;
    let round_trip = RoundTrip::default();

    let (mut files, mut brokers) = (Vec::new(), Vec::new());
    for id in 1..=SIZE {
        let addr = free_addr()?;
        let proxy = link::start(addr, &round_trip)?;
        // A follower that leaves the ISR must fail the load, and not speed it up.
        let lines =
            format!("advertised.listeners=PLAINTEXT://{proxy}\nmin.insync.replicas=3\n{lines}");

        let member = Installation::member(plan, program, dir, id, &[coordinator.addr], "");
        let advertising = Installation { lines: &lines, variables, ..member.clone() };
        brokers.push(advertising.start_at(addr, answers_api_versions)?);
        files.push(member);
    }

    let cluster = Cluster::of_running(files, brokers)?;
    Ok(Site { cluster, round_trip, _coordinator: coordinator })
}
