//! A Kafka broker in ZooKeeper mode.
#![warn(clippy::match_bool)]

mod addresses;
pub mod controller;
pub mod coordinator;
mod dial;
pub mod group;
pub mod handlers;
mod latch;
pub mod lease;
pub mod log_election;
pub mod loggers;
pub mod membership;
mod monitor;
pub mod net;
pub mod node;
pub mod quota;
pub mod replication;
pub mod service;
pub mod share;
mod shutdown;
pub mod start;
mod start_error;
pub mod txn;
