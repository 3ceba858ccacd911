//! The interfaces of operators.
//!
//! | module | what it is | in Java |
//! | --- | --- | --- |
//! | [`four_letter`] | four-letter words | `server.command` |
//! | [`http`] | the AdminServer and the status page | `server.admin` |
//! | [`monitor`] | the values of mntr and Prometheus | `ServerMetrics` |
#![allow(
    clippy::disallowed_methods,
    reason = "this module serves sockets: it starts tasks and reads clocks"
)]

pub mod four_letter;
pub mod http;
pub mod monitor;
