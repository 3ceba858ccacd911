//! A ZooKeeper client on tokio: sockets, names and time for `proto::zk::client::Session`.
//!
//! | file | what it is |
//! | --- | --- |
//! | `handle` | [`ZkClient`]: what users call, one method an operation |
//! | `task` | the task that owns the session machine and its socket |
//! | `dial` | name resolution, connecting, asking `isro` |
//! | `by_hand` | a session whose machine a simulator drives |
//! | `reach` | which server it had, and why others did not answer |
//!
//! It decides nothing about sessions: that is the machine's.

#![allow(
    clippy::disallowed_methods,
    reason = "the driver of the client: it reads the clock and starts its task"
)]

mod by_hand;
mod dial;
mod handle;
mod jaas_login;
mod kerberos_login;
mod reach;
mod task;

pub use by_hand::ByHand;
pub use handle::{ClientConfig, ZkClient};
pub use jaas_login::{JaasLoginError, LoginProperties};
pub use kerberos_login::{KerberosLogin, ServerPrincipal};
pub use proto::zk::client::{
    Credentials, Error, Login, Op, OpResult, OwnedAcl, SessionState, States, WatchedEvent,
    WatcherType,
};
pub use proto::zk::request::CreateMode;
pub use reach::ConnectHistory;
pub use task::{ZkEvent, ZkEvents};

#[cfg(test)]
mod tests;
