//! The client side of Kafka's protocol: what our tools use, and brokers among themselves.
//!
//! | file | what |
//! | --- | --- |
//! | `connection` | one connection to one broker: versions agreed on, requests in flight |
//! | `login` | SASL, and what protects a connection |
//! | `hold` | how long a quota keeps a client from sending |
//! | `cluster` | for all tools: connections, the choice of a broker, leaders, backoff and retries |
//! | `admin` | requests that describe and change a cluster, and their error |
//! | `offsets` | log start and end, by time, committed, commit |
//! | `assignor` | partitions shared out among members |
//! | `fetcher` | records of given partitions |
//! | `epochs` | what shows that a log was cut below a consumer's position |
//! | `consumer` | a member of a group, or a reader of one partition |
//! | `membership` | join, heartbeat, leave |
//! | `incremental` | the state of a member with `group.protocol=consumer` |
//! | `share_consumer` | a member of a share group |
//! | `partitioner` | which partition a key belongs to |
//! | `reports` | messages for a user who waits |
//! | `producer` | batches of one topic, sent and repeated |
//! | `transactions` | what belongs to a producer's transaction, and its end |

pub mod admin;
pub mod assignor;
mod call_error;
pub mod cluster;
pub mod connection;
pub mod consumer;
mod epochs;
pub mod fetcher;
mod hold;
pub mod identity;
mod incremental;
mod login;
pub mod membership;
pub mod offsets;
pub mod partitioner;
pub mod producer;
pub mod reports;
pub mod share_consumer;
pub mod transactions;

pub use cluster::{Cluster, Target};
pub use connection::{CallError, Connection, Options};
pub use login::{InvalidLogin, Login, LoginError, Security};
