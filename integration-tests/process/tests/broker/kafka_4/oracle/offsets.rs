//! Offsets of consumer groups: commits with each kind of epoch, fetches and deletions.

use harness::broker::metadata;
use harness::proc::wait_until;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use proto::kafka::{ErrorCode, Uuid};

use super::Side;
use super::consumers::{Member, join_classic};

const GROUP: &str = "commits";
const TOPIC: &str = "committed";
/// The member id and the epoch of a tool.
const NO_MEMBER: (&str, i32) = ("", -1);

fn fetch(group: &str, (id, member_epoch): (&str, i32)) -> OffsetFetchRequest {
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: group.into(),
            member_id: (!id.is_empty()).then(|| id.into()),
            member_epoch,
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub(super) fn await_coordinator(side: &mut Side) {
    let find = FindCoordinatorRequest { key: GROUP.into(), ..Default::default() };
    wait_until("the coordinator to load its groups", || {
        side.call(2, &find).error_code == ErrorCode::NONE
            && side.call(9, &fetch(GROUP, NO_MEMBER)).groups[0].error_code == ErrorCode::NONE
    });
}

/// Returns a commit of offset 7.
pub(super) fn commit(
    group: &str,
    (id, epoch): (&str, i32),
    (topic, partition_index): (&str, i32),
) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: group.into(),
        member_id: id.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index,
                committed_offset: 7,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub(super) fn note_commit(
    side: &mut Side,
    question: &str,
    version: i16,
    request: &OffsetCommitRequest,
) {
    let code = side.call(version, request).topics[0].partitions[0].error_code;
    side.note(format!("OffsetCommit v{version}, {question}"), code);
}

fn note_fetch(side: &mut Side, question: &str, member: (&str, i32)) {
    let group = side.call(9, &fetch(GROUP, member)).groups.remove(0);
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let offsets: Vec<i64> = partitions.map(|p| p.committed_offset).collect();
    side.note(format!("OffsetFetch, {question}"), (group.error_code, offsets));
}

fn note_offset_deletion(side: &mut Side, question: &str, topic: &str) {
    let request = OffsetDeleteRequest {
        group_id: GROUP.into(),
        topics: vec![OffsetDeleteRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetDeleteRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = side.call(0, &request);
    let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    let codes: Vec<_> = partitions.map(|p| p.error_code).collect();
    side.note(format!("OffsetDelete, {question}"), (answer.error_code, codes));
}

/// Fetches partition 0 of a topic, or all offsets, with version 10.
fn note_fetch_by_id(side: &mut Side, question: &str, topic: Option<Uuid>) {
    let mut request = fetch("ids", NO_MEMBER);
    request.groups[0].topics = topic.map(|topic_id| {
        vec![OffsetFetchRequestTopics {
            topic_id,
            partition_indexes: vec![0],
            ..Default::default()
        }]
    });
    let group = side.call(10, &request).groups.remove(0);
    let topics = group.topics.iter().map(|topic| {
        let first = &topic.partitions[0];
        (side.topics.get(&topic.topic_id).cloned(), first.error_code, first.committed_offset)
    });
    let topics: Vec<_> = topics.collect();
    side.note(format!("OffsetFetch v10, {question}"), (group.error_code, topics));
}

fn note_topic_ids(side: &mut Side) {
    let by_id = |topic_id, partition| {
        let mut request = commit("ids", NO_MEMBER, ("", partition));
        request.topics[0].topic_id = topic_id;
        request
    };
    let first = side.create("twice", 1);
    note_commit(side, "known id", 10, &by_id(first, 0));
    note_commit(side, "missing partition", 10, &by_id(first, 1));
    note_fetch_by_id(side, "known id", Some(first));
    note_fetch_by_id(side, "all topics", None);
    side.delete("twice");
    wait_until("the deletion to be known", || {
        side.call(12, &metadata("twice", false)).topics[0].error_code
            == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    });
    let second = side.create("twice", 1);
    note_commit(side, "id of the deleted topic", 10, &by_id(first, 0));
    note_fetch_by_id(side, "id of the deleted topic", Some(first));
    note_fetch_by_id(side, "id of the new topic", Some(second));
    assert_eq!(side.call(10, &by_id(second, 0)).topics[0].topic_id, second);
}

pub(super) fn story(side: &mut Side) {
    side.create(TOPIC, 2);
    side.create("unsubscribed", 1);
    note_commit(side, "member of a missing group", 9, &commit(GROUP, ("a", 1), (TOPIC, 0)));
    note_commit(side, "tool before any member", 9, &commit(GROUP, NO_MEMBER, (TOPIC, 0)));
    let (mut a, mut b) = (Member::new(GROUP, "a", TOPIC), Member::new(GROUP, "b", TOPIC));
    a.settle(side, "a joins a group with offsets", 2);
    let first_epoch = a.epoch;
    note_fetch(side, "first member", ("a", a.epoch));
    b.beat(side, "b joins the committing member");
    a.settle(side, "a keeps one", 1);
    b.settle(side, "b gets one", 1);
    let (kept, moved) = (a.assigned[0].partitions[0], b.assigned[0].partitions[0]);
    for (question, version, member, partition) in [
        ("own partition", 9, ("a", a.epoch), kept),
        ("partition of another member", 9, ("a", a.epoch), moved),
        ("older epoch, kept partition", 9, ("a", first_epoch), kept),
        ("older epoch, revoked partition", 9, ("a", first_epoch), moved),
        ("epoch before the assignment", 9, ("b", first_epoch), moved),
        ("future epoch", 9, ("a", a.epoch + 1), kept),
        ("unknown member", 9, ("c", a.epoch), kept),
        ("tool", 9, NO_MEMBER, kept),
        ("own partition", 8, ("a", a.epoch), kept),
    ] {
        note_commit(side, question, version, &commit(GROUP, member, (TOPIC, partition)));
    }
    for (question, member) in [
        ("member", ("a", a.epoch)),
        ("older epoch", ("a", first_epoch)),
        ("unknown member", ("c", a.epoch)),
        ("tool", NO_MEMBER),
    ] {
        note_fetch(side, question, member);
    }
    note_offset_deletion(side, "subscribed topic", TOPIC);
    note_offset_deletion(side, "other topic", "unsubscribed");
    a.leave(side, "a leaves its offsets");
    b.leave(side, "b leaves its offsets");
    note_commit(side, "tool in an empty group", 9, &commit(GROUP, NO_MEMBER, (TOPIC, 0)));
    note_offset_deletion(side, "empty group", TOPIC);
    let joined = side.call(3, &join_classic(GROUP, "consumer"));
    side.note("classic member takes an empty group", (joined.error_code, joined.members.len()));
    side.note_listed("taken by a classic member", GROUP, &[]);
    note_fetch(side, "after the change of protocol", NO_MEMBER);
    note_topic_ids(side);
}
