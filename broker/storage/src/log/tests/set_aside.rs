//! Truncations keep the records that they remove.

use std::assert_matches;
use std::os::unix::fs::MetadataExt;

use broker_common::ids::BrokerId;
use broker_common::set_aside::{self, Cut};

use super::*;

/// Returns a log with `count` committed records of `size` bytes, each in a batch of its own.
fn filled(count: u8, size: usize) -> (tempfile::TempDir, Log) {
    let (dir, mut log) = fresh(sized(size));
    for i in 0..count {
        append(&mut log, &[vec![i; size]], NOW);
    }
    (dir, log)
}

/// Segments hold five records of this size.
fn sized(size: usize) -> LogConfig {
    LogConfig { segment_bytes: 5 * (size as u64 + 90), ..config() }
}

fn offsets_of(cut: &Cut) -> Vec<i64> {
    let (mut reader, mut offsets) = (cut.batches(), Vec::new());
    while let Some(batch) = reader.next_batch().unwrap() {
        offsets.push(batch.header.offset);
    }
    offsets
}

fn all_set_aside(dir: &Path) -> Vec<i64> {
    set_aside::list(dir).unwrap().iter().flat_map(offsets_of).collect()
}

fn offsets_in(log: &mut Log) -> Vec<i64> {
    log.set_high_watermark(log.log_end());
    read_all(log, log.log_start(), 1 << 20).into_iter().map(|record| record.0).collect()
}

#[test]
fn truncation_sets_aside_exactly_what_it_removes() {
    for (size, to) in
        [100, 40_000].into_iter().flat_map(|size| [0, 5, 6, 9, 17].map(|to| (size, to)))
    {
        let (dir, mut log) = filled(18, size);
        truncate_to(&mut log, to, NOW).unwrap();
        let cuts = set_aside::list(dir.path()).unwrap();
        assert!(cuts.len() == 1 && cuts[0].is_committed(), "{cuts:?}");
        append(&mut log, &[vec![99; size]], NOW);
        assert_eq!(offsets_in(&mut log), Vec::from_iter(0..=to));
        log.close(NOW).unwrap();
        let mut log = open_log(dir.path(), options(sized(size))).unwrap();
        assert_eq!(offsets_in(&mut log), Vec::from_iter(0..=to));
        assert_eq!(all_set_aside(dir.path()), Vec::from_iter(to..18));
    }
}

#[test]
fn whole_segments_and_large_tails_are_not_copied() {
    let (dir, mut log) = filled(18, 40_000);
    let inode = |path: &Path| path.metadata().unwrap().ino();
    let before = [5, 10, 15].map(|base| inode(&dir.path().join(segment::file_name(base, ".log"))));
    truncate_to(&mut log, 6, NOW).unwrap();
    let cut = set_aside::list(dir.path()).unwrap().remove(0);
    let after: Vec<u64> = cut.files.iter().map(|file| inode(file)).collect();
    assert_eq!(after[1..], before[1..]);
    assert_eq!(after[0] == before[0], file::can_exchange(dir.path()).unwrap());
}

#[test]
fn large_tail_of_a_removed_file_is_copied_from_its_descriptor() {
    let (dir, mut log) = filled(5, 40_000);
    std::fs::remove_file(dir.path().join(segment::file_name(0, ".log"))).unwrap();
    truncate_to(&mut log, 1, NOW).unwrap();
    assert_eq!(all_set_aside(dir.path()), [1, 2, 3, 4]);
}

#[test]
fn full_truncation_keeps_only_records_from_the_new_start_on() {
    for (start, kept) in [(30, 0..0), (18, 0..0), (7, 7..18), (0, 3..18)] {
        let (dir, mut log) = filled(18, 100);
        log.advance_log_start(3).unwrap();
        truncate_fully(&mut log, start, NOW).unwrap();
        assert_eq!(all_set_aside(dir.path()), Vec::from_iter(kept));
    }
}

#[test]
fn full_disk_delays_the_cut_of_committed_records_only() {
    let (dir, mut log) = filled(18, 100);
    log.tolerate_full_disk(BrokerId(1));
    log.set_high_watermark(12);
    file::crash::set_disk_full(true);
    assert_matches!(truncate_to(&mut log, 11, NOW), Err(LogError::DiskFull { .. }));
    assert_matches!(truncate_fully(&mut log, 0, NOW), Err(LogError::DiskFull { .. }));
    assert_eq!(log.log_end(), 18);
    truncate_to(&mut log, 12, NOW).unwrap();
    assert_eq!((log.log_end(), all_set_aside(dir.path())), (12, vec![]));
    file::crash::set_disk_full(false);
    truncate_to(&mut log, 11, NOW).unwrap();
    assert_eq!(all_set_aside(dir.path()), [11]);
}

#[test]
fn uncommitted_tail_is_kept_and_marked() {
    let (dir, mut log) = filled(4, 100);
    log.set_high_watermark(2);
    truncate_to(&mut log, 2, NOW).unwrap();
    truncate_to(&mut log, 1, NOW).unwrap();
    let cuts = set_aside::list(dir.path()).unwrap();
    let found: Vec<_> = cuts.iter().map(|cut| (cut.is_committed(), offsets_of(cut))).collect();
    assert_eq!(found, [(false, vec![2, 3]), (true, vec![1])]);
    log.set_keeps_cuts(false);
    truncate_to(&mut log, 0, NOW).unwrap();
    assert_eq!(set_aside::list(dir.path()).unwrap(), cuts);
}

#[test]
fn copy_of_a_move_gets_the_cuts_of_its_original_and_keeps_its_own() {
    let (dir, mut log) = filled(18, 100);
    truncate_to(&mut log, 6, NOW).unwrap();
    let other = tempfile::tempdir().unwrap();
    let folder = other.path().join("t-0.1-future");
    file::create_dir(&folder).unwrap();
    let mut copy = open_log(&folder, options(config())).unwrap();
    append(&mut copy, &[vec![0; 100]], NOW);
    truncate_to(&mut copy, 0, NOW).unwrap();
    for _ in 0..2 {
        copy_cuts(dir.path(), &folder).unwrap();
        assert_eq!(all_set_aside(&folder), Vec::from_iter((0..1).chain(6..18)));
    }
}

#[test]
fn second_recovery_at_the_same_position_overwrites_no_kept_file() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join(segment::file_name(0, ".log"));
    let load = || open_log(dir.path(), LoadOptions { clean: false, ..options(config()) }).unwrap();
    for count in [3, 2] {
        let mut log = load();
        for i in 0..count {
            append(&mut log, &[vec![i; 100]], NOW);
        }
        drop(log);
        let mut bytes = std::fs::read(&data).unwrap();
        bytes[100] ^= 1;
        std::fs::write(&data, bytes).unwrap();
        assert_eq!(load().log_end(), 0);
    }
    let mut kept = all_set_aside(dir.path());
    kept.sort_unstable();
    assert_eq!(kept, [1, 1, 2]);
}

#[test]
fn roll_keeps_a_file_that_has_the_name_of_the_new_segment() {
    let (other, _log) = filled(8, 100);
    let (dir, mut log) = filled(5, 100);
    let name = segment::file_name(5, ".log");
    std::fs::copy(other.path().join(&name), dir.path().join(&name)).unwrap();
    append(&mut log, &[vec![99; 100]], NOW);
    assert_eq!(all_set_aside(dir.path()), [5, 6, 7]);
}

#[test]
fn start_removes_only_leftovers_of_a_broker() {
    let (dir, mut log) = filled(8, 100);
    log.close(NOW).unwrap();
    let foreign = ["draft.tmp", "mail.deleted", "2024.cleaned", "memory.swap"];
    let own = [segment::file_name(0, ".log.cleaned"), "leader-epoch-checkpoint.tmp".to_owned()];
    for name in foreign.into_iter().chain(own.iter().map(String::as_str)) {
        std::fs::write(dir.path().join(name), "text").unwrap();
    }
    open_log(dir.path(), options(sized(100))).unwrap();
    assert!(foreign.iter().all(|name| dir.path().join(name).exists()));
    assert!(!own.iter().any(|name| dir.path().join(name).exists()));
}

#[test]
fn swap_file_that_has_lost_its_end_destroys_no_segment() {
    let (dir, mut log) = filled(8, 100);
    log.close(NOW).unwrap();
    let bytes = std::fs::read(dir.path().join(segment::file_name(0, ".log"))).unwrap();
    let swap = dir.path().join(segment::file_name(0, ".log.swap"));
    std::fs::write(swap, &bytes[..bytes.len() / 2]).unwrap();
    open_log(dir.path(), options(sized(100))).unwrap();
    assert_eq!(all_set_aside(dir.path()), Vec::from_iter(0..5));
}
