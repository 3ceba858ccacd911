//! Rounds of all programs in turn, and what they cost the servers. A machine's speed changes within minutes, so no program
//! runs all of its rounds at once.

#![allow(clippy::disallowed_methods, reason = "reads clocks")]

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::process;
use harness::load::round::{Round, Until};

use crate::plan::Plan;
use crate::program::Each;
use crate::side::Side;
use crate::warm_up::{compiler_time_since, compiler_times, until_warm};

/// The processes whose CPU time counts, and the load generator that is connected to them.
#[derive(Debug)]
pub(crate) struct Measured<L> {
    pub(crate) pids: Vec<u32>,
    pub(crate) load: L,
}

impl<L> Measured<L> {
    pub(crate) fn new<'a>(servers: impl IntoIterator<Item = &'a Side>, load: L) -> Self {
        let pids = servers.into_iter().map(Side::pid).collect();
        Self { pids, load }
    }

    /// One round and what it cost, with the work that it left behind (snapshots, deletions).
    pub(crate) fn round(&mut self, run: impl FnOnce(&mut L) -> Result<Round>) -> Result<Round> {
        // Dirty pages of the previous round are another program's.
        nix::unistd::sync();
        settle(&self.pids)?;
        let compilers_before = compiler_times(&self.pids);
        let before = cpu_time(&self.pids)?;
        let mut round = run(&mut self.load)?;
        settle(&self.pids)?;

        // A JVM that has run for a day no longer compiles.
        let compilers = compiler_time_since(&self.pids, &compilers_before);
        round.cpu = (cpu_time(&self.pids)? - before).saturating_sub(compilers);
        Ok(round)
    }

    /// Repeats a round until the JVMs are warm. It does not wait between the rounds.
    pub(crate) fn warm_up(&mut self, mut run: impl FnMut(&mut L) -> Result<Round>) -> Result<()> {
        until_warm(&self.pids, || {
            let before = cpu_time(&self.pids)?;
            let mut round = run(&mut self.load)?;
            round.cpu = cpu_time(&self.pids)? - before;
            Ok(round)
        })
    }
}

/// Method that makes the rounds of a load comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// All programs run for the same time.
    Timed,
    /// All programs get as many requests as the first one took in its first round, so all hold, roll and delete as much.
    Counted,
}

pub(crate) type RunRound<'a, L> = &'a dyn Fn(&mut L, Until) -> Result<Round>;

/// Warms all programs up with a load. One that is no JVM gets a short round.
pub(crate) fn warm_up<L>(
    plan: &Plan,
    sides: &mut Each<Measured<L>>,
    run: RunRound<L>,
) -> Result<()> {
    let warm = sides.try_map_mut(|program, side| match program.is_java() {
        true => side.warm_up(|load| run(load, Until::Time(plan.time))),
        false => run(&mut side.load, Until::Time(plan.time / 4)).map(drop),
    });
    warm.map(drop)
}

/// Warms up, and runs the plan's rounds.
pub(crate) fn compare<L>(
    plan: &Plan,
    sides: &mut Each<Measured<L>>,
    kind: Kind,
    run: RunRound<L>,
) -> Result<Vec<Each<Round>>> {
    warm_up(plan, sides, run)?;
    let mut until = Until::Time(plan.time);
    sides.rounds(plan.rounds, |_, side| {
        let round = side.round(|load| run(load, until))?;
        if kind == Kind::Counted && matches!(until, Until::Time(_)) {
            until = Until::Count(round.operations);
        }
        Ok(round)
    })
}

pub(crate) fn cpu_time(pids: &[u32]) -> Result<Duration> {
    pids.iter().map(|&pid| process::cpu_time(pid)).sum()
}

pub(crate) fn resident_mib(pid: u32) -> Result<f64> {
    Ok(process::resident_kib(pid)? as f64 / 1024.0)
}

/// Waits until processes have nothing more to do, for five seconds at most.
pub(crate) fn settle(pids: &[u32]) -> Result<()> {
    const STEP: Duration = Duration::from_millis(50);
    let (begun, mut last) = (Instant::now(), cpu_time(pids)?);
    while begun.elapsed() < Duration::from_secs(5) {
        std::thread::sleep(STEP);
        let now = cpu_time(pids)?;
        if now - last < STEP / 25 * pids.len() as u32 {
            break;
        }
        last = now;
    }
    Ok(())
}

pub(crate) fn sleep_until(time: Instant) {
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}

/// Polls until `is_done`, for up to two minutes. The error names `what`.
pub(crate) fn wait_for(what: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    const TIMEOUT: Duration = Duration::from_mins(2);
    let begun = Instant::now();
    while !is_done()? {
        ensure!(begun.elapsed() < TIMEOUT, "waited {TIMEOUT:?} for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}
