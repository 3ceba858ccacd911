//! Takes a partition's name away from its folder: the log is deleted, has moved, or is set aside. A folder that is set aside
//! ends in `-stray`, as with Apache's brokers in KRaft mode. Only the operator removes it, and the broker takes it back when
//! the controller asks for its topic again. A log that never had a record leaves no such folder (`empty_logs.rs`).
//!
//! - The checkpoints know logs by name. So if a full disk keeps a removed log in them, a new log with that name waits for room.
//! - The id in the name of a `-stray` folder is its topic's id, so one lookup finds it again. Apache's is random. Rejected: a
//!   name that Kafka 2.7 accepts. It would load the folder as a log without settings, and apply its default retention. Such a
//!   folder has its own `log-start-offset-checkpoint` until the broker takes it back.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use proto::kafka::Uuid;
use proto_runtime::sync::MutexGuard;

use super::{empty_logs, folders};
use crate::log::{Log, checkpoint, file};
use crate::shard::shared::deleted_topics::is_kept;
use crate::shard::shared::dirs::{delete_name, kept_name, stray_name};
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;

/// The reason why a folder loses its partition's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::shard) enum Fate {
    Deleted,
    /// deleted with the topic that has this id, and kept for as long as its note is
    Kept(Uuid),
    /// another log directory has the log
    Moved,
    SetAside,
}

impl Dirs {
    pub(in crate::shard) fn retired(&self) -> MutexGuard<'_, HashSet<PathBuf>> {
        self.retired.lock()
    }

    /// Deletes a closed log instead of setting it aside, if it never had a record. Returns whether it did.
    pub(in crate::shard) fn discard_if_unused(
        &self,
        partition: &TopicPartition,
        log: &Log,
    ) -> io::Result<bool> {
        // Premise: the log has given out no offset, and its folder has no other file.
        let folder = log.dir();
        if log.log_end() > 0 || !folders::is_unused(folder)? {
            return Ok(false);
        }

        let topic_id = checkpoint::read_partition_metadata(folder)?.unwrap_or_default();
        if let (Some(id), Some(log_dir)) = (topic_id, folder.parent()) {
            let _naming = self.lock_naming();
            // On a full disk the folder is cheaper than the line.
            if empty_logs::add(log_dir, &stray_name(partition, Some(&id))).is_err() {
                return Ok(false);
            }
        }
        self.retire_folder(partition, folder, Fate::Deleted)?;
        Ok(true)
    }

    /// Renames the folder of a partition whose log is closed. Every folder loses its partition's name here. Returns its new
    /// path, or `None` if an earlier caller has renamed it.
    pub(in crate::shard) fn retire_folder(
        &self,
        partition: &TopicPartition,
        folder: &Path,
        fate: Fate,
    ) -> io::Result<Option<PathBuf>> {
        // Premise: this broker has loaded or created the folder under exactly this name. On a file system that ignores
        // case, the path `Orders-0` leads to the folder of `orders`.
        if !self.folders().contains(folder) {
            return Ok(None);
        }

        let _notes = matches!(fate, Fate::Kept(_)).then(|| self.deleted.lock_notes());
        let to = folder.with_file_name(match fate {
            Fate::Deleted | Fate::Moved => delete_name(partition),
            Fate::Kept(id) => kept_name(partition, id),
            Fate::SetAside => {
                let topic_id = checkpoint::read_partition_metadata(folder)?.unwrap_or_default();
                stray_name(partition, topic_id.as_deref())
            }
        });

        if fate == Fate::SetAside {
            // the latest log of a topic gets the name by which it is found again
            file::rename_if_exists(&to, &to.with_file_name(stray_name(partition, None)))?;
        }

        // An older ZooKeeper can delete the same topic twice. The later log is kept.
        if matches!(fate, Fate::Kept(_)) {
            let earlier = to.with_file_name(delete_name(partition));
            if file::rename_if_exists(&to, &earlier)? {
                let _ = self.events.send(Event::RemoveDir(earlier));
            }
        }

        let is_renamed = match fate {
            Fate::Deleted => file::overlay::rename_deleted(folder, &to)?,
            // Premise: another disk has the log. The longer name may need a block that this disk does not have.
            Fate::Moved => match file::rename_if_exists(folder, &to) {
                Err(error) if file::is_full(&error) => file::remove_dir(folder).map(|()| false)?,
                renamed => renamed?,
            },
            _ => file::rename_if_exists(folder, &to)?,
        };
        if self.folders().remove(folder) {
            self.count(folder, -1);
        }
        if fate != Fate::Moved {
            self.retired().insert(folder.to_owned());
        }
        if matches!(fate, Fate::Kept(_)) && is_kept(&to) {
            tracing::info!(
                "The log of {partition} is kept in {}, and kafka-recover.sh can restore it",
                to.display()
            );
            self.deleted.request_pass();
        } else if is_renamed && fate != Fate::SetAside {
            let _ = self.events.send(Event::RemoveDir(to.clone()));
        }
        Ok(is_renamed.then_some(to))
    }
}
