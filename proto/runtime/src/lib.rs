//! The parts of a program that know no protocol: process, sockets, logging, metrics and formatting.
#![warn(clippy::match_bool)]

pub mod format;
pub mod join_bounded;
pub mod logging;
pub mod metrics;
pub mod net;
pub mod process;
pub mod sync;
pub mod version;

// `Cargo.toml` has the reason for these dependencies.
use anyhow as _;
use rustix as _;
