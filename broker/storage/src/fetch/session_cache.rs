//! Which fetch sessions there are, and which has to go for another. Mirrors kafka.server.FetchSessionCacheShard.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use proto_runtime::sync::Mutex;

use super::session::{NO_SESSION, Session};
use crate::limits::{Limit, LimitLog};

/// A session that was idle for this long may be evicted by any other (`MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
pub(super) const EVICTION_MS: u64 = 120_000;
/// Partitions in all sessions together, about 400 bytes each with their standing reads, and the name of a topic that is not
/// known. A client whose partitions do not fit gets no session, and lists them in every fetch.
const PARTITIONS: usize = 1_000_000;

/// Cache entry: the facts about a session that eviction needs.
#[derive(Debug)]
pub(super) struct Entry {
    session: Arc<Mutex<Session>>,
    privileged: bool,
    size: usize,
    created_ms: u64,
    used_ms: u64,
}

/// Sessions by id, and in the orders in which they have to go.
#[derive(Debug)]
pub(super) struct Cache {
    slots: usize,
    /// in all sessions, and how many there may be
    pub(super) partitions: usize,
    pub(super) most_partitions: usize,
    pub(super) entries: HashMap<i32, Entry>,
    last_used: BTreeSet<(u64, i32)>,
    /// what anyone may push out: sessions that are not new
    evictable_by_all: BTreeSet<(bool, usize, i32)>,
    /// what a follower may push out
    evictable_by_privileged: BTreeSet<(bool, usize, i32)>,
    /// sessions that had to go for others
    pub(super) evictions: u64,
    pub(super) limit_log: LimitLog,
}

impl Cache {
    pub(super) fn new(slots: usize) -> Self {
        Self {
            slots,
            partitions: 0,
            most_partitions: PARTITIONS,
            entries: HashMap::new(),
            last_used: BTreeSet::new(),
            evictable_by_all: BTreeSet::new(),
            evictable_by_privileged: BTreeSet::new(),
            evictions: 0,
            limit_log: LimitLog::default(),
        }
    }

    pub(super) fn get(&self, id: i32) -> Option<Arc<Mutex<Session>>> {
        self.entries.get(&id).map(|entry| entry.session.clone())
    }

    pub(super) fn new_id(&self, random: fn() -> i32) -> i32 {
        let mut id = random() & i32::MAX;
        while id == NO_SESSION || self.entries.contains_key(&id) {
            id = id.wrapping_add(1) & i32::MAX;
        }
        id
    }

    pub(super) fn insert(&mut self, session: Session, privileged: bool, size: usize, now_ms: u64) {
        let id = session.id;
        let entry = Entry {
            session: Arc::new(Mutex::new(session)),
            privileged,
            size,
            created_ms: now_ms,
            used_ms: now_ms,
        };
        self.entries.insert(id, entry);
        self.partitions += size;
        self.touch(id, size, now_ms);
    }

    pub(super) fn remove(&mut self, id: i32) {
        if let Some(entry) = self.entries.remove(&id) {
            self.partitions -= entry.size;
            self.last_used.remove(&(entry.used_ms, id));
            let key = (entry.privileged, entry.size, id);
            self.evictable_by_all.remove(&key);
            self.evictable_by_privileged.remove(&key);
        }
    }

    /// Records that a session was used and now has `size` partitions. Ends it and returns false if they do not fit.
    pub(super) fn touch(&mut self, id: i32, size: usize, now_ms: u64) -> bool {
        let Some(entry) = self.entries.get_mut(&id) else {
            return true;
        };

        let partitions = self.partitions - entry.size + size;
        if partitions > self.most_partitions {
            self.remove(id);
            self.report_limit(size, now_ms);
            return false;
        }

        self.partitions = partitions;
        self.last_used.remove(&(entry.used_ms, id));
        let old = (entry.privileged, entry.size, id);
        self.evictable_by_all.remove(&old);
        self.evictable_by_privileged.remove(&old);
        entry.used_ms = now_ms;
        entry.size = size;
        self.last_used.insert((now_ms, id));

        let key = (entry.privileged, size, id);
        let settled = now_ms.saturating_sub(entry.created_ms) > EVICTION_MS;
        if !entry.privileged || settled {
            self.evictable_by_privileged.insert(key);
        }
        if settled {
            self.evictable_by_all.insert(key);
        }
        true
    }

    fn report_limit(&self, size: usize, now_ms: u64) {
        let limit = Limit::FetchSessionPartitions(self.most_partitions);
        self.limit_log.report(limit, format_args!("a fetch of {size} partitions"), now_ms);
    }

    /// Makes room for one more session. Evicts an idle session first, then one of lower priority: followers rank above
    /// consumers, and many partitions above few.
    pub(super) fn make_room(&mut self, now_ms: u64, privileged: bool, size: usize) -> bool {
        if size > self.most_partitions {
            self.report_limit(size, now_ms);
            return false;
        }

        while self.partitions + size > self.most_partitions {
            let idle = |(used_ms, _): &&(u64, i32)| now_ms.saturating_sub(*used_ms) > EVICTION_MS;
            let Some(&(_, oldest)) = self.last_used.first().filter(idle) else {
                self.report_limit(size, now_ms);
                return false;
            };
            self.remove(oldest);
            self.evictions += 1;
        }

        if self.entries.len() < self.slots {
            return true;
        }
        let Some(&(used_ms, oldest)) = self.last_used.first() else {
            return false;
        };

        if now_ms.saturating_sub(used_ms) > EVICTION_MS {
            self.remove(oldest);
            self.evictions += 1;
            return true;
        }

        let evictable =
            if privileged { &self.evictable_by_privileged } else { &self.evictable_by_all };
        match evictable.first().copied() {
            Some(least) if (privileged, size, 0) >= least => {
                self.remove(least.2);
                self.evictions += 1;
                true
            }
            _ => false,
        }
    }
}
