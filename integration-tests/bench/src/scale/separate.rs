//! Jobs that have servers of their own.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::Until;
use harness::zk::ZkClient;

use super::jobs::{self, REPLICAS};
use super::meter::{Deadline, Meter};
use super::site::{LINES, Site, numbered};
use super::{admin, topics};
use crate::zk_load::ZkLoad;
use crate::zookeeper;

const WIDE_TOPIC_PARTITIONS: usize = 10;
/// Topics at both sizes of the job with many brokers, in which only the number of brokers grows.
const TOPICS_OF_MANY_BROKERS: usize = 120;
/// Brokers that start together. On one machine, more JVMs would not reach ZooKeeper within their timeout.
const BROKERS_PER_START: usize = 3;
const ZNODES_PER_FOLDER: usize = 1_000;

pub(super) fn create_topics(meter: &mut Meter, dir: &Path) -> Result<()> {
    let mut site = Site::new(meter, dir, LINES)?;
    site.start(&[1, 2, 3], Deadline::for_setup())?;

    let names = numbered("table", meter.scaled(jobs::TOPICS));
    meter.measure(jobs::CREATE, |deadline| {
        topics::create(&site, &names, jobs::PARTITIONS_PER_TOPIC, REPLICAS, deadline)
    })
}

pub(super) fn fill_one_broker(meter: &mut Meter, dir: &Path) -> Result<()> {
    let mut site = Site::new(meter, dir, LINES)?;
    site.start(&[1], Deadline::for_setup())?;

    let names = numbered("table", meter.scaled(jobs::TOPICS_OF_ONE_BROKER));
    meter.measure(jobs::ONE_BROKER, |deadline| {
        topics::create(&site, &names, WIDE_TOPIC_PARTITIONS, 1, deadline)
    })
}

pub(super) fn expire_segments(meter: &mut Meter, dir: &Path) -> Result<()> {
    let lines = "log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=100\n\
        log.index.size.max.bytes=4096";
    let mut site = Site::new(meter, dir, lines)?;
    site.start(&[1], Deadline::for_setup())?;

    // Each record fills a segment, and each segment gets a snapshot of the producers.
    let mut load = KafkaLoad::connect(site.addr(1)?, "rolled", 1)?;
    load.create(&kafka_load::topic("rolled", 1, 1, &[("segment.bytes", "1500")]))?;
    load.await_append()?;
    load.produce(1_000, 16, Until::Count(meter.scaled(jobs::SEGMENTS) as u64 - 1))?;

    meter.measure(jobs::RETENTION, |deadline| {
        admin::set_retention(&mut load, &["rolled".into()], "1")?;
        deadline.retry(|| {
            let (start, end) = load.offsets()?;
            ensure!(start == end && end > 0, "the log has the offsets {start} to {end}");
            Ok(())
        })
    })
}

pub(super) fn start_many_brokers(meter: &mut Meter, dir: &Path) -> Result<()> {
    let mut site = Site::new(meter, dir, LINES)?;
    let count = meter.scaled(jobs::BROKER_COUNT).max(REPLICAS);
    let ids: Vec<i32> = (1..).take(count).collect();
    let names = numbered("table", TOPICS_OF_MANY_BROKERS.div_ceil(meter.plan.shrink.get()));

    meter.measure(jobs::BROKERS, |deadline| {
        for ids in ids.chunks(BROKERS_PER_START) {
            site.start(ids, deadline)?;
        }
        topics::create(&site, &names, WIDE_TOPIC_PARTITIONS, REPLICAS, deadline)
    })
}

pub(super) fn fill_zookeeper(meter: &mut Meter, parent: &Path) -> Result<()> {
    let dir = tempfile::tempdir_in(parent)?;
    let Meter { plan, program, .. } = *meter;
    let start = || zookeeper::start(plan, program, dir.path(), "");
    let mut server = start()?;

    let folders = meter.scaled(jobs::ZNODES).div_ceil(ZNODES_PER_FOLDER);
    meter.measure(jobs::CREATE_ZNODES, |deadline| {
        let mut load = ZkLoad::connect(server.addr)?;
        for folder in 0..folders {
            ensure!(!deadline.remaining().is_zero(), "{folder} of {folders} folders are full");
            load.create(ZNODES_PER_FOLDER as u64, ZNODES_PER_FOLDER, |number, path| {
                let _ = match number {
                    0 => write!(path, "/m{folder}"),
                    _ => write!(path, "/m{folder}/n{number}"),
                };
            })?;
        }
        Ok(())
    })?;

    server.stop()?;
    let server = meter.measure(jobs::LOAD_ZNODES, |_| start())?;

    let last = format!("/m{}/n{}", folders - 1, ZNODES_PER_FOLDER - 1);
    let znode = ZkClient::connect(server.addr, 30_000).and_then(|mut client| client.synced(&last));
    ensure!(matches!(znode, Ok(Some(_))), "{last} is missing after the start");
    Ok(())
}
