//! Sessions: ids and passwords, and when they expire, also where the leader changes.

pub mod ages;
pub mod expiry;
pub mod id;
pub mod tracker;

pub use ages::SessionAges;
pub use tracker::{Owner, SessionTracker};
