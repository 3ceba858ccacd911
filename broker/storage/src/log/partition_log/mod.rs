//! The log of one partition: its state, what is known of its offsets, and rolling.
//! Mirrors Java's `UnifiedLog`.
//!
//! **After a failed write or fsync the log takes no append until it is opened again**
//! (KAFKA-10778): what is on the disk is no longer known.

pub(super) mod aborts;
mod adopted;
pub(super) mod append;
pub(super) mod checked_read;
pub(super) mod commit_note;
pub(super) mod compaction;
mod damage;
pub(super) mod flush;
mod full_disk;
pub(super) mod install;
mod invariants;
mod limit;
pub(super) mod offer;
pub(super) mod read;
mod restored;
mod resume;
mod retention;
pub(super) mod set_aside;
mod sole_isr;
mod start;
mod sync_note;
pub(super) mod tail;
pub(super) mod truncate;

use std::io;
use std::path::Path;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::EpochEntry;
use proto::records::BatchHeader;
use proto_runtime::metrics::Latency;

use super::files::config::LogConfig;
use super::files::error::LogError;
use super::files::file;
use super::segment::{Segment, damaged_path, file_name};
use super::state::LogState;
use super::state::known_producers::KnownProducers;
use super::state::producer::Producer;
use super::state::resume::Resume;
use crate::mutants::{self, Mutant};
use flush::FlushJob;
use full_disk::FreeSpace;
use restored::Unconfirmed;
use set_aside::SetAsideState;
use sole_isr::SoleIsr;
use sync_note::SyncNote;
use tail::Durable;

/// The offsets of a partition that others ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Offsets {
    pub log_start: i64,
    pub last_stable: i64,
    pub high_watermark: i64,
    pub log_end: i64,
    pub recovery_point: i64,
}

#[derive(Debug)]
pub struct Log {
    state: LogState,
    high_watermark: i64,
    /// everything below is on stable storage
    recovery_point: i64,
    durable: Durable,
    resume: Resume,
    poisoned: bool,
    free_space: FreeSpace,
    set_aside: SetAsideState,
    last_flush_ms: i64,
    /// Until the recovery point is here, each flush syncs the directory, because it may overtake the first one that does.
    dir_sync_end: i64,
    sole_isr: SoleIsr,
    sync_note: SyncNote,
    unconfirmed: Option<Unconfirmed>,
    is_adopted: bool,
    /// The load has cut or hidden more than an interrupted write.
    has_lost_at_load: bool,
    /// a flush of everything below this offset was requested
    flush_asked: i64,
    /// flushes that rolling and `flush.ms` asked for
    flush_jobs: Vec<FlushJob>,
    /// how long flushes take, for the metrics
    flush_times: Option<Arc<Latency>>,
}

/// Whether a producer's transaction is open in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerTxnStatus {
    InTransaction,
    /// with where its last one ended
    Outside(Option<i64>),
}

impl Log {
    /// Takes a recovered state into service. Nothing in it counts as committed yet.
    pub(super) fn new(state: LogState, recovery_point: i64, resume: Resume, now_ms: i64) -> Self {
        debug_assert!(recovery_point <= state.log_end, "{}: {recovery_point}", state.name);

        let log = Self {
            high_watermark: state.log_start(),
            free_space: FreeSpace { written_end: state.log_end, ..FreeSpace::default() },
            state,
            recovery_point,
            durable: Durable::default(),
            resume,
            poisoned: false,
            set_aside: SetAsideState::default(),
            last_flush_ms: now_ms,
            dir_sync_end: 0,
            sole_isr: SoleIsr::default(),
            sync_note: SyncNote::default(),
            unconfirmed: None,
            is_adopted: false,
            has_lost_at_load: false,
            flush_asked: recovery_point,
            flush_jobs: Vec::new(),
            flush_times: None,
        };
        log.assert_layout();
        log
    }

    /// Returns the view from which jobs plan their work.
    pub(crate) fn state(&self) -> &LogState {
        &self.state
    }

    #[cfg(test)]
    pub(super) fn state_mut(&mut self) -> &mut LogState {
        &mut self.state
    }

    /// `topic-partition`.
    pub fn name(&self) -> &str {
        &self.state.name
    }

    pub fn dir(&self) -> &Path {
        &self.state.dir
    }

    pub fn config(&self) -> &LogConfig {
        &self.state.config
    }

    pub fn set_config(&mut self, config: LogConfig) {
        self.state.config = config;
    }

    pub fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    pub fn log_end(&self) -> i64 {
        self.state.log_end
    }

    pub fn log_start(&self) -> i64 {
        self.state.start.own()
    }

    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// End of the records that read_committed consumers may read.
    pub fn last_stable(&self) -> i64 {
        match self.state.producers.first_unstable_offset() {
            Some(_) if mutants::is_active(Mutant::ReadUndecided) => self.high_watermark,
            Some(first) => first.max(self.log_start()).min(self.high_watermark),
            None => self.high_watermark,
        }
    }

    pub fn offsets(&self) -> Offsets {
        Offsets {
            log_start: self.log_start(),
            last_stable: self.last_stable(),
            high_watermark: self.high_watermark,
            log_end: self.state.log_end,
            recovery_point: self.recovery_point,
        }
    }

    /// Bytes in all segments.
    pub fn size(&self) -> u64 {
        self.state.segments.iter().map(Segment::size).sum()
    }

    /// Returns the bytes of the segment with this offset, and of all later ones.
    pub(crate) fn size_from(&self, offset: i64) -> u64 {
        let first = self.state.segments.index_of(offset).unwrap_or(0);
        self.state.segments.range(first..).map(Segment::size).sum()
    }

    /// Base offset of the first segment.
    pub fn first_segment(&self) -> i64 {
        self.state.first_segment()
    }

    pub fn segment_count(&self) -> usize {
        self.state.segments.len()
    }

    pub fn leader_epochs(&self) -> &[EpochEntry] {
        self.state.epochs.entries()
    }

    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.state.epochs.latest().map(|e| e.epoch)
    }

    /// The epoch that wrote the last record: a leader that has written nothing leaves none here.
    pub fn last_record_epoch(&self) -> Option<LeaderEpoch> {
        (self.state.log_end > self.log_start())
            .then(|| self.state.epochs.epoch_for(self.state.log_end - 1))?
    }

    /// OffsetForLeaderEpoch: the largest epoch at or below this one, and the offset it ends at.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, i64)> {
        self.state.epochs.end_offset_for(epoch, self.state.log_end)
    }

    /// Producers with state here (DescribeProducers).
    pub fn active_producers(&self) -> impl Iterator<Item = (i64, &Producer)> {
        self.state.producers.producers().iter().map(|(id, p)| (*id, p))
    }

    /// Transaction status of a producer in this log.
    pub fn txn_status(&self, producer_id: i64) -> ProducerTxnStatus {
        let producer = self.state.producers.producers().get(&producer_id);
        match producer.and_then(|producer| producer.txn_first_offset) {
            Some(_) => ProducerTxnStatus::InTransaction,
            None => ProducerTxnStatus::Outside(producer.and_then(|producer| producer.last_marker)),
        }
    }

    /// Transaction status of a producer whose batch waits for the coordinator's verification, unless its
    /// transaction is open.
    pub fn begin_verification(&mut self, header: &BatchHeader) -> ProducerTxnStatus {
        let id = header.producer_id;
        let status = self.txn_status(id);
        if status != ProducerTxnStatus::InTransaction {
            let epoch = header.producer_epoch;
            let first = header.base_sequence;
            self.state.producers.begin_verification(id, epoch, first);
        }
        status
    }

    /// A new leader records where its epoch begins.
    pub fn start_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.check_usable()?;
        self.state.epochs.assign(epoch, self.state.log_end);
        Ok(())
    }

    /// Sets the high watermark, within the log; returns it.
    pub fn set_high_watermark(&mut self, offset: i64) -> i64 {
        self.high_watermark = offset.clamp(self.log_start(), self.state.log_end);
        self.state.producers.on_high_watermark(self.high_watermark);
        self.assert_offsets();
        self.high_watermark
    }

    /// Adjusts to a wall clock that was set forward by `by_ms`.
    pub fn on_clock_jump(&mut self, by_ms: i64, now_ms: i64) {
        self.state.producers.on_clock_jump(by_ms, now_ms);
    }

    pub fn expire_producers(&mut self, now_ms: i64) {
        self.state.producers.expire(now_ms, self.state.config.producer_id_expiration_ms);
    }

    /// Passes a result on; an I/O error stops all further appends.
    pub(super) fn poison_on_error<T>(&mut self, result: io::Result<T>) -> Result<T, LogError> {
        result.map_err(|e| {
            self.poisoned = true;
            tracing::error!(
                "{} in {}: it takes no further appends: {e}",
                self.state.name,
                self.state.dir.display()
            );
            LogError::Io(e)
        })
    }

    /// Refuses further appends, because the log's directory has failed.
    pub fn poison(&mut self) {
        self.poisoned = true;
    }

    /// Whether appends are still taken.
    pub fn check_usable(&self) -> Result<(), LogError> {
        if self.poisoned {
            let dir = self.state.dir.display().to_string();
            return Err(LogError::Poisoned { partition: self.state.name.clone(), dir });
        }
        Ok(())
    }

    /// Spreads time-based rolls: a fixed share of `segment.jitter.ms` for each segment.
    fn roll_jitter_ms(&self, base_offset: i64) -> i64 {
        let max = self.state.config.segment_jitter_ms.min(self.state.config.segment_ms);
        if max <= 0 {
            return 0;
        }
        let seed = proto::checksum::crc32c_append(
            proto::checksum::crc32c(self.state.name.as_bytes()),
            &base_offset.to_be_bytes(),
        );
        i64::from(seed) % max
    }

    /// Rolls if the active segment cannot or should not take a batch of this size.
    fn maybe_roll(
        &mut self,
        size: usize,
        first_offset: i64,
        last_offset: i64,
        max_timestamp: i64,
        now_ms: i64,
    ) -> io::Result<()> {
        let max_bytes = self.state.config.segment_bytes;
        let max_index = self.state.config.segment_index_bytes;
        let max_ms = self.state.config.max_segment_ms();
        let jitter = self.roll_jitter_ms(self.state.segments.active().base_offset);
        // Each append renews the arrival of its whole segment. So a segment also has to end if the timestamps stand still.
        let uses_clock = self.state.config.is_kept_by_arrival(max_timestamp, now_ms);

        let active = self.state.segments.active_mut();
        let has_batches = active.size() > 0;
        let is_full = has_batches && active.size() + size as u64 > max_bytes;
        let is_old = has_batches
            && active.age_for_roll(now_ms, max_timestamp, uses_clock)?
                > max_ms.saturating_sub(jitter);
        if is_full || is_old || active.is_index_full(max_index) || !active.can_hold(last_offset) {
            self.roll(first_offset, now_ms)?;
        }
        Ok(())
    }

    /// Closes the active segment and starts a new one at `offset`, or at the log's end if that is
    /// higher.
    pub(super) fn roll(&mut self, offset: i64, now_ms: i64) -> io::Result<()> {
        let base = offset.max(self.state.log_end);
        let old_base = self.state.segments.active().base_offset;
        if base == old_base {
            // Only an empty segment ends where it began: its indexes are too small to hold an
            // entry. It is good enough as it is.
            return Ok(());
        }

        // After a kill, a start takes the new segment's name as proof that all earlier offsets were written.
        self.state.segments.active_mut().write_buffered()?;

        self.free_segment_names(base)?;
        let next = Segment::create(&self.state.dir, base, now_ms)?;
        let files = match self.state.segments.seal(self.flush_asked) {
            Ok(files) => files,
            // the active segment may grow beyond `base`, and a start would take the empty file for the log's end
            Err(error) => return next.remove().and(Err(error)),
        };

        self.flush_asked = base;
        // A truncation in a gap of compaction leaves the log's end above its last batch.
        if self
            .state
            .segments
            .active_mut()
            .find_end()
            .is_ok_and(|end| end.is_some_and(|end| end.offset == base))
        {
            self.state.segments.active_mut().write_end_note();
            self.state.segments.active_mut().store_summary(base);
        }

        let note = self.commit_note();
        self.state.segments.active_mut().close_handles();
        self.state.segments.push(next);
        self.renew_commit_note(note);
        self.state.producers.set_map_end_offset(base);

        let snapshot = self.state.producers.take_snapshot()?;
        let mut job = self.plan_files(files, base);
        job.paths.extend(snapshot);
        job.dir = Some(self.state.dir.clone());
        self.flush_jobs.push(job);

        tracing::info!("[{}] Rolled new log segment at offset {base}", self.state.name);
        Ok(())
    }

    /// Removes the files that have the names of a new segment at `base`. A data file with records is renamed instead.
    fn free_segment_names(&self, base: i64) -> io::Result<()> {
        // Premise: a file with the name of the new segment has no records. Other records are kept.
        let data = self.state.dir.join(file_name(base, ".log"));
        if file::DataFile::at_path(data.clone())?.len() > 0 {
            let kept = damaged_path(&data, base, 0);
            tracing::warn!(
                "{} is in the way of a new segment, and is kept as {}",
                data.display(),
                kept.display()
            );
            file::rename_if_exists(&data, &kept)?;
        }

        for suffix in [".log", ".index", ".timeindex", ".txnindex"] {
            let path = self.state.dir.join(file_name(base, suffix));
            if file::remove_if_exists(&path)? {
                tracing::warn!(
                    "Newly rolled segment file {} already exists; deleting it first",
                    path.display()
                );
            }
        }
        Ok(())
    }

    /// Counts this log's producers together with those of other logs.
    pub fn set_producer_counter(&mut self, all: Arc<KnownProducers>) {
        self.state.producers.count_with(all);
    }

    /// Copies the state that is not in the records from `other`, which this log replaces at the end of a move.
    pub fn inherit_state_from(&mut self, other: &Self) -> Result<(), LogError> {
        self.state.config = other.state.config.clone();
        self.state.cleaned_to = other.state.cleaned_to;
        self.flush_times = other.flush_times.clone();
        self.sole_isr = other.sole_isr;
        self.sync_note.was_whole = other.sync_note.was_whole;
        self.set_aside = other.set_aside;
        self.state.start.on_requested(other.state.start.requested());
        self.state.producers.count_as(&other.state.producers);

        for entry in other.state.epochs.entries() {
            // a leader that wrote nothing in its epoch has left an entry
            if self.latest_epoch().is_none_or(|own| own < entry.epoch) {
                self.state.epochs.assign(entry.epoch, entry.start_offset);
            }
        }

        self.state.purged.note_kept(other.state.purged.kept_bytes, &self.state.dir);
        self.state.purged.raise(other.state.purged.end(), &self.state.dir);
        if let Some(missed) = other.state.damage.missed.offsets() {
            self.state.damage.missed.add(&missed, &self.state.dir)?;
        }

        self.free_space.broker = other.free_space.broker;
        self.set_high_watermark(other.high_watermark);
        self.advance_log_start(other.log_start())?;
        if !self.store_shared_start(other.is_shortened().then(|| other.shared_start()))? {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        Ok(())
    }

    /// Updates all paths after the log's folder was renamed to `dir`.
    pub fn set_dir(&mut self, dir: &Path) {
        self.state.dir = dir.to_owned();
        self.state.segments.set_dir(dir);
        self.state.producers.set_dir(dir);
        self.state.epoch_file.set_dir(dir);

        // Queued flushes have the former paths, so one new job replaces them.
        if !std::mem::take(&mut self.flush_jobs).is_empty() {
            self.state.segments.note_dir_changed();
            // where that fails, the log takes nothing more and says so
            let job = self.flush_job().ok().flatten();
            self.flush_jobs.extend(job);
        }
    }

    /// Returns whether the load has cut or hidden more than an interrupted write. Other replicas may have those records.
    pub fn has_lost_at_load(&self) -> bool {
        self.has_lost_at_load
    }

    /// Notes whether the start has found a loss. An earlier finding stays.
    pub(crate) fn note_lost_at_load(&mut self, has_lost: bool) {
        self.has_lost_at_load |= has_lost;
    }
}
