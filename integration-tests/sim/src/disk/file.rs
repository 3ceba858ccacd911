//! A file of the disk, as the store holds it open.

use std::io;
use std::path::Path;
use std::time::Duration;

use zk_service::store::disk::DiskFile;

use super::fault_names::{REFUSED, Step};
use super::medium::Change;
use super::{SimDisk, World};

#[derive(Debug)]
pub(super) struct SimFile {
    pub(super) disk: SimDisk,
    pub(super) inode: u64,
}

impl SimFile {
    fn with<T>(&self, f: impl FnOnce(&mut World, u64) -> io::Result<T>) -> io::Result<T> {
        f(&mut self.disk.world(), self.inode)
    }

    fn push(&self, change: Change) -> io::Result<()> {
        let step = match &change {
            Change::Write { .. } => Step::Write,
            Change::Len(_) | Change::LenAgain(_) => Step::Resize,
        };
        self.with(|world, inode| {
            world.change(step)?;
            if let Some(inode) = world.inodes.get_mut(&inode) {
                change.apply(&mut inode.live);
                inode.unsynced.push(change);
                world.unsynced_writes += usize::from(matches!(step, Step::Write));
            }
            world.alive()
        })
    }
}

impl DiskFile for SimFile {
    fn is_at(&self, path: &Path) -> bool {
        self.disk.world().find(path).is_ok_and(|inode| inode == self.inode)
    }

    fn size(&self) -> io::Result<u64> {
        self.with(|world, inode| {
            world.alive()?;
            Ok(world.inodes.get(&inode).map_or(0, |i| i.live.len() as u64))
        })
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.with(|world, inode| {
            world.alive()?;
            let inode = world.inodes.get(&inode);
            Ok(inode.map_or(0, |inode| inode.live.read(offset as usize, buf)))
        })
    }

    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let offset = offset as usize;
        let grows = (offset + bytes.len()).saturating_sub(self.size()? as usize);
        let room = self.with(|world, _| Ok(world.room(grows)))?;
        let fits = bytes.len() - (grows - room).min(bytes.len());
        self.push(Change::Write { offset, bytes: bytes[..fits].to_vec() })?;
        if fits < bytes.len() {
            return Err(self.disk.world().no_room());
        }
        Ok(())
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        let grows = len.saturating_sub(self.size()?) as usize;
        if self.with(|world, _| Ok(world.room(grows)))? < grows {
            return Err(self.disk.world().no_room());
        }
        self.push(Change::Len(len as usize))
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.push(Change::Len(len as usize))
    }

    fn sync(&mut self) -> io::Result<Duration> {
        self.with(|world, inode| {
            world.change(Step::Sync)?;
            world.alive()?;
            let fails = world.syncs_to_fail > 0;
            world.syncs_to_fail = world.syncs_to_fail.saturating_sub(1);
            if let Some(inode) = world.inodes.get_mut(&inode) {
                world.unsynced_writes -= inode.unsynced_writes();
                for change in std::mem::take(&mut inode.unsynced) {
                    inode.write_out(&change, || !fails);
                    if let (true, Change::Len(len) | Change::LenAgain(len)) = (fails, change) {
                        inode.unsynced.push(Change::LenAgain(len));
                    }
                }
            }
            if fails {
                world.injected_errors += 1;
                world.did(REFUSED);
                world.sync_failed = true;
                // The process gets this error, and runs on long enough to act on it.
                world.power_fails_at = None;
                return Err(io::Error::other("the device reported an error"));
            }
            Ok(world.sync_time)
        })
    }
}
