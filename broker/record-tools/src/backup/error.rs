//! Errors of `kafka-backup`. Each text says what happened, and what the operator can do.

use std::fmt;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use proto::kafka::{ErrorCode, Refusal, Str};
use proto::records::RecordsError;
use proto_client::kafka_client::CallError;
use proto_runtime::process::folders::FolderError;

use super::manifest::{MANIFEST, VERSION};
use crate::errors::{self, Failure};

#[derive(Debug, thiserror::Error)]
pub(super) enum BackupError {
    // The command line.
    #[error(
        "Name one of --to, --list, --list-runs, --verify, --keep, --restore, --restore-logs and --set-aside"
    )]
    NoAction,
    #[error("--{action} needs --{option}")]
    MissingOption { action: &'static str, option: String },
    #[error(
        "--new-offset takes a partition of the topic and an offset, such as 0:1500, and not {0}"
    )]
    NoPosition(String),
    #[error("--{action} takes no --{option}")]
    UnfitOption { action: &'static str, option: String },
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error("Cannot listen for signals: {0}")]
    Signals(io::Error),

    // The cluster.
    /// Error of the code that all tools share: client settings, topic patterns and configs.
    #[error("{0}")]
    Tool(Failure),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("{}", errors::message(.0.code, .0.message.as_ref()))]
    Refused(Refusal),
    #[error("{}", Failure::from_code(*.0, None))]
    Code(ErrorCode),
    #[error("the leader sent no whole batch")]
    NoWholeBatch,
    #[error(transparent)]
    Records(#[from] RecordsError),

    // The backup's folder.
    #[error("{}: {error}", .path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("{} is not a backup: it has no {MANIFEST}", .0.display())]
    NotABackup(PathBuf),
    #[error("{} has files, but no {MANIFEST}. Name a backup, or a new folder", .0.display())]
    ForeignFiles(PathBuf),
    #[error("A broker has used {} as its log directory. Name a new folder", .0.display())]
    UsedByBroker(PathBuf),
    #[error("{} is in use by another backup or restore", .0.display())]
    Locked(PathBuf),
    #[error("{}: it has version {version}, and this program reads version {VERSION}", .path.display())]
    UnknownVersion { path: PathBuf, version: u32 },
    #[error("{}: {name:?} is not the name of a topic", .path.display())]
    BadTopicName { path: PathBuf, name: String },
    #[error("{} is damaged: {damage}", .path.display())]
    Damaged { path: PathBuf, damage: Damage },
    #[error("{} or manifest.json is damaged: they have different topic ids", .0.display())]
    TopicIdsDiffer(PathBuf),
    #[error("{}\n{consequence}", join_lines(.errors))]
    DamagedPartitions { errors: Vec<Self>, consequence: Consequence },
    #[error(
        "{} is damaged or missing ({count} such file(s)). The records are whole: --restore and --restore-logs do not need \
         that file, and the next backup writes it again.",
        .first.display()
    )]
    WrongDerivedFiles { first: PathBuf, count: usize },
    #[error("{} has no damage, but it is incomplete: {reason}. Run the backup again.", .dir.display())]
    Incomplete { dir: PathBuf, reason: IncompleteRun },

    // The list of runs.
    #[error("{} has no run {number}. --list-runs prints its runs", .dir.display())]
    UnknownRun { dir: PathBuf, number: u32 },
    #[error("The backup has no number left for a run. Keep it, and name a new folder")]
    NoRunNumber,
    #[error("--keep needs at least 1 run")]
    KeepsNothing,
    #[error("{0}\nNothing was removed, because the segments that this run needs are unknown.")]
    NotPruned(Box<Self>),
    #[error(
        "Earlier runs have the damage above. This run has copied these partitions again, if they are among its topics."
    )]
    EarlierRunsDamaged,

    // A run of the backup.
    #[error(
        "{} is a backup of the cluster {known}, and this is the cluster {found}. Keep it, and name a new folder",
        .dir.display()
    )]
    OtherCluster { dir: PathBuf, known: String, found: String },
    #[error(
        "broker {0} has logs of it that are not in the metadata. The cluster is starting, or ZooKeeper no longer has the \
         topic. Run kafka-doctor.sh, and then the backup again. If the topic was deleted on purpose, stop that broker \
         and move the former folders out of log.dirs"
    )]
    UnlistedLogs(i32),
    #[error("it is not in the metadata, and a broker that had it cannot confirm its deletion: {0}")]
    UnconfirmedDeletion(String),
    #[error(
        "it is not in the metadata, but broker {0} does not show all its logs, so the topic may still exist. To confirm a \
         deletion, allow Describe on the cluster"
    )]
    UnknownLogs(i32),
    #[error(
        "this user may no longer describe it, so it may still exist. Allow Describe on its name, or leave it out with --topic"
    )]
    Hidden,
    #[error(
        "this run leaves it out, because its commits could be ahead of the topics that have failed"
    )]
    OffsetsLeftOut,
    #[error("no topic matches {0}")]
    NoMatch(String),
    #[error("no topic matches it")]
    NoTopics,
    #[error("it was deleted during the backup")]
    TopicDeleted,
    #[error(
        "the backup has the topic {0}, and its file system ignores case. Back up this topic to another folder, with --topic"
    )]
    OtherCase(String),
    #[error(
        "compaction has removed records of an open transaction of the producer {0}, and has left no offset for its end. If the \
         next run fails too, keep this backup, and name a new folder"
    )]
    NoOffsetForMarker(i64),
    #[error("the batch at offset {offset}: {damage}")]
    BadBatch { offset: i64, damage: Damage },
    #[error(
        "The backup is incomplete: {0} part(s) have failed, and keep the records that the backup had of them."
    )]
    PartsFailed(usize),
    #[error(
        "the offsets {0} were deleted before a backup had them. Back up more often. Only if you need none of the topic's \
         records, name it with --skip-records"
    )]
    DeletedFirst(Offsets),
    #[error(
        "no replica has an intact copy of the offsets {0}. Each run tries them again. If they are lost for good, run the \
         backup once with --accept-missed"
    )]
    Unreadable(Offsets),
    #[error(
        "The backup is incomplete: it has missed the offsets above, and has all other records."
    )]
    RecordsMissed,
    #[error(
        "{} is on the disk of the log directory {log_dir}, where {free} are free and this run needs {needed}. The broker \
         would delete or refuse records to make room. Name a folder on another disk",
        .dir.display()
    )]
    CompetesWithLogs { dir: PathBuf, log_dir: String, free: String, needed: String },

    // The restore of a topic.
    #[error("{0} belongs to the brokers. The offsets of groups are restored with their topics")]
    InternalTopic(String),
    #[error("{} has no topic {name}. --list prints its topics", .dir.display())]
    UnknownTopic { dir: PathBuf, name: String },
    /// Descriptions of the generations to choose from.
    #[error("Choose one of these with --generation:\n{}", join_lines(.0))]
    NoGeneration(Vec<String>),
    #[error("Cannot create {name}: {}", explain_creation(*.code, .message.as_ref()))]
    NotCreated { name: Str, code: ErrorCode, message: Option<Str> },
    #[error(
        "{name} is not an interrupted restore from this backup: it has {found} partition(s), not {expected}"
    )]
    PartitionCountDiffers { name: Str, found: usize, expected: usize },
    #[error(
        "{name}-{index} is not an interrupted restore from this backup: {difference}. Nothing was changed. Restore under \
         another name with --as."
    )]
    NotResumable { name: Str, index: i32, difference: Difference },
    #[error(
        "another client has written to the partition, so the topic stays incomplete. Stop its producers, and restore under \
         another name with --as"
    )]
    OtherWriter,
    #[error("{name}-{index}: {error}")]
    InPartition { name: Str, index: usize, error: Box<Self> },
    /// Failure of a restore that can be continued.
    #[error("{error}\n{advice}")]
    Interrupted { error: Box<Self>, advice: String },

    // Records that are set aside.
    #[error("{} is not a cut. With --list, this command prints the cuts that it has", .0.display())]
    NotACut(PathBuf),
    #[error("--set-aside with --execute needs --as with a topic, and takes no --list")]
    ExecuteWithoutTopic,
    #[error("Cannot write the records: {0}")]
    Output(io::Error),

    // The restore of a log directory.
    #[error("--restore-logs takes one folder of log.dirs")]
    SeveralLogDirs,
    #[error(
        "{} is not empty: it has {name}. A restore overwrites nothing. Stop the broker, move the folder's content away and \
         keep it, or name another folder",
        .dir.display()
    )]
    LogDirNotEmpty { dir: PathBuf, name: String },
    #[error(
        "{} is formatted for the cluster {found}, and this is a backup of the cluster {known}. Format an empty folder with that id",
        .dir.display()
    )]
    FormattedForOther { dir: PathBuf, known: String, found: String },
    #[error("{} is from the interrupted restore of another run. Repeat that restore", .0.display())]
    OtherRestore(PathBuf),
    #[error("--broker-default takes retention.ms, retention.bytes and cleanup.policy, and not {0}")]
    UnknownDefault(String),
    #[error("No partition of the backup has a replica on the broker {0}")]
    NoReplicaOnBroker(i32),
    #[error("The backup is incomplete: {0}. The restore has only what the backup has.")]
    RestoredIncomplete(IncompleteRun),
}

impl BackupError {
    /// Whether a read has failed because of the backup's files. Missing rights, for example, lose no record.
    pub(super) fn is_damage(&self) -> bool {
        match self {
            Self::File { error, .. } => error.raw_os_error() == Some(nix::libc::EIO),
            other => matches!(other, Self::Damaged { .. }),
        }
    }

    /// Whether a broker has answered with one of these codes.
    pub(super) fn has_code(&self, codes: &[ErrorCode]) -> bool {
        matches!(self, Self::Refused(refusal) if codes.contains(&refusal.code))
    }
}

/// Offsets in a message: `500 to 509`.
#[derive(Debug)]
pub(super) struct Offsets(pub(super) Range<i64>);

impl fmt::Display for Offsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.0.start, self.0.end - 1)
    }
}

impl From<Failure> for BackupError {
    fn from(failure: Failure) -> Self {
        Self::Tool(failure)
    }
}

/// Damage of a file or of a fetched batch.
#[derive(Debug, thiserror::Error)]
pub(super) enum Damage {
    #[error(transparent)]
    Segments(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error("a batch is cut off")]
    CutOff,
    #[error("the offset {offset} with leader epoch {epoch} is out of sequence")]
    OutOfSequence { offset: i64, epoch: i32 },
    #[error("it overlaps the previous one")]
    Overlap,
    #[error("it does not end as manifest.json says")]
    WrongEnd,
    #[error("its checksum differs from that in manifest.json")]
    LogChecksum,
    #[error("its checksum differs")]
    ManifestChecksum,
}

/// Effect of damaged partitions on the action that found them.
#[derive(Debug, thiserror::Error)]
pub(super) enum Consequence {
    #[error(
        "A damaged backup is not continued, and nothing was changed. Keep it, and name a new folder."
    )]
    NotContinued,
    #[error("{} cannot be restored whole. A restore brings back its intact records. To find a run without damage, use --verify with --run NUMBER.", .0.display())]
    NotWhole(PathBuf),
    #[error(
        "The restore has only the intact records of these partitions. Any lost offsets are named above, and another run may have them."
    )]
    PartlyRestored,
}

/// Reason why a backup does not have all that its runs were to copy.
#[derive(Debug, thiserror::Error)]
pub(super) enum IncompleteRun {
    #[error("its last run has not copied all of {0}")]
    Topic(String),
    #[error("its last run has not copied all of {0} partition(s)")]
    Partitions(usize),
    #[error("no replica had an intact copy of the offsets {offsets} of {partition}")]
    Missed { partition: String, offsets: Offsets },
    #[error("its last run has failed or was interrupted")]
    Interrupted,
}

/// Difference between a partition and the beginning of its restore.
#[derive(Debug, thiserror::Error)]
pub(super) enum Difference {
    #[error("it has more records")]
    MoreRecords,
    #[error("its first records are deleted")]
    StartDeleted,
    #[error("another client has written to it")]
    OtherWriter,
    #[error("it has another record at offset {0}")]
    Record(i64),
}

fn join_lines(items: &[impl ToString]) -> String {
    let lines: Vec<String> = items.iter().map(ToString::to_string).collect();
    lines.join("\n")
}

fn explain_creation(code: ErrorCode, message: Option<&Str>) -> String {
    let advice = match code {
        ErrorCode::TOPIC_ALREADY_EXISTS => {
            " A restore writes only into a new topic: name one with --as. --resume continues an interrupted restore."
        }
        ErrorCode::INVALID_REPLICATION_FACTOR => " Set another with --replication-factor.",
        _ => "",
    };
    let why = Failure::from_code(code, message).0;
    format!("{}.{advice}", why.trim_end_matches('.'))
}
