//! The index of aborted transactions for a segment that a repair writes.
//!
//! The entries of the damaged segment stay, because they also cover records that are still missing. A marker without one,
//! as in a lost segment, gets an entry from the batches before it.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use broker_common::log_files::{AbortedTxn, Continuity, ProducerEntry};
use proto::records::{BatchHeader, EndTxnMarker};

use crate::log::file;
use crate::log::segment::{Segment, file_name};

#[derive(Debug)]
pub(super) struct AbortedTxns {
    dir: PathBuf,
    /// The base offsets of the segments before the new one.
    earlier_segments: Vec<i64>,
    base_offset: i64,
    /// The entries of the replaced segments, by the offsets of their markers.
    former: BTreeMap<i64, AbortedTxn>,
    /// The first offset of each producer's open transaction. It is read when the first transactional batch needs it.
    open: Option<HashMap<i64, i64>>,
    /// The latest epoch of each transactional producer in the new segment.
    epochs: HashMap<i64, i16>,
}

impl AbortedTxns {
    /// Starts with `former`, the entries of the replaced segments. The open transactions are read at the first transactional
    /// batch. Producer epochs are collected so that the repair can write lost abort markers again.
    pub(super) fn new(
        dir: &Path,
        earlier_segments: Vec<i64>,
        base_offset: i64,
        former: Vec<AbortedTxn>,
    ) -> Self {
        Self {
            dir: dir.to_owned(),
            earlier_segments,
            base_offset,
            former: former.into_iter().map(|txn| (txn.last_offset, txn)).collect(),
            open: None,
            epochs: HashMap::new(),
        }
    }

    /// Returns the former entries whose markers lie in this range.
    pub(super) fn former_in(&self, offsets: Range<i64>) -> Vec<AbortedTxn> {
        self.former.range(offsets).map(|(_, txn)| *txn).collect()
    }

    pub(super) fn epoch_of(&self, producer_id: i64) -> i16 {
        self.epochs.get(&producer_id).copied().unwrap_or(0)
    }

    /// Passes the next batch of the new segment, and returns its entry if it needs one.
    pub(super) fn pass(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
    ) -> io::Result<Option<AbortedTxn>> {
        if !header.is_transactional() {
            return Ok(None);
        }
        self.epochs.insert(header.producer_id, header.producer_epoch);

        let mut open = match self.open.take() {
            Some(open) => open,
            None => self.read_open()?,
        };
        let first_offset = track(&mut open, header);
        let last_stable_offset = open.values().copied().min().unwrap_or(header.next_offset());
        self.open = Some(open);

        if marker.is_none_or(|marker| marker.commit) {
            return Ok(None);
        }
        let former = self.former.get(&header.offset).copied();
        let former = former.filter(|txn| txn.producer_id == header.producer_id);
        let derived = first_offset.map(|first_offset| AbortedTxn {
            producer_id: header.producer_id,
            first_offset,
            last_offset: header.offset,
            last_stable_offset,
        });
        Ok(former.or(derived))
    }

    /// Returns the transactions that are open where the new segment begins: from the last snapshot, then from the batches.
    fn read_open(&self) -> io::Result<HashMap<i64, i64>> {
        if let Some(open) = self.read_snapshot(self.base_offset) {
            return Ok(open);
        }

        let mut snapshots = self.earlier_segments.iter().enumerate().rev();
        let newest = snapshots.find_map(|(index, base)| Some((index, self.read_snapshot(*base)?)));
        let (first, mut open) = newest.unwrap_or_default();
        for base in &self.earlier_segments[first..] {
            let mut segment = Segment::to_read(&self.dir, *base)?;
            let mut scanner = segment.scan(0);
            let mut continuity = Continuity::new(*base, self.base_offset);
            while let Some(judged) = scanner.next_past_damage(&mut continuity)? {
                track(&mut open, &judged.header);
            }
        }
        Ok(open)
    }

    fn read_snapshot(&self, offset: i64) -> Option<HashMap<i64, i64>> {
        let bytes = file::read_if_exists(&self.dir.join(file_name(offset, ".snapshot"))).ok()??;
        let producers = ProducerEntry::parse_all(&bytes).ok()?;
        Some(producers.iter().filter_map(|one| Some((one.id, one.txn_first_offset?))).collect())
    }
}

/// Enters a batch into the open transactions. Returns the first offset of the transaction that it ends.
fn track(open: &mut HashMap<i64, i64>, header: &BatchHeader) -> Option<i64> {
    if header.is_control() {
        return open.remove(&header.producer_id);
    }
    if header.is_transactional() {
        open.entry(header.producer_id).or_insert(header.offset);
    }
    None
}
