//! The premises of the limit on one partition, and the start that it shares with other replicas.

use broker_common::clock::Clock;
use broker_common::config::LimitSize;
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use bytes::Bytes;
use proto::records::{BatchBuilder, BatchOptions, Origin};

use super::*;
use crate::log::{Disk, Isolation, LoadOptions, Log, LogConfig, begin_at_leaders_start, open_log};
use crate::partition::Assignment;
use crate::shard::shared::context::ShardContext;
use crate::shard::{FollowerFetch, Partition, ReadItem, Throttles, Window};

const WRITTEN_MS: i64 = 1_700_000_000_000;

fn load(dir: &Path) -> Log {
    let options = LoadOptions {
        name: "t-0".into(),
        config: LogConfig { segment_bytes: 100, ..LogConfig::default() },
        log_start: 0,
        recovery_point: 0,
        clean: false,
        whole: false,
        now_ms: WRITTEN_MS,
    };
    open_log(dir, options).unwrap()
}

fn append(log: &mut Log, options: BatchOptions, timestamp: i64) {
    let mut batch = BatchBuilder::new(options);
    batch.append(timestamp, None, Some(b"x"), std::iter::empty());
    let batch = batch.build().unwrap().into();
    let epoch = log.latest_epoch().unwrap_or(LeaderEpoch(0));
    log.append_as_leader(&batch, Origin::Client, epoch, WRITTEN_MS, &mut Vec::new()).unwrap();
    log.set_high_watermark(log.log_end());
}

fn set_rules(hosted: &Partition, min_age_ms: i64, exempt: &str) {
    let rules = DiskLimit {
        size: LimitSize::Percent(1),
        min_age_ms,
        exempt_topics: vec![exempt.into()],
        unknown_key: None,
    };
    hosted.context.limiter.rules.store(Arc::new(rules));
}

/// A follower with four committed segments, which were written a second apart.
fn follower(dir: &Path) -> Partition {
    let throttles = Throttles::new(Window::default(), Window::default());
    let context = ShardContext::new(Duration::MAX, false, Clock::manual(Arc::default()), throttles);
    let mut hosted = Partition::new(TopicPartition::new("t", 0), load(dir), Arc::new(context));
    hosted.become_follower(&Assignment {
        leader: BrokerId(2),
        leader_epoch: LeaderEpoch(0),
        ..Assignment::default()
    });
    (0..4).for_each(|n| append(&mut hosted.log, BatchOptions::default(), WRITTEN_MS + n * 1000));
    for file in std::fs::read_dir(dir).unwrap() {
        let written = std::time::UNIX_EPOCH + Duration::from_millis(WRITTEN_MS as u64);
        std::fs::File::open(file.unwrap().path()).unwrap().set_modified(written).unwrap();
    }
    set_rules(&hosted, 0, "other");
    hosted
}

fn delete_to(hosted: &mut Partition, offset: i64) -> i64 {
    let action = Action { delete_to: Some(offset), should_roll: false };
    hosted.apply_limit(action, WRITTEN_MS + 4000).unwrap().log_start
}

#[test]
fn limit_spares_protected_logs_and_young_records() {
    type Change = fn(&mut Partition);
    let table: [(&str, Change, i64); 10] = [
        ("the active segment goes too", |_| {}, 4),
        ("off", |h| h.context.limiter.rules.store(Arc::default()), 0),
        ("exempt", |h| set_rules(h, 0, "t"), 0),
        ("internal", |h| h.name.topic = "__consumer_offsets".into(), 0),
        ("also compacted", |h| h.set_config(LogConfig { compact: true, ..Default::default() }), 0),
        ("no policy", |h| h.set_config(LogConfig { delete: false, ..Default::default() }), 0),
        (
            "unknown",
            |h| h.set_config(LogConfig { unknown: Some("".into()), ..Default::default() }),
            0,
        ),
        ("no role", Partition::clear_role, 0),
        ("a guaranteed age", |h| set_rules(h, 2500, "other"), 2),
        (
            "a jump of the clock",
            |h| {
                set_rules(h, 2500, "other");
                h.context.clock_watch.read(WRITTEN_MS - 600_000);
            },
            0,
        ),
    ];
    for (name, change, start) in table {
        let dir = tempfile::tempdir().unwrap();
        let mut hosted = follower(dir.path());
        change(&mut hosted);
        assert_eq!(delete_to(&mut hosted, 9), start, "{name}");
    }
}

#[test]
fn limit_stops_at_the_high_watermark_and_at_an_open_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosted = follower(dir.path());
    hosted.log.set_high_watermark(2);
    assert_eq!(delete_to(&mut hosted, 9), 2);
    let open = BatchOptions {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BatchOptions::default()
    };
    append(&mut hosted.log, open, WRITTEN_MS);
    append(&mut hosted.log, BatchOptions::default(), WRITTEN_MS);
    assert_eq!(delete_to(&mut hosted, 9), 4);
}

#[test]
fn shared_start_outlasts_restarts_and_moves_and_follows_delete_records() {
    let [dir, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut hosted = follower(dir.path());
    assert_eq!(delete_to(&mut hosted, 3), 3);
    let mut copy = follower(other.path()).log;
    copy.inherit_state_from(&hosted.log).unwrap();
    assert_eq!((copy.shared_start(), copy.log_start()), (0, 3));
    for (deleted_to, shared) in [(0, 0), (2, 2), (1, 2), (3, 3)] {
        hosted.log.advance_log_start(deleted_to).unwrap();
        hosted.log = load(dir.path());
        assert_eq!((hosted.log.shared_start(), hosted.log.log_start()), (shared, 3));
    }
}

#[test]
fn replica_that_begins_at_a_small_leader_keeps_the_shared_start() {
    for (sent, shared) in [(5, 5), (100, 100), (-1, 100)] {
        let dir = tempfile::tempdir().unwrap();
        let mut hosted = follower(dir.path());
        begin_at_leaders_start(&mut hosted.log, 100, WRITTEN_MS).unwrap();
        assert_eq!(load(dir.path()).shared_start(), 0, "a restart before the first answer");
        hosted.append_as_follower(&Bytes::new(), LeaderEpoch(0), 100, sent, WRITTEN_MS).unwrap();
        assert_eq!(load(dir.path()).shared_start(), shared);
    }
}

#[test]
fn segment_from_the_future_is_as_old_as_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosted = follower(dir.path());
    append(&mut hosted.log, BatchOptions::default(), now_ms() * 2);
    assert!(hosted.usage(now_ms() + 1000).candidates.unwrap()[4].age_ms > 0);
}

#[test]
fn shortened_leader_finds_a_divergence_below_its_start() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosted = follower(dir.path());
    hosted.log.start_epoch(LeaderEpoch(1)).unwrap();
    (0..2).for_each(|_| append(&mut hosted.log, BatchOptions::default(), WRITTEN_MS));
    assert_eq!(delete_to(&mut hosted, 6), 6);
    let log = &mut hosted.log;
    assert_eq!(log.find_divergence(LeaderEpoch(0), 6).unwrap().unwrap().end_offset, 4);
    assert!(log.find_uncompared(LeaderEpoch(0)).is_none());

    begin_at_leaders_start(log, 100, WRITTEN_MS).unwrap();
    log.start_epoch(LeaderEpoch(3)).unwrap();
    assert_eq!(log.find_uncompared(LeaderEpoch(2)).unwrap().end_offset, 99);
    assert!(log.find_uncompared(LeaderEpoch(3)).is_none());
    log.advance_log_start(100).unwrap();
    assert!(log.find_uncompared(LeaderEpoch(2)).is_none());
}

#[test]
fn guaranteed_age_counts_from_the_append_of_an_old_record() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosted = follower(dir.path());
    append(&mut hosted.log, BatchOptions::default(), 1);
    set_rules(&hosted, 3_600_000, "other");
    let action = Action { delete_to: Some(9), should_roll: false };
    assert_eq!(hosted.apply_limit(action, now_ms()).unwrap().log_start, 4);
}

#[test]
fn follower_that_ends_at_a_new_leaders_start_keeps_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut hosted = follower(dir.path());
    begin_at_leaders_start(&mut hosted.log, 100, WRITTEN_MS).unwrap();
    let (leader, other) = (BrokerId(1), BrokerId(2));
    let (replicas, isr) = (vec![leader, other], vec![leader]);
    let role =
        Assignment { leader, leader_epoch: LeaderEpoch(3), replicas, isr, ..Assignment::default() };
    hosted.become_leader(&role).unwrap();
    for (offset, expected) in [(100, None), (101, Some(99))] {
        let mut item = ReadItem {
            partition: hosted.name.clone(),
            offset,
            max_bytes: 1000,
            isolation: Isolation::LogEnd,
            leader_epoch: None,
            last_fetched_epoch: Some(LeaderEpoch(2)),
            follower: Some(FollowerFetch::new(other, BrokerEpoch(1), 0)),
            any_replica: false,
            near: None,
            min_one_batch: true,
        };
        let cut = hosted.read(&mut item, Disk::Wait, &mut 0, None).unwrap().diverging;
        assert_eq!(cut.map(|end| end.end_offset), expected);
    }
}

#[test]
fn records_that_are_copied_to_catch_up_keep_their_age_after_a_restart() {
    // The leader's high watermark shows whether this follower is in sync.
    for (high_watermark, expected_start) in [(4, 4), (99, 5)] {
        let dir = tempfile::tempdir().unwrap();
        let mut hosted = follower(dir.path());
        let options = BatchOptions { base_offset: 4, ..BatchOptions::default() };
        let mut batch = BatchBuilder::new(options);
        batch.append(WRITTEN_MS, None, Some(b"x"), std::iter::empty());
        let batch = batch.build().unwrap().into();
        hosted.append_as_follower(&batch, LeaderEpoch(0), high_watermark, 0, now_ms()).unwrap();
        hosted.log = load(dir.path());
        hosted.log.set_high_watermark(5);
        set_rules(&hosted, 3_600_000, "other");
        let action = Action { delete_to: Some(9), should_roll: false };
        assert_eq!(hosted.apply_limit(action, now_ms()).unwrap().log_start, expected_start);
    }
}
