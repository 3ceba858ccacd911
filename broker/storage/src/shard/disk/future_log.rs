//! The copy that a move makes of a log: how it follows the original, and how it takes that one's place.

use std::os::unix::fs::FileExt;
use std::path::Path;

use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto_runtime::process::clock::now_ms;

use crate::log::{
    Disk, Isolation, LoadOptions, Log, LogConfig, LogError, ReadPlan, Rewrites, append_fetched,
    checkpoint, file, truncate_to, valid_batch_prefix,
};
use crate::partition::follower::{EpochEnd, cut_by_epoch};
use crate::shard::partition::Partition;

/// Bytes that are read and written at once. A shard copies as many itself when it replaces a log, so that a busy
/// partition does not run away from its copy.
pub(super) const COPY_CHUNK_BYTES: usize = 1 << 20;

pub(super) fn empty_log_options(partition: &TopicPartition, config: LogConfig) -> LoadOptions {
    LoadOptions {
        name: partition.to_string(),
        config,
        log_start: 0,
        recovery_point: 0,
        clean: true,
        whole: false,
        now_ms: now_ms(),
    }
}

/// Reads the valid batches that a plan names.
pub(super) fn read_planned(plan: &ReadPlan) -> Result<Bytes, LogError> {
    let Some(source) = &plan.file else {
        return Ok(Bytes::new());
    };
    let mut bytes = vec![0; plan.len];
    source.read_exact_at(&mut bytes, plan.position)?;
    Ok(valid_batch_prefix(&Bytes::from(bytes))?)
}

/// Appends the records to the copy, or truncates it if it has diverged from its source. Returns the number of copied bytes.
pub(super) fn apply_to_copy(
    copy: &mut Log,
    plan: &ReadPlan,
    records: &Bytes,
) -> Result<usize, LogError> {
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
    if may_be_limited {
        if let Err(error) = copy.take_time_of(source, first) {
            tracing::debug!("The records in {} count as new: {error}", copy.dir().display());
        }
    }
    Ok(records.len())
}

pub(super) enum Replaced {
    Done(Box<Log>),
    /// the log has got more meanwhile
    NotYet(Box<Log>),
    /// a repair has replaced records that the copy has, or their deletions are purged
    Outdated(Box<Log>, Original),
}

/// A log at the beginning of its copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct Original {
    pub(super) start: i64,
    cleaned_to: Option<i64>,
    rewrites: Rewrites,
}

impl Original {
    pub(super) fn of(log: &Log) -> Self {
        Self {
            start: log.first_offset(),
            cleaned_to: log.cleaned_to(),
            rewrites: log.state().rewrites(),
        }
    }
}

/// On the shard's thread: the copy gets its final name and the partition, if it has everything. The few records of the
/// last moment are copied here.
pub(super) fn swap_on_shard(
    hosted: &mut Partition,
    mut copy: Box<Log>,
    original: Original,
    to: &Path,
) -> Result<Replaced, LogError> {
    let log = &mut hosted.log;
    log.check_usable()?;
    if log.state().rewrites().voids_move(original.rewrites) {
        return Ok(Replaced::Outdated(copy, Original::of(log)));
    }

    // Premise: the copy has every record of the log on its disk, so the log's folder can be removed.
    if !complete_copy(log, &mut copy)? {
        return Ok(Replaced::NotYet(copy));
    }

    copy.inherit_state_from(log)?;
    // a log that was cut meanwhile is compacted to less
    copy.set_cleaned_to(original.cleaned_to.min(log.cleaned_to()));

    // The checkpoint of the new directory gets the log's start only after the rename.
    if copy.log_start() > copy.first_segment() {
        let start = [(hosted.name.clone(), copy.log_start())].into();
        checkpoint::write_offsets(copy.dir(), checkpoint::LOG_START, &start)?;
    }

    file::rename_dir(copy.dir(), to)?;
    copy.set_dir(to);
    let old = std::mem::replace(log, *copy);
    Ok(Replaced::Done(Box::new(old)))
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
        let Ok(plan) = read else {
            return Ok(false);
        };
        apply_to_copy(copy, &plan, &read_planned(&plan)?)?;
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
    use crate::log::open_log;

    /// Returns a log with one record for each of these leader epochs.
    fn log_with(dir: &Path, epochs: &[i32]) -> Log {
        let options = empty_log_options(&TopicPartition::new("t", 0), LogConfig::default());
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
