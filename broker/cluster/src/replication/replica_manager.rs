//! The partitions that this broker hosts, as the controller assigns them: logs are opened, roles taken, fetchers sent
//! to their leaders, data removed. All partitions of a request go through each step together. Mirrors the control
//! side of kafka.server.ReplicaManager.
//!
//! The shards know the leaders. The [`Fence`] refuses stale requests. A [`ReplicaHost`] carries out each step, so the simulator
//! runs this order too.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_common::ids::{BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::{LogConfig, LogError};
use broker_storage::mutants::{self, Mutant};
use broker_storage::partition::Assignment;
use broker_storage::shard::{Inventory, Partition, Role};
use proto::kafka::messages::leader_and_isr::{
    LeaderAndIsrPartitionError, LeaderAndIsrRequest, LeaderAndIsrResponse, LeaderAndIsrTopicError,
};
use proto::kafka::messages::stop_replica::{
    StopReplicaPartitionError, StopReplicaRequest, StopReplicaResponse,
};
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{ErrorCode, Str};
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::sync::Mutex;
use tracing::{error, warn};

use super::broker_host::BrokerHost;
use super::fence::{AssignedRole, AssignmentAction, Fence, HostedReplica, Reassigned, StopOrder};
use super::fetchers::Following;
use super::host::{OpenOutcome, ReplicaHost};
use super::missing_logs::MissingLogAction;
use super::strays::KeptIds;

/// Notified when this broker begins or ceases to lead a partition, for the coordinators.
pub trait LeadershipListener: Send + Sync {
    fn leads(&self, topic: &str, partition: i32, leader_epoch: LeaderEpoch);
    fn leadership_lost(&self, topic: &str, partition: i32, leader_epoch: LeaderEpoch);
}

/// The log's configuration of a topic.
pub type ConfigOf<'a> = dyn Fn(&str) -> LogConfig + Send + Sync + 'a;

/// An assignment, with the index of its error code in the answer.
struct IndexedRole {
    at: usize,
    assigned: AssignedRole,
}

/// The assignments of a request that were not refused, by their next step.
#[derive(Default)]
struct CheckedRoles {
    /// Assignments whose logs are open.
    ready: Vec<IndexedRole>,
    to_open: Vec<IndexedRole>,
    repeated: Vec<IndexedRole>,
}

/// All replicas of this broker.
pub struct ReplicaManager<H = BrokerHost> {
    id: BrokerId,
    pub(super) host: H,
    fence: Mutex<Fence>,
    /// held by the request that changes roles: an old and a new controller may both be sending (Java:
    /// `replicaStateChangeLock`)
    changing: tokio::sync::Mutex<()>,
    /// see [`TakenRole::is_withheld`]
    withheld: Mutex<BTreeSet<TopicPartition>>,
}

impl<H: ReplicaHost> ReplicaManager<H> {
    pub fn with_host(id: BrokerId, host: H) -> Self {
        Self {
            id,
            host,
            fence: Mutex::new(Fence::new(id)),
            changing: tokio::sync::Mutex::default(),
            withheld: Mutex::default(),
        }
    }

    pub fn host(&self) -> &H {
        &self.host
    }

    pub(super) fn withheld(&self) -> proto_runtime::sync::MutexGuard<'_, BTreeSet<TopicPartition>> {
        self.withheld.lock()
    }

    /// Partitions that this broker does not lead although it was told to, because their logs have later epochs.
    pub fn withheld_partitions(&self) -> Vec<TopicPartition> {
        self.withheld().iter().cloned().collect()
    }

    pub(super) fn id(&self) -> BrokerId {
        self.id
    }

    /// Keeps the controller's requests from changing roles.
    pub(super) async fn lock_roles(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.changing.lock().await
    }

    /// Partitions that this broker leads.
    pub fn leader_count(&self) -> usize {
        self.lock().hosted().filter(|(_, one)| one.leads).count()
    }

    pub fn is_hosted(&self, partition: &TopicPartition) -> bool {
        self.lock().get(partition).is_some()
    }

    /// Partitions that this broker hosts.
    pub fn hosted_partitions(&self) -> Vec<TopicPartition> {
        self.lock().hosted().map(|(name, _)| name.clone()).collect()
    }

    pub fn hosted_partitions_of(&self, topic: &str) -> Vec<TopicPartition> {
        self.lock().hosted_of(topic).cloned().collect()
    }

    /// Partitions here that are being reassigned, led here or not.
    pub fn reassigning_partitions(&self) -> Arc<Reassigned> {
        self.lock().reassigned().clone()
    }

    /// Partitions that are being reassigned and led here.
    pub fn reassigning_leader_count(&self) -> usize {
        let fence = self.lock();
        let all = fence.reassigned().keys();
        let led = all.filter(|partition| fence.get(partition).is_some_and(|one| one.leads));
        led.count()
    }

    pub(super) fn lock(&self) -> proto_runtime::sync::MutexGuard<'_, Fence> {
        self.fence.lock()
    }

    /// Whether a controller of this epoch is to be obeyed.
    pub fn accept_controller(&self, epoch: ControllerEpoch) -> bool {
        self.lock().accept_controller(epoch)
    }

    /// Takes the roles that the controller assigns.
    pub async fn apply_leader_and_isr(
        &self,
        request: &LeaderAndIsrRequest,
        config: &ConfigOf<'_>,
    ) -> LeaderAndIsrResponse {
        let _changing = self.changing.lock().await;
        if !self.accept_controller(ControllerEpoch(request.controller_epoch)) {
            warn!(
                "LeaderAndIsr of controller {} with epoch {} ignored: a later one is known",
                request.controller_id, request.controller_epoch
            );
            let error_code = ErrorCode::STALE_CONTROLLER_EPOCH;
            return LeaderAndIsrResponse { error_code, ..LeaderAndIsrResponse::default() };
        }

        let all = AssignedRole::from_request(request);
        let errors = all.iter().map(|assigned| LeaderAndIsrPartitionError {
            topic_name: Str::from(&*assigned.partition.topic),
            partition_index: assigned.partition.partition,
            ..LeaderAndIsrPartitionError::default()
        });
        let mut errors: Vec<_> = errors.collect();
        let codes = self.assign_roles(all, config, false).await;
        for (error, code) in errors.iter_mut().zip(codes) {
            error.error_code = code;
        }

        let mut errors = errors.into_iter();
        let mut response = LeaderAndIsrResponse::default();
        let ungrouped = request.ungrouped_partition_states.len();
        response.partition_errors = errors.by_ref().take(ungrouped).collect();

        for topic in &request.topic_states {
            let count = topic.partition_states.len();
            // up to version 4 the errors are not grouped by topic: the caller's version decides
            response.topics.push(LeaderAndIsrTopicError {
                topic_id: topic.topic_id,
                partition_errors: errors.by_ref().take(count).collect(),
                ..LeaderAndIsrTopicError::default()
            });
        }
        response
    }

    /// Checks the assignments, opens their logs, and applies their roles. Returns an error code for each.
    pub(super) async fn assign_roles(
        &self,
        all: Vec<AssignedRole>,
        config: &ConfigOf<'_>,
        is_retry: bool,
    ) -> Vec<ErrorCode> {
        let mut codes = vec![ErrorCode::NONE; all.len()];
        let CheckedRoles { mut ready, to_open, repeated } = self.check_roles(all, &mut codes).await;
        self.answer_repeated(repeated, &mut codes).await;

        let names = to_open.iter().map(|one| one.assigned.partition.clone()).collect();
        let created = self.host.filter_unloaded(names).await;
        let opening = to_open.iter().map(|one| H::open_log(self, &one.assigned, config, is_retry));
        let opened = join_bounded(opening.collect()).await;
        self.update_inventory(Inventory::add, created).await;

        for (role, opened) in to_open.into_iter().zip(opened) {
            match opened {
                Ok(OpenOutcome::Opened) => ready.push(role),
                Ok(OpenOutcome::Deferred) => self.lock().defer(role.assigned),
                Err(code) => codes[role.at] = code,
            }
        }

        ready.retain(|role| !self.lock().only_adds_topic_id(&role.assigned));
        self.take_roles(ready, config, &mut codes).await;
        codes
    }

    /// Sorts the assignments by their next step, and sets the codes of the refused ones.
    async fn check_roles(&self, all: Vec<AssignedRole>, codes: &mut [ErrorCode]) -> CheckedRoles {
        let mut checked = CheckedRoles::default();
        for (at, assigned) in all.into_iter().enumerate() {
            let action = self.lock().check(&assigned);
            match action {
                Ok(AssignmentAction::Opens) => match self.action_before_opening(&assigned) {
                    MissingLogAction::Create => checked.to_open.push(IndexedRole { at, assigned }),
                    MissingLogAction::Wait => {}
                    MissingLogAction::Refuse => codes[at] = ErrorCode::KAFKA_STORAGE_ERROR,
                },
                Ok(AssignmentAction::Changes) => checked.ready.push(IndexedRole { at, assigned }),
                Ok(AssignmentAction::Repeats) => {
                    checked.repeated.push(IndexedRole { at, assigned })
                }
                // the topic may have been created again while this broker was cut off
                Err(code @ ErrorCode::INCONSISTENT_TOPIC_ID) => {
                    let item = (assigned.partition.clone(), ());
                    let mark = self.host.run_on_each(vec![item], |hosted, ()| {
                        hosted.mark_of_former_topic();
                        Ok(())
                    });
                    let _ = mark.await;
                    if assigned.state.replicas.contains(&self.id) {
                        checked.to_open.push(IndexedRole { at, assigned })
                    } else {
                        codes[at] = code;
                    }
                }
                Err(code) => codes[at] = code,
            }
        }
        checked
    }

    /// Applies the roles of open logs on their shards, and notifies the coordinators and the fetchers.
    async fn take_roles(
        &self,
        roles: Vec<IndexedRole>,
        config: &ConfigOf<'_>,
        codes: &mut [ErrorCode],
    ) {
        let items = roles.iter().map(|role| {
            let AssignedRole { partition, state, .. } = &role.assigned;
            // a log that the start has opened has the settings of that time
            let settings = (!self.is_hosted(partition)).then(|| config(&partition.topic));
            (partition.clone(), (state.clone(), settings))
        });

        let id = self.id;
        let results =
            self.host.run_on_each(items.collect(), move |partition, (state, settings)| {
                if let Some(settings) = settings {
                    partition.log.set_config(settings);
                }
                apply_role(partition, id, &state)
            });

        let Ok(results) = results.await else {
            for role in &roles {
                codes[role.at] = ErrorCode::KAFKA_STORAGE_ERROR;
            }
            return;
        };

        let mut following = Vec::new();
        for (IndexedRole { at, mut assigned }, result) in roles.into_iter().zip(results) {
            self.withheld().remove(&assigned.partition);
            match result {
                Ok(TakenRole { has_led, is_withheld }) => {
                    if is_withheld {
                        self.withheld().insert(assigned.partition.clone());
                        assigned.state.leader = BrokerId::NONE;
                    }
                    following.push(self.record_role(assigned, has_led));
                }
                Err(e) => {
                    error!("{} cannot take its role: {e}", assigned.partition);
                    codes[at] = ErrorCode::KAFKA_STORAGE_ERROR;
                    // the listeners learn the new leader; nothing is fetched for a failed disk
                    if assigned.state.leader != self.id {
                        let led = self.lock().get(&assigned.partition).is_some_and(|one| one.leads);
                        let _ = self.record_role(assigned, led);
                    }
                }
            }
        }

        self.host.follow(following);
    }

    /// After a log directory has failed, the controller repeats its last assignments, and learns from the errors
    /// which replicas are gone.
    async fn answer_repeated(&self, repeated: Vec<IndexedRole>, codes: &mut [ErrorCode]) {
        if repeated.is_empty() {
            return;
        }

        let items = repeated.iter().map(|role| (role.assigned.partition.clone(), ()));
        let usable =
            self.host.run_on_each(items.collect(), |partition, ()| partition.log.check_usable());
        let usable = usable.await.unwrap_or_default();
        for (index, role) in repeated.iter().enumerate() {
            codes[role.at] = match usable.get(index) {
                Some(Ok(())) => ErrorCode::STALE_CONTROLLER_EPOCH,
                _ => ErrorCode::KAFKA_STORAGE_ERROR,
            };
        }
    }

    /// Records a new role, notifies the listeners, and returns the leader to follow. `led`: this broker was the leader before.
    fn record_role(&self, assigned: AssignedRole, led: bool) -> (TopicPartition, Following) {
        self.lock().record_role(&assigned);
        let AssignedRole { partition, topic_id, state } = assigned;
        let leader = state.leader;
        let leader_epoch = state.leader_epoch;
        let leads = leader == self.id;

        // A coordinator that stays the leader need not load its log again.
        if led != leads {
            self.host.notify_coordinators(&partition, leader_epoch, leads);
        }

        let following = Following {
            leader: if leads { BrokerId::NONE } else { leader },
            leader_epoch,
            topic_id,
        };
        (partition, following)
    }

    /// Stops replicas, and deletes the logs that the request marks for deletion.
    pub async fn stop_replicas(
        &self,
        request: &StopReplicaRequest,
        kept: &KeptIds,
    ) -> StopReplicaResponse {
        let _changing = self.changing.lock().await;
        if !self.accept_controller(ControllerEpoch(request.controller_epoch)) {
            let error_code = ErrorCode::STALE_CONTROLLER_EPOCH;
            return StopReplicaResponse { error_code, ..StopReplicaResponse::default() };
        }

        let stopped = StopOrder::from_request(request);
        let codes = join_bounded(stopped.iter().map(|one| self.stop(one, kept)).collect()).await;
        if stopped.iter().any(|one| one.delete) {
            self.host.forget_deleted().await;
        }

        let done = stopped.iter().zip(&codes).filter(|(_, code)| **code == ErrorCode::NONE);
        let done: Vec<&StopOrder> = done.map(|(one, _)| one).collect();
        for one in &done {
            self.withheld().remove(&one.partition);
        }

        let gone = done.iter().filter(|one| one.delete).map(|one| one.partition.clone()).collect();
        self.update_inventory(Inventory::remove, gone).await;

        let errors = stopped.into_iter().zip(codes);
        let errors = errors.map(|(one, error_code)| StopReplicaPartitionError {
            topic_name: Str::from(&*one.partition.topic),
            partition_index: one.partition.partition,
            error_code,
            ..StopReplicaPartitionError::default()
        });
        StopReplicaResponse { partition_errors: errors.collect(), ..StopReplicaResponse::default() }
    }

    async fn stop(&self, stopped: &StopOrder, kept: &KeptIds) -> ErrorCode {
        let StopOrder { partition, leader_epoch, delete } = stopped;
        let known = match self.lock().check_stop(stopped) {
            Ok(known) => known,
            Err(code) => return code,
        };
        self.end_role(stopped, known);

        if !delete {
            let leaderless = Assignment {
                leader: BrokerId::NONE,
                leader_epoch: known.map_or(*leader_epoch, |known| known.leader_epoch),
                ..Assignment::default()
            };
            let item = (partition.clone(), leaderless);
            let stopped = self.host.run_on_each(vec![item], |hosted, leaderless| {
                hosted.become_follower(&leaderless);
                Ok(())
            });
            return if stopped.await.is_ok() {
                ErrorCode::NONE
            } else {
                ErrorCode::KAFKA_STORAGE_ERROR
            };
        }

        H::delete_log(self, stopped, kept).await.err().unwrap_or(ErrorCode::NONE)
    }

    pub fn record_topic_ids(&self, request: &UpdateMetadataRequest) {
        self.lock().record_topic_ids(request);
    }

    /// Ends the roles of the partitions that the controller lists without this broker. Their logs stay, as after a restart.
    pub async fn give_up_unassigned(&self, request: &UpdateMetadataRequest) {
        // Other metadata does not wait for a change of roles.
        if self.lock().find_unassigned(request).is_empty() {
            return;
        }

        // A later controller may have assigned a role while this request waited.
        let _changing = self.lock_roles().await;
        if !self.accept_controller(ControllerEpoch(request.controller_epoch)) {
            return;
        }

        let stops = self.lock().find_unassigned(request);
        for stop in &stops {
            let hosted = self.lock().get(&stop.partition).copied();
            self.end_role(stop, hosted);
            self.withheld().remove(&stop.partition);
        }

        let items = stops.into_iter().map(|stop| (stop.partition, ()));
        let cleared = self.host.run_on_each(items.collect(), |hosted, ()| {
            hosted.clear_role();
            Ok(())
        });
        let _ = cleared.await;
    }

    /// Stops fetching or coordinating for a partition, and forgets its role.
    pub(super) fn end_role(&self, stopped: &StopOrder, known: Option<HostedReplica>) {
        let partition = &stopped.partition;
        self.host.stop_following(partition);
        if let Some(known) = known.filter(|known| known.leads) {
            self.host.notify_coordinators(partition, known.leader_epoch, false);
        }
        self.lock().record_stopped(stopped);
    }
}

/// Result of [`apply_role`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TakenRole {
    /// The local broker was the leader before. If it still is, no other broker can have led in between.
    has_led: bool,
    /// The partition has no leader, although this broker was told to lead. Its log has a later epoch than the assignment, and
    /// leading would erase that sign of an older ZooKeeper. `log_election` raises the epoch.
    is_withheld: bool,
}

/// Gives a partition its role. Runs on the shard's thread.
pub(super) fn apply_role(
    partition: &mut Partition,
    id: BrokerId,
    state: &Assignment,
) -> Result<TakenRole, LogError> {
    let led = matches!(partition.role(), Role::Leader(_));
    // the controller replaces a leader on a failed disk: requests that wait there go to the new leader
    let usable = partition.log.check_usable();
    if let Err(error) = usable.and_then(|()| partition.log.load_adoption(state.isr.contains(&id))) {
        if state.leader != id {
            partition.become_follower(state);
        }
        return Err(error);
    }

    let is_withheld = state.leader == id
        && partition.log.latest_epoch() > Some(state.leader_epoch)
        && !mutants::is_active(Mutant::TrustOlderZooKeeper);
    if is_withheld {
        partition.become_follower(&Assignment { leader: BrokerId::NONE, ..state.clone() });
        return Ok(TakenRole { has_led: led, is_withheld: true });
    }

    if state.leader != id {
        partition.become_follower(state);
        if state.adding.contains(&id) && !state.isr.contains(&id) {
            partition.sync_before_joining();
        }
        return Ok(TakenRole { has_led: led, is_withheld: false });
    }

    partition.become_leader(state)?;
    debug_assert!(
        matches!(partition.role(), Role::Leader(leader) if leader.epoch() >= state.leader_epoch),
        "{}: leader epochs never fall",
        partition.name
    );

    // If an epoch was skipped, another broker may have led, so the coordinators reload the partition.
    let has_led = match partition.role() {
        Role::Leader(leader) => led && leader.since() < state.leader_epoch,
        _ => led,
    };
    Ok(TakenRole { has_led, is_withheld: false })
}

#[cfg(test)]
mod tests {
    use proto::kafka::Uuid;
    use proto::kafka::messages::leader_and_isr::{
        LeaderAndIsrPartitionState, LeaderAndIsrTopicState,
    };

    use super::*;
    use broker_storage::shard::{LogDirs, LogManager, LogManagerSettings};

    fn assigned(controller_epoch: i32) -> LeaderAndIsrRequest {
        let states = (0..50).map(|partition_index| LeaderAndIsrPartitionState {
            partition_index,
            leader: 1,
            leader_epoch: 3,
            isr: vec![1],
            replicas: vec![1],
            is_new: true,
            ..Default::default()
        });
        LeaderAndIsrRequest {
            controller_epoch,
            topic_states: vec![LeaderAndIsrTopicState {
                topic_name: "t".into(),
                topic_id: Uuid([7; 16]),
                partition_states: states.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn two_controllers_may_assign_the_same_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let dirs = LogDirs::open(&[dir.path().to_owned()]).unwrap();
        let settings = LogManagerSettings::default();
        let logs = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
        let replicas = ReplicaManager::new(BrokerId(1), logs.shards().clone(), Some(logs));
        let config = |_: &str| LogConfig::default();
        let old = assigned(1);
        let new = assigned(2);
        let answers = tokio::join!(
            replicas.apply_leader_and_isr(&old, &config),
            replicas.apply_leader_and_isr(&new, &config),
        );
        let [first, second] = [answers.0, answers.1].map(|answer| {
            let errors = answer.topics.into_iter().flat_map(|t| t.partition_errors);
            let mut codes: Vec<_> = errors.map(|one| one.error_code).collect();
            codes.dedup();
            codes
        });
        assert_eq!(first, [ErrorCode::NONE]);
        // an equal leader epoch is nothing new
        assert_eq!(second, [ErrorCode::STALE_CONTROLLER_EPOCH]);
        assert_eq!(replicas.leader_count(), 50);
    }
}
