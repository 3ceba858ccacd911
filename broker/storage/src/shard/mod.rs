//! Log shards: threads that own the partitions' logs, and the log directories around them.
//!
//! **A partition lives in one shard, and only the holder of that shard's lock touches its log.** The shard is a
//! function of its name, so no lookup is needed.
//!
//! Hops. A produce is one message to the shard and one answer back. A fetch is one message to each shard that has a
//! partition to read, and none for idle partitions. The append that completes a waiting fetch delivers its records.
//! Records that need a check take a further message, once the fetch knows that it will send them.
//! A fetch at the end of its logs, and a follower's append, need no hop while the shard is idle.
//! Queues are bounded: a slow disk makes only the callers of its shard wait. Reads of what is not in
//! memory make only their own caller wait.
//!
//! Handlers call `shards`, which sends a `command` to a `runner`. The runner's `worker` owns each `partition`. The `manager`
//! starts and stops the shards. Their jobs are in the folders `serve`, `startup`, `disk` and `upkeep`.
//!
//! # Waits for the disk
//!
//! - Rolls, retention, compaction, and the creation and deletion of a log make no sync on a shard's thread
//!   (`daily_work_makes_no_sync_on_the_thread_of_a_shard`). A shard still creates, renames and writes files, for which the system
//!   may wait.
//! - A shard syncs where its next command relies on the result. That is a truncation and what it sets aside, the exchange of a
//!   repaired, copied or moved log, the markers that `log/markers.rs` names, and the stop.
//! - A shard reads from the disk for a truncation, for an old retry, and for the first append after a start, which needs the
//!   segment's first header. So does a fetch whose pages have left the memory again at each of its attempts.
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of the logs reads clocks and starts threads"
)]

mod disk;
mod manager;
mod partition;
mod serve;
mod shared;
mod sim;
mod startup;
#[cfg(test)]
mod tests;
mod upkeep;
mod worker;

pub use disk::folders::StoredLog;
pub use manager::{LogDir, LogInDir, LogManager, MoveRefused};
pub use partition::{InSync, Partition, Role};
pub use serve::budget::Budget;
pub use serve::shards::{CoordinatorAppend, FullQueue, PendingAppend, Shards, Submitted};
pub use shared::clock_watch::{ClockNote, ClockWatch};
pub use shared::context::{IsrEvent, RequestedIsrChange};
pub use shared::damage::{DamageBoard, DamageCounts};
pub use shared::dirs::{IdNotes, LogDirs, StartError};
pub use shared::recovery::Recovery;
pub use shared::requests::{
    AppendCondition, AppendItem, Appended, Checked, FollowerFetch, OffsetQuery, OffsetsFound,
    ReadItem, ReadResults, ReadWait, ShardGone, WhenAppended,
};
pub use shared::settings::{CleanerSettings, LogManagerSettings, ScrubSettings, SetAsideLimits};
pub use shared::subscription::{Found, ReadItems, Round, Slot, Subscription};
pub use shared::throttle::{Throttle, Throttles, Window};
pub use sim::SimShard;
pub use startup::boot::{BootNotes, boot_id};
pub use startup::inventory::{DirFacts, Inventory, Mark, Survey};
pub use upkeep::cleaner::CleanerMetrics;
