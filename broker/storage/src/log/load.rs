//! Opening a partition's log: leftovers of interrupted work, index checks, recovery of what was not
//! flushed, producer state. Mirrors Java's `LogLoader`.
//!
//! After an unclean stop only what lies past the recovery point is read and checked.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::Continuity;

use super::config::LogConfig;
use super::damage::LogDamage;
use super::epoch::{EpochFile, LeaderEpochs};
use super::error::LogError;
use super::file;
use super::limit::SharedStart;
use super::partition_log::{Lineage, Log};
use super::producer::ProducerState;
use super::recover::{Recovery, Written};
use super::room::Room;
use super::segment::Segment;
use super::set_aside::{SetAsideState, remove_unfinished_cut};
use super::sole_isr::Alone;
use super::start::RecordedStart;
use super::swap::{base_offset_of, finish_swaps};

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

impl Log {
    /// Opens the log in `dir`, which exists; an empty directory becomes an empty log.
    pub fn load(dir: &Path, options: LoadOptions) -> Result<Self, LogError> {
        Self::load_observed(dir, options, None, &|_| true)
    }

    /// Loads a log, and fails when the observer says so. `cleaned_to` is from `cleaner-offset-checkpoint`.
    pub fn load_observed(
        dir: &Path,
        options: LoadOptions,
        cleaned_to: Option<i64>,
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
            cleaned_to,
            alone: Alone::default(),
            shared: SharedStart::find(&names),
            start: RecordedStart::find(&names),
            damage: LogDamage::default(),
            flush_asked: 0,
            flush_jobs: Vec::new(),
            flush_times: None,
        };

        let recovery = Recovery { stored_epochs: stored_epochs.entries(), now_ms, observer };
        log.open_segments(&names, clean, &recovery)?;
        if !clean {
            remove_unfinished_cut(dir);
            log.recover_unflushed(whole, &recovery)?;
        }

        let log_end = log.recover_log_end(clean, &recovery)?;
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
        log.find_lost_start(log_start, stored_epochs.earliest());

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
        log.set_cleaned_to(cleaned_to);
        log.find_suspects(&names)?;
        Ok(log)
    }

    fn open_segments(
        &mut self,
        names: &[String],
        clean: bool,
        recovery: &Recovery<'_>,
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
            let mut segment = Segment::open(&self.dir, base, recovery.now_ms)?;
            // A segment that reaches past the recovery point is recovered anyway, which rebuilds its indexes.
            let next = bases.range(base + 1..).next();
            let to_recover = !clean && next.is_none_or(|next| *next > self.recovery_point);
            if !to_recover && !segment.are_indexes_sane()? {
                tracing::warn!(
                    "[{}] Rebuilding the indexes of segment {base}, which are missing or damaged",
                    self.name
                );
                self.recover_segment(&mut segment, Written::Flushed, next.copied(), recovery)?;
                segment.finish_reindex()?;
            }
            self.segments.push_back(segment);
        }
        Ok(())
    }

    fn rebuild_epochs(&mut self) -> Result<(), LogError> {
        self.epochs.clear();
        for segment in &mut self.segments {
            let mut continuity = Continuity::new(segment.base_offset, i64::MAX);
            let mut scanner = segment.scan(0);
            while let Some(judged) = scanner.next_past_damage(&mut continuity)? {
                let header = judged.header;
                if header.magic >= 2 {
                    self.epochs.recover(LeaderEpoch(header.leader_epoch), header.offset);
                }
            }
            segment.close_handles();
        }
        Ok(())
    }
}
