//! The end of a learner's history, by which its master tells it from another history with the same zxids.
//!
//! Servers that have lost their data use zxids a second time. So a learner sends its tree's digest and checksums of its sessions
//! and last transactions behind the epoch of ACKEPOCH. Java's leaders and earlier releases read only the epoch.

use bytes::Bytes;
use proto::buf::Reader;
use proto::jute::Jute;
use proto::quorum::QuorumPacket;
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;

use crate::ids::Zxid;
use crate::tree::Database;
use crate::tree::txn::Record;

const VERSION: i32 = 2;
const EPOCH_BYTES: usize = 4;
const MAX_TRANSACTIONS: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    digest: Option<i64>,
    /// checksum of the open sessions, which the digest does not cover
    sessions: i32,
    /// zxids and checksums of the last transactions, oldest first
    transactions: Vec<(Zxid, i32)>,
}

impl Fingerprint {
    pub(crate) fn new(db: &Database) -> Self {
        let skipped = db.committed().iter().count().saturating_sub(MAX_TRANSACTIONS);
        let last = db.committed().iter().skip(skipped);
        let transactions = last.map(|(zxid, record)| (zxid, checksum(record))).collect();
        Self { digest: db.tree().digest(), sessions: sum_sessions(db, &[]), transactions }
    }

    /// Appends the fingerprint to an ACKEPOCH.
    pub(crate) fn append_to(&self, packet: &mut QuorumPacket) {
        let mut data = packet.bytes().to_vec();
        VERSION.write(&mut data);
        i32::from(self.digest.is_some()).write(&mut data);
        self.digest.unwrap_or(0).write(&mut data);
        self.sessions.write(&mut data);
        for (zxid, checksum) in &self.transactions {
            zxid.0.write(&mut data);
            checksum.write(&mut data);
        }
        packet.data = Some(data.into());
    }

    /// Reads the fingerprint of an ACKEPOCH, if it has one of this version.
    pub(crate) fn read(packet: &QuorumPacket) -> Option<Self> {
        let mut reader = Reader::new(packet.bytes().get(EPOCH_BYTES..)?);
        reader.i32().ok().filter(|version| *version == VERSION)?;
        let has_digest = reader.i32().ok()? != 0;
        let digest = reader.i64().ok()?;
        let sessions = reader.i32().ok()?;
        let next = || Some((Zxid(reader.i64().ok()?), reader.i32().ok()?));
        let transactions = std::iter::from_fn(next).take(MAX_TRANSACTIONS).collect();
        Some(Self { digest: has_digest.then_some(digest), sessions, transactions })
    }

    /// Whether the learner, whose history ends at `end`, is known to have the master's history up to that point. `log` has
    /// transactions that are older than those in the memory of `db`, and `missing` has all after `end`.
    pub(crate) fn agrees_at(
        &self,
        end: Zxid,
        db: &Database,
        log: &[(Zxid, Bytes)],
        missing: &[(Zxid, Bytes)],
    ) -> bool {
        let logged = log.iter().map(|(zxid, record)| (*zxid, record));
        let known = logged.chain(db.committed().iter()).filter(|(zxid, _)| *zxid <= end);
        let last = known.max_by_key(|(zxid, _)| *zxid);
        let digest = if end == db.last_zxid() {
            db.tree().digest()
        } else {
            last.and_then(|(_, record)| Record::tree_digest(record))
        };

        let last = last.map(|(zxid, record)| (zxid, checksum(record)));
        let has_same_digest = digest.zip(self.digest).map(|(ours, theirs)| ours == theirs);
        let has_same_end = last.zip(self.transactions.last()).map(|(ours, theirs)| ours == *theirs);
        let has_evidence = has_same_digest.is_some() || has_same_end.is_some();
        if !has_evidence {
            // A learner that has started from a snapshot knows no transaction, and a transaction may have no digest.
            return end <= Zxid::ZERO;
        }
        if has_same_digest == Some(false) {
            return false;
        }

        // The digest does not cover the sessions, so it is not enough by itself.
        has_same_end.unwrap_or_else(|| self.sessions == sum_sessions(db, missing))
    }

    /// Whether the learner is known to have the last transaction of `db`.
    pub(crate) fn contains_end_of(&self, db: &Database) -> bool {
        let last = db.committed().iter().last();
        last.is_some_and(|(zxid, record)| self.transactions.contains(&(zxid, checksum(record))))
    }
}

/// Sums up the ids of the sessions that `db` had before its last transactions, `undone`. A session that those open or close twice
/// gives a wrong sum, which only costs a snapshot.
fn sum_sessions(db: &Database, undone: &[(Zxid, Bytes)]) -> i32 {
    let hash = |id: i64| i32::from_be_bytes(crc32fast::hash(&id.to_be_bytes()).to_be_bytes());
    let open = db.sessions().keys().map(|id| hash(id.0)).fold(0, i32::wrapping_add);
    let headers = undone.iter().flat_map(|(_, record)| TxnHeader::read(&mut Reader::new(record)));
    headers.fold(open, |sum, header| match OpCode::from_code(header.op) {
        Some(OpCode::CreateSession) => sum.wrapping_sub(hash(header.client_id)),
        Some(OpCode::CloseSession) => sum.wrapping_add(hash(header.client_id)),
        _ => sum,
    })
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
                assert_eq!(learner.agrees_at(Zxid(end), &leader, &[], &[]), is_same);
            }
            assert_eq!(Fingerprint::new(&history(author, 9)).contains_end_of(&leader), is_same);
        }
        let far_ahead = Fingerprint::new(&history(1, 600));
        assert!(!far_ahead.contains_end_of(&leader), "unknown is not the same");
    }

    fn session_record(zxid: i64, op: OpCode, client_id: i64) -> (i64, Bytes) {
        let mut record = TxnHeader { client_id, cxid: 0, zxid, time: 0, op: op.code() }.to_vec();
        // the timeout, or the number of ephemerals
        0i32.write(&mut record);
        (zxid, record.into())
    }

    #[test]
    fn other_sessions_are_noticed_without_a_transaction() {
        let opened = |session| replay([session_record(1, OpCode::CreateSession, session)], 0);
        let learner = Fingerprint::new(&opened(7));
        assert!(learner.agrees_at(Zxid(1), &opened(7), &[], &[]));
        assert!(!learner.agrees_at(Zxid(1), &opened(8), &[], &[]));
    }

    #[test]
    fn sessions_are_compared_at_the_learners_zxid() {
        let all = [
            session_record(1, OpCode::CreateSession, 7),
            session_record(2, OpCode::CreateSession, 8),
            session_record(3, OpCode::CloseSession, 7),
        ];
        let learner = Fingerprint::new(&replay(all[..1].to_vec(), 0));
        let records = all.clone().map(|(zxid, record)| (Zxid(zxid), record));
        assert_eq!(sum_sessions(&replay(all, 0), &records[1..]), learner.sessions);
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
