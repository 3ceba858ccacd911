//! The copy that a move makes of a log: how it follows the original, and how it takes that one's place. Mirrors
//! kafka.server.ReplicaAlterLogDirsThread and the future logs of kafka.log.LogManager.
//!
//! One rule differs from Apache's: a copy stays if its original is missing, is damaged or was created again. Operators move
//! logs off disks that are about to fail, so the copy may be all that is left.

mod reopen;

use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::set_aside;
use bytes::Bytes;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::folders;
use super::retirement::Fate;
use crate::log::{
    Disk, FileToDelete, Isolation, Log, LogError, ReadPlan, Rewrites, append_fetched, checkpoint,
    copy_cuts, delete_old_segments, file, truncate_fully, truncate_to, valid_batch_prefix,
};
use crate::partition::follower::{EpochEnd, cut_by_epoch};
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::dirs::{delete_name, stray_name};
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::{ReadItem, Tries, not_here_error};

/// Bytes that are read and written at once. A shard copies as many itself when it replaces a log, so that a busy
/// partition does not run away from its copy.
const COPY_CHUNK_BYTES: usize = 1 << 20;

/// The note in a copy with the folder of its original, whose disk may be full. A start that finds both logs removes that one.
pub(in crate::shard) const REPLACES: &str = "replaces";
/// The reverse note, which versions up to 1.4.0 have written into the original.
pub(in crate::shard) const REPLACED_BY: &str = "replaced-by";

/// The reason why a move does not advance.
#[derive(Debug, thiserror::Error)]
pub(super) enum MoveError {
    #[error("it was interrupted")]
    Interrupted,
    #[error(
        "it needs another {needed}, and {key} leaves {room} for it. Make room there, and repeat the move"
    )]
    NoRoom { needed: String, room: String, key: &'static str },
    /// The original cannot be read.
    #[error(transparent)]
    Source(LogError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The next read from the original.
pub(super) struct Step {
    plan: ReadPlan,
    pub(super) offset: i64,
    pub(super) copied_bytes: u64,
    pub(super) remaining_bytes: u64,
}

pub(super) struct FutureLog {
    partition: TopicPartition,
    folder: PathBuf,
    shards: Shards,
    dirs: Arc<Dirs>,
    /// `None` until the copy is known to agree with the original.
    log: Option<Log>,
    /// The rewrites of the original at that time.
    rewrites: Rewrites,
    /// The size of the original's cuts, which the last step copies.
    cut_bytes: u64,
    /// The copy may have records that the original has lost.
    pub(super) must_stay: bool,
    /// The first offset of the damage for which the last warning was logged.
    reported_damage: Option<i64>,
}

impl FutureLog {
    pub(super) fn new(
        partition: &TopicPartition,
        folder: &Path,
        shards: &Shards,
        dirs: &Arc<Dirs>,
    ) -> Self {
        Self {
            partition: partition.clone(),
            folder: folder.to_owned(),
            shards: shards.clone(),
            dirs: dirs.clone(),
            log: None,
            rewrites: Rewrites::default(),
            cut_bytes: 0,
            must_stay: false,
            reported_damage: None,
        }
    }

    /// Looks at the original, on its shard's thread.
    fn ask<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Log) -> T + Send + 'static,
    ) -> Result<T, MoveError> {
        let asked = self.shards.blocking_run_on(&self.partition, |hosted| {
            hosted.log.check_usable()?;
            hosted.check_reader(None, true)?;
            // The copy must not follow a start that damage has raised.
            hosted.log.check_not_missing(hosted.log.first_offset())?;
            Ok(look(&hosted.log))
        });
        asked.map_err(MoveError::Source)
    }

    /// Plans the read of the original from `offset` on.
    fn read(
        &self,
        offset: i64,
        last_fetched_epoch: Option<LeaderEpoch>,
    ) -> Result<ReadPlan, LogError> {
        let item = ReadItem {
            partition: self.partition.clone(),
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
        self.shards.blocking_send(&self.partition, command)?;
        let mut answers = answer.blocking_recv().unwrap_or_default();
        answers.pop().unwrap_or_else(|| Err(not_here_error(&self.partition)))
    }

    /// Opens the copy if necessary, lets it follow the start of the original, and plans its next read.
    pub(super) fn plan_step(&mut self, is_wanted: &dyn Fn() -> bool) -> Result<Step, MoveError> {
        let mut copy = self.log.take().map_or_else(|| self.open(is_wanted), Ok)?;
        let step = self.follow(&mut copy);
        self.log = Some(copy);
        step
    }

    fn follow(&mut self, copy: &mut Log) -> Result<Step, MoveError> {
        loop {
            let offset = copy.log_end();
            let (offsets, rewrites, later_bytes) = self
                .ask(move |log| (log.offsets(), log.state().rewrites(), log.size_from(offset)))?;
            let last_epoch = if copy.log_start() < offset { copy.latest_epoch() } else { None };
            let read = self.read(offset, last_epoch);

            // Premise: a repair has replaced the copied records, or the original no longer begins among them.
            let is_rewritten = std::mem::replace(&mut self.rewrites, rewrites) != rewrites;
            let is_apart = matches!(read, Err(LogError::OffsetOutOfRange { .. }));
            if is_rewritten || is_apart || offsets.log_start < copy.log_start() {
                truncate_fully(copy, offsets.log_start, now_ms())?;
                continue;
            }

            let plan = read.map_err(MoveError::Source)?;
            let committed = copy.set_high_watermark(offsets.high_watermark);
            if plan.diverging.is_none()
                && copy.advance_log_start(offsets.log_start.min(committed))?
            {
                delete_old_segments(copy, now_ms())?;
            }
            // No client reads the copy, so its files need no delay.
            copy.take_files_to_delete().iter().for_each(FileToDelete::remove);

            let unread = if plan.len > 0 { later_bytes.saturating_sub(plan.position) } else { 0 };
            let remaining_bytes = unread + self.cut_bytes;
            return Ok(Step { plan, offset, copied_bytes: copy.size(), remaining_bytes });
        }
    }

    /// Copies the planned records. Returns whether the copy has then replaced the original.
    pub(super) fn take_step(&mut self, Step { plan, .. }: &Step) -> Result<bool, MoveError> {
        let Some(copy) = &mut self.log else { return Ok(false) };
        let throttle = &self.shards.throttles().log_dirs;
        let records = read_planned(plan).map_err(MoveError::Source)?;
        throttle.record(apply_to_copy(copy, plan, &records)?);
        // The last step, or a stop, then has little to sync.
        if let Some(range) = copy.take_write_back() {
            range.start();
        }

        if copy.log_end() < plan.offsets.log_end || (plan.len > 0 && throttle.is_exceeded()) {
            return Ok(false);
        }
        copy.flush(now_ms())?;
        self.replace_original()
    }

    fn replace_original(&mut self) -> Result<bool, MoveError> {
        let old = self.ask(|log| log.dir().to_owned())?;
        let new = self.folder.with_file_name(self.partition.to_string());
        copy_cuts(&old, &self.folder)?;
        self.cut_bytes = 0;
        file::write_atomically(&self.folder.join(REPLACES), old.to_string_lossy().as_bytes())?;

        let Some(mut copy) = self.log.take() else { return Ok(false) };
        let rewrites = self.rewrites;
        let place = new.clone();
        self.log = self.shards.blocking_run_on(&self.partition, move |hosted| {
            let log = &mut hosted.log;
            let is_unchanged = !log.is_poisoned() && log.state().rewrites() == rewrites;
            // Premise: the copy has every record of the log on its disk, so the log's folder can be removed.
            if !is_unchanged || !complete_copy(log, &mut copy)? {
                return Ok(Some(copy));
            }
            copy.inherit_state_from(log)?;

            // The checkpoint of the new directory gets the log's start only after the rename.
            if copy.log_start() > copy.first_segment() {
                let start = [(hosted.name.clone(), copy.log_start())].into();
                checkpoint::write_offsets(copy.dir(), checkpoint::LOG_START, &start)?;
            }

            file::rename_dir(copy.dir(), &place)?;
            copy.set_dir(&place);
            *log = copy;
            hosted.full_disk_reported = false;
            Ok(None)
        })?;
        if self.log.is_some() {
            return Ok(false);
        }

        self.dirs.add_folder(&new);
        self.dirs.full.next_generation();
        if let Err(error) = self.retire_original(&old, &new) {
            tracing::warn!("{error}: the next start removes {}", old.display());
        }
        Ok(true)
    }

    /// Waits for new checkpoints, and then schedules the removal of the replaced log.
    fn retire_original(&self, old: &Path, new: &Path) -> io::Result<()> {
        // after a crash the new place has to know where the log starts, and what of it is on the disk
        let (done, written) = oneshot::channel();
        let _ = self.dirs.events.send(Event::Deleted(done));
        let is_elsewhere = |dir: &PathBuf| new.parent() != Some(dir);
        if written.blocking_recv().is_ok_and(|full| full.iter().all(is_elsewhere)) {
            file::remove_if_exists(&new.join(checkpoint::LOG_START))?;
        }

        self.dirs.retire_folder(&self.partition, old, Fate::Moved)?;
        old.parent().map_or(Ok(()), file::sync_dir)?;
        file::remove_if_exists(&new.join(REPLACES)).map(drop)
    }

    /// Warns once about each damage for which the move waits. The repair may never come.
    pub(super) fn report_wait(&mut self, why: &LogError) {
        let LogError::Missing { missing, .. } = why else { return };
        let offset = missing.offsets.start;
        if missing.offsets.is_empty() || self.reported_damage.replace(offset) == Some(offset) {
            return;
        }

        let extent = folders::read_extent(&self.folder);
        let advice = if extent.is_ok_and(|copied| (copied.start..copied.end).contains(&offset)) {
            " That copy may have the records intact. To keep it, cancel the move before you accept their loss."
        } else {
            ""
        };
        tracing::warn!(
            "{why}, so its move into {} waits for the repair.{advice}",
            self.folder.display()
        );
    }

    /// Returns whether the copy is empty, or the original in `source` is intact and has its records.
    fn is_needless(&self, source: Option<&Path>) -> io::Result<bool> {
        let cuts = set_aside::list(&self.folder)?;
        if cuts.is_empty() && !folders::has_records(&self.folder)? {
            return Ok(true);
        }
        let Some(source) = source else { return Ok(false) };

        let known = set_aside::list(source)?;
        let has_cuts = cuts.iter().all(|cut| known.iter().any(|one| one.note == cut.note));
        let is_damaged = self.shards.context().damage.lock().contains_key(&self.partition);
        let is_intact = has_cuts && !is_damaged && !self.must_stay;
        Ok(is_intact && (self.log.is_some() || folders::has_records_of(source, &self.folder)?))
    }

    /// Gives up the copy. Returns false if there is none.
    pub(super) fn discard(&mut self) -> bool {
        let Self { partition, folder, dirs, .. } = &*self;
        if !folder.is_dir() {
            return false;
        }

        let source = dirs.usable_dir_of(partition);
        let log = folder.with_file_name(partition.to_string());
        // Premise: the copy is empty, or its original is intact, is on a working disk, and has its records.
        let renamed = if self.is_needless(source.as_deref()).unwrap_or(false) {
            let to = folder.with_file_name(delete_name(partition));
            file::rename_dir(folder, &to).map(|()| drop(dirs.events.send(Event::RemoveCopy(to))))
        } else if source.is_some() {
            self.keep_as_stray()
        } else {
            tracing::error!(
                "The log of {partition} is missing or on a failed disk, so {}, the copy of an unfinished move, is kept. \
                 Bring that disk back: the copy has only the older records. If the disk is lost and no other broker has a \
                 replica, stop the broker and rename the copy to {}",
                folder.display(),
                log.display()
            );
            Ok(())
        };
        if let Err(error) = renamed {
            tracing::warn!("{error}: the next start tries again");
        }
        self.log = None;
        true
    }

    fn keep_as_stray(&self) -> io::Result<()> {
        let Self { partition, folder, .. } = self;
        let to = folder.with_file_name(stray_name(partition, None));
        file::rename_dir(folder, &to)?;
        tracing::error!(
            "The copy of an unfinished move may have records that the log of {partition} does not have, so it is set aside as \
             {}. It lacks all later records. If no other broker has a replica and you want the copy instead, stop the broker, \
             move the folder {partition} out of log.dirs, and rename the copy to {}",
            to.display(),
            folder.with_file_name(partition.to_string()).display()
        );
        Ok(())
    }
}

/// Reads the valid batches that a plan names.
fn read_planned(plan: &ReadPlan) -> Result<Bytes, LogError> {
    let Some(source) = &plan.file else {
        return Ok(Bytes::new());
    };
    let mut bytes = vec![0; plan.len];
    source.read_exact_at(&mut bytes, plan.position)?;
    Ok(valid_batch_prefix(&Bytes::from(bytes))?)
}

/// Appends the records to the copy, or truncates it if it has diverged from its source. Returns the number of copied bytes.
fn apply_to_copy(copy: &mut Log, plan: &ReadPlan, records: &Bytes) -> Result<usize, LogError> {
    if let Some(end) = plan.diverging {
        let end = EpochEnd::from_wire(end.epoch.get(), end.end_offset);
        let own_end = end.epoch.and_then(|epoch| copy.end_offset_for_epoch(epoch));
        let cut = cut_by_epoch(end, own_end, copy.log_end(), copy.log_start());
        truncate_to(copy, cut.offset, now_ms())?;
        return Ok(0);
    }
    let Some(source) = plan.file.as_ref().filter(|_| !records.is_empty()) else {
        return Ok(0);
    };

    // The limit of a disk deletes whole segments by the times of their files, so the copy keeps both. It spares compacted logs.
    let may_be_limited = !copy.config().compact;
    if may_be_limited && plan.position == 0 && copy.active_bytes() > 0 {
        copy.roll_for_limit(now_ms())?;
    }

    let first = copy.log_end();
    append_fetched(copy, records, now_ms())?;
    if may_be_limited && let Err(error) = copy.take_time_of(source, first) {
        tracing::debug!("The records in {} count as new: {error}", copy.dir().display());
    }
    Ok(records.len())
}

/// Appends the log's last records to the copy. Returns whether the two are then equal.
fn complete_copy(log: &mut Log, copy: &mut Log) -> Result<bool, LogError> {
    let is_in_range = (log.log_start()..=log.log_end()).contains(&copy.log_end());
    // The epochs are compared first. Records of a later epoch would hide that the copy has truncated ones.
    if !is_in_range || has_diverged(log, copy)? {
        return Ok(false);
    }

    if copy.log_end() < log.log_end() {
        let read = log.read(copy.log_end(), COPY_CHUNK_BYTES, Isolation::LogEnd, true, Disk::Never);
        let Ok((records, plan)) = read.and_then(|plan| Ok((read_planned(&plan)?, plan))) else {
            return Ok(false);
        };
        apply_to_copy(copy, &plan, &records)?;
        copy.flush(now_ms())?;
    }
    Ok(copy.log_end() == log.log_end())
}

/// Whether the log was truncated below the end of its copy.
fn has_diverged(log: &Log, copy: &Log) -> Result<bool, LogError> {
    match copy.latest_epoch() {
        Some(epoch) if copy.log_start() < copy.log_end() => {
            Ok(log.find_divergence(epoch, copy.log_end())?.is_some())
        }
        _ => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions, set_leader_epoch};

    use super::*;
    use crate::log::{LoadOptions, LogConfig, open_log};

    /// Returns a log with one record for each of these leader epochs.
    fn log_with(dir: &Path, epochs: &[i32]) -> Log {
        let options = LoadOptions {
            name: "t-0".into(),
            config: LogConfig::default(),
            log_start: 0,
            recovery_point: 0,
            clean: true,
            whole: false,
            now_ms: 0,
        };
        let mut log = open_log(dir, options).unwrap();
        for (base_offset, epoch) in (0..).zip(epochs) {
            let mut builder = BatchBuilder::new(BatchOptions { base_offset, ..Default::default() });
            builder.append(1, None, Some(b"value"), std::iter::empty());
            let mut bytes = builder.build().unwrap();
            set_leader_epoch(&mut bytes, *epoch);
            append_fetched(&mut log, &bytes.into(), 1).unwrap();
        }
        log
    }

    #[test]
    fn copy_with_truncated_records_does_not_replace_its_log() {
        for (epochs, is_equal) in [(&[1, 1][..], true), (&[1, 2], false), (&[1, 2, 2], false)] {
            let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let mut log = log_with(dirs[0].path(), epochs);
            let mut copy = log_with(dirs[1].path(), &[1, 1]);

            assert_eq!(complete_copy(&mut log, &mut copy).unwrap(), is_equal, "{epochs:?}");
            assert_eq!(copy.log_end(), 2);
        }
    }
}
