//! Producers whose first batch is missing, before and after a truncation.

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
    assert!(matches!(send(2), Err(LogError::OutOfOrderSequence(_))));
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
    log.truncate_to(log.log_end() - 1, later).unwrap();
    log.set_high_watermark(log.log_end());
    assert_eq!(log.last_stable(), log.log_end());
}
