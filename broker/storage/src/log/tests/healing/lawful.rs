//! Logs that look damaged although they are not.

use std::io::Write;

use super::*;

fn batch_with_value(value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW, None, Some(value), std::iter::empty());
    builder.build().unwrap()
}

fn append_to_last_segment(replica: &Replica, bytes: &[u8]) {
    let path = replica.path(replica.log.state().segments.active_index(), ".log");
    OpenOptions::new().append(true).open(path).unwrap().write_all(bytes).unwrap();
}

#[test]
fn large_batch_before_preallocated_zeros_survives_a_crash() {
    let mut history = History::plain(1);
    history.add(batch_with_value(&vec![0; 9 << 20]), 1);
    let mut replica = Replica::new(&history, LogConfig { segment_bytes: 1 << 30, ..config() });
    append_to_last_segment(&replica, &[0; 4096]);

    replica.open_again(false, false);
    assert_eq!(replica.log.log_end(), history.end);
}

#[test]
fn batch_inside_a_torn_record_does_not_enter_the_log() {
    let history = History::plain(1);
    let mut replica = Replica::new(&history, config());
    let inner = &History::plain(50).batches[40];
    let mut torn = batch_with_value(&[inner, &[7; 100][..]].concat());
    set_base_offset(&mut torn, history.end);
    append_to_last_segment(&replica, &torn[..torn.len() - 50]);

    replica.open_again(false, true);
    assert_eq!(replica.log.log_end(), history.end);
    assert!(!replica.log.has_damage());
}

#[test]
fn truncation_in_a_gap_of_compaction_is_not_damage() {
    let mut history = History::plain(3);
    history.batches.remove(1);
    let mut replica = Replica::new(&history, LogConfig { compact: true, ..config() });
    replica.log.set_cleaned_to(Some(4));
    truncate_to(&mut replica.log, 4, NOW).unwrap();
    assert_eq!((replica.scrub(), replica.log.log_end()), (0, 4));

    replica.log.roll(4, NOW).unwrap();
    replica.catch_up(&history);
    assert_eq!((replica.scrub(), replica.rows().len()), (0, 4));
}

#[test]
fn formerly_compacted_log_without_checkpoints_survives_a_crash() {
    // Apache's cleaner has removed the end of the first segment, and one batch of the second.
    let history = History::plain(10);
    let dir = tempfile::tempdir().unwrap();
    for (base, kept) in [(0, [0, 1, 2]), (12, [6, 8, 9])] {
        let bytes = kept.map(|index: usize| history.batches[index].clone()).concat();
        std::fs::write(dir.path().join(segment::file_name(base, ".log")), bytes).unwrap();
    }

    let after_crash = LoadOptions { clean: false, whole: false, ..options(config()) };
    let log = open_log(dir.path(), after_crash).unwrap();
    let mut replica = Replica { dir, log, now_ms: NOW, spare_bytes: u64::MAX };
    replica.log.set_high_watermark(history.end);
    assert_eq!(replica.scrub(), 0);
    assert_eq!(replica.rows().len(), 12);
}

#[test]
fn index_of_aborts_that_another_broker_has_rebuilt_is_no_damage() {
    let mut history = History::plain(1);
    history.add_records(Some(7));
    history.add_marker(7, false);
    (0..20).for_each(|_| history.add_records(None));

    for (rebuilt, findings) in [(&[".txnindex", ".index"][..], 0), (&[], 1)] {
        let mut replica = Replica::new(&history, config());
        let expected = replica.rows();
        replica.restart(|replica| {
            // Brokers differ in an entry's last field, the last stable offset.
            flip_bit(&replica.path(0, ".txnindex"), 33, 0);
            let later = std::time::SystemTime::now() + std::time::Duration::from_mins(1);
            for suffix in [".txnindex", ".index"] {
                let time = if rebuilt.contains(&suffix) { later } else { std::time::UNIX_EPOCH };
                std::fs::File::open(replica.path(0, suffix)).unwrap().set_modified(time).unwrap();
            }
        });
        assert_eq!(replica.scrub(), findings);
        assert_eq!(replica.rows(), expected);
    }
}
