//! Calls for groups and their offsets. A group has at most one member, so no call waits for a rebalance.

use bytes::{BufMut, Bytes};
use proto::kafka::ErrorCode;
use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::leave_group::LeaveGroupRequest;
use proto::kafka::messages::list_groups::ListGroupsRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::kafka::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};

use crate::call::{Call, Draw, Facts};
use crate::servers::Mode;
use crate::side::{GROUP, Member, Side};

pub(crate) fn commit(draw: &mut Draw) -> Call {
    let group = draw.name("group");
    let topic = draw.name("topic");
    let is_by_member = draw.rng.chance(80);
    let metadata_bytes = draw.mostly(&[0, 3], &[5_000]);
    let partition = OffsetCommitRequestPartition {
        partition_index: draw.partition(),
        committed_offset: draw.rng.below(20) as i64,
        committed_metadata: Some("m".repeat(metadata_bytes).into()),
        ..Default::default()
    };

    let title = format!(
        "commit {topic} {} with {metadata_bytes} bytes, by a member: {is_by_member}",
        partition.partition_index
    );
    let topics = vec![OffsetCommitRequestTopic {
        name: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    let call = Call::new(&group, title, move |side, group, facts| {
        let mut request = OffsetCommitRequest {
            group_id: group.into(),
            topics: topics.clone(),
            ..Default::default()
        };
        let mut subject = "OffsetCommit";
        if let Some(member) = side.members.get(group).filter(|_| is_by_member) {
            request.member_id = (&member.id).into();
            request.generation_id_or_member_epoch = member.epoch;
            if !member.is_classic {
                subject = "OffsetCommit of the new protocol";
            }
        }
        let answer = side.ask_coordinator((GROUP, group), 9, &request);
        facts.note(subject, answer.topics[0].partitions[0].error_code);
    });
    call.leads_to(view(&group, draw))
}

pub(crate) fn join_or_leave(draw: &mut Draw) -> Call {
    let group = draw.name("group");
    let topic = draw.name("topic");
    let is_classic = draw.rng.chance(60) || draw.mode == Mode::ZooKeeper;

    let title = format!("leave, or join for {topic}, classic: {is_classic}");
    let call = Call::new(&group, title, move |side, group, facts| {
        if let Some(member) = side.members.remove(group) {
            return leave(side, group, member, facts);
        }
        let join = if is_classic { join_classic } else { join_by_heartbeat };
        let member = join(side, group, &topic, facts);
        side.members.insert(group.to_owned(), member);
    });
    call.leads_to(view(&group, draw))
}

/// Returns a subscription in version 0 of the consumers' protocol.
fn subscription(topic: &str) -> Bytes {
    let mut bytes = vec![0, 0];
    bytes.put_i32(1);
    bytes.put_i16(topic.len() as i16);
    bytes.put_slice(topic.as_bytes());
    bytes.put_i32(-1);
    bytes.into()
}

fn join_classic(side: &mut Side, group: &str, topic: &str, facts: &mut Facts) -> Member {
    let join = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 1_800_000,
        rebalance_timeout_ms: 30_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".into(),
            metadata: subscription(topic),
            ..Default::default()
        }],
        ..Default::default()
    };
    let joined = side.ask_coordinator((GROUP, group), 3, &join);
    facts.note("JoinGroup", joined.error_code);

    let assignment = SyncGroupRequestAssignment {
        member_id: joined.member_id.clone(),
        assignment: vec![0; 10].into(),
        ..Default::default()
    };
    let sync = SyncGroupRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        assignments: vec![assignment],
        ..Default::default()
    };
    facts.note("SyncGroup", side.ask_coordinator((GROUP, group), 3, &sync).error_code);
    Member { id: joined.member_id.into(), epoch: joined.generation_id, is_classic: true }
}

fn join_by_heartbeat(side: &mut Side, group: &str, topic: &str, facts: &mut Facts) -> Member {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(vec![topic.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let joined = side.ask_coordinator((GROUP, group), 1, &request);
    facts.note("ConsumerGroupHeartbeat", joined.error_code);
    Member { id: request.member_id.into(), epoch: joined.member_epoch, is_classic: false }
}

fn leave(side: &mut Side, group: &str, member: Member, facts: &mut Facts) {
    let (group_id, member_id) = (group.into(), member.id.into());
    if member.is_classic {
        let request = LeaveGroupRequest { group_id, member_id, ..Default::default() };
        facts.note("LeaveGroup", side.ask_coordinator((GROUP, group), 2, &request).error_code);
    } else {
        let request = ConsumerGroupHeartbeatRequest {
            group_id,
            member_id,
            member_epoch: -1,
            ..Default::default()
        };
        facts.note(
            "ConsumerGroupHeartbeat",
            side.ask_coordinator((GROUP, group), 1, &request).error_code,
        );
    }
}

/// Returns whether a group has never had a member and has no offset, or does not exist.
fn is_blank(side: &mut Side, group: &str) -> bool {
    let request = OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
    let has_offsets = !side.ask_coordinator((GROUP, group), 7, &request).topics.is_empty();

    let listed = side.ask_coordinator((GROUP, group), 5, &ListGroupsRequest::default()).groups;
    !has_offsets
        && listed.iter().all(|entry| entry.group_id != group || entry.protocol_type.is_empty())
}

pub(crate) fn delete(draw: &mut Draw) -> Call {
    let group = draw.name("group");
    let call = Call::new(&group, "delete", |side, group, facts| {
        let subject =
            if is_blank(side, group) { "DeleteGroups of a blank group" } else { "DeleteGroups" };
        let request =
            DeleteGroupsRequest { groups_names: vec![group.into()], ..Default::default() };
        facts
            .note(subject, side.ask_coordinator((GROUP, group), 2, &request).results[0].error_code);
    });
    call.shows(view(&group, draw))
}

pub(crate) fn delete_offset(draw: &mut Draw) -> Call {
    let group = draw.name("group");
    let topic = draw.name("topic");
    let partition =
        OffsetDeleteRequestPartition { partition_index: draw.partition(), ..Default::default() };

    let title = format!("delete the offset of {topic} {}", partition.partition_index);
    let topics = vec![OffsetDeleteRequestTopic {
        name: topic.into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    let request = OffsetDeleteRequest { group_id: (&group).into(), topics, ..Default::default() };
    let call = Call::new(&group, title, move |side, group, facts| {
        let subject =
            if is_blank(side, group) { "OffsetDelete of a blank group" } else { "OffsetDelete" };
        let answer = side.ask_coordinator((GROUP, group), 0, &request);
        facts.note(subject, answer.error_code);

        let is_unknown =
            answer.topics.iter().any(|topic| {
                topic.partitions[0].error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            }) && subject == "OffsetDelete";
        for topic in answer.topics {
            facts.note(format!("{subject} partition"), topic.partitions[0].error_code);
        }
        if is_unknown {
            let state = if is_blank(side, group) { "group removed" } else { "group kept" };
            facts.note("OffsetDelete of an unknown partition", state);
        }
    });
    call.shows(view(&group, draw))
}

pub(crate) fn view(group: &str, draw: &Draw) -> Call {
    let topics = draw.names("topic");
    Call::new(group, "describe", move |side, group, facts| {
        let key = (GROUP, group);
        let request =
            OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
        let fetched = side.ask_coordinator(key, 7, &request);
        facts.note("OffsetFetch", fetched.error_code);

        let mut offsets = Vec::new();
        for topic in
            fetched.topics.iter().filter(|topic| topics.iter().any(|name| topic.name == *name))
        {
            offsets.extend(
                topic
                    .partitions
                    .iter()
                    .map(|one| (&*topic.name, one.partition_index, one.committed_offset)),
            );
        }
        facts.note_set("OffsetFetch offsets", offsets);

        let listed = side.ask_coordinator(key, 5, &ListGroupsRequest::default());
        let entry = listed.groups.iter().find(|entry| entry.group_id == group);
        if fetched.topics.is_empty() && entry.is_none_or(|entry| entry.protocol_type.is_empty()) {
            let state = entry.map_or("not listed", |entry| &entry.group_state);
            return facts.note("ListGroups of a blank group", state);
        }
        if let Some(entry) = entry {
            facts.note("ListGroups", &entry.group_state);
            facts.note("ListGroups protocol", &entry.protocol_type);
            facts.note("ListGroups type", &entry.group_type);
        }

        let is_new = entry.is_some_and(|entry| entry.group_type.eq_ignore_ascii_case("consumer"));
        let subject = if is_new { "DescribeGroups of the new protocol" } else { "DescribeGroups" };
        let request = DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() };
        let described = side.ask_coordinator(key, 5, &request).groups.remove(0);
        facts.note(subject, described.group_state);
        facts.note(format!("{subject} error"), described.error_code);
        facts.note(format!("{subject} members"), described.members.len());
    })
    .routed()
}
