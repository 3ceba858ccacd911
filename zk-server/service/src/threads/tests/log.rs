//! Tests of the log thread's work other than logging.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto_runtime::sync::{Condvar, Mutex};

use super::super::core::Core;
use super::super::log::{LogQueue, LogSettings, LogThread, Purges};
use crate::clock::Clock;
use crate::core::{Server, Settings};
use crate::ids::Zxid;
use crate::store::disk::{Access, DirEntry};
use crate::store::{DatabaseSettings, Disk, DiskFile, RealDisk, Store, StoreConfig, Worker};

/// A disk that blocks reads of snapshots while its door is shut.
#[derive(Debug, Clone, Default)]
struct Slow(Arc<(Mutex<Door>, Condvar)>);

#[derive(Debug, Default)]
struct Door {
    shut: bool,
    /// a reader has waited at the door
    waited: bool,
}

impl Slow {
    fn shut(&self, shut: bool) {
        self.0.0.lock().shut = shut;
        self.0.1.notify_all();
    }

    fn wait_for_reader(&self) {
        let door = self.0.0.lock();
        drop(self.0.1.wait_while(door, |door| !door.waited));
    }
}

impl Disk for Slow {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        RealDisk.create(path)
    }
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let mut door = self.0.0.lock();
        if name.starts_with("snapshot") && door.shut {
            door.waited = true;
            self.0.1.notify_all();
            drop(self.0.1.wait_while(door, |door| door.shut));
        }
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
        RealDisk.sync_dir(dir)
    }
    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        RealDisk.free_space(dir)
    }
}

#[test]
fn no_write_waits_for_a_purge_that_reads_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Slow::default();
    let config = StoreConfig { pre_alloc: 0, ..StoreConfig::new(dir.path()) };
    let store = Store::open(Arc::new(disk.clone()), config).unwrap();
    let (worker, loaded) = Worker::open(store, DatabaseSettings::default()).unwrap();
    let (clock, queue) = (Clock::start(), Arc::new(LogQueue::default()));
    let server = Server::new(Settings::default(), loaded.database, clock.now());
    let core = Arc::new(Core::new(server, clock, queue.clone()));
    let settings =
        LogSettings { dynamic: None, purges: Purges { is_on: false, retain: 3 }, min_free: None };
    let log = LogThread::start(worker, core, queue.clone(), settings).unwrap();
    disk.shut(true);
    queue.purge();
    disk.wait_for_reader();
    queue.append(Zxid(1), Bytes::from_static(&[0; 40]));
    queue.wake();
    let limit = Instant::now() + Duration::from_secs(20);
    while queue.metrics().batch_size.count() == 0 {
        assert!(Instant::now() < limit, "the record is not durable");
        std::thread::sleep(Duration::from_millis(1));
    }
    disk.shut(false);
    log.stop();
}
