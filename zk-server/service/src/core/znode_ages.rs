//! Ages of znodes, for TTLs and unused containers. Java subtracts `mtime` from the time of day, so a clock that jumps forward
//! deletes them all.
//!
//! The monotonic clock measures the age of a znode that this server has written in its present role. An older znode is at
//! least as old as the role. Its `mtime` counts only after [`CLOCK_SETTLES_MS`], and without the jumps since the role began.

use std::collections::VecDeque;

use proto::zk::stat::StatPersisted;

use crate::ids::{Now, Zxid};
use crate::mutants::{self, Mutant};

/// Time that NTP gets to correct a clock that is wrong when a role begins.
const CLOCK_SETTLES_MS: i64 = 3_600_000;
/// Smallest difference between the two clocks that counts as a jump.
const MIN_JUMP_MS: u64 = 50;
const MAX_PERIODS: usize = 1024;

/// Writes between which the time of day did not jump.
#[derive(Debug, Clone, Copy)]
struct Period {
    /// the last zxid before the period
    after: Zxid,
    /// monotonic time of its beginning
    begin_ms: i64,
    /// time of day less monotonic time
    offset_ms: i64,
}

impl Period {
    fn new(after: Zxid, now: Now) -> Self {
        let begin_ms = i64::try_from(now.mono_us / 1000).unwrap_or(i64::MAX);
        Self { after, begin_ms, offset_ms: now.wall_ms.saturating_sub(begin_ms) }
    }

    /// Returns the jumps of the time of day from this period to a later one.
    fn jump_ms(&self, later: &Self) -> i64 {
        let jump = later.offset_ms.saturating_sub(self.offset_ms);
        if jump.unsigned_abs() < MIN_JUMP_MS { 0 } else { jump }
    }
}

/// Periods of one role, oldest first.
#[derive(Debug)]
pub(crate) struct ZnodeAges(VecDeque<Period>);

impl ZnodeAges {
    /// Begins a role whose writes follow `last`.
    pub(crate) fn new(last: Zxid, now: Now) -> Self {
        Self(VecDeque::from([Period::new(last, now)]))
    }

    /// Notes the time of day that the transaction `zxid` gets.
    pub(crate) fn on_write(&mut self, zxid: Zxid, now: Now) {
        let next = Period::new(Zxid(zxid.0 - 1), now);
        if self.0.back().is_some_and(|last| last.jump_ms(&next) != 0) {
            if self.0.len() == MAX_PERIODS {
                self.0.pop_front();
            }
            self.0.push_back(next);
        }
    }

    /// Returns the time that has passed for certain since the last change of a znode.
    pub(crate) fn age_ms(&self, stat: &StatPersisted, now: Now) -> i64 {
        let by_wall = now.wall_ms.saturating_sub(stat.mtime);
        if mutants::is_active(Mutant::AgeByWallClock) {
            return by_wall;
        }

        let present = Period::new(Zxid::NONE, now);
        let begun = self.0.partition_point(|period| period.after.0 < stat.mzxid);
        let Some(period) = self.0.get(begun.saturating_sub(1)) else {
            return 0;
        };

        let without_jumps = by_wall.saturating_sub(period.jump_ms(&present));
        let lasted = present.begin_ms - period.begin_ms;
        match begun {
            0 if lasted < CLOCK_SETTLES_MS => lasted,
            0 => lasted.max(without_jumps.min(by_wall)),
            _ => without_jumps,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TODAY_MS: i64 = 1_700_000_000_000;
    const DAY_MS: i64 = 86_400_000;
    const YEAR_MS: i64 = 365 * DAY_MS;

    /// Returns the moment `ms` after the start, on a clock that is wrong by `error_ms`.
    fn at(ms: i64, error_ms: i64) -> Now {
        Now { mono_us: ms as u64 * 1000, wall_ms: TODAY_MS + ms + error_ms }
    }

    fn write(ages: &mut ZnodeAges, zxid: i64, now: Now) -> StatPersisted {
        ages.on_write(Zxid(zxid), now);
        StatPersisted { mzxid: zxid, mtime: now.wall_ms, ..StatPersisted::default() }
    }

    #[test]
    fn jumps_do_not_change_the_age() {
        for written_with in [0, YEAR_MS, -TODAY_MS] {
            let mut ages = ZnodeAges::new(Zxid(5), at(0, 0));
            let stat = write(&mut ages, 6, at(1000, written_with));
            write(&mut ages, 7, at(2000, DAY_MS));
            for error_ms in [0, YEAR_MS, -YEAR_MS] {
                assert_eq!(ages.age_ms(&stat, at(5000, error_ms)), 4000);
            }
        }
    }

    #[test]
    fn clock_that_is_wrong_at_the_start_ages_no_znode() {
        let stat = StatPersisted { mzxid: 5, mtime: TODAY_MS - DAY_MS, ..StatPersisted::default() };
        let ahead = ZnodeAges::new(Zxid(5), at(0, YEAR_MS));
        assert_eq!(ahead.age_ms(&stat, at(60_000, YEAR_MS)), 60_000);
        let settled = CLOCK_SETTLES_MS;
        assert_eq!(ahead.age_ms(&stat, at(settled, 0)), DAY_MS + settled);
        let right = ZnodeAges::new(Zxid(5), at(0, 0));
        assert_eq!(right.age_ms(&stat, at(settled, YEAR_MS)), DAY_MS + settled);
        let behind = ZnodeAges::new(Zxid(5), at(0, -TODAY_MS));
        assert_eq!(behind.age_ms(&stat, at(settled, 0)), settled);
    }

    #[test]
    fn forgotten_period_makes_no_znode_older() {
        let mut ages = ZnodeAges::new(Zxid(0), at(0, 0));
        let stat = write(&mut ages, 1, at(0, 0));
        for n in 1..3000 {
            write(&mut ages, 1 + n, at(n, n * DAY_MS));
        }
        assert_eq!(ages.0.len(), MAX_PERIODS);
        assert!(ages.age_ms(&stat, at(3000, YEAR_MS)) <= 3000);
    }
}
