//! Damaged batches, indexes and checkpoints: flushed data stays, and removed data is saved in a separate file.

use std::assert_matches;
use std::path::PathBuf;

use super::*;

/// In a batch's header.
const SIZE: usize = 8;
const MAX_TIMESTAMP: usize = 35;

fn path(dir: &Path, suffix: &str) -> PathBuf {
    dir.join(segment::file_name(0, suffix))
}

fn flip(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[at] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// Twenty records, each in a batch of its own, the first of which is the newest; closed cleanly.
fn twenty(config: LogConfig) -> (tempfile::TempDir, usize) {
    let (dir, mut log) = fresh(config);
    append(&mut log, &[vec![0; 300]], NOW + 3_600_000);
    let size = std::fs::metadata(path(dir.path(), ".log")).unwrap().len();
    for i in 1..20 {
        append(&mut log, &[vec![i; 300]], NOW);
    }
    log.close(NOW).unwrap();
    (dir, size as usize)
}

fn load(dir: &Path, clean: bool, recovery_point: i64) -> Log {
    let options = LoadOptions { clean, recovery_point, ..options(config()) };
    let mut log = open_log(dir, options).unwrap();
    log.set_high_watermark(log.log_end());
    inspect_suspects(&mut log);
    log
}

fn offsets(log: &mut Log, from: i64) -> Vec<i64> {
    read_all(log, from, 1000).into_iter().map(|r| r.0).collect()
}

fn kept(dir: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).unwrap();
    let mut kept: Vec<PathBuf> = files
        .map(|f| f.unwrap().path())
        .filter(|f| f.extension().is_some_and(|e| e == "damaged"))
        .collect();
    kept.sort();
    kept
}

#[test]
fn a_damaged_batch_costs_no_other_that_was_flushed() {
    for clean in [true, false] {
        let (dir, _) = twenty(config());
        let data = path(dir.path(), ".log");
        // the time index has an entry for this batch
        flip(&data, MAX_TIMESTAMP + 7);
        let before = std::fs::read(&data).unwrap();
        let mut log = load(dir.path(), clean, 20);
        assert!(log.segment_count() > 2);
        assert!(std::fs::read(&data).unwrap() == before);
        assert_eq!(offsets(&mut log, 1), Vec::from_iter(1..20));
    }
}

#[test]
fn batches_after_a_damaged_size_are_found_again() {
    for segment_bytes in [2000, 1 << 20] {
        let (dir, size) = twenty(LogConfig { segment_bytes, ..config() });
        let data = path(dir.path(), ".log");
        flip(&data, size + SIZE + 2);
        std::fs::remove_file(path(dir.path(), ".index")).unwrap();
        let before = std::fs::read(&data).unwrap();
        let mut log = load(dir.path(), true, 20);
        assert!(std::fs::read(&data).unwrap() == before);
        assert_eq!(log.log_end(), 20);
        assert_eq!(offsets(&mut log, 2), Vec::from_iter(2..20));
    }
}

#[test]
fn readers_meet_a_damaged_header_and_continue_behind_it() {
    let (dir, size) = twenty(LogConfig { segment_bytes: 1 << 20, ..config() });
    let data = path(dir.path(), ".log");
    let sound = std::fs::read(&data).unwrap();
    let with_size = |of_second: i32| {
        let mut bytes = sound.clone();
        bytes[size + SIZE..][..4].copy_from_slice(&of_second.to_be_bytes());
        std::fs::write(&data, bytes).unwrap();
        load(dir.path(), true, 20)
    };
    // A size beyond the file looks like the segment's end.
    for size in [1 << 30, 0] {
        let mut log = with_size(size);
        let read = log.read(1, 1000, Isolation::HighWatermark, true, Disk::Wait);
        assert_matches!(read, Err(LogError::Missing { .. }));

        inspect_suspects(&mut log);
        assert_eq!(log.damage_report().ranges[0].offsets, 1..2);
        assert_eq!(offsets(&mut log, 2), Vec::from_iter(2..20));
    }
}

#[test]
fn a_log_whose_first_batch_is_damaged_is_written_and_truncated() {
    let (dir, _) = twenty(LogConfig { segment_bytes: 1 << 20, ..config() });
    let data = path(dir.path(), ".log");
    let mut bytes = std::fs::read(&data).unwrap();
    // a size below zero
    bytes[SIZE] ^= 0x80;
    std::fs::write(&data, bytes).unwrap();
    std::fs::remove_file(path(dir.path(), ".timeindex")).unwrap();
    let mut log = load(dir.path(), true, 20);
    append(&mut log, &[vec![20; 300]], NOW);
    assert_eq!(offsets(&mut log, 2), Vec::from_iter(2..21));
    for end in [10, 2] {
        assert!(truncate_to(&mut log, end, NOW).unwrap());
        append(&mut log, &[vec![1; 300]], NOW);
        assert_eq!(log.log_end(), end + 1);
    }
}

#[test]
fn valid_batches_that_recovery_truncates_are_saved() {
    let (dir, size) = twenty(config());
    let data = path(dir.path(), ".log");
    flip(&data, 2 * size - 1);
    let before = std::fs::read(&data).unwrap();
    let second = {
        let log = load(dir.path(), true, 20);
        log.state().segments[1].base_offset
    };
    let second = std::fs::read(dir.path().join(segment::file_name(second, ".log"))).unwrap();
    let mut log = load(dir.path(), false, 0);
    assert_eq!((log.log_end(), log.segment_count()), (1, 1));
    assert_eq!(offsets(&mut log, 0), [0]);
    let kept = kept(dir.path());
    assert!(std::fs::read(&kept[0]).unwrap() == before[size..]);
    assert!(std::fs::read(&kept[1]).unwrap() == second);
}

#[test]
fn a_torn_tail_is_not_kept() {
    let (dir, mut log) = fresh(config());
    append(&mut log, &[vec![0; 300]], NOW);
    append(&mut log, &[vec![1; 300]], NOW);
    drop(log);
    let data = path(dir.path(), ".log");
    let bytes = std::fs::read(&data).unwrap();
    let zeros = [&bytes[..bytes.len() - 7], &[0; 1 << 20]].concat();
    for torn in [&bytes[..bytes.len() - 7], &zeros] {
        std::fs::write(&data, torn).unwrap();
        assert_eq!(load(dir.path(), false, 0).log_end(), 1);
        assert!(kept(dir.path()).is_empty());
    }
}

/// After a crash such a start is right: records were deleted, and then the log's end was lost.
#[test]
fn a_start_beyond_the_end_deletes_nothing_after_a_clean_stop() {
    for (clean, want) in [(true, (0, 20)), (false, (1000, 1000))] {
        let (dir, _) = twenty(config());
        let options =
            LoadOptions { clean, log_start: 1000, recovery_point: 20, ..options(config()) };
        let mut log = open_log(dir.path(), options).unwrap();
        log.set_high_watermark(log.log_end());
        assert_eq!((log.log_start(), log.log_end()), want);
        assert_eq!(offsets(&mut log, want.0).len() as i64, want.1 - want.0);
        // it may be the start that is wrong
        let batches = kept(dir.path()).into_iter().map(std::fs::read);
        let bytes = batches.flat_map(Result::unwrap).collect::<Vec<_>>();
        assert_eq!(Batches::new(&bytes).count() as i64, 20 - (want.1 - want.0));
    }
}

#[test]
fn power_cut_that_takes_only_deleted_records_is_no_damage() {
    let (dir, size) = twenty(LogConfig { segment_bytes: 1 << 20, ..config() });
    let mut log = load(dir.path(), false, 10);
    log.set_high_watermark(20);
    log.delete_on_request(20).unwrap();
    drop(log);

    let data = OpenOptions::new().write(true).open(path(dir.path(), ".log")).unwrap();
    data.set_len(10 * size as u64).unwrap();
    let options =
        LoadOptions { clean: false, log_start: 20, recovery_point: 10, ..options(config()) };
    let log = open_log(dir.path(), options).unwrap();
    assert_eq!((log.log_start(), log.log_end()), (20, 20));
    assert!(kept(dir.path()).is_empty() && !log.has_damage());
}

#[test]
fn retention_keeps_the_marker_of_a_requested_start() {
    let (dir, mut log) = fresh(config());
    while log.segment_count() < 2 {
        append(&mut log, &[vec![0; 200], vec![0]], NOW);
    }
    let start = log.log_end() - 1;
    log.delete_on_request(start).unwrap();
    assert_eq!(delete_old_segments(&mut log, NOW).unwrap(), 1);
    assert!(dir.path().join(format!("log-start-{start}")).exists());
}

#[test]
fn wrong_index_misplaces_no_truncation() {
    let (dir, size) = twenty(LogConfig { segment_bytes: 1 << 20, ..config() });
    let mut log = load(dir.path(), true, 20);

    // Each entry says that offset 1 is where offset 15 is.
    let index = path(dir.path(), ".index");
    let entry = [1u32.to_be_bytes(), (15 * size as u32).to_be_bytes()].concat();
    let count = std::fs::read(&index).unwrap().len() / entry.len();
    assert!(count > 0);
    std::fs::write(&index, entry.repeat(count)).unwrap();

    // A follower's truncation waits for the new index. The removal of a failed append cannot wait.
    assert_matches!(truncate_to(&mut log, 5, NOW), Err(LogError::Missing { .. }));
    log.state_mut().segments.active_mut().truncate_to(5, None, NOW).unwrap();
    assert_eq!(std::fs::read(path(dir.path(), ".log")).unwrap().len(), 5 * size);
}

#[test]
fn wrong_index_hides_no_record_that_an_earlier_read_has_checked() {
    let (dir, size) = twenty(LogConfig { segment_bytes: 1 << 20, ..config() });
    let mut log = load(dir.path(), true, 20);
    assert_eq!(offsets(&mut log, 0).len(), 20);

    let index = path(dir.path(), ".index");
    let entry = [1u32.to_be_bytes(), (15 * size as u32).to_be_bytes()].concat();
    let count = std::fs::read(&index).unwrap().len() / entry.len();
    std::fs::write(&index, entry.repeat(count)).unwrap();

    let read = log.read(5, size, Isolation::LogEnd, true, Disk::Wait);
    assert_matches!(read, Err(LogError::Missing { .. }));
}
