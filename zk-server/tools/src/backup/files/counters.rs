//! The highest sequence counters that the files have for the znodes of a past, also after its moment.
//!
//! A number that was given out after the moment must not be given out again either.

use std::collections::HashMap;

use proto::zk::acl::Acl;
use proto::zk::path::parent;
use proto_runtime::process::progress::{self, Unit};
use zk_service::image::{ImageNode, ImageSink, ZxidDigest};
use zk_service::store::real::RealDisk;
use zk_service::store::snapshot;
use zk_service::tree::txn::Body;

use super::transactions::{Transactions, operations};
use super::{BackupError, Folders, Past, SnapshotError};

#[derive(Debug)]
pub struct Counters<'a> {
    past: &'a Past,
    /// counters that exceed those of the past
    higher: HashMap<String, i32>,
}

impl<'a> Counters<'a> {
    pub fn new(past: &'a Past) -> Self {
        let higher = HashMap::new();
        Self { past, higher }
    }

    /// Reads the files to their end. After an error, the counters are those that were read before it.
    pub fn read(&mut self, folders: &Folders) -> Result<(), BackupError> {
        let _step = progress::begin("Reading counters", None, Unit::Items("transactions"));
        let mut unlogged = folders.snapshots()?;
        unlogged.retain(|file| file.zxid > self.past.base);
        let mut transactions = Transactions::open_after(folders, self.past.base)?;
        let mut last = self.past.base;
        while let Some(entry) = transactions.next_record()? {
            progress::advance(1);
            let zxid = entry.zxid();
            unlogged.retain(|file| file.zxid != zxid || zxid.0 != last.0 + 1);
            last = zxid;
            for operation in operations(&entry)? {
                if let Body::Create(create) = operation {
                    self.record(parent(create.path), create.parent_cversion);
                }
            }
        }

        // A snapshot to which the log does not lead has the counters of the missing transactions.
        for file in unlogged {
            let loaded = snapshot::load(&RealDisk, &file.path, self);
            loaded.map_err(|why| SnapshotError::Unreadable { path: file.path.clone(), why })?;
        }
        Ok(())
    }

    /// Returns the lowest number that no sequential child of `path` has had.
    pub fn get(&self, path: &str) -> i32 {
        let of_past = || self.past.get(path).map_or(0, |node| node.stat.cversion);
        self.higher.get(path).copied().unwrap_or_else(of_past)
    }

    fn record(&mut self, path: &str, counter: i32) {
        if self.past.contains(path) && counter > self.get(path) {
            self.higher.insert(path.to_owned(), counter);
        }
    }
}

impl ImageSink for Counters<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl<'_>>) {}

    fn node(&mut self, node: ImageNode<'_>) -> Result<(), String> {
        // A snapshot names the root with an empty path.
        let path = if node.path.is_empty() { "/" } else { node.path };
        self.record(path, node.stat.cversion);
        Ok(())
    }

    fn digest(&mut self, _: ZxidDigest) {}
}
