//! Random histories of a share group: two leaders that replace each other, a coordinator that moves, calls that are late or
//! lost, and resets. No acknowledged record is delivered again, no record has two holders, and no record is skipped.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use broker_cluster::coordinator::{self, AppendId, Content, Machine, Now, Stored, Token};
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::group::effect::{Config, Record, Reply};
use broker_cluster::group::share_store::LedBy;
use broker_cluster::share::{
    AckBatch, AcquireLimit, Acquired, Effect, LogBatch, LogSlice, OpenedState, PartitionKey,
    Position, SessionId, SessionRequest, ShareLeader, ShareSettings, StateCall, Ticket,
};
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::share_format::ShareState;
use proto::kafka::{ErrorCode, Uuid};

const KEY: PartitionKey = PartitionKey { topic_id: Uuid([1; 16]), partition: 0 };
const SETTINGS: ShareSettings = ShareSettings {
    lock_duration_ms: 3000,
    delivery_count_limit: 4,
    max_record_locks: 20,
    may_renew: true,
};
const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// A small generator (xorshift).
struct Chance(u64);

impl Chance {
    fn below(&mut self, n: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) as usize % n
    }

    fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }
}

/// A read or a write on its way. `leader` is `None` once its sender has stopped waiting.
struct Call {
    leader: Option<usize>,
    call: StateCall,
    write: Option<OpenedState>,
    result: Result<Option<OpenedState>, ErrorCode>,
}

enum Awaited {
    Records {
        member: usize,
        acquired: Vec<Acquired>,
        /// one of them was acknowledged before it was acquired
        is_repeated: bool,
    },
    Acks {
        ended: Vec<i64>,
        resets: usize,
    },
}

#[derive(Default)]
struct Member {
    session: Option<(usize, SessionId)>,
    held: BTreeSet<i64>,
}

struct World {
    chance: Chance,
    now_ms: u64,
    /// no faults, and members accept all records
    is_calm: bool,
    log: Vec<LogBatch>,
    log_end: i64,
    leaders: [(ShareLeader, LeaderEpoch); 2],
    members: [Member; 3],
    awaited: HashMap<(usize, Ticket), Awaited>,
    requests: Vec<Call>,
    deciding: BTreeMap<Token, Call>,
    answers: Vec<Call>,
    coordinator: GroupCoordinator,
    appends: VecDeque<(AppendId, Vec<Record>)>,
    offsets_log: Vec<Record>,
    last_token: u64,
    resets: usize,
    /// The following fields count since the last reset, which was to this offset.
    first_offset: i64,
    acknowledged: BTreeSet<i64>,
    /// offsets that a member has tried to accept or reject
    finished: BTreeSet<i64>,
    deliveries: HashMap<i64, u8>,
    /// by leader and offset: the member, and the earliest end of its lock
    locks: HashMap<(usize, i64), (usize, u64)>,
    confirmed_acks: usize,
}

fn at() -> TopicPartition {
    TopicPartition::new("t", 0)
}

fn load_coordinator(log: &[Record], seed: u64) -> GroupCoordinator {
    let mut ids = seed..;
    let random_id = Box::new(move || ids.next().unwrap().to_string());
    let mut coordinator = GroupCoordinator::new(Config::default(), Now::default(), random_id);
    coordinator.set_partition_count(1);
    coordinator.begin_load(0, LeaderEpoch(0));
    let records = log.iter().zip(0..);
    let stored = records.map(|(record, offset)| Stored::Record {
        record: record.clone(),
        offset,
        producer_id: None,
    });
    coordinator.load(0, LeaderEpoch(0), stored.collect());
    coordinator.finish_load(Now::default(), 0, LeaderEpoch(0));
    coordinator
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self {
            chance: Chance(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1),
            now_ms: 0,
            is_calm: false,
            log: Vec::new(),
            log_end: 0,
            leaders: [1, 0].map(|epoch| (ShareLeader::new(10), LeaderEpoch(epoch))),
            members: Default::default(),
            awaited: HashMap::new(),
            requests: Vec::new(),
            deciding: BTreeMap::new(),
            answers: Vec::new(),
            coordinator: load_coordinator(&[], 0),
            appends: VecDeque::new(),
            offsets_log: Vec::new(),
            last_token: 0,
            resets: 0,
            first_offset: 0,
            acknowledged: BTreeSet::new(),
            finished: BTreeSet::new(),
            deliveries: HashMap::new(),
            locks: HashMap::new(),
            confirmed_acks: 0,
        };
        world.reset(Some(0));
        world
    }

    fn current_leader(&self) -> usize {
        usize::from(self.leaders[1].1 > self.leaders[0].1)
    }

    fn is_unlucky(&mut self, n: usize) -> bool {
        !self.is_calm && self.chance.one_in(n)
    }

    fn step(&mut self) {
        let member = self.chance.below(MEMBERS.len());
        match self.chance.below(20) {
            0 if !self.is_calm => self.produce(),
            1 => {
                let longest = if self.is_unlucky(30) { 12_000 } else { 60 };
                self.now_ms += self.chance.below(longest) as u64;
                for (leader, _) in &mut self.leaders {
                    leader.tick(self.now_ms);
                }
            }
            2..=4 => self.fetch(member),
            5..=7 => self.acknowledge(member),
            8..=11 => self.deliver_request(),
            12..=15 => self.finish_append(),
            16..=18 => self.deliver_answer(),
            _ if self.is_unlucky(4) => self.inject_fault(member),
            _ => {}
        }
        self.apply_effects();
    }

    fn produce(&mut self) {
        let gap = if self.chance.one_in(8) { 50 } else { 0 };
        let first = self.log_end + gap;
        self.log_end = first + 1 + self.chance.below(5) as i64;
        self.log.push(LogBatch {
            offsets: first..self.log_end,
            is_deliverable: !self.chance.one_in(6),
        });
    }

    fn inject_fault(&mut self, member: usize) {
        let leader = self.chance.below(2);
        match self.chance.below(8) {
            // the former leader does not learn of it
            0 | 1 => self.leaders[leader].1.0 = self.leaders[self.current_leader()].1.0 + 1,
            2 => self.leaders[leader].0.retain_led(|_| false),
            3 => self.move_coordinator(),
            4 => {
                let offset = self.chance.below(self.log_end as usize + 1) as i64;
                let is_deleted = self.chance.one_in(3);
                self.reset((!is_deleted).then_some(offset));
            }
            _ => self.disconnect(member),
        }
    }

    fn disconnect(&mut self, member: usize) {
        if let Some((leader, _)) = std::mem::take(&mut self.members[member]).session {
            (self.leaders[leader].0).on_disconnect(self.now_ms, member as u64);
            self.locks.retain(|_, (holder, _)| *holder != member);
        }
    }

    fn next_token(&mut self) -> Token {
        self.last_token += 1;
        Token(self.last_token)
    }

    /// Resets the group, or deletes it and creates it again without a start offset.
    fn reset(&mut self, offset: Option<i64>) {
        let (now, was_calm) = (Now::default(), std::mem::replace(&mut self.is_calm, true));
        if offset.is_none() {
            let token = self.next_token();
            self.coordinator.delete_group(now, token, "g");
        }
        let offsets = Vec::from_iter(offset.map(|offset| (at(), KEY.topic_id, offset)));
        let token = self.next_token();
        (self.coordinator).reset_share_states(now, token, "g", &offsets);
        self.apply_effects();
        while !self.appends.is_empty() {
            self.finish_append();
            self.apply_effects();
        }
        (self.is_calm, self.first_offset) = (was_calm, offset.unwrap_or(0));
        self.resets += 1;
        self.acknowledged.clear();
        self.finished.clear();
        self.deliveries.clear();
    }

    fn move_coordinator(&mut self) {
        let kept = self.chance.below(self.appends.len() + 1);
        let appended = self.appends.drain(..).take(kept);
        (self.offsets_log).extend(appended.flat_map(|(_, records)| records));
        for (_, mut call) in std::mem::take(&mut self.deciding) {
            call.result = Err(ErrorCode::NOT_COORDINATOR);
            self.answers.push(call);
        }
        let first_id = self.next_token().0 << 32;
        self.coordinator = load_coordinator(&self.offsets_log, first_id);
    }

    fn fetch(&mut self, member: usize) {
        let current = self.current_leader();
        let session = self.members[member].session.as_ref();
        if session.is_some_and(|(leader, _)| *leader != current) && self.chance.one_in(10) {
            self.disconnect(member);
        }
        let (leader, id) = self.members[member].session.get_or_insert_with(|| {
            let request = SessionRequest {
                group: "g",
                member: MEMBERS[member],
                epoch: 0,
                connection: member as u64,
                added: &[KEY],
                forgotten: &[],
                settings: SETTINGS,
            };
            let begun = self.leaders[current].0.begin(self.now_ms, request);
            (current, begun.unwrap())
        });
        let (machine, epoch) = &mut self.leaders[*leader];
        let offset = match machine.position(self.now_ms, id, KEY, *epoch).unwrap() {
            Position::At(offset) => offset,
            Position::WithoutStart => return machine.set_start(self.now_ms, id, KEY, 0),
            _ => return,
        };
        let batches = self.log.iter().filter(|batch| batch.offsets.end > offset);
        let batches: Vec<_> = batches.take(1 + self.chance.below(6)).cloned().collect();
        let slice = LogSlice {
            log_start: 0,
            offsets: offset..batches.last().map_or(offset, |batch| batch.offsets.end),
            batches,
        };
        let limit = AcquireLimit {
            max_records: 1 + self.chance.below(10) as i64,
            is_exact: self.chance.one_in(2),
        };
        if let Some((acquired, ticket)) = machine.acquire(self.now_ms, id, KEY, &slice, limit) {
            let offsets: Vec<i64> = acquired.iter().flat_map(|a| a.offsets.clone()).collect();
            assert!(!limit.is_exact || offsets.len() as i64 <= limit.max_records);
            let has = |batch: &LogBatch, at| batch.is_deliverable && batch.offsets.contains(at);
            assert!((offsets.iter()).all(|at| slice.batches.iter().any(|batch| has(batch, at))));
            let awaited = Awaited::Records {
                member,
                is_repeated: offsets.iter().any(|at| self.acknowledged.contains(at)),
                acquired,
            };
            self.awaited.insert((*leader, ticket), awaited);
        }
    }

    fn acknowledge(&mut self, member: usize) {
        let Some((leader, id)) = self.members[member].session.clone() else {
            return;
        };
        let (mut batches, mut ended) = (Vec::<AckBatch>::new(), Vec::new());
        for offset in self.members[member].held.clone() {
            let kind =
                if self.is_unlucky(2) { 1 + self.chance.below(4) as i8 } else { AckBatch::ACCEPT };
            if self.is_unlucky(5) {
                continue;
            }
            if kind != AckBatch::RENEW {
                self.members[member].held.remove(&offset);
                (self.locks).retain(|at, (holder, _)| (*at, *holder) != ((leader, offset), member));
            }
            if kind == AckBatch::ACCEPT || kind == AckBatch::REJECT {
                ended.push(offset);
            }
            match batches.last_mut() {
                Some(last) if last.last_offset + 1 == offset => {
                    last.last_offset = offset;
                    last.types.push(kind);
                }
                _ => batches.push(AckBatch {
                    first_offset: offset,
                    last_offset: offset,
                    types: vec![kind],
                }),
            }
        }
        let machine = &mut self.leaders[leader].0;
        if batches.is_empty() {
            return;
        }
        if let Ok(ticket) = machine.acknowledge(self.now_ms, &id, KEY, &batches) {
            machine.confirm(self.now_ms, &id, ticket);
            self.finished.extend(&ended);
            let resets = self.resets;
            (self.awaited).insert((leader, ticket), Awaited::Acks { ended, resets });
        }
    }

    fn deliver_request(&mut self) {
        if self.requests.is_empty() {
            return;
        }
        let index = self.chance.below(self.requests.len());
        // a request whose sender has given up arrives much later
        if self.requests[index].leader.is_none() && !self.chance.one_in(20) {
            return;
        }
        if self.is_unlucky(25) {
            let late = &mut self.requests[index];
            return self.answers.push(Call {
                leader: late.leader.take(),
                call: late.call.clone(),
                write: late.write.clone(),
                result: Err(ErrorCode::REQUEST_TIMED_OUT),
            });
        }
        let (mut call, token) = (self.requests.swap_remove(index), self.next_token());
        let led = LedBy { at: at(), topic_id: KEY.topic_id, leader_epoch: call.call.leader_epoch };
        let (coordinator, now) = (&mut self.coordinator, Now::default());
        call.result = match call.write.clone() {
            Some(new) => {
                let results = coordinator.write_share_states(now, token, "g", vec![(led, new)]);
                results[0].map(|()| None)
            }
            None => (coordinator.read_share_states(now, token, "g", &[led])).remove(0).map(Some),
        };
        self.deciding.insert(token, call);
        self.check_nothing_is_skipped();
    }

    fn finish_append(&mut self) {
        let Some((id, records)) = self.appends.pop_front() else {
            return;
        };
        let mut result = Ok(self.offsets_log.len() as i64);
        if self.is_unlucky(30) {
            result = Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }
        if result.is_ok() || self.chance.one_in(2) {
            self.offsets_log.extend(records);
        }
        self.coordinator.appended(Now::default(), id, result);
    }

    fn deliver_answer(&mut self) {
        if self.answers.is_empty() {
            return;
        }
        let index = self.chance.below(self.answers.len());
        let mut answer = self.answers.swap_remove(index);
        if self.is_unlucky(30) {
            answer.result = Err(ErrorCode::NETWORK_EXCEPTION);
        }
        let Some(leader) = answer.leader else { return };
        let (machine, call) = (&mut self.leaders[leader].0, &answer.call);
        match answer.write {
            Some(_) => machine.on_written(self.now_ms, call, answer.result.map(drop)),
            None => machine.on_read(self.now_ms, call, answer.result.map(Option::unwrap)),
        }
    }

    fn apply_effects(&mut self) {
        for effect in self.coordinator.effects() {
            match effect {
                coordinator::Effect::Append { id, content: Content::Records(records), .. } => {
                    self.appends.push_back((id, records))
                }
                coordinator::Effect::Reply { token, reply } => {
                    if let Some(mut call) = self.deciding.remove(&token) {
                        if reply != Reply::ShareStates(ErrorCode::NONE) {
                            call.result = Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
                        }
                        self.answers.push(call);
                    }
                }
                _ => {}
            }
        }
        for leader in 0..2 {
            for effect in self.leaders[leader].0.effects() {
                let (call, write) = match effect {
                    Effect::Read(call) => (call, None),
                    Effect::Write(call, new) => (call, Some(new)),
                    Effect::Confirmed(ticket, result) => {
                        let awaited = self.awaited.remove(&(leader, ticket)).unwrap();
                        if result.is_ok() {
                            self.on_confirmed(leader, awaited);
                        }
                        continue;
                    }
                    Effect::Wake(_) => continue,
                };
                if write.is_none() {
                    // a leader that reads may have lost its locks
                    self.locks.retain(|(at, _), _| *at != leader);
                }
                self.requests.push(Call { leader: Some(leader), call, write, result: Ok(None) });
            }
        }
    }

    fn on_confirmed(&mut self, leader: usize, awaited: Awaited) {
        match awaited {
            Awaited::Acks { ended, resets } if resets == self.resets => {
                self.confirmed_acks += ended.len();
                self.acknowledged.extend(ended);
            }
            Awaited::Acks { .. } => {}
            Awaited::Records { member, acquired, is_repeated } => {
                assert!(!is_repeated, "{acquired:?} has an acknowledged record");
                for one in acquired {
                    assert!(one.delivery_count <= SETTINGS.delivery_count_limit);
                    for offset in one.offsets {
                        let lock = (member, self.now_ms + SETTINGS.lock_duration_ms);
                        let former = self.locks.insert((leader, offset), lock);
                        let is_free = former.is_none_or(|(_, until_ms)| until_ms <= self.now_ms);
                        assert!(is_free, "offset {offset} has two holders");
                        self.members[member].held.insert(offset);
                        let count = self.deliveries.entry(offset).or_default();
                        *count = count.saturating_add(1);
                    }
                }
            }
        }
    }

    fn stored_state(&self) -> ShareState {
        let states = (self.coordinator).describe_share_states("g", |_| KEY.topic_id);
        let last = states.unwrap().pop();
        last.map_or(ShareState::WITHOUT_START, |(_, _, state)| state)
    }

    fn check_nothing_is_skipped(&self) {
        let state = self.stored_state();
        let (mut ended, mut at) = (Vec::new(), state.start_offset);
        ended.push(self.first_offset..at);
        for run in state.runs {
            ended.extend(run.delivery_count.is_none().then_some(at..at + run.len));
            at += run.len;
        }
        let deliverable = self.log.iter().filter(|batch| batch.is_deliverable);
        for offset in deliverable.flat_map(|batch| batch.offsets.clone()) {
            let is_done = !ended.iter().any(|range| range.contains(&offset))
                || self.finished.contains(&offset)
                || self.deliveries.get(&offset) >= Some(&SETTINGS.delivery_count_limit);
            assert!(is_done, "offset {offset} was skipped");
        }
    }
}

/// Returns the number of records whose acknowledgement succeeded despite the faults.
fn run_history(seed: u64) -> usize {
    let mut world = World::new(seed);
    (0..1500).for_each(|_| world.step());
    let confirmed_acks = world.confirmed_acks;
    world.is_calm = true;
    let mut steps = 0..200_000;
    while world.stored_state().start_offset != world.log_end {
        assert!(steps.next().is_some(), "the queue does not drain");
        world.step();
    }
    (0..MEMBERS.len()).for_each(|member| world.disconnect(member));
    while !world.leaders.iter().all(|(leader, _)| leader.is_empty()) {
        assert!(steps.next().is_some(), "a leader keeps its memory");
        world.now_ms += 500;
        (world.leaders.iter_mut()).for_each(|(leader, _)| leader.tick(world.now_ms));
        for step in [World::deliver_request, World::finish_append, World::deliver_answer] {
            step(&mut world);
            world.apply_effects();
        }
    }
    assert!(world.awaited.is_empty(), "a ticket has no outcome");
    confirmed_acks
}

fn run_histories(count: u64) {
    if let Ok(seed) = std::env::var("TEST_SEED") {
        run_history(seed.parse().unwrap());
        return;
    }
    let run = |seed| {
        let result = std::panic::catch_unwind(|| run_history(seed));
        result.unwrap_or_else(|_| panic!("TEST_SEED={seed}"))
    };
    let confirmed_acks: usize = (0..count).map(run).sum();
    assert!(confirmed_acks as u64 > 20 * count, "{confirmed_acks}");
}

#[test]
fn random_histories_repeat_and_skip_no_record() {
    run_histories(100);
}

#[test]
#[ignore = "further seeds"]
fn many_random_histories_repeat_and_skip_no_record() {
    run_histories(3000);
}
