//! Decides whether a folder has a whole backup.
//!
//! | file | check |
//! | --- | --- |
//! | listed in the manifest | size and checksum |
//! | not listed: of an earlier release, or of an interrupted run | each record and seal, the end of each log, gaps between logs |
//!
//! The second check cannot detect that the last log is missing, or is cut between two records.

use std::path::Path;

use proto_runtime::process::progress::{self, Unit};
use zk_service::ids::Zxid;
use zk_service::store::epochs::{self, EpochFile};
use zk_service::store::error::StoreError;
use zk_service::store::names::Named;
use zk_service::store::reader::{Damage, DamageKind, Entry, LogReader, Step};
use zk_service::store::real::RealDisk;
use zk_service::store::snapshot;
use zk_service::store::txnlog::PREFIX_LEN;

use super::manifest::{Checksum, LOG_MARK, MANIFEST, Manifest, data_files};
use super::transactions::{is_unfinished, operations};
use super::{BackupDamage, BackupError, Folders, damaged_error, file_name};

/// Extent of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// trusts the content of a file that has the listed checksum
    Checksums,
    /// parses all files
    Content,
}

/// Result of a check that has found no damage.
#[derive(Debug, Default)]
pub struct Verified {
    pub snapshots: usize,
    pub transactions: u64,
    pub bytes: u64,
    /// the zxid at which the parsed files end
    pub end: Zxid,
    /// time of the last parsed transaction
    pub end_time_ms: Option<i64>,
    /// limits of the check, and gaps in the history
    pub notes: Vec<String>,
    /// the files that were checked
    pub(super) names: Vec<String>,
}

/// Reads and parses all files of a backup.
pub fn verify(backup: &Folders) -> Result<Verified, BackupError> {
    check_finished(backup, Depth::Content)
}

/// Checks a folder that is about to be read, unless a server writes to it. Returns remarks for the operator.
pub fn check_source(folders: &Folders) -> Result<Vec<String>, BackupError> {
    if is_open_in_server(folders)? {
        return Ok(Vec::new());
    }
    match check_finished(folders, Depth::Checksums) {
        // A server may have begun or extended a log since.
        Err(_) if is_open_in_server(folders)? => Ok(Vec::new()),
        checked => Ok(checked?.notes),
    }
}

fn check_finished(backup: &Folders, depth: Depth) -> Result<Verified, BackupError> {
    let dir = &backup.log_dir;
    let manifest = find_manifest(backup)?;
    if manifest.as_ref().is_some_and(|it| it.files.is_empty()) {
        return Err(BackupError::Incomplete(dir.clone()));
    }

    let mut verified = check(backup, manifest.as_ref(), depth)?;
    if verified.snapshots == 0 {
        return Err(BackupError::NoSnapshot(dir.clone()));
    }

    let is_unlisted = |it: &Manifest| verified.names.len() > it.files.len();
    let cause = match &manifest {
        None => format!("{} has no {MANIFEST} that lists its files", dir.display()),
        Some(manifest) if is_unlisted(manifest) => format!(
            "{} has files that {MANIFEST} does not list, from a run or a copy that has not finished",
            dir.display()
        ),
        Some(_) => return Ok(verified),
    };
    verified.notes.push(format!(
        "{cause}. A last log that is missing, or cut between two transactions, cannot be detected"
    ));
    Ok(verified)
}

/// Reads the manifest, unless the folder is a copy on which a server has run since.
pub(super) fn find_manifest(backup: &Folders) -> Result<Option<Manifest>, BackupError> {
    let manifest = Manifest::read(&backup.log_dir)?;
    let Some(newest) = backup.logs()?.pop() else {
        return Ok(manifest);
    };
    let Ok(mut reader) = LogReader::open(&RealDisk, &newest.path)? else {
        return Ok(manifest);
    };

    let is_marked = reader.file_header()?.1.to_be_bytes() == LOG_MARK;
    match manifest {
        None if is_marked => {
            let why = BackupDamage::MissingFile(MANIFEST.to_owned());
            Err(damaged_error(&backup.log_dir, why))
        }
        Some(manifest) if !is_marked && !manifest.is_listed(&newest.path) => Ok(None),
        manifest => Ok(manifest),
    }
}

/// Whether the newest log ends with the zeros that a server reserves. The logs of a backup have none.
fn is_open_in_server(folders: &Folders) -> Result<bool, BackupError> {
    let Some(newest) = folders.logs()?.pop() else {
        return Ok(false);
    };
    if find_manifest(folders)?.is_some() {
        return Ok(false);
    }
    let Ok(mut reader) = LogReader::open(&RealDisk, &newest.path)? else {
        return Ok(false);
    };

    loop {
        match reader.advance()? {
            Step::Entry => {}
            Step::End(offset) => return Ok(has_padding(&newest, offset)),
            Step::Damaged(damage) => return Ok(is_before_padding(&newest, &mut reader, damage)?),
        }
    }
}

/// Fewer zeros may be the beginning of a record that is cut off.
fn has_padding(file: &Named, used: u64) -> bool {
    used + PREFIX_LEN as u64 <= file.len
}

fn is_before_padding(
    file: &Named,
    reader: &mut LogReader,
    damage: Damage,
) -> Result<bool, StoreError> {
    Ok(damage.why != DamageKind::PastEnd
        && has_padding(file, reader.inspect_tail(damage, file.zxid)?.used))
}

/// Checks all files of a folder, which may have none.
pub(super) fn check(
    backup: &Folders,
    manifest: Option<&Manifest>,
    depth: Depth,
) -> Result<Verified, BackupError> {
    let dir = &backup.log_dir;
    if let Some(manifest) = manifest {
        compare_checksums(dir, manifest)?;
    }

    let is_listed = |file: &Named| manifest.is_some_and(|it| it.is_listed(&file.path));
    let is_parsed = |file: &&Named| depth == Depth::Content || !is_listed(file);
    let files = data_files(dir)?;
    let snapshots = backup.snapshots()?;
    let logs = backup.logs()?;
    if snapshots.is_empty() && !logs.is_empty() {
        return Err(damaged_error(dir, BackupDamage::NoSnapshot));
    }

    let mut verified = Verified {
        snapshots: snapshots.len(),
        bytes: files.iter().map(|file| file.len).sum(),
        end: snapshots.last().map_or(Zxid(0), |file| file.zxid),
        names: files.into_iter().map(|file| file.name).collect(),
        ..Verified::default()
    };
    check_epochs(dir)?;

    let parsed = snapshots.iter().chain(&logs).filter(is_parsed);
    let total = parsed.map(|file| file.len).sum();
    let _step = progress::begin("Verifying the content", Some(total), Unit::Bytes);
    for file in snapshots.iter().filter(is_parsed) {
        snapshot::verify(&RealDisk, &file.path).map_err(|why| {
            damaged_error(dir, BackupDamage::Snapshot { name: file_name(&file.path), why })
        })?;
        progress::advance(file.len);
    }

    let mut last = snapshots.first().map_or(Zxid(0), |file| file.zxid);
    // The first log may begin with the transaction of a later snapshot.
    let first = logs.first().map(|file| file.zxid);
    if let Some(base) = snapshots.iter().find(|file| Some(file.zxid) == first) {
        last = base.zxid;
    }

    // The log before a parsed one is read too, because its end shows whether there is a gap between them.
    let mut is_last_known = true;
    for (index, file) in logs.iter().enumerate() {
        let is_next_parsed = logs.get(index + 1).is_some_and(|next| is_parsed(&next));
        if !is_parsed(&file) && !is_next_parsed {
            is_last_known = false;
            continue;
        }

        verified.transactions += read_log(file, dir, &mut |entry| {
            let zxid = entry.zxid();
            verified.end_time_ms = Some(entry.header.time);
            if std::mem::replace(&mut is_last_known, true) && is_gap(last, zxid) {
                if !is_listed(file) && !has_base(&snapshots, last, zxid) {
                    return Err(damaged_error(dir, BackupDamage::Gap { last, next: zxid }));
                }
                let note = format!(
                    "The backup does not have the transactions between {:#x} and {:#x}. It continues from a snapshot",
                    last.0, zxid.0
                );
                verified.notes.push(note);
            }

            last = last.max(zxid);
            Ok(())
        })?;
    }
    verified.end = verified.end.max(last);
    Ok(verified)
}

fn check_epochs(dir: &Path) -> Result<(), BackupError> {
    for epoch in [EpochFile::Current, EpochFile::Accepted] {
        if let Err(error) = epochs::read(&RealDisk, dir, epoch) {
            let why = BackupDamage::BadEpoch(epoch.file_name());
            return Err(match error {
                StoreError::BadEpoch { .. } => damaged_error(dir, why),
                other => other.into(),
            });
        }
    }
    Ok(())
}

fn compare_checksums(dir: &Path, manifest: &Manifest) -> Result<(), BackupError> {
    let total = manifest.files.values().map(|listed| listed.bytes).sum();
    let _step = progress::begin("Verifying checksums", Some(total), Unit::Bytes);
    for (name, listed) in &manifest.files {
        let path = dir.join(name);
        if !path.try_exists().map_err(StoreError::io("find", &path))? {
            return Err(damaged_error(dir, BackupDamage::MissingFile(name.clone())));
        }

        let found = Checksum::compute(&path, 0)?;
        let is_same = found == *listed;
        let name = name.clone();
        let found = found.bytes;
        let listed = listed.bytes;
        let why = match found.cmp(&listed) {
            std::cmp::Ordering::Less => BackupDamage::Truncated { name, found, listed },
            std::cmp::Ordering::Greater => BackupDamage::Extended { name, found, listed },
            _ if !is_same => BackupDamage::WrongChecksum(name),
            _ => continue,
        };
        return Err(damaged_error(dir, why));
    }
    Ok(())
}

/// Whether transactions are missing between the two. The first transaction of an epoch has the counter 1.
fn is_gap(last: Zxid, next: Zxid) -> bool {
    let begins_epoch = next.epoch() > last.epoch() && next.counter() <= 1;
    next.0 - 1 > last.0 && !begins_epoch
}

/// Whether a snapshot replaces the transactions of a gap.
fn has_base(snapshots: &[Named], last: Zxid, next: Zxid) -> bool {
    let mut zxids = snapshots.iter().map(|file| file.zxid);
    zxids.any(|zxid| zxid > last && zxid < next && !is_gap(zxid, next))
}

/// Parses a log, and passes each transaction to `visit`. Returns their number.
fn read_log(
    file: &Named,
    dir: &Path,
    visit: &mut dyn FnMut(&Entry<'_>) -> Result<(), BackupError>,
) -> Result<u64, BackupError> {
    let damaged = |damage| {
        let name = file_name(&file.path);
        damaged_error(dir, BackupDamage::Log { name, damage })
    };
    let mut reader = LogReader::open(&RealDisk, &file.path)?.map_err(damaged)?;
    let mut count = 0;
    let mut last = Zxid(file.zxid.0 - 1);

    loop {
        match reader.advance()? {
            Step::Entry => {
                let entry = reader.entry();
                operations(&entry)?;
                count += 1;
                last = entry.zxid();
                visit(&entry)?;
                progress::advance(entry.end() - entry.offset);
            }
            Step::End(offset) if offset == file.len && count > 0 => return Ok(count),
            Step::End(offset) if has_padding(file, offset) => return Ok(count),
            Step::End(offset) => {
                let why = DamageKind::FileCutOff;
                return Err(damaged(Damage { offset, why }));
            }
            Step::Damaged(damage) => {
                let is_torn = is_before_padding(file, &mut reader, damage)?
                    && is_unfinished(&file.path, damage, last)?;
                return is_torn.then_some(count).ok_or_else(|| damaged(damage));
            }
        }
    }
}
