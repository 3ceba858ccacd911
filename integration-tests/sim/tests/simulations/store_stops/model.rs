//! The steps of a story, their orders to the store, and the states through which they lead a member.

use bytes::Bytes;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::txn::{CreateTxn, TxnDigest, TxnHeader};
use zk_service::ids::{Epoch, Zxid};
use zk_service::store::DatabaseSettings;
use zk_service::store::dropped::Replacement;
use zk_service::store::epochs::EpochFile;
use zk_service::store::orders::DiskOrder;
use zk_service::tree::Database;

/// A step that the log thread gets as orders. Each transaction creates a znode.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Log {
        epoch: i64,
        count: u32,
    },
    Roll,
    Snapshot,
    /// writes `acceptedEpoch`
    Accept(i64),
    /// writes `currentEpoch`
    Establish(i64),
    /// truncates the history to its first `kept` transactions
    Trunc {
        kept: usize,
    },
    /// installs a leader's snapshot that has the first `kept` transactions, and `count` new ones
    Snap {
        kept: usize,
        epoch: i64,
        count: u32,
    },
}

/// The tree and the epochs with which a member starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct State {
    /// `Zxid::NONE` if the start reports damage
    pub(super) zxid: Zxid,
    pub(super) digest: Option<i64>,
    pub(super) current: Epoch,
    pub(super) accepted: Epoch,
}

#[derive(Default)]
pub(super) struct Model {
    records: Vec<Bytes>,
    /// the number of all znodes so far, which makes two histories with the same zxids differ
    created: usize,
    current: Epoch,
    accepted: Epoch,
    pub(super) is_damaged: bool,
}

pub(super) fn database_settings() -> DatabaseSettings {
    DatabaseSettings { digest: true, ..DatabaseSettings::default() }
}

impl Model {
    pub(super) fn state(&self) -> State {
        let mut database = self.database();
        if self.is_damaged {
            database = database_settings().new_database();
            database.mark_untrusted();
        }
        State {
            zxid: database.last_zxid(),
            digest: database.tree().digest(),
            current: self.current,
            accepted: self.accepted,
        }
    }

    /// Returns the orders for a step, and adds each state through which it may lead to `states`.
    pub(super) fn apply(&mut self, step: Step, states: &mut Vec<State>) -> Vec<DiskOrder> {
        let ours = self.database().image();
        let mut orders = Vec::new();
        match step {
            Step::Log { epoch, count } => {
                for _ in 0..count {
                    orders.push(self.create_znode(Epoch(epoch)));
                    states.push(self.state());
                }
            }
            Step::Roll => orders.push(DiskOrder::Roll),
            Step::Snapshot => orders.push(DiskOrder::Snapshot(ours)),
            Step::Accept(epoch) => {
                self.accepted = Epoch(epoch);
                orders.push(DiskOrder::WriteEpoch {
                    which: EpochFile::Accepted,
                    value: self.accepted,
                });
            }
            Step::Establish(epoch) => {
                self.current = Epoch(epoch);
                orders
                    .push(DiskOrder::WriteEpoch { which: EpochFile::Current, value: self.current });
            }
            Step::Trunc { kept } => {
                while self.records.len() > kept {
                    self.records.pop();
                    states.push(self.state());
                }

                let zxid = self.state().zxid;
                orders
                    .push(DiskOrder::SetAside { ours, replacement: Replacement::Truncation(zxid) });
                orders.push(DiskOrder::Truncate { zxid });
            }
            // A snapshot replaces the history at once, so no state lies between the two.
            Step::Snap { kept, epoch, count } => {
                self.is_damaged = false;
                self.records.truncate(kept);
                for _ in 0..count {
                    self.create_znode(Epoch(epoch));
                }

                let theirs = self.database().image();
                let replacement = Replacement::Snapshot(theirs.clone());
                orders.push(DiskOrder::SetAside { ours, replacement });
                orders.push(DiskOrder::SaveSnapshot(theirs));
            }
        }

        states.push(self.state());
        states.dedup();
        orders
    }

    fn create_znode(&mut self, epoch: Epoch) -> DiskOrder {
        let mut database = self.database();
        let zxid = database.last_zxid().max(epoch.zxid(0)).next();
        self.created += 1;
        let mut record = creation_record(zxid, &format!("/{}", self.created));

        database.apply_logged(&record).unwrap();
        TxnDigest { version: 2, tree_digest: database.tree().digest().unwrap() }.write(&mut record);
        let record = Bytes::from(record);
        self.records.push(record.clone());

        // A member with a transaction of an epoch has the history with which that epoch began.
        self.current = self.current.max(epoch);
        DiskOrder::Append { zxid, record }
    }

    fn database(&self) -> Database {
        let mut database = database_settings().new_database();
        for record in &self.records {
            database.apply_logged(record).unwrap();
        }
        database
    }
}

/// Returns a record that creates a znode. Two of them exceed a sector, so a power cut can tear a batch.
pub(super) fn creation_record(zxid: Zxid, path: &str) -> Vec<u8> {
    let header = TxnHeader { zxid: zxid.0, op: OpCode::Create.code(), ..TxnHeader::default() };
    let body = CreateTxn {
        path,
        data: Some(&[7; 180]),
        acl: vec![Acl::OPEN],
        ephemeral: false,
        parent_cversion: -1,
    };
    [header.to_vec(), body.to_vec()].concat()
}
