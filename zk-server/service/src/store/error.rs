//! Errors of the data files, in messages that an operator can act on.

use std::io;
use std::path::{Path, PathBuf};

use proto::escape::shell_word;

use super::pairing::PAIRING;
use super::reader::DamageKind;
use crate::ids::{Epoch, Zxid};

/// The way of a member that others can replace. Followed by a server alone, it loses nothing: the folder is kept.
pub(super) const REFILL: &str = "where the other members of its ensemble serve without this server, move this folder away \
     (version-2, in dataDir and in dataLogDir): it gets all data from them";

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("cannot {op} {path}: {source}")]
    Io { op: &'static str, path: PathBuf, source: io::Error },

    #[error(
        "{path} is in use by another server that runs (fuser -v {path} names it): give this one a dataDir of its \
         own, or first stop the other with its script, its unit or its container"
    )]
    InUse { path: PathBuf },

    /// Missing, unwritable or swapped folders (Java: `DatadirException` and its children).
    #[error("{0}")]
    Datadir(String),

    #[error("snapshots or logs were removed, moved or replaced while the server runs")]
    LostFiles,

    /// `dataDir` and `dataLogDir` do not belong together.
    #[error("{}", mismatch.describe(log_dir, snap_dir))]
    Unpaired { mismatch: Mismatch, log_dir: PathBuf, snap_dir: PathBuf },

    #[error(
        "{path} cannot be read: check that the disks of dataDir and dataLogDir are mounted and are this server's, and then \
         remove that file"
    )]
    BadPairing { path: PathBuf },

    #[error(
        "{path} is damaged at offset {offset}: {why}. The last good transaction is 0x{:x}. {advice}",
        last_good.0
    )]
    DamagedLog { path: PathBuf, offset: u64, why: DamageKind, last_good: Zxid, advice: String },

    /// Java starts anyway, with a tree without the missing transactions.
    #[error(
        "{path}: the transaction 0x{:x} at offset {offset} follows 0x{:x}, and those between are missing. \
         Restore the missing log or snapshot from a copy, or {}",
        next.0, last.0, discard_tail_advice(path, *last)
    )]
    Hole { path: PathBuf, offset: u64, last: Zxid, next: Zxid },

    #[error(
        "{path} is damaged: {why}. The last good transaction is 0x{:x}. {advice}",
        last_good.0
    )]
    DamagedSnapshot {
        path: PathBuf,
        /// with the offset
        why: String,
        /// the last one to which whole files lead
        last_good: Zxid,
        advice: String,
    },

    #[error(
        "No snapshot found, but there are log entries. Something is broken! The logs are in {dir}, and \
         {why}. If this folder comes from ZooKeeper 3.4 and never had a snapshot, start once with \
         snapshot.trust.empty=true in zoo.cfg; otherwise restore the snapshot files to {snap_dir}"
    )]
    LogsWithoutSnapshot { dir: PathBuf, snap_dir: PathBuf, why: &'static str },

    #[error(
        "{path}: the transaction 0x{:x} at offset {offset} cannot be replayed: {why}. The last good \
         transaction is 0x{:x}. Restore the file from a copy, or {}",
        zxid.0, last_good.0, discard_tail_advice(path, *last_good)
    )]
    Replay { path: PathBuf, offset: u64, zxid: Zxid, last_good: Zxid, why: String },

    /// Java only warns. Cutting the log would give up sound transactions, and bring nothing back.
    #[error(
        "{dir}: the digest of the transaction 0x{:x} shows that its epoch began with other znodes than these files give. An \
         earlier log or snapshot may be incomplete or missing. Apache's server also writes such digests if it runs without a \
         locale, and a path is not ASCII. Restore a missing file from a copy. If no other server has more, start once with \
         digest.enabled=false in zoo.cfg",
        since.0
    )]
    OtherTree { dir: PathBuf, since: Zxid },

    #[error("zxid 0x{:x} cannot follow 0x{:x} in the transaction log", zxid.0, last.0)]
    OutOfOrder { zxid: Zxid, last: Zxid },

    /// Nothing is certain about the file after that, so nothing more is written.
    #[error("the transaction log failed before and takes no more writes: {0}")]
    Poisoned(String),

    #[error("cannot cut the log to 0x{:x}: {why}", zxid.0)]
    CannotCut { zxid: Zxid, why: String },

    /// The first half is Java's message.
    #[error(
        "The current epoch, {current:x}, is older than the last zxid, 0x{:x}, in {dir}: files of \
         different servers or times were put together. Restore them from one copy, or, {REFILL}. If the \
         transactions are known to be right, write {} into the file currentEpoch",
        last.0, last.epoch()
    )]
    OldEpoch { dir: PathBuf, current: Epoch, last: Zxid },

    #[error(
        "The accepted epoch, {accepted:x} is less than the current epoch, {current:x}, in {dir}: restore \
         both files from one copy, or write {current} into the file acceptedEpoch"
    )]
    OldAcceptedEpoch { dir: PathBuf, current: Epoch, accepted: Epoch },

    #[error(
        "{path} holds {text:?}, which can't be an epoch of this ensemble: write the number that the same file has on the other servers into it, or, {REFILL}. \
         If no member has a number there, each takes the epoch of its last transaction after: rm {}",
        shell_word(&path.to_string_lossy())
    )]
    BadEpoch { path: PathBuf, text: String },
}

/// Way in which the two data folders disagree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch {
    MissingLogs,
    RolledBack,
    NoSnapshots,
    OlderSnapshots,
    OtherServer,
}

impl Mismatch {
    pub(super) fn error(self, log_dir: &Path, snap_dir: &Path) -> StoreError {
        StoreError::Unpaired {
            mismatch: self,
            log_dir: log_dir.to_owned(),
            snap_dir: snap_dir.to_owned(),
        }
    }

    fn describe(self, log_dir: &Path, snap_dir: &Path) -> String {
        let logs = log_dir.display();
        let snapshots = snap_dir.display();
        let pairing = snap_dir.join(PAIRING);
        let accept = format!(
            "If no other server has more, stop this one. It starts with the data that is left after: rm {}",
            shell_word(&pairing.to_string_lossy())
        );

        let lost = format!("If that disk is lost for good: {REFILL}");
        match self {
            Self::MissingLogs => format!(
                "Transactions that this server has logged are missing in {logs}: mount the disk that has them, or correct \
                 dataLogDir. {lost}. {accept}"
            ),
            Self::RolledBack => format!(
                "The logs in {logs} end before transactions that this server has logged: files were removed, chopped or replaced \
                 by older ones. If that was a mistake, bring them back. {accept}"
            ),
            Self::OlderSnapshots => format!(
                "{snapshots} is older than the logs in {logs}: mount the right disk, or correct dataDir. {lost}. {accept}"
            ),
            Self::NoSnapshots => format!(
                "No snapshot found in {snapshots}, but {logs} shows that this server had data: mount the disk that has the \
                 snapshots, or correct dataDir. {lost}. If no other server has the znodes, move both \
                 folders away too, and restore a backup with zkBackup.sh or begin without znodes"
            ),
            Self::OtherServer => format!(
                "The logs in {logs} do not belong to the snapshots in {snapshots}: mount this server's own disks, or correct \
                 dataDir and dataLogDir. One of the two may also be an older copy. If its own logs are lost for good, move \
                 {logs} away and start again"
            ),
        }
    }
}

/// Advice for a log `path` with unusable data behind `last`.
fn discard_tail_advice(path: &Path, last: Zxid) -> String {
    let path = path.to_string_lossy();
    let path = shell_word(&path);
    format!(
        "{REFILL}; or give up what follows: save what this log has up to \
         there, if anything, with: zkTxnLogToolkit.sh --chop --zxid 0x{:x} {path}; then move it and all \
         later logs to another folder",
        last.0
    )
}

pub(super) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

impl StoreError {
    /// The disk has no room for what was to be written. Nothing of it is there, and it can be written again. A failed sync
    /// is different: the content of the file is then unknown.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io { op, source, .. } if *op != "sync" && is_disk_full(source))
    }

    pub fn io(op: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { op, path: path.to_owned(), source }
    }
}
