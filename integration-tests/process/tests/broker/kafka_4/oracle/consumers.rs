//! Membership in consumer groups: ConsumerGroupHeartbeat and ConsumerGroupDescribe.

use harness::proc::wait_until;
use proto::kafka::internal::consumer_protocol::ConsumerProtocolSubscription;
use proto::kafka::internal::to_versioned;
use proto::kafka::messages::consumer_group_describe::{Assignment, ConsumerGroupDescribeRequest};
use proto::kafka::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest as Heartbeat, ConsumerGroupHeartbeatResponse,
    RequestTopicPartitions,
};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use proto::kafka::messages::sync_group::SyncGroupRequest;
use proto::kafka::{ErrorCode, Str};

use super::{Side, describe_epoch, texts};

/// A client's state: its first request, and the latest epoch and assignment.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) first: Heartbeat,
    pub(super) epoch: i32,
    pub(super) assigned: Vec<RequestTopicPartitions>,
}

impl Member {
    pub(super) fn new(group: &str, id: &str, topic: &str) -> Self {
        let first = Heartbeat {
            group_id: group.into(),
            member_id: id.into(),
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: Some(texts(&[topic])),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        Self { first, epoch: 0, assigned: Vec::new() }
    }

    fn with(mut self, change: impl FnOnce(&mut Heartbeat)) -> Self {
        change(&mut self.first);
        self
    }

    /// Returns a heartbeat that reports no change.
    pub(super) fn empty(&self, member_epoch: i32) -> Heartbeat {
        Heartbeat {
            group_id: self.first.group_id.clone(),
            member_id: self.first.member_id.clone(),
            instance_id: self.first.instance_id.clone(),
            member_epoch,
            ..Default::default()
        }
    }

    /// Returns the first request, or one that confirms the assignment.
    fn next(&self) -> Heartbeat {
        match self.epoch {
            0 => self.first.clone(),
            epoch => {
                Heartbeat { topic_partitions: Some(self.assigned.clone()), ..self.empty(epoch) }
            }
        }
    }

    fn apply(&mut self, answer: &ConsumerGroupHeartbeatResponse) {
        if answer.error_code == ErrorCode::NONE {
            self.epoch = answer.member_epoch;
        }
        if let Some(assignment) = &answer.assignment {
            let topics = assignment.topic_partitions.iter();
            let owned = topics.map(|topic| RequestTopicPartitions {
                topic_id: topic.topic_id,
                partitions: topic.partitions.clone(),
                ..Default::default()
            });
            self.assigned = owned.collect();
        }
    }

    pub(super) fn beat(&mut self, side: &mut Side, question: &str) {
        self.send(side, question, &self.next());
    }

    fn send(&mut self, side: &mut Side, question: &str, request: &Heartbeat) {
        self.apply(&ask(side, question, 1, request));
    }

    pub(super) fn leave(&self, side: &mut Side, question: &str) {
        ask(side, question, 1, &self.empty(-1));
    }

    /// Sends heartbeats until the member has that many partitions, and notes their topics.
    pub(super) fn settle(&mut self, side: &mut Side, question: &str, partitions: usize) {
        wait_until(question, || {
            let answer = side.call(1, &self.next());
            assert_eq!(answer.error_code, ErrorCode::NONE, "{question}: {answer:?}");
            self.apply(&answer);
            let counts = self.assigned.iter().map(|topic| topic.partitions.len());
            counts.sum::<usize>() == partitions
        });
        self.apply(&side.call(1, &self.next()));
        let counts = side.count(self.assigned.iter().map(|t| (t.topic_id, &t.partitions)));
        side.note(question, counts);
    }
}

pub(super) fn ask(
    side: &mut Side,
    question: &str,
    version: i16,
    request: &Heartbeat,
) -> ConsumerGroupHeartbeatResponse {
    let answer = side.call(version, request);
    if answer.error_code != ErrorCode::NONE {
        side.note(question, answer.error_code);
        return answer;
    }
    let assigned = answer.assignment.as_ref().map(|assignment| {
        let topics = assignment.topic_partitions.iter();
        side.count(topics.map(|topic| (topic.topic_id, &topic.partitions)))
    });
    let epoch = describe_epoch(request.member_epoch, answer.member_epoch);
    let has_own_id = answer.member_id.as_ref() == Some(&request.member_id);
    let interval = (answer.member_epoch > 0).then_some(answer.heartbeat_interval_ms);
    side.note(question, (epoch, has_own_id, interval, assigned));
    answer
}

pub(super) fn describe(side: &mut Side, question: &str, version: i16, group: &str) {
    let request = ConsumerGroupDescribeRequest { group_ids: texts(&[group]), ..Default::default() };
    let mut group = side.call(version, &request).groups.remove(0);
    let question = format!("{question}: ConsumerGroupDescribe v{version}");
    if group.error_code != ErrorCode::NONE {
        return side.note(question, group.error_code);
    }
    let count = |assignment: &Assignment| -> Vec<(Str, usize)> {
        let topics = assignment.topic_partitions.iter();
        topics.map(|t| (t.topic_name.clone(), t.partitions.len())).collect()
    };
    group.members.sort_by_key(|m| (m.member_type, m.member_id.to_string()));
    let members = group.members.iter().map(|m| {
        // The broker chooses the id of a classic member.
        let id = (m.member_type != 0).then_some(&m.member_id);
        let client = (id, &m.instance_id, &m.rack_id, &m.client_id, &m.client_host);
        let subscription = (&m.subscribed_topic_names, &m.subscribed_topic_regex);
        let partitions = (count(&m.assignment), count(&m.target_assignment));
        let is_current = m.member_epoch == group.group_epoch;
        format!("{:?}", (client, subscription, partitions, is_current, m.member_type))
    });
    let members: Vec<String> = members.collect();
    let is_assigned = group.assignment_epoch == group.group_epoch;
    side.note(question, (&group.group_state, &group.assignor_name, is_assigned, members));
}

pub(super) fn story(side: &mut Side) {
    side.create("four", 4);
    invalid_requests(side);
    rebalance(side);
    static_members(side);
    patterns(side);
    changing_topics(side);
    limits(side);
    classic_members(side);
}

fn invalid_requests(side: &mut Side) {
    type Change = fn(&mut Heartbeat);
    let changes: [(&str, Change); 14] = [
        ("no group", |r| r.group_id = "".into()),
        ("blank group", |r| r.group_id = " ".into()),
        ("no member id", |r| r.member_id = "".into()),
        ("empty instance id", |r| r.instance_id = Some("".into())),
        ("empty rack", |r| r.rack_id = Some("".into())),
        ("no rebalance timeout", |r| r.rebalance_timeout_ms = -1),
        ("null partitions", |r| r.topic_partitions = None),
        ("owned partitions", |r| {
            r.topic_partitions = Some(vec![RequestTopicPartitions::default()]);
        }),
        ("no subscription", |r| r.subscribed_topic_names = None),
        ("unknown assignor", |r| r.server_assignor = Some("sticky".into())),
        ("epoch -2 without an instance id", |r| r.member_epoch = -2),
        ("epoch -3", |r| r.member_epoch = -3),
        ("epoch 5 in a missing group", |r| r.member_epoch = 5),
        ("leave of a missing group", |r| r.member_epoch = -1),
    ];
    for (question, change) in changes {
        let member = Member::new("invalid", "a", "four").with(change);
        ask(side, &format!("consumer, {question}"), 1, &member.first);
    }
    describe(side, "after invalid requests", 1, "invalid");
    let mut unnamed = Member::new("version-0", "", "four");
    let answer = ask(side, "v0 without a member id", 0, &unnamed.first);
    unnamed.apply(&answer);
    unnamed.first.member_id = answer.member_id.unwrap();
    ask(side, "v0 with the broker's member id", 0, &unnamed.next());
}

fn rebalance(side: &mut Side) {
    let mut a = Member::new("g", "a", "four").with(|r| r.rack_id = Some("r1".into()));
    a.beat(side, "a joins");
    a.beat(side, "a confirms");
    a.send(side, "a reports no change", &a.empty(a.epoch));
    let full = Heartbeat {
        member_epoch: a.epoch,
        topic_partitions: Some(a.assigned.clone()),
        ..a.first.clone()
    };
    a.send(side, "a sends all fields", &full);
    for version in 0..=1 {
        describe(side, "a alone", version, "g");
    }
    for types in [&[][..], &["consumer"], &["Consumer"], &["classic"], &["share"]] {
        side.note_listed("a alone", "g", types);
    }

    let mut b = Member::new("g", "b", "four");
    b.beat(side, "b joins");
    let before = a.clone();
    a.beat(side, "a is asked to revoke");
    a.send(side, "a's null list confirms nothing", &a.empty(a.epoch));
    a.send(side, "a still lists all", &before.next());
    b.beat(side, "b waits");
    describe(side, "during the revocation", 1, "g");
    side.note_listed("during the revocation", "g", &[]);
    let revoked = a.next();
    a.beat(side, "a has revoked");
    a.send(side, "a repeats that after a lost answer", &revoked);
    b.beat(side, "b gets the rest");
    describe(side, "a and b", 1, "g");
    ask(side, "previous epoch with revoked partitions", 1, &before.next());
    ask(side, "previous epoch without partitions", 1, &a.empty(before.epoch));
    ask(side, "future epoch", 1, &a.empty(a.epoch + 1));
    let stranger = Member::new("g", "c", "four");
    ask(side, "unknown member", 1, &stranger.empty(a.epoch));
    stranger.leave(side, "unknown member leaves");
    a.epoch = 0;
    a.beat(side, "a joins again");
    side.note_deletion("a and b", "g");

    a.leave(side, "a leaves");
    b.beat(side, "b gets all");
    let range = Heartbeat { server_assignor: Some("range".into()), ..b.next() };
    b.send(side, "b chooses range", &range);
    describe(side, "with range", 1, "g");
    let nothing = Heartbeat { subscribed_topic_names: Some(Vec::new()), ..b.next() };
    b.send(side, "b subscribes to nothing", &nothing);
    b.beat(side, "b has revoked all");
    b.leave(side, "b leaves");
    side.note_listed("empty", "g", &[]);
    side.note_deletion("empty", "g");
    describe(side, "deleted", 1, "g");
}

fn static_members(side: &mut Side) {
    let member = |id, instance: &str| {
        Member::new("static", id, "four").with(|r| r.instance_id = Some(instance.into()))
    };
    let (mut old, mut new) = (member("old", "i"), member("new", "i"));
    old.beat(side, "static member joins");
    new.beat(side, "second member with a live instance id");
    ask(side, "other member id with that instance id", 1, &new.empty(old.epoch));
    ask(side, "unknown instance id", 1, &member("old", "j").empty(old.epoch));
    ask(side, "static member leaves for a while", 1, &old.empty(-2));
    describe(side, "static member is away", 1, "static");
    new.beat(side, "its successor joins");
    side.note("the successor has its epoch", new.epoch == old.epoch);
    old.beat(side, "replaced static member");
    describe(side, "with the successor", 1, "static");
    let request = LeaveGroupRequest {
        group_id: "static".into(),
        members: vec![MemberIdentity { group_instance_id: Some("i".into()), ..Default::default() }],
        ..Default::default()
    };
    let left = side.call(5, &request);
    let codes: Vec<_> = left.members.iter().map(|m| m.error_code).collect();
    side.note("LeaveGroup removes an instance", (left.error_code, codes));
    new.beat(side, "removed static member");
}

fn patterns(side: &mut Side) {
    let member = |pattern: &str| {
        Member::new("patterns", "a", "").with(|r| {
            r.subscribed_topic_names = None;
            r.subscribed_topic_regex = Some(pattern.into());
        })
    };
    for pattern in ["[", "a(?=b)", r"(a)\1", "*"] {
        member(pattern).beat(side, &format!("pattern {pattern}"));
    }
    for topic in ["p-1", "p-1x", "xp-1"] {
        side.create(topic, 1);
    }
    let mut a = member(r"p-\d");
    a.settle(side, "a pattern matches whole names", 1);
    describe(side, "with a pattern", 1, "patterns");
    let names = Heartbeat { subscribed_topic_names: Some(texts(&["four"])), ..a.next() };
    a.send(side, "names next to a pattern", &names);
    let removed = Heartbeat { subscribed_topic_regex: Some("".into()), ..a.next() };
    a.send(side, "an empty pattern removes it", &removed);
}

fn changing_topics(side: &mut Side) {
    let mut a = Member::new("changes", "a", "changing");
    a.beat(side, "subscription to a missing topic");
    side.create("changing", 1);
    a.settle(side, "the topic is created", 1);
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: "changing".into(),
            count: 3,
            ..Default::default()
        }],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(side.call(3, &request).results[0].error_code, ErrorCode::NONE);
    a.settle(side, "the topic grows", 3);
    side.delete("changing");
    a.settle(side, "the topic is deleted", 0);
}

fn limits(side: &mut Side) {
    let mut members = ["a", "b", "c", "d"].map(|id| Member::new("full", id, "missing"));
    for (at, member) in members.iter_mut().enumerate() {
        member.beat(side, &format!("consumer {at} joins a group of at most 3"));
    }
    ask(side, "a member joins a full group again", 1, &members[0].first);

    let mut slow = Member::new("slow", "a", "four").with(|r| r.rebalance_timeout_ms = 100);
    let mut other = Member::new("slow", "b", "four");
    slow.beat(side, "slow member joins");
    other.beat(side, "another member joins it");
    slow.beat(side, "slow member is asked to revoke");
    other.settle(side, "a revocation outlasts the rebalance timeout", 4);
    slow.beat(side, "slow member revokes too late");
}

/// Returns a JoinGroup of version 3, which needs no member id.
pub(super) fn join_classic(group: &str, protocol_type: &str) -> JoinGroupRequest {
    let subscription =
        ConsumerProtocolSubscription { topics: texts(&["four"]), ..Default::default() };
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: protocol_type.into(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".into(),
            metadata: to_versioned(&subscription, 1).unwrap(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn classic_members(side: &mut Side) {
    side.call(3, &join_classic("connect", "connect"));
    Member::new("connect", "a", "four").beat(side, "consumer joins a group of Connect");
    describe(side, "classic group", 1, "connect");

    let mut new = Member::new("mixed", "new", "four");
    new.beat(side, "new member joins");
    let refused = side.call(3, &join_classic("mixed", "connect"));
    side.note("Connect joins a consumer group", refused.error_code);
    let mut join = join_classic("mixed", "consumer");
    let mut rejoin = |side: &mut Side, question: &str| {
        let joined = side.call(3, &join);
        join.member_id = joined.member_id.clone();
        let sync = SyncGroupRequest {
            group_id: "mixed".into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            ..Default::default()
        };
        let codes = (joined.error_code, side.call(3, &sync).error_code);
        let leader = (&joined.leader, joined.members.len());
        side.note(question, (codes, &joined.protocol_name, leader));
        HeartbeatRequest {
            group_id: "mixed".into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id,
            ..Default::default()
        }
    };
    let beat = |side: &mut Side, question: &str, request: &HeartbeatRequest| {
        let code = side.call(3, request).error_code;
        side.note(question, code);
    };
    let heartbeat = rejoin(side, "classic member joins a consumer group");
    beat(side, "classic member waits", &heartbeat);
    new.settle(side, "new member gives up half", 2);
    beat(side, "classic member's partitions are free", &heartbeat);
    let mut heartbeat = rejoin(side, "classic member joins again");
    beat(side, "classic member is stable", &heartbeat);
    describe(side, "mixed group", 1, "mixed");
    heartbeat.generation_id += 1;
    beat(side, "classic member with a wrong generation", &heartbeat);
    heartbeat.generation_id -= 1;
    new.leave(side, "last new member leaves");
    describe(side, "after the last new member", 1, "mixed");
    beat(side, "classic member in a classic group", &heartbeat);
    describe(side, "after the classic member's heartbeat", 1, "mixed");
}
