//! The client side of Kafka's protocol: what our tools use, and brokers among themselves.
//!
//! | file | what |
//! | --- | --- |
//! | `connection` | one connection to one broker: versions agreed on, requests in flight |
//! | `login` | SASL, and what protects a connection |
//! | `hold` | how long a quota keeps a client from sending |
//! | `cluster` | connections to all brokers of a cluster, metadata, coordinators |
//! | `admin` | requests that describe and change a cluster, their error and their retries |
//! | `offsets` | log start and end, by time, committed, commit |
//! | `assignor` | partitions shared out among members |
//! | `fetcher` | records of given partitions |
//! | `consumer` | a member of a group, or a reader of one partition |
//! | `membership` | join, heartbeat, leave |
//! | `incremental` | the state of a member with `group.protocol=consumer` |
//! | `share_consumer` | a member of a share group |
//! | `partitioner` | which partition a key belongs to |
//! | `reports` | messages for a user who waits |
//! | `producer` | batches of one topic, sent and repeated |
//! | `produce_call` | one Produce request, and its outcome for each batch |
//! | `producer_record` | a record to produce, and its encoding |
//! | `transactions` | what belongs to a producer's transaction, and its end |

/// Logs a problem, but not each time that it is met again. A macro, so that the line bears the module that logs it.
macro_rules! warn_once {
    ($reported:expr, $line:expr) => {{
        let (reported, line): (&mut $crate::kafka_client::reports::Reported, String) =
            ($reported, $line);
        if reported.is_due(&line) {
            tracing::warn!("{line}");
        }
    }};
}

pub mod admin;
pub mod assignor;
pub mod cluster;
pub mod connection;
pub mod consumer;
mod failover;
pub mod fetcher;
mod hold;
pub mod identity;
mod incremental;
mod login;
pub mod membership;
pub mod offsets;
pub mod partitioner;
mod produce_call;
pub mod producer;
mod producer_record;
pub mod reports;
pub mod share_consumer;
pub mod transactions;

pub use cluster::Cluster;
pub use connection::{CallError, Connection, Options};
pub use login::{InvalidLogin, Login, LoginError, Security};
