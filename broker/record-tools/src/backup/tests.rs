//! A small backup, cut at every byte and with every bit flipped.
#![allow(clippy::disallowed_methods, reason = "a test with files")]

use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};

use proto::records::{
    Batch, BatchBuilder, BatchHeader, BatchOptions, EndTxnMarker, control_batch, set_base_offset,
    set_leader_epoch,
};

use super::manifest::{Backup, Partition, Topic};
use super::reader::Reader;
use super::segments::Writer;
use super::{salvage, verify};

/// Writes a partition with a gap, rising epochs, two segments, deleted records and an open transaction.
fn write_backup(dir: &Path) {
    let mut backup = Backup::open_to_write(dir).unwrap();
    backup.begin_run().unwrap();
    let mut topic = Topic {
        name: "t".to_owned(),
        generation: 1,
        id: Some("QC2J3VuwQ1Wy_w4Lth3wdg".to_owned()),
        ..Topic::default()
    };
    let folder = backup.partition_dir(&topic, 0);
    let mut writer = Writer::open(&folder, Partition::default(), topic.id.as_deref()).unwrap();
    for (base_offset, epoch) in [(0, 0), (16, 2), (64, 7), (1 << 32, 7)] {
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset,
            producer_id: 5,
            producer_epoch: 0,
            base_sequence: 0,
            transactional: base_offset >= 64,
            ..BatchOptions::default()
        });
        builder.append(1_000, None, Some(b"value"), [].into_iter());
        let mut bytes = builder.build().unwrap();
        set_leader_epoch(&mut bytes, epoch);
        writer.append(&Batch::first(&bytes).unwrap().unwrap()).unwrap();
    }
    writer.partition.deleted_below = 16;
    topic.partitions.push(writer.finish(&mut backup.unsynced).unwrap());
    backup.put_topic(topic);
    backup.end_run(true).unwrap();
}

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|one| files(&one.unwrap().path())).collect(),
        Err(_) => vec![path.to_owned()],
    }
}

fn is_verified(dir: &Path) -> bool {
    Backup::open_to_read(dir).is_ok_and(|mut backup| verify::run(&mut backup).is_ok())
}

#[test]
fn every_cut_flip_and_missing_file_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_backup(dir);
    let files = files(dir);
    assert_eq!(files.len(), 6, "{files:?}");
    for path in files {
        assert!(is_verified(dir));
        let whole = fs::read(&path).unwrap();
        // The last newline of the manifest has no meaning.
        let size = whole.len() - usize::from(path.ends_with("manifest.json"));
        for at in 0..size {
            fs::write(&path, &whole[..at]).unwrap();
            assert!(!is_verified(dir), "{path:?} cut at {at}");
            for bit in 0..8 {
                let mut flipped = whole.clone();
                flipped[at] ^= 1 << bit;
                fs::write(&path, flipped).unwrap();
                assert!(!is_verified(dir), "{path:?}, bit {bit} of byte {at}");
            }
        }
        fs::remove_file(&path).unwrap();
        assert!(!is_verified(dir), "{path:?} is missing");
        fs::write(&path, whole).unwrap();
    }
}

#[test]
fn flipped_bit_costs_a_restore_at_most_its_batch() {
    let dir = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
    let mut writer = Writer::open(&from, Partition::default(), None).unwrap();
    let mut batches = Vec::new();
    for base_offset in 0..3 {
        let mut builder =
            BatchBuilder::new(BatchOptions { base_offset, ..BatchOptions::default() });
        builder.append(base_offset, None, Some(b"value"), [].into_iter());
        let bytes = builder.build().unwrap();
        writer.append(&Batch::first(&bytes).unwrap().unwrap()).unwrap();
        batches.push(bytes);
    }
    let partition = writer.finish(&mut Default::default()).unwrap();

    for bit in 0..batches.concat().len() * 8 {
        let mut bytes = batches.concat();
        bytes[bit / 8] ^= 1 << (bit % 8);
        fs::write(&files(&from)[0], bytes).unwrap();
        let salvaged = salvage::copy_intact(&from, &partition, 0, &to).unwrap();

        let mut reader = Reader::open(&to, &salvaged).unwrap();
        for (offset, whole) in (0..).zip(&batches) {
            if salvaged.missed.iter().any(|lost| lost.contains(&offset)) {
                assert_eq!(offset as usize, bit / 8 / whole.len(), "bit {bit}");
            } else {
                assert_eq!(reader.next_batch().unwrap().unwrap().bytes, whole, "bit {bit}");
            }
        }
    }
}

#[test]
fn later_marker_does_not_commit_a_transaction_whose_abort_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
    let records = |producer_id| {
        let options = BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            transactional: true,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(0, None, Some(b"value"), [].into_iter());
        builder.build().unwrap()
    };
    let marker =
        |commit| control_batch(EndTxnMarker { commit, coordinator_epoch: 0 }, 0, 2, 0).unwrap();

    let mut batches = [records(1), records(2), marker(false), records(2), marker(true)];
    let mut writer = Writer::open(&from, Partition::default(), None).unwrap();
    for (offset, bytes) in (0..).zip(&mut batches) {
        set_base_offset(bytes, offset);
        writer.append(&Batch::first(bytes).unwrap().unwrap()).unwrap();
    }
    let partition = writer.finish(&mut Default::default()).unwrap();

    *batches[2].last_mut().unwrap() ^= 1;
    fs::write(super::segments::segment_path(&from, 0), batches.concat()).unwrap();
    salvage::copy_intact(&from, &partition, 0, &to).unwrap();

    let mut abort = marker(false);
    set_base_offset(&mut abort, 4);
    assert!(fs::read(super::segments::segment_path(&to, 0)).unwrap().ends_with(&abort));
}

#[test]
fn interrupted_run_leaves_previous_backup_complete() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_backup(dir);
    let mut backup = Backup::open_to_write(dir).unwrap();
    backup.begin_run().unwrap();
    let topic = backup.manifest.topics[0].clone();
    let folder = backup.partition_dir(&topic, 0);
    drop(Writer::open(&folder, topic.partitions[0].clone(), None).unwrap());
    drop(backup);
    assert_eq!(files(dir).len(), 5, "the closing segment is gone");
    assert!(is_verified(dir));
}

#[test]
fn interrupted_first_run_is_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    Backup::open_to_write(dir.path()).unwrap().begin_run().unwrap();
    let refused = verify::run(&mut Backup::open_to_read(dir.path()).unwrap()).unwrap_err();
    assert_matches!(refused, super::error::BackupError::Incomplete { .. }, "{refused}");
}

#[test]
fn nothing_is_cut_if_the_manifest_counts_other_segments() {
    let dir = tempfile::tempdir().unwrap();
    write_backup(dir.path());
    let backup = Backup::open_to_write(dir.path()).unwrap();
    let topic = &backup.manifest.topics[0];
    let folder = backup.partition_dir(topic, 0);
    fs::rename(folder.join(format!("{:020}.log", 0)), folder.join(format!("{}.log", i64::MAX)))
        .unwrap();
    let before = files(dir.path());
    assert!(Writer::open(&folder, topic.partitions[0].clone(), None).is_err());
    assert_eq!(files(dir.path()), before);
}

#[test]
fn folder_that_is_not_only_a_backup_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    write_backup(dir.path());
    let refusal = |dir: &Path| Backup::open_to_write(dir).unwrap_err().to_string();
    assert!(refusal(&dir.path().join("logs")).contains("has files, but no manifest.json"));
    fs::write(dir.path().join("logs/meta.properties"), "").unwrap();
    assert!(refusal(dir.path()).contains("A broker has used"));
}

#[test]
fn topic_in_other_case_is_refused_where_case_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    write_backup(dir.path());
    let backup = Backup::open_to_write(dir.path()).unwrap();
    assert!(backup.check_name_is_distinct("T").is_ok());
    // as such a file system answers
    std::os::unix::fs::symlink("manifest.json", dir.path().join("MANIFEST.JSON")).unwrap();
    assert!(backup.check_name_is_distinct("T").is_err());
    assert!(backup.check_name_is_distinct("t").is_ok());
}

#[test]
fn only_traces_of_compaction_excuse_another_last_batch() {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..2 {
        builder.append(1_000, None, Some(b"value"), [].into_iter());
    }
    let bytes = builder.build().unwrap();
    let (batch, mut partition) = (Batch::first(&bytes).unwrap().unwrap(), Partition::default());
    partition.count(&batch, 0);
    let other = BatchHeader { crc: !batch.header.crc, ..batch.header };
    for (found, is_confirmed) in [
        (batch.header, true),
        (other, false),
        (BatchHeader { offset: 1, ..other }, false),
        (BatchHeader { offset: 2, ..other }, true),
        (BatchHeader { count: 1, ..other }, true),
        (BatchHeader { count: 1, leader_epoch: 9, ..other }, false),
    ] {
        assert_eq!(
            partition.tail.unwrap().is_confirmed_by(&found, false),
            is_confirmed,
            "{found:?}"
        );
    }
}
