//! Opening a partition's log: leftovers of interrupted work, index checks, recovery of what was not
//! flushed, producer state. Mirrors Java's `LogLoader`.
//!
//! After an unclean stop only what lies past the recovery point is read and checked.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};

use broker_common::ids::LeaderEpoch;
use broker_common::set_aside::DAMAGED;
use proto::records::{BatchHeader, EndTxnMarker, RecordsError};

use super::AbortedTxn;
use super::append::marker_of;
use super::config::LogConfig;
use super::epoch::{EpochFile, LeaderEpochs};
use super::error::LogError;
use super::file::{self, Disk};
use super::limit::SharedStart;
use super::partition_log::{Lineage, Log};
use super::producer::ProducerState;
use super::room::Room;
use super::scan::{ScanError, Scanner};
use super::segment::{Segment, damaged_path, to_io_error};
use super::set_aside::{SetAsideState, remove_unfinished_cut};
use super::sole_isr::Alone;

/// Options for opening a log.
#[derive(Debug, Clone)]
pub struct LoadOptions {
    /// `topic-partition`
    pub name: String,
    pub config: LogConfig,
    /// from `log-start-offset-checkpoint`
    pub log_start: i64,
    /// from `recovery-point-offset-checkpoint`
    pub recovery_point: i64,
    /// the log directory was closed cleanly
    pub clean: bool,
    /// The machine has not ended since: what was written is there, but for the end of a write that was interrupted.
    pub whole: bool,
    pub now_ms: i64,
}

/// Gets the bytes that recovery has checked since the last call, and says whether it is to go on.
pub type Observer<'a> = &'a dyn Fn(u64) -> bool;

/// Damage of a segment without a valid batch, as recovery treats it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    /// The segment was flushed before: readers get an error for what is damaged, and then what
    /// follows.
    Flushed,
    /// An interrupted write: the log ends there.
    Unflushed,
}

/// Where a segment's sound batches end.
#[derive(Debug, Clone, Copy)]
struct SoundEnd {
    position: u64,
    offset: i64,
}

/// A batch's header, and for a transaction's marker that and its timestamp.
type Checked = (BatchHeader, Option<(EndTxnMarker, i64)>);

/// Batches that are checked before they are entered into the indexes, and their bytes.
const MAX_BATCHES_PER_CHECK: usize = 1024;
const TOGETHER_BYTES: u64 = 4 << 20;

/// The recovery of a segment of this size is worth a line in the log.
const LOGGED_RECOVERY_BYTES: u64 = 16 << 20;

/// No sound batch follows: why, or the rest is not a whole one.
struct Stop(Option<RecordsError>);

/// The next valid batches from `position` on, and the reason if they are the last ones. Where all that was written is
/// `whole`, only the last one may be torn: the others' checksums need not be compared.
fn read_valid_batches(
    segment: &mut Segment,
    position: u64,
    whole: bool,
) -> io::Result<(Vec<Checked>, Option<Stop>)> {
    let (base, end) = (segment.base_offset, segment.size());
    let mut scanner = segment.scan(position);
    let mut found = Vec::new();
    while found.len() < MAX_BATCHES_PER_CHECK && scanner.position() < position + TOGETHER_BYTES {
        match next_valid_batch(&mut scanner, base, whole.then_some(end)) {
            Ok(Some(checked)) => found.push(checked),
            Ok(None) => return Ok((found, Some(Stop(None)))),
            Err(ScanError::Records(why)) => return Ok((found, Some(Stop(Some(why))))),
            Err(ScanError::Io(e)) => return Err(e),
        }
    }
    Ok((found, None))
}

/// The next batch, if it is sound; `None` at the end or where the rest is not a whole batch. What lies before
/// `whole_before` and does not end there was written as a whole.
fn next_valid_batch(
    scanner: &mut Scanner<'_>,
    base: i64,
    whole_before: Option<u64>,
) -> Result<Option<Checked>, ScanError> {
    let check_offsets = |header: &BatchHeader| {
        let last = header.last_offset();
        if (base..=base + i64::from(i32::MAX)).contains(&last) {
            return Ok(());
        }
        let why = format!("its offset {last} cannot be in this segment");
        Err(RecordsError::Corrupt(why))
    };
    if let Some(end) = whole_before {
        let at = scanner.position();
        match scanner.next_header()? {
            Some((_, header)) if scanner.position() < end && !header.is_control() => {
                check_offsets(&header)?;
                return Ok(Some((header, None)));
            }
            _ => scanner.seek(at),
        }
    }
    let Some((_, batch)) = scanner.next_batch()? else {
        return Ok(None);
    };
    batch.check_crc()?;
    check_offsets(&batch.header)?;
    let marker = marker_of(&batch)?;
    Ok(Some((batch.header, marker)))
}

/// Base offset in a segment file's name.
fn base_offset_of(name: &str) -> Option<i64> {
    name.split_once('.')?.0.parse().ok()
}

fn with_suffix_removed(path: &Path, suffix: &str) -> PathBuf {
    let name = path.to_string_lossy();
    PathBuf::from(name.strip_suffix(suffix).unwrap_or(&name))
}

impl Log {
    /// Opens the log in `dir`, which exists; an empty directory becomes an empty log.
    pub fn load(dir: &Path, options: LoadOptions) -> Result<Self, LogError> {
        Self::load_observed(dir, options, &|_| true)
    }

    /// Loads a log, and fails when the observer says so.
    pub fn load_observed(
        dir: &Path,
        options: LoadOptions,
        observer: Observer<'_>,
    ) -> Result<Self, LogError> {
        let LoadOptions { name, config, log_start, recovery_point, clean, whole, now_ms } = options;
        // looked at once: a start does this for thousands of logs
        let names = finish_swaps(dir)?;
        let (epoch_file, epochs) = EpochFile::open(dir)?;
        let (epochs, epochs_damaged) = match epochs {
            Ok(epochs) => (epochs, None),
            Err(what) => (LeaderEpochs::default(), Some(what)),
        };
        let stored_epochs = epochs.clone();
        let mut log = Self {
            producers: ProducerState::new(&name, dir, &names),
            name,
            dir: dir.to_owned(),
            config,
            segments: VecDeque::new(),
            epochs,
            epoch_file,
            log_start,
            log_end: 0,
            high_watermark: 0,
            recovery_point,
            poisoned: false,
            room: Room::default(),
            set_aside: SetAsideState::default(),
            last_flush_ms: now_ms,
            files_to_delete: Vec::new(),
            dir_changed: true,
            lineage: Lineage::default(),
            cleaned_to: None,
            alone: Alone::default(),
            shared: SharedStart::find(&names),
            flush_asked: 0,
            flush_jobs: Vec::new(),
            flush_times: None,
        };
        log.open_segments(&names, clean, now_ms, observer)?;
        if !clean {
            remove_unfinished_cut(dir);
            log.recover_unflushed(whole, now_ms, observer)?;
        }
        let log_end = log.recover_log_end(clean, now_ms)?;
        let log_start = log.log_start;
        log.log_end = log_end;
        log.room.written_end = log_end;
        if clean && log_end < recovery_point {
            tracing::warn!(
                "[{}] The log ends at offset {log_end}, but ended at {recovery_point} when the broker was stopped: files are missing in {} or have lost their end. Put them back while the broker is stopped, or those records are lost",
                log.name,
                dir.display()
            );
        }
        log.recovery_point = if clean { log_end } else { recovery_point.min(log_end) };
        log.flush_asked = log.recovery_point;
        log.log_start = log_start.max(log.segments[0].base_offset);
        log.high_watermark = log.log_start;
        if let Some(what) = &epochs_damaged {
            tracing::warn!(
                "[{}] leader-epoch-checkpoint {what}; rebuilding it from the log",
                log.name
            );
            log.rebuild_epochs()?;
        }
        log.epochs.truncate_from_end(log_end);
        log.epochs.truncate_from_start(log_start.min(log.shared_start()));
        if epochs_damaged.is_some() {
            log.epoch_file.write(&log.epochs)?;
        } else {
            // What differs is written by the next flush, and found again by recovery until then.
            log.epochs.compare_with_stored(&stored_epochs);
        }
        let bases: BTreeSet<i64> = log.segments.iter().map(|s| s.base_offset).collect();
        // What recovery has just read need not be read again, unless some of it is deleted.
        let is_known = !clean
            && log.producers.map_end_offset() == log_end
            && bases.last().is_some_and(|base| log.log_start <= *base);
        log.producers.remove_stray_snapshots(&bases)?;
        if is_known {
            log.producers.forget_unreplicated();
            log.producers.truncate_and_reload(log.log_start, log_end)?;
            let expiration_ms = log.config.producer_id_expiration_ms;
            log.producers.init_last_seen(now_ms, expiration_ms);
        } else {
            log.producers.forget_all();
            log.rebuild_producers(log.log_start, log_end, clean, now_ms)?;
        }
        log.active_segment().create_files()?;
        Ok(log)
    }

    fn open_segments(
        &mut self,
        names: &[String],
        clean: bool,
        now_ms: i64,
        observer: Observer<'_>,
    ) -> Result<(), LogError> {
        let bases: BTreeSet<i64> = names
            .iter()
            .filter(|n| n.ends_with(".log"))
            .filter_map(|n| base_offset_of(n))
            .collect();
        for name in names {
            let is_index = [".index", ".timeindex", ".txnindex"].iter().any(|s| name.ends_with(s));
            if is_index && base_offset_of(name).is_some_and(|base| !bases.contains(&base)) {
                tracing::warn!(
                    "[{}] Removing index file {name}, which has no data file",
                    self.name
                );
                file::remove_if_exists(&self.dir.join(name))?;
            }
        }
        for &base in &bases {
            let mut segment = Segment::open(&self.dir, base, now_ms)?;
            // A segment that reaches past the recovery point is recovered anyway, which rebuilds its indexes.
            let next = bases.range(base + 1..).next();
            let to_recover = !clean && next.is_none_or(|next| *next > self.recovery_point);
            if !to_recover && !segment.are_indexes_sane()? {
                tracing::warn!(
                    "[{}] Rebuilding the indexes of segment {base}, which are missing or damaged",
                    self.name
                );
                self.recover_segment(&mut segment, Damage::Flushed, false, now_ms, observer)?;
                segment.finish_reindex()?;
            }
            self.segments.push_back(segment);
        }
        Ok(())
    }

    /// Reads a segment from its start, checks the batches and rebuilds the indexes. Returns where the sound batches end.
    fn recover_segment(
        &mut self,
        segment: &mut Segment,
        damage: Damage,
        whole: bool,
        now_ms: i64,
        observer: Observer<'_>,
    ) -> Result<SoundEnd, LogError> {
        let base = segment.base_offset;
        // a power cut may have brought back snapshots that were removed
        if !whole || self.producers.map_end_offset() != base {
            self.producers.forget_all();
            self.rebuild_producers(self.log_start, base, false, now_ms)?;
        }
        segment.reset_indexes()?;
        let mut end = SoundEnd { position: 0, offset: base };
        let mut position = 0;
        loop {
            let (found, stop) = read_valid_batches(segment, position, whole)?;
            let begin = position;
            for (header, marker) in found {
                self.recover_batch(segment, &header, marker, position)?;
                position += header.size as u64;
                end = SoundEnd { position, offset: header.next_offset() };
            }
            if !observer(position - begin) {
                return Err(io::Error::other("its recovery was called off").into());
            }
            let Some(Stop(why)) = stop else { continue };
            if position < segment.size() {
                let why = why.map(|e| e.to_string());
                tracing::warn!(
                    "[{}] Invalid batch in segment {base} at byte {position}: {}",
                    self.name,
                    why.as_deref().unwrap_or("it is not whole")
                );
            }
            let mut scanner = segment.scan(position);
            if damage == Damage::Unflushed || !scanner.seek_valid_after(position, end.offset)? {
                break;
            }
            position = scanner.position();
        }
        if !whole {
            // So that the next segment's recovery need not read this one again.
            self.producers.take_snapshot()?;
        }
        Ok(end)
    }

    /// Enters a sound batch into the indexes, and what it says of epochs and producers.
    fn recover_batch(
        &mut self,
        segment: &mut Segment,
        header: &BatchHeader,
        marker: Option<(EndTxnMarker, i64)>,
        position: u64,
    ) -> io::Result<()> {
        segment.reindex(header, position, self.config.index_interval_bytes)?;
        if header.magic < 2 {
            return Ok(());
        }
        self.epochs.recover(LeaderEpoch(header.leader_epoch), header.offset);
        if let Some(done) = self.producers.apply(header, marker, 0).filter(|d| d.aborted) {
            segment.append_aborted(AbortedTxn {
                producer_id: done.producer_id,
                first_offset: done.first_offset,
                last_offset: done.last_offset,
                last_stable_offset: done.last_stable_offset,
            })?;
        }
        Ok(())
    }

    /// Cuts off what follows a segment's sound batches, and returns how much that was. Anything more than an interrupted
    /// write is saved in a separate file.
    fn cut_damaged_tail(&self, segment: &mut Segment, end: SoundEnd) -> Result<u64, LogError> {
        let cut = segment.size() - end.position;
        // Premise: the bytes are of an interrupted write, so they were never flushed and no sound batch follows.
        let is_loss = cut > 0
            && (end.offset < self.recovery_point
                || segment.scan(end.position).seek_valid_after(end.position, end.offset)?);
        if is_loss {
            let kept = segment.save_tail_copy(end.position)?;
            tracing::error!(
                "[{}] Segment {} is damaged at byte {}: the log ends there, and the {cut} bytes that followed are kept in {}",
                self.name,
                segment.base_offset,
                end.position,
                kept.display()
            );
        }
        segment.truncate_data(end.position)?;
        Ok(cut)
    }

    fn recover_unflushed(
        &mut self,
        whole: bool,
        now_ms: i64,
        observer: Observer<'_>,
    ) -> Result<(), LogError> {
        let mut rest =
            self.segments.split_off(self.segment_index_of(self.recovery_point).unwrap_or(0));
        if let Some(first) = rest.front() {
            // What the file has of these is older than their records, or of a leader's that were cut off.
            self.epochs.truncate_from_end(first.base_offset);
        }
        let total = rest.len();
        let mut done = 0;
        while let Some(mut segment) = rest.pop_front() {
            // for thousands of small logs the count is enough, and the loader logs that
            if segment.size() >= LOGGED_RECOVERY_BYTES || total > 1 {
                tracing::info!(
                    "[{}] Recovering unflushed segment {}. {done}/{total} recovered.",
                    self.name,
                    segment.base_offset
                );
            }
            if done > 0 {
                self.producers.set_map_end_offset(segment.base_offset);
                self.producers.take_snapshot()?;
            }
            let damage = Damage::Unflushed;
            let end = self.recover_segment(&mut segment, damage, whole, now_ms, observer)?;
            if rest.is_empty() {
                segment.finish_active_reindex()?;
            } else {
                segment.finish_reindex()?;
            }
            if end.position < segment.size() {
                // The later segments go first: after a crash in between, the damage still shows where the log ends.
                rest.drain(..).rev().try_for_each(|later| self.remove_behind_gap(later))?;
            }
            let cut = self.cut_damaged_tail(&mut segment, end)?;
            done += 1;
            if cut > 0 {
                tracing::warn!(
                    "[{}] Segment {} ended in {cut} bytes that are not a whole batch or follow a damaged one; the log now ends at offset {}",
                    self.name,
                    segment.base_offset,
                    end.offset
                );
            }
            self.segments.push_back(segment);
        }
        Ok(())
    }

    fn remove_behind_gap(&self, segment: Segment) -> io::Result<()> {
        // Premise: the segment is empty. Any other one is kept.
        if segment.size() == 0 {
            return segment.remove();
        }
        let base = segment.base_offset;
        let kept = segment.keep_as_damaged()?;
        tracing::warn!(
            "[{}] Removing segment {base}, which follows the gap; its batches are kept in {}",
            self.name,
            kept.display()
        );
        Ok(())
    }

    /// The log's end; makes the one segment that a log must have.
    fn recover_log_end(&mut self, clean: bool, now_ms: i64) -> Result<i64, LogError> {
        if let Some(mut last) = self.segments.pop_back() {
            let mut end = last.next_offset()?;
            if end.is_none() {
                // Closed cleanly, and yet its end is no batch's end: nothing may be appended there.
                tracing::error!(
                    "[{}] Segment {} does not end in a whole batch; recovering it",
                    self.name,
                    last.base_offset
                );
                let damage = Damage::Flushed;
                let sound = self.recover_segment(&mut last, damage, false, now_ms, &|_| true)?;
                last.finish_reindex()?;
                self.cut_damaged_tail(&mut last, sound)?;
                end = last.next_offset()?;
            }
            self.segments.push_back(last);
            let end = end.ok_or_else(|| {
                LogError::Damaged(format!(
                    "{}: the end of the log cannot be read",
                    self.dir.display()
                ))
            })?;
            if end >= self.log_start {
                return Ok(end);
            }
            if clean {
                // Nothing was lost, so it is the checkpoint that is wrong.
                tracing::warn!(
                    "[{}] The log ends at {end}, before its start {} in log-start-offset-checkpoint, which cannot be right: the log starts at its first segment",
                    self.name,
                    self.log_start
                );
                self.log_start = self.segments[0].base_offset;
                return Ok(end);
            }
            tracing::warn!(
                "[{}] Removing all segments, since the log ends at {end}, before its start {} in log-start-offset-checkpoint (were files deleted by hand?); their batches are kept in files that end in .damaged",
                self.name,
                self.log_start
            );
            // Premise: the records below the checkpointed start are deleted. The checkpoint may be wrong, so they are kept.
            for segment in self.segments.drain(..) {
                segment.keep_as_damaged()?;
            }
            self.epochs.clear();
        }
        self.segments.push_back(Segment::open(&self.dir, self.log_start, now_ms)?);
        Ok(self.log_start)
    }

    fn rebuild_epochs(&mut self) -> Result<(), LogError> {
        self.epochs.clear();
        for segment in &mut self.segments {
            let base = segment.base_offset;
            let mut scanner = segment.scan(0);
            while let Some((_, header)) = scanner.next_header_past_damage(base)? {
                if header.magic >= 2 {
                    self.epochs.recover(LeaderEpoch(header.leader_epoch), header.offset);
                }
            }
            segment.close_handles();
        }
        Ok(())
    }

    /// Brings the producer state to `end`: from the newest snapshot, then from the log. Writes
    /// snapshots at the last two segments and at the end, where Java looks for them.
    pub(super) fn rebuild_producers(
        &mut self,
        start: i64,
        end: i64,
        clean: bool,
        now_ms: i64,
    ) -> Result<(), LogError> {
        let bases: Vec<i64> = self.segments.iter().rev().take(2).map(|s| s.base_offset).collect();
        if !self.producers.has_snapshot() && clean {
            // A clean log without snapshots has no idempotent producers.
            for offset in bases.into_iter().rev().chain([end]) {
                self.producers.set_map_end_offset(offset);
                self.producers.take_snapshot()?;
            }
            return Ok(());
        }
        let was_empty = self.producers.is_empty() && self.producers.map_end_offset() >= end;
        self.producers.truncate_and_reload(start, end)?;
        // the snapshot may have one that has expired since, with a transaction that has ended behind it
        let knows_nobody = was_empty && self.producers.is_empty();
        if end > self.producers.map_end_offset() && !knows_nobody {
            let from = self.segment_index_of(self.producers.map_end_offset()).unwrap_or(0);
            for i in from..self.segments.len() {
                let base = self.segments[i].base_offset;
                if base >= end {
                    break;
                }
                let at = base.max(self.producers.map_end_offset()).max(start);
                self.producers.set_map_end_offset(at);
                if bases.contains(&base) {
                    self.producers.take_snapshot()?;
                }
                let mut scanner = self.segments[i].scan_from(at, Disk::Wait)?;
                while let Some((position, header)) = scanner.next_header_past_damage(base)? {
                    if header.offset >= end {
                        break;
                    }
                    if header.last_offset() < at || header.magic < 2 || !header.has_producer_id() {
                        continue;
                    }
                    let marker = if header.is_control() {
                        scanner.seek(position);
                        match scanner.next_batch().map_err(to_io_error)? {
                            Some((_, batch)) => marker_of(&batch)?,
                            None => break,
                        }
                    } else {
                        None
                    };
                    self.producers.apply(&header, marker, now_ms);
                }
            }
        }
        let expiration_ms = self.config.producer_id_expiration_ms;
        self.producers.init_last_seen(now_ms, expiration_ms);
        self.producers.set_map_end_offset(end);
        self.producers.take_snapshot()?;
        Ok(())
    }
}

/// Whether a broker gives this name to a file in the folder of a log.
fn is_own(name: &str) -> bool {
    let whole_files = [super::epoch::FILE, super::checkpoint::PARTITION_METADATA];
    name.find('.') == Some(20) && base_offset_of(name).is_some()
        || name.strip_suffix(".tmp").is_some_and(|stem| whole_files.contains(&stem))
}

/// Ends what a crash interrupted: deletions (`.deleted`), cleanings (`.cleaned`) and swaps (`.swap`)
/// of compaction. Gives the names of the files that are there then.
fn finish_swaps(dir: &Path) -> io::Result<Vec<String>> {
    let names = file::list(dir, false)?;
    let interrupted = [".deleted", ".cleaned", ".swap", ".tmp"];
    let is_left = |name: &String| is_own(name) && interrupted.iter().any(|end| name.ends_with(end));
    if !names.iter().any(is_left) {
        return Ok(names);
    }
    let first_cleaned =
        names.iter().filter(|n| n.ends_with(".cleaned")).filter_map(|n| base_offset_of(n)).min();
    for name in names.iter().filter(|name| is_own(name)) {
        // Premise: a broker gave the file this name. It was deleted before, or its records are still in the segments that it was
        // made of.
        // A swap that follows an unfinished cleaning was never complete (KAFKA-6264).
        let unfinished = name.ends_with(".swap")
            && first_cleaned.is_some_and(|c| base_offset_of(name).is_some_and(|o| o >= c));
        if name.ends_with(".deleted")
            || name.ends_with(".cleaned")
            || unfinished
            || name.ends_with(".tmp")
        {
            file::remove_if_exists(&dir.join(name))?;
        }
    }
    let names = file::list(dir, false)?;
    let swaps: Vec<&String> = names.iter().filter(|n| is_own(n) && n.ends_with(".swap")).collect();
    let logs: Vec<i64> = swaps
        .iter()
        .filter(|n| n.ends_with(".log.swap"))
        .filter_map(|n| base_offset_of(n))
        .collect();
    if let (Some(first), Some(last)) = (logs.iter().min(), logs.iter().max()) {
        // Premise: the new segments have all that compaction keeps of the old ones, so each ends in a whole batch.
        let (mut end, mut are_whole) = (*last, true);
        for base in &logs {
            let (next, is_whole) = swap_file_end_offset(dir, *base)?;
            end = if is_whole { next } else { next.max(base + 1) };
            are_whole &= is_whole;
        }
        for name in names.iter().filter(|name| !name.ends_with(".swap") && !name.ends_with(DAMAGED))
        {
            let Some(base) = base_offset_of(name).filter(|base| (*first..end).contains(base))
            else {
                continue;
            };
            if !are_whole && name.ends_with(".log") {
                let path = dir.join(name);
                let kept = damaged_path(&path, base, 0);
                tracing::error!(
                    "The segment that compaction has made of {} is damaged; the former records are kept in {}",
                    path.display(),
                    kept.display()
                );
                file::rename_if_exists(&path, &kept)?;
            } else {
                tracing::info!(
                    "Removing {}, which compaction has replaced",
                    dir.join(name).display()
                );
                file::remove_if_exists(&dir.join(name))?;
            }
        }
    }
    for name in swaps {
        let path = dir.join(name);
        file::rename_if_exists(&path, &with_suffix_removed(&path, ".swap"))?;
    }
    file::list(dir, false)
}

/// The offset after the last batch in a `.log.swap` file, and whether the file ends there.
fn swap_file_end_offset(dir: &Path, base: i64) -> io::Result<(i64, bool)> {
    let mut data = file::DataFile::at_path(dir.join(format!("{base:020}.log.swap")))?;
    let mut scanner = super::scan::Scanner::new(&mut data, 0, Disk::Wait);
    let mut end = base;
    while let Some((_, header)) = scanner.next_header().map_err(to_io_error)? {
        end = header.next_offset();
    }
    let position = scanner.position();
    Ok((end, position == data.len()))
}
