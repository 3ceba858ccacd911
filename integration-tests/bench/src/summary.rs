//! The rows that the manual shows, whose loads are those of a run without options, and the goals of all loads.

use crate::kafka::{self, cleaning, transactions};
use crate::program::Program;
use crate::report::{CPU_PER_GB, CPU_PER_REQUEST, P50, P99, P999, RESIDENT};
use crate::{
    groups, logs, reads, returns, scale, scrub, sensors, speed, starts, temporary, zookeeper,
};

pub(crate) struct Headline {
    pub(crate) load: &'static str,
    pub(crate) metric: &'static str,
    pub(crate) label: &'static str,
    pub(crate) unit: &'static str,
}

const fn headline(
    load: &'static str,
    metric: &'static str,
    label: &'static str,
    unit: &'static str,
) -> Headline {
    Headline { load, metric, label, unit }
}

#[rustfmt::skip]
pub(crate) const HEADLINES: [Headline; 12] = [
    headline(sensors::LOAD, RESIDENT, "50 sensors: memory of a broker", "MiB"),
    headline(sensors::LOAD, sensors::CPU, "50 sensors: a broker's share of one core", "%"),
    headline(sensors::LOAD, sensors::DAILY_WRITES, "50 sensors: writes to a disk in a day", "MB"),
    headline(starts::AFTER_STOP, starts::SECONDS, "start with 5 GB after a clean stop: time", "s"),
    headline(starts::AFTER_STOP, starts::READ, "start with 5 GB after a clean stop: reads", "MB"),
    headline(starts::AFTER_POWER_CUT, starts::SECONDS, "start with 5 GB after a power cut: time", "s"),
    headline(starts::AFTER_POWER_CUT, starts::READ, "start with 5 GB after a power cut: reads", "MB"),
    headline(reads::TINY_BATCHES, CPU_PER_GB, "catching up on batches of 170 bytes: CPU time of a GB", "s"),
    headline(reads::LARGE_BATCHES, CPU_PER_GB, "catching up on batches of 64 KB: CPU time of a GB", "s"),
    headline(kafka::SMALL_PRODUCE, CPU_PER_REQUEST, "produce 1 KB, 5 in flight: CPU time of each", "us"),
    headline(kafka::LARGE_PRODUCE, CPU_PER_GB, "produce 64 KB: CPU time of a GB", "s"),
    headline(zookeeper::START, RESIDENT, "ZooKeeper, idle: memory", "MiB"),
];

/// The rows of the manual's second table, which the chart does not have.
#[rustfmt::skip]
pub(crate) const DETAILS: [Headline; 11] = [
    headline(returns::AFTER_POWER_CUT, returns::SECONDS, "six servers on simulated Pis: first write after a power cut", "s"),
    headline(returns::AFTER_SCRIPT, returns::SECONDS, "six servers on simulated Pis: first write after the stop script", "s"),
    headline(sensors::SHARED_PARTITIONS, sensors::DAILY_WRITES, "50 sensors in five partitions: writes to a disk in a day", "MB"),
    headline(sensors::LOAD, P50, "50 sensors: median time until three replicas have a record", "ms"),
    headline(sensors::LOAD, sensors::COMPILERS, "50 sensors: further share of a core for a broker's JIT compilers", "%"),
    headline(kafka::SMALL_PRODUCE, P99, "produce 1 KB, 5 in flight: p99", "ms"),
    headline(logs::UNSYNCED, P50, "produce 1 KB without `log.flush.before.ack`: median", "ms"),
    headline(logs::SYNCED, P50, "produce 1 KB with `log.flush.before.ack`: median", "ms"),
    headline(logs::SYNCED, CPU_PER_REQUEST, "produce 1 KB with `log.flush.before.ack`: CPU time of each", "us"),
    headline(zookeeper::GETS, CPU_PER_REQUEST, "ZooKeeper, reads, 64 in flight: CPU time of each", "us"),
    headline(zookeeper::SETS, CPU_PER_REQUEST, "ZooKeeper, writes, 64 in flight: CPU time of each", "us"),
];

/// An upper limit for a figure of ours.
pub(crate) struct Goal {
    pub(crate) load: &'static str,
    pub(crate) metric: &'static str,
    /// The limit is a multiple of this program's figure, or else absolute.
    pub(crate) next_to: Option<Program>,
    pub(crate) limit: f64,
}

const fn goal(
    load: &'static str,
    metric: &'static str,
    next_to: Option<Program>,
    limit: f64,
) -> Goal {
    Goal { load, metric, next_to, limit }
}

const APACHE: Option<Program> = Some(Program::Apache);

const GOALS: [Goal; 12] = [
    goal(returns::AFTER_POWER_CUT, returns::SECONDS, None, 3.0),
    goal(starts::AFTER_POWER_CUT, starts::READ, None, 150.0),
    goal(reads::TINY_BATCHES, CPU_PER_GB, APACHE, 2.4),
    goal(kafka::SMALL_PRODUCE, CPU_PER_REQUEST, APACHE, 0.15),
    goal(speed::ONE.paced, P99, APACHE, 0.7),
    goal(speed::ONE.paced, P999, APACHE, 0.7),
    goal(speed::THREE.paced, P99, APACHE, 0.7),
    goal(speed::THREE.paced, P999, APACHE, 0.7),
    goal(speed::partitions::TO_CONSUMER, P99, APACHE, 0.5),
    goal(transactions::LOAD, transactions::CPU, APACHE, 0.25),
    goal(cleaning::LOAD, CPU_PER_GB, APACHE, 0.33),
    goal(zookeeper::START, RESIDENT, None, 8.0),
];

/// `--loads scrub` measures these. The goal for memory allows for the difference between two starts of the same broker.
const SCRUB_GOALS: [Goal; 4] = [
    goal(scrub::LOAD, scrub::CPU_RATIO, None, 1.3),
    goal(scrub::LOAD, scrub::P99_RATIO, None, 1.0),
    goal(scrub::LOAD, scrub::DAILY_WRITES, None, 1.0),
    goal(scrub::LOAD, scrub::MEMORY_RATIO, None, 1.05),
];

/// `--loads temporary` measures these.
pub(crate) const TEMPORARY_GOALS: [Goal; 3] = [
    goal(temporary::LOAD, temporary::TOPIC_TIME, None, 100.0),
    goal(temporary::LOAD, temporary::GROUP_TIME, None, 300.0),
    goal(temporary::LOAD, temporary::MEMORY, None, 35.0),
];

/// Load, metric and the bound on ours as a multiple of Kafka 4.4's. `--loads groups` measures them.
pub(crate) const GROUP_GOALS: [(&str, &str, Bound); 5] = [
    (groups::JOIN, groups::SHARE_TIME, Bound::AtMost(1.0)),
    (groups::JOIN, groups::TAKEN, Bound::AtMost(1.0)),
    (groups::HEARTBEAT, CPU_PER_REQUEST, Bound::AtMost(0.2)),
    (groups::QUEUE, groups::RECORD_RATE, Bound::AtLeast(1.0)),
    (groups::QUEUE, groups::RECORD_CPU, Bound::AtMost(0.5)),
];

/// Returns each load at full speed, with the lowest multiple of Apache's throughput that ours should have.
pub(crate) fn throughput_goals() -> impl Iterator<Item = (&'static str, f64)> {
    let across_network = speed::network::loads().map(|load| (load.name, load.goal));
    let level = speed::LEVEL_LOADS.map(|load| (load, 1.0));
    level.into_iter().chain([(speed::partitions::SMALL_RECORDS, 3.0)]).chain(across_network)
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

pub(crate) fn goals() -> impl Iterator<Item = Goal> {
    GOALS.into_iter().chain(SCRUB_GOALS).chain(TEMPORARY_GOALS)
}

pub(crate) fn has_load(load: &str) -> bool {
    HEADLINES.iter().chain(&DETAILS).any(|row| row.load == load)
        || speed::LOOPBACK_LOADS.contains(&load)
        || speed::network::loads().any(|row| row.name == load)
        || load == temporary::LOAD
        || scale::is_published(load)
}
