//! Orders to the owner of the files, on a real folder.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::super::epochs::{self, EpochFile};
use super::super::testing::record;
use super::super::txnlog::Synced;
use super::super::*;
use crate::ids::{Epoch, LinkId, Zxid};
use crate::image::Image;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::Database;

/// Runs jobs at once.
#[derive(Default)]
struct Inline {
    done: Vec<DiskDone>,
    syncs: usize,
}

impl JobRunner for Inline {
    fn start(&mut self, job: Job) {
        let (done, result) = job.run();
        result.unwrap();
        self.done.push(done);
    }
    fn finish(&mut self) {}
    fn synced(&mut self, _: &Synced, _: u64, _: bool) {
        self.syncs += 1;
    }
}

fn open(dir: &Path) -> (Worker, Loaded) {
    let config = StoreConfig { pre_alloc: 16 << 10, ..StoreConfig::new(dir) };
    let settings = DatabaseSettings { digest: true, commit_log: 10, ..DatabaseSettings::default() };
    Worker::open(Store::open(Arc::new(RealDisk), config).unwrap(), settings).unwrap()
}

fn append(zxid: i64) -> DiskOrder {
    DiskOrder::Append { zxid: Zxid(zxid), record: Bytes::from(record(zxid, 0)) }
}

fn describe(done: &DiskDone) -> String {
    match done {
        DiskDone::Logged { zxid } => format!("logged {:x}", zxid.0),
        DiskDone::SnapshotDone { zxid, ok } => format!("snapshot {:x} {ok}", zxid.0),
        DiskDone::SnapshotSaved { zxid } => format!("saved {:x}", zxid.0),
        DiskDone::Flushed => "flushed".to_owned(),
        DiskDone::EpochWritten { which, value } => format!("{which:?} {value}"),
        DiskDone::Reloaded { database } => format!("reloaded {:x}", database.last_zxid().0),
        DiskDone::LogRead { records, .. } => {
            let zxids: Vec<String> = records.iter().map(|r| format!("{:x}", r.0.0)).collect();
            format!("read {}", zxids.join(","))
        }
    }
}

fn run(worker: &mut Worker, orders: Vec<DiskOrder>) -> Vec<String> {
    let (mut beside, mut done) = (Inline::default(), Vec::new());
    worker.execute_orders(orders, &mut beside, &mut done).unwrap();
    done.extend(beside.done);
    done.iter().map(describe).collect()
}

/// A database whose last transaction has this zxid.
fn image_at(zxid: i64) -> Image {
    let mut database = Database::new(crate::tree::EphemeralTypes::default(), true);
    database.apply_logged(&record(zxid, 0)).unwrap();
    database.image()
}

fn read_log(after: i64, bytes: u64) -> DiskOrder {
    DiskOrder::ReadLog { link: LinkId(1), after: Zxid(after), bytes }
}

#[test]
fn records_are_durable_before_what_is_ordered_after_them() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    let epoch = |which, value| DiskOrder::WriteEpoch { which, value };
    let answers = run(
        &mut worker,
        vec![
            epoch(EpochFile::Accepted, Epoch(1)),
            append(0x1_0000_0001),
            append(0x1_0000_0002),
            epoch(EpochFile::Current, Epoch(1)),
            DiskOrder::Flush,
            append(0x1_0000_0003),
        ],
    );
    assert_eq!(
        answers,
        ["Accepted 1", "logged 100000002", "Current 1", "flushed", "logged 100000003"]
    );
    let (mut worker, loaded) = open(dir.path());
    assert_eq!(loaded.database.committed().max_zxid(), Some(Zxid(0x1_0000_0003)));
    assert_eq!(worker.load_epochs(loaded.found.zxid).unwrap().current, Epoch(1));
}

#[test]
fn a_death_between_transactions_and_epoch_leaves_a_folder_that_starts() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    let write = |which, value| DiskOrder::WriteEpoch { which, value };
    run(
        &mut worker,
        vec![write(EpochFile::Accepted, Epoch(3)), write(EpochFile::Current, Epoch(1))],
    );
    run(&mut worker, vec![append(0x1_0000_0001), append(0x2_0000_0001)]);
    let snap_dir = dir.path().join("version-2");
    let tmp = epochs::read_unfinished(&RealDisk, &snap_dir, EpochFile::Current);
    assert_eq!(tmp.unwrap(), Some(Epoch(2)));
    // Java 3.6 starts without this file, and not when it is behind the last transaction.
    let current = || epochs::read(&RealDisk, &snap_dir, EpochFile::Current).unwrap();
    assert_eq!(current(), None);
    let (mut worker, loaded) = open(dir.path());
    let found = worker.load_epochs(loaded.found.zxid).unwrap();
    assert_eq!((found.current, found.accepted), (Epoch(2), Epoch(3)));
    assert!(found.notes[0].contains("before it had noted the epoch"));
    assert_eq!(current(), Some(Epoch(2)));
    // Of epoch 3 there is no transaction: nothing else knows that this server was in it.
    run(&mut worker, vec![write(EpochFile::Current, Epoch(3))]);
    run(&mut worker, vec![append(0x4_0000_0001)]);
    assert_eq!(current(), Some(Epoch(3)));
}

#[test]
fn append_after_truncation_lands_behind_it() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    run(&mut worker, (1..=5).map(append).collect());
    let answers =
        run(&mut worker, vec![append(6), DiskOrder::Truncate { zxid: Zxid(3) }, append(4)]);
    assert_eq!(answers, ["logged 6", "reloaded 3", "logged 4"]);
    let (mut worker, loaded) = open(dir.path());
    assert_eq!((loaded.found.zxid.0, loaded.found.replayed), (4, 4));
    // a transaction that this server never had: what is left is older
    let answers = run(
        &mut worker,
        vec![append(0x2_0000_0001), DiskOrder::Truncate { zxid: Zxid(0x1_0000_0009) }],
    );
    assert_eq!(answers, ["logged 200000001", "reloaded 4"]);
    // back to the very beginning
    let answers = run(&mut worker, vec![DiskOrder::Truncate { zxid: Zxid(0) }]);
    assert_eq!(answers, ["reloaded 0"]);
    run(&mut worker, vec![append(0x3_0000_0001)]);
    assert_eq!(open(dir.path()).1.found.zxid.0, 0x3_0000_0001);
}

#[test]
fn a_cut_below_the_oldest_snapshot_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    run(&mut worker, vec![DiskOrder::SaveSnapshot(image_at(7))]);
    std::fs::remove_file(dir.path().join("version-2/snapshot.0")).unwrap();
    let orders = vec![DiskOrder::Truncate { zxid: Zxid(5) }];
    let result = worker.execute_orders(orders, &mut Inline::default(), &mut Vec::new());
    assert_matches!(result, Err(StoreError::CannotCut { .. }));
}

#[test]
fn a_leaders_state_takes_the_place_of_what_was_there() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    run(&mut worker, (1..=9).map(append).collect());
    let answers = run(&mut worker, vec![DiskOrder::SaveSnapshot(image_at(5)), append(6)]);
    assert_eq!(answers, ["saved 5", "logged 6"]);
    let found = open(dir.path()).1.found;
    assert_eq!((found.zxid.0, found.replayed), (6, 1));
}

#[test]
fn log_without_a_digest_is_not_sent_as_the_past_of_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    run(&mut worker, (1..=9).map(append).collect());
    run(&mut worker, vec![DiskOrder::SaveSnapshot(image_at(5)), append(6)]);
    assert_eq!(run(&mut worker, vec![read_log(3, 1000)]), ["read "]);
    assert!(dir.path().join("version-2/dropped.log.1").exists());
}

#[test]
fn a_state_that_was_being_installed_is_installed_by_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    run(&mut worker, (1..=9).map(append).collect());
    let image = image_at(5);
    let snapshots = worker.store().snapshots();
    snapshots.write_named(&*image.0, names::INSTALLING).unwrap();
    let (_, loaded) = open(dir.path());
    assert_eq!((loaded.found.zxid.0, loaded.found.replayed), (5, 0));
    assert_eq!(open(dir.path()).1.found.zxid.0, 5);
}

#[test]
fn the_log_is_read_whole_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    let none = "read ".to_owned();
    let first: Vec<_> = (0x1_0000_0001..=0x1_0000_0003).map(append).collect();
    run(&mut worker, first);
    run(&mut worker, vec![DiskOrder::Roll, append(0x2_0000_0001)]);
    let mut read = |after, bytes| run(&mut worker, vec![read_log(after, bytes)]).remove(0);
    assert_eq!(read(0x1_0000_0002, 1000), "read 100000002,100000003,200000001");
    // one that this server does not have
    assert_eq!(read(0x1_0000_0009, 1000), "read 100000003,200000001");
    assert_eq!(read(0, 1000), none, "before the first log");
    assert_eq!(read(0x1_0000_0001, 100), none, "more than allowed");
    // a leader's snapshot: 4 to 8 of the first epoch are in no log
    run(
        &mut worker,
        vec![
            DiskOrder::Truncate { zxid: Zxid(0x1_0000_0003) },
            DiskOrder::SaveSnapshot(image_at(0x1_0000_0008)),
            append(0x2_0000_0001),
        ],
    );
    let answers = run(&mut worker, vec![read_log(0x1_0000_0002, 1000)]);
    assert_eq!(answers[0], none);
    let answers = run(&mut worker, vec![read_log(0x2_0000_0001, 1000)]);
    assert_eq!(answers[0], "read 200000001");
}

/// The newest log and the only snapshot are damaged: a server alone refuses them, a member begins without,
/// keeps its promise, and has the leader's state from then on.
#[test]
fn a_damaged_member_is_refilled() {
    let dir = tempfile::tempdir().unwrap();
    let files = dir.path().join("version-2");
    let (mut worker, _) = open(dir.path());
    worker.load_epochs(Zxid(0)).unwrap();
    run(&mut worker, vec![append(1), append(2), append(3)]);
    worker.close().unwrap();
    epochs::write(&RealDisk, &files, EpochFile::Accepted, Epoch(7)).unwrap();
    for name in ["log.1", "snapshot.0"] {
        let path = files.join(name);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[1] ^= 4;
        std::fs::write(path, bytes).unwrap();
    }
    let store = || Store::open(Arc::new(RealDisk), StoreConfig::new(dir.path())).unwrap();
    let settings = DatabaseSettings::default();
    let refused = Worker::open(store(), settings).unwrap_err();
    assert_matches!(refused, StoreError::DamagedSnapshot { .. }, "{refused}");
    // As often as it starts, until it has something better.
    for _ in 0..2 {
        let (mut worker, loaded) = Worker::open_member(store(), settings).unwrap();
        assert!(loaded.damage.is_some());
        assert_eq!(loaded.database.last_zxid(), Zxid(-1));
        assert_eq!(worker.load_epochs(Zxid(-1)).unwrap().accepted, Epoch(7));
        assert!(files.join("log.1").exists());
    }
    let (mut worker, _) = Worker::open_member(store(), settings).unwrap();
    let zxid = 0x7_0000_0002;
    let done = run(&mut worker, vec![DiskOrder::SaveSnapshot(image_at(zxid)), append(zxid + 1)]);
    assert_eq!(done, ["saved 700000002", "logged 700000003"]);
    worker.close().unwrap();
    let (mut worker, loaded) = Worker::open(store(), settings).unwrap();
    assert_eq!(loaded.found.zxid, Zxid(zxid + 1));
    assert_eq!(worker.load_epochs(loaded.found.zxid).unwrap().accepted, Epoch(7));
    for name in ["damaged.log.1", "damaged.snapshot.0"] {
        assert!(files.join(name).exists(), "{name}");
    }
}

#[test]
fn one_sync_covers_no_more_than_a_start_repairs() {
    let dir = tempfile::tempdir().unwrap();
    let (mut worker, _) = open(dir.path());
    let done = run(&mut worker, (1..=2001).map(append).collect());
    assert_eq!(done, ["logged 3e8", "logged 7d0", "logged 7d1"]);
}
