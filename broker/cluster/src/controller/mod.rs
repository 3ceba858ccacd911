//! The controller: the broker that elects leaders, changes ISRs and announces both. Mirrors `kafka.controller`. After an
//! accident or on a full disk, any broker may also write a partition's state: see [`crate::log_election`].
//!
//! # The problem
//!
//! The controller decides from a copy of ZooKeeper's state that may be out of date. It can be replaced without noticing, and
//! can die between a write and the requests that announce it. Tools, old leaders and brokers with a full disk write the same
//! znodes. No partition may get two leaders in one epoch, or a leader that is missing committed records.
//!
//! # Invariants
//!
//! - Each write of a state or a topic first checks the version of /controller_epoch. So a replaced controller changes neither.
//! - A partition's state is written only if its znode has the version that the decision was based on. Otherwise the controller
//!   reads the znode and decides again. It starts no decision on a partition while a write of its state is pending.
//!   A leader's change of the ISR does not wait: the znode's version lets only one of two such writes succeed.
//! - Brokers are sent a leader and an ISR only after ZooKeeper has them. So a successor can continue from the znodes alone.
//! - Each change of the leader raises the leader epoch. A change of the ISR that the leader asks for keeps it.
//! - The controller elects from the ISR, unless the topic or an operator allows an unclean election.
//!
//! # Design
//!
//! [`Controller`] turns an [`Event`] into [`Effect`]s, without I/O or a clock, so tests and the simulator can produce any order
//! of events. It is dropped as a whole when the session or the leadership ends. Java has state machines for partitions and
//! replicas. Here one function, `reconcile_partition`, compares a partition with what it should be, and runs again after each
//! write. The controller waits for no broker: each has a queue, and one that falls behind is sent the whole state again.
//!
//! | files | content |
//! | --- | --- |
//! | `context`, `event`, `request` | the state, the events and effects, and requests to the controller |
//! | `machine`, `brokers`, `isr`, `requested_elections`, `deletion`, `reassignment` | the handling of events |
//! | `leader_choice`, `batch`, `changes` | the choice of a leader, the requests of one event, the causes for the history |
//! | `eligible` | the replicas outside the ISR that may still lead |
//! | `invariants` | the checks of debug builds |
//! | `driver`, `znodes`, `multi_ops`, `fenced_writer` | effects, and reads and writes in ZooKeeper |
//! | `transport`, `channel`, `remote` | requests to all brokers, to one, and to one on another machine |
//!
//! # Differences from Apache's controller
//!
//! - A broker whose lease has ended is replaced before its session ends, but only by a replica in sync. While it is registered,
//!   its partitions get no unclean election. So the quicker failover loses no committed record.
//! - When the last replicas of a partition die together, all stay in the ISR. Java keeps one. Each had all committed records,
//!   so the first that returns may lead.
//! - A broker whose log may lack records leaves the ISR before it registers. Where that leaves no member, the replicas compare
//!   their logs, also under Java's controller. An unclean election takes the most complete log that was reported.
//!
//! # The cost of an event
//!
//! - The writes of one event go to ZooKeeper together, several multis at once, and each broker gets one request of a kind for an
//!   event. So the death of a broker that led 10,000 partitions costs 50 multis and not 10,000 trips.
//! - The controller's own broker gets its requests through a queue as well, since its leaders may need the controller meanwhile.
//! - A topic has 100,000 partitions at most, and a request makes 10,000 topics at most. Java continues until memory ends.

mod batch;
mod brokers;
mod changes;
pub mod channel;
mod context;
mod deletion;
pub mod driver;
mod eligible;
mod event;
mod fenced_writer;
mod invariants;
mod isr;
pub mod leader_choice;
mod machine;
pub mod multi_ops;
mod reassignment;
mod remote;
pub mod request;
mod requested_elections;
#[cfg(test)]
mod tests;
mod transport;
pub mod znodes;

use broker_common::ids::BrokerId;
use broker_common::zk::json;

pub use changes::lost_broker;
pub use context::LiveBroker;
pub use event::{
    ClearedOffsets, ControlRequest, Copies, Effect, Event, Loaded, MissedDeletion, Reassignments,
    SubmittedIsrChange, Write, WriteResult,
};
pub use machine::{Controller, Rules};
pub use proto::kafka::Refusal;
pub use requested_elections::Election;
pub use transport::BrokerTransport;

// The values of znodes, with typed ids. `znodes.rs` converts them when it reads.
pub type Assignment = json::Assignment<BrokerId>;
pub type TopicAssignment = json::TopicAssignment<BrokerId>;
pub type LeaderAndIsr = json::LeaderAndIsr<BrokerId>;
