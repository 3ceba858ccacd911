//! Cost of a process: CPU time by its own clock, resident memory from `/proc`.

#![allow(clippy::disallowed_methods, reason = "reads /proc")]

use std::time::Duration;

use anyhow::{Context, Result};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;

/// CPU time, user and system, of all threads of `pid` since it started.
pub fn cpu_time(pid: u32) -> Result<Duration> {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(pid as i32))
        .with_context(|| format!("process {pid} has no CPU clock; is it still running?"))?;
    Ok(clock_gettime(clock)?.into())
}

/// CPU time of one thread, in the resolution of the kernel's ticks (10 ms).
pub fn thread_time(pid: u32, thread: u32) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/task/{thread}/stat"))?;
    // The name may hold spaces and parentheses: fields count from the last parenthesis.
    let (_, fields) = stat.rsplit_once(')').context("no name in stat")?;
    let user_and_system = fields.split_whitespace().skip(11).take(2);
    let ticks = user_and_system.map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    let per_second = nix::unistd::sysconf(nix::unistd::SysconfVar::CLK_TCK)?.unwrap_or(100) as u64;
    Ok(Duration::from_millis(ticks * 1000 / per_second))
}

/// Resident memory in KiB.
pub fn resident_kib(pid: u32) -> Result<u64> {
    counter(pid, "status", "VmRSS:")
}

/// Returns the number after `key` in a file of a process in `/proc`.
pub fn counter(pid: u32, file: &str, key: &str) -> Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let rest = text.lines().find_map(|line| line.strip_prefix(key));
    let number = rest.and_then(|rest| rest.split_whitespace().next());
    Ok(number.with_context(|| format!("{file} has no {key}"))?.parse()?)
}
