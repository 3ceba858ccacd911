//! Checks the snapshots and logs of a running server, and replaces damaged ones by a new snapshot. `threads/scrub/` decides
//! when that happens.
//!
//! - A pass reads each file with the readers of a start, through `O_DIRECT`. The open log is read up to its last sync, because an
//!   idle server keeps one log open for months.
//! - A repair is a job of the log thread, so no TRUNC or SNAP runs during it. Its state is committed: a read-only server repairs
//!   nothing.

mod metered;
mod repair;
mod start;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;

use super::disk::Disk;
use super::error::StoreError;
use super::names::{self, LOG, Named, SNAPSHOT};
use super::scan::{LogScan, ScanStep};
use super::snapshot;
use super::trail::Trail;
use crate::ids::Zxid;

pub use metered::Meter;
use metered::MeteredDisk;
pub use repair::{RepairError, RepairPlan, plan_repair};
pub use start::check_start;

/// The answer of the files' owner before a check.
#[derive(Debug, Default)]
pub struct Prepared {
    /// `None` if the server has no history
    pub trail: Option<Trail>,
    /// small files that were missing or wrong, and are written again
    pub restored: Vec<PathBuf>,
    /// epoch files that are missing or wrong, and stay so
    pub wrong_epochs: Vec<PathBuf>,
}

/// The two `version-2` folders of a server.
#[derive(Debug, Clone)]
pub struct Folders {
    pub disk: Arc<dyn Disk>,
    pub log_dir: PathBuf,
    pub snap_dir: PathBuf,
}

impl Folders {
    /// Returns a disk whose reads pass the page cache.
    pub(super) fn device(&self) -> impl Disk + use<> {
        MeteredDisk::new(self.disk.clone(), Arc::new(()))
    }

    fn logs(&self) -> Result<Vec<Named>, StoreError> {
        self.list(&self.log_dir, LOG)
    }

    fn snapshots(&self) -> Result<Vec<Named>, StoreError> {
        self.list(&self.snap_dir, SNAPSHOT)
    }

    fn list(&self, dir: &Path, prefix: &str) -> Result<Vec<Named>, StoreError> {
        let entries = self.disk.list(dir).map_err(StoreError::io("list", dir))?;
        Ok(names::sorted_by_zxid(dir, &entries, prefix))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    Log,
    Snapshot,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredFile {
    pub kind: FileKind,
    pub named: Named,
}

#[derive(Debug)]
pub enum Verdict {
    /// The file is whole, or a purge has removed it.
    Intact,
    /// The text is a clause that names the fault and its offset.
    Damaged(String),
    /// The file could not be opened, for a reason that does not show damage.
    Unchecked(io::Error),
}

/// The files of one pass, as they were at its start.
#[derive(Debug)]
pub struct Pass {
    folders: Folders,
    logs: Vec<Named>,
    snapshots: Vec<Named>,
    /// the last transaction that was synced; the log may be growing behind it
    synced: Zxid,
    max_record_bytes: usize,
}

impl Pass {
    /// A record or a znode of more than `max_record_bytes` counts as damage. That bounds the memory of a pass.
    pub fn new(
        folders: Folders,
        synced: Zxid,
        max_record_bytes: usize,
    ) -> Result<Self, StoreError> {
        let mut logs = folders.logs()?;
        logs.retain(|log| log.zxid <= synced);
        let snapshots = folders.snapshots()?;
        Ok(Self { folders, logs, snapshots, synced, max_record_bytes })
    }

    /// Returns the files from the zxid `first` on, in the order of their zxids.
    pub fn files_from(&self, first: Zxid) -> Vec<StoredFile> {
        let mut files = Vec::new();
        for (kind, all) in [(FileKind::Log, &self.logs), (FileKind::Snapshot, &self.snapshots)] {
            let wanted = all.iter().filter(|named| named.zxid >= first);
            files.extend(wanted.map(|named| StoredFile { kind, named: named.clone() }));
        }
        files.sort_by_key(|file| file.named.zxid);
        files
    }

    /// Reads a file from the device. `meter` is called after each read.
    pub fn check(&self, file: &StoredFile, meter: &Arc<dyn Meter>) -> Verdict {
        let disk = MeteredDisk::new(self.folders.disk.clone(), meter.clone());
        let verdict = self.read(&disk, file);

        // A file that the server cuts meanwhile looks damaged, but only once.
        if matches!(verdict, Verdict::Damaged(_)) && !disk.has_read_failed() {
            return self.read(&disk, file);
        }
        verdict
    }

    fn read(&self, disk: &MeteredDisk, file: &StoredFile) -> Verdict {
        let path = &file.named.path;
        let checked = match file.kind {
            FileKind::Log => self.read_log(disk, &file.named),
            FileKind::Snapshot => {
                snapshot::verify_bounded(disk, path, self.max_record_bytes).map(judge_snapshot)
            }
        };

        match checked {
            Ok(verdict) => verdict,
            Err(error) if disk.has_read_failed() || is_damage(&error) => {
                Verdict::Damaged(error.to_string())
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Verdict::Intact,
            Err(error) => Verdict::Unchecked(error),
        }
    }

    fn read_log(&self, disk: &MeteredDisk, log: &Named) -> io::Result<Verdict> {
        // The name of the next log shows whether a torn end or a short file has lost transactions.
        let at = self.logs.partition_point(|other| other.zxid < log.zxid);
        let next = self.logs[at..].iter().find(|other| other.zxid > log.zxid);
        let files: Vec<Named> = [log].into_iter().chain(next).cloned().collect();
        let mut scan = LogScan::from_files(disk, &files, Zxid(log.zxid.0 - 1));
        scan.max_record_bytes = self.max_record_bytes;

        let mut last = scan.last();
        while last < self.synced {
            let step = scan.advance();
            // The next log has its own turn.
            if scan.opened_files() > 1 {
                disk.forget_failed_read();
                break;
            }

            match step.map_err(into_io_error)? {
                ScanStep::Entry if scan.gaps().is_empty() => last = scan.last(),
                ScanStep::Entry => return Ok(self.judge_gap(last, scan.last())),
                ScanStep::End => break,
                ScanStep::Damaged(found) => {
                    let damage = found.damage;
                    return Ok(Verdict::Damaged(format!(
                        "{} (offset {})",
                        damage.why, damage.offset
                    )));
                }
            }
        }

        let following = next.map_or(self.synced.next(), |next| next.zxid);
        Ok(self.judge_gap(last, following))
    }

    /// Judges two transactions that follow each other in the logs.
    fn judge_gap(&self, last: Zxid, following: Zxid) -> Verdict {
        let has_gap = following.epoch() == last.epoch() && following > last.next();
        // A leader's snapshot takes the place of the transactions before it. A purge may have removed that snapshot, but
        // then no older one is left that needs them.
        let older = self.snapshots.partition_point(|snapshot| snapshot.zxid <= last);
        let is_bridged = self.snapshots.get(older).is_some_and(|next| next.zxid < following);
        if !has_gap || is_bridged || older == 0 {
            return Verdict::Intact;
        }

        Verdict::Damaged(format!(
            "the transactions 0x{:x} to 0x{:x} are missing",
            last.next().0,
            following.0 - 1
        ))
    }
}

/// Finds an older snapshot that was copied over a newer one. A start would skip the transactions between them.
fn judge_snapshot(loaded: snapshot::Loaded) -> Verdict {
    // A restored snapshot is named after the beginning of its epoch.
    let is_of_transaction = Zxid(loaded.zxid.0 - 1).epoch() == loaded.zxid.epoch();
    match loaded.trailer.last_processed {
        Some(last) if last < loaded.zxid && is_of_transaction => {
            Verdict::Damaged(format!("it has the older state of 0x{last:x}"))
        }
        _ => Verdict::Intact,
    }
}

/// Whether the error is about the file's content or its device, and not about rights or resources.
fn is_damage(error: &io::Error) -> bool {
    match error.raw_os_error().map(Errno::from_raw) {
        Some(errno) => matches!(errno, Errno::EIO | Errno::EBADMSG | Errno::EUCLEAN),
        None => matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof),
    }
}

fn into_io_error(error: StoreError) -> io::Error {
    match error {
        StoreError::Io { source, .. } => source,
        other => io::Error::other(other),
    }
}
