//! The end of a learner's history, by which its master tells it from another history with the same zxids.
//!
//! Servers that have lost their data use zxids a second time. So a learner sends its tree's digest and checksums of its last
//! transactions behind the epoch of ACKEPOCH. Java's leaders and earlier releases read only the epoch.

use bytes::Bytes;
use proto::buf::Reader;
use proto::jute::Jute;
use proto::quorum::QuorumPacket;
use proto::zk::txn::TxnHeader;

use crate::ids::Zxid;
use crate::tree::Database;
use crate::tree::txn::Record;

const VERSION: i32 = 1;
const EPOCH_BYTES: usize = 4;
const MAX_TRANSACTIONS: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fingerprint {
    digest: Option<i64>,
    /// zxids and checksums of the last transactions, oldest first
    transactions: Vec<(Zxid, i32)>,
}

impl Fingerprint {
    pub(super) fn new(db: &Database) -> Self {
        let skipped = db.committed().iter().count().saturating_sub(MAX_TRANSACTIONS);
        let last = db.committed().iter().skip(skipped);
        let transactions = last.map(|(zxid, record)| (zxid, checksum(record))).collect();
        Self { digest: db.tree().digest(), transactions }
    }

    /// Appends the fingerprint to an ACKEPOCH.
    pub(super) fn append_to(&self, packet: &mut QuorumPacket) {
        let mut data = packet.bytes().to_vec();
        VERSION.write(&mut data);
        i32::from(self.digest.is_some()).write(&mut data);
        self.digest.unwrap_or(0).write(&mut data);
        for (zxid, checksum) in &self.transactions {
            zxid.0.write(&mut data);
            checksum.write(&mut data);
        }
        packet.data = Some(data.into());
    }

    /// Reads the fingerprint of an ACKEPOCH, if it has one of this version.
    pub(super) fn read(packet: &QuorumPacket) -> Option<Self> {
        let mut reader = Reader::new(packet.bytes().get(EPOCH_BYTES..)?);
        reader.i32().ok().filter(|version| *version == VERSION)?;
        let (has_digest, digest) = (reader.i32().ok()? != 0, reader.i64().ok()?);
        let next = || Some((Zxid(reader.i64().ok()?), reader.i32().ok()?));
        let transactions = std::iter::from_fn(next).take(MAX_TRANSACTIONS).collect();
        Some(Self { digest: has_digest.then_some(digest), transactions })
    }

    /// Whether the learner, whose history ends at `end`, is known to have the master's history up to that point. `log` has
    /// transactions that are older than those in the memory of `db`.
    pub(super) fn agrees_at(&self, end: Zxid, db: &Database, log: &[(Zxid, Bytes)]) -> bool {
        let logged = log.iter().map(|(zxid, record)| (*zxid, record));
        let known = logged.chain(db.committed().iter()).filter(|(zxid, _)| *zxid <= end);
        let last = known.max_by_key(|(zxid, _)| *zxid);
        let digest = match end == db.last_zxid() {
            true => db.tree().digest(),
            false => last.and_then(|(_, record)| Record::tree_digest(record)),
        };
        let last = last.map(|(zxid, record)| (zxid, checksum(record)));
        let has_same_digest = digest.zip(self.digest).map(|(ours, theirs)| ours == theirs);
        let has_same_end = last.zip(self.transactions.last()).map(|(ours, theirs)| ours == *theirs);
        match (has_same_digest, has_same_end) {
            // A learner that has started from a snapshot knows no transaction, and a transaction may have no digest.
            (None, None) => end <= Zxid::ZERO,
            (digest, last) => digest != Some(false) && last != Some(false),
        }
    }

    /// Whether the learner is known to have the last transaction of `db`.
    pub(super) fn contains_end_of(&self, db: &Database) -> bool {
        let last = db.committed().iter().last();
        last.is_some_and(|(zxid, record)| self.transactions.contains(&(zxid, checksum(record))))
    }
}

/// Sums up session, request and time. Java's servers write the rest of a record again, with or without its digest.
fn checksum(record: &[u8]) -> i32 {
    let header = TxnHeader::read(&mut Reader::new(record)).unwrap_or_default();
    i32::from_be_bytes(crc32fast::hash(&header.to_vec()).to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::testing::{record_by, replay};

    fn history(author: i64, last: i64) -> Database {
        replay((1..=last).map(|zxid| (zxid, record_by(zxid, author))), 1000)
    }

    #[test]
    fn same_zxids_of_another_history_are_noticed() {
        let leader = history(1, 5);
        for (author, is_same) in [(1, true), (2, false)] {
            for end in [3, 5] {
                let learner = Fingerprint::new(&history(author, end));
                assert_eq!(learner.agrees_at(Zxid(end), &leader, &[]), is_same);
            }
            assert_eq!(Fingerprint::new(&history(author, 9)).contains_end_of(&leader), is_same);
        }
        let far_ahead = Fingerprint::new(&history(1, 600));
        assert!(!far_ahead.contains_end_of(&leader), "unknown is not the same");
    }

    #[test]
    fn fingerprint_leaves_the_epoch_readable() {
        let mut packet = QuorumPacket::ack_epoch(600, Some(4));
        assert_eq!(Fingerprint::read(&packet), None);
        let fingerprint = Fingerprint::new(&history(1, 600));
        fingerprint.append_to(&mut packet);
        assert_eq!(packet.acked_epoch().unwrap(), Some(4));
        assert_eq!(Fingerprint::read(&packet), Some(fingerprint));
    }
}
