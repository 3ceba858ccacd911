//! When to roll the log and to take a snapshot (Java: `SyncRequestProcessor.shouldSnapshot`).
//!
//! A new file begins after each `snapCount` transactions. A snapshot comes with it when the log since the last one is as
//! large as that one: so what is written for a change does not grow with the tree, and a start reads at most twice as much
//! as the tree has. Java writes the whole tree with each file.
//!
//! The first one comes after a random part of the limits, between half and all: that keeps the servers of an ensemble from
//! taking theirs together, then and later. Java draws a new random number for each, and takes a third more snapshots.

use crate::ids::Zxid;
use crate::session::id::JavaRandom;

use super::settings::Settings;

/// Size below which a snapshot is too cheap to justify a longer log.
const MIN_LOG_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Snapshots {
    count_limit: u64,
    size_limit: u64,
    /// records since the log was rolled
    count: u64,
    /// bytes of records: since it was rolled, and since the last snapshot
    size: u64,
    logged: u64,
    /// bytes of the last snapshot, about
    last_size: u64,
    /// the zxid at which the next snapshot is due
    due: Option<Zxid>,
    running: bool,
}

impl Snapshots {
    /// `logged`: the number and bytes of the transactions since the last snapshot. Without them a server that often restarts
    /// or changes its role would take no snapshot, and its log would grow for ever. `last_size`: approximate bytes of the
    /// last snapshot.
    pub(crate) fn new(settings: &Settings, logged: (u64, u64), last_size: u64) -> Self {
        let count_limit = settings.snap_count.max(2);
        let size_limit = settings.snap_size_bytes;
        let mut random = JavaRandom::new(settings.seed);
        let mut below = |limit: u64| (u64::from(random.next_i32() as u32) << 1) % limit.max(1);
        Self {
            count_limit,
            size_limit,
            count: logged.0 + below(count_limit / 2),
            size: logged.1 + below(size_limit / 2),
            logged: logged.1,
            last_size,
            due: None,
            running: false,
        }
    }

    /// A record was appended. True when the next one belongs into a new file.
    pub(crate) fn on_appended(&mut self, zxid: Zxid, bytes: usize) -> bool {
        self.count += 1;
        self.size += bytes as u64;
        self.logged += bytes as u64;
        let is_large = self.size_limit > 0 && self.size >= self.size_limit;
        let full = self.count >= self.count_limit || is_large;
        if full {
            self.count = 0;
            self.size = 0;
            // While one is being written the next is left out, as in Java.
            if !self.running && (is_large || self.logged + MIN_LOG_BYTES >= self.last_size) {
                self.due = Some(zxid);
                self.logged = 0;
            }
        }
        full
    }

    /// A transaction was applied. Returns whether to take a snapshot of this state, which would have about `size` bytes.
    pub(crate) fn on_applied(&mut self, zxid: Zxid, size: u64) -> bool {
        let now = self.due.is_some_and(|due| due <= zxid);
        if now {
            self.due = None;
            self.running = true;
            self.last_size = size;
        }
        now
    }

    /// One that failed is tried again with the next file.
    pub(crate) fn on_snapshot_done(&mut self, ok: bool) {
        self.running = false;
        if !ok {
            self.last_size = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_after_half_of_snap_count_or_more_then_each_after_all_of_it() {
        let mut firsts = [0; 11];
        for seed in 0..100 {
            let settings = Settings { snap_count: 10, seed, ..Settings::default() };
            let mut s = Snapshots::new(&settings, (0, 0), 0);
            let mut rolled = Vec::new();
            for zxid in 1..=50 {
                if s.on_appended(Zxid(zxid), 1) {
                    rolled.push(zxid);
                    assert!(!s.on_applied(Zxid(zxid - 1), 0));
                    assert!(s.on_applied(Zxid(zxid), 0) && !s.on_applied(Zxid(zxid), 0));
                    s.on_snapshot_done(true);
                }
            }
            firsts[rolled[0] as usize] += 1;
            assert!(rolled.windows(2).all(|pair| pair[1] - pair[0] == 10));
        }
        assert!(firsts[..6].iter().all(|&count| count == 0), "{firsts:?}");
        assert!(firsts[6..].iter().all(|&count| count > 0), "{firsts:?}");
    }

    /// Ratio of snapshot bytes to log bytes, and length of the log behind a snapshot, for trees of any
    /// size.
    #[test]
    fn a_large_tree_is_written_when_the_log_is_as_large() {
        for size in [400u64 << 20, 40 << 30] {
            let settings =
                Settings { snap_count: 100_000, snap_size_bytes: 0, ..Settings::default() };
            let mut s = Snapshots::new(&settings, (0, 0), size);
            let record = size / 200_000;
            let records = 1_000_000;
            let mut written = 0;
            let mut behind = 0;
            let mut longest = 0;
            for zxid in 1..=records {
                s.on_appended(Zxid(zxid), record as usize);
                behind += record;
                longest = longest.max(behind);
                if s.on_applied(Zxid(zxid), size) {
                    s.on_snapshot_done(true);
                    written += size;
                    behind = 0;
                }
            }
            let logged = record * records as u64;
            assert!(written <= logged + size, "{written} for {logged}");
            assert!(longest <= size + size / 2 + MIN_LOG_BYTES, "{longest} behind {size}");
        }
    }

    #[test]
    fn a_snapshot_that_failed_comes_with_the_next_file() {
        let settings = Settings { snap_count: 10, ..Settings::default() };
        let mut s = Snapshots::new(&settings, (0, 0), 0);
        let next = |s: &mut Snapshots, from: i64| {
            let mut zxids = from..from + 100;
            zxids.find(|&zxid| s.on_appended(Zxid(zxid), 1) && s.on_applied(Zxid(zxid), 1 << 30))
        };
        let first = next(&mut s, 1).unwrap();
        s.on_snapshot_done(false);
        assert_eq!(next(&mut s, first + 1), Some(first + 10));
        s.on_snapshot_done(true);
        assert_eq!(next(&mut s, first + 11), None);
    }
}
