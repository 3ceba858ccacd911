//! The deterministic world: real state machines, simulated clock, disk and connections. The same
//! seed gives the same bytes.
//!
//! `ensemble` and `brokers` are simulators of their own. The other modules here are shared by both.

pub mod brokers;
pub mod coverage;
pub mod disk;
pub mod ensemble;
pub mod fingerprint;
pub mod network;
pub mod program;
pub mod queue;
pub mod verdict;
mod zk_world;

pub use coverage::Coverage;
pub use verdict::{Failure, Verdict};
pub use zk_world::{Power, SimConn, ZkWorld};
