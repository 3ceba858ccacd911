//! System calls of running processes, counted by `perf stat`.

use std::io::{Read, Write};
use std::process::{Command, Stdio};

use anyhow::Result;

const EVENT: &str = "raw_syscalls:sys_enter";

/// Counts the calls of all threads of `pids` while `run` runs. Returns `None` where `perf` is missing or may not
/// read tracepoints.
pub(super) fn count(pids: &[u32], run: impl FnOnce() -> Result<()>) -> Result<Option<u64>> {
    let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
    let mut perf = Command::new("perf");
    // It counts for as long as `cat` runs.
    perf.args(["stat", "-x,", "-e", EVENT, "-p", &pids.join(","), "cat"]);
    perf.stdin(Stdio::piped()).stdout(Stdio::piped());
    let Ok(mut perf) = perf.stderr(Stdio::piped()).spawn() else {
        return Ok(None);
    };
    let pipes = perf.stdin.as_mut().zip(perf.stdout.as_mut());
    let is_counting = pipes.is_some_and(|(input, output)| {
        input.write_all(b"\n").is_ok() && output.read_exact(&mut [0]).is_ok()
    });
    let done = is_counting.then(run).transpose();
    let report = perf.wait_with_output()?.stderr;
    let report = String::from_utf8_lossy(&report);
    let line = done?.and(report.lines().find(|line| line.contains(EVENT)));
    Ok(line.and_then(|line| line.split(',').next()?.parse().ok()))
}
