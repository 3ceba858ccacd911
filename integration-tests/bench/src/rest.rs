//! Waits until servers have ended the work that a job has left, and measures what they cost when they are idle.

#![allow(clippy::disallowed_methods, reason = "reads clocks")]

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::measure::cpu_time;

/// The interval in which idle followers fetch.
const WINDOW: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_mins(2);
/// Servers that take no more than this are at rest in any case.
const QUIET_CORES: f64 = 0.04;
/// Servers that take more than this still work, or are too large for the machine.
const MAX_IDLE_CORES: f64 = 0.6;

/// Returns the cores that the processes take at rest.
pub(crate) fn await_rest(pids: &[u32]) -> Result<f64> {
    let begun = Instant::now();
    let mut windows = Vec::new();
    loop {
        let before = cpu_time(pids)?;
        std::thread::sleep(WINDOW);
        windows.push((cpu_time(pids)? - before).div_duration_f64(WINDOW));

        if let Some(cores) = idle_cores(&windows) {
            return Ok(cores);
        }
        ensure!(begun.elapsed() < TIMEOUT, "the servers are still busy after {TIMEOUT:?}");
    }
}

/// Servers are at rest if they are quiet, or if their moderate use has stopped falling.
fn idle_cores(windows: &[f64]) -> Option<f64> {
    match *windows {
        [.., last] if last <= QUIET_CORES => Some(last),
        [.., first, second, last] => {
            let is_moderate = first.max(second).max(last) <= MAX_IDLE_CORES;
            let is_falling = last < first * 0.8;
            (is_moderate && !is_falling).then(|| first.min(second).min(last))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_that_still_work_are_not_at_rest() {
        assert_eq!(idle_cores(&[1.9, 0.01]), Some(0.01));
        assert_eq!(idle_cores(&[1.9, 0.2, 0.21, 0.2]), Some(0.2));
        assert_eq!(idle_cores(&[0.5, 0.3, 0.2]), None);
        assert_eq!(idle_cores(&[1.0, 1.0, 1.0]), None);
    }
}
