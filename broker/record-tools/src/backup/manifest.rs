//! The folder of a backup: `manifest.json`, `logs` as a broker has it, `replaced` for former topics of a name,
//! `former` for earlier editions of a log, and `runs`.
//!
//! The manifest is replaced atomically after the records are synced. Bytes that it does not count are not part of the
//! backup. It has a checksum of each partition and one of itself, unless an earlier version wrote it.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use broker_common::log_files::checkpoint::format_lines;
use broker_common::names::TopicPartition;
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::sys::stat::{Mode, umask};
use proto::records::{Batch, BatchHeader};
use proto_runtime::process::files::{self, Access};
use proto_runtime::process::folders;
use serde::{Deserialize, Serialize};

use super::error::{BackupError, Damage, IncompleteRun, Offsets};
use super::runs::{self, RUNS, RunDetails};
use super::unsynced::Unsynced;

pub(super) const VERSION: u32 = 1;
pub(super) const MANIFEST: &str = "manifest.json";
const UNFINISHED_FILE: &str = "manifest.json.tmp";
pub(super) const LOGS: &str = "logs";
pub(super) const FORMER: &str = "former";
pub(super) const REPLACED: &str = "replaced";
/// The file in which a broker finds the offsets below which records are deleted.
pub(super) const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// Gaps of a log that a run asks the brokers for. Only compaction leaves more of them.
const MAX_GAPS: usize = 100;
/// Text between the checksum of the manifest and the text that it covers.
const CHECKSUM_KEY: &str = ",\n  \"checksum\": ";
/// The entry of `share_groups` that marks a topic of `--skip-records`. Release 1.2.0 would take a new field for damage. It ignores
/// a share group without offsets, and drops it when it copies the topic.
const SKIPPED_MARK: &str = "\0records skipped";

// Unknown fields are refused, as a damaged key would otherwise read as an absent one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    version: u32,
    pub(super) cluster_id: Option<String>,
    /// A run has begun and not ended, so the files may be ahead of the manifest.
    #[serde(default)]
    pub(super) is_running: bool,
    /// No run has ended, the last one that ended had failures, or a later one has moved a topic away.
    #[serde(default)]
    is_incomplete: bool,
    /// sorted by name and generation
    pub(super) topics: Vec<Topic>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) run: Option<RunDetails>,
    /// CRC-32C of the text before this field, as it was read
    #[serde(skip_serializing)]
    checksum: Option<u32>,
}

impl Manifest {
    pub(super) fn has_checksums(&self) -> bool {
        self.checksum.is_some()
    }

    /// Whether an interrupted run has left a topic without all of its records.
    pub(super) fn is_half_copied(&self) -> bool {
        self.is_running && self.incomplete_reason().is_some()
    }

    /// Returns why the backup does not have all that its runs were to copy.
    pub(super) fn incomplete_reason(&self) -> Option<IncompleteRun> {
        let mut current = self.topics.iter().filter(|one| one.state == State::Current);
        match current.find(|topic| topic.failed_partitions() > 0) {
            Some(topic) => {
                topic.first_miss().or_else(|| Some(IncompleteRun::Topic(topic.name.clone())))
            }
            None => self.is_incomplete.then_some(IncompleteRun::Interrupted),
        }
    }

    /// Returns the sentence about the topics of `--skip-records`, if there are any.
    pub(super) fn describe_skipped(&self) -> Option<String> {
        let current = self.topics.iter().filter(|one| one.state == State::Current);
        let names = Vec::from_iter(current.filter(|one| one.is_skipped()).map(|one| &*one.name));
        let names = names.join(" ");
        (!names.is_empty()).then(|| format!("--skip-records has left out the records of: {names}"))
    }

    fn to_text(&self) -> io::Result<String> {
        let text = serde_json::to_string_pretty(self)?;
        let covered = text.strip_suffix("\n}").unwrap_or(&text);
        let checksum = proto::checksum::crc32c(covered.as_bytes());
        Ok(format!("{covered}{CHECKSUM_KEY}{checksum}\n}}\n"))
    }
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
#[serde(deny_unknown_fields)]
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
    /// the share groups among them, whose offsets are their start offsets, and [`SKIPPED_MARK`]
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) share_groups: BTreeSet<String>,
}

impl Topic {
    /// Whether its last backup has left its records out on purpose.
    pub(super) fn is_skipped(&self) -> bool {
        self.share_groups.contains(SKIPPED_MARK)
    }

    pub(super) fn set_skipped(&mut self, is_skipped: bool) {
        if is_skipped {
            self.share_groups.insert(SKIPPED_MARK.to_owned());
        } else {
            self.share_groups.remove(SKIPPED_MARK);
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.partitions.iter().map(Partition::stored_bytes).sum()
    }

    pub(super) fn failed_partitions(&self) -> usize {
        self.partitions.iter().filter(|one| one.has_failed || !one.missed.is_empty()).count()
    }

    /// Returns the first offsets that no run could read.
    pub(super) fn first_miss(&self) -> Option<IncompleteRun> {
        self.partitions.iter().enumerate().find_map(|(index, partition)| {
            let offsets = Offsets(partition.missed.first()?.clone());
            Some(IncompleteRun::Missed { partition: format!("{}-{index}", self.name), offsets })
        })
    }
}

/// Returns the text of [`LOG_STARTS`] for these topics.
pub(super) fn log_starts_text<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    includes_deleted: bool,
) -> String {
    let mut lines = Vec::new();
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            let start = partition.first_restored_offset(includes_deleted);
            lines.push(format!("{} {index} {start}", topic.name));
        }
    }
    format_lines(lines.into_iter())
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Partition {
    pub(super) replicas: Vec<i32>,
    /// The topic's last backup could not copy it, or its first one has not ended.
    pub(super) has_failed: bool,
    /// the leader's log start offset when the backup got its first record
    pub(super) start_offset: i64,
    /// the leader's log start offset in the last run
    #[serde(default)]
    pub(super) deleted_below: i64,
    pub(super) end_offset: i64,
    /// offsets below the end of which no replica had an intact copy
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) missed: Vec<Range<i64>>,
    /// counts the times that the log was copied again, after a compaction or damage
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) edition: u32,
    /// the first segments, which have only deleted records and need not exist
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) omitted: Prefix,
    /// the part before each segment, known once the segments are read
    #[serde(skip)]
    pub(super) prefixes: Vec<Prefix>,
    /// the last ranges of offsets between two batches, known once the segments are read
    #[serde(skip)]
    pub(super) gaps: VecDeque<Range<i64>>,
    /// The segments were read, and differ from this entry.
    #[serde(skip)]
    pub(super) is_damaged: bool,
    /// The first segment has the name of the start offset, because a broker's log starts no earlier than that name.
    #[serde(skip)]
    pub(super) is_restored: bool,
    /// of all segments, with the omitted ones
    pub(super) bytes: u64,
    /// CRC-32C of all segments. That of a batch covers neither its offset nor its leader epoch.
    pub(super) checksum: Option<u32>,
    pub(super) tail: Option<Tail>,
    /// producer ids and epochs of the transactions that are open at the end
    pub(super) open_transactions: BTreeMap<i64, i16>,
    /// offsets of the batches of these transactions, known once the segments are read
    #[serde(skip)]
    pub(super) open_offsets: BTreeMap<i64, Range<i64>>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The first segments of a log, with all that a reader needs to begin after them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Prefix {
    pub(super) next_segment: i64,
    pub(super) bytes: u64,
    pub(super) checksum: Option<u32>,
    pub(super) open_transactions: BTreeMap<i64, i16>,
}

impl Partition {
    /// Returns the entry of a restored log without batches.
    pub(super) fn starting_at(offset: i64) -> Self {
        Self { start_offset: offset, end_offset: offset, is_restored: true, ..Self::default() }
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.omitted.bytes)
    }

    pub(super) fn omit(&mut self, prefix: Prefix) {
        if prefix.bytes > self.omitted.bytes {
            self.start_offset = self.start_offset.max(prefix.next_segment);
            self.omitted = prefix;
        }
    }

    pub(super) fn omit_deleted_segments(&mut self) {
        let deleted = self.prefixes.iter().rfind(|one| one.next_segment <= self.deleted_below);
        self.omit(deleted.cloned().unwrap_or_default());
    }

    pub(super) fn first_restored_offset(&self, includes_deleted: bool) -> i64 {
        if includes_deleted { self.start_offset } else { self.start_offset.max(self.deleted_below) }
    }

    /// Returns the offsets below the end for which the log has no batch.
    pub(super) fn list_gaps(&self) -> impl Iterator<Item = Range<i64>> {
        let last = self.tail.map_or(self.start_offset, |tail| tail.next_offset)..self.end_offset;
        self.gaps.iter().cloned().chain([last]).filter(|gap| !gap.is_empty())
    }

    /// Counts a batch at the end of the segment with this base offset.
    pub(super) fn count(&mut self, batch: &Batch<'_>, segment: i64) {
        let header = &batch.header;
        let size = batch.bytes.len() as u64;
        let same_segment = self.tail.filter(|tail| tail.segment == segment);
        if same_segment.is_none() && self.tail.is_some() {
            self.prefixes.push(Prefix {
                next_segment: segment,
                bytes: self.bytes,
                checksum: self.checksum,
                open_transactions: self.open_transactions.clone(),
            });
        }

        // A compressed message of the old formats has only its last offset.
        let has_first_offset = header.magic >= 2 || !header.is_compressed();
        if has_first_offset && header.offset > self.end_offset {
            if self.gaps.len() == MAX_GAPS {
                self.gaps.pop_front();
            }
            self.gaps.push_back(self.end_offset..header.offset);
        }

        self.bytes += size;
        self.checksum =
            Some(proto::checksum::crc32c_append(self.checksum.unwrap_or(0), batch.bytes));
        self.end_offset = header.next_offset();
        self.tail = Some(Tail {
            segment,
            segment_bytes: same_segment.map_or(0, |tail| tail.segment_bytes) + size,
            next_offset: header.next_offset(),
            leader_epoch: header.leader_epoch,
            timestamp: header.max_timestamp,
            crc: header.crc,
        });

        let open = &mut self.open_transactions;
        if header.is_control() {
            open.remove(&header.producer_id);
            self.open_offsets.remove(&header.producer_id);
        } else if header.is_transactional() {
            open.insert(header.producer_id, header.producer_epoch);
            let offsets = self.open_offsets.entry(header.producer_id);
            offsets.or_insert(header.offset..header.offset).end = header.next_offset();
        }
    }
}

/// The last segment and the last batch of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Tail {
    pub(super) segment: i64,
    pub(super) segment_bytes: u64,
    pub(super) next_offset: i64,
    pub(super) leader_epoch: i32,
    pub(super) timestamp: i64,
    pub(super) crc: u32,
}

impl Tail {
    /// Whether the leader's first batch from this one's last offset on is the same batch, or what compaction leaves of it.
    /// The batch counts more than `is_compacted`, as `cleanup.policy` can change any number of times between two runs.
    pub(super) fn is_confirmed_by(&self, found: &BatchHeader, is_compacted: bool) -> bool {
        if found.next_offset() != self.next_offset {
            // A later batch means that compaction has removed this one. A compressed message of the old formats has only
            // its last offset, so it may also overlap this one.
            let has_first_offset = found.magic >= 2 || !found.is_compressed();
            return (is_compacted || has_first_offset) && found.offset >= self.next_offset;
        }

        // Compaction changes the CRC of a batch, but keeps its last offset and its epoch.
        let is_rewritten = found.count <= found.last_offset_delta || found.has_delete_horizon();
        if is_compacted || is_rewritten {
            found.leader_epoch == self.leader_epoch
        } else {
            found.crc == self.crc
        }
    }
}

/// Names the file in an error.
pub(super) fn error_at(path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    move |error| BackupError::File { path: path.to_owned(), error }
}

pub(super) fn damaged(path: &Path, damage: impl Into<Damage>) -> BackupError {
    BackupError::Damaged { path: path.to_owned(), damage: damage.into() }
}

#[derive(Debug)]
pub(super) struct Backup {
    dir: PathBuf,
    pub(super) manifest: Manifest,
    /// the run whose manifest this is; `None` for that of the folder
    pub(super) run_number: Option<u32>,
    /// the files that the next save syncs first
    pub(super) unsynced: Unsynced,
    _lock: Option<Flock<File>>,
}

impl Backup {
    pub(super) fn open_to_read(dir: &Path) -> Result<Self, BackupError> {
        let lock = lock(dir, FlockArg::LockSharedNonblock)?;
        let manifest = read(dir.join(MANIFEST))?;
        let manifest = manifest.ok_or_else(|| BackupError::NotABackup(dir.to_owned()))?;
        Ok(Self::new(dir, manifest, lock))
    }

    pub(super) fn open_run(dir: &Path, number: u32) -> Result<Self, BackupError> {
        let lock = lock(dir, FlockArg::LockSharedNonblock)?;
        Ok(Self { run_number: Some(number), ..Self::new(dir, runs::read(dir, number)?, lock) })
    }

    fn new(dir: &Path, manifest: Manifest, lock: Option<Flock<File>>) -> Self {
        let unsynced = Unsynced::default();
        Self { dir: dir.to_owned(), manifest, run_number: None, unsynced, _lock: lock }
    }

    /// Opens a backup, or an empty folder. Its files stay unchanged until [`Self::begin_run`].
    pub(super) fn open_to_write(dir: &Path) -> Result<Self, BackupError> {
        make_new_files_private();
        fs::create_dir_all(dir).map_err(error_at(dir))?;
        let lock = lock(dir, FlockArg::LockExclusiveNonblock)?;
        let found = read(dir.join(MANIFEST))?;

        // Premise: a run overwrites and cuts files only in a backup, and not in one that a broker has written to.
        if found.is_none() {
            let mut entries = fs::read_dir(dir).map_err(error_at(dir))?.flatten();
            let is_foreign = |name: &str| !["lost+found", RUNS, UNFINISHED_FILE].contains(&name);
            let has_runs = !runs::list_paths(&dir.join(RUNS))?.is_empty();
            if has_runs || entries.any(|entry| is_foreign(&entry.file_name().to_string_lossy())) {
                return Err(BackupError::ForeignFiles(dir.to_owned()));
            }
        }

        if dir.join(LOGS).join("meta.properties").exists() {
            return Err(BackupError::UsedByBroker(dir.join(LOGS)));
        }

        let manifest = found.unwrap_or(Manifest {
            version: VERSION,
            cluster_id: None,
            is_running: false,
            is_incomplete: true,
            topics: Vec::new(),
            run: None,
            checksum: None,
        });
        Ok(Self::new(dir, manifest, lock))
    }

    pub(super) fn begin_run(&mut self) -> Result<(), BackupError> {
        self.manifest.is_running = true;
        self.save()?;
        self.finish_moves()
    }

    pub(super) fn end_run(&mut self, is_complete: bool) -> Result<(), BackupError> {
        self.save()?;
        self.manifest.is_running = false;
        self.manifest.is_incomplete = !is_complete;
        self.save_manifest()
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes the manifest, and then the log start offsets for a broker that gets a plain copy of `logs`.
    pub(super) fn save(&mut self) -> Result<(), BackupError> {
        self.unsynced.sync()?;
        self.save_manifest()?;
        let logs = self.dir.join(LOGS);
        fs::create_dir_all(&logs).map_err(error_at(&logs))?;
        let (path, text) = self.log_starts_file();
        self.replace(&path, &text).map_err(error_at(&path))
    }

    /// Saves so that an interruption between the two files does not look like damage.
    pub(super) fn save_between_runs(&mut self) -> Result<(), BackupError> {
        let was_running = std::mem::replace(&mut self.manifest.is_running, true);
        let saved = self.save();
        self.manifest.is_running = was_running;
        saved?;
        self.save_manifest()
    }

    fn save_manifest(&self) -> Result<(), BackupError> {
        self.write_manifest(&self.dir.join(MANIFEST), &self.manifest)
    }

    pub(super) fn write_manifest(
        &self,
        path: &Path,
        manifest: &Manifest,
    ) -> Result<(), BackupError> {
        let text = manifest.to_text().map_err(error_at(path))?;
        self.replace(path, &text).map_err(error_at(path))
    }

    /// Renames an entry of the backup's own folder, durably.
    pub(super) fn move_folder(&self, from: &Path, to: &Path) -> Result<(), BackupError> {
        fs::rename(from, to).and_then(|()| folders::sync(&self.dir)).map_err(error_at(to))
    }

    fn replace(&self, path: &Path, text: &str) -> io::Result<()> {
        let unfinished = self.dir.join(UNFINISHED_FILE);
        files::replace(path, &unfinished, text.as_bytes(), Access::Default)
    }

    /// Returns the path of [`LOG_STARTS`], and the text that it must have.
    pub(super) fn log_starts_file(&self) -> (PathBuf, String) {
        let in_logs = self
            .manifest
            .topics
            .iter()
            .filter(|topic| matches!(topic.state, State::Current | State::Deleted));
        let text = log_starts_text(in_logs, false);
        (self.dir.join(LOGS).join(LOG_STARTS), text)
    }

    /// Returns the newest generation of a topic.
    pub(super) fn newest_generation(&self, name: &str) -> Option<&Topic> {
        let topics = &self.manifest.topics;
        let end = topics.partition_point(|topic| topic.name.as_str() <= name);
        topics[..end].last().filter(|topic| topic.name == name)
    }

    /// Fails if the folders of this topic would be those of another one.
    pub(super) fn check_name_is_distinct(&self, name: &str) -> Result<(), BackupError> {
        // Premise: the segments that a run removes as uncounted belong to this topic. On a file system that ignores case,
        // such as exFAT, the path `Orders-0` leads to the records of `orders`.
        if !self.dir.join(MANIFEST.to_uppercase()).exists() {
            return Ok(());
        }
        let mut names = self.manifest.topics.iter().map(|topic| &topic.name);
        match names.find(|other| *other != name && other.eq_ignore_ascii_case(name)) {
            Some(other) => Err(BackupError::OtherCase(other.clone())),
            None => Ok(()),
        }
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
    pub(super) fn retire_topic(&mut self, mut topic: Topic) -> Result<(), BackupError> {
        self.manifest.is_incomplete = true;
        topic.state = State::Moving;
        self.put_topic(topic);
        self.save()?;
        self.finish_moves()
    }

    fn finish_moves(&mut self) -> Result<(), BackupError> {
        let moving: Vec<Topic> = self
            .manifest
            .topics
            .iter()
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

            // The renames must be durable before the manifest says `Replaced`.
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

    fn editions_dir(&self, topic: &Topic) -> PathBuf {
        self.dir.join(FORMER).join(format!("{}.{}", topic.name, topic.generation))
    }

    /// Whether logs of this generation were moved away. They may outlast its entry in the manifest.
    pub(super) fn has_moved_logs(&self, topic: &Topic) -> bool {
        self.replaced_dir(topic).exists() || self.editions_dir(topic).exists()
    }

    /// Returns the place that the log has once a later edition has begun.
    pub(super) fn former_dir(&self, topic: &Topic, index: usize) -> PathBuf {
        let edition = topic.partitions.get(index).map_or(0, |partition| partition.edition);
        self.editions_dir(topic).join(format!("{index}.{edition}"))
    }

    /// Moves a log away for the runs that count it, and gives the partition an empty one.
    pub(super) fn begin_edition(
        &mut self,
        topic: &mut Topic,
        index: usize,
    ) -> Result<(), BackupError> {
        let from = self.partition_dir(topic, index);
        let to = self.former_dir(topic, index);
        if from != to {
            // Earlier runs must not find the new log, even if theirs is missing.
            fs::create_dir_all(&from).map_err(error_at(&from))?;
            let home = self.editions_dir(topic);
            if !home.exists() {
                fs::create_dir_all(&home).map_err(error_at(&home))?;
                home.ancestors().take(3).try_for_each(folders::sync).map_err(error_at(&home))?;
            }
            fs::rename(&from, &to).map_err(error_at(&from))?;
            self.unsynced.add(&home);
            self.unsynced.add(&self.dir.join(LOGS));
        }

        let partition = &mut topic.partitions[index];
        *partition = Partition {
            replicas: partition.replicas.clone(),
            edition: partition.edition + 1,
            has_failed: true,
            ..Partition::default()
        };
        Ok(())
    }

    /// Finds a log. The manifest of a run does not know whether a later run has moved it.
    pub(super) fn partition_dir(&self, topic: &Topic, index: usize) -> PathBuf {
        // A place that cannot be examined counts as taken, because the next one may have another log.
        let is_taken = |path: &Path| path.try_exists().unwrap_or(true);
        let former = self.former_dir(topic, index);
        if is_taken(&former) {
            return former;
        }

        let name = format!("{}-{index}", topic.name);
        let replaced = self.replaced_dir(topic).join(&name);
        if topic.state == State::Replaced || is_taken(&replaced) {
            return replaced;
        }
        self.dir.join(LOGS).join(name)
    }
}

/// From here on, only their owner can read new files.
pub(super) fn make_new_files_private() {
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
}

pub(super) fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

pub(super) fn lock(dir: &Path, kind: FlockArg) -> Result<Option<Flock<File>>, BackupError> {
    match Flock::lock(File::open(dir).map_err(error_at(dir))?, kind) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, Errno::EWOULDBLOCK)) => Err(BackupError::Locked(dir.to_owned())),
        // A file system without locks.
        Err(_) => Ok(None),
    }
}

pub(super) fn read(path: PathBuf) -> Result<Option<Manifest>, BackupError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(error_at(&path))?,
    };
    let text = proto::java::text::decode(&bytes);

    // The version is read first, because the fields of a later one would count as damage.
    let Versioned { version } = serde_json::from_str(&text).map_err(|why| damaged(&path, why))?;
    if version != VERSION {
        return Err(BackupError::UnknownVersion { path, version });
    }

    let manifest: Manifest = serde_json::from_str(&text).map_err(|why| damaged(&path, why))?;
    let covered = text.rsplit_once(CHECKSUM_KEY).map(|(covered, _)| covered);
    if covered.map(|text| proto::checksum::crc32c(text.as_bytes())) != manifest.checksum {
        return Err(damaged(&path, Damage::ManifestChecksum));
    }

    // The names become parts of paths.
    let mut names = manifest.topics.iter().map(|topic| &topic.name);
    match names.find(|name| !TopicPartition::new(name, 0).is_valid_folder_name()) {
        Some(name) => Err(BackupError::BadTopicName { path, name: name.clone() }),
        None => Ok(Some(manifest)),
    }
}
