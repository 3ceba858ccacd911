//! A Kafka broker in ZooKeeper mode.
#![warn(clippy::match_bool)]

mod addresses;
pub mod membership;
mod monitor;
pub mod node;
mod shutdown;
pub mod start;
mod start_error;
