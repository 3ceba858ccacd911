//! An incremental backup into a `version-2` folder.
//!
//! Each run adds the new snapshots, and the new transactions as logs of their own. Files are written as `writing.*`,
//! synced, and renamed in an order in which a server can start from the folder after each step. The manifest lists them last.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;
use proto_runtime::process::progress::{self, Unit};
use zk_service::ids::Zxid;
use zk_service::store::epochs::{self, EpochFile};
use zk_service::store::error::StoreError;
use zk_service::store::facade::VERSION_DIR;
use zk_service::store::lock::FolderLock;
use zk_service::store::names::{self, Named};
use zk_service::store::purge::files_to_purge;
use zk_service::store::reader::Entry;
use zk_service::store::real::RealDisk;
use zk_service::store::{PAIRING, cut, snapshot, txnlog};

use super::manifest::{LOG_MARK, Manifest};
use super::transactions::{Transactions, find_boundary};
use super::verify::{Depth, check, find_manifest};
use super::{BackupError, Folders, copy_content, file_name, remove_staged, staging_path, sync_dir};

const MAX_LOG_BYTES: usize = 64 << 20;
/// Age at which a proposal counts as committed: a leader without a quorum resigns after `syncLimit`, which is 10 s in the
/// sample configuration.
const MAX_PROPOSAL_AGE_MS: i64 = 10_000;
/// The file that marks a backup of `kafka-backup.sh`.
pub(super) const KAFKA_MANIFEST: &str = "manifest.json";

/// Result of one run.
#[derive(Debug, Default)]
pub struct Copied {
    pub snapshots: usize,
    pub transactions: u64,
    /// the zxid at which the backup ends
    pub end: Zxid,
    /// time of the last transaction in its logs
    pub end_time_ms: Option<i64>,
    /// remarks for the operator
    pub notes: Vec<String>,
    pub removed: Vec<PathBuf>,
}

/// A snapshot that is copied, and still has its staging name.
struct StagedSnapshot {
    zxid: Zxid,
    /// the final path
    path: PathBuf,
    /// whether the logs of this run have its transaction
    is_logged: bool,
}

/// Brings the backup in `dir` up to date with `source`. With `keep`, only that number of snapshots remains.
pub fn back_up(source: &Folders, dir: &Path, keep: Option<usize>) -> Result<Copied, BackupError> {
    if lacks_log_disk(source)? {
        return Err(BackupError::NoLogDisk(source.log_dir.clone()));
    }

    let (backup, mut manifest, _lock) = open(source, dir)?;
    // Listed before the logs are read: a fuzzy snapshot needs the transactions that were applied while it was written.
    let mut snapshots = source.snapshots()?;
    let mut copied = Copied::default();
    let after = find_start(source, &mut snapshots, &backup, &mut manifest, &mut copied.notes)?;

    // A full disk gets its room first.
    if let Some(count) = keep {
        copied.removed = purge(&backup.log_dir, &mut manifest, count)?;
    }

    let kept = backup.snapshots()?;
    let newest_kept = kept.last().map(|file| file.zxid);
    snapshots.retain(|file| {
        let is_new = file.zxid > after || Some(file.zxid) > newest_kept;
        is_new && !kept.iter().any(|other| other.zxid == file.zxid)
    });
    let mut staged = stage_snapshots(&snapshots, &backup, &mut copied.notes)?;
    let newest = staged.iter().map(|snapshot| snapshot.zxid).chain(newest_kept).max();
    let newest = newest.ok_or_else(|| no_snapshot_error(source))?;
    copied.snapshots = staged.len();
    copied.end = newest.max(after);

    let logs = stage_logs(source, &backup, after, newest, &mut staged, &mut copied)?;
    copy_epoch(source, &backup, &mut manifest, copied.end)?;
    rename_staged(&backup, staged, logs)?;
    manifest.list_new_files(&backup.log_dir)?;

    if let Some(count) = keep {
        copied.removed.extend(purge(&backup.log_dir, &mut manifest, count)?);
    }
    copied.end_time_ms = find_boundary(&backup, &|_| true)?.last.map(|last| last.time);
    Ok(copied)
}

/// Whether `dataLogDir` has no logs, and lacks something that a server creates in both of its folders.
///
/// Missing logs alone prove nothing: a new member has only its leader's snapshot.
fn lacks_log_disk(source: &Folders) -> Result<bool, StoreError> {
    let Folders { snapshot_dir, log_dir } = source;
    let lacks_folder = snapshot_dir.ends_with(VERSION_DIR) && !log_dir.ends_with(VERSION_DIR);
    let lacks_pairing = snapshot_dir.join(PAIRING).exists() && !log_dir.join(PAIRING).exists();
    Ok((lacks_folder || lacks_pairing) && source.logs()?.is_empty())
}

/// Returns the zxid after which this run copies transactions. If the logs of `source` do not continue the backup, the run
/// begins with a snapshot, and the older ones are removed from `snapshots`.
fn find_start(
    source: &Folders,
    snapshots: &mut Vec<Named>,
    backup: &Folders,
    manifest: &mut Manifest,
    notes: &mut Vec<String>,
) -> Result<Zxid, BackupError> {
    let had_newest = backup.snapshots()?.last().map(|file| file.zxid);
    let tail = find_boundary(backup, &|_| true)?.last;
    if let Some(tail) = tail
        && let Some(after) = find_resume_zxid(source, snapshots, backup, manifest, tail, notes)?
    {
        return Ok(after);
    }

    let end = had_newest.max(tail.map(|tail| Zxid(tail.zxid)));
    let base = base_snapshot(source, snapshots, backup, end)?;
    snapshots.retain(|file| file.zxid >= base);
    if let Some(end) = end.filter(|end| *end < base) {
        notes.push(format!(
            "The server no longer has the transactions between {:#x} and {:#x}. The backup continues after them",
            end.0, base.0
        ));
    }

    // The snapshot's own transaction lets the next run recognise the history.
    Ok(Zxid(base.0 - i64::from(tail.is_none())))
}

/// Copies the snapshots that are whole, and adds a note for each other one.
fn stage_snapshots(
    snapshots: &[Named],
    backup: &Folders,
    notes: &mut Vec<String>,
) -> Result<Vec<StagedSnapshot>, StoreError> {
    let mut staged = Vec::new();
    let total = snapshots.iter().map(|file| file.len).sum();
    let _step = progress::begin("Copying snapshots", Some(total), Unit::Bytes);
    for file in snapshots {
        match stage_snapshot(file, &backup.snapshot_dir)? {
            Ok(path) => staged.push(StagedSnapshot { zxid: file.zxid, path, is_logged: false }),
            Err(why) => notes.push(format!(
                "{} is left out, as it is unfinished or damaged: {why}",
                file.path.display()
            )),
        }
    }
    Ok(staged)
}

/// Copies the transactions after `after`, and marks the snapshots that they lead to. Returns the final paths of the logs.
fn stage_logs(
    source: &Folders,
    backup: &Folders,
    after: Zxid,
    newest_snapshot: Zxid,
    staged: &mut [StagedSnapshot],
    copied: &mut Copied,
) -> Result<Vec<PathBuf>, BackupError> {
    let mut logs = LogWriter::new(&backup.log_dir);
    let mut transactions = Transactions::open_after(source, after)?;
    let _step = progress::begin("Copying logs", None, Unit::Items("transactions"));
    while let Some(entry) = transactions.next_record()? {
        progress::advance(1);
        logs.append(&entry)?;
        copied.transactions += 1;
        copied.end = copied.end.max(entry.zxid());
        for snapshot in staged.iter_mut() {
            snapshot.is_logged |= snapshot.zxid == entry.zxid();
        }
    }

    // A gap is harmless only if a snapshot has the missing transactions.
    let uncovered = transactions.gaps().iter().find(|(_, next)| next.0 - 1 > newest_snapshot.0);
    if let Some((last, next)) = uncovered {
        return Err(BackupError::GapInSource {
            dir: source.log_dir.clone(),
            last: *last,
            next: *next,
        });
    }
    Ok(logs.finish()?)
}

/// Gives the staged files their final names, in an order in which a server can start after each rename.
fn rename_staged(
    backup: &Folders,
    snapshots: Vec<StagedSnapshot>,
    logs: Vec<PathBuf>,
) -> Result<(), StoreError> {
    // A snapshot that the log does not lead to is the base of the transactions after it. The others need their log.
    let (later, bases): (Vec<_>, Vec<_>) =
        snapshots.into_iter().partition(|snapshot| snapshot.is_logged);
    let bases = bases.into_iter().rev().map(|snapshot| snapshot.path);
    let later = later.into_iter().map(|snapshot| snapshot.path);
    for path in bases.chain(logs).chain(later) {
        fs::rename(staging_path(&path), &path).map_err(StoreError::io("create", &path))?;
        sync_dir(&backup.log_dir)?;
    }
    Ok(())
}

/// Creates, locks and verifies the folder, and removes the remains of an interrupted run.
fn open(source: &Folders, dir: &Path) -> Result<(Folders, Manifest, FolderLock), BackupError> {
    let inner = dir.join(VERSION_DIR);
    let real = |path: &Path| path.canonicalize().map_err(StoreError::io("find", path));
    let sources = [real(&source.snapshot_dir)?, real(&source.log_dir)?];
    if dir.join(KAFKA_MANIFEST).exists() && !inner.exists() {
        return Err(BackupError::KafkaBackup(dir.to_owned()));
    }

    fs::create_dir_all(&inner).map_err(StoreError::io("create", &inner))?;
    sync_dir(dir)?;
    if sources.contains(&real(&inner)?) {
        return Err(BackupError::TargetIsSource(inner));
    }

    let lock = FolderLock::acquire_folder(&inner).map_err(|error| match error {
        StoreError::InUse { .. } => BackupError::Locked(inner.clone()),
        other => other.into(),
    })?;
    let backup = Folders::new(&inner, &inner);
    let manifest = find_manifest(&backup)?;
    check(&backup, manifest.as_ref(), Depth::Checksums)?;
    remove_staged(&inner)?;

    let has_manifest = manifest.is_some();
    let mut manifest = manifest.unwrap_or_default();
    if has_manifest {
        // A full disk has no room for a longer manifest until the purge.
        manifest.add_new_files(&inner)?;
    } else {
        manifest.list_new_files(&inner)?;
    }
    Ok((backup, manifest, lock))
}

/// Removes all but the newest `count` snapshots, and their logs. Returns the removed paths.
fn purge(dir: &Path, manifest: &mut Manifest, count: usize) -> Result<Vec<PathBuf>, StoreError> {
    // Premise: the newest snapshot that stays is whole. `files_to_purge` reads it.
    let files = files_to_purge(&RealDisk, dir, dir, count)?;
    let mut paths: Vec<PathBuf> = files.into_iter().map(|file| file.path).collect();
    manifest.unlist(dir, paths.iter().map(|path| file_name(path)))?;
    // Snapshots go first: one without its logs would look like damage.
    paths.sort_by_key(|path| names::has_prefix(&file_name(path), names::LOG));
    for path in &paths {
        fs::remove_file(path).map_err(StoreError::io("remove", path))?;
        sync_dir(dir)?;
    }
    Ok(paths)
}

/// Returns the zxid after which the logs of `source` continue those of the backup, if they do. `tail` is the backup's last
/// transaction. Proposals at the backup's end that the server has dropped are set aside.
fn find_resume_zxid(
    source: &Folders,
    snapshots: &[Named],
    backup: &Folders,
    manifest: &mut Manifest,
    tail: TxnHeader,
    notes: &mut Vec<String>,
) -> Result<Option<Zxid>, BackupError> {
    let theirs = find_boundary(source, &|header| header.zxid <= tail.zxid)?;
    let Some(common) = theirs.last else {
        return Ok(None);
    };
    if common == tail {
        return Ok(Some(Zxid(tail.zxid)));
    }

    // The server does not have `tail`. Its last transaction up to that zxid must be in the backup too.
    let ours = find_boundary(backup, &|header| header.zxid <= common.zxid)?.last;
    match ours.filter(|ours| ours.zxid == common.zxid) {
        Some(ours) if ours == common => {}
        Some(_) => return Err(other_history_error(source, backup, Zxid(tail.zxid))),
        None => return Ok(None),
    }

    // A log that passes the backup's end in a new epoch, without a snapshot between, has dropped proposals.
    let common = Zxid(common.zxid);
    let has_dropped = theirs.next.is_some_and(|next| {
        let is_between = |file: &Named| file.zxid > common && file.zxid.0 < next.zxid;
        Zxid(next.zxid).epoch() > Zxid(tail.zxid).epoch() && !snapshots.iter().any(is_between)
    });
    if !has_dropped {
        return Ok(None);
    }

    // Premise: the end of the backup was never committed.
    if !may_be_uncommitted(backup, common, tail)? {
        return Err(other_history_error(source, backup, Zxid(tail.zxid)));
    }

    let dir = &backup.log_dir;
    let logs = backup.logs()?;
    let changed = names::logs_after(&logs, common).iter();
    manifest.unlist(dir, changed.map(|file| file_name(&file.path)))?;
    cut::truncate(&RealDisk, dir, dir, common)?;
    manifest.list_new_files(dir)?;
    notes.push(format!(
        "The server has dropped the transactions after {:#x} up to {:#x}. The backup keeps them as dropped.*",
        common.0, tail.zxid
    ));
    Ok(Some(common))
}

/// Whether all transactions after `common`, up to the backup's `tail`, can have been mere proposals when they were copied.
/// An ensemble that was restored from an older copy also continues in a new epoch, but has lost committed ones.
fn may_be_uncommitted(
    backup: &Folders,
    common: Zxid,
    tail: TxnHeader,
) -> Result<bool, BackupError> {
    let has_snapshot = backup.snapshots()?.iter().any(|file| file.zxid > common);
    let Some(log) = backup.logs()?.pop() else {
        return Ok(false);
    };
    // A snapshot counts as committed.
    if has_snapshot {
        return Ok(false);
    }

    let metadata = fs::metadata(&log.path).map_err(StoreError::io("read", &log.path))?;
    // The leader's clock may be ahead of this machine's.
    let copied_ms = metadata.mtime().saturating_mul(1000).max(tail.time);
    let mut new_sessions = HashSet::new();
    let mut transactions = Transactions::open_after(backup, common)?;
    while let Some(Entry { header, .. }) = transactions.next_record()? {
        // A client can use its session only after the creation is committed.
        if copied_ms.saturating_sub(header.time) > MAX_PROPOSAL_AGE_MS
            || new_sessions.contains(&header.client_id)
        {
            return Ok(false);
        }
        if header.op == OpCode::CreateSession.code() {
            new_sessions.insert(header.client_id);
        }
    }
    Ok(true)
}

/// Chooses the snapshot to begin with: the newest for a new backup, otherwise the first from the backup's `end` on.
fn base_snapshot(
    source: &Folders,
    snapshots: &[Named],
    backup: &Folders,
    end: Option<Zxid>,
) -> Result<Zxid, BackupError> {
    let is_sound = |file: &&Named| snapshot::verify(&RealDisk, &file.path).is_ok();
    let found = match end {
        None => snapshots.iter().rev().find(is_sound),
        Some(end) => snapshots.iter().filter(|f| f.zxid >= end).find(is_sound),
    };
    found.map(|file| file.zxid).ok_or_else(|| match end {
        Some(end) if !snapshots.is_empty() => other_history_error(source, backup, end),
        _ => no_snapshot_error(source),
    })
}

fn no_snapshot_error(source: &Folders) -> BackupError {
    BackupError::NoLoadableSnapshot(source.snapshot_dir.clone())
}

fn other_history_error(source: &Folders, backup: &Folders, end: Zxid) -> BackupError {
    BackupError::OtherHistory {
        backup: backup.log_dir.clone(),
        server: source.log_dir.clone(),
        end,
    }
}

/// Copies a snapshot to its staging path, and returns its final path. The inner error says why it is not whole.
fn stage_snapshot(file: &Named, dir: &Path) -> Result<Result<PathBuf, String>, StoreError> {
    let path = dir.join(file.path.file_name().unwrap_or_default());
    let staged = staging_path(&path);
    let mut from = File::open(&file.path).map_err(StoreError::io("open", &file.path))?;
    let mut copy = || -> io::Result<()> {
        let mut to = File::create(&staged)?;
        copy_content(&mut from, &mut to)?;
        // The time of the file dates a snapshot whose transaction is in no log.
        to.set_modified(from.metadata()?.modified()?)?;
        to.sync_all()
    };

    copy().map_err(StoreError::io("write", &staged))?;
    let verified = snapshot::verify(&RealDisk, &staged);
    if verified.is_err() {
        fs::remove_file(&staged).map_err(StoreError::io("remove", &staged))?;
    }
    Ok(verified.map(|_| path))
}

/// Writes the epochs of a member. They are never older than the last transaction.
fn copy_epoch(
    source: &Folders,
    backup: &Folders,
    manifest: &mut Manifest,
    end: Zxid,
) -> Result<(), StoreError> {
    let dir = &backup.snapshot_dir;
    let had = epochs::read(&RealDisk, dir, EpochFile::Current)?;
    let current = epochs::read(&RealDisk, &source.snapshot_dir, EpochFile::Current)?;
    let wanted = current.max(had).map(|epoch| epoch.max(end.epoch()));
    if wanted == had {
        return Ok(());
    }

    if let Some(epoch) = wanted {
        let changed = [EpochFile::Accepted, EpochFile::Current];
        manifest.unlist(dir, changed.map(|file| file.file_name().to_owned()))?;
        epochs::write(&RealDisk, dir, EpochFile::Accepted, epoch)?;
        epochs::write(&RealDisk, dir, EpochFile::Current, epoch)?;
    }
    Ok(())
}

/// Writes records into staged logs, without padding.
struct LogWriter<'a> {
    dir: &'a Path,
    /// final paths, oldest first
    paths: Vec<PathBuf>,
    file: Option<BufWriter<File>>,
    file_bytes: usize,
    buffer: Vec<u8>,
}

impl<'a> LogWriter<'a> {
    fn new(dir: &'a Path) -> Self {
        Self { dir, paths: Vec::new(), file: None, file_bytes: 0, buffer: Vec::new() }
    }

    fn append(&mut self, entry: &Entry<'_>) -> Result<(), StoreError> {
        let written = self.write(entry);
        written.map_err(StoreError::io("write a log into", self.dir))
    }

    fn write(&mut self, entry: &Entry<'_>) -> io::Result<()> {
        self.buffer.clear();
        if self.file_bytes >= MAX_LOG_BYTES {
            self.close()?;
        }

        let file = match &mut self.file {
            Some(file) => file,
            empty => {
                let path = self.dir.join(names::log_name(entry.zxid()));
                let file = File::create(staging_path(&path))?;
                self.paths.push(path);
                self.buffer.extend(txnlog::MAGIC);
                self.buffer.extend(txnlog::VERSION.to_be_bytes());
                self.buffer.extend(LOG_MARK);
                empty.insert(BufWriter::with_capacity(1 << 18, file))
            }
        };

        txnlog::push_record(&mut self.buffer, entry.bytes);
        self.file_bytes += self.buffer.len();
        file.write_all(&self.buffer)
    }

    fn close(&mut self) -> io::Result<()> {
        self.file_bytes = 0;
        match self.file.take() {
            Some(file) => file.into_inner()?.sync_all(),
            None => Ok(()),
        }
    }

    fn finish(mut self) -> Result<Vec<PathBuf>, StoreError> {
        let closed = self.close();
        closed.map_err(StoreError::io("write a log into", self.dir))?;
        Ok(self.paths)
    }
}
