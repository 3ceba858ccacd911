//! The state that a log derives from its batches: producers, aborted transactions and leader epochs. Damage can hide
//! batches while that state is read.

use super::*;

/// Returns an aborted transaction with its records in the first segment and its marker in the second.
fn aborted_across_segments() -> History {
    let mut history = History::default();
    history.add_records(Some(7));
    (0..8).for_each(|_| history.add_records(None));
    history.add_marker(7, false);
    (0..20).for_each(|_| history.add_records(None));
    history
}

fn one_epoch_per_batch() -> History {
    let mut history = History::default();
    for _ in 0..20 {
        history.begin_epoch();
        history.add_records(None);
    }
    history
}

/// Requires that a consumer gets the first committed records and no others, and an error unless it gets all.
fn assert_serves_nothing_wrong(replica: &mut Replica, expected: &[Row]) {
    let (rows, error) = replica.consume(0);
    assert!(expected.starts_with(&rows), "the rows begin at {:?}", rows.first().map(|row| row.0));
    assert!(error.is_some() || rows == expected || replica.log.last_stable() == 0);
}

/// Returns a follower that has continued after a gap of its leader.
fn follower_without(history: &History, gap: Range<i64>) -> Replica {
    let mut follower = Replica::new(&history.before(gap.start), config());
    follower.log.skip_missing(gap.end, &[], NOW).unwrap();
    follower.catch_up(history);
    follower
}

fn produce(replica: &mut Replica, epoch: i16, sequence: i32) -> Result<AppendInfo, ErrorCode> {
    let bytes = records_of(7, epoch, sequence, 0).into();
    let appended =
        replica.log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new());
    appended.map_err(|error| error.code())
}

#[test]
fn transaction_that_begins_in_a_lost_oldest_segment_stays_aborted() {
    let history = aborted_across_segments();
    for loses_snapshot in [false, true] {
        for kills in 1..=2 {
            let [mut replica, mut peer] = pair(&history);
            replica.log.take_flush_jobs().iter().for_each(|job| job.run().unwrap());
            replica.remove_segment(0);
            if loses_snapshot {
                std::fs::remove_file(replica.path(1, ".snapshot")).unwrap();
            }
            (0..kills).for_each(|_| replica.open_again(false, true));
            replica.restart(|_| {});

            replica.heal(&mut [&mut peer]);
            assert_eq!(replica.rows(), peer.rows(), "{loses_snapshot} {kills}");
            assert!(!replica.log.has_damage());
        }
    }
}

#[test]
fn restored_transaction_stays_hidden_while_other_damage_waits() {
    let history = aborted_across_segments();
    for restarts in [false, true] {
        let mut peer = Replica::new(&history, config());
        let expected = peer.rows();
        let mut replica = follower_without(&history, 0..2);
        replica.flip(41, 100);
        replica.scrub();

        let (repaired, _) = replica.fetch_repair(0, &mut [&mut peer]).unwrap();
        finish_repair(&mut replica.log, repaired, NOW).unwrap();
        if restarts {
            replica.restart(|_| {});
            inspect_suspects(&mut replica.log);
        }
        assert_serves_nothing_wrong(&mut replica, &expected);

        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.rows(), expected, "{restarts}");
    }
}

#[test]
fn crash_after_the_swap_of_a_repair_still_corrects_the_transactions() {
    let history = aborted_across_segments();
    let mut peer = Replica::new(&history, config());
    let expected = peer.rows();
    for rename in 0.. {
        let mut replica = follower_without(&history, 0..2);
        replica.log.flush(NOW).unwrap();
        let (repaired, _) = replica.fetch_repair(0, &mut [&mut peer]).unwrap();

        file::crash::at_rename(Some(rename));
        let _ = finish_repair(&mut replica.log, repaired, NOW);
        let has_crashed = file::crash::at_rename(None);

        replica.open_again(false, false);
        assert_serves_nothing_wrong(&mut replica, &expected);
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.rows(), expected, "rename {rename}");
        if !has_crashed {
            break;
        }
    }
}

#[test]
fn segment_that_is_repaired_before_an_earlier_hole_gets_all_its_aborts() {
    let history = aborted_across_segments();
    let [mut replica, mut peer] = pair(&history);
    replica.flip(0, 16);
    replica.restart(|replica| replica.remove_segment(1));
    replica.scrub();

    let mut damaged_peer = Replica::new(&history, config());
    damaged_peer.flip(0, 100);
    replica.heal(&mut [&mut damaged_peer]);
    assert_eq!(replica.damaged(), [(0..2, RepairState::Lost)]);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn partial_repair_takes_no_empty_abort_for_the_end_of_a_committed_transaction() {
    let mut history = History::default();
    history.add_records(Some(7));
    history.add_marker(7, true);
    history.add_records(None);
    history.add_marker(7, false);
    (0..20).for_each(|_| history.add_records(None));
    let [mut replica, mut peer] = pair(&history);

    // The first repair fills only the later hole, so the commit marker stays hidden.
    replica.flip(2, 65);
    replica.flip(8, 100);
    replica.scrub();
    let mut damaged_peer = Replica::new(&history, config());
    damaged_peer.flip(2, 65);
    replica.heal(&mut [&mut damaged_peer]);
    assert_eq!(replica.damaged(), [(2..3, RepairState::Lost)]);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn damaged_end_of_a_segment_may_hide_a_lost_segment_with_markers() {
    let history = aborted_across_segments();
    let [mut replica, mut peer] = pair(&history);
    replica.flip(replica.base_of(1) - 1, 100);
    replica.restart(|replica| replica.remove_segment(1));
    replica.scrub();

    assert_serves_nothing_wrong(&mut replica, &peer.rows());
}

#[test]
fn transaction_ends_when_its_missing_marker_is_deleted() {
    let history = aborted_across_segments();
    let mut replica = follower_without(&history, 18..19);
    assert_eq!(replica.log.last_stable(), 0);

    replica.log.delete_on_request(19).unwrap();
    delete_old_segments(&mut replica.log, NOW).unwrap();
    replica.restart(|_| {});
    replica.heal(&mut []);
    assert_eq!(replica.log.last_stable(), history.end);
    assert!(!replica.log.has_damage());
}

#[test]
fn producer_whose_last_batch_is_missing_retries_until_the_repair() {
    let mut history = History::default();
    history.add(records_of(7, 0, 0, 0), 2);
    history.add_marker(7, true);
    history.add(records_of(7, 1, 0, 3), 2);
    (0..20).for_each(|_| history.add_records(None));
    let mut peer = Replica::new(&history, config());
    let mut replica = follower_without(&history, 3..5);

    assert_eq!(produce(&mut replica, 1, 2), Err(ErrorCode::KAFKA_STORAGE_ERROR));
    replica.restart(|_| {});
    assert_eq!(produce(&mut replica, 1, 2), Err(ErrorCode::KAFKA_STORAGE_ERROR));
    append(&mut replica.log, &[b"another producer".to_vec()], NOW);

    // Records that no replica has are a real gap.
    replica.heal(&mut []);
    assert_eq!(produce(&mut replica, 1, 2), Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));

    replica.heal(&mut [&mut peer]);
    assert!(produce(&mut replica, 1, 0).unwrap().duplicate);
    assert!(!produce(&mut replica, 1, 2).unwrap().duplicate);
    assert_eq!(produce(&mut replica, 1, 9), Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
}

#[test]
fn retry_of_a_damaged_batch_is_found_after_the_repair() {
    let mut history = History::default();
    (0..20).for_each(|_| history.add_records(Some(7)));
    let [mut replica, mut peer] = pair(&history);
    replica.flip(0, 16);
    replica.scrub();

    assert_eq!(produce(&mut replica, 0, 0), Err(ErrorCode::KAFKA_STORAGE_ERROR));
    replica.heal(&mut [&mut peer]);
    assert!(produce(&mut replica, 0, 0).unwrap().duplicate);
}

#[test]
fn flipped_bit_in_a_header_does_not_stay_in_the_producers_state() {
    let mut history = History::default();
    (0..3).for_each(|_| history.add_records(Some(7)));
    history.add_marker(7, true);
    (0..20).for_each(|_| history.add_records(None));
    let mut peer = Replica::new(&history, config());

    // The bytes of the producer's id, its epoch and the sequence number.
    for byte in 43..57 {
        let mut replica = Replica::new(&history, config());
        replica.flip(4, byte);
        replica.open_again(false, true);
        replica.restart(|_| {});

        replica.scrub();
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.producers(), peer.producers(), "byte {byte}");
    }
}

#[test]
fn rebuilt_index_of_a_segment_without_its_end_keeps_the_producers() {
    let mut history = History::default();
    (0..20).for_each(|_| history.add_records(Some(7)));
    let [mut replica, peer] = pair(&history);
    replica.restart(|replica| {
        let file = OpenOptions::new().write(true).open(replica.path(0, ".log")).unwrap();
        file.set_len(history.batches[0].len() as u64).unwrap();
    });

    assert_eq!(replica.producers(), peer.producers());
}

#[test]
fn recovery_keeps_the_epochs_of_missing_records() {
    let history = one_epoch_per_batch();
    for loses_segment in [false, true] {
        let [mut replica, mut peer] = pair(&history);
        replica.log.take_flush_jobs().iter().for_each(|job| job.run().unwrap());
        if loses_segment {
            replica.remove_segment(1);
        } else {
            replica.flip(18, 16);
        }

        replica.open_again(false, true);
        assert_eq!(replica.log.leader_epochs(), peer.log.leader_epochs());
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.rows(), peer.rows());
    }
}

/// Returns a replica that has lost its second segment together with its file of epochs.
fn without_epochs_of_a_hole(history: &History) -> Replica {
    let mut replica = Replica::new(history, config());
    replica.restart(|replica| {
        replica.remove_segment(1);
        std::fs::remove_file(replica.dir.path().join(epoch::FILE)).unwrap();
    });
    replica
}

#[test]
fn hole_with_forgotten_epochs_is_repaired_after_a_second_start() {
    let history = one_epoch_per_batch();
    let mut peer = Replica::new(&history, config());
    let mut replica = without_epochs_of_a_hole(&history);
    replica.restart(|_| {});

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
    assert_eq!(replica.log.leader_epochs(), peer.log.leader_epochs());
}

#[test]
fn hole_with_forgotten_epochs_takes_nothing_from_another_history() {
    let history = one_epoch_per_batch();
    let mut replica = without_epochs_of_a_hole(&history);
    let mut other = history.before(14);
    other.epoch = replica.log.epoch_for(13).unwrap().get() + 1;
    (0..13).for_each(|_| other.add_records(None));

    replica.heal(&mut [&mut Replica::new(&other, config())]);
    assert_eq!(replica.damaged(), [(14..28, RepairState::WaitsForReplica)]);
}

#[test]
fn damaged_header_hides_no_other_batch_from_the_rebuilt_epochs() {
    let mut history = History::default();
    for _ in 0..10 {
        history.begin_epoch();
        (0..2).for_each(|_| history.add_records(None));
    }
    let mut peer = Replica::new(&history, config());
    let mut wrong = Vec::new();

    // The offsets are those of a segment's last batch, of a first one, and of one in between.
    for offset in [12, 14, 16] {
        // These bytes belong to the offset, the size, the format, the checksum, the attributes and the last offset.
        for byte in [6, 7, 10, 16, 17, 22, 25, 26] {
            let mut replica = Replica::new(&history, config());
            replica.flip(offset, byte);
            replica.restart(|replica| {
                std::fs::remove_file(replica.dir.path().join(epoch::FILE)).unwrap();
            });
            // Followers cut their logs by these epochs before the repair.
            if byte > 16 {
                assert_eq!(
                    replica.log.leader_epochs(),
                    peer.log.leader_epochs(),
                    "{offset} {byte}"
                );
            }

            replica.scrub();
            replica.heal(&mut [&mut peer]);
            if replica.log.has_damage() || replica.log.leader_epochs() != peer.log.leader_epochs() {
                wrong.push((offset, byte));
            }
        }
    }
    assert_eq!(wrong, []);
}

#[test]
fn recovery_takes_no_flipped_epoch_from_a_closed_segment() {
    let history = one_epoch_per_batch();
    let epochs = Replica::new(&history, config()).log.leader_epochs().to_vec();
    // The offsets are those of a segment's last batch, of a first one, and of one in between.
    for offset in [12, 14, 18] {
        for byte in [13, 15] {
            let mut replica = Replica::new(&history, config());
            replica.log.take_flush_jobs().iter().for_each(|job| job.run().unwrap());
            replica.flip(offset, byte);

            replica.open_again(false, true);
            assert_eq!(replica.log.leader_epochs(), epochs, "offset {offset}, byte {byte}");
        }
    }
}

#[test]
fn kill_keeps_the_epochs_of_a_gap_of_the_leader() {
    let history = one_epoch_per_batch();
    let mut peer = Replica::new(&history, config());
    let mut follower = Replica::new(&history.before(18), config());
    let epochs = peer.log.state().epochs.entries_for(&(18..20)).to_vec();
    follower.log.skip_missing(20, &epochs, NOW).unwrap();
    follower.catch_up(&history);

    follower.open_again(false, true);
    follower.heal(&mut [&mut peer]);
    assert_eq!(follower.rows(), peer.rows());
}

#[test]
fn flipped_bit_in_a_header_hides_no_abort_marker_from_a_recovery() {
    let mut history = History::plain(2);
    for base_sequence in 0..2 {
        let options = BatchOptions {
            producer_id: 7,
            producer_epoch: 0,
            base_sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(NOW, None, Some(b"aborted"), std::iter::empty());
        history.add(builder.build().unwrap(), 1);
    }
    history.add_marker(7, false);
    history.add_records(Some(7));
    history.add_marker(7, true);
    (0..8).for_each(|_| history.add_records(None));
    let mut peer = Replica::new(&history, config());
    let expected = peer.rows();

    // The second bit of the magic byte turns a batch into one of the oldest format.
    let bits = (0..61).map(|byte| (byte, 0)).chain([(16, 1)]);
    for (offset, (byte, bit)) in bits.flat_map(|place| [(5, place), (6, place)]) {
        let mut replica = Replica::new(&history, config());
        let batch =
            replica.log.state_mut().segments[0].locate(offset, Disk::Wait).unwrap().unwrap();
        flip_bit(&replica.path(0, ".log"), batch.position + byte, bit);
        replica.open_again(false, true);
        assert!(expected.starts_with(&replica.consume(0).0), "offset {offset}, byte {byte}");

        replica.scrub();
        replica.heal(&mut [&mut peer]);
        assert!(replica.rows() == expected, "offset {offset}, byte {byte}");
        assert_eq!(replica.producers(), peer.producers(), "offset {offset}, byte {byte}");
    }
}

#[test]
fn accepted_loss_of_a_commit_marker_keeps_the_right_state_of_the_producers() {
    for aborts_later in [false, true] {
        let mut history = History::plain(8);
        history.add_records(Some(7));
        history.add_marker(7, true);
        (0..12).for_each(|_| history.add_records(None));
        if aborts_later {
            history.add_records(Some(7));
            history.add_marker(7, false);
        }
        let [mut replica, mut peer] = pair(&history);
        let expected = peer.rows();
        peer.flip(18, 65);
        replica.restart(|replica| replica.remove_segment(1));
        replica.heal(&mut [&mut peer]);
        replica.restart(|_| {});
        replica.heal(&mut [&mut peer]);

        assert_eq!(replica.log.accept_loss(), std::slice::from_ref(&(18..19)));
        replica.heal(&mut [&mut peer]);
        assert!(!replica.log.has_damage());
        assert_eq!(replica.log.last_stable(), history.end, "{aborts_later}");
        assert!(replica.rows() == expected, "{aborts_later}");
    }
}

#[test]
fn damage_before_a_producers_batches_does_not_delay_its_refusal() {
    let mut history = History::plain(10);
    (0..10).for_each(|_| history.add_records(Some(7)));
    let out_of_order = Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);

    let mut follower = follower_without(&history, 2..4);
    assert_eq!(produce(&mut follower, 0, 30), out_of_order);

    let mut replica = Replica::new(&history, config());
    replica.flip(2, 100);
    replica.scrub();
    assert_eq!(produce(&mut replica, 0, 30), out_of_order);
    assert_eq!(produce(&mut replica, 0, 3), out_of_order);
}

#[test]
fn retry_of_a_hidden_batch_waits_although_later_batches_are_known() {
    let mut history = History::default();
    (0..3).for_each(|_| history.add_records(Some(7)));
    for hidden in [0, 2] {
        let mut follower = follower_without(&history, hidden..hidden + 2);
        assert_eq!(produce(&mut follower, 0, hidden as i32), Err(ErrorCode::KAFKA_STORAGE_ERROR));
    }
}

#[test]
fn damaged_last_batch_of_a_segment_leaves_earlier_transactions_readable() {
    let mut history = History::default();
    history.add_records(Some(7));
    history.add_marker(7, true);
    (0..20).for_each(|_| history.add_records(None));
    let mut replica = Replica::new(&history, config());
    let mut expected = replica.rows();

    let damaged = replica.base_of(2) - 2;
    replica.flip(damaged, 100);
    replica.scrub();
    expected.retain(|row| row.0 < damaged);
    assert!(replica.consume(0).0 == expected);
}
