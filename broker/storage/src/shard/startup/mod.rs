//! Opens the log directories, finds out what they may have lost, and loads their logs.

pub(super) mod boot;
mod cuts;
pub(super) mod inventory;
pub(super) mod load;
pub(super) mod recovery;
