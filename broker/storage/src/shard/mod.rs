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
//! `shards` is what handlers call, `command` what travels, `runner` the thread and the lock, `worker` the state,
//! `append` what it writes together,
//! `commit_wait` appends that wait for other replicas, `fetch_wait` standing reads, `subscription` their results,
//! `budget` their limits, `offers` the bytes that are loaded,
//! `partition` one partition in it, `context` what all of them share, `flusher`
//! the fsyncs, `throttle` limits on replication, `dirs` locks and `meta.properties`, `each_partition` the same for many
//! partitions, `moves` logs on their way to another directory, `manager` start and stop, `settings` what it takes from
//! the configuration, `load` what start reads, `recovery` what it does not wait for, `boot` whether a power cut may have
//! taken some of it, `control` timers, `checkpoints` the files of offsets, `list_offsets` offsets by time,
//! `removal` files that are no longer visible, `space` disks that are
//! full, `room` a partition on one, `cleaner` compaction, `retention` which logs may delete records, `clock_watch` the time by
//! which they do, `inventory` which logs each disk has had, `folders` what a folder contains, `retirement` folders that are
//! deleted or set aside, `high_watermarks` where those are stored, `limit` the limit for a disk,
//! `copies` records that are kept and not served, `empty_logs` unused logs that were set aside,
//! `deleted_topics` deleted topics that can still return,
//! `damage` partitions that need a repair, `scrub` the reader that looks for damage, `sim` a shard for simulators.
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of the logs reads clocks and starts threads"
)]

mod append;
mod boot;
mod budget;
mod checkpoints;
mod cleaner;
mod clock_watch;
mod closing;
mod command;
mod commit_wait;
mod context;
mod control;
mod copies;
mod damage;
mod deleted_topics;
mod dirs;
mod each_partition;
mod empty_logs;
mod fetch_wait;
mod flusher;
mod folders;
mod full_disk;
mod high_watermarks;
mod inventory;
mod limit;
mod list_offsets;
mod load;
mod manager;
mod moves;
mod offers;
mod order;
mod partition;
mod recovery;
mod removal;
mod retention;
mod retirement;
mod routes;
mod runner;
mod scrub;
mod set_aside;
mod settings;
mod shards;
mod sim;
mod space;
mod subscription;
mod sync;
#[cfg(test)]
mod tests;
mod throttle;
mod worker;

pub use boot::BootNotes;
pub use boot::boot_id;
pub use budget::Budget;
pub use cleaner::{CleanerMetrics, CleanerSettings};
pub use clock_watch::{ClockNote, ClockWatch};
pub use command::{
    AppendCondition, AppendItem, Appended, Checked, FollowerFetch, OffsetQuery, OffsetsFound,
    ReadItem, ReadResults, ReadWait, WhenAppended,
};
pub use context::{IsrEvent, RequestedIsrChange};
pub use damage::{DamageBoard, DamageCounts};
pub use dirs::{IdNotes, LogDirs, StartError};
pub use folders::StoredLog;
pub use inventory::{DirFacts, Inventory, Mark, Survey};
pub use manager::{LogDir, LogInDir, LogManager, MoveRefused};
pub use partition::{InSync, Partition, Role};
pub use recovery::Recovery;
pub use scrub::ScrubSettings;
pub use set_aside::SetAsideLimits;
pub use settings::LogManagerSettings;
pub use shards::{CoordinatorAppend, FullQueue, PendingAppend, ShardGone, Shards, Submitted};
pub use sim::SimShard;
pub use subscription::{Found, ReadItems, Round, Slot, Subscription};
pub use throttle::{Throttle, Throttles, Window};
