//! The followers of one fetcher, with answers that the test gives.

use std::assert_matches;

use broker_common::ids::BrokerId;
use bytes::Bytes;
use proto::kafka::Records;
use proto::records::{BatchBuilder, BatchOptions};

use super::comparisons::MAX_EMPTY_ANSWERS;
use super::*;
use broker_storage::partition::follower::OwnLog;
use broker_storage::shard::Window;

const LEADER: LeaderFeatures = LeaderFeatures { compares_on_fetch: true, knows_epochs: true };

fn ends_at(end: i64) -> Result<Done, LogError> {
    let log = OwnLog { end, ..OwnLog::default() };
    Ok(Done {
        log,
        compared: true,
        comparison: None,
        unconfirmed_from: None,
        is_adopted: false,
        has_room: true,
        needs_sync: false,
        awaits_sync_to_join: false,
        later_epoch: None,
    })
}

#[test]
fn lagging_replica_waits_while_replication_is_throttled() {
    let throttle = Throttle::new(Window::default());
    throttle.set_replicas("t", Some("*"), BrokerId(1));
    throttle.set_limit(Some(0));
    let now = Instant::now();
    let partition = TopicPartition::new("t", 0);
    let mut followers = Followers::new("test".into());
    followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(5));
    let fetches = |followers: &mut Followers, now| {
        while followers.next_work(LEADER).is_some() {}
        followers.session_changes(LEADER, 1000, &throttle, now).is_some()
    };
    followers.next_work(LEADER);
    followers.on_step_done(partition.clone(), Step::ReadState, ends_at(0), now);
    assert!(fetches(&mut followers, now), "nothing was taken before");

    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(0, None, Some(b"a"), std::iter::empty());
    let records = Bytes::from(batch.build().unwrap());
    throttle.record(records.len());
    let answer = |followers: &mut Followers, high_watermark| {
        let data = PartitionData {
            high_watermark,
            records: Records::Bytes(records.clone()),
            ..PartitionData::default()
        };
        followers.read(&partition, data, now)
    };
    assert!(answer(&mut followers, 9).is_some());
    followers.on_step_done(partition.clone(), Step::Append, ends_at(1), now);
    assert!(!fetches(&mut followers, now), "8 records are missing");
    assert_eq!(followers.failing_count(), 0);

    let later = followers.next_resumes().unwrap();
    followers.resume(later);
    assert!(!fetches(&mut followers, later), "the limit is exceeded still");
    throttle.set_limit(None);
    let later = followers.next_resumes().unwrap();
    followers.resume(later);
    assert!(fetches(&mut followers, later));

    throttle.set_limit(Some(0));
    assert!(answer(&mut followers, 2).is_some());
    followers.on_step_done(partition.clone(), Step::Append, ends_at(2), later);
    assert!(fetches(&mut followers, later), "it has all that is committed");
}

#[test]
fn search_ends_although_the_leader_has_no_batch_to_compare() {
    let (throttle, mut now) = (Throttle::new(Window::default()), Instant::now());
    let partition = TopicPartition::new("t", 0);
    let mut followers = Followers::new("test".into());
    followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(1005));
    let log = OwnLog { start: 0, end: 1, last_epoch: Some(LeaderEpoch(4)) };
    for step in [Step::ReadState, Step::Cut] {
        followers.on_step_done(
            partition.clone(),
            step,
            ends_at(1).map(|done| Done { log, ..done }),
            now,
        );
    }
    for round in 0..=MAX_EMPTY_ANSWERS + 1 {
        now += Duration::from_secs(1);
        followers.resume(now);
        while followers.next_work(LEADER).is_some() {}
        followers.session_changes(LEADER, 1000, &throttle, now).unwrap();
        let asked = followers.partitions[&partition].requested.as_ref().unwrap().fetch_offset;
        assert_eq!(asked, i64::from(round > MAX_EMPTY_ANSWERS));
        followers.read(&partition, PartitionData::default(), now);
    }
}

/// Returns followers that have requested offset 0 of the partition in epoch 5.
fn begin_fetch(partition: &TopicPartition, now: Instant) -> Followers {
    let mut followers = Followers::new("test".into());
    followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(5));
    followers.on_step_done(partition.clone(), Step::ReadState, ends_at(0), now);
    send_fetch(&mut followers, now);
    followers
}

fn send_fetch(followers: &mut Followers, now: Instant) {
    followers.resume(now);
    while followers.next_work(LEADER).is_some() {}
    followers.session_changes(LEADER, 1000, &Throttle::new(Window::default()), now).unwrap();
}

/// KAFKA-18723
#[test]
fn batch_of_a_later_epoch_counts_only_if_the_leader_answers_again() {
    let now = Instant::now();
    let partition = TopicPartition::new("t", 0);
    let answer = |leader_epoch| {
        let mut batch = BatchBuilder::new(BatchOptions { leader_epoch, ..Default::default() });
        batch.append(0, None, Some(b"a"), std::iter::empty());
        let records = Records::Bytes(batch.build().unwrap().into());
        PartitionData { records, ..PartitionData::default() }
    };
    assert!(begin_fetch(&partition, now).read(&partition, answer(5), now).is_some());

    let mut followers = begin_fetch(&partition, now);
    assert!(followers.read(&partition, answer(6), now).is_none());

    let later = followers.next_resumes().unwrap();
    send_fetch(&mut followers, later);
    assert_matches!(followers.read(&partition, answer(6), later), Some(Work::Append { .. }));
}

/// KAFKA-18991
#[test]
fn answer_from_a_former_epoch_cuts_nothing() {
    let now = Instant::now();
    let partition = TopicPartition::new("t", 0);
    let mut diverging = PartitionData::default();
    diverging.diverging_epoch.end_offset = 0;
    let current = begin_fetch(&partition, now).read(&partition, diverging.clone(), now);
    assert_matches!(current, Some(Work::CutByEpoch(_)));

    let mut followers = begin_fetch(&partition, now);
    followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(6));
    assert!(followers.read(&partition, diverging, now).is_none());
}

#[test]
fn leader_has_ten_seconds_to_learn_of_a_partition() {
    for (code, seconds) in [(ErrorCode::UNKNOWN_TOPIC_ID, 10), (ErrorCode::CORRUPT_MESSAGE, 0)] {
        let partition = TopicPartition::new("t", 0);
        let mut followers = Followers::new("test".into());
        followers.longest_pause = Duration::from_secs(1);
        followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(5));

        let begun = Instant::now();
        let mut now = begun;
        followers.on_refused(&partition, code, now);
        while followers.failing_count() == 0 {
            now = followers.next_resumes().unwrap();
            followers.resume(now);
            followers.on_refused(&partition, code, now);
        }
        assert_eq!((now - begun).as_secs(), seconds, "{code:?}");
    }
}

#[test]
fn high_watermark_that_a_session_leaves_out_is_fetched_in_a_new_one() {
    let now = Instant::now();
    let partition = TopicPartition::new("t", 0);
    let answer = || PartitionData { high_watermark: 3, ..PartitionData::default() };
    for (is_restored, is_repeated) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut followers = Followers::new("test".into());
        followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(5));
        let unconfirmed_from = is_restored.then_some(2);
        for step in [Step::ReadState, Step::Cut] {
            let done = ends_at(3).map(|done| Done { unconfirmed_from, ..done });
            followers.on_step_done(partition.clone(), step, done, now);
        }
        send_fetch(&mut followers, now);

        // The first answer belongs to a comparison, or to a former role.
        if !is_restored {
            followers.follow(partition.clone(), Uuid([7; 16]), LeaderEpoch(6));
        }
        followers.session.on_response(ErrorCode::NONE, 1).unwrap();
        assert!(followers.read(&partition, answer(), now).is_none());
        for step in [Step::ReadState, Step::Cut] {
            followers.on_step_done(partition.clone(), step, ends_at(3), now);
        }

        followers.begin_session();
        send_fetch(&mut followers, now + FIRST_PAUSE);
        if is_repeated {
            assert!(followers.read(&partition, answer(), now).is_some());
        }
        followers.begin_session();
        assert_eq!(followers.session.is_new(), !is_repeated);
    }
}
