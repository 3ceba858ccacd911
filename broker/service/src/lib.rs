//! A running broker: its shared state, the handlers of requests, and its connections.
#![warn(clippy::match_bool)]

pub mod handlers;
pub mod latch;
pub mod loggers;
pub mod net;
pub mod service;
