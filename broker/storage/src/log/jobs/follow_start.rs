//! Raises the start of a follower's log to that of its leader.
//!
//! **A follower sets aside what its leader has deleted, unless its own retention or a user's request explains that.**

use std::ops::Range;

use broker_common::set_aside::{Cause, Note};

use super::set_aside::prepare_whole_segments;
use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

/// The leader's clock may be ahead of this broker's by this time, and by one part in ten of the retention.
const MAX_CLOCK_SKEW_MS: i64 = 60_000;

/// The bounds of a leader's log, for a follower that is to delete what lies before them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadersStart {
    /// Negative from an old leader, which does not send it.
    pub offset: i64,
    /// The leader's high watermark or its end.
    pub end_offset: i64,
}

/// Takes the start that all replicas share from a leader's answer. `has_room`: the disk can afford a cut.
///
/// Premise: the leader of the current epoch has deleted these records, and they are committed here.
pub(crate) fn follow_start(
    log: &mut Log,
    leader: LeadersStart,
    has_room: bool,
    now_ms: i64,
) -> Result<(), LogError> {
    let offset = log.on_leaders_start(leader.offset);
    if offset <= log.log_start() || !has_room {
        return log.advance_log_start(offset).map(drop);
    }

    let dropped = log.state().segments.index_of(offset).unwrap_or(0);
    let kept = find_unexplained(log, dropped, leader, now_ms)?;
    let note = note_for(log, &kept, now_ms);
    let aside = prepare_whole_segments(log, kept.clone(), note);
    log.advance_log_start(offset)?;
    let Some(cut) = aside else {
        return Ok(());
    };

    log.move_first_into(cut, kept, now_ms)
}

/// Removes the whole log of a follower that ends before its leader's log starts.
pub fn fall_behind_start(
    log: &mut Log,
    leader: LeadersStart,
    has_room: bool,
    now_ms: i64,
) -> Result<(), LogError> {
    log.check_usable()?;
    let mut aside = None;
    if has_room && log.log_start() < log.log_end() {
        let kept = find_unexplained(log, log.state().segments.len(), leader, now_ms)?;
        let note = note_for(log, &kept, now_ms);
        aside = prepare_whole_segments(log, kept, note);
    }
    log.begin_again_at(leader.offset, aside, now_ms)
}

fn note_for(log: &Log, kept: &Range<usize>, now_ms: i64) -> Note {
    let base_of =
        |index: usize| log.state().segments.get(index).map_or(log.log_end(), |one| one.base_offset);
    Note {
        first_offset: base_of(kept.start).max(log.log_start()).max(log.state().start.requested()),
        end_offset: base_of(kept.end),
        // The leader has deleted these offsets, so it had committed them.
        high_watermark: base_of(kept.end),
        time_ms: now_ms,
        cause: Cause::LeadersStart,
    }
}

/// Returns the indexes of those of the first `count` segments that this replica would not have deleted by itself.
fn find_unexplained(
    log: &mut Log,
    count: usize,
    leader: LeadersStart,
    now_ms: i64,
) -> Result<Range<usize>, LogError> {
    if is_explained_by_size(log, leader) {
        return Ok(count..count);
    }

    let retention_ms = log.config().retention_ms;
    let is_aging = log.config().delete && retention_ms >= 0;
    let min_age_ms = retention_ms - retention_ms / 10 - MAX_CLOCK_SKEW_MS.min(retention_ms / 2);
    for index in 0..count {
        let is_deleted =
            log.state().end_of_segment(index) <= log.log_start().max(log.state().start.requested());
        let is_expired = is_aging && now_ms.saturating_sub(log.newest_ms(index)?) >= min_age_ms;
        if !is_deleted && !is_expired {
            return Ok(index..count);
        }
    }
    Ok(count..count)
}

/// Returns whether the leader's log is about as large as `retention.bytes` allows.
fn is_explained_by_size(log: &Log, leader: LeadersStart) -> bool {
    let Ok(max_bytes) = u64::try_from(log.config().retention_bytes) else {
        return false;
    };

    let first = log.state().segments.index_of(leader.offset).unwrap_or(0);
    let copied_bytes: u64 = log.state().segments.range(first..).map(|segment| segment.size()).sum();
    let copied_bytes = if leader.offset < log.log_end() { copied_bytes } else { 0 };

    // The records that this replica has not copied yet are taken to be as large as its own.
    let own_offsets = (log.log_end() - log.first_segment()).max(1);
    let uncopied_offsets = (leader.end_offset - log.log_end().max(leader.offset)).max(0);
    let uncopied_bytes = log.size() as f64 * uncopied_offsets as f64 / own_offsets as f64;
    log.config().delete && copied_bytes.saturating_add(uncopied_bytes as u64) >= max_bytes / 2
}
