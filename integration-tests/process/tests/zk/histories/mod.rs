//! Histories of registers and locks on real ensembles with faults, judged by porcupine.
//!
//! One short run by default. `HISTORY_MINUTES=N` runs random plans for that time, and at least one.
//!
//! - Registers are znodes, with write, compare-and-set, and a read after `sync`. Values and versions must match.
//! - Locks are ephemeral znodes. Each answer to a holder (ping, read, reconnect) claims that it still has the lock. Every server
//!   has a holder, whose rival is on another server. Holders stay on their server, fail over, or roam.
//! - A write without an answer may take effect at any later time, or never. So may the end of a session that its client has lost.
//!   Each round of one or two faults has its own znodes, which keeps the checker's search short.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test: drives real processes, prints what it saw"
)]

mod checker;
mod clients;
mod faults;
mod history;
mod plan;
mod promises;
mod run;
mod session;

use std::time::Instant;

use harness::peers::Java;
use harness::proc::{binary, skipped, target_dir};
use harness::rng::{Rng, seed};
use harness::zk::Kind;
use harness::{java_or_skip, netns};

use checker::Checker;
use plan::Plan;

/// Returns whether the run passes. A failed run keeps its history and the servers' files.
fn passes(checker: &Checker, plan: &Plan, java: Option<Java>, seed: u64) -> bool {
    let kinds: Vec<String> = plan.kinds.iter().map(Kind::to_string).collect();
    let (voters, kinds, tick) = (plan.voters, kinds.join(", "), plan.timing[0]);
    println!("TEST_SEED={seed}: {voters} voters of {kinds}; {tick}");
    let dir = target_dir().join(format!("histories/{seed}-{}", std::process::id()));
    let run = || {
        let events = run::record(plan, &dir, java, Rng::new(seed));
        if let Err(verdict) = checker.judge(&dir, &events) {
            panic!("the history is not linearizable:\n{verdict}");
        }
    };
    // A thread of its own, because it enters the ensemble's network.
    let passed = std::thread::scope(|scope| scope.spawn(run).join().is_ok());
    if passed {
        std::fs::remove_dir_all(&dir).unwrap();
    } else {
        println!("FAILED: the history and the logs are in {}", dir.display());
    }
    passed
}

#[test]
fn registers_and_locks_are_linearizable() {
    if let Some(why) = netns::loss_unavailable() {
        return skipped(&why);
    }
    let Some(checker) = Checker::build() else {
        return;
    };
    // Builds and downloads need the machine's network.
    binary("zk-server");
    let Ok(minutes) = std::env::var("HISTORY_MINUTES") else {
        return assert!(passes(checker, &Plan::short(), None, seed()));
    };
    let minutes: u64 = minutes.parse().expect("HISTORY_MINUTES is a number");
    let java = java_or_skip!();
    java.class_path(&format!("zookeeper-{}", plan::APACHE_VERSION));
    let (start, first) = (Instant::now(), seed());
    let mut failed = Vec::new();
    for seed in first.. {
        let plan = Plan::random(&mut Rng::new(seed));
        if !passes(checker, &plan, Some(java), seed) {
            failed.push(format!("TEST_SEED={seed} scripts/soak.sh histories 0"));
        }
        if start.elapsed().as_secs() >= minutes * 60 {
            println!("{} runs, {} failed", seed - first + 1, failed.len());
            break;
        }
    }
    assert!(failed.is_empty(), "FAILED, again:\n{}", failed.join("\n"));
}
