//! Reads a whole segment with its indexes from the disk, away from the log's owner, and finds all its damage.

use std::io;
use std::ops::Range;
use std::path::PathBuf;

use broker_common::log_files::{Continuity, EpochEntry, Flaw, first_offset};

use super::indexes::IndexCheck;
use crate::log::files::missing::{DamagedRange, RepairState};
use crate::log::files::sectors::{self, DirectFile};
use crate::log::partition_log::Log;
use crate::log::segment::batches::{READ_BYTES, is_thinned, marker_of, shows_compaction};
use crate::log::segment::header_walk::has_confirmed_offsets;
use crate::log::segment::scan::{Judged, Scanner, Step};
use crate::log::segment::txn_index::TxnChecksum;
use crate::log::segment::{Hole, Signs, file_name};
use crate::log::state::damage::findings::Findings;
use crate::log::state::segments::Lineage;

const SMALLEST_SECTOR_BYTES: u64 = 512;

/// A segment to be read.
#[derive(Debug)]
pub struct Inspection {
    pub(in crate::log) dir: PathBuf,
    pub(in crate::log) serial: u64,
    pub(in crate::log) lineage: Lineage,
    /// From the segment's base offset to that of the next one.
    pub(in crate::log) offsets: Range<i64>,
    pub(in crate::log) size: u64,
    log_start: i64,
    pub(in crate::log) epochs: Vec<EpochEntry>,
    /// The indexes of the active segment are still being written.
    is_closed: bool,
    is_suspect: bool,
    may_be_compacted: bool,
    index_sizes: [u64; 2],
    txn_checksum: Option<TxnChecksum>,
}

/// Returns the inspection of the first segment whose base offset is at least `offset`.
pub fn inspection_from(log: &Log, offset: i64) -> Option<Inspection> {
    let index = log.state().segments.partition_point(|segment| segment.base_offset < offset);
    (index < log.state().segments.len()).then(|| inspection_of(log, index))
}

/// Returns the inspection of the first suspect segment.
pub fn next_inspection(log: &Log) -> Option<Inspection> {
    let index = log.state().segments.iter().position(|segment| segment.damage().is_suspect())?;
    Some(inspection_of(log, index))
}

fn inspection_of(log: &Log, index: usize) -> Inspection {
    let segment = &log.state().segments[index];
    let is_closed = index + 1 < log.state().segments.len();
    // A batch that is staged is not in the file yet.
    let end_offset = if is_closed { log.state().end_of_segment(index) } else { log.written_end() };
    let offsets = segment.base_offset..end_offset.max(segment.base_offset);
    Inspection {
        dir: log.dir().to_owned(),
        serial: segment.serial,
        lineage: log.state().segments.lineage(),
        epochs: log.state().epochs.entries_for(&offsets).to_vec(),
        offsets,
        size: segment.written_size(),
        log_start: log.log_start(),
        is_closed,
        index_sizes: segment.index_sizes(),
        txn_checksum: segment.txns.checksum(),
        is_suspect: segment.damage().is_suspect(),
        may_be_compacted: log.state().may_be_compacted(segment.base_offset),
    }
}

impl Inspection {
    pub fn base_offset(&self) -> i64 {
        self.offsets.start
    }

    pub fn bytes(&self) -> u64 {
        self.size
    }

    fn path(&self, base_offset: i64, suffix: &str) -> PathBuf {
        self.dir.join(file_name(base_offset, suffix))
    }

    /// Reads the segment. `pace` gets the bytes since its last call, and ends the inspection by returning false. An error
    /// says nothing about the segment.
    pub fn run(self, pace: &mut dyn FnMut(u64) -> bool) -> io::Result<Findings> {
        if self.is_suspect {
            // The flaw may have been in the memory alone.
            for suffix in [".log", ".index", ".timeindex", ".txnindex"] {
                sectors::evict(&self.path(self.offsets.start, suffix));
            }
        }

        let mut data = DirectFile::open(&self.path(self.offsets.start, ".log"))?;
        let len = data.as_ref().map_or(0, DirectFile::len);
        let mut findings = Findings {
            serial: self.serial,
            lineage: self.lineage.clone(),
            holes: Vec::new(),
            is_file_short: len < self.size,
            has_wrong_txn_index: false,
            signs: Signs::NONE,
        };

        let mut indexes = IndexCheck::open(&self.dir, self.offsets.start, self.log_start)?;
        indexes.expect_sizes(self.index_sizes);
        let mut continuity =
            Continuity::new(self.offsets.start, self.offsets.end).with_epochs(&self.epochs);
        let mut tail = (0, Flaw::Missing);
        if let Some(data) = &mut data {
            let mut scanner = Scanner::direct(data).up_to(self.size).with_read_size(READ_BYTES);
            tail = self.walk(&mut scanner, &mut continuity, &mut indexes, &mut findings, pace)?;

            let (position, _) = tail;
            findings.signs.is_end_confirmed = scanner.peek_header(position)?.is_some_and(|last| {
                position + last.size as u64 == self.size
                    && has_confirmed_offsets(&last)
                    && last.offset == continuity.next_offset()
                    && last.next_offset() == self.offsets.end
            });
        }

        let (position, flaw) = tail;
        let offsets = continuity.next_offset()..self.offsets.end;
        if position < self.size || !offsets.is_empty() {
            findings.holes.push(new_hole(offsets, position..self.size, flaw));
        }

        // Indexes are judged by the batches, so they are judged only if those are intact.
        let is_intact = findings.holes.iter().all(|hole| hole.bytes.is_empty());
        if self.is_closed && is_intact && !findings.is_file_short {
            let verdict = indexes.finish()?;
            findings.has_wrong_txn_index = verdict.is_txn_index_wrong;
            findings.signs.wrong_index = verdict.wrong_index;
        } else if is_intact && self.is_suspect {
            findings.signs.wrong_index = indexes.finish_active(self.index_sizes[0]);
        }
        if let (Some(checksum), false) = (self.txn_checksum, findings.is_file_short) {
            findings.has_wrong_txn_index = !self.has_txn_checksum(checksum)?;
        }

        if !findings.holes.is_empty() && !findings.signs.shows_compaction && self.is_closed {
            // Compaction begins at a log's start, so its signs in the next segment show that it has passed this one.
            findings.signs.shows_compaction = shows_compaction(&self.dir, self.offsets.end)?;
        }
        Ok(findings)
    }

    fn has_txn_checksum(&self, checksum: TxnChecksum) -> io::Result<bool> {
        let mut bytes = vec![0; checksum.len];
        let read = match DirectFile::open(&self.path(self.offsets.start, ".txnindex"))? {
            Some(mut index) => index.read_at(&mut bytes, 0),
            None => Ok(0),
        };
        match read {
            Err(error) if sectors::is_unreadable(&error) => Ok(false),
            count => Ok(checksum.verify(&bytes[..count?]).is_some()),
        }
    }

    /// Judges all batches. Returns the position after the last intact one, and the flaw of what follows it.
    fn walk(
        &self,
        scanner: &mut Scanner<'_>,
        continuity: &mut Continuity<'_>,
        indexes: &mut IndexCheck,
        findings: &mut Findings,
        pace: &mut dyn FnMut(u64) -> bool,
    ) -> io::Result<(u64, Flaw)> {
        let mut open_hole: Option<(u64, Flaw)> = None;
        let mut was_unconfirmed = false;
        let mut paced = 0;
        loop {
            let position = scanner.position();
            if position - paced >= READ_BYTES as u64 {
                if !pace(position - paced) {
                    return Err(io::ErrorKind::Interrupted.into());
                }
                paced = position;
            }

            let before = *continuity;
            let next_offset = before.next_offset();
            let judged = match scanner.judge_next(continuity, |_, _| true)? {
                Step::Intact(judged) => judged,
                Step::Flawed(flaw) => {
                    let hole = *open_hole.get_or_insert((position, flaw));
                    if scanner.seek_valid_after(position, next_offset)? {
                        continue;
                    }
                    return Ok(hole);
                }
                Step::End => {
                    pace(position - paced);
                    return Ok(open_hole.unwrap_or((position, Flaw::Missing)));
                }
            };

            if !was_unconfirmed && self.is_unconfirmed(&judged, open_hole.is_some()) {
                *continuity = before;
                open_hole.get_or_insert((position, Flaw::Offset));
                was_unconfirmed = true;
                continue;
            }
            was_unconfirmed = false;

            let header = judged.header;
            if let Some((start, flaw)) = open_hole.take() {
                let offsets = next_offset..first_offset(&header);
                findings.holes.push(new_hole(offsets, start..position, flaw));
            } else if judged.has_gap_before && first_offset(&header) > self.log_start {
                findings.signs.shows_compaction = true;
            }
            findings.signs.shows_compaction |= is_thinned(&header);
            findings.signs.has_wrong_epoch |= judged.right_epoch.is_some();

            let batch = scanner.batch(&judged)?;
            let marker = batch.and_then(|batch| marker_of(&batch).ok()?);
            indexes.check_batch(position, &header, marker.map(|(marker, _)| marker))?;
        }
    }

    /// Returns whether a batch has damage on one side and a gap on the other. Its offset may then be damaged too.
    fn is_unconfirmed(&self, judged: &Judged, follows_hole: bool) -> bool {
        let following_offset = judged.following_offset(self.size, self.offsets.end);
        let is_continued = following_offset == Some(judged.header.next_offset());

        // The damage may reach into the offset and the size, and leave an offset that is too low.
        let spans_two_sectors =
            judged.position % SMALLEST_SECTOR_BYTES + 12 > SMALLEST_SECTOR_BYTES;
        if follows_hole && !is_continued && (spans_two_sectors || !judged.has_gap_before) {
            return true;
        }

        let touches_damage = follows_hole || following_offset.is_none();
        touches_damage && judged.has_gap_before && !is_continued && !self.may_be_compacted
    }
}

fn new_hole(offsets: Range<i64>, bytes: Range<u64>, flaw: Flaw) -> Hole {
    Hole { range: DamagedRange { offsets, flaw, state: RepairState::Pending }, bytes }
}
