//! Serves appends, fetches and searches for offsets, and holds the requests that wait.

mod append;
pub(super) mod budget;
pub(super) mod command;
pub(super) mod commit_wait;
pub(super) mod each_partition;
mod fetch_wait;
pub(super) mod flushes;
mod list_offsets;
pub(super) mod offers;
pub(super) mod shards;
pub(super) mod state;
