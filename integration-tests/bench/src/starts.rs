//! Starts of one broker that holds 5 GB in 1,000 segments, none of which is in the page cache.

#![allow(clippy::disallowed_methods, reason = "works on the files of a stopped broker")]

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::process::counter;
use harness::load::round::Until;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

use crate::installation::Single;
use crate::measure::sleep_until;
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;
use crate::zookeeper::remove_znode;

pub(crate) const AFTER_STOP: &str = "start with 5 GB after a clean stop";
pub(crate) const AFTER_POWER_CUT: &str = "start with 5 GB after a power cut";
pub(crate) const SECONDS: &str = "s until each partition has accepted a record";
pub(crate) const READ: &str = "MB read from the disk";

const TOPIC: &str = "readings";
const PARTITIONS: i32 = 50;
const BATCH_BYTES: usize = 64_000;
/// Each partition has 19 closed segments of 4 MB, and an active one of 24 MB.
const CLOSED_SEGMENTS: u64 = 19;
const BATCHES_PER_CLOSED_SEGMENT: u64 = 63;
const BATCHES_PER_ACTIVE_SEGMENT: u64 = 375;

/// Restores the default interval of retention, which the other loads shorten.
const LINES: &str = "log.retention.check.interval.ms=300000";
/// Sensors take days for these records. So our broker gets time for the syncs that it would have made meanwhile. Apache's makes none.
const SECONDS_BEFORE_POWER_CUT: u64 = 70;
const MAX_CLEAN_STOPS: usize = 3;

struct Start {
    seconds: f64,
    megabytes: f64,
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Logs, [AFTER_STOP, AFTER_POWER_CUT]) {
        return Ok(());
    }

    // The rest of a segment is too small for a further batch, but holds a partition's first record.
    let batch_bytes = kafka_load::batch(BATCH_BYTES)?.len() as u64;
    let segment_bytes = BATCHES_PER_CLOSED_SEGMENT * batch_bytes + batch_bytes / 2;
    let small_segments = format!("{LINES}\nlog.segment.bytes={segment_bytes}");

    // Apache's broker is filled last, while ours waits for the power cut.
    let programs = plan.programs(&[Program::Ours, Program::Baseline, Program::Apache]);
    let mut power_cut = Instant::now();
    let mut brokers = Each::try_new(&programs, |program| {
        let mut single = Single::start(plan, program, dir, &small_segments)?;
        fill(&mut single)?;
        if !program.is_java() {
            power_cut = Instant::now() + Duration::from_secs(plan.shrunk(SECONDS_BEFORE_POWER_CUT));
        }
        Ok(single)
    })?;

    // The power cut comes first and only once, because each stop or start may leave less to check for the next start.
    if plan.wants(Group::Logs, AFTER_POWER_CUT) {
        sleep_until(power_cut);
        brokers.try_map_mut(|_, single| cut_power(single))?;
        let rounds = brokers.rounds(1, |_, single| start_cold(single))?;
        add_rows(report, AFTER_POWER_CUT, &rounds);
    }

    if plan.wants(Group::Logs, AFTER_STOP) {
        let rounds = (0..plan.rounds.min(MAX_CLEAN_STOPS)).map(|number| {
            brokers.try_map_mut(|_, single| single.broker.stop())?;
            brokers.round(number, |_, single| start_cold(single))
        });
        add_rows(report, AFTER_STOP, &rounds.collect::<Result<Vec<_>>>()?);
    }
    Ok(())
}

fn add_rows(report: &mut Report, load: &str, rounds: &[Each<Start>]) {
    report.add_values(load, SECONDS, rounds, |start| start.seconds);
    report.add_values(load, READ, rounds, |start| start.megabytes);
}

/// Writes the closed segments, restarts the broker with the default size of segments, and writes the active ones.
fn fill(single: &mut Single) -> Result<()> {
    let plan = single.files.plan;
    let closed_segments = plan.shrunk(CLOSED_SEGMENTS);

    let mut client = KafkaLoad::connect(single.broker.addr, TOPIC, -1)?;
    client.create(&kafka_load::topic(TOPIC, PARTITIONS, 1, &[]))?;
    append_to_each(single.broker.addr, closed_segments * BATCHES_PER_CLOSED_SEGMENT + 1)?;

    single.broker.stop()?;
    single.files.lines = LINES;
    single.broker = single.files.start()?;
    append_to_each(single.broker.addr, plan.shrunk(BATCHES_PER_ACTIVE_SEGMENT))?;

    let mut segments = list_files(&single.files.logs())?;
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    let expected = (closed_segments as usize + 1) * PARTITIONS as usize;
    ensure!(segments.len() == expected, "the logs have {} of {expected} segments", segments.len());
    Ok(())
}

fn append_to_each(addr: SocketAddr, batches: u64) -> Result<()> {
    for partition in 0..PARTITIONS {
        let mut producer = KafkaLoad::connect(addr, TOPIC, -1)?;
        producer.partition = partition;
        producer.await_append()?;
        producer.produce(BATCH_BYTES, 4, Until::Count(batches))?;
    }
    Ok(())
}

/// Kills the broker, and removes what would have ended with the boot and with its session.
fn cut_power(single: &mut Single) -> Result<()> {
    single.broker.kill()?;
    remove_znode(&single.coordinator, "/controller")?;
    remove_znode(&single.coordinator, &format!("/brokers/ids/{}", single.files.id))?;

    // Apache's broker treats every kill as a power cut.
    if !single.files.program.is_java() {
        for name in [".boot-id", ".zookeeper-session"] {
            fs::remove_file(single.files.logs().join(name))?;
        }
    }
    Ok(())
}

fn start_cold(single: &mut Single) -> Result<Start> {
    // Linux drops only clean pages.
    nix::unistd::sync();
    for path in list_files(&single.files.logs())? {
        posix_fadvise(File::open(path)?, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
    }

    single.broker = single.files.start_until(accepts_records)?;
    let bytes = counter(single.broker.pid(), "io", "read_bytes:")?;
    ensure!(bytes > 0, "the files stay in memory; name a folder on a disk with --dir");
    Ok(Start { seconds: single.broker.ready.as_secs_f64(), megabytes: bytes as f64 / 1e6 })
}

fn accepts_records(addr: SocketAddr) -> bool {
    let appended = KafkaLoad::connect(addr, TOPIC, -1).and_then(|mut producer| {
        let batch = kafka_load::batch(100)?;
        producer.append_to(TOPIC, (0..PARTITIONS).map(|partition| (partition, batch.clone())))
    });
    if appended.is_err() {
        // The starting broker needs the processor.
        std::thread::sleep(Duration::from_millis(10));
    }
    appended.is_ok()
}

fn list_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(list_files(&path)?);
        } else if path.is_file() {
            files.push(path);
        }
    }
    Ok(files)
}
