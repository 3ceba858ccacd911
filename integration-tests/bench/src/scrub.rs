//! The cost of the broker's scrub: the CPU time and the memory of a pass, the latency of produces during one, and the bytes that
//! its report writes. Only our broker takes part.
//!
//! The load "scrub": one broker gets 96 MB in batches of 16 KB, and then ten times as much. After each step it restarts and runs
//! one pass, for its peak memory. The CPU time of a pass is compared with that of direct reads of 1 MiB and their CRC-32C. Then the
//! broker takes turns without and with a pass at the default speed, under 1,000 produces a second. For the writes, another broker
//! has ext4 on a loop device, which needs root. The sectors for the end of one pass count four times, because a pass that lasts a
//! whole day stores its report that often.

#![allow(clippy::disallowed_methods, reason = "reads segments, and runs a tool")]

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::card::Card;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::process::{counter, cpu_time};
use harness::load::round::Until;
use nix::fcntl::OFlag;
use proto::checksum::crc32c_append;

use crate::installation::{Installation, Single};
use crate::measure::{settle, wait_for};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_GB, Report};
use crate::side::Side;

pub(crate) const LOAD: &str = "scrub";
pub(crate) const CPU_RATIO: &str = "CPU of a pass / CPU of reading and checksumming";
pub(crate) const P99_RATIO: &str = "p99 of produces during a pass / highest p99 without one";
pub(crate) const DAILY_WRITES: &str = "MB a day that an idle broker writes during a pass";
pub(crate) const MEMORY_RATIO: &str = "peak memory with ten times the data / peak memory before";

const STORED_TOPIC: &str = "stored";
const PRODUCED_TOPIC: &str = "load";
/// The smaller amount of data, for each of the `--seconds`.
const BYTES_PER_SECOND: f64 = 64e6;
const SEGMENT_BYTES: &str = "33554432";
/// The default `batch.size` of producers.
const BATCH_BYTES: usize = 16_000;
const PRODUCE_INTERVAL: Duration = Duration::from_millis(1);
const READ_BYTES: usize = 1 << 20;
const PAGE_BYTES: usize = 4096;
/// Writes of the report if a pass lasts a whole day. A unit test of the broker's schedule has the same number.
const REPORTS_PER_DAY: f64 = 4.0;

const SCRUB_OFF: &str = "log.scrub.interval.ms=-1";
/// One pass follows the other, at the default speed.
const SCRUB_ON: &str = "log.scrub.interval.ms=1";

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Scrub, LOAD) {
        return Ok(());
    }

    let mut site = Single::start(plan, Program::Ours, dir, SCRUB_OFF)?;
    let mut client = KafkaLoad::connect(site.broker.addr, STORED_TOPIC, -1)?;
    for topic in [STORED_TOPIC, PRODUCED_TOPIC] {
        client.create(&kafka_load::topic(topic, 1, 1, &[("segment.bytes", SEGMENT_BYTES)]))?;
    }

    let bytes = BYTES_PER_SECOND * plan.time.as_secs_f64();
    store(&site.broker, bytes)?;
    let small_mib = peak_memory_of_pass(&mut site)?;
    store(&site.broker, 9.0 * bytes)?;
    let large_mib = peak_memory_of_pass(&mut site)?;
    add_row(report, "peak MiB with the smaller data", &[small_mib])?;
    add_row(report, MEMORY_RATIO, &[large_mib / small_mib])?;

    compare_cpu(&site, report)?;
    compare_latency(&mut site, report)?;
    drop(site);

    count_writes(plan, &dir.join("idle"), report)
}

fn add_row(report: &mut Report, metric: &str, values: &[f64]) -> Result<()> {
    let rounds = values.iter().map(|value| Each::try_new(&[Program::Ours], |_| Ok(*value)));
    report.add_values(LOAD, metric, &rounds.collect::<Result<Vec<_>>>()?, |value| *value);
    Ok(())
}

fn store(broker: &Side, bytes: f64) -> Result<()> {
    let mut load = KafkaLoad::connect(broker.addr, STORED_TOPIC, -1)?;
    load.await_append()?;
    load.produce(BATCH_BYTES, 5, Until::Count(bytes as u64 / BATCH_BYTES as u64))?;
    Ok(())
}

/// Restarts the broker with these lines. Returns a client of the topic for produces.
fn restart(site: &mut Single, lines: &'static str) -> Result<KafkaLoad> {
    site.broker.stop()?;
    site.files.lines = lines;
    site.broker = site.files.start()?;

    let mut load = KafkaLoad::connect(site.broker.addr, PRODUCED_TOPIC, -1)?;
    load.await_append()?;
    Ok(load)
}

/// Runs a pass at full speed.
fn scrub(plan: &Plan, broker: &Side) -> Result<()> {
    let mut tool = Command::new(plan.binaries.join("kafka-tools"));
    tool.args(["kafka-log-dirs", "--scrub", "--bootstrap-server", &broker.addr.to_string()]);

    let output = tool.output().with_context(|| format!("cannot start {tool:?}"))?;
    let printed = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{tool:?}: {}", String::from_utf8_lossy(&printed));
    Ok(())
}

/// Returns the peak resident MiB of a broker that has only started and run one pass.
fn peak_memory_of_pass(site: &mut Single) -> Result<f64> {
    restart(site, SCRUB_OFF)?;
    scrub(site.files.plan, &site.broker)?;
    Ok(counter(site.broker.pid(), "status", "VmHWM:")? as f64 / 1024.0)
}

fn compare_cpu(site: &Single, report: &mut Report) -> Result<()> {
    let plan = site.files.plan;
    let folder = site.files.logs().join(format!("{STORED_TOPIC}-0"));

    let mut passes = Vec::new();
    let mut reads = Vec::new();
    let mut ratios = Vec::new();
    for _ in 0..plan.rounds {
        settle(&[site.broker.pid()])?;
        let before = cpu_time(site.broker.pid())?;
        scrub(plan, &site.broker)?;
        let pass_seconds = (cpu_time(site.broker.pid())? - before).as_secs_f64();

        let before = cpu_time(std::process::id())?;
        let gigabytes = read_and_checksum(&folder)? as f64 / 1e9;
        let read_seconds = (cpu_time(std::process::id())? - before).as_secs_f64();

        passes.push(pass_seconds / gigabytes);
        reads.push(read_seconds / gigabytes);
        ratios.push(pass_seconds / read_seconds);
    }

    add_row(report, CPU_PER_GB, &passes)?;
    add_row(report, "CPU s/GB of reading and checksumming", &reads)?;
    add_row(report, CPU_RATIO, &ratios)
}

/// Reads the files of a folder past the page cache, as the scrub does. Returns their bytes.
fn read_and_checksum(folder: &Path) -> Result<u64> {
    let mut memory = vec![0; READ_BYTES + PAGE_BYTES];
    let aligned = memory.as_ptr().align_offset(PAGE_BYTES);
    let buffer = &mut memory[aligned..aligned + READ_BYTES];

    let mut bytes = 0;
    let mut crc = 0;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let direct = File::options().read(true).custom_flags(OFlag::O_DIRECT.bits()).open(&path);
        // Some file systems have no direct reads.
        let mut file = direct.or_else(|_| File::open(&path))?;

        let mut length = READ_BYTES;
        while length == READ_BYTES {
            length = file.read(buffer)?;
            crc = crc32c_append(crc, &buffer[..length]);
            bytes += length as u64;
        }
    }

    std::hint::black_box(crc);
    Ok(bytes)
}

/// One broker takes turns with and without a pass, because a second one would share the disk.
fn compare_latency(site: &mut Single, report: &mut Report) -> Result<()> {
    let plan = site.files.plan;
    let count = plan.time.div_duration_f64(PRODUCE_INTERVAL) as u32;
    let p99_ms = |load: KafkaLoad| -> Result<f64> {
        nix::unistd::sync();
        let round = kafka_load::produce_paced(&[load], 1, PRODUCE_INTERVAL, count)?;
        Ok(round.percentile(0.99) / 1000.0)
    };

    let mut without = Vec::new();
    let mut during = Vec::new();
    for _ in 0..plan.rounds {
        without.push(p99_ms(restart(site, SCRUB_OFF)?)?);

        let load = restart(site, SCRUB_ON)?;
        let read_bytes = || counter(site.broker.pid(), "io", "rchar:");
        let before = read_bytes()?;
        wait_for("a pass", || Ok(read_bytes()? > before + 2 * READ_BYTES as u64))?;
        during.push(p99_ms(load)?);
    }

    let highest = without.iter().copied().fold(0.0, f64::max);
    let ratios: Vec<f64> = during.iter().map(|p99| p99 / highest).collect();
    add_row(report, "p99 ms without a pass", &without)?;
    add_row(report, "p99 ms during a pass", &during)?;
    add_row(report, P99_RATIO, &ratios)
}

/// Counts the sectors that a device gets for the end of a pass: the report, the log's line and the history's event.
#[allow(clippy::print_stderr, reason = "the benchmark's output")]
fn count_writes(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !nix::unistd::geteuid().is_root() {
        eprintln!("{LOAD}: the writes are left out, because only root can mount a loop device");
        return Ok(());
    }

    let card = Card::mount(dir.join(Program::Ours.key()))?;
    let (files, _coordinator) = Installation::alone(plan, Program::Ours, dir, SCRUB_OFF)?;
    let broker = files.start()?;
    KafkaLoad::prepare(broker.addr, STORED_TOPIC)?.await_append()?;

    let stored_report = || fs::read(files.logs().join("scrub.json")).ok();
    let mut megabytes = Vec::new();
    for _ in 0..plan.rounds {
        nix::unistd::sync();
        let bytes_before = card.written_bytes()?;
        let report_before = stored_report();

        scrub(plan, &broker)?;
        wait_for("the report", || Ok(stored_report() != report_before))?;
        nix::unistd::sync();
        megabytes.push((card.written_bytes()? - bytes_before) as f64 * REPORTS_PER_DAY / 1e6);
    }
    add_row(report, DAILY_WRITES, &megabytes)
}
