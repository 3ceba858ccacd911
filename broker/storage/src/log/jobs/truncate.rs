//! Truncates a log, and sets the removed records aside first.

use broker_common::log_files::first_offset;
use broker_common::set_aside::Cause;
use bytes::Bytes;
use proto::records::Batch;

use super::set_aside::prepare_set_aside;
use crate::log::files::error::LogError;
use crate::log::partition_log::Log;
use crate::log::partition_log::truncate::Truncation;

/// Sets everything from `offset` on aside, and removes it; true if that changed the log.
pub fn truncate_to(log: &mut Log, offset: i64, now_ms: i64) -> Result<bool, LogError> {
    match log.begin_truncation(offset)? {
        Truncation::Nothing => return Ok(false),
        Truncation::All => truncate_fully(log, offset, now_ms)?,
        Truncation::Tail => {
            // Premise: the records are of no use to the partition. Only the caller's leader says so, so they are kept.
            let aside = prepare_set_aside(log, offset, false, Cause::Truncation, now_ms)?;
            log.remove_from(offset, aside, now_ms)?;
        }
    }
    Ok(true)
}

/// Removes everything; the log continues at `offset`. Records from there on are set aside.
pub fn truncate_fully(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    log.check_usable()?;
    // Premise: the leader has deleted the records below `offset`. All others are kept.
    let aside = prepare_set_aside(log, offset, true, Cause::Truncation, now_ms)?;
    log.remove_all(offset, aside, now_ms)
}

/// Removes everything, and continues at the first offset that the leader has.
pub fn begin_at_leaders_start(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    log.check_usable()?;
    // Premise: the leader has deleted the records below `offset`. All others are kept.
    let aside = prepare_set_aside(log, offset, true, Cause::Truncation, now_ms)?;
    log.begin_again_at(offset, aside, now_ms)
}

/// Truncates the log to the start of the first fetched batch, if the log ends inside that batch.
///
/// After DeleteRecords a leader's log may start inside a batch, and the follower gets that batch as a whole. Any records
/// that the follower has at those offsets are not the leader's.
///
/// Returns false if the log then ends before that batch. The follower has to fetch again from there.
fn truncate_overlap(log: &mut Log, records: &Bytes, now_ms: i64) -> Result<bool, LogError> {
    let Some(batch) = Batch::first(records)? else {
        return Ok(true);
    };

    let first = first_offset(&batch.header);
    let overlaps = first < log.log_end() && batch.header.last_offset() >= log.log_end();
    if !overlaps {
        return Ok(true);
    }

    if log.log_start() == log.log_end() {
        truncate_fully(log, first, now_ms)?;
    } else {
        truncate_to(log, first, now_ms)?;
    }
    Ok(log.log_end() == first)
}

/// Appends what a leader has sent, after any truncation that its first batch needs. Returns the new log end.
pub(crate) fn append_fetched(log: &mut Log, records: &Bytes, now_ms: i64) -> Result<i64, LogError> {
    log.check_usable()?;
    log.check_room()?;
    if !truncate_overlap(log, records, now_ms)? {
        return Ok(log.log_end());
    }
    log.append_as_follower(records, now_ms)
}
