//! A disk in memory that does what disks do at the worst moment, from a seed: it loses, reorders and
//! tears writes that were not synced, forgets names, runs full, fails a sync, or loses power at the
//! n-th operation. The same seed gives the same run.
//!
//! What is durable: bytes of a file after its `sync`, names after `sync_dir`. Of the rest, a power cut keeps any sectors of
//! any writes, and a prefix of the changes of names. A sector comes to the medium as memory has it at that moment, with all
//! that was written to it before.
//!
//! After a failed sync it behaves like Linux. Data that the device has refused stays in memory, where every process reads
//! it, and counts as written. A power cut loses it despite later syncs, unless a later write to the same sector has taken it
//! along.
//!
//! It counts what it has done to its user, so that a run can distinguish planned faults from those that struck.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use harness::rng::Rng;
use proto_runtime::sync::{Mutex, MutexGuard};
use zk_service::store::disk::{Access, DirEntry, Disk, DiskFile};

mod fault_names;
mod file;
mod medium;
mod moments;
#[cfg(test)]
mod tests;

pub use fault_names::DEEDS;
use fault_names::{FLIPPED, NAME_LOST, NO_ROOM, Step, TORN, UNSYNCED_LOST, crashed_at};
use file::SimFile;
use medium::{Inode, Names, Naming};
pub use moments::{Moment, Stop};

#[derive(Debug, Clone)]
struct World {
    rng: Rng,
    inodes: BTreeMap<u64, Inode>,
    dirs: BTreeSet<PathBuf>,
    live: Names,
    durable: Names,
    unsynced: Vec<Naming>,
    /// writes that no sync has covered
    unsynced_writes: usize,
    /// operations that change something, so far
    operations: u64,
    power_fails_at: Option<u64>,
    /// what fails then is only the process
    process_only: bool,
    powered: bool,
    capacity: Option<u64>,
    syncs_to_fail: u32,
    /// errors that it has returned on purpose: a full disk, a failed sync
    injected_errors: u64,
    sync_failed: bool,
    sync_time: Duration,
    deeds: BTreeMap<&'static str, u64>,
    /// a sync of one folder leaves the names in the others unsynced
    has_separate_folders: bool,
    /// the state before each change, during [`SimDisk::record`]
    moments: Option<Vec<Moment>>,
}

/// Paths and bytes of the files in a folder.
pub type Folder = Vec<(PathBuf, Vec<u8>)>;

/// Handles share one disk.
#[derive(Debug, Clone)]
pub struct SimDisk(Arc<Mutex<World>>);

impl SimDisk {
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(World {
            rng: Rng::new(seed),
            inodes: BTreeMap::new(),
            dirs: BTreeSet::new(),
            live: Names::new(),
            durable: Names::new(),
            unsynced: Vec::new(),
            unsynced_writes: 0,
            operations: 0,
            power_fails_at: None,
            process_only: false,
            powered: true,
            capacity: None,
            syncs_to_fail: 0,
            injected_errors: 0,
            sync_failed: false,
            sync_time: Duration::from_micros(100),
            deeds: BTreeMap::new(),
            has_separate_folders: false,
            moments: None,
        })))
    }

    /// Returns a disk that syncs each folder alone, as if each one had its own device.
    pub fn with_separate_folders(seed: u64) -> Self {
        let disk = Self::new(seed);
        disk.world().has_separate_folders = true;
        disk
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.0.lock()
    }

    /// Operations that changed something so far.
    pub fn operations(&self) -> u64 {
        self.world().operations
    }

    /// The power fails during the `n`-th change from now (1 is the next one).
    pub fn fail_power_after(&self, n: u64) {
        let mut world = self.world();
        world.power_fails_at = Some(world.operations + n);
        world.process_only = false;
    }

    /// The process ends during the `n`-th change from now; bring it back with [`Self::power_on`].
    pub fn fail_process_after(&self, n: u64) {
        self.fail_power_after(n);
        self.world().process_only = true;
    }

    /// Events of this disk, one of [`DEEDS`] each, with their numbers.
    pub fn deeds(&self) -> BTreeMap<&'static str, u64> {
        self.world().deeds.clone()
    }

    /// Every file as a running process sees it.
    pub fn contents(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let world = self.world();
        let live = |inode: &u64| world.inodes.get(inode).map(|i| i.live.to_vec());
        let files = world.live.iter();
        files.map(|(path, inode)| (path.into(), live(inode).unwrap_or_default())).collect()
    }

    /// Returns the names and bytes of the files in one folder.
    pub fn folder(&self, dir: &Path) -> Folder {
        let files = self.contents().into_iter().filter(|(path, _)| path.parent() == Some(dir));
        files.collect()
    }

    /// Replaces the files of a folder, as another medium does. No change may be unsynced. Returns the former files.
    pub fn replace_folder(&self, dir: &Path, files: Folder) -> Folder {
        let former = self.folder(dir);
        let mut world = self.world();
        for (path, _) in &former {
            world.live.remove(path.as_os_str());
        }
        for (path, bytes) in files {
            world.operations += 1;
            let number = world.operations;
            let mut inode = Inode::default();
            medium::Change::Write { offset: 0, bytes }.apply(&mut inode.durable);
            inode.read_again();
            world.inodes.insert(number, inode);
            world.live.insert(path.into(), number);
        }
        world.durable = world.live.clone();
        former
    }

    pub fn powered(&self) -> bool {
        self.world().powered
    }

    /// Bytes that all files together may take.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.world().capacity = bytes;
    }

    /// The next `n` syncs fail; what they should have made durable never gets there, and is seen until
    /// the power goes.
    pub fn fail_syncs(&self, n: u32) {
        self.world().syncs_to_fail = n;
    }

    /// Sets the simulated duration of a sync.
    pub fn set_sync_time(&self, time: Duration) {
        self.world().sync_time = time;
    }

    /// Flips a bit of the medium.
    pub fn flip_bit(&self, path: &Path, offset: usize, bit: u8) {
        let mut world = self.world();
        if let Some(inode) = world.live.get(path.as_os_str()).copied() {
            world.did(FLIPPED);
            if let Some(inode) = world.inodes.get_mut(&inode) {
                for contents in [&mut inode.live, &mut inode.clean, &mut inode.durable] {
                    contents.flip_bit(offset, bit);
                }
            }
        }
    }

    /// Cuts the power: nothing works until [`Self::power_cycle`].
    pub fn cut_power(&self) {
        self.world().powered = false;
    }

    /// The process that failed at [`Self::fail_power_after`] was only a process: the files are as it
    /// has left them.
    pub fn power_on(&self) {
        let mut world = self.world();
        world.powered = true;
        world.power_fails_at = None;
    }

    /// Nothing fails any more.
    pub fn calm(&self) {
        let mut world = self.world();
        world.power_fails_at = None;
        world.capacity = None;
        world.syncs_to_fail = 0;
    }

    /// Bytes that all files together take.
    pub fn used(&self) -> u64 {
        self.world().used()
    }

    /// Errors for lack of room and of failed syncs so far.
    pub fn injected_errors(&self) -> u64 {
        self.world().injected_errors
    }

    /// Whether a sync has failed since the last power cycle.
    pub fn has_refused(&self) -> bool {
        self.world().sync_failed
    }

    /// A file whose bytes differ from what a power cut would leave. Ignores trailing zeros, and files that nothing relies on
    /// yet.
    pub fn not_durable(&self) -> Option<PathBuf> {
        let world = self.world();
        let differs = |(path, number): &(&OsString, &u64)| {
            let inode = world.inodes.get(number);
            let other = world.durable.get(*path) != Some(*number)
                || inode.is_some_and(|i| i.live.used() != i.durable.used());
            other && counts(path)
        };
        world.live.iter().find(differs).map(|(path, _)| path.into())
    }

    /// A file with bytes, or a name, that were never synced. Ignores files that nothing relies on yet.
    pub fn unsynced(&self) -> Option<PathBuf> {
        let has_failed = self.injected_errors() > 0;
        let world = self.world();
        let named = world.unsynced.is_empty();
        if named && world.unsynced_writes == 0 {
            return None;
        }
        let unsynced = |(path, number): &(&OsString, &u64)| {
            let inode = world.inodes.get(number);
            let bytes = inode.is_some_and(|inode| inode.unsynced_writes() > 0);
            let name = || !named && world.durable.get(*path) != Some(*number);
            // The former bounds still hold if new ones cannot be written.
            let may_be_former = has_failed && Path::new(path).ends_with("pairing");
            (bytes || name()) && counts(path) && !may_be_former
        };
        let mut files = world.live.iter();
        files.find(unsynced).map(|(path, _)| path.into())
    }

    /// All files and their lengths.
    pub fn files(&self) -> Vec<(PathBuf, usize)> {
        let world = self.world();
        let len = |inode: &u64| world.inodes.get(inode).map_or(0, |i| i.live.len());
        world.live.iter().map(|(path, inode)| (path.into(), len(inode))).collect()
    }

    /// Cuts the power, if it is still there, and brings the disk back with what it kept.
    pub fn power_cycle(&self) {
        let mut world = self.world();
        world.lose_unsynced();
        world.powered = true;
        world.sync_failed = false;
        world.power_fails_at = None;
    }
}

impl World {
    /// Counts a change; an error once the power is gone.
    fn change(&mut self, step: Step) -> io::Result<()> {
        self.alive()?;
        self.record_moment();
        self.operations += 1;
        if self.power_fails_at.is_some_and(|at| self.operations >= at) {
            self.powered = false;
            self.did(crashed_at(step, self.process_only));
        }
        Ok(())
    }

    fn did(&mut self, deed: &'static str) {
        *self.deeds.entry(deed).or_default() += 1;
    }

    fn alive(&self) -> io::Result<()> {
        if self.powered { Ok(()) } else { Err(io::Error::other("the power is off")) }
    }

    fn find(&self, path: &Path) -> io::Result<u64> {
        let missing = || io::Error::from(io::ErrorKind::NotFound);
        self.live.get(path.as_os_str()).copied().ok_or_else(missing)
    }

    fn used(&self) -> u64 {
        let inodes = self.live.values().filter_map(|i| self.inodes.get(i));
        inodes.map(|i| i.live.len() as u64).sum()
    }

    /// Number of bytes out of `more` that still fit.
    fn room(&self, more: usize) -> usize {
        let Some(capacity) = self.capacity else {
            return more;
        };
        more.min(capacity.saturating_sub(self.used()) as usize)
    }

    fn no_room(&mut self) -> io::Error {
        self.injected_errors += 1;
        self.did(NO_ROOM);
        io::Error::from(io::ErrorKind::StorageFull)
    }

    fn lose_unsynced(&mut self) {
        let keep = self.rng.below(self.unsynced.len() + 1);
        if keep < self.unsynced.len() {
            self.did(NAME_LOST);
        }
        let naming = std::mem::take(&mut self.unsynced);
        for change in naming.into_iter().take(keep) {
            change.apply(&mut self.durable);
        }
        self.live = self.durable.clone();
        // A cut in which nothing more reaches the medium, everything does, or some sectors do.
        let percent = *self.rng.pick(&[0, 30, 70, 100]);
        let (mut lost, mut torn) = (0, 0);
        for inode in self.inodes.values_mut() {
            for change in std::mem::take(&mut inode.unsynced) {
                let (kept, all) = inode.write_out(&change, || self.rng.chance(percent));
                lost += u64::from(kept < all);
                torn += u64::from(kept < all && kept > 0);
            }
            inode.read_again();
        }
        self.unsynced_writes = 0;
        for (deed, count) in [(UNSYNCED_LOST, lost), (TORN, torn)] {
            if count > 0 {
                *self.deeds.entry(deed).or_default() += count;
            }
        }
        let named: BTreeSet<u64> = self.live.values().copied().collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }
}

/// Copies on their way, and what was set aside, may be lost.
fn counts(path: &OsStr) -> bool {
    let name = Path::new(path).file_name().unwrap_or_default().to_string_lossy();
    let copies = ["writing.", "damaged.", "dropped."];
    !copies.iter().any(|copy| name.starts_with(copy)) && !name.ends_with(".tmp")
}

impl Disk for SimDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut world = self.world();
        world.change(Step::Create)?;
        if world.live.contains_key(path.as_os_str()) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let inode = world.operations;
        world.inodes.insert(inode, Inode::default());
        world.live.insert(path.into(), inode);
        world.unsynced.push(Naming::Link(path.into(), inode));
        world.alive()?;
        Ok(Box::new(SimFile { disk: self.clone(), inode }))
    }

    fn open(&self, path: &Path, _: Access) -> io::Result<Box<dyn DiskFile>> {
        let world = self.world();
        world.alive()?;
        Ok(Box::new(SimFile { disk: self.clone(), inode: world.find(path)? }))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let world = self.world();
        world.alive()?;
        let names = world.live.iter().map(|(path, inode)| (Path::new(path), inode));
        let names = names.filter(|(path, _)| path.parent() == Some(dir));
        Ok(names
            .filter_map(|(path, inode)| {
                Some(DirEntry {
                    name: path.file_name()?.to_str()?.to_owned(),
                    len: world.inodes.get(inode)?.live.len() as u64,
                    modified_ms: 0,
                })
            })
            .collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let world = self.world();
        world.alive()?;
        Ok(world.live.contains_key(path.as_os_str()) || world.dirs.contains(path))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut world = self.world();
        world.alive()?;
        world.dirs.extend(dir.ancestors().map(Path::to_owned));
        Ok(())
    }

    fn writable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut world = self.world();
        world.find(from)?;
        world.change(Step::Rename)?;
        let change = Naming::Rename(from.into(), to.into());
        change.clone().apply(&mut world.live);
        world.unsynced.push(change);
        world.alive()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut world = self.world();
        world.find(path)?;
        world.change(Step::Remove)?;
        world.live.remove(path.as_os_str());
        world.unsynced.push(Naming::Unlink(path.into()));
        world.alive()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut world = self.world();
        world.change(Step::SyncDir)?;
        world.alive()?;
        for change in std::mem::take(&mut world.unsynced) {
            if world.has_separate_folders && !change.is_in(dir) {
                world.unsynced.push(change);
            } else {
                change.apply(&mut world.durable);
            }
        }
        Ok(())
    }

    fn free_space(&self, _: &Path) -> io::Result<u64> {
        let world = self.world();
        world.alive()?;
        Ok(world.capacity.map_or(u64::MAX, |c| c.saturating_sub(world.used())))
    }
}
