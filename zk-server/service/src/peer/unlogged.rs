//! Number of bytes given to the log that are not durable yet. The others of an ensemble go on without
//! this server's disk, so nothing else bounds it (Java: the queue of `SyncRequestProcessor`, which grows
//! until memory ends).

use std::collections::VecDeque;

use crate::ids::Zxid;

/// Bytes at which a member that serves gives up its role, until its log has them.
const MAX_UNSYNCED_BYTES: u64 = 512 << 20;
/// Bytes between two marks, and so the largest error of the count.
const BYTES_BETWEEN_MARKS: u64 = 64 << 10;

#[derive(Debug)]
pub(super) struct UnloggedBytes {
    pub(super) most: u64,
    /// bytes, since the start of this server
    given: u64,
    durable: u64,
    /// the total of bytes submitted up to each zxid
    marks: VecDeque<(Zxid, u64)>,
}

impl Default for UnloggedBytes {
    fn default() -> Self {
        Self { most: MAX_UNSYNCED_BYTES, given: 0, durable: 0, marks: VecDeque::new() }
    }
}

impl UnloggedBytes {
    /// Counts an appended record. Returns whether the bytes that are not durable exceed the limit.
    pub(super) fn record_append(&mut self, zxid: Zxid, bytes: usize) -> bool {
        self.given += bytes as u64;
        let last = self.marks.back().map_or(self.durable, |(_, given)| *given);
        if self.given >= last + BYTES_BETWEEN_MARKS {
            self.marks.push_back((zxid, self.given));
        }
        self.given - self.durable > self.most
    }

    /// Everything up to this zxid is durable.
    pub(super) fn mark_durable(&mut self, zxid: Zxid) {
        while let Some((_, given)) = self.marks.front().filter(|(marked, _)| *marked <= zxid) {
            self.durable = *given;
            self.marks.pop_front();
        }
    }

    /// Marks all bytes as durable, after a flush or a reload.
    pub(super) fn mark_all_durable(&mut self) {
        self.durable = self.given;
        self.marks.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsynced_bytes_are_counted_within_a_step() {
        let mut unlogged = UnloggedBytes { most: 1 << 20, ..UnloggedBytes::default() };
        let mut zxid = 0;
        let mut behind = |unlogged: &mut UnloggedBytes, records: i64| {
            (0..records).any(|_| {
                zxid += 1;
                unlogged.record_append(Zxid(zxid), 1000)
            })
        };
        for _ in 0..100 {
            assert!(!behind(&mut unlogged, 900));
            unlogged.mark_durable(Zxid(i64::MAX));
        }
        assert!(unlogged.marks.len() < 2);
        assert!(!behind(&mut unlogged, 900));
        unlogged.mark_durable(Zxid(90_000 + 450));
        assert!(!behind(&mut unlogged, 400) && behind(&mut unlogged, 300));
        unlogged.mark_all_durable();
        assert!(!behind(&mut unlogged, 1000));
    }
}
