//! Consumers of old records, which our broker checks before it sends them.

#![allow(clippy::disallowed_methods, reason = "touches segments, and reads the clock")]

mod consumer;

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};

use crate::installation::{ON_ZOOKEEPER, Single};
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_GB, Report};
use consumer::Consumer;

pub(crate) const LARGE_BATCHES: &str = "catching up, default limits";
pub(crate) const TINY_BATCHES: &str = "catching up, batches of 170 bytes";

/// Name, the bytes of a batch's values, and the batches of each partition. One value of 100 bytes gives a batch of 170.
const LOADS: [(&str, usize, u64); 2] = [(LARGE_BATCHES, 64_000, 160), (TINY_BATCHES, 100, 24_000)];
const PARTITIONS: i32 = 32;

/// Restores the default interval of retention, which the other loads shorten.
const LINES: &str = "log.retention.check.interval.ms=300000";
/// After this time, our broker no longer sends a new record without a check.
const FRESH_TIME: Duration = Duration::from_secs(11);

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Reads, [LARGE_BATCHES, TINY_BATCHES]) {
        return Ok(());
    }

    let start = |program| Single::start(plan, program, dir, LINES);
    let brokers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?;
    let mut histories = Vec::new();
    for (load, size, batches) in LOADS {
        if plan.wants(Group::Reads, load) {
            let batches = plan.shrunk(batches);
            let sides = brokers.try_map(|_, single| History::write(single, size, batches))?;
            histories.push((load, sides));
        }
    }
    std::thread::sleep(FRESH_TIME);

    for (load, mut sides) in histories {
        let rounds = compare(plan, &mut sides, Kind::Timed, &|log, until| log.read(until))?;
        report.add(load, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
    }
    Ok(())
}

/// A topic whose partitions have the same records, in one segment each.
#[derive(Debug)]
struct History {
    addr: SocketAddr,
    topic: String,
    segments: Vec<File>,
    end_offset: i64,
}

impl History {
    fn write(single: &Single, size: usize, batches: u64) -> Result<Measured<Self>> {
        let addr = single.broker.addr;
        let topic = format!("history-{size}");
        let mut producer = KafkaLoad::connect(addr, &topic, 1)?;
        producer.create(&kafka_load::topic(&topic, PARTITIONS, 1, &[]))?;

        let mut segments = Vec::new();
        for partition in 0..PARTITIONS {
            producer.partition = partition;
            producer.await_append()?;
            let name = format!("{topic}-{partition}/{:020}.log", 0);
            segments.push(File::open(single.files.logs().join(name))?);
        }

        for _ in 0..batches {
            let batch = kafka_load::batch(size)?;
            producer
                .append_to(&topic, (0..PARTITIONS).map(|partition| (partition, batch.clone())))?;
        }

        let (_, end_offset) = producer.offsets()?;
        Ok(Measured::new([&single.broker], Self { addr, topic, segments, end_offset }))
    }

    /// Reads the whole topic again and again.
    fn read(&self, until: Until) -> Result<Round> {
        let start = Instant::now();
        let mut round = Round::default();
        while until.left(start, round.operations) > 0 {
            round.bytes += self.catch_up()?;
            round.operations += 1;
        }
        Ok(round)
    }

    /// Two consumers take turns, and each reads one half of all partitions. Returns the bytes that they got.
    fn catch_up(&self) -> Result<u64> {
        // Without a new time, our broker would remember its checks of the previous pass.
        for segment in &self.segments {
            segment.set_modified(SystemTime::now())?;
        }

        let middle = self.end_offset / 2;
        let mut consumers = Vec::new();
        for offsets in [0..middle, middle..self.end_offset] {
            consumers.push(Consumer::connect(self.addr, &self.topic, 0..PARTITIONS, offsets)?);
        }

        let mut bytes = 0;
        while !consumers.is_empty() {
            for consumer in &mut consumers {
                bytes += consumer.fetch()?;
            }
            consumers.retain(|consumer| !consumer.is_done());
        }
        Ok(bytes)
    }
}
