//! Moves of logs between the log directories, while they serve. A copy grows in the new directory, in a folder that ends in
//! `-future`. When the copy is complete, the shard switches the partition to it. Mirrors
//! kafka.server.ReplicaAlterLogDirsThread and the future logs of kafka.log.LogManager.
//!
//! The folder is there before the move is acknowledged, however many wait. What ends a broker before a move is over leaves
//! it, and the next start begins the move again. A copy is removed only while its source is usable and has its records.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use proto::records::Batches;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::folders;
use super::future_log::{
    COPY_CHUNK_BYTES, Original, Replaced, apply_to_copy, empty_log_options, read_planned,
    swap_on_shard,
};
use super::retirement::Fate;
use crate::log::{Isolation, Log, LogError, ReadPlan, checkpoint, file, open_log, truncate_fully};
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::dirs::{delete_name, future_name, stray_name};
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::{ReadItem, Tries, not_here_error};

/// Pause of a move that is held back, or whose partition has no role for now.
const THROTTLED_MOVE_PAUSE: Duration = Duration::from_millis(100);
/// Pauses for which a move waits for a repair, even if other moves need its thread.
const MIN_REPAIR_PAUSES: u64 = 50;

/// Written into a log's folder before its copy takes its place, with the copy's folder: a start that finds both removes
/// this one.
pub(in crate::shard) const REPLACED_BY: &str = "replaced-by";

/// Progress of a move.
#[derive(Debug, Clone)]
pub(in crate::shard) struct MoveProgress {
    pub(in crate::shard) partition: TopicPartition,
    /// the log directory
    pub(in crate::shard) to: PathBuf,
    /// bytes of the copy
    pub(in crate::shard) size: u64,
    /// its end
    pub(in crate::shard) end: i64,
}

/// All moves of this broker. Threads copy, and end when there is nothing to copy.
#[derive(Clone)]
pub(in crate::shard) struct Moves(Arc<Shared>);

struct Shared {
    shards: Shards,
    dirs: Arc<Dirs>,
    /// `num.replica.alter.log.dirs.threads`
    max_threads: usize,
    state: Mutex<State>,
    /// a move was called off, or this broker ends
    changed: Condvar,
}

#[derive(Default)]
struct State {
    moves: BTreeMap<TopicPartition, Entry>,
    next_id: u64,
    /// threads that look for work
    copying: usize,
    threads: Vec<JoinHandle<()>>,
    is_stopping: bool,
}

struct Entry {
    id: u64,
    is_begun: bool,
    /// of the copy
    folder: PathBuf,
    /// the start has found the copy, and it is not compared with the log yet
    is_inherited: bool,
    moving: MoveProgress,
}

/// Why a move came to nothing.
#[derive(Debug, thiserror::Error)]
enum MoveError {
    #[error("it was called off")]
    Cancelled,
    #[error("this broker stops")]
    Stopping,
    /// the log that is copied cannot be read
    #[error(transparent)]
    Source(LogError),
    #[error(transparent)]
    Log(#[from] LogError),
}

impl From<io::Error> for MoveError {
    fn from(error: io::Error) -> Self {
        Self::Log(error.into())
    }
}

impl Moves {
    pub(in crate::shard) fn new(shards: Shards, dirs: Arc<Dirs>, max_threads: usize) -> Self {
        Self(Arc::new(Shared {
            shards,
            dirs,
            max_threads: max_threads.max(1),
            state: Mutex::default(),
            changed: Condvar::new(),
        }))
    }

    /// Moves a partition's log into another log directory. One that is on its way elsewhere is called off. The caller
    /// syncs the directories ([`Dirs::sync`]).
    pub(in crate::shard) fn begin(&self, partition: &TopicPartition, to: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        let known = state.moves.get(partition);
        if state.is_stopping || known.is_some_and(|entry| entry.moving.to == to) {
            return Ok(());
        }
        let folder = to.join(future_name(partition));
        file::create_dir(&folder)?;
        self.enqueue(&mut state, partition, to, folder, false)
    }

    /// Begins a move again whose copy the start has found.
    pub(in crate::shard) fn resume(
        &self,
        partition: &TopicPartition,
        copy: PathBuf,
    ) -> io::Result<()> {
        let dirs = &self.0.dirs;
        let Some(to) = copy.parent().filter(|to| !dirs.has_failed(to)) else {
            return Ok(());
        };
        match dirs.usable_dir_of(partition).filter(|source| source.parent() != Some(to)) {
            Some(_) => self.enqueue(&mut self.0.lock(), partition, to, copy.clone(), true),
            None => {
                self.0.discard_copy(partition, &copy, false);
                Ok(())
            }
        }
    }

    fn enqueue(
        &self,
        state: &mut State,
        partition: &TopicPartition,
        to: &Path,
        folder: PathBuf,
        is_inherited: bool,
    ) -> io::Result<()> {
        state.next_id += 1;
        let entry = Entry {
            id: state.next_id,
            is_begun: false,
            folder,
            is_inherited,
            moving: MoveProgress {
                partition: partition.clone(),
                to: to.to_owned(),
                size: 0,
                end: 0,
            },
        };

        if let Some(former) = state.moves.insert(partition.clone(), entry) {
            self.0.discard_copy(partition, &former.folder, !former.is_inherited);
        }

        self.0.changed.notify_all();
        state.threads.retain(|thread| !thread.is_finished());
        if state.copying < self.0.max_threads {
            let shared = self.0.clone();
            let thread = std::thread::Builder::new().name("log-move".into());
            state.threads.push(thread.spawn(move || shared.run_moves())?);
            state.copying += 1;
        }
        Ok(())
    }

    /// Cancels the move of a partition, if it has one, and gives up its copy.
    pub(in crate::shard) fn cancel(&self, partition: &TopicPartition) {
        let removed = self.0.lock().moves.remove(partition);
        if let Some(entry) = removed {
            self.0.discard_copy(partition, &entry.folder, !entry.is_inherited);
            self.0.changed.notify_all();
        }
    }

    pub(in crate::shard) fn all(&self) -> Vec<MoveProgress> {
        let state = self.0.lock();
        state.moves.values().map(|entry| entry.moving.clone()).collect()
    }

    /// Ends all threads. An unfinished move starts over at the next start.
    pub(in crate::shard) fn close(&self) {
        let threads = {
            let mut state = self.0.lock();
            state.is_stopping = true;
            std::mem::take(&mut state.threads)
        };
        self.0.changed.notify_all();
        for thread in threads {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Moves one log after the other until there are none.
    fn run_moves(&self) {
        while let Some((id, moving)) = self.next_move() {
            let MoveProgress { partition, to, .. } = &moving;
            let place = to.display();
            match self.run_move(id, partition, to) {
                Ok(()) => tracing::info!("Log of {partition} has moved to {place}"),
                Err(MoveError::Log(error) | MoveError::Source(error)) => tracing::error!(
                    "Log of {partition} cannot be moved to {place} and stays where it is: {error}"
                ),
                Err(why) => tracing::info!("Log of {partition} is not moved to {place}: {why}"),
            }

            let mut state = self.lock();
            if state.moves.get(partition).is_some_and(|e| e.id == id) {
                state.moves.remove(partition);
            }
        }
    }

    /// Gives up a copy. A start that finds its folder would begin the move again. `is_in_source`: the partition's log is
    /// known to have the copy's records.
    fn discard_copy(&self, partition: &TopicPartition, copy: &Path, is_in_source: bool) {
        if !copy.is_dir() {
            // the copy has become the log
            return;
        }

        let is_empty = folders::has_records(copy).is_ok_and(|has| !has);
        let has_source = self.dirs.usable_dir_of(partition).is_some();
        let from = copy.display();
        let log = copy.with_file_name(partition.to_string());

        // Premise: the copy is empty, or its source is on a working disk and has its records. Operators move logs off disks
        // that are about to fail, so the copy may be all that is left.
        let renamed = if is_empty || has_source && is_in_source {
            let to = copy.with_file_name(delete_name(partition));
            file::rename_dir(copy, &to).map(|()| drop(self.dirs.events.send(Event::RemoveCopy(to))))
        } else if has_source {
            let to = copy.with_file_name(stray_name(partition, None));
            file::rename_dir(copy, &to).map(|()| {
                tracing::error!(
                    "The copy of an unfinished move may have records that the log of {partition} does not have, so it is set \
                     aside as {}. It lacks all later records. If the log is intact, and compaction has only removed older \
                     values, you can remove the copy. If no other broker has a replica and you want the copy instead, stop the broker, move the \
                     folder {partition} out of log.dirs, and rename the copy to {}",
                    to.display(),
                    log.display()
                );
            })
        } else {
            tracing::error!(
                "The log of {partition} is missing or on a failed disk, so {from}, the copy of an unfinished move, is kept. \
                 Bring that disk back: the copy has only the older records. If the disk is lost and no other broker has a \
                 replica, stop the broker and rename the copy to {}",
                log.display()
            );
            Ok(())
        };
        if let Err(error) = renamed {
            tracing::warn!("{error}: the next start tries again");
        }
    }

    /// Returns the empty folder for a move's copy. A copy that the start has found is compared with the loaded log, and
    /// replaced.
    fn prepare_folder(
        &self,
        id: u64,
        partition: &TopicPartition,
        source: &Path,
    ) -> Result<PathBuf, MoveError> {
        let wanted = |entry: &&mut Entry| entry.id == id;
        let found = {
            let mut state = self.lock();
            let entry =
                state.moves.get_mut(partition).filter(wanted).ok_or(MoveError::Cancelled)?;
            if !entry.is_inherited {
                return Ok(entry.folder.clone());
            }
            entry.folder.clone()
        };

        let is_same_log = folders::has_records_of(source, &found).unwrap_or(false)
            || self.is_compacted_past(partition, source, &found).unwrap_or(false);
        let is_in_source = is_same_log && self.is_source_readable(id, partition, &found)?;

        let mut state = self.lock();
        let entry = state.moves.get_mut(partition).filter(wanted).ok_or(MoveError::Cancelled)?;
        let folder = found.with_file_name(future_name(partition));
        file::create_dir(&folder)?;
        entry.folder = folder.clone();
        entry.is_inherited = false;
        self.discard_copy(partition, &found, is_in_source);
        Ok(folder)
    }

    /// Whether compaction explains why the log lacks the last batch of `copy`. The same leader epoch at the same offset
    /// shows that the log had that batch, as it does for a follower.
    fn is_compacted_past(
        &self,
        partition: &TopicPartition,
        source: &Path,
        copy: &Path,
    ) -> Result<bool, LogError> {
        let extent = folders::read_extent(copy)?;
        let Some(epoch) = LeaderEpoch(extent.epoch).known() else {
            return Ok(false);
        };
        if folders::is_of_other_topic(source, copy)? {
            return Ok(false);
        }

        self.shards.blocking_run_on(partition, move |hosted| {
            let is_compacted = hosted.log.cleaned_to().is_some_and(|end| end >= extent.end);
            Ok(is_compacted && hosted.log.find_divergence(epoch, extent.end)?.is_none())
        })
    }

    /// Reads the offsets of `copy` from the log. A disk that is being replaced may have damaged them since they were copied.
    fn is_source_readable(
        &self,
        id: u64,
        partition: &TopicPartition,
        copy: &Path,
    ) -> Result<bool, MoveError> {
        let Ok(extent) = folders::read_extent(copy) else {
            return Ok(false);
        };

        let mut offset = extent.start;
        while offset < extent.end {
            self.check_wanted(&self.lock(), id, partition)?;
            let next = match self.read(partition, offset, None).and_then(|plan| read_planned(&plan))
            {
                Ok(records) => {
                    let last = Batches::new(&records).map_while(Result::ok).last();
                    last.map_or(offset, |batch| batch.header.next_offset())
                }
                Err(LogError::OffsetOutOfRange { start, .. }) => start,
                Err(LogError::NotHere { .. }) => {
                    self.pause(id, partition)?;
                    continue;
                }
                Err(_) => return Ok(false),
            };
            if next <= offset {
                return Ok(false);
            }
            offset = next;
        }
        Ok(true)
    }

    fn next_move(&self) -> Option<(u64, MoveProgress)> {
        let mut state = self.lock();
        let waits = |entry: &&mut Entry| !entry.is_begun;
        let next = if state.is_stopping { None } else { state.moves.values_mut().find(waits) };
        let next = next.map(|entry| {
            entry.is_begun = true;
            (entry.id, entry.moving.clone())
        });
        if next.is_none() {
            state.copying -= 1;
        }
        next
    }

    /// Whether a move waits for a free thread.
    fn is_thread_needed(&self) -> bool {
        self.lock().moves.len() > self.max_threads
    }

    fn check_wanted(
        &self,
        state: &State,
        id: u64,
        partition: &TopicPartition,
    ) -> Result<(), MoveError> {
        if state.is_stopping {
            return Err(MoveError::Stopping);
        }
        let entry = state.moves.get(partition).filter(|entry| entry.id == id);
        entry.map(|_| ()).ok_or(MoveError::Cancelled)
    }

    /// Waits a moment, unless the move is not wanted any more.
    fn pause(&self, id: u64, partition: &TopicPartition) -> Result<(), MoveError> {
        let state = self.lock();
        self.check_wanted(&state, id, partition)?;
        let waited = self.changed.wait_timeout(state, THROTTLED_MOVE_PAUSE);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        self.check_wanted(&state, id, partition)
    }

    fn record_progress(
        &self,
        id: u64,
        partition: &TopicPartition,
        copy: &Log,
    ) -> Result<(), MoveError> {
        let mut state = self.lock();
        self.check_wanted(&state, id, partition)?;
        if let Some(entry) = state.moves.get_mut(partition) {
            entry.moving.size = copy.size();
            entry.moving.end = copy.log_end();
        }
        Ok(())
    }

    /// Carries one move out. Removes the old log after a success, and gives up the copy after a failure.
    fn run_move(&self, id: u64, partition: &TopicPartition, to: &Path) -> Result<(), MoveError> {
        let mut why = match self.copy_and_replace(id, partition, to) {
            Ok(old) => {
                if let Err(error) = self.remove(partition, &old, to) {
                    tracing::warn!("{error}: the next start removes {}", old.dir().display());
                }
                return Ok(());
            }
            Err(why) => why,
        };

        if matches!(why, MoveError::Stopping) {
            // the next start finds the folder, and starts the move over
            return Err(why);
        }

        // If the source has failed, the copy may have the only readable records, and must stay.
        let is_readable = !matches!(why, MoveError::Source(_))
            && self.shards.blocking_run_on(partition, |hosted| hosted.log.check_usable()).is_ok();
        {
            let mut state = self.lock();
            if state.moves.get(partition).is_some_and(|entry| entry.id == id) {
                if let Some(entry) = state.moves.remove(partition) {
                    self.discard_copy(partition, &entry.folder, is_readable && !entry.is_inherited);
                }
            } else {
                // its partition may have gone, which is no fault
                why = MoveError::Cancelled;
            }
        }

        if let Some(source) = self.dirs.usable_dir_of(partition) {
            file::remove_if_exists(&source.join(REPLACED_BY))?;
        }
        Err(why)
    }

    /// Copies a log until the copy has caught up, and switches the partition to it. Returns the replaced log.
    fn copy_and_replace(
        &self,
        id: u64,
        partition: &TopicPartition,
        to: &Path,
    ) -> Result<Box<Log>, MoveError> {
        // Compaction purges no deletion until this is dropped.
        let target = Arc::new(to.to_owned());
        let (copy, mut original) = self.begin_copy(id, partition, &target)?;
        let mut copy = Box::new(copy);
        let mut repair_pauses = 0;
        loop {
            // No client reads the copy, and a move that starts over needs the room of its former segments.
            for former in copy.take_files_to_delete() {
                former.remove();
            }

            self.record_progress(id, partition, &copy)?;
            if self.shards.throttles().log_dirs.is_exceeded() || self.dirs.full.contains(to) {
                self.pause(id, partition)?;
                continue;
            }

            let is_empty = copy.log_start() == copy.log_end();
            let last_epoch = if is_empty { None } else { copy.latest_epoch() };
            match self.read(partition, copy.log_end(), last_epoch) {
                Ok(plan) if plan.diverging.is_none() && plan.len == 0 => {
                    let place = to.join(partition.to_string());
                    match self.swap_in_copy(partition, copy, original, &place)? {
                        Replaced::Done(old) => return Ok(old),
                        Replaced::NotYet(back) => copy = back,
                        Replaced::Outdated(back, now) => {
                            copy = back;
                            original = now;
                            truncate_fully(&mut copy, original.start, now_ms())?;
                        }
                    }
                }
                Ok(plan) => {
                    let records = read_planned(&plan).map_err(MoveError::Source)?;
                    let copied = apply_to_copy(&mut copy, &plan, &records)?;
                    self.shards.throttles().log_dirs.record(copied);
                }
                // it was deleted from the log's start, or cut to less than the copy has
                Err(LogError::OffsetOutOfRange { start, .. }) => {
                    truncate_fully(&mut copy, start, now_ms())?;
                }
                // nothing is assigned to this broker yet
                Err(LogError::NotHere { .. }) => self.pause(id, partition)?,
                // The copy would not know what it is missing, so the move waits for the repair. That may never come.
                Err(LogError::Missing { .. })
                    if repair_pauses < MIN_REPAIR_PAUSES || !self.is_thread_needed() =>
                {
                    repair_pauses += 1;
                    self.pause(id, partition)?;
                }
                Err(error) => return Err(MoveError::Source(error)),
            }
        }
    }

    /// Creates an empty copy at the start of the partition's log.
    fn begin_copy(
        &self,
        id: u64,
        partition: &TopicPartition,
        target: &Arc<PathBuf>,
    ) -> Result<(Log, Original), MoveError> {
        let (original, config, source) = loop {
            let target = Arc::downgrade(target);
            let asked = self.shards.blocking_run_on(partition, move |hosted| {
                hosted.move_target = target;
                let log = &hosted.log;
                let config = log.config().clone();
                let dir = log.dir().to_owned();
                Ok((Original::of(log), config, dir))
            });

            let is_there = || self.dirs.usable_dir_of(partition).is_some();
            match asked {
                // it is just being opened
                Err(LogError::NotHere { .. }) if is_there() => self.pause(id, partition)?,
                asked => break asked?,
            }
        };

        let folder = &self.prepare_folder(id, partition, &source)?;
        // a move that was called off meanwhile has no folder, and gets none
        if let Ok(Some(topic_id)) = checkpoint::read_partition_metadata(&source)? {
            checkpoint::write_partition_metadata(folder, &topic_id)?;
        }

        let mut copy = open_log(folder, empty_log_options(partition, config))?;
        truncate_fully(&mut copy, original.start, now_ms())?;
        Ok((copy, original))
    }

    /// Plans the read of the log from `offset` on.
    fn read(
        &self,
        partition: &TopicPartition,
        offset: i64,
        last_fetched_epoch: Option<LeaderEpoch>,
    ) -> Result<ReadPlan, LogError> {
        let item = ReadItem {
            partition: partition.clone(),
            offset,
            max_bytes: COPY_CHUNK_BYTES,
            isolation: Isolation::LogEnd,
            leader_epoch: None,
            last_fetched_epoch,
            follower: None,
            any_replica: true,
            near: None,
            min_one_batch: true,
        };

        let (reply, answer) = oneshot::channel();
        let command = Command::Read { items: vec![item], reply, tries: Tries::default() };
        self.shards.blocking_send(partition, command)?;
        let mut answers = answer.blocking_recv().unwrap_or_default();
        answers.pop().unwrap_or_else(|| Err(not_here_error(partition)))
    }

    /// Makes the copy durable, names it in the source's folder, and asks the shard to switch to it.
    fn swap_in_copy(
        &self,
        partition: &TopicPartition,
        mut copy: Box<Log>,
        original: Original,
        to: &Path,
    ) -> Result<Replaced, MoveError> {
        copy.flush(now_ms())?;
        let source =
            self.shards.blocking_run_on(partition, |hosted| Ok(hosted.log.dir().to_owned()))?;
        crate::log::copy_cuts(&source, copy.dir())?;

        let text = to.display().to_string();
        file::write_atomically(&source.join(REPLACED_BY), text.as_bytes())?;
        let place = to.to_owned();
        let replaced = self.shards.blocking_run_on(partition, move |hosted| {
            swap_on_shard(hosted, copy, original, &place)
        })?;
        if matches!(replaced, Replaced::Done(_)) {
            self.dirs.add_folder(to);
        }
        Ok(replaced)
    }

    /// Waits for new checkpoints, and then schedules the removal of the log that a move has replaced.
    fn remove(&self, partition: &TopicPartition, old: &Log, to: &Path) -> io::Result<()> {
        // after a crash the new place has to know where the log starts, and what of it is on the disk
        let (done, written) = oneshot::channel();
        let _ = self.dirs.events.send(Event::Deleted(done));
        let is_stored = written.blocking_recv().is_ok_and(|full| full.iter().all(|dir| dir != to));
        if is_stored {
            file::remove_if_exists(&to.join(partition.to_string()).join(checkpoint::LOG_START))?;
        }

        self.dirs.retire_folder(partition, old.dir(), Fate::Moved)?;
        old.dir().parent().map_or(Ok(()), file::sync_dir)
    }
}
