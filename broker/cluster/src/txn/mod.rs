//! Transactions: their coordinator, and the ids of producers (Java: `TransactionCoordinator` and what it uses).
//!
//! [`coordinator::TransactionCoordinator`] is a pure machine, driven as that of groups is.
//!
//! Invariants:
//!
//! - The coordinator has only the transactional ids of partitions that it leads and has loaded.
//! - A transactional id has one write in flight. Its status changes when that write is committed.
//! - An open transaction loses no partition, and a decision to commit or abort never changes.
//! - A transaction is complete only when none of its partitions waits for a marker.
//!
//! | file | what |
//! | --- | --- |
//! | `effect` | what goes in and comes out |
//! | `state` | one transactional id, and which states follow each other |
//! | `coordinator` | ownership of partitions, the door of each request, the log |
//! | `connections` | late requests on connections that a producer has replaced |
//! | `ending` | markers, and the end of a transaction |
//! | `expiration` | timeouts, and unused transactional ids |
//! | `invariants` | the checks of debug builds |
//! | `admin` | what administrators see |
//! | `records` | the bytes of `__transaction_state` |
//! | `driver` | the machine with its clock and log, from a broker's configuration |
//! | `markers` | markers as requests to the leaders of their partitions |
//! | `producer_ids`, `producer_id_blocks` | producer ids, from blocks that brokers reserve in ZooKeeper |
//!
//! # Differences from Apache's coordinator
//!
//! - A partition that is missing in the metadata counts as deleted after 5 seconds. Java decides at the first look, and a
//!   coordinator that has just taken over may not have heard of a new topic.
//! - A new coordinator acts on what it has read once all that are in sync have it. Java's writes markers at once. If its broker
//!   is lost then, the next coordinator may not have the record, and may end the transaction differently.
//! - A partition that knows a later epoch of the producer needs no marker. In Java the transactional id then has no use until the
//!   coordinator moves.
//! - A producer that was fenced cannot abort what its successor has begun. In Java it can, by asking for an epoch with its own.

mod admin;
pub mod connections;
pub mod coordinator;
pub mod driver;
pub mod effect;
mod ending;
mod expiration;
mod invariants;
pub mod markers;
pub mod producer_id_blocks;
mod producer_ids;
mod records;
mod state;

pub use markers::group_by_leader;
pub use producer_id_blocks::ZkBlocks;
pub use producer_ids::{BLOCK_SIZE, Block, BlockSource, ProducerIds};

use crate::coordinator::runtime::Coordinator;

/// The transaction coordinator of one broker.
pub type Transactions = Coordinator<coordinator::TransactionCoordinator>;

#[cfg(test)]
mod tests;
