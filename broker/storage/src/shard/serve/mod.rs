//! Serves appends, fetches and searches for offsets, and holds the requests that wait.

pub(super) mod append;
pub(super) mod budget;
pub(super) mod commit_wait;
pub(super) mod fetch_wait;
pub(super) mod list_offsets;
pub(super) mod offers;
pub(super) mod order;
pub(super) mod subscription;
pub(super) mod throttle;
