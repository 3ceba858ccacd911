//! Errors in the files of a server or of a backup. Each text says what happened, and what the operator can do.
//!
//! The field `why` is the message of the snapshot reader.

use std::path::PathBuf;

use zk_service::ids::Zxid;
use zk_service::store::error::StoreError;
use zk_service::store::reader::Damage;
use zk_service::tree::txn::TxnError;

use super::copy::KAFKA_MANIFEST;
use super::manifest::{MANIFEST, VERSION};
use super::past::Point;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),

    // The files to read.
    #[error("{} has no snapshot", .0.display())]
    NoSnapshot(PathBuf),
    #[error("{} has no snapshot that this user can load", .0.display())]
    NoLoadableSnapshot(PathBuf),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(
        "{} is damaged at offset {}: {}. The last good transaction is {:#x}. Use the files of another member",
        .path.display(), .damage.offset, .damage.why, .last_good.0
    )]
    DamagedLog { path: PathBuf, damage: Damage, last_good: Zxid },
    #[error("The transaction {:#x} cannot be read: {error}", .zxid.0)]
    UnreadableTransaction { zxid: Zxid, error: TxnError },

    // A run of the backup.
    #[error(
        "{} has no logs, so the backup could lack the newest znodes. Mount the disk of dataLogDir, or back up another member",
        .0.display()
    )]
    NoLogDisk(PathBuf),
    #[error(
        "The transactions between {:#x} and {:#x} are missing in {}. Back up another member",
        .last.0, .next.0, .dir.display()
    )]
    GapInSource { dir: PathBuf, last: Zxid, next: Zxid },
    #[error(
        "{} has a {KAFKA_MANIFEST}, as a backup of kafka-backup.sh does. Name another folder for the znodes",
        .0.display()
    )]
    KafkaBackup(PathBuf),
    #[error("{} is the folder to back up. Name another one", .0.display())]
    TargetIsSource(PathBuf),
    #[error("{} is in use by a server or by another backup", .0.display())]
    Locked(PathBuf),
    #[error(
        "The backup in {} ends with the transaction {:#x}, which {} does not have: that server is behind, has lost data, \
         was restored from an older copy, or belongs to another ensemble. The backup is unchanged. Keep it, and name a new \
         folder",
        .backup.display(), .end.0, .server.display()
    )]
    OtherHistory { backup: PathBuf, server: PathBuf, end: Zxid },

    // An existing backup.
    #[error(
        "The backup in {} is damaged: {damage}. Use another copy of it, and write new backups to a new folder",
        .dir.display()
    )]
    Damaged { dir: PathBuf, damage: BackupDamage },
    #[error("The backup in {} is incomplete: its first run has not finished. Run it again", .0.display())]
    Incomplete(PathBuf),
    #[error(
        "{} has version {version}, and this program reads version {VERSION}. The file is damaged, or a newer release wrote it",
        .path.display()
    )]
    UnknownVersion { path: PathBuf, version: u32 },

    // A moment in the past.
    #[error("The files in {} do not reach back that far. They begin with {}", .dir.display(), .first.describe())]
    BeforeFiles { dir: PathBuf, first: Point },
    #[error("The files end before that zxid, with {}", .0.describe())]
    AfterFiles(Point),
    #[error(
        "The files do not have the transactions between {} and {}. Name one of these zxids, or use the files of another \
         member",
        .last.describe(), .next.describe()
    )]
    InGap { last: Point, next: Point },
    #[error(
        "No snapshot leads to {}{}",
        .point.describe(), .errors.iter().map(|error| format!(". {error}")).collect::<String>()
    )]
    NoSnapshotBefore { point: Point, errors: Vec<SnapshotError> },
    #[error("The transactions after {:#x} are missing in {}", .last.0, .dir.display())]
    MissingTransactions { dir: PathBuf, last: Zxid },

    // The restore of the data folders.
    #[error("{} is the backup itself. Give the server a data folder of its own", .0.display())]
    DataDirIsBackup(PathBuf),
    #[error(
        "{} has other data, such as {name}. Nothing was changed. To replace that data, stop the server, move the folder \
         away, and keep it",
        .dir.display()
    )]
    DataDirNotEmpty { dir: PathBuf, name: String },
}

/// Reason why a snapshot cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("{}: {why}", .path.display())]
    Unreadable { path: PathBuf, why: String },
    #[error("{}: it has changes up to {:#x}", .path.display(), .newest.0)]
    TooNew { path: PathBuf, newest: Zxid },
}

/// Damage of a backup. `name` is that of a file in its folder.
#[derive(Debug, thiserror::Error)]
pub enum BackupDamage {
    #[error("{0} is missing")]
    MissingFile(String),
    #[error("{name} is truncated to {found} of {listed} bytes")]
    Truncated { name: String, found: u64, listed: u64 },
    #[error("{name} has {found} bytes instead of {listed}")]
    Extended { name: String, found: u64, listed: u64 },
    #[error("{0} has a wrong checksum")]
    WrongChecksum(String),
    #[error("{MANIFEST} cannot be parsed ({0})")]
    UnparsableManifest(serde_json::Error),
    #[error("it has logs, but no snapshot")]
    NoSnapshot,
    #[error("{0} is not a number")]
    BadEpoch(&'static str),
    #[error("{name}: {why}")]
    Snapshot { name: String, why: String },
    #[error("{name}, offset {}: {}", .damage.offset, .damage.why)]
    Log { name: String, damage: Damage },
    #[error("the transactions between {:#x} and {:#x} are missing", .last.0, .next.0)]
    Gap { last: Zxid, next: Zxid },
}
