//! One compaction of a log: the newest offset of each key in its dirty part, then new segments with what stays.
//! Mirrors Java's `Cleaner`.
//!
//! Reads the segments that the log's owner no longer writes, and writes `.cleaned` files next to them. The owner swaps them
//! in (`log/partition_log/compaction.rs`), unless the log was truncated meanwhile.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::clock::AgeClock;
use broker_common::log_files::{AbortedTxn, Continuity, Flaw};
use proto::records::{Batch, BatchHeader, Counts, Filter, Filtered, RecordsError};

use super::aborted::find_aborted;
use super::candidate::{DirtyRange, Times, group_segments};
use super::newest::{NewestIndex, NewestRecords};
use super::offset_map::OffsetMap;
use super::transactions::{Marker, Transactions};
use crate::log::files::file;
use crate::log::partition_log::compaction::{CleanedSegment, LogSummary};
use crate::log::segment::batches::marker_of;
use crate::log::segment::names::SWAP_GUARD;
use crate::log::segment::output::Output;
use crate::log::segment::scan::{Scanner, Step};
use crate::log::segment::views::SealedSegment;
use crate::log::segment::{CLEANED, Segment};
use crate::log::state::deletions::ALWAYS_HELD_BYTES;

/// Keys that wait for their places in the map. They take memory in addition to the map.
const MAX_STAGED_KEYS: usize = 4096;

/// During a hold, a compacted segment of this size is written again only if it changes.
const MIN_SPARED_SEGMENT_BYTES: u64 = 256 << 10;

/// The last batch of an idempotent producer in a log. Compaction keeps its header, which has the producer's epoch and sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastOf {
    Data(i64),
    /// nothing but a marker, of this epoch
    Marker(i16),
}

/// A log to be compacted.
#[derive(Debug)]
pub struct Job {
    pub summary: LogSummary,
    pub dirty: DirtyRange,
    pub producers: HashMap<i64, LastOf>,
    pub clock: AgeClock,
    /// Every assigned replica has the tombstones and markers below this offset.
    pub purgeable_end: i64,
    /// The later ones are purged too, because their hold costs too much.
    pub gives_up_hold: bool,
}

/// Buffers of a compaction.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanerBuffers {
    /// bytes for the map of keys
    pub map: usize,
    pub load_factor: f64,
    /// bytes that are read, and written, at once
    pub buffer: usize,
    /// limit of the bytes of one decompressed batch
    pub decompressed: usize,
    /// limit of the bytes of one new segment
    pub segment: u64,
}

/// Removes the `.cleaned` files of a failed or cancelled compaction.
pub fn remove_unfinished(dir: &Path) {
    let names = file::list(dir, false).unwrap_or_default();
    for name in names.iter().filter(|name| name.ends_with(CLEANED) && !name.ends_with(SWAP_GUARD)) {
        if let Err(e) = file::remove_if_exists(&dir.join(name)) {
            tracing::warn!("{e}; it stays until the next start");
        }
    }
}

/// Statistics of a compaction.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Stats {
    pub map_bytes: u64,
    pub read: u64,
    pub written: u64,
    pub records: Counts,
    pub without_key: usize,
    /// The size of the tombstones that stay, and of the markers whose records are gone.
    pub deletion_bytes: u64,
    pub map_utilization: f64,
}

#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// the log has changed meanwhile, or the cleaner is stopping
    #[error("it was given up")]
    GivenUp,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("segment {segment}, byte {position}: {why}")]
    Damaged { segment: i64, position: u64, why: String },
    #[error(
        "one batch has more keys than there is memory for: raise log.cleaner.dedupe.buffer.size"
    )]
    NoRoom,
    #[error(
        "segment {segment}, byte {position}: the batch decompresses to more than {limit} bytes. The limit is a quarter of \
         the broker's memory, divided by log.cleaner.threads, and at most 512 MiB"
    )]
    TooLarge { segment: i64, position: u64, limit: usize },
}

/// The log's owner and the clock, as a compaction needs them.
pub trait CleanerHost {
    /// Called for each batch and for the bytes written. An implementation that throttles waits here. An error ends the
    /// compaction.
    fn pace(&mut self, bytes: usize) -> Result<(), CleanError>;
    /// Gives the log's owner a segment.
    fn hand_over(&mut self, cleaned: CleanedSegment) -> Result<(), CleanError>;
}

/// The times of segments, from their files.
pub struct FromFiles<'a>(pub &'a LogSummary);

impl Times for FromFiles<'_> {
    fn first(&mut self, segment: &SealedSegment) -> io::Result<Option<i64>> {
        let mut segment = Segment::to_read(&self.0.dir, segment.base_offset)?;
        let first = segment.scan(0).next_header();
        // what is damaged is found when it is compacted
        Ok(first.ok().flatten().map(|(_, header)| header.max_timestamp))
    }

    fn modified(&mut self, segment: &SealedSegment) -> io::Result<i64> {
        Ok(Segment::to_read(&self.0.dir, segment.base_offset)?.modified_ms())
    }
}

fn damage_error(segment: &SealedSegment, position: u64, why: impl ToString) -> CleanError {
    CleanError::Damaged { segment: segment.base_offset, position, why: why.to_string() }
}

fn decoding_error(segment: &SealedSegment, position: u64, why: RecordsError) -> CleanError {
    match why {
        RecordsError::TooLarge { limit } => {
            CleanError::TooLarge { segment: segment.base_offset, position, limit }
        }
        why => damage_error(segment, position, why),
    }
}

impl Job {
    /// Compacts the log as far as the map of keys reaches. Returns the offset up to which the log is then compacted.
    pub fn run(
        &self,
        buffers: CleanerBuffers,
        host: &mut impl CleanerHost,
    ) -> Result<(i64, Stats), CleanError> {
        if self.dirty.end <= self.dirty.first {
            return Ok((self.dirty.first, Stats::default()));
        }

        let mut round = Round {
            job: self,
            buffers,
            host,
            scratch: Vec::new(),
            stats: Stats::default(),
            legacy_horizon: self.legacy_horizon()?,
            must_decode_all: false,
            first_unmapped: None,
            purged_end: 0,
        };

        let aborted = find_aborted(&self.summary, self.dirty.end)?;
        let (map, end) = round.map_keys(&aborted)?;
        round.stats.map_utilization = map.utilization();

        // the map may have keys of the next batch, which it had no room for as a whole
        self.sync_up_to(end + 1)?;
        let mut transactions = Transactions::new(aborted);
        let mut newest =
            NewestRecords { part: self.dirty.first..end, index: NewestIndex::Keys(map) };
        for group in self.plan_groups(end) {
            if self.is_spared(group.start)
                && round.pass_unchanged(group.start, &mut newest, &mut transactions)?
            {
                continue;
            }

            let cleaned = round.clean_segments(group, &mut newest, &mut transactions)?;
            if let Some(offset) = round.first_unmapped {
                // The checkpoint was wrong, so the next compaction begins there.
                cleaned.segments.into_iter().for_each(Segment::discard);
                return Ok((offset, round.stats));
            }
            round.host.hand_over(cleaned)?;
        }
        Ok((end, round.stats))
    }

    /// Groups the segments below `end` that are merged. A spared segment stays alone, because new records would change it each time.
    fn plan_groups(&self, end: i64) -> Vec<Range<usize>> {
        let count = self.summary.segments_between(0, end).end;
        let mut groups = Vec::new();
        let mut next = 0;
        for spared in (0..count).filter(|at| self.is_spared(*at)) {
            groups.extend(group_segments(&self.summary, next..spared));
            next = spared + 1;
            groups.push(spared..next);
        }
        groups.extend(group_segments(&self.summary, next..count));
        groups
    }

    /// Returns whether a segment may consist of held deletions, which each compaction would write to the card again.
    fn is_spared(&self, at: usize) -> bool {
        let summary = &self.summary;
        let end = summary.end_of(at);
        let is_held = !self.gives_up_hold && self.purgeable_end < end && end <= self.dirty.first;
        is_held
            && summary.deletion_bytes > ALWAYS_HELD_BYTES
            && summary.segments[at].size >= MIN_SPARED_SEGMENT_BYTES
    }

    /// Syncs the records that replace older ones, before the older ones are deleted: a power cut leaves one of
    /// them.
    fn sync_up_to(&self, end: i64) -> io::Result<()> {
        let summary = &self.summary;
        for at in summary.segments_between(summary.recovery_point, end) {
            let base = summary.segments[at].base_offset;
            file::sync(&*Segment::to_read(&summary.dir, base)?.handle()?)?;
        }
        Ok(())
    }

    /// Tombstones of the old formats go from segments that were last written before this time: those formats have no
    /// place for a time of their own.
    fn legacy_horizon(&self) -> io::Result<i64> {
        let summary = &self.summary;
        let last = summary.segments.iter().take_while(|s| s.base_offset < self.dirty.first).last();
        last.map_or(Ok(0), |last| {
            let modified = FromFiles(summary).modified(last)?.min(self.clock.earliest_ms());
            Ok(modified.saturating_sub(summary.config.delete_retention_ms))
        })
    }
}

struct Round<'a, A> {
    job: &'a Job,
    buffers: CleanerBuffers,
    host: &'a mut A,
    scratch: Vec<u8>,
    stats: Stats,
    legacy_horizon: i64,
    /// a mapped record has no key, which is reported, or lies outside the offsets of its batch
    must_decode_all: bool,
    /// The first tombstone before the dirty part that no compaction has passed. Older values of its key may still exist.
    first_unmapped: Option<i64>,
    purged_end: i64,
}

impl<A: CleanerHost> Round<'_, A> {
    /// Maps each key of the dirty part to its newest offset, until the map is full. Also returns the end of the mapped offsets.
    fn map_keys(&mut self, aborted: &[AbortedTxn]) -> Result<(OffsetMap, i64), CleanError> {
        let summary = &self.job.summary;
        let dirty = self.job.dirty;
        let first = dirty.first;
        let buffers = self.buffers;
        let offsets = u64::try_from(dirty.end - first).unwrap_or(0);
        let mut map = OffsetMap::new(buffers.map, buffers.load_factor, offsets);
        let later = aborted.iter().filter(|txn| txn.last_offset >= first);
        let mut transactions = Transactions::new(later.copied().collect());
        let mut end = first;

        for at in summary.segments_between(first, dirty.end) {
            let sealed = &summary.segments[at];
            let mut segment = Segment::to_read(&summary.dir, sealed.base_offset)?;
            let scanner = segment.scan_from_checked(first);
            let mut batches = scanner.with_read_size(buffers.buffer);
            let mut continuity = Continuity::new(sealed.base_offset, summary.end_of(at));
            loop {
                let position = batches.position();
                let Some(batch) = verified_batch(sealed, &mut batches, &mut continuity)? else {
                    break;
                };

                let header = batch.header;
                self.host.pace(header.size)?;
                self.stats.map_bytes += header.size as u64;
                let has_room = self.map_batch(&batch, first, &mut map, &mut transactions);
                if !has_room.map_err(|why| decoding_error(sealed, position, why))? {
                    if end == first {
                        return Err(CleanError::NoRoom);
                    }
                    return Ok((map, end));
                }
                end = end.max(header.next_offset());
            }
            end = end.max(summary.end_of(at));
        }
        Ok((map, end))
    }

    /// Adds the keys of a batch from the offset `first` on to the map. Returns false if they do not all fit.
    fn map_batch(
        &mut self,
        batch: &Batch<'_>,
        first: i64,
        map: &mut OffsetMap,
        transactions: &mut Transactions,
    ) -> Result<bool, RecordsError> {
        if batch.header.is_control() {
            let marker = marker_of(batch)?.map(|(marker, _)| marker);
            transactions.on_control(&batch.header, marker);
            return Ok(true);
        }

        // An aborted record replaces no older value of its key.
        let is_aborted = transactions.on_data(&batch.header);
        if is_aborted {
            return Ok(true);
        }

        let offsets = batch.header.offset..=batch.header.last_offset();
        for (count, record) in
            (1..).zip(batch.records(&mut self.scratch, self.buffers.decompressed)?)
        {
            let record = record?;
            let is_outside = batch.header.magic >= 2 && !offsets.contains(&record.offset);
            self.must_decode_all |= is_outside || record.key.is_none();
            match record.key {
                Some(key) if record.offset >= first => map.stage(key, record.offset),
                _ => {}
            }
            if count % MAX_STAGED_KEYS == 0 && !map.insert_staged() {
                return Ok(false);
            }
        }
        Ok(map.insert_staged())
    }

    /// Passes a segment if compaction would write the same batches again. Returns whether it has passed it.
    fn pass_unchanged(
        &mut self,
        at: usize,
        newest: &mut NewestRecords,
        transactions: &mut Transactions,
    ) -> Result<bool, CleanError> {
        let summary = &self.job.summary;
        let sealed = &summary.segments[at];
        let mut segment = Segment::to_read(&summary.dir, sealed.base_offset)?;
        let mut batches = segment.scan(0).with_read_size(self.buffers.buffer);
        let mut continuity = Continuity::new(sealed.base_offset, summary.end_of(at));

        let former_stats = self.stats;
        let mut passed = transactions.clone();
        let mut unchanged_end = sealed.base_offset;
        while let Some(batch) = verified_batch(sealed, &mut batches, &mut continuity)? {
            self.host.pace(batch.header.size)?;
            let is_last = batch.header.next_offset() == summary.end_of(at);
            let place = Place { keeps_tombstones: true, is_last };
            let is_same =
                match self.filter_batch(&batch, newest, &mut passed, place, &mut Vec::new()) {
                    Ok(Filtered::Same) => true,
                    Ok(Filtered::Other(bytes)) => bytes[..] == *batch.bytes,
                    // The pass that writes the segment reports the error.
                    Ok(Filtered::Nothing) | Err(_) => false,
                };
            if !is_same {
                break;
            }
            unchanged_end = batch.header.next_offset();
        }

        let counted = std::mem::replace(&mut self.stats, former_stats);
        if unchanged_end < summary.end_of(at) {
            return Ok(false);
        }
        self.stats.deletion_bytes = counted.deletion_bytes;
        *transactions = passed;
        Ok(true)
    }

    /// Writes what stays of some segments into one, or into several if it is too large.
    fn clean_segments(
        &mut self,
        group: Range<usize>,
        newest: &mut NewestRecords,
        transactions: &mut Transactions,
    ) -> Result<CleanedSegment, CleanError> {
        let summary = &self.job.summary;
        let end = summary.end_of(group.end - 1);
        let replaces = &summary.segments[group];
        let first = replaces.first().map_or(0, |s| s.base_offset);
        let mut output = self.create_output(first)?;
        let mut segments = Vec::new();
        let last = replaces.iter().rposition(|s| s.size > 0);
        let mut modified = 0;
        for (at, sealed) in replaces.iter().enumerate() {
            let mut segment = Segment::to_read(&summary.dir, sealed.base_offset)?;
            modified = segment.modified_ms();
            let keeps_tombstones = self.job.clock.correct(modified) > self.legacy_horizon;
            let mut batches = segment.scan(0).with_read_size(self.buffers.buffer);
            let segment_end = replaces.get(at + 1).map_or(end, |next| next.base_offset);
            let mut continuity = Continuity::new(sealed.base_offset, segment_end);
            loop {
                let position = batches.position();
                // The disk may return other bytes than in the first pass, and a rewritten batch gets a valid checksum.
                let Some(batch) = verified_batch(sealed, &mut batches, &mut continuity)? else {
                    break;
                };

                let size = batch.header.size;
                self.host.pace(size)?;
                self.stats.read += size as u64;
                let place = Place {
                    keeps_tombstones,
                    is_last: last == Some(at) && position + size as u64 == sealed.size,
                };
                let mut aborted = Vec::new();
                let left = self.filter_batch(&batch, newest, transactions, place, &mut aborted);
                let left = left.map_err(|why| decoding_error(sealed, position, why))?;
                let (header, bytes) = match &left {
                    Filtered::Same => (batch.header, batch.bytes),
                    Filtered::Other(bytes) => {
                        let header = BatchHeader::parse(bytes).ok().flatten();
                        let header =
                            header.ok_or_else(|| damage_error(sealed, position, "no batch"))?;
                        (header, &bytes[..])
                    }
                    Filtered::Nothing => continue,
                };

                // A rewritten batch can grow, for example if its producer has compressed it at a higher level.
                let is_full = output.size() + bytes.len() as u64 > self.buffers.segment;
                if let (true, Some(base)) = (is_full, output.next_offset()) {
                    self.write(&mut output)?;
                    segments.push(output.finish(modified, true)?);
                    output = self.create_output(base)?;
                }

                output.push_batch(header, bytes);
                output.aborted.extend(aborted);
                if output.buffered_bytes() >= self.buffers.buffer {
                    self.write(&mut output)?;
                }
            }

            // The new segment would make a lost one look as if compaction had removed its records.
            if continuity.next_offset() < segment_end && segment.has_end_note() {
                return Err(damage_error(sealed, sealed.size, Flaw::Missing));
            }
        }
        self.write(&mut output)?;

        // An old format has no batch without records, so such a segment may end early.
        let has_no_lawful_gap = output.next_offset() == Some(end);
        segments.push(output.finish(modified, has_no_lawful_gap)?);
        Ok(CleanedSegment {
            replaces: replaces.to_vec(),
            segments,
            end,
            purged_end: self.purged_end,
            purges_held: self.purged_end > self.job.purgeable_end.max(first),
        })
    }

    fn create_output(&self, base_offset: i64) -> io::Result<Output> {
        let summary = &self.job.summary;
        let segment = Segment::create_cleaned(&summary.dir, base_offset, self.job.clock.wall_ms())?;
        Ok(Output::new(segment, summary.config.index_interval_bytes))
    }

    fn write(&mut self, output: &mut Output) -> Result<(), CleanError> {
        let written = output.write()?;
        self.stats.written += written as u64;
        self.host.pace(written)
    }

    /// Returns the part of a batch that compaction keeps. Adds an aborted transaction to `aborted` if its marker is still needed.
    fn filter_batch(
        &mut self,
        batch: &Batch<'_>,
        newest: &mut NewestRecords,
        transactions: &mut Transactions,
        place: Place,
        aborted: &mut Vec<AbortedTxn>,
    ) -> Result<Filtered, RecordsError> {
        let header = &batch.header;
        let clock = &self.job.clock;
        let delete_retention_ms = self.job.summary.config.delete_retention_ms;
        let horizon = header.has_delete_horizon().then_some(header.base_timestamp);

        // Premise: readers have had delete.retention.ms to see a tombstone or a marker, by the earliest time that may be right.
        let is_horizon_past = horizon.is_some_and(|at| {
            clock.age_ms(at.saturating_sub(delete_retention_ms)) >= delete_retention_ms
        });
        let is_expired = if header.magic >= 2 { is_horizon_past } else { !place.keeps_tombstones };

        // Premise: each replica has the batch or will be copied, and an earlier compaction has removed the records that it deletes.
        let is_held = header.last_offset() >= self.job.purgeable_end && !self.job.gives_up_hold;
        let may_purge = is_expired && !is_held && header.last_offset() < newest.part.start;

        let mut marker_may_go = false;
        let drops_all_records = if header.is_control() {
            let marker = marker_of(batch)?.map(|(marker, _)| marker);
            match transactions.on_control(header, marker) {
                Marker::Needed(aborted_txn) => {
                    aborted.extend(aborted_txn);
                    false
                }
                Marker::MayGo => {
                    marker_may_go = true;
                    if may_purge {
                        self.purged_end = header.next_offset();
                    }
                    may_purge
                }
            }
        } else {
            let is_aborted = transactions.on_data(header);
            is_aborted || (!self.must_decode_all && newest.has_none_in(header))
        };

        // The last batch tells where the segment ended: a start after a crash has to know what it replaces, and a reader
        // of the log's end would wait for ever in front of a gap.
        let keep_empty = place.is_last || self.is_last_of_producer(header);
        if drops_all_records && !keep_empty {
            self.stats.records.read += header.count.max(0) as usize;
            return Ok(Filtered::Nothing);
        }

        let filter = Filter {
            delete_horizon: clock.wall_ms().saturating_add(delete_retention_ms),
            marker_may_go,
            keep_empty,
            limit: self.buffers.decompressed,
        };

        let mut without_key = 0;
        let mut deletion_bytes = u64::from(marker_may_go && !may_purge);
        let mut kept_bytes = deletion_bytes;
        let (left, counts) = batch.filter(filter, &mut self.scratch, |record| {
            if drops_all_records || header.is_control() {
                return !drops_all_records;
            }
            let is_unpassed = record.value.is_none() && header.magic >= 2 && horizon.is_none();
            if is_unpassed
                && (self.job.summary.log_start..newest.part.start).contains(&record.offset)
            {
                self.first_unmapped.get_or_insert(record.offset);
            }

            without_key += usize::from(record.key.is_none() && record.offset < newest.part.end);
            if !newest.is_current(record) {
                return false;
            }

            if may_purge && record.value.is_none() {
                self.purged_end = header.next_offset();
                return false;
            }

            let length = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len) as u64;
            let headers: u64 =
                record.headers.iter().map(|one| length(Some(one.key)) + length(one.value)).sum();
            let bytes = RECORD_OVERHEAD_BYTES + length(record.key) + length(record.value) + headers;
            kept_bytes += bytes;
            deletion_bytes += if record.value.is_none() { bytes } else { 0 };
            true
        })?;

        // The batch may be compressed, so the deletions get their share of its size. A marker is a whole batch.
        let size = if let Filtered::Other(bytes) = &left { bytes.len() } else { header.size };
        self.stats.deletion_bytes +=
            (size as u64 * deletion_bytes).checked_div(kept_bytes).unwrap_or(0);
        self.stats.without_key += without_key;
        self.stats.records.read += counts.read;
        self.stats.records.kept += counts.kept;
        Ok(left)
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        if !header.has_producer_id() {
            return false;
        }
        match self.job.producers.get(&header.producer_id) {
            Some(LastOf::Data(offset)) => header.last_offset() == *offset,
            Some(LastOf::Marker(epoch)) => header.is_control() && header.producer_epoch == *epoch,
            None => false,
        }
    }
}

/// The usual size of a record without its key and its value.
const RECORD_OVERHEAD_BYTES: u64 = 8;

/// Where a batch lies.
#[derive(Debug, Clone, Copy)]
struct Place {
    /// its segment keeps tombstones of the old formats
    keeps_tombstones: bool,
    /// nothing follows in the new segment
    is_last: bool,
}

/// Returns the next batch if it is intact, or `None` at the segment's end.
fn verified_batch<'a>(
    sealed: &SealedSegment,
    scanner: &'a mut Scanner<'_>,
    continuity: &mut Continuity<'_>,
) -> Result<Option<Batch<'a>>, CleanError> {
    let position = scanner.position();
    let flaw = match scanner.judge_next(continuity, |_, _| true)? {
        Step::Intact(judged) => return Ok(scanner.batch(&judged)?),
        Step::End if position == sealed.size => return Ok(None),
        Step::End => Flaw::Missing,
        Step::Flawed(flaw) => flaw,
    };
    Err(damage_error(sealed, position, flaw))
}
