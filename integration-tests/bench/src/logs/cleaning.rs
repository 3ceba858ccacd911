//! Compaction: what a GB costs, and what producers to other topics notice of it.

#![allow(
    clippy::disallowed_methods,
    reason = "reads the clock and looks at segments"
)]

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use harness::rng::Rng;
use proto::kafka::ErrorCode;
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::records::{BatchBuilder, BatchOptions};

use crate::Plan;
use crate::kafka::{Installation, class_path};
use crate::measure::{Measured, settle, until_warm};
use crate::side::Side;
use crate::table::{Comparison, Table, Target, medians, or_nan};

pub(super) const LOAD: &str = "compaction";

/// Number of batches in a log. Each has 64 records of 1,000 bytes, 266 MB in total.
const BATCHES: usize = 4_096;
const RECORDS: usize = 64;
/// Each is written four times on average.
const KEYS: usize = BATCHES * RECORDS / 4;

/// Batches that are built before they are sent.
const BATCHES_PER_SEND: usize = 256;

/// A cleaner that had nothing to do looks again so soon.
const BACKOFF: Duration = Duration::from_millis(100);
const LINES: &str = "log.cleaner.backoff.ms=100";

const LOAD_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let mut ours = Compacting::start(plan, None, dir)?;
    let mut java = plan.with_java(|| Compacting::start(plan, Some(class_path()?), dir))?;
    if let Some(java) = &mut java {
        until_warm(|| {
            let second = Until::Time(Duration::from_secs(1));
            java.load.elsewhere.produce(1_000, 16, second)?;
            compact(java)
        })?;
    }
    let mut c = Comparison::new(LOAD);
    for _ in 0..plan.rounds {
        let java = java.as_mut().map(compact).transpose()?;
        c.push(compact(&mut ours)?, java);
    }
    table.row(&c, "CPU s/GB", Target::Ratio(0.333), Round::cpu_s_per_gb);

    let mut multiples = Vec::new();
    for _ in 0..plan.rounds {
        let java = or_nan(java.as_mut(), |java| multiple(java, plan.time))?;
        multiples.push((multiple(&mut ours, plan.time)?, java));
    }
    let figure = "p99 of produces to another topic, in those without compaction";
    table.plain(LOAD, figure, medians(&multiples), Target::Ours(2.0));
    Ok(())
}

/// From the moment when a log may be compacted until it is.
fn compact(side: &mut Measured<Compacting>) -> Result<Round> {
    let log = side.load.fill()?;
    side.round(|load| {
        let begun = Instant::now();
        load.allow(&log)?;
        while !log.is_compacted() {
            ensure!(
                begun.elapsed() < LOAD_TIMEOUT,
                "{} is not compacted",
                log.topic
            );
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Round {
            operations: 1,
            bytes: log.sealed.iter().map(|(_, bytes)| bytes).sum(),
            elapsed: begun.elapsed(),
            ..Round::default()
        })
    })
}

/// The p99 of produces during a compaction, in those without one.
fn multiple(side: &mut Measured<Compacting>, time: Duration) -> Result<f64> {
    let begun = Instant::now();
    let without = side.load.produce_until(|| begun.elapsed() >= time)?;
    let log = side.load.fill()?;
    side.servers
        .iter()
        .try_for_each(|side| settle(side.pid()))?;
    side.load.allow(&log)?;
    // The cleaner has begun then.
    std::thread::sleep(BACKOFF);
    let begun = Instant::now();
    let during = side
        .load
        .produce_until(|| log.is_compacted() || begun.elapsed() >= LOAD_TIMEOUT)?;
    ensure!(log.is_compacted(), "{} is not compacted", log.topic);
    Ok(during.percentile(0.99) / without.percentile(0.99))
}

/// A broker that gets logs to compact, one after the other.
#[derive(Debug)]
struct Compacting {
    addr: SocketAddr,
    logs: PathBuf,
    /// to a topic that stays as it is
    elsewhere: KafkaLoad,
    filled: usize,
    _zookeeper: Side,
}

/// A log that has not been compacted yet.
#[derive(Debug)]
struct Dirty {
    topic: String,
    /// files and bytes of its segments, but for the last one, which no cleaner touches
    sealed: Vec<(PathBuf, u64)>,
}

impl Compacting {
    fn start(plan: &Plan, java: Option<String>, dir: &Path) -> Result<Measured<Self>> {
        let (files, zookeeper) = Installation::alone(plan, java, dir, LINES)?;
        let broker = files.start()?;
        let load = Self {
            addr: broker.addr,
            logs: files.logs(),
            elsewhere: KafkaLoad::prepare(broker.addr, "load")?,
            filled: 0,
            _zookeeper: zookeeper,
        };
        let servers = vec![broker];
        Ok(Measured { servers, load })
    }

    /// A new topic. All of them have the same records, on both sides.
    fn fill(&mut self) -> Result<Dirty> {
        self.filled += 1;
        let topic = format!("filled-{}", self.filled);
        let mut load = KafkaLoad::connect(self.addr, &topic, 1)?;
        let configs = [
            ("segment.bytes", "16777216"),
            ("retention.ms", "-1"),
            // that, too, is part of a compaction
            ("file.delete.delay.ms", "0"),
        ];
        load.create(&kafka_load::topic(&topic, 1, 1, &configs))?;
        load.await_in_sync(1)?;
        let mut keys = Rng::new(1);
        for _ in 0..BATCHES / BATCHES_PER_SEND {
            let frames = (0..BATCHES_PER_SEND).map(|_| load.produce_frame(batch(&mut keys)?));
            let frames = frames.collect::<Result<Vec<_>>>()?;
            let mut frames = frames.iter();
            load.send(4, Until::Count(BATCHES_PER_SEND as u64), |out| {
                out.extend_from_slice(frames.next().map_or(&[], Vec::as_slice));
            })?;
        }
        let mut segments = Vec::new();
        for file in fs::read_dir(self.logs.join(format!("{topic}-0")))? {
            let file = file?;
            if file.path().extension().is_some_and(|e| e == "log") {
                segments.push((file.path(), file.metadata()?.len()));
            }
        }
        segments.sort();
        segments.pop();
        ensure!(!segments.is_empty(), "{topic} has one segment only");
        Ok(Dirty {
            topic,
            sealed: segments,
        })
    }

    /// Produces elsewhere, in short rounds between which it looks whether that is enough.
    fn produce_until(&mut self, is_enough: impl Fn() -> bool) -> Result<Round> {
        let mut all = Round::default();
        while all.latencies.is_empty() || !is_enough() {
            let short = Until::Time(Duration::from_millis(50));
            let round = self.elsewhere.produce(1_000, 16, short)?;
            all.latencies.extend(round.latencies);
        }
        all.latencies.sort_unstable();
        Ok(all)
    }

    /// From now on the log may be compacted.
    fn allow(&mut self, log: &Dirty) -> Result<()> {
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: 2,
                resource_name: log.topic.as_str().into(),
                configs: vec![AlterableConfig {
                    name: "cleanup.policy".into(),
                    config_operation: 0,
                    value: Some("compact".into()),
                    ..AlterableConfig::default()
                }],
                ..AlterConfigsResource::default()
            }],
            ..IncrementalAlterConfigsRequest::default()
        };
        let answer = self.elsewhere.call(1, &request)?;
        let code = answer.responses.first().map(|r| r.error_code);
        ensure!(code == Some(ErrorCode::NONE), "no compaction: {code:?}");
        Ok(())
    }
}

impl Dirty {
    /// Cleaners go from the oldest segment to the newest, and each gets smaller.
    fn is_compacted(&self) -> bool {
        self.sealed.last().is_some_and(|(path, bytes)| {
            let now = fs::metadata(path);
            now.is_ok_and(|now| now.len() < *bytes)
        })
    }
}

fn batch(keys: &mut Rng) -> Result<Vec<u8>> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    let now_ms = kafka_load::now_ms()?;
    for _ in 0..RECORDS {
        let key = (keys.below(KEYS) as u64).to_be_bytes();
        batch.append(now_ms, Some(&key), Some(&[b'x'; 1_000]), std::iter::empty());
    }
    Ok(batch.build()?)
}
