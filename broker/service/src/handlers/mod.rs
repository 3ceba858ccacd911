//! The table of APIs that this broker serves, and how a request gets to its handler. ApiVersions
//! answers from this table, so it is always true.
//!
//! A handler is a plain function, called in the order of a connection's requests: what has to
//! keep that order (an append) happens before it returns; what takes time is in the future that
//! it returns. A request that cannot get to its place yet enters first, and those behind it wait.
//! Mirrors kafka.server.KafkaApis.handle.

mod cluster;
mod groups;
mod records;
mod request;
mod security;
mod settings;
mod share;
mod topics;
mod transactions;

use std::collections::HashSet;
use std::future::Future;
use std::hash::Hash;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_common::names::TRANSACTIONS_TOPIC;
use broker_common::names::TopicPartition;
use broker_storage::metadata::OFFSETS_TOPIC;
use bytes::Bytes;
use proto::kafka::decode::Decoder;
use proto::kafka::header::{HeaderError, RequestHeader};
use proto::kafka::{ApiKey, FrameOut, Message, Request, Str, VersionRange, frame};
use tracing::{debug, warn};

pub use request::peer::Peer;
pub use security::login_error::LoginError;
use security::refusals::Refusable;
pub use security::sasl::{Granted, Login, Refusal, Step};

use crate::service::Broker;
use broker_common::security::Operation;
use broker_storage::metrics::Account;

/// Result of a handler.
pub enum Handled {
    Ready(FrameOut, Account),
    Pending(Pin<Box<dyn Future<Output = Answer> + Send>>),
    /// Pending, and the thread that wakes it may poll it: it never blocks, and starts no task.
    Direct(Pin<Box<dyn Future<Output = Answer> + Send>>),
    /// no later request of the connection may be begun before this is done: it waits for room in a queue
    Barrier(Pin<Box<dyn Future<Output = Handled> + Send>>),
    /// A barrier that begins only when the unanswered requests of its connection leave room in these partitions.
    Claim(Vec<TopicPartition>, Pin<Box<dyn Future<Output = Handled> + Send>>),
    /// the request wants no answer (Produce with acks=0)
    NoReply,
    Close,
}

/// Result of a pending request.
pub enum Answer {
    Frame(FrameOut, Account),
    Nothing,
    Close,
}

impl Handled {
    /// An answer that takes time.
    pub fn pending(answer: impl Future<Output = Answer> + Send + 'static) -> Self {
        Self::Pending(Box::pin(answer))
    }

    /// Lets the thread that completes a pending answer write it, as [`Self::Direct`] describes.
    fn into_direct(self) -> Self {
        match self {
            Self::Pending(answer) => Self::Direct(answer),
            other => other,
        }
    }

    /// A request that has to wait before it keeps its place.
    pub fn barrier(handled: impl Future<Output = Handled> + Send + 'static) -> Self {
        Self::Barrier(Box::pin(handled))
    }
}

impl From<Answer> for Handled {
    fn from(answer: Answer) -> Self {
        match answer {
            Answer::Frame(frame, account) => Self::Ready(frame, account),
            Answer::Nothing => Self::NoReply,
            Answer::Close => Self::Close,
        }
    }
}

/// Returns each of `all` once, in order. A name of a few bytes is answered with thousands of bytes, so a client that repeats
/// a name must not get a larger response.
fn unique_by<'a, T, K: Hash + Eq>(
    all: &'a [T],
    key: impl Fn(&'a T) -> K,
) -> impl Iterator<Item = &'a T> {
    let mut seen = HashSet::new();
    all.iter().filter(move |&one| seen.insert(key(one)))
}

/// The context of one request: everything that a handler needs in addition to the request itself.
pub struct Call {
    pub broker: Arc<Broker>,
    pub peer: Arc<Peer>,
    pub api_key: ApiKey,
    pub api_version: i16,
    pub correlation_id: i32,
    pub client_id: Option<Str>,
    /// bytes of the request
    pub size: usize,
    /// for the metrics
    pub account: Account,
    needs: Needs,
    /// the client may not send such a request at all
    is_refused: bool,
    /// another broker fetches for a repair
    is_repair: bool,
}

impl Call {
    /// The answer as a frame; an answer that does not fit its version is our fault, and closes
    /// the connection.
    pub fn answer<M: Message>(&self, body: &M) -> Answer {
        let key = self.api_key;
        let version = self.api_version;
        let id = self.correlation_id;
        let throttled = self.throttle_time();
        match frame::encode_response_counted(key, version, id, throttled, body) {
            Ok((frame, errors)) => {
                let requests = &self.broker.metrics.requests;
                requests.record_errors(self.api_key, &errors);
                let mut account = self.account;
                account.throttled = Duration::from_millis(throttled.0.max(0) as u64);
                Answer::Frame(frame, account)
            }
            Err(e) => {
                warn!("answer to {} v{}: {e}", self.api_key, self.api_version);
                Answer::Close
            }
        }
    }

    /// Answers at once.
    pub fn answer_now<M: Message>(&self, body: &M) -> Handled {
        self.answer(body).into()
    }
}

/// Permission that an API needs where there is an authorizer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needs {
    /// No operation: the answer has nothing that ACLs are about, or refuses all clients.
    Nothing,
    /// One of these operations on the cluster, or the request is refused as a whole.
    Cluster(&'static [Operation]),
    /// Operations on what the request names. The handler asks for each.
    Resources,
}

/// One row of the table.
struct Api {
    key: ApiKey,
    versions: VersionRange,
    needs: Needs,
    handle: fn(Call, &mut Decoder<'_>) -> Handled,
}

/// A row for every version that the codec knows. The last part is the permission that it needs.
macro_rules! api {
    ($key:ident, $handler:path, Nothing) => {
        api!(@ $key, Needs::Nothing, $handler)
    };
    ($key:ident, $handler:path, Resources) => {
        api!(@ $key, Needs::Resources, $handler)
    };
    ($key:ident, $handler:path, $($operation:ident)|+) => {
        api!(
            @ $key,
            Needs::Cluster(&[$(Operation::$operation),+]),
            |call, request| authorize_and_handle(call, request, $handler)
        )
    };
    (@ $key:ident, $needs:expr, $handler:expr) => {
        Api {
            key: ApiKey::$key,
            versions: ApiKey::$key.versions(),
            needs: $needs,
            handle: |call, decoder| decode_and_handle(call, decoder, $handler),
        }
    };
}

#[rustfmt::skip]
static APIS: &[Api] = &[
    api!(Produce, records::produce::handle, Resources),
    api!(Fetch, records::fetch::handle, Resources),
    api!(ListOffsets, records::list_offsets::handle, Resources),
    api!(OffsetCommit, groups::offset_commit::handle, Resources),
    api!(OffsetFetch, groups::offset_fetch::handle, Resources),
    api!(JoinGroup, groups::join_group::handle, Resources),
    api!(Heartbeat, groups::heartbeat::handle, Resources),
    api!(LeaveGroup, groups::leave_group::handle, Resources),
    api!(SyncGroup, groups::sync_group::handle, Resources),
    api!(DescribeGroups, groups::describe_groups::handle, Resources),
    api!(ListGroups, groups::list_groups::handle, Resources),
    api!(ApiVersions, cluster::api_versions::handle, Nothing),
    api!(DeleteRecords, records::delete_records::handle, Resources),
    api!(InitProducerId, transactions::init_producer_id::handle, Resources),
    api!(OffsetForLeaderEpoch, records::offset_for_leader_epoch::handle, Resources),
    api!(DeleteGroups, groups::delete_groups::handle, Resources),
    api!(OffsetDelete, groups::offset_delete::handle, Resources),
    api!(Metadata, cluster::metadata::handle, Resources),
    api!(AddPartitionsToTxn, transactions::add_partitions_to_txn::handle, Resources),
    api!(AddOffsetsToTxn, transactions::add_partitions_to_txn::handle_offsets, Resources),
    api!(TxnOffsetCommit, transactions::txn_offset_commit::handle, Resources),
    api!(EndTxn, transactions::end_txn::handle, Resources),
    api!(WriteTxnMarkers, transactions::write_txn_markers::handle, Alter | ClusterAction),
    api!(DescribeProducers, transactions::describe_producers::handle, Resources),
    api!(DescribeTransactions, transactions::describe, Resources),
    api!(ListTransactions, transactions::list, Resources),
    api!(LeaderAndIsr, cluster::control::leader_and_isr, ClusterAction),
    api!(StopReplica, cluster::control::stop_replica, ClusterAction),
    api!(UpdateMetadata, cluster::control::update_metadata, ClusterAction),
    api!(ControlledShutdown, cluster::control::controlled_shutdown, ClusterAction),
    api!(AlterPartition, cluster::control::alter_partition, ClusterAction),
    api!(AllocateProducerIds, cluster::control::allocate_producer_ids, ClusterAction),
    api!(FindCoordinator, cluster::find_coordinator::handle, Resources),
    api!(SaslHandshake, security::sasl::handshake, Nothing),
    api!(SaslAuthenticate, security::sasl::authenticate, Nothing),
    api!(CreateTopics, topics::create_topics::handle, Resources),
    api!(DeleteTopics, topics::delete_topics::handle, Resources),
    api!(DescribeConfigs, settings::describe_configs::handle, Resources),
    api!(AlterConfigs, settings::alter_configs::handle, Resources),
    api!(CreatePartitions, topics::create_partitions::handle, Resources),
    api!(IncrementalAlterConfigs, settings::alter_configs::handle_incremental, Resources),
    api!(DescribeCluster, cluster::describe_cluster::handle, Resources),
    api!(DescribeAcls, security::acls::describe, Describe),
    api!(CreateAcls, security::acls::create, Alter),
    api!(DeleteAcls, security::acls::delete, Alter),
    api!(DescribeLogDirs, cluster::log_dirs::describe, Describe),
    api!(AlterReplicaLogDirs, cluster::log_dirs::alter, Alter),
    api!(ElectLeaders, topics::elect_leaders::handle, Alter),
    api!(AlterPartitionReassignments, topics::reassignments::alter, Alter),
    api!(ListPartitionReassignments, topics::reassignments::list, Describe),
    api!(DescribeClientQuotas, settings::client_quotas::describe, DescribeConfigs),
    api!(AlterClientQuotas, settings::client_quotas::alter, AlterConfigs),
    api!(DescribeUserScramCredentials, security::user_credentials::describe, Describe),
    api!(AlterUserScramCredentials, security::user_credentials::alter, Alter),
    api!(CreateDelegationToken, security::delegation_tokens::create, Resources),
    api!(RenewDelegationToken, security::delegation_tokens::renew, Resources),
    api!(ExpireDelegationToken, security::delegation_tokens::expire, Resources),
    api!(DescribeDelegationToken, security::delegation_tokens::describe, Resources),
    api!(UpdateFeatures, cluster::kraft::update_features, Alter),
    api!(Envelope, cluster::kraft::envelope, Nothing),
    api!(ConsumerGroupHeartbeat, groups::group_heartbeat::handle_consumer, Resources),
    api!(ConsumerGroupDescribe, groups::group_describe::handle_consumer, Resources),
    api!(ShareGroupHeartbeat, groups::group_heartbeat::handle_share, Resources),
    api!(ShareGroupDescribe, groups::group_describe::handle_share, Resources),
    api!(ShareFetch, share::fetch::handle, Resources),
    api!(ShareAcknowledge, share::acknowledge::handle, Resources),
    api!(ReadShareGroupState, share::state::read, ClusterAction),
    api!(WriteShareGroupState, share::state::write, ClusterAction),
    api!(DescribeShareGroupOffsets, share::offsets::describe, Resources),
    api!(AlterShareGroupOffsets, share::offsets::alter, Resources),
    api!(DeleteShareGroupOffsets, share::offsets::delete, Resources),
];

/// Calls the handler if the client has one of the operations on the cluster.
fn authorize_and_handle<R: Refusable>(
    mut call: Call,
    request: R,
    handler: fn(Call, R) -> Handled,
) -> Handled {
    let operations = match call.needs {
        Needs::Cluster(operations) => operations,
        Needs::Nothing | Needs::Resources => &[],
    };
    if call.authorize_on_cluster(operations) {
        return handler(call, request);
    }
    call.is_refused = true;
    let why = security::refusals::message(&call, operations);
    let refusal = request.refused(call.api_version, &why.into());
    call.answer_now(&refusal)
}

/// Reads the body and calls the handler.
fn decode_and_handle<R: Request>(
    call: Call,
    decoder: &mut Decoder<'_>,
    handler: fn(Call, R) -> Handled,
) -> Handled {
    match R::decode(decoder, call.api_version) {
        Ok(request) => handler(call, request),
        Err(e) => {
            warn!("{} v{} of {}: {e}", call.api_key, call.api_version, call.peer.address);
            Handled::Close
        }
    }
}

/// The APIs and versions that are served, for ApiVersions.
fn served_apis(broker: &Broker) -> impl Iterator<Item = (ApiKey, VersionRange)> {
    APIS.iter().filter_map(|api| Some((api.key, api.served_versions(broker)?)))
}

impl Api {
    /// With `new.group.protocols.enable=false` the versions are those of Kafka 3.9. `None`: the API is not served.
    fn served_versions(&self, broker: &Broker) -> Option<VersionRange> {
        let is_new = self.key as i16 >= ApiKey::ConsumerGroupHeartbeat as i16;
        match self.key {
            _ if broker.config().new_group_protocols_enable => Some(self.versions),
            ApiKey::OffsetCommit | ApiKey::OffsetFetch => Some(VersionRange { min: 0, max: 9 }),
            _ if !is_new => Some(self.versions),
            ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe => {
                Some(VersionRange { min: 0, max: 0 })
            }
            _ => None,
        }
    }
}

fn find(key: ApiKey) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key == key)
}

/// Whether a request may begin while the one before it, of the API `previous`, is in progress. Kafka promises that a
/// connection's requests take effect in their order: an OffsetFetch sees the commit before it, and a member's LeaveGroup
/// follows its last commit. Reads of logs have no effect, and appends keep their order in the log's queue.
pub fn may_overlap(previous: i16, next: i16) -> bool {
    match ApiKey::try_from(previous) {
        Ok(ApiKey::Fetch | ApiKey::ListOffsets) => true,
        Ok(ApiKey::Produce) => next == previous,
        // they take effect before their handlers return
        Ok(ApiKey::ReadShareGroupState | ApiKey::WriteShareGroupState) => true,
        _ => false,
    }
}

/// Bytes of memory that the array elements of one request may take: hundreds of thousands of partitions,
/// which no client names at once, and less than a small machine has. The answer takes as much again, or more.
const MAX_DECODED_BYTES: usize = 64 << 20;

/// Begins one request. Called by a connection in the order of its requests.
pub fn dispatch(broker: &Arc<Broker>, peer: &Arc<Peer>, frame: Bytes) -> Handled {
    let mut decoder = Decoder::bounded(&frame, MAX_DECODED_BYTES);
    let header = match RequestHeader::read(&mut decoder) {
        Ok(header) => header,
        Err(e @ (HeaderError::UnknownApiKey(_) | HeaderError::Read(_))) => {
            debug!("request of {}: {e}", peer.address);
            return Handled::Close;
        }
    };

    let api = find(header.api_key);
    let versions = api.and_then(|api| api.served_versions(broker));
    if versions.is_none_or(|versions| !versions.contains(header.api_version)) {
        if header.api_key == ApiKey::ApiVersions {
            peer.greeting.get_or_init(|| header.api_version);
            return cluster::api_versions::answer_unsupported_version(
                broker,
                header.correlation_id,
            );
        }
        debug!(
            "{} of {}: version {} is not served",
            header.api_key, peer.address, header.api_version
        );
        return Handled::Close;
    }

    let Some(api) = api else {
        return Handled::Close;
    };

    let call = Call {
        broker: broker.clone(),
        peer: peer.clone(),
        api_key: header.api_key,
        api_version: header.api_version,
        correlation_id: header.correlation_id,
        client_id: header.client_id,
        size: frame.len(),
        account: Account::default(),
        needs: api.needs,
        is_refused: false,
        is_repair: false,
    };

    call.note_client();
    let is_early = !broker.cluster.known.is_open() && needs_cluster(api.key);
    if is_early || broker.lease.is_renewal_late() && !has_lease_for(broker, api.key) {
        let body = frame.slice(frame.len() - decoder.remaining()..);
        return Handled::barrier(handle_when_ready(api, call, body));
    }
    request::admin_order::handle(api, call, &mut decoder)
}

/// Whether the handler of this API finds the lease or the vouches that it needs. A produce waits in its handler.
fn has_lease_for(broker: &Broker, key: ApiKey) -> bool {
    match key {
        ApiKey::OffsetCommit
        | ApiKey::OffsetFetch
        | ApiKey::OffsetDelete
        | ApiKey::JoinGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::DeleteGroups
        | ApiKey::TxnOffsetCommit
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets => broker.leadership.may_coordinate(OFFSETS_TOPIC),
        ApiKey::InitProducerId
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions => broker.leadership.may_coordinate(TRANSACTIONS_TOPIC),
        ApiKey::ShareFetch | ApiKey::ShareAcknowledge => broker.leadership.may_lead_all(),
        _ => true,
    }
}

/// Time that a request waits for a starting broker to receive its cluster's metadata: less than clients wait for an
/// answer. The connection is then closed, so that the client asks another broker. Any answer would deny topics and groups
/// that exist.
const CLUSTER_WAIT: Duration = Duration::from_secs(10);

/// Whether an answer takes more than what a process knows that has just started. What a controller
/// sends is how it learns the rest.
fn needs_cluster(key: ApiKey) -> bool {
    !matches!(
        key,
        ApiKey::ApiVersions
            | ApiKey::SaslHandshake
            | ApiKey::SaslAuthenticate
            | ApiKey::LeaderAndIsr
            | ApiKey::StopReplica
            | ApiKey::UpdateMetadata
            | ApiKey::ControlledShutdown
            | ApiKey::AlterPartition
            | ApiKey::AllocateProducerIds
    )
}

/// The port is open before the controller has sent the cluster's metadata: a client that is quicker would
/// see one without brokers. (Java opens its port then too, and answers so for a moment.)
///
/// A lease that is in doubt delays a request too, and all that come after it on its connection.
async fn handle_when_ready(api: &'static Api, call: Call, body: Bytes) -> Handled {
    let broker = &call.broker;
    if tokio::time::timeout(CLUSTER_WAIT, broker.cluster.known.wait()).await.is_err() {
        if !broker.logged.unknown_cluster.swap(true, Ordering::AcqRel) {
            warn!(
                "This broker closes the connections of clients until it has registered and a controller has sent it the \
                 cluster's metadata. If that takes longer than zookeeper.session.timeout.ms, run kafka-doctor.sh"
            );
        }
        return Handled::Close;
    }

    broker.lease.wait_until(|| has_lease_for(broker, api.key)).await;
    request::admin_order::handle(api, call, &mut Decoder::bounded(&body, MAX_DECODED_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_these_apis_need_no_permission() {
        let free = APIS.iter().filter(|api| api.needs == Needs::Nothing);
        let free: Vec<ApiKey> = free.map(|api| api.key).collect();
        let expected = [
            ApiKey::ApiVersions,
            ApiKey::SaslHandshake,
            ApiKey::SaslAuthenticate,
            // refused to all
            ApiKey::Envelope,
        ];
        assert_eq!(free, expected);
        let of_brokers = APIS.iter().filter(|api| {
            matches!(api.needs, Needs::Cluster(operations) if operations.contains(&Operation::ClusterAction))
        });
        assert_eq!(of_brokers.count(), 9);
    }
}
