//! Log shards: threads that own the partitions' logs, and the log directories around them.
//!
//! **A partition lives in one shard, and only the holder of that shard's lock touches its log.** The shard is a
//! function of its name, so no lookup is needed.
//!
//! Hops. A produce is one message to the shard and one answer back. A fetch is one message to each shard that has a
//! partition to read, and none for idle partitions. The append that completes a waiting fetch delivers its records.
//! A follower gets the appends of a [`Burst`] in one answer, and they share a sync.
//! Records that need a check take a further message, once the fetch knows that it will send them.
//! A fetch at the end of its logs, a follower's fetch of the last appends, a follower's append, and the result of a tail's sync
//! need no hop while the shard is idle.
//! Queues are bounded: a slow disk makes only the callers of its shard wait. Reads of what is not in
//! memory make only their own caller wait.
//!
//! # Floors
//!
//! Each folder uses only those below it. `sim.rs` lies above all of them.
//!
//! | floor | has |
//! | --- | --- |
//! | `manager/` | the start and the stop of the shards, and the creation and deletion of logs |
//! | `startup/` | the search for what the disks may have lost, and the loading of their logs |
//! | `worker/` | the loop of a shard, which carries out its commands |
//! | `upkeep/` | the work that timers start: retention, compaction, the scrub, and the limit of a disk |
//! | `disk/` | syncs, checkpoints, moves, removals, and the watch of free space |
//! | `serve/` | [`Shards`] for the handlers, the commands, the state of a shard, and its appends and fetches |
//! | `partition/` | one [`Partition`]: its log, its role, and the requests that wait for it |
//! | `shared/` | requests, settings, the log directories, and the state that threads share |
//!
//! # Waits for the disk
//!
//! - Rolls, retention, compaction, and the creation and deletion of a log make no sync on a shard's thread
//!   (`daily_work_makes_no_sync_on_the_thread_of_a_shard`). A shard still creates, renames and writes files, for which the system
//!   may wait.
//! - A shard syncs where its next command relies on the result. That is a truncation and what it sets aside, the exchange of a
//!   repaired, copied or moved log, the markers that `log/files/markers.rs` names, and the stop.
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
pub use serve::each_partition::RunBy;
pub use serve::shards::{CoordinatorAppend, FullQueue, PendingAppend, Shards, Submitted};
pub use shared::burst::Burst;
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
pub use shared::sync_queue::{MAX_GATHERED_BYTES, Urgency, until_tick};
pub use shared::throttle::{Throttle, Throttles, Window};
pub use sim::{SimShard, SimView};
pub use startup::boot::{BootNotes, boot_id};
pub use startup::inventory::{DirFacts, Inventory, Mark, Survey};
pub use upkeep::cleaner::CleanerMetrics;
