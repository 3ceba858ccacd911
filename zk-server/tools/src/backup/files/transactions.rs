//! The records of logs that a server may still write, up to the last whole one.

use std::path::Path;

use proto::buf::Reader;
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;
use zk_service::ids::Zxid;
use zk_service::store::error::StoreError;
use zk_service::store::names::Named;
use zk_service::store::reader::{Damage, DamageKind, Entry, LogReader, Step};
use zk_service::store::real::RealDisk;
use zk_service::store::scan::{DamagedFile, LogScan, ScanStep};
use zk_service::tree::txn::{Body, Record, TxnError};

use super::{BackupError, Folders};

#[derive(Debug)]
pub struct Transactions(LogScan<'static>);

impl Transactions {
    pub fn open_after(folders: &Folders, zxid: Zxid) -> Result<Self, BackupError> {
        Ok(Self(LogScan::from_files(&RealDisk, &folders.logs()?, zxid)))
    }

    /// Returns the next record, or `None` after the last whole one.
    pub fn next_record(&mut self) -> Result<Option<Entry<'_>>, BackupError> {
        match self.0.advance()? {
            ScanStep::Entry => Ok(self.0.entry().map(|(_, entry)| entry)),
            ScanStep::End => Ok(None),
            ScanStep::Damaged(DamagedFile { file, damage, last_good, newest }) => {
                if newest && is_unfinished(&file.path, damage, last_good)? {
                    Ok(None)
                } else {
                    Err(damaged_log_error(&file, damage, last_good))
                }
            }
        }
    }

    /// Pairs of zxids of one epoch between which transactions are missing.
    pub fn gaps(&self) -> &[(Zxid, Zxid)] {
        self.0.gaps()
    }
}

fn damaged_log_error(file: &Named, damage: Damage, last_good: Zxid) -> BackupError {
    BackupError::DamagedLog { path: file.path.clone(), damage, last_good }
}

/// Whether the damaged record was being written when it was read, or when the server ended.
pub(super) fn is_unfinished(
    path: &Path,
    damage: Damage,
    last_good: Zxid,
) -> Result<bool, StoreError> {
    let open = || LogReader::open(&RealDisk, path);
    let Ok(mut reader) = open()? else {
        let mut reader = LogReader::open_unchecked(&RealDisk, path)?;
        let is_empty = reader.inspect_tail(damage, last_good)?.records_after == 0;
        // A header that was being written is whole before the records are.
        return Ok(damage.why != DamageKind::NotALog && (is_empty || open()?.is_ok()));
    };

    let tail = reader.inspect_tail(damage, last_good)?;
    if tail.records_after == 0 && (tail.hole || !reader.was_record_complete(damage, &tail)?) {
        return Ok(true);
    }

    // Its end or later records exist, so a record that was being written is whole by now.
    let Ok(mut reader) = open()? else {
        return Ok(false);
    };

    loop {
        match reader.advance()? {
            Step::Entry if reader.entry().offset < damage.offset => {}
            Step::Entry | Step::End(_) => return Ok(true),
            Step::Damaged(_) => return Ok(false),
        }
    }
}

/// The transactions on both sides of a point in the logs.
#[derive(Debug, Default)]
pub(super) struct Neighbours {
    pub(super) last: Option<TxnHeader>,
    pub(super) next: Option<TxnHeader>,
}

/// Finds the point at which `is_before` turns false. Reads the first record of later files, and one file whole.
pub(super) fn find_boundary(
    folders: &Folders,
    is_before: &dyn Fn(&TxnHeader) -> bool,
) -> Result<Neighbours, BackupError> {
    let mut found = Neighbours::default();
    for file in folders.logs()?.iter().rev() {
        match first_header(file)? {
            Some(first) if is_before(&first) => {
                found.last = Some(first);
                let mut transactions = Transactions::open_after(folders, Zxid(first.zxid))?;
                while let Some(entry) = transactions.next_record()? {
                    if !is_before(&entry.header) {
                        found.next = Some(entry.header);
                        break;
                    }
                    found.last = Some(entry.header);
                }
                break;
            }
            Some(first) => found.next = Some(first),
            None => {}
        }
    }
    Ok(found)
}

/// Returns `None` for a log without a record. A damaged first record is an error: the log would count as empty.
fn first_header(file: &Named) -> Result<Option<TxnHeader>, BackupError> {
    let damage = match LogReader::open(&RealDisk, &file.path)? {
        Ok(mut reader) => match reader.advance()? {
            Step::Entry => return Ok(Some(reader.entry().header)),
            Step::End(_) => return Ok(None),
            Step::Damaged(damage) => damage,
        },
        Err(damage) => damage,
    };

    let last_good = Zxid(file.zxid.0 - 1);
    if is_unfinished(&file.path, damage, last_good)? {
        Ok(None)
    } else {
        Err(damaged_log_error(file, damage, last_good))
    }
}

/// Returns the operations of a record. A multi that has failed has none.
pub fn operations<'a>(entry: &Entry<'a>) -> Result<Vec<Body<'a>>, BackupError> {
    let read = || -> Result<_, TxnError> {
        match Record::read(entry.bytes)?.body {
            Body::Multi(parts) if parts.iter().any(|(op, _)| *op == OpCode::Error.code()) => {
                Ok(Vec::new())
            }
            Body::Multi(parts) => parts
                .into_iter()
                .map(|(op, bytes)| Body::read(op, &mut Reader::new(bytes)))
                .collect(),
            body => Ok(vec![body]),
        }
    };
    read().map_err(|why| unreadable_error(entry, &why))
}

pub(super) fn unreadable_error(entry: &Entry<'_>, why: &TxnError) -> BackupError {
    BackupError::UnreadableTransaction { zxid: entry.zxid(), error: why.clone() }
}
