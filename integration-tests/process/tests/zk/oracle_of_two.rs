//! Two servers with an oracle (`oraclePath`, which servers before 3.7 don't know), ours and Apache's. The server that the
//! oracle names continues without the other, and stops when the oracle names the other.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: prints what it saw, makes folders"
)]

use std::path::{Path, PathBuf};

use harness::java_or_skip;
use harness::peers::Java;
use harness::zk::{Ensemble, Kind};

const OURS: Kind = Kind::Ours;
const JAVA: Kind = Kind::Java("3.10.0");

fn oracle(dir: &Path, id: usize) -> PathBuf {
    dir.join(format!("oracle{id}"))
}

/// The oracle grants the right to go on alone to that server.
fn names(dir: &Path, named: usize) {
    for id in [1, 2] {
        let text = if id == named { "1\n" } else { "0\n" };
        std::fs::write(oracle(dir, id), text).unwrap();
    }
}

fn write(ensemble: &Ensemble, id: usize, path: &str) {
    ensemble.through(id, |client| client.create(path, 0));
}

fn has(ensemble: &Ensemble, id: usize, path: &str) -> bool {
    let data = ensemble.through(id, |client| client.synced(path));
    data.is_some()
}

fn decides(dir: &Path, java: Option<Java>, kinds: [Kind; 2]) {
    println!("{kinds:?}");
    let mut ensemble = Ensemble::local(dir, 2, 0);
    if let Some(java) = java {
        ensemble = ensemble.java(java);
    }
    for id in [1, 2] {
        ensemble.own_line(id, &format!("oraclePath={}", oracle(dir, id).display()));
    }
    names(dir, 1);
    ensemble.start_all(&kinds);
    write(&ensemble, 1, "/both");
    // The other server dies: the named one continues, whichever led.
    ensemble.kill(2);
    ensemble.wait_mode(1, Some("leader"));
    write(&ensemble, 1, "/first-alone");
    ensemble.start(2, kinds[1]);
    assert_eq!(ensemble.wait_serving(), 1, "the other one follows");
    ensemble.wait_level();
    assert!(has(&ensemble, 2, "/first-alone"));
    // The one that is not named stops, until it is.
    ensemble.kill(1);
    ensemble.wait_mode(2, None);
    names(dir, 2);
    ensemble.wait_mode(2, Some("leader"));
    write(&ensemble, 2, "/second-alone");
    // It loses that right while it is alone, and gets it back.
    names(dir, 1);
    ensemble.wait_mode(2, None);
    names(dir, 2);
    ensemble.wait_mode(2, Some("leader"));
    ensemble.start(1, kinds[0]);
    ensemble.wait_serving();
    ensemble.wait_level();
    for id in [1, 2] {
        for path in ["/both", "/first-alone", "/second-alone"] {
            assert!(has(&ensemble, id, path), "{path} on member {id}");
        }
    }
}

#[test]
fn an_oracle_decides_which_of_two_continues() {
    let dir = tempfile::tempdir().unwrap();
    decides(dir.path(), None, [OURS, OURS]);
}

#[test]
#[ignore = "a further mixture of an_oracle_decides_which_of_two_continues"]
fn an_oracle_of_ours_and_apaches() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    decides(dir.path(), Some(java), [OURS, JAVA]);
}
