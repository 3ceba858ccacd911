//! Raw load on a server, and what a process uses under it.
#![allow(clippy::disallowed_methods, reason = "measures time, and reads /proc")]

pub mod kafka_load;
pub mod process;
mod producer;
pub mod round;
pub mod wire;
