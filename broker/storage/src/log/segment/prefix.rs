//! The state of a segment's files at a resume point (`log/state/resume.rs`).

use std::io;
use std::path::Path;

use proto::checksum::{crc32c, crc32c_append};
use proto::records::V2_OVERHEAD;

use super::Segment;
use crate::log::files::file::{self, DataFile, Disk};

/// An attribute of a producer snapshot. Another format needs another name.
const ATTRIBUTE: &str = "user.sync";

/// The first bytes of each file of a segment.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct Prefix {
    /// The sizes of the data, and of the indexes of offsets, times and aborted transactions.
    sizes: [u64; 4],
    last_batch_position: u64,
    /// The checksum of the index of aborted transactions, if that is verified.
    txn_checksum: Option<u32>,
    fingerprint: u32,
}

impl Prefix {
    pub(in crate::log) fn data_bytes(&self) -> u64 {
        self.sizes[0]
    }

    pub(in crate::log) fn store(&self, snapshot: &Path) {
        file::set_numbers(snapshot, ATTRIBUTE, self.to_numbers());
    }

    pub(in crate::log) fn load(snapshot: &Path) -> Option<Self> {
        let [sizes @ .., position, txn_checksum, fingerprint] =
            file::numbers::<7>(snapshot, ATTRIBUTE)?;
        Some(Self {
            sizes: sizes.map(|size| size as u64),
            last_batch_position: position as u64,
            txn_checksum: txn_checksum.try_into().ok(),
            fingerprint: fingerprint.try_into().ok()?,
        })
    }

    fn to_numbers(self) -> [i64; 7] {
        let [data, offsets, times, txns] = self.sizes.map(|size| size as i64);
        let position = self.last_batch_position as i64;
        let txn_checksum = self.txn_checksum.map_or(-1, i64::from);
        [data, offsets, times, txns, position, txn_checksum, self.fingerprint.into()]
    }
}

impl Segment {
    /// Writes all that is buffered, with a time index entry for the newest timestamp.
    pub(in crate::log) fn complete_files(&mut self) -> io::Result<()> {
        self.log.write_buffered()?;
        self.write_indexes()
    }

    /// Describes the completed files. Returns `None` unless their last batch ends at `end_offset`.
    pub(in crate::log) fn prefix(&mut self, end_offset: i64) -> Option<Prefix> {
        let last = self.locate(end_offset - 1, Disk::Wait).ok()??;
        if last.last_offset + 1 != end_offset || last.position + last.size as u64 != self.size() {
            return None;
        }

        let prefix = Prefix {
            sizes: self.files().map(|file| file.len()),
            last_batch_position: last.position,
            txn_checksum: self.txns.checksum().map(|checksum| checksum.crc),
            fingerprint: 0,
        };
        let fingerprint = self.fingerprint(prefix);

        // A partition keeps only its data open.
        self.files().into_iter().skip(1).for_each(DataFile::close_handle);
        Some(Prefix { fingerprint: fingerprint?, ..prefix })
    }

    /// Returns whether the files still begin with this prefix.
    pub(in crate::log) fn begins_with(&mut self, prefix: Prefix) -> bool {
        self.fingerprint(prefix) == Some(prefix.fingerprint)
    }

    /// Returns the checksum of a prefix's numbers, of its last batch's header, and of the last entries of its indexes.
    fn fingerprint(&mut self, prefix: Prefix) -> Option<u32> {
        let numbers = Prefix { fingerprint: 0, ..prefix }.to_numbers();
        let mut checksum = crc32c(numbers.map(i64::to_be_bytes).as_flattened());

        let mut starts = prefix.sizes.map(|size| size.saturating_sub(V2_OVERHEAD as u64));
        starts[0] = prefix.last_batch_position;
        for ((file, size), start) in self.files().into_iter().zip(prefix.sizes).zip(starts) {
            if file.len() < size {
                return None;
            }
            let mut bytes = vec![0; size.checked_sub(start)?.min(V2_OVERHEAD as u64) as usize];
            if !bytes.is_empty() {
                file.read_at(&mut bytes, start, Disk::Wait).ok()?;
            }
            checksum = crc32c_append(checksum, &bytes);
        }
        Some(checksum)
    }

    /// Cuts the indexes of a segment that was just opened back to a prefix, so that `reindex` can continue them.
    pub(in crate::log) fn cut_indexes_to(&mut self, prefix: Prefix) -> io::Result<()> {
        let [_, offsets, times, txns] = prefix.sizes;
        for (index, size) in [(self.offsets.file(), offsets), (self.times.file(), times)] {
            index.truncate(size)?;
            index.close_handle();
        }

        self.newest_timestamp(Disk::Wait)?;
        self.txns.cut_to(txns, prefix.txn_checksum)
    }
}
