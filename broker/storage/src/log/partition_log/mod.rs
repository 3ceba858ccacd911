//! The log of one partition: its state, what is known of its offsets, and rolling.
//! Mirrors Java's `UnifiedLog`.
//!
//! **After a failed write or fsync the log takes no append until it is opened again**
//! (KAFKA-10778): what is on the disk is no longer known.

pub(super) mod aborts;
pub(super) mod append;
pub(super) mod checked_read;
pub(super) mod commit_note;
pub(super) mod compaction;
mod damage;
pub(super) mod flush;
pub(super) mod full_disk;
pub(super) mod install;
mod invariants;
mod limit;
pub(super) mod offer;
pub(super) mod read;
mod resume;
mod retention;
pub(super) mod set_aside;
pub(super) mod sole_isr;
mod start;
mod truncate;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::EpochEntry;
use proto::records::BatchHeader;
use proto_runtime::metrics::Latency;

use super::files::config::LogConfig;
use super::files::error::LogError;
use super::files::file;
use super::segment::{Segment, damaged_path, file_name};
use super::state::damage::LogDamage;
use super::state::deletions::Purged;
use super::state::epoch::{EpochFile, LeaderEpochs};
use super::state::known_producers::KnownProducers;
use super::state::producer::{Producer, ProducerState};
use super::state::resume::Resume;
use super::state::segments::Segments;
use super::state::start::LogStart;
use crate::mutants::{self, Mutant};
use flush::FlushJob;
use full_disk::FreeSpace;
use set_aside::SetAsideState;
use sole_isr::SoleIsr;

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
    pub(super) name: String,
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    pub(super) segments: Segments,
    pub(super) producers: ProducerState,
    pub(super) epochs: LeaderEpochs,
    pub(super) epoch_file: EpochFile,
    pub(super) log_end: i64,
    pub(super) high_watermark: i64,
    /// everything below is on stable storage
    pub(super) recovery_point: i64,
    pub(super) resume: Resume,
    pub(super) poisoned: bool,
    pub(super) free_space: FreeSpace,
    pub(super) set_aside: SetAsideState,
    pub(super) last_flush_ms: i64,
    /// The start has rebuilt the leader epochs from the batches, so they have none that lies in a hole.
    pub(super) has_rebuilt_epochs: bool,
    /// Until the recovery point is here, each flush syncs the directory, because it may overtake the first one that does.
    pub(super) dir_sync_end: i64,
    /// everything below was compacted once
    pub(super) cleaned_to: Option<i64>,
    pub(super) purged: Purged,
    pub(super) sole_isr: SoleIsr,
    pub(super) start: LogStart,
    /// The load has cut or hidden more than an interrupted write.
    pub(crate) has_lost_at_load: bool,
    pub(super) damage: LogDamage,
    /// a flush of everything below this offset was requested
    pub(super) flush_asked: i64,
    /// flushes that rolling and `flush.ms` asked for
    pub(super) flush_jobs: Vec<FlushJob>,
    /// how long flushes take, for the metrics
    pub(super) flush_times: Option<Arc<Latency>>,
}

/// Whether a producer's transaction is open in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerTxnStatus {
    InTransaction,
    /// with where its last one ended
    Outside(Option<i64>),
}

impl Log {
    /// `topic-partition`.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    pub fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    pub fn log_end(&self) -> i64 {
        self.log_end
    }

    pub fn log_start(&self) -> i64 {
        self.start.own()
    }

    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// End of the records that read_committed consumers may read.
    pub fn last_stable(&self) -> i64 {
        match self.producers.first_unstable_offset() {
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
            log_end: self.log_end,
            recovery_point: self.recovery_point,
        }
    }

    /// Bytes in all segments.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(Segment::size).sum()
    }

    /// Base offset of the first segment.
    pub fn first_segment(&self) -> i64 {
        self.segments.front().map_or(self.log_start(), |s| s.base_offset)
    }

    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    pub fn leader_epochs(&self) -> &[EpochEntry] {
        self.epochs.entries()
    }

    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest().map(|e| e.epoch)
    }

    /// The epoch that wrote the last record: a leader that has written nothing leaves none here.
    pub fn last_record_epoch(&self) -> Option<LeaderEpoch> {
        (self.log_end > self.log_start()).then(|| self.epochs.epoch_for(self.log_end - 1))?
    }

    /// OffsetForLeaderEpoch: the largest epoch at or below this one, and the offset it ends at.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, i64)> {
        self.epochs.end_offset_for(epoch, self.log_end)
    }

    /// Producers with state here (DescribeProducers).
    pub fn active_producers(&self) -> impl Iterator<Item = (i64, &Producer)> {
        self.producers.producers().iter().map(|(id, p)| (*id, p))
    }

    /// Transaction status of a producer in this log.
    pub fn txn_status(&self, producer_id: i64) -> ProducerTxnStatus {
        let producer = self.producers.producers().get(&producer_id);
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
            self.producers.begin_verification(id, epoch, first);
        }
        status
    }

    /// A new leader records where its epoch begins.
    pub fn start_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.check_usable()?;
        self.epochs.assign(epoch, self.log_end);
        Ok(())
    }

    /// Sets the high watermark, within the log; returns it.
    pub fn set_high_watermark(&mut self, offset: i64) -> i64 {
        self.high_watermark = offset.clamp(self.log_start(), self.log_end);
        self.producers.on_high_watermark(self.high_watermark);
        self.assert_offsets();
        self.high_watermark
    }

    /// Adjusts to a wall clock that was set forward by `by_ms`.
    pub fn on_clock_jump(&mut self, by_ms: i64, now_ms: i64) {
        self.producers.on_clock_jump(by_ms, now_ms);
    }

    pub fn expire_producers(&mut self, now_ms: i64) {
        self.producers.expire(now_ms, self.config.producer_id_expiration_ms);
    }

    /// Passes a result on; an I/O error stops all further appends.
    pub(super) fn poison_on_error<T>(&mut self, result: io::Result<T>) -> Result<T, LogError> {
        result.map_err(|e| {
            self.poisoned = true;
            tracing::error!(
                "{} in {}: it takes no further appends: {e}",
                self.name,
                self.dir.display()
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
            let dir = self.dir.display().to_string();
            return Err(LogError::Poisoned { partition: self.name.clone(), dir });
        }
        Ok(())
    }

    /// Spreads time-based rolls: a fixed share of `segment.jitter.ms` for each segment.
    fn roll_jitter_ms(&self, base_offset: i64) -> i64 {
        let max = self.config.segment_jitter_ms.min(self.config.segment_ms);
        if max <= 0 {
            return 0;
        }
        let seed = proto::checksum::crc32c_append(
            proto::checksum::crc32c(self.name.as_bytes()),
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
        let max_bytes = self.config.segment_bytes;
        let max_index = self.config.segment_index_bytes;
        let max_ms = self.config.max_segment_ms();
        let jitter = self.roll_jitter_ms(self.segments.active().base_offset);

        let active = self.segments.active_mut();
        let has_batches = active.size() > 0;
        let is_full = has_batches && active.size() + size as u64 > max_bytes;
        let is_old = has_batches
            && active.age_for_roll(now_ms, max_timestamp)? > max_ms.saturating_sub(jitter);
        if is_full || is_old || active.is_index_full(max_index) || !active.can_hold(last_offset) {
            self.roll(first_offset, now_ms)?;
        }
        Ok(())
    }

    /// Closes the active segment and starts a new one at `offset`, or at the log's end if that is
    /// higher.
    pub(super) fn roll(&mut self, offset: i64, now_ms: i64) -> io::Result<()> {
        let base = offset.max(self.log_end);
        let old_base = self.segments.active().base_offset;
        if base == old_base {
            // Only an empty segment ends where it began: its indexes are too small to hold an
            // entry. It is good enough as it is.
            return Ok(());
        }

        // After a kill, a start takes the new segment's name as proof that all earlier offsets were written.
        self.segments.active_mut().write_buffered()?;

        self.free_segment_names(base)?;
        let next = Segment::create(&self.dir, base, now_ms)?;
        let files = match self.segments.seal(self.flush_asked) {
            Ok(files) => files,
            // the active segment may grow beyond `base`, and a start would take the empty file for the log's end
            Err(error) => return next.remove().and(Err(error)),
        };

        self.flush_asked = base;
        // A truncation in a gap of compaction leaves the log's end above its last batch.
        if self
            .segments
            .active_mut()
            .find_end()
            .is_ok_and(|end| end.is_some_and(|end| end.offset == base))
        {
            self.segments.active_mut().write_end_note();
            self.segments.active_mut().store_summary(base);
        }

        let note = self.commit_note();
        self.segments.active_mut().close_handles();
        self.segments.push(next);
        self.renew_commit_note(note);
        self.producers.set_map_end_offset(base);

        let snapshot = self.producers.take_snapshot()?;
        let ticket = self.flush_ticket(base);
        self.flush_jobs.push(FlushJob {
            files,
            epochs: self.epoch_file.to_write(&self.epochs),
            paths: Vec::from_iter(snapshot),
            dir: Some(self.dir.clone()),
            ticket,
            times: self.flush_times.clone(),
        });

        tracing::info!("[{}] Rolled new log segment at offset {base}", self.name);
        Ok(())
    }

    /// Removes the files that have the names of a new segment at `base`. A data file with records is renamed instead.
    fn free_segment_names(&self, base: i64) -> io::Result<()> {
        // Premise: a file with the name of the new segment has no records. Other records are kept.
        let data = self.dir.join(file_name(base, ".log"));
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
            let path = self.dir.join(file_name(base, suffix));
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
        self.producers.count_with(all);
    }

    /// Returns how often a copy has replaced records since the log was opened.
    pub(crate) fn copy_count(&self) -> u32 {
        self.damage.copy_count
    }

    /// Copies the state that is not in the records from `other`, which this log replaces at the end of a move.
    pub fn inherit_state_from(&mut self, other: &Self) -> Result<(), LogError> {
        self.config = other.config.clone();
        self.flush_times = other.flush_times.clone();
        self.sole_isr = other.sole_isr;
        self.set_aside = other.set_aside;
        self.start.on_requested(other.start.requested());
        self.producers.count_as(&other.producers);

        for entry in other.epochs.entries() {
            // a leader that wrote nothing in its epoch has left an entry
            if self.latest_epoch().is_none_or(|own| own < entry.epoch) {
                self.epochs.assign(entry.epoch, entry.start_offset);
            }
        }

        self.purged.note_kept(other.purged.kept_bytes, &self.dir);
        self.purged.raise(other.purged.end(), &self.dir);
        if let Some(missed) = other.damage.missed.offsets() {
            self.damage.missed.add(&missed, &self.dir)?;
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
        self.dir = dir.to_owned();
        self.segments.set_dir(dir);
        self.producers.set_dir(dir);
        self.epoch_file.set_dir(dir);

        // Queued flushes have the former paths, so one new job replaces them.
        if !std::mem::take(&mut self.flush_jobs).is_empty() {
            self.segments.note_dir_changed();
            // where that fails, the log takes nothing more and says so
            let job = self.flush_job().ok().flatten();
            self.flush_jobs.extend(job);
        }
    }

    /// Returns whether the load has cut or hidden more than an interrupted write. Other replicas may have those records.
    pub fn has_lost_at_load(&self) -> bool {
        self.has_lost_at_load
    }
}
