//! Command line program of a simulator: runs seeds and scenarios in threads, and prints what they have exercised.
//!
//! ```text
//! zk-sim --seeds 2000             seeds 0 to 1999
//! zk-sim --first 17 --trace       one seed, with all that happens
//! zk-sim --seeds 0 --scenarios 10 every known bug's situation, ten seeds of each
//! zk-sim --minutes 60             for an hour, from a seed of the clock on
//! ```
//! Exit code 1: a seed has failed (it is printed), or something was never exercised.
#![allow(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "it prints results, measures its time and starts its threads"
)]

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::{Arg, ArgAction, Command, value_parser};
use proto_runtime::sync::Mutex;

use super::{Coverage, Failure};

/// A simulator, as its program sees it.
pub trait Simulator {
    const NAME: &'static str;
    const ABOUT: &'static str;
    const SCENARIOS: &'static [Self::Scenario];
    type Plan;
    type Scenario: Sync + 'static;

    fn name(scenario: &Self::Scenario) -> &'static str;

    /// Whether the scenario is one of this issue.
    fn is_about(scenario: &Self::Scenario, issue: &str) -> bool;

    /// Plan of a seed, by itself or in a scenario.
    fn plan(seed: u64, scenario: Option<&Self::Scenario>) -> Self::Plan;

    /// Plan of a seed that has accidents of disks and clocks.
    fn plan_with_accidents(seed: u64) -> Self::Plan {
        Self::plan(seed, None)
    }

    /// To the end, or to the first error.
    fn run(plan: Self::Plan, trace: bool) -> Run;

    /// Whether a run of a scenario was what it is meant to be.
    fn has_happened(_: &Self::Scenario, _: &Coverage) -> bool {
        true
    }

    /// All that runs are to exercise.
    fn all() -> Coverage;
}

/// Result of one run.
#[derive(Debug)]
pub struct Run {
    pub coverage: Coverage,
    pub fingerprint: u64,
    pub result: Result<(), Failure>,
}

#[derive(Debug)]
struct Options {
    first: Option<u64>,
    seeds: u64,
    scenarios: u64,
    scenario: Option<String>,
    minutes: Option<u64>,
    jobs: u64,
    accidents: bool,
    trace: bool,
    fingerprints: bool,
    all: bool,
}

impl Options {
    /// Reads the command line. A mistake in it ends the program.
    fn parse(command: Command) -> Self {
        let option = |name: &'static str, help: &'static str| Arg::new(name).long(name).help(help);
        let number = |name, help| option(name, help).value_parser(value_parser!(u64));
        let flag = |name, help| option(name, help).action(ArgAction::SetTrue);
        let command = command.args([
            number("first", "The first seed; from the clock when absent and --minutes is given"),
            number("seeds", "Number of seeds").default_value("1"),
            number("scenarios", "Number of seeds of each scenario").default_value("0"),
            option("scenario", "Only the scenario of this name, or of this issue of Apache's"),
            number("minutes", "Go on for so many minutes instead"),
            number("jobs", "Threads; one seed runs in one thread").default_value("2"),
            flag("accidents", "Give every seed accidents of disks and clocks"),
            flag("trace", "Print all that happens"),
            flag("fingerprints", "Print a fingerprint of every run"),
            flag("all", "Fail when a fault, an invariant or an event was never exercised"),
        ]);

        let given = command.get_matches();
        let number = |name| given.get_one::<u64>(name).copied();
        Self {
            first: number("first"),
            seeds: number("seeds").unwrap_or_default(),
            scenarios: number("scenarios").unwrap_or_default(),
            scenario: given.get_one("scenario").cloned(),
            minutes: number("minutes"),
            jobs: number("jobs").unwrap_or_default(),
            accidents: given.get_flag("accidents"),
            trace: given.get_flag("trace"),
            fingerprints: given.get_flag("fingerprints"),
            all: given.get_flag("all"),
        }
    }
}

/// Results of all threads.
#[derive(Default)]
struct Found {
    coverage: Coverage,
    failures: Vec<String>,
}

/// The whole program.
pub fn main<S: Simulator>() -> ExitCode {
    let options = Options::parse(Command::new(S::NAME).about(S::ABOUT));
    let begun = Instant::now();
    let first = match (options.first, options.minutes) {
        (Some(first), _) => first,
        (None, None) => 0,
        (None, Some(_)) => harness::rng::seed() % 1_000_000_000_000,
    };
    let wanted = |scenario: &&S::Scenario| {
        let text = options.scenario.as_deref();
        text.is_none_or(|text| S::name(scenario) == text || S::is_about(scenario, text))
    };
    let scenarios: Vec<&S::Scenario> = S::SCENARIOS.iter().filter(wanted).collect();
    let until = options.minutes.map(|minutes| begun + Duration::from_secs(minutes * 60));
    let next = AtomicU64::new(0);
    let found = Mutex::new(Found::default());
    std::thread::scope(|scope| {
        for _ in 0..options.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let n = next.fetch_add(1, Ordering::AcqRel);
                    let Some((seed, scenario)) = nth(n, &options, &scenarios, until) else {
                        return;
                    };
                    one::<S>(first + seed, scenario, &options, &found);
                }
            });
        }
    });
    let found = found.into_inner();
    print!("{}", found.coverage);
    println!("{} ms", begun.elapsed().as_millis());
    for failure in &found.failures {
        println!("FAILED {failure}");
    }
    let missing = found.coverage.missing(&S::all());
    if options.all && !missing.is_empty() {
        println!("never exercised: {}", missing.join(", "));
        return ExitCode::FAILURE;
    }
    if found.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The n-th run: seeds first, then the scenarios; in turns when there is no end.
fn nth<'s, T>(
    n: u64,
    options: &Options,
    scenarios: &[&'s T],
    until: Option<Instant>,
) -> Option<(u64, Option<&'s T>)> {
    let count = scenarios.len() as u64;
    let of = |n: u64| scenarios.get((n % count.max(1)) as usize).copied();
    if let Some(until) = until {
        let scenario = if n % 4 == 3 { of(n / 4) } else { None };
        return (Instant::now() < until).then_some((n, scenario));
    }
    if n < options.seeds {
        return Some((n, None));
    }
    let n = n - options.seeds;
    (n < options.scenarios * count).then(|| (n / count, of(n)))
}

fn one<S: Simulator>(
    seed: u64,
    scenario: Option<&S::Scenario>,
    options: &Options,
    found: &Mutex<Found>,
) {
    let plan = match scenario {
        None if options.accidents => S::plan_with_accidents(seed),
        _ => S::plan(seed, scenario),
    };
    let mut run = S::run(plan, options.trace);
    if options.fingerprints {
        println!("{seed} {:016x}", run.fingerprint);
    }
    if let Some(scenario) = scenario.filter(|s| S::has_happened(s, &run.coverage)) {
        run.coverage.scenario(S::name(scenario));
    }
    let mut found = found.lock();
    found.coverage.add(&run.coverage);
    if let Err(failure) = run.result {
        let program = std::env::args().next().unwrap_or_default();
        let again = format!("{program} --first {seed}");
        let failure = match scenario.map(S::name) {
            Some(name) => format!(
                "scenario \"{name}\": {failure}\n  again: {again} --seeds 0 --scenarios 1 --scenario \"{name}\""
            ),
            None if options.accidents => format!("{failure}\n  again: {again} --accidents"),
            None => format!("{failure}\n  again: {again}"),
        };
        println!("FAILED {failure}");
        found.failures.push(failure);
    }
}
