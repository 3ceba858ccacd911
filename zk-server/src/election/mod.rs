//! Leader election (Java: `FastLeaderElection`, `QuorumCnxManager`). Pure: notifications and time
//! in, notifications and a decision out.
//!
//! - `machine`: [`Election`], one server's part in it; lives as long as the server
//! - `ballot`: votes, which of two is better, which are the same
//! - `passed_over`: servers that are passed over, since they could not be reached as leaders
//! - `links`: [`Links`], which connections between the servers' election ports are kept
//! - `stories`, `weights_tests`, `random`, `testing` (tests): several elections at once

mod ballot;
mod effect;
pub mod links;
mod machine;
mod passed_over;
#[cfg(test)]
mod random;
mod settings;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use ballot::{Basis, Vote};
pub use effect::Effect;
pub use links::Links;
pub use machine::Election;
pub use settings::Settings;
