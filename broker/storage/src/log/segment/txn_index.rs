//! The aborted transactions of a segment, in the order of their markers. Mirrors Java's `TransactionIndex`.
//!
//! The file exists only if a transaction was aborted, and has no checksum. A flipped bit or a lost file would show aborted
//! records as committed. So the index counts only if this broker has derived it from the batches, and it still has its checksum.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use broker_common::log_files::AbortedTxn;
use proto::checksum::{crc32c, crc32c_append};

use super::index::truncated_error;
use crate::log::files::file::{self, DataFile, Disk};
use crate::log::files::sectors::is_unreadable;

/// The extended attribute of a data file with its size and the checksum of its index. The size shows later appends of any broker.
const CHECKSUM_NOTE: &str = "user.txn";

/// The content of an index at one moment. Later entries do not change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct TxnChecksum {
    pub(in crate::log) len: usize,
    pub(in crate::log) crc: u32,
}

impl TxnChecksum {
    /// Returns the entries of that moment, if these bytes begin with them.
    pub(in crate::log) fn verify(self, bytes: &[u8]) -> Option<Vec<AbortedTxn>> {
        let bytes = bytes.get(..self.len)?;
        (crc32c(bytes) == self.crc).then(|| AbortedTxn::parse_all(bytes))
    }
}

/// The result of reading an index.
#[derive(Debug)]
pub(in crate::log) enum Aborts {
    Verified(Vec<AbortedTxn>),
    /// Another broker has written the index, or its checksum was lost.
    Unverified(Vec<AbortedTxn>),
    Damaged,
}

#[derive(Debug)]
pub(in crate::log) struct TxnIndex {
    file: DataFile,
    /// The checksum of the right entries, if it is known.
    crc: Option<u32>,
    /// No transaction below this offset ends after the segment.
    pub(in crate::log) stable_end: i64,
}

fn encode(entries: &[AbortedTxn]) -> Vec<u8> {
    entries.iter().flat_map(|txn| txn.to_bytes()).collect()
}

/// Returns whether Apache's recovery has written an index after the note on its data file. Its entries may differ from ours, and
/// be just as right. That recovery ends with the offset index, and a failing disk changes the time of no file.
fn is_rebuilt_since_note(index: &Path, data: &Path) -> io::Result<bool> {
    let modified = |path: &Path| path.metadata().map(|found| (found.mtime(), found.mtime_nsec()));
    let written = modified(index)?;
    let noted = data.metadata().map(|found| (found.ctime(), found.ctime_nsec()))?;
    Ok(noted < written && written <= modified(&index.with_extension("index"))?)
}

impl TxnIndex {
    /// Opens the index of the batches in `data`.
    pub(in crate::log) fn at_path(path: PathBuf, data: &DataFile) -> io::Result<Self> {
        let crc = if data.len() == 0 {
            Some(crc32c(&[]))
        } else {
            let note = file::attribute(data.path(), CHECKSUM_NOTE).map(u64::from_be_bytes);
            note.filter(|note| note >> 32 == data.len()).map(|note| note as u32)
        };
        Ok(Self { file: DataFile::at_path(path)?, crc, stable_end: 0 })
    }

    pub(in crate::log) fn file(&mut self) -> &mut DataFile {
        &mut self.file
    }

    pub(in crate::log) fn checksum(&self) -> Option<TxnChecksum> {
        Some(TxnChecksum { len: self.file.len() as usize, crc: self.crc? })
    }

    /// Notes the checksum on the data file for the next start.
    pub(super) fn store_checksum(&self, data: &DataFile) {
        // Without extended attributes, the next start takes the index as unverified.
        let _ = match self.crc {
            _ if data.len() == 0 => Ok(()),
            Some(crc) => {
                let note = (data.len() << 32) | u64::from(crc);
                file::set_attribute(data.path(), CHECKSUM_NOTE, &note.to_be_bytes())
            }
            None => file::remove_attribute(data.path(), CHECKSUM_NOTE),
        };
    }

    /// Takes the index as unverified if another broker has rebuilt it.
    pub(in crate::log) fn forget_outdated_checksum(&mut self, data: &DataFile) {
        if data.len() > 0 && is_rebuilt_since_note(self.file.path(), data.path()).unwrap_or(false) {
            self.distrust();
            self.store_checksum(data);
        }
    }

    pub(super) fn distrust(&mut self) {
        self.crc = None;
    }

    pub(in crate::log) fn append(&mut self, txn: AbortedTxn) -> io::Result<()> {
        let bytes = txn.to_bytes();
        self.file.append([&bytes, &[]])?;
        self.crc = self.crc.map(|crc| crc32c_append(crc, &bytes));
        Ok(())
    }

    pub(in crate::log) fn read_bytes(&mut self, disk: Disk) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.file.len() as usize];
        if !bytes.is_empty() && self.file.read_at(&mut bytes, 0, disk)? < bytes.len() {
            return Err(truncated_error());
        }
        Ok(bytes)
    }

    pub(in crate::log) fn read(&mut self, disk: Disk) -> io::Result<Aborts> {
        let bytes = match self.read_bytes(disk) {
            Err(error) if is_unreadable(&error) || error.kind() == io::ErrorKind::UnexpectedEof => {
                return Ok(Aborts::Damaged);
            }
            bytes => bytes?,
        };
        Ok(match self.checksum() {
            Some(checksum) => checksum.verify(&bytes).map_or(Aborts::Damaged, Aborts::Verified),
            None => Aborts::Unverified(AbortedTxn::parse_all(&bytes)),
        })
    }

    pub(super) fn is_sane(&mut self, base: i64) -> io::Result<bool> {
        let bytes = self.read_bytes(Disk::Wait)?;
        let is_in_segment = |txn: &AbortedTxn| txn.last_offset >= base;
        Ok(bytes.len() % AbortedTxn::BYTES == 0
            && AbortedTxn::parse_all(&bytes).iter().all(is_in_segment))
    }

    /// Removes all entries, before the batches are read again.
    pub(in crate::log) fn clear(&mut self) -> io::Result<()> {
        self.cut_to(0, Some(crc32c(&[])))
    }

    /// Keeps the first `len` bytes, whose checksum was noted as `crc`.
    pub(super) fn cut_to(&mut self, len: u64, crc: Option<u32>) -> io::Result<()> {
        self.crc = crc;
        self.file.truncate(len)
    }

    /// Removes the entries whose markers lie at `offset` or above. Returns false if the index is damaged.
    pub(in crate::log) fn truncate_to(&mut self, offset: i64) -> io::Result<bool> {
        self.stable_end = 0;
        let (Aborts::Verified(entries) | Aborts::Unverified(entries)) = self.read(Disk::Wait)?
        else {
            return Ok(false);
        };

        let count = entries.iter().take_while(|txn| txn.last_offset < offset).count();
        let kept = encode(&entries[..count]);
        self.crc = self.crc.and(Some(crc32c(&kept)));
        self.file.truncate(kept.len() as u64).map(|()| true)
    }

    /// Takes the entries that were derived from the batches. Returns whether the file had others, and was replaced.
    pub(in crate::log) fn replace(&mut self, entries: &[AbortedTxn]) -> io::Result<bool> {
        let path = self.file.path().to_owned();
        let bytes = encode(entries);

        // The open file may have lost its name.
        self.file = DataFile::at_path(path.clone())?;
        let is_wrong = !self.read_bytes(Disk::Wait).is_ok_and(|present| present == bytes);
        if is_wrong {
            self.distrust();
            file::write_atomically(&path, &bytes)?;
        }

        self.file = DataFile::at_path(path)?;
        self.crc = Some(crc32c(&bytes));
        Ok(is_wrong)
    }
}
