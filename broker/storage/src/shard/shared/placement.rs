//! The folders of the partitions: the log directory that has each one, and the place for a new one.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use broker_common::names::TopicPartition;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::deleted_topics::DeletedTopics;
use super::dirs::LogDirs;
use super::events::Event;
use super::full_dirs::FullDirs;
use super::settings::LogManagerSettings;
use crate::log::{LogError, checkpoint, file};

/// The log directories and how many partitions each has.
pub(in crate::shard) struct Dirs {
    pub(in crate::shard) log_dirs: LogDirs,
    pub(in crate::shard) counts: Mutex<BTreeMap<PathBuf, usize>>,
    /// Folders of the partitions, as the start has listed them or this broker has named them. A path alone does not show
    /// whose folder it leads to: some file systems ignore case, and users keep folders such as `photos-1` here.
    pub(in crate::shard) folders: Mutex<HashSet<PathBuf>>,
    /// held from the check that a name is free until a folder has it
    pub(in crate::shard) naming: Mutex<()>,
    pub(in crate::shard) events: mpsc::Sender<Event>,
    /// where operators want logs that are not there yet
    pub(in crate::shard) preferred: Mutex<HashMap<String, PathBuf>>,
    /// logs that the start has opened and no request has claimed yet, with the ids of their topics
    pub(in crate::shard) loaded: Mutex<HashMap<TopicPartition, Option<String>>>,
    /// the start offsets of logs that were taken back and are not open yet
    pub(in crate::shard) starts: Mutex<checkpoint::Offsets>,
    /// The former folders of logs that the checkpoints of their directories may still name.
    pub(in crate::shard) retired: Mutex<HashSet<PathBuf>>,
    /// those that could not be written
    pub(in crate::shard) failed: watch::Sender<BTreeSet<PathBuf>>,
    pub(in crate::shard) full: Arc<FullDirs>,
    pub(in crate::shard) deleted: DeletedTopics,
}

impl Dirs {
    pub(in crate::shard) fn new(
        log_dirs: LogDirs,
        events: mpsc::Sender<Event>,
        full: Arc<FullDirs>,
        settings: &LogManagerSettings,
    ) -> Self {
        let counts = log_dirs.paths().map(|p| (p.to_owned(), 0)).collect();
        let offline = log_dirs.offline().map(Path::to_owned).collect();
        Self {
            log_dirs,
            counts: Mutex::new(counts),
            folders: Mutex::default(),
            naming: Mutex::default(),
            events,
            preferred: Mutex::default(),
            loaded: Mutex::default(),
            starts: Mutex::default(),
            retired: Mutex::default(),
            failed: watch::Sender::new(offline),
            full,
            deleted: DeletedTopics::new(settings.set_aside, settings.min_free_bytes),
        }
    }

    /// The directory of a partition, made where it is not there.
    pub(in crate::shard) fn ensure_partition_dir(
        &self,
        name: &str,
        topic_id: Option<&str>,
        is_new: bool,
    ) -> Result<PathBuf, LogError> {
        let existing = self.dir_of(name);
        let offline = || LogError::Offline { partition: name.to_owned() };
        let dir = match existing {
            Some(dir) if dir.parent().is_some_and(|p| self.has_failed(p)) => {
                return Err(offline());
            }
            Some(dir) => dir,
            None if !is_new && self.any_has_failed() => return Err(offline()),
            None => self.make_dir(name)?.ok_or_else(offline)?,
        };

        let stored = checkpoint::read_partition_metadata(&dir)?.unwrap_or_else(|what| {
            // A power cut may leave it empty. That is no reason to refuse the records, because the controller sends the id.
            tracing::warn!("{what}; it is written again");
            None
        });
        match (stored, topic_id) {
            (None, Some(id)) => checkpoint::write_partition_metadata(&dir, id)?,
            (Some(stored), Some(id)) if stored != id => {
                return Err(LogError::Damaged(format!(
                    "Tried to assign topic ID {id} to log for topic partition {name}, but log already contained topic ID {stored}"
                )));
            }
            _ => {}
        }
        Ok(dir)
    }

    /// Remembers the directory in which a partition's log is to be created, for a limited number of partitions.
    pub(in crate::shard) fn set_preferred_dir(&self, partition: String, dir: &Path) {
        const MAX_LISTED_PARTITIONS: usize = 10_000;
        let mut preferred = self.preferred.lock();
        if preferred.len() < MAX_LISTED_PARTITIONS {
            preferred.insert(partition, dir.to_owned());
        }
    }

    pub(in crate::shard) fn loaded(
        &self,
    ) -> MutexGuard<'_, HashMap<TopicPartition, Option<String>>> {
        self.loaded.lock()
    }

    pub(in crate::shard) fn starts(&self) -> MutexGuard<'_, checkpoint::Offsets> {
        self.starts.lock()
    }

    pub(in crate::shard) fn stored_topic_id(&self, partition: &TopicPartition) -> Option<String> {
        let dir = self.dir_of(&partition.to_string())?;
        checkpoint::read_partition_metadata(&dir).ok()?.ok()?
    }

    /// Returns the folder that has exactly this partition's name.
    pub(in crate::shard) fn dir_of(&self, partition: &str) -> Option<PathBuf> {
        let paths = self.log_dirs.paths().map(|dir| dir.join(partition));
        let mut known = paths.filter(|path| self.folders().contains(path));
        known.find(|path| path.is_dir())
    }

    /// Returns a partition's folder, unless its disk has failed.
    pub(in crate::shard) fn usable_dir_of(&self, partition: &TopicPartition) -> Option<PathBuf> {
        let folder = self.dir_of(&partition.to_string());
        folder.filter(|folder| folder.parent().is_some_and(|dir| !self.has_failed(dir)))
    }

    /// Returns the log directories that have not failed.
    pub(in crate::shard) fn usable(&self) -> impl Iterator<Item = &Path> {
        self.log_dirs.paths().filter(|dir| !self.has_failed(dir))
    }

    pub(in crate::shard) fn folders(&self) -> MutexGuard<'_, HashSet<PathBuf>> {
        self.folders.lock()
    }

    /// Records that an existing folder holds the log of the partition whose name it has.
    pub(in crate::shard) fn add_folder(&self, folder: &Path) {
        self.folders().insert(folder.to_owned());
        self.count(folder, 1);
    }

    pub(in crate::shard) fn lock_naming(&self) -> MutexGuard<'_, ()> {
        self.naming.lock()
    }

    /// Fails if this name leads to anything in a log directory. Nothing is wrong with the disk then (Java gives the log
    /// directory up, and ends without another).
    pub(in crate::shard) fn check_name_is_free(&self, name: &str) -> Result<(), LogError> {
        let mut paths = self.log_dirs.paths().map(|dir| dir.join(name));
        let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) else {
            return Ok(());
        };

        let is_twin = |folder: &&PathBuf| {
            **folder != path && folder.as_os_str().eq_ignore_ascii_case(path.as_os_str())
        };
        Err(LogError::Damaged(match self.folders().iter().find(is_twin) {
            Some(twin) => format!(
                "the file system ignores case, so {name} would share the folder {} with another topic: delete the topic of \
                 {name}, and create it with another name",
                twin.display()
            ),
            None => format!(
                "{} is in the way of the partition's folder: move it out of log.dirs unless it is this partition's log, and \
                 restart the broker",
                path.display()
            ),
        }))
    }

    /// Makes a partition's directory where an operator wants it, or where there are the fewest; where that fails, in
    /// another one (Java: `LogManager.createLogDirectory`).
    fn make_dir(&self, name: &str) -> Result<Option<PathBuf>, LogError> {
        let _naming = self.lock_naming();
        // an earlier, cancelled caller has created it meanwhile
        if let Some(dir) = self.dir_of(name) {
            return Ok(Some(dir));
        }

        self.check_name_is_free(name)?;
        let preferred = self.preferred.lock().remove(name);
        let preferred = preferred.filter(|dir| !self.has_failed(dir));
        let mut preferred = preferred.inspect(|dir| self.count(&dir.join(name), 1));
        while let Some(parent) = preferred.take().or_else(|| self.pick_emptiest_dir()) {
            let dir = parent.join(name);
            let made = file::create_dir(&dir);
            if made.is_err() {
                self.count(&dir, -1);
            }

            match made {
                Ok(()) => {
                    self.folders().insert(dir.clone());
                    tracing::info!("Created log for partition {name} in {}", parent.display());
                    return Ok(Some(dir));
                }
                Err(e) if file::is_full(&e) && self.full.broker().is_some() => return Err(e.into()),
                Err(e) => {
                    tracing::error!("Error while creating log for {name}: {e}");
                    // The control thread takes its logs out of use.
                    self.exclude_dir(&parent);
                    let _ = self.events.send(Event::DirFailed(parent));
                }
            }
        }
        Ok(None)
    }

    /// Makes the creations and renames of partitions' folders durable.
    pub(in crate::shard) fn sync(&self) -> std::io::Result<()> {
        self.usable().try_for_each(file::sync_dir)
    }

    /// Marks a directory as failed. Returns false if it was marked already.
    pub(in crate::shard) fn mark_failed(&self, dir: &Path) -> bool {
        let fails = |failed: &mut BTreeSet<PathBuf>| failed.insert(dir.to_owned());
        let is_new = self.failed.send_if_modified(fails);
        if is_new {
            remove_boot_note(dir.to_owned());
        }
        is_new
    }

    pub(in crate::shard) fn has_failed(&self, dir: &Path) -> bool {
        self.failed.borrow().contains(dir)
    }

    pub(in crate::shard) fn any_has_failed(&self) -> bool {
        !self.failed.borrow().is_empty()
    }

    /// Returns the usable directory with the fewest partitions, and prefers one that is not full. Counts the new partition there.
    fn pick_emptiest_dir(&self) -> Option<PathBuf> {
        let mut counts = self.counts.lock();
        let usable = counts.iter_mut().filter(|(dir, _)| !self.has_failed(dir));
        let (dir, count) = usable.min_by_key(|(dir, count)| (self.full.contains(dir), **count))?;
        *count += 1;
        Some(dir.clone())
    }

    /// Excludes a directory from the placement of new partitions.
    fn exclude_dir(&self, dir: &Path) {
        self.counts.lock().remove(dir);
    }

    /// Adds `change` to the number of partitions in the log directory that contains the folder `dir`.
    pub(in crate::shard) fn count(&self, dir: &Path, change: isize) {
        let mut counts = self.counts.lock();
        if let Some(n) = dir.parent().and_then(|p| counts.get_mut(p)) {
            *n = n.saturating_add_signed(change);
        }
    }
}

/// Takes the note of a directory that has failed away. A disk that accepts no writes keeps the note and blocks the thread
/// that touches it, so the caller does not wait.
pub(in crate::shard) fn remove_boot_note(dir: PathBuf) {
    let thread = std::thread::Builder::new().name("log-boot-note".into());
    let begun = thread.spawn(move || {
        if let Err(error) = checkpoint::forget_boot(&dir) {
            tracing::warn!("{error}: a start in this boot assumes that its logs are intact");
        }
    });
    drop(begun);
}
