//! The parts of a start that only a node with `process.roles` has. Such a node is not KRaft: its controller role is `zk-server`,
//! which runs as a child process, and its broker role is the ordinary broker.
//!
//! `voter` starts and watches the child, `cluster` founds or joins the cluster, and `temporary` sets up a node for tests.
//! `address` checks the controller's address, and `record` publishes the keys of a controller's file. `unformatted` names the
//! command that an empty folder needs.
//!
//! **Neither process outlives the other.** The child ends when its standard input closes, which also follows `kill -9` of the
//! broker. The broker stops when the child has ended.
//!
//! - The child passes a stop signal on to the broker, which needs the quorum to hand its partitions over. Ctrl-C and systemd
//!   signal both.
//! - The child inherits the lock on `__quorum`. So a new start waits until both former processes have ended.
//! - A typed cluster id proves nothing, because it is the same after each format. The first controller adds a random
//!   `instance_id` to `/cluster/id`, in one transaction with the users of the format. Each log directory stores it, and the
//!   inventory counts runs under it.
//! - `meta.properties` has a version that is no number. With version 0, Kafka 4.4 starts without topics and discards the
//!   partitions.
//! - A temporary node has a third process, a shell that removes the folder when both servers have closed its input. Rejected:
//!   removal by the surviving server, because a signal to the process group leaves none.
//! - Rejected: listing DescribeQuorum, or reporting a version of the metadata. Clients would conclude that the cluster has
//!   KRaft's other features too.

pub(crate) mod address;
pub(crate) mod cluster;
mod record;
pub mod temporary;
pub(crate) mod unformatted;
pub(crate) mod voter;
