//! The scrub's verdicts, and the files that a repair leaves.

use std::assert_matches;
use std::fs;
use std::sync::Arc;

use super::super::scan::records_from;
use super::super::scrub::{
    Folders, Meter, Pass, RepairError, StoredFile, Verdict, check_start, plan_repair,
};
use super::super::testing::{Model, record};
use super::super::{RealDisk, Store};
use super::{RECORD, file, kept, start};
use crate::ids::Zxid;

const EPOCH: i64 = 1 << 32;

struct Server {
    dir: tempfile::TempDir,
    store: Store,
}

impl Server {
    /// Writes one closed log for each list of transactions.
    fn with_logs(logs: &[&[i64]]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (store, ..) = start(dir.path()).unwrap();
        let mut server = Self { dir, store };
        for log in logs {
            server.append(log);
            server.store.roll().unwrap();
        }
        server
    }

    fn append(&mut self, zxids: &[i64]) {
        for &zxid in zxids {
            self.store.append(Zxid(zxid), &record(zxid, 100)).unwrap();
        }
        self.store.sync().unwrap();
    }

    fn folders(&self) -> Folders {
        Folders {
            disk: Arc::new(RealDisk),
            log_dir: self.store.log_dir().to_owned(),
            snap_dir: self.store.snap_dir().to_owned(),
        }
    }

    fn end(&self) -> Zxid {
        self.store.last_zxid().unwrap()
    }

    fn damaged(&self) -> Vec<StoredFile> {
        let pass = Pass::new(self.folders(), self.end(), 1 << 20).unwrap();
        let meter: Arc<dyn Meter> = Arc::new(());
        let mut files = pass.files_from(Zxid::ZERO);
        files.retain(|file| !matches!(pass.check(file, &meter), Verdict::Intact));
        files
    }

    fn damaged_names(&self) -> Vec<String> {
        let name =
            |file: &StoredFile| file.named.path.file_name().unwrap().to_str().map(str::to_owned);
        self.damaged().iter().filter_map(name).collect()
    }

    fn can_start(&self) -> bool {
        let meter: Arc<dyn Meter> = Arc::new(());
        matches!(
            check_start(&self.folders(), self.store.trail().unwrap(), 1 << 20, &meter),
            Verdict::Intact
        )
    }

    fn flip(&self, name: &str, at: usize) {
        let path = file(&self.dir, name);
        let mut bytes = fs::read(&path).unwrap();
        bytes[at] ^= 1 << (at % 8);
        fs::write(path, bytes).unwrap();
    }

    fn repair(&self, state: i64) -> Result<(), RepairError> {
        let folders = self.folders();
        let plan = plan_repair(&folders, &self.damaged(), None, Zxid(state), self.end())?;
        let written = self.store.snapshots().write(&Model::at(state, 1))?;
        plan.set_aside(&folders, &written).map(drop)
    }
}

#[test]
fn scrub_finds_a_flipped_bit_in_each_byte() {
    let mut server = Server::with_logs(&[&[1, 2], &[3]]);
    server.append(&[EPOCH + 1]);
    let snapshot = server.store.snapshots().write(&Model::at(2, 1)).unwrap();
    assert!(server.damaged().is_empty());

    // No reader uses the version and the database id in a log's header.
    let of_log = |records: usize| (0..4).chain(16..16 + records * RECORD).collect::<Vec<_>>();
    let places = [
        ("log.1", of_log(2)),
        ("log.3", of_log(1)),
        ("log.100000001", of_log(1)),
        ("snapshot.2", (0..snapshot.bytes as usize).collect()),
    ];
    for (name, offsets) in places {
        for at in offsets {
            server.flip(name, at);
            assert_eq!(server.damaged_names(), [name], "offset {at}");
            server.flip(name, at);
        }
    }
}

#[test]
fn scrub_tells_lost_transactions_from_those_that_a_snapshot_has_replaced() {
    let server = Server::with_logs(&[&[1, 2], &[3, 4], &[5]]);
    fs::remove_file(file(&server.dir, "log.3")).unwrap();
    assert_eq!(server.damaged_names(), ["log.1"]);

    server.store.snapshots().write(&Model::at(4, 1)).unwrap();
    assert!(server.damaged().is_empty());
}

#[test]
fn repair_leaves_no_hole_that_an_epoch_hides() {
    let server = Server::with_logs(&[&[1, 2], &[3, 4], &[EPOCH + 1, EPOCH + 2]]);
    server.flip("log.3", 40);
    server.repair(EPOCH + 2).unwrap();

    assert_eq!(kept(&server.dir), ["damaged.log.1", "damaged.log.3", "damaged.snapshot.0"]);
    let dir = server.store.log_dir();
    let for_learner = records_from(&RealDisk, dir, dir, Zxid(2), server.end(), u64::MAX).unwrap();
    assert!(for_learner.is_empty());
    assert_eq!(start(server.dir.path()).unwrap().2.zxid, Zxid(EPOCH + 2));
}

#[test]
fn damaged_snapshot_leaves_alone_unless_it_came_from_a_leader() {
    let own = Server::with_logs(&[&[1, 2], &[EPOCH + 1]]);
    own.store.snapshots().write(&Model::at(2, 1)).unwrap();
    own.flip("snapshot.2", 40);
    own.repair(EPOCH + 1).unwrap();
    assert_eq!(kept(&own.dir), ["damaged.snapshot.2"]);

    let received = Server::with_logs(&[&[1, 2], &[EPOCH + 1]]);
    received.store.snapshots().write(&Model::at(7, 1)).unwrap();
    received.flip("snapshot.7", 40);
    received.repair(EPOCH + 1).unwrap();
    assert_eq!(kept(&received.dir), ["damaged.log.1", "damaged.snapshot.0", "damaged.snapshot.7"]);
}

#[test]
fn log_stays_until_a_whole_snapshot_has_all_of_it() {
    let server = Server::with_logs(&[&[1, 2, 3]]);
    server.flip("log.1", 40);
    assert_matches!(server.repair(2), Err(RepairError::Uncommitted));

    let folders = server.folders();
    let plan = plan_repair(&folders, &server.damaged(), None, Zxid(3), server.end()).unwrap();
    let written = server.store.snapshots().write(&Model::at(3, 1)).unwrap();
    server.flip("snapshot.3", 40);
    assert_matches!(plan.set_aside(&folders, &written), Err(RepairError::BadSnapshot { .. }));
    assert!(kept(&server.dir).is_empty());
}

#[test]
fn scrub_misses_each_file_and_each_record_that_a_start_needs() {
    for is_restarted in [false, true] {
        let mut server =
            Server::with_logs(&[&[1, 2], &[3, 4], &[EPOCH + 1], &[EPOCH + 2], &[3 * EPOCH + 1]]);
        if is_restarted {
            server.store = start(server.dir.path()).unwrap().0;
        }

        for name in
            ["snapshot.0", "log.1", "log.3", "log.100000001", "log.100000002", "log.300000001"]
        {
            let path = file(&server.dir, name);
            let bytes = fs::read(&path).unwrap();
            fs::remove_file(&path).unwrap();
            assert!(!server.can_start(), "{name}");

            if name.starts_with("log") {
                fs::write(&path, &bytes[..bytes.len() - RECORD]).unwrap();
                assert!(!server.can_start(), "{name}");
            }
            fs::write(&path, bytes).unwrap();
            assert!(server.can_start(), "{name}");
        }
    }
}

#[test]
fn scrub_misses_the_snapshot_of_a_leader() {
    let mut server = Server::with_logs(&[&[1, 2]]);
    server.store.install_snapshot(&crate::image::Image(Arc::new(Model::at(7, 1)))).unwrap();
    server.append(&[EPOCH + 1]);
    assert!(server.can_start());

    let older = server.store.snapshots().write(&Model::at(2, 1)).unwrap();
    fs::copy(older.path, file(&server.dir, "snapshot.7")).unwrap();
    assert_eq!(server.damaged_names(), ["snapshot.7"]);
    fs::remove_file(file(&server.dir, "snapshot.7")).unwrap();
    assert!(!server.can_start());
}
