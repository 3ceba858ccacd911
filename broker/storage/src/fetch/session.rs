//! Fetch sessions: a client names its partitions once and afterwards only what changes, and is
//! answered only with what changed (KIP-227). A request reads only the active partitions: the shards
//! report changes of the idle ones. Time and random numbers are arguments. Mirrors
//! kafka.server.FetchSession and FetchManager.
//!
//! - A session keeps its subscription, and reads only its active partitions. A partition is idle when its reader is at the end
//!   and the answer has no error. A follower also has to be in the ISR, since any fetch may add it there.
//! - Each request of a follower's session counts as a fetch of its idle partitions. The leader looks that time up when a
//!   partition changes: until then the follower has all of it.
//! - Different from Java: `TotalFetchRequestsPerSec` does not count idle partitions.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::LONGEST_TOPIC;
use broker_common::security::Principal;
use indexmap::IndexMap;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, PartitionData};
use proto::kafka::{ErrorCode, Str, Uuid};
use proto_runtime::sync::Mutex;
use slab::Slab;

use super::session_cache::Cache;
use crate::metadata::ClusterImage;
use crate::shard::{Found, Round, Slot, Subscription};

/// `FetchMetadata.INVALID_SESSION_ID`: no session.
pub const NO_SESSION: i32 = 0;
/// `FetchMetadata.INITIAL_EPOCH`: asks for a session.
const INITIAL_EPOCH: i32 = 0;
/// `FetchMetadata.FINAL_EPOCH`: wants none, and ends the one it names.
const FINAL_EPOCH: i32 = -1;
/// One partition of a fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// in the subscription of its fetch
    pub slot: Slot,
    /// `None`: the topic id is not known here
    pub topic: Option<Str>,
    pub topic_id: Uuid,
    pub partition: i32,
    pub fetch_offset: i64,
    pub max_bytes: i32,
    /// -1 where the client gives none
    pub leader_epoch: LeaderEpoch,
    /// of the record before `fetch_offset`; -1 where the client gives none
    pub last_fetched_epoch: LeaderEpoch,
    /// where a follower's log starts
    pub log_start_offset: i64,
}

impl Wanted {
    fn new(topic: Option<Str>, topic_id: Uuid, asked: &FetchPartition) -> Self {
        Self {
            slot: 0,
            topic,
            topic_id,
            partition: asked.partition,
            fetch_offset: asked.fetch_offset,
            max_bytes: asked.partition_max_bytes,
            leader_epoch: LeaderEpoch(asked.current_leader_epoch),
            last_fetched_epoch: LeaderEpoch(asked.last_fetched_epoch),
            log_start_offset: asked.log_start_offset,
        }
    }

    /// No topic can have such a name. A session does not keep it.
    fn is_impossible(&self) -> bool {
        let name = self.topic.as_deref();
        name.is_some_and(|name| name.len() > LONGEST_TOPIC)
    }

    /// By id where ids are used, else by name: an unknown name may become known.
    fn key(&self) -> Key {
        if self.topic_id.is_zero() {
            Key::Name(self.topic.clone().unwrap_or_default(), self.partition)
        } else {
            Key::Id(self.topic_id, self.partition)
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Key {
    Id(Uuid, i32),
    Name(Str, i32),
}

/// One partition with its answer.
#[derive(Debug, PartialEq)]
pub struct Answered {
    pub wanted: Wanted,
    pub data: PartitionData,
    /// as in [`Found`]
    pub is_idle: bool,
}

impl Answered {
    /// Whether the session has to read the partition again with its next request.
    fn stays_active(&self) -> bool {
        !self.is_idle || self.data.error_code != ErrorCode::NONE
    }
}

/// Everything outside of a partition that its answer depends on. A session reads all partitions again when it changes. New
/// metadata alone concerns only the topics that it changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadConditions {
    version: i16,
    isolation_level: i8,
    /// broker and the epoch of its registration
    follower: Option<(BrokerId, BrokerEpoch)>,
    rack: Str,
    metadata_generation: u64,
    /// where ACLs apply: the client, and the generation of the ACLs
    pub access: Option<(Principal, IpAddr, u64)>,
}

impl ReadConditions {
    pub fn new(version: i16, request: &FetchRequest, image: &ClusterImage) -> Self {
        Self {
            version,
            isolation_level: request.isolation_level,
            follower: follower_id(request)
                .map(|id| (id, BrokerEpoch(request.replica_state.replica_epoch))),
            rack: request.rack_id.detach(),
            metadata_generation: image.generation,
            access: None,
        }
    }

    fn follower_id(&self) -> Option<BrokerId> {
        self.follower.map(|(id, _)| id)
    }

    /// Whether topics are named by their ids.
    fn by_id(&self) -> bool {
        self.version >= 13
    }
}

/// A partition of a session: what was asked last, what was answered last.
#[derive(Debug)]
struct CachedPartition {
    wanted: Wanted,
    /// Partitions share a request's budget in this order. One that had records goes to the end.
    turn: u64,
    high_watermark: i64,
    log_start: i64,
}

impl CachedPartition {
    fn new(wanted: Wanted, turn: u64) -> Self {
        Self { wanted, turn, high_watermark: -1, log_start: -1 }
    }

    /// Remembers an answer; whether the client has to see it.
    fn record_answer(&mut self, answer: &PartitionData) -> bool {
        let mut is_new = !answer.records.is_empty() || answer.preferred_read_replica >= 0;
        if self.high_watermark != answer.high_watermark {
            self.high_watermark = answer.high_watermark;
            is_new = true;
        }
        if self.log_start != answer.log_start_offset {
            self.log_start = answer.log_start_offset;
            is_new = true;
        }

        if answer.error_code != ErrorCode::NONE || answer.diverging_epoch.end_offset >= 0 {
            // A follower takes no high watermark from such an answer, so the next one has to repeat it.
            self.high_watermark = -1;
            is_new = true;
        }
        is_new
    }
}

/// The partitions of one client.
#[derive(Debug)]
pub struct Session {
    pub(super) id: i32,
    epoch: i32,
    conditions: ReadConditions,
    slots: Slab<CachedPartition>,
    index: HashMap<Key, Slot>,
    /// The next request reads these. All others are idle.
    active: BTreeSet<Slot>,
    subscription: Arc<Subscription>,
    /// The last request has no answers here yet. If they never arrive, it is unknown which partitions are idle.
    is_unanswered: bool,
    last_turn: u64,
}

impl Session {
    /// Adds a partition, or updates what is asked of it. It becomes active.
    fn add_partition(&mut self, mut wanted: Wanted) {
        let key = wanted.key();
        let slot = *self.index.entry(key).or_insert(self.slots.vacant_key());
        wanted.slot = slot;
        self.active.insert(slot);

        if let Some(cached) = self.slots.get_mut(slot) {
            // the name of an id stays what it was when the session learnt it
            wanted.topic = cached.wanted.topic.take().or(wanted.topic);
            cached.wanted = wanted;
        } else {
            self.last_turn += 1;
            self.slots.insert(CachedPartition::new(wanted, self.last_turn));
        }
    }

    fn remove_partition(&mut self, key: &Key) -> Option<Slot> {
        let slot = self.index.remove(key)?;
        self.slots.remove(slot);
        self.active.remove(&slot);
        Some(slot)
    }

    fn activate_changed_topics(&mut self, image: &ClusterImage, seen_generation: u64) {
        for (slot, cached) in &self.slots {
            let topic = cached.wanted.topic.as_deref().unwrap_or_default();
            if !image.is_unchanged_since(topic, seen_generation) {
                self.active.insert(slot);
            }
        }
    }

    /// Begins the round of a request, and adds the partitions that are to be read to `to_read`.
    fn begin_round(
        &mut self,
        conditions: ReadConditions,
        forgotten: Vec<Slot>,
        image: &ClusterImage,
        to_read: &mut Vec<Wanted>,
    ) -> Round {
        let seen_generation = self.conditions.metadata_generation;
        self.conditions.metadata_generation = conditions.metadata_generation;
        if self.is_unanswered || self.conditions != conditions {
            self.active = self.slots.iter().map(|(slot, _)| slot).collect();
        } else if seen_generation != conditions.metadata_generation {
            self.activate_changed_topics(image, seen_generation);
        }

        self.is_unanswered = true;
        self.conditions = conditions;
        let cancelled = forgotten.into_iter().chain(self.active.iter().copied());
        let (round, changed) = self.subscription.begin_round(cancelled);
        let known = changed.into_iter().filter(|slot| self.slots.contains(*slot));
        self.active.extend(known);

        let wanted = self.active.iter().map(|slot| {
            let wanted = &mut self.slots[*slot].wanted;
            if wanted.topic.is_none() {
                wanted.topic = image.topic_name(&wanted.topic_id).cloned();
            }
            wanted.clone()
        });
        to_read.extend(wanted);
        round
    }

    /// Remembers an answer; whether it belongs into the response.
    fn record_answer(&mut self, answer: &Answered) -> bool {
        let slot = answer.wanted.slot;
        let Some(cached) = self.slots.get_mut(slot) else {
            return true;
        };

        if answer.stays_active() {
            self.active.insert(slot);
        } else {
            self.active.remove(&slot);
        };
        if !answer.data.records.is_empty() {
            self.last_turn += 1;
            cached.turn = self.last_turn;
        }
        cached.record_answer(&answer.data)
    }
}

fn next_epoch(epoch: i32) -> i32 {
    // wraps to 1: 0 and -1 have a meaning of their own
    epoch.checked_add(1).unwrap_or(1)
}

/// Session part of a fetch request.
#[derive(Debug)]
pub enum Context {
    /// the session that it names cannot be used
    Refused(ErrorCode),
    Sessionless,
    /// begins a session with what it asks for, if there is room
    Full {
        conditions: ReadConditions,
        subscription: Arc<Subscription>,
    },
    Incremental {
        session: Arc<Mutex<Session>>,
        epoch: i32,
    },
    /// continues the session with this id, and reports nothing
    Unanswered(i32),
}

impl Context {
    /// Pairs the results of a round with their partitions, in the order in which they share the budget. `read` are the
    /// partitions that the request has read, by slot.
    pub fn order_results(
        &self,
        read: Vec<Wanted>,
        mut found: Vec<(Slot, Found)>,
    ) -> Vec<(Wanted, Found)> {
        let Self::Incremental { session, epoch } = self else {
            found.sort_unstable_by_key(|(slot, _)| *slot);
            let found = found.into_iter().map(|(_, found)| found);
            return read.into_iter().zip(found).collect();
        };
        let session = session.lock();
        found.retain(|(slot, _)| session.epoch == *epoch && session.slots.contains(*slot));
        found.sort_unstable_by_key(|(slot, _)| session.slots[*slot].turn);
        let pair = |(slot, found): (Slot, Found)| (session.slots[slot].wanted.clone(), found);
        found.into_iter().map(pair).collect()
    }

    /// Leaves the session as it is, for a request that gets no answers. A new session does not begin.
    pub fn without_answers(self) -> Self {
        match self {
            Self::Incremental { session, .. } => Self::Unanswered(session.lock().id),
            Self::Full { .. } => Self::Sessionless,
            other => other,
        }
    }
}

/// A request whose session is found.
#[derive(Debug)]
pub struct BegunFetch {
    pub context: Context,
    pub round: Round,
    /// to be read, by slot
    pub wanted: Vec<Wanted>,
    /// further partitions of the session
    pub idle: usize,
}

impl BegunFetch {
    /// A fetch that names all of its partitions.
    fn full(context: impl FnOnce(&Round) -> Context, mut wanted: Vec<Wanted>) -> Self {
        let slots = wanted.iter_mut().enumerate();
        slots.for_each(|(slot, wanted)| wanted.slot = slot);
        let round = Round::first();
        Self { context: context(&round), round, wanted, idle: 0 }
    }

    fn refused(error: ErrorCode) -> Self {
        Self::full(|_| Context::Refused(error), Vec::new())
    }
}

/// The sessions' result for a fetch and its answers.
#[derive(Debug, PartialEq)]
pub struct Outcome {
    pub error: ErrorCode,
    pub session_id: i32,
    pub answers: Vec<Answered>,
}

/// All sessions of this broker.
#[derive(Debug)]
pub struct FetchSessions {
    cache: Mutex<Cache>,
    random: fn() -> i32,
}

/// Metrics of the session cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionMetrics {
    pub sessions: usize,
    pub partitions: usize,
    pub evictions: u64,
}

impl FetchSessions {
    pub fn metrics(&self) -> SessionMetrics {
        let cache = self.cache.lock();
        SessionMetrics {
            sessions: cache.entries.len(),
            partitions: cache.partitions,
            evictions: cache.evictions,
        }
    }

    /// `slots` is max.incremental.fetch.session.cache.slots.
    pub fn new(slots: usize, random: fn() -> i32) -> Self {
        Self { cache: Mutex::new(Cache::new(slots)), random }
    }

    /// Finds the session of a request, and the partitions that are to be read. Names of topics come from `image`, so that no
    /// session keeps a request's frame.
    pub fn begin(
        &self,
        now_ms: u64,
        conditions: ReadConditions,
        request: &FetchRequest,
        image: &ClusterImage,
    ) -> BegunFetch {
        let by_id = conditions.by_id();
        let mut wanted = requested_partitions(request, by_id, image);
        let id = request.session_id;
        let epoch = request.session_epoch;
        let may_stay = !wanted.iter().any(Wanted::is_impossible);
        if epoch == INITIAL_EPOCH || epoch == FINAL_EPOCH {
            if id != NO_SESSION {
                self.cache.lock().remove(id);
            }
            let context = |round: &Round| {
                if epoch == INITIAL_EPOCH && may_stay {
                    Context::Full { conditions, subscription: round.subscription().clone() }
                } else {
                    Context::Sessionless
                }
            };
            return BegunFetch::full(context, wanted);
        }

        if !may_stay {
            self.cache.lock().remove(id);
        }

        let Some(session) = self.cache.lock().get(id) else {
            return BegunFetch::refused(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        };

        let mut state = session.lock();
        // The id of an evicted session may be given again. One follower's offsets must not count as another's.
        if state.conditions.follower_id() != conditions.follower_id() {
            return BegunFetch::refused(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        if state.epoch != epoch {
            return BegunFetch::refused(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if state.conditions.by_id() != by_id {
            return BegunFetch::refused(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }

        let sessionless = (!request.forgotten_topics_data.is_empty()).then(|| wanted.clone());
        for wanted in wanted.drain(..) {
            state.add_partition(wanted);
        }

        let forgotten =
            forgotten_partitions(request, by_id).filter_map(|key| state.remove_partition(&key));
        let forgotten = forgotten.collect();
        if state.slots.is_empty() {
            drop(state);
            self.cache.lock().remove(id);
            return BegunFetch::full(|_| Context::Sessionless, sessionless.unwrap_or_default());
        }

        state.epoch = next_epoch(epoch);
        let size = state.slots.len();
        let epoch = state.epoch;
        let round = state.begin_round(conditions, forgotten, image, &mut wanted);
        drop(state);
        if !self.cache.lock().touch(id, size, now_ms) {
            return BegunFetch::refused(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }

        BegunFetch {
            context: Context::Incremental { session, epoch },
            round,
            idle: size - wanted.len(),
            wanted,
        }
    }

    /// Remembers the answers and leaves out what the client knows already.
    pub fn finish(&self, now_ms: u64, context: Context, mut answers: Vec<Answered>) -> Outcome {
        let (error, session_id) = match context {
            Context::Refused(error) => {
                answers.clear();
                (error, NO_SESSION)
            }
            Context::Sessionless => (ErrorCode::NONE, NO_SESSION),
            Context::Unanswered(id) => (ErrorCode::NONE, id),
            Context::Full { conditions, subscription } => {
                let id = self.create(now_ms, conditions, subscription, &answers);
                (ErrorCode::NONE, id)
            }
            Context::Incremental { session, epoch } => {
                let mut session = session.lock();
                if session.epoch == epoch {
                    session.is_unanswered = false;
                    answers.retain(|answer| session.record_answer(answer));
                    (ErrorCode::NONE, session.id)
                } else {
                    answers.clear();
                    (ErrorCode::INVALID_FETCH_SESSION_EPOCH, session.id)
                }
            }
        };
        Outcome { error, session_id, answers }
    }

    /// `answers` has every slot of the first request once.
    fn create(
        &self,
        now_ms: u64,
        conditions: ReadConditions,
        subscription: Arc<Subscription>,
        answers: &[Answered],
    ) -> i32 {
        let privileged = conditions.follower.is_some();
        let mut cache = self.cache.lock();
        if !cache.make_room(now_ms, privileged, answers.len()) {
            return NO_SESSION;
        }

        let id = cache.new_id(self.random);
        let cached = answers.iter().zip(1..).map(|(answer, turn)| {
            let mut cached = CachedPartition::new(answer.wanted.clone(), turn);
            cached.record_answer(&answer.data);
            (answer.wanted.slot, cached)
        });

        let keys = answers.iter().map(|one| (one.wanted.key(), one.wanted.slot));
        let active = answers.iter().filter(|answer| answer.stays_active());
        let session = Session {
            id,
            epoch: next_epoch(INITIAL_EPOCH),
            conditions,
            slots: cached.collect(),
            index: keys.collect(),
            active: active.map(|answer| answer.wanted.slot).collect(),
            subscription,
            is_unanswered: false,
            last_turn: answers.len() as u64,
        };
        cache.insert(session, privileged, answers.len(), now_ms);
        id
    }

    /// Sessions, and partitions in them, for the metrics.
    pub fn count(&self) -> (usize, usize) {
        let cache = self.cache.lock();
        (cache.entries.len(), cache.partitions)
    }
}

/// The broker that fetches to have a replica, if it is one.
pub fn follower_id(request: &FetchRequest) -> Option<BrokerId> {
    let id = request.replica_id.max(request.replica_state.replica_id);
    BrokerId(id).known()
}

fn requested_partitions(request: &FetchRequest, by_id: bool, image: &ClusterImage) -> Vec<Wanted> {
    let mut all = Vec::with_capacity(request.topics.first().map_or(0, |t| t.partitions.len()));
    for topic in &request.topics {
        let (name, id) = if by_id {
            (image.topic_name(&topic.topic_id).cloned(), topic.topic_id)
        } else {
            let known = image.topic(&topic.topic).map(|known| known.name.clone());
            (Some(known.unwrap_or_else(|| topic.topic.detach())), Uuid::ZERO)
        };
        let new = |asked| Wanted::new(name.clone(), id, asked);
        all.extend(topic.partitions.iter().map(new));
    }

    if all.len() < 2 {
        return all;
    }

    // a partition that is named again is read once
    let each: IndexMap<_, _> = all.into_iter().map(|one| (one.key(), one)).collect();
    each.into_values().collect()
}

fn forgotten_partitions(request: &FetchRequest, by_id: bool) -> impl Iterator<Item = Key> {
    request.forgotten_topics_data.iter().flat_map(move |topic| {
        topic.partitions.iter().map(move |partition| {
            if by_id {
                Key::Id(topic.topic_id, *partition)
            } else {
                Key::Name(topic.topic.clone(), *partition)
            }
        })
    })
}

#[cfg(test)]
mod tests;
