//! Common parts of the group and transaction coordinators. Each is a pure [`Machine`] whose records are in an internal
//! topic. A request is answered once its records are committed. A new leader of a partition of that topic reads them back.
//!
//! | file | what |
//! | --- | --- |
//! | `machine` | what goes into a machine and what comes out |
//! | `outbox` | what a machine has asked for, and what it waits for |
//! | `partitions` | which partitions of its topic a machine owns |
//! | `timers` | its deadlines |
//! | `batches` | the bytes of its topic |
//! | `runtime` | the driver: clock, log, waiting requests |
//! | `storage` | the driver's log: appends through the shards, replay when a partition is led |

pub mod batches;
mod machine;
mod outbox;
mod partitions;
pub mod runtime;
pub mod storage;
mod timers;

pub use broker_common::names::partition_for;
pub use machine::{
    AgeSource, AppendId, Content, Effect, KeyValue, Machine, Now, Producer, Stored, Token,
};
pub(crate) use outbox::Outbox;
pub use partitions::Partitions;
pub(crate) use timers::{Entry, Timers};

/// Items of one collection that a machine visits when it checks its invariants. Tests of large states run with these checks,
/// so the cost of an input must not grow with the state.
pub(crate) const MAX_CHECKED_ITEMS: usize = 16;
