//! The stories that are stopped. A segment has three records.

use broker_common::clock::AgeClock;
use broker_common::recover_orders::deleted_topics::successor_id;

use super::machine::{NOW, TOPIC_ID, finish_move, inspect};
use super::model::live_rows;
use super::*;
use crate::log::ops::{self, Existing, Op};
use crate::log::{
    CheckpointStamp, CleanError, CleanedSegment, CleanerBuffers, CleanerHost, DirtyRange,
    EpochEntry, FromFiles, Job, LeadersStart, Log, LogSummary, append_fetched, checkpoint,
    fall_behind_start, file, last_of_producers, truncate_to,
};
use crate::shard::disk::folders::read_saved;
use crate::shard::tests::moves::until;

const DAY_MS: i64 = 86_400_000;

#[test]
fn roll_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.begin();
        story.append("ab");
        story.epoch += 1;
        story.append("cd");
        story.run_flushes();
        story.on_log(Log::add_resume_point).unwrap();
        story.run_flushes();
        story.append_durably("efg");
    });
}

pub(super) fn truncate(story: &mut Story, offset: i64) {
    story.expect_cut();
    story.remove(offset.., |log| truncate_to(log, offset, NOW));
    story.epoch += 1;
}

#[test]
fn truncation_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append("abcde");
        story.epoch += 1;
        story.append_durably("fg");
        story.append("h");
        let stamp = CheckpointStamp::read(&story.machine.dirs[0]).unwrap();
        story.on_log(|log| log.note_high_watermark(stamp));

        story.begin();
        truncate(story, 4);
        story.append_durably("xyz");
    });
}

#[test]
fn cut_explains_no_loss_of_other_records() {
    for (fetched_again, kept_bytes) in [("x", 79), ("", 0)] {
        let (mut machine, _) = Story::record(Machine::new(), |story| {
            story.append_durably("abc");
            truncate(story, 1);
            if !fetched_again.is_empty() {
                story.append_durably(fetched_again);
            }
            let data = ops::create(&story.on_log(|log| log.first_file()), Existing::Keep).unwrap();
            Op::Truncate(&data, kept_bytes).run().unwrap();

            // The clock has stepped back since the cut.
            let note = story.on_log(|log| log.dir().join("set-aside/1/note"));
            let later = std::time::UNIX_EPOCH + Duration::from_secs(2_000_000_000);
            ops::open(&note).unwrap().set_modified(later).unwrap();
        });
        assert_eq!(machine.start_and_observe().alarms, ["loss at the load", "older copy"]);
    }
}

#[test]
fn truncation_by_an_exchange_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.configure(|machine| machine.value_bytes = 33_000);
        story.append("ab");
        story.epoch += 1;
        story.append_durably("cd");

        story.begin();
        truncate(story, 1);
        story.append_durably("x");
    });
}

#[test]
fn emptying_for_a_later_start_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abcd");

        story.begin();
        story.expect_cut();
        let leader = LeadersStart { offset: 20, end_offset: 21 };
        story.remove(.., |log| fall_behind_start(log, leader, true, NOW));
        story.epoch += 1;
        story.append_durably("x");
    });
}

#[test]
fn emptying_for_an_earlier_start_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append("abcdef");
        expire(story, 3);
        story.append_durably("g");

        story.begin();
        truncate(story, 0);
        story.append_durably("x");
    });
}

#[test]
fn deletion_of_records_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abcd");
        story.append("ef");

        story.begin();
        story.delete_records(1);
        story.delete_records(5);
        story.remove(..3, |log| delete_old_segments(log, NOW));
        story.append_durably("g");
    });
}

/// Applies retention at the time at which the records below `end` have expired.
pub(super) fn expire(story: &mut Story, end: i64) {
    story.remove(..end, |log| delete_old_segments(log, NOW + 7 * DAY_MS + end));
}

#[test]
fn retention_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abcd");
        story.append("e");

        story.begin();
        expire(story, 3);
        story.remove_files();
        expire(story, 5);
        story.append_durably("f");
    });
}

struct Host<'a>(&'a mut Log, &'a LogSummary);

impl CleanerHost for Host<'_> {
    fn pace(&mut self, _: usize) -> Result<(), CleanError> {
        Ok(())
    }

    fn hand_over(&mut self, cleaned: CleanedSegment) -> Result<(), CleanError> {
        assert!(self.0.install_cleaned(self.1, cleaned).unwrap());
        Ok(())
    }
}

/// Compacts the log, and returns the size of the tombstones that stay.
pub(super) fn compact(story: &mut Story, now_ms: i64) -> u64 {
    for promise in story.model().promises() {
        let live = live_rows(&promise.allowed);
        promise.required.retain(|row| live.contains(row));
    }

    story.on_log(|log| {
        let summary = log.summary();
        let clock = AgeClock::trusted(now_ms);
        let job = Job {
            dirty: DirtyRange::from_summary(&summary, &clock, &mut FromFiles(&summary)).unwrap(),
            summary,
            producers: last_of_producers(log),
            clock,
            purgeable_end: log.high_watermark(),
            gives_up_hold: false,
        };
        let buffers =
            CleanerBuffers { map: 4096, ..CleanerSettings::default().buffers_per_thread() };
        let (end, stats) = job.run(buffers, &mut Host(log, &job.summary)).unwrap();
        log.record_cleaned(&job.summary, end, stats.deletion_bytes);
        stats.deletion_bytes
    })
}

#[test]
fn compaction_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.configure(|machine| machine.is_compacted = true);
        story.append_durably("abcb");
        story.append("Ade");

        story.begin();
        assert!(compact(story, NOW + 100) > 0);
        story.remove_files();
        story.run_flushes();
        story.checkpoint();
    });
}

#[test]
fn purge_of_a_tombstone_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.configure(|machine| machine.is_compacted = true);
        story.append_durably("abAc");
        assert!(compact(story, NOW + 100) > 0);
        story.remove_files();
        story.append("bde");

        // The segments are merged too.
        story.on_log(|log| {
            log.set_config(LogConfig { segment_bytes: 1000, ..log.config().clone() })
        });
        story.begin();
        assert_eq!(compact(story, NOW + 2 * DAY_MS), 0);
        story.append_durably("f");
    });
}

fn damage_and_repair(story: &mut Story) {
    story.append_durably("abAc");
    let data = ops::create(&story.on_log(|log| log.first_file()), Existing::Keep).unwrap();
    let in_second_value = 150;
    Op::WriteAt(&data, &mut [std::io::IoSlice::new(b"?")], in_second_value).run().unwrap();
    Op::SyncData(&data).run().unwrap();
    story.model().holes.push(1..2);

    story.begin();
    assert_eq!(story.on_log(inspect), 1);
    story.heal();
    story.append_durably("d");
    story.model().holes.clear();
}

#[test]
fn repair_survives_each_stop() {
    stop_at_each_operation(damage_and_repair);
}

#[test]
fn repair_by_a_copy_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.configure(|machine| machine.is_compacted = true);
        damage_and_repair(story);
    });
}

#[test]
fn skip_of_a_gap_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("a");
        story.append("b");
        story.epoch = 4;
        story.produce(2, "cd");
        story.model().holes.push(2..4);

        story.begin();
        let epochs = [EpochEntry { epoch: LeaderEpoch(4), start_offset: 2 }];
        story.on_log(|log| log.skip_missing(4, &epochs, NOW)).unwrap();
        story.epoch += 1;
        story.append_durably("e");
    });
}

#[test]
fn skips_of_several_gaps_survive_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("a");
        for gap in [1..2, 3..4] {
            story.produce(gap.start, "x");
            story.model().holes.push(gap.clone());
            story.begin();
            story.on_log(|log| log.skip_missing(gap.end, &[], NOW)).unwrap();
            story.append("b");
        }
        story.append_durably("c");
    });
}

/// Appends and syncs a record in a broker with all its threads.
fn append_to(manager: &LogManager, story: &mut Story, offset: i64) {
    let rows = story.produce(offset, "z");
    let bytes = story.machine.encode(&rows);
    let append = move |hosted: &mut Partition| {
        append_fetched(&mut hosted.log, &bytes, NOW)?;
        hosted.log.flush(NOW)
    };
    manager.shards().blocking_run_on(&tp(0), append).unwrap();
    story.model().kill.required.extend(rows);
    story.expect_durable();
}

#[test]
fn move_between_disks_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append("abcde");
        truncate(story, 4);
        story.append_durably("x");
        for promise in story.model().promises() {
            promise.recoverable.retain(|row| row.offset == 4);
        }
        story.delete_records(1);

        let target = story.machine.recorder.root.join("b");
        story.machine.dirs.push(target.clone());
        let manager = story.machine.start_manager();
        run(manager.forget_deleted());
        file::sync_dir(&story.machine.recorder.root).unwrap();

        story.begin();
        run(manager.move_to(&tp(0), target.to_str().unwrap(), true)).unwrap();
        finish_move(&manager);
        append_to(&manager, story, 5);
        file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
        manager.close(BrokerEpoch(1));
    });
}

#[test]
fn continued_move_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abcd");
        let target = story.machine.recorder.root.join("b");
        story.machine.dirs.push(target.clone());
        let manager = story.machine.start_manager();
        let shards = manager.shards();
        file::sync_dir(&story.machine.recorder.root).unwrap();

        // The throttle lets only the first segment pass.
        shards.throttles().log_dirs.set_limit(Some(1));
        shards
            .blocking_run_on(&tp(0), |hosted| hosted.become_leader(&assigned(1, 1, &[1])))
            .unwrap();
        run(manager.move_to(&tp(0), target.to_str().unwrap(), true)).unwrap();
        run(until("the copy of a segment", async || manager.moves.all()[0].end == 3));
        run(manager.forget_deleted());

        story.begin();
        manager.close(BrokerEpoch(1));
        let manager = story.machine.start_manager();
        run(manager.forget_deleted());
        finish_move(&manager);
        append_to(&manager, story, 4);
        file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
        manager.close(BrokerEpoch(1));
    });
}

#[test]
fn deletion_of_records_during_a_move_survives_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abc");
        let target = story.machine.recorder.root.join("b");
        story.machine.dirs.push(target.clone());
        let manager = story.machine.start_manager();
        let shards = manager.shards();
        file::sync_dir(&story.machine.recorder.root).unwrap();

        // The throttle lets the first piece pass, which has all records.
        shards.throttles().log_dirs.set_limit(Some(1));
        shards
            .blocking_run_on(&tp(0), |hosted| hosted.become_leader(&assigned(1, 1, &[1])))
            .unwrap();
        run(manager.move_to(&tp(0), target.to_str().unwrap(), true)).unwrap();
        run(until("the copy of the records", async || manager.moves.all()[0].end == 3));

        shards.blocking_run_on(&tp(0), |hosted| hosted.log.delete_on_request(1)).unwrap();
        run(manager.forget_deleted());
        story.release(..1);
        story.model().kill.allowed.retain(|row| row.offset >= 1);
        story.expect_durable();

        story.begin();
        shards.throttles().log_dirs.set_limit(None);
        finish_move(&manager);
        file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
        manager.close(BrokerEpoch(1));
    });
}

#[test]
fn saved_start_hides_no_record_after_a_truncation() {
    stop_at_each_operation(|story| {
        // The broker has crashed while this log returned with its topic.
        story.append_durably("abc");
        let folder = story.on_log(|log| log.dir().to_owned());
        checkpoint::write_offsets(&folder, checkpoint::LOG_START, &[(tp(0), 2)].into()).unwrap();
        let manager = story.machine.start_manager();

        story.release(..);
        manager
            .shards()
            .blocking_run_on(&tp(0), |hosted| truncate_to(&mut hosted.log, 0, NOW))
            .unwrap();
        // The shard asks for checkpoints after its answer. Only the second round is sure to follow that request.
        run(manager.forget_deleted());
        run(manager.forget_deleted());
        story.epoch += 1;
        append_to(&manager, story, 0);

        story.begin();
        manager.close(BrokerEpoch(1));
    });
}

#[test]
fn truncation_lowers_the_checkpoints_without_a_timer() {
    let (machine, _) = Story::record(Machine::new(), |story| {
        story.append("abc");
        story.delete_records(2);
    });
    let stored = || {
        [checkpoint::LOG_START, checkpoint::HIGH_WATERMARK]
            .map(|name| read_saved(&machine.dirs[0], name).unwrap())
    };
    let manager = machine.start_manager();
    assert_eq!(stored(), [2, 3]);

    manager
        .shards()
        .blocking_run_on(&tp(0), |hosted| truncate_to(&mut hosted.log, 1, NOW))
        .unwrap();
    run(until("the new checkpoints", async || stored() == [1, 1]));
    manager.close(BrokerEpoch(1));
}

#[test]
fn deletion_and_return_of_a_topic_survive_each_stop() {
    stop_at_each_operation(|story| {
        story.append_durably("abcd");
        story.delete_records(1);
        let config = story.machine.config();
        let manager = story.machine.start_manager();
        let create = |id: proto::kafka::Uuid| {
            run(manager.create(tp(0), Some(&id.to_string()), true, config.clone()))
                .unwrap()
                .unwrap();
            run(manager.forget_deleted());
        };
        run(manager.forget_deleted());

        story.begin();
        run(manager.note_deletion("t", TOPIC_ID, |_| {})).unwrap();
        run(manager.delete_and_keep(&tp(0), TOPIC_ID)).unwrap().unwrap();
        create(successor_id(TOPIC_ID));
        run(manager.reopen_deleted(&tp(0), TOPIC_ID, config.clone())).unwrap().unwrap();
        file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
        append_to(&manager, story, 4);

        // The topic is deleted for good, and another one gets its name.
        story.release(..);
        run(manager.delete(tp(0))).unwrap().unwrap();
        story.model().kill.allowed.clear();
        run(manager.forget_deleted());
        story.expect_durable();
        file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
        create(proto::kafka::Uuid([9; 16]));
        append_to(&manager, story, 0);
        manager.close(BrokerEpoch(1));
    });
}
