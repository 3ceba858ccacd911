//! High watermarks that a crash finds only in the notes of the logs.

use super::*;
use crate::log::{CheckpointStamp, LoadOptions, Log, checkpoint, open_log, truncate_to};

/// A log directory whose checkpoint has the high watermark 0 for one log.
struct World {
    dir: tempfile::TempDir,
    log: Log,
    stamp: CheckpointStamp,
}

impl World {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("t-0");
        std::fs::create_dir(&folder).unwrap();
        checkpoint::write_offsets(dir.path(), checkpoint::HIGH_WATERMARK, &[(tp(0), 0)].into())
            .unwrap();
        let options = LoadOptions {
            name: tp(0).to_string(),
            config: LogConfig { segment_bytes: 300, ..LogConfig::default() },
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: 0,
        };
        let stamp = CheckpointStamp::read(dir.path()).unwrap();
        Self { log: open_log(&folder, options).unwrap(), stamp, dir }
    }

    /// Ten records, of which a note calls seven committed. `None`: the file system has no attributes.
    fn with_note() -> Option<Self> {
        let mut world = Self::new();
        let flags = rustix::fs::XattrFlags::empty();
        rustix::fs::setxattr(world.dir.path(), "user.test", b"", flags).ok()?;
        world.append(10);
        world.log.set_high_watermark(7);
        assert!(world.log.note_high_watermark(world.stamp));
        Some(world)
    }

    fn append(&mut self, count: usize) {
        for _ in 0..count {
            self.log
                .append_as_leader(
                    &records(b"x"),
                    Origin::Client,
                    LeaderEpoch(1),
                    0,
                    &mut Vec::new(),
                )
                .unwrap();
        }
    }

    /// Returns the high watermark of the next start.
    fn crash(self) -> i64 {
        let manager = start(self.dir.path());
        let found = manager.shards().blocking_run_on(&tp(0), |h| Ok(h.log.high_watermark()));
        manager.close(BrokerEpoch::NONE);
        found.unwrap()
    }
}

#[test]
fn crash_keeps_the_high_watermark_of_a_note() {
    let Some(world) = World::with_note() else { return };
    assert_eq!(world.crash(), 7);
}

#[test]
fn note_follows_rolls_and_truncations() {
    for (cut_at, expected) in [(10, 7), (9, 7), (7, 7), (5, 5), (1, 1), (0, 0)] {
        let Some(mut world) = World::with_note() else { return };
        truncate_to(&mut world.log, cut_at, 0).unwrap();
        world.append(20);
        assert_eq!(world.crash(), expected, "cut at {cut_at}");
    }
}

#[test]
fn note_is_void_after_any_broker_has_replaced_the_file() {
    let Some(world) = World::with_note() else { return };
    let dir = world.dir.path();
    // the times of files advance in steps
    while CheckpointStamp::read(dir) == Some(world.stamp) {
        checkpoint::write_offsets(dir, checkpoint::HIGH_WATERMARK, &[(tp(0), 0)].into()).unwrap();
    }
    assert_eq!(world.crash(), 0);
}

#[test]
fn log_without_epochs_takes_no_note() {
    let world = World::new();
    assert!(!world.log.note_high_watermark(world.stamp));
}
