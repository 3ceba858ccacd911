//! The log directories as a whole: their locks and their `meta.properties`. Mirrors Java's
//! `FileLock`, `BrokerMetadataCheckpoint` and the checks of `KafkaServer.startup`.
//!
//! A disk that is gone at the start is left out. A partition that may be there is not created again in another directory.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use broker_common::meta_properties::{FILE_NAME as META, MetaProperties, Owner};
use broker_common::names::{RESTORE_COPIED, RESTORE_COPYING, TopicPartition};
use broker_common::node::storage::INSTANCE_ID;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use proto_runtime::process::runner::{Runner, Service, is_needed_by_container};

use crate::log::file;
use crate::log::ops::{self, Existing};
use crate::log::path_error::os_error_of;

/// Key of `meta.properties` in folders that were copied from a broker that has run since, with that broker's id. Copying
/// them again takes it away.
const OUTDATED_COPY_OF: &str = "outdated.copy.of";

/// Why the logs cannot be opened, for the operator.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("log.dirs: {0}")]
    Io(#[from] io::Error),
    #[error("log directory {dir} cannot be used: {error}: {}", advice_for(.error))]
    Unusable { dir: String, error: io::Error },
    #[error(
        "Failed to acquire lock on file .lock in {dir}. A Kafka instance in another process{by} is using this directory: {stop}give this broker log.dirs of its own."
    )]
    Locked { dir: String, by: String, stop: &'static str },
    #[error("{0}")]
    Meta(String),
    #[error(
        "Configured broker.id {configured} doesn't match stored broker.id {stored} in meta.properties. If you moved your data, make sure your configured broker.id matches. If this is the disk of another machine, put it back there. If broker {stored} was this broker and is to go on as broker {configured}, with its data and its partitions, add the line broker.id.former={stored}. For a new broker, name folders of its own in log.dirs."
    )]
    OtherBroker { configured: i32, stored: i32 },
    #[error("{0}")]
    Load(String),
}

/// Advice for a directory that cannot be used.
pub(in crate::shard) fn advice_for(error: &io::Error) -> String {
    // EMFILE has no kind.
    if os_error_of(error) == Some(libc::EMFILE) {
        let command = Runner::of_this_process().open_files_command("NUMBER");
        return format!("a partition needs one open file or more, so raise their limit: {command}");
    }

    let advice = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            let advice = Runner::of_this_process().folder_access_advice(Service::Kafka);
            return format!(
                "{advice}. Files that another user's run has left there are given back to the folder's owner; a new broker \
                 may have another folder"
            );
        }
        io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
            "a file is in the way: name a folder"
        }
        io::ErrorKind::ReadOnlyFilesystem => {
            "mount it for writing (the system does so after errors of the disk: see dmesg)"
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "remove other files from that disk, and nothing below log.dirs"
        }
        _ => "look at the disk (dmesg tells of its errors); a new broker may have another folder",
    };
    advice.to_owned()
}

/// The directories of `log.dirs`, locked for this process.
#[derive(Debug)]
pub struct LogDirs {
    dirs: Vec<(PathBuf, MetaProperties)>,
    /// The directories that could not be opened.
    offline: Vec<PathBuf>,
    /// real path, and the configured one from the root on
    names: Vec<(PathBuf, PathBuf)>,
    /// POSIX locks end with the process or when the file is closed
    locks: Vec<File>,
}

impl LogDirs {
    /// Creates what is missing, locks all, and reads each `meta.properties`. One whose disk fails is left
    /// out, as long as there are others (Java: `LogManager.createAndValidateLogDirs`).
    pub fn open(paths: &[PathBuf]) -> Result<Self, StartError> {
        Self::open_for(Owner::Broker, paths)
    }

    /// Opens directories that must belong to this kind of server.
    pub fn open_for(owner: Owner, paths: &[PathBuf]) -> Result<Self, StartError> {
        let mut this =
            Self { dirs: Vec::new(), offline: Vec::new(), names: Vec::new(), locks: Vec::new() };
        let mut failures = Vec::new();
        for path in paths {
            let added = this.add(owner, path);
            let real = path.canonicalize().unwrap_or_else(|_| path.clone());
            let name = std::path::absolute(path).unwrap_or_else(|_| real.clone());
            this.names.push((real, name));

            match added {
                Ok(()) => {}
                Err(StartError::Io(error)) => {
                    let dir = path.display().to_string();
                    this.offline.push(path.canonicalize().unwrap_or_else(|_| path.clone()));
                    failures.push(StartError::Unusable { dir, error });
                }
                Err(other) => return Err(other),
            }
        }

        if this.dirs.is_empty() && !failures.is_empty() {
            return Err(failures.swap_remove(0));
        }

        for failure in failures {
            tracing::error!("{failure}. The broker runs without it, and without its partitions");
        }
        Ok(this)
    }

    fn add(&mut self, owner: Owner, path: &Path) -> Result<(), StartError> {
        file::create_dir(path)?;
        let path = path.canonicalize()?;
        if self.dirs.iter().any(|(other, _)| *other == path) {
            return Err(StartError::Meta(format!(
                "Duplicate log directory found: {} (log.dirs)",
                path.display()
            )));
        }

        if [RESTORE_COPYING, RESTORE_COPIED].iter().any(|name| path.join(name).is_dir()) {
            return Err(StartError::Load(format!(
                "{} has an unfinished restore. Run kafka-backup.sh --restore-logs again to finish it",
                path.display()
            )));
        }

        let lock = lock(&path)?;
        let meta = match file::read_if_exists(&path.join(META))? {
            Some(bytes) => MetaProperties::parse_for(owner, &path.join(META), &bytes)
                .map_err(|error| StartError::Meta(error.to_string()))?,
            None => MetaProperties { owner, ..MetaProperties::default() },
        };
        self.locks.push(lock);
        self.dirs.push((path, meta));
        Ok(())
    }

    /// Usable directories.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.dirs.iter().map(|(path, _)| path.as_path())
    }

    /// Directories that could not be opened.
    pub(in crate::shard) fn offline(&self) -> impl Iterator<Item = &Path> {
        self.offline.iter().map(PathBuf::as_path)
    }

    /// Number of configured directories.
    pub fn count(&self) -> usize {
        self.names.len()
    }

    /// Returns the absolute path as configured, with links unresolved. Operators see this path, as with Java.
    pub fn configured_path(&self, dir: &Path) -> PathBuf {
        let known = self.names.iter().find(|(real, _)| real == dir);
        known.map_or_else(|| dir.to_owned(), |(_, name)| name.clone())
    }

    /// The directory that an operator names.
    pub fn find(&self, named: &Path) -> Option<&Path> {
        let mut names = self.names.iter();
        let known = names.find(|(real, name)| name == named || real == named);
        known.map(|(real, _)| real.as_path())
    }

    /// The cluster that these directories belong to; they must agree.
    pub fn cluster_id(&self) -> Result<Option<String>, StartError> {
        self.common_value("cluster.id", |_, meta| meta.cluster_id.clone())
    }

    fn common_value<T: PartialEq + std::fmt::Display>(
        &self,
        key: &str,
        get: impl Fn(&Path, &MetaProperties) -> Option<T>,
    ) -> Result<Option<T>, StartError> {
        let mut found: Option<(T, &Path)> = None;
        for (path, meta) in &self.dirs {
            let Some(value) = get(path, meta) else {
                continue;
            };
            if let Some((first, at)) = found.as_ref().filter(|(first, _)| *first != value) {
                return Err(StartError::Meta(format!(
                    "BrokerMetadata is not consistent across log.dirs. This could happen if multiple brokers shared a log directory (log.dirs) or partial data was manually copied from another broker. {} has {key}={first}, {} has {key}={value}",
                    at.join(META).display(),
                    path.join(META).display(),
                )));
            }
            found.get_or_insert((value, path));
        }
        Ok(found.map(|f| f.0))
    }

    /// Whether partitions here were written under this broker id.
    pub fn has_partitions_of(&self, broker_id: i32) -> bool {
        let mut dirs = self.dirs.iter();
        dirs.any(|(path, meta)| meta.broker_id == Some(broker_id) && has_partitions(path))
    }

    /// The broker id in a directory's `meta.properties`.
    pub fn broker_id_in(&self, dir: &Path) -> Option<i32> {
        self.dirs.iter().find(|(path, _)| path == dir)?.1.broker_id
    }

    /// Compares with the configured broker id (negative: none configured); returns the one to use,
    /// if known. Data of the broker `former` counts as this one's. The id in a directory without partitions means
    /// nothing: a start that was refused may have left it.
    pub fn check_broker_id(&self, configured: i32, former: i32) -> Result<Option<i32>, StartError> {
        let stored = self.common_value("broker.id", |path, meta| {
            let stored = meta.broker_id?;
            let is_other_id = configured >= 0 && stored != configured;
            if !is_other_id {
                return Some(stored);
            }
            if !has_partitions(path) {
                return None;
            }
            Some(if stored == former { configured } else { stored })
        })?;

        match stored {
            Some(stored) if configured >= 0 && stored != configured => {
                Err(StartError::OtherBroker { configured, stored })
            }
            Some(stored) => Ok(Some(stored)),
            None => Ok((configured >= 0).then_some(configured)),
        }
    }

    /// Whether [`Self::mark_outdated`] was called for data of this broker.
    pub fn is_outdated_copy_of(&self, broker_id: i32) -> bool {
        let id = broker_id.to_string();
        self.dirs.iter().any(|(_, meta)| meta.get(OUTDATED_COPY_OF) == Some(&id))
    }

    /// Marks the directories as an outdated copy: their broker runs elsewhere, and its new writes are missing here.
    pub fn mark_outdated(&mut self, broker_id: i32) -> io::Result<()> {
        for (path, meta) in
            self.dirs.iter_mut().filter(|(_, meta)| meta.broker_id == Some(broker_id))
        {
            meta.set(OUTDATED_COPY_OF, &broker_id.to_string());
            file::write_atomically(&path.join(META), meta.to_text().as_bytes())?;
        }
        Ok(())
    }

    /// Compares with ZooKeeper's /cluster/id, created at that time (milliseconds since 1970).
    pub fn check_cluster_id(&self, cluster_id: &str, created_ms: i64) -> Result<(), StartError> {
        let Some(stored) = self.cluster_id()?.filter(|stored| stored != cluster_id) else {
            return Ok(());
        };

        let partitions = self.partition_count();
        let since =
            self.paths().filter_map(|p| modified_ms(&p.join(META))).min().unwrap_or(i64::MAX);
        let newer = if created_ms >= since {
            format!(
                "The new side is ZooKeeper: its /cluster/id was made after this broker's meta.properties, which come with {partitions} partitions of data. Was ZooKeeper's data folder emptied, or does zookeeper.connect name another ensemble or chroot?"
            )
        } else {
            format!(
                "The new side are the log directories: their meta.properties are younger than ZooKeeper's /cluster/id and come with {partitions} partitions. Do log.dirs name another broker's folders? If this broker has run while ZooKeeper was empty, rename meta.properties to meta.properties.old in each of log.dirs."
            )
        };
        Err(StartError::Meta(format!(
            "The Cluster ID {cluster_id} doesn't match stored clusterId Some({stored}) in meta.properties. The broker is trying to join the wrong cluster. Configured zookeeper.connect may be wrong. {newer}"
        )))
    }

    /// Partitions that lie in these directories.
    pub fn partition_count(&self) -> usize {
        let count = |p: &Path| {
            file::list(p, true)
                .map_or(0, |names| names.iter().filter(|name| is_partition(name)).count())
        };
        self.paths().map(count).sum()
    }

    /// The partitions whose logs lie in these directories.
    pub fn partitions(&self) -> io::Result<HashSet<TopicPartition>> {
        let mut partitions = HashSet::new();
        for dir in self.paths() {
            let names = file::list(dir, true)?;
            partitions.extend(names.iter().filter_map(|name| match parse_dir(name) {
                Some(DirKind::Partition(partition)) => Some(partition),
                _ => None,
            }));
        }
        Ok(partitions)
    }

    /// Whether all directories of the configuration can be used.
    pub fn are_all_online(&self) -> bool {
        self.offline.is_empty()
    }

    /// Compares the second id of a cluster that nodes have founded with ZooKeeper's.
    pub fn check_instance_id(&self, of_cluster: Option<&str>) -> Result<(), StartError> {
        let stored =
            self.common_value(INSTANCE_ID, |_, meta| meta.get(INSTANCE_ID).map(str::to_owned))?;
        if stored.is_none() || stored.as_deref() == of_cluster {
            return Ok(());
        }
        Err(StartError::Meta(format!(
            "these servers have another cluster with the same id, because its {INSTANCE_ID} is not the one in meta.properties: \
             name only the servers that have this broker's cluster, or bring their data back"
        )))
    }

    /// Stores the cluster's second id in the directories of a node that do not have it yet.
    pub fn store_instance_id(&mut self, id: &str) -> io::Result<()> {
        for (path, meta) in &mut self.dirs {
            if meta.owner == Owner::Node && meta.get(INSTANCE_ID).is_none() {
                meta.set(INSTANCE_ID, id);
                file::write_atomically(&path.join(META), meta.to_text().as_bytes())?;
            }
        }
        Ok(())
    }

    /// Content of `meta.properties` to write once the broker has registered: the ids, where they are not stored yet. One that is refused
    /// leaves nothing (Java: `KafkaServer.checkpointBrokerMetadata`).
    pub fn ids_to_store(&self, cluster_id: &str, broker_id: i32) -> IdNotes {
        let differs = |meta: &MetaProperties| {
            meta.cluster_id.as_deref() != Some(cluster_id) || meta.broker_id != Some(broker_id)
        };
        let due = self.dirs.iter().filter(|(_, meta)| differs(meta));
        let notes = due.map(|(path, meta)| {
            let mut meta = meta.clone();
            meta.cluster_id = Some(cluster_id.to_owned());
            meta.broker_id = Some(broker_id);
            meta.remove(OUTDATED_COPY_OF);
            (path.join(META), meta.to_text())
        });
        IdNotes { notes: notes.collect() }
    }
}

/// `meta.properties` files to be written.
#[derive(Debug, Clone)]
pub struct IdNotes {
    notes: Vec<(PathBuf, String)>,
}

impl IdNotes {
    pub fn write(&self) -> io::Result<()> {
        let mut notes = self.notes.iter();
        notes.try_for_each(|(path, text)| file::write_atomically(path, text.as_bytes()))
    }
}

/// Returns whether a directory may have partitions. An unreadable one may.
fn has_partitions(dir: &Path) -> bool {
    file::list(dir, true).map_or(true, |names| names.iter().any(|name| is_partition(name)))
}

fn is_partition(name: &str) -> bool {
    matches!(parse_dir(name), Some(DirKind::Partition(_)))
}

fn modified_ms(path: &Path) -> Option<i64> {
    let modified = std::fs::metadata(path).ok()?.modified().ok()?;
    Some(modified.duration_since(std::time::UNIX_EPOCH).ok()?.as_millis() as i64)
}

/// Takes the lock that Java's `FileChannel.tryLock` takes, so that the two keep each other out.
fn lock(dir: &Path) -> Result<File, StartError> {
    let path = dir.join(".lock");
    let lock = ops::create(&path, Existing::Keep)?;

    let whole = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };

    match fcntl(&lock, FcntlArg::F_SETLK(&whole)) {
        Ok(_) => Ok(lock),
        Err(nix::errno::Errno::EACCES | nix::errno::Errno::EAGAIN) => {
            let mut holder = whole;
            let asked = fcntl(&lock, FcntlArg::F_GETLK(&mut holder));
            // a process of another namespace has no number here
            let known = asked.is_ok() && holder.l_pid > 0;
            Err(StartError::Locked {
                dir: dir.display().to_string(),
                by: if known { format!(" (process {})", holder.l_pid) } else { String::new() },
                stop: if known && is_needed_by_container(holder.l_pid.unsigned_abs()) {
                    "it is this container's broker. Use it, or "
                } else {
                    "stop it, or "
                },
            })
        }
        Err(e) => Err(io::Error::from(e).into()),
    }
}

/// Kind of a subdirectory of a log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::shard) enum DirKind {
    Partition(TopicPartition),
    /// `-delete`: to be removed
    Deleted,
    /// `-future`: a copy on its way, which an end of the broker has interrupted
    Future(TopicPartition),
    /// `-stray`: set aside, and removed only by the operator
    Stray,
    /// a name that only resembles one of these: left alone
    Other,
}

/// Parses the name of a partition's directory. Returns `None` for any other name.
pub(in crate::shard) fn parse_dir(name: &str) -> Option<DirKind> {
    let (start, end) = name.rsplit_once('-')?;
    let kind = match end {
        "delete" => parse_with_unique_id(start).map(|_| DirKind::Deleted),
        "future" => parse_with_unique_id(start).map(DirKind::Future),
        "stray" => parse_with_unique_id(start).map(|_| DirKind::Stray),
        _ if !start.is_empty() && end.parse::<i32>().is_ok() => {
            parse_partition(name).map(DirKind::Partition)
        }
        _ => return None,
    };
    Some(kind.unwrap_or(DirKind::Other))
}

/// Parses `TOPIC-PARTITION`.
fn parse_partition(name: &str) -> Option<TopicPartition> {
    let (topic, number) = name.rsplit_once('-')?;
    let partition = TopicPartition::new(topic, number.parse().ok()?);
    // "t-00" must not take the place of "t-0".
    (partition.is_valid_folder_name() && partition.to_string() == name).then_some(partition)
}

/// Parses `TOPIC-PARTITION.ID`, where the id has 32 hexadecimal digits.
fn parse_with_unique_id(name: &str) -> Option<TopicPartition> {
    let (partition, id) = name.rsplit_once('.')?;
    let is_id =
        id.len() == 32 && id.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if is_id { parse_partition(partition) } else { None }
}

/// Builds `TOPIC-PARTITION.ID-SUFFIX`, with the topic cut so that the name has at most 255 bytes.
fn name_with_suffix(partition: &TopicPartition, id: uuid::Uuid, suffix: &str) -> String {
    let suffix = format!("-{}.{}-{suffix}", partition.partition, id.simple());
    let keep = partition.topic.len().min(255 - suffix.len());
    format!("{}{suffix}", &partition.topic[..keep])
}

/// The name under which a partition's directory waits for its removal.
pub(in crate::shard) fn delete_name(partition: &TopicPartition) -> String {
    name_with_suffix(partition, uuid::Uuid::new_v4(), "delete")
}

/// The name of a folder that is set aside. With a topic id, the same name is built each time. Without one it is random.
pub(in crate::shard) fn stray_name(partition: &TopicPartition, topic_id: Option<&str>) -> String {
    let id = topic_id.and_then(|id| id.parse::<proto::kafka::Uuid>().ok());
    let id = id.map_or_else(uuid::Uuid::new_v4, |id| uuid::Uuid::from_bytes(id.0));
    name_with_suffix(partition, id, "stray")
}

/// Returns the partition and the id in the name of a folder that is set aside.
pub(in crate::shard) fn parse_stray_name(
    name: &str,
) -> Option<(TopicPartition, proto::kafka::Uuid)> {
    parse_partition_and_id(name.strip_suffix("-stray")?)
}

/// The name under which the log of a deleted topic with this id is kept.
pub(in crate::shard) fn kept_name(partition: &TopicPartition, id: proto::kafka::Uuid) -> String {
    name_with_suffix(partition, uuid::Uuid::from_bytes(id.0), "delete")
}

/// Returns the partition and the id in the name of a deleted log. A long topic is cut.
pub(in crate::shard) fn parse_deleted_name(
    name: &str,
) -> Option<(TopicPartition, proto::kafka::Uuid)> {
    parse_partition_and_id(name.strip_suffix("-delete")?)
}

fn parse_partition_and_id(start: &str) -> Option<(TopicPartition, proto::kafka::Uuid)> {
    let partition = parse_with_unique_id(start)?;
    let id = uuid::Uuid::try_parse(start.rsplit_once('.')?.1).ok()?;
    Some((partition, proto::kafka::Uuid(id.into_bytes())))
}

/// The name under which a partition's copy grows (Java: `UnifiedLog.logFutureDirName`).
pub(in crate::shard) fn future_name(partition: &TopicPartition) -> String {
    format!("{partition}.{}-future", uuid::Uuid::new_v4().simple())
}
