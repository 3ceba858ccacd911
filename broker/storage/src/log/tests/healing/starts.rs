//! The start of a log: segments that are lost there, and starts that a follower gets from its leader.

use super::copies::compacted_pair;
use super::*;

#[test]
fn lost_oldest_segments_are_not_passed_on_and_come_back() {
    let history = History::plain(30);
    let [mut replica, mut peer] = pair(&history);
    replica.restart(|replica| (0..2).for_each(|index| replica.remove_segment(index)));

    assert!(replica.log.log_start() > 0);
    assert_eq!(replica.log.shared_start(), 0);
    assert_eq!(replica.log.earliest_offset().offset, 0);
    assert_eq!(replica.consume(0).1.unwrap().code(), ErrorCode::KAFKA_STORAGE_ERROR);

    replica.heal(&mut [&mut peer]);
    replica.restart(|_| {});
    assert_eq!(replica.rows(), peer.rows());
    assert!(!replica.log.has_damage());
}

#[test]
fn damaged_leader_epochs_do_not_hide_a_lost_start() {
    let history = History::plain(30);
    let [mut replica, mut peer] = pair(&history);
    let epochs = replica.log.dir().join("leader-epoch-checkpoint");
    replica.restart(|replica| {
        replica.remove_segment(0);
        std::fs::write(&epochs, [0; 8]).unwrap();
    });
    replica.restart(|_| {});

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn compacted_log_keeps_its_start_if_its_first_epoch_begins_later() {
    let mut history = History::default();
    history.add_keys(0..60);
    let [mut replica, mut peer] = compacted_pair(&history);
    let epochs = replica.log.dir().join("leader-epoch-checkpoint");
    replica.restart(|replica| {
        replica.remove_segment(0);
        std::fs::write(&epochs, "0\n1\n0 2\n").unwrap();
    });
    assert_eq!(replica.log.shared_start(), 0);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.log.log_start(), 0);
    assert_eq!(replica.rows(), peer.rows());
}

/// Returns a replica whose first segment has no record after a compaction, and one that is not compacted yet.
fn pair_with_gap_at_the_start() -> [Replica; 2] {
    let mut history = History::default();
    history.pad(15);
    history.add_keys(0..40);
    history.pad(30);
    let [mut replica, peer] = compacted_pair(&history);
    replica.compact();
    assert!(replica.rows()[0].0 >= replica.base_of(1));
    [replica, peer]
}

fn assert_lost_start_comes_back(mut replica: Replica, mut peer: Replica) {
    replica.restart(|replica| replica.remove_segment(0));
    assert_eq!(replica.log.shared_start(), 0);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.log.log_start(), 0);
    assert_eq!(replica.table(), peer.table());
}

#[test]
fn epochs_that_are_rebuilt_after_a_gap_of_compaction_hide_no_lost_start() {
    let [mut replica, peer] = pair_with_gap_at_the_start();
    let epochs = replica.log.dir().join(epoch::FILE);
    replica.restart(|_| std::fs::write(&epochs, [0; 8]).unwrap());

    assert_lost_start_comes_back(replica, peer);
}

#[test]
fn recovery_keeps_the_first_epoch_before_a_gap_of_compaction() {
    let [mut replica, peer] = pair_with_gap_at_the_start();
    replica.log.take_flush_jobs().iter().for_each(|job| job.run().unwrap());
    replica.open_again(false, true);
    assert_eq!(replica.log.leader_epochs(), peer.log.leader_epochs());

    assert_lost_start_comes_back(replica, peer);
}

#[test]
fn log_that_was_compacted_before_its_epochs_were_stored_keeps_its_start() {
    let [mut replica, peer] = pair_with_gap_at_the_start();
    file::remove_if_exists(&replica.log.dir().join(epoch::FILE)).unwrap();
    replica.open_again(false, true);
    assert!(replica.log.leader_epochs()[0].start_offset > 0);

    assert_lost_start_comes_back(replica, peer);
}

#[test]
fn oldest_segments_that_no_replica_has_are_given_up() {
    let history = History::plain(30);
    let [mut replica, mut peer] = pair(&history);
    let second = replica.base_of(1);
    replica.restart(|replica| (0..2).for_each(|index| replica.remove_segment(index)));
    peer.restart(|peer| peer.remove_segment(0));

    replica.heal(&mut [&mut peer]);
    replica.restart(|_| {});
    assert!(!replica.log.has_damage());
    assert_eq!(replica.rows()[0].0, second);
}

#[test]
fn deleted_segments_are_not_missing_after_a_crash() {
    let mut replica =
        Replica::new(&History::plain(30), LogConfig { retention_bytes: 3000, ..config() });
    replica.log.flush(NOW).unwrap();
    assert!(delete_old_segments(&mut replica.log, NOW).unwrap() > 0);

    replica.open_again(false, false);
    assert!(!replica.log.has_damage());

    replica.restart(|replica| replica.remove_segment(0));
    assert_eq!(replica.damaged().len(), 1);
}

#[test]
fn repair_undoes_no_deletion_that_came_meanwhile() {
    let history = History::plain(30);
    let [mut replica, mut peer] = pair(&history);
    replica.restart(|replica| replica.remove_segment(0));
    let start = replica.log.log_start();
    let (repaired, _) = replica.fetch_repair(0, &mut [&mut peer]).unwrap();

    replica.log.delete_on_request(start).unwrap();
    finish_repair(&mut replica.log, repaired, NOW).unwrap();
    replica.restart(|_| {});
    assert_eq!(replica.rows()[0].0, start);
}

#[test]
fn empty_segment_that_overtook_its_predecessor_is_not_the_logs_end() {
    for compact in [false, true] {
        let mut replica = Replica::new(&History::plain(15), LogConfig { compact, ..config() });
        let second = replica.base_of(1);
        for index in [1, 2] {
            std::fs::write(replica.path(index, ".log"), b"").unwrap();
        }
        replica.open_again(false, false);
        assert_eq!(replica.log.log_end(), second);
    }
}

#[test]
fn follower_sets_aside_what_only_its_leader_would_delete() {
    let history = History::plain(30);
    let forever = LogConfig { retention_ms: -1, ..config() };
    let cases = [
        ("no explanation", forever.clone(), 0, true),
        ("a request", forever.clone(), 1000, false),
        ("a longer retention", LogConfig { retention_ms: 1 << 40, ..config() }, 0, true),
        ("its own retention", LogConfig { retention_ms: 5000, ..config() }, 0, false),
        ("its own size", LogConfig { retention_bytes: 4000, ..forever.clone() }, 0, false),
        ("a larger size", LogConfig { retention_bytes: 1 << 30, ..forever }, 0, true),
    ];
    for (case, config, requested, is_kept) in cases {
        for is_outrun in [false, true] {
            let mut replica = Replica::new(&history, config.clone());
            let now_ms = NOW + 10_000;
            replica.log.note_requested(requested);
            let offset = if is_outrun { 100 } else { replica.base_of(2) };
            let leader = LeadersStart { offset, end_offset: offset + 36 };
            if is_outrun {
                fall_behind_start(&mut replica.log, leader, true, now_ms).unwrap();
            } else {
                follow_start(&mut replica.log, leader, true, now_ms).unwrap();
            }
            assert_eq!(replica.log.log_start(), offset);

            let mut kept = 0;
            for cut in set_aside::list(replica.dir.path()).unwrap() {
                let mut batches = cut.batches();
                while let Some(batch) = batches.next_batch().unwrap() {
                    kept += i64::from(batch.header.count);
                }
            }
            assert_eq!(kept, if is_kept { offset.min(history.end) } else { 0 }, "{case}");

            replica.restart(|_| {});
            assert!(!replica.log.has_damage(), "{case}");
        }
    }
}

#[test]
fn oldest_segments_that_are_removed_from_a_running_log_are_given_up() {
    for compact in [false, true] {
        let mut replica = Replica::new(&History::plain(30), LogConfig { compact, ..config() });
        let third = replica.base_of(2);
        (0..2).for_each(|index| replica.remove_segment(index));

        for _ in 0..2 {
            assert!(replica.consume(replica.log.first_offset()).1.is_some());
            replica.heal(&mut []);
        }
        assert_eq!(replica.rows()[0].0, third);
    }
}
