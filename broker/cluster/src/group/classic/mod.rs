//! Groups of the classic protocol: all members join each rebalance, and one of them assigns the partitions.
//!
//! Invariants:
//!
//! - A group has a deadline for joins exactly while it prepares a rebalance.
//! - A JoinGroup waits only for that rebalance, or for the record of a static member that has restarted.
//! - A SyncGroup waits only while the group completes a rebalance.
//!
//! | file | what |
//! | --- | --- |
//! | `member`, `state` | one member; one group's members, protocols and state |
//! | `join`, `sync` | the two halves of a rebalance |
//! | `lifecycle` | the load, finished appends, leaving members, the checks of commits |
//! | `late_commits` | the commits for topics that were deleted |

mod join;
mod late_commits;
mod lifecycle;
pub(super) mod member;
mod state;
mod sync;

pub(super) use lifecycle::restore;
pub(super) use state::{ClassicGroup, GroupState};
