//! Consumers of old records, which our broker checks before it sends them.

#![allow(clippy::disallowed_methods, reason = "touches segments, and lets consumers stall")]

use std::fs::File;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use harness::load::process::counter;
use harness::load::round::{Round, Until};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

use super::consumer::{Consumer, DEFAULT_MAX_BYTES};
use crate::installation::Single;
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_GB, CPU_PER_REQUEST, Report};

pub(crate) const CATCH_UP: &str = "catching up, default limits";
pub(crate) const SMALL_ANSWERS: &str = "catching up, answers of 2 MB";
pub(crate) const STALLED: &str = "200 stalled consumers";
pub(crate) const COLD: &str = "400 cold partitions";
pub(super) const LOADS: [&str; 4] = [CATCH_UP, SMALL_ANSWERS, STALLED, COLD];

pub(crate) const FIRST_READ: &str = "bytes from the disk / bytes sent, first answer";
pub(crate) const WHOLE_READ: &str = "bytes from the disk / bytes sent";

const STALLED_CONSUMERS: i32 = 200;
const STALL_TIME: Duration = Duration::from_millis(200);
/// After this time, our broker no longer sends a new record without a check.
const FRESH_TIME: Duration = Duration::from_secs(11);

/// A topic whose partitions have the same records, in one segment each.
#[derive(Debug)]
struct History {
    addr: SocketAddr,
    topic: &'static str,
    segments: Vec<File>,
    end_offset: i64,
}

impl History {
    fn write(
        single: &Single,
        topic: &'static str,
        partitions: i32,
        batches: u64,
    ) -> Result<Measured<Self>> {
        let addr = single.broker.addr;
        let mut producers =
            super::create(addr, topic, partitions, &[("segment.index.bytes", "65536")])?;

        let mut segments = Vec::new();
        for producer in &mut producers {
            producer.produce(64_000, 4, Until::Count(batches))?;
            let name = format!("{topic}-{}/{:020}.log", producer.partition, 0);
            segments.push(File::open(single.files.logs().join(name))?);
        }

        let (_, end_offset) = producers[0].offsets()?;
        Ok(Measured::new([&single.broker], Self { addr, topic, segments, end_offset }))
    }

    /// Gives the segments a new time. Our broker would otherwise remember its checks of the previous round.
    fn touch(&self) -> Result<()> {
        Ok(self.segments.iter().try_for_each(|file| file.set_modified(SystemTime::now()))?)
    }

    /// Two consumers take turns, and each reads one half of all partitions.
    fn catch_up(&self, max_bytes: i32) -> Result<Round> {
        self.touch()?;
        let middle = self.end_offset / 2;
        let mut consumers = Vec::new();
        for offsets in [0..middle, middle..self.end_offset] {
            let mut consumer =
                Consumer::connect(self.addr, self.topic, 0..self.segments.len() as i32, offsets)?;
            consumer.request.max_bytes = max_bytes;
            consumers.push(consumer);
        }

        let mut round = Round { operations: 1, ..Round::default() };
        while !consumers.is_empty() {
            for consumer in &mut consumers {
                consumer.ask()?;
                round.bytes += consumer.receive()?;
            }
            consumers.retain(|consumer| !consumer.is_done());
        }
        Ok(round)
    }

    /// Each consumer fetches the beginning of all partitions, reads nothing of the answer, and later disconnects.
    fn stall(&self) -> Result<Round> {
        self.touch()?;
        let mut consumers = Vec::new();
        for _ in 0..STALLED_CONSUMERS {
            let partitions = 0..self.segments.len() as i32;
            let mut consumer =
                Consumer::connect(self.addr, self.topic, partitions, 0..self.end_offset)?;
            consumer.ask()?;
            consumer.connection.await_answer()?;
            consumers.push(consumer);
        }

        std::thread::sleep(STALL_TIME);
        Ok(Round { operations: consumers.len() as u64, ..Round::default() })
    }

    /// Returns the bytes from the disk for each byte that was sent: after the first answer, and after the last one.
    fn read_cold(&self, pid: u32) -> Result<(f64, f64)> {
        self.touch()?;
        nix::unistd::sync();
        for file in &self.segments {
            posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        }

        let partitions = 0..self.segments.len() as i32;
        let mut consumer =
            Consumer::connect(self.addr, self.topic, partitions, 0..self.end_offset)?;
        let before = counter(pid, "io", "read_bytes:")?;
        let mut sent = 0;
        let mut ratios = Vec::new();
        while !consumer.is_done() {
            consumer.ask()?;
            sent += consumer.receive()?;
            ratios.push((counter(pid, "io", "read_bytes:")? - before) as f64 / sent as f64);
        }

        let whole = ratios[ratios.len() - 1];
        ensure!(whole > 0.5, "the files stay in memory; name a folder on a disk with --dir");
        Ok((ratios[0], whole))
    }
}

pub(super) fn run(plan: &Plan, brokers: &Each<Single>, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Reads, load);
    if !LOADS.into_iter().any(wants) {
        return Ok(());
    }

    let mut cached = brokers.try_map(|_, single| History::write(single, "history", 32, 160))?;
    let write_archive = || brokers.try_map(|_, single| History::write(single, "archive", 400, 18));
    let archive = wants(COLD).then(write_archive).transpose()?;
    std::thread::sleep(FRESH_TIME);

    for (load, max_bytes) in [(SMALL_ANSWERS, 2 << 20), (CATCH_UP, DEFAULT_MAX_BYTES)] {
        if wants(load) {
            let rounds =
                compare(plan, &mut cached, Kind::Timed, &|log, _| log.catch_up(max_bytes))?;
            report.add(load, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
        }
    }

    if wants(STALLED) {
        let rounds = compare(plan, &mut cached, Kind::Timed, &|log, _| log.stall())?;
        report.add(STALLED, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
    }

    if let Some(mut archive) = archive {
        let rounds = archive.rounds(plan.rounds, |_, side| side.load.read_cold(side.pids[0]))?;
        report.add_values(COLD, FIRST_READ, &rounds, |ratios| ratios.0);
        report.add_values(COLD, WHOLE_READ, &rounds, |ratios| ratios.1);
    }
    Ok(())
}
