//! InitProducerId: id and epoch of a producer. One with a transactional id gets them of its coordinator, which fences the
//! one before. Mirrors kafka.server.KafkaApis.handleInitProducerIdRequest.

use broker_cluster::txn::effect::{InitRequest, Producer, Reply};
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::TRANSACTIONS_TOPIC;
use proto::kafka::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use proto::kafka::{ErrorCode, Str};

use super::{downgrade_fenced_error, txn_coordinator};
use crate::handlers::groups::await_reply;
use crate::handlers::{Call, Handled};

const NONE: i64 = -1;

pub(in crate::handlers) fn handle(call: Call, request: InitProducerIdRequest) -> Handled {
    if let Err(code) = check_allowed(&call, &request) {
        return call.answer_now(&response(&call, Err(code)));
    }

    let goes_on = match check(&request) {
        Ok(goes_on) => goes_on,
        Err(code) => return call.answer_now(&response(&call, Err(code))),
    };
    Handled::pending(async move {
        let producer = match &request.transactional_id {
            None => new_id(&call).await.map(|id| Producer { id, epoch: 0 }),
            Some(id) => init_transactional(&call, id, &request, goes_on).await,
        };
        call.answer(&response(&call, producer))
    })
}

/// Allows an id to a client that may write to some topic.
fn check_allowed(call: &Call, request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    let (is_allowed, code) = match &request.transactional_id {
        Some(id) => (
            call.authorize(Operation::Write, ResourceType::TransactionalId, id),
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ),
        None => (
            call.is_allowed_on_any(Operation::Write, ResourceType::Topic)
                || call.authorize_on_cluster(&[Operation::IdempotentWrite]),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ),
    };
    if is_allowed { Ok(()) } else { Err(code) }
}

/// Returns the producer that the request names, if any.
fn check(request: &InitProducerIdRequest) -> Result<Option<Producer>, ErrorCode> {
    let id = request.producer_id;
    let epoch = request.producer_epoch;
    match (id == NONE, i64::from(epoch) == NONE) {
        (true, true) => Ok(None),
        (false, false) => Ok(Some(Producer { id, epoch })),
        _ => Err(ErrorCode::INVALID_REQUEST),
    }
}

/// Allocates an unused producer id.
async fn new_id(call: &Call) -> Result<i64, ErrorCode> {
    let id = match call.broker.coordinators.producer_ids.get() {
        Some(ids) => ids.next_id().await,
        None => None,
    };
    // what makes every client ask again
    id.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
}

async fn init_transactional(
    call: &Call,
    transactional_id: &Str,
    request: &InitProducerIdRequest,
    goes_on: Option<Producer>,
) -> Result<Producer, ErrorCode> {
    let coordinator = txn_coordinator(call).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;

    // A late request would fence its own producer. Sarama retries only after an error about the coordinator.
    call.note_txn_request();
    if !call.admit_init(transactional_id) {
        return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    let request = InitRequest {
        transactional_id: transactional_id.as_str().into(),
        timeout_ms: request.transaction_timeout_ms,
        goes_on,
    };
    let new_id = if coordinator.with_machine(|machine, _| machine.needs_producer_id(&request)) {
        Some(new_id(call).await?)
    } else {
        None
    };
    let reply = coordinator.submit_request(|machine, now, token| {
        machine.init_producer(now, token, &request, new_id);
    });
    match await_reply(call, TRANSACTIONS_TOPIC, reply).await {
        Some(Reply::Producer(producer)) => producer,
        _ => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
    }
}

fn response(call: &Call, producer: Result<Producer, ErrorCode>) -> InitProducerIdResponse {
    match producer {
        Ok(producer) => InitProducerIdResponse {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            ..InitProducerIdResponse::default()
        },
        Err(code) => InitProducerIdResponse {
            error_code: downgrade_fenced_error(4, call.api_version, code),
            producer_id: NONE,
            producer_epoch: -1,
            ..InitProducerIdResponse::default()
        },
    }
}
