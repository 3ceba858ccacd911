//! EndTxn: a producer commits or aborts its transaction. Mirrors kafka.server.KafkaApis.handleEndTxnRequest.

use std::sync::Arc;

use broker_cluster::txn::connections::Purpose;
use broker_cluster::txn::effect::{Producer, Reply};
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::TRANSACTIONS_TOPIC;
use proto::kafka::ErrorCode;
use proto::kafka::messages::end_txn::{EndTxnRequest, EndTxnResponse};

use super::{downgrade_fenced_error, txn_coordinator};
use crate::handlers::groups::answer_when_ready;
use crate::handlers::{Call, Handled};

fn response(call: &Call, reply: Option<Reply>) -> EndTxnResponse {
    let code = match reply {
        Some(Reply::Done(code)) => code,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    };
    EndTxnResponse {
        error_code: downgrade_fenced_error(2, call.api_version, code),
        ..EndTxnResponse::default()
    }
}

pub(in crate::handlers) fn handle(call: Call, request: EndTxnRequest) -> Handled {
    let id = &request.transactional_id;
    if !call.authorize(Operation::Write, ResourceType::TransactionalId, id) {
        let code = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        return call.answer_now(&response(&call, Some(Reply::Done(code))));
    }
    let Some(coordinator) = txn_coordinator(&call) else {
        return call.answer_now(&response(&call, None));
    };

    let id: Arc<str> = request.transactional_id.as_str().into();
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    let silent_ms = call.note_txn_request();

    // The check holds the coordinator's lock, so no retry can pass between it and the decision.
    let mut is_replaced = false;
    let reply = coordinator.submit_request(|machine, now, token| {
        is_replaced = !call.admit(&id, producer, Purpose::End);
        if is_replaced || machine.has_loaded_within(now, &id, silent_ms) {
            machine.refuse_end(token);
        } else {
            machine.end_transaction(now, token, &id, producer, request.committed);
        }
    });

    if is_replaced {
        return Handled::Close;
    }
    answer_when_ready(call, TRANSACTIONS_TOPIC, reply, response).into_direct()
}
