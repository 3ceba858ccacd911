//! The conditions of a run, and whether they allow its figures to be published.

#![allow(clippy::disallowed_methods, reason = "reads /proc, and asks programs for their commits")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use harness::card::Card;
use nix::sys::resource::{Resource, getrlimit, rlim_t};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use nix::unistd::{SysconfVar, sysconf};

use crate::scale::RAM;
use crate::side::class_path;
use crate::tls::Tls;

/// The share of the machine that other programs may take during each part of a run.
pub const MAX_FOREIGN_LOAD: f64 = 0.05;

/// The needs of the manual's loads.
const DISK_GB: f64 = 30.0;
const RAM_GB: f64 = 5.0;
const OPEN_FILES: rlim_t = 20_000;
const PEERS: [&str; 3] = ["zookeeper-3.9.5", "kafka-3.9.2", "kafka-4.4.0"];

/// Positions of fields in `/proc/PID/stat`, counted from the one after the name.
const FLAGS_FIELD: usize = 6;
const TIME_FIELDS: std::ops::Range<usize> = 11..15;
/// Linux's `PF_KTHREAD`.
const KERNEL_THREAD: u64 = 0x0020_0000;
/// The position of the time in `/proc/stat` that a hypervisor has given to other guests.
const STEAL_FIELD: usize = 8;

/// The course of a run, apart from its figures.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The parts that have not ended.
    pub failed: Vec<&'static str>,
    /// The highest share of the machine that other programs have taken during a part.
    pub foreign_load: f64,
    /// The highest share that the hypervisor has withheld during a part.
    pub stolen: f64,
    /// The parts whose first attempt was discarded.
    pub repeated: Vec<&'static str>,
}

impl Outcome {
    /// Fails with the reason why the figures must not be published.
    pub fn check(&self) -> Result<()> {
        ensure!(self.failed.is_empty(), "these parts have not ended: {}", self.failed.join(", "));
        ensure!(
            self.foreign_load <= MAX_FOREIGN_LOAD,
            "other programs have taken {:.0} % of the machine",
            self.foreign_load * 100.0
        );
        Ok(())
    }
}

/// Measures the load of other programs. No server of the benchmark may run at its beginning or its end.
pub(crate) struct LoadMeter {
    begun: Instant,
    ticks: [u64; 2],
}

impl LoadMeter {
    pub(crate) fn start() -> Result<Self> {
        Ok(Self { begun: Instant::now(), ticks: [foreign_ticks()?, stolen_ticks()?] })
    }

    /// Returns the shares of the machine that other programs and other guests have had.
    pub(crate) fn shares(&self) -> Result<[f64; 2]> {
        let now = Self::start()?;
        let cores = std::thread::available_parallelism()?.get() as f64;
        let per_second = sysconf(SysconfVar::CLK_TCK)?.context("the clock has no ticks")? as f64;
        let all = self.begun.elapsed().as_secs_f64() * cores * per_second;
        Ok([0, 1].map(|kind| now.ticks[kind].saturating_sub(self.ticks[kind]) as f64 / all))
    }
}

/// Returns the CPU time of all other processes, with that of their ended children. The kernel's threads work for the servers.
fn foreign_ticks() -> Result<u64> {
    let mut ticks = 0;
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let pid = entry.file_name().to_string_lossy().parse::<u32>();
        if pid.is_ok_and(|pid| pid != std::process::id()) {
            // A process may end meanwhile.
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            ticks += program_ticks(&stat).unwrap_or(0);
        }
    }
    Ok(ticks)
}

fn program_ticks(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let field = |index| fields.split_whitespace().nth(index)?.parse::<u64>().ok();
    if field(FLAGS_FIELD)? & KERNEL_THREAD != 0 {
        return None;
    }
    TIME_FIELDS.map(field).sum()
}

fn stolen_ticks() -> Result<u64> {
    let stat = fs::read_to_string("/proc/stat")?;
    Ok(stat.split_whitespace().nth(STEAL_FIELD).context("/proc/stat is too short")?.parse()?)
}

/// Returns the commit of the checkout, if a run of these programs may be published under it. `pages` may have changes.
pub fn publishable_commit(root: &Path, binaries: &Path, pages: &[&str]) -> Result<String> {
    if cfg!(debug_assertions) {
        bail!("the benchmark's own program is not optimized");
    }
    ensure!(nix::unistd::geteuid().is_root(), "only root can measure the wear of a disk");

    let git = |arguments: &[&str]| output_of(Command::new("git").args(arguments).current_dir(root));
    let changed = git(&["diff", "--name-only", "HEAD"])?;
    if let Some(file) = changed.lines().find(|file| !pages.contains(file)) {
        bail!("{file} has changes that are not committed");
    }

    let commit = git(&["rev-parse", "--short=12", "HEAD"])?;
    for program in ["broker", "zk-server"] {
        let version = output_of(Command::new(binaries.join(program)).arg("--version"))?;
        ensure!(version.contains(&commit), "{program} is not built from commit {commit}");
    }
    Ok(commit)
}

/// Fails if a load of the manual would later lack something. Fetches Apache's programs, so that no load waits for that.
pub fn check_machine(dir: &Path) -> Result<()> {
    let is_on_disk = statfs(dir)?.filesystem_type() != TMPFS_MAGIC;
    ensure!(is_on_disk, "{} is kept in memory; name a folder on a disk with --dir", dir.display());
    for (folder, needed_gb) in [(dir, DISK_GB), (Path::new(RAM), RAM_GB)] {
        let space = statfs(folder)?;
        let free_gb = space.blocks_available() as f64 * space.block_size() as f64 / 1e9;
        ensure!(free_gb >= needed_gb, "{} has less than {needed_gb} GB free", folder.display());
    }

    let (_, open_files) = getrlimit(Resource::RLIMIT_NOFILE)?;
    ensure!(open_files >= OPEN_FILES, "the hard limit of open files is below {OPEN_FILES}");

    Tls::new(dir)?;
    if nix::unistd::geteuid().is_root() {
        Card::mount(dir.join("card"))?.written_bytes()?;
    }
    for peer in PEERS {
        class_path(peer)?;
    }
    Ok(())
}

/// Fails if other programs now take more of the machine than a published run allows.
pub fn check_quiet() -> Result<()> {
    let meter = LoadMeter::start()?;
    std::thread::sleep(Duration::from_secs(3));
    let [foreign_load, _] = meter.shares()?;
    Outcome { foreign_load, ..Outcome::default() }.check()
}

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
    ensure!(output.status.success(), "{command:?} has failed: {text}");
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_machine_and_unfinished_run_are_not_published() {
        let refusal = |outcome: Outcome| outcome.check().unwrap_err().to_string();

        Outcome { foreign_load: 0.01, ..Outcome::default() }.check().unwrap();
        assert!(refusal(Outcome { foreign_load: 0.3, ..Outcome::default() }).contains("30 %"));
        assert!(refusal(Outcome { failed: vec!["ACLs"], ..Outcome::default() }).contains("ACLs"));
    }

    #[test]
    #[cfg(debug_assertions)]
    fn unoptimized_client_is_not_published() {
        let refusal = publishable_commit(Path::new("."), Path::new("."), &[]).unwrap_err();
        assert!(refusal.to_string().contains("not optimized"));
    }

    #[test]
    fn ended_children_count_as_load_and_kernel_threads_do_not() {
        assert_eq!(
            program_ticks("7 (a) b) S 1 7 7 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0"),
            Some(4321)
        );
        assert_eq!(program_ticks("2 (kthreadd) S 0 0 0 0 -1 2129984 0 0 0 0 0 5 0 0 20 0"), None);
    }
}
