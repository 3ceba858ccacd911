//! Opens all logs, keeps their checkpoints and timers, closes them. Mirrors Java's `LogManager`.
//!
//! The one owner of the log directories' checkpoint files; the logs themselves belong to the shards.

mod copies;
mod deleted_topics;
mod retirement;

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use broker_common::clock::Clock;
use broker_common::ids::BrokerEpoch;
use broker_common::names::TopicPartition;
use proto_runtime::metrics::Latency;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Shortage;
use tokio::sync::{oneshot, watch};

use super::disk::checkpoints::{Written, collect_checkpoints, query_shards, write_checkpoints};
use super::disk::flusher;
use super::disk::moves::Moves;
use super::disk::removal::Removals;
use super::disk::space::SpaceWatch;
use super::disk::syncer::Syncers;
use super::serve::command::Command;
use super::serve::shards::Shards;
use super::serve::state::Worker;
use super::shared::context::ShardContext;
use super::shared::dirs::{LogDirs, StartError};
use super::shared::events::Event;
use super::shared::placement::Dirs;
use super::shared::requests::{LogCheckpoint, ShardGone, run_blocking};
use super::shared::routes::Routes;
use super::shared::settings::LogManagerSettings;
use super::shared::throttle::Throttles;
use super::startup::load::load_all;
use super::startup::recovery;
use super::upkeep::control::{run_control_loop, spawn_follower_checks};
use super::worker::runner;
use crate::log::{LoadOptions, LogConfig, LogError, checkpoint, file, remove_journal};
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
    pub(super) events: mpsc::Sender<Event>,
    control: Option<JoinHandle<()>>,
    flusher: Option<JoinHandle<()>>,
    syncers: Syncers,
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
        let syncers = Syncers::start(log_dirs.paths(), settings, &events)?;
        let context = ShardContext::new(
            settings.replica_lag_max,
            settings.syncs_first,
            Clock::start(),
            throttles,
        );
        let context = Arc::new(context.with_sync_queues(syncers.queues()));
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
            inline.extend(seat.map(|seat| runner::start(worker, commands, seat)));
            senders.push(sender);
        }

        let dirs = Arc::new(Dirs::new(log_dirs, events.clone(), full.clone(), settings));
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
            if let Err(error) = moves.resume(&partition, &copy) {
                tracing::error!("{partition} cannot be moved: {error}; the next start tries again");
            }
        }
        Ok(Self {
            shards,
            dirs,
            moves,
            events,
            control: Some(control),
            flusher: Some(flusher),
            syncers,
        })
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
        let unsynced_dirs = self.syncers.close();

        for dir in self.dirs.usable() {
            let are_all_closed = !unsynced_dirs.iter().any(|failed| failed == dir)
                && logs.iter().filter(|log| log.dir.parent() == Some(dir)).all(|log| log.sound);
            let is_clean = are_all_closed && !unsettled.iter().any(|one| one == dir);

            // The marker makes the next start skip recovery, so it is written last.
            let written =
                write_checkpoints(dir, &logs, &checkpoint::ALL_FILES, &mut Written::default());
            let marked = written.and_then(|_| {
                if are_all_closed {
                    remove_journal(dir)?;
                }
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

impl Dirs {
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
}
