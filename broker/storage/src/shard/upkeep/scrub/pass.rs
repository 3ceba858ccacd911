//! One pass over the segments of a log directory, on the directory's scrub thread.

use std::io;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use proto_runtime::format::text::{format_count, format_size};
use proto_status::history::{self, Event, Kind};
use proto_status::scrub::Progress;

use super::pace::pause_after;
use crate::log::inspection_from;
use crate::shard::partition::Partition;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::scrub::DirScrub;
use crate::shard::shared::scrub::schedule::{Job, Place};

/// Bytes that the opening of a segment's files counts as, so that thousands of empty logs are paced too.
const SEGMENT_COST_BYTES: u64 = 64 << 10;
/// Tries for one segment. Retention and compaction may remove it between its description and its opening.
const MAX_TRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(300);
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The broker stops, the directory has failed, or another pass goes first.
struct Interrupted;

/// A log at the beginning of the pass.
struct Listed {
    pub(super) partition: TopicPartition,
    bytes: u64,
    /// Later segments belong to the next pass. Otherwise a quick producer could keep the pass in one log.
    end_offset: i64,
}

pub(super) struct Pass<'a> {
    dir: &'a DirScrub,
    shards: &'a Shards,
    job: &'a Job,
    progress: Progress,
    /// the end of the last pause
    resumed_at: Instant,
}

impl<'a> Pass<'a> {
    pub(super) fn run(dir: &'a DirScrub, shards: &'a Shards, job: &'a Job) {
        let progress = Progress::default();
        let mut pass = Self { dir, shards, job, progress, resumed_at: Instant::now() };
        if let Ok(log_count) = pass.read_logs() {
            pass.finish(log_count);
        }
    }

    /// Returns the number of logs.
    fn read_logs(&mut self) -> Result<usize, Interrupted> {
        // A log that is being recovered is in no shard yet.
        while self.shards.recovery().remaining_by_dir().contains_key(&self.dir.path) {
            self.pause(RECOVERY_POLL_INTERVAL)?;
        }

        let logs = self.list_logs();
        self.progress.total_bytes = logs.iter().map(|log| log.bytes).sum();
        self.dir.lock().schedule.begin(self.job);

        let mut finished_bytes = 0;
        for log in &logs {
            if let Some(offset) = self.first_offset_in(log) {
                self.read_log(log, offset)?;
            }
            finished_bytes += log.bytes;
            self.progress.checked_bytes = finished_bytes;
        }

        // Logs of a directory that has just failed were skipped.
        self.pause(Duration::ZERO)?;
        Ok(logs.len())
    }

    fn list_logs(&self) -> Vec<Listed> {
        let path = self.dir.path.clone();
        let surveyed = self.shards.survey(move |hosted: &mut Partition| {
            let is_here = hosted.log.dir().parent() == Some(&path);
            is_here.then(|| Listed {
                partition: hosted.name.clone(),
                bytes: hosted.log.size(),
                end_offset: hosted.log.log_end(),
            })
        });

        let mut logs: Vec<Listed> = surveyed.into_iter().flatten().collect();
        if let Job::Requested { topics, .. } = self.job {
            logs.retain(|log| topics.is_empty() || topics.contains(&*log.partition.topic));
        }
        logs.sort_by(|a, b| a.partition.cmp(&b.partition));
        logs
    }

    /// Returns `None` if the pass has read this log before it was interrupted.
    fn first_offset_in(&self, log: &Listed) -> Option<i64> {
        match self.job {
            Job::Scheduled(Some(place)) if log.partition < place.partition => None,
            Job::Scheduled(Some(place)) if log.partition == place.partition => Some(place.offset),
            _ => Some(0),
        }
    }

    fn read_log(&mut self, log: &Listed, first_offset: i64) -> Result<(), Interrupted> {
        let mut place = Place { partition: log.partition.clone(), offset: first_offset };
        while place.offset <= log.end_offset {
            self.dir.lock().schedule.set_place(self.job, &place, self.dir.now());

            let Some(base_offset) = self.read_segment(&place)? else {
                break;
            };
            place.offset = base_offset.saturating_add(1);
        }

        // An error means that the log was deleted.
        let _ = self.shards.blocking_run_on(&log.partition, |hosted| {
            hosted.log.on_scrubbed();
            Ok(())
        });
        Ok(())
    }

    /// Reads the first segment at or after `place`. Returns its base offset, or `None` if the log has no such segment.
    fn read_segment(&mut self, place: &Place) -> Result<Option<i64>, Interrupted> {
        let Place { partition, offset } = place.clone();
        let mut tries = 0;
        loop {
            let describe = move |hosted: &mut Partition| Ok(inspection_from(&hosted.log, offset));
            // An error means that the log was deleted.
            let Ok(Some(inspection)) = self.shards.blocking_run_on(&partition, describe) else {
                return Ok(None);
            };
            let base_offset = inspection.base_offset();

            let checked_before = self.progress.checked_bytes;
            let segment_bytes = inspection.bytes();
            self.throttle(SEGMENT_COST_BYTES)?;
            let result = inspection.run(&mut |bytes| self.on_read(bytes).is_ok());
            self.progress.checked_bytes = checked_before;

            tries += 1;
            match result {
                Ok(findings) => {
                    let _ = self.shards.blocking_run_on(&partition, move |hosted| {
                        hosted.apply_findings(findings);
                        Ok(())
                    });
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    return Err(Interrupted);
                }
                Err(_) if tries < MAX_TRIES => {
                    self.pause(RETRY_PAUSE)?;
                    continue;
                }
                Err(error) => {
                    tracing::warn!(
                        "The scrub skips segment {base_offset} of {partition}, and tries again in its next pass: {error}"
                    );
                    self.dir.lock().schedule.count_unchecked(self.job);
                }
            }

            self.advance(segment_bytes);
            return Ok(Some(base_offset));
        }
    }

    fn on_read(&mut self, bytes: u64) -> Result<(), Interrupted> {
        self.advance(bytes);
        self.throttle(bytes)
    }

    fn advance(&mut self, bytes: u64) {
        // The logs grow during the pass.
        let checked_bytes = self.progress.checked_bytes + bytes;
        self.progress.checked_bytes = checked_bytes.min(self.progress.total_bytes);
        self.dir.lock().schedule.set_progress(self.job, self.progress);
    }

    fn throttle(&mut self, bytes: u64) -> Result<(), Interrupted> {
        let pause = match self.job {
            Job::Scheduled(_) => {
                pause_after(bytes, self.resumed_at.elapsed(), self.dir.bytes_per_second)
            }
            Job::Requested { .. } => Duration::ZERO,
        };
        self.pause(pause)
    }

    fn pause(&mut self, time: Duration) -> Result<(), Interrupted> {
        if !self.dir.wait_while_wanted(self.job, time) {
            return Err(Interrupted);
        }
        self.resumed_at = Instant::now();
        Ok(())
    }

    fn finish(self, log_count: usize) {
        let mut state = self.dir.lock();
        state.schedule.set_progress(self.job, self.progress);
        let skipped = state.schedule.finish(self.job, self.dir.now());
        drop(state);

        let mut sentence = format!(
            "The scrub has read {} with {} in {}",
            format_count(log_count, "log"),
            format_size(self.progress.total_bytes),
            self.dir.name.display()
        );
        if skipped > 0 {
            let segments = format_count(skipped as usize, "segment");
            sentence.push_str(&format!(", and has skipped {segments}"));
        }
        tracing::info!("{sentence}");
        history::record(Event::new(Kind::Scrub, &format!("{sentence}.")));
    }
}
