//! The end of a log: no later batch confirms the offset of its last one.

use super::*;

/// Returns a stopped replica whose last batch has a flipped bit in its offset.
fn with_flipped_offset(history: &History, compact: bool, bit: u8) -> Replica {
    let mut replica = Replica::new(history, LogConfig { compact, ..config() });
    replica.log.close(NOW).unwrap();

    let last = replica.log.state().segments.active_index();
    let position =
        replica.log.state().segments[last].size() - history.batches.last().unwrap().len() as u64;
    flip_bit(&replica.path(last, ".log"), position + 7 - u64::from(bit / 8), bit % 8);
    replica
}

/// Starts a replica whose checkpoints have only these offsets.
fn start(replica: &mut Replica, clean: bool, recovery_point: i64, high_watermark: i64) {
    let config = replica.log.config().clone();
    let options = LoadOptions { clean, whole: true, recovery_point, ..options(config) };
    let stored = Checkpointed { cleaned_to: None, high_watermark };
    replica.log = open_log_observed(replica.dir.path(), options, stored, &|_| true).unwrap();
}

#[test]
fn start_believes_no_damaged_offset_of_the_last_batch() {
    for history in [History::plain(1), History::plain(4)] {
        let end = history.end;
        // The rows say whether the log is compacted, and have the recovery point and the high watermark.
        for (compact, recovery_point, committed) in [(false, 0, 0), (true, end, 0), (true, 0, end)]
        {
            for clean in [false, true] {
                for bit in [0, 1, 2, 3, 17, 30, 31, 33, 62, 63] {
                    let mut replica = with_flipped_offset(&history, compact, bit);
                    start(&mut replica, clean, recovery_point, committed);

                    let case = (end, compact, recovery_point, clean, bit);
                    assert_eq!(replica.log.log_end(), end - 2, "{case:?}");
                    assert!(replica.log.has_lost_at_load(), "{case:?}");
                }
            }
        }
    }
}

#[test]
fn start_keeps_a_last_batch_after_a_gap_of_compaction() {
    let mut history = History::plain(4);
    history.batches.remove(2);
    for stored in [0, 2, 4, history.end] {
        for clean in [false, true] {
            let mut replica = Replica::new(&history, LogConfig { compact: true, ..config() });
            replica.log.close(NOW).unwrap();

            start(&mut replica, clean, stored, stored);
            assert_eq!(replica.log.log_end(), history.end, "{stored} {clean}");
        }
    }
}

/// Apache's broker leaves these files if it truncates into a gap, leads, appends one batch and is killed.
#[test]
fn start_keeps_a_last_batch_whose_offset_begins_its_stored_epoch() {
    let mut history = History::plain(3);
    history.batches.pop();
    history.begin_epoch();
    history.add_records(None);
    let mut replica = Replica::new(&history, LogConfig { compact: true, ..config() });
    replica.log.close(NOW).unwrap();

    // The batch would end at 6 without the gap.
    start(&mut replica, false, 6, 6);
    assert_eq!(replica.log.log_end(), 8);
}

#[test]
fn follower_heals_a_damaged_offset_that_it_has_taken_for_a_missed_gap() {
    let mut history = History::default();
    history.pad(5);
    history.add_keys(0..2);
    history.batches.remove(1);
    let mut leader = Replica::new(&history, LogConfig { compact: true, ..config() });
    for bit in [0, 3, 17, 30] {
        let mut replica = with_flipped_offset(&history, true, bit);
        replica.log.state_mut().damage.missed.add(&(1..2), replica.dir.path()).unwrap();
        start(&mut replica, true, history.end, history.end);

        truncate_to(&mut replica.log, history.end, NOW).unwrap();
        replica.catch_up(&history);
        replica.heal(&mut [&mut leader]);
        assert!(!replica.log.has_damage(), "bit {bit}");
        assert!(replica.table() == leader.table(), "bit {bit}");
    }
}

#[test]
fn truncation_at_a_damaged_offset_leaves_no_gap() {
    let history = History::plain(4);
    for bit in [0, 3, 17, 30] {
        let mut replica = with_flipped_offset(&history, true, bit);
        start(&mut replica, false, 0, 0);

        truncate_to(&mut replica.log, history.end, NOW).unwrap();
        replica.catch_up(&history);
        assert_eq!(replica.rows(), Replica::new(&history, config()).rows(), "bit {bit}");
    }
}

#[test]
fn fetched_batch_that_overlaps_a_damaged_offset_leaves_no_gap() {
    let history = History::plain(5);
    let mut replica = with_flipped_offset(&history.before(8), true, 0);
    start(&mut replica, false, 0, 0);

    append_fetched(&mut replica.log, &history.batches[4].clone().into(), NOW).unwrap();
    replica.catch_up(&history);
    assert_eq!(replica.rows(), Replica::new(&history, config()).rows());
}

#[test]
fn gap_that_a_fetch_has_recorded_outlasts_an_outdated_checkpoint_and_a_truncation() {
    let history = History::plain(4);
    let mut replica = Replica::new(&history.before(4), LogConfig { compact: true, ..config() });
    let after_gap = Bytes::from(history.batches[3].clone());
    let notes = DeletionNotes { purged_end: Some(6), ..DeletionNotes::default() };
    replica.log.note_deletions(BrokerId(0), &notes).unwrap();
    append_fetched(&mut replica.log, &after_gap, NOW).unwrap();

    // The batch would end at 6 without the gap.
    start(&mut replica, false, 6, 6);
    assert_eq!(replica.log.log_end(), 8);

    truncate_to(&mut replica.log, 6, NOW).unwrap();
    assert_eq!(replica.log.log_end(), 6);
    assert_eq!(replica.log.state().damage.missed.offsets(), Some(4..6));
}

#[test]
fn truncation_in_a_hole_of_the_latest_batches_removes_the_whole_hole() {
    let mut replica = Replica::new(&History::plain(6), config());
    (2..10).step_by(2).for_each(|offset| replica.flip(offset, 100));
    replica.scrub();
    assert_eq!(replica.damaged(), [(2..10, RepairState::Pending)]);

    truncate_to(&mut replica.log, 8, NOW).unwrap();
    assert_eq!(replica.log.log_end(), 2);

    // The new leader's batches lie at other positions, which neither the memory nor an index may confuse with the former ones.
    let mut history = History::plain(1);
    history.add_marker(7, true);
    (0..2).for_each(|_| history.add_records(None));
    let mut leader = Replica::new(&history, config());
    append_fetched(&mut replica.log, &history.batches[1..].concat().into(), NOW).unwrap();
    replica.log.set_high_watermark(history.end);

    for offset in 0..history.end {
        assert_eq!(replica.consume(offset).0, leader.consume(offset).0, "offset {offset}");
    }

    (0..2).for_each(|_| history.add_records(None));
    replica.catch_up(&history);
    replica.log.roll_for_limit(NOW).unwrap();
    assert_eq!(replica.scrub(), 0);
}

/// Returns the bytes of the data files in a folder.
fn data_bytes(dir: &Path) -> u64 {
    let names = file::list(dir, false).unwrap().into_iter().filter(|name| name.ends_with(".log"));
    names.map(|name| dir.join(name).metadata().unwrap().len()).sum()
}

#[test]
fn truncation_in_a_file_that_has_shrunk_keeps_its_remains_and_heals() {
    let history = History::plain(20);
    let [mut peer, whole] = pair(&history);
    let batch_bytes = history.batches[0].len() as u64;
    let last = whole.log.state().segments.active_index();

    for index in [1, last] {
        let offsets = whole.base_of(index)..whole.log.state().end_of_segment(index);
        for remains in [None, Some(0), Some(batch_bytes), Some(batch_bytes + 70)] {
            for (offset, is_inspected) in offsets.clone().flat_map(|at| [(at, false), (at, true)]) {
                let case = (index, remains, offset, is_inspected);
                let mut replica = Replica::new(&history, config());
                let data = OpenOptions::new().write(true).open(replica.path(index, ".log"));
                match remains {
                    Some(len) => data.unwrap().set_len(len).unwrap(),
                    None => replica.remove_segment(index),
                }
                replica.log.state_mut().segments[index].close_handles();
                let bytes = data_bytes(replica.dir.path());
                if is_inspected {
                    replica.scrub();
                }

                let mut truncated = truncate_to(&mut replica.log, offset, NOW);
                if let Err(LogError::Missing { .. }) = truncated {
                    inspect_suspects(&mut replica.log);
                    truncated = truncate_to(&mut replica.log, offset, NOW);
                }
                assert!(truncated.is_ok(), "{case:?}: {truncated:?}");

                let cuts = set_aside::list(replica.dir.path()).unwrap();
                let kept = data_bytes(replica.dir.path()) + data_bytes(&cuts[0].path);
                assert_eq!(kept, bytes, "{case:?}");

                replica.catch_up(&history);
                replica.scrub();
                replica.heal(&mut [&mut peer]);
                assert_eq!(replica.rows(), peer.rows(), "{case:?}");
            }
        }
    }
}
