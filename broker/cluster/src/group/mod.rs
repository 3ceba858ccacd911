//! The group coordinator: membership, rebalances and committed offsets (Java: `GroupCoordinator`, `GroupMetadata`,
//! `GroupMetadataManager`).
//!
//! [`coordinator::GroupCoordinator`] is a pure machine: requests, time, finished appends and
//! loaded records go in; replies and records to append come out as [`effect::Effect`]s.
//!
//! | file | what |
//! | --- | --- |
//! | `effect` | what comes out: replies, appends; the requests that go in |
//! | `state` | one group: its offsets, and its members of one kind |
//! | `classic/` | members of the classic protocol |
//! | `server_assigned/` | members of Kafka 4's consumer groups and share groups |
//! | `offsets`, `commit` | committed offsets; commits, answers and expiry |
//! | `idle` | the offsets that stay beyond their retention |
//! | `share_store` | the states of share groups, as committed offsets |
//! | `deleted_topics` | the offsets of a deleted topic that may return |
//! | `ended_txns` | the last transactions that ended |
//! | `context` | what a group needs of its coordinator |
//! | `admin` | what administrators see and delete |
//! | `progress` | members and committed offsets of all groups, for metrics |
//! | `load` | replay of a partition of `__consumer_offsets` |
//! | `timers` | what it has deadlines for |
//! | `records` | the bytes of `__consumer_offsets` |
//! | `driver` | the machine with its clock and log, from a broker's configuration |
//! | `coordinator` | ownership of partitions, and the door of each request |
//!
//! Offsets of an open transaction are kept apart from the committed ones. The end is written into `__consumer_offsets` by the
//! group coordinator itself, so it decides in the order of the log. Java's coordinator is notified afterwards.

mod admin;
mod classic;
pub mod commit;
mod context;
pub mod coordinator;
mod deleted_topics;
pub mod driver;
pub mod effect;
mod ended_txns;
mod idle;
mod load;
mod offsets;
pub mod progress;
mod records;
pub mod server_assigned;
pub mod share_store;
mod state;
mod timers;
mod tombstones;

use crate::coordinator::runtime::Coordinator;

/// The group coordinator of one broker.
pub type Groups = Coordinator<coordinator::GroupCoordinator>;

#[cfg(test)]
mod tests;
