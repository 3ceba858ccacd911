//! Compaction and the sequence numbers of idempotent producers.

use std::assert_matches;

use super::*;

/// Appends a value of the key `k` for an idempotent producer, and leaves it uncommitted.
fn send_value(log: &mut Log, base_sequence: i32) -> Result<AppendInfo, LogError> {
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(NOW, Some(b"k"), Some(b"v"), std::iter::empty());
    let bytes = batch.build().unwrap().into();
    log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new())
}

#[test]
fn last_committed_batch_of_a_producer_stays_if_an_uncommitted_one_follows() {
    let (_dir, mut log) = fresh(compacted());
    for sequence in 0..3 {
        send_value(&mut log, sequence).unwrap();
    }
    (0..100).for_each(|n| put(&mut log, b'k', Some(&[n; 50]), NOW));
    let uncommitted = send_value(&mut log, 3).unwrap().first_offset;
    compact(&mut log, buffers(100), NOW).unwrap();

    // A replica that copies the committed batches learns the producer's sequence number only from them.
    let plan = log.read(0, 1, Isolation::HighWatermark, true, Disk::Wait).unwrap();
    let mut bytes = vec![0; plan.len];
    std::os::unix::fs::FileExt::read_exact_at(&*plan.file.unwrap(), &mut bytes, plan.position)
        .unwrap();
    let first = Batches::new(&bytes).next().unwrap().unwrap().header;
    assert_eq!((first.producer_id, first.base_sequence), (7, 2));
    assert_eq!(log.high_watermark(), uncommitted);
}

/// Restarts a log, lets a compaction remove a producer's batches, and retries each of them.
fn assert_retries_outlast_their_originals(is_clean_stop: bool) {
    let (dir, mut log) = fresh(compacted());
    for sequence in 0..3 {
        send_value(&mut log, sequence).unwrap();
    }
    if is_clean_stop {
        log.close(NOW).unwrap();
    } else {
        add_resume_point(&mut log);
    }
    drop(log);

    let start = LoadOptions { clean: is_clean_stop, ..options(compacted()) };
    let mut log = open_log(dir.path(), start).unwrap();
    (0..100).for_each(|n| put(&mut log, b'k', Some(&[n; 50]), NOW));
    compact(&mut log, buffers(100), NOW).unwrap();
    assert!(committed(&mut log).iter().all(|row| row.0 >= 3));

    for sequence in 0..3 {
        let retry = send_value(&mut log, sequence).unwrap();
        assert_eq!((retry.duplicate, retry.first_offset), (true, i64::from(sequence)));
    }
}

#[test]
fn retry_of_a_removed_batch_is_known_after_a_clean_stop() {
    assert_retries_outlast_their_originals(true);
}

#[test]
fn retry_of_a_removed_batch_is_known_after_a_start_from_a_resume_point() {
    assert_retries_outlast_their_originals(false);
}

/// An idempotent producer whose records were deleted continues its sequence.
#[test]
fn idempotent_producer_continues_after_a_start_without_snapshots() {
    let (dir, mut log) = fresh(compacted());
    for sequence in 0..3 {
        send_value(&mut log, sequence).unwrap();
    }
    for n in 0..100 {
        put(&mut log, b'k', Some(&[n; 50]), NOW);
    }
    compact(&mut log, buffers(100), NOW).unwrap();
    assert!(committed(&mut log).iter().all(|row| row.0 >= 3));
    for name in file::list(dir.path(), false).unwrap() {
        if name.ends_with(".snapshot") {
            std::fs::remove_file(dir.path().join(name)).unwrap();
        }
    }
    drop(log);
    let mut log = reload(dir.path());
    assert_matches!(send_value(&mut log, 9), Err(LogError::OutOfOrderSequence(_)));
    assert!(send_value(&mut log, 2).unwrap().duplicate);
    send_value(&mut log, 3).unwrap();
}
