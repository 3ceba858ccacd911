//! The controller: one value, one queue of events, effects out; dropped whole when the session
//! or the leadership goes. Mirrors kafka.controller.
//!
//! | file | what it is |
//! | --- | --- |
//! | `context` | what the controller knows: brokers, topics, partitions |
//! | `event` | what can happen to it, and what it wants done |
//! | `machine` | events in, effects out: topics and partitions |
//! | `brokers` | the same for brokers that come, go and shut down |
//! | `isr` | the same for in-sync replicas that leaders want changed |
//! | `deletion` | the same for topics that are being deleted |
//! | `election` | the choice of a leader |
//! | `elections` | elections on request |
//! | `reassignment` | partitions that move to other brokers |
//! | `batch` | requests to brokers, collected while one event is handled |
//! | `changes` | its changes with their causes, for the history |
//! | `driver` | carries effects out |
//! | `znodes` | what it reads in ZooKeeper |
//! | `writes`, `writer` | what goes there in one multi, and how |
//! | `isr_withdrawal` | a broker that may lack records leaves the ISRs before it registers |
//! | `full_disk` | a broker whose disk is full leaves the ISRs, and names its successors |
//! | `request` | requests to the controller, and its answers |
//! | `transport` | requests to all brokers; `channel` to one, `remote` to another one |

mod batch;
mod brokers;
mod changes;
pub(crate) mod channel;
mod context;
mod deletion;
pub mod driver;
mod election;
mod elections;
mod event;
pub mod full_disk;
mod isr;
pub mod isr_withdrawal;
mod machine;
mod reassignment;
mod remote;
pub(crate) mod request;
#[cfg(test)]
mod tests;
mod transport;
mod writer;
mod writes;
mod znodes;

use broker_common::ids::BrokerId;
use broker_common::zk::json;

pub(crate) use channel::Timeouts;
pub use context::LiveBroker;
pub(crate) use driver::new_topic_id;
pub use elections::Election;
pub use event::{
    ControlRequest, Effect, Event, Loaded, Reassignments, SubmittedIsrChange, Write, WriteResult,
};
pub use machine::{Controller, Rules};
pub use reassignment::Refusal;
pub use transport::BrokerTransport;

// The values of znodes, with typed ids. `znodes.rs` converts them when it reads.
pub type Assignment = json::Assignment<BrokerId>;
pub type TopicAssignment = json::TopicAssignment<BrokerId>;
pub type LeaderAndIsr = json::LeaderAndIsr<BrokerId>;
