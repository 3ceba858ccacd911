//! Three brokers of ours against three of Apache's, on three servers of ours each: records that all replicas have,
//! what a follower costs, and the loss of the leader and of the controller.

#![allow(
    clippy::disallowed_methods,
    reason = "a benchmark reads clocks and makes folders"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::process;
use harness::load::round::{Round, Until};
use harness::zk::{self, Ensemble};

use super::cluster::{BROKERS, Cluster};
use super::kafka::class_path;
use super::measure::{KeepProbe, Kind, Measured, Pair};
use super::side::Side;
use super::table::{Table, Target, medians, or_nan};
use super::{Plan, many};

const TOPIC: &str = "load";
const LARGE_PRODUCE_LOAD: &str = "produce 64 KB to three, 4 in flight";
const SMALL_PRODUCE_LOAD: &str = "produce 1 KB to three, 16 in flight";
const KILLED: &str = "leader killed";
const CONTROLLER: &str = "controller killed";
/// Of a thousand partitions each.
const TOPICS: i32 = 10;
/// Time limit for a cluster to create them. Both have fewer where it does not suffice for Apache's.
const CREATION_TIMEOUT: Duration = Duration::from_secs(240);
/// Time limit for the surviving brokers after a kill.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(120);

/// Starts three `zk-server` and the brokers on them.
fn start<'a>(plan: &'a Plan, java: Option<&str>, dir: &Path) -> Result<(Ensemble, Cluster<'a>)> {
    let mut ensemble = Ensemble::local(&dir.join("zookeeper"), 3, 0);
    ensemble.start_all(&[zk::Kind::Ours; 3]);
    let addrs: Vec<String> = ensemble.addrs().iter().map(ToString::to_string).collect();
    let cluster = Cluster::start(plan, java, dir, &addrs.join(","), "")?;
    Ok((ensemble, cluster))
}

impl Cluster<'_> {
    /// Leader of the load's partition when all replicas are in sync; creates the topic if it is missing.
    fn leader(&self) -> Result<i32> {
        let mut controller = self.controller(TOPIC)?;
        if controller.state()?.is_none() {
            controller.create_topic(BROKERS as i16)?;
        }
        Ok(controller.await_in_sync(BROKERS as usize)?.leader)
    }

    /// Resident memory of all six processes, in MiB.
    fn resident_mib(&self, ensemble: &Ensemble) -> Result<f64> {
        let servers = ensemble.running();
        let pids = servers.iter().map(|&id| ensemble.process(id).pid());
        let pids = pids.chain(self.brokers.iter().map(Side::pid));
        let kib = pids.map(process::resident_kib).sum::<Result<u64>>()?;
        Ok(kib as f64 / 1024.0)
    }

    /// Kills a broker, and gives the seconds until `is_over` of a survivor's address.
    fn lose(&mut self, id: i32, is_over: &dyn Fn(SocketAddr) -> bool) -> Result<f64> {
        let survivors: Vec<_> = (1..=BROKERS)
            .filter(|&other| other != id)
            .map(|other| Ok(self.side(other)?.addr))
            .collect::<Result<_>>()?;
        self.brokers[id as usize - 1].child.kill()?;
        let begun = Instant::now();
        while !survivors.iter().any(|&addr| is_over(addr)) {
            ensure!(
                begun.elapsed() < FAILOVER_TIMEOUT,
                "nobody has taken over from broker {id} in {FAILOVER_TIMEOUT:?}"
            );
            // The survivors need the processors.
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(begun.elapsed().as_secs_f64())
    }

    /// From kill -9 of the leader to the next record that all replicas in sync have.
    fn lose_leader(&mut self) -> Result<f64> {
        let leader = self.leader()?;
        let seconds = self.lose(leader, &|addr| {
            let load = KafkaLoad::connect(addr, TOPIC, -1);
            load.and_then(|mut load| load.produce(1_000, 1, Until::Count(1)))
                .is_ok()
        });
        // The next loads need it, whatever has come of this one.
        self.brokers[leader as usize - 1] = self.files[leader as usize - 1].start()?;
        seconds
    }

    /// Measures from kill -9 of the controller until a survivor knows a live leader for each partition of `topics` topics.
    fn lose_controller(&mut self, topics: i32) -> Result<f64> {
        let controller = self.controller(TOPIC)?.await_controller()?;
        self.lose(controller, &|addr| {
            let load = KafkaLoad::connect(addr, TOPIC, -1);
            load.and_then(|mut load| many::are_led(&mut load, topics, Some(controller), 1))
                .unwrap_or(false)
        })
    }
}

/// All rounds; the table is printed as it grows. A load that fails leaves the others' rows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    let dir = dir.join("brokers");
    let mut table = Table::default();
    let (our_ensemble, mut ours) = start(plan, None, &dir.join("ours"))?;
    let java = plan.with_java(|| start(plan, Some(&class_path()?), &dir.join("java")))?;
    let (java_ensemble, mut java) = java.unzip();
    if plan.only.is_empty() {
        table.attempt("idle", |table| {
            let a = ours.resident_mib(&our_ensemble)?;
            let both = java.as_ref().zip(java_ensemble.as_ref());
            let b = or_nan(both, |(java, ensemble)| java.resident_mib(ensemble))?;
            let figure = "resident MiB, three brokers and three zk-servers";
            table.plain("idle", figure, (a, b, a / b), Target::Ours(120.0));
            Ok(())
        });
    }
    if [LARGE_PRODUCE_LOAD, SMALL_PRODUCE_LOAD]
        .iter()
        .any(|load| plan.wants(load))
    {
        table.attempt("produce to three", |table| {
            produce(plan, &dir, &mut ours, java.as_mut(), table)
        });
    }
    if plan.wants(KILLED) {
        table.attempt(KILLED, |table| {
            leader_killed(plan, &mut ours, java.as_mut(), table)
        });
    }
    if plan.wants(CONTROLLER) {
        table.attempt(CONTROLLER, |table| {
            controller_killed(&mut ours, java.as_mut(), table)
        });
    }
    Ok(table)
}

fn produce(
    plan: &Plan,
    dir: &Path,
    ours: &mut Cluster<'_>,
    mut java: Option<&mut Cluster<'_>>,
    table: &mut Table,
) -> Result<()> {
    let leader = |cluster: &Cluster<'_>| -> Result<_> {
        KafkaLoad::connect(cluster.side(cluster.leader()?)?.addr, TOPIC, -1)
    };
    let (to_ours, to_java) = (leader(ours)?, java.as_deref().map(leader).transpose()?);
    let measured = |cluster: &mut Cluster<'_>, load| Measured {
        servers: std::mem::take(&mut cluster.brokers),
        load,
    };
    let mut pair = Pair {
        ours: measured(ours, to_ours),
        java: java
            .as_deref_mut()
            .zip(to_java)
            .map(|(java, load)| measured(java, load)),
        rounds: plan.rounds,
        time: plan.time,
    };
    let done = rounds(plan, dir, &mut pair, table);
    ours.brokers = pair.ours.servers;
    if let Some((java, measured)) = java.zip(pair.java) {
        java.brokers = measured.servers;
    }
    done
}

fn rounds(plan: &Plan, dir: &Path, pair: &mut Pair<KafkaLoad>, table: &mut Table) -> Result<()> {
    for (size, window) in [(1_000, 16), (64_000, 4)] {
        pair.warm_up(Kind::Writes, Duration::from_secs(3), &|load, until| {
            load.produce(size, window, until)
        })?;
    }
    if plan.wants(LARGE_PRODUCE_LOAD) {
        let c = pair.compare(
            LARGE_PRODUCE_LOAD,
            Kind::Writes,
            &mut || Ok(0.0),
            &|load, until| load.produce(64_000, 4, until),
        )?;
        let figure = "CPU s/GB, all brokers";
        table.row(&c, figure, Target::Ratio(0.25), Round::cpu_s_per_gb);
        table.latencies(&c, Target::None, Target::Ratio(0.25));
        follower(plan, dir, pair, table)?;
    }
    if plan.wants(SMALL_PRODUCE_LOAD) {
        let c = pair.compare(
            SMALL_PRODUCE_LOAD,
            Kind::Writes,
            &mut || Ok(0.0),
            &|load, until| load.produce(1_000, 16, until),
        )?;
        let (figure, sixth) = ("CPU us/request, all brokers", Target::Ratio(0.167));
        table.row(&c, figure, sixth, Round::cpu_us_per_operation);
        table.latencies(&c, Target::None, Target::Ratio(0.25));
    }
    Ok(())
}

/// Cost of a byte on a follower, as a multiple of a program that only receives and writes it.
fn follower(plan: &Plan, dir: &Path, pair: &mut Pair<KafkaLoad>, table: &mut Table) -> Result<()> {
    let mut keep = KeepProbe::new(dir, 64_000)?;
    let mut multiples = Vec::new();
    for _ in 0..plan.rounds {
        let bare = keep.cpu_s_per_gb(64_000, 4, Duration::from_millis(500))?;
        let java = or_nan(pair.java.as_mut(), |java| {
            follower_cpu_s_per_gb(java, Until::Time(plan.time))
        })?;
        let ours = follower_cpu_s_per_gb(&mut pair.ours, Until::Time(plan.time))?;
        multiples.push((ours / bare, java / bare));
    }
    let figure = "a follower's CPU, in those of a bare receive and write";
    table.plain(
        LARGE_PRODUCE_LOAD,
        figure,
        medians(&multiples),
        Target::Ours(2.0),
    );
    Ok(())
}

fn follower_cpu_s_per_gb(side: &mut Measured<KafkaLoad>, until: Until) -> Result<f64> {
    let leader = side.load.await_in_sync(BROKERS as usize)?.leader;
    let follower = leader % BROKERS;
    let pid = side.servers[follower as usize].pid();
    let before = process::cpu_time(pid)?;
    let mut round = side.round(|load| load.produce(64_000, 4, until))?;
    round.cpu = process::cpu_time(pid)? - before;
    Ok(round.cpu_s_per_gb())
}

fn leader_killed(
    plan: &Plan,
    ours: &mut Cluster<'_>,
    mut java: Option<&mut Cluster<'_>>,
    table: &mut Table,
) -> Result<()> {
    let mut pairs = Vec::new();
    for _ in 0..plan.rounds.min(3) {
        pairs.push((
            ours.lose_leader()?,
            or_nan(java.as_deref_mut(), Cluster::lose_leader)?,
        ));
    }
    let figure = "s to the next acknowledged record";
    table.plain(KILLED, figure, medians(&pairs), Target::Ours(1.0));
    Ok(())
}

fn controller_killed(
    ours: &mut Cluster<'_>,
    java: Option<&mut Cluster<'_>>,
    table: &mut Table,
) -> Result<()> {
    let replicas = BROKERS as i16;
    let theirs = java.as_deref().map_or(Ok(TOPICS), |java| {
        many::create(TOPICS, replicas, CREATION_TIMEOUT, || {
            java.controller(TOPIC)
        })
    });
    let topics = *theirs.as_ref().unwrap_or(&TOPICS);
    let made = many::create(topics, replicas, CREATION_TIMEOUT, || {
        ours.controller(TOPIC)
    })?;
    ensure!(
        made == topics,
        "only {made} of {topics} topics in {CREATION_TIMEOUT:?}"
    );
    let a = ours.lose_controller(topics)?;
    let theirs = theirs.and_then(|_| or_nan(java, |java| java.lose_controller(topics)));
    let b = theirs.as_ref().map_or(f64::NAN, |seconds| *seconds);
    let load = format!("{CONTROLLER}, {} partitions", topics * many::EACH);
    let figure = "s until all have a leader";
    table.plain(&load, figure, (a, b, a / b), Target::Ratio(0.2));
    // Ours has its figure, whatever has become of Apache's.
    theirs.map(drop).context("Apache's")
}
