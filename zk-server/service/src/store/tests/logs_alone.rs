//! Starts from logs without any snapshot.

use super::*;
use crate::store::logs_alone::predict_refusal;

/// A folder without a snapshot, with one log for each of these transactions.
fn write_logs(zxids: &[i64]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for &zxid in zxids {
        let (mut store, ..) = start(dir.path()).unwrap();
        store.append(Zxid(zxid), &record(zxid, 100)).unwrap();
        store.close().unwrap();
    }
    fs::remove_file(file(&dir, "snapshot.0")).unwrap();
    dir
}

#[track_caller]
fn assert_refused(dir: &tempfile::TempDir, why: &str) {
    assert!(predict_refusal(&RealDisk, dir.path(), dir.path()).is_some());
    // The first refusal must leave nothing that the second start accepts.
    for _ in 0..2 {
        let error = start(dir.path()).unwrap_err().to_string();
        assert!(error.starts_with("No snapshot found") && error.contains(why), "{error}");
    }
}

#[test]
fn whole_history_starts_without_a_snapshot() {
    let dir = write_logs(&[1, 2, 3]);
    assert!(predict_refusal(&RealDisk, dir.path(), dir.path()).is_none());
    let (_, model, found) = start(dir.path()).unwrap();
    assert_eq!(model.applied, [1, 2, 3]);
    assert!(found.notes[0].contains("The last transaction is 0x3"), "{:?}", found.notes);
    assert!(file(&dir, "snapshot.3").exists());
}

#[test]
fn partial_history_does_not_start_without_a_snapshot() {
    for lost in ["log.1", "log.2"] {
        let dir = write_logs(&[1, 2, 3]);
        fs::remove_file(file(&dir, lost)).unwrap();
        assert_refused(&dir, "are missing");
    }
    for (length, why) in [(0, "cut short"), (16, "is empty"), (60, "cut short")] {
        let dir = write_logs(&[1, 2]);
        let path = file(&dir, "log.2");
        fs::write(&path, &fs::read(&path).unwrap()[..length]).unwrap();
        assert_refused(&dir, why);
    }
    for (name, text, why) in [
        ("currentEpoch", "1", "member"),
        ("damaged.snapshot.9", "", "set aside"),
        ("pairing", "version 1\nid 1\nsnapshot 0\nlog 1\nend 2\n", "further files"),
        ("pairing", "version 1\nid 1\nsnapshot 1\nlog 1\nend 1\n", "further files"),
    ] {
        let dir = write_logs(&[1]);
        fs::write(file(&dir, name), text).unwrap();
        assert_refused(&dir, why);
    }
}

#[test]
fn logs_of_a_member_need_the_operators_trust() {
    let first = 0x1_0000_0001;
    let dir = write_logs(&[first]);
    assert_refused(&dir, "member");
    let trusting = StoreConfig { trust_empty_snapshot: true, ..config(dir.path()) };
    let mut store = Store::open(Arc::new(RealDisk), trusting).unwrap();
    assert_eq!(store.recover(&mut Model::default()).unwrap().zxid, Zxid(first));
}
