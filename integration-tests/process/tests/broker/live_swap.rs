//! A running cluster of Apache's brokers is replaced by ours, one broker after the other on its folder and its
//! `server.properties`, and back, under load. No client waits for longer than where Apache's brokers are restarted.
//!
//! One of two clusters by seed (`TEST_SEED`), or both with `ENSEMBLES=all`.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test: prints what it saw"
)]

use std::path::Path;
use std::time::Duration;

use harness::broker::{Cluster, Load};
use harness::java_or_skip;
use harness::peers::Java;
use harness::progress::waits_no_longer;
use harness::rng::{Rng, seed};
use harness::zk::Kind;

/// Each broker is stopped, and one of that kind starts in its place, the controller last. Gives the longest time that a
/// client waited for an answer.
fn replaced(cluster: &mut Cluster, load: &Load, kind: Kind) -> Duration {
    let controller = cluster.wait_in_sync();
    load.longest_gap();
    let mut ids = cluster.ids();
    ids.sort_by_key(|id| *id == controller);
    for id in ids {
        cluster.stop(id);
        cluster.start(id, kind);
        let controller = cluster.wait_in_sync();
        println!("broker {id} is {kind} now; broker {controller} is the controller");
        cluster.elect_preferred();
        load.wait_for(5);
    }
    load.longest_gap()
}

fn swapped(dir: &Path, java: Java, theirs: Kind) {
    println!("replaced: {theirs} by ours and back");
    let mut cluster = Cluster::local(dir, &[]).java(java);
    cluster.start_all([theirs; 3]);
    cluster.create("kept", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    let load = Load::start(&cluster.addrs(), "kept", 3);
    let as_soon = waits_no_longer(3, || {
        [theirs, Kind::Ours, theirs].map(|kind| replaced(&mut cluster, &load, kind))
    });
    load.finish();
    for partition in 0..3 {
        cluster.check_files("kept", partition);
    }
    assert!(
        as_soon,
        "clients wait for longer than where Apache's brokers are restarted"
    );
}

#[test]
fn brokers_are_replaced_under_load_and_back() {
    let java = java_or_skip!();
    let both = [Kind::Java("2.7.0"), Kind::Java("3.9.2")];
    let chosen = if std::env::var("ENSEMBLES").as_deref() == Ok("all") {
        both.to_vec()
    } else {
        let seed = seed();
        println!("TEST_SEED={seed}");
        vec![*Rng::new(seed).pick(&both)]
    };
    for theirs in chosen {
        let dir = tempfile::tempdir().unwrap();
        swapped(dir.path(), java, theirs);
    }
}
