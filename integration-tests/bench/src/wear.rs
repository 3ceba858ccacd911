//! Bytes that reach a device under the load of one sensor: a record of 100 bytes a second, and a commit of a group every 5 s.
//! Each broker has an ext4 on a loop device of its own, so the file system's journal counts too. Needs root.

#![allow(clippy::disallowed_methods, reason = "mounts disks, and paces a load")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::Until;
use nix::sys::stat::{major, minor};
use proto::kafka::ErrorCode;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use crate::cluster::Cluster;
use crate::installation::{Installation, ON_ZOOKEEPER, start_coordinator};
use crate::measure::wait_for;
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;
use crate::side::Side;

pub(crate) const ON_ONE: &str = "one sensor, one broker";
pub(crate) const ON_THREE: &str = "one sensor, three brokers";
pub(crate) const DAILY_WRITES: &str = "MB a day to the busiest disk";

/// Name, brokers, and their settings. These restore the default interval of retention, which the other loads shorten.
const LOADS: [(&str, i16, &str); 2] = [
    (ON_ONE, 1, "log.retention.check.interval.ms=300000"),
    (ON_THREE, 3, "log.retention.check.interval.ms=300000\noffsets.topic.replication.factor=3"),
];
const TOPIC: &str = "sensor";
const GROUP: &str = "reader";
/// A broker writes its first checkpoints after 30 s.
const WARM_UP_SECONDS: u32 = 40;
/// Linux by default writes back what has been dirty for 30 s, and looks for it every 5 s.
const WRITE_BACK_SECONDS: u32 = 35;
const DEFAULT_DIRTY_EXPIRE_CENTISECS: u32 = 3000;
const MEASURED_SECONDS: u32 = 4 * WRITE_BACK_SECONDS;
const COMMIT_INTERVAL_SECONDS: u32 = 5;

fn execute(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Whether this machine keeps dirty pages for longer than Linux does by default. It would then show too little wear.
fn is_write_back_late() -> Result<bool> {
    let setting = fs::read_to_string("/proc/sys/vm/dirty_expire_centisecs")?;
    Ok(setting.trim().parse::<u32>()? > DEFAULT_DIRTY_EXPIRE_CENTISECS)
}

/// A mounted file system.
pub(crate) struct Card(PathBuf);

impl Card {
    pub(crate) fn mount(dir: PathBuf) -> Result<Self> {
        let image = dir.with_extension("image");
        fs::create_dir_all(&dir)?;
        fs::File::create(&image)?.set_len(2 << 30)?;
        let options = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        execute(Command::new("mke2fs").args(["-q", "-t", "ext4", "-E", options]).arg(&image))?;
        execute(Command::new("mount").args(["-o", "loop,noatime"]).args([&image, &dir]))?;
        Ok(Self(dir))
    }

    fn write_back(&self) -> Result<()> {
        execute(Command::new("sync").arg("--file-system").arg(&self.0))
    }

    pub(crate) fn written_bytes(&self) -> Result<u64> {
        let device = self.0.metadata()?.dev();
        let stat =
            fs::read_to_string(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device)))?;
        Ok(stat.split_whitespace().nth(6).context("no count of sectors")?.parse::<u64>()? * 512)
    }
}

impl Drop for Card {
    fn drop(&mut self) {
        let _ = execute(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}

/// The brokers of one program with their two clients. The servers end before their disks are unmounted.
struct Site<'a> {
    producer: KafkaLoad,
    committer: KafkaLoad,
    _servers: (Cluster<'a>, Side),
    cards: Vec<Card>,
}

impl<'a> Site<'a> {
    fn start(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        size: i16,
        lines: &'a str,
    ) -> Result<Self> {
        let cards = (1..=size).map(|id| Card::mount(dir.join(format!("{}-{id}", program.key()))));
        let cards: Vec<Card> = cards.collect::<Result<_>>()?;
        let zookeeper = start_coordinator(plan, program, &cards[0].0)?;
        let files = (1..).zip(&cards).map(|(id, card)| Installation {
            plan,
            program,
            dir: card.0.clone(),
            id,
            coordinators: vec![zookeeper.addr],
            tls: None,
            lines,
            variables: &[],
        });
        let cluster = Cluster::start_on(files.collect())?;
        let mut controller = cluster.controller(TOPIC)?;
        controller.create(&kafka_load::topic(TOPIC, 1, size, &[]))?;
        let connect = |id| KafkaLoad::connect(cluster.side(id)?.addr, TOPIC, -1);
        let mut producer = connect(controller.await_in_sync(cards.len())?.leader)?;
        producer.await_append()?;
        let find = FindCoordinatorRequest { key: GROUP.into(), ..Default::default() };
        let mut coordinator = -1;
        wait_for("a coordinator", || {
            let answer = controller.call(3, &find)?;
            coordinator = answer.node_id;
            Ok(answer.error_code == ErrorCode::NONE)
        })?;
        let mut committer = connect(coordinator)?;
        wait_for("a commit", || commit(&mut committer, 0))?;
        Ok(Self { producer, committer, _servers: (cluster, zookeeper), cards })
    }
}

/// Returns whether the coordinator has stored the offset.
fn commit(client: &mut KafkaLoad, committed_offset: i64) -> Result<bool> {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics =
        vec![OffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() };
    let answer = client.call(7, &request)?;
    Ok(answer
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .any(|one| one.error_code == ErrorCode::NONE))
}

/// Loads all sites at the same time.
fn run_sensors(loads: &mut [(&str, Each<Site>)], seconds: u32) -> Result<()> {
    // The kernel's setting applies to the whole machine, so the benchmark imitates the default and leaves the setting alone.
    let imitates_write_back = is_write_back_late()?;

    let start = Instant::now();
    for second in 1..=seconds {
        for (_, sites) in &mut *loads {
            sites.try_map_mut(|_, site| {
                site.producer.produce(100, 1, Until::Count(1))?;
                if second % COMMIT_INTERVAL_SECONDS == 0 {
                    wait_for("a commit", || commit(&mut site.committer, second.into()))?;
                }
                if imitates_write_back && second % WRITE_BACK_SECONDS == 0 {
                    site.cards.iter().try_for_each(Card::write_back)?;
                }
                Ok(())
            })?;
        }
        std::thread::sleep(Duration::from_secs(second.into()).saturating_sub(start.elapsed()));
    }
    Ok(())
}

#[allow(clippy::print_stderr, reason = "the benchmark's output")]
pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let mut loads = Vec::new();
    for (load, size, lines) in LOADS.into_iter().filter(|load| plan.wants(Group::Disk, load.0)) {
        if !nix::unistd::geteuid().is_root() {
            eprintln!("{load}: left out, because only root can mount a loop device");
            continue;
        }
        let dir = dir.join(size.to_string());
        let start = |program| Site::start(plan, program, &dir, size, lines);
        loads.push((load, Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?));
    }
    if loads.is_empty() {
        return Ok(());
    }
    run_sensors(&mut loads, WARM_UP_SECONDS)?;
    nix::unistd::sync();
    let count =
        |site: &Site| site.cards.iter().map(Card::written_bytes).collect::<Result<Vec<_>>>();
    let before = loads.iter().map(|(_, sites)| sites.try_map(|_, site| count(site)));
    let before = before.collect::<Result<Vec<_>>>()?;
    run_sensors(&mut loads, MEASURED_SECONDS)?;
    for ((load, sites), before) in loads.iter().zip(before) {
        let written = sites.try_map(|program, site| {
            let pairs = count(site)?.into_iter().zip(before.get(program).into_iter().flatten());
            let bytes = pairs.map(|(after, before)| after - before).max();
            bytes.filter(|&bytes| bytes > 0).context("the devices count no writes")
        })?;
        let days = f64::from(MEASURED_SECONDS) / 86_400.0;
        report.add_values(load, DAILY_WRITES, &[written], |&bytes| bytes as f64 / 1e6 / days);
    }
    Ok(())
}
