//! Which paths clients read and write most (Java: `RequestPathMetricsCollector`): a sample of the requests,
//! counted in slots of time, of which the last ones are kept and reported every few minutes.

use std::cmp::Reverse;
use std::collections::VecDeque;

use hashbrown::HashMap;
use hashbrown::hash_map::EntryRef;
use proto::zk::{OpCode, path};

use crate::config::PathStats;
use crate::session::id::JavaRandom;

use super::events::Event;

/// Names of a path that Java's reports show, whatever `maxDepth` allows.
const MAX_PATH_DEPTH: usize = 4;
/// Maximum size of the paths of one slot. A full slot still counts the paths that it has.
const MAX_BYTES: usize = 64 << 10;
/// Size of an entry without its text.
const ENTRY_BYTES: usize = 48;

const READ: usize = 0;
const WRITE: usize = 1;

type Counts = HashMap<Box<str>, u64>;

#[derive(Debug)]
struct Slot {
    number: u64,
    /// of reads and of writes
    counts: [Counts; 2],
    bytes: usize,
}

#[derive(Debug)]
pub(crate) struct TopPaths {
    settings: PathStats,
    random: JavaRandom,
    began_us: u64,
    next_report_us: u64,
    /// the oldest first; those in which nothing was counted are left out
    slots: VecDeque<Slot>,
}

/// Reads and writes as Java distinguishes them: a `sync` is a write. Java has forgotten `createTTL`.
fn read_write_index(op: OpCode) -> Option<usize> {
    Some(match op {
        OpCode::Exists
        | OpCode::GetData
        | OpCode::GetAcl
        | OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::CheckWatches
        | OpCode::RemoveWatches => READ,
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::Delete
        | OpCode::DeleteContainer
        | OpCode::SetData
        | OpCode::SetAcl
        | OpCode::Sync => WRITE,
        _ => return None,
    })
}

impl TopPaths {
    pub(crate) fn new(settings: PathStats, seed: i64, now_us: u64) -> Self {
        Self {
            settings,
            random: JavaRandom::new(seed),
            began_us: now_us,
            next_report_us: now_us.saturating_add(settings.initial_delay_us),
            slots: VecDeque::new(),
        }
    }

    /// When the next report is due.
    pub(crate) fn next_us(&self) -> u64 {
        self.next_report_us
    }

    /// A request for this path has succeeded.
    pub(crate) fn count(&mut self, op: OpCode, path: &str, now_us: u64) {
        let Some(kind) = read_write_index(op) else {
            return;
        };

        // A `sync` may ask for any text, with line breaks for the log.
        if self.random.next_fraction() >= self.settings.sample_rate || path::validate(path).is_err()
        {
            return;
        }

        let depth = self.settings.max_depth.min(MAX_PATH_DEPTH);
        let end = path.match_indices('/').nth(depth).map(|(at, _)| at);
        let path = &path[..end.unwrap_or(path.len())];
        let slot = self.current_slot(now_us);
        let full = slot.bytes + path.len() + ENTRY_BYTES > MAX_BYTES;
        match slot.counts[kind].entry_ref(path) {
            EntryRef::Occupied(mut count) => *count.get_mut() += 1,
            EntryRef::Vacant(new) if !full => {
                new.insert_with_key(path.into(), 1);
                slot.bytes += path.len() + ENTRY_BYTES;
            }
            EntryRef::Vacant(_) => {}
        }
    }

    /// The one of this moment, once those are gone whose time is over.
    fn current_slot(&mut self, now_us: u64) -> &mut Slot {
        let number = self.drop_old_slots(now_us);
        if self.slots.back().is_none_or(|slot| slot.number < number) {
            self.slots.push_back(Slot { number, counts: Default::default(), bytes: 0 });
        }
        let last = self.slots.len() - 1;
        &mut self.slots[last]
    }

    /// Drops the slots that are too old to keep. Returns the current one's number.
    fn drop_old_slots(&mut self, now_us: u64) -> u64 {
        let number = now_us.saturating_sub(self.began_us) / self.settings.slot_us;
        let oldest = number.saturating_sub(self.settings.slots);
        while self.slots.front().is_some_and(|slot| slot.number < oldest) {
            self.slots.pop_front();
        }
        number
    }

    /// The report for the operator, if it is due.
    pub(crate) fn report_if_due(&mut self, now_us: u64) -> Option<Event> {
        if now_us < self.next_report_us {
            return None;
        }
        self.next_report_us = now_us.saturating_add(self.settings.delay_us);
        self.drop_old_slots(now_us);
        Some(Event::TopPaths { reads: self.top_paths(READ), writes: self.top_paths(WRITE) })
    }

    fn top_paths(&self, kind: usize) -> Vec<(String, u64)> {
        let mut all: HashMap<&str, u64> = HashMap::new();
        for (path, count) in self.slots.iter().flat_map(|slot| &slot.counts[kind]) {
            *all.entry(path).or_default() += count;
        }
        let mut all: Vec<_> = all.into_iter().collect();
        all.sort_unstable_by_key(|&(path, count)| (Reverse(count), path));
        all.truncate(self.settings.top);
        let owned = all.into_iter().map(|(path, count)| (path.to_owned(), count));
        owned.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_of_a_slot_are_limited() {
        let settings = PathStats { sample_rate: 1.0, top: usize::MAX, ..PathStats::default() };
        let mut paths = TopPaths::new(settings, 0, 0);
        paths.count(OpCode::GetData, "/first", 0);
        for i in 0..10_000 {
            paths.count(OpCode::GetData, &format!("/n{i:04}"), 0);
        }
        paths.count(OpCode::GetData, "/first", 0);
        let top = paths.top_paths(READ);
        assert_eq!(top[0], ("/first".to_owned(), 2), "known paths go on");
        assert_eq!(top.len(), MAX_BYTES / (ENTRY_BYTES + 6));
        paths.count(OpCode::GetData, "/later", settings.slot_us);
        assert_eq!(paths.slots.len(), 2);
        assert_eq!(paths.slots[1].counts[READ].len(), 1, "the next has room");
    }
}
