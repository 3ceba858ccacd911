//! Derives indexes and the state of the producers from the batches again, away from the log's owner. No data file changes.

use std::ops::Range;
use std::path::PathBuf;

use broker_common::log_files::Continuity;
use proto::records::Batch;

use super::RepairOutcome;
use super::install::on_repair_failed;
use super::pieces::{READ_BYTES, RebuildError};
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::missing::{RepairState, describe_offsets};
use crate::log::partition_log::Log;
use crate::log::partition_log::install::Replayed;
use crate::log::segment::batches::marker_of;
use crate::log::segment::scan::Step;
use crate::log::segment::{REPAIRED, Segment, file_name};
use crate::log::state::producer::ProducerState;
use crate::log::state::replay::aborted_entry;
use crate::log::state::segments::Lineage;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Subject {
    /// The offset index and the time index of the last source.
    Indexes,
    /// The index of aborted transactions of the last source.
    Aborts,
    /// All that builds on these unread offsets.
    Producers(Range<i64>),
}

/// A closed segment to be read.
#[derive(Debug)]
struct Source {
    pub(in crate::log) serial: u64,
    pub(in crate::log) offsets: Range<i64>,
    size: u64,
}

/// The index of a source in the log, unless retention has deleted it.
#[derive(Debug, Clone, Copy)]
enum Place {
    At(usize),
    Deleted,
}

/// A truncation, a compaction or a repair has voided the derivation.
struct LogChanged;

#[derive(Debug)]
pub(super) struct Derivation {
    subject: Subject,
    pub(in crate::log) name: String,
    pub(in crate::log) dir: PathBuf,
    pub(in crate::log) lineage: Lineage,
    /// The segments from the log's first one on.
    sources: Vec<Source>,
    /// The index of the first source whose results are wanted. Earlier ones are read only if no snapshot replaces them.
    first_wanted: usize,
    /// Compaction may have passed the snapshots below this offset.
    pub(in crate::log) cleaned_to: i64,
    index_interval_bytes: u64,
}

#[derive(Debug)]
enum Output {
    /// A segment without data, whose indexes have temporary names.
    Indexes(Box<Segment>),
    /// The transactions of the wanted sources.
    Transactions(Vec<Replayed>),
}

#[derive(Debug)]
pub(super) struct Derived {
    plan: Derivation,
    output: Result<Output, RebuildError>,
}

impl Derivation {
    pub(super) fn of_indexes(log: &Log, index: usize) -> Self {
        Self::new(log, Subject::Indexes, index..index + 1)
    }

    pub(super) fn of_aborts(log: &Log, index: usize) -> Self {
        Self::new(log, Subject::Aborts, index..index + 1)
    }

    pub(super) fn of_producers(log: &Log, unread: Range<i64>) -> Self {
        // Any snapshot of a compacted log may have a transaction whose marker is removed by now.
        let is_compacted = log.state().may_be_compacted(log.log_start());
        let first =
            if is_compacted { 0 } else { log.state().segments.index_of(unread.start).unwrap_or(0) };
        let mut derivation =
            Self::new(log, Subject::Producers(unread), first..log.state().segments.active_index());
        if is_compacted {
            derivation.cleaned_to = i64::MAX;
        }
        derivation
    }

    fn new(log: &Log, subject: Subject, wanted: Range<usize>) -> Self {
        debug_assert!(
            wanted.end < log.state().segments.len(),
            "{}: only closed segments are read",
            log.name()
        );
        let sources =
            log.state().segments.range(..wanted.end).enumerate().map(|(index, segment)| Source {
                serial: segment.serial,
                offsets: segment.base_offset..log.state().end_of_segment(index),
                size: segment.size(),
            });
        Self {
            subject,
            name: log.name().to_owned(),
            dir: log.dir().to_owned(),
            lineage: log.state().segments.lineage(),
            sources: sources.collect(),
            first_wanted: wanted.start,
            cleaned_to: log.cleaned_to().unwrap_or(0),
            index_interval_bytes: log.config().index_interval_bytes,
        }
    }

    fn wanted(&self) -> &[Source] {
        &self.sources[self.first_wanted..]
    }

    pub(super) fn bytes(&self) -> u64 {
        self.wanted().iter().map(|source| source.size).sum()
    }

    fn temporary_path(&self, offset: i64, suffix: &str) -> PathBuf {
        self.dir.join(file_name(offset, suffix) + REPAIRED)
    }

    pub(super) fn run(self) -> Derived {
        let output = match self.subject {
            Subject::Indexes => self.write_indexes(&self.wanted()[0]),
            Subject::Aborts | Subject::Producers(_) => self.replay(),
        };
        Derived { plan: self, output }
    }

    /// Calls `visit` with the position of each batch of a source.
    fn read(
        &self,
        source: &Source,
        mut visit: impl FnMut(u64, &Batch<'_>) -> std::io::Result<()>,
    ) -> Result<(), RebuildError> {
        let base = source.offsets.start;
        let mut segment = Segment::to_read(&self.dir, base)?;
        let mut scanner = segment.scan(0).with_read_size(READ_BYTES);
        let mut continuity = Continuity::new(base, source.offsets.end);

        while scanner.position() < source.size {
            let Step::Intact(judged) = scanner.judge_next(&mut continuity, |_, _| true)? else {
                return Err(RebuildError::FurtherDamage(base));
            };
            let batch = scanner.batch(&judged)?.ok_or(RebuildError::FurtherDamage(base))?;
            visit(judged.position, &batch)?;
        }
        Ok(())
    }

    fn write_indexes(&self, source: &Source) -> Result<Output, RebuildError> {
        let mut rebuilt = Segment::create_as(&self.dir, source.offsets.start, REPAIRED, 0)?;
        self.read(source, |position, batch| {
            rebuilt.reindex(&batch.header, position, self.index_interval_bytes)
        })?;

        rebuilt.finish_reindex()?;
        rebuilt.files_to_sync()?.iter().try_for_each(file::UnsyncedFile::sync)?;
        Ok(Output::Indexes(Box::new(rebuilt)))
    }

    /// Loads the newest usable snapshot before the wanted sources. Returns the index of the source that follows it.
    fn load_snapshot(&self, producers: &mut ProducerState) -> std::io::Result<usize> {
        // A transaction in the snapshot before the first segment may have lost its marker with the deleted ones.
        for index in (1..=self.first_wanted).rev() {
            let offset = self.sources[index - 1].offsets.end;
            let is_current = offset >= self.cleaned_to || producers.outlasts_compaction(offset)?;
            if is_current && producers.load_snapshot(offset)?.is_ok() {
                return Ok(index);
            }
        }
        Ok(0)
    }

    fn replay(&self) -> Result<Output, RebuildError> {
        let mut producers = ProducerState::new(&self.name, &self.dir, &[]);
        let first = self.load_snapshot(&mut producers)?;

        let mut replayed = Vec::new();
        for (index, source) in self.sources.iter().enumerate().skip(first) {
            let mut aborted = Vec::new();
            self.read(source, |_, batch| {
                let completed = producers.apply(&batch.header, marker_of(batch).ok().flatten(), 0);
                aborted.extend(completed.and_then(aborted_entry));
                producers.forget_unreplicated();
                Ok(())
            })?;

            if index >= self.first_wanted {
                let end = source.offsets.end;
                producers.write_snapshot_to(&self.temporary_path(end, ".snapshot"))?;
                replayed.push(Replayed {
                    aborted,
                    stable_end: producers.first_unstable_offset().unwrap_or(end),
                });
            }
        }
        Ok(Output::Transactions(replayed))
    }

    /// Returns the present place of each wanted source.
    fn locate(&self, log: &Log) -> Result<Vec<Place>, LogChanged> {
        let is_same_subject = match &self.subject {
            Subject::Producers(unread) => {
                log.state().damage.unread.offsets().as_ref() == Some(unread)
            }
            Subject::Indexes | Subject::Aborts => true,
        };
        if self.lineage != log.state().segments.lineage() || !is_same_subject {
            return Err(LogChanged);
        }

        let locate = |source: &Source| match log.state().segments.index_of(source.offsets.start) {
            None => Ok(Place::Deleted),
            Some(index) if log.state().segments[index].serial == source.serial => {
                Ok(Place::At(index))
            }
            Some(_) => Err(LogChanged),
        };
        self.wanted().iter().map(locate).collect()
    }

    /// Stores the transactions. Returns false if the disk has no room, or the rest of the log has damage.
    fn store(
        &self,
        log: &mut Log,
        places: &[Place],
        replayed: &[Replayed],
        now_ms: i64,
    ) -> Result<bool, LogError> {
        for (place, replayed) in places.iter().zip(replayed) {
            let Place::At(index) = *place else { continue };
            let snapshot = self.temporary_path(log.state().end_of_segment(index), ".snapshot");
            let is_stale = self.subject != Subject::Aborts;
            if !log.install_transactions(index, replayed, &snapshot, is_stale)? {
                return Ok(false);
            }
        }
        if self.subject == Subject::Aborts {
            return Ok(true);
        }

        // The rest was appended since the plan, or is small.
        let end = self.sources.last().map_or(0, |source| source.offsets.end);
        let first = log.state().segments.index_of(end).unwrap_or(0);
        log.replay_rest(first, now_ms)
    }
}

impl Drop for Derivation {
    fn drop(&mut self) {
        for source in self.wanted() {
            let Range { start, end } = source.offsets;
            for (offset, suffix) in
                [(start, ".log"), (start, ".index"), (start, ".timeindex"), (end, ".snapshot")]
            {
                // The next start removes what stays.
                let _ = file::remove_if_exists(&self.temporary_path(offset, suffix));
            }
        }
    }
}

impl Derived {
    pub(in crate::log) fn offsets(&self) -> Range<i64> {
        self.plan.sources.last().map_or(0..0, |source| source.offsets.clone())
    }

    /// Takes the results into the log, on its owner's thread.
    pub(super) fn apply_to(self, log: &mut Log, now_ms: i64) -> Result<RepairOutcome, LogError> {
        let Ok(places) = self.plan.locate(log) else {
            return Ok(RepairOutcome::Changed);
        };
        let was_wrong = places.iter().any(|place| {
            let Place::At(index) = place else { return false };
            let damage = log.state().segments[*index].damage();
            damage.needs_indexes() || damage.has_wrong_txn_index()
        });
        let offsets = describe_offsets(&self.offsets());

        match self.output {
            Ok(Output::Indexes(mut rebuilt)) => {
                if let [Place::At(index)] = places[..] {
                    log.install_indexes(index, &mut rebuilt)?;
                }
            }
            Ok(Output::Transactions(replayed)) => {
                if !self.plan.store(log, &places, &replayed, now_ms)? {
                    return Ok(RepairOutcome::LOG_STALLED);
                }
            }
            Err(error) => {
                if on_repair_failed(log, error) == Some(RepairState::WaitsForRoom) {
                    tracing::warn!(
                        "[{}] A new index waits for free space in {}",
                        log.name(),
                        log.dir().display()
                    );
                }
                return Ok(RepairOutcome::LOG_STALLED);
            }
        }

        if !was_wrong {
            return Ok(RepairOutcome::Changed);
        }
        log.state().report_progress(&format!(
            "The broker has written the indexes for the {offsets} of {} again.",
            log.name()
        ));
        Ok(RepairOutcome::Healed)
    }
}
