//! The notes that keep the logs of deleted topics, and the schedule of their expiry.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use broker_common::clock::Clock;
use broker_common::recover_orders::deleted_topics::{DeletionNote, NOTE_PREFIX, Outages};
use proto::kafka::Uuid;
use proto_runtime::sync::{Mutex, MutexGuard};

use super::dirs::parse_deleted_name;
use super::settings::SetAsideLimits;
use crate::log::file;

pub(in crate::shard) const NEVER: u64 = u64::MAX;

/// The age of a note at the last pass.
#[derive(Clone, Copy)]
pub(in crate::shard) struct Age {
    pub(in crate::shard) ms: u64,
    /// The uptime of that pass, unless the topic could not return.
    pub(in crate::shard) grows_from_ms: Option<u64>,
}

pub(in crate::shard) type Ages = HashMap<PathBuf, Age>;

/// The limits for the copies of deleted topics, and the state of their passes.
pub(in crate::shard) struct DeletedTopics {
    pub(in crate::shard) limits: SetAsideLimits,
    /// `log.dir.min.free.bytes`
    pub(in crate::shard) min_free: Option<u64>,
    pub(in crate::shard) clock: Clock,
    /// The uptime of the next pass, or [`NEVER`] if nothing is kept.
    pub(in crate::shard) due_ms: AtomicU64,
    /// The bytes of all kept logs after the last pass.
    pub(in crate::shard) kept_bytes: AtomicU64,
    /// `None` while ZooKeeper does not answer.
    outages: Mutex<Option<Outages>>,
    /// Held during a pass.
    pub(in crate::shard) ages: Mutex<Ages>,
    /// Held while a note changes, or a folder is renamed because of one.
    notes: Mutex<()>,
}

impl DeletedTopics {
    pub(in crate::shard) fn new(limits: SetAsideLimits, min_free: Option<u64>) -> Self {
        Self {
            limits,
            min_free,
            clock: Clock::start(),
            due_ms: AtomicU64::new(0),
            kept_bytes: AtomicU64::new(0),
            ages: Mutex::default(),
            notes: Mutex::default(),
            outages: Mutex::default(),
        }
    }

    pub(in crate::shard) fn lock_notes(&self) -> MutexGuard<'_, ()> {
        self.notes.lock()
    }

    pub(in crate::shard) fn request_pass(&self) {
        self.schedule(0);
    }

    pub(in crate::shard) fn is_empty(&self) -> bool {
        self.due_ms.load(Ordering::Acquire) == NEVER
    }

    pub(in crate::shard) fn set_outages(&self, outages: Option<Outages>) {
        let mut known = self.outages.lock();
        if *known != outages {
            *known = outages;
            self.request_pass();
        }
    }

    pub(in crate::shard) fn can_return(&self, note: &DeletionNote) -> bool {
        let outages = self.outages.lock();
        outages.as_ref().is_some_and(|outages| !outages.prevents_return(note))
    }

    pub(in crate::shard) fn schedule(&self, wait_ms: u64) {
        self.due_ms.fetch_min(self.clock.uptime_ms().saturating_add(wait_ms), Ordering::AcqRel);
    }

    pub(in crate::shard) fn left_ms(&self, note: &DeletionNote) -> u64 {
        self.limits.deleted_topic_ms.saturating_sub(note.kept_ms)
    }
}

pub(in crate::shard) fn note_path(log_dir: &Path, id: Uuid) -> PathBuf {
    log_dir.join(format!("{NOTE_PREFIX}{}", uuid::Uuid::from_bytes(id.0).simple()))
}

pub(in crate::shard) fn read_note(log_dir: &Path, id: Uuid) -> io::Result<Option<DeletionNote>> {
    let bytes = file::read_if_exists(&note_path(log_dir, id))?;
    Ok(bytes.and_then(|bytes| DeletionNote::decode(&bytes)))
}

/// Whether a note keeps this `-delete` folder.
pub(in crate::shard) fn is_kept(folder: &Path) -> bool {
    let parsed = folder.file_name().and_then(|name| parse_deleted_name(name.to_str()?));
    let Some(((_, id), log_dir)) = parsed.zip(folder.parent()) else { return false };
    note_path(log_dir, id).try_exists().unwrap_or(true)
}
