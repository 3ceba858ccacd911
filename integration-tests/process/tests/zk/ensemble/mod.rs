//! Ensembles of real servers, ours and Apache's: whatever happens to one of them, nothing
//! acknowledged is lost, sessions and watches live on, and all end with the same tree.
//!
//! A choice by seed (`TEST_SEED`) in which every two of which one is ours meet: ours in each place with each
//! kind in each other place, and each kind in each place with each trouble. `ENSEMBLES=all` runs every one
//! with every trouble.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: prints what it saw, makes folders"
)]

mod locks;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use harness::peers::Java;
use harness::proc::{skipped, wait_until};
use harness::progress::waits_no_longer;
use harness::rng::{Rng, seed};
use harness::zk::{Ensemble, Kind, Load, check};
use harness::{java_or_skip, netns};

const OURS: Kind = Kind::Ours;
const JAVA36: Kind = Kind::Java("3.6.2");
const JAVA39: Kind = Kind::Java("3.9.5");
const JAVA310: Kind = Kind::Java("3.10.0");
const SESSION_MS: i32 = 60_000;

fn named(kinds: &[Kind]) -> String {
    let names: Vec<String> = kinds.iter().map(Kind::to_string).collect();
    names.join(", ")
}

/// Fault of each member in turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Killed,
    /// stands still, then is cut off
    CutOff,
}

const TROUBLES: [Trouble; 2] = [Trouble::Killed, Trouble::CutOff];

/// Not a choice by seed.
fn every_one() -> bool {
    std::env::var("ENSEMBLES").as_deref() == Ok("all")
}

/// The compositions of three that this run puts into that trouble.
fn troubled(trouble: Trouble) -> Vec<[Kind; 3]> {
    let all: Vec<([Kind; 3], Trouble)> = compositions()
        .into_iter()
        .flat_map(|kinds| TROUBLES.map(|trouble| (kinds, trouble)))
        .collect();
    let chosen = if every_one() {
        all
    } else {
        // One choice, of which each test has a part.
        static SEED: OnceLock<u64> = OnceLock::new();
        let seed = *SEED.get_or_init(seed);
        println!("TEST_SEED={seed}");
        pairwise(all, &mut Rng::new(seed))
    };
    let chosen = chosen.into_iter().filter(|(_, of)| *of == trouble);
    chosen.map(|(kinds, _)| kinds).collect()
}

/// So few of these that each pair of their parts is in one of them: the one with the most new pairs comes
/// next.
fn pairwise(mut all: Vec<([Kind; 3], Trouble)>, random: &mut Rng) -> Vec<([Kind; 3], Trouble)> {
    let pairs = |(kinds, trouble): &([Kind; 3], Trouble)| {
        let parts = [
            kinds[0].to_string(),
            kinds[1].to_string(),
            kinds[2].to_string(),
            format!("{trouble:?}"),
        ];
        let mut pairs = Vec::new();
        let ours = |at: usize| kinds.get(at).is_none_or(|kind| *kind == OURS);
        for a in 0..parts.len() {
            for b in (a + 1..parts.len()).filter(|&b| ours(a) || ours(b)) {
                pairs.push((a, parts[a].clone(), b, parts[b].clone()));
            }
        }
        pairs
    };
    let mut missing: BTreeSet<_> = all.iter().flat_map(pairs).collect();
    let mut chosen = Vec::new();
    while !missing.is_empty() {
        // Among equals the seed decides.
        for i in (1..all.len()).rev() {
            all.swap(i, random.below(i + 1));
        }
        let new = |one: &([Kind; 3], Trouble)| {
            pairs(one)
                .iter()
                .filter(|pair| missing.contains(*pair))
                .count()
        };
        let Some(at) = (0..all.len()).max_by_key(|&at| new(&all[at])) else {
            break;
        };
        let next = all.swap_remove(at);
        for pair in pairs(&next) {
            missing.remove(&pair);
        }
        chosen.push(next);
    }
    chosen
}

#[test]
fn a_choice_has_every_pair() {
    let all = || -> Vec<([Kind; 3], Trouble)> {
        let kinds = compositions().into_iter();
        kinds
            .flat_map(|kinds| TROUBLES.map(|t| (kinds, t)))
            .collect()
    };
    for seed in 0..20 {
        let chosen = pairwise(all(), &mut Rng::new(seed));
        assert!((6..=9).contains(&chosen.len()), "{}", chosen.len());
        for place in 0..3 {
            for kind in [OURS, JAVA39, JAVA36] {
                for trouble in TROUBLES {
                    let meets =
                        |(kinds, t): &([Kind; 3], Trouble)| kinds[place] == kind && *t == trouble;
                    assert!(chosen.iter().any(meets), "seed {seed}");
                }
                for other in (0..3).filter(|&other| other != place) {
                    let meets = |(kinds, _): &([Kind; 3], Trouble)| {
                        kinds[place] == kind && kinds[other] == OURS
                    };
                    assert!(chosen.iter().any(meets), "seed {seed}");
                }
            }
        }
    }
}

/// The compositions that this run tries: `count` of them by seed, or all.
fn choice<T: Clone>(all: &[T], count: usize) -> Vec<T> {
    if every_one() {
        return all.to_vec();
    }
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut rng = Rng::new(seed);
    let mut left = all.to_vec();
    (0..count.min(all.len()))
        .map(|_| left.swap_remove(rng.below(left.len())))
        .collect()
}

/// Each member in turn is killed and comes back, under load; the last ones are observers.
fn killed(dir: &Path, java: Java, kinds: &[Kind], observers: usize) {
    println!("killed in turn: {}", named(kinds));
    let mut ensemble = Ensemble::local(dir, kinds.len() - observers, observers).java(java);
    let leader = ensemble.start_all(kinds);
    println!("member {leader} leads");
    let load = Load::start(&ensemble.addrs(), 3, SESSION_MS);
    for id in ensemble.ids() {
        ensemble.kill(id);
        load.wait_for(30);
        ensemble.start(id, kinds[id - 1]);
        let leader = ensemble.wait_serving();
        println!("member {id} was killed and is back; member {leader} leads");
        load.wait_for(30);
    }
    check(&mut ensemble, load);
}

/// Each member in turn stands still, then is cut off from the others, under load; the last ones are observers.
fn cut_off(dir: &Path, java: Java, kinds: &[Kind], observers: usize) -> Result<(), String> {
    println!("paused and cut off in turn: {}", named(kinds));
    let mut ensemble = Ensemble::on_hosts(dir, kinds.len() - observers, observers)?
        .java(java)
        .line("syncLimit=6");
    ensemble.start_all(kinds);
    let load = Load::start(&ensemble.addrs(), 3, SESSION_MS);
    for id in ensemble.ids() {
        ensemble.pause(id);
        load.wait_for(30);
        ensemble.unpause(id);
        ensemble.wait_serving();
        ensemble.cut(id, true);
        load.wait_for(30);
        ensemble.cut(id, false);
        let leader = ensemble.wait_serving();
        println!("member {id} was paused, cut off, and is back; member {leader} leads");
    }
    check(&mut ensemble, load);
    Ok(())
}

/// Each member is stopped, and one of that kind starts in its folder, the leader last. Gives the longest time
/// that a client waited for an answer.
fn replaced(ensemble: &mut Ensemble, load: &Load, kind: Kind) -> Duration {
    let leader = ensemble.wait_serving();
    load.longest_gap();
    let others = ensemble.ids().filter(|&id| id != leader);
    for id in others.chain([leader]) {
        ensemble.stop(id);
        ensemble.start(id, kind);
        let leader = ensemble.wait_serving();
        println!("member {id} is {kind} now; member {leader} leads");
        load.wait_for(30);
    }
    load.longest_gap()
}

#[test]
fn killed_members_come_back() {
    let java = java_or_skip!();
    for kinds in troubled(Trouble::Killed) {
        let dir = tempfile::tempdir().unwrap();
        killed(dir.path(), java, &kinds, 0);
    }
}

#[test]
fn five_of_which_one_observes() {
    let java = java_or_skip!();
    let all = [
        [OURS, JAVA36, JAVA39, OURS, JAVA39],
        [JAVA310, OURS, JAVA39, JAVA36, OURS],
        [JAVA36, JAVA39, OURS, OURS, JAVA36],
        [OURS, OURS, OURS, OURS, OURS],
    ];
    for kinds in choice(&all, 1) {
        let dir = tempfile::tempdir().unwrap();
        killed(dir.path(), java, &kinds, 1);
        if every_one() && netns::unavailable().is_none() {
            let dir = tempfile::tempdir().unwrap();
            cut_off(dir.path(), java, &kinds, 1).unwrap();
        }
    }
}

#[test]
fn members_that_stand_still_or_are_cut_off_come_back() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    for kinds in troubled(Trouble::CutOff) {
        let dir = tempfile::tempdir().unwrap();
        cut_off(dir.path(), java, &kinds, 0).unwrap();
    }
}

/// With this `syncLimit` alone the others would wait for ten minutes.
#[test]
fn leader_on_dark_machine_is_replaced_before_sync_limit() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let ensemble = Ensemble::on_hosts(dir.path(), 3, 0).unwrap();
    let mut ensemble = ensemble.line("tickTime=2000").line("syncLimit=300");
    let leader = ensemble.start_all(&[OURS; 3]);
    ensemble.cut(leader, true);
    wait_until("another member to lead", || {
        let mut others = ensemble.ids().filter(|&id| id != leader);
        others.any(|id| ensemble.mode(id).as_deref() == Some("leader"))
    });
}

/// And no client waits longer for ours to take over than where Java's servers are restarted.
#[test]
fn servers_are_replaced_under_load_and_back() {
    let java = java_or_skip!();
    for (from, to) in choice(&[(JAVA39, OURS), (JAVA36, OURS)], 1) {
        println!("replaced: {from} by {to} and back");
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
        ensemble.start_all(&[from; 3]);
        let load = Load::start(&ensemble.addrs(), 3, SESSION_MS);
        let as_soon = waits_no_longer(5, || {
            [from, to, from].map(|kind| replaced(&mut ensemble, &load, kind))
        });
        check(&mut ensemble, load);
        assert!(
            as_soon,
            "clients wait for longer than where Java is restarted"
        );
    }
}

/// Every ensemble of three with at least one of ours. The server with the highest id leads first.
fn compositions() -> Vec<[Kind; 3]> {
    let kinds = [OURS, JAVA39, JAVA36];
    let mut all = Vec::new();
    for a in kinds {
        for b in kinds {
            for c in kinds {
                if [a, b, c].contains(&OURS) {
                    all.push([a, b, c]);
                }
            }
        }
    }
    all
}
