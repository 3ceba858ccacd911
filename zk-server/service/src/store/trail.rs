//! The facts about a history that its files cannot show once some of them are gone. The store keeps them in memory, and the scrub
//! compares the files with them. Pure.

use std::collections::BTreeMap;

use crate::ids::Zxid;

const MAX_EPOCHS: usize = 10_000;
/// The session, the request's number, the zxid and the time, with which each record begins.
const STAMP_BYTES: usize = 28;

#[derive(Debug, Clone)]
pub struct Trail {
    /// the snapshot after which the log has had every transaction
    base: Zxid,
    last: Zxid,
    last_stamp: Option<[u8; STAMP_BYTES]>,
    /// the first transaction of each epoch, and its predecessor
    epoch_starts: BTreeMap<Zxid, Zxid>,
}

impl Default for Trail {
    fn default() -> Self {
        Self::from_snapshot(Zxid::ZERO)
    }
}

impl Trail {
    pub(super) fn from_snapshot(base: Zxid) -> Self {
        Self { base, last: base, last_stamp: None, epoch_starts: BTreeMap::new() }
    }

    pub(super) fn push(&mut self, zxid: Zxid, record: &[u8]) {
        if zxid.epoch() != self.last.epoch() {
            self.epoch_starts.insert(zxid, self.last);
        }
        if self.epoch_starts.len() > MAX_EPOCHS {
            self.base = self.epoch_starts.pop_first().map_or(self.base, |(first, _)| first);
        }

        self.last = zxid;
        self.last_stamp = record.first_chunk().copied();
    }

    pub(super) fn base(&self) -> Zxid {
        self.base
    }

    pub fn last(&self) -> Zxid {
        self.last
    }

    /// Whether the history has no transaction between these two.
    pub(super) fn is_next(&self, previous: Zxid, next: Zxid) -> bool {
        next == previous.next()
            || self.epoch_starts.get(&next).is_some_and(|before| *before <= previous)
    }

    /// Whether this is the last record, and not one of another history with the same zxid.
    pub(super) fn ends_with(&self, record: &[u8]) -> bool {
        self.last_stamp.as_ref() == record.first_chunk()
    }
}
