//! A disk for the readers of logs and snapshots that reads from the device, reports each read, and changes nothing.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::store::disk::{Access, DirEntry, Disk, DiskFile};

/// Observer of a pass. It sets the speed by the time that it takes to return.
pub trait Meter: Send + Sync + fmt::Debug {
    fn on_read(&self, bytes: usize);
}

/// A meter that lets a pass run at full speed.
impl Meter for () {
    fn on_read(&self, _: usize) {}
}

#[derive(Debug)]
pub(super) struct MeteredDisk {
    disk: Arc<dyn Disk>,
    meter: Arc<dyn Meter>,
    has_read_failed: Arc<AtomicBool>,
}

#[derive(Debug)]
struct MeteredFile {
    file: Box<dyn DiskFile>,
    meter: Arc<dyn Meter>,
    has_read_failed: Arc<AtomicBool>,
}

fn read_only<T>() -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}

impl MeteredDisk {
    pub(super) fn new(disk: Arc<dyn Disk>, meter: Arc<dyn Meter>) -> Self {
        Self { disk, meter, has_read_failed: Arc::default() }
    }

    pub(super) fn has_read_failed(&self) -> bool {
        self.has_read_failed.load(Ordering::Acquire)
    }

    pub(super) fn forget_failed_read(&self) {
        self.has_read_failed.store(false, Ordering::Release);
    }
}

impl Disk for MeteredDisk {
    fn open(&self, path: &Path, _: Access) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(MeteredFile {
            file: self.disk.open_uncached(path)?,
            meter: self.meter.clone(),
            has_read_failed: self.has_read_failed.clone(),
        }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        self.disk.free_space(dir)
    }

    fn create(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        read_only()
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn writable(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        read_only()
    }
}

impl DiskFile for MeteredFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let read = self.file.read_at(buf, offset);
        match &read {
            Ok(bytes) => self.meter.on_read(*bytes),
            Err(_) => self.has_read_failed.store(true, Ordering::Release),
        }
        read
    }

    fn write_at(&mut self, _: &[u8], _: u64) -> io::Result<()> {
        read_only()
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }

    fn sync(&mut self) -> io::Result<Duration> {
        read_only()
    }
}
