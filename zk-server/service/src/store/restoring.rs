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
}

impl Restoring {
    pub(super) fn new(settings: DatabaseSettings) -> Self {
        Self {
            database: settings.new_database(),
            settings,
            mismatches: Vec::new(),
            is_epoch_unconfirmed: false,
        }
    }

    /// Fails if the digests begin to differ with an epoch. As a leader, this member would give its incomplete tree to all others.
    fn confirm_epoch(&mut self, record: &[u8]) -> Result<(), String> {
        if !self.is_epoch_unconfirmed || Record::tree_digest(record).is_none() {
            return Ok(());
        }

        self.is_epoch_unconfirmed = false;
        if self.database.digest_mismatches() > 0 {
            return Err("its digest shows that its epoch began with other znodes than these files give, so an earlier log or \
                        snapshot is probably incomplete or missing"
                .to_owned());
        }
        Ok(())
    }
}

impl Replay for Restoring {
    fn restart(&mut self) {
        self.database = self.settings.for_snapshot();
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
        self.confirm_epoch(record)?;

        if self.settings.commit_log > 0 {
            let record = Bytes::copy_from_slice(record);
            self.database.committed_mut().push(Zxid(header.zxid), record);
        }
        Ok(())
    }

    fn image(&self) -> Image {
        self.database.image()
    }
}
