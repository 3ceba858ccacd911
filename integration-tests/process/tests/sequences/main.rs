//! Sends the same random calls to three of Apache's servers and to three of ours, and compares what a client sees.
//!
//! The clusters are healthy, then have one node down, are whole again, and are at last stopped and started. A difference fails the test
//! unless the manual lists it. `TEST_SEED` repeats a sequence, and `SEQUENCE_CALLS` sets its length.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod access;
mod call;
mod comparison;
mod configs;
mod groups;
mod manual;
mod records;
mod servers;
mod side;
mod topics;

use harness::java_or_skip;
use harness::peers::Java;

use comparison::Comparison;
use servers::{IDS, Mode};

const DEFAULT_CALLS: usize = 240;

fn number_in(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

#[allow(clippy::print_stdout, reason = "the result of a test")]
fn compare(java: Java, mode: Mode) {
    let seed = number_in("TEST_SEED").unwrap_or(1);
    let calls = number_in("SEQUENCE_CALLS").map_or(DEFAULT_CALLS, |count| count as usize);
    let calls_of_phase = calls.div_ceil(4);

    let dir = tempfile::tempdir().unwrap();
    let mut comparison = Comparison::new(java, mode, dir.path(), seed);
    comparison.start(&IDS);
    comparison.run("healthy", calls_of_phase);

    let absent = [IDS[seed as usize % IDS.len()]];
    comparison.stop(&absent);
    comparison.run("one node down", calls_of_phase);

    comparison.start(&absent);
    comparison.run("whole again", calls_of_phase);

    comparison.stop(&IDS);
    comparison.start(&IDS);
    comparison.run("after a stop of all", calls_of_phase);

    println!("Kafka {}, seed {seed}: {}", mode.version(), comparison.summary());
    let unlisted = comparison.into_unlisted();
    assert!(unlisted.is_empty(), "the manual does not list:\n{}", unlisted.join("\n"));
}

#[test]
fn nodes_answer_as_kafka_4_4_does() {
    compare(java_or_skip!(), Mode::Nodes);
}

#[test]
fn brokers_with_zookeeper_answer_as_kafka_3_9_does() {
    compare(java_or_skip!(), Mode::ZooKeeper);
}
