//! The folder of a backup: `manifest.json`, `logs` as a broker has it, and `replaced` for former topics of a name.
//!
//! The manifest is replaced atomically after the records are synced. Bytes that it does not count are not part of the
//! backup.
#![allow(
    clippy::disallowed_methods,
    reason = "owns the folder that the user names"
)]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::sys::stat::{Mode, umask};
use serde::{Deserialize, Serialize};
use service_common::folders;

use crate::Failure;

const VERSION: u32 = 1;
const MANIFEST: &str = "manifest.json";
const UNFINISHED_MANIFEST: &str = "manifest.json.tmp";
const LOGS: &str = "logs";
const REPLACED: &str = "replaced";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    version: u32,
    pub(super) cluster_id: Option<String>,
    /// sorted by name and generation
    pub(super) topics: Vec<Topic>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    #[default]
    Current,
    /// The cluster no longer lists the topic. Its logs stay where they are.
    Deleted,
    /// The logs are on their way to `replaced`.
    Moving,
    /// Another topic has its name.
    Replaced,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Topic {
    pub(super) name: String,
    /// counts the topics of this name, from 1 on
    pub(super) generation: u32,
    /// `None` for brokers before 2.8
    pub(super) id: Option<String>,
    pub(super) state: State,
    /// beginning of its last backup
    pub(super) time_ms: i64,
    /// the keys that are set for the topic itself
    pub(super) configs: BTreeMap<String, String>,
    pub(super) partitions: Vec<Partition>,
    /// committed offsets by group and partition
    pub(super) groups: BTreeMap<String, BTreeMap<usize, i64>>,
}

impl Topic {
    pub(super) fn bytes(&self) -> u64 {
        self.partitions.iter().map(|one| one.bytes).sum()
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Partition {
    pub(super) replicas: Vec<i32>,
    /// The topic's last backup could not copy it.
    pub(super) has_failed: bool,
    pub(super) start_offset: i64,
    pub(super) end_offset: i64,
    /// of all segments
    pub(super) bytes: u64,
    pub(super) tail: Option<Tail>,
    /// producer ids and epochs of the transactions that are open at the end
    pub(super) open_transactions: BTreeMap<i64, i16>,
}

/// The last segment and the last batch of a partition.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Tail {
    pub(super) segment: i64,
    pub(super) segment_bytes: u64,
    pub(super) next_offset: i64,
    pub(super) leader_epoch: i32,
    pub(super) timestamp: i64,
    pub(super) crc: u32,
}

/// Names the file in an error.
pub(super) fn error_at(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure(format!("{}: {error}", path.display()))
}

#[derive(Debug)]
pub(super) struct Backup {
    dir: PathBuf,
    pub(super) manifest: Manifest,
    _lock: Option<Flock<File>>,
}

impl Backup {
    pub(super) fn open_to_read(dir: &Path) -> Result<Self, Failure> {
        let lock = lock(dir, FlockArg::LockSharedNonblock)?;
        let manifest = read(dir)?.ok_or_else(|| {
            let dir = dir.display();
            Failure(format!("{dir} is not a backup: it has no {MANIFEST}"))
        })?;
        Ok(Self {
            dir: dir.to_owned(),
            manifest,
            _lock: lock,
        })
    }

    /// Opens a backup, or begins one in an empty folder. From here on, only their owner can read new files.
    pub(super) fn open_to_write(dir: &Path) -> Result<Self, Failure> {
        umask(Mode::S_IRWXG | Mode::S_IRWXO);
        fs::create_dir_all(dir).map_err(error_at(dir))?;
        let lock = lock(dir, FlockArg::LockExclusiveNonblock)?;
        let found = read(dir)?;
        if found.is_none() {
            let mut entries = fs::read_dir(dir).map_err(error_at(dir))?.flatten();
            let is_foreign = |name: &str| !["lost+found", UNFINISHED_MANIFEST].contains(&name);
            if entries.any(|entry| is_foreign(&entry.file_name().to_string_lossy())) {
                return Err(Failure(format!(
                    "{} has files, but no {MANIFEST}. Name a backup, or a new folder",
                    dir.display()
                )));
            }
        }
        if dir.join(LOGS).join("meta.properties").exists() {
            return Err(Failure(format!(
                "A broker has used {} as its log directory. Name a new folder",
                dir.join(LOGS).display()
            )));
        }
        let mut backup = Self {
            dir: dir.to_owned(),
            manifest: found.unwrap_or(Manifest {
                version: VERSION,
                cluster_id: None,
                topics: Vec::new(),
            }),
            _lock: lock,
        };
        backup.save()?;
        backup.finish_moves()?;
        Ok(backup)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn save(&self) -> Result<(), Failure> {
        let (unfinished, path) = (self.dir.join(UNFINISHED_MANIFEST), self.dir.join(MANIFEST));
        let write = || -> io::Result<()> {
            let mut file = io::BufWriter::new(File::create(&unfinished)?);
            serde_json::to_writer_pretty(&mut file, &self.manifest)?;
            writeln!(file)?;
            file.into_inner()?.sync_all()?;
            fs::rename(&unfinished, &path)?;
            folders::sync(&self.dir)
        };
        write().map_err(error_at(&path))
    }

    /// Returns the newest generation of a topic.
    pub(super) fn newest_generation(&self, name: &str) -> Option<&Topic> {
        let topics = &self.manifest.topics;
        let end = topics.partition_point(|topic| topic.name.as_str() <= name);
        topics[..end].last().filter(|topic| topic.name == name)
    }

    /// Adds a topic to the manifest in memory, or replaces its entry.
    pub(super) fn put_topic(&mut self, topic: Topic) {
        let topics = &mut self.manifest.topics;
        let key = (&topic.name, topic.generation);
        match topics.binary_search_by(|other| (&other.name, other.generation).cmp(&key)) {
            Ok(index) => topics[index] = topic,
            Err(index) => topics.insert(index, topic),
        }
    }

    /// Moves the logs of a topic to `replaced`, which frees its name.
    pub(super) fn retire_topic(&mut self, mut topic: Topic) -> Result<(), Failure> {
        topic.state = State::Moving;
        self.put_topic(topic);
        self.save()?;
        self.finish_moves()
    }

    fn finish_moves(&mut self) -> Result<(), Failure> {
        let topics = self.manifest.topics.iter();
        let moving: Vec<Topic> = topics
            .filter(|topic| topic.state == State::Moving)
            .cloned()
            .collect();
        for mut topic in moving {
            let home = self.replaced_dir(&topic);
            fs::create_dir_all(&home).map_err(error_at(&home))?;
            for index in 0..topic.partitions.len() {
                let from = self.partition_dir(&topic, index);
                if !from.starts_with(&home) && from.exists() {
                    let to = home.join(format!("{}-{index}", topic.name));
                    fs::rename(&from, to).map_err(error_at(&from))?;
                }
            }
            let changed = home.ancestors().take(3).map(Path::to_owned);
            for dir in changed.chain([self.dir.join(LOGS)]) {
                if dir.exists() {
                    folders::sync(&dir).map_err(error_at(&dir))?;
                }
            }
            topic.state = State::Replaced;
            self.put_topic(topic);
            self.save()?;
        }
        Ok(())
    }

    fn replaced_dir(&self, topic: &Topic) -> PathBuf {
        let name = format!("{}.{}", topic.name, topic.generation);
        self.dir.join(REPLACED).join(name)
    }

    pub(super) fn partition_dir(&self, topic: &Topic, index: usize) -> PathBuf {
        let name = format!("{}-{index}", topic.name);
        let replaced = self.replaced_dir(topic).join(&name);
        match topic.state {
            State::Replaced => replaced,
            State::Moving if replaced.exists() => replaced,
            _ => self.dir.join(LOGS).join(name),
        }
    }
}

fn lock(dir: &Path, kind: FlockArg) -> Result<Option<Flock<File>>, Failure> {
    match Flock::lock(File::open(dir).map_err(error_at(dir))?, kind) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, Errno::EWOULDBLOCK)) => Err(Failure(format!(
            "{} is in use by another backup or restore",
            dir.display()
        ))),
        // A file system without locks.
        Err(_) => Ok(None),
    }
}

fn read(dir: &Path) -> Result<Option<Manifest>, Failure> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let path = dir.join(MANIFEST);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(error_at(&path))?,
    };
    let refused = |why: String| Failure(format!("{}: {why}", path.display()));
    let damaged = |error: serde_json::Error| refused(error.to_string());
    let text = proto::text::decode(&bytes);
    let Versioned { version } = serde_json::from_str(&text).map_err(damaged)?;
    if version != VERSION {
        return Err(refused(format!(
            "it has version {version}, and this program reads version {VERSION}"
        )));
    }
    let manifest: Manifest = serde_json::from_str(&text).map_err(damaged)?;
    let mut names = manifest.topics.iter().map(|topic| &topic.name);
    match names.find(|name| !TopicPartition::new(name, 0).is_valid_folder_name()) {
        Some(name) => Err(refused(format!("{name:?} is not the name of a topic"))),
        None => Ok(Some(manifest)),
    }
}
