//! Compares the three indexes of a segment with its batches, during an inspection.
//!
//! The rules accept the indexes of every version of Apache's broker. Those differ in which batches get an entry, and in which
//! offset of an append the entry has.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use broker_common::log_files::{AbortedTxn, first_offset};
use proto::records::{BatchHeader, EndTxnMarker, NO_TIMESTAMP};

use crate::log::files::sectors::{DirectFile, is_unreadable};
use crate::log::segment::file_name;

/// Entries that are read at once.
const ENTRIES_PER_READ: usize = 2048;

/// Reads the entries of an index in their order.
struct Entries<const N: usize> {
    file: Option<DirectFile>,
    /// Entries from the file, of which the first `used` bytes have been passed.
    buffer: Vec<u8>,
    used: usize,
    /// The position in the file after the buffer.
    position: u64,
    is_wrong: bool,
}

impl<const N: usize> Entries<N> {
    fn open(path: &Path) -> io::Result<Self> {
        let file = DirectFile::open(path)?;
        Ok(Self { file, buffer: Vec::new(), used: 0, position: 0, is_wrong: false })
    }

    /// Returns the next entry without passing it. A wrong index has no further ones.
    fn peek(&mut self) -> io::Result<Option<[u8; N]>> {
        let Some(file) = self.file.as_mut() else {
            return Ok(None);
        };
        if self.is_wrong {
            return Ok(None);
        }

        if self.used == self.buffer.len() && self.position < file.len() {
            let left = file.len() - self.position;
            self.buffer.resize(left.min((N * ENTRIES_PER_READ) as u64) as usize, 0);
            let count = match file.read_at(&mut self.buffer, self.position) {
                Ok(count) => count,
                Err(error) if is_unreadable(&error) => 0,
                Err(error) => return Err(error),
            };
            self.is_wrong = count == 0 || count % N != 0;
            self.buffer.truncate(count);
            self.used = 0;
            self.position += count as u64;
        }
        Ok(self.buffer[self.used..].first_chunk().copied())
    }

    fn pass(&mut self) {
        self.used += N;
    }

    /// Returns whether the index is wrong, once all batches are passed.
    fn finish(&mut self) -> io::Result<bool> {
        let has_unused_entry = self.peek()?.is_some();
        Ok(self.is_wrong || has_unused_entry)
    }
}

fn i32_at(bytes: &[u8], at: usize) -> i64 {
    let field = bytes[at..].first_chunk().copied().unwrap_or_default();
    i32::from_be_bytes(field).into()
}

/// The result of an [`IndexCheck`].
#[derive(Debug, Clone, Copy)]
pub(super) struct IndexVerdict {
    pub(super) wrong_index: Option<&'static str>,
    pub(super) is_txn_index_wrong: bool,
}

/// The batches of one producer since its last marker in the segment.
#[derive(Debug, Clone, Copy, Default)]
struct Producer {
    last_marker: Option<i64>,
    first_data: Option<i64>,
}

pub(super) struct IndexCheck {
    base_offset: i64,
    log_start: i64,
    offsets: Entries<8>,
    last_indexed_offset: i64,
    times: Entries<12>,
    newest_timestamp: i64,
    aborted: Entries<{ AbortedTxn::BYTES }>,
    producers: HashMap<i64, Producer>,
}

impl IndexCheck {
    pub(super) fn open(dir: &Path, base_offset: i64, log_start: i64) -> io::Result<Self> {
        let path = |suffix| dir.join(file_name(base_offset, suffix));
        Ok(Self {
            base_offset,
            log_start,
            offsets: Entries::open(&path(".index"))?,
            last_indexed_offset: base_offset,
            times: Entries::open(&path(".timeindex"))?,
            newest_timestamp: NO_TIMESTAMP,
            aborted: Entries::open(&path(".txnindex"))?,
            producers: HashMap::new(),
        })
    }

    /// Compares the files of the offset index and the time index with the sizes that the log has written or found.
    pub(super) fn expect_sizes(&mut self, [offsets, times]: [u64; 2]) {
        self.offsets.is_wrong |= self.offsets.file.as_ref().map_or(0, DirectFile::len) < offsets;
        self.times.is_wrong |= self.times.file.as_ref().map_or(0, DirectFile::len) < times;
    }

    /// Compares the entries that concern the next batch.
    pub(super) fn check_batch(
        &mut self,
        position: u64,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
    ) -> io::Result<()> {
        self.check_offset_entries(position, header)?;
        self.check_time_entries(header)?;
        self.check_transaction(header, marker)
    }

    /// Each entry names the start of a batch, and no offset before that batch.
    fn check_offset_entries(&mut self, position: u64, header: &BatchHeader) -> io::Result<()> {
        while let Some(entry) = self.offsets.peek()? {
            let indexed_position = i32_at(&entry, 4);
            if indexed_position > position as i64 {
                break;
            }

            let offset = self.base_offset + i32_at(&entry, 0);
            let is_too_low = header.magic >= 2 && offset < first_offset(header);
            self.offsets.is_wrong |= indexed_position != position as i64
                || is_too_low
                || offset < self.last_indexed_offset;
            self.last_indexed_offset = offset;
            self.offsets.pass();
        }
        Ok(())
    }

    /// Each entry has the timestamp of the batch that it names, or the newest one up to there.
    fn check_time_entries(&mut self, header: &BatchHeader) -> io::Result<()> {
        self.newest_timestamp = self.newest_timestamp.max(header.max_timestamp);
        while let Some(entry) = self.times.peek()? {
            if self.base_offset + i32_at(&entry, 8) > header.last_offset() {
                break;
            }

            let timestamp = i64::from_be_bytes(entry.first_chunk().copied().unwrap_or_default());
            let is_known = timestamp == header.max_timestamp || timestamp == self.newest_timestamp;
            self.times.is_wrong |= header.magic >= 2 && !is_known;
            self.times.pass();
        }
        Ok(())
    }

    /// Each entry names an abort marker, and covers exactly the batches since the producer's previous marker. Apache's follower
    /// computes the last stable offset after a whole fetch, so that field may have any value.
    fn check_transaction(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
    ) -> io::Result<()> {
        let next_entry = self.aborted.peek()?.and_then(|entry| AbortedTxn::parse_all(&entry).pop());
        let entry = next_entry.filter(|entry| entry.last_offset <= header.last_offset());
        if entry.is_some() {
            self.aborted.pass();
        }

        let Some(marker) = marker else {
            // An emptied marker may keep its entry. An empty batch without a producer may stand for lost markers.
            self.aborted.is_wrong |= entry.is_some() && header.count > 0;
            if header.count == 0 && !header.has_producer_id() {
                self.producers.clear();
            } else if header.is_control() {
                self.producers.remove(&header.producer_id);
            } else if header.is_transactional() && header.count > 0 {
                self.note_data(header);
            }
            return Ok(());
        };

        let ended = Producer { last_marker: Some(header.offset), first_data: None };
        let producer = self.producers.insert(header.producer_id, ended).unwrap_or_default();
        let is_right = match entry {
            None => marker.commit || producer.first_data.is_none(),
            Some(entry) => {
                !marker.commit
                    && entry.producer_id == header.producer_id
                    && entry.last_offset == header.offset
                    && entry.first_offset <= producer.first_data.unwrap_or(header.offset)
                    && producer.last_marker.is_none_or(|last| last < entry.first_offset)
            }
        };
        self.aborted.is_wrong |= !is_right;
        Ok(())
    }

    fn note_data(&mut self, header: &BatchHeader) {
        // A start that rebuilds the index does not read what is deleted.
        if header.offset >= self.log_start {
            let producer = self.producers.entry(header.producer_id).or_default();
            producer.first_data.get_or_insert(header.offset);
        }
    }

    /// Judges the index of the active segment. Its first `size` bytes name only batches that were passed.
    pub(super) fn finish_active(&mut self, size: u64) -> Option<&'static str> {
        let unpassed = (self.offsets.buffer.len() - self.offsets.used) as u64;
        self.offsets.is_wrong |= self.offsets.position - unpassed < size;
        self.flaw_so_far()
    }

    /// Names an index whose entry has contradicted a batch. That also holds for an index that still grows.
    fn flaw_so_far(&self) -> Option<&'static str> {
        if self.offsets.is_wrong {
            return Some("its offset index is wrong");
        }
        self.times.is_wrong.then_some("its time index is wrong")
    }

    pub(super) fn finish(&mut self) -> io::Result<IndexVerdict> {
        self.offsets.is_wrong = self.offsets.finish()?;
        self.times.is_wrong = self.times.finish()?;
        Ok(IndexVerdict {
            wrong_index: self.flaw_so_far(),
            is_txn_index_wrong: self.aborted.finish()?,
        })
    }
}
