//! Removes the copies of deleted topics, by age and by space. As with cuts, the age is the time that a broker has run.
//! The time in which the topic could not return does not count.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::DeletionNote;
use proto::kafka::Uuid;
use proto_runtime::process::disk_space::Volume;

use super::Stored;
use crate::log::file;
use crate::shard::disk::space::headroom_of;
use crate::shard::shared::deleted_topics::{Age, Ages, DeletedTopics, NEVER, note_path, read_note};
use crate::shard::shared::dirs::kept_name;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::settings::SetAsideLimits;
use crate::shard::upkeep::set_aside::measure_cuts;

/// Number of times that the age of a copy is stored during its retention.
const AGE_STEPS: u64 = 24;
const RETRY_MS: u64 = 10_000;
/// A copy may stop ageing just before its end.
const MIN_PAUSE_MS: u64 = 1000;

/// A deleted topic in a log directory.
struct Candidate {
    stored: Stored,
    age_ms: u64,
    bytes: u64,
}

/// Returns for each topic why it has to go, if it has to. `topics` has the newest first, and `budget` is the space that the cuts leave.
fn choose(
    topics: &[Candidate],
    limits: SetAsideLimits,
    mut budget: u64,
) -> Vec<Option<&'static str>> {
    let judge = |one: &Candidate| {
        if one.age_ms >= limits.deleted_topic_ms {
            return Some("deleted.topic.retention.ms has passed");
        }

        // The default budget must not take the remedy from the largest topics.
        if one.bytes > budget && limits.max_bytes.is_some() {
            return Some("log.set.aside.bytes is exceeded");
        }
        budget = budget.saturating_sub(one.bytes);
        None
    };
    topics.iter().map(judge).collect()
}

impl DeletedTopics {
    /// Removes a note with its logs: those that were listed, and those that the note names.
    pub(in crate::shard) fn remove(&self, dir: &Path, stored: Stored, why: &str) -> io::Result<()> {
        // Premise: a user has deleted the topic, and these folders have its id and the name of a deleted log. The note goes first,
        // so that no half log can return. After a crash, the next start removes the rest.
        let notes = self.lock_notes();
        let Stored { id, mut folders } = stored;
        let DeletionNote { topic, partitions, .. } =
            read_note(dir, id).ok().flatten().unwrap_or_default();
        for index in partitions.into_keys() {
            let partition = TopicPartition::new(&topic, index);
            if partition.is_valid_folder_name() {
                folders.entry(index).or_insert_with(|| dir.join(kept_name(&partition, id)));
            }
        }
        file::remove_if_exists(&note_path(dir, id))?;
        drop(notes);

        file::sync_dir(dir)?;
        folders.retain(|_, folder| folder.exists());
        folders.values().try_for_each(|folder| file::remove_dir(folder))?;
        tracing::info!(
            "Removed the copy of the deleted topic {topic} from {}: {why}",
            dir.display()
        );
        Ok(())
    }

    /// Returns the age of a note, and stores it from time to time.
    fn update_age(&self, dir: &Path, id: Uuid, known: &Ages, seen: &mut Ages) -> u64 {
        let _notes = self.lock_notes();
        let path = note_path(dir, id);
        let note = read_note(dir, id).ok().flatten();
        let kept_ms = note.as_ref().map_or(0, |note| note.kept_ms);

        let uptime_ms = self.clock.uptime_ms();
        let last = known.get(&path).copied().unwrap_or(Age { ms: kept_ms, grows_from_ms: None });
        let age_ms = last.ms.saturating_add(uptime_ms - last.grows_from_ms.unwrap_or(uptime_ms));
        let is_ageing = note.as_ref().is_none_or(|note| self.can_return(note));

        let is_outdated = age_ms.saturating_sub(kept_ms) >= self.step_ms();
        if let (Some(note), true) = (note, is_outdated) {
            // If this write fails, the copy stays longer.
            let _ =
                file::write_atomically(&path, &DeletionNote { kept_ms: age_ms, ..note }.encode());
        }

        seen.insert(path, Age { ms: age_ms, grows_from_ms: is_ageing.then_some(uptime_ms) });
        age_ms
    }

    fn step_ms(&self) -> u64 {
        (self.limits.deleted_topic_ms / AGE_STEPS).max(1)
    }

    /// Whether a disk will soon refuse producers, or make `log.dir.limit` delete served records.
    fn needs_room(&self, dir: &Path) -> bool {
        let Ok(volume) = Volume::read(dir) else { return false };
        let wanted = volume.min_free_bytes(self.min_free).saturating_add(2 * headroom_of(&volume));
        let is_short = volume.total_bytes > 0 && volume.free_bytes < wanted;
        is_short || volume.shortage(self.min_free).is_some()
    }
}

impl Dirs {
    fn is_expiry_due(&self) -> bool {
        let deleted = &self.deleted;
        if deleted.due_ms.load(Ordering::Acquire) <= deleted.clock.uptime_ms() {
            return true;
        }
        deleted.kept_bytes.load(Ordering::Acquire) > 0
            && self.usable().any(|dir| self.full.contains(dir) || deleted.needs_room(dir))
    }

    /// Begins a pass on a thread of its own, if one is due and none runs.
    pub(in crate::shard) fn poll_deleted_topics(self: &Arc<Self>) {
        let is_running = self.deleted.ages.try_lock().is_none();
        if is_running || !self.is_expiry_due() {
            return;
        }

        // Without a thread, the next poll does the work.
        let dirs = self.clone();
        let thread = std::thread::Builder::new().name("log-deleted".into());
        let _ = thread.spawn(move || dirs.expire_deleted_topics());
    }

    /// Waits for a running pass, and runs another one if that is due.
    pub(in crate::shard) fn expire_deleted_topics(&self) {
        let deleted = &self.deleted;
        let mut seen = deleted.ages.lock();
        if !self.is_expiry_due() {
            return;
        }

        deleted.due_ms.swap(NEVER, Ordering::AcqRel);
        let known = std::mem::take(&mut *seen);
        let mut kept_bytes = 0;
        for dir in self.usable() {
            match self.expire_in(dir, &known, &mut seen) {
                Ok(bytes) => kept_bytes += bytes,
                Err(error) => {
                    tracing::warn!("The deleted topics in {} stay for now: {error}", dir.display());
                    deleted.schedule(RETRY_MS);
                }
            }
        }
        deleted.kept_bytes.store(kept_bytes, Ordering::Release);
    }

    /// Applies the limits to one log directory. Returns the bytes that stay.
    fn expire_in(&self, dir: &Path, known: &Ages, seen: &mut Ages) -> io::Result<u64> {
        let deleted = &self.deleted;
        let mut topics = Vec::new();
        for stored in Stored::list(dir)? {
            let age_ms = deleted.update_age(dir, stored.id, known, seen);
            topics.push(Candidate { age_ms, bytes: stored.measure(), stored });
        }
        if topics.is_empty() {
            return Ok(0);
        }

        topics.sort_by_key(|one| one.age_ms);
        let budget = deleted.limits.bytes_for(dir)?.saturating_sub(measure_cuts(dir)?);
        let reasons = choose(&topics, deleted.limits, budget);

        // The oldest go first, and only until the disk has room.
        let mut kept_bytes = 0;
        for (one, reason) in topics.into_iter().zip(reasons).rev() {
            let is_in_the_way =
                one.bytes > 0 && (self.full.contains(dir) || deleted.needs_room(dir));
            match reason.or(is_in_the_way.then_some("the disk needs room")) {
                Some(why) => deleted.remove(dir, one.stored, why)?,
                None => {
                    kept_bytes += one.bytes;
                    let left_ms = deleted.limits.deleted_topic_ms - one.age_ms;
                    deleted.schedule(deleted.step_ms().min(left_ms).max(MIN_PAUSE_MS));
                }
            }
        }
        Ok(kept_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_budget_removes_no_copy() {
        const HOUR_MS: u64 = 3_600_000;
        let topics =
            [(0, 0), (HOUR_MS, 500), (HOUR_MS + 1, 60), (2 * HOUR_MS, 30), (24 * HOUR_MS, 0)].map(
                |(age_ms, bytes)| Candidate { stored: Stored::unlisted(Uuid::ZERO), age_ms, bytes },
            );
        let kept = |max_bytes| {
            let limits =
                SetAsideLimits { max_bytes, deleted_topic_ms: 24 * HOUR_MS, ..Default::default() };
            Vec::from_iter(choose(&topics, limits, 100).iter().map(Option::is_none))
        };

        assert_eq!(kept(None), [true, true, true, true, false]);
        assert_eq!(kept(Some(100)), [true, false, true, true, false]);
    }
}
