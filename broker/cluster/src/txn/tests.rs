//! The transaction coordinator in simulated time.

mod histories;

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::coordinator::TransactionCoordinator;
use super::effect::*;
use super::state::{Record, Status};
use crate::coordinator::{Machine, Stored};

const NEW: Option<i64> = Some(7);

struct World {
    coordinator: TransactionCoordinator,
    now: Now,
    next_token: u64,
    replies: Vec<(Token, Reply)>,
    log: Vec<Record>,
    /// what all appends come to
    fails: Option<ErrorCode>,
    /// what markers come to; `None`: they stay in `orders`
    marks: Option<MarkerResult>,
    orders: Vec<Markers>,
}

fn id(name: &str) -> Arc<str> {
    name.into()
}

fn partitions(count: i32) -> Vec<TopicPartition> {
    (0..count).map(|n| TopicPartition::new("t", n)).collect()
}

fn init(timeout_ms: i32, goes_on: Option<Producer>) -> InitRequest {
    InitRequest { transactional_id: id("a"), timeout_ms, goes_on }
}

impl World {
    fn new() -> Self {
        let now = Now { mono_ms: 1000, wall_ms: 1_000_000 };
        let mut coordinator = TransactionCoordinator::new(Config::default(), now);
        coordinator.set_partition_count(1);
        coordinator.begin_load(0, LeaderEpoch(5));
        coordinator.finish_load(now, 0, LeaderEpoch(5));
        Self {
            coordinator,
            now,
            next_token: 0,
            replies: Vec::new(),
            log: Vec::new(),
            fails: None,
            marks: Some(MarkerResult::Answered(ErrorCode::NONE)),
            orders: Vec::new(),
        }
    }

    fn settle(&mut self) {
        loop {
            let effects = self.coordinator.effects();
            if effects.is_empty() {
                return;
            }
            for effect in effects {
                match effect {
                    Effect::Reply { token, reply } => self.replies.push((token, reply)),
                    Effect::Append { id, content, .. } => {
                        let Content::Records(records) = content else {
                            panic!("{content:?}");
                        };
                        let result = self.fails.map_or(Ok(self.log.len() as i64), Err);
                        if result.is_ok() {
                            self.log.extend(records);
                        }
                        self.coordinator.appended(self.now, id, result);
                    }
                    Effect::Other(Order::Log(_)) => {}
                    Effect::Other(Order::Mark(markers)) => match self.marks {
                        Some(marked) => self.mark(&markers, marked),
                        None => self.orders.push(markers),
                    },
                }
            }
        }
    }

    fn mark(&mut self, markers: &Markers, marked: MarkerResult) {
        let results = markers.partitions.iter().map(|at| (at.clone(), marked));
        let results = results.collect();
        self.coordinator.on_markers_written(self.now, markers, results);
    }

    fn wait(&mut self, ms: u64) {
        let until = self.now.mono_ms + ms;
        while let Some(due) = self.coordinator.next_deadline_ms().filter(|d| *d <= until) {
            self.now.wall_ms += (due - self.now.mono_ms) as i64;
            self.now.mono_ms = due;
            self.coordinator.tick(self.now);
            self.settle();
        }
        self.now.wall_ms += (until - self.now.mono_ms) as i64;
        self.now.mono_ms = until;
    }

    fn call(&mut self, call: impl FnOnce(&mut TransactionCoordinator, Now, Token)) -> Reply {
        self.next_token += 1;
        let token = Token(self.next_token);
        call(&mut self.coordinator, self.now, token);
        self.settle();
        let at = self.replies.iter().position(|(t, _)| *t == token);
        self.replies.remove(at.expect("a reply")).1
    }

    fn init_with(
        &mut self,
        request: &InitRequest,
        new_id: Option<i64>,
    ) -> Result<Producer, ErrorCode> {
        match self.call(|c, now, token| c.init_producer(now, token, request, new_id)) {
            Reply::Producer(producer) => producer,
            other => panic!("{other:?}"),
        }
    }

    fn init(&mut self, goes_on: Option<Producer>) -> Result<Producer, ErrorCode> {
        self.init_with(&init(60_000, goes_on), NEW)
    }

    fn add(&mut self, producer: Producer, count: i32) -> ErrorCode {
        let added = partitions(count);
        match self.call(|c, now, token| c.add_partitions(now, token, &id("a"), producer, added)) {
            Reply::Done(code) => code,
            other @ Reply::Producer(_) => panic!("{other:?}"),
        }
    }

    fn end(&mut self, producer: Producer, commit: bool) -> ErrorCode {
        match self.call(|c, now, token| c.end_transaction(now, token, &id("a"), producer, commit)) {
            Reply::Done(code) => code,
            other @ Reply::Producer(_) => panic!("{other:?}"),
        }
    }

    fn status(&self) -> &'static str {
        self.coordinator.describe("a").unwrap().status
    }

    fn written(&self) -> Vec<Status> {
        let states = self.log.iter().map(|record| record.state.as_ref().unwrap());
        states.map(|state| state.status).collect()
    }

    /// Another broker takes over, and this one again.
    fn move_away_and_back(&mut self, epoch: i32) {
        self.coordinator.unload(0);
        self.settle();
        let epoch = LeaderEpoch(epoch);
        self.coordinator.begin_load(0, epoch);
        let log = self.log.iter().cloned();
        let stored =
            log.map(|record| Stored::Record { record, offset: 0, producer_id: None }).collect();
        assert!(self.coordinator.load(0, epoch, stored));
        self.coordinator.finish_load(self.now, 0, epoch);
        self.settle();
    }
}

#[test]
fn a_transaction_from_its_first_partition_to_its_end() {
    use Status::*;
    for (commit, ends) in
        [(true, [PrepareCommit, CompleteCommit]), (false, [PrepareAbort, CompleteAbort])]
    {
        let mut w = World::new();
        let producer = w.init(None).unwrap();
        assert_eq!(producer, Producer { id: 7, epoch: 0 });
        assert_eq!(w.end(producer, commit), ErrorCode::INVALID_TXN_STATE);
        assert_eq!(w.add(producer, 2), ErrorCode::NONE);
        assert_eq!(w.add(producer, 1), ErrorCode::NONE, "it is there already");
        assert_eq!(w.add(producer, 3), ErrorCode::NONE);
        let found = w.coordinator.describe("a").unwrap();
        assert_eq!((found.status, found.partitions), ("Ongoing", partitions(3)));
        w.marks = None;
        assert_eq!(w.end(producer, commit), ErrorCode::NONE);
        let markers = w.orders.remove(0);
        assert_eq!((markers.commit, markers.coordinator_epoch), (commit, 5));
        assert_eq!(markers.partitions, partitions(3));
        let busy = ErrorCode::CONCURRENT_TRANSACTIONS;
        assert_eq!(w.end(producer, commit), busy);
        assert_eq!(w.init(None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
        w.mark(&markers, MarkerResult::Answered(ErrorCode::NONE));
        w.settle();
        assert_eq!(w.written(), [&[Empty, Ongoing, Ongoing][..], &ends].concat());
        assert_eq!(w.end(producer, commit), ErrorCode::NONE, "asked again");
        assert_eq!(w.end(producer, !commit), ErrorCode::INVALID_TXN_STATE);
        assert_eq!(w.add(producer, 1), ErrorCode::NONE, "the next one");
        assert_eq!(w.status(), "Ongoing");
    }
}

#[test]
fn the_next_transaction_waits_for_the_end_of_the_last() {
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    w.add(producer, 1);
    w.marks = None;
    w.end(producer, true);
    let markers = w.orders.remove(0);
    let add = |w: &mut World, token| {
        let (now, added) = (w.now, partitions(1));
        w.coordinator.add_partitions(now, Token(token), &id("a"), producer, added);
        w.settle();
    };
    let busy = Reply::Done(ErrorCode::CONCURRENT_TRANSACTIONS);
    add(&mut w, 100);
    add(&mut w, 101);
    assert_eq!(w.replies, [(Token(101), busy)], "one at a time");
    w.replies.clear();
    w.wait(1000);
    assert_eq!(w.replies, [(Token(100), busy)], "not for ever");
    w.replies.clear();
    add(&mut w, 102);
    assert!(w.replies.is_empty());
    w.mark(&markers, MarkerResult::Answered(ErrorCode::NONE));
    w.settle();
    assert_eq!(w.replies, [(Token(102), Reply::Done(ErrorCode::NONE))]);
    assert_eq!(w.status(), "Ongoing");
    w.end(producer, true);
    add(&mut w, 103);
    w.replies.clear();
    w.coordinator.unload(0);
    w.settle();
    let moved = Reply::Done(ErrorCode::NOT_COORDINATOR);
    assert_eq!(w.replies, [(Token(103), moved)]);
}

#[test]
fn only_the_producer_of_a_transactional_id_may_use_it() {
    let mut w = World::new();
    let old = w.init(None).unwrap();
    let producer = w.init(None).unwrap();
    assert_eq!(producer, Producer { id: 7, epoch: 1 });
    let stranger = Producer { id: 8, epoch: 1 };
    for (who, code) in
        [(old, ErrorCode::PRODUCER_FENCED), (stranger, ErrorCode::INVALID_PRODUCER_ID_MAPPING)]
    {
        assert_eq!((w.add(who, 1), w.end(who, true)), (code, code));
        let verified = w.coordinator.verify_partitions("a", who, &partitions(1));
        assert_eq!(verified, Err(code));
    }
    let none = w.coordinator.verify_partitions("b", old, &partitions(1));
    assert_eq!(none, Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
    w.add(producer, 1);
    let verified = w.coordinator.verify_partitions("a", producer, &partitions(2));
    let codes = vec![ErrorCode::NONE, ErrorCode::TRANSACTION_ABORTABLE];
    assert_eq!(verified, Ok(codes));
}

#[test]
fn a_new_producer_aborts_what_the_one_before_has_begun() {
    let mut w = World::new();
    let old = w.init(None).unwrap();
    w.add(old, 2);
    assert_eq!(w.init(None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(w.status(), "CompleteAbort");
    assert_eq!(w.end(old, true), ErrorCode::PRODUCER_FENCED);
    let new = w.init(None).unwrap();
    assert_eq!(new, Producer { id: 7, epoch: 2 });
}

#[test]
fn producer_can_bump_its_own_epoch() {
    let mut w = World::new();
    let first = w.init(None).unwrap();
    let second = w.init(Some(first)).unwrap();
    assert_eq!(second.epoch, 1);
    assert_eq!(w.init(Some(first)), Ok(second), "the answer was lost");
    assert_eq!(w.init(Some(first)), Ok(second), "and again");
    let other = w.init(None).unwrap();
    assert_eq!(w.init(Some(second)), Err(ErrorCode::PRODUCER_FENCED));
    w.add(other, 1);
    // it must not abort what its successor does
    assert_eq!(w.init(Some(second)), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(w.status(), "Ongoing");
    assert_eq!(w.init(Some(other)), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(w.status(), "CompleteAbort");
}

#[test]
fn after_the_last_epoch_there_is_a_new_id() {
    for goes_on in [false, true] {
        let mut w = World::new();
        let mut last = w.init(None).unwrap();
        // the last one of all is for fencing
        for _ in 1..i16::MAX {
            last = w.init(None).unwrap();
        }
        assert_eq!(last.epoch, i16::MAX - 1);
        let request = init(60_000, goes_on.then_some(last));
        assert!(w.coordinator.needs_producer_id(&request));
        let none = w.init_with(&request, None);
        assert_eq!(none, Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
        let new = Producer { id: 9, epoch: 0 };
        assert_eq!(w.init_with(&request, Some(9)), Ok(new));
        assert_eq!(w.end(last, true), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        if goes_on {
            assert_eq!(w.init(Some(last)), Ok(new), "the answer was lost");
        }
        assert!(!w.coordinator.needs_producer_id(&request));
    }
}

#[test]
fn markers_are_sent_until_each_partition_has_one() {
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    w.add(producer, 4);
    w.marks = None;
    w.end(producer, true);
    let first = w.orders.remove(0);
    let codes = [
        ErrorCode::NONE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        ErrorCode::INVALID_PRODUCER_EPOCH,
    ];
    let results = partitions(4).into_iter();
    let results = results.zip(codes.map(MarkerResult::Answered)).collect();
    w.coordinator.on_markers_written(w.now, &first, results);
    w.settle();
    assert!(w.orders.is_empty(), "not at once");
    w.wait(1000);
    assert_eq!(w.orders.len(), 1);
    let mut markers = w.orders.remove(0);
    assert_eq!(markers.partitions, partitions(3)[1..]);
    // a coordinator that has just taken over may not know the topic yet
    for _ in 0..100 {
        w.mark(&markers, MarkerResult::NoPartition);
        w.settle();
        w.wait(1000);
        match w.orders.pop() {
            Some(next) => markers = next,
            None => break,
        }
    }
    assert_eq!(w.status(), "CompleteCommit");
    assert!(w.now.mono_ms < 10_000);
}

#[test]
fn failed_append_leaves_txn_state_unchanged() {
    let mut w = World::new();
    let lost = ErrorCode::COORDINATOR_NOT_AVAILABLE;
    w.fails = Some(ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(w.init(None), Err(lost));
    let nothing = w.coordinator.describe("a").unwrap_err();
    assert_eq!(nothing, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    w.fails = None;
    let producer = w.init(None).unwrap();
    w.fails = Some(ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(w.add(producer, 1), lost);
    w.fails = None;
    w.add(producer, 1);
    w.fails = Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(w.end(producer, true), ErrorCode::NOT_COORDINATOR);
    assert_eq!(w.status(), "Ongoing");
    // the epoch that fences is used up once, however often it cannot be written
    for _ in 0..3 {
        assert_eq!(w.init(None), Err(ErrorCode::NOT_COORDINATOR));
        assert_eq!(w.end(producer, true), ErrorCode::PRODUCER_FENCED);
    }
    w.fails = None;
    assert_eq!(w.init(None), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(w.init(None).unwrap().epoch, 2);
    // the last record of a transaction is tried until it is there
    let producer = w.init(None).unwrap();
    w.add(producer, 1);
    w.marks = None;
    w.end(producer, true);
    w.fails = Some(ErrorCode::NOT_ENOUGH_REPLICAS);
    let markers = w.orders.remove(0);
    w.mark(&markers, MarkerResult::Answered(ErrorCode::NONE));
    w.settle();
    w.wait(5000);
    assert_eq!(w.status(), "PrepareCommit");
    w.fails = None;
    w.wait(1000);
    assert_eq!(w.status(), "CompleteCommit");
}

#[test]
fn the_next_coordinator_ends_what_was_decided() {
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    w.add(producer, 2);
    w.marks = None;
    w.end(producer, true);
    let of_the_first = w.orders.remove(0);
    w.move_away_and_back(8);
    let markers = w.orders.remove(0);
    assert_eq!((markers.commit, markers.coordinator_epoch), (true, 8));
    w.mark(&of_the_first, MarkerResult::Answered(ErrorCode::NONE));
    w.settle();
    assert_eq!(w.status(), "PrepareCommit", "nobody's answer any more");
    w.mark(&markers, MarkerResult::Answered(ErrorCode::NONE));
    w.settle();
    assert_eq!(w.status(), "CompleteCommit");
}

#[test]
fn waiting_request_fails_when_coordinator_moves() {
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    let token = Token(99);
    let added = partitions(1);
    w.coordinator.add_partitions(w.now, token, &id("a"), producer, added);
    w.coordinator.unload(0);
    let replies = w.coordinator.effects().into_iter();
    let mut replies = replies.filter_map(|effect| match effect {
        Effect::Reply { token, reply } => Some((token, reply)),
        _ => None,
    });
    let moved = Reply::Done(ErrorCode::NOT_COORDINATOR);
    assert_eq!(replies.next(), Some((token, moved)));
    assert_eq!(w.end(producer, true), ErrorCode::NOT_COORDINATOR);
    w.coordinator.begin_load(0, LeaderEpoch(9));
    let loading = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    assert_eq!(w.end(producer, true), loading);
    let listed = w.coordinator.list(w.now, &Filter::default());
    assert_eq!(listed, Err(loading));
}

#[test]
fn transactions_that_take_too_long_are_aborted_and_their_producer_fenced() {
    let mut w = World::new();
    let too_long = w.init_with(&init(900_001, None), NEW);
    assert_eq!(too_long, Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT));
    let none = w.init_with(&init(0, None), NEW);
    assert_eq!(none, Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT));
    let producer = w.init(None).unwrap();
    w.wait(100_000);
    w.add(producer, 1);
    w.wait(59_000);
    assert_eq!(w.status(), "Ongoing");
    w.wait(12_000);
    assert_eq!(w.status(), "CompleteAbort");
    assert_eq!(w.add(producer, 1), ErrorCode::PRODUCER_FENCED);
}

#[test]
fn unused_transactional_ids_expire() {
    const WEEK_MS: u64 = 7 * 24 * 3_600_000;
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    // more than go into one batch
    for n in 0..300 {
        let request = InitRequest {
            transactional_id: format!("{n:0100}").as_str().into(),
            ..init(1000, None)
        };
        w.init_with(&request, Some(n)).unwrap();
    }
    w.wait(WEEK_MS - 3_600_000);
    w.add(producer, 1);
    w.marks = None;
    w.end(producer, true);
    w.wait(2 * 3_600_000);
    let left = w.coordinator.list(w.now, &Filter::default()).unwrap();
    assert_eq!(left.len(), 1, "it is in use");
    let gone = w.log.iter().filter(|record| record.state.is_none());
    let gone: BTreeSet<_> = gone.map(|record| &record.transactional_id).collect();
    assert_eq!(gone.len(), 300);
}

#[test]
fn lists_are_filtered() {
    let mut w = World::new();
    let producer = w.init(None).unwrap();
    w.add(producer, 1);
    w.wait(1000);
    let count = |w: &World, filter| w.coordinator.list(w.now, &filter).unwrap().len();
    for (states, producer_ids, duration_ms, found) in [
        (&[][..], &[][..], -1, 1),
        (&["Ongoing", "Empty"], &[7, 8], 999, 1),
        (&["Empty"], &[], -1, 0),
        (&[], &[8], -1, 0),
        (&[], &[], 1000, 0),
    ] {
        let filter = Filter {
            states: states.iter().map(|&s| s.to_owned()).collect(),
            producer_ids: producer_ids.to_vec(),
            duration_ms,
        };
        assert_eq!(count(&w, filter.clone()), found, "{filter:?}");
    }
    assert!(TransactionCoordinator::is_state("PrepareCommit"));
    assert!(TransactionCoordinator::is_state("Dead"));
    assert!(!TransactionCoordinator::is_state("Broken"));
}

#[test]
fn transactional_ids_do_not_expire_by_a_jump_of_the_clock() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let mut w = World::new();
    w.init(None).unwrap();
    let mut guard = broker_common::clock::ClockGuard::default();
    guard.observe(0, w.now.wall_ms);
    let jumped_ms = w.now.wall_ms + 365 * DAY_MS as i64;
    w.now.wall_ms = jumped_ms;
    let guard = std::cell::RefCell::new(guard);
    w.coordinator.set_age_source(Box::new(move |wall_ms| {
        guard.borrow_mut().observe(wall_ms - jumped_ms, wall_ms);
        guard.borrow().age_clock(wall_ms - jumped_ms, wall_ms)
    }));
    for (days, left) in [(6, 1), (2, 0)] {
        w.wait(days * DAY_MS);
        assert_eq!(w.coordinator.list(w.now, &Filter::default()).unwrap().len(), left);
    }
}

#[test]
fn limits_of_transactional_ids_are_logged_once() {
    let mut w = World::new();
    w.init(None).unwrap();
    w.coordinator.max_id_bytes = 0;
    let long = InitRequest { transactional_id: id(&"b".repeat(256)), ..init(60_000, None) };
    for (max_ids, reason) in [(2, "ids of a broker may take"), (1, "at most 1 transactional ids")] {
        w.coordinator.max_ids = max_ids;
        let [first, second] = [1, 2].map(|_| {
            assert_eq!(w.init_with(&long, Some(8)), Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
            w.coordinator.limit_log.take_line()
        });
        let line = first.unwrap();
        assert!(line.contains("transactional id bbb") && line.contains(reason), "{line}");
        assert_eq!(second, None);
    }
    w.init(None).unwrap();
}
