//! Loads every partition found in the log directories, with `num.recovery.threads.per.data.dir` threads for each
//! directory, and hands each to its shard. Where a crash has left much to be checked, that is left to `recovery`.
//! Mirrors `LogManager.loadLogs` of Java.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::Mutex;

use super::boot;
use super::cuts::lower_to_cuts;
use crate::log::checkpoint::{self, Offsets};
use crate::log::{
    CheckpointStamp, Checkpointed, LoadOptions, LogConfig, LogError, Observer,
    Offsets as LogOffsets, bytes_to_check, file, open_log_observed, replay_journal,
};
use crate::shard::disk::folders;
use crate::shard::disk::future_log::{REPLACED_BY, REPLACES};
use crate::shard::disk::retirement::Fate;
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::deleted_topics::is_kept;
use crate::shard::shared::dirs::{DirKind, StartError, advice_for, parse_dir};
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::LogCheckpoint;
use crate::shard::shared::settings::LogManagerSettings;

fn millis_since(start: Instant) -> u128 {
    start.elapsed().as_millis()
}

/// One partition to load.
pub(in crate::shard) struct Job {
    pub(in crate::shard) partition: TopicPartition,
    dir: PathBuf,
    /// bytes that its recovery reads
    pub(in crate::shard) to_check: u64,
    log_start: i64,
    recovery_point: i64,
    high_watermark: i64,
    cleaned_to: Option<i64>,
    sole_isr_epoch: Option<LeaderEpoch>,
    clean: bool,
    whole: bool,
}

impl Job {
    /// Returns the job that loads the log of a deleted topic again.
    pub(in crate::shard) fn for_kept_log(
        partition: TopicPartition,
        dir: PathBuf,
        log_start: i64,
        recovery_point: i64,
    ) -> Self {
        Self {
            partition,
            dir,
            to_check: 0,
            log_start,
            recovery_point,
            high_watermark: log_start,
            cleaned_to: None,
            sole_isr_epoch: None,
            clean: false,
            whole: false,
        }
    }

    pub(in crate::shard) fn log_dir(&self) -> &Path {
        self.dir.parent().unwrap_or(&self.dir)
    }

    /// Returns the entry that the checkpoints keep for this log until it is recovered.
    pub(in crate::shard) fn read_checkpointed(&self) -> std::io::Result<LogCheckpoint> {
        Ok(LogCheckpoint {
            partition: self.partition.clone(),
            dir: self.dir.clone(),
            offsets: LogOffsets {
                log_start: self.log_start,
                high_watermark: self.high_watermark,
                recovery_point: self.recovery_point,
                ..LogOffsets::default()
            },
            first_segment: 0,
            cleaned_to: self.cleaned_to,
            sole_isr_epoch: self.sole_isr_epoch,
            size: file::size_of_logs(&self.dir, 0)?,
            bytes_to_recover: 0,
            is_assigned: false,
            sound: false,
        })
    }
}

/// Returns the number of leading logs whose bytes to check fit into `limit` together.
fn count_before(to_check: impl Iterator<Item = u64>, limit: u64) -> usize {
    let sums = to_check.scan(0u64, |sum, bytes| {
        *sum = sum.saturating_add(bytes);
        Some(*sum)
    });
    sums.take_while(|sum| *sum <= limit).count()
}

fn read_checkpoint(dir: &Path, name: &str, otherwise: &str) -> std::io::Result<Offsets> {
    Ok(checkpoint::read_offsets(dir, name)?.unwrap_or_else(|what| {
        tracing::warn!("{}: {what}; {otherwise}", dir.join(name).display());
        Offsets::new()
    }))
}

/// A partition whose log was on its way to another log directory, and the folder of the copy there.
pub(in crate::shard) type InterruptedMove = (TopicPartition, PathBuf);

/// Finds the partitions of all directories. One that cannot be read is left out from here on.
fn find_jobs(dirs: &Dirs) -> Result<(Vec<Job>, Vec<InterruptedMove>), StartError> {
    let mut jobs: Vec<Job> = Vec::new();
    let mut interrupted = Vec::new();
    for dir in dirs.log_dirs.paths() {
        match jobs_for_dir(dir, dirs, &mut interrupted) {
            Ok(found) => {
                found.iter().for_each(|job| dirs.add_folder(&job.dir));
                jobs.extend(found);
            }
            Err(error) => {
                let text = format!("Error while loading log dir {}: {error}", dir.display());
                take_dir_offline(dirs, dir, text)?;
            }
        }
    }

    remove_replaced(&mut jobs, dirs)?;
    refuse_duplicates(&jobs)?;
    Ok((jobs, interrupted))
}

/// Retires the old folders of finished moves, and drops their jobs.
///
/// A broker that stopped between the last two steps of a move has left both the old log and the new one. Any other note of a
/// move must not stay: the old log is used again, and another folder may get the noted name one day.
fn remove_replaced(jobs: &mut Vec<Job>, dirs: &Dirs) -> std::io::Result<()> {
    for job in jobs.iter() {
        for name in [REPLACES, REPLACED_BY] {
            let note = job.dir.join(name);
            let Ok(Some(other)) = file::read_if_exists(&note) else { continue };
            let other = PathBuf::from(String::from_utf8(other).unwrap_or_default());
            let (old, new) = if name == REPLACES { (&other, &job.dir) } else { (&job.dir, &other) };
            let old_dir = old.parent().unwrap_or(old);

            let are_twins = old != new && old.file_name() == new.file_name();
            let are_logs = [old, new].iter().all(|folder| dirs.folders().contains(*folder));
            // Premise: the new folder has the records of the old one. It has not if the partition was created again there while
            // the old disk was away. Both folders then stay, and the operator decides.
            if are_twins && are_logs && folders::has_records_of(new, old)? {
                tracing::info!("Log of {} has moved to {}", job.partition, new.display());
                dirs.retire_folder(&job.partition, old, Fate::Moved)?;
                file::sync_dir(old_dir)?;
            }
            if !dirs.has_failed(old_dir) {
                file::remove_if_exists(&note)?;
            }
        }
    }

    jobs.retain(|job| dirs.folders().contains(&job.dir));
    Ok(())
}

/// Fails if a partition has folders in two log directories.
///
/// Java recommends to delete what lies on the disk that has failed. Without replication that may be all records: the
/// partition restarted empty while its disk was away.
fn refuse_duplicates<'a>(jobs: &'a [Job]) -> Result<(), StartError> {
    let mut seen: HashMap<&TopicPartition, &Job> = HashMap::new();
    let other = |job: &'a Job| Some((seen.insert(&job.partition, job)?, job));
    let twice: Vec<(&Job, &Job)> = jobs.iter().filter_map(other).collect();
    let Some((one, two)) = twice.first() else {
        return Ok(());
    };

    let more = match twice.len() - 1 {
        0 => String::new(),
        more => format!(", and {more} more partitions are there twice"),
    };
    let [one, two] = [one, two].map(|job| {
        let bytes = file::size_of_logs(&job.dir, 0)?;
        let dir = job.dir.display();
        Ok::<_, std::io::Error>(format!("{dir} ({bytes} bytes of records)"))
    });
    Err(StartError::Load(format!(
        "Duplicate log directories for {} are found in both {} and {}{more}. A partition is created again when its disk is away at a start: move the folder whose records you can do without out of log.dirs.",
        twice[0].0.partition, one?, two?
    )))
}

/// A directory's disk has failed: the others are served, if there are any.
fn take_dir_offline(dirs: &Dirs, dir: &Path, text: String) -> Result<(), StartError> {
    tracing::error!("{text}");
    dirs.mark_failed(dir);
    if dirs.log_dirs.paths().all(|dir| dirs.has_failed(dir)) {
        return Err(StartError::Load(text));
    }
    Ok(())
}

/// The checkpoints and markers that the previous run has left in a log directory.
struct DirCheckpoints {
    clean: bool,
    whole: bool,
    recovery_points: Offsets,
    log_starts: Offsets,
    high_watermarks: Offsets,
    /// Set after a crash, when the logs may have noted later high watermarks than the file has.
    stamp: Option<CheckpointStamp>,
    cleaned: Offsets,
    sole_isr_epochs: Offsets,
}

impl DirCheckpoints {
    /// Reads the checkpoints, and removes the marker of a clean shutdown.
    fn take(dir: &Path) -> std::io::Result<Self> {
        let clean = checkpoint::take_clean_shutdown(dir)?;
        let whole = boot::is_same_boot(dir)?;
        let recovery_points = read_checkpoint(
            dir,
            checkpoint::RECOVERY_POINT,
            "all its logs are recovered from their start, or from their last resume point",
        )?;

        let log_starts =
            read_checkpoint(dir, checkpoint::LOG_START, "logs start at their first segment")?;
        let high_watermarks = read_checkpoint(
            dir,
            checkpoint::HIGH_WATERMARK,
            "high watermarks start at the logs' start",
        )?;

        let stamp = if clean { None } else { CheckpointStamp::read(dir) };
        let cleaned = read_checkpoint(dir, checkpoint::CLEANED, "all logs are compacted again")?;
        let sole_isr_epochs = read_checkpoint(
            dir,
            checkpoint::SOLE_ISR,
            "after a power cut, brokers that were in sync before this one was alone may lead",
        )?;
        Ok(Self {
            clean,
            whole,
            recovery_points,
            log_starts,
            high_watermarks,
            stamp,
            cleaned,
            sole_isr_epochs,
        })
    }

    /// Returns the start of a log. One that was moving or returning with its topic at a crash has its start only in its own folder.
    /// That start goes into the checkpoint, because no truncation would lower it in the folder.
    fn take_log_start(
        &mut self,
        partition: &TopicPartition,
        folder: &Path,
    ) -> std::io::Result<i64> {
        let mut start = self.log_starts.get(partition).copied().unwrap_or(0).max(0);
        let saved = folders::read_saved(folder, checkpoint::LOG_START)?;
        if !self.clean && saved > start {
            start = saved;
            self.log_starts.insert(partition.clone(), start);
            let dir = folder.parent().unwrap_or(folder);
            match checkpoint::write_offsets(dir, checkpoint::LOG_START, &self.log_starts) {
                // A full disk must not prevent the start. The next one tries again.
                Err(error) if file::is_full(&error) => return Ok(start),
                written => written?,
            };
        }

        if saved > 0 {
            file::remove_if_exists(&folder.join(checkpoint::LOG_START))?;
        }
        Ok(start)
    }

    /// Returns the job that loads the log in `folder`.
    fn job_for(&mut self, partition: TopicPartition, folder: PathBuf) -> std::io::Result<Job> {
        let offset_in = |offsets: &Offsets| offsets.get(&partition).copied().unwrap_or(0).max(0);
        let mut recovery_point = offset_in(&self.recovery_points);
        let mut cleaned_to = self.cleaned.get(&partition).copied();
        if !self.clean {
            recovery_point = lower_to_cuts(&folder, checkpoint::RECOVERY_POINT, recovery_point);
            cleaned_to = cleaned_to.map(|to| lower_to_cuts(&folder, checkpoint::CLEANED, to));
        }
        let log_start = self.take_log_start(&partition, &folder)?;
        let noted = self.stamp.and_then(|stamp| stamp.noted_in(&folder));
        let to_check = if self.clean { 0 } else { bytes_to_check(&folder, recovery_point)? };

        Ok(Job {
            dir: folder,
            to_check,
            log_start,
            recovery_point,
            high_watermark: noted.unwrap_or_else(|| offset_in(&self.high_watermarks)),
            cleaned_to,
            sole_isr_epoch: self
                .sole_isr_epochs
                .get(&partition)
                .map(|epoch| LeaderEpoch(*epoch as i32)),
            clean: self.clean,
            whole: self.whole,
            partition,
        })
    }
}

/// Returns the folders of the logs in a directory.
fn list_log_folders(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let names = file::list(dir, true)?.into_iter();
    let of_logs = names.filter(|name| matches!(parse_dir(name), Some(DirKind::Partition(_))));
    Ok(of_logs.map(|name| dir.join(name)).collect())
}

/// Replays the journal of a directory. An operator may have moved some of its logs to another one after the crash.
fn replay_journal_of(dir: &Path, dirs: &Dirs) -> std::io::Result<()> {
    // Another disk that cannot be read fails in its own turn.
    let others = dirs.usable().filter(|other| *other != dir);
    let moved = others.flat_map(|other| list_log_folders(other).unwrap_or_default());
    let readable = moved.filter(|folder| file::list(folder, false).is_ok());
    replay_journal(dir, readable.chain(list_log_folders(dir)?))
}

/// Returns a job for each log in a directory. Schedules the removal of deleted logs, and adds unfinished moves to `interrupted`.
fn jobs_for_dir(
    dir: &Path,
    dirs: &Dirs,
    interrupted: &mut Vec<InterruptedMove>,
) -> std::io::Result<Vec<Job>> {
    let mut checkpoints = DirCheckpoints::take(dir)?;
    replay_journal_of(dir, dirs)?;

    let mut jobs = Vec::new();
    for name in file::list(dir, true)? {
        let folder = dir.join(&name);
        match parse_dir(&name) {
            Some(DirKind::Partition(_)) if !folders::is_log(&folder)? => tracing::warn!(
                "Leaving {} alone: it is named like a partition, but holds other files. Move it out of log.dirs",
                folder.display()
            ),
            Some(DirKind::Partition(partition)) => {
                jobs.push(checkpoints.job_for(partition, folder)?);
            }
            Some(DirKind::Deleted) if is_kept(&folder) => {}
            Some(DirKind::Deleted) => {
                let _ = dirs.events.send(Event::RemoveDir(folder));
            }
            Some(DirKind::Future(partition)) if !folder.is_symlink() => {
                interrupted.push((partition, folder));
            }
            Some(DirKind::Stray) => tracing::warn!(
                "{} was set aside, and stays until you restore or remove it with kafka-recover.sh. \
                 Apache Kafka 2.7 does not start while it is there",
                folder.display()
            ),
            Some(DirKind::Future(_) | DirKind::Other) => {
                tracing::warn!("Leaving {} alone", folder.display());
            }
            None => {}
        }
    }

    let found = jobs.len();
    let at = dir.display();
    if found == 0 {
        tracing::info!("No logs found to be loaded in {at}");
    } else if checkpoints.clean {
        tracing::info!(
            "Skipping recovery of {found} logs from {at} since clean shutdown file was found"
        );
    } else {
        tracing::info!("Recovering {found} logs from {at} since no clean shutdown file was found");
    }
    Ok(jobs)
}

/// Which logs have a line of their own: all of them, as in Java, unless there are thousands. Then it is one a second, and
/// those that take long.
struct Progress {
    total: usize,
    logged_at: Mutex<Instant>,
}

impl Progress {
    const REPORTED_LOG_COUNT: usize = 1000;
    const REPORTED_LOAD_TIME: Duration = Duration::from_secs(1);

    fn new(total: usize) -> Self {
        let logged_at = Mutex::new(Instant::now());
        Self { total, logged_at }
    }

    fn should_log(&self, took: Duration, done: usize) -> bool {
        let mut logged_at = self.logged_at.lock();
        let is_due = self.total <= Self::REPORTED_LOG_COUNT
            || took >= Self::REPORTED_LOAD_TIME
            || logged_at.elapsed() >= Self::REPORTED_LOAD_TIME
            || done == self.total;
        if is_due {
            *logged_at = Instant::now();
        }
        is_due
    }
}

/// Loads partitions and hands each to its shard. Gives those whose logs are still to be recovered, and the moves that were
/// interrupted.
pub(in crate::shard) fn load_all(
    dirs: &Dirs,
    shards: &Shards,
    config: &(impl Fn(&str) -> LogConfig + Sync),
    settings: &LogManagerSettings,
) -> Result<(Vec<Job>, Vec<InterruptedMove>), StartError> {
    let start = Instant::now();
    let (found, interrupted) = find_jobs(dirs)?;
    let (jobs, later) = split_deferred(found, settings.checked_before);
    let finished = AtomicUsize::new(0);
    let progress = Progress::new(jobs.len());
    let refused: Mutex<Option<StartError>> = Mutex::new(None);
    let refuse = |error: StartError| {
        let mut refused = refused.lock();
        refused.get_or_insert(error);
    };

    let work = |of_dir: &[Job], next: &AtomicUsize| {
        while let Some(job) = of_dir.get(next.fetch_add(1, Ordering::AcqRel)) {
            let log_dir = job.log_dir();
            if dirs.has_failed(log_dir) {
                continue;
            }

            let began = Instant::now();
            let loaded = load_one(job, dirs, shards, config(&job.partition.topic), &|_| true);
            let done = finished.fetch_add(1, Ordering::AcqRel) + 1;
            match loaded {
                Ok(description) if progress.should_log(began.elapsed(), done) => tracing::info!(
                    "Completed load of {description} in {}ms ({done}/{} completed)",
                    millis_since(began),
                    jobs.len()
                ),
                Ok(_) => {}
                Err(error) => {
                    let (text, is_disk) = describe(job, &error);
                    if !is_disk {
                        tracing::error!("Error while loading log dir {text}");
                        refuse(StartError::Load(text));
                    } else if let Err(none_left) = take_dir_offline(dirs, log_dir, text) {
                        refuse(none_left);
                    }
                }
            }
        }
    };

    // those of one directory are next to each other
    let by_dir: Vec<&[Job]> = jobs.chunk_by(|a, b| a.dir.parent() == b.dir.parent()).collect();
    let nexts: Vec<AtomicUsize> = by_dir.iter().map(|_| AtomicUsize::new(0)).collect();
    std::thread::scope(|scope| {
        for (of_dir, next) in by_dir.iter().zip(&nexts) {
            for _ in 0..settings.recovery_threads.clamp(1, of_dir.len()) {
                if std::thread::Builder::new().spawn_scoped(scope, || work(of_dir, next)).is_err() {
                    work(of_dir, next);
                }
            }
        }
    });
    if let Some(error) = refused.into_inner() {
        return Err(error);
    }

    // what was loaded before its directory failed
    for dir in dirs.log_dirs.paths().filter(|dir| dirs.has_failed(dir)) {
        for sender in shards.senders() {
            let _ = sender.blocking_send(Command::FailDir(dir.to_owned()));
        }
    }

    tracing::info!("Loaded {} logs in {}ms", jobs.len(), millis_since(start));
    Ok((later, interrupted))
}

/// Divides the logs into those that the start loads and those that it leaves for later. In both, those of one directory
/// stay next to each other.
fn split_deferred(mut jobs: Vec<Job>, limit: u64) -> (Vec<Job>, Vec<Job>) {
    let mut now = Vec::with_capacity(jobs.len());
    let mut later = Vec::new();
    while let Some(first) = jobs.first() {
        let log_dir = first.log_dir();
        let count = jobs.iter().take_while(|job| job.log_dir() == log_dir).count();
        let mut of_dir: Vec<Job> = jobs.drain(..count).collect();
        of_dir.sort_by_key(|job| job.to_check);
        let before = count_before(of_dir.iter().map(|job| job.to_check), limit);
        later.extend(of_dir.drain(before..));
        now.append(&mut of_dir);
    }
    (now, later)
}

/// Returns the message for an error, and whether the disk caused it.
pub(in crate::shard) fn describe(job: &Job, error: &LogError) -> (String, bool) {
    let text = format!("{}: {error}", job.dir.display());
    match error {
        LogError::Io(source) => (format!("{text}: {}", advice_for(source)), true),
        _ => (text, false),
    }
}

/// Opens and recovers one log, and hands it to its shard. Returns a description for the broker's log.
pub(in crate::shard) fn load_one(
    job: &Job,
    dirs: &Dirs,
    shards: &Shards,
    config: LogConfig,
    observer: Observer<'_>,
) -> Result<String, LogError> {
    let options = LoadOptions {
        name: job.partition.to_string(),
        config,
        log_start: job.log_start,
        recovery_point: job.recovery_point,
        clean: job.clean,
        whole: job.whole,
        now_ms: now_ms(),
    };
    let stored = Checkpointed { cleaned_to: job.cleaned_to, high_watermark: job.high_watermark };
    let mut log = open_log_observed(&job.dir, options, stored, observer)?;

    // Unless the machine has lost power, the log still has all that was committed.
    let mut committed = if job.clean || job.whole { job.high_watermark } else { 0 };
    if !job.clean && log.log_end() < committed {
        committed = lower_to_cuts(&job.dir, checkpoint::HIGH_WATERMARK, committed);
    }
    let has_shrunk = log.log_end() < job.recovery_point.max(committed);
    log.note_lost_at_load(has_shrunk);

    // The next start would find hidden batches again, but no sign of a cut.
    let is_cut = job.whole && log.has_lost_at_load() && !log.has_damage();
    if has_shrunk || is_cut {
        super::inventory::note_shrunk_log(job.log_dir(), &job.partition);
    }

    log.set_sole_isr_epoch(job.sole_isr_epoch);

    let description = format!(
        "{} with {} segments, log-start-offset {} and log-end-offset {}",
        job.partition,
        log.segment_count(),
        log.log_start(),
        log.log_end()
    );

    // a fault in the file is reported when the log gets its role
    if let Ok(topic_id) = checkpoint::read_partition_metadata(&job.dir)? {
        dirs.loaded().insert(job.partition.clone(), topic_id);
    }

    shards.routes().add(&job.partition, &job.dir);
    // any later command to the shard finds the log there
    let command = Command::Host {
        partition: job.partition.clone(),
        log: Box::new(log),
        high_watermark: job.high_watermark,
    };
    let _ = shards.senders()[shards.shard_index(&job.partition)].blocking_send(command);
    Ok(description)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_waits_for_what_is_checked_quickly() {
        let count = |to_check: &[u64]| count_before(to_check.iter().copied(), 10);
        assert_eq!(count(&[]), 0);
        // clean ones, however many
        assert_eq!(count(&[0; 1000]), 1000);
        assert_eq!(count(&[0, 1, 4, 5, 6]), 4);
        assert_eq!(count(&[0, 0, 11, u64::MAX, u64::MAX]), 2);
    }
}
