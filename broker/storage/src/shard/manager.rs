//! Opens all logs, keeps their checkpoints and timers, closes them. Mirrors Java's `LogManager`.
//!
//! The one owner of the log directories' checkpoint files; the logs themselves belong to the shards.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::JoinHandle;

use broker_common::clock::Clock;
use broker_common::ids::BrokerEpoch;
use broker_common::names::TopicPartition;
use proto_runtime::metrics::Latency;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Shortage;
use tokio::sync::{oneshot, watch};

use super::command::{Command, LogCheckpoint};
use super::context::ShardContext;
use super::disk::checkpoints::{Written, collect_checkpoints, query_shards, write_checkpoints};
use super::disk::flusher;
use super::disk::moves::Moves;
use super::disk::removal::Removals;
use super::disk::space::{FullDirs, SpaceWatch};
use super::routes::Routes;
use super::serve::throttle::Throttles;
use super::settings::LogManagerSettings;
use super::shards::{ShardGone, Shards};
use super::startup::boot;
use super::startup::dirs::{LogDirs, StartError};
use super::startup::load::load_all;
use super::startup::recovery;
use super::upkeep::control::{Event, run_control_loop, spawn_follower_checks};
use super::upkeep::deleted_topics::DeletedTopics;
use super::worker::Worker;
use crate::log::{LoadOptions, LogConfig, LogError, checkpoint, file};
use crate::threads::{Purpose, Threads};

/// Commands that may wait in a shard's queue.
const MAX_QUEUED_COMMANDS: usize = 1024;

/// The threads that shards run on. Their blocking threads read what is not in memory, and are enough to fill a disk's queue.
const THREADS: Purpose = Purpose { name: "log-shard", sockets: false, blocking: 8 };

/// A log directory and what lies in it, for operators.
#[derive(Debug)]
pub struct LogDir {
    pub name: PathBuf,
    pub has_failed: bool,
    /// bytes of its volume, and those that are free
    pub space: Option<(u64, u64)>,
    /// `None`: it is not full
    pub shortage: Option<Shortage>,
    pub logs: Vec<LogInDir>,
}

#[derive(Debug, Clone)]
pub struct LogInDir {
    pub partition: TopicPartition,
    pub size: u64,
    /// committed records that are missing here, or in the copy of a log that is being moved here. -1: unknown
    pub lag: i64,
    /// it will take the place of the partition's log in another directory
    pub is_future: bool,
}

/// Why a log does not move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveRefused {
    /// this broker has no such directory
    NoDir,
    /// the disk of one has failed
    Failed,
    /// there is no log
    NoLog,
}

/// All logs of this broker.
pub struct LogManager {
    shards: Shards,
    pub(super) dirs: Arc<Dirs>,
    pub(super) moves: Moves,
    events: mpsc::Sender<Event>,
    control: Option<JoinHandle<()>>,
    flusher: Option<JoinHandle<()>>,
}

/// The log directories and how many partitions each has.
pub(super) struct Dirs {
    pub(super) log_dirs: LogDirs,
    counts: Mutex<BTreeMap<PathBuf, usize>>,
    /// Folders of the partitions, as the start has listed them or this broker has named them. A path alone does not show
    /// whose folder it leads to: some file systems ignore case, and users keep folders such as `photos-1` here.
    folders: Mutex<HashSet<PathBuf>>,
    /// held from the check that a name is free until a folder has it
    naming: Mutex<()>,
    pub(super) events: mpsc::Sender<Event>,
    /// where operators want logs that are not there yet
    preferred: Mutex<HashMap<String, PathBuf>>,
    /// logs that the start has opened and no request has claimed yet, with the ids of their topics
    loaded: Mutex<HashMap<TopicPartition, Option<String>>>,
    /// the start offsets of logs that were taken back and are not open yet
    starts: Mutex<checkpoint::Offsets>,
    /// The former folders of logs that the checkpoints of their directories may still name.
    pub(super) retired: Mutex<HashSet<PathBuf>>,
    /// those that could not be written
    failed: watch::Sender<BTreeSet<PathBuf>>,
    pub(super) full: Arc<FullDirs>,
    pub(super) deleted: DeletedTopics,
}

impl LogManager {
    /// Starts the shards and loads the partitions found in the directories. `config` gives a
    /// topic's settings. Progress is logged. Blocks while logs are recovered: not for async code
    /// (`spawn_blocking`). Those with much to be checked get ready later ([`Shards::recovery`]).
    pub fn start(
        log_dirs: LogDirs,
        settings: &LogManagerSettings,
        config: impl Fn(&str) -> LogConfig + Sync,
    ) -> Result<Self, StartError> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let (events, inbox) = mpsc::channel();
        let (flushes, flusher) = flusher::start()?;
        let flush_times = Arc::<Latency>::default();
        let throttles = Throttles::new(settings.replication_window, settings.log_dirs_window);
        let context = Arc::new(ShardContext::new(
            settings.replica_lag_max,
            settings.syncs_first,
            Clock::start(),
            throttles,
        ));
        context.set_keeps_cuts(!settings.set_aside.is_off());

        let full = context.full.clone();
        if let Some(broker) = settings.broker_id {
            full.enable(broker);
        }

        let routes = Routes::new(log_dirs.paths().map(Path::to_owned).collect(), cores);
        let threads = Threads::start(THREADS, routes.thread_count(settings.io_threads))?;
        let mut senders = Vec::new();
        let mut inline = Vec::new();
        for i in 0..routes.shard_count() {
            let (sender, commands) = tokio::sync::mpsc::channel(MAX_QUEUED_COMMANDS);
            let own = sender.downgrade();
            let events = events.clone();
            let times = flush_times.clone();
            let context = context.clone();
            let worker = Worker::new(flushes.clone(), own, events, times, context);
            let seat = threads.slot_at(i);
            inline.extend(seat.map(|seat| super::runner::start(worker, commands, seat)));
            senders.push(sender);
        }

        let counts = log_dirs.paths().map(|p| (p.to_owned(), 0)).collect();
        let offline = log_dirs.offline().map(Path::to_owned).collect();
        let dirs = Arc::new(Dirs {
            log_dirs,
            counts: Mutex::new(counts),
            folders: Mutex::default(),
            naming: Mutex::default(),
            events: events.clone(),
            preferred: Mutex::default(),
            loaded: Mutex::default(),
            starts: Mutex::default(),
            retired: Mutex::default(),
            failed: watch::Sender::new(offline),
            full: full.clone(),
            deleted: DeletedTopics::new(settings.set_aside, settings.min_free_bytes),
        });

        let shards = Shards::new(senders, inline, routes, threads, flush_times, context);
        shards.context().scrubber.attach(&dirs, settings.scrub);
        let (later, interrupted) = load_all(&dirs, &shards, &config, settings)?;
        let later = later.into_iter().map(|job| {
            let config = config(&job.partition.topic);
            (job, config)
        });
        recovery::recover(later.collect(), &dirs, &shards, settings.recovery_threads)?;

        let threads = settings.move_threads.unwrap_or(dirs.log_dirs.count());
        let moves = Moves::new(shards.clone(), dirs.clone(), threads);
        let control = {
            let dirs = dirs.clone();
            let shards = shards.clone();
            let settings = settings.clone();
            let thread = std::thread::Builder::new().name("log-control".into());
            let removals = Removals::start()?;
            let space = SpaceWatch::new(settings.min_free_bytes, full);
            thread.spawn(move || {
                run_control_loop(&inbox, &dirs, &shards, &settings, removals, space)
            })?
        };

        shards.context().limiter.attach(&dirs, settings.min_free_bytes);
        spawn_follower_checks(&shards, settings.replica_lag_max)?;
        shards.configure_cleaner(settings.cleaner)?;

        for (partition, copy) in interrupted {
            if let Err(error) = moves.resume(&partition, copy) {
                tracing::error!("{partition} cannot be moved: {error}; the next start tries again");
            }
        }
        Ok(Self { shards, dirs, moves, events, control: Some(control), flusher: Some(flusher) })
    }

    /// Interface for handlers.
    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// The directories that have failed, as that changes.
    pub fn watch_failed_dirs(&self) -> watch::Receiver<BTreeSet<PathBuf>> {
        self.dirs.failed.subscribe()
    }

    /// The log directories.
    pub fn paths(&self) -> Vec<PathBuf> {
        let dirs = &self.dirs.log_dirs;
        let all = dirs.paths().chain(dirs.offline());
        all.map(Path::to_owned).collect()
    }

    /// All log directories with what lies in them.
    pub async fn describe(&self) -> Result<Vec<LogDir>, ShardGone> {
        let dirs = self.dirs.clone();
        let shards = self.shards.clone();
        let moves = self.moves.clone();
        run_blocking(move || dirs.describe(&collect_checkpoints(&shards), &moves)).await
    }

    /// Moves a partition's log to the directory that an operator names, while it serves. If the partition `exists` but has no
    /// log here, the move is refused, and a later log is created in that directory.
    pub async fn move_to(
        &self,
        partition: &TopicPartition,
        dir: &str,
        exists: bool,
    ) -> Result<(), MoveRefused> {
        let found = self.dirs.log_dirs.find(Path::new(dir));
        let to = found.ok_or(MoveRefused::NoDir)?.to_owned();

        // a partition may have other logs where a disk has failed
        if self.dirs.any_has_failed() {
            return Err(MoveRefused::Failed);
        }

        let name = partition.to_string();
        match self.dirs.dir_of(&name) {
            None => {
                if exists {
                    self.dirs.set_preferred_dir(name, &to);
                }
                Err(MoveRefused::NoLog)
            }
            Some(source) => {
                let moves = self.moves.clone();
                let partition = partition.clone();
                let begun = run_blocking(move || {
                    if source.parent() == Some(&to) {
                        moves.cancel(&partition);
                        return Ok(());
                    }
                    moves.begin(&partition, &to).map_err(|error| {
                        tracing::error!("{partition} cannot be moved: {error}");
                        MoveRefused::Failed
                    })
                });
                begun.await.unwrap_or(Err(MoveRefused::Failed))
            }
        }
    }

    /// Syncs the log directories, so that started and cancelled moves survive a power cut.
    pub async fn sync_moves(&self) {
        let dirs = self.dirs.clone();
        if let Ok(Err(error)) = run_blocking(move || dirs.sync()).await {
            tracing::warn!("{error}: a power cut may forget which logs move");
        }
    }

    /// Number of shards.
    pub fn shard_count(&self) -> usize {
        self.shards.senders().len()
    }

    /// Makes a partition's log, in the directory that has the fewest, if it is not there. The topic
    /// id goes into `partition.metadata`. While a directory has failed, only a new partition gets a new
    /// log, because any other may have one there.
    pub async fn create(
        &self,
        partition: TopicPartition,
        topic_id: Option<&str>,
        is_new: bool,
        config: LogConfig,
    ) -> Result<Result<(), LogError>, ShardGone> {
        // A recovery thread may still be writing to the partition's folder.
        self.shards.recovery().wait_for(&partition).await;
        if let Err(error) = self.check_forgotten(&partition).await {
            return Ok(Err(error.into()));
        }

        let prepared = {
            let dirs = self.dirs.clone();
            let name = partition.to_string();
            let topic_id = topic_id.map(str::to_owned);
            run_blocking(move || dirs.ensure_partition_dir(&name, topic_id.as_deref(), is_new))
                .await?
        };

        let dir = match prepared {
            Ok(dir) => dir,
            Err(e) => return Ok(Err(e)),
        };
        let (reply, answer) = oneshot::channel();
        let options = LoadOptions {
            name: partition.to_string(),
            config,
            log_start: self.dirs.starts().remove(&partition).unwrap_or(0),
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: now_ms(),
        };

        self.shards.routes().add(&partition, &dir);
        let shard = self.shards.shard_index(&partition);
        self.shards
            .send(shard, Command::Open { partition, dir, options: Box::new(options), reply })
            .await?;
        answer.await.map_err(|_| ShardGone)
    }

    /// The topic id of a log that the start has opened and no request has claimed yet. The inner `None`: its folder has no id.
    pub fn loaded_topic_id(&self, partition: &TopicPartition) -> Option<Option<String>> {
        self.dirs.loaded().get(partition).cloned()
    }

    /// Whether the start has opened this log, for a topic with this id: then [`Self::create`] has nothing to do. Says so
    /// once. A new controller assigns thousands of partitions together, and this asks neither the disk nor a shard.
    pub fn take_loaded(&self, partition: &TopicPartition, topic_id: Option<&str>) -> bool {
        let stored = self.dirs.loaded().remove(partition);
        stored.is_some_and(|stored| topic_id.is_none() || stored.as_deref() == topic_id)
    }

    /// The topic id stored with a partition's log. Waits for the disk.
    pub fn stored_topic_id(&self, partition: &TopicPartition) -> Option<String> {
        self.dirs.stored_topic_id(partition)
    }

    /// Flushes and closes all logs, writes the checkpoints and, where all went well, the marker of a
    /// clean shutdown. Blocks: not for async code (`spawn_blocking`).
    pub fn close(self, broker_epoch: BrokerEpoch) {
        self.close_with_unsettled(broker_epoch, &[]);
    }

    /// As [`Self::close`]. The `unsettled` directories get no marker, since it would make the next start forget a power cut of
    /// which the cluster does not know yet.
    pub fn close_with_unsettled(mut self, broker_epoch: BrokerEpoch, unsettled: &[PathBuf]) {
        self.shards.recovery().close();
        self.shards.cleaner().close();
        self.moves.close();
        self.shards.context().limiter.close();

        let _ = self.events.send(Event::Stop);
        if let Some(control) = self.control.take() {
            let _ = control.join();
        }

        self.shards.context().scrubber.close();
        let mut logs = query_shards(&self.shards, |reply| Command::Close { reply });
        logs.extend(self.shards.recovery().checkpoints());
        self.shards.threads().join();
        if let Some(flusher) = self.flusher.take() {
            let _ = flusher.join();
        }

        for dir in self.dirs.usable() {
            let are_all_closed =
                logs.iter().filter(|log| log.dir.parent() == Some(dir)).all(|log| log.sound);
            let is_clean = are_all_closed && !unsettled.iter().any(|one| one == dir);

            // The marker makes the next start skip recovery, so it is written last.
            let written =
                write_checkpoints(dir, &logs, &checkpoint::ALL_FILES, &mut Written::default());
            let marked = written.and_then(|_| {
                if is_clean { checkpoint::write_clean_shutdown(dir, broker_epoch) } else { Ok(()) }
            });
            if let Err(e) = marked {
                tracing::error!(
                    "{} is not closed cleanly, its logs will be recovered: {e}",
                    dir.display()
                );
            }
        }
        tracing::info!("Shutdown complete.");
    }
}

/// Waits for the disk on a thread that may: the threads of connections and of the session with ZooKeeper continue.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ShardGone> {
    let work = tokio::task::spawn_blocking(work);
    work.await.map_err(|_| ShardGone)
}

impl Dirs {
    /// The directory of a partition, made where it is not there.
    fn ensure_partition_dir(
        &self,
        name: &str,
        topic_id: Option<&str>,
        is_new: bool,
    ) -> Result<PathBuf, LogError> {
        let existing = self.dir_of(name);
        let offline = || LogError::Offline { partition: name.to_owned() };
        let dir = match existing {
            Some(dir) if dir.parent().is_some_and(|p| self.has_failed(p)) => {
                return Err(offline());
            }
            Some(dir) => dir,
            None if !is_new && self.any_has_failed() => return Err(offline()),
            None => self.make_dir(name)?.ok_or_else(offline)?,
        };

        let stored = checkpoint::read_partition_metadata(&dir)?.unwrap_or_else(|what| {
            // A power cut may leave it empty. That is no reason to refuse the records, because the controller sends the id.
            tracing::warn!("{what}; it is written again");
            None
        });
        match (stored, topic_id) {
            (None, Some(id)) => checkpoint::write_partition_metadata(&dir, id)?,
            (Some(stored), Some(id)) if stored != id => {
                return Err(LogError::Damaged(format!(
                    "Tried to assign topic ID {id} to log for topic partition {name}, but log already contained topic ID {stored}"
                )));
            }
            _ => {}
        }
        Ok(dir)
    }

    fn describe(&self, logs: &[LogCheckpoint], moves: &Moves) -> Vec<LogDir> {
        let moving = moves.all();
        let ends: HashMap<_, _> =
            logs.iter().map(|log| (&log.partition, log.offsets.log_end)).collect();
        let dirs = self.log_dirs.paths().chain(self.log_dirs.offline());
        let dirs = dirs.map(|dir| {
            let has_failed = self.has_failed(dir);
            let here = logs.iter().filter(|log| log.dir.parent() == Some(dir));
            let here = here.map(|log| {
                let lag = log.offsets.high_watermark - log.offsets.log_end;
                LogInDir {
                    partition: log.partition.clone(),
                    size: log.size,
                    lag: if log.is_assigned { lag.max(0) } else { -1 },
                    is_future: false,
                }
            });

            let coming = moving.iter().filter(|moving| moving.to == dir);
            let coming = coming.map(|moving| {
                let end = ends.get(&moving.partition);
                LogInDir {
                    partition: moving.partition.clone(),
                    size: moving.size,
                    lag: end.map_or(-1, |end| end - moving.end),
                    is_future: true,
                }
            });

            LogDir {
                name: self.log_dirs.configured_path(dir),
                has_failed,
                space: file::volume_space(dir).ok(),
                shortage: self.full.shortage(dir),
                logs: if has_failed { Vec::new() } else { here.chain(coming).collect() },
            }
        });
        dirs.collect()
    }

    /// Remembers the directory in which a partition's log is to be created, for a limited number of partitions.
    fn set_preferred_dir(&self, partition: String, dir: &Path) {
        const MAX_LISTED_PARTITIONS: usize = 10_000;
        let mut preferred = self.preferred();
        if preferred.len() < MAX_LISTED_PARTITIONS {
            preferred.insert(partition, dir.to_owned());
        }
    }

    fn preferred(&self) -> MutexGuard<'_, HashMap<String, PathBuf>> {
        let preferred = self.preferred.lock();
        preferred.unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn loaded(&self) -> MutexGuard<'_, HashMap<TopicPartition, Option<String>>> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn starts(&self) -> MutexGuard<'_, checkpoint::Offsets> {
        self.starts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stored_topic_id(&self, partition: &TopicPartition) -> Option<String> {
        let dir = self.dir_of(&partition.to_string())?;
        checkpoint::read_partition_metadata(&dir).ok()?.ok()?
    }

    /// Returns the folder that has exactly this partition's name.
    pub(super) fn dir_of(&self, partition: &str) -> Option<PathBuf> {
        let paths = self.log_dirs.paths().map(|dir| dir.join(partition));
        let mut known = paths.filter(|path| self.folders().contains(path));
        known.find(|path| path.is_dir())
    }

    /// Returns a partition's folder, unless its disk has failed.
    pub(super) fn usable_dir_of(&self, partition: &TopicPartition) -> Option<PathBuf> {
        let folder = self.dir_of(&partition.to_string());
        folder.filter(|folder| folder.parent().is_some_and(|dir| !self.has_failed(dir)))
    }

    /// Returns the log directories that have not failed.
    pub(super) fn usable(&self) -> impl Iterator<Item = &Path> {
        self.log_dirs.paths().filter(|dir| !self.has_failed(dir))
    }

    pub(super) fn folders(&self) -> MutexGuard<'_, HashSet<PathBuf>> {
        self.folders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that an existing folder holds the log of the partition whose name it has.
    pub(super) fn add_folder(&self, folder: &Path) {
        self.folders().insert(folder.to_owned());
        self.count(folder, 1);
    }

    pub(super) fn lock_naming(&self) -> MutexGuard<'_, ()> {
        self.naming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if this name leads to anything in a log directory. Nothing is wrong with the disk then (Java gives the log
    /// directory up, and ends without another).
    pub(super) fn check_name_is_free(&self, name: &str) -> Result<(), LogError> {
        let mut paths = self.log_dirs.paths().map(|dir| dir.join(name));
        let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) else {
            return Ok(());
        };

        let is_twin = |folder: &&PathBuf| {
            **folder != path && folder.as_os_str().eq_ignore_ascii_case(path.as_os_str())
        };
        Err(LogError::Damaged(match self.folders().iter().find(is_twin) {
            Some(twin) => format!(
                "the file system ignores case, so {name} would share the folder {} with another topic: delete the topic of \
                 {name}, and create it with another name",
                twin.display()
            ),
            None => format!(
                "{} is in the way of the partition's folder: move it out of log.dirs unless it is this partition's log, and \
                 restart the broker",
                path.display()
            ),
        }))
    }

    /// Makes a partition's directory where an operator wants it, or where there are the fewest; where that fails, in
    /// another one (Java: `LogManager.createLogDirectory`).
    fn make_dir(&self, name: &str) -> Result<Option<PathBuf>, LogError> {
        let _naming = self.lock_naming();
        // an earlier, cancelled caller has created it meanwhile
        if let Some(dir) = self.dir_of(name) {
            return Ok(Some(dir));
        }

        self.check_name_is_free(name)?;
        let preferred = self.preferred().remove(name);
        let preferred = preferred.filter(|dir| !self.has_failed(dir));
        let mut preferred = preferred.inspect(|dir| self.count(&dir.join(name), 1));
        while let Some(parent) = preferred.take().or_else(|| self.pick_emptiest_dir()) {
            let dir = parent.join(name);
            let made = file::create_dir(&dir);
            if made.is_err() {
                self.count(&dir, -1);
            }

            match made {
                Ok(()) => {
                    self.folders().insert(dir.clone());
                    tracing::info!("Created log for partition {name} in {}", parent.display());
                    return Ok(Some(dir));
                }
                Err(e) if file::is_full(&e) && self.full.broker().is_some() => return Err(e.into()),
                Err(e) => {
                    tracing::error!("Error while creating log for {name}: {e}");
                    // The control thread takes its logs out of use.
                    self.exclude_dir(&parent);
                    let _ = self.events.send(Event::DirFailed(parent));
                }
            }
        }
        Ok(None)
    }

    /// Makes the creations and renames of partitions' folders durable.
    pub(super) fn sync(&self) -> std::io::Result<()> {
        self.usable().try_for_each(file::sync_dir)
    }

    /// Marks a directory as failed. Returns false if it was marked already.
    pub(super) fn mark_failed(&self, dir: &Path) -> bool {
        let fails = |failed: &mut BTreeSet<PathBuf>| failed.insert(dir.to_owned());
        let is_new = self.failed.send_if_modified(fails);
        if is_new {
            boot::remove_boot_note(dir.to_owned());
        }
        is_new
    }

    pub(super) fn has_failed(&self, dir: &Path) -> bool {
        self.failed.borrow().contains(dir)
    }

    pub(super) fn any_has_failed(&self) -> bool {
        !self.failed.borrow().is_empty()
    }

    /// Returns the usable directory with the fewest partitions, and prefers one that is not full. Counts the new partition there.
    fn pick_emptiest_dir(&self) -> Option<PathBuf> {
        let mut counts = self.counts();
        let usable = counts.iter_mut().filter(|(dir, _)| !self.has_failed(dir));
        let (dir, count) = usable.min_by_key(|(dir, count)| (self.full.contains(dir), **count))?;
        *count += 1;
        Some(dir.clone())
    }

    /// Excludes a directory from the placement of new partitions.
    fn exclude_dir(&self, dir: &Path) {
        self.counts().remove(dir);
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<PathBuf, usize>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds `change` to the number of partitions in the log directory that contains the folder `dir`.
    pub(super) fn count(&self, dir: &Path, change: isize) {
        let mut counts = self.counts();
        if let Some(n) = dir.parent().and_then(|p| counts.get_mut(p)) {
            *n = n.saturating_add_signed(change);
        }
    }
}
