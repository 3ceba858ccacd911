//! The last committed transactions, in memory (Java: `ZKDatabase.committedLog`, `zookeeper.commitLogCount`). A learner that
//! is missing only those gets them as a DIFF.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::ids::Zxid;

/// Limit of the bytes kept, which only the last transaction may exceed. Java has no such limit: 500 large writes are 500 MB.
/// A learner that needs older transactions gets them from the log on disk, or gets a snapshot.
const MAX_BYTES: usize = 64 << 20;

/// Contiguous within an epoch, oldest first. Keeps nothing until [`CommittedLog::set_limit`] is called.
#[derive(Debug, Default)]
pub struct CommittedLog {
    limit: usize,
    /// the last zxid that the database has had and the log has not
    after: Zxid,
    entries: VecDeque<(Zxid, Bytes)>,
    /// of their records
    bytes: usize,
}

impl CommittedLog {
    /// Keeps that many transactions from here on.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
        while self.entries.len() > limit {
            self.drop_oldest();
        }
    }

    /// Maximum number of transactions.
    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn push(&mut self, zxid: Zxid, record: Bytes) {
        if self.limit == 0 {
            self.after = zxid;
            return;
        }
        debug_assert!(self.entries.back().is_none_or(|&(last, _)| last < zxid));
        self.bytes += record.len();
        while self.entries.len() == self.limit || self.bytes > MAX_BYTES && !self.entries.is_empty()
        {
            self.drop_oldest();
        }
        self.entries.push_back((zxid, record));
    }

    fn drop_oldest(&mut self) {
        if let Some((zxid, record)) = self.entries.pop_front() {
            self.after = zxid;
            self.bytes -= record.len();
        }
    }

    /// A snapshot of this zxid is all that there is.
    pub(super) fn reset_to(&mut self, zxid: Zxid) {
        self.after = zxid;
        self.entries.clear();
        self.bytes = 0;
    }

    /// The zxid before the first kept transaction. A learner with a lower zxid needs more than this log has.
    pub fn after(&self) -> Zxid {
        self.after
    }

    pub fn min_zxid(&self) -> Option<Zxid> {
        self.entries.front().map(|&(zxid, _)| zxid)
    }

    pub fn max_zxid(&self) -> Option<Zxid> {
        self.entries.back().map(|&(zxid, _)| zxid)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Zxid, &Bytes)> {
        self.entries.iter().map(|(zxid, record)| (*zxid, record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_transactions_are_fewer() {
        let mut log = CommittedLog::default();
        log.set_limit(500);
        let large = Bytes::from(vec![0; MAX_BYTES / 10]);
        for zxid in 1..=30 {
            log.push(Zxid(zxid), large.clone());
        }
        assert_eq!(
            (log.after(), log.min_zxid(), log.max_zxid()),
            (Zxid(20), Some(Zxid(21)), Some(Zxid(30)))
        );
        // The last one is always there.
        log.push(Zxid(31), vec![0; MAX_BYTES + 1].into());
        assert_eq!(
            (log.after(), log.min_zxid(), log.max_zxid()),
            (Zxid(30), Some(Zxid(31)), Some(Zxid(31)))
        );
        for zxid in 32..=600 {
            log.push(Zxid(zxid), Bytes::from_static(b"small"));
        }
        assert_eq!((log.after(), log.bytes), (Zxid(100), 500 * 5));
    }
}
