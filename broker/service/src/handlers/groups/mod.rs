//! Common parts of the handlers of the group APIs: finding the coordinator, waiting for its reply.

pub(super) mod delete_groups;
pub(super) mod describe_groups;
pub(super) mod group_describe;
pub(super) mod group_heartbeat;
pub(super) mod heartbeat;
pub(super) mod join_group;
pub(super) mod leave_group;
pub(super) mod list_groups;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod sync_group;

use std::sync::Arc;

use broker_cluster::group::Groups;
use broker_cluster::group::effect::{CommitRequest, Identity, Reply};
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use proto::kafka::{ErrorCode, Message, Str};
use tokio::sync::oneshot;

use super::{Call, Handled};

/// From this version on OffsetCommit and OffsetFetch name topics by their ids.
pub(super) const WITH_TOPIC_IDS: i16 = 10;

/// The coordinator, with the topics of this moment; `None` while the broker starts or stops, or may have been replaced.
pub(super) fn group_coordinator(call: &Call) -> Option<Arc<Groups>> {
    let groups = call.broker.coordinators.groups.get()?;
    if !call.broker.leadership.may_coordinate(OFFSETS_TOPIC) {
        return None;
    }

    // Until then the metadata may have the brokers and no topics, and members would lose their partitions.
    if call.broker.cluster.known.is_open() {
        let metadata = call.broker.metadata.load();
        groups.with_machine(|coordinator, _| coordinator.set_topics(&metadata));
    }
    Some(groups.clone())
}

/// Submits offsets whose topics were found in `checked_in`. If one was deleted since then, the client has to retry: the
/// coordinator may have removed its offsets already.
pub(super) fn submit_commit(
    call: &Call,
    groups: &Arc<Groups>,
    checked_in: &ClusterImage,
    commit: CommitRequest,
) -> oneshot::Receiver<Reply> {
    groups.submit_request(|coordinator, now, token| {
        let current = call.broker.metadata.load();
        let is_same =
            |name: &str| current.topic(name).is_some_and(|one| one.id == checked_in.topic_id(name));
        if current.generation == checked_in.generation
            || commit.offsets.iter().all(|(at, _)| is_same(&at.topic))
        {
            coordinator.commit(now, token, commit);
        } else {
            coordinator.refuse_commit(token, &commit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }
    })
}

/// Waits for a reply of the coordinator of `topic`. Returns `None` if the broker stops, or may have been replaced meanwhile.
pub(super) async fn await_reply<R>(
    call: &Call,
    topic: &str,
    reply: oneshot::Receiver<R>,
) -> Option<R> {
    let reply = reply.await.ok();
    let broker = &call.broker;
    let may_answer = broker.lease.wait_until(|| broker.leadership.may_coordinate(topic)).await;
    if may_answer { reply } else { None }
}

/// Answers with what `respond` makes of the reply: at once when it is there already, and otherwise
/// after [`await_reply`].
pub(super) fn answer_when_ready<R: Send + 'static, M: Message + Send + 'static>(
    call: Call,
    topic: &'static str,
    mut reply: oneshot::Receiver<R>,
    respond: impl FnOnce(&Call, Option<R>) -> M + Send + 'static,
) -> Handled {
    match reply.try_recv() {
        Ok(reply) => {
            let body = respond(&call, Some(reply));
            call.answer_now(&body)
        }
        Err(_) => Handled::pending(async move {
            let reply = await_reply(&call, topic, reply).await;
            let body = respond(&call, reply);
            call.answer(&body)
        }),
    }
}

pub(super) fn identity(member_id: &Str, group_instance_id: Option<&Str>) -> Identity {
    Identity {
        member_id: member_id.to_string(),
        group_instance_id: group_instance_id.map(|id| id.to_string()),
    }
}

/// Text of the coordinator for a response.
pub(super) fn to_wire_str(text: &str) -> Str {
    Str::from(text)
}
