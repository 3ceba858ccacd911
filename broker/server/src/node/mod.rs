//! The parts of a start that only a node with `process.roles` has. Such a node is not KRaft: its controller role is `zk-server`,
//! which runs as a child process, and its broker role is the ordinary broker.
//!
//! `voter` starts and watches the child, `cluster` founds or joins the cluster, and `temporary` sets up a node for tests.
//! `address` checks the controller's address, and `record` publishes the keys of a controller's file. `unformatted` names the
//! command that an empty folder needs.
//!
//! **Neither process outlives the other.** The child ends when its standard input closes, which also follows `kill -9` of the
//! broker. The broker stops when the child has ended.

pub(crate) mod address;
pub(crate) mod cluster;
mod record;
pub mod temporary;
pub(crate) mod unformatted;
pub(crate) mod voter;
