//! Closes the copy of a move, opens it again, and cuts it to where it agrees with its original.
//!
//! Leader epochs cannot show that place: a sole replica keeps its epoch when it loses records, and so does compaction. So the
//! batches are compared. The last one is enough if this broker has closed the copy, and no compaction can have changed the
//! original. Version 1.4.0 compacted during a move, and so does a broker that runs without the copy's disk.

use broker_common::set_aside;
use proto::records::{BatchHeader, Batches};
use proto_runtime::process::clock::now_ms;

use super::{COPY_CHUNK_BYTES, FutureLog, MoveError, read_planned};
use crate::log::checkpoint::{self, RECOVERY_POINT};
use crate::log::{
    Checkpointed, Disk, Isolation, LoadOptions, Log, LogConfig, LogError, file, open_log_observed,
    truncate_to,
};
use crate::shard::disk::folders;

/// The reason why a copy agrees with its original no further.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Difference {
    /// One of the two ends, or they have other records.
    Records,
    /// The original has fewer records of the same batches, as after a compaction.
    Thinned,
    DamagedCopy,
}

fn classify(own: &BatchHeader, original: &BatchHeader) -> Difference {
    let identity = |one: &BatchHeader| (one.last_offset(), one.leader_epoch, one.producer_id);
    // The attributes change when tombstones get their time of deletion.
    let is_rewritten = original.count < own.count || original.attributes != own.attributes;
    if own.last_offset() < original.offset || (identity(own) == identity(original) && is_rewritten)
    {
        Difference::Thinned
    } else {
        Difference::Records
    }
}

impl FutureLog {
    /// Syncs the copy, and notes its end for the next start.
    pub(in crate::shard::disk) fn close(&mut self) -> Result<(), LogError> {
        let Some(mut copy) = self.log.take() else { return Ok(()) };
        copy.close(now_ms())?;
        let end = [(self.partition.clone(), copy.log_end())].into();
        checkpoint::write_offsets(&self.folder, RECOVERY_POINT, &end)?;
        Ok(())
    }

    /// Opens the copy as a log that has only records of the original.
    pub(super) fn open(&mut self, is_wanted: &dyn Fn() -> bool) -> Result<Log, MoveError> {
        let (original, end) = self.ask(|log| (log.summary(), log.log_end()))?;
        let (cleaned_to, is_compacted, holes) = self.ask(|log| {
            (
                log.cleaned_to(),
                log.state().may_be_compacted(log.log_start()),
                log.state().unservable_offsets(),
            )
        })?;
        // A comparison that has met damage is repeated only after the repair.
        for offset in holes {
            if let Err(error @ LogError::Missing { .. }) = self.read(offset, None) {
                return Err(MoveError::Source(error));
            }
        }
        self.rewrites = original.rewrites;
        self.cut_bytes = set_aside::list(&original.dir)?.iter().map(|cut| cut.bytes).sum();

        let (mut copy, is_clean) = self.load(original.config, cleaned_to, is_wanted)?;
        let start = copy.log_start().max(original.log_start);
        let is_trusted =
            is_clean && !is_compacted && folders::has_records_of(&original.dir, &self.folder)?;
        let from = if is_trusted { copy.log_end() } else { start };
        let (agreed, mut difference) = self.compare(&mut copy, from, is_wanted)?;
        if difference == Difference::Thinned && !is_compacted {
            difference = Difference::Records;
        }

        let shares_nothing =
            agreed == start && start < copy.log_end() && difference == Difference::Records;
        let is_foreign = shares_nothing || folders::is_of_other_topic(&original.dir, &self.folder)?;
        if is_foreign || difference == Difference::DamagedCopy || copy.has_damage() {
            // Premise: the original has all offsets of the damaged copy, and no damage of its own is known.
            let has_cuts = set_aside::list(&self.folder)?.iter().any(|cut| cut.number.is_some());
            if is_foreign || has_cuts || copy.log_end() > end {
                self.keep_as_stray()?;
            } else {
                file::remove_dir(&self.folder)?;
            }
            file::create_dir(&self.folder)?;
            return self.open(is_wanted);
        }

        // Premise: recovery has kept these files of the copy, which are torn writes of the original's records.
        for torn in set_aside::list(&self.folder)?.iter().filter(|cut| cut.number.is_none()) {
            file::remove_if_exists(&torn.path)?;
        }

        // The records that the original has lost are set aside. They may have been committed.
        let lost_from = if difference == Difference::Thinned { end } else { agreed };
        copy.set_high_watermark(copy.log_end());
        copy.set_keeps_cuts(self.shards.context().keeps_cuts());
        truncate_to(&mut copy, lost_from, now_ms())?;
        copy.set_keeps_cuts(false);
        truncate_to(&mut copy, agreed, now_ms())?;

        if let Ok(Some(topic_id)) = checkpoint::read_partition_metadata(&original.dir)? {
            checkpoint::write_partition_metadata(&self.folder, &topic_id)?;
        }
        Ok(copy)
    }

    /// Loads the copy, and returns whether it was closed. Otherwise all of it is recovered.
    fn load(
        &self,
        config: LogConfig,
        cleaned_to: Option<i64>,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(Log, bool), LogError> {
        // Apache's broker may have continued the copy, and does not remove the note.
        let end = folders::read_extent(&self.folder)?.end;
        let clean = end > 0 && folders::read_saved(&self.folder, RECOVERY_POINT)? == end;
        for note in [RECOVERY_POINT, checkpoint::LOG_START] {
            if file::remove_if_exists(&self.folder.join(note))? {
                file::sync_dir(&self.folder)?;
            }
        }

        let options = LoadOptions {
            name: self.partition.to_string(),
            // The copy has no retention of its own.
            config: LogConfig { delete: false, ..config },
            log_start: 0,
            recovery_point: if clean { end } else { 0 },
            clean,
            whole: false,
            now_ms: now_ms(),
        };
        let stored = Checkpointed { cleaned_to: cleaned_to.min(Some(end)), high_watermark: 0 };
        let mut copy = open_log_observed(&self.folder, options, stored, &|_| is_wanted())?;
        if let Some(broker) = self.dirs.full.broker() {
            copy.tolerate_full_disk(broker);
        }
        Ok((copy, clean))
    }

    /// Returns the end of the batches from `offset` on that the copy and the original share.
    fn compare(
        &self,
        copy: &mut Log,
        mut offset: i64,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(i64, Difference), MoveError> {
        while offset < copy.log_end() {
            if !is_wanted() {
                return Err(MoveError::Interrupted);
            }

            let originals = match self.read(offset, None).and_then(|plan| read_planned(&plan)) {
                // Retention continues meanwhile.
                Err(LogError::OffsetOutOfRange { start, .. }) if start > offset => {
                    offset = start;
                    continue;
                }
                Err(LogError::OffsetOutOfRange { .. }) => break,
                read => read.map_err(MoveError::Source)?,
            };
            let plan = copy.read(offset, COPY_CHUNK_BYTES, Isolation::LogEnd, true, Disk::Wait);
            let Ok(copied) = plan.and_then(|plan| read_planned(&plan)) else {
                return Ok((offset, Difference::DamagedCopy));
            };
            if originals.is_empty() || copied.is_empty() {
                break;
            }

            let batches = |bytes| Batches::new(bytes).map_while(Result::ok);
            for (own, original) in batches(&copied).zip(batches(&originals)) {
                if own.bytes != original.bytes {
                    return Ok((offset, classify(&own.header, &original.header)));
                }
                offset = own.header.next_offset();
            }
        }
        Ok((offset, Difference::Records))
    }
}
