//! The state that a log derives from its files: segments, producers, leader epochs, its start and its damage.

pub(super) mod cut;
pub(super) mod damage;
pub(super) mod deletions;
pub(super) mod epoch;
pub(super) mod exclusion;
pub(super) mod known_producers;
pub(super) mod producer;
pub(super) mod replay;
pub(super) mod resume;
pub(super) mod retries;
pub(super) mod segments;
pub(super) mod start;

use std::io;
use std::path::PathBuf;

use super::files::config::LogConfig;
use super::files::markers::{self, Marker};
use damage::LogDamage;
use deletions::Purged;
use epoch::{EpochFile, LeaderEpochs};
use producer::ProducerState;
use segments::Segments;
use start::LogStart;

/// The contents of a log. Recovery builds this value, and from then on only its log changes it. Jobs read it as their view.
#[derive(Debug)]
pub(crate) struct LogState {
    pub(super) name: String,
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    pub(super) segments: Segments,
    pub(super) producers: ProducerState,
    pub(super) epochs: LeaderEpochs,
    pub(super) epoch_file: EpochFile,
    pub(super) log_end: i64,
    /// everything below was compacted once
    pub(super) cleaned_to: Option<i64>,
    pub(super) purged: Purged,
    pub(super) start: LogStart,
    pub(super) damage: LogDamage,
}

impl LogState {
    pub(crate) fn set_cleaned_to(&mut self, offset: Option<i64>) {
        if offset.is_some_and(|to| to > self.log_end) {
            tracing::warn!(
                "[{}] cleaner-offset-checkpoint has offset {}, but the log ends at {}: all of it is compacted again",
                self.name,
                offset.unwrap_or_default(),
                self.log_end
            );
        }
        self.cleaned_to = offset.filter(|to| *to <= self.log_end);
    }

    /// Lets the next compaction begin at the log's start, if the cleaner's checkpoint may be older than a combination with
    /// another replica. That raises the end of the purged deletions to the checkpoint at least, whereas a compaction leaves this
    /// end below its own offset.
    pub(super) fn forget_outdated_cleaned_to(&mut self) {
        let is_outdated = self.cleaned_to.is_some_and(|to| to <= self.purged.end());
        if is_outdated && self.config.compact {
            self.cleaned_to = self.cleaned_to.map(|to| to.min(self.log_start()));
        }
    }

    pub(super) fn log_start(&self) -> i64 {
        self.start.own()
    }

    pub(super) fn first_offset(&self) -> i64 {
        self.start.first()
    }

    pub(super) fn first_segment(&self) -> i64 {
        self.segments.front().map_or(self.log_start(), |first| first.base_offset)
    }

    /// Stores that the segments below an offset are deleted on purpose.
    pub(super) fn store_start(&mut self, offset: i64) -> io::Result<()> {
        let former = self.start.recorded().map(Marker::LogStart);
        markers::replace(&self.dir, former, Some(Marker::LogStart(offset)))?;
        self.start.on_recorded(offset);
        self.segments.note_dir_changed();
        Ok(())
    }
}
