//! Logs that must not delete records: without a role, without known settings, or with a doubted clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker_common::clock::{Clock, STEP_DOUBT_MS};

use super::*;
use crate::log::{LoadOptions, delete_emptied_segments, open_log};

/// The timestamp of [`records`].
const WRITTEN_MS: i64 = 1_700_000_000_000;
const YEAR_MS: i64 = 365 * 24 * 3_600_000;

/// A shard that leads one log of three segments.
struct World {
    shard: SimShard,
    uptime: Arc<AtomicU64>,
    _dir: tempfile::TempDir,
}

impl World {
    fn new(config: LogConfig) -> Self {
        let (dir, uptime) = (tempfile::tempdir().unwrap(), Arc::<AtomicU64>::default());
        let shard = SimShard::new(Duration::from_secs(10), false, Clock::manual(uptime.clone()));
        let options = LoadOptions {
            name: tp(0).to_string(),
            config: LogConfig { segment_bytes: 100, ..LogConfig::default() },
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: WRITTEN_MS,
        };
        let log = open_log(dir.path(), options).unwrap();
        let mut world = Self { shard, uptime, _dir: dir };
        world.shard.add_partition(tp(0), log, 0);
        world.change(|hosted| hosted.become_leader(&assigned(1, 3, &[1])).unwrap());
        for _ in 0..3 {
            let (records, provided) = (records(b"x"), AppendCondition::Nothing);
            let item = AppendItem { partition: tp(0), records, checked: None, provided };
            world.shard.append(item, Origin::Client, false, Box::new(drop));
        }
        world.change(|hosted| hosted.set_config(config));
        world
    }

    fn change<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Partition) -> T + Send + 'static,
    ) -> T {
        self.shard.run_on(&tp(0), |hosted| Ok(work(hosted))).unwrap()
    }

    /// Returns the log's start after retention.
    fn retain(&mut self, wall_ms: i64) -> i64 {
        self.shard.retain(wall_ms);
        self.change(|hosted| hosted.log.log_start())
    }

    #[track_caller]
    fn assert_keeps(&mut self, wall_ms: i64, reason: &str) {
        assert_eq!(self.retain(wall_ms), 0);
        let sentence = self.change(move |hosted| hosted.explain_kept(wall_ms).unwrap());
        assert!(sentence.contains(reason), "{sentence}");
    }

    fn may_remove(&mut self) -> [bool; 2] {
        self.change(|hosted| [hosted.may_delete(), hosted.may_compact()])
    }
}

fn removing_all() -> LogConfig {
    LogConfig { retention_bytes: 0, compact: true, ..LogConfig::default() }
}

#[test]
fn log_without_a_role_deletes_and_compacts_nothing() {
    type Accident = fn(&mut Partition);
    let accidents: [(Accident, &str); 3] = [
        (Partition::clear_role, "no controller has assigned it"),
        (|hosted| hosted.become_follower(&assigned(-1, 3, &[])), "has stopped this replica"),
        (Partition::mark_of_former_topic, "an earlier topic of this name"),
    ];
    for (accident, reason) in accidents {
        let mut world = World::new(removing_all());
        world.change(accident);
        world.assert_keeps(WRITTEN_MS + YEAR_MS, reason);
        assert_eq!(world.may_remove(), [false; 2]);
        world.change(|hosted| hosted.become_follower(&assigned(2, 4, &[1, 2])));
        assert_eq!(world.may_remove(), [true; 2]);
        assert_eq!(world.retain(WRITTEN_MS + YEAR_MS), 3);
    }
}

#[test]
fn log_with_unknown_settings_deletes_and_compacts_nothing() {
    let unknown = Some("/config/topics/t is missing".into());
    let mut world = World::new(LogConfig { unknown, ..removing_all() });
    world.assert_keeps(WRITTEN_MS + YEAR_MS, "/config/topics/t is missing");
    assert_eq!(world.may_remove(), [false; 2]);
    world.change(|hosted| hosted.set_config(removing_all()));
    assert_eq!(world.retain(WRITTEN_MS + YEAR_MS), 3);
}

#[test]
fn jump_of_the_clock_delays_deletion_by_age_for_an_hour() {
    let mut world = World::new(LogConfig::default());
    let before_ms = WRITTEN_MS + 600_000;
    world.assert_keeps(before_ms, "keeps it until");
    world.assert_keeps(before_ms + YEAR_MS, "has jumped forward by 365 days");
    world.uptime.store(STEP_DOUBT_MS as u64, Ordering::Release);
    assert_eq!(world.retain(before_ms + YEAR_MS + STEP_DOUBT_MS), 3);
}

#[test]
fn records_stamped_before_a_jump_are_not_aged_by_it() {
    let mut world = World::new(LogConfig::default());
    world.retain(WRITTEN_MS);
    world.retain(WRITTEN_MS + YEAR_MS);
    world.uptime.store(STEP_DOUBT_MS as u64, Ordering::Release);
    world.assert_keeps(WRITTEN_MS + YEAR_MS + STEP_DOUBT_MS, "the jump does not count");
}

#[test]
fn size_limit_applies_while_the_clock_is_doubted() {
    let mut world = World::new(LogConfig { retention_bytes: 1, ..LogConfig::default() });
    world.shard.clock().read(WRITTEN_MS);
    assert_eq!(world.retain(WRITTEN_MS + YEAR_MS), 2);
}

#[test]
fn log_start_moves_only_over_committed_records_and_for_the_current_leader() {
    let mut world = World::new(LogConfig::default());
    world.change(|hosted| {
        assert!(hosted.log.advance_log_start(4).is_err());
        delete_emptied_segments(&mut hosted.log, WRITTEN_MS).unwrap();
        hosted.become_follower(&assigned(2, 4, &[1, 2]));
        assert!(hosted.append_as_follower(&Bytes::new(), LeaderEpoch(3), 3, 3, 0).is_err());
        assert_eq!((hosted.log.log_start(), hosted.log.first_segment()), (0, 0));
    });
}

#[test]
fn doubt_about_a_start_is_stored_for_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    start(dir.path()).close(BrokerEpoch::NONE);
    let now_ms = proto_runtime::process::clock::now_ms();
    let earliest_after_start = |wall_ms| {
        let world = World::new(LogConfig::default());
        world.shard.clock().restore(&ClockNote::read(&[dir.path()], wall_ms), wall_ms);
        world.shard.clock().read(wall_ms).earliest_ms()
    };
    assert!(earliest_after_start(now_ms + YEAR_MS) <= now_ms);
    // the run with the wrong clock has written its checkpoints
    let checkpoint = std::fs::File::create(dir.path().join("replication-offset-checkpoint"));
    let ahead = std::time::UNIX_EPOCH + Duration::from_millis((now_ms + YEAR_MS) as u64);
    checkpoint.unwrap().set_modified(ahead).unwrap();
    assert!(earliest_after_start(now_ms + YEAR_MS) <= now_ms);
    assert_eq!(earliest_after_start(now_ms + 1000), now_ms + 1000);
    assert!(!dir.path().join("clock-checkpoint").exists());
}

#[test]
fn records_of_this_run_expire_while_the_start_is_doubted() {
    let mut world = World::new(LogConfig { retention_ms: 60_000, ..LogConfig::default() });
    let note = ClockNote::simulated("", WRITTEN_MS, WRITTEN_MS - YEAR_MS);
    world.shard.clock().restore(&note, WRITTEN_MS);

    for (running_ms, log_start) in [(50_000, 0), (70_000, 3)] {
        world.uptime.store(running_ms, Ordering::Release);
        assert_eq!(world.retain(WRITTEN_MS + running_ms as i64), log_start);
    }
}

#[test]
fn size_limit_waits_while_compaction_is_due_or_has_failed() {
    for (min_cleanable_ratio, has_failed) in [(0.5, false), (1.0, true), (1.0, false)] {
        let config = LogConfig { retention_bytes: 1, min_cleanable_ratio, ..removing_all() };
        let mut world = World::new(LogConfig { retention_ms: 1000, ..config });
        world.change(move |hosted| {
            let mut cleaner = hosted.context.cleaner.lock();
            cleaner.running.insert(0);
            if has_failed {
                let mark = shared::cleaner::Uncleanable { dir: PathBuf::new(), bytes: 0 };
                cleaner.uncleanable.insert(tp(0), mark);
            }
        });

        if has_failed || min_cleanable_ratio < 1.0 {
            world.assert_keeps(WRITTEN_MS, "waits for its compaction");
        } else {
            assert_eq!(world.retain(WRITTEN_MS), 2);
        }
        assert_eq!(world.retain(WRITTEN_MS + 2000), 3, "retention.ms never waits");
    }
}

#[test]
fn size_limit_applies_after_each_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let cleaner = CleanerSettings {
        backoff: Duration::from_hours(1),
        dedupe_buffer: 1 << 16,
        ..Default::default()
    };
    let settings =
        LogManagerSettings { cleaner, initial_task_delay: Duration::MAX, ..Default::default() };
    let dirs = LogDirs::open(&[dir.path().to_owned()]).unwrap();
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    let shards = manager.shards();
    run(async {
        moves::until("the cleaner", async || shards.cleaner().lock().last_run.is_some()).await;
        lead(&manager, 0).await;
        for key in b"abcccc" {
            moves::put(shards, &[*key], Some(&[0; 1000])).await;
        }
    });

    let limit = |hosted: &mut Partition| {
        let config = LogConfig { retention_bytes: 2000, retention_ms: -1, ..removing_all() };
        hosted.set_config(LogConfig { segment_bytes: 1500, ..config });
        Ok(())
    };
    shards.blocking_run_on(&tp(0), limit).unwrap();
    assert_eq!(shards.forecasts()[0].1.overgrown, ["t-0"]);

    run(moves::until("the deletion of only the first key", async || {
        shards.configure_cleaner(cleaner).unwrap();
        shards.run_on(tp(0), |hosted| Ok(hosted.log.log_start() == 1)).await.unwrap().unwrap()
    }));
    assert!(shards.forecasts()[0].1.overgrown.is_empty());
    manager.close(BrokerEpoch(1));
}
