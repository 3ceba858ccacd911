//! Removal of files and folders that no client sees any more, on a thread of its own: a disk takes long for large ones,
//! and nothing else waits for it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Instant;

use crate::log::{FileToDelete, file};
use crate::shard::shared::dirs::{DirKind, parse_dir};

/// Data that is deleted for clients and still on the disk.
pub(in crate::shard) enum Removal {
    Dir(PathBuf),
    File(FileToDelete),
}

impl Removal {
    fn delete(&self) {
        match self {
            Self::File(file) => file.remove(),
            Self::Dir(dir) => remove_deleted_folder(dir),
        }
    }
}

fn remove_deleted_folder(dir: &Path) {
    // Premise: only a broker names a folder TOPIC-PARTITION.ID-delete, and only after its log was deleted or has moved. A
    // link is removed, and what it leads to stays.
    let kind = dir.file_name().and_then(|name| parse_dir(name.to_str()?));
    if kind != Some(DirKind::Deleted) {
        tracing::error!("{} is not the folder of a deleted log, so it stays", dir.display());
        return;
    }

    let target = std::fs::read_link(dir).ok();
    match (file::remove_dir(dir), target) {
        (Ok(()), None) => tracing::info!("Deleted log directory {}", dir.display()),
        (Ok(()), Some(target)) => tracing::warn!(
            "Deleted the link {}. The files in {} stay: remove them if you do not need them",
            dir.display(),
            target.display()
        ),
        (Err(e), _) => tracing::error!("{e}; it stays until the next start"),
    }
}

/// Scheduled removals.
pub(in crate::shard) struct Removals {
    /// by their times, and by the order in which they were planned
    planned: BTreeMap<(Instant, u64), Removal>,
    next_id: u64,
    due: mpsc::Sender<Removal>,
}

impl Removals {
    /// The thread ends after the last removal that was due. A stop does not wait for it: the next start removes the rest.
    pub(in crate::shard) fn start() -> io::Result<Self> {
        let (due, removals) = mpsc::channel::<Removal>();
        let thread = std::thread::Builder::new().name("log-removal".into());
        thread.spawn(move || removals.iter().for_each(|removal| removal.delete()))?;
        Ok(Self { planned: BTreeMap::new(), next_id: 0, due })
    }

    pub(in crate::shard) fn schedule(&mut self, at: Instant, removal: Removal) {
        self.planned.insert((at, self.next_id), removal);
        self.next_id += 1;
    }

    /// When the next one is due.
    pub(in crate::shard) fn next_deadline(&self) -> Option<Instant> {
        let ((at, _), _) = self.planned.first_key_value()?;
        Some(*at)
    }

    /// Makes all planned removals due now, as their room is needed.
    pub(in crate::shard) fn make_all_due(&mut self) {
        for removal in std::mem::take(&mut self.planned).into_values() {
            let _ = self.due.send(removal);
        }
    }

    /// Makes the planned removals of one log directory due now.
    pub(in crate::shard) fn make_due_in(&mut self, dir: &Path) {
        for (key, removal) in std::mem::take(&mut self.planned) {
            let path = match &removal {
                Removal::Dir(folder) => folder.as_path(),
                Removal::File(file) => file.path(),
            };
            if path.starts_with(dir) {
                _ = self.due.send(removal);
            } else {
                _ = self.planned.insert(key, removal);
            }
        }
    }

    pub(in crate::shard) fn begin_due(&mut self, now: Instant) {
        while self.next_deadline().is_some_and(|at| at <= now) {
            if let Some((_, removal)) = self.planned.pop_first() {
                let _ = self.due.send(removal);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_disk_ends_only_its_own_delays() {
        let (due, begun) = mpsc::channel();
        let mut removals = Removals { planned: BTreeMap::new(), next_id: 0, due };
        for folder in ["a/t-0", "ab/t-1", "b/t-2"] {
            removals.schedule(Instant::now(), Removal::Dir(folder.into()));
        }
        removals.make_due_in(Path::new("a"));
        assert_eq!((begun.try_iter().count(), removals.planned.len()), (1, 2));
    }
}
