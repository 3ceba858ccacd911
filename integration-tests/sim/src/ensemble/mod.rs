//! An ensemble in the deterministic world: real peers, real stores, simulated network, disks and clocks.
//!
//! [`World`] has one queue of events and one source of chance, both from [`Plan`], which comes from a
//! seed. What happens is looked at by [`invariants`] (of the servers) and [`history`] (of what clients
//! were sent). `coverage` names what runs exercise.
//!
//! - A disk counts the faults that it causes: a crash at each kind of operation, a torn write. So a run can tell a planned fault
//!   from one that happened.
//! - Faults happen at random times, and at points of the protocol: when a packet is sent, when an epoch is ordered
//!   (`sim/src/ensemble/triggers.rs`).
//! - In one run of five a quorum is healthy at any time, and must serve within three seconds (`sim/src/ensemble/liveness.rs`).
//!   Machines go dark, quorum ports are unreachable for some or for all, name look-ups fail or are slow, disks hang.
//! - One run of five has long partial partitions and pauses, with the usual timing (`sim/src/ensemble/partitions.rs`). The
//!   leader, its side or some learners lose their peers, in one direction or both, and keep their clients. Some of those only
//!   hold a lock and ping, and some read after `sync`.
//! - A lost packet is a delay, as TCP shows it: 200 ms, doubled with each further loss.
//! - One run of four has accidents, and with `--accidents` all have: disks that are absent, empty, older or swapped, and clocks
//!   that jump (`sim/src/ensemble/accidents.rs`). `sim/src/ensemble/copies.rs` has their rules. Once servers that have lost their
//!   data begin a second history, the rules that compare with a single history no longer apply to that run.
//! - A server without leases and without early detection stands in for Apache's leader. A release build has only the second half
//!   of that.

pub mod accidents;
mod choices;
pub mod clients;
mod connections;
pub mod copies;
pub mod coverage;
pub mod emptied;
pub mod facts;
pub mod faults;
pub mod files;
pub mod history;
pub mod invariants;
pub mod known_bugs;
pub mod liveness;
mod lock_scenarios;
pub mod members;
pub mod model;
pub mod net;
mod observe;
pub mod operation;
mod partitions;
pub mod plan;
pub mod ports;
pub mod restores;
mod rollbacks;
pub mod scenarios;
pub mod server;
mod sessions;
pub mod settings;
pub mod triggers;
mod twins;
pub mod world;

pub use faults::{Fault, Kind, Planned};
pub use known_bugs::{KNOWN_BUGS, SCENARIOS, Shown};
pub use plan::Plan;
pub use scenarios::Scenario;
pub use world::World;
