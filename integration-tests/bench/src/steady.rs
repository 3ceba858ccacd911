//! Loads that leave the brokers time to spare: a steady rate, a lone produce among thousands of partitions, and large
//! batches at a fixed rate. Each runs on ours, on Apache's and on the bare program.

mod large;
mod partitions;
mod rate;
mod topics;

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};

use super::kafka::class_path;
use super::measure::{costed, until_warm};
use super::side::Side;
use super::table::{Comparison, Table, Target, medians};
use super::{Plan, bare_broker, cluster};
use topics::Topics;

/// All loads; the table is printed as it grows. A load that fails leaves the others' rows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    let mut table = Table::default();
    let folder = dir.join("steady-three");
    table.attempt("three brokers", |table| three(plan, &folder, table));
    // The next load needs the room, and a disk without dirty pages.
    let _ = std::fs::remove_dir_all(&folder);
    if plan.wants(large::LOAD) {
        let folder = dir.join("steady-one");
        table.attempt(large::LOAD, |table| large::run(plan, &folder, table));
        let _ = std::fs::remove_dir_all(&folder);
    }
    Ok(table)
}

/// The clusters of three. They serve one load after the other, so that Apache's starts and warms up once.
struct Clusters<'a> {
    ours: Topics<'a>,
    java: Option<Topics<'a>>,
    bare: Vec<Side>,
}

impl Clusters<'_> {
    /// Connects to the leaders of a topic, which is created where it is missing.
    fn sides(&self, topic: &str, partitions: i32) -> Result<Sides<'_>> {
        let java = self.java.as_ref();
        Ok(Sides {
            ours: self.ours.producers(topic, partitions)?,
            java: java
                .map(|java| java.producers(topic, partitions))
                .transpose()?,
            bare: Producers::of_first(&self.bare)?,
        })
    }

    fn each(&self, change: impl Fn(&Topics<'_>) -> Result<()>) -> Result<()> {
        self.java.iter().chain([&self.ours]).try_for_each(change)
    }
}

fn three(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let with_java = [rate::EMPTY, rate::INTERNAL]
        .into_iter()
        .chain(partitions::WITH_JAVA)
        .any(|load| plan.wants(load));
    if !with_java && !partitions::is_wanted(plan) {
        return Ok(());
    }
    let java = || Topics::start(plan, Some(&class_path()?), &dir.join("java"));
    let mut clusters = Clusters {
        java: if with_java {
            plan.with_java(java)?
        } else {
            None
        },
        ours: Topics::start(plan, None, &dir.join("ours"))?,
        bare: bare_broker::start(dir, cluster::BROKERS)?,
    };
    if plan.wants(rate::EMPTY) {
        table.attempt(rate::EMPTY, |table| rate::empty(plan, &clusters, table));
    }
    if plan.wants(rate::INTERNAL) || partitions::is_wanted(plan) {
        clusters.each(|topics| topics.create_internal())?;
    }
    if plan.wants(rate::INTERNAL) {
        table.attempt(rate::INTERNAL, |table| {
            rate::internal(plan, &clusters, table)
        });
    }
    if partitions::is_wanted(plan) {
        partitions::run(plan, &mut clusters, table)?;
    }
    Ok(())
}

/// Brokers, and a connection to the leader of each partition under load.
struct Producers<'a> {
    brokers: &'a [Side],
    loads: Vec<KafkaLoad>,
}

impl<'a> Producers<'a> {
    const TOPIC: &'static str = "load";

    /// Connects to the first of these brokers, which leads the only partition.
    fn of_first(brokers: &'a [Side]) -> Result<Self> {
        let loads = vec![KafkaLoad::connect(brokers[0].addr, Self::TOPIC, -1)?];
        Ok(Self { brokers, loads })
    }

    /// Sends a batch of `records` each `interval`, for `time`.
    fn paced(&mut self, records: usize, interval: Duration, time: Duration) -> Result<Round> {
        let count = time.div_duration_f64(interval).ceil() as u32;
        costed(self.brokers, || {
            kafka_load::produce_paced(&self.loads, records, interval, count)
        })
    }

    /// Sends one record at a time to the first partition.
    fn lone(&mut self, until: Until) -> Result<Round> {
        self.loads[0].produce(1_000, 1, until)
    }

    /// Sends one record at a time to each partition in turn.
    fn warm_up(&mut self, time: Duration) -> Result<Round> {
        let each = Until::Time(time / self.loads.len() as u32);
        costed(self.brokers, || {
            let mut all = Round::default();
            for load in &mut self.loads {
                all.operations += load.produce(1_000, 1, each)?.operations;
            }
            Ok(all)
        })
    }
}

/// The programs that get the same load.
struct Sides<'a> {
    ours: Producers<'a>,
    java: Option<Producers<'a>>,
    bare: Producers<'a>,
}

type Run<'r> = &'r dyn Fn(&mut Producers<'_>) -> Result<Round>;

impl Sides<'_> {
    /// Sends Apache's brokers more requests than a steady load has, until they get no cheaper.
    fn warm_up(&mut self, plan: &Plan) -> Result<()> {
        match &mut self.java {
            Some(java) => until_warm(|| java.warm_up(plan.time)),
            None => Ok(()),
        }
    }

    /// One round of each side: ours, Apache's, the bare program's.
    fn round(&mut self, run: Run<'_>) -> Result<(Round, Option<Round>, Round)> {
        let java = self.java.as_mut().map(run).transpose()?;
        Ok((run(&mut self.ours)?, java, run(&mut self.bare)?))
    }

    fn compare(&mut self, plan: &Plan, load: &str, run: Run<'_>) -> Result<Rounds> {
        let (mut ours, mut bare) = (Comparison::new(load), Comparison::new(load));
        for _ in 0..plan.rounds {
            let (our_round, java, bare_round) = self.round(run)?;
            ours.push(our_round, java.clone());
            bare.push(bare_round, java);
        }
        Ok(Rounds { ours, bare })
    }
}

/// Rounds of ours and of the bare program, each next to the same rounds of Apache's.
struct Rounds {
    ours: Comparison,
    bare: Comparison,
}

impl Rounds {
    /// Adds the row of a metric, and the bare program's below it.
    fn rows(&self, table: &mut Table, metric: &str, target: Target, of: impl Fn(&Round) -> f64) {
        table.row(&self.ours, metric, target, &of);
        table.row(&self.bare, &of_bare(metric), Target::None, of);
    }

    /// Adds the row of a metric as a multiple of the bare program's.
    fn multiple(
        &self,
        table: &mut Table,
        metric: &str,
        target: Target,
        of: impl Fn(&Round) -> f64,
    ) {
        let rounds = self.ours.pairs.iter().zip(&self.bare.pairs);
        let multiples = rounds.map(|((ours, java), (bare, _))| {
            let java = java.as_ref().map_or(f64::NAN, &of);
            (of(ours) / of(bare), java / of(bare))
        });
        let values = medians(&multiples.collect::<Vec<_>>());
        let metric = format!("{metric} as a multiple of the bare program's");
        table.plain(&self.ours.name, &metric, values, target);
    }
}

fn of_bare(metric: &str) -> String {
    format!("{metric}, the bare program in place of ours")
}

/// A percentile of the latencies in milliseconds.
fn percentile_ms(share: f64) -> impl Fn(&Round) -> f64 {
    move |round| round.percentile(share) / 1000.0
}
