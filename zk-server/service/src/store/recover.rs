//! Recovery of the files at a start: newest whole snapshot, then the log (Java:
//! `FileTxnSnapLog.restore`, `fastForwardFromEdits`).
//!
//! What a power cut leaves behind is repaired without asking, and a copy of what was cut off is
//! kept: an empty newest log, a torn end of it, records missing from the middle of its last batch.
//! Everything else that is damaged stops the start. Nothing acknowledged is given up in silence.
//!
//! - A power cut tears one batch. A hole before more transactions than that is damage, unless `forceSync=no`.
//! - Java's server takes most holes for the end of a file, and continues in a new one. So a hole in the last log of an earlier
//!   epoch is passed over if it has at most one batch and padding behind it, and no wrong checksum. Any other one is damage.
//! - A power cut leaves whole sectors out, and changes no bit. So a record that is whole and has a wrong checksum is damage: it
//!   may have been acknowledged. A sector of zeros may be data, so the start also asks whether one flipped bit explains the
//!   checksum (`store/reader.rs`).
//! - An unwritten sector may have held just one bit of a checksum, which looks like a flipped bit. The record is whole in both
//!   cases, so the start writes that bit and keeps the record. Different from Java, which does not start.
//! - A damaged snapshot that the log does not lead up to stops the start.
//! - Transactions that are missing in an epoch's log stop the start. Different from Java, which replays what is left.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use proto::escape::shell_word;
use proto::zk::txn::TxnHeader;

use super::cut;
use super::damaged_snapshots;
use super::disk::{Access, Disk, DiskFile};
use super::error::{REFILL, StoreError};
use super::logs_alone;
use super::names::{self, INSTALLING, LOG, Named, REFILLING, REPLACING, WRITING};
use super::reader::{DamageKind, LogReader, Step, Tail};
use super::refill;
use super::reserve;
use super::scan::{DamagedFile, LogScan, ScanStep};
use super::snapshot::{self, Loaded, Snapshots};
use super::trail::Trail;
use crate::ids::Zxid;
use crate::image::{Image, ImageSink};
use crate::mutants::{self, Mutant};

/// The tree and the sessions, being restored.
pub trait Replay {
    /// Forgets everything, down to the root: a snapshot is about to fill it.
    fn restart(&mut self);
    /// Becomes what a new server begins with: there is no snapshot.
    fn begin_new(&mut self);
    fn sink(&mut self) -> &mut dyn ImageSink;
    /// The sink has got a whole snapshot.
    fn loaded(&mut self, zxid: Zxid) -> Result<(), String>;
    /// A transaction of the log, in zxid order: header, body and digest.
    fn apply(&mut self, header: &TxnHeader, record: &[u8]) -> Result<(), String>;
    /// The state as it is now.
    fn image(&self) -> Image;
    /// Returns the first transaction of an epoch, if the state has differed from the logged digests ever since.
    fn differs_since(&self) -> Option<Zxid> {
        None
    }
}

/// Result of the recovery.
#[derive(Debug, Default)]
pub struct Recovered {
    /// The last transaction; -1 when the folder is empty and must not be trusted to be so
    /// (`db.autocreate=false` and no `initialize` file).
    pub zxid: Zxid,
    /// The snapshot that it began with, or that was made of the new, empty tree.
    pub snapshot: Option<PathBuf>,
    /// what reading the snapshot took
    pub snapshot_took: Duration,
    /// transactions replayed
    pub replayed: u64,
    /// what that took
    pub replay_took: Duration,
    /// Notes for the operator: repairs, gaps, snapshots that were passed over.
    pub notes: Vec<String>,
    pub trail: Trail,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    pub(super) db_autocreate: bool,
    pub(super) trust_empty_snapshot: bool,
    pub(super) force_sync: bool,
    /// the member knows that the digests differ
    pub(super) allows_other_tree: bool,
}

pub(super) struct Recovery<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) log_dir: &'a Path,
    pub(super) snap_dir: &'a Path,
    pub(super) snapshots: &'a Snapshots,
    pub(super) rules: Rules,
    pub(super) found: Recovered,
}

impl Recovery<'_> {
    pub(super) fn run(mut self, replay: &mut dyn Replay) -> Result<Recovered, StoreError> {
        self.remove_unfinished()?;
        self.finish_install()?;
        let trust_empty = self.take_initialize_file()? || self.rules.db_autocreate;
        let begun = self.disk.clock();
        let base = self.load_snapshot(replay)?;
        self.found.snapshot_took = self.disk.clock().saturating_sub(begun);

        if let Some((loaded, path)) = base {
            self.found.zxid = loaded.zxid;
            self.found.trail = Trail::from_snapshot(loaded.zxid);
            self.found.snapshot = Some(path);
            let torn = self.replay_log(replay)?;
            self.make_durable(&torn)?;
            return Ok(self.found);
        }

        if !self.list_logs()?.is_empty() {
            self.recover_from_logs_alone(replay)?;
            return Ok(self.found);
        }

        if trust_empty {
            // A snapshot stands before the first log: later starts rely on it.
            let written = self.snapshots.write(&*replay.image().0)?;
            self.found.snapshot = Some(written.path);
        } else {
            self.add_note("the data folder is empty, and db.autocreate is false".to_owned());
            self.found.zxid = Zxid(-1);
        }
        Ok(self.found)
    }

    /// Replays logs that have no snapshot, if they are the whole history or the operator trusts them.
    fn recover_from_logs_alone(&mut self, replay: &mut dyn Replay) -> Result<(), StoreError> {
        let why = if self.rules.trust_empty_snapshot {
            "snapshot.trust.empty is set"
        } else {
            logs_alone::check_whole(self.disk, self.log_dir, self.snap_dir)?;
            "the logs begin with the first transaction and have no gap, as ZooKeeper 3.4 leaves them"
        };

        let torn = self.replay_log(replay)?;
        self.add_note(format!(
            "No snapshot found, but there are log entries. This should only be allowed during \
             upgrading ({why}). The last transaction is 0x{:x}: if this server had later ones, stop it \
             and restore its files",
            self.found.zxid.0
        ));
        self.make_durable(&torn)?;

        // The next start has to find one.
        let written = self.snapshots.write(&*replay.image().0)?;
        self.found.snapshot = Some(written.path);
        Ok(())
    }

    /// Syncs the files, as a process that ended before its sync may have left data in the system's
    /// memory only: from here on it counts as logged. Older logs were synced when the next one began.
    fn make_durable(&self, torn: &[PathBuf]) -> Result<(), StoreError> {
        if mutants::is_active(Mutant::TrustUnsyncedLog) {
            return Ok(());
        }

        reserve::trim_preallocation(self.disk, self.log_dir, torn)?;
        self.sync_files()
    }

    fn sync_files(&self) -> Result<(), StoreError> {
        if let Some(newest) = self.list_logs()?.last() {
            let path = &newest.path;
            let open = self.disk.open(path, Access::ReadWrite);
            let mut file = open.map_err(StoreError::io("open", path))?;
            if let Err(error) = file.sync() {
                // After a failed sync the kernel may mark the pages as clean, and the next start's sync would succeed
                // without writing them. Rewriting the file makes them dirty again.
                let _ = write_again(&mut *file);
                return Err(StoreError::io("sync", path)(error));
            }
        }

        for dir in [self.log_dir, self.snap_dir] {
            let synced = self.disk.sync_dir(dir);
            synced.map_err(StoreError::io("sync", dir))?;
        }
        Ok(())
    }

    fn add_note(&mut self, note: String) {
        self.found.notes.push(note);
    }

    fn list_logs(&self) -> Result<Vec<Named>, StoreError> {
        let entries = self.disk.list(self.log_dir).map_err(StoreError::io("list", self.log_dir))?;
        Ok(names::sorted_by_zxid(self.log_dir, &entries, LOG))
    }

    fn remove_unfinished(&self) -> Result<(), StoreError> {
        for dir in [self.log_dir, self.snap_dir] {
            for entry in self.disk.list(dir).map_err(StoreError::io("list", dir))? {
                // Premise: nothing in an unfinished file was acknowledged, and no other server is writing it (`FolderLock`).
                if entry.name.starts_with(WRITING) {
                    let path = dir.join(entry.name);
                    self.disk.remove(&path).map_err(StoreError::io("remove", &path))?;
                }
            }
        }
        Ok(())
    }

    /// Completes the installation of a leader's snapshot that a crash has interrupted.
    fn finish_install(&mut self) -> Result<(), StoreError> {
        let dir = self.snap_dir;
        for entry in self.disk.list(dir).map_err(StoreError::io("list", dir))? {
            let finish = match &entry.name {
                name if name.starts_with(INSTALLING) => {
                    // A killed process may have cut the log without a sync.
                    self.sync_files()?;
                    cut::finish_install
                }
                name if name.starts_with(REFILLING) || name.starts_with(REPLACING) => {
                    refill::finish
                }
                _ => continue,
            };
            let path = dir.join(entry.name);
            finish(self.disk, self.log_dir, &path)?;
            self.add_note(format!("finished what {} had begun", path.display()));
        }
        Ok(())
    }

    /// `zkServer-initialize.sh` leaves it in dataDir; it counts once. Java looks only in the log's folder,
    /// where that script does not write it when the two differ.
    fn take_initialize_file(&self) -> Result<bool, StoreError> {
        let mut found = false;
        for dir in [self.log_dir, self.snap_dir] {
            let path = dir.parent().unwrap_or(dir).join("initialize");
            let there = self.disk.exists(&path);
            if there.map_err(StoreError::io("look for", &path))? {
                let removed = self.disk.remove(&path);
                removed.map_err(StoreError::io("remove", &path))?;
                found = true;
            }
        }
        Ok(found)
    }

    /// Loads the newest snapshot that is whole. Returns `None` if there is none, and fails if a damaged one is needed.
    fn load_snapshot(
        &mut self,
        replay: &mut dyn Replay,
    ) -> Result<Option<(Loaded, PathBuf)>, StoreError> {
        let mut broken: Vec<(Named, String)> = Vec::new();
        for file in self.snapshots.list()?.into_iter().rev() {
            // One that this user may not read is not damaged.
            if let Err(error) = snapshot::looks_whole(self.disk, &file.path)
                && error.kind() == io::ErrorKind::PermissionDenied
            {
                return Err(StoreError::io("read", &file.path)(error));
            }

            replay.restart();
            let result = snapshot::load(self.disk, &file.path, replay.sink());
            match result.and_then(|l| replay.loaded(l.zxid).map(|()| l)) {
                Ok(loaded) => {
                    for (file, why) in &broken {
                        let path = file.path.display();
                        self.add_note(format!("{path} was passed over: {why}"));
                    }
                    damaged_snapshots::check_logs_cover(
                        self.disk,
                        self.log_dir,
                        &broken,
                        loaded.zxid,
                    )?;
                    return Ok(Some((loaded, file.path)));
                }
                Err(why) => broken.push((file, why)),
            }
        }

        replay.begin_new();
        match broken.first() {
            // A server that died while it wrote its first snapshot had acknowledged nothing.
            Some((file, why)) if file.zxid > Zxid(0) || !self.list_logs()?.is_empty() => {
                Err(damaged_snapshots::all_damaged_error(self.disk, self.log_dir, file, why)?)
            }
            Some(_) => {
                for (file, why) in &broken {
                    let kept = cut::set_aside_file(self.disk, &file.path)?;
                    let path = file.path.display();
                    let kept = kept.display();
                    self.add_note(format!("{path} was moved to {kept}: {why}"));
                }
                Ok(None)
            }
            None => Ok(None),
        }
    }

    /// Applies the transactions after the snapshot, and repairs a torn end. Returns the older logs that have a torn end.
    fn replay_log(&mut self, replay: &mut dyn Replay) -> Result<Vec<PathBuf>, StoreError> {
        let begun = self.disk.clock();
        let mut scan = LogScan::new(self.disk, self.log_dir, self.found.zxid)?;
        let mut restored_at = 0;
        loop {
            match scan.advance()? {
                ScanStep::Entry => {}
                ScanStep::End => break,
                ScanStep::Damaged(damaged) => {
                    // A disk that drops the write must not keep the start in this loop.
                    if damaged.damage.offset > restored_at && self.restore_checksum(&damaged)? {
                        restored_at = damaged.damage.offset;
                        scan.read_damaged_file_again();
                        continue;
                    }
                    self.repair(damaged)?;
                    break;
                }
            }

            let Some((path, entry)) = scan.entry() else {
                break;
            };

            if let Some(&(last, next)) = scan.gaps().first() {
                return Err(StoreError::Hole {
                    path: path.to_owned(),
                    offset: entry.offset,
                    last,
                    next,
                });
            }

            replay.apply(&entry.header, entry.bytes).map_err(|why| StoreError::Replay {
                path: path.to_owned(),
                offset: entry.offset,
                zxid: entry.zxid(),
                last_good: self.found.zxid,
                why,
            })?;
            self.found.replayed += 1;
            self.found.zxid = entry.zxid();
            self.found.trail.push(entry.zxid(), entry.bytes);
        }

        // As a leader, this member would give its incomplete tree to all others. Logs alone get a snapshot next, which would hide that.
        let is_allowed = self.rules.allows_other_tree && self.found.snapshot.is_some();
        if let (Some(since), false) = (replay.differs_since(), is_allowed) {
            return Err(StoreError::OtherTree { dir: self.log_dir.to_owned(), since });
        }

        self.found.replay_took = self.disk.clock().saturating_sub(begun);
        self.remove_empty_logs()?;
        Ok(scan.into_torn_files())
    }

    /// Removes logs without a record, because the next log may need the same name.
    fn remove_empty_logs(&self) -> Result<(), StoreError> {
        for file in self.list_logs()?.iter().filter(|f| f.zxid > self.found.zxid) {
            let Ok(mut reader) = LogReader::open(self.disk, &file.path)? else {
                continue;
            };
            // Premise: the log has a header and no record.
            if let Step::End(_) = reader.advance()? {
                self.disk.remove(&file.path).map_err(StoreError::io("remove", &file.path))?;
            }
        }
        Ok(())
    }

    /// Writes the one bit that a power cut may have left out of a checksum in the newest log. Returns whether that was the damage.
    fn restore_checksum(&mut self, damaged: &DamagedFile) -> Result<bool, StoreError> {
        if !damaged.newest {
            return Ok(false);
        }

        let path = &damaged.file.path;
        let offset = damaged.damage.offset;
        let mut reader = LogReader::open_unchecked(self.disk, path)?;
        let Some(checksum) = reader.find_torn_checksum(damaged.damage)? else {
            return Ok(false);
        };

        // `make_durable` syncs this write before the record counts as logged.
        let open = self.disk.open(path, Access::ReadWrite);
        let mut file = open.map_err(StoreError::io("open", path))?;
        file.write_at(&checksum.to_be_bytes(), offset).map_err(StoreError::io("write", path))?;

        self.add_note(format!(
            "the checksum at offset {offset} of {} lacked one bit, and was restored; the record is \
             whole. If no power was lost, check the disk",
            path.display()
        ));
        Ok(true)
    }

    /// Cuts off the end of the newest log if a power cut explains its damage, and fails otherwise.
    fn repair(&mut self, damaged: DamagedFile) -> Result<(), StoreError> {
        let path = &damaged.file.path;
        let offset = damaged.damage.offset;
        let tail = self.inspect_tail(&damaged)?;
        let torn = tail.hole || tail.records_after == 0 && !self.has_changed(&damaged, &tail)?;
        let may_be_unsynced = damaged.newest && (tail.fits_one_batch() || !self.rules.force_sync);

        // Premise: a power cut explains the damage, so nothing behind it was acknowledged.
        if !may_be_unsynced || !torn {
            return Err(damaged_log_error(&damaged));
        }

        let kept = cut::cut_damaged_tail(self.disk, path, offset, tail.used)?;
        let kept = kept.map_or("nothing was in it".to_owned(), |kept| {
            format!("a copy is in {}", kept.display())
        });
        let after = match tail.records_after {
            0 => String::new(),
            n => format!(" and {n} transactions after a place that was never written"),
        };

        // A sector of zeros may also be data of a record that was acknowledged, and has been damaged since.
        let warning = if tail.records_after > 0 {
            ". If no power was lost, acknowledged transactions were damaged on the disk: check the disk"
        } else if damaged.damage.why == DamageKind::WrongChecksum {
            ". If no power was lost, its last record was damaged on the disk afterwards: check the disk"
        } else {
            ""
        };

        self.add_note(format!(
            "the torn end of {} was cut off at offset {offset} ({}){after}; {kept}; the last \
             transaction is 0x{:x}{warning}",
            path.display(),
            damaged.damage.why,
            damaged.last_good.0
        ));
        Ok(())
    }

    /// Whether the record was written whole, and has changed since. It may have been acknowledged.
    fn has_changed(&self, damaged: &DamagedFile, tail: &Tail) -> Result<bool, StoreError> {
        match LogReader::open(self.disk, &damaged.file.path)? {
            Ok(mut reader) => reader.was_record_complete(damaged.damage, tail),
            Err(_) => Ok(false),
        }
    }

    fn inspect_tail(&self, damaged: &DamagedFile) -> Result<Tail, StoreError> {
        let path = &damaged.file.path;
        if let Ok(mut reader) = LogReader::open(self.disk, path)? {
            return reader.inspect_tail(damaged.damage, damaged.last_good);
        }

        // Without a header: cut short or never written is a power cut, other bytes are not.
        let mut reader = LogReader::open_unchecked(self.disk, path)?;
        let tail = reader.inspect_tail(damaged.damage, damaged.last_good)?;
        let foreign = damaged.damage.why == DamageKind::NotALog;
        Ok(Tail {
            used: self.file_size(path)?,
            records_after: tail.records_after.max(u64::from(foreign)),
            hole: !foreign,
            ..tail
        })
    }

    fn file_size(&self, path: &Path) -> Result<u64, StoreError> {
        let file = self.disk.open(path, Access::Read);
        let file = file.map_err(StoreError::io("open", path))?;
        file.size().map_err(StoreError::io("read", path))
    }
}

fn write_again(file: &mut dyn DiskFile) -> io::Result<()> {
    let mut bytes = vec![0; 1 << 20];
    let mut offset = 0;
    loop {
        let n = file.read_at(&mut bytes, offset)?;
        if n == 0 {
            return Ok(());
        }
        file.write_at(&bytes[..n], offset)?;
        offset += n as u64;
    }
}

fn damaged_log_error(damaged: &DamagedFile) -> StoreError {
    let later = if damaged.newest { "" } else { " and in all later logs" };
    StoreError::DamagedLog {
        path: damaged.file.path.clone(),
        offset: damaged.damage.offset,
        why: damaged.damage.why,
        last_good: damaged.last_good,
        advice: format!(
            "Restore the file from a copy, or, {REFILL}; or give up \
             what follows in it{later} (copies are kept) with: zkTxnLogToolkit.sh --cut {}",
            shell_word(&damaged.file.path.to_string_lossy())
        ),
    }
}
