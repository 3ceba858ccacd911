//! Opening a partition's log: leftovers of interrupted work, index checks, recovery of what was not
//! flushed, producer state. Mirrors Java's `LogLoader`.
//!
//! After an unclean stop only what lies past the recovery point is read and checked. A closed segment with a summary is not read.
//!
//! If a log ends before its checkpointed start after a crash, records were deleted and then its end was lost. It continues at the
//! checkpointed start. Its former data is kept next to it, unless the log's own marker confirms that start.

use std::collections::BTreeSet;
use std::path::Path;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{Continuity, EpochEntry};
use proto::records::BatchHeader;

use super::recover::{Recovery, Written};
use super::set_aside::remove_unfinished_cut;
use super::swap::finish_swaps;
use crate::log::files::config::LogConfig;
use crate::log::files::error::LogError;
use crate::log::files::file::{self, Disk};
use crate::log::files::markers::{self, Marker};
use crate::log::files::missing::describe_offsets;
use crate::log::partition_log::Log;
use crate::log::segment::names::{base_offset_of, segment_bases};
use crate::log::segment::{DamageEvent, Prefix, Segment};
use crate::log::state::LogState;
use crate::log::state::damage::LogDamage;
use crate::log::state::deletions::Purged;
use crate::log::state::epoch::{EpochFile, LeaderEpochs};
use crate::log::state::producer::{ProducerState, snapshot_path};
use crate::log::state::resume::{Resume, ResumePoint};
use crate::log::state::segments::Segments;
use crate::log::state::start::LogStart;
use crate::mutants::{self, Mutant};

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
    /// The machine has not restarted, so the files have all that was written, except for an interrupted last write.
    pub whole: bool,
    pub now_ms: i64,
}

/// Further offsets that the checkpoints have for a log. They may be missing or outdated.
#[derive(Debug, Clone, Copy, Default)]
pub struct Checkpointed {
    /// from `cleaner-offset-checkpoint`
    pub cleaned_to: Option<i64>,
    /// from `replication-offset-checkpoint`, or from the log's later note
    pub high_watermark: i64,
}

/// Gets the bytes that recovery has checked since the last call, and says whether it is to go on.
pub type Observer<'a> = &'a dyn Fn(u64) -> bool;

/// A log that is being opened. No other job can reach it, because it becomes a [`Log`] only when it is recovered.
pub(super) struct Loader {
    pub(super) state: LogState,
    pub(super) recovery_point: i64,
    resume: Resume,
    pub(super) has_lost_at_load: bool,
}

/// Opens the log in `dir`, which exists; an empty directory becomes an empty log.
pub fn open_log(dir: &Path, options: LoadOptions) -> Result<Log, LogError> {
    open_log_observed(dir, options, Checkpointed::default(), &|_| true)
}

/// Loads a log, and fails when the observer says so.
pub fn open_log_observed(
    dir: &Path,
    options: LoadOptions,
    checkpointed: Checkpointed,
    observer: Observer<'_>,
) -> Result<Log, LogError> {
    let LoadOptions { name, config, log_start, recovery_point, clean, whole, now_ms } = options;
    let Checkpointed { cleaned_to, high_watermark } = checkpointed;

    // The folder is listed only once, because a start opens thousands of logs.
    let names = finish_swaps(dir)?;
    let markers = Marker::find_all(&names);
    let (epoch_file, epochs) = EpochFile::open(dir)?;
    let (epochs, epochs_damaged) = match epochs {
        Ok(epochs) => (epochs, None),
        Err(what) => (LeaderEpochs::default(), Some(what)),
    };
    let stored_epochs = epochs.clone();

    let resume_point = ResumePoint::find(dir, &names, recovery_point);
    let recovery_point = match resume_point {
        Some(point) if !clean => recovery_point.max(point.offset),
        _ => recovery_point,
    };

    let state = LogState {
        producers: ProducerState::new(&name, dir, &names),
        name,
        dir: dir.to_owned(),
        config,
        segments: Segments::new(),
        epochs,
        epoch_file,
        log_end: 0,
        cleaned_to,
        purged: Purged::new(&markers, dir),
        start: LogStart::new(log_start, &markers),
        damage: LogDamage::new(&markers),
    };
    let mut loader =
        Loader { state, recovery_point, resume: Resume::default(), has_lost_at_load: false };

    // Recovery has to know of lost segments, because it derives state from the batches after them.
    let bases = segment_bases(&names);
    if let Some(first_base) = bases.first() {
        // Only the damaged file knew the start, so the other replicas have to show whether earlier segments are lost.
        if epochs_damaged.is_some()
            && loader.state.start.recorded().is_none()
            && log_start <= *first_base
        {
            loader.state.store_start(0)?;
        }
        loader.find_lost_start(*first_base, stored_epochs.earliest());

        // A replay from such a snapshot would miss the deleted markers, and leave their transactions open.
        if !clean && loader.state.start.lost().is_none() {
            loader.state.producers.remove_snapshots(|offset| offset < *first_base)?;
        }
    } else if let Some(start) = loader.state.start.recorded() {
        // The crash has interrupted an emptying, after the removal of the last segment.
        if !clean && start > recovery_point {
            loader.state.start.raise(start);
        }
    }

    // Recovery removes snapshots, so only the folder as it was shows that the last stop has left none.
    let has_stopped_without_snapshot = clean && !loader.state.producers.has_snapshot();

    let recovery = Recovery {
        stored_epochs: stored_epochs.entries(),
        stored_epochs_end: recovery_point,
        stored_batch_ends: [recovery_point, high_watermark],
        resume_point,
        markers: &markers,
        now_ms,
        observer,
    };
    loader.open_segments(&names, &bases, clean, &recovery)?;
    if !clean {
        remove_unfinished_cut(dir);
        loader.recover_unflushed(whole, &recovery)?;
    }

    let log_end = loader.recover_log_end(clean, &recovery)?;
    let log_start = loader.state.log_start();
    loader.state.log_end = log_end;

    if clean && log_end < recovery_point {
        tracing::warn!(
            "[{}] The log ends at offset {log_end}, but ended at {recovery_point} when the broker was stopped: files are missing in {} or have lost their end. Put them back while the broker is stopped, or those records are lost",
            loader.state.name,
            dir.display()
        );
    }

    loader.recovery_point = if clean { log_end } else { recovery_point.min(log_end) };
    loader.state.start.raise(loader.state.segments[0].base_offset);

    loader.restore_epochs(log_start, &stored_epochs, epochs_damaged.as_deref())?;
    loader.restore_resume_point(resume_point);
    // Leader epochs and producers came with the same format. A log with epochs has lost its snapshots, or had no room for one.
    let has_no_producers = has_stopped_without_snapshot && loader.state.epochs.latest().is_none();
    loader.restore_producers(clean, has_no_producers, now_ms)?;
    loader.state.cut_unread(log_end);

    loader.state.segments.active_mut().create_files()?;
    loader.state.set_cleaned_to(cleaned_to);
    if !clean {
        loader.state.forget_outdated_cleaned_to();
    }
    loader.find_suspects(&markers)?;

    let mut log = Log::new(loader.state, loader.recovery_point, loader.resume, now_ms);
    log.note_lost_at_load(loader.has_lost_at_load);
    log.find_unconfirmed(&markers);
    log.find_sync_note(&markers)?;
    Ok(log)
}

/// Visits each header that has a leader epoch and a credible first offset.
///
/// A damaged batch counts if it continues its predecessor. Without it an epoch would begin too late, and a former leader would
/// keep records that were never committed.
fn visit_placed_headers(
    segment: &mut Segment,
    end_offset: i64,
    mut visit: impl FnMut(BatchHeader),
) -> Result<(), LogError> {
    let mut continuity = Continuity::new(segment.base_offset, end_offset);
    let mut scanner = segment.scan(0);
    loop {
        let position = scanner.position();
        let next = scanner.peek_header(position)?;
        let continuing = next.filter(|header| header.offset == continuity.next_offset());

        let intact = scanner.next_past_damage(&mut continuity)?;
        let is_skipped = intact.as_ref().is_none_or(|judged| judged.position > position);
        if let Some(damaged) = continuing.filter(|header| is_skipped && header.magic >= 2) {
            visit(damaged);
        }

        let Some(judged) = intact else { break };
        if judged.header.magic >= 2 {
            visit(judged.header);
        }
    }

    segment.close_handles();
    Ok(())
}

impl Loader {
    /// Trims the leader epochs to the recovered log. `parse_error` is set if their file is damaged, which is then rebuilt.
    fn restore_epochs(
        &mut self,
        checkpointed_start: i64,
        stored: &LeaderEpochs,
        parse_error: Option<&str>,
    ) -> Result<(), LogError> {
        let is_missing =
            stored.latest().is_none() && self.has_unread_epochs() && !self.ends_in_old_format();
        let parse_error = parse_error.or(is_missing.then_some("is missing"));
        if let Some(what) = parse_error {
            tracing::warn!(
                "[{}] leader-epoch-checkpoint {what}; rebuilding it from the log",
                self.state.name
            );
            self.rebuild_epochs()?;
        }

        // Recovery derives the epochs from the batches that compaction has left. The first entry must still show the log's start.
        if let Some((first, derived)) = stored.earliest().zip(self.state.epochs.earliest())
            && (self.state.segments[0].base_offset..derived.start_offset)
                .contains(&first.start_offset)
        {
            self.state.epochs.insert(first.epoch, first.start_offset);
        }

        self.state.epochs.truncate_from_end(self.state.log_end);
        self.state.epochs.truncate_from_start(checkpointed_start.min(self.state.start.shared()));

        if parse_error.is_some() {
            self.state.epoch_file.write(&self.state.epochs)?;
        } else {
            // The next flush writes any difference. Until then, recovery finds it again.
            self.state.epochs.compare_with_stored(stored);
        }
        Ok(())
    }

    /// Returns whether batches may have leader epochs that recovery has not recorded.
    fn has_unread_epochs(&mut self) -> bool {
        if self.state.log_start() == self.state.log_end {
            return false;
        }

        // Of the flushed segments, recovery reads only those with damaged indexes.
        let has_flushed = self.recovery_point > self.state.segments[0].base_offset;
        if has_flushed && self.state.epochs.latest().is_some() {
            return true;
        }

        let first = self.state.segments[0].scan(0).next_header().ok().flatten();
        self.state.segments[0].close_handles();
        first.is_some_and(|(_, header)| {
            header.leader_epoch >= 0 && self.state.epochs.epoch_for(header.offset).is_none()
        })
    }

    /// Returns whether the last batch has a format without leader epochs. Its append has cleared the earlier epochs.
    fn ends_in_old_format(&mut self) -> bool {
        let last_offset = self.state.log_end - 1;
        let Some(index) = self.state.segments.index_of(last_offset) else {
            return false;
        };

        let last = self.state.segments[index].locate_header(last_offset, Disk::Wait).ok().flatten();
        self.state.segments[index].close_handles();
        last.is_some_and(|(_, header)| header.magic < 2)
    }

    /// Brings the producer state to the end of the recovered log.
    fn restore_producers(
        &mut self,
        clean: bool,
        has_no_producers: bool,
        now_ms: i64,
    ) -> Result<(), LogError> {
        let bases: BTreeSet<i64> = self.state.segments.iter().map(|s| s.base_offset).collect();
        // The batches that recovery has just read need not be read again, unless some of them are deleted.
        let is_built_by_recovery = !clean
            && self.state.producers.map_end_offset() == self.state.log_end
            && bases.last().is_some_and(|base| self.state.log_start() <= *base);
        let kept = bases.iter().copied().chain(self.resume.offset);
        self.state.producers.remove_stray_snapshots(&kept.collect())?;

        if !is_built_by_recovery {
            self.state.producers.forget_all();
            return self.state.rebuild_producers(
                self.state.first_offset(),
                self.state.log_end,
                has_no_producers,
                now_ms,
            );
        }

        self.state.producers.forget_unreplicated();
        self.state.producers.truncate_and_reload(self.state.first_offset(), self.state.log_end)?;
        self.state.producers.init_last_seen(now_ms, self.state.config.producer_id_expiration_ms);
        Ok(())
    }

    /// Opens the segments among the files `names`. Removes indexes without a data file, and rebuilds damaged ones.
    fn open_segments(
        &mut self,
        names: &[String],
        bases: &BTreeSet<i64>,
        clean: bool,
        recovery: &Recovery<'_>,
    ) -> Result<(), LogError> {
        for name in names {
            let is_index = [".index", ".timeindex", ".txnindex"].iter().any(|s| name.ends_with(s));
            if is_index && base_offset_of(name).is_some_and(|base| !bases.contains(&base)) {
                tracing::warn!(
                    "[{}] Removing index file {name}, which has no data file",
                    self.state.name
                );
                file::remove_if_exists(&self.state.dir.join(name))?;
            }
        }

        for &base in bases {
            let mut segment = Segment::open(&self.state.dir, base, recovery.now_ms)?;
            segment.forget_outdated_checksum();

            // A segment that reaches past the recovery point is recovered anyway, which rebuilds its indexes.
            let next = bases.range(base + 1..).next();
            let to_recover = !clean && next.is_none_or(|next| *next > self.recovery_point);
            let is_summarized = !to_recover && next.is_some() && segment.load_summary().is_some();
            if !to_recover && !is_summarized && !segment.are_indexes_sane()? {
                tracing::warn!(
                    "[{}] Rebuilding the indexes of segment {base}, which are missing or damaged",
                    self.state.name
                );
                self.recover_segment(&mut segment, Written::Flushed, next.copied(), recovery)?;
                segment.finish_reindex()?;
            }
            self.state.segments.push(segment);
        }
        Ok(())
    }

    fn rebuild_epochs(&mut self) -> Result<(), LogError> {
        self.state.epochs.clear();

        // No checksum covers an epoch, so each batch waits for the next one to confirm it.
        let mut unconfirmed = None;
        for index in 0..self.state.segments.len() {
            let end_offset = self.state.end_of_segment(index);
            let epochs = &mut self.state.epochs;
            visit_placed_headers(&mut self.state.segments[index], end_offset, |header| {
                if let Some(previous) = unconfirmed.replace(header) {
                    let epoch = epochs.confirm(previous.leader_epoch, Some(header.leader_epoch));
                    epochs.recover(epoch, previous.offset);
                }
            })?;
        }

        if let Some(last) = unconfirmed {
            self.state.epochs.recover(LeaderEpoch(last.leader_epoch), last.offset);
        }
        Ok(())
    }

    /// Continues with the resume point that the start has found, once the segments are recovered.
    pub(super) fn restore_resume_point(&mut self, point: Option<ResumePoint>) {
        let first = self.state.segments.index_of(self.recovery_point).unwrap_or(0);
        let bytes: u64 = self.state.segments.range(first..).map(Segment::size).sum();
        let point = point.filter(|point| point.base == self.state.segments[first].base_offset);
        // The recovery may have replaced the snapshot.
        let point =
            point.filter(|at| Prefix::load(&snapshot_path(&self.state.dir, at.offset)).is_some());

        self.resume.offset = point.map(|point| point.offset);
        self.resume.later_bytes =
            bytes.saturating_sub(point.map_or(0, |at| at.prefix.data_bytes()));
    }

    /// Finds the segments that have to be inspected after a start.
    pub(super) fn find_suspects(&mut self, markers: &[Marker]) -> Result<(), LogError> {
        for marker in markers {
            let Marker::DamagedSegment(base) = *marker else { continue };
            let Ok(index) = self.state.segments.binary_search_by_key(&base, |one| one.base_offset)
            else {
                markers::discard(&self.state.dir, marker.clone());
                continue;
            };
            self.state.segments[index].note(DamageEvent::MarkerStored);
            self.state.suspect(index);
        }

        for index in 0..self.state.segments.active_index() {
            let summarized = self.state.segments[index].load_summary();
            let end = match summarized {
                None => self.state.segments[index].find_end()?.map(|end| end.offset),
                known => known,
            };
            self.state.segments[index].close_handles();
            let next_base = self.state.end_of_segment(index);
            let fits = end.is_some_and(|end| {
                end == next_base || (end < next_base && self.state.is_gap_expected(index, end))
            });
            if !fits {
                self.state.suspect(index);
            }

            let Some(end) = end else { continue };
            let needs_summary =
                summarized.is_none() && !self.state.segments[index].damage().is_present();
            if needs_summary {
                self.state.segments[index].store_summary(end);
            }
        }

        self.state.retry_repairs();
        self.state.damage.ends_at_ticks = [self.state.log_end; 2];
        Ok(())
    }

    /// Notices at a start that the oldest segments are gone. The log's start is still that of `log-start-offset-checkpoint`.
    pub(super) fn find_lost_start(&mut self, first_base: i64, first_epoch: Option<EpochEntry>) {
        if mutants::is_active(Mutant::OverlookLostStart) {
            return;
        }

        let mut first_epoch = first_epoch.map(|entry| entry.start_offset);
        // A follower and a recovery see only the batches that compaction has left. Their first epoch shows a loss, but the log
        // may have begun earlier.
        if self.state.config.compact && first_epoch.is_some_and(|offset| offset < first_base) {
            first_epoch = Some(0);
        }
        let Some(offsets) = self.state.start.find_lost(first_base, first_epoch) else {
            return;
        };

        self.state.report_damage(&format!(
            "This replica of {} is missing the {}: its oldest segment files are gone from {}. The broker asks the other replicas for them.",
            self.state.name,
            describe_offsets(&offsets),
            self.state.dir.display()
        ));
    }
}
