//! Formats of the small files next to a log's segments, and the rule by which batches fit together. The broker and its tools
//! share them. Pure.

mod aborted_txn;
pub mod checkpoint;
mod continuity;
mod epoch;
mod producer_snapshot;

pub use aborted_txn::AbortedTxn;
pub use continuity::{Continuity, Flaw, first_offset};
pub use epoch::EpochEntry;
pub use producer_snapshot::{BatchMeta, ProducerEntry};
