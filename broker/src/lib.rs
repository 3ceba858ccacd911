//! A Kafka broker in ZooKeeper mode.

mod addresses;
pub mod controller;
pub mod coordinator;
pub mod fetch;
pub mod group;
pub mod handlers;
mod latch;
pub mod lease;
pub mod log;
pub mod loggers;
pub mod membership;
pub mod metadata;
pub mod metrics;
mod monitor;
pub mod mutants;
pub mod net;
pub mod partition;
pub mod quota;
pub mod replication;
pub mod service;
pub mod shard;
mod shutdown;
pub mod start;
mod start_error;
pub mod threads;
pub mod txn;

pub(crate) use broker_common::join_bounded;
pub use broker_common::{clock, config, names, security, zk};
