//! Membership of a consumer in a group: join, share out when it leads, heartbeat, leave (Java:
//! `AbstractCoordinator`, `ConsumerCoordinator`). `incremental` has the state of the new protocol. Never fetches records.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use proto::kafka::encode::EncodeError;
use proto::kafka::internal::consumer_protocol::{ConsumerProtocolAssignment, PROTOCOL_TYPE};
use proto::kafka::internal::{from_versioned_or_later, to_versioned};
use proto::kafka::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use proto::kafka::messages::heartbeat::HeartbeatRequest;
use proto::kafka::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use proto::kafka::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use proto::kafka::messages::metadata::MetadataResponse;
use proto::kafka::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use proto::kafka::{ErrorCode, Request, Str};
use tokio::time::sleep;

use super::assignor::{Assignor, Claim, Subscriber, from_shares, to_shares};
use super::cluster::Cluster;
use super::connection::{CallError, Connection};
use super::incremental::{IncrementalMember, JOIN, LEAVE, LEAVE_STATIC};
use super::offsets::{Committer, TopicPartition, commit};
use super::reports::Reported;

/// Time to look for a coordinator, for a caller without other work, before the search restarts.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(60);

/// Options of a member, named as in Java's `ConsumerConfig`.
#[derive(Debug, Clone)]
pub struct GroupOptions {
    pub group: Str,
    pub instance_id: Option<Str>,
    pub session_timeout: Duration,
    pub max_poll_interval: Duration,
    pub heartbeat_interval: Duration,
    pub retry_backoff: Duration,
    /// `partition.assignment.strategy`, by preference
    pub assignors: Vec<Assignor>,
    /// `group.protocol=consumer`: the coordinator assigns the partitions, and sets the session timeout and the heartbeat interval
    pub is_incremental: bool,
    /// `group.remote.assignor`
    pub remote_assignor: Option<Str>,
}

/// Why a group can't be taken part in.
#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    #[error("group {group}: {error}{}{message}", if .message.is_empty() { "" } else { ": " })]
    Refused { group: Str, error: ErrorCode, message: String },
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

impl GroupError {
    pub(super) fn refused(group: &Str, error: ErrorCode, message: Option<Str>) -> Self {
        Self::Refused {
            group: group.clone(),
            error,
            message: message.map(|text| text.to_string()).unwrap_or_default(),
        }
    }

    /// Whether it may be over soon: a coordinator is away, or not found yet.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Refused { error, .. } => error.is_retriable(),
            Self::Call(error) => !error.is_final(),
            Self::Encode(_) => false,
        }
    }
}

/// Request to the coordinator that runs next to other work, with its answer.
#[derive(Debug)]
pub enum CoordinatorCall {
    Heartbeat(Result<ErrorCode, GroupError>),
    IncrementalHeartbeat(Result<ConsumerGroupHeartbeatResponse, GroupError>),
    /// the offsets, and those that were refused
    Commit(BTreeMap<TopicPartition, i64>, Result<Vec<(TopicPartition, ErrorCode)>, GroupError>),
}

async fn find(
    cluster: &mut Cluster,
    group: &Str,
    limit: Duration,
) -> Result<Connection, GroupError> {
    let found = cluster.find_coordinator(group, limit).await?;
    found.map_err(|refusal| GroupError::refused(group, refusal.code, refusal.message))
}

/// Sends a request of the new protocols to the group's coordinator, if it has one now.
pub(super) async fn call_coordinator<R: Request>(
    cluster: &mut Cluster,
    group: &Str,
    request: &R,
) -> Result<R::Response, GroupError> {
    let coordinator = find(cluster, group, Duration::ZERO).await?;
    if let Err(error) = coordinator.version_of::<R>() {
        let message = Some(error.to_string().into());
        return Err(GroupError::refused(group, ErrorCode::UNSUPPORTED_VERSION, message));
    }
    Ok(coordinator.call(request).await?)
}

#[derive(Debug)]
pub struct Membership {
    /// its own connections: a join may wait for minutes, a fetch must not wait behind it
    cluster: Cluster,
    options: GroupOptions,
    member_id: Str,
    generation: i32,
    /// the last assignment in the classic protocol
    claim: Claim,
    /// the assignor that the group has chosen
    pub(super) chosen: Option<Assignor>,
    /// the partitions that a cooperative member has owned throughout the last [`Self::join`]
    kept: BTreeSet<TopicPartition>,
    /// as the group's leader: how many partitions each topic had when they were shared out
    shared: BTreeMap<Str, i32>,
    /// `None` in the classic protocol
    incremental: Option<IncrementalMember>,
}

fn partition_counts(metadata: &MetadataResponse) -> BTreeMap<Str, i32> {
    let count = metadata.topics.iter().filter_map(|t| {
        let count = i32::try_from(t.partitions.len()).ok()?;
        Some((t.name.clone()?.detach(), count))
    });
    count.collect()
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

impl Membership {
    /// `cluster`: connections of its own.
    pub fn new(cluster: Cluster, options: GroupOptions) -> Self {
        let interval = options.heartbeat_interval;
        Self {
            incremental: options.is_incremental.then(|| IncrementalMember::new(interval)),
            cluster,
            options,
            member_id: Str::EMPTY,
            generation: -1,
            claim: Claim::NONE,
            chosen: None,
            kept: BTreeSet::new(),
            shared: BTreeMap::new(),
        }
    }

    /// Whether the group still knows this member. Otherwise its commits would count as an outsider's.
    pub fn is_known(&self) -> bool {
        match &self.incremental {
            Some(member) => member.epoch > JOIN,
            None => self.generation >= 0,
        }
    }

    pub fn heartbeat_interval(&self) -> Duration {
        let member = self.incremental.as_ref();
        member.map_or(self.options.heartbeat_interval, |member| member.interval)
    }

    /// Whether the coordinator waits for a heartbeat that confirms the result of the last [`Self::join`].
    pub fn must_confirm(&self) -> bool {
        self.incremental.as_ref().is_some_and(|member| member.has_changed)
    }

    /// Whether the last [`Self::join`] has left a partition with this member without an interruption.
    pub fn has_kept(&self, partition: &TopicPartition) -> bool {
        self.incremental.as_ref().map_or(&self.kept, |member| &member.kept).contains(partition)
    }

    /// Whether a classic member keeps its partitions during a rebalance. As in Java, each of its assignors must allow that.
    fn is_cooperative(&self) -> bool {
        self.options.assignors.iter().all(|assignor| *assignor == Assignor::CooperativeSticky)
    }

    /// As the group's leader: whether topics have other partitions than were shared out. Members that do not lead rely on
    /// that.
    pub async fn has_outdated_shares(&mut self) -> bool {
        if self.shared.is_empty() {
            return false;
        }
        let topics: Vec<&str> = self.shared.keys().map(Str::as_str).collect();
        let metadata = self.cluster.fetch_metadata(Some(&topics)).await;
        metadata.is_ok_and(|metadata| partition_counts(&metadata) != self.shared)
    }

    /// Whether the member has no partitions: whether a topic had no partitions yet.
    pub fn has_empty_topic(&self) -> bool {
        self.shared.values().any(|count| *count == 0)
    }

    pub fn options(&self) -> &GroupOptions {
        &self.options
    }

    fn committer(&self) -> Committer {
        let (member_id, generation) = match &self.incremental {
            Some(member) => (member.id.clone(), member.epoch),
            None => (self.member_id.clone(), self.generation),
        };
        Committer {
            group: self.options.group.clone(),
            member_id,
            instance_id: self.options.instance_id.clone(),
            generation,
        }
    }

    pub async fn find_coordinator(&mut self) -> Result<Connection, GroupError> {
        find(&mut self.cluster, &self.options.group, COORDINATOR_TIMEOUT).await
    }

    /// Joins, again until it holds, and returns the partitions that are ours.
    pub async fn join(&mut self, topics: &[Str]) -> Result<Vec<TopicPartition>, GroupError> {
        if let Some(member) = &mut self.incremental {
            member.topics = topics.to_vec();
            return self.join_incrementally(topics).await;
        }

        if self.is_cooperative() {
            self.kept.clone_from(&self.claim.partitions);
        }

        let mut reported = Reported::default();
        loop {
            let coordinator = match self.find_coordinator().await {
                Ok(coordinator) => coordinator,
                Err(error) if error.is_retriable() => {
                    warn_once!(&mut reported, error.to_string());
                    sleep(self.options.retry_backoff).await;
                    continue;
                }
                Err(error) => return Err(error),
            };

            let error = match self.try_join(&coordinator, topics).await {
                Ok(Ok(assigned)) => {
                    let partitions: BTreeSet<_> = assigned.iter().cloned().collect();
                    let has_lost_some = !self.claim.partitions.is_subset(&partitions);
                    self.kept.retain(|partition| partitions.contains(partition));
                    self.claim = Claim { partitions, generation: self.generation };

                    // The next owner gets these partitions only after this member has joined without them.
                    if has_lost_some && self.is_cooperative() {
                        continue;
                    }
                    return Ok(assigned);
                }
                Ok(Err(error)) => error,
                Err(GroupError::Call(error)) => {
                    warn_once!(&mut reported, error.to_string());
                    ErrorCode::COORDINATOR_NOT_AVAILABLE
                }
                Err(error) => return Err(error),
            };

            if !self.recover(error) {
                return Err(GroupError::Refused {
                    group: self.options.group.clone(),
                    error,
                    message: String::new(),
                });
            }

            if error != ErrorCode::MEMBER_ID_REQUIRED {
                sleep(self.options.retry_backoff).await;
            }
        }
    }

    /// Joins if the group does not know this member, and takes over the coordinator's last assignment.
    async fn join_incrementally(
        &mut self,
        topics: &[Str],
    ) -> Result<Vec<TopicPartition>, GroupError> {
        let names: Vec<&str> = topics.iter().map(Str::as_str).collect();
        let mut reported = Reported::default();
        loop {
            match self.try_join_incrementally(&names).await {
                Ok(Some(assigned)) => return Ok(assigned),
                Ok(None) => {}
                Err(error) if error.is_retriable() => warn_once!(&mut reported, error.to_string()),
                Err(error) => return Err(error),
            }
            sleep(self.options.retry_backoff).await;
        }
    }

    async fn try_join_incrementally(
        &mut self,
        topics: &[&str],
    ) -> Result<Option<Vec<TopicPartition>>, GroupError> {
        let first_heartbeat = if self.is_known() { None } else { self.incremental_heartbeat() };
        if let Some(request) = first_heartbeat {
            self.find_coordinator().await?;
            let answer = call_coordinator(&mut self.cluster, &request.group_id, &request).await?;
            self.is_reconciled(Ok(answer))?;
        }
        let metadata = self.cluster.fetch_metadata(Some(topics)).await?;
        let member = self.incremental.as_mut().filter(|member| member.epoch > JOIN);
        Ok(member.map(|member| member.take_assignment(&metadata)))
    }

    /// The next heartbeat. `None` in the classic protocol.
    fn incremental_heartbeat(&self) -> Option<ConsumerGroupHeartbeatRequest> {
        Some(self.incremental.as_ref()?.heartbeat(ConsumerGroupHeartbeatRequest {
            group_id: self.options.group.clone(),
            instance_id: self.options.instance_id.clone(),
            rebalance_timeout_ms: millis(self.options.max_poll_interval),
            server_assignor: self.options.remote_assignor.clone(),
            ..ConsumerGroupHeartbeatRequest::default()
        }))
    }

    /// Whether the member continues as it is after this answer; otherwise it has to call [`Self::join`].
    pub fn is_reconciled(
        &mut self,
        answer: Result<ConsumerGroupHeartbeatResponse, GroupError>,
    ) -> Result<bool, GroupError> {
        let Some(member) = &mut self.incremental else {
            return Ok(true);
        };

        let taken = answer.and_then(|answer| {
            let taken = member.on_answer(&answer);
            taken.map_err(|error| {
                GroupError::refused(&self.options.group, error, answer.error_message)
            })
        });
        match taken {
            Err(error) if !error.is_retriable() => Err(error),
            _ => Ok(member.is_reconciled()),
        }
    }

    /// Whether joining again helps; forgets an identity that the group no longer knows.
    fn recover(&mut self, error: ErrorCode) -> bool {
        match error {
            ErrorCode::UNKNOWN_MEMBER_ID => {
                self.member_id = Str::EMPTY;
                self.forget_generation();
            }
            ErrorCode::ILLEGAL_GENERATION => self.forget_generation(),
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::MEMBER_ID_REQUIRED => {}
            error if error.is_retriable() => {}
            _ => return false,
        }
        self.generation = -1;
        true
    }

    /// Gives up the partitions, which other members may have read meanwhile.
    fn forget_generation(&mut self) {
        self.generation = -1;
        self.claim = Claim::NONE;
        self.kept.clear();
    }

    async fn try_join(
        &mut self,
        coordinator: &Connection,
        topics: &[Str],
    ) -> Result<Result<Vec<TopicPartition>, ErrorCode>, GroupError> {
        let mut protocols = Vec::new();
        for assignor in &self.options.assignors {
            protocols.push(JoinGroupRequestProtocol {
                name: Str::from_static(assignor.name()),
                metadata: assignor.write_subscription(
                    topics,
                    &self.claim,
                    self.is_cooperative(),
                )?,
                ..JoinGroupRequestProtocol::default()
            });
        }

        let request = JoinGroupRequest {
            group_id: self.options.group.clone(),
            session_timeout_ms: millis(self.options.session_timeout),
            rebalance_timeout_ms: millis(self.options.max_poll_interval),
            member_id: self.member_id.clone(),
            group_instance_id: self.options.instance_id.clone(),
            protocol_type: Str::from_static(PROTOCOL_TYPE),
            protocols,
            ..JoinGroupRequest::default()
        };

        // Both wait for the other members.
        let coordinator = coordinator.with_extra_timeout(self.options.max_poll_interval);
        let group = &self.options.group;
        let waiting = || format!("group {group}: the broker waits for other members to join");
        let reporter = self.cluster.reporter().clone();
        let joined = reporter.wait(waiting, coordinator.call(&request)).await?;
        if joined.error_code == ErrorCode::MEMBER_ID_REQUIRED || joined.error_code.is_none() {
            self.member_id = joined.member_id.detach();
        }

        if joined.error_code.is_some() {
            return Ok(Err(joined.error_code));
        }

        let mut offered = self.options.assignors.iter().copied();
        let Some(assignor) =
            offered.find(|one| joined.protocol_name.as_deref() == Some(one.name()))
        else {
            return Ok(Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
        };

        self.generation = joined.generation_id;
        self.chosen = Some(assignor);
        self.shared.clear();
        let assignments = if joined.leader == joined.member_id && !joined.skip_assignment {
            self.assign_partitions(assignor, &joined).await?
        } else {
            Vec::new()
        };

        let request = SyncGroupRequest {
            group_id: self.options.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.options.instance_id.clone(),
            protocol_type: Some(Str::from_static(PROTOCOL_TYPE)),
            protocol_name: Some(Str::from_static(assignor.name())),
            assignments,
            ..SyncGroupRequest::default()
        };

        let leader = &joined.leader;
        let waiting = || format!("member {leader} has not shared the partitions out yet");
        let synced = reporter.wait(waiting, coordinator.call(&request)).await?;
        if synced.error_code.is_some() {
            return Ok(Err(synced.error_code));
        }
        Ok(Ok(partitions_of(&synced.assignment)))
    }

    async fn assign_partitions(
        &mut self,
        assignor: Assignor,
        joined: &JoinGroupResponse,
    ) -> Result<Vec<SyncGroupRequestAssignment>, GroupError> {
        let members: Vec<Subscriber> =
            joined.members.iter().map(|member| assignor.read_subscription(member)).collect();

        let mut topics: Vec<&str> =
            members.iter().flat_map(|m| m.topics.iter().map(Str::as_str)).collect();
        topics.sort_unstable();
        topics.dedup();

        let metadata = self.cluster.fetch_metadata(Some(&topics)).await?;
        let counts = partition_counts(&metadata);
        let mut assignments = Vec::with_capacity(members.len());
        for (member_id, partitions) in assignor.assign(members, &counts) {
            let assignment = ConsumerProtocolAssignment {
                assigned_partitions: to_shares(partitions),
                ..ConsumerProtocolAssignment::default()
            };
            assignments.push(SyncGroupRequestAssignment {
                member_id,
                assignment: to_versioned(&assignment, 0)?,
                ..SyncGroupRequestAssignment::default()
            });
        }

        self.shared = counts;
        Ok(assignments)
    }

    /// Keeps this member's place in the group. The future can run as a separate task.
    pub fn heartbeat(&self) -> impl Future<Output = (Cluster, CoordinatorCall)> + Send + use<> {
        let request = HeartbeatRequest {
            group_id: self.options.group.clone(),
            generation_id: self.generation,
            member_id: self.member_id.clone(),
            group_instance_id: self.options.instance_id.clone(),
            ..HeartbeatRequest::default()
        };

        let incremental = self.incremental_heartbeat();
        let mut cluster = self.cluster.clone();
        async move {
            if let Some(request) = incremental {
                let answer = call_coordinator(&mut cluster, &request.group_id, &request).await;
                return (cluster, CoordinatorCall::IncrementalHeartbeat(answer));
            }
            let ask = async {
                let coordinator = find(&mut cluster, &request.group_id, Duration::ZERO).await?;
                Ok(coordinator.call(&request).await?.error_code)
            };
            let answer = ask.await;
            (cluster, CoordinatorCall::Heartbeat(answer))
        }
    }

    /// Commits as this member. The future can run as a separate task.
    pub fn commit(
        &self,
        offsets: BTreeMap<TopicPartition, i64>,
    ) -> impl Future<Output = (Cluster, CoordinatorCall)> + Send + use<> {
        let who = self.committer();
        let mut cluster = self.cluster.clone();
        async move {
            let ask = async {
                let coordinator = find(&mut cluster, &who.group, Duration::ZERO).await?;
                Ok(commit(&coordinator, &who, &offsets).await?)
            };
            let answer = ask.await;
            (cluster, CoordinatorCall::Commit(offsets, answer))
        }
    }

    /// Takes the connections over that an errand has made.
    pub fn set_cluster(&mut self, cluster: Cluster) {
        self.cluster = cluster;
    }

    /// Whether we are still a member after this answer to a heartbeat; otherwise we have to join again. The session
    /// continues while the coordinator is away.
    pub fn is_member(&mut self, answer: Result<ErrorCode, GroupError>) -> Result<bool, GroupError> {
        let error = match answer {
            Ok(error) => error,
            Err(error) if error.is_retriable() => return Ok(true),
            Err(error) => return Err(error),
        };
        match error {
            ErrorCode::NONE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Ok(true),
            // Its place in the group stays ours while the others join.
            ErrorCode::REBALANCE_IN_PROGRESS => Ok(false),
            error if self.recover(error) => Ok(false),
            error => Err(GroupError::Refused {
                group: self.options.group.clone(),
                error,
                message: String::new(),
            }),
        }
    }

    /// Leaves, so that the others need not wait for the session to end. A static member stays.
    pub async fn leave(&mut self, reason: &'static str) {
        self.send_leave(reason).await;

        self.member_id = Str::EMPTY;
        self.forget_generation();
        if let Some(member) = &mut self.incremental {
            member.forget_group();
        }
    }

    async fn send_leave(&mut self, reason: &'static str) {
        let last_heartbeat = if self.is_known() { self.incremental_heartbeat() } else { None };
        if let Some(mut request) = last_heartbeat {
            request.member_epoch = if request.instance_id.is_some() { LEAVE_STATIC } else { LEAVE };
            let _ = call_coordinator(&mut self.cluster, &request.group_id, &request).await;
        }

        if self.member_id.is_empty() || self.options.instance_id.is_some() {
            return;
        }

        let found = find(&mut self.cluster, &self.options.group, Duration::ZERO);
        let Ok(coordinator) = found.await else {
            return;
        };
        let Ok(version) = coordinator.version_of::<LeaveGroupRequest>() else {
            return;
        };

        let mut request = LeaveGroupRequest {
            group_id: self.options.group.clone(),
            ..LeaveGroupRequest::default()
        };
        if version >= 3 {
            request.members = vec![MemberIdentity {
                member_id: self.member_id.clone(),
                reason: Some(Str::from_static(reason)),
                ..MemberIdentity::default()
            }];
        } else {
            request.member_id = self.member_id.clone();
        }

        // When it does not arrive, the session ends by itself.
        let _ = coordinator.call_with_version(version, &request).await;
    }
}

/// The partitions of an assignment; none where it can't be read.
pub fn partitions_of(assignment: &Bytes) -> Vec<TopicPartition> {
    if assignment.is_empty() {
        return Vec::new();
    }
    let read = from_versioned_or_later::<ConsumerProtocolAssignment>(assignment);
    let shares = read.map(|a| a.assigned_partitions).unwrap_or_default();
    from_shares(shares).collect()
}
