//! Estimates the bytes that the logs of a directory could have: their size plus the free space. Pure.
//!
//! A deletion does not change that sum, but a file system may report the freed space late. btrfs does so at its next commit, and
//! any file system keeps the blocks of an open file. The limit would then delete for the same shortage again and again. So
//! space that the logs have given up counts as free until the file system reports it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time for which freed space is awaited: three commits of btrfs. A snapshot can keep the blocks for ever.
const MAX_RELEASE_TIME: Duration = Duration::from_secs(90);
/// A loss of capacity counts only once it has lasted for a whole period of this length.
const SMOOTHING_PERIOD: Duration = Duration::from_secs(5);

/// The bytes of a directory's logs, and the free bytes of its file system.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) used: u64,
    pub(super) free: u64,
}

impl Reading {
    pub(super) fn sum(self) -> u64 {
        self.used.saturating_add(self.free)
    }
}

/// Bytes that the logs have given up, and that have not shown as free.
#[derive(Debug)]
struct Awaited {
    pub(super) bytes: u64,
    since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Capacity {
    last: Option<Reading>,
    /// The oldest one is first.
    awaited: VecDeque<Awaited>,
    /// The highest estimates of the previous period and of the current one.
    highest: [u64; 2],
    period_start: Option<Instant>,
}

impl Capacity {
    /// Takes a reading, and returns the estimate. A reading right after a deletion tells late space from other files' growth.
    pub(super) fn observe(&mut self, reading: Reading, now: Instant) -> u64 {
        let last = self.last.replace(reading).unwrap_or(reading);
        self.awaited.retain(|awaited| now - awaited.since < MAX_RELEASE_TIME);
        self.release(reading.sum().saturating_sub(last.sum()));

        let deleted = last.used.saturating_sub(reading.used);
        let missing = last.sum().saturating_sub(reading.sum()).min(deleted);
        if missing > 0 {
            self.awaited.push_back(Awaited { bytes: missing, since: now });
        }

        let awaited: u64 = self.awaited.iter().map(|awaited| awaited.bytes).sum();
        self.smooth(reading.sum().saturating_add(awaited), now)
    }

    fn release(&mut self, mut bytes: u64) {
        while let Some(oldest) = self.awaited.front_mut() {
            if oldest.bytes > bytes {
                oldest.bytes -= bytes;
                return;
            }
            bytes -= oldest.bytes;
            self.awaited.pop_front();
        }
    }

    /// Returns the highest recent estimate. The two parts of a reading are not from the same moment.
    fn smooth(&mut self, estimate: u64, now: Instant) -> u64 {
        if self.period_start.is_none_or(|start| now - start >= SMOOTHING_PERIOD) {
            self.highest = [self.highest[1], 0];
            self.period_start = Some(now);
        }
        self.highest[1] = self.highest[1].max(estimate);
        self.highest[0].max(self.highest[1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has the seconds since the start, the used and the free bytes, and the expected estimate.
    #[track_caller]
    fn assert_estimates(rows: &[[u64; 4]]) {
        let mut capacity = Capacity::default();
        let start = tokio::time::Instant::now().into_std();
        for &[seconds, used, free, expected] in rows {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(capacity.observe(Reading { used, free }, now), expected, "at {seconds} s");
        }
    }

    #[test]
    fn short_dip_does_not_lower_the_capacity() {
        assert_estimates(&[[0, 50, 40, 90], [1, 50, 20, 90], [5, 50, 20, 90], [10, 50, 20, 70]]);
    }

    #[test]
    fn space_that_is_reported_late_counts_once() {
        assert_estimates(&[
            [0, 200, 10, 210],
            [0, 170, 10, 210],
            [10, 170, 10, 210],
            [20, 175, 5, 210],
            [30, 175, 25, 210],
            [40, 175, 35, 210],
            [50, 175, 35, 210],
        ]);
    }

    #[test]
    fn space_that_never_returns_is_given_up() {
        assert_estimates(&[
            [0, 200, 10, 210],
            [0, 170, 10, 210],
            [90, 170, 10, 210],
            [95, 170, 10, 180],
        ]);
    }

    #[test]
    fn growth_of_other_files_counts_between_deletions() {
        assert_estimates(&[
            [0, 200, 10, 210],
            [0, 170, 40, 210],
            [5, 170, 10, 210],
            [5, 140, 40, 210],
            [10, 140, 10, 180],
            [15, 140, 10, 150],
        ]);
    }
}
