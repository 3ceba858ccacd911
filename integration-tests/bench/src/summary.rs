//! The rows that the manual shows, and the goals. Their loads are those of a run without options.

use crate::kafka::{self, cleaning, transactions};
use crate::program::Program;
use crate::reads::{history, producers};
use crate::report::{CPU_PER_GB, CPU_PER_REQUEST, FIRST_ANSWER, IDLE, P50, P99, RESIDENT};
use crate::{groups, large_znodes, logs, scrub, steady, tails, temporary, wear, zookeeper};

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
pub(crate) const HEADLINES: [Headline; 14] = [
    headline(zookeeper::START, RESIDENT, "ZooKeeper, idle: memory", "MiB"),
    headline(zookeeper::GETS, CPU_PER_REQUEST, "ZooKeeper, reads, 64 in flight: CPU time of each", "us"),
    headline(zookeeper::SETS, CPU_PER_REQUEST, "ZooKeeper, writes, 64 in flight: CPU time of each", "us"),
    headline(kafka::START, FIRST_ANSWER, "broker: start to the first answer", "s"),
    headline(kafka::START, RESIDENT, "broker, idle: memory", "MiB"),
    headline(kafka::SMALL_PRODUCE, CPU_PER_REQUEST, "produce 1 KB, 5 in flight: CPU time of each", "us"),
    headline(kafka::LARGE_PRODUCE, CPU_PER_GB, "produce 64 KB: CPU time of a GB", "s"),
    headline(tails::LOAD, P99, "produce 64 KB at full speed for 30 s: p99", "ms"),
    headline(history::CATCH_UP, CPU_PER_GB, "consumers catch up: CPU time of a GB", "s"),
    headline(transactions::LOAD, transactions::CPU, "transaction of 100 records: CPU time", "us"),
    headline(cleaning::LOAD, CPU_PER_GB, "compaction: CPU time of a GB", "s"),
    headline(steady::RATE, CPU_PER_REQUEST, "three brokers, 5,000 records/s: CPU time of a request", "us"),
    headline(steady::LONE, P50, "three brokers, one produce at a time: median", "ms"),
    headline(wear::ON_ONE, wear::DAILY_WRITES, "one record a second: writes to the disk in a day", "MB"),
];

/// The rows of the manual's second table, which the chart does not have.
#[rustfmt::skip]
pub(crate) const DETAILS: [Headline; 21] = [
    headline(kafka::START, IDLE, "broker, idle: CPU time of a second", "ms"),
    headline(history::SMALL_ANSWERS, CPU_PER_GB, "consumers catch up with answers of 2 MB: CPU time of a GB", "s"),
    headline(kafka::FETCH, CPU_PER_GB, "the same megabyte is fetched again: CPU time of a GB", "s"),
    headline(history::COLD, history::FIRST_READ, "400 cold partitions, first answer: bytes from the disk for each byte sent", ""),
    headline(history::COLD, history::WHOLE_READ, "400 cold partitions, all answers: bytes from the disk for each byte sent", ""),
    headline(producers::AWAITED, CPU_PER_REQUEST, "20 consumers wait with `fetch.min.bytes`: CPU time of an append", "us"),
    headline(history::STALLED, CPU_PER_REQUEST, "200 stalled consumers: CPU time of each", "us"),
    headline(producers::LZ4, CPU_PER_REQUEST, "1,000 tiny records in lz4: CPU time of a batch", "us"),
    headline(producers::ZSTD, CPU_PER_REQUEST, "1,000 tiny records in zstd: CPU time of a batch", "us"),
    headline(producers::GZIP, CPU_PER_REQUEST, "1,000 tiny records in gzip: CPU time of a batch", "us"),
    headline(tails::BURSTS, P99, "produce 64 KB at full speed for 4 s: p99", "ms"),
    headline(producers::BESIDE_SYNCS, P50, "produce next to a topic with `flush.messages=1` and syncs of 20 ms: median", "ms"),
    headline(logs::UNSYNCED, P50, "produce 1 KB without `log.flush.before.ack`: median", "ms"),
    headline(logs::SYNCED, P50, "produce 1 KB with `log.flush.before.ack`: median", "ms"),
    headline(logs::SYNCED, CPU_PER_REQUEST, "produce 1 KB with `log.flush.before.ack`: CPU time of each", "us"),
    headline(large_znodes::GET, CPU_PER_REQUEST, "ZooKeeper, get of 500 KB: CPU time", "us"),
    headline(large_znodes::CHILDREN, CPU_PER_REQUEST, "ZooKeeper, list of 100,000 children: CPU time", "us"),
    headline(large_znodes::WATCHERS, large_znodes::GROWTH, "ZooKeeper, 1,000 watchers read 800 KB: further memory", "MB"),
    headline(large_znodes::WATCHERS, large_znodes::CLOSED, "ZooKeeper, 1,000 watchers read 800 KB: closed clients", ""),
    headline(large_znodes::DELETED, large_znodes::FULL, "ZooKeeper, a million znodes: memory", "MiB"),
    headline(large_znodes::DELETED, large_znodes::KEPT, "ZooKeeper, within a minute of their deletion: memory", "MiB"),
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
const BARE: Option<Program> = Some(Program::Bare);

const GOALS: [Goal; 12] = [
    goal(steady::RATE, CPU_PER_REQUEST, BARE, 1.8),
    goal(steady::REPLICATED, steady::ALLOCATIONS, None, 25.0),
    goal(kafka::SMALL_PRODUCE, CPU_PER_REQUEST, APACHE, 0.15),
    goal(kafka::LARGE_PRODUCE, CPU_PER_GB, BARE, 1.15),
    goal(tails::LOAD, P99, APACHE, 1.0),
    goal(kafka::FETCH, CPU_PER_GB, BARE, 1.15),
    goal(transactions::LOAD, transactions::CPU, APACHE, 0.25),
    goal(cleaning::LOAD, CPU_PER_GB, APACHE, 0.33),
    goal(zookeeper::START, RESIDENT, None, 8.0),
    goal(kafka::START, RESIDENT, None, 12.0),
    goal(wear::ON_ONE, wear::DAILY_WRITES, None, 330.0),
    goal(wear::ON_THREE, wear::DAILY_WRITES, None, 330.0),
];

/// `--loads reads` measures these. A produce that waited for a slow sync would take 10 ms on average.
const READ_GOALS: [Goal; 14] = [
    goal(history::COLD, history::WHOLE_READ, None, 1.2),
    goal(history::CATCH_UP, CPU_PER_GB, APACHE, 1.0),
    goal(history::SMALL_ANSWERS, CPU_PER_GB, APACHE, 1.0),
    goal(producers::AWAITED, CPU_PER_REQUEST, APACHE, 0.4),
    goal(history::STALLED, CPU_PER_REQUEST, APACHE, 1.0),
    goal(producers::BESIDE_SYNCS, P50, None, 1.0),
    goal(producers::LZ4, CPU_PER_REQUEST, APACHE, 0.5),
    goal(producers::ZSTD, CPU_PER_REQUEST, APACHE, 0.5),
    goal(producers::GZIP, CPU_PER_REQUEST, APACHE, 0.5),
    goal(large_znodes::WATCHERS, large_znodes::GROWTH, None, 30.0),
    goal(large_znodes::WATCHERS, large_znodes::CLOSED, None, 0.0),
    goal(large_znodes::GET, CPU_PER_REQUEST, APACHE, 0.5),
    goal(large_znodes::CHILDREN, CPU_PER_REQUEST, APACHE, 0.5),
    goal(large_znodes::DELETED, large_znodes::KEPT, None, 50.0),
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

#[derive(Debug, Clone, Copy)]
pub(crate) enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

pub(crate) fn goals() -> impl Iterator<Item = Goal> {
    GOALS.into_iter().chain(READ_GOALS).chain(SCRUB_GOALS).chain(TEMPORARY_GOALS)
}

pub(crate) fn has_load(load: &str) -> bool {
    HEADLINES.iter().chain(&DETAILS).any(|row| row.load == load)
        || goals().any(|goal| goal.load == load)
        || GROUP_GOALS.iter().any(|goal| goal.0 == load)
}
