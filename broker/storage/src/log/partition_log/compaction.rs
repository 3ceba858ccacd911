//! Operations of a log's owner for the cleaner: it describes the log, and takes new segments in. Mirrors
//! `replaceSegments` of Java's `LocalLog`.

use std::ops::Range;
use std::path::PathBuf;

use super::Log;
use crate::log::files::config::LogConfig;
use crate::log::files::error::LogError;
use crate::log::segment::Segment;
use crate::log::segment::txn_index::TxnChecksum;
use crate::log::segment::views::SealedSegment;
use crate::log::state::exclusion::{JobKind, Rewrites};
use crate::log::state::segments::Lineage;

/// The description of a log that its owner gives to the cleaner.
#[derive(Debug, Clone)]
pub struct LogSummary {
    pub dir: PathBuf,
    pub config: LogConfig,
    pub log_start: i64,
    /// everything below was compacted once
    pub first_dirty: i64,
    pub last_stable: i64,
    /// everything below is on stable storage
    pub recovery_point: i64,
    /// where the active segment begins
    pub active: i64,
    pub segments: Vec<SealedSegment>,
    /// The size of the tombstones and markers that the last compaction has kept.
    pub deletion_bytes: u64,
    /// The checksums of all indexes of aborted transactions, the active one's included, if each has one.
    pub(in crate::log) txn_checksums: Option<Vec<TxnChecksum>>,
    pub(in crate::log) lineage: Lineage,
    pub(crate) rewrites: Rewrites,
}

/// A segment that takes the place of others.
#[derive(Debug)]
pub struct CleanedSegment {
    pub(in crate::log) replaces: Vec<SealedSegment>,
    /// more than one only if the records do not fit into one
    pub(in crate::log) segments: Vec<Segment>,
    /// where what it replaces ended
    pub end: i64,
    /// The offset after the last tombstone or marker that this compaction has purged so far.
    pub(in crate::log) purged_end: i64,
    /// A replica may not have the deletions that were purged from these segments.
    pub(in crate::log) purges_held: bool,
}

impl Log {
    /// Describes the log for the cleaner's choice of what to compact.
    pub fn summary(&self) -> LogSummary {
        let sealed = self.state.segments.active_index();
        let segments = self.state.segments.iter().take(sealed);
        LogSummary {
            dir: self.state.dir.clone(),
            config: self.state.config.clone(),
            log_start: self.log_start(),
            first_dirty: self.first_dirty(),
            last_stable: self.stable_end(),
            recovery_point: self.recovery_point,
            active: self.state.segments[sealed].base_offset,
            segments: segments.map(|segment| segment.describe()).collect(),
            deletion_bytes: self.state.purged.kept_bytes,
            txn_checksums: self
                .state
                .segments
                .iter()
                .map(|segment| segment.txns.checksum())
                .collect(),
            lineage: self.state.segments.lineage(),
            rewrites: self.state.rewrites(),
        }
    }

    /// As [`Self::summary`], but the range to compact ends before a segment whose roll is still being flushed. To replace that
    /// segment, the shard would have to sync it first.
    pub(crate) fn summary_to_compact(&self) -> LogSummary {
        let mut summary = self.summary();
        if let Some(unflushed) = self.state.segments.notes_below(summary.active).first() {
            summary.last_stable = summary.last_stable.min(unflushed.base_offset);
        }
        summary
    }

    /// Returns whether the log was neither truncated nor copied again since the summary.
    fn continues(&self, summary: &LogSummary) -> bool {
        self.state.segments.lineage() == summary.lineage
            && self.state.rewrites() == summary.rewrites
    }

    /// End of the records that no truncation can remove. If the log was opened with uncommitted records, any transaction
    /// marker among them may still be truncated. The transaction's records would then be unreadable, and the older values
    /// that they replaced would be gone.
    fn stable_end(&self) -> i64 {
        if self.high_watermark < self.state.producers.ends_known_from() {
            self.first_dirty()
        } else {
            self.last_stable()
        }
    }

    /// Everything below was compacted once.
    pub fn first_dirty(&self) -> i64 {
        let cleaned = self.state.cleaned_to.filter(|to| *to <= self.state.log_end);
        cleaned.map_or(self.log_start(), |to| to.max(self.log_start()))
    }

    /// Where `cleaner-offset-checkpoint` says that compaction is; `None` where it has no entry.
    pub fn cleaned_to(&self) -> Option<i64> {
        self.state.cleaned_to
    }

    /// Records that the log is compacted up to `offset`, unless it was truncated or replaced since the summary.
    pub fn record_cleaned(&mut self, summary: &LogSummary, offset: i64, deletion_bytes: u64) {
        if self.continues(summary) {
            self.state.purged.note_kept(deletion_bytes, &self.state.dir);
            self.state.cleaned_to = Some(offset);
        }
    }

    /// Replaces segments by their compacted version. Returns false if they have changed since the summary, or if the log was
    /// truncated, replaced or found damaged.
    ///
    /// Premise: the log still has the segments that the compaction has read, with the newer records that replace the removed ones.
    pub fn install_cleaned(
        &mut self,
        summary: &LogSummary,
        cleaned: CleanedSegment,
    ) -> Result<bool, LogError> {
        self.check_usable()?;
        let Some(replaced) = self.replaced_range(summary, &cleaned) else {
            return Ok(false);
        };

        if cleaned.purges_held {
            let stored = self.state.purged.raise_durably(cleaned.purged_end, &self.state.dir);
            if self.is_out_of_room(&stored) {
                return Ok(false);
            }
            self.poison_on_error(stored)?;
        }

        for base in cleaned.segments.iter().map(|segment| segment.base_offset) {
            if !self.state.producers.outlasts_compaction(base)? {
                self.state.producers.remove_snapshot(base)?;
            }
        }

        self.state.purged.raise(cleaned.purged_end, &self.state.dir);
        let done = self.state.segments.replace(
            replaced,
            cleaned.segments,
            None,
            &mut self.state.producers,
        );
        self.poison_on_error(done)?;
        self.assert_layout();
        Ok(true)
    }

    fn replaced_range(
        &self,
        summary: &LogSummary,
        cleaned: &CleanedSegment,
    ) -> Option<Range<usize>> {
        // Damage that was found meanwhile must stay visible.
        if !self.continues(summary) || !self.state.allows(JobKind::Compaction) {
            return None;
        }

        let base = cleaned.segments.first()?.base_offset;
        let first = self.state.segments.iter().position(|s| s.base_offset == base)?;
        let replaced = first..first + cleaned.replaces.len();
        // the active one is never among them
        if replaced.end >= self.state.segments.len() {
            return None;
        }

        let segments = self.state.segments.range(replaced.clone());
        let mut pairs = segments.zip(&cleaned.replaces);
        pairs.all(|(is, was)| is_same_segment(is, was)).then_some(replaced)
    }

    /// Whether everything that the summary names from this offset on is still there.
    pub fn matches_summary(&self, summary: &LogSummary, from: i64) -> bool {
        let is_there =
            |was: &SealedSegment| self.state.segments.iter().any(|is| is_same_segment(is, was));
        let mut named = summary.segments.iter().filter(|s| s.base_offset >= from);
        self.continues(summary) && named.all(is_there)
    }

    pub fn set_cleaned_to(&mut self, offset: Option<i64>) {
        self.state.set_cleaned_to(offset);
    }
}

fn is_same_segment(is: &Segment, was: &SealedSegment) -> bool {
    is.base_offset == was.base_offset && is.size() == was.size
}
