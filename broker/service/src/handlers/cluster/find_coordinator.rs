//! FindCoordinator: the leader of the partition that a group or a transactional id belongs to. Its topic is created when
//! it is first asked for. Mirrors KafkaApis.handleFindCoordinatorRequest.

use std::sync::atomic::{AtomicBool, Ordering};

use broker_cluster::coordinator::partition_for;
use broker_common::java_errors::explain;
use broker_common::security::{Operation, ResourceType};
use proto::kafka::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use proto::kafka::{ErrorCode, Str};
use tracing::warn;

use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::security::access::DeniedNames;
use crate::handlers::topics::{self, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::handlers::{Call, Handled};
use crate::service::Broker;

/// Key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// KIP-932, which has no coordinator in ZooKeeper mode
const SHARE: i8 = 2;

/// Type of a coordinator, with the topic of its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Group,
    Transaction,
}

impl Kind {
    fn from_key_type(key_type: i8) -> Option<Self> {
        match key_type {
            GROUP => Some(Self::Group),
            TRANSACTION => Some(Self::Transaction),
            _ => None,
        }
    }

    fn topic(self) -> &'static str {
        match self {
            Self::Group => OFFSETS_TOPIC,
            Self::Transaction => TRANSACTIONS_TOPIC,
        }
    }

    fn resource_type(self) -> ResourceType {
        match self {
            Self::Group => ResourceType::Group,
            Self::Transaction => ResourceType::TransactionalId,
        }
    }

    /// The code for a client that may not know its coordinator.
    fn authorization_error(self) -> ErrorCode {
        match self {
            Self::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            Self::Transaction => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        }
    }

    /// Java's text for [`Self::authorization_error`].
    fn authorization_message(self) -> &'static str {
        match self {
            Self::Group => "Group authorization failed.",
            Self::Transaction => "Transactional Id authorization failed.",
        }
    }

    /// One of those that wait where there is no coordinator.
    fn noun(self) -> &'static str {
        match self {
            Self::Group => "group",
            Self::Transaction => "transaction",
        }
    }

    /// The key that says how many replicas the topic gets, and its value.
    fn replication_factor(self, broker: &Broker) -> (&'static str, i16) {
        let config = broker.config();
        match self {
            Self::Group => {
                ("offsets.topic.replication.factor", config.offsets_topic_replication_factor)
            }
            Self::Transaction => (
                "transaction.state.log.replication.factor",
                config.transaction_state_log_replication_factor,
            ),
        }
    }

    fn is_logged(self, broker: &Broker) -> &AtomicBool {
        match self {
            Self::Group => &broker.logged.why_groups_wait,
            Self::Transaction => &broker.logged.why_transactions_wait,
        }
    }
}

pub(in crate::handlers) fn handle(call: Call, request: FindCoordinatorRequest) -> Handled {
    let kind = Kind::from_key_type(request.key_type);
    let keys = match call.api_version {
        4.. => &request.coordinator_keys[..],
        _ => std::slice::from_ref(&request.key),
    };
    let denied = kind.map_or_else(DeniedNames::default, |kind| {
        call.denied_names(Operation::Describe, kind.resource_type(), keys)
    });
    let may_ask = keys.iter().any(|key| !denied.contains(key));
    let missing =
        kind.filter(|kind| may_ask && call.broker.metadata.load().topic(kind.topic()).is_none());
    let Some(kind) = missing else {
        let response = respond(&call, &request, &denied, None);
        return call.answer_now(&response);
    };

    Handled::pending(async move {
        let timer = StallTimer::to_auto_create();
        let refusal = topics::auto_create(&call.broker, kind.topic(), &timer).await;
        let why = (refusal.code != ErrorCode::LEADER_NOT_AVAILABLE)
            .then(|| warn_of_missing_topic(&call.broker, kind, refusal.text()));
        call.answer(&respond(&call, &request, &denied, why.as_deref()))
    })
}

/// Why there are no coordinators at all, for clients and, once, for the log.
fn warn_of_missing_topic(broker: &Broker, kind: Kind, why: &str) -> String {
    let topic = kind.topic();
    let word = kind.noun();
    let (key, factor) = kind.replication_factor(broker);
    let place = broker.config().settings.location_of(key);
    let live = broker.metadata.load().nodes.len();

    // clients ask again and again
    if !kind.is_logged(broker).swap(true, Ordering::AcqRel) {
        warn!(
            "{topic} cannot be created, so no {word} can work: {why} Live brokers: {live}; start more brokers or set \
             {key}={} ({place}, now {factor})",
            live.max(1)
        );
    }
    format!("{topic} cannot be created: {why} ({key}={factor}, live brokers: {live})")
}

fn respond(
    call: &Call,
    request: &FindCoordinatorRequest,
    denied: &DeniedNames,
    why: Option<&str>,
) -> FindCoordinatorResponse {
    let mut response = FindCoordinatorResponse::default();
    if call.api_version >= 4 {
        response.coordinators = request
            .coordinator_keys
            .iter()
            .map(|key| find(call, key, request.key_type, denied, why))
            .collect();
        return response;
    }

    let found = find(call, &request.key, request.key_type, denied, why);
    response.error_code = found.error_code;

    // Java gives each code its text, this one too
    let none = (call.api_version > 0).then(|| Str::from_static("NONE"));
    response.error_message = match found.error_code {
        ErrorCode::NONE => none,
        _ => found.error_message,
    };
    response.node_id = found.node_id;
    response.host = found.host;
    response.port = found.port;
    response
}

fn find(
    call: &Call,
    key: &Str,
    key_type: i8,
    denied: &DeniedNames,
    why: Option<&str>,
) -> Coordinator {
    let no_coordinator = |error_code: ErrorCode, why: Option<&str>| Coordinator {
        key: key.clone(),
        node_id: -1,
        port: -1,
        error_code,
        // never null in Java, and empty in the versions with several keys
        error_message: Some(match why {
            None if call.api_version >= 4 => Str::EMPTY,
            Some(why) if denied.contains(key) => Str::from(why),
            why => Str::from(explain(error_code, why.unwrap_or_default())),
        }),
        ..Coordinator::default()
    };

    let Some(kind) = Kind::from_key_type(key_type) else {
        if key_type == SHARE && call.api_version >= 6 {
            return no_coordinator(ErrorCode::COORDINATOR_NOT_AVAILABLE, None);
        }
        let why = "no such type of coordinator in this version of FindCoordinator";
        return no_coordinator(ErrorCode::INVALID_REQUEST, Some(why));
    };

    if denied.contains(key) {
        // Java has no text in the versions with several keys
        let why = (call.api_version < 4).then(|| kind.authorization_message());
        return no_coordinator(kind.authorization_error(), why);
    }

    let image = call.broker.metadata.load();
    let count = image.topic(kind.topic()).map_or(0, |topic| topic.partitions.len());
    let count = i32::try_from(count).unwrap_or(0);
    if count == 0 {
        return no_coordinator(ErrorCode::COORDINATOR_NOT_AVAILABLE, why);
    }

    let partition = partition_for(key, count);
    match image.leader_on(kind.topic(), partition, &call.peer.listener) {
        Some((id, _))
            if id == call.broker.id
                && !call.broker.lease.is_renewal_late()
                && !call.broker.leadership.may_coordinate(kind.topic()) =>
        {
            no_coordinator(ErrorCode::COORDINATOR_NOT_AVAILABLE, None)
        }
        Some((id, point)) => Coordinator {
            key: key.clone(),
            node_id: id,
            host: point.host.clone(),
            port: point.port,
            error_message: Some(Str::EMPTY),
            ..Coordinator::default()
        },
        None => {
            let why = warn_of_dead_coordinator(&call.broker, kind, key, partition);
            no_coordinator(ErrorCode::COORDINATOR_NOT_AVAILABLE, why.as_deref())
        }
    }
}

/// Why there is no coordinator while no broker lives that could lead the partition. One warning for each such broker.
fn warn_of_dead_coordinator(
    broker: &Broker,
    kind: Kind,
    name: &str,
    partition: i32,
) -> Option<String> {
    let topic = kind.topic();
    let word = kind.noun();
    let what = match kind {
        Kind::Group => "the offsets of group",
        Kind::Transaction => "the state of transactional id",
    };

    let image = broker.metadata.load();
    let known = image.partition(topic, partition)?;
    // an election is under way otherwise
    let dead = known.isr.iter().copied();
    let dead: Vec<i32> = dead.filter(|id| !image.nodes.contains_key(id)).collect();
    if dead.len() != known.isr.len() {
        return None;
    }

    let first = dead.first()?;
    let why = format!(
        "{topic}-{partition} has {what} {name}, is on broker {first}, and that broker is not alive"
    );
    let mut logged = broker.coordinators.logged_dead.lock();
    if logged.insert(*first) {
        warn!(
            "{why}: this {word} and others wait (COORDINATOR_NOT_AVAILABLE) until broker {first} is started. If its \
             broker.id was changed, give it {first} again"
        );
    }
    Some(why)
}
