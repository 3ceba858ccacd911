//! Produce, Fetch, ListOffsets and their like over loopback, on real logs. No ZooKeeper: the test takes the place of
//! the controller.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a test drives real sockets and files"
)]

#[path = "records/support.rs"]
mod support;

#[path = "records/fetch.rs"]
mod fetch;
#[path = "records/followers.rs"]
mod followers;
#[path = "records/groups.rs"]
mod groups;
#[path = "records/hostile.rs"]
mod hostile;
#[path = "records/keys.rs"]
mod keys;
#[path = "records/offsets.rs"]
mod offsets;
#[path = "records/overlap.rs"]
mod overlap;
#[path = "records/produce.rs"]
mod produce;
#[path = "records/queues.rs"]
mod queues;
#[path = "records/sessions.rs"]
mod sessions;
#[path = "records/share_histories.rs"]
mod share_histories;
#[path = "records/shares.rs"]
mod shares;
#[path = "records/transactions.rs"]
mod transactions;
