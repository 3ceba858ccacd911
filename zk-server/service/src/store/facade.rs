//! All of the files behind one value, for the thread that owns them (Java: `FileTxnSnapLog`).
//!
//! ```text
//! Store::open -> recover(&mut replay) -> { append* sync }* -> close
//! ```
//! Snapshots are written through a clone of [`Store::snapshots`], on whatever thread is free.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::process::runner::{Runner, Service};

use super::cut;
use super::disk::Disk;
use super::dropped::{self, Dropped, Replacement};
use super::error::StoreError;
use super::expiry;
use super::names::{self, LOG, Named, SNAPSHOT};
use super::pairing::Pairing;
use super::purge;
use super::recover::{Recovered, Recovery, Replay, Rules};
use super::refill;
use super::scan::{LogScan, ScanStep};
use super::snapshot::{self, Compression, Snapshots};
use super::trail::Trail;
use super::txnlog::{LogOptions, Synced, TxnLog};
use crate::ids::Zxid;
use crate::image::Image;
use crate::mutants::{self, Mutant};
use crate::tree::txn::Record;

/// Folder below `dataDir` and `dataLogDir` that holds the files.
pub const VERSION_DIR: &str = "version-2";
/// Number of logs after the last snapshot at which a learner that returns writes another one.
const LOGS_PER_SNAPSHOT: usize = 3;

#[derive(Debug, Clone)]
pub struct StoreConfig {
    /// `dataDir`: snapshots and epochs
    pub data_dir: PathBuf,
    /// `dataLogDir`; the same as `data_dir` when unset
    pub log_dir: PathBuf,
    /// `preAllocSize` in bytes
    pub pre_alloc: u64,
    /// `forceSync`
    pub force_sync: bool,
    /// `txnLogSizeLimitInKb` in bytes
    pub log_size_limit: Option<u64>,
    /// `fsync.warningthresholdms`
    pub fsync_warning: Duration,
    /// `snapshot.compression.method`
    pub compression: Compression,
    /// `serializeLastProcessedZxid.enabled`
    pub last_zxid_trailer: bool,
    /// `datadir.autocreate`
    pub datadir_autocreate: bool,
    /// `db.autocreate`
    pub db_autocreate: bool,
    /// `snapshot.trust.empty`
    pub trust_empty_snapshot: bool,
    /// random id for two folders that are not paired yet
    pub pairing_id: i64,
}

impl StoreConfig {
    /// Java's defaults, everything in one folder.
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        let data_dir = data_dir.into();
        Self {
            log_dir: data_dir.clone(),
            data_dir,
            pre_alloc: 64 << 20,
            force_sync: true,
            log_size_limit: None,
            fsync_warning: Duration::from_millis(1000),
            compression: Compression::None,
            last_zxid_trailer: true,
            datadir_autocreate: true,
            db_autocreate: true,
            trust_empty_snapshot: false,
            pairing_id: 0,
        }
    }
}

/// Statistics for metrics and four-letter words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreStats {
    pub syncs: u64,
    pub last_sync: Duration,
    /// syncs that took longer than `fsync.warningthresholdms`
    pub slow_syncs: u64,
    /// bytes of records that syncs made durable
    pub synced_bytes: u64,
    /// bytes of records in the current file
    pub current_log_bytes: u64,
}

/// The state of a member's doubt about its files (`election/machine/doubt.rs`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Doubt {
    Absent,
    /// The files keep their sign of a loss, so that another start finds it again.
    Open,
    /// The files have become the history of a new epoch. Their digests may differ until a snapshot has this zxid.
    Settled(Zxid),
}

#[derive(Debug)]
pub struct Store {
    disk: Arc<dyn Disk>,
    config: StoreConfig,
    log_dir: PathBuf,
    snap_dir: PathBuf,
    snapshots: Snapshots,
    log: TxnLog,
    trail: Trail,
    stats: StoreStats,
    /// The files are damaged, and stay as they are until there is something to take their place.
    damaged: bool,
    doubt: Doubt,
    pairing: Pairing,
    /// `pairing` does not know the newest log.
    is_pairing_stale: bool,
    /// Nothing was stored since the recovery, so no open log can show that the folders were replaced.
    is_idle: bool,
}

impl Store {
    /// Makes or checks the folders. [`Self::recover`] comes next.
    pub fn open(disk: Arc<dyn Disk>, config: StoreConfig) -> Result<Self, StoreError> {
        let log_dir = config.log_dir.join(VERSION_DIR);
        let snap_dir = config.data_dir.join(VERSION_DIR);
        prepare_dir(&*disk, &log_dir, "data", config.datadir_autocreate)?;
        prepare_dir(&*disk, &snap_dir, "snap", config.datadir_autocreate)?;
        if log_dir != snap_dir {
            check_content(&*disk, &log_dir, SNAPSHOT, "Log directory has snapshot files")?;
            check_content(&*disk, &snap_dir, LOG, "Snapshot directory has log files")?;
        }

        let snapshots = Snapshots::new(
            disk.clone(),
            snap_dir.clone(),
            config.compression,
            config.last_zxid_trailer,
        );

        let id = config.pairing_id;
        let is_synced = config.force_sync;
        Ok(Self {
            pairing: Pairing::new(disk.clone(), log_dir.clone(), snap_dir.clone(), id, is_synced),
            is_pairing_stale: false,
            is_idle: false,
            log: new_log(&disk, &log_dir, &config, None),
            disk,
            config,
            log_dir,
            snap_dir,
            snapshots,
            stats: StoreStats::default(),
            trail: Trail::default(),
            damaged: false,
            doubt: Doubt::Absent,
        })
    }

    /// Fills `replay` from the files. Called once, before anything is appended.
    pub fn recover(&mut self, replay: &mut dyn Replay) -> Result<Recovered, StoreError> {
        // A killed process may have left unsynced names. A power cut must not undo one on which this start has acted.
        for dir in [&self.log_dir, &self.snap_dir] {
            self.disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
        }

        let is_in_doubt = self.is_in_doubt();
        let allow_doubt =
            |error: StoreError| if is_in_doubt && error.is_doubt() { Ok(()) } else { Err(error) };
        self.pairing.check_files().or_else(allow_doubt)?;
        let recovery = Recovery {
            disk: &*self.disk,
            log_dir: &self.log_dir,
            snap_dir: &self.snap_dir,
            snapshots: &self.snapshots,
            rules: Rules {
                db_autocreate: self.config.db_autocreate,
                trust_empty_snapshot: self.config.trust_empty_snapshot,
                force_sync: self.config.force_sync,
                allows_other_tree: self.doubt != Doubt::Absent,
            },
            found: Recovered::default(),
        };

        let recovered = recovery.run(replay)?;
        self.pairing.check_end(recovered.zxid).or_else(allow_doubt)?;
        self.trail = recovered.trail.clone();
        self.damaged = false;
        self.log = new_log(&self.disk, &self.log_dir, &self.config, Some(recovered.zxid));

        self.is_idle = false;
        self.update_pairing();
        self.is_idle = true;
        Ok(recovered)
    }

    /// Records in both folders how far the files reach. All that was appended is synced.
    pub fn update_pairing(&mut self) {
        if self.is_in_doubt() {
            return;
        }
        // The folders may be a restored backup by now, which does not reach that far.
        if self.log.is_detached() || (self.is_idle && !self.is_pairing_stale) {
            return;
        }
        let Some(end) = self.log.last_zxid() else {
            return;
        };
        // The former bounds still hold after a failure, and the log's own disk may be well.
        let error = self.pairing.raise(end).err();
        self.is_pairing_stale = error.as_ref().is_some_and(StoreError::is_disk_full);
        if let Some(error) = error.filter(|error| !error.is_disk_full()) {
            tracing::warn!(
                "{error}. Until that file is written, a start may not notice an older disk"
            );
        }
    }

    /// Takes a record; durable after the next [`Self::sync`].
    pub fn append(&mut self, zxid: Zxid, record: &[u8]) -> Result<(), StoreError> {
        self.log.append(zxid, record)?;
        self.trail.push(zxid, record);
        self.is_idle = false;
        Ok(())
    }

    /// Returns the history that the files must have. `None`: this member waits for a leader's snapshot.
    pub(super) fn trail(&self) -> Option<&Trail> {
        let has_history = !self.damaged && self.last_zxid().is_some_and(|last| last >= Zxid::ZERO);
        has_history.then_some(&self.trail)
    }

    /// Whether another program has removed, moved or replaced files that a start needs. It reads only their names. All that was
    /// appended is synced.
    pub fn has_lost_files(&self) -> Result<bool, StoreError> {
        let Some(trail) = self.trail() else { return Ok(false) };
        let list = |dir: &Path, prefix| match self.disk.list(dir) {
            Ok(entries) => Ok(names::sorted_by_zxid(dir, &entries, prefix)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(StoreError::io("list", dir)(error)),
        };

        // The logs are listed first, because a running job removes one only after it has written a snapshot.
        let logs = list(&self.log_dir, LOG)?;
        let Some(snapshot) = list(&self.snap_dir, SNAPSHOT)?.pop() else { return Ok(true) };

        let continues =
            |log: &Named| log.zxid <= snapshot.zxid || trail.is_next(snapshot.zxid, log.zxid);
        let has_logs = snapshot.zxid >= trail.last() || logs.iter().any(continues);
        Ok(snapshot.zxid < trail.base() || !has_logs || self.log.is_detached())
    }

    /// Whether a learner that returns has to write a snapshot. Each start begins a log, and operators' jobs keep only the newest
    /// ones. A snapshot at each return would fill the disk of a member that restarts again and again.
    pub(super) fn needs_snapshot(&self) -> Result<bool, StoreError> {
        let Some(snapshot) = self.snapshots.list()?.pop() else { return Ok(true) };
        if matches!(self.doubt, Doubt::Settled(zxid) if snapshot.zxid < zxid) {
            return Ok(true);
        }

        let dir = &self.log_dir;
        let entries = self.disk.list(dir).map_err(StoreError::io("list", dir))?;
        let logs = names::sorted_by_zxid(dir, &entries, LOG);
        Ok(logs.iter().filter(|log| log.zxid > snapshot.zxid).count() >= LOGS_PER_SNAPSHOT)
    }

    /// Creates removed folders and their pairing again, and leaves an open log that was removed or replaced. Returns the files
    /// that it has written. All that was appended is synced.
    pub(super) fn reattach(&mut self, device: &dyn Disk) -> Result<Vec<PathBuf>, StoreError> {
        // The folders are first, because a log that cannot create its next file ends the process.
        for (dir, what) in [(&self.log_dir, "data"), (&self.snap_dir, "snap")] {
            if !self.disk.exists(dir).map_err(StoreError::io("look for", dir))? {
                prepare_dir(&*self.disk, dir, what, self.config.datadir_autocreate)?;
            }
        }
        if self.log.is_detached() {
            prepare_dir(&*self.disk, &self.log_dir, "data", false)?;
            self.log.roll()?;
        }

        let restored = self.pairing.restore(device)?;
        match self.pairing.raise(self.trail.last()) {
            Err(error) if error.is_disk_full() => self.is_pairing_stale = true,
            raised => raised?,
        }
        Ok(restored)
    }

    /// One `fdatasync` for everything appended. After an error the process must stop.
    pub fn sync(&mut self) -> Result<Synced, StoreError> {
        let done = self.log.sync()?;
        if self.log.take_has_new_file() || self.is_pairing_stale {
            self.update_pairing();
        }
        if done.bytes > 0 {
            self.stats.syncs += 1;
            self.stats.last_sync = done.elapsed;
            self.stats.slow_syncs += u64::from(done.elapsed > self.config.fsync_warning);
            self.stats.synced_bytes += done.bytes;
        }
        Ok(done)
    }

    /// Whether this sync deserves the warning of `fsync.warningthresholdms`.
    pub fn was_slow(&self, done: &Synced) -> bool {
        done.elapsed > self.config.fsync_warning
    }

    /// Gives back a part of the space that the log has reserved, for a small file that finds no room.
    pub(super) fn release_preallocation(&mut self) -> bool {
        self.log.release_preallocation()
    }

    /// The next record starts a new file.
    pub fn roll(&mut self) -> Result<(), StoreError> {
        self.log.roll()
    }

    /// The handle for writing snapshots outside the log thread.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// `dataLogDir/version-2`
    pub fn log_dir(&self) -> &Path {
        &self.log_dir
    }

    /// `dataDir/version-2`
    pub fn snap_dir(&self) -> &Path {
        &self.snap_dir
    }

    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    pub fn stats(&self) -> StoreStats {
        StoreStats { current_log_bytes: self.log.current_bytes(), ..self.stats }
    }

    /// Keeps the newest `retain` snapshots and the logs that they need.
    pub fn purge(
        &self,
        retain: usize,
        each: &mut dyn FnMut(&Named),
    ) -> Result<Vec<PathBuf>, StoreError> {
        purge::purge(&*self.disk, &self.log_dir, &self.snap_dir, retain, each)
    }

    /// The last transaction that was appended or found.
    pub fn last_zxid(&self) -> Option<Zxid> {
        self.log.last_zxid()
    }

    /// After [`Self::recover`] has failed: from here on the files wait for [`Self::install_snapshot`], if a leader's
    /// snapshot can mend them.
    pub(super) fn wait_for_refill(&mut self, error: &StoreError) -> Result<bool, StoreError> {
        self.damaged = refill::can_mend(&*self.disk, &self.snap_dir, error)?;
        if self.damaged && error.is_missing_logs() {
            self.pairing.note_missing_disk();
        }
        if self.damaged && mutants::is_active(Mutant::VoteWhenDamaged) {
            refill::set_all_aside(&*self.disk, &self.log_dir, &self.snap_dir, names::DAMAGED)?;
        }
        Ok(self.damaged)
    }

    /// Calls `read`, whose recovery passes over a doubt. The files still wait for a refill afterwards.
    pub(super) fn read_in_doubt<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.doubt = Doubt::Open;
        let content = read(self).inspect_err(|_| self.doubt = Doubt::Absent)?;
        self.damaged = true;
        Ok(content)
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.doubt == Doubt::Open
    }

    pub(super) fn use_doubted_files(&mut self) {
        debug_assert!(self.is_in_doubt(), "only files in doubt were read");
        self.damaged = false;
    }

    /// Ends a doubt, because the files have the whole history of a new epoch.
    pub(super) fn settle_doubt(&mut self) -> Result<(), StoreError> {
        if self.is_in_doubt() {
            self.pairing.lower()?;
            self.doubt = Doubt::Settled(self.trail.last());
            self.is_idle = false;
            self.update_pairing();
        }
        Ok(())
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.damaged
    }

    /// Writes a copy of the znodes of `ours` that `replacement` does not have.
    pub(super) fn set_aside(
        &self,
        ours: &Image,
        replacement: &Replacement,
    ) -> Result<Option<Dropped>, StoreError> {
        let disk = &*self.disk;
        let dir = &self.snap_dir;
        loop {
            match dropped::set_aside(disk, &self.snapshots, dir, &*ours.0, replacement) {
                Err(error) if error.is_disk_full() => {
                    let path = expiry::remove_oldest_outdated(disk, dir)?.ok_or(error)?;
                    tracing::warn!("{} is removed, because the disk is full", path.display());
                }
                done => return done,
            }
        }
    }

    /// Makes the files that are set aside older by `hours`, and removes those beyond the limits. Returns their paths.
    pub fn expire_set_aside(&self, hours: u64) -> Result<Vec<PathBuf>, StoreError> {
        expiry::sweep(&*self.disk, &self.log_dir, &self.snap_dir, hours, expiry::MAX_BYTES)
    }

    /// Replaces everything in the folder by this state: what log and snapshots have after it goes
    /// away, and the next append follows it.
    pub fn install_snapshot(&mut self, image: &Image) -> Result<(), StoreError> {
        let zxid = image.0.zxid();
        self.log.close()?;

        // Premise: the files that stay are the past of this state, which a purge may remove and a learner may get.
        if self.damaged {
            // Only the bounds show that logs are missing, so they stay until the snapshot is whole.
            let path = self.snapshots.write_named(&*image.0, names::REFILLING)?;
            self.pairing.lower()?;
            refill::finish(&*self.disk, &self.log_dir, &path)?;
            self.damaged = false;
            self.doubt = Doubt::Absent;
        } else if self.may_have_other_history(image)? {
            // All present files are set aside.
            self.pairing.lower()?;
            let path = self.snapshots.write_named(&*image.0, names::REPLACING)?;
            refill::finish(&*self.disk, &self.log_dir, &path)?;
        } else if cut::has_newer(&*self.disk, &self.log_dir, &self.snap_dir, zxid)?
            || self.log.last_zxid().is_some_and(|last| last > zxid)
        {
            // Only the transactions and snapshots after `zxid` are set aside.
            self.pairing.lower()?;
            let path = self.snapshots.write_named(&*image.0, names::INSTALLING)?;
            cut::finish_install(&*self.disk, &self.log_dir, &path)?;
        } else {
            self.snapshots.write(&*image.0)?;
        }

        self.log = new_log(&self.disk, &self.log_dir, &self.config, Some(zxid));
        self.trail = Trail::from_snapshot(zxid);
        self.is_idle = false;
        self.update_pairing();
        Ok(())
    }

    /// Whether a snapshot has another tree at the zxid of `image`, or the log does not show the same one.
    fn may_have_other_history(&self, image: &Image) -> Result<bool, StoreError> {
        let zxid = image.0.zxid();
        if self.log.last_zxid().is_none_or(|last| last < zxid) {
            return Ok(false);
        }

        let theirs = image.0.digest().map(|theirs| theirs.digest);
        let mut scan = LogScan::new(&*self.disk, &self.log_dir, Zxid(zxid.0 - 1))?;
        let is_logged = matches!(scan.advance()?, ScanStep::Entry) && scan.last() == zxid;
        let logged = if is_logged { scan.entry() } else { None };
        if let Some((_, entry)) = logged {
            // A learner would get this log as the way to the snapshot. A failed write has no digest that could confirm that.
            return Ok(theirs.is_none() || Record::tree_digest(entry.bytes) != theirs);
        }

        let file = self.snapshots.list()?.into_iter().find(|file| file.zxid == zxid);
        let loaded = file.and_then(|file| snapshot::verify(&*self.disk, &file.path).ok());
        let ours = loaded.and_then(|loaded| loaded.trailer.digest);
        let both = ours.filter(|ours| ours.zxid == zxid.0).zip(theirs);
        Ok(both.is_some_and(|(ours, theirs)| ours.digest != theirs))
    }

    /// Removes every transaction after `zxid`. The caller recovers again afterwards.
    pub fn truncate(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.log.close()?;
        self.pairing.lower()?;
        cut::truncate(&*self.disk, &self.log_dir, &self.snap_dir, zxid)?;
        self.log = new_log(&self.disk, &self.log_dir, &self.config, Some(zxid));
        Ok(())
    }

    /// Syncs, and gives back the space reserved for records that never came.
    pub fn close(&mut self) -> Result<Synced, StoreError> {
        let is_detached = self.log.is_detached();
        let synced = self.log.close()?;
        if !is_detached {
            self.update_pairing();
        }
        Ok(synced)
    }
}

fn new_log(disk: &Arc<dyn Disk>, dir: &Path, config: &StoreConfig, last: Option<Zxid>) -> TxnLog {
    let options = LogOptions {
        pre_alloc: config.pre_alloc,
        force_sync: config.force_sync,
        size_limit: config.log_size_limit,
    };
    TxnLog::new(disk.clone(), dir.to_owned(), options, last)
}

fn prepare_dir(
    disk: &dyn Disk,
    dir: &Path,
    what: &str,
    autocreate: bool,
) -> Result<(), StoreError> {
    let shown = dir.display();
    if !disk.exists(dir).map_err(StoreError::io("look for", dir))? {
        if !autocreate {
            return Err(StoreError::Datadir(format!(
                "Missing {what} directory {shown}, automatic data directory creation is disabled \
                 (zookeeper.datadir.autocreate is false). Please create this directory manually"
            )));
        }
        make_dir(disk, dir).map_err(|e| {
            StoreError::Datadir(format!("Unable to create {what} directory {shown}: {e}"))
        })?;
    }

    disk.writable(dir).map_err(|e| {
        let advice = match e.kind() {
            io::ErrorKind::ReadOnlyFilesystem => "mount it for writing".to_owned(),
            _ => Runner::of_this_process().folder_access_advice(Service::ZooKeeper),
        };
        StoreError::Datadir(format!("Cannot write to {what} directory {shown}: {e}: {advice}"))
    })
}

/// Makes the folder and its parents, and their names durable: what is synced into a folder whose
/// own name is lost is lost.
fn make_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let mut made = Vec::new();
    for ancestor in dir.ancestors() {
        if ancestor.as_os_str().is_empty() || disk.exists(ancestor)? {
            break;
        }
        made.push(ancestor);
    }

    disk.create_dir_all(dir)?;
    for dir in made {
        let parent = dir.parent().filter(|p| !p.as_os_str().is_empty());
        match disk.sync_dir(parent.unwrap_or(Path::new("."))) {
            // a parent that may be written to but not opened
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied => {}
            done => done?,
        }
    }
    Ok(())
}

fn check_content(
    disk: &dyn Disk,
    dir: &Path,
    prefix: &str,
    problem: &str,
) -> Result<(), StoreError> {
    let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
    match entries.iter().find(|e| names::has_prefix(&e.name, prefix)) {
        None => Ok(()),
        Some(entry) => Err(StoreError::Datadir(format!(
            "{problem}. Check if dataLogDir and dataDir configuration is correct: {} holds {}",
            dir.display(),
            entry.name
        ))),
    }
}
