//! The machine with a coordinator that the test plays. `tests/records/share_histories.rs` has random histories.

use std::ops::Range;

use broker_common::ids::LeaderEpoch;
use broker_common::share_format::{ShareState, StoredShareState};
use proto::kafka::{ErrorCode, Uuid};

use super::leader::MAX_SESSION_PARTITIONS;
use super::partition::{CHECK_INTERVAL_MS, CONFIRM_TIMEOUT_MS, IDLE_TIMEOUT_MS};
use super::window::MAX_IN_FLIGHT_RECORDS;
use super::*;

const KEY: PartitionKey = PartitionKey { topic_id: Uuid([1; 16]), partition: 0 };

struct Rig {
    leader: ShareLeader,
    now_ms: u64,
    settings: ShareSettings,
    log: Vec<LogBatch>,
    stored: OpenedState,
    /// The coordinator answers nothing, and `held` has the calls.
    is_down: bool,
    held: Vec<Effect>,
    writes: usize,
    wakes: usize,
    outcomes: Vec<(Ticket, Result<(), ErrorCode>)>,
}

impl Rig {
    /// A log with batches of these sizes, and a group that starts at 0.
    fn new(sizes: &[i64]) -> Self {
        let mut end = 0;
        let batch = |size: &i64| {
            end += size;
            LogBatch { offsets: end - size..end, is_deliverable: true }
        };
        Self {
            leader: ShareLeader::new(3),
            now_ms: 0,
            settings: ShareSettings::default(),
            log: sizes.iter().map(batch).collect(),
            stored: OpenedState { state_epoch: 7, state: ShareState::starting_at(0) },
            is_down: false,
            held: Vec::new(),
            writes: 0,
            wakes: 0,
            outcomes: Vec::new(),
        }
    }

    fn run(&mut self) {
        loop {
            let effects = self.leader.effects();
            if effects.is_empty() {
                return;
            }
            effects.into_iter().for_each(|effect| self.apply(effect));
        }
    }

    fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::Read(_) | Effect::Write(..) if self.is_down => self.held.push(effect),
            Effect::Read(call) => {
                self.stored.state_epoch += 1;
                let found = Ok(self.stored.clone());
                self.leader.on_read(self.now_ms, &call, found);
            }
            Effect::Write(call, new) => {
                let mut result = Err(ErrorCode::FENCED_STATE_EPOCH);
                if new.state_epoch == self.stored.state_epoch {
                    (self.stored, result) = (new, Ok(()));
                    self.writes += 1;
                }
                self.leader.on_written(self.now_ms, &call, result);
            }
            Effect::Confirmed(ticket, result) => {
                self.outcomes.push((ticket, result.map_err(|why| why.code)));
            }
            Effect::Wake(_) => self.wakes += 1,
        }
    }

    fn advance(&mut self, ms: u64) {
        self.now_ms += ms;
        self.leader.tick(self.now_ms);
        self.run();
    }

    fn request<'a>(&self, member: &'a str, epoch: i32) -> SessionRequest<'a> {
        SessionRequest {
            group: "g",
            member,
            epoch,
            connection: member.as_bytes()[0].into(),
            added: &[KEY],
            forgotten: &[],
            settings: self.settings,
        }
    }

    fn begin(&mut self, member: &str, epoch: i32) -> Result<SessionId, ErrorCode> {
        let begun = self.leader.begin(self.now_ms, self.request(member, epoch));
        self.run();
        begun.map_err(|why| why.code)
    }

    fn open(&mut self, member: &str) -> SessionId {
        let session = self.begin(member, OPENING_EPOCH).unwrap();
        self.position(&session);
        session
    }

    fn position(&mut self, id: &SessionId) -> Position {
        self.leader.position(self.now_ms, id, KEY, LeaderEpoch(1));
        self.run();
        let position = self.leader.position(self.now_ms, id, KEY, LeaderEpoch(1));
        position.unwrap()
    }

    fn acquire(&mut self, id: &SessionId, limit: AcquireLimit) -> Option<(Vec<Acquired>, Ticket)> {
        let Position::At(offset) = self.position(id) else {
            return None;
        };
        let batches = self.log.iter().filter(|batch| batch.offsets.end > offset);
        let slice = LogSlice {
            log_start: 0,
            offsets: offset..self.log.last().unwrap().offsets.end,
            batches: batches.cloned().collect(),
        };
        let acquired = self.leader.acquire(self.now_ms, id, KEY, &slice, limit);
        self.run();
        acquired
    }

    fn outcome(&self, ticket: Ticket) -> Option<Result<(), ErrorCode>> {
        let found = self.outcomes.iter().find(|(one, _)| *one == ticket);
        found.map(|(_, outcome)| *outcome)
    }

    /// Returns first offset, end and delivery count of what a member is sent.
    fn take(&mut self, id: &SessionId, limit: AcquireLimit) -> Vec<(i64, i64, u8)> {
        let acquired = self.acquire(id, limit);
        let sent = acquired.filter(|(_, ticket)| self.outcome(*ticket) == Some(Ok(())));
        let range = |one: Acquired| (one.offsets.start, one.offsets.end, one.delivery_count);
        sent.into_iter().flat_map(|(all, _)| all).map(range).collect()
    }

    fn send(&mut self, id: &SessionId, at: Range<i64>, types: &[i8]) -> Result<Ticket, ErrorCode> {
        let batch =
            AckBatch { first_offset: at.start, last_offset: at.end - 1, types: types.to_vec() };
        let ticket = self.leader.acknowledge(self.now_ms, id, KEY, &[batch]);
        let ticket = ticket.map_err(|why| why.code)?;
        self.leader.confirm(self.now_ms, id, ticket);
        self.run();
        Ok(ticket)
    }

    fn ack(&mut self, id: &SessionId, at: Range<i64>, types: &[i8]) -> Result<(), ErrorCode> {
        let ticket = self.send(id, at, types)?;
        self.outcome(ticket).unwrap()
    }

    /// Returns the stored start offset, and the runs in their letters.
    fn stored(&self) -> (i64, String) {
        let stored = StoredShareState {
            topic_id: KEY.topic_id,
            leader_epoch: LeaderEpoch(1),
            state_epoch: 0,
            state: self.stored.state.clone(),
        };
        let metadata = stored.to_metadata();
        let runs = metadata.rsplit(' ').next().unwrap();
        (stored.state.start_offset, runs.to_owned())
    }

    /// Fails the write in flight, which the coordinator has stored or not. The coordinator is up afterwards.
    fn lose_write(&mut self, is_stored: bool) {
        let Some(Effect::Write(call, new)) = self.held.pop() else {
            panic!("no write");
        };
        if is_stored {
            self.stored = new;
        }
        self.is_down = false;
        let lost = Err(ErrorCode::NETWORK_EXCEPTION);
        self.leader.on_written(self.now_ms, &call, lost);
        self.run();
    }

    fn reset(&mut self, offset: i64) {
        self.stored.state_epoch += 1000;
        self.stored.state = ShareState::starting_at(offset);
    }
}

fn about(max_records: i64) -> AcquireLimit {
    AcquireLimit { max_records, is_exact: false }
}

fn exactly(max_records: i64) -> AcquireLimit {
    AcquireLimit { max_records, is_exact: true }
}

const ACCEPT: &[i8] = &[AckBatch::ACCEPT];
const RELEASE: &[i8] = &[AckBatch::RELEASE];
const RENEW: &[i8] = &[AckBatch::RENEW];
const NOT_HELD: Result<(), ErrorCode> = Err(ErrorCode::INVALID_RECORD_STATE);

#[test]
fn members_get_whole_batches_or_exact_counts() {
    let mut rig = Rig::new(&[4, 4, 4]);
    let (a, b) = (rig.open("a"), rig.open("b"));
    assert_eq!(rig.take(&a, about(5)), [(0, 8, 1)]);
    assert_eq!(rig.take(&b, exactly(3)), [(8, 11, 1)]);
    assert_eq!(rig.take(&a, about(5)), [(11, 12, 1)]);
    assert_eq!(rig.take(&b, about(5)), []);
    assert_eq!(rig.stored(), (0, String::new()));
}

#[test]
fn acknowledgements_apply_together_or_not_at_all() {
    let mut rig = Rig::new(&[4, 4]);
    let (a, b) = (rig.open("a"), rig.open("b"));
    rig.take(&a, about(1));
    rig.take(&b, about(1));
    assert_eq!(rig.ack(&a, 0..5, ACCEPT), NOT_HELD);
    assert_eq!(rig.ack(&b, 4..9, ACCEPT), Err(ErrorCode::INVALID_REQUEST));
    for types in [&[][..], &[1, 1], &[5], &[-1]] {
        assert_eq!(rig.ack(&a, 0..4, types), Err(ErrorCode::INVALID_REQUEST));
    }
    assert_eq!(rig.ack(&a, 0..4, &[1, 2, 3, 0]), Ok(()));
    assert_eq!(rig.stored(), (1, "bX2".into()));
    assert_eq!(rig.ack(&a, 2..3, ACCEPT), NOT_HELD);
    assert_eq!(rig.take(&b, about(9)), [(1, 2, 2)]);
    assert_eq!(rig.ack(&b, 1..2, ACCEPT), Ok(()));
    assert_eq!(rig.stored(), (4, String::new()));
}

#[test]
fn locks_expire_unless_they_are_renewed() {
    let mut rig = Rig::new(&[2]);
    let (a, b) = (rig.open("a"), rig.open("b"));
    rig.take(&a, about(2));
    rig.advance(29_999);
    assert_eq!(rig.ack(&a, 1..2, RENEW), Ok(()));
    let wakes = rig.wakes;
    rig.advance(1);
    assert!(rig.wakes > wakes);
    assert_eq!(rig.ack(&a, 0..1, ACCEPT), NOT_HELD);
    assert_eq!(rig.take(&b, about(2)), [(0, 1, 2)]);
    rig.settings.may_renew = false;
    rig.begin("a", 1).unwrap();
    assert_eq!(rig.ack(&a, 1..2, RENEW), NOT_HELD);
    assert_eq!(rig.ack(&a, 1..2, ACCEPT), Ok(()));
}

#[test]
fn failing_records_are_isolated_and_then_archived() {
    let mut rig = Rig::new(&[8]);
    let a = rig.open("a");
    let mut sent = Vec::new();
    for _ in 0..6 {
        let (first, end, count) = rig.take(&a, about(8))[0];
        sent.push((first, end, count));
        rig.ack(&a, first..end, RELEASE).unwrap();
    }
    let whole = [(0, 8, 1), (0, 8, 2), (0, 8, 3)];
    assert_eq!(sent[..3], whole);
    assert_eq!(sent[3..], [(0, 4, 4), (0, 1, 5), (1, 2, 5)]);
    assert_eq!(rig.stored(), (2, "e2d4".into()));
}

#[test]
fn first_unfinished_record_limits_the_records_in_flight() {
    let mut rig = Rig::new(&[60, 60, 60]);
    rig.settings.max_record_locks = 100;
    let a = rig.open("a");
    assert_eq!(rig.take(&a, about(500)), [(0, 120, 1)]);
    rig.ack(&a, 1..120, ACCEPT).unwrap();
    assert_eq!(rig.position(&a), Position::Blocked);
    let wakes = rig.wakes;
    rig.ack(&a, 0..1, ACCEPT).unwrap();
    assert!(rig.wakes > wakes);
    assert_eq!(rig.position(&a), Position::At(120));
}

#[test]
fn largest_state_has_one_byte_for_each_record() {
    let mut rig = Rig::new(&[1_000_000]);
    let a = rig.open("a");
    assert_eq!(rig.take(&a, about(1)), [(0, MAX_IN_FLIGHT_RECORDS, 1)]);
    let types = [AckBatch::RELEASE, AckBatch::ACCEPT].repeat(5000);
    rig.ack(&a, 0..MAX_IN_FLIGHT_RECORDS, &types).unwrap();
    assert_eq!(rig.stored().1.len(), 10_000);
}

#[test]
fn offsets_without_records_do_not_hold_the_start_offset() {
    let mut rig = Rig::new(&[5_000_000, 2, 1, 2, 1]);
    rig.log.remove(0);
    (rig.log[1].is_deliverable, rig.log[3].is_deliverable) = (false, false);
    let a = rig.open("a");
    let first = 5_000_000;
    let expected = [(first, first + 2, 1), (first + 3, first + 5, 1)];
    assert_eq!(rig.take(&a, about(9)), expected);
    rig.ack(&a, first..first + 5, &[1, 1, 0, 1, 1]).unwrap();
    rig.take(&a, about(9));
    assert_eq!(rig.stored(), (first + 6, String::new()));
}

#[test]
fn group_follows_the_start_and_the_end_of_the_log() {
    let mut rig = Rig::new(&[10]);
    let a = rig.open("a");
    rig.take(&a, about(1));
    rig.ack(&a, 6..10, ACCEPT).unwrap();
    rig.leader.on_out_of_range(0, &a, KEY, 10, 2..8);
    assert_eq!(rig.position(&a), Position::At(8));
    assert_eq!(rig.stored(), (2, "a4X2".into()));
    assert_eq!(rig.ack(&a, 0..6, ACCEPT), Ok(()));
    rig.leader.on_out_of_range(0, &a, KEY, 8, 2..5);
    assert_eq!(rig.position(&a), Position::At(5));
}

#[test]
fn late_result_of_a_read_before_the_log_moves_nothing_back() {
    let mut rig = Rig::new(&[10]);
    let a = rig.open("a");
    rig.take(&a, about(1));
    rig.ack(&a, 0..10, ACCEPT).unwrap();
    rig.leader.on_out_of_range(0, &a, KEY, 0, 2..5);
    assert_eq!(rig.position(&a), Position::At(10));
}

#[test]
fn start_offset_is_stored_before_any_record_arrives() {
    let mut rig = Rig::new(&[10]);
    rig.stored.state = ShareState::WITHOUT_START;
    let a = rig.open("a");
    assert_eq!(rig.position(&a), Position::WithoutStart);
    rig.leader.set_start(0, &a, KEY, 10);
    rig.leader.set_start(0, &a, KEY, 20);
    rig.run();
    assert_eq!(rig.stored(), (10, String::new()));
}

#[test]
fn changes_during_a_write_share_the_next_one() {
    let mut rig = Rig::new(&[3]);
    let a = rig.open("a");
    rig.take(&a, about(3));
    (rig.is_down, rig.writes) = (true, 0);
    let tickets = [0, 1, 2].map(|at| rig.send(&a, at..at + 1, ACCEPT).unwrap());
    assert_eq!(tickets.map(|ticket| rig.outcome(ticket)), [None; 3]);
    let [write] = std::mem::take(&mut rig.held).try_into().unwrap();
    rig.is_down = false;
    rig.apply(write);
    rig.run();
    assert_eq!(tickets.map(|ticket| rig.outcome(ticket)), [Some(Ok(())); 3]);
    assert_eq!((rig.writes, rig.stored().0), (2, 3));
}

#[test]
fn locks_outlive_a_lost_write() {
    for is_stored in [false, true] {
        let mut rig = Rig::new(&[4]);
        let a = rig.open("a");
        rig.take(&a, about(4));
        rig.is_down = true;
        let ticket = rig.send(&a, 0..2, ACCEPT).unwrap();
        rig.lose_write(is_stored);
        rig.advance(1000);
        assert_eq!(rig.outcome(ticket), Some(Ok(())));
        assert_eq!(rig.ack(&a, 2..4, ACCEPT), Ok(()));
        assert_eq!(rig.stored().0, 4);
    }
}

#[test]
fn reset_after_a_lost_write_is_not_undone() {
    let mut rig = Rig::new(&[4]);
    let a = rig.open("a");
    rig.take(&a, about(4));
    rig.is_down = true;
    let ticket = rig.send(&a, 0..4, ACCEPT).unwrap();
    rig.lose_write(true);
    rig.reset(0);
    rig.advance(1000);
    let refused = Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(rig.outcome(ticket), Some(refused));
    assert_eq!(rig.take(&a, about(4)), [(0, 4, 1)]);
}

#[test]
fn records_that_were_not_sent_keep_their_count() {
    let mut rig = Rig::new(&[4]);
    let a = rig.open("a");
    rig.is_down = true;
    let (_, ticket) = rig.acquire(&a, about(4)).unwrap();
    rig.advance(CONFIRM_TIMEOUT_MS);
    let late = Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(rig.outcome(ticket), Some(late));
    rig.lose_write(true);
    rig.advance(1000);
    assert_eq!(rig.take(&a, about(4)), [(0, 4, 1)]);
}

#[test]
fn leader_at_the_end_of_the_log_notices_a_reset() {
    for has_new_member in [false, true] {
        let mut rig = Rig::new(&[4]);
        let a = rig.open("a");
        rig.take(&a, about(4));
        rig.ack(&a, 0..4, ACCEPT).unwrap();
        rig.advance(1);
        rig.position(&a);
        rig.reset(1);
        if has_new_member {
            drop(rig.open("b"));
        } else {
            rig.advance(CHECK_INTERVAL_MS - 1);
        }
        assert_eq!(rig.position(&a), Position::Blocked);
        rig.advance(1000);
        assert_eq!(rig.take(&a, about(4)), [(1, 4, 1)]);
    }
}

#[test]
fn sessions_have_epochs_and_a_limit() {
    let mut rig = Rig::new(&[4]);
    assert_eq!(rig.begin("a", 1), Err(ErrorCode::SHARE_SESSION_NOT_FOUND));
    let a = rig.open("a");
    assert_eq!(rig.begin("a", 1), Ok(a.clone()));
    let wrong_epoch = Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    assert_eq!(rig.begin("a", 1), wrong_epoch);
    rig.take(&a, about(4));
    let (b, _) = (rig.open("b"), rig.open("c"));
    let over_limit = Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    assert_eq!(rig.begin("d", OPENING_EPOCH), over_limit);

    // a member that opens another session keeps its records
    let again = rig.open("a");
    rig.leader.close(0, &a);
    assert_eq!(rig.ack(&again, 0..1, ACCEPT), Ok(()));
    rig.leader.on_disconnect(0, b'a'.into());
    assert_eq!(rig.take(&b, about(4)), [(1, 4, 2)]);
    assert!(rig.begin("d", OPENING_EPOCH).is_ok());
}

#[test]
fn sessions_have_a_limit_of_partitions() {
    let mut rig = Rig::new(&[1]);
    let keys =
        (0..=MAX_SESSION_PARTITIONS as i32).map(|partition| PartitionKey { partition, ..KEY });
    let keys: Vec<_> = keys.collect();
    let request = SessionRequest { added: &keys, ..rig.request("a", OPENING_EPOCH) };
    let refused = rig.leader.begin(0, request).unwrap_err();
    assert_eq!(refused.code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    assert!(refused.text().contains("at most 200000 partitions"), "{refused:?}");
    let line = format!("Limit reached for share group g. {}", refused.text());
    assert_eq!(rig.leader.limit_log.take_line(), Some(line));
    assert!(rig.leader.is_empty());
    rig.open("a");
}

#[test]
fn limit_of_states_is_logged_once() {
    let mut rig = Rig::new(&[1]);
    rig.leader.max_states = 0;
    let a = rig.open("a");
    let line = rig.leader.limit_log.take_line().unwrap();
    assert!(line.contains("at most 0 partitions of share groups"), "{line}");

    assert_eq!(rig.position(&a), Position::OverLimit);
    assert_eq!(rig.leader.limit_log.take_line(), None);
    assert!(ShareLeader::over_limit_refusal().text().contains("at most 100000 partitions"));
}

#[test]
fn memory_is_freed_when_a_group_is_idle_or_its_partition_moves() {
    for has_moved in [false, true] {
        let mut rig = Rig::new(&[4]);
        let a = rig.open("a");
        rig.take(&a, about(4));
        rig.leader.close(0, &a);
        rig.run();
        assert_eq!(rig.stored(), (0, "b4".into()));
        assert!(!rig.leader.is_empty());
        if has_moved {
            rig.leader.retain_led(|_| false);
        } else {
            rig.advance(IDLE_TIMEOUT_MS);
        }
        assert!(rig.leader.is_empty());
        assert_eq!(rig.leader.next_deadline_ms(), None);
    }
}
