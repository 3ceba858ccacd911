//! TxnOffsetCommit: a producer commits offsets for a group; they count with its transaction. Mirrors
//! kafka.server.KafkaApis.handleTxnOffsetCommitRequest.

use std::sync::Arc;

use broker_cluster::group::Groups;
use broker_cluster::group::commit::commit_error;
use broker_cluster::group::effect::{CommitRequest, CommittedOffset, Committer, Producer, Reply};
use broker_cluster::txn::connections::Purpose;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use proto::kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use proto::kafka::{ErrorCode, Str};

use crate::handlers::groups::{await_reply, group_coordinator, identity, submit_commit};
use crate::handlers::records::check_allowed;
use crate::handlers::{Answer, Call, Handled};
use crate::service::coordinators::txn::verification::verify;

/// From this version on producers know TRANSACTION_ABORTABLE (KIP-890).
const WITH_ABORTABLE: i16 = 4;

pub(in crate::handlers) fn handle(call: Call, request: TxnOffsetCommitRequest) -> Handled {
    if let Err(code) = check_group(&call, &request) {
        let count = request.topics.iter().map(|topic| topic.partitions.len());
        let refused = vec![Err(code); count.sum()];
        return call.answer_now(&response(&call, &request, &refused, Vec::new()));
    }

    let image = call.broker.metadata.load_full();
    let names = request.topics.iter().map(|topic| &topic.name);
    let denied = call.denied_names(Operation::Read, ResourceType::Topic, names);
    let all = request
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |one| (&topic.name, one)));

    let check = |&(topic, one): &(&Str, &TxnOffsetCommitRequestPartition)| {
        check_allowed(&denied, &image, topic, one.partition_index)
    };
    let checked: Vec<Result<(), ErrorCode>> = all.clone().map(|one| check(&one)).collect();
    let coordinator = match group_coordinator(&call) {
        Some(coordinator) if checked.iter().any(Result::is_ok) => coordinator,
        _ => return call.answer_now(&response(&call, &request, &checked, Vec::new())),
    };

    let now_ms = coordinator.now().wall_ms;
    let offsets = all.filter(|one| check(one).is_ok()).map(|(topic, one)| {
        let offset = CommittedOffset {
            offset: one.committed_offset,
            leader_epoch: one.committed_leader_epoch,
            metadata: one.committed_metadata.as_deref().unwrap_or_default().into(),
            commit_timestamp: now_ms,
            expire_timestamp: None,
        };
        (TopicPartition::new(topic, one.partition_index), offset)
    });

    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    let purpose = Purpose::CommitOffsets { group: &request.group_id };
    if !call.admit(&request.transactional_id, producer, purpose) {
        return Handled::Close;
    }

    let commit = CommitRequest {
        group_id: request.group_id.to_string(),
        generation: request.generation_id,
        member: identity(&request.member_id, request.group_instance_id.as_ref()),
        producer: Some(Committer { producer, open_at: None }),
        offsets: offsets.collect(),
    };

    Handled::pending(async move {
        let codes =
            commit_verified(&call, &coordinator, &request.transactional_id, &image, commit).await;
        let Some(codes) = codes else { return Answer::Close };
        call.answer(&response(&call, &request, &checked, codes))
    })
}

fn check_group(call: &Call, request: &TxnOffsetCommitRequest) -> Result<(), ErrorCode> {
    let id = &request.transactional_id;
    if !call.authorize(Operation::Write, ResourceType::TransactionalId, id) {
        return Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    }
    if call.authorize(Operation::Read, ResourceType::Group, &request.group_id) {
        Ok(())
    } else {
        Err(ErrorCode::GROUP_AUTHORIZATION_FAILED)
    }
}

/// Commits, if the producer's transaction has the group's partition or its coordinator says that it may have it. Returns
/// `None` if the producer has replaced the connection meanwhile.
async fn commit_verified(
    call: &Call,
    coordinator: &Arc<Groups>,
    transactional_id: &str,
    checked_in: &ClusterImage,
    mut commit: CommitRequest,
) -> Option<Vec<ErrorCode>> {
    let silent_ms = call.note_txn_request();
    let may_be_late = coordinator
        .with_machine(|machine, now| machine.has_loaded_within(now, &commit.group_id, silent_ms));
    if may_be_late {
        return Some(vec![ErrorCode::COORDINATOR_LOAD_IN_PROGRESS; commit.offsets.len()]);
    }

    let verifies = call.broker.config().transaction_partition_verification_enable;
    let to_verify = if verifies { commit.producer.as_mut() } else { None };
    if let Some(committer) = to_verify {
        let producer = committer.producer;
        let group = &commit.group_id;
        let (status, partition) = coordinator.with_machine(|machine, _| {
            let status = machine.txn_status(group, producer.id);
            (status, machine.partition_for(group))
        });

        // without one, the commit itself gets the reason
        if let (Ok((is_open, end_count)), Some(partition)) = (status, partition) {
            let at = [TopicPartition::new(OFFSETS_TOPIC, partition)];
            let code = if is_open {
                ErrorCode::NONE
            } else {
                let knows_abortable = call.api_version >= WITH_ABORTABLE;
                verify(&call.broker.coordinators, transactional_id, producer, &at, knows_abortable)
                    .await[0]
            };
            if code != ErrorCode::NONE {
                return Some(vec![commit_error(code); commit.offsets.len()]);
            }
            if !call.admit(transactional_id, producer, Purpose::CommitOffsets { group }) {
                return None;
            }
            committer.open_at = Some(end_count);
        }
    }

    let reply = submit_commit(call, coordinator, checked_in, commit);
    match await_reply(call, OFFSETS_TOPIC, reply).await {
        Some(Reply::Commit(codes)) => Some(codes),
        _ => Some(Vec::new()),
    }
}

/// One code for each partition of the request: of those that may be committed the next of `codes`.
fn response(
    call: &Call,
    request: &TxnOffsetCommitRequest,
    checked: &[Result<(), ErrorCode>],
    codes: Vec<ErrorCode>,
) -> TxnOffsetCommitResponse {
    let mut checked = checked.iter();
    let mut codes = codes.into_iter();
    let mut code = || match checked.next() {
        Some(Err(code)) => *code,
        _ => match codes.next() {
            // clients of this version stop at it
            Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) if call.api_version < 2 => {
                ErrorCode::COORDINATOR_NOT_AVAILABLE
            }
            code => code.unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        },
    };

    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|one| TxnOffsetCommitResponsePartition {
            partition_index: one.partition_index,
            error_code: code(),
            ..TxnOffsetCommitResponsePartition::default()
        });
        TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..TxnOffsetCommitResponseTopic::default()
        }
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..TxnOffsetCommitResponse::default() }
}
