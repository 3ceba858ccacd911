//! Members of the consumer group and of the share group. They join, revoke slowly, commit, stall, leave and die.
//!
//! A member relies on its partitions only while no timeout can have removed it. Both timeouts count from the time at which it
//! sent a request, because the coordinator starts them later.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_cluster::group::effect::{
    CommitRequest, CommittedOffset, GroupKind, Identity, JoinReply, JoinRequest, Reply, SyncReply,
    SyncRequest,
};
use broker_cluster::group::server_assigned::requests::{
    HeartbeatReply, HeartbeatRequest, JOIN_EPOCH, LEAVE_EPOCH, Partition,
};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::internal::consumer_protocol::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE,
};
use proto::kafka::internal::{from_versioned, to_versioned};

use super::asks::{Answer, Ask};
use super::clients::{BACKOFF, Role};
use super::facts::Seen;
use super::group_facts::{Claim, GroupEvent};
use super::groups::OFFSETS;
use super::operator::topic_id;
use super::plan::{MS, Plan, SECOND, TOPIC};
use super::shares::SHARE_GROUP;
use super::world::{World, id_of};

const CONSUMER_GROUP: &str = "consumers";
const SESSION_TIMEOUT: u64 = 2 * SECOND;
const REBALANCE_TIMEOUT: u64 = 2500 * MS;
const HEARTBEAT_INTERVAL: u64 = 200 * MS;

/// The next request of a member.
#[derive(Debug, Clone)]
enum Step {
    Heartbeat,
    /// of the classic protocol
    Join,
    /// with the members, if this one leads a classic group
    Sync(Vec<Arc<str>>),
    FetchOffset(i32),
    /// partition and offset
    Commit(i32, i64),
    Leave,
}

#[derive(Debug)]
pub(super) struct Subscriber {
    /// `Classic`: a member of the consumer group that uses the classic protocol, and revokes eagerly
    kind: GroupKind,
    pub(super) id: String,
    epoch: i32,
    step: Step,
    pub(super) assigned: BTreeSet<i32>,
    /// has the assigned partitions, and the others until `revokes_at`
    claim: Claim,
    revokes_at: u64,
    /// the owned partitions that the coordinator knows; `None` after an error
    reported: Option<BTreeSet<i32>>,
    /// new partitions whose committed offset it has not fetched
    unfetched: BTreeSet<i32>,
    /// of the request in flight
    sent_at: u64,
    /// Whether that request went to the coordinator that ZooKeeper names. A former one may not know of a preferred election,
    /// and its answers do not delay the timeouts of its successor.
    asks_current: bool,
    /// the highest successful commit when that request was sent
    done_before: i64,
    /// `sent_at` of the last request after which it had nothing to revoke
    reconciled_at: u64,
    /// the broker that has answered its last heartbeat
    coordinator: Option<usize>,
}

impl Subscriber {
    /// Returns the first members of the consumer group, and then those of the share group.
    pub(super) fn all(plan: &Plan) -> impl Iterator<Item = Self> {
        let consumers = std::iter::repeat_n(GroupKind::Consumer, plan.subscribers);
        let classic = std::iter::repeat_n(GroupKind::Classic, plan.classic_subscribers);
        let workers = std::iter::repeat_n(GroupKind::Share, plan.workers);
        let kinds = consumers.chain(classic).chain(workers).enumerate();
        kinds.map(|(number, kind)| Self::new(kind, format!("m{number}")))
    }

    fn new(kind: GroupKind, id: String) -> Self {
        let (id, step) = match kind {
            GroupKind::Classic => (String::new(), Step::Join),
            _ => (id, Step::Heartbeat),
        };
        Self {
            kind,
            id,
            epoch: JOIN_EPOCH,
            step,
            assigned: BTreeSet::new(),
            claim: Claim::default(),
            revokes_at: u64::MAX,
            reported: None,
            unfetched: BTreeSet::new(),
            sent_at: 0,
            asks_current: false,
            done_before: 0,
            reconciled_at: 0,
            coordinator: None,
        }
    }

    /// Gives up all partitions, and joins again.
    fn rejoin(&mut self) {
        *self = Self { id: std::mem::take(&mut self.id), ..Self::new(self.kind, String::new()) };
    }

    /// The request in flight has failed, and may or may not have taken effect.
    pub(super) fn on_disconnected(&mut self) {
        self.reported = None;
        if matches!(self.step, Step::Sync(_)) {
            self.step = Step::Join;
        }
    }

    fn heartbeat(&mut self, epoch: i32) -> Ask {
        let group = match self.kind {
            GroupKind::Share => SHARE_GROUP,
            _ => CONSUMER_GROUP,
        };
        let id = self.id.as_str().into();
        let mut request = HeartbeatRequest::new(self.kind, group.into(), id, epoch);
        request.session_timeout_ms = (SESSION_TIMEOUT / MS) as i32;
        if self.reported.is_none() {
            request.is_full = true;
            request.topics = Some([TOPIC.into()].into());
        }
        if self.kind == GroupKind::Consumer {
            let (topic, owned) = (topic_id(TOPIC), &self.claim.indexes);
            let partitions = owned.iter().map(|&index| Partition { topic, index });
            request.owned = (self.reported.as_ref() != Some(owned)).then(|| partitions.collect());
            request.rebalance_timeout_ms =
                request.is_full.then_some((REBALANCE_TIMEOUT / MS) as i32);
        }
        self.reported = Some(self.claim.indexes.clone());
        Ask::GroupHeartbeat(Box::new(request))
    }

    fn join(&self) -> JoinRequest {
        let subscription =
            ConsumerProtocolSubscription { topics: vec![TOPIC.into()], ..Default::default() };
        let subscription = to_versioned(&subscription, 1).unwrap_or_default();
        JoinRequest {
            group_id: CONSUMER_GROUP.into(),
            member_id: self.id.clone(),
            group_instance_id: None,
            require_known_member_id: true,
            support_skipping_assignment: false,
            client_id: "classic".into(),
            client_host: "/".into(),
            rebalance_timeout_ms: (REBALANCE_TIMEOUT / MS) as i32,
            session_timeout_ms: (SESSION_TIMEOUT / MS) as i32,
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![("roundrobin".into(), subscription)],
            reason: None,
        }
    }

    fn sync(&self, members: &[Arc<str>], partitions: i32) -> SyncRequest {
        let assign = |(rank, id): (usize, &Arc<str>)| {
            let indexes = (0..partitions).skip(rank).step_by(members.len());
            (id.to_string(), encode_assignment(indexes.collect()))
        };
        SyncRequest {
            group_id: CONSUMER_GROUP.into(),
            generation: self.epoch,
            member_id: self.id.clone(),
            group_instance_id: None,
            protocol_type: None,
            protocol: None,
            assignments: members.iter().enumerate().map(assign).collect(),
        }
    }

    fn commit(&self, index: i32, offset: i64) -> CommitRequest {
        let partition = TopicPartition::new(TOPIC, index);
        CommitRequest {
            group_id: CONSUMER_GROUP.into(),
            generation: self.epoch,
            member: Identity { member_id: self.id.clone(), group_instance_id: None },
            producer: None,
            offsets: vec![(partition, CommittedOffset::from_offset(offset))],
        }
    }

    /// Takes a successful answer, which renews the session.
    fn renew(&mut self, assignment: Option<BTreeSet<i32>>) {
        if let Some(assigned) = assignment {
            let added = assigned.difference(&self.claim.indexes);
            self.unfetched.extend(added);
            self.claim.indexes.extend(&assigned);
            self.assigned = assigned;
        }
        if !self.asks_current {
            return;
        }
        if self.claim.indexes == self.assigned {
            self.reconciled_at = self.sent_at;
        }
        let until = (self.sent_at + SESSION_TIMEOUT).min(self.reconciled_at + REBALANCE_TIMEOUT);
        // the coordinator's clock has whole milliseconds
        self.claim.until = until - MS;
    }
}

fn encode_assignment(partitions: Vec<i32>) -> Bytes {
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: vec![consumer_protocol::TopicPartition {
            topic: TOPIC.into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    };
    to_versioned(&assignment, 0).unwrap_or_default()
}

fn decode_assignment(bytes: &Bytes) -> BTreeSet<i32> {
    let assignment: ConsumerProtocolAssignment = from_versioned(bytes).unwrap_or_default();
    let topics = assignment.assigned_partitions.into_iter();
    topics.flat_map(|topic| topic.partitions).collect()
}

impl World {
    pub(super) fn subscriber(&mut self, at: usize) -> &mut Subscriber {
        match &mut self.clients[at].role {
            Role::Subscriber(member) => member,
            other => unreachable!("client {at} is {other:?}"),
        }
    }

    /// Whether a fault of a client happens now. None does after the other faults have ended.
    pub(super) fn misbehaves(&mut self, per_mille: usize) -> bool {
        !self.is_healing && self.rng.below(1000) < per_mille
    }

    fn see_claim(&mut self, client: usize) {
        let (now, member) = (self.now, self.subscriber(client));
        if member.kind != GroupKind::Share {
            let claim = &member.claim.clone();
            self.see(&Seen::Group(GroupEvent::Owns { client, claim, now }));
        }
    }

    pub(super) fn subscribers_request(&mut self, at: usize, to: usize) -> Ask {
        let (now, partitions) = (self.now, self.plan.partitions);
        let state = self.facts.states.get(&TopicPartition::new(OFFSETS, 0));
        let asks_current = state.is_some_and(|state| state.leader == id_of(to).get());
        let done_before = match self.subscriber(at).step {
            Step::FetchOffset(index) | Step::Commit(index, _) => {
                self.facts.groups.commits(index).done
            }
            _ => 0,
        };
        let member = self.subscriber(at);
        (member.sent_at, member.asks_current) = (now, asks_current);
        member.done_before = done_before;
        let ask = match member.step.clone() {
            Step::Heartbeat if member.kind == GroupKind::Classic => {
                Ask::Heartbeat(CONSUMER_GROUP.into(), member.id.clone(), member.epoch)
            }
            Step::Heartbeat => {
                if now >= member.revokes_at {
                    member.claim.indexes = member.assigned.clone();
                    member.revokes_at = u64::MAX;
                }
                member.heartbeat(member.epoch)
            }
            Step::Join => {
                member.rejoin();
                (member.sent_at, member.asks_current) = (now, asks_current);
                Ask::Join(member.join())
            }
            Step::Sync(members) => Ask::Sync(member.sync(&members, partitions)),
            Step::FetchOffset(index) => {
                Ask::Offset(CONSUMER_GROUP.into(), TopicPartition::new(TOPIC, index))
            }
            Step::Commit(index, offset) => Ask::Commit(member.commit(index, offset)),
            Step::Leave => {
                member.claim = Claim::default();
                member.heartbeat(LEAVE_EPOCH)
            }
        };
        self.see_claim(at);
        ask
    }

    pub(super) fn subscriber_answered(&mut self, at: usize, from: usize, answer: Answer) {
        if self.misbehaves(30) {
            self.coverage.happened("answer to a member lost");
            return self.restart_session(at);
        }
        let step = self.subscriber(at).step.clone();
        let error = match (step, answer) {
            (Step::Leave, _) => {
                self.coverage.happened("member left");
                return self.replace_subscriber(at);
            }
            (_, Answer::Group(Reply::Heartbeat(Ok(reply)))) => {
                self.on_heartbeat_reply(at, from, reply);
                ErrorCode::NONE
            }
            (_, Answer::Group(Reply::Heartbeat(Err(refusal)))) => refusal.code,
            (_, Answer::Heartbeat(error)) => self.on_classic_heartbeat_reply(at, error),
            (_, Answer::Group(Reply::Join(reply))) => return self.on_join_reply(at, &reply),
            (_, Answer::Group(Reply::Sync(reply))) => self.on_sync_reply(at, &reply),
            (Step::FetchOffset(index), Answer::Offset(result)) => {
                return self.on_offset_reply(at, index, result);
            }
            (Step::Commit(index, offset), Answer::Group(Reply::Commit(errors))) => {
                return self.on_commit_reply(at, index, offset, &errors);
            }
            _ => ErrorCode::NOT_COORDINATOR,
        };
        match error {
            ErrorCode::NONE => {
                self.clients[at].progress_at = self.now;
                self.see_claim(at);
                self.choose_step(at);
            }
            error => self.on_refusal(at, error),
        }
    }

    fn on_heartbeat_reply(&mut self, at: usize, from: usize, reply: HeartbeatReply) {
        let delay = match self.is_healing {
            true => 0,
            false => *self.rng.pick(&[0, 0, 0, 500 * MS, 500 * MS, 3 * SECOND]),
        };
        let (now, member) = (self.now, self.subscriber(at));
        member.epoch = reply.epoch;
        let assignment = reply.assignment;
        member.renew(assignment.map(|all| all.iter().map(|one| one.index).collect()));
        if member.claim.indexes != member.assigned && member.revokes_at == u64::MAX {
            member.revokes_at = now + delay;
        }
        let previous = member.coordinator.replace(from);
        if previous.is_some_and(|previous| previous != from) {
            self.coverage.happened("member continued at another coordinator");
        }
    }

    /// A coordinator that loads its groups confirms any member. So one whose time is over cannot trust the answer.
    fn on_classic_heartbeat_reply(&mut self, at: usize, error: ErrorCode) -> ErrorCode {
        let (now, member) = (self.now, self.subscriber(at));
        match error {
            ErrorCode::NONE if now >= member.claim.until => return ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::NONE => member.renew(None),
            _ => {}
        }
        error
    }

    fn on_join_reply(&mut self, at: usize, reply: &JoinReply) {
        let member = self.subscriber(at);
        match reply.error {
            ErrorCode::NONE => {
                let members = reply.members.iter().map(|one| one.member_id.clone());
                (member.epoch, member.step) = (reply.generation, Step::Sync(members.collect()));
            }
            ErrorCode::MEMBER_ID_REQUIRED => {}
            error => return self.on_refusal(at, error),
        }
        member.id = reply.member_id.to_string();
        if reply.error == ErrorCode::NONE {
            self.coverage.happened(match reply.leader {
                Some(_) => "consumer group was classic",
                None => "classic member joined a consumer group",
            });
        }
        self.plan_turn(at, MS);
    }

    fn on_sync_reply(&mut self, at: usize, reply: &SyncReply) -> ErrorCode {
        let member = self.subscriber(at);
        match reply.error {
            ErrorCode::NONE => member.renew(Some(decode_assignment(&reply.assignment))),
            _ => member.step = Step::Join,
        }
        reply.error
    }

    fn on_offset_reply(&mut self, at: usize, index: i32, result: Result<Option<i64>, ErrorCode>) {
        let member = self.subscriber(at);
        member.step = Step::Heartbeat;
        if let Some(offset) = result.ok().filter(|_| member.asks_current) {
            member.unfetched.remove(&index);
            let done_before = member.done_before;
            self.see(&Seen::Group(GroupEvent::Resumes { index, offset, done_before }));
        }
        self.plan_turn(at, HEARTBEAT_INTERVAL / 2);
    }

    /// The next heartbeat shows what a refusal means.
    fn on_commit_reply(&mut self, at: usize, index: i32, offset: i64, errors: &[ErrorCode]) {
        let member = self.subscriber(at);
        member.step = Step::Heartbeat;
        let done_before = member.done_before;
        if errors == [ErrorCode::NONE] {
            self.see(&Seen::Group(GroupEvent::Committed { index, offset, done_before }));
        } else if errors == [ErrorCode::UNKNOWN_MEMBER_ID] {
            self.coverage.happened("commit of a removed member refused");
        }
        self.plan_turn(at, HEARTBEAT_INTERVAL / 2);
    }

    fn on_refusal(&mut self, at: usize, error: ErrorCode) {
        self.log(|| format!("client {at} is refused: {error}"));
        let member = self.subscriber(at);
        member.reported = None;
        match error {
            ErrorCode::UNKNOWN_MEMBER_ID if member.kind == GroupKind::Classic => {
                member.id.clear();
                member.rejoin();
            }
            ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::REBALANCE_IN_PROGRESS => member.rejoin(),
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {}
            _ => return self.restart_session(at),
        }
        self.see_claim(at);
        self.plan_turn(at, BACKOFF);
    }

    /// Decides what follows a successful heartbeat.
    fn choose_step(&mut self, at: usize) {
        if self.misbehaves(10) {
            self.coverage.happened("member died");
            return self.replace_subscriber(at);
        }
        let (leaves, stalls) = (self.misbehaves(15), self.misbehaves(15));
        let (commits, pick) = (self.rng.chance(40) || stalls, self.rng.below(1 << 16));
        let member = self.subscriber(at);
        let owned = &member.claim.indexes;
        member.unfetched.retain(|index| owned.contains(index));
        let chosen = owned.iter().nth(pick % owned.len().max(1)).copied();
        let step = match (member.unfetched.first().copied(), chosen) {
            _ if leaves && member.kind != GroupKind::Classic => Step::Leave,
            _ if member.kind == GroupKind::Share => Step::Heartbeat,
            (Some(index), _) => Step::FetchOffset(index),
            (None, Some(index)) if commits => {
                let offset = self.facts.groups.commits(index).prepared + 1;
                self.see(&Seen::Group(GroupEvent::PreparesCommit { index, offset }));
                Step::Commit(index, offset)
            }
            _ => Step::Heartbeat,
        };
        let pause = match step {
            _ if stalls => SECOND + self.rng.next_u64() % (3 * SECOND),
            Step::Heartbeat => HEARTBEAT_INTERVAL,
            _ => HEARTBEAT_INTERVAL / 2,
        };
        self.subscriber(at).step = step;
        self.plan_turn(at, pause);
    }

    /// A member has ended. Another one starts a while later.
    fn replace_subscriber(&mut self, at: usize) {
        let id = format!("m{at}-{}", self.now);
        let member = self.subscriber(at);
        *member = Subscriber::new(member.kind, id);
        self.see_claim(at);
        let pause = self.rng.next_u64() % (3 * SECOND);
        self.plan_turn(at, pause);
    }
}
