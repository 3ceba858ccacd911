//! Three brokers of ours against three of Apache's, on three servers of ours each: records that all replicas have,
//! and the loss of the leader and of the controller.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks and makes folders")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::{Round, Until};
use harness::zk::{self, Ensemble};

use crate::cluster::{Cluster, SIZE};
use crate::installation::ON_ZOOKEEPER;
use crate::many;
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_GB, CPU_PER_REQUEST, Report};

const TOPIC: &str = "load";
const LARGE_PRODUCE_LOAD: &str = "produce 64 KB to three, 4 in flight";
const SMALL_PRODUCE_LOAD: &str = "produce 1 KB to three, 5 in flight";
const KILLED: &str = "leader killed";
const CONTROLLER: &str = "controller killed, 10000 partitions";
/// Of a thousand partitions each.
const TOPICS: i32 = 10;
/// Time limit for the surviving brokers after a kill.
const FAILOVER_TIMEOUT: Duration = Duration::from_mins(2);

/// Starts three `zk-server` and the brokers on them.
fn start<'a>(plan: &'a Plan, program: Program, dir: &Path) -> Result<(Cluster<'a>, Ensemble)> {
    let mut ensemble = Ensemble::local(&dir.join(program.key()), 3, 0);
    ensemble.start_all(&[zk::Kind::Ours; 3]);
    let cluster = Cluster::start(plan, program, dir, &ensemble.addrs(), "")?;
    Ok((cluster, ensemble))
}

impl Cluster<'_> {
    /// Leader of the load's partition when all replicas are in sync; creates the topic if it is missing.
    fn leader(&self) -> Result<i32> {
        let mut controller = self.controller(TOPIC)?;
        if controller.state()?.is_none() {
            controller.create_topic(SIZE as i16)?;
        }
        Ok(controller.await_in_sync(SIZE as usize)?.leader)
    }

    /// Kills a broker, and starts it again. Returns the seconds until `is_over` of a survivor's address.
    fn lose(&mut self, id: i32, is_over: &dyn Fn(SocketAddr) -> bool) -> Result<f64> {
        let survivors: Vec<_> = (1..=SIZE)
            .filter(|&other| other != id)
            .map(|other| Ok(self.side(other)?.addr))
            .collect::<Result<_>>()?;
        self.brokers[id as usize - 1].kill()?;
        let begun = Instant::now();
        while !survivors.iter().any(|&addr| is_over(addr)) {
            ensure!(
                begun.elapsed() < FAILOVER_TIMEOUT,
                "nobody has taken over from broker {id} in {FAILOVER_TIMEOUT:?}"
            );
            // The survivors need the processors.
            std::thread::sleep(Duration::from_millis(5));
        }
        let seconds = begun.elapsed().as_secs_f64();
        self.brokers[id as usize - 1] = self.files[id as usize - 1].start()?;
        Ok(seconds)
    }

    /// From kill -9 of the leader to the next record that all replicas in sync have.
    fn lose_leader(&mut self) -> Result<f64> {
        let leader = self.leader()?;
        self.lose(leader, &|addr| {
            let load = KafkaLoad::connect(addr, TOPIC, -1);
            load.and_then(|mut load| load.produce(1_000, 1, Until::Count(1))).is_ok()
        })
    }

    /// Measures from kill -9 of the controller until a survivor knows a live leader for each partition of `topics` topics.
    fn lose_controller(&mut self, topics: i32) -> Result<f64> {
        let mut client = self.controller(TOPIC)?;
        crate::measure::wait_for("all replicas in sync", || {
            many::are_led(&mut client, topics, None, SIZE as usize)
        })?;
        let controller = client.await_controller()?;
        self.lose(controller, &|addr| {
            let load = KafkaLoad::connect(addr, TOPIC, -1);
            load.and_then(|mut load| many::are_led(&mut load, topics, Some(controller), 1))
                .unwrap_or(false)
        })
    }
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Brokers, load);
    if ![SMALL_PRODUCE_LOAD, LARGE_PRODUCE_LOAD, KILLED, CONTROLLER].into_iter().any(wants) {
        return Ok(());
    }
    let programs = plan.programs(&ON_ZOOKEEPER);
    let mut clusters = Each::try_new(&programs, |program| start(plan, program, dir))?;
    let mut sides = clusters.try_map(|_, (cluster, _)| {
        let mut load = KafkaLoad::connect(cluster.side(cluster.leader()?)?.addr, TOPIC, -1)?;
        load.await_append()?;
        Ok(Measured::new(&cluster.brokers, load))
    })?;
    let per_request: fn(&Round) -> f64 = Round::cpu_us_per_operation;
    for (name, size, window, metric, cpu) in [
        (SMALL_PRODUCE_LOAD, 1_000, 5, CPU_PER_REQUEST, per_request),
        (LARGE_PRODUCE_LOAD, 64_000, 4, CPU_PER_GB, Round::cpu_s_per_gb),
    ] {
        if wants(name) {
            let produce = |load: &mut KafkaLoad, until| load.produce(size, window, until);
            let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
            report.add(name, metric, &rounds, cpu);
            report.add_latencies(name, &rounds);
        }
    }
    if wants(KILLED) {
        let rounds = clusters.rounds(plan.rounds, |_, (cluster, _)| cluster.lose_leader())?;
        report.add_values(KILLED, "s to the next acknowledged record", &rounds, |&s| s);
    }
    if wants(CONTROLLER) {
        clusters.try_map(|_, (cluster, _)| {
            many::create(TOPICS, SIZE as i16, || cluster.controller(TOPIC))
        })?;
        let lose = |_, (cluster, _): &mut (Cluster, _)| cluster.lose_controller(TOPICS);
        let rounds = clusters.rounds(plan.rounds, lose)?;
        report.add_values(CONTROLLER, "s until all have a leader", &rounds, |&s| s);
    }
    Ok(())
}
