//! Random histories: producers that replace each other, appends and markers that fail or whose answers are lost,
//! coordinators that move. A seed is a history. No transaction may be committed in one partition and aborted in another,
//! what was answered has to be so, and nothing stays open.

use std::collections::{BTreeMap, VecDeque};

use super::*;

/// A number below `n`, of a small generator (xorshift).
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

/// State of a producer in a partition.
#[derive(Debug, Default)]
struct Known {
    epoch: i16,
    coordinator_epoch: i32,
    /// the number of the transaction that is open
    open: Option<usize>,
}

/// One process; several have the same transactional id.
#[derive(Debug, Clone, Default)]
struct Client {
    producer: Option<Producer>,
    /// number and partitions of its transaction
    open: Option<(usize, Vec<TopicPartition>)>,
    decided: Option<bool>,
    asked: Option<(Token, Option<TopicPartition>)>,
}

struct History {
    chance: Chance,
    coordinator: TransactionCoordinator,
    epoch: i32,
    now: Now,
    log: Vec<Record>,
    appends: VecDeque<(AppendId, Vec<Record>)>,
    orders: Vec<Markers>,
    replies: Vec<(Token, Reply)>,
    next_token: u64,
    next_id: i64,
    partitions: BTreeMap<(TopicPartition, i64), Known>,
    /// the outcome of each transaction in its partitions, and the answer to its producer
    ends: Vec<(BTreeSet<bool>, Option<bool>)>,
    clients: Vec<Client>,
    is_healthy: bool,
}

const IDS: [&str; 2] = ["a", "b"];
const CLIENTS: usize = 4;

impl History {
    fn new(seed: u64) -> Self {
        let now = Now { mono_ms: 0, wall_ms: 1_000_000 };
        let mut coordinator = TransactionCoordinator::new(Config::default(), now);
        coordinator.set_partition_count(1);
        let mut history = Self {
            chance: Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1),
            coordinator,
            epoch: 0,
            now,
            log: Vec::new(),
            appends: VecDeque::new(),
            orders: Vec::new(),
            replies: Vec::new(),
            next_token: 0,
            next_id: 0,
            partitions: BTreeMap::new(),
            ends: Vec::new(),
            clients: vec![Client::default(); CLIENTS],
            is_healthy: false,
        };
        history.lead();
        history
    }

    fn settle(&mut self) {
        for effect in self.coordinator.effects() {
            match effect {
                Effect::Reply { token, reply } => self.replies.push((token, reply)),
                Effect::Append { id, content, .. } => match content {
                    Content::Records(records) => self.appends.push_back((id, records)),
                    other => panic!("{other:?}"),
                },
                Effect::Other(Order::Mark(markers)) => self.orders.push(markers),
                Effect::Other(Order::Log(_)) => {}
            }
        }
    }

    /// Another coordinator reads the log. What was on its way is in there, or never will be.
    fn lead(&mut self) {
        self.coordinator.unload(0);
        self.settle();
        for (_, records) in std::mem::take(&mut self.appends) {
            if self.chance.one_in(2) {
                self.log.extend(records);
            }
        }
        self.epoch += 1;
        let epoch = LeaderEpoch(self.epoch);
        self.coordinator.begin_load(0, epoch);
        let stored = self.log.iter().cloned();
        let stored = stored.map(|record| Stored::Record { record, offset: 0, producer_id: None });
        let stored = stored.collect();
        assert!(self.coordinator.load(0, epoch, stored));
        self.coordinator.finish_load(self.now, 0, epoch);
        self.settle();
    }

    fn append(&mut self) {
        let Some((id, records)) = self.appends.pop_front() else {
            return;
        };
        let fails = !self.is_healthy && self.chance.one_in(5);
        // a time that is over says nothing about the record
        if !fails || self.chance.one_in(2) {
            self.log.extend(records);
        }
        let result = if fails { Err(ErrorCode::REQUEST_TIMED_OUT) } else { Ok(0) };
        self.coordinator.appended(self.now, id, result);
        self.settle();
    }

    fn mark(&mut self) {
        if self.orders.is_empty() {
            return;
        }
        let at = self.chance.below(self.orders.len());
        let markers = self.orders.remove(at);
        let mut results = Vec::new();
        for partition in &markers.partitions {
            let (is_lost, is_answered) = if self.is_healthy {
                (false, true)
            } else {
                (self.chance.one_in(4), !self.chance.one_in(4))
            };
            let mut marked = MarkerResult::Unanswered;
            if !is_lost {
                let code = self.end_in(partition, &markers);
                if is_answered {
                    marked = MarkerResult::Answered(code);
                }
            }
            results.push((partition.clone(), marked));
        }
        self.coordinator.on_markers_written(self.now, &markers, results);
        self.settle();
    }

    fn end_in(&mut self, partition: &TopicPartition, markers: &Markers) -> ErrorCode {
        let Producer { id, epoch } = markers.producer;
        let known = self.partitions.entry((partition.clone(), id)).or_default();
        if epoch < known.epoch {
            return ErrorCode::INVALID_PRODUCER_EPOCH;
        }
        if markers.coordinator_epoch < known.coordinator_epoch {
            return ErrorCode::TRANSACTION_COORDINATOR_FENCED;
        }
        (known.epoch, known.coordinator_epoch) = (epoch, markers.coordinator_epoch);
        if let Some(number) = known.open.take() {
            self.ends[number].0.insert(markers.commit);
        }
        ErrorCode::NONE
    }

    fn write(&mut self, client: usize, partition: &TopicPartition) {
        let client = &self.clients[client];
        let (Some(producer), Some((number, _))) = (client.producer, &client.open) else {
            return;
        };
        let at = (partition.clone(), producer.id);
        let known = self.partitions.entry(at).or_default();
        if producer.epoch >= known.epoch {
            known.epoch = producer.epoch;
            assert!(known.open.is_none_or(|open| open == *number), "{known:?}");
            known.open = Some(*number);
        }
    }

    fn ask(&mut self, who: usize) {
        let id = id(IDS[who % IDS.len()]);
        let mut client = self.clients[who].clone();
        if client.asked.is_some() {
            return;
        }
        self.next_token += 1;
        let (token, now) = (Token(self.next_token), self.now);
        let mut adds = None;
        let Some(producer) = client.producer else {
            let request = InitRequest { transactional_id: id, ..init(10_000, None) };
            self.next_id += 1;
            self.coordinator.init_producer(now, token, &request, Some(self.next_id));
            return self.asked(who, client, token, None);
        };
        match (&mut client.open, client.decided) {
            (Some((_, written)), decided) if decided.is_some() || written.len() > 1 => {
                let commit = decided.unwrap_or_else(|| self.chance.one_in(2));
                client.decided = Some(commit);
                self.coordinator.end_transaction(now, token, &id, producer, commit);
            }
            _ => {
                let partition = TopicPartition::new("t", self.chance.below(4) as i32);
                let added = vec![partition.clone()];
                self.coordinator.add_partitions(now, token, &id, producer, added);
                adds = Some(partition);
            }
        }
        self.asked(who, client, token, adds);
    }

    fn asked(
        &mut self,
        who: usize,
        mut client: Client,
        token: Token,
        adds: Option<TopicPartition>,
    ) {
        client.asked = Some((token, adds));
        self.clients[who] = client;
        self.settle();
    }

    fn hear(&mut self) {
        for (token, reply) in std::mem::take(&mut self.replies) {
            let is_asker = |client: &Client| client.asked.as_ref().is_some_and(|a| a.0 == token);
            let Some(who) = self.clients.iter().position(is_asker) else {
                continue;
            };
            let (_, added) = self.clients[who].asked.take().unwrap();
            let code = match reply {
                Reply::Producer(Ok(producer)) => {
                    self.clients[who].producer = Some(producer);
                    continue;
                }
                Reply::Producer(Err(code)) | Reply::Done(code) => code,
            };
            let client = &mut self.clients[who];
            match code {
                ErrorCode::NONE => {
                    if let Some(partition) = added {
                        if client.open.is_none() {
                            client.open = Some((self.ends.len(), Vec::new()));
                            self.ends.push(Default::default());
                        }
                        if let Some((_, written)) = &mut client.open {
                            written.push(partition.clone());
                        }
                        self.write(who, &partition);
                    } else if let Some((number, _)) = client.open.take() {
                        self.ends[number].1 = client.decided.take();
                    }
                }
                ErrorCode::CONCURRENT_TRANSACTIONS
                | ErrorCode::COORDINATOR_NOT_AVAILABLE
                | ErrorCode::NOT_COORDINATOR => {}
                ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_ID_MAPPING => {
                    *client = Client::default();
                }
                other => panic!("{other}"),
            }
        }
    }

    fn pass(&mut self, ms: u64) {
        self.now.mono_ms += ms;
        self.now.wall_ms += ms as i64;
        self.coordinator.tick(self.now);
        self.settle();
    }

    fn step(&mut self) {
        match self.chance.below(40) {
            0 => self.lead(),
            1 => {
                // the process dies, and what it has asked may be done all the same
                let who = self.chance.below(CLIENTS);
                self.clients[who] = Client::default();
            }
            2..=6 => {
                let ms = 1 << self.chance.below(13);
                self.pass(ms);
            }
            7..=16 => self.append(),
            17..=26 => self.mark(),
            _ => {
                let who = self.chance.below(CLIENTS);
                self.ask(who);
            }
        }
        self.hear();
    }

    /// Stops injecting faults and starting new work.
    fn heal(&mut self) {
        self.is_healthy = true;
        for _ in 0..100 {
            while !(self.appends.is_empty() && self.orders.is_empty()) {
                self.append();
                self.mark();
                self.hear();
            }
            self.pass(1000);
        }
        // a record whose time was over may be in the log and not in the coordinator: the next one settles it
        for who in 0..IDS.len() {
            self.clients[who] = Client::default();
            self.ask(who);
            self.append();
            self.hear();
        }
    }

    fn judge(&self) {
        for (at, known) in &self.partitions {
            assert_eq!(known.open, None, "a transaction hangs in {at:?}");
        }
        for (number, (ends, acknowledged)) in self.ends.iter().enumerate() {
            assert!(ends.len() <= 1, "transaction {number} is torn");
            if let (Some(acknowledged), Some(end)) = (acknowledged, ends.first()) {
                assert_eq!(acknowledged, end, "transaction {number}");
            }
        }
    }
}

#[test]
fn transactions_are_whole_whatever_fails() {
    let (mut committed, mut aborted) = (0, 0);
    for seed in 0..300 {
        let mut history = History::new(seed);
        println!("seed {seed}");
        for _ in 0..400 {
            history.step();
        }
        history.heal();
        history.judge();
        let count_acknowledged = |commit| {
            let ends = history.ends.iter();
            ends.filter(|(_, acknowledged)| *acknowledged == Some(commit)).count()
        };
        committed += count_acknowledged(true);
        aborted += count_acknowledged(false);
        // a coordinator that reloads the log has the same state
        let before = IDS.map(|id| history.coordinator.describe(id));
        history.lead();
        assert_eq!(IDS.map(|id| history.coordinator.describe(id)), before);
    }
    assert!(committed > 100 && aborted > 100, "{committed} {aborted}");
}
