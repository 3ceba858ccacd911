//! The requests for the records and offsets of share groups. The header of [`broker_cluster::share`] lists their other parts.
//!
//! | file | what |
//! | --- | --- |
//! | `fetch`, `acknowledge` | ShareFetch and ShareAcknowledge, at the leader of a partition |
//! | `session` | the checks, the session and the acknowledgements of both requests |
//! | `acquire` | the rounds in which a fetch finds and acquires its records |
//! | `state` | a leader's reads and writes of states, at the group's coordinator |
//! | `offsets` | the requests with which administrators see, reset and delete start offsets |

pub(super) mod acknowledge;
mod acquire;
pub(super) mod fetch;
pub(super) mod offsets;
mod session;
pub(super) mod state;
