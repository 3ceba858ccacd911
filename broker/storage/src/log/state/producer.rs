//! Idempotent and transactional producers of a partition: the last five batches of each, open
//! transactions, and the snapshots of it. Mirrors Java's `ProducerStateManager`,
//! `ProducerStateEntry` and `ProducerAppendInfo`.
//!
//! Never writes a data file; snapshots go through the log's file layer.
//!
//! A producer is forgotten by the time at which it wrote, not by the times of its records. Java forgets a producer that copies
//! old records while it still writes.

mod snapshots;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker_common::log_files::BatchMeta;
use proto::records::{BatchHeader, EndTxnMarker, NO_PRODUCER_EPOCH, NO_SEQUENCE, Origin};

use super::known_producers::{ACTIVE_MS, KnownProducers, Share};
use crate::log::files::error::LogError;
use crate::log::files::file;

pub(in crate::log) use snapshots::StoredBatches;

/// Batches remembered per producer: as many as may be in flight on one connection. `retries` finds older ones.
const MAX_BATCHES_PER_PRODUCER: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Producer {
    pub epoch: i16,
    pub coordinator_epoch: i32,
    pub last_timestamp: i64,
    /// when it last wrote, by this broker's clock: its records may have any time
    pub(in crate::log) seen_ms: i64,
    /// first offset of the open transaction
    pub txn_first_offset: Option<i64>,
    /// where its last transaction ended, as far as this process has seen it
    pub last_marker: Option<i64>,
    pub(in crate::log) batches: VecDeque<BatchMeta>,
    /// A search for a retried batch does not go below this offset.
    searchable_from: i64,
}

impl Default for Producer {
    fn default() -> Self {
        let batches = VecDeque::new();
        Self {
            epoch: NO_PRODUCER_EPOCH,
            coordinator_epoch: -1,
            last_timestamp: -1,
            seen_ms: 0,
            txn_first_offset: None,
            last_marker: None,
            batches,
            searchable_from: 0,
        }
    }
}

impl Producer {
    pub fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(NO_SEQUENCE, |b| b.last_sequence)
    }

    fn set_epoch(&mut self, epoch: i16) {
        if self.epoch != epoch {
            self.batches.clear();
            self.epoch = epoch;
        }
    }

    fn remember(&mut self, batch: BatchMeta) {
        if self.batches.len() == MAX_BATCHES_PER_PRODUCER {
            self.batches.pop_front();
        }
        self.batches.push_back(batch);
    }

    fn duplicate_of(&self, batch: &BatchHeader) -> Option<BatchMeta> {
        if batch.producer_epoch != self.epoch {
            return None;
        }
        let range = (batch.base_sequence, batch.last_sequence());
        self.batches.iter().find(|b| (b.first_sequence(), b.last_sequence) == range).copied()
    }
}

/// The end of a transaction in this partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct CompletedTxn {
    pub(in crate::log) producer_id: i64,
    pub(in crate::log) first_offset: i64,
    pub(in crate::log) last_offset: i64,
    pub(in crate::log) aborted: bool,
    /// last stable offset once this transaction is over
    pub(in crate::log) last_stable_offset: i64,
}

#[derive(Debug)]
pub(in crate::log) struct ProducerState {
    partition: String,
    dir: PathBuf,
    producers: HashMap<i64, Producer>,
    /// counts them
    share: Share,
    /// open transactions: first offset to producer id
    ongoing: BTreeMap<i64, i64>,
    /// ended transactions whose marker is above the high watermark: first to last offset
    unreplicated: BTreeMap<i64, i64>,
    /// `unreplicated` has no transaction that ended below this offset, because a snapshot does not store those.
    ends_known_from: i64,
    /// offsets that have a snapshot file
    snapshots: BTreeSet<i64>,
    map_end_offset: i64,
    last_snapshot_offset: i64,
    /// The waiting batches of producers that have no state here yet.
    verifying: HashMap<i64, Verification>,
}

/// The earliest batch of a producer's latest epoch that waits for the verification of its transaction.
#[derive(Debug, Clone, Copy)]
struct Verification {
    epoch: i16,
    sequence: i32,
}

/// Limit of the producers that wait for verification. Further ones may begin with any sequence number.
const MAX_VERIFYING: usize = 10_000;

pub(in crate::log) fn snapshot_path(dir: &Path, offset: i64) -> PathBuf {
    dir.join(format!("{offset:020}.snapshot"))
}

/// Returns the offsets of the snapshots among the names of a log's files.
pub(in crate::log) fn snapshot_offsets(names: &[String]) -> BTreeSet<i64> {
    names.iter().filter_map(|name| name.strip_suffix(".snapshot")?.parse().ok()).collect()
}

impl ProducerState {
    /// With the snapshots that are among the folder's files.
    pub(in crate::log) fn new(partition: &str, dir: &Path, files: &[String]) -> Self {
        Self {
            partition: partition.to_owned(),
            dir: dir.to_owned(),
            producers: HashMap::new(),
            share: Share::default(),
            ongoing: BTreeMap::new(),
            unreplicated: BTreeMap::new(),
            ends_known_from: 0,
            snapshots: snapshot_offsets(files),
            map_end_offset: 0,
            last_snapshot_offset: 0,
            verifying: HashMap::new(),
        }
    }

    /// Clears the state, and keeps the existing snapshots.
    pub(in crate::log) fn forget_all(&mut self) {
        self.clear();
        self.map_end_offset = 0;
        self.last_snapshot_offset = 0;
    }

    pub(in crate::log) fn producers(&self) -> &HashMap<i64, Producer> {
        &self.producers
    }

    pub(in crate::log) fn map_end_offset(&self) -> i64 {
        self.map_end_offset
    }

    pub(in crate::log) fn set_map_end_offset(&mut self, offset: i64) {
        self.map_end_offset = offset;
    }

    pub(in crate::log) fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.unreplicated.is_empty()
    }

    pub(in crate::log) fn has_snapshot(&self) -> bool {
        !self.snapshots.is_empty()
    }

    /// The first offset that a read_committed consumer may not pass yet.
    pub(in crate::log) fn first_unstable_offset(&self) -> Option<i64> {
        let open = self.ongoing.keys().next();
        let ended = self.unreplicated.keys().next();
        open.into_iter().chain(ended).min().copied()
    }

    /// From there on it is known which transactions have ended.
    pub(in crate::log) fn ends_known_from(&self) -> i64 {
        self.ends_known_from
    }

    /// Checks a leader's batch against what is known; a duplicate is answered with the batch that
    /// was appended the first time.
    pub(in crate::log) fn check(
        &self,
        batch: &BatchHeader,
        marker: Option<EndTxnMarker>,
        origin: Origin,
    ) -> Result<Option<BatchMeta>, LogError> {
        if !batch.has_producer_id() {
            return Ok(None);
        }

        let none = Producer::default();
        let known = self.producers.get(&batch.producer_id);
        if known.is_none() && origin == Origin::Client && !self.share.all().has_room() {
            return Err(LogError::TooManyProducers { limit: self.share.all().limit() });
        }

        let known = known.unwrap_or(&none);
        if origin == Origin::Client
            && let Some(duplicate) = known.duplicate_of(batch)
        {
            return Ok(Some(duplicate));
        }

        let id = batch.producer_id;
        let offset = batch.offset;
        let partition = &self.partition;
        if batch.producer_epoch < known.epoch {
            return Err(LogError::InvalidProducerEpoch(format!(
                "Epoch of producer {id} at offset {offset} in {partition} is {}, which is smaller than the last seen epoch {}",
                batch.producer_epoch, known.epoch
            )));
        }

        if let Some(marker) = marker {
            if marker.coordinator_epoch < known.coordinator_epoch {
                return Err(LogError::CoordinatorFenced(format!(
                    "Invalid coordinator epoch for producerId {id} at offset {offset} in partition {partition}: {} (zombie), {} (current)",
                    marker.coordinator_epoch, known.coordinator_epoch
                )));
            }
            return Ok(None);
        }

        if origin == Origin::Client {
            self.check_sequence(known, batch)?;
        }

        if known.txn_first_offset.is_some() && !batch.is_transactional() {
            return Err(LogError::InvalidTxnState(format!(
                "Expected transactional write from producer {id} at offset {offset} in partition {partition}"
            )));
        }
        Ok(None)
    }

    fn check_sequence(&self, known: &Producer, batch: &BatchHeader) -> Result<(), LogError> {
        let id = batch.producer_id;
        let offset = batch.offset;
        let partition = &self.partition;
        let first = batch.base_sequence;

        // An unknown producer may begin with any sequence, unless that overtakes a batch which waits for verification.
        if known.epoch == NO_PRODUCER_EPOCH {
            let overtaken = self.verifying.get(&id).filter(|waiting| {
                waiting.epoch == batch.producer_epoch && waiting.sequence < first
            });
            return overtaken.map_or(Ok(()), |Verification { sequence: lowest, .. }| {
                Err(LogError::OutOfOrderSequence(format!(
                    "Out of order sequence number for producer {id} at offset {offset} in partition {partition}: {first} (incoming seq. number), {lowest} (earliest seen sequence)"
                )))
            });
        }

        if batch.producer_epoch != known.epoch {
            if first == 0 {
                return Ok(());
            }
            return Err(LogError::OutOfOrderSequence(format!(
                "Invalid sequence number for new epoch of producer {id} at offset {offset} in partition {partition}: {} (request epoch), {first} (seq. number), {} (current producer epoch)",
                batch.producer_epoch, known.epoch
            )));
        }

        let last = known.last_sequence();
        if i64::from(first) == i64::from(last) + 1 || (first == 0 && last == i32::MAX) {
            return Ok(());
        }

        Err(LogError::OutOfOrderSequence(format!(
            "Out of order sequence number for producer {id} at offset {offset} in partition {partition}: {first} (incoming seq. number), {last} (current end sequence number)"
        )))
    }

    /// Returns the bounds of the earlier batches in this batch's epoch: their lowest offset, and the oldest remembered batch.
    pub(super) fn forgotten_batches(&self, batch: &BatchHeader) -> Option<(i64, BatchMeta)> {
        let known = self.producers.get(&batch.producer_id)?;
        let oldest = *known.batches.front()?;
        (known.epoch == batch.producer_epoch).then_some((known.searchable_from, oldest))
    }

    /// Excludes the offsets below `offset` from later searches for this producer's batches.
    pub(super) fn skip_in_searches(&mut self, id: i64, offset: i64) {
        if let Some(known) = self.producers.get_mut(&id) {
            known.searchable_from = known.searchable_from.max(offset);
        }
    }

    /// A batch with this first sequence number waits until its transaction is verified (Java: `VerificationStateEntry`).
    pub(in crate::log) fn begin_verification(&mut self, id: i64, epoch: i16, first: i32) {
        if self.producers.contains_key(&id) || self.verifying.len() >= MAX_VERIFYING {
            return;
        }
        let new = Verification { epoch, sequence: first };
        let lowest = self.verifying.entry(id).or_insert(new);
        match epoch.cmp(&lowest.epoch) {
            Ordering::Greater => *lowest = new,
            Ordering::Equal => lowest.sequence = lowest.sequence.min(first),
            Ordering::Less => {}
        }
    }

    /// Enters a batch that is in the log into the state. A transaction that its marker ends is handed back.
    pub(in crate::log) fn apply(
        &mut self,
        batch: &BatchHeader,
        marker: Option<(EndTxnMarker, i64)>,
        now_ms: i64,
    ) -> Option<CompletedTxn> {
        self.map_end_offset = batch.next_offset();
        if !batch.has_producer_id() {
            return None;
        }

        let id = batch.producer_id;
        self.verifying.remove(&id);
        if !self.producers.contains_key(&id) {
            self.share.set(self.producers.len() + 1);
        }

        let producer = self.producers.entry(id).or_default();
        producer.seen_ms = now_ms;
        if batch.is_control() {
            let (marker, timestamp) = marker?;
            let first_offset = producer.txn_first_offset.take();
            producer.set_epoch(batch.producer_epoch);
            producer.coordinator_epoch = marker.coordinator_epoch;
            producer.last_marker = Some(batch.offset);
            producer.last_timestamp = timestamp;
            return Some(self.complete_txn(id, first_offset?, batch.offset, !marker.commit));
        }

        producer.set_epoch(batch.producer_epoch);
        if producer.batches.is_empty() {
            producer.searchable_from = batch.offset;
        }

        producer.remember(BatchMeta {
            last_sequence: batch.last_sequence(),
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
        producer.last_timestamp = batch.max_timestamp;
        if producer.txn_first_offset.is_none() && batch.is_transactional() {
            producer.txn_first_offset = Some(batch.offset);
            self.ongoing.insert(batch.offset, id);
        }
        None
    }

    fn complete_txn(
        &mut self,
        producer_id: i64,
        first_offset: i64,
        last_offset: i64,
        aborted: bool,
    ) -> CompletedTxn {
        let next_open =
            self.ongoing.iter().find(|(_, id)| **id != producer_id).map(|(first, _)| *first);
        self.ongoing.remove(&first_offset);
        self.unreplicated.insert(first_offset, last_offset);
        let last_stable_offset = next_open.unwrap_or(last_offset + 1);
        CompletedTxn { producer_id, first_offset, last_offset, aborted, last_stable_offset }
    }

    pub(in crate::log) fn on_high_watermark(&mut self, high_watermark: i64) {
        if !self.unreplicated.is_empty() {
            self.unreplicated.retain(|_, last| *last >= high_watermark);
        }
    }

    pub(in crate::log) fn on_log_start_offset(&mut self, start: i64) {
        self.on_high_watermark(start);
        self.map_end_offset = self.map_end_offset.max(start);
        self.last_snapshot_offset = self.snapshots.last().copied().unwrap_or(start);
    }

    /// Counted with those of other partitions from now on.
    pub(in crate::log) fn count_with(&mut self, all: Arc<KnownProducers>) {
        self.share.join(all);
    }

    pub(in crate::log) fn count_as(&mut self, other: &Self) {
        self.count_with(other.share.all().clone());
    }

    /// Forgets producers that wrote nothing for `expiration_ms`, or for less where there are many. Java uses the timestamps
    /// of their records, and so forgets an active producer that copies old records.
    pub(in crate::log) fn expire(&mut self, now_ms: i64, expiration_ms: i64) {
        self.verifying.clear();
        let expiration_ms = self.share.all().expiration_ms(expiration_ms);
        self.producers.retain(|_, p| {
            p.txn_first_offset.is_some() || now_ms.saturating_sub(p.seen_ms) < expiration_ms
        });
        self.share.set(self.producers.len());
    }

    /// Shifts the producers' times after the wall clock was set, so that their ages stay the same.
    pub(in crate::log) fn on_clock_jump(&mut self, by_ms: i64, now_ms: i64) {
        for producer in self.producers.values_mut() {
            // some have written since
            producer.seen_ms = producer.seen_ms.saturating_add(by_ms.max(0)).min(now_ms);
        }
    }

    /// Sets the time of producers that were read from the disk, which does not store it. A producer that may be active does
    /// not expire at once.
    pub(in crate::log) fn init_last_seen(&mut self, now_ms: i64, expiration_ms: i64) {
        let least = now_ms.saturating_sub(expiration_ms.saturating_sub(ACTIVE_MS).max(0));
        for producer in self.producers.values_mut() {
            producer.seen_ms = producer.last_timestamp.max(least).min(now_ms);
        }
        self.share.set(self.producers.len());
    }

    /// Forgets the ended transactions whose markers may be uncommitted, as a reload from a snapshot does. Readers and compaction
    /// may already have treated them as complete.
    pub(in crate::log) fn forget_unreplicated(&mut self) {
        self.unreplicated.clear();
        self.ends_known_from = self.map_end_offset;
    }

    fn clear(&mut self) {
        self.producers.clear();
        self.share.set(0);
        self.ongoing.clear();
        self.unreplicated.clear();
        self.ends_known_from = 0;
    }

    pub(in crate::log) fn truncate_fully(&mut self, offset: i64) -> io::Result<()> {
        self.clear();
        self.remove_snapshots(|_| true)?;
        self.last_snapshot_offset = 0;
        self.map_end_offset = offset;
        Ok(())
    }

    /// Goes back to the newest snapshot within the log, unless the state already ends where it does.
    pub(in crate::log) fn truncate_and_reload(&mut self, start: i64, end: i64) -> io::Result<()> {
        self.remove_snapshots(|offset| offset > end || offset <= start)?;
        if end == self.map_end_offset {
            self.on_log_start_offset(start);
            return Ok(());
        }

        self.clear();
        while let Some(offset) = self.snapshots.last().copied() {
            match self.load_snapshot(offset)? {
                Ok(()) => return Ok(()),
                Err(what) => {
                    let path = snapshot_path(&self.dir, offset);
                    tracing::warn!(
                        "Removing producer snapshot {}, it is rebuilt from the log: {what}",
                        path.display()
                    );
                    self.remove_snapshot(offset)?;
                }
            }
        }

        self.last_snapshot_offset = start;
        self.map_end_offset = start;
        Ok(())
    }

    pub(in crate::log) fn remove_snapshots(
        &mut self,
        which: impl Fn(i64) -> bool,
    ) -> io::Result<()> {
        let offsets: Vec<i64> = self.snapshots.iter().copied().filter(|at| which(*at)).collect();
        offsets.into_iter().try_for_each(|offset| self.remove_snapshot(offset))
    }

    /// Removes the snapshot at this offset, if there is one.
    pub(in crate::log) fn remove_snapshot(&mut self, offset: i64) -> io::Result<()> {
        if self.snapshots.contains(&offset) {
            file::remove_if_exists(&snapshot_path(&self.dir, offset))?;
            self.snapshots.remove(&offset);
        }
        Ok(())
    }

    /// Keeps snapshots at segments' base offsets, and the newest one if it is above them all.
    pub(in crate::log) fn remove_stray_snapshots(
        &mut self,
        bases: &BTreeSet<i64>,
    ) -> io::Result<()> {
        let newest_base = bases.last().copied().unwrap_or(i64::MIN);
        let newest_stray = self.snapshots.iter().rev().find(|o| !bases.contains(o)).copied();
        self.remove_snapshots(|offset| {
            !bases.contains(&offset) && (Some(offset) != newest_stray || offset < newest_base)
        })
    }

    pub(in crate::log) fn set_dir(&mut self, dir: &Path) {
        self.dir = dir.to_owned();
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use broker_common::log_files::ProducerEntry;
    use proto::records::{Batch, BatchBuilder, BatchOptions};

    fn batch(offset: i64, epoch: i16, sequence: i32, n: i32, transactional: bool) -> BatchHeader {
        let mut b = BatchBuilder::new(BatchOptions {
            base_offset: offset,
            producer_id: 9,
            producer_epoch: epoch,
            base_sequence: sequence,
            transactional,
            ..Default::default()
        });
        for _ in 0..n {
            b.append(1000, None, Some(b"v"), std::iter::empty());
        }
        Batch::first(&b.build().unwrap()).unwrap().unwrap().header
    }

    fn state() -> (tempfile::TempDir, ProducerState) {
        let dir = tempfile::tempdir().unwrap();
        let state = ProducerState::new("t-0", dir.path(), &[]);
        (dir, state)
    }

    #[test]
    fn five_batches_back_a_duplicate_is_known() {
        let (_dir, mut s) = state();
        for i in 0..6 {
            let b = batch(i * 2, 0, i as i32 * 2, 2, false);
            assert!(s.check(&b, None, Origin::Client).unwrap().is_none());
            s.apply(&b, None, 0);
        }
        let again = s.check(&batch(12, 0, 2, 2, false), None, Origin::Client).unwrap().unwrap();
        assert_eq!((again.first_offset(), again.last_offset), (2, 3));
        let gone = s.check(&batch(12, 0, 0, 2, false), None, Origin::Client);
        assert_matches!(gone, Err(LogError::OutOfOrderSequence(_)));
        assert_matches!(
            s.check(&batch(12, 0, 13, 1, false), None, Origin::Client),
            Err(LogError::OutOfOrderSequence(_))
        );
        assert_matches!(
            s.check(&batch(12, 1, 5, 1, false), None, Origin::Client),
            Err(LogError::OutOfOrderSequence(_))
        );
        s.apply(&batch(12, 1, 0, 1, false), None, 0);
        assert_matches!(
            s.check(&batch(13, 0, 12, 1, false), None, Origin::Client),
            Err(LogError::InvalidProducerEpoch(_))
        );
    }

    #[test]
    fn transactions_hold_the_stable_offset_until_replicated() {
        let (_dir, mut s) = state();
        s.apply(&batch(5, 0, 0, 2, true), None, 0);
        assert_eq!(s.first_unstable_offset(), Some(5));
        assert_matches!(
            s.check(&batch(7, 0, 2, 1, false), None, Origin::Client),
            Err(LogError::InvalidTxnState(_))
        );
        let bytes = proto::records::control_batch(
            EndTxnMarker { commit: false, coordinator_epoch: 3 },
            2000,
            9,
            0,
        )
        .unwrap();
        let mut marker = Batch::first(&bytes).unwrap().unwrap().header;
        marker.offset = 7;
        let done = s
            .apply(&marker, Some((EndTxnMarker { commit: false, coordinator_epoch: 3 }, 2000)), 0)
            .unwrap();
        assert_eq!(
            (done.first_offset, done.last_offset, done.aborted, done.last_stable_offset),
            (5, 7, true, 8)
        );
        assert_eq!(s.first_unstable_offset(), Some(5));
        s.on_high_watermark(8);
        assert_eq!(s.first_unstable_offset(), None);
    }

    #[test]
    fn active_producer_does_not_expire() {
        let (_dir, mut s) = state();
        let all = Arc::new(KnownProducers::new(1));
        s.count_with(all.clone());
        let old = batch(0, 0, 0, 1, false);
        let day = 24 * ACTIVE_MS;
        let now = 1000 * day;
        s.apply(&old, None, now);
        s.expire(now + ACTIVE_MS - 1, day);
        assert_eq!(s.producers.len(), 1, "its records are older");
        // there is no room for other producers, and this one continues
        let mut other = batch(1, 0, 0, 1, false);
        other.producer_id = 10;
        let refused = s.check(&other, None, Origin::Client);
        assert_matches!(refused, Err(LogError::TooManyProducers { .. }));
        assert_eq!(refused.unwrap_err().limit(), Some(crate::limits::Limit::ProducerIds(1)));
        let next = batch(1, 0, 1, 1, false);
        assert_eq!(s.check(&next, None, Origin::Client).unwrap(), None);
        s.expire(now + ACTIVE_MS, day);
        assert!(s.producers.is_empty() && all.has_room());
        s.check(&other, None, Origin::Client).unwrap();
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "compares the files")]
    fn snapshot_with_all_batches_knows_each_retry_and_ends_with_apaches_entry() {
        let (dir, mut s) = state();
        for i in 0..7 {
            s.apply(&batch(i, 0, i as i32, 1, true), None, 0);
        }
        let before = s.producers.clone();
        s.write_snapshot_to(&dir.path().join("plain")).unwrap();

        s.ensure_snapshot(StoredBatches::All).unwrap();
        assert!(s.resume_at(7).unwrap());
        assert_eq!(s.producers, before);

        let read = |path| ProducerEntry::parse_all(&std::fs::read(path).unwrap()).unwrap();
        assert_eq!(read(snapshot_path(dir.path(), 7))[4..], read(dir.path().join("plain")));
    }

    #[test]
    fn snapshots_come_back() {
        let (_dir, mut s) = state();
        s.apply(&batch(0, 3, 7, 2, true), None, 0);
        let path = s.take_snapshot().unwrap().unwrap();
        assert!(path.ends_with("00000000000000000002.snapshot"));
        let before = s.producers.clone();
        s.map_end_offset = 99;
        s.truncate_and_reload(0, 50).unwrap();
        assert_eq!(s.producers, before);
        assert_eq!((s.map_end_offset, s.first_unstable_offset()), (2, Some(0)));
    }
}
