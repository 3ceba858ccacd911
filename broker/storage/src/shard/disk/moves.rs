//! Moves of logs between the log directories, while they serve: their queue, their threads, and the room for their copies.
//! Mirrors kafka.server.ReplicaAlterLogDirsManager.
//!
//! - The folder of the copy is there before the move is acknowledged, and a start that finds it continues the move.
//! - A move never waits for room: it fails. One that waits for its original gives its thread to the next.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use broker_common::node::QUORUM_FOLDER;
use proto_runtime::format::text::format_size;
use proto_runtime::process::disk_space::Volume;
use proto_runtime::sync::Mutex;

use super::future_log::{FutureLog, MoveError};
use super::space::{headroom_of, measure_folder};
use crate::log::{LogError, file};
use crate::shard::serve::shards::Shards;
use crate::shard::shared::dirs::future_name;
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;

/// Pause of a move that is throttled, or that waits for its original.
const PAUSE: Duration = Duration::from_millis(100);
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A move and its progress.
#[derive(Clone)]
pub(in crate::shard) struct Move {
    pub(in crate::shard) partition: TopicPartition,
    /// the log directory
    pub(in crate::shard) to: PathBuf,
    /// bytes of the copy
    pub(in crate::shard) size: u64,
    /// its end
    pub(in crate::shard) end: i64,
    /// The size for which a running copy has found room.
    reserved_size: u64,
    is_cancelled: bool,
    /// A thread holds this lock while it copies, so no cancel takes the folder away under it.
    copy: Arc<Mutex<FutureLog>>,
}

/// All moves of this broker. Threads copy, and end when there is nothing to copy.
#[derive(Clone)]
pub(in crate::shard) struct Moves {
    shards: Shards,
    dirs: Arc<Dirs>,
    /// `num.replica.alter.log.dirs.threads`
    max_threads: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    moves: BTreeMap<TopicPartition, Move>,
    /// The moves without a thread, each with the time from which it may run.
    queue: VecDeque<(Instant, Move)>,
    /// threads that look for work
    copying: usize,
    threads: Vec<JoinHandle<()>>,
    is_stopping: bool,
}

impl State {
    /// Returns the entry of a move that has not ended.
    fn entry(&mut self, of: &Move) -> Option<&mut Move> {
        self.moves.get_mut(&of.partition).filter(|entry| Arc::ptr_eq(&entry.copy, &of.copy))
    }
}

impl Moves {
    pub(in crate::shard) fn new(shards: Shards, dirs: Arc<Dirs>, max_threads: usize) -> Self {
        Self { shards, dirs, max_threads: max_threads.max(1), state: Arc::default() }
    }

    /// Moves a partition's log into another log directory. The caller syncs the directories ([`Dirs::sync`]).
    pub(in crate::shard) fn begin(&self, partition: &TopicPartition, to: &Path) -> io::Result<()> {
        self.resume(partition, &to.join(future_name(partition)))
    }

    /// Queues the move whose copy is in `folder`. One that is on its way elsewhere is cancelled.
    pub(in crate::shard) fn resume(
        &self,
        partition: &TopicPartition,
        folder: &Path,
    ) -> io::Result<()> {
        let Some(to) = folder.parent().filter(|to| !self.dirs.has_failed(to)) else {
            return Ok(());
        };

        let mut state = self.state.lock();
        while state.moves.get(partition).is_some_and(|known| known.to != to || known.is_cancelled) {
            drop(state);
            self.cancel(partition);
            state = self.state.lock();
        }

        let mut copy = FutureLog::new(partition, folder, &self.shards, &self.dirs);
        let source = self.dirs.usable_dir_of(partition).filter(|log| log.parent() != Some(to));
        if source.is_none() || state.moves.contains_key(partition) {
            drop(state);
            copy.discard();
            return Ok(());
        }

        file::create_dir(folder)?;
        let entry = Move {
            partition: partition.clone(),
            to: to.to_owned(),
            size: file::size_of_logs(folder, 0)?,
            end: 0,
            reserved_size: 0,
            is_cancelled: false,
            copy: Arc::new(Mutex::new(copy)),
        };
        self.shards.context().moving().insert(partition.clone());
        state.moves.insert(partition.clone(), entry.clone());
        state.queue.push_back((Instant::now(), entry));

        state.threads.retain(|thread| !thread.is_finished());
        if state.copying < self.max_threads {
            let moves = self.clone();
            let thread = std::thread::Builder::new().name("log-move".into());
            state.threads.push(thread.spawn(move || moves.run_queue())?);
            state.copying += 1;
        }
        Ok(())
    }

    /// Cancels the move of a partition, if it has one, and gives up its copy. Waits for the disk.
    pub(in crate::shard) fn cancel(&self, partition: &TopicPartition) {
        let mut state = self.state.lock();
        let Some(entry) = state.moves.get_mut(partition) else { return };
        entry.is_cancelled = true;
        let job = entry.clone();
        state.queue.retain(|(_, queued)| queued.partition != *partition);
        drop(state);

        if job.copy.lock().discard() {
            let to = job.to.display();
            tracing::info!("Log of {partition} is not moved to {to}: it was called off");
        }
        self.forget(&job);
    }

    pub(in crate::shard) fn all(&self) -> Vec<Move> {
        self.state.lock().moves.values().cloned().collect()
    }

    /// Ends all threads, and closes the copies.
    pub(in crate::shard) fn close(&self) {
        self.state.lock().is_stopping = true;
        let threads = std::mem::take(&mut self.state.lock().threads);
        for thread in threads {
            let _ = thread.join();
        }

        for job in self.all() {
            if let Err(error) = job.copy.lock().close() {
                tracing::warn!("The next start checks the copy of {}: {error}", job.partition);
            }
        }
    }

    fn forget(&self, job: &Move) {
        let mut state = self.state.lock();
        if state.entry(job).is_some() {
            state.moves.remove(&job.partition);
            self.shards.context().moving().remove(&job.partition);
        }
    }

    fn is_wanted(&self, job: &Move) -> bool {
        let mut state = self.state.lock();
        !state.is_stopping && state.entry(job).is_some_and(|entry| !entry.is_cancelled)
    }

    fn update(&self, job: &Move, change: impl FnOnce(&mut Move)) {
        if let Some(entry) = self.state.lock().entry(job) {
            change(entry);
        }
    }

    fn next_move(&self) -> Option<(Instant, Move)> {
        let mut state = self.state.lock();
        let next = state.queue.pop_front();
        state.copying -= usize::from(next.is_none());
        next
    }

    fn run_queue(&self) {
        while let Some((due, job)) = self.next_move() {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let mut copy = job.copy.lock();
            let partition = &job.partition;
            let to = job.to.display();

            match self.run_move(&job, &mut copy) {
                Ok(()) => tracing::info!("Log of {partition} has moved to {to}"),
                Err(_) if !self.is_wanted(&job) => continue,
                // The original waits for its recovery, its role or its repair.
                Err(MoveError::Source(
                    why @ (LogError::NotHere { .. } | LogError::Missing { .. }),
                )) if self.dirs.usable_dir_of(partition).is_some() => {
                    copy.report_wait(&why);
                    self.update(&job, |entry| entry.reserved_size = 0);
                    self.state.lock().queue.push_back((Instant::now() + PAUSE, job.clone()));
                    continue;
                }
                Err(error) => {
                    tracing::error!(
                        "Log of {partition} cannot be moved to {to} and stays where it is: {error}"
                    );
                    copy.must_stay |= matches!(error, MoveError::Source(_));
                    copy.discard();
                }
            }
            self.forget(&job);
        }
    }

    /// Copies a log until the copy has taken its place.
    fn run_move(&self, job: &Move, copy: &mut FutureLog) -> Result<(), MoveError> {
        let throttle = &self.shards.throttles().log_dirs;
        let mut room_check_due = Instant::now();
        while self.is_wanted(job) {
            let step = copy.plan_step(&|| self.is_wanted(job))?;
            self.update(job, |entry| (entry.size, entry.end) = (step.copied_bytes, step.offset));
            if Instant::now() >= room_check_due {
                self.reserve_room(job, step.remaining_bytes)?;
                room_check_due = Instant::now() + ROOM_CHECK_INTERVAL;
            }

            if throttle.is_exceeded() {
                std::thread::sleep(PAUSE);
            } else if copy.take_step(&step)? {
                return Ok(());
            }
        }
        Err(MoveError::Interrupted)
    }

    /// Fails unless the `needed` bytes fit into the target, together with the rest of the other running copies.
    fn reserve_room(&self, job: &Move, needed: u64) -> Result<(), MoveError> {
        let limiter = &self.shards.context().limiter;
        let rules = limiter.rules.load_full();
        let mut stored = 0;
        if rules.is_on() {
            let logs = self.shards.survey(|one| (one.log.dir().to_owned(), one.log.size()));
            let here = logs.iter().filter(|(folder, _)| folder.parent() == Some(&job.to));
            stored = here.map(|(_, size)| size).sum();
            stored += measure_folder(&job.to.join(QUORUM_FOLDER));
        }

        let volume = Volume::read(&job.to)?;
        let min_free = volume.min_free_bytes(limiter.disks().and_then(|(_, min_free)| min_free));
        // Some file systems report no size.
        let free = if volume.total_bytes > 0 { volume.free_bytes } else { u64::MAX };
        let mut room = free.saturating_sub(min_free);
        let mut key = "log.dir.min.free.bytes";

        let mut state = self.state.lock();
        let copies = state.moves.values().filter(|one| one.to == job.to);
        if let Some(limit) = rules.size.bytes_of(volume.total_bytes) {
            stored += copies.clone().map(|one| one.size).sum::<u64>();
            // The limit also deletes records to keep its headroom.
            room = room.saturating_sub(headroom_of(&volume)).min(limit.saturating_sub(stored));
            key = "log.dir.limit";
        }
        for other in copies.filter(|one| one.partition != job.partition) {
            room = room.saturating_sub(other.reserved_size.saturating_sub(other.size));
        }

        let entry = state.entry(job).ok_or(MoveError::Interrupted)?;
        if needed <= room {
            entry.reserved_size = entry.size + needed;
            return Ok(());
        }

        // The next attempt must not fail for files that are deleted already.
        let _ = self.dirs.events.send(Event::RoomNeeded(job.to.clone()));
        entry.reserved_size = 0;
        Err(MoveError::NoRoom { needed: format_size(needed), room: format_size(room), key })
    }
}
