//! Clients of simulated brokers: their connections, the consumers, and the members of a group that commit offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_cluster::group::effect::{
    CommitRequest, CommittedOffset, Identity, JoinReply, JoinRequest, Reply, SyncReply, SyncRequest,
};
use broker_common::names::TopicPartition;
use broker_storage::log::Isolation;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::Batches;

use super::asks::{Answer, Ask, Records};
use super::disk::entries;
use super::facts::{Entry, Seen};
use super::groups::OFFSETS;
use super::model::Request;
use super::net::{ConnectOutcome, Party};
use super::plan::{MS, Plan, SECOND, TOPIC};
use super::producers::Producer;
use super::subscribers::Subscriber;
use super::transactional::{Transactional, committed};
use super::workers::Worker;
use super::world::{Event, World};

const GROUP: &str = "g";
/// Before something is tried again.
pub(super) const BACKOFF: u64 = 100 * MS;

#[derive(Debug)]
pub(super) enum Role {
    Producer(Producer),
    Consumer {
        offset: i64,
        /// what it has read there last
        last: Option<Entry>,
        isolation: Isolation,
    },
    Transactional(Transactional),
    Subscriber(Box<Subscriber>),
    Worker(Worker),
    Member {
        member_id: String,
        generation: i32,
        step: Step,
        /// its last commit
        sent: i64,
        /// the group's last answered commit when this member asked for the offset
        done_before: i64,
    },
}

/// Next step of a group's member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Join,
    /// with the members, where this one leads the group
    Sync(Vec<Arc<str>>),
    /// what the group has committed, before the work begins
    Ask,
    /// this one commits; the others only live
    Commit,
    Live,
}

pub(super) struct Client {
    pub(super) role: Role,
    pub(super) partition: TopicPartition,
    /// broker and leader epoch
    leader: Option<(usize, i32)>,
    /// the latest leader epochs that it knows: it asks on where a broker that is cut off names an older one
    epochs: BTreeMap<TopicPartition, i32>,
    conn: Option<u64>,
    to: usize,
    is_connected: bool,
    /// The client sends nothing before the next answer. A producer's batches do not set this.
    pub(super) is_waiting: bool,
    /// only the newest of its planned turns counts
    turn: u64,
    pub(super) progress_at: u64,
    /// the request whose answer the model waits for
    pub(super) pending: Option<Request>,
}

impl Client {
    fn new(role: Role, partition: TopicPartition) -> Self {
        Self {
            role,
            partition,
            leader: None,
            epochs: BTreeMap::new(),
            conn: None,
            to: 0,
            is_connected: false,
            is_waiting: false,
            turn: 0,
            progress_at: 0,
            pending: None,
        }
    }

    pub(super) fn all(plan: &Plan) -> Vec<Self> {
        let data = |n: usize| TopicPartition::new(plan.topic, n as i32 % plan.partitions);
        let producer = |n: usize| {
            let producer = Producer::new(1000 + n as i64, n % 3 != 2, plan.max_in_flight);
            Self::new(Role::Producer(producer), data(n))
        };
        let consumer = |isolation| {
            move |n: usize| {
                let role = Role::Consumer { offset: 0, last: None, isolation };
                Self::new(role, data(n))
            }
        };
        let member = |_| {
            let role = Role::Member {
                member_id: String::new(),
                generation: -1,
                step: Step::Join,
                sent: 0,
                done_before: 0,
            };
            Self::new(role, TopicPartition::new(OFFSETS, 0))
        };
        let producers = (0..plan.producers).map(producer);
        let partitions = 0..plan.partitions as usize;
        let consumers = partitions.clone().map(consumer(Isolation::HighWatermark));
        let members = (0..plan.members).map(member);
        let mut all: Vec<Self> = producers.chain(consumers).chain(members).collect();
        let subscribers = Subscriber::all(plan).map(|one| Role::Subscriber(Box::new(one)));
        all.extend(subscribers.map(|role| Self::new(role, TopicPartition::new(OFFSETS, 0))));
        for member in all.len() - plan.workers..all.len() {
            let worker = |n| Self::new(Role::Worker(Worker::new(member)), data(n));
            all.extend(partitions.clone().map(worker));
        }
        if plan.transactional == 0 {
            return all;
        }
        let transactional = (0..plan.transactional).map(|n| {
            // two have the same
            let producer = Transactional::new(&format!("id {}", n / 2));
            let partition = producer.partition();
            Self::new(Role::Transactional(producer), partition)
        });
        let readers = partitions.map(consumer(Isolation::TxnCommitted));
        all.extend(transactional.chain(readers));
        all
    }

    /// Where a consumer reads on, and what it has read before that.
    pub(super) fn last_read(&self) -> Option<(i64, Entry)> {
        match &self.role {
            Role::Consumer { offset, last, .. } => Some((*offset, (*last)?)),
            _ => None,
        }
    }

    pub(super) fn is_producer(&self) -> bool {
        matches!(self.role, Role::Producer(_))
    }

    /// The records that a producer with acks=1 has sent.
    pub(super) fn sent_with_acks_one(&self) -> &[u64] {
        match &self.role {
            Role::Producer(producer) => producer.sent_with_acks_one(),
            _ => &[],
        }
    }

    pub(super) fn forget_epochs(&mut self) {
        self.epochs.clear();
    }

    pub(super) fn is_member(&self) -> bool {
        matches!(self.role, Role::Member { .. } | Role::Subscriber(_))
    }

    /// Finds the broker for the next request.
    fn aim(&mut self) {
        if let Role::Transactional(producer) = &self.role {
            let partition = producer.partition();
            if partition != self.partition {
                (self.partition, self.leader) = (partition, None);
            }
        }
    }

    /// Whether this is the leader epoch of its partition, as far as it knows. The producer with acks=1 believes any broker,
    /// as clients before Kafka 2.1 do.
    fn learns(&mut self, epoch: i32) -> bool {
        if matches!(&self.role, Role::Producer(producer) if !producer.needs_all) {
            return true;
        }
        let known = self.epochs.entry(self.partition.clone()).or_insert(epoch);
        *known = epoch.max(*known);
        *known == epoch
    }

    /// Since when it has got nothing done, if that is long.
    pub(super) fn stuck_since(&self, now: u64) -> Option<u64> {
        let is_stuck = now.saturating_sub(self.progress_at) > 6 * SECOND;
        is_stuck.then_some(self.progress_at)
    }
}

impl World {
    pub(super) fn plan_turn(&mut self, at: usize, after: u64) {
        let client = &mut self.clients[at];
        client.turn += 1;
        let turn = client.turn;
        self.schedule(self.now + after, Event::Client { client: at, turn });
    }

    pub(super) fn act(&mut self, at: usize, turn: u64) {
        let client = &self.clients[at];
        let is_blocked = matches!(&client.role, Role::Producer(producer) if !producer.may_send());
        if client.turn == turn && !client.is_waiting && !is_blocked {
            self.request(at);
        }
    }

    /// Sends this client's next request to the responsible broker, or looks that broker up.
    fn request(&mut self, at: usize) {
        let any = self.rng.below(self.nodes.len());
        let client = &mut self.clients[at];
        client.aim();
        let to = client.leader.map_or(any, |(leader, _)| leader);
        let is_there = client.conn.is_some() && (client.to == to || client.leader.is_none());
        let Some(conn) = client.conn.filter(|_| is_there) else {
            let old = client.conn.take();
            (client.to, client.is_connected) = (to, false);
            if let Some(old) = old {
                self.hang_up(old);
            }
            let conn = self.dial(Party::Client(at), to);
            self.clients[at].conn = Some(conn);
            return;
        };
        if !client.is_connected {
            return;
        }
        client.is_waiting = true;
        let ask = match client.leader {
            None => Ask::Leader(client.partition.clone()),
            Some((_, epoch)) => self.wanted(at, epoch),
        };
        self.send_request(at, conn, ask);
    }

    fn wanted(&mut self, at: usize, leader_epoch: i32) -> Ask {
        let count = 1 + self.rng.below(3);
        let (done, next) = (self.facts.offset.0, self.facts.offset.1 + 1);
        let keys = self.keys();
        let client = &mut self.clients[at];
        let partition = client.partition.clone();
        match &mut client.role {
            Role::Producer(_) => self.producers_request(at, count, keys),
            Role::Transactional(producer) => producer.ask(),
            Role::Subscriber(_) => self.subscribers_request(at, self.clients[at].to),
            Role::Worker(_) => self.workers_request(at),
            Role::Consumer { offset, last, isolation } => Ask::Read {
                partition,
                offset: *offset,
                leader_epoch,
                last_epoch: last.map_or(-1, |last| last.epoch),
                isolation: *isolation,
            },
            Role::Member { member_id, generation, step, sent, done_before } => match step {
                Step::Join => Ask::Join(join(member_id)),
                Step::Sync(members) => Ask::Sync(sync(member_id, *generation, members)),
                Step::Ask => {
                    *done_before = done;
                    Ask::Offset(GROUP.into(), TopicPartition::new(TOPIC, 0))
                }
                Step::Live => Ask::Heartbeat(GROUP.into(), member_id.clone(), *generation),
                Step::Commit => {
                    *sent = next;
                    let mut request = commit(member_id, *generation, next);
                    if self.plan.has_compaction() {
                        // The group soon leaves this partition alone, so only an old segment has its offset.
                        let partition = TopicPartition::new("archive", (next / 3) as i32);
                        request.offsets.push((partition, CommittedOffset::from_offset(next)));
                    }
                    self.see(&Seen::Commit { offset: next, is_done: false });
                    Ask::Commit(request)
                }
            },
        }
    }

    pub(super) fn client_dialled(&mut self, at: usize, tried: ConnectOutcome) {
        if tried != ConnectOutcome::Connected {
            return self.restart_session(at);
        }
        self.clients[at].is_connected = true;
        self.request(at);
    }

    pub(super) fn client_disconnected(&mut self, at: usize, conn: u64) {
        if self.clients[at].conn == Some(conn) {
            self.restart_session(at);
        }
    }

    /// Restarts a request, as the leader may have changed.
    pub(super) fn restart_session(&mut self, at: usize) {
        let client = &mut self.clients[at];
        (client.leader, client.is_connected, client.is_waiting) = (None, false, false);
        // The member asks the current coordinator what it knows. Only after it has let the member in: one that is cut off
        // cannot.
        if let Role::Member { step, .. } = &mut client.role
            && matches!(step, Step::Commit | Step::Live)
        {
            *step = Step::Join;
        }
        match &mut client.role {
            Role::Producer(producer) => producer.on_disconnected(),
            Role::Subscriber(member) => member.on_disconnected(),
            Role::Worker(worker) => worker.reset(),
            _ => {}
        }
        if let Some(conn) = client.conn.take() {
            self.hang_up(conn);
        }
        self.plan_turn(at, BACKOFF);
    }

    pub(super) fn client_answered(&mut self, at: usize, answer: Answer) {
        self.clients[at].is_waiting = false;
        self.record_answer(at, &answer);
        match answer {
            Answer::Leader(Some((leader, epoch)))
                if leader >= 0 && self.clients[at].learns(epoch) =>
            {
                self.clients[at].leader = Some((leader as usize - 1, epoch));
                self.request(at);
            }
            Answer::Leader(_) => self.restart_session(at),
            answer if matches!(self.clients[at].role, Role::Subscriber(_)) => {
                self.subscriber_answered(at, self.clients[at].to, answer);
            }
            Answer::ShareFetched(result) => self.worker_answered(at, result),
            Answer::Produced(result) => match self.clients[at].role {
                Role::Transactional(_) => self.wrote(at, result),
                _ => self.produced(at, result),
            },
            Answer::Transaction(reply) => self.transaction_answered(at, reply),
            Answer::Read(result) => self.has_read(at, result),
            Answer::Group(Reply::Join(reply)) => self.joined(at, &reply),
            Answer::Group(Reply::Sync(reply)) => self.synced(at, &reply),
            Answer::Group(Reply::Commit(errors)) => {
                let error = errors.first().copied().unwrap_or(ErrorCode::NONE);
                if let (ErrorCode::NONE, Role::Member { sent, .. }) =
                    (error, &self.clients[at].role)
                {
                    let (offset, is_done) = (*sent, true);
                    self.see(&Seen::Commit { offset, is_done });
                }
                self.goes_on(at, error, Step::Live);
            }
            Answer::Heartbeat(error) => {
                let next = match self.clients[at].role {
                    Role::Member { generation, .. }
                        if self.plan.commits && self.committer == (at, generation) =>
                    {
                        Step::Commit
                    }
                    _ => Step::Live,
                };
                self.goes_on(at, error, next);
            }
            Answer::Offset(Ok(offset)) => {
                let client = &self.clients[at];
                if let Role::Member { done_before, .. } = client.role {
                    // Such a coordinator does not know the commits that its successor has taken.
                    let is_outdated = self.facts.leaders.is_bypassed(&client.partition, client.to);
                    let done_before = if is_outdated { 0 } else { done_before };
                    self.see(&Seen::Offset { offset, done_before });
                }
                self.goes_on(at, ErrorCode::NONE, Step::Live);
            }
            Answer::Offset(Err(error)) => self.goes_on(at, error, Step::Ask),
            _ => self.restart_session(at),
        }
    }

    fn has_read(&mut self, at: usize, result: Result<Records, ErrorCode>) {
        let now = self.now;
        let client = &mut self.clients[at];
        let partition = client.partition.clone();
        let Role::Consumer { offset, last, isolation } = &mut client.role else {
            return;
        };
        let diverges = match &result {
            Ok(records) => records.diverges,
            Err(code) => *code == ErrorCode::OFFSET_OUT_OF_RANGE,
        };
        if diverges {
            (*offset, *last) = (0, None);
            let partition = &partition;
            self.see(&Seen::Diverges { partition });
            return self.plan_turn(at, BACKOFF);
        }
        let Ok(records) = result else {
            return self.restart_session(at);
        };
        client.progress_at = now;
        if *isolation == Isolation::TxnCommitted {
            let (kept, to) = committed(&records.bytes, records.aborted, *offset);
            let from = std::mem::replace(offset, to);
            self.see(&Seen::ReadsCommitted {
                partition: &partition,
                offsets: from..to,
                records: &kept,
            });
            return self.plan_turn(at, if from == to { 200 * MS } else { 20 * MS });
        }
        let last_batch = Batches::new(&records.bytes).map_while(Result::ok).last();
        let end = last_batch.map(|batch| batch.header.next_offset());
        let records = entries(&records.bytes, *offset, i64::MAX);
        let is_empty = end.is_none();
        if let Some(end) = end {
            // Compaction may have removed the last records of a batch.
            *last = records.last().filter(|(at, _)| at + 1 == end).map(|(_, entry)| *entry);
            *offset = end;
            self.see(&Seen::Read { partition: &partition, records: &records });
        }
        self.plan_turn(at, if is_empty { 200 * MS } else { 20 * MS });
    }

    fn joined(&mut self, at: usize, reply: &JoinReply) {
        let client = &mut self.clients[at];
        let Role::Member { member_id, generation, step, .. } = &mut client.role else {
            return;
        };
        match reply.error {
            ErrorCode::NONE => {
                *member_id = reply.member_id.to_string();
                *generation = reply.generation;
                let members = reply.members.iter().map(|member| member.member_id.clone());
                *step = Step::Sync(members.collect());
                self.request(at);
            }
            ErrorCode::MEMBER_ID_REQUIRED => {
                *member_id = reply.member_id.to_string();
                self.request(at);
            }
            error => self.goes_on(at, error, Step::Join),
        }
    }

    fn synced(&mut self, at: usize, reply: &SyncReply) {
        if let Role::Member { generation, .. } = self.clients[at].role
            && reply.error == ErrorCode::NONE
            && !reply.assignment.is_empty()
        {
            self.committer = (at, generation);
        }
        self.goes_on(at, reply.error, Step::Ask);
    }

    /// Sets a member's next step, unless the error demands another.
    fn goes_on(&mut self, at: usize, error: ErrorCode, next: Step) {
        let now = self.now;
        let client = &mut self.clients[at];
        let Role::Member { member_id, step, .. } = &mut client.role else {
            return;
        };
        match error {
            ErrorCode::NONE => {
                client.progress_at = now;
                let pause = if next == Step::Commit { 200 * MS } else { 100 * MS };
                *step = next;
                self.plan_turn(at, pause);
            }
            ErrorCode::REBALANCE_IN_PROGRESS => {
                *step = Step::Join;
                self.plan_turn(at, MS);
            }
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION => {
                member_id.clear();
                *step = Step::Join;
                self.plan_turn(at, MS);
            }
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => self.plan_turn(at, BACKOFF),
            _ => self.restart_session(at),
        }
    }
}

fn join(member_id: &str) -> JoinRequest {
    JoinRequest {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        group_instance_id: None,
        require_known_member_id: true,
        support_skipping_assignment: false,
        client_id: "member".into(),
        client_host: "/".into(),
        rebalance_timeout_ms: 2000,
        session_timeout_ms: 2000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), Bytes::new())],
        reason: None,
    }
}

/// The group's leader gives the work to the first member.
fn sync(member_id: &str, generation: i32, members: &[Arc<str>]) -> SyncRequest {
    let work = |at| if at == 0 { &b"work"[..] } else { b"" };
    let assignments = members.iter().enumerate();
    let assignments = assignments.map(|(at, id)| (id.to_string(), Bytes::from_static(work(at))));
    SyncRequest {
        group_id: GROUP.into(),
        generation,
        member_id: member_id.into(),
        group_instance_id: None,
        protocol_type: None,
        protocol: None,
        assignments: assignments.collect(),
    }
}

fn commit(member_id: &str, generation: i32, offset: i64) -> CommitRequest {
    let partition = TopicPartition::new(TOPIC, 0);
    CommitRequest {
        group_id: GROUP.into(),
        generation,
        member: Identity { member_id: member_id.into(), group_instance_id: None },
        producer: None,
        offsets: vec![(partition, CommittedOffset::from_offset(offset))],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactional_producer_remembers_the_epoch_of_each_partition() {
        let mut clients = Client::all(&Plan::calm(0).with_transactions());
        clients.retain(|client| matches!(client.role, Role::Transactional(_)));
        let producer = &mut clients[0];
        producer.aim();
        assert!(producer.learns(5));

        // The producer sends a request to another partition, and returns.
        producer.partition = TopicPartition::new("other", 0);
        assert!(producer.learns(1));
        producer.aim();
        assert!(!producer.learns(4));
        assert!(producer.learns(5));
    }
}
