//! The driver around the [`ShareLeader`] of a simulated broker: fetches from its logs, and its calls to the group's coordinator.
//!
//! A fetch names one partition, and does not wait for records. Each call has a connection of its own, so a call that was given
//! up can arrive after later ones.

use std::collections::BTreeMap;

use broker_cluster::group::effect::Reply;
use broker_cluster::group::share_store::LedBy;
use broker_cluster::share::scan::{ScanLimit, scan};
use broker_cluster::share::{
    AckBatch, AcquireLimit, Effect, OpenedState, PartitionKey, Position, SessionId, SessionRequest,
    ShareLeader, ShareSettings, StateCall, Ticket,
};
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::{Isolation, LogError};
use broker_storage::shard::ReadItem;
use bytes::Bytes;
use proto::kafka::ErrorCode;

use super::asks::{Answer, Ask, Asker};
use super::broker::Process;
use super::coordinators::at;
use super::facts::Seen;
use super::group_facts::GroupEvent;
use super::groups::OFFSETS;
use super::net::{ConnectOutcome, Party, Purpose};
use super::operator::topic_id;
use super::plan::{MS, SECOND, TOPIC};
use super::replication::bytes_of;
use super::world::{Event, World, id_of};

pub(super) const SHARE_GROUP: &str = "queue";
pub(super) const LOCK_DURATION: u64 = SECOND;
const MAX_RECORD_LOCKS: i64 = 200;
const MAX_FETCH_BYTES: usize = 4096;

#[derive(Debug)]
pub(super) struct ShareFetch {
    pub(super) member_id: String,
    pub(super) session_epoch: i32,
    pub(super) index: i32,
    /// one offset each
    pub(super) acks: Vec<AckBatch>,
    pub(super) max_records: i64,
    pub(super) is_exact: bool,
}

/// Acquired offsets, and the batches that have them.
#[derive(Debug, Default)]
pub(super) struct ShareFetched {
    pub(super) offsets: Vec<i64>,
    pub(super) bytes: Vec<u8>,
}

/// The result of a read, or `None` for a write.
pub(super) type StateResult = Result<Option<OpenedState>, ErrorCode>;

/// A fetch whose answer waits for its tickets.
struct Pending {
    asker: Asker,
    /// with the accepted and rejected offsets
    acks: Option<(Ticket, Vec<i64>)>,
    acquisition: Option<Ticket>,
    acquired_at: u64,
    result: Result<ShareFetched, ErrorCode>,
}

pub(super) struct Shares {
    leader: ShareLeader,
    pending: Vec<Pending>,
    /// by connection; a write has its state
    calls: BTreeMap<u64, (StateCall, Option<OpenedState>)>,
    /// results of the coordinator in this broker, until their append has ended
    uncommitted: BTreeMap<Asker, StateResult>,
    /// the broker that has answered the last successful call
    coordinator: Option<usize>,
    due: u64,
}

impl Shares {
    pub(super) fn new() -> Self {
        Self {
            leader: ShareLeader::new(1000),
            pending: Vec::new(),
            calls: BTreeMap::new(),
            uncommitted: BTreeMap::new(),
            coordinator: None,
            due: u64::MAX,
        }
    }

    pub(super) fn tick(&mut self, now: u64) {
        self.due = u64::MAX;
        self.leader.tick(now / MS);
    }

    /// Ends the sessions of a connection. Returns `false` if the broker serves no share group.
    pub(super) fn on_disconnect(&mut self, now: u64, conn: u64) -> bool {
        let is_used = !self.leader.is_empty();
        self.leader.on_disconnect(now / MS, conn);
        is_used
    }

    /// Adds the result of a state call to the coordinator's reply. Other answers stay as they are.
    pub(super) fn complete(&mut self, asker: Asker, answer: Answer) -> Answer {
        match (self.uncommitted.remove(&asker), answer) {
            (Some(result), Answer::Group(Reply::ShareStates(code))) => {
                Answer::ShareState(if code.is_none() { result } else { Err(code) })
            }
            (_, answer) => answer,
        }
    }
}

/// Returns the offsets that are accepted or rejected.
pub(super) fn finished_offsets(acks: &[AckBatch]) -> Vec<i64> {
    let finishes = |ack: &&AckBatch| matches!(ack.types[..], [AckBatch::ACCEPT | AckBatch::REJECT]);
    let finished = acks.iter().filter(finishes);
    finished.map(|ack| ack.first_offset).collect()
}

fn key_of(partition: i32) -> PartitionKey {
    let topic_id = topic_id(TOPIC);
    PartitionKey { topic_id, partition }
}

impl Process {
    /// Passes new metadata to the coordinator, and forgets the queues of partitions that the broker no longer leads.
    pub(super) fn on_metadata(&mut self, node: usize) {
        self.groups.machine.set_topics(&self.image);
        self.shares.leader.retain_led(|key| {
            let known = self.image.partition(TOPIC, key.partition);
            known.is_some_and(|known| known.leader == id_of(node).get())
        });
    }

    /// As one round of `handlers::share::acquire`, with `share.auto.offset.reset=earliest`.
    fn acquire(
        &mut self,
        now_ms: u64,
        session: &SessionId,
        request: &ShareFetch,
        (epoch, isolation): (LeaderEpoch, Isolation),
    ) -> Result<Option<(Ticket, ShareFetched)>, ErrorCode> {
        let (leader, key) = (&mut self.shares.leader, key_of(request.index));
        let offset = match leader.position(now_ms, session, key, epoch) {
            Some(Position::At(offset)) => offset,
            Some(Position::WithoutStart) => {
                leader.set_start(now_ms, session, key, 0);
                return Ok(None);
            }
            Some(Position::Blocked | Position::Refused(ErrorCode::GROUP_ID_NOT_FOUND)) => {
                return Ok(None);
            }
            _ => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        let item = ReadItem {
            partition: TopicPartition::new(TOPIC, request.index),
            offset,
            max_bytes: MAX_FETCH_BYTES,
            isolation,
            leader_epoch: epoch.known(),
            last_fetched_epoch: None,
            follower: None,
            any_replica: false,
            near: None,
            min_one_batch: true,
        };
        let plan = match self.shard.read(&mut [item]).pop() {
            Some(Ok(plan)) if offset < plan.offsets.high_watermark => plan,
            Some(Err(LogError::OffsetOutOfRange { start, end, .. })) => {
                leader.on_out_of_range(now_ms, session, key, offset, start..end);
                return Ok(None);
            }
            Some(Err(error)) => return Err(error.code()),
            _ => return Ok(None),
        };
        let bytes = Bytes::from(bytes_of(&plan));
        let limit = ScanLimit {
            read_offset: offset,
            next_offset: offset,
            max_records: request.max_records,
            max_bytes: MAX_FETCH_BYTES,
            min_one_batch: true,
        };
        let slice = |position: u64, len: usize| {
            let from = (position - plan.position) as usize;
            bytes.slice(from..from + len)
        };
        let scanned = scan(&plan, limit, |position, len| Ok(slice(position, len)));
        let scanned = scanned.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        let limit = AcquireLimit { max_records: request.max_records, is_exact: request.is_exact };
        let acquired = leader.acquire(now_ms, session, key, &scanned.slice, limit);
        Ok(acquired.map(|(acquired, ticket)| {
            let range = scanned.bytes_of(&acquired);
            let fetched = ShareFetched {
                offsets: acquired.into_iter().flat_map(|one| one.offsets).collect(),
                bytes: slice(range.start, (range.end - range.start) as usize).to_vec(),
            };
            (ticket, fetched)
        }))
    }
}

impl World {
    /// The lease is not checked: the coordinator's epochs alone have to stop a former leader.
    pub(super) fn share_fetch_asked(&mut self, node: usize, asker: Asker, request: &ShareFetch) {
        let (now, now_ms, key) = (self.now, self.now / MS, key_of(request.index));
        let isolation = match self.plan.transactional > 0 && self.plan.seed.is_multiple_of(2) {
            true => Isolation::TxnCommitted,
            false => Isolation::HighWatermark,
        };
        let session = SessionRequest {
            group: SHARE_GROUP,
            member: &request.member_id,
            epoch: request.session_epoch,
            connection: asker.0,
            added: &[key],
            forgotten: &[],
            settings: ShareSettings {
                lock_duration_ms: LOCK_DURATION / MS,
                delivery_count_limit: self.plan.delivery_count_limit,
                max_record_locks: MAX_RECORD_LOCKS,
                may_renew: true,
            },
        };
        let Some(process) = self.at(node) else { return };
        let known = process.image.partition(TOPIC, request.index);
        let led = known.filter(|known| known.leader == id_of(node).get());
        let begun = match led.map(|known| LeaderEpoch(known.leader_epoch)) {
            Some(epoch) => match process.shares.leader.begin(now_ms, session) {
                Ok(session) => Ok((session, epoch)),
                Err(refusal) => Err(refusal.code),
            },
            None => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        let (session, epoch) = match begun {
            Ok(begun) => begun,
            Err(code) => return self.answer(asker.0, asker.1, Answer::ShareFetched(Err(code))),
        };
        let (leader, acks) = (&mut process.shares.leader, &request.acks);
        let applied = (!acks.is_empty()).then(|| leader.acknowledge(now_ms, &session, key, acks));
        let is_refused = matches!(applied, Some(Err(_)));
        let applied = applied.and_then(Result::ok);
        let acquired = match request.max_records {
            0 => Ok(None),
            _ => process.acquire(now_ms, &session, request, (epoch, isolation)),
        };
        if let Some(ticket) = applied {
            process.shares.leader.confirm(now_ms, &session, ticket);
        }
        let (acquisition, result) = match acquired {
            Ok(Some((ticket, fetched))) => (Some(ticket), Ok(fetched)),
            other => (None, other.map(|_| ShareFetched::default())),
        };
        process.shares.pending.push(Pending {
            asker,
            acks: applied.map(|ticket| (ticket, finished_offsets(acks))),
            acquisition,
            acquired_at: now,
            result,
        });
        if is_refused {
            self.coverage.happened("late acknowledgement refused");
        }
    }

    /// Carries out the effects of the share leader. Returns whether there were any.
    pub(super) fn run_shares(&mut self, node: usize) -> bool {
        let now = self.now;
        let Some(process) = self.at(node) else {
            return false;
        };
        let (life, shares) = (process.life, &mut process.shares);
        let effects = shares.leader.effects();
        let due = shares.leader.next_deadline_ms();
        let due = due.map(|ms| (ms * MS).max(now + 1));
        if let Some(due) = due.filter(|due| *due < shares.due) {
            shares.due = due;
            self.schedule(due, Event::Shares { node, life });
        }
        let is_busy = !effects.is_empty();
        for effect in effects {
            match effect {
                Effect::Read(call) => self.begin_state_call(node, call, None),
                Effect::Write(call, new) => {
                    self.see(&Seen::Group(GroupEvent::Stores {
                        partition: &TopicPartition::new(TOPIC, call.key.partition),
                        state: &new.state,
                        delivery_count_limit: self.plan.delivery_count_limit,
                    }));
                    self.begin_state_call(node, call, Some(new));
                }
                Effect::Confirmed(ticket, result) => self.on_ticket(node, ticket, result.is_ok()),
                Effect::Wake(_) => {}
            }
        }
        let is_ready = |one: &Pending| one.acks.is_none() && one.acquisition.is_none();
        while let Some(pending) = self.at(node).map(|process| &mut process.shares.pending) {
            let Some(ready) = pending.iter().position(is_ready) else {
                break;
            };
            let Pending { asker, result, .. } = pending.remove(ready);
            self.answer(asker.0, asker.1, Answer::ShareFetched(result));
        }
        is_busy
    }

    fn on_ticket(&mut self, node: usize, ticket: Ticket, is_confirmed: bool) {
        let (now, index) = (self.now, ticket.key.partition);
        let Some(process) = self.at(node) else { return };
        let (mut acknowledged, mut delivered) = (None, None);
        for pending in &mut process.shares.pending {
            if let Some((_, offsets)) = pending.acks.take_if(|(own, _)| *own == ticket) {
                acknowledged = is_confirmed.then_some(offsets);
            }
            let is_own = pending.acquisition.take_if(|own| *own == ticket).is_some();
            match &mut pending.result {
                Ok(fetched) if is_own && is_confirmed => {
                    delivered = Some((fetched.offsets.clone(), pending.acquired_at));
                }
                Ok(fetched) if is_own => *fetched = ShareFetched::default(),
                _ => {}
            }
        }
        if let Some(offsets) = &acknowledged {
            self.log(|| format!("broker {}: {offsets:?} of {index} acknowledged", node + 1));
            self.see(&Seen::Group(GroupEvent::Confirms { index, offsets, now }));
        }
        if let Some((offsets, acquired_at)) = &delivered {
            self.log(|| format!("broker {}: {offsets:?} of {index} delivered", node + 1));
            self.see(&Seen::Group(GroupEvent::Delivers {
                index,
                offsets,
                acquired_at: *acquired_at,
            }));
        }
    }

    // ---- calls to the coordinator ----

    fn begin_state_call(&mut self, node: usize, call: StateCall, new: Option<OpenedState>) {
        let Some(process) = self.at(node) else { return };
        let known = process.image.partition(OFFSETS, 0);
        let coordinator = known.and_then(|known| usize::try_from(known.leader - 1).ok());
        let client = Party::Broker { node, life: process.life, purpose: Purpose::ShareState };
        // without a known coordinator the broker's own refuses the call
        let conn = self.dial(client, coordinator.unwrap_or(node));
        if let Some(process) = self.at(node) {
            process.shares.calls.insert(conn, (call, new));
        }
    }

    pub(super) fn state_call_dialled(&mut self, node: usize, conn: u64, tried: ConnectOutcome) {
        if tried != ConnectOutcome::Connected {
            return self.end_state_call(node, conn, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        }
        let known = self.at(node).and_then(|one| one.shares.calls.get(&conn));
        if let Some((call, new)) = known.cloned() {
            let led = LedBy {
                at: TopicPartition::new(TOPIC, call.key.partition),
                topic_id: call.key.topic_id,
                leader_epoch: call.leader_epoch,
            };
            self.ask(conn, Ask::ShareState(led, new));
        }
    }

    pub(super) fn state_call_asked(
        &mut self,
        node: usize,
        asker: Asker,
        led: LedBy,
        new: Option<OpenedState>,
    ) {
        let now = at(self.now);
        let Some(process) = self.at(node) else { return };
        let token = process.groups.token_of(asker);
        let machine = &mut process.groups.machine;
        let result = match new {
            Some(new) => {
                let mut all = machine.write_share_states(now, token, SHARE_GROUP, vec![(led, new)]);
                all.pop().map(|result| result.map(|()| None))
            }
            None => {
                let mut all = machine.read_share_states(now, token, SHARE_GROUP, &[led]);
                all.pop().map(|result| result.map(Some))
            }
        };
        let result = result.unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR));
        process.shares.uncommitted.insert(asker, result);
    }

    pub(super) fn state_call_answered(&mut self, node: usize, conn: u64, answer: Answer) {
        let from = self.conns.get(&conn).map(|known| known.server);
        self.hang_up(conn);
        let result = match answer {
            _ if self.misbehaves(20) => {
                self.coverage.happened("answer to a state call lost");
                Err(ErrorCode::NETWORK_EXCEPTION)
            }
            Answer::ShareState(result) => result,
            _ => Err(ErrorCode::NOT_COORDINATOR),
        };
        if let Some(process) = self.at(node).filter(|_| result.is_ok()) {
            let previous = std::mem::replace(&mut process.shares.coordinator, from);
            if previous.is_some() && previous != from {
                self.coverage.happened("queue continued at another coordinator");
            }
        }
        self.end_state_call(node, conn, result);
    }

    pub(super) fn end_state_call(&mut self, node: usize, conn: u64, result: StateResult) {
        let now_ms = self.now / MS;
        let Some(process) = self.at(node) else { return };
        let Some((call, new)) = process.shares.calls.remove(&conn) else {
            return;
        };
        let (leader, index) = (&mut process.shares.leader, call.key.partition);
        match (&new, result.clone()) {
            (Some(_), result) => leader.on_written(now_ms, &call, result.map(drop)),
            (None, result) => {
                let found = result.and_then(|found| found.ok_or(ErrorCode::UNKNOWN_SERVER_ERROR));
                leader.on_read(now_ms, &call, found);
            }
        }
        self.log(|| format!("broker {}: state of {index}: {new:?}: {result:?}", node + 1));
        if let Some(new) = new.filter(|_| result.is_ok()) {
            self.see(&Seen::Group(GroupEvent::Stored {
                index,
                start_offset: new.state.start_offset,
            }));
        }
    }
}
