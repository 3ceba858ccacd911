//! Carries out [`DiskOrder`]s, strictly in order, for the owner of the files: the log thread or the simulator (Java:
//! `SyncRequestProcessor`, `FileTxnSnapLog.truncateLog`, and what `Learner` and `Leader` do with files by themselves).
//!
//! After an error the process must end, because the content of the files is unknown. Only a full disk is waited out. Long
//! work that nothing waits for is handed out as a [`Job`].
//!
//! - Jobs have ended before anything is cut off or replaced.
//! - The log is read for a learner at once, up to the last sync, so a leader whose disk hangs still brings learners up to date.
//!   One whose part of the log cannot be read within 5 s gets a snapshot from memory.
//! - A leader's snapshot that is older than the end of this log takes the place of everything at once. It is written as
//!   `installing.snapshot.ZXID`, then what is newer goes, then it gets its name. A start finishes what was begun. Different from
//!   Java, which keeps the newer transactions and replays them.
//! - Before the first transaction of an epoch that `currentEpoch` does not know, its epoch is written to `currentEpoch.tmp`. A
//!   server that dies between the two leaves a folder from which Java starts. Java refuses transactions that are newer than the
//!   epoch, unless that file explains them.
//! - `currentEpoch` never reaches the disk before its history, because an empty member would win an election with it. So a scrub
//!   writes no epoch, and a folder that has lost its files gets only `currentEpoch.tmp`.
//! - TRUNC to a transaction that this server never had cuts to the last one before it. Java keeps the one after it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;

use super::disk::Disk;
use super::dropped::{Dropped, Replacement};
use super::epochs::{self, EpochFile, Epochs};
use super::error::StoreError;
use super::facade::Store;
use super::names::Named;
use super::purge;
use super::recover::Recovered;
use super::refill;
use super::restoring::{DatabaseSettings, Restoring};
use super::scan;
use super::scrub;
use super::snapshot::{Snapshots, Written};
use super::snapshot_upload::SnapshotUpload;
use super::txnlog::{MAX_BATCH_RECORDS, Synced};
use crate::ids::{Epoch, LinkId, Zxid};
use crate::image::Image;
use crate::mutants::{self, Mutant};
use crate::tree::Database;

/// Order to the thread that owns the files; orders run strictly in sequence.
#[derive(Debug)]
pub enum DiskOrder {
    /// Durable when `DiskDone::Logged` reports it.
    Append { zxid: Zxid, record: Bytes },
    /// The next `Append` starts a new log file.
    Roll,
    /// Write a snapshot in the background; answered by `SnapshotDone`.
    Snapshot(Image),
    /// As `Snapshot`, when serving begins. It has about `bytes`, and is left out if room is short or files were removed.
    /// A learner's is also left out while its files need none.
    FirstSnapshot { image: Image, bytes: u64, is_of_learner: bool },
    /// Continue the files that are in doubt, instead of waiting for a refill. Has no answer.
    UseDoubtedFiles,
    /// Write a copy of the znodes that the next `SaveSnapshot` or `Truncate` takes away. Has no answer.
    SetAside { ours: Image, replacement: Replacement },
    /// The files hold this state from here on, synced, and nothing later than it: what log and
    /// snapshots had after it goes away (a SNAP that was received). Answered by `SnapshotSaved`.
    SaveSnapshot(Image),
    /// Sync what was appended; answered by `Flushed`, also when there was nothing.
    Flush,
    /// After everything ordered before it is durable; answered by `EpochWritten`.
    WriteEpoch { which: EpochFile, value: Epoch },
    /// Take everything after `zxid` out of log and snapshots, then read what is left; answered by
    /// `Reloaded`. What is left ends before `zxid` when this server never had that transaction.
    Truncate { zxid: Zxid },
    /// Read the database back from the files; answered by `Reloaded`.
    Reload,
    /// The transactions after `after` that are synced, at most about `bytes` of them; answered by `LogRead`.
    ReadLog { link: LinkId, after: Zxid, bytes: u64 },
}

impl DiskOrder {
    /// Returns the order with which serving begins, if there are transactions after the last snapshot. Operators' jobs that keep
    /// only the newest files rely on that snapshot (Java: `ZooKeeperServer.loadData`).
    pub fn first_snapshot(database: &mut Database) -> Option<Self> {
        let image = database.take_unsaved_image()?;
        let bytes = database.tree().snapshot_size();
        Some(Self::FirstSnapshot { image, bytes, is_of_learner: false })
    }

    /// Returns the order with which a learner begins to serve. Its state still counts as unsaved, because the files decide.
    pub fn first_snapshot_of_learner(database: &Database) -> Option<Self> {
        let image = database.is_ahead_of_snapshot().then(|| database.image())?;
        let bytes = database.tree().snapshot_size();
        Some(Self::FirstSnapshot { image, bytes, is_of_learner: true })
    }
}

/// Answers to [`DiskOrder`]s, in their order but for `SnapshotDone` and `LogRead`.
#[derive(Debug)]
pub enum DiskDone {
    /// Every `Append` up to this zxid is on stable storage.
    Logged {
        zxid: Zxid,
    },
    /// `ok`: it is written, or the files need none.
    SnapshotDone {
        zxid: Zxid,
        ok: bool,
    },
    SnapshotSaved {
        zxid: Zxid,
    },
    Flushed,
    EpochWritten {
        which: EpochFile,
        value: Epoch,
    },
    Reloaded {
        database: Box<Database>,
    },
    /// zxid and record, in order, beginning with the last one at or before `after` when the log still
    /// has it. Empty when the files no longer reach back so far or hold more than was allowed.
    LogRead {
        link: LinkId,
        records: Vec<(Zxid, Bytes)>,
    },
}

/// Work that need not finish before the next order; [`Job::run`] may run on any thread.
#[derive(Debug)]
pub enum Job {
    Snapshot {
        snapshots: Snapshots,
        image: Image,
    },
    ReadLog {
        disk: Arc<dyn Disk>,
        log_dir: PathBuf,
        snap_dir: PathBuf,
        link: LinkId,
        after: Zxid,
        /// what is synced: the log may be growing meanwhile
        last: Zxid,
        bytes: u64,
    },
}

impl Job {
    /// The answer when it cannot even begin.
    pub fn failure_result(&self) -> DiskDone {
        match self {
            Self::Snapshot { image, .. } => {
                DiskDone::SnapshotDone { zxid: image.0.zxid(), ok: false }
            }
            Self::ReadLog { link, .. } => DiskDone::LogRead { link: *link, records: Vec::new() },
        }
    }

    /// Where it writes, if it is a snapshot.
    pub fn snapshots(&self) -> Option<Snapshots> {
        match self {
            Self::Snapshot { snapshots, .. } => Some(snapshots.clone()),
            Self::ReadLog { .. } => None,
        }
    }

    /// Does it. The error is for the operator: nothing is lost by it.
    pub fn run(self) -> (DiskDone, Result<Option<Written>, StoreError>) {
        match self {
            Self::Snapshot { snapshots, image } => {
                let written = snapshots.write(&*image.0);
                let done = DiskDone::SnapshotDone { zxid: image.0.zxid(), ok: written.is_ok() };
                (done, written.map(Some))
            }
            Self::ReadLog { disk, log_dir, snap_dir, link, after, last, bytes } => {
                let read = scan::records_from(&*disk, &log_dir, &snap_dir, after, last, bytes);
                let (records, result) = match read {
                    Ok(records) => (records, Ok(None)),
                    Err(error) => (Vec::new(), Err(error)),
                };
                (DiskDone::LogRead { link, records }, result)
            }
        }
    }
}

/// The synced part of the log. Clones read it independently of the thread that owns the files, which may be waiting for the
/// disk.
#[derive(Debug, Clone)]
pub struct SyncedLog {
    disk: Arc<dyn Disk>,
    log_dir: PathBuf,
    snap_dir: PathBuf,
    last: Arc<AtomicI64>,
}

impl SyncedLog {
    fn new(store: &Store) -> Self {
        Self {
            disk: store.disk().clone(),
            log_dir: store.log_dir().to_owned(),
            snap_dir: store.snap_dir().to_owned(),
            last: Arc::new(AtomicI64::new(store.last_zxid().map_or(-1, |last| last.0))),
        }
    }

    fn set_last_zxid(&self, zxid: Option<Zxid>) {
        let last = zxid.map_or(-1, |last| last.0);
        self.last.store(last, Ordering::Release);
    }

    /// Returns the last transaction that is synced.
    pub fn last_zxid(&self) -> Zxid {
        Zxid(self.last.load(Ordering::Acquire))
    }

    /// Returns the folders, for a scrub.
    pub fn folders(&self) -> scrub::Folders {
        scrub::Folders {
            disk: self.disk.clone(),
            log_dir: self.log_dir.clone(),
            snap_dir: self.snap_dir.clone(),
        }
    }

    /// Removes files that no start needs, as [`purge::purge`] does.
    pub fn purge(&self, retain: usize, each: &mut dyn FnMut(&Named)) -> Result<(), StoreError> {
        let removed = purge::purge(&*self.disk, &self.log_dir, &self.snap_dir, retain, each);
        removed.map(|_| ())
    }

    /// Range that `DiskOrder::ReadLog` asks for.
    pub fn read(&self, link: LinkId, after: Zxid, bytes: u64) -> Job {
        Job::ReadLog {
            disk: self.disk.clone(),
            log_dir: self.log_dir.clone(),
            snap_dir: self.snap_dir.clone(),
            link,
            after,
            last: self.last_zxid(),
            bytes,
        }
    }
}

/// Runs jobs, and is notified of syncs.
pub trait JobRunner {
    /// Runs a job now or later and hands on its answer.
    fn start(&mut self, job: Job);
    /// Returns when all jobs that were started have ended.
    fn finish(&mut self);
    /// Records are about to be written and synced.
    fn syncing(&mut self) {}
    /// Records were synced; `slow`: longer than `fsync.warningthresholdms`.
    fn synced(&mut self, sync: &Synced, records: u64, slow: bool);
    /// Znodes that are about to be replaced have a copy.
    fn set_aside(&mut self, _dropped: &Dropped) {}
    /// Whether a snapshot of this size leaves the disk enough room for all writes.
    fn has_spare_room(&self, _bytes: u64) -> bool {
        true
    }
    /// The disk is full. Returns when it makes sense to write again; false when the process is to end.
    fn wait_for_free_space(&mut self, _full: &StoreError) -> bool {
        false
    }
}

/// Does this again for as long as it fails because the disk is full.
fn retry_while_disk_full<T>(
    runner: &mut impl JobRunner,
    mut work: impl FnMut() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    loop {
        match work() {
            Err(error) if error.is_disk_full() && runner.wait_for_free_space(&error) => {}
            done => return done,
        }
    }
}

/// Records that are appended and not synced.
#[derive(Debug, Clone, Copy)]
struct Batch {
    last: Zxid,
    records: u64,
}

/// The owner of the files, which carries out the orders.
#[derive(Debug)]
pub struct Worker {
    store: Store,
    settings: DatabaseSettings,
    /// the epoch that the files claim for sure; transactions of a later one need a note first
    claimed: Epoch,
    /// the content of the epoch files; `None` for a server that is alone
    epochs: Option<Epochs>,
    pending: Option<Batch>,
    synced: SyncedLog,
}

/// State of a server's files at its start.
#[derive(Debug)]
pub struct Loaded {
    pub database: Database,
    pub found: Recovered,
    /// Why a member begins without its data; the database is empty and not to be trusted then.
    pub damage: Option<StoreError>,
    /// The content of the files, if `damage` is only a doubt.
    pub doubted: Option<Box<Database>>,
}

impl Worker {
    /// Reads everything; `store` is fresh.
    pub fn open(
        mut store: Store,
        settings: DatabaseSettings,
    ) -> Result<(Self, Loaded), StoreError> {
        let loaded = load(&mut store, settings)?;
        Self::from_store(store, settings, loaded)
    }

    /// Opens the files of a member that others can refill: damaged files are set aside when a leader's
    /// snapshot takes their place.
    pub fn open_member(
        mut store: Store,
        settings: DatabaseSettings,
    ) -> Result<(Self, Loaded), StoreError> {
        let loaded = match load_despite_doubt(&mut store, settings) {
            Ok(loaded) => loaded,
            Err(error) if store.wait_for_refill(&error)? => {
                if mutants::is_active(Mutant::VoteWhenDamaged) {
                    return Self::open(store, settings);
                }
                empty_state(settings, error)
            }
            Err(error) => return Err(error),
        };
        Self::from_store(store, settings, loaded)
    }

    /// Opens the files of a member without which the others have no quorum. Damage ends its start, but a doubt does not.
    pub fn open_needed_member(
        mut store: Store,
        settings: DatabaseSettings,
    ) -> Result<(Self, Loaded), StoreError> {
        let loaded = load_despite_doubt(&mut store, settings)?;
        Self::from_store(store, settings, loaded)
    }

    fn from_store(
        store: Store,
        settings: DatabaseSettings,
        loaded: Loaded,
    ) -> Result<(Self, Loaded), StoreError> {
        let claimed = epochs::read(&**store.disk(), store.snap_dir(), EpochFile::Current)?;
        let worker = Self {
            synced: SyncedLog::new(&store),
            store,
            settings,
            // a server that is alone has no epochs, and all its transactions are of epoch 0
            claimed: claimed.unwrap_or(loaded.found.zxid.epoch()),
            epochs: None,
            pending: None,
        };
        Ok((worker, loaded))
    }

    /// The epochs of a server of an ensemble, after [`Self::open`] (Java: `QuorumPeer.loadDataBase`).
    pub fn load_epochs(&mut self, last: Zxid) -> Result<Epochs, StoreError> {
        let disk = &**self.store.disk();
        let dir = self.store.snap_dir();
        let epochs = if self.store.is_in_doubt() {
            epochs::load(disk, dir, self.store.last_zxid().unwrap_or(last))?
        } else if self.store.is_damaged() {
            refill::read_epochs(disk, dir)?
        } else {
            epochs::load(disk, dir, last)?
        };
        self.claimed = epochs.current;
        self.epochs = Some(epochs.clone());
        Ok(epochs)
    }

    /// Takes snapshots from operators.
    pub fn snapshot_upload(&self) -> SnapshotUpload {
        let store = &self.store;
        SnapshotUpload::new(store.disk().clone(), store.snap_dir(), self.settings)
    }

    /// For reading the log on any thread, until an order cuts or replaces it.
    pub fn synced_log(&self) -> &SyncedLog {
        &self.synced
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Records in both folders how far the log reaches, between two calls of [`Self::execute_orders`].
    pub fn update_pairing(&mut self) {
        self.store.update_pairing();
    }

    /// Restores the folders and their pairing from memory, between two calls of [`Self::execute_orders`].
    pub fn prepare_scrub(&mut self) -> Result<scrub::Prepared, StoreError> {
        debug_assert!(self.pending.is_none(), "the trail has only synced transactions");
        // A new pairing would erase the sign of a loss.
        let (Some(trail), false) = (self.store.trail().cloned(), self.store.is_in_doubt()) else {
            return Ok(scrub::Prepared::default());
        };
        let device = self.synced.folders().device();
        let restored = self.store.reattach(&device)?;
        let mut wrong_epochs = Vec::new();

        // During a synchronization, `claim_epoch` may have removed a file on purpose.
        if let Some(known) = self.epochs.clone().filter(|known| known.current == self.claimed) {
            for (which, value) in
                [(EpochFile::Accepted, known.accepted), (EpochFile::Current, known.current)]
            {
                if epochs::read(&device, self.store.snap_dir(), which).ok() != Some(Some(value)) {
                    wrong_epochs.push(self.store.snap_dir().join(which.file_name()));
                }
                if mutants::is_active(Mutant::EpochWithoutHistory) {
                    self.store_epoch(which, value)?;
                }
            }
        }
        Ok(scrub::Prepared { trail: Some(trail), restored, wrong_epochs })
    }

    /// Carries out all orders, with as few syncs as they allow. What is done is reported even when a later
    /// order fails.
    pub fn execute_orders(
        &mut self,
        orders: impl IntoIterator<Item = DiskOrder>,
        runner: &mut impl JobRunner,
        done: &mut Vec<DiskDone>,
    ) -> Result<(), StoreError> {
        for order in orders {
            self.execute_order(order, runner, done)?;
        }
        self.sync(runner, done)
    }

    fn execute_order(
        &mut self,
        order: DiskOrder,
        runner: &mut impl JobRunner,
        done: &mut Vec<DiskDone>,
    ) -> Result<(), StoreError> {
        match order {
            DiskOrder::Append { zxid, record } => {
                let is_batch_full =
                    self.pending.is_some_and(|batch| batch.records >= MAX_BATCH_RECORDS);
                if zxid.epoch() > self.claimed || is_batch_full {
                    self.sync(runner, done)?;
                }
                retry_while_disk_full(runner, || self.claim_epoch(zxid))?;
                self.append(zxid, &record)?;
            }
            DiskOrder::Roll => retry_while_disk_full(runner, || self.store.roll())?,
            DiskOrder::Snapshot(image) => {
                let snapshots = self.store.snapshots().clone();
                runner.start(Job::Snapshot { snapshots, image });
            }
            DiskOrder::FirstSnapshot { image, bytes, is_of_learner } => {
                self.sync(runner, done)?;
                if is_of_learner && matches!(self.store.needs_snapshot(), Ok(false)) {
                    done.push(DiskDone::SnapshotDone { zxid: image.0.zxid(), ok: true });
                    return Ok(());
                }

                let job = Job::Snapshot { snapshots: self.store.snapshots().clone(), image };
                // An operator who has removed or replaced the files must not get the znodes back with the next election.
                let has_files = matches!(self.store.has_lost_files(), Ok(false));
                if has_files && runner.has_spare_room(bytes) {
                    runner.start(job);
                } else {
                    done.push(job.failure_result());
                }
            }
            DiskOrder::UseDoubtedFiles => self.store.use_doubted_files(),
            DiskOrder::SetAside { .. } if mutants::is_active(Mutant::ReplaceWithoutCopy) => {}
            // Premise: the next order takes away only znodes that clients have changed, or that were never committed. No
            // server can know that, so a copy of them is synced first.
            DiskOrder::SetAside { ours, replacement } => {
                let copy = || self.store.set_aside(&ours, &replacement);
                if let Some(dropped) = retry_while_disk_full(runner, copy)? {
                    runner.set_aside(&dropped);
                }
            }
            DiskOrder::SaveSnapshot(image) => {
                let zxid = image.0.zxid();
                self.sync(runner, done)?;
                // an older state must not come back over this one
                runner.finish();
                retry_while_disk_full(runner, || {
                    self.claim_epoch(zxid)?;
                    self.store.install_snapshot(&image)
                })?;
                self.synced.set_last_zxid(Some(zxid));
                done.push(DiskDone::SnapshotSaved { zxid });
            }
            DiskOrder::Flush => {
                self.sync(runner, done)?;
                done.push(DiskDone::Flushed);
            }
            DiskOrder::WriteEpoch { which, value } => {
                if !mutants::is_active(Mutant::EpochBeforeHistory) {
                    self.sync(runner, done)?;
                }
                retry_while_disk_full(runner, || self.store_epoch(which, value))?;
                if which == EpochFile::Current {
                    self.claimed = value;
                    retry_while_disk_full(runner, || self.store.settle_doubt())?;
                }
                match (&mut self.epochs, which) {
                    (Some(epochs), EpochFile::Current) => epochs.current = value,
                    (Some(epochs), EpochFile::Accepted) => epochs.accepted = value,
                    (None, _) => {}
                }
                done.push(DiskDone::EpochWritten { which, value });
            }
            DiskOrder::Truncate { zxid } => {
                self.sync(runner, done)?;
                // a snapshot that is being written may hold what goes away now
                runner.finish();
                self.check_files_for_reload()?;
                retry_while_disk_full(runner, || self.store.truncate(zxid))?;
                self.reload(done)?;
            }
            DiskOrder::Reload => {
                self.sync(runner, done)?;
                runner.finish();
                self.check_files_for_reload()?;
                retry_while_disk_full(runner, || self.store.close())?;
                self.reload(done)?;
            }
            DiskOrder::ReadLog { link, after, bytes } => {
                runner.start(self.synced.read(link, after, bytes));
            }
        }
        Ok(())
    }

    fn append(&mut self, zxid: Zxid, record: &Bytes) -> Result<(), StoreError> {
        self.store.append(zxid, record)?;
        let records = self.pending.map_or(0, |batch| batch.records) + 1;
        self.pending = Some(Batch { last: zxid, records });
        Ok(())
    }

    /// Prepares the epoch files for the first transaction of a new epoch. All earlier transactions must be synced.
    ///
    /// A learner logs such transactions before it writes `currentEpoch`. After a crash between the two, Java 3.9 starts only if
    /// `currentEpoch.tmp` has their epoch. Java 3.6 does not know that file, so `currentEpoch` is also removed: both then use
    /// the epoch of the last transaction.
    fn claim_epoch(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        let epoch = zxid.epoch();
        if epoch <= self.claimed {
            return Ok(());
        }

        self.write_epoch(|disk, dir| epochs::write_unfinished(disk, dir, epoch))?;
        let disk = &**self.store.disk();
        let dir = self.store.snap_dir();
        let last = self.store.last_zxid().unwrap_or_default();

        // The file stays if its epoch has no transaction, because the log could not restore it.
        if last.epoch() == self.claimed {
            epochs::remove_current(disk, dir)?;
        }

        self.claimed = epoch;
        Ok(())
    }

    fn store_epoch(&mut self, which: EpochFile, value: Epoch) -> Result<(), StoreError> {
        let is_without_history = which == EpochFile::Current && self.store.has_lost_files()?;
        if is_without_history && !mutants::is_active(Mutant::EpochWithoutHistory) {
            return self.write_epoch(|disk, dir| epochs::write_unfinished(disk, dir, value));
        }
        self.write_epoch(|disk, dir| epochs::write(disk, dir, which, value))
    }

    /// Fails if files are lost. The member would read an older tree, and vote for it with its present epoch.
    fn check_files_for_reload(&self) -> Result<(), StoreError> {
        if self.store.has_lost_files()? { Err(StoreError::LostFiles) } else { Ok(()) }
    }

    /// Calls `write`, and frees some of the log's preallocation while the disk is full, so that elections continue.
    fn write_epoch(
        &mut self,
        write: impl Fn(&dyn Disk, &Path) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        loop {
            match write(&**self.store.disk(), self.store.snap_dir()) {
                Err(error) if error.is_disk_full() && self.store.release_preallocation() => {}
                done => return done,
            }
        }
    }

    fn sync(
        &mut self,
        runner: &mut impl JobRunner,
        done: &mut Vec<DiskDone>,
    ) -> Result<(), StoreError> {
        let Some(Batch { last: zxid, records }) = self.pending.take() else {
            return Ok(());
        };
        runner.syncing();
        let synced = retry_while_disk_full(runner, || self.store.sync())?;
        self.synced.set_last_zxid(Some(zxid));
        runner.synced(&synced, records, self.store.was_slow(&synced));
        done.push(DiskDone::Logged { zxid });
        Ok(())
    }

    fn reload(&mut self, done: &mut Vec<DiskDone>) -> Result<(), StoreError> {
        let loaded = load(&mut self.store, self.settings)?;
        self.synced.set_last_zxid(self.store.last_zxid());
        done.push(DiskDone::Reloaded { database: Box::new(loaded.database) });
        Ok(())
    }

    /// Syncs and closes the log.
    pub fn close(mut self) -> Result<(), StoreError> {
        self.store.close().map(|_| ())
    }
}

fn load(store: &mut Store, settings: DatabaseSettings) -> Result<Loaded, StoreError> {
    let mut restoring = Restoring::new(settings);
    let mut found = store.recover(&mut restoring)?;
    found.notes.extend(restoring.mismatches.iter().map(|zxid| {
        format!(
            "The digest of the snapshot at zxid 0x{:x} is not that of the tree it gives",
            zxid.0
        )
    }));

    let mut database = restoring.database;
    if found.zxid.0 < 0 {
        database.mark_untrusted();
    }
    Ok(Loaded { database, found, damage: None, doubted: None })
}

/// Loads a member's files. If they are in doubt, the member begins without data, and gets their content separately.
fn load_despite_doubt(store: &mut Store, settings: DatabaseSettings) -> Result<Loaded, StoreError> {
    let doubt = match load(store, settings) {
        Err(error) if error.is_doubt() && store.wait_for_refill(&error)? => error,
        result => return result,
    };

    let Loaded { database, found, .. } = store.read_in_doubt(|store| load(store, settings))?;
    let mut loaded = empty_state(settings, doubt);
    loaded.found.notes = found.notes;
    loaded.doubted = Some(Box::new(database));
    Ok(loaded)
}

/// Initial state of a server that needs all data from others.
fn empty_state(settings: DatabaseSettings, damage: StoreError) -> Loaded {
    let mut database = settings.new_database();
    database.mark_untrusted();
    Loaded {
        database,
        found: Recovered { zxid: Zxid(-1), ..Recovered::default() },
        damage: Some(damage),
        doubted: None,
    }
}
