//! The way of a request, in stages named as ZooKeeper's: `dispatch` sorts requests and keeps their
//! order, `prep` turns a write into a transaction against the tree and the `overlay` of what is on
//! its way, `propose` gives it a zxid, the log or the quorum makes it durable, `commit` applies it in
//! zxid order and answers, `reads` answers from the tree. On a learner `forward` stands in the place
//! of `prep` and `propose`: the leader has those. Each request passes `admission` first.
//!
//! # Differences from Apache's
//!
//! - Sessions that left ephemerals behind are closed by transactions of a new leader. Java's leader deletes the ephemerals in its
//!   own tree alone.
//! - A request that cannot be read is answered without a record. Java logs one, with a zxid that was used before.
//! - A session leaves its old connection only for a client that knows its password.
//! - Limits for the quota of the root are refused with BadArguments. A Java server stops on them.
//! - A quota limit that is not a number is ignored. Java then refuses all writes below that znode.
//! - Containers and TTL nodes that are to be deleted are looked at again when their turn comes. Java deletes any znode that has
//!   the name by then.
//! - A `setACL` that is not applied yet is in effect for the write after it.

pub(crate) mod admission;
mod authenticate;
pub(crate) mod commit;
mod connect;
mod containers;
pub(crate) mod dispatch;
mod ensemble_input;
pub(crate) mod forward;
mod kafka_guard;
mod multi_read;
mod precheck;
pub mod prep;
mod propose;
mod reads;
pub(crate) mod reconfig;
mod reply;
pub(crate) mod request;
#[cfg(test)]
mod tests;
mod watches;
