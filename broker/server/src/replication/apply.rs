//! Changes of followers' logs for a fetcher, on the threads of their shards. Refused where the partition has got
//! another leader epoch meanwhile. Mirrors the log's half of kafka.server.ReplicaFetcherThread.

use broker_common::ids::LeaderEpoch;
use broker_storage::log::{Log, LogError};
use broker_storage::partition::follower::{EpochEnd, OwnLog, Range, cut_by_epoch, cut_to_bounds};
use broker_storage::shard::{Partition, Role};
use bytes::Bytes;
use tracing::warn;

/// One thing to do to one log.
#[derive(Debug)]
pub(super) enum Work {
    Look,
    /// changes nothing: the disk may have filled, or have room again
    CheckRoom,
    /// what the leader sent from this offset on, with the bounds of its own log
    Append {
        from: i64,
        records: Bytes,
        high_watermark: i64,
        log_start: i64,
    },
    CutByEpoch(EpochEnd),
    CutToHighWatermark,
    /// the leader's log starts and ends there
    CutToBounds {
        start: i64,
        end: i64,
    },
}

/// A log's state after the work.
#[derive(Debug, Clone, Copy)]
pub(super) struct Done {
    pub(super) log: OwnLog,
    /// after a cut: what is left is the leader's too
    pub(super) compared: bool,
    pub(super) has_room: bool,
}

pub(super) fn apply(
    partition: &mut Partition,
    leader_epoch: LeaderEpoch,
    work: Work,
    now_ms: i64,
) -> Result<Done, LogError> {
    let current = match partition.role() {
        Role::Follower { epoch, .. } => *epoch,
        _ => {
            return Err(LogError::NotHere { partition: partition.name.to_string() });
        }
    };
    if current != leader_epoch {
        return Err(LogError::FencedEpoch {
            partition: partition.name.to_string(),
            epoch: leader_epoch,
            current,
        });
    }
    let mut compared = true;
    let log = &mut partition.log;
    match work {
        // the log was truncated or recreated meanwhile: the next fetch begins at its end
        Work::Append { from, .. } if log.log_end() != from => {}
        Work::Look | Work::CheckRoom => {}
        Work::Append { from: _, records, high_watermark, log_start } => {
            partition.append_as_follower(
                &records,
                leader_epoch,
                high_watermark,
                log_start,
                now_ms,
            )?;
        }
        Work::CutByEpoch(leader) => {
            let own_end = leader.epoch.and_then(|epoch| log.end_offset_for_epoch(epoch));
            let cut = cut_by_epoch(leader, own_end, log.log_end(), log.high_watermark());
            compared = cut.compared;
            truncate(log, cut.offset, now_ms)?;
        }
        Work::CutToHighWatermark => {
            let high_watermark = log.high_watermark();
            truncate(log, high_watermark, now_ms)?;
        }
        Work::CutToBounds { start, end } => {
            compared = false;
            let own_end = log.end_offset_for_epoch(leader_epoch);
            match cut_to_bounds(start, end, log.log_end(), own_end) {
                Range::Keep => {}
                Range::Cut(offset) => truncate(log, offset, now_ms)?,
                Range::BeginAt(offset) => log.truncate_fully(offset, now_ms)?,
            }
        }
    }
    let log = &partition.log;
    Ok(Done {
        log: OwnLog { start: log.log_start(), end: log.log_end(), last_epoch: log.latest_epoch() },
        compared,
        has_room: partition.has_room(),
    })
}

fn truncate(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    let high_watermark = log.high_watermark();
    if offset < high_watermark {
        warn!(
            "Truncating {} to offset {offset} below high watermark {high_watermark}: its leader does not have \
             what follows",
            log.name()
        );
    }
    let end = log.log_end();
    log.truncate_to(offset, now_ms)?;
    debug_assert!(log.log_end() <= end, "{}: a cut adds nothing", log.name());
    Ok(())
}
