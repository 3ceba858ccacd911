//! Selection of a log's range for compaction: whether it is worth it, and which segments are merged. Mirrors
//! `cleanableOffsets` of Java's `LogCleanerManager` and `groupSegmentsBySize` of its `Cleaner`. Pure.

use std::io;
use std::ops::Range;

use broker_common::clock::AgeClock;

use crate::log::partition_log::compaction::LogSummary;
use crate::log::segment::views::SealedSegment;

/// Limit of the segments that are merged into one: the log's owner renames them all, and appends wait meanwhile.
const MAX_MERGED_SEGMENTS: usize = 64;

impl LogSummary {
    /// The segments with offsets of this range.
    pub(super) fn segments_between(&self, from: i64, to: i64) -> Range<usize> {
        let up_to = |offset: i64| self.segments.partition_point(|s| s.base_offset <= offset);
        let end = self.segments.partition_point(|s| s.base_offset < to);
        let begin = if from < to { up_to(from).saturating_sub(1) } else { end };
        begin.min(end)..end
    }

    /// Where a segment ends.
    pub(super) fn end_of(&self, segment: usize) -> i64 {
        let next = self.segments.get(segment + 1);
        next.map_or(self.active, |next| next.base_offset)
    }
}

/// Timestamps that need a read from the disk.
pub trait Times {
    /// the time of the first batch; `None` where it has none
    fn first(&mut self, segment: &SealedSegment) -> io::Result<Option<i64>>;
    /// when the file was last changed
    fn modified(&mut self, segment: &SealedSegment) -> io::Result<i64>;
}

/// The part of a log that may be compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirtyRange {
    pub first: i64,
    /// where the first segment begins that stays as it is
    pub end: i64,
    pub bytes: u64,
    pub clean_bytes: u64,
    /// time by which its compaction is overdue (`max.compaction.lag.ms`)
    pub overdue_ms: i64,
}

impl DirtyRange {
    /// Finds the range from the first uncompacted offset up to the first segment that must not be compacted yet.
    pub fn from_summary(
        summary: &LogSummary,
        clock: &AgeClock,
        times: &mut impl Times,
    ) -> io::Result<Self> {
        let first = summary.first_dirty;
        let dirty = summary.segments_between(first, summary.active);

        // The segment that contains the bound is left out as a whole.
        let bound = first_uncleanable_offset(summary, dirty.clone(), clock, times)?.max(first);
        let end = if bound >= summary.active {
            summary.active
        } else {
            let holds = summary.segments[summary.segments_between(bound, bound + 1)].first();
            holds.map_or(bound, |segment| segment.base_offset)
        };

        // The oldest dirty batch decides whether `max.compaction.lag.ms` is exceeded.
        let mut oldest = i64::MAX;
        let max_lag_ms = summary.config.max_compaction_lag_ms;
        if max_lag_ms < i64::MAX {
            for segment in &summary.segments[dirty] {
                oldest = oldest.min(times.first(segment)?.filter(|t| *t > 0).unwrap_or(i64::MAX));
            }
        }

        let size = |range: Range<usize>| summary.segments[range].iter().map(|s| s.size).sum();
        Ok(Self {
            first,
            end,
            bytes: size(summary.segments_between(first.min(end), end)),
            clean_bytes: size(0..summary.segments.partition_point(|s| s.base_offset < first)),
            overdue_ms: clock.age_ms(oldest).saturating_sub(max_lag_ms.max(0)).max(0),
        })
    }

    /// The share of the log that was not compacted yet.
    pub fn ratio(&self) -> f64 {
        match self.bytes + self.clean_bytes {
            0 => 0.0,
            all => self.bytes as f64 / all as f64,
        }
    }

    pub fn is_due(&self, min_ratio: f64) -> bool {
        self.bytes > 0 && (self.overdue_ms > 0 || self.ratio() > min_ratio)
    }
}

/// Returns the first offset that is unstable, in the active segment, or in a dirty segment that is younger than
/// `min.compaction.lag.ms`.
fn first_uncleanable_offset(
    summary: &LogSummary,
    dirty: Range<usize>,
    clock: &AgeClock,
    times: &mut impl Times,
) -> io::Result<i64> {
    let bound = summary.last_stable.min(summary.active);
    let min_lag_ms = summary.config.min_compaction_lag_ms;
    if min_lag_ms <= 0 {
        return Ok(bound);
    }

    for segment in &summary.segments[dirty] {
        let newest = match segment.newest_timestamp {
            0.. => segment.newest_timestamp,
            _ => times.modified(segment)?,
        };
        if clock.age_ms(newest) < min_lag_ms {
            return Ok(bound.min(segment.base_offset));
        }
    }
    Ok(bound)
}

/// Groups adjacent segments that fit into one segment together, so that compaction does not leave many small ones.
pub(super) fn group_segments(summary: &LogSummary, segments: Range<usize>) -> Vec<Range<usize>> {
    let max_bytes = summary.config.segment_bytes;
    let max_index_bytes = summary.config.segment_index_bytes;
    let mut groups: Vec<Range<usize>> = Vec::new();
    let mut size = 0;
    let mut index_size = 0;
    for at in segments {
        let next = &summary.segments[at];
        let fits = groups.last().is_some_and(|group| {
            let last_offset = summary.end_of(at) - 1;
            group.len() < MAX_MERGED_SEGMENTS
                && size + next.size <= max_bytes
                && index_size + next.index_size <= max_index_bytes
                && last_offset - summary.segments[group.start].base_offset <= i64::from(i32::MAX)
        });

        match groups.last_mut() {
            Some(group) if fits => {
                group.end = at + 1;
                size += next.size;
                index_size += next.index_size;
            }
            _ => {
                groups.push(at..at + 1);
                size = next.size;
                index_size = next.index_size;
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::log::files::config::LogConfig;
    use crate::log::state::exclusion::Rewrites;
    use crate::log::state::segments::Lineage;

    /// Ten segments of ten offsets and 100 bytes each, the times of which are their first offsets; the active one
    /// begins at 100.
    fn summary(first_dirty: i64, last_stable: i64, config: LogConfig) -> LogSummary {
        let segment = |n: i64| SealedSegment {
            base_offset: n * 10,
            size: 100,
            index_size: 8,
            newest_timestamp: n * 10,
        };
        LogSummary {
            dir: PathBuf::new(),
            config,
            log_start: 0,
            first_dirty,
            last_stable,
            recovery_point: 0,
            active: 100,
            segments: (0..10).map(segment).collect(),
            deletion_bytes: 0,
            txn_checksums: None,
            lineage: Lineage::default(),
            rewrites: Rewrites::default(),
        }
    }

    struct ByOffset;

    impl Times for ByOffset {
        fn first(&mut self, segment: &SealedSegment) -> io::Result<Option<i64>> {
            Ok(Some(segment.base_offset))
        }
        fn modified(&mut self, segment: &SealedSegment) -> io::Result<i64> {
            Ok(segment.base_offset)
        }
    }

    fn dirty(summary: &LogSummary, now_ms: i64) -> DirtyRange {
        DirtyRange::from_summary(summary, &AgeClock::trusted(now_ms), &mut ByOffset).unwrap()
    }

    #[test]
    fn whole_segments_below_the_last_stable_offset_may_be_compacted() {
        let end = |first, stable| dirty(&summary(first, stable, LogConfig::default()), 0).end;
        assert_eq!([end(0, 120), end(0, 100), end(0, 99)], [100, 100, 90]);
        assert_eq!([end(0, 5), end(35, 20), end(0, 40)], [0, 30, 40]);
        let found = dirty(&summary(40, 100, LogConfig::default()), 0);
        assert_eq!((found.bytes, found.clean_bytes), (600, 400));
        assert!(found.is_due(0.5) && !found.is_due(0.6));
        let nothing = dirty(&summary(100, 100, LogConfig::default()), 0);
        assert_eq!((nothing.bytes, nothing.is_due(0.0)), (0, false));
    }

    #[test]
    fn compaction_lag_limits_select_segments() {
        let config = LogConfig {
            min_compaction_lag_ms: 30,
            max_compaction_lag_ms: 100,
            ..LogConfig::default()
        };
        let found = dirty(&summary(10, 100, config.clone()), 100);
        assert_eq!((found.end, found.overdue_ms), (80, 0));
        let found = dirty(&summary(10, 100, config), 150);
        assert_eq!((found.end, found.overdue_ms), (100, 40));
        assert!(found.is_due(1.0));
    }

    #[test]
    fn small_segments_become_one_as_far_as_they_fit() {
        let config = LogConfig { segment_bytes: 350, ..LogConfig::default() };
        let mut summary = summary(0, 100, config);
        assert_eq!(group_segments(&summary, 0..8), [0..3, 3..6, 6..8]);
        summary.segments[1].size = 1000;
        assert_eq!(group_segments(&summary, 0..5), [0..1, 1..2, 2..5]);
        for segment in &mut summary.segments[4..] {
            segment.base_offset += i64::from(i32::MAX);
        }
        assert_eq!(group_segments(&summary, 0..6), [0..1, 1..2, 2..3, 3..4, 4..6]);
    }
}
