//! `zkBackup.sh` on files that do not simply continue the backup: torn, damaged, truncated, purged, or of another ensemble.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::txn::{SetDataTxn, TxnHeader};
use zk_server::store::txnlog::push_record;
use zk_server::store::{Compression, DatabaseSettings, RealDisk, Snapshots};

use super::{assert_lines, assert_refused, text, zk_backup};

pub(super) const EPOCH: i64 = 1 << 32;

/// A transaction that sets the data of `/` to its zxid.
fn record(zxid: i64, client_id: i64) -> Vec<u8> {
    let header = TxnHeader {
        client_id,
        cxid: 0,
        zxid,
        time: 0,
        op: OpCode::SetData.code(),
    };
    let data = format!("{zxid:#x}");
    let body = SetDataTxn {
        path: "/",
        data: Some(data.as_bytes()),
        version: 1,
    };
    [header.to_vec(), body.to_vec()].concat()
}

pub(super) fn log(zxids: &[i64], client_id: i64) -> Vec<u8> {
    let mut bytes = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".to_vec();
    for zxid in zxids {
        push_record(&mut bytes, &record(*zxid, client_id));
    }
    bytes
}

pub(super) fn write_snapshot(dir: &Path, zxid: i64) {
    let mut database = DatabaseSettings::default().new_database();
    database.apply_logged(&record(zxid, 1)).unwrap();
    let snapshots = Snapshots::new(Arc::new(RealDisk), dir.to_owned(), Compression::Gzip, true);
    snapshots.write(&*database.image().0).unwrap();
}

#[test]
fn zeros_before_whole_records_fail_the_backup() {
    for zeros in [1024..1536, 0..512] {
        let dir = tempfile::tempdir().unwrap();
        let (source, backup) = (dir.path().join("version-2"), dir.path().join("backup"));
        fs::create_dir(&source).unwrap();
        write_snapshot(&source, 0);
        let zxids: Vec<i64> = (EPOCH + 1..=EPOCH + 60).collect();
        let mut bytes = [log(&zxids, 1), vec![0; 4096]].concat();
        bytes[zeros].fill(0);
        fs::write(source.join("log.100000001"), bytes).unwrap();
        let done = zk_backup(&source, &["--to", text(&backup)]);
        assert_refused(done, "is damaged");
    }
}

#[test]
fn backup_never_mixes_histories() {
    let dir = tempfile::tempdir().unwrap();
    let (source, backup) = (dir.path().join("version-2"), dir.path().join("backup"));
    fs::create_dir(&source).unwrap();
    let first_log = source.join("log.100000001");
    let back_up = || zk_backup(&source, &["--to", text(&backup)]);
    let get = |at: &str| zk_backup(&backup, &["--at", at, "get", "/"]);
    assert_refused(back_up(), "has no snapshot");
    write_snapshot(&source, 0);
    let into_itself = zk_backup(&source, &["--to", text(dir.path())]);
    assert_refused(into_itself, "is the folder to back up");

    let zxids: Vec<i64> = (EPOCH + 1..=EPOCH + 6).collect();
    let whole = log(&zxids[..4], 1);
    let torn = &whole[..whole.len() - 5];
    fs::write(&first_log, torn).unwrap();
    assert_refused(back_up(), "past the end of the file");
    // A server writes into zeros that it has reserved.
    fs::write(&first_log, [torn, &[0; 4096]].concat()).unwrap();
    assert_lines(
        &back_up().success(),
        &["1 snapshot(s) and 3 transaction(s)"],
    );
    assert_lines(
        &back_up().success(),
        &["0 snapshot(s) and 0 transaction(s)"],
    );

    let mut damaged = log(&zxids, 1);
    damaged[whole.len() + 20] ^= 1;
    fs::write(&first_log, [damaged, vec![0; 4096]].concat()).unwrap();
    assert_refused(back_up(), "is damaged at offset");
    for other in [log(&zxids, 2), log(&zxids[..2], 1)] {
        fs::write(&first_log, other).unwrap();
        assert_refused(back_up(), "belongs to another ensemble");
    }
    assert_eq!(get("now").success(), "0x100000003\n");

    // A new leader does not have the third transaction.
    fs::write(source.join("log.200000001"), log(&[2 * EPOCH + 1], 1)).unwrap();
    assert_lines(&back_up().stderr, &["has dropped the transactions"]);
    assert_eq!(get("before 0x200000001").success(), "0x100000002\n");
    assert_eq!(get("now").success(), "0x200000001\n");

    // The server has purged the files that follow the backup.
    fs::remove_dir_all(&source).unwrap();
    fs::create_dir(&source).unwrap();
    write_snapshot(&source, 3 * EPOCH + 1);
    let zxids = [3 * EPOCH + 1, 3 * EPOCH + 2];
    fs::write(source.join("log.300000001"), log(&zxids, 1)).unwrap();
    assert_lines(&back_up().stderr, &["no longer has the transactions"]);
    assert_refused(get("0x200000005"), "do not have the transactions between");
    assert_refused(get("0x400000001"), "end before that zxid");
    for zxid in ["0x200000001", "0x300000001", "0x300000002"] {
        assert_eq!(get(zxid).success(), format!("{zxid}\n"));
    }
}
