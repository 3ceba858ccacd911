//! A running broker: its shared state, and the handlers of requests.
#![warn(clippy::match_bool)]

pub mod handlers;
pub mod latch;
pub mod loggers;
pub mod service;
