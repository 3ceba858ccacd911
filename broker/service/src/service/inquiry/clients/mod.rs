//! The clients of the last day. A connection takes the lock of the list at its first request, and keeps its entry. Later
//! requests only read that entry, unless they bring a new topic, a new version or a new second.

mod removed;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};

use arc_swap::ArcSwap;
use proto::kafka::ApiKey;
use proto_page::clients::{Client, Identity, RETENTION_MS, Report};
use proto_runtime::sync::{Mutex, MutexGuard};

const MAX_CLIENTS: usize = 5000;
const EVICTED_PER_SCAN: usize = 100;
/// Bytes of a client id, a user, or a software with its version.
const MAX_NAME_BYTES: usize = 256;
/// Topics that a client writes, and topics that it reads.
const MAX_TOPICS: usize = 50;
const MAX_TOPIC_LIST_BYTES: usize = 2048;
/// Client ids whose entries one connection keeps. A proxy may send the requests of several clients.
const MAX_IDS_PER_CONNECTION: usize = 8;
/// Precision of the time of the last request.
const TIME_STEP_MS: u64 = 1000;

/// Returns the part of a name that the list keeps.
pub(crate) fn cut_name(name: &str) -> &str {
    let mut ends = (0..=name.len().min(MAX_NAME_BYTES)).rev();
    ends.find_map(|end| name.get(..end)).unwrap_or_default()
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Direction {
    Write,
    Read,
}

#[derive(Debug, Clone, Default)]
struct Topics {
    names: BTreeSet<String>,
    has_more: bool,
}

#[derive(Debug, Default)]
struct Entry {
    connections: AtomicUsize,
    /// by the broker's uptime
    last_request_ms: AtomicU64,
    has_worked: AtomicBool,
    /// bits of [`removed::to_bit`]
    removed: AtomicU32,
    /// by [`Direction`]
    topics: [ArcSwap<Topics>; 2],
}

impl Entry {
    fn is_connected(&self) -> bool {
        self.connections.load(Acquire) > 0
    }

    fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.last_request_ms.load(Acquire))
    }

    fn is_expired(&self, now_ms: u64) -> bool {
        !self.is_connected() && self.idle_ms(now_ms) >= RETENTION_MS
    }

    /// Writes only what has changed, because the connections of a client may be on different threads.
    fn note_request(&self, key: ApiKey, removed: u32, now_ms: u64) {
        if self.idle_ms(now_ms) >= TIME_STEP_MS {
            self.last_request_ms.fetch_max(now_ms, AcqRel);
        }
        if !self.has_worked.load(Acquire)
            && !matches!(key, ApiKey::Metadata | ApiKey::FindCoordinator)
        {
            self.has_worked.store(true, Release);
        }
        if removed & !self.removed.load(Acquire) != 0 {
            self.removed.fetch_or(removed, AcqRel);
        }
    }

    fn note_topic(&self, direction: Direction, topic: &str) {
        let topics = &self.topics[direction as usize];
        let known = topics.load();
        if known.has_more || known.names.contains(topic) {
            return;
        }

        topics.rcu(|known| {
            let mut next = Topics::clone(known);
            let bytes = topic.len() + next.names.iter().map(String::len).sum::<usize>();
            if next.names.len() < MAX_TOPICS && bytes <= MAX_TOPIC_LIST_BYTES {
                next.names.insert(topic.to_owned());
            } else {
                next.has_more |= !next.names.contains(topic);
            }
            next
        });
    }

    fn describe(&self, identity: Identity, now_ms: u64) -> Client {
        let [writes, reads] = self.topics.each_ref().map(ArcSwap::load_full);
        Client {
            identity,
            connections: self.connections.load(Acquire),
            idle_ms: self.idle_ms(now_ms),
            writes: writes.names.clone(),
            reads: reads.names.clone(),
            has_more_topics: writes.has_more || reads.has_more,
            has_worked: self.has_worked.load(Acquire),
            removed: removed::to_names(self.removed.load(Acquire)),
        }
    }
}

/// Counts one connection of an entry.
#[derive(Debug)]
struct EntryGuard(Arc<Entry>);

impl Drop for EntryGuard {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, AcqRel);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Key {
    identity: Identity,
    /// Connections that have used a removed version have their own entry, which expires after an upgrade of the client.
    is_old: bool,
}

#[derive(Debug, Default)]
struct List {
    entries: HashMap<Key, Arc<Entry>>,
    /// stands for all dropped clients, and expires with the last of them
    overflow: Arc<Entry>,
    dropped: usize,
    /// for a new client, and for an old one
    next_scan_ms: [u64; 2],
}

impl List {
    fn expire(&mut self, now_ms: u64) {
        self.entries.retain(|_, entry| !entry.is_expired(now_ms));
        if self.overflow.is_expired(now_ms) {
            self.dropped = 0;
        }
    }

    /// Returns whether a new entry has room. Entries with connections stay, and old clients yield only to old clients.
    fn make_room(&mut self, is_old: bool, now_ms: u64) -> bool {
        // A scan holds the lock for long, and a client may send a new id with each request.
        let next_scan_ms = &mut self.next_scan_ms[usize::from(is_old)];
        if self.entries.len() >= MAX_CLIENTS && now_ms >= *next_scan_ms {
            *next_scan_ms = now_ms + TIME_STEP_MS;
            self.expire(now_ms);
            self.evict(false, now_ms);
            if is_old {
                self.evict(true, now_ms);
            }
        }

        let has_room = self.entries.len() < MAX_CLIENTS;
        self.dropped = self.dropped.saturating_add(usize::from(!has_room));
        has_room
    }

    /// Drops the entries of one kind that have been idle longest, if the list is full.
    fn evict(&mut self, is_old: bool, now_ms: u64) {
        if self.entries.len() < MAX_CLIENTS {
            return;
        }

        let idle = self
            .entries
            .iter()
            .filter(|(key, entry)| key.is_old == is_old && !entry.is_connected());
        let mut idle = Vec::from_iter(idle.map(|(key, entry)| (entry.idle_ms(now_ms), key)));
        idle.sort_unstable_by_key(|(idle_ms, _)| *idle_ms);

        let longest = idle.into_iter().rev().take(EVICTED_PER_SCAN);
        for (idle_ms, key) in Vec::from_iter(longest.map(|(idle_ms, key)| (idle_ms, key.clone()))) {
            self.entries.remove(&key);
            self.overflow.last_request_ms.fetch_max(now_ms - idle_ms, AcqRel);
            self.dropped = self.dropped.saturating_add(1);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<List>);

impl Clients {
    fn lock(&self) -> MutexGuard<'_, List> {
        self.0.lock()
    }

    fn join(&self, key: Key, now_ms: u64) -> EntryGuard {
        let mut list = self.lock();
        if list.entries.get(&key).is_some_and(|entry| entry.is_expired(now_ms)) {
            list.entries.remove(&key);
        }

        let entry = if list.entries.contains_key(&key) || list.make_room(key.is_old, now_ms) {
            list.entries.entry(key).or_default().clone()
        } else {
            list.overflow.clone()
        };
        entry.connections.fetch_add(1, AcqRel);
        entry.last_request_ms.fetch_max(now_ms, AcqRel);
        EntryGuard(entry)
    }

    pub(crate) fn report(&self, now_ms: u64) -> Report {
        let (entries, dropped) = {
            let mut list = self.lock();
            list.expire(now_ms);
            (list.entries.clone(), list.dropped)
        };
        let clients = entries.into_iter().map(|(key, entry)| entry.describe(key.identity, now_ms));
        Report { clients: clients.collect(), dropped, uptime_ms: now_ms, ..Report::default() }
    }
}

/// One client id of a connection.
#[derive(Debug)]
struct Sender {
    client_id: Box<str>,
    is_old: bool,
    /// `None`: the list leaves this sender out
    entry: Option<EntryGuard>,
}

/// The entries of one connection. The sender of the latest request is first.
#[derive(Debug, Default)]
pub(crate) struct Senders(Vec<Sender>);

impl Senders {
    /// Calls `identify` only for a new sender. That function returns `None` for a sender that is not to be listed.
    pub(crate) fn note_request(
        &mut self,
        clients: &Clients,
        client_id: &str,
        key: ApiKey,
        version: i16,
        now_ms: u64,
        identify: impl FnOnce() -> Option<Identity>,
    ) {
        let removed = removed::to_bit(key, version);
        let is_old = removed != 0;
        let fits = |one: &Sender| *one.client_id == *client_id && (one.is_old || !is_old);
        if let Some(at) = self.0.iter().position(fits) {
            self.0.swap(0, at);
        } else {
            self.0.retain(|one| *one.client_id != *client_id);
            self.0.truncate(MAX_IDS_PER_CONNECTION - 1);
            self.0.reserve_exact(1);
            let entry = identify().map(|identity| clients.join(Key { identity, is_old }, now_ms));
            self.0.insert(0, Sender { client_id: client_id.into(), is_old, entry });
        }

        if let Some(entry) = self.latest() {
            entry.note_request(key, removed, now_ms);
        }
    }

    /// Notes a topic of the latest request.
    pub(crate) fn note_topic(&self, direction: Direction, topic: &str) {
        if let Some(entry) = self.latest() {
            entry.note_topic(direction, topic);
        }
    }

    fn latest(&self) -> Option<&Entry> {
        Some(&self.0.first()?.entry.as_ref()?.0)
    }
}
