//! Checks that `dataDir` and `dataLogDir` belong together. Java starts from a snapshot whose log disk is not mounted.
//!
//! Where the two folders differ, each has a file `pairing` with one id, and with lower bounds for the files of both. Java's server
//! ignores the file, and only adds to the history, so the bounds hold after it has run. The bounds rise after the files have, and
//! fall before files are cut.
//!
//! - The bounds are written with the first sync of each log, at a start, at a stop, and once an hour if they have changed. So an
//!   older copy of the newest log is not noticed if it misses only the last hour before a crash.
//! - A member whose logs are missing is refilled like a damaged one. Only the bounds show the loss, so they fall after the
//!   leader's snapshot is whole. The file keeps the id of the missing disk, so that disk counts as an older copy if it returns.
//! - Logs that end early between two equal files may be an operator's rollback. A member is then only in doubt.
//! - Rejected: refilling a member that finds logs with a foreign id. It would rename another member's logs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{DirEntry, Disk, read_small, remove_durably, replace_small};
use super::error::{Mismatch, StoreError};
use super::names::{self, DAMAGED, LOG, REFILLING, REPLACING, SNAPSHOT};
use crate::ids::Zxid;
use crate::mutants::{self, Mutant};

/// The name of the file in both folders.
pub const PAIRING: &str = "pairing";
const HEADER: &str = "version 1";

/// Content of the file. A zxid is -1 where there is no such file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct PairingFile {
    id: i64,
    /// the newest snapshot
    snapshot: Zxid,
    /// the first transaction of the newest log; 0 if it is only known that there was a log
    log: Zxid,
    /// a transaction that is durable
    end: Zxid,
    /// the id of a log disk that was missing when a leader refilled this member
    former_id: Option<i64>,
}

impl PairingFile {
    fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, StoreError> {
        let path = dir.join(PAIRING);
        match read_small(disk, &path, 4096) {
            Ok(bytes) => Self::parse(&bytes).map(Some).ok_or(StoreError::BadPairing { path }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io("read", &path)(error)),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        lines.next().filter(|line| *line == HEADER)?;
        let mut next = |key: &str| lines.next()?.strip_prefix(key)?.trim().parse::<i64>().ok();
        let id = next("id")?;
        Some(Self {
            id,
            snapshot: Zxid(next("snapshot")?),
            log: Zxid(next("log")?),
            end: Zxid(next("end")?),
            former_id: next("former"),
        })
    }

    fn text(&self) -> String {
        let Self { id, snapshot, log, end, former_id } = self;
        let former = former_id.map_or_else(String::new, |id| format!("former {id}\n"));
        format!(
            "{HEADER}\nid {id}\nsnapshot {}\nlog {}\nend {}\n{former}",
            snapshot.0, log.0, end.0
        )
    }

    /// Returns the bounds that hold whatever is cut off the log.
    fn without_log_bounds(self) -> Self {
        Self { log: self.log.min(Zxid::ZERO), end: Zxid::ZERO, ..self }
    }
}

/// The files of both folders.
#[derive(Debug)]
pub(super) struct Pairing {
    disk: Arc<dyn Disk>,
    log_dir: PathBuf,
    snap_dir: PathBuf,
    id: i64,
    former_id: Option<i64>,
    /// the random step by which a cut changes the id
    id_step: i64,
    /// a cut has changed the id, so that a retry of it keeps the files that it has written
    is_cutting: bool,
    /// a power cut takes no synced transaction away (`forceSync`)
    is_log_synced: bool,
    /// the content of the files, `dataDir` first
    files: [Option<PairingFile>; 2],
    /// a write has failed, so that each file may have its new content or the former one
    is_write_unfinished: bool,
    /// the transaction that the logs have to reach
    required_end: Zxid,
}

impl Pairing {
    /// `id` is used if the folders have none yet.
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        log_dir: PathBuf,
        snap_dir: PathBuf,
        id: i64,
        is_log_synced: bool,
    ) -> Self {
        Self {
            disk,
            log_dir,
            snap_dir,
            id,
            former_id: None,
            id_step: id | 1,
            is_cutting: false,
            is_log_synced,
            files: [None; 2],
            is_write_unfinished: false,
            required_end: Zxid::NONE,
        }
    }

    /// Checks the names of the files, before a recovery changes anything.
    pub(super) fn check_files(&mut self) -> Result<(), StoreError> {
        let disk = &*self.disk;
        let of_data = PairingFile::read(disk, &self.snap_dir)?;
        let of_logs = PairingFile::read(disk, &self.log_dir)?;
        let of_logs = if self.log_dir == self.snap_dir { None } else { of_logs };
        self.files = [of_data, of_logs];
        self.required_end = Zxid::NONE;
        if self.files == [None; 2] || mutants::is_active(Mutant::StartWithoutLogDisk) {
            return Ok(());
        }

        let logs = self.list(&self.log_dir)?;
        let snapshots = self.list(&self.snap_dir)?;
        let has_unfinished = |prefix| snapshots.iter().any(|entry| entry.name.starts_with(prefix));
        let snapshot = newest(&snapshots, SNAPSHOT);
        let log = newest(&logs, LOG);
        let Some(file) = of_data else {
            // Only the log folder is paired, so the disk of `dataDir` may be missing.
            let has_had_data = of_logs.is_some_and(|file| file.snapshot.max(log) > Zxid::ZERO);
            return self.refuse_if(snapshot == Zxid::NONE && has_had_data, Mismatch::NoSnapshots);
        };

        self.former_id = file.former_id;
        let is_former_disk = of_logs.is_some_and(|other| Some(other.id) == file.former_id);
        let is_foreign = of_logs.is_some_and(|other| other.id != file.id) && !is_former_disk;
        self.refuse_if(is_foreign, Mismatch::OtherServer)?;

        // A leader's snapshot is complete, and the recovery is about to set all other files aside.
        if has_unfinished(REFILLING) {
            self.id = file.id;
            return self.lower();
        }
        if is_former_disk {
            self.id = file.id;
            return self.refuse_if(true, Mismatch::MissingLogs);
        }

        if snapshot < file.snapshot {
            // A replacement sets all snapshots aside too, but it has already changed the id.
            if has_unfinished(REPLACING) {
                self.id = file.id;
                return Ok(());
            }

            // An operator has removed snapshots. After a reset or a repair, the logs need not reach their former end.
            let is_given_up =
                snapshot == Zxid::NONE || is_set_aside(&snapshots, SNAPSHOT, file.snapshot);
            if is_given_up {
                return Ok(());
            }
        } else {
            self.id = file.id;
            self.refuse_if(
                of_logs.is_some_and(|other| other.snapshot > snapshot),
                Mismatch::OlderSnapshots,
            )?;
        }

        // A repair has set the end of the log aside, or the log is being cut.
        if of_logs.is_some() && (file.log == Zxid::ZERO || is_set_aside(&logs, LOG, file.log)) {
            return Ok(());
        }

        self.required_end = file.end;
        self.refuse_if(log < file.log, self.explain_early_end())
    }

    /// Checks the last transaction that the recovery has found.
    pub(super) fn check_end(&self, end: Zxid) -> Result<(), StoreError> {
        self.refuse_if(end < self.required_end, self.explain_early_end())
    }

    /// Equal files show that both disks are the right ones, and that neither is an older copy.
    fn explain_early_end(&self) -> Mismatch {
        if self.files[0] == self.files[1] { Mismatch::RolledBack } else { Mismatch::MissingLogs }
    }

    /// Remembers the id of the missing log disk, so that the disk is not taken for another server's if it returns.
    pub(super) fn note_missing_disk(&mut self) {
        self.former_id = Some(self.id);
    }

    /// Records the present files. All transactions up to `end` are synced.
    pub(super) fn raise(&mut self, end: Zxid) -> Result<(), StoreError> {
        self.is_cutting = false;
        if self.log_dir == self.snap_dir {
            if std::mem::take(&mut self.files) != [None; 2] {
                remove_durably(&*self.disk, &self.snap_dir, PAIRING)?;
            }
            return Ok(());
        }

        let snapshot = newest(&self.list(&self.snap_dir)?, SNAPSHOT);
        let log = newest(&self.list(&self.log_dir)?, LOG);
        if snapshot == Zxid::NONE {
            return Ok(());
        }

        let file = PairingFile { id: self.id, snapshot, log, end, former_id: self.former_id };
        self.write(if self.is_log_synced { file } else { file.without_log_bounds() })
    }

    /// Writes the files again that no longer have their content, and returns their paths.
    pub(super) fn restore(&self, device: &dyn Disk) -> Result<Vec<PathBuf>, StoreError> {
        let mut restored = Vec::new();
        for (dir, written) in [&self.snap_dir, &self.log_dir].into_iter().zip(self.files) {
            let Some(file) = written else { continue };
            if !self.is_write_unfinished && PairingFile::read(device, dir).ok() != Some(written) {
                replace_small(&*self.disk, dir, PAIRING, file.text().as_bytes())?;
                restored.push(dir.join(PAIRING));
            }
        }
        Ok(restored)
    }

    /// Gives up the bounds, before logs or snapshots are cut. The id changes too, because an earlier copy of one folder may
    /// have the same zxids of the history that is cut.
    pub(super) fn lower(&mut self) -> Result<(), StoreError> {
        let Some(file) = self.files[0] else { return Ok(()) };
        if !std::mem::replace(&mut self.is_cutting, true) {
            self.id = self.id.wrapping_add(self.id_step);
        }
        let lowered = PairingFile { snapshot: Zxid::ZERO, ..file.without_log_bounds() };
        self.write(PairingFile { id: self.id, former_id: self.former_id, ..lowered })
    }

    fn write(&mut self, file: PairingFile) -> Result<(), StoreError> {
        // A power cut between the two files must not leave two ids.
        if self.files[1].is_some_and(|old| old.id != file.id) {
            remove_durably(&*self.disk, &self.log_dir, PAIRING)?;
            self.files[1] = None;
        }

        // The flag stays set if a write fails, so that the next call writes both files.
        let was_write_unfinished = std::mem::replace(&mut self.is_write_unfinished, true);
        for (dir, written) in [&self.snap_dir, &self.log_dir].into_iter().zip(&mut self.files) {
            if written.replace(file) != Some(file) || was_write_unfinished {
                replace_small(&*self.disk, dir, PAIRING, file.text().as_bytes())?;
            }
        }

        self.is_write_unfinished = false;
        Ok(())
    }

    fn list(&self, dir: &Path) -> Result<Vec<DirEntry>, StoreError> {
        self.disk.list(dir).map_err(StoreError::io("list", dir))
    }

    fn refuse_if(&self, is_found: bool, mismatch: Mismatch) -> Result<(), StoreError> {
        if is_found { Err(mismatch.error(&self.log_dir, &self.snap_dir)) } else { Ok(()) }
    }
}

/// Fails if the logs belong to another folder of snapshots.
pub(super) fn check_ids(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
) -> Result<(), StoreError> {
    let id = |dir| PairingFile::read(disk, dir).map(|file| file.map(|file| file.id));
    match id(log_dir)? {
        Some(of_logs) if id(snap_dir)? != Some(of_logs) => {
            Err(Mismatch::OtherServer.error(log_dir, snap_dir))
        }
        _ => Ok(()),
    }
}

/// Whether the file in `dir` records a snapshot with data, or a transaction after `end`.
pub(super) fn records_more(disk: &dyn Disk, dir: &Path, end: Zxid) -> Result<bool, StoreError> {
    let file = PairingFile::read(disk, dir)?;
    Ok(file.is_some_and(|file| file.snapshot > Zxid::ZERO || file.log.max(file.end) > end))
}

fn newest(entries: &[DirEntry], prefix: &str) -> Zxid {
    let zxids = entries.iter().filter_map(|entry| names::zxid_of(&entry.name, prefix));
    zxids.max().unwrap_or(Zxid::NONE)
}

/// Whether the file of this kind and zxid was set aside as damaged.
fn is_set_aside(entries: &[DirEntry], prefix: &str, zxid: Zxid) -> bool {
    let mut damaged = entries.iter().filter_map(|entry| entry.name.strip_prefix(DAMAGED));
    damaged.any(|name| names::zxid_of(name, prefix) == Some(zxid))
}
