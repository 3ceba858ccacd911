//! Runs a load on a JVM until it is warm. One that still compiles its hot paths costs several times as much.

#![allow(clippy::disallowed_methods, reason = "reads the clock and /proc")]

use std::collections::HashMap;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use harness::load::process;
use harness::load::round::Round;

/// Rounds in a row that may be no cheaper than the cheapest one before them.
const STABLE_ROUNDS: usize = 3;
/// A round is cheaper if it costs less than this share.
const CHEAPER: f64 = 0.95;
/// Share of the CPU time of those rounds that the JIT compilers may take.
const MAX_COMPILER_SHARE: f64 = 0.05;
/// On a slow machine, the compilers work on rare paths for many minutes. Their time never counts in a measured round.
const MAX_TIME_PER_JVM: Duration = Duration::from_secs(45);

/// Decides from the rounds so far. The cost alone can stand still for a while: on few cores the compilers take a fixed share.
#[derive(Debug, Default)]
struct Progress {
    cheapest: Option<f64>,
    /// CPU time of the rounds since the cheapest one: in all, and of the compilers
    stable: Vec<(Duration, Duration)>,
}

impl Progress {
    fn is_warm_after(&mut self, cost: f64, cpu: Duration, compilers: Duration) -> bool {
        if self.cheapest.is_none_or(|cheapest| cost < cheapest * CHEAPER) {
            self.cheapest = Some(cost);
            self.stable.clear();
            return false;
        }
        self.stable.push((cpu, compilers));
        self.stable.last_chunk::<STABLE_ROUNDS>().is_some_and(|last| {
            let cpu: Duration = last.iter().map(|round| round.0).sum();
            let compilers: Duration = last.iter().map(|round| round.1).sum();
            compilers <= cpu.mul_f64(MAX_COMPILER_SHARE)
        })
    }
}

/// Repeats a round until a request gets no cheaper and the JVMs `pids` have all but stopped compiling, or until the time limit.
#[allow(clippy::print_stderr, reason = "shows how far the run is")]
pub(crate) fn until_warm(pids: &[u32], mut round: impl FnMut() -> Result<Round>) -> Result<()> {
    let (begun, mut progress) = (Instant::now(), Progress::default());
    loop {
        let before = compiler_times(pids);
        let round = round().context("warm-up")?;
        let compilers = compiler_time_since(pids, &before);
        if progress.is_warm_after(round.cpu_us_per_operation(), round.cpu, compilers) {
            eprintln!("warm after {} s", begun.elapsed().as_secs());
            return Ok(());
        }
        if begun.elapsed() > MAX_TIME_PER_JVM * pids.len() as u32 {
            let percent = compilers.div_duration_f64(round.cpu) * 100.0;
            eprintln!("the warm-up ends at its limit, while the compilers take {percent:.0} %");
            return Ok(());
        }
    }
}

/// Returns the CPU time that HotSpot's compilers have taken since `before`.
pub(crate) fn compiler_time_since(pids: &[u32], before: &HashMap<u32, Duration>) -> Duration {
    let spent = compiler_times(pids).into_iter().map(|(thread, time)| {
        time.saturating_sub(before.get(&thread).copied().unwrap_or_default())
    });
    spent.sum()
}

/// CPU time of each thread of HotSpot's compilers.
pub(crate) fn compiler_times(pids: &[u32]) -> HashMap<u32, Duration> {
    let of_process = |&pid: &u32| {
        let threads = fs::read_dir(format!("/proc/{pid}/task"));
        threads.into_iter().flatten().flatten().filter_map(move |thread| {
            let name = fs::read_to_string(thread.path().join("comm")).ok()?;
            let id = thread.file_name().to_str()?.parse().ok()?;
            let time = name.contains("CompilerThre").then(|| process::thread_time(pid, id));
            Some((id, time?.ok()?))
        })
    };
    pids.iter().flat_map(of_process).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of the first round after which the JVM is warm. A round has its cost, and the compilers' percentage.
    fn warm_after(rounds: &[(f64, u64)]) -> Option<usize> {
        let (mut progress, ms) = (Progress::default(), Duration::from_millis);
        let mut rounds = rounds.iter();
        let at = rounds.position(|&(cost, share)| progress.is_warm_after(cost, ms(100), ms(share)));
        at.map(|at| at + 1)
    }

    #[test]
    fn jvm_is_warm_when_cost_and_compilers_rest() {
        assert_eq!(warm_after(&[(9.0, 0), (5.0, 0), (5.1, 0), (4.9, 0), (5.0, 0)]), Some(5));
        assert_eq!(warm_after(&[(9.0, 0), (8.0, 0), (7.0, 0), (6.0, 0), (5.0, 0)]), None);
        assert_eq!(warm_after(&[(9.0, 40); 8]), None);
    }
}
