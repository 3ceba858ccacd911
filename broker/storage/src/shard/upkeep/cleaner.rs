//! Threads that compact logs, the dirtiest first. Mirrors Java's `LogCleaner` and `LogCleanerManager`.
//!
//! They read and write files by themselves. A log's shard only describes it and takes new segments in, so that appends
//! and reads go on meanwhile. A log that cannot be compacted is set aside until its repair or the next start.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Volume;

use crate::log::{
    CleanError, CleanedSegment, CleanerHost, DirtyRange, FromFiles, HoldCost, Job, JobKind, LastOf,
    LogSummary, RetentionReport, Stats, file, last_of_producers, remove_unfinished,
};
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::cleaner::{Cleaner, Uncleanable};
use crate::shard::shared::settings::CleanerSettings;

/// Niceness of the cleaner threads.
const NICE: i32 = 10;

/// Bytes that are read or written between two looks at the clock and at what is wanted.
const BYTES_PER_STEP: usize = 128 << 10;

/// Metrics of compaction.
#[derive(Debug, Clone, Default)]
pub struct CleanerMetrics {
    /// threads that should run and do not
    pub dead_threads: usize,
    /// the last compaction of each thread, and how long it took
    pub last: Vec<(Stats, Duration)>,
    /// the largest share of a log that was not compacted yet, of those that can be
    pub max_dirty_ratio: f64,
    pub max_delay: Duration,
    pub since_last_run: Duration,
    /// partitions that are set aside, and their bytes to be compacted, by log directory
    pub uncleanable: BTreeMap<PathBuf, (usize, u64)>,
    /// bytes read and written
    pub io_bytes: u64,
}

/// A candidate for compaction.
struct DirtyLog<'a> {
    partition: &'a TopicPartition,
    summary: &'a LogSummary,
    dirty: DirtyRange,
}

/// A log as its shard describes it just before a compaction.
struct Described {
    summary: LogSummary,
    producers: HashMap<i64, LastOf>,
    purgeable_end: i64,
    has_damage: bool,
}

impl Shards {
    /// Logs are compacted by these settings from now on.
    pub fn configure_cleaner(&self, settings: CleanerSettings) -> io::Result<()> {
        let cleaner = self.cleaner();
        let mut state = cleaner.lock();
        state.settings = settings;
        state.throttled_until = None;
        cleaner.changed.notify_all();
        if !settings.enabled || state.is_stopping {
            return Ok(());
        }

        state.handles.retain(|handle| !handle.is_finished());
        for number in 0..settings.threads {
            if state.running.contains(&number) {
                continue;
            }

            // dropping all logs must not wait for a sleeping thread
            let shards = self.downgrade();
            let thread = std::thread::Builder::new().name(format!("log-cleaner-{number}"));
            let handle = thread.spawn(move || {
                // If this fails, the thread keeps its normal priority.
                let _ = rustix::process::nice(NICE);
                while let Some(shards) = shards.upgrade() {
                    let thread = Thread { number, shards };
                    if !thread.clean_next() {
                        break;
                    }
                }
            })?;
            state.handles.push(handle);
            state.running.insert(number);
        }
        Ok(())
    }

    pub fn cleaner_metrics(&self) -> CleanerMetrics {
        let state = self.cleaner().lock();
        let wanted = if state.settings.enabled { state.settings.threads } else { 0 };
        let mut uncleanable = BTreeMap::<PathBuf, (usize, u64)>::new();
        for log in state.uncleanable.values() {
            let (count, bytes) = uncleanable.entry(log.dir.clone()).or_default();
            *count += 1;
            *bytes += log.bytes;
        }

        CleanerMetrics {
            dead_threads: wanted.saturating_sub(state.running.len()),
            last: state.last.values().copied().collect(),
            max_dirty_ratio: state.max_dirty_ratio,
            max_delay: Duration::from_millis(u64::try_from(state.max_delay_ms).unwrap_or(0)),
            since_last_run: state.last_run.map_or(Duration::ZERO, |last| last.elapsed()),
            uncleanable,
            io_bytes: state.io_bytes,
        }
    }
}

/// One of the threads, while there are logs.
struct Thread {
    number: usize,
    shards: Shards,
}

impl Thread {
    fn cleaner(&self) -> &Cleaner {
        self.shards.cleaner()
    }

    /// Compacts the dirtiest log, or waits a while. False when this thread is to end.
    fn clean_next(self) -> bool {
        let next = self.next_log();
        let went_well = next.as_ref().is_some_and(|partition| {
            // one log must not end the compaction of all others
            let cleaned = catch_unwind(AssertUnwindSafe(|| self.clean(partition)));
            let cleaned = cleaned.unwrap_or_else(|_| {
                self.mark_uncleanable(
                    partition,
                    None,
                    "a fault of this program, which is logged above",
                );
                false
            });
            self.cleaner().lock().busy.remove(partition);
            cleaned
        });

        let context = self.shards.context();
        drop(self.shards);
        let cleaner = &context.cleaner;
        let mut state = cleaner.lock();
        if !Cleaner::should_run(&state, self.number) {
            state.running.remove(&self.number);
            state.last.remove(&self.number);
            return false;
        }

        if !went_well {
            let backoff = state.settings.backoff;
            cleaner.pause(state, backoff);
        }
        true
    }

    /// The next log to be compacted.
    fn next_log(&self) -> Option<TopicPartition> {
        if let Some(next) = self.take_next() {
            return Some(next);
        }
        self.find_dirty_logs();
        self.take_next()
    }

    fn take_next(&self) -> Option<TopicPartition> {
        let mut state = self.cleaner().lock();
        let next = state.queue.pop()?;
        state.busy.insert(next.clone()).then_some(next)
    }

    /// Fills the queue with the logs that are due for compaction, and updates the metrics.
    fn find_dirty_logs(&self) {
        let (reply, answers) = mpsc::channel();
        for shard in self.shards.senders() {
            let reply = reply.clone();
            let _ = shard.blocking_send(Command::LogSummary { reply });
        }

        drop(reply);
        let logs: Vec<(TopicPartition, LogSummary)> = answers.into_iter().flatten().collect();
        let clock = self.shards.clock().read(now_ms());
        let mut found = Vec::new();
        for (partition, summary) in &logs {
            // an unreadable log is reported when it is compacted, or has just been deleted
            if let Ok(dirty) = DirtyRange::from_summary(summary, &clock, &mut FromFiles(summary)) {
                found.push(DirtyLog { partition, summary, dirty });
            }
        }

        found.sort_by(|a, b| a.dirty.ratio().total_cmp(&b.dirty.ratio()));
        let mut state = self.cleaner().lock();
        state.last_run = Some(Instant::now());
        state.deletion_bytes = logs.iter().map(|(_, summary)| summary.deletion_bytes).sum();

        // A log that is gone, or is no longer compacted, loses its mark.
        state.uncleanable.retain(|partition, mark| {
            let Some(log) = found.iter().find(|log| log.partition == partition) else {
                return false;
            };
            mark.bytes = log.dirty.bytes;
            mark.dir = parent(&log.summary.dir);
            true
        });

        found.retain(|log| {
            !state.uncleanable.contains_key(log.partition) && !state.busy.contains(log.partition)
        });
        state.max_dirty_ratio = found.last().map_or(0.0, |log| log.dirty.ratio());
        state.max_delay_ms = found.iter().map(|log| log.dirty.overdue_ms).max().unwrap_or(0);

        found.retain(|log| log.dirty.is_due(log.summary.config.min_cleanable_ratio));
        state.queue = found.iter().map(|log| log.partition.clone()).collect();
    }

    /// Compacts a log if that is still due and allowed. Returns false if the compaction began and did not finish.
    fn clean(&self, partition: &TopicPartition) -> bool {
        let asked = self.shards.blocking_run_on(partition, |hosted| {
            Ok(hosted.may_compact().then(|| Described {
                summary: hosted.log.summary_to_compact(),
                producers: last_of_producers(&hosted.log),
                purgeable_end: hosted.purgeable_end(),
                has_damage: !hosted.may_run(JobKind::Compaction),
            }))
        });
        // Since it was queued, the log may have been deleted, or have lost its disk, its role or its settings.
        let Ok(Some(Described { summary, producers, purgeable_end, has_damage })) = asked else {
            return true;
        };
        if has_damage {
            // Compaction would make the missing records look as if it had removed them.
            self.mark_uncleanable(partition, Some(&summary), "it is damaged");
            self.retry_if_whole(partition);
            return true;
        }

        let begun = Instant::now();
        let mut done_to = 0;
        let clock = self.shards.clock().read(now_ms());
        let cleaned = DirtyRange::from_summary(&summary, &clock, &mut FromFiles(&summary))
            .map_err(CleanError::Io);
        let cleaned = cleaned.and_then(|dirty| {
            if !dirty.is_due(summary.config.min_cleanable_ratio) {
                return Ok(None);
            }

            let may_give_up = purgeable_end < dirty.first;
            let gives_up_hold = may_give_up && self.gives_up_hold(partition, &summary, dirty);
            let job = Job {
                summary: summary.clone(),
                dirty,
                producers,
                clock,
                purgeable_end,
                gives_up_hold,
            };
            let buffers = self.cleaner().lock().settings.buffers_per_thread();
            let mut host = CompactionHost {
                thread: self,
                partition,
                summary: &summary,
                unpaced: 0,
                done_to: &mut done_to,
            };
            let (end, stats) = job.run(buffers, &mut host)?;
            self.finish(partition, &summary, end, stats)?;
            Ok(Some((dirty.first, end, stats)))
        });
        match cleaned {
            Ok(None) => true,
            Ok(Some((first, end, stats))) => {
                self.log_stats(partition, first, end, stats, begun.elapsed());
                true
            }
            Err(why) => {
                remove_unfinished(&summary.dir);
                self.on_failure(partition, &summary, done_to, why);
                false
            }
        }
    }

    /// Decides whether the deletions that a log holds for an absent replica cost too much.
    fn gives_up_hold(
        &self,
        partition: &TopicPartition,
        summary: &LogSummary,
        dirty: DirtyRange,
    ) -> bool {
        let config = &summary.config;
        let min_free = self.cleaner().lock().settings.min_free_bytes;
        // Some file systems report no size.
        let volume = Volume::read(&summary.dir).ok().filter(|volume| volume.total_bytes > 0);
        let spare =
            volume.map(|volume| volume.free_bytes.saturating_sub(volume.min_free_bytes(min_free)));
        let cost = HoldCost {
            deletion_bytes: summary.deletion_bytes,
            clean_bytes: dirty.clean_bytes,
            retention_bytes: if config.delete {
                config.retention_bytes.try_into().ok()
            } else {
                None
            },
            deletion_bytes_of_all_logs: self.cleaner().lock().deletion_bytes,
            spare_bytes: spare.unwrap_or(u64::MAX),
        };

        let Some(reason) = cost.find_excess() else { return false };
        tracing::info!(
            "{partition} no longer keeps expired tombstones and markers, because {reason}. A replica that has missed some is \
             copied when it returns"
        );
        true
    }

    /// Syncs the new segments' names to stable storage before anything relies on them, and applies retention.
    fn finish(
        &self,
        partition: &TopicPartition,
        summary: &LogSummary,
        end: i64,
        stats: Stats,
    ) -> Result<(), CleanError> {
        file::sync_dir(&summary.dir)?;
        let summary = summary.clone();
        let reported = self.shards.blocking_run_on(partition, move |hosted| {
            hosted.log.record_cleaned(&summary, end, stats.deletion_bytes);

            // The compaction of a busy log is always due, so the timer would never apply `retention.bytes`.
            let is_installed = hosted.log.cleaned_to() == Some(end);
            if is_installed && hosted.exceeded_bytes().is_some() {
                let report = RetentionReport::default();
                hosted.retain(&report, true, &hosted.context.clock_watch.read(now_ms()))?;
                report.record();
            }
            Ok(())
        });
        reported.map_err(|_| CleanError::GivenUp)
    }

    fn log_stats(
        &self,
        partition: &TopicPartition,
        first: i64,
        end: i64,
        stats: Stats,
        took: Duration,
    ) {
        let mb = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        tracing::info!(
            "Log cleaner thread {} cleaned log {partition} (dirty section = [{first}, {end}]): {:.1} MB with {} records \
             became {:.1} MB with {} in {:.1} s",
            self.number,
            mb(stats.read),
            stats.records.read,
            mb(stats.written),
            stats.records.kept,
            took.as_secs_f64()
        );

        if stats.without_key > 0 {
            tracing::warn!(
                "{partition} had {} records without a key, which compaction removes",
                stats.without_key
            );
        }

        let mut state = self.cleaner().lock();
        state.last.insert(self.number, (stats, took));
    }

    /// Marks a log as uncleanable, unless the failure is temporary. The compaction has replaced the segments below `done_to`.
    fn on_failure(
        &self,
        partition: &TopicPartition,
        summary: &LogSummary,
        done_to: i64,
        why: CleanError,
    ) {
        if matches!(why, CleanError::GivenUp) {
            return;
        }

        let before = summary.clone();
        let asked = self.shards.blocking_run_on(partition, move |hosted| {
            Ok(hosted.log.matches_summary(&before, done_to))
        });
        if !matches!(asked, Ok(true)) {
            // files that were read have gone meanwhile, by retention or a truncation
            return;
        }

        match why {
            CleanError::Io(e) if file::is_full(&e) => {
                tracing::warn!("{partition} cannot be compacted until there is room: {e}");
            }
            CleanError::Damaged { segment, .. } => {
                // The mark comes first, because the end of a repair removes it.
                self.mark_uncleanable(partition, Some(summary), &why.to_string());
                let _ = self.shards.blocking_run_on(partition, move |hosted| {
                    hosted.log.suspect_offset(segment);
                    Ok(())
                });
            }
            why => self.mark_uncleanable(partition, Some(summary), &why.to_string()),
        }
    }

    /// Removes the mark of a log whose repair has ended just before it was marked.
    fn retry_if_whole(&self, partition: &TopicPartition) {
        let has_damage = self
            .shards
            .blocking_run_on(partition, |hosted| Ok(!hosted.may_run(JobKind::Compaction)));
        if matches!(has_damage, Ok(false)) {
            self.cleaner().retry(partition);
        }
    }

    fn mark_uncleanable(
        &self,
        partition: &TopicPartition,
        summary: Option<&LogSummary>,
        why: &str,
    ) {
        tracing::warn!(
            "{partition} cannot be compacted, and keeps all its records until it is repaired or this broker starts again: {why}"
        );
        let uncleanable = Uncleanable {
            dir: summary.map_or_else(PathBuf::new, |summary| parent(&summary.dir)),
            bytes: 0,
        };
        let mut state = self.cleaner().lock();
        state.uncleanable.insert(partition.clone(), uncleanable);
    }
}

fn parent(dir: &Path) -> PathBuf {
    dir.parent().unwrap_or(dir).to_owned()
}

/// Host of a compaction.
struct CompactionHost<'a> {
    thread: &'a Thread,
    partition: &'a TopicPartition,
    summary: &'a LogSummary,
    unpaced: usize,
    /// what lies below was handed over
    done_to: &'a mut i64,
}

impl CleanerHost for CompactionHost<'_> {
    fn pace(&mut self, bytes: usize) -> Result<(), CleanError> {
        self.unpaced += bytes;
        if self.unpaced < BYTES_PER_STEP {
            return Ok(());
        }
        let bytes = std::mem::take(&mut self.unpaced);
        self.thread.cleaner().throttle_io(self.thread.number, bytes)
    }

    fn hand_over(&mut self, cleaned: CleanedSegment) -> Result<(), CleanError> {
        let summary = self.summary.clone();
        let end = cleaned.end;
        let taken = self.thread.shards.blocking_run_on(self.partition, move |hosted| {
            // Premise: the log may still be compacted. Its role or its settings may have changed, or a move may have begun.
            Ok(hosted.may_compact() && hosted.log.install_cleaned(&summary, cleaned)?)
        });
        match taken {
            Ok(true) => {
                *self.done_to = end;
                Ok(())
            }
            // after an error the shard has logged the cause
            Ok(false) | Err(_) => Err(CleanError::GivenUp),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn bytes_take_as_long_as_the_limit_has_it() {
        let cleaner = Cleaner::default();
        cleaner.lock().settings.bytes_per_second = 1e7;
        let begun = Instant::now();
        for _ in 0..10 {
            cleaner.throttle_io(0, 100_000).unwrap();
        }
        assert!(begun.elapsed() >= Duration::from_millis(90));
        assert_eq!(cleaner.lock().io_bytes, 1_000_000);
        // there is one thread, and then none
        assert_matches!(cleaner.throttle_io(1, 1), Err(CleanError::GivenUp));
        cleaner.close();
        assert_matches!(cleaner.throttle_io(0, 1), Err(CleanError::GivenUp));
    }
}
