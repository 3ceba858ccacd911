//! Groups of the classic protocol: all members join each rebalance, and one of them assigns the partitions.
//!
//! | file | what |
//! | --- | --- |
//! | `member`, `state` | one member; one group's members, protocols and state |
//! | `join`, `sync` | the two halves of a rebalance |
//! | `lifecycle` | the load, finished appends, leaving members, the checks of commits |

mod join;
mod lifecycle;
pub(super) mod member;
mod state;
mod sync;

pub(super) use lifecycle::restore;
pub(super) use state::{ClassicGroup, GroupState};
