//! An ensemble in the deterministic world: real peers, real stores, simulated network, disks and clocks.
//!
//! [`World`] has one queue of events and one source of chance, both from [`Plan`], which comes from a
//! seed. What happens is looked at by [`invariants`] (of the servers) and [`history`] (of what clients
//! were sent). `coverage` names what runs exercise.

pub mod accidents;
mod choices;
pub mod clients;
mod connections;
pub mod copies;
pub mod coverage;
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
pub mod scenarios;
pub mod server;
mod sessions;
pub mod settings;
pub mod triggers;
pub mod world;

pub use faults::{Fault, Kind, Planned};
pub use known_bugs::{KNOWN_BUGS, SCENARIOS, Shown};
pub use plan::Plan;
pub use scenarios::Scenario;
pub use world::World;
