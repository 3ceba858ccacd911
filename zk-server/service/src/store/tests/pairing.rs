//! Starts with a `dataDir` and a `dataLogDir` that do not belong together.

use std::assert_matches;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use super::super::disk::{Access, DirEntry, Disk, DiskFile};
use super::super::error::Mismatch;
use super::super::testing::{Model, record};
use super::super::*;
use crate::ids::Zxid;

struct Machine {
    _dir: tempfile::TempDir,
    data: PathBuf,
    logs: PathBuf,
}

impl Machine {
    /// Returns a machine that has logged the transactions 1 to 3.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let machine =
            Self { data: dir.path().join("data"), logs: dir.path().join("logs"), _dir: dir };
        machine.log(1..=3).close().unwrap();
        machine
    }

    fn open(&self) -> Store {
        self.open_on(Arc::new(RealDisk))
    }

    fn open_on(&self, disk: Arc<dyn Disk>) -> Store {
        static NEXT_ID: AtomicI64 = AtomicI64::new(1);
        let config = StoreConfig {
            log_dir: self.logs.clone(),
            pre_alloc: 0,
            pairing_id: NEXT_ID.fetch_add(1, Ordering::AcqRel),
            ..StoreConfig::new(&self.data)
        };
        Store::open(disk, config).unwrap()
    }

    fn start(&self) -> Result<i64, StoreError> {
        self.open().recover(&mut Model::default()).map(|found| found.zxid.0)
    }

    fn log(&self, zxids: std::ops::RangeInclusive<i64>) -> Store {
        let mut store = self.open();
        store.recover(&mut Model::default()).unwrap();
        for zxid in zxids {
            store.append(Zxid(zxid), &record(zxid, 0)).unwrap();
        }
        store.sync().unwrap();
        store
    }

    #[track_caller]
    fn assert_refused(&self, expected: Mismatch) {
        for _ in 0..2 {
            let error = self.start().unwrap_err();
            assert_matches!(error, StoreError::Unpaired { mismatch, .. } if mismatch == expected,
                "{error}");
        }
    }
}

type Image = Vec<(std::ffi::OsString, Vec<u8>)>;

fn copy(dir: &Path) -> Image {
    let files = fs::read_dir(dir.join("version-2")).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
}

/// Gives a folder other files, and returns those that it had.
fn mount(dir: &Path, image: &Image) -> Image {
    let (former, dir) = (copy(dir), dir.join("version-2"));
    fs::remove_dir_all(&dir).unwrap();
    fs::create_dir(&dir).unwrap();
    for (name, bytes) in image {
        fs::write(dir.join(name), bytes).unwrap();
    }
    former
}

#[test]
fn wrong_disk_is_refused_until_the_right_one_returns() {
    let (machine, other) = (Machine::new(), Machine::new());
    let (old_data, old_logs) = (copy(&machine.data), copy(&machine.logs));
    let mut store = machine.log(4..=5);
    let within_last_log = copy(&machine.logs);
    store.append(Zxid(6), &record(6, 0)).unwrap();
    store.snapshots().write(&Model::at(4, 1)).unwrap();
    store.close().unwrap();
    for (dir, image, mismatch) in [
        (&machine.logs, Image::new(), Mismatch::MissingLogs),
        (&machine.logs, old_logs, Mismatch::MissingLogs),
        (&machine.logs, within_last_log, Mismatch::MissingLogs),
        (&machine.logs, copy(&other.logs), Mismatch::OtherServer),
        (&machine.data, Image::new(), Mismatch::NoSnapshots),
        (&machine.data, old_data, Mismatch::OlderSnapshots),
        (&machine.data, copy(&other.data), Mismatch::OtherServer),
    ] {
        let own = mount(dir, &image);
        machine.assert_refused(mismatch);
        mount(dir, &own);
        assert_eq!(machine.start().unwrap(), 6);
    }
}

#[test]
fn snapshot_of_a_replaced_history_is_not_combined_with_later_logs() {
    let machine = Machine::new();
    let mut store = machine.log(4..=5);
    store.snapshots().write(&Model::at(4, 1)).unwrap();
    store.close().unwrap();
    let replaced = copy(&machine.data);
    store.truncate(Zxid(3)).unwrap();
    drop(store);
    machine.log(4..=6).close().unwrap();
    let own = mount(&machine.data, &replaced);
    machine.assert_refused(Mismatch::OtherServer);
    mount(&machine.data, &own);
    assert_eq!(machine.start().unwrap(), 6);
}

#[test]
fn removed_pairing_accepts_a_lost_disk_and_never_mixes_it_in_later() {
    let machine = Machine::new();
    let own = mount(&machine.logs, &Image::new());
    fs::remove_file(machine.data.join("version-2/pairing")).unwrap();
    assert_eq!(machine.start().unwrap(), 0);
    machine.log(1..=1).close().unwrap();
    mount(&machine.logs, &own);
    machine.assert_refused(Mismatch::OtherServer);
    assert_eq!(copy(&machine.logs).len(), own.len());
}

#[test]
fn interrupted_refill_never_starts_from_the_older_snapshot() {
    let machine = Machine::new();
    mount(&machine.logs, &Image::new());
    let data = machine.data.join("version-2");
    fs::write(data.join("acceptedEpoch"), "1").unwrap();
    let mut store = machine.open();
    let error = store.recover(&mut Model::default()).unwrap_err();
    assert!(store.wait_for_refill(&error).unwrap());

    // A folder in its place makes the write of the snapshot fail.
    let obstacle = data.join("writing.snapshot.9");
    fs::create_dir(&obstacle).unwrap();
    assert!(store.install_snapshot(&Model::at(9, 1).image()).is_err());
    fs::remove_dir(obstacle).unwrap();
    machine.assert_refused(Mismatch::MissingLogs);

    store.snapshots().write_named(&Model::at(9, 1), names::REFILLING).unwrap();
    for _ in 0..2 {
        assert_eq!(machine.start().unwrap(), 9);
    }
}

#[test]
fn moved_and_restored_files_start() {
    let mut machine = Machine::new();
    let (data, logs) = (machine.data.join("version-2"), machine.logs.join("version-2"));
    // Only the logs move to a new disk.
    fs::remove_file(logs.join("pairing")).unwrap();
    assert_eq!(machine.start().unwrap(), 3);
    // An operator goes back to older files.
    let mut store = machine.log(4..=5);
    store.snapshots().write(&Model::at(5, 1)).unwrap();
    store.close().unwrap();
    fs::remove_file(data.join("snapshot.5")).unwrap();
    fs::remove_file(logs.join("log.4")).unwrap();
    machine.assert_refused(Mismatch::RolledBack);
    fs::remove_file(data.join("pairing")).unwrap();
    assert_eq!(machine.start().unwrap(), 3);
    // The line dataLogDir is removed, first without moving the logs.
    machine.logs = machine.data.clone();
    machine.assert_refused(Mismatch::MissingLogs);
    fs::rename(logs.join("log.1"), data.join("log.1")).unwrap();
    assert_eq!(machine.start().unwrap(), 3);
    assert!(!data.join("pairing").exists());
}

#[test]
fn unreadable_pairing_is_refused_until_it_is_removed() {
    let machine = Machine::new();
    let path = machine.data.join("version-2/pairing");
    fs::write(&path, "version 1\nid").unwrap();
    assert_matches!(machine.start(), Err(StoreError::BadPairing { .. }));
    fs::remove_file(path).unwrap();
    assert_eq!(machine.start().unwrap(), 3);
}

#[test]
fn purge_keeps_the_logs_of_another_server() {
    let (machine, other) = (Machine::new(), Machine::new());
    other.log(4..=5).close().unwrap();
    for zxid in 7..=9 {
        machine.open().snapshots().write(&Model::at(zxid, 1)).unwrap();
    }
    mount(&machine.logs, &copy(&other.logs));
    let refused = machine.open().purge(3, &mut |_| {});
    assert_matches!(refused, Err(StoreError::Unpaired { .. }));
    assert!(machine.logs.join("version-2/log.1").exists());
}

#[test]
fn truncation_keeps_the_bytes_behind_a_damaged_record() {
    let machine = Machine::new();
    let path = machine.logs.join("version-2/log.1");
    let mut store = machine.log(4..=4);
    let mut bytes = fs::read(&path).unwrap();
    let (length, record_len) = (bytes.len(), (bytes.len() - 16) / 3);
    bytes[length - 3] ^= 1;
    fs::write(&path, &bytes).unwrap();
    store.truncate(Zxid(1)).unwrap();
    let at = 16 + record_len;
    assert_eq!(
        fs::read(path.with_file_name(format!("dropped.log.1.at.{at}"))).unwrap(),
        bytes[at..]
    );
    assert_eq!(machine.start().unwrap(), 1);
}

#[test]
fn commits_continue_when_the_disk_of_the_snapshots_fails() {
    let machine = Machine::new();
    let mut store = machine.log(4..=4);
    fs::rename(&machine.data, machine.data.with_file_name("unplugged")).unwrap();
    store.roll().unwrap();
    store.append(Zxid(5), &record(5, 0)).unwrap();
    assert_eq!(store.sync().unwrap().zxid, Some(Zxid(5)));
}

/// Fails the syncs of one folder while the flag is set. A rename in it is then visible, but not confirmed.
#[derive(Debug)]
struct FailingFolder(PathBuf, AtomicBool);

impl Disk for FailingFolder {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.create(path)
    }
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.open(path, access)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        RealDisk.list(dir)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealDisk.exists(path)
    }
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(dir)
    }
    fn writable(&self, dir: &Path) -> io::Result<()> {
        RealDisk.writable(dir)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if dir.starts_with(&self.0) && self.1.load(Ordering::Acquire) {
            Err(io::Error::other("the disk has failed"))
        } else {
            RealDisk.sync_dir(dir)
        }
    }
    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        RealDisk.free_space(dir)
    }
}

#[test]
fn truncation_lowers_bounds_whose_write_has_failed() {
    let machine = Machine::new();
    let disk = Arc::new(FailingFolder(machine.data.clone(), AtomicBool::new(false)));
    let mut store = machine.open_on(disk.clone());
    store.recover(&mut Model::default()).unwrap();
    store.truncate(Zxid(2)).unwrap();
    disk.1.store(true, Ordering::Release);
    store.append(Zxid(3), &record(3, 0)).unwrap();
    store.sync().unwrap();
    disk.1.store(false, Ordering::Release);
    store.truncate(Zxid(2)).unwrap();
    drop(store);
    assert_eq!(machine.start().unwrap(), 2);
}
