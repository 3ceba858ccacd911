//! Cost of partitions without traffic: a lone produce and idle brokers with 100, 1,000 and 10,000 of them, and their
//! deletion.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::time::{Duration, Instant};

use anyhow::Result;
use harness::load::process;
use harness::load::round::Until;

use super::topics::Topics;
use super::{Clusters, Producers, Sides, of_bare, percentile_ms};
use crate::measure::settle_all;
use crate::side::Side;
use crate::table::{Table, Target, or_nan};
use crate::{Plan, many, system_calls};

const HUNDRED: &str = "lone produce to three, 100 partitions";
const THOUSAND: &str = "lone produce to three, 1000 partitions";
const TEN_THOUSAND: &str = "lone produce to three, 10000 partitions";
const DELETED: &str = "10000 partitions deleted";

/// Loads that Apache's brokers get. They take minutes to create 10,000 partitions.
pub(super) const WITH_JAVA: [&str; 2] = [HUNDRED, THOUSAND];

/// Start of the names of the topics without traffic.
const PREFIX: &str = "silent-";
/// Twice the calls that are necessary.
const MAX_SYSTEM_CALLS: f64 = 36.0;
/// Produces over which system calls are counted.
const COUNTED_PRODUCES: u64 = 200;
/// Idle time as a multiple of `--seconds`. By default it covers one checkpoint of the high watermarks.
const IDLE_FACTOR: f64 = 2.5;

pub(super) fn is_wanted(plan: &Plan) -> bool {
    [HUNDRED, THOUSAND, TEN_THOUSAND, DELETED]
        .iter()
        .any(|load| plan.wants(load))
}

pub(super) fn run(plan: &Plan, clusters: &mut Clusters<'_>, table: &mut Table) -> Result<()> {
    let mut silent = Silent::default();
    silent.grow(clusters, 100)?;
    let memory_before = largest_mib(clusters.ours.brokers())?;
    // The ratios of 10,000 partitions need it.
    let hundred = plan.wants(HUNDRED) || plan.wants(TEN_THOUSAND);
    let hundred = hundred.then(|| measure(plan, HUNDRED, clusters, table));
    let hundred = hundred.transpose()?;
    if plan.wants(THOUSAND) {
        silent.grow(clusters, 1_000)?;
        measure(plan, THOUSAND, clusters, table)?;
    }
    clusters.java = None;
    if let Some(hundred) = hundred.filter(|_| plan.wants(TEN_THOUSAND)) {
        silent.grow(clusters, 10_000)?;
        let cost = measure(plan, TEN_THOUSAND, clusters, table)?;
        for (metric, multiple, limit) in [
            ("p50", cost.p50_ms / hundred.p50_ms, 1.2),
            ("idle CPU", cost.idle_percent / hundred.idle_percent, 3.0),
        ] {
            let metric = format!("{metric} as a multiple of that with 100 partitions");
            table.alone(TEN_THOUSAND, &metric, multiple, Target::Ours(limit));
        }
    }
    if plan.wants(DELETED) {
        silent.grow(clusters, 10_000)?;
        delete(&clusters.ours, &silent.topics, memory_before, table)?;
    }
    Ok(())
}

/// The topics without traffic.
#[derive(Default)]
struct Silent {
    topics: Vec<String>,
    partitions: i32,
}

impl Silent {
    /// Adds topics until all have `partitions` together.
    fn grow(&mut self, clusters: &Clusters<'_>, partitions: i32) -> Result<()> {
        while self.partitions < partitions {
            let topic = format!("{PREFIX}{}", self.topics.len());
            let more = many::EACH.min(partitions - self.partitions);
            clusters.each(|topics| topics.create(&topic, more))?;
            self.topics.push(topic);
            self.partitions += more;
        }
        Ok(())
    }
}

/// Results of ours with one number of partitions.
struct Cost {
    p50_ms: f64,
    idle_percent: f64,
}

fn measure(plan: &Plan, load: &str, clusters: &Clusters<'_>, table: &mut Table) -> Result<Cost> {
    let mut sides = clusters.sides(Producers::TOPIC, 1)?;
    sides.warm_up(plan)?;
    // Followers may still be opening the new partitions.
    settle_all(sides.ours.brokers)?;
    let lone = |to: &mut Producers<'_>| to.lone(Until::Time(plan.time / 2));
    let rounds = sides.compare(plan, load, &lone)?;
    rounds.rows(table, "p50 ms", Target::None, percentile_ms(0.5));
    count_system_calls(load, &mut sides, table)?;

    let java = sides.java.as_ref().map(|java| java.brokers);
    // A JVM compiles for a while after its load.
    settle_all(java.unwrap_or_default())?;
    let (ours, java) = idle_percent(sides.ours.brokers, java, plan.time.mul_f64(IDLE_FACTOR))?;
    let metric = "idle CPU, % of a core, all brokers";
    table.plain(load, metric, (ours, java, ours / java), Target::None);
    Ok(Cost {
        p50_ms: rounds.ours.medians_of(percentile_ms(0.5)).0,
        idle_percent: ours,
    })
}

/// Adds no rows where calls cannot be counted.
fn count_system_calls(load: &str, sides: &mut Sides<'_>, table: &mut Table) -> Result<()> {
    let per_produce = |to: &mut Producers<'_>| -> Result<f64> {
        let brokers = to.brokers;
        let produce = || to.lone(Until::Count(COUNTED_PRODUCES)).map(drop);
        let calls = system_calls::count(brokers, produce)?;
        Ok(calls.map_or(f64::NAN, |calls| calls as f64 / COUNTED_PRODUCES as f64))
    };
    let ours = per_produce(&mut sides.ours)?;
    if ours.is_nan() {
        return Ok(());
    }
    let java = or_nan(sides.java.as_mut(), per_produce)?;
    let bare = per_produce(&mut sides.bare)?;
    let metric = "system calls/request, all brokers";
    let target = Target::Ours(MAX_SYSTEM_CALLS);
    table.plain(load, metric, (ours, java, ours / java), target);
    let values = (bare, java, bare / java);
    table.plain(load, &of_bare(metric), values, Target::None);
    Ok(())
}

/// CPU time of both clusters during the same `time` without requests.
fn idle_percent(ours: &[Side], java: Option<&[Side]>, time: Duration) -> Result<(f64, f64)> {
    let seconds = |brokers: &[Side]| -> Result<f64> {
        let each = brokers.iter().map(|side| process::cpu_time(side.pid()));
        Ok(each.sum::<Result<Duration>>()?.as_secs_f64())
    };
    let both = || -> Result<_> { Ok((seconds(ours)?, or_nan(java, seconds)?)) };
    let (before, begun) = (both()?, Instant::now());
    std::thread::sleep(time);
    let (after, scale) = (both()?, 100.0 / begun.elapsed().as_secs_f64());
    Ok(((after.0 - before.0) * scale, (after.1 - before.1) * scale))
}

fn delete(
    ours: &Topics<'_>,
    topics: &[String],
    memory_before: f64,
    table: &mut Table,
) -> Result<()> {
    let mut row = |metric: &str, value| table.alone(DELETED, metric, value, Target::None);
    let memory = |when: &str| format!("resident MiB of the largest broker, {when}");
    row(&memory("with 100 partitions"), memory_before);
    row(&memory("with 10000"), largest_mib(ours.brokers())?);
    let begun = Instant::now();
    ours.delete(topics)?;
    row("s until the topics are gone", begun.elapsed().as_secs_f64());
    ours.await_removal(PREFIX)?;
    row(
        "s until the folders are gone",
        begun.elapsed().as_secs_f64(),
    );
    settle_all(ours.brokers())?;
    row(&memory("afterwards"), largest_mib(ours.brokers())?);
    Ok(())
}

fn largest_mib(brokers: &[Side]) -> Result<f64> {
    let mut kib = 0;
    for broker in brokers {
        kib = kib.max(broker.resident_kib()?);
    }
    Ok(kib as f64 / 1024.0)
}
