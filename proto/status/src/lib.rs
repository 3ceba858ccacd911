//! The state of a service as operators see it: the HTTP server, findings, the history of events, the doctor and why.
#![warn(clippy::match_bool)]

pub mod check;
pub mod cluster;
pub mod control;
pub mod doctor;
pub mod exporter;
pub mod findings;
pub mod history;
pub mod http;
mod probe;
pub mod refused_data;
pub mod scrub;
pub mod tool;
pub mod why;
