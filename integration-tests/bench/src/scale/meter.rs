//! Measures a job: its time, and the CPU time and the memory of all processes that the benchmark has started.

#![allow(clippy::disallowed_methods, reason = "reads the clock and /proc")]

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use harness::load::process::resident_kib;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use super::jobs::{JOB_TIMEOUT, Job, SETUP_TIMEOUT};
use crate::measure::cpu_time;
use crate::plan::Plan;
use crate::program::Program;
use crate::report::{Report, Sample};
use crate::rest::await_rest;

pub(super) const SECONDS: &str = "s";
pub(super) const CPU: &str = "CPU s";
pub(super) const SECONDS_OF_TENTH: &str = "s at a tenth of the size";
pub(super) const CPU_OF_TENTH: &str = "CPU s at a tenth of the size";
pub(super) const MEMORY: &str = "resident MB of the largest process";

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    Tenth,
    Full,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline(Instant);

impl Deadline {
    pub(super) fn for_setup() -> Self {
        Self(Instant::now() + SETUP_TIMEOUT)
    }

    pub(super) fn remaining(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }

    /// Repeats an attempt until it succeeds. The pauses grow, because the servers pay for each attempt.
    pub(super) fn retry<T>(self, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let begun = Instant::now();
        loop {
            let result = attempt();
            let pause = (begun.elapsed() / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
            if result.is_err() {
                std::thread::sleep(pause);
            }
            if result.is_ok() || self.remaining().is_zero() {
                return result;
            }
        }
    }
}

/// One pass of a program through the jobs.
pub(super) struct Meter<'a, 'r> {
    pub(super) plan: &'a Plan,
    pub(super) program: Program,
    size: Size,
    last_job_ended: Option<Instant>,
    report: &'r mut Report,
}

impl<'a, 'r> Meter<'a, 'r> {
    pub(super) fn new(
        plan: &'a Plan,
        program: Program,
        size: Size,
        report: &'r mut Report,
    ) -> Self {
        Self { plan, program, size, last_job_ended: None, report }
    }

    /// Returns the number of items that this pass has in the place of `full`.
    pub(super) fn scaled(&self, full: usize) -> usize {
        let count = full.div_ceil(self.plan.shrink.get());
        match self.size {
            Size::Tenth => count.div_ceil(10),
            Size::Full => count,
        }
    }

    /// Runs a job and reports its cost.
    #[allow(clippy::print_stderr, reason = "shows how far the run is")]
    pub(super) fn measure<T>(
        &mut self,
        job: Job,
        work: impl FnOnce(Deadline) -> Result<T>,
    ) -> Result<T> {
        if self.last_job_ended.is_none_or(|ended| ended.elapsed() > MAX_POLL_INTERVAL) {
            // The preparation of this job may have left work behind.
            await_rest(&list_children()?)?;
        }

        let cpu_before = total_cpu_time()?;
        let begun = Instant::now();

        let result = work(Deadline(begun + JOB_TIMEOUT)).context(job.name)?;
        let elapsed = begun.elapsed();
        let cpu_at_end = total_cpu_time()?;

        // The job pays for the work that it leaves behind, but not for what idle servers would cost meanwhile.
        let idle_cores = await_rest(&list_children()?).context(job.name)?;
        let idle_cost = (begun.elapsed() - elapsed).mul_f64(idle_cores);
        let left_behind = (total_cpu_time()? - cpu_at_end).saturating_sub(idle_cost);
        let cpu = cpu_at_end - cpu_before + left_behind;

        // This fails if a server has crashed, so a crash is never reported as a slow job.
        let megabytes = largest_resident_mb().context("a server has ended").context(job.name)?;
        eprintln!(
            "{}, {:?}: {}: {elapsed:.2?}, {cpu:.2?} of CPU, {megabytes:.0} MB",
            self.program.title(),
            self.size,
            job.name
        );

        let mut put = |metric, value| {
            self.report.put(job.name, metric, &[Sample::new(self.program, value, false)]);
        };
        match self.size {
            Size::Tenth => {
                put(SECONDS_OF_TENTH, elapsed.as_secs_f64());
                put(CPU_OF_TENTH, cpu.as_secs_f64());
            }
            Size::Full => {
                put(SECONDS, elapsed.as_secs_f64());
                put(CPU, cpu.as_secs_f64());
                put(MEMORY, megabytes);
            }
        }

        self.last_job_ended = Some(Instant::now());
        Ok(result)
    }
}

fn list_children() -> Result<Vec<u32>> {
    let parent_line = format!("\nPPid:\t{}\n", std::process::id());

    let mut children = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        // Other processes may end meanwhile.
        let status = fs::read_to_string(entry.path().join("status")).unwrap_or_default();
        if status.contains(&parent_line) {
            children.push(pid);
        }
    }
    Ok(children)
}

/// Returns the CPU time of all children, including those that have ended.
fn total_cpu_time() -> Result<Duration> {
    let ended = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let micros = (ended.user_time() + ended.system_time()).num_microseconds();
    Ok(Duration::from_micros(micros.try_into()?) + cpu_time(&list_children()?)?)
}

fn largest_resident_mb() -> Result<f64> {
    let mut largest_kib = 0;
    for pid in list_children()? {
        largest_kib = largest_kib.max(resident_kib(pid)?);
    }
    Ok(largest_kib as f64 * 1024.0 / 1e6)
}
