//! Compaction: what a GB costs.
//!
//! The load "compaction": the benchmark writes 266 MB to a new topic, with each key four times on average. Then it sets
//! `cleanup.policy=compact`.

#![allow(clippy::disallowed_methods, reason = "reads the clock and looks at segments")]

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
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

use crate::installation::Single;
use crate::measure::Measured;
use crate::plan::Plan;
use crate::program::Each;
use crate::report::{CPU_PER_GB, Report};
use crate::warm_up::until_warm;

pub(crate) const LOAD: &str = "compaction";

/// Number of batches in a log. Each has 64 records of 1,000 bytes, 266 MB in total.
const BATCHES: usize = 4_096;
const RECORDS: usize = 64;
/// Each is written four times on average.
const KEYS: usize = BATCHES * RECORDS / 4;

/// Batches that are built before they are sent.
const BATCHES_PER_SEND: usize = 256;

/// A cleaner that had nothing to do looks again so soon.
pub(super) const LINES: &str = "log.cleaner.backoff.ms=100";

const LOAD_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) fn run(plan: &Plan, brokers: &Each<Single>, report: &mut Report) -> Result<()> {
    let mut sides = brokers.try_map(|program, single| {
        let load = Compacting { addr: single.broker.addr, logs: single.files.logs(), filled: 0 };
        let mut side = Measured::new([&single.broker], load);
        if program.is_java() {
            until_warm(&side.pids.clone(), || compact(&mut side))?;
        }
        Ok(side)
    })?;
    let rounds = sides.rounds(plan.rounds, |_, side| compact(side))?;
    report.add(LOAD, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
    Ok(())
}

/// From the moment when a log may be compacted until it is.
fn compact(side: &mut Measured<Compacting>) -> Result<Round> {
    let log = side.load.fill()?;
    side.round(|load| {
        let begun = Instant::now();
        load.allow(&log)?;
        while !log.is_compacted() {
            ensure!(begun.elapsed() < LOAD_TIMEOUT, "{} is not compacted", log.topic);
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

/// A broker that gets logs to compact, one after the other.
#[derive(Debug)]
struct Compacting {
    addr: SocketAddr,
    logs: PathBuf,
    filled: usize,
}

/// A log that has not been compacted yet.
#[derive(Debug)]
struct Dirty {
    topic: String,
    /// files and bytes of its segments, but for the last one, which no cleaner touches
    sealed: Vec<(PathBuf, u64)>,
}

impl Compacting {
    /// A new topic. All of them have the same records, on each broker.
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
        // An append without a key could not be compacted.
        crate::measure::wait_for("the first append", || {
            Ok(load.append_to(&topic, [(0, batch(&mut Rng::new(1))?)]).is_ok())
        })?;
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
        Ok(Dirty { topic, sealed: segments })
    }

    /// From now on the log may be compacted.
    fn allow(&self, log: &Dirty) -> Result<()> {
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
        let answer = KafkaLoad::connect(self.addr, &log.topic, 1)?.call(1, &request)?;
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
