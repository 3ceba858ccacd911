//! Chooses the segments that the limit of a disk deletes.

use broker_common::clock::AgeClock;

use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

/// A segment whose records are all committed, and in no open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StableSegment {
    pub(crate) end_offset: i64,
    pub(crate) bytes: u64,
    pub(crate) newest_ms: i64,
    /// the time of the last append, or `newest_ms` if that is later or if the segment was copied to catch up
    pub(crate) written_ms: i64,
    /// A monotonic time at which this replica had all of these records.
    pub(crate) stored_at_ms: i64,
}

/// Lists the segments below the last stable offset, oldest first.
pub(crate) fn stable_segments(
    log: &mut Log,
    clock: &AgeClock,
) -> Result<Vec<StableSegment>, LogError> {
    log.check_usable()?;
    let mut found = Vec::new();
    let last_stable = log.last_stable();
    for i in 0..log.state().segments.len() {
        let end_offset =
            log.state().segments.get(i + 1).map_or(log.log_end(), |next| next.base_offset);
        if end_offset > last_stable || log.state().segments.is_active_and_empty(i) {
            break;
        }

        // a producer whose clock is ahead must not displace all other topics
        let stamped_ms = Some(log.newest_ms(i)?).filter(|ms| *ms <= clock.wall_ms());
        let modified_ms = log.state().segments[i].modified_ms();
        let newest_ms = stamped_ms.unwrap_or(modified_ms);
        found.push(StableSegment {
            end_offset,
            bytes: log.state().segments[i].size(),
            newest_ms,
            written_ms: newest_ms.max(modified_ms),
            stored_at_ms: log.stored_at_ms(i, clock.mono_ms()),
        });
    }
    Ok(found)
}

/// Deletes the first segments for the limit of the disk. Returns their number.
///
/// Premise: they are stable, and the shared start is stored, so no other replica deletes their records.
pub(crate) fn delete_for_limit(
    log: &mut Log,
    is_chosen: impl FnMut(&StableSegment) -> bool,
    clock: &AgeClock,
) -> Result<usize, LogError> {
    let count = stable_segments(log, clock)?.into_iter().take_while(is_chosen).count();
    if count == 0 || !log.store_shared_start(Some(log.shared_start()))? {
        return Ok(0);
    }
    log.delete_first(count, clock.wall_ms(), "log.dir.limit")
}
