//! Producers whose first batch is missing, before and after a truncation, and retries of old batches.

use std::assert_matches;

use proto::records::{BatchHeader, EndTxnMarker, control_batch};

use super::*;

fn in_transaction(sequence: i32) -> Bytes {
    let options = BatchOptions {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: sequence,
        transactional: true,
        ..Default::default()
    };
    batch(&[vec![1], vec![2]], NOW, options)
}

/// The first batch was refused while the coordinator moved, and the second one has arrived.
#[test]
fn a_new_producer_begins_with_the_first_batch_that_has_been_here() {
    let (_dir, mut log) = fresh(config());
    for sequence in [2, 0, 4] {
        let bytes = in_transaction(sequence);
        let header = BatchHeader::parse(&bytes).unwrap().unwrap();
        assert_eq!(log.begin_verification(&header), ProducerTxnStatus::Outside(None));
    }
    let mut send = |sequence| {
        let bytes = in_transaction(sequence);
        log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new())
    };
    assert_matches!(send(2), Err(LogError::OutOfOrderSequence(_)));
    for sequence in [0, 2, 4] {
        assert!(send(sequence).is_ok());
    }
}

/// The snapshot where the log goes back to has its transaction open.
#[test]
fn a_transaction_that_has_ended_is_not_open_again_when_its_producer_has_expired() {
    let (_dir, mut log) = fresh(config());
    let send = |log: &mut Log, bytes: &Bytes, origin| {
        log.append_as_leader(bytes, origin, LeaderEpoch(0), NOW, &mut Vec::new()).unwrap();
    };
    send(&mut log, &in_transaction(0), Origin::Client);
    while log.segment_count() < 2 {
        append(&mut log, &[vec![0; 200]], NOW);
    }
    let marker = EndTxnMarker { commit: true, coordinator_epoch: 1 };
    let marker = Bytes::from(control_batch(marker, NOW, 7, 0).unwrap());
    send(&mut log, &marker, Origin::Coordinator);
    let later = NOW + 3 * 24 * 3_600_000;
    log.expire_producers(later);
    for _ in 0..3 {
        append(&mut log, &[vec![3]], later);
    }
    let last_offset = log.log_end() - 1;
    truncate_to(&mut log, last_offset, later).unwrap();
    log.set_high_watermark(log.log_end());
    assert_eq!(log.last_stable(), log.log_end());
}

/// Retention on a full disk, and a kill while a follower empties its log, leave such a folder.
#[test]
fn snapshot_below_the_first_segment_opens_no_transaction() {
    let (dir, mut log) = fresh(config());
    log.append_as_leader(&in_transaction(0), Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new())
        .unwrap();
    let snapshot = log.state_mut().producers.take_snapshot().unwrap().unwrap();
    let content = std::fs::read(&snapshot).unwrap();
    truncate_fully(&mut log, 1000, NOW).unwrap();
    append(&mut log, &[vec![3]], NOW);
    std::fs::write(snapshot, content).unwrap();

    let killed = LoadOptions { clean: false, whole: true, ..options(config()) };
    let mut log = open_log(dir.path(), killed).unwrap();
    log.set_high_watermark(log.log_end());
    assert_eq!(log.last_stable(), 1001);
}

/// Sends a batch of `count` records for a producer.
fn send_numbered(
    log: &mut Log,
    producer_id: i64,
    base_sequence: i32,
    count: usize,
) -> Result<AppendInfo, LogError> {
    let options =
        BatchOptions { producer_id, producer_epoch: 0, base_sequence, ..Default::default() };
    let bytes = batch(&vec![vec![1]; count], NOW, options);
    log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new())
}

#[test]
fn retry_of_any_batch_in_the_log_gets_its_offset_before_and_after_a_restart() {
    let (dir, mut log) = fresh(config());
    let mut sent = Vec::new();
    // The sequence numbers of producer 8 wrap.
    let mut next_sequences = [(7, 0), (8, i32::MAX - 40)];
    for round in 0..200 {
        let (id, sequence) = &mut next_sequences[usize::from(round % 7 < 2)];
        let count = 1 + round % 4;
        let info = send_numbered(&mut log, *id, *sequence, count).unwrap();
        sent.push((*id, *sequence, count, info.first_offset));
        *sequence = sequence.wrapping_add(count as i32) & i32::MAX;
    }
    assert!(log.segment_count() > 2);

    let end = log.log_end();
    for _ in 0..2 {
        for &(id, sequence, count, offset) in &sent {
            let retry = send_numbered(&mut log, id, sequence, count).unwrap();
            assert_eq!((retry.duplicate, retry.first_offset), (true, offset));
        }
        assert_eq!(log.log_end(), end);

        log.state_mut().producers.take_snapshot().unwrap();
        drop(log);
        log = reload(dir.path());
    }
}

#[test]
fn retry_is_found_without_the_offset_index() {
    let (dir, mut log) = fresh(config());
    for sequence in 0..100 {
        send_numbered(&mut log, 7, sequence, 1).unwrap();
    }
    log.close(NOW).unwrap();
    let mut log = open_log(dir.path(), options(config())).unwrap();
    std::fs::remove_file(dir.path().join(segment::file_name(0, ".index"))).unwrap();

    let retry = send_numbered(&mut log, 7, 10, 1).unwrap();
    assert_eq!((retry.duplicate, retry.first_offset), (true, 10));
    assert_eq!(send_numbered(&mut log, 7, 100, 1).unwrap().first_offset, 100);
}

#[test]
fn new_producer_with_a_former_ones_id_is_not_taken_for_a_retry() {
    let (_dir, mut log) = fresh(config());
    for sequence in 0..20 {
        send_numbered(&mut log, 7, sequence, 1).unwrap();
    }

    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    let bytes = batch(&[vec![2]], NOW + 1, options);
    let sent = log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new());
    assert_matches!(sent, Err(LogError::OutOfOrderSequence(_)));
}

#[test]
fn earlier_batch_that_is_not_in_the_log_is_refused() {
    let (dir, mut log) = fresh(config());
    for sequence in (10..40).step_by(2) {
        send_numbered(&mut log, 7, sequence, 2).unwrap();
    }

    for _ in 0..2 {
        // The log never had the first two, and has other bounds than the last two.
        for (sequence, count) in [(0, 2), (8, 2), (12, 1), (13, 2)] {
            let refused = send_numbered(&mut log, 7, sequence, count);
            assert_matches!(refused, Err(LogError::OutOfOrderSequence(_)), "{sequence}");
        }
        assert!(send_numbered(&mut log, 7, 14, 2).unwrap().duplicate);

        log.state_mut().producers.take_snapshot().unwrap();
        drop(log);
        log = reload(dir.path());
    }
}
