//! Giving up the end of the log: a torn tail after a power cut, what an operator has given up, and
//! transactions that the leader does not have (Java: `FileTxnLog.truncate`).
//!
//! Removed data stays in the folder, in `damaged.*` and `dropped.*` files: the leader of a misconfigured ensemble may
//! truncate data that is still needed. At every moment the folder holds a prefix of the history.

use std::path::{Path, PathBuf};

use super::disk::{Access, Disk, clamp_len};
use super::error::{REFILL, StoreError};
use super::names::{self, DAMAGED, DROPPED, INSTALLING, LOG, Named, SNAPSHOT};
use super::reader::{LogReader, Step};
use super::snapshot;
use super::txnlog::FILE_HEADER_LEN;
use crate::ids::Zxid;

const CHUNK: usize = 1 << 20;

/// Truncates the file at `offset`, and returns the path of a copy of the bytes from there to `used`. A file without a
/// remaining record is removed.
pub fn cut_damaged_tail(
    disk: &dyn Disk,
    path: &Path,
    offset: u64,
    used: u64,
) -> Result<Option<PathBuf>, StoreError> {
    cut_and_save_tail(disk, path, offset, used, DAMAGED)
}

/// Returns the folder of a file, or `.` for a bare name.
pub fn folder_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

fn cut_and_save_tail(
    disk: &dyn Disk,
    path: &Path,
    offset: u64,
    used: u64,
    prefix: &str,
) -> Result<Option<PathBuf>, StoreError> {
    let dir = folder_of(path);
    let name = path.file_name().and_then(|n| n.to_str()).unwrap_or(LOG);
    // Premise: a synced copy has all that is cut off. An error of the copy ends this function before the cut.
    let kept = if used > offset {
        let copy = free_name(disk, dir, &format!("{prefix}{name}.at.{offset}"))?;
        copy_range(disk, path, &copy, offset, used)?;
        disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
        Some(copy)
    } else {
        None
    };

    if offset <= FILE_HEADER_LEN as u64 {
        disk.remove(path).map_err(StoreError::io("remove", path))?;
        disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
    } else {
        shorten_file(disk, path, offset)?;
    }
    Ok(kept)
}

/// Moves a whole file out of the way.
pub fn set_aside_file(disk: &dyn Disk, path: &Path) -> Result<PathBuf, StoreError> {
    rename_with_prefix(disk, path, DAMAGED)
}

pub(super) fn rename_with_prefix(
    disk: &dyn Disk,
    path: &Path,
    prefix: &str,
) -> Result<PathBuf, StoreError> {
    let dir = folder_of(path);
    let name = path.file_name().and_then(|n| n.to_str()).unwrap_or(LOG);
    // Premise: the new name replaces no earlier copy.
    let kept = free_name(disk, dir, &format!("{prefix}{name}"))?;
    disk.rename(path, &kept).map_err(StoreError::io("rename", path))?;
    disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
    Ok(kept)
}

/// Result of [`discard_from_damage`].
#[derive(Debug, Default)]
pub struct DiscardedTail {
    /// records of the named file that stay
    pub kept_records: u64,
    pub last_good: Option<Zxid>,
    /// where the rest is kept
    pub copies: Vec<PathBuf>,
}

/// On an operator's request: gives up what stands in `path` from its first damaged place on, and all later
/// logs, which cannot be replayed across the gap.
pub fn discard_from_damage(disk: &dyn Disk, path: &Path) -> Result<DiscardedTail, StoreError> {
    let mut done = DiscardedTail::default();
    let dir = folder_of(path);
    let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
    let logs = names::sorted_by_zxid(dir, &entries, LOG);
    let at = logs.iter().position(|f| f.path.file_name() == path.file_name());
    let (offset, used) = match LogReader::open(disk, path)? {
        Err(damage) => {
            let file = disk.open(path, Access::Read).map_err(StoreError::io("open", path))?;
            (damage.offset, file.size().map_err(StoreError::io("read", path))?)
        }
        Ok(mut reader) => loop {
            match reader.advance()? {
                Step::Entry => {
                    done.kept_records += 1;
                    done.last_good = Some(reader.entry().zxid());
                }
                Step::End(_) => return Ok(done),
                Step::Damaged(damage) => {
                    let last = done.last_good.unwrap_or(Zxid(-1));
                    break (damage.offset, reader.inspect_tail(damage, last)?.used);
                }
            }
        },
    };

    // newest first: what stays is a prefix even if this stops half-way
    let later = at.map_or(&[][..], |i| &logs[i + 1..]);
    for file in later.iter().rev() {
        done.copies.push(set_aside_file(disk, &file.path)?);
    }

    done.copies.extend(cut_damaged_tail(disk, path, offset, used)?);
    Ok(done)
}

/// Takes away every transaction after `zxid`, and the snapshots that hold them. What is left may end
/// before `zxid`, when this server never had it. Needs a snapshot at or before it. Nothing may be
/// writing the log.
pub fn truncate(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    zxid: Zxid,
) -> Result<(), StoreError> {
    let snapshots = list(disk, snap_dir, SNAPSHOT)?;
    // Premise: a whole snapshot stays, from which the rest of the log can be replayed.
    let mut older = snapshots.iter().filter(|f| f.zxid <= zxid).rev();
    if !older.any(|file| snapshot::verify(disk, &file.path).is_ok()) {
        return Err(StoreError::CannotCut {
            zxid,
            why: format!(
                "no snapshot in {} is as old as that. Stop this server and, {REFILL}",
                snap_dir.display()
            ),
        });
    }

    cut_history(disk, log_dir, snap_dir, zxid)
}

/// Whether log files or snapshots begin after `zxid`.
pub(super) fn has_newer(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    zxid: Zxid,
) -> Result<bool, StoreError> {
    let newer = |files: Vec<Named>| files.last().is_some_and(|f| f.zxid > zxid);
    Ok(newer(list(disk, log_dir, LOG)?) || newer(list(disk, snap_dir, SNAPSHOT)?))
}

/// Sets aside all that is newer than an `installing.*` snapshot, and then gives it its final name. Can be repeated after a
/// crash at any point.
pub(super) fn finish_install(
    disk: &dyn Disk,
    log_dir: &Path,
    installing: &Path,
) -> Result<(), StoreError> {
    let snap_dir = installing.parent().unwrap_or(Path::new("."));
    let name = installing.file_name().and_then(|n| n.to_str());
    let name = name.and_then(|n| n.strip_prefix(INSTALLING)).unwrap_or_default();
    let Some(zxid) = names::zxid_of(name, SNAPSHOT) else {
        return set_aside_file(disk, installing).map(|_| ());
    };

    cut_history(disk, log_dir, snap_dir, zxid)?;
    let path = snap_dir.join(name);
    disk.rename(installing, &path).map_err(StoreError::io("rename", installing))?;
    disk.sync_dir(snap_dir).map_err(StoreError::io("sync", snap_dir))
}

fn list(disk: &dyn Disk, dir: &Path, prefix: &str) -> Result<Vec<Named>, StoreError> {
    let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
    Ok(names::sorted_by_zxid(dir, &entries, prefix))
}

/// Takes away the snapshots and the log records after `zxid`.
fn cut_history(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    zxid: Zxid,
) -> Result<(), StoreError> {
    let logs = list(disk, log_dir, LOG)?;
    let snapshots = list(disk, snap_dir, SNAPSHOT)?;

    // The newest file of either kind goes first, because a leader's snapshot may bridge a gap between two logs.
    let mut newer: Vec<&Named> = logs.iter().chain(&snapshots).filter(|f| f.zxid > zxid).collect();
    newer.sort_by_key(|file| file.zxid);
    for file in newer.iter().rev() {
        rename_with_prefix(disk, &file.path, DROPPED)?;
    }

    let Some(file) = logs.iter().rev().find(|f| f.zxid <= zxid) else {
        return Ok(());
    };
    let Ok(mut reader) = LogReader::open(disk, &file.path)? else {
        return Ok(());
    };

    // `cut` is the offset of the first record after `zxid`, and `end` is the end of the bytes to keep a copy of.
    let mut cut = None;
    let mut end = FILE_HEADER_LEN as u64;
    loop {
        match reader.advance()? {
            Step::Entry => {}
            Step::End(_) => break,
            // Premise: the copy reaches the last byte in use. Whole records may follow a damaged one.
            Step::Damaged(damage) => {
                end = end.max(reader.inspect_tail(damage, zxid)?.used);
                break;
            }
        }

        if cut.is_none() && reader.entry().zxid() > zxid {
            cut = Some(end);
        }
        end = reader.entry().end();
    }

    match cut {
        None => {}
        Some(cut) if cut <= FILE_HEADER_LEN as u64 => {
            drop(rename_with_prefix(disk, &file.path, DROPPED)?)
        }
        Some(cut) => drop(cut_and_save_tail(disk, &file.path, cut, end, DROPPED)?),
    }
    Ok(())
}

fn shorten_file(disk: &dyn Disk, path: &Path, len: u64) -> Result<(), StoreError> {
    let mut file = disk.open(path, Access::ReadWrite).map_err(StoreError::io("open", path))?;
    file.set_len(len).map_err(StoreError::io("shorten", path))?;
    file.sync().map_err(StoreError::io("sync", path))?;
    Ok(())
}

/// A name that no file has, so that a copy never replaces another.
pub(super) fn free_name(disk: &dyn Disk, dir: &Path, name: &str) -> Result<PathBuf, StoreError> {
    let mut path = dir.join(name);
    let mut n = 1;
    while disk.exists(&path).map_err(StoreError::io("look for", &path))? {
        n += 1;
        path = dir.join(format!("{name}.{n}"));
    }
    Ok(path)
}

fn copy_range(
    disk: &dyn Disk,
    from: &Path,
    to: &Path,
    start: u64,
    end: u64,
) -> Result<(), StoreError> {
    let copied = copy_bytes(disk, from, to, start, end);
    if copied.is_err() {
        // Each start on a full disk would leave another part of it.
        let _ = disk.remove(to);
    }
    copied
}

fn copy_bytes(
    disk: &dyn Disk,
    from: &Path,
    to: &Path,
    start: u64,
    end: u64,
) -> Result<(), StoreError> {
    let source = disk.open(from, Access::Read).map_err(StoreError::io("open", from))?;
    let mut target = disk.create(to).map_err(StoreError::io("create", to))?;
    let mut buf = vec![0; clamp_len(CHUNK, end - start)];
    let mut at = start;
    while at < end {
        let want = clamp_len(buf.len(), end - at);
        let n = source.read_at(&mut buf[..want], at).map_err(StoreError::io("read", from))?;
        if n == 0 {
            break;
        }
        target.write_at(&buf[..n], at - start).map_err(StoreError::io("write to", to))?;
        at += n as u64;
    }

    target.sync().map_err(StoreError::io("sync", to))?;
    Ok(())
}
