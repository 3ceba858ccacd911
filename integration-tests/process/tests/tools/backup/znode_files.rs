//! `zkBackup.sh` on files that do not simply continue the backup: torn, damaged, truncated, purged, or of another ensemble.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use harness::proc::{binary, run, skipped, with_small_disk};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::txn::{SetDataTxn, TxnHeader};
use zk_service::store::txnlog::push_record;
use zk_service::store::{Compression, DatabaseSettings, RealDisk, Snapshots};

use super::{assert_lines, assert_refused, text, zk_backup};

pub(super) const EPOCH: i64 = 1 << 32;

/// A transaction that sets the data of `/` to its zxid.
fn record(zxid: i64, client_id: i64) -> Vec<u8> {
    let header = TxnHeader { client_id, cxid: 0, zxid, time: 0, op: OpCode::SetData.code() };
    let data = format!("{zxid:#x}");
    let body = SetDataTxn { path: "/", data: Some(data.as_bytes()), version: 1 };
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

/// Makes the first log of a backup look as if it was copied that long after the time of [`record`].
fn set_copy_time(backup: &Path, seconds: u64) {
    let log = fs::File::open(backup.join("version-2/log.100000001")).unwrap();
    let time = UNIX_EPOCH + Duration::from_secs(seconds);
    log.set_modified(time).unwrap();
}

#[test]
fn ensemble_restored_from_an_older_copy_leaves_the_backup_unchanged() {
    // Each case has one sign that the second transaction was committed.
    for sign in ["age", "later transaction", "snapshot", "used session"] {
        let dir = tempfile::tempdir().unwrap();
        let (source, backup) = (dir.path().join("version-2"), dir.path().join("backup"));
        fs::create_dir(&source).unwrap();
        write_snapshot(&source, 0);
        let back_up = || zk_backup(&source, &["--to", text(&backup)]);
        back_up().success();
        let header =
            |zxid, time, op: OpCode| TxnHeader { client_id: 2, cxid: 0, zxid, time, op: op.code() };
        let older = log(&[EPOCH + 1], 1);
        let mut newer = older.clone();
        let created = header(EPOCH + 2, 0, OpCode::CreateSession).to_vec();
        push_record(&mut newer, &[created, vec![0, 0, 16, 0]].concat());
        let mut last = header(EPOCH + 3, 0, OpCode::CloseSession);
        last.client_id += i64::from(sign != "used session");
        last.time += 60_000 * i64::from(sign == "later transaction");
        push_record(&mut newer, &last.to_vec());
        fs::write(source.join("log.100000001"), newer).unwrap();
        if sign == "snapshot" {
            write_snapshot(&source, EPOCH + 2);
        }
        back_up().success();
        set_copy_time(&backup, if sign == "age" { 60 } else { 1 });
        let manifest = || fs::read(backup.join("version-2/backup.json")).unwrap();
        let before = manifest();

        fs::remove_dir_all(&source).unwrap();
        fs::create_dir(&source).unwrap();
        write_snapshot(&source, 0);
        fs::write(source.join("log.100000001"), older).unwrap();
        fs::write(source.join("log.200000001"), log(&[2 * EPOCH + 1], 1)).unwrap();
        assert_refused(back_up(), "The backup is unchanged. Keep it");
        assert_eq!(manifest(), before, "{sign}");
        let verified = zk_backup(&backup, &["--verify"]).success();
        assert_lines(&verified, &["ends with zxid 0x100000003"]);
    }
}

#[test]
fn folder_of_a_kafka_backup_is_refused() {
    let (source, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    write_snapshot(source.path(), 0);
    fs::write(backup.path().join("manifest.json"), "{}").unwrap();
    let done = zk_backup(source.path(), &["--to", text(backup.path())]);
    assert_refused(done, "a backup of kafka-backup.sh");
    assert_eq!(fs::read_dir(backup.path()).unwrap().count(), 1);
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
    assert_lines(&back_up().success(), &["1 snapshot(s) and 3 transaction(s)"]);
    assert_lines(&back_up().success(), &["0 snapshot(s) and 0 transaction(s)"]);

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
    set_copy_time(&backup, 1);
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

#[test]
fn run_prints_the_time_of_the_last_transaction_even_if_it_adds_none() {
    let dir = tempfile::tempdir().unwrap();
    let (source, backup) = (dir.path().join("version-2"), dir.path().join("backup"));
    fs::create_dir(&source).unwrap();
    write_snapshot(&source, EPOCH + 1);
    fs::write(source.join("log.100000001"), log(&[EPOCH + 1], 1)).unwrap();

    for _ in 0..2 {
        let printed = zk_backup(&source, &["--to", text(&backup)]).success();
        assert_lines(&printed, &["The last transaction is of 19"]);
    }
}

#[test]
fn keep_frees_a_disk_that_had_no_room_for_the_manifest() {
    if !rustix::process::geteuid().is_root() {
        return skipped("only root can mount a small disk");
    }
    let dir = tempfile::tempdir().unwrap();
    let [source, backup, disk] = ["version-2", "backup", "disk"].map(|name| dir.path().join(name));
    fs::create_dir(&source).unwrap();
    let manifest = backup.join("version-2/backup.json");
    let mut previous = Vec::new();
    for zxid in EPOCH + 1..=EPOCH + 6 {
        let zxids = Vec::from_iter(EPOCH + 1..=zxid);
        fs::write(source.join("log.100000001"), log(&zxids, 1)).unwrap();
        write_snapshot(&source, zxid);
        previous = fs::read(&manifest).unwrap_or_default();
        zk_backup(&source, &["--to", text(&backup)]).success();
    }
    // The last run has copied its files, and could not list them.
    fs::write(&manifest, previous).unwrap();

    let script = r#"cp -a "$2" "$3/backup"; cat /dev/zero > "$3/rest"
        exec -a zk-backup "$0" --from "$1" --to "$3/backup" --keep 3"#;
    let mut command = Command::new("bash");
    command.args(["-c", script]).arg(binary("zk-server")).args([&source, &backup, &disk]);
    assert_lines(&run(with_small_disk(&disk, 2048, &command), b"").success(), &["Removed "]);
}
