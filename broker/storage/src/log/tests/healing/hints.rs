//! Wrong indexes, checkpoints and snapshots: they hide, show and delete no record, and no segment is written for them.

use std::os::unix::fs::MetadataExt;

use broker_common::names::TopicPartition;

use super::super::compaction::{RETENTION, compacted};
use super::*;
use crate::log::state::epoch;

fn aborts_and_commits() -> History {
    let mut history = History::default();
    for round in 0..9 {
        history.add_records(Some(7));
        history.add_records(None);
        history.add_marker(7, round % 3 == 1);
    }
    history
}

#[test]
fn damaged_index_is_written_again_without_its_segment() {
    let history = aborts_and_commits();
    for (suffix, position) in [(".index", 7), (".timeindex", 6), (".txnindex", 9)] {
        for fault in ["bit", "sector", "file"] {
            let mut replica = Replica::new(&history, config());
            let expected = replica.rows();
            let path = replica.path(0, suffix);
            let intact = std::fs::read(&path).unwrap();
            let inode = replica.path(0, ".log").metadata().unwrap().ino();
            match fault {
                "bit" => flip_bit(&path, position, 2),
                "sector" => simulated_sectors::set_unreadable(&path, 0).unwrap(),
                _ => std::fs::remove_file(&path).unwrap(),
            }

            // The disk has less room than the repair of a segment leaves free.
            assert_eq!(replica.scrub(), 1, "{suffix}, {fault}");
            file::crash::set_disk_full(true);
            replica.heal(&mut []);
            file::crash::set_disk_full(false);

            assert_eq!(std::fs::read(&path).unwrap(), intact, "{suffix}, {fault}");
            assert_eq!(replica.path(0, ".log").metadata().unwrap().ino(), inode);
            assert_eq!(replica.rows(), expected);
            assert!(replica.scrub() == 0 && !replica.log.has_damage());
            simulated_sectors::clear();
        }
    }
}

#[test]
fn wrong_index_of_aborts_misleads_neither_a_reader_nor_the_cleaner() {
    let mut history = History::default();
    for is_commit in [true, false] {
        history.put(Some(7), "balance", Some(if is_commit { "committed" } else { "aborted" }));
        history.add_marker(7, is_commit);
    }
    history.pad(20);

    for byte in 0..=AbortedTxn::BYTES {
        for has_attributes in [true, false] {
            let mut replica = Replica::new(&history, compacted());
            let expected = replica.table();
            replica.restart(|replica| {
                let path = replica.path(0, ".txnindex");
                if byte < AbortedTxn::BYTES {
                    flip_bit(&path, byte as u64, 1)
                } else {
                    std::fs::remove_file(path).unwrap()
                }
                if !has_attributes {
                    replica.lose_attributes()
                }
            });

            // Either of the two may be the first to meet the index.
            if has_attributes == (byte % 2 == 0) {
                assert_eq!(replica.table(), expected, "byte {byte}");
                replica.heal(&mut []);
            }
            replica.compact();
            assert_eq!(replica.table(), expected, "byte {byte}");
        }
    }
}

#[test]
fn reader_gets_only_committed_records_whichever_bit_of_the_offset_index_flips() {
    let mut history = History::default();
    for _ in 0..5 {
        history.add_records(None);
        history.add_records(Some(7));
        history.add_marker(7, false);
    }
    // A transaction begins after the last entry of the first segment, and stays open.
    for producer in [None, Some(7), None] {
        history.add_records(producer);
    }
    let config = LogConfig { segment_bytes: 4000, index_interval_bytes: 600, ..config() };

    // The index has five entries.
    for byte in 0..5 * 8 {
        for bit in 0..8 {
            let mut replica = Replica::new(&history, config.clone());
            let expected = replica.rows();
            // After this read, the checked batches reach beyond each fetch.
            replica.log.read(0, 1 << 20, Isolation::LogEnd, true, Disk::Wait).unwrap();
            flip_bit(&replica.path(0, ".index"), byte, bit);

            let (rows, error) = replica.consume(0);
            assert!(expected.starts_with(&rows), "byte {byte}, bit {bit}");
            assert!(error.is_some() || rows == expected, "byte {byte}, bit {bit}");
        }
    }
}

#[test]
fn transaction_stays_open_if_a_clean_stop_has_left_no_snapshot() {
    let mut history = History::default();
    history.add_records(Some(7));
    let mut replica = Replica::new(&history, config());
    replica.restart(|replica| {
        let name = segment::file_name(history.end, ".snapshot");
        std::fs::remove_file(replica.dir.path().join(name)).unwrap();
    });
    assert_eq!(replica.log.offsets().last_stable, 0);

    history.add_marker(7, false);
    replica.catch_up(&history);
    assert!(replica.rows().is_empty());
}

#[test]
fn reader_waits_for_the_index_if_an_unverified_marker_is_far() {
    let mut history = History::default();
    history.put(Some(7), "aborted", Some("value"));
    (0..6).for_each(|_| history.put(None, "large", Some(&"x".repeat(500_000))));
    history.add_marker(7, false);
    let mut replica = Replica::new(&history, LogConfig { segment_bytes: 2 << 20, ..config() });
    let expected = replica.rows();

    replica.restart(|replica| {
        replica.lose_attributes();
        std::fs::remove_file(replica.path(1, ".txnindex")).unwrap();
    });
    for _ in 0..2 {
        assert!(replica.rows().is_empty());
        assert!(replica.rows() == expected, "a read looks further while the index does not come");
        replica.heal(&mut []);
    }
    assert!(replica.rows() == expected);
}

#[test]
fn read_that_begins_at_an_unverified_abort_marker_lists_its_transaction() {
    let mut history = History::default();
    for _ in 0..2 {
        history.put(Some(7), "aborted", Some("value"));
        history.add_marker(7, false);
    }
    let mut replica = Replica::new(&history, config());
    replica.restart(|replica| replica.lose_attributes());

    let plan = replica.log.read(1, 1 << 20, Isolation::TxnCommitted, true, Disk::Wait).unwrap();
    let markers: Vec<i64> = plan.aborted.unwrap().iter().map(|txn| txn.last_offset).collect();
    assert_eq!(markers, [1, 3]);
}

#[test]
fn time_index_without_its_end_expires_no_record() {
    let mut replica = Replica::new(&History::plain(20), config());
    let newest = replica.log.newest_ms(0).unwrap();
    replica.restart(|replica| {
        OpenOptions::new()
            .write(true)
            .open(replica.path(0, ".timeindex"))
            .unwrap()
            .set_len(12)
            .unwrap();
    });
    assert_eq!(replica.log.newest_ms(0).unwrap(), newest);
}

#[test]
fn checkpoint_with_a_changed_digit_is_not_believed() {
    let dir = tempfile::tempdir().unwrap();
    let offsets = [(TopicPartition::new("t", 0), 10)].into();
    let size = checkpoint::write_offsets(dir.path(), checkpoint::LOG_START, &offsets).unwrap();

    flip_bit(&dir.path().join(checkpoint::LOG_START), size as u64 - 3, 3);
    assert!(checkpoint::read_offsets(dir.path(), checkpoint::LOG_START).unwrap().is_err());
}

#[test]
fn lost_file_of_epochs_is_derived_again() {
    let mut history = History::plain(10);
    history.begin_epoch();
    history.add_records(None);
    let [mut replica, peer] = pair(&history);

    replica.restart(|replica| std::fs::remove_file(replica.dir.path().join(epoch::FILE)).unwrap());
    assert_eq!(replica.log.leader_epochs(), peer.log.leader_epochs());
}

#[test]
fn cleaner_checkpoint_that_is_too_high_brings_back_no_key() {
    let mut history = History::default();
    history.put(None, "leaver", Some("address"));
    history.put(None, "leaver", None);
    history.pad(30);
    let mut replica = Replica::new(&history, compacted());
    replica.log.set_cleaned_to(Some(replica.base_of(1)));

    for _ in 0..3 {
        history.pad(20);
        replica.catch_up(&history);
        replica.now_ms += RETENTION;
        replica.compact();
        assert!(!replica.table().contains_key(&b"leaver"[..]));
    }
}

#[test]
fn snapshot_whose_marker_is_compacted_away_opens_no_transaction() {
    let mut history = History::default();
    history.put(Some(7), "aborted", Some("value"));
    history.add_keys(0..20);
    history.add_marker(7, false);
    history.put(Some(7), "committed", Some("value"));
    history.add_marker(7, true);
    history.put(None, "committed", Some("again"));
    let mut replica = Replica::new(&history, compacted());
    replica.log.expire_producers(i64::MAX);
    replica.remove_tombstones(&mut history);

    replica.restart(|replica| {
        let kept = replica.path(1, ".snapshot");
        let names = file::list(replica.dir.path(), false).unwrap();
        let snapshots = names
            .iter()
            .filter(|name| name.ends_with(".snapshot"))
            .map(|name| replica.dir.path().join(name));
        snapshots.filter(|path| *path != kept).for_each(|path| flip_bit(&path, 3, 0));
    });
    assert_eq!(replica.log.last_stable(), history.end);
}
