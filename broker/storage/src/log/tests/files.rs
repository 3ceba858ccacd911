//! Files where operators have moved them, how many are open, and when they are flushed.

use std::assert_matches;

use super::*;

/// Operators move segments, or whole partitions, to another disk and leave links.
#[test]
fn linked_segments_are_read() {
    let (dir, mut log) = fresh(config());
    let elsewhere = tempfile::tempdir().unwrap();
    for i in 0..30 {
        append(&mut log, &[vec![i; 300]], NOW);
    }
    let records = read_all(&mut log, 0, 4000);
    log.close(NOW).unwrap();
    drop(log);
    for name in file::list(dir.path(), false).unwrap() {
        let (here, there) = (dir.path().join(&name), elsewhere.path().join(&name));
        std::fs::copy(&here, &there).unwrap();
        std::fs::remove_file(&here).unwrap();
        std::os::unix::fs::symlink(there, here).unwrap();
    }
    std::os::unix::fs::symlink("nowhere", dir.path().join("dangling.log")).unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    log.set_high_watermark(log.log_end());
    assert_eq!(read_all(&mut log, 0, 4000), records);
}

/// Descriptors run out first where there are many partitions.
#[test]
fn indexes_are_open_only_while_they_are_used() {
    let (dir, mut log) = fresh(config());
    for i in 0..30 {
        append(&mut log, &[vec![i; 300]], NOW);
    }
    read_all(&mut log, 0, 4000);
    log.flush(NOW).unwrap();
    log.add_resume_point().unwrap();
    let open = std::fs::read_dir("/proc/self/fd").unwrap();
    let open = open.filter_map(|fd| std::fs::read_link(fd.unwrap().path()).ok());
    let open: Vec<_> = open.filter(|file| file.starts_with(dir.path())).collect();
    assert!(open.iter().all(|file| file.extension() == Some("log".as_ref())), "{open:?}");
}

#[test]
fn a_clock_that_is_set_back_does_not_put_flushes_off() {
    let flush_ms = 1000;
    let (_dir, mut log) = fresh(LogConfig { flush_ms, ..config() });
    append(&mut log, &[vec![1]], NOW);
    assert!(!log.is_flush_due(NOW + flush_ms - 1));
    assert!(log.is_flush_due(NOW + flush_ms));
    assert!(log.is_flush_due(NOW - 3_600_000));
}

#[test]
fn write_back_is_due_once_for_each_complete_piece() {
    let megabyte = vec![7; 1 << 20];
    let (_dir, mut log) =
        fresh(LogConfig { segment_bytes: 20 << 20, max_message_bytes: 2 << 20, ..config() });
    let mut due = Vec::new();
    for n in 1..=30 {
        append(&mut log, std::slice::from_ref(&megabyte), NOW);
        if let Some(range) = log.take_write_back() {
            range.start();
            due.push(n);
        }
    }
    // the second segment begins with the 20th batch
    assert_eq!(due, [8, 16, 27]);
    assert_eq!(read_all(&mut log, 0, 4 << 20).len(), 30);
}

/// Completeness of a log after a power cut, for the last broker in sync.
#[test]
fn whether_a_log_has_everything_after_a_power_cut() {
    let (_dir, mut log) = fresh(config());
    assert_eq!(log.last_active_epoch(), LeaderEpoch::NONE);
    append(&mut log, &[vec![1]], NOW);
    // a leader that writes nothing leaves nothing
    log.start_epoch(LeaderEpoch(5)).unwrap();
    assert_eq!(log.last_active_epoch(), LeaderEpoch(0));
    // but for one that was alone in sync, once the disk has what was there before
    log.mark_sole_isr(LeaderEpoch(5)).unwrap();
    assert_eq!((log.sole_isr_epoch(), log.last_active_epoch()), (None, LeaderEpoch(0)));
    for job in log.take_flush_jobs() {
        log.on_flush_done(job.ticket(), job.run(), NOW).unwrap();
    }
    assert_eq!(
        (log.sole_isr_epoch(), log.last_active_epoch()),
        (Some(LeaderEpoch(5)), LeaderEpoch(5))
    );
    append(&mut log, &[vec![2]], NOW);
    log.mark_sole_isr(LeaderEpoch(6)).unwrap();
    assert_eq!(log.sole_isr_epoch(), Some(LeaderEpoch(5)));
}

#[test]
fn log_counts_as_synced_once_it_was_whole_and_synced_under_a_key() {
    let (dir, mut log) = fresh(config());
    let is_noted = || dir.path().join("00000000000000000000.durable.deleted").exists();
    append(&mut log, &[vec![1]], NOW);
    log.flush(NOW).unwrap();
    log.update_sync_note(true).unwrap();
    assert!(!log.counts_as_synced() && !is_noted(), "it has not been whole");

    append(&mut log, &[vec![2]], NOW);
    log.note_whole();
    log.update_sync_note(true).unwrap();
    assert!(!log.counts_as_synced() && !is_noted(), "a record is not synced");
    for job in log.take_flush_jobs() {
        log.on_flush_done(job.ticket(), job.run(), NOW).unwrap();
    }
    log.update_sync_note(true).unwrap();
    assert!(log.counts_as_synced() && is_noted());

    // The note outlasts the removal of leftovers, and needs no second proof.
    drop(log);
    file::write_plain(&dir.path().join("00000000000000000000.log.deleted"), b"").unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    log.update_sync_note(true).unwrap();
    assert!(log.counts_as_synced() && is_noted());

    log.update_sync_note(false).unwrap();
    assert!(!log.counts_as_synced() && !is_noted());
}

#[test]
fn note_of_the_former_release_counts_and_is_renamed() {
    let (dir, log) = fresh(config());
    drop(log);
    let former = dir.path().join("00000000000000000000.synced.deleted");
    file::write_plain(&former, b"").unwrap();

    let mut log = open_log(dir.path(), options(config())).unwrap();
    assert!(log.counts_as_synced() && !former.exists());

    log.note_lost_at_load(true);
    assert!(!log.counts_as_synced());
}

#[test]
fn flush_that_overtakes_another_syncs_the_folder_too() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    let next_job = |log: &mut Log| {
        append(log, &[vec![0]], NOW);
        log.flush_job().unwrap().unwrap()
    };

    let slow = next_job(&mut log);
    let quick = next_job(&mut log);
    assert!(slow.dir.is_some() && quick.dir.is_some());

    log.on_flush_done(quick.ticket(), quick.run(), NOW).unwrap();
    assert_eq!(next_job(&mut log).dir, None);
}

#[test]
fn lost_epochs_are_rebuilt_whichever_index_is_lost_with_them() {
    let (dir, mut log) = fresh(config());
    while log.segment_count() < 4 {
        let epoch = LeaderEpoch(log.segment_count() as i32);
        let bytes = batch(&[vec![0; 200]], NOW, BatchOptions::default());
        log.append_as_leader(&bytes, Origin::Client, epoch, NOW, &mut Vec::new()).unwrap();
    }
    let epochs = log.state().epochs.entries().to_vec();
    let bases: Vec<i64> = log.state().segments.iter().map(|segment| segment.base_offset).collect();
    let recovery_point = log.log_end();
    log.close(NOW).unwrap();

    for base in bases {
        for clean in [true, false] {
            file::remove_if_exists(&dir.path().join(format!("{base:020}.index"))).unwrap();
            std::fs::remove_file(dir.path().join("leader-epoch-checkpoint")).unwrap();

            let stopped = LoadOptions { clean, recovery_point, ..options(config()) };
            let log = open_log(dir.path(), stopped).unwrap();
            assert_eq!(log.state().epochs.entries(), epochs, "segment {base}, clean: {clean}");
        }
    }
}

#[test]
fn raised_epoch_of_one_batch_does_not_enter_the_rebuilt_epochs() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    while log.segment_count() < 3 {
        append(&mut log, &[vec![0; 200]], NOW);
    }
    let epochs = log.state().epochs.entries().to_vec();
    let recovery_point = log.log_end();
    log.close(NOW).unwrap();

    let path = dir.path().join("00000000000000000000.log");
    let whole = std::fs::read(&path).unwrap();
    let batch_bytes = proto::records::Batch::first(&whole).unwrap().unwrap().bytes.len();
    for position in (0..whole.len()).step_by(batch_bytes) {
        let mut damaged = whole.clone();
        proto::records::set_leader_epoch(&mut damaged[position..], 1 << 14);
        std::fs::write(&path, damaged).unwrap();
        std::fs::write(dir.path().join("leader-epoch-checkpoint"), "damaged").unwrap();

        let stopped = LoadOptions { clean: true, recovery_point, ..options(config()) };
        assert_eq!(
            open_log(dir.path(), stopped).unwrap().state().epochs.entries(),
            epochs,
            "{position}"
        );
    }
}

/// The copy of a log that moves to another log directory gets its name at the end.
#[test]
fn renamed_log_syncs_and_removes_its_files() {
    let home = tempfile::tempdir().unwrap();
    let [before, after] = ["t-0-future", "t-0"].map(|name| home.path().join(name));
    std::fs::create_dir(&before).unwrap();
    let mut log = open_log(&before, options(config())).unwrap();
    while log.segment_count() < 3 {
        append(&mut log, &[vec![0; 200]], NOW);
    }
    log.advance_log_start(log.log_end()).unwrap();
    assert!(delete_old_segments(&mut log, NOW).unwrap() > 0);
    std::fs::rename(&before, &after).unwrap();
    log.set_dir(&after);
    let jobs = log.take_flush_jobs();
    assert!(!jobs.is_empty());
    for job in jobs {
        log.on_flush_done(job.ticket(), job.run(), NOW).unwrap();
    }
    let files_to_delete = log.take_files_to_delete();
    assert!(!files_to_delete.is_empty());
    files_to_delete.iter().for_each(FileToDelete::remove);
    let names = std::fs::read_dir(&after).unwrap();
    let mut names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert!(!names.any(|name| name.ends_with(".deleted")));
}

#[test]
fn batches_that_cannot_be_written_together_fail_together() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join(segment::file_name(0, ".log"));
    std::os::unix::fs::symlink("/dev/full", data).unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    let bytes = batch(&[vec![2]], NOW, BatchOptions::default());
    for offset in 0..2 {
        let taken =
            log.stage_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new());
        assert_eq!(taken.unwrap().first_offset, offset);
    }
    assert_matches!(log.write_staged(NOW), Err(LogError::Io(_)));
    assert_matches!(log.write_staged(NOW), Err(LogError::Poisoned { .. }));
}

#[test]
fn epochs_that_an_old_format_has_cleared_are_not_rebuilt() {
    let (dir, mut log) = fresh(config());
    append(&mut log, &[vec![0]], NOW);
    let mut second = batch(&[vec![1]], NOW, BatchOptions::default()).to_vec();
    proto::records::set_base_offset(&mut second, 1);
    let old = proto::records::down_convert(&second, 1, 1, 1 << 20).unwrap();
    log.append_as_follower(&Bytes::from(old), NOW).unwrap();
    log.close(NOW).unwrap();

    let log = open_log(dir.path(), options(config())).unwrap();
    assert_eq!((log.log_end(), log.latest_epoch()), (2, None));
}

#[test]
fn search_by_time_skips_no_record_whichever_bit_of_the_time_index_flips() {
    let (dir, mut log) = fresh(LogConfig { index_interval_bytes: 1, ..config() });
    for offset in 0..6 {
        append(&mut log, &[vec![0]], NOW + offset);
    }
    log.close(NOW).unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();

    let path = dir.path().join("00000000000000000000.timeindex");
    let whole = std::fs::read(&path).unwrap();
    assert!(!whole.is_empty());
    for bit in 0..whole.len() * 8 {
        let mut damaged = whole.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        std::fs::write(&path, damaged).unwrap();

        for offset in 0..6 {
            let found = log.offset_for_timestamp(NOW + offset, &mut Vec::new(), Disk::Wait);
            assert_eq!(found.unwrap().map(|found| found.offset), Some(offset), "bit {bit}");
        }
    }
}

#[test]
fn queued_flushes_hold_no_descriptor_and_outlast_their_segments() {
    let (dir, mut log) = fresh(config());
    while log.segment_count() < 6 {
        append(&mut log, &[vec![0; 200]], NOW);
    }
    let jobs = log.take_flush_jobs();

    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let paths = descriptors.filter_map(|entry| std::fs::read_link(entry.path()).ok());
    assert_eq!(paths.filter(|path| path.starts_with(dir.path())).count(), 1);

    log.advance_log_start(log.state().segments[2].base_offset).unwrap();
    assert_eq!(delete_old_segments(&mut log, NOW).unwrap(), 2);
    for job in jobs {
        log.on_flush_done(job.ticket(), job.run(), NOW).unwrap();
    }
    assert_eq!(log.offsets().recovery_point, log.state().segments.active().base_offset);
}
