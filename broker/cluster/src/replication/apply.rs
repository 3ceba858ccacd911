//! Changes of followers' logs for a fetcher, on the threads of their shards. Refused where the partition has got
//! another leader epoch meanwhile. Mirrors the log's half of kafka.server.ReplicaFetcherThread.

use std::os::unix::fs::FileExt;

use broker_common::ids::LeaderEpoch;
use broker_storage::log::{
    DeletionNotes, Disk, EpochEntry, Isolation, LeadersStart, Log, LogError,
    begin_at_leaders_start, fall_behind_start, truncate_to,
};
use broker_storage::mutants::{self, Mutant};
use broker_storage::partition::follower::{
    EpochEnd, OwnLog, Range, cut_by_epoch, cut_to_bounds, later_epoch,
};
use broker_storage::shard::{Partition, Role};
use bytes::Bytes;
use proto::records::{BatchHeader, Batches, V2_OVERHEAD};
use tracing::warn;

use super::fork_search::{Comparison, compare_batches};
use super::invariants::AllowedChange;
use super::restored::{self, Verdict};

/// One thing to do to one log.
#[derive(Debug)]
pub(super) enum Work {
    /// Reads the log's bounds and last epoch, before the first fetch of a role.
    ReadState,
    /// changes nothing: the disk may have filled, have room again, or have finished a sync
    CheckRoom,
    /// what the leader sent from this offset on, with the bounds of its own log
    Append {
        from: i64,
        records: Bytes,
        high_watermark: i64,
        log_start: i64,
        /// users have asked to delete the records below this offset
        requested_start: i64,
        deletions: DeletionNotes,
    },
    /// changes no record: users have asked to delete those below this offset
    NoteRequested(i64),
    /// the leader is missing these offsets, and has no repair in sight
    Skip {
        offsets: std::ops::Range<i64>,
        epochs: Vec<EpochEntry>,
    },
    /// changes nothing: the leader has sent this batch for an offset that the log has already
    Compare(i64, Box<BatchHeader>),
    /// the leader has sent these batches for this offset of a restored log
    CompareRestored(i64, Bytes),
    /// the leader has no batch to compare below this offset
    ConfirmBelow(i64),
    /// the leader keeps sending no batch for this offset of a restored log
    ConfirmEmptyEnd(i64),
    /// the leader has other records from this offset on
    CutAtFork(i64),
    /// the leader has deleted the records below this offset, and may have had others there
    BeginAt(i64),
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
    /// After a truncation: the remaining records are known to match the leader's.
    pub(super) compared: bool,
    /// after a comparison: its result, if the log has a batch to compare
    pub(super) comparison: Option<Comparison>,
    /// the next offset of a restored log that has to be compared
    pub(super) unconfirmed_from: Option<i64>,
    /// The log may be that of a deleted topic, which has used the same epochs.
    pub(super) is_adopted: bool,
    pub(super) has_room: bool,
    /// The next fetch would acknowledge records that have to be on the disk first.
    pub(super) needs_sync: bool,
    /// The flusher syncs this new replica, and only this partition waits for that.
    pub(super) awaits_sync_to_join: bool,
    /// epoch of the last record, if it is later than that of the role: the log was not changed
    pub(super) later_epoch: Option<LeaderEpoch>,
}

/// Refuses work that was decided for another role or leader epoch.
fn check_follower_epoch(partition: &Partition, leader_epoch: LeaderEpoch) -> Result<(), LogError> {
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
    Ok(())
}

/// Applies one piece of work to a follower's log, and returns the log's new state.
pub(super) fn apply(
    partition: &mut Partition,
    leader_epoch: LeaderEpoch,
    work: Work,
    now_ms: i64,
) -> Result<Done, LogError> {
    check_follower_epoch(partition, leader_epoch)?;
    let allowed =
        cfg!(debug_assertions).then(|| AllowedChange::new(&partition.log, leader_epoch, &work));

    let skips_sync = mutants::is_active(Mutant::FetchBeforeSync)
        || mutants::is_active(Mutant::SyncOnlyAfterAppend) && !matches!(work, Work::Append { .. });

    let mut compared = true;
    let mut comparison = None;
    let has_room = partition.has_room();
    let log = &mut partition.log;

    // Premise: the leader was elected after all records of this log were written, so its log replaces them.
    let later_epoch = match work {
        Work::Append { .. } | Work::CheckRoom | Work::NoteRequested(_) => None,
        _ => later_epoch(log.last_record_epoch(), leader_epoch),
    };

    match work {
        _ if later_epoch.is_some() => compared = false,
        // An epoch in which this broker led and wrote nothing is unknown to the leader, which would refuse each fetch.
        Work::ReadState if log.latest_epoch() > Some(leader_epoch) => {
            truncate(log, i64::MAX, now_ms)?
        }
        // the log was truncated or recreated meanwhile: the next fetch begins at its end
        Work::Append { from, .. } if log.log_end() != from => {}
        Work::ReadState | Work::CheckRoom => {}
        Work::NoteRequested(offset) => log.note_requested(offset),
        Work::Skip { offsets, .. } if log.log_end() != offsets.start => {}
        Work::Skip { offsets, epochs } => log.skip_missing(offsets.end, &epochs, now_ms)?,
        Work::Append {
            from: _,
            records,
            high_watermark,
            log_start,
            requested_start,
            deletions,
        } => {
            // A follower fetches from its end only after the search for a fork.
            log.end_adoption()?;
            log.note_requested(requested_start);
            partition.note_deletions(&deletions, high_watermark)?;
            let commits_alone = mutants::is_active(Mutant::FollowerCommitsAlone);
            partition.append_as_follower(
                &records,
                leader_epoch,
                if commits_alone { i64::MAX } else { high_watermark },
                log_start,
                now_ms,
            )?;
        }
        Work::Compare(offset, leaders) => {
            let own = read_header(log, offset)?;
            comparison = own.map(|own| compare_batches(offset, &own, &leaders));
        }
        Work::CompareRestored(from, records) => compare_restored(log, from, &records, now_ms)?,
        Work::ConfirmBelow(offset) => log.confirm_below(offset)?,
        Work::ConfirmEmptyEnd(from) => confirm_empty_end(log, from)?,
        Work::CutAtFork(offset) => truncate(log, offset, now_ms)?,
        Work::BeginAt(offset) => restart_log_at(log, offset, now_ms)?,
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
            log.confirm_below(start)?;
            match cut_to_bounds(start, end, log.log_end()) {
                Range::Keep => {}
                Range::Cut(offset) => truncate(log, offset, now_ms)?,
                Range::BeginAt(offset) => {
                    fall_behind_start(
                        log,
                        LeadersStart { offset, end_offset: end },
                        has_room,
                        now_ms,
                    )?;
                }
            }
        }
    }

    // A cut may have removed all that was left to compare.
    partition.log.confirm_below(0)?;

    let log = &partition.log;
    if let Some(allowed) = allowed {
        allowed.check(log);
    }
    Ok(Done {
        log: OwnLog { start: log.log_start(), end: log.log_end(), last_epoch: log.latest_epoch() },
        compared,
        comparison,
        unconfirmed_from: log.unconfirmed_from(),
        is_adopted: log.is_adopted(),
        has_room: partition.has_room(),
        needs_sync: partition.needs_sync() && !skips_sync,
        awaits_sync_to_join: partition.awaits_sync_to_join(),
        later_epoch,
    })
}

fn compare_restored(log: &mut Log, from: i64, records: &[u8], now_ms: i64) -> Result<(), LogError> {
    let leaders = Batches::new(records).map_while(Result::ok).map(|batch| batch.header);
    let own = log.log_start()..log.log_end();
    match restored::compare(from, leaders, &own, |offset| read_header(log, offset))? {
        Verdict::SameBelow(offset) => log.confirm_below(offset),
        Verdict::DiffersFrom(offset) => {
            warn!(
                "The restored log of {} differs from its leader's, and is fetched again from offset {offset}",
                log.name()
            );
            truncate_to(log, offset, now_ms)?;
            log.confirm_below(offset)
        }
    }
}

/// Ends the comparison if this log has no further batch either. A full or throttled answer is empty too, so it confirms no batch.
fn confirm_empty_end(log: &mut Log, from: i64) -> Result<(), LogError> {
    if from >= log.log_start() && read_header(log, from)?.is_none() {
        log.confirm_below(i64::MAX)?;
    }
    Ok(())
}

/// Sets all records aside, and continues with an empty log at `offset`.
fn restart_log_at(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    match truncate_to(log, log.log_start(), now_ms) {
        // Premise: no record is known to differ, and the leader has deleted all these offsets. That has to free a full disk.
        Err(LogError::DiskFull { .. }) if offset >= log.log_end() => {}
        set_aside => _ = set_aside?,
    }
    begin_at_leaders_start(log, offset, now_ms)?;
    Ok(())
}

/// Reads the header of the first batch that ends at `offset` or later.
fn read_header(log: &mut Log, offset: i64) -> Result<Option<BatchHeader>, LogError> {
    let plan = log.read(offset, V2_OVERHEAD, Isolation::LogEnd, false, Disk::Wait)?;
    let Some(file) = plan.file else { return Ok(None) };
    let mut bytes = vec![0; plan.len];
    file.read_exact_at(&mut bytes, plan.position)?;
    Ok(BatchHeader::parse(&bytes).ok().flatten())
}

fn truncate(log: &mut Log, offset: i64, now_ms: i64) -> Result<(), LogError> {
    let high_watermark = log.high_watermark();
    let end = log.log_end();
    truncate_to(log, offset, now_ms)?;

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
    use std::assert_matches;
    use std::time::Duration;

    use broker_common::clock::Clock;
    use broker_common::ids::BrokerId;
    use broker_common::names::TopicPartition;
    use broker_storage::log::{LoadOptions, LogConfig, open_log};
    use broker_storage::partition::Assignment;
    use broker_storage::partition::follower::LeaderFeatures;
    use broker_storage::shard::SimShard;
    use proto::kafka::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
    use proto::records::{BatchBuilder, BatchOptions, Origin, set_base_offset, set_leader_epoch};

    use super::super::replica_manager::apply_role;
    use super::super::sim::{LeaderAnswer, Request, SimFetcher};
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
        let mut log = open_log(dir, options).unwrap();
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
        shard.run_on(partition, move |hosted| apply_role(hosted, BrokerId(1), &assigned)).unwrap();
    }

    #[test]
    fn role_with_an_older_epoch_than_the_log_cuts_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let partition = TopicPartition::new("t", 0);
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

    /// Returns a leader's answer with one record for `t-0`.
    fn answer_with(offset: i64, epoch: i32, value: &[u8]) -> FetchResponse {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(0, None, Some(value), std::iter::empty());
        let mut batch = batch.build().unwrap();
        set_base_offset(&mut batch, offset);
        set_leader_epoch(&mut batch, epoch);
        let data = PartitionData { records: Bytes::from(batch).into(), ..Default::default() };
        let topic = FetchableTopicResponse {
            topic: "t".into(),
            partitions: vec![data],
            ..Default::default()
        };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }

    #[test]
    fn added_replica_syncs_before_it_can_join_the_isr() {
        // Each row has the epoch of a fetched record, the high watermark, and whether an added replica then syncs.
        let answers = [(7, 4, false), (7, 4, true), (10, 6, false), (10, 6, true), (10, 7, false)];
        for is_added in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let partition = TopicPartition::new("t", 0);
            let mut shard = shard_with_log(dir.path(), &partition);
            let role = Assignment {
                leader: BrokerId(2),
                leader_epoch: LeaderEpoch(10),
                adding: vec![BrokerId(if is_added { 1 } else { 3 })],
                ..Assignment::default()
            };
            shard.run_on(&partition, move |one| apply_role(one, BrokerId(1), &role)).unwrap();
            let leader = LeaderFeatures { compares_on_fetch: true, knows_epochs: true };
            let mut fetcher = SimFetcher::new(BrokerId(1), leader, Duration::from_secs(1));
            fetcher.follow(partition.clone(), LeaderEpoch(10));

            let mut now_ms = 0;
            let mut waits_for_sync = |fetcher: &mut SimFetcher, shard: &mut SimShard| {
                let mut fetches = |shard: &mut SimShard| {
                    now_ms += 1000;
                    !fetcher.next_requests(shard, now_ms).is_empty()
                };
                if fetches(shard) || fetches(shard) {
                    return false;
                }
                for (name, job) in shard.take_flushes() {
                    shard.on_flush_done(&name, job.ticket(), job.run());
                }
                assert!(fetches(shard));
                true
            };

            assert_eq!(waits_for_sync(&mut fetcher, &mut shard), is_added);
            for (offset, (epoch, high_watermark, syncs)) in (2..).zip(answers) {
                let mut answer = answer_with(offset, epoch, b"a");
                answer.responses[0].partitions[0].high_watermark = high_watermark;
                fetcher.on_fetch_response(answer, &mut shard, 0);
                assert_eq!(waits_for_sync(&mut fetcher, &mut shard), is_added && syncs, "{offset}");
            }
        }
    }

    #[test]
    fn follower_cuts_other_records_of_the_same_epoch_after_a_jump() {
        assert_fork_is_cut(LeaderEpoch(1010), false);
    }

    #[test]
    fn follower_cuts_the_records_of_a_deleted_topic_that_an_earlier_run_has_adopted() {
        assert_fork_is_cut(LeaderEpoch(10), true);
    }

    fn assert_fork_is_cut(leader_epoch: LeaderEpoch, is_adopted: bool) {
        for (value, fetched, end) in [(b"a", &[1][..], 2), (b"b", &[1, 0, 0], 1)] {
            let dir = tempfile::tempdir().unwrap();
            if is_adopted {
                Log::mark_adopted(dir.path()).unwrap();
            }
            let partition = TopicPartition::new("t", 0);
            let mut shard = shard_with_log(dir.path(), &partition);
            let leader = LeaderFeatures { compares_on_fetch: true, knows_epochs: true };
            let mut fetcher = SimFetcher::new(BrokerId(1), leader, Duration::from_secs(1));
            follow(&mut shard, &partition, leader_epoch);
            fetcher.follow(partition.clone(), leader_epoch);
            let requests = fetcher.next_requests(&mut shard, 0);
            assert_matches!(requests[..], [Request::EndOfEpoch { .. }], "{requests:?}");
            let answer = Ok(LeaderAnswer::EndOfEpoch { epoch: 7, end: 2 });
            fetcher.on_offset_answer(partition.clone(), answer, &mut shard, 0);
            let next_offset = |fetcher: &mut SimFetcher, shard: &mut SimShard| {
                let requests = fetcher.next_requests(shard, 0);
                let [Request::Fetch(fetch)] = &requests[..] else { panic!("{requests:?}") };
                fetch.topics[0].partitions[0].fetch_offset
            };
            for offset in fetched {
                assert_eq!(next_offset(&mut fetcher, &mut shard), *offset);
                let answer = match offset {
                    0 => answer_with(0, 2, b"a"),
                    _ => answer_with(1, 7, value),
                };
                fetcher.on_fetch_response(answer, &mut shard, 0);
            }
            assert_eq!(next_offset(&mut fetcher, &mut shard), end);
            assert_eq!(shard.offsets()[&partition].log_end, end);

            assert_eq!(dir.path().join("adopted").exists(), is_adopted);
            fetcher.on_fetch_response(answer_with(end, 7, b"c"), &mut shard, 0);
            assert!(!dir.path().join("adopted").exists());
        }
    }

    #[test]
    fn empty_answers_confirm_no_restored_batch() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::File::create_new(dir.path().join("unconfirmed-from-1")).unwrap();
        let partition = TopicPartition::new("t", 0);
        let mut shard = shard_with_log(dir.path(), &partition);
        let leader = LeaderFeatures { compares_on_fetch: true, knows_epochs: true };
        let mut fetcher = SimFetcher::new(BrokerId(1), leader, Duration::from_secs(1));
        follow(&mut shard, &partition, LeaderEpoch(10));
        fetcher.follow(partition.clone(), LeaderEpoch(10));
        assert_eq!(fetcher.next_requests(&mut shard, 0).len(), 1);
        let answer = Ok(LeaderAnswer::EndOfEpoch { epoch: 7, end: 2 });
        fetcher.on_offset_answer(partition.clone(), answer, &mut shard, 0);

        for round in 0..=40 {
            let now_ms = round * 2000;
            assert_eq!(fetcher.next_requests(&mut shard, now_ms).len(), 1);
            let mut answer = answer_with(1, 7, b"b");
            if round < 40 {
                answer.responses[0].partitions[0].records = Bytes::new().into();
            }
            fetcher.on_fetch_response(answer, &mut shard, now_ms);
            assert_eq!(dir.path().join("unconfirmed-from-1").exists(), round < 40);
        }
        assert_eq!(shard.offsets()[&partition].log_end, 1);
    }

    #[test]
    fn records_that_the_leader_cannot_confirm_are_set_aside_and_keep_their_offsets() {
        let dir = tempfile::tempdir().unwrap();
        let partition = TopicPartition::new("t", 0);
        let mut shard = shard_with_log(dir.path(), &partition);
        follow(&mut shard, &partition, LeaderEpoch(1010));
        let done =
            shard.run_on(&partition, |one| apply(one, LeaderEpoch(1010), Work::BeginAt(2), 0));
        assert_eq!(done.unwrap().log, OwnLog { start: 2, end: 2, last_epoch: None });
        assert_eq!(broker_common::set_aside::list(dir.path()).unwrap().len(), 1);
    }

    #[test]
    fn follower_with_later_records_sends_nothing_until_its_role_has_their_epoch() {
        let dir = tempfile::tempdir().unwrap();
        let partition = TopicPartition::new("t", 0);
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
