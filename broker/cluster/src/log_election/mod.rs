//! Recovery of partitions whose ISR cannot be trusted. It runs on every broker: the replicas compare their logs and elect a
//! leader themselves. With Apache's brokers, whichever member of the ISR returns first leads, and the others truncate to it.
//!
//! # The problem
//!
//! The ISR says which logs had all committed records. That stops being true when a machine loses power, when a disk is absent,
//! new or an older copy, and when ZooKeeper itself is an older copy. Only the broker that it happened to can notice, and the
//! controller may be Apache's.
//!
//! # Invariants
//!
//! - A broker whose log is not provably whole leaves the ISR before it registers, even as the last member. So no controller
//!   elects it.
//! - A broker speaks only for its own log. It writes a report into the partition's state, conditional on the state's version.
//! - Reports exist only in a state without a leader. So no log grows while they are compared.
//! - A log is elected only if no reported log is more complete, and no replica that may have more is awaited.
//! - The exception is an [eligible replica](broker_common::zk::eligible) with a whole log. It has all committed records, and
//!   leads after a short wait.
//! - A missing log never leads, and does not count as an answer: the partition waits for its disk, or for an operator.
//!   It does not wait if the last run has recorded that its disks end with its container.
//!
//! # Design
//!
//! The shards say whether a log can be read ([`LocalLog`]). The disks say why it may have lost records (`Mark`). The broker
//! publishes both in ZooKeeper as a `Report`, with the `Condition` of a log that is present.
//!
//! | file | content |
//! | --- | --- |
//! | `assess` | the verdict on one log. Pure |
//! | `elect` | the next state of one partition, as one broker sees it. Pure |
//! | `elect/invariants` | the checks of debug builds |
//! | `startup`, `driver` | the steps before the registration, and after it |
//! | `local_logs` | the interface to the shards and the disks |
//! | `full_disk` | a broker with a full disk or a damaged log hands its partitions over |
//! | `writes` | conditional writes of states, under any controller |
//! | `decisions` | the states that an operator orders with `kafka-recover.sh` |
//! | `znodes` | the reads of topics and brokers, and the run numbers |
//! | `image` | this broker's partitions in the metadata |
//! | `notices` | the log lines that say for whom a partition waits |
//!
//! - Rejected: a mark in the registration for the controller to act on. Java's controllers ignore it, and a controller that dies
//!   before it has acted leaves states that look as if it had.
//! - Rejected: the lists of partitions in ZooKeeper. Each new topic would rewrite them, and wait for that.
//! - This module's loggers have names below `broker::controller`, because users' files rely on those names.

mod assess;
pub mod decisions;
mod driver;
mod elect;
pub mod full_disk;
mod image;
mod local_logs;
mod notices;
mod startup;
mod writes;
mod znodes;

pub use driver::{LogElections, Settings};
pub use elect::LogSummary;
pub use local_logs::{FormerDirs, LocalLog, LocalLogs};
pub use startup::Readiness;
