//! Appends that cost more than their bytes: compressed ones, those for which consumers wait, and those next to slow syncs.

#![allow(clippy::disallowed_methods, reason = "switches the slow syncs on and off")]

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use harness::load::kafka_load::{self, KafkaLoad, SHORT_RETENTION};
use harness::load::round::{Round, Until};
use harness::rng::Rng;
use proto::records::{BatchBuilder, BatchOptions, Compression};

use super::consumer::Consumer;
use super::create;
use crate::installation::Single;
use crate::measure::{Kind, Measured, compare, warm_up};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_REQUEST, Report};

pub(crate) const LZ4: &str = "1000 tiny records in lz4";
pub(crate) const ZSTD: &str = "1000 tiny records in zstd";
pub(crate) const GZIP: &str = "1000 tiny records in gzip";
pub(crate) const AWAITED: &str = "20 consumers with fetch.min.bytes";
pub(crate) const BESIDE_SYNCS: &str = "produce next to flush.messages=1";
pub(super) const LOADS: [&str; 5] = [LZ4, ZSTD, GZIP, AWAITED, BESIDE_SYNCS];

const AWAITED_TOPIC: &str = "awaited";
const WAITING_CONSUMERS: usize = 20;
const MIN_BYTES: u64 = 1_000_000;
const AWAITED_RECORD_BYTES: usize = 500;

const SYNCED_PARTITIONS: i32 = 6;
const UNSYNCED_PARTITIONS: i32 = 4;
const UNSYNCED_INTERVAL: Duration = Duration::from_millis(3);

/// While the file `switch` exists, the brokers' syncs are slow.
pub(super) fn run(
    plan: &Plan,
    brokers: &Each<Single>,
    switch: &Path,
    report: &mut Report,
) -> Result<()> {
    let wants = |load| plan.wants(Group::Reads, load);

    if wants(BESIDE_SYNCS) {
        report.add_latencies(BESIDE_SYNCS, &beside_syncs(plan, brokers, switch)?);
    }

    if wants(AWAITED) {
        let mut sides = brokers.try_map(|_, Single { broker, .. }| {
            Ok(Measured::new([broker], Awaited::prepare(broker.addr)?))
        })?;
        let rounds = compare(plan, &mut sides, Kind::Timed, &|load, _| load.fill_one_answer())?;
        report.add(AWAITED, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
    }

    for (load, codec) in
        [(LZ4, Compression::Lz4), (ZSTD, Compression::Zstd), (GZIP, Compression::Gzip)]
    {
        if wants(load) {
            let mut sides = connect(brokers, codec.name(), 1)?;
            let batch = tiny_records(codec)?;
            let produce =
                |to: &mut Vec<KafkaLoad>, until| to[0].produce_batch(batch.clone(), 5, until);
            let rounds = compare(plan, &mut sides, Kind::Counted, &produce)?;
            report.add(load, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        }
    }
    Ok(())
}

fn connect(
    brokers: &Each<Single>,
    topic: &str,
    partitions: i32,
) -> Result<Each<Measured<Vec<KafkaLoad>>>> {
    brokers.try_map(|_, Single { broker, .. }| {
        Ok(Measured::new([broker], create(broker.addr, topic, partitions, &SHORT_RETENTION)?))
    })
}

/// Returns a batch with the readings of sensors, of about 20 bytes each.
fn tiny_records(compression: Compression) -> Result<Vec<u8>> {
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..Default::default() });
    let mut rng = Rng::new(1);
    let now_ms = kafka_load::now_ms()?;
    for index in 0..1000 {
        let value = format!(r#"{{"id":{},"t":{}}}"#, rng.below(100), rng.below(10_000));
        builder.append(now_ms + index / 100, None, Some(value.as_bytes()), std::iter::empty());
    }
    Ok(builder.build()?)
}

/// A producer, and consumers that wait at the end of its partition.
struct Awaited {
    producer: KafkaLoad,
    consumers: Vec<Consumer>,
}

impl Awaited {
    fn prepare(addr: SocketAddr) -> Result<Self> {
        let mut producer = create(addr, AWAITED_TOPIC, 1, &[])?.remove(0);
        let (_, end) = producer.offsets()?;

        let mut consumers = Vec::new();
        for _ in 0..WAITING_CONSUMERS {
            let mut consumer = Consumer::connect(addr, AWAITED_TOPIC, 0..1, end..i64::MAX)?;
            consumer.request.min_bytes = MIN_BYTES as i32;
            consumer.request.max_wait_ms = 50_000;
            consumers.push(consumer);
        }
        Ok(Self { producer, consumers })
    }

    fn fill_one_answer(&mut self) -> Result<Round> {
        self.consumers.iter_mut().try_for_each(Consumer::ask)?;

        let batch = kafka_load::batch(AWAITED_RECORD_BYTES)?;
        let count = MIN_BYTES.div_ceil(batch.len() as u64);
        let round = self.producer.produce_batch(batch, 1, Until::Count(count))?;

        for consumer in &mut self.consumers {
            let bytes = consumer.receive()?;
            ensure!(bytes >= MIN_BYTES, "an answer has only {bytes} bytes");
        }
        Ok(round)
    }
}

fn beside_syncs(plan: &Plan, brokers: &Each<Single>, switch: &Path) -> Result<Vec<Each<Round>>> {
    let mut sides = brokers.try_map(|_, Single { broker, .. }| {
        let unsynced = create(broker.addr, "clicks", UNSYNCED_PARTITIONS, &SHORT_RETENTION)?;
        let synced =
            create(broker.addr, "payments", SYNCED_PARTITIONS, &[("flush.messages", "1")])?;
        Ok(Measured::new([broker], (unsynced, synced)))
    })?;
    warm_up(plan, &mut sides, &|(unsynced, _), until| unsynced[0].produce(100, 5, until))?;

    std::fs::write(switch, "")?;
    let rounds = sides.rounds(plan.rounds, |_, side| {
        side.round(|(unsynced, synced)| produce_to_both(unsynced, synced, plan.time))
    })?;
    ensure!(switch.metadata()?.len() > 0, "no sync was slow");
    std::fs::remove_file(switch)?;
    Ok(rounds)
}

/// Returns the round of the producers that need no sync.
fn produce_to_both(
    unsynced: &[KafkaLoad],
    synced: &mut [KafkaLoad],
    time: Duration,
) -> Result<Round> {
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for producer in synced {
            threads.push(scope.spawn(move || producer.produce(100, 1, Until::Time(time))));
        }

        let count = time.div_duration_f64(UNSYNCED_INTERVAL).ceil() as u32;
        let round = kafka_load::produce_paced(unsynced, 1, UNSYNCED_INTERVAL, count);
        for thread in threads {
            thread.join().map_err(|_| anyhow!("a producer panicked"))??;
        }
        round
    })
}
