//! Serves appends, fetches and searches for offsets, and holds the requests that wait.

mod append;
pub(super) mod budget;
pub(super) mod command;
pub(super) mod commit_wait;
mod each_partition;
mod fetch_wait;
mod list_offsets;
pub(super) mod offers;
pub(super) mod shards;
pub(super) mod state;
