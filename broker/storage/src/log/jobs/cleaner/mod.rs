//! Compaction of logs with `cleanup.policy=compact`: of each key the newest record stays. Mirrors Java's `LogCleaner`.
//!
//! `candidate` says what may be compacted and whether it is worth it, `clean` reads and writes files, `offset_map` has
//! the newest offset of each key, `aborted` and `transactions` what is aborted. Threads and
//! the choice among logs are in `shard/upkeep/cleaner.rs`.
//!
//! - A crash at any rename leaves the old segments or the new ones. For that the last batch of each new segment stays, without
//!   records where it has to.
//! - Newer records are synced before the older ones that they replace are deleted. Java does not ensure that.
//! - After a restart, compaction waits until all that the log had is committed. Until then the end of any transaction may still
//!   be cut off. Java does not wait.
//! - A tombstone without a delete horizon shows that no compaction has passed it, whatever `cleaner-offset-checkpoint` says.
//! - Both passes verify the checksum of each batch, because the second read may return other bytes.
//! - Rejected: compacting on the shard in slices (a slice of compressed batches takes as long as hundreds of appends).

mod aborted;
pub(in crate::log) mod candidate;
pub(in crate::log) mod clean;
mod newest;
mod offset_map;
mod transactions;

use std::collections::HashMap;

use crate::log::partition_log::Log;
use clean::LastOf;

/// Returns the last committed batch of each producer in this log.
pub fn last_of_producers(log: &Log) -> HashMap<i64, LastOf> {
    let all = log.state().producers.producers().iter();
    all.map(|(id, producer)| {
        // A later batch may be truncated, and a replica that copies this one may never get it.
        let committed =
            producer.batches.iter().rfind(|batch| batch.last_offset < log.high_watermark());
        let data = committed.or(producer.batches.back());
        let last = data.map_or(LastOf::Marker(producer.epoch), |b| LastOf::Data(b.last_offset));
        (*id, last)
    })
    .collect()
}
