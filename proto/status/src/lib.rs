//! The state of a service as operators see it: the HTTP server, the status page and the history of events.

pub mod history;
pub mod http;
pub mod page;
