//! ZooKeeper under test: one configuration that ours and Apache's servers start from, a raw
//! client that sees every byte, and the oracle that compares two servers.

mod agree;
mod cfg;
mod change;
mod client;
mod ensemble;
mod http;
mod learner;
mod load;
mod locker;
mod logs;
mod masked;
pub mod oracle;
mod raw;
mod reconfig;
mod server;
mod through;
mod watcher;

pub use agree::check;
pub use change::change;
pub use client::{Gone, Ticket, ZkClient, Znode};
pub use ensemble::{Ensemble, Kind};
pub use http::{HttpAnswer, http_get, http_post};
pub use learner::Learner;
pub use load::{Load, Report};
pub use logs::{logged, logs};
pub use masked::{masked, shape};
pub use raw::{RawConn, Received, frame, plain_connect};
pub use reconfig::reconfig;
pub use server::{ZkConfig, ZkServer, current_snapshot_name, four_letter, serves};
