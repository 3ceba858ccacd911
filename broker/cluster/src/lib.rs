//! The roles of a broker in its cluster: replica, coordinator and controller.
#![warn(clippy::match_bool)]

pub mod controller;
pub mod coordinator;
pub mod dial;
pub mod group;
pub mod lease;
pub mod log_election;
pub mod quota;
pub mod replication;
pub mod share;
pub mod txn;
