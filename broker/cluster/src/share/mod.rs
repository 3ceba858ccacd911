//! Delivery of records to share groups (KIP-932), on the leader of a partition. Mirrors `SharePartitionManager` and
//! `SharePartition`.
//!
//! [`ShareLeader`] is a pure machine. Requests, batches of the log, answers of coordinators and time go in. Reads and writes
//! of states, and confirmations, come out as [`Effect`]s. `service/coordinators/share/mod.rs` is its driver.
//!
//! **A client is sent records, or the success of an acknowledgement, only after a state write that began later is
//! committed.** The coordinator accepts writes only from the last reader of a state. So a leader that was replaced, or whose
//! group was reset or deleted, delivers nothing from its memory.
//!
//! A fetch takes these steps:
//!
//! 1. [`ShareLeader::begin`] checks and updates its session.
//! 2. [`ShareLeader::acknowledge`] applies its acknowledgements, and returns a [`Ticket`].
//! 3. [`ShareLeader::position`] gives the offset at which the caller reads the log.
//! 4. [`ShareLeader::acquire`] locks records of the batches that it found, and returns a ticket.
//! 5. [`ShareLeader::confirm`] takes the ticket of step 2. [`Effect::Confirmed`] for both tickets allows the answer.
//!
//! | file | what |
//! | --- | --- |
//! | `effect` | inputs and effects |
//! | `window` | the states, locks and counts of the records in flight |
//! | `partition` | one window, and its reads and writes at the coordinator |
//! | `session` | the partitions and the epoch of one member |
//! | `leader` | all groups, and the entry of each input |
//! | `scan` | the headers of the batches that a read has found |
//!
//! The other parts of share groups belong to other layers:
//!
//! | place | what |
//! | --- | --- |
//! | `handlers/share/` | the requests |
//! | `service/coordinators/share/` | the driver of this machine, and its calls to coordinators |
//! | `group/share_store.rs` | the stored states, in the machine of the group coordinator |
//! | `group/server_assigned/` | the members and their partitions, as in consumer groups |
//! | [`broker_common::share_format`] | the text of a stored state, which the tools also read |
//!
//! # Delivery
//!
//! - A record that has failed often is delivered with fewer and fewer others, and alone at last. So it takes no others with it.
//! - The leader reads the group's configuration from ZooKeeper before it chooses a start offset. A consumer may arrive sooner
//!   than the notification of `share.auto.offset.reset`, and `latest` would skip its records.
//! - Different from Java: acknowledged and archived records are one state. `MaxRecords` and the locks bound a fetch, and
//!   `BatchSize` has no effect. Of a batch with more than 10,000 records a member gets 10,000.

mod effect;
mod leader;
mod partition;
pub mod scan;
mod session;
mod window;

pub use effect::{
    AckBatch, AcquireLimit, Acquired, CallId, Effect, LogBatch, LogSlice, OpenedState,
    PartitionKey, Position, Refusal, SessionId, SessionRequest, ShareSettings, StateCall, Ticket,
};
pub use leader::ShareLeader;
pub use session::{CLOSING_EPOCH, OPENING_EPOCH};

#[cfg(test)]
mod tests;
