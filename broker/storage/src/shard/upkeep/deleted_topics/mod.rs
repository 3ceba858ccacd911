//! Keeps the logs of deleted topics for `deleted.topic.retention.ms`. `expiry` removes them.
//!
//! Such a log has the usual name of a deleted one, with its topic's id: `TOPIC-PARTITION.ID-delete`. It stays for as long as its
//! log directory has the note `deleted-topic-ID`. So Apache's brokers and earlier versions simply finish the deletion.

mod expiry;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use broker_common::recover_orders::deleted_topics::NOTE_PREFIX;
use proto::kafka::Uuid;

use crate::log::file;
use crate::shard::shared::dirs::parse_deleted_name;

/// The files of a deleted topic in one log directory.
pub(in crate::shard) struct Stored {
    pub(in crate::shard) id: Uuid,
    /// By partition.
    pub(in crate::shard) folders: BTreeMap<i32, PathBuf>,
}

impl Stored {
    pub(in crate::shard) fn unlisted(id: Uuid) -> Self {
        Self { id, folders: BTreeMap::new() }
    }

    pub(in crate::shard) fn list(log_dir: &Path) -> io::Result<Vec<Self>> {
        let mut all = BTreeMap::new();
        for name in file::list(log_dir, false)? {
            let id = name.strip_prefix(NOTE_PREFIX).and_then(|id| uuid::Uuid::try_parse(id).ok());
            all.extend(id.map(|id| (id.into_bytes(), BTreeMap::new())));
        }
        if all.is_empty() {
            return Ok(Vec::new());
        }

        for name in file::list(log_dir, true)? {
            let Some((partition, id)) = parse_deleted_name(&name) else { continue };
            if let Some(folders) = all.get_mut(&id.0) {
                folders.insert(partition.partition, log_dir.join(name));
            }
        }
        Ok(all.into_iter().map(|(id, folders)| Self { id: Uuid(id), folders }).collect())
    }

    pub(in crate::shard) fn measure(&self) -> u64 {
        self.folders.values().filter_map(|folder| file::size_of_logs(folder, 0).ok()).sum()
    }
}
