//! The stories in which only the journal has the last records, and the planted bugs that they have to find.
//!
//! A segment has three records. Its first one is flushed with the note, and the others go into the journal.

use super::machine::{NOW, TOPIC_ID, finish_move, inspect};
use super::stories::{compact, expire, truncate};
use super::*;
use crate::log::ops::{self, Existing, Op};
use crate::log::{JOURNAL_FILE, Journal, append_fetched, file};
use crate::mutants::{self, Mutant};

/// A checkpoint is due after four syncs.
const RING_BLOCKS: u64 = 8;

fn new_journal(story: &Story) -> Journal {
    Journal::with_capacity(&story.machine.dirs[0], RING_BLOCKS)
}

/// Appends each record, and makes it durable as a broker does before it acknowledges it.
fn acknowledge(story: &mut Story, journal: &mut Journal, letters: &str) {
    for letter in letters.chars() {
        story.append(&letter.to_string());
        let job = story.on_log(|log| log.journal_job()).unwrap().unwrap();
        let ticket = job.ticket();
        journal.sync(&[job], &mut |_, result| result.unwrap());
        story.on_log(|log| log.on_flush_done(ticket, Ok(()), NOW)).unwrap();

        let model = story.model();
        model.power_cut.required = model.kill.required.clone();
        if let Some(checkpoint) = journal.begin_checkpoint() {
            checkpoint.run().unwrap();
        }
    }
}

fn roll(story: &mut Story) {
    let journal = &mut new_journal(story);
    story.begin();
    acknowledge(story, journal, "ab");
    story.epoch += 1;
    acknowledge(story, journal, "c");

    story.append("d");
    story.run_flushes();
    acknowledge(story, journal, "ef");
}

fn lap_of_the_ring(story: &mut Story) {
    let journal = &mut new_journal(story);
    story.on_log(|log| log.set_config(LogConfig { segment_bytes: 5000, ..log.config().clone() }));
    acknowledge(story, journal, "abcdefg");

    story.begin();
    acknowledge(story, journal, "hijk");
}

fn end_of_the_file(story: &mut Story) {
    let journal = &mut new_journal(story);
    story.on_log(|log| log.set_config(LogConfig { segment_bytes: 5000, ..log.config().clone() }));
    acknowledge(story, journal, "abc");

    story.begin();
    journal.drain();
    journal.remove_if_drained().unwrap();
    file::sync_dir(&story.machine.dirs[0]).unwrap();
    acknowledge(story, journal, "d");
    journal.remove_if_drained().unwrap();
    let is_gone = !story.machine.dirs[0].join(JOURNAL_FILE).exists();
    assert!(is_gone || mutants::is_active(Mutant::RemoveJournalUnsynced));
    acknowledge(story, journal, "e");
}

fn truncation(story: &mut Story) {
    let journal = &mut new_journal(story);
    acknowledge(story, journal, "abc");

    story.begin();
    truncate(story, 2);
    story.model();
    acknowledge(story, journal, "x");
    story.expect_durable();
}

fn deletion_of_records(story: &mut Story) {
    let journal = &mut new_journal(story);
    acknowledge(story, journal, "abc");
    story.append("d");

    // Retention overtakes the flush of the roll, so the deleted segment still has its note.
    story.begin();
    expire(story, 3);
    story.remove_files();
    story.run_flushes();
    acknowledge(story, journal, "e");
}

fn compaction(story: &mut Story) {
    let journal = &mut new_journal(story);
    story.configure(|machine| machine.is_compacted = true);
    acknowledge(story, journal, "aab");
    story.append("c");

    // The compaction overtakes the flush of the roll.
    story.begin();
    compact(story, NOW + 100);
    story.remove_files();
}

fn repair(story: &mut Story) {
    let journal = &mut new_journal(story);
    acknowledge(story, journal, "abc");
    story.append("d");
    let data = ops::create(&story.on_log(|log| log.first_file()), Existing::Keep).unwrap();
    let in_first_value = 75;
    Op::WriteAt(&data, &mut [std::io::IoSlice::new(b"?")], in_first_value).run().unwrap();
    story.run_flushes();
    acknowledge(story, journal, "ef");
    story.checkpoint();
    story.model().holes.push(0..1);

    story.begin();
    assert_eq!(story.on_log(inspect), 1);
    story.heal();
}

fn full_disk(story: &mut Story) {
    let journal = &mut new_journal(story);
    story.on_log(|log| log.tolerate_full_disk(BrokerId(1)));
    acknowledge(story, journal, "ab");

    // The log cuts the failed append off, which is a truncation that sets nothing aside.
    story.begin();
    story.machine.recorder.set_full(true);
    let refused = story.machine.encode(&[Row { offset: 2, epoch: story.epoch, letter: b'z' }]);
    let appended = story.on_log(|log| append_fetched(log, &refused, NOW));
    assert_matches!(appended, Err(LogError::DiskFull { .. }));
    story.machine.recorder.set_full(false);

    story.on_log(|log| log.try_room());
    acknowledge(story, journal, "c");
}

/// Acknowledges records in a broker with all its threads.
fn acknowledge_in(
    manager: &LogManager,
    story: &mut Story,
    journal: &mut Journal,
    offsets: std::ops::Range<i64>,
) {
    for offset in offsets {
        let rows = story.produce(offset, "z");
        let bytes = story.machine.encode(&rows);
        let append = move |hosted: &mut Partition| {
            append_fetched(&mut hosted.log, &bytes, NOW)?;
            hosted.log.journal_job()
        };
        let job = manager.shards().blocking_run_on(&tp(0), append).unwrap().unwrap();
        let ticket = job.ticket();
        journal.sync(&[job], &mut |_, result| result.unwrap());
        let report = move |hosted: &mut Partition| hosted.log.on_flush_done(ticket, Ok(()), NOW);
        manager.shards().blocking_run_on(&tp(0), report).unwrap();

        story.model().kill.required.extend(rows);
        story.expect_durable();
    }
}

fn move_between_disks(story: &mut Story) {
    let journal = &mut new_journal(story);
    let target = story.machine.recorder.root.join("b");
    story.machine.dirs.push(target.clone());
    let manager = story.machine.start_manager();
    run(manager.forget_deleted());
    file::sync_dir(&story.machine.recorder.root).unwrap();
    acknowledge_in(&manager, story, journal, 0..2);

    story.begin();
    run(manager.move_to(&tp(0), target.to_str().unwrap(), true)).unwrap();
    finish_move(&manager);
    file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();
    manager.close(BrokerEpoch(1));
    assert!(!story.machine.dirs[0].join(JOURNAL_FILE).exists());
}

fn topic_that_is_created_again(story: &mut Story) {
    let journal = &mut new_journal(story);
    let manager = story.machine.start_manager();
    run(manager.forget_deleted());
    acknowledge_in(&manager, story, journal, 0..3);

    story.begin();
    story.release(..);
    run(manager.delete(tp(0))).unwrap().unwrap();
    story.model().kill.allowed.clear();
    run(manager.forget_deleted());
    story.expect_durable();
    file::remove_dir(&story.machine.folders_with_end("-delete")[0]).unwrap();

    let id = broker_common::recover_orders::deleted_topics::successor_id(TOPIC_ID).to_string();
    run(manager.create(tp(0), Some(&id), true, story.machine.config())).unwrap().unwrap();
    run(manager.forget_deleted());
    story.epoch += 1;
    acknowledge_in(&manager, story, journal, 0..2);
    manager.close(BrokerEpoch(1));
}

#[test]
fn journal_and_a_roll_survive_each_stop() {
    stop_at_each_operation(roll);
}

#[test]
fn lap_of_the_journal_survives_each_stop() {
    stop_at_each_operation(lap_of_the_ring);
}

#[test]
fn end_of_the_journal_after_a_deletion_survives_each_stop() {
    stop_at_each_operation(end_of_the_file);
}

#[test]
fn journal_and_a_truncation_survive_each_stop() {
    stop_at_each_operation(truncation);
}

#[test]
fn journal_and_retention_survive_each_stop() {
    stop_at_each_operation(deletion_of_records);
}

#[test]
fn journal_and_a_compaction_survive_each_stop() {
    stop_at_each_operation(compaction);
}

#[test]
fn journal_and_a_repair_survive_each_stop() {
    stop_at_each_operation(repair);
}

#[test]
fn journal_and_a_full_disk_survive_each_stop() {
    stop_at_each_operation(full_disk);
}

#[test]
fn journal_and_a_move_survive_each_stop() {
    stop_at_each_operation(move_between_disks);
}

#[test]
fn journal_gives_a_new_topic_no_record_of_the_deleted_one() {
    stop_at_each_operation(topic_that_is_created_again);
}

#[test]
fn stories_find_the_planted_bugs_of_the_journal() {
    type Case = (Mutant, fn(&mut Story));
    let stories: [Case; 7] = [
        (Mutant::JournalBeforeNoteIsSynced, lap_of_the_ring),
        (Mutant::TruncateWithJournalNote, truncation),
        (Mutant::ReplaceWithJournalNote, compaction),
        (Mutant::RemoveJournalNoteUnsynced, full_disk),
        (Mutant::CheckpointWithoutSync, lap_of_the_ring),
        (Mutant::RemoveJournalUnsynced, end_of_the_file),
        (Mutant::ReplayWithoutSync, roll),
    ];
    let survives =
        |(mutant, story): &Case| mutants::run_with(*mutant, || find_fault(story).is_none());
    let survivors: Vec<Mutant> = stories.into_iter().filter(survives).map(|row| row.0).collect();
    assert_eq!(survivors, []);
}
