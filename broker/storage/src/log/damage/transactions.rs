//! The index of aborted transactions for a segment that a repair writes.
//!
//! The entries of the damaged segment stay, because they also cover records that are still missing. A marker without one,
//! as in a lost segment, gets an entry from the batches before it.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use broker_common::log_files::{AbortedTxn, ProducerEntry};
use proto::records::{BatchHeader, EndTxnMarker};

use crate::log::append::marker_of;
use crate::log::file::{self, Disk};
use crate::log::header_walk::HeaderWalk;
use crate::log::partition_log::Log;
use crate::log::segment::{Segment, file_name};

#[derive(Debug)]
pub(super) struct AbortedTxns {
    dir: PathBuf,
    /// The base offsets of the segments before the new one.
    earlier_segments: Vec<i64>,
    /// The offsets of the log before the new segment.
    earlier_offsets: Range<i64>,
    /// The entries of the replaced segments, by the offsets of their markers.
    former: BTreeMap<i64, AbortedTxn>,
    /// The first offset of each producer's open transaction. It is read when the first transactional batch needs it.
    open: Option<HashMap<i64, i64>>,
    /// The latest epoch of each transactional producer in the new segment.
    epochs: HashMap<i64, i16>,
    /// Damage has hidden batches from `open`.
    has_missed_batches: bool,
    /// An abort marker without a former entry follows such batches, so its transaction may have begun among them.
    pub(super) may_be_incomplete: bool,
}

impl AbortedTxns {
    /// Starts with `former`, the entries of the replaced segments. The open transactions are read at the first transactional
    /// batch. Producer epochs are collected so that the repair can write lost abort markers again.
    pub(super) fn new(
        dir: &Path,
        earlier_segments: Vec<i64>,
        earlier_offsets: Range<i64>,
        former: Vec<AbortedTxn>,
    ) -> Self {
        Self {
            dir: dir.to_owned(),
            earlier_segments,
            earlier_offsets,
            former: former.into_iter().map(|txn| (txn.last_offset, txn)).collect(),
            open: None,
            epochs: HashMap::new(),
            has_missed_batches: false,
            may_be_incomplete: false,
        }
    }

    /// Returns the former entries whose markers lie in this range.
    pub(super) fn former_in(&self, offsets: Range<i64>) -> Vec<AbortedTxn> {
        self.former.range(offsets).map(|(_, txn)| *txn).collect()
    }

    pub(super) fn epoch_of(&self, producer_id: i64) -> i16 {
        self.epochs.get(&producer_id).copied().unwrap_or(0)
    }

    /// Passes offsets of the new segment that remain missing.
    pub(super) fn pass_hole(&mut self) {
        self.has_missed_batches = true;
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
        self.may_be_incomplete |= former.is_none() && self.has_missed_batches;
        let derived = first_offset.map(|first_offset| AbortedTxn {
            producer_id: header.producer_id,
            first_offset,
            last_offset: header.offset,
            last_stable_offset,
        });
        Ok(former.or(derived))
    }

    /// Returns the transactions that are open where the new segment begins: from the last snapshot, then from the batches.
    fn read_open(&mut self) -> io::Result<HashMap<i64, i64>> {
        let end = self.earlier_offsets.end;
        if let Some(open) = self.read_snapshot(end) {
            return Ok(open);
        }

        let mut snapshots = self.earlier_segments.iter().enumerate().rev();
        let newest = snapshots.find_map(|(index, base)| Some((index, self.read_snapshot(*base)?)));
        let first_base = self.earlier_segments.first().copied().unwrap_or(end);
        self.has_missed_batches |= newest.is_none() && self.earlier_offsets.start < first_base;

        let (first, mut open) = newest.unwrap_or_default();
        for (index, base) in self.earlier_segments.iter().enumerate().skip(first) {
            let next_base = self.earlier_segments.get(index + 1).copied().unwrap_or(end);
            let mut segment = Segment::to_read(&self.dir, *base)?;
            let mut walk = HeaderWalk::new(segment.scan(0), *base..next_base);
            while let Some(judged) = walk.next_batch()? {
                track(&mut open, &judged.header);
            }
            self.has_missed_batches |= !walk.skipped.is_empty() || !walk.rest().is_empty();
        }
        Ok(open)
    }

    fn read_snapshot(&self, offset: i64) -> Option<HashMap<i64, i64>> {
        let bytes = file::read_if_exists(&self.dir.join(file_name(offset, ".snapshot"))).ok()??;
        let producers = ProducerEntry::parse_all(&bytes).ok()?;
        Some(producers.iter().filter_map(|one| Some((one.id, one.txn_first_offset?))).collect())
    }
}

impl Log {
    /// Derives the index of one segment from its batches and from the snapshot before it. Returns `None` if it meets damage.
    pub(super) fn derive_aborted(&mut self, index: usize) -> io::Result<Option<Vec<AbortedTxn>>> {
        let offsets = self.segments[index].base_offset..self.end_of_segment(index);
        let earlier = self.segments.range(..index).map(|segment| segment.base_offset).collect();
        let earlier_offsets = self.first_offset()..offsets.start;
        let mut txns = AbortedTxns::new(&self.dir, earlier, earlier_offsets, Vec::new());

        let scanner = self.segments[index].scan_from(offsets.start, Disk::Wait)?;
        let mut walk = HeaderWalk::new(scanner, offsets);
        let mut aborted = Vec::new();
        while let Some(judged) = walk.next_batch()? {
            let batch =
                if judged.header.is_control() { walk.scanner.batch(&judged)? } else { None };
            let marker = batch.and_then(|batch| marker_of(&batch).ok()?);
            aborted.extend(txns.pass(&judged.header, marker.map(|(marker, _)| marker))?);
        }
        Ok(walk.skipped.is_empty().then_some(aborted))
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
