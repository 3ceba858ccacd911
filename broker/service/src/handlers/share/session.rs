//! Common parts of ShareFetch and ShareAcknowledge: their checks, their session, and their acknowledgements.

use std::collections::BTreeMap;

use broker_cluster::share::{
    AckBatch, PartitionKey, Refusal, SessionId, SessionRequest, ShareSettings, Ticket,
};
use broker_common::config::group::GroupSettings;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::ClusterImage;
use proto::kafka::{ErrorCode, Str};

use crate::handlers::Call;
use crate::handlers::records::leader_of;
use crate::handlers::security::access::DeniedNames;
use crate::service::coordinators::share::{Confirmation, ShareRuntime};
use crate::service::inquiry::clients::Direction;

/// Length of a UUID with its hyphens, as in Java.
const MAX_MEMBER_ID_CHARS: usize = 36;

/// The first version with renewals (KIP-1222).
const RENEWING_VERSION: i16 = 2;

/// The acknowledgements of a request.
pub(super) type Acks = BTreeMap<PartitionKey, Vec<AckBatch>>;

/// The sender of a request.
pub(super) struct ShareMember<'a> {
    group: &'a str,
    member: &'a str,
    pub(super) settings: GroupSettings,
}

impl<'a> ShareMember<'a> {
    pub(super) fn check(
        call: &Call,
        group: Option<&'a str>,
        member: Option<&'a str>,
    ) -> Result<Self, Refusal> {
        let invalid = |why| Refusal::new(ErrorCode::INVALID_REQUEST, why);
        let group = group.filter(|id| (1..=i16::MAX as usize).contains(&id.len()));
        let group = group.ok_or_else(|| invalid("The request has no valid group id."))?;
        if !call.authorize(Operation::Read, ResourceType::Group, group) {
            return Err(ErrorCode::GROUP_AUTHORIZATION_FAILED.into());
        }
        let member = member.filter(|id| (1..=MAX_MEMBER_ID_CHARS).contains(&id.chars().count()));
        let member = member.ok_or_else(|| invalid("A member id has 1 to 36 characters."))?;
        Ok(Self { group, member, settings: call.broker.settings.group_settings(group) })
    }

    /// Returns a request that adds and forgets no partition.
    pub(super) fn session_request(&self, call: &Call, epoch: i32) -> SessionRequest<'a> {
        let new_connection = || call.broker.coordinators.shares().new_connection();
        let settings = &self.settings;
        SessionRequest {
            group: self.group,
            member: self.member,
            epoch,
            connection: call.peer.share_connection.get_or_init(new_connection).id,
            added: &[],
            forgotten: &[],
            settings: ShareSettings {
                lock_duration_ms: settings.share_record_lock_duration_ms.unsigned_abs().into(),
                delivery_count_limit: settings.share_delivery_count_limit.clamp(1, 255) as u8,
                max_record_locks: settings.share_partition_max_record_locks.into(),
                may_renew: settings.share_renew_acknowledge_enable,
            },
        }
    }
}

/// Returns the topics among `keys` that the client may not read.
pub(super) fn denied_topics<'a>(
    call: &Call,
    image: &ClusterImage,
    keys: impl Iterator<Item = &'a PartitionKey>,
) -> DeniedNames {
    let names = keys.filter_map(|key| image.topic_name(&key.topic_id));
    call.denied_names(Operation::Read, ResourceType::Topic, names)
}

/// Returns the name and the leader epoch of a partition that the client may read here.
pub(super) fn check_led(
    call: &Call,
    image: &ClusterImage,
    denied: &DeniedNames,
    key: PartitionKey,
) -> Result<(TopicPartition, LeaderEpoch), ErrorCode> {
    let name = image.topic_name(&key.topic_id);
    let name = name.ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
    if denied.contains(name) {
        return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    }

    let known = image.partition(name, key.partition);
    let known = known.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    if known.leader != call.broker.id || !call.broker.leadership.may_lead(name, known) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    call.note_topic(Direction::Read, name);
    let at = TopicPartition::new(name, key.partition);
    Ok((at, LeaderEpoch(known.leader_epoch)))
}

/// The acknowledgements of one partition on their way.
pub(super) enum Ack {
    Checked(Vec<AckBatch>),
    Applied(Ticket),
    Storing(Confirmation),
    Refused(Refusal),
}

/// The acknowledgements of a request, from their checks to their outcomes.
pub(super) struct PendingAcks(Vec<(PartitionKey, Ack)>);

impl PendingAcks {
    pub(super) fn check(call: &Call, acks: Acks, is_renewal: bool) -> Self {
        let image = call.broker.metadata.load();
        let denied = denied_topics(call, &image, acks.keys());
        let may_renew = is_renewal && call.api_version >= RENEWING_VERSION;
        let check = |(key, batches): (PartitionKey, Vec<AckBatch>)| {
            let renews = |batch: &AckBatch| batch.types.contains(&AckBatch::RENEW);
            let ack = match check_led(call, &image, &denied, key) {
                Err(code) => Ack::Refused(code.into()),
                Ok(_) if !may_renew && batches.iter().any(renews) => {
                    let why = "A renewal needs a request with IsRenewAck.";
                    Ack::Refused(Refusal::new(ErrorCode::INVALID_REQUEST, why))
                }
                Ok(_) => Ack::Checked(batches),
            };
            (key, ack)
        };
        Self(acks.into_iter().map(check).collect())
    }

    pub(super) fn apply(&mut self, state: &mut ShareRuntime, now_ms: u64, session: &SessionId) {
        for (key, ack) in &mut self.0 {
            match ack {
                Ack::Checked(batches) if !batches.is_empty() => {
                    let applied = state.leader.acknowledge(now_ms, session, *key, batches);
                    *ack = applied.map_or_else(Ack::Refused, Ack::Applied);
                }
                _ => {}
            }
        }
    }

    /// Starts the writes that have not begun yet.
    pub(super) fn store(&mut self, state: &mut ShareRuntime, now_ms: u64, session: &SessionId) {
        for (_, ack) in &mut self.0 {
            if let Ack::Applied(ticket) = *ack {
                state.leader.confirm(now_ms, session, ticket);
                *ack = Ack::Storing(state.await_ticket(ticket));
            }
        }
    }

    /// Waits for the writes. Follows [`Self::store`].
    pub(super) async fn outcomes(self) -> Vec<(PartitionKey, Result<(), Refusal>)> {
        let mut outcomes = Vec::with_capacity(self.0.len());
        for (key, ack) in self.0 {
            let outcome = match ack {
                Ack::Checked(batches) if batches.is_empty() => Ok(()),
                Ack::Checked(_) | Ack::Applied(_) => Err(ErrorCode::UNKNOWN_SERVER_ERROR.into()),
                Ack::Storing(confirmation) => await_confirmation(confirmation).await,
                Ack::Refused(refusal) => Err(refusal),
            };
            outcomes.push((key, outcome));
        }
        outcomes
    }
}

pub(super) async fn await_confirmation(confirmation: Confirmation) -> Result<(), Refusal> {
    let outcome = confirmation.await;
    outcome.unwrap_or_else(|_| Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()))
}

/// Returns the code and the message of an outcome.
pub(super) fn to_wire_error(outcome: Result<(), Refusal>) -> (ErrorCode, Option<Str>) {
    match outcome {
        Ok(()) => (ErrorCode::NONE, None),
        Err(refusal) => (refusal.code, refusal.reason().cloned()),
    }
}

/// The leaders that an answer names, with their addresses (KIP-951).
#[derive(Default)]
pub(super) struct LeaderHints(pub(super) BTreeMap<i32, (Str, i32, Option<Str>)>);

impl LeaderHints {
    /// Returns the id and the epoch of a partition's leader, if an error sends the client there.
    pub(super) fn add(
        &mut self,
        call: &Call,
        key: PartitionKey,
        code: ErrorCode,
    ) -> Option<(i32, i32)> {
        if ![ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::FENCED_LEADER_EPOCH].contains(&code) {
            return None;
        }
        let image = call.broker.metadata.load();
        let name = image.topic_name(&key.topic_id).map_or("", |name| name);
        let (id, epoch, address) = leader_of(&image, name, key.partition, &call.peer.listener);
        self.0.extend(address.map(|address| (id, address)));
        Some((id, epoch))
    }
}
