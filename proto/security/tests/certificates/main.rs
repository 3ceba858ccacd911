//! Certificates: the JDK's verdicts on generated chains, the words of refusals, handshakes, and revocation.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: reads and writes its files, starts its servers"
)]

mod cases;
mod encode;
mod exercise;
mod handshakes;
mod limits;
mod mutations;
mod names;
mod pool;
mod refusals;
mod renewal;
mod revocation;
#[allow(dead_code, unreachable_pub, reason = "shared with the other tests")]
#[path = "../../../../integration-tests/harness/src/rng.rs"]
mod rng;
mod verdicts;

/// The time of the checks that take one: 2027-01-15. Valid certificates last from 2020 to 2120.
const NOW: i64 = 1_800_000_000;

fn golden(file: &str) -> std::path::PathBuf {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.join("integration-tests/golden/certificates").join(file)
}
