//! The server itself: one value that owns tree, sessions and watches, and turns inputs into
//! outputs. It never reads a clock, opens a file or spawns. `pipeline` has the stages of a request.

pub(crate) mod audit;
pub(crate) mod byte_arena;
pub mod commit_processor_stats;
pub mod conn;
pub(crate) mod containers;
pub mod events;
mod expiries;
pub(crate) mod forwards;
mod growth;
pub mod inspect;
#[cfg(debug_assertions)]
mod invariants;
pub mod io;
mod lease;
pub mod limits;
pub mod namespaces;
pub mod op_counts;
mod overlay;
pub mod pipeline;
pub(crate) mod proposals;
pub mod queue;
pub(crate) mod records;
pub mod server;
pub mod settings;
mod snapshots;
pub mod stage_timings;
pub mod stats;
#[cfg(test)]
mod tests;
pub mod throttle;
mod top_paths;
pub(crate) mod views;
mod znode_ages;

pub use events::Event;
pub use server::{Retired, Server};
pub use settings::Settings;
