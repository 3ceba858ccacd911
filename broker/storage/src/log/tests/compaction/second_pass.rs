//! Batches that the second pass of a compaction drops by their headers, and those that it has to decode.

use std::assert_matches;

use proto::records::{BatchHeader, V2_OVERHEAD};

use super::*;

/// Appends records with these keys, in a batch whose header claims `offsets` offsets.
fn append_keys(log: &mut Log, keys: &[Option<&str>], offsets: i32) {
    let options =
        BatchOptions { base_offset: log.log_end(), leader_epoch: 0, ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    for key in keys {
        batch.append(NOW, key.map(str::as_bytes), Some(b"value"), std::iter::empty());
    }
    let mut bytes = batch.build().unwrap();
    let header = BatchHeader::parse(&bytes).unwrap().unwrap();
    let head =
        BatchHeader { last_offset_delta: offsets - 1, ..header }.encode_v2(&bytes[V2_OVERHEAD..]);
    bytes[..V2_OVERHEAD].copy_from_slice(&head);
    log.append_as_follower(&bytes.into(), NOW).unwrap();
}

/// Appends records of one further key until all previous records may be compacted.
fn seal(log: &mut Log) {
    let end = log.log_end();
    while log.summary().active <= end {
        put(log, 200, Some(&[0; 100]), NOW);
    }
}

fn offsets_below(log: &mut Log, end: i64) -> Vec<i64> {
    committed(log).iter().map(|row| row.0).filter(|&offset| offset < end).collect()
}

#[test]
fn single_survivor_stays_at_each_place_of_a_batch() {
    let (_dir, mut log) = fresh(compacted());
    for keys in
        [["a", "x", "x"], ["x", "x", "x"], ["x", "b", "x"], ["x", "x", "c"], ["x", "x", "x"]]
    {
        append_keys(&mut log, &keys.map(Some), 3);
    }
    seal(&mut log);
    let stats = compact(&mut log, buffers(100), NOW).unwrap();
    assert_eq!(offsets_below(&mut log, 15), [0, 7, 11, 14]);
    assert_eq!((stats.records.read as i64, stats.records.kept), (log.first_dirty(), 5));
}

#[test]
fn records_without_keys_are_counted_in_a_batch_without_survivors() {
    let (_dir, mut log) = fresh(compacted());
    append_keys(&mut log, &[None, None], 2);
    seal(&mut log);
    assert_eq!(compact(&mut log, buffers(100), NOW).unwrap().without_key, 2);
}

#[test]
fn record_outside_the_offsets_of_its_batch_stays() {
    let (_dir, mut log) = fresh(compacted());
    append_keys(&mut log, &[Some("a"), Some("a")], 1);
    seal(&mut log);
    compact(&mut log, buffers(100), NOW).unwrap();
    assert!(committed(&mut log).iter().any(|row| row.1 == Some(b"a".to_vec())));
}

/// Damages the first batch of a file after the first pass has read it.
struct Decay(Option<std::path::PathBuf>);

impl CleanerHost for Decay {
    fn pace(&mut self, batch_size: usize) -> Result<(), CleanError> {
        if let Some(path) = self.0.take() {
            let mut bytes = std::fs::read(&path)?;
            // the last byte of the last value
            bytes[batch_size - 2] ^= 1;
            std::fs::write(&path, bytes)?;
        }
        Ok(())
    }

    fn hand_over(&mut self, _: CleanedSegment) -> Result<(), CleanError> {
        Err(CleanError::GivenUp)
    }
}

#[test]
fn damage_between_the_passes_gets_no_new_checksum() {
    let (dir, mut log) = fresh(compacted());
    append_keys(&mut log, &[Some("a"), Some("a")], 2);
    seal(&mut log);
    let path = dir.path().join(segment::file_name(0, ".log"));
    let error = job(&log, NOW).run(buffers(100), &mut Decay(Some(path))).unwrap_err();
    assert_matches!(error, CleanError::Damaged { segment: 0, position: 0, .. }, "{error}");
}

#[test]
fn batch_beyond_the_memory_stops_either_pass_and_loses_nothing() {
    let (dir, mut log) = fresh(compacted());
    let compression = proto::records::Compression::Gzip;
    let mut batch =
        BatchBuilder::new(BatchOptions { compression, leader_epoch: 0, ..Default::default() });
    for _ in 0..2 {
        batch.append(NOW, Some(b"a"), Some(&[0; 1000]), std::iter::empty());
    }
    log.append_as_follower(&batch.build().unwrap().into(), NOW).unwrap();
    // In the second round the batch is in the clean part, which only the second pass reads.
    for _ in 0..2 {
        seal(&mut log);
        let before = committed(&mut log);
        let small = CleanerBuffers { decompressed: 500, ..buffers(100) };
        let error = compact(&mut log, small, NOW).unwrap_err();
        assert_matches!(error, CleanError::TooLarge { segment: 0, limit: 500, .. }, "{error}");
        crate::log::remove_unfinished(dir.path());
        assert_eq!(committed(&mut log), before);
        compact(&mut log, buffers(100), NOW).unwrap();
        assert_eq!(offsets_below(&mut log, 2), [1]);
    }
}

#[test]
fn batch_whose_keys_fit_only_in_part_loses_nothing() {
    let (_dir, mut log) = fresh(LogConfig { segment_bytes: 1 << 20, ..compacted() });
    for (base_offset, keys) in [(0, 2), (2, 10_000_u32)] {
        let mut batch =
            BatchBuilder::new(BatchOptions { base_offset, leader_epoch: 0, ..Default::default() });
        for key in 0..keys {
            batch.append(NOW, Some(&key.to_be_bytes()), Some(b"v"), std::iter::empty());
        }
        log.append_as_follower(&batch.build().unwrap().into(), NOW).unwrap();
    }
    seal(&mut log);
    for room in [5000, 20_000] {
        compact(&mut log, buffers(room), NOW).unwrap();
        assert_eq!(offsets_below(&mut log, 10_002), Vec::from_iter(2..10_002));
    }
}

/// KAFKA-20036
#[test]
fn result_that_is_too_large_for_a_segment_is_split() {
    let (_dir, mut log) = fresh(compacted());
    for key in 0..100 {
        put(&mut log, key, Some(&[key; 50]), NOW);
    }
    let before = committed(&mut log);
    let fits = |log: &Log| log.summary().segments.iter().all(|segment| segment.size <= 300);
    assert!(!fits(&log));

    compact(&mut log, CleanerBuffers { segment: 300, ..buffers(200) }, NOW).unwrap();
    assert!(fits(&log));
    assert_eq!(committed(&mut log), before);
}
