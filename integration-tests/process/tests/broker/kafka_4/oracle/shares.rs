//! Membership in share groups, and the requests of their administrators.

use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::share_group_describe::ShareGroupDescribeRequest;
use proto::kafka::messages::share_group_heartbeat::ShareGroupHeartbeatRequest as Heartbeat;
use proto::kafka::messages::{
    alter_share_group_offsets as alter, delete_share_group_offsets as delete,
    describe_share_group_offsets as offsets,
};

use super::{Side, consumers, describe_epoch, texts};

pub(super) fn join(group: &str, id: &str, topic: &str) -> Heartbeat {
    Heartbeat {
        group_id: group.into(),
        member_id: id.into(),
        subscribed_topic_names: Some(texts(&[topic])),
        ..Default::default()
    }
}

fn with_epoch(request: &Heartbeat, member_epoch: i32) -> Heartbeat {
    Heartbeat { member_epoch, subscribed_topic_names: None, ..request.clone() }
}

/// Joins, and sends heartbeats until that many partitions are assigned. Returns the next heartbeat.
pub(super) fn settle(side: &mut Side, first: &Heartbeat, partitions: usize) -> Heartbeat {
    let mut request = first.clone();
    wait_until("an assignment in a share group", || {
        let answer = side.call(1, &request);
        assert_eq!(answer.error_code, ErrorCode::NONE, "{answer:?}");
        request = with_epoch(first, answer.member_epoch);
        let topics = answer.assignment.iter().flat_map(|a| &a.topic_partitions);
        topics.map(|topic| topic.partitions.len()).sum::<usize>() == partitions
    });
    request
}

pub(super) fn ask(side: &mut Side, question: &str, request: &Heartbeat) {
    let answer = side.call(1, request);
    let question = format!("share, {question}");
    if answer.error_code != ErrorCode::NONE {
        return side.note(question, answer.error_code);
    }
    let epoch = describe_epoch(request.member_epoch, answer.member_epoch);
    let interval = (answer.member_epoch > 0).then_some(answer.heartbeat_interval_ms);
    side.note(question, (epoch, answer.member_id, interval));
}

pub(super) fn describe(side: &mut Side, question: &str, group: &str) {
    let request = ShareGroupDescribeRequest { group_ids: texts(&[group]), ..Default::default() };
    let mut group = side.call(1, &request).groups.remove(0);
    let question = format!("{question}: ShareGroupDescribe");
    if group.error_code != ErrorCode::NONE {
        return side.note(question, group.error_code);
    }
    group.members.sort_by_key(|m| m.member_id.to_string());
    let members = group.members.iter().map(|m| {
        let topics = m.assignment.topic_partitions.iter();
        let counts: Vec<_> = topics.map(|t| (&t.topic_name, t.partitions.len())).collect();
        let client = (&m.member_id, &m.rack_id, &m.client_id, &m.client_host);
        (client, &m.subscribed_topic_names, counts)
    });
    let members: Vec<_> = members.collect();
    side.note(question, (&group.group_state, &group.assignor_name, members));
}

/// Returns the start offsets and lags of partition 0 of a topic, or of all that the group has.
pub(super) fn start_offsets(
    side: &mut Side,
    version: i16,
    group: &str,
    topic: Option<&str>,
) -> String {
    let topic = topic.map(|name| offsets::RequestTopic {
        topic_name: name.into(),
        partitions: vec![0],
        ..Default::default()
    });
    let request = offsets::DescribeShareGroupOffsetsRequest {
        groups: vec![offsets::RequestGroup {
            group_id: group.into(),
            topics: topic.map(|topic| vec![topic]),
            ..Default::default()
        }],
        ..Default::default()
    };
    let group = side.call(version, &request).groups.remove(0);
    let partitions = group.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|p| (&topic.topic_name, p.error_code, p.start_offset, p.lag))
    });
    format!("{:?}", (group.error_code, partitions.collect::<Vec<_>>()))
}

pub(super) fn note_offsets(side: &mut Side, question: &str, group: &str, topic: Option<&str>) {
    let answer = start_offsets(side, 1, group, topic);
    side.note(format!("{question}: DescribeShareGroupOffsets of {topic:?}"), answer);
}

pub(super) fn note_reset(
    side: &mut Side,
    question: &str,
    group: &str,
    (topic, partition_index): (&str, i32),
    start_offset: i64,
) {
    let request = alter::AlterShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: vec![alter::RequestTopic {
            topic_name: topic.into(),
            partitions: vec![alter::RequestPartition {
                partition_index,
                start_offset,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = side.call(0, &request);
    let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
    let codes: Vec<_> = partitions.map(|p| p.error_code).collect();
    side.note(format!("{question}: AlterShareGroupOffsets"), (answer.error_code, codes));
}

pub(super) fn note_offset_deletion(side: &mut Side, question: &str, group: &str, topic: &str) {
    let request = delete::DeleteShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: vec![delete::RequestTopic { topic_name: topic.into(), ..Default::default() }],
        ..Default::default()
    };
    let answer = side.call(0, &request);
    let codes: Vec<_> = answer.responses.iter().map(|t| t.error_code).collect();
    side.note(format!("{question}: DeleteShareGroupOffsets"), (answer.error_code, codes));
}

pub(super) fn story(side: &mut Side) {
    side.create("jobs", 1);
    side.append("jobs", 10);
    invalid_requests(side);
    members(side);
    administration(side);
    other_kinds(side);
}

fn invalid_requests(side: &mut Side) {
    type Change = fn(&mut Heartbeat);
    let changes: [(&str, Change); 8] = [
        ("no group", |r| r.group_id = "".into()),
        ("no member id", |r| r.member_id = "".into()),
        ("empty rack", |r| r.rack_id = Some("".into())),
        ("no subscription", |r| r.subscribed_topic_names = None),
        ("empty subscription", |r| r.subscribed_topic_names = Some(Vec::new())),
        ("epoch -2", |r| r.member_epoch = -2),
        ("epoch 5 in a missing group", |r| r.member_epoch = 5),
        ("leave of a missing group", |r| r.member_epoch = -1),
    ];
    for (question, change) in changes {
        let mut request = join("invalid-share", "a", "jobs");
        change(&mut request);
        ask(side, question, &request);
    }
    describe(side, "after invalid requests", "invalid-share");
}

fn members(side: &mut Side) {
    let a = settle(side, &join("workers", "a", "jobs"), 1);
    ask(side, "no change", &a);
    ask(side, "future epoch", &with_epoch(&a, a.member_epoch + 1));
    ask(side, "unknown member", &with_epoch(&join("workers", "x", ""), 1));
    let others = ["b", "c"].map(|id| settle(side, &join("workers", id, "jobs"), 1));
    ask(side, "fourth member of at most 3", &join("workers", "d", "jobs"));
    ask(side, "first member after others have joined", &a);
    ask(side, "previous epoch", &a);
    describe(side, "three members on one partition", "workers");
    for types in [&[][..], &["share"], &["consumer"], &["classic"]] {
        side.note_listed("three members", "workers", types);
    }
    side.note_deletion("three members", "workers");
    note_reset(side, "three members", "workers", ("jobs", 0), 0);
    note_offset_deletion(side, "three members", "workers", "jobs");
    for member in others.iter().chain([&a]) {
        ask(side, "leave", &with_epoch(member, -1));
    }
    describe(side, "no members", "workers");
    side.note_listed("no members", "workers", &[]);
}

fn administration(side: &mut Side) {
    for topic in [None, Some("jobs")] {
        note_offsets(side, "missing group", "none", topic);
    }
    note_offset_deletion(side, "missing group", "none", "jobs");
    note_reset(side, "new group", "reset", ("jobs", 0), 4);
    side.note_listed("after a reset", "reset", &[]);
    for topic in [None, Some("jobs"), Some("missing")] {
        note_offsets(side, "after a reset", "reset", topic);
    }
    let answer = start_offsets(side, 0, "reset", None);
    side.note("DescribeShareGroupOffsets v0", answer);
    note_reset(side, "missing topic", "reset", ("missing", 0), 4);
    note_reset(side, "missing partition", "reset", ("jobs", 1), 4);
    note_offset_deletion(side, "missing topic", "reset", "missing");
    note_offset_deletion(side, "empty group", "reset", "jobs");
    note_offsets(side, "after the deletion", "reset", None);
    side.note_deletion("empty share group", "reset");
    describe(side, "deleted", "reset");
}

fn other_kinds(side: &mut Side) {
    settle(side, &join("queue", "a", "jobs"), 1);
    consumers::Member::new("queue", "b", "jobs").beat(side, "consumer joins a share group");
    consumers::describe(side, "share group", 1, "queue");
    let joined = side.call(3, &consumers::join_classic("queue", "consumer"));
    side.note("classic member joins a share group", joined.error_code);
    for group in ["queue", "workers"] {
        let commit = super::offsets::commit(group, ("", -1), ("jobs", 0));
        super::offsets::note_commit(side, &format!("share group {group}"), 9, &commit);
    }
    consumers::Member::new("readers", "a", "jobs").beat(side, "consumer joins its own group");
    ask(side, "join of a consumer group", &join("readers", "b", "jobs"));
    describe(side, "consumer group", "readers");
    note_reset(side, "consumer group", "readers", ("jobs", 0), 0);
    note_offset_deletion(side, "consumer group", "readers", "jobs");
}
