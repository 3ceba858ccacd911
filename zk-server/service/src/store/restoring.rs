//! The database while the files are read: the bridge between [`super::recover`] and the tree.

use bytes::Bytes;
use proto::zk::txn::TxnHeader;

use super::recover::Replay;
use crate::ids::Zxid;
use crate::image::{Image, ImageSink};
use crate::tree::txn::Record;
use crate::tree::{Database, EphemeralTypes};

/// Settings of the database.
#[derive(Debug, Clone, Copy, Default)]
pub struct DatabaseSettings {
    pub types: EphemeralTypes,
    /// `digest.enabled`
    pub digest: bool,
    /// Number of committed transactions to keep for learners (`commitLogCount`); 0 for a server
    /// that has none.
    pub commit_log: usize,
}

impl DatabaseSettings {
    /// One for a snapshot to fill.
    pub fn for_snapshot(&self) -> Database {
        self.configure(Database::for_snapshot(self.types, self.digest))
    }

    /// Creates the database of a new server.
    pub fn new_database(&self) -> Database {
        self.configure(Database::new(self.types, self.digest))
    }

    fn configure(&self, mut database: Database) -> Database {
        database.committed_mut().set_limit(self.commit_log);
        database
    }
}

#[derive(Debug)]
pub(super) struct Restoring {
    settings: DatabaseSettings,
    pub(super) database: Database,
    /// snapshots whose digest is not that of the tree they give
    pub(super) mismatches: Vec<Zxid>,
    /// A new epoch has begun, and no digest has shown yet that the former one is whole. Zxids cannot show that.
    is_epoch_unconfirmed: bool,
    differs_since: Option<Zxid>,
}

impl Restoring {
    pub(super) fn new(settings: DatabaseSettings) -> Self {
        Self {
            database: settings.new_database(),
            settings,
            mismatches: Vec::new(),
            is_epoch_unconfirmed: false,
            differs_since: None,
        }
    }

    /// Compares the tree with the digest of a record that was just applied.
    fn confirm_epoch(&mut self, zxid: Zxid, record: &[u8]) {
        if !self.is_epoch_unconfirmed && self.differs_since.is_none() {
            return;
        }
        let Some(logged) = Record::tree_digest(record) else {
            return;
        };

        self.is_epoch_unconfirmed = false;
        if self.database.tree().digest() == Some(logged) {
            // A snapshot from Apache's leader may already have the epoch's first writes. Only their digests differ then.
            self.differs_since = None;
        } else if self.database.digest_mismatches() > 0 {
            self.differs_since.get_or_insert(zxid);
        }
    }
}

impl Replay for Restoring {
    fn restart(&mut self) {
        self.database = self.settings.for_snapshot();
        self.is_epoch_unconfirmed = false;
        self.differs_since = None;
    }

    fn begin_new(&mut self) {
        self.database = self.settings.new_database();
    }

    fn sink(&mut self) -> &mut dyn ImageSink {
        &mut self.database
    }

    fn loaded(&mut self, zxid: Zxid) -> Result<(), String> {
        if !self.database.finish_load(zxid) {
            self.mismatches.push(zxid);
        }
        self.database.committed_mut().set_limit(self.settings.commit_log);
        Ok(())
    }

    fn apply(&mut self, header: &TxnHeader, record: &[u8]) -> Result<(), String> {
        if Zxid(header.zxid).epoch() > self.database.last_zxid().epoch() {
            self.is_epoch_unconfirmed = self.database.digest_mismatches() == 0;
        }
        let applied = self.database.apply_logged(record);
        applied.map_err(|error| error.to_string())?;
        self.confirm_epoch(Zxid(header.zxid), record);

        if self.settings.commit_log > 0 {
            let record = Bytes::copy_from_slice(record);
            self.database.committed_mut().push(Zxid(header.zxid), record);
        }
        Ok(())
    }

    fn image(&self) -> Image {
        self.database.image()
    }

    fn differs_since(&self) -> Option<Zxid> {
        self.differs_since
    }
}

#[cfg(test)]
mod tests {
    use proto::jute::Jute;
    use proto::zk::OpCode;
    use proto::zk::txn::TxnDigest;

    use super::*;

    /// Applies a new session, with a digest that is the tree's plus `error`.
    fn apply(restoring: &mut Restoring, zxid: i64, error: i64) {
        let header =
            TxnHeader { client_id: zxid, cxid: 0, zxid, time: 0, op: OpCode::CreateSession.code() };
        let mut record = header.to_vec();
        4000i32.write(&mut record);
        let tree_digest = restoring.database.tree().digest().unwrap() + error;
        TxnDigest { version: 2, tree_digest }.write(&mut record);
        restoring.apply(&header, &record).unwrap();
    }

    #[test]
    fn later_digest_confirms_an_epoch() {
        let mut restoring = Restoring::new(DatabaseSettings { digest: true, ..Default::default() });
        apply(&mut restoring, 0x1_0000_0001, 0);
        apply(&mut restoring, 0x2_0000_0001, 1);
        apply(&mut restoring, 0x3_0000_0001, 1);
        assert_eq!(restoring.differs_since(), Some(Zxid(0x2_0000_0001)));

        apply(&mut restoring, 0x3_0000_0002, 0);
        assert_eq!(restoring.differs_since(), None);
    }
}
