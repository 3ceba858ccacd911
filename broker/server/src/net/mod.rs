//! Sockets of clients and other brokers: frames in, answers out in the order of the requests.
//!
//! `listener` binds and accepts, `limits` admits connections, `open` picks those to close, `frames` finds requests in
//! bytes, `memory` bounds what is being read, `buffers` has where to, `connection` is one client's task, `outbox`
//! writes, `page_cache` has files read before they are sent. `entrance` has what comes before the first request: `secure`
//! the certificates and handshakes of listeners with TLS, `login` those with SASL. `tls` is that side of a connection,
//! `session` the end of its login. `trim` returns unused memory. `broker_addresses` tells brokers from clients
//! near the limit of open files.
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of connections reads clocks and starts tasks"
)]

mod broker_addresses;
mod buffers;
mod close_reason;
mod connection;
mod entrance;
mod frames;
mod limits;
mod listener;
mod login;
mod memory;
mod open;
mod outbox;
mod page_cache;
mod secure;
mod session;
mod signals;
mod tls;
mod trim;

pub use entrance::{Protection, check_protection};
pub use listener::{BindError, Net, NetSettings};
