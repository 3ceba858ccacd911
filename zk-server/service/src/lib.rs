//! A ZooKeeper server: client protocol, files and operations of Apache ZooKeeper 3.4 to 3.10.
#![warn(clippy::match_bool)]

pub mod admin;
pub mod auth;
mod clients;
pub mod clock;
pub mod config;
pub mod core;
pub mod election;
mod extensions;
pub mod ids;
pub mod image;
pub mod loggers;
pub mod mutants;
pub mod net;
pub mod peer;
pub mod quorum;
pub mod session;
pub mod start;
pub mod store;
pub mod threads;
pub mod tree;
pub mod watch;
pub mod zab;
