//! Changes of followers' logs for a fetcher, on the threads of their shards. Refused where the partition has got
//! another leader epoch meanwhile. Mirrors the log's half of kafka.server.ReplicaFetcherThread.

use broker_common::ids::LeaderEpoch;
use broker_storage::log::{Log, LogError};
use broker_storage::partition::follower::{
    EpochEnd, OwnLog, Range, cut_by_epoch, cut_to_bounds, later_epoch,
};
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
    /// epoch of the last record, if it is later than that of the role: the log was not changed
    pub(super) later_epoch: Option<LeaderEpoch>,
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
    // Premise: the leader was elected after all records of this log were written, so its log replaces them.
    let later_epoch = match work {
        Work::Append { .. } | Work::CheckRoom => None,
        _ => later_epoch(log.last_record_epoch(), leader_epoch),
    };
    match work {
        _ if later_epoch.is_some() => compared = false,
        // An epoch in which this broker led and wrote nothing is unknown to the leader, which would refuse each fetch.
        Work::Look if log.latest_epoch() > Some(leader_epoch) => truncate(log, i64::MAX, now_ms)?,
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
            match cut_to_bounds(start, end, log.log_end()) {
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
        later_epoch,
    })
}

fn truncate(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    let (high_watermark, end) = (log.high_watermark(), log.log_end());
    log.truncate_to(offset, now_ms)?;
    if offset < high_watermark {
        warn!(
            "Truncating {} to offset {offset} below high watermark {high_watermark}: its leader does not have \
             what follows",
            log.name()
        );
    }
    debug_assert!(log.log_end() <= end, "{}: a cut adds nothing", log.name());
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use broker_common::clock::Clock;
    use broker_common::ids::BrokerId;
    use broker_common::names::TopicPartition;
    use broker_storage::log::{LoadOptions, LogConfig};
    use broker_storage::partition::Assignment;
    use broker_storage::partition::follower::LeaderFeatures;
    use broker_storage::shard::SimShard;
    use proto::records::{BatchBuilder, BatchOptions, Origin};

    use super::super::sim::{Request, SimFetcher};
    use super::*;

    /// Returns a shard whose log has a record of each of the epochs 2 and 7. Its broker has then led in epoch 9.
    fn shard_with_log(dir: &std::path::Path, partition: &TopicPartition) -> SimShard {
        let options = LoadOptions {
            name: partition.to_string(),
            config: LogConfig::default(),
            log_start: 0,
            recovery_point: 0,
            clean: true,
            whole: false,
            now_ms: 0,
        };
        let mut log = Log::load(dir, options).unwrap();
        for epoch in [2, 7].map(LeaderEpoch) {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(0, None, Some(b"a"), std::iter::empty());
            let batch = batch.build().unwrap().into();
            log.append_as_leader(&batch, Origin::Client, epoch, 0, &mut Vec::new()).unwrap();
        }
        log.start_epoch(LeaderEpoch(9)).unwrap();
        let mut shard = SimShard::new(Duration::from_secs(30), false, Clock::start());
        shard.add_partition(partition.clone(), log, 0);
        shard
    }

    fn follow(shard: &mut SimShard, partition: &TopicPartition, leader_epoch: LeaderEpoch) {
        let assigned = Assignment { leader: BrokerId(2), leader_epoch, ..Assignment::default() };
        let done = shard.run_on(partition, move |hosted| {
            hosted.become_follower(&assigned);
            Ok(())
        });
        done.unwrap();
    }

    #[test]
    fn role_with_an_older_epoch_than_the_log_cuts_nothing() {
        let (dir, partition) = (tempfile::tempdir().unwrap(), TopicPartition::new("t", 0));
        let mut shard = shard_with_log(dir.path(), &partition);
        follow(&mut shard, &partition, LeaderEpoch(6));
        for work in [
            Work::CutByEpoch(EpochEnd::from_wire(2, 1)),
            Work::CutByEpoch(EpochEnd::from_wire(-1, -1)),
            Work::CutToHighWatermark,
            Work::CutToBounds { start: 0, end: 1 },
            Work::CutToBounds { start: 50, end: 60 },
        ] {
            let done = shard.run_on(&partition, |hosted| apply(hosted, LeaderEpoch(6), work, 0));
            let Done { log, later_epoch, .. } = done.unwrap();
            assert_eq!((log.start, log.end, later_epoch), (0, 2, Some(LeaderEpoch(7))));
        }
    }

    #[test]
    fn follower_with_later_records_sends_nothing_until_its_role_has_their_epoch() {
        let (dir, partition) = (tempfile::tempdir().unwrap(), TopicPartition::new("t", 0));
        let mut shard = shard_with_log(dir.path(), &partition);
        let leader = LeaderFeatures { compares_on_fetch: true, knows_epochs: true };
        let mut fetcher = SimFetcher::new(BrokerId(1), leader, Duration::from_secs(1));
        follow(&mut shard, &partition, LeaderEpoch(6));
        fetcher.follow(partition.clone(), LeaderEpoch(6));
        for now_ms in [0, 60_000] {
            assert!(fetcher.next_requests(&mut shard, now_ms).is_empty());
            assert_eq!(fetcher.resumes_ms(), None);
            fetcher.on_disconnected();
        }
        // epoch 9 has no records, and so does not count
        follow(&mut shard, &partition, LeaderEpoch(8));
        fetcher.follow(partition, LeaderEpoch(8));
        let requests = fetcher.next_requests(&mut shard, 60_000);
        let [Request::Fetch(fetch)] = &requests[..] else { panic!("{requests:?}") };
        let asked = &fetch.topics[0].partitions[0];
        assert_eq!((asked.fetch_offset, asked.last_fetched_epoch), (2, 7));
    }
}
